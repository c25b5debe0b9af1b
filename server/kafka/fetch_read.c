#include "server/kafka/fetch_read.h"

#include "server/kafka/request.h"

enum {
    REPLY_BYTES = 4 << 20,
    SCARCE_REPLY_BYTES = 128 << 10 /* while many replies wait for their clients */
};

static size_t reply_limit_bytes(const struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    size_t held_bytes = atomic_load(&r->c->port->held_bytes);
    size_t own_bytes = held_bytes > PORT_HELD_BYTES / 2 ? SCARCE_REPLY_BYTES : REPLY_BYTES;
    return in->max_bytes > 0 ? min_u64((uint64_t)in->max_bytes, own_bytes) : 0;
}

/* Adds the records of a block, up to the limits. The first record of a reply may exceed them. */
static void add_block(struct request *r, struct partition *p, struct fetched *f,
                      const struct source_block *block) {
    struct fetch *x = r->state;
    const struct kafka_fetch_partition *in = p->in;
    struct buffer *bytes = &f->batches.bytes;
    size_t others_bytes = x->size_bytes - bytes->size_bytes, reply_bytes = reply_limit_bytes(r);
    size_t room_bytes = reply_bytes - min_u64(others_bytes, reply_bytes);
    size_t own_bytes = in->max_bytes > 0 ? (size_t)in->max_bytes : 0;
    uint64_t offset = block->offset, end = offset + block_data_count(&block->header);
    replog_record record;
    for (struct block_walk at = {0};
         offset < end && block_next(block->bytes, &block->header, &at, &record); offset++) {
        if (offset < f->offset) continue;
        size_t limit_bytes = x->size_bytes ? min_u64(room_bytes, own_bytes) : SIZE_MAX;
        if (!kafka_batches_add(&f->batches, &record, offset, block->header.timestamp_us,
                               limit_bytes)) {
            f->is_full = true;
            x->is_full = room_bytes <= own_bytes;
            reader_note_place(r->c->port, p->log_id, offset, record.seq);
            break;
        }
        f->offset = offset + 1;
        x->size_bytes = others_bytes + bytes->size_bytes;
    }
    p->end_offset = max_u64(p->end_offset, end);
    r->own_bytes = x->size_bytes;
    if (bytes->failed) connection_drop(r->c, "out of memory for a reply");
}

void fetch_read(struct request *r, struct partition *p, struct fetched *f) {
    struct fetch *x = r->state;
    struct reader reader;
    struct source_block block;
    replog_error err;
    (void)access_review_client(r->s, &r->c->client, &err); /* the fetch may have waited long */
    if (!partitions_permit(r, p->log, ROLE_READ)) {
        p->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        return;
    }
    enum read_result result = reader_open(&reader, r, p, &x->archive);
    if (result == READ_OK) result = reader_seek(&reader, f->offset);
    while (result == READ_OK && !f->is_full) {
        uint64_t seq = reader.seq;
        result = reader_next(&reader, &block);
        if (result == READ_OK && block.offset > max_u64(f->offset, reader.kept_end)) {
            request_log_refusal(r, p->log, "the store lacks records before its next block");
            p->error = KAFKA_STORAGE_ERROR;
            break;
        }
        if (result == READ_OK)
            add_block(r, p, f, &block);
        else
            reader_note_place(r->c->port, p->log_id, f->offset, seq);
    }
    reader_close(&reader);
    f->is_due = result == READ_PENDING || result == READ_AGAIN;
    if (result == READ_AGAIN) connection_wake(r->c);
}
