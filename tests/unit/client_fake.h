/* client_fake.h: a fake cluster inside a test program. Three servers of src/rpc share one log in
 * memory and one session table. A test sets the fields of `fake` to move the leader, lose replies,
 * expire sessions, refuse appends or ignore calls. Included by one file of a program. */
#ifndef TEST_CLIENT_FAKE_H
#define TEST_CLIENT_FAKE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "replog.desc.h"
#include "replog.pb-c.h"
#include "replog/client.h"
#include "rpc/rpc.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

enum { FAKE_NODES = 3, FAKE_LOG = 20000, FAKE_TEXT = 32, FAKE_LOST = 5 };

struct fake_record {
    uint64_t session, sequence;
    size_t n_records;
    char value[FAKE_TEXT]; /* of the append's first record */
    char log[FAKE_TEXT];
};

static struct fake {
    pthread_mutex_t mu;
    struct rpc_server *servers[FAKE_NODES];
    char nodes[FAKE_NODES]; /* initial user pointers of calls; fake_state replaces them */
    unsigned ports[FAKE_NODES];
    char endpoints[100];
    struct fake_record log[FAKE_LOG];               /* [i] has seq i + 1 */
    uint64_t last_seq, last_session, known_session; /* lower session numbers are expired */
    uint64_t cluster_id;

    /* Set by the test, to choose how the servers behave. Counters count down to 0. */
    int leader;            /* index of the leader; -1: none */
    bool no_hint;          /* refusals do not name the leader */
    const char *hint;      /* the address of the leader in refusals; NULL: the real one */
    bool forwards;         /* all nodes act as the leader, unless the client forbids it */
    int move_after;        /* number of appends until the leader changes; the replies to the last
                              FAKE_LOST of them are lost */
    int full;              /* number of appends to refuse with RESOURCE_EXHAUSTED */
    int denied;            /* number of appends to refuse with PERMISSION_DENIED after the next
                              change of the leader */
    bool no_sessions;      /* the leader refuses OpenSession with RESOURCE_EXHAUSTED */
    int unavailable;       /* number of unary calls to refuse */
    bool behind;           /* on streams, log the append after "too much" before refusing */
    bool silent;           /* ignore all calls */
    struct rpc_call *held; /* the last append ignored because of `silent`, with a reference */
    int all_away;          /* number of ACK ALL appends to log and fail: "committed, not on 3" */
    int break_after;       /* records after which a Read stream breaks; 0: never */
    replog_status read_status; /* Read streams of node 1 fail with this at once; OK: no failure */
    replog_status other_read_status; /* the same for the other nodes */
    /* Refusals lack "replog-outcome", as behind a proxy, and a used number is acknowledged whatever
     * its records are. */
    bool no_outcomes;
    bool low_level;            /* the leader refuses session names, as one of 0.8 may */
    atomic_int check_status;   /* checks of the version fail with this; OK: no failure */
    atomic_uint checks, calls; /* the number of those checks, and of all other calls */
    uint64_t committed_seq, committed_cluster; /* of the last CommitPosition */
    char committed_log[FAKE_TEXT];             /* likewise */
    bool passes_to_seq;                        /* reads continue after the requested end */
    uint64_t streams, opened, refused, reads;
    uint64_t open_ms; /* timeout of the last OpenSession */
} fake;

struct fake_call {
    int node;
    bool over;
    bool is_of_logs;     /* it uses the service Logs */
    bool late;           /* received "too much" on a stream while fake.behind */
    uint64_t cluster_id; /* of the first append */
};

static void fake_lock(void) {
    pthread_mutex_lock(&fake.mu);
}
static void fake_unlock(void) {
    pthread_mutex_unlock(&fake.mu);
}

static inline void fake_pause_ms(long ms) {
    struct timespec t = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    nanosleep(&t, NULL);
}

/* Returns the state of a call, and creates it at the call's first message. fake_closed frees it. */
static struct fake_call *fake_state(struct rpc_call *call) {
    char *user = rpc_call_user(call);
    if (user < fake.nodes || user >= fake.nodes + FAKE_NODES)
        return (struct fake_call *)(void *)user;
    struct fake_call *state = calloc(1, sizeof *state);
    state->node = (int)(user - fake.nodes);
    rpc_call_set_user(call, state);
    return state;
}

static void fake_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)status;
    (void)text;
    char *user = rpc_call_user(call);
    if (user < fake.nodes || user >= fake.nodes + FAKE_NODES) free(user);
}

/* Refuses a call that writes, as a member does. */
static void fake_reject(struct rpc_call *call, replog_status status, const char *text) {
    rpc_finish_with(call, status, text, &(struct rpc_trailer){"replog-outcome", "not-applied"},
                    !fake.no_outcomes);
}

static const char *fake_address(int node) {
    static char text[FAKE_NODES][32];
    sprintf(text[node], "127.0.0.1:%u", fake.ports[node]);
    return text[node];
}

/* Checks that only the service Logs gets the name of a log. */
static void fake_check_log(struct rpc_call *call, const char *log) {
    if (*log && !fake_state(call)->is_of_logs) abort();
}

static bool fake_leads(const struct rpc_call *call, int node) {
    const char *choice = rpc_call_metadata(call, "replog-forward");
    return fake.leader == node || (fake.forwards && (!choice || strcmp(choice, "no") != 0));
}

/* Refuses a call with UNAVAILABLE, and names the leader unless fake.no_hint is set. */
static void fake_refuse(struct rpc_call *call) {
    char hint[64];
    fake.refused++;
    if (fake.leader < 0 || fake.no_hint) {
        rpc_finish(call, REPLOG_UNAVAILABLE, "not the leader");
        return;
    }
    sprintf(hint, "%d %s", fake.leader + 1, fake.hint ? fake.hint : fake_address(fake.leader));
    rpc_finish_with(call, REPLOG_UNAVAILABLE, "not the leader",
                    &(struct rpc_trailer){"replog-leader", hint}, 1);
}

static void fake_reply(struct rpc_call *call, uint64_t seq, uint64_t sequence) {
    Replog__V1__AppendReply r = REPLOG__V1__APPEND_REPLY__INIT;
    uint64_t on[2] = {1, 200};
    r.first_seq = r.last_seq = seq;
    r.term = 7;
    r.sequence = sequence;
    r.durable_on = on;
    r.n_durable_on = 2;
    rpc_send_message(call, &r.base);
}

/* Adds the append to the log, unless it is a duplicate, and returns its seq. Returns 0 if the call
 * was refused. */
static uint64_t fake_admit(struct rpc_call *call, const Replog__V1__AppendRequest *m) {
    uint64_t last = 0;
    const ProtobufCBinaryData *value = &m->records[0]->value;
    fake_check_log(call, m->log);
    if (strcmp(m->log, "foreign") == 0) {
        fake_reject(call, REPLOG_PERMISSION_DENIED, "no right to the log foreign");
        return 0;
    }
    if (fake.denied > 0 && fake.move_after == 0) {
        fake.denied--;
        rpc_finish(call, REPLOG_PERMISSION_DENIED, "HTTP 403");
        return 0;
    }
    for (uint64_t i = 0; m->session && i < fake.last_seq; i++) {
        if (fake.log[i].session != m->session) continue;
        last = fake.log[i].sequence;
        if (last != m->sequence) continue;
        size_t n = value->len < FAKE_TEXT ? value->len : FAKE_TEXT - 1;
        if (fake.no_outcomes ||
            (strlen(fake.log[i].value) == n && memcmp(fake.log[i].value, value->data, n) == 0))
            return i + 1;
        fake_reject(call, REPLOG_ALREADY_EXISTS, "the number has other records");
        return 0;
    }
    bool bad = value->len == 3 && memcmp(value->data, "bad", 3) == 0;
    bool too_much = value->len == 8 && memcmp(value->data, "too much", 8) == 0;
    if (m->session && (m->session < fake.known_session || m->session > fake.last_session)) {
        rpc_finish_with(call, REPLOG_FAILED_PRECONDITION, "session unknown",
                        &(struct rpc_trailer){"replog-outcome", "unknown"}, !fake.no_outcomes);
    } else if (m->session && m->sequence != last + 1) {
        fake_reject(call, REPLOG_FAILED_PRECONDITION, "numbers are missing");
    } else if (fake.full > 0) {
        fake.full--;
        fake_reject(call, REPLOG_RESOURCE_EXHAUSTED, "the disk is full");
    } else if (too_much) {
        fake_reject(call, REPLOG_RESOURCE_EXHAUSTED, "too much waits for its commit");
    } else if (bad) {
        fake_reject(call, REPLOG_INVALID_ARGUMENT, "a bad record");
    } else {
        struct fake_record *r = &fake.log[fake.last_seq++];
        size_t n = value->len < FAKE_TEXT ? value->len : FAKE_TEXT - 1;
        r->session = m->session;
        r->sequence = m->sequence;
        r->n_records = m->n_records;
        memcpy(r->value, value->data, n);
        r->value[n] = '\0';
        snprintf(r->log, sizeof r->log, "%s", m->log);
        return fake.last_seq;
    }
    return 0;
}

static void fake_append(struct rpc_call *call, const Replog__V1__AppendRequest *m) {
    struct fake_call *state = fake_state(call);
    if (!state->over && fake.silent) {
        if (fake.held) rpc_call_unref(fake.held);
        fake.held = rpc_call_ref(call);
    }
    if (state->over || fake.silent) return;
    if (state->cluster_id == 0) state->cluster_id = m->cluster_id;
    if (fake.behind && !state->late) {
        const ProtobufCBinaryData *value = &m->records[0]->value;
        state->late = value->len == 8 && memcmp(value->data, "too much", 8) == 0;
        if (state->late) return;
    } else if (state->late) {
        state->over = true;
        (void)fake_admit(call, m);
        fake_reject(call, REPLOG_RESOURCE_EXHAUSTED, "too much waits for its commit");
        return;
    }
    if (!fake_leads(call, state->node)) {
        state->over = true;
        fake_refuse(call);
        return;
    }
    bool is_other = m->session && state->cluster_id != fake.cluster_id;
    if (is_other) fake_reject(call, REPLOG_FAILED_PRECONDITION, "another cluster");
    uint64_t seq = is_other ? 0 : fake_admit(call, m);
    if (!seq) {
        state->over = true;
        return;
    }
    if (m->ack == REPLOG__V1__ACK__ALL && fake.all_away > 0) {
        fake.all_away--;
        rpc_finish_with(call, REPLOG_DEADLINE_EXCEEDED, "committed, not on 3",
                        &(struct rpc_trailer){"replog-outcome", "applied"}, 1);
        return;
    }
    if (fake.move_after == 0 || fake.move_after > FAKE_LOST) fake_reply(call, seq, m->sequence);
    if (fake.move_after > 0 && --fake.move_after == 0) {
        fake.leader = (fake.leader + 1) % FAKE_NODES;
        state->over = true;
        rpc_finish(call, REPLOG_UNAVAILABLE, "stepped down, outcome unknown");
    }
}

static Replog__V1__AppendRequest *fake_unpack(const uint8_t *bytes, size_t size_bytes) {
    return (Replog__V1__AppendRequest *)rpc_unpack(&replog__v1__append_request__descriptor, bytes,
                                                   size_bytes, 64 << 20);
}

static void fake_on_stream(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    Replog__V1__AppendRequest *m = fake_unpack(bytes, size_bytes);
    fake_lock();
    char *user = rpc_call_user(call);
    if (user >= fake.nodes && user < fake.nodes + FAKE_NODES) fake.streams++;
    fake_append(call, m);
    fake_unlock();
    protobuf_c_message_free_unpacked(&m->base, NULL);
}

static void fake_on_end(struct rpc_call *call) {
    fake_lock();
    if (!fake.silent && !fake_state(call)->over) rpc_finish(call, REPLOG_OK, NULL);
    fake_unlock();
}

/* Returns true if the caller should answer this unary call. Otherwise it was refused, or is ignored
 * because of fake.silent. */
static bool fake_goes_on(struct rpc_call *call, bool leader_only) {
    struct fake_call *state = fake_state(call);
    if (fake.silent) return false;
    if (fake.unavailable > 0) {
        fake.unavailable--;
        rpc_finish(call, REPLOG_UNAVAILABLE, "not now");
        return false;
    }
    if (leader_only && !fake_leads(call, state->node)) {
        fake_refuse(call);
        return false;
    }
    return true;
}

static void fake_answer(struct rpc_call *call, const ProtobufCMessage *reply) {
    rpc_send_message(call, reply);
    rpc_finish(call, REPLOG_OK, NULL);
}

static const char fake_low_level[] = "not every member supports this yet";

static void fake_on_open(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    bool has_name = size_bytes > 0;
    Replog__V1__OpenSessionReply r = REPLOG__V1__OPEN_SESSION_REPLY__INIT;
    fake_lock();
    fake.open_ms = rpc_call_deadline_ms(call) - clock_mono_ms();
    bool goes_on = fake_goes_on(call, true);
    if (goes_on && fake.no_sessions) {
        fake_reject(call, REPLOG_RESOURCE_EXHAUSTED, "the disk is full");
    } else if (goes_on && has_name && fake.low_level) {
        const struct rpc_trailer trailers[] = {{"replog-outcome", "not-applied"},
                                               {"replog-cause", "old-members"}};
        rpc_finish_with(call, REPLOG_UNAVAILABLE, fake_low_level, trailers, 2);
    } else if (goes_on) {
        r.session = ++fake.last_session;
        r.cluster_id = fake.cluster_id;
        fake.opened++;
        fake_answer(call, &r.base);
    }
    fake_unlock();
}

static void fake_on_close(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    fake_lock();
    if (fake_goes_on(call, true)) fake_reject(call, REPLOG_NOT_FOUND, "there is no session");
    fake_unlock();
}

static void fake_on_commit(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    Replog__V1__CommitPositionRequest *q = (Replog__V1__CommitPositionRequest *)rpc_unpack(
        &replog__v1__commit_position_request__descriptor, bytes, size_bytes, 1 << 20);
    Replog__V1__CommitPositionReply r = REPLOG__V1__COMMIT_POSITION_REPLY__INIT;
    fake_lock();
    if (fake_goes_on(call, true)) {
        if (q->next_seq > fake.committed_seq) fake.committed_seq = q->next_seq;
        fake.committed_cluster = q->cluster_id;
        fake_check_log(call, q->log);
        snprintf(fake.committed_log, sizeof fake.committed_log, "%s", q->log);
        fake_answer(call, &r.base);
    }
    fake_unlock();
    protobuf_c_message_free_unpacked(&q->base, NULL);
}

static void fake_on_status(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    Replog__V1__StatusReply r = REPLOG__V1__STATUS_REPLY__INIT;
    Replog__V1__MemberStatus members[FAKE_NODES], *list[FAKE_NODES];
    Replog__V1__Holder holder = REPLOG__V1__HOLDER__INIT, *held_by[1] = {&holder};
    fake_lock();
    for (int i = 0; i < FAKE_NODES; i++) {
        replog__v1__member_status__init(&members[i]);
        members[i].id = (uint64_t)i + 1;
        members[i].address = (char *)(uintptr_t)fake_address(i);
        members[i].role = (char *)(uintptr_t) "voter";
        members[i].chain = 0x0123456789abcdefull;
        list[i] = &members[i];
    }
    r.n_members = FAKE_NODES;
    r.members = list;
    r.leader = (uint64_t)(fake.leader + 1);
    r.answered_by = (uint64_t)fake_state(call)->node + 1;
    r.last_seq = fake.last_seq;
    holder.id = 3;
    r.held_by = held_by;
    r.n_held_by = 1;
    if (fake_goes_on(call, false)) fake_answer(call, &r.base);
    fake_unlock();
}

static void fake_on_get(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    Replog__V1__GetReply r = REPLOG__V1__GET_REPLY__INIT;
    uint8_t value[] = "found";
    r.value = (ProtobufCBinaryData){.len = 5, .data = value};
    r.seq = 9;
    fake_lock();
    if (fake_goes_on(call, false)) fake_answer(call, &r.base);
    fake_unlock();
}

static void fake_on_truncate(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    Replog__V1__TruncateReply r = REPLOG__V1__TRUNCATE_REPLY__INIT;
    r.requested = 5;
    r.first_seq = 3;
    fake_lock();
    if (fake_goes_on(call, true)) fake_answer(call, &r.base);
    fake_unlock();
}

/* Sends up to seven records with the values "v<seq>", and returns the seq after them. Every tenth
 * record is a marker, which is sent only if the request asks for markers. */
static uint64_t fake_send_chunk(struct rpc_call *call, const Replog__V1__ReadRequest *q,
                                uint64_t from, uint64_t to) {
    Replog__V1__Record records[7], *list[7];
    char values[7][24];
    Replog__V1__ReadReply r = REPLOG__V1__READ_REPLY__INIT;
    uint64_t seq = from;
    for (; seq <= to && seq < from + 7; seq++) {
        bool marker = seq % 10 == 0;
        if (marker && !q->markers) continue;
        Replog__V1__Record *record = &records[r.n_records];
        replog__v1__record__init(record);
        record->seq = seq;
        record->term = 7;
        record->op = marker ? REPLOG__V1__OP__COMMIT : REPLOG__V1__OP__PUT;
        sprintf(values[r.n_records], "v%llu", (unsigned long long)seq);
        record->value.data = (uint8_t *)values[r.n_records];
        record->value.len = strlen(values[r.n_records]);
        list[r.n_records++] = record;
    }
    r.records = list;
    r.next_seq = seq;
    r.cluster_id = fake.cluster_id;
    rpc_send_message(call, &r.base);
    return seq;
}

/* Serves a log that holds seqs 1 to 1000, or up to the requested to_seq. */
static void fake_on_read(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    Replog__V1__ReadRequest *q = (Replog__V1__ReadRequest *)rpc_unpack(
        &replog__v1__read_request__descriptor, bytes, size_bytes, 1 << 20);
    fake_lock();
    fake.reads++;
    fake_check_log(call, q->log);
    if (fake_state(call)->is_of_logs && !*q->log) abort();
    bool first_node = fake_state(call)->node == 0;
    uint64_t from = q->from_seq ? q->from_seq : 1, to = q->to_seq ? q->to_seq : 1000;
    if (fake.passes_to_seq) to = 1000;
    uint64_t limit = fake.break_after ? from + (uint64_t)fake.break_after : UINT64_MAX;
    replog_status ends = first_node ? fake.read_status : fake.other_read_status;
    if (ends) {
        rpc_finish(call, ends, "below the first seq, which is 12");
    } else {
        /* repeat a record that the reader already has, as a server may that sends whole batches */
        if (from > 1) from--;
        while (from <= to && from < limit) from = fake_send_chunk(call, q, from, to);
        if (from <= to)
            rpc_finish(call, REPLOG_UNAVAILABLE, "broken");
        else if (!q->follow)
            rpc_finish(call, REPLOG_OK, NULL);
    }
    fake_unlock();
    protobuf_c_message_free_unpacked(&q->base, NULL);
}

/* Serves 20 keys in messages of seven, as of seq 100 + node. */
static void fake_on_scan(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    fake_lock();
    int node = fake_state(call)->node;
    replog_status ends = node == 0 ? fake.read_status : fake.other_read_status;
    for (unsigned key = 0; !ends && key < 20; key += 7) {
        Replog__V1__ScanReply r = REPLOG__V1__SCAN_REPLY__INIT;
        Replog__V1__GetReply pairs[7], *list[7];
        char keys[7][8];
        for (; r.n_pairs < 7 && key + r.n_pairs < 20; r.n_pairs++) {
            Replog__V1__GetReply *pair = list[r.n_pairs] = &pairs[r.n_pairs];
            replog__v1__get_reply__init(pair);
            sprintf(keys[r.n_pairs], "k%02u", key + (unsigned)r.n_pairs);
            pair->key = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *)keys[r.n_pairs]};
            pair->seq = key + r.n_pairs + 1;
        }
        r.pairs = list;
        r.as_of_seq = 100 + (uint64_t)node;
        rpc_send_message(call, &r.base);
        if (fake.break_after) ends = REPLOG_UNAVAILABLE;
    }
    rpc_finish(call, ends, ends ? "broken" : NULL);
    fake_unlock();
}

/* Returns true if a message for the service Logs should be handled like one for Log. */
static bool fake_has_logs(struct rpc_call *call) {
    fake_lock();
    struct fake_call *state = fake_state(call);
    state->is_of_logs = true;
    bool goes_on = !state->over;
    fake_unlock();
    return goes_on;
}

#define FAKE_OF_LOGS(name)                                                                         \
    static void fake_logs_##name(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) { \
        if (fake_has_logs(call)) fake_on_##name(call, bytes, size_bytes);                          \
    }
FAKE_OF_LOGS(stream)
FAKE_OF_LOGS(commit)
FAKE_OF_LOGS(read)

static void fake_permit(void *user, const struct rpc_call *call, const char *path,
                        struct rpc_permission *permission) {
    (void)user;
    (void)call;
    bool is_check = strstr(path, "ServerReflection") != NULL;
    if (is_check) permission->status = (replog_status)fake.check_status;
    fake.checks += is_check;
    fake.calls += !is_check && !strstr(path, "Health");
}

/* Starts a server for a node. The reflection of an old one lacks the methods of replog. */
static replog_status fake_listen(int node, const char *address, bool is_old,
                                 struct rpc_server **server, replog_error *err) {
    static const struct rpc_method methods[] = {
        {"AppendStream",
         true,
         true,
         {.message = fake_on_stream, .end = fake_on_end, .closed = fake_closed},
         NULL},
        {"OpenSession", false, false, {.message = fake_on_open, .closed = fake_closed}, NULL},
        {"CommitPosition", false, false, {.message = fake_on_commit, .closed = fake_closed}, NULL},
        {"CloseSession", false, false, {.message = fake_on_close, .closed = fake_closed}, NULL},
        {"Status", false, false, {.message = fake_on_status, .closed = fake_closed}, NULL},
        {"Get", false, false, {.message = fake_on_get, .closed = fake_closed}, NULL},
        {"Truncate", false, false, {.message = fake_on_truncate, .closed = fake_closed}, NULL},
        {"Read", false, true, {.message = fake_on_read, .closed = fake_closed}, NULL},
        {"Scan", false, true, {.message = fake_on_scan, .closed = fake_closed}, NULL},
    };
    static const struct rpc_method of_logs[] = {
        {"AppendStream",
         true,
         true,
         {.message = fake_logs_stream, .end = fake_on_end, .closed = fake_closed},
         NULL},
        {"CommitPosition",
         false,
         false,
         {.message = fake_logs_commit, .closed = fake_closed},
         NULL},
        {"Read", false, true, {.message = fake_logs_read, .closed = fake_closed}, NULL},
    };
    static struct rpc_service services[FAKE_NODES][2];
    services[node][1] = (struct rpc_service){.descriptor = &replog__v1__logs__descriptor,
                                             .methods = of_logs,
                                             .n_methods = sizeof of_logs / sizeof of_logs[0],
                                             .user = &fake.nodes[node]};
    services[node][0] = (struct rpc_service){.descriptor = &replog__v1__log__descriptor,
                                             .methods = methods,
                                             .n_methods = sizeof methods / sizeof methods[0],
                                             .user = &fake.nodes[node]};
    static const struct slice file = {replog_descriptor_set, sizeof replog_descriptor_set};
    const struct rpc_server_options options = {.listen = address,
                                               .permit = fake_permit,
                                               .descriptor_files = &file,
                                               .n_descriptor_files = !is_old};
    return rpc_server_start(&options, services[node], 2, server, err);
}

static void fake_serve(int node) {
    replog_error err;
    for (int attempt = 0; attempt < 15; attempt++) { /* the port may be in use */
        if (!fake_listen(node, fake_address(node), false, &fake.servers[node], &err)) return;
        fake.ports[node] += 20;
    }
    fprintf(stderr, "fake node %d: %s\n", node, err.text);
    abort();
}

/* Starts the servers, which run until the program ends. `offset` separates the ports of test
 * programs that run concurrently. */
static int fake_start(unsigned offset) {
    pthread_mutex_init(&fake.mu, NULL);
    for (int i = 0; i < FAKE_NODES; i++) {
        fake.ports[i] = 7600 + offset + (unsigned)i;
        fake_serve(i);
    }
    sprintf(fake.endpoints, "%s,%s,%s", fake_address(0), fake_address(1), fake_address(2));
    return 0;
}

/* Resets `fake` to a healthy cluster with an empty log. The first node leads. */
static void fake_reset(void) {
    fake_lock();
    fake.last_seq = 0;
    fake.known_session = 0;
    fake.cluster_id = 77;
    fake.leader = 0;
    fake.no_hint = fake.silent = fake.behind = fake.no_sessions = false;
    if (fake.held) rpc_call_unref(fake.held);
    fake.held = NULL;
    fake.move_after = fake.full = fake.unavailable = fake.all_away = fake.break_after = 0;
    fake.read_status = fake.other_read_status = REPLOG_OK;
    fake.no_outcomes = fake.low_level = fake.passes_to_seq = false;
    fake.check_status = REPLOG_OK;
    fake.checks = fake.calls = 0;
    fake.committed_log[0] = '\0';
    fake.committed_seq = fake.committed_cluster = 0;
    fake.streams = fake.opened = fake.refused = fake.reads = 0;
    fake_unlock();
}

/* Ends the program with the result of its tests. Skips exit handlers, because the servers are still
 * running; therefore it runs the leak check itself. */
_Noreturn static void fake_finish(int failed) {
#ifdef __SANITIZE_ADDRESS__
    if (__lsan_do_recoverable_leak_check()) failed++;
#endif
    fflush(stdout);
    _exit(failed ? 1 : 0);
}
#endif
