/* admin.h: the messages of the service Admin (proto/replog.proto). InitClusterRequest has no
 * fields.
 *
 * Decoders accept any bytes and return false if the message is malformed. */
#ifndef WIRE_ADMIN_ADMIN_H
#define WIRE_ADMIN_ADMIN_H

#include "base/bytes.h"
#include "base/logger.h"
#include "replog/client.h"

void init_encode_reply(struct buffer *out, uint64_t cluster_id);
bool init_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *cluster_id);

void change_encode_request(struct buffer *out, const replog_change *change);
bool change_decode_request(const uint8_t *bytes, size_t size_bytes, replog_change *change);
void change_encode_reply(struct buffer *out, uint64_t config_seq);
bool change_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *config_seq);

void move_leader_encode_request(struct buffer *out, uint64_t id);
bool move_leader_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *id);

struct backup_request {
    bool follow, stale;
    uint64_t from_seq, cluster_id;
};
void backup_encode_request(struct buffer *out, const struct backup_request *request);
bool backup_decode_request(const uint8_t *bytes, size_t size_bytes, struct backup_request *request);
void backup_encode_reply(struct buffer *out, struct slice blocks);
bool backup_decode_reply(const uint8_t *bytes, size_t size_bytes, struct slice *blocks);

enum { LOG_LEVEL_DEFAULT_S = 600, LOG_LEVEL_MAX_S = 86400 };
struct log_level_request {
    enum log_level level;
    uint64_t duration_s;
};
/* Returns false for an unknown level and for a duration above the limit, too. */
bool log_level_decode_request(const uint8_t *bytes, size_t size_bytes,
                              struct log_level_request *request);

#endif
