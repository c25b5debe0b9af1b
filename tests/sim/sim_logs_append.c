/* sim_logs_append.c: appends through the service Logs. One session serves all logs, including the
 * default log. */
#include <inttypes.h>

#include "base/check.h"
#include "base/protobuf.h"
#include "replog.fields.h"
#include "sim_impl.h"
#include "sim_logs.h"
#include "wire/bundle.h"
#include "wire/logs.h"
#include "wire/request.h"
#include "wire/unary.h"

enum { MOST_IN_BURST = 6, MOST_ATTEMPTS = 8, APPEND_BYTES = 16000, RETRY_US = 100000 };

/* The appends of one stream. The first n_answered have a reply. */
struct burst {
    struct sim_append plans[MOST_IN_BURST];
    uint32_t appends[MOST_IN_BURST];
    struct append_reply replies[MOST_IN_BURST];
    unsigned n, n_answered;
};

static struct sim_append draw_append(struct sim_tenant *t, unsigned log) {
    struct sim_append a = {.lane = {.who = t->caller.who, .life = t->n_sessions << 8 | t->number},
                           .ack = REPLOG_ACK_QUORUM,
                           .log = log,
                           .single = sim_tenant_one_in(t, 4),
                           .percent_keyed = (unsigned)sim_tenant_pick(t, 0, 2) * 50,
                           .percent_deletes = 20};
    if (log && sim_oracle_log(t->sim, log).compacts && !sim_tenant_one_in(t, 8))
        a.percent_keyed = 100;
    a.n_records = a.single ? 1 : (uint32_t)sim_tenant_pick(t, 1, 4);
    a.value_max = log && sim_tenant_one_in(t, 2) ? APPEND_BYTES / a.n_records : 100;
    a.has_condition = sim_tenant_one_in(t, 3);
    if (!a.has_condition) return a;
    a.condition_key = (unsigned)sim_tenant_pick(t, 0, sim_oracle_n_keys(t->sim) - 1);
    if (sim_tenant_one_in(t, 3)) a.condition_key = SIM_ANY_KEY;
    if (!sim_tenant_one_in(t, 4))
        a.condition_seq = sim_oracle_log_write(t->sim, log, a.condition_key);
    return a;
}

static struct append_request numbers_of(const struct sim_append *a, uint64_t acked_below) {
    return (struct append_request){
        .session = a->session, .sequence = a->number, .acked_below = acked_below};
}

/* Returns the request of an append, with the numbers of `header`. */
static struct buffer encode_append(struct sim_tenant *t, const struct sim_append *a,
                                   uint32_t append, struct append_request header) {
    struct buffer request = {0};
    header.ack = a->ack;
    header.batch = !a->single;
    append_encode_request(&request, &header);
    sim_logs_encode_records(t->sim, append, &request);
    if (a->has_condition)
        append_encode_condition_of(&request, slice_of_text(sim_log_name(a->condition_log)),
                                   a->condition_key == SIM_ANY_KEY
                                       ? (struct slice){0}
                                       : sim_oracle_key(t->sim, a->condition_key),
                                   a->condition_seq);
    if (a->job.seq)
        append_encode_job(&request, &(struct block_job){a->job.seq, a->job.token,
                                                        slice_of_text(SIM_SHARED_NAME),
                                                        slice_of_text(sim_log_name(a->job.log))});
    request_encode_log(&request, slice_of_text(sim_log_name(a->log)));
    return request;
}

static void send_append(struct sim_tenant *t, const struct sim_append *a, uint32_t append,
                        uint64_t acked_below) {
    struct buffer request = encode_append(t, a, append, numbers_of(a, acked_below));
    sim_trace(t->sim, t->caller.who, "append %" PRIu32 " to log '%s', number %" PRIu64, append,
              sim_log_name(a->log), a->number);
    sim_call_send(&t->caller, &request, "");
}

static struct append_reply report_reply(struct sim_tenant *t, uint32_t append,
                                        const struct append_reply *r) {
    sim_trace(t->sim, t->caller.who, "append %" PRIu32 ": seq %" PRIu64 ", rejected %" PRIu32,
              append, r->result.last_seq, r->failed_condition);
    if (r->failed_condition)
        sim_oracle_append_declined(t->sim, append, r->failed_condition, r->actual_seq);
    sim_oracle_append_answered(t->sim, append, r->failed_condition ? REPLOG_ABORTED : REPLOG_OK,
                               &r->result, "", REPLOG_OUTCOME_NOT_APPLIED);
    return *r;
}

static struct append_reply reply_at(const struct sim_tenant *t, size_t i) {
    struct append_reply r;
    CHECK(append_decode_reply(t->caller.replies[i]->data, t->caller.replies[i]->size_bytes, &r));
    return r;
}

/* ---- Without a session */

static uint64_t append_alone(struct sim_tenant *t, const struct sim_append *a, uint32_t append) {
    uint64_t floor = sim_oracle_log_end(t->sim);
    sim_tenant_begin(t, SIM_LOGS("Append"));
    send_append(t, a, append, 0);
    sim_call_wait(&t->caller, SIZE_MAX);
    replog_status status = sim_call_finish(&t->caller);
    if (status == REPLOG_OK) {
        struct append_reply r = reply_at(t, 0);
        return report_reply(t, append, &r).result.last_seq;
    }
    if (!a->n_further && !a->condition_log)
        (void)sim_oracle_log_error(t->sim, a->log, floor, status, t->caller.text);
    if (t->caller.is_not_applied)
        sim_oracle_append_answered(t->sim, append, status, NULL, t->caller.text,
                                   REPLOG_OUTCOME_NOT_APPLIED);
    else
        sim_oracle_append_lost(t->sim, append);
    return 0;
}

uint64_t sim_logs_append_one(struct sim_tenant *t, unsigned log, uint32_t value_bytes) {
    const struct sim_append a = {.lane.who = t->caller.who,
                                 .ack = REPLOG_ACK_QUORUM,
                                 .log = log,
                                 .single = true,
                                 .n_records = 1,
                                 .value_min = value_bytes,
                                 .value_max = value_bytes};
    return append_alone(t, &a, sim_oracle_append(t->sim, &a));
}

/* Few values suffice, and more would need larger disks than those of the simulator. */
void sim_logs_append_large(struct sim_tenant *t) {
    enum { MOST_LARGE = 2, LIMIT_BYTES = REPLOG_MAX_VALUE_BYTES + 4096 };
    unsigned log = (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
    if (t->n_large == MOST_LARGE || !sim_oracle_log(t->sim, log).id) return;
    if (!sim_tenant_one_in(t, 4)) {
        struct buffer request = {0};
        change_log_encode_request(
            &request, &(struct log_record){.change = LOG_SET, .max_message_bytes = LIMIT_BYTES},
            false);
        (void)sim_tenant_call(t, SIM_LOGS("SetLog"), &request, log);
    }
    const struct sim_append a = {.lane.who = t->caller.who,
                                 .ack = REPLOG_ACK_QUORUM,
                                 .log = log,
                                 .n_records = 1,
                                 .percent_keyed = 100,
                                 .value_min = REPLOG_MAX_VALUE_BYTES + 1,
                                 .value_max = LIMIT_BYTES};
    (void)append_alone(t, &a, sim_oracle_append(t->sim, &a));
    t->n_large += !t->caller.is_not_applied;
}

/* ---- With a session */

static bool open_session(struct sim_tenant *t) {
    struct open_session_reply r;
    if (sim_tenant_call(t, "/replog.v1.Log/OpenSession", &(struct buffer){0}, 0)) return false;
    CHECK(open_session_decode_reply(t->caller.replies[0]->data, t->caller.replies[0]->size_bytes,
                                    &r));
    t->session = r.session;
    t->sequence = 0;
    t->n_sessions++;
    return true;
}

static void check_repeat(const struct sim_tenant *t, const struct burst *b, unsigned i,
                         const struct append_reply *r) {
    const struct append_reply *first = &b->replies[i];
    if ((r->failed_condition != first->failed_condition || r->actual_seq != first->actual_seq ||
         r->result.last_seq != first->result.last_seq) &&
        !sim_has_lost(t->sim))
        sim_fail(t->sim,
                 "[repeat] append %" PRIu32 " got seq %" PRIu64 " and reason %" PRIu32
                 ", and its retry gets seq %" PRIu64 " and reason %" PRIu32,
                 b->appends[i], first->result.last_seq, first->failed_condition, r->result.last_seq,
                 r->failed_condition);
}

/* Sends as many appends from number `from` on as one bundle takes, after the first reply of the
 * stream. Returns their number. */
static unsigned send_bundle(struct sim_tenant *t, const struct burst *b, unsigned from) {
    enum { FRAME_BYTES = 4 };
    const struct append_request numbers = numbers_of(&b->plans[from], b->plans[0].number);
    struct buffer bundle = {0};
    struct pb_field offer;
    uint64_t limit_bytes = 0;
    unsigned n = 0;
    sim_call_wait_open(&t->caller, 1);
    if (!t->caller.n_replies) return 0;
    const struct slice first = {t->caller.replies[0]->data, t->caller.replies[0]->size_bytes};
    if (!request_find(first, PB_APPEND_REPLY_BUNDLE_BYTES, &offer) ||
        !pb_get_u64(&offer, &limit_bytes))
        sim_fail(t->sim, "[bundle] the first reply of a stream offers no bundles");
    append_encode_request(&bundle, &numbers);
    for (bool fits = true; fits && from + n < b->n; n += fits) {
        struct buffer one =
            encode_append(t, &b->plans[from + n], b->appends[from + n], (struct append_request){0});
        fits = bundle.size_bytes + FRAME_BYTES + one.size_bytes <= limit_bytes;
        if (fits) pb_put_bytes(&bundle, PB_APPEND_REQUEST_BUNDLE, one.data, one.size_bytes);
        buffer_free(&one);
    }
    sim_trace(t->sim, t->caller.who, "bundles %u appends from %" PRIu32, n, b->appends[from]);
    if (n) sim_call_send(&t->caller, &bundle, "");
    buffer_free(&bundle);
    return n;
}

static void take_answer(struct sim_tenant *t, struct burst *b, unsigned i,
                        const struct append_reply *r) {
    if (i >= b->n || r->sequence != b->plans[i].number)
        sim_fail(t->sim, "[reply] a stream answers number %" PRIu64 " out of order", r->sequence);
    if (i < b->n_answered)
        check_repeat(t, b, i, r);
    else
        b->replies[b->n_answered++] = report_reply(t, b->appends[i], r);
}

/* Takes the replies of a stream that began with append i of the burst. */
static void take_replies(struct sim_tenant *t, struct burst *b, unsigned i) {
    for (size_t k = 0; k < t->caller.n_replies; k++) {
        const struct slice reply = {t->caller.replies[k]->data, t->caller.replies[k]->size_bytes};
        struct append_reply r = reply_at(t, k);
        struct pb_field further;
        uint64_t seqs[2 * MOST_IN_BURST];
        uint32_t n = 0;
        take_answer(t, b, i++, &r);
        if (!request_find(reply, PB_APPEND_REPLY_FURTHER_SEQS, &further)) continue;
        CHECK(pb_get_u64_list(&further, seqs, 2 * MOST_IN_BURST, &n) && n % 2 == 0);
        for (uint32_t at = 0; at < n; at += 2) {
            r = (struct append_reply){
                .sequence = r.sequence + 1,
                .result = {.first_seq = seqs[at], .last_seq = seqs[at + 1], .term = SIM_NO_TERM}};
            take_answer(t, b, i++, &r);
        }
    }
    if (t->caller.status == REPLOG_OK && i < b->n)
        sim_fail(t->sim, "[reply] a stream ends without a reply to append %" PRIu32, b->appends[i]);
}

/* Sends the appends from number `from` of the burst on. Returns false if a retry cannot succeed. */
static bool attempt(struct sim_tenant *t, struct burst *b, unsigned from) {
    t->caller.asks_for_bundles = t->sim->has_bulk && !sim_tenant_one_in(t, 4);
    sim_tenant_begin(t, SIM_LOGS("AppendStream"));
    for (unsigned i = from; i < b->n;) {
        unsigned n = i > from && t->caller.asks_for_bundles ? send_bundle(t, b, i) : 0;
        if (!n) send_append(t, &b->plans[i], b->appends[i], b->plans[0].number);
        i += n ? n : 1;
    }
    sim_call_wait(&t->caller, SIZE_MAX);
    replog_status status = sim_call_finish(&t->caller);
    take_replies(t, b, from);
    if (status == REPLOG_ALREADY_EXISTS && !sim_has_lost(t->sim))
        sim_fail(t->sim, "[repeat] a retry is taken for another append: %s", t->caller.text);
    return status != REPLOG_FAILED_PRECONDITION && status != REPLOG_NOT_FOUND;
}

static void plan(struct sim_tenant *t, struct burst *b, unsigned i, struct sim_append a) {
    a.numbered = true;
    a.session = t->session;
    a.number = ++t->sequence;
    b->plans[i] = a;
    b->appends[i] = sim_logs_make_append(t, &b->plans[i]);
}

/* Some bursts are sent again after their replies, as if these were lost. */
static void send_burst(struct sim_tenant *t, struct burst *b) {
    for (unsigned i = 0; attempt(t, b, b->n_answered) && b->n_answered < b->n; i++) {
        if (i == MOST_ATTEMPTS || !sim_client_goes_on(t->client)) break;
        sim_thread_sleep(sim_tenant_pick(t, 0, RETRY_US));
    }
    if (b->n_answered < b->n) {
        t->session = 0;
    } else if (sim_tenant_one_in(t, 6) && sim_client_goes_on(t->client)) {
        sim_thread_sleep(sim_tenant_pick(t, 0, RETRY_US));
        (void)attempt(t, b, 0);
    }
    for (unsigned i = b->n_answered; i < b->n; i++) sim_oracle_append_lost(t->sim, b->appends[i]);
}

static void append_burst(struct sim_tenant *t) {
    struct burst b = {.n = (unsigned)sim_tenant_pick(t, 1, MOST_IN_BURST)};
    unsigned log = (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
    for (unsigned i = 0; i < b.n; i++) {
        if (sim_tenant_one_in(t, 2)) log = (unsigned)sim_tenant_pick(t, 0, SIM_N_LOGS);
        plan(t, &b, i, draw_append(t, log));
    }
    send_burst(t, &b);
}

bool sim_logs_append_results(struct sim_tenant *t, unsigned log, struct sim_job job) {
    struct burst b = {.n = 1};
    bool has_session = !sim_tenant_one_in(t, 6) && (t->session || open_session(t));
    struct sim_append a = draw_append(t, log);
    a.job = job;
    if (!has_session) return append_alone(t, &a, sim_logs_make_append(t, &a)) != 0;
    plan(t, &b, 0, a);
    send_burst(t, &b);
    uint32_t reason = b.replies[0].failed_condition;
    return b.n_answered && (reason == 0 || reason == REJECTED_NO_LEASE);
}

void sim_logs_append(struct sim_tenant *t) {
    if (sim_tenant_one_in(t, 6)) {
        struct sim_append a = draw_append(t, (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS));
        (void)append_alone(t, &a, sim_logs_make_append(t, &a));
    } else if (t->session || open_session(t)) {
        append_burst(t);
    }
}
