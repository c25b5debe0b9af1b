/* The method Verify, which the leader provides. It appends a CHECKPOINT record, where every member
 * ends a step of its replay, and requests the hashes as of there from all members. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "replica/peer/inspect.h"
#include "replica/peer/hash.h"
#include "server/call/calls.h"
#include "server/call/forward.h"
#include "server/call/needs.h"
#include "server/methods/services.h"

enum { SILENT_MS = 3000 };

enum phase {
    BEGINS,      /* until the log has reached the requested seq */
    AWAITS_MARK, /* the CHECKPOINT record is not committed yet */
    HASHES       /* until all hashes are known */
};

/* The hashes of one member. Its callbacks write only here. */
struct member_part {
    struct inspect_call inspect; /* must be the first field */
    struct verify *verify;
    struct rpc_call *call;
    uint64_t incarnation;
    replog_member_hash hash;
    atomic_bool is_done;
};

struct verify {
    struct replica_request request; /* must be the first field */
    struct server *s;
    atomic_uint refs;     /* the transfer, the request, and each part that is not done */
    atomic_bool is_ready; /* the request was answered */
    replog_error err;
    uint64_t seq;
    bool only_logs;
    enum phase phase;
    struct snapshot_hash *own;
    struct member_part parts[RAFT_MAX_MEMBERS];
    uint32_t n_parts;
};

static void unref(struct verify *v) {
    if (atomic_fetch_sub(&v->refs, 1) != 1) return;
    for (uint32_t i = 0; i < v->n_parts; i++)
        if (v->parts[i].call) rpc_call_unref(v->parts[i].call);
    free(v);
}

static void end_part(struct member_part *p) {
    atomic_store(&p->is_done, true);
    unref(p->verify);
}

/* ---- Hashes of other members */

static void hash_arrived(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct member_part *p = rpc_call_user(call);
    struct store_hash hash;
    if (!hash_decode_reply(bytes, size_bytes, &hash)) return;
    p->hash.chain = hash.chain;
    p->hash.store = hash.store;
}

static void hash_closed(struct rpc_call *call, replog_status status, const char *text) {
    struct member_part *p = rpc_call_user(call);
    if (status == REPLOG_CANCELLED)
        (void)snprintf(p->hash.error, sizeof p->hash.error, "does not answer, or its disk hangs");
    else if (status != REPLOG_OK)
        (void)snprintf(p->hash.error, sizeof p->hash.error, "%s: %s", replog_status_name(status),
                       text ? text : "");
    end_part(p);
}

static void chain_arrived(struct inspect_call *call, const struct member_report *report) {
    struct member_part *p = (struct member_part *)(void *)call;
    if (report && report->chain_seq == p->verify->seq)
        p->hash.chain = report->chain;
    else
        (void)snprintf(p->hash.error, sizeof p->hash.error, "%s",
                       report ? "no batch of its log ends there" : "does not answer");
    end_part(p);
}

static void ask(struct verify *v, struct member_part *p) {
    static const struct rpc_handlers handlers = {.message = hash_arrived, .closed = hash_closed};
    enum { INSPECT_MS = 5000 };
    struct rpc_channel *channel = replica_channel(v->s->replica, p->incarnation);
    (void)atomic_fetch_add(&v->refs, 1);
    if (v->only_logs) {
        p->inspect.done = chain_arrived;
        if (inspect_member(v->s->replica, p->incarnation,
                           (struct inspect_request){.chain_seq = v->seq}, INSPECT_MS, &p->inspect))
            return;
    } else if (channel) {
        p->call = rpc_start(channel, "/replog.v1.Peer/Hash", 0, &handlers, p);
    }
    if (!p->call) {
        (void)snprintf(p->hash.error, sizeof p->hash.error, "there is no connection to it");
        end_part(p);
        return;
    }
    struct buffer request = {0};
    hash_encode_request(&request, v->seq);
    (void)rpc_send(p->call, &(struct rpc_piece){request.data, request.size_bytes, NULL}, 1);
    buffer_free(&request);
    rpc_end(p->call);
}

/* Requests the hashes of all members. That of this one is part 0. */
static void ask_all(struct verify *v) {
    struct replica_view view;
    replica_view(v->s->replica, &view);
    v->parts[0].hash.id = v->s->options.id;
    v->n_parts = 1;
    for (uint32_t i = 0; i < view.config.n_members && v->n_parts < RAFT_MAX_MEMBERS; i++) {
        const struct config_member *m = &view.config.members[i];
        if (m->id == v->s->options.id) continue;
        struct member_part *p = &v->parts[v->n_parts++];
        p->verify = v;
        p->incarnation = m->incarnation;
        p->hash.id = m->id;
        ask(v, p);
    }
}

/* ---- Phases */

static void marked(struct replica_request *request, const struct replica_reply *reply) {
    struct verify *v = (struct verify *)(void *)request;
    if (reply->status == REPLOG_OK)
        v->seq = reply->checkpoint.seq;
    else
        replica_reply_copy_error(reply, &v->err);
    atomic_store(&v->is_ready, true);
    unref(v);
}

/* Appends the record once the log has reached the requested seq. */
static enum transfer_state begin(struct verify *v, replog_error *err) {
    struct replica_view view;
    replica_view(v->s->replica, &view);
    if (v->seq > view.commit_seq) return TRANSFER_WAITS;
    if (v->only_logs) {
        struct wal_pos pos; /* the end of the batch that contains the seq */
        if (wal_pos_at(replica_log(v->s->replica), v->seq, &pos, err)) return TRANSFER_FAILED;
        v->seq = pos.seq;
        v->phase = HASHES;
        ask_all(v);
        return TRANSFER_WORKS;
    }
    v->phase = AWAITS_MARK;
    v->request.done = marked;
    (void)atomic_fetch_add(&v->refs, 1);
    if (replica_ask(v->s->replica, &v->request,
                    &(struct core_event){.type = CORE_EV_CHECKPOINT_NOW}, 0, err) == REPLOG_OK)
        return TRANSFER_WORKS;
    unref(v);
    return TRANSFER_FAILED;
}

static enum transfer_state await_mark(struct verify *v, replog_error *err) {
    if (!atomic_load(&v->is_ready)) return TRANSFER_WAITS;
    if (v->err.status != REPLOG_OK) {
        *err = v->err;
        return TRANSFER_FAILED;
    }
    v->own = snapshot_hash_new(v->s->replica, v->seq);
    if (!v->own) {
        error_no_memory(err, "the hash");
        return TRANSFER_FAILED;
    }
    v->phase = HASHES;
    ask_all(v);
    return TRANSFER_WORKS;
}

/* Computes the own hash. */
static enum transfer_state hash_own(struct verify *v, replog_error *err) {
    struct member_part *p = &v->parts[0];
    struct store_hash hash = {0};
    struct wal_pos pos;
    enum transfer_state state = TRANSFER_LAST;
    if (v->only_logs) {
        bool ends = wal_pos_at(replica_log(v->s->replica), v->seq, &pos, err) == REPLOG_OK &&
                    pos.seq == v->seq;
        hash.chain = ends ? pos.chain : 0;
        if (!ends)
            (void)snprintf(p->hash.error, sizeof p->hash.error, "no batch of its log ends there");
    } else {
        state = snapshot_hash_step(v->own, &hash, err);
    }
    if (state == TRANSFER_FAILED && err->status == REPLOG_DATA_LOSS)
        (void)snprintf(p->hash.error, sizeof p->hash.error, "%s: %.150s",
                       replog_status_name(err->status), err->text);
    else if (state != TRANSFER_LAST)
        return state;
    p->hash.chain = hash.chain;
    p->hash.store = hash.store;
    atomic_store(&p->is_done, true);
    return TRANSFER_WORKS;
}

/* Stops waiting for the hashes of members that are away or stalled. */
static void give_up_absent(struct verify *v) {
    struct replica_view view;
    replica_view(v->s->replica, &view);
    for (struct member_part *p = v->parts; p < v->parts + v->n_parts; p++)
        for (const struct replica_member *m = view.peers; m < view.peers + view.n_peers; m++)
            if (p->call && m->incarnation == p->incarnation && view.ready &&
                (m->is_stalled || m->silence_ms >= SILENT_MS))
                rpc_cancel(p->call);
}

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct verify *v = user;
    if (v->phase == BEGINS) return begin(v, err);
    if (v->phase == AWAITS_MARK) return await_mark(v, err);
    if (!atomic_load(&v->parts[0].is_done)) return hash_own(v, err);
    give_up_absent(v);
    replog_verify_result result = {.seq = v->seq, .n_members = v->n_parts};
    for (uint32_t i = 0; i < v->n_parts; i++) {
        if (!atomic_load(&v->parts[i].is_done)) return TRANSFER_WAITS;
        result.members[i] = v->parts[i].hash;
    }
    verify_encode_reply(message, &result);
    return TRANSFER_LAST;
}

static void close_verify(void *user, bool is_whole) {
    struct verify *v = user;
    for (uint32_t i = 0; i < v->n_parts && !is_whole; i++)
        if (v->parts[i].call) rpc_cancel(v->parts[i].call);
    snapshot_hash_free(v->own); /* the last reference may end after the store is closed */
    unref(v);
}

/* ---- The call */

/* Without an outcome, a member that has forwarded the call would take the error for a lost call. */
static void fail_verify(struct rpc_call *call, const replog_error *err) {
    const struct failure why = {.status = err->status,
                                .text = err->text,
                                .cause = cause_of_error(err),
                                .outcome = REPLOG_OUTCOME_UNKNOWN};
    server_fail(call, &why, true);
}

static void verify_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {
        .next = next, .close = close_verify, .fail = fail_verify};
    struct server *s = forward_server(call); /* a second attempt finds no user */
    struct replica_view view;
    uint64_t seq;
    replica_view(s->replica, &view);
    rpc_call_set_user(call, NULL);
    if (!hash_decode_request(bytes, size_bytes, &seq)) {
        server_refuse_request(call, "malformed request");
        return;
    }
    if (!view.ready) {
        server_refuse_write(s, call, REPLOG_UNAVAILABLE, "only the leader verifies", view.leader,
                            REPLOG_OUTCOME_NOT_APPLIED);
        return;
    }
    if (!needs_require(s, call, NEED_STORE)) return;
    struct verify *v = calloc(1, sizeof *v);
    if (v) {
        v->s = s;
        v->seq = seq;
        v->only_logs = seq > 0 && seq <= view.commit_seq;
        atomic_store(&v->refs, 1);
        if (transfer_start(s->replica, call, &source, v)) return;
        free(v);
    }
    server_refuse_write(s, call, REPLOG_RESOURCE_EXHAUSTED, "out of memory", 0,
                        REPLOG_OUTCOME_NOT_APPLIED);
}

/* The only reply ends the transfer, so it never waits for `writable`. A forwarded call has no
 * transfer, and must not reach transfer_writable. */
const struct rpc_handlers verify_handlers = {.message = verify_message, .closed = transfer_closed};
