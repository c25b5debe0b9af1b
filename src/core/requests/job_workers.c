#include "core/requests/job_workers.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"

enum { N_BUCKETS = 8192 };

struct job_holders {
    struct job_holder *buckets[N_BUCKETS];
};

struct job_holders *job_holders_new(void) {
    struct job_holders *all = calloc(1, sizeof *all);
    CHECK_MEMORY(all);
    return all;
}

struct job_holder *job_holders_get(struct job_holders *all, struct session_owner owner,
                                   struct slice name) {
    if (name.size_bytes == 0) return NULL;
    struct job_holder **link = &all->buckets[hash64(name.data, name.size_bytes) % N_BUCKETS], *h;
    for (; (h = *link); link = &h->next)
        if (session_owner_equals(h->owner, owner) &&
            slice_compare((struct slice){h->name, h->name_bytes}, name) == 0)
            break;
    if (!h) {
        *link = h = malloc(sizeof *h + name.size_bytes);
        CHECK_MEMORY(h);
        *h = (struct job_holder){.link = link, .owner = owner, .name_bytes = name.size_bytes};
        memcpy(h->name, name.data, name.size_bytes);
    }
    h->n_refs++;
    return h;
}

void job_holder_assign(struct job_holder **place, struct job_holder *holder) {
    struct job_holder *old = *place;
    if (holder) holder->n_refs++;
    *place = holder;
    if (!old || --old->n_refs > 0) return;
    *old->link = old->next;
    if (old->next) old->next->link = old->link;
    free(old);
}
