/* Requests for what replog does not have. Tools derive Kafka's version from the offered APIs, so
 * these are offered, and answer as a broker does whose feature is turned off. */
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"

/* Returns `error` to a client with that right to the cluster, and logs the reason. */
static enum kafka_error refuse(struct request *r, enum acl_operation operation,
                               enum kafka_error error, const char *text, struct slice *message) {
    if (rights_need_cluster(r, operation)) return KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    request_log_refusal(r, NULL, text);
    if (message) *message = slice_of_text(text);
    return error;
}

/* ---- Delegation tokens */

static enum kafka_error refuse_token(struct request *r) {
    return refuse(r, ACL_NOTHING,
                  r->c->client.is_anonymous ? KAFKA_DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
                                            : KAFKA_DELEGATION_TOKEN_AUTH_DISABLED,
                  "replog has no delegation tokens: give the program a user", NULL);
}

enum step create_delegation_token_begin(struct request *r) {
    *(struct kafka_create_delegation_token_reply *)r->out =
        (struct kafka_create_delegation_token_reply){refuse_token(r), .issue_timestamp_ms = -1,
                                                     .expiry_timestamp_ms = -1,
                                                     .max_timestamp_ms = -1};
    return STEP_DONE;
}

enum step renew_delegation_token_begin(struct request *r) {
    *(struct kafka_renew_delegation_token_reply *)r->out =
        (struct kafka_renew_delegation_token_reply){refuse_token(r), -1, 0};
    return STEP_DONE;
}

enum step expire_delegation_token_begin(struct request *r) {
    *(struct kafka_expire_delegation_token_reply *)r->out =
        (struct kafka_expire_delegation_token_reply){refuse_token(r), -1, 0};
    return STEP_DONE;
}

enum step describe_delegation_token_begin(struct request *r) {
    ((struct kafka_describe_delegation_token_reply *)r->out)->error_code = refuse_token(r);
    return STEP_DONE;
}

/* ---- Brokers */

enum step alter_replica_log_dirs_begin(struct request *r) {
    const struct kafka_alter_replica_log_dirs_request *in = r->in;
    struct kafka_alter_replica_log_dirs_reply *out = r->out;
    enum kafka_error error =
        refuse(r, ACL_ALTER, KAFKA_LOG_DIR_NOT_FOUND,
               "a member has one directory, and no other one to move to", NULL);
    size_t n = 0;
    for (size_t i = 0; i < in->dirs.n; i++) n += in->dirs.items[i].topics.n;
    if (!KAFKA_FILL(&r->arena, out->results, n)) return STEP_DONE;
    struct kafka_topic_result *next = out->results.items;
    for (const struct kafka_target_dir *dir = in->dirs.items; dir < in->dirs.items + in->dirs.n;
         dir++)
        for (size_t i = 0; i < dir->topics.n; i++, next++) {
            const struct kafka_numbered_topic *t = &dir->topics.items[i];
            next->name = t->name;
            if (!KAFKA_FILL(&r->arena, next->partitions, t->partitions.n)) return STEP_DONE;
            for (size_t k = 0; k < t->partitions.n; k++)
                next->partitions.items[k] =
                    (struct kafka_partition_result){t->partitions.items[k].partition_index, error};
        }
    return STEP_DONE;
}

enum step update_features_begin(struct request *r) {
    struct kafka_update_features_reply *out = r->out;
    out->error_code = refuse(r, ACL_ALTER, KAFKA_INVALID_UPDATE_VERSION,
                             "Kafka's features are fixed, and 'replog upgrade' raises replog's",
                             &out->error_message);
    return STEP_DONE;
}

enum step unregister_broker_begin(struct request *r) {
    struct kafka_unregister_broker_reply *out = r->out;
    out->error_code =
        refuse(r, ACL_ALTER, KAFKA_INVALID_REQUEST,
               "use 'replog member remove', which needs the role admin", &out->error_message);
    return STEP_DONE;
}
