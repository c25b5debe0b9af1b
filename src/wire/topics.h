/* topics.h: the messages of CreateTopic and CountPartitions (proto/replog.proto). Decoders accept
 * any bytes, and return false if the message is malformed. */
#ifndef WIRE_TOPICS_H
#define WIRE_TOPICS_H

#include "base/protobuf.h"

enum { TOPIC_MAX_GIVEN = 128 }; /* settings in one request */
struct topic_request {
    struct slice topic;
    uint32_t n_partitions;
    size_t n_settings;
    struct topic_given {
        struct slice name, value;
    } settings[TOPIC_MAX_GIVEN];
};
void create_topic_encode_request(struct buffer *out, const struct topic_request *request);
/* Points the result into the message. More than TOPIC_MAX_GIVEN settings are malformed. */
bool create_topic_decode_request(struct slice message, struct topic_request *request);

/* Both replies have one number: `created`, or `partitions`. */
void topic_encode_reply(struct buffer *out, uint32_t number);
bool topic_decode_reply(struct slice message, uint32_t *number);

#endif
