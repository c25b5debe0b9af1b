/* The sessions are in an array sorted by id. New ones have the highest id, and are added at the
 * end. Each session has the results of consecutive numbers. */
#include "state/session.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"

struct rejection {
    uint64_t number;
    struct rejected_record why;
};

struct session {
    uint64_t id;
    char *name;          /* NULL: none */
    uint64_t previous;   /* the session from which this one has taken over its name; 0: none */
    uint64_t before_seq; /* end of the last append of the previous sessions */
    uint64_t ended_seq;  /* the SESSION record that has ended it; 0: it has not ended */
    bool is_detached;    /* another cluster has opened it: only its name and numbers are left */
    struct rejection *rejections; /* appends with a stored result that were rejected, in order */
    size_t n_rejections, rejections_capacity;
    uint64_t last;                  /* the last number in the log */
    uint64_t used_seq;              /* last seq of its newest block, for eviction */
    uint64_t first_kept;            /* first number with a stored result; the last one is `last` */
    struct session_answer *answers; /* answers[0] belongs to first_kept */
    struct session_answer *memory;  /* contains `answers`, after results that were dropped */
    size_t capacity;                /* of `memory` */
};

struct session_table {
    struct session *items;
    size_t n, capacity, max;
    bool is_max_fixed; /* `max` does not follow the feature level */
    bool keeps_proofs;
    uint64_t commit_seq;
};

/* The form in the store: last, used_seq, first_kept; then for each number that is kept: first_seq,
 * last_seq, term. All have 8 bytes.
 *
 * If the session has a name, proofs or rejections, these follow: previous (8), before_seq (8),
 * flags (1), length of the name (1), name; with STORED_PROOFS, a struct session_proof for each
 * number that is kept (32); then for each rejection: number (8), actual_seq (8), condition (4). */
enum {
    STORED_DETACHED = 1,
    STORED_PROOFS = 2,
    STORED_HEADER_BYTES = 24,
    STORED_ANSWER_BYTES = 24,
    STORED_PROOF_BYTES = 32,
    STORED_REJECTION_BYTES = 20,
    SESSION_HARD_MAX = 4 * SESSION_MAX
};

static size_t kept(const struct session *s) {
    return (size_t)(s->last + 1 - s->first_kept);
}

struct session_table *session_table_new(size_t max_sessions) {
    struct session_table *t = calloc(1, sizeof *t);
    if (!t) return NULL;
    t->max = max_sessions ? max_sessions : level_info(0)->max_sessions;
    t->is_max_fixed = max_sessions > 0;
    t->commit_seq = UINT64_MAX;
    return t;
}

void session_set_level(struct session_table *t, uint32_t level) {
    if (!t->is_max_fixed) t->max = level_info(level)->max_sessions;
    t->keeps_proofs = level >= LEVEL_PROOFS;
}

static void free_parts(struct session *s) {
    free(s->memory);
    free(s->rejections);
    free(s->name);
}

void session_table_free(struct session_table *t) {
    if (!t) return;
    for (size_t i = 0; i < t->n; i++) free_parts(&t->items[i]);
    free(t->items);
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
    to->capacity = kept(from);
    to->rejections_capacity = from->n_rejections;
    to->answers = to->memory = copy_items(from->answers, kept(from), sizeof *from->answers);
    to->rejections = copy_items(from->rejections, from->n_rejections, sizeof *from->rejections);
    to->name = from->name ? strdup(from->name) : NULL;
    if ((to->answers || !kept(from)) && (to->rejections || !from->n_rejections) &&
        (to->name || !from->name))
        return true;
    free_parts(to);
    return false;
}

struct session_table *session_table_copy(const struct session_table *t) {
    struct session_table *copy = session_table_new(t->max);
    if (!copy) return NULL;
    copy->is_max_fixed = t->is_max_fixed;
    copy->keeps_proofs = t->keeps_proofs;
    copy->items = calloc(t->n ? t->n : 1, sizeof *copy->items);
    if (!copy->items) goto fail;
    copy->capacity = t->n ? t->n : 1;
    for (; copy->n < t->n; copy->n++)
        if (!copy_session(&t->items[copy->n], &copy->items[copy->n])) goto fail;
    return copy;
fail:
    session_table_free(copy);
    return NULL;
}

/* Returns the index of the first session whose id is at least `id`. */
static size_t lower_bound(const struct session_table *t, uint64_t id) {
    size_t low = 0, high = t->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (t->items[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct session *find(const struct session_table *t, uint64_t id) {
    size_t i = lower_bound(t, id);
    return i < t->n && t->items[i].id == id ? &t->items[i] : NULL;
}

/* Returns the session that owns the name, or NULL. */
static struct session *find_name(const struct session_table *t, struct slice name) {
    for (size_t i = t->n; i-- > 0;) {
        struct session *s = &t->items[i];
        if (s->name && !s->ended_seq && strlen(s->name) == name.size_bytes &&
            memcmp(s->name, name.data, name.size_bytes) == 0)
            return s;
    }
    return NULL;
}

/* Returns why a session cannot append. */
static enum session_verdict check_ended(const struct session_table *t, uint64_t session,
                                        const struct session *s, uint64_t *expected) {
    if (s && s->ended_seq) {
        *expected = s->ended_seq;
        return SESSION_FENCED;
    }
    for (size_t i = 0; i < t->n; i++) {
        if (t->items[i].previous != session) continue;
        *expected = t->items[i].id;
        return SESSION_FENCED;
    }
    return SESSION_UNKNOWN;
}

enum session_verdict session_check(const struct session_table *t, uint64_t session, uint64_t number,
                                   uint64_t acked_below, struct session_answer *answer,
                                   uint64_t *expected) {
    const struct session *s = find(t, session);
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
    const struct session *s = find(t, session);
    for (size_t i = 0; s && i < s->n_rejections; i++) {
        if (s->rejections[i].number != number) continue;
        *rejected = s->rejections[i].why;
        return true;
    }
    return false;
}

static struct session *insert(struct session_table *t, uint64_t id) {
    if (!ARRAY_GROW(t->items, t->n, t->capacity)) return NULL;
    size_t i = lower_bound(t, id);
    memmove(&t->items[i + 1], &t->items[i], (t->n - i) * sizeof *t->items);
    t->items[i] = (struct session){.id = id, .used_seq = id, .first_kept = 1};
    t->n++;
    return &t->items[i];
}

static void remove_at(struct session_table *t, size_t i) {
    free_parts(&t->items[i]);
    memmove(&t->items[i], &t->items[i + 1], (t->n - i - 1) * sizeof *t->items);
    t->n--;
}

static void forget_rejections(struct session *s) {
    size_t drop = 0;
    while (drop < s->n_rejections && s->rejections[drop].number < s->first_kept) drop++;
    if (drop == 0) return;
    s->n_rejections -= drop;
    memmove(s->rejections, s->rejections + drop, s->n_rejections * sizeof *s->rejections);
}

/* Drops the results of numbers below acked_below, which the client has received. Keeps uncommitted
 * ones: session_truncate needs them to find the last number that is still in the log. If the
 * session has a name, also keeps the last committed one, for the next owner of the name. */
static void forget(struct session *s, uint64_t acked_below, uint64_t commit_seq) {
    size_t drop = 0, n = kept(s);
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

/* Makes room for one more result. Moves the results only if that frees half of the memory, so that
 * an append costs the same with any number of them. */
static bool make_room(struct session *s) {
    size_t n = kept(s), dropped = s->memory ? (size_t)(s->answers - s->memory) : 0;
    if (dropped + n < s->capacity) return true;
    if (dropped > 0 && dropped >= n) {
        s->answers = memmove(s->memory, s->answers, n * sizeof *s->answers);
        return true;
    }
    if (!ARRAY_GROW(s->memory, dropped + n, s->capacity)) return false;
    s->answers = s->memory + dropped;
    return true;
}

static replog_status remember(struct session *s, const struct block_header *h,
                              const struct session_proof *proof, uint64_t commit_seq) {
    forget(s, h->acked_below, commit_seq);
    if (kept(s) >= SESSION_WINDOW) forget(s, s->first_kept + 1, commit_seq);
    if (!make_room(s)) return REPLOG_RESOURCE_EXHAUSTED;
    s->answers[kept(s)] = (struct session_answer){
        .first_seq = h->first_seq, .last_seq = block_last_seq(h), .term = h->term, .proof = *proof};
    s->last = h->session_seq;
    s->used_seq = block_last_seq(h);
    return REPLOG_OK;
}

replog_status session_append(struct session_table *t, const struct block_header *h,
                             const struct rejected_record *rejected) {
    if (h->session == 0) return REPLOG_OK;
    struct session *s = find(t, h->session);
    /* the session may be evicted here, but not yet on the leader that accepted the append */
    if (!s || h->session_seq != s->last + 1) return REPLOG_OK;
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
    return kept(s) ? s->answers[kept(s) - 1].last_seq : s->before_seq;
}

/* Lets a new session continue the numbers of the one that has its name. */
static void take_over(struct session *fresh, struct session *old) {
    fresh->last = old->last;
    fresh->first_kept = old->last + 1;
    fresh->before_seq = last_append_seq(old);
    fresh->previous = old->id;
    old->ended_seq = fresh->id;
}

replog_status session_change(struct session_table *t, uint64_t seq,
                             const struct session_record *record) {
    struct session *s = find(t, record->change == SESSION_CLOSES ? record->session : seq);
    if (record->change == SESSION_CLOSES) {
        if (s && !s->ended_seq) s->ended_seq = seq;
        return REPLOG_OK;
    }
    if (s) return REPLOG_OK;
    char *name = NULL;
    if (record->name.size_bytes > 0) {
        name = strndup((const char *)record->name.data, record->name.size_bytes);
        if (!name) return REPLOG_RESOURCE_EXHAUSTED;
    }
    s = insert(t, seq);
    if (!s) {
        free(name);
        return REPLOG_RESOURCE_EXHAUSTED;
    }
    struct session *old = name ? find_name(t, record->name) : NULL;
    s->name = name;
    if (old) take_over(s, old);
    return REPLOG_OK;
}

void session_commit(struct session_table *t, uint64_t commit_seq) {
    t->commit_seq = commit_seq;
}

void session_truncate(struct session_table *t, uint64_t keep_seq) {
    for (size_t i = t->n; i-- > 0;) {
        struct session *s = &t->items[i];
        if (s->id > keep_seq) {
            remove_at(t, i);
            continue;
        }
        if (s->ended_seq > keep_seq) s->ended_seq = 0;
        while (kept(s) && s->answers[kept(s) - 1].last_seq > keep_seq) s->last--;
        while (s->n_rejections && s->rejections[s->n_rejections - 1].number > s->last)
            s->n_rejections--;
        if (s->used_seq > keep_seq) s->used_seq = keep_seq;
    }
}

static void remove_ended(struct session_table *t, uint64_t commit_seq,
                         void (*fn)(uint64_t session, void *user), void *user) {
    for (size_t i = t->n; i-- > 0;) {
        const struct session *s = &t->items[i];
        if (s->ended_seq == 0 || s->ended_seq > commit_seq) continue;
        if (fn) fn(s->id, user);
        remove_at(t, i);
    }
}

/* Returns how many of the first n sessions have a name. */
static size_t count_names(const struct session_table *t, size_t n) {
    size_t n_names = 0;
    for (size_t i = 0; i < n; i++) n_names += t->items[i].name != NULL;
    return n_names;
}

void session_evict(struct session_table *t, uint64_t commit_seq,
                   void (*fn)(uint64_t session, void *user), void *user) {
    remove_ended(t, commit_seq, fn, user);
    size_t n = commit_seq < UINT64_MAX ? lower_bound(t, commit_seq + 1) : t->n;
    size_t limit = t->max + count_names(t, n);
    for (; n > limit; n--) {
        size_t oldest = n;
        for (size_t i = 0; i < n; i++) {
            if (t->items[i].used_seq > commit_seq || t->items[i].name) continue;
            if (oldest == n || t->items[i].used_seq < t->items[oldest].used_seq) oldest = i;
        }
        if (oldest == n) return;
        if (fn) fn(t->items[oldest].id, user);
        remove_at(t, oldest);
    }
}

void session_clear(struct session_table *t, void (*fn)(uint64_t session, void *user), void *user) {
    for (size_t i = t->n; i-- > 0;) {
        struct session *s = &t->items[i];
        if (s->name && !s->ended_seq) {
            s->is_detached = true;
            continue;
        }
        if (fn) fn(s->id, user);
        remove_at(t, i);
    }
}

/* ---- Sessions with a name */

static void describe(const struct session *s, struct session_info *info) {
    const char *name = s->name ? s->name : "";
    *info = (struct session_info){.session = s->id,
                                  .last_number = s->last,
                                  .last_seq = last_append_seq(s),
                                  .name = {(const uint8_t *)name, strlen(name)}};
}

size_t session_count_names(const struct session_table *t) {
    size_t n = 0;
    for (size_t i = 0; i < t->n; i++) n += t->items[i].name && !t->items[i].ended_seq;
    return n;
}

bool session_next_name(const struct session_table *t, uint64_t commit_seq, size_t *at,
                       struct session_info *info) {
    for (; *at < t->n; ++*at) {
        const struct session *s = &t->items[*at];
        bool has_ended = s->ended_seq && s->ended_seq <= commit_seq;
        if (!s->name || has_ended || s->id > commit_seq) continue;
        describe(s, info);
        ++*at;
        return true;
    }
    return false;
}

bool session_find(const struct session_table *t, uint64_t session, struct session_info *info) {
    const struct session *s = find(t, session);
    if (!s || s->ended_seq) return false;
    describe(s, info);
    return true;
}

bool session_find_name(const struct session_table *t, struct slice name,
                       struct session_info *info) {
    const struct session *s = find_name(t, name);
    if (s) describe(s, info);
    return s != NULL;
}

/* ---- The form in the store */

static bool has_proofs(const struct session *s) {
    for (size_t i = kept(s); i-- > 0;)
        if (s->answers[i].proof.hash) return true;
    return false;
}

static void encode_proofs(const struct session *s, struct buffer *out) {
    uint8_t *at = buffer_extend(out, kept(s) * STORED_PROOF_BYTES);
    for (size_t i = 0; at && i < kept(s); i++, at += STORED_PROOF_BYTES) {
        const struct session_proof *proof = &s->answers[i].proof;
        put_u64(at, proof->hash);
        put_u64(at + 8, proof->prev_chain);
        put_u64(at + 16, proof->timestamp_us);
        put_u64(at + 24, proof->acked_below);
    }
}

static void decode_proofs(struct cursor *c, struct session *s) {
    for (size_t i = 0; i < kept(s); i++) {
        struct session_proof *proof = &s->answers[i].proof;
        proof->hash = cursor_u64(c);
        proof->prev_chain = cursor_u64(c);
        proof->timestamp_us = cursor_u64(c);
        proof->acked_below = cursor_u64(c);
    }
}

static void encode_more(const struct session *s, struct buffer *out) {
    size_t name_bytes = s->name ? strlen(s->name) : 0;
    buffer_u64(out, s->previous);
    buffer_u64(out, s->before_seq);
    buffer_u8(out, (s->is_detached ? STORED_DETACHED : 0) | (has_proofs(s) ? STORED_PROOFS : 0));
    buffer_u8(out, (uint8_t)name_bytes);
    buffer_append(out, s->name ? s->name : "", name_bytes);
    if (has_proofs(s)) encode_proofs(s, out);
    for (size_t i = 0; i < s->n_rejections; i++) {
        buffer_u64(out, s->rejections[i].number);
        buffer_u64(out, s->rejections[i].why.actual_seq);
        buffer_u32(out, s->rejections[i].why.condition);
    }
}

static bool decode_rejections(struct cursor *c, struct session *s) {
    size_t n = (c->size_bytes - c->offset) / STORED_REJECTION_BYTES;
    if (n > SESSION_WINDOW + 1) return false;
    s->rejections = n ? calloc(n, sizeof *s->rejections) : NULL;
    if (n && !s->rejections) return false;
    s->n_rejections = s->rejections_capacity = n;
    for (size_t i = 0; i < n; i++) {
        struct rejection *r = &s->rejections[i];
        r->number = cursor_u64(c);
        r->why.actual_seq = cursor_u64(c);
        r->why.condition = cursor_u32(c);
    }
    return true;
}

/* Decodes what encode_more has written. Returns false if it is malformed, or if out of memory. */
static bool decode_more(struct cursor *c, struct session *s) {
    if (c->offset == c->size_bytes) return true;
    s->previous = cursor_u64(c);
    s->before_seq = cursor_u64(c);
    uint8_t flags = cursor_u8(c);
    s->is_detached = flags & STORED_DETACHED;
    size_t name_bytes = cursor_u8(c);
    const uint8_t *name = cursor_bytes(c, name_bytes);
    if (c->failed || (name_bytes && !name_is_valid((struct slice){name, name_bytes}))) return false;
    if (name_bytes) s->name = strndup((const char *)name, name_bytes);
    if (flags & STORED_PROOFS) decode_proofs(c, s);
    return (s->name || !name_bytes) && !c->failed && decode_rejections(c, s) &&
           c->offset == c->size_bytes;
}

bool session_encode(const struct session_table *t, uint64_t session, struct buffer *out) {
    const struct session *s = find(t, session);
    if (!s) return false;
    buffer_u64(out, s->last);
    buffer_u64(out, s->used_seq);
    buffer_u64(out, s->first_kept);
    for (size_t i = 0; i < kept(s); i++) {
        buffer_u64(out, s->answers[i].first_seq);
        buffer_u64(out, s->answers[i].last_seq);
        buffer_u64(out, s->answers[i].term);
    }
    if (s->name || s->n_rejections || has_proofs(s)) encode_more(s, out);
    return true;
}

static replog_status malformed(replog_error *err, uint64_t session) {
    return error_set(err, REPLOG_DATA_LOSS, "the store's entry of session %llu is malformed",
                     (unsigned long long)session);
}

replog_status session_decode(struct session_table *t, uint64_t session, struct slice value,
                             replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    uint64_t last = cursor_u64(&c), used_seq = cursor_u64(&c), first_kept = cursor_u64(&c);
    uint64_t n = last + 1 - first_kept;
    if (c.failed || first_kept == 0 || first_kept > last + 1 || n > SESSION_WINDOW ||
        value.size_bytes < STORED_HEADER_BYTES + n * STORED_ANSWER_BYTES ||
        t->n >= SESSION_HARD_MAX)
        return malformed(err, session);
    struct session *s = insert(t, session);
    if (!s) return error_no_memory(err, "the session table");
    if (n) {
        s->answers = s->memory = calloc(n, sizeof *s->answers);
        if (!s->answers) {
            remove_at(t, (size_t)(s - t->items));
            return error_no_memory(err, "the session table");
        }
    }
    s->capacity = n;
    s->last = last;
    s->used_seq = used_seq;
    s->first_kept = first_kept;
    for (size_t i = 0; i < n; i++) {
        s->answers[i].first_seq = cursor_u64(&c);
        s->answers[i].last_seq = cursor_u64(&c);
        s->answers[i].term = cursor_u64(&c);
    }
    if (decode_more(&c, s)) return REPLOG_OK;
    remove_at(t, (size_t)(s - t->items));
    return malformed(err, session);
}
