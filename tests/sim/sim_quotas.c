/* The rule: in any interval, a leader admits at most the bytes of the flood's rate, those of
 * QUOTA_BURST_MS, and one request. It holds from the first append of each term on, wherever the
 * leader has got its store from. The rules of progress notice a deleted quota that stays. */
#include "sim_quotas.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "server/call/usage.h"
#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_node.h"
#include "wire/append.h"

#define FLOOD "flood" /* its client id */
enum {
    FLOOD_RATE = 8000,
    FLOOD_BYTES = 1000,
    HISTORY = 64,
    SPREADS_US = 500000, /* a leader takes over a new quota with its next tick */
    ENTITIES = 8,
    CALM_US = 1000000 /* before the end of the faults, the deletions begin */
};

/* An acknowledged append, which its leader has admitted between sent_ms and the acknowledgement. */
struct admitted {
    uint64_t leader, life, term; /* leader 0: the rule does not apply */
    uint64_t sent_ms;            /* on the leader's clock */
    uint64_t size_bytes;
};
/* The ports count the flood under different users. */
enum port { OWN_PORT, KAFKA_PORT, PORTS };

static struct {
    struct sim *sim;
    uint64_t bound_us; /* from when the flood's quota applies; 0: it is not acknowledged */
    struct admitted history[PORTS][HISTORY];
    size_t n_admitted[PORTS];
} quotas;

/* ---- Callers */

// NOLINTBEGIN(bugprone-reserved-identifier): the linker defines these names
__typeof__(usage_open) __real_usage_open, __wrap_usage_open;
__typeof__(usage_add) __real_usage_add, __wrap_usage_add;

struct caller __wrap_usage_open(struct server *s, struct principal user, struct slice client,
                                bool is_exempt) {
    return __real_usage_open(s, user, client, is_exempt && !quotas.sim->has_quotas);
}

void __wrap_usage_add(struct caller caller, enum usage_figure figure, uint64_t n) {
    const unsigned kind = figure - USAGE_THROTTLED_MS;
    if (kind < QUOTA_KINDS && !usage_has_client(caller, slice_of_text(FLOOD)))
        quotas.sim->counters.throttled_ms[kind] += n;
    __real_usage_add(caller, figure, n);
}
// NOLINTEND(bugprone-reserved-identifier)

/* ---- The administrator */

struct change {
    char user[16];
    struct kafka_quota_entity parts[2];
    struct kafka_quota_op ops[QUOTA_KINDS];
};

/* The rate 0 deletes a quota. */
static struct kafka_quota_op op_of(enum quota_kind kind, uint64_t rate) {
    struct kafka_quota_op op = {.key = slice_of_text(quota_kind_name(kind)), .remove = !rate};
    memcpy(&op.value, &(double){(double)rate}, sizeof op.value);
    return op;
}

/* Returns an entry that deletes both quotas. The entities are the default user, the default client
 * id, their pair, and the users of other clients. None takes precedence over that of the flood. */
static struct kafka_quota_entry entry_of(const struct sim_tenant *t, unsigned i, struct change *c) {
    *c = (struct change){.parts = {{slice_of_text("user"), {0}}, {slice_of_text("client-id"), {0}}},
                         .ops = {op_of(QUOTA_PRODUCE, 0), op_of(QUOTA_CONSUME, 0)}};
    if (i > 2) {
        const unsigned who = SIM_WHO_CLIENT + i - 2;
        (void)snprintf(c->user, sizeof c->user, "end%u",
                       sim_client_end(who + (who >= t->caller.who)));
        c->parts[0].entity_name = slice_of_text(c->user);
    }
    return (struct kafka_quota_entry){{&c->parts[i == 1], i == 2 ? 2 : 1}, {c->ops, QUOTA_KINDS}};
}

static bool alter(struct sim_tenant *t, struct kafka_quota_entry *entries, size_t n) {
    struct sim_kafka k;
    sim_kafka_init(&k, t, SIM_ADMIN);
    const struct kafka_alter_client_quotas_reply *reply = sim_kafka_call(
        &k, "AlterClientQuotas", &(struct kafka_alter_client_quotas_request){{entries, n}, false});
    const int64_t error = reply ? reply->entries.items->error_code : KAFKA_TIMED_OUT;
    sim_trace(t->sim, t->caller.who, "changes %zu quotas: error %d", n, (int)error);
    sim_kafka_free(&k);
    return !error;
}

static void bind_flood(struct sim_tenant *t) {
    struct change c;
    struct kafka_quota_entry entry = entry_of(t, 2, &c);
    c.parts[1].entity_name = slice_of_text(FLOOD);
    c.ops[QUOTA_PRODUCE] = op_of(QUOTA_PRODUCE, FLOOD_RATE);
    if (alter(t, &entry, 1)) quotas.bound_us = t->sim->now_us + SPREADS_US;
}

static void change_one(struct sim_tenant *t) {
    struct change c;
    const uint64_t last = sim_tenant_one_in(t, 2) ? 2 : ENTITIES - 1;
    struct kafka_quota_entry entry = entry_of(t, (unsigned)sim_tenant_pick(t, 0, last), &c);
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++)
        if (sim_tenant_one_in(t, 2))
            c.ops[kind] = op_of(kind, UINT64_C(500) << sim_tenant_pick(t, 0, 8));
    (void)alter(t, &entry, 1);
}

/* Is repeated until the end, because a change without a reply may take effect later. */
static void delete_all(struct sim_tenant *t) {
    struct change changes[ENTITIES];
    struct kafka_quota_entry entries[ENTITIES];
    for (unsigned i = 0; i < ENTITIES; i++) entries[i] = entry_of(t, i, &changes[i]);
    (void)alter(t, entries, ENTITIES);
}

static void administer(struct sim_tenant *t) {
    if (!quotas.bound_us)
        bind_flood(t);
    else if (t->sim->now_us + CALM_US >= t->sim->quiet_us)
        delete_all(t);
    else if (sim_tenant_one_in(t, 3))
        change_one(t);
}

/* ---- The flood */

static uint64_t term_of(struct sim *sim, uint64_t id) {
    struct replica_view view;
    sim_node_snapshot(sim, id, &view);
    return view.term;
}

static struct admitted begin_append(struct sim *sim) {
    const struct sim_member *m = sim_member_leader(sim);
    if (!m) return (struct admitted){0};
    return (struct admitted){m->id, m->life, term_of(sim, m->id), sim_member_mono_ms(m), 0};
}

/* Checks each interval from the start of a recent append until now. */
static void check_admitted(struct sim *sim, enum port port, struct admitted a) {
    const struct sim_member *m = a.leader ? sim_member(sim, a.leader) : NULL;
    if (!m || !m->running || m->life != a.life || term_of(sim, m->id) != a.term) return;
    struct admitted *all = quotas.history[port];
    all[quotas.n_admitted[port]++ % HISTORY] = a;
    sim->counters.quota_checks++;
    for (const struct admitted *first = all; first < all + HISTORY; first++) {
        uint64_t sum = 0, largest = 0;
        if (first->term != a.term) continue;
        for (const struct admitted *k = all; k < all + HISTORY; k++) {
            if (k->term != a.term || k->sent_ms < first->sent_ms) continue;
            sum += k->size_bytes;
            largest = max_u64(largest, k->size_bytes);
        }
        const uint64_t ms = sim_member_mono_ms(m) + 1 - first->sent_ms;
        if (sum - largest > (ms + QUOTA_BURST_MS) * FLOOD_RATE / 1000 && !sim_has_lost(sim))
            sim_fail(sim,
                     "[quota] member %" PRIu64 " admits %" PRIu64 " bytes in %" PRIu64
                     " ms on %s port, with a quota of %d a second",
                     m->id, sum, ms, port == OWN_PORT ? "its own" : "Kafka's", FLOOD_RATE);
    }
}

/* Pauses of the whole flood let the quota save up. */
static bool floods(const struct sim_tenant *t) {
    const uint64_t now_us = t->sim->now_us;
    return quotas.bound_us && now_us >= quotas.bound_us && now_us / 1500000 % 4 > 0 &&
           now_us < t->sim->healed_us && sim_client_goes_on(t->client);
}

static void flood_own_port(struct sim_tenant *t) {
    t->caller.client_id = FLOOD;
    while (floods(t)) {
        struct admitted a = begin_append(t->sim);
        struct append_reply reply;
        if (!sim_logs_append_one(t, SIM_LASTING_TOPIC, FLOOD_BYTES)) return;
        const struct blob *bytes = t->caller.replies[0];
        CHECK(append_decode_reply(bytes->data, bytes->size_bytes, &reply));
        a.size_bytes = FLOOD_BYTES;
        if (reply.result.term == a.term) check_admitted(t->sim, OWN_PORT, a);
    }
}

/* Has one connection at a time, because each may exceed the quota by a request. */
static void flood_kafka_port(struct sim_tenant *t) {
    struct sim_kafka k;
    t->caller.client_id = FLOOD;
    sim_kafka_init(&k, t, SIM_ADMIN);
    while (floods(t) && sim_kafka_find_leader(&k)) {
        struct admitted a = begin_append(t->sim);
        if (sim_kafka_produce_one(&k, SIM_LASTING_TOPIC)) break;
        a.size_bytes = k.last_request_bytes;
        if (k.member == a.leader) check_admitted(t->sim, KAFKA_PORT, a);
        if (sim_tenant_one_in(t, 5)) sim_kafka_close(&k);
    }
    sim_kafka_free(&k);
}

void sim_quotas_begin(struct sim *sim) {
    memset(&quotas, 0, sizeof quotas);
    quotas.sim = sim;
}

void sim_quotas_start(struct sim_client *c) {
    sim_tenant_start(c, administer, 600000);
    for (int i = 0; i < 3; i++) sim_tenant_start(c, flood_own_port, 400000);
    sim_tenant_start(c, flood_kafka_port, 300000);
}
