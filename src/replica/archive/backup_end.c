#include "replica/archive/backup_end.h"

#include <inttypes.h>

#include "base/error.h"

/* Fails unless this member has the block with that chain value, or has trimmed it. A member that
 * does not lead may also be behind the backup. */
static replog_status check_own(struct duty *d, uint64_t seq, uint64_t chain, replog_error *err) {
    struct wal *wal = replica_log(d->replica);
    struct wal_pos pos;
    if (!d->term && seq > replica_readable_seq(d->replica)) return REPLOG_OK;
    replog_status status = wal_pos_at(wal, seq, &pos, err);
    if (seq < wal_base(wal).seq || (status == REPLOG_OK && pos.seq == seq && pos.chain == chain))
        return REPLOG_OK;
    if (status == REPLOG_DATA_LOSS) replica_report_damage(d->replica, err->text);
    if (status != REPLOG_OK && status != REPLOG_OUT_OF_RANGE) return REPLOG_UNAVAILABLE;
    return error_set(err, REPLOG_UNAVAILABLE,
                     "the archive has records up to seq %" PRIu64 " that this leader lacks. A copy "
                     "of this cluster writes there, or this one has lost records. Give it a new id "
                     "with 'replog recover', then enable the archive again",
                     seq);
}

/* Finds the last object of the WAL that ends at `seq` or later, and leaves *last otherwise. */
static replog_status find_last(struct duty *d, uint64_t seq, struct archive_name *last,
                               replog_error *err) {
    struct archive_walk w = archive_walk_wal(d->objects, d->view.cluster_id, seq);
    replog_status status;
    while ((status = archive_walk_next(&w, err)) == REPLOG_OK) *last = w.last;
    archive_walk_end(&w);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Finds the first base from which the backup reaches `seq` without a gap. A gap ends at a base
 * whose last block is in no object of the WAL. */
static replog_status find_first(struct duty *d, const struct archive_list *bases, uint64_t seq,
                                size_t *first, replog_error *err) {
    for (*first = bases->n - 1; *first > 0; --*first) {
        uint64_t store_seq = bases->items[*first].base.store_seq;
        if (store_seq > seq || store_seq <= bases->items[*first - 1].base.store_seq) continue;
        struct archive_walk w = archive_walk_wal(d->objects, d->view.cluster_id, store_seq);
        replog_status status = archive_walk_next(&w, err);
        bool is_joined = status == REPLOG_OK && w.last.wal.first_seq <= store_seq;
        archive_walk_end(&w);
        if (!is_joined) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    }
    return REPLOG_OK;
}

static replog_status find_end(struct duty *d, const struct archive_list *bases, uint64_t *seq,
                              replog_error *err) {
    const struct archive_name *newest = &bases->items[bases->n - 1];
    struct archive_name last = {0};
    uint64_t wal_seq = wal_base(replica_log(d->replica)).seq, store_seq = newest->base.store_seq;
    replog_status status = check_own(d, store_seq, newest->base.chain, err);
    if (status == REPLOG_OK) status = find_last(d, max_u64(wal_seq, store_seq), &last, err);
    if (status == REPLOG_OK && !last.wal.last_seq && wal_seq < store_seq)
        status = find_last(d, wal_seq, &last, err);
    *seq = last.wal.last_seq;
    if (status == REPLOG_OK && *seq) return check_own(d, *seq, last.wal.chain, err);
    /* Bases with the same SEQ have a random order, so a later one may end earlier. */
    for (size_t i = 0; i < bases->n; i++) {
        uint64_t end_seq = bases->items[i].base.store_seq;
        if (end_seq >= wal_seq && (!*seq || end_seq < *seq)) *seq = end_seq;
    }
    return status;
}

replog_status backup_end_find(struct duty *d, struct archive_list *bases, uint64_t *seq,
                              replog_error *err) {
    *seq = 0;
    replog_status status = archive_list(d->objects, IN_BASES, d->view.cluster_id, bases, err);
    if (status == REPLOG_OK && bases->n > 0) status = find_end(d, bases, seq, err);
    return status ? status : duty_check_marker(d, err);
}

replog_status backup_show_begin(struct duty *d, const struct archive_list *bases, uint64_t seq,
                                replog_error *err) {
    size_t first = 0;
    replog_status status = seq ? find_first(d, bases, seq, &first, err) : REPLOG_OK;
    if (status != REPLOG_OK) return status;
    struct archive_progress *p = archive_link_lock(d->link, d->term);
    p->first_seq = seq ? bases->items[first].base.store_seq : 0;
    p->first_time_us = seq ? bases->items[first].base.time_us : 0;
    p->base_time_us = bases->n ? bases->items[bases->n - 1].base.time_us : 0;
    archive_link_unlock(d->link);
    return REPLOG_OK;
}
