/* Gathers records into batches, and reports their results in order. client->mu guards all fields
 * that are not constant. Only the last batch of a producer can be outside of the backlog and the
 * window, and only while an earlier one has no result. That result sends it. */
#include "replog/producer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "client/lib/appends/backlog.h"
#include "client/lib/calls/batch.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/calls/exit.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/inherited.h"
#include "client/lib/calls/record_extras.h"

enum { MAX_BYTES = 16 << 20, TIMEOUT_MS = 120000, BATCH_BYTES = 256 << 10, OVERHEAD_BYTES = 64 };

struct callback {
    replog_send_fn fn; /* NULL: none */
    void *user;
};

struct record {
    replog_op op;
    struct slice key, value;
    struct callback callback;
    const replog_extras *extras; /* NULL: none */
    size_t extras_bytes;
};

struct gathered {
    struct backlog_item item; /* must be the first field */
    replog_producer *producer;
    struct gathered *next;
    struct callback *callbacks; /* one for each record */
    size_t n, capacity, n_without_callback;
    uint64_t size_bytes; /* counts towards max_bytes */
    bool is_sent, has_result, is_large;
    uint64_t first_seq;
    replog_error error;
};

struct replog_producer {
    replog_client *client; /* never a handle; constant, like the name and the options */
    char log[REPLOG_MAX_NAME_BYTES + 1];
    replog_producer_options options;
    struct cond changed;
    struct gathered *first, *last; /* whose callbacks have not begun; NULL: none */
    uint64_t size_bytes;           /* of these */
    uint64_t n_taken, n_completed; /* records */
    bool is_reserved;              /* a waiting send gets the next space */
    bool is_closing;
    uint64_t n_unreported, n_reported; /* failed records without a callback */
    replog_error failure;              /* of the unreported ones */
};

static void free_batch(struct gathered *b) {
    replog_batch_free(b->item.records);
    free(b->callbacks);
    free(b);
}

static void send_last_locked(replog_producer *p) {
    if (!p->last || p->last->is_sent) return;
    p->last->is_sent = true;
    backlog_add_locked(p->client, &p->last->item);
}

/* ---- Results */

static void keep_failure_locked(replog_producer *p, const struct gathered *b) {
    if (!p->n_unreported) {
        p->failure = b->error;
        client_exit_count_failures(1);
    }
    if (p->failure.outcome != b->error.outcome) p->failure.outcome = REPLOG_OUTCOME_UNKNOWN;
    p->n_unreported += b->n_without_callback;
}

static replog_status report_failure_locked(replog_producer *p, replog_error *err) {
    uint64_t n = p->n_unreported;
    if (!n) return REPLOG_OK;
    p->n_unreported = 0;
    p->n_reported += n;
    client_exit_count_failures(-1);
    (void)error_caused(
        err, p->failure.status, replog_error_cause(&p->failure), "%" PRIu64 " %s: %s", n,
        n == 1 ? "record has failed" : "records have failed; the first", p->failure.text);
    if (err) err->outcome = p->failure.outcome;
    return p->failure.status;
}

static void run_callbacks(const replog_client *c, const struct gathered *b) {
    replog_status status = b->error.status;
    for (size_t i = 0; i < b->n; i++) {
        const replog_send_result result = {.seq = b->first_seq + i};
        if (!b->callbacks[i].fn) continue;
        b->callbacks[i].fn(b->callbacks[i].user, status, status ? NULL : &result, &b->error);
        if (client_is_inherited(c)) thread_exit(); /* the callback has called fork() */
    }
}

/* Releases the lock while the callbacks run. */
static void complete_first_locked(replog_producer *p) {
    struct gathered *b = p->first;
    size_t n = b->n;
    p->first = b->next;
    if (!p->first) p->last = NULL;
    p->size_bytes -= b->size_bytes;
    if (b->error.status && b->n_without_callback) keep_failure_locked(p, b);
    client_exit_count_accepted(-1);
    mutex_unlock(&p->client->mu);
    run_callbacks(p->client, b);
    free_batch(b);
    mutex_lock(&p->client->mu);
    p->n_completed += n;
    cond_broadcast(&p->changed);
}

/* A failure may arrive before the results of earlier batches, and then waits for them. */
static void on_result(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    struct gathered *b = user;
    replog_producer *p = b->producer;
    mutex_lock(&p->client->mu);
    b->has_result = true;
    if (status)
        b->error = *error;
    else
        b->first_seq = result->first_seq;
    if (b->n > 1 && replog_error_cause(&b->error) == REPLOG_CAUSE_MESSAGE_TOO_LARGE) {
        (void)error_caused(&b->error, status, REPLOG_CAUSE_MESSAGE_TOO_LARGE,
                           "%s (batch_bytes of the producer is %u)", error->text,
                           p->options.batch_bytes);
        b->error.outcome = error->outcome;
    }
    send_last_locked(p);
    while (p->first && p->first->has_result) complete_first_locked(p);
    mutex_unlock(&p->client->mu);
}

/* ---- Sending */

static size_t content_bytes(const struct record *r) {
    return r->key.size_bytes + r->value.size_bytes + r->extras_bytes;
}

static bool has_room(const replog_producer *p, const struct record *r) {
    return !p->first || p->size_bytes + content_bytes(r) + OVERHEAD_BYTES <= p->options.max_bytes;
}

static bool takes_records(const replog_producer *p) {
    return !p->n_unreported && !p->is_closing && !p->client->stopping;
}

/* Waits for a change. Returns false at the deadline, which a quota moves. */
static bool wait_locked(replog_producer *p, uint64_t *deadline_ms) {
    if (cond_wait_until(&p->changed, &p->client->mu, *deadline_ms)) return true;
    *deadline_ms = client_after_quota_locked(p->client, *deadline_ms, p->options.timeout_ms);
    return clock_mono_ms() < *deadline_ms;
}

/* Waiting threads take turns, so that small records do not keep a large one out. */
static void wait_room_locked(replog_producer *p, const struct record *r) {
    if ((has_room(p, r) && !p->is_reserved) || client_may_wait_locked(p->client, "", NULL)) return;
    uint64_t deadline_ms = clock_mono_ms() + p->options.timeout_ms;
    while (p->is_reserved)
        if (!wait_locked(p, &deadline_ms)) return;
    p->is_reserved = true;
    while (takes_records(p) && !has_room(p, r) && wait_locked(p, &deadline_ms)) continue;
    p->is_reserved = false;
    cond_broadcast(&p->changed);
}

/* Returns false if out of memory, and leaves the batch unchanged. */
static bool gather_locked(struct gathered *b, const struct record *r) {
    if (!ARRAY_GROW(b->callbacks, b->n, b->capacity) ||
        client_batch_add(b->item.records, r->op, r->key, r->value, r->extras, NULL))
        return false;
    b->callbacks[b->n++] = r->callback;
    b->n_without_callback += !r->callback.fn;
    b->size_bytes += content_bytes(r) + OVERHEAD_BYTES;
    b->producer->size_bytes += content_bytes(r) + OVERHEAD_BYTES;
    b->producer->n_taken++;
    return true;
}

/* Does the same with a new batch. */
static bool begin_batch_locked(replog_producer *p, const struct record *r) {
    struct gathered *b = calloc(1, sizeof *b);
    if (!b) return false;
    b->producer = p;
    b->item = (struct backlog_item){.records = replog_batch_new(),
                                    .log = p->log,
                                    .deadline_ms = clock_mono_ms() + p->options.timeout_ms,
                                    .timeout_ms = p->options.timeout_ms,
                                    .fn = on_result};
    b->is_large = r->value.size_bytes > REPLOG_MAX_VALUE_BYTES;
    if (b->item.records && b->is_large) replog_batch_take_large(b->item.records);
    if (!b->item.records || !gather_locked(b, r)) {
        free_batch(b);
        return false;
    }
    bool is_idle = !p->last || p->last->has_result;
    send_last_locked(p);
    *(p->last ? &p->last->next : &p->first) = b;
    p->last = b;
    client_exit_count_accepted(1);
    backlog_announce_locked(p->client);
    if (is_idle) send_last_locked(p);
    return true;
}

static replog_status take_locked(replog_producer *p, const struct record *r, replog_error *err) {
    if (p->client->stopping) return error_set(err, REPLOG_CANCELLED, "the client was closed");
    if (p->is_closing) return error_set(err, REPLOG_CANCELLED, "the producer is closing");
    if (!has_room(p, r)) {
        const char *delay = client_delay_text_locked(p->client);
        return error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                         "the producer is full: %" PRIu64 " bytes have no result, max_bytes is "
                         "%" PRIu64 ": send the record again later%s%s",
                         p->size_bytes, p->options.max_bytes, *delay ? "; last failure: " : "",
                         delay);
    }
    const replog_batch *open = p->last ? p->last->item.records : NULL;
    /* A large value travels alone, because its log may refuse it. */
    bool fits = open && !p->last->is_large && r->value.size_bytes <= REPLOG_MAX_VALUE_BYTES &&
                client_batch_fits(open, content_bytes(r), p->options.batch_bytes);
    if (fits ? gather_locked(p->last, r) : begin_batch_locked(p, r)) return REPLOG_OK;
    return error_no_memory(err, "a record");
}

static replog_status not_taken(replog_status status, replog_error *err) {
    if (status && err) err->outcome = REPLOG_OUTCOME_NOT_APPLIED;
    return status;
}

/* Checks the extras of a record, and notes their size. A route would divide the batch into parts,
 * whose seqs do not follow the order of the sends. */
static replog_status measure_extras(const replog_producer *p, struct record *r, replog_error *err) {
    if (!p->log[0])
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "headers, event times and TTLs are not for the default log: open the "
                         "producer for a named log");
    if (client_extras_route(r->extras))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a record of a producer cannot have a log, a delay or a due time: append "
                         "it in a batch");
    const struct extras fields = client_extras_fields(r->extras);
    r->extras_bytes = extras_bytes(&fields);
    return extras_check(&fields, r->op, r->key.size_bytes, r->value.size_bytes, err);
}

static replog_status send_record(replog_producer *p, struct record *r, replog_error *err) {
    replog_client *c = p->client;
    bool is_large = r->value.size_bytes > REPLOG_MAX_VALUE_BYTES && c->takes_large && p->log[0] &&
                    !replog_extras_ttl(r->extras);
    replog_status status = client_is_inherited(c)
                               ? client_inherited_error(c, err)
                               : client_check_record(r->op, r->key, r->value, is_large, err);
    if (!status && !client_extras_are_empty(r->extras)) status = measure_extras(p, r, err);
    if (status) return not_taken(status, err);
    mutex_lock(&c->mu);
    wait_room_locked(p, r);
    if (!p->is_closing) status = report_failure_locked(p, err);
    if (!status) status = not_taken(take_locked(p, r, err), err);
    mutex_unlock(&c->mu);
    return status;
}

replog_status replog_producer_send(replog_producer *p, const void *key, size_t key_bytes,
                                   const void *value, size_t value_bytes, replog_send_fn fn,
                                   void *user, replog_error *err) {
    return replog_producer_send_with(p, key, key_bytes, value, value_bytes, NULL, fn, user, err);
}

replog_status replog_producer_send_with(replog_producer *p, const void *key, size_t key_bytes,
                                        const void *value, size_t value_bytes,
                                        const replog_extras *extras, replog_send_fn fn, void *user,
                                        replog_error *err) {
    struct record r = {REPLOG_OP_PUT, {key, key_bytes}, {value, value_bytes},
                       {fn, user},    extras,           0};
    return send_record(p, &r, err);
}

replog_status replog_producer_delete(replog_producer *p, const void *key, size_t key_bytes,
                                     replog_send_fn fn, void *user, replog_error *err) {
    return replog_producer_delete_with(p, key, key_bytes, NULL, fn, user, err);
}

replog_status replog_producer_delete_with(replog_producer *p, const void *key, size_t key_bytes,
                                          const replog_extras *extras, replog_send_fn fn,
                                          void *user, replog_error *err) {
    struct record r = {REPLOG_OP_DELETE, {key, key_bytes}, {NULL, 0}, {fn, user}, extras, 0};
    return send_record(p, &r, err);
}

/* ---- The life of a producer */

replog_status replog_producer_open(replog_client *client, const replog_producer_options *options,
                                   replog_producer **producer, replog_error *err) {
    replog_client *c = client_of(client);
    replog_status status = client_check_open(c, err);
    if (status) return status;
    if (c->no_session)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a producer needs a session: open its client without no_session");
    if (options && options->batch_bytes > REPLOG_MAX_BATCH_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "batch_bytes is %u, limit %u",
                         options->batch_bytes, REPLOG_MAX_BATCH_BYTES);
    replog_producer *p = calloc(1, sizeof *p);
    if (!p) return error_no_memory(err, "a producer");
    if (options) p->options = *options;
    if (!p->options.max_bytes) p->options.max_bytes = MAX_BYTES;
    if (!p->options.timeout_ms) p->options.timeout_ms = TIMEOUT_MS;
    if (!p->options.batch_bytes) p->options.batch_bytes = BATCH_BYTES;
    snprintf(p->log, sizeof p->log, "%s", client_log_of(client));
    cond_init(&p->changed);
    p->client = c;
    c->refs++;
    *producer = p;
    return REPLOG_OK;
}

/* The wait ends, because each batch has a deadline. */
static replog_status flush_locked(replog_producer *p, replog_error *err) {
    uint64_t n_taken = p->n_taken;
    send_last_locked(p);
    while (p->n_completed < n_taken) cond_wait(&p->changed, &p->client->mu);
    return report_failure_locked(p, err);
}

replog_status replog_producer_flush(replog_producer *p, replog_error *err) {
    replog_client *c = p->client;
    if (client_is_inherited(c)) return client_inherited_error(c, err);
    mutex_lock(&c->mu);
    replog_status status = client_may_wait_locked(c, __func__, err);
    if (!status) status = flush_locked(p, err);
    mutex_unlock(&c->mu);
    return status;
}

uint64_t replog_producer_failures(replog_producer *p) {
    if (client_is_inherited(p->client)) return 0;
    mutex_lock(&p->client->mu);
    uint64_t n = p->n_reported;
    mutex_unlock(&p->client->mu);
    return n;
}

replog_status replog_producer_close(replog_producer *p, replog_error *err) {
    if (!p) return REPLOG_OK;
    replog_client *c = p->client;
    if (client_keep_inherited(c, p)) return client_inherited_error(c, err);
    mutex_lock(&c->mu);
    replog_status status = client_may_wait_locked(c, __func__, err);
    if (status) {
        mutex_unlock(&c->mu);
        return status;
    }
    p->is_closing = true;
    status = flush_locked(p, err);
    mutex_unlock(&c->mu);
    cond_destroy(&p->changed);
    free(p);
    client_unref(c);
    return status;
}
