/* Tests the index of times against a list of all blocks, with drawn histories from fixed seeds. */
#include "record/levels.h"
#include "runs/runs.h"
#include "state/entries/time_index.h"
#include "state_stage.h"

enum { MAX_BLOCKS = 20000, SPAN_BYTES = 64 << 10 };

/* Each block has one record, so its index is its offset. */
static struct model {
    struct listed_block {
        uint64_t seq, bytes_before;
        int64_t time_ms;
    } blocks[MAX_BLOCKS];
    uint64_t n, rng;
    replog_error err;
} m;
#define OK(call) world_ok(&m, call)

static uint64_t draw(uint64_t low, uint64_t high) {
    return rng_between(&m.rng, low, high);
}

/* The times rise with some disorder. A few come from a wrong clock, or are missing. */
static int64_t draw_time(void) {
    uint64_t dice = draw(1, 200);
    return dice == 1 ? -1 : (int64_t)(100 * m.n + draw(0, dice == 2 ? 100000 : 300));
}

/* Checks a drawn search. Returns the bytes of the blocks that it has read, without the last block
 * of each stretch. */
static uint64_t check_search(struct store *store, const struct log_state *log) {
    int64_t time_ms = m.blocks[draw(0, m.n - 1)].time_ms;
    time_ms += time_ms < 0 || draw(0, 1);
    uint64_t offset = draw(log->dropped.records, draw(0, 1) ? m.n : log->dropped.records);
    uint64_t wanted = offset, bytes = 0;
    while (wanted < m.n && m.blocks[wanted].time_ms < time_ms) wanted++;
    for (struct time_stretch s; offset <= wanted; offset = s.end_offset) {
        OK(time_index_find(store, log, offset, time_ms, &s, &m.err));
        assert_true(s.end_offset > offset && s.seq >= log->first_seq);
        assert_true(wanted == m.n || s.seq <= m.blocks[wanted].seq);
        for (uint64_t i = min_u64(wanted, min_u64(s.end_offset, m.n) - 1);
             i > 0 && m.blocks[i - 1].seq >= s.seq; i--)
            bytes += m.blocks[i].bytes_before - m.blocks[i - 1].bytes_before;
    }
    return bytes;
}

/* Counts the entries of the index, and deletes each with that probability. */
static uint64_t thin_out(struct store *store, unsigned percent) {
    const struct store_range range = {slice_of_text("m"), slice_of_text("n"), .is_of_logs = true};
    struct store_scan *scan;
    uint64_t n = 0, seq;
    OK(store->ops->scan_open(store, &range, &scan, &seq, &m.err));
    for (struct store_op e; store->ops->scan_next(scan, &e, NULL) == REPLOG_OK; n++) {
        e.type = STORE_LOG_DELETE;
        if (draw(1, 100) <= percent) OK(store->ops->write(store, &e, 1, seq, &m.err));
    }
    store->ops->scan_close(scan);
    return n;
}

/* ---- Logs of many gigabytes, whose blocks are only headers */

static void grow(struct store_batch *b, struct named_log *log) {
    uint64_t most_bytes = m.n / 500 % 2 ? 3 << 20 : 20000;
    const struct block_header h = {.first_seq = log->state.last_seq + draw(1, 3),
                                   .n_records = 1,
                                   .length = 4096 * (uint32_t)draw(1, most_bytes / 4096)};
    m.blocks[m.n] = (struct listed_block){h.first_seq, log->state.end.bytes, draw_time()};
    time_index_add(b, log, &h, m.blocks[m.n++].time_ms);
    log_state_add(&log->state, h.first_seq, h.first_seq, log_mark_of(&h), 0);
}

static void drop(struct store_batch *b, struct log_state *log, uint64_t offset) {
    time_index_trim(b, log, m.blocks[offset].bytes_before);
    log->first_seq = m.blocks[offset].seq;
    log->dropped = (struct log_mark){.bytes = m.blocks[offset].bytes_before, .records = offset};
}

static void run_large_log(struct store *store, bool loses_entries) {
    struct named_log log = {.state.id = 1};
    struct store_batch b = {0};
    m.n = 0;
    m.rng = 1;
    time_index_begin(&b, &log.state);
    while (m.n < (loses_entries ? MAX_BLOCKS / 5 : MAX_BLOCKS)) {
        for (int i = 0; i < 20; i++) grow(&b, &log);
        if (draw(0, 1)) drop(&b, &log.state, log.state.dropped.records + draw(0, 19));
        OK(store_batch_write(&b, store, 1, &m.err));
        store_batch_clear(&b);
        if (loses_entries && draw(0, 9) == 0) {
            (void)thin_out(store, 3);
            log.applier.spans = (struct open_spans){0};
        }
        for (int i = 0; i < 3; i++)
            assert_true(check_search(store, &log.state) < 2 * (uint64_t)SPAN_BYTES ||
                        loses_entries);
    }
    drop(&b, &log.state, m.n - 1);
    OK(store_batch_write(&b, store, 1, &m.err));
    assert_in_range(thin_out(store, 0), 0, 1 + 2 * TIME_HEIGHTS);
    store_batch_free(&b);
    store_close(store);
}

static void a_search_reads_at_most_two_spans(void **state) {
    (void)state;
    run_large_log(store_mem_new(), false);
}

static void lost_entries_change_no_answer(void **state) {
    (void)state;
    run_large_log(store_mem_new(), true);
}

/* ---- Real blocks */

static void append(struct stage *s) {
    static const uint8_t zeros[16000];
    const struct extras e = {.flags = draw(0, 5) ? EXTRA_TIME : 0, .time_ms = draw_time() + 1};
    struct block_builder b;
    block_begin(&b);
    OK(block_add_with(&b, REPLOG_OP_PUT, (struct slice){0},
                      (struct slice){zeros, draw(0, sizeof zeros)}, &e, &m.err));
    uint64_t bytes = state_of(s, "a").end.bytes, seq = add(s, "a", &b);
    m.blocks[m.n++] = (struct listed_block){seq, bytes, e.flags ? e.time_ms : (int64_t)seq};
}

static void raise_level(struct stage *s) {
    struct buffer value = {0};
    config_encode(&(struct config){.level = LEVEL_PACKS}, &value);
    control(s, NULL, REPLOG_OP_CONFIG, value.data, value.size_bytes);
    buffer_free(&value);
}

static void ignore(void *user) {
    (void)user;
}

/* Starts a member, checks its store after each of some appends, and kills it. */
static void live(struct stage *s, const struct runs_options *options) {
    struct applier *applier;
    struct store *store;
    struct log_state log;
    OK(runs_open(options, &store, &m.err));
    OK(apply_open(options->wal, store, 0, &applier, &m.err));
    for (uint64_t n = draw(1, 12); n > 0; n--) {
        append(s);
        (void)apply_all(s, applier, SIZE_MAX);
        OK(history_find_log(store, slice_of_text("a"), &log, &m.err));
        for (int i = 0; i < 5; i++) (void)check_search(store, &log);
    }
    assert_int_equal(sum_of(store).hash, sum_of(s->store).hash);
    struct store *flushed = draw(0, 3) ? options->index : store;
    OK(flushed->ops->flush(flushed, &(uint64_t){0}, &m.err));
    apply_close(applier);
    store_close(store);
}

static void the_index_follows_old_blocks_and_outlasts_crashes(void **state) {
    for (uint64_t seed = 0; seed < 4; seed++) {
        (void)setup(state);
        struct stage *s = *state;
        struct disk_mem *disk = disk_mem_new(0);
        const struct runs_options options = {.index = store_mem_new(),
                                             .wal = s->w->wal,
                                             .disk = disk_mem_table(disk),
                                             .dir = ".",
                                             .buffer_bytes = 100000,
                                             .wake = ignore};
        uint64_t id = create(s, "a");
        m.n = 0;
        m.rng = seed;
        OK(wal_save_level(options.wal, LEVEL_RUNS, &m.err));
        for (uint64_t life = 0; life < 40; life++) {
            if (life == seed * seed) {
                assert_int_equal(thin_out(s->store, 0) + state_of(s, "a").time_bound, 0);
                raise_level(s);
            }
            live(s, &options);
            if (life % 8 == 7) change(s, "a", trim_at(id, find(s, "a", HISTORY_BY_COUNT, m.n / 4)));
        }
        assert_true(thin_out(s->store, 0) > 10);
        change(s, "a", (struct log_record){.change = LOG_DELETE, .id = id});
        assert_int_equal(thin_out(s->store, 0), 0);
        store_close(options.index);
        disk_mem_free(disk);
        (void)teardown(state);
    }
}

int main(int argc, char **argv) {
    if (argc > 1) cmocka_set_test_filter(argv[1]);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_search_reads_at_most_two_spans),
        cmocka_unit_test(lost_entries_change_no_answer),
        cmocka_unit_test(the_index_follows_old_blocks_and_outlasts_crashes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
