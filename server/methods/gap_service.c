/* Admin.AcceptGap: lets the leader put fillers in the place of records that no member has. The
 * other members fetch them like any blocks. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "record/levels.h"
#include "replica/damage.h"
#include "server/call/calls.h"
#include "server/call/names.h"
#include "server/methods/services.h"
#include "wire/admin/gap.h"

/* Sets *gap to the first range that has some of the requested offsets, or else to zeros. */
static replog_status find_gap(struct holes *holes, const struct gap_request *request,
                              struct unrepaired *gap, replog_error *err) {
    bool knows_all = holes_count(holes, HOLE_UNTRIED) == 0;
    size_t n = holes_unrepaired(holes, NULL, 0);
    struct unrepaired *all = calloc(n + 1, sizeof *all);
    if (!all) return error_no_memory(err, "the list of gaps");
    n = min_u64(n, holes_unrepaired(holes, all, n));
    size_t i = 0;
    while (i < n && !gap_overlaps(request, GAP_OF(&all[i]))) i++;
    *gap = i < n ? all[i] : (struct unrepaired){0};
    free(all);
    if (i < n || knows_all) return REPLOG_OK;
    return error_set(err, REPLOG_UNAVAILABLE, "the leader is still examining its damage: retry");
}

static replog_status accept_gap(struct server *s, const struct gap_request *request, bool *has_gap,
                                replog_error *err) {
    struct holes *holes = replica_holes(s->replica);
    struct unrepaired gap = {0};
    replog_status status = find_gap(holes, request, &gap, err);
    const struct gap_request exact = GAP_OF(&gap);
    *has_gap = gap.last_seq;
    if (!*has_gap) return status;
    if (gap.verdict != HOLE_IS_LOST)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "a member may still have these records: start all members, and wait until "
                         "'replog status' shows that no member has them");
    if (exact.first_offset != request->first_offset || exact.end_offset != request->end_offset)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "the gap has the %s %" PRIu64 " to %" PRIu64 ": name exactly those",
                         gap_unit(&exact), exact.first_offset, exact.end_offset - 1);
    if (request->is_dry_run || !holes_accept(holes, &gap)) return REPLOG_OK;
    log_problem(&s->log, LOG_WARN, "gap_accepted", log_object(log_text("log", gap.log)),
                log_u64("first_offset", exact.first_offset),
                log_u64("end_offset", exact.end_offset));
    damage_wake(s->replica);
    return REPLOG_OK;
}

static void on_request(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct server *s = rpc_call_user(call);
    struct gap_request request;
    struct replica_view view;
    replog_error err;
    bool has_gap;
    replica_view(s->replica, &view);
    bool is_valid = gap_decode_request(bytes, size_bytes, &request);
    if (is_valid) request.log[names_stored(s, slice_of_text(request.log)).size_bytes] = '\0';
    if (!is_valid) {
        server_refuse_request(call, "the request needs first_offset < end_offset");
    } else if (!view.ready || view.commit_seq < view.config_seq) {
        server_refuse_write(s, call, REPLOG_UNAVAILABLE, "only a ready leader accepts a gap",
                            view.leader, REPLOG_OUTCOME_NOT_APPLIED);
    } else if (view.config.level < LEVEL_FILLERS) {
        rpc_finish(call, REPLOG_FAILED_PRECONDITION,
                   "version 0.8 cannot read an accepted gap: run 'replog upgrade' first");
    } else if (accept_gap(s, &request, &has_gap, &err) != REPLOG_OK) {
        server_refuse_write(s, call, err.status, err.text, 0, REPLOG_OUTCOME_NOT_APPLIED);
    } else {
        struct buffer out = {0};
        gap_encode_reply(&out, has_gap);
        server_answer(call, &out);
    }
}

const struct rpc_handlers accept_gap_handlers = {.message = on_request};
