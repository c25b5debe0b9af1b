/* sim_stores.c: the stores on a member's disk (sim_disk.h). They fail while the disk is full or
 * cannot read, and their scans may omit entries. */
#include <stdio.h>
#include <stdlib.h>

#include "base/cause.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "runs/format.h"
#include "sim_disk.h"
#include "store_mem.h"

enum { ROTTEN_SHARES = 32 };

struct sim_store {
    struct store base;
    struct store *inner;
    struct sim_store *next;
    struct wal_path dir;
    bool exists;              /* it was created */
    struct sim_store_rot rot; /* unless it is disk->store */
    struct sim_disk *disk;
    uint64_t whole_seq; /* up to here, its durable state needs no WAL */
};

static struct sim_store *of(const struct store *s) {
    return (struct sim_store *)s;
}

static struct store *inner(const struct store *s) {
    return of(s)->inner;
}

static const struct sim_store_rot *rot_of(const struct store *s) {
    return s == of(s)->disk->store ? &of(s)->disk->rot : &of(s)->rot;
}

static bool cannot_read(const struct store *s) {
    return disk_mem_fails_to_read(of(s)->disk->mem, disk_path(of(s)->dir.text, "table").text);
}

static replog_status fail_read(replog_error *err) {
    return error_caused(err, REPLOG_DATA_LOSS, CAUSE_UNREADABLE, "the disk cannot read a table");
}

static replog_status flush_inner(struct store *s, uint64_t *durable_seq, replog_error *err) {
    struct runs_header header;
    CHECK(runs_header_get(inner(s), &header, NULL) == REPLOG_OK);
    of(s)->whole_seq = min_u64(header.whole_seq, s->ops->applied(s));
    return inner(s)->ops->flush(inner(s), durable_seq, err);
}

/* Fails for lack of space. Like RocksDB after some errors, the store may then stay unusable. */
static replog_status fail_full(struct sim_disk *disk, replog_error *err) {
    if (rng_between(&disk->rng, 1, 100) <= disk->breaks) disk->broken = true;
    return error_set(err, REPLOG_RESOURCE_EXHAUSTED, "no space left for the store");
}

static replog_status store_write(struct store *s, const struct store_op *ops, size_t n,
                                 uint64_t applied_seq, replog_error *err) {
    struct sim_disk *disk = of(s)->disk;
    if (disk->broken || (disk->full && rng_between(&disk->rng, 1, 100) <= disk->fails_full))
        return fail_full(disk, err);
    replog_status st = inner(s)->ops->write(inner(s), ops, n, applied_seq, err);
    uint64_t unused;
    if (st == REPLOG_OK && rng_between(&disk->rng, 1, 100) <= disk->flushes_itself)
        st = flush_inner(s, &unused, err);
    return st;
}
static replog_status store_get(struct store *s, struct slice key, struct buffer *value,
                               uint64_t *seq, replog_error *err) {
    if (cannot_read(s)) return fail_read(err);
    return inner(s)->ops->get(inner(s), key, value, seq, err);
}
static replog_status store_get_log(struct store *s, struct slice key, struct buffer *value,
                                   uint64_t *seq, replog_error *err) {
    if (cannot_read(s)) return fail_read(err);
    return inner(s)->ops->get_log(inner(s), key, value, seq, err);
}
static replog_status store_get_logs(struct store *s, const struct store_lookup *lookup,
                                    uint64_t *applied_seq, replog_error *err) {
    if (cannot_read(s)) return fail_read(err);
    return inner(s)->ops->get_logs(inner(s), lookup, applied_seq, err);
}
static replog_status store_meta_each(struct store *s,
                                     void (*fn)(struct slice key, struct slice value, void *user),
                                     void *user, replog_error *err) {
    return inner(s)->ops->meta_each(inner(s), fn, user, err);
}
static replog_status store_flush(struct store *s, uint64_t *durable_seq, replog_error *err) {
    struct sim_disk *disk = of(s)->disk;
    if (disk->broken || disk->full) return fail_full(disk, err);
    return flush_inner(s, durable_seq, err);
}
/* Completes a flush after a few calls. Sometimes demands a flush that blocks. */
static replog_status store_poll_flush(struct store *s, uint64_t seq, uint64_t *durable_seq,
                                      replog_error *err) {
    struct sim_disk *disk = of(s)->disk;
    *durable_seq = store_mem_durable(inner(s));
    if (disk->broken || disk->full || seq % 3 == 0)
        return error_set(err, REPLOG_UNAVAILABLE, "a flush in the background has failed");
    if (*durable_seq >= seq || disk->n_polls++ < seq % 4) return REPLOG_OK;
    disk->n_polls = 0;
    return flush_inner(s, durable_seq, err);
}
static uint64_t store_applied(const struct store *s) {
    return inner(s)->ops->applied(inner(s));
}
static replog_status store_each(struct store *s,
                                void (*fn)(struct slice key, uint64_t seq, struct slice value,
                                           void *user),
                                void *user, replog_error *err) {
    return inner(s)->ops->each(inner(s), fn, user, err);
}

struct skipping_scan {
    struct sim *sim;
    const struct store_ops *ops;
    struct store_scan *inner;
    uint64_t n_before, n_skips; /* the entries before the hole, and in it */
    const struct store *store;
    bool is_of_all;
    bool has_failed; /* like an iterator of RocksDB, it then needs a new position */
};

static replog_status store_scan_open(struct store *s, const struct store_range *range,
                                     struct store_scan **scan, uint64_t *applied_seq,
                                     replog_error *err) {
    struct sim_disk *disk = of(s)->disk;
    replog_status status = inner(s)->ops->scan_open(inner(s), range, scan, applied_seq, err);
    if (status != REPLOG_OK) return status;
    struct skipping_scan *k = malloc(sizeof *k);
    CHECK(k);
    *k = (struct skipping_scan){
        .sim = disk->sim, .ops = inner(s)->ops, .inner = *scan, .store = s, .is_of_all = !range};
    *scan = (struct store_scan *)(void *)k;
    unsigned percent = range && range->may_skip_damage && !k->sim->quiet ? k->sim->skip_percent : 0;
    if (percent && rng_between(&disk->rng, 1, 100) <= percent) {
        k->n_before = rng_between(&disk->rng, 0, 3);
        k->n_skips = rng_between(&disk->rng, 0, 2) ? rng_between(&disk->rng, 1, 3) : UINT64_MAX;
    }
    return REPLOG_OK;
}
/* The entries about runs differ among the members, so those of one log have the same share. */
static uint64_t share_of(const struct store_op *entry) {
    uint64_t id = run_place_of(entry->type, entry->key).id;
    if (index_meta_is_entry(entry)) return 1;
    if (id && id != UINT64_MAX) return 1 + id % 8;
    return 1 + hash64(entry->key.data, entry->key.size_bytes) % ROTTEN_SHARES;
}

static replog_status store_scan_next(struct store_scan *scan, struct store_op *entry,
                                     replog_error *err) {
    struct skipping_scan *k = (void *)scan;
    k->has_failed |= cannot_read(k->store);
    if (k->has_failed) return fail_read(err);
    replog_status status = k->ops->scan_next(k->inner, entry, err);
    for (; status == REPLOG_OK && k->n_before == 0 && k->n_skips > 0; k->n_skips--) {
        sim_note(k->sim, 0, "a scan skips an entry: kind, seq", entry->key.data[0], entry->seq);
        k->sim->counters.skipped++;
        status = k->ops->scan_next(k->inner, entry, err);
    }
    if (k->n_before > 0) k->n_before--;
    const struct sim_store_rot *rot = rot_of(k->store);
    if (status == REPLOG_OK && k->is_of_all &&
        (share_of(entry) == rot->share || share_of(entry) == rot->next_share))
        return error_set(err, REPLOG_DATA_LOSS, "a table of the store cannot be read");
    return status;
}
static replog_status store_scan_rewind(struct store_scan *scan, const struct store_op *last,
                                       replog_error *err) {
    struct skipping_scan *k = (void *)scan;
    k->has_failed = false;
    return k->ops->scan_rewind(k->inner, last, err);
}
static void store_scan_close(struct store_scan *scan) {
    struct skipping_scan *k = (void *)scan;
    if (k) k->ops->scan_close(k->inner);
    free(k);
}
static uint64_t store_memory_bytes(const struct store *s) {
    (void)s;
    return 0;
}
static uint64_t store_room_bytes(const struct store *s) {
    const struct sim_disk *disk = of(s)->disk;
    uint64_t free_bytes = 0;
    if (sim_now_us(disk->sim) >= disk->no_room_until_us) return 0;
    const struct disk *table = disk_mem_table(disk->mem);
    (void)table->free_bytes(table->ctx, SIM_LOG_DIR, &free_bytes, NULL, NULL);
    return free_bytes;
}
static replog_status store_reclaim(struct store *s, bool is_short, uint64_t free_bytes,
                                   replog_error *err) {
    (void)err;
    (void)free_bytes;
    of(s)->disk->n_reclaims += is_short;
    return REPLOG_OK;
}
static replog_status store_check(struct store *s, struct buffer *position, uint64_t *bytes,
                                 replog_error *err) {
    (void)position;
    *bytes = 0;
    if (cannot_read(s)) return fail_read(err);
    if (!rot_of(s)->is_found) return REPLOG_NOT_FOUND;
    return error_set(err, REPLOG_DATA_LOSS, "a table of the store cannot be read");
}
static void store_end(struct store *s) {
    store_close(inner(s));
    free(s);
}

static struct sim_store *sim_store_new(struct sim_disk *disk, const char *dir) {
    static struct store_ops ops = {.write = store_write,
                                   .get = store_get,
                                   .get_log = store_get_log,
                                   .get_logs = store_get_logs,
                                   .meta_each = store_meta_each,
                                   .flush = store_flush,
                                   .poll_flush = store_poll_flush,
                                   .applied = store_applied,
                                   .each = store_each,
                                   .scan_open = store_scan_open,
                                   .scan_next = store_scan_next,
                                   .scan_rewind = store_scan_rewind,
                                   .scan_close = store_scan_close,
                                   .memory_bytes = store_memory_bytes,
                                   .room_bytes = store_room_bytes,
                                   .reclaim = store_reclaim,
                                   .check = store_check,
                                   .close = store_end};
    struct sim_store *s = calloc(1, sizeof *s);
    CHECK(s);
    s->base.ops = &ops;
    s->inner = store_mem_new();
    s->disk = disk;
    s->next = disk->stores;
    disk->stores = s;
    (void)snprintf(s->dir.text, sizeof s->dir.text, "%s", dir);
    CHECK(s->inner);
    return s;
}

/* ---- Their directories */

static bool is_in(const char *path, const char *dir) {
    size_t n = strlen(dir);
    return strncmp(path, dir, n) == 0 && (path[n] == '/' || path[n] == 0);
}

static struct sim_store *find(const struct sim_disk *disk, const char *dir) {
    struct sim_store *s = disk->stores;
    while (s && strcmp(s->dir.text, dir) != 0) s = s->next;
    return s;
}

replog_status sim_disk_open_store(struct sim_disk *disk, const char *dir, enum store_access access,
                                  struct store **store, replog_error *err) {
    struct sim_store *s = find(disk, dir);
    if (access != STORE_TO_WRITE && !(s && s->exists))
        return error_set(err, REPLOG_NOT_FOUND, "there is no store in %s", dir);
    if (!s) s = sim_store_new(disk, dir);
    if (s->exists && cannot_read(&s->base)) return fail_read(err);
    if (rot_of(&s->base)->stays_shut && access != STORE_INTACT_TABLES &&
        access != STORE_INTACT_BLOCKS)
        return error_set(err, REPLOG_DATA_LOSS, "the list of the store's tables is damaged");
    if (rot_of(&s->base)->refuses_writes && access == STORE_TO_WRITE)
        return error_set(err, REPLOG_DATA_LOSS, "a block of the store's tables is damaged");
    store_mem_crash(s->inner); /* it was closed */
    s->exists = true;
    *store = &s->base;
    return REPLOG_OK;
}

static void delete_stores(struct sim_disk *disk, const char *dir) {
    for (struct sim_store **at = &disk->stores, *s; (s = *at);) {
        bool goes = is_in(s->dir.text, dir);
        if (goes) *at = s->next;
        if (goes) store_close(&s->base);
        if (!goes) at = &s->next;
    }
}

void sim_disk_move_stores(struct sim_disk *disk, const char *from, const char *to) {
    if (disk->store) of(disk->store)->rot = disk->rot;
    delete_stores(disk, to ? to : from);
    for (struct sim_store *s = disk->stores; s; s = s->next) {
        const struct wal_path old = s->dir;
        if (is_in(old.text, from))
            (void)snprintf(s->dir.text, sizeof s->dir.text, "%s%s", to, old.text + strlen(from));
    }
    struct sim_store *current = find(disk, SIM_STORE_DIR);
    if (!current) current = sim_store_new(disk, SIM_STORE_DIR);
    disk->is_discarded &= !is_in(SIM_STORE_DIR, from) && !(to && is_in(SIM_STORE_DIR, to));
    disk->store = &current->base;
    disk->rot = current->rot;
}

void sim_disk_free_stores(struct sim_disk *disk) {
    delete_stores(disk, SIM_DIR);
}

void sim_disk_crash_stores(struct sim_disk *disk) {
    disk->broken = false;
    for (struct sim_store *s = disk->stores; s; s = s->next) store_mem_crash(s->inner);
}

uint64_t sim_disk_store_durable(const struct sim_disk *disk) {
    return of(disk->store)->whole_seq;
}
