#include "server/kafka/topics/plans.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "replica/peer/log_change.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/methods/services.h"

enum { ROUND = 64, ROUND_MS = 10000 };

/* ---- Checks */

/* Returns true if a refusal should be logged. Correct programs get the first four errors, too, and
 * partitions_permit has logged the last one. */
static bool needs_line(enum kafka_error error) {
    return error != KAFKA_TOPIC_ALREADY_EXISTS && error != KAFKA_UNKNOWN_TOPIC &&
           error != KAFKA_UNKNOWN_TOPIC_ID && error != KAFKA_NOT_CONTROLLER &&
           error != KAFKA_TOPIC_AUTHORIZATION_FAILED;
}

bool plan_refuse(struct request *r, struct plan *plan, enum kafka_error error, const char *format,
                 ...) {
    char text[400];
    va_list ap;
    if (plan->error) return false;
    va_start(ap, format);
    (void)vsnprintf(text, sizeof text, format, ap);
    va_end(ap);
    plan->message = request_text(r, "%s", text);
    plan->error = error;
    if (needs_line(error)) request_log_topic(r, plan->topic, text);
    return false;
}

static bool has_right(struct request *r, struct plan *plan, size_t index) {
    const struct log_name log = topics_log_name(plan->topic, index);
    if (partitions_permit(r, log.text, plan->operation)) return true;
    if (r->c->client.has_only_acls || r->c->client.acls.rights)
        return plan_refuse(r, plan, KAFKA_TOPIC_AUTHORIZATION_FAILED, "%.390s",
                           rights_describe(r, ACL_TOPIC, plan->topic, plan->operation).text);
    return plan_refuse(
        r, plan, KAFKA_TOPIC_AUTHORIZATION_FAILED, "this needs the grant \"%s\"",
        grants_for_partition(acls_role_for(ACL_TOPIC, plan->operation), log.text).text);
}

bool plan_name(struct request *r, struct plan *plan, struct slice topic,
               enum acl_operation operation) {
    plan->topic = topic;
    plan->operation = operation;
    if (!topics_is_name(topic)) return plan_refuse(r, plan, KAFKA_INVALID_TOPIC, TOPICS_NAME_RULES);
    return has_right(r, plan, 0);
}

const struct topic_log *plan_find(struct request *r, struct plan *plan, struct slice topic,
                                  enum acl_operation operation) {
    if (!plan_name(r, plan, topic, operation)) return NULL;
    const struct topic_log *log = topics_find(r->topics, topic);
    if (!log) (void)plan_refuse(r, plan, KAFKA_UNKNOWN_TOPIC, "there is no such topic");
    return log;
}

bool plan_permit(struct request *r, struct plans *plans, struct plan *plan) {
    size_t n = plan->end - plan->first + (plan->last.change && plan->first <= 1);
    if (plans->n_logs + n > PORT_MAX_PARTITIONS)
        return plan_refuse(r, plan, KAFKA_INVALID_REQUEST,
                           "a request may change %d partitions: split it", PORT_MAX_PARTITIONS);
    plans->n_logs += n;
    for (size_t i = plan->first; i < plan->end; i++)
        if (!has_right(r, plan, i)) return false;
    return true;
}

/* Returns true if the cluster has room for the partitions. An interrupted attempt may have created
 * some of their logs, which follow the topic's name in the list. */
static bool has_room(const struct topics *t, const struct plans *plans, struct slice topic,
                     size_t first, size_t end) {
    size_t n = t->n + plans->n_logs + end - first, i = 0;
    ARRAY_SKIP_WHILE(i, t->n, slice_compare(slice_of_text(t->logs[i].name), topic) <= 0);
    for (; i < t->n && n > REPLOG_MAX_LOGS; i++) {
        const char *name = t->logs[i].name;
        uint64_t index;
        if (strncmp(name, (const char *)topic.data, topic.size_bytes) != 0 ||
            name[topic.size_bytes] != '#')
            break;
        n -= topics_split_name(name, &(struct slice){0}, &index) && index >= first && index < end;
    }
    return n <= REPLOG_MAX_LOGS;
}

bool plan_create(struct request *r, struct plans *plans, struct plan *plan, size_t first,
                 size_t end) {
    replog_error err;
    if (!has_room(r->topics, plans, plan->topic, first, end))
        return plan_refuse(r, plan, KAFKA_POLICY_VIOLATION,
                           "the cluster has %zu logs, limit %u, and each partition is one: use "
                           "fewer partitions, or delete some topics",
                           r->topics->n + plans->n_logs, REPLOG_MAX_LOGS);
    if (topics_is_copying(r->topics, plan->topic))
        return plan_refuse(
            r, plan, KAFKA_POLICY_VIOLATION,
            "the log %s marks an unfinished copy: repeat 'replog topic copy' or replog-import, or delete the topic or that log",
            topics_log_name(plan->topic, TOPICS_COPY_MARK).text);
    if (logs_check_space(r->s, "topic", &err) != REPLOG_OK)
        return plan_refuse(r, plan, KAFKA_POLICY_VIOLATION, "%s", err.text);
    plan->record.change = LOG_CREATE;
    plan->first = max_u64(first, 1);
    plan->end = end;
    plan->last = first == 0 ? plan->record : (struct log_record){.change = LOG_SET};
    log_record_set_topic(&plan->last, TOPIC_LAST_PARTITION, end - 1);
    return plan_permit(r, plans, plan);
}

static int compare_topics(const void *a, const void *b) {
    const struct plan *x = *(struct plan *const *)a, *y = *(struct plan *const *)b;
    int order = slice_compare(x->topic, y->topic);
    return order ? order : memcmp(&x->id, &y->id, sizeof x->id);
}

void plans_refuse_repeated(struct request *r, struct plans *plans) {
    struct plan **sorted = (struct plan **)kafka_allocate(&r->arena, plans->n, sizeof(void *));
    size_t n = 0;
    if (!sorted) return;
    for (size_t i = 0; i < plans->n; i++)
        if (!plans->items[i].error) sorted[n++] = &plans->items[i];
    qsort((void *)sorted, n, sizeof(void *), compare_topics);
    for (size_t i = 1; i < n; i++) {
        if (compare_topics((void *)&sorted[i - 1], (void *)&sorted[i]) != 0) continue;
        (void)plan_refuse(r, sorted[i - 1], KAFKA_INVALID_REQUEST,
                          "the request names this topic twice: name it once");
        sorted[i]->error = KAFKA_INVALID_REQUEST;
        sorted[i]->message = sorted[i - 1]->message;
        sorted[i]->is_repeated = true;
    }
}

void plans_drop_repeated(struct plans *plans) {
    size_t n = 0;
    for (size_t i = 0; i < plans->n; i++)
        if (!plans->items[i].is_repeated) plans->items[n++] = plans->items[i];
    plans->n = n;
}

/* ---- Rounds of changes */

struct change {
    struct log_changing changing; /* must be the first field */
    struct request *r;
    struct plan *plan;
    bool is_last;
};

struct planning {
    struct plans plans;
    step_fn *next;
    bool does_lasts;
    size_t at, n_begun; /* the plan whose turn it is, and how many of its records have begun */
    struct change *changes;
    size_t n, capacity;
    size_t n_passed; /* partitions of all plans whose records have begun, or were not needed */
};

static void changed(struct log_changing *changing) {
    struct request *r = ((struct change *)(void *)changing)->r;
    gate_leave(&r->c->port->changes, 1);
    request_answered(r);
}

/* Compares two limits of a retention, of which 0 means none. */
static bool keeps_as_much(uint64_t limit, uint64_t wanted) {
    return limit == 0 || (wanted != 0 && limit >= wanted);
}

/* Returns true if a log, which may be NULL, was made or copied as the partition that `record` would
 * create, and has no shorter retention. A growing topic takes such a log with its records. */
static bool is_partition(const struct topic_log *log, const struct log_record *record) {
    return log && log->topic[TOPIC_LAST_PARTITION] == record->topic[TOPIC_LAST_PARTITION] &&
           topic_policy_of(log->topic) == topic_policy_of(record->topic) &&
           keeps_as_much(log->retain_ms, record->retain_ms) &&
           keeps_as_much(log->retain_bytes, record->retain_bytes);
}

static void begin(struct request *r, struct plan *plan, size_t index, struct log_record record) {
    struct planning *x = r->planning;
    const struct log_name name = topics_log_name(plan->topic, index);
    x->n_passed++;
    if (record.change == LOG_CREATE && index > 0) {
        log_record_set_topic(&record, TOPIC_LAST_PARTITION, index);
        if (plan->last.change == LOG_SET &&
            is_partition(topics_find(r->topics, slice_of_text(name.text)), &record))
            return;
    }
    if (record.change != LOG_CREATE && !record.id) {
        const struct topic_log *log = topics_find(r->topics, slice_of_text(name.text));
        if (!log) return;
        record.id = log->id;
    }
    struct change *change = &x->changes[x->n++];
    *change = (struct change){{.what.record = record, .done = changed}, r, plan, x->does_lasts};
    memcpy(change->changing.what.log, name.text, sizeof name.text);
    request_expect(r);
    gate_enter(&r->c->port->changes, 1);
    log_change_start(r->s->replica, &change->changing, r->c->now_ms + ROUND_MS);
}

static enum kafka_error error_of(const struct log_changing *changing) {
    replog_status status = changing->error.status;
    if (status == REPLOG_NOT_FOUND) return KAFKA_UNKNOWN_TOPIC;
    if (status == REPLOG_INVALID_ARGUMENT) return KAFKA_INVALID_TOPIC;
    if (status == REPLOG_RESOURCE_EXHAUSTED || status == REPLOG_FAILED_PRECONDITION)
        return KAFKA_POLICY_VIOLATION;
    return changing->may_have_changed ? KAFKA_TIMED_OUT : KAFKA_NOT_CONTROLLER;
}

/* Logs the refusal, because programs take this error for a success, although the topic does not
 * exist. */
static void refuse_taken(struct request *r, struct plan *plan, const char *log) {
    if (plan->error) return;
    (void)plan_refuse(r, plan, KAFKA_TOPIC_ALREADY_EXISTS,
                      "the log %s exists, with records or other settings: if no topic uses it, "
                      "remove it with 'replog log delete'",
                      log);
    request_log_refusal(r, log, (const char *)plan->message.data);
}

/* An empty log with the right settings is left from an earlier attempt, or belongs to a concurrent
 * attempt. That log becomes a partition. */
static void judge(struct request *r, const struct change *change) {
    const struct log_changing *k = &change->changing;
    replog_status status = k->error.status;
    bool has_existed = k->what.record.change == LOG_CREATE && !k->reply.is_new &&
                       (status == REPLOG_OK || status == REPLOG_ALREADY_EXISTS);
    bool is_gone = status == REPLOG_NOT_FOUND && k->what.record.change == LOG_DELETE;
    if (has_existed && change->is_last)
        (void)plan_refuse(r, change->plan, KAFKA_TOPIC_ALREADY_EXISTS, "the topic exists");
    else if (has_existed && (status != REPLOG_OK || k->reply.has_records))
        refuse_taken(r, change->plan, k->what.log);
    else if (status != REPLOG_OK && !is_gone)
        (void)plan_refuse(r, change->plan, error_of(k), "%.300s", k->error.text);
}

static enum step run_round(struct request *r) {
    struct planning *x = r->planning;
    for (size_t i = 0; i < x->n; i++) judge(r, &x->changes[i]);
    x->n = 0;
    request_report_progress(r, min_u64(x->n_passed, x->plans.n_logs), x->plans.n_logs);
    if (x->at == x->plans.n && x->does_lasts)
        return partitions_index(r, (struct partitions){0}, INDEX_TOPICS, x->next);
    if (x->at == x->plans.n) {
        x->does_lasts = true;
        x->at = 0;
    }
    if (gate_ticket_waits(&r->c->request_ticket, &r->c->port->changes)) return STEP_WAIT;
    while (x->at < x->plans.n && x->n < x->capacity) {
        struct plan *plan = &x->plans.items[x->at];
        if (!plan->error && plan->end && !x->does_lasts && x->n_begun == 0)
            request_log_call(r, plan->topic);
        if (!plan->error && !x->does_lasts && plan->first + x->n_begun < plan->end) {
            begin(r, plan, plan->first + x->n_begun++, plan->record);
            continue;
        }
        if (!plan->error && x->does_lasts && plan->last.change == LOG_DELETE && x->n_begun++ == 0 &&
            topics_is_copying(r->topics, plan->topic)) {
            begin(r, plan, TOPICS_COPY_MARK, plan->last);
            continue;
        }
        if (!plan->error && x->does_lasts && plan->last.change) begin(r, plan, 0, plan->last);
        x->at++;
        x->n_begun = 0;
    }
    return request_await(r, run_round);
}

enum step plans_run(struct request *r, struct plans plans, step_fn *next) {
    if (plans.n_logs == 0) return request_continue(r, next);
    struct planning *x = r->planning = REQUEST_NEW(r, struct planning);
    if (!x) return STEP_DONE;
    *x = (struct planning){.plans = plans, .next = next, .capacity = min_u64(plans.n_logs, ROUND)};
    x->changes = kafka_allocate(&r->arena, x->capacity, sizeof *x->changes);
    return request_continue(r, run_round);
}
