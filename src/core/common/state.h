/* state.h: the state of the protocol core. Only src/core may include it.
 *
 * The state consists of parts. All files may read them, but only the file that is named above a
 * part changes it. The functions of a part are in the header of that file. */
#ifndef CORE_COMMON_STATE_H
#define CORE_COMMON_STATE_H

#include "core/common/events.h"
#include "core/common/first_batches.h"
#include "core/common/recent_ends.h"
#include "core/common/tail.h"
#include "record/levels.h"
#include "state/tables/consumer_table.h"
#include "state/tables/window.h"
#include "core/common/link_flow.h"
#include "core/common/catalog_state.h"

enum { CORE_DEFAULT_DEADLINE_MS = 10000 };

/* ---- consensus.c */

enum { CONSENSUS_QUEUE = 8 };

/* The blocks of a received message. Each is valid and continues the previous block. */
struct incoming {
    struct blob *blob; /* borrowed */
    struct raft_entry *entries;
    struct raft_members *members; /* the CONFIGs that entries refer to */
    struct block_header *headers;
    size_t *offsets; /* in the blob's data */
    size_t n;
};

struct consensus {
    struct raft_effects effects;
    bool in_step;                             /* true while `effects` are carried out */
    struct raft_event queue[CONSENSUS_QUEUE]; /* events that these effects have caused; processed
                                                 afterwards */
    unsigned n_queue;
    uint64_t elections;
    uint64_t leader_known_ms; /* last time with a known leader; 0: before the first tick */
};

/* ---- members.c */

struct config_at {
    uint64_t seq; /* end of the block with the CONFIG; 0: from the bootstrap */
    struct config config;
};

/* A leader appends a CONFIG only after the previous CONFIG is committed. So `previous` is always
 * committed, and the removal of a conflicting tail can only undo `current`. */
struct members {
    struct config_at current; /* the newest CONFIG in the log; n_members 0: unknown */
    struct config_at previous;
    struct raft_members raft; /* the same as `current`, for the raft core */
    bool is_filling;          /* a member in `current` or `previous` has needed_seq */
    /* Since then an address in `current` differs from the log; 0: no address does. */
    uint64_t moved_ms;
    uint64_t changed_seq; /* later CONFIGs have only raised the feature level */
};

/* ---- waits.c */

enum wait_kind {
    WAIT_CONSUMER,
    WAIT_LOG,
    WAIT_ARCHIVE,
    WAIT_TIMER,
    WAIT_CHECKPOINT,
    WAIT_MEMBERS,
    WAIT_UPGRADE,
    WAIT_INIT,
    WAIT_N_KINDS
};

struct wait {
    uint64_t token, started_ms, deadline_ms;
    uint64_t seq;      /* of the request's record; 0: not appended */
    uint64_t context;  /* the read index that confirms an answer without a record; 0: none */
    bool is_committed; /* the verdict and the result are valid */
    char name[REPLOG_MAX_NAME_BYTES + 1]; /* of its log; empty: the default log */
    union {
        struct {
            enum consumer_verdict verdict;
            struct consumer result;
            uint64_t prepared_seq; /* for the reply */
        } consumer;
        struct {
            struct log_record record;
            enum log_verdict verdict;
            uint64_t id; /* of the log after the record; 0: it does not exist */
            bool is_compression_optional;
        } log;
        struct {
            const struct archive_record *record; /* belongs to the request, and so does `log` */
            bool plans_rewrite;
            const char *log;
            enum log_verdict verdict;
        } archive;
        struct {
            bool truncate;
            uint64_t target_seq; /* the stores must be durable up to here; Truncate: as requested */
        } checkpoint;
        struct {
            uint64_t seq;
            unsigned number; /* among the cancellations of the running round, from 1; 0: none */
            bool fires;
        } timer;
        struct {
            struct core_upgrade request;
            uint32_t previous_level; /* 0: not known yet */
            bool begins_packing;
        } upgrade;
        uint64_t removed; /* WAIT_MEMBERS: the directory that has to be gone; 0: none */
    };
};

struct waits {
    struct wait *items;
    size_t n, capacity;
};

/* ---- changes.c */

struct changes {
    bool end_due;       /* the raft core has requested the CONFIG that ends a change */
    uint64_t looked_ms; /* time of the last check whether a member has caught up */
    uint64_t pair_ms;   /* since then, the second of two voters waits for a third; 0: it does not */
};

/* ---- upgrade.c */

struct upgrade {
    uint32_t stored;      /* this directory permits records up to this feature level; 0 means 1 */
    uint32_t saving;      /* the level of a SAVE_LEVEL effect without a result; 0: none */
    uint32_t wanted;      /* on a leader: the next level, if all members support it; 0: not now */
    uint64_t demanded_ms; /* until then, a request waits for a level that is on demand */
    uint32_t demanded;    /* the highest level that such a request needs */
    uint64_t packs_ms;    /* until then, a request waits for `packs` in the CONFIG */
    uint32_t sent;        /* level_needed in the last hello to all */
    uint64_t old_seq; /* end of the log when a member without LEVEL_MEMBERS was last connected */
    uint64_t test_ms, test_seq; /* of the last record of LEVEL_TEST */
};

/* ---- pledging.c */

struct pledging {
    struct pledges known; /* as in the manifest, once all SAVE_PLEDGES effects are done */
    uint32_t saved;       /* the durable pledge of this directory; 0: none */
    uint32_t common;      /* `common_pledge` of the hello */
    uint64_t members_id;  /* `members_id` of the hello */
    uint64_t config_seq;  /* of the CONFIG from which these two follow */
    bool is_adopting;     /* a restore or a recovery has just created the cluster */
};

/* ---- peers.c */

/* The streams from and to one peer. */
struct peer_link {
    bool up;            /* this member's stream to the peer is open */
    uint64_t in_stream; /* the peer's stream to this member, if its hello was accepted; 0: none */
    bool greeted;       /* the peer has sent `hello` since this member's stream to it is open */
    struct peer_hello hello; /* the last hello, without the addresses */
};

struct core_contact {
    uint64_t id; /* number of the member that is expected there; 0: any */
    char address[CONFIG_MAX_ADDRESS + 1];
    uint64_t asked_ms; /* time of the last INTRODUCE effect */
};

struct contacts {
    struct core_contact contacts[2 * CONFIG_MAX_MEMBERS]; /* from --cluster and --join */
    unsigned n_contacts;
    uint64_t n_address_changes; /* of the peers' addresses for clients, and their sites */
    char refused[240];          /* why another member rejects this member; empty: no member does */
    bool is_refused_as_removed; /* the cause of `refused` */
    uint64_t refused_ms;        /* time of the last rejection */
    uint64_t refused_by;        /* the member that sent it */
    bool is_removed;    /* a member has reported this member's removal; until a leader accepts it */
    uint64_t looked_ms; /* time of the last check of all peers */
    uint64_t told_seq;  /* the committed CONFIG in the last hello to all */
};

/* ---- copies.c */

/* The processes that use the directory of a peer, and the records that it has lost. */
struct copy_watch {
    uint64_t process, other_process; /* the last two users of the directory; 0: unknown */
    uint64_t first_process;          /* the older of these two */
    uint64_t refused_process;        /* this process uses a copy; 0: no process does */
    unsigned n_returns;              /* how often the two have replaced each other */
    uint64_t had_seq, has_seq;       /* had_seq 0: no acknowledged record is missing */
    /* Announced by `process` and by first_process; empty: none. */
    char address[CONFIG_MAX_ADDRESS + 1], first_address[CONFIG_MAX_ADDRESS + 1];
};

/* A leader's log contradicts this member's. A majority has lost records then. */
struct divergence {
    bool was_seen;
    uint64_t commit_seq; /* of this member at that time */
};

/* ---- bootstrap.c */

struct bootstrap {
    enum wal_bootstrap state;
    bool save_pending;
    uint64_t incarnation, cluster_id;
    uint64_t replaces;   /* the damaged directory that this empty directory replaces; 0: none */
    uint64_t map_id;     /* of the map {id -> incarnation} in `map`; 0: not agreed */
    struct config map;   /* the members that --cluster names; with incarnations once agreed */
    struct wal_pos base; /* while the member joins a cluster: where its log will begin */
    uint64_t data_seq;   /* the last PUT or DELETE up to `base`; base.seq if it is unknown */
};

/* ---- inbound.c */

/* The state of a peer, from its own messages. */
struct peer_report {
    uint64_t heard_ms; /* time of its last message; 0: none */
    uint64_t checkpoint_seq, applied_seq, store_lag_ms;
    bool space_low;    /* it lacks disk space */
    uint32_t priority; /* this and seeks_lead: as in struct peer_msg */
    bool seeks_lead;
    bool seeks_leader; /* its last message of Raft has shown that it knows no leader */
    bool is_stalled, misses_receiver, takes_deletes; /* as in struct peer_msg */
    uint32_t wholeness, n_logs, read_offer;          /* as in struct peer_msg */
    uint64_t free_bytes, spare_bytes;                /* as in struct peer_msg */
    struct peer_room room;                           /* as in struct peer_msg */
    uint64_t full_ms; /* when it last reported a full disk; 0: it has had space for some time */
    uint32_t n_online;
    uint64_t hold_seq; /* a backup, scan or archive needs the sender's WAL from here; 0: no hold */
    uint64_t scan_seq; /* as in struct peer_msg */
};

/* ---- local_log.c */

/* A LOG, CARRY or ARCHIVE record. */
struct log_change_record {
    char name[REPLOG_MAX_NAME_BYTES + 1];
    struct log_record log;           /* its `given` follows this struct */
    struct carry_record carry;       /* without its blocks */
    struct archive_record archive[]; /* one element for an ARCHIVE record, otherwise empty */
};
/* A CHECKPOINT, SESSION, CONSUMER, LOG, CARRY, WORK or ARCHIVE record that is not committed
 * yet. */
struct pending_record {
    uint64_t seq, block_end_seq;
    replog_op op;
    struct checkpoint_record checkpoint;
    struct epoch_config config;
    struct consumer_record *consumer; /* owned; of a CONSUMER or WORK record, or NULL */
    char *consumer_log;               /* owned; the log of `consumer`, which may not exist */
    struct log_change_record *change; /* owned; of a LOG, CARRY or ARCHIVE record, or NULL */
    uint64_t log_hash;                /* log_name_hash of the log that it concerns */
};

struct local_log {
    struct tail tail;        /* the newest blocks, in memory */
    struct wal_pos base;     /* the position before the first record */
    uint64_t write_next;     /* the first seq without a WRITE effect */
    uint64_t write_since_ms; /* time of the last progress while writes are incomplete; 0: all are
                                complete */
    bool began_idle;         /* nothing was written before the present write */
    uint64_t slow_ms;        /* total time of recent writes that a voter has overtaken */
    uint64_t slow_end_ms;    /* end of the last such write */
    uint64_t logged_ms;      /* write_since_ms of the last write that was logged as slow */
    uint64_t synced_seq;     /* with --sync none: durable up to here */
    uint64_t sync_requested_seq;
    uint64_t loaded_commit_seq;     /* an earlier process knew that the log is committed to here */
    uint64_t pending_bytes;         /* size of the uncommitted blocks */
    struct session_table *sessions; /* the sessions as of the end of the log */
    struct recent_ends ends;        /* sessions that were used after ends.old_seq are in use */
    uint64_t last_data_seq; /* of the default log's last PUT or DELETE; 0: it has had none */
    /* The search for last_data_seq has failed from this seq backwards; 0: it has not failed. */
    uint64_t unread_seq;
    uint64_t searched_ms; /* the time of that search */
    struct pending_record *records;
    size_t n_records, records_capacity;
    struct checkpoint_record committed; /* the last committed CHECKPOINT */
    struct checkpoint_record logged;    /* the last CHECKPOINT in the log, perhaps uncommitted */
    uint64_t appends, appended_bytes;   /* counters of this member's appends as leader */
};

/* ---- replication.c */

/* A leader's stream of blocks to one follower. */
struct replication {
    bool streaming;
    bool committed_only;    /* the follower is a learner */
    struct wal_pos probed;  /* of the last probe: its chain value may cost a read of the disk */
    uint64_t next_seq;      /* the first seq of the next block to send */
    struct window inflight; /* unacknowledged messages with blocks */
    struct link_flow flow;  /* the limit of `inflight` */
    uint64_t sent_ms;       /* time at which the last message with blocks was sent */
    bool gathering;         /* blocks are delayed, to send more of them together */
    bool read_pending;      /* a FEED effect has no result yet */
    uint64_t ticket;        /* identifies the newest FEED; earlier results are ignored */
    bool heartbeat_delayed; /* `heartbeat` is delayed, because the next blocks may replace it */
    struct raft_msg heartbeat;
    uint64_t delayed_since_ms;
    uint64_t sent_round; /* the newest round that was sent */
    /* The follower's writes that ended during the leader's present write, which began at
     * overtakes_ms, and when the first of those writes ended. */
    uint64_t acked_seq, overtakes_ms, overtook_ms;
    unsigned n_overtakes;
    /* for a new member while clients append: the current cycle of time slices, the bytes sent in
     * it, and the leader's counter of appended bytes at its beginning */
    uint64_t copy_cycle, copied_bytes, appended_bytes;
};

/* ---- admission.c */

enum refusal_kind {
    REFUSAL_OF_SESSION, /* `verdict` has the reason; SESSION_ADMIT: nothing is refused */
    REFUSAL_ABOVE,      /* the position of a consumer is not committed here */
    REFUSAL_NO_LOG,     /* the named log of a request does not exist here */
    REFUSAL_NO_TIMER,   /* the timer that a request cancels does not wait here */
    REFUSAL_NO_LEASE,   /* an append has a job, and there are no shared consumers */
    REFUSAL_OF_PRODUCER /* the batch of a producer does not continue its sequence */
};
/* A refusal that needs a proof of leadership. */
struct refusal {
    enum refusal_kind kind;
    enum session_verdict verdict;
    uint64_t session, number, expected;
    replog_cause cause; /* only for REFUSAL_OF_PRODUCER, whose id is `session` */
};

/* An append, or a change of the sessions, that waits for its acknowledgement. */
enum pending_kind { PENDING_APPEND, PENDING_OPEN, PENDING_OPEN_NAME, PENDING_CLOSE };

struct pending {
    uint64_t token; /* 0: the client already has a reply */
    uint64_t first_seq, last_seq, term, number, deadline_ms;
    uint64_t offset, time_us; /* as in the reply */
    enum pending_kind kind;
    struct rejected_record rejected; /* condition 0: it was not rejected */
};

struct pending_queue { /* sorted by last_seq */
    struct pending *ring;
    size_t head, n, capacity;
};

struct append_admission {
    struct pending_queue waiting[3]; /* indexed by enum ack_level */
    uint64_t busy_ms;                /* time of the last append */
    bool is_disk_behind;             /* the others commit more than this leader's disk can write */
};

/* ---- conditions.c */

struct delayed;
struct recent_keys;

enum { CONDITIONS_BUCKETS = 2039 }; /* a prime, because ids of sessions may have any stride */

struct conditions {
    /* Appends whose conditions are being checked, and later appends of their sessions; `last` is
     * valid if `first` is set. */
    struct delayed *first, **last;
    unsigned n, n_waiting;      /* n_waiting: for the store or for a feature level */
    uint64_t size_bytes;        /* of all delayed appends */
    struct recent_keys *recent; /* NULL: not needed */
    uint64_t used_ms;
    uint64_t invited_ms; /* when an append first waited for LEVEL_EXPIRIES; 0: never */
    uint64_t last_ticket;
    uint64_t needed_seq; /* no lookup has read an older store; updated by ticks and store steps */
    struct delayed *buckets[CONDITIONS_BUCKETS]; /* the newest delayed append of each session */
};

/* ---- job_queues.c */

struct job_queue;

struct job_slot {
    struct job_fetch fetch;
    struct job_queue *queue; /* NULL: the queue no longer needs the results */
    bool is_used;            /* a FETCH effect has no result yet */
};

/* Only a leader has queues. */
struct job_queues {
    struct job_queue **items;
    size_t n, capacity;
    bool has_begun;        /* the queues of this term were created */
    struct job_queue *due; /* a list of the queues that have to be served */
    struct job_slot slots[JOB_FETCHES];
    size_t next_look;
    uint64_t looked_ms;
    size_t record_bytes, n_jobs; /* of all windows */
    struct job_workers *workers; /* exists from the first queue on */
    uint64_t wanted_seq;         /* a queue waits until the store has applied this seq */
};

/* ---- work.c */

struct work_wait;

struct work {
    struct work_wait *decided; /* requests that wait for a commit or a read index */
    size_t n_waits;            /* all waiting requests, also in the queues */
    size_t reply_bytes;        /* of the jobs in the replies that are not sent yet */
    uint64_t invited_ms;       /* when a request of this term first invited LEVEL_JOBS; 0: never */
};

/* ---- timers.c */

struct timers {
    struct timer_search *round; /* NULL: no round is running */
    bool is_searching;          /* its SEARCH effect has no result yet */
    uint64_t wanted_seq;        /* the end of the log when the round began; 0 without a round */
    uint64_t term;              /* of the round, wake_us and seen_seq */
    uint64_t wake_us, seen_seq; /* no timer that was set up to seen_seq is due before wake_us */
    uint64_t rest_ms;           /* no timer fires before this time */
    size_t next_log;            /* the number of the log whose turn it is */
    /* The end of the log, and its appended_bytes, after the last round. backlog_seq 0: that round
     * has left no due timers. */
    uint64_t backlog_seq, backlog_bytes;
};

/* ---- producers.c */

struct producers {
    uint64_t packs_ms; /* until then, batches wait for `packs` in the CONFIG; 0: none has asked */
    uint64_t term;     /* in which this member leads, and uses `load`; 0: it does not */
    struct producer_load load; /* has the producers as of the end of the log */
    bool is_loading;           /* a SEARCH effect has no result yet */
    uint64_t wanted_seq; /* the load waits until the store has applied this seq; 0: no load waits */
    uint64_t retry_ms;   /* no load begins before this time */
    uint64_t inherited_seq; /* no record of an earlier term has a higher seq */
    struct first_batches first;
    uint64_t overdrawn_bytes; /* of batches with uses_reserve, since the disks ran out of space */
};

/* ---- reads.c */

struct read_wait;

struct read_queue {
    struct read_wait *first, *last;
};

/* A read passes through these queues. Each is sorted by the position that its reads wait for. */
enum read_stage { READS_ASKING, READS_COMMITTING, READS_DECIDING, READS_APPLYING, READ_STAGES };

struct read_indexes {
    struct read_queue queues[READ_STAGES];
    size_t n;              /* in all queues */
    bool is_due;           /* reads_pump has to request an index */
    uint64_t last_context; /* of the last request for an index; each request has the next number */
    uint64_t asked_ms;     /* time of the last request */
    /* The member that received the last request; 0: none, or this member's raft core. */
    uint64_t asked;
    uint64_t decided_seq; /* READS_DECIDING was checked up to this commit seq */
};

/* ---- replay.c */

enum { REPLAY_SAMPLES = 128 };

/* The records after the previous sample, up to `seq`, were passed to the store at `ms` or later. */
struct replay_sample {
    uint64_t seq, ms;
};

struct replay {
    uint64_t applied_seq;   /* the last seq that the store has applied */
    uint64_t ordered_seq;   /* the last seq with an APPLY effect */
    struct window given;    /* blocks in memory that were passed to the store and are not applied
                               yet */
    uint64_t waiting_bytes; /* approximate size of the blocks committed since the last APPLY */
    uint64_t ordered_ms, applied_ms;
    struct replay_sample
        samples[REPLAY_SAMPLES]; /* a ring, for the records that are not applied yet */
    unsigned first_sample, n_samples;
    uint64_t lag_ms;    /* age of the first sample at the last tick or step of the store; 0: none */
    bool has_followers; /* at the last tick, clients waited for new records of named logs */
    bool is_lagging;    /* this was logged, and the store has not caught up since */
};

/* ---- leadership.c */

/* Whether this member asks for leadership, if it has a higher priority than the leader. */
struct claim {
    uint64_t from_ms;  /* it asks from this time on, if it stays fit */
    uint64_t rest_ms;  /* the pause after it has last given way for a fault */
    uint64_t retry_ms; /* on a leader: no handover for a claim before this time */
    bool is_made;
};

/* An orderly transfer, for a client's MoveLeader call or for a claim. */
struct handover {
    uint64_t token, deadline_ms; /* token 0: for a claim */
    uint64_t id;                 /* of the member that should lead; 0: there is no handover */
    uint64_t closed_ms;          /* since then, appends are refused; 0: they are accepted */
    bool has_begun;              /* the raft core was asked to transfer leadership */
};

/* ---- vitals.c */

struct vitals {
    uint64_t log_until_ms, store_until_ms, reads_until_ms; /* ends of the stalls */
    struct core_stalls stalls;
    enum wholeness wholeness;  /* of the last CORE_EV_WHOLENESS */
    uint64_t reads_waited_ms;  /* of the last CORE_EV_READS_WAIT */
    uint64_t unheard_since_ms; /* since then, messages do not reach the leader; 0: they do */
    /* The leader had committed owed_seq at owed_ms; owed_seq 0: this member has all of that. */
    uint64_t owed_seq, owed_ms, behind_until_ms;
    /* A message that the leader of `term` had sent at sent_ms was received at received_ms. It had
     * waited for queued_ms longer than the quickest messages. */
    struct {
        uint64_t term, sent_ms, received_ms, queued_ms;
    } transit;
    uint64_t fed_seq, fed_ms; /* the end of the log, and when it last grew or lacked nothing */
    bool is_starved;          /* this member lacks records, and they do not arrive */
    bool is_behind;      /* its log or its store lacks records for longer than a client waits */
    bool is_unheard;     /* unheard_since_ms was long enough ago */
    bool lacks_links;    /* a running voter and this member could not elect each other */
    uint32_t n_online;   /* on a leader: the voters that answer it, and itself */
    uint32_t read_offer; /* of the last tick */
};

/* ---- holds.c */

enum {
    HOLDS_MAX = 96, /* 64 scans, 20 backups, and 12 that linger */
    HOLDS_LINGER_MS = 10000,
    HOLDS_STEP_MS = 1000 /* holds that linger end at multiples of this time */
};

/* What a hold can keep. */
enum hold_scope {
    HOLD_WAL, /* the WAL and the default log: every hold keeps them */
    HOLD_LOGS /* the named logs in the store: only the holds of scans keep them */
};

struct hold {
    uint64_t id, seq;
    uint64_t until_ms; /* 0: until it is released */
    bool is_scan;
};

/* Reads of this member's log, such as backups and scans. Trimming must not drop what they need. */
struct holds {
    struct hold items[HOLDS_MAX];
    unsigned n;
};

/* ---- space.c */

struct space {
    bool lacks[SPACE_KINDS];
    bool is_low;         /* any of `lacks` is set */
    bool takes_deletes;  /* is_low, but only for SPACE_OF_ROOM or SPACE_OF_LOG */
    bool blocks_appends; /* a leader refuses appends */
    bool blocks_deletes; /* it also refuses appends that only delete */
    uint64_t successor;  /* number of the member that should lead instead; 0: none */
    char full[120]; /* ends a message: ": no disk space on member 2, 3"; empty if all have some */
};

/* ---- reseed.c */

struct reseed {
    enum room_step request; /* this and the next three: of the last CORE_EV_RESEED */
    uint64_t store_bytes, free_bytes, spare_bytes;
    uint64_t looked_ms;
};

/* ---- checkpoint.c */

struct checkpointing {
    uint64_t durable_seq; /* this member's store is durable up to here */
    bool flush_pending;
    uint64_t bytes_since_flush, last_flush_ms;
    uint64_t flush_target;                /* flush until durable_seq reaches this */
    struct checkpoint_record from_leader; /* the committed CHECKPOINT that the leader announced */
    uint64_t leader_wanted_seq;           /* the leader's wanted_seq of struct default_log */
    /* On the leader: clients have requested to drop the log up to here. The CHECKPOINT record that
     * stores the request may not be written yet. */
    uint64_t drop_requested;
    /* `upto` of the last TRIM_HEAD effect, and of the last effect that was completed. */
    uint64_t trim_ordered, trim_done;
    /* Until then, only CORE_EV_CHECKPOINT and CORE_EV_CHECKPOINT_NOW append a CHECKPOINT record. */
    uint64_t quiet_until_ms;
    /* The default log up to carried_seq is no longer needed in the WAL once all stores have the
     * CARRY record at carried_at durably. That is already true of the log up to freed_seq.
     * free_upto is the end of the last whole segment up to freed_seq: this member may trim its WAL
     * up to there. */
    uint64_t carried_seq, carried_at, freed_seq, free_upto;
};

/* ---- default_log.c */

/* All zero unless this member leads. */
struct default_log {
    uint64_t term;
    struct retention_measure size, age;
    uint64_t due_ms, stepped_ms; /* of the next measurement, and of the last step of `age` */
    uint64_t wanted_seq;         /* the records up to here exceed the present retention */
    uint64_t settled_ms;         /* the last time at which nothing was left that could go */
    uint64_t reported_seq;       /* the drops up to here have passed drops_report */
    uint64_t holders_ms;         /* the time of the last drops_settle_holders */
};

/* ---- trimmer.c */

enum { TRIMMER_MAX_POINTS = 32 };
struct trimmer {
    struct trim_point points[TRIMMER_MAX_POINTS]; /* of the running round */
    uint64_t input_hashes[TRIMMER_MAX_POINTS];    /* of the inputs of each search */
    unsigned n_points;                            /* 0: no round is running */
    uint64_t term;                                /* in which the round began */
    /* The next regular round is due ROUND_MS after round_ms, and an extra one EXTRA_MS after
     * extra_ms. */
    uint64_t round_ms, extra_ms;
    uint64_t compact_ms;   /* when a round for the compacted logs is due; 0: none is needed */
    bool is_hurried;       /* a client waits for a truncation */
    size_t next_log;       /* the index of the log that had the last turn in a regular round */
    size_t next_compacted; /* the same for the rounds of the compacted logs */
    size_t n_unswept;      /* the sweep has not visited the logs below this index yet */
    /* Of the trimmer's last record in `term`; the next round waits until the store has applied
     * it. */
    uint64_t record_seq;
    uint64_t kept_bytes;      /* of the KEEP records of the last round */
    uint64_t flushed_ms;      /* time of the trimmer's last request for a flush */
    uint64_t wanted_seq;      /* the last seq that any named log should drop */
    uint64_t logs_held_bytes; /* what the consumers of all named logs hold back */
    /* The last search's results for the carried part of the default log: its size, for
     * default_log.c, and the bytes that its slowest consumers hold after held_seq, for drops.c. */
    struct retention_measure carried_size;
    uint64_t held_seq, held_bytes;
};

/* ---- compactor.c */

struct compactor {
    uint64_t needed_seq;   /* no KEEP or TRIM lies after it */
    uint64_t search_seq;   /* the applied seq when the worker began its last round */
    uint64_t term, log_id; /* of the running pass; log_id 0: no pass is running */
    struct compaction_pass pass;
    size_t next_log;       /* the index of the log that had the last pass */
    uint64_t calm_ms;      /* until then, only urgent passes begin */
    bool is_urgent;        /* the running pass is urgent */
    bool is_busy;          /* the last round has made progress with a pass */
    bool has_backlog;      /* some log has one: see struct log_backlog */
    uint64_t growth_bytes; /* of the logs with a backlog, since has_backlog is true */
};

/* ---- carry.c */

struct carry {
    struct carry_gather gather;
    bool is_running;     /* a SEARCH effect has no result yet */
    uint64_t term;       /* in which `gather` began, and goal_seq and record_seq were set */
    uint64_t goal_seq;   /* the end of the segment that is being carried */
    uint64_t record_seq; /* of the last CARRY */
    uint64_t wanted_seq; /* the last seq that should leave the WAL; 0: no seq should */
    uint64_t due_ms;     /* of the next look */
};

/* ---- archiving.c */

/* All zero unless this member leads, and the cluster has enabled the archive. */
struct archiving {
    uint64_t term, looked_ms;
    uint64_t began_seq;             /* stands in for uploaded_seq while that is unknown */
    uint64_t moved_ms;              /* the last time at which the backup grew or lacked nothing */
    uint64_t uploaded_seq;          /* the backup reaches up to here; 0: unknown */
    bool is_released;               /* the WAL is not held for the backup */
    uint64_t wanted_seq, wanted_ms; /* the blocks up to here should move; since when */
    uint64_t stale_seq;             /* the next base should do without the WAL up to here */
};

/* ---- presence.c */

struct presence {
    uint64_t looked_ms;
    uint64_t leads_since_ms; /* 0: this member does not lead */
    uint64_t lost_ms;        /* since then no leader is known, and this was logged; 0: it was not */
};

/* ---- times.c */

struct peer_clock {
    bool is_known;     /* offset_us is known */
    int64_t offset_us; /* its wall clock minus this member's monotonic clock */
    /* Since low_ms, all messages have shown a lower offset, at most low_us. low_ms 0: the last
     * message has not. */
    uint64_t low_ms;
    int64_t low_us;
    uint64_t sent_ms; /* time of the last message with this member's clock */
};

struct times {
    int64_t clock_us; /* median of the voters' wall clocks, minus this member's monotonic clock */
    int64_t leader_clock_us; /* the same, according to the last leader */
    bool has_leader_clock;
    uint64_t last_us; /* highest timestamp in the log */
    struct ages ages;
    unsigned next_age;            /* number of the next age that a leader sends */
    uint64_t looked_ms, noted_ms; /* when clock_us and the ages were updated */
};

/* ---- seeding.c */

struct seeding {
    bool is_needed;  /* nothing is applied until the store is filled */
    bool is_running; /* a SEED effect has no result yet */
    uint64_t retry_ms;
};

/* ---- The whole */

/* Another directory: of a member, or of a process that wants to become a member. */
struct core_peer {
    uint64_t incarnation, id;
    char address[CONFIG_MAX_ADDRESS + 1];
    bool is_announced;                           /* `address` comes from the member itself */
    uint64_t dialled_ms;                         /* since then this member connects to `address` */
    char client_address[CONFIG_MAX_ADDRESS + 1]; /* from its last hello; empty: `address` */
    char kafka_address[CONFIG_MAX_ADDRESS + 1];  /* from that hello; empty: no Kafka port */
    char kafka_listeners[LISTENERS_TEXT_BYTES];
    struct site site;         /* from that hello */
    uint64_t away_since_ms;   /* it is silent, and the leader has logged that; 0: it is not */
    uint64_t seen_ms;         /* last time at which it was a member, or connected */
    uint64_t vanished_ms;     /* when its connection last broke while it was the leader; 0: never */
    uint64_t barred_until_ms; /* its claim for leadership is ignored until then */
    uint64_t admitted_ms;     /* time of the last ADMIT that was sent to it */
    struct peer_clock clock;
    struct peer_link link;
    struct peer_report report;
    struct replication replication;
    struct copy_watch copies;
    struct peer_room offer; /* what this member sends it while it leads (reseed.c) */
};

struct core {
    struct core_options options;
    struct wal *wal;
    uint64_t now_ms, wall_us;
    uint64_t rng;
    uint64_t process; /* random number of this process */
    struct core_peer peers[CORE_MAX_PEERS];
    unsigned n_peers;

    /* Only changed by consensus.c, like `role` and `leader`. NULL before the bootstrap. */
    struct raft *raft;
    enum raft_role role; /* the role that the raft core has announced last */
    uint64_t leader;     /* its incarnation; 0: unknown */
    struct consensus consensus;
    struct members members;
    struct waits waits[WAIT_N_KINDS];
    struct changes changes;
    struct upgrade upgrade;
    struct pledging pledging;
    struct contacts contacts;
    struct divergence divergence;
    uint64_t successor; /* the cluster that has replaced this cluster (succession.c); 0: none */
    struct bootstrap bootstrap;
    struct local_log log;
    struct catalog catalog;
    struct append_admission admission;
    struct conditions conditions;
    struct job_queues jobs;
    struct work work;
    struct timers timers;
    struct producers producers;
    struct read_indexes reads;
    struct replay replay;
    struct handover handover;
    struct claim handover_claim;
    struct vitals vitals;
    struct holds holds;
    struct checkpointing checkpoints;
    struct default_log default_log;
    struct trimmer trimmer;
    struct compactor compactor;
    struct carry carry;
    struct settler settler;
    struct archiving archiving;
    struct seeding seeding;
    struct times times;
    struct presence presence;
    struct space space;
    struct reseed reseed;

    bool publish; /* set by all files if the view has changed */
    bool fatal;   /* set by fx_fatal */
};

#endif
