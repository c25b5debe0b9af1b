#include "client/cli/copy/copy_warnings.h"

#include <inttypes.h>
#include <stdarg.h>

__attribute__((format(printf, 1, 2))) static void warn(const char *format, ...) {
    enum { MAX_KINDS = 32 };
    static const char *printed[MAX_KINDS + 1];
    size_t i = 0;
    for (; i < MAX_KINDS && printed[i]; i++)
        if (printed[i] == format) return;
    printed[i] = format;
    va_list args;
    va_start(args, format);
    fputs("replog: warning: ", stderr);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
}

static void warn_of_place(const struct copy *c) {
    bool is_in_topic = c->partition.n_partitions > 1;
    if (is_in_topic && c->target_partition.n_partitions < 2 &&
        strcmp(c->name, c->original.name) != 0)
        warn(
            "copies under another name become one topic only when 'replog topic set' raises its number of partitions");
}

static void warn_of_topic(const struct copy *c) {
    if (c->ungiven.status)
        warn("Kafka's tools see only those settings of the copy that have an effect: %s",
             c->ungiven.text);
}

static void warn_of_size(const struct copy *c) {
    uint64_t limit_bytes = c->found.settings.retain_bytes;
    if (c->original.settings.retain_bytes && !limit_bytes && c->n_partitions)
        warn(
            "the copy has no size limit yet: give it one with 'replog topic set %s --config retention.bytes=%" PRIu64
            "'",
            c->target_partition.topic.text, c->original.settings.retain_bytes);
    else if (c->original.settings.retain_bytes && !limit_bytes)
        warn("the copy has no size limit yet: run 'replog log set %s --retain-bytes %" PRIu64 "B'",
             c->name, c->original.settings.retain_bytes);
    if (!limit_bytes) limit_bytes = c->original.settings.retain_bytes;
    if (limit_bytes && c->size_bytes > max_u64(limit_bytes, c->original.bytes))
        warn(
            "the copy is larger than the source, so that limit drops more records. For a small copy, delete it, and copy with --compression zstd");
}

static void warn_of_timers(const struct copy *c) {
    const struct copy_timers *t = &c->timers;
    if (t->n_cancelled)
        warn("%" PRIu64
             " timers of log %s were cancelled, because they no longer wait in the source",
             t->n_cancelled, c->name);
    if (t->n_renewed)
        warn(
            "%" PRIu64
            " older records of the compacted partition %s were appended again, so that their keys expire",
            t->n_renewed, c->name);
    if (t->drift_us > COPY_SLACK_US)
        warn("the expiries in log %s differ from the source by up to %" PRIu64
             " ms, because appends or timers were delayed",
             c->name, t->drift_us / 1000);
    if (c->has_moved_records)
        warn(
            "the offsets differ: timers have fired in log %s before the copy had all records, so later records have higher offsets",
            c->name);
}

void copy_warn(const struct copy *c) {
    if (!c->n_partitions) warn_of_place(c);
    warn_of_topic(c);
    if (c->from_log && start_of_copy(c) != start_of(&c->original))
        warn("the offsets differ: %" PRIu64 " in the source is %" PRIu64
             " in the copy. To keep them, copy to a log that does not exist yet",
             start_of(&c->original), start_of_copy(c));
    if (c->records.span < c->original.records)
        warn("the copy of log %s ends before offset %" PRIu64
             ", where a transaction was open: run the same command again after its end",
             c->from_log, start_of(&c->original) + c->records.span);
    warn_of_timers(c);
    if (c->dropped_records)
        warn("log %s has already compacted %" PRIu64
             " of the newer records, so these were only verified by their number and their keys",
             c->name, c->dropped_records);
    warn_of_size(c);
}
