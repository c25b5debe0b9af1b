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
    if (status == REPLOG_DATA_LOSS && replog_error_cause(err) == CAUSE_UNDECODABLE)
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

static enum read_result kept_result(struct reader *reader, replog_status status,
                                    replog_error *err) {
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(reader->source.replica, err);
    return status == REPLOG_NOT_FOUND ? READ_ENDS : result_of(reader, status, err);
}

static enum read_result open_kept(struct reader *reader, uint64_t offset) {
    replog_error err;
    reader->kept_end = reader->source.log.dropped.records;
    replog_status status = replica_find_store(reader->source.replica, &reader->store, &err);
    if (status == REPLOG_OK)
        status = compaction_open(reader->store, reader->p->log_id, offset, &reader->kept, &err);
    return result_of(reader, status, &err);
}

static void close_kept(struct reader *reader) {
    if (reader->kept) reader->store->ops->scan_close(reader->kept);
    reader->kept = NULL;
}

void reader_close(struct reader *reader) {
    struct partition *p = reader->p;
    p->stable_offset = max_u64(p->stable_offset, log_state_stable_offset(&reader->source.log));
    close_kept(reader);
    kept_list_free(&reader->records);
    buffer_free(&reader->block);
    read_source_close(&reader->source);
}

enum read_result reader_seek(struct reader *reader, uint64_t offset) {
    replog_error err;
    if (offset < reader->p->start_offset) {
        reader->p->error = KAFKA_OFFSET_OUT_OF_RANGE;
        return READ_FAILED;
    }
    if (offset >= reader->source.log.end.records) return READ_ENDS;
    if (!reader->source.visibility.takes_uncommitted &&
        offset >= log_state_stable_offset(&reader->source.log))
        return READ_ENDS;
    if (reader->p->compacts && offset < reader->source.log.dropped.records)
        return open_kept(reader, offset);
    reader->seq = reader_find_place(reader->r->c->port, reader->p->log_id, offset).seq;
    if (reader->seq && !read_source_lacks(&reader->source, reader->seq)) return READ_OK;
    reader->r->c->work_bytes += 16 * (size_t)OPEN_BYTES;
    replog_status status = read_source_find_offset(&reader->source, offset, &reader->seq, &err);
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
    if (status == REPLOG_OK && reader->p->compacts) {
        status = compaction_skip_earlier(store, log, time_ms, &offset, &err);
        if (status == REPLOG_OK && offset < *end_offset) return reader_seek(reader, offset);
    }
    if (status == REPLOG_OK) status = time_index_find(store, log, offset, time_ms, &stretch, &err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(reader->source.replica, &err);
    reader->seq = stretch.seq;
    *end_offset = stretch.end_offset;
    return result_of(reader, status, &err);
}

enum read_result reader_open_entry(struct reader *reader) {
    replog_error err;
    kept_list_clear(&reader->records);
    reader->n_returned = 0;
    return kept_result(reader, kept_list_add_entry(&reader->records, &reader->entry, &err), &err);
}

/* Returns READ_ENDS after the last kept record. */
static enum read_result next_kept(struct reader *reader, struct source_block *block) {
    struct kept_entry *entry = &reader->entry;
    replog_error err;
    while (reader->n_returned == reader->records.n) {
        replog_status status =
            compaction_next(reader->store, reader->kept, reader->kept_end, entry, &err);
        if (status != REPLOG_OK) return kept_result(reader, status, &err);
        reader->kept_end = max_u64(reader->kept_end, entry->last_offset + 1);
        reader->r->c->work_bytes += entry->batches.size_bytes;
        *block = (struct source_block){.offset = entry->first_offset};
        if (entry->is_slab && reader->takes_slabs) return READ_OK;
        enum read_result result = reader_open_entry(reader);
        if (result != READ_OK) return result;
    }
    const struct kept_record record = kept_list_at(&reader->records, reader->n_returned++);
    buffer_clear(&reader->block);
    (void)buffer_extend(&reader->block, BLOCK_HEADER_BYTES);
    buffer_append(&reader->block, record.bytes.data, record.bytes.size_bytes);
    if (reader->block.failed) return result_of(reader, error_no_memory(&err, "a record"), &err);
    *block = (struct source_block){.header = {.n_records = 1, .timestamp_us = record.time_us},
                                   .bytes = reader->block.data,
                                   .offset = record.offset};
    reader->r->c->work_bytes += reader->block.size_bytes;
    return READ_OK;
}

enum read_result reader_next(struct reader *reader, struct source_block *block) {
    replog_error err;
    if (reader->kept) {
        enum read_result result = next_kept(reader, block);
        if (result != READ_ENDS) return result;
        close_kept(reader);
        if ((result = reader_seek(reader, reader->kept_end)) != READ_OK) return result;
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
