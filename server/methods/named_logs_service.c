/* The methods CreateLog, SetLog, DeleteLog, PreviewSetLog and ListLogs. Each sends one request to
 * the replica. The last two then read the store. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "record/given.h"
#include "record/topic_names.h"
#include "replica/log_figures.h"
#include "replica/read_source.h"
#include "server/call/access.h"
#include "server/call/names.h"
#include "server/call/unary.h"
#include "server/methods/services.h"
#include "wire/consumer.h"
#include "wire/logs.h"

/* ---- Changes */

/* Other blocks may fill as much of the WAL as the default log has. It is then carried, and is both
 * in the WAL and in the store for a while. */
enum { FIRST_LOG_SPACE_TIMES = 3 };

replog_status logs_check_space(struct server *s, const char *what, replog_error *err) {
    const struct wal *wal = replica_log(s->replica);
    const struct replica_stats *stats = replica_stats(s->replica);
    uint64_t needed_bytes = FIRST_LOG_SPACE_TIMES * wal_shares(wal, 0, UINT64_MAX).own_bytes,
             free_bytes = stats_get(&stats->disk_free_bytes);
    if (replica_topics(s->replica).has_logs || !stats_get(&stats->disk_total_bytes) ||
        free_bytes >= needed_bytes)
        return REPLOG_OK;
    return error_set(
        err, REPLOG_FAILED_PRECONDITION,
        "the first %s needs %" PRIu64
        " MiB of free disk space, %d times the size of the default log, and the leader has %" PRIu64
        " MiB: truncate the default log, or enlarge the disks",
        what, (needed_bytes >> 20) + 1, FIRST_LOG_SPACE_TIMES, free_bytes >> 20);
}

bool logs_lack_space(struct unary *u, const char *what) {
    replog_error err;
    if (logs_check_space(u->s, what, &err) == REPLOG_OK) return false;
    unary_fail(u, &err);
    return true;
}

static void describe(const struct named_log *log, uint64_t now_ms, struct listed_log *out) {
    log_describe(log, now_ms, &out->info);
    out->topic[TOPIC_COMPRESSION] = log->state.topic[TOPIC_COMPRESSION];
    out->max_value_bytes = large_limit_bytes(given_list(log->given));
}

static void changed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    const struct named_log *log = log_table_find(reply->log.logs, slice_of_text(u->log));
    struct listed_log found = {.info.id = reply->log.id};
    struct buffer out = {0};
    memcpy(found.info.name, u->log, sizeof found.info.name);
    if (log && log->state.id == reply->log.id)
        describe(log, reply->log.now_ms, &found); /* or it is gone */
    if (u->change.change != LOG_DELETE) change_log_encode_reply(&out, &found, reply->log.is_new);
    unary_answer(u, &out);
}

/* Decodes the request into u->change. Returns NULL if it has refused the call. */
static struct unary *take_change(struct unary *u, struct slice request, enum log_change what,
                                 bool *is_forced) {
    if (!u) return NULL;
    bool is_valid =
        change_log_decode_request(request.data, request.size_bytes, what, &u->change, is_forced);
    if (is_valid && u->log[0]) {
        replog_error err;
        if (change_log_check(&u->change, &err) == REPLOG_OK) return u;
        unary_refuse(u, err.status, err.text);
        return NULL;
    }
    unary_refuse(u, REPLOG_INVALID_ARGUMENT,
                 is_valid ? "give the name of the log in the field `log`: " NAME_RULES
                          : "malformed request");
    return NULL;
}

static void change(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes,
                   enum log_change what) {
    bool is_forced;
    struct unary *u = take_change(unary_new(call, (struct slice){0}, changed),
                                  (struct slice){bytes, size_bytes}, what, &is_forced);
    uint8_t list[GIVEN_MAX_BYTES];
    if (u && what == LOG_DELETE && !is_forced && strcmp(u->log, GROUP_LOG) == 0 &&
        replica_topics(u->s->replica).has_groups) {
        unary_refuse(u, REPLOG_FAILED_PRECONDITION,
                     "this log has all groups of Kafka's clients, with their offsets: delete one "
                     "with 'replog group delete', or all with the option --force");
        return;
    }
    if (u && u->change.max_message_bytes) {
        uint64_t limit = u->change.max_message_bytes;
        log_record_set_topic(&u->change, TOPIC_MAX_BATCH_BYTES, limit + 1);
        if (what == LOG_SET || limit > LARGE_ABOVE_BYTES)
            u->change.given = large_change(limit, list);
    }
    if (u && u->change.given.size_bytes) { /* must outlive the message */
        buffer_append(&u->items, u->change.given.data, u->change.given.size_bytes);
        u->change.given.data = u->items.data;
        if (!unary_count_items(u)) return;
    }
    if (u && (what != LOG_CREATE || !logs_lack_space(u, "named log")))
        unary_ask(u, &(struct core_event){
                         .type = CORE_EV_LOG,
                         .log = {.name = u->log, .record = &u->change, .is_forced = is_forced}});
}

static void create_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    change(call, bytes, size_bytes, LOG_CREATE);
}
static void set_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    change(call, bytes, size_bytes, LOG_SET);
}
static void delete_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    change(call, bytes, size_bytes, LOG_DELETE);
}

const struct rpc_handlers create_log_handlers = {.message = create_message};
const struct rpc_handlers set_log_handlers = {.message = set_message};
const struct rpc_handlers delete_log_handlers = {.message = delete_message};

/* ---- PreviewSetLog. `items` of the call has one struct preview_search. */

struct preview_search {
    struct listed_log log;
    struct trim_point point;
};

/* Asks for the present logs, with a store that has them. Ignores NULL. */
static void ask_for_table(struct unary *u) {
    if (u && unary_requires(u, NEED_STORE))
        unary_ask(u,
                  &(struct core_event){.type = CORE_EV_READ_INDEX,
                                       .read_index = {.needs_names = true, .wait_applied = true}});
}

static void try_cut(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct preview_search *t = (struct preview_search *)(void *)u->items.data;
    if (replica_find_trim_point(u->s->replica, &t->point) != REPLOG_OK) {
        unary_fail(u, &t->point.error);
        return;
    }
    struct log_mark from = t->point.log.dropped, to = t->point.wanted.before;
    struct log_preview preview = {.log = t->log};
    from.records = log_state_first_offset(&t->point.log);
    struct buffer out = {0};
    if (to.records > from.records)
        preview = (struct log_preview){
            t->log, to.records - from.records, to.bytes - from.bytes, to.data_seq,
            to.records - max_u64(t->point.place.before.records, from.records)};
    log_preview_encode(&out, &preview);
    unary_answer(u, &out);
}

static void previewed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    const struct named_log *found = log_table_find(reply->read_index.logs, slice_of_text(u->log));
    struct preview_search t = {0};
    if (!found) {
        (void)error_caused(&t.point.error, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_LOG, HISTORY_NO_LOG,
                           (int)strlen(u->log), u->log);
        unary_fail(u, &t.point.error);
        return;
    }
    struct named_log log = *found;
    log_state_set(&log.state, &u->change);
    describe(&log, reply->read_index.now_ms, &t.log);
    if (u->change.max_message_bytes)
        t.log.max_value_bytes = large_limit_bytes(
            large_change(u->change.max_message_bytes, (uint8_t[GIVEN_MAX_BYTES]){0}));
    if (log.state.topic[TOPIC_POLICY] == TOPIC_EXPIRES) /* its compaction drops nothing */
        log.state.topic[TOPIC_POLICY] = TOPIC_DELETES;
    trim_point_prepare(&log.state, log.consumers, reply->read_index.ages, reply->read_index.now_ms,
                       &t.point);
    buffer_append(&u->items, &t, sizeof t);
    unary_read_store(u, try_cut);
}

static void preview_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    ask_for_table(take_change(unary_new(call, (struct slice){0}, previewed),
                              (struct slice){bytes, size_bytes}, LOG_SET, &(bool){false}));
}

const struct rpc_handlers preview_set_log_handlers = {.message = preview_message};

/* ---- ListLogs. `key` of the call has a listing, and `items` the logs that were found. */

enum { MEASURED_HOLDS = 32 }; /* in one reply */

struct listed {
    replog_log_info info;
    /* The inputs of a struct trim_point. With its results, a list would need far more memory. */
    struct log_state log;
    struct retention_settings settings;
    struct retention_facts facts;
    uint64_t upto_bytes;
    struct timer_figures timers;
    uint64_t slowest_seq;
    uint32_t max_value_bytes;
    uint64_t time_us;          /* of the cluster */
    uint64_t unmeasured_bytes; /* held_at_most, until info.held_bytes is set */
};

struct listing {
    struct list_logs_request request;
    uint32_t given_bytes;
    uint8_t given[GIVEN_MAX_BYTES]; /* of the log whose name is the prefix */
};

static struct listing *listing_of(const struct unary *u) {
    return (struct listing *)(const void *)u->key.data;
}

/* Returns an upper bound for the bytes that consumers keep from being dropped. */
static uint64_t held_at_most(const struct listed *l) {
    const struct retention_facts *f = &l->facts;
    if (f->hold_seq >= l->log.end.data_seq) return 0;
    return max_u64(f->requested_seq, f->age.seq) > f->hold_seq ? l->info.bytes
                                                               : trim_excess_bytes(&l->log);
}

/* Finds the held bytes of the logs that may have most. Each takes a search in the store. */
static void measure_holds(struct replica *r, struct listed *logs, size_t n) {
    for (unsigned round = 0; n > 0 && round < MEASURED_HOLDS; round++) {
        struct listed *most = logs;
        for (size_t i = 1; i < n; i++)
            if (logs[i].unmeasured_bytes > most->unmeasured_bytes) most = &logs[i];
        if (most->unmeasured_bytes == 0) return;
        struct trim_point point = {.log = most->log,
                                   .settings = most->settings,
                                   .facts = most->facts,
                                   .upto_bytes = most->upto_bytes};
        if (replica_find_trim_point(r, &point) == REPLOG_OK) /* the log may have been deleted */
            most->info.held_bytes = min_u64(point.held_bytes, most->unmeasured_bytes);
        most->unmeasured_bytes = 0;
    }
}

/* Moves first_seq past deleted records. Only a list for that very log waits for the archive. After
 * an error the list still works, and a read from first_seq fails. Returns false to wait. */
static bool find_start(struct replica *r, struct listed *l, const char *prefix, replog_error *err) {
    const struct log_state *log = &l->log;
    struct log_start start;
    if (!log_state_hides(log) ||
        (log_state_is_archived(log, 0) && strcmp(l->info.name, prefix) != 0))
        return true;
    if (read_source_find_start(r, log->name, log->id, &start, err))
        return replog_error_cause(err) != CAUSE_START_UNKNOWN;
    l->info.first_seq = start.seq;
    l->info.records = log->end.records - min_u64(start.offset, log->end.records); /* may be newer */
    return true;
}

/* Adds the size of the keys, the lateness of the timers, and the lag. */
static replog_status measure(struct replica *r, struct listed *l, replog_error *err) {
    const struct log_state *log = &l->log;
    if (log_state_may_have_keys(log)) l->info.key_bytes = replica_key_bytes(r, log->id);
    replog_status status = log_figures_late_ms(r, log, l->time_us, &l->timers.late_ms, err);
    if (status != REPLOG_OK) return status;
    return replica_count_from(r, log, l->slowest_seq, &l->info.lag, err);
}

static void measure_all(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct listed *logs = (struct listed *)(void *)u->items.data;
    const struct listing *listing = listing_of(u);
    size_t n = u->items.size_bytes / sizeof *logs, limit = listing->request.limit;
    struct buffer out = {0};
    replog_error err;
    measure_holds(u->s->replica, logs, n < limit ? n : limit);
    for (size_t i = 0; i < n && i < limit; i++) {
        if (!find_start(u->s->replica, &logs[i], listing->request.prefix, &err) ||
            measure(u->s->replica, &logs[i], &err) != REPLOG_OK) {
            buffer_free(&out);
            unary_fail(u, &err);
            return;
        }
        struct listed_log log = {.info = logs[i].info,
                                 .timers = logs[i].timers,
                                 .max_value_bytes = logs[i].max_value_bytes};
        memcpy(log.topic, logs[i].log.topic, sizeof log.topic);
        log.unstable_records = logs[i].log.end.records - log_state_stable_offset(&logs[i].log);
        list_logs_encode(&out, &log);
    }
    list_logs_encode_end(&out, n > limit, (struct slice){listing->given, listing->given_bytes});
    unary_answer(u, &out);
}

/* The grants include the role admin. The role of a forwarded call would be that of a member. */
static bool may_list(const struct access_client *client, struct slice log) {
    const struct caller_rights rights = {ROLE_NONE, client->grants, &client->acls};
    return rights_judge(rights, ACL_TOPIC, log, ACL_DESCRIBE).is_permitted;
}

/* Whoever has a grant for partition 0 may ask for a topic's TOPICS_COPY_MARK by its name. */
static bool is_asked_mark(const struct log_state *log, const struct access_client *client,
                          const char *prefix) {
    struct slice topic;
    return log->topic[TOPIC_LAST_PARTITION] && strcmp(log->name, prefix) == 0 &&
           topics_split_mark(slice_of_text(prefix), &topic) && may_list(client, topic);
}

/* A deletion needs the id of its log. So whoever may delete one may ask for it by its name. */
static bool is_asked_to_delete(struct slice log, const struct access_client *client,
                               const char *prefix) {
    const struct caller_rights rights = {ROLE_NONE, client->grants, &client->acls};
    return slice_is(log, prefix) && acls_topic_of(log).size_bytes == log.size_bytes &&
           rights_judge(rights, ACL_TOPIC, log, ACL_DELETE_LOG).is_permitted &&
           rights_judge(rights, ACL_TOPIC, log, ACL_DESCRIBE).acl.permission != ACL_DENY;
}

/* Returns the first log from *at on that the client may list, and moves *at there. NULL: none. */
static const struct named_log *find_granted(const struct log_table *table,
                                            const struct access_client *client, const char *prefix,
                                            size_t *at) {
    for (const struct named_log *log; (log = log_table_at(table, *at));) {
        struct slice name = slice_of_text(log->state.name), next = name;
        if (may_list(client, name) || is_asked_mark(&log->state, client, prefix) ||
            is_asked_to_delete(name, client, prefix))
            return log;
        if (strncmp(log->state.name, prefix, strlen(prefix)) != 0) break;
        if (!client->acls.rights && !grants_next(client->grants, name, &next)) break;
        *at = max_u64(*at + 1, log_table_lower_bound(table, next));
    }
    return NULL;
}

static void add_listed(struct unary *u, const struct named_log *log, const char *name,
                       const struct replica_reply *reply) {
    if (log->given && strcmp(name, listing_of(u)->request.prefix) == 0) {
        memcpy(listing_of(u)->given, log->given->data, log->given->size_bytes);
        listing_of(u)->given_bytes = (uint32_t)log->given->size_bytes;
    }
    struct trim_point point;
    trim_point_prepare(&log->state, log->consumers, reply->read_index.ages,
                       reply->read_index.now_ms, &point);
    struct listed one = {.log = point.log,
                         .settings = point.settings,
                         .facts = point.facts,
                         .upto_bytes = point.upto_bytes,
                         .timers = {log->state.timers.n, log->state.timers.bytes, 0},
                         .slowest_seq = log_slowest_seq(log),
                         .max_value_bytes = large_limit_bytes(given_list(log->given)),
                         .time_us = reply->read_index.time_us};
    log_describe(log, reply->read_index.now_ms, &one.info);
    memcpy(one.info.name, name, strlen(name) + 1);
    one.info.archived_bytes = log_state_archived_bytes(&log->state);
    one.unmeasured_bytes = held_at_most(&one);
    buffer_append(&u->items, &one, sizeof one);
}

/* Returns partition 0 of a topic if the prefix is its name in requests, and the client may know. */
static const struct named_log *find_renamed(struct unary *u, const struct log_table *table,
                                            const struct access_client *client) {
    const struct list_logs_request *q = &listing_of(u)->request;
    const struct slice name = names_stored(u->s, slice_of_text(q->prefix));
    const struct named_log *log = q->prefix[name.size_bytes] ? log_table_find(table, name) : NULL;
    if (!log || strcmp(q->after, q->prefix) >= 0) return NULL;
    return may_list(client, name) || is_asked_to_delete(name, client, log->state.name) ? log : NULL;
}

/* Finds one log beyond the limit, to know whether more follow. */
static void listed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    const struct list_logs_request *q = &listing_of(u)->request;
    const struct log_table *table = reply->read_index.logs;
    const struct named_log *log;
    struct access_client client = {0};
    replog_error err;
    if (access_client_of_call(u->s, u->call, &client, &err)) {
        unary_fail(u, &err);
        return;
    }
    size_t at = log_table_lower_bound(
        table, slice_of_text(strcmp(q->after, q->prefix) > 0 ? q->after : q->prefix));
    if ((log = find_renamed(u, table, &client))) add_listed(u, log, q->prefix, reply);
    for (size_t n = log != NULL;
         n <= q->limit && (log = find_granted(table, &client, q->prefix, &at)); at++) {
        if (strncmp(log->state.name, q->prefix, strlen(q->prefix)) != 0) break;
        if (strcmp(log->state.name, q->after) == 0) continue;
        add_listed(u, log, log->state.name, reply);
        n++;
    }
    access_client_free(&client);
    unary_read_store(u, measure_all);
}

static void list_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct list_logs_request q = {0};
    if (!list_logs_decode_request(bytes, size_bytes, &q)) {
        server_refuse_request(call, "`prefix` and `after` are empty or names: " NAME_RULES);
        return;
    }
    if (q.limit == 0 || q.limit > LIST_LOGS_MAX) q.limit = LIST_LOGS_MAX;
    struct unary *u = unary_new(call, (struct slice){NULL, sizeof(struct listing)}, listed);
    if (u) listing_of(u)->request = q;
    ask_for_table(u);
}

const struct rpc_handlers list_logs_handlers = {.message = list_message};
