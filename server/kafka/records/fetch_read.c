/* A block that two replies share is read twice. So a reply ends between large blocks, and its first
 * block may exceed the client's limits, like a batch in Kafka. While memory is scarce, only its
 * first record may exceed SCARCE_REPLY_BYTES. All bytes above that size are reserved first. */
#include "server/kafka/records/fetch_read.h"

#include "server/kafka/connections/loans.h"
#include "server/kafka/connections/quotas.h"
#include "server/kafka/connections/replies.h"
#include "server/kafka/connections/request.h"
#include "kafka/batches/packed.h"
#include "base/clock.h"

enum {
    LARGE_BLOCK_BYTES = 8 << 10, /* a smaller block may be read twice */
    REPLY_BYTES = 4 << 20,
    SCARCE_REPLY_BYTES = REPLIES_FREE_BYTES, /* while many replies wait for their clients */
    SPARE_BYTES = 128 << 10 /* of a reservation: for a record's headers, or further records */
};

/* The reading of one partition. */
struct filling {
    struct reader reader;
    struct fetched *f;
    size_t others_bytes; /* of the other partitions in the reply */
    size_t limit_bytes;  /* for this partition */
    bool fills_reply;    /* limit_bytes is all the room that the reply has left */
    bool is_scarce;
    bool waits;           /* for the memory of the reply's first record */
    uint64_t omitted_end; /* the offset after the last omitted record */
    size_t omitted_bytes;
    struct place place; /* at which the next fetch continues */
};

static void find_limit(const struct request *r, const struct partition *p, struct filling *g) {
    int64_t asked_bytes = ((const struct fetch *)r->state)->max_bytes;
    int64_t own_bytes = ((const struct kafka_fetch_partition *)p->in)->partition_max_bytes;
    g->is_scarce = atomic_load(&r->c->port->held_bytes) > PORT_HELD_BYTES / 2;
    size_t room_bytes = min_u64(asked_bytes > 0 ? (size_t)asked_bytes : 0,
                                g->is_scarce ? SCARCE_REPLY_BYTES : REPLY_BYTES);
    room_bytes = min_u64(room_bytes, quotas_fetch_bytes(r));
    room_bytes -= min_u64(g->others_bytes, room_bytes);
    g->limit_bytes = min_u64(own_bytes > 0 ? (size_t)own_bytes : 0, room_bytes);
    g->fills_reply = g->limit_bytes == room_bytes;
}

static const struct fetch *fetch_of(const struct filling *g) {
    return g->reader.r->state;
}

static bool has_stopped(const struct fetched *f) {
    return f->stop_offset && f->offset >= f->stop_offset;
}

static bool is_reply_empty(const struct filling *g) {
    return g->others_bytes + g->f->batches.bytes.size_bytes == 0;
}

static bool has_room(const struct filling *g, size_t size_bytes) {
    return g->f->batches.bytes.size_bytes + size_bytes <= g->limit_bytes;
}

/* Returns true if the next block is probably too large for the reply, and would be read in vain. */
static bool expects_no_room(const struct filling *g, const struct partition *p) {
    return g->place.block_bytes >= LARGE_BLOCK_BYTES && g->f->offset < p->end_offset &&
           !is_reply_empty(g) && !has_room(g, g->place.block_bytes);
}

/* ---- Memory */

/* Returns the size up to which the partition's batches may grow without a further reservation. */
static size_t reserved_bytes(const struct filling *g) {
    size_t all_bytes = max_u64(g->reader.r->c->reply.reserved_bytes, REPLIES_FREE_BYTES);
    return all_bytes - min_u64(g->others_bytes, all_bytes);
}

static struct first_need need_of(const struct partition *p, size_t size_bytes) {
    return (struct first_need){
        p->log_id, ((const struct kafka_fetch_partition *)p->in)->fetch_offset, size_bytes};
}

/* Reserves more_bytes in addition to the present reply. Only an empty reply waits for them. */
static bool reserve(struct filling *g, size_t more_bytes) {
    struct connection *c = g->reader.r->c;
    size_t size_bytes = g->others_bytes + g->f->batches.bytes.size_bytes + more_bytes + SPARE_BYTES;
    if (replies_reserve(c, size_bytes, is_reply_empty(g))) return true;
    g->fills_reply = true;
    g->waits = is_reply_empty(g);
    if (g->waits) c->need = need_of(g->reader.p, size_bytes);
    return false;
}

/* Repeats a reservation that has failed, so that a waiting consumer reads no block in vain. */
static bool reserve_known_need(struct connection *c, const struct partition *p) {
    const struct first_need own = need_of(p, 0);
    return c->need.log_id != own.log_id || c->need.offset != own.offset ||
           replies_reserve(c, c->need.size_bytes, true);
}

/* ---- Records and batches */

/* Returns false if the partition's batches would exceed limit_bytes, or get no memory. */
static bool add_record(struct filling *g, const replog_record *record, uint64_t offset,
                       uint64_t time_us, size_t limit_bytes) {
    struct kafka_batches *b = &g->f->batches;
    size_t room_bytes = min_u64(limit_bytes, reserved_bytes(g));
    if (kafka_batches_add(b, record, offset, time_us, room_bytes)) return true;
    size_t more_bytes = record->key_bytes + record->value_bytes;
    return room_bytes < limit_bytes && b->bytes.size_bytes + more_bytes <= limit_bytes &&
           reserve(g, more_bytes) && kafka_batches_add(b, record, offset, time_us, limit_bytes);
}

static void add_records(struct filling *g, const struct source_block *block, size_t limit_bytes) {
    struct fetched *f = g->f;
    uint64_t offset = block->offset, end = offset + block_data_count(&block->header);
    replog_record record;
    for (struct block_walk at = {0};
         offset < end && block_next(block->bytes, &block->header, &at, &record); offset++) {
        if (offset < f->offset) continue;
        if (has_stopped(f)) return;
        f->is_full = !add_record(g, &record, offset, block->header.timestamp_us,
                                 is_reply_empty(g) ? SIZE_MAX : limit_bytes);
        if (f->is_full) return;
        f->offset = offset + 1;
    }
}

static bool may_copy(const struct filling *g, struct slice batch, uint64_t offset) {
    if (g->is_scarce && is_reply_empty(g) && batch.size_bytes > SCARCE_REPLY_BYTES &&
        kafka_get(batch.data + KAFKA_AT_COUNT, 4) > 1)
        return false;
    return offset >= g->f->offset &&
           (fetch_of(g)->takes_zstd || kafka_batch_codec(batch) != KAFKA_ZSTD);
}

/* Adds only the header of a large batch, and the rest as a loan. Returns false if it cannot. */
static bool lend_batch(struct filling *g, struct slice batch, uint64_t offset) {
    const struct history_cursor *c = &g->reader.source.stored;
    const struct slice rest = {batch.data + KAFKA_BATCH_HEADER_BYTES,
                               batch.size_bytes - KAFKA_BATCH_HEADER_BYTES};
    struct buffer *out = &g->f->batches.bytes;
    if (g->is_scarce || !fetch_of(g)->takes_loans || !c->scan || !c->store->ops->scan_hold ||
        (kafka_get(batch.data + KAFKA_AT_ATTRIBUTES, 2) & KAFKA_APPEND_TIME) ||
        !loans_have_room(g->reader.r, rest.size_bytes))
        return false;
    struct blob *memory = c->store->ops->scan_hold(c->scan, rest);
    if (!memory) return false;
    kafka_batches_add_whole(&g->f->batches, (struct slice){batch.data, KAFKA_BATCH_HEADER_BYTES},
                            offset, 0);
    /* A buffer that grows later would copy the unwritten rooms. */
    size_t size_bytes = out->size_bytes;
    if (g->limit_bytes > size_bytes) (void)buffer_extend(out, g->limit_bytes - size_bytes);
    out->size_bytes = size_bytes;
    loans_add(g->reader.r, out, rest, memory);
    return true;
}

/* Returns false if the reply has no room for the batch. */
static bool copy_batch(struct filling *g, struct slice batch, uint64_t offset, uint64_t time_us) {
    bool is_reserved = g->f->batches.bytes.size_bytes + batch.size_bytes <= reserved_bytes(g);
    g->f->is_full = (!is_reply_empty(g) && !has_room(g, batch.size_bytes)) ||
                    (!is_reserved && !reserve(g, batch.size_bytes));
    if (!g->f->is_full && !lend_batch(g, batch, offset))
        kafka_batches_add_whole(&g->f->batches, batch, offset, time_us);
    return !g->f->is_full;
}

/* Copies the batches of a slab of kept records, or has the reader return its records. */
static enum read_result add_slab(struct filling *g) {
    struct fetched *f = g->f;
    struct slice rest = g->reader.source.kept.entry.batches;
    for (struct kept_batch b; kept_slab_next_batch(&rest, &b);) {
        if (b.last_offset < f->offset) continue;
        if (has_stopped(f)) return READ_OK;
        if (!may_copy(g, b.bytes, b.first_offset)) return reader_open_slab(&g->reader);
        if (!copy_batch(g, b.bytes, b.first_offset, (uint64_t)b.latest_ms * 1000)) return READ_OK;
        f->offset = b.last_offset + 1;
        g->reader.p->end_offset = max_u64(g->reader.p->end_offset, f->offset);
    }
    return rest.size_bytes ? reader_open_slab(&g->reader) : READ_OK; /* which reports the damage */
}

/* Returns true if the client can take the batch of a block as it is stored. */
static bool takes_batch(const struct filling *g, const struct source_block *block) {
    if (!(block->header.flags & BLOCK_PACKED)) return false;
    const struct packing p = block_packing(block->bytes);
    return !(p.flags & PACKING_PRIVATE) && may_copy(g, p.batch, block->offset);
}

static void add_batch(struct filling *g, const struct source_block *block) {
    struct fetched *f = g->f;
    const struct slice batch = block_packing(block->bytes).batch;
    g->place.block_bytes = batch.size_bytes;
    if (!copy_batch(g, batch, block->offset, block->header.timestamp_us)) return;
    f->offset = block->offset + block_data_count(&block->header);
}

static enum read_result add_block(struct filling *g, struct source_block *block) {
    struct partition *p = g->reader.p;
    uint64_t end = block->offset + block_data_count(&block->header);
    const struct source_block stored = *block;
    bool takes = takes_batch(g, block);
    if (!takes || kafka_is_unchecked(block->bytes, &block->header)) {
        enum read_result result = reader_unpack(&g->reader, block);
        if (result != READ_OK) return result;
    }
    if (takes && block->flaw == KAFKA_SOUND) {
        add_batch(g, &stored);
    } else {
        g->place.block_bytes = block->header.length;
        bool is_whole =
            is_reply_empty(g) && !g->is_scarce && block->header.length >= LARGE_BLOCK_BYTES;
        add_records(g, block, is_whole ? SIZE_MAX : g->limit_bytes);
    }
    p->end_offset = max_u64(p->end_offset, end);
    if (block->last_seq) /* a kept record has no seq */
        g->place.seq = g->f->offset < end ? block->header.first_seq + (g->f->offset - block->offset)
                                          : block->last_seq + 1;
    return READ_OK;
}

/* Skips an aborted block. Ends the reading of the partition after REPLY_BYTES of such blocks. */
static enum read_result omit_block(struct filling *g, const struct source_block *block) {
    g->f->offset = g->omitted_end = block->offset + block_data_count(&block->header);
    g->reader.p->end_offset = max_u64(g->reader.p->end_offset, g->omitted_end);
    g->place.seq = block->last_seq + 1;
    g->omitted_bytes += block->header.length;
    g->f->is_full = g->omitted_bytes >= REPLY_BYTES;
    return READ_OK;
}

static enum read_result add_blocks(struct request *r, struct partition *p, struct filling *g) {
    struct fetched *f = g->f;
    struct fetch *x = r->state;
    struct source_block block;
    enum read_result result = reader_open(&g->reader, r, p, x->reads_committed, &x->archive);
    if (result == READ_OK) result = reader_seek(&g->reader, f->offset);
    g->place.seq = g->reader.seq;
    g->reader.source.takes_slabs = true;
    while (result == READ_OK && !f->is_full && !has_stopped(f) &&
           !(result = reader_next(&g->reader, &block))) {
        if (block.offset > max_u64(f->offset, g->reader.source.kept.end_offset)) {
            request_log_refusal(r, p->log, "the store lacks records before its next block");
            p->error = KAFKA_STORAGE_ERROR;
            break;
        }
        f->offset = max_u64(f->offset, block.offset);
        result = block.is_aborted ? omit_block(g, &block)
                 : block.bytes    ? add_block(g, &block)
                                  : add_slab(g);
        f->is_full |= expects_no_room(g, p);
    }
    if (result == READ_ENDS && g->reader.source.kept.end_offset > f->offset)
        f->offset = g->omitted_end = g->reader.source.kept.end_offset;
    if (g->omitted_end && g->omitted_end == f->offset)
        kafka_batches_add_filler(&f->batches, f->offset - 1, clock_wall_us());
    reader_close(&g->reader);
    g->place.log_id = p->log_id;
    g->place.offset = f->offset;
    if (g->place.seq) reader_note_place(r->c->port, g->place);
    return result;
}

bool fetch_read(struct request *r, struct partition *p, struct fetched *f) {
    struct fetch *x = r->state;
    /* The fetch may have waited long. */
    if (!partitions_permit(r, p->log, ACL_READ)) {
        p->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        return true;
    }
    struct filling g = {.f = f,
                        .others_bytes = x->size_bytes - f->batches.bytes.size_bytes,
                        .place = reader_find_place(r->c->port, p->log_id, f->offset)};
    if (is_reply_empty(&g) && !reserve_known_need(r->c, p)) return false;
    find_limit(r, p, &g);
    f->is_full = expects_no_room(&g, p);
    enum read_result result = f->is_full ? READ_OK : add_blocks(r, p, &g);
    if (g.waits && is_reply_empty(&g)) { /* a filler may have followed */
        f->is_full = false;
        return false;
    }
    x->is_full = f->is_full && g.fills_reply;
    r->own_bytes = x->size_bytes = g.others_bytes + f->batches.bytes.size_bytes;
    if (f->batches.bytes.failed) connection_drop(r->c, "out of memory for a reply");
    f->is_due = result == READ_PENDING || result == READ_AGAIN;
    if (result == READ_AGAIN) connection_wake(r->c);
    return true;
}
