#include "kafka/groups/group.h"

#include <stdlib.h>

#include "base/array.h"
#include "kafka/groups/assignment.h"
#include "kafka/groups/member_id.h"

enum { FIRST_DELAY_MS = 300 }; /* members that start together get into one generation */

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

struct slice kafka_find_protocol(struct slice protocols, struct slice name) {
    struct kafka_named_bytes p;
    for (struct cursor c = cursor_of(protocols); next_protocol(&c, &p);)
        if (slice_equals(p.name, name)) return p.bytes.data ? p.bytes : slice_of_text("");
    return (struct slice){0};
}

struct kafka_named_bytes kafka_first_protocol(struct slice protocols) {
    struct cursor c = cursor_of(protocols);
    struct kafka_named_bytes p;
    return next_protocol(&c, &p) ? p : (struct kafka_named_bytes){0};
}

struct slice kafka_group_metadata(const struct kafka_group *g, const struct group_member *m) {
    return kafka_find_protocol(m->stored.protocols, group_text_slice(&g->protocol));
}

/* Lists the `protocols` that all members other than `except` have, and returns their number. */
static size_t list_common(const struct kafka_group *g, struct slice protocols,
                          const struct group_member *except,
                          struct slice names[GROUP_MAX_PROTOCOLS]) {
    struct kafka_named_bytes p;
    size_t n = 0;
    for (struct cursor c = cursor_of(protocols);
         n < GROUP_MAX_PROTOCOLS && next_protocol(&c, &p);) {
        size_t i = 0;
        while (i < g->n && (&g->members[i] == except ||
                            kafka_find_protocol(g->members[i].stored.protocols, p.name).data))
            i++;
        if (i == g->n) names[n++] = p.name;
    }
    return n;
}

/* Returns the index of the name that a member prefers; n: it has none of them. */
static size_t vote(const struct group_member *m, const struct slice *names, size_t n) {
    struct kafka_named_bytes p;
    for (struct cursor c = cursor_of(m->stored.protocols); next_protocol(&c, &p);)
        for (size_t i = 0; i < n; i++)
            if (slice_equals(names[i], p.name)) return i;
    return n;
}

/* Returns the common protocol that most members prefer. The leader's order breaks a tie. */
static struct slice elect_protocol(const struct kafka_group *g) {
    struct slice names[GROUP_MAX_PROTOCOLS] = {0};
    size_t votes[GROUP_MAX_PROTOCOLS + 1] = {0}, best = 0;
    size_t n = list_common(g, g->members[0].stored.protocols, NULL, names);
    for (size_t i = 0; i < g->n; i++) votes[vote(&g->members[i], names, n)]++;
    for (size_t i = 1; i < n; i++)
        if (votes[i] > votes[best]) best = i;
    return names[best];
}

/* ---- Subscriptions. A consumer's metadata begins with a version and its topics. */

struct subscription {
    struct cursor at;
    int64_t n_left; /* unread topics; not 0 after the last next_topic: the list is unreadable */
};

static struct subscription subscription_of(const struct kafka_group *g,
                                           const struct group_member *m) {
    struct subscription s = {cursor_of(kafka_group_metadata(g, m)), -1};
    const uint8_t *head = cursor_bytes(&s.at, 6);
    if (head && group_has_consumers(group_text_slice(&g->type))) s.n_left = kafka_get(head + 2, 4);
    return s;
}

static bool next_topic(struct subscription *s, struct kafka_name *topic) {
    if (s->n_left <= 0 || !kafka_decode(&kafka_name_type, 0, &s->at, NULL, topic)) return false;
    s->n_left--;
    return true;
}

bool kafka_group_may_read(const struct kafka_group *g, struct slice topic) {
    for (size_t i = 0; i < g->n; i++) {
        struct subscription s = subscription_of(g, &g->members[i]);
        for (struct kafka_name own; next_topic(&s, &own);)
            if (slice_equals(own.name, topic)) return true;
        if (s.n_left != 0) return true;
    }
    return false;
}

/* Returns true if it is certain that the last partition of a subscribed topic has no member. */
static bool misses_partition(const struct kafka_group *g, count_partitions_fn *count,
                             const void *user) {
    struct assignments all = {0};
    bool is_known = false, misses = false;
    for (size_t i = 0; i < g->n; i++)
        is_known |= assignments_add(&all, g->members[i].stored.assignment);
    assignments_sort(&all);
    for (size_t i = 0; i < g->n && is_known && !all.failed; i++) {
        struct subscription s = subscription_of(g, &g->members[i]);
        for (struct kafka_name topic; !misses && next_topic(&s, &topic);) {
            size_t n = count(user, topic.name);
            misses = n > 0 && !assignments_find(&all, (struct assigned_partition){
                                                          .topic = topic.name, .index = n - 1});
        }
    }
    free(all.items);
    return misses;
}

/* ---- Members */

static size_t size_of(const struct kafka_stored_member *m) {
    return sizeof(struct group_member) + m->id.size_bytes + m->instance.size_bytes +
           m->client.size_bytes + m->host.size_bytes + m->protocols.size_bytes +
           m->assignment.size_bytes;
}

/* Copies the fields, which may point into the member itself. Returns false if out of memory. */
static bool set_member(struct kafka_group *g, struct group_member *m,
                       struct kafka_stored_member stored) {
    struct slice *slices[] = {&stored.id,   &stored.instance,  &stored.client,
                              &stored.host, &stored.protocols, &stored.assignment};
    uint8_t *bytes = malloc(size_of(&stored) - sizeof *m + 1), *at = bytes;
    if (!bytes) return false;
    for (size_t i = 0; i < sizeof slices / sizeof slices[0]; i++) {
        if (slices[i]->data) slices[i]->data = memcpy(at, slices[i]->data, slices[i]->size_bytes);
        at += slices[i]->size_bytes;
    }
    free(m->bytes);
    g->size_bytes += size_of(&stored) - m->size_bytes;
    m->stored = stored;
    m->bytes = bytes;
    m->size_bytes = size_of(&stored);
    return true;
}

/* Returns NULL if out of memory. */
static struct group_member *add_member(struct kafka_group *g,
                                       const struct kafka_stored_member *stored) {
    if (!ARRAY_GROW(g->members, g->n, g->capacity)) return NULL;
    g->members[g->n] = (struct group_member){0};
    return set_member(g, &g->members[g->n], *stored) ? &g->members[g->n++] : NULL;
}

static void wake(const struct group_member *m) {
    if (m->waiter) m->waiter->wake(m->waiter);
}

static void renew(struct group_member *m, uint64_t now_ms) {
    m->deadline_ms = now_ms + (uint64_t)m->stored.session_ms;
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
        if (slice_equals(is_instance ? g->members[i].stored.instance : g->members[i].stored.id,
                         text))
            return &g->members[i];
    return NULL;
}

enum kafka_error kafka_group_find(struct kafka_group *g, struct slice id, struct slice instance,
                                  struct group_member **member) {
    *member = instance.size_bytes ? find_by(g, instance, true) : find_by(g, id, false);
    if (!*member) return KAFKA_UNKNOWN_MEMBER_ID;
    return slice_equals((*member)->stored.id, id) ? KAFKA_OK : KAFKA_FENCED_INSTANCE_ID;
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
    g->is_unwatched = g->has_resumed = false;
    for (size_t i = 0; i < g->n; i++) wake(&g->members[i]);
    if (state == GROUP_STABLE) return; /* the deadline for SyncGroup stays */
    g->deadline_ms = now_ms;
    for (size_t i = 0; i < g->n; i++) {
        g->deadline_ms =
            max_u64(g->deadline_ms, now_ms + (uint64_t)g->members[i].stored.rebalance_ms);
        g->members[i].owes_sync = state == GROUP_COMPLETING;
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
    set_text(&g->protocol, elect_protocol(g));
    for (struct group_member *m = g->members; m < g->members + g->n; m++) {
        m->is_joining = m->is_new = false;
        m->stored.assignment.size_bytes = 0;
    }
    enter(g, GROUP_COMPLETING, now_ms);
}

/* A static member that has not joined in time stays until its session ends. */
static void end_preparing_if_due(struct kafka_group *g, uint64_t now_ms) {
    size_t n_joining = 0, leader = 0;
    bool is_late = now_ms >= g->deadline_ms;
    if (g->state != GROUP_PREPARING) return;
    for (size_t i = g->n; i-- > 0;)
        if (is_late && !g->members[i].is_joining && !g->members[i].stored.instance.size_bytes)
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

/* Sets *member to the member that joins again, or is replaced; NULL: none. */
static enum kafka_error check_join(struct kafka_group *g, const struct group_join *j,
                                   struct group_member **member) {
    const struct kafka_stored_member *stored = &j->member;
    if (stored->session_ms < GROUP_LEAST_SESSION_MS || stored->session_ms > GROUP_MOST_SESSION_MS)
        return KAFKA_INVALID_SESSION_TIMEOUT;
    enum kafka_error error = kafka_group_find(g, stored->id, stored->instance, member);
    if (error && !j->is_id_new) return error;
    bool has_others = g->n > (*member != NULL);
    if (j->type.size_bytes == 0 || j->type.size_bytes > GROUP_MAX_NAME_BYTES ||
        (has_others && !slice_equals(j->type, group_text_slice(&g->type))) ||
        list_common(g, stored->protocols, *member, (struct slice[GROUP_MAX_PROTOCOLS]){0}) == 0)
        return KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    size_t before_bytes =
        *member ? (*member)->size_bytes - (*member)->stored.assignment.size_bytes : 0;
    if (g->size_bytes - before_bytes + size_of(stored) > GROUP_MAX_BYTES ||
        (!*member && g->n == GROUP_MAX_MEMBERS))
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    return KAFKA_OK;
}

/* Returns true if a static member that has restarted goes on with its old assignment. As in Kafka,
 * only a change of the group's protocol prevents that. */
static bool resume(struct kafka_group *g, struct group_member *m) {
    if (!slice_equals(elect_protocol(g), group_text_slice(&g->protocol))) return false;
    g->is_dirty = g->has_resumed = true;
    g->is_unwatched |= m == g->members;
    m->owes_sync = false;
    return true;
}

enum kafka_error kafka_group_join(struct kafka_group *g, const struct group_join *j,
                                  uint64_t now_ms) {
    struct kafka_stored_member stored = j->member;
    struct group_member *m;
    enum kafka_error error = check_join(g, j, &m);
    if (error) return error;
    /* The leader joins again to have the assignments changed. Another member has missed a reply. */
    bool goes_on = m && g->state != GROUP_PREPARING &&
                   (j->is_id_new ? g->state == GROUP_STABLE
                                 : slice_equals(m->stored.protocols, stored.protocols) &&
                                       (m != g->members || g->state == GROUP_COMPLETING));
    if (m) stored.assignment = m->stored.assignment;
    if (m && !set_member(g, m, stored)) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (!m && !(m = add_member(g, &stored))) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    set_text(&g->type, j->type);
    g->idle_hours = 0;
    if (goes_on && j->is_id_new) goes_on = resume(g, m);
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
    for (size_t i = 0; i < g->n; i++) size_bytes += size_of(&g->members[i].stored);
    if (size_bytes > GROUP_MAX_BYTES) error = KAFKA_GROUP_MAX_SIZE_REACHED;
    for (size_t i = 0; i < n && !error; i++) {
        struct group_member *m = find_by(g, assignments[i].name, false);
        struct kafka_stored_member stored = m ? m->stored : (struct kafka_stored_member){0};
        stored.assignment = assignments[i].bytes;
        if (m && !set_member(g, m, stored)) error = KAFKA_COORDINATOR_NOT_AVAILABLE;
    }
    g->members[0].owes_sync = false;
    enter(g, error ? GROUP_PREPARING : GROUP_STABLE, now_ms);
    return error;
}

/* No client knows the id of a new member, so no later request could continue its join. */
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

void kafka_group_review(struct kafka_group *g, count_partitions_fn *count, const void *user,
                        uint64_t now_ms) {
    if ((g->is_unwatched || g->has_resumed) && misses_partition(g, count, user))
        rebalance(g, now_ms);
    g->has_resumed = false;
}

void kafka_group_tick(struct kafka_group *g, uint64_t now_ms) {
    size_t n = g->n;
    for (size_t i = g->n; i-- > 0;) {
        struct group_member *m = &g->members[i];
        if ((m->owes_sync && now_ms >= g->deadline_ms) || (!m->waiter && now_ms >= m->deadline_ms))
            remove_member(g, m);
    }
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
        kafka_encode(&kafka_stored_member_type, 0, &g->members[i].stored, out);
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
    g->is_unwatched = g->state == GROUP_STABLE && g->members[0].stored.instance.size_bytes > 0;
    return true;
}

bool kafka_group_drop_foreign(struct kafka_group *g, uint64_t cluster_id, uint64_t now_ms) {
    size_t n = g->n;
    for (size_t i = n; i-- > 0;)
        if (member_id_is_foreign(g->members[i].stored.id, cluster_id))
            remove_member(g, &g->members[i]);
    if (g->n == n) return false;
    rebalance(g, now_ms);
    return true;
}
