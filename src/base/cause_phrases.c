#include "base/cause_phrases.h"

#include <stdlib.h>
#include <string.h>

/* The first match counts. The Python and Node clients have copies of this table. */
static const struct phrase {
    replog_cause code;
    replog_status status; /* OK: any */
    const char *text;
    const char *before_number;
} phrases[] = {
    {REPLOG_CAUSE_NO_LOG, REPLOG_NOT_FOUND, "there is no log", NULL},
    {REPLOG_CAUSE_NO_CONSUMER, REPLOG_NOT_FOUND, "there is no consumer", NULL},
    {REPLOG_CAUSE_NO_KEY, REPLOG_NOT_FOUND, "no such key", NULL},
    {REPLOG_CAUSE_NO_KEY, REPLOG_NOT_FOUND, "the key is not in the store", NULL},
    {REPLOG_CAUSE_NO_JOB, REPLOG_NOT_FOUND, "is no open or parked job", NULL},
    {REPLOG_CAUSE_NO_KV, REPLOG_FAILED_PRECONDITION, "was created with no_kv", NULL},
    {REPLOG_CAUSE_NOT_PARKED, REPLOG_FAILED_PRECONDITION, "is not parked", NULL},
    {REPLOG_CAUSE_CONDITION_FAILED, REPLOG_ABORTED, " does not hold: ", NULL},
    {REPLOG_CAUSE_LEASE_LOST, REPLOG_ABORTED, "the lease of the job has ended", NULL},
    {REPLOG_CAUSE_CONSUMER_MOVED, REPLOG_ABORTED, "was moved after", NULL},
    {REPLOG_CAUSE_NO_CLUSTER, REPLOG_FAILED_PRECONDITION, "this member belongs to none", NULL},
    {REPLOG_CAUSE_OTHER_CLUSTER, REPLOG_FAILED_PRECONDITION, "the call is for cluster ", NULL},
    {REPLOG_CAUSE_FOREIGN_POSITION, REPLOG_FAILED_PRECONDITION, ", and this is cluster ", NULL},
    {REPLOG_CAUSE_SESSION_ENDED, REPLOG_FAILED_PRECONDITION, "is unknown: it was evicted", NULL},
    {REPLOG_CAUSE_SESSION_ENDED, REPLOG_FAILED_PRECONDITION, "has ended: it was closed", NULL},
    {REPLOG_CAUSE_SEQUENCE_GAP, REPLOG_FAILED_PRECONDITION, "does not follow: ", " expects "},
    {REPLOG_CAUSE_MESSAGE_TOO_LARGE, REPLOG_RESOURCE_EXHAUSTED, " (max_message_bytes)", " limit "},
    {REPLOG_CAUSE_TOO_MANY_READERS, REPLOG_RESOURCE_EXHAUSTED, "too many readers: ", " limit "},
    {REPLOG_CAUSE_TRUNCATED, REPLOG_OUT_OF_RANGE, "lies below the first seq", NULL},
    {REPLOG_CAUSE_TRUNCATED, REPLOG_OUT_OF_RANGE, " is lost: it needs seq", NULL},
    {REPLOG_CAUSE_TRUNCATED, REPLOG_OUT_OF_RANGE, " was dropped: the log begins", NULL},
    {REPLOG_CAUSE_UNKNOWN_FIELD, REPLOG_INVALID_ARGUMENT, "has the unknown field", NULL},
    {REPLOG_CAUSE_OLD_MEMBERS, REPLOG_OK, "not every member supports", NULL},
    {REPLOG_CAUSE_MEMBER_REMOVED, REPLOG_OK, "was removed from the cluster", NULL},
    {REPLOG_CAUSE_MEMBER_REMOVED, REPLOG_OK, "has replaced its cluster", NULL},
};

struct cause cause_of_text(replog_status status, const char *text) {
    for (size_t i = 0; status && text && i < sizeof phrases / sizeof phrases[0]; i++) {
        const struct phrase *p = &phrases[i];
        if ((p->status && p->status != status) || !strstr(text, p->text)) continue;
        const char *at = p->before_number ? strstr(text, p->before_number) : NULL;
        return (struct cause){p->code, at ? strtoull(at + strlen(p->before_number), NULL, 10) : 0};
    }
    return (struct cause){0};
}

struct cause cause_of_peer_text(replog_status status, const char *text) {
    static const char replaced[] = "'replog recover' has replaced cluster ", by[] = " by cluster ";
    if (status != REPLOG_FAILED_PRECONDITION || !text) return CAUSE(NONE);
    if (strstr(text, " was removed from the cluster")) return CAUSE(MEMBER_REMOVED);
    if (strstr(text, "whose leader has only written")) return (struct cause){CAUSE_LEADER_LACKS, 0};
    const char *at = strncmp(text, replaced, strlen(replaced)) == 0 ? strstr(text, by) : NULL;
    if (!at) return CAUSE(NONE);
    return (struct cause){CAUSE_CLUSTER_REPLACED, strtoull(at + strlen(by), NULL, 16)};
}
