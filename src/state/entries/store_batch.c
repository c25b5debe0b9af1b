/* Collects the operations of one atomic write. */
#include "state/entries/store_batch.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"

struct buffer *store_batch_key(struct store_batch *b, enum store_op_type type, uint64_t seq) {
    if (ARRAY_GROW(b->drafts, b->n, b->drafts_capacity) &&
        ARRAY_GROW(b->ops, b->n, b->ops_capacity))
        b->drafts[b->n++] = (struct store_draft){type, seq, b->bytes.size_bytes, SIZE_MAX};
    else
        b->bytes.failed = true;
    return &b->bytes;
}

struct buffer *store_batch_value(struct store_batch *b) {
    if (!b->bytes.failed) b->drafts[b->n - 1].value_at = b->bytes.size_bytes;
    return &b->bytes;
}

void store_batch_end_with(struct store_batch *b, struct slice bytes, struct blob *memory) {
    if (bytes.size_bytes < STORE_TAIL_BYTES || b->n_tails == STORE_BATCH_TAILS || !memory ||
        (uintptr_t)bytes.data - (uintptr_t)memory->data >= memory->capacity) {
        buffer_append(&b->bytes, bytes.data, bytes.size_bytes);
        return;
    }
    b->tails[b->n_tails++] = (struct store_tail){b->n - 1, bytes, blob_ref(memory)};
    b->tail_bytes += bytes.size_bytes;
}

void store_batch_add(struct store_batch *b, enum store_op_type type, uint64_t seq, struct slice key,
                     struct slice value) {
    buffer_append(store_batch_key(b, type, seq), key.data, key.size_bytes);
    buffer_append(store_batch_value(b), value.data, value.size_bytes);
}

void store_batch_undo(struct store_batch *b) {
    if (!b->bytes.failed) b->bytes.size_bytes = b->drafts[--b->n].key_at;
}

replog_status store_batch_finish(struct store_batch *b, replog_error *err) {
    if (b->bytes.failed) return error_no_memory(err, "a store batch");
    for (size_t i = 0; i < b->n; i++) {
        const struct store_draft *d = &b->drafts[i];
        size_t end = i + 1 < b->n ? d[1].key_at : b->bytes.size_bytes;
        size_t value_at = d->value_at < end ? d->value_at : end;
        b->ops[i] = (struct store_op){.type = d->type,
                                      .seq = d->seq,
                                      .key = {b->bytes.data + d->key_at, value_at - d->key_at},
                                      .value = {b->bytes.data + value_at, end - value_at}};
    }
    for (size_t i = 0; i < b->n_tails; i++) b->ops[b->tails[i].index].tail = b->tails[i].bytes;
    return REPLOG_OK;
}

replog_status store_batch_write(struct store_batch *b, struct store *store, uint64_t applied_seq,
                                replog_error *err) {
    replog_status status = store_batch_finish(b, err);
    return status ? status : store->ops->write(store, b->ops, b->n, applied_seq, err);
}

void store_batch_clear(struct store_batch *b) {
    while (b->n_tails > 0) blob_unref(b->tails[--b->n_tails].memory);
    b->n = b->tail_bytes = 0;
    buffer_clear(&b->bytes);
    b->bytes.failed = false;
}

void store_batch_free(struct store_batch *b) {
    store_batch_clear(b);
    buffer_free(&b->bytes);
    free(b->drafts);
    free(b->ops);
}
