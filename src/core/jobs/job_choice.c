/* Chooses the next job for a worker from the tiers of a window. */
#include "core/jobs/job_choice.h"

enum { DRAIN_MS = 30000 }; /* longest wait of a lone job for the end of its worker's other jobs */

static bool is_closed(const struct job_window *w) {
    return w->consumer.policy.is_paused || job_window_count(w, SET_LEASED) >= w->max_open;
}

bool job_choice_bars(const struct job_window *w, const struct job_worker *worker, uint64_t now_ms) {
    return is_closed(w) ||
           (worker && ((worker->n_lone && now_ms < worker->lone_ms) || now_ms < worker->drain_ms));
}

bool job_choice_has_suspects(const struct job_window *w) {
    return job_window_count(w, SET_READY + TIER_SUSPECT) ||
           job_window_count(w, SET_READY + TIER_LONE);
}

void job_choice_review(struct job_window *w) {
    if (w->consumer.policy.is_paused || !job_window_count(w, SET_READY + TIER_LONE))
        job_window_end_drain(w);
}

static bool is_single(const struct job_window *w, const struct job *job,
                      const struct job_taker *taker) {
    return taker->worker && job->state.attempts && job->state.attempts + 1 >= w->consumer.attempts;
}

static struct job *first_of(struct job_window *w, enum job_tier tier,
                            const struct job_taker *taker) {
    unsigned set = SET_READY + (unsigned)tier;
    struct job *job = tier == TIER_RETRY ? job_window_next_in_round(w, &w->leased_retries, set)
                                         : job_table_first(&w->table, set);
    return job && taker->n_taken && is_single(w, job, taker) ? NULL : job;
}

/* Returns a job of TIER_LONE if the taker's worker has no other job. A busy worker never becomes
 * idle by itself, so one worker is drained: it gets no further jobs until its present jobs have
 * ended. */
static struct job *choose_lone(struct job_window *w, const struct job_taker *taker,
                               uint64_t now_ms) {
    struct job_worker *worker = taker->worker;
    struct job *job = first_of(w, TIER_LONE, taker);
    if (!job || is_closed(w) || (worker && (worker->n_lone || taker->n_taken))) return NULL;
    if (!worker || worker->n_leased == 0 || (w->drained && now_ms >= w->drain_ms)) {
        job_window_end_drain(w);
        return job;
    }
    if (!w->drained) {
        job_worker_assign(&w->drained, worker);
        w->drain_ms = worker->drain_ms = now_ms + DRAIN_MS;
    }
    return NULL;
}

static struct job *choose(struct job_window *w, const struct job_taker *taker, uint64_t now_ms) {
    struct job *job = choose_lone(w, taker, now_ms);
    if (job || job_choice_bars(w, taker->worker, now_ms)) return job;
    if (!taker->worker || taker->worker->n_suspects == 0) job = first_of(w, TIER_SUSPECT, taker);
    if (job) return job;
    struct job *retry = first_of(w, TIER_RETRY, taker);
    if (!retry || !w->is_turn_of_retries) {
        job = first_of(w, TIER_FIRST, taker);
        if (!job) job = job_window_open(w);
    }
    w->is_turn_of_retries = job || !retry;
    if (retry && !job) w->leased_retries.seq = retry->state.seq;
    return job ? job : retry;
}

struct job_record *job_choice_lease(struct job_window *w, struct job_taker *taker,
                                    struct job_time now) {
    struct job *job = taker->is_full ? NULL : choose(w, taker, now.ms);
    if (!job) return NULL;
    if (job->record->record.value_bytes > REPLOG_MAX_VALUE_BYTES && !taker->takes_large) {
        taker->large_seq = job->state.seq;
        job_window_save(w, job); /* it may just have been opened */
        return NULL;
    }
    taker->is_full = is_single(w, job, taker);
    taker->n_taken++;
    return job_lease_give(w, job, taker, now);
}
