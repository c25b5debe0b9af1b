/* Tests the groups of KIP-848 with their table and its records, without a replica. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/array.h"
#include "base/clock.h"
#include "server/kafka/groups/tables.h"

enum { N = 7, TOPICS = 3, ALL_TOPICS = 7, PARTITIONS = 12, REBALANCE_MS = 9000 };

struct client {
    char id[16], instance[2];
    unsigned topics; /* one bit for each */
    int64_t epoch;
    uint64_t owned[TOPICS * PARTITIONS];
    size_t n_owned;
};

/* The id of a topic is its number, plus a multiple of TOPICS. */
static struct world {
    uint64_t rng, now_ms, cluster_id, version, ids[TOPICS], sizes[TOPICS];
    enum assignor assignor;
    struct tables *all;
    struct client clients[N];
    struct buffer keys[N + 2], values[N + 2]; /* the store, in the order of its keys */
} w;

static uint64_t draw(uint64_t n) {
    return rng_next(&w.rng) % n;
}

static struct named_group *group(void) {
    return group_table_add(&w.all->groups, slice_of_text("g"), w.now_ms);
}

static struct slice slice_of(const struct buffer *b) {
    return (struct slice){b->data, b->size_bytes};
}

static size_t find_topic(const void *user, struct slice name, uint64_t *log_id) {
    (void)user;
    *log_id = w.ids[name.data[0] - 'a'];
    return w.sizes[name.data[0] - 'a'];
}

static void commit(uint64_t n_records) {
    for (struct journal *j = &w.all->journal; n_records-- > 0 && j->queue.size_bytes;) {
        const struct slice key = {j->queue.data + 8, get_u32(j->queue.data)};
        size_t at = key.data[0] ? N + 1 : key.data[key.size_bytes - 1];
        buffer_clear(&w.keys[at]);
        buffer_clear(&w.values[at]);
        buffer_append(&w.keys[at], key.data, key.size_bytes);
        buffer_append(&w.values[at], key.data + key.size_bytes, get_u32(j->queue.data + 4));
        journal_committed(j, 8 + key.size_bytes + w.values[at].size_bytes);
    }
}

static void elect(void) {
    tables_free(w.all);
    w.all = tables_new(w.cluster_id);
    for (size_t i = 0; i < N + 2; i++)
        if (w.values[i].size_bytes)
            assert_false(group_table_type.load(&w.all->groups, slice_of(&w.keys[i]),
                                               slice_of(&w.values[i]), w.now_ms, NULL));
    group_table_note(&w.all->groups, group());
}

static void begin(uint64_t seed, enum assignor assignor) {
    w = (struct world){.rng = seed, .now_ms = 1, .assignor = assignor};
    for (size_t i = 0; i < TOPICS; i++) w.ids[i] = TOPICS + i, w.sizes[i] = 1 + draw(PARTITIONS);
    for (int i = 0; i < N; i++)
        w.clients[i] =
            (struct client){{(char)('a' + i)}, {(char)(i % 2 ? 'a' + i : 0)}, .topics = ALL_TOPICS};
    elect();
}

static void end(void) {
    tables_free(w.all);
    for (size_t i = 0; i < N + 2; i++) buffer_free(&w.keys[i]), buffer_free(&w.values[i]);
}

/* Returns the member after a heartbeat whose reply the client does not get. */
static struct group_consumer *send_beat(const struct client *c, int64_t epoch) {
    uint8_t names[2 * TOPICS] = {0};
    size_t n = 0;
    struct group_consumer *m;
    for (unsigned i = 0; i < TOPICS; i++)
        if (c->topics >> i & 1) names[2 * n++] = (uint8_t)('a' + i);
    const struct consumer_heartbeat h = {{(int64_t)w.cluster_id, .id = slice_of_text(c->id),
                                          .instance = slice_of_text(c->instance), .epoch = epoch,
                                          .rebalance_ms = REBALANCE_MS, .assignor = w.assignor,
                                          .names = {names, 2 * n}},
                                         c->owned,
                                         c->n_owned};
    const struct topic_catalog catalog = {find_topic, NULL, w.version, false};
    assert_int_equal(consumer_group_heartbeat(&group()->consumers, &h, &catalog, w.now_ms, &m), 0);
    group_table_note(&w.all->groups, group());
    return m;
}

/* Checks that no two clients read a partition of the same name. Returns the number of all. */
static size_t count_owned(void) {
    bool is_read[TOPICS][PARTITIONS] = {0};
    size_t n = 0;
    for (const struct client *c = w.clients; c < w.clients + N; c++)
        for (size_t i = 0; i < c->n_owned; i++, n++) {
            bool *is_taken = &is_read[(c->owned[i] >> 16) % TOPICS][(uint16_t)c->owned[i]];
            assert_false(*is_taken);
            *is_taken = true;
        }
    return n;
}

/* Returns the number of partitions that the client has gained. */
static size_t beat(struct client *c) {
    struct kafka_arena arena = {.limit_bytes = 1 << 20};
    const struct client old = *c;
    const struct kafka_stored_consumer m =
        consumer_group_describe(&group()->consumers, send_beat(c, c->epoch), &arena);
    size_t n_gained = 0;
    commit(UINT64_MAX);
    assert_true(m.epoch >= c->epoch && m.epoch > 0);
    c->epoch = m.epoch;
    c->n_owned = 0;
    for (const struct kafka_stored_topic *t = m.topics.items; t < m.topics.items + m.topics.n; t++)
        for (size_t i = 0; i < t->partitions.n; i++) {
            if (!(t->partitions.items[i].roles & PARTITION_ASSIGNED)) continue;
            uint64_t key =
                consumer_partition_key((uint64_t)t->log_id, (uint64_t)t->partitions.items[i].index);
            n_gained += !bsearch(&key, old.owned, old.n_owned, sizeof key, array_compare_u64);
            c->owned[c->n_owned++] = key;
        }
    qsort(c->owned, c->n_owned, sizeof *c->owned, array_compare_u64);
    kafka_arena_free(&arena);
    (void)count_owned();
    return n_gained;
}

static void leave(struct client *c, int64_t epoch) {
    c->n_owned = 0;
    c->epoch = EPOCH_JOINS;
    assert_null(send_beat(c, epoch));
    commit(UINT64_MAX);
    (void)snprintf(c->id + 1, sizeof c->id - 1, "%u", (unsigned)draw(1000000));
}

static void check_shares(size_t n) {
    size_t n_wanted = 0;
    unsigned topics = 0;
    for (const struct client *c = w.clients; c < w.clients + n; topics |= c++->topics)
        for (size_t i = 0; i < c->n_owned; i++) {
            uint64_t id = c->owned[i] >> 16, topic = id % TOPICS;
            assert_true(id == w.ids[topic] && (c->topics >> topic & 1));
            for (size_t k = 0; k < n && w.assignor == ASSIGNOR_UNIFORM; k++)
                assert_true(!(w.clients[k].topics >> topic & 1) ||
                            w.clients[k].n_owned + 1 >= c->n_owned);
        }
    for (size_t i = 0; i < TOPICS; i++) n_wanted += (topics >> i & 1) * w.sizes[i];
    assert_int_equal(count_owned(), n_wanted);
}

/* Lets the first n clients reach their targets. Returns the number of moved partitions. */
static size_t settle(size_t n) {
    size_t n_moved = 0;
    for (size_t i = 0; i < 7 * n; i++) n_moved += beat(&w.clients[i % n]);
    assert_int_equal(consumer_group_state(&group()->consumers), GROUP_STABLE);
    check_shares(n);
    return n_moved;
}

static void do_anything(void) {
    struct client *c = &w.clients[draw(N)];
    uint64_t kind = draw(16), topic = draw(TOPICS);
    if (kind == 0) c->topics = (unsigned)draw(ALL_TOPICS + 1);
    if (kind == 1 && c->epoch) leave(c, *c->instance && draw(2) ? EPOCH_PAUSES : EPOCH_LEAVES);
    if (kind == 2) w.ids[topic] += TOPICS, w.sizes[topic] = draw(PARTITIONS), w.version++;
    if (kind == 3) w.sizes[topic] += w.sizes[topic] < PARTITIONS, w.version++;
    if (kind >= 4 && kind < 9) (void)send_beat(c, c->epoch);
    if (kind == 8) commit(draw(6)), elect();
    if (kind > 8) (void)beat(c);
}

/* Lost replies and elections fence nobody, and a stable group writes nothing after an election. */
static void random_members_never_share_a_partition(void **state) {
    (void)state;
    const uint64_t n_seeds = 300;
    for (uint64_t seed = 1; seed <= n_seeds; seed++) {
        begin(seed, seed % 4 ? ASSIGNOR_UNIFORM : ASSIGNOR_RANGE);
        for (int round = 0; round < 4; round++) {
            for (uint64_t left = draw(60); left > 0; left--) do_anything();
            (void)settle(N);
            elect();
            assert_int_equal(settle(N), 0);
            assert_int_equal(journal_mark(&w.all->journal), 0);
        }
        end();
    }
}

static void uniform_moves_only_the_share_of_the_member_that_joins_or_leaves(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        begin(seed, ASSIGNOR_UNIFORM);
        for (size_t n = 1, total = settle(1); n++ < N;) assert_int_equal(settle(n), total / n);
        for (size_t n = N - 1; n > 0; n--) {
            size_t share = w.clients[n].n_owned;
            leave(&w.clients[n], EPOCH_LEAVES);
            assert_int_equal(settle(n), share);
        }
        end();
    }
}

static void range_divides_equal_topics_equally(void **state) {
    (void)state;
    begin(1, ASSIGNOR_RANGE);
    w.sizes[0] = w.sizes[1] = w.sizes[2] = PARTITIONS;
    for (size_t n = 1; n <= N; n++) {
        (void)settle(n);
        for (const struct client *c = w.clients; c < w.clients + n; c++) {
            size_t share = c->n_owned / TOPICS;
            assert_in_range(share, PARTITIONS / n, (PARTITIONS + n - 1) / n);
            for (size_t i = 0; i < share * TOPICS; i++)
                assert_int_equal((uint16_t)c->owned[i], (uint16_t)c->owned[0] + i % share);
        }
    }
    end();
}

static size_t members_after(uint64_t ms) {
    (void)tables_tick(w.all, w.now_ms += ms);
    return group()->consumers.n_members;
}

static void an_election_restarts_sessions_and_revocations(void **state) {
    (void)state;
    begin(1, ASSIGNOR_UNIFORM);
    (void)beat(&w.clients[0]), (void)beat(&w.clients[1]), (void)beat(&w.clients[0]);
    leave(&w.clients[1], EPOCH_PAUSES);
    w.now_ms += CONSUMER_SESSION_MS;
    elect();
    assert_int_equal(members_after(REBALANCE_MS - 1), 2);
    assert_int_equal(members_after(1), 1);
    assert_int_equal(members_after(CONSUMER_SESSION_MS - REBALANCE_MS - 1), 1);
    assert_int_equal(members_after(1), 0);
    assert_int_equal(w.all->groups.size_bytes, 0);
    end();
}

static void another_cluster_and_the_last_epoch_empty_a_group(void **state) {
    (void)state;
    for (int restores = 0; restores < 2; restores++) {
        begin(1, ASSIGNOR_UNIFORM);
        if (!restores) group()->consumers.stored.epoch = INT32_MAX - 100;
        (void)settle(N);
        w.cluster_id += (uint64_t)restores;
        elect();
        assert_int_equal(members_after(1), 0);
        assert_in_range(group()->consumers.stored.epoch, 1, 100);
        end();
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_members_never_share_a_partition),
        cmocka_unit_test(uniform_moves_only_the_share_of_the_member_that_joins_or_leaves),
        cmocka_unit_test(range_divides_equal_topics_equally),
        cmocka_unit_test(an_election_restarts_sessions_and_revocations),
        cmocka_unit_test(another_cluster_and_the_last_epoch_empty_a_group)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
