/* Tests the stored form of given settings, and that a description is true after any changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/clock.h"
#include "kafka/settings.h"
#include "state/tables/log_table.h"

static void lists_merge_like_arrays(void **state) {
    uint8_t letters[2 * GIVEN_TEXT_BYTES], bytes[GIVEN_MAX_BYTES];
    struct given model = {0};
    struct blob *stored = NULL;
    uint64_t rng = 1;
    (void)state;
    for (size_t i = 0; i < sizeof letters; i++) letters[i] = (uint8_t)rng_between(&rng, ' ', '~');
    for (unsigned round = 0; round < 2000; round++) {
        struct given change = {0}, found = {0};
        uint64_t changed = rng_next(&rng);
        for (unsigned i = 0; i < GIVEN_NUMBERS; i++) {
            if (!(changed >> i & 1)) continue;
            if (rng_between(&rng, 0, 2))
                change.texts[i] = (struct slice){letters + round % GIVEN_TEXT_BYTES,
                                                 rng_between(&rng, 0, GIVEN_TEXT_BYTES)};
            model.texts[i] = change.texts[i];
        }
        const struct slice list = given_encode(&change, changed, bytes);
        assert_false(given_is_valid((struct slice){list.data, list.size_bytes - 1}));
        assert_true(given_merge(&stored, list) && given_decode(given_list(stored), &found));
        for (unsigned i = 0; i < GIVEN_NUMBERS; i++)
            assert_true(!found.texts[i].data == !model.texts[i].data &&
                        slice_compare(found.texts[i], model.texts[i]) == 0);
    }
    assert_true(given_merge(&stored, given_encode(&(struct given){0}, UINT64_MAX, bytes)));
    assert_null(stored);
}

static void malformed_lists_are_rejected(void **state) {
    static const char *const lists[] = {"\1", "\100\1x", "\2\1x\1\1x", "\1\377\1\377", "\1\1\n"};
    uint8_t too_long[3 + GIVEN_TEXT_BYTES] = {0, GIVEN_TEXT_BYTES + 1};
    (void)state;
    memset(too_long + 2, 'x', sizeof too_long - 2);
    assert_false(given_is_valid((struct slice){too_long, sizeof too_long}));
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        assert_false(given_is_valid(slice_of_text(lists[i])));
}

/* ---- A topic with one partition */

static void change(struct log_table *t, struct settings s, enum setting i, const char *text) {
    uint8_t list[GIVEN_MAX_BYTES];
    assert_int_equal(settings_edit(&s, slice_of_text(setting_rows[i].name),
                                   text ? EDIT_SET : EDIT_RESET, slice_of_text(text ? text : ""),
                                   NULL),
                     REPLOG_OK);
    struct log_record record = settings_record(&s);
    record.change = log_table_count(t) ? LOG_SET : LOG_CREATE;
    record.id = 1;
    record.given = settings_given(&s, record.change, list);
    assert_int_equal(log_table_apply(t, slice_of_text("a"), 1, &record), LOG_DONE);
}

static struct settings describe(const struct log_table *t) {
    const struct named_log *log = log_table_at(t, 0);
    struct settings s = settings_default(1);
    settings_add_partition(&s, log->state.retain_ms, log->state.retain_bytes, log->state.no_kv,
                           log->state.topic);
    settings_add_given(&s, given_list(log->given));
    return s;
}

/* Returns a valid text, or NULL for a reset. No lower lag exceeds an upper one. */
static const char *draw_text(uint64_t *rng, enum setting i) {
    static const char *const numbers[] = {"0", "1", "5000", "7200000", "9223372036854775807"};
    if (rng_between(rng, 0, 3) == 0) return NULL;
    if (rng_between(rng, 0, 3) == 0 || setting_rows[i].type != AS_LONG)
        return setting_rows[i].usual;
    return numbers[rng_between(rng, i == SETTING_MAX_LAG_MS, i == SETTING_MIN_LAG_MS ? 1 : 4)];
}

static void concurrent_changes_all_return(void **state) {
    static const char *const policies[] = {"delete", "compact", "delete,compact", ""};
    (void)state;
    for (uint64_t seed = 1, rng = 1; seed <= 20; rng = ++seed) {
        const char *model[SETTINGS] = {policies[seed % 4]};
        struct log_table *t = log_table_new();
        change(t, settings_default(1), SETTING_POLICY, model[SETTING_POLICY]);
        for (unsigned round = 0; round < 50; round++) {
            const struct settings seen = describe(t);
            for (enum setting i = 0; i < SETTINGS; i++) {
                assert_string_equal(seen.texts[i].text,
                                    model[i] ? model[i] : setting_rows[i].usual);
                assert_int_equal(settings_has(seen.own, i), model[i] != NULL);
            }
            for (unsigned n = 0; n < 20; n++) {
                enum setting i = (enum setting)rng_between(&rng, 1, SETTINGS - 1);
                change(t, seen, i, model[i] = draw_text(&rng, i));
            }
        }
        log_table_free(t);
    }
}

static void the_retention_in_effect_replaces_a_given_one(void **state) {
    struct log_table *t = log_table_new();
    (void)state;
    change(t, settings_default(1), SETTING_POLICY, "");
    change(t, describe(t), SETTING_RETAIN_MS, "9000");
    assert_int_equal(log_table_at(t, 0)->state.retain_ms, 0);
    log_table_at(t, 0)->state.retain_ms = 8000;
    const struct settings s = describe(t);
    assert_string_equal(s.texts[SETTING_POLICY].text, "delete");
    assert_string_equal(s.texts[SETTING_RETAIN_MS].text, "8000");
    log_table_free(t);
}

/* The other change has given only the second partition its upper lag of 9000 so far. */
static void a_lower_lag_does_not_undo_an_unfinished_change(void **state) {
    (void)state;
    for (int is_above = 0; is_above < 2; is_above++) {
        uint64_t topic[TOPIC_SETTINGS] = {[TOPIC_POLICY] = TOPIC_COMPACTS};
        struct settings s = settings_default(1);
        settings_add_partition(&s, 3600000, 0, false, topic);
        topic[TOPIC_MAX_LAG_MS] = 9001;
        settings_add_partition(&s, 9000, 0, false, topic);
        settings_add_given(&s, (struct slice){0});
        assert_int_equal(settings_edit(&s, slice_of_text("min.compaction.lag.ms"), EDIT_SET,
                                       slice_of_text(is_above ? "9001" : "5"), NULL),
                         REPLOG_OK);
        assert_int_equal(settings_record(&s).flags & LOG_SETS_MS, is_above ? LOG_SETS_MS : 0);
    }
}

static void an_unknown_compression_is_shown_as_its_number(void **state) {
    const uint64_t values[] = {TOPIC_ZSTD, 4, 6, UINT32_MAX};
    const char *const texts[] = {"zstd", "4", "6", "4294967295"};
    (void)state;
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        const uint64_t topic[TOPIC_SETTINGS] = {[TOPIC_COMPRESSION] = values[i]};
        struct settings s = settings_default(1);
        settings_add_partition(&s, 0, 0, false, topic);
        settings_add_given(&s, (struct slice){0});
        assert_string_equal(s.texts[SETTING_COMPRESSION].text, texts[i]);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lists_merge_like_arrays),
        cmocka_unit_test(malformed_lists_are_rejected),
        cmocka_unit_test(an_unknown_compression_is_shown_as_its_number),
        cmocka_unit_test(concurrent_changes_all_return),
        cmocka_unit_test(a_lower_lag_does_not_undo_an_unfinished_change),
        cmocka_unit_test(the_retention_in_effect_replaces_a_given_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
