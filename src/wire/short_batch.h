/* short_batch.h: a batch in a ReadReply with an offset only in its first record, as a member of
 * 0.8 may send it (Record.offset in proto/replog.proto). */
#ifndef WIRE_SHORT_BATCH_H
#define WIRE_SHORT_BATCH_H

#include "wire/read.h"

/* The last record of a reply that had the field `offset`. Zero at the beginning of each reply. */
struct offset_base {
    uint64_t seq, offset;
};
/* Restores an omitted offset. Call it for each record of a reply, in their order. */
static inline void read_complete_offset(struct offset_base *base, struct read_record *record) {
    const replog_entry *e = &record->entry;
    if (record->details.has_offset) {
        *base = (struct offset_base){e->seq, record->details.offset};
    } else if (base->seq && (e->op == REPLOG_OP_PUT || e->op == REPLOG_OP_DELETE)) {
        record->details.has_offset = true;
        record->details.offset = base->offset + (e->seq - base->seq);
    }
}

#endif
