#include "state/compaction/lookahead.h"

#include <stdlib.h>

#include "kafka/batches/packed.h"
#include "state/entries/visibility.h"

enum { IDLE_MS = 60000, LEAST_KEYS = 256 };

struct lookahead {
    struct lookahead *next;
    uint64_t log_id, used_ms;
    uint64_t next_seq;     /* of the first block that the table lacks */
    uint64_t retry_offset; /* a full table is not resized until the log begins there */
    struct newest_keys keys;
};

static void clear(struct lookaheads *all, struct lookahead *t) {
    all->size_bytes -= newest_keys_bytes(&t->keys);
    newest_keys_free(&t->keys);
    t->next_seq = t->retry_offset = 0;
}

void lookaheads_begin(struct lookaheads *all, uint64_t max_bytes, uint64_t now_ms) {
    all->max_bytes = max_bytes;
    all->now_ms = now_ms;
    for (struct lookahead **at = &all->first, *t; (t = *at);) {
        bool is_idle = now_ms - t->used_ms >= IDLE_MS;
        if (is_idle || all->size_bytes > max_bytes ||
            newest_keys_bytes(&t->keys) > 2 * max_bytes / all->n)
            clear(all, t);
        if (!is_idle) {
            at = &t->next;
            continue;
        }
        *at = t->next;
        all->n--;
        free(t);
    }
}

void lookaheads_free(struct lookaheads *all) {
    lookaheads_begin(all, 0, all->now_ms + IDLE_MS);
}

/* Returns NULL if out of memory. */
static struct lookahead *find(struct lookaheads *all, uint64_t log_id) {
    struct lookahead *t = all->first;
    while (t && t->log_id != log_id) t = t->next;
    if (t || !(t = malloc(sizeof *t))) return t;
    *t = (struct lookahead){.next = all->first, .log_id = log_id};
    all->n++;
    return all->first = t;
}

/* Forgets the trimmed records of a full table, and lets it grow within its share. A table that
 * cannot grow waits for further trims, which pay for the next attempt. */
static bool make_room(struct lookaheads *all, struct lookahead *t, uint64_t first_offset) {
    if (first_offset < t->retry_offset) return false;
    uint64_t others_bytes = all->size_bytes - newest_keys_bytes(&t->keys);
    uint64_t max_bytes = min_u64(all->max_bytes / all->n, all->max_bytes - others_bytes);
    uint64_t n_keys = 2 * newest_keys_count(&t->keys, first_offset) + LEAST_KEYS;
    size_t n_before = t->keys.n;
    bool has_room = newest_keys_resize(&t->keys, first_offset, n_keys, max_bytes);
    all->size_bytes = others_bytes + newest_keys_bytes(&t->keys);
    if (!has_room || t->keys.n_slots < n_keys) t->retry_offset = first_offset + n_before / 4;
    return has_room;
}

/* Returns false if the table has no room for all keys of a plain block. */
static bool note_block(struct lookaheads *all, struct lookahead *t, const struct history_block *b,
                       uint64_t first_offset) {
    uint64_t offset = b->before.records, end_offset = offset + block_data_count(&b->header);
    replog_record r;
    for (struct block_walk at = {0};
         offset < end_offset && block_next(b->bytes, &b->header, &at, &r); offset++)
        while (!newest_keys_note(&t->keys, &r, offset))
            if (!make_room(all, t, first_offset)) return false;
    return true;
}

const struct newest_keys *lookahead_advance(struct lookaheads *all, struct store *store,
                                            const struct log_state *log, uint64_t cleanable_seq,
                                            struct lookahead_limit *limit) {
    static const struct newest_keys none;
    struct lookahead *t = find(all, log->id);
    if (!t) return &none;
    t->used_ms = all->now_ms;
    if (t->keys.last_seq > cleanable_seq) clear(all, t); /* the minimum lag has risen */
    struct decided_cursor cursor;
    struct history_block b;
    struct blob *plain = NULL;
    bool is_aborted;
    replog_error err;
    replog_status status =
        decided_open(&cursor, store, log, max_u64(t->next_seq, log->first_seq), &err);
    while (!status && limit->stored_bytes && limit->plain_bytes &&
           !decided_next(&cursor, &b, &is_aborted, &err) &&
           block_data_seq(&b.header) <= cleanable_seq) {
        limit->stored_bytes -= min_u64(limit->stored_bytes, b.header.length);
        if (!is_aborted) status = kafka_unpack(&b.bytes, &b.header, &plain, &err);
        limit->plain_bytes -= min_u64(limit->plain_bytes, b.header.length);
        if (status || (!is_aborted && !note_block(all, t, &b, log->dropped.records))) break;
        t->next_seq = block_last_seq(&b.header) + 1;
    }
    blob_unref(plain);
    decided_close(&cursor);
    return &t->keys;
}
