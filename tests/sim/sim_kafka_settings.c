/* Two administrators of one topic. Each changes a setting of its own, and must get it back from
 * every member. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "sim_impl.h"
#include "sim_kafka.h"

enum { TOPIC = 2, VALUES = 64 };

static struct slice topic_name(void) {
    return slice_of_text(sim_log_name(SIM_LASTING_TOPIC));
}

/* Returns true if the topic has epochs, whose level also stores given settings. */
static bool has_level(struct sim_kafka *k) {
    struct kafka_metadata_request_topic asked = {.name = topic_name()};
    const struct kafka_metadata_reply *reply =
        sim_kafka_call(k, "Metadata", &(struct kafka_metadata_request){.topics = {&asked, 1}});
    const struct kafka_metadata_topic *topic = reply ? reply->topics.items : NULL;
    return topic && !topic->error_code && topic->partitions.items->leader_epoch >= 0;
}

static bool set(struct sim_kafka *k, const char *name, uint64_t value) {
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    struct kafka_alterable_config edit = {slice_of_text(name), 0, slice_of_text(text)};
    struct kafka_alterable_resource topic = {TOPIC, topic_name(), {&edit, 1}};
    const struct kafka_incremental_alter_configs_reply *reply =
        sim_kafka_call(k, "IncrementalAlterConfigs",
                       &(struct kafka_incremental_alter_configs_request){.resources = {&topic, 1}});
    return reply && !reply->responses.items->error_code;
}

/* `possible` has a bit for each value that the setting may have. */
static void check(struct sim_kafka *k, const char *name, uint64_t possible) {
    struct kafka_name key = {slice_of_text(name)};
    struct kafka_resource topic = {TOPIC, topic_name(), {&key, 1}};
    const struct kafka_describe_configs_reply *reply = sim_kafka_call(
        k, "DescribeConfigs", &(struct kafka_describe_configs_request){.resources = {&topic, 1}});
    if (!reply || reply->results.items->error_code) return;
    const struct slice got = reply->results.items->configs.items->value;
    char text[24];
    (void)snprintf(text, sizeof text, "%.*s", (int)got.size_bytes, got.data);
    uint64_t value = strtoull(text, NULL, 10);
    k->t->sim->counters.client_checks++;
    if ((value >= VALUES || !(possible >> value & 1)) && !sim_has_lost(k->t->sim))
        sim_fail(k->t->sim, "[kafka-settings] %s is %s, after the change to another value", name,
                 text);
}

/* A change without a success may take effect at any later time. The default is 0. */
static void administer(struct sim_tenant *t, const char *name) {
    uint64_t last = 0, certain = 0, in_doubt = 0;
    struct sim_kafka k;
    sim_kafka_init(&k, t, SIM_ADMIN);
    for (; sim_client_goes_on(t->client); sim_thread_sleep(sim_tenant_pick(t, 1000, t->pause_us))) {
        if (last + 1 < VALUES && (!certain || sim_tenant_one_in(t, 8))) {
            bool is_stored = has_level(&k);
            if (set(&k, name, ++last) && is_stored)
                certain = last;
            else
                in_doubt |= UINT64_C(1) << last;
        }
        sim_kafka_close(&k);
        check(&k, name, in_doubt | UINT64_C(1) << certain);
    }
    sim_kafka_free(&k);
}

static void change_jitter(struct sim_tenant *t) {
    administer(t, "segment.jitter.ms");
}

static void change_flush(struct sim_tenant *t) {
    administer(t, "flush.ms");
}

void sim_kafka_start_administrators(struct sim_client *c) {
    sim_tenant_start(c, change_jitter, 800000);
    sim_tenant_start(c, change_flush, 800000);
}
