/* sim_oracle_groups.c: follows the committed records of Kafka's groups. */
#include <inttypes.h>
#include <stdlib.h>

#include "kafka/groups/assignment.h"
#include "kafka/groups/txn_record.h"
#include "record/levels.h"
#include "sim_oracle_impl.h"
#include "sim_oracle_kafka.h"
#include "sim_oracle_txns.h"

enum { MAX_KEYS = 48, MAX_OWNED = 2 };

/* One committed assignment or offset. */
struct fact {
    uint64_t seq, key_hash;
    int64_t generation, offset; /* offset -1: it was deleted */
    uint64_t assignment_hash;   /* with the id of its member; 0: it is an offset */
};

struct oracle_groups {
    struct group_key {
        uint64_t hash, content;
        int64_t assigned_generation; /* for the key of a group: the last one that was stable */
        uint64_t assignments_hash;   /* of that generation */
        bool has_ended;              /* a later generation has no members */
        uint64_t owned[MAX_OWNED]; /* for a consumer: hashes of its group and each topic; 0: none */
        /* For the key of a stable group of consumers: a partition as in `owned`, and its reader. */
        uint64_t partition, reader;
    } keys[MAX_KEYS];
    struct fact *facts;
    size_t n, capacity;
};

void oracle_groups_free(struct oracle *o) {
    if (o->groups) free(o->groups->facts);
    free(o->groups);
}

static uint64_t key_hash(struct slice group, struct slice log) {
    return sim_entry_hash(group, 0, log.data ? log : slice_of_text("")) | 1;
}

static struct group_key *find_key(struct oracle_groups *g, uint64_t hash) {
    struct group_key *k = g->keys;
    while (k->hash && k->hash != hash) CHECK(++k < g->keys + MAX_KEYS);
    k->hash = hash;
    return k;
}

static void add_fact(struct oracle_groups *g, struct fact fact) {
    g->facts = oracle_grow(g->facts, g->n, &g->capacity, sizeof *g->facts);
    g->facts[g->n++] = fact;
}

static struct fact grant_of(uint64_t seq, struct slice group, int64_t epoch, struct slice member,
                            int64_t log_id) {
    return (struct fact){seq, key_hash(group, member), epoch, log_id, 1};
}

/* Returns the hash of the group and the only topic of an assignment; 0: it has no partition. */
static uint64_t assigned_partition(struct slice group, struct slice assignment) {
    struct assignments all = {0};
    (void)assignments_add(&all, assignment);
    uint64_t hash = all.n ? key_hash(group, all.items->topic) : 0;
    free(all.items);
    return hash;
}

/* A static member stays the same reader when it restarts. */
static uint64_t reader_of(struct slice id, struct slice instance) {
    return key_hash(instance.size_bytes ? instance : id, (struct slice){0});
}

static void note_group(struct oracle *o, struct group_key *k, uint64_t seq,
                       const struct group_record *r) {
    const struct kafka_stored_group *group = &r->group;
    uint64_t sum = 0;
    if (group->generation < k->assigned_generation)
        sim_fail(o->sim, "[group] seq %" PRIu64 " returns to an earlier generation", seq);
    k->has_ended = group->state == GROUP_EMPTY && group->generation > k->assigned_generation;
    k->partition = 0;
    /* After an upgrade, a downgrade may write the same generation in other bytes. */
    if (group->state == GROUP_EMPTY && group->generation == k->assigned_generation)
        k->assigned_generation--;
    if (group->state != GROUP_STABLE) return;
    for (size_t i = 0; i < group->members.n; i++) {
        const struct kafka_stored_member *m = &group->members.items[i];
        sum += hash64(m->assignment.data, m->assignment.size_bytes);
        add_fact(o->groups, (struct fact){seq, k->hash, group->generation, 0,
                                          sim_entry_hash(m->id, 0, m->assignment) | 1});
        uint64_t partition =
            group_has_consumers(group->type) ? assigned_partition(r->name, m->assignment) : 0;
        if (!partition) continue;
        k->partition = partition;
        k->reader = reader_of(m->id, m->instance);
        add_fact(o->groups, grant_of(seq, r->name, group->generation, m->id, (int64_t)partition));
    }
    if (group->generation == k->assigned_generation && sum != k->assignments_hash)
        sim_fail(o->sim, "[group] seq %" PRIu64 " gives a generation a second assignment", seq);
    k->assigned_generation = group->generation;
    k->assignments_hash = sum;
}

/* The metadata of an offset has the generation of its committer, or its attempt. */
static void note_offset(struct oracle *o, const struct part *part, uint64_t seq,
                        const struct group_record *r) {
    int64_t generation = kafka_get(r->offset.metadata.data, 4);
    if (slice_compare(r->name, slice_of_text(SIM_TXN_GROUP)) == 0)
        oracle_txn_offset(o, part, r->offset.offset, (uint32_t)generation);
    else if (generation <
             find_key(o->groups, key_hash(r->name, (struct slice){0}))->assigned_generation)
        sim_fail(o->sim,
                 "[group] seq %" PRIu64 " commits an offset of generation %" PRId64
                 ", after the assignment of a later one",
                 seq, generation);
    add_fact(o->groups,
             (struct fact){seq, key_hash(r->name, r->log), generation, r->offset.offset, 0});
}

/* Follows a key of KIP-848. A deleted one has no topics, and each topic has one partition. */
static void note_consumer(struct oracle *o, struct group_key *k, uint64_t seq,
                          const struct group_record *r) {
    const struct kafka_stored_consumer *m = &r->consumer;
    CHECK(m->topics.n <= MAX_OWNED);
    memset(k->owned, 0, sizeof k->owned);
    for (size_t i = 0; i < m->topics.n; i++) {
        const struct kafka_stored_topic *t = &m->topics.items[i];
        if (!(t->partitions.items->roles & PARTITION_OWNED)) continue;
        uint64_t partition = key_hash(r->name, t->name);
        for (size_t at = 0; at < (size_t)MAX_KEYS * MAX_OWNED; at++)
            if (o->groups->keys[at / MAX_OWNED].owned[at % MAX_OWNED] == partition)
                sim_fail(o->sim, "[group] seq %" PRIu64 " gives a partition a second owner", seq);
        const struct group_key *classic = find_key(o->groups, key_hash(r->name, (struct slice){0}));
        if (classic->partition == partition && classic->reader != reader_of(m->id, m->instance))
            sim_fail(o->sim, "[group] seq %" PRIu64 " takes a partition from a classic member",
                     seq);
        k->owned[i] = partition;
        if (t->partitions.items->roles & PARTITION_ASSIGNED)
            add_fact(o->groups, grant_of(seq, r->name, m->epoch, m->id,
                                         consumer_is_classic(m) ? (int64_t)partition : t->log_id));
    }
}

static void note_record(struct oracle *o, struct oracle_log *log, const struct part *part,
                        const replog_record *record) {
    const struct slice key = {record->key, record->key_bytes};
    const struct slice value = {record->value, record->value_bytes};
    struct kafka_arena arena = {0};
    struct group_record r = {.name = key};
    bool is_put = record->op == REPLOG_OP_PUT, is_of_txn = txn_record_has_key(key);
    CHECK(is_of_txn || is_put == group_record_decode(key, value, &arena, &r));
    bool has_type = r.kind >= RECORD_CONSUMER_GROUP;
    struct group_key *k = find_key(o->groups, key_hash(r.name, has_type ? key : r.log));
    log->content -= k->content;
    k->content = is_put ? oracle_entry_hash('k', log->id, key, record->seq, value) : 0;
    log->content += k->content;
    if (is_of_txn) {
        oracle_txn_id(o, part, key, value);
    } else if (group_record_is_shared(key)) {
        /* sim_kafka_shares.c checks these by what its consumers get. */
    } else if (has_type) {
        /* As in Kafka, a group of KIP-848 that replaces an empty one counts its epochs from 1. */
        struct group_key *classic = find_key(o->groups, key_hash(r.name, (struct slice){0}));
        if (classic->has_ended) classic->assigned_generation = 0;
        note_consumer(o, k, record->seq, &r);
    } else if (!is_put) {
        k->assigned_generation = 0;
        k->partition = 0;
        add_fact(o->groups, (struct fact){record->seq, k->hash, 0, -1, 0});
    } else if (r.log.size_bytes) {
        note_offset(o, part, record->seq, &r);
    } else {
        note_group(o, k, record->seq, &r);
    }
    kafka_arena_free(&arena);
}

bool oracle_note_groups(struct oracle *o, const struct block_header *h, const uint8_t *bytes) {
    replog_record r;
    struct part_walk parts = {0};
    struct part part;
    if ((h->flags & BLOCK_CONTROL) || !parts_next(bytes, h, &parts, &part) ||
        oracle_log_number(o, part.log) != SIM_GROUP_LOG)
        return false;
    struct oracle_log *log = oracle_find_log(o, SIM_GROUP_LOG);
    if (!o->groups) o->groups = calloc(1, sizeof *o->groups);
    CHECK(log && o->groups);
    do {
        const struct oracle_block b = oracle_stored_block(h, &part);
        oracle_add_part(log, &b);
        for (struct block_walk at = {0}; part_next_record(&part, &at, &r);)
            if (r.op != REPLOG_OP_COMMIT) note_record(o, log, &part, &r);
        if (part.kind >= PART_COMMIT) oracle_txn_end(o, &part);
    } while (parts_next(bytes, h, &parts, &part));
    return true;
}

/* ---- Answers */

/* Returns true if the fact was the latest one of its key at wanted->seq, or follows. */
static bool is_known(const struct oracle *o, const struct fact *wanted) {
    for (size_t i = o->groups ? o->groups->n : 0; i-- > 0;) {
        const struct fact *f = &o->groups->facts[i];
        if (f->key_hash != wanted->key_hash) continue;
        if (f->offset == wanted->offset && f->assignment_hash == wanted->assignment_hash &&
            (!f->assignment_hash || f->generation == wanted->generation))
            return true;
        if (f->seq <= wanted->seq) return false;
    }
    return wanted->offset == -1;
}

static void check(struct sim *sim, struct fact wanted, const char *text) {
    struct oracle *o = oracle_of(sim);
    sim_counters(sim)->client_checks++;
    if (sim_has_lost(sim) || is_known(o, &wanted)) return;
    if (oracle_catch_up(o) && !is_known(o, &wanted)) sim_fail(sim, "[group] %s", text);
}

void sim_oracle_assigned(struct sim *sim, struct slice group, int64_t generation,
                         struct slice member, struct slice assignment) {
    check(sim,
          (struct fact){0, key_hash(group, (struct slice){0}), generation, 0,
                        sim_entry_hash(member, 0, assignment) | 1},
          "a member gets an assignment that is not committed");
}

void sim_oracle_reads(struct sim *sim, struct slice group, int64_t generation, struct slice member,
                      struct slice assignment) {
    uint64_t partition = assigned_partition(group, assignment);
    if (partition)
        check(sim, grant_of(0, group, generation, member, (int64_t)partition),
              "a classic consumer gets a partition that no committed record gives it");
}

void sim_oracle_granted(struct sim *sim, struct slice group, int64_t epoch, struct slice member,
                        int64_t log_id) {
    check(sim, grant_of(0, group, epoch, member, log_id),
          "a consumer gets a partition before that is committed");
}

void sim_oracle_offset(struct sim *sim, struct slice group, unsigned log, uint64_t floor,
                       int64_t offset) {
    check(sim,
          (struct fact){floor, key_hash(group, slice_of_text(sim_log_name(log))), 0, offset, 0},
          "an offset that is acknowledged or fetched is not committed, or is stale");
}
