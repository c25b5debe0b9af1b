/* Bounds the time for which the bytes of deleted entries stay in the tables. A purge compacts all
 * keys, and all entries of named logs. The larger the store is, the longer it waits.
 *
 * The entry 'b' has the wall-clock time of the first deletion that no purge has covered. */
#include "base/clock.h"
#include "store/rocksdb_impl.h"

enum { LEAST_WAIT_S = 10, MOST_WAIT_S = 16 * 3600, BYTES_PER_S = 128 << 10 };

static const char key[1] = {'b'};

static uint64_t now_s(void) {
    return max_u64(clock_wall_us() / 1000000, 1);
}

replog_status rocks_purge_load(struct store_rocksdb *r, replog_error *err) {
    char *text = NULL;
    size_t size_bytes = 0;
    char *value = rocksdb_get(r->db, r->read_options, key, sizeof key, &size_bytes, &text);
    if (value && size_bytes == 8) r->purge.since_s = get_u64((const uint8_t *)value);
    r->purge.stored_s = r->purge.since_s;
    rocksdb_free(value);
    replog_status status = text ? rocks_fail(err, text, "open") : REPLOG_OK;
    /* A damaged store is only read, and must open for that. */
    return r->is_damaged && status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

static replog_status store(struct store_rocksdb *r, replog_error *err) {
    uint8_t value[8];
    char *text = NULL;
    put_u64(value, r->purge.since_s);
    rocksdb_put(r->db, r->write_options, key, sizeof key, (const char *)value, sizeof value, &text);
    if (text) return rocks_fail(err, text, "write");
    r->purge.stored_s = r->purge.since_s;
    return REPLOG_OK;
}

replog_status rocks_purge_before_deletion(struct store_rocksdb *r, replog_error *err) {
    if (!r->purge.since_s) r->purge.since_s = now_s();
    return r->purge.stored_s ? REPLOG_OK : store(r, err);
}

bool rocks_purge_begin(struct store_rocksdb *r, uint64_t bytes) {
    struct purge *p = &r->purge;
    uint64_t wait_s = min_u64(LEAST_WAIT_S + bytes / BYTES_PER_S, MOST_WAIT_S), now = now_s();
    p->since_s = min_u64(p->since_s, now); /* the clock was set back */
    bool is_urgent = p->wanted_round > p->done_round && now - p->failed_s >= LEAST_WAIT_S;
    if (!p->sequence && (is_urgent || (p->since_s && now - p->since_s >= wait_s))) {
        p->round = p->wanted_round;
        p->sequence = rocksdb_get_latest_sequence_number(r->db) + 1;
        p->since_s = 0;
    }
    /* A compaction keeps the entries that a snapshot can read. */
    uint64_t oldest = rocks_property(r, "rocksdb.oldest-snapshot-sequence");
    if (!p->sequence || (oldest && oldest + 1 < p->sequence)) return false;
    p->sequence = 0;
    p->is_running = true;
    p->is_readable = false;
    p->errors = rocks_property(r, "rocksdb.background-errors");
    return true;
}

/* A compaction that meets damage ends the process. A member that nobody can repair would then end
 * after each start, although most of its data can still be read. */
bool rocks_purge_check(struct store_rocksdb *r) {
    rocksdb_readoptions_t *options = rocks_witness_options((struct slice){0});
    rocksdb_iterator_t *it = rocksdb_create_iterator(r->db, options);
    char *text = NULL;
    rocksdb_iter_seek_to_first(it);
    while (rocksdb_iter_valid(it) && !r->purge.is_cancelled) rocksdb_iter_next(it);
    rocksdb_iter_get_error(it, &text);
    r->purge.is_readable = !text && !r->purge.is_cancelled;
    rocksdb_free(text);
    rocksdb_iter_destroy(it);
    rocksdb_readoptions_destroy(options);
    return r->purge.is_readable;
}

replog_status rocks_purge_end(struct store_rocksdb *r, replog_error *err) {
    struct purge *p = &r->purge;
    if (!p->is_running)
        return atomic_exchange(&p->is_requested, false) ? rocks_purge_before_deletion(r, err)
                                                        : REPLOG_OK;
    p->is_running = false;
    if (p->is_readable && p->errors == rocks_property(r, "rocksdb.background-errors")) {
        p->done_round = p->round;
        return store(r, err);
    }
    p->since_s = p->failed_s = now_s();
    return REPLOG_OK;
}

/* A scan keeps the tables that it has begun with. */
bool rocks_erase(struct store *s, uint64_t round) {
    struct store_rocksdb *r = rocks_of(s);
    if (!round) {
        r->purge.is_requested = true;
        return true;
    }
    r->purge.wanted_round = round;
    return r->purge.done_round >= round && rocks_property(r, "rocksdb.total-sst-files-size") ==
                                               rocks_property(r, "rocksdb.live-sst-files-size");
}
