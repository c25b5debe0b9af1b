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

/* Finds the header of the block that begins at seq, in memory or on disk. */
static replog_status find_header(const struct tail *tail, struct wal *wal, uint64_t seq,
                                 struct block_header *h) {
    struct blob_slice blocks;
    struct wal_reader *reader = NULL;
    const uint8_t *bytes;
    uint64_t last_seq;
    if (tail_slice(tail, seq, UINT64_MAX, 1, &blocks, &last_seq)) {
        replog_status status =
            block_peek(blocks.blob->data + blocks.offset, blocks.size_bytes, h, NULL);
        blob_unref(blocks.blob);
        return status;
    }
    replog_status status = wal_reader_open(wal, seq, &reader, NULL);
    if (status == REPLOG_OK) status = wal_reader_next(reader, UINT64_MAX, h, &bytes, NULL);
    wal_reader_close(reader);
    return status;
}

static replog_status verdict(bool is_same) {
    return is_same ? REPLOG_OK : REPLOG_ALREADY_EXISTS;
}

replog_status retries_compare(const struct tail *tail, struct wal *wal, const struct core_append *a,
                              const struct session_answer *before,
                              const struct rejected_record *rejected) {
    struct session_proof proof = before->proof;
    struct block_header h;
    if (rejected->condition)
        return verdict(proof.hash ? proof.hash == retries_content(a)
                                  : rejected->condition <= a->n_conditions);
    if (before->last_seq - before->first_seq + 1 != a->n_records) return REPLOG_ALREADY_EXISTS;
    if (!proof.hash) {
        replog_status status = find_header(tail, wal, before->first_seq, &h);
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
