/* sim_kafka_shares.c: consumers of a share group, in the lasting topic. The group begins with the
 * earliest record, and no record reaches its limit of deliveries. */
#include <inttypes.h>
#include <stdio.h>

#include "core/jobs/job_shares.h"
#include "kafka/setting_rows.h"
#include "kafka/topic_id.h"
#include "sim_impl.h"
#include "sim_kafka.h"

enum { SURELY_LOCKED_US = 400000, MOST_HELD = 64, MOST_SESSIONS = 4096, MOST_RECORDS = 1 << 17 };
#define GROUP "shared"

/* What the consumers of the run know together. */
static struct ledger {
    bool is_configured, is_ordered;
    unsigned n_sessions;
    uint64_t
        alive_us[MOST_SESSIONS]; /* a request of the session was sent then, and has succeeded */
    struct entry {
        uint64_t accepted_us; /* when its acceptance was confirmed; 0: never */
        uint64_t asked_us;    /* when its holder has asked for it */
        unsigned holder;      /* a session that has not acknowledged it; 0: none */
        bool may_be_finished;
    } entries[MOST_RECORDS];
    struct conflict {
        unsigned sessions[2];
        uint64_t time_us;
        int64_t offset;
    } conflicts[MOST_SESSIONS];
    size_t n_conflicts;
} ledger;

struct sharer {
    struct sim_kafka k;
    char id[16];
    unsigned session;
    int64_t epoch; /* of its next request */
    bool accepts_all;
    struct kafka_acknowledgement held[MOST_HELD]; /* ascending */
    struct kafka_int8 types[MOST_HELD];
    size_t n_held;
};

/* ---- The rules */

/* The topic may begin at any offset, and gets fewer than MOST_RECORDS. */
static struct entry *entry_of(int64_t offset) {
    return &ledger.entries[offset % MOST_RECORDS];
}

/* Two sessions that have outlived a conflict have both held its record. */
static void note_alive(struct sharer *s, uint64_t sent_us) {
    ledger.alive_us[s->session] = sent_us;
    for (const struct conflict *c = ledger.conflicts; c < ledger.conflicts + ledger.n_conflicts;
         c++)
        if (min_u64(ledger.alive_us[c->sessions[0]], ledger.alive_us[c->sessions[1]]) >=
                c->time_us &&
            !sim_has_lost(s->k.t->sim))
            sim_fail(s->k.t->sim, "[share-held] two consumers have held offset %" PRId64,
                     c->offset);
}

static void note_delivery(struct sharer *s, int64_t offset, uint64_t sent_us) {
    struct sim *sim = s->k.t->sim;
    struct entry *e = entry_of(offset);
    if (e->accepted_us && e->accepted_us < sent_us && !sim_has_lost(sim))
        sim_fail(sim, "[share-accepted] offset %" PRId64 " is delivered after its acceptance",
                 offset);
    if (e->holder && sim->now_us < min_u64(e->asked_us, sent_us) + SURELY_LOCKED_US &&
        ledger.n_conflicts < MOST_SESSIONS)
        ledger.conflicts[ledger.n_conflicts++] =
            (struct conflict){{e->holder, s->session}, sim->now_us, offset};
    e->holder = s->session;
    e->asked_us = sent_us;
}

/* ---- Requests */

static bool configure(struct sim_kafka *k) {
    struct kafka_alterable_config edits[] = {
        {slice_of_text("share.auto.offset.reset"), 0, slice_of_text("earliest")},
        {slice_of_text("share.record.lock.duration.ms"), 0, slice_of_text("1000")},
        {slice_of_text("share.delivery.count.limit"), 0, slice_of_text("100")},
        {slice_of_text("replog.share.ordered"), 0,
         slice_of_text(ledger.is_ordered ? "true" : "false")},
        {slice_of_text("replog.share.backoff.ms"), 0, slice_of_text("0,50")}};
    struct kafka_alterable_resource group = {TYPE_GROUP, slice_of_text(GROUP), {edits, 5}};
    if (ledger.is_configured) return true;
    const struct kafka_incremental_alter_configs_reply *reply =
        sim_kafka_call(k, "IncrementalAlterConfigs",
                       &(struct kafka_incremental_alter_configs_request){.resources = {&group, 1}});
    return ledger.is_configured |= reply && !reply->responses.items->error_code;
}

static void hold(struct sharer *s, const struct kafka_acquired_partition *p, uint64_t sent_us) {
    s->n_held = 0;
    for (size_t i = 0; i < p->acquired_records.n; i++) {
        const struct kafka_acquired_records *a = &p->acquired_records.items[i];
        if (sim_kafka_offset_after(p->records, 0) <= a->last_offset)
            sim_fail(s->k.t->sim, "[share-lost] offset %" PRId64 " is not sent", a->last_offset);
        for (int64_t offset = a->first_offset; offset <= a->last_offset; offset++) {
            note_delivery(s, offset, sent_us);
            s->held[s->n_held] =
                (struct kafka_acknowledgement){offset, offset, {&s->types[s->n_held], 1}};
            s->n_held++;
        }
    }
}

/* Decides about the records of the last reply. */
static void decide(struct sharer *s) {
    for (size_t i = 0; i < s->n_held; i++) {
        struct entry *e = entry_of(s->held[i].first_offset);
        const uint64_t dice = s->accepts_all ? 9 : sim_tenant_pick(s->k.t, 0, 9);
        s->types[i].value = dice == 0 ? SHARE_REJECT : dice < 3 ? SHARE_RELEASE : SHARE_ACCEPT;
        e->may_be_finished |= s->types[i].value != SHARE_RELEASE;
        if (e->holder == s->session) e->holder = 0;
    }
}

/* Sends a ShareFetch, which acknowledges the last one unless it `only_looks`. */
static bool fetch(struct sharer *s, bool only_looks) {
    struct sim_tenant *t = s->k.t;
    const struct slice name = slice_of_text(sim_log_name(SIM_LASTING_TOPIC));
    const uint64_t sent_us = t->sim->now_us;
    if (!only_looks) decide(s);
    struct kafka_share_partition partition = {0, {s->held, only_looks ? 0 : s->n_held}};
    struct kafka_share_topic topic = {
        kafka_topic_id(name, sim_oracle_log(t->sim, SIM_LASTING_TOPIC).id), {&partition, 1}};
    const struct kafka_share_fetch_reply *reply = sim_kafka_call(
        &s->k, "ShareFetch",
        &(struct kafka_share_fetch_request){
            slice_of_text(GROUP), slice_of_text(s->id), s->epoch++, .max_wait_ms = 200,
            .max_bytes = 1 << 20, .share_acquire_mode = 1, .topics = {&topic, 1},
            .max_records = only_looks       ? 0
                           : s->accepts_all ? MOST_HELD
                                            : (int64_t)sim_tenant_pick(t, 1, 20)});
    const struct kafka_acquired_partition *p =
        reply && !reply->error_code ? reply->responses.items->partitions.items : NULL;
    sim_trace(t->sim, t->caller.who, "sharer %s with %zu records gets error %d", s->id, s->n_held,
              (int)(p       ? p->error_code
                    : reply ? reply->error_code
                            : KAFKA_TIMED_OUT));
    if (!p || p->error_code) return false;
    note_alive(s, sent_us);
    for (size_t i = 0; i < partition.acknowledgement_batches.n && !p->acknowledge_error_code; i++)
        if (s->types[i].value == SHARE_ACCEPT)
            entry_of(s->held[i].first_offset)->accepted_us = t->sim->now_us;
    if (!only_looks) hold(s, p, sent_us);
    return true;
}

/* Returns false if the session cannot begin. */
static bool begin(struct sharer *s, struct sim_tenant *t) {
    *s = (struct sharer){.session = ++ledger.n_sessions};
    (void)snprintf(s->id, sizeof s->id, "s%u", s->session);
    sim_kafka_init(&s->k, t, SIM_ADMIN);
    return s->session < MOST_SESSIONS && sim_oracle_log(t->sim, SIM_LASTING_TOPIC).id &&
           sim_kafka_find_leader(&s->k) && configure(&s->k);
}

static void share(struct sim_tenant *t) {
    struct sharer s;
    bool goes_on = begin(&s, t);
    for (uint64_t left = sim_tenant_pick(t, 2, 60);
         goes_on && left && sim_client_goes_on(t->client); left--) {
        goes_on = fetch(&s, s.n_held && sim_tenant_one_in(t, 2));
        sim_thread_sleep(sim_tenant_pick(t, 0, sim_tenant_one_in(t, 40) ? 1500000 : t->pause_us));
    }
    sim_kafka_free(&s.k);
}

void sim_kafka_start_sharers(struct sim_client *c) {
    memset(&ledger, 0, sizeof ledger);
    ledger.is_ordered = sim_fork_rng(c->sim, "shares") % 3 == 0;
    for (int i = 0; i < 2; i++) sim_tenant_start(c, share, 100000);
}

/* ---- The end of a run */

/* Returns the first unfinished record, or -1. */
static int64_t find_start(struct sim_kafka *k) {
    struct kafka_asked_share_group group = {.group_id = slice_of_text(GROUP)};
    const struct kafka_describe_share_group_offsets_reply *reply =
        sim_kafka_call(k, "DescribeShareGroupOffsets",
                       &(struct kafka_describe_share_group_offsets_request){{&group, 1}});
    if (!reply || !reply->groups.items->topics.n) return -1;
    return reply->groups.items->topics.items->partitions.items->start_offset;
}

/* Returns the first record of the topic, or -1. */
static int64_t find_earliest(struct sim_kafka *k) {
    struct kafka_list_topic topic = {slice_of_text(sim_log_name(SIM_LASTING_TOPIC)),
                                     {&(struct kafka_list_partition){.timestamp = -2}, 1}};
    const struct kafka_list_offsets_reply *reply = sim_kafka_call(
        k, "ListOffsets", &(struct kafka_list_offsets_request){.topics = {&topic, 1}});
    return reply ? reply->topics.items->partitions.items->offset : -1;
}

void sim_kafka_verify_shares(struct sim_tenant *t) {
    struct sim *sim = t->sim;
    const int64_t end = (int64_t)sim_oracle_log(sim, SIM_LASTING_TOPIC).next_offset;
    int64_t earliest = -1;
    if (!ledger.is_configured) return;
    for (int left = 20; earliest < 0 && sim_logs_must_settle(sim) && !sim_has_lost(sim); left--) {
        struct sharer s;
        sim_logs_put_off_end(sim, 10000000);
        if (!left) sim_fail(sim, "[progress] the faults have ended, but a share group is stuck");
        bool goes_on = begin(&s, t);
        s.accepts_all = true;
        while (goes_on && (goes_on = fetch(&s, false)) && s.n_held)
            sim_logs_put_off_end(sim, 5000000);
        if (goes_on && find_start(&s.k) >= end) earliest = find_earliest(&s.k);
        sim_kafka_free(&s.k);
        if (earliest < 0) sim_thread_sleep(200000);
    }
    for (int64_t offset = earliest; offset >= 0 && offset < end && !sim_has_lost(sim); offset++)
        if (!entry_of(offset)->may_be_finished)
            sim_fail(sim, "[share-lost] offset %" PRId64 " has ended without a consumer", offset);
}
