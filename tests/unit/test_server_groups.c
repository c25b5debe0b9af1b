/* Tests the groups of Kafka's clients, without a replica: their members, and their table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/clock.h"
#include "server/kafka/groups/tables.h"

enum { N = 6, SESSION_MS = 5000, REBALANCE_MS = 2000, HOUR_MS = 3600000 };

struct client {
    struct group_waiter waiter;
    char id[24], instance[8];
    bool is_woken;
};

static void wake(struct group_waiter *waiter) {
    ((struct client *)(void *)waiter)->is_woken = true;
}

static struct group_member *find(struct kafka_group *g, const struct client *c) {
    struct group_member *m;
    return kafka_group_find(g, slice_of_text(c->id), slice_of_text(c->instance), &m) ? NULL : m;
}

/* `names` has a letter for each protocol. */
static enum kafka_error join(struct kafka_group *g, struct client *c, const char *names,
                             uint64_t now_ms) {
    static unsigned n_ids;
    struct buffer protocols = {0};
    bool is_new = !find(g, c);
    for (const char *name = names; *name; name++)
        kafka_encode(&kafka_named_bytes_type, 0,
                     &(struct kafka_named_bytes){{(const uint8_t *)name, 1}, {0}}, &protocols);
    if (is_new) (void)snprintf(c->id, sizeof c->id, "m%u", ++n_ids);
    c->waiter.wake = wake;
    c->is_woken = false;
    const struct group_join j = {{.id = slice_of_text(c->id),
                                  .instance = slice_of_text(c->instance),
                                  .session_ms = SESSION_MS,
                                  .rebalance_ms = REBALANCE_MS,
                                  .protocols = {protocols.data, protocols.size_bytes}},
                                 is_new,
                                 slice_of_text("test"),
                                 &c->waiter,
                                 false};
    enum kafka_error error = kafka_group_join(g, &j, now_ms);
    buffer_free(&protocols);
    return error;
}

/* Stores the group, and loads it as a new leader does. */
static void reload(struct kafka_group *g, struct buffer *stored, uint64_t now_ms) {
    struct kafka_arena arena = {0};
    struct group_record r;
    kafka_group_free(g);
    *g = (struct kafka_group){0};
    if (stored->size_bytes == 0) return;
    assert_true(group_record_decode((struct slice){(const uint8_t *)"g", 2},
                                    (struct slice){stored->data, stored->size_bytes}, &arena, &r));
    assert_true(kafka_group_load(g, &r.group, now_ms));
    kafka_arena_free(&arena);
}

static void act(struct kafka_group *g, struct client *c, uint64_t *rng, uint64_t now_ms) {
    static const char *const protocols[] = {"a", "ab", "ba", "b"};
    struct group_member *m = find(g, c);
    uint64_t kind = rng_between(rng, 0, 19);
    if (kind < 8) (void)join(g, c, protocols[rng_between(rng, 0, 3)], now_ms);
    if (kind == 8) (void)kafka_group_leave(g, slice_of_text(c->id), (struct slice){0}, now_ms);
    if (kind == 9 && m && m->waiter) kafka_group_abandon(g, m, now_ms);
    if (kind == 10 && !(m && m->waiter)) c->id[0] = '\0'; /* it restarts */
    if (kind > 10 && m && !m->is_joining) kafka_group_set_waiter(m, NULL, now_ms);
    if (kind > 15 && m && m == g->members && g->state == GROUP_COMPLETING) {
        const struct kafka_named_bytes all = {slice_of_text(c->id), slice_of_text("all")};
        assert_int_equal(kafka_group_assign(g, &all, 1, now_ms), KAFKA_OK);
    }
}

static void check(struct kafka_group *g) {
    size_t size_bytes = 0;
    assert_int_equal(g->state == GROUP_EMPTY, g->n == 0);
    for (const struct group_member *m = g->members; g->n && m < g->members + g->n; m++) {
        size_bytes += m->size_bytes;
        if (g->state == GROUP_PREPARING) continue;
        assert_false(m->is_joining || m->is_new);
        assert_non_null(kafka_group_metadata(g, m).data);
        assert_int_equal(m->stored.assignment.size_bytes,
                         g->state == GROUP_STABLE && m == g->members ? 3 : 0);
    }
    assert_int_equal(g->size_bytes, size_bytes);
}

static void random_members_keep_the_rules_and_a_silent_group_empties(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct client clients[N] = {{.instance = "x"}, {.instance = "y"}};
        struct kafka_group g = {0};
        struct buffer stored = {0};
        uint64_t rng = seed, now_ms = 1;
        for (int i = 0; i < 400; i++) {
            int32_t generation = g.generation;
            act(&g, &clients[rng_between(&rng, 0, N - 1)], &rng, now_ms);
            kafka_group_tick(&g, now_ms += rng_between(&rng, 0, 300));
            assert_true(g.generation == generation || g.is_dirty);
            for (size_t k = 0; k < g.n && g.generation != generation; k++)
                assert_true(!g.members[k].waiter || g.members[k].is_joining ||
                            ((struct client *)(void *)g.members[k].waiter)->is_woken);
            if (g.is_dirty) buffer_clear(&stored);
            if (g.is_dirty) kafka_group_encode(&g, &stored);
            if (rng_between(&rng, 0, 50) == 0) reload(&g, &stored, now_ms);
            assert_true(g.generation >= generation);
            check(&g);
        }
        reload(&g, &stored, now_ms);
        kafka_group_tick(&g, now_ms + SESSION_MS);
        assert_int_equal(g.state, GROUP_EMPTY);
        kafka_group_free(&g);
        buffer_free(&stored);
    }
}

static void a_late_member_is_removed_unless_it_is_static(void **state) {
    struct client a = {0}, b = {0}, c = {.instance = "c"};
    struct kafka_group g = {0};
    (void)state;
    assert_int_equal(join(&g, &a, "xy", 1) | join(&g, &b, "y", 1) | join(&g, &c, "xy", 1),
                     KAFKA_OK);
    assert_int_equal(join(&g, &(struct client){0}, "x", 1), KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    kafka_group_tick(&g, 1000);
    assert_int_equal(g.protocol.data[0], 'y');
    assert_int_equal(kafka_group_assign(&g, NULL, 0, 1000), KAFKA_OK);
    for (size_t i = 0; i < g.n; i++) kafka_group_set_waiter(&g.members[i], NULL, 1000);
    assert_int_equal(join(&g, &a, "xy", 1000), KAFKA_OK);
    kafka_group_tick(&g, 999 + REBALANCE_MS);
    assert_int_equal(g.state, GROUP_PREPARING);
    kafka_group_tick(&g, 1000 + REBALANCE_MS);
    assert_true(g.state == GROUP_COMPLETING && find(&g, &a) && !find(&g, &b) && find(&g, &c));
    assert_int_equal(g.protocol.data[0], 'x');
    kafka_group_free(&g);
}

static void a_follower_without_sync_is_removed(void **state) {
    struct client a = {0}, b = {0}, c = {0};
    struct kafka_group g = {0};
    (void)state;
    assert_int_equal(join(&g, &a, "x", 1) | join(&g, &b, "x", 1) | join(&g, &c, "x", 1), KAFKA_OK);
    kafka_group_tick(&g, 1000);
    assert_int_equal(kafka_group_assign(&g, NULL, 0, 1500), KAFKA_OK);
    find(&g, &b)->owes_sync = false;
    kafka_group_tick(&g, 999 + REBALANCE_MS);
    assert_int_equal(g.state, GROUP_STABLE);
    kafka_group_tick(&g, 1000 + REBALANCE_MS);
    assert_true(g.state == GROUP_PREPARING && find(&g, &a) && find(&g, &b) && !find(&g, &c));
    kafka_group_free(&g);
}

static void static_members_rebalance_when_most_prefer_another_protocol(void **state) {
    struct client clients[] = {{.instance = "a"}, {.instance = "b"}, {.instance = "c"}};
    struct kafka_group g = {0};
    (void)state;
    for (size_t i = 0; i < 3; i++) assert_int_equal(join(&g, &clients[i], "xy", 1), KAFKA_OK);
    kafka_group_tick(&g, 1000);
    assert_int_equal(kafka_group_assign(&g, NULL, 0, 1000), KAFKA_OK);
    for (size_t i = 0; i < 2; i++) {
        clients[i].id[0] = '\0';
        assert_int_equal(join(&g, &clients[i], "yx", 1000), KAFKA_OK);
        assert_int_equal(g.state, i == 0 ? GROUP_STABLE : GROUP_PREPARING);
    }
    kafka_group_free(&g);
}

static void offsets_expire_after_seven_idle_days_of_running(void **state) {
    const struct slice name = slice_of_text("g"), log = slice_of_text("a");
    const struct kafka_stored_offset offset = {5, 7, {0}, 0};
    struct tables *all = tables_new(0);
    struct group_table *t = &all->groups;
    uint64_t now_ms = 1;
    (void)state;
    t->retention_ms = (uint64_t)HOUR_MS * 24 * 7;
    for (int round = 0; round < 2; round++) {
        assert_true(group_table_commit(t, group_table_add(t, name, now_ms), log, &offset, now_ms));
        for (int i = 1; i < 7 * 24; i++)
            tables_tick(all, now_ms += i == 9 ? 1000 * (uint64_t)HOUR_MS : HOUR_MS);
        assert_non_null(group_table_offset(group_table_find(t, name), log));
    }
    tables_tick(all, now_ms + HOUR_MS);
    assert_int_equal(t->n + t->size_bytes, 0);
    tables_free(all);
}

static void offsets_expire_in_the_minute_of_their_retention(void **state) {
    const struct slice name = slice_of_text("g");
    const uint64_t minutes[] = {1, 59, 60, 61, 150, 40000 * 60 + 1}, minute_ms = 60000;
    (void)state;
    for (size_t i = 0; i < sizeof minutes / sizeof *minutes; i++) {
        struct tables *all = tables_new(0);
        struct group_table *t = &all->groups;
        uint64_t now_ms = 0;
        t->retention_ms = minutes[i] * minute_ms;
        assert_true(group_table_commit(t, group_table_add(t, name, 0), name,
                                       &(struct kafka_stored_offset){5, 7, {0}, 0}, 0));
        while (t->n > 0 && now_ms <= t->retention_ms) tables_tick(all, now_ms += minute_ms);
        assert_int_equal(now_ms, t->retention_ms);
        tables_free(all);
    }
}

static void the_table_has_limits(void **state) {
    static const uint8_t note[GROUPS_MAX_METADATA_LENGTH];
    struct kafka_stored_offset offset = {5, 7, {note, sizeof note}, 0};
    struct tables *all = tables_new(0);
    struct group_table *t = &all->groups;
    size_t n_offsets = 0;
    char name[16];
    (void)state;
    for (unsigned i = 0; i <= GROUPS_MAX; i++) {
        (void)snprintf(name, sizeof name, "%06u", i);
        struct named_group *g = group_table_add(t, slice_of_text(name), 1);
        assert_int_equal(g != NULL, i < GROUPS_MAX);
        if (g) n_offsets += group_table_commit(t, g, slice_of_text("a"), &offset, 1);
    }
    assert_in_range(n_offsets, GROUPS_MAX * 7 / 10, GROUPS_MAX * 3 / 4);
    assert_in_range(t->size_bytes, 1, GROUPS_OFFSETS_BYTES);
    assert_true(journal_is_behind(t->journal));
    offset.offset++;
    assert_true(group_table_commit(t, t->groups[0], slice_of_text("a"), &offset, 1));
    tables_free(all);
}

static void a_read_waits_only_for_the_records_of_its_group(void **state) {
    const struct slice a = slice_of_text("a"), b = slice_of_text("b");
    const struct kafka_stored_offset offset = {5, 7, {0}, 0};
    struct tables *all = tables_new(0);
    struct group_table *t = &all->groups;
    (void)state;
    assert_true(group_table_commit(t, group_table_add(t, a, 1), a, &offset, 1));
    journal_committed(t->journal, t->journal->queue.size_bytes);
    assert_true(group_table_commit(t, group_table_add(t, b, 1), a, &offset, 1));
    assert_true(group_table_marks(t, a).offsets_bytes <= t->journal->committed_bytes);
    assert_true(group_table_marks(t, b).offsets_bytes > t->journal->committed_bytes);
    journal_committed(t->journal, t->journal->queue.size_bytes);
    group_table_delete(t, group_table_find(t, a));
    assert_true(group_table_marks(t, a).offsets_bytes > t->journal->committed_bytes);
    assert_true(group_table_add(t, a, 1)->marks.offsets_bytes > t->journal->committed_bytes);
    assert_true(group_table_marks(t, b).offsets_bytes <= t->journal->committed_bytes);
    tables_free(all);
}

static void a_pending_offset_does_not_replace_a_later_one(void **state) {
    const struct slice a = slice_of_text("a");
    const struct kafka_pending_offset first = {a, a, 5, 70, {0}, 1}, later = {a, a, 5, 60, {0}, 2};
    struct tables *all = tables_new(0);
    struct group_table *t = &all->groups;
    (void)state;
    assert_true(group_table_hold(t, &first, 1) && group_table_hold(t, &later, 1));
    group_table_release(t, &later, true);
    group_table_release(t, &first, true);
    assert_int_equal(group_table_offset(group_table_find(t, a), a)->stored.offset, later.offset);
    const struct kafka_pending_offset of_new_log = {a, a, 6, 3, {0}, 1};
    assert_true(group_table_hold(t, &of_new_log, 1));
    group_table_release(t, &of_new_log, true);
    assert_int_equal(group_table_offset(group_table_find(t, a), a)->stored.offset, 3);
    tables_free(all);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_members_keep_the_rules_and_a_silent_group_empties),
        cmocka_unit_test(a_late_member_is_removed_unless_it_is_static),
        cmocka_unit_test(a_follower_without_sync_is_removed),
        cmocka_unit_test(static_members_rebalance_when_most_prefer_another_protocol),
        cmocka_unit_test(offsets_expire_after_seven_idle_days_of_running),
        cmocka_unit_test(a_read_waits_only_for_the_records_of_its_group),
        cmocka_unit_test(a_pending_offset_does_not_replace_a_later_one),
        cmocka_unit_test(offsets_expire_in_the_minute_of_their_retention),
        cmocka_unit_test(the_table_has_limits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
