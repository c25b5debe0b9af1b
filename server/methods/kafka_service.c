/* The methods that pass a request of Kafka's protocol to the leader's port (kafka/tunnel.h):
 * Admin.Kafka, and CreateTopic, which writes that request itself. */
#include "base/error.h"
#include "kafka/errors.h"
#include "kafka/messages.h"
#include "kafka/settings.h"
#include "record/topic_names.h"
#include "server/call/names.h"
#include "server/call/unary.h"
#include "server/methods/services.h"
#include "wire/topics.h"
#include "wire/tunnel.h"

/* Returns false, after ending the call, if this member cannot carry the body. */
static bool can_carry(struct server *s, struct rpc_call *call, const struct buffer *body) {
    struct replica_view view;
    replica_view(s->replica, &view);
    if (body->failed)
        server_refuse_write(s, call, REPLOG_RESOURCE_EXHAUSTED, "out of memory", 0,
                            REPLOG_OUTCOME_NOT_APPLIED);
    else if (view.role != RAFT_LEADER || !s->kafka)
        server_refuse_write(
            s, call, REPLOG_UNAVAILABLE,
            view.bootstrap == WAL_BOOTSTRAPPED
                ? "this member is not the leader"
                : "this member belongs to no cluster yet: 'replog status' has the next step",
            view.leader, REPLOG_OUTCOME_NOT_APPLIED);
    else
        return true;
    return false;
}

static void kafka_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct server *s = rpc_call_user(call);
    struct carried_request request;
    struct buffer body = {0};
    if (!carried_decode_request((struct slice){bytes, size_bytes}, &request, &body))
        server_refuse_request(call, "malformed request");
    else if (can_carry(s, call, &body))
        s->carry(s->kafka, call, &request, (struct slice){body.data, body.size_bytes});
    buffer_free(&body);
}

const struct rpc_handlers kafka_handlers = {.message = kafka_message};

/* ---- CreateTopic. `key` of the call has its request, and `items` the port's refusal. */

enum { CREATE_TOPICS = 19, CREATE_VERSION = 4, ARENA_BYTES = 1 << 20 };

static void answer(struct unary *u, bool is_new) {
    struct buffer out = {0};
    topic_encode_reply(&out, is_new);
    unary_answer(u, &out);
}

/* Fails unless the topic exists, and has the values of the request. */
static replog_status compare(const struct unary *u, const struct log_table *table,
                             replog_error *err) {
    struct topic_request q;
    struct settings present = settings_based_on(&u->s->topic_defaults.settings, 1);
    uint32_t n;
    (void)create_topic_decode_request(u->key, &q);
    if (names_count_partitions(u->s, q.topic, &n, err)) return err->status;
    for (uint32_t i = 0; i < n; i++) {
        const struct named_log *log =
            log_table_find(table, slice_of_text(topics_log_name(q.topic, i).text));
        if (!log)
            return error_set(err, REPLOG_ALREADY_EXISTS, "%.*s: see 'replog topic describe'",
                             (int)u->items.size_bytes, (const char *)u->items.data);
        const struct log_state *s = &log->state;
        settings_add_partition(&present, s->retain_ms, s->retain_bytes, s->no_kv, s->topic);
    }
    settings_add_given(&present, given_list(log_table_find(table, q.topic)->given));
    const char *other = q.n_partitions && q.n_partitions != n ? "number of partitions" : NULL;
    struct settings wanted = present;
    for (size_t i = 0; i < q.n_settings; i++)
        if (settings_edit(&wanted, q.settings[i].name, EDIT_SET, q.settings[i].value, err))
            return err->status;
    for (enum setting i = 0; i < SETTINGS; i++)
        if (wanted.values[i] != present.values[i]) other = setting_rows[i].name;
    if (!other) return REPLOG_OK;
    return error_set(err, REPLOG_ALREADY_EXISTS,
                     "topic %s exists with another %s: change it with 'replog topic set'",
                     topics_log_name(q.topic, 0).text, other);
}

static void indexed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    replog_error err;
    if (unary_is_refused(u, reply)) return;
    if (compare(u, reply->read_index.logs, &err))
        unary_fail(u, &err);
    else
        answer(u, false);
}

static replog_status status_of(enum kafka_error error) {
    if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED) return REPLOG_PERMISSION_DENIED;
    if (error == KAFKA_POLICY_VIOLATION) return REPLOG_FAILED_PRECONDITION;
    if (error == KAFKA_NOT_CONTROLLER || error == KAFKA_TIMED_OUT) return REPLOG_UNAVAILABLE;
    return REPLOG_INVALID_ARGUMENT;
}

static void created(void *user, const replog_error *err, struct slice body) {
    struct unary *u = user;
    struct kafka_arena arena = {.limit_bytes = ARENA_BYTES};
    struct kafka_create_topics_reply reply = {0};
    struct cursor in = {.data = body.data, .size_bytes = body.size_bytes};
    bool has_reply =
        !err->status &&
        kafka_decode(&kafka_create_topics_reply_type, CREATE_VERSION, &in, &arena, &reply) &&
        reply.topics.n == 1;
    enum kafka_error error =
        has_reply ? (enum kafka_error)reply.topics.items->error_code : KAFKA_TIMED_OUT;
    const struct slice text =
        has_reply ? reply.topics.items->error_message : slice_of_text(err->text);
    replog_error why;
    (void)error_set(&why, err->status ? err->status : status_of(error), "%.*s",
                    (int)text.size_bytes, text.data ? (const char *)text.data : "");
    kafka_arena_free(&arena);
    if (error == KAFKA_TOPIC_ALREADY_EXISTS) {
        buffer_printf(&u->items, "%s", why.text);
        if (unary_count_items(u))
            unary_ask(u, &(struct core_event){.type = CORE_EV_READ_INDEX,
                                              .read_index.needs_names = true});
    } else if (error == KAFKA_TIMED_OUT) {
        struct replica_reply lost = {.status = why.status, .error.outcome = REPLOG_OUTCOME_UNKNOWN};
        (void)snprintf(lost.error.text, sizeof lost.error.text, "%.*s",
                       (int)sizeof lost.error.text - 1, why.text);
        (void)unary_is_refused(u, &lost);
    } else if (error) {
        unary_fail(u, &why);
    } else {
        answer(u, true);
    }
}

static void encode_creation(const struct topic_request *q, struct buffer *body) {
    struct kafka_config configs[TOPIC_MAX_GIVEN];
    struct kafka_creatable_topic topic = {q->topic, q->n_partitions ? (int64_t)q->n_partitions : -1,
                                          -1, .configs = {configs, q->n_settings}};
    for (size_t i = 0; i < q->n_settings; i++)
        configs[i] = (struct kafka_config){q->settings[i].name, q->settings[i].value};
    kafka_encode(&kafka_create_topics_request_type, CREATE_VERSION,
                 &(struct kafka_create_topics_request){.topics = {&topic, 1}}, body);
}

static void create_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    const struct slice message = {bytes, size_bytes};
    struct server *s = rpc_call_user(call);
    struct topic_request q;
    struct buffer body = {0};
    replog_error err;
    if (size_bytes > INT16_MAX || !create_topic_decode_request(message, &q) ||
        q.n_partitions > REPLOG_MAX_LOGS) {
        server_refuse_request(call, "malformed request, or too many partitions or settings");
        return;
    }
    if (names_need_level(s, &err)) {
        server_refuse_with(s, call, failure_of_error(&err), 0);
        return;
    }
    encode_creation(&q, &body);
    struct unary *u = can_carry(s, call, &body) ? unary_new(call, message, indexed) : NULL;
    if (u)
        s->carry(
            s->kafka, call,
            &(struct carried_request){CREATE_TOPICS, CREATE_VERSION, .done = created, .user = u},
            (struct slice){body.data, body.size_bytes});
    buffer_free(&body);
}

const struct rpc_handlers create_topic_handlers = {.message = create_message};
