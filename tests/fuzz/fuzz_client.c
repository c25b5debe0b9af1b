/* Tests the client library: append streams, sessions, redirections and deadlines. The input decides
 * what the servers answer. This file replaces src/rpc, the clock and the threads; the worker's loop
 * is the real one, and each of its waits runs the next step of the input.
 *
 * Every append must be answered exactly once, and with seqs if it succeeded. Every call must be
 * closed and freed. The window and the queues must stay within their limits. */
#include "client/lib/calls/endpoints.h"
#include "client/lib/appends/lane.h"
#include "client/lib/calls/version.h"
#include "fuzz.h"
#include "wire/admin/status.h"
#include "wire/unary.h"

enum { MAX_CALLS = 24, MAX_APPENDS = 64, WINDOW = 16 };

/* ---- The part of src/rpc that the library uses */

struct rpc_channel {
    bool connected;
};
struct rpc_call {
    struct rpc_channel *channel;
    struct rpc_handlers handlers;
    void *user;
    unsigned refs;
    bool cancelled, full;
    char leader[64];
};

static struct rpc_call *calls[MAX_CALLS]; /* open calls */
static size_t n_calls;
static uint64_t now_ms;

uint64_t clock_mono_ms(void) {
    return now_ms;
}
uint64_t clock_mono_ns(void) {
    return now_ms * 1000000;
}
uint64_t clock_wall_us(void) {
    return now_ms * 1000;
}
uint64_t random_u64(void) {
    return 4;
}

replog_status rpc_channel_open(const struct rpc_channel_options *options,
                               struct rpc_channel **channel, replog_error *err) {
    (void)err;
    CHECK(client_address_valid(options->address));
    *channel = calloc(1, sizeof **channel);
    CHECK(*channel != NULL);
    return REPLOG_OK;
}
bool rpc_channel_connected(const struct rpc_channel *channel) {
    return channel->connected;
}
bool rpc_channel_timed_out(struct rpc_channel *channel) {
    return !channel->connected;
}
bool rpc_channel_is_dialling(struct rpc_channel *channel) {
    return !channel->connected;
}
void rpc_channel_stop_dialling(struct rpc_channel *channel) {
    (void)channel;
}
void rpc_channel_allow(struct rpc_channel *channel, uint32_t connect_ms) {
    (void)channel;
    CHECK(connect_ms > 0);
}
uint32_t rpc_crowd_delay_ms(void) {
    return 0;
}
struct rpc_call *rpc_start(struct rpc_channel *channel, const char *path, uint32_t timeout_ms,
                           const struct rpc_handlers *handlers, void *user) {
    return rpc_start_with(channel, path, timeout_ms, handlers, user, NULL, 0);
}
struct rpc_call *rpc_start_with(struct rpc_channel *channel, const char *path, uint32_t timeout_ms,
                                const struct rpc_handlers *handlers, void *user,
                                const struct rpc_header *headers, size_t n) {
    (void)timeout_ms;
    for (size_t i = 0; i < n; i++)
        CHECK(!strcmp(headers[i].name, "replog-forward") ||
              !strcmp(headers[i].name, "replog-large") ||
              !strcmp(headers[i].name, "replog-throttle") ||
              !strcmp(headers[i].name, "replog-cluster"));
    CHECK(!strncmp(path, "/replog.v1.Log/", 15) || !strncmp(path, "/replog.v1.Logs/Append", 22) ||
          !strcmp(path, "/grpc.health.v1.Health/Check") || !strcmp(path, VERSION_PATH));
    CHECK(channel && n_calls < MAX_CALLS);
    struct rpc_call *call = calloc(1, sizeof *call);
    CHECK(call != NULL);
    *call = (struct rpc_call){.channel = channel, .handlers = *handlers, .user = user, .refs = 2};
    return calls[n_calls++] = call;
}
void rpc_call_unref(struct rpc_call *call) {
    CHECK(call->refs > 0);
    if (--call->refs == 0) free(call);
}
void *rpc_call_user(const struct rpc_call *call) {
    return call->user;
}
int rpc_call_http_status(const struct rpc_call *call) {
    (void)call;
    return 200;
}
bool rpc_call_is_unprocessed(const struct rpc_call *call) {
    (void)call;
    return false;
}
const char *rpc_call_metadata(const struct rpc_call *call, const char *name) {
    static const char *const outcomes[] = {NULL, "applied", "not-applied", "none of them"};
    if (strcmp(name, "replog-outcome") == 0) return outcomes[strlen(call->leader) % 4];
    if (strcmp(name, "replog-actual-seq") == 0)
        return outcomes[strlen(call->leader) % 4] ? "7" : NULL;
    if (strcmp(name, "replog-cause") == 0) return strchr(call->leader, '-') ? call->leader : NULL;
    CHECK(strcmp(name, "replog-leader") == 0 || strcmp(name, "replog-cluster") == 0);
    return call->leader[0] ? call->leader : NULL;
}
static bool is_open(const struct rpc_call *call) {
    for (size_t i = 0; i < n_calls; i++)
        if (calls[i] == call) return !call->cancelled;
    return false;
}
replog_status rpc_send(struct rpc_call *call, const struct rpc_piece *pieces, size_t n) {
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++)
        for (size_t k = 0; k < pieces[i].size_bytes; k++)
            bytes += ((const uint8_t *)pieces[i].data)[k];
    if (!is_open(call)) return REPLOG_CANCELLED;
    return call->full || bytes == SIZE_MAX ? REPLOG_RESOURCE_EXHAUSTED : REPLOG_OK;
}
void rpc_end(struct rpc_call *call) {
    CHECK(call->refs > 0);
}
void rpc_cancel(struct rpc_call *call) {
    CHECK(call->refs > 0);
    call->cancelled = true;
}
void rpc_allow_silence(struct rpc_call *call, uint32_t silence_ms) {
    CHECK(call->refs > 0 && silence_ms <= RPC_IDLE_SILENCE_MS);
}
void rpc_pause(struct rpc_call *call) {
    (void)call;
}
void rpc_resume(struct rpc_call *call) {
    (void)call;
}

static void close_call(size_t i, replog_status status, const char *text) {
    struct rpc_call *call = calls[i];
    calls[i] = calls[--n_calls];
    call->handlers.closed(call, call->cancelled ? REPLOG_CANCELLED : status, text);
    rpc_call_unref(call);
}
void rpc_channel_close(struct rpc_channel *channel) {
    for (size_t i = 0; channel && i < n_calls;)
        if (calls[i]->channel == channel)
            close_call(i, REPLOG_CANCELLED, "the channel was closed");
        else
            i++;
    free(channel);
}

/* ---- Steps of the input */

static struct fuzz input;
static replog_client *client, *named; /* `named` is a handle */
static unsigned answers[MAX_APPENDS];
static size_t n_appends;

static void on_answer(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    unsigned *count = user;
    CHECK(++*count == 1);
    if (status == REPLOG_OK)
        CHECK(result && result->first_seq > 0 && result->last_seq >= result->first_seq);
    else
        CHECK(!result && error->text[0] && error->status == status);
}

static void append(uint8_t how) {
    const replog_condition condition = {.key = "k", .key_bytes = 1, .seq = how};
    replog_append_options options = {.ack = (replog_ack)(how % 3),
                                     .timeout_ms = how & 4 ? 300 : 0,
                                     .single = true,
                                     .conditions = &condition,
                                     .n_conditions = how & 8 && how % 3 != REPLOG_ACK_LEADER};
    replog_batch *batch = replog_batch_new();
    replog_error err;
    if (n_appends < MAX_APPENDS && batch) {
        CHECK(!replog_batch_put(batch, "k", 1, "value", how % 6, &err));
        replog_status status = replog_append_async(how & 16 ? named : client, batch, &options,
                                                   on_answer, &answers[n_appends], &err);
        CHECK(status == REPLOG_OK || status == REPLOG_RESOURCE_EXHAUSTED ||
              (status == REPLOG_FAILED_PRECONDITION && client->session_name[0]));
        n_appends += status == REPLOG_OK;
    }
    replog_batch_free(batch);
}

/* Writes an answer that is mostly plausible, or arbitrary bytes. */
static void make_answer(struct buffer *out, uint8_t how) {
    const struct client_lane *lane = &client->lanes[how & 1];
    struct append_reply append = {.result = {.durable_on = {3}, .n_durable_on = 1}};
    struct status_reply status = {.cluster.n_members = 1};
    switch (how / 2 % 4) {
    case 0:
        append.result.first_seq = 1 + fuzz_u8(&input);
        append.result.last_seq = fuzz_u8(&input) + (uint64_t)200;
        if (lane->reply < lane->tail) append.sequence = client_slot(lane, lane->reply)->number;
        append.failed_condition = how & 8 && how & 16;
        if (how >= 224) append.failed_condition = how & 8 ? REJECTED_NO_LOG : REJECTED_NO_KV;
        append_encode_reply(out, &append);
        break;
    case 1:
        open_session_encode_reply(out, &(struct open_session_reply){.session = fuzz_u16(&input),
                                                                    .last_sequence = how / 64,
                                                                    .cluster_id = how / 8 % 3});
        break;
    case 2:
        status.cluster.leader = 1 + how / 8 % 3;
        status.cluster.members[0] =
            (replog_member_status){.id = 1 + fuzz_u8(&input) % 3u, .address = "10.0.0.9:7401"};
        status.answered_by = fuzz_u8(&input) % 4;
        status_encode_reply(out, &status);
        break;
    default: {
        struct slice bytes = fuzz_bytes(&input, fuzz_u8(&input));
        if (bytes.size_bytes) buffer_append(out, bytes.data, bytes.size_bytes);
    }
    }
}

static void server_says(size_t i, uint8_t how) {
    struct rpc_call *call = calls[i];
    if (call->cancelled) {
        close_call(i, REPLOG_CANCELLED, "");
        return;
    }
    struct buffer out = {0};
    make_answer(&out, how);
    uint8_t *exact = fuzz_exact(out.data, out.size_bytes);
    call->channel->connected = true;
    call->handlers.message(call, exact, out.size_bytes);
    free(exact);
    buffer_free(&out);
}

static void server_ends(size_t i, uint8_t how) {
    static const char *const hints[] = {"",   "2 127.0.0.1:7402", "3 10.0.0.1:1", "nonsense",
                                        "7 ", "1 [::1]:80"};
    struct rpc_call *call = calls[i];
    uint8_t status = how % 18 == 17 ? 0 : how % 18 % 17;
    snprintf(call->leader, sizeof call->leader, "%s", hints[fuzz_u8(&input) % 6]);
    if (how & 128) call->channel->connected = !call->channel->connected;
    struct slice bytes = fuzz_bytes(&input, how & 64 ? 8 : 0);
    char *text = fuzz_text(bytes.data, bytes.size_bytes);
    close_call(i, (replog_status)status,
               (how & 96) == 32 ? "there is no log with this name" : text);
    free(text);
}

static void one(uint64_t deadline_ms) {
    uint8_t what = fuzz_u8(&input), how = fuzz_u8(&input);
    size_t i = n_calls ? what / 8 % n_calls : 0;
    switch (what % 8) {
    case 0:
        append(how);
        break;
    case 1:
    case 2:
    case 3:
        if (n_calls) server_says(i, how);
        break;
    case 4:
        if (n_calls) server_ends(i, how);
        break;
    case 5:
        if (n_calls && calls[i]->full && calls[i]->handlers.writable)
            calls[i]->handlers.writable(calls[i]);
        if (n_calls) calls[i]->full = !calls[i]->full;
        break;
    case 6:
        now_ms += how * (uint64_t)8;
        break;
    default:
        if (deadline_ms != UINT64_MAX && deadline_ms > now_ms) now_ms = deadline_ms;
    }
}

/* ---- The worker */

static void *(*worker_main)(void *arg);

replog_status thread_start(struct thread *thread, const char *name, void *(*body)(void *),
                           void *arg, replog_error *err) {
    (void)name;
    (void)err;
    CHECK(arg);
    worker_main = body;
    *thread = thread_self();
    return REPLOG_OK;
}
void thread_join(struct thread thread) {
    CHECK(thread_is_self(thread));
}
void thread_detach(struct thread thread) {
    (void)thread;
    abort(); /* the TLS transport links the sockets, which are never opened here */
}
struct thread thread_self(void) {
    return (struct thread){pthread_self()};
}
bool thread_is_self(struct thread thread) {
    return pthread_equal(thread.os, pthread_self());
}
unsigned thread_generation(void) {
    return 0;
}
void thread_sleep_ms(uint64_t ms) {
    (void)ms; /* only called when the process ends */
}
void cond_init(struct cond *cond) {
    (void)cond;
}
void cond_destroy(struct cond *cond) {
    (void)cond;
}
void cond_signal(struct cond *cond) {
    (void)cond;
}
void cond_broadcast(struct cond *cond) {
    (void)cond;
}
void cond_wait(struct cond *cond, struct mutex *mutex) {
    (void)cond;
    (void)mutex;
    abort(); /* no other thread exists that could end the wait */
}

static void check_lanes(void) {
    uint32_t in_flight = 0;
    for (int i = 0; i < 2; i++) {
        const struct client_lane *lane = &client->lanes[i];
        CHECK(lane->head <= lane->reply && lane->reply <= lane->cursor &&
              lane->cursor <= lane->tail);
        in_flight += (uint32_t)(lane->tail - lane->head);
    }
    CHECK(in_flight == client->in_flight && in_flight <= WINDOW);
}

bool cond_wait_until(struct cond *cond, struct mutex *mu, uint64_t deadline_ms) {
    CHECK(mu == &client->mu);
    if (cond == &client->room) return false; /* only this thread could make room */
    CHECK(cond == &client->work);
    check_lanes();
    if (input.left == 0) {
        client->stopping = true;
        return true;
    }
    mutex_unlock(mu);
    one(deadline_ms);
    mutex_lock(mu);
    return now_ms < deadline_ms;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    input = (struct fuzz){data, size_bytes};
    now_ms = 1000;
    n_appends = n_calls = 0;
    memset(answers, 0, sizeof answers);
    uint8_t choices = fuzz_u8(&input);
    replog_client_options options = {.window = WINDOW,
                                     .timeout_ms = 2000,
                                     .no_session = choices & 1,
                                     .session_name = (choices & 65) == 64 ? "pay" : NULL,
                                     .fixed_endpoints = choices >= 192};
    replog_error err;
    CHECK(!replog_client_open("127.0.0.1:7401,127.0.0.1:7402", &options, &client, &err));
    for (int i = 0; i < CLIENT_MAX_KNOWN; i++) client->endpoints[i].is_vetted = choices % 5 != 4;
    CHECK(!replog_client_log(client, "orders", &named, &err));
    for (unsigned i = 0; i < choices / 2 % 4; i++) append((uint8_t)(choices / 8));
    worker_main(client);
    replog_client_close(client);
    replog_client_close(named);
    CHECK(n_calls == 0);
    for (size_t i = 0; i < n_appends; i++) CHECK(answers[i] == 1);
    return 0;
}
