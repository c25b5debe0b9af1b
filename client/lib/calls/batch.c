/* A batch holds its records as the `records` fields of an AppendRequest, so that they are encoded
 * only once. To send them, the client writes a short header before them. */
#include "client/lib/calls/batch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/error.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/record_extras.h"
#include "wire/request.h"

struct batch_part {
    char log[REPLOG_MAX_NAME_BYTES + 1]; /* empty: that of the append */
    uint64_t delay_ms, at_ms;
};

struct replog_batch {
    struct buffer bytes;
    uint32_t count;
    size_t payload_bytes; /* counts towards REPLOG_MAX_BATCH_BYTES */
    uint32_t n_conditions;
    uint32_t n_named; /* records and conditions that name their logs */
    bool has_extras;
    bool takes_large;
    bool is_wide;             /* see client_batch_widen */
    struct batch_part *parts; /* none until a record has a route */
    size_t n_parts, parts_capacity;
    replog_extras *copy; /* for extras that were received; NULL before the first ones */
};

/* These are added to payload_bytes. Members do not count the route of each record, but it must fit
 * into the request. */
enum {
    RECORD_OVERHEAD_BYTES = 8,
    ROUTE_BYTES = 12, /* and the name of its log */
    PART_BYTES = PART_MAX_ROW_BYTES + RECORD_OVERHEAD_BYTES + REPLOG_MAX_NAME_BYTES,
    FIRST_PART_BYTES = 2 * PART_BYTES /* includes the part of the records without a route */
};

replog_batch *replog_batch_new(void) {
    return calloc(1, sizeof(replog_batch));
}

void replog_batch_free(replog_batch *batch) {
    if (!batch) return;
    buffer_free(&batch->bytes);
    free(batch->parts);
    replog_extras_free(batch->copy);
    free(batch);
}

void replog_batch_clear(replog_batch *batch) {
    buffer_clear(&batch->bytes);
    batch->bytes.failed = false;
    batch->count = batch->n_conditions = batch->n_named = 0;
    batch->payload_bytes = batch->n_parts = 0;
    batch->has_extras = false;
}

void client_batch_reset(replog_batch *b) {
    replog_batch_clear(b);
    b->takes_large = b->is_wide = false;
}

void client_batch_widen(replog_batch *b) {
    b->is_wide = true;
}

size_t replog_batch_count(const replog_batch *batch) {
    return batch->count;
}
size_t replog_batch_bytes(const replog_batch *batch) {
    return batch->payload_bytes;
}

void replog_batch_take_large(replog_batch *batch) {
    batch->takes_large = true;
}

static inline unsigned max_bytes(const replog_batch *b) {
    return b->takes_large ? REPLOG_MAX_LARGE_BATCH_BYTES : REPLOG_MAX_BATCH_BYTES;
}

bool client_batch_has_extras(const replog_batch *b) {
    return b->has_extras;
}

/* ---- Records */

replog_status client_check_record(replog_op op, struct slice key, struct slice value,
                                  bool takes_large, replog_error *err) {
    const unsigned value_bytes =
        takes_large ? REPLOG_MAX_LARGE_VALUE_BYTES : REPLOG_MAX_VALUE_BYTES;
    if (op == REPLOG_OP_DELETE && key.size_bytes == 0) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "DELETE needs a key");
    }
    if (key.size_bytes > REPLOG_MAX_KEY_BYTES) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "key has %zu bytes, limit %u",
                         key.size_bytes, REPLOG_MAX_KEY_BYTES);
    }
    if (value.size_bytes > value_bytes) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "value has %zu bytes, limit %u",
                         value.size_bytes, value_bytes);
    }
    return REPLOG_OK;
}

bool client_batch_fits(const replog_batch *b, size_t size_bytes, size_t limit_bytes) {
    return b->count < REPLOG_MAX_BATCH_RECORDS &&
           b->payload_bytes + size_bytes + RECORD_OVERHEAD_BYTES <= limit_bytes;
}

static replog_status too_large(const replog_batch *b, size_t size_bytes, bool has_more,
                               replog_error *err) {
    return error_set(
        err, REPLOG_INVALID_ARGUMENT,
        "batch has %zu bytes (keys, values, %sand %d for each record), limit %u: split it",
        size_bytes, has_more ? "headers, times, names of logs, " : "", RECORD_OVERHEAD_BYTES,
        max_bytes(b));
}

/* Removes the bytes from `before` on, for which the memory has not sufficed. */
static replog_status take_back(replog_batch *b, size_t before, size_t size_bytes,
                               replog_error *err) {
    b->bytes.failed = false;
    b->bytes.size_bytes = before;
    return error_no_memory(err, "a batch of %zu bytes", before + size_bytes);
}

/* Adds a checked record. `more` are its further fields, which count as more_bytes. */
static inline replog_status add_record(replog_batch *b, replog_op op, struct slice key,
                                       struct slice value, struct slice more, size_t more_bytes,
                                       replog_error *err) {
    size_t size_bytes = key.size_bytes + value.size_bytes + more_bytes + RECORD_OVERHEAD_BYTES;
    size_t before = b->bytes.size_bytes;
    if (b->count >= (b->takes_large ? REPLOG_MAX_LARGE_BATCH_RECORDS : REPLOG_MAX_BATCH_RECORDS)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "batch is full, limit %u records: split it",
                         b->count);
    }
    if (b->payload_bytes + size_bytes > max_bytes(b))
        return too_large(b, b->payload_bytes + size_bytes, more_bytes || b->has_extras, err);
    write_record_encode(&b->bytes, op, key, value, more);
    if (b->bytes.failed) return take_back(b, before, size_bytes, err);
    b->count++;
    b->payload_bytes += size_bytes;
    return REPLOG_OK;
}

static bool has_part(const replog_batch *b, const char *log, uint64_t delay_ms, uint64_t at_ms) {
    for (size_t i = 0; i < b->n_parts; i++) {
        const struct batch_part *p = &b->parts[i];
        if (p->delay_ms == delay_ms && p->at_ms == at_ms && strcmp(p->log, log) == 0) return true;
    }
    return false;
}

static replog_status too_many_parts(replog_error *err) {
    return parts_check_room(&(struct parts_builder){.n = REPLOG_MAX_PARTS}, &(struct part){0}, err);
}

/* Makes room for one more record in its part. Stores new parts after the present ones, and raises
 * *n_parts for them. */
static replog_status prepare_part(replog_batch *b, const struct extras_draft *d, size_t *n_parts,
                                  replog_error *err) {
    if (!(b->is_wide && b->n_parts) && !has_part(b, d->log, d->route.delay_ms, d->route.at_ms)) {
        size_t at = b->n_parts ? b->n_parts : b->count > 0; /* earlier records had no route */
        size_t n_alike = 0; /* parts with and without a name may still merge: see count_parts */
        for (size_t i = 0; i < b->n_parts; i++) n_alike += !b->parts[i].log[0] == !d->log[0];
        if (n_alike == REPLOG_MAX_PARTS) return too_many_parts(err);
        for (; *n_parts <= at; ++*n_parts) {
            if (!ARRAY_GROW(b->parts, *n_parts, b->parts_capacity))
                return error_no_memory(err, "a part");
            b->parts[*n_parts] = (struct batch_part){0};
        }
        memcpy(b->parts[at].log, d->log, sizeof d->log);
        b->parts[at].delay_ms = d->route.delay_ms;
        b->parts[at].at_ms = d->route.at_ms;
    }
    if (b->count + *n_parts <= REPLOG_MAX_BATCH_RECORDS) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "batch is full, limit %u records, with one for each further part: split it",
                     REPLOG_MAX_BATCH_RECORDS);
}

static size_t route_bytes(const struct route *route) {
    return route ? ROUTE_BYTES + route->log.size_bytes : 0;
}

size_t replog_extras_bytes(const replog_extras *extras) {
    const struct extras fields = client_extras_fields(extras);
    const struct route *route = client_extras_route(extras);
    return extras_bytes(&fields) + route_bytes(route) + (route ? FIRST_PART_BYTES : 0);
}

/* Adds a checked record that has extras, or whose batch has parts. */
static replog_status add_with(replog_batch *b, replog_op op, struct slice key, struct slice value,
                              const replog_extras *extras, replog_error *err) {
    static const struct extras_draft none;
    const struct extras_draft *d = extras ? extras->draft : &none;
    const struct route *route = client_extras_route(extras);
    size_t n_parts = b->n_parts;
    replog_status status = REPLOG_OK;
    if (!d) {
        if (!b->copy) b->copy = replog_extras_new();
        if (!b->copy) return error_no_memory(err, "the extras of a record");
        status = replog_extras_copy(b->copy, extras, err);
        d = b->copy->draft;
    }
    if (!status) status = extras_check(&d->fields, op, key.size_bytes, value.size_bytes, err);
    if (!status && (route || n_parts)) status = prepare_part(b, d, &n_parts, err);
    if (status) return status;
    size_t more_bytes = extras_bytes(&d->fields) + route_bytes(route);
    if (route && n_parts > b->n_parts) more_bytes += b->n_parts ? PART_BYTES : FIRST_PART_BYTES;
    status = add_record(b, op, key, value, (struct slice){d->encoded.data, d->encoded.size_bytes},
                        more_bytes, err);
    if (status) return status;
    b->n_parts = n_parts;
    b->n_named += d->log[0] != '\0';
    b->has_extras = true;
    return REPLOG_OK;
}

replog_status client_batch_add(replog_batch *b, replog_op op, struct slice key, struct slice value,
                               const replog_extras *extras, replog_error *err) {
    replog_status status = client_check_record(op, key, value, b->takes_large, err);
    if (status) return status;
    if (b->n_parts || !client_extras_are_empty(extras))
        return add_with(b, op, key, value, extras, err);
    return add_record(b, op, key, value, (struct slice){0}, 0, err);
}

replog_status replog_batch_put(replog_batch *batch, const void *key, size_t key_bytes,
                               const void *value, size_t value_bytes, replog_error *err) {
    return client_batch_add(batch, REPLOG_OP_PUT, (struct slice){key, key_bytes},
                            (struct slice){value, value_bytes}, NULL, err);
}

replog_status replog_batch_put_with(replog_batch *batch, const void *key, size_t key_bytes,
                                    const void *value, size_t value_bytes,
                                    const replog_extras *extras, replog_error *err) {
    return client_batch_add(batch, REPLOG_OP_PUT, (struct slice){key, key_bytes},
                            (struct slice){value, value_bytes}, extras, err);
}

replog_status replog_batch_delete(replog_batch *batch, const void *key, size_t key_bytes,
                                  replog_error *err) {
    return replog_batch_delete_with(batch, key, key_bytes, NULL, err);
}

replog_status replog_batch_delete_with(replog_batch *batch, const void *key, size_t key_bytes,
                                       const replog_extras *extras, replog_error *err) {
    return client_batch_add(batch, REPLOG_OP_DELETE, (struct slice){key, key_bytes},
                            (struct slice){0}, extras, err);
}

replog_status client_batch_hide(replog_batch *b, uint64_t n, replog_error *err) {
    append_encode_hidden(&b->bytes);
    b->has_extras = true;
    replog_status status = REPLOG_OK;
    while (!status && b->count < n) status = replog_batch_put(b, NULL, 0, NULL, 0, err);
    return status;
}

void client_batch_set_codec(replog_batch *b, unsigned codec) {
    size_t before = b->bytes.size_bytes;
    append_encode_codec(&b->bytes, codec);
    if (b->bytes.failed) (void)take_back(b, before, 0, NULL); /* the records stay plain */
}

/* ---- Conditions */

static replog_status too_many_conditions(uint64_t n, replog_error *err) {
    return error_set(err, REPLOG_INVALID_ARGUMENT, "append has %" PRIu64 " conditions, limit %u", n,
                     REPLOG_MAX_CONDITIONS);
}

replog_status replog_batch_add_condition(replog_batch *b, const char *log,
                                         const replog_condition *condition, replog_error *err) {
    const struct slice key = {condition->key, condition->key_bytes};
    const struct slice name = slice_of_text(log ? log : "");
    size_t size_bytes = key.size_bytes + name.size_bytes, before = b->bytes.size_bytes;
    replog_status status = client_check_record(REPLOG_OP_PUT, key, (struct slice){0}, false, err);
    if (!status && log) status = client_check_log_name(log, err);
    if (status) return status;
    if (b->n_conditions == REPLOG_MAX_CONDITIONS)
        return too_many_conditions(b->n_conditions + 1, err);
    if (b->payload_bytes + size_bytes > max_bytes(b))
        return too_large(b, b->payload_bytes + size_bytes, log || b->has_extras, err);
    append_encode_condition_of(&b->bytes, name, key, condition->seq);
    if (b->bytes.failed) return take_back(b, before, size_bytes, err);
    b->payload_bytes += size_bytes;
    b->n_conditions++;
    b->n_named += log != NULL;
    b->has_extras |= log != NULL;
    return REPLOG_OK;
}

/* ---- The request */

/* Returns the number of parts in an append to `log`, which some of them may name. */
static size_t count_parts(const replog_batch *b, const char *log) {
    size_t n = 0;
    for (const struct batch_part *p = b->parts; p < b->parts + b->n_parts; p++)
        n += p->log[0] || !has_part(b, log, p->delay_ms, p->at_ms);
    return n;
}

/* Finds the log of the request for a batch with extras that is appended without a handle. */
static replog_status choose_log(const replog_batch *b, uint64_t n_conditions, const char **log,
                                replog_error *err) {
    if (b->n_named < b->count + n_conditions)
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "headers, event times, timers and further logs are not for the default "
            "log: append to a named log, or name the log of each record and condition");
    *log = b->parts[0].log;
    return REPLOG_OK;
}

replog_status client_batch_check(const replog_batch *batch, const replog_append_options *o,
                                 const char **log, uint64_t *n_conditions, replog_error *err) {
    size_t count = batch->count;
    *n_conditions = (uint64_t)batch->n_conditions + (o ? o->n_conditions : 0);
    if (count == 0) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "batch is empty: add at least one record");
    }
    if (o && o->single && count != 1) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch has %zu records, but `single` needs exactly one", count);
    }
    if (o && (o->ack < REPLOG_ACK_QUORUM || o->ack > REPLOG_ACK_ALL)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "unknown acknowledgement level %d",
                         (int)o->ack);
    }
    if (*n_conditions > REPLOG_MAX_CONDITIONS) return too_many_conditions(*n_conditions, err);
    size_t size_bytes = batch->payload_bytes;
    for (uint32_t i = 0; o && i < o->n_conditions; i++) size_bytes += o->conditions[i].key_bytes;
    if (size_bytes > max_bytes(batch)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch and the keys of its conditions have %zu bytes, limit %u",
                         size_bytes, max_bytes(batch));
    }
    if (o && *n_conditions > 0 && o->ack == REPLOG_ACK_LEADER) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "conditions need REPLOG_ACK_QUORUM or REPLOG_ACK_ALL");
    }
    if (batch->n_parts > REPLOG_MAX_PARTS && count_parts(batch, *log) > REPLOG_MAX_PARTS)
        return too_many_parts(err);
    return batch->has_extras && !**log ? choose_log(batch, *n_conditions, log, err) : REPLOG_OK;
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
