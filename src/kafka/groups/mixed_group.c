#include "kafka/groups/mixed_group.h"

#include <stdlib.h>

#include "base/array.h"
#include "kafka/groups/assignment.h"
#include "kafka/text.h"

enum { ARENA_BYTES = 32 * GROUP_MAX_BYTES }; /* for the decoded bytes of a classic group */

static struct kafka_stored_consumer as_consumer(const struct kafka_stored_member *m,
                                                const struct kafka_classic_subscription *s,
                                                struct slice names, uint64_t cluster_id) {
    return (struct kafka_stored_consumer){
        .cluster_id = (int64_t)cluster_id,
        .id = m->id,
        .instance = m->instance,
        .rack = s->rack_id.size_bytes ? kafka_text_cut(s->rack_id, GROUP_MAX_NAME_BYTES)
                                      : (struct slice){0},
        .client = m->client,
        .host = m->host,
        .rebalance_ms = m->rebalance_ms,
        .names = names,
        .session_ms = m->session_ms,
        .protocols = m->protocols};
}

/* ---- From the classic protocol to KIP-848 */

struct convert {
    struct kafka_classic_subscription subscription;
    struct kafka_classic_assignment assignment;
};

static enum kafka_error adopt(const struct kafka_group *from, const struct group_member *m,
                              struct consumer_group *to, uint64_t cluster_id, struct convert *c,
                              struct kafka_arena *arena, uint64_t now_ms) {
    struct slice metadata = kafka_group_metadata(from, m), assignment = m->stored.assignment;
    if (!metadata.data) metadata = kafka_first_protocol(m->stored.protocols).bytes;
    if (!classic_decode(&kafka_classic_subscription_type, metadata, arena, &c->subscription) ||
        (assignment.size_bytes &&
         !classic_decode(&kafka_classic_assignment_type, assignment, arena, &c->assignment)))
        return KAFKA_GROUP_ID_NOT_FOUND;
    /* librdkafka's usual assignors return data that their members do not need. */
    struct slice protocol = from->protocol.size_bytes
                                ? group_text_slice(&from->protocol)
                                : kafka_first_protocol(m->stored.protocols).name;
    if (!classic_is_usual_assignor(protocol) && c->assignment.user_data.size_bytes)
        return KAFKA_GROUP_ID_NOT_FOUND;
    if (!classic_is_usual_assignor(protocol) && from->state != GROUP_STABLE)
        return KAFKA_COORDINATOR_LOADING;
    if (m->size_bytes > CONSUMER_MAX_NAMES_BYTES) return KAFKA_GROUP_MAX_SIZE_REACHED;
    struct kafka_stored_consumer s = as_consumer(
        &m->stored, &c->subscription,
        subscription_names(c->subscription.topics.items, c->subscription.topics.n, arena),
        cluster_id);
    s.epoch = s.previous_epoch = from->generation;
    s.is_settled = true;
    return consumer_group_adopt(to, s, now_ms);
}

/* A cooperative member also reads the partitions that it has listed in its last JoinGroup, until it
 * joins again. Returns the number of those that are in no assignment, or -1 at a limit. */
static int64_t give_all(struct consumer_group *g, const struct convert *all,
                        const struct topic_catalog *catalog) {
    int64_t n_kept = 0;
    for (size_t i = 0; i < g->n_seats; i++)
        for (size_t k = 0; k < all[i].assignment.assigned_partitions.n; k++)
            if (consumer_group_give(g, &g->seats[i],
                                    &all[i].assignment.assigned_partitions.items[k], catalog) < 0)
                return -1;
    for (size_t i = 0; i < g->n_seats; i++)
        for (size_t k = 0; k < all[i].subscription.owned_partitions.n; k++) {
            int64_t n = consumer_group_give(
                g, &g->seats[i], &all[i].subscription.owned_partitions.items[k], catalog);
            if (n < 0) return -1;
            n_kept += n;
        }
    return n_kept;
}

/* A member with is_new has no partitions, and its waiting JoinGroup adds it again. */
enum kafka_error mixed_group_upgrade(const struct kafka_group *from, struct consumer_group *to,
                                     uint64_t cluster_id, const struct topic_catalog *catalog,
                                     uint64_t now_ms) {
    if (!group_has_consumers(group_text_slice(&from->type))) return KAFKA_GROUP_ID_NOT_FOUND;
    struct kafka_arena arena = {.limit_bytes = ARENA_BYTES};
    struct convert *all = kafka_allocate(&arena, from->n, sizeof *all);
    enum kafka_error error = KAFKA_OK;
    for (const struct group_member *m = from->members; all && m < from->members + from->n; m++)
        if (!error && !m->is_new)
            error = adopt(from, m, to, cluster_id, &all[to->n_seats], &arena, now_ms);
    int64_t n_kept = error || !all || arena.failed ? 0 : give_all(to, all, catalog);
    if (n_kept < 0) error = KAFKA_GROUP_MAX_SIZE_REACHED;
    if (arena.failed || to->failed) error = KAFKA_COORDINATOR_NOT_AVAILABLE;
    kafka_arena_free(&arena);
    int64_t epoch = from->generation > 0 ? from->generation : 1;
    bool must_rebalance = from->state != GROUP_STABLE || n_kept > 0;
    to->stored = (struct kafka_stored_consumer_group){epoch + must_rebalance, epoch};
    to->is_dirty = true;
    return error;
}

/* ---- From KIP-848 to the classic protocol */

/* With different epochs, one generation would fence some members, and lose their last commits. */
static bool may_downgrade(const struct consumer_group *g) {
    bool has_changed = g->is_dirty;
    if (g->n_classic == 0 || g->n_classic < g->n_members || g->failed) return false;
    const struct group_consumer *first = consumer_group_next(g, NULL);
    for (const struct group_consumer *m = first; m; m = consumer_group_next(g, m)) {
        if (m->stored.epoch != first->stored.epoch) return false;
        has_changed |= m->is_dirty;
    }
    return has_changed;
}

static struct kafka_stored_member as_member(const struct consumer_group *g,
                                            const struct group_consumer *m,
                                            struct kafka_arena *arena) {
    const struct kafka_stored_consumer s = consumer_group_describe(g, m, arena);
    struct buffer b = {0};
    assignment_encode(&s, PARTITION_OWNED, &b);
    uint8_t *copy = b.failed ? NULL : kafka_allocate(arena, b.size_bytes, 1);
    const struct slice assignment = {copy, copy ? b.size_bytes : 0};
    if (copy) memcpy(copy, b.data, b.size_bytes);
    arena->failed |= !copy;
    buffer_free(&b);
    return (struct kafka_stored_member){s.id,         s.instance,     s.client,    s.host,
                                        s.session_ms, s.rebalance_ms, s.protocols, assignment};
}

/* A rebalance elects a leader, which watches the topics. A stable group needs none if its first
 * member is static, because the coordinator then watches them (is_unwatched). */
bool mixed_group_downgrade(const struct consumer_group *from, struct kafka_group *to,
                           uint64_t now_ms) {
    if (!may_downgrade(from)) return false;
    struct kafka_arena arena = {.limit_bytes = ARENA_BYTES};
    const struct group_consumer *m = consumer_group_next(from, NULL);
    const struct slice protocol = kafka_first_protocol(m->stored.protocols).name;
    struct kafka_stored_group s = {GROUP_PREPARING, m->stored.epoch,
                                   .type = slice_of_text("consumer")};
    bool is_stable =
        from->is_reviewed && consumer_group_state(from) == GROUP_STABLE && group_is_name(protocol);
    struct kafka_stored_member *all = kafka_allocate(&arena, from->n_members, sizeof *all);
    for (; all && m; m = consumer_group_next(from, m)) {
        const struct kafka_stored_member next = as_member(from, m, &arena);
        size_t at = next.instance.size_bytes ? 0 : s.members.n;
        all[s.members.n++] = all[at];
        all[at] = next;
        is_stable &= slice_equals(kafka_first_protocol(next.protocols).name, protocol);
    }
    s.members.items = all;
    if (all && is_stable && all->instance.size_bytes) {
        s.state = GROUP_STABLE;
        s.protocol = protocol;
    }
    struct kafka_group g = {.is_dirty = false};
    bool fits =
        !arena.failed && kafka_group_load(&g, &s, now_ms) && g.size_bytes <= GROUP_MAX_BYTES;
    kafka_arena_free(&arena);
    kafka_group_free(fits ? to : &g);
    g.is_dirty = true;
    if (fits) *to = g;
    return fits;
}

/* ---- Requests */

/* Returns true if all other classic members have one of the protocols, so that a downgrade finds a
 * common one. */
static bool shares_protocol(const struct consumer_group *g, struct slice protocols,
                            const struct group_consumer *self) {
    struct cursor c = {.data = protocols.data, .size_bytes = protocols.size_bytes};
    for (struct kafka_named_bytes p = {0};
         kafka_decode(&kafka_named_bytes_type, 0, &c, NULL, &p);) {
        const struct group_consumer *m = consumer_group_next(g, NULL);
        while (m && (m == self || !consumer_is_classic(&m->stored) ||
                     kafka_find_protocol(m->stored.protocols, p.name).data))
            m = consumer_group_next(g, m);
        if (!m) return true;
    }
    return false;
}

static enum kafka_error find(const struct consumer_group *g, struct slice id, struct slice instance,
                             struct group_consumer **member) {
    enum kafka_error error = consumer_group_find(g, id, instance, member);
    return !error && !consumer_is_classic(&(*member)->stored) ? KAFKA_UNKNOWN_MEMBER_ID : error;
}

/* Sets `owned` of a heartbeat. Returns that array, which the caller frees; NULL: out of memory. */
static uint64_t *list_owned(const struct consumer_group *g, const struct mixed_join *j,
                            struct consumer_heartbeat *h) {
    const struct kafka_numbered_topic *topics = j->subscription.owned_partitions.items;
    size_t n_topics = j->classic.is_id_new ? 0 : j->subscription.owned_partitions.n, n = 0;
    for (size_t i = 0; i < n_topics; i++) n += topics[i].partitions.n;
    uint64_t *keys = calloc(n + 1, sizeof *keys);
    for (size_t i = 0; keys && i < n_topics; i++) {
        uint64_t log_id = consumer_group_topic_id(g, topics[i].name);
        for (size_t k = 0; k < topics[i].partitions.n; k++)
            keys[h->n_owned++] = consumer_partition_key(
                log_id, (uint64_t)topics[i].partitions.items[k].partition_index);
    }
    if (keys) qsort(keys, n, sizeof *keys, array_compare_u64);
    h->owned = keys;
    return keys;
}

static void await_request(struct group_consumer *m, uint64_t now_ms) {
    if (!m->request_end_ms) m->request_end_ms = now_ms + (uint64_t)m->stored.rebalance_ms;
}

enum kafka_error mixed_group_join(struct consumer_group *g, const struct mixed_join *j,
                                  const struct topic_catalog *catalog, uint64_t now_ms,
                                  struct group_consumer **member) {
    const struct kafka_stored_member *sent = &j->classic.member;
    if (sent->session_ms < GROUP_LEAST_SESSION_MS || sent->session_ms > GROUP_MOST_SESSION_MS)
        return KAFKA_INVALID_SESSION_TIMEOUT;
    enum kafka_error error = find(g, sent->id, sent->instance, member);
    if (error && !j->classic.is_id_new) return error;
    if (!group_has_consumers(j->classic.type) || !shares_protocol(g, sent->protocols, *member))
        return KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    struct consumer_heartbeat h = {
        .member = as_consumer(sent, &j->subscription, j->names, j->cluster_id)};
    uint64_t *keys = list_owned(g, j, &h);
    error = keys ? consumer_group_heartbeat(g, &h, catalog, now_ms, member)
                 : KAFKA_COORDINATOR_NOT_AVAILABLE;
    free(keys);
    if (!error) await_request(*member, now_ms);
    return error;
}

enum kafka_error mixed_group_hear(const struct consumer_group *g, struct slice id,
                                  struct slice instance, int64_t generation, uint64_t now_ms,
                                  struct group_consumer **member) {
    enum kafka_error error = find(g, id, instance, member);
    if (!error && generation != (*member)->stored.epoch) error = KAFKA_ILLEGAL_GENERATION;
    if (!error) consumer_group_renew(*member, now_ms);
    return error;
}

enum kafka_error mixed_group_beat(const struct consumer_group *g, struct group_consumer *m,
                                  uint64_t now_ms) {
    if (m->stored.epoch >= g->stored.epoch && !consumer_group_has_news(g, m)) return KAFKA_OK;
    await_request(m, now_ms);
    return KAFKA_REBALANCE_IN_PROGRESS;
}

/* A member learns of a revocation only from its assignment, and keeps its epoch until then. */
enum kafka_error mixed_group_sync(const struct consumer_group *g, struct group_consumer *m,
                                  uint64_t now_ms) {
    bool is_late = m->stored.epoch < g->stored.assignment_epoch && !m->revocation_end_ms;
    if (is_late)
        await_request(m, now_ms);
    else
        m->request_end_ms = 0;
    return is_late ? KAFKA_REBALANCE_IN_PROGRESS : KAFKA_OK;
}
