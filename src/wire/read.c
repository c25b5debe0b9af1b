#include "wire/read.h"

#include <inttypes.h>

#include "base/error.h"
#include "replog.fields.h"
#include "record/record_types.h"
#include "wire/consumer.h"
#include "wire/header.h"
#include "wire/request.h"

/* ---- ReadRequest */

void read_encode_request(struct buffer *out, const struct read_request *request) {
    pb_put_varint(out, PB_READ_REQUEST_FROM_SEQ, request->from_seq);
    pb_put_varint(out, PB_READ_REQUEST_TO_SEQ, request->to_seq);
    pb_put_varint(out, PB_READ_REQUEST_FOLLOW, request->follow);
    pb_put_varint(out, PB_READ_REQUEST_MARKERS, request->markers);
    pb_put_varint(out, PB_READ_REQUEST_LOCAL, request->local);
    if (request->consumer.size_bytes)
        pb_put_bytes(out, PB_READ_REQUEST_CONSUMER, request->consumer.data,
                     request->consumer.size_bytes);
    pb_put_varint(out, PB_READ_REQUEST_SINCE_US, request->since_us);
    if (request->key_prefix.size_bytes)
        pb_put_bytes(out, PB_READ_REQUEST_KEY_PREFIX, request->key_prefix.data,
                     request->key_prefix.size_bytes);
    pb_put_varint(out, PB_READ_REQUEST_FROM_END, request->from_end);
    if (request->has_from_offset)
        pb_put_present(out, PB_READ_REQUEST_FROM_OFFSET, request->from_offset);
    if (request->kept || request->omits_kept)
        pb_put_present(out, PB_READ_REQUEST_KEPT, request->kept);
    pb_put_varint(out, PB_READ_REQUEST_LOG_ID, request->log_id);
    pb_put_varint(out, PB_READ_REQUEST_CLUSTER_ID, request->cluster_id);
    request_encode_log(out, request->log);
}

static bool take_request_field(const struct pb_field *f, struct read_request *request) {
    switch (f->number) {
    case PB_READ_REQUEST_FROM_SEQ:
        return pb_get_u64(f, &request->from_seq);
    case PB_READ_REQUEST_TO_SEQ:
        return pb_get_u64(f, &request->to_seq);
    case PB_READ_REQUEST_FOLLOW:
        return pb_get_bool(f, &request->follow);
    case PB_READ_REQUEST_MARKERS:
        return pb_get_bool(f, &request->markers);
    case PB_READ_REQUEST_LOCAL:
        return pb_get_bool(f, &request->local);
    case PB_READ_REQUEST_SINCE_US:
        return pb_get_u64(f, &request->since_us);
    case PB_READ_REQUEST_FROM_END:
        return pb_get_bool(f, &request->from_end);
    case PB_READ_REQUEST_FROM_OFFSET:
        request->has_from_offset = true;
        return pb_get_u64(f, &request->from_offset);
    case PB_READ_REQUEST_KEPT:
        request->omits_kept = f->value == 0;
        return pb_get_bool(f, &request->kept);
    case PB_READ_REQUEST_LOG_ID:
        return pb_get_u64(f, &request->log_id);
    case PB_READ_REQUEST_CLUSTER_ID:
        return pb_get_u64(f, &request->cluster_id);
    case PB_READ_REQUEST_CONSUMER:
        return pb_get_bytes(f, &request->consumer);
    case PB_READ_REQUEST_LOG:
        return pb_get_bytes(f, &request->log);
    case PB_READ_REQUEST_KEY_PREFIX:
        return pb_get_bytes(f, &request->key_prefix);
    default:
        return true; /* unknown field: from a later version */
    }
}

static replog_status check_beginning(const struct read_request *request, replog_error *err) {
    int n = (request->from_seq != 0) + (request->since_us != 0) + request->from_end +
            (request->consumer.size_bytes > 0);
    if (n + request->has_from_offset > 1)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "only one of from_seq, %ssince_us, from_end and consumer can be set",
                         request->has_from_offset ? "from_offset, " : "");
    if (request->has_from_offset && request->log.size_bytes == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the default log has no offsets: name a log, or read from a seq");
    if (request->kept && (n || request->to_seq || request->markers || !request->log.size_bytes))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "kept needs a named log, and excludes from_seq, since_us, from_end, "
                         "consumer, to_seq and markers");
    if (request->consumer.size_bytes > 0 && !name_is_valid(request->consumer))
        return error_set(err, REPLOG_INVALID_ARGUMENT, NAME_RULES);
    return REPLOG_OK;
}

replog_status read_decode_request(const uint8_t *bytes, size_t size_bytes,
                                  struct read_request *request, replog_error *err) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    *request = (struct read_request){0};
    while (pb_next(&r, &f)) {
        if (!take_request_field(&f, request)) {
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "malformed read request: field %u has the wrong type", f.number);
        }
    }
    if (r.failed) return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed read request");
    if (request->to_seq != 0 && request->from_seq > request->to_seq) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "from_seq %" PRIu64 " lies above to_seq %" PRIu64, request->from_seq,
                         request->to_seq);
    }
    if (request->local && request->consumer.size_bytes > 0) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "local and consumer exclude each other: the leader knows the position");
    }
    if (request->key_prefix.size_bytes > REPLOG_MAX_KEY_BYTES) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "key_prefix has %zu bytes, limit %u",
                         request->key_prefix.size_bytes, REPLOG_MAX_KEY_BYTES);
    }
    return check_beginning(request, err);
}

/* ---- ReadReply: encoding */

enum { FIXED64_FIELD_BYTES = 9 }; /* with a field number below 16 */

/* The tags of these fields have two bytes. */
static size_t extras_field_bytes(const struct extras *e) {
    return header_all_bytes(PB_RECORD_HEADERS, e->headers) +
           (e->flags & EXTRA_TIME ? 2 + pb_varint_bytes((uint64_t)e->time_ms) : 0) +
           (e->ttl_ms ? 2 + pb_varint_bytes(e->ttl_ms) : 0) +
           (e->flags & EXTRA_EMPTY_KEY ? 3u : 0u) + (e->flags & EXTRA_NULL_VALUE ? 3u : 0u);
}

static void encode_extras(struct buffer *out, const struct extras *e) {
    header_encode_all(out, PB_RECORD_HEADERS, e->headers);
    if (e->flags & EXTRA_TIME) pb_put_present(out, PB_RECORD_EVENT_TIME_MS, (uint64_t)e->time_ms);
    pb_put_varint(out, PB_RECORD_TTL_MS, e->ttl_ms);
    pb_put_varint(out, PB_RECORD_EMPTY_KEY, (e->flags & EXTRA_EMPTY_KEY) != 0);
    pb_put_varint(out, PB_RECORD_NULL_VALUE, (e->flags & EXTRA_NULL_VALUE) != 0);
}

/* Writes a tag of one byte and a varint. Returns their end. */
static inline uint8_t *write_head(uint8_t *at, unsigned number, enum pb_wire_type type,
                                  uint64_t value) {
    *at++ = (uint8_t)(number << 3 | type);
    for (; value > 0x7f; value >>= 7) *at++ = (uint8_t)(value | 0x80);
    *at++ = (uint8_t)value;
    return at;
}

static inline uint8_t *write_number(uint8_t *at, unsigned number, uint64_t value) {
    return value ? write_head(at, number, PB_VARINT, value) : at;
}

static inline uint8_t *write_bytes(uint8_t *at, unsigned number, const void *data, size_t n) {
    if (n == 0) return at;
    at = write_head(at, number, PB_BYTES, n);
    memcpy(at, data, n);
    return at + n;
}

/* Encodes a PUT, DELETE or COMMIT. Computes the size first, so that no byte is copied twice, and
 * the buffer grows once for a record without extras. */
static void encode_plain(struct buffer *out, const replog_record *r, const struct read_more *more,
                         uint64_t time_us, bool ends_batch) {
    bool has_offset = more && more->offset != UINT64_MAX;
    size_t size_bytes = pb_varint_field_bytes(r->seq) + pb_varint_field_bytes(r->term) +
                        pb_varint_field_bytes((uint64_t)r->op) +
                        pb_bytes_field_bytes(r->key_bytes) + pb_bytes_field_bytes(r->value_bytes) +
                        (time_us ? FIXED64_FIELD_BYTES : 0) + pb_varint_field_bytes(ends_batch) +
                        (has_offset ? 1 + pb_varint_bytes(more->offset) : 0);
    size_t later_bytes = more && more->extras.flags ? extras_field_bytes(&more->extras) : 0;
    uint8_t *at = buffer_extend(out, 1 + pb_varint_bytes(size_bytes + later_bytes) + size_bytes);
    if (!at) return;
    at = write_head(at, PB_READ_REPLY_RECORDS, PB_BYTES, size_bytes + later_bytes);
    at = write_number(at, PB_RECORD_SEQ, r->seq);
    at = write_number(at, PB_RECORD_TERM, r->term);
    at = write_number(at, PB_RECORD_OP, (uint64_t)r->op);
    at = write_bytes(at, PB_RECORD_KEY, r->key, r->key_bytes);
    at = write_bytes(at, PB_RECORD_VALUE, r->value, r->value_bytes);
    if (time_us) {
        *at = PB_RECORD_TIME_US << 3 | PB_FIXED64;
        put_u64(at + 1, time_us);
        at += FIXED64_FIELD_BYTES;
    }
    at = write_number(at, PB_RECORD_ENDS_BATCH, ends_batch);
    if (has_offset) (void)write_head(at, PB_RECORD_OFFSET, PB_VARINT, more->offset);
    if (later_bytes) encode_extras(out, &more->extras);
}

/* A control record, for the column `encode` of record_types.h. */
struct encoding {
    uint64_t seq;
    union record_value value;
};

static void encode_checkpoint(struct buffer *out, const struct encoding *r) {
    pb_put_varint(out, PB_RECORD_SAFE_SEQ, r->value.CHECKPOINT.safe_seq);
    pb_put_varint(out, PB_RECORD_DROP_UPTO, r->value.CHECKPOINT.drop_upto);
}

static void encode_config(struct buffer *out, const struct encoding *r) {
    for (uint32_t i = 0; i < r->value.CONFIG.n_members; i++) {
        const struct config_member *m = &r->value.CONFIG.members[i];
        size_t member = pb_begin(out, PB_RECORD_MEMBERS);
        pb_put_varint(out, PB_MEMBER_ID, m->id);
        pb_put_varint(out, PB_MEMBER_INCARNATION, m->incarnation);
        pb_put_bytes(out, PB_MEMBER_ADDRESS, m->address, strlen(m->address));
        pb_put_varint(out, PB_MEMBER_LEARNER, !config_votes(m));
        pb_end(out, member);
    }
}

static void encode_session(struct buffer *out, const struct encoding *r) {
    const struct session_record *s = &r->value.SESSION;
    pb_put_varint(out, PB_RECORD_SESSION, s->change == SESSION_OPENS ? r->seq : s->session);
    if (s->name.size_bytes > 0)
        pb_put_bytes(out, PB_RECORD_SESSION_NAME, s->name.data, s->name.size_bytes);
}

static void encode_consumer(struct buffer *out, const struct encoding *r) {
    replog_consumer consumer = {0};
    consumer_from_record(&r->value.CONSUMER.consumer, &consumer);
    consumer.lost = r->value.CONSUMER.change == CONSUMER_GIVE_UP;
    consumer.deleted = r->value.CONSUMER.change == CONSUMER_DELETE;
    consumer_encode(out, PB_RECORD_CONSUMER, &consumer);
}

static void encode_rejected(struct buffer *out, const struct encoding *r) {
    pb_put_varint(out, PB_RECORD_ACTUAL_SEQ, r->value.REJECTED.actual_seq);
}

/* Encodes a control record, whose value becomes fields. */
static void encode_control(struct buffer *out, const replog_record *r, uint64_t time_us,
                           bool ends_batch) {
    struct encoding decoded = {.seq = r->seq};
    size_t record = pb_begin(out, PB_READ_REPLY_RECORDS);
    pb_put_varint(out, PB_RECORD_SEQ, r->seq);
    pb_put_varint(out, PB_RECORD_TERM, r->term);
    pb_put_varint(out, PB_RECORD_OP, (uint64_t)r->op);
    bool is_sound = record_decode(r, &decoded.value, NULL) == REPLOG_OK;
#define ENCODE(type, place, value, decode, apply, encode, ...)                                     \
    if (is_sound && r->op == REPLOG_OP_##type) (void)encode(out, &decoded);
    RECORD_TYPES(ENCODE)
    pb_put_fixed64(out, PB_RECORD_TIME_US, time_us);
    pb_put_varint(out, PB_RECORD_ENDS_BATCH, ends_batch);
    pb_end(out, record);
}

static bool is_wanted(const struct read_request *request, const replog_record *r) {
    const struct slice *prefix = &request->key_prefix;
    if (!read_is_plain(r)) return request->markers;
    return r->key_bytes >= prefix->size_bytes &&
           (prefix->size_bytes == 0 || memcmp(r->key, prefix->data, prefix->size_bytes) == 0);
}

void read_encode_record(struct buffer *out, const replog_record *r, const struct read_more *more,
                        uint64_t time_us, bool ends_batch) {
    if (read_is_plain(r) || r->op == REPLOG_OP_COMMIT)
        encode_plain(out, r, more, time_us, ends_batch);
    else
        encode_control(out, r, time_us, ends_batch);
}

void read_encode_of_block(struct buffer *out, const replog_record *r,
                          const struct block_header *header, uint64_t first_offset,
                          bool ends_batch) {
    struct read_more more = {.offset = first_offset + (r->seq - header->first_seq)};
    bool has_more = (header->flags & BLOCK_LOG) && read_is_plain(r);
    if (header->flags & BLOCK_EXTRAS) more.extras = block_extras_of(r);
    read_encode_record(out, r, has_more ? &more : NULL, header->timestamp_us, ends_batch);
}

/* Encodes each record when the next one is found, because the last one ends the batch. */
size_t read_encode_block(struct buffer *out, const uint8_t *block,
                         const struct block_header *header, uint64_t first_offset,
                         const struct read_request *request, uint64_t from_seq, uint64_t to_seq) {
    struct block_walk at = {0};
    replog_record record, last;
    size_t n = 0;
    bool is_cut = false; /* the batch continues after to_seq */
    const bool divides = (header->flags & BLOCK_LARGE) && !request->takes_large;
    struct block_walk begin = {BLOCK_HEADER_BYTES, 0}; /* of the present batch, if it divides */
    bool has_ended = false;
    for (struct block_walk before = begin; !is_cut && block_next(block, header, &at, &record);
         before = at) {
        if (divides && read_is_plain(&record) &&
            (at.offset - begin.offset > REPLOG_MAX_BATCH_BYTES ||
             at.index - begin.index > REPLOG_MAX_BATCH_RECORDS)) {
            begin = before;
            has_ended = true;
        }
        if (record.seq < from_seq || !is_wanted(request, &record)) continue;
        is_cut = record.seq > to_seq;
        if (is_cut) break;
        if (n++ > 0) read_encode_of_block(out, &last, header, first_offset, has_ended);
        has_ended = false;
        last = record;
    }
    if (n > 0) read_encode_of_block(out, &last, header, first_offset, !is_cut);
    return n;
}

uint64_t read_find_large(const uint8_t *block, const struct block_header *header,
                         const struct read_request *request, uint64_t from_seq, uint64_t to_seq) {
    replog_record r;
    if (!(header->flags & BLOCK_LARGE) || request->takes_large) return 0;
    for (struct block_walk at = {0}; block_next(block, header, &at, &r) && r.seq <= to_seq;)
        if (r.seq >= from_seq && r.value_bytes > REPLOG_MAX_VALUE_BYTES && is_wanted(request, &r))
            return r.seq;
    return 0;
}

bool read_encode_kept(struct buffer *out, const uint8_t *record, uint64_t offset, uint64_t time_us,
                      const struct read_request *request) {
    replog_record r = {0};
    (void)block_read_record(record, &r);
    if (!is_wanted(request, &r)) return false;
    const struct read_more more = {offset, block_extras_of(&r)};
    read_encode_record(out, &r, &more, time_us, true);
    return more.extras.flags != 0;
}

void read_encode_kept_note(struct buffer *out, struct read_kept_note note) {
    pb_put_varint(out, PB_READ_REPLY_OMITTED_BEFORE_OFFSET, note.omitted_before_offset);
    pb_put_varint(out, PB_READ_REPLY_NOT_COMPACTED, note.is_not_compacted);
}

void read_encode_has_extras(struct buffer *out) {
    pb_put_varint(out, PB_READ_REPLY_EXTRAS, true);
}

void read_encode_position(struct buffer *out, uint64_t commit_seq, uint64_t next_seq,
                          uint64_t cluster_id) {
    pb_put_varint(out, PB_READ_REPLY_COMMIT_SEQ, commit_seq);
    pb_put_varint(out, PB_READ_REPLY_NEXT_SEQ, next_seq);
    pb_put_varint(out, PB_READ_REPLY_CLUSTER_ID, cluster_id);
}

void read_encode_start(struct buffer *out, uint64_t consumer_as_of_seq,
                       uint64_t truncated_before_us, uint64_t log_id) {
    pb_put_varint(out, PB_READ_REPLY_CONSUMER_AS_OF_SEQ, consumer_as_of_seq);
    pb_put_fixed64(out, PB_READ_REPLY_TRUNCATED_BEFORE_US, truncated_before_us);
    pb_put_varint(out, PB_READ_REPLY_LOG_ID, log_id);
}

/* ---- ReadReply: decoding */

static bool take_bytes(const struct pb_field *f, const void **data, size_t *size_bytes) {
    if (f->wire_type != PB_BYTES) return false;
    *data = f->bytes.data;
    *size_bytes = f->bytes.size_bytes;
    return true;
}

static bool take_flag(const struct pb_field *f, struct read_details *d, unsigned flag) {
    d->flags = (uint8_t)(f->value ? d->flags | flag : d->flags & ~flag);
    return f->wire_type == PB_VARINT;
}

static bool take_detail(const struct pb_field *f, struct read_details *d) {
    struct record_header header;
    switch (f->number) {
    case PB_RECORD_HEADERS:
        d->flags |= EXTRA_HEADERS;
        return ++d->n_headers <= REPLOG_MAX_HEADERS && header_decode(f, &header);
    case PB_RECORD_EVENT_TIME_MS:
        d->flags |= EXTRA_TIME;
        d->time_ms = (int64_t)f->value;
        return f->wire_type == PB_VARINT;
    case PB_RECORD_TTL_MS:
        d->ttl_ms = f->value;
        return take_flag(f, d, EXTRA_TTL);
    case PB_RECORD_EMPTY_KEY:
        return take_flag(f, d, EXTRA_EMPTY_KEY);
    case PB_RECORD_NULL_VALUE:
        return take_flag(f, d, EXTRA_NULL_VALUE);
    default:
        return true; /* members are decoded separately; unknown fields are from a later version */
    }
}

bool read_next_header(struct slice *headers, struct record_header *header) {
    struct pb_reader r = pb_read(headers->data, headers->size_bytes);
    for (struct pb_field f; pb_next(&r, &f);) {
        if (f.number != PB_RECORD_HEADERS) continue;
        *headers = (struct slice){r.data, (size_t)(r.end - r.data)};
        return header_decode(&f, header);
    }
    return false;
}

static bool take_record_field(const struct pb_field *f, struct read_record *record) {
    replog_entry *e = &record->entry;
    switch (f->number) {
    case PB_RECORD_SEQ:
        return pb_get_u64(f, &e->seq);
    case PB_RECORD_TERM:
        return pb_get_u64(f, &e->term);
    case PB_RECORD_OP:
        e->op = (replog_op)f->value;
        return f->wire_type == PB_VARINT;
    case PB_RECORD_KEY:
        return take_bytes(f, &e->key, &e->key_bytes);
    case PB_RECORD_VALUE:
        return take_bytes(f, &e->value, &e->value_bytes);
    case PB_RECORD_SAFE_SEQ:
        return pb_get_u64(f, &e->safe_seq);
    case PB_RECORD_DROP_UPTO:
        return pb_get_u64(f, &e->drop_upto);
    case PB_RECORD_SESSION:
        return pb_get_u64(f, &e->session);
    case PB_RECORD_TIME_US:
        return pb_get_fixed64(f, &e->time_us);
    case PB_RECORD_ENDS_BATCH:
        return pb_get_bool(f, &e->ends_batch);
    case PB_RECORD_ACTUAL_SEQ:
        return pb_get_u64(f, &e->actual_seq);
    case PB_RECORD_SESSION_NAME:
        return take_bytes(f, (const void **)&e->session_name, &e->session_name_bytes);
    case PB_RECORD_CONSUMER:
        e->consumer = &record->consumer;
        return consumer_decode(f, &record->consumer);
    case PB_RECORD_OFFSET:
        record->details.has_offset = true;
        return pb_get_u64(f, &record->details.offset);
    default:
        return take_detail(f, &record->details);
    }
}

static bool decode_record(struct slice bytes, struct read_record *record) {
    struct pb_reader r = pb_read(bytes.data, bytes.size_bytes);
    struct pb_field f;
    replog_entry *e = &record->entry;
    *e = (replog_entry){.key = "", .value = ""};
    record->details = (struct read_details){0};
    record->members = r;
    while (pb_next(&r, &f))
        if (!take_record_field(&f, record)) return false;
    if (record->details.n_headers) record->details.headers = bytes;
    if (e->op == REPLOG_OP_DELETE) {
        e->value = NULL;
        e->value_bytes = 0;
    }
    return !r.failed && (e->seq > 0 || record->details.has_offset); /* a kept record has no seq */
}

bool read_decode_record(struct read_reply *reply, struct read_record *record) {
    struct pb_field f;
    bool ok = true;
    while (ok && pb_next(&reply->at, &f)) {
        if (f.number == PB_READ_REPLY_RECORDS) {
            ok = f.wire_type == PB_BYTES && decode_record(f.bytes, record);
            if (ok) return true;
        } else if (f.number == PB_READ_REPLY_COMMIT_SEQ) {
            ok = pb_get_u64(&f, &reply->commit_seq);
        } else if (f.number == PB_READ_REPLY_NEXT_SEQ) {
            ok = pb_get_u64(&f, &reply->next_seq);
        } else if (f.number == PB_READ_REPLY_CLUSTER_ID) {
            ok = pb_get_u64(&f, &reply->cluster_id);
        } else if (f.number == PB_READ_REPLY_CONSUMER_AS_OF_SEQ) {
            ok = pb_get_u64(&f, &reply->consumer_as_of_seq);
        } else if (f.number == PB_READ_REPLY_TRUNCATED_BEFORE_US) {
            ok = pb_get_fixed64(&f, &reply->truncated_before_us);
        } else if (f.number == PB_READ_REPLY_LOG_ID) {
            ok = pb_get_u64(&f, &reply->log_id);
        } else if (f.number == PB_READ_REPLY_OMITTED_BEFORE_OFFSET) {
            ok = pb_get_u64(&f, &reply->omitted_before_offset);
        } else if (f.number == PB_READ_REPLY_NOT_COMPACTED) {
            ok = pb_get_bool(&f, &reply->is_not_compacted);
        } else if (f.number == PB_READ_REPLY_EXTRAS) {
            ok = pb_get_bool(&f, &reply->has_extras);
        }
    }
    if (!ok) reply->at.failed = true;
    return false;
}

static bool take_member_field(const struct pb_field *f, struct read_member *m) {
    switch (f->number) {
    case PB_MEMBER_ID:
        return pb_get_u64(f, &m->id);
    case PB_MEMBER_INCARNATION:
        return pb_get_u64(f, &m->incarnation);
    case PB_MEMBER_ADDRESS:
        return pb_get_bytes(f, &m->address);
    case PB_MEMBER_LEARNER:
        return pb_get_bool(f, &m->learner);
    default:
        return true; /* unknown field: from a later version */
    }
}

static bool decode_member(struct slice bytes, struct read_member *member) {
    struct pb_reader r = pb_read(bytes.data, bytes.size_bytes);
    struct pb_field f;
    *member = (struct read_member){0};
    while (pb_next(&r, &f))
        if (!take_member_field(&f, member)) return false;
    return !r.failed;
}

bool read_decode_member(struct read_record *record, struct read_member *member) {
    struct pb_field f;
    while (pb_next(&record->members, &f)) {
        if (f.number != PB_RECORD_MEMBERS) continue;
        if (f.wire_type == PB_BYTES && decode_member(f.bytes, member)) return true;
        record->members.failed = true;
    }
    return false;
}

struct read_summary read_decode_summary(struct slice reply) {
    struct pb_reader r = pb_read(reply.data, reply.size_bytes);
    struct pb_field f;
    struct read_summary summary = {0};
    while (pb_next(&r, &f)) {
        if (f.number == PB_READ_REPLY_RECORDS) summary.has_records = true;
        if (f.number == PB_READ_REPLY_NEXT_SEQ) (void)pb_get_u64(&f, &summary.next_seq);
        if (f.number == PB_READ_REPLY_LOG_ID) (void)pb_get_u64(&f, &summary.log_id);
    }
    return summary;
}

/* ---- ReadReply: dividing */

struct read_portion read_first_portion(struct slice records, size_t reply_bytes) {
    const struct read_portion all = {records.size_bytes, 0};
    if (records.size_bytes + READ_POSITION_BYTES <= reply_bytes) return all;
    struct read_reply reply = {.at = pb_read(records.data, records.size_bytes)};
    struct read_portion portion = all;
    struct read_record record;
    bool has_batch = false, has_next = read_decode_record(&reply, &record);
    while (has_next) {
        size_t end = (size_t)(reply.at.data - records.data);
        bool ends_batch = record.entry.ends_batch;
        if (portion.next_seq && end + READ_POSITION_BYTES > reply_bytes) break;
        has_next = read_decode_record(&reply, &record);
        if (has_next && (ends_batch || !has_batch))
            portion = (struct read_portion){end, record.entry.seq};
        has_batch |= ends_batch;
    }
    return portion;
}
