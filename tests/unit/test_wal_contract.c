/* The contract of replog/wal.h, one test for each clause. The program under test keeps accounts in
 * a store of its own. In a crash, the store loses all changes that were not made durable. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "disk_mem.h"
#include "wal/library/standalone.h"

enum { ACCOUNTS = 4, ROUNDS = 9, VALUE_BYTES = 9000 };

struct store {
    int64_t accounts[ACCOUNTS];
    uint64_t last_seq; /* of the last record that was applied */
};

struct program {
    struct disk_mem *mem;
    replog_wal *wal;
    struct store store, durable;
    int64_t deposits; /* acknowledged */
    int64_t pending;  /* the deposit that was not acknowledged */
    uint64_t truncated_upto;
    unsigned n_repeated; /* records that the durable store already had */
};

static replog_error failure;

#define assert_ok(call)                                                                            \
    do {                                                                                           \
        if (call) fail_msg("%s: %s", #call, failure.text);                                         \
    } while (0)

/* ---- The program */

/* The key of a record is the account. Its value is the balance, so that applying it again has no
 * effect. */
static replog_status apply(const replog_record *r, void *user) {
    struct program *p = user;
    assert_int_equal(r->key_bytes, 1);
    assert_true(r->seq > p->truncated_upto);
    if (r->seq <= p->durable.last_seq) p->n_repeated++;
    p->store.accounts[r->key[0]] = (int64_t)get_u64(r->value);
    p->store.last_seq = r->seq;
    return REPLOG_OK;
}

static replog_status start(struct program *p) {
    const replog_wal_options options = {.segment_bytes = 64 << 10};
    p->store = p->durable;
    replog_status status =
        wal_open_standalone(disk_mem_table(p->mem), "log", &options, &p->wal, &failure);
    return status ? status : replog_wal_replay(p->wal, p->durable.last_seq, apply, p, &failure);
}

static replog_write set_balance(uint8_t *account, uint8_t value[VALUE_BYTES], int64_t balance) {
    put_u64(value, (uint64_t)balance);
    return (replog_write){REPLOG_OP_PUT, account, 1, value, VALUE_BYTES};
}

static replog_status deposit(struct program *p, uint8_t account, int64_t amount) {
    static uint8_t value[VALUE_BYTES];
    int64_t balance = p->store.accounts[account] + amount;
    replog_write record = set_balance(&account, value, balance);
    uint64_t seq;
    p->pending = amount;
    replog_status status = replog_wal_append(p->wal, &record, &seq, &failure);
    if (status) return status;
    p->deposits += amount;
    p->pending = 0;
    p->store.accounts[account] = balance;
    p->store.last_seq = seq;
    return REPLOG_OK;
}

/* Changes two accounts in one batch. The sum of all accounts stays the same. */
static replog_status transfer(struct program *p, uint8_t from, uint8_t to, int64_t amount) {
    static uint8_t values[2][VALUE_BYTES];
    int64_t *accounts = p->store.accounts;
    replog_write records[2] = {set_balance(&from, values[0], accounts[from] - amount),
                               set_balance(&to, values[1], accounts[to] + amount)};
    uint64_t first_seq;
    replog_status status = replog_wal_append_batch(p->wal, records, 2, &first_seq, NULL, &failure);
    if (status) return status;
    accounts[from] -= amount;
    accounts[to] += amount;
    p->store.last_seq = first_seq + 1; /* not last_seq: the store never receives the COMMIT */
    return REPLOG_OK;
}

/* Makes the store durable, writes a checkpoint, and truncates the log. */
static replog_status save(struct program *p) {
    uint64_t seq;
    p->durable = p->store;
    replog_status status = replog_wal_checkpoint(p->wal, &seq, &failure);
    if (!status) status = replog_wal_truncate(p->wal, seq, false, NULL, &failure);
    if (!status) p->truncated_upto = seq;
    return status;
}

static replog_status work(struct program *p) {
    replog_status status = start(p);
    for (int i = 1; i <= ROUNDS && !status; i++) {
        uint8_t from = (uint8_t)(i % ACCOUNTS), to = (uint8_t)((i + 1) % ACCOUNTS);
        status = deposit(p, from, 100 * i);
        if (!status) status = transfer(p, from, to, 7 * i);
        if (!status && i % 3 == 0) status = save(p);
    }
    return status;
}

static int64_t sum(const struct store *store) {
    int64_t sum = 0;
    for (int i = 0; i < ACCOUNTS; i++) sum += store->accounts[i];
    return sum;
}

/* ---- Power cuts */

/* Runs the program again and again, each time with a power cut one disk call later, until it is not
 * interrupted anymore. After each cut, restarts it and calls `check`. */
static void cut_everywhere(void (*check)(struct program *p)) {
    bool is_interrupted = true;
    for (uint64_t cut = 1; is_interrupted; cut++) {
        for (int loss = DISK_LOSE_ALL; loss <= DISK_LOSE_RANDOM; loss++) {
            struct program p = {.mem = disk_mem_new(0)};
            disk_mem_cut_at(p.mem, cut);
            is_interrupted = work(&p) != REPLOG_OK;
            disk_mem_crash(p.mem, (enum disk_mem_loss)loss, cut);
            replog_wal_close(p.wal, NULL);
            p.wal = NULL;
            assert_ok(start(&p));
            check(&p);
            assert_ok(replog_wal_close(p.wal, &failure));
            disk_mem_free(p.mem);
        }
    }
}

/* ---- The clauses */

static void check_sum(struct program *p) {
    int64_t found = sum(&p->store);
    if (found != p->deposits && found != p->deposits + p->pending)
        fail_msg("the accounts have %d, deposits were %d", (int)found, (int)p->deposits);
}

/* If one record of a transfer came back without the other, the sum would be wrong. */
static void a_batch_without_its_commit_is_discarded(void **state) {
    (void)state;
    cut_everywhere(check_sum);
}

/* The program replays the log after the last record of its store. The COMMIT and the CHECKPOINT
 * after that record were truncated, too, but the store needs neither, so replay must succeed. */
static void replay_succeeds_after_checkpoint_and_truncation(void **state) {
    (void)state;
    struct program p = {.mem = disk_mem_new(0)};
    assert_ok(start(&p));
    assert_ok(deposit(&p, 0, 100));
    replog_error err;
    assert_int_equal(replog_wal_truncate(p.wal, 1, false, NULL, &err), REPLOG_FAILED_PRECONDITION);
    for (int i = 0; i < 40; i++) {
        if (i % 2) assert_ok(transfer(&p, 0, 1, 1));
        for (int n = 0; n < i; n += 7) assert_ok(save(&p));
        assert_ok(replog_wal_close(p.wal, &failure));
        assert_ok(start(&p));
        assert_int_equal(sum(&p.store), 100);
    }
    assert_int_equal(p.n_repeated, 0);
    assert_ok(replog_wal_close(p.wal, &failure));
    disk_mem_free(p.mem);
}

static unsigned n_repeated;

static void check_data(struct program *p) {
    check_sum(p);
    n_repeated += p->store.last_seq > p->durable.last_seq;
}

static void a_crash_at_any_step_costs_repeated_work_but_no_data(void **state) {
    (void)state;
    cut_everywhere(check_data);
    assert_true(n_repeated > 0);
}

static replog_status check_seq(const replog_record *r, void *user) {
    const struct program *p = user;
    assert_true(r->seq > p->truncated_upto);
    return REPLOG_OK;
}

static void check_first_seq(struct program *p) {
    assert_ok(replog_wal_iterate(p->wal, 0, check_seq, p, &failure));
    replog_error err;
    if (p->truncated_upto)
        assert_int_equal(replog_wal_iterate(p->wal, p->truncated_upto, check_seq, p, &err),
                         REPLOG_OUT_OF_RANGE);
    if (p->truncated_upto > 4) /* there were deposits */
        assert_int_equal(replog_wal_replay(p->wal, 0, check_seq, p, &err), REPLOG_OUT_OF_RANGE);
}

static void nothing_truncated_comes_back(void **state) {
    (void)state;
    cut_everywhere(check_first_seq);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_batch_without_its_commit_is_discarded),
        cmocka_unit_test(replay_succeeds_after_checkpoint_and_truncation),
        cmocka_unit_test(a_crash_at_any_step_costs_repeated_work_but_no_data),
        cmocka_unit_test(nothing_truncated_comes_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
