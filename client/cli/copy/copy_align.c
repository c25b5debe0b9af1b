#include "client/cli/copy/copy_align.h"

#include "base/error.h"
#include "base/hash.h"
#include "client/cli/copy/copy_timers.h"

/* Reads one of the logs by batches. */
struct side {
    replog_client *client;
    replog_reader *reader; /* NULL: it has no records to read */
    uint64_t start;        /* the offset of its first record */
    struct digest all;     /* up to the end of the present batch */
    /* The present batch */
    struct digest batch;      /* its count is 0 after the last one */
    struct buffer keys, seqs; /* a uint64_t for each key or record */
    uint64_t time_us;
    bool is_delete, has_ttl; /* of its last record */
};

/* Equal early batches that the source has not reached. */
struct early {
    uint64_t hash, n, time_us, key_hash;
    bool is_delete;  /* a single DELETE, which may be an expiry */
    bool is_renewal; /* a single PUT that may be from copy_timers_renew */
};

/* A key of such batches. */
struct early_key {
    uint64_t hash;
    uint64_t n_writes;   /* that must precede the key's next record in the source */
    uint64_t spare_hash; /* of a batch that the key's next record makes void; 0: none */
};

struct aligner {
    struct copy *c;
    struct side source, target;
    struct copy_table early, keys;
    uint64_t shift;       /* the records of the target that the source has not reached, or lacks */
    uint64_t n_later;     /* the early batches of records for later among them */
    bool has_further_gap; /* the target has aborted records that the source lacks */
    struct alignment *result;
};

static uint64_t number_at(const struct buffer *b, size_t at) {
    return get_u64(b->data + at);
}

static replog_status next_batch(struct copy *c, struct side *s) {
    replog_entry e = {0};
    s->batch = (struct digest){0};
    buffer_clear(&s->keys);
    buffer_clear(&s->seqs);
    while (s->reader && !e.ends_batch) {
        replog_status status = replog_reader_next(s->reader, 0, &e, &c->err);
        if (status) return copy_explain_end(c, s->client, status);
        const replog_extras *extras = replog_reader_extras(s->reader);
        digest_entry(&s->all, s->reader, &e, s->start);
        digest_record(&s->batch, &e, extras);
        if (e.key_bytes && !c->original.settings.no_kv)
            buffer_u64(&s->keys, hash64(e.key, e.key_bytes));
        buffer_u64(&s->seqs, e.seq);
        s->time_us = e.time_us;
        s->is_delete = e.op == REPLOG_OP_DELETE;
        s->has_ttl = replog_extras_ttl(extras) != 0;
    }
    return s->keys.failed || s->seqs.failed ? error_no_memory(&c->err, "a batch") : REPLOG_OK;
}

/* Notes the target's present batch as an early one, and reads the next. */
static replog_status add_early(struct aligner *a) {
    const struct side *t = &a->target;
    struct early *e = copy_table_add(&a->early, sizeof *e, t->batch.hash);
    if (!e) return copy_too_many_timers(a->c);
    bool is_single = t->batch.count == 1 && t->keys.size_bytes;
    *e = (struct early){e->hash,
                        e->n + 1,
                        t->time_us,
                        is_single ? number_at(&t->keys, 0) : 0,
                        is_single && t->is_delete,
                        is_single && t->has_ttl && a->c->imports};
    for (size_t at = 0; at < t->keys.size_bytes; at += 8) {
        struct early_key *key = copy_table_add(&a->keys, sizeof *key, number_at(&t->keys, at));
        if (!key) return copy_too_many_timers(a->c);
        if (e->is_delete || e->is_renewal)
            key->spare_hash = e->hash;
        else
            key->n_writes++;
    }
    if (!e->is_delete && !e->is_renewal) {
        struct reordered *range = &a->result->reordered;
        if (!range->end) range->begin = t->all.span - t->batch.count;
        range->end = UINT64_MAX;
        a->n_later++;
    }
    a->shift += t->batch.count;
    return next_batch(a->c, &a->target);
}

/* Returns true if the source's present batch is an early one, which it then no longer is. */
static bool take_early(struct aligner *a) {
    const struct side *s = &a->source;
    struct early *e = copy_table_find(&a->early, sizeof *e, s->batch.hash);
    if (!e || !e->n) return false;
    e->n--;
    if (!e->is_delete && !e->is_renewal && --a->n_later == 0)
        a->result->reordered.end = s->all.span;
    for (size_t at = 0; at < s->keys.size_bytes && !e->is_delete && !e->is_renewal; at += 8) {
        struct early_key *key = copy_table_find(&a->keys, sizeof *key, number_at(&s->keys, at));
        if (key && key->n_writes) key->n_writes--;
    }
    if (a->result->is_complete)
        a->shift -= s->batch.count;
    else
        buffer_append(&a->result->skips, s->seqs.data, s->seqs.size_bytes);
    a->result->n_found += s->batch.count;
    return true;
}

/* Lets the source's present batch follow the early ones, unlike in the source. */
static void overwrite_early(struct aligner *a) {
    const struct side *s = &a->source;
    for (size_t at = 0; at < s->keys.size_bytes; at += 8) {
        struct early_key *key = copy_table_find(&a->keys, sizeof *key, number_at(&s->keys, at));
        if (!key) continue;
        struct early *spare = copy_table_find(&a->early, sizeof *spare, key->spare_hash);
        if (spare) spare->n = 0;
        key->spare_hash = 0;
        a->result->has_conflict |= key->n_writes > 0;
    }
}

/* Finds the source's present batch in the target. `before` is the digest of the earlier ones. */
static replog_status place(struct aligner *a, struct digest before) {
    const struct side *s = &a->source, *t = &a->target;
    struct alignment *r = a->result;
    while (!take_early(a)) {
        bool is_equal =
            digest_matches(&t->batch, &s->batch) && t->all.span == s->all.span + a->shift;
        if (t->batch.count && !is_equal) {
            a->has_further_gap |=
                t->all.span - t->batch.count > s->all.span - s->batch.count + a->shift;
            if (add_early(a)) return a->c->err.status;
            continue;
        }
        overwrite_early(a);
        bool moves = a->shift && !(s->is_delete && s->batch.count == 1);
        *(t->batch.count ? &r->has_moved : &r->will_move) |= moves;
        if (t->batch.count) {
            r->n_found += s->batch.count;
            return next_batch(a->c, &a->target);
        }
        if (r->is_complete) {
            r->is_complete = false;
            r->records = before;
            r->next_seq = number_at(&s->seqs, 0);
            r->span = s->all.span - s->batch.count; /* the limit for the target's last gap */
        }
        break;
    }
    return REPLOG_OK;
}

/* Returns true if timers explain the early batches that the source lacks. */
static bool explain_rest(struct aligner *a) {
    const struct early *all = a->early.items;
    a->c->timers.pass++;
    for (size_t i = 0; i < a->early.n; i++) {
        const struct early *e = &all[i];
        uint64_t n = e->n;
        while (n && copy_timers_take_fired(a->c, e->hash, e->time_us)) n--;
        if (n && !e->is_renewal && !(e->is_delete && copy_timers_have_key(a->c, e->key_hash)))
            return false;
    }
    return true;
}

static replog_status walk(struct aligner *a, const replog_log_info *log) {
    struct copy *c = a->c;
    struct alignment *r = a->result;
    struct digest before = {0};
    replog_status status = next_batch(c, &a->target);
    r->is_complete = true;
    while (!status && !(status = next_batch(c, &a->source)) && a->source.batch.count) {
        status = place(a, before);
        before = a->source.all;
        copy_show(c, "comparing records", before.span, c->original.records);
    }
    while (!status && a->target.batch.count) status = add_early(a);
    if (status) return status;
    if (r->skips.failed) return error_no_memory(&c->err, "a list of records");
    if (a->source.reader) r->end_seq = replog_reader_position(a->source.reader).next_seq - 1;
    uint64_t span = max_u64(log->appended_records - a->target.start, a->target.all.span) - a->shift;
    bool is_explained = explain_rest(a);
    r->has_conflict &= is_explained;
    if (r->is_complete) {
        r->records = before;
        r->next_seq = r->end_seq + 1;
    }
    bool has_same_gaps = span >= r->records.span && (r->is_complete || span <= r->span);
    r->is_prefix = is_explained && has_same_gaps && !a->has_further_gap && !r->has_conflict;
    r->span = span;
    return REPLOG_OK;
}

replog_status copy_align(struct copy *c, const replog_log_info *log, uint64_t to_seq,
                         struct alignment *result) {
    struct aligner a = {c, .source = {c->source, .start = start_of(&c->original)},
                        .target = {c->target, .start = start_of_copy(c)}, .result = result};
    const replog_read_options range = {
        .from_seq = c->original.first_seq, .to_seq = to_seq, .omits_kept = true};
    replog_status status = REPLOG_OK;
    result->end_seq = to_seq;
    if (!to_seq || range.from_seq <= to_seq)
        status = copy_explain(c, c->source,
                              replog_reader_open(c->source, &range, &a.source.reader, &c->err));
    if (!status)
        status = copy_explain(c, c->target,
                              replog_reader_open(c->target,
                                                 &(replog_read_options){.from_seq = log->first_seq,
                                                                        .omits_kept = true},
                                                 &a.target.reader, &c->err));
    if (!status) status = walk(&a, log);
    for (struct side *s = &a.source; s; s = s == &a.source ? &a.target : NULL) {
        replog_reader_close(s->reader);
        buffer_free(&s->keys);
        buffer_free(&s->seqs);
    }
    copy_table_clear(&a.early);
    copy_table_clear(&a.keys);
    return status;
}
