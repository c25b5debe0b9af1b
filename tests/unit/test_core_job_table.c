/* Compares the table of jobs with a plain array, while seeded operations fill and empty both. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "core/jobs/job_table.h"

enum { MAX_JOBS = 6000, MAX_KEYS = 500 };

static struct item {
    uint64_t seq, key, due_ms;
    unsigned sets;
} items[MAX_JOBS];
static size_t n, n_opened; /* the new jobs follow the opened ones */
static uint64_t rng, now_ms, last_seq, n_keys;
static struct job_table table;

static uint64_t below(uint64_t limit) {
    return rng_next(&rng) % limit;
}

static uint64_t seq_of(const struct job *job) {
    return job ? job->state.seq : 0;
}

static struct job *job_at(size_t i) {
    struct job *job = job_table_find(&table, items[i].seq);
    assert_int_equal(seq_of(job), items[i].seq);
    return job;
}

static void add(void) {
    uint64_t key = below(n_keys);
    last_seq += 1 + below(3);
    items[n++] = (struct item){.seq = last_seq, .key = key};
    uint64_t hash = key ? rng_next(&key) | 1 : 0;
    (void)job_table_add(&table,
                        &(struct job_state){.seq = last_seq, .key_hash = hash, .stage = JOB_NEW});
}

static void open_next(void) {
    struct job *job = job_at(n_opened++);
    job->state.stage = JOB_PENDING;
    job_table_open(&table, job);
}

static void remove_at(size_t i) {
    uint64_t later_seq = 0;
    for (size_t k = i + 1; items[i].key && k < n_opened && !later_seq; k++)
        if (items[k].key == items[i].key) later_seq = items[k].seq;
    assert_int_equal(seq_of(job_table_remove(&table, job_at(i))), later_seq);
    assert_null(job_table_find(&table, items[i].seq));
    if (i < n_opened)
        n_opened--;
    else
        last_seq = items[i].seq - 1;
    memmove(&items[i], &items[i + 1], (--n - i) * sizeof *items);
}

static void change(size_t i) {
    items[i].sets = 0;
    for (unsigned set = 0; set < JOB_SETS; set++) /* from dense sets to nearly empty ones */
        if (below(2 + set * set) == 0) items[i].sets |= 1u << set;
    items[i].due_ms = below(2) ? now_ms + 1 + below(200) : 0;
    job_table_place(&table, job_at(i), items[i].sets);
    job_table_set_timer(&table, job_at(i), items[i].due_ms);
}

static void check_set(unsigned set) {
    size_t count = 0;
    const struct job *job = job_table_first(&table, set);
    for (size_t i = 0; i < n; i++) {
        if (!(items[i].sets >> set & 1)) continue;
        assert_int_equal(seq_of(job), items[i].seq);
        assert_ptr_equal(job_table_after(&table, set, items[i].seq - 1), job);
        job = job_table_after(&table, set, items[i].seq);
        count++;
    }
    assert_null(job);
    assert_int_equal(table.counts[set], count);
}

static void check_keys(void) {
    const struct job *last[MAX_KEYS] = {0};
    for (size_t i = 0; i < n_opened; i++) {
        const struct job *job = job_at(i), *earlier = last[items[i].key];
        assert_int_equal(job_is_blocked(job), earlier != NULL);
        if (earlier) assert_ptr_equal(job_table_later(&table, earlier), job);
        if (items[i].key) last[items[i].key] = job;
    }
    for (size_t key = 0; key < n_keys; key++)
        if (last[key]) assert_null(job_table_later(&table, last[key]));
}

static void check_timers(void) {
    size_t at = 0;
    now_ms += below(10);
    for (size_t i = 0; i < n; i++) {
        if (!items[i].due_ms || items[i].due_ms > now_ms) continue;
        assert_ptr_equal(job_table_next_due(&table, now_ms, &at), job_at(i));
        change(i);
    }
    assert_null(job_table_next_due(&table, now_ms, &at));
    assert_true(table.due_ms > now_ms);
    for (size_t i = 0; i < n; i++) assert_true(!items[i].due_ms || table.due_ms <= items[i].due_ms);
}

static void go_to_size(size_t size) {
    while (n != size) {
        if (n < MAX_JOBS && below(4) < (n < size ? 3 : 1))
            add();
        else if (n > 0)
            remove_at(n_opened && below(4) ? below(n_opened) : n - 1);
        if (n_opened < n && below(4)) open_next();
        if (n > 0) change(below(n));
        if (below(1 + n / 16)) continue;
        job_table_fit(&table, 0);
        assert_true(table.capacity <= max_u64(4096, 4 * n + 3));
        check_timers();
        check_set((unsigned)below(JOB_SETS));
        check_keys();
    }
}

static void the_table_agrees_with_an_array(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        rng = seed;
        n_keys = 1 + below(seed % 2 ? MAX_KEYS : 8);
        for (int round = 0; round < 4; round++) go_to_size(below(300));
        if (seed <= 2) go_to_size(MAX_JOBS);
        go_to_size(0);
        job_table_fit(&table, 0);
        assert_true(table.capacity <= 64);
        job_table_free(&table);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_table_agrees_with_an_array),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
