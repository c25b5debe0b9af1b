#include "wire/tunnel.h"

#include <errno.h>

#include "replog.pb-c.h"
#include "wire/message.h"

static bool finish(struct unpacked *u, ProtobufCBinaryData bytes, struct buffer *body) {
    if (bytes.len) buffer_append(body, bytes.data, bytes.len);
    if (message_finish(u)) return true;
    body->failed |= errno == ENOMEM;
    return body->failed;
}

void carried_encode_request(struct buffer *out, const struct carried_request *request,
                            struct slice body) {
    MESSAGE_PACK(out, kafka_request, .api_key = request->api_key,
                 .api_version = request->api_version, .ticket = request->ticket,
                 .offset = request->offset, .body = {body.size_bytes, (uint8_t *)body.data});
}

bool carried_decode_request(struct slice message, struct carried_request *request,
                            struct buffer *body) {
    struct unpacked u = {0};
    const Replog__V1__KafkaRequest *m =
        MESSAGE_UNPACK(&u, kafka_request, message.data, message.size_bytes);
    *request = (struct carried_request){m->api_key, m->api_version, m->ticket, .offset = m->offset};
    return finish(&u, m->body, body);
}

void carried_encode_reply(struct buffer *out, const struct carried_reply *reply,
                          struct slice body) {
    MESSAGE_PACK(out, kafka_reply, .ticket = reply->ticket, .done = reply->done,
                 .total = reply->total, .reason = (char *)reply->reason,
                 .warnings = (char *)reply->warnings,
                 .body = {body.size_bytes, (uint8_t *)body.data});
}

bool carried_decode_reply(struct slice message, struct carried_reply *reply, struct buffer *body) {
    struct unpacked u = {0};
    const Replog__V1__KafkaReply *m =
        MESSAGE_UNPACK(&u, kafka_reply, message.data, message.size_bytes);
    *reply = (struct carried_reply){.ticket = m->ticket, .done = m->done, .total = m->total};
    MESSAGE_TEXT(reply->reason, m->reason);
    MESSAGE_TEXT(reply->warnings, m->warnings);
    return finish(&u, m->body, body);
}
