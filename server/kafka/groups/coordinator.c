/* The coordinator is a task with at most one question to the replica. So its appends keep their
 * order, and a failed one can simply be repeated. Each append names its term, and the core refuses
 * it in any other: the tables are always the result of the log and of the journal. */
#include "server/kafka/groups/coordinator.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"
#include "kafka/text.h"
#include "replica/peer/log_change.h"
#include "server/rules/grants.h"
#include "server/kafka/connections/chore.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/partitions.h"

enum {
    TICK_MS = 100,
    RETRY_MS = 20,
    PRUNE_MS = 1000,
    QUESTION_MS = 5000, /* also the longest wait of a request for the table, or for a commit */
    HISTORY_BYTES = 16 << 20,
    HISTORY_MS = 3600000
};

enum question { ASKS_NOTHING, ASKS_INDEX, ASKS_CREATION, ASKS_APPEND };

struct coordinator {
    struct log_changing change; /* must be the first field. Its `request` serves all questions */
    struct chore chore;
    struct kafka_port *port;

    /* For the task, and for the answer to its question. */
    enum question question;
    atomic_bool is_answered;
    uint64_t retry_ms, ticked_ms, pruned_ms;
    struct core_batch batch;
    bool is_aborted, needs_index, needs_review;
    size_t appended_bytes;
    struct topics *topics; /* of the last read index, until it is used */
    uint64_t index_seq, index_term, logs_version;

    struct mutex lock;                   /* guards the rest; taken before that of a connection */
    struct tables *tables;               /* NULL: the tables are not loaded */
    uint64_t term;                       /* of the tables; 0: none */
    uint64_t epoch;                      /* rises when the tables are dropped */
    uint64_t log_id;                     /* 0: there is no log yet */
    LIST_HEAD(, group_request) requests; /* those that wait for the table, or for a commit */
    replog_error failure;                /* of the last question; logged when a request gives up */
};

/* The way of one request through the coordinator. */
struct group_request {
    struct group_waiter waiter; /* must be the first field */
    LIST_ENTRY(group_request) link;
    bool is_listed, is_served;
    bool is_paused; /* `serve` continues only at needed_bytes */
    struct request *r;
    const struct group_handler *handler;
    uint64_t epoch;        /* the coordinator's epoch at the first `serve`; 0: none yet */
    uint64_t needed_bytes; /* the reply waits until the journal's committed_bytes reach this */
    uint64_t until_ms;     /* 0: its wait has not begun */
    struct topics_view view;
};

/* ---- The table */

static void wake_requests_locked(struct coordinator *k) {
    for (struct group_request *q = LIST_FIRST(&k->requests); q; q = LIST_NEXT(q, link))
        if (!k->tables || q->epoch != k->epoch ||
            q->needed_bytes <= k->tables->journal.committed_bytes)
            connection_wake(q->r->c);
}

static void drop_locked(struct coordinator *k) {
    tables_free(k->tables);
    k->tables = NULL;
    k->term = k->log_id = 0;
    k->epoch++;
    wake_requests_locked(k);
}

static uint64_t leading_term(const struct coordinator *k) {
    const struct topics_view view = replica_topics(k->port->s->replica);
    return view.leads ? view.term : 0;
}

static uint64_t cluster_id_of(struct replica *replica) {
    struct replica_view view;
    replica_view(replica, &view);
    return view.cluster_id;
}

/* Uses the result of a read index. Loads the tables if necessary, which waits for the disk. */
static replog_status take_index(struct coordinator *k, uint64_t now_ms, replog_error *err) {
    struct replica *replica = k->port->s->replica;
    const struct topic_log *log = topics_find(k->topics, slice_of_text(GROUP_LOG));
    struct tables *loaded = k->term ? NULL : tables_new(cluster_id_of(replica));
    if (loaded) loaded->txns.port = k->port;
    if (loaded) loaded->shares.has_letters = &k->port->has_letters;
    struct store *store;
    replog_status status = k->term || loaded ? REPLOG_OK : error_no_memory(err, "the groups");
    if (log && log->topic[TOPIC_POLICY] != TOPIC_HAS_GROUPS)
        status = error_set(err, REPLOG_FAILED_PRECONDITION,
                           "groups need the name " GROUP_LOG ", which another log has: copy that "
                           "with 'replog log copy', and delete it");
    if (!status && log && !k->term && !(status = replica_find_store(replica, &store, err)))
        status = tables_load(loaded, store, now_ms, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(replica, err);
    mutex_lock(&k->lock);
    if (status != REPLOG_OK) {
        tables_free(loaded);
        if (k->term) drop_locked(k);
    } else if (k->log_id && (!log || log->id != k->log_id)) {
        drop_locked(k);
    } else {
        if (!k->term) k->tables = loaded;
        k->term = k->term ? k->term : k->index_term;
        k->log_id = log ? log->id : 0;
        tables_review(k->tables, k->topics, k->index_seq, now_ms);
        k->needs_review = false;
        wake_requests_locked(k);
    }
    mutex_unlock(&k->lock);
    return status;
}

/* ---- Questions */

static void changed(struct log_changing *change) {
    struct coordinator *k = (struct coordinator *)(void *)change;
    atomic_store(&k->is_answered, true);
    chore_wake(&k->chore);
}

static void answered(struct replica_request *request, const struct replica_reply *reply) {
    struct coordinator *k = (struct coordinator *)(void *)request;
    replica_reply_copy_error(reply, &k->change.error);
    if (reply->status == REPLOG_OK && k->question == ASKS_INDEX) {
        k->topics = topics_copy(k->port, reply->read_index.logs, reply->read_index.logs_version);
        k->index_seq = reply->read_index.commit_seq;
        k->index_term = reply->read_index.term;
        if (!k->topics) (void)error_no_memory(&k->change.error, "the list of topics");
    }
    changed(&k->change);
}

static void ask(struct coordinator *k, enum question question, const struct core_event *event,
                uint64_t deadline_ms) {
    struct replica *replica = k->port->s->replica;
    CHECK(k->question == ASKS_NOTHING);
    k->question = question;
    k->change.request = (struct replica_request){.done = answered};
    replog_error err;
    if (replica_ask(replica, &k->change.request, event, deadline_ms, &err) == REPLOG_OK) {
        replica_help(replica);
        return;
    }
    k->change.error = err;
    changed(&k->change);
}

static void create_log(struct coordinator *k, uint64_t now_ms) {
    k->question = ASKS_CREATION;
    k->change = (struct log_changing){.what = {.log = GROUP_LOG,
                                               .record = {.change = LOG_CREATE,
                                                          .retain_ms = HISTORY_MS,
                                                          .retain_bytes = HISTORY_BYTES}},
                                      .done = changed};
    log_record_set_topic(&k->change.what.record, TOPIC_POLICY, TOPIC_HAS_GROUPS);
    log_change_start(k->port->s->replica, &k->change, now_ms + QUESTION_MS);
    replica_help(k->port->s->replica);
}

/* Has no deadline: a table that is loaded later in this term must not miss the block. */
static void append(struct coordinator *k) {
    struct core_event event = {.type = CORE_EV_APPEND,
                               .append = {.is_aborted = &k->is_aborted, .batch = &k->batch}};
    mutex_lock(&k->lock);
    const struct journal *j = &k->tables->journal;
    event.append.block =
        journal_fill(j, &k->appended_bytes, &event.append.n_records, &event.append.flags);
    k->batch = (struct core_batch){.log_id = k->log_id,
                                   .term = k->term,
                                   .uses_reserve = true,
                                   .decides_txn = j->ends_bytes > j->committed_bytes};
    mutex_unlock(&k->lock);
    k->is_aborted = false;
    if (event.append.block) ask(k, ASKS_APPEND, &event, 0);
    blob_unref(event.append.block);
}

static void take_answer(struct coordinator *k, uint64_t now_ms) {
    replog_error *err = &k->change.error;
    if (k->topics) {
        k->logs_version = k->topics->version;
        k->pruned_ms = now_ms;
        k->needs_index = false;
        if (k->index_term == leading_term(k)) err->status = take_index(k, now_ms, err);
        topics_release(k->topics);
        k->topics = NULL;
    }
    mutex_lock(&k->lock);
    k->failure = *err;
    if (k->question == ASKS_APPEND && err->status == REPLOG_OK) {
        journal_committed(&k->tables->journal, k->appended_bytes);
        wake_requests_locked(k);
    }
    mutex_unlock(&k->lock);
    k->needs_index |=
        k->question == ASKS_CREATION || replog_error_cause(err) == REPLOG_CAUSE_NO_LOG;
    if (err->status) k->retry_ms = now_ms + (k->question == ASKS_APPEND ? RETRY_MS : TICK_MS);
    k->question = ASKS_NOTHING;
    atomic_store(&k->is_answered, false);
}

/* ---- The task */

static void run(struct chore *chore) {
    struct coordinator *k =
        (struct coordinator *)(void *)((char *)chore - offsetof(struct coordinator, chore));
    uint64_t now_ms = clock_mono_ms(), term = leading_term(k);
    if (atomic_load(&k->is_answered)) take_answer(k, now_ms);
    mutex_lock(&k->lock);
    if (k->term && !k->question && (k->term != term || k->tables->journal.queue.failed))
        drop_locked(k);
    if (k->tables && k->term == term && now_ms >= k->ticked_ms + TICK_MS / 2) {
        k->tables->txns.expiry_ms = k->port->s->options.transactional_id_ms;
        k->tables->groups.retention_ms = k->port->s->topic_defaults.offsets_minutes * 60000;
        k->needs_review = tables_tick(k->tables, now_ms);
        k->ticked_ms = now_ms;
    }
    bool has_records = k->tables && k->tables->journal.queue.size_bytes > 0;
    mutex_unlock(&k->lock);
    chore_plan(chore, k->term ? READ_KAFKA : READ_BULK,
               now_ms + (k->retry_ms > now_ms ? RETRY_MS : TICK_MS));
    if (k->question || !term || now_ms < k->retry_ms) return;
    k->needs_index |=
        k->log_id && now_ms >= k->pruned_ms + PRUNE_MS &&
        (k->needs_review || replica_topics(k->port->s->replica).logs_version != k->logs_version);
    const struct core_event index = {.type = CORE_EV_READ_INDEX,
                                     .read_index = {.needs_names = true, .wait_applied = !k->term}};
    if (!k->term || k->needs_index)
        ask(k, ASKS_INDEX, &index, now_ms + QUESTION_MS);
    else if (has_records && !k->log_id)
        create_log(k, now_ms);
    else if (has_records)
        append(k);
}

struct coordinator *coordinator_new(struct kafka_port *port) {
    struct coordinator *k = calloc(1, sizeof *k);
    if (!k) return NULL;
    k->port = port;
    k->epoch = 1;
    chore_init(&k->chore, port, run);
    mutex_init(&k->lock);
    return k;
}

void coordinator_free(struct coordinator *k) {
    if (!k) return;
    tables_free(k->tables);
    topics_release(k->topics);
    mutex_destroy(&k->lock);
    free(k);
}

void coordinator_tick(struct coordinator *k, uint64_t now_ms) {
    chore_tick(&k->chore, now_ms);
}

void coordinator_visit(struct coordinator *k, void (*fn)(void *user, struct tables *all),
                       void *user) {
    mutex_lock(&k->lock);
    fn(user, k->tables);
    mutex_unlock(&k->lock);
}

/* ---- Requests */

bool coordinator_bound(struct request *r, size_t n_groups, size_t n_partitions) {
    if (n_groups > GROUPS_MAX) connection_drop(r->c, "a request names more than 16384 groups");
    if (n_partitions > PORT_MAX_PARTITIONS)
        connection_drop(r->c, "a request names more than 20000 partitions");
    return !r->c->is_over;
}

struct slice coordinator_copy_name(struct request *r, struct slice name) {
    return kafka_text_copy(&r->arena, name, GROUP_MAX_NAME_BYTES);
}

enum kafka_error coordinator_permit(struct request *r, struct slice group,
                                    enum acl_operation operation) {
    r->group = group;
    if (!group_is_name(group)) {
        request_log_refusal(r, NULL, "the name of a group has 1 to 255 bytes, and no NUL");
        return KAFKA_INVALID_GROUP_ID;
    }
    return rights_need(r, ACL_GROUP, group, operation) ? KAFKA_OK
                                                       : KAFKA_GROUP_AUTHORIZATION_FAILED;
}

static void wake_request(struct group_waiter *waiter) {
    connection_wake(((struct group_request *)(void *)waiter)->r->c);
}

struct group_waiter *coordinator_waiter(struct request *r) {
    return &r->group_request->waiter;
}

const struct topics_view *coordinator_view(const struct request *r) {
    return &r->group_request->view;
}

void coordinator_await(struct request *r, uint64_t committed_bytes) {
    r->group_request->needed_bytes = max_u64(r->group_request->needed_bytes, committed_bytes);
}

static void unlist_locked(struct group_request *q) {
    if (q->is_listed) LIST_REMOVE(q, link);
    q->is_listed = false;
}

static enum step refuse(struct group_request *q, enum kafka_error error) {
    q->handler->refuse(q->r, error);
    return STEP_DONE;
}

/* Waits for the table or for a commit, and then gives up with `error`. */
static enum step wait_locked(struct coordinator *k, struct group_request *q,
                             enum kafka_error error) {
    struct request *r = q->r;
    if (r->c->now_ms >= q->until_ms) {
        if (k->failure.status) request_log_refusal(r, GROUP_LOG, k->failure.text);
        return refuse(q, error);
    }
    CHECK(!q->is_listed);
    LIST_INSERT_HEAD(&k->requests, q, link);
    q->is_listed = true;
    r->due_ms = q->epoch ? q->until_ms : r->c->now_ms + TICK_MS;
    chore_wake(&k->chore);
    return STEP_WAIT;
}

static enum step advance_locked(struct coordinator *k, struct group_request *q, uint64_t term) {
    struct request *r = q->r;
    const struct journal *journal = k->tables ? &k->tables->journal : NULL;
    if (!term || r->refusal.status || r->index_term > term || (journal && journal->queue.failed) ||
        (q->epoch && (q->epoch != k->epoch || k->term != term)))
        return refuse(q, KAFKA_NOT_COORDINATOR);
    if (!journal || k->term != term) return wait_locked(k, q, KAFKA_COORDINATOR_LOADING);
    bool writes = q->handler->wait == WAITS_FOR_ALL;
    k->tables->journal.lacks_space = q->view.lacks_space;
    if (!q->epoch && writes && !q->handler->may_end_txn && journal_is_behind(journal))
        return refuse(q, KAFKA_COORDINATOR_LOADING);
    q->epoch = k->epoch;
    q->is_paused &= journal->committed_bytes < q->needed_bytes;
    if (!q->is_served && !q->is_paused) {
        if (q->handler->as_shared && share_table_find(&k->tables->shares, r->group)) {
            request_log_refusal(r, NULL,
                                "this is a share group: give the consumers another group.id");
            return refuse(q, q->handler->as_shared);
        }
        const size_t queued_bytes = writes ? 0 : journal->queue.size_bytes;
        enum step step = q->handler->serve(r, k->tables);
        if (journal->queue.size_bytes > queued_bytes) chore_wake(&k->chore);
        if (journal->queue.failed || (step == STEP_WAIT && (r->c->closing_ms || r->c->has_ended)))
            return refuse(q, KAFKA_NOT_COORDINATOR);
        if (step != STEP_DONE) return step;
        q->is_served = true;
        if (writes) q->needed_bytes = journal_mark(journal);
        q->until_ms = r->c->now_ms + QUESTION_MS;
    }
    if (journal->committed_bytes >= q->needed_bytes) return STEP_DONE;
    return wait_locked(k, q, KAFKA_COORDINATOR_NOT_AVAILABLE);
}

static enum step advance(struct request *r) {
    struct coordinator *k = r->c->port->coordinator;
    const struct topics_view view = replica_topics(r->s->replica);
    r->group_request->view = view;
    if (!r->group_request->until_ms) r->group_request->until_ms = r->c->now_ms + QUESTION_MS;
    mutex_lock(&k->lock);
    unlist_locked(r->group_request);
    enum step step = advance_locked(k, r->group_request, view.leads ? view.term : 0);
    mutex_unlock(&k->lock);
    step_fn *then = r->group_request->handler->then;
    return step == STEP_DONE && then ? request_continue(r, then) : step;
}

static void leave(struct request *r) {
    struct coordinator *k = r->c->port->coordinator;
    struct group_request *q = r->group_request;
    mutex_lock(&k->lock);
    unlist_locked(q);
    if (q->epoch == k->epoch && q->handler->leave) q->handler->leave(r, k->tables);
    mutex_unlock(&k->lock);
}

enum step coordinator_serve(struct request *r, const struct group_handler *handler) {
    if (!(r->group_request = REQUEST_NEW(r, struct group_request))) return STEP_DONE;
    *r->group_request =
        (struct group_request){.waiter = {wake_request}, .r = r, .handler = handler};
    r->leave = leave;
    return handler->needs_index ? coordinator_confirm(r) : coordinator_resume(r);
}

enum step coordinator_confirm(struct request *r) {
    return partitions_index(r, (struct partitions){0}, INDEX_TOPICS, advance);
}

enum step coordinator_serve_group(struct request *r, struct slice group,
                                  enum acl_operation operation,
                                  const struct group_handler *handler) {
    enum kafka_error error = coordinator_permit(r, group, operation);
    if (!error) return coordinator_serve(r, handler);
    handler->refuse(r, error);
    return STEP_DONE;
}

enum step coordinator_resume_committed(struct request *r) {
    r->group_request->is_paused = true;
    r->group_request->until_ms = r->c->now_ms + QUESTION_MS;
    return coordinator_resume(r);
}

enum step coordinator_resume(struct request *r) {
    return request_continue(r, advance);
}
