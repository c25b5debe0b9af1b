/* A search for an offset decompresses many runs. So the port remembers the places at which fetches
 * have ended. A place never becomes wrong, because ids of logs are not used again. */
#include "server/kafka/records/reader.h"

#include "base/clock.h"
#include "server/kafka/connections/request.h"
#include "state/compaction/compaction.h"
#include "state/entries/time_index.h"

enum { OPEN_BYTES = 16 << 10 }; /* the work of a look at the store */

/* ---- Places */

static struct place *place_of(struct kafka_port *port, uint64_t log_id, uint64_t offset) {
    uint64_t state = rng_next(&log_id) ^ offset;
    return &port->places[rng_next(&state) % PORT_PLACES];
}

void reader_note_place(struct kafka_port *port, struct place place) {
    mutex_lock(&port->place_lock);
    *place_of(port, place.log_id, place.offset) = place;
    mutex_unlock(&port->place_lock);
}

struct place reader_find_place(struct kafka_port *port, uint64_t log_id, uint64_t offset) {
    mutex_lock(&port->place_lock);
    struct place place = *place_of(port, log_id, offset);
    mutex_unlock(&port->place_lock);
    return place.log_id == log_id && place.offset == offset ? place : (struct place){0};
}

/* ---- Reading */

static void wake(struct cold_waiter *waiter) {
    connection_wake(((struct archive_wait *)(void *)waiter)->c);
}

void reader_leave(struct request *r, struct archive_wait *wait) {
    if (wait->c) cold_cache_forget(replica_cold_cache(r->s->replica), &wait->waiter);
}

static enum read_result result_of(struct reader *reader, replog_status status,
                                  const replog_error *err) {
    if (status == REPLOG_OK) return READ_OK;
    if (status == REPLOG_ABORTED || status == REPLOG_OUT_OF_RANGE) return READ_AGAIN;
    reader->p->error = status == REPLOG_NOT_FOUND ? KAFKA_UNKNOWN_TOPIC : KAFKA_STORAGE_ERROR;
    if (status == REPLOG_DATA_LOSS &&
        (replog_error_cause(err) == CAUSE_UNDECODABLE ||
         holes_lost_at(replica_holes(reader->source.replica), reader->p->log_id, reader->offset)
             .last_seq))
        reader->p->error = KAFKA_CORRUPT_MESSAGE; /* a repetition would not help */
    if (status != REPLOG_NOT_FOUND) request_log_refusal(reader->r, reader->p->log, err->text);
    return READ_FAILED;
}

enum read_result reader_open(struct reader *reader, struct request *r, struct partition *p,
                             bool reads_committed, struct archive_wait *wait) {
    replog_error err;
    if (!wait->c) *wait = (struct archive_wait){{.wake = wake}, r->c};
    *reader = (struct reader){.r = r,
                              .p = p,
                              .source = {.replica = r->s->replica,
                                         .waiter = &wait->waiter,
                                         .takes_packed = true,
                                         .visibility.takes_uncommitted = !reads_committed}};
    memcpy(reader->source.log.name, p->log, strlen(p->log) + 1);
    r->c->work_bytes += OPEN_BYTES;
    const struct store *store = replica_store(r->s->replica);
    bool may_lack_log = store && store->ops->applied(store) < p->log_id;
    replog_status status = read_source_begin(&reader->source, p->log_id, &err);
    if (status == REPLOG_NOT_FOUND && may_lack_log) return READ_ENDS;
    if (status != REPLOG_OK) return result_of(reader, status, &err);
    const struct log_state *log = &reader->source.log;
    p->start_offset = max_u64(p->start_offset, log_state_start_offset(log));
    if (log->end.records > p->end_offset) {
        reader_note_place(r->c->port, (struct place){p->log_id, p->end_offset, p->end_seq, 0});
        p->end_offset = log->end.records;
        p->end_seq = log->last_seq + 1;
    }
    return READ_OK;
}

void reader_close(struct reader *reader) {
    struct partition *p = reader->p;
    p->stable_offset = max_u64(p->stable_offset, log_state_stable_offset(&reader->source.log));
    read_source_close(&reader->source);
}

enum read_result reader_seek(struct reader *reader, uint64_t offset) {
    replog_error err;
    if (offset < reader->p->start_offset) {
        reader->p->error = KAFKA_OFFSET_OUT_OF_RANGE;
        return READ_FAILED;
    }
    if (offset >= reader->source.log.end.records) return READ_ENDS;
    reader->offset = offset;
    if (!reader->source.visibility.takes_uncommitted &&
        offset >= log_state_stable_offset(&reader->source.log))
        return READ_ENDS;
    if (read_source_is_kept(&reader->source, offset))
        return result_of(reader, read_source_open_kept(&reader->source, offset, &err), &err);
    reader->seq = reader_find_place(reader->r->c->port, reader->p->log_id, offset).seq;
    if (reader->seq && !read_source_lacks(&reader->source, reader->seq)) return READ_OK;
    reader->r->c->work_bytes += 16 * (size_t)OPEN_BYTES;
    replog_status status = read_source_find_offset(&reader->source, offset, &reader->seq, &err);
    return status == REPLOG_OK && !reader->seq ? READ_PENDING : result_of(reader, status, &err);
}

enum read_result reader_find_record(struct reader *reader, uint64_t offset) {
    replog_error err;
    reader->seq = 0;
    if (offset >= reader->source.log.end.records) return READ_ENDS;
    if (offset < reader->source.log.dropped.records) return READ_OK;
    reader->r->c->work_bytes += 16 * (size_t)OPEN_BYTES;
    replog_status status = read_source_find_record(&reader->source, offset, &reader->seq, &err);
    return status == REPLOG_OK && !reader->seq ? READ_PENDING : result_of(reader, status, &err);
}

enum read_result reader_seek_time(struct reader *reader, uint64_t offset, int64_t time_ms,
                                  uint64_t *end_offset) {
    const struct log_state *log = &reader->source.log;
    struct time_stretch stretch = {0};
    struct store *store;
    replog_error err;
    *end_offset = log->dropped.records;
    reader->r->c->work_bytes += 16 * (size_t)OPEN_BYTES;
    replog_status status = replica_find_store(reader->source.replica, &store, &err);
    if (status == REPLOG_OK && topic_has_kept(log->topic)) {
        status = compaction_skip_earlier(store, log, time_ms, &offset, &err);
        if (status == REPLOG_OK && offset < *end_offset) return reader_seek(reader, offset);
    }
    if (status == REPLOG_OK) status = time_index_find(store, log, offset, time_ms, &stretch, &err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(reader->source.replica, &err);
    reader->seq = stretch.seq;
    *end_offset = stretch.end_offset;
    return result_of(reader, status, &err);
}

enum read_result reader_open_slab(struct reader *reader) {
    replog_error err;
    return result_of(reader, read_source_open_slab(&reader->source, &err), &err);
}

enum read_result reader_next(struct reader *reader, struct source_block *block) {
    const struct kept_source *kept = &reader->source.kept;
    replog_error err;
    if (kept->scan) {
        uint64_t before_bytes = kept->read_bytes;
        replog_status status = read_source_next_kept(&reader->source, block, &err);
        reader->r->c->work_bytes += kept->read_bytes - before_bytes + block->header.length;
        if (status != REPLOG_OK || !block->is_end) return result_of(reader, status, &err);
        enum read_result result = reader_seek(reader, kept->end_offset);
        if (result != READ_OK) return result;
    }
    do {
        replog_status status =
            read_source_next(&reader->source, reader->seq, UINT64_MAX, block, &err);
        if (status != REPLOG_OK) return result_of(reader, status, &err);
        if (block->is_pending) return READ_PENDING;
        if (block->is_end) return READ_ENDS;
        reader->seq = max_u64(reader->seq, block->last_seq + 1);
    } while (!block->bytes && !block->is_aborted);
    reader->r->c->work_bytes += block->header.length;
    return READ_OK;
}

enum read_result reader_unpack(struct reader *reader, struct source_block *block) {
    replog_error err;
    if (!(block->header.flags & BLOCK_PACKED)) return READ_OK;
    reader->r->c->work_bytes += block_packing(block->bytes).plain_bytes;
    return result_of(reader, read_source_unpack(&reader->source, block, &err), &err);
}
