#include "replica/repair/room_maker.h"

#include "base/clock.h"
#include "base/logger.h"
#include "replica/repair/aside.h"
#include "replica/replica_impl.h"
#include "runs/orphans.h"

enum {
    LOOK_MS = 300,
    STUCK_MS = 3000,    /* meanwhile, a truncation may free the disk without a new copy */
    RECOVERY_MS = 15000 /* the same with free space: a store needs seconds to notice it */
};

/* The disk space of a directory. */
struct usage {
    uint64_t used_bytes, free_bytes, total_bytes;
};

static struct usage measure(const struct replica *r, const char *dir) {
    const struct disk *disk = r->io->disk;
    struct usage u = {.used_bytes = r->io->used_bytes(r->io->ctx, dir)};
    (void)disk->free_bytes(disk->ctx, dir, &u.free_bytes, &u.total_bytes, NULL);
    return u;
}

static uint64_t least_free_bytes(const struct replica *r) {
    return min_u64(measure(r, r->store_space.dir.text).free_bytes,
                   stats_get(&r->stats.disk_free_bytes));
}

static uint64_t aside_bytes(const struct replica *r) {
    uint64_t bytes = 0;
    for (unsigned n = 1; n <= ASIDE_MAX; n++)
        bytes += r->io->used_bytes(r->io->ctx, aside_path(r->store_space.dir.text, n).text);
    return bytes;
}

/* A WAL that reaches the beginning of the leader's stays as it is until the store is filled. */
static uint64_t needed_wal_bytes(const struct replica *r, const struct replica_view *v) {
    const struct peer_room *offer = &v->reseed.offer;
    if (offer->base_seq > v->durable_seq) return offer->wal_bytes;
    struct wal_shares s = wal_shares(r->wal, 0, offer->base_seq);
    return offer->wal_bytes + s.own_bytes + s.named_bytes + s.carried_bytes;
}

static uint64_t excess(uint64_t needed_bytes, uint64_t has_bytes) {
    return needed_bytes > has_bytes ? needed_bytes - has_bytes : 0;
}

/* Returns the space that the leader's data would lack in place of this member's. */
static uint64_t lacking_bytes(const struct replica *r, const struct replica_view *v,
                              bool is_stuck) {
    struct usage store = measure(r, r->store_space.dir.text), wal = measure(r, wal_dir(r->wal));
    uint64_t low_bytes = stats_get(&r->stats.disk_reserve_bytes) / 8 * 9;
    uint64_t store_bytes = v->reseed.offer.store_bytes; /* includes the reserve of the store */
    uint64_t wal_bytes = needed_wal_bytes(r, v) + r->options.log_reserve_bytes;
    /* If writes fail although there is free space, a quota forbids its use. */
    if (is_stuck && min_u64(store.free_bytes, wal.free_bytes) > low_bytes)
        store.free_bytes = wal.free_bytes = 0;
    uint64_t has_bytes = store.used_bytes + store.free_bytes;
    uint64_t apart_bytes =
        max_u64(store.free_bytes, wal.free_bytes) - min_u64(store.free_bytes, wal.free_bytes);
    if (store.total_bytes == wal.total_bytes && apart_bytes <= low_bytes) /* one file system */
        return excess(store_bytes + wal_bytes + low_bytes, has_bytes + wal.used_bytes);
    return excess(store_bytes + low_bytes, has_bytes) +
           excess(wal_bytes + low_bytes, wal.used_bytes + wal.free_bytes);
}

/* Single writes may succeed on a full disk, so only a new checkpoint counts as progress. */
static bool stays_stuck(struct room_maker *m, const struct replica_view *v, uint64_t now_ms) {
    if (!v->space_low || v->checkpoint_seq != m->stuck_seq) m->stuck_ms = 0;
    m->stuck_seq = v->checkpoint_seq;
    if (v->reseed.is_stuck && !m->stuck_ms) m->stuck_ms = now_ms;
    const struct replica_stats *stats = &m->replica->stats;
    bool has_space = stats_get(&stats->disk_free_bytes) > 2 * stats_get(&stats->disk_reserve_bytes);
    return m->stuck_ms && now_ms - m->stuck_ms >= (has_space ? RECOVERY_MS : STUCK_MS);
}

static enum room_step choose(const struct replica *r, const struct replica_view *v, bool is_stuck) {
    bool needs_copy = is_stuck || v->is_seeding || v->reseed.is_overtaken;
    if (!v->reseed.offer.store_bytes || v->has_diverged || !needs_copy) return ROOM_NONE;
    uint64_t lacks_bytes = lacking_bytes(r, v, is_stuck);
    bool fits = lacks_bytes == 0;
    if (v->is_seeding && (is_stuck || !fits) && aside_bytes(r)) return ROOM_DROP_ASIDE;
    /* A copy over the old store would leave garbage, and no room to compact it. */
    bool is_in_the_way = v->reseed.is_overtaken && v->space_low && !v->is_seeding;
    if (fits && (is_stuck || is_in_the_way)) return ROOM_DROP_STORE;
    if (fits)
        return r->options.core.was_store_discarded && v->is_seeding ? ROOM_DROP_LOG : ROOM_NONE;
    if (is_stuck || v->reseed.is_overtaken)
        log_problem(r->io->log, LOG_WARN, "data_do_not_fit",
                    log_u64("lacks_mib", (lacks_bytes >> 20) + 1),
                    log_u64("store_mib", v->reseed.offer.store_bytes >> 20),
                    log_u64("wal_mib", v->reseed.offer.wal_bytes >> 20),
                    log_text("action", "delete or truncate logs, or enlarge this disk"));
    return ROOM_TOO_SMALL;
}

/* Those that are kept for a person go last, and not for a mere forecast. */
static void drop_aside(struct room_maker *m, bool is_stuck) {
    const struct replica *r = m->replica;
    const char *dir = r->store_space.dir.text;
    uint64_t bytes = aside_bytes(r);
    r->io->drop_aside(r->io->ctx, dir, false);
    (void)runs_free_orphans(r->store, NULL);
    if (is_stuck && aside_bytes(r) == bytes) r->io->drop_aside(r->io->ctx, dir, true);
    if (aside_bytes(r) == bytes) return;
    m->stuck_ms = 0;
    log_problem(
        r->io->log, LOG_WARN, "damaged_store_deleted",
        log_u64("freed_mib", (bytes - aside_bytes(r)) >> 20),
        log_text("reason", "the new store needs its space, and that of the leader is whole"));
}

static void discard_store(struct replica *r) {
    replog_error err;
    if (r->io->discard(r->io->ctx, r->store_space.dir.text, &err) == REPLOG_OK)
        replica_start_again(r, "the disk is full, and a new copy of the cluster's data fits");
    else
        log_problem(r->io->log, LOG_WARN, "store_frees_no_space", log_text("error", err.text));
}

/* Returns the space until appends are refused. It is rounded, so that it changes rarely. */
static uint64_t find_spare_bytes(const struct replica *r) {
    const struct replica_stats *stats = &r->stats;
    const struct disk *disk = r->io->disk;
    uint64_t wal_bytes, store_bytes;
    if (disk->free_bytes(disk->ctx, wal_dir(r->wal), &wal_bytes, NULL, NULL) ||
        disk->free_bytes(disk->ctx, r->store_space.dir.text, &store_bytes, NULL, NULL))
        return 0;
    uint64_t bytes = min_u64(excess(store_bytes, stats_get(&stats->store_room_bytes)), wal_bytes);
    return (excess(bytes, stats_get(&stats->disk_reserve_bytes)) >> 20 << 20) + 1;
}

void room_maker_begin(struct room_maker *m) {
    struct replica *r = m->replica;
    if (!r->io->used_bytes) return;
    m->spare_bytes = find_spare_bytes(r);
    inbox_post(&r->inbox,
               &(struct core_event){.type = CORE_EV_RESEED, .reseed.spare_bytes = m->spare_bytes});
}

void room_maker_step(struct room_maker *m) {
    struct replica *r = m->replica;
    struct replica_view v;
    uint64_t now_ms = clock_mono_ms(), store_bytes = 0;
    if (!r->io->used_bytes || now_ms < m->due_ms || r->draining || r->must_restart) return;
    m->due_ms = now_ms + LOOK_MS;
    replica_view(r, &v);
    if (v.reseed.needs_size)
        store_bytes = r->io->used_bytes(r->io->ctx, r->store_space.dir.text) +
                      stats_get(&r->stats.store_room_bytes);
    bool is_stuck = stays_stuck(m, &v, now_ms);
    enum room_step request = choose(r, &v, is_stuck);
    uint64_t free_bytes = v.space_low && !v.reseed.is_stuck ? least_free_bytes(r) : 0;
    uint64_t spare_bytes = find_spare_bytes(r);
    if (request != m->request || store_bytes != m->store_bytes || free_bytes != m->free_bytes ||
        spare_bytes != m->spare_bytes)
        inbox_post(&r->inbox,
                   &(struct core_event){.type = CORE_EV_RESEED,
                                        .reseed = {request, store_bytes, free_bytes, spare_bytes}});
    m->request = request;
    m->store_bytes = store_bytes;
    m->free_bytes = free_bytes;
    m->spare_bytes = spare_bytes;
    if (v.reseed.offer.step != request) return;
    if (request == ROOM_DROP_ASIDE) drop_aside(m, is_stuck);
    if (request == ROOM_DROP_STORE) discard_store(r);
}
