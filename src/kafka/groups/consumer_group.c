#include "kafka/groups/consumer_group.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "replog/limits.h"

enum {
    LAST_EPOCH = INT32_MAX - (1 << 24), /* the next tick begins again with an empty group */
    /* An assignment is followed by a pause that is about ten times as long as its work. */
    LOOKUPS_PER_MS = 500,
    COMPARISONS_PER_MS = 100000,
    PARTITIONS_PER_MS = 2000,
    /* Of a group, so that a member's record has room. Only topics that lack logs can have more. */
    MAX_PARTITIONS = 2 * REPLOG_MAX_LOGS,
    PARTITION_BYTES = sizeof(struct group_partition) + 2 * sizeof(struct claim)
};

static uint16_t seat_of(const struct consumer_group *g, const struct group_consumer *m) {
    return (uint16_t)(m - g->seats + 1);
}

static struct group_partition *partition_of(struct claim c) {
    return &c.topic->partitions[c.index];
}

static void raise_epoch(struct consumer_group *g) {
    g->stored.epoch++;
    g->is_dirty = true;
}

/* ---- Topics */

static struct group_topic *find_topic(const struct consumer_group *g, struct slice name,
                                      size_t *at) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, g->n_topics, slice_compare(g->topics[i]->name, name) < 0);
    *at = i;
    return i < g->n_topics && slice_equals(g->topics[i]->name, name) ? g->topics[i] : NULL;
}

/* Finds or adds a topic, and gives it at least n partitions. Returns NULL if out of memory. */
static struct group_topic *provide_topic(struct consumer_group *g, struct slice name, size_t n) {
    size_t at;
    struct group_topic *t = find_topic(g, name, &at);
    if (!t && ARRAY_GROW(g->topics, g->n_topics, g->topics_capacity) &&
        (t = calloc(1, sizeof *t + name.size_bytes))) {
        t->name = (struct slice){memcpy(t + 1, name.data, name.size_bytes), name.size_bytes};
        memmove(g->topics + at + 1, g->topics + at, (g->n_topics++ - at) * sizeof(void *));
        g->topics[at] = t;
        g->topics_bytes += sizeof *t + name.size_bytes;
    }
    if (t && n <= t->n) return t;
    struct group_partition *all = t ? realloc(t->partitions, n * sizeof *all) : NULL;
    g->failed |= !all;
    if (!all) return NULL;
    memset(all + t->n, 0, (n - t->n) * sizeof *all);
    g->topics_bytes += (n - t->n) * PARTITION_BYTES;
    g->n_partitions += n - t->n;
    t->partitions = all;
    t->n = n;
    return t;
}

static void free_topic(struct consumer_group *g, struct group_topic *t) {
    g->topics_bytes -= sizeof *t + t->name.size_bytes + t->n * PARTITION_BYTES;
    g->n_partitions -= t->n;
    free(t->partitions);
    free(t);
}

static bool has_owner(const struct group_topic *t) {
    for (size_t i = 0; i < t->n; i++)
        if (t->partitions[i].owner) return true;
    return false;
}

/* ---- Members */

struct group_consumer *consumer_group_next(const struct consumer_group *g,
                                           const struct group_consumer *m) {
    for (size_t i = m ? seat_of(g, m) : 0; i < g->n_seats; i++)
        if (g->seats[i].bytes) return &g->seats[i];
    return NULL;
}

enum kafka_error consumer_group_find(const struct consumer_group *g, struct slice id,
                                     struct slice instance, struct group_consumer **member) {
    for (struct group_consumer *m = NULL; (*member = m = consumer_group_next(g, m));)
        if (instance.size_bytes ? slice_equals(m->stored.instance, instance)
                                : slice_equals(m->stored.id, id))
            return slice_equals(m->stored.id, id) ? KAFKA_OK : KAFKA_FENCED_INSTANCE_ID;
    return KAFKA_UNKNOWN_MEMBER_ID;
}

enum { N_TEXTS = 9 };
struct texts {
    struct slice *at[N_TEXTS];
};

static struct texts texts_of(struct kafka_stored_consumer *s) {
    return (struct texts){{&s->id, &s->instance, &s->rack, &s->client, &s->host, &s->names,
                           &s->pattern, &s->matches, &s->protocols}};
}

static size_t size_of(struct kafka_stored_consumer s) {
    size_t size_bytes = 0;
    for (size_t i = 0; i < N_TEXTS; i++) size_bytes += texts_of(&s).at[i]->size_bytes;
    return size_bytes;
}

/* Copies the fields, which may point into the member itself. Returns the member, or NULL. */
static struct group_consumer *fill_seat(struct consumer_group *g, size_t seat,
                                        struct kafka_stored_consumer s) {
    while (g->n_seats < seat && ARRAY_GROW(g->seats, g->n_seats, g->seats_capacity))
        g->seats[g->n_seats++] = (struct group_consumer){0};
    uint8_t *bytes = seat <= g->n_seats ? malloc(size_of(s) + 1) : NULL, *at = bytes;
    g->failed |= !bytes;
    if (!bytes) return NULL;
    for (size_t i = 0; i < N_TEXTS; i++) {
        struct slice *text = texts_of(&s).at[i];
        if (text->data) text->data = memcpy(at, text->data, text->size_bytes);
        at += text->size_bytes;
    }
    struct group_consumer *m = &g->seats[seat - 1];
    g->n_members += !m->bytes;
    g->n_classic += (size_t)consumer_is_classic(&s) - consumer_is_classic(&m->stored);
    g->members_bytes += size_of(s) - size_of(m->stored);
    free(m->bytes);
    m->bytes = bytes;
    m->stored = s;
    m->stored.topics.n = 0;
    return m;
}

static void add_claim(struct consumer_group *g, uint16_t seat, struct claim c) {
    struct group_consumer *m = &g->seats[seat - 1];
    CHECK(m->bytes);
    g->failed |= !ARRAY_GROW(m->claims, m->n_claims, m->capacity);
    if (!g->failed) m->claims[m->n_claims++] = c;
}

static void release(struct consumer_group *g, struct claim c) {
    *partition_of(c) = (struct group_partition){.target = partition_of(c)->target};
    g->is_reviewed &= c.topic->n_live > 0;
}

void consumer_group_remove(struct consumer_group *g, struct group_consumer *m) {
    for (size_t i = 0; i < m->n_claims; i++) {
        struct group_partition *p = partition_of(m->claims[i]);
        if (p->owner == seat_of(g, m)) release(g, m->claims[i]);
        if (p->target == seat_of(g, m)) p->target = 0;
    }
    g->members_bytes -= size_of(m->stored);
    g->n_members--;
    g->n_classic -= consumer_is_classic(&m->stored);
    free(m->bytes);
    free(m->claims);
    *m = (struct group_consumer){.is_dirty = true};
    while (g->n_members == 0 && g->n_topics > 0) free_topic(g, g->topics[--g->n_topics]);
    raise_epoch(g);
}

void consumer_group_free(struct consumer_group *g) {
    for (struct group_consumer *m = NULL; (m = consumer_group_next(g, m));)
        consumer_group_remove(g, m);
    free(g->seats);
    free(g->topics);
    *g = (struct consumer_group){0};
}

void consumer_group_renew(struct group_consumer *m, uint64_t now_ms) {
    m->session_end_ms = now_ms + (consumer_is_classic(&m->stored) ? (uint64_t)m->stored.session_ms
                                                                  : CONSUMER_SESSION_MS);
}

void consumer_group_tick(struct consumer_group *g, uint64_t now_ms) {
    bool is_spent = g->stored.epoch >= LAST_EPOCH;
    for (struct group_consumer *m = NULL; (m = consumer_group_next(g, m));)
        if (is_spent || now_ms >= m->session_end_ms ||
            (m->revocation_end_ms && now_ms >= m->revocation_end_ms) ||
            (m->request_end_ms && now_ms >= m->request_end_ms))
            consumer_group_remove(g, m);
    if (is_spent) g->stored = (struct kafka_stored_consumer_group){1, 1};
}

/* ---- Assignments */

/* Orders static members by their instances, so that a restart changes no range. */
static int compare_members(const void *left, const void *right) {
    const struct kafka_stored_consumer *a = &(*(struct group_consumer *const *)left)->stored;
    const struct kafka_stored_consumer *b = &(*(struct group_consumer *const *)right)->stored;
    int order = slice_compare(a->instance, b->instance);
    return order ? order : slice_compare(a->id, b->id);
}

/* Adds a subscriber to the existing topics among `names`. Returns the number of names. */
static size_t subscribe(struct consumer_group *g, uint16_t seat, struct slice names,
                        const struct topic_catalog *catalog) {
    size_t n = 0;
    for (struct slice name; group_next_name(&names, &name); n++) {
        struct group_topic *t = find_topic(g, name, &(size_t){0});
        if (!t && !catalog->is_full && catalog->find(catalog->user, name, &(uint64_t){0}))
            t = provide_topic(g, name, 1);
        if (!t || (t->n_subscribers && t->subscribers[t->n_subscribers - 1] == seat)) continue;
        g->failed |= !ARRAY_GROW(t->subscribers, t->n_subscribers, t->capacity);
        if (!g->failed) t->subscribers[t->n_subscribers++] = seat;
    }
    return n;
}

/* Proposes the targets that are still valid. Returns true if the topic needs an assignment.
 *
 * Clients fetch and commit by name. So a topic that was created again waits until all partitions of
 * its predecessor are given up. */
static bool review_topic(struct consumer_group *g, struct group_topic *t,
                         const struct topic_catalog *catalog) {
    bool subscribes[GROUP_MAX_MEMBERS + 1] = {0};
    uint64_t log_id = t->log_id;
    size_t n = t->n_subscribers ? catalog->find(catalog->user, t->name, &log_id) : 0;
    if (log_id != t->log_id && has_owner(t)) n = 0;
    if (n > 0) t->log_id = log_id;
    if (n > t->n && !catalog->is_full && g->n_partitions + n - t->n <= MAX_PARTITIONS)
        (void)provide_topic(g, t->name, n);
    t->n_live = min_u64(n, t->n);
    for (size_t i = 0; i < t->n_subscribers; i++) subscribes[t->subscribers[i]] = true;
    bool has_changed = false;
    for (size_t i = 0; i < t->n; i++) {
        struct group_partition *p = &t->partitions[i];
        p->proposed = i < t->n_live && subscribes[p->target] ? p->target : 0;
        has_changed |= !p->proposed && (p->target || i < t->n_live);
    }
    return has_changed;
}

static void adopt_proposal(struct consumer_group *g, struct group_topic *t) {
    for (size_t i = 0; i < t->n; i++) {
        struct group_partition *p = &t->partitions[i];
        if (p->proposed != p->target && p->target) g->seats[p->target - 1].is_dirty = true;
        if (p->proposed != p->target && p->proposed) g->seats[p->proposed - 1].is_dirty = true;
        p->target = p->proposed;
        if (p->target) add_claim(g, p->target, (struct claim){t, i});
        if (p->owner && p->owner != p->target) add_claim(g, p->owner, (struct claim){t, i});
    }
    free(t->subscribers);
    t->subscribers = NULL;
    t->n_subscribers = t->capacity = 0;
}

/* Follows the catalog, and computes new targets if anything has changed. */
static void assign(struct consumer_group *g, const struct topic_catalog *catalog, uint64_t now_ms) {
    struct group_consumer *order[GROUP_MAX_MEMBERS];
    size_t n = 0, n_lookups = 0, n_comparisons = 0, n_kept = 0;
    bool has_changed = false;
    for (struct group_consumer *m = NULL; (m = consumer_group_next(g, m));) order[n++] = m;
    qsort(order, n, sizeof(void *), compare_members);
    for (size_t i = 0; i < n; i++) {
        struct group_consumer *m = order[i];
        n_lookups += subscribe(g, seat_of(g, m), m->stored.names, catalog);
        n_lookups += subscribe(g, seat_of(g, m), m->stored.matches, catalog);
        free(m->claims);
        m->claims = NULL;
        m->n_claims = m->capacity = 0;
    }
    for (size_t i = 0; i < g->n_topics; i++) has_changed |= review_topic(g, g->topics[i], catalog);
    if (has_changed && g->stored.epoch == g->stored.assignment_epoch) raise_epoch(g);
    if (g->stored.epoch != g->stored.assignment_epoch) {
        n_comparisons = assignor_run(consumer_group_assignor(g), g->topics, g->n_topics);
        g->stored.assignment_epoch = g->stored.epoch;
        g->is_dirty = true;
    }
    for (size_t i = 0; i < g->n_topics; i++) {
        adopt_proposal(g, g->topics[i]);
        if (g->topics[i]->n_live || has_owner(g->topics[i]))
            g->topics[n_kept++] = g->topics[i];
        else
            free_topic(g, g->topics[i]);
    }
    g->n_topics = n_kept;
    g->catalog_version = catalog->version;
    g->is_reviewed = !catalog->is_full;
    g->next_assignment_ms = now_ms + n_lookups / LOOKUPS_PER_MS +
                            n_comparisons / COMPARISONS_PER_MS +
                            g->topics_bytes / PARTITION_BYTES / PARTITIONS_PER_MS;
}

static bool is_due(const struct consumer_group *g, const struct topic_catalog *catalog,
                   uint64_t now_ms) {
    return (!g->is_reviewed || g->stored.epoch != g->stored.assignment_epoch) &&
           catalog->version >= g->catalog_version && now_ms >= g->next_assignment_ms;
}

void consumer_group_review(struct consumer_group *g, const struct topic_catalog *catalog,
                           uint64_t now_ms) {
    g->is_reviewed &= catalog->version <= g->catalog_version;
    if (is_due(g, catalog, now_ms)) assign(g, catalog, now_ms);
}

/* ---- Heartbeats */

/* Counts the partitions of a member that its heartbeat lists: the revoked ones, or the others. */
static size_t count_listed(const struct consumer_group *g, const struct group_consumer *m,
                           const struct consumer_heartbeat *h, bool is_revoked) {
    size_t n = 0;
    for (size_t i = 0; i < m->n_claims && h->owned; i++) {
        const struct group_partition *p = partition_of(m->claims[i]);
        uint64_t key = consumer_partition_key(m->claims[i].topic->log_id, m->claims[i].index);
        n += p->owner == seat_of(g, m) && p->is_revoked == is_revoked &&
             bsearch(&key, h->owned, h->n_owned, sizeof key, array_compare_u64);
    }
    return n;
}

static void begin_revocation(struct consumer_group *g, struct group_consumer *m, uint64_t now_ms) {
    for (size_t i = 0; i < m->n_claims; i++) {
        struct group_partition *p = partition_of(m->claims[i]);
        if (p->owner != seat_of(g, m) || p->target == p->owner) continue;
        p->is_revoked = m->is_dirty = true;
        m->stored.is_settled = m->is_informed = false;
        m->revocation_end_ms = now_ms + (uint64_t)m->stored.rebalance_ms;
    }
}

static void end_revocation(struct consumer_group *g, struct group_consumer *m) {
    for (size_t i = 0; i < m->n_claims; i++) {
        const struct group_partition *p = partition_of(m->claims[i]);
        if (p->owner == seat_of(g, m) && p->is_revoked) release(g, m->claims[i]);
    }
    m->revocation_end_ms = 0;
    m->is_dirty = true;
}

/* Ends a revocation that the heartbeat confirms. Returns true if none remains. */
static bool confirm(struct consumer_group *g, struct group_consumer *m,
                    const struct consumer_heartbeat *h) {
    if (m->revocation_end_ms && h->owned && count_listed(g, m, h, true) == 0) end_revocation(g, m);
    return !m->revocation_end_ms;
}

static void reconcile(struct consumer_group *g, struct group_consumer *m,
                      const struct consumer_heartbeat *h, uint64_t now_ms) {
    if (!confirm(g, m, h)) return;
    begin_revocation(g, m, now_ms);
    if (!confirm(g, m, h)) return;
    if (m->stored.epoch < g->stored.assignment_epoch) {
        m->stored.previous_epoch = h->member.epoch; /* also after several lost replies */
        m->stored.epoch = g->stored.assignment_epoch;
        m->is_dirty = true;
    }
    bool is_settled = true;
    for (size_t i = 0; i < m->n_claims; i++) {
        struct group_partition *p = partition_of(m->claims[i]);
        if (p->target != seat_of(g, m) || p->owner == p->target) continue;
        is_settled &= !p->owner;
        if (p->owner) continue;
        *p = (struct group_partition){p->target, p->target, .epoch = (int32_t)m->stored.epoch};
        m->is_dirty = true;
        m->is_informed = false;
    }
    m->is_dirty |= m->stored.is_settled != is_settled;
    m->stored.is_settled = is_settled;
}

/* Sets *member to the sender, or to the static member that it replaces; NULL: a new member. */
static enum kafka_error identify(const struct consumer_group *g, const struct consumer_heartbeat *h,
                                 struct group_consumer **member) {
    const struct kafka_stored_consumer *sent = &h->member;
    enum kafka_error error = consumer_group_find(g, sent->id, sent->instance, member);
    struct group_consumer *m = *member, *namesake;
    if (sent->epoch == EPOCH_JOINS && error) {
        /* The classic protocol has no pause: a new instance fences the old one. */
        if (m && m->stored.epoch != EPOCH_PAUSES && !consumer_is_classic(&m->stored) &&
            !consumer_is_classic(sent))
            return KAFKA_UNRELEASED_INSTANCE_ID;
        (void)consumer_group_find(g, sent->id, (struct slice){0}, &namesake);
        if (!m) *member = namesake;
        return m && namesake ? KAFKA_FENCED_INSTANCE_ID : KAFKA_OK;
    }
    if (!error && sent->epoch != EPOCH_JOINS && consumer_is_classic(&m->stored))
        return KAFKA_UNKNOWN_MEMBER_ID;
    if (error || sent->epoch <= EPOCH_JOINS || sent->epoch == m->stored.epoch) return error;
    bool has_missed_reply =
        sent->epoch == m->stored.previous_epoch &&
        count_listed(g, m, h, false) + count_listed(g, m, h, true) == h->n_owned;
    return has_missed_reply ? KAFKA_OK : KAFKA_FENCED_MEMBER_EPOCH;
}

static bool has_room(const struct consumer_group *g, const struct group_consumer *m,
                     const struct kafka_stored_consumer *next) {
    return (m || g->n_members < GROUP_MAX_MEMBERS) &&
           next->names.size_bytes + next->matches.size_bytes + next->protocols.size_bytes <=
               CONSUMER_MAX_NAMES_BYTES &&
           group_count_names(next->names) + group_count_names(next->matches) <=
               CONSUMER_MAX_TOPICS &&
           g->members_bytes + size_of(*next) <=
               CONSUMER_GROUP_MAX_BYTES + (m ? size_of(m->stored) : 0);
}

/* Takes the fields that a heartbeat has. Adds the member if *member is NULL. */
static enum kafka_error update(struct consumer_group *g, struct kafka_stored_consumer sent,
                               struct group_consumer **member) {
    struct group_consumer *m = *member;
    struct kafka_stored_consumer old = m ? m->stored : sent, next = old;
    if (sent.rebalance_ms >= 0) next.rebalance_ms = sent.rebalance_ms;
    if (sent.assignor || sent.epoch == EPOCH_JOINS) next.assignor = sent.assignor;
    next.session_ms = sent.session_ms;
    bool differs = !m || next.rebalance_ms != old.rebalance_ms || next.assignor != old.assignor ||
                   next.session_ms != old.session_ms;
    for (size_t i = 0; i < N_TEXTS; i++) {
        const struct slice text = *texts_of(&sent).at[i];
        if (!text.data && sent.epoch != EPOCH_JOINS) continue;
        differs |= !slice_equals(text, *texts_of(&old).at[i]);
        *texts_of(&next).at[i] = text;
    }
    if (!differs) return KAFKA_OK;
    if (!has_room(g, m, &next)) return KAFKA_GROUP_MAX_SIZE_REACHED;
    if (!g->stored.epoch) g->stored = (struct kafka_stored_consumer_group){1, 1};
    if (!m || !slice_equals(next.names, old.names) || !slice_equals(next.matches, old.matches) ||
        next.assignor != old.assignor)
        raise_epoch(g);
    size_t seat = m ? seat_of(g, m) : 1;
    while (!m && seat <= g->n_seats && g->seats[seat - 1].bytes) seat++;
    if (!(*member = fill_seat(g, seat, next))) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    (*member)->is_dirty = true;
    return KAFKA_OK;
}

enum kafka_error consumer_group_heartbeat(struct consumer_group *g,
                                          const struct consumer_heartbeat *h,
                                          const struct topic_catalog *catalog, uint64_t now_ms,
                                          struct group_consumer **member) {
    struct group_consumer *m;
    int64_t epoch = h->member.epoch;
    enum kafka_error error = identify(g, h, &m);
    *member = NULL;
    if (!error && epoch >= EPOCH_JOINS) error = update(g, h->member, &m);
    if (error) return error;
    consumer_group_renew(m, now_ms);
    m->request_end_ms = 0;
    if (epoch == EPOCH_PAUSES) {
        end_revocation(g, m);
        m->stored.epoch = m->stored.previous_epoch = EPOCH_PAUSES;
    }
    if (epoch == EPOCH_LEAVES) consumer_group_remove(g, m);
    if (epoch < EPOCH_JOINS) return KAFKA_OK;
    m->is_informed &= epoch == m->stored.epoch;
    consumer_group_review(g, catalog, now_ms);
    reconcile(g, m, h, now_ms);
    if (is_due(g, catalog, now_ms)) { /* a topic that was given up may have a successor */
        assign(g, catalog, now_ms);
        reconcile(g, m, h, now_ms);
    }
    *member = m;
    return KAFKA_OK;
}

/* ---- The members of a classic group */

enum kafka_error consumer_group_adopt(struct consumer_group *g, struct kafka_stored_consumer member,
                                      uint64_t now_ms) {
    struct group_consumer *m = NULL;
    enum kafka_error error = update(g, member, &m);
    if (!error) consumer_group_renew(m, now_ms);
    return error;
}

/* A partition that no longer exists has an owner, too: its topic may be created again. */
int64_t consumer_group_give(struct consumer_group *g, const struct group_consumer *m,
                            const struct kafka_numbered_topic *topic,
                            const struct topic_catalog *catalog) {
    int64_t n_given = 0;
    for (size_t i = 0; i < topic->partitions.n && topics_is_name(topic->name); i++) {
        uint64_t index = (uint64_t)topic->partitions.items[i].partition_index;
        if (index >= REPLOG_MAX_LOGS) continue;
        struct group_topic *t = provide_topic(g, topic->name, index + 1);
        if (!t || g->n_partitions > MAX_PARTITIONS) return -1;
        if (!t->log_id) (void)catalog->find(catalog->user, t->name, &t->log_id);
        if (t->partitions[index].owner) continue;
        t->partitions[index] = (struct group_partition){seat_of(g, m), seat_of(g, m),
                                                        .epoch = (int32_t)m->stored.epoch};
        n_given++;
    }
    return n_given;
}

/* ---- Questions */

bool consumer_group_may_commit(const struct consumer_group *g, const struct group_consumer *m,
                               int64_t epoch, struct slice topic, uint64_t index) {
    if (epoch >= m->stored.epoch) return epoch == m->stored.epoch;
    const struct group_topic *t = find_topic(g, topic, &(size_t){0});
    return t && index < t->n && t->partitions[index].owner == seat_of(g, m) &&
           t->partitions[index].epoch <= epoch;
}

bool consumer_group_has_predecessor(const struct consumer_group *g, struct slice topic,
                                    uint64_t log_id) {
    const struct group_topic *t = find_topic(g, topic, &(size_t){0});
    return t && t->log_id < log_id;
}

static bool has_name(struct slice names, struct slice wanted) {
    for (struct slice name; group_next_name(&names, &name);)
        if (slice_equals(name, wanted)) return true;
    return false;
}

bool consumer_group_subscribes(const struct consumer_group *g, struct slice topic) {
    for (const struct group_consumer *m = NULL; (m = consumer_group_next(g, m));)
        if (has_name(m->stored.names, topic) || has_name(m->stored.matches, topic)) return true;
    return false;
}

bool consumer_group_has_news(const struct consumer_group *g, const struct group_consumer *m) {
    for (size_t i = 0; i < m->n_claims; i++) {
        const struct group_partition *p = partition_of(m->claims[i]);
        if (p->target == seat_of(g, m) ? !p->owner : p->owner == seat_of(g, m)) return true;
    }
    return m->revocation_end_ms != 0;
}

uint64_t consumer_group_topic_id(const struct consumer_group *g, struct slice topic) {
    const struct group_topic *t = find_topic(g, topic, &(size_t){0});
    return t ? t->log_id : 0;
}

enum group_state consumer_group_state(const struct consumer_group *g) {
    enum group_state state = GROUP_EMPTY;
    for (const struct group_consumer *m = NULL; (m = consumer_group_next(g, m));)
        state = group_state_with(state, &g->stored, &m->stored);
    return state;
}

enum assignor consumer_group_assignor(const struct consumer_group *g) {
    size_t votes[ASSIGNOR_RANGE + 1] = {0};
    for (const struct group_consumer *m = NULL; (m = consumer_group_next(g, m));)
        votes[m->stored.assignor]++;
    return votes[ASSIGNOR_RANGE] > votes[ASSIGNOR_UNIFORM] ? ASSIGNOR_RANGE : ASSIGNOR_UNIFORM;
}

/* ---- The stored form */

struct kafka_stored_consumer consumer_group_describe(const struct consumer_group *g,
                                                     const struct group_consumer *m,
                                                     struct kafka_arena *arena) {
    struct kafka_stored_consumer s = m->stored;
    struct kafka_stored_partition *at = kafka_allocate(arena, m->n_claims, sizeof *at);
    struct kafka_stored_topic *topic = NULL;
    s.group_epoch = g->stored.epoch;
    s.topics.items = kafka_allocate(arena, min_u64(m->n_claims, g->n_topics), sizeof *topic);
    for (size_t i = 0; i < m->n_claims && at && s.topics.items; i++) {
        const struct claim c = m->claims[i];
        const struct group_partition *p = partition_of(c);
        int roles = p->target == seat_of(g, m) ? PARTITION_TARGET : 0;
        bool owns = p->owner == seat_of(g, m);
        if (owns) roles |= p->is_revoked ? PARTITION_REVOKED : PARTITION_ASSIGNED;
        if (!roles) continue;
        if (!topic || topic->name.data != c.topic->name.data) {
            topic = &s.topics.items[s.topics.n++];
            *topic = (struct kafka_stored_topic){c.topic->name, (int64_t)c.topic->log_id, {at, 0}};
        }
        *at++ = (struct kafka_stored_partition){(int64_t)c.index, roles, owns ? p->epoch : 0};
        topic->partitions.n++;
    }
    return s;
}

/* After an assignment that was stored in part, a partition can have two targets. */
static void load_topic(struct consumer_group *g, struct group_consumer *m,
                       const struct kafka_stored_topic *stored, uint64_t now_ms) {
    const struct kafka_stored_partition *s = stored->partitions.items,
                                        *end = s + stored->partitions.n;
    struct group_topic *t = provide_topic(g, stored->name, (size_t)end[-1].index + 1);
    for (; t && s < end; s++) {
        struct group_partition *p = &t->partitions[s->index];
        add_claim(g, seat_of(g, m), (struct claim){t, (size_t)s->index});
        if (!t->log_id || (s->roles & PARTITION_OWNED)) t->log_id = (uint64_t)stored->log_id;
        m->is_dirty |= (s->roles & PARTITION_TARGET) && p->target;
        if ((s->roles & PARTITION_TARGET) && !p->target) p->target = seat_of(g, m);
        if (!(s->roles & PARTITION_OWNED)) continue;
        p->owner = seat_of(g, m);
        p->epoch = (int32_t)s->epoch;
        p->is_revoked = s->roles & PARTITION_REVOKED;
        if (p->is_revoked) m->revocation_end_ms = now_ms + (uint64_t)m->stored.rebalance_ms;
    }
}

bool consumer_group_load(struct consumer_group *g, const struct group_record *r,
                         uint64_t cluster_id, uint64_t now_ms) {
    const struct kafka_stored_consumer *s = &r->consumer;
    if (r->kind == RECORD_CONSUMER_GROUP) g->stored = r->consumer_group;
    struct group_consumer *m = r->kind == RECORD_CONSUMER ? fill_seat(g, r->seat, *s) : NULL;
    if (!m) return true;
    consumer_group_renew(m, now_ms);
    if (!g->stored.epoch) g->stored = (struct kafka_stored_consumer_group){1, 1};
    /* The record of the group follows those of its members, and so may be older. */
    if (s->group_epoch > g->stored.assignment_epoch && s->group_epoch >= g->stored.epoch)
        g->stored.epoch = s->group_epoch + 1;
    bool is_own = (uint64_t)s->cluster_id == cluster_id;
    for (size_t i = 0; is_own && i < s->topics.n; i++)
        load_topic(g, m, &s->topics.items[i], now_ms);
    if (!is_own) consumer_group_remove(g, m);
    return is_own;
}
