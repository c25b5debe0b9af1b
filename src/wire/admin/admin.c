#include "wire/admin/admin.h"

#include "base/protobuf.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "wire/message.h"

void init_encode_reply(struct buffer *out, uint64_t cluster_id) {
    MESSAGE_PACK(out, init_cluster_reply, .cluster_id = cluster_id);
}

bool init_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *cluster_id) {
    struct unpacked u = {0};
    const Replog__V1__InitClusterReply *m =
        MESSAGE_UNPACK(&u, init_cluster_reply, bytes, size_bytes);
    *cluster_id = m->cluster_id;
    return message_finish(&u);
}

void change_encode_request(struct buffer *out, const replog_change *change) {
    MESSAGE_PACK(out, change_member_request, .change = (Replog__V1__MemberChange)change->change,
                 .id = change->id, .incarnation = change->incarnation,
                 .config_seq = change->config_seq, .learner = change->learner);
}

bool change_decode_request(const uint8_t *bytes, size_t size_bytes, replog_change *change) {
    struct unpacked u = {0};
    const Replog__V1__ChangeMemberRequest *m =
        MESSAGE_UNPACK(&u, change_member_request, bytes, size_bytes);
    *change = (replog_change){.change = (replog_member_change)m->change,
                              .id = m->id,
                              .incarnation = m->incarnation,
                              .config_seq = m->config_seq,
                              .learner = m->learner};
    return message_finish(&u);
}

void move_leader_encode_request(struct buffer *out, uint64_t id) {
    MESSAGE_PACK(out, move_leader_request, .id = id);
}

bool move_leader_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *id) {
    struct unpacked u = {0};
    *id = MESSAGE_UNPACK(&u, move_leader_request, bytes, size_bytes)->id;
    return message_finish(&u);
}

void change_encode_reply(struct buffer *out, uint64_t config_seq) {
    MESSAGE_PACK(out, change_member_reply, .config_seq = config_seq);
}

bool change_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *config_seq) {
    struct unpacked u = {0};
    const Replog__V1__ChangeMemberReply *m =
        MESSAGE_UNPACK(&u, change_member_reply, bytes, size_bytes);
    *config_seq = m->config_seq;
    return message_finish(&u);
}

/* ---- Backup */

void backup_encode_request(struct buffer *out, const struct backup_request *request) {
    MESSAGE_PACK(out, backup_request, .follow = request->follow, .from_seq = request->from_seq,
                 .stale = request->stale, .cluster_id = request->cluster_id);
}

bool backup_decode_request(const uint8_t *bytes, size_t size_bytes,
                           struct backup_request *request) {
    struct unpacked u = {0};
    const Replog__V1__BackupRequest *m = MESSAGE_UNPACK(&u, backup_request, bytes, size_bytes);
    *request = (struct backup_request){m->follow, m->stale, m->from_seq, m->cluster_id};
    return message_finish(&u);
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
    struct unpacked u = {0};
    const Replog__V1__SetLogLevelRequest *m =
        MESSAGE_UNPACK(&u, set_log_level_request, bytes, size_bytes);
    bool is_known = log_parse_level(m->level, &request->level);
    request->duration_s = m->duration_s ? m->duration_s : LOG_LEVEL_DEFAULT_S;
    return message_finish(&u) && is_known && request->duration_s <= LOG_LEVEL_MAX_S;
}
