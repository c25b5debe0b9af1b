/* Tests that the mark of an unfinished copy is a fault of its topic. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "state/tables/topic_faults.h"

static struct topic_faults create(struct log_table *t, const char *name, uint64_t last_partition) {
    struct log_record record = {.change = LOG_CREATE};
    log_record_set_topic(&record, TOPIC_LAST_PARTITION, last_partition);
    assert_int_equal(log_table_apply(t, slice_of_text(name), log_table_count(t) + 1, &record),
                     LOG_DONE);
    return topic_faults_find(t);
}

static void a_marked_topic_is_not_whole(void **state) {
    static const char *const steps[] = {"b#copy", "b", "b#1"};
    struct log_table *t = log_table_new();
    (void)state;
    assert_int_equal(create(t, "a#copy", 0).n_topics, 0); /* a plain log */
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        const struct topic_faults faults = create(t, steps[i], 1);
        assert_int_equal(faults.n_topics, 1);
        assert_int_equal(faults.n_copying, 1);
        assert_true(faults.is_copying);
        assert_string_equal(faults.log.text, "b#copy");
    }
    log_table_free(t);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_marked_topic_is_not_whole)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
