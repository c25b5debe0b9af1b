#include "server/methods/reads/read_beginning.h"

#include <inttypes.h>

#include "base/error.h"
#include "server/call/calls.h"
#include "server/methods/services.h"

bool read_needs_index(const struct server *s, const struct read_request *ask) {
    if (ask->local) return false;
    return !ask->follow || ask->from_end || ask->consumer.size_bytes > 0 ||
           ask->log.size_bytes > 0 || ask->from_seq > replica_readable_seq(s->replica) + 1;
}

replog_status read_check_cluster(const struct server *s, const struct read_request *ask,
                                 replog_error *err) {
    uint64_t cluster_id = wal_identity(replica_log(s->replica)).cluster_id;
    if (!ask->cluster_id || !cluster_id || ask->cluster_id == cluster_id) return REPLOG_OK;
    return error_caused(err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_FOREIGN_POSITION,
                        "from_seq is a position in cluster %016" PRIx64
                        ", and this is cluster %016" PRIx64,
                        ask->cluster_id, cluster_id);
}

replog_status read_check_consumer(const char *name, const struct consumer *position,
                                  struct log_bounds bounds, replog_error *err) {
    if (!position->name[0])
        return error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_CONSUMER,
                            "there is no consumer %s: create it first", name);
    if (position->is_shared)
        return error_set(err, REPLOG_FAILED_PRECONDITION, CONSUMER_HAS_NO_POSITION, name);
    if (!consumer_is_lost(bounds, position)) return REPLOG_OK;
    return error_caused(err, REPLOG_OUT_OF_RANGE, REPLOG_CAUSE_TRUNCATED,
                        "consumer %s is lost: it needs seq %" PRIu64
                        ", and records from there on were given up or dropped. Get the state from "
                        "somewhere else, then move the consumer with seek",
                        name, position->next_seq);
}

replog_status read_check_large(const struct read_outlet *o, const struct source_block *b,
                               replog_error *err) {
    uint64_t seq = b->header.timestamp_us < o->ask.since_us
                       ? 0
                       : read_find_large(b->bytes, &b->header, &o->ask, o->next_seq, o->to_seq);
    return seq ? server_lacks_large("offset", b->offset + seq - b->header.first_seq, err)
               : REPLOG_OK;
}

replog_status read_find_kept_time(struct read_source *source, uint64_t since_us,
                                  size_t search_bytes, uint64_t *offset, bool *is_found,
                                  replog_error *err) {
    struct source_block b = {0};
    replog_status status = read_source_open_kept(source, *offset, err);
    for (size_t bytes = 0; !status && !*is_found && bytes < search_bytes &&
                           !(status = read_source_next_kept(source, &b, err)) && !b.is_end;
         bytes += b.header.length) {
        if (b.offset < *offset) continue;
        *is_found = !b.header.timestamp_us || b.header.timestamp_us / 1000 >= since_us / 1000;
        *offset = b.offset + !*is_found;
    }
    if (b.is_end) *offset = max_u64(*offset, source->kept.end_offset);
    read_source_pause(source);
    return status;
}

replog_status read_gather_kept(struct read_source *source, struct read_outlet *o,
                               size_t share_bytes, size_t search_bytes, struct buffer *chunk,
                               replog_error *err) {
    uint64_t *offset = &o->ask.from_offset;
    struct source_block b = {0};
    size_t searched_bytes = 0;
    uint64_t start_offset = log_state_start_offset(&source->log);
    if (*offset < start_offset)
        return error_caused(err, REPLOG_OUT_OF_RANGE, REPLOG_CAUSE_TRUNCATED,
                            "offset %" PRIu64 " lies below the first offset of the log, %" PRIu64,
                            *offset, start_offset);
    replog_status status = read_source_open_kept(source, *offset, err);
    while (!status && chunk->size_bytes < share_bytes && searched_bytes < search_bytes &&
           !(status = read_source_next_kept(source, &b, err)) && !b.is_end) {
        if (b.offset < *offset) continue;
        /* The first reply has only a position. Without one, a reader that resumed would begin
         * again, and not notice that records were deleted meanwhile. */
        if (!o->next_seq) {
            o->next_seq = max_u64(source->kept.seq, 1);
            break;
        }
        const struct block_header one = {.flags = BLOCK_LARGE, .n_records = 1, .first_seq = 1};
        if (read_find_large(b.bytes, &one, &o->ask, 1, 1)) {
            status = server_lacks_large("offset", b.offset, err);
            break;
        }
        o->has_extras |= read_encode_kept(chunk, b.bytes + BLOCK_HEADER_BYTES, b.offset,
                                          b.header.timestamp_us, &o->ask);
        searched_bytes += b.header.length;
        *offset = b.offset + 1;
        o->next_seq = max_u64(o->next_seq, source->kept.seq);
    }
    if (b.is_end) *offset = max_u64(*offset, source->kept.end_offset);
    read_source_pause(source);
    stats_add(&o->s->stats.read_searched_bytes, searched_bytes);
    return status;
}
