/* Tests the forms of grants against a model that lists the covered names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/clock.h"
#include "server/rules/grants.h"

/* In the order of the table of logs, each with the topic of which it is a partition. */
static const struct {
    const char *log, *topic;
} names[] = {{"#kafka", ""},
             {"A", "A"},
             {"a", "a"},
             {"a#", ""},
             {"a#+1", ""},
             {"a#-1", ""},
             {"a#0", ""},
             {"a#01", ""},
             {"a#1", "a"},
             {"a#1#1", ""},
             {"a#16383", "a"},
             {"a#16384", ""},
             {"a#18446744073709551617", ""},
             {"a#1x", ""},
             {"a#2", "a"},
             {"a#x", ""},
             {"a.b", "a.b"},
             {"a/b", ""},
             {"a2", "a2"},
             {"a2#1", "a2"},
             {"b#3", "b"},
             {"topic", "topic"},
             {"topic#1", "topic"},
             {"topic:a", ""}};
enum { N = sizeof names / sizeof names[0] };

struct model {
    struct buffer value;
    enum role of_log[N], of_id[N];
};

static void draw_grant(uint64_t *rng, struct model *m) {
    static const char *const keywords[] = {"topic ", "Topic\t", " TOPIC\xc2\xa0"};
    enum { ONE, PREFIX, TOPIC };
    uint64_t at = rng_next(rng) % N,
             form = rng_between(rng, ONE, names[at].topic[0] ? TOPIC : PREFIX);
    enum role level = (enum role)rng_between(rng, ROLE_READ, ROLE_ADMIN);
    const char *name = form == TOPIC ? names[at].topic : names[at].log;
    buffer_printf(&m->value, "%s %s%s%s,", role_name(level),
                  form == TOPIC ? keywords[rng_next(rng) % 3] : "", name,
                  form == PREFIX ? "*" : "");
    for (size_t i = 0; i < N; i++) {
        const char *own = form == TOPIC ? names[i].topic : names[i].log;
        if (strncmp(own, name, strlen(name) + (form != PREFIX)) != 0) continue;
        if (level > m->of_log[i]) m->of_log[i] = level;
        if (level > m->of_id[i] && form != TOPIC) m->of_id[i] = level;
    }
}

static void check_skipped_names(const char *grants, const struct model *m, size_t from) {
    struct slice next;
    bool has_next = grants_next(grants, slice_of_text(names[from].log), &next);
    for (size_t i = from; i < N; i++)
        if (!has_next || slice_compare(slice_of_text(names[i].log), next) < 0)
            assert_int_equal(m->of_log[i], ROLE_NONE);
}

static void random_grants_cover_exactly_their_names(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 3000; seed++) {
        uint64_t rng = seed;
        struct model m = {0};
        char grants[GRANTS_BYTES];
        for (uint64_t n = rng_between(&rng, 1, 5); n > 0; n--) draw_grant(&rng, &m);
        buffer_u8(&m.value, 0);
        assert_int_equal(grants_parse((const char *)m.value.data, grants, NULL), REPLOG_OK);
        for (size_t i = 0; i < N; i++) {
            assert_int_equal(grants_level(grants, slice_of_text(names[i].log)), m.of_log[i]);
            assert_int_equal(grants_id_level(grants, slice_of_text(names[i].log)), m.of_id[i]);
            if (m.of_log[i] == ROLE_NONE) check_skipped_names(grants, &m, i);
        }
        buffer_free(&m.value);
    }
}

static void the_grant_in_a_refusal_covers_the_log(void **state) {
    char grants[GRANTS_BYTES];
    (void)state;
    for (size_t i = 0; i < N; i++) {
        const struct grant_text grant = grants_for_partition(ROLE_APPEND, names[i].log);
        assert_int_equal(grants_parse(grant.text, grants, NULL), REPLOG_OK);
        assert_int_equal(grants_level(grants, slice_of_text(names[i].log)), ROLE_APPEND);
        assert_int_equal(grants[0], names[i].topic[0] ? 'W' : 'w');
    }
}

static void the_grant_in_a_refusal_covers_any_id(void **state) {
    char grants[GRANTS_BYTES];
    uint8_t bytes[256];
    (void)state;
    for (uint64_t seed = 1; seed <= 3000; seed++) {
        uint64_t rng = seed;
        const struct slice id = {bytes, rng_between(&rng, 1, seed % 2 ? 4 : 255)};
        for (size_t i = 0; i < sizeof bytes; i++)
            bytes[i] = (uint8_t)(seed % 3 ? rng_between(&rng, 1, 255) : 'a');
        const struct id_grant_text grant = grants_for_id(ROLE_APPEND, id);
        assert_int_equal(grants_parse(grant.text, grants, NULL), REPLOG_OK);
        assert_int_equal(grants_id_level(grants, id), ROLE_APPEND);
        if (strchr(grant.text, '%')) assert_int_equal(grants_level(grants, id), ROLE_NONE);
        if (id.size_bytes > GRANTS_ADVISED_BYTES / 3 && seed % 3) continue; /* may be a prefix */
        assert_int_equal(grants_id_level(grants, (struct slice){bytes, id.size_bytes + 1}),
                         ROLE_NONE);
    }
}

static void a_malformed_grant_gives_no_level(void **state) {
    static const char *const lists[] = {"A:a#1", "a%a#1", "A%a#1", "a%%*"};
    char grants[GRANTS_BYTES];
    (void)state;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        assert_int_equal(grants_level(lists[i], slice_of_text("a#1")), ROLE_NONE);
    assert_int_equal(grants_id_level("a%%*", slice_of_text("%a")), ROLE_NONE);
    assert_int_equal(grants_parse("read a%2", grants, NULL), REPLOG_INVALID_ARGUMENT);
    assert_int_equal(grants_parse("read a%zz*", grants, NULL), REPLOG_INVALID_ARGUMENT);
    assert_int_equal(grants_parse("read topic %61", grants, NULL), REPLOG_INVALID_ARGUMENT);
}

static void a_wrong_grant_for_a_topic_is_explained(void **state) {
    static const char *const cases[][2] = {
        {"read topic a*", "\"a*\" is no topic"}, {"read topic *", "omit the word topic"},
        {"read topic a#1", "is no topic"},       {"read topic a/b", "is no topic"},
        {"read topic a b", "with commas"},       {"read topic a, b", "\"b\" is no grant"},
        {"read topics a", "or topic NAME"},      {"topic a", "is no grant"},
        {"none topic a", "is no grant"}};
    char grants[GRANTS_BYTES];
    replog_error err;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(grants_parse(cases[i][0], grants, &err), REPLOG_INVALID_ARGUMENT);
        assert_non_null(strstr(err.text, cases[i][1]));
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_grants_cover_exactly_their_names),
                                       cmocka_unit_test(the_grant_in_a_refusal_covers_the_log),
                                       cmocka_unit_test(the_grant_in_a_refusal_covers_any_id),
                                       cmocka_unit_test(a_malformed_grant_gives_no_level),
                                       cmocka_unit_test(a_wrong_grant_for_a_topic_is_explained)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
