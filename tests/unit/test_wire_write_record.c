/* Tests with seeded batches that records pass a request, a block with parts, and its cut blocks
 * unchanged. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "base/clock.h"
#include "wire/append.h"

enum { SEEDS = 300, MOST_RECORDS = 20 };

struct written {
    struct slice key, value;
    struct buffer headers;
    struct extras extras;
    struct route route;
    bool is_found;
};

struct sample {
    struct written records[MOST_RECORDS];
    size_t n;
    struct append_block block;
    struct block_header header;
};

static const char *const logs[] = {"", "own", "other", "third/log"};

static struct slice some_text(uint64_t *rng) {
    return slice_of_text(&"abcdefgh"[rng_between(rng, 0, 8)]);
}

static void invent(uint64_t *rng, struct written *w) {
    struct extras *e = &w->extras;
    w->key = some_text(rng);
    w->value = some_text(rng);
    e->flags = (unsigned)rng_next(rng) &
               (EXTRA_TIME | EXTRA_HEADERS | (w->key.size_bytes ? EXTRA_TTL : EXTRA_EMPTY_KEY));
    if (!w->key.size_bytes && !w->value.size_bytes) e->flags |= EXTRA_NULL_VALUE;
    if (e->flags & EXTRA_TIME) e->time_ms = rng_next(rng) % 2 ? (int64_t)rng_next(rng) : 0;
    if (e->flags & EXTRA_TTL) e->ttl_ms = rng_between(rng, 1, REPLOG_MAX_DELAY_MS);
    for (size_t n = e->flags & EXTRA_HEADERS ? rng_between(rng, 1, 3) : 0; n > 0; n--) {
        struct record_header h = {.name = some_text(rng)};
        h.is_null = rng_next(rng) % 3 == 0;
        if (!h.is_null) h.value = some_text(rng);
        assert_int_equal(extras_add_header(&w->headers, 0, &h, NULL), REPLOG_OK);
    }
    e->headers = (struct slice){w->headers.data, w->headers.size_bytes};
    w->route.log = slice_of_text(logs[rng_between(rng, 0, 3)]);
    uint64_t ms = rng_between(rng, 0, 1);
    *(rng_next(rng) % 2 ? &w->route.delay_ms : &w->route.at_ms) = ms;
}

static void build(uint64_t seed, struct sample *s) {
    const struct slice own = slice_of_text("own");
    struct buffer request = {0}, more = {0};
    uint64_t rng = seed;
    *s = (struct sample){.n = rng_between(&rng, 1, MOST_RECORDS)};
    for (struct written *w = s->records; w < s->records + s->n; w++) {
        invent(&rng, w);
        buffer_clear(&more);
        write_record_encode_more(&more, &w->extras, &w->route);
        write_record_encode(&request, REPLOG_OP_PUT, w->key, w->value,
                            (struct slice){more.data, more.size_bytes});
        if (!w->route.log.size_bytes) w->route.log = own;
    }
    if (seed % 2) append_encode_job(&request, &(struct block_job){1, 2, own, own});
    assert_int_equal(append_decode_request(request.data, request.size_bytes, &own, false, NULL,
                                           &(struct append_request){0}, &s->block, NULL),
                     REPLOG_OK);
    s->header = (struct block_header){.length = (uint32_t)s->block.blob->size_bytes,
                                      .n_records = s->block.n_records,
                                      .flags = s->block.flags,
                                      .first_seq = 1};
    (void)block_seal(s->block.blob->data, &s->header);
    buffer_free(&request);
    buffer_free(&more);
}

static void free_sample(struct sample *s) {
    for (size_t i = 0; i < s->n; i++) buffer_free(&s->records[i].headers);
    blob_unref(s->block.blob);
}

static bool belongs_to(const struct written *w, const struct part *p) {
    return slice_compare(w->route.log, p->log) == 0 &&
           w->route.delay_ms * 1000 == (p->kind == PART_AFTER ? p->time_us : 0) &&
           w->route.at_ms * 1000 == (p->kind == PART_AT ? p->time_us : 0);
}

static void assert_same(const replog_record *r, const struct written *w) {
    struct extras e = block_extras_of(r);
    assert_int_equal(slice_compare((struct slice){r->key, r->key_bytes}, w->key), 0);
    assert_int_equal(slice_compare((struct slice){r->value, r->value_bytes}, w->value), 0);
    assert_int_equal(e.flags, w->extras.flags);
    assert_true(e.time_ms == w->extras.time_ms && e.ttl_ms == w->extras.ttl_ms);
    assert_int_equal(slice_compare(e.headers, w->extras.headers), 0);
}

/* Returns the header of a part's block, which must be valid. */
static struct block_header cut(const struct sample *s, const struct part *part,
                               struct buffer *out) {
    struct block_header h = {0};
    part_cut(&s->header, part, out);
    assert_int_equal(block_check(out->data, out->size_bytes, &h, NULL), REPLOG_OK);
    return h;
}

/* Returns the number of its PUT records. */
static size_t compare_part(struct sample *s, const struct part *part) {
    struct buffer bytes = {0};
    struct block_header h = cut(s, part, &bytes);
    struct block_walk at = {0};
    replog_record r = {0};
    for (struct written *w = s->records; w < s->records + s->n; w++) {
        if (!belongs_to(w, part)) {
            assert_true(w->is_found || at.index > 0); /* the order of the parts */
            continue;
        }
        assert_true(!w->is_found && block_next(bytes.data, &h, &at, &r));
        if (r.key) assert_same(&r, w);
        w->is_found = true;
    }
    assert_int_equal(h.n_records, at.index + (s->n > 1));
    buffer_free(&bytes);
    return at.index;
}

static void each_record_reaches_its_part_unchanged(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sample s;
        struct part part;
        uint64_t n = 0, seq = 1;
        build(seed, &s);
        const uint8_t *bytes = s.block.blob->data;
        assert_int_equal(block_check(bytes, s.header.length, &s.header, NULL), REPLOG_OK);
        for (struct part_walk at = {0}; parts_next(bytes, &s.header, &at, &part);) {
            assert_int_equal(part.first_seq, seq);
            seq += part.n_records;
            n += compare_part(&s, &part);
        }
        assert_int_equal(n, s.n);
        free_sample(&s);
    }
}

static void a_changed_block_is_refused_or_has_valid_parts(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS / 20; seed++) {
        struct sample s;
        struct part part;
        build(seed, &s);
        uint8_t *bytes = s.block.blob->data;
        for (size_t i = BLOCK_HEADER_BYTES; i < s.header.length; i++) {
            bytes[i] ^= (uint8_t)(1 << seed % 8);
            (void)block_seal(bytes, &s.header);
            bool is_valid = block_check(bytes, s.header.length, &s.header, NULL) == REPLOG_OK;
            uint32_t n = 0;
            for (struct part_walk at = {0}; is_valid && parts_next(bytes, &s.header, &at, &part);) {
                struct buffer out = {0};
                n += cut(&s, &part, &out).n_records;
                buffer_free(&out);
            }
            assert_true(!is_valid || n == s.header.n_records);
            bytes[i] ^= (uint8_t)(1 << seed % 8);
        }
        free_sample(&s);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_record_reaches_its_part_unchanged),
        cmocka_unit_test(a_changed_block_is_refused_or_has_valid_parts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
