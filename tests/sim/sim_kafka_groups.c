/* sim_kafka_groups.c: members of groups. Each offset is a new random number, and so is each
 * assignment, except in SIM_MIXED_GROUP. */
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "kafka/groups/assignment.h"
#include "kafka/groups/group.h"
#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_oracle_kafka.h"

enum { SESSION_MS = 1500, REBALANCE_MS = 1000, JOIN_MS = 3000, MOST_MEMBERS = 64 };

struct consumer_of_group {
    struct sim_kafka k;
    struct slice group, instance;
    int64_t session_ms, generation;
    struct buffer id;
    bool is_assigned;
    struct buffer subscription, assignment; /* only in SIM_MIXED_GROUP; of the lasting topic */
};

static struct slice id_of(const struct consumer_of_group *c) {
    return (struct slice){c->id.data, c->id.size_bytes};
}

static const void *call_and_wait(struct consumer_of_group *c, const char *api,
                                 const void *request) {
    sim_kafka_send(&c->k, api, request);
    return sim_kafka_receive(&c->k, api, JOIN_MS);
}

/* The ids point into the reply to JoinGroup, which is valid until the next one arrives. */
static enum kafka_error sync_group(struct consumer_of_group *c,
                                   const struct kafka_join_group_reply *joined) {
    struct kafka_named_bytes assignments[MOST_MEMBERS];
    uint64_t numbers[MOST_MEMBERS];
    size_t n = min_u64(joined->members.n, MOST_MEMBERS);
    for (size_t i = 0; i < n; i++) {
        numbers[i] = rng_next(&c->k.t->rng);
        assignments[i] = (struct kafka_named_bytes){joined->members.items[i].member_id,
                                                    {(const uint8_t *)&numbers[i], 8}};
        if (c->assignment.data)
            assignments[i].bytes = (struct slice){
                c->assignment.data, i == numbers[0] % n ? c->assignment.size_bytes : 0};
    }
    const struct kafka_sync_group_request request = {c->group, c->generation, id_of(c), c->instance,
                                                     .assignments = {assignments, n}};
    if (sim_tenant_one_in(c->k.t, 8)) sim_thread_sleep(sim_tenant_pick(c->k.t, 0, 500000));
    const struct kafka_sync_group_reply *reply = call_and_wait(c, "SyncGroup", &request);
    if (!reply || reply->error_code)
        return reply ? (enum kafka_error)reply->error_code : KAFKA_TIMED_OUT;
    (c->assignment.data ? sim_oracle_reads : sim_oracle_assigned)(
        c->k.t->sim, c->group, c->generation, id_of(c), reply->assignment);
    c->is_assigned = true;
    return KAFKA_OK;
}

static enum kafka_error join_group(struct consumer_of_group *c) {
    struct kafka_named_bytes protocol = {slice_of_text("range"), slice_of_text("a")};
    if (c->subscription.data)
        protocol.bytes = (struct slice){c->subscription.data, c->subscription.size_bytes};
    const struct slice type = slice_of_text(c->subscription.data ? "consumer" : "sim");
    const struct kafka_join_group_request request = {
        c->group, c->session_ms, REBALANCE_MS, id_of(c), c->instance, type, {&protocol, 1}, {0}};
    const struct kafka_join_group_reply *reply = call_and_wait(c, "JoinGroup", &request);
    if (!reply || reply->error_code)
        return reply ? (enum kafka_error)reply->error_code : KAFKA_TIMED_OUT;
    c->generation = reply->generation_id;
    buffer_clear(&c->id);
    buffer_append(&c->id, reply->member_id.data, reply->member_id.size_bytes);
    return sync_group(c, reply);
}

static enum kafka_error heartbeat(struct consumer_of_group *c) {
    const struct kafka_heartbeat_reply *reply = sim_kafka_call(
        &c->k, "Heartbeat",
        &(struct kafka_heartbeat_request){c->group, c->generation, id_of(c), c->instance});
    return reply ? (enum kafka_error)reply->error_code : KAFKA_TIMED_OUT;
}

static enum kafka_error commit(struct consumer_of_group *c) {
    struct sim *sim = c->k.t->sim;
    uint8_t generation[4];
    kafka_put(generation, 4, c->generation);
    struct kafka_commit_partition partition = {.committed_offset =
                                                   (int64_t)(rng_next(&c->k.t->rng) >> 1),
                                               .committed_metadata = {generation, 4}};
    struct kafka_commit_topic topic = {slice_of_text(sim_log_name(SIM_LASTING_TOPIC)),
                                       {&partition, 1}};
    const struct kafka_offset_commit_reply *reply =
        sim_kafka_call(&c->k, "OffsetCommit",
                       &(struct kafka_offset_commit_request){
                           c->group, c->generation, id_of(c), c->instance, 0, {&topic, 1}});
    if (!reply) return KAFKA_TIMED_OUT;
    enum kafka_error error = (enum kafka_error)reply->topics.items->partitions.items->error_code;
    if (!error) sim_oracle_offset(sim, c->group, SIM_LASTING_TOPIC, 0, partition.committed_offset);
    return error;
}

static enum kafka_error fetch_offset(struct consumer_of_group *c) {
    struct sim *sim = c->k.t->sim;
    uint64_t floor = sim_oracle_log_end(sim);
    struct kafka_numbered_topic topic = {slice_of_text(sim_log_name(SIM_LASTING_TOPIC)),
                                         {&(struct kafka_index){0}, 1}};
    struct kafka_offset_fetch_group group = {c->group, {0}, -1, {&topic, 1}};
    const struct kafka_offset_fetch_reply *all = sim_kafka_call(
        &c->k, "OffsetFetch", &(struct kafka_offset_fetch_request){.groups = {&group, 1}});
    const struct kafka_committed_group *reply = all ? all->groups.items : NULL;
    if (!reply || reply->error_code)
        return reply ? (enum kafka_error)reply->error_code : KAFKA_TIMED_OUT;
    sim_oracle_offset(sim, c->group, SIM_LASTING_TOPIC, floor,
                      reply->topics.items->partitions.items->committed_offset);
    return KAFKA_OK;
}

static bool needs_join(enum kafka_error error) {
    return error == KAFKA_REBALANCE_IN_PROGRESS || error == KAFKA_ILLEGAL_GENERATION ||
           error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_FENCED_INSTANCE_ID;
}

/* Joins if it has to, or else does the work. A slow member goes on in its old generation. */
static enum kafka_error step(struct consumer_of_group *c,
                             enum kafka_error (*work)(struct consumer_of_group *c)) {
    if (!sim_kafka_find_leader(&c->k)) return KAFKA_TIMED_OUT;
    enum kafka_error error = c->is_assigned ? work(c) : join_group(c);
    sim_trace(c->k.t->sim, c->k.t->caller.who, "member in generation %" PRId64 " gets error %d",
              c->generation, (int)error);
    if (!needs_join(error)) {
        if (error) sim_kafka_close(&c->k);
    } else if (!c->is_assigned || sim_tenant_one_in(c->k.t, 2)) {
        c->is_assigned = false;
        if (error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_FENCED_INSTANCE_ID)
            buffer_clear(&c->id);
    }
    return error;
}

static enum kafka_error do_anything(struct consumer_of_group *c) {
    uint64_t kind = sim_tenant_pick(c->k.t, 0, 3);
    return (kind == 0 ? heartbeat : kind == 1 ? fetch_offset : commit)(c);
}

static void begin(struct consumer_of_group *c, struct sim_tenant *t, const char *group,
                  int64_t session_ms) {
    *c = (struct consumer_of_group){.group = slice_of_text(group), .session_ms = session_ms};
    sim_kafka_init(&c->k, t, SIM_ADMIN);
}

static void end(struct consumer_of_group *c) {
    sim_kafka_free(&c->k);
    buffer_free(&c->id);
    buffer_free(&c->subscription);
    buffer_free(&c->assignment);
}

static void consume(struct consumer_of_group *c, uint64_t most_steps) {
    struct sim_tenant *t = c->k.t;
    for (uint64_t left = sim_tenant_pick(t, 2, most_steps); left && sim_client_goes_on(t->client);
         left--) {
        (void)step(c, do_anything);
        sim_thread_sleep(sim_tenant_pick(t, 0, t->pause_us));
    }
    struct kafka_leaving_member member = {id_of(c), c->instance, {0}};
    if (sim_tenant_one_in(t, 2))
        (void)sim_kafka_call(&c->k, "LeaveGroup",
                             &(struct kafka_leave_group_request){c->group, {0}, {&member, 1}});
    end(c);
}

void sim_kafka_consume(struct sim_tenant *t) {
    struct consumer_of_group c;
    begin(&c, t, "g", SESSION_MS);
    if (sim_tenant_one_in(t, 3)) c.instance = slice_of_text("static");
    consume(&c, 80);
}

void sim_kafka_mix(struct sim_tenant *t) {
    if (sim_tenant_one_in(t, 2)) {
        sim_kafka_beat_mixed(t);
        return;
    }
    struct consumer_of_group c;
    char instance[16]; /* as with the other protocol */
    const struct slice name = slice_of_text(sim_log_name(SIM_LASTING_TOPIC));
    struct kafka_stored_topic topic = {
        name, 0, {&(struct kafka_stored_partition){0, PARTITION_ASSIGNED, 0}, 1}};
    const struct kafka_stored_consumer m = {.names = {name.data, name.size_bytes + 1},
                                            .topics = {&topic, 1}};
    begin(&c, t, SIM_MIXED_GROUP, SESSION_MS);
    (void)snprintf(instance, sizeof instance, "m%u", (unsigned)t->number);
    if (t->number % 2) c.instance = slice_of_text(instance);
    subscription_encode(&m, &c.subscription);
    assignment_encode(&m, PARTITION_ASSIGNED, &c.assignment);
    consume(&c, 20);
}

/* It is static, so that an attempt whose reply was lost leaves no second member. */
void sim_kafka_consume_alone(struct sim_tenant *t) {
    struct consumer_of_group c;
    unsigned n_unanswered = 0;
    begin(&c, t, "alone", GROUP_MOST_SESSION_MS);
    c.instance = slice_of_text("static");
    while (sim_client_goes_on(t->client)) {
        bool was_assigned = c.is_assigned;
        if (!sim_kafka_find_leader(&c.k)) {
            sim_thread_sleep(t->pause_us);
            continue;
        }
        enum kafka_error error = step(&c, do_anything);
        n_unanswered += !was_assigned && error == KAFKA_TIMED_OUT;
        /* An earlier JoinGroup may still be on its way. */
        if (was_assigned && needs_join(error) && n_unanswered == 0 && !sim_has_lost(t->sim))
            sim_fail(t->sim, "[group] the only member of a stable group gets error %d", (int)error);
        sim_thread_sleep(sim_tenant_pick(t, 0, t->pause_us));
    }
    end(&c);
}

void sim_kafka_verify_group(struct sim_tenant *t) {
    struct consumer_of_group c;
    enum kafka_error error = KAFKA_TIMED_OUT;
    if (!sim_oracle_log(t->sim, SIM_LASTING_TOPIC).id) return;
    begin(&c, t, "g", SESSION_MS);
    for (int left = 20; left > 0 && error && sim_logs_must_settle(t->sim); left--) {
        sim_logs_put_off_end(t->sim, 4000 * (uint64_t)JOIN_MS);
        if (!(error = step(&c, commit))) error = step(&c, commit);
        sim_thread_sleep(200000);
    }
    if (error && sim_logs_must_settle(t->sim))
        sim_fail(t->sim, "[progress] the faults have ended, but a group gets error %d", (int)error);
    end(&c);
}
