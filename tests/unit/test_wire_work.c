/* Tests the forms of jobs: messages, WORK records, and the job of a block. Each must go round, and
 * its decoder must stay within any damaged copy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/hash.h"
#include "replog.fields.h"
#include "wire/append.h"
#include "wire/request.h"
#include "wire/work.h"

typedef bool decoder(uint8_t *bytes, size_t size_bytes);

/* Decodes copies that are cut short, or have one changed byte. Returns how many were refused. */
static size_t count_refused(decoder *decode, const uint8_t *bytes, size_t size_bytes) {
    static const uint8_t changes[] = {0x01, 0x10, 0x80, 0xff};
    size_t n_refused = 0;
    for (size_t at = 0; at < size_bytes; at++) {
        for (size_t i = 0; i <= sizeof changes; i++) {
            size_t n = i < sizeof changes ? size_bytes : at + 1;
            uint8_t *copy = memcpy(malloc(n), bytes, n);
            if (i < sizeof changes) copy[at] ^= changes[i];
            n_refused += !decode(copy, n);
            free(copy);
        }
    }
    return n_refused;
}

static bool is_request(uint8_t *bytes, size_t size_bytes) {
    struct work_ask ask;
    if (work_decode_request(bytes, size_bytes, &ask, NULL, NULL)) return false;
    struct work_lease *leases = malloc(ask.n_leases * sizeof *leases + 1);
    assert_int_equal(work_decode_request(bytes, size_bytes, &ask, leases, NULL), REPLOG_OK);
    free(leases);
    assert_true(name_is_valid(slice_of_text(ask.consumer)) && ask.take <= WORK_MAX_TAKE);
    return true;
}

static void requests_go_round(void **state) {
    (void)state;
    const struct work_lease sent[] = {{.seq = 7, .token = 9, .use = LEASE_UNUSED},
                                      {.seq = UINT64_MAX, .token = 1, .use = LEASE_DONE}};
    struct work_lease got[2];
    struct work_ask ask = {"mail/1", "host:1", 3, 500, 77, 2, 0};
    struct buffer b = {0};
    work_encode_request(&b, &ask, sent);
    assert_int_equal(work_decode_request(b.data, b.size_bytes, &ask, got, NULL), REPLOG_OK);
    assert_string_equal(ask.consumer, "mail/1");
    assert_string_equal(ask.worker, "host:1");
    assert_true(ask.take == 3 && ask.wait_ms == 500 && ask.cluster_id == 77 && ask.n_leases == 2);
    for (int i = 0; i < 2; i++)
        assert_true(got[i].seq == sent[i].seq && got[i].token == sent[i].token &&
                    got[i].use == sent[i].use);
    assert_true(count_refused(is_request, b.data, b.size_bytes) > b.size_bytes);
    buffer_free(&b);
}

static bool is_reply(uint8_t *bytes, size_t size_bytes) {
    struct work_reply reply = {.at = pb_read(bytes, size_bytes)};
    struct work_lease lost;
    replog_job job;
    for (enum work_part part; (part = work_decode_part(&reply, &job, &lost));)
        if (part == WORK_PART_JOB) (void)hash64(job.entry.value, job.entry.value_bytes);
    return !reply.at.failed;
}

static void replies_go_round(void **state) {
    (void)state;
    static const uint8_t value[200] = {1};
    struct buffer b = {0};
    struct work_lease lost = {.seq = 3, .token = 4, .has_ended = true};
    replog_job job;
    work_encode_job(
        &b, &(replog_record){.seq = 5, .op = REPLOG_OP_PUT, .value = value, .value_bytes = 200},
        &(struct read_more){6, {.flags = EXTRA_TTL, .ttl_ms = 7}}, 99, 2, 8);
    work_encode_lost(&b, &lost);
    work_encode_end(&b, 1500, 77);
    struct work_reply reply = {.at = pb_read(b.data, b.size_bytes)};
    assert_int_equal(work_decode_part(&reply, &job, &lost), WORK_PART_JOB);
    assert_true(job.entry.seq == 5 && job.entry.time_us == 99 && job.attempt == 2 &&
                job.token == 8);
    assert_true(reply.details.offset == 6 && reply.details.ttl_ms == 7);
    assert_int_equal(job.entry.value_bytes, sizeof value);
    assert_memory_equal(job.entry.value, value, sizeof value);
    assert_int_equal(work_decode_part(&reply, &job, &lost), WORK_PART_LOST);
    assert_true(lost.seq == 3 && lost.token == 4 && lost.has_ended);
    assert_int_equal(work_decode_part(&reply, &job, &lost), WORK_PART_END);
    assert_true(!reply.at.failed && reply.lease_ms == 1500 && reply.cluster_id == 77);
    assert_true(count_refused(is_reply, b.data, b.size_bytes) > sizeof value);
    buffer_free(&b);
}

static bool is_record(uint8_t *bytes, size_t size_bytes) {
    return !work_record_decode((struct slice){bytes, size_bytes}, &(struct work_record){0}, NULL);
}

static void records_go_round(void **state) {
    (void)state;
    const struct job_state leased = {9, 10, 11, 12, 13, .stage = JOB_LEASED};
    struct buffer jobs = {0}, b = {0};
    struct job_state job;
    job_state_encode(&(struct job_state){.seq = 8}, NULL, &jobs);
    job_state_encode(&leased, NULL, &jobs);
    struct work_record got, sent = {.move.consumer = {.name = "w", .next_seq = 9},
                                    .tally = {1, 2, 3, 4, 5, 6, 7},
                                    .jobs = {jobs.data, jobs.size_bytes}};
    work_record_encode(&sent, &b);
    assert_int_equal(work_record_decode((struct slice){b.data, b.size_bytes}, &got, NULL), 0);
    assert_true(got.move.change == CONSUMER_MOVE && got.move.consumer.next_seq == 9);
    assert_memory_equal(&got.tally, &sent.tally, offsetof(struct job_tally, n_skipped));
    assert_int_equal(got.tally.n_skipped, 7);
    struct cursor c = {.data = got.jobs.data, .size_bytes = got.jobs.size_bytes};
    assert_true(job_state_next(&c, &job, NULL) && job.seq == 8 && job.stage == JOB_ENDED);
    assert_true(job_state_next(&c, &job, NULL));
    assert_memory_equal(&job, &leased, offsetof(struct job_state, doubts));
    assert_true(!job_state_next(&c, &job, NULL) && !c.failed);
    assert_true(count_refused(is_record, b.data, b.size_bytes) >= b.size_bytes - 3);
    buffer_free(&jobs);
    buffer_free(&b);
}

/* Corrects length and hash first, so that the other checks are reached. */
static bool is_block(uint8_t *bytes, size_t size_bytes) {
    struct block_header h;
    if (size_bytes < BLOCK_HEADER_BYTES) return false;
    put_u32(bytes + 16, (uint32_t)size_bytes);
    put_u64(bytes, hash64(bytes + 8, size_bytes - 8));
    if (block_check(bytes, size_bytes, &h, NULL)) return false;
    assert_true(!(h.flags & BLOCK_JOB) ||
                name_is_valid(block_job_of(bytes, h.length, h.flags).consumer));
    return true;
}

static void the_largest_append_carries_its_job(void **state) {
    (void)state;
    static uint8_t value[REPLOG_MAX_VALUE_BYTES - BLOCK_RECORD_HEADER_BYTES];
    uint8_t letters[REPLOG_MAX_NAME_BYTES];
    struct slice name = {memset(letters, 'n', sizeof letters), sizeof letters}, none = {0};
    for (int is_large = 0; is_large < 2; is_large++) {
        struct block_job sent = {5, 6, name, is_large ? name : none};
        struct buffer b = {0};
        struct append_request request;
        struct append_block block;
        for (int i = 0; i < 3; i++)
            append_encode_record(&b, REPLOG_OP_PUT, none,
                                 (struct slice){value, is_large ? sizeof value : 1});
        append_encode_job(&b, &sent);
        assert_int_equal(
            append_decode_request(b.data, b.size_bytes, NULL, false, NULL, &request, &block, NULL),
            REPLOG_INVALID_ARGUMENT);
        assert_int_equal(
            append_decode_request(b.data, b.size_bytes, &name, false, NULL, &request, &block, NULL),
            0);
        struct block_header h = {.length = (uint32_t)block.blob->size_bytes,
                                 .n_records = block.n_records,
                                 .flags = block.flags,
                                 .first_seq = 10};
        block_seal(block.blob->data, &h);
        assert_true(is_block(block.blob->data, h.length) && block_data_seq(&h) == 12);
        struct block_job got = block_job_of(block.blob->data, h.length, h.flags);
        assert_true(got.seq == 5 && got.token == 6 && !slice_compare(got.consumer, name) &&
                    !slice_compare(got.log, sent.log));
        if (is_large)
            assert_int_equal(h.length, BLOCK_MAX_APPEND_BYTES);
        else
            assert_true(count_refused(is_block, block.blob->data, h.length) > h.length);
        blob_unref(block.blob);
        buffer_free(&b);
    }
}

static bool takes_delay(const char *log, enum lease_use use, uint32_t delay_ms) {
    struct work_lease got, sent = {.seq = 7, .token = 9, .use = use, .delay_ms = delay_ms};
    struct work_ask ask = {.consumer = "w", .n_leases = 1};
    struct buffer b = {0};
    work_encode_request(&b, &ask, &sent);
    request_encode_log(&b, slice_of_text(log));
    bool is_taken = work_decode_request(b.data, b.size_bytes, &ask, &got, NULL) == REPLOG_OK;
    assert_true(!is_taken || (got.delay_ms == delay_ms && !got.has_ended));
    assert_true(count_refused(is_request, b.data, b.size_bytes) > 0);
    buffer_free(&b);
    return is_taken;
}

static void only_a_release_in_a_named_log_has_a_delay(void **state) {
    (void)state;
    for (enum lease_use use = LEASE_DONE; use <= LEASE_UNUSED; use++)
        assert_int_equal(takes_delay("a", use, REPLOG_MAX_JOB_DELAY_MS), use == LEASE_RELEASE);
    assert_false(takes_delay("a", LEASE_RELEASE, REPLOG_MAX_JOB_DELAY_MS + 1));
    assert_false(takes_delay("", LEASE_RELEASE, 1));
}

/* Checks the reason that a member takes from the only lease of a request, and frees that. */
static void expect_reason(struct buffer *b, const char *text, size_t n) {
    struct work_ask ask;
    struct work_lease got;
    assert_int_equal(work_decode_request(b->data, b->size_bytes, &ask, &got, NULL), REPLOG_OK);
    assert_true(got.reason.size_bytes == n && ask.reason_bytes == n);
    if (n) assert_memory_equal(got.reason.data, text, n);
    buffer_free(b);
}

/* Encodes a release like a client that does not clean its reason. */
static void encode_unchecked(struct buffer *b, struct slice reason) {
    pb_put_text(b, PB_WORK_REQUEST_CONSUMER, "w");
    size_t content = pb_begin(b, PB_WORK_REQUEST_RELEASE);
    pb_put_varint(b, PB_LEASE_SEQ, 1);
    pb_put_varint(b, PB_LEASE_TOKEN, 1);
    pb_put_bytes(b, PB_LEASE_REASON, reason.data, reason.size_bytes);
    pb_end(b, content);
}

/* The encoder replaces bytes that are no characters, and the decoder stops at the first one. */
static void a_reason_is_cut_between_characters(void **state) {
    (void)state;
    static const char *const good[] = {"a", "\n", "\xc3\xa4", "\xe2\x82\xac", "\xf0\x9f\x98\x80"};
    static const char *const bad[] = {"",         "\xff",         "\xc0\x80",
                                      "\xe2\x82", "\xed\xa0\x80", "\xf4\x90\x80\x80"};
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        uint8_t raw[400];
        char clean[sizeof raw];
        uint64_t rng = seed, size = rng_between(&rng, 1, sizeof raw - 4);
        size_t n = 0, clean_bytes = 0, valid_bytes = SIZE_MAX;
        while (n < size) {
            bool is_bad = rng_next(&rng) % 100 == 0;
            const char *piece = is_bad ? bad[rng_next(&rng) % 6] : good[rng_next(&rng) % 5];
            if (is_bad) valid_bytes = min_u64(valid_bytes, n);
            for (size_t i = 0; i < max_u64(strlen(piece), 1); i++) {
                raw[n] = (uint8_t)piece[i];
                clean[n++] = (char)(is_bad ? '?' : piece[i]);
                if (n <= REPLOG_MAX_REASON_BYTES && (is_bad || !piece[i + 1])) clean_bytes = n;
            }
        }
        struct work_lease sent = {.seq = 1, .token = 1, .use = LEASE_RELEASE, .reason = {raw, n}};
        struct buffer b = {0};
        work_encode_request(&b, &(struct work_ask){.consumer = "w", .n_leases = 1}, &sent);
        expect_reason(&b, clean, clean_bytes);
        encode_unchecked(&b, sent.reason);
        expect_reason(&b, clean, min_u64(valid_bytes, clean_bytes));
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_go_round),
        cmocka_unit_test(replies_go_round),
        cmocka_unit_test(records_go_round),
        cmocka_unit_test(the_largest_append_carries_its_job),
        cmocka_unit_test(only_a_release_in_a_named_log_has_a_delay),
        cmocka_unit_test(a_reason_is_cut_between_characters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
