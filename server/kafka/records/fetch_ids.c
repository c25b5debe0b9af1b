#include "server/kafka/records/fetch_ids.h"

#include "server/kafka/connections/request.h"

bool fetch_ids_resolve(struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    bool are_known = true;
    for (size_t i = 0; i < in->topics.n; i++) {
        struct kafka_fetch_topic *topic = &in->topics.items[i];
        const struct topic_log *first =
            r->topics ? topics_find_id(r->topics, topic->topic_id) : NULL;
        if (first) topic->name = request_copy(r, slice_of_text(first->name));
        are_known &= topic->name.data != NULL;
    }
    topics_release(r->topics); /* a fetch may wait long */
    r->topics = NULL;
    return are_known;
}

void fetch_ids_copy(struct request *r, struct partitions list) {
    const struct kafka_fetch_request *in = r->in;
    const struct kafka_fetch_reply *out = r->out;
    struct partition *p = list.items;
    for (size_t i = 0; i < in->topics.n; i++) {
        const struct kafka_fetch_topic *topic = &in->topics.items[i];
        out->responses.items[i].topic_id = topic->topic_id;
        for (size_t k = 0; k < topic->partitions.n; k++) p++->topic_id = topic->topic_id;
    }
}
