/* forward_check.c: finds requests that an older leader would misread. Protobuf skips unknown
 * fields, so a leader of version 0.1 would append without the conditions, and report success.
 *
 * A new field in a request that needs the leader also needs a check in this file. */
#include <inttypes.h>
#include <stdio.h>

#include "replog.fields.h"
#include "server/call/forward_impl.h"
#include "record/levels.h"
#include "wire/request.h"

/* Returns the feature of LEVEL_NAMES that the request uses, or NULL. */
static const char *feature_of(const struct entry *e, struct slice request) {
    struct pb_field f;
    if (e->is_append && request_find(request, PB_APPEND_REQUEST_CONDITIONS, &f))
        return "conditions";
    if ((e->method->flags & METHOD_OPENS_SESSION) &&
        request_find(request, PB_OPEN_SESSION_REQUEST_NAME, &f) && f.bytes.size_bytes > 0)
        return "sessions with a name";
    return NULL;
}

/* Checks the cluster id of an append, with the same result as a leader that knows the field. */
static bool is_for_another_cluster(struct call_context *p, struct slice request,
                                   struct failure *why) {
    struct pb_field f;
    uint64_t id = 0, own = p->entry->s->forwards->target.cluster_id;
    if (!p->entry->is_append || !request_find(request, PB_APPEND_REQUEST_CLUSTER_ID, &f) ||
        !pb_get_u64(&f, &id) || id == 0 || id == own || own == 0)
        return false;
    (void)snprintf(p->text, sizeof p->text,
                   "the append is for cluster %016" PRIx64 ", and this is cluster %016" PRIx64
                   ": open a new session. Unacknowledged appends may be in the other cluster's log",
                   id, own);
    *why = (struct failure){.status = REPLOG_FAILED_PRECONDITION,
                            .cause = CAUSE(FOREIGN_POSITION),
                            .text = p->text,
                            .outcome = REPLOG_OUTCOME_UNKNOWN};
    return true;
}

/* Returns true if a leader before LEVEL_LOGS would process the call, and ignore its owner. Such a
 * leader does not have the service Logs. */
static bool needs_owners(const struct call_context *p) {
    return session_owner_is_set(p->ticket.owner) && !p->entry->named_type;
}

uint32_t forward_level_of_read(const struct call_context *p) {
    if (needs_owners(p)) return LEVEL_LOGS;
    struct slice request = {p->message, p->size_bytes};
    struct pb_field f;
    bool is_new = (p->entry->method->flags & METHOD_SCANS) &&
                  (request_find(request, PB_SCAN_REQUEST_LIMIT, &f) ||
                   request_find(request, PB_SCAN_REQUEST_REVERSE, &f));
    return is_new ? LEVEL_PROOFS : LEVEL_NAMES;
}

bool forward_is_misread_locked(struct call_context *p, struct slice request, struct failure *why) {
    if (p->level < LEVEL_LOGS && needs_owners(p)) {
        (void)snprintf(
            p->text, sizeof p->text,
            "there is no log with a name in this cluster: create one with 'replog log create'");
        *why = (struct failure){.status = REPLOG_NOT_FOUND,
                                .cause = CAUSE(NO_LOG),
                                .text = p->text,
                                .outcome = REPLOG_OUTCOME_NOT_APPLIED};
        return true;
    }
    if (p->entry->is_read && p->level < forward_level_of_read(p)) {
        (void)snprintf(p->text, sizeof p->text,
                       "the leader is too old for this read: " FORWARD_UPGRADE);
        *why = (struct failure){.status = REPLOG_UNAVAILABLE, .text = p->text};
        return true;
    }
    if (p->level >= LEVEL_NAMES) return false;
    if (is_for_another_cluster(p, request, why)) return true;
    const char *feature = feature_of(p->entry, request);
    if (!feature) return false;
    (void)snprintf(p->text, sizeof p->text, "not every member supports %s yet: " FORWARD_UPGRADE,
                   feature);
    *why = (struct failure){.status = REPLOG_UNAVAILABLE,
                            .text = p->text,
                            .cause = CAUSE(OLD_MEMBERS),
                            .outcome = REPLOG_OUTCOME_NOT_APPLIED};
    return true;
}
