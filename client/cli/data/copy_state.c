#include "client/cli/data/copy_state.h"

#include <inttypes.h>

#include "base/error.h"

void copy_show(struct copy *c, const char *step, uint64_t done, uint64_t total) {
    if (!progress_due(&c->progress)) return;
    char text[100];
    if (c->n_partitions) {
        snprintf(text, sizeof text, "%" PRIu64 " of %" PRIu64 " partitions; %s", c->partition.index,
                 c->n_partitions, step);
        step = text;
    }
    if (total && done <= total)
        progress_line("%s: %" PRIu64 " of %" PRIu64 " (%" PRIu64 "%%)", step, done, total,
                      done * 100 / total);
    else
        progress_line("%s: %" PRIu64, step, done);
}

replog_status copy_explain(struct copy *c, const replog_client *client, replog_status status) {
    if (!status) return REPLOG_OK;
    bool is_source = client == c->source;
    const char *advice = "";
    if (status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED ||
        status == REPLOG_RESOURCE_EXHAUSTED)
        advice = "; run the same command again to continue";
    else if (is_source && status == REPLOG_OUT_OF_RANGE)
        advice = "; " START_AGAIN ". " HOLD_SOURCE;
    else if (is_source && status == REPLOG_UNAUTHENTICATED)
        advice = "; set --from-tls-ca, and --from-tls-cert and --from-tls-key or REPLOG_FROM_TOKEN";
    else if (!is_source && replog_error_cause(&c->err) == REPLOG_CAUSE_SESSION_ENDED)
        advice = "; another copy into this log has begun";
    return error_set(&c->err, status, "%s: %.350s%s", is_source ? "source" : "target", c->err.text,
                     advice);
}

replog_status copy_explain_end(struct copy *c, const replog_client *client, replog_status status) {
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : copy_explain(c, client, status);
}

replog_status copy_refuse_target(struct copy *c, const char *reason) {
    c->is_refused = true;
    return error_set(
        &c->err, REPLOG_FAILED_PRECONDITION,
        "log %s is not the beginning of a copy: %s. It has another writer, or one "
        "of the logs has changed since the last run. Nothing was copied. Copy to another name, or save the records of the target, delete it, and begin again%s",
        c->name, reason,
        c->n_partitions > 1 ? ". 'replog log copy' copies a single partition" : "");
}

replog_status copy_report_writer(struct copy *c) {
    return error_set(
        &c->err, REPLOG_ABORTED,
        "another client has changed log %s during the copy: stop it, save its records, then %s",
        c->name, START_AGAIN);
}

replog_status copy_find_log(struct copy *c, replog_client *client, const char *name,
                            replog_log_info *info) {
    struct listed_log log;
    replog_status status = client_find_log(client, name, 0, &log, &c->err);
    *info = log.info.base;
    if (client == c->source) c->unstable_records = log.unstable_records;
    memcpy(client == c->source ? c->topic : c->found_topic, log.topic, sizeof log.topic);
    return copy_explain(c, client, status);
}
