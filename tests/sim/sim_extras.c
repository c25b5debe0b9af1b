#include "sim_extras.h"

#include "base/check.h"

replog_extras *sim_extras_new(struct sim *sim, uint32_t append, uint32_t index) {
    struct extras e = sim_oracle_extras(sim, append, index);
    replog_extras *x = replog_extras_new();
    CHECK(x);
    for (struct record_header h; extras_next_header(&e.headers, &h);)
        CHECK(!replog_extras_add_header(x, (const char *)h.name.data, h.name.size_bytes,
                                        h.is_null ? NULL : h.value.data, h.value.size_bytes, NULL));
    if (e.flags & EXTRA_TIME) replog_extras_set_event_time(x, e.time_ms);
    if (e.flags & EXTRA_TTL) CHECK(!replog_extras_set_ttl(x, e.ttl_ms, NULL));
    replog_extras_set_empty_key(x, e.flags & EXTRA_EMPTY_KEY);
    replog_extras_set_null_value(x, e.flags & EXTRA_NULL_VALUE);
    return x;
}

struct sim_details sim_details_of_reply(const struct read_details *d) {
    const struct extras e = {.flags = d->flags, .time_ms = d->time_ms, .ttl_ms = d->ttl_ms};
    struct slice headers = d->headers;
    uint64_t hash = sim_extras_hash(e);
    for (struct record_header h; read_next_header(&headers, &h);) hash = sim_header_hash(hash, h);
    return (struct sim_details){d->has_offset, d->offset, hash};
}

static uint64_t hash_of(const replog_extras *x) {
    struct extras e = {.ttl_ms = replog_extras_ttl(x)};
    replog_header h;
    if (e.ttl_ms) e.flags |= EXTRA_TTL;
    if (replog_extras_event_time(x, &e.time_ms)) e.flags |= EXTRA_TIME;
    if (replog_extras_empty_key(x)) e.flags |= EXTRA_EMPTY_KEY;
    if (replog_extras_null_value(x)) e.flags |= EXTRA_NULL_VALUE;
    if (replog_extras_next_header(x, &(size_t){0}, &h)) e.flags |= EXTRA_HEADERS;
    uint64_t hash = sim_extras_hash(e);
    for (size_t at = 0; replog_extras_next_header(x, &at, &h);) {
        struct slice name = {(const uint8_t *)h.name, h.name_bytes};
        struct slice value = {h.value, h.value_bytes};
        hash = sim_header_hash(hash, (struct record_header){name, value, !h.value});
    }
    return hash;
}

struct sim_details sim_details_of_reader(const replog_reader *reader) {
    struct sim_details d = {.extras_hash = hash_of(replog_reader_extras(reader))};
    d.has_offset = replog_reader_offset(reader, &d.offset);
    return d;
}

struct sim_details sim_details_of_job(const replog_worker *worker, size_t index) {
    struct sim_details d = {.extras_hash = hash_of(replog_worker_extras(worker, index))};
    d.has_offset = replog_worker_offset(worker, index, &d.offset);
    return d;
}
