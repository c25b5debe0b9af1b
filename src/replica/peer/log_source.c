#include "replica/peer/log_source.h"

#include <stdlib.h>

#include "base/error.h"
#include "replica/peer/transfer.h"
#include "wire/peers/repair.h"

enum { MESSAGE_BYTES = 256 << 10 };

struct log_source {
    struct wal *wal;
    struct wal_reader *reader;
    uint64_t next_seq, to_seq;
    struct buffer blocks;
};

/* Fills s->blocks. Returns NOT_FOUND after the last block. */
static replog_status gather(struct log_source *s, replog_error *err) {
    replog_status status = REPLOG_OK;
    buffer_clear(&s->blocks);
    if (!s->reader) status = wal_reader_open(s->wal, s->next_seq, &s->reader, err);
    while (status == REPLOG_OK && s->blocks.size_bytes < MESSAGE_BYTES) {
        struct block_header h;
        const uint8_t *bytes;
        status = wal_reader_next(s->reader, s->to_seq, &h, &bytes, err);
        if (status == REPLOG_OK) buffer_append(&s->blocks, bytes, h.length);
    }
    if (s->blocks.failed) return error_no_memory(err, "blocks of the log");
    /* The blocks before damage are of use, too. The next call finds it again. */
    return status == REPLOG_DATA_LOSS && s->blocks.size_bytes > 0 ? REPLOG_OK : status;
}

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct log_source *s = user;
    replog_status status = gather(s, err);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return TRANSFER_FAILED;
    log_encode_reply(message, (struct slice){s->blocks.data, s->blocks.size_bytes});
    return status == REPLOG_OK ? TRANSFER_MORE : TRANSFER_LAST;
}

static void close_source(void *user, bool is_whole) {
    struct log_source *s = user;
    (void)is_whole;
    wal_reader_close(s->reader);
    buffer_free(&s->blocks);
    free(s);
}

static void log_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {.next = next, .close = close_source};
    struct replica *r = rpc_call_user(call);
    struct log_source *s = calloc(1, sizeof *s);
    rpc_call_set_user(call, NULL);
    if (s && log_decode_request(bytes, size_bytes, &s->next_seq, &s->to_seq) &&
        s->to_seq <= replica_readable_seq(r)) {
        s->wal = replica_log(r);
        if (transfer_start(r, call, &source, s)) return;
    }
    free(s);
    rpc_finish(call, REPLOG_UNAVAILABLE, "this member does not have these records");
}

const struct rpc_handlers log_source_handlers = {
    .message = log_message, .writable = transfer_writable, .closed = transfer_closed};
