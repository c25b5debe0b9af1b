#include "sim_backup.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "sim_archive.h"
#include "sim_impl.h"
#include "sim_intruder.h"
#include "sim_jobs.h"
#include "sim_kafka.h"
#include "sim_names.h"
#include "sim_rpc.h"
#include "sim_scan.h"
#include "sim_timers.h"

enum {
    MAX_WRITERS = 4,
    MAX_CLIENTS = MAX_WRITERS + 6,
    LOOK_US = 5000,       /* how often a main thread checks whether its tasks have ended */
    DEAD_US = 2000000000, /* the clock of a killed process jumps ahead by this, which ends all its
                             waits */
    FINAL_TIMEOUT_MS = 12000,
    APPEND_BYTES = 20000 /* maximum size of an append, except for those that test the limits */
};

static struct {
    struct sim_client *clients[MAX_CLIENTS];
    unsigned n;
} all;

static uint64_t pick(struct sim_client *c, uint64_t low, uint64_t high) {
    return rng_between(&c->rng, low, high);
}

/* ---- A life */

static void draw_style(struct sim_client *c) {
    static const uint32_t timeouts[][2] = {{40, 400}, {500, 3000}, {500, 3000}, {8000, 12000}};
    static const uint32_t windows[] = {1, 4, 16, 256, 1024};
    static const uint32_t window_bytes[] = {64 << 10, 1 << 20, 16 << 20};
    static const uint32_t records[] = {1, 3, 3, 10, 100};
    static const uint32_t values[][2] = {{0, 60}, {16, 200}, {100, 1000}, {500, 9000}};
    static const uint64_t pauses[] = {150000, 500000, 500000, 1500000, 1500000};
    static const uint32_t bursts[] = {1, 5, 20, 60};
    static const uint64_t gets[] = {12000, 60000, 200000};
    struct sim_style *s = &c->style;
    uint64_t kind = pick(c, 0, 3), value = pick(c, 0, 3);
    memset(s, 0, sizeof *s);
    s->options.timeout_ms = (uint32_t)pick(c, timeouts[kind][0], timeouts[kind][1]);
    s->options.window = windows[pick(c, 0, 4)];
    s->options.window_bytes = window_bytes[pick(c, 0, 2)];
    s->options.no_session = pick(c, 1, 6) == 1;
    s->options.fixed_endpoints = pick(c, 1, 3) == 1;
    s->percent_leader = pick(c, 1, 3) == 1 ? (unsigned)pick(c, 1, 60) : 0;
    s->percent_all = pick(c, 1, 3) == 1 ? (unsigned)pick(c, 1, 40) : 0;
    s->percent_single = (unsigned)pick(c, 0, 30);
    s->percent_keyed = pick(c, 1, 4) == 1 ? 0 : (unsigned)pick(c, 20, 100);
    s->percent_deletes = (unsigned)pick(c, 0, 30);
    s->percent_sync = pick(c, 1, 3) == 1 ? 100 : pick(c, 1, 3) == 1 ? 20 : 0;
    s->percent_huge = pick(c, 1, 60) == 1 ? 2 : 0;
    s->most_records = records[pick(c, 0, 4)];
    s->value_min = values[value][0];
    s->value_max = values[value][1];
    if (s->most_records * s->value_max >
        APPEND_BYTES) { /* many small runs find more than a few large ones */
        s->value_max = APPEND_BYTES / s->most_records;
        if (s->value_min > s->value_max) s->value_min = s->value_max;
    }
    s->pause_us = pauses[pick(c, 0, 4)];
    s->most_in_burst = bursts[pick(c, 0, 3)];
    s->appenders = pick(c, 1, 5) == 1 ? 2 : 1;
    s->readers = (unsigned)pick(c, 0, 3) / 2;
    s->getters = (unsigned)pick(c, 0, 1);
    s->get_us = gets[pick(c, 0, 2)];
    s->operates = pick(c, 1, 3) == 1;
    s->backs_up = pick(c, 1, 4) == 1;
    s->most_truncate_percent = (unsigned)pick(c, 10, 100);
    if (c->sim->has_logs) s->percent_named = (unsigned)pick(c, 0, 3) * 30;
}

bool sim_client_goes_on(const struct sim_client *c) {
    return !c->leaving && !c->process.dead && sim_now_us(c->sim) < sim_last_call_us(c->sim);
}

bool sim_client_others_append(const struct sim_client *c, uint64_t since_us) {
    for (unsigned i = 0; i < all.n; i++)
        if (all.clients[i] != c && all.clients[i]->answered_us >= since_us) return true;
    return false;
}

void sim_client_regain_time(const struct sim_client *c, uint64_t since_us) {
    c->sim->end_us += sim_now_us(c->sim) - since_us;
}

uint32_t sim_client_timeout_ms(const struct sim_client *c) {
    uint64_t left_ms = (sim_end_us(c->sim) - sim_now_us(c->sim)) / 1000;
    uint64_t most_ms = left_ms > 2 * SIM_LAST_MS ? left_ms - SIM_LAST_MS : SIM_LAST_MS;
    uint32_t timeout_ms = c->style.options.timeout_ms;
    return timeout_ms < most_ms ? timeout_ms : (uint32_t)most_ms;
}

/* Chooses which addresses the client library gets. It finds the other members by itself. */
static void endpoints(struct sim_client *c, char *text, size_t text_bytes) {
    unsigned n = sim_n_nodes(c->sim);
    bool whole = c->verifies || pick(c, 0, 1) == 1;
    c->knows_all = whole;
    text[0] = '\0';
    for (uint64_t id = 1; id <= n; id++) {
        if (!whole && pick(c, 1, 3) == 1 && !(text[0] == '\0' && id == n)) continue;
        size_t used = strlen(text);
        snprintf(text + used, text_bytes - used, "%s%s", used ? "," : "",
                 sim_rpc_client_address(id));
    }
}

static void start_tasks(struct sim_client *c, unsigned n, void (*fn)(void *task)) {
    for (unsigned i = 0; i < n; i++) {
        struct sim_task *task = malloc(sizeof *task);
        CHECK(task != NULL);
        *task = (struct sim_task){c, i};
        c->n_tasks++;
        sim_thread_start(&c->process, fn, task);
    }
}

static void begin_life(struct sim_client *c) {
    char list[200];
    replog_error err = {.text = ""};
    c->life++;
    c->leaving = false;
    c->share_until_us = 0;
    draw_style(c);
    if (!c->style.options.no_session) c->style.options.session_name = sim_names_session();
    endpoints(c, list, sizeof list);
    if (replog_client_open(list, &c->style.options, &c->lib, &err))
        sim_fail(c->sim, "[client] client %u: replog_client_open failed: %s", c->process.who,
                 err.text);
    if (c->sim->has_large) replog_client_take_large(c->lib);
    for (unsigned log = 1; log <= SIM_N_LOGS; log++)
        CHECK(!replog_client_log(c->lib, sim_log_name(log), &c->logs[log], &err));
    sim_trace(c->sim, c->process.who, "life %" PRIu64 " at %s timeout=%u window=%u%s%s", c->life,
              list, c->style.options.timeout_ms, c->style.options.window,
              c->style.options.no_session ? " no session" : "",
              c->style.options.fixed_endpoints ? " fixed" : "");
    start_tasks(c, c->style.appenders, sim_appender);
    start_tasks(c, c->style.readers, sim_reader);
    start_tasks(c, c->style.getters, sim_getter);
    start_tasks(c, c->style.operates ? 1 : 0, sim_operator);
    start_tasks(c, c->style.backs_up ? 1 : 0, sim_backup);
    start_tasks(c, sim_scan_is_drawn() ? 1 : 0, sim_scanner);
    start_tasks(c, c->style.percent_named ? c->style.readers : 0, sim_logs_reader);
    start_tasks(c, sim_names_consumes() ? 1 : 0, sim_consumer);
}

/* Kills the process: nothing that it sends arrives any more. Its threads run on, with a clock that
 * has passed every deadline, so that they end and free their memory. Their results are ignored. */
static void die(struct sim_client *c) {
    sim_trace(c->sim, c->process.who, "dies");
    sim_client_lose_appends(c);
    sim_rpc_kill(&c->process);
    sim_process_jump(&c->process, DEAD_US);
}

static void end_life(struct sim_client *c, bool dies) {
    replog_error err = {.text = ""};
    c->leaving = true;
    if (dies) die(c);
    c->doing = "waiting for its tasks";
    while (c->n_tasks > 0) sim_thread_sleep(LOOK_US);
    if (!dies && pick(c, 0, 2) > 0) {
        c->doing = "flushing";
        (void)replog_flush(c->lib, sim_client_timeout_ms(c), &err);
    }
    c->doing = "closing";
    replog_client_close(c->lib);
    c->lib = NULL;
    for (unsigned log = 1; log <= SIM_N_LOGS && !c->verifies; log++)
        replog_client_close(c->logs[log]);
    c->process.dead = false;
    if (c->open)
        sim_fail(c->sim, "[answered] client %u was closed, but some of its appends have no answer",
                 c->process.who);
    sim_trace(c->sim, c->process.who, "closed");
}

static uint64_t life_us(struct sim_client *c) {
    return pick(c, 0, 2) == 0 ? pick(c, 200000, 4000000) : pick(c, 5000000, 60000000);
}

/* Lets the tasks work. Sometimes the clock jumps, as after a SIGSTOP of the whole process. */
static void live(struct sim_client *c, uint64_t until_us) {
    for (uint64_t now; (now = sim_now_us(c->sim)) < until_us && sim_client_goes_on(c);) {
        uint64_t us = pick(c, 500000, 8000000), end_us = sim_last_call_us(c->sim);
        if (end_us > until_us) end_us = until_us;
        sim_thread_sleep(end_us - now < us ? end_us - now : us);
        if (sim_now_us(c->sim) >= sim_quiet_us(c->sim) || pick(c, 0, 4) > 0) continue;
        us = pick(c, 20000, 3000000);
        sim_trace(c->sim, c->process.who, "its clock jumps ahead by %" PRIu64 " us", us);
        sim_process_jump(&c->process, us);
    }
}

static void client_main(void *arg) {
    struct sim_client *c = arg;
    sim_thread_sleep(pick(c, 0, 1500000));
    while (sim_now_us(c->sim) < sim_last_call_us(c->sim)) {
        uint64_t until = sim_now_us(c->sim) + life_us(c);
        begin_life(c);
        if (c->style.options.session_name) sim_names_check_session(c);
        c->doing = "living";
        live(c, until);
        end_life(c, sim_now_us(c->sim) < sim_quiet_us(c->sim) && pick(c, 0, 2) > 0);
        sim_thread_sleep(pick(c, 0, 500000));
    }
    c->finished = true;
}

static void verifier_main(void *arg) {
    struct sim_client *c = arg;
    char list[200] = "";
    replog_error err = {.text = ""};
    uint64_t at = sim_healed_us(c->sim), now = sim_now_us(c->sim);
    c->doing = "waiting for the faults to end";
    if (at > now) sim_thread_sleep(at - now);
    c->life = 1;
    c->style.options.timeout_ms = FINAL_TIMEOUT_MS;
    c->style.options.fixed_endpoints = pick(c, 0, 1) == 1;
    endpoints(c, list, sizeof list);
    if (replog_client_open(list, &c->style.options, &c->lib, &err))
        sim_fail(c->sim, "[client] client %u: replog_client_open failed: %s", c->process.who,
                 err.text);
    if (c->sim->has_large) replog_client_take_large(c->lib);
    sim_verify(c);
    end_life(c, false);
    c->finished = true;
}

/* ---- Functions of sim.h */

static struct sim_client *client_new(struct sim *sim, bool verifies) {
    struct sim_client *c = calloc(1, sizeof *c);
    char name[32];
    CHECK(c != NULL && all.n < MAX_CLIENTS);
    c->sim = sim;
    c->process.who = SIM_WHO_CLIENT + all.n;
    c->verifies = verifies;
    snprintf(name, sizeof name, "client %u", all.n);
    c->rng = sim_fork_rng(sim, name);
    c->process.clock_ahead_us = pick(c, 0, 100000000);
    all.clients[all.n++] = c;
    return c;
}

void sim_clients_start(struct sim *sim) {
    sim_oracle_begin(sim, sim_drops_records(sim));
    sim->logs_model = &sim_oracle_logs_model;
    all.n = 0;
    sim_backup_begin(sim);
    sim_scan_begin(sim);
    sim_names_begin(sim);
    struct sim_client *verifier = client_new(sim, true);
    sim_thread_start(&verifier->process, verifier_main, verifier);
    uint64_t n = pick(verifier, 1, sim->has_txns ? 1 : MAX_WRITERS);
    for (uint64_t i = 0; i < n; i++) {
        struct sim_client *c = client_new(sim, false);
        sim_thread_start(&c->process, client_main, c);
    }
    if (sim->has_logs) {
        struct sim_client *c = client_new(sim, false);
        sim_thread_start(&c->process, sim_logs_main, c);
    }
    if (sim->has_jobs) {
        struct sim_client *c = client_new(sim, false);
        sim_oracle_jobs_begin(sim, sim->core_options.max_open_jobs);
        sim_thread_start(&c->process, sim_jobs_main, c);
    }
    if (sim->objects) {
        struct sim_client *c = client_new(sim, false);
        sim_archive_begin(sim);
        sim_thread_start(&c->process, sim_archive_main, c);
    }
    if (sim->has_extras) {
        struct sim_client *c = client_new(sim, false);
        sim_thread_start(&c->process, sim_timers_main, c);
    }
    if (sim->has_kafka) {
        struct sim_client *c = client_new(sim, false);
        sim_thread_start(&c->process, sim_kafka_main, c);
    }
    sim_intruder_start(sim);
}

unsigned sim_clients_n(const struct sim *sim) {
    (void)sim;
    return all.n;
}

void sim_clients_quiet(struct sim *sim) {
    (void)sim;
}

void sim_clients_finish(struct sim *sim) {
    for (unsigned i = 0; i < all.n; i++) {
        const struct sim_client *c = all.clients[i];
        if (!c->finished)
            sim_fail(sim, "[answered] client %u has not finished: %s, %u tasks", c->process.who,
                     c->doing, c->n_tasks);
    }
    sim_backup_finish(sim);
}

void sim_clients_free(struct sim *sim) {
    sim_oracle_end(sim);
    sim_backup_end();
    for (unsigned i = 0; i < all.n; i++) free(all.clients[i]);
    all.n = 0;
}
