/* Tests the groups of KIP-848, also with classic members, with their table and its records. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/array.h"
#include "base/clock.h"
#include "kafka/groups/assignment.h"
#include "server/kafka/groups/tables.h"

enum { N = 7, TOPICS = 3, ALL_TOPICS = 7, PARTITIONS = 12, REBALANCE_MS = 9000 };

struct client {
    char id[16], instance[2];
    unsigned topics; /* one bit for each */
    int64_t epoch;
    uint64_t owned[TOPICS * PARTITIONS];
    size_t n_owned, n_revoked; /* the last n_revoked are given up with the next JoinGroup */
    enum { OF_KIP_848, EAGER, COOPERATIVE } kind; /* the further fields are for the last two */
    enum { JOINS, WAITS, SYNCS, READS } phase;
    uint64_t watched_version; /* 0: it does not lead */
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

static enum kafka_error try_beat(const struct client *c, int64_t epoch, struct group_consumer **m) {
    uint8_t names[2 * TOPICS] = {0};
    size_t n = 0;
    struct named_group *g = group();
    for (unsigned i = 0; i < TOPICS; i++)
        if (c->topics >> i & 1) names[2 * n++] = (uint8_t)('a' + i);
    const struct consumer_heartbeat h = {{(int64_t)w.cluster_id, .id = slice_of_text(c->id),
                                          .instance = slice_of_text(c->instance), .epoch = epoch,
                                          .rebalance_ms = REBALANCE_MS, .assignor = w.assignor,
                                          .names = {names, 2 * n}},
                                         c->owned,
                                         c->n_owned};
    const struct topic_catalog catalog = {find_topic, NULL, w.version, false};
    if (epoch == EPOCH_JOINS && g->group.n > 0)
        assert_false(mixed_group_upgrade(&g->group, &g->consumers, 0, &catalog, w.now_ms));
    enum kafka_error error = consumer_group_heartbeat(&g->consumers, &h, &catalog, w.now_ms, m);
    if (epoch == EPOCH_JOINS) group_table_note_join(&w.all->groups, g, w.now_ms);
    group_table_note_consumers(&w.all->groups, g, w.now_ms);
    return error;
}

/* Returns the member after a heartbeat whose reply the client does not get. */
static struct group_consumer *send_beat(const struct client *c, int64_t epoch) {
    struct group_consumer *m;
    assert_int_equal(try_beat(c, epoch, &m), 0);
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

/* ---- Classic members. All clients subscribe to all topics, and none may ever be fenced. */

static struct kafka_name topic_names[TOPICS] = {
    {{(const uint8_t *)"a", 1}}, {{(const uint8_t *)"b", 1}}, {{(const uint8_t *)"c", 1}}};

struct places {
    struct kafka_numbered_topic topics[TOPICS];
    struct kafka_index indexes[TOPICS][PARTITIONS];
};

static void list_places(const struct client *c, struct places *p) {
    for (size_t i = 0; i < TOPICS; i++)
        p->topics[i] = (struct kafka_numbered_topic){topic_names[i].name, {p->indexes[i], 0}};
    for (size_t i = 0; i < c->n_owned; i++) {
        struct kafka_numbered_topic *t = &p->topics[(c->owned[i] >> 16) % TOPICS];
        t->partitions.items[t->partitions.n++].partition_index = (uint16_t)c->owned[i];
    }
}

static void take_places(struct client *c, const struct kafka_numbered_topic *t, size_t n) {
    for (c->n_owned = 0; n-- > 0; t++)
        for (size_t i = 0; i < t->partitions.n; i++)
            c->owned[c->n_owned++] = consumer_partition_key(
                t->name.data[0] - 'a', (uint64_t)t->partitions.items[i].partition_index);
}

static bool owns(const struct client *c, uint64_t key) {
    for (size_t i = 0; i < c->n_owned; i++)
        if (c->owned[i] == key) return true;
    return false;
}

static void send_join(struct client *c) {
    struct named_group *g = group();
    struct buffer metadata = {0}, protocols = {0};
    struct places owned;
    struct group_consumer *m;
    if (c->kind == EAGER) c->n_owned = 0;
    list_places(c, &owned);
    struct mixed_join j = {
        {{slice_of_text(c->id), *c->instance ? slice_of_text(c->instance) : (struct slice){0},
          .session_ms = GROUP_MOST_SESSION_MS, .rebalance_ms = GROUP_MOST_SESSION_MS},
         c->epoch == 0,
         slice_of_text("consumer"),
         .skips_delay = true},
        .subscription = {{topic_names, TOPICS}, .owned_partitions = {owned.topics, TOPICS}},
        .names = {(const uint8_t *)"a\0b\0c", sizeof "a\0b\0c"}};
    buffer_append(&metadata, (uint8_t[]){0, 1}, 2);
    kafka_encode(&kafka_classic_subscription_type, 1, &j.subscription, &metadata);
    kafka_encode(&kafka_named_bytes_type, 0,
                 &(struct kafka_named_bytes){slice_of_text("sticky"), slice_of(&metadata)},
                 &protocols);
    j.classic.member.protocols = slice_of(&protocols);
    c->phase = g->consumers.n_members ? SYNCS : WAITS;
    if (c->phase == SYNCS) {
        const struct topic_catalog catalog = {find_topic, NULL, w.version, false};
        assert_false(mixed_group_join(&g->consumers, &j, &catalog, w.now_ms, &m));
        c->epoch = m->stored.epoch;
        c->watched_version = 0;
    } else {
        assert_false(kafka_group_join(&g->group, &j.classic, w.now_ms));
    }
    group_table_note_join(&w.all->groups, g, w.now_ms);
    buffer_free(&metadata);
    buffer_free(&protocols);
}

static void await_join(struct client *c) {
    struct kafka_group *g = &group()->group;
    struct group_member *m;
    c->phase = JOINS;
    if (kafka_group_find(g, slice_of_text(c->id), (struct slice){0}, &m)) return;
    if (m->is_joining) c->phase = WAITS;
    if (g->state == GROUP_PREPARING) return;
    c->phase = SYNCS;
    c->epoch = g->generation;
    c->watched_version = m == g->members ? w.version + 1 : 0;
}

/* Deals the partitions in turn, but withholds those that another member has listed. */
static void lead(struct kafka_group *g) {
    struct kafka_arena arena = {.limit_bytes = 1 << 20};
    struct client listed[N], shares[N] = {0};
    struct buffer bytes[N] = {0};
    struct kafka_named_bytes all[N];
    for (size_t i = 0; i < g->n; i++) {
        struct kafka_classic_subscription s = {0};
        assert_true(classic_decode(&kafka_classic_subscription_type,
                                   kafka_group_metadata(g, &g->members[i]), &arena, &s));
        take_places(&listed[i], s.owned_partitions.items, s.owned_partitions.n);
    }
    for (size_t topic = 0; topic < TOPICS; topic++)
        for (size_t index = 0, to = 0; index < w.sizes[topic]; to = ++index % g->n) {
            uint64_t key = consumer_partition_key(topic, index);
            bool is_free = true;
            for (size_t i = 0; i < g->n; i++) is_free &= i == to || !owns(&listed[i], key);
            if (is_free) shares[to].owned[shares[to].n_owned++] = key;
        }
    for (size_t i = 0; i < g->n; i++) {
        struct places p;
        list_places(&shares[i], &p);
        buffer_append(&bytes[i], (uint8_t[2]){0}, 2);
        kafka_encode(&kafka_classic_assignment_type, 0,
                     &(struct kafka_classic_assignment){{p.topics, TOPICS}, {0}}, &bytes[i]);
        all[i] = (struct kafka_named_bytes){{0}, slice_of(&bytes[i])};
        for (struct client *c = w.clients; c < w.clients + N; c++)
            if (slice_is(g->members[i].stored.id, c->id)) all[i].name = slice_of_text(c->id);
    }
    assert_false(kafka_group_assign(g, all, g->n, w.now_ms));
    for (size_t i = 0; i < N; i++) buffer_free(&bytes[i]);
    kafka_arena_free(&arena);
}

static void take_assignment(struct client *c, struct slice bytes, struct kafka_arena *arena) {
    const struct client old = *c;
    struct kafka_classic_assignment a = {0};
    assert_true(!bytes.size_bytes ||
                classic_decode(&kafka_classic_assignment_type, bytes, arena, &a));
    take_places(c, a.assigned_partitions.items, a.assigned_partitions.n);
    for (size_t i = 0; i < old.n_owned; i++)
        if (!owns(c, old.owned[i])) c->owned[c->n_owned + c->n_revoked++] = old.owned[i];
    c->n_owned += c->n_revoked;
    c->phase = c->n_revoked ? JOINS : READS;
}

/* Sends a SyncGroup or a Heartbeat. */
static void send_other(struct client *c) {
    struct kafka_arena arena = {.limit_bytes = 1 << 20};
    struct named_group *g = group();
    struct slice id = slice_of_text(c->id), none = {0};
    struct group_consumer *seat;
    struct group_member *m;
    struct buffer b = {0};
    bool syncs = c->phase == SYNCS, is_classic = group_is_classic(g);
    assert_false(is_classic ? kafka_group_hear(&g->group, id, none, c->epoch, w.now_ms, &m)
                            : mixed_group_hear(&g->consumers, id, none, c->epoch, w.now_ms, &seat));
    if (is_classic ? g->group.state == GROUP_PREPARING
                   : (syncs ? mixed_group_sync : mixed_group_beat)(&g->consumers, seat, w.now_ms))
        c->phase = JOINS;
    if (c->phase == READS && c->watched_version && c->watched_version <= w.version)
        c->phase = JOINS;
    if (c->phase == SYNCS && is_classic) {
        if (g->group.state == GROUP_COMPLETING && m == g->group.members) lead(&g->group);
        if (g->group.state == GROUP_STABLE) take_assignment(c, m->stored.assignment, &arena);
    } else if (c->phase == SYNCS) {
        const struct kafka_stored_consumer s = consumer_group_describe(&g->consumers, seat, &arena);
        assignment_encode(&s, PARTITION_ASSIGNED, &b);
        take_assignment(c, slice_of(&b), &arena);
    }
    buffer_free(&b);
    kafka_arena_free(&arena);
}

/* Commits some of the queued records, and then loads them. No request that waits survives that. */
static void fail_over(void) {
    commit(draw(6));
    elect();
    for (struct client *c = w.clients; c < w.clients + N; c++)
        if (c->phase == WAITS) c->phase = JOINS;
}

static size_t count_partitions(const void *user, struct slice name) {
    return find_topic(user, name, &(uint64_t){0});
}

static void step(struct client *c, bool fails) {
    if (c->kind == OF_KIP_848) {
        if (fails) (void)send_beat(c, c->epoch), fail_over();
        if (!fails) (void)beat(c);
        return;
    }
    c->n_owned -= c->phase == JOINS ? c->n_revoked : 0;
    if (c->phase == JOINS) c->n_revoked = 0;
    if (c->phase == JOINS && c->kind == EAGER) c->n_owned = 0;
    const struct client old = *c;
    (c->phase == JOINS ? send_join : c->phase == WAITS ? await_join : send_other)(c);
    struct named_group *g = group();
    kafka_group_review(&g->group, count_partitions, NULL, w.now_ms);
    if (g->consumers.n_classic)
        consumer_group_review(
            &g->consumers, &(struct topic_catalog){find_topic, NULL, w.version, false}, w.now_ms);
    group_table_note_consumers(&w.all->groups, g, w.now_ms);
    if (fails) *c = old, c->phase = JOINS, fail_over();
    commit(UINT64_MAX);
    (void)count_owned();
}

/* Replaces a client by one of that kind. A static one keeps its place. */
static void restart(struct client *c, unsigned kind) {
    c->n_owned = c->n_revoked = 0;
    for (bool fails = true; fails; (fails = draw(2)) ? fail_over() : commit(UINT64_MAX)) {
        struct named_group *g = group();
        struct group_consumer *m;
        struct slice id = slice_of_text(c->id), none = {0};
        if (c->kind == OF_KIP_848)
            (void)try_beat(c, *c->instance ? EPOCH_PAUSES : EPOCH_LEAVES, &m);
        else if (!*c->instance && kafka_group_leave(&g->group, id, none, w.now_ms) &&
                 !consumer_group_find(&g->consumers, id, none, &m))
            consumer_group_remove(&g->consumers, m);
        g->group.is_dirty = true; /* during a rebalance, only its session would end the member */
        group_table_note_consumers(&w.all->groups, g, w.now_ms);
    }
    *c = (struct client){{c->id[0]}, {c->instance[0]}, ALL_TOPICS, .kind = kind};
    (void)snprintf(c->id + 1, sizeof c->id - 1, "%u", (unsigned)draw(1000000));
}

static void settle_mixed(void) {
    bool is_classic = true;
    size_t n_read = 0;
    for (size_t i = 0; i < (size_t)30 * N; i++) step(&w.clients[i % N], false);
    for (const struct client *c = w.clients; c < w.clients + N; c++) {
        is_classic &= c->kind != OF_KIP_848;
        for (size_t i = 0; i < c->n_owned; i++)
            n_read += (uint16_t)c->owned[i] < w.sizes[(c->owned[i] >> 16) % TOPICS];
    }
    assert_int_equal(n_read, w.sizes[0] + w.sizes[1] + w.sizes[2]);
    assert_int_equal(group_is_classic(group()), is_classic);
    assert_int_equal(group_state_of(group()), GROUP_STABLE);
}

static void both_protocols_read_each_partition_once(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 150; seed++) {
        begin(seed, seed % 4 ? ASSIGNOR_UNIFORM : ASSIGNOR_RANGE);
        for (size_t i = 0; i < N; i++) w.clients[i].kind = EAGER + (unsigned)draw(2);
        for (int round = 0; round < 6; round++) {
            for (uint64_t left = draw(150); left > 0; left--) {
                uint64_t what = draw(40), topic = draw(TOPICS);
                /* Mostly one client changes between the protocols, and so the group does. */
                if (what < 3) restart(&w.clients[seed % 2], (unsigned)draw(3));
                if (what == 3) restart(&w.clients[draw(N)], (unsigned)(draw(9) + 3) / 4 % 3);
                if (what == 4) w.sizes[topic] += w.sizes[topic] < PARTITIONS, w.version++;
                if (what == 5 && !draw(4))
                    w.ids[topic] += TOPICS, w.sizes[topic] = draw(PARTITIONS), w.version++;
                step(&w.clients[draw(N)], draw(10) == 0);
            }
            settle_mixed();
            elect();
            settle_mixed();
            assert_int_equal(journal_mark(&w.all->journal), 0);
        }
        end();
    }
}

static void a_classic_member_that_does_not_join_again_is_removed(void **state) {
    (void)state;
    begin(1, ASSIGNOR_UNIFORM);
    struct client *c = &w.clients[2];
    c->kind = EAGER;
    for (int i = 0; i < 3; i++) step(c, false);
    (void)beat(&w.clients[0]);
    struct group_consumer *m = group()->consumers.seats;
    m->stored.rebalance_ms = REBALANCE_MS;
    for (size_t n = 2; n > 0; n--) {
        assert_int_equal(mixed_group_beat(&group()->consumers, m, w.now_ms),
                         KAFKA_REBALANCE_IN_PROGRESS);
        assert_int_equal(members_after(REBALANCE_MS / 2), n);
    }
    c->n_owned = 0;
    (void)settle(1);
    end();
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_members_never_share_a_partition),
        cmocka_unit_test(both_protocols_read_each_partition_once),
        cmocka_unit_test(a_classic_member_that_does_not_join_again_is_removed),
        cmocka_unit_test(uniform_moves_only_the_share_of_the_member_that_joins_or_leaves),
        cmocka_unit_test(range_divides_equal_topics_equally),
        cmocka_unit_test(an_election_restarts_sessions_and_revocations),
        cmocka_unit_test(another_cluster_and_the_last_epoch_empty_a_group)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
