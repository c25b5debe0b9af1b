#include "record/producer.h"

enum { AT_BATCHES = 34, BATCH_BYTES = 10, SEQUENCE_MASK = INT32_MAX, ID_BITS = 54 };

bool producer_is_after(uint32_t sequence, uint32_t other) {
    return sequence != other && ((sequence - other) & SEQUENCE_MASK) <= SEQUENCE_MASK / 2;
}

enum producer_verdict producer_check(const struct producer *p, const struct producer_batch *batch,
                                     uint64_t *offset) {
    if (batch->epoch < p->epoch) return PRODUCER_FENCED;
    if (batch->epoch > p->epoch) return batch->first_sequence == 0 ? PRODUCER_NEXT : PRODUCER_AHEAD;
    uint32_t sequence = p->next_sequence;
    for (size_t i = 0; i < PRODUCER_BATCHES && p->counts[i]; i++) {
        sequence = (sequence - p->counts[i]) & SEQUENCE_MASK;
        if (sequence != batch->first_sequence || p->counts[i] != batch->n_records) continue;
        *offset = p->offsets[i];
        return PRODUCER_REPEAT;
    }
    if (producer_is_after(batch->first_sequence, p->next_sequence)) return PRODUCER_AHEAD;
    return batch->first_sequence == p->next_sequence ? PRODUCER_NEXT : PRODUCER_BEHIND;
}

void producer_advance(struct producer *p, const struct producer_batch *batch, uint64_t offset) {
    bool continues = batch->epoch == p->epoch && batch->first_sequence == p->next_sequence;
    for (size_t i = PRODUCER_BATCHES - 1; i > 0; i--) {
        p->offsets[i] = continues ? p->offsets[i - 1] : 0;
        p->counts[i] = continues ? p->counts[i - 1] : 0;
    }
    p->offsets[0] = offset;
    p->counts[0] = batch->n_records;
    p->epoch = batch->epoch;
    p->next_sequence = (batch->first_sequence + batch->n_records) & SEQUENCE_MASK;
}

void producer_encode(const struct producer *p, uint8_t out[PRODUCER_BYTES]) {
    put_u32(out, p->slot);
    put_u64(out + 4, p->id);
    uint64_t high_bits = 0;
    put_u64(out + 20, p->used_us);
    put_u16(out + 28, p->epoch);
    put_u32(out + 30, p->next_sequence | (uint32_t)p->ends_with_txn << 31);
    for (size_t i = 0; i < PRODUCER_BATCHES; i++) {
        put_u64(out + AT_BATCHES + i * BATCH_BYTES, p->offsets[i]);
        put_u16(out + AT_BATCHES + i * BATCH_BYTES + 8, (uint16_t)p->counts[i]);
        high_bits |= (uint64_t)(p->counts[i] >> 16) << 2 * i;
    }
    put_u64(out + 12, p->log_id | high_bits << ID_BITS);
}

struct producer producer_decode(const uint8_t bytes[PRODUCER_BYTES]) {
    struct producer p = {.slot = producer_slot(bytes),
                         .id = get_u64(bytes + 4),
                         .log_id = get_u64(bytes + 12) & ((UINT64_C(1) << ID_BITS) - 1),
                         .used_us = get_u64(bytes + 20),
                         .epoch = get_u16(bytes + 28),
                         .next_sequence = get_u32(bytes + 30) & SEQUENCE_MASK,
                         .ends_with_txn = get_u32(bytes + 30) >> 31};
    for (size_t i = 0; i < PRODUCER_BATCHES; i++) {
        p.offsets[i] = get_u64(bytes + AT_BATCHES + i * BATCH_BYTES);
        p.counts[i] = get_u16(bytes + AT_BATCHES + i * BATCH_BYTES + 8) |
                      (uint32_t)(get_u64(bytes + 12) >> (ID_BITS + 2 * i) & 3) << 16;
    }
    return p;
}
