/* session_impl.h: the inside of a session table. Included only by session*.c. */
#ifndef STATE_TABLES_SESSION_IMPL_H
#define STATE_TABLES_SESSION_IMPL_H

#include "state/tables/session.h"

struct rejection {
    uint64_t number;
    struct rejected_record why;
};

struct session {
    uint64_t id;
    struct session *older, *newer; /* in its list */
    char *name;                    /* NULL: none */
    struct session_owner owner;
    struct session_tenant *tenant;               /* NULL: it has a name, or no owner */
    struct session *tenant_older, *tenant_newer; /* in a list of its tenant, until it ends */
    uint64_t previous;   /* the session from which this session has taken over its name; 0: none */
    uint64_t before_seq; /* end of the last append of the previous sessions */
    uint64_t ended_seq;  /* the record that has ended it; 0: it has not ended */
    bool is_evicted;     /* the record at ended_seq has evicted it */
    bool is_detached;    /* another cluster has opened it: only its name and numbers are left */
    struct rejection *rejections; /* appends with a stored result that were rejected, in order */
    size_t n_rejections, rejections_capacity;
    uint64_t last;       /* the last number in the log */
    uint64_t used_seq;   /* last seq of its newest block, for eviction */
    size_t n_counted;    /* results that it keeps once all its blocks are committed */
    uint64_t first_kept; /* first number with a stored result; all up to `last` have one */
    struct session_answer *answers; /* answers[0] belongs to first_kept */
    struct session_answer *memory;  /* contains `answers`, after results that were dropped */
    size_t capacity;                /* of `memory` */
};

/* Each session is in one list. The fields that select it change only while it is unlinked. */
enum session_list_kind {
    SESSIONS_EMPTY,        /* without a name and without results, by used_seq */
    SESSIONS_WITH_RESULTS, /* without a name, with results, by used_seq */
    SESSIONS_NAMED,
    SESSIONS_ENDED, /* by ended_seq */
    SESSION_LISTS
};

struct session_list {
    struct session *oldest, *newest;
    size_t n;
};

struct session_slot {
    uint64_t id;
    struct session *session;
};

/* The sessions without a name of one owner. */
struct session_tenant {
    struct session_list empty,
        with_results;    /* its parts of SESSIONS_EMPTY and SESSIONS_WITH_RESULTS */
    size_t n_results;    /* sum of n_counted in `holding` */
    size_t n_references; /* its sessions, also after their end */
};

struct session_tenant_slot {
    struct session_owner owner;
    struct session_tenant *tenant;
};

/* The state of a session before its uncommitted block that ends at `seq`. */
struct session_undo {
    uint64_t seq, session, used_seq;
    size_t n_counted;
};

struct session_table {
    struct session_slot *items; /* sorted by id */
    size_t n, capacity;
    struct session_list lists[SESSION_LISTS];
    bool is_unsorted; /* the lists are in the order of loading */
    size_t n_results; /* sum of n_counted in SESSIONS_WITH_RESULTS */
    struct session_limits limits;
    bool is_max_fixed; /* the number of sessions does not follow the feature level */
    bool keeps_proofs, spares_used;
    bool has_had_owners; /* false: no session has an owner */
    uint64_t commit_seq;
    struct session_undo *undo; /* the entries before first_undo are committed */
    size_t first_undo, n_undo, undo_capacity;
    struct session_tenant_slot *tenants; /* sorted by owner */
    size_t n_tenants, tenants_capacity;
};

static inline size_t session_kept(const struct session *s) {
    return (size_t)(s->last + 1 - s->first_kept);
}

/* Returns the session with that id, also if it has ended, or NULL. */
struct session *session_by_id(const struct session_table *t, uint64_t id);
/* Adds a copy of *from, which takes over its memory. If out of memory, frees that memory and
 * returns NULL. */
struct session *session_insert(struct session_table *t, const struct session *from);
void session_free_parts(struct session *s);

/* ---- session_tenants.c */

/* Returns the tenant of that owner, or NULL. */
struct session_tenant *session_tenant_find(const struct session_table *t,
                                           struct session_owner owner);
/* Sets s->tenant for a new session. Returns false if out of memory. */
bool session_tenant_join(struct session_table *t, struct session *s);
/* Releases s->tenant before the session is freed. */
void session_tenant_leave(struct session_table *t, struct session *s);
/* Add a session that has a tenant to its lists as the newest one, or remove it from them. */
void session_tenant_link(struct session *s);
void session_tenant_unlink(struct session *s);
void session_tenants_unlink_all(struct session_table *t);

enum session_resource { RESOURCE_SESSIONS, RESOURCE_RESULTS };
/* Returns the tenant that loses a session when `own` (NULL: no tenant) needs more of an exhausted
 * resource. That is `own` if it has used its share, or else the largest tenant above its share, or
 * else NULL. Of equal tenants, it returns the lowest owner. Visits each tenant once at most. */
const struct session_tenant *session_tenant_to_evict(const struct session_table *t,
                                                     const struct session_tenant *own,
                                                     enum session_resource resource);

#endif
