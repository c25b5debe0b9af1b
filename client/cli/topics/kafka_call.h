/* kafka_call.h: sends administrative requests of Kafka's protocol through gRPC (Admin.Kafka). The
 * handlers of the Kafka port answer them, so the commands have no rules of their own. */
#ifndef CLIENT_CLI_TOPICS_KAFKA_CALL_H
#define CLIENT_CLI_TOPICS_KAFKA_CALL_H

#include "client/cli/common/cli.h"
#include "kafka/errors.h"
#include "kafka/messages.h"

#define KAFKA_CALL_MALFORMED "the leader's reply is malformed"
#define KAFKA_CALL_NO_GROUP  "there is no such group: see 'replog group list'"
#define KAFKA_CALL_RUNNING                                                                         \
    "it has members: stop them, and wait until 'replog group describe' shows the state Empty"

/* The calls about one object. The owner frees `arena`, which has all replies. */
struct kafka_caller {
    replog_client *client;
    uint32_t timeout_ms;     /* for a call without progress; 0: the default */
    const char *kind, *name; /* for errors and progress, such as "topic" and "orders" */
    struct kafka_arena arena;
    bool is_quiet; /* the warnings of the leader are not printed */
    /* If set, a reply may point into a message that replaces this one, which saves two copies. */
    struct blob **message;
    /* Of the last call: */
    replog_error err;
    enum kafka_error code; /* the first error code at any depth of the reply */
    bool was_repeated;     /* an earlier attempt may have taken effect */
};
/* Returns a caller for cli->client. The strings are borrowed. */
struct kafka_caller kafka_caller_of(const struct cli *cli, const char *kind, const char *name);

struct kafka_api {
    uint32_t key, version;
    const struct kafka_type *request, *reply;
};
/* Sends a request, and decodes the reply. Repeats the request after a change of the leader. Prints
 * progress and the leader's warnings. An error code in the reply also fails the call, with a
 * status and the reason in k->err. */
replog_status kafka_call(struct kafka_caller *k, struct kafka_api api, const void *request,
                         void *reply);
/* Sets k->err to a text that begins with the caller's object, and returns `status`. */
replog_status kafka_call_fail(struct kafka_caller *k, replog_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Defines kafka_call_NAME(k, &request, &reply), for an API with API_BY_GRPC. */
#define KAFKA_CALL(name, key, version)                                                             \
    static inline replog_status kafka_call_##name(struct kafka_caller *k,                          \
                                                  const struct kafka_##name##_request *request,    \
                                                  struct kafka_##name##_reply *reply) {            \
        const struct kafka_api api = {key, version, &kafka_##name##_request_type,                  \
                                      &kafka_##name##_reply_type};                                 \
        return kafka_call(k, api, request, reply);                                                 \
    }
KAFKA_CALL(list_offsets, 2, 7)
KAFKA_CALL(metadata, 3, 12)
KAFKA_CALL(offset_commit, 8, 9)
KAFKA_CALL(offset_fetch, 9, 7)
KAFKA_CALL(describe_groups, 15, 5)
KAFKA_CALL(list_groups, 16, 5)
KAFKA_CALL(create_topics, 19, 4)
KAFKA_CALL(delete_topics, 20, 6)
KAFKA_CALL(init_producer_id, 22, 5)
KAFKA_CALL(describe_acls, 29, 3)
KAFKA_CALL(create_acls, 30, 3)
KAFKA_CALL(delete_acls, 31, 3)
KAFKA_CALL(describe_configs, 32, 4)
KAFKA_CALL(create_partitions, 37, 3)
KAFKA_CALL(delete_groups, 42, 2)
KAFKA_CALL(incremental_alter_configs, 44, 1)
KAFKA_CALL(offset_delete, 47, 0)
KAFKA_CALL(describe_client_quotas, 48, 1)
KAFKA_CALL(alter_client_quotas, 49, 1)
KAFKA_CALL(describe_user_scram_credentials, 50, 0)
KAFKA_CALL(alter_user_scram_credentials, 51, 0)
KAFKA_CALL(describe_transactions, 65, 0)
KAFKA_CALL(list_transactions, 66, 1)
KAFKA_CALL(share_group_describe, 77, 1)
KAFKA_CALL(describe_share_group_offsets, 90, 1)
KAFKA_CALL(alter_share_group_offsets, 91, 0)
KAFKA_CALL(delete_share_group_offsets, 92, 0)
KAFKA_CALL(check_access, 30000, 0)
KAFKA_CALL(confirm_access, 30001, 0)

#endif
