/* A queued record has the sizes of its key and its value, in 4 bytes each, and then both. An
 * empty key announces a part: its kind (1), its txn (8), and the size of its records (4). */
#include "server/kafka/groups/journal.h"

#include "kafka/groups/group_record.h"
#include "record/block_parts.h"
#include "base/check.h"

enum { QUEUE_BYTES = 8 << 20, BLOCK_BYTES = 256 << 10 };
enum { AT_KIND = 8, AT_TXN = 9, AT_SIZE = 17, PART_HEAD_BYTES = 21 };

struct buffer *journal_key(struct journal *j) {
    j->record_at = j->queue.size_bytes;
    buffer_u64(&j->queue, 0);
    return &j->queue;
}

struct buffer *journal_value(struct journal *j) {
    if (!j->queue.failed)
        put_u32(j->queue.data + j->record_at, (uint32_t)(j->queue.size_bytes - j->record_at - 8));
    return &j->queue;
}

uint64_t journal_end(struct journal *j) {
    uint8_t *head = j->queue.failed ? NULL : j->queue.data + j->record_at;
    if (head) put_u32(head + 4, (uint32_t)(j->queue.size_bytes - j->record_at - 8 - get_u32(head)));
    return journal_mark(j);
}

bool journal_is_behind(const struct journal *j) {
    return j->queue.size_bytes > (j->lacks_space ? BLOCK_BYTES : QUEUE_BYTES);
}

size_t journal_open_part(struct journal *j, enum part_kind kind, uint64_t txn) {
    size_t at = j->queue.size_bytes;
    uint8_t head[PART_HEAD_BYTES] = {[AT_KIND] = (uint8_t)kind};
    put_u64(head + AT_TXN, txn);
    buffer_append(&j->queue, head, sizeof head);
    return at;
}

void journal_close_part(struct journal *j, size_t at) {
    if (j->queue.failed) return;
    put_u32(j->queue.data + at + AT_SIZE, (uint32_t)(j->queue.size_bytes - at - PART_HEAD_BYTES));
    if (j->queue.data[at + AT_KIND] != PART_BEGIN) j->ends_bytes = journal_mark(j);
}

/* Adds the records of the next part to `b`, and moves *at past them. A plain part ends at `end`. */
static struct part take_part(const struct journal *j, size_t *at, size_t end,
                             struct block_builder *b) {
    struct part part = {.log = slice_of_text(GROUP_LOG)};
    const uint8_t *head = j->queue.data + *at;
    if (get_u32(head) == 0) {
        part.kind = (enum part_kind)head[AT_KIND];
        part.txn = get_u64(head + AT_TXN);
        *at += PART_HEAD_BYTES;
        end = *at + get_u32(head + AT_SIZE);
    }
    block_begin(b);
    while (*at < end && get_u32(head = j->queue.data + *at) > 0) {
        struct slice key = {head + 8, get_u32(head)};
        struct slice value = {key.data + key.size_bytes, get_u32(head + 4)};
        b->failed |= block_add(b, value.size_bytes ? REPLOG_OP_PUT : REPLOG_OP_DELETE, key, value,
                               NULL) != REPLOG_OK;
        *at += 8 + key.size_bytes + value.size_bytes;
    }
    if (b->n_records > 1) block_add_control(b, REPLOG_OP_COMMIT, (struct slice){0});
    part.flags = b->flags;
    part.n_records = b->n_records;
    if (!b->failed)
        part.records = (struct slice){b->blob->data + BLOCK_HEADER_BYTES,
                                      b->blob->size_bytes - BLOCK_HEADER_BYTES};
    return part;
}

struct blob *journal_fill(const struct journal *j, size_t *at, uint32_t *n_records,
                          uint16_t *flags) {
    size_t end = min_u64(j->queue.size_bytes, BLOCK_BYTES);
    struct parts_builder parts = {0};
    if (j->queue.failed) return NULL;
    for (*at = 0; *at < end && parts.n < REPLOG_MAX_PARTS;) {
        struct block_builder b;
        const struct part part = take_part(j, at, end, &b);
        if (b.failed || (parts.n == 0 && !part.txn && *at >= end)) {
            parts_builder_free(&parts);
            block_set_log(&b, part.log);
            return block_finish(&b, n_records, flags);
        }
        CHECK(parts_check_room(&parts, &part, NULL) == REPLOG_OK);
        parts_add(&parts, &part);
        block_builder_free(&b);
    }
    return parts_finish(&parts, NULL, n_records, flags);
}

void journal_committed(struct journal *j, size_t size_bytes) {
    CHECK(size_bytes <= j->queue.size_bytes);
    j->committed_bytes += size_bytes;
    j->queue.size_bytes -= size_bytes;
    memmove(j->queue.data, j->queue.data + size_bytes, j->queue.size_bytes);
    if (j->queue.size_bytes == 0 && !j->queue.failed) buffer_free(&j->queue);
}
