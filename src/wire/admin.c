#include "wire/admin.h"

#include "base/protobuf.h"
#include "replog.fields.h"

/* Both replies have a single number, in field 1. */
static bool decode_number(const uint8_t *bytes, size_t size_bytes, uint64_t *value) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    *value = 0;
    _Static_assert((int)PB_INIT_CLUSTER_REPLY_CLUSTER_ID == 1 &&
                       (int)PB_CHANGE_MEMBER_REPLY_CONFIG_SEQ == 1,
                   "field 1");
    while (pb_next(&r, &f))
        if (f.number == 1 && !pb_get_u64(&f, value)) return false;
    return !r.failed;
}

void init_encode_reply(struct buffer *out, uint64_t cluster_id) {
    pb_put_varint(out, PB_INIT_CLUSTER_REPLY_CLUSTER_ID, cluster_id);
}

bool init_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *cluster_id) {
    return decode_number(bytes, size_bytes, cluster_id);
}

void change_encode_request(struct buffer *out, const replog_change *change) {
    pb_put_varint(out, PB_CHANGE_MEMBER_REQUEST_CHANGE, (uint64_t)change->change);
    pb_put_varint(out, PB_CHANGE_MEMBER_REQUEST_ID, change->id);
    pb_put_varint(out, PB_CHANGE_MEMBER_REQUEST_INCARNATION, change->incarnation);
    pb_put_varint(out, PB_CHANGE_MEMBER_REQUEST_CONFIG_SEQ, change->config_seq);
    pb_put_varint(out, PB_CHANGE_MEMBER_REQUEST_LEARNER, change->learner);
}

static bool take_field(const struct pb_field *f, replog_change *change) {
    uint32_t kind;
    switch (f->number) {
    case PB_CHANGE_MEMBER_REQUEST_CHANGE:
        if (!pb_get_u32(f, &kind) || kind > REPLOG_MEMBER_RELEASE) return false;
        change->change = (replog_member_change)kind;
        return true;
    case PB_CHANGE_MEMBER_REQUEST_ID:
        return pb_get_u64(f, &change->id);
    case PB_CHANGE_MEMBER_REQUEST_INCARNATION:
        return pb_get_u64(f, &change->incarnation);
    case PB_CHANGE_MEMBER_REQUEST_CONFIG_SEQ:
        return pb_get_u64(f, &change->config_seq);
    case PB_CHANGE_MEMBER_REQUEST_LEARNER:
        return pb_get_bool(f, &change->learner);
    default:
        return true;
    }
}

bool change_decode_request(const uint8_t *bytes, size_t size_bytes, replog_change *change) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    *change = (replog_change){0};
    while (pb_next(&r, &f))
        if (!take_field(&f, change)) return false;
    return !r.failed;
}

void change_encode_reply(struct buffer *out, uint64_t config_seq) {
    pb_put_varint(out, PB_CHANGE_MEMBER_REPLY_CONFIG_SEQ, config_seq);
}

bool change_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *config_seq) {
    return decode_number(bytes, size_bytes, config_seq);
}

/* ---- Backup */

void backup_encode_request(struct buffer *out, const struct backup_request *request) {
    pb_put_varint(out, PB_BACKUP_REQUEST_FOLLOW, request->follow);
    pb_put_varint(out, PB_BACKUP_REQUEST_FROM_SEQ, request->from_seq);
    pb_put_varint(out, PB_BACKUP_REQUEST_STALE, request->stale);
    pb_put_varint(out, PB_BACKUP_REQUEST_CLUSTER_ID, request->cluster_id);
}

bool backup_decode_request(const uint8_t *bytes, size_t size_bytes,
                           struct backup_request *request) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    bool ok = true;
    *request = (struct backup_request){0};
    while (ok && pb_next(&r, &f)) {
        if (f.number == PB_BACKUP_REQUEST_FOLLOW)
            ok = pb_get_bool(&f, &request->follow);
        else if (f.number == PB_BACKUP_REQUEST_FROM_SEQ)
            ok = pb_get_u64(&f, &request->from_seq);
        else if (f.number == PB_BACKUP_REQUEST_STALE)
            ok = pb_get_bool(&f, &request->stale);
        else if (f.number == PB_BACKUP_REQUEST_CLUSTER_ID)
            ok = pb_get_u64(&f, &request->cluster_id);
    }
    return ok && !r.failed;
}

void backup_encode_reply(struct buffer *out, struct slice blocks) {
    pb_put_bytes(out, PB_BACKUP_REPLY_BLOCKS, blocks.data, blocks.size_bytes);
}

bool backup_decode_reply(const uint8_t *bytes, size_t size_bytes, struct slice *blocks) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    *blocks = (struct slice){0};
    while (pb_next(&r, &f))
        if (f.number == PB_BACKUP_REPLY_BLOCKS && !pb_get_bytes(&f, blocks)) return false;
    return !r.failed;
}

bool log_level_decode_request(const uint8_t *bytes, size_t size_bytes,
                              struct log_level_request *request) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    char name[16] = "";
    bool ok = true;
    request->duration_s = 0;
    while (ok && pb_next(&r, &f)) {
        if (f.number == PB_SET_LOG_LEVEL_REQUEST_LEVEL)
            ok = pb_get_text(&f, name, sizeof name);
        else if (f.number == PB_SET_LOG_LEVEL_REQUEST_DURATION_S)
            ok = pb_get_u64(&f, &request->duration_s);
    }
    if (request->duration_s == 0) request->duration_s = LOG_LEVEL_DEFAULT_S;
    return ok && !r.failed && request->duration_s <= LOG_LEVEL_MAX_S &&
           log_parse_level(name, &request->level);
}
