/* sim_kafka_consumers.c: members of the groups of KIP-848. Each thread keeps its member's id. */
#include <inttypes.h>
#include <stdio.h>

#include "kafka/groups/consumer_group.h"
#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_oracle_kafka.h"

enum { REBALANCE_MS = 1500, TOPICS = 2, SAFE_US = CONSUMER_SESSION_MS * 1000 / 2 };

struct beater {
    struct sim_kafka k;
    char id[16];
    struct kafka_name names[TOPICS];
    struct kafka_topic_partitions owned[TOPICS];
    struct kafka_index index; /* each topic has one partition */
    struct kafka_consumer_group_heartbeat_request request;
};

static void begin(struct beater *b, struct sim_tenant *t, const char *group) {
    *b = (struct beater){.names = {{slice_of_text(sim_log_name(SIM_LASTING_TOPIC))},
                                   {slice_of_text(sim_log_name(SIM_OTHER_TOPIC))}}};
    (void)snprintf(b->id, sizeof b->id, "m%u", (unsigned)t->number);
    b->request = (struct kafka_consumer_group_heartbeat_request){
        slice_of_text(group), slice_of_text(b->id), .rebalance_timeout_ms = REBALANCE_MS,
        .subscribed_topic_names = {b->names, 1}, .topic_partitions = {b->owned, 0}};
    sim_kafka_init(&b->k, t, SIM_ADMIN);
}

static void take_assignment(struct beater *b, const struct kafka_assignment *a) {
    struct kafka_consumer_group_heartbeat_request *r = &b->request;
    r->topic_partitions.n = a->topic_partitions.n;
    for (size_t i = 0; i < a->topic_partitions.n; i++) {
        const struct kafka_topic_partitions *t = &a->topic_partitions.items[i];
        CHECK(i < TOPICS && t->partitions.n == 1);
        b->owned[i] = (struct kafka_topic_partitions){t->topic_id, {&b->index, 1}};
        sim_oracle_granted(b->k.t->sim, r->group_id, r->member_epoch, r->member_id,
                           t->topic_id.low);
    }
}

/* Returns true if the member has got an answer about its membership. */
static bool beat(struct beater *b) {
    struct sim_tenant *t = b->k.t;
    sim_thread_sleep(sim_tenant_pick(t, 0, t->pause_us));
    if (!sim_kafka_find_leader(&b->k)) return false;
    const struct kafka_consumer_group_heartbeat_reply *reply =
        sim_kafka_call(&b->k, "ConsumerGroupHeartbeat", &b->request);
    int64_t error = reply ? reply->error_code : KAFKA_TIMED_OUT;
    sim_trace(t->sim, t->caller.who,
              "consumer %s in epoch %" PRId64 " with %zu partitions gets error %" PRId64, b->id,
              b->request.member_epoch, b->request.topic_partitions.n, error);
    if (error && error != KAFKA_UNKNOWN_MEMBER_ID && error != KAFKA_FENCED_MEMBER_EPOCH) {
        sim_kafka_close(&b->k);
        return false;
    }
    b->request.member_epoch = reply->member_epoch;
    if (error) b->request.topic_partitions.n = 0;
    if (reply->assignment.n) take_assignment(b, reply->assignment.items);
    return true;
}

static void beat_in(struct sim_tenant *t, const char *group, uint64_t most_beats) {
    struct beater b;
    begin(&b, t, group);
    bool is_static = t->number % 2;
    if (is_static) b.request.instance_id = b.request.member_id;
    if (sim_tenant_one_in(t, 3)) b.request.server_assignor = slice_of_text("range");
    if (sim_tenant_one_in(t, 4)) b.request.subscribed_topic_regex = b.names[1].name;
    for (uint64_t left = sim_tenant_pick(t, 2, most_beats); left && sim_client_goes_on(t->client);
         left--) {
        if (sim_tenant_one_in(t, 3))
            b.request.subscribed_topic_names.n = sim_tenant_pick(t, 0, TOPICS);
        (void)beat(&b);
    }
    b.request.member_epoch = is_static && sim_tenant_one_in(t, 2) ? EPOCH_PAUSES : EPOCH_LEAVES;
    (void)beat(&b);
    sim_kafka_free(&b.k);
}

void sim_kafka_beat(struct sim_tenant *t) {
    beat_in(t, "new", 30);
}

void sim_kafka_beat_mixed(struct sim_tenant *t) {
    beat_in(t, SIM_MIXED_GROUP, 6);
}

void sim_kafka_beat_alone(struct sim_tenant *t) {
    struct beater b;
    begin(&b, t, "new-alone");
    for (uint64_t renewed_us = 0; sim_client_goes_on(t->client);) {
        int64_t epoch = b.request.topic_partitions.n ? b.request.member_epoch : 0;
        uint64_t sent_us = t->sim->now_us;
        if (!beat(&b)) continue;
        if (epoch && (b.request.member_epoch != epoch || !b.request.topic_partitions.n) &&
            t->sim->now_us < renewed_us + SAFE_US && !sim_has_lost(t->sim))
            sim_fail(t->sim, "[group] the only consumer of a stable group is rebalanced");
        renewed_us = sent_us;
    }
    sim_kafka_free(&b.k);
}
