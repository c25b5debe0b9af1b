/* The methods OpenSession, Get, Checkpoint and Truncate, and those of the Admin service. Each sends
 * one request to the replica. Get then also reads the store. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "record/topic_names.h"
#include "replica/peer/inspect.h"
#include "server/methods/services.h"
#include "server/status/health.h"
#include "server/call/scope.h"
#include "server/call/unary.h"
#include "server/topics/get.h"
#include "wire/admin/admin.h"
#include "wire/consumer.h"
#include "wire/unary.h"

/* ---- OpenSession */

static void open_session_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    open_session_encode_reply(
        &out, &(struct open_session_reply){
                  .session = reply->open_session.session,
                  .last_sequence = reply->open_session.last_number,
                  .last_seq = reply->open_session.last_seq,
                  .cluster_id = wal_identity(replica_log(u->s->replica)).cluster_id});
    unary_answer(u, &out);
}

static void open_session_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct slice name;
    if (!open_session_decode_request(bytes, size_bytes, &name)) {
        server_refuse_request(call, NAME_RULES);
        return;
    }
    struct unary *u = unary_new(call, name, open_session_done);
    if (u)
        unary_ask(u, &(struct core_event){.type = CORE_EV_OPEN_SESSION,
                                          .owner = scope_owner(call),
                                          .open_session = u->key});
}

const struct rpc_handlers open_session_handlers = {.message = open_session_message};

/* ---- Get */

static void get_run(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct buffer value = {0}, out = {0};
    struct key_version found;
    replog_error err;
    replog_status st =
        replica_get(u->s->replica, slice_of_text(u->log), u->time_us, u->key, &value, &found, &err);
    if (st == REPLOG_OK && value.size_bytes > REPLOG_MAX_VALUE_BYTES &&
        !server_takes_large(u->call))
        st = server_lacks_large("seq", found.seq, &err);
    if (st != REPLOG_OK) {
        unary_fail(u, &err);
    } else {
        get_encode_reply(&out,
                         &(struct get_reply){
                             u->key, {value.data, value.size_bytes}, found.seq, found.expires_us});
        if (value.failed) out.failed = true;
        unary_answer(u, &out);
    }
    buffer_free(&value);
}

static void get_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    u->time_us = reply->read_index.time_us;
    unary_read_store(u, get_run);
}

static void get_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct get_request get;
    bool valid = get_decode_request(bytes, size_bytes, &get);
    if (!valid || get.key.size_bytes == 0 || get.key.size_bytes > REPLOG_MAX_KEY_BYTES) {
        char text[120];
        (void)snprintf(text, sizeof text,
                       "a get needs a key of 1 to %u bytes; entries with an empty key are not kept",
                       REPLOG_MAX_KEY_BYTES);
        server_refuse_request(call, text);
        return;
    }
    if (topics_split_all(scope_log(call), &(struct slice){0})) {
        topic_get_begin(call, get.key);
        return;
    }
    struct unary *u = unary_new(call, get.key, get_done);
    if (!u || !unary_requires(u, get.stale ? NEED_COPY : NEED_STORE)) return;
    if (get.stale) {
        u->time_us = replica_time_us(u->s->replica);
        unary_read_store(u, get_run);
    } else {
        unary_ask(u, KEYS_INDEX(u->log));
    }
}

const struct rpc_handlers get_handlers = {.message = get_message};

/* ---- Checkpoint */

static void checkpoint_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    checkpoint_encode_reply(
        &out, &(struct checkpoint_reply){reply->checkpoint.seq, reply->checkpoint.safe_seq});
    unary_answer(u, &out);
}

static void checkpoint_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    struct unary *u = unary_new(call, (struct slice){0}, checkpoint_done);
    if (u) unary_ask(u, &(struct core_event){.type = CORE_EV_CHECKPOINT});
}

const struct rpc_handlers checkpoint_handlers = {.message = checkpoint_message};

/* ---- Truncate */

/* Adds the consumers for which the truncation waits, as far as there is room. */
static void add_consumers(replog_truncate_result *result, const struct consumer_table *table,
                          uint64_t upto) {
    const struct consumer *consumer;
    for (size_t i = 0; (consumer = consumer_table_at(table, i)) && result->n_held_by < HOLDERS_MAX;
         i++) {
        if (!consumer_holds_below(consumer, upto)) continue;
        replog_holder *holder = &result->held_by[result->n_held_by++];
        holder->checkpoint_seq = consumer->next_seq - 1;
        memcpy(holder->consumer, consumer->name, sizeof holder->consumer);
    }
}

static void truncate_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    replog_truncate_result result = {.requested = reply->truncate.requested,
                                     .first_seq = reply->truncate.first_seq};
    for (; result.n_held_by < reply->truncate.n_held_by; result.n_held_by++)
        result.held_by[result.n_held_by] =
            inspect_holder(&reply->truncate.held_by[result.n_held_by]);
    add_consumers(&result, reply->truncate.consumers, reply->truncate.wanted_seq);
    truncate_encode_reply(&out, &result);
    unary_answer(u, &out);
}

static void truncate_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    uint64_t upto;
    if (!truncate_decode_request(bytes, size_bytes, &upto) || upto == 0) {
        server_refuse_request(call, "a truncation needs `upto`, a seq from 1 on");
        return;
    }
    struct unary *u = unary_new(call, (struct slice){0}, truncate_done);
    if (!u) return;
    u->change = (struct log_record){.change = LOG_TRUNCATE, .seq = upto};
    if (u->log[0])
        unary_ask(u, &(struct core_event){.type = CORE_EV_LOG,
                                          .log = {.name = u->log, .record = &u->change}});
    else
        unary_ask(u, &(struct core_event){.type = CORE_EV_TRUNCATE, .truncate.upto = upto});
}

const struct rpc_handlers truncate_handlers = {.message = truncate_message};

/* ---- Admin */

static void init_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    init_encode_reply(&out, reply->init.cluster_id);
    unary_answer(u, &out);
}

static void init_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    const struct server *s = rpc_call_user(call);
    if (atomic_load(&replica_stats(s->replica)->has_wal_aside)) {
        rpc_finish(call, REPLOG_FAILED_PRECONDITION,
                   "no cluster was created: this member had one, and has set its WAL aside, which "
                   "does not open. " HEALTH_ASIDE_ADVICE);
        return;
    }
    struct unary *u = unary_new(call, (struct slice){0}, init_done);
    if (u) unary_ask(u, &(struct core_event){.type = CORE_EV_INIT});
}

const struct rpc_handlers init_cluster_handlers = {.message = init_message};

static void change_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    change_encode_reply(&out, reply->change_member.config_seq);
    unary_answer(u, &out);
}

static void change_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    replog_change change;
    if (!change_decode_request(bytes, size_bytes, &change) || !change.change || !change.id) {
        server_refuse_request(call, "a change needs `change` and `id`");
        return;
    }
    struct core_event ev = {.type = CORE_EV_CHANGE_MEMBER,
                            .change_member = {.change = (enum member_change)change.change,
                                              .id = change.id,
                                              .incarnation = change.incarnation,
                                              .config_seq = change.config_seq,
                                              .is_learner = change.learner}};
    struct unary *u = unary_new(call, (struct slice){0}, change_done);
    if (u) unary_ask(u, &ev);
}

const struct rpc_handlers change_member_handlers = {.message = change_message};

static void move_leader_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    struct buffer out = {0};
    if (!unary_is_refused(u, reply)) unary_answer(u, &out);
}

static void move_leader_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    uint64_t id;
    if (!move_leader_decode_request(bytes, size_bytes, &id) || !id) {
        server_refuse_request(call, "give the `id` of the member that should lead");
        return;
    }
    struct unary *u = unary_new(call, (struct slice){0}, move_leader_done);
    if (u) unary_ask(u, &(struct core_event){.type = CORE_EV_MOVE_LEADER, .transfer.id = id});
}

const struct rpc_handlers move_leader_handlers = {.message = move_leader_message};

static void align_time_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    align_time_encode_reply(&out, &reply->align_time);
    unary_answer(u, &out);
}

static void align_time_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct core_event event = {.type = CORE_EV_ALIGN_TIME};
    if (!align_time_decode_request(bytes, size_bytes, &event.align_time)) {
        server_refuse_request(call, "malformed request");
        return;
    }
    struct unary *u = unary_new(call, (struct slice){0}, align_time_done);
    if (u) unary_ask(u, &event);
}

const struct rpc_handlers align_time_handlers = {.message = align_time_message};

static void erase_done(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct buffer out = {0};
    erase_encode_reply(&out, &reply->erase);
    unary_answer(u, &out);
}

static void erase_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct core_event event = {.type = CORE_EV_ERASE};
    if (!erase_decode_request(bytes, size_bytes, &event.erase_seq)) {
        server_refuse_request(call, "malformed request");
        return;
    }
    struct unary *u = unary_new(call, (struct slice){0}, erase_done);
    if (u) unary_ask(u, &event);
}

const struct rpc_handlers erase_handlers = {.message = erase_message};
