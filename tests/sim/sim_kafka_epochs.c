/* A consumer that validates its position, as Kafka's clients do. Other clients delete its topic,
 * and create it again. */
#include <inttypes.h>

#include "kafka/batches/batch.h"
#include "sim_impl.h"
#include "sim_kafka.h"

/* The answer of Metadata. */
struct leadership {
    uint64_t log_id; /* 0: there is no answer with an epoch */
    int64_t epoch;
};

static struct slice topic_name(void) {
    return slice_of_text(sim_log_name(SIM_OTHER_TOPIC));
}

static void check(struct sim *sim, bool holds, struct leadership old, struct leadership now,
                  const char *fault) {
    sim->counters.client_checks++;
    if (!holds && !sim_has_lost(sim))
        sim_fail(sim,
                 "[kafka-epoch] from epoch %" PRId64 " of log %" PRIu64 " to epoch %" PRId64
                 " of log %" PRIu64 ", %s",
                 old.epoch, old.log_id, now.epoch, now.log_id, fault);
}

static struct leadership ask_metadata(struct sim_kafka *k) {
    struct kafka_metadata_request_topic asked = {.name = topic_name()};
    const struct kafka_metadata_reply *reply =
        sim_kafka_call(k, "Metadata", &(struct kafka_metadata_request){.topics = {&asked, 1}});
    const struct kafka_metadata_topic *topic = reply ? reply->topics.items : NULL;
    if (!topic || topic->error_code) return (struct leadership){0};
    return (struct leadership){(uint64_t)topic->topic_id.low,
                               topic->partitions.items->leader_epoch};
}

static void check_fetch(struct sim_kafka *k, struct leadership old, struct leadership now) {
    struct kafka_fetch_partition partition = {.current_leader_epoch = old.epoch,
                                              .fetch_offset =
                                                  sim_kafka_draw_offset(k->t, SIM_OTHER_TOPIC)};
    struct kafka_fetch_topic topic = {topic_name(), {0}, {&partition, 1}};
    const struct kafka_fetch_reply *reply = sim_kafka_call(
        k, "Fetch", &(struct kafka_fetch_request){.session_epoch = -1, .topics = {&topic, 1}});
    const struct slice records =
        reply ? reply->responses.items->partitions.items->records : (struct slice){0};
    if (records.size_bytes == 0) return;
    check(k->t->sim, old.epoch == now.epoch, old, now, "a fetch with the old epoch gets records");
    check(k->t->sim, kafka_get(records.data + KAFKA_AT_LEADER_EPOCH, 4) == now.epoch, old, now,
          "a batch has another epoch");
}

/* Returns true if the leader has answered for the log of `now`. */
static bool check_end(struct sim_kafka *k, struct leadership old, struct leadership now) {
    struct sim *sim = k->t->sim;
    const struct sim_log log = sim_oracle_log(sim, SIM_OTHER_TOPIC);
    struct kafka_epoch_partition partition = {0, now.epoch, old.epoch};
    struct kafka_epoch_topic topic = {topic_name(), {&partition, 1}};
    const struct kafka_offset_for_leader_epoch_reply *reply =
        sim_kafka_call(k, "OffsetForLeaderEpoch",
                       &(struct kafka_offset_for_leader_epoch_request){.topics = {&topic, 1}});
    const struct kafka_epoch_end_offset *end = reply ? reply->topics.items->partitions.items : NULL;
    if (!end || end->error_code || log.id != now.log_id) return false;
    if (old.log_id == now.log_id)
        check(sim, end->end_offset >= (int64_t)log.next_offset, old, now,
              "a consumer has to repeat records");
    else
        check(sim, end->end_offset == (int64_t)log.first_offset, old, now,
              "a consumer skips records");
    return true;
}

void sim_kafka_validate(struct sim_tenant *t) {
    struct leadership old = {0, -1};
    struct sim_kafka k;
    sim_kafka_init(&k, t, SIM_ADMIN);
    for (; sim_client_goes_on(t->client); sim_thread_sleep(sim_tenant_pick(t, 1000, t->pause_us))) {
        if (sim_tenant_one_in(t, 4)) sim_kafka_close(&k);
        const struct leadership now = ask_metadata(&k);
        if (!now.log_id) continue;
        if (now.epoch > t->sim->highest_epoch) t->sim->highest_epoch = now.epoch;
        if (old.epoch < 0) old = now;
        if (old.epoch < 0) continue;
        check(t->sim, now.epoch >= old.epoch + (now.log_id != old.log_id), old, now,
              "the epoch does not rise");
        check_fetch(&k, old, now);
        if (check_end(&k, old, now)) old = now;
    }
    sim_kafka_free(&k);
}
