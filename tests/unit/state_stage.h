/* state_stage.h: a WAL, an applier and a store, for the tests of named logs. */
#ifndef TESTS_UNIT_STATE_STAGE_H
#define TESTS_UNIT_STATE_STAGE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "state/apply.h"
#include "state/searches/carry_gather.h"
#include "state/searches/trim_points.h"
#include "store_mem.h"
#include "wal_world.h"
#include "wire/peers/seed.h"

struct stage {
    struct world *w;
    struct store *store;
    struct applier *applier;
};

static inline int setup(void **state) {
    struct stage *s = *state = calloc(1, sizeof *s);
    s->w = world_new();
    s->store = store_mem_new();
    world_ok(s->w, world_open(s->w));
    return (int)apply_open(s->w->wal, s->store, 0, &s->applier, NULL);
}

static inline uint64_t apply_all(struct stage *s, struct applier *applier, size_t step_bytes) {
    uint64_t applied = 0, last = wal_tail(s->w->wal).seq;
    while (applied < last)
        world_ok(s->w, apply_step(applier, last, step_bytes, &applied, &s->w->err));
    return last;
}

static inline struct seed_sum sum_of(struct store *store) {
    struct seed_sum sum = {0};
    struct buffer entries = {0};
    struct store_scan *scan;
    struct store_op entry;
    uint64_t seq;
    assert_int_equal(store->ops->scan_open(store, NULL, &scan, &seq, NULL), REPLOG_OK);
    while (store->ops->scan_next(scan, &entry, NULL) == REPLOG_OK)
        seed_add_entry(&entries, &entry, &sum);
    store->ops->scan_close(scan);
    buffer_free(&entries);
    return sum;
}

/* Checks after every test that the store is the same if the log is applied in one step, and if
 * the applier is opened again after each block. */
static inline int teardown(void **state) {
    struct stage *s = *state;
    for (int is_stepwise = 0; is_stepwise < 2; is_stepwise++) {
        struct store *other = store_mem_new();
        for (uint64_t applied = 0, last = apply_seq(s->applier); applied < last;) {
            struct applier *applier;
            assert_int_equal(apply_open(s->w->wal, other, 0, &applier, NULL), REPLOG_OK);
            assert_int_equal(apply_step(applier, last, is_stepwise ? 1 : SIZE_MAX, &applied, NULL),
                             REPLOG_OK);
            apply_close(applier);
        }
        assert_int_equal(sum_of(other).hash, sum_of(s->store).hash);
        store_close(other);
    }
    apply_close(s->applier);
    store_close(s->store);
    world_free(s->w);
    free(s);
    return 0;
}

/* ---- Blocks. A log NULL is the default log. Each function applies its block, and returns the last
 * seq of that. */

static inline uint64_t add(struct stage *s, const char *log, struct block_builder *b) {
    struct wal_pos prev = wal_tail(s->w->wal);
    struct block_header h = {.first_seq = prev.seq + 1,
                             .term = 1,
                             .timestamp_us = 1000 * (prev.seq + 1),
                             .prev_chain = prev.chain};
    if (log) block_set_log(b, slice_of_text(log));
    struct blob *blob = block_finish(b, &h.n_records, &h.flags);
    h.length = (uint32_t)blob->size_bytes;
    block_seal(blob->data, &h);
    world_ok(s->w, wal_append(s->w->wal, &(struct slice){blob->data, blob->size_bytes}, 1, NULL,
                              &s->w->err));
    blob_unref(blob);
    return apply_all(s, s->applier, SIZE_MAX);
}

static inline uint64_t put(struct stage *s, const char *log, unsigned n, size_t value_bytes) {
    static const uint8_t zeros[4096];
    struct block_builder b;
    block_begin(&b);
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(block_add(&b, REPLOG_OP_PUT, slice_of_text("k"),
                                   (struct slice){zeros, value_bytes}, NULL),
                         REPLOG_OK);
    if (n > 1) block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    return add(s, log, &b);
}

static inline uint64_t control(struct stage *s, const char *log, replog_op op, const void *value,
                               size_t size_bytes) {
    struct block_builder b;
    block_begin(&b);
    block_add_control(&b, op, (struct slice){value, size_bytes});
    return add(s, log, &b);
}

static inline uint64_t change(struct stage *s, const char *log, struct log_record record) {
    uint8_t value[LOG_RECORD_MAX_BYTES];
    return control(s, log, REPLOG_OP_LOG, value, log_record_encode(&record, value));
}

static inline uint64_t create(struct stage *s, const char *log) {
    return change(s, log, (struct log_record){.change = LOG_CREATE});
}

static inline void hold(struct stage *s, const char *log, uint64_t next_seq) {
    struct buffer value = {0};
    consumer_record_encode(
        &(struct consumer_record){CONSUMER_CREATE,
                                  {.name = "c", .next_seq = next_seq, .holds = true}},
        &value);
    control(s, log, REPLOG_OP_CONSUMER, value.data, value.size_bytes);
    buffer_free(&value);
}

/* ---- Reads */

static inline struct log_state state_of(struct stage *s, const char *log) {
    struct log_state state;
    world_ok(s->w, history_find_log(s->store, slice_of_text(log), &state, &s->w->err));
    return state;
}

static inline struct history_place find(struct stage *s, const char *log, enum history_measure by,
                                        uint64_t limit) {
    struct log_state state = state_of(s, log);
    struct history_place place;
    world_ok(s->w, history_find(s->store, &state, by, limit, &place, &s->w->err));
    return place;
}

/* Counts the entries themselves, so also those that should have been deleted. */
static inline unsigned count_blocks(struct stage *s, uint64_t id) {
    struct store_range blocks = {slice_of_text("r"), slice_of_text("s"), .is_of_logs = true};
    struct history_block block;
    struct store_scan *scan;
    struct store_op entry;
    uint64_t seq;
    unsigned n = 0;
    world_ok(s->w, s->store->ops->scan_open(s->store, &blocks, &scan, &seq, &s->w->err));
    while (s->store->ops->scan_next(scan, &entry, NULL) == REPLOG_OK) {
        world_ok(s->w, history_decode_block(&entry, &block, &s->w->err));
        n += block.log_id == id;
    }
    s->store->ops->scan_close(scan);
    return n;
}

static inline struct log_record trim_at(uint64_t id, struct history_place place) {
    return (struct log_record){
        .change = LOG_TRIM, .id = id, .seq = place.seq, .mark = place.before};
}

#endif
