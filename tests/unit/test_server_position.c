/* Tests which offsets a group may commit after a break. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "server/kafka/groups/position.h"

enum { DELETED = EPOCHS_LOWEST, CREATED = DELETED + 100, RESTORED = CREATED + 100 };

static bool is_void(int64_t offset, int64_t epoch, bool has_predecessor) {
    const struct kafka_commit_partition given = {.committed_offset = offset,
                                                 .committed_leader_epoch = epoch};
    struct epochs e = {0};
    epochs_break(&e, CREATED, 0, 0);
    epochs_break(&e, RESTORED, 0, 5);
    return position_is_void(&given, &e, has_predecessor);
}

static void an_offset_ends_at_the_break_after_its_epoch(void **state) {
    (void)state;
    for (int has_predecessor = 0; has_predecessor < 2; has_predecessor++)
        for (int64_t offset = -1; offset < 9; offset++) {
            assert_int_equal(is_void(offset, DELETED, has_predecessor), offset > 0);
            assert_int_equal(is_void(offset, CREATED, has_predecessor), offset > 5);
            assert_false(is_void(offset, RESTORED, has_predecessor));
        }
}

static void an_offset_without_an_epoch_belongs_to_the_owned_topic(void **state) {
    (void)state;
    for (int64_t epoch = -1; epoch <= 0; epoch++) {
        assert_true(is_void(1, epoch, true));
        assert_false(is_void(0, epoch, true));
        assert_false(is_void(9, epoch, false));
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_offset_ends_at_the_break_after_its_epoch),
        cmocka_unit_test(an_offset_without_an_epoch_belongs_to_the_owned_topic)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
