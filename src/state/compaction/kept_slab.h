/* kept_slab.h: converts between the entries of a compacted log and lists of their records. An
 * entry (record/log_record.h) is a single record or a slab. A slab has:
 *
 *   rows     two varints for each record: its seq XOR that of the record before it, and
 *            a PUT's TTL plus 1, or a DELETE's noted_seq. 0: no TTL, or the seq of this KEEP
 *   batches  Kafka's record batches with their final offsets, which may have gaps. They have no
 *            producer and no transaction. Fetch copies them
 *
 * Unless its log has a compression, each record keeps the codec of its producer: a batch ends where
 * the codec changes. A batch stays plain if its codec saves nothing. If all records have the same
 * codec, the slab notes that, so that such batches are compressed again once they are merged.
 * A record keeps the millisecond of its block only if it has no event time.
 * Thread-safe. */
#ifndef STATE_COMPACTION_KEPT_SLAB_H
#define STATE_COMPACTION_KEPT_SLAB_H

#include "record/log_record.h"

struct kept_item {
    uint64_t offset, seq, time_us; /* as in struct kept_record */
    uint64_t noted_seq;    /* of a DELETE with the seq 0: the KEEP that began its lifetime */
    uint64_t by_seq;       /* for compaction.c; not stored */
    size_t at, size_bytes; /* in the bytes of the list */
    uint8_t codec;         /* enum kafka_codec */
};
/* Records in the order of their offsets. Begins as zeros. Out of memory sets bytes.failed. */
struct kept_list {
    struct kept_item *items;
    size_t n, capacity;
    struct buffer bytes;
};
/* The cost of a record in budgets and in the size of a slab, in addition to its bytes. */
enum { KEPT_ITEM_BYTES = 64 };

static inline uint64_t kept_list_bytes(const struct kept_list *list) {
    return list->bytes.size_bytes + list->n * KEPT_ITEM_BYTES;
}
static inline struct kept_record kept_list_at(const struct kept_list *list, size_t i) {
    const struct kept_item *k = &list->items[i];
    return (struct kept_record){
        k->offset, k->seq, k->time_us, {list->bytes.data + k->at, k->size_bytes}, 0};
}
/* Appends a record with a copy of its bytes. */
void kept_list_add(struct kept_list *list, struct kept_item item, struct slice bytes);
/* Appends the records of an entry. Returns DATA_LOSS or RESOURCE_EXHAUSTED after an error. */
replog_status kept_list_add_entry(struct kept_list *list, const struct kept_entry *entry,
                                  replog_error *err);
/* Does the same for a valid block, packed or plain, whose first record has that offset. */
replog_status kept_list_add_block(struct kept_list *list, const uint8_t *bytes,
                                  struct block_header header, uint64_t offset, replog_error *err);
/* Returns the error for a list or a buffer of kept records that has failed. */
replog_status kept_no_memory(replog_error *err);
void kept_list_clear(struct kept_list *list);
void kept_list_free(struct kept_list *list);

/* Appends to the `kept` of a KEEP the slab that has these offsets and records. */
void kept_slab_encode(const struct kept_list *list, uint64_t first_offset, uint64_t last_offset,
                      enum topic_compression compression, struct buffer *out);
struct kept_batch {
    struct slice bytes;
    uint64_t first_offset, last_offset;
    int64_t latest_ms;
};
/* Takes the next batch of a slab. Returns false at the end, or at an incomplete batch. */
bool kept_slab_next_batch(struct slice *batches, struct kept_batch *batch);

#endif
