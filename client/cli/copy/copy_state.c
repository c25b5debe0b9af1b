#include "client/cli/copy/copy_state.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/hash.h"

static uint64_t hash_pair(uint64_t before, uint64_t kind, const void *key, size_t key_bytes,
                          const void *value, size_t value_bytes) {
    const uint64_t parts[] = {before, kind, hash64(key, key_bytes), hash64(value, value_bytes)};
    return hash64(parts, sizeof parts);
}

void digest_pair(struct digest *d, const replog_pair *p) {
    d->count++;
    d->hash = hash_pair(d->hash, 0, p->key, p->key_bytes, p->value, p->value_bytes);
}

void digest_record(struct digest *d, const replog_entry *e, const replog_extras *extras) {
    uint64_t kind = 8u * e->op + 4u * replog_extras_null_value(extras) +
                    2u * replog_extras_empty_key(extras) + e->ends_batch;
    uint64_t content = hash_pair(d->span, kind, e->key, e->key_bytes, e->value, e->value_bytes);
    replog_header h;
    for (size_t at = 0; replog_extras_next_header(extras, &at, &h);)
        content = hash_pair(content, !h.value, h.name, h.name_bytes, h.value, h.value_bytes);
    int64_t event_ms = 0;
    bool has_time = replog_extras_event_time(extras, &event_ms);
    const uint64_t given[] = {d->hash, content, has_time, has_time ? (uint64_t)event_ms : 0},
                   timed[] = {d->timed_hash, content,
                              has_time ? (uint64_t)event_ms : e->time_us / 1000};
    d->count++;
    d->hash = hash64(given, sizeof given);
    d->timed_hash = hash64(timed, sizeof timed);
}

void digest_entry(struct digest *d, const replog_reader *reader, const replog_entry *e,
                  uint64_t start) {
    uint64_t offset;
    d->span = 1 + (replog_reader_offset(reader, &offset) ? offset - start : d->span);
    digest_record(d, e, replog_reader_extras(reader));
}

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

replog_status copy_permit_difference(struct copy *c, const char *difference) {
    if (c->is_inexact) return REPLOG_OK;
    return error_set(&c->err, REPLOG_FAILED_PRECONDITION,
                     "log %s %s, or accept that with --inexact", c->name, difference);
}

replog_status copy_report_writer(struct copy *c) {
    return error_set(
        &c->err, REPLOG_ABORTED,
        "another client has changed log %s during the copy: stop it, save its records, then %s",
        c->name, START_AGAIN);
}

replog_status copy_too_many_timers(struct copy *c) {
    return error_set(
        &c->err, REPLOG_RESOURCE_EXHAUSTED,
        "the timers exceed this machine's memory, or the limit of %d for a copy: use a larger machine, or 'replog backup'",
        COPY_MAX_ITEMS);
}

void copy_note_log(struct copy *c, bool is_source, const struct listed_log *log,
                   replog_log_info *info) {
    *info = log->info;
    if (is_source) c->unstable_records = log->unstable_records;
    *(is_source ? &c->value_bytes : &c->found_value_bytes) = log->max_value_bytes;
    memcpy(is_source ? c->topic : c->found_topic, log->topic, sizeof log->topic);
}

replog_status copy_find_log(struct copy *c, replog_client *client, const char *name,
                            replog_log_info *info) {
    struct listed_log log;
    replog_status status = client_find_log(client, name, 0, &log, &c->err);
    copy_note_log(c, client == c->source, &log, info);
    return copy_explain(c, client, status);
}
