/* Encodes and reads the entries of the store that describe the archive. */
#include "state/entries/archived.h"

#include "base/error.h"

enum { STATE = ARCHIVED_STATE, PIECES = ARCHIVED_PIECES, GARBAGE = 'x' };

// clang-format off
#define PIECE_NUMBERS(X) X(object.id) X(object.hash) X(log_id) X(offset) \
    X(before.data_seq) X(before.bytes) X(before.records) \
    X(piece.first_seq) X(piece.last_seq) X(piece.last_us) X(piece.hash) \
    X(piece.part.data_seq) X(piece.part.bytes) X(piece.part.records)
#define STATE_NUMBERS(X) X(cluster_id) X(marker) X(keep_ms) X(planned_id) X(checked_seq) X(n_faults)
// clang-format on
#define PUT(field) buffer_u64(value, from->field);
#define GET(field) to->field = cursor_u64(&at);

static void put_key(struct buffer *out, uint8_t kind, uint64_t id) {
    buffer_u8(out, kind);
    buffer_u64(out, __builtin_bswap64(id));
}

static void put_piece_key(struct buffer *out, uint64_t log_id, uint64_t seq) {
    put_key(out, PIECES, log_id);
    buffer_u64(out, __builtin_bswap64(seq));
}

/* ---- Changes */

void archived_put_state(struct store_batch *b, const struct archive_state *from) {
    buffer_u8(store_batch_key(b, STORE_LOG_PUT, 0), STATE);
    struct buffer *value = store_batch_value(b);
    STATE_NUMBERS(PUT)
    for (unsigned i = 0; i < from->n_inherited; i++) PUT(inherited[i])
}

void archived_add(struct store_batch *b, const struct archive_record *r, struct log_mark before) {
    struct archived_piece p = {.object = r->add.object, .log_id = r->add.log_id, .before = before};
    const struct archived_piece *from = &p;
    for (size_t i = 0; i < r->n; i++) {
        p.piece = r->pieces[i];
        put_piece_key(store_batch_key(b, STORE_LOG_PUT, 0), p.log_id, p.piece.last_seq);
        struct buffer *value = store_batch_value(b);
        PIECE_NUMBERS(PUT)
        p.offset += p.piece.part.bytes;
        log_mark_add(&p.before, p.piece.part);
    }
    if (r->n > 0) archived_delete_garbage(b, p.object);
}

void archived_put_garbage(struct store_batch *b, struct archive_object object, uint64_t seq) {
    put_key(store_batch_key(b, STORE_LOG_PUT, seq), GARBAGE, object.id);
    buffer_u64(store_batch_value(b), object.hash);
}

void archived_delete_garbage(struct store_batch *b, struct archive_object object) {
    put_key(store_batch_key(b, STORE_LOG_DELETE, 0), GARBAGE, object.id);
}

void archived_delete_pieces(struct store_batch *b, const struct archive_range *range) {
    put_piece_key(store_batch_key(b, STORE_LOG_DELETE_RANGE, 0), range->log_id, range->first_seq);
    put_piece_key(store_batch_value(b), range->log_id, range->last_seq + 1);
}

/* ---- Reads */

static replog_status finish(const struct cursor *at, replog_error *err) {
    if (!at->failed && at->offset == at->size_bytes) return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS, "an entry of the archive in the store is malformed");
}

replog_status archived_get_state(struct store *store, struct archive_state *to, replog_error *err) {
    const uint8_t key = STATE;
    struct buffer value = {0};
    uint64_t seq;
    *to = (struct archive_state){0};
    replog_status status = store->ops->get_log(store, (struct slice){&key, 1}, &value, &seq, err);
    if (status == REPLOG_OK) {
        struct cursor at = {.data = value.data, .size_bytes = value.size_bytes};
        STATE_NUMBERS(GET)
        while (!at.failed && at.offset < at.size_bytes && to->n_inherited < ARCHIVE_MAX_INHERITED)
            GET(inherited[to->n_inherited++])
        status = finish(&at, err);
    }
    buffer_free(&value);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Opens a scan up to the end of the entries of that kind, and frees `from`. */
static replog_status open_at(struct archived_cursor *c, struct store *store, uint8_t kind,
                             struct buffer *from, replog_error *err) {
    const uint8_t end = (uint8_t)(kind + 1);
    struct store_range range = {{from->data, from->size_bytes}, {&end, 1}, .is_of_logs = true};
    *c = (struct archived_cursor){.store = store};
    replog_status status =
        from->failed ? error_no_memory(err, "a scan of the store")
                     : store->ops->scan_open(store, &range, &c->scan, &c->applied_seq, err);
    buffer_free(from);
    return status;
}

replog_status archived_open(struct archived_cursor *c, struct store *store, uint64_t log_id,
                            uint64_t seq, replog_error *err) {
    struct buffer from = {0};
    put_piece_key(&from, log_id, seq);
    return open_at(c, store, PIECES, &from, err);
}

replog_status archived_decode_piece(const struct store_op *entry, struct archived_piece *to,
                                    replog_error *err) {
    struct cursor at = {.data = entry->value.data, .size_bytes = entry->value.size_bytes};
    PIECE_NUMBERS(GET)
    return finish(&at, err);
}

replog_status archived_next(struct archived_cursor *c, struct archived_piece *to,
                            replog_error *err) {
    struct store_op entry;
    replog_status status = c->store->ops->scan_next(c->scan, &entry, err);
    return status ? status : archived_decode_piece(&entry, to, err);
}

void archived_close(struct archived_cursor *c) {
    if (c->scan) c->store->ops->scan_close(c->scan);
    c->scan = NULL;
}

replog_status archived_find(struct store *store, uint64_t log_id, uint64_t seq,
                            struct archived_piece *piece, replog_error *err) {
    struct archived_cursor c;
    replog_status status = archived_open(&c, store, log_id, seq, err);
    if (status == REPLOG_OK) status = archived_next(&c, piece, err);
    archived_close(&c);
    return status == REPLOG_OK && piece->log_id != log_id ? REPLOG_NOT_FOUND : status;
}

replog_status archived_find_object(struct store *store, uint64_t log_id, uint64_t seq,
                                   struct archive_range *range, replog_error *err) {
    struct archived_cursor c;
    struct archived_piece p = {0};
    replog_status status = archived_open(&c, store, log_id, seq, err);
    if (status == REPLOG_OK) status = archived_next(&c, &p, err);
    bool is_found = status == REPLOG_OK;
    *range = (struct archive_range){p.object, p.log_id, p.piece.first_seq, p.piece.last_seq};
    while (status == REPLOG_OK && p.object.id == range->object.id) {
        range->last_seq = p.piece.last_seq;
        status = archived_next(&c, &p, err);
    }
    archived_close(&c);
    return is_found && status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status decode_garbage(const struct store_op *entry, struct archive_object *object,
                                    replog_error *err) {
    struct cursor key = {.data = entry->key.data, .size_bytes = entry->key.size_bytes, .offset = 1};
    struct cursor value = {.data = entry->value.data, .size_bytes = entry->value.size_bytes};
    *object = (struct archive_object){__builtin_bswap64(cursor_u64(&key)), cursor_u64(&value)};
    return finish(key.failed ? &key : &value, err);
}

replog_status archived_find_retired(struct store *store, uint64_t from_id, uint64_t after_seq,
                                    struct archive_object *object, replog_error *err) {
    struct archived_cursor c = {0};
    struct buffer from = {0};
    struct store_op entry;
    put_key(&from, GARBAGE, from_id);
    replog_status status = open_at(&c, store, GARBAGE, &from, err);
    while (!status && (status = store->ops->scan_next(c.scan, &entry, err)) == REPLOG_OK) {
        status = decode_garbage(&entry, object, err);
        if (entry.seq > after_seq && entry.seq != object->id)
            break; /* a seq equal to the id is that of the PLAN */
    }
    archived_close(&c);
    return status;
}

replog_status archived_get_garbage(struct store *store, uint64_t id, replog_error *err) {
    struct buffer key = {0};
    uint64_t seq;
    put_key(&key, GARBAGE, id);
    replog_status status =
        key.failed
            ? error_no_memory(err, "a key")
            : store->ops->get_log(store, (struct slice){key.data, key.size_bytes}, NULL, &seq, err);
    buffer_free(&key);
    return status;
}

/* Reads the state of the archive before the scan. Only the objects of open PLANs can still be
 * added. For any earlier object, the later scan shows reliably whether it was added. */
replog_status archived_find_garbage(struct store *store, uint64_t from_id, uint64_t upto_seq,
                                    struct archive_record *forget, replog_error *err) {
    struct archived_cursor c = {0};
    struct archive_state state;
    struct buffer from = {0};
    struct store_op entry;
    *forget = (struct archive_record){.change = ARCHIVE_FORGET};
    upto_seq = min_u64(upto_seq, store->ops->applied(store));
    replog_status status = archived_get_state(store, &state, err);
    if (status != REPLOG_OK) return status;
    put_key(&from, GARBAGE, from_id);
    status = open_at(&c, store, GARBAGE, &from, err);
    while (status == REPLOG_OK && forget->n < ARCHIVE_MAX_ITEMS &&
           (status = store->ops->scan_next(c.scan, &entry, err)) == REPLOG_OK) {
        struct archive_object object;
        status = decode_garbage(&entry, &object, err);
        bool is_open = state.planned_id && object.id >= state.planned_id;
        if (entry.seq <= upto_seq && !is_open) forget->forgotten[forget->n++] = object;
    }
    archived_close(&c);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}
