/* Retries parked jobs, ends delays and skips jobs at the request of an operator. */
#include "core/jobs/job_orders.h"

#include <inttypes.h>

#include "base/error.h"
#include "core/jobs/dead_letters.h"

enum order_target job_orders_find(struct job_queue *q, const struct work_request *r,
                                  enum order_target known) {
    if (r->kind != WORK_SKIP || !q->log ||
        r->seq > log_state_cap_seq(&q->log->state, q->log->state.end.data_seq) ||
        job_window_find(&q->window, r->seq) || job_window_has_ended(&q->window, r->seq))
        return TARGET_OTHER;
    if (known == TARGET_WAITING) return known;
    if (q->checked_seq == r->seq) return q->is_record ? TARGET_WAITING : TARGET_OTHER;
    if (!q->check_seq) q->check_seq = r->seq;
    return TARGET_UNKNOWN;
}

static void change(struct job_window *w, struct job *job, struct work_request *r) {
    if (r->kind == WORK_SKIP)
        job_window_end(w, job, false);
    else
        job_retry(w, job);
    r->n_changed++;
}

/* Ends the delay of a job, if it has one. The job keeps its attempts. */
static void wake(struct core *c, struct job_queue *q, struct job *job, struct work_request *r,
                 struct core_effects *fx) {
    if (job->state.stage != JOB_PENDING || !job->due_ms) return;
    job_queues_limit_changes(c, q, fx);
    job->state.at_us = job_queues_now(c).us;
    job_table_set_timer(&q->window.table, job, 0);
    job_window_save(&q->window, job);
    r->n_changed++;
}

replog_status job_orders_apply(struct core *c, struct job_queue *q, struct work_request *r,
                               enum order_target target, struct core_effects *fx,
                               replog_error *err) {
    struct job_window *w = &q->window;
    struct job *job = job_window_find(w, r->seq);
    if (r->kind == WORK_RETURN) return dead_letters_return(c, q, r, fx, err);
    if (r->seq == 0 && r->kind == WORK_WAKE) {
        for (size_t i = 0; i < w->table.n_used; i++) wake(c, q, &w->table.jobs[i], r, fx);
    } else if (r->seq == 0) {
        while ((job = job_table_first(&w->table, SET_PARKED))) {
            job_queues_limit_changes(c, q, fx);
            change(w, job, r);
        }
    } else if (target == TARGET_WAITING) {
        if (!job_window_skip_waiting(w, r->seq))
            return error_set(err, REPLOG_FAILED_PRECONDITION,
                             "%zu waiting jobs are skipped, which is the limit: let the workers "
                             "pass them, or use 'replog consumer seek'",
                             w->n_skipped);
    } else if (!job) {
        return error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_JOB,
                            "seq %" PRIu64 " is no open or parked job of consumer %s%s", r->seq,
                            r->consumer,
                            r->kind == WORK_SKIP && q->log ? ", and no waiting one"
                            : w->consumer.policy.dead_letter[0]
                                ? ": see 'replog consumer jobs', and retry's --dead-letters"
                                : ": see 'replog consumer jobs'");
    } else if (r->kind == WORK_WAKE) {
        wake(c, q, job, r, fx);
    } else if (r->kind == WORK_RETRY && job->state.stage != JOB_PARKED) {
        return error_caused(err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_NOT_PARKED,
                            "job %" PRIu64 " is not parked: a worker has it, or will get it%s",
                            r->seq,
                            q->log && job->state.stage == JOB_PENDING && job->due_ms
                                ? ". 'replog consumer retry --delayed' ends its delay"
                                : "");
    } else {
        change(w, job, r);
    }
    return REPLOG_OK;
}
