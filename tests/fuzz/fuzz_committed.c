/* Tests the reader of a broker's fetches (kafka/batches/committed.c). The input has the first
 * offset, the length of the range, three aborted transactions of two bytes, and the batches. These
 * get correct CRCs, unless the first offset is 255. */
#include <zlib.h>

#include "fuzz.h"
#include "kafka/batches/batch.h"
#include "kafka/batches/committed.h"

static void seal_all(uint8_t *at, size_t left) {
    for (size_t n; left > KAFKA_AT_MAGIC; at += n, left -= n) {
        n = KAFKA_AT_LEADER_EPOCH + (size_t)(uint32_t)kafka_get(at + KAFKA_AT_LENGTH, 4);
        if (n > left || n <= KAFKA_AT_MAGIC) return;
        if (at[KAFKA_AT_MAGIC] < 2)
            kafka_put(at + KAFKA_AT_LEADER_EPOCH, 4,
                      (int64_t)crc32_z(0, at + KAFKA_AT_MAGIC, n - KAFKA_AT_MAGIC));
        else if (n >= KAFKA_BATCH_HEADER_BYTES)
            kafka_batch_seal(at, n);
    }
}

struct trial {
    struct kafka_committed c;
    uint64_t next;
};

static void check_record(void *user, uint64_t offset, const struct kafka_record *r,
                         enum kafka_codec codec) {
    struct trial *t = user;
    CHECK(offset >= t->next && offset < t->c.end_offset && t->c.offset == offset + 1);
    CHECK(codec <= KAFKA_ZSTD && (r->extras.flags & EXTRA_TIME));
    CHECK((r->op == REPLOG_OP_DELETE) == (r->key.size_bytes && !r->value.data));
    free(fuzz_exact(r->key.data, r->key.size_bytes)); /* reads them */
    free(fuzz_exact(r->value.data, r->value.size_bytes));
    t->next = offset + 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct kafka_aborted_transaction aborted[3];
    if (size_bytes <= 8) return 0;
    for (size_t i = 0; i < 3; i++)
        aborted[i] = (struct kafka_aborted_transaction){data[2 + 2 * i], data[3 + 2 * i]};
    uint8_t *batches = fuzz_exact(data + 8, size_bytes - 8);
    if (data[0] != 255) seal_all(batches, size_bytes - 8);
    struct trial t = {{data[0], (uint64_t)data[0] + data[1], check_record, &t}, data[0]};
    struct kafka_fetched_partition fetched = {.aborted_transactions = {aborted, 3},
                                              .records = {batches, size_bytes - 8}};
    replog_status status = kafka_committed_visit(&t.c, &fetched, NULL);
    CHECK(t.c.offset >= t.next && t.c.offset <= t.c.end_offset);
    fuzz_accepted(!status && t.next > data[0]);
    free(batches);
    return 0;
}
