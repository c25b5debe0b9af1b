#include "client/lib/appends/features.h"

#include "base/error.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/appends/lane.h"

replog_status client_unsupported(replog_error *err, const char *feature, const char *address,
                                 const char *reply) {
    return error_caused(err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_OLD_MEMBERS,
                        "cannot use %s while a member runs an older version: finish the upgrade of "
                        "all members (%.200s: %.150s)",
                        feature, address, reply);
}

bool client_all_tried_locked(const replog_client *c, uint64_t *tried, int endpoint,
                             bool skips_unreachable) {
    uint64_t now_ms = clock_mono_ms();
    *tried |= UINT64_C(1) << endpoint;
    for (int i = 0; i < (c->fixed_endpoints ? c->n_given : c->n_endpoints); i++) {
        bool is_skipped = skips_unreachable && now_ms < c->endpoints[i].avoid_until_ms;
        if (!(*tried >> i & 1) && !is_skipped) return false;
    }
    return true;
}

/* Fails the appends that need the level. None of them was sent. */
static void refuse_locked(struct client_lane *lane) {
    replog_client *c = lane->client;
    bool is_named = c->session_name[0] && !lane->session;
    for (uint64_t at = lane->reply; at < lane->tail; at++) {
        struct client_append *a = client_slot(lane, at);
        if (client_settled(a) || !(a->has_conditions || (is_named && a->numbered))) continue;
        client_append_fail(a, REPLOG_FAILED_PRECONDITION, REPLOG_OUTCOME_NOT_APPLIED,
                           "%s; nothing was appended", c->unsupported.text);
        a->cause = REPLOG_CAUSE_OLD_MEMBERS;
    }
    lane->tried = 0; /* the next request asks again */
    c->wants_session = false;
    cond_broadcast(&c->changed);
}

void client_level_found_locked(struct client_lane *lane) {
    replog_client *c = lane->client;
    c->has_level = true;
    if (c->last_failure_cause == CAUSE_OLD_MEMBERS) c->keep_failure_until_ms = 0;
    lane->tried = 0;
}

bool client_level_missing_locked(struct client_lane *lane, const struct client_call *call,
                                 const char *feature) {
    replog_client *c = lane->client;
    /* Stays with a leader that has older members, so that a timeout reports its reason. */
    if (call->is_not_applied && call->cause.code == REPLOG_CAUSE_OLD_MEMBERS) {
        client_note_failure_locked(c, call->endpoint, call->status, call->cause.code, call->text);
        client_leader_found_locked(c, call->endpoint);
        return false;
    }
    bool is_old = call->status == REPLOG_UNIMPLEMENTED;
    if (is_old)
        (void)client_unsupported(&c->unsupported, feature, c->endpoints[call->endpoint].address,
                                 call->text);
    bool at_once = client_endpoint_failed_locked(c, call);
    if ((is_old || lane->tried) && client_all_tried_locked(c, &lane->tried, call->endpoint, true))
        refuse_locked(lane);
    return at_once || is_old;
}
