/* sim_invariants_jobs.c: the invariants of the jobs that a leader hands out. */
#include "base/check.h"
#include "core/jobs/job_queues.h"
#include "sim_invariants_impl.h"

enum { MOST_HOLDERS = 256, KEY_SLOTS = 256 /* more than any run has keys */ };

/* What the jobs of all windows add up to. */
struct sums {
    size_t bytes, n_jobs, n_workers;
    struct holding {
        const struct job_worker *worker;
        size_t n_refs, n_leased, n_suspects, n_lone;
    } workers[MOST_HOLDERS];
};

/* ---- Holders */

static struct holding *add_reference(struct sums *all, const struct job_worker *worker) {
    size_t i = 0;
    while (i < all->n_workers && all->workers[i].worker != worker) i++;
    CHECK(i < MOST_HOLDERS);
    if (i == all->n_workers) all->workers[all->n_workers++] = (struct holding){.worker = worker};
    all->workers[i].n_refs++;
    return &all->workers[i];
}

static void count_worker(struct sums *all, const struct job *job) {
    struct holding *h = add_reference(all, job->worker);
    if (job->state.stage != JOB_LEASED) return;
    h->n_leased++;
    h->n_suspects += job->state.doubts == JOB_MAX_DOUBTS - 1;
    h->n_lone += job->state.doubts == JOB_MAX_DOUBTS;
}

static void check_holder(const struct core *c, const struct holding *h) {
    const char *rule = "a holder counts its leases in all queues";
    EQUAL(rule, h->worker->n_leased, h->n_leased);
    EQUAL(rule, h->worker->n_suspects, h->n_suspects);
    EQUAL(rule, h->worker->n_lone, h->n_lone);
    ORDERED("jobs, drains and requests refer to a holder", h->n_refs, h->worker->n_refs,
            h->n_refs + c->work.n_waits);
    ALWAYS("a holder is in its table", *h->worker->link == h->worker);
}

/* ---- One job */

static unsigned sets_of(const struct job *job) {
    const struct job_state *s = &job->state;
    unsigned sets = job->record ? 1u << SET_RECORD : 0;
    unsigned tiers = 1u << (job->record ? SET_READY : SET_LACKING);
    if (s->stage == JOB_NEW) return sets | 1u << SET_NEW;
    if (s->stage == JOB_PARKED)
        return sets | 1u << SET_PARKED | (job->is_unmovable ? 0 : tiers << TIER_DEAD);
    sets |= 1u << SET_OPEN;
    if (s->stage == JOB_LEASED) return sets | 1u << SET_LEASED;
    return job->due_ms || job_is_blocked(job) ? sets : sets | tiers << job_tier_of(job);
}

static void check_job(const struct core *c, const struct job_window *w, const struct job *job) {
    const struct job_state *s = &job->state;
    EQUAL("the sets of a job follow from its state", job->sets, sets_of(job));
    ORDERED("an excused lease is one of a few doubts", s->is_excused, s->doubts, JOB_MAX_DOUBTS);
    if (!(w->consumer.policy.changed & SETTING_ATTEMPTS))
        ORDERED("the attempts of a job are limited", s->attempts, w->consumer.attempts);
    if (job->record) EQUAL("a job has its own record", job->record->record.seq, s->seq);
    if (job->due_ms) {
        ORDERED("the window wakes for each timer", w->table.due_ms, job->due_ms);
        ALWAYS("a job with a timer is open, and keeps no record",
               (s->stage == JOB_PENDING || s->stage == JOB_LEASED) && !job->record);
    }
    if (s->token)
        ORDERED("a token is the seq of a later WORK record", s->seq + 1, s->token,
                c->raft->log.last_seq);
    if (job->earlier && !w->consumer.letters.high_seq)
        ALWAYS("a blocked job has never run", !s->token && !s->attempts);
    const struct job *leased = job->earlier ? NULL : job_table_later(&w->table, job);
    while (leased && leased->state.stage != JOB_LEASED) leased = job_table_later(&w->table, leased);
    EQUAL("the first job of a key waits for the lease of a later one", job->is_overtaken,
          leased != NULL);
    if (s->stage == JOB_NEW) ALWAYS("a new job has its record", job->record && !s->attempts);
    if (s->stage == JOB_PARKED) ALWAYS("a parked job has failed", s->attempts);
    if (s->stage != JOB_LEASED) return;
    ALWAYS("a lease is an attempt, and expires", s->token && s->attempts && job->due_ms);
    ORDERED("a lease ends without renewals", job->due_ms, job->renewed_ms + s->lease_ms);
    if (w->consumer.policy.time_limit_ms && job->due_ms > c->now_ms)
        ALWAYS("a lease ends at the time limit",
               (int64_t)job->due_ms <=
                   job->begun_ms + (int64_t)w->consumer.policy.time_limit_ms * job->n_batch);
}

/* `last` is a hash table with the last visited job of each key, as index + 1. */
static void check_key(const struct job_table *t, uint32_t i, uint32_t last[KEY_SLOTS]) {
    const char *rule = "the opened jobs of a key are linked in their order";
    const struct job *job = &t->jobs[i];
    uint64_t hash = job->state.key_hash, at = hash % KEY_SLOTS;
    if (!hash || job->state.stage == JOB_NEW) {
        ALWAYS(rule, !job->earlier && !job->later);
        return;
    }
    while (last[at] && t->jobs[last[at] - 1].state.key_hash != hash) at = (at + 1) % KEY_SLOTS;
    EQUAL(rule, job->earlier, last[at]);
    if (job->earlier) EQUAL(rule, t->jobs[job->earlier - 1].later, i + 1);
    if (job->later) ALWAYS(rule, job_table_later(t, job)->state.stage != JOB_ENDED);
    last[at] = i + 1;
}

/* ---- Windows */

static void check_table(const struct job_table *t) {
    size_t counts[JOB_SETS] = {0}, n_removed = 0;
    uint32_t last[KEY_SLOTS] = {0};
    for (uint32_t i = 0; i < t->n_used; i++) {
        const struct job *job = &t->jobs[i];
        if (job->state.stage == JOB_ENDED) {
            ALWAYS("an ended job keeps nothing",
                   !job->sets && !job->due_ms && !job->record && !job->worker && !job->reason);
            n_removed++;
            continue;
        }
        check_key(t, i, last);
        for (unsigned sets = job->sets; sets; sets &= sets - 1) {
            unsigned set = (unsigned)__builtin_ctz(sets);
            if (counts[set]++ == 0)
                ALWAYS("a set begins with its oldest job", job_table_after(t, set, 0) == job);
        }
    }
    EQUAL("a table counts its removed jobs", t->n_removed, n_removed);
    for (unsigned set = 0; set < JOB_SETS; set++)
        EQUAL("a table counts the jobs of each set", t->counts[set], counts[set]);
}

static void check_window(const struct core *c, const struct job_window *w, struct sums *all) {
    const struct job_table *t = &w->table;
    size_t bytes = 0, new_bytes = 0, n_opened = t->n_used - t->counts[SET_NEW];
    uint64_t seq = 0;
    check_table(t);
    for (size_t i = 0; i < t->n_used; i++) {
        const struct job *job = &t->jobs[i];
        if (job->state.stage == JOB_ENDED) continue;
        ORDERED("jobs are committed records, in order", seq + 1, job->state.seq, w->fetch_seq - 1,
                c->raft->commit);
        EQUAL("the new jobs are the last ones", job->state.stage == JOB_NEW, i >= n_opened);
        check_job(c, w, job);
        seq = job->state.seq;
        if (job->worker) count_worker(all, job);
        if (job->record) *(i < n_opened ? &bytes : &new_bytes) += job_record_bytes(job->record);
    }
    seq = n_opened < t->n_used ? t->jobs[n_opened].state.seq : w->fetch_seq;
    for (size_t i = 0; i < w->n_skipped; seq = w->skipped[i++] + 1)
        ORDERED("skipped records still wait, in order", seq, w->skipped[i], c->raft->commit);
    EQUAL("a window counts the bytes of its records", w->record_bytes, bytes + new_bytes);
    EQUAL("a window counts the bytes of its new jobs", w->new_bytes, new_bytes);
    if (w->drained) (void)add_reference(all, w->drained);
    all->bytes += w->record_bytes;
    all->n_jobs += n_opened - t->n_removed;
}

size_t invariants_jobs(const struct core *c) {
    const struct job_queues *k = &c->jobs;
    struct sums all;
    size_t n_visited = 0;
    all.bytes = all.n_jobs = all.n_workers = 0;
    for (size_t i = 0; i < k->n; i++) {
        const struct job_queue *q = k->items[i];
        unsigned n_fetches = 0;
        for (unsigned slot = 0; slot < JOB_FETCHES; slot++) n_fetches += k->slots[slot].queue == q;
        EQUAL("a queue has one fetch at a time", n_fetches, (unsigned)q->is_fetching);
        if (q->is_loaded)
            ORDERED("a queue is loaded from a current store", q->load_seq, c->replay.applied_seq);
        else
            EQUAL("a queue has no jobs until it is loaded", q->window.table.n_used, 0);
        check_window(c, &q->window, &all);
        n_visited += JOB_SETS + 2 * q->window.table.n_used + q->window.n_skipped;
    }
    EQUAL("the queues count the bytes of all windows", k->record_bytes, all.bytes);
    EQUAL("the queues count the jobs of all windows", k->n_jobs, all.n_jobs);
    for (size_t i = 0; i < all.n_workers; i++) check_holder(c, &all.workers[i]);
    return n_visited;
}
