/* Compares an append with the earlier append that has its number, by their hashes. */
#include "core/requests/retries.h"

#include "base/hash.h"

uint64_t retries_content(const struct core_append *a) {
    const struct blob *block = a->block;
    uint64_t hash =
        hash128(block->data + BLOCK_HEADER_BYTES, block->size_bytes - BLOCK_HEADER_BYTES, 0).low;
    for (uint32_t i = 0; i < a->n_conditions; i++) {
        const struct core_condition *condition = &a->conditions[i];
        hash = hash128(condition->key.data, condition->key.size_bytes, hash + condition->seq).low;
        if (condition->log.size_bytes)
            hash = hash128(condition->log.data, condition->log.size_bytes, hash).low;
    }
    return hash | 1;
}

/* Returns a hash of the keys and values in a block that does not depend on their order. */
static uint64_t sum_records(const uint8_t *bytes, const struct block_header *h) {
    uint64_t sum = 0;
    replog_record r;
    for (struct block_walk at = {0}; block_next(bytes, h, &at, &r);)
        if (r.op != REPLOG_OP_COMMIT)
            sum += hash128(r.value, r.value_bytes, hash128(r.key, r.key_bytes, r.op).low).low;
    return sum;
}

/* Finds the header of the block that begins at seq, in memory or on disk. Also sets *sum to its
 * sum_records, unless `sum` is NULL or the block is packed. */
static replog_status find_block(const struct tail *tail, struct wal *wal, uint64_t seq,
                                struct block_header *h, uint64_t *sum) {
    struct blob_slice blocks = {0};
    struct wal_reader *reader = NULL;
    const uint8_t *bytes = NULL;
    replog_status status;
    if (tail_slice(tail, seq, UINT64_MAX, 1, &blocks, &(uint64_t){0})) {
        bytes = blocks.blob->data + blocks.offset;
        status = block_peek(bytes, blocks.size_bytes, h, NULL);
    } else {
        status = wal_reader_open(wal, seq, &reader, NULL);
        if (status == REPLOG_OK) status = wal_reader_next(reader, UINT64_MAX, h, &bytes, NULL);
    }
    if (status == REPLOG_OK && sum && !(h->flags & BLOCK_PACKED)) *sum = sum_records(bytes, h);
    blob_unref(blocks.blob);
    wal_reader_close(reader);
    return status;
}

static replog_status verdict(bool is_same) {
    return is_same ? REPLOG_OK : REPLOG_ALREADY_EXISTS;
}

static replog_status compare_exactly(const struct tail *tail, struct wal *wal,
                                     const struct core_append *a,
                                     const struct session_answer *before,
                                     const struct rejected_record *rejected) {
    struct session_proof proof = before->proof;
    struct block_header h;
    if (rejected->condition)
        return verdict(proof.hash ? proof.hash == retries_content(a)
                                  : rejected->condition <= a->n_conditions);
    if (before->last_seq - before->first_seq + 1 != a->n_records) return REPLOG_ALREADY_EXISTS;
    if (!proof.hash) {
        replog_status status = find_block(tail, wal, before->first_seq, &h, NULL);
        if (status) return before->first_seq < wal_first_seq(wal) ? REPLOG_OK : status;
        proof = session_proof_of(&h);
    }
    h = (struct block_header){.length = (uint32_t)a->block->size_bytes,
                              .n_records = a->n_records,
                              .flags = a->flags,
                              .first_seq = before->first_seq,
                              .term = before->term,
                              .timestamp_us = proof.timestamp_us,
                              .session = a->session,
                              .session_seq = a->number,
                              .acked_below = proof.acked_below,
                              .prev_chain = proof.prev_chain};
    return verdict(block_seal(a->block->data, &h) == proof.hash ||
                   block_content(a->block) == proof.hash);
}

replog_status retries_compare(const struct tail *tail, struct wal *wal, const struct core_append *a,
                              const struct session_answer *before,
                              const struct rejected_record *rejected) {
    replog_status status = compare_exactly(tail, wal, a, before, rejected);
    if (status != REPLOG_ALREADY_EXISTS || !a->naming || !a->naming->n_partitions) return status;
    if (rejected->condition) return REPLOG_OK; /* no record is acknowledged */
    struct block_header h = core_append_header(a);
    uint64_t sum = sum_records(a->block->data, &h), earlier_sum = sum;
    status = find_block(tail, wal, before->first_seq, &h, &earlier_sum);
    if (status) return before->first_seq < wal_first_seq(wal) ? REPLOG_OK : status;
    return verdict(sum == earlier_sum);
}
