/* Tests how the client library reads replies to streamed appends (client/lib/stream.c), to Read
 * (client/lib/records.c), to Scan (src/wire/scan.c), and to calls about consumers and sessions
 * (src/wire/consumer.c), and how the command line prints records, keys and consumers. Byte 0
 * selects one.
 *
 * A reply must complete the next append or end the call. Records must be in order of seq. Every
 * printed line must be one JSON object in UTF-8. */
#include "base/hash.h"
#include "base/json.h"
#include "client/cli/common/cli.h"
#include "client/lib/appends/lane.h"
#include "client/lib/calls/records.h"
#include "client/lib/appends/stream.h"
#include "fuzz.h"
#include "rpc/rpc_impl.h"
#include "wire/consumer.h"
#include "wire/scan.h"
#include "wire/unary.h"
#include "wire/work.h"

enum { SLOTS = 8 };

/* ---- Append replies */

static void on_answer(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    CHECK(!user && error);
    bool is_for_log = status == REPLOG_NOT_FOUND || status == REPLOG_FAILED_PRECONDITION ||
                      replog_error_cause(error) == REPLOG_CAUSE_LARGE_VALUE;
    CHECK(status == REPLOG_OK ? result != NULL : status == REPLOG_ABORTED || is_for_log);
}

static void appends(struct fuzz *f) {
    static struct client_append ring[SLOTS];
    static struct rpc_call rpc;
    replog_client c = {.leader = -1, .n_endpoints = 1, .in_flight = SLOTS, .pending = SLOTS};
    struct client_lane *lane = &c.lanes[0];
    struct client_call call = {.client = &c, .lane = lane, .kind = CALL_STREAM, .rpc = &rpc};
    mutex_init(&c.mu);
    cond_init(&c.work);
    cond_init(&c.room);
    cond_init(&c.changed);
    memset(ring, 0, sizeof ring);
    uint8_t kind = fuzz_u8(f);
    for (uint64_t i = 0; i < SLOTS; i++) {
        ring[i].fn = on_answer;
        ring[i].numbered = kind & 1;
        ring[i].number = kind & 1 ? i + 1 : 0;
    }
    *lane = (struct client_lane){.client = &c,
                                 .ring = ring,
                                 .capacity = SLOTS,
                                 .cursor = SLOTS,
                                 .tail = SLOTS,
                                 .session = 9,
                                 .acked_below = 1,
                                 .next_number = SLOTS + 1,
                                 .call = &call};
    while (f->left > 0 && !call.closed) {
        struct slice bytes = fuzz_bytes(f, fuzz_u8(f));
        uint8_t *exact = fuzz_exact(bytes.data, bytes.size_bytes);
        uint64_t before = lane->reply;
        client_stream_message_locked(&call, exact, bytes.size_bytes);
        free(exact);
        CHECK(lane->reply <= lane->cursor && lane->reply <= before + 1);
        CHECK((lane->reply == before) == call.closed);
        if (call.closed) continue;
        const replog_append_result *r = &ring[before].reply.result;
        CHECK(ring[before].done);
        CHECK(r->n_durable_on <= 16);
        bool has_seqs = ring[before].status == REPLOG_OK ||
                        (ring[before].status == REPLOG_ABORTED &&
                         ring[before].reply.failed_condition != REJECTED_NO_LEASE);
        if (has_seqs) CHECK(r->first_seq > 0 && r->last_seq >= r->first_seq);
    }
    cond_destroy(&c.work);
    cond_destroy(&c.room);
    cond_destroy(&c.changed);
    mutex_destroy(&c.mu);
}

/* ---- A strict JSON parser */

struct json {
    const char *at, *end;
};

static bool json_value(struct json *j, int depth);

static bool scan_text(struct json *j) {
    if (j->at == j->end || *j->at++ != '"') return false;
    while (j->at < j->end && *j->at != '"') {
        if ((unsigned char)*j->at < 0x20) return false;
        if (*j->at == '\\') {
            if (++j->at == j->end || !strchr("\"\\/bfnrtu", *j->at)) return false;
            for (int i = 0; *j->at == 'u' && i < 4; i++)
                if (j->at + i + 1 >= j->end || !strchr("0123456789abcdef", j->at[i + 1]))
                    return false;
            if (*j->at == 'u') j->at += 4;
        }
        j->at++;
    }
    return j->at < j->end && *j->at++ == '"';
}

static bool json_list(struct json *j, char end, bool named, int depth) {
    j->at++;
    if (j->at < j->end && *j->at == end) return j->at++, true;
    for (;;) {
        if (named && (!scan_text(j) || j->at == j->end || *j->at++ != ':')) return false;
        if (!json_value(j, depth + 1) || j->at == j->end) return false;
        char c = *j->at++;
        if (c == end) return true;
        if (c != ',') return false;
    }
}

static bool json_value(struct json *j, int depth) {
    if (j->at == j->end || depth > 4) return false;
    if (*j->at == '{') return json_list(j, '}', true, depth);
    if (*j->at == '[') return json_list(j, ']', false, depth);
    if (*j->at == '"') return scan_text(j);
    const char *begin = j->at;
    for (size_t i = 0; i < 2; i++) {
        static const char *const words[] = {"true", "false"};
        size_t n = strlen(words[i]);
        if ((size_t)(j->end - begin) >= n && memcmp(begin, words[i], n) == 0)
            return j->at += n, true;
    }
    while (j->at < j->end && *j->at >= '0' && *j->at <= '9') j->at++;
    return j->at > begin;
}

static void check_json(const struct buffer *line) {
    struct json j = {(const char *)line->data, (const char *)line->data + line->size_bytes};
    bool object = !line->failed && *j.at == '{' && json_value(&j, 0) && j.at == j.end;
    if (!object)
        fprintf(stderr, "no JSON object: %.*s\n", (int)line->size_bytes, (char *)line->data);
    CHECK(object && json_is_utf8(line->data, line->size_bytes));
}

static void print(const replog_entry *e) {
    struct buffer line = {0};
    cli_entry(&line, e, true);
    check_json(&line);
    buffer_clear(&line);
    cli_entry(&line, e, false);
    CHECK(!line.failed);
    buffer_free(&line);
}

/* ---- Read */

static void check_headers(struct read_details d) {
    for (struct record_header h; read_next_header(&d.headers, &h); d.n_headers--)
        (void)hash64(h.value.data, h.value.size_bytes);
    CHECK(d.n_headers == 0);
}

/* Takes the bytes for a ReadReply, and for a WorkReply. */
static void details(struct pb_reader at) {
    struct read_reply of_read = {.at = at};
    struct work_reply of_work = {.at = at};
    for (struct read_record r; read_decode_record(&of_read, &r);) check_headers(r.details);
    while (work_decode_part(&of_work, &(replog_job){0}, &(struct work_lease){0}))
        check_headers(of_work.details);
}

/* Passes received extras on to a batch, which must count them as announced. */
static void pass_on(const replog_extras *extras) {
    replog_batch *batch = replog_batch_new();
    if (replog_batch_put_with(batch, "k", 1, "", 0, extras, NULL) == REPLOG_OK)
        CHECK(replog_batch_bytes(batch) == 9 + replog_extras_bytes(extras));
    replog_batch_free(batch);
}

static void records(struct fuzz *f) {
    uint8_t kind = fuzz_u8(f);
    struct client_records r = {
        .has_all = kind & 1, .to_seq = kind & 2 ? 1000 : 0, .next_seq = kind & 4 ? 10 : 0};
    replog_status status = REPLOG_NOT_FOUND;
    while (f->left > 0 && status == REPLOG_NOT_FOUND) {
        struct slice bytes = fuzz_bytes(f, fuzz_u16(f) % 1024);
        uint8_t *exact = fuzz_exact(bytes.data, bytes.size_bytes);
        replog_entry e;
        replog_error err = {.text = ""};
        details(pb_read(exact, bytes.size_bytes));
        client_records_begin(&r, exact, bytes.size_bytes);
        for (uint64_t before = r.next_seq;
             (status = client_records_next(&r, &e, &err)) == REPLOG_OK; before = r.next_seq) {
            CHECK(e.seq >= before && e.seq > 0 && r.next_seq == e.seq + 1);
            CHECK(!r.to_seq || e.seq <= r.to_seq);
            CHECK(!r.has_all || before == 0 || e.seq == before);
            print(&e);
            pass_on(&r.extras);
        }
        CHECK(status == REPLOG_NOT_FOUND || err.text[0]);
        free(exact);
    }
    client_records_free(&r);
}

/* ---- Scan */

static void pairs(struct fuzz *f) {
    struct slice bytes = fuzz_bytes(f, f->left);
    uint8_t *exact = fuzz_exact(bytes.data, bytes.size_bytes);
    struct scan_reply reply;
    struct get_reply pair;
    struct buffer line = {0};
    bool is_valid = scan_decode_reply(exact, bytes.size_bytes, &reply);
    CHECK(is_valid != reply.at.failed);
    while (scan_decode_pair(&reply, &pair)) {
        CHECK(is_valid);
        buffer_clear(&line);
        cli_json_pair(&line,
                      &(replog_pair){pair.key.data, pair.key.size_bytes, pair.value.data,
                                     pair.value.size_bytes, pair.seq},
                      pair.expires_us);
        check_json(&line);
    }
    buffer_free(&line);
    free(exact);
}

/* ---- Consumers and sessions */

static void print_consumer(const replog_consumer *consumer) {
    struct buffer line = {0};
    json_open_object(&line, NULL);
    cli_json_consumer(&line, consumer);
    json_close_object(&line);
    check_json(&line);
    buffer_free(&line);
}

static void check_policy(const struct job_policy *p) {
    CHECK(p->n_backoff <= REPLOG_MAX_BACKOFF_STEPS);
    CHECK(memchr(p->dead_letter, 0, sizeof p->dead_letter));
}

/* Takes the bytes for the replies with settings of jobs, and for a ListJobsReply. */
static void jobs(const uint8_t *bytes, size_t n) {
    replog_consumer consumer;
    struct job_policy policy;
    struct job_details d;
    struct pb_reader at = pb_read(bytes, n);
    if (consumer_decode_reply(bytes, n, &consumer, &policy)) check_policy(&policy);
    while (list_consumers_decode(&at, &consumer, &policy, &(struct listed_jobs){0}))
        check_policy(&policy);
    at = pb_read(bytes, n);
    while (list_jobs_decode(&at, &(replog_job_info){0}, &d, &(uint64_t){0}))
        CHECK(memchr(d.worker, 0, sizeof d.worker) && memchr(d.reason, 0, sizeof d.reason));
    static struct waiting_jobs waiting;
    if (list_jobs_decode_waiting(bytes, n, &waiting))
        CHECK(waiting.n_skipped <= REPLOG_MAX_SKIPPED_JOBS);
}

static void names(struct fuzz *f) {
    struct slice bytes = fuzz_bytes(f, f->left);
    uint8_t *exact = fuzz_exact(bytes.data, bytes.size_bytes);
    replog_consumer consumer;
    replog_session session;
    struct open_session_reply opened;
    if (consumer_decode_reply(exact, bytes.size_bytes, &consumer, &(struct job_policy){0}))
        print_consumer(&consumer);
    struct pb_reader at = pb_read(exact, bytes.size_bytes);
    for (replog_consumer listed;
         list_consumers_decode(&at, &listed, &(struct job_policy){0}, &(struct listed_jobs){0});)
        print_consumer(&listed);
    at = pb_read(exact, bytes.size_bytes);
    while (list_sessions_decode(&at, &session))
        CHECK(strlen(session.name) <= REPLOG_MAX_NAME_BYTES);
    (void)open_session_decode_reply(exact, bytes.size_bytes, &opened);
    jobs(exact, bytes.size_bytes);
    free(exact);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    static void (*const read_reply[])(struct fuzz * f) = {records, appends, pairs, names};
    struct fuzz f = {data, size_bytes};
    read_reply[fuzz_u8(&f) % 4](&f);
    return 0;
}
