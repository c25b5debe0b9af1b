/* Queries for those who decide what to trim: how much of the log belongs to the default log, and
 * where its last record is. Named logs share the segments, and must not count for either. */
#include "wal/wal_impl.h"

/* The mutex is not part of the state that a query leaves unchanged. */
static struct mutex *mutex_of(const struct wal *wal) {
    return (struct mutex *)&wal->mutex;
}

/* ---- Sizes */

/* Of one block: the header of its group, the rest of a page, and a mark. */
enum { MOST_PADDING_BYTES = GROUP_HEADER_BYTES + 2 * WAL_PAGE_BYTES };

/* Divides the space of a segment, including the padding of its groups, like its blocks. A few large
 * blocks of the default log do not get the padding of many small other ones. */
static struct wal_shares shares_of(const struct wal_segment *segment) {
    const struct segment_mix *mix = &segment->mix;
    uint64_t bytes = segment->write_end - SEGMENT_DATA_OFFSET;
    if (!segment_is_mixed(mix))
        return (struct wal_shares){.own_bytes = bytes, .unpadded_bytes = bytes};
    double own = (double)mix->own_bytes, others = (double)(mix->named_bytes + mix->carried_bytes);
    uint64_t own_bytes = (uint64_t)((double)bytes * own / (own + others));
    uint64_t most_bytes = mix->own_bytes + mix->own_blocks * MOST_PADDING_BYTES;
    if (own_bytes > most_bytes) own_bytes = most_bytes;
    double scale = (double)(bytes - own_bytes) / others;
    return (struct wal_shares){own_bytes, (uint64_t)(scale * (double)mix->named_bytes),
                               (uint64_t)(scale * (double)mix->carried_bytes), mix->own_bytes};
}

struct wal_shares wal_shares(const struct wal *wal, uint64_t after_seq, uint64_t upto_seq) {
    struct wal_shares sum = {0};
    mutex_lock(mutex_of(wal));
    for (size_t i = 0; i < wal->n_segments; i++) {
        const struct wal_segment *segment = wal->segments[i];
        uint64_t prev_seq = segment->header.prev.seq, last_seq = segment->last.seq;
        uint64_t low = after_seq > prev_seq ? after_seq : prev_seq;
        uint64_t high = upto_seq < last_seq ? upto_seq : last_seq;
        if (low >= high) continue;
        struct wal_shares whole = shares_of(segment);
        double part = (double)(high - low) / (double)(last_seq - prev_seq);
        sum.own_bytes += (uint64_t)(part * (double)whole.own_bytes);
        sum.unpadded_bytes += (uint64_t)(part * (double)whole.unpadded_bytes);
        sum.named_bytes += (uint64_t)(part * (double)whole.named_bytes);
        sum.carried_bytes += (uint64_t)(part * (double)whole.carried_bytes);
    }
    mutex_unlock(mutex_of(wal));
    return sum;
}

bool wal_may_have_named(const struct wal *wal, uint64_t after_seq, uint64_t upto_seq,
                        bool counts_carry) {
    bool has = false;
    mutex_lock(mutex_of(wal));
    for (size_t i = 0; i < wal->n_segments && !has; i++) {
        const struct wal_segment *s = wal->segments[i];
        has = max_u64(after_seq, s->header.prev.seq) < min_u64(upto_seq, s->last.seq) &&
              (s->mix.named_bytes || (counts_carry && s->mix.carried_bytes));
    }
    mutex_unlock(mutex_of(wal));
    return has;
}

uint64_t wal_oldest_file_seq(const struct wal *wal) {
    mutex_lock(mutex_of(wal));
    uint64_t seq = wal->n_segments ? wal->segments[0]->header.first_seq : wal->tail.seq + 1;
    mutex_unlock(mutex_of(wal));
    return seq;
}

uint64_t wal_skip_named(const struct wal *wal, uint64_t seq) {
    uint64_t next_seq = seq;
    mutex_lock(mutex_of(wal));
    const struct wal_segment *s = wal_find_segment_locked(wal, seq);
    if (s && s->mix.n_seqs == s->last.seq - s->header.prev.seq &&
        s->mix.own_blocks <= SEGMENT_OWN_SEQS) {
        next_seq = max_u64(seq, s->last.seq);
        for (uint64_t i = 0; i < s->mix.own_blocks; i++)
            if (s->mix.own_seqs[i] >= seq) next_seq = min_u64(next_seq, s->mix.own_seqs[i]);
    }
    mutex_unlock(mutex_of(wal));
    return next_seq;
}

uint64_t wal_retention_seq(const struct wal *wal, const struct wal_retention *retention) {
    uint64_t seq = 0, bytes_above = 0;
    mutex_lock(mutex_of(wal));
    for (size_t i = wal->n_segments; i-- > 1;) {
        const struct wal_segment *candidate = wal->segments[i - 1];
        bytes_above += shares_of(wal->segments[i]).own_bytes;
        if (!candidate->sealed || bytes_above < retention->keep_bytes) continue;
        if (retention->upto_seq && candidate->last.seq > retention->upto_seq) continue;
        if (retention->before_us && candidate->last_us >= retention->before_us) continue;
        seq = candidate->last.seq;
        break;
    }
    if (seq <= wal->manifest.base.seq) seq = 0;
    mutex_unlock(mutex_of(wal));
    return seq;
}

uint64_t wal_segment_end(const struct wal *wal, uint64_t seq) {
    mutex_lock(mutex_of(wal));
    const struct wal_segment *segment = wal_find_segment_locked(wal, seq);
    if (segment && segment->last.seq > seq) seq = segment->last.seq;
    mutex_unlock(mutex_of(wal));
    return seq;
}

uint64_t wal_segment_bytes(const struct wal *wal) {
    return wal->segment_bytes;
}

/* ---- The last PUT or DELETE */

struct log_bounds wal_bounds(const struct wal *wal) {
    mutex_lock(mutex_of(wal));
    struct log_bounds bounds = {wal->manifest.base.seq + 1, wal->manifest.data_seq};
    mutex_unlock(mutex_of(wal));
    return bounds;
}

/* Finds the last one from seq `from` to `upto`; 0: there is none. */
static replog_status find_data(struct wal *wal, uint64_t from, uint64_t upto, uint64_t *seq) {
    struct wal_reader *reader = NULL;
    struct block_header h = {0};
    const uint8_t *bytes;
    replog_record record;
    *seq = 0;
    replog_status status = wal_reader_open(wal, from, &reader, NULL);
    while (!status && !(status = wal_reader_next(reader, upto, &h, &bytes, NULL)))
        for (struct block_walk at = {0};
             !(h.flags & BLOCK_LOG) && block_next(bytes, &h, &at, &record);)
            if (record.op == REPLOG_OP_PUT || record.op == REPLOG_OP_DELETE) *seq = record.seq;
    wal_reader_close(reader);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Does the same, and reads ever larger parts from the end. */
static replog_status search_back(struct wal *wal, uint64_t first_seq, uint64_t upto,
                                 uint64_t *seq) {
    for (uint64_t span = 16;; span *= 16) {
        uint64_t from = upto - first_seq > span ? upto - span : first_seq;
        replog_status status = find_data(wal, from, upto, seq);
        if (status || *seq || from == first_seq) return status;
    }
}

bool wal_find_last_data(struct wal *wal, uint64_t upto, uint64_t *data_seq) {
    for (uint64_t end_seq = upto;;) {
        mutex_lock(&wal->mutex);
        uint64_t base_seq = wal->manifest.base.seq, trimmed_seq = wal->manifest.data_seq;
        const struct wal_segment *segment = wal_find_segment_locked(wal, end_seq);
        struct segment_mix mix = segment ? segment->mix : (struct segment_mix){0};
        uint64_t prev_seq = segment ? segment->header.prev.seq : 0, seq = mix.data_seq;
        mutex_unlock(&wal->mutex);
        if (end_seq <= base_seq) {
            *data_seq = trimmed_seq;
            return true;
        }
        if (prev_seq < base_seq) prev_seq = base_seq;
        bool is_known = segment_is_mixed(&mix) && seq <= end_seq;
        if (!is_known && search_back(wal, prev_seq + 1, end_seq, &seq)) {
            if (wal_base(wal).seq == base_seq) return false;
            continue; /* the log was trimmed during the search */
        }
        if (seq > base_seq) {
            *data_seq = seq;
            return true;
        }
        end_seq = prev_seq;
    }
}

uint64_t wal_last_data_seq(struct wal *wal, uint64_t upto) {
    uint64_t seq;
    return wal_find_last_data(wal, upto, &seq) ? seq : upto;
}
