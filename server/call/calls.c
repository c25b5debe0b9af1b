#include "server/call/calls.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "record/given.h"
#include "base/error.h"
#include "rpc/call_cause.h"
#include "server/call/access.h"
#include "server/call/forward.h"
#include "server/call/throttle.h"
#include "wire/append.h"

enum { DEADLINE_MARGIN_MS = 30 };

bool server_find_awaited(const struct rpc_call *call, uint64_t *seq) {
    const char *text = rpc_call_metadata(call, "replog-awaited");
    *seq = text ? strtoull(text, NULL, 10) : 0;
    return text != NULL;
}

bool server_takes_large(const struct rpc_call *call) {
    return rpc_call_metadata(call, "replog-large") != NULL;
}

replog_status server_lacks_large(const char *place, uint64_t number, replog_error *err) {
    return error_caused(err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_LARGE_VALUE,
                        "the record at %s %" PRIu64 " " LARGE_REFUSAL, place, number);
}

uint64_t server_deadline_ms(const struct rpc_call *call) {
    uint64_t at = rpc_call_deadline_ms(call), now = clock_mono_ms();
    if (at == UINT64_MAX) return 0;
    if (at <= now) return now;
    return at - now > 2 * (uint64_t)DEADLINE_MARGIN_MS ? at - DEADLINE_MARGIN_MS
                                                       : now + (at - now) / 2;
}

replog_status server_ask(struct server *s, struct replica_request *request,
                         const struct core_event *question, const struct rpc_call *call,
                         replog_error *err) {
    return replica_ask(s->replica, request, question, server_deadline_ms(call), err);
}

void server_answer(struct rpc_call *call, struct buffer *reply) {
    if (reply->failed) {
        rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    } else {
        throttle_count_reply(call, reply->size_bytes);
        (void)rpc_send(call, &(struct rpc_piece){reply->data, reply->size_bytes, NULL}, 1);
        rpc_finish(call, REPLOG_OK, NULL);
    }
    buffer_free(reply);
}

/* ---- Errors */

bool server_leader_text(struct server *s, uint64_t leader, char text[SERVER_LEADER_BYTES]) {
    char address[CONFIG_MAX_ADDRESS + 1];
    if (!leader || !replica_client_address(s->replica, leader, address, sizeof address))
        return false;
    (void)snprintf(text, SERVER_LEADER_BYTES, "%" PRIu64 " %s", leader, address);
    return true;
}

struct shown_error server_hide_txn(struct server *s, const struct rpc_call *call,
                                   const char *text) {
    const char *begin = strchr(text, '"'), *end = strrchr(text, '"');
    struct shown_error shown;
    struct access_client client = {0};
    (void)snprintf(shown.text, sizeof shown.text, "%s", text);
    if (begin == end) return shown;
    const struct slice id = {(const uint8_t *)begin + 1, (size_t)(end - begin - 1)};
    if (access_client_of_call(s, call, &client, &(replog_error){0}) ||
        !access_client_may_name(&client, ACL_TXN, id))
        (void)snprintf(shown.text, sizeof shown.text,
                       "an open transaction%.*s: retry, or let an administrator find its producer",
                       (int)strcspn(end + 1, ":"), end + 1);
    access_client_free(&client);
    return shown;
}

void server_fail(struct rpc_call *call, const struct failure *why, bool writes) {
    static const char *const names[] = {[REPLOG_OUTCOME_UNKNOWN] = "unknown",
                                        [REPLOG_OUTCOME_NOT_APPLIED] = "not-applied",
                                        [REPLOG_OUTCOME_APPLIED] = "applied"};
    struct rpc_trailer trailers[RPC_MAX_TRAILERS];
    char cause[CAUSE_BYTES];
    size_t n = 0;
    if (why->leader) trailers[n++] = (struct rpc_trailer){"replog-leader", why->leader};
    if (why->actual_seq) trailers[n++] = (struct rpc_trailer){"replog-actual-seq", why->actual_seq};
    if (writes) trailers[n++] = (struct rpc_trailer){"replog-outcome", names[why->outcome]};
    if (writes && why->outcome != REPLOG_OUTCOME_NOT_APPLIED)
        trailers[n++] = (struct rpc_trailer){"grpc-retry-pushback-ms", "-1"};
    n = rpc_add_cause(trailers, n, why->status, why->cause, cause);
    forward_flush_replies(call);
    rpc_finish_with(call, why->status, why->text, trailers, n);
}

void server_refuse(struct server *s, struct rpc_call *call, const replog_error *err,
                   uint64_t leader) {
    struct failure why = failure_of_error(err);
    why.outcome = REPLOG_OUTCOME_UNKNOWN;
    server_refuse_with(s, call, why, leader);
}

void server_refuse_write(struct server *s, struct rpc_call *call, replog_status status,
                         const char *text, uint64_t leader, replog_outcome outcome) {
    const struct failure why = {.status = status, .text = text, .outcome = outcome};
    server_refuse_with(s, call, why, leader);
}

void server_refuse_with(struct server *s, struct rpc_call *call, struct failure why,
                        uint64_t leader) {
    char leader_text[SERVER_LEADER_BYTES];
    if (forward_again(s, call, &why)) return;
    struct shown_error shown;
    if (why.cause.code == REPLOG_CAUSE_OPEN_TRANSACTION) {
        shown = server_hide_txn(s, call, why.text);
        why.text = shown.text;
    }
    if (server_leader_text(s, leader, leader_text)) why.leader = leader_text;
    server_fail(call, &why, forward_needs_leader(call));
}

void server_refuse_request(struct rpc_call *call, const char *text) {
    const struct failure why = {
        .status = REPLOG_INVALID_ARGUMENT, .text = text, .outcome = REPLOG_OUTCOME_NOT_APPLIED};
    server_fail(call, &why, forward_needs_leader(call));
}

bool server_refuses_cluster(struct rpc_call *call, uint64_t cluster_id, const char *what) {
    struct server *s = rpc_call_user(call);
    uint64_t own_id = cluster_id ? wal_identity(replica_log(s->replica)).cluster_id : 0;
    replog_error err;
    /* A member with a new disk has no cluster yet. Its core sends the caller elsewhere. */
    if (own_id == 0 || cluster_id == own_id) return false;
    (void)error_caused(&err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_FOREIGN_POSITION,
                       "the %s is one in cluster %016" PRIx64 ", and this is cluster %016" PRIx64,
                       what, cluster_id, own_id);
    server_refuse_with(s, call, failure_of_error(&err), 0);
    return true;
}

void server_refuse_condition(struct rpc_call *call, const struct rejected_record *rejected) {
    replog_error err;
    char seq[24];
    (void)snprintf(seq, sizeof seq, "%" PRIu64, rejected->actual_seq);
    (void)append_describe_rejection(rejected->condition, rejected->actual_seq, &err);
    struct failure why = failure_of_error(&err);
    if (rejected->condition < REJECTED_NO_LOG) why.actual_seq = seq;
    server_fail(call, &why, true);
}
