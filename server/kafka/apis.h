/* apis.h: the requests that the port serves. */
#ifndef SERVER_KAFKA_APIS_H
#define SERVER_KAFKA_APIS_H

#include "server/kafka/connections/state.h"

/* Return NULL if there is no such API. */
const struct api *apis_at(size_t i);
const struct api *apis_find(int64_t key, size_t *i);

step_fn api_versions_begin;
/* Returns true if tagged fields follow the correlation id of a reply. */
static inline bool apis_reply_has_tags(const struct api *api, int version) {
    return kafka_is_flexible(api->reply, version) && api->begin != api_versions_begin;
}

#endif
