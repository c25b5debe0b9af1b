/* The method GetMany, which every member provides. Like Get, it first waits until the store has all
 * acknowledged records. */
#include "base/error.h"
#include "server/call/unary.h"
#include "server/methods/services.h"
#include "state/entries/keys.h"
#include "wire/get_many.h"
#include "wire/request.h"

/* A call with more keys waits among the long reads, so that it does not delay single gets. */
enum { FEW_KEYS = 256, FEW_BYTES = REPLOG_MAX_KEY_BYTES };

struct progress {
    struct rpc_call *call;
    unsigned limit_bytes; /* of the values; a large one raises it */
    struct pb_reader keys;
    struct key_filter filter;
    struct buffer reply;
    size_t n_keys, n_expiries, value_bytes;
};

static bool next_key(void *user, struct slice *key) {
    struct progress *p = user;
    return get_many_next_key(&p->keys, key);
}

static replog_status take_value(void *user, struct slice value, uint64_t seq, replog_error *err) {
    struct progress *p = user;
    const struct key_version key = key_filter_apply(&p->filter, seq, &value);
    p->n_keys++;
    p->value_bytes += value.size_bytes;
    if (value.size_bytes > REPLOG_MAX_VALUE_BYTES) {
        if (!server_takes_large(p->call)) return server_lacks_large("seq", key.seq, err);
        p->limit_bytes = REPLOG_MAX_LARGE_BATCH_BYTES;
    }
    if (p->value_bytes > p->limit_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the values of the first %zu keys have %zu bytes, limit %u: ask for fewer "
                         "keys, or use a scan",
                         p->n_keys, p->value_bytes, p->limit_bytes);
    get_many_encode_value(&p->reply, value, key.seq);
    for (; key.expires_us && p->n_expiries < p->n_keys; p->n_expiries++)
        get_many_encode_expiry(&p->reply, p->n_expiries + 1 == p->n_keys ? key.expires_us : 0);
    return REPLOG_OK;
}

static void read_values(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct progress p = {.call = u->call,
                         .limit_bytes = REPLOG_MAX_GET_BYTES,
                         .keys = u->items.size_bytes ? pb_read(u->items.data, u->items.size_bytes)
                                                     : pb_read(u->key.data, u->key.size_bytes),
                         .filter.now_us = u->time_us};
    const struct store_lookup lookup = {.next = next_key, .take = take_value, .user = &p};
    struct store *store;
    uint64_t as_of_seq = 0;
    replog_error err;
    replog_status status = replica_find_store(u->s->replica, &store, &err);
    if (status == REPLOG_OK)
        status = keys_get_many(store, slice_of_text(u->log), &p.filter, lookup, &as_of_seq, &err);
    key_filter_free(&p.filter);
    if (status == REPLOG_OK) {
        get_many_encode_end(&p.reply, as_of_seq);
        unary_answer(u, &p.reply);
        return;
    }
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(u->s->replica, &err);
    buffer_free(&p.reply);
    if (status == REPLOG_ABORTED && rpc_call_is_open(u->call))
        read_workers_push(replica_read_workers(u->s->replica, READ_BULK), task);
    else
        unary_fail(u, &err);
}

static void store_is_current(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    u->time_us = reply->read_index.time_us;
    unary_read_store(u, read_values);
}

static void get_many_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    const struct slice message = {bytes, size_bytes};
    struct get_many_request request;
    replog_error err;
    replog_status status = get_many_decode_request(message, &request, &err);
    if (status == REPLOG_OK && request_log(bytes, size_bytes).size_bytes == 0)
        status = error_set(&err, REPLOG_INVALID_ARGUMENT,
                           "a get of many keys needs a named log: in the default log, use single "
                           "gets or a scan");
    if (status != REPLOG_OK) {
        server_refuse_request(call, err.text);
        return;
    }
    bool is_small = request.n_keys <= FEW_KEYS && size_bytes <= FEW_BYTES;
    struct unary *u = unary_new(call, is_small ? message : (struct slice){0}, store_is_current);
    if (!u || !unary_requires(u, request.is_stale ? NEED_COPY : NEED_STORE)) return;
    if (!is_small) buffer_append(&u->items, bytes, size_bytes);
    if (!unary_count_items(u)) return;
    if (request.is_stale) {
        u->time_us = replica_time_us(u->s->replica);
        unary_read_store(u, read_values);
    } else {
        unary_ask(u, KEYS_INDEX(u->log));
    }
}

const struct rpc_handlers get_many_handlers = {.message = get_many_message};
