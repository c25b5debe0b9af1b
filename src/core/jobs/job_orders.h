/* job_orders.h: carries out the requests of operators who retry or skip jobs, in a loaded queue. */
#ifndef CORE_JOBS_JOB_ORDERS_H
#define CORE_JOBS_JOB_ORDERS_H

#include "core/jobs/job_queues.h"

enum order_target {
    TARGET_OTHER,
    TARGET_UNKNOWN, /* a fetch has to show whether the seq is a record of the log */
    TARGET_WAITING  /* the seq is a record that is not opened yet */
};
/* Returns the kind of job that a request would skip; TARGET_OTHER for all other requests. `known`
 * is the last result for this request, or TARGET_OTHER. */
enum order_target job_orders_find(struct job_queue *q, const struct work_request *r,
                                  enum order_target known);
/* Applies WORK_RETRY or WORK_SKIP, whose target was just found. After an error, nothing has
 * changed. */
replog_status job_orders_apply(struct core *c, struct job_queue *q, struct work_request *r,
                               enum order_target target, struct core_effects *fx,
                               replog_error *err);

#endif
