#include "server/kafka/connections/quotas.h"

#include "server/kafka/connections/request.h"

enum {
    PATIENCE_MS = 5000, /* limit of a wait of which the client knows nothing, or that of a fetch */
    TIMEOUT_MS = 25000, /* most clients wait 30 s for an answer, and librdkafka twice as long */
    SOCKET_BYTES = 10 << 20, /* that a client can send ahead */
    /* A tunnel has one request, and so keeps no turn. It is served unless it is far too early. */
    TUNNEL_PATIENCE_MS = 250,
    TUNNEL_EARLY_MS = 5000,
    LOOK_MS = 250,       /* for a new quota or another leader */
    FETCHES_A_SECOND = 4 /* with smaller replies, the consumers of a quota take turns */
};

static uint64_t wait_ms(const struct connection *c, enum quota_kind kind) {
    const struct throttled_kind *t = &c->throttled[kind];
    return usage_wait_ms(c->caller, kind, t->turn, t->turn.end_ms);
}

/* Returns true if the client may soon give up the Produce that waits, and send it again. If that
 * one were served, too, its records would be there twice. librdkafka sends many ahead. */
static bool is_overdue(const struct connection *c) {
    const struct throttled_kind *t = &c->throttled[QUOTA_PRODUCE];
    const uint64_t limit_ms = (uint64_t)TIMEOUT_MS * (c->is_librdkafka ? 2 : 1);
    const bool may_queue = c->is_librdkafka && t->turn.rate < SOCKET_BYTES / (limit_ms / 1000);
    return c->may_duplicate && !c->newest && !c->out.size_bytes &&
           c->now_ms >= (may_queue ? c->backlog_ms : t->since_ms) + limit_ms;
}

static bool awaits_turn(struct connection *c, enum quota_kind kind) {
    struct throttled_kind *t = &c->throttled[kind];
    if (!t->has_begun && !t->turn.rate) {
        t->turn = usage_peek(c->caller, kind);
        if (kind == QUOTA_PRODUCE)
            t->turn.end_ms = min_u64(t->turn.end_ms, c->now_ms + PATIENCE_MS);
        t->counted_ms = t->turn.end_ms ? c->now_ms : 0;
    }
    uint64_t left_ms = c->closing_ms ? 0 : wait_ms(c, kind);
    if (!left_ms) return false;
    if (!t->since_ms) t->since_ms = c->now_ms;
    if (kind == QUOTA_CONSUME
            ? c->now_ms >= t->since_ms + (c->tunnel ? TUNNEL_PATIENCE_MS : PATIENCE_MS)
            : !replica_topics(c->port->s->replica).leads)
        return false;
    if (kind == QUOTA_PRODUCE && !c->backlog_ms) c->backlog_ms = c->now_ms;
    if (kind == QUOTA_PRODUCE && is_overdue(c))
        connection_drop(c, "a quota would hold its requests until they time out, and their retries "
                           "would be duplicates: enable idempotence, or raise the quota");
    c->held_ms = c->now_ms + min_u64(left_ms, LOOK_MS);
    return true;
}

static void resume(struct share_waiter *waiter) {
    struct connection *c =
        (struct connection *)(void *)((char *)waiter - offsetof(struct connection, share_waiter));
    c->share_state = SHARE_GRANTED;
    connection_wake(c);
}

static bool awaits_share(struct connection *c) {
    struct shares *shares = usage_shares(c->port->s);
    const size_t size_bytes = (size_t)kafka_get(c->size, sizeof c->size);
    if (c->share_state == SHARE_NEEDED && shares_admit(shares, c->caller.share, size_bytes))
        c->share_state = SHARE_GRANTED;
    if (c->share_state == SHARE_NEEDED) {
        c->share_state = SHARE_AWAITED;
        c->share_waiter.resume = resume;
        shares_wait(shares, c->caller.share, &c->share_waiter, size_bytes);
    }
    if (c->share_state == SHARE_GRANTED) return false;
    c->held_ms = c->now_ms + LOOK_MS;
    return true;
}

bool quotas_hold(struct connection *c, enum quota_kind kind) {
    return kind != QUOTA_KINDS &&
           (awaits_turn(c, kind) || (kind == QUOTA_PRODUCE && awaits_share(c)));
}

void quotas_forget(struct connection *c) {
    shares_forget(usage_shares(c->port->s), &c->share_waiter);
    c->share_waiter.resume = NULL;
    c->share_state = SHARE_NEEDED;
}

/* Java waits by itself, so the time counts also while no request waits. */
uint64_t quotas_count_wait(struct connection *c) {
    uint64_t look_ms = UINT64_MAX;
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
        struct throttled_kind *t = &c->throttled[kind];
        if (!t->counted_ms) continue;
        const uint64_t until_ms = max_u64(min_u64(c->now_ms, t->turn.end_ms), t->counted_ms);
        usage_add(c->caller, USAGE_THROTTLED_MS + kind, until_ms - t->counted_ms);
        t->counted_ms = wait_ms(c, kind) ? until_ms : 0;
        if (t->counted_ms) look_ms = c->now_ms + LOOK_MS;
    }
    return look_ms;
}

static void charge(struct connection *c, enum quota_kind kind, size_t size_bytes) {
    struct throttled_kind *t = &c->throttled[kind];
    (void)quotas_count_wait(c);
    t->turn = usage_charge(c->caller, kind, size_bytes);
    t->counted_ms = t->turn.end_ms ? c->now_ms : 0;
}

void quotas_identify(struct connection *c) {
    enum { CLIENT_ID_AT = 10 }; /* after the key, the version, the number and its own size */
    if (c->tunnel || c->frame.size_bytes < CLIENT_ID_AT || connection_review(c, &(replog_error){0}))
        return;
    const int64_t n = kafka_get(c->frame.data + CLIENT_ID_AT - 2, 2);
    const struct slice id = {c->frame.data + CLIENT_ID_AT,
                             n > 0 ? min_u64((uint64_t)n, c->frame.size_bytes - CLIENT_ID_AT) : 0};
    if (c->caller_version == c->client.version && usage_has_client(c->caller, id)) return;
    quotas_forget(c);
    usage_close(&c->caller);
    c->caller = access_open_client(c->port->s, &c->client, id);
    c->caller_version = c->client.version;
}

void quotas_begin(struct request *r) {
    struct connection *c = r->c;
    const enum quota_kind kind = quotas_kind_of(r->api);
    quotas_forget(c);
    if (kind == QUOTA_KINDS) {
        if (!c->tunnel) usage_add(c->caller, USAGE_OTHER_REQUESTS, 1);
        return;
    }
    r->is_throttled = kind == QUOTA_CONSUME && wait_ms(c, kind) > (c->tunnel ? TUNNEL_EARLY_MS : 0);
    c->throttled[kind].has_begun = true;
    if (kind == QUOTA_PRODUCE && !c->throttled[kind].since_ms) c->backlog_ms = 0;
    c->throttled[kind].since_ms = 0;
    if (kind != QUOTA_PRODUCE) return;
    r->caller = usage_copy(c->caller);
    c->flow.n_parked = c->caller.share ? &c->caller.share->n_parked : NULL;
    if (replica_topics(r->s->replica).leads) charge(c, kind, r->frame.size_bytes);
}

size_t quotas_fetch_bytes(const struct request *r) {
    const uint64_t rate = r->c->throttled[QUOTA_CONSUME].turn.rate;
    return r->is_throttled ? 0 : rate ? rate / FETCHES_A_SECOND + 1 : SIZE_MAX;
}

void quotas_count_fetch(struct request *r, size_t size_bytes) {
    if (r->is_throttled)
        usage_add(r->c->caller, USAGE_REQUESTS + QUOTA_CONSUME, 1);
    else
        charge(r->c, QUOTA_CONSUME, size_bytes);
}

int64_t quotas_throttle_ms(const struct request *r) {
    return (int64_t)wait_ms(r->c, quotas_kind_of(r->api));
}
