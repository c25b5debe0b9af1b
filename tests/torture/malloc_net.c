/* Runs the client library, and src/rpc on both sides, while allocations fail.
 *
 * Every append must get exactly one correct answer. After OK the append is in the log once, at the
 * reported seq. After "nothing was appended" it is not there, and if the outcome is unknown it is
 * there at most once. Reads return all records in order, or fail. When memory is available again,
 * the same client must work. No error may blame the other side, for example for a malformed
 * reply. */
#include <inttypes.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"
#include "health.pb-c.h"
#include "malloc_fail.h"
#include "malloc_server.h"
#include "replog.pb-c.h"
#include "replog/get_many.h"
#include "replog/producer.h"
#include "replog/worker.h"
#include "rpc/rpc.h"
#include "rpc_certs.h"

enum { TIMEOUT_MS = 4000, ASYNC = 12, MAX_APPENDS = 32 };

/* ---- Appends and their answers */
static struct told {
    char value[24];
    replog_ack ack;
    unsigned answers;
    replog_status status;
    uint64_t seq;
    char text[508];
} told[MAX_APPENDS];
static unsigned n_told;
static pthread_mutex_t told_lock = PTHREAD_MUTEX_INITIALIZER;

static void note_answer(struct told *a, replog_status status, const replog_append_result *result,
                        const char *text) {
    pthread_mutex_lock(&told_lock);
    a->answers++;
    a->status = status;
    a->seq = result ? result->first_seq : 0;
    snprintf(a->text, sizeof a->text, "%s", text);
    pthread_mutex_unlock(&told_lock);
}

static void on_answer(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    note_answer(user, status, result, error->text);
}

static void append(replog_client *c, const char *value, replog_ack ack, bool wait) {
    struct told *a = &told[n_told++];
    *a = (struct told){.ack = ack};
    snprintf(a->value, sizeof a->value, "%s", value);
    replog_batch *b = replog_batch_new();
    replog_error err = {0};
    replog_append_options options = {.ack = ack};
    replog_append_result result = {0};
    replog_status status = REPLOG_RESOURCE_EXHAUSTED;
    snprintf(err.text, sizeof err.text, "no batch");
    if (b) status = replog_batch_put(b, "k", 1, a->value, strlen(a->value), &err);
    if (!status) status = replog_batch_put(b, "", 0, "more", 4, &err);
    if (!status && wait) {
        status = replog_append(c, b, &options, &result, &err);
        note_answer(a, status, status ? NULL : &result, err.text);
    } else if (!status) {
        status = replog_append_async(c, b, &options, on_answer, a, &err);
        if (status) note_answer(a, status, NULL, err.text);
    } else {
        note_answer(a, status, NULL, err.text);
    }
    replog_batch_free(b);
}

static bool is_unknown(const struct told *a) {
    if (strstr(a->text, "nothing was appended")) return false;
    return a->status == REPLOG_UNAVAILABLE || a->status == REPLOG_DEADLINE_EXCEEDED ||
           a->status == REPLOG_FAILED_PRECONDITION || a->status == REPLOG_CANCELLED;
}

static void judge(const struct told *a) {
    uint64_t seq = 0;
    unsigned times = server_times(a->value, &seq);
    EXPECT(a->answers == 1, "%s has %u answers", a->value, a->answers);
    if (a->status == REPLOG_OK) {
        EXPECT(times == 1, "%s was acknowledged and is in the log %u times", a->value, times);
        EXPECT(a->seq == seq, "%s was said to be at %" PRIu64 ", is at %" PRIu64, a->value, a->seq,
               seq);
        return;
    }
    bool may_be_in = is_unknown(a);
    EXPECT(times <= (may_be_in ? 1u : 0u), "%s is in the log %u times; its answer was %s: %s",
           a->value, times, replog_status_name(a->status), a->text);
    EXPECT(a->status != REPLOG_INTERNAL && a->status != REPLOG_INVALID_ARGUMENT, "%s: %s: %s",
           a->value, replog_status_name(a->status), a->text);
}

/* ---- Other calls: OK, or an error that lack of memory can cause */
static void fair(const char *what, replog_status status, const char *text) {
    bool ok = status == REPLOG_OK || status == REPLOG_RESOURCE_EXHAUSTED ||
              status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED;
    EXPECT(ok, "%s: %s: %s", what, replog_status_name(status), text);
    EXPECT(status == REPLOG_OK || text[0], "%s: %s without a sentence", what,
           replog_status_name(status));
}

static void calls(replog_client *c) {
    replog_error err = {0};
    void *value = NULL;
    size_t n = 0;
    uint64_t seq = 0;
    replog_status status = replog_get(c, "some key", 8, false, 0, &value, &n, &seq, &err);
    fair("get", status, err.text);
    if (!status)
        EXPECT(n == 8 && memcmp(value, "some key", 8) == 0 && seq == 9, "get: %zu bytes", n);
    free(value);
    static replog_cluster_status view;
    memset(&err, 0, sizeof err);
    status = replog_get_status(c, 0, &view, &err);
    fair("status", status, err.text);
    if (!status)
        EXPECT(view.leader == 1 && view.n_members == 2, "status: leader %d of %d", (int)view.leader,
               (int)view.n_members);
    replog_truncate_result cut;
    memset(&err, 0, sizeof err);
    status = replog_truncate(c, 5, 0, &cut, &err);
    fair("truncate", status, err.text);
    if (!status) EXPECT(cut.requested == 5 && cut.first_seq == 3, "truncate");
}

static void on_sent(void *user, replog_status status, const replog_send_result *result,
                    const replog_error *error) {
    note_answer(user, status, &(replog_append_result){.first_seq = result ? result->seq : 0},
                error->text);
}

static void produce(replog_client *c) {
    replog_producer *p = NULL;
    replog_error err = {0};
    const replog_producer_options options = {.timeout_ms = TIMEOUT_MS, .batch_bytes = 40};
    fair("open a producer", replog_producer_open(c, &options, &p, &err), err.text);
    for (int i = 0; p && i < SERVED_BATCH_RECORDS; i++) {
        struct told *a = &told[n_told++];
        *a = (struct told){.value = {'p', (char)('0' + i)}};
        if (replog_producer_send(p, "k", 1, a->value, 2, on_sent, a, &err))
            note_answer(a, err.status, NULL, err.text);
    }
    if (p) fair("delete", replog_producer_delete(p, "k", 1, NULL, NULL, &err), err.text);
    fair("close a producer", replog_producer_close(p, &err), err.text);
}

static void get_many(replog_client *c) {
    static const replog_key keys[] = {{"a", 1}, {"bc", 2}};
    replog_client *log = NULL;
    replog_value *values = NULL;
    replog_error err = {0};
    replog_status status = replog_client_log(c, "log", &log, &err);
    if (!status) status = replog_get_many(log, keys, 2, false, 0, &values, NULL, &err);
    fair("get many", status, err.text);
    EXPECT(status || (values[1].value_bytes == 2 && !memcmp(values[1].value, "bc", 2)), "values");
    free(values);
    replog_client_close(log);
}

static void work(replog_client *c) {
    replog_worker *w = NULL;
    replog_job jobs[4];
    replog_error err = {0};
    fair("open a worker", replog_worker_open(c, "w", &w, &err), err.text);
    for (size_t max = 3, n; w && max <= 4; max++) {
        replog_status status = replog_worker_next_batch(w, true, 0, jobs, max, &n, &err);
        EXPECT(status || (n >= 3 && jobs[n - 1].entry.seq == n), "a batch of %zu jobs", n);
        if (!status)
            status = (max == 3 ? replog_worker_release
                               : replog_worker_done)(replog_worker_job(w, 1), 0, &err);
        if (!status) status = replog_worker_done(w, 0, &err);
        fair("jobs", status, err.text);
    }
    replog_worker_close(w);
}

static void check_entry(const replog_entry *e, uint64_t want) {
    EXPECT(e->seq == want && e->term == 7, "read %" PRIu64 " instead of %" PRIu64, e->seq, want);
    if (e->op == REPLOG_OP_CONFIG) {
        const char *members = e->members ? e->members : "none";
        EXPECT(strcmp(members, "[{\"id\":1,\"address\":\"127.0.0.1:7401\"},"
                               "{\"id\":2,\"address\":\"127.0.0.1:7401\"}]") == 0,
               "a CONFIG's members: %s", members);
    } else {
        const char *v = e->value;
        bool right = e->value_bytes == SERVED_VALUE_BYTES && v[0] == 'a' + (int)(want % 26) &&
                     v[SERVED_VALUE_BYTES - 1] == v[0];
        EXPECT(right, "the value of %" PRIu64 ": %zu bytes", want, e->value_bytes);
    }
}

/* Reads all records, and opens another reader after each failure. */
static void read_all(replog_client *c) {
    replog_reader *r = NULL;
    uint64_t next = 1;
    replog_status status = REPLOG_OK;
    for (int tries = 0; tries < 300 && next <= SERVED_RECORDS; tries++) {
        replog_error err = {0};
        replog_read_options options = {.from_seq = next, .to_seq = SERVED_RECORDS, .markers = true};
        if (!r) {
            status = replog_reader_open(c, &options, &r, &err);
            fair("open a reader", status, err.text);
            if (status) continue;
        }
        replog_entry e;
        status = replog_reader_next(r, 0, &e, &err);
        if (!status) {
            check_entry(&e, next++);
            tries--;
            continue;
        }
        fair("read", status, err.text);
        if (status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED) continue;
        replog_reader_close(r);
        r = NULL;
    }
    EXPECT(next == SERVED_RECORDS + 1, "read up to %" PRIu64 " only", next - 1);
    replog_reader_close(r);
}

static void client_run(void) {
    char both[80], value[24];
    replog_error err = {0};
    replog_client *c = NULL;
    server_forget();
    n_told = 0;
    /* start with the follower in every second run */
    static int turn;
    turn = !turn;
    snprintf(both, sizeof both, "%s,%s", server_endpoints[turn], server_endpoints[!turn]);
    replog_client_options options = {.timeout_ms = TIMEOUT_MS, .window = 16};
    replog_status status = replog_client_open(both, &options, &c, &err);
    if (status) {
        EXPECT(status == REPLOG_RESOURCE_EXHAUSTED, "open: %s", err.text);
        return;
    }
    for (int i = 0; i < ASYNC; i++) {
        snprintf(value, sizeof value, "a%d", i);
        append(c, value, i % 4 == 3 ? REPLOG_ACK_LEADER : REPLOG_ACK_QUORUM, false);
    }
    append(c, "all", REPLOG_ACK_ALL, true);
    append(c, "one", REPLOG_ACK_QUORUM, true);
    produce(c);
    get_many(c);
    work(c);
    calls(c);
    read_all(c);
    status = replog_flush(c, 2 * TIMEOUT_MS, &err);
    EXPECT(!status, "flush: %s", err.text);
    fail_disarm();
    append(c, "last", REPLOG_ACK_QUORUM, true);
    append(c, "last of the leader", REPLOG_ACK_LEADER, true);
    for (unsigned i = n_told - 2; i < n_told; i++)
        EXPECT(!told[i].status, "with memory again: %s: %s", told[i].value, told[i].text);
    replog_client_close(c);
    for (unsigned i = 0; i < n_told; i++) judge(&told[i]);
    server_quiet();
}

const struct scenario client_scenario = {.name = "client",
                                         .before = server_start,
                                         .run = client_run,
                                         .leak_wait_ms = 3000,
                                         .patience_ms = 2500};

/* ---- src/rpc without the client library */
struct stream {
    pthread_mutex_t mu;
    pthread_cond_t cond;
    uint64_t bytes, messages;
    bool paused, over;
    replog_status status;
    char text[300];
};

static void stream_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct stream *s = rpc_call_user(call);
    (void)bytes;
    pthread_mutex_lock(&s->mu);
    s->bytes += size_bytes;
    if (s->messages++ == 1) {
        rpc_pause(call);
        s->paused = true;
        pthread_cond_signal(&s->cond);
    }
    pthread_mutex_unlock(&s->mu);
}

static void stream_closed(struct rpc_call *call, replog_status status, const char *text) {
    struct stream *s = rpc_call_user(call);
    (void)call;
    pthread_mutex_lock(&s->mu);
    EXPECT(!s->over, "closed twice");
    s->over = true;
    s->status = status;
    snprintf(s->text, sizeof s->text, "%s", text);
    pthread_cond_signal(&s->cond);
    pthread_mutex_unlock(&s->mu);
}

/* Reads a stream that is paused after its second message. Then it is resumed, or cancelled if
 * `give_up`. */
static void read_stream(struct rpc_channel *channel, bool give_up) {
    static const struct rpc_handlers handlers = {.message = stream_message,
                                                 .closed = stream_closed};
    struct stream s = {.mu = PTHREAD_MUTEX_INITIALIZER, .cond = PTHREAD_COND_INITIALIZER};
    struct rpc_call *call = rpc_start(channel, "/replog.v1.Log/Read", TIMEOUT_MS, &handlers, &s);
    if (!call) return;
    uint8_t request[] = {0x10, SERVED_RECORDS}; /* to_seq */
    rpc_send(call, &(struct rpc_piece){request, sizeof request, NULL}, 1);
    rpc_end(call);
    pthread_mutex_lock(&s.mu);
    while (!s.paused && !s.over) pthread_cond_wait(&s.cond, &s.mu);
    pthread_mutex_unlock(&s.mu);
    if (give_up) rpc_cancel(call);
    rpc_resume(call);
    pthread_mutex_lock(&s.mu);
    while (!s.over) pthread_cond_wait(&s.cond, &s.mu);
    pthread_mutex_unlock(&s.mu);
    rpc_call_unref(call);
    if (give_up && s.status == REPLOG_CANCELLED) return;
    fair("a stream", s.status, s.text[0] ? s.text : "(no memory for the sentence)");
    uint64_t least = SERVED_RECORDS * SERVED_VALUE_BYTES;
    EXPECT(s.status || s.bytes > least - 300, "a stream of %" PRIu64 " bytes, and OK", s.bytes);
}

static replog_status unary(struct rpc_channel *channel, const char *method,
                           const ProtobufCMessage *request, uint32_t timeout_ms,
                           ProtobufCMessage **reply, char *leader, replog_error *err) {
    *err = (replog_error){0};
    *reply = NULL;
    return rpc_unary(channel, &replog__v1__log__descriptor, method, request, timeout_ms, reply,
                     leader, err);
}

static void get(struct rpc_channel *channel, size_t key_bytes) {
    static uint8_t key[300000];
    memset(key, 'x', sizeof key);
    Replog__V1__GetRequest request = REPLOG__V1__GET_REQUEST__INIT;
    request.key = (ProtobufCBinaryData){key_bytes, key};
    ProtobufCMessage *m;
    replog_error err;
    replog_status status = unary(channel, "Get", &request.base, TIMEOUT_MS, &m, NULL, &err);
    fair("Get", status, err.text);
    if (status) return;
    const Replog__V1__GetReply *reply = (const Replog__V1__GetReply *)m;
    bool right = reply->value.len == key_bytes && memcmp(reply->value.data, key, key_bytes) == 0;
    EXPECT(right, "Get: %zu of %zu bytes came back", reply->value.len, key_bytes);
    protobuf_c_message_free_unpacked(m, NULL);
}

static void refused(struct rpc_channel *channel) {
    Replog__V1__TruncateRequest request = REPLOG__V1__TRUNCATE_REQUEST__INIT;
    ProtobufCMessage *m;
    replog_error err;
    char leader[300];
    replog_status status = unary(channel, "Truncate", &request.base, TIMEOUT_MS, &m, leader, &err);
    bool honest = status == REPLOG_UNAVAILABLE || status == REPLOG_RESOURCE_EXHAUSTED;
    EXPECT(honest, "Truncate at a follower: %s: %s", replog_status_name(status), err.text);
    EXPECT(!leader[0] || strcmp(leader + 2, server_endpoints[0]) == 0, "the leader: %s", leader);
}

static void overdue(struct rpc_channel *channel) {
    Replog__V1__CheckpointRequest request = REPLOG__V1__CHECKPOINT_REQUEST__INIT;
    ProtobufCMessage *m;
    replog_error err;
    replog_status status = unary(channel, "Checkpoint", &request.base, 20, &m, NULL, &err);
    EXPECT(status, "Checkpoint was answered");
    fair("Checkpoint", status, err.text);
}

static void health(struct rpc_channel *channel) {
    Grpc__Health__V1__HealthCheckRequest request = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    char name[] = "replog.v1.Log";
    request.service = name;
    ProtobufCMessage *m = NULL;
    replog_error err = {0};
    replog_status status = rpc_unary(channel, &grpc__health__v1__health__descriptor, "Check",
                                     &request.base, TIMEOUT_MS, &m, NULL, &err);
    fair("health", status, err.text);
    if (status) return;
    EXPECT(((Grpc__Health__V1__HealthCheckResponse *)m)->status == 1, "not serving");
    protobuf_c_message_free_unpacked(m, NULL);
}

/* Checks that a server that cannot listen frees everything. */
static void cannot_listen(void) {
    static const struct rpc_service service = {.descriptor = &replog__v1__log__descriptor};
    struct rpc_server_options options = {.listen = server_endpoints[0]};
    struct rpc_server *server = NULL;
    replog_error err = {0};
    replog_status status = rpc_server_start(&options, &service, 1, &server, &err);
    EXPECT(status, "a second server on %s", options.listen);
    fair("a server's start", status, err.text);
}

static void rpc_run(void) {
    for (int node = 0; node < 2; node++) {
        struct rpc_channel_options options = {.address = server_endpoints[node]};
        struct rpc_channel *channel = NULL;
        replog_error err = {0};
        replog_status status = rpc_channel_open(&options, &channel, &err);
        if (status) {
            EXPECT(status == REPLOG_RESOURCE_EXHAUSTED, "open a channel: %s", err.text);
            continue;
        }
        get(channel, 10);
        get(channel, sizeof(uint8_t[300000]));
        if (node == 1) refused(channel);
        if (node == 0) overdue(channel);
        read_stream(channel, false);
        read_stream(channel, true);
        health(channel);
        get(channel, 5000);
        rpc_channel_close(channel);
    }
    cannot_listen();
    server_quiet();
}

const struct scenario rpc_scenario = {.name = "rpc",
                                      .before = server_start,
                                      .run = rpc_run,
                                      .leak_wait_ms = 3000,
                                      .patience_ms = 2500};

/* ---- TLS: allocations of OpenSSL fail, too */

/* OpenSSL keeps memory for each thread. These functions let an allocation fail like any other, but
 * do not count it as live. reallocarray is not wrapped. */
static void *tls_realloc(void *old, size_t n, const char *file, int line) {
    void *volatile p = malloc(n);
    (void)file;
    (void)line;
    if (!p) return NULL;
    free(p);
    return reallocarray(old, 1, n);
}
static void *tls_malloc(size_t n, const char *file, int line) {
    return tls_realloc(NULL, n, file, line);
}
static void tls_free(void *p, const char *file, int line) {
    (void)file;
    (void)line;
    free(p);
}

static char tls_address[32];
static struct rpc_tls *tls_credentials;

/* Calls a method. OpenSSL often reports a lack of memory as a wrong certificate. */
static void tls_call(struct rpc_channel *channel, bool must_succeed) {
    const Grpc__Health__V1__HealthCheckRequest request =
        GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    replog_error err = {0};
    replog_status status = rpc_unary(channel, &grpc__health__v1__health__descriptor, "Check",
                                     &request.base, TIMEOUT_MS, NULL, NULL, &err);
    if (status == REPLOG_UNAUTHENTICATED) status = REPLOG_UNAVAILABLE;
    fair("a call with TLS", status, err.text);
    EXPECT(!must_succeed || !status, "with memory again: %s", err.text);
}

static void tls_start(void) {
    static const struct rpc_service service = {.descriptor = &replog__v1__log__descriptor};
    struct rpc_server *server;
    replog_error err;
    const char *dir = fresh_dir();
    bool is_ready = CRYPTO_set_mem_functions(tls_malloc, tls_realloc, tls_free) == 1;
    CHECK(is_ready && mkdir(dir, 0700) == 0);
    certs_use_dir(dir);
    certs_write(&(struct certs_subject){.name = "node", .role = "member", .host = "127.0.0.1"});
    tls_credentials = certs_open("node", NULL);
    const struct rpc_server_options options = {.listen = "127.0.0.1:0", .tls = tls_credentials};
    CHECK(rpc_server_start(&options, &service, 1, &server, &err) == REPLOG_OK);
    rpc_server_set_serving(server, true);
    snprintf(tls_address, sizeof tls_address, "127.0.0.1:%u", (unsigned)rpc_server_port(server));
}

static void tls_run(void) {
    struct rpc_tls *tls = NULL;
    struct rpc_channel *channel;
    replog_error err = {0};
    const struct rpc_tls_options files = {
        .cert = certs_path("node.crt"), .key = certs_path("node.key"), .ca = certs_path("ca.crt")};
    replog_status status = rpc_tls_open(&files, &tls, &err);
    if (status == REPLOG_INVALID_ARGUMENT) status = REPLOG_RESOURCE_EXHAUSTED; /* see tls_call */
    fair("open credentials", status, err.text);
    if (!status) rpc_tls_close(tls);
    const struct rpc_channel_options options = {.address = tls_address, .tls = tls_credentials};
    status = rpc_channel_open(&options, &channel, &err);
    fair("open a channel", status, err.text);
    if (status) return;
    tls_call(channel, false);
    tls_call(channel, false);
    fail_disarm();
    tls_call(channel, true);
    rpc_channel_close(channel);
}

const struct scenario tls_scenario = {
    .name = "tls", .before = tls_start, .run = tls_run, .leak_wait_ms = 3000, .patience_ms = 2500};

const struct scenario *const scenarios[] = {&wal_scenario, &member_scenario, &apply_scenario,
                                            &rpc_scenario, &tls_scenario,    &client_scenario,
                                            NULL};
