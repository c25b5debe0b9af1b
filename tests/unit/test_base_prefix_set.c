/* Tests src/base/prefix_set.c against a comparison with each prefix. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/prefix_set.h"

enum { N = 200, LONGEST = 6 };

static struct slice draw(uint64_t *rng, uint8_t bytes[LONGEST]) {
    static const uint8_t letters[] = {0, 'a', 255};
    size_t n = rng_between(rng, 0, LONGEST);
    for (size_t i = 0; i < n; i++) bytes[i] = letters[rng_between(rng, 0, 2)];
    return (struct slice){bytes, n};
}

static bool begins_with(struct slice key, struct slice prefix) {
    return key.size_bytes >= prefix.size_bytes && !memcmp(key.data, prefix.data, prefix.size_bytes);
}

static void test_finds_each_prefix_of_a_key_once(void **state) {
    (void)state;
    struct prefix_set set = {0};
    uint8_t bytes[N][LONGEST], key_bytes[LONGEST];
    struct slice items[N];
    bool is_in[N] = {0};
    uint64_t rng = 1, n_found = 0;
    for (int step = 0; step < 20000; step++) {
        size_t at = rng_between(&rng, 0, N - 1), n_due = 0;
        if (is_in[at]) prefix_set_remove(&set, &items[at]);
        items[at] = draw(&rng, bytes[at]);
        is_in[at] = !prefix_set_find(&set, items[at]) && prefix_set_add(&set, &items[at]);
        struct slice key = draw(&rng, key_bytes), rest = key, *found;
        for (size_t i = 0; i < N; i++) n_due += is_in[i] && begins_with(key, items[i]);
        for (size_t end = set.n, last = LONGEST + 1;
             (found = prefix_set_next(&set, &rest, &end));) {
            assert_true(is_in[found - items] && begins_with(key, *found));
            assert_true(found->size_bytes < last);
            last = found->size_bytes;
            n_due--;
            n_found++;
        }
        assert_int_equal(n_due, 0);
    }
    assert_true(n_found > 20000);
    for (size_t i = 0; i < N; i++)
        if (is_in[i]) prefix_set_remove(&set, &items[i]);
    assert_null(set.items);
}

int main(void) {
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_finds_each_prefix_of_a_key_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
