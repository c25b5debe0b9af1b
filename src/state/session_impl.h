/* session_impl.h: the inside of a session table. Included only by session*.c. */
#ifndef STATE_SESSION_IMPL_H
#define STATE_SESSION_IMPL_H

#include "state/session.h"

struct rejection {
    uint64_t number;
    struct rejected_record why;
};

struct session {
    uint64_t id;
    struct session *older, *newer; /* in its list */
    char *name;                    /* NULL: none */
    struct session_owner owner;
    uint64_t previous;   /* the session from which this one has taken over its name; 0: none */
    uint64_t before_seq; /* end of the last append of the previous sessions */
    uint64_t ended_seq;  /* the record that has ended it; 0: it has not ended */
    bool is_evicted;     /* that record needed its space */
    bool is_detached;    /* another cluster has opened it: only its name and numbers are left */
    struct rejection *rejections; /* appends with a stored result that were rejected, in order */
    size_t n_rejections, rejections_capacity;
    uint64_t last;                  /* the last number in the log */
    uint64_t used_seq;              /* last seq of its newest block, for eviction */
    size_t n_counted;               /* results that it keeps once all its blocks are committed */
    uint64_t first_kept;            /* first number with a stored result; the last one is `last` */
    struct session_answer *answers; /* answers[0] belongs to first_kept */
    struct session_answer *memory;  /* contains `answers`, after results that were dropped */
    size_t capacity;                /* of `memory` */
};

/* Each session is in one list. The fields that select it change only while it is unlinked. */
enum session_list_kind {
    SESSIONS_EMPTY,   /* without a name and without results, by used_seq */
    SESSIONS_HOLDING, /* without a name, with results, by used_seq */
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
    size_t n_results; /* sum of n_counted in SESSIONS_HOLDING */
    struct session_limits limits;
    bool is_max_fixed; /* the number of sessions does not follow the feature level */
    bool keeps_proofs, spares_used;
    bool has_had_owners; /* false: no session has an owner */
    uint64_t commit_seq;
    struct session_undo *undo; /* those before first_undo are committed */
    size_t first_undo, n_undo, undo_capacity;
};

static inline size_t session_kept(const struct session *s) {
    return (size_t)(s->last + 1 - s->first_kept);
}

/* Returns the session with that id, also if it has ended, or NULL. */
struct session *session_by_id(const struct session_table *t, uint64_t id);
/* Adds a copy of *from, which takes over its memory. If out of memory, frees that and returns
 * NULL. */
struct session *session_insert(struct session_table *t, const struct session *from);
void session_free_parts(struct session *s);

#endif
