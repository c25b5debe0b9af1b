#include "wire/admin/upgrade.h"

#include "replog.pb-c.h"
#include "wire/message.h"

void upgrade_encode_request(struct buffer *out, struct upgrade_request request) {
    MESSAGE_PACK(out, upgrade_request, .dry_run = request.is_dry_run, .level = request.level,
                 .accept_compaction = request.accepts_compaction);
}

bool upgrade_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct upgrade_request *request) {
    struct unpacked u = {0};
    const Replog__V1__UpgradeRequest *m = MESSAGE_UNPACK(&u, upgrade_request, bytes, size_bytes);
    *request = (struct upgrade_request){m->dry_run, m->accept_compaction, m->level};
    return message_finish(&u);
}

void upgrade_encode_reply(struct buffer *out, const struct upgrade_reply *reply) {
    char *features[UPGRADE_MAX_FEATURES];
    for (uint32_t i = 0; i < reply->n_features; i++) features[i] = (char *)reply->features[i];
    MESSAGE_PACK(out, upgrade_reply, .previous_level = reply->previous_level, .level = reply->level,
                 .member_version = (char *)reply->member_version,
                 .backup_version = (char *)reply->backup_version, .features = features,
                 .n_features = reply->n_features);
}

bool upgrade_decode_reply(const uint8_t *bytes, size_t size_bytes, struct upgrade_reply *reply) {
    struct unpacked u = {0};
    const Replog__V1__UpgradeReply *m = MESSAGE_UNPACK(&u, upgrade_reply, bytes, size_bytes);
    reply->previous_level = m->previous_level;
    reply->level = m->level;
    MESSAGE_TEXT(reply->member_version, m->member_version);
    MESSAGE_TEXT(reply->backup_version, m->backup_version);
    reply->n_features = MESSAGE_FIT(reply->features, m->n_features);
    for (uint32_t i = 0; i < reply->n_features; i++)
        MESSAGE_TEXT(reply->features[i], m->features[i]);
    return message_finish(&u);
}
