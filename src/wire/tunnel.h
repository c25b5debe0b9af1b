/* tunnel.h: the messages of Admin.Kafka (proto/replog.proto), the tunnel for those of Kafka.
 *
 * Decoders accept any bytes and return false if the message is malformed. They append the body to
 * a buffer, and set its `failed` if out of memory. */
#ifndef WIRE_TUNNEL_H
#define WIRE_TUNNEL_H

#include "base/bytes.h"
#include "replog/status.h"

struct carried_request {
    uint32_t api_key, api_version;
    uint64_t ticket, offset;
    /* Within a member: gets the result in place of the call, exactly once, and without a lock.
     * The body is empty after an error. NULL: none. */
    void (*done)(void *user, const replog_error *err, struct slice body);
    void *user;
};
void carried_encode_request(struct buffer *out, const struct carried_request *request,
                            struct slice body);
bool carried_decode_request(struct slice message, struct carried_request *request,
                            struct buffer *body);

enum { TUNNEL_REASON_BYTES = 512, TUNNEL_WARNINGS_BYTES = 2048 };
struct carried_reply {
    uint64_t ticket, done, total;
    char reason[TUNNEL_REASON_BYTES], warnings[TUNNEL_WARNINGS_BYTES];
};
void carried_encode_reply(struct buffer *out, const struct carried_reply *reply, struct slice body);
bool carried_decode_reply(struct slice message, struct carried_reply *reply, struct buffer *body);

#endif
