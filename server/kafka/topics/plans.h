/* plans.h: changes the logs of topics. Each log needs a LOG record of its own. Partition 0 is
 * changed last, and only if all others were. So a retry completes a creation or a deletion. */
#ifndef SERVER_KAFKA_TOPICS_PLANS_H
#define SERVER_KAFKA_TOPICS_PLANS_H

#include "server/kafka/topics/topics.h"

struct plan {
    struct slice topic;
    enum acl_operation operation; /* that the client needs for each log */
    struct kafka_uuid id;         /* of the topic; only DeleteTopics sets it */
    /* `record` is for the partitions from `first` up to `end`, which is excluded. Partition 0 then
     * gets `last`, unless its `change` is 0. If a SET or DELETE has no id, it is for the log in the
     * request's `topics`. */
    size_t first, end;
    struct log_record record, last;
    /* Nothing more is done for a plan with an error. */
    enum kafka_error error;
    struct slice message;
    bool is_repeated; /* another plan of the request has the answer for its topic */
};
struct plans {
    struct plan *items;
    size_t n;
    size_t n_logs; /* that plan_permit has counted */
};

/* Sets the error of a plan, unless it has one, and logs a refusal. Returns false. */
bool plan_refuse(struct request *r, struct plan *plan, enum kafka_error error, const char *format,
                 ...) __attribute__((format(printf, 4, 5)));
/* Sets the topic and the operation of a plan. Returns true if the name is valid, and the client has
 * that right. */
bool plan_name(struct request *r, struct plan *plan, struct slice topic,
               enum acl_operation operation);
/* Calls plan_name for a topic that has to exist. Returns its partition 0, or NULL. */
const struct topic_log *plan_find(struct request *r, struct plan *plan, struct slice topic,
                                  enum acl_operation operation);
/* Returns true if the client may change all logs of a plan, and the request is within its limit. */
bool plan_permit(struct request *r, struct plans *plans, struct plan *plan);
/* Completes a plan that creates the partitions from `first` up to `end`, with the settings of its
 * `record`. Returns true if the cluster has room for them, and plan_permit agrees. */
bool plan_create(struct request *r, struct plans *plans, struct plan *plan, size_t first,
                 size_t end);

/* Refuses all plans without an error whose topic the request names more than once. */
void plans_refuse_repeated(struct request *r, struct plans *plans);
/* Removes the plans with is_repeated, for a reply that names a topic once. */
void plans_drop_repeated(struct plans *plans);

/* Carries out the plans, and continues with `next`. The request then has newer `topics`, or none if
 * this member has lost contact with the leader. */
enum step plans_run(struct request *r, struct plans plans, step_fn *next);

#endif
