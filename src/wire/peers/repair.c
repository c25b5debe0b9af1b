#include "wire/peers/repair.h"

#include "base/protobuf.h"
#include "peer.fields.h"
#include "peer.pb-c.h"
#include "wire/message.h"

void log_encode_request(struct buffer *out, uint64_t from_seq, uint64_t to_seq) {
    MESSAGE_PACK(out, log_request, .from_seq = from_seq, .to_seq = to_seq);
}

bool log_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *from_seq,
                        uint64_t *to_seq) {
    struct unpacked u = {0};
    const Replog__V1__LogRequest *m = MESSAGE_UNPACK(&u, log_request, bytes, size_bytes);
    *from_seq = m->from_seq;
    *to_seq = m->to_seq;
    return message_finish(&u);
}

void blocks_encode_request(struct buffer *out, const struct blocks_request *request) {
    MESSAGE_PACK(out, blocks_request, .cluster_id = request->cluster_id, .log_id = request->log_id,
                 .from_seq = request->from_seq, .to_seq = request->to_seq);
}

bool blocks_decode_request(const uint8_t *bytes, size_t size_bytes,
                           struct blocks_request *request) {
    struct unpacked u = {0};
    const Replog__V1__BlocksRequest *m = MESSAGE_UNPACK(&u, blocks_request, bytes, size_bytes);
    *request = (struct blocks_request){m->cluster_id, m->log_id, m->from_seq, m->to_seq};
    return message_finish(&u);
}

void log_encode_reply(struct buffer *out, struct slice blocks) {
    if (blocks.size_bytes > 0)
        pb_put_bytes(out, PB_LOG_REPLY_BLOCKS, blocks.data, blocks.size_bytes);
}

bool log_decode_reply(const uint8_t *bytes, size_t size_bytes, struct slice *blocks) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    *blocks = (struct slice){0};
    while (pb_next(&r, &f))
        if (f.number == PB_LOG_REPLY_BLOCKS && !pb_get_bytes(&f, blocks)) return false;
    return !r.failed;
}
