/* sim_kafka_txns.c: transactional producers, with and without KIP-890. They take each other's ids
 * and inputs, oversleep their timeouts, and abandon connections whose requests arrive later. */
#include <inttypes.h>
#include <stdlib.h>

#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_node.h"
#include "sim_oracle_kafka.h"
#include "sim_oracle_txns.h"

enum { MOST_LATE = 6, LATE_REPLY_MS = 30, MOST_TRIES = 40, RETRY_US = 20000, LOOK_US = 100000 };
enum { SESSION_MS = 60000, REBALANCE_MS = 20, MOST_TIMEOUT_MS = 3000, ENDS_US = 15000000 };

enum lane { CONTROL, OFFSETS, BATCHES, LANES };
enum request { INIT, ADD_PARTITIONS, ADD_OFFSETS, PRODUCE, COMMIT_OFFSET, END };
static const struct {
    const char *api;
    int old_version; /* the last one without KIP-890 */
    enum lane lane;
} requests[] = {[INIT] = {"InitProducerId", 4, CONTROL},
                [ADD_PARTITIONS] = {"AddPartitionsToTxn", 3, CONTROL},
                [ADD_OFFSETS] = {"AddOffsetsToTxn", 3, CONTROL},
                [PRODUCE] = {"Produce", 11, BATCHES},
                [COMMIT_OFFSET] = {"TxnOffsetCommit", 4, OFFSETS},
                [END] = {"EndTxn", 4, CONTROL}};

struct transactor {
    struct sim_tenant *t;
    struct slice name;
    bool has_kip_890, is_careful; /* a careful producer causes no faults, and outlasts the others */
    uint64_t timeout_ms;
    struct sim_kafka *lanes[LANES];
    struct late_request {
        struct sim_kafka *k;
        const char *api;
    } late[MOST_LATE];
    size_t n_late;
    /* Of the last call */
    const void *reply;
    uint64_t member_life;
    bool has_copies; /* they may still arrive */
    /* Of the epoch */
    int64_t id, epoch;
    uint32_t sequences[SIM_N_LOGS + 1], reused_counts[SIM_N_LOGS + 1];
    bool needs_epoch;
    /* Of the group */
    struct buffer member;
    int64_t generation, position; /* position -1: it has no input */
};

static bool dares(struct transactor *p, uint64_t one_in) {
    return !p->is_careful && sim_tenant_one_in(p->t, one_in);
}

static bool goes_on(const struct transactor *p) {
    if (p->is_careful) sim_logs_put_off_end(p->t->sim, 2000 * (uint64_t)MOST_TIMEOUT_MS);
    return p->is_careful || sim_client_goes_on(p->t->client);
}

/* ---- Calls */

static struct sim_kafka *new_connection(struct sim_tenant *t) {
    struct sim_kafka *k = malloc(sizeof *k);
    CHECK(k);
    sim_kafka_init(k, t, SIM_ADMIN);
    return k;
}

/* Lets a delayed request arrive. Like a proxy, this may pass it to a later leader. */
static void deliver_late(struct transactor *p) {
    struct late_request *late = &p->late[sim_tenant_pick(p->t, 0, --p->n_late)];
    const struct sim_member *leader = sim_member_leader(p->t->sim);
    if (leader && leader->id != late->k->member) {
        sim_kafka_close(late->k);
        late->k->member = leader->id;
    }
    if (sim_kafka_connect(late->k)) {
        sim_trace(p->t->sim, p->t->caller.who, "a delayed %s arrives", late->api);
        sim_kafka_release(late->k);
        p->t->sim->counters.txn_delays +=
            sim_kafka_receive(late->k, late->api, LATE_REPLY_MS) != NULL;
    }
    sim_kafka_free(late->k);
    free(late->k);
    *late = p->late[p->n_late];
}

static int64_t error_of(enum request kind, const void *reply) {
#define AS(type) ((const struct kafka_##type##_reply *)reply)
    if (!reply) return KAFKA_TIMED_OUT;
    if (kind == INIT) return AS(init_producer_id)->error_code;
    if (kind == ADD_OFFSETS) return AS(add_offsets_to_txn)->error_code;
    if (kind == END) return AS(end_txn)->error_code;
    if (kind == PRODUCE) return AS(produce)->responses.items->partitions.items->error_code;
    if (kind == COMMIT_OFFSET)
        return AS(txn_offset_commit)->topics.items->partitions.items->error_code;
    return AS(add_partitions_to_txn)->results_by_topic.items->partitions.items->error_code;
#undef AS
}

static enum kafka_error call_once(struct transactor *p, enum request kind, const void *request) {
    struct sim_kafka **lane = &p->lanes[requests[kind].lane], *k = *lane;
    if (k->n_sent > k->n_taken) sim_kafka_close(k);
    if (!sim_kafka_find_leader(k)) return KAFKA_TIMED_OUT;
    while (p->n_late && sim_tenant_one_in(p->t, kind == END ? 2 : 12)) deliver_late(p);
    p->member_life = sim_node_life(p->t->sim, k->member);
    k->version = p->has_kip_890 ? 0 : requests[kind].old_version;
    if (kind == END && !p->has_kip_890 && p->timeout_ms % 2) k->version = 1; /* as in KafkaJS */
    k->holds_back = p->n_late < MOST_LATE && dares(p, kind >= COMMIT_OFFSET ? 3 : 25);
    p->reply = NULL;
    sim_kafka_send(k, requests[kind].api, request);
    if (k->holds_back) {
        p->late[p->n_late++] = (struct late_request){k, requests[kind].api};
        *lane = new_connection(p->t);
    } else {
        if (!dares(p, kind == PRODUCE && p->has_kip_890 ? 5 : 20))
            p->reply = sim_kafka_receive(k, requests[kind].api, 1000);
        k->version = 0;
    }
    p->has_copies |= !p->reply;
    return (enum kafka_error)error_of(kind, p->reply);
}

/* Repeats a request until its answer is final. TIMED_OUT: the producer has given it up. */
static enum kafka_error call(struct transactor *p, enum request kind, const void *request) {
    p->has_copies = false;
    for (uint64_t i = 0; i < MOST_TRIES && goes_on(p); i++) {
        enum kafka_error error = call_once(p, kind, request);
        sim_trace(p->t->sim, p->t->caller.who, "%s of %s in epoch %" PRId64 " gets error %d",
                  requests[kind].api, (const char *)p->name.data, p->epoch, (int)error);
        if (kind != INIT && kind != END && p->has_copies && i == 0 && dares(p, 2)) break;
        if (error == KAFKA_TIMED_OUT || error == KAFKA_NOT_LEADER || error == KAFKA_STORAGE_ERROR ||
            error == KAFKA_NOT_COORDINATOR || error == KAFKA_COORDINATOR_NOT_AVAILABLE ||
            error == KAFKA_NOT_ENOUGH_REPLICAS)
            sim_kafka_close(p->lanes[requests[kind].lane]);
        else if (error != KAFKA_COORDINATOR_LOADING && error != KAFKA_CONCURRENT_TRANSACTIONS)
            return error;
        sim_thread_sleep(i * RETRY_US);
    }
    return KAFKA_TIMED_OUT;
}

/* ---- Inputs */

static struct slice member_of(const struct transactor *p) {
    return (struct slice){p->member.data, p->member.size_bytes};
}

/* Joins as a new member. Returns true if that leads its generation, and so owns the input. */
static bool join_group(struct transactor *p, struct sim_kafka *k) {
    const struct slice group = slice_of_text(SIM_TXN_GROUP);
    struct kafka_named_bytes item = {slice_of_text("range"), slice_of_text("a")};
    const struct kafka_join_group_reply *joined = sim_kafka_call(
        k, "JoinGroup",
        &(struct kafka_join_group_request){
            group, SESSION_MS, REBALANCE_MS, {0}, {0}, slice_of_text("sim"), {&item, 1}, {0}});
    if (!joined || joined->error_code || joined->members.n == 0) return false;
    p->generation = joined->generation_id;
    buffer_clear(&p->member);
    buffer_append(&p->member, joined->member_id.data, joined->member_id.size_bytes);
    item.name = member_of(p);
    const struct kafka_sync_group_reply *synced =
        sim_kafka_call(k, "SyncGroup",
                       &(struct kafka_sync_group_request){group, p->generation, item.name,
                                                          .assignments = {&item, 1}});
    return synced && !synced->error_code;
}

static void take_input(struct transactor *p) {
    struct sim_kafka *k = p->lanes[OFFSETS];
    struct kafka_numbered_topic topic = {slice_of_text(sim_log_name(SIM_LASTING_TOPIC)),
                                         {&(struct kafka_index){0}, 1}};
    struct kafka_offset_fetch_group group = {slice_of_text(SIM_TXN_GROUP), {0}, -1, {&topic, 1}};
    if (k->n_sent > k->n_taken) sim_kafka_close(k);
    bool is_owner = sim_kafka_find_leader(k) && join_group(p, k);
    for (int i = 0; is_owner && i < MOST_TRIES && goes_on(p); i++, sim_thread_sleep(RETRY_US)) {
        uint64_t floor = sim_oracle_log_end(p->t->sim);
        const struct kafka_offset_fetch_reply *reply = sim_kafka_call(
            k, "OffsetFetch",
            &(struct kafka_offset_fetch_request){.groups = {&group, 1}, .require_stable = true});
        if (!reply || reply->groups.items->error_code) break;
        const struct kafka_committed_partition *got =
            reply->groups.items->topics.items->partitions.items;
        if (got->error_code) continue;
        p->position = got->committed_offset < 0 ? 0 : got->committed_offset;
        sim_oracle_offset(p->t->sim, group.group_id, SIM_LASTING_TOPIC, floor,
                          got->committed_offset);
        return;
    }
    sim_kafka_close(k);
}

static bool send_offset(struct transactor *p, uint32_t attempt) {
    const struct slice group = slice_of_text(SIM_TXN_GROUP);
    uint8_t metadata[4];
    kafka_put(metadata, 4, attempt);
    struct kafka_txn_commit_partition partition = {0, p->position + 1, -1, {metadata, 4}};
    struct kafka_txn_commit_topic topic = {slice_of_text(sim_log_name(SIM_LASTING_TOPIC)),
                                           {&partition, 1}};
    if (!p->has_kip_890 &&
        call(p, ADD_OFFSETS,
             &(struct kafka_add_offsets_to_txn_request){p->name, p->id, p->epoch, group}))
        return false;
    enum kafka_error error =
        call(p, COMMIT_OFFSET,
             &(struct kafka_txn_offset_commit_request){
                 p->name, group, p->id, p->epoch, p->generation, member_of(p), {0}, {&topic, 1}});
    if (error && error != KAFKA_TIMED_OUT) p->position = -1;
    return !error;
}

/* ---- Batches */

/* Without KIP-890, only its sequence keeps a delayed batch out of the next transaction. A new topic
 * does not know that sequence, nor does a full table of producers. */
static bool knows_sequence(const struct sim *sim, unsigned log) {
    return log == SIM_LASTING_TOPIC && !sim->core_options.max_producers;
}

static bool send_batch(struct transactor *p, uint32_t attempt, unsigned log) {
    struct sim *sim = p->t->sim;
    const struct slice name = slice_of_text(sim_log_name(log));
    struct kafka_numbered_topic added = {name, {&(struct kafka_index){0}, 1}};
    if (!p->has_kip_890 &&
        call(p, ADD_PARTITIONS,
             &(struct kafka_add_partitions_to_txn_request){p->name, p->id, p->epoch, {&added, 1}}))
        return false;
    uint32_t n =
        p->reused_counts[log] ? p->reused_counts[log] : (uint32_t)sim_tenant_pick(p->t, 1, 4);
    struct sim_append plan = sim_kafka_plan(p->t, log, n);
    plan.attempt = attempt;
    if (log == SIM_OTHER_TOPIC) plan.percent_keyed = 100;
    uint32_t append = sim_oracle_part(sim, &plan);
    struct buffer bytes = sim_kafka_encode(sim, append, p->id, p->epoch, p->sequences[log]);
    struct kafka_produce_partition partition = {0, {bytes.data, bytes.size_bytes}};
    struct kafka_produce_topic topic = {name, {&partition, 1}};
    enum kafka_error error =
        call(p, PRODUCE, &(struct kafka_produce_request){p->name, -1, 0, {&topic, 1}});
    buffer_free(&bytes);
    p->needs_epoch |= error || (p->has_copies && !knows_sequence(sim, log));
    if (error) return false;
    const struct kafka_produce_reply *reply = p->reply;
    sim_oracle_batch_acked(sim, append,
                           (uint64_t)reply->responses.items->partitions.items->base_offset);
    /* Like KafkaJS after a lost reply, the producer may abort, and use the sequence again. */
    p->reused_counts[log] = dares(p, 25) ? n : 0;
    p->sequences[log] += n - p->reused_counts[log];
    return !p->reused_counts[log];
}

/* ---- Transactions */

static void take_epoch(struct transactor *p, int64_t id, int64_t epoch) {
    p->id = id;
    p->epoch = epoch;
    p->needs_epoch = false;
    memset(p->sequences, 0, sizeof p->sequences);
}

static bool init_producer(struct transactor *p) {
    if (call(p, INIT,
             &(struct kafka_init_producer_id_request){p->name, (int64_t)p->timeout_ms, p->id,
                                                      p->epoch}))
        return false;
    const struct kafka_init_producer_id_reply *reply = p->reply;
    take_epoch(p, reply->producer_id, reply->producer_epoch);
    return true;
}

/* Returns a seq that the member with the last reply had not passed with its commits. */
static uint64_t commit_bound(const struct transactor *p) {
    const struct sim_member *m = sim_member(p->t->sim, p->lanes[CONTROL]->member);
    struct replica_view view = {.commit_seq = UINT64_MAX};
    if (m->running && m->life == p->member_life) sim_node_snapshot(m->sim, m->id, &view);
    return view.commit_seq;
}

static void dawdle(struct transactor *p) {
    uint64_t most_us = dares(p, 30) ? 1000000 : dares(p, 3) ? p->t->pause_us : 0;
    if (goes_on(p)) sim_thread_sleep(sim_tenant_pick(p->t, 0, most_us));
}

static void kill_leader(struct sim *sim, void *arg, uint64_t tag) {
    struct sim_member *leader = sim_member_leader(sim);
    (void)arg;
    (void)tag;
    if (!leader) return;
    sim_member_end(leader, SIM_KILL, DISK_LOSE_NONE);
    sim_member_start_after(leader, RETRY_US);
}

/* Few of the planned faults meet a transaction that is about to commit. */
static void cause_election(struct transactor *p) {
    struct sim *sim = p->t->sim;
    if (sim->now_us + LOOK_US >= sim->quiet_us) return;
    sim_after(sim, 0, kill_leader, NULL, 0);
    do sim_thread_sleep(LOOK_US);
    while (!sim_member_leader(sim) && goes_on(p));
}

/* Returns true if the transaction is committed. */
static bool transact(struct transactor *p) {
    struct sim *sim = p->t->sim;
    uint32_t attempt = sim_oracle_attempt(sim);
    unsigned n_batches = (unsigned)sim_tenant_pick(p->t, 1, 3);
    bool commits = true, has_input = p->position >= 0 && !dares(p, p->n_late ? 2 : 6);
    for (unsigned i = 0; commits && i < n_batches; i++, dawdle(p))
        commits =
            send_batch(p, attempt,
                       dares(p, 2) && sim_oracle_log(sim, SIM_OTHER_TOPIC).id ? SIM_OTHER_TOPIC
                                                                              : SIM_LASTING_TOPIC);
    commits = commits && (!has_input || send_offset(p, attempt)) && !dares(p, 6);
    if (commits) dawdle(p);
    if (commits && dares(p, has_input || p->n_late ? 15 : 100)) {
        cause_election(p);
        while (p->n_late) deliver_late(p);
    }
    sim_trace(sim, p->t->caller.who, "attempt %" PRIu32 " of %s is to %s", attempt,
              (const char *)p->name.data, commits ? "commit" : "abort");
    if (commits) sim_oracle_commit_asked(sim, attempt, n_batches, has_input);
    if (dares(p, 40) ||
        call(p, END, &(struct kafka_end_txn_request){p->name, p->id, p->epoch, commits})) {
        p->needs_epoch = true;
        if (commits && has_input) p->position = -1;
        return false;
    }
    const struct kafka_end_txn_reply *reply = p->reply;
    if (p->has_kip_890) take_epoch(p, reply->producer_id, reply->producer_epoch);
    if (commits) sim_oracle_commit_acked(sim, attempt, commit_bound(p));
    p->position += commits && has_input;
    return commits;
}

/* Runs a producer for up to n transactions. Returns true if the last one is committed. */
static bool live(struct sim_tenant *t, const char *name, uint64_t n, bool is_careful) {
    struct transactor p = {t,        slice_of_text(name), sim_tenant_one_in(t, 3), is_careful,
                           .id = -1, .epoch = -1,         .needs_epoch = true,     .position = -1};
    bool has_committed = false;
    /* An older producer would keep its slot of the small table until the run ends. */
    p.has_kip_890 |= t->sim->core_options.max_producers > 0;
    p.timeout_ms = dares(&p, 2) ? sim_tenant_pick(t, 100, 1000) : MOST_TIMEOUT_MS;
    for (size_t i = 0; i < LANES; i++) p.lanes[i] = new_connection(t);
    for (; n > 0 && goes_on(&p) && (!p.needs_epoch || init_producer(&p)); n--) {
        if (p.position < 0 && dares(&p, 4)) take_input(&p);
        has_committed = transact(&p);
        sim_thread_sleep(sim_tenant_pick(t, 1000, t->pause_us));
    }
    while (p.n_late) deliver_late(&p);
    for (size_t i = 0; i < LANES; i++) {
        sim_kafka_free(p.lanes[i]);
        free(p.lanes[i]);
    }
    buffer_free(&p.member);
    return has_committed;
}

void sim_kafka_transact(struct sim_tenant *t) {
    static const char *const names[SIM_TXN_IDS] = {"x", "y", "z"};
    unsigned i = (t->number + sim_tenant_one_in(t, 6)) % SIM_TXN_IDS;
    (void)live(t, names[i], sim_tenant_pick(t, 1, 40), false);
}

void sim_kafka_verify_txns(struct sim_tenant *t) {
    struct sim *sim = t->sim;
    for (uint64_t until_us = sim->now_us + ENDS_US;
         sim_logs_must_settle(sim) && !sim_oracle_txns_are_settled(sim);
         sim_thread_sleep(LOOK_US)) {
        sim_logs_put_off_end(sim, LOOK_US);
        if (sim->now_us > until_us)
            sim_fail(sim, "[txn-ends] the faults have ended, but a transaction is not settled");
    }
    if (!sim->counters.txn_commits || !sim_oracle_log(sim, SIM_LASTING_TOPIC).no_kv) return;
    t->pause_us = LOOK_US;
    for (int left = 5; sim_logs_must_settle(sim) && !live(t, "last", 1, true); left--)
        if (!left) sim_fail(sim, "[progress] the faults have ended, but no transaction commits");
}
