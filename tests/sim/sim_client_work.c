/* sim_client_work.c: what clients do: append, read, get, truncate; and what must work at the
 * end. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "client/lib/calls/probe.h"
#include "state/apply.h"
#include "state/tables/session.h"
#include "sim_ailing.h"
#include "sim_backup.h"
#include "sim_client.h"
#include "sim_health.h"
#include "sim_rpc.h"
#include "sim_names.h"
#include "sim_scan.h"
#include "sim_watch.h"

enum {
    US_PER_BYTE = 3, /* longer pauses after large appends */
    MOST_REST_US = 1000000,
    NEXT_MS = 400, /* of one wait for the next record */
    READ_RECORDS = 200,
    SLOW_US = 20000,
    IN_BURST_US = 600,
    CALLBACK_APPENDS_ONE_IN = 20,
    CALLBACK_NUMBER = 2, /* the number of the thread that appends in callbacks */
    CATCHES_UP_MS = 300,
    ROUND_TRIP_US = 50000, /* the longest wait for the next window of a read that flows */
    TRUNCATES_MS = 3000,
    PROBE_MS = 4000 /* longer than a member needs to notice that its disk hangs */
};

static uint64_t pick(struct sim_client *c, uint64_t low, uint64_t high) {
    return rng_between(&c->rng, low, high);
}

static bool percent(struct sim_client *c, unsigned p) {
    return pick(c, 1, 100) <= p;
}

/* Sleeps, but not beyond the last call. */
static void nap(const struct sim_client *c, uint64_t us) {
    uint64_t now = sim_now_us(c->sim), end = sim_last_call_us(c->sim);
    if (!sim_client_goes_on(c)) return;
    sim_thread_sleep(end - now < us ? end - now : us);
}

static void rest(struct sim_client *c, uint64_t more_us) {
    uint64_t us = c->style.pause_us;
    nap(c, pick(c, us / 2, us + us / 2) + (more_us < MOST_REST_US ? more_us : MOST_REST_US));
}

static void task_over(struct sim_task *task) {
    task->client->n_tasks--;
    free(task);
}

/* Returns true if a call must succeed: all faults have ended, a majority is undamaged, and the
 * timeout is long enough. */
static bool must_succeed(const struct sim_client *c, uint64_t asked_us, uint64_t timeout_ms) {
    return c->knows_all && !c->process.dead && !c->leaving && asked_us >= sim_healed_us(c->sim) &&
           timeout_ms >= sim_sure_ms(c->sim) && sim_must_progress(c->sim);
}

/* With fixed endpoints, a member that is behind forwards calls over its slow link. */
static bool may_crawl(const struct sim_client *c) {
    return sim_ailing_has_slow_link() && c->style.options.fixed_endpoints;
}

static void check_progress(const struct sim_client *c, uint64_t asked_us, uint64_t timeout_ms,
                           const char *what, replog_status status, const char *text) {
    if (status == REPLOG_OK) return;
    if (!must_succeed(c, asked_us, timeout_ms)) {
        enum sim_excuse why = !sim_must_progress(c->sim) ? EXCUSE_NO_MAJORITY
                              : c->verifies              ? EXCUSE_RUN_ENDS
                              : c->knows_all             ? EXCUSE_SHORT_TIMEOUT
                                                         : EXCUSE_FEW_ENDPOINTS;
        (void)sim_excuse(c->sim, why,
                         asked_us >= sim_healed_us(c->sim) && !c->process.dead && !c->leaving);
        return;
    }
    sim_fail(c->sim, "[progress] the faults have ended, but client %u cannot %s: %s: %s",
             c->process.who, what, replog_status_name(status), text);
}

/* ---- Appending */

/* An append without an answer. */
struct sim_open_append {
    struct sim_open_append *next, **at;
    struct sim_client *client;
    uint32_t append;
    enum replog_ack ack;
    unsigned log;
    uint64_t floor, asked_us;
    uint64_t n_evicted; /* refusals of evicted sessions up to then */
    uint64_t share_us;  /* see share_us_of */
    uint64_t queued_ms; /* likewise, including the backlog of its client */
    uint32_t timeout_ms;
    bool lost; /* its process has died, and the answer is ignored */
};

void sim_client_lose_appends(struct sim_client *c) {
    for (struct sim_open_append *t = c->open; t; t = t->next) {
        if (!t->lost) sim_oracle_append_lost(c->sim, t->append);
        t->lost = true;
    }
}

enum { FURTHER_WRITERS = 4 }; /* the clients of named logs and of Kafka have several streams */

/* Returns the time that an append takes in a run with a slow store, if all writers get equal
 * shares of its speed. Returns 0 in other runs. */
static uint64_t share_us_of(struct sim *sim, uint32_t append, unsigned log,
                            const replog_batch *batch) {
    if (sim_pace_floor_ns(sim) == 0) return 0;
    uint32_t n = (uint32_t)replog_batch_count(batch);
    uint16_t flags = log ? BLOCK_LOG : 0;
    for (uint32_t i = 0; i < n && !(flags & BLOCK_KEYED); i++) {
        struct slice key, value;
        (void)sim_oracle_record(sim, append, i, &key, &value);
        if (key.size_bytes) flags |= BLOCK_KEYED;
    }
    uint64_t cost = apply_cost_of(NULL, flags, n, replog_batch_bytes(batch));
    return cost * sim_pace_floor_ns(sim) * (sim_clients_n(sim) + FURTHER_WRITERS) / 1000;
}

static struct sim_open_append *open_append_new(struct sim_client *c, uint32_t append, unsigned log,
                                               const replog_batch *batch,
                                               const replog_append_options *options) {
    struct sim_open_append *t = calloc(1, sizeof *t);
    CHECK(t != NULL);
    t->client = c;
    t->append = append;
    t->ack = options->ack;
    t->log = log;
    t->floor = sim_oracle_log_end(c->sim);
    t->timeout_ms = options->timeout_ms;
    t->asked_us = sim_now_us(c->sim);
    t->n_evicted = sim_counters(c->sim)->evicted;
    t->share_us = share_us_of(c->sim, append, log, batch);
    if (c->share_until_us < t->asked_us) c->share_until_us = t->asked_us;
    c->share_until_us += t->share_us;
    t->queued_ms = (c->share_until_us - t->asked_us) / 1000;
    t->next = c->open;
    t->at = &c->open;
    if (t->next) t->next->at = &t->next;
    c->open = t;
    return t;
}

static void open_append_free(struct sim_open_append *t) {
    *t->at = t->next;
    if (t->next) t->next->at = t->at;
    free(t);
}

/* Returns true if other clients still use all places for sessions, or for their results. */
static bool is_crowded_out(const struct sim_open_append *t, const char *text) {
    return sim_max_sessions(t->client->sim) < SESSION_MAX &&
           (strstr(text, "sessions were used within") || strstr(text, "sessions in use hold")) &&
           sim_client_others_append(t->client, t->asked_us + t->timeout_ms * UINT64_C(500));
}

/* A named session has one order for all acknowledgements, and they share a small window. */
static bool has_waited_for_all(const struct sim_open_append *t) {
    const struct sim_client *c = t->client;
    if (!c->style.options.session_name && c->style.options.window > 16) return false;
    for (const struct sim_open_append *k = c->open; k; k = k->next)
        if (k->ack == REPLOG_ACK_ALL) return true;
    return c->all_ended_us >= t->asked_us;
}

/* Returns true if the append got its turn too late, because earlier ones of its client were still
 * entering the log. That includes expired ones, which are still sent. */
static bool has_backlog(const struct sim_open_append *t) {
    struct sim *sim = t->client->sim;
    uint64_t seq = t->client->verifies ? 0 : sim_oracle_backlog_seq(sim, t->append);
    return seq && sim_age_ms(sim, seq) < sim_sure_ms(sim);
}

/* Slow stores and links stay slow after the faults, and a client may exceed its share of them. */
static bool excuse_timeout(const struct sim_open_append *t) {
    const struct sim_client *c = t->client;
    struct sim *sim = c->sim;
    bool is_absent = sim_n_destroyed(sim) > 0;
    bool exceeds_share = t->queued_ms + sim_sure_ms(sim) > t->timeout_ms;
    return sim_excuse(sim, EXCUSE_ALL_ABSENT, is_absent && t->ack == REPLOG_ACK_ALL) ||
           sim_excuse(sim, EXCUSE_AFTER_ALL, is_absent && has_waited_for_all(t)) ||
           sim_excuse(sim, EXCUSE_STORE_BACKLOG, exceeds_share && has_backlog(t)) ||
           sim_excuse(sim, EXCUSE_LINK_BACKLOG, may_crawl(c) && has_backlog(t)) ||
           /* each new session is evicted while its answer waits for that link */
           sim_excuse(sim, EXCUSE_LINK_EVICTED,
                      may_crawl(c) && sim_counters(sim)->evicted > t->n_evicted);
}

static bool reports_takeover(const char *text) {
    return strstr(text, "was taken over by another client");
}

/* Returns true if the library has ended its session, because an append in doubt was refused. */
static bool reports_giving_up(const char *text) {
    return strstr(text, "has ended, because an append") ||
           strstr(text, "has ended after a refused");
}

/* Returns true if the client's named session has ended. The log must confirm a takeover. */
static bool excuse_named(const struct sim_client *c, const char *text) {
    struct sim *sim = c->sim;
    if (!reports_takeover(text)) return sim_excuse(sim, EXCUSE_GIVEN_UP, reports_giving_up(text));
    return sim_excuse(sim, EXCUSE_FENCED, sim_oracle_session_has_ended(sim, c->named_session)) ||
           sim_excuse(sim, EXCUSE_FENCED_UNSEEN,
                      !c->named_session || sim_has_lost(sim) || sim_is_ahead(sim));
}

/* Returns true if a known cause explains the failure of an append that had to succeed. */
static bool excuse_append(const struct sim_open_append *t, replog_status status, const char *text) {
    const struct sim_client *c = t->client;
    const replog_client_options *o = &c->style.options;
    struct sim *sim = c->sim;
    if (sim_excuse(sim, EXCUSE_CROWDED, is_crowded_out(t, text))) {
        if (c->verifies) sim_client_regain_time(c, t->asked_us);
        return true;
    }
    bool is_repeated = !o->no_session && t->ack != REPLOG_ACK_LEADER;
    if (sim_excuse(sim, EXCUSE_NO_RETRY, !is_repeated && status == REPLOG_UNAVAILABLE)) return true;
    /* A timeout has the status of the last refusal, which may have come in its last moment. */
    if (t->ack == REPLOG_ACK_ALL && status == REPLOG_RESOURCE_EXHAUSTED &&
        strstr(text, "not answered within"))
        return sim_excuse(sim, EXCUSE_ALL_ABSENT, sim_n_destroyed(sim) > 0);
    if (status != REPLOG_FAILED_PRECONDITION)
        return status == REPLOG_DEADLINE_EXCEEDED && excuse_timeout(t);
    if (o->session_name) return excuse_named(c, text);
    /* sim_oracle_node_refused checks each eviction that a member reports. */
    return sim_excuse(sim, EXCUSE_EVICTED, strstr(text, "evicted") != NULL);
}

static void report_answer(struct sim_open_append *t, replog_status status,
                          const replog_append_result *result, const replog_error *error) {
    struct sim_client *c = t->client;
    const char *text = status ? error->text : "";
    if (t->lost) return;
    c->answered_us = sim_now_us(c->sim);
    if (status == REPLOG_OK) {
        sim_trace(c->sim, c->process.who,
                  "append %" PRIu32 ": %" PRIu64 "..%" PRIu64 " of term %" PRIu64, t->append,
                  result->first_seq, result->last_seq, result->term);
    } else {
        sim_trace(c->sim, c->process.who, "append %" PRIu32 ": %s: %s", t->append,
                  replog_status_name(status), text);
    }
    if (status == REPLOG_ABORTED) sim_oracle_append_rejected(c->sim, t->append, error->actual_seq);
    sim_oracle_append_answered(c->sim, t->append, status, result, text,
                               status ? error->outcome : REPLOG_OUTCOME_UNKNOWN);
    if (t->ack == REPLOG_ACK_ALL) c->all_ended_us = c->answered_us;
    if (status == REPLOG_ABORTED ||
        (t->log && sim_oracle_log_error(c->sim, t->log, t->floor, status, text)))
        return;
    if (sim_service_lacks_key(c->sim, status, text)) return;
    if (status && must_succeed(c, t->asked_us, t->timeout_ms) && excuse_append(t, status, text))
        return;
    check_progress(c, t->asked_us, t->timeout_ms, "append", status, text);
}

static unsigned draw_log(struct sim_client *c) {
    bool is_named = c->style.percent_named && percent(c, c->style.percent_named);
    return is_named ? (unsigned)pick(c, 1, SIM_N_LOGS) : 0;
}

/* The key of *condition must be freed after the append was submitted. */
static uint32_t make_append(struct sim_client *c, unsigned thread, unsigned log,
                            replog_batch *batch, replog_append_options *options,
                            replog_condition *condition) {
    static const char *const names[] = {"QUORUM", "LEADER", "ALL"};
    const struct sim_style *s = &c->style;
    struct sim_append a = {.lane = {c->process.who, c->life, false, thread},
                           .ack = percent(c, s->percent_leader) ? REPLOG_ACK_LEADER
                                  : percent(c, s->percent_all)  ? REPLOG_ACK_ALL
                                                                : REPLOG_ACK_QUORUM,
                           .single = percent(c, s->percent_single),
                           .log = log,
                           .value_min = s->value_min,
                           .value_max = s->value_max,
                           .percent_keyed = s->percent_keyed,
                           .percent_deletes = s->percent_deletes};
    if (log && sim_oracle_log(c->sim, log).compacts && !percent(c, 10)) a.percent_keyed = 100;
    a.lane.all = a.ack == REPLOG_ACK_ALL && !s->options.session_name;
    a.numbered = !s->options.no_session && a.ack != REPLOG_ACK_LEADER;
    a.n_records = a.single ? 1 : (uint32_t)pick(c, 1, s->most_records);
    if (!a.single && percent(c, s->percent_huge)) {
        static const uint32_t near[][2] = {{2, 1048576}, {65535, 40}, {3000, 900}};
        const uint32_t *shape = near[pick(c, 0, 2)];
        a.n_records = shape[0];
        a.value_min = a.value_max = shape[1];
        a.percent_keyed = 0;
    }
    *options = (replog_append_options){
        .ack = a.ack, .single = a.single, .timeout_ms = sim_client_timeout_ms(c)};
    *condition = (replog_condition){0};
    if (!c->verifies) sim_names_draw_condition(c->sim, &a, condition);
    /* The key of a condition counts towards the limit of the batch. */
    if (a.n_records == 65535 && condition->key_bytes > 48) a.value_min = a.value_max = 38;
    options->conditions = condition;
    options->n_conditions = a.has_condition;
    uint32_t append = sim_oracle_append(c->sim, &a);
    sim_oracle_fill(c->sim, append, batch);
    sim_trace(c->sim, c->process.who,
              "append %" PRIu32 " begins: %s, %" PRIu32 " records, %zu bytes%s", append,
              names[a.ack], a.n_records, replog_batch_bytes(batch), a.single ? ", single" : "");
    return append;
}

static void append_async(struct sim_client *c, unsigned thread, replog_batch *batch);

static void on_append(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    struct sim_open_append *t = user;
    struct sim_client *c = t->client;
    report_answer(t, status, result, error);
    open_append_free(t);
    if (sim_client_goes_on(c) && pick(c, 1, CALLBACK_APPENDS_ONE_IN) == 1) {
        replog_batch *batch = replog_batch_new();
        CHECK(batch != NULL);
        append_async(c, CALLBACK_NUMBER, batch);
        replog_batch_free(batch);
    }
}

static void append_async(struct sim_client *c, unsigned thread, replog_batch *batch) {
    replog_append_options options;
    replog_condition condition;
    replog_error err = {.text = ""};
    unsigned log = draw_log(c);
    uint32_t append = make_append(c, thread, log, batch, &options, &condition);
    struct sim_open_append *t = open_append_new(c, append, log, batch, &options);
    replog_status status =
        replog_append_async(log ? c->logs[log] : c->lib, batch, &options, on_append, t, &err);
    free((void *)condition.key);
    if (status == REPLOG_OK) return;
    bool is_fenced = status == REPLOG_FAILED_PRECONDITION && c->style.options.session_name &&
                     (reports_takeover(err.text) || reports_giving_up(err.text));
    if (status != REPLOG_RESOURCE_EXHAUSTED && status != REPLOG_CANCELLED && !is_fenced)
        sim_fail(c->sim, "[client] append %" PRIu32 ": replog_append_async failed: %s", append,
                 err.text);
    sim_trace(c->sim, c->process.who, "append %" PRIu32 " not accepted: %s", append, err.text);
    if (!t->lost) sim_oracle_append_refused(c->sim, append);
    c->share_until_us -= t->share_us;
    open_append_free(t);
}

static void append_sync(struct sim_client *c, unsigned thread, replog_batch *batch) {
    replog_append_options options;
    replog_append_result result;
    replog_condition condition;
    replog_error err = {.text = ""};
    unsigned log = draw_log(c);
    uint32_t append = make_append(c, thread, log, batch, &options, &condition);
    struct sim_open_append *t = open_append_new(c, append, log, batch, &options);
    replog_status status =
        replog_append(log ? c->logs[log] : c->lib, batch, &options, &result, &err);
    free((void *)condition.key);
    report_answer(t, status, status ? NULL : &result, &err);
    open_append_free(t);
}

void sim_appender(void *arg) {
    struct sim_task *task = arg;
    struct sim_client *c = task->client;
    replog_batch *batch = replog_batch_new();
    CHECK(batch != NULL);
    uint64_t left_of_burst = 0;
    while (sim_client_goes_on(c)) {
        replog_batch_clear(batch);
        if (left_of_burst == 0) left_of_burst = pick(c, 1, c->style.most_in_burst);
        if (percent(c, c->style.percent_sync)) {
            append_sync(c, task->number, batch);
        } else {
            append_async(c, task->number, batch);
        }
        if (--left_of_burst > 0)
            nap(c, pick(c, 0, IN_BURST_US));
        else
            rest(c, replog_batch_bytes(batch) * US_PER_BYTE);
    }
    replog_batch_free(batch);
    task_over(task);
}

/* ---- Reading the log */

/* Reads to the end, or until `most` records were read. */
static replog_status read_all(struct sim_client *c, replog_reader *reader, struct sim_read *read,
                              uint32_t next_ms, uint64_t most, replog_error *err) {
    bool slow = !c->verifies && pick(c, 0, 5) == 0; /* makes the server wait */
    for (uint64_t n = 0; n < most;) {
        replog_entry entry;
        if (slow) nap(c, pick(c, 0, SLOW_US));
        replog_status status = replog_reader_next(reader, next_ms, &entry, err);
        if (c->process.dead || c->leaving) return REPLOG_CANCELLED;
        if (status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE) {
            if (c->verifies || !sim_client_goes_on(c)) return status;
            n += most / 8; /* ends even if no record arrives */
            continue;
        }
        if (status != REPLOG_OK) {
            sim_trace(c->sim, c->process.who, "read after %" PRIu64 " ends: %s: %s", read->last,
                      replog_status_name(status), err->text);
            sim_oracle_read_ended(c->sim, read, status, err->text);
            return status;
        }
        sim_oracle_read_record(c->sim, read, &entry);
        n++;
    }
    return REPLOG_OK;
}

static void draw_read(struct sim_client *c, struct sim_read *read, replog_read_options *o) {
    uint64_t end = sim_oracle_log_end(c->sim);
    o->follow = pick(c, 0, 1) == 1;
    o->markers = pick(c, 0, 1) == 1;
    if (pick(c, 0, 3) > 0) o->from_seq = pick(c, end > 200 ? end - 200 : 0, end + 1);
    if (pick(c, 0, 5) == 0) o->from_seq = pick(c, 0, end + 1);
    if (pick(c, 0, 3) == 0) o->to_seq = pick(c, o->from_seq ? o->from_seq : 1, end + 3);
    if (pick(c, 0, 3) == 0)
        o->only_endpoint = sim_rpc_client_address(pick(c, 1, sim_n_nodes(c->sim)));
    *read = (struct sim_read){.who = c->process.who,
                              .from = o->from_seq,
                              .to = o->to_seq,
                              .follow = o->follow,
                              .markers = o->markers,
                              .local = o->only_endpoint != NULL,
                              .floor = sim_oracle_floor(c->sim)};
    if (pick(c, 0, 2) > 0) return;
    struct slice key = sim_oracle_key(c->sim, (unsigned)pick(c, 0, sim_oracle_n_keys(c->sim) - 1));
    o->key_prefix_bytes = (uint32_t)pick(c, 1, sizeof read->prefix - 1);
    o->key_prefix = memcpy(read->prefix, key.data, o->key_prefix_bytes);
}

void sim_reader(void *arg) {
    struct sim_task *task = arg;
    struct sim_client *c = task->client;
    while (sim_client_goes_on(c)) {
        replog_read_options options = {0};
        struct sim_read read;
        replog_reader *reader;
        replog_error err = {.text = ""};
        draw_read(c, &read, &options);
        if (replog_reader_open(c->lib, &options, &reader, &err)) {
            if (strstr(err.text, "knows 15 endpoints") == NULL)
                sim_fail(c->sim, "[client] client %u: replog_reader_open failed: %s",
                         c->process.who, err.text);
        } else {
            sim_trace(c->sim, c->process.who, "reads %" PRIu64 "..%" PRIu64 "%s%s%s %s", read.from,
                      read.to, read.follow ? " follow" : "", read.markers ? " markers" : "",
                      read.local ? " local" : "", read.prefix);
            (void)read_all(c, reader, &read, NEXT_MS, READ_RECORDS, &err);
            replog_reader_close(reader);
        }
        rest(c, 0);
    }
    task_over(task);
}

/* ---- Gets */

static void get_one(struct sim_client *c, unsigned key, bool stale, uint32_t timeout_ms) {
    struct slice bytes = sim_oracle_key(c->sim, key);
    uint8_t *copy = malloc(bytes.size_bytes);
    void *value = NULL;
    size_t value_bytes = 0;
    replog_error err = {.text = ""};
    uint64_t asked_us = sim_now_us(c->sim);
    struct sim_get get = {
        .who = c->process.who, .key = key, .stale = stale, .floor = sim_oracle_floor(c->sim)};
    CHECK(copy != NULL);
    memcpy(copy, bytes.data, bytes.size_bytes);
    replog_status status = replog_get(c->lib, copy, bytes.size_bytes, stale, timeout_ms, &value,
                                      &value_bytes, &get.seq, &err);
    free(copy);
    if (!c->process.dead) {
        sim_trace(c->sim, c->process.who, "get %u%s: %s %" PRIu64, key, stale ? " stale" : "",
                  replog_status_name(status), get.seq);
        if (status == REPLOG_OK || status == REPLOG_NOT_FOUND) {
            get.found = status == REPLOG_OK;
            get.value = (struct slice){value, value_bytes};
            sim_oracle_get_answered(c->sim, &get);
        } else {
            check_progress(c, asked_us, timeout_ms, "get", status, err.text);
        }
    }
    if (status == REPLOG_OK) free(value);
}

void sim_getter(void *arg) {
    struct sim_task *task = arg;
    struct sim_client *c = task->client;
    while (sim_client_goes_on(c)) {
        unsigned key = (unsigned)pick(c, 0, sim_oracle_n_keys(c->sim) - 1);
        get_one(c, key, pick(c, 0, 2) == 0, sim_client_timeout_ms(c));
        nap(c, pick(c, 0, c->style.get_us));
    }
    task_over(task);
}

/* ---- Operating */

static replog_status truncate_one(struct sim_client *c, uint64_t upto, uint32_t timeout_ms) {
    replog_truncate_result result;
    replog_error err = {.text = ""};
    sim_oracle_truncate_asked(c->sim, upto);
    replog_status status = replog_truncate(c->lib, upto, timeout_ms, &result, &err);
    if (c->process.dead) return REPLOG_CANCELLED;
    sim_trace(c->sim, c->process.who, "truncate %" PRIu64 ": %s %" PRIu64, upto,
              replog_status_name(status), status ? 0 : result.first_seq);
    if (status == REPLOG_OK) sim_oracle_truncate_answered(c->sim, &result);
    return status;
}

/* Returns the safe seq, or 0 if the call failed. */
static uint64_t checkpoint_one(struct sim_client *c, uint32_t timeout_ms) {
    uint64_t seq = 0, safe_seq = 0, asked_us = sim_now_us(c->sim);
    replog_error err = {.text = ""};
    replog_status status = replog_checkpoint(c->lib, timeout_ms, &seq, &safe_seq, &err);
    if (c->process.dead) return 0;
    sim_trace(c->sim, c->process.who, "checkpoint: %s %" PRIu64 " safe %" PRIu64,
              replog_status_name(status), seq, safe_seq);
    /* That member's store is flushed too late. */
    bool is_slow = sim_has_slow_disk(c->sim) || sim_ailing_has_slow_link();
    if (!sim_excuse(c->sim, EXCUSE_SLOW_FLUSH,
                    status && is_slow && must_succeed(c, asked_us, timeout_ms)))
        check_progress(c, asked_us, timeout_ms, "checkpoint", status, err.text);
    return status == REPLOG_OK ? safe_seq : 0;
}

static void ask_status(struct sim_client *c, uint32_t timeout_ms) {
    replog_cluster_status view;
    replog_error err = {.text = ""};
    uint64_t asked_us = sim_now_us(c->sim);
    replog_status status = replog_get_status(c->lib, timeout_ms, &view, &err);
    if (c->process.dead) return;
    check_progress(c, asked_us, timeout_ms, "ask for the status", status, err.text);
}

/* Members with the same log must have the same store. */
static void check_hashes(struct sim_client *c, const replog_verify_result *r) {
    const replog_member_hash *first = NULL;
    if (sim_has_lost(c->sim)) return;
    sim_trace(c->sim, c->process.who, "compares the members at seq %" PRIu64, r->seq);
    for (uint32_t i = 0; i < r->n_members; i++) {
        const replog_member_hash *m = &r->members[i];
        if (m->error[0]) continue;
        if (!first) first = m;
        if (m->chain != first->chain || m->store != first->store)
            sim_fail(c->sim,
                     "[same-stores] members %" PRIu64 " and %" PRIu64 " differ at seq %" PRIu64
                     ": log %016" PRIx64 " and %016" PRIx64 ", store %016" PRIx64
                     " and %016" PRIx64,
                     first->id, m->id, r->seq, first->chain, m->chain, first->store, m->store);
    }
}

/* Compares the whole stores, or some parts. The next time, the leader continues after those. */
static void compare_members(struct sim_client *c, uint32_t timeout_ms) {
    enum { MAX_PARTS = 4 };
    struct verify_request request = {.part_bytes = pick(c, 0, 1) ? pick(c, 1, 20000) : 0};
    struct verify_reply reply = {.has_more = true};
    replog_error err = {.text = ""};
    for (int i = 0; i < MAX_PARTS && reply.has_more && !c->process.dead; i++) {
        if (client_verify(c->lib, &request, timeout_ms, &reply, &err) != REPLOG_OK) break;
        buffer_free(&request.place);
        request.place = reply.place;
        if (!c->process.dead) check_hashes(c, &reply.result);
    }
    buffer_free(&request.place);
}

void sim_operator(void *arg) {
    struct sim_task *task = arg;
    struct sim_client *c = task->client;
    while (sim_client_goes_on(c)) {
        uint64_t end = sim_oracle_log_end(c->sim);
        nap(c, pick(c, 50000, 1500000));
        if (!sim_client_goes_on(c)) break;
        uint32_t timeout_ms = sim_client_timeout_ms(c);
        switch (pick(c, 0, 4)) {
        case 4:
            compare_members(c, timeout_ms);
            break;
        case 0:
            ask_status(c, timeout_ms);
            break;
        case 1:
            if (end > 0)
                (void)truncate_one(c, pick(c, 1, end * c->style.most_truncate_percent / 100 + 1),
                                   timeout_ms);
            break;
        default:
            (void)checkpoint_one(c, timeout_ms);
        }
    }
    task_over(task);
}

/* ---- Checks at the end */

/* Returns true if no time is left for another call, because earlier calls waited for members that
 * could not answer. */
static bool gives_up(const struct sim_client *c) {
    return !sim_must_progress(c->sim) &&
           sim_end_us(c->sim) - sim_now_us(c->sim) <= 2 * (uint64_t)SIM_LAST_MS * 1000;
}

static void verify_append(struct sim_client *c, enum replog_ack ack) {
    struct sim_style *s = &c->style;
    replog_batch *batch = replog_batch_new();
    CHECK(batch != NULL);
    s->most_records = 3;
    s->value_max = 100;
    s->percent_keyed = 0; /* a long key may exceed the size limit of appends in this run */
    s->percent_all = ack == REPLOG_ACK_ALL ? 100 : 0;
    append_sync(c, 0, batch);
    replog_batch_free(batch);
}

/* Returns the deadline of a step that a slow link can stretch beyond the end of the run. */
static uint64_t half_time_us(const struct sim_client *c) {
    return (sim_now_us(c->sim) + sim_end_us(c->sim)) / 2;
}

/* Appends more than a slow link carries in the time that a client may have to wait. */
static void make_backlog(struct sim_client *c) {
    struct sim_style *s = &c->style;
    replog_batch *batch = replog_batch_new();
    CHECK(batch != NULL);
    s->value_min = s->value_max = 3000;
    uint64_t until_us = half_time_us(c); /* the quorum may need that link */
    for (int i = 0; i < 150 && sim_now_us(c->sim) < until_us; i++) {
        replog_batch_clear(batch);
        append_sync(c, 0, batch);
    }
    s->value_min = 0;
    replog_batch_free(batch);
}

/* Reads every record from the first seq on. */
static void verify_log(struct sim_client *c) {
    replog_read_options options = {.markers = true};
    struct sim_read read = {
        .who = c->process.who, .markers = true, .floor = sim_oracle_floor(c->sim)};
    replog_reader *reader;
    replog_error err = {.text = ""};
    uint64_t asked_us = sim_now_us(c->sim);
    uint32_t timeout_ms = sim_client_timeout_ms(c);
    CHECK(replog_reader_open(c->lib, &options, &reader, &err) == REPLOG_OK);
    replog_status status = REPLOG_OK;
    /* A long log may need more round trips than the run has time for. Longer waits still count. */
    for (uint64_t late_us = half_time_us(c); status == REPLOG_OK;) {
        uint64_t since_us = sim_now_us(c->sim);
        status = read_all(c, reader, &read, timeout_ms, 1, &err);
        if (since_us > late_us && sim_now_us(c->sim) - since_us <= ROUND_TRIP_US)
            sim_client_regain_time(c, since_us);
    }
    if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
    /* another client may truncate the log meanwhile, and damage may be found */
    bool allowed = status == REPLOG_OUT_OF_RANGE || status == REPLOG_DATA_LOSS;
    if (!sim_excuse(c->sim, EXCUSE_LAST_READ, allowed))
        check_progress(c, asked_us, timeout_ms, "read the log", status, err.text);
    replog_reader_close(reader);
}

/* Reads until `seq` has arrived or the timeout has passed. */
static replog_status follow_to(struct sim_client *c, replog_reader *reader, struct sim_read *read,
                               uint64_t seq, uint32_t timeout_ms, replog_error *err) {
    replog_status status = REPLOG_OK;
    uint64_t until_us = sim_now_us(c->sim) + (uint64_t)timeout_ms * 1000;
    while (status == REPLOG_OK && read->last < seq && !c->process.dead) {
        replog_entry entry;
        uint64_t now_us = sim_now_us(c->sim);
        if (now_us >= until_us) return REPLOG_DEADLINE_EXCEEDED;
        status =
            replog_reader_next(reader, (uint32_t)((until_us - now_us + 999) / 1000), &entry, err);
        if (status == REPLOG_OK && !c->process.dead) sim_oracle_read_record(c->sim, read, &entry);
    }
    bool ended = status && status != REPLOG_DEADLINE_EXCEEDED && status != REPLOG_UNAVAILABLE;
    if (ended && !c->process.dead) sim_oracle_read_ended(c->sim, read, status, err->text);
    return status;
}

/* Checks that a reader at the end of the log receives the next append. */
static void verify_follow(struct sim_client *c) {
    uint64_t floor = sim_oracle_floor(c->sim);
    replog_read_options options = {.markers = true, .follow = true, .from_seq = floor + 1};
    struct sim_read read = {
        .who = c->process.who, .markers = true, .follow = true, .from = floor + 1, .floor = floor};
    replog_reader *reader;
    replog_error err = {.text = ""};
    CHECK(replog_reader_open(c->lib, &options, &reader, &err) == REPLOG_OK);
    (void)follow_to(c, reader, &read, UINT64_MAX, CATCHES_UP_MS, &err);
    sim_ailing_begin(c->sim);
    verify_append(c, REPLOG_ACK_QUORUM);
    if (sim_ailing_needs_backlog()) make_backlog(c);
    uint64_t asked_us = sim_now_us(c->sim);
    uint32_t timeout_ms = sim_client_timeout_ms(c);
    replog_status status = REPLOG_DEADLINE_EXCEEDED;
    uint64_t last_seq = sim_oracle_default_seq(c->sim, sim_oracle_floor(c->sim));
    if (!gives_up(c)) status = follow_to(c, reader, &read, last_seq, timeout_ms, &err);
    /* As in verify_log. After a loss of unsynced data, the log may end before this reader. */
    bool allowed = status == REPLOG_OUT_OF_RANGE || status == REPLOG_DATA_LOSS ||
                   (status == REPLOG_DEADLINE_EXCEEDED && sim_has_lost(c->sim));
    if (!sim_excuse(c->sim, EXCUSE_LAST_READ, allowed))
        check_progress(c, asked_us, timeout_ms, "follow the log", status, err.text);
    replog_reader_close(reader);
}

/* Checks that all members truncate what every store holds durably. */
static void verify_truncation(struct sim_client *c, uint64_t upto) {
    uint64_t asked_us = sim_now_us(c->sim);
    uint32_t timeout_ms = sim_client_timeout_ms(c);
    if (upto == 0) return;
    replog_status status = truncate_one(c, upto, timeout_ms);
    bool due = must_succeed(c, asked_us, timeout_ms) && sim_n_destroyed(c->sim) == 0 &&
               !sim_has_lost(c->sim) &&
               !sim_excuse(c->sim, EXCUSE_BACKUP_HOLDS, sim_backup_may_hold(c->sim)) &&
               !sim_excuse(c->sim, EXCUSE_CONSUMER_HOLDS, sim_oracle_is_held(c->sim, upto));
    if (due) check_progress(c, asked_us, timeout_ms, "truncate", status, "");
    for (int i = 0; due && i < TRUNCATES_MS / 50 && !sim_oracle_is_truncated(c->sim, upto); i++)
        sim_thread_sleep(50000);
    if (due && !sim_oracle_is_truncated(c->sim, upto) &&
        !sim_excuse(c->sim, EXCUSE_BACKUP_HOLDS, sim_backup_may_hold(c->sim)) &&
        !sim_excuse(c->sim, EXCUSE_SCAN_HOLDS, sim_watch_scan_lingers(c->sim, upto)) &&
        !sim_excuse(c->sim, EXCUSE_GONE_HOLDS, sim_watch_gone_holds(c->sim, upto)))
        sim_fail(c->sim,
                 "[progress] the faults have ended, but the log is not truncated up to %" PRIu64,
                 upto);
}

static void verify_gets(struct sim_client *c) {
    uint64_t until_us = may_crawl(c) ? half_time_us(c) : UINT64_MAX;
    for (unsigned key = 0;
         key < sim_oracle_n_keys(c->sim) && !gives_up(c) && sim_now_us(c->sim) < until_us; key++)
        get_one(c, key, false, sim_client_timeout_ms(c));
}

static void verify_scan(struct sim_client *c) {
    replog_error err = {.text = ""};
    uint64_t asked_us = sim_now_us(c->sim);
    uint32_t timeout_ms = sim_client_timeout_ms(c);
    replog_status status = sim_scan_all(c, timeout_ms, &err);
    check_progress(c, asked_us, timeout_ms, "scan the store", status, err.text);
}

static bool answers_get(const struct sim_client *c, uint64_t id) {
    struct slice key = sim_oracle_key(c->sim, 0);
    const replog_client_options options = {.fixed_endpoints = true};
    replog_client *lib;
    void *value = NULL;
    size_t value_bytes;
    uint64_t seq, n_before = sim_gets_served(c->sim, id);
    CHECK(replog_client_open(sim_rpc_client_address(id), &options, &lib, NULL) == REPLOG_OK);
    replog_status status = replog_get(lib, key.data, key.size_bytes, false, PROBE_MS, &value,
                                      &value_bytes, &seq, NULL);
    replog_client_close(lib);
    if (status == REPLOG_OK) free(value);
    bool is_own = sim_gets_served(c->sim, id) > n_before;
    return is_own && (status == REPLOG_OK || status == REPLOG_NOT_FOUND);
}

static bool has_time_to_probe(const struct sim_client *c) {
    uint64_t left_us = sim_end_us(c->sim) - sim_now_us(c->sim);
    return !sim_excuse(c->sim, EXCUSE_NO_PROBE,
                       left_us <= 1000 * (uint64_t)(PROBE_MS + SIM_LAST_MS));
}

/* Checks that no member fails to answer a get both before and after the status is "Healthy". */
static void verify_health(struct sim_client *c) {
    for (uint64_t id = 1; id <= sim_n_nodes(c->sim) && has_time_to_probe(c); id++)
        if (sim_node_running(c->sim, id) && !answers_get(c, id) && has_time_to_probe(c) &&
            sim_health_is_healthy_with(c->sim, id) && has_time_to_probe(c) && !answers_get(c, id))
            sim_fail(c->sim,
                     "[health] the status is healthy, but member %" PRIu64 " answers no get", id);
}

void sim_verify(struct sim_client *c) {
    c->doing = "verifying: append";
    for (int i = 0; i < 3 && !gives_up(c); i++) verify_append(c, REPLOG_ACK_QUORUM);
    c->doing = "verifying: follow";
    if (!gives_up(c)) verify_follow(c);
    c->doing = "verifying: get";
    verify_gets(c);
    c->doing = "verifying: scan";
    if (!gives_up(c)) verify_scan(c);
    c->doing = "verifying: read";
    if (!gives_up(c)) verify_log(c);
    c->doing = "verifying: checkpoint";
    uint64_t safe_seq = gives_up(c) ? 0 : checkpoint_one(c, sim_client_timeout_ms(c));
    c->doing = "verifying: truncate";
    if (!gives_up(c)) verify_truncation(c, safe_seq);
    c->doing = "verifying: append to all";
    if (sim_n_destroyed(c->sim) == 0) verify_append(c, REPLOG_ACK_ALL);
    c->doing = "verifying: health";
    if (!sim_has_slow_disk(c->sim)) verify_health(c); /* that member may answer late */
}
