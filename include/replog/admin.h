/* replog/admin.h: truncation, the status of the cluster, and changes of its members.
 *
 * It is a part of replog/client.h, which has the rules for threads, deadlines and failures. */
#ifndef REPLOG_ADMIN_H
#define REPLOG_ADMIN_H

#include "replog/connection.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Administration. UNAVAILABLE: no leader replied in time (replog_get_status: no member) */

/* Makes all reachable members flush their stores, and appends a CHECKPOINT record. Returns the
 * record's seq in *seq, and in *safe_seq the seq up to which the store of every member is durable.
 * Both pointers may be NULL. */
replog_status replog_checkpoint(replog_client *client, uint32_t timeout_ms, uint64_t *seq,
                                uint64_t *safe_seq, replog_error *err);

/* A member for which truncation has to wait, because its store is only durable up to
 * checkpoint_seq; or a consumer, or a reader at a member, that needs no record up to there. */
typedef struct replog_holder {
    uint64_t id, checkpoint_seq;
    char consumer[REPLOG_MAX_NAME_BYTES + 1]; /* its name, if `id` is 0 */
    char reader[16];     /* "backup", "scan" or "archive", at the member `id`; otherwise empty */
    uint64_t held_bytes; /* with `reader`: the estimated disk space that it takes on each member */
} replog_holder;
typedef struct replog_truncate_result {
    uint64_t requested, first_seq; /* first_seq: the first record that is still in the log */
    replog_holder held_by[32];     /* members first, then consumers */
    uint32_t n_held_by;
} replog_truncate_result;
/* Requests that the log be dropped up to and including `upto`. The request persists. Each record is
 * dropped once the store of every member contains it durably, and no consumer holds it. held_by
 * lists the members and consumers for which truncation has to wait. `result` may be NULL. */
replog_status replog_truncate(replog_client *client, uint64_t upto, uint32_t timeout_ms,
                              replog_truncate_result *result, replog_error *err);

/* Measurements of a member; all 0 if it is absent. Counters begin at 0 when its process starts.
 * The buckets count appends and syncs by latency, and are not cumulative. */
typedef struct replog_member_figures {
    char version[32];
    char disk[8]; /* "ok", "low" or "full" */
    uint64_t disk_free_bytes, disk_total_bytes;
    uint64_t certificate_expires_s; /* since 1970; 0: no TLS */
    uint64_t appended_bytes;
    uint64_t append_buckets[24], sync_buckets[24];
    uint32_t n_append_buckets, n_sync_buckets;
} replog_member_figures;
/* The health of a cluster. */
typedef struct replog_cluster_health {
    char state[24];                  /* "healthy", or the worst finding, such as "member_away" */
    char level[16];                  /* "ok", "info", "warning" or "critical" */
    char sentence[256], advice[256]; /* for people; the advice may be empty */
    uint32_t available;              /* number of members that work fully */
    uint32_t can_lose;               /* appends survive the loss of this number of members */
} replog_cluster_health;
/* The state of a member.
 *
 *     address           where clients reach it
 *     role              "voter", "learner" or "standby"
 *     state             "leader", "follower", "candidate", "damaged" or "unreachable"
 *     online            the member replied to this request
 *     match_seq         its log is durable and equal to the leader's up to here
 *     commit_seq        last seq that it knows to be committed
 *     applied_seq       its store contains all records up to here
 *     checkpoint_seq    its store is durable up to here
 *     lag_bytes         size of the part of the leader's log that it does not have yet
 *     chain_seq, chain  hash of its log up to chain_seq; the same on all members
 *     incarnation       identifies its directory
 *     first_seq         the first record of its log
 *     seeded_bytes      while it is being filled, the size of log and store that it has
 *     seeding_bytes     the size of all that it will get, as far as that is known; 0: complete
 *
 * While members change, `role` may also be "joining" (it becomes a voter or a standby once it has
 * caught up) or "leaving". */
typedef struct replog_member_status {
    uint64_t id;
    char address[256], role[16], state[16];
    bool online;
    uint64_t match_seq, commit_seq, applied_seq, checkpoint_seq, lag_bytes, chain_seq, chain;
    uint64_t incarnation, first_seq, seeded_bytes, seeding_bytes;
    char problem[256];        /* why the member does not serve, accepts no records, or lags */
    char member_address[256]; /* where the other members reach it; empty: at `address` */
    replog_member_figures figures;
} replog_member_status;
/* An empty directory that wants to become member `id`. */
typedef struct replog_waiting {
    uint64_t id, incarnation;
    char address[256];
} replog_waiting;
/* The state of the cluster. first_seq, commit_seq and last_seq describe the leader's log. The store
 * of every member is durable up to safe_seq. Users have requested truncation up to drop_upto, and
 * held_by lists the members and consumers for which it has to wait. */
typedef struct replog_cluster_status {
    uint64_t leader, term, first_seq, commit_seq, last_seq, cluster_id;
    replog_member_status members[16];
    uint32_t n_members;
    uint64_t safe_seq, drop_upto;
    replog_holder held_by[32];
    uint32_t n_held_by;
    uint64_t config_seq; /* identifies this list of members, for replog_change_member */
    replog_waiting waiting[16];
    uint32_t n_waiting;
    replog_cluster_health health;
    uint64_t latency_bounds_us[24]; /* upper bounds of the buckets; the last bucket has none */
    uint32_t n_latency_bounds;
} replog_cluster_status;
/* Returns the state of the cluster, as reported by one member. `leader` is 0 if that member does
 * not know the leader. */
replog_status replog_get_status(replog_client *client, uint32_t timeout_ms,
                                replog_cluster_status *status, replog_error *err);

/* Unites all members that the option --cluster of replogd names into a new cluster, or creates
 * nothing. Returns its id in *cluster_id (may be NULL), or the id of the existing cluster if there
 * is one. Waits for missing members. FAILED_PRECONDITION: some are still missing; the text lists
 * them. */
replog_status replog_init_cluster(replog_client *client, uint32_t timeout_ms, uint64_t *cluster_id,
                                  replog_error *err);

typedef enum replog_member_change {
    REPLOG_MEMBER_ADD = 1,     /* take in the directory that waits as this member */
    REPLOG_MEMBER_REPLACE = 2, /* do the same, and remove the member's old directory */
    REPLOG_MEMBER_REMOVE = 3,
    REPLOG_MEMBER_PROMOTE = 4, /* make a learner a voter */
    REPLOG_MEMBER_RELEASE = 5, /* do not wait for an absent member any more */
    REPLOG_MEMBER_ADD_STANDBY = 6,
    REPLOG_MEMBER_REMOVE_LOST = 7,    /* remove a standby although most standbys are absent */
    REPLOG_MEMBER_SWITCH = 8,         /* exchange voters and standbys, so that this standby votes */
    REPLOG_MEMBER_SWITCH_TO_FEWER = 9 /* the same, also if there are fewer standbys than voters */
} replog_member_change;
/* Names a change of one member. All fields but `change` and `id` may be 0. If `incarnation` is set,
 * the call can be repeated safely. */
typedef struct replog_change {
    replog_member_change change;
    uint64_t id;
    uint64_t incarnation; /* the directory that is meant */
    uint64_t config_seq;  /* of the list on which the decision is based: fail if it has changed */
    bool learner;         /* REPLOG_MEMBER_ADD: keep the member as a learner */
} replog_change;
/* Changes the members of the cluster. Returns once the change has begun for good, with its seq in
 * *config_seq (may be NULL). A new member becomes a voter later, when it has caught up: see
 * replog_get_status. Other errors than those below: nothing has changed, unless the text reports an
 * earlier attempt, or the error comes from a proxy.
 *
 *     FAILED_PRECONDITION  the members do not allow this change; the text says why
 *     NOT_FOUND            there is no such member
 *     UNAVAILABLE, DEADLINE_EXCEEDED   the change may have begun */
replog_status replog_change_member(replog_client *client, const replog_change *change,
                                   uint32_t timeout_ms, uint64_t *config_seq, replog_error *err);

/* Lets a voter lead, and returns once it does. Appends wait for some milliseconds meanwhile. Only
 * those without a session can fail, if several are in flight.
 *
 *     FAILED_PRECONDITION  that member cannot lead now; the text has the reason
 *     NOT_FOUND            there is no such member */
replog_status replog_move_leader(replog_client *client, uint64_t id, uint32_t timeout_ms,
                                 replog_error *err);

/* What one member has at the compared seq. Members whose logs or stores are equal have the same
 * hashes. `error` says why there are none; empty: there are. */
typedef struct replog_member_hash {
    uint64_t id, chain, store; /* hashes of the log and of the store; store 0: not compared */
    char error[200];
} replog_member_hash;
typedef struct replog_verify_result {
    uint64_t seq;
    replog_member_hash members[16];
    uint32_t n_members;
} replog_verify_result;
/* Compares the logs and the stores of all members as of one seq. Each member reads its whole store,
 * which takes a while: choose timeout_ms accordingly. If `seq` is 0, compares the present state;
 * otherwise the first state from `seq` on, or only the logs if they are longer already. */
replog_status replog_verify(replog_client *client, uint64_t seq, uint32_t timeout_ms,
                            replog_verify_result *result, replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
