/* Tests the decoder of blocks (src/record/block.h) and the encoder of Read replies
 * (src/wire/read.h). Byte 0 determines whether the hash is corrected first. The rest is the block,
 * perhaps followed by more bytes.
 *
 * An accepted block must equal the one that the builder makes from its records. Its Read reply must
 * be a valid ReadReply. */
#include "base/hash.h"
#include "fuzz.h"
#include "replog.pb-c.h"
#include "record/config.h"
#include "record/control_record.h"
#include "wire/read.h"

static void rebuild(const uint8_t *bytes, const struct block_header *h) {
    struct block_builder b;
    struct block_walk at = {0};
    replog_record r;
    replog_error err;
    uint32_t n = 0;
    block_begin(&b);
    b.may_be_large = h->flags & BLOCK_LARGE;
    b.flags |= h->flags & BLOCK_LARGE; /* the flag permits large records, and needs none */
    while (block_next(bytes, h, &at, &r)) {
        struct slice key = {r.key, r.key_bytes}, value = {r.value, r.value_bytes};
        struct extras extras = block_extras_of(&r);
        CHECK(r.seq == h->first_seq + n++ && r.term == h->term);
        if (r.op == REPLOG_OP_PUT || r.op == REPLOG_OP_DELETE)
            CHECK(block_add_with(&b, r.op, key, value, &extras, &err) == REPLOG_OK);
        else
            block_add_control(&b, r.op, value);
    }
    CHECK(n == h->n_records && at.offset <= h->length);
    if (h->flags & BLOCK_PARTS) {
        struct cursor table = block_table_of(bytes, h);
        block_add_bytes(&b, (struct slice){table.data, table.size_bytes + 2}, 0, BLOCK_PARTS);
    }
    if (h->flags & BLOCK_JOB) {
        struct block_job job = block_job_of(bytes, h->length, h->flags);
        block_set_job(&b, &job);
    }
    if (h->flags & BLOCK_LOG) block_set_log(&b, block_log_name(bytes, h->length));
    struct block_header again = *h;
    struct blob *blob = block_finish(&b, &again.n_records, &again.flags);
    CHECK(blob && blob->size_bytes == h->length && again.n_records == h->n_records);
    CHECK(again.flags == h->flags && block_seal(blob->data, &again) == h->hash);
    CHECK(memcmp(blob->data, bytes, h->length) == 0);
    blob_unref(blob);
}

static void tell(const uint8_t *bytes, const struct block_header *h, uint8_t flags) {
    struct buffer out = {0};
    struct read_request ask = {.markers = flags & 2};
    uint64_t from = flags & 4 ? h->first_seq + 1 : 0;
    size_t n = read_encode_block(&out, bytes, h, 0, &ask, from, UINT64_MAX);
    CHECK(n <= h->n_records && (!ask.markers || from || n == h->n_records));
    Replog__V1__ReadReply *reply = replog__v1__read_reply__unpack(NULL, out.size_bytes, out.data);
    CHECK(reply && reply->n_records == n);
    for (size_t i = 0; i < n; i++)
        CHECK(reply->records[i]->seq >= from && reply->records[i]->seq <= block_last_seq(h));
    replog__v1__read_reply__free_unpacked(reply, NULL);
    buffer_free(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct fuzz f = {data, size_bytes};
    uint8_t flags = fuzz_u8(&f);
    uint8_t *bytes = fuzz_exact(f.data, f.left);
    struct block_header h = {0}, peeked = {0};
    replog_error err;
    if (flags & 1 && f.left >= BLOCK_HEADER_BYTES) {
        uint32_t length = get_u32(bytes + 16);
        if (length > 8 && length <= f.left) put_u64(bytes, hash64(bytes + 8, length - 8));
    }
    replog_status peek = block_peek(bytes, f.left, &peeked, &err);
    replog_status status = block_check(bytes, f.left, &h, &err);
    CHECK(status == REPLOG_OK || status == REPLOG_DATA_LOSS);
    if (status == REPLOG_OK) {
        CHECK(peek == REPLOG_OK && memcmp(&h, &peeked, sizeof h) == 0 && h.length <= f.left);
        if (!(h.flags & BLOCK_PACKED)) rebuild(bytes, &h);
        if (!(h.flags & BLOCK_PACKED)) tell(bytes, &h, flags);
    }
    free(bytes);
    fuzz_accepted(status == REPLOG_OK);
    return 0;
}
