#include "record/part.h"

#include "record/producer.h"
#include "replog/limits.h"

void part_encode(const struct part *part, struct buffer *table) {
    buffer_u32(table, part->n_records);
    buffer_u32(table, (uint32_t)part->records.size_bytes);
    buffer_u8(table, (uint8_t)part->flags);
    buffer_u8(table, (uint8_t)part->kind);
    if (part_has_timer(part)) buffer_u64(table, part->time_us);
    if (part_ends_timer(part)) {
        buffer_u64(table, part->timer_seq);
        buffer_u32(table, part->timer_bytes);
    }
    if (part->kind == PART_CANCELLED) buffer_u64(table, part->floor_us);
    if (part->producer) buffer_append(table, part->producer, PRODUCER_BYTES);
    if (part->txn) buffer_u64(table, part->txn);
    buffer_u8(table, (uint8_t)part->log.size_bytes);
    buffer_append(table, part->log.data, part->log.size_bytes);
}

void part_set_records(uint8_t *row, uint32_t size_bytes, uint16_t flags) {
    put_u32(row + 4, size_bytes);
    row[8] = (uint8_t)flags;
}

bool part_decode(struct cursor *c, struct part *part) {
    const uint8_t *head = c->offset < c->size_bytes ? cursor_bytes(c, 10) : NULL;
    if (!head) return false;
    *part = (struct part){.n_records = get_u32(head),
                          .records.size_bytes = get_u32(head + 4),
                          .flags = head[8],
                          .kind = (enum part_kind)head[9]};
    if (part_has_timer(part)) part->time_us = cursor_u64(c);
    if (part_ends_timer(part)) {
        part->timer_seq = cursor_u64(c);
        part->timer_bytes = cursor_u32(c);
    }
    if (part->kind == PART_CANCELLED) part->floor_us = cursor_u64(c);
    if (part->kind == PART_PRODUCED || part->kind == PART_TXN_PRODUCED)
        part->producer = cursor_bytes(c, PRODUCER_BYTES);
    if (part->kind >= PART_TXN_PRODUCED) {
        part->txn = cursor_u64(c);
        c->failed |= !part->txn || (part->txn == TXN_VOID) != (part->kind == PART_VOID);
    }
    part->log.size_bytes = cursor_u8(c);
    part->log.data = cursor_bytes(c, part->log.size_bytes);
    if (head[9] > PART_ABORT || part->n_records == 0 ||
        (part->producer && producer_slot(part->producer) >= PRODUCER_SLOTS) ||
        (part_sets_timer(part) && part->time_us > REPLOG_MAX_DUE_MS * 1000))
        c->failed = true;
    return !c->failed;
}
