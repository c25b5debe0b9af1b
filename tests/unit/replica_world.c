#include "replica_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "replica/inside.h"
#include "wire/peers/peer.h"
#include "sim_net.h"
#include "sim_oracle_jobs.h"
#include "sim_rpc.h"
#include "sim_watch.h"

static struct world *current;

static void failed(const struct sim *sim, const char *text) {
    fprintf(stderr, "seed %llu: %s\n", (unsigned long long)sim_options(sim)->seed, text);
    abort(); /* a fuzzer then saves its input */
}

static void on_reply(struct sim *sim, uint64_t id, const struct replica_reply *reply) {
    struct world_request *r = world_request(current, reply->token);
    (void)sim;
    (void)id;
    CHECK(!r->done);
    r->done = true;
    r->status = reply->status;
    r->reply = *reply;
    snprintf(r->text, sizeof r->text, "%s", replica_reply_error(reply));
}

struct world *world_new(unsigned n_nodes, uint64_t seed) {
    CHECK(n_nodes <= SIM_MAX_NODES && !current);
    struct world *w = calloc(1, sizeof *w);
    CHECK(w != NULL);
    current = w;
    struct sim_options options = {.seed = seed, .trace = getenv("WORLD_TRACE") != NULL};
    struct sim *sim = w->sim = sim_new(&options);
    sim_on_fail(failed);
    w->n = sim->n_nodes = n_nodes;
    sim->on_reply = on_reply;
    sim_threads_begin(sim);
    sim_rpc_begin(sim);
    sim_services_begin(sim);
    w->rng = sim_fork_rng(sim, "world of a test");
    w->options = &sim->core_options;
    w->options->acks_are_durable = true;
    w->options->heartbeat_ms = 100;
    w->options->election_ms = 500;
    sim->segment_bytes = 65536;
    sim->quiet_us = sim->healed_us = sim->last_call_us = sim->end_us = UINT64_MAX;
    w->requests = calloc(WORLD_MAX_REQUESTS, sizeof *w->requests);
    CHECK(w->requests != NULL);
    w->n_requests = 1; /* token 0 means "no token" */
    sim->net = sim_net_new(sim);
    sim->watch = sim_watch_new(sim);
    for (uint64_t id = 1; id <= n_nodes; id++) {
        struct config_member *c = &w->options->cluster.members[w->options->cluster.n_members++];
        c->id = id;
        snprintf(c->address, sizeof c->address, "%s", sim_rpc_address(id));
        sim->members[id] = sim_member_new(sim, id);
        sim->members[id]->wall_us = 1000000; /* a wall clock near 1970 */
    }
    sim_net_heal(sim);
    sim_net_latency(sim, 50, 1500);
    return w;
}

void world_free(struct world *w) {
    struct sim *sim = w->sim;
    for (uint64_t id = 1; id <= w->n; id++)
        sim_member_end(sim->members[id], SIM_KILL, DISK_LOSE_NONE);
    sim_services_end();
    sim_threads_end();
    sim_rpc_end();
    for (uint64_t id = 1; id <= w->n; id++) sim_member_free(sim->members[id]);
    sim_net_free(sim->net);
    sim_watch_free(sim->watch);
    sim_free(sim);
    free(w->requests);
    free(w);
    current = NULL;
}

void world_start(struct world *w, uint64_t id) {
    sim_member_start(sim_member(w->sim, id));
    CHECK(sim_node_running(w->sim, id));
}

void world_start_all(struct world *w) {
    for (uint64_t id = 1; id <= w->n; id++)
        if (!sim_node_running(w->sim, id)) world_start(w, id);
}

void world_crash(struct world *w, uint64_t id) {
    sim_member_end(sim_member(w->sim, id), SIM_POWER, DISK_LOSE_RANDOM);
}

void world_wipe(struct world *w, uint64_t id) {
    struct sim_member *m = sim_member(w->sim, id);
    CHECK(!m->running);
    sim_disk_wipe(&m->disk, true, true);
    sim_member_wiped(m);
}

void world_cut_link(struct world *w, uint64_t from, uint64_t to, bool cut) {
    if (from == to || w->cut[from][to] == cut) return;
    w->cut[from][to] = cut;
    if (cut) {
        sim_net_block(w->sim, (unsigned)from, (unsigned)to, SIM_CLOG);
        struct rpc_call *call = sim_exchange_call(from, to);
        if (call && call->link->conn) sim_conn_drop(call->link->conn);
    } else {
        sim_net_unblock(w->sim, (unsigned)from, (unsigned)to);
    }
}

void world_heal(struct world *w) {
    for (uint64_t a = 1; a <= w->n; a++)
        for (uint64_t b = 1; b <= w->n; b++) world_cut_link(w, a, b, false);
}

void world_isolate(struct world *w, uint64_t id, bool isolated) {
    for (uint64_t k = 1; k <= w->n; k++) {
        world_cut_link(w, id, k, isolated);
        world_cut_link(w, k, id, isolated);
    }
}

bool world_say(struct world *w, uint64_t from, uint64_t to, struct peer_msg *msg) {
    struct rpc_call *call = sim_exchange_call(from, to);
    struct blob_slice *blocks = &msg->blocks;
    struct buffer head = {0};
    w->sim->unchecked = true;
    if (call) {
        peer_encode(&head, msg);
        CHECK(!head.failed);
        struct rpc_piece pieces[2] = {{head.data, head.size_bytes, NULL}};
        if (blocks->blob)
            pieces[1] = (struct rpc_piece){blocks->blob->data + blocks->offset, blocks->size_bytes,
                                           blocks->blob};
        (void)rpc_send(call, pieces, blocks->blob ? 2 : 1);
        buffer_free(&head);
    }
    blob_unref(blocks->blob);
    return call != NULL;
}

void world_mute(struct world *w, uint64_t from, uint64_t to, bool muted) {
    struct rpc_call *call = sim_exchange_call(from, to);
    (void)w;
    if (call && call->link->conn) sim_conn_mute(call->link->conn, muted);
}

size_t world_queued_bytes(struct world *w, uint64_t from, uint64_t to) {
    struct rpc_call *call = sim_exchange_call(from, to);
    (void)w;
    return call ? rpc_queued_bytes(call) : 0;
}

bool world_hears(struct world *w, uint64_t id, uint64_t from) {
    return sim_exchange_call(from, id) &&
           replica_hears(sim_member(w->sim, id)->replica, sim_member(w->sim, from)->incarnation);
}

char *world_refused(struct world *w) {
    return w->sim->refused;
}

void world_disk_delay(struct world *w, uint64_t id, uint64_t ms) {
    struct sim_disk *disk = &sim_member(w->sim, id)->disk;
    disk->low_us = 100 + ms * 1000;
    disk->high_us = 2000 + ms * 1000;
}

void world_run(struct world *w, uint64_t ms) {
    sim_run_until(w->sim, sim_now_us(w->sim) + ms * 1000);
}

struct replica_view world_snapshot(struct world *w, uint64_t id) {
    struct replica_view s;
    sim_node_snapshot(w->sim, id, &s);
    return s;
}

uint64_t world_leader(struct world *w, uint64_t max_ms) {
    for (uint64_t i = 0; i < max_ms; i++, world_run(w, 1)) {
        for (uint64_t id = 1; id <= w->n; id++) {
            if (!sim_node_running(w->sim, id)) continue;
            struct replica_view s = world_snapshot(w, id);
            if (s.role == RAFT_LEADER && s.ready) return id;
        }
    }
    return 0;
}

static bool settled(struct world *w) {
    uint64_t seq = 0;
    for (int pass = 0; pass < 2; pass++) {
        for (uint64_t id = 1; id <= w->n; id++) {
            if (!sim_node_running(w->sim, id)) continue;
            struct replica_view s = world_snapshot(w, id);
            if (s.last_seq > seq) {
                if (pass) return false;
                seq = s.last_seq;
            }
            if (pass && (s.applied_seq != seq || s.commit_seq != seq)) return false;
        }
    }
    return true;
}

bool world_settle(struct world *w, uint64_t max_ms) {
    for (uint64_t i = 0; i < max_ms; i += 20, world_run(w, 20))
        if (world_leader(w, 1) && settled(w)) return true;
    return false;
}

void world_check_logs(struct world *w) {
    for (uint64_t a = 1; a <= w->n; a++) {
        for (uint64_t b = a + 1; b <= w->n; b++) {
            if (!sim_node_running(w->sim, a) || !sim_node_running(w->sim, b)) continue;
            struct replica_view sa = world_snapshot(w, a), sb = world_snapshot(w, b);
            uint64_t seq = sa.commit_seq < sb.commit_seq ? sa.commit_seq : sb.commit_seq;
            if (seq < sa.first_seq || seq < sb.first_seq || seq == 0) continue;
            if (seq > sa.durable_seq || seq > sb.durable_seq) continue;
            struct wal_pos pa, pb;
            CHECK(wal_pos_at(sim_node_wal(w->sim, a), seq, &pa, NULL) == REPLOG_OK);
            CHECK(wal_pos_at(sim_node_wal(w->sim, b), seq, &pb, NULL) == REPLOG_OK);
            CHECK(pa.chain == pb.chain && pa.term == pb.term && pa.seq == pb.seq);
        }
    }
}

/* ---- Requests */

static uint64_t new_token(struct world *w) {
    CHECK(w->n_requests < WORLD_MAX_REQUESTS);
    return w->n_requests++;
}

/* Posts the append with a block of `count` records. */
static uint64_t post_append(struct world *w, uint64_t id, struct core_event *event, const char *key,
                            const char *value, unsigned count, uint64_t deadline_ms) {
    struct block_builder b;
    replog_error err;
    block_begin(&b);
    for (unsigned i = 0; i < count; i++) {
        char k[64] = "";
        if (key) snprintf(k, sizeof k, count > 1 ? "%s%u" : "%s", key, i);
        CHECK(block_add(&b, REPLOG_OP_PUT, (struct slice){(const uint8_t *)k, strlen(k)},
                        (struct slice){(const uint8_t *)value, strlen(value)}, &err) == REPLOG_OK);
    }
    if (count > 1) block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    event->deadline_ms = deadline_ms ? sim_node_clock_ms(w->sim, id) + deadline_ms : 0;
    event->append.acked_below = w->acked_below;
    event->append.block = block_finish(&b, &event->append.n_records, &event->append.flags);
    block_builder_free(&b);
    sim_node_post(w->sim, id, event);
    blob_unref(event->append.block);
    return event->token;
}

uint64_t world_append(struct world *w, uint64_t id, const char *key, const char *value,
                      unsigned count, enum ack_level ack, uint64_t session, uint64_t sequence,
                      uint64_t deadline_ms) {
    struct core_event event = {.type = CORE_EV_APPEND, .token = new_token(w)};
    event.append = (struct core_append){.ack = ack, .session = session, .number = sequence};
    return post_append(w, id, &event, key, value, count, deadline_ms);
}

uint64_t world_append_if(struct world *w, uint64_t id, const struct world_conditional *append) {
    struct core_event event = {.type = CORE_EV_APPEND, .token = new_token(w)};
    struct core_condition *condition = &world_request(w, event.token)->condition;
    condition->key = (struct slice){(const uint8_t *)append->if_key, strlen(append->if_key)};
    condition->seq = append->if_seq;
    event.append = (struct core_append){.ack = append->ack,
                                        .session = append->session,
                                        .number = append->sequence,
                                        .conditions = condition,
                                        .n_conditions = 1};
    return post_append(w, id, &event, append->key, "value", 1, append->deadline_ms);
}

void world_fill(struct world *w, unsigned n_keys, size_t value_bytes) {
    char key[32], *value = calloc(1, value_bytes + 1);
    CHECK(value != NULL);
    memset(value, 'x', value_bytes);
    for (unsigned i = 0; i < n_keys; i++) {
        snprintf(key, sizeof key, "key %u", i);
        uint64_t t = world_append(w, world_leader(w, 10000), key, value, 1, ACK_QUORUM, 0, 0, 0);
        CHECK(world_wait(w, t, 10000) == REPLOG_OK);
    }
    free(value);
    CHECK(world_settle(w, 10000));
}

uint64_t world_post(struct world *w, uint64_t id, struct core_event event) {
    event.token = new_token(w);
    sim_node_post(w->sim, id, &event);
    return event.token;
}

uint64_t world_ask(struct world *w, uint64_t id, enum core_event_type type, uint64_t upto,
                   bool wait_applied) {
    struct core_event event = {.type = type};
    if (type == CORE_EV_TRUNCATE) event.truncate.upto = upto;
    if (type == CORE_EV_READ_INDEX) event.read_index.wait_applied = wait_applied;
    return world_post(w, id, event);
}

uint64_t world_change(struct world *w, uint64_t id, const struct core_change *change) {
    return world_post(w, id,
                      (struct core_event){.type = CORE_EV_CHANGE_MEMBER, .change_member = *change});
}

struct world_request *world_request(struct world *w, uint64_t token) {
    CHECK(token > 0 && token < w->n_requests);
    return &w->requests[token];
}

replog_status world_wait(struct world *w, uint64_t token, uint64_t max_ms) {
    struct world_request *r = world_request(w, token);
    for (uint64_t i = 0; i < max_ms && !r->done; i++) world_run(w, 1);
    return r->done ? r->status : REPLOG_UNKNOWN;
}

void world_each_record(struct world *w, uint64_t id, void (*fn)(const replog_record *r, void *user),
                       void *user) {
    struct replica_view s = world_snapshot(w, id);
    struct wal_reader *reader;
    struct block_header h;
    const uint8_t *bytes;
    replog_error err = {0};
    CHECK(wal_reader_open(sim_node_wal(w->sim, id), s.first_seq, &reader, &err) == REPLOG_OK);
    replog_status status;
    while ((status = wal_reader_next(reader, s.commit_seq, &h, &bytes, &err)) == REPLOG_OK) {
        struct block_walk walk = {0};
        replog_record r;
        while (block_next(bytes, &h, &walk, &r)) fn(&r, user);
    }
    CHECK(status == REPLOG_NOT_FOUND);
    wal_reader_close(reader);
}

/* ---- Empty versions of the simulator's oracle, which these tests do not need */

void sim_oracle_committed(struct sim *sim, const struct block_header *header,
                          const uint8_t *bytes) {
    (void)sim;
    (void)header;
    (void)bytes;
}
void sim_oracle_node_acked(struct sim *sim, uint64_t id, enum ack_level ack,
                           const struct replica_reply *reply) {
    (void)sim;
    (void)id;
    (void)ack;
    (void)reply;
}
void sim_oracle_node_refused(struct sim *sim, uint64_t id, uint64_t session, const char *text) {
    (void)sim;
    (void)id;
    (void)session;
    (void)text;
}
void sim_oracle_node_checkpoint(struct sim *sim, uint64_t id, const struct replica_reply *reply) {
    (void)sim;
    (void)id;
    (void)reply;
}
void sim_oracle_node_worked(struct sim *sim, uint64_t id) {
    (void)sim;
    (void)id;
}
void sim_oracle_get_served(struct sim *sim, const struct sim_get_served *served) {
    (void)sim;
    (void)served;
}
void sim_oracle_node_down(struct sim *sim, uint64_t id) {
    (void)sim;
    (void)id;
}

void sim_oracle_trimmed(struct sim *sim, uint64_t id, uint64_t base_seq) {
    (void)sim;
    (void)id;
    (void)base_seq;
}
