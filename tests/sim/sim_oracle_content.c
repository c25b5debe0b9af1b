/* sim_oracle_content.c: the content of appends. It results from an append's number and seed, and is
 * not stored. The first record is a PUT whose value begins with the append's number. */
#include <stdio.h>
#include <stdlib.h>

#include "sim_oracle_impl.h"

enum {
    MOST_HEADERS = 3,
    MOST_HEADER_BYTES = 300,
    CONTESTED_KEYS = 3 /* appends with TTLs prefer these, so that writes race with expiries */
};

static struct {
    uint8_t key[REPLOG_MAX_KEY_BYTES];
    uint8_t value[2 * REPLOG_MAX_VALUE_BYTES];
    struct buffer headers;
} scratch;

static size_t make_key(const struct oracle *o, unsigned number) {
    size_t n = (size_t)snprintf((char *)scratch.key, 16, "k%02u", number);
    if (number % 8 != 7 || o->long_key_bytes <= n) return n;
    memset(scratch.key + n, 'x', o->long_key_bytes - n);
    return o->long_key_bytes;
}

struct slice sim_oracle_key(struct sim *sim, unsigned number) {
    return (struct slice){scratch.key, make_key(oracle_of(sim), number)};
}

unsigned sim_oracle_n_keys(struct sim *sim) {
    return oracle_of(sim)->n_keys;
}

unsigned oracle_key_number(struct oracle *o, struct slice key) {
    if (key.size_bytes < 3 || key.data[0] != 'k') return ORACLE_MAX_KEYS;
    unsigned number = (unsigned)(key.data[1] - '0') * 10 + (unsigned)(key.data[2] - '0');
    if (number >= o->n_keys || make_key(o, number) != key.size_bytes) return ORACLE_MAX_KEYS;
    return memcmp(scratch.key, key.data, key.size_bytes) == 0 ? number : ORACLE_MAX_KEYS;
}

static void make_value(uint32_t append, uint32_t index, uint32_t n_records, uint64_t r, size_t n) {
    memset(scratch.value, (int)(r & 0xff), n);
    if (n < ORACLE_ID_BYTES) return;
    put_u32(scratch.value, 0x53696d21); /* "!miS" */
    put_u32(scratch.value + 4, append);
    put_u32(scratch.value + 8, index);
    put_u32(scratch.value + 12, n_records);
    scratch.value[n - 1] = (uint8_t)(r >> 8);
}

void oracle_record(struct oracle *o, uint32_t append, uint32_t index, struct oracle_record *out) {
    if (o->appends[append].letter) {
        index = o->appends[append].letter->index;
        append = o->appends[append].letter->append;
    }
    if (o->appends[append].plan.is_produced) {
        append += index;
        index = 0;
    }
    const struct oracle_append *a = &o->appends[append];
    const struct sim_append *p = &a->plan;
    uint32_t n_records = p->is_produced ? 1 : p->n_records;
    uint64_t state = a->seed + index * 0x9e3779b97f4a7c15ull, r = rng_next(&state);
    bool keyed = rng_between(&state, 1, 100) <= p->percent_keyed;
    bool delete = index > 0 && keyed && rng_between(&state, 1, 100) <= p->percent_deletes;
    *out = (struct oracle_record){.op = delete ? REPLOG_OP_DELETE : REPLOG_OP_PUT,
                                  .key_number = ORACLE_MAX_KEYS,
                                  .key = {scratch.key, 0},
                                  .value = {scratch.value, 0}};
    if (p->is_expiry) {
        out->op = REPLOG_OP_DELETE;
        out->key_number = p->expired_key;
        out->key.size_bytes = make_key(o, p->expired_key);
        return;
    }
    if (keyed) {
        out->key_number = (unsigned)rng_between(&state, 0, o->n_keys - 1);
        if (p->most_ttl_ms && a->seed % 2) out->key_number %= CONTESTED_KEYS;
        /* a batch of long keys would be too large */
        if (n_records > 16 && out->key_number % 8 == 7) out->key_number--;
        out->key.size_bytes = make_key(o, out->key_number);
    }
    if (delete) return;
    size_t n = rng_between(&state, p->value_min, p->value_max);
    if (index == 0 && n < ORACLE_ID_BYTES) n = ORACLE_ID_BYTES;
    make_value(append, index, n_records, r, n);
    out->value.size_bytes = n;
}

/* Names may be empty or repeat, and values may be empty or null. */
static struct slice make_headers(uint64_t *state) {
    static const char *const names[] = {"", "a", "trace-id", "gr\xc3\xbcn"};
    uint8_t value[MOST_HEADER_BYTES];
    buffer_clear(&scratch.headers);
    for (size_t i = 0, n = rng_between(state, 0, MOST_HEADERS); i < n; i++) {
        uint64_t kind = rng_between(state, 0, 4);
        struct record_header h = {
            slice_of_text(names[rng_between(state, 0, 3)]), {value, 0}, kind == 0};
        if (kind > 1) h.value.size_bytes = rng_between(state, 1, kind == 2 ? sizeof value : 8);
        memset(value, (uint8_t)rng_next(state), h.value.size_bytes);
        CHECK(!extras_add_header(&scratch.headers, i, &h, NULL));
    }
    return (struct slice){scratch.headers.data, scratch.headers.size_bytes};
}

struct extras sim_oracle_extras(struct sim *sim, uint32_t append, uint32_t index) {
    struct oracle *o = oracle_of(sim);
    const struct oracle_append *a = &o->appends[append];
    struct oracle_record r;
    struct extras e = {0};
    if (a->letter) return a->letter->extras;
    if (!a->plan.has_extras) return e;
    uint64_t state = a->plan.is_produced ? ~a[index].seed : ~a->seed + index;
    oracle_record(o, append, index, &r);
    e.headers = make_headers(&state);
    if (e.headers.size_bytes) e.flags |= EXTRA_HEADERS;
    if (rng_between(&state, 0, 1)) e.flags |= EXTRA_TIME;
    if ((e.flags & EXTRA_TIME) && rng_between(&state, 0, 3)) e.time_ms = (int64_t)rng_next(&state);
    if (a->plan.batch_ms) {
        e.flags |= EXTRA_TIME;
        e.time_ms = (int64_t)(a->plan.batch_ms + rng_between(&state, 0, 500));
    }
    if (r.key.size_bytes == 0) {
        if (rng_between(&state, 0, 1)) e.flags |= EXTRA_EMPTY_KEY;
        if (r.value.size_bytes == 0 && rng_between(&state, 0, 1)) e.flags |= EXTRA_NULL_VALUE;
    } else if (r.op == REPLOG_OP_PUT && a->plan.most_ttl_ms && rng_between(&state, 0, 2)) {
        e.flags |= EXTRA_TTL;
        e.ttl_ms = rng_between(&state, 1, a->plan.most_ttl_ms);
    }
    return e;
}

bool oracle_has_ttl(struct oracle *o, uint32_t append) {
    for (uint32_t i = 0; i < o->appends[append].plan.n_records; i++)
        if (sim_oracle_extras(o->sim, append, i).ttl_ms) return true;
    return false;
}

uint32_t oracle_append_number(struct oracle *o, const void *value, size_t value_bytes) {
    const uint8_t *bytes = value;
    static const char probe[] = ORACLE_PROBE_TEXT;
    if (value_bytes == sizeof probe && memcmp(value, probe, sizeof probe) == 0) return ORACLE_PROBE;
    if (value_bytes < ORACLE_ID_BYTES || get_u32(bytes) != 0x53696d21) return ORACLE_NO_APPEND;
    uint32_t append = get_u32(bytes + 4);
    return append < o->n_appends ? append : ORACLE_NO_APPEND;
}

bool oracle_matches(struct oracle *o, uint32_t append, uint32_t index, replog_op op,
                    struct slice key, struct slice value) {
    struct oracle_record r;
    oracle_record(o, append, index, &r);
    if (op != r.op || key.size_bytes != r.key.size_bytes || value.size_bytes != r.value.size_bytes)
        return false;
    return (key.size_bytes == 0 || memcmp(key.data, r.key.data, key.size_bytes) == 0) &&
           (value.size_bytes == 0 || memcmp(value.data, r.value.data, value.size_bytes) == 0);
}

replog_op sim_oracle_record(struct sim *sim, uint32_t append, uint32_t index, struct slice *key,
                            struct slice *value) {
    struct oracle_record r;
    oracle_record(oracle_of(sim), append, index, &r);
    *key = r.key;
    *value = r.value;
    return r.op;
}

void sim_oracle_fill(struct sim *sim, uint32_t append, replog_batch *batch) {
    struct oracle *o = oracle_of(sim);
    for (uint32_t i = 0; i < o->appends[append].plan.n_records; i++) {
        struct oracle_record r;
        replog_error err = {.text = ""};
        oracle_record(o, append, i, &r);
        replog_status status = r.op == REPLOG_OP_DELETE
                                   ? replog_batch_delete(batch, r.key.data, r.key.size_bytes, &err)
                                   : replog_batch_put(batch, r.key.data, r.key.size_bytes,
                                                      r.value.data, r.value.size_bytes, &err);
        if (status) sim_fail(sim, "[client] a valid batch was rejected: %s", err.text);
    }
}
