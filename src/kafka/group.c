#include "kafka/group.h"

#include <stdlib.h>

#include "base/array.h"
#include "kafka/member_id.h"

enum { FIRST_DELAY_MS = 300 }; /* members that start together get into one generation */

static bool is_equal(struct slice a, struct slice b) {
    return slice_compare(a, b) == 0;
}

static void set_text(struct group_text *text, struct slice value) {
    text->size_bytes = (uint8_t)value.size_bytes;
    if (value.size_bytes) memcpy(text->data, value.data, value.size_bytes);
}

/* ---- Protocols */

static bool next_protocol(struct cursor *c, struct kafka_named_bytes *protocol) {
    *protocol = (struct kafka_named_bytes){0};
    return kafka_decode(&kafka_named_bytes_type, 0, c, NULL, protocol);
}

static struct cursor cursor_of(struct slice s) {
    return (struct cursor){.data = s.data, .size_bytes = s.size_bytes};
}

static struct slice find_protocol(struct slice protocols, struct slice name) {
    struct kafka_named_bytes p;
    for (struct cursor c = cursor_of(protocols); next_protocol(&c, &p);)
        if (is_equal(p.name, name)) return p.bytes.data ? p.bytes : slice_of_text("");
    return (struct slice){0};
}

struct slice kafka_group_metadata(const struct kafka_group *g, const struct group_member *m) {
    return find_protocol(m->is.protocols, group_text_slice(&g->protocol));
}

/* Returns the first of the protocols that all members except one have; a NULL pointer if none. */
static struct slice find_common(const struct kafka_group *g, struct slice protocols,
                                const struct group_member *except) {
    struct kafka_named_bytes p;
    for (struct cursor c = cursor_of(protocols); next_protocol(&c, &p);) {
        const struct group_member *m = g->members, *end = m + g->n;
        while (m < end && (m == except || find_protocol(m->is.protocols, p.name).data)) m++;
        if (m == end) return p.name;
    }
    return (struct slice){0};
}

/* A consumer's metadata begins with a version and its topics. Returns true if they include `topic`,
 * or are unknown. Sets *all to their bytes. */
static bool read_topics(const struct kafka_group *g, struct slice metadata, struct slice topic,
                        struct slice *all) {
    struct cursor c = cursor_of(metadata);
    const uint8_t *head = cursor_bytes(&c, 6);
    struct kafka_name name;
    bool is_included = false;
    *all = (struct slice){0};
    if (!head || !is_equal(group_text_slice(&g->type), slice_of_text("consumer"))) return true;
    for (int64_t left = kafka_get(head + 2, 4); left > 0; left--) {
        if (!kafka_decode(&kafka_name_type, 0, &c, NULL, &name)) return true;
        is_included |= is_equal(name.name, topic);
    }
    *all = (struct slice){head + 2, c.offset - 2};
    return is_included;
}

bool kafka_group_may_read(const struct kafka_group *g, struct slice topic) {
    for (size_t i = 0; i < g->n; i++)
        if (read_topics(g, kafka_group_metadata(g, &g->members[i]), topic, &(struct slice){0}))
            return true;
    return false;
}

/* Returns true if a static member that has restarted can go on with its old assignment. */
static bool may_resume(const struct kafka_group *g, const struct group_member *m,
                       struct slice protocols) {
    struct slice before, after, metadata = find_protocol(protocols, group_text_slice(&g->protocol));
    (void)read_topics(g, kafka_group_metadata(g, m), slice_of_text(""), &before);
    (void)read_topics(g, metadata, slice_of_text(""), &after);
    return g->state == GROUP_STABLE && metadata.data && is_equal(before, after);
}

/* ---- Members */

static size_t size_of(const struct kafka_stored_member *m) {
    return sizeof(struct group_member) + m->id.size_bytes + m->instance.size_bytes +
           m->client.size_bytes + m->host.size_bytes + m->protocols.size_bytes +
           m->assignment.size_bytes;
}

/* Copies the fields, which may point into the member itself. Returns false if out of memory. */
static bool set_member(struct kafka_group *g, struct group_member *m,
                       struct kafka_stored_member is) {
    struct slice *slices[] = {&is.id,   &is.instance,  &is.client,
                              &is.host, &is.protocols, &is.assignment};
    uint8_t *bytes = malloc(size_of(&is) - sizeof *m + 1), *at = bytes;
    if (!bytes) return false;
    for (size_t i = 0; i < sizeof slices / sizeof slices[0]; i++) {
        if (slices[i]->data) slices[i]->data = memcpy(at, slices[i]->data, slices[i]->size_bytes);
        at += slices[i]->size_bytes;
    }
    free(m->bytes);
    g->size_bytes += size_of(&is) - m->size_bytes;
    m->is = is;
    m->bytes = bytes;
    m->size_bytes = size_of(&is);
    return true;
}

/* Returns NULL if out of memory. */
static struct group_member *add_member(struct kafka_group *g,
                                       const struct kafka_stored_member *is) {
    if (!ARRAY_GROW(g->members, g->n, g->capacity)) return NULL;
    g->members[g->n] = (struct group_member){0};
    return set_member(g, &g->members[g->n], *is) ? &g->members[g->n++] : NULL;
}

static void wake(const struct group_member *m) {
    if (m->waiter) m->waiter->wake(m->waiter);
}

static void renew(struct group_member *m, uint64_t now_ms) {
    m->deadline_ms = now_ms + (uint64_t)m->is.session_ms;
}

void kafka_group_set_waiter(struct group_member *m, struct group_waiter *waiter, uint64_t now_ms) {
    if (waiter && waiter != m->waiter) wake(m);
    m->waiter = waiter;
    renew(m, now_ms);
}

static void remove_member(struct kafka_group *g, struct group_member *m) {
    wake(m);
    free(m->bytes);
    g->size_bytes -= m->size_bytes;
    memmove(m, m + 1, (size_t)(g->members + --g->n - m) * sizeof *m);
}

void kafka_group_free(struct kafka_group *g) {
    while (g->n > 0) remove_member(g, &g->members[g->n - 1]);
    free(g->members);
    g->members = NULL;
    g->capacity = 0;
}

static struct group_member *find_by(struct kafka_group *g, struct slice text, bool is_instance) {
    for (size_t i = 0; i < g->n && text.size_bytes; i++)
        if (is_equal(is_instance ? g->members[i].is.instance : g->members[i].is.id, text))
            return &g->members[i];
    return NULL;
}

enum kafka_error kafka_group_find(struct kafka_group *g, struct slice id, struct slice instance,
                                  struct group_member **member) {
    *member = instance.size_bytes ? find_by(g, instance, true) : find_by(g, id, false);
    if (!*member) return KAFKA_UNKNOWN_MEMBER_ID;
    return is_equal((*member)->is.id, id) ? KAFKA_OK : KAFKA_FENCED_INSTANCE_ID;
}

enum kafka_error kafka_group_hear(struct kafka_group *g, struct slice id, struct slice instance,
                                  int64_t generation, uint64_t now_ms,
                                  struct group_member **member) {
    enum kafka_error error = kafka_group_find(g, id, instance, member);
    if (!error && generation != g->generation) error = KAFKA_ILLEGAL_GENERATION;
    if (!error) renew(*member, now_ms);
    return error;
}

/* ---- States */

static void enter(struct kafka_group *g, enum group_state state, uint64_t now_ms) {
    g->state = state;
    g->is_dirty = true;
    g->deadline_ms = now_ms;
    for (size_t i = 0; i < g->n; i++) {
        g->deadline_ms = max_u64(g->deadline_ms, now_ms + (uint64_t)g->members[i].is.rebalance_ms);
        wake(&g->members[i]);
    }
}

static void begin_generation(struct kafka_group *g, size_t leader, uint64_t now_ms) {
    g->generation = g->generation % INT32_MAX + 1;
    if (g->n == 0) {
        kafka_group_free(g);
        g->protocol.size_bytes = 0;
        enter(g, GROUP_EMPTY, now_ms);
        return;
    }
    const struct group_member first = g->members[0];
    g->members[0] = g->members[leader];
    g->members[leader] = first;
    set_text(&g->protocol, find_common(g, g->members[0].is.protocols, NULL));
    for (struct group_member *m = g->members; m < g->members + g->n; m++) {
        m->is_joining = m->is_new = false;
        m->is.assignment.size_bytes = 0;
    }
    enter(g, GROUP_COMPLETING, now_ms);
}

/* A static member that has not joined in time stays until its session ends. */
static void end_preparing_if_due(struct kafka_group *g, uint64_t now_ms) {
    size_t n_joining = 0, leader = 0;
    bool is_late = now_ms >= g->deadline_ms;
    if (g->state != GROUP_PREPARING) return;
    for (size_t i = g->n; i-- > 0;)
        if (is_late && !g->members[i].is_joining && !g->members[i].is.instance.size_bytes)
            remove_member(g, &g->members[i]);
    for (size_t i = g->n; i-- > 0;) {
        n_joining += g->members[i].is_joining;
        if (g->members[i].is_joining) leader = i;
    }
    if (g->n == 0 || (is_late ? n_joining > 0 : n_joining == g->n && now_ms >= g->earliest_ms))
        begin_generation(g, leader, now_ms);
}

static void rebalance(struct kafka_group *g, uint64_t now_ms) {
    if (g->state == GROUP_EMPTY || now_ms < g->earliest_ms)
        g->earliest_ms = now_ms + FIRST_DELAY_MS;
    if (g->state != GROUP_PREPARING) enter(g, GROUP_PREPARING, now_ms);
    end_preparing_if_due(g, now_ms);
}

/* ---- Requests */

/* Sets *member to the one that joins again, or is replaced; NULL: none. */
static enum kafka_error check_join(struct kafka_group *g, const struct group_join *j,
                                   struct group_member **member) {
    const struct kafka_stored_member *is = &j->member;
    if (is->session_ms < GROUP_LEAST_SESSION_MS || is->session_ms > GROUP_MOST_SESSION_MS)
        return KAFKA_INVALID_SESSION_TIMEOUT;
    enum kafka_error error = kafka_group_find(g, is->id, is->instance, member);
    if (error && !j->is_id_new) return error;
    bool has_others = g->n > (*member != NULL);
    if (j->type.size_bytes == 0 || j->type.size_bytes > GROUP_MAX_NAME_BYTES ||
        (has_others && !is_equal(j->type, group_text_slice(&g->type))) ||
        !find_common(g, is->protocols, *member).data)
        return KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    size_t before_bytes = *member ? (*member)->size_bytes - (*member)->is.assignment.size_bytes : 0;
    if (g->size_bytes - before_bytes + size_of(is) > GROUP_MAX_BYTES ||
        (!*member && g->n == GROUP_MAX_MEMBERS))
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    return KAFKA_OK;
}

enum kafka_error kafka_group_join(struct kafka_group *g, const struct group_join *j,
                                  uint64_t now_ms) {
    struct kafka_stored_member is = j->member;
    struct group_member *m;
    enum kafka_error error = check_join(g, j, &m);
    if (error) return error;
    /* The leader joins again to have the assignments changed. Another member has missed a reply. */
    bool goes_on = m && g->state != GROUP_PREPARING &&
                   (j->is_id_new ? may_resume(g, m, is.protocols)
                                 : is_equal(m->is.protocols, is.protocols) &&
                                       (m != g->members || g->state == GROUP_COMPLETING));
    if (m) is.assignment = m->is.assignment;
    if (m && !set_member(g, m, is)) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (!m && !(m = add_member(g, &is))) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    set_text(&g->type, j->type);
    g->idle_hours = 0;
    g->is_dirty |= goes_on && j->is_id_new;
    kafka_group_set_waiter(m, j->waiter, now_ms);
    m->is_joining = !goes_on;
    m->is_new |= !goes_on && j->is_id_new;
    if (j->skips_delay && g->state == GROUP_EMPTY) enter(g, GROUP_PREPARING, now_ms);
    if (!goes_on) rebalance(g, now_ms);
    return KAFKA_OK;
}

enum kafka_error kafka_group_assign(struct kafka_group *g,
                                    const struct kafka_named_bytes *assignments, size_t n,
                                    uint64_t now_ms) {
    enum kafka_error error = n > GROUP_MAX_MEMBERS ? KAFKA_GROUP_MAX_SIZE_REACHED : KAFKA_OK;
    size_t size_bytes = 0;
    for (size_t i = 0; i < n; i++) size_bytes += assignments[i].bytes.size_bytes;
    for (size_t i = 0; i < g->n; i++) size_bytes += size_of(&g->members[i].is);
    if (size_bytes > GROUP_MAX_BYTES) error = KAFKA_GROUP_MAX_SIZE_REACHED;
    for (size_t i = 0; i < n && !error; i++) {
        struct group_member *m = find_by(g, assignments[i].name, false);
        struct kafka_stored_member is = m ? m->is : (struct kafka_stored_member){0};
        is.assignment = assignments[i].bytes;
        if (m && !set_member(g, m, is)) error = KAFKA_COORDINATOR_NOT_AVAILABLE;
    }
    enter(g, error ? GROUP_PREPARING : GROUP_STABLE, now_ms);
    return error;
}

/* Nobody could ever speak for a new member. */
void kafka_group_abandon(struct kafka_group *g, struct group_member *m, uint64_t now_ms) {
    kafka_group_set_waiter(m, NULL, now_ms);
    m->is_joining = false;
    if (!m->is_new) return;
    remove_member(g, m);
    rebalance(g, now_ms);
}

enum kafka_error kafka_group_leave(struct kafka_group *g, struct slice id, struct slice instance,
                                   uint64_t now_ms) {
    struct group_member *m;
    enum kafka_error error = kafka_group_find(g, id, instance, &m);
    if (error && (id.size_bytes || !m)) return error;
    remove_member(g, m);
    rebalance(g, now_ms);
    return KAFKA_OK;
}

void kafka_group_tick(struct kafka_group *g, uint64_t now_ms) {
    size_t n = g->n;
    if (g->state == GROUP_COMPLETING && now_ms >= g->deadline_ms) remove_member(g, g->members);
    for (size_t i = g->n; i-- > 0;)
        if (!g->members[i].waiter && now_ms >= g->members[i].deadline_ms)
            remove_member(g, &g->members[i]);
    (g->n < n ? rebalance : end_preparing_if_due)(g, now_ms);
}

/* ---- The stored form */

void kafka_group_encode(struct kafka_group *g, struct buffer *out) {
    const struct kafka_stored_group head = {.state = g->state,
                                            .generation = g->generation,
                                            .idle_hours = g->idle_hours,
                                            .type = group_text_slice(&g->type),
                                            .protocol = group_text_slice(&g->protocol)};
    int64_t n = 0;
    kafka_encode(&kafka_stored_group_type, 0, &head, out);
    size_t count_at = out->size_bytes - 4;
    for (size_t i = 0; i < g->n; i++) {
        if (g->members[i].is_new) continue;
        kafka_encode(&kafka_stored_member_type, 0, &g->members[i].is, out);
        n++;
    }
    if (!out->failed) kafka_put(out->data + count_at, 4, n);
    g->is_dirty = false;
}

bool kafka_group_load(struct kafka_group *g, const struct kafka_stored_group *stored,
                      uint64_t now_ms) {
    g->generation = (int32_t)stored->generation;
    g->idle_hours = (uint16_t)stored->idle_hours;
    set_text(&g->type, stored->type);
    set_text(&g->protocol, stored->protocol);
    for (size_t i = 0; i < stored->members.n; i++) {
        struct group_member *m = add_member(g, &stored->members.items[i]);
        if (!m) return false;
        renew(m, now_ms);
    }
    enter(g, g->n ? (enum group_state)stored->state : GROUP_EMPTY, now_ms);
    g->is_dirty = false;
    return true;
}

bool kafka_group_drop_foreign(struct kafka_group *g, uint64_t cluster_id, uint64_t now_ms) {
    size_t n = g->n;
    for (size_t i = n; i-- > 0;)
        if (member_id_is_foreign(g->members[i].is.id, cluster_id)) remove_member(g, &g->members[i]);
    if (g->n == n) return false;
    rebalance(g, now_ms);
    return true;
}
