/* The method Backup, which every member provides. src/backup/format.h describes the bytes.
 *
 * First the member holds its log, so that no truncation takes records that were not sent yet. Then
 * it sends the log up to a seq S, the store as of S, and the log after S. */
#include <inttypes.h>
#include <stdlib.h>

#include "backup/format.h"
#include "base/clock.h"
#include "base/error.h"
#include "replica/peer/transfer.h"
#include "server/call/calls.h"
#include "server/call/needs.h"
#include "server/methods/services.h"
#include "wire/admin.h"

/* HOLD_LAG_MS: time that a client has for storing what was sent, before the log may drop it. After
 * a broken connection it continues where its file ends. */
enum { MESSAGE_BYTES = 256 << 10, HOLD_LAG_MS = 5000, FIND_END_MS = 5000 };

enum phase {
    AWAITS_HOLD,
    OLD_LOG,      /* up to the end of the log when the backup began */
    AWAITS_STORE, /* until the store is not behind the log that was sent */
    LOG_TO_STORE, /* up to the position of the store */
    ENTRIES,
    NEW_LOG,
    DONE /* all was sent, or is in `bytes` */
};

struct backup;
/* Asks the leader for its last committed record. */
struct end_request {
    struct replica_request request; /* must be the first field */
    struct backup *backup;
};

struct backup {
    struct replica_request request; /* must be the first field */
    struct end_request end_request;
    struct server *s;
    struct rpc_call *call;
    uint64_t hold_id;
    atomic_uint refs;    /* the two requests, and the transfer */
    atomic_bool is_held; /* the request was answered: `base` or `err` are set */
    struct wal_pos base;
    replog_error err;
    atomic_bool knows_end; /* the second request was answered: `end_seq` or `end_err` are set */
    uint64_t end_seq;      /* the backup must have the records up to here */
    replog_error end_err;

    /* only used by the transfer */
    bool follows, continues, needs_end;
    uint64_t from_seq;
    enum phase phase;
    struct wal_reader *reader;
    struct wal_pos pos;       /* end of the log that was sent */
    uint64_t limit_seq;       /* of the current phase */
    uint64_t lag_ms, lag_seq; /* the hold moves to lag_seq HOLD_LAG_MS after lag_ms */
    struct store *store;
    struct store_scan *scan;
    struct seed_sum sum;
    struct buffer bytes; /* of the backup, to be sent from `sent` on */
    size_t sent;
};

static void unref(struct backup *b) {
    if (atomic_fetch_sub(&b->refs, 1) != 1) return;
    wal_reader_close(b->reader);
    if (b->scan) b->store->ops->scan_close(b->scan);
    buffer_free(&b->bytes);
    free(b);
}

static void held(struct replica_request *request, const struct replica_reply *reply) {
    struct backup *b = (struct backup *)(void *)request;
    b->err.status = reply->status;
    if (reply->status == REPLOG_OK)
        b->base = reply->hold.base;
    else
        error_set(&b->err, reply->status, "%s", reply->error.text);
    atomic_store(&b->is_held, true);
    unref(b);
}

static void found_end(struct replica_request *request, const struct replica_reply *reply) {
    struct backup *b = ((struct end_request *)(void *)request)->backup;
    b->end_err.status = reply->status;
    if (reply->status == REPLOG_OK)
        b->end_seq = reply->read_index.seq;
    else
        error_set(&b->end_err, REPLOG_UNAVAILABLE,
                  "this member does not know whether it has all acknowledged records (%.200s). "
                  "--stale accepts what it has",
                  reply->error.text);
    atomic_store(&b->knows_end, true);
    unref(b);
}

/* Asks for the last record that the backup must contain. */
static replog_status ask_for_end(struct backup *b, replog_error *err) {
    struct core_event event = {.type = CORE_EV_READ_INDEX, .read_index.outlasts_lag = true};
    b->end_request = (struct end_request){.request.done = found_end, .backup = b};
    atomic_fetch_add(&b->refs, 1);
    replog_status status = replica_ask(b->s->replica, &b->end_request.request, &event,
                                       clock_mono_ms() + FIND_END_MS, err);
    if (status != REPLOG_OK) unref(b);
    return status;
}

/* ---- Phases. Each function appends some bytes, or enters the next phase. */

static replog_status begin(struct backup *b, replog_error *err) {
    if (b->err.status != REPLOG_OK) {
        *err = b->err;
        return err->status;
    }
    b->limit_seq = replica_readable_seq(b->s->replica);
    if (b->continues && b->from_seq > b->limit_seq + 1) return REPLOG_OK; /* this member lags */
    b->phase = b->continues ? NEW_LOG : OLD_LOG;
    b->pos = b->base;
    if (b->continues) return wal_pos_at(replica_log(b->s->replica), b->from_seq - 1, &b->pos, err);
    struct wal_identity identity = wal_identity(replica_log(b->s->replica));
    backup_put_begin(&b->bytes, identity.cluster_id, clock_wall_us(), b->base,
                     wal_level(replica_log(b->s->replica)));
    return b->needs_end ? ask_for_end(b, err) : REPLOG_OK;
}

/* Adds blocks up to limit_seq. Returns NOT_FOUND if the last one was added before. */
static replog_status add_blocks(struct backup *b, replog_error *err) {
    struct wal *wal = replica_log(b->s->replica);
    replog_status status = b->pos.seq >= b->limit_seq ? REPLOG_NOT_FOUND : REPLOG_OK;
    if (status == REPLOG_OK && !b->reader)
        status = wal_reader_open(wal, b->pos.seq + 1, &b->reader, err);
    while (status == REPLOG_OK && b->bytes.size_bytes < MESSAGE_BYTES) {
        struct block_header h;
        const uint8_t *bytes;
        status = wal_reader_next(b->reader, b->limit_seq, &h, &bytes, err);
        if (status != REPLOG_OK) break;
        buffer_append(&b->bytes, bytes, h.length);
        b->pos = (struct wal_pos){block_last_seq(&h), h.term, h.hash};
    }
    if (status == REPLOG_ABORTED) { /* uncommitted blocks after this one were truncated */
        wal_reader_close(b->reader);
        b->reader = NULL;
        return REPLOG_OK;
    }
    if (status == REPLOG_DATA_LOSS) replica_report_damage(b->s->replica, err->text);
    return status == REPLOG_NOT_FOUND && b->bytes.size_bytes > 0 ? REPLOG_OK : status;
}

static replog_status open_store(struct backup *b, replog_error *err) {
    uint64_t seq = 0;
    b->store = replica_store(b->s->replica);
    if (!b->store)
        return error_set(err, REPLOG_UNAVAILABLE, "the store of this member is not ready");
    replog_status status = b->store->ops->scan_open(b->store, NULL, &b->scan, &seq, err);
    if (status == REPLOG_OK && seq < b->pos.seq) {
        b->store->ops->scan_close(b->scan);
        b->scan = NULL;
        return REPLOG_OK;
    }
    b->limit_seq = seq;
    b->phase = LOG_TO_STORE;
    return status;
}

static replog_status add_entries(struct backup *b, replog_error *err) {
    replog_status status = REPLOG_OK;
    size_t start = backup_begin_entries(&b->bytes);
    while (status == REPLOG_OK && b->bytes.size_bytes < MESSAGE_BYTES) {
        struct store_op entry;
        status = b->store->ops->scan_next(b->scan, &entry, err);
        if (status == REPLOG_OK) seed_add_entry(&b->bytes, &entry, &b->sum);
    }
    backup_end_entries(&b->bytes, start);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(b->s->replica, err->text);
    if (status != REPLOG_NOT_FOUND) return status;
    backup_put_store(&b->bytes, b->pos, b->sum);
    b->store->ops->scan_close(b->scan);
    b->scan = NULL;
    b->phase = NEW_LOG;
    b->limit_seq = replica_readable_seq(b->s->replica);
    return REPLOG_OK;
}

/* Handles that the log was sent up to limit_seq. */
static replog_status end_log(struct backup *b, replog_error *err) {
    bool knows_end = !b->needs_end || atomic_load(&b->knows_end);
    if (b->phase == OLD_LOG) {
        b->phase = AWAITS_STORE;
    } else if (b->phase == LOG_TO_STORE) {
        b->phase = ENTRIES;
    } else if (knows_end && b->end_err.status != REPLOG_OK) {
        *err = b->end_err;
        return err->status;
    } else if (b->follows || !knows_end || b->pos.seq < b->end_seq) {
        b->limit_seq = replica_readable_seq(b->s->replica);
    } else {
        backup_put_end(&b->bytes, b->pos);
        b->phase = DONE;
    }
    return REPLOG_OK;
}

static replog_status advance(struct backup *b, replog_error *err) {
    replog_status status;
    switch (b->phase) {
    case AWAITS_HOLD:
        return atomic_load(&b->is_held) ? begin(b, err) : REPLOG_OK;
    case AWAITS_STORE:
        return open_store(b, err);
    case ENTRIES:
        return add_entries(b, err);
    case OLD_LOG:
    case LOG_TO_STORE:
    case NEW_LOG:
        status = add_blocks(b, err);
        return status == REPLOG_NOT_FOUND ? end_log(b, err) : status;
    case DONE:
        break;
    }
    return REPLOG_OK;
}

/* ---- The transfer */

static void move_hold(struct backup *b) {
    uint64_t now_ms = clock_mono_ms();
    if (now_ms - b->lag_ms < HOLD_LAG_MS) return;
    if (b->lag_seq > 0) replica_move_hold(b->s->replica, b->hold_id, b->lag_seq + 1);
    b->lag_ms = now_ms;
    b->lag_seq = b->pos.seq;
}

/* Returns what a backup needs that has nothing to send. While it copies, it needs only what this
 * member has: an election must not end a long copy. */
static enum need need_for_waiting(const struct backup *b) {
    bool lags = b->continues && b->limit_seq > 0; /* behind the backup that is continued */
    if (b->phase == AWAITS_HOLD) return lags ? NEED_LOG : NEED_COPY;
    if (b->phase == AWAITS_STORE) return b->follows || b->needs_end ? NEED_STORE : NEED_COPY;
    return b->follows || (atomic_load(&b->knows_end) && b->end_seq) ? NEED_LOG : NEED_COPY;
}

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct backup *b = user;
    if (b->sent == b->bytes.size_bytes) {
        buffer_clear(&b->bytes);
        b->sent = 0;
        enum phase before;
        do {
            before = b->phase;
            if (advance(b, err) != REPLOG_OK) return TRANSFER_FAILED;
        } while (b->phase != before && b->bytes.size_bytes == 0 && b->phase != DONE);
        if (b->phase > AWAITS_HOLD) move_hold(b);
        bool waits = b->bytes.size_bytes == 0;
        if (!needs_require(b->s, b->call, waits ? need_for_waiting(b) : NEED_COPY))
            return TRANSFER_PARKS;
        if (waits) return TRANSFER_WAITS;
    }
    size_t left = b->bytes.size_bytes - b->sent, part = left < MESSAGE_BYTES ? left : MESSAGE_BYTES;
    backup_encode_reply(message, (struct slice){b->bytes.data + b->sent, part});
    b->sent += part;
    if (b->bytes.failed) message->failed = true;
    return b->phase == DONE && part == left ? TRANSFER_LAST : TRANSFER_MORE;
}

static void close_backup(void *user, bool is_whole) {
    struct backup *b = user;
    replica_end_hold(b->s->replica, b->hold_id, b->follows && !is_whole);
    unref(b);
}

static void backup_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {.next = next, .close = close_backup};
    struct server *s = rpc_call_user(call);
    struct backup_request request;
    replog_error err;
    rpc_call_set_user(call, NULL);
    if (!backup_decode_request(bytes, size_bytes, &request) ||
        (request.from_seq && !request.follow)) {
        rpc_finish(call, REPLOG_INVALID_ARGUMENT, "malformed request, or from_seq without follow");
        return;
    }
    bool is_behind = !request.stale && replica_lacks(s->replica, NEED_STORE) == AILMENT_BEHIND;
    if (!needs_admit(s, call, is_behind ? NEED_STORE : NEED_COPY)) return;
    uint64_t own_id = wal_identity(replica_log(s->replica)).cluster_id;
    if (request.cluster_id && request.cluster_id != own_id) {
        error_set(&err, REPLOG_FAILED_PRECONDITION,
                  "the backup is of cluster %016" PRIx64 ", and this is cluster %016" PRIx64,
                  request.cluster_id, own_id);
        rpc_finish(call, err.status, err.text);
        return;
    }
    struct backup *b = calloc(1, sizeof *b);
    if (!b) {
        rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    b->request.done = held;
    b->s = s;
    b->call = call;
    b->hold_id = random_u64() | 1;
    b->follows = request.follow;
    b->continues = request.from_seq > 0;
    b->needs_end = !request.follow && !request.stale;
    b->from_seq = request.from_seq;
    atomic_store(&b->refs, 2);
    struct core_event event = {.type = CORE_EV_HOLD,
                               .hold = {.id = b->hold_id, .seq = request.from_seq}};
    replog_status status = server_ask(s, &b->request, &event, call, &err);
    if (status != REPLOG_OK) atomic_store(&b->refs, 1); /* `held` is not called */
    if (status == REPLOG_OK && transfer_start(s->replica, call, &source, b)) return;
    if (status == REPLOG_OK) replica_end_hold(s->replica, b->hold_id, false);
    unref(b);
    rpc_finish(call, status ? status : REPLOG_RESOURCE_EXHAUSTED, status ? err.text : "no memory");
}

const struct rpc_handlers backup_handlers = {
    .message = backup_message, .writable = transfer_writable, .closed = transfer_closed};
