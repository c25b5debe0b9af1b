/* Durations are counted in looks, not read from the clock: after the whole process was suspended,
 * nothing has stood still. */
#include "replica/watchdog.h"

#include <stdlib.h>

#include "base/clock.h"

enum { LOOK_MS = 250, LOOP_LOOKS = 10 };

struct watchdog {
    struct watchdog_options options;
    _Atomic(struct worker *) worker;
    atomic_bool stop;
    uint64_t due_ms;
    uint64_t ticked_ms; /* of the loop, at the last look */
    unsigned n_same;    /* successive looks that have found it unchanged */
    unsigned read_looks;
    uint32_t reported;
};

static void look_at_loop(struct watchdog *w) {
    uint64_t ticked_ms = run_loop_ticked_ms(w->options.loop);
    w->n_same = ticked_ms == w->ticked_ms ? w->n_same + 1 : 0;
    w->ticked_ms = ticked_ms;
    if (w->n_same >= LOOP_LOOKS)
        atomic_fetch_or(w->options.ailments, 1u << AILMENT_LOOP_STANDS);
    else
        atomic_fetch_and(w->options.ailments, ~(1u << AILMENT_LOOP_STANDS));
}

/* The core decides when a read is stalled, because it knows stall_ms. */
static void look_at_readers(struct watchdog *w) {
    unsigned most = 0;
    for (int kind = 0; kind < READ_KINDS; kind++) {
        if (kind == READ_ARCHIVE) continue; /* a slow archive is no fault of this member */
        unsigned n = read_workers_look(w->options.readers[kind], LOOK_MS);
        if (n > most) most = n;
    }
    if (most != w->read_looks && w->n_same == 0) {
        w->read_looks = most;
        inbox_post(w->options.inbox, &(struct core_event){.type = CORE_EV_READS_WAIT,
                                                          .waited_ms = (uint64_t)most * LOOK_MS});
    }
}

/* Logs the ailments that no other event reports. */
static void log_change(const struct watchdog *w, uint32_t ailments) {
    static const enum ailment logged[] = {AILMENT_LOOP_STANDS, AILMENT_STORE_STALLED,
                                          AILMENT_READS_STALLED, AILMENT_UNHEARD};
    struct logger *log = w->options.inbox->io->log;
    for (size_t i = 0; i < sizeof logged / sizeof logged[0]; i++) {
        uint32_t bit = 1u << logged[i];
        struct log_field reason = log_object(log_text("reason", fitness_text(logged[i])));
        if (ailments & ~w->reported & bit) log_problem(log, LOG_WARN, "serving_stopped", reason);
        if (~ailments & w->reported & bit) log_solved(log, LOG_INFO, "serving_resumed", reason);
    }
}

static uint64_t step(void *user) {
    struct watchdog *w = user;
    uint64_t now_ms = clock_mono_ms();
    bool is_first = w->due_ms == 0;
    if (atomic_load(&w->stop)) return WORKER_ENDS;
    if (now_ms >= w->due_ms) {
        w->due_ms = now_ms + LOOK_MS;
        look_at_loop(w);
        look_at_readers(w);
    }
    uint32_t ailments = atomic_load(w->options.ailments);
    if (is_first || ailments != w->reported) {
        w->options.changed(w->options.user);
        log_change(w, ailments);
        /* `changed` may have seen another set, so that the next look has to report again. */
        w->reported = ailments;
        if (atomic_load(w->options.ailments) != ailments) w->reported |= 1u << AILMENT_NONE;
    }
    return w->due_ms - now_ms;
}

struct watchdog *watchdog_new(const struct watchdog_options *options) {
    struct watchdog *w = calloc(1, sizeof *w);
    if (w) w->options = *options;
    return w;
}

replog_status watchdog_start(struct watchdog *w, replog_error *err) {
    const struct replica_io *io = w->options.inbox->io;
    struct worker *worker = NULL;
    replog_status status = io->start(io->ctx, WORKER_WATCH, "watchdog", step, w, &worker, err);
    atomic_store(&w->worker, worker);
    return status;
}

void watchdog_wake(struct watchdog *w) {
    const struct replica_io *io = w->options.inbox->io;
    struct worker *worker = atomic_load(&w->worker);
    if (worker) io->wake(io->ctx, worker);
}

bool watchdog_stop(struct watchdog *w, uint64_t timeout_ms) {
    const struct replica_io *io = w->options.inbox->io;
    atomic_store(&w->stop, true);
    return !w->worker || io->join(io->ctx, w->worker, timeout_ms);
}

void watchdog_free(struct watchdog *w) {
    if (!w) return;
    const struct replica_io *io = w->options.inbox->io;
    if (w->worker) io->release(io->ctx, w->worker);
    free(w);
}
