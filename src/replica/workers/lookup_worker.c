#include "replica/workers/lookup_worker.h"

#include <stdlib.h>

#include "base/check.h"

enum { GROUP_LOOKUPS = 16 };

struct lookup {
    uint64_t token;
    struct core_condition *conditions;
    uint32_t n;
    replog_status status;
};

struct lookup_group {
    struct task task; /* must be the first field */
    struct lookup_worker *worker;
    unsigned n;
    struct lookup lookups[GROUP_LOOKUPS];
};

static void look(struct lookup_worker *l, struct lookup *lookup) {
    replog_error err = {.text = ""};
    for (uint32_t i = 0; i < lookup->n && lookup->status == REPLOG_OK; i++) {
        struct core_condition *condition = &lookup->conditions[i];
        if (condition->key.size_bytes > 0)
            lookup->status = keys_find(l->store, condition->scope, condition->key, NULL,
                                       &condition->found, &err);
    }
    if (lookup->status == REPLOG_DATA_LOSS) l->store_damaged(l->user, &err);
}

static void run(struct task *task) {
    struct lookup_group *group = (struct lookup_group *)(void *)task;
    struct inbox *inbox = group->worker->inbox;
    for (unsigned i = 0; i < group->n; i++) look(group->worker, &group->lookups[i]);
    for (unsigned i = 0; i < group->n; i++)
        inbox_post_quietly(inbox,
                           &(struct core_event){.type = CORE_EV_LOOKED_UP,
                                                .token = group->lookups[i].token,
                                                .looked_up.status = group->lookups[i].status});
    free(group);
    inbox_wake(inbox);
}

void lookup_worker_look(struct lookup_worker *l, const struct core_effect *fx) {
    if (!l->group) {
        l->group = malloc(sizeof *l->group);
        CHECK_MEMORY(l->group);
        *l->group = (struct lookup_group){.task.run = run, .worker = l};
    }
    l->group->lookups[l->group->n++] = (struct lookup){
        .token = fx->lookup.token, .conditions = fx->lookup.conditions, .n = fx->lookup.n};
    if (l->group->n == GROUP_LOOKUPS) lookup_worker_start(l);
}

void lookup_worker_start(struct lookup_worker *l) {
    if (!l->group) return;
    read_workers_push(l->workers, &l->group->task);
    l->group = NULL;
}
