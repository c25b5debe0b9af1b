#include "sim_timers.h"

#include <inttypes.h>

#include "base/check.h"
#include "replog/logs.h"
#include "replog/timers.h"
#include "sim_logs.h"
#include "sim_node.h"
#include "sim_oracle_timers.h"

enum { MOST_PAGES = 5, MOST_CALLS = 12, LOOK_US = 100000, FIRES_US = 5000000 };

static unsigned draw_log(struct sim_tenant *t) {
    return (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
}

/* Chooses a seq in or near a recent timer, so that the cancellation often races with its firing. */
static struct sim_cancel begin_cancel(struct sim_tenant *t, unsigned log) {
    struct sim_cancel cancel = {.log = log, .floor = sim_oracle_log_end(t->sim)};
    unsigned owner = sim_tenant_one_in(t, 10) ? draw_log(t) : log;
    uint64_t seq = sim_oracle_recent_timer(t->sim, owner, sim_tenant_pick(t, 0, 3));
    if (seq && sim_tenant_one_in(t, 3)) seq += sim_tenant_pick(t, 0, 4) - 1;
    cancel.seq = max_u64(min_u64(seq, cancel.floor), 1);
    sim_note(t->sim, t->caller.who, "cancels timer: log, seq", log, cancel.seq);
    sim_oracle_cancel_asked(t->sim, &cancel);
    return cancel;
}

static enum sim_cancel_result result_of(replog_status status, replog_cause cause, bool is_refused) {
    if (status == REPLOG_OK) return CANCEL_DONE;
    if (status == REPLOG_NOT_FOUND && cause == REPLOG_CAUSE_NO_TIMER) return CANCEL_NO_TIMER;
    return is_refused ? CANCEL_REFUSED : CANCEL_UNKNOWN;
}

/* ---- Calls of its own */

static void cancel_timer(struct sim_tenant *t, unsigned log) {
    const struct sim_cancel cancel = begin_cancel(t, log);
    struct buffer request = {0};
    cancel_timer_encode_request(&request, cancel.seq);
    replog_status status = sim_tenant_call(t, SIM_LOGS("CancelTimer"), &request, log);
    (void)sim_oracle_log_error(t->sim, log, cancel.floor, status, t->caller.text);
    sim_oracle_cancel_answered(t->sim, &cancel,
                               result_of(status, t->caller.cause, t->caller.is_not_applied));
}

static void list_timers(struct sim_tenant *t, unsigned log) {
    struct sim_timer_list list = {.log = log, .floor = sim_oracle_log_end(t->sim)};
    struct slice page = {0};
    for (unsigned i = 0; i < MOST_PAGES && sim_client_goes_on(t->client); i++) {
        struct buffer request = {0};
        list_timers_encode_request(&request, page, (uint32_t)sim_tenant_pick(t, 0, 6));
        if (sim_tenant_call(t, SIM_LOGS("ListTimers"), &request, log) != REPLOG_OK) {
            (void)sim_oracle_log_error(t->sim, log, list.floor, t->caller.status, t->caller.text);
            return;
        }
        struct pb_reader at = pb_read(t->caller.replies[0]->data, t->caller.replies[0]->size_bytes);
        page = (struct slice){0};
        for (struct listed_timer timer; list_timers_decode(&at, &timer, &page);)
            sim_oracle_timer_listed(t->sim, &list, &timer);
        CHECK(!at.failed);
        if (page.size_bytes) continue;
        sim_oracle_timer_listed(t->sim, &list, NULL);
        return;
    }
}

static void call_service(struct sim_tenant *t) {
    unsigned log = draw_log(t);
    (sim_tenant_one_in(t, 4) ? list_timers : cancel_timer)(t, log);
}

/* ---- The client library */

static void append_with(struct sim_tenant *t, replog_client *handle, unsigned log) {
    struct sim_append a = {.lane = {.who = t->caller.who, .life = t->n_sessions << 8 | t->number},
                           .ack = REPLOG_ACK_QUORUM,
                           .numbered = true,
                           .log = log,
                           .n_records = 2,
                           .percent_keyed = 90};
    uint32_t append = sim_logs_make_append(t, &a);
    replog_batch *batch = replog_batch_new();
    replog_append_result result;
    replog_error err = {.text = ""};
    CHECK(batch);
    sim_logs_fill(t->sim, append, batch);
    replog_status status = replog_append(handle, batch, NULL, &result, &err);
    replog_batch_free(batch);
    sim_trace(t->sim, t->caller.who, "append %" PRIu32 ": %s %s", append,
              replog_status_name(status), err.text);
    sim_oracle_append_answered(t->sim, append, status, &result, err.text, err.outcome);
}

static void cancel_with(struct sim_tenant *t, replog_client *handle, unsigned log) {
    const struct sim_cancel cancel = begin_cancel(t, log);
    replog_error err = {.text = ""};
    replog_status status = replog_cancel_timer(handle, cancel.seq, 0, &err);
    sim_trace(t->sim, t->caller.who, "cancel: %s %s", replog_status_name(status), err.text);
    sim_oracle_cancel_answered(
        t->sim, &cancel,
        result_of(status, replog_error_cause(&err), err.outcome == REPLOG_OUTCOME_NOT_APPLIED));
}

/* Its appends follow each other closely, so that they race with the expiries of their keys. */
static void use_library(struct sim_tenant *t) {
    const replog_client_options options = {.timeout_ms = (uint32_t)sim_tenant_pick(t, 100, 1000)};
    unsigned log = draw_log(t);
    if (!sim_oracle_log(t->sim, log).id) return;
    replog_client *client = sim_tenant_open(t, &options), *handle;
    CHECK(!replog_client_log(client, sim_log_name(log), &handle, NULL));
    for (uint64_t i = sim_tenant_pick(t, 1, MOST_CALLS); i && sim_client_goes_on(t->client); i--) {
        uint64_t kind = sim_tenant_pick(t, 0, 9), floor = sim_oracle_log_end(t->sim);
        uint64_t n, bytes, late_ms;
        if (kind <= 5)
            append_with(t, handle, log);
        else if (kind <= 8)
            cancel_with(t, handle, log);
        else if (!replog_count_timers(client, sim_log_name(log), 0, &n, &bytes, &late_ms, NULL))
            sim_oracle_timers_counted(t->sim, log, floor, n, bytes);
        sim_thread_sleep(sim_tenant_pick(t, 0, 20000));
    }
    replog_client_close(handle);
    replog_client_close(client);
}

/* ---- Clocks */

static void move_clock(struct sim *sim, uint64_t id, int64_t by_us) {
    sim_trace(sim, (unsigned)id, "its wall clock jumps by %" PRId64 " us", by_us);
    sim_member_clock(sim_member(sim, id), 0, by_us, sim_member(sim, id)->rate_ppm);
}

/* Moves some wall clocks together, by about the length of a timer. sim_faults.c moves single ones
 * by up to years. */
static void shake_clocks(struct sim_tenant *t) {
    int64_t by_ms = (int64_t)sim_tenant_pick(t, 0, UINT64_C(4) * SIM_NEAR_MS) - 3 * SIM_NEAR_MS / 2;
    for (uint64_t id = 1; id <= t->sim->n_nodes && !t->sim->quiet; id++)
        if (!sim_tenant_one_in(t, 3)) move_clock(t->sim, id, 1000 * by_ms);
}

/* Sets all wall clocks a little ahead of the cluster's time, which may then step. */
static void align_clocks(struct sim *sim) {
    uint64_t time_us = sim->leader_time_us + UINT64_C(1000) * SIM_NEAR_MS;
    for (uint64_t id = 1; id <= sim->n_nodes; id++)
        move_clock(sim, id, (int64_t)(time_us - sim_node_wall_us(sim, id)));
}

static bool has_timer(struct sim *sim, uint64_t seq) {
    return sim_oracle_due_timer(sim, seq, UINT64_MAX) != 0;
}

/* ---- After the faults */

static void wait_a_little(struct sim *sim) {
    sim_logs_put_off_end(sim, LOOK_US);
    sim_thread_sleep(LOOK_US);
}

/* Waits for the end of the timers that are due by the last timestamp, or by the leader's time.
 * sim_invariants_time.c checks that this time runs. */
static void verify_progress(struct sim *sim) {
    uint64_t floor = sim_oracle_log_end(sim), until_us = sim->now_us + FIRES_US;
    uint64_t time_us = max_u64(sim->leader_time_us, sim_oracle_time_us(sim)), seq;
    while (sim_logs_must_settle(sim) && (seq = sim_oracle_due_timer(sim, floor, time_us))) {
        if (sim->now_us > until_us)
            sim_fail(sim, "[timer-late] the faults have ended, but timer %" PRIu64 " stays due",
                     seq);
        wait_a_little(sim);
    }
}

static bool has_near_timer(struct sim *sim) {
    uint64_t near_us = sim->leader_time_us + UINT64_C(1000) * SIM_NEAR_MS;
    return sim_logs_must_settle(sim) && sim_oracle_due_timer(sim, UINT64_MAX, near_us);
}

void sim_timers_main(void *arg) {
    struct sim_client *c = arg;
    struct sim *sim = c->sim;
    c->doing = "using timers";
    sim->has_timer = has_timer;
    sim_tenant_start(c, call_service, 300000);
    sim_tenant_start(c, use_library, 800000);
    sim_tenant_start(c, shake_clocks, 6000000);
    sim_thread_sleep(sim->healed_us - sim->now_us);
    verify_progress(sim);
    align_clocks(sim);
    while (c->n_tasks > 0 || has_near_timer(sim)) {
        verify_progress(sim);
        wait_a_little(sim);
    }
    c->finished = true;
}
