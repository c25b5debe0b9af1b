/* See malloc_server.h. */
#include "malloc_server.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "replog.desc.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "rpc/rpc.h"
#include "record/block.h"
#include "wire/append.h"
#include "wire/get_many.h"
#include "wire/read.h"
#include "wire/admin/status.h"
#include "wire/unary.h"
#include "wire/work.h"

enum { LOG = 4096, WAITING = 256, ANSWER_US = 300 };

char server_endpoints[2][32];

struct record {
    uint64_t session, sequence;
    char value[32];
};

/* An append that has not been answered yet. */
struct waiting {
    struct rpc_call *call;
    uint64_t seq, sequence;
    bool unary;
};

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t filled = PTHREAD_COND_INITIALIZER;
static struct record log_[LOG];
static uint64_t last_seq, last_session;
static struct waiting waiting[WAITING];
static size_t n_waiting;
static char nodes[2]; /* the user pointer of a call is the address of one of these */

static int node_of(struct rpc_call *call) {
    return (int)((char *)rpc_call_user(call) - nodes);
}

static void refuse(struct rpc_call *call) {
    char hint[64];
    snprintf(hint, sizeof hint, "1 %s", server_endpoints[0]);
    rpc_finish_with(call, REPLOG_UNAVAILABLE, "not the leader",
                    &(struct rpc_trailer){"replog-leader", hint}, 1);
}

/* Sends a reply like server/methods/append.c. */
static void send_built(struct rpc_call *call, struct buffer *out, bool last) {
    if (out->failed) {
        rpc_finish(call, last ? REPLOG_RESOURCE_EXHAUSTED : REPLOG_UNAVAILABLE, "memory is short");
    } else {
        rpc_send(call, &(struct rpc_piece){out->data, out->size_bytes, NULL}, 1);
        if (last) rpc_finish(call, REPLOG_OK, NULL);
    }
    buffer_free(out);
}

/* ---- Appends */
static void answer(const struct waiting *w) {
    struct buffer out = {0};
    struct append_reply reply = {.result = {.first_seq = w->seq, .last_seq = w->seq, .term = 7},
                                 .sequence = w->sequence};
    append_encode_reply(&out, &reply);
    if (out.failed) { /* the append is in the log, so it cannot be refused */
        rpc_finish(w->call, REPLOG_CANCELLED, "memory is short");
    } else {
        rpc_send(w->call, &(struct rpc_piece){out.data, out.size_bytes, NULL}, 1);
        if (w->unary) rpc_finish(w->call, REPLOG_OK, NULL);
    }
    buffer_free(&out);
}

static void *answer_main(void *arg) {
    (void)arg;
    for (;;) {
        pthread_mutex_lock(&mu);
        while (n_waiting == 0) pthread_cond_wait(&filled, &mu);
        struct waiting first = waiting[0];
        memmove(waiting, waiting + 1, --n_waiting * sizeof waiting[0]);
        pthread_mutex_unlock(&mu);
        nanosleep(&(struct timespec){.tv_nsec = ANSWER_US * 1000L}, NULL);
        if (first.seq)
            answer(&first);
        else
            rpc_finish(first.call, REPLOG_OK, NULL);
        rpc_call_unref(first.call);
    }
    return NULL;
}

struct append {
    uint64_t session, sequence;
    char values[SERVED_BATCH_RECORDS][32];
    unsigned n;
};

static bool decode(const uint8_t *bytes, size_t size_bytes, struct append *a) {
    struct append_request request;
    struct append_block block;
    struct block_walk at = {0};
    replog_record r;
    *a = (struct append){0};
    if (append_decode_request(bytes, size_bytes, NULL, false, NULL, &request, &block, NULL))
        return false;
    struct block_header header = {.length = (uint32_t)block.blob->size_bytes,
                                  .n_records = block.n_records};
    a->session = request.session;
    a->sequence = request.sequence;
    while (a->n < SERVED_BATCH_RECORDS && block_next(block.blob->data, &header, &at, &r) &&
           r.op != REPLOG_OP_COMMIT) {
        if (r.value_bytes) memcpy(a->values[a->n], r.value, min_u64(r.value_bytes, 31));
        a->n++;
    }
    blob_unref(block.blob);
    return true;
}

/* Adds an append to the log, and returns its seq. Returns 0 and sets *why if it is refused. */
static uint64_t admit(const struct append *a, const char **why) {
    uint64_t last = 0;
    *why = NULL;
    if (a->session > last_session) *why = "session unknown";
    for (uint64_t i = 0; a->session && i < last_seq; i++) {
        if (log_[i].session != a->session) continue;
        last = log_[i].sequence;
        if (last == a->sequence) return i + 1;
    }
    if (a->session && a->sequence != last + 1) *why = "numbers are missing";
    if (*why) return 0;
    for (unsigned i = 0; i < a->n; i++) {
        CHECK(last_seq < LOG);
        struct record *r = &log_[last_seq++];
        r->session = a->session;
        r->sequence = a->sequence;
        memcpy(r->value, a->values[i], sizeof r->value);
    }
    return last_seq - a->n + 1;
}

static void take_append(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes,
                        bool unary) {
    struct append a;
    const char *why = NULL;
    if (node_of(call) != 0) {
        refuse(call);
        return;
    }
    pthread_mutex_lock(&mu);
    bool ok = rpc_call_is_open(call) && decode(bytes, size_bytes, &a) && n_waiting < WAITING;
    uint64_t seq = ok ? admit(&a, &why) : 0;
    if (seq) waiting[n_waiting++] = (struct waiting){rpc_call_ref(call), seq, a.sequence, unary};
    pthread_cond_signal(&filled);
    pthread_mutex_unlock(&mu);
    if (!ok)
        rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "busy");
    else if (!seq)
        rpc_finish(call, REPLOG_FAILED_PRECONDITION, why);
}

static void on_append(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    take_append(call, bytes, size_bytes, true);
}
static void on_stream(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    take_append(call, bytes, size_bytes, false);
}

/* Like a member, it ends the stream only after its replies. */
static void on_stream_end(struct rpc_call *call) {
    pthread_mutex_lock(&mu);
    bool fits = n_waiting < WAITING;
    if (fits) waiting[n_waiting++] = (struct waiting){.call = rpc_call_ref(call)};
    pthread_cond_signal(&filled);
    pthread_mutex_unlock(&mu);
    if (!fits) rpc_finish(call, REPLOG_UNAVAILABLE, "busy");
}

/* ---- The rest */
static void on_open(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct buffer out = {0};
    (void)bytes;
    (void)size_bytes;
    if (node_of(call) != 0) {
        refuse(call);
        return;
    }
    pthread_mutex_lock(&mu);
    open_session_encode_reply(
        &out, &(struct open_session_reply){.session = ++last_session, .cluster_id = 1});
    pthread_mutex_unlock(&mu);
    send_built(call, &out, true);
}

static void on_status(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct buffer out = {0};
    struct status_reply reply = {.answered_by = (uint64_t)node_of(call) + 1,
                                 .cluster = {.leader = 1, .n_members = 2}};
    reply.cluster.n_held_by = HOLDERS_MAX; /* so that the decoder needs the heap */
    (void)bytes;
    (void)size_bytes;
    for (int i = 0; i < 2; i++) {
        replog_member_status *m = &reply.cluster.members[i];
        m->id = (uint64_t)i + 1;
        snprintf(m->address, sizeof m->address, "%s", server_endpoints[i]);
        snprintf(m->role, sizeof m->role, "voter");
        snprintf(m->state, sizeof m->state, "%s", i ? "follower" : "leader");
    }
    status_encode_reply(&out, &reply);
    send_built(call, &out, true);
}

/* Replies with the key as the value. */
static void on_get(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct get_request get;
    struct buffer out = {0};
    CHECK(get_decode_request(bytes, size_bytes, &get));
    get_encode_reply(&out, &(struct get_reply){get.key, get.key, 9, 0});
    send_built(call, &out, true);
}

static void on_get_many(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct pb_reader keys = pb_read(bytes, size_bytes);
    struct buffer out = {0};
    for (struct slice key; get_many_next_key(&keys, &key);) get_many_encode_value(&out, key, 9);
    get_many_encode_end(&out, 10);
    send_built(call, &out, true);
}

/* Leases as many jobs as are asked for, with the seqs from 1 on. */
static void on_work(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct work_ask ask;
    struct buffer out = {0};
    if (node_of(call) != 0) {
        refuse(call);
        return;
    }
    CHECK(work_decode_request(bytes, size_bytes, &ask, NULL, NULL) == REPLOG_OK);
    for (uint64_t seq = 1; seq <= ask.take; seq++)
        work_encode_job(&out, &(replog_record){.seq = seq, .op = REPLOG_OP_PUT}, NULL, 1, 1, 99);
    work_encode_end(&out, 30000, 0);
    send_built(call, &out, true);
}

static void on_truncate(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct buffer out = {0};
    (void)bytes;
    (void)size_bytes;
    if (node_of(call) != 0) {
        refuse(call);
        return;
    }
    truncate_encode_reply(&out, &(replog_truncate_result){.requested = 5, .first_seq = 3});
    send_built(call, &out, true);
}

/* Never answers the call. */
static void on_checkpoint(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)call;
    (void)bytes;
    (void)size_bytes;
}

static void put_record(struct buffer *out, uint64_t seq) {
    char value[SERVED_VALUE_BYTES];
    memset(value, 'a' + (int)(seq % 26), sizeof value);
    size_t record = pb_begin(out, PB_READ_REPLY_RECORDS);
    pb_put_varint(out, PB_RECORD_SEQ, seq);
    pb_put_varint(out, PB_RECORD_TERM, 7);
    pb_put_varint(out, PB_RECORD_OP, seq == SERVED_CONFIG ? REPLOG_OP_CONFIG : REPLOG_OP_PUT);
    if (seq != SERVED_CONFIG) pb_put_bytes(out, PB_RECORD_VALUE, value, sizeof value);
    for (uint64_t id = 1; seq == SERVED_CONFIG && id <= 2; id++) {
        size_t member = pb_begin(out, PB_RECORD_MEMBERS);
        pb_put_varint(out, PB_MEMBER_ID, id);
        pb_put_text(out, PB_MEMBER_ADDRESS, "127.0.0.1:7401");
        pb_end(out, member);
    }
    pb_end(out, record);
}

static void on_read(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct read_request request;
    CHECK(read_decode_request(bytes, size_bytes, &request, NULL) == REPLOG_OK);
    uint64_t seq = request.from_seq ? request.from_seq : 1;
    uint64_t to = request.to_seq ? request.to_seq : SERVED_RECORDS;
    while (seq <= to) {
        struct buffer out = {0};
        uint64_t end = seq + 9 < to ? seq + 9 : to;
        for (uint64_t at = seq; at <= end; at++) put_record(&out, at);
        read_encode_position(&out, 0, end + 1, 0);
        seq = end + 1;
        if (out.failed) {
            buffer_free(&out);
            rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "memory is short");
            return;
        }
        rpc_send(call, &(struct rpc_piece){out.data, out.size_bytes, NULL}, 1);
        buffer_free(&out);
    }
    rpc_finish(call, REPLOG_OK, NULL);
}

/* ---- Starting */
static struct rpc_server *servers[2];

static void serve(int node) {
    static const struct rpc_method methods[] = {
        {"AppendStream", true, true, {.message = on_stream, .end = on_stream_end}, NULL},
        {"Append", false, false, {.message = on_append}, NULL},
        {"OpenSession", false, false, {.message = on_open}, NULL},
        {"Status", false, false, {.message = on_status}, NULL},
        {"Get", false, false, {.message = on_get}, NULL},
        {"Truncate", false, false, {.message = on_truncate}, NULL},
        {"Checkpoint", false, false, {.message = on_checkpoint}, NULL},
        {"Read", false, true, {.message = on_read}, NULL},
    };
    static const struct rpc_method of_logs[] = {
        {"GetMany", false, false, {.message = on_get_many}, NULL},
        {"Work", false, false, {.message = on_work}, NULL},
    };
    static struct rpc_service services[2][2];
    static const struct slice files[] = {{replog_descriptor_set, sizeof replog_descriptor_set}};
    services[node][1] = (struct rpc_service){.descriptor = &replog__v1__logs__descriptor,
                                             .methods = of_logs,
                                             .n_methods = sizeof of_logs / sizeof of_logs[0],
                                             .user = &nodes[node]};
    services[node][0] = (struct rpc_service){.descriptor = &replog__v1__log__descriptor,
                                             .methods = methods,
                                             .n_methods = sizeof methods / sizeof methods[0],
                                             .user = &nodes[node]};
    struct rpc_server_options options = {
        .listen = "127.0.0.1:0", .descriptor_files = files, .n_descriptor_files = 1};
    replog_error err;
    if (rpc_server_start(&options, services[node], 2, &servers[node], &err)) {
        fprintf(stderr, "malloc_fail: node %d: %s\n", node, err.text);
        abort();
    }
    rpc_server_set_serving(servers[node], true);
    snprintf(server_endpoints[node], sizeof server_endpoints[node], "127.0.0.1:%u",
             (unsigned)rpc_server_port(servers[node]));
}

void server_start(void) {
    pthread_t thread;
    for (int i = 0; i < 2; i++) serve(i);
    CHECK(pthread_create(&thread, NULL, answer_main, NULL) == 0);
    pthread_detach(thread);
}

void server_forget(void) {
    pthread_mutex_lock(&mu);
    last_seq = 0;
    pthread_mutex_unlock(&mu);
}

unsigned server_times(const char *value, uint64_t *seq) {
    unsigned n = 0;
    pthread_mutex_lock(&mu);
    for (uint64_t i = 0; i < last_seq; i++) {
        if (strcmp(log_[i].value, value) != 0) continue;
        n++;
        *seq = i + 1;
    }
    pthread_mutex_unlock(&mu);
    return n;
}

int server_quiet(void) {
    for (int ms = 0; ms < 1000; ms++) {
        uint64_t open = 0;
        for (int i = 0; i < 2; i++) {
            struct rpc_stats stats = {0};
            rpc_server_stats(servers[i], &stats);
            open += stats.calls_open + stats.connections;
        }
        if (open == 0) return 1;
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    return 0;
}
