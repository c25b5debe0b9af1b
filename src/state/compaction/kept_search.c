#include "state/compaction/kept_search.h"

enum { PROBED_ENTRIES = 64 }; /* at most, for a record that shows its side of the position */

struct search {
    struct store *store;
    uint64_t log_id, seq;
    uint64_t low;  /* all records before this offset precede the position; 0: none is known to */
    uint64_t high; /* the search ignores the offsets from here on */
    struct kept_list list;
    uint64_t own_offset; /* of the only record with `seq`; UINT64_MAX: none is known */
};

/* Raises `low` past the earlier records of an entry. Returns true if it has a later one. */
static bool has_later(struct search *s) {
    for (const struct kept_item *k = s->list.items; k < s->list.items + s->list.n; k++) {
        uint64_t most_seq = k->seq ? k->seq : k->noted_seq;
        /* The records of an IMPORT share its seq. */
        bool is_shared = k + 1 < s->list.items + s->list.n && k[1].seq == k->seq;
        if (k->seq == s->seq) s->own_offset = is_shared ? UINT64_MAX : k->offset;
        if (k->seq >= s->seq) return true;
        if (most_seq && most_seq < s->seq) s->low = max_u64(s->low, k->offset + 1);
    }
    return false;
}

/* Either raises `low` above the offset, or lowers `high` to it. */
static replog_status probe(struct search *s, uint64_t offset, replog_error *err) {
    struct store_scan *scan;
    struct kept_entry entry;
    replog_status status = compaction_open(s->store, s->log_id, offset, &scan, err);
    if (status != REPLOG_OK) return status;
    for (int i = 0; !status && i < PROBED_ENTRIES && s->low <= offset; i++) {
        kept_list_clear(&s->list);
        status = compaction_next(s->store, scan, s->high, &entry, err);
        if (!status) status = kept_list_add_entry(&s->list, &entry, err);
        if (!status && has_later(s)) break;
    }
    s->store->ops->scan_close(scan);
    if (s->low <= offset) s->high = offset;
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status kept_search(struct store *store, const struct log_state *log, uint64_t seq,
                          uint64_t *offset, replog_error *err) {
    struct search s = {.store = store,
                       .log_id = log->id,
                       .seq = seq,
                       .high = log->dropped.records,
                       .own_offset = UINT64_MAX};
    replog_status status = REPLOG_OK;
    while (!status && s.low < s.high) status = probe(&s, s.low + (s.high - s.low) / 2, err);
    kept_list_free(&s.list);
    uint64_t start_offset = log_state_start_offset(log);
    *offset = min_u64(s.low, log->dropped.records);
    if (*offset < start_offset && s.own_offset != UINT64_MAX) *offset = s.own_offset;
    return !status && *offset < start_offset ? REPLOG_NOT_FOUND : status;
}
