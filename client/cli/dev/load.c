#include "client/cli/dev/load.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/dev/load_readers.h"
#include "client/lib/calls/probe.h"

enum { MAX_ERRORS_IN_A_ROW = 1000, LOOK_MS = 20, WAIT_MS = 100, APPLY_LOOK_MS = 5, STALL_S = 60 };

struct run;
struct slot { /* one append in flight */
    struct run *run;
    struct slot *next; /* next free slot; only used by an open load (load.h) */
    replog_batch *batch;
    uint64_t due_ns, number;
    uint64_t client, target; /* indexes */
};

struct run {
    const struct bench_load *load;
    struct bench_figures *figures;
    char *value;         /* with POOL_BYTES more if the load varies */
    replog_batch *plain; /* shared by all slots without keys and stamps; never changed */
    struct slot *slots;
    uint64_t n_slots;
    uint64_t *counted;    /* for each client: its successful appends in the measured period */
    uint64_t answered_ns; /* of the last of these */
    uint64_t begin_ns, from_ns, end_ns; /* appends are measured from from_ns to end_ns */
    uint64_t first_key;                 /* seed of the keys */
    _Atomic uint64_t n_sent;            /* only for an open load */
    atomic_bool ending;
    _Atomic uint64_t records, errors; /* current totals */
    struct mutex mu;                  /* guards the fields below, `counted` and the figures */
    struct cond room;
    struct slot *free;
    _Atomic uint64_t errors_in_a_row;
    uint64_t last_seq; /* the highest acknowledged one */
    char *stamped;     /* a copy of `value` for stamps */
};

/* ---- Appends */

enum { KEY_BYTES = 40, POOL_BYTES = 4 << 20 };

/* Writes the key of record i of an append. Returns its size. */
static size_t write_key(const struct run *r, uint64_t number, uint64_t i, char key[KEY_BYTES]) {
    uint64_t state = r->first_key + number * r->load->batch + i;
    return (size_t)snprintf(key, KEY_BYTES, "bench-%016" PRIx64, rng_next(&state));
}

/* Returns the extras of record i of a batch, whose first part belongs to the log of `target`. */
static const replog_extras *extras_of(const struct bench_load *load, uint64_t target, uint64_t i) {
    return load->extras[(target + i * load->n_parts / load->batch) % load->n_extras];
}

/* Adds the records of an acknowledged batch to the counts of their logs. */
static void count_parts(const struct bench_load *load, uint64_t target) {
    for (uint64_t part = 0, begin = 0; part < load->n_parts; part++) {
        uint64_t end = ((part + 1) * load->batch + load->n_parts - 1) / load->n_parts;
        load->log_acknowledged[(target + part) % load->n_logs] += end - begin;
        begin = end;
    }
}

static bool fill(const struct run *r, const struct slot *slot, const char *value,
                 replog_error *err) {
    const struct bench_load *load = r->load;
    replog_batch *batch = slot->batch;
    uint64_t number = slot->number;
    replog_batch_clear(batch);
    for (uint64_t i = 0; i < load->batch; i++) {
        char key[KEY_BYTES];
        size_t key_bytes = load->keyed ? write_key(r, number, i, key) : 0;
        uint64_t state = number * load->batch + i;
        size_t at = load->varies && value == r->value ? rng_next(&state) % POOL_BYTES : 0;
        const replog_extras *extras = load->extras ? extras_of(load, slot->target, i) : NULL;
        if (replog_batch_put_with(batch, key, key_bytes, value + at, load->size_bytes, extras, err))
            return false;
    }
    return true;
}

/* Fills the batch of a slot with values that begin with a stamp for the readers. */
static bool fill_stamped(struct run *r, const struct slot *slot, replog_error *err) {
    bool measured = slot->due_ns >= r->from_ns && slot->due_ns < r->end_ns;
    struct bench_stamp stamp = {.tag = r->load->tag, .due_ns = measured ? slot->due_ns : 0};
    mutex_lock(&r->mu);
    memcpy(r->stamped, &stamp, sizeof stamp);
    bool ok = fill(r, slot, r->stamped, err);
    mutex_unlock(&r->mu);
    return ok;
}

static void note_error(struct run *r, const replog_error *err) {
    atomic_fetch_add(&r->errors, 1);
    mutex_lock(&r->mu);
    if (!r->figures->first_error.status) r->figures->first_error = *err;
    mutex_unlock(&r->mu);
    if (atomic_fetch_add(&r->errors_in_a_row, 1) + 1 >= MAX_ERRORS_IN_A_ROW)
        atomic_store(&r->ending, true);
}

static void give_back(struct run *r, struct slot *slot) {
    mutex_lock(&r->mu);
    slot->next = r->free;
    r->free = slot;
    cond_signal(&r->room);
    mutex_unlock(&r->mu);
}

/* Returns the index of the client or handle for an append. The numbers of a client are n_clients
 * apart. */
static uint64_t target_of(const struct bench_load *load, uint64_t client, uint64_t number) {
    uint64_t each = load->logs_per_client;
    return load->logs ? client * each + number / load->n_clients % each : client;
}

static replog_client *target_at(const struct bench_load *load, uint64_t target) {
    return load->logs ? load->logs[target] : load->clients[target];
}

static void start(struct slot *slot, uint64_t due_ns);

/* Returns true if the append belongs to the measured period. With a closed load, it must be
 * completed in that period; with an open load, it must be due in it. */
static bool counts(const struct run *r, const struct slot *slot, uint64_t now_ns) {
    uint64_t at = r->load->rate ? slot->due_ns : now_ns;
    return at >= r->from_ns && at < r->end_ns;
}

static void on_answer(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    struct slot *slot = user;
    struct run *r = slot->run;
    uint64_t now_ns = clock_mono_ns();
    bool counted = counts(r, slot, now_ns);
    if (status) {
        note_error(r, error);
    } else {
        atomic_store_explicit(&r->errors_in_a_row, 0, memory_order_relaxed);
        if (counted) atomic_fetch_add_explicit(&r->records, r->load->batch, memory_order_relaxed);
    }
    mutex_lock(&r->mu);
    if (!status) {
        r->figures->acknowledged += r->load->batch;
        if (r->load->logs) count_parts(r->load, slot->target);
        r->counted[slot->client] += counted;
        if (counted) r->answered_ns = now_ns;
        if (result->last_seq > r->last_seq) r->last_seq = result->last_seq;
    }
    /* An open load (at a fixed rate) also counts failed appends, because a user would have waited
     * for them, too. */
    if (counted && (!status || r->load->rate))
        histogram_add(&r->figures->latency, now_ns - slot->due_ns);
    mutex_unlock(&r->mu);
    if (r->load->rate)
        give_back(r, slot);
    else if (!atomic_load(&r->ending) && now_ns < r->end_ns)
        start(slot, now_ns);
}

static void start(struct slot *slot, uint64_t due_ns) {
    struct run *r = slot->run;
    replog_error err;
    slot->due_ns = due_ns;
    slot->number += r->n_slots;
    slot->target = target_of(r->load, slot->client, r->load->rate ? r->n_sent : slot->number);
    bool ok = r->load->tag ? fill_stamped(r, slot, &err)
                           : slot->batch == r->plain || fill(r, slot, r->value, &err);
    char key[KEY_BYTES];
    replog_condition is_absent = {.key = key};
    replog_append_options options = r->load->append;
    if (r->load->if_absent) {
        is_absent.key_bytes = write_key(r, slot->number, 0, key);
        options.conditions = &is_absent;
        options.n_conditions = 1;
    }
    replog_client *client = target_at(r->load, slot->target);
    if (ok && !replog_append_async(client, slot->batch, &options, on_answer, slot, &err)) return;
    note_error(r, &err);
    if (r->load->rate) give_back(r, slot);
}

/* ---- The thread of an open load */

static struct slot *take_slot(struct run *r) {
    mutex_lock(&r->mu);
    while (!r->free && !atomic_load(&r->ending) && clock_mono_ns() < r->end_ns) {
        cond_wait_until(&r->room, &r->mu, clock_mono_ms() + WAIT_MS);
    }
    struct slot *slot = r->free;
    if (slot) r->free = slot->next;
    mutex_unlock(&r->mu);
    return slot;
}

static void sleep_until(uint64_t at_ns) {
    struct timespec t = {.tv_sec = (time_t)(at_ns / 1000000000u),
                         .tv_nsec = (long)(at_ns % 1000000000u)};
    while (clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &t, NULL)) continue;
}

static uint64_t due_at(const struct run *r, uint64_t n) {
    return r->begin_ns + (uint64_t)((double)n * 1e9 / (double)r->load->rate);
}

/* Returns the number of appends that were due before `at_ns`. */
static uint64_t n_due(const struct run *r, uint64_t at_ns) {
    if (at_ns <= r->begin_ns) return 0;
    uint64_t n = (uint64_t)((double)(at_ns - r->begin_ns) * (double)r->load->rate / 1e9);
    while (n && due_at(r, n - 1) >= at_ns) n--;
    while (due_at(r, n) < at_ns) n++;
    return n;
}

static void *pace(void *arg) {
    struct run *r = arg;
    (void)prctl(PR_SET_TIMERSLACK, 1000ul, 0ul, 0ul, 0ul);
    for (;;) {
        uint64_t due_ns = due_at(r, atomic_load(&r->n_sent));
        if (atomic_load(&r->ending) || due_ns >= r->end_ns) break;
        if (clock_mono_ns() < due_ns) sleep_until(due_ns);
        struct slot *slot = take_slot(r);
        if (!slot) break;
        start(slot, due_ns);
        atomic_fetch_add(&r->n_sent, 1);
    }
    return NULL;
}

/* Adds the appends that were due before `end_ns` and never sent to the histogram, with the time
 * from when they were due until `end_ns`. Processes whole buckets at a time, because there may be
 * billions of appends. */
static void count_unsent(struct run *r, uint64_t end_ns) {
    uint64_t n = n_due(r, r->from_ns), end = n_due(r, end_ns);
    if (n < r->n_sent) n = r->n_sent;
    while (n < end) {
        uint64_t waited_ns = end_ns - due_at(r, n);
        unsigned bucket = histogram_bucket(waited_ns);
        uint64_t below_ns = bucket ? histogram_bucket_max(bucket - 1) : 0;
        uint64_t next = n_due(r, end_ns - below_ns); /* the first append of the next lower bucket */
        if (next > end) next = end;
        histogram_add_many(&r->figures->latency, waited_ns, next - n);
        r->figures->late += next - n;
        n = next;
    }
}

/* ---- Running */

static void discard(struct run *r) {
    for (uint64_t i = 0; r->slots && i < r->n_slots; i++) {
        if (r->slots[i].batch != r->plain) replog_batch_free(r->slots[i].batch);
    }
    replog_batch_free(r->plain);
    free(r->slots);
    free(r->counted);
    free(r->stamped);
    free(r->value);
    cond_destroy(&r->room);
    mutex_destroy(&r->mu);
}

/* Writes `bytes` of JSON lines, and a NUL. */
static void write_json(char *text, uint64_t bytes) {
    static const char *const states[] = {"created", "paid", "shipped", "returned"};
    for (uint64_t at = 0, state = 1; at < bytes;) {
        uint64_t n = rng_next(&state);
        at +=
            (uint64_t)snprintf(text + at, bytes + 1 - at,
                               "{\"order\":%" PRIu64 ",\"customer\":\"user-%" PRIu64
                               "\",\"state\":\"%s\",\"cents\":%" PRIu64 ",\"currency\":\"EUR\"}\n",
                               n >> 36, n % 99991, states[n % 4], n % 49999);
    }
}

static bool prepare(struct run *r, replog_error *err) {
    const struct bench_load *load = r->load;
    mutex_init(&r->mu);
    cond_init(&r->room);
    error_no_memory(err, "the load");
    uint64_t value_bytes = load->size_bytes + (load->varies ? POOL_BYTES : 0);
    r->value = malloc(value_bytes + 1);
    r->stamped = malloc(load->size_bytes + 1);
    r->n_slots = load->n_clients * load->inflight;
    r->slots = calloc(r->n_slots, sizeof *r->slots);
    r->counted = calloc(load->n_clients, sizeof *r->counted);
    r->plain = replog_batch_new();
    if (!r->value || !r->stamped || !r->slots || !r->counted || !r->plain) return false;
    bool is_large = load->size_bytes > REPLOG_MAX_VALUE_BYTES;
    if (is_large) replog_batch_take_large(r->plain);
    uint64_t state = 1;
    for (uint64_t i = 0; i < value_bytes; i++) r->value[i] = (char)('a' + rng_next(&state) % 26);
    if (load->json) write_json(r->value, value_bytes);
    memcpy(r->stamped, r->value, load->size_bytes);
    for (uint64_t i = 0; i < r->n_slots; i++) {
        struct slot *slot = &r->slots[i];
        *slot = (struct slot){.run = r, .next = r->free, .batch = r->plain, .number = i};
        slot->client = i % load->n_clients;
        r->free = slot;
        if (!load->keyed && !load->tag && !load->varies) continue;
        slot->batch = replog_batch_new();
        if (!slot->batch) return false;
        if (is_large) replog_batch_take_large(slot->batch);
    }
    return fill(r, &(struct slot){.batch = r->plain}, r->value, err);
}

/* The state at the last progress line, for the rate since then. */
struct shown {
    struct progress progress;
    uint64_t at_ns, records;
};

static void show(struct run *r, struct shown *last) {
    uint64_t now_ns = clock_mono_ns(), records = atomic_load(&r->records);
    uint64_t errors = atomic_load(&r->errors), sent = atomic_load(&r->n_sent), due = sent;
    if (!progress_due(&last->progress)) return;
    if (r->load->rate) due = n_due(r, now_ns < r->end_ns ? now_ns : r->end_ns);
    char behind[48] = "";
    if (due > sent) snprintf(behind, sizeof behind, "  %" PRIu64 " due and unsent", due - sent);
    if (now_ns < r->from_ns) {
        progress_line("warming up  %" PRIu64 " errors%s", errors, behind);
        last->at_ns = now_ns;
        return;
    }
    double s = (double)(now_ns - r->from_ns) / 1e9, since_s = (double)(now_ns - last->at_ns) / 1e9;
    progress_line("%4.1f s  %.0f records/s, now %.0f  %" PRIu64 " errors%s", s, (double)records / s,
                  (double)(records - last->records) / since_s, errors, behind);
    last->at_ns = now_ns;
    last->records = records;
}

/* Waits for the end of the load. Returns the time of the end, which is end_ns or earlier. */
static uint64_t wait_for_end(struct run *r) {
    struct shown shown = {.at_ns = r->begin_ns};
    progress_start(&shown.progress);
    while (clock_mono_ns() < r->end_ns && !atomic_load(&r->ending) && !cli_interrupted()) {
        struct timespec t = {.tv_nsec = LOOK_MS * 1000000L};
        nanosleep(&t, NULL);
        show(r, &shown);
    }
    uint64_t now_ns = clock_mono_ns(), until_ns = now_ns < r->end_ns ? now_ns : r->end_ns;
    struct bench_figures *f = r->figures;
    /* At a fixed rate, answers that trail far behind show that the rate was not reached. */
    if (r->answered_ns > until_ns + 500000000) until_ns = r->answered_ns;
    f->counted_ns = until_ns > r->from_ns ? until_ns - r->from_ns : 0;
    if (until_ns < r->end_ns)
        f->ended_early = cli_interrupted() ? "interrupted" : "1,000 appends in a row failed";
    progress_end(&shown.progress);
    return until_ns;
}

uint64_t bench_append_bytes(const struct bench_load *load) {
    uint64_t name_bytes = load->n_parts > 1 ? REPLOG_MAX_NAME_BYTES : 0;
    return load->batch * (load->size_bytes + 128 + 40 * load->n_headers + name_bytes);
}

void bench_drain(const struct bench_load *load) {
    bool told = false;
    for (uint64_t i = 0; i < load->n_clients; i++) {
        while (client_flush_within(load->clients[i], WAIT_MS)) {
            if (told || !cli_interrupted()) continue;
            told = true;
            cli_release_signals();
            fprintf(stderr, "replog: waiting for the appends in flight; again to quit at once\n");
        }
    }
}

/* Returns the seq that all reachable members have applied, or 0 if there is no answer. */
static uint64_t applied_by_all(replog_client *client) {
    static replog_cluster_status cluster;
    uint64_t seq = UINT64_MAX;
    if (replog_get_status(client, 0, &cluster, NULL)) return 0;
    for (const replog_member_status *m = cluster.members; m < cluster.members + cluster.n_members;
         m++)
        if (m->online && m->applied_seq < seq) seq = m->applied_seq;
    return seq == UINT64_MAX ? 0 : seq;
}

void bench_wait_applied(replog_client *client, uint64_t seq, uint64_t end_ns,
                        struct bench_figures *figures) {
    uint64_t best = 0, progress_ms = clock_mono_ms();
    while (!cli_interrupted()) {
        /* before the call, which may wait for an absent member */
        figures->backlog_ns = clock_mono_ns() - end_ns;
        uint64_t applied = applied_by_all(client);
        if (applied >= seq) return;
        if (applied > best) {
            best = applied;
            progress_ms = clock_mono_ms();
        } else if (clock_mono_ms() - progress_ms > STALL_S * 1000ull) {
            if (!figures->first_error.status)
                error_set(&figures->first_error, REPLOG_DEADLINE_EXCEEDED,
                          "a store has stayed at seq %" PRIu64 " of %" PRIu64
                          " for %d s: see 'replog status'",
                          best, seq, STALL_S);
            figures->errors++;
            return;
        }
        thread_sleep_ms(APPLY_LOOK_MS);
    }
    figures->ended_early = "interrupted";
}

static void on_first_answer(void *user, replog_status status, const replog_append_result *result,
                            const replog_error *error) {
    (void)result;
    if (status) note_error(user, error);
}

/* Makes each client connect and open its session, with one append that is not measured. */
static void connect_clients(struct run *r) {
    for (uint64_t i = 0; i < r->load->n_clients; i++) {
        replog_error err;
        if (replog_append_async(target_at(r->load, target_of(r->load, i, 0)), r->plain,
                                &r->load->append, on_first_answer, r, &err))
            note_error(r, &err);
    }
    bench_drain(r->load);
}

/* Completes the figures of a run that has ended at `until_ns`. */
static void sum_up(struct run *r, uint64_t until_ns) {
    const struct bench_load *load = r->load;
    struct bench_figures *f = r->figures;
    if (load->rate) count_unsent(r, until_ns);
    f->records = r->records;
    f->bytes = f->records * load->size_bytes;
    f->errors += r->errors;
    f->slowest_client = UINT64_MAX;
    for (uint64_t i = 0; i < load->n_clients; i++)
        if (r->counted[i] < f->slowest_client) f->slowest_client = r->counted[i];
    if (load->keyed && r->last_seq && !f->ended_early)
        bench_wait_applied(load->clients[0], r->last_seq, until_ns, f);
}

static replog_status run_once(const struct bench_load *load, struct bench_figures *figures,
                              replog_error *err) {
    struct run r = {.load = load, .figures = figures};
    struct thread pacer;
    if (!prepare(&r, err)) {
        discard(&r);
        return err->status;
    }
    if (load->connect_first) connect_clients(&r);
    if (r.errors) { /* such a client may have no room in its window for a long time */
        figures->ended_early = "not every client could append";
        sum_up(&r, 0);
        discard(&r);
        return REPLOG_OK;
    }
    r.begin_ns = clock_mono_ns();
    uint64_t seed = r.begin_ns;
    r.first_key = rng_next(&seed);
    r.from_ns = r.begin_ns + load->warmup_ms * 1000000u;
    r.end_ns = r.from_ns + load->count_ms * 1000000u;
    if (load->rate && thread_start(&pacer, "load", pace, &r, err)) {
        discard(&r);
        return err->status;
    }
    for (uint64_t i = 0; !load->rate && i < r.n_slots; i++) start(&r.slots[i], clock_mono_ns());
    uint64_t until_ns = wait_for_end(&r);
    if (!load->rate || until_ns < r.end_ns) atomic_store(&r.ending, true);
    if (load->rate) thread_join(pacer);
    atomic_store(&r.ending, true);
    bench_drain(load);
    sum_up(&r, until_ns);
    discard(&r);
    return REPLOG_OK;
}

replog_status bench_run(const struct bench_load *load, struct bench_figures *figures,
                        replog_error *err) {
    if (!load->keyed || !load->warmup_ms) return run_once(load, figures, err);
    /* The warm-up is a run of its own, so that its backlog is applied before the measurement. */
    struct bench_load warmup = *load, measured = *load;
    warmup.count_ms = measured.warmup_ms = 0;
    measured.connect_first = false;
    replog_status status = run_once(&warmup, figures, err);
    return status || figures->ended_early ? status : run_once(&measured, figures, err);
}
