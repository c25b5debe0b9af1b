#include "client/lib/calls/record_extras.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/lib/calls/handle.h"

enum {
    HEADER_OVERHEAD_BYTES = 6, /* see REPLOG_MAX_HEADERS_BYTES */
    /* `encoded` always has this capacity after the headers, so other setters need no memory. */
    TAIL_BYTES = REPLOG_MAX_NAME_BYTES + 64
};

/* Encodes the fields after the headers again. */
static void encode_tail(struct extras_draft *d) {
    struct extras others = d->fields;
    others.headers = (struct slice){0};
    d->encoded.size_bytes = d->encoded_headers_bytes;
    if ((others.flags & ~(unsigned)EXTRA_HEADERS) || *d->log || d->route.delay_ms || d->route.at_ms)
        write_record_encode_more(&d->encoded, &others, &d->route);
}

replog_extras *replog_extras_new(void) {
    replog_extras *x = calloc(1, sizeof *x);
    if (x) x->draft = calloc(1, sizeof *x->draft);
    if (x && x->draft && buffer_extend(&x->draft->encoded, TAIL_BYTES)) {
        replog_extras_clear(x);
        return x;
    }
    replog_extras_free(x);
    return NULL;
}

void replog_extras_free(replog_extras *x) {
    if (x && x->draft) {
        buffer_free(&x->draft->headers);
        buffer_free(&x->draft->encoded);
        free(x->draft);
    }
    free(x);
}

void replog_extras_clear(replog_extras *x) {
    struct extras_draft *d = x->draft;
    buffer_clear(&d->headers);
    buffer_clear(&d->encoded);
    *d = (struct extras_draft){.headers = d->headers, .encoded = d->encoded};
}

/* ---- Setters */

replog_status replog_extras_add_header(replog_extras *x, const char *name, size_t name_bytes,
                                       const void *value, size_t value_bytes, replog_error *err) {
    struct extras_draft *d = x->draft;
    const struct record_header header = {
        {(const uint8_t *)name, name_bytes}, {value, value_bytes}, value == NULL};
    size_t before = d->headers.size_bytes;
    replog_status status = extras_add_header(&d->headers, d->n_headers, &header, err);
    d->headers.failed = false;
    if (status) return status;
    d->encoded.size_bytes = d->encoded_headers_bytes;
    const struct slice added = {d->headers.data + before, d->headers.size_bytes - before};
    write_record_encode_more(&d->encoded, &(struct extras){.headers = added}, &(struct route){0});
    if (buffer_extend(&d->encoded, TAIL_BYTES)) {
        d->encoded_headers_bytes = d->encoded.size_bytes - TAIL_BYTES;
        d->fields.flags |= EXTRA_HEADERS;
        d->n_headers++;
    } else {
        d->encoded.failed = false;
        d->headers.size_bytes = before;
        status = error_no_memory(err, "a header");
    }
    d->fields.headers = (struct slice){d->headers.data, d->headers.size_bytes};
    encode_tail(d);
    return status;
}

static void set_flag(struct extras_draft *d, unsigned flag, bool is_set) {
    d->fields.flags = is_set ? d->fields.flags | flag : d->fields.flags & ~flag;
    encode_tail(d);
}

void replog_extras_set_event_time(replog_extras *x, int64_t time_ms) {
    x->draft->fields.time_ms = time_ms;
    set_flag(x->draft, EXTRA_TIME, true);
}

void client_extras_clear_time(replog_extras *x) {
    x->draft->fields.time_ms = 0;
    set_flag(x->draft, EXTRA_TIME, false);
}

replog_status replog_extras_set_ttl(replog_extras *x, uint64_t ttl_ms, replog_error *err) {
    if (ttl_ms == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the TTL is 0: give at least 1 ms, or none for a key that stays");
    replog_status status =
        extras_check(&(struct extras){.ttl_ms = ttl_ms}, REPLOG_OP_PUT, 0, 0, err);
    if (status) return status;
    x->draft->fields.ttl_ms = ttl_ms;
    set_flag(x->draft, EXTRA_TTL, true);
    return REPLOG_OK;
}

void replog_extras_clear_ttl(replog_extras *x) {
    x->draft->fields.ttl_ms = 0;
    set_flag(x->draft, EXTRA_TTL, false);
}

void replog_extras_set_empty_key(replog_extras *x, bool is_empty) {
    set_flag(x->draft, EXTRA_EMPTY_KEY, is_empty);
}

void replog_extras_set_null_value(replog_extras *x, bool is_null) {
    set_flag(x->draft, EXTRA_NULL_VALUE, is_null);
}

static replog_status set_times(struct extras_draft *d, uint64_t delay_ms, uint64_t at_ms,
                               replog_error *err) {
    const struct route route = {d->route.log, delay_ms, at_ms};
    replog_status status = route_check(&route, err);
    if (status) return status;
    d->route = route;
    encode_tail(d);
    return REPLOG_OK;
}

replog_status replog_extras_set_delay(replog_extras *x, uint64_t delay_ms, replog_error *err) {
    return set_times(x->draft, delay_ms, x->draft->route.at_ms, err);
}

replog_status replog_extras_set_due(replog_extras *x, int64_t at_ms, replog_error *err) {
    bool has_ten_digits = at_ms >= 1000000000 && at_ms < INT64_C(10000000000);
    if (has_ten_digits && (uint64_t)at_ms > clock_wall_us() / 1000000)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the due time %" PRId64
                         " ms lies in 1970, but in the future as seconds: multiply it by 1000",
                         at_ms);
    return set_times(x->draft, x->draft->route.delay_ms, at_ms > 0 ? (uint64_t)at_ms : 1, err);
}

replog_status replog_extras_set_log(replog_extras *x, const char *log, replog_error *err) {
    struct extras_draft *d = x->draft;
    replog_status status = log ? client_check_log_name(log, err) : REPLOG_OK;
    if (status) return status;
    d->log[0] = '\0';
    if (log) memcpy(d->log, log, strlen(log) + 1);
    d->route.log = slice_of_text(d->log);
    encode_tail(d);
    return REPLOG_OK;
}

replog_status replog_extras_copy(replog_extras *x, const replog_extras *from, replog_error *err) {
    if (x == from) return REPLOG_OK;
    struct extras_draft *d = x->draft;
    const struct route *route = client_extras_route(from);
    replog_status status = REPLOG_OK;
    replog_header h;
    replog_extras_clear(x);
    for (size_t at = 0; !status && replog_extras_next_header(from, &at, &h);)
        status = replog_extras_add_header(x, h.name, h.name_bytes, h.value, h.value_bytes, err);
    if (status) {
        replog_extras_clear(x);
        return status;
    }
    d->fields = client_extras_fields(from);
    d->fields.headers.data = d->headers.data;
    if (route) {
        memcpy(d->log, from->draft->log, sizeof d->log);
        d->route = (struct route){slice_of_text(d->log), route->delay_ms, route->at_ms};
    }
    encode_tail(d);
    return REPLOG_OK;
}

/* ---- Getters */

bool replog_extras_next_header(const replog_extras *x, size_t *cursor, replog_header *header) {
    if (!x) return false;
    const struct slice all = x->draft ? x->draft->fields.headers : x->received.headers;
    if (*cursor >= all.size_bytes) return false;
    struct slice rest = {all.data + *cursor, all.size_bytes - *cursor};
    struct record_header h;
    if (!(x->draft ? extras_next_header(&rest, &h) : read_next_header(&rest, &h))) return false;
    *cursor = all.size_bytes - rest.size_bytes;
    *header = (replog_header){.name = h.name.data ? (const char *)h.name.data : "",
                              .name_bytes = h.name.size_bytes};
    if (h.is_null) return true;
    header->value = h.value.data ? (const char *)h.value.data : "";
    header->value_bytes = h.value.size_bytes;
    return true;
}

bool replog_extras_find_header(const replog_extras *x, const char *name, size_t name_bytes,
                               replog_header *header) {
    bool is_found = false;
    replog_header h;
    for (size_t at = 0; replog_extras_next_header(x, &at, &h);) {
        if (h.name_bytes != name_bytes || (name_bytes && memcmp(h.name, name, name_bytes) != 0))
            continue;
        *header = h;
        is_found = true;
    }
    return is_found;
}

/* Returns the fields, but not the headers of received extras. */
static struct extras numbers_of(const replog_extras *x) {
    if (!x) return (struct extras){0};
    if (x->draft) return x->draft->fields;
    return (struct extras){
        .flags = x->received.flags, .time_ms = x->received.time_ms, .ttl_ms = x->received.ttl_ms};
}

struct extras client_extras_fields(const replog_extras *x) {
    struct extras fields = numbers_of(x);
    replog_header h;
    for (size_t at = 0; x && !x->draft && replog_extras_next_header(x, &at, &h);)
        fields.headers.size_bytes += HEADER_OVERHEAD_BYTES + h.name_bytes + h.value_bytes;
    return fields;
}

const struct route *client_extras_route(const replog_extras *x) {
    const struct route *r = x && x->draft ? &x->draft->route : NULL;
    return r && (r->log.size_bytes || r->delay_ms || r->at_ms) ? r : NULL;
}

bool replog_extras_event_time(const replog_extras *x, int64_t *time_ms) {
    const struct extras fields = numbers_of(x);
    if (fields.flags & EXTRA_TIME) *time_ms = fields.time_ms;
    return fields.flags & EXTRA_TIME;
}

uint64_t replog_extras_ttl(const replog_extras *x) {
    return numbers_of(x).ttl_ms;
}

bool replog_extras_empty_key(const replog_extras *x) {
    return numbers_of(x).flags & EXTRA_EMPTY_KEY;
}

bool replog_extras_null_value(const replog_extras *x) {
    return numbers_of(x).flags & EXTRA_NULL_VALUE;
}
