#include "replica/fetch/snapshot.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "state/entries/continuity.h"
#include "wire/peers/seed.h"

enum {
    KEEP_MS = 10000,       /* a snapshot is dropped when nobody has used it for so long */
    STEP_BYTES = 256 << 10 /* size of the entries that one step hashes */
};

struct snapshot {
    atomic_uint refs;
    struct store *store;
    struct store_scan *scan;
    uint64_t seq;
    struct mutex lock; /* held while entries are hashed */
    struct seed_sum sum;
    struct continuity continuity;
    replog_error end; /* why the scan has ended; status OK: it has not */
};

struct snapshots {
    struct store *store;
    struct mutex lock; /* guards the next two fields */
    struct snapshot *newest;
    uint64_t used_ms;
};

struct snapshots *snapshots_new(struct store *store) {
    struct snapshots *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->store = store;
    mutex_init(&s->lock);
    return s;
}

void snapshot_unref(struct snapshot *snapshot) {
    if (!snapshot || atomic_fetch_sub(&snapshot->refs, 1) != 1) return;
    if (snapshot->scan) snapshot->store->ops->scan_close(snapshot->scan);
    continuity_clear(&snapshot->continuity);
    mutex_destroy(&snapshot->lock);
    free(snapshot);
}

static void replace(struct snapshots *s, struct snapshot *newest) {
    mutex_lock(&s->lock);
    struct snapshot *old = s->newest;
    s->newest = newest;
    s->used_ms = clock_mono_ms();
    mutex_unlock(&s->lock);
    snapshot_unref(old);
}

void snapshots_take(struct snapshots *s, uint64_t seq) {
    uint64_t applied_seq;
    struct snapshot *snapshot = calloc(1, sizeof *snapshot);
    if (!snapshot) return;
    replog_status status =
        s->store->ops->scan_open(s->store, NULL, &snapshot->scan, &applied_seq, &snapshot->end);
    snapshot->end.status = status; /* a request for the hash reports damage */
    if (status != REPLOG_OK && status != REPLOG_DATA_LOSS) {
        free(snapshot); /* a request for it fails, and is repeated */
        return;
    }
    snapshot->store = s->store;
    snapshot->seq = seq;
    atomic_store(&snapshot->refs, 1);
    mutex_init(&snapshot->lock);
    replace(s, snapshot);
}

void snapshots_sweep(struct snapshots *s) {
    mutex_lock(&s->lock);
    bool is_unused = s->newest && clock_mono_ms() - s->used_ms > KEEP_MS;
    mutex_unlock(&s->lock);
    if (is_unused) replace(s, NULL);
}

void snapshots_clear(struct snapshots *s) {
    if (s) replace(s, NULL);
}

void snapshots_free(struct snapshots *s) {
    if (!s) return;
    snapshots_clear(s);
    mutex_destroy(&s->lock);
    free(s);
}

struct snapshot *snapshots_find(struct snapshots *s, uint64_t seq) {
    mutex_lock(&s->lock);
    struct snapshot *found = s->newest && s->newest->seq == seq ? s->newest : NULL;
    if (found) {
        (void)atomic_fetch_add(&found->refs, 1);
        s->used_ms = clock_mono_ms();
    }
    mutex_unlock(&s->lock);
    return found;
}

struct store_scan *snapshots_claim(struct snapshots *s, uint64_t seq) {
    struct snapshot *found = snapshots_find(s, seq);
    if (!found) return NULL;
    mutex_lock(&found->lock);
    struct store_scan *scan = found->end.status || found->sum.n_entries ? NULL : found->scan;
    if (scan) {
        found->scan = NULL;
        (void)error_set(&found->end, REPLOG_UNAVAILABLE,
                        "a repair has taken the snapshot: try again");
    }
    mutex_unlock(&found->lock);
    snapshot_unref(found);
    return scan;
}

replog_status snapshot_hash_some(struct snapshot *s, struct buffer *entries, replog_error *err) {
    buffer_clear(entries);
    mutex_lock(&s->lock);
    replog_status status = s->end.status;
    while (status == REPLOG_OK && entries->size_bytes < STEP_BYTES) {
        struct store_op entry;
        status = continuity_scan_next(&s->continuity, s->sum.n_entries + 1, s->store, s->scan,
                                      &entry, &s->end);
        if (status == REPLOG_OK) seed_add_entry(entries, &entry, &s->sum);
    }
    s->end.status = status;
    if (status != REPLOG_OK) *err = s->end;
    if (status == REPLOG_DATA_LOSS && replog_error_cause(err) == CAUSE_RUN_DAMAGED)
        s->end.status = REPLOG_OK;
    mutex_unlock(&s->lock);
    return entries->failed ? error_no_memory(err, "the store's entries") : status;
}

uint64_t snapshot_sum(const struct snapshot *s) {
    return s->sum.hash;
}
