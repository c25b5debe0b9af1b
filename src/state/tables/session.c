/* Keeps the table of sessions: checks appends, remembers their results, and evicts sessions. The
 * sessions are in an array sorted by id. New sessions have the highest id, and are added at the
 * end. Lists order the sessions for eviction. Each session has the results of consecutive
 * numbers. */
#include "state/tables/session.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "state/tables/session_impl.h"

enum { SPARE_RESULTS = 16, SPARE_UNDOS = 4096 }; /* arrays of this size never shrink */

/* ---- Lists */

static struct session_list *list_of(struct session_table *t, const struct session *s) {
    if (s->ended_seq) return &t->lists[SESSIONS_ENDED];
    if (s->name) return &t->lists[SESSIONS_NAMED];
    return &t->lists[s->n_counted ? SESSIONS_WITH_RESULTS : SESSIONS_EMPTY];
}

static void link_newest(struct session_table *t, struct session *s) {
    struct session_list *list = list_of(t, s);
    s->older = list->newest;
    s->newer = NULL;
    *(s->older ? &s->older->newer : &list->oldest) = s;
    list->newest = s;
    list->n++;
    if (list == &t->lists[SESSIONS_WITH_RESULTS]) t->n_results += s->n_counted;
    if (s->tenant) session_tenant_link(s);
}

static void unlink_session(struct session_table *t, struct session *s) {
    struct session_list *list = list_of(t, s);
    *(s->older ? &s->older->newer : &list->oldest) = s->newer;
    *(s->newer ? &s->newer->older : &list->newest) = s->older;
    list->n--;
    if (list == &t->lists[SESSIONS_WITH_RESULTS]) t->n_results -= s->n_counted;
    if (s->tenant) session_tenant_unlink(s);
}

static int compare_ids(const void *a, const void *b) {
    const struct session_slot *x = a, *y = b;
    return (x->id > y->id) - (x->id < y->id);
}

static uint64_t changed_seq(const struct session_slot *slot) {
    return slot->session->ended_seq ? slot->session->ended_seq : slot->session->used_seq;
}

static int compare_changes(const void *a, const void *b) {
    uint64_t x = changed_seq(a), y = changed_seq(b);
    return x == y ? compare_ids(a, b) : (x > y) - (x < y);
}

/* Builds all lists again. Sorts the array itself by the last change, and then by id again, because
 * allocating a copy could fail. */
static void sort_lists(struct session_table *t) {
    memset(t->lists, 0, sizeof t->lists);
    session_tenants_unlink_all(t);
    t->n_results = 0;
    t->is_unsorted = false;
    if (t->n == 0) return;
    qsort(t->items, t->n, sizeof *t->items, compare_changes);
    for (size_t i = 0; i < t->n; i++) link_newest(t, t->items[i].session);
    qsort(t->items, t->n, sizeof *t->items, compare_ids);
}

/* ---- The table */

struct session_table *session_table_new(size_t max_sessions) {
    struct session_table *t = calloc(1, sizeof *t);
    if (!t) return NULL;
    t->limits.sessions = max_sessions;
    t->is_max_fixed = max_sessions > 0;
    t->commit_seq = UINT64_MAX;
    session_set_level(t, 0);
    return t;
}

void session_set_level(struct session_table *t, uint32_t level) {
    const struct level *info = level_info(level);
    if (!t->is_max_fixed) t->limits.sessions = info->max_sessions;
    t->limits.results = t->limits.sessions * info->mean_results;
    t->spares_used = info->spares_used_sessions;
    t->keeps_proofs = level >= LEVEL_PROOFS;
}

struct session_limits session_table_limits(const struct session_table *t) {
    return t->limits;
}

void session_free_parts(struct session *s) {
    free(s->memory);
    free(s->rejections);
    free(s->name);
}

static void free_session(struct session_table *t, struct session *s) {
    session_tenant_leave(t, s);
    session_free_parts(s);
    free(s);
}

void session_table_free(struct session_table *t) {
    if (!t) return;
    for (size_t i = 0; i < t->n; i++) free_session(t, t->items[i].session);
    free(t->tenants);
    free(t->items);
    free(t->undo);
    free(t);
}

size_t session_table_count(const struct session_table *t) {
    return t->n;
}

/* Returns a copy of n items, or NULL if out of memory or n is 0. */
static void *copy_items(const void *items, size_t n, size_t item_bytes) {
    void *copy = n ? malloc(n * item_bytes) : NULL;
    return copy ? memcpy(copy, items, n * item_bytes) : NULL;
}

static bool copy_session(const struct session *from, struct session *to) {
    *to = *from;
    to->capacity = session_kept(from);
    to->rejections_capacity = from->n_rejections;
    to->answers = to->memory = copy_items(from->answers, session_kept(from), sizeof *from->answers);
    to->rejections = copy_items(from->rejections, from->n_rejections, sizeof *from->rejections);
    to->name = from->name ? strdup(from->name) : NULL;
    if ((to->answers || !session_kept(from)) && (to->rejections || !from->n_rejections) &&
        (to->name || !from->name))
        return true;
    session_free_parts(to);
    return false;
}

struct session_table *session_table_copy(const struct session_table *t) {
    struct session_table *copy = session_table_new(0);
    if (!copy) return NULL;
    copy->limits = t->limits;
    copy->is_max_fixed = t->is_max_fixed;
    copy->keeps_proofs = t->keeps_proofs;
    copy->spares_used = t->spares_used;
    for (size_t i = 0; i < t->n; i++) {
        struct session s;
        if (copy_session(t->items[i].session, &s) && session_insert(copy, &s)) continue;
        session_table_free(copy);
        return NULL;
    }
    sort_lists(copy);
    return copy;
}

/* Returns the index of the first session whose id is at least `id`. */
static size_t lower_bound(const struct session_table *t, uint64_t id) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, t->n, t->items[i].id < id);
    return i;
}

struct session *session_by_id(const struct session_table *t, uint64_t id) {
    size_t i = lower_bound(t, id);
    return i < t->n && t->items[i].id == id ? t->items[i].session : NULL;
}

struct session *session_insert(struct session_table *t, const struct session *from) {
    struct session parts = *from;
    struct session *s = ARRAY_GROW(t->items, t->n, t->capacity) ? malloc(sizeof *s) : NULL;
    if (!s || !session_tenant_join(t, &parts)) {
        free(s);
        session_free_parts(&parts);
        return NULL;
    }
    *s = parts;
    size_t i = lower_bound(t, s->id);
    memmove(&t->items[i + 1], &t->items[i], (t->n - i) * sizeof *t->items);
    t->items[i] = (struct session_slot){s->id, s};
    t->n++;
    t->has_had_owners |= session_owner_is_set(s->owner);
    link_newest(t, s);
    return s;
}

static void remove_session(struct session_table *t, struct session *s) {
    size_t i = lower_bound(t, s->id);
    while (t->items[i].session != s) i++;
    memmove(&t->items[i], &t->items[i + 1], (t->n - i - 1) * sizeof *t->items);
    t->n--;
    unlink_session(t, s);
    free_session(t, s);
}

/* Returns the session that owns the name, or NULL. */
static struct session *find_name(const struct session_table *t, struct session_owner owner,
                                 struct slice name) {
    struct session *s = t->lists[SESSIONS_NAMED].newest;
    while (s && (!session_owner_equals(s->owner, owner) || strlen(s->name) != name.size_bytes ||
                 memcmp(s->name, name.data, name.size_bytes) != 0))
        s = s->older;
    return s;
}

/* ---- Checks of appends */

/* Returns the session that has taken over the name of `session`, or NULL. */
static const struct session *find_successor(const struct session_table *t, uint64_t session) {
    for (int kind = SESSIONS_NAMED; kind <= SESSIONS_ENDED; kind++)
        for (const struct session *next = t->lists[kind].oldest; next; next = next->newer)
            if (next->previous == session) return next;
    return NULL;
}

bool session_is_foreign(const struct session_table *t, uint64_t session,
                        struct session_owner owner) {
    if (!t->has_had_owners && !session_owner_is_set(owner)) return false;
    const struct session *s = session_by_id(t, session);
    if (!s) s = find_successor(t, session);
    return s && !session_owner_equals(s->owner, owner);
}

/* Returns why a session cannot append. */
static enum session_verdict check_ended(const struct session_table *t, uint64_t session,
                                        const struct session *s, uint64_t *expected) {
    if (s && s->ended_seq) {
        *expected = s->ended_seq;
        return s->is_evicted ? SESSION_UNKNOWN : SESSION_FENCED;
    }
    const struct session *next = find_successor(t, session);
    *expected = next ? next->id : 0;
    return next ? SESSION_FENCED : SESSION_UNKNOWN;
}

enum session_verdict session_check(const struct session_table *t, uint64_t session, uint64_t number,
                                   uint64_t acked_below, struct session_answer *answer,
                                   uint64_t *expected) {
    const struct session *s = session_by_id(t, session);
    if (!s || s->ended_seq || s->is_detached) return check_ended(t, session, s, expected);
    *expected = s->last + 1;
    if (number > s->last + 1 || number == 0) return SESSION_GAP;
    if (number == s->last + 1) {
        uint64_t oldest = acked_below > s->first_kept ? acked_below : s->first_kept;
        return number >= oldest && number - oldest >= SESSION_WINDOW ? SESSION_FULL : SESSION_ADMIT;
    }
    if (number < s->first_kept) return SESSION_GONE;
    *answer = s->answers[number - s->first_kept];
    return SESSION_REPEAT;
}

bool session_was_rejected(const struct session_table *t, uint64_t session, uint64_t number,
                          struct rejected_record *rejected) {
    const struct session *s = session_by_id(t, session);
    for (size_t i = 0; s && i < s->n_rejections; i++) {
        if (s->rejections[i].number != number) continue;
        *rejected = s->rejections[i].why;
        return true;
    }
    return false;
}

/* ---- Eviction */

static void end_session(struct session_table *t, struct session *s, uint64_t seq) {
    unlink_session(t, s);
    s->ended_seq = seq;
    link_newest(t, s);
}

static void evict(struct session_table *t, struct session *s, uint64_t seq) {
    s->is_evicted = true;
    end_session(t, s, seq);
}

static size_t count_unnamed(const struct session_table *t) {
    return t->lists[SESSIONS_EMPTY].n + t->lists[SESSIONS_WITH_RESULTS].n;
}

/* Returns the session without a name that is unused for the longest time: of a tenant, or of all
 * sessions if `tenant` is NULL. Such a session must exist. */
static struct session *longest_unused(const struct session_table *t,
                                      const struct session_tenant *tenant) {
    struct session *empty = (tenant ? &tenant->empty : &t->lists[SESSIONS_EMPTY])->oldest;
    struct session *with_results =
        (tenant ? &tenant->with_results : &t->lists[SESSIONS_WITH_RESULTS])->oldest;
    return !with_results || (empty && empty->used_seq < with_results->used_seq) ? empty
                                                                                : with_results;
}

struct victim {
    struct session *session; /* NULL: none */
    bool is_excess;          /* it belongs to another tenant, which exceeds its share */
};

/* Returns the victim of a new session without a name. */
static struct victim victim_of_open(const struct session_table *t, struct session_owner owner) {
    if (count_unnamed(t) < t->limits.sessions) return (struct victim){0};
    const struct session_tenant *own = session_tenant_find(t, owner);
    const struct session_tenant *tenant = session_tenant_to_evict(t, own, RESOURCE_SESSIONS);
    return (struct victim){longest_unused(t, tenant), tenant && tenant != own};
}

/* Returns n_counted after the session's next append. */
static size_t count_after_append(const struct session *s, uint64_t acked_below) {
    uint64_t n = acked_below > s->last ? 0 : s->last + 1 - acked_below;
    if (n > s->n_counted) n = s->n_counted;
    return n < SESSION_WINDOW ? (size_t)n + 1 : SESSION_WINDOW;
}

/* Returns the victim of one more result of `s`. It is never `s` itself. */
static struct victim victim_of_result(const struct session_table *t, const struct session *s) {
    const struct session_tenant *tenant = session_tenant_to_evict(t, s->tenant, RESOURCE_RESULTS);
    struct session *oldest = tenant ? tenant->with_results.oldest : NULL;
    if (oldest == s) oldest = s->tenant_newer;
    if (oldest) return (struct victim){oldest, tenant != s->tenant};
    oldest = t->lists[SESSIONS_WITH_RESULTS].oldest;
    return (struct victim){oldest == s ? s->newer : oldest, false};
}

/* Returns the victim of the next append of `s`. An append adds one result at most, so one victim is
 * enough. */
static inline struct victim victim_of_append(const struct session_table *t, const struct session *s,
                                             uint64_t acked_below) {
    if (t->n_results < t->limits.results || s->name ||
        count_after_append(s, acked_below) <= s->n_counted)
        return (struct victim){0};
    return victim_of_result(t, s);
}

static bool is_spared(struct victim victim, uint64_t idle_seq) {
    return victim.session && !victim.is_excess && victim.session->used_seq > idle_seq;
}

bool session_open_must_wait(const struct session_table *t, struct session_owner owner,
                            uint64_t idle_seq) {
    return t->spares_used && is_spared(victim_of_open(t, owner), idle_seq);
}

bool session_append_must_wait(const struct session_table *t, uint64_t session, uint64_t acked_below,
                              uint64_t idle_seq) {
    if (!t->spares_used || t->n_results < t->limits.results) return false;
    const struct session *s = session_by_id(t, session);
    return s && is_spared(victim_of_append(t, s, acked_below), idle_seq);
}

uint64_t session_guess_idle_seq(const struct session_table *t) {
    const struct session_list *empty = &t->lists[SESSIONS_EMPTY];
    const struct session_list *with_results = &t->lists[SESSIONS_WITH_RESULTS];
    const struct session *s = (empty->n > with_results->n ? empty : with_results)->oldest;
    uint64_t seq = 0;
    for (size_t n = t->limits.sessions / 16; s && n > 0; n--, s = s->newer) seq = s->used_seq;
    return seq;
}

/* ---- Changes */

static void forget_rejections(struct session *s) {
    size_t drop = 0;
    while (drop < s->n_rejections && s->rejections[drop].number < s->first_kept) drop++;
    if (drop == 0) return;
    s->n_rejections -= drop;
    memmove(s->rejections, s->rejections + drop, s->n_rejections * sizeof *s->rejections);
    if (s->n_rejections > 0 || s->rejections_capacity <= SPARE_RESULTS) return;
    free(s->rejections);
    s->rejections = NULL;
    s->rejections_capacity = 0;
}

/* Drops the results of numbers below acked_below, which the client has received. Keeps uncommitted
 * results: session_truncate needs them to find the last number that is still in the log. If the
 * session has a name, also keeps the last committed result, for the next owner of the name. */
static void forget(struct session *s, uint64_t acked_below, uint64_t commit_seq) {
    size_t drop = 0, n = session_kept(s);
    while (drop < n && s->first_kept + drop < acked_below &&
           s->answers[drop].last_seq <= commit_seq)
        drop++;
    bool is_last = drop == n || (drop > 0 && s->answers[drop].last_seq > commit_seq);
    if (drop > 0 && s->name && is_last) drop--;
    if (drop == 0) return;
    s->answers += drop;
    s->first_kept += drop;
    if (s->n_rejections > 0) forget_rejections(s);
}

/* Makes room for one more result, and shrinks memory that is mostly empty. Half of the memory is
 * free after each move, so that an append costs the same with any number of results. */
static bool make_room(struct session *s) {
    size_t n = session_kept(s), dropped = s->memory ? (size_t)(s->answers - s->memory) : 0;
    size_t capacity = 2 * n + 2;
    bool is_mostly_empty = s->capacity > 4 * n + SPARE_RESULTS;
    if (dropped + n < s->capacity && !is_mostly_empty) return true;
    if (dropped > 0) s->answers = memmove(s->memory, s->answers, n * sizeof *s->answers);
    if (s->capacity >= capacity && !is_mostly_empty) return true;
    struct session_answer *memory = realloc(s->memory, capacity * sizeof *memory);
    if (!memory) return n < s->capacity;
    s->answers = s->memory = memory;
    s->capacity = capacity;
    return true;
}

static replog_status remember(struct session *s, const struct block_header *h,
                              const struct session_proof *proof, uint64_t commit_seq) {
    forget(s, h->acked_below, commit_seq);
    if (session_kept(s) >= SESSION_WINDOW) forget(s, s->first_kept + 1, commit_seq);
    if (!make_room(s)) return REPLOG_RESOURCE_EXHAUSTED;
    s->answers[session_kept(s)] = (struct session_answer){
        .first_seq = h->first_seq, .last_seq = block_last_seq(h), .term = h->term, .proof = *proof};
    s->last = h->session_seq;
    return REPLOG_OK;
}

/* Makes `s` the session that was used last, and evicts another session if the new result needs
 * space. Returns false if out of memory. */
static bool note_use(struct session_table *t, struct session *s, const struct block_header *h) {
    uint64_t seq = block_last_seq(h);
    if (seq > t->commit_seq) {
        if (!ARRAY_GROW(t->undo, t->n_undo, t->undo_capacity)) return false;
        t->undo[t->n_undo++] = (struct session_undo){seq, s->id, s->used_seq, s->n_counted};
    }
    struct session *victim = victim_of_append(t, s, h->acked_below).session;
    if (victim) evict(t, victim, seq);
    unlink_session(t, s);
    s->n_counted = count_after_append(s, h->acked_below);
    s->used_seq = seq;
    link_newest(t, s);
    return true;
}

replog_status session_append(struct session_table *t, const struct block_header *h,
                             const struct rejected_record *rejected) {
    if (h->session == 0) return REPLOG_OK;
    if (t->is_unsorted) sort_lists(t);
    struct session *s = session_by_id(t, h->session);
    /* a leader of version 0.3 or older accepts appends until their eviction is committed */
    if (!s || s->ended_seq || h->session_seq != s->last + 1) return REPLOG_OK;
    if (!note_use(t, s, h)) return REPLOG_RESOURCE_EXHAUSTED;
    if (rejected) {
        if (!ARRAY_GROW(s->rejections, s->n_rejections, s->rejections_capacity))
            return REPLOG_RESOURCE_EXHAUSTED;
        s->rejections[s->n_rejections++] = (struct rejection){h->session_seq, *rejected};
    }
    struct session_proof proof = {0};
    if (t->keeps_proofs)
        proof = rejected ? (struct session_proof){.hash = rejected->content} : session_proof_of(h);
    return remember(s, h, &proof, t->commit_seq);
}

/* Returns the end of the session's last append, also under an earlier owner of its name. */
static uint64_t last_append_seq(const struct session *s) {
    return session_kept(s) ? s->answers[session_kept(s) - 1].last_seq : s->before_seq;
}

/* Lets a new session continue the numbers of the old session with its name, and ends the old
 * session. */
static void take_over(struct session_table *t, struct session *fresh, struct session *old) {
    fresh->last = old->last;
    fresh->first_kept = old->last + 1;
    fresh->before_seq = last_append_seq(old);
    fresh->previous = old->id;
    end_session(t, old, fresh->id);
}

/* Returns false if out of memory. */
static bool open_session(struct session_table *t, uint64_t seq,
                         const struct session_record *record) {
    struct session fresh = {.id = seq, .owner = record->owner, .used_seq = seq, .first_kept = 1};
    struct session *old = NULL;
    struct slice name = record->name;
    if (name.size_bytes > 0) {
        fresh.name = strndup((const char *)name.data, name.size_bytes);
        if (!fresh.name) return false;
        old = find_name(t, record->owner, name);
    }
    struct session *victim = fresh.name ? NULL : victim_of_open(t, record->owner).session;
    struct session *s = session_insert(t, &fresh);
    if (s && old) take_over(t, s, old);
    if (s && victim) evict(t, victim, seq);
    return s != NULL;
}

replog_status session_change(struct session_table *t, uint64_t seq,
                             const struct session_record *record) {
    if (t->is_unsorted) sort_lists(t);
    struct session *s = session_by_id(t, record->change == SESSION_CLOSES ? record->session : seq);
    if (record->change == SESSION_CLOSES) {
        if (s && !s->ended_seq) end_session(t, s, seq);
    } else if (!s && !open_session(t, seq, record)) {
        return REPLOG_RESOURCE_EXHAUSTED;
    }
    while (count_unnamed(t) > t->limits.sessions) evict(t, longest_unused(t, NULL), seq);
    return REPLOG_OK;
}

void session_commit(struct session_table *t, uint64_t commit_seq) {
    t->commit_seq = commit_seq;
    while (t->first_undo < t->n_undo && t->undo[t->first_undo].seq <= commit_seq) t->first_undo++;
    size_t n_left = t->n_undo - t->first_undo;
    if (t->first_undo <= n_left) return;
    memmove(t->undo, t->undo + t->first_undo, n_left * sizeof *t->undo);
    t->first_undo = 0;
    t->n_undo = n_left;
    if (n_left > 0 || t->undo_capacity <= SPARE_UNDOS) return;
    free(t->undo);
    t->undo = NULL;
    t->undo_capacity = 0;
}

/* Leaves the lists invalid until sort_lists. */
static void undo_uses(struct session_table *t, uint64_t keep_seq) {
    while (t->n_undo > t->first_undo && t->undo[t->n_undo - 1].seq > keep_seq) {
        const struct session_undo *undo = &t->undo[--t->n_undo];
        struct session *s = session_by_id(t, undo->session);
        if (!s) continue;
        s->used_seq = undo->used_seq;
        s->n_counted = undo->n_counted;
    }
}

void session_truncate(struct session_table *t, uint64_t keep_seq) {
    undo_uses(t, keep_seq);
    while (t->n > 0 && t->items[t->n - 1].id > keep_seq) free_session(t, t->items[--t->n].session);
    for (size_t i = 0; i < t->n; i++) {
        struct session *s = t->items[i].session;
        if (s->ended_seq > keep_seq) {
            s->ended_seq = 0;
            s->is_evicted = false;
        }
        while (session_kept(s) && s->answers[session_kept(s) - 1].last_seq > keep_seq) s->last--;
        while (s->n_rejections && s->rejections[s->n_rejections - 1].number > s->last)
            s->n_rejections--;
    }
    sort_lists(t);
}

void session_remove_ended(struct session_table *t, uint64_t commit_seq,
                          void (*fn)(uint64_t session, void *user), void *user) {
    const struct session_list *ended = &t->lists[SESSIONS_ENDED];
    while (ended->oldest && ended->oldest->ended_seq <= commit_seq) {
        if (fn) fn(ended->oldest->id, user);
        remove_session(t, ended->oldest);
    }
}

void session_clear(struct session_table *t, void (*fn)(uint64_t session, void *user), void *user) {
    for (size_t i = t->n; i-- > 0;) {
        struct session *s = t->items[i].session;
        if (s->name && !s->ended_seq) {
            s->is_detached = true;
            continue;
        }
        if (fn) fn(s->id, user);
        remove_session(t, s);
    }
}

/* ---- Sessions with a name */

static void describe(const struct session *s, struct session_info *info) {
    const char *name = s->name ? s->name : "";
    *info = (struct session_info){.session = s->id,
                                  .last_number = s->last,
                                  .last_seq = last_append_seq(s),
                                  .name = {(const uint8_t *)name, strlen(name)},
                                  .owner = s->owner};
}

size_t session_count_names(const struct session_table *t) {
    return t->lists[SESSIONS_NAMED].n;
}

size_t session_count_names_of(const struct session_table *t, struct session_owner owner) {
    size_t n = 0;
    for (const struct session *s = t->lists[SESSIONS_NAMED].oldest; s; s = s->newer)
        n += session_owner_equals(s->owner, owner);
    return n;
}

bool session_next_name(const struct session_table *t, uint64_t commit_seq, size_t *at,
                       struct session_info *info) {
    for (; *at < t->n; ++*at) {
        const struct session *s = t->items[*at].session;
        bool has_ended = s->ended_seq && s->ended_seq <= commit_seq;
        if (!s->name || has_ended || s->id > commit_seq) continue;
        describe(s, info);
        ++*at;
        return true;
    }
    return false;
}

bool session_find(const struct session_table *t, uint64_t session, struct session_info *info) {
    const struct session *s = session_by_id(t, session);
    if (!s || s->ended_seq) return false;
    describe(s, info);
    return true;
}

bool session_find_name(const struct session_table *t, struct session_owner owner, struct slice name,
                       struct session_info *info) {
    const struct session *s = find_name(t, owner, name);
    if (s) describe(s, info);
    return s != NULL;
}
