#include "replica/fetch/copy_writer.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "runs/copy.h"

replog_status copy_writer_prepare(struct copy_writer *w, replog_error *err) {
    if (w->is_prepared) return REPLOG_OK;
    replog_status status = runs_begin_copy(w->store, &w->prefixes, &w->needed_seq, err);
    buffer_free(&w->encoded);
    prefixes_encode(&w->prefixes, &w->encoded);
    if (status == REPLOG_OK && w->encoded.failed) return error_no_memory(err, "the list of logs");
    w->is_prepared = status == REPLOG_OK;
    return status;
}

struct seed_request copy_writer_request(const struct copy_writer *w, uint64_t cluster_id,
                                        uint64_t min_seq) {
    return (struct seed_request){.min_seq = max_u64(min_seq, w->needed_seq),
                                 .cluster_id = cluster_id,
                                 .prefixes = {w->encoded.data, w->encoded.size_bytes}};
}

replog_status copy_writer_clear(struct copy_writer *w, replog_error *err) {
    w->is_prepared = false;
    replog_status status =
        w->store->ops->write(w->store, &(struct store_op){.type = STORE_CLEAR}, 1, 0, err);
    return status ? status : copy_writer_prepare(w, err);
}

void copy_writer_expect(struct copy_writer *w, const struct seed_reply *reply) {
    w->done_bytes = reply->had_bytes;
    w->total_bytes = reply->total_bytes ? reply->had_bytes + reply->total_bytes : 0;
}

void copy_writer_begin(struct copy_writer *w) {
    w->n_ops = 0;
    store_batch_clear(&w->trims);
}

void copy_writer_add(struct copy_writer *w, const struct store_op *op) {
    if (ARRAY_GROW(w->ops, w->n_ops, w->capacity))
        w->ops[w->n_ops++] = *op;
    else
        w->trims.bytes.failed = true;
}

replog_status copy_writer_write(struct copy_writer *w, uint64_t applied_seq, size_t message_bytes,
                                replog_error *err) {
    if (w->n_ops || w->trims.n) w->is_prepared = false;
    if (!w->is_prepared && applied_seq > w->needed_seq) runs_copy_needs(&w->trims, applied_seq);
    replog_status status = store_batch_finish(&w->trims, err);
    for (size_t i = 0; status == REPLOG_OK && i < w->trims.n; i++)
        copy_writer_add(w, &w->trims.ops[i]);
    if (w->trims.bytes.failed) return error_no_memory(err, "the store");
    if (status == REPLOG_OK && w->n_ops)
        status = w->store->ops->write(w->store, w->ops, w->n_ops, 0, err);
    if (status != REPLOG_OK) return status;
    if (!w->is_prepared) w->needed_seq = max_u64(w->needed_seq, applied_seq);
    w->done_bytes += message_bytes;
    *w->copied_bytes += message_bytes;
    pace_count(w->pace, message_bytes);
    return REPLOG_OK;
}

void copy_writer_free(struct copy_writer *w) {
    prefixes_free(&w->prefixes);
    buffer_free(&w->encoded);
    store_batch_free(&w->trims);
    free(w->ops);
}
