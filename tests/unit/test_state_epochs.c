/* Tests the leader epochs of a log with random histories. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "state/tables/epochs.h"

#define SECOND_US UINT64_C(1000000)
#define TODAY_US  (1800000000 * SECOND_US)

enum { N_RESTORES = 12 };

/* Each restore undoes some elections. A clock may stand at 1970, or centuries ahead. */
static void no_earlier_epoch_passes_a_restore(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 500; seed++) {
        uint64_t rng = seed, now_us = TODAY_US, term = 1, end = 0, ends[N_RESTORES];
        int64_t lost[N_RESTORES];
        struct epochs e = {0};
        epochs_break(&e, epochs_next_base(0, now_us), term, 0);
        for (unsigned i = 0; i < N_RESTORES; i++) {
            const uint64_t clocks[] = {now_us, now_us, now_us, 0, 9 * now_us};
            struct buffer stored = {0};
            lost[i] = epochs_at(&e, term + rng_between(&rng, 0, 30));
            ends[i] = end += rng_between(&rng, 0, 5);
            epochs_break(&e, epochs_next_base(e.base, clocks[rng_between(&rng, 0, 4)]), ++term,
                         end);
            now_us += SECOND_US << rng_between(&rng, 0, 20);
            epochs_encode(&e, &stored);
            assert_false(epochs_decode((struct slice){stored.data, stored.size_bytes - 8}, &e));
            assert_true(epochs_decode((struct slice){stored.data, stored.size_bytes}, &e));
            buffer_free(&stored);
            assert_int_equal(epochs_valid_end(&e, epochs_at(&e, term)), UINT64_MAX);
            for (unsigned k = 0; k <= i; k++)
                assert_in_range(epochs_valid_end(&e, lost[k]),
                                i - k < EPOCHS_MAX_BREAKS - 1 ? ends[k] : 0, ends[k]);
        }
    }
}

static void a_second_restore_of_a_backup_has_higher_epochs(void **state) {
    uint64_t base = epochs_next_base(0, TODAY_US);
    (void)state;
    assert_int_equal(epochs_next_base(base, TODAY_US + 60 * SECOND_US),
                     epochs_next_base(base, TODAY_US) + 60);
    uint64_t hasty = epochs_next_base(epochs_next_base(base, TODAY_US), TODAY_US + SECOND_US);
    assert_true(epochs_next_base(base, TODAY_US + 60 * SECOND_US) > hasty);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_earlier_epoch_passes_a_restore),
        cmocka_unit_test(a_second_restore_of_a_backup_has_higher_epochs)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
