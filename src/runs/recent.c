/* Keeps the last run of each reader in memory. A run is identified by its place and its hash, so no
 * change of the store outdates it. */
#include "runs/recent.h"

#include "base/clock.h"

/* Returns the list's reference to the memory of the run. */
static struct blob *remove_locked(struct recent_runs *recent, size_t i) {
    struct recent_run *item = &recent->items[i];
    struct blob *memory = item->memory;
    recent->size_bytes -= memory->capacity;
    memmove(item, item + 1, (--recent->n - i) * sizeof *item);
    return memory;
}

/* Returns true if it has set run->bytes. Otherwise it may put a finished run into *memory. */
static bool find(struct recent_runs *recent, struct run_place at, uint64_t last_seq,
                 struct run *run, struct blob **memory) {
    struct blob *found = NULL, *finished = NULL;
    mutex_lock(&recent->lock);
    for (size_t i = recent->n; i-- > 0;) {
        const struct recent_run *item = &recent->items[i];
        if (item->last.id != at.id) continue;
        if (!found && item->last.seq == last_seq && item->hash == run->hash) {
            found = blob_ref(item->memory);
            run->bytes = item->bytes;
        } else if (!finished && item->last.seq + 1 == at.seq) {
            finished = remove_locked(recent, i);
        }
    }
    mutex_unlock(&recent->lock);
    run->follows_recent = finished != NULL;
    if (found) blob_unref(finished);
    if (!found && !finished) return false;
    blob_unref(*memory);
    *memory = found ? found : finished;
    return found != NULL;
}

replog_status recent_runs_read(struct recent_runs *recent, const struct run_dir *dir,
                               struct run_place at, uint64_t last_seq, struct run *run,
                               struct blob **memory, replog_error *err) {
    if (run->file == 0 || find(recent, at, last_seq, run, memory)) return REPLOG_OK;
    replog_status status = run_read(dir, run, memory, err);
    cache_demand_add(&recent->demand, run->stored_bytes);
    if (status != REPLOG_OK || (*memory)->capacity > recent->limit_bytes) return status;
    mutex_lock(&recent->lock);
    recent->size_bytes += (*memory)->capacity;
    while (recent->n == RECENT_RUNS || recent->size_bytes > recent->limit_bytes)
        blob_unref(remove_locked(recent, 0));
    recent->items[recent->n++] = (struct recent_run){
        {at.id, last_seq}, run->hash, clock_mono_ms(), blob_ref(*memory), run->bytes};
    mutex_unlock(&recent->lock);
    return REPLOG_OK;
}

void recent_runs_forget(struct recent_runs *recent, uint64_t age_ms) {
    mutex_lock(&recent->lock);
    while (recent->n > 0 && (!age_ms || recent->items[0].read_ms + age_ms <= clock_mono_ms()))
        blob_unref(remove_locked(recent, 0));
    mutex_unlock(&recent->lock);
}
