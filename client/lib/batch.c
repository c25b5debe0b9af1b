/* A batch holds its records as the `records` fields of an AppendRequest, so that they are encoded
 * only once. To send them, the client writes a short header before them. */
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "client/lib/client_impl.h"
#include "wire/request.h"

struct replog_batch {
    struct buffer bytes;
    uint32_t count;
    size_t payload_bytes; /* counts towards REPLOG_MAX_BATCH_BYTES */
};

enum { RECORD_OVERHEAD_BYTES = 8 }; /* added to payload_bytes for each record */

replog_batch *replog_batch_new(void) {
    return calloc(1, sizeof(replog_batch));
}

void replog_batch_free(replog_batch *batch) {
    if (!batch) return;
    buffer_free(&batch->bytes);
    free(batch);
}

void replog_batch_clear(replog_batch *batch) {
    buffer_clear(&batch->bytes);
    batch->bytes.failed = false;
    batch->count = 0;
    batch->payload_bytes = 0;
}

size_t replog_batch_count(const replog_batch *batch) {
    return batch->count;
}
size_t replog_batch_bytes(const replog_batch *batch) {
    return batch->payload_bytes;
}

replog_status client_check_record(replog_op op, struct slice key, struct slice value,
                                  replog_error *err) {
    if (op == REPLOG_OP_DELETE && key.size_bytes == 0) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "DELETE needs a key");
    }
    if (key.size_bytes > REPLOG_MAX_KEY_BYTES) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "key has %zu bytes, limit %u",
                         key.size_bytes, REPLOG_MAX_KEY_BYTES);
    }
    if (value.size_bytes > REPLOG_MAX_VALUE_BYTES) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "value has %zu bytes, limit %u",
                         value.size_bytes, REPLOG_MAX_VALUE_BYTES);
    }
    return REPLOG_OK;
}

bool client_batch_fits(const replog_batch *b, size_t size_bytes, size_t limit_bytes) {
    return b->count < REPLOG_MAX_BATCH_RECORDS &&
           b->payload_bytes + size_bytes + RECORD_OVERHEAD_BYTES <= limit_bytes;
}

static replog_status check_limits(const replog_batch *b, size_t size_bytes, replog_error *err) {
    if (b->count >= REPLOG_MAX_BATCH_RECORDS) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "batch is full, limit %u records: split it",
                         REPLOG_MAX_BATCH_RECORDS);
    }
    size_t bytes = b->payload_bytes + size_bytes + RECORD_OVERHEAD_BYTES;
    if (bytes > REPLOG_MAX_BATCH_BYTES) {
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "batch has %zu bytes (keys, values, and %d for each record), limit %u: split it", bytes,
            RECORD_OVERHEAD_BYTES, REPLOG_MAX_BATCH_BYTES);
    }
    return REPLOG_OK;
}

replog_status client_batch_add(replog_batch *b, replog_op op, struct slice key, struct slice value,
                               replog_error *err) {
    size_t size_bytes = key.size_bytes + value.size_bytes, before = b->bytes.size_bytes;
    replog_status status = client_check_record(op, key, value, err);
    if (!status) status = check_limits(b, size_bytes, err);
    if (status) return status;
    append_encode_record(&b->bytes, op, key, value);
    if (b->bytes.failed) {
        b->bytes.failed = false;
        b->bytes.size_bytes = before;
        return error_no_memory(err, "a batch of %zu bytes", before + size_bytes);
    }
    b->count++;
    b->payload_bytes += size_bytes + RECORD_OVERHEAD_BYTES;
    return REPLOG_OK;
}

replog_status replog_batch_put(replog_batch *batch, const void *key, size_t key_bytes,
                               const void *value, size_t value_bytes, replog_error *err) {
    return client_batch_add(batch, REPLOG_OP_PUT, (struct slice){key, key_bytes},
                            (struct slice){value, value_bytes}, err);
}

replog_status replog_batch_delete(replog_batch *batch, const void *key, size_t key_bytes,
                                  replog_error *err) {
    return client_batch_add(batch, REPLOG_OP_DELETE, (struct slice){key, key_bytes},
                            (struct slice){0}, err);
}

struct blob *client_batch_encode(const replog_batch *batch, const char *log,
                                 const replog_append_options *o, const struct block_job *job) {
    const struct buffer *records = &batch->bytes;
    uint32_t n_conditions = o ? o->n_conditions : 0;
    if (!*log && n_conditions == 0 && !job) return blob_copy(records->data, records->size_bytes);
    struct buffer rest = {0};
    request_encode_log(&rest, slice_of_text(log));
    if (job) append_encode_job(&rest, job);
    for (uint32_t i = 0; i < n_conditions; i++)
        append_encode_condition(&rest,
                                (struct slice){o->conditions[i].key, o->conditions[i].key_bytes},
                                o->conditions[i].seq);
    struct blob *blob = rest.failed ? NULL : blob_new(records->size_bytes + rest.size_bytes);
    if (blob && records->size_bytes) memcpy(blob->data, records->data, records->size_bytes);
    if (blob) memcpy(blob->data + records->size_bytes, rest.data, rest.size_bytes);
    buffer_free(&rest);
    return blob;
}
