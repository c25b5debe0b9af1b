/* sim_main.c: replog-sim, which runs seeds. */
#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "sim_faults.h"
#include "sim_net.h"
#include "sim_operator.h"
#include "sim_rpc.h"
#include "sim_node.h"
#include "sim_objects.h"
#include "sim_priority.h"
#include "sim_quotas.h"
#include "sim_store_rot.h"
#include "sim_watch.h"
#include "sim_witness.h"

static const char *program;

/* ---- One run */

struct result {
    uint64_t seed, hash, virtual_us;
    unsigned n_nodes;
    struct sim_counters counters;
    uint64_t faults[SIM_MAX_FAULT_KINDS];
};

static void replay_command(const struct sim_options *o, char *out, size_t size) {
    int n = snprintf(out, size, "%s --seed %" PRIu64, program, o->seed);
    if (o->n_nodes) n += snprintf(out + n, size - (size_t)n, " --nodes %u", o->n_nodes);
    if (o->length_us)
        n += snprintf(out + n, size - (size_t)n, " --ms %" PRIu64, o->length_us / 1000);
    if (o->stop_us)
        n += snprintf(out + n, size - (size_t)n, " --stop-ms %" PRIu64, o->stop_us / 1000);
    if (o->only) snprintf(out + n, size - (size_t)n, " --only %s", o->only[0] ? o->only : "none");
}

static void report_failure(const struct sim *sim, const char *text) {
    char command[4096];
    replay_command(sim_options(sim), command, sizeof command);
    printf("FAILED seed %" PRIu64 " at %" PRIu64 ".%06" PRIu64 " s: %s\n  replay: %s --trace\n",
           sim_options(sim)->seed, sim_now_us(sim) / 1000000, sim_now_us(sim) % 1000000, text,
           command);
}

enum { TURN_STEP_US = 2000000 };
enum { SCRUB_AFTER_US = 1000000 /* between the end of all faults and a search for damage */ };

static uint64_t give_up_us = UINT64_MAX; /* at this time, an attempt of --shrink counts as passed */

static void run_until(struct sim *sim, uint64_t us) {
    sim_run_until(sim, us < give_up_us ? us : give_up_us);
    if (us > give_up_us) _exit(0);
}

static void run_one(const struct sim_options *options, struct result *result) {
    struct sim *sim = sim_new(options);
    sim_faults_new(sim);
    sim->net = sim_net_new(sim);
    sim_threads_begin(sim);
    sim_rpc_begin(sim);
    sim_services_begin(sim);
    sim_quotas_begin(sim);
    sim->objects = sim->keep_ms ? sim_objects_new(sim) : NULL;
    if (sim->objects) sim_objects_begin_faults(sim);
    sim->watch = sim_watch_new(sim);
    sim->witness = sim_witness_new(sim);
    for (uint64_t id = 1; id <= sim->n_nodes; id++) sim->members[id] = sim_member_new(sim, id);
    static const char *const syncs[] = {"always", "batch", "none"};
    sim_trace(
        sim, 0,
        "seed %" PRIu64 ": %u nodes, sync %s, heartbeat %u ms, election %u ms, segments of %u "
        "bytes, %zu faults up to %" PRIu64 " ms",
        options->seed, sim->n_nodes, syncs[sim->sync], sim->core_options.heartbeat_ms,
        sim->core_options.election_ms, sim->segment_bytes, sim_faults_n(sim), sim->quiet_us / 1000);
    sim_faults_start(sim);
    sim_operator_start(sim);
    sim_store_rot_start(sim);
    sim_clients_start(sim);
    run_until(sim, sim->quiet_us);
    sim_faults_quiet(sim);
    sim_clients_quiet(sim);
    run_until(sim, sim->quiet_us + SCRUB_AFTER_US);
    sim_watch_find_damage(sim);
    run_until(sim, sim->healed_us);
    while (sim_store_rot_takes_turns(sim)) {
        sim->end_us += TURN_STEP_US;
        run_until(sim, sim->now_us + TURN_STEP_US);
    }
    sim_store_rot_check_repaired(sim);
    sim_watch_healed(sim);
    sim_priority_watch(sim);
    while (sim->now_us < sim->end_us) run_until(sim, sim->end_us); /* it may be put off */
    sim_clients_finish(sim);
    sim_watch_finish(sim);
    sim_oracle_finish(sim);
    *result = (struct result){.seed = options->seed,
                              .hash = sim_hash(sim),
                              .virtual_us = sim->end_us - 1000000,
                              .n_nodes = sim->n_nodes,
                              .counters = *sim_counters(sim)};
    memcpy(result->faults, sim_faults_counts(sim), sizeof result->faults);
    for (uint64_t id = 1; id <= sim->n_nodes; id++)
        if (sim->members[id]->running) sim_member_end(sim->members[id], SIM_KILL, DISK_LOSE_NONE);
    sim_services_end();
    sim_threads_end();
    sim_rpc_end();
    sim_clients_free(sim);
    for (uint64_t id = 1; id <= sim->n_nodes; id++) sim_member_free(sim->members[id]);
    sim_net_free(sim->net);
    sim_objects_free(sim->objects);
    sim_watch_free(sim->watch);
    sim_witness_free(sim->witness);
    sim_store_rot_free(sim);
    sim_faults_free(sim->faults);
    sim_free(sim);
}

static void print_faults(const uint64_t *counts) {
    const char *name;
    bool any = false;
    for (unsigned kind = 0; (name = sim_faults_name(kind)); kind++) {
        if (!counts[kind]) continue;
        printf("%s%s %" PRIu64, any ? ", " : "", name, counts[kind]);
        any = true;
    }
    if (!any) printf("none");
}

static void print_excuses(const uint64_t *counts, uint64_t n_excused, uint64_t n_runs) {
#define TEXT(name, text) text,
    static const char *const texts[] = {SIM_EXCUSES(TEXT)};
    printf("excuses: %" PRIu64 " of %" PRIu64 " runs have any", n_excused, n_runs);
    for (unsigned i = 0; i < SIM_N_EXCUSES; i++)
        printf("%s%s %" PRIu64, i ? ", " : "; runs with each: ", texts[i], counts[i]);
    printf("\n");
}

static void print_timers(const struct sim_counters *c) {
    printf(", %" PRIu64 " batches of several parts, %" PRIu64 " timers fired, %" PRIu64
           " cancelled, %" PRIu64 " keys expired, %" PRIu64 " jobs delayed",
           c->with_parts, c->fired, c->cancelled, c->expiries, c->delayed_jobs);
}

static void print_jobs(const struct sim_counters *c) {
    printf(", %" PRIu64 " leases used late, %" PRIu64 " excused, %" PRIu64 " lone jobs, %" PRIu64
           " dead letters, %" PRIu64 " returned",
           c->late_uses, c->doubts, c->lone_jobs, c->dead_letters, c->returned_jobs);
}

static void print_txns(const struct sim_counters *c) {
    printf("transactions: %" PRIu64 " commits, %" PRIu64 " with offsets, %" PRIu64
           " aborts, %" PRIu64 " timeouts, %" PRIu64 " delayed requests, %" PRIu64
           " fillers, %" PRIu64 " SETTLE, %" PRIu64 " TRIM\n",
           c->txn_commits, c->txn_inputs, c->txn_aborts, c->txn_timeouts, c->txn_delays, c->fillers,
           c->settles, c->txn_trims);
}

static void print_result(const struct result *r) {
    printf("seed %" PRIu64 ": %u nodes, %" PRIu64 " virtual s, %" PRIu64 " events, %" PRIu64
           " appends acknowledged, %" PRIu64 " leaders, faults: ",
           r->seed, r->n_nodes, r->virtual_us / 1000000, r->counters.events,
           r->counters.appends_acked, r->counters.leaders);
    print_faults(r->faults);
    printf("; trace %016" PRIx64 "\n", r->hash);
}

/* ---- Many runs. Children report each seed through a pipe. A seed that fails ends its child, and a
 * new child continues after it. */

enum { HANG_S = 120 };

/* A deadlock takes no time of the processor. A busy machine still gives some. */
static void end_if_idle(int number) {
    static uint64_t before_ms;
    struct timespec used;
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
    uint64_t used_ms = (uint64_t)used.tv_sec * 1000 + (uint64_t)used.tv_nsec / 1000000;
    if (used_ms < before_ms + 10) (void)signal(number, SIG_DFL);
    alarm(used_ms < before_ms + 10 ? 1 : 5 * HANG_S);
    before_ms = used_ms;
}

/* Ends this process with a signal if a seed hangs. Counts the time of the processor, because the
 * machine may be busy. */
static void limit_time(void) {
    const struct itimerval limit = {.it_value = {.tv_sec = HANG_S}};
    CHECK(setitimer(ITIMER_PROF, &limit, NULL) == 0);
    (void)signal(SIGALRM, end_if_idle);
    alarm(5 * HANG_S);
}

struct child {
    pid_t pid;
    int fd;
    uint64_t next, step; /* the current seed, or the next one */
    bool done;
};

static void child_main(int fd, struct sim_options options, uint64_t from, uint64_t to,
                       uint64_t step) {
    for (uint64_t seed = from; seed <= to; seed += step) {
        struct result r;
        options.seed = seed;
        limit_time();
        run_one(&options, &r);
        if (write(fd, &r, sizeof r) != (ssize_t)sizeof r) _exit(3);
    }
    fflush(stdout);
    _exit(0);
}

static void start_child(struct child *c, const struct sim_options *options, uint64_t to) {
    int fds[2];
    CHECK(pipe(fds) == 0);
    fflush(stdout);
    c->pid = fork();
    CHECK(c->pid >= 0);
    if (c->pid == 0) {
        close(fds[0]);
        child_main(fds[1], *options, c->next, to, c->step);
    }
    close(fds[1]);
    c->fd = fds[0];
}

struct total {
    uint64_t runs, failed, excused, virtual_us;
    struct sim_counters counters;
    uint64_t faults[SIM_MAX_FAULT_KINDS];
};

static void add_up(struct total *t, const struct result *r) {
    uint64_t is_excused = 0;
    for (size_t i = 0; i < SIM_N_EXCUSES; i++) is_excused |= r->counters.excuses[i];
    t->excused += is_excused;
    t->runs++;
    t->virtual_us += r->virtual_us;
    const uint64_t *from = (const uint64_t *)&r->counters;
    uint64_t *to = (uint64_t *)&t->counters;
    for (size_t i = 0; i < sizeof r->counters / sizeof *to; i++) to[i] += from[i];
    for (size_t i = 0; i < SIM_MAX_FAULT_KINDS; i++) t->faults[i] += r->faults[i];
}

static double now_s(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void progress(const struct total *t, uint64_t n, double start_s, bool last) {
    static double shown_s;
    double now = now_s(), gone = now - start_s;
    if (!isatty(STDERR_FILENO) || (!last && now - shown_s < 0.2)) return;
    shown_s = now;
    uint64_t done = t->runs + t->failed;
    char bar[31];
    for (size_t i = 0; i < 30; i++) bar[i] = i * n < done * 30 ? '#' : '.';
    bar[30] = 0;
    fprintf(stderr, "\r[%s] %" PRIu64 "/%" PRIu64 " seeds, %.1f a second, %" PRIu64 " failed%s",
            bar, done, n, gone > 0 ? (double)done / gone : 0, t->failed, last ? "\n" : "");
}

static bool wants_results; /* prints a line for each seed that passes */

/* Reads one result, or handles the end of the child. Returns false if it has finished. */
static bool serve_child(struct child *c, const struct sim_options *options, uint64_t to,
                        struct total *t) {
    struct result r;
    ssize_t got;
    do got = read(c->fd, &r, sizeof r);
    while (got < 0 && errno == EINTR);
    if (got == (ssize_t)sizeof r) {
        add_up(t, &r);
        if (wants_results) print_result(&r);
        c->next = r.seed + c->step;
        return true;
    }
    int status;
    close(c->fd);
    CHECK(waitpid(c->pid, &status, 0) == c->pid);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return false;
    t->failed++;
    if (!WIFEXITED(status) || WEXITSTATUS(status) != 1) {
        struct sim_options at = *options;
        char command[4096];
        at.seed = c->next;
        replay_command(&at, command, sizeof command);
        printf("FAILED seed %" PRIu64 ": the process ended with %s %d\n  replay: %s --trace\n",
               c->next, WIFSIGNALED(status) ? "signal" : "status",
               WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), command);
    }
    c->next += c->step;
    if (c->next > to) return false;
    start_child(c, options, to);
    return true;
}

static int run_many(const struct sim_options *options, uint64_t from, uint64_t to, uint64_t step,
                    unsigned jobs, uint64_t max_failures) {
    struct total t = {0};
    struct child children[64];
    double start_s = now_s();
    uint64_t n = (to - from) / step + 1;
    if (jobs > n) jobs = (unsigned)n;
    for (unsigned i = 0; i < jobs; i++) {
        children[i] = (struct child){.next = from + i * step, .step = jobs * step};
        start_child(&children[i], options, to);
    }
    unsigned left = jobs;
    while (left > 0 && t.failed < max_failures) {
        fd_set set;
        int highest = 0;
        FD_ZERO(&set);
        for (unsigned i = 0; i < jobs; i++) {
            if (children[i].done) continue;
            FD_SET(children[i].fd, &set);
            if (children[i].fd > highest) highest = children[i].fd;
        }
        if (select(highest + 1, &set, NULL, NULL, NULL) < 0) continue;
        for (unsigned i = 0; i < jobs; i++) {
            if (children[i].done || !FD_ISSET(children[i].fd, &set)) continue;
            if (serve_child(&children[i], options, to, &t)) continue;
            children[i].done = true;
            left--;
        }
        progress(&t, n, start_s, false);
    }
    for (unsigned i = 0; i < jobs; i++) {
        if (children[i].done) continue;
        kill(children[i].pid, SIGKILL);
        waitpid(children[i].pid, NULL, 0);
    }
    progress(&t, n, start_s, true);
    double s = now_s() - start_s;
    printf("%" PRIu64 " seeds passed, %" PRIu64 " failed; %" PRIu64 " virtual s, %" PRIu64
           " events, %" PRIu64 " appends acknowledged, %" PRIu64 " unknown, %" PRIu64
           " reads, %" PRIu64 " gets, %" PRIu64 " truncations, %" PRIu64 " leaders, %" PRIu64
           " appends of evicted sessions refused, %" PRIu64 " appends to named logs, %" PRIu64
           " TRIM, %" PRIu64 " CARRY, %" PRIu64 " leases, %" PRIu64 " jobs with results, %" PRIu64
           " parked, %" PRIu64 " objects moved, %" PRIu64 " rewritten, %" PRIu64
           " deleted, %" PRIu64 " restores",
           t.runs, t.failed, t.virtual_us / 1000000, t.counters.events, t.counters.appends_acked,
           t.counters.appends_unknown, t.counters.reads, t.counters.gets, t.counters.truncations,
           t.counters.leaders, t.counters.evicted, t.counters.named_appends, t.counters.trims,
           t.counters.carries, t.counters.leases, t.counters.results, t.counters.parked,
           t.counters.moved, t.counters.rewritten, t.counters.expired, t.counters.restores);
    print_timers(&t.counters);
    print_jobs(&t.counters);
    printf(", %" PRIu64 " packed and %" PRIu64 " large blocks", t.counters.packed,
           t.counters.large);
    printf(", %" PRIu64 " batches and %" PRIu64 " fetched records of Kafka's clients, %" PRIu64
           " blocks of their groups, %" PRIu64 " KEEP, %" PRIu64 " new policies, %" PRIu64
           " expiries",
           t.counters.batches, t.counters.fetched, t.counters.group_blocks, t.counters.keeps,
           t.counters.policy_changes, t.counters.kept_expiries);
    printf(", %" PRIu64 " checks of quotas, producers throttled for %" PRIu64
           " s and consumers for %" PRIu64 " s",
           t.counters.quota_checks, t.counters.throttled_ms[0] / 1000,
           t.counters.throttled_ms[1] / 1000);
    printf("; %.1f s, %.1f seeds a second\nfaults: ", s, (double)(t.runs + t.failed) / s);
    print_faults(t.faults);
    printf("; %" PRIu64 " entries skipped by scans\n", t.counters.skipped);
    print_txns(&t.counters);
    print_excuses(t.counters.excuses, t.excused, t.runs);
    return t.failed ? 1 : 0;
}

/* ---- Shrinking: finds fewer faults and a shorter run that break the same rule */

enum { TAG_BYTES = 160, MAX_FAILURE_DELAY_US = 2000000 };

static uint64_t *failed_us; /* is shared with the children; stays 0 after a crash */

struct shrinking {
    struct sim_options options; /* with the earliest stop_us that was found */
    char tag[TAG_BYTES];        /* identifies the failure */
    unsigned *list;             /* of the remaining faults */
    size_t n;
    uint64_t length_ms; /* of the original time with faults */
    unsigned n_tries;
};

/* Reports the failure. Runs in the child. */
static void tell_failure(const struct sim *sim, const char *text) {
    *failed_us = sim ? sim->now_us : 0;
    fprintf(stderr, "%s\n", text);
}

/* Reads the first line of output. If it reports a broken rule, such as "[progress] ...", keeps only
 * the name of the rule. */
static void read_tag(int fd, char tag[TAG_BYTES]) {
    char rest[4096];
    size_t n = 0;
    ssize_t got;
    do {
        bool full = n == TAG_BYTES - 1;
        got = full ? read(fd, rest, sizeof rest) : read(fd, tag + n, TAG_BYTES - 1 - n);
        if (got > 0 && !full) n += (size_t)got;
    } while (got > 0 || (got < 0 && errno == EINTR));
    tag[n] = 0;
    tag[strcspn(tag, "\n")] = 0;
    char *end = strchr(tag, ']');
    if (tag[0] == '[' && end) end[1] = 0;
}

/* Runs in a child. Returns false if the run passes. Otherwise the tag is the name of the rule, the
 * place of a failed CHECK, or how the process ended. */
static bool find_tag(const struct sim_options *options, char tag[TAG_BYTES]) {
    int fds[2], status;
    CHECK(pipe(fds) == 0);
    fflush(stdout);
    pid_t pid = fork();
    CHECK(pid >= 0);
    if (pid == 0) {
        struct result r;
        CHECK(freopen("/dev/null", "w", stdout) != NULL && dup2(fds[1], STDERR_FILENO) >= 0);
        close(fds[0]);
        close(fds[1]);
        sim_on_fail(tell_failure);
        limit_time();
        run_one(options, &r);
        _exit(0);
    }
    close(fds[1]);
    read_tag(fds[0], tag);
    close(fds[0]);
    CHECK(waitpid(pid, &status, 0) == pid);
    if (!*tag) snprintf(tag, TAG_BYTES, "wait status %d", status);
    return !(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

static void list_text(const unsigned *list, size_t n, char *out) {
    *out = 0;
    for (size_t i = 0; i < n; i++) out += sprintf(out, "%s%u", i ? "," : "", list[i]);
}

static bool still_fails(struct shrinking *s, const unsigned *list, size_t n, uint64_t stop_us) {
    struct sim_options options = s->options;
    char tag[TAG_BYTES], *text = malloc(12 * n + 1);
    CHECK(text);
    list_text(list, n, text);
    options.only = text;
    options.stop_us = stop_us;
    s->n_tries++;
    bool fails = find_tag(&options, tag) && strcmp(tag, s->tag) == 0;
    free(text);
    return fails;
}

/* Removes smaller and smaller parts of the list while the run still fails in the same way. */
static bool thin_out(struct shrinking *s) {
    size_t n = s->n, before = n;
    unsigned *trial = malloc((n + 1) * sizeof *trial);
    CHECK(trial);
    for (size_t part = (n + 1) / 2; part >= 1 && n > 0; part /= 2) {
        for (size_t at = 0; at < n;) {
            size_t gone = n - at < part ? n - at : part;
            memcpy(trial, s->list, at * sizeof *trial);
            memcpy(trial + at, s->list + at + gone, (n - at - gone) * sizeof *trial);
            if (still_fails(s, trial, n - gone, s->options.stop_us)) {
                n -= gone;
                memcpy(s->list, trial, n * sizeof *trial);
            } else {
                at += gone;
            }
        }
    }
    free(trial);
    s->n = n;
    return n < before;
}

static uint64_t stop_ms(const struct shrinking *s) {
    return s->options.stop_us ? s->options.stop_us / 1000 : s->length_ms;
}

/* Finds the earliest end of the faults with which the run still fails in the same way. */
static bool shorten(struct shrinking *s) {
    uint64_t low = 0, high = stop_ms(s), before = high;
    while (low + 1 < high) {
        uint64_t middle = low + (high - low) / 2;
        if (still_fails(s, s->list, s->n, middle * 1000))
            high = middle;
        else
            low = middle;
    }
    if (high < before) s->options.stop_us = high * 1000;
    return high < before;
}

static void shrink_begin(struct shrinking *s) {
    struct sim *sim = sim_new(&s->options);
    sim_faults_new(sim);
    size_t n = sim_faults_n(sim);
    s->length_ms = (sim->quiet_us - sim->now_us + 999) / 1000;
    s->list = malloc((n + 1) * sizeof *s->list);
    CHECK(s->list);
    for (size_t i = 0; i < n; i++)
        if (!sim_faults_left_out(sim, i)) s->list[s->n++] = (unsigned)i;
    sim_faults_free(sim->faults);
    sim_free(sim);
}

static int shrink(const struct sim_options *options) {
    struct shrinking s = {.options = *options};
    failed_us =
        mmap(NULL, sizeof *failed_us, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(failed_us != MAP_FAILED);
    if (!find_tag(options, s.tag)) {
        printf("seed %" PRIu64 " does not fail\n", options->seed);
        return 0;
    }
    /* Most attempts pass, and a whole run can cost ten times as much as one up to the failure. */
    if (*failed_us) give_up_us = *failed_us + MAX_FAILURE_DELAY_US;
    shrink_begin(&s);
    size_t n_before = s.n;
    bool smaller;
    do {
        smaller = shorten(&s);
        smaller |= thin_out(&s);
    } while (smaller);
    give_up_us = UINT64_MAX;
    char *text = malloc(12 * s.n + 1), command[8192];
    CHECK(text);
    list_text(s.list, s.n, text);
    s.options.only = text;
    printf("%zu of %zu faults and %" PRIu64 " of %" PRIu64 " ms remain after %u attempts\n", s.n,
           n_before, stop_ms(&s), s.length_ms, s.n_tries);
    replay_command(&s.options, command, sizeof command);
    printf("%s --trace\n", command);
    struct result r;
    fflush(stdout);
    run_one(&s.options, &r); /* prints the failure */
    return 1;
}

/* ---- Options */

static const char help[] =
    "usage: replog-sim --seed N [--trace] [--shrink]\n"
    "       replog-sim --seeds A..B [--step N] [--jobs N] [--max-failures N] [--results]\n"
    "Runs clusters of the real code in virtual time, with faults of every kind.\n"
    "  --nodes N    number of members, 1 to 7; default: random\n"
    "  --ms N       length of the time with faults, in virtual milliseconds; default: random\n"
    "  --stop-ms N  ends faults and load after this time, without changing the plan of faults\n"
    "  --only LIST  only these faults of the plan, by number (see --shrink), or none\n"
    "  --step N     runs every Nth seed from A on\n"
    "  --trace      prints every event\n"
    "  --results    prints a line for each seed that passes\n"
    "  --shrink     finds fewer faults and a shorter run that break the same rule\n";

static void refuse(const char *option, const char *needs) {
    fprintf(stderr, "replog-sim: %s needs %s (see --help)\n", option, needs);
    exit(2);
}

/* A range of seeds is run in steps of up to MAX_JOBS * MAX_STEP, which must not overflow. */
enum { MAX_JOBS = 64, MAX_STEP = 1000, MAX_MS = 3600 * 1000 };
#define MAX_SEED (UINT64_MAX - (uint64_t)MAX_JOBS * MAX_STEP)

/* Parses a decimal number of at most `most`. *rest is the text after it. */
static uint64_t digits(const char *option, const char *text, uint64_t most, const char **rest) {
    char *end = NULL, needs[60];
    errno = 0;
    uint64_t value = text && *text >= '0' && *text <= '9' ? strtoull(text, &end, 10) : 0;
    snprintf(needs, sizeof needs, "a number up to %" PRIu64, most);
    if (!end || errno || value > most) refuse(option, needs);
    *rest = end;
    return value;
}

static uint64_t number(const char *option, const char *text, uint64_t least, uint64_t most) {
    const char *rest;
    char needs[60];
    uint64_t value = digits(option, text, most, &rest);
    snprintf(needs, sizeof needs, "a number from %" PRIu64 " to %" PRIu64, least, most);
    if (*rest || value < least) refuse(option, needs);
    return value;
}

static const char *list(const char *option, const char *text) {
    if (text && strcmp(text, "none") == 0) return "";
    if (!text || !*text || text[strspn(text, "0123456789,")])
        refuse(option, "numbers of faults, as 3,7, or none");
    return text;
}

static void range(const char *text, uint64_t *from, uint64_t *to) {
    const char *rest;
    *from = digits("--seeds", text, MAX_SEED, &rest);
    if (strncmp(rest, "..", 2) != 0) refuse("--seeds", "A..B");
    *to = number("--seeds", rest + 2, *from, MAX_SEED);
}

int main(int argc, char **argv) {
    struct sim_options options = {0};
    uint64_t from = 1, to = 0, step = 1, max_failures = UINT64_MAX;
    unsigned jobs = 1;
    bool one = false, many = false, wants_shrink = false;
    program = argv[0];
    /* keeps freed memory for the next run, which saves a tenth of the time */
    (void)mallopt(M_MMAP_THRESHOLD, 64 << 20);
    (void)mallopt(M_TRIM_THRESHOLD, 512 << 20);
    setvbuf(stdout, NULL, _IOLBF, 1 << 16);
    for (int i = 1; i < argc; i++) {
        const char *arg = argv[i], *value = i + 1 < argc ? argv[i + 1] : NULL;
        bool takes = true;
        if (strcmp(arg, "--seed") == 0) {
            options.seed = number(arg, value, 0, UINT64_MAX);
            one = true;
        } else if (strcmp(arg, "--seeds") == 0) {
            range(value, &from, &to);
            many = true;
        } else if (strcmp(arg, "--step") == 0) {
            step = number(arg, value, 1, MAX_STEP);
        } else if (strcmp(arg, "--jobs") == 0) {
            jobs = (unsigned)number(arg, value, 1, MAX_JOBS);
        } else if (strcmp(arg, "--nodes") == 0) {
            options.n_nodes = (unsigned)number(arg, value, 1, SIM_MAX_NODES);
        } else if (strcmp(arg, "--ms") == 0) {
            options.length_us = number(arg, value, 1, MAX_MS) * 1000;
        } else if (strcmp(arg, "--stop-ms") == 0) {
            options.stop_us = number(arg, value, 1, MAX_MS) * 1000;
        } else if (strcmp(arg, "--only") == 0) {
            options.only = list(arg, value);
        } else if (strcmp(arg, "--max-failures") == 0) {
            max_failures = number(arg, value, 1, UINT64_MAX);
        } else {
            takes = false;
            if (strcmp(arg, "--trace") == 0) {
                options.trace = true;
            } else if (strcmp(arg, "--results") == 0) {
                wants_results = true;
            } else if (strcmp(arg, "--shrink") == 0) {
                wants_shrink = true;
            } else if (strcmp(arg, "--help") == 0 || strcmp(arg, "-h") == 0) {
                fputs(help, stdout);
                return 0;
            } else {
                fprintf(stderr, "replog-sim: unknown option %s (see --help)\n", arg);
                return 2;
            }
        }
        i += takes;
    }
    if (one == many) refuse("the command", "either --seed or --seeds");
    if (many && wants_shrink) refuse("--shrink", "one --seed");
    sim_on_fail(report_failure);
    if (many) return run_many(&options, from, to, step, jobs, max_failures);
    if (wants_shrink) return shrink(&options);
    struct result r;
    run_one(&options, &r);
    print_result(&r);
    return 0;
}
