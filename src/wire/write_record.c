#include "wire/write_record.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "record/control_record.h"
#include "record/topic_names.h"
#include "replog.fields.h"
#include "wire/consumer.h"
#include "wire/header.h"

replog_status route_check(const struct route *route, replog_error *err) {
    if (route->log.size_bytes && !name_is_valid(route->log))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "invalid name of a log: " NAME_RULES);
    if (route->delay_ms && route->at_ms)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a record has both a delay and a due time: remove one");
    if (route->delay_ms > REPLOG_MAX_DELAY_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the delay is %" PRIu64 " ms, limit %llu (3,660 days): shorten it",
                         route->delay_ms, REPLOG_MAX_DELAY_MS);
    if (route->at_ms > REPLOG_MAX_DUE_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the due time is %" PRIu64 " ms since 1970, limit %llu (the year 9999): "
                         "check its unit",
                         route->at_ms, REPLOG_MAX_DUE_MS);
    return REPLOG_OK;
}

/* ---- Encoding */

void write_record_encode_more(struct buffer *out, const struct extras *extras,
                              const struct route *route) {
    header_encode_all(out, PB_WRITE_RECORD_HEADERS, extras->headers);
    if (extras->flags & EXTRA_TIME)
        pb_put_present(out, PB_WRITE_RECORD_EVENT_TIME_MS, (uint64_t)extras->time_ms);
    pb_put_varint(out, PB_WRITE_RECORD_TTL_MS, extras->ttl_ms);
    if (route->log.size_bytes)
        pb_put_bytes(out, PB_WRITE_RECORD_LOG, route->log.data, route->log.size_bytes);
    pb_put_varint(out, PB_WRITE_RECORD_DELAY_MS, route->delay_ms);
    pb_put_varint(out, PB_WRITE_RECORD_AT_MS, route->at_ms);
    pb_put_varint(out, PB_WRITE_RECORD_EMPTY_KEY, (extras->flags & EXTRA_EMPTY_KEY) != 0);
    pb_put_varint(out, PB_WRITE_RECORD_NULL_VALUE, (extras->flags & EXTRA_NULL_VALUE) != 0);
}

void write_record_encode(struct buffer *out, replog_op op, struct slice key, struct slice value,
                         struct slice more) {
    uint64_t op_field = op == REPLOG_OP_PUT ? 0 : (uint64_t)op; /* unset means PUT */
    pb_put_bytes_header(out, PB_APPEND_REQUEST_RECORDS,
                        pb_varint_field_bytes(op_field) + pb_bytes_field_bytes(key.size_bytes) +
                            pb_bytes_field_bytes(value.size_bytes) + more.size_bytes);
    pb_put_varint(out, PB_WRITE_RECORD_OP, op_field);
    if (key.size_bytes > 0) pb_put_bytes(out, PB_WRITE_RECORD_KEY, key.data, key.size_bytes);
    if (value.size_bytes > 0)
        pb_put_bytes(out, PB_WRITE_RECORD_VALUE, value.data, value.size_bytes);
    if (more.size_bytes > 0) buffer_append(out, more.data, more.size_bytes);
}

/* ---- Parts */

struct routed_records {
    struct route route; /* with the name of its log */
    struct block_builder block;
    bool is_void;
    uint16_t sorted; /* the part that has this index in the order of the routes */
};

static int compare_routes(const struct route *a, const struct route *b) {
    if (a->delay_ms != b->delay_ms) return a->delay_ms < b->delay_ms ? -1 : 1;
    if (a->at_ms != b->at_ms) return a->at_ms < b->at_ms ? -1 : 1;
    return slice_compare(a->log, b->log);
}

static struct routed_records *sorted_part(const struct record_sink *s, size_t i) {
    return &s->parts[s->parts[i].sorted];
}

/* Returns the number of parts whose routes precede this one. */
static size_t rank_of(const struct record_sink *s, const struct route *route) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, s->n_parts, compare_routes(&sorted_part(s, i)->route, route) < 0);
    return i;
}

static replog_status open_part(struct record_sink *s, const struct route *route,
                               replog_error *err) {
    replog_status status = route_check(route, err);
    s->has_timers |= route->delay_ms || route->at_ms;
    const struct parts_builder all = {.n = (unsigned)s->n_parts, .is_wide = !s->has_timers};
    if (status == REPLOG_OK) status = parts_check_room(&all, &(struct part){0}, err);
    if (status != REPLOG_OK) return status;
    if (!ARRAY_GROW(s->parts, s->n_parts, s->capacity)) return error_no_memory(err, "a part");
    s->parts[s->n_parts] = (struct routed_records){*route, s->block, false, 0};
    size_t rank = rank_of(s, route);
    for (size_t i = s->n_parts; i > rank; i--) s->parts[i].sorted = s->parts[i - 1].sorted;
    s->parts[rank].sorted = (uint16_t)s->n_parts;
    s->n_partitions +=
        s->partitions && route->log.data == (uint8_t *)s->partitions[s->n_partitions].text;
    if (s->n_parts > 0) block_begin(&s->parts[s->n_parts].block);
    s->block = (struct block_builder){0};
    s->n_parts++;
    s->routes_all = true;
    return REPLOG_OK;
}

/* Finds the builder for the records with this route. */
static replog_status find_part(struct record_sink *s, struct route route, struct block_builder **b,
                               replog_error *err) {
    replog_status status =
        s->block.n_records ? open_part(s, &(struct route){.log = s->log}, err) : REPLOG_OK;
    if (route.log.size_bytes == 0) route.log = s->log;
    size_t i = rank_of(s, &route);
    bool is_new = i == s->n_parts || compare_routes(&sorted_part(s, i)->route, &route) != 0;
    if (status == REPLOG_OK && is_new) status = open_part(s, &route, err);
    if (status == REPLOG_OK) *b = &sorted_part(s, i)->block;
    return status;
}

/* Gives a route the stored name of its log, if that is not the log of the request. */
static replog_status place(struct record_sink *s, struct slice key, bool has_key,
                           struct route *route, replog_error *err) {
    struct placement *p = s->placement;
    if (p && route->log.size_bytes) p->resolve(p, &route->log);
    if (!p || route->log.size_bytes || p->n_partitions < 2) return REPLOG_OK;
    size_t most = max_u64(min_u64(p->n_partitions, PART_MAX_PLAIN), REPLOG_MAX_PARTS);
    if (!s->partitions) s->partitions = malloc((most + 1) * sizeof *s->partitions);
    if (!s->partitions) return error_no_memory(err, "a part");
    struct log_name *name = &s->partitions[s->n_partitions]; /* it stays if its part is new */
    *name = topics_log_name(s->log,
                            has_key ? topics_partition_of(key, p->n_partitions) : p->keyless_index);
    route->log = slice_of_text(name->text);
    return REPLOG_OK;
}

replog_status record_sink_hide(struct record_sink *s, replog_error *err) {
    if (!s->log.size_bytes || s->n_parts || s->block.flags ||
        s->block.payload_bytes > (size_t)s->block.n_records * BLOCK_RECORD_HEADER_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "`hidden` needs a named log, and records without any field");
    replog_status status = open_part(s, &(struct route){.log = s->log}, err);
    if (status == REPLOG_OK) s->parts->is_void = true;
    return status;
}

static struct part part_of(const struct routed_records *r) {
    const struct blob *blob = r->block.blob;
    enum part_kind kind = r->is_void ? PART_VOID : PART_PLAIN;
    if (r->route.at_ms) kind = PART_AT;
    return (struct part){
        .kind = r->route.delay_ms ? PART_AFTER : kind,
        .txn = r->is_void ? TXN_VOID : 0,
        .flags = r->block.flags,
        .n_records = r->block.n_records,
        .records = {blob->data + BLOCK_HEADER_BYTES, blob->size_bytes - BLOCK_HEADER_BYTES},
        .log = r->route.log,
        .time_us = (r->route.delay_ms + r->route.at_ms) * 1000};
}

static void end_batch(struct block_builder *b, bool is_batch) {
    if (is_batch || b->n_records > 1) block_add_control(b, REPLOG_OP_COMMIT, (struct slice){0});
}

static replog_status refuse_large(replog_error *err) {
    return error_set(
        err, REPLOG_INVALID_ARGUMENT,
        "with timers, TTLs or several logs, the limit of a value is %u bytes, and that of a batch %u: append large records by themselves",
        REPLOG_MAX_VALUE_BYTES, REPLOG_MAX_BATCH_BYTES);
}

static replog_status join_parts(struct record_sink *s, bool is_batch, const struct block_job *job,
                                struct append_block *block, replog_error *err) {
    struct parts_builder all = {.is_wide = !s->has_timers};
    size_t size_bytes = 0;
    for (struct routed_records *r = s->parts; r < s->parts + s->n_parts; r++) {
        end_batch(&r->block, is_batch || s->n_parts > 1);
        if (r->block.failed) return error_no_memory(err, "a block");
        if (r->block.flags & BLOCK_LARGE) return refuse_large(err);
        size_bytes += r->block.blob->size_bytes + r->route.log.size_bytes;
    }
    block_begin_sized(&all.block, size_bytes, NULL);
    for (size_t i = 0; i < s->n_parts; i++) {
        struct part part = part_of(&s->parts[i]);
        replog_status status = parts_check_room(&all, &part, err);
        if (status != REPLOG_OK) {
            parts_builder_free(&all);
            return status;
        }
        parts_add(&all, &part);
    }
    block->blob = parts_finish(&all, job, &block->n_records, &block->flags);
    return block->blob ? REPLOG_OK : error_no_memory(err, "a block");
}

replog_status record_sink_finish(struct record_sink *s, bool is_batch, const struct block_job *job,
                                 struct append_block *block, replog_error *err) {
    struct block_builder *b = &s->block;
    struct slice log = s->log;
    if (s->n_parts > 0) {
        if (s->n_parts > 1 || part_of(s->parts).kind != PART_PLAIN)
            return join_parts(s, is_batch, job, block, err);
        b = &s->parts->block;
        log = s->parts->route.log;
    }
    if ((b->flags & BLOCK_LARGE) && (b->flags & BLOCK_TTL)) return refuse_large(err);
    end_batch(b, is_batch);
    if (job) block_set_job(b, job);
    if (log.size_bytes) block_set_log(b, log);
    block->blob = block_finish(b, &block->n_records, &block->flags);
    return block->blob ? REPLOG_OK : error_no_memory(err, "a block");
}

void record_sink_free(struct record_sink *s) {
    if (s->block.blob) block_builder_free(&s->block);
    if (s->headers.data) buffer_free(&s->headers);
    if (!s->routes_all) return;
    free(s->partitions);
    for (size_t i = 0; i < s->n_parts; i++) block_builder_free(&s->parts[i].block);
    free(s->parts);
}

/* ---- Decoding */

struct plain_fields {
    uint64_t op;
    struct slice key, value;
};

static replog_status wrong_type(const struct pb_field *f, replog_error *err) {
    return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed record: field %u has the wrong type",
                     f->number);
}

static inline bool take_plain(const struct pb_field *f, struct plain_fields *plain) {
    if (f->number == PB_WRITE_RECORD_KEY) return pb_get_bytes(f, &plain->key);
    if (f->number == PB_WRITE_RECORD_VALUE) return pb_get_bytes(f, &plain->value);
    if (f->wire_type == PB_VARINT && f->value != 0) plain->op = f->value;
    return f->wire_type == PB_VARINT;
}

static inline replog_status check_plain(const struct pb_reader *r, uint64_t op, replog_error *err) {
    if (r->failed) return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed record");
    if (op == REPLOG_OP_PUT || op == REPLOG_OP_DELETE) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "op %" PRIu64 " cannot be appended; it must be PUT or DELETE", op);
}

static bool take_flag(const struct pb_field *f, struct extras *e, unsigned flag) {
    if (f->wire_type != PB_VARINT) return false;
    e->flags = f->value ? e->flags | flag : e->flags & ~flag;
    return true;
}

static bool take_more(const struct pb_field *f, struct extras *e, struct route *route) {
    switch (f->number) {
    case PB_WRITE_RECORD_EVENT_TIME_MS:
        e->flags |= EXTRA_TIME;
        return pb_get_u64(f, (uint64_t *)&e->time_ms);
    case PB_WRITE_RECORD_TTL_MS:
        return take_flag(f, e, EXTRA_TTL) && pb_get_u64(f, &e->ttl_ms);
    case PB_WRITE_RECORD_LOG:
        return pb_get_bytes(f, &route->log);
    case PB_WRITE_RECORD_DELAY_MS:
        return pb_get_u64(f, &route->delay_ms);
    case PB_WRITE_RECORD_AT_MS:
        return pb_get_u64(f, &route->at_ms);
    case PB_WRITE_RECORD_EMPTY_KEY:
        return take_flag(f, e, EXTRA_EMPTY_KEY);
    case PB_WRITE_RECORD_NULL_VALUE:
        return take_flag(f, e, EXTRA_NULL_VALUE);
    default:
        return f->number != PB_WRITE_RECORD_HEADERS; /* request_check refuses unknown fields */
    }
}

/* Decodes the remaining fields of a record that has more than the plain ones, and adds it. */
__attribute__((noinline)) static replog_status add_rich(struct record_sink *s, struct pb_reader r,
                                                        struct plain_fields plain,
                                                        replog_error *err) {
    struct extras e = {0};
    struct route route = {0};
    struct record_header header;
    struct block_builder *b = &s->block;
    replog_status status = REPLOG_OK;
    size_t n_headers = 0;
    buffer_clear(&s->headers);
    for (struct pb_field f; status == REPLOG_OK && pb_next(&r, &f);) {
        if (f.number == PB_WRITE_RECORD_HEADERS && header_decode(&f, &header))
            status = extras_add_header(&s->headers, n_headers++, &header, err);
        else if (f.number <= PB_WRITE_RECORD_VALUE ? !take_plain(&f, &plain)
                                                   : !take_more(&f, &e, &route))
            status = wrong_type(&f, err);
    }
    if (n_headers > 0) {
        e.flags |= EXTRA_HEADERS;
        e.headers = (struct slice){s->headers.data, s->headers.size_bytes};
    }
    if (status == REPLOG_OK) status = check_plain(&r, plain.op, err);
    if (status == REPLOG_OK)
        status =
            place(s, plain.key, plain.key.size_bytes || e.flags & EXTRA_EMPTY_KEY, &route, err);
    bool has_route = s->n_parts || route.log.size_bytes || route.delay_ms || route.at_ms;
    if (status == REPLOG_OK && has_route) status = find_part(s, route, &b, err);
    return status ? status
                  : block_add_with(b, (replog_op)plain.op, plain.key, plain.value, &e, err);
}

replog_status record_sink_add(struct record_sink *s, struct slice record, replog_error *err) {
    struct pb_reader r = pb_read(record.data, record.size_bytes);
    struct plain_fields plain = {.op = REPLOG_OP_PUT};
    struct pb_field f;
    if (s->routes_all) return add_rich(s, r, plain, err);
    for (const uint8_t *field = r.data; pb_next(&r, &f); field = r.data) {
        if (f.number <= PB_WRITE_RECORD_VALUE) {
            if (!take_plain(&f, &plain)) return wrong_type(&f, err);
        } else if (s->log.size_bytes) {
            return add_rich(s, (struct pb_reader){field, r.end, false}, plain, err);
        } else {
            s->has_later_field = true;
        }
    }
    replog_status status = check_plain(&r, plain.op, err);
    return status ? status : block_add(&s->block, (replog_op)plain.op, plain.key, plain.value, err);
}
