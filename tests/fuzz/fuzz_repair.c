/* Tests what a member reads from others during a repair or a copy: the messages of Peer.Blocks and
 * of a seed, the prefixes in them, and the blocks for a hole. */
#include "fuzz.h"
#include "runs/mend.h"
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
static struct block_header add_block(struct buffer *items, uint64_t seq, struct log_mark before) {
    struct block_builder b;
    struct block_header h = {.first_seq = seq, .term = 1};
    struct buffer value = {0};
    block_begin(&b);
    CHECK(!block_add(&b, REPLOG_OP_PUT, (struct slice){0}, slice_of_text("value"), NULL));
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
        if (!(omitted >> (seq - 1) & 1)) (void)add_block(&offered, seq, h.after);
        const struct block_header header = add_block(&all, seq, h.after);
        log_mark_add(&h.after, log_mark_of(&header));
    }
    const bool is_changed = f->left > 0;
    while (f->left > 0 && offered.size_bytes) {
        size_t at = fuzz_u16(f) % offered.size_bytes;
        offered.data[at] = fuzz_u8(f);
    }
    uint8_t *exact = fuzz_exact(offered.data, offered.size_bytes);
    (void)hole_take(&h, (struct slice){exact, offered.size_bytes}, NULL);
    CHECK(is_changed || hole_is_ready(&h) == !omitted);
    CHECK(!hole_is_ready(&h) || h.items.size_bytes == all.size_bytes);
    free(exact);
    buffer_free(&h.items);
    buffer_free(&offered);
    buffer_free(&all);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    decode_messages((struct slice){data, size_bytes});
    fill_gap(&(struct fuzz){data, size_bytes});
    return 0;
}
