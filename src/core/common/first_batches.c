#include "core/common/first_batches.h"

#include "base/hash.h"

static uint64_t key_of(struct slice log, const struct producer_batch *batch) {
    const uint64_t parts[] = {hash64(log.data, log.size_bytes), batch->producer_id, batch->epoch};
    return hash64(parts, sizeof parts) | 1;
}

static struct first_batch *find(struct first_batches *f, uint64_t key) {
    for (size_t i = 0; i < FIRST_BATCHES_MAX; i++)
        if (f->items[i].key == key) return &f->items[i];
    return NULL;
}

void first_batches_refuse(struct first_batches *f, struct slice log,
                          const struct producer_batch *batch, uint64_t now_ms) {
    uint64_t key = key_of(log, batch);
    struct first_batch *first = find(f, key);
    if (first && now_ms < first->until_ms &&
        producer_is_after(batch->first_sequence, first->sequence))
        return;
    for (size_t i = 0; i < FIRST_BATCHES_MAX && !first; i++)
        if (now_ms >= f->items[i].until_ms) first = &f->items[i];
    if (first)
        *first = (struct first_batch){key, now_ms + FIRST_BATCH_WAIT_MS, batch->first_sequence, 0};
    else
        f->incomplete_ms = now_ms + FIRST_BATCH_WAIT_MS;
}

bool first_batches_admit(struct first_batches *f, struct slice log,
                         const struct producer_batch *batch, bool may_overtake, uint64_t now_ms) {
    if (batch->first_sequence == 0) return true;
    struct first_batch *first = find(f, key_of(log, batch));
    uint32_t sequence = batch->first_sequence;
    if (first && (sequence == first->rival || !producer_is_after(sequence, first->sequence))) {
        *first = (struct first_batch){first->key, first->until_ms, sequence, 0};
        return true;
    }
    if (first && now_ms < first->until_ms) {
        if (!first->rival || producer_is_after(first->rival, sequence)) first->rival = sequence;
        return false;
    }
    if (!may_overtake && now_ms >= f->incomplete_ms) return true;
    first_batches_refuse(f, log, batch, now_ms);
    return false;
}

void first_batches_forget(struct first_batches *f, struct slice log,
                          const struct producer_batch *batch) {
    struct first_batch *first = find(f, key_of(log, batch));
    if (first) *first = (struct first_batch){0};
}
