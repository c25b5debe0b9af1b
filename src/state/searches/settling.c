#include "state/searches/settling.h"

#include "base/error.h"
#include "state/entries/visibility.h"

enum { MAX_INFLATION = 4 }; /* limits the records after unpacking, as a multiple of max_bytes */

static size_t cost_bytes(const struct history_block *b) {
    bool is_packed = b->header.flags & BLOCK_PACKED;
    return max_u64(b->header.length,
                   is_packed ? block_packing(b->bytes).plain_bytes / MAX_INFLATION : 0);
}

static replog_status add_blocks(struct decided_cursor *c, struct settling_log *x, size_t max_bytes,
                                size_t *spent_bytes, replog_error *err) {
    bool is_aborted;
    struct history_block b;
    replog_status status;
    while (!(status = decided_next(c, &b, &is_aborted, err))) {
        x->is_partial = *spent_bytes > 0 && *spent_bytes + cost_bytes(&b) > max_bytes;
        if (x->is_partial) return REPLOG_OK;
        if (!is_aborted) buffer_append(&x->blocks, b.bytes, b.header.length);
        *spent_bytes += cost_bytes(&b);
        x->upto_seq = block_last_seq(&b.header);
    }
    if (status != REPLOG_NOT_FOUND) return status;
    x->upto_seq = log_state_decided_seq(&c->blocks.log);
    return REPLOG_OK;
}

void settling_gather(struct store *store, struct settling *s) {
    size_t spent_bytes = 0;
    for (struct settling_log *x = s->logs; x < s->logs + s->n; x++) {
        struct decided_cursor c;
        replog_error err;
        replog_status status = decided_open(&c, store, &x->log, x->log.txns.settled_seq + 1, &err);
        c.visibility.trusts_store = x->trusts_store;
        if (!status) status = add_blocks(&c, x, s->max_bytes, &spent_bytes, &err);
        x->has_counted = c.visibility.has_counted;
        decided_close(&c);
        if (x->blocks.failed) status = error_no_memory(&err, "the keys of transactions");
        if (!status) continue;
        x->upto_seq = 0;
        if (s->error.status != REPLOG_DATA_LOSS) s->error = err;
    }
}
