/* status.h: StatusReply, and the messages of Peer.Inspect, from which a member composes it
 * (proto/replog.proto, proto/peer.proto). StatusRequest has no fields.
 *
 * Decoders accept any bytes and return false if the message is malformed. They ignore members that
 * do not fit into the array. Those of replies also fail if out of memory, with errno ENOMEM. */
#ifndef WIRE_ADMIN_STATUS_H
#define WIRE_ADMIN_STATUS_H

#include "base/bytes.h"
#include "base/logger.h"
#include "raft/raft.h"
#include "record/archive_record.h"
#include "record/site.h"
#include "replog/client.h"
#include "wire/admin/align_time.h"
#include "wire/admin/archive.h"
#include "wire/admin/upkeep.h"

/* ---- StatusReply */

enum {
    STATUS_MAX_BUCKETS = sizeof((replog_member_figures *)0)->sync_buckets / sizeof(uint64_t),
    STATUS_MAX_MEMBERS = sizeof((replog_cluster_status *)0)->members / sizeof(replog_member_status)
};

/* The fields of MemberStatus that replog_member_status lacks, whose size is fixed. */
struct member_place {
    uint64_t round_trip_us; /* from the leader; 0: unknown, or it leads */
    uint32_t priority;      /* leader_priority plus 1; 0: unknown */
    struct site site;
    struct clock_offset clock;
    uint64_t standby_lag; /* in ms, plus 1; 0: unknown, or it is no standby */
};

struct status_reply {
    replog_cluster_status cluster;
    struct member_place places[STATUS_MAX_MEMBERS]; /* as in cluster.members */
    struct upkeep upkeeps[STATUS_MAX_MEMBERS];      /* likewise */
    uint64_t answered_by;                           /* id of the member that composed the reply */
    uint32_t feature_level;                         /* 0: unknown */
    bool packs;                                     /* as in the committed CONFIG */
    struct time_figures time;
};
void status_encode_reply(struct buffer *out, const struct status_reply *reply);
bool status_decode_reply(const uint8_t *bytes, size_t size_bytes, struct status_reply *reply);

/* ---- Inspect */

struct inspect_request {
    uint64_t chain_seq; /* requests the chain value at this seq; 0: none */
    bool with_events;
    uint64_t archive_marker;      /* requests that this marker be read from the archive; 0: none */
    struct archive_sample sample; /* and then this */
};
void inspect_encode_request(struct buffer *out, struct inspect_request request);
bool inspect_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct inspect_request *request);

/* The leader's view of a member, from that member's replies. */
struct member_view {
    uint64_t id, match_seq, checkpoint_seq, applied_seq, lag_bytes;
    uint64_t incarnation;
    uint64_t silence_ms; /* 0: unknown */
    bool is_offline;
    struct clock_offset clock;
    uint64_t standby_lag; /* as in struct member_place */
};
/* The report of a member about itself and, if it leads, about all members. */
struct member_report {
    uint64_t id, term, leader, first_seq, last_seq, durable_seq, commit_seq, applied_seq,
        checkpoint_seq, log_bytes, safe_seq, drop_upto, cluster_id, incarnation, config_seq;
    /* first_seq is that of the WAL, and this that of the default log */
    uint64_t default_first_seq;
    bool is_seeding; /* its store is being filled, and seeded_bytes of it were received */
    uint64_t seeded_bytes;
    uint64_t seeding_bytes; /* estimated final value of seeded_bytes; 0: unknown */
    bool is_lagging;        /* its log or its store has lacked committed records for some time */
    replog_member_figures figures;
    struct log_recent events[LOG_MAX_RECENT]; /* oldest first; on request only */
    uint32_t n_events;
    replog_waiting waiting[16];
    uint32_t n_waiting;
    char state[16];    /* leader, follower, candidate or damaged */
    char problem[256]; /* why it does not serve; empty: it does */
    char client_address[256];
    uint64_t chain_seq, chain; /* hash of the log up to chain_seq; 0: not requested or unknown */
    uint32_t priority;         /* as in struct member_place */
    uint64_t reached[RAFT_MAX_MEMBERS], round_trips_us[RAFT_MAX_MEMBERS]; /* by incarnation */
    uint32_t n_reached, n_views, n_held_by, n_readers;
    struct member_view views[RAFT_MAX_MEMBERS];
    uint64_t held_by[RAFT_MAX_MEMBERS];      /* ids of the members that truncation waits for */
    replog_holder readers[RAFT_MAX_MEMBERS]; /* and the backups, scans and the archive */
    struct archive_figures archive;
    uint64_t archive_marker; /* that of the request, if it was read */
    char archive_error[400]; /* otherwise the reason */
    struct time_figures time;
    uint64_t adopted_seq; /* see wal_adopted_seq */
    uint64_t standby_lag; /* as in struct member_place */
    bool cannot_open_kafka;
    struct upkeep upkeep;
};
void inspect_encode_reply(struct buffer *out, const struct member_report *report);
bool inspect_decode_reply(const uint8_t *bytes, size_t size_bytes, struct member_report *report);

#endif
