#include "sim_kafka.h"

#include <inttypes.h>

#include "base/clock.h"
#include "kafka/setting_rows.h"
#include "sim_impl.h"
#include "sim_oracle_kafka.h"
#include "sim_port.h"
#include "sim_quotas.h"

enum { LOOK_US = 100000, WAKES_MS = 3000, BACKLOG = 300, LATEST = -1, EARLIEST = -2 };

unsigned sim_kafka_draw_topic(struct sim_tenant *t) {
    return sim_tenant_one_in(t, t->sim->has_compaction ? 2 : 4) ? SIM_OTHER_TOPIC
                                                                : SIM_LASTING_TOPIC;
}

static struct sim_partition question(struct sim *sim, unsigned log) {
    return (struct sim_partition){
        log,   sim_oracle_log_end(sim),     KAFKA_OK, -1, -1, -1, {0}, -1, -1,
        false, sim_oracle_recent_floor(sim)};
}

static struct sim_partition draw_question(struct sim_tenant *t, unsigned log) {
    struct sim_partition a = question(t->sim, log);
    a.reads_committed = t->sim->has_txns && !sim_tenant_one_in(t, 3);
    return a;
}

/* ---- Metadata */

bool sim_kafka_find_leader(struct sim_kafka *k) {
    struct sim *sim = k->t->sim;
    struct sim_partition a = question(sim, sim_kafka_draw_topic(k->t));
    struct kafka_metadata_request_topic name = {.name = slice_of_text(sim_log_name(a.log))};
    const struct kafka_metadata_request request = {
        .topics = {&name, 1},
        .allow_auto_topic_creation = sim_tenant_one_in(k->t, 4) && !sim->has_compaction};
    if (k->conn) return true;
    if (request.allow_auto_topic_creation) sim_oracle_create_asked(sim);
    const struct kafka_metadata_reply *reply = sim_kafka_call(k, "Metadata", &request);
    if (!reply) return false;
    a.error = (enum kafka_error)reply->topics.items->error_code;
    sim_oracle_partition(sim, &a);
    for (size_t i = 0; i < reply->brokers.n; i++)
        if (reply->brokers.items[i].port != SIM_KAFKA_PORT + k->listener)
            sim_fail(sim, "[kafka-listener] a client of listener %u has learnt the port %d",
                     k->listener, (int)reply->brokers.items[i].port);
    if (reply->controller_id != (int64_t)k->member) {
        sim_kafka_close(k);
        k->member = reply->controller_id > 0 ? (uint64_t)reply->controller_id : 0;
    }
    return sim_kafka_connect(k);
}

static void change_policy(struct sim_tenant *t, const char *policy) {
    struct kafka_alterable_config edit = {slice_of_text("cleanup.policy"), 0,
                                          slice_of_text(policy)};
    struct kafka_alterable_resource topic = {
        TYPE_TOPIC, slice_of_text(sim_log_name(SIM_OTHER_TOPIC)), {&edit, 1}};
    struct sim_kafka k;
    sim_kafka_init(&k, t, SIM_ADMIN);
    (void)sim_kafka_call(
        &k, "IncrementalAlterConfigs",
        &(struct kafka_incremental_alter_configs_request){.resources = {&topic, 1}});
    sim_kafka_free(&k);
}

static void create_compacted(struct sim_tenant *t) {
    static const char *const policies[] = {"delete", "compact", "compact,delete"};
    const struct sim_log log = sim_oracle_log(t->sim, SIM_OTHER_TOPIC);
    bool has_lag = sim_tenant_one_in(t, 2);
    struct kafka_config settings[] = {
        {slice_of_text("cleanup.policy"), slice_of_text("compact")},
        {slice_of_text("min.compaction.lag.ms"), slice_of_text(has_lag ? "1000" : "0")},
        {slice_of_text("max.compaction.lag.ms"), slice_of_text(has_lag ? "1000" : "300")},
        {slice_of_text("delete.retention.ms"),
         slice_of_text(sim_tenant_one_in(t, 2) ? "0" : "2000")},
        {slice_of_text(TOPIC_VIEW_SETTING), slice_of_text("false")}};
    if (t->sim->has_new_policy || sim_tenant_one_in(t, 4)) {
        settings[0].value = slice_of_text(t->sim->has_new_policy ? "delete" : "compact,delete");
        settings[1] = (struct kafka_config){slice_of_text("retention.ms"), slice_of_text("1000")};
    }
    struct kafka_creatable_topic topic = {slice_of_text(sim_log_name(SIM_OTHER_TOPIC)),
                                          1,
                                          -1,
                                          {0},
                                          {settings, t->sim->has_no_view ? 5 : 4}};
    struct sim_kafka k;
    if (log.id && t->sim->has_new_policy && sim_tenant_one_in(t, log.compacts ? 12 : 8))
        change_policy(t, !log.compacts && sim_tenant_one_in(t, 2)
                             ? "compact"
                             : policies[sim_tenant_pick(t, 0, 2)]);
    if (log.id) return;
    sim_oracle_create_asked(t->sim);
    sim_kafka_init(&k, t, SIM_ADMIN);
    (void)sim_kafka_call(&k, "CreateTopics",
                         &(struct kafka_create_topics_request){.topics = {&topic, 1}});
    sim_kafka_free(&k);
}

/* ---- Fetch */

static void send_fetch(struct sim_kafka *k, const struct sim_partition *a, uint32_t wait_ms) {
    struct kafka_fetch_partition partition = {
        .fetch_offset = a->offset,
        .partition_max_bytes =
            (int64_t)sim_tenant_pick(k->t, 1, sim_tenant_one_in(k->t, 2) ? 500 : 100000)};
    struct kafka_fetch_topic topic = {slice_of_text(sim_log_name(a->log)), {0}, {&partition, 1}};
    const struct site site = sim_port_site(k->t->sim, k->member); /* so the member serves it */
    const struct kafka_fetch_request request = {.max_wait_ms = wait_ms,
                                                .min_bytes = 1,
                                                .isolation_level = a->reads_committed,
                                                .max_bytes = 1 << 20,
                                                .session_epoch = -1,
                                                .topics = {&topic, 1},
                                                .rack_id = slice_of_text(site.rack)};
    sim_kafka_send(k, "Fetch", &request);
}

static void take_fetch(struct sim_kafka *k, struct sim_partition *a, uint32_t timeout_ms) {
    const struct kafka_fetch_reply *reply = sim_kafka_receive(k, "Fetch", timeout_ms);
    a->error = KAFKA_TIMED_OUT;
    if (!reply) return;
    const struct kafka_fetched_partition *got = reply->responses.items->partitions.items;
    a->error =
        got->preferred_read_replica < 0 ? (enum kafka_error)got->error_code : KAFKA_NOT_LEADER;
    a->start_offset = got->log_start_offset;
    a->end_offset = got->high_watermark;
    a->stable_offset = got->last_stable_offset;
    a->batches = got->records;
    sim_oracle_partition(k->t->sim, a);
}

int64_t sim_kafka_draw_offset(struct sim_tenant *t, unsigned log) {
    uint64_t end = sim_oracle_log(t->sim, log).next_offset;
    uint64_t most_back = sim_tenant_one_in(t, 2) ? 3 : sim_tenant_one_in(t, 2) ? 40 : 1000;
    if (sim_tenant_one_in(t, 10)) return (int64_t)(end + sim_tenant_pick(t, 1, 5));
    return (int64_t)(end - sim_tenant_pick(t, 0, min_u64(end, most_back)));
}

static enum kafka_error fetch(struct sim_kafka *k, unsigned log) {
    struct sim_partition a = draw_question(k->t, log);
    a.offset = sim_kafka_draw_offset(k->t, log);
    send_fetch(k, &a, sim_tenant_one_in(k->t, 2) ? 0 : 300);
    take_fetch(k, &a, 1500);
    return a.error;
}

/* ---- Offsets */

static enum kafka_error list_offsets(struct sim_kafka *k, unsigned log) {
    struct sim_tenant *t = k->t;
    struct sim_partition a = draw_question(t, log);
    struct kafka_list_partition partition = {.timestamp = -(int64_t)sim_tenant_pick(t, 0, 2)};
    struct kafka_list_topic topic = {slice_of_text(sim_log_name(log)), {&partition, 1}};
    if (partition.timestamp == 0)
        partition.timestamp = a.time_ms =
            (int64_t)(sim_node_wall_us(t->sim, 1) / 1000 + sim_tenant_pick(t, 0, 15000) - 5000);
    const struct kafka_list_offsets_reply *reply =
        sim_kafka_call(k, "ListOffsets",
                       &(struct kafka_list_offsets_request){.isolation_level = a.reads_committed,
                                                            .topics = {&topic, 1}});
    if (!reply) return KAFKA_TIMED_OUT;
    const struct kafka_listed_partition *got = reply->topics.items->partitions.items;
    a.error = (enum kafka_error)got->error_code;
    *(partition.timestamp == LATEST     ? (a.reads_committed ? &a.stable_offset : &a.end_offset)
      : partition.timestamp == EARLIEST ? &a.start_offset
                                        : &a.offset) = got->offset;
    sim_oracle_partition(t->sim, &a);
    return a.error;
}

static enum kafka_error delete_records(struct sim_kafka *k, unsigned log) {
    struct sim *sim = k->t->sim;
    struct sim_partition a = question(sim, log);
    struct kafka_delete_records_partition partition = {.offset = a.offset =
                                                           sim_kafka_draw_offset(k->t, log)};
    struct kafka_delete_records_topic topic = {slice_of_text(sim_log_name(log)), {&partition, 1}};
    const struct kafka_delete_records_reply *reply = sim_kafka_call(
        k, "DeleteRecords", &(struct kafka_delete_records_request){.topics = {&topic, 1}});
    if (!reply) return KAFKA_TIMED_OUT;
    a.error = (enum kafka_error)reply->topics.items->partitions.items->error_code;
    a.start_offset = reply->topics.items->partitions.items->low_watermark;
    sim_oracle_partition(sim, &a);
    return a.error;
}

/* Stays with a member that has lost its leadership for some time, as a client does. */
static void read_topics(struct sim_tenant *t) {
    struct sim_kafka k;
    sim_kafka_init(&k, t, SIM_ADMIN);
    while (sim_client_goes_on(t->client) && sim_kafka_find_leader(&k)) {
        uint64_t kind = sim_tenant_pick(t, 1, 60);
        enum kafka_error error = (kind == 1    ? delete_records
                                  : kind <= 20 ? list_offsets
                                               : fetch)(&k, sim_kafka_draw_topic(t));
        if (error == KAFKA_NOT_LEADER || sim_tenant_one_in(t, 30)) break;
        sim_thread_sleep(sim_tenant_pick(t, 0, t->pause_us));
    }
    sim_kafka_free(&k);
}

/* ---- Rights */

static void intrude(struct sim_tenant *t) {
    static const char *const units[] = {NULL, "other\n", "logs\n", "read\n"};
    size_t i = sim_tenant_pick(t, 0, 3);
    struct sim_kafka k;
    sim_kafka_init(&k, t, units[i]);
    bool writes = i == 3 || sim_tenant_one_in(t, 2);
    enum kafka_error (*act)(struct sim_kafka *, unsigned) =
        writes ? (sim_tenant_one_in(t, 3) ? delete_records : sim_kafka_produce_one)
               : (sim_tenant_one_in(t, 3) ? list_offsets : fetch);
    enum kafka_error error = sim_kafka_connect(&k) ? act(&k, SIM_LASTING_TOPIC) : KAFKA_TIMED_OUT;
    if (error != KAFKA_TOPIC_AUTHORIZATION_FAILED && k.n_taken > 0)
        sim_fail(t->sim, "[access] a client of Kafka %s without the right, with error %d",
                 writes ? "writes" : "reads", (int)error);
    sim_kafka_free(&k);
}

/* ---- The end of a run */

/* Checks that a batch is taken, and wakes a fetch that waits for it. */
static void verify_progress(struct sim_tenant *t) {
    struct sim *sim = t->sim;
    struct sim_kafka writer, reader;
    enum kafka_error error = KAFKA_TIMED_OUT;
    struct sim_partition a;
    sim_kafka_init(&writer, t, SIM_ADMIN);
    sim_kafka_init(&reader, t, SIM_ADMIN);
    for (int left = 20; left > 0 && error && sim_logs_must_settle(sim); left--) {
        sim_logs_put_off_end(sim, 4000 * (uint64_t)WAKES_MS);
        sim_kafka_close(&writer);
        sim_kafka_close(&reader);
        sim_thread_sleep(2 * (uint64_t)LOOK_US);
        if (!sim_kafka_find_leader(&writer) || !sim_kafka_find_leader(&reader)) continue;
        a = question(sim, SIM_LASTING_TOPIC);
        a.offset = (int64_t)sim_oracle_log(sim, a.log).next_offset;
        send_fetch(&reader, &a, 60000);
        sim_thread_sleep(sim_tenant_pick(t, 0, LOOK_US));
        error = sim_kafka_produce_one(&writer, a.log);
        if (!error) take_fetch(&reader, &a, WAKES_MS);
        if (!error && a.error == KAFKA_TIMED_OUT) left -= 9;
        if (!error && a.batches.size_bytes == 0) error = a.error ? a.error : KAFKA_TIMED_OUT;
    }
    if (error && sim_logs_must_settle(sim))
        sim_fail(sim, "[progress] the faults have ended, but a client of Kafka gets error %d",
                 (int)error);
    sim_kafka_free(&writer);
    sim_kafka_free(&reader);
}

/* Checks that a consumer with read_committed passes all aborted records, and reaches the end. */
static void verify_backlog(struct sim_tenant *t, unsigned log) {
    struct sim *sim = t->sim;
    const struct sim_log known = sim_oracle_log(sim, log);
    int64_t end = (int64_t)known.next_offset, offset = end > BACKLOG ? end - BACKLOG : 0;
    struct sim_kafka k;
    sim_kafka_init(&k, t, SIM_ADMIN);
    for (int left = 50;
         offset < end && sim_logs_must_settle(sim) && sim_oracle_log(sim, log).id == known.id;) {
        struct sim_partition a = question(sim, log);
        a.offset = offset;
        a.reads_committed = true;
        sim_logs_put_off_end(sim, 2000 * (uint64_t)WAKES_MS);
        if (sim_kafka_find_leader(&k)) send_fetch(&k, &a, 300);
        take_fetch(&k, &a, WAKES_MS);
        offset = sim_kafka_offset_after(a.batches, offset);
        if (a.error == KAFKA_OFFSET_OUT_OF_RANGE) offset += (end - offset + 1) / 2;
        if (offset > a.offset) continue;
        if (--left == 0)
            sim_fail(sim,
                     "[progress] the faults have ended, but topic '%s' ends at offset %" PRId64,
                     sim_log_name(log), offset);
        sim_kafka_close(&k);
        sim_thread_sleep(LOOK_US);
    }
    sim_kafka_free(&k);
}

/* Runs with transactions omit these threads, which saves time. */
static void start_others(struct sim_client *c) {
    sim_tenant_start(c, sim_kafka_seek_absent, 100000);
    sim_tenant_start(c, sim_kafka_validate, 200000);
    sim_kafka_start_administrators(c);
    sim_tenant_start(c, intrude, 1000000);
    for (int i = 0; i < 3; i++) sim_tenant_start(c, sim_kafka_consume, 300000);
    sim_tenant_start(c, sim_kafka_consume_alone, 300000);
    for (int i = 0; i < 3; i++) sim_tenant_start(c, sim_kafka_beat, 400000);
    sim_tenant_start(c, sim_kafka_beat_alone, 600000);
    for (int i = 0; i < 2; i++) sim_tenant_start(c, sim_kafka_mix, 200000);
}

void sim_kafka_main(void *arg) {
    struct sim_client *c = arg;
    struct sim_tenant t;
    c->doing = "using Kafka's protocol";
    sim_tenant_start(c, sim_kafka_produce, c->sim->has_txns ? 2000000 : 200000);
    if (!c->sim->has_txns) sim_tenant_start(c, sim_kafka_produce, 200000);
    sim_tenant_start(c, read_topics, 100000);
    sim_tenant_start(c, read_topics, 100000);
    sim_tenant_start(c, sim_kafka_follow, 60000);
    if (c->sim->has_txns) {
        for (int i = 0; i < SIM_TXN_IDS; i++) sim_tenant_start(c, sim_kafka_transact, 120000);
        sim_tenant_start(c, sim_kafka_look_up_late, 100000);
        sim_tenant_start(c, sim_kafka_consume, 300000);
    } else {
        start_others(c);
    }
    if (c->sim->has_shares) sim_kafka_start_sharers(c);
    if (c->sim->has_users) sim_kafka_start_users(c);
    if (c->sim->has_compaction) sim_tenant_start(c, create_compacted, 300000);
    if (c->sim->has_quotas) sim_quotas_start(c);
    sim_thread_sleep(c->sim->healed_us - c->sim->now_us);
    while (c->n_tasks > 0) {
        sim_logs_put_off_end(c->sim, LOOK_US);
        sim_thread_sleep(LOOK_US);
    }
    sim_tenant_init(&t, c);
    if (c->sim->has_txns) {
        sim_kafka_verify_txns(&t);
        verify_backlog(&t, SIM_OTHER_TOPIC);
        verify_backlog(&t, SIM_LASTING_TOPIC);
    }
    if (c->sim->counters.batches > 0) { /* else a member may be too old */
        verify_progress(&t);
        sim_kafka_verify_session(&t);
        sim_kafka_verify_group(&t);
        if (c->sim->has_shares) sim_kafka_verify_shares(&t);
    }
    sim_caller_free(&t.caller);
    c->finished = true;
}
