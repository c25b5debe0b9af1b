/* Tracks each tenant's share of the sessions, so that one tenant cannot evict those of all others.
 *
 * A tenant is an owner with sessions that have no name. It has lists like those of the table, but
 * of its own sessions. These lists follow from the sessions alone, so they are not stored. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "state/tables/session_impl.h"

static bool is_before(struct session_owner a, struct session_owner b) {
    return a.high != b.high ? a.high < b.high : a.low < b.low;
}

/* Returns the index of the first tenant that is not before `owner`. */
static size_t lower_bound(const struct session_table *t, struct session_owner owner) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, t->n_tenants, is_before(t->tenants[i].owner, owner));
    return i;
}

struct session_tenant *session_tenant_find(const struct session_table *t,
                                           struct session_owner owner) {
    size_t i = lower_bound(t, owner);
    bool is_there = i < t->n_tenants && session_owner_equals(t->tenants[i].owner, owner);
    return is_there ? t->tenants[i].tenant : NULL;
}

bool session_tenant_join(struct session_table *t, struct session *s) {
    s->tenant = NULL;
    if (s->name || !session_owner_is_set(s->owner)) return true;
    s->tenant = session_tenant_find(t, s->owner);
    if (!s->tenant) {
        if (!ARRAY_GROW(t->tenants, t->n_tenants, t->tenants_capacity)) return false;
        s->tenant = calloc(1, sizeof *s->tenant);
        if (!s->tenant) return false;
        size_t i = lower_bound(t, s->owner);
        memmove(&t->tenants[i + 1], &t->tenants[i], (t->n_tenants++ - i) * sizeof *t->tenants);
        t->tenants[i] = (struct session_tenant_slot){s->owner, s->tenant};
    }
    s->tenant->n_references++;
    return true;
}

void session_tenant_leave(struct session_table *t, struct session *s) {
    if (!s->tenant || --s->tenant->n_references > 0) return;
    size_t i = lower_bound(t, s->owner);
    memmove(&t->tenants[i], &t->tenants[i + 1], (--t->n_tenants - i) * sizeof *t->tenants);
    free(s->tenant);
}

static struct session_list *list_of(const struct session *s) {
    return s->n_counted ? &s->tenant->with_results : &s->tenant->empty;
}

void session_tenant_link(struct session *s) {
    if (s->ended_seq) return;
    struct session_list *list = list_of(s);
    s->tenant_older = list->newest;
    s->tenant_newer = NULL;
    *(s->tenant_older ? &s->tenant_older->tenant_newer : &list->oldest) = s;
    list->newest = s;
    list->n++;
    s->tenant->n_results += s->n_counted;
}

void session_tenant_unlink(struct session *s) {
    if (s->ended_seq) return;
    struct session_list *list = list_of(s);
    *(s->tenant_older ? &s->tenant_older->tenant_newer : &list->oldest) = s->tenant_newer;
    *(s->tenant_newer ? &s->tenant_newer->tenant_older : &list->newest) = s->tenant_older;
    list->n--;
    s->tenant->n_results -= s->n_counted;
}

void session_tenants_unlink_all(struct session_table *t) {
    for (size_t i = 0; i < t->n_tenants; i++) {
        struct session_tenant *tenant = t->tenants[i].tenant;
        *tenant = (struct session_tenant){.n_references = tenant->n_references};
    }
}

static size_t amount_of(const struct session_tenant *tenant, enum session_resource resource) {
    return resource == RESOURCE_RESULTS ? tenant->n_results
                                        : tenant->empty.n + tenant->with_results.n;
}

const struct session_tenant *session_tenant_to_evict(const struct session_table *t,
                                                     const struct session_tenant *own,
                                                     enum session_resource resource) {
    size_t limit = resource == RESOURCE_RESULTS ? t->limits.results : t->limits.sessions;
    size_t most = (limit + SESSION_SHARES - 1) / SESSION_SHARES;
    if (own && amount_of(own, resource) >= most) return own;
    const struct session_tenant *largest = NULL;
    for (size_t i = 0; i < t->n_tenants; i++) {
        if (amount_of(t->tenants[i].tenant, resource) <= most) continue;
        largest = t->tenants[i].tenant;
        most = amount_of(largest, resource);
    }
    return largest;
}
