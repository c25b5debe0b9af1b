/* A queued record has the sizes of its key and its value, in 4 bytes each, and then both. */
#include "server/kafka/groups/journal.h"

enum { QUEUE_BYTES = 8 << 20, BLOCK_BYTES = 256 << 10 };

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
    return j->queue.size_bytes > QUEUE_BYTES;
}

size_t journal_fill(const struct journal *j, struct block_builder *b) {
    size_t at = 0;
    while (at < min_u64(j->queue.size_bytes, BLOCK_BYTES)) {
        const uint8_t *head = j->queue.data + at;
        struct slice key = {head + 8, get_u32(head)};
        struct slice value = {key.data + key.size_bytes, get_u32(head + 4)};
        if (block_add(b, value.size_bytes ? REPLOG_OP_PUT : REPLOG_OP_DELETE, key, value, NULL))
            break;
        at += 8 + key.size_bytes + value.size_bytes;
    }
    return at;
}

void journal_committed(struct journal *j, size_t size_bytes) {
    j->committed_bytes += size_bytes;
    j->queue.size_bytes -= size_bytes;
    memmove(j->queue.data, j->queue.data + size_bytes, j->queue.size_bytes);
    if (j->queue.size_bytes == 0 && !j->queue.failed) buffer_free(&j->queue);
}
