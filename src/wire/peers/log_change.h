/* log_change.h: the messages of Peer.ChangeLog (proto/peer.proto).
 *
 * Decoders accept any bytes and return false if the message is malformed. */
#ifndef WIRE_PEERS_LOG_CHANGE_H
#define WIRE_PEERS_LOG_CHANGE_H

#include "record/log_record.h"

struct log_change_request {
    char log[REPLOG_MAX_NAME_BYTES + 1];
    struct log_record record;
};
void log_change_encode_request(struct buffer *out, const struct log_change_request *request);
/* Leaves record.given in the message. */
bool log_change_decode_request(const uint8_t *bytes, size_t size_bytes,
                               struct log_change_request *request);

struct log_change_reply {
    bool is_new, has_records;
};
void log_change_encode_reply(struct buffer *out, struct log_change_reply reply);
bool log_change_decode_reply(const uint8_t *bytes, size_t size_bytes,
                             struct log_change_reply *reply);

#endif
