#include "server/kafka/apis.h"

#include "server/kafka/request.h"

#define API(name, key, version, flags, message)                                                    \
    {                                                                                              \
        name, key, version, flags, &kafka_##message##_request_type, &kafka_##message##_reply_type, \
            message##_begin                                                                        \
    }

/* Each is offered from version 0, also if its oldest versions are refused: librdkafka derives from
 * these whether it may compress. */
static const struct api apis[] = {
    API("Produce", 0, 8, API_OVERLAPS, produce),
    API("Fetch", 1, 11, API_READS_STORE, fetch),
    API("ListOffsets", 2, 5, API_READS_STORE, list_offsets),
    API("Metadata", 3, 8, 0, metadata),
    API("OffsetCommit", 8, 7, 0, offset_commit),
    API("OffsetFetch", 9, 5, 0, offset_fetch),
    API("FindCoordinator", 10, 2, 0, find_coordinator),
    API("JoinGroup", 11, 5, 0, join_group),
    API("Heartbeat", 12, 3, 0, heartbeat),
    API("LeaveGroup", 13, 3, 0, leave_group),
    API("SyncGroup", 14, 3, 0, sync_group),
    API("DescribeGroups", 15, 4, 0, describe_groups),
    API("ListGroups", 16, 2, 0, list_groups),
    API("SaslHandshake", 17, 1, API_PUBLIC, sasl_handshake),
    API("ApiVersions", 18, 2, API_PUBLIC, api_versions),
    API("CreateTopics", 19, 4, 0, create_topics),
    API("DeleteTopics", 20, 3, 0, delete_topics),
    API("DeleteRecords", 21, 1, API_READS_STORE, delete_records),
    API("InitProducerId", 22, 1, 0, init_producer_id),
    API("DescribeConfigs", 32, 2, 0, describe_configs),
    API("AlterConfigs", 33, 1, 0, alter_configs),
    API("SaslAuthenticate", 36, 1, API_PUBLIC, sasl_authenticate),
    API("CreatePartitions", 37, 1, 0, create_partitions),
    API("DeleteGroups", 42, 1, 0, delete_groups),
    {"IncrementalAlterConfigs", 44, 0, 0, &kafka_edit_configs_request_type,
     &kafka_alter_configs_reply_type, edit_configs_begin},
    API("OffsetDelete", 47, 0, 0, offset_delete),
};
enum { N_APIS = sizeof apis / sizeof apis[0] };
_Static_assert(+N_APIS <= +PORT_MAX_APIS, "raise PORT_MAX_APIS");

const struct api *apis_at(size_t i) {
    return i < N_APIS ? &apis[i] : NULL;
}

const struct api *apis_find(int64_t key, size_t *i) {
    for (*i = 0; *i < N_APIS; ++*i)
        if (apis[*i].key == key) return &apis[*i];
    return NULL;
}

/* A client that has asked in a later version reads this reply in version 0, and asks again. */
enum step api_versions_begin(struct request *r) {
    struct kafka_api_versions_reply *out = r->out;
    if (r->header.version != r->version) out->error = KAFKA_UNSUPPORTED_VERSION;
    if (!KAFKA_FILL(&r->arena, out->apis, N_APIS)) return STEP_DONE;
    for (size_t i = 0; i < N_APIS; i++)
        out->apis.items[i] = (struct kafka_api_range){apis[i].key, 0, apis[i].highest_version};
    return STEP_DONE;
}
