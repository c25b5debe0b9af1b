#include "archive/lacking.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "archive/folders.h"
#include "archive/layout.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/parsers/time_text.h"
#include "record/block_parts.h"
#include "record/log_record.h"

enum { SEARCH_S = 30, STRIDE = 256 /* objects for each look at the own WAL */ };

struct comparison {
    struct lacking_search in;
    uint64_t until_ms;
    uint64_t seq;              /* the old cluster's blocks up to here are dealt with */
    bool has_unseen;           /* some of them could not be compared, and may be lacking */
    uint64_t base_seq;         /* of the old cluster's last base */
    struct block_header found; /* a lacking block; zero: none */
};

static replog_status next_name(const struct comparison *c, struct archive_walk *w,
                               replog_error *err) {
    if (clock_mono_ms() < c->until_ms) return archive_walk_next(w, err);
    return error_set(err, REPLOG_DEADLINE_EXCEEDED, "the search took more than %d s", SEARCH_S);
}

/* ---- By names */

/* Returns true, and goes on from there, if the own WAL has this position. */
static bool skip_to(struct comparison *c, uint64_t seq, uint64_t chain) {
    struct wal_pos own;
    replog_error ignored;
    if (seq < c->seq || wal_pos_at(c->in.wal, seq, &own, &ignored) != REPLOG_OK) return false;
    if (own.seq != seq || own.chain != chain) return false;
    c->seq = seq;
    c->has_unseen = false;
    return true;
}

static replog_status skip_bases(struct comparison *c, replog_error *err) {
    struct archive_list bases = {0};
    replog_status status = archive_list(c->in.objects, IN_BASES, c->in.old_cluster_id, &bases, err);
    for (size_t i = bases.n; i-- > 0;) {
        c->base_seq = max_u64(c->base_seq, bases.items[i].base.store_seq);
        (void)skip_to(c, bases.items[i].base.store_seq, bases.items[i].base.chain);
    }
    free(bases.items);
    return status;
}

static replog_status skip_objects(struct comparison *c, replog_error *err) {
    struct archive_walk w = archive_walk_wal(c->in.objects, c->in.old_cluster_id, c->seq);
    struct wal_pos ends[STRIDE];
    replog_status status = REPLOG_OK;
    for (size_t n = STRIDE; n == STRIDE;) {
        for (n = 0; n < STRIDE && (status = next_name(c, &w, err)) == REPLOG_OK; n++)
            ends[n] = (struct wal_pos){.seq = w.last.wal.last_seq, .chain = w.last.wal.chain};
        while (n > 0 && !skip_to(c, ends[n - 1].seq, ends[n - 1].chain)) n--;
    }
    archive_walk_end(&w);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- By blocks */

static bool is_from_client(const uint8_t *bytes, const struct block_header *h) {
    replog_record record;
    struct log_record change;
    replog_op op = block_first_op(bytes);
    struct part first; /* a cancellation has a block of its own */
    if (parts_next(bytes, h, &(struct part_walk){0}, &first))
        return !part_ends_timer(&first) || first.kind == PART_CANCELLED;
    if (op != REPLOG_OP_LOG)
        return block_data_count(h) || op == REPLOG_OP_CONSUMER || op == REPLOG_OP_WORK;
    return block_next(bytes, h, &(struct block_walk){0}, &record) &&
           !log_record_decode((struct slice){record.value, record.value_bytes}, &change, NULL) &&
           change.change != LOG_TRIM && change.change != LOG_KEEP && change.change != LOG_SETTLE &&
           change.change != LOG_EXPIRE;
}

/* Compares a block with the next one of *reader, which it opens if that is NULL. */
static replog_status compare_block(struct comparison *c, struct wal_reader **reader,
                                   const uint8_t *bytes, const struct block_header *h,
                                   replog_error *err) {
    struct block_header own = {0};
    const uint8_t *own_bytes;
    uint64_t limit_seq = min_u64(wal_tail(c->in.wal).seq, c->in.adopted_seq);
    if (h->first_seq <= limit_seq) {
        replog_status status =
            *reader ? REPLOG_OK : wal_reader_open(c->in.wal, h->first_seq, reader, err);
        if (status == REPLOG_OK)
            status = wal_reader_next(*reader, limit_seq, &own, &own_bytes, err);
        if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    }
    c->has_unseen = own.prev_chain != h->prev_chain && (c->has_unseen || h->first_seq > c->seq + 1);
    c->seq = block_last_seq(h);
    if (own.hash != h->hash && is_from_client(bytes, h)) c->found = *h;
    return REPLOG_OK;
}

static replog_status compare_object(struct comparison *c, const struct archive_name *name,
                                    replog_error *err) {
    struct buffer blocks = {0};
    struct wal_reader *reader = NULL;
    struct block_header h = {0};
    replog_status status = archive_get(c->in.objects, name, &blocks, err);
    for (size_t at = 0; !status && at < blocks.size_bytes && !c->found.length; at += h.length) {
        status = block_check_stored(blocks.data + at, blocks.size_bytes - at, &h, err);
        if (status == REPLOG_OK && block_last_seq(&h) > c->seq)
            status = compare_block(c, &reader, blocks.data + at, &h, err);
    }
    wal_reader_close(reader);
    buffer_free(&blocks);
    return status;
}

static replog_status compare(struct comparison *c, replog_error *err) {
    replog_status status = skip_bases(c, err);
    if (status == REPLOG_OK) status = skip_objects(c, err);
    struct archive_walk w = archive_walk_wal(c->in.objects, c->in.old_cluster_id, c->seq + 1);
    while (!status && !c->found.length && (status = next_name(c, &w, err)) == REPLOG_OK)
        status = compare_object(c, &w.last, err);
    archive_walk_end(&w);
    if (status != REPLOG_NOT_FOUND) return status;
    if (!c->base_seq)
        return error_set(err, REPLOG_NOT_FOUND, "%.150s has no base of cluster %016" PRIx64,
                         c->in.objects->location, c->in.old_cluster_id);
    if (!c->has_unseen && c->base_seq <= c->seq) return REPLOG_OK;
    return error_set(err, REPLOG_OUT_OF_RANGE,
                     "the WAL in which it has parted from cluster %016" PRIx64 " is gone",
                     c->in.old_cluster_id);
}

/* Fails if the new cluster was not made from the latest one. */
static replog_status check_latest(const struct lacking_search *s, replog_error *err) {
    struct cluster_folders all = {0};
    replog_status status = folders_find(s->objects, s->old_cluster_id, &all, err);
    if (status == REPLOG_OK && all.n > 0 && all.items[0].cluster_id != s->old_cluster_id)
        status = error_set(err, REPLOG_FAILED_PRECONDITION,
                           "it was made from cluster %016" PRIx64 ", but cluster %016" PRIx64
                           " has a later base",
                           s->old_cluster_id, all.items[0].cluster_id);
    free(all.items);
    return status;
}

void lacking_describe(const struct lacking_search *s, char *text, size_t size_bytes) {
    struct comparison c = {.in = *s, .until_ms = clock_mono_ms() + 1000 * (uint64_t)SEARCH_S};
    replog_error err;
    if (!s->adopted_seq) c.in.adopted_seq = UINT64_MAX;
    c.seq = min_u64(wal_base(s->wal).seq, c.in.adopted_seq);
    c.has_unseen = !s->adopted_seq && c.seq > 0;
    text[0] = '\0';
    if (compare(&c, &err) || (!c.found.length && check_latest(s, &err)))
        (void)snprintf(text, size_bytes,
                       "the archive may have acknowledged records that the new cluster lacks: %s",
                       err.text);
    else if (c.found.length)
        (void)snprintf(text, size_bytes,
                       "the archive has acknowledged records that the new cluster lacks: those of "
                       "cluster %016" PRIx64 " from seq %" PRIu64 " (%s) on%s",
                       s->old_cluster_id, c.found.first_seq, time_format(c.found.timestamp_us).text,
                       c.has_unseen ? ", and perhaps earlier ones" : "");
}
