/* replica_world.h: runs whole clusters in the simulator (tests/sim) for tests of src/replica/. They
 * use the real replica, Raft and WAL code. Only the test causes faults and sends requests. The
 * simulator's checkers are always on. Only one world can exist at a time. */
#ifndef REPLICA_WORLD_H
#define REPLICA_WORLD_H

#include "sim_node.h"

enum { WORLD_MAX_REQUESTS = 20000 };

struct world_request {
    bool done;
    replog_status status;
    struct replica_reply reply;
    char text[240];
    struct core_condition condition; /* of an append that has one */
};

struct world {
    struct sim *sim;
    unsigned n;
    uint64_t rng;
    bool cut[SIM_MAX_NODES + 1][SIM_MAX_NODES + 1]; /* [from][to]; see world_cut_link */
    struct world_request *requests;                 /* by token */
    uint64_t n_requests;
    struct core_options *options; /* for nodes that start */
    uint64_t acked_below;         /* `acked_below` of the appends */
};

struct world *world_new(unsigned n_nodes, uint64_t seed);
void world_free(struct world *w);
void world_start(struct world *w, uint64_t id); /* from its directory */
void world_start_all(struct world *w);
/* Cuts the power. A random part of the unsynced writes is lost, and so is all that the store
 * applied after its last flush. */
void world_crash(struct world *w, uint64_t id);
/* Empties the directory and the store of a stopped node, which keeps its id. */
void world_wipe(struct world *w, uint64_t id);
void world_isolate(struct world *w, uint64_t id, bool isolated);
/* Cuts or restores one direction: its streams end, and no message passes. */
void world_cut_link(struct world *w, uint64_t from, uint64_t to, bool cut);
void world_heal(struct world *w); /* restores all links */
/* Delays every disk operation of a node by `ms`. */
void world_disk_delay(struct world *w, uint64_t id, uint64_t ms);
void world_run(struct world *w, uint64_t ms);
/* Runs until a leader is ready, at most for max_ms. Returns its id, or 0. */
uint64_t world_leader(struct world *w, uint64_t max_ms);
/* Runs until every node has applied all that the leader has committed. Returns false after
 * max_ms. */
bool world_settle(struct world *w, uint64_t max_ms);

/* Posts an append of `count` records with the keys KEY0, KEY1, ... and equal values, and returns
 * the token. Without a key they are plain entries. */
uint64_t world_append(struct world *w, uint64_t id, const char *key, const char *value,
                      unsigned count, enum ack_level ack, uint64_t session, uint64_t sequence,
                      uint64_t deadline_ms);
/* The same for one record, which is appended only if the last record with the key `if_key` has the
 * seq `if_seq`. */
struct world_conditional {
    const char *key, *if_key;
    uint64_t if_seq;
    enum ack_level ack;
    uint64_t session, sequence, deadline_ms;
};
uint64_t world_append_if(struct world *w, uint64_t id, const struct world_conditional *append);
/* Appends records with the keys "key 0", "key 1", ... and runs until all nodes have applied
 * them. */
void world_fill(struct world *w, unsigned n_keys, size_t value_bytes);
/* Posts any other request, whose pointers must stay valid until the reply. Returns its token. */
uint64_t world_post(struct world *w, uint64_t id, struct core_event event);
uint64_t world_ask(struct world *w, uint64_t id, enum core_event_type type, uint64_t upto,
                   bool wait_applied);
/* Posts a change of the members, and returns the token. */
uint64_t world_change(struct world *w, uint64_t id, const struct core_change *change);
struct world_request *world_request(struct world *w, uint64_t token);
/* Runs until the request is answered, at most for max_ms. Returns its status, or UNKNOWN. */
replog_status world_wait(struct world *w, uint64_t token, uint64_t max_ms);

/* Returns the number of bytes that flow control holds back on this stream. */
size_t world_queued_bytes(struct world *w, uint64_t from, uint64_t to);
/* Holds back all messages from `from` to `to`, or releases them. Window updates still pass. */
void world_mute(struct world *w, uint64_t from, uint64_t to, bool muted);

/* Sends a message as if it came from `from`, and takes over its reference. The first call turns off
 * the simulator's checkers. Returns false if the stream does not exist. */
bool world_say(struct world *w, uint64_t from, uint64_t to, struct peer_msg *msg);
/* Returns true if `id` has accepted the stream of `from`. */
bool world_hears(struct world *w, uint64_t id, uint64_t from);
char *world_refused(struct world *w); /* text of the last refusal; the caller may empty it */

/* Checks that the hash chains of all logs agree where both are committed. */
void world_check_logs(struct world *w);
struct replica_view world_snapshot(struct world *w, uint64_t id);
/* Calls fn for every committed record of a node's log. */
void world_each_record(struct world *w, uint64_t id, void (*fn)(const replog_record *r, void *user),
                       void *user);

#endif
