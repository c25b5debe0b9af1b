/* upgrade.h: the messages of Admin.Upgrade (proto/replog.proto).
 *
 * Decoders accept any bytes and return false if the message is malformed. */
#ifndef WIRE_ADMIN_UPGRADE_H
#define WIRE_ADMIN_UPGRADE_H

#include "base/bytes.h"

struct upgrade_request {
    bool is_dry_run, accepts_compaction;
    uint32_t level;
};
void upgrade_encode_request(struct buffer *out, struct upgrade_request request);
bool upgrade_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct upgrade_request *request);

enum { UPGRADE_MAX_FEATURES = 64 };
struct upgrade_reply {
    uint32_t previous_level, level, n_features;
    char member_version[24], backup_version[24];
    char features[UPGRADE_MAX_FEATURES][128];
};
void upgrade_encode_reply(struct buffer *out, const struct upgrade_reply *reply);
bool upgrade_decode_reply(const uint8_t *bytes, size_t size_bytes, struct upgrade_reply *reply);

#endif
