/* Tests which batch may begin the sequence of an unknown producer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/common/first_batches.h"

static bool admit(struct first_batches *f, uint64_t producer, uint32_t sequence, uint64_t now_ms) {
    const struct producer_batch batch = {.producer_id = producer, .first_sequence = sequence};
    return first_batches_admit(f, slice_of_text("a"), &batch, true, now_ms);
}

static void only_the_repeated_batch_begins(void **state) {
    static struct first_batches f;
    (void)state;
    assert_false(admit(&f, 1, INT32_MAX, 1));
    assert_false(admit(&f, 1, 3, 1));
    assert_false(admit(&f, 1, 4, 1));
    assert_true(admit(&f, 1, INT32_MAX, 1));
    assert_true(admit(&f, 2, 0, 1));
}

static void no_producer_waits_for_ever(void **state) {
    static struct first_batches f;
    (void)state;
    for (uint64_t id = 0; id <= FIRST_BATCHES_MAX; id++) assert_false(admit(&f, id, 5, 1));
    const struct producer_batch second = {.producer_id = FIRST_BATCHES_MAX, .first_sequence = 6};
    first_batches_forget(&f, slice_of_text("a"), &(struct producer_batch){.producer_id = 0});
    assert_false(first_batches_admit(&f, slice_of_text("a"), &second, false, 2));
    assert_true(admit(&f, FIRST_BATCHES_MAX, 5, 3));
    assert_false(admit(&f, 1, 6, 1 + FIRST_BATCH_WAIT_MS));
    assert_true(admit(&f, 1, 6, 1 + FIRST_BATCH_WAIT_MS));
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_the_repeated_batch_begins),
                                       cmocka_unit_test(no_producer_waits_for_ever)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
