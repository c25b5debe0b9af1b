/* Tests the limit for the partitions of a group of KIP-848. Topics that lack logs can reach it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kafka/groups/consumer_group.h"
#include "replog/limits.h"

enum { TOPICS = 3, FULL = REPLOG_MAX_LOGS, LIMIT = 2 * FULL };

static size_t find_topic(const void *sizes, struct slice name, uint64_t *log_id) {
    *log_id = name.data[0];
    return ((const size_t *)sizes)[name.data[0] - 'a'];
}

/* Lets the only member see topics with these sizes. Returns the number of its partitions. */
static size_t count_assigned(struct consumer_group *g, const size_t sizes[TOPICS]) {
    static const uint8_t names[] = "a\0b\0c";
    struct group_consumer *m = consumer_group_next(g, NULL);
    const struct consumer_heartbeat h = {.member = {.id = slice_of_text("m"),
                                                    .epoch = m ? m->stored.epoch : EPOCH_JOINS,
                                                    .rebalance_ms = 1000,
                                                    .names = {names, sizeof names}}};
    const struct topic_catalog catalog = {find_topic, sizes, g->catalog_version + 1, false};
    assert_int_equal(consumer_group_heartbeat(g, &h, &catalog, g->next_assignment_ms, &m),
                     KAFKA_OK);
    struct kafka_arena arena = {.limit_bytes = 16 << 20};
    struct buffer value = {0};
    const struct group_record record = {.kind = RECORD_CONSUMER,
                                        .consumer = consumer_group_describe(g, m, &arena)};
    group_record_put_value(&value, &record);
    assert_false(g->failed || arena.failed || value.failed);
    assert_in_range(value.size_bytes, m->n_claims, REPLOG_MAX_VALUE_BYTES);
    buffer_free(&value);
    kafka_arena_free(&arena);
    return m->n_claims;
}

static void topics_grow_exactly_up_to_the_limit(void **state) {
    struct consumer_group g = {0};
    (void)state;
    assert_int_equal(count_assigned(&g, (size_t[]){FULL, FULL - 3, 2}), LIMIT - 1);
    assert_int_equal(count_assigned(&g, (size_t[]){FULL, FULL - 3, 3}), LIMIT);
    int64_t epoch = g.stored.epoch;
    assert_int_equal(count_assigned(&g, (size_t[]){FULL, FULL - 3, 4}), LIMIT);
    assert_int_equal(g.stored.epoch, epoch);
    consumer_group_free(&g);
}

static void a_topic_beyond_the_limit_has_only_its_first_partition(void **state) {
    struct consumer_group g = {0};
    (void)state;
    assert_int_equal(count_assigned(&g, (size_t[]){FULL, FULL, 5}), FULL + 1 + 5);
    consumer_group_free(&g);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(topics_grow_exactly_up_to_the_limit),
        cmocka_unit_test(a_topic_beyond_the_limit_has_only_its_first_partition)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
