/* Keeps the workers in a hash table by name, and frees each with its last reference. */
#include "core/jobs/job_workers.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"

enum { N_BUCKETS = 8192 };

struct job_workers {
    struct job_worker *buckets[N_BUCKETS];
};

struct job_workers *job_workers_new(void) {
    struct job_workers *all = calloc(1, sizeof *all);
    CHECK_MEMORY(all);
    return all;
}

struct job_worker *job_workers_get(struct job_workers *all, struct session_owner owner,
                                   struct slice name) {
    if (name.size_bytes == 0) return NULL;
    struct job_worker **link = &all->buckets[hash64(name.data, name.size_bytes) % N_BUCKETS],
                      *worker;
    for (; (worker = *link); link = &worker->next)
        if (session_owner_equals(worker->owner, owner) &&
            slice_compare((struct slice){worker->name, worker->name_bytes}, name) == 0)
            break;
    if (!worker) {
        *link = worker = malloc(sizeof *worker + name.size_bytes);
        CHECK_MEMORY(worker);
        *worker = (struct job_worker){.link = link, .owner = owner, .name_bytes = name.size_bytes};
        memcpy(worker->name, name.data, name.size_bytes);
    }
    worker->n_refs++;
    return worker;
}

void job_worker_assign(struct job_worker **place, struct job_worker *worker) {
    struct job_worker *old = *place;
    if (worker) worker->n_refs++;
    *place = worker;
    if (!old || --old->n_refs > 0) return;
    *old->link = old->next;
    if (old->next) old->next->link = old->link;
    free(old);
}
