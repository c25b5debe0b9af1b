/* Tests what a member reads from others during a repair or a copy: the messages of Peer.Blocks and
 * of a seed, the prefixes in them, the blocks for a hole, and files of runs without an index. */
#include <lz4.h>

#include "fuzz.h"
#include "runs/mend.h"
#include "runs/remains.h"
#include "state/entries/prefixes.h"
#include "wire/peers/repair.h"
#include "wire/peers/seed.h"

static struct slice slice_of(const struct buffer *b) {
    return (struct slice){b->data, b->size_bytes};
}

static void check_prefixes(struct slice bytes) {
    struct prefixes p = {0};
    struct buffer again = {0};
    if (prefixes_decode(bytes, &p)) {
        prefixes_encode(&p, &again);
        CHECK(slice_compare(slice_of(&again), bytes) == 0);
        for (size_t i = 0; i < p.n; i++) CHECK(prefixes_find(&p, p.items[i].id) == &p.items[i]);
    }
    prefixes_free(&p);
    buffer_free(&again);
}

static void decode_messages(struct slice bytes) {
    struct blocks_request blocks, same;
    struct seed_request request;
    struct seed_reply reply;
    struct seed_sum sum = {0};
    struct buffer again = {0};
    check_prefixes(bytes);
    if (seed_decode_request(bytes.data, bytes.size_bytes, &request))
        check_prefixes(request.prefixes);
    if (seed_decode_reply(bytes.data, bytes.size_bytes, &reply))
        for (struct store_op entry; seed_next_entry(&reply.entries, &entry, &sum);)
            CHECK(entry.key.size_bytes + entry.value.size_bytes < bytes.size_bytes);
    if (blocks_decode_request(bytes.data, bytes.size_bytes, &blocks)) {
        blocks_encode_request(&again, &blocks);
        CHECK(blocks_decode_request(again.data, again.size_bytes, &same));
        CHECK(memcmp(&blocks, &same, sizeof same) == 0);
    }
    buffer_free(&again);
}

/* Appends a valid block with one record, whose mark is `before`. Returns its header. */
static struct block_header add_block(struct buffer *items, const char *log, uint64_t seq,
                                     struct log_mark before) {
    struct block_builder b;
    struct block_header h = {.first_seq = seq, .term = 1};
    struct buffer value = {0};
    block_begin(&b);
    CHECK(!block_add(&b, REPLOG_OP_PUT, (struct slice){0}, slice_of_text("value"), NULL));
    if (log) block_set_log(&b, slice_of_text(log));
    struct blob *block = block_finish(&b, &h.n_records, &h.flags);
    h.length = (uint32_t)block->size_bytes;
    (void)block_seal(block->data, &h);
    buffer_u64(&value, before.bytes);
    buffer_u64(&value, before.records);
    buffer_append(&value, block->data, block->size_bytes);
    run_item_append(items, &(struct run_item){seq, before.data_seq, slice_of(&value)});
    blob_unref(block);
    block_builder_free(&b);
    buffer_free(&value);
    return h;
}

/* Offers the blocks of a gap, but omits some. The rest of the input then changes their bytes. */
static void fill_gap(struct fuzz *f) {
    const uint8_t n = 1 + fuzz_u8(f) % 8, omitted = fuzz_u8(f) % (1u << n);
    struct hole h = {
        .from_seq = 1, .to_seq = n, .next_seq = 1, .has_before = true, .has_after = true};
    struct buffer all = {0}, offered = {0};
    for (uint64_t seq = 1; seq <= n; seq++) {
        if (!(omitted >> (seq - 1) & 1)) (void)add_block(&offered, NULL, seq, h.after);
        const struct block_header header = add_block(&all, NULL, seq, h.after);
        log_mark_add(&h.after, log_mark_of(&header));
    }
    const bool is_changed = f->left > 0;
    while (f->left > 0 && offered.size_bytes) {
        size_t at = fuzz_u16(f) % offered.size_bytes;
        offered.data[at] = fuzz_u8(f);
    }
    uint8_t *exact = fuzz_exact(offered.data, offered.size_bytes);
    (void)hole_take(&h, (struct slice){exact, offered.size_bytes}, NULL);
    /* A source may fill the end of a gap. The blocks must follow each other up to there. */
    const bool has_end = (omitted & (omitted + 1)) == 0 && offered.size_bytes;
    CHECK(is_changed || hole_is_ready(&h) == has_end);
    CHECK(!hole_is_ready(&h) ||
          h.items.size_bytes * h.after.bytes == all.size_bytes * (h.after.bytes - h.begin.bytes));
    free(exact);
    buffer_free(&h.items);
    buffer_free(&offered);
    buffer_free(&all);
}

static replog_status count_blocks(void *n, struct slice items, replog_error *err) {
    struct block_header h;
    for (struct run_item item; items.size_bytes; ++*(unsigned *)n) {
        CHECK(run_item_take(&items, &item));
        CHECK(!block_check_stored(item.value.data + HISTORY_MARK_BYTES,
                                  item.value.size_bytes - HISTORY_MARK_BYTES, &h, err));
    }
    return REPLOG_OK;
}

/* Searches a plain and a compressed run, whose bytes the input changes. A changed byte costs at
 * most one of them. */
static void search_runs(struct fuzz *f) {
    const unsigned n = 1 + fuzz_u8(f) % 8;
    struct buffer run = {0};
    struct log_mark mark = {0};
    uint8_t pages[2 * RUN_PAGE_BYTES] = {0};
    unsigned n_found = 0, n_changes = 0;
    for (uint64_t seq = 1; seq <= n; seq++) {
        const struct block_header header = add_block(&run, "a", seq, mark);
        log_mark_add(&mark, log_mark_of(&header));
    }
    memcpy(pages, run.data, run.size_bytes);
    CHECK(LZ4_compress_default((char *)run.data, (char *)pages + RUN_PAGE_BYTES,
                               (int)run.size_bytes, RUN_PAGE_BYTES));
    for (; f->left > 0; n_changes++) {
        size_t at = fuzz_u16(f);
        pages[(at & 1) * RUN_PAGE_BYTES + at / 2 % run.size_bytes] = fuzz_u8(f);
    }
    CHECK(!remains_parse((struct slice){pages, sizeof pages}, count_blocks, &n_found, NULL));
    CHECK(n_changes ? n_found + n * n_changes >= 2 * n : n_found == 2 * n);
    buffer_free(&run);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    decode_messages((struct slice){data, size_bytes});
    fill_gap(&(struct fuzz){data, size_bytes});
    search_runs(&(struct fuzz){data, size_bytes});
    CHECK(!remains_parse((struct slice){data, size_bytes}, count_blocks, &(unsigned){0}, NULL));
    return 0;
}
