#include "kafka/groups/group_record.h"

#include "kafka/share_run.h"
#include "record/control_record.h"
#include "record/topic_names.h"

enum { CONSUMER_TYPE = 'g', SEAT_BYTES = 2, ARENA_BYTES = 4 << 20 };
enum { RANK_BYTES = 8 };
enum { SHARE_TYPE = 's', SHARE_VERSIONS = 3, LOG_ID_BYTES = 8, SHARE_MAX_JOBS = 1 << 16 };

enum group_state group_state_with(enum group_state state,
                                  const struct kafka_stored_consumer_group *group,
                                  const struct kafka_stored_consumer *member) {
    if (group->epoch != group->assignment_epoch) return GROUP_ASSIGNING;
    bool is_stable =
        state != GROUP_RECONCILING && member->is_settled && member->epoch == group->epoch;
    return is_stable ? GROUP_STABLE : GROUP_RECONCILING;
}

const char *group_state_name(enum group_state state) {
    static const char *const names[] = {"Empty",  "PreparingRebalance", "CompletingRebalance",
                                        "Stable", "Reconciling",        "Assigning"};
    return names[state];
}

bool group_is_name(struct slice name) {
    return name.size_bytes > 0 && name.size_bytes <= GROUP_MAX_NAME_BYTES &&
           !memchr(name.data, 0, name.size_bytes);
}

bool group_has_consumers(struct slice type) {
    return slice_compare(type, slice_of_text("consumer")) == 0;
}

bool group_next_name(struct slice *names, struct slice *name) {
    const uint8_t *end = names->size_bytes ? memchr(names->data, 0, names->size_bytes) : NULL;
    if (!end) return false;
    *name = (struct slice){names->data, (size_t)(end - names->data)};
    *names = (struct slice){end + 1, names->size_bytes - name->size_bytes - 1};
    return true;
}

size_t group_count_names(struct slice names) {
    size_t n = 0;
    for (struct slice name; group_next_name(&names, &name);) n++;
    return n;
}

/* ---- Entries */

static const struct {
    const struct kafka_type *type;
    size_t offset;
} values[] = {
    [RECORD_GROUP] = {&kafka_stored_group_type, offsetof(struct group_record, group)},
    [RECORD_OFFSET] = {&kafka_stored_offset_type, offsetof(struct group_record, offset)},
    [RECORD_CONSUMER_GROUP] = {&kafka_stored_consumer_group_type,
                               offsetof(struct group_record, consumer_group)},
    [RECORD_CONSUMER] = {&kafka_stored_consumer_type, offsetof(struct group_record, consumer)},
    [RECORD_SHARE_GROUP] = {&kafka_stored_share_group_type,
                            offsetof(struct group_record, share_group)},
    [RECORD_SHARE_MEMBER] = {&kafka_stored_share_member_type,
                             offsetof(struct group_record, share_member)},
    [RECORD_SHARE] = {&kafka_stored_share_type, offsetof(struct group_record, share)}};

bool group_record_is_shared(struct slice key) {
    return key.size_bytes >= 2 && !key.data[0] && key.data[1] == SHARE_TYPE;
}

bool group_record_has_key(struct slice key) {
    return key.size_bytes >= 2 &&
           (key.data[0] || key.data[1] == CONSUMER_TYPE || key.data[1] == SHARE_TYPE);
}

void group_record_put_key(struct buffer *out, const struct group_record *r) {
    const uint8_t type[] = {0, r->kind >= RECORD_SHARE_GROUP ? SHARE_TYPE : CONSUMER_TYPE};
    uint8_t seat[SEAT_BYTES], pair[1 + LOG_ID_BYTES] = {'p'};
    kafka_put(seat, SEAT_BYTES, (int64_t)r->seat);
    kafka_put(pair + 1, LOG_ID_BYTES, (int64_t)r->log_id);
    if (r->kind >= RECORD_CONSUMER_GROUP) buffer_append(out, type, sizeof type);
    buffer_append(out, r->name.data, r->name.size_bytes);
    buffer_u8(out, 0);
    if (r->kind == RECORD_OFFSET) buffer_append(out, r->log.data, r->log.size_bytes);
    if (r->kind == RECORD_CONSUMER) buffer_append(out, seat, SEAT_BYTES);
    if (r->kind == RECORD_SHARE) buffer_append(out, pair, sizeof pair);
    if (r->kind != RECORD_SHARE_MEMBER) return;
    buffer_u8(out, 'm');
    buffer_append(out, r->id.data, r->id.size_bytes);
}

void group_record_put_value(struct buffer *out, const struct group_record *r) {
    if (r->kind >= RECORD_CONSUMER_GROUP) buffer_u8(out, (uint8_t)r->version);
    kafka_encode(values[r->kind].type,
                 r->version + (r->offset.rank != 0 || consumer_is_classic(&r->consumer)),
                 (const char *)r + values[r->kind].offset, out);
}

static bool decode_share_key(struct slice rest, struct group_record *r) {
    r->kind = !rest.size_bytes      ? RECORD_SHARE_GROUP
              : rest.data[0] == 'm' ? RECORD_SHARE_MEMBER
                                    : RECORD_SHARE;
    if (r->kind == RECORD_SHARE_GROUP) return true;
    r->id = (struct slice){rest.data + 1, rest.size_bytes - 1};
    if (r->kind == RECORD_SHARE_MEMBER) return group_is_name(r->id);
    if (rest.data[0] != 'p' || r->id.size_bytes != LOG_ID_BYTES) return false;
    r->log_id = (uint64_t)kafka_get(r->id.data, LOG_ID_BYTES);
    return true;
}

static bool decode_key(struct slice key, struct group_record *r) {
    if (!group_record_has_key(key)) return false;
    const bool has_type = key.data[0] == 0, is_shared = group_record_is_shared(key);
    if (has_type) key = (struct slice){key.data + 2, key.size_bytes - 2};
    if (!group_next_name(&key, &r->name) || !group_is_name(r->name)) return false;
    if (is_shared) return decode_share_key(key, r);
    if (!has_type) {
        r->kind = key.size_bytes ? RECORD_OFFSET : RECORD_GROUP;
        r->log = key;
        return !key.size_bytes || name_is_valid(key);
    }
    r->kind = key.size_bytes ? RECORD_CONSUMER : RECORD_CONSUMER_GROUP;
    if (key.size_bytes == SEAT_BYTES) r->seat = (size_t)kafka_get(key.data, SEAT_BYTES);
    return !key.size_bytes || (r->seat >= 1 && r->seat <= GROUP_MAX_MEMBERS);
}

static bool is_valid_consumer(const struct kafka_stored_consumer *m) {
    for (size_t i = 0; i < m->topics.n; i++) {
        const struct kafka_stored_topic *t = &m->topics.items[i];
        const struct kafka_stored_partition *p = t->partitions.items;
        if (!topics_is_name(t->name) || t->partitions.n == 0 ||
            (i > 0 && slice_compare(t[-1].name, t->name) >= 0))
            return false;
        for (size_t k = 0; k < t->partitions.n; k++)
            if (p[k].index <= (k ? p[k - 1].index : -1) || p[k].index >= REPLOG_MAX_LOGS)
                return false;
    }
    return m->assignor >= ASSIGNOR_NONE && m->assignor <= ASSIGNOR_RANGE && m->rebalance_ms >= 0;
}

static bool is_valid_share(const struct kafka_stored_share *s) {
    int64_t end = 0, n_jobs = 0;
    for (size_t i = 0; i < s->runs.n; i++) {
        const struct kafka_stored_run *run = &s->runs.items[i];
        if (run->offset < end || run->count < 1 || run->offset > s->next_offset ||
            run->count > s->next_offset - run->offset || run->attempts < 0 || run->due_ms < 0 ||
            run->fate < SHARE_WAITS || run->fate > SHARE_REJECTED)
            return false;
        end = run->offset + run->count;
        n_jobs += run->count;
    }
    return name_is_valid(s->log) && s->next_offset >= 0 && n_jobs <= SHARE_MAX_JOBS;
}

bool group_record_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                         struct group_record *r) {
    struct cursor in = {.data = value.data, .size_bytes = value.size_bytes};
    const struct kafka_stored_group *g = &r->group;
    *r = (struct group_record){0};
    kafka_arena_free(arena);
    arena->limit_bytes = ARENA_BYTES;
    if (!decode_key(key, r)) return false;
    if (r->kind >= RECORD_CONSUMER_GROUP) r->version = cursor_u8(&in);
    if (in.failed || r->version >= (r->kind == RECORD_SHARE ? SHARE_VERSIONS : 1)) return false;
    struct cursor again = in;
    if (!kafka_decode(values[r->kind].type, r->version, &in, arena,
                      (char *)r + values[r->kind].offset))
        return false;
    if (r->kind == RECORD_SHARE) return is_valid_share(&r->share);
    if (r->kind == RECORD_CONSUMER && in.offset < in.size_bytes &&
        !kafka_decode(&kafka_stored_consumer_type, 1, &again, arena, &r->consumer))
        return false;
    const uint8_t *rank = r->kind == RECORD_OFFSET ? cursor_bytes(&in, RANK_BYTES) : NULL;
    if (rank) r->offset.rank = kafka_get(rank, RANK_BYTES);
    return g->state >= GROUP_EMPTY && g->state <= GROUP_STABLE &&
           g->type.size_bytes <= GROUP_MAX_NAME_BYTES &&
           g->protocol.size_bytes <= GROUP_MAX_NAME_BYTES && is_valid_consumer(&r->consumer);
}
