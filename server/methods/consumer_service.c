/* The methods for consumers, and for sessions with a name. Each sends one request to the
 * replica. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "server/methods/services.h"
#include "server/call/access.h"
#include "server/call/forward.h"
#include "server/call/unary.h"
#include "wire/consumer.h"

/* ---- Consumers */

bool consumer_is_lost(struct server *s, const struct consumer *consumer) {
    const struct wal *wal = replica_log(s->replica);
    return consumer->is_given_up || wal_skip_control(wal, consumer->next_seq) < wal_first_seq(wal);
}

/* Converts a consumer. This member knows whether its records were dropped. */
static void describe(struct server *s, const struct consumer *consumer, replog_consumer *out) {
    consumer_from_record(consumer, out);
    out->lost = consumer_is_lost(s, consumer);
}

static void changed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    replog_consumer consumer;
    describe(u->s, &reply->consumer, &consumer);
    if (u->consumer.change != CONSUMER_DELETE) consumer_encode_reply(&out, &consumer);
    unary_answer(u, &out);
}

/* keeps_holds, as_of_seq: see struct core_event. */
static void change(struct rpc_call *call, const struct consumer_record *record, bool keeps_holds,
                   uint64_t as_of_seq) {
    struct unary *u = unary_new(call, (struct slice){0}, changed);
    if (!u) return;
    u->consumer = *record;
    unary_ask(u, &(struct core_event){.type = CORE_EV_CONSUMER,
                                      .consumer = {&u->consumer, keeps_holds, as_of_seq}});
}

static void create_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct consumer_record record;
    if (!create_consumer_decode_request(bytes, size_bytes, &record)) {
        server_refuse_request(call, "a consumer needs a name: " NAME_RULES);
        return;
    }
    if (record.consumer.holds) forward_log_call(call, bytes, size_bytes);
    change(call, &record, false, 0);
}

static void commit_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct consumer_record record;
    struct server *s = rpc_call_user(call);
    struct position_origin origin;
    uint64_t own_id = wal_identity(replica_log(s->replica)).cluster_id;
    if (!commit_position_decode_request(bytes, size_bytes, &record, &origin)) {
        server_refuse_request(
            call, "a position needs `name` and `next_seq`, a seq from 1 on: " NAME_RULES);
    } else if (origin.cluster_id && origin.cluster_id != own_id) {
        char text[160];
        (void)snprintf(text, sizeof text,
                       "the position is one in cluster %016" PRIx64
                       ", and this is cluster %016" PRIx64,
                       origin.cluster_id, own_id);
        server_refuse_write(s, call, REPLOG_FAILED_PRECONDITION, text, 0,
                            REPLOG_OUTCOME_NOT_APPLIED);
    } else {
        if (record.change == CONSUMER_SEEK) forward_log_call(call, bytes, size_bytes);
        change(call, &record, !access_owns(s, call, record.consumer.name), origin.as_of_seq);
    }
}

static void delete_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct consumer_record record;
    if (!delete_consumer_decode_request(bytes, size_bytes, &record)) {
        server_refuse_request(call, "name the consumer: " NAME_RULES);
        return;
    }
    forward_log_call(call, bytes, size_bytes);
    change(call, &record, false, 0);
}

const struct rpc_handlers create_consumer_handlers = {.message = create_message};
const struct rpc_handlers commit_position_handlers = {.message = commit_message};
const struct rpc_handlers delete_consumer_handlers = {.message = delete_message};

static void consumers_listed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    const struct consumer *consumer;
    for (size_t i = 0; (consumer = consumer_table_at(reply->read_index.consumers, i)); i++) {
        replog_consumer_v2 one = {.lag = consumer_lag(consumer, reply->read_index.last_data_seq)};
        describe(u->s, consumer, &one.base);
        list_consumers_encode(&out, &one);
    }
    unary_answer(u, &out);
}

static void list_consumers_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    struct unary *u = unary_new(call, (struct slice){0}, consumers_listed);
    if (u && unary_requires(u, NEED_LOG))
        unary_ask(u,
                  &(struct core_event){.type = CORE_EV_READ_INDEX, .read_index.needs_names = true});
}

const struct rpc_handlers list_consumers_handlers = {.message = list_consumers_message};

/* ---- Sessions */

static void session_closed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    struct buffer out = {0};
    if (!unary_is_refused(u, reply)) unary_answer(u, &out);
}

static void close_session_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct close_session_request request;
    if (!close_session_decode_request(bytes, size_bytes, &request)) {
        server_refuse_request(call, "give either `session` or `name`: " NAME_RULES);
        return;
    }
    if (request.name.size_bytes > 0) forward_log_call(call, bytes, size_bytes);
    struct unary *u = unary_new(call, request.name, session_closed);
    if (u)
        unary_ask(u, &(struct core_event){.type = CORE_EV_CLOSE_SESSION,
                                          .close_session = {request.session, u->key}});
}

static void sessions_listed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    struct session_info info;
    for (size_t at = 0;
         session_next_name(reply->read_index.sessions, reply->read_index.commit_seq, &at, &info);) {
        replog_session session = {
            .session = info.session, .last_sequence = info.last_number, .last_seq = info.last_seq};
        memcpy(session.name, info.name.data, info.name.size_bytes);
        list_sessions_encode(&out, &session);
    }
    unary_answer(u, &out);
}

static void list_sessions_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    struct unary *u = unary_new(call, (struct slice){0}, sessions_listed);
    if (u && unary_requires(u, NEED_LOG))
        unary_ask(u,
                  &(struct core_event){.type = CORE_EV_READ_INDEX, .read_index.needs_names = true});
}

const struct rpc_handlers close_session_handlers = {.message = close_session_message};
const struct rpc_handlers list_sessions_handlers = {.message = list_sessions_message};
