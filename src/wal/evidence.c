/* The evidence of the log's end (end_file.h): compares it with the log, and keeps it current. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/error.h"
#include "wal/wal_impl.h"

enum { SLOW_DISK_TIMES = 4 /* the pause after a save, in multiples of its duration */ };

replog_status wal_check_end(struct wal *wal, replog_error *err) {
    const struct wal_end *end = &wal->end.end;
    end_file_match(&wal->end, &wal->manifest);
    atomic_store(&wal->has_diverged, end->has_diverged);
    if (wal->tail.seq >= end->durable_seq) return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS,
                     "%s/END: offset 0, seq %" PRIu64 ": the log was durable up to seq %" PRIu64
                     ", but ends with seq %" PRIu64 ": its newest file was cut short, deleted or "
                     "overwritten. See \"A log has lost its end\" in recovery.md",
                     wal->dir, wal->tail.seq + 1, end->durable_seq, wal->tail.seq);
}

uint64_t wal_saved_commit(const struct wal *wal) {
    return wal->end.end.commit_seq;
}

void wal_set_diverged(struct wal *wal, bool has_diverged) {
    atomic_store_explicit(&wal->has_diverged, has_diverged, memory_order_relaxed);
}

bool wal_has_diverged(const struct wal *wal) {
    return atomic_load(&wal->has_diverged);
}

replog_status wal_save_end(struct wal *wal, uint64_t commit_seq, uint64_t *pause_ms,
                           replog_error *err) {
    const struct wal_end *saved = &wal->end.end;
    bool has_diverged = wal_has_diverged(wal);
    replog_error why;
    if (pause_ms) *pause_ms = WAL_END_EVERY_MS;
    mutex_lock(&wal->mutex);
    struct wal_end end = {wal->manifest.epoch, wal->durable.seq, commit_seq, has_diverged};
    bool is_void = saved->epoch < wal->manifest.truncation.epoch;
    /* A tail truncation changes the manifest first, and the durable end afterwards. */
    bool is_unsure = wal->broken || wal->is_truncating_tail;
    mutex_unlock(&wal->mutex);
    if (end.commit_seq < saved->commit_seq) end.commit_seq = saved->commit_seq;
    if (end.commit_seq > end.durable_seq) end.commit_seq = end.durable_seq;
    bool is_same = end.durable_seq == saved->durable_seq && end.commit_seq == saved->commit_seq &&
                   has_diverged == saved->has_diverged;
    if (wal->read_only || is_unsure || (is_same && !is_void)) return REPLOG_OK;
    uint64_t start_ms = clock_mono_ms();
    replog_status status = end_file_save(wal->disk, wal->dir, &wal->end, end, &why);
    uint64_t slow_ms = SLOW_DISK_TIMES * (clock_mono_ms() - start_ms);
    if (pause_ms && slow_ms > *pause_ms) *pause_ms = slow_ms;
    if (status && status != REPLOG_RESOURCE_EXHAUSTED) status = wal_break(wal, &why);
    return status ? error_set(err, status, "%s", why.text) : REPLOG_OK;
}
