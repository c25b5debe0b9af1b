/* core_impl.h: internal declarations of the protocol core. Other modules must not include it.
 *
 *   core.c         opening, dispatch of events, pump, snapshot
 *   effects.c      the list of effects, replies
 *   consensus.c    events and effects of src/raft
 *   members.c      the members, as the CONFIG records in the log list them
 *   changes.c      changes of the members, which a leader carries out
 *   commands.c     the commands that begin them
 *   leadership.c   transfers leadership to another member
 *   upgrade.c      the feature level of the cluster
 *   peers.c        other directories, and the streams from and to them
 *   copies.c       detects directories that were copied or set back, and its consequences
 *   bootstrap.c    how empty directories become a cluster, or join one
 *   inbound.c      messages of other members, and the blocks in them
 *   validate.c     messages that no correct member sends
 *   local_log.c    the end of this member's log
 *   replication.c  blocks and heartbeats for followers
 *   admission.c    which appends are accepted, and when they are acknowledged
 *   retries.c      whether an append repeats the one that has its number (retries.h)
 *   reads.c        read indexes
 *   replay.c       committed blocks for the store
 *   checkpoint.c   flushes of the store, CHECKPOINT records, trimming of the log
 *   consumers.c    changes of the consumers
 *   conditions.c   appends that depend on the state of the store
 *   presence.c     log lines about members that are away
 *   times.c        timestamps of new blocks, ages of old ones
 *   space.c        full disks
 *   seeding.c      filling the store with that of another member
 *   tail.c, session.c, consumer_table.c, recent_keys.c, apply.c   see their headers
 *
 * The state consists of parts. Each part is defined next to the functions of its file, and only
 * that file changes it; all files may read it. */
#ifndef CORE_CORE_IMPL_H
#define CORE_CORE_IMPL_H

#include "state/consumer_table.h"
#include "core/core.h"
#include "core/requests/recent_keys.h"
#include "core/common/tail.h"
#include "state/window.h"
#include "record/levels.h"

struct core_peer;

enum { CORE_DEFAULT_DEADLINE_MS = 10000 };

/* Text of errors before the member belongs to a cluster. */
#define CORE_NO_CLUSTER                                                                            \
    "this member belongs to no cluster yet: create one with 'replog init', or take the member in " \
    "with 'replog member add'"

/* Text of errors while a member does not support a feature. The argument names the feature. */
#define CORE_OLD_MEMBERS                                                                           \
    "not every member supports %s yet: install this version on all members, without the "          \
    "setting feature_level, then retry"

/* ---- effects.c */

/* Appends an effect. The caller sets all fields of its type. */
struct core_effect *fx_add(struct core_effects *fx, enum core_effect_type type);
/* Adds a FATAL effect and stops the core: later steps have no effect. */
void fx_fatal(struct core *c, struct core_effects *fx, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Adds a reply with an error to a client's request. Does nothing if token is 0. */
void fx_fail(struct core *c, struct core_effects *fx, uint64_t token, replog_status status,
             const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Does the same for an append of which this member has logged nothing. */
void fx_refuse(struct core *c, struct core_effects *fx, uint64_t token, replog_status status,
               const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Fails a request that only the leader can serve. */
void core_not_leader(struct core *c, struct core_effects *fx, uint64_t token);
/* Adds a successful reply to a request. The caller sets all fields for this type of request. */
struct replica_reply *fx_reply(struct core_effects *fx, uint64_t token);
/* Sends a message to a member, with this member's progress. Takes over the reference to its blocks.
 * Drops the message if there is no stream. */
void fx_send(struct core *c, struct core_effects *fx, struct core_peer *p, struct peer_msg *msg);

/* ---- consensus.c */

enum { CONSENSUS_QUEUE = 8 };

/* The blocks of a received message. Each is valid and continues the previous one. */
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

/* Creates the raft core, once the cluster is bootstrapped. */
replog_status consensus_start(struct core *c, replog_error *err);
void consensus_free(struct core *c);
/* Passes an event other than a message to the raft core, and carries out the effects. Does nothing
 * before the bootstrap. */
void consensus_step(struct core *c, struct raft_event event, struct core_effects *fx);
/* Does the same for a message, whose blocks are in `in`. */
void consensus_message(struct core *c, const struct raft_msg *msg, const struct incoming *in,
                       struct core_effects *fx);
/* Passes a TICK to the raft core, and updates leader_known_ms. */
void consensus_tick(struct core *c, struct core_effects *fx);

/* ---- members.c */

struct config_at {
    uint64_t seq; /* end of the block with the CONFIG; 0: from the bootstrap */
    struct config config;
};

/* A leader appends a CONFIG only after the previous one is committed. So `previous` is always
 * committed, and a truncation can only undo `current`. */
struct members {
    struct config_at current; /* the newest CONFIG in the log; n_members 0: none is known */
    struct config_at previous;
    struct raft_members raft; /* the same as `current`, for the raft core */
    bool is_filling;          /* a member in one of the two has needed_seq */
    uint64_t moved_ms; /* since then `current` has an address that differs from the log; 0: it
                                 has none */
};

/* Converts a CONFIG for the raft core, which knows members by their incarnations. The result may be
 * invalid (raft_members_are_valid). */
void members_to_raft(const struct config *config, struct raft_members *out);
/* Notes the CONFIG in a block that was added to the end of the log, and ends at seq. */
void members_added(struct core *c, uint64_t seq, const struct config *config);
void members_truncated(struct core *c, uint64_t keep_seq);
/* Replaces the address in the current CONFIG by the one that the member has announced. The leader
 * then writes a new CONFIG, so that members which start later find it. */
void members_set_address(struct core *c, uint64_t incarnation, const char *address);
/* Returns the newest CONFIG that is certainly committed. */
const struct config_at *members_committed(const struct core *c);
/* Returns the number of a member, for people; 0 if it is unknown. */
uint64_t members_number(const struct core *c, uint64_t incarnation);
/* Writes the numbers of some members, such as "2, 3". `set` has a bit for each index in the current
 * CONFIG. */
void members_list(const struct core *c, uint32_t set, char *text, size_t size);
/* Returns true if such a set of members can elect a leader and commit records. */
bool members_are_quorum(const struct core *c, uint32_t set);
/* Returns true if truncation has to wait for the checkpoint of this member. */
bool members_counts(const struct config_member *member);
/* Returns the last seq up to which the log may be trimmed while some members are being filled;
 * UINT64_MAX: no limit. */
uint64_t members_needed_limit(const struct core *c);

/* ---- changes.c */

enum { CHANGES_MAX_WAITS = 16 };

/* A client's ChangeMember call, whose CONFIG record is in the log. */
struct change_wait {
    uint64_t token, deadline_ms, config_seq;
    uint64_t removed; /* the directory that has to be gone; 0: none */
};

struct changes {
    struct change_wait waits[CHANGES_MAX_WAITS];
    unsigned n_waits;
    bool end_due;       /* the raft core has requested the CONFIG that ends a change */
    uint64_t looked_ms; /* time of the last check whether a member has caught up */
    uint64_t pair_ms;   /* since then, the second of two voters waits for a third one; 0: none */
};

void changes_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Notes that the raft core has requested the CONFIG that ends a change. */
void changes_end(struct core *c);
/* Appends the next CONFIG if one is due, and answers calls. */
void changes_tick(struct core *c, struct core_effects *fx);
/* Fails all waiting calls, because this member has stepped down. */
void changes_leader_lost(struct core *c, struct core_effects *fx);

/* ---- commands.c */

/* Applies a command (event->change_member) to `next`. If it is not possible, fails the request and
 * returns false. */
bool commands_apply(struct core *c, const struct core_event *event, struct config *next,
                    struct core_effects *fx);

/* ---- leadership.c */

/* Returns true if the member could lead: it is online, a voter that stays one, and its store has
 * all records that were dropped from the log. */
bool leadership_is_possible(const struct core *c, const struct core_peer *p);
/* Returns the member with the most complete store of those that can lead, or NULL. `at_once`: only
 * of those that have disk space and almost the whole log. */
const struct core_peer *leadership_find_successor(const struct core *c, bool at_once);
/* Asks a member to lead, because its disk is better, and logs the reason as a warning. Does nothing
 * while a transfer is in progress. */
void leadership_transfer(struct core *c, const struct core_peer *to, const char *reason,
                         struct core_effects *fx);
/* Does the same with the best successor, for reasons that need no attention. */
void leadership_give_up(struct core *c, const char *reason, struct core_effects *fx);
/* Carries out CORE_EV_TRANSFER, even if another transfer is in progress. */
void leadership_request(struct core *c, uint64_t id, struct core_effects *fx);

/* ---- upgrade.c */

struct upgrade {
    uint32_t stored;  /* this directory permits records up to this feature level; 0 means 1 */
    uint32_t saving;  /* the level of a SAVE_LEVEL effect without a result; 0: none */
    uint32_t wanted;  /* on a leader: the next level, if all members support it; 0: not now */
    uint32_t sent;    /* level_needed in the last hello to all */
    uint64_t old_seq; /* end of the log when a member without LEVEL_MEMBERS was last connected */
    uint64_t test_ms, test_seq; /* of the last record of LEVEL_TEST */
};

/* Returns true if the feature level is in force. Ask this before you write a record or send a
 * message that needs a level (record/levels.h). */
bool upgrade_has_level(const struct core *c, uint32_t level);
/* Returns `leader_level` of struct replica_view. */
uint32_t upgrade_leader_level(const struct core *c);
void upgrade_load(struct core *c);
/* Saves the level that the leader needs, and sends hellos after changes. */
void upgrade_tick(struct core *c, struct core_effects *fx);
void upgrade_saved(struct core *c, uint32_t level, struct core_effects *fx);
/* Permits records up to that level in this directory, unless it does already. */
void upgrade_save(struct core *c, uint32_t level, struct core_effects *fx);
/* Permits records up to the highest level that all these members support. Called before they create
 * a cluster. */
void upgrade_save_common(struct core *c, const struct config *members, struct core_effects *fx);
/* Returns the feature level for the first CONFIG of a new cluster: that which all of them
 * permit. */
uint32_t upgrade_first_level(const struct core *c, const struct config *members);
/* Returns a connected member whose version knows no changes of the members, or NULL. */
const struct core_peer *upgrade_find_old(struct core *c);
/* Raises the level in `next` by one if all members are ready for it. Otherwise returns false, and
 * prepares them if possible. Also returns true if the CONFIG has to be written again. */
bool upgrade_raise(struct core *c, struct config *next);
/* Returns the lowest feature level that every member's directory must permit; 0 means 1. */
uint32_t upgrade_needed(const struct core *c);
/* Returns true, and the reason in `text`, if a member does not support the level in force. */
bool upgrade_is_too_old(const struct core *c, const struct peer_hello *h, char *text, size_t size);

/* ---- peers.c */

/* The streams from and to one peer. */
struct peer_link {
    bool up;            /* this member's stream to the peer is open */
    uint64_t in_stream; /* the peer's stream to this member, if its hello was accepted; 0: none */
    bool greeted;       /* the peer has sent `hello` since this member's stream to it is open */
    struct peer_hello hello; /* the last one; without the addresses */
};

struct core_contact {
    uint64_t id; /* number of the member that is expected there; 0: any */
    char address[CONFIG_MAX_ADDRESS + 1];
    uint64_t asked_ms; /* time of the last INTRODUCE effect */
};

struct peers {
    struct core_contact contacts[2 * CONFIG_MAX_MEMBERS]; /* from --cluster and --join */
    unsigned n_contacts;
    uint64_t n_address_changes; /* of the peers' client_address */
    char refused[240];          /* why another member rejects this one; empty: none does */
    uint64_t refused_ms;        /* time of the last rejection */
    uint64_t refused_by;        /* the member that sent it */
    uint64_t looked_ms;         /* time of the last check of all peers */
    uint64_t told_seq;          /* the committed CONFIG in the last hello to all */
};

void peers_load(struct core *c);
/* Keeps streams open to all current members. */
void peers_follow_members(struct core *c, struct core_effects *fx);
/* Returns the peer with that directory. Adds it if it is unknown; returns NULL if there are too
 * many. `address` may be NULL: unchanged. */
struct core_peer *peers_add(struct core *c, uint64_t incarnation, uint64_t id, const char *address,
                            struct core_effects *fx);
void peers_introduced(struct core *c, const struct peer_hello *hello, const char *address,
                      struct core_effects *fx);
void peers_up(struct core *c, struct core_peer *p, struct core_effects *fx);
/* Records the end of this member's stream to a peer. `text` is the reason that the peer has sent,
 * or NULL. */
void peers_down(struct core *c, struct core_peer *p, const char *text);
/* Processes a hello: accepts or rejects an inbound stream. `bound` is the peer to which the stream
 * belongs, 0 before its first hello. Returns the peer, or NULL if the stream was rejected. */
struct core_peer *peers_hello(struct core *c, const struct peer_hello *hello, uint64_t stream,
                              uint64_t bound, struct core_effects *fx);
/* Ends an inbound stream. Messages that are still queued for it are ignored. */
void peers_refuse(struct core *c, uint64_t stream, replog_status status, const char *text,
                  struct core_effects *fx);
/* Sends a new hello to all peers, because a field has changed. */
void peers_greet_all(struct core *c, struct core_effects *fx);
void peers_tick(struct core *c, struct core_effects *fx);

/* ---- copies.c */

/* The processes that use the directory of a peer, and the records that it has lost. */
struct copy_watch {
    uint64_t process, other_process; /* the last two processes that used it; 0: unknown */
    uint64_t first_process;          /* the older one of them */
    uint64_t refused_process;        /* uses a copy; 0: none */
    unsigned n_returns;              /* how often the two have replaced each other */
    uint64_t had_seq, has_seq;       /* had_seq 0: no acknowledged record is missing */
};

/* Returns true, and the reason in `text`, if the hello comes from a copy of the peer's
 * directory. */
bool copies_refuse(const struct core *c, struct core_peer *p, const struct peer_hello *h,
                   char *text, size_t size);
/* Notes the process of a hello that was accepted. */
void copies_accept(struct core_peer *p, const struct peer_hello *h);
/* Refuses a peer from now on that has acknowledged records up to had_seq, but lacks those after
 * has_seq. With --sync none, members may lose records, and nothing happens. */
void copies_lost(struct core *c, uint64_t peer, uint64_t had_seq, uint64_t has_seq,
                 struct core_effects *fx);

/* A leader's log contradicts this member's. A majority has lost records then. */
struct divergence {
    bool was_seen;
    uint64_t commit_seq; /* of this member at that time */
};

/* Part of the text with which a leader refuses a member that has more than its own log. Versions
 * from 0.1 on send it. */
#define COPIES_LEADER_LACKS "whose leader has only written"

/* Loads the divergence that an earlier process has saved. Needs the raft core. */
void copies_load(struct core *c);
/* Notes a contradiction with the log of the member `id`, which leads. */
void copies_diverge(struct core *c, uint64_t id, const char *text);
/* Returns true from then on, also after a restart, until this member commits further records. */
bool copies_has_diverged(const struct core *c);

/* ---- bootstrap.c */

enum { INIT_MAX_WAITS = 16 };

struct init_wait {
    uint64_t token, deadline_ms;
};

struct bootstrap {
    enum wal_bootstrap state;
    bool save_pending;
    uint64_t incarnation, cluster_id;
    uint64_t replaces;   /* the damaged directory whose place this empty one takes; 0: none */
    uint64_t map_id;     /* of the map {id -> incarnation} in `map`; 0: not agreed */
    struct config map;   /* the members that --cluster names; with incarnations once agreed */
    struct wal_pos base; /* while the member joins a cluster: where its log will begin */
    uint64_t data_seq;   /* with it: the last PUT or DELETE before; base.seq if it is unknown */
    struct init_wait waits[INIT_MAX_WAITS];
    unsigned n_waits;
};

void bootstrap_load(struct core *c);
/* Processes a request to create the cluster. */
void bootstrap_init(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Joins the cluster of a peer, which has taken this directory in. The log will begin after
 * `base`. */
void bootstrap_join(struct core *c, const struct core_peer *p, const struct peer_msg *admit,
                    struct core_effects *fx);
void bootstrap_advance(struct core *c, struct core_effects *fx);
void bootstrap_tick(struct core *c, struct core_effects *fx);
void bootstrap_saved(struct core *c, enum wal_bootstrap state, struct core_effects *fx);

/* ---- inbound.c */

/* The state of a peer, from its own messages. */
struct peer_report {
    uint64_t heard_ms; /* time of its last message; 0: none */
    uint64_t checkpoint_seq, applied_seq;
    bool space_low;    /* it lacks disk space */
    uint64_t hold_seq; /* a backup reads the sender's log from here on; 0: none */
};

void inbound_message(struct core *c, const struct core_event *event, struct core_effects *fx);

/* ---- validate.c */

struct violation {
    char text[200];   /* the rest of a sentence that begins with "member N" */
    bool is_conflict; /* the message is sound, but of another log than this one */
};

/* Returns true if a message follows the protocol, and describes the violation otherwise. */
bool validate_message(const struct core *c, const struct core_peer *p, const struct peer_msg *msg,
                      struct violation *violation);
/* Does the same for the blocks of a message. */
bool validate_blocks(const struct core *c, const struct raft_msg *m, const struct incoming *in,
                     struct violation *violation);

/* ---- local_log.c */

/* A CHECKPOINT, SESSION or CONSUMER record that is not committed yet. */
struct pending_record {
    uint64_t seq, block_end_seq;
    replog_op op;
    struct checkpoint_record checkpoint;
    struct consumer_record *consumer; /* owned; NULL for the others */
};

struct local_log {
    struct tail tail;        /* the newest blocks, in memory */
    struct wal_pos base;     /* the position before the first record */
    uint64_t write_next;     /* the first seq without a WRITE effect */
    uint64_t write_since_ms; /* time of the last progress while writes are incomplete; 0: all are
                                complete */
    bool began_idle;         /* nothing was written before the present write */
    uint64_t slow_ms;        /* total time of recent writes that a voter has overtaken */
    uint64_t slow_end_ms;    /* end of the last one */
    uint64_t logged_ms;      /* write_since_ms of the last write that was logged as slow */
    uint64_t synced_seq;     /* with --sync none: durable up to here */
    uint64_t sync_requested_seq;
    uint64_t loaded_commit_seq;     /* an earlier process knew that the log is committed to here */
    uint64_t pending_bytes;         /* size of the uncommitted blocks */
    struct session_table *sessions; /* the sessions as of the end of the log */
    struct consumer_table *consumers; /* the consumers as of the last committed record */
    uint64_t last_data_seq;           /* of the last PUT or DELETE in the log; 0: there is none */
    struct pending_record *records;
    size_t n_records, records_capacity;
    struct checkpoint_record committed; /* the last committed CHECKPOINT */
    struct checkpoint_record logged;    /* the last one in the log, perhaps uncommitted */
    uint64_t appends, appended_bytes;   /* counters of this member's appends as leader */
};

/* Loads sessions, consumers and control records from `applier`, and from the blocks after its
 * applied seq. */
replog_status local_log_load(struct core *c, const struct applier *applier, replog_error *err);
/* Replaces them by those of a store that was filled, and of the blocks after it. Takes over the
 * sessions and the consumers. */
replog_status local_log_reload(struct core *c, struct apply_state *state, replog_error *err);
void local_log_free(struct core *c);
/* Begins an empty log after `base`, when this member joins a cluster. */
void local_log_begin(struct core *c, struct wal_pos base, uint64_t data_seq);
/* Seals `block` and appends it to this leader's log. `number` is the number of the append in its
 * session. Returns the last seq of the block, 0 if out of memory. */
uint64_t local_log_append(struct core *c, struct blob *block, uint32_t n_records, uint16_t flags,
                          uint64_t session, uint64_t number, uint64_t acked_below,
                          struct core_effects *fx);
/* Appends a block with a single control record. Returns its seq, 0 if out of memory. */
uint64_t local_log_append_control(struct core *c, replog_op op, struct slice value,
                                  struct core_effects *fx);
/* Does the same with the number of the append that the record replaces. */
uint64_t local_log_append_rejected(struct core *c, const struct core_append *append,
                                   const struct rejected_record *rejected, struct core_effects *fx);
/* Appends the TERM record with which a leader begins its term. In an empty log, a CONFIG record
 * with that feature level follows. */
void local_log_append_term(struct core *c, uint32_t first_level, struct core_effects *fx);
/* Appends blocks of a leader: in->headers[first] to in->headers[end - 1]. */
void local_log_accept(struct core *c, const struct incoming *in, size_t first, size_t end,
                      struct core_effects *fx);
void local_log_truncate_tail(struct core *c, uint64_t keep_seq, uint64_t epoch,
                             struct core_effects *fx);
/* Receives the result of a committed CONSUMER record. */
typedef void consumer_changed(struct core *c, uint64_t seq, enum consumer_verdict verdict,
                              const struct consumer *result);
/* Commits the log up to seq. Returns true if CHECKPOINT, SESSION or CONSUMER records were
 * committed. Sets *bytes to the size of the committed blocks. on_consumer may be NULL. */
bool local_log_commit(struct core *c, uint64_t seq, consumer_changed *on_consumer, uint64_t *bytes);
/* Adds WRITE effects for all blocks that have none. */
void local_log_write(struct core *c, struct core_effects *fx);
/* Updates write_since_ms after the raft core has processed PERSISTED. */
void local_log_persisted(struct core *c);
void local_log_synced(struct core *c, uint64_t seq, uint64_t epoch);
/* Adds a SYNC effect, unless one was already requested up to seq. Needed with --sync none. */
void local_log_request_sync(struct core *c, uint64_t seq, struct core_effects *fx);
/* Drops old blocks from memory beyond the configured size. */
void local_log_evict(struct core *c, uint64_t durable_seq);
void local_log_trimmed(struct core *c, struct wal_pos base);
/* Logs a write that takes too long. A leader then transfers leadership if a voter has a faster
 * disk. If all disks are slow, another leader would be no better. */
void local_log_tick(struct core *c, struct core_effects *fx);
/* Finds the end of the block that contains seq, in memory or on disk. Returns false if the log does
 * not have it, or cannot be read. */
bool local_log_find(const struct core *c, uint64_t seq, struct wal_pos *pos);
/* Returns the size of the log after seq. The size is exact for blocks in memory, and otherwise
 * estimated from the average size of a record. */
uint64_t local_log_bytes_above(const struct core *c, uint64_t seq);

/* ---- replication.c */

/* A leader's stream of blocks to one follower. */
struct replication {
    bool streaming;
    bool committed_only;    /* the follower is a learner */
    struct wal_pos probed;  /* of the last probe: its chain value may cost a read of the disk */
    uint64_t next_seq;      /* the first seq of the next block to send */
    struct window inflight; /* unacknowledged messages with blocks */
    uint64_t sent_ms;       /* time at which the last message with blocks was sent */
    bool gathering;         /* blocks are delayed, to send more of them together */
    bool read_pending;      /* a FEED effect has no result yet */
    uint64_t ticket;        /* identifies the newest FEED; results of earlier ones are ignored */
    bool heartbeat_held;    /* `heartbeat` is delayed, because the next blocks may replace it */
    struct raft_msg heartbeat;
    uint64_t held_since_ms;
    uint64_t sent_round; /* the newest round that was sent */
    /* The follower's writes that ended during the leader's present write, which began at
     * overtakes_ms, and when the first of them ended. */
    uint64_t acked_seq, overtakes_ms, overtook_ms;
    unsigned n_overtakes;
    /* for a new member while clients append: the current cycle of time slices, the bytes sent in
     * it, and the leader's counter of appended bytes at its beginning */
    uint64_t copy_cycle, copied_bytes, appended_bytes;
};

void replication_start(struct core *c, uint64_t peer, uint64_t match_seq, bool committed_only);
void replication_stop(struct core *c, uint64_t peer);
/* Stops the stream and drops a delayed heartbeat. Called after the connection has broken, or after
 * this member has stepped down. */
void replication_reset(struct core_peer *p);
void replication_acked(struct core *c, uint64_t peer, uint64_t seq);
/* Sends a message of the raft core. Heartbeats may be delayed by up to 2 ms. */
void replication_send(struct core *c, const struct raft_msg *msg, struct core_effects *fx);
/* Sends blocks to each follower, as far as its window allows. */
void replication_pump(struct core *c, struct core_effects *fx);
void replication_fed(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Returns a voter that can lead, and whose disk has space and is much faster than this leader's,
 * judged by the present write, which has taken busy_ms so far. Returns NULL if there is none. */
const struct core_peer *replication_faster_voter(const struct core *c, uint64_t busy_ms);
/* Returns true if a heartbeat or blocks are delayed. */
bool replication_holds_back(const struct core *c);

/* ---- admission.c */

/* The reason why the number of an append is rejected. */
struct refusal {
    enum session_verdict verdict; /* SESSION_ADMIT: the number is not rejected */
    uint64_t session, number, expected;
};

/* An append, or a change of the sessions, that waits for its acknowledgement. */
enum pending_kind { PENDING_APPEND, PENDING_OPEN, PENDING_OPEN_NAME, PENDING_CLOSE };
struct pending {
    uint64_t token; /* 0: the client already has a reply */
    uint64_t first_seq, last_seq, term, number, deadline_ms;
    uint64_t not_before_ms; /* the acknowledgement is delayed until then */
    enum pending_kind kind;
    struct rejected_record rejected; /* condition 0: it was not rejected */
};
struct pending_queue { /* sorted by last_seq */
    struct pending *ring;
    size_t head, n, capacity;
};

struct admission {
    struct pending_queue waiting[3]; /* indexed by enum ack_level */
    /* pace_ms: the delay of acknowledgements while the store lags too far. */
    uint64_t pace_ms;
    uint64_t busy_ms;    /* time of the last append */
    bool is_disk_behind; /* the others commit more than this leader's disk can write */
};

void admission_free(struct core *c);
void admission_append(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Does the same for an append whose conditions can be decided now (conditions_hold). */
void admission_resume(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Returns true if this member leads and accepts requests. Otherwise fails the request. */
bool admission_leads(struct core *c, uint64_t token, struct core_effects *fx);
/* Returns true if there is space for an append. Otherwise fails the request, and nothing was
 * appended. */
bool admission_has_space(struct core *c, uint64_t token, uint64_t size_bytes,
                         struct core_effects *fx);
void admission_open_session(struct core *c, const struct core_event *event,
                            struct core_effects *fx);
void admission_close_session(struct core *c, const struct core_event *event,
                             struct core_effects *fx);
/* Sends the error for an append whose number is rejected. */
void admission_refuse(struct core *c, uint64_t token, const struct refusal *why,
                      struct core_effects *fx);
/* Acknowledges appends whose level has been reached. */
void admission_settle(struct core *c, struct core_effects *fx);
/* Fails appends whose deadline has passed, and updates pace_ms. If the store lags too far,
 * acknowledgements are delayed, which slows the clients down. Otherwise the log would fill the
 * disk, because it can only be trimmed up to the state of the stores. The delay is at most 200 ms,
 * so that a new leader with a lagging store remains usable. */
void admission_tick(struct core *c, struct core_effects *fx);
/* Fails all waiting appends, because this member has stepped down. */
void admission_fail_all(struct core *c, struct core_effects *fx);

/* ---- conditions.c */

struct delayed;

struct conditions {
    struct delayed *first, **last; /* appends whose conditions are being checked, and later ones of
                                      their sessions; `last` is valid if there are any */
    unsigned n, n_waiting;      /* n_waiting: the store has to catch up before they are checked */
    uint64_t size_bytes;        /* of all of them */
    struct recent_keys *recent; /* NULL: not needed */
    uint64_t used_ms;
};

void conditions_free(struct core *c);
/* Takes over an append that has conditions, or that follows such an append of its session. Returns
 * false if it can be appended at once. */
bool conditions_delay(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Returns true if all conditions hold at the end of the log. Otherwise sets *rejected. Only for
 * admission_resume. */
bool conditions_hold(struct core *c, const struct core_append *a, struct rejected_record *rejected);
/* Processes the result of a LOOKUP effect. */
void conditions_looked_up(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Adds new blocks to the index, if there is one. Called before blocks are dropped from memory. */
void conditions_index(struct core *c);
void conditions_applied(struct core *c, struct core_effects *fx);
void conditions_tick(struct core *c, struct core_effects *fx);
void conditions_leader_lost(struct core *c, struct core_effects *fx);

/* ---- consumers.c */

/* A request whose CONSUMER record is in the log. */
struct consumer_wait {
    uint64_t token, seq, deadline_ms;
    bool is_committed; /* `verdict` and `result` are set */
    enum consumer_verdict verdict;
    struct consumer result;
};

struct consumers {
    struct consumer_wait *waits;
    size_t n_waits, capacity;
    uint64_t looked_ms;
};

void consumers_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Keeps the result of a committed CONSUMER record for the request that waits for it. */
void consumers_committed(struct core *c, uint64_t seq, enum consumer_verdict verdict,
                         const struct consumer *result);
/* Answers the requests whose records are committed. */
void consumers_settle(struct core *c, struct core_effects *fx);
void consumers_tick(struct core *c, struct core_effects *fx);
void consumers_leader_lost(struct core *c, struct core_effects *fx);
void consumers_free(struct core *c);

/* ---- reads.c */

struct read_wait {
    uint64_t context;       /* unique on this member */
    uint64_t token;         /* token of a local client's request; 0: requested by another member */
    struct refusal refusal; /* set if an append is rejected, which needs the same proof of
                               leadership as a read */
    uint64_t peer, peer_context; /* the other member, and the context of its request */
    uint64_t deadline_ms;
    uint64_t asked_ms; /* time of the last request for the index; 0: none yet */
    uint64_t asked;    /* the member that received the last request; 0: this member's raft core */
    uint64_t seq;      /* the index, if `known` */
    bool known, wait_applied, needs_names;
};

struct read_indexes {
    struct read_wait *items;
    size_t n, capacity;
    uint64_t last_context;
};

void reads_free(struct core *c);
void reads_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Rejects an append after a proof that this member still leads, because the log of a newer leader
 * may contain other sessions and numbers. If there is no proof, the append fails with
 * UNAVAILABLE. */
void reads_refuse(struct core *c, const struct core_event *event, const struct refusal *why,
                  struct core_effects *fx);
void reads_leader_lost(struct core *c, struct core_effects *fx);
/* Processes another member's request for a read index. reads_answered processes the reply to this
 * member's own request. */
void reads_asked(struct core *c, struct core_peer *p, uint64_t context, struct core_effects *fx);
void reads_answered(struct core *c, const struct core_peer *p, const struct peer_msg *msg,
                    struct core_effects *fx);
/* Processes the result from the raft core or from the leader. `ok` is false if that member does not
 * lead or is busy. */
void reads_known(struct core *c, uint64_t context, bool ok, uint64_t seq, struct core_effects *fx);
/* Completes reads whose index is committed on this member, and applied if they require it. */
void reads_settle(struct core *c, struct core_effects *fx);
void reads_tick(struct core *c, struct core_effects *fx);
/* Returns true if no leader has been known for several elections (this member is cut off, or a
 * majority is down), or if the cluster is not bootstrapped. */
bool reads_cut_off(const struct core *c);

/* ---- replay.c */

struct replay {
    uint64_t applied_seq;   /* the last seq that the store has applied */
    uint64_t ordered_seq;   /* the last seq with an APPLY effect */
    struct window given;    /* blocks in memory that were passed to the store and are not applied
                               yet */
    uint64_t waiting_bytes; /* approximate size of the blocks committed since the last APPLY */
    uint64_t ordered_ms;
};

void replay_load(struct core *c, uint64_t applied_seq);
void replay_committed(struct core *c, uint64_t bytes);
void replay_applied(struct core *c, uint64_t seq);
/* Adds APPLY effects up to safe_seq, if they are due. */
void replay_pump(struct core *c, uint64_t safe_seq, struct core_effects *fx);

/* ---- holds.c */

enum {
    HOLDS_MAX = 96, /* 64 scans, 20 backups, and 12 that linger */
    HOLDS_LINGER_MS = 10000,
    HOLDS_STEP_MS = 1000 /* holds that linger end at multiples of this time */
};

struct hold {
    uint64_t id, seq;
    uint64_t until_ms; /* 0: until it is released */
};
/* Reads of this member's log, such as backups and scans. A truncation must not drop what they
 * need. */
struct holds {
    struct hold items[HOLDS_MAX];
    unsigned n;
};

void holds_request(struct core *c, const struct core_event *event, struct core_effects *fx);
void holds_move(struct core *c, const struct core_event *event);
void holds_tick(struct core *c);

/* ---- space.c */

struct space {
    bool log_low;        /* free space of this member is below the reserve */
    bool store_full;     /* its store cannot write */
    bool is_low;         /* one of them: this member lacks disk space */
    bool blocks_appends; /* a leader refuses appends */
    uint64_t successor;  /* number of the member that should lead instead; 0: none */
    char full[120]; /* ends a message: ": no disk space on member 2, 3"; empty if all have some */
};

void space_changed(struct core *c, const struct core_event *event, struct core_effects *fx);
void space_tick(struct core *c, struct core_effects *fx);

/* ---- checkpoint.c */

enum { CHECKPOINT_MAX_WAITS = 64 };

/* A client's Checkpoint or Truncate call. */
struct checkpoint_wait {
    uint64_t token, deadline_ms, started_ms;
    bool truncate;
    uint64_t target_seq; /* the seq up to which the stores must be durable. Truncate: the requested
                            seq */
    uint64_t record_seq; /* Checkpoint: seq of the CHECKPOINT record for this call; 0: not appended
                            yet */
};

struct checkpointing {
    uint64_t durable_seq; /* this member's store is durable up to here */
    bool flush_pending;
    uint64_t bytes_since_flush, last_flush_ms;
    uint64_t flush_target;                /* flush until durable_seq reaches this */
    struct checkpoint_record from_leader; /* the committed CHECKPOINT that the leader announced */
    /* On the leader: clients or the retention policy have requested to drop the log up to here. The
     * CHECKPOINT record that stores the request may not be written yet. */
    uint64_t drop_requested;
    uint64_t trim_ordered, trim_done; /* seq of the last TRIM_HEAD effect, and of the last completed
                                         one */
    uint64_t last_retention_ms;
    struct checkpoint_wait waits[CHECKPOINT_MAX_WAITS];
    unsigned n_waits;
};

void checkpoint_load(struct core *c);
/* Notes where the log begins, when this member has joined a cluster. */
void checkpoint_begin(struct core *c);
/* Notes that the store was filled, and is durable up to seq. */
void checkpoint_seeded(struct core *c, uint64_t seq);
/* Has the store flushed until it is durable up to seq. A leader asks that of all members. */
void checkpoint_want_flush(struct core *c, uint64_t seq);
void checkpoint_request(struct core *c, const struct core_event *event, struct core_effects *fx);
void checkpoint_tick(struct core *c, struct core_effects *fx);
/* Starts all actions that are possible now: flushes, CHECKPOINT records, trimming, replies. Called
 * after each event that may permit one. */
void checkpoint_advance(struct core *c, struct core_effects *fx);
void checkpoint_applied(struct core *c, uint64_t bytes);
void checkpoint_flushed(struct core *c, uint64_t seq);
void checkpoint_trimmed(struct core *c);
/* Processes the checkpoint fields in a message of the leader: safe_seq, drop_upto and flush_seq. */
void checkpoint_from_leader(struct core *c, const struct peer_msg *msg, struct core_effects *fx);
/* Fails all waiting calls, because this member has stepped down. */
void checkpoint_leader_lost(struct core *c, struct core_effects *fx);
/* Returns the last seq that somebody wants to drop. */
uint64_t checkpoint_wanted_seq(const struct core *c);
/* Returns the size of the log that could be dropped without this member; 0 if it is online. */
uint64_t checkpoint_held_bytes(struct core *c, const struct config_member *m);
/* Makes truncation wait for the member, which needs the whole log. Returns false if the log is
 * being truncated at this moment. */
bool checkpoint_keep_log(const struct core *c, struct config_member *m);
/* Lists the members whose stores are not durable up to `upto`. */
void checkpoint_fill_holders(struct core *c, uint64_t upto, struct replica_holder *held_by,
                             unsigned *n_held_by);

/* ---- presence.c */

struct presence {
    uint64_t looked_ms;
    uint64_t leads_since_ms; /* 0: this member does not lead */
    uint64_t lost_ms;        /* since then no leader is known, and this was logged; 0: it was not */
};

void presence_tick(struct core *c);
/* Returns a remark for error texts if the majority is lost, or else an empty string. */
const char *presence_explain_no_leader(struct core *c);

/* ---- times.c */

struct peer_clock {
    bool is_known;     /* offset_us is known */
    int64_t offset_us; /* its wall clock minus this member's monotonic one */
    uint64_t sent_ms;  /* time of the last message with this member's clock */
};

struct times {
    int64_t clock_us; /* median of the voters' wall clocks, minus this member's monotonic clock */
    uint64_t last_us; /* highest timestamp in the log */
    struct ages ages;
    unsigned next_age;            /* number of the next age that a leader sends */
    uint64_t looked_ms, noted_ms; /* when clock_us and the ages were updated */
};

void times_load(struct core *c);
void times_tick(struct core *c);
/* Updates clock_us. Precedes the first block of a new leader: one timestamp in the future would
 * stop all later ones. */
void times_compare_clocks(struct core *c);
/* Returns the timestamp for a new block of this leader, in microseconds since 1970. It is never
 * lower than an earlier one. */
uint64_t times_stamp(struct core *c);
/* Notes the timestamp of a block that was added to the log. */
void times_note_block(struct core *c, uint64_t timestamp_us);
/* Adds clock and ages to a message, at most every 100 ms for each peer. */
void times_send(struct core *c, struct core_peer *p, struct peer_msg *msg);
/* Lets the next message have them, because a new stream to the peer has opened. */
void times_send_soon(struct core_peer *p);
void times_received(struct core *c, struct core_peer *p, const struct peer_msg *msg);
/* Returns the last seq that is older than retain_ms; 0: none. */
uint64_t times_old_seq(const struct core *c);

/* ---- seeding.c */

struct seeding {
    bool is_needed;  /* nothing is applied until the store is filled */
    bool is_running; /* a SEED effect has no result yet */
    uint64_t retry_ms;
};

/* Decides whether the store has to be filled. Called when this member has joined a cluster. */
void seeding_begin(struct core *c);
/* Does the same when the core is opened. Returns DATA_LOSS if there is no other member that could
 * fill the store. */
replog_status seeding_load(struct core *c, replog_error *err);
void seeding_tick(struct core *c, struct core_effects *fx);
void seeding_done(struct core *c, const struct core_event *event, struct core_effects *fx);

/* ---- core.c */

/* Another directory: of a member, or of one that wants to become a member. */
struct core_peer {
    uint64_t incarnation, id;
    char address[CONFIG_MAX_ADDRESS + 1];
    bool is_announced;                           /* `address` comes from the member itself */
    uint64_t dialled_ms;                         /* since then this member connects to `address` */
    char client_address[CONFIG_MAX_ADDRESS + 1]; /* from its last hello; empty: no other one */
    uint64_t away_since_ms; /* it is silent, and the leader has logged that; 0: it is not */
    uint64_t seen_ms;       /* last time at which it was a member, or connected */
    uint64_t admitted_ms;   /* time of the last ADMIT that was sent to it */
    struct peer_clock clock;
    struct peer_link link;
    struct peer_report report;
    struct replication replication;
    struct copy_watch copies;
};

struct core {
    struct core_options options;
    struct wal *wal;
    uint64_t now_ms, wall_us;
    uint64_t rng;
    uint64_t process; /* random number of this process */
    struct core_peer peers[CORE_MAX_PEERS];
    unsigned n_peers;

    struct raft *raft;   /* only changed by consensus.c, like the next two. NULL before the
                            bootstrap */
    enum raft_role role; /* the role that the raft core has announced last */
    uint64_t leader;     /* its incarnation; 0: unknown */
    struct consensus consensus;
    struct members members;
    struct changes changes;
    struct upgrade upgrade;
    struct peers contacts;
    struct divergence divergence;
    struct bootstrap bootstrap;
    struct local_log log;
    struct admission admission;
    struct conditions conditions;
    struct consumers consumers;
    struct read_indexes reads;
    struct replay replay;
    struct holds holds;
    struct checkpointing checkpoints;
    struct seeding seeding;
    struct times times;
    struct presence presence;
    struct space space;

    bool publish; /* set by all files if the view has changed */
    bool fatal;   /* set by fx_fatal */
};

/* ---- queries.c */

struct core_peer *core_find_peer(struct core *c, uint64_t incarnation);
bool core_is_leader(const struct core *c);
/* Returns true if this member leads, knows all committed records, and has a complete store. */
bool core_can_serve(const struct core *c);
/* Returns the time since the last message of a peer; UINT64_MAX if there was none. */
uint64_t core_silence_ms(const struct core *c, const struct core_peer *p);
bool core_peer_online(const struct core *c, const struct core_peer *p);
/* Returns true if the peer is connected with an empty directory, and can be taken in. */
bool core_is_waiting(const struct core_peer *p);

/* Returns the lowest seq that is held on this member; 0: none. */
uint64_t holds_lowest(const struct core *c);
/* Does the same for another member, according to its last message. */
uint64_t holds_of(const struct core *c, uint64_t incarnation);
/* Returns the last seq that may be dropped with regard to all holds that are known here. */
uint64_t holds_limit(const struct core *c);
/* Returns the last seq that may be dropped although members are being filled and somebody reads the
 * log. */
uint64_t checkpoint_limit(const struct core *c);

#endif
