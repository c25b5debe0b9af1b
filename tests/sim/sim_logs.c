#include "sim_logs.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "core/retention/compactor.h"
#include "kafka/settings.h"
#include "sim_impl.h"
#include "sim_oracle_timers.h"
#include "wal/wal.h"
#include "wire/logs.h"
#include "wire/unary.h"

enum {
    MOST_TIMEOUT_MS = 2000,
    LOOK_US = 100000,
    /* From the last call until all has gone that should: scans and backups hold the log for 13 s,
     * and the leader flushes the stores for retention every 5 s. */
    SETTLES_US = 30000000,
    SPARED_SEGMENTS = 4,
    FILL_APPENDS = 150,
    FILL_BYTES = 15000
};

/* ---- Threads */

uint64_t sim_tenant_pick(struct sim_tenant *t, uint64_t low, uint64_t high) {
    return rng_between(&t->rng, low, high);
}

bool sim_tenant_one_in(struct sim_tenant *t, uint64_t n) {
    return sim_tenant_pick(t, 1, n) == 1;
}

replog_client *sim_tenant_open(struct sim_tenant *t, const replog_client_options *options) {
    replog_client *client;
    char list[200];
    int n = 0;
    for (uint64_t id = 1; id <= sim_n_nodes(t->sim); id++)
        n += snprintf(list + n, sizeof list - (size_t)n, "%s%s", n ? "," : "",
                      sim_rpc_client_address(id));
    CHECK(!replog_client_open(list, options, &client, NULL));
    if (t->sim->has_large) replog_client_take_large(client);
    t->n_sessions++;
    return client;
}

void sim_tenant_begin(struct sim_tenant *t, const char *path) {
    uint64_t member = t->caller.member;
    if (!member || t->caller.status == REPLOG_UNAVAILABLE || sim_tenant_one_in(t, 3))
        member = sim_tenant_pick(t, 1, sim_n_nodes(t->sim));
    uint64_t most_ms = sim_tenant_one_in(t, 4) ? MOST_TIMEOUT_MS : 400;
    sim_call_begin(&t->caller, member, path, (uint32_t)sim_tenant_pick(t, 20, most_ms));
}

replog_status sim_tenant_call(struct sim_tenant *t, const char *path, struct buffer *request,
                              unsigned log) {
    sim_tenant_begin(t, path);
    sim_call_send(&t->caller, request, sim_log_name(log));
    sim_call_wait(&t->caller, SIZE_MAX);
    return sim_call_finish(&t->caller);
}

void sim_tenant_init(struct sim_tenant *t, struct sim_client *c) {
    *t = (struct sim_tenant){
        .client = c, .sim = c->sim, .rng = rng_next(&c->rng), .number = c->n_tasks};
    sim_caller_init(&t->caller, c->sim, c->process.who);
}

static void work(void *arg) {
    struct sim_tenant *t = arg;
    while (sim_client_goes_on(t->client)) {
        t->step(t);
        sim_thread_sleep(sim_tenant_pick(t, 1000, t->pause_us));
    }
    t->client->n_tasks--;
    sim_caller_free(&t->caller);
    free(t);
}

void sim_tenant_start(struct sim_client *c, void (*step)(struct sim_tenant *t), uint64_t pause_us) {
    struct sim_tenant *t = malloc(sizeof *t);
    CHECK(t);
    c->n_tasks++;
    sim_tenant_init(t, c);
    t->step = step;
    t->scans = sim_tenant_one_in(t, 4);
    t->pause_us = rng_between(&c->rng, pause_us / 4, pause_us);
    sim_thread_start(&c->process, work, t);
}

/* ---- Managing logs */

static void permit_txns(struct sim_tenant *t, unsigned log, uint64_t id) {
    uint8_t list[GIVEN_MAX_BYTES];
    const struct given given = {.texts[SETTING_TXNS] = slice_of_text("true")};
    struct buffer request = {0};
    change_log_encode_request(
        &request,
        &(struct log_record){.change = LOG_SET, .id = id, .given = given_encode(&given, 0, list)},
        false);
    (void)sim_tenant_call(t, SIM_LOGS("SetLog"), &request, log);
}

static void change(struct sim_tenant *t, unsigned log, enum log_change what) {
    struct log_record r = {.change = what};
    struct buffer request = {0};
    bool is_created;
    uint64_t floor = sim_oracle_log_end(t->sim);
    if (sim_tenant_one_in(t, 2)) r.retain_bytes = sim_tenant_pick(t, 1000, 150000);
    if (sim_tenant_one_in(t, 3))
        r.retain_ms =
            sim_tenant_one_in(t, 2) ? sim_tenant_pick(t, 300, 4000) : SIM_LONG_RETENTION_MS;
    if (what == LOG_CREATE && sim_tenant_one_in(t, 3)) r.flags = LOG_NO_KV;
    if (what == LOG_CREATE && t->sim->has_txns && log == 1)
        r.flags = t->sim->options.seed % 4 == 3 ? 0 : LOG_NO_KV;
    if (what == LOG_SET) r.flags = (unsigned)sim_tenant_pick(t, 1, 3) * LOG_SETS_MS;
    if (what == LOG_CREATE && t->sim->has_extras && sim_tenant_one_in(t, 3)) {
        r.mark.records = sim_tenant_pick(t, 1, sim_tenant_one_in(t, 2) ? 200 : UINT64_C(1) << 61);
    }
    /* That log may change to compaction, whose oracle has a byte for each offset from 0 on. */
    if (t->sim->has_new_policy && log == SIM_N_LOGS) r.mark.records = 0;
    if (t->sim->has_compression && !sim_tenant_one_in(t, 4)) {
        static const enum topic_compression kinds[] = {TOPIC_LZ4, TOPIC_ZSTD, TOPIC_AS_SENT};
        log_record_set_topic(&r, TOPIC_COMPRESSION, kinds[sim_tenant_pick(t, 0, 2)]);
    }
    change_log_encode_request(&request, &r, false);
    if (what == LOG_CREATE) sim_oracle_create_asked(t->sim);
    const char *path = what == LOG_CREATE ? SIM_LOGS("CreateLog") : SIM_LOGS("SetLog");
    if (sim_tenant_call(t, path, &request, log) != REPLOG_OK) {
        (void)sim_oracle_log_error(t->sim, log, floor, t->caller.status, t->caller.text);
        return;
    }
    const struct blob *reply = t->caller.replies[0];
    struct listed_log listed;
    CHECK(change_log_decode_reply(reply->data, reply->size_bytes, &listed, &is_created));
    sim_oracle_log_described(t->sim, log, floor, &listed.info);
    if (is_created) sim_oracle_log_created(t->sim, listed.info.id, r.mark.records);
    if (t->sim->has_txns && !listed.info.settings.no_kv) permit_txns(t, log, listed.info.id);
}

/* Some requests are late retries, and name an earlier log. */
static void delete_log(struct sim_tenant *t, unsigned log, const struct sim_log *now) {
    bool is_late = now->earlier_id && sim_tenant_one_in(t, 3), is_forced = sim_tenant_one_in(t, 2);
    struct log_record r = {.change = LOG_DELETE, .id = is_late ? now->earlier_id : now->id};
    struct buffer request = {0};
    change_log_encode_request(&request, &r, is_forced);
    sim_oracle_delete_asked(t->sim, r.id, is_forced);
    if (!sim_tenant_call(t, SIM_LOGS("DeleteLog"), &request, log) && sim_tenant_one_in(t, 2))
        change(t, log, LOG_CREATE);
}

static void truncate_log(struct sim_tenant *t, unsigned log, const struct sim_log *now) {
    struct buffer request = {0};
    uint64_t floor = sim_oracle_log_end(t->sim);
    truncate_encode_request(&request, sim_tenant_pick(t, now->id, floor));
    replog_status status = sim_tenant_call(t, SIM_LOGS("Truncate"), &request, log);
    (void)sim_oracle_log_error(t->sim, log, floor, status, t->caller.text);
}

static void list_logs(struct sim_tenant *t) {
    struct buffer request = {0};
    uint64_t floor = sim_oracle_log_end(t->sim);
    if (sim_tenant_call(t, SIM_LOGS("ListLogs"), &request, 0) != REPLOG_OK) return;
    struct pb_reader at = pb_read(t->caller.replies[0]->data, t->caller.replies[0]->size_bytes);
    struct listed_log listed;
    const replog_log_info *info = &listed.info;
    bool has_more, has_next = list_logs_decode(&at, &listed, &has_more);
    if (has_next && strcmp(info->name, sim_log_name(SIM_GROUP_LOG)) == 0)
        has_next = list_logs_decode(&at, &listed, &has_more);
    for (unsigned log = 1; log <= SIM_N_LOGS; log++) {
        bool is_listed = has_next && strcmp(info->name, sim_log_name(log)) == 0;
        sim_oracle_log_described(t->sim, log, floor, is_listed ? info : NULL);
        if (!is_listed) continue;
        sim_oracle_timers_counted(t->sim, log, floor, listed.timers.n, listed.timers.bytes);
        has_next = list_logs_decode(&at, &listed, &has_more);
    }
    if (has_next) sim_fail(t->sim, "[log-info] ListLogs returns '%s' out of order", info->name);
}

static void manage(struct sim_tenant *t) {
    unsigned log = (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
    const struct sim_log now = sim_oracle_log(t->sim, log);
    uint64_t kind = sim_tenant_pick(t, 0, 9);
    if (t->sim->has_compaction && log == SIM_N_LOGS && (!now.id || !sim_tenant_one_in(t, 5)))
        return;
    if (!now.id || kind == 0)
        change(t, log, LOG_CREATE);
    else if (kind <= 2)
        change(t, log, LOG_SET);
    else if (kind <= 4)
        truncate_log(t, log, &now);
    else if (kind <= 6 && log > 1) /* one log grows old */
        delete_log(t, log, &now);
    else
        list_logs(t);
}

/* ---- The end of a run */

bool sim_logs_must_settle(const struct sim *sim) {
    return !sim->must_go_on && sim_n_destroyed(sim) == 0 && !sim_has_lost(sim);
}

/* Returns a member whose WAL is mostly full of named logs, or 0. */
static uint64_t find_long_wal(struct sim *sim) {
    for (uint64_t id = 1; id <= sim_n_nodes(sim); id++) {
        const struct wal *wal = sim_node_running(sim, id) ? sim_node_wal(sim, id) : NULL;
        if (!wal) continue;
        struct wal_shares s = wal_shares(wal, 0, UINT64_MAX);
        uint64_t half_bytes = (s.own_bytes + s.named_bytes + s.carried_bytes) / 2;
        if (sim_oracle_named_bytes(sim, wal_base(wal).seq) >
            half_bytes + SPARED_SEGMENTS * (uint64_t)sim->segment_bytes)
            return id;
    }
    return 0;
}

void sim_logs_put_off_end(struct sim *sim, uint64_t us) {
    if (sim->end_us < sim->now_us + us + LOOK_US) sim->end_us = sim->now_us + us + LOOK_US;
}

/* Fills a WAL with one named log, when no other client truncates it any more. */
static void fill_wal(struct sim_tenant *t) {
    if (!sim_oracle_log(t->sim, 1).id) return;
    for (unsigned i = 0; i < FILL_APPENDS && sim_logs_must_settle(t->sim); i++) {
        sim_logs_put_off_end(t->sim, (uint64_t)MOST_TIMEOUT_MS * 1000);
        if (sim_logs_append_one(t, 1, FILL_BYTES) && find_long_wal(t->sim)) return;
    }
}

/* Waits until the logs and the WALs are as short as they should be. */
static void verify_retention(struct sim *sim) {
    uint64_t until_us = sim->now_us + SETTLES_US, least_bytes = UINT64_MAX, laps = 0;
    while (sim_logs_must_settle(sim) && (sim_oracle_untrimmed_log(sim) || find_long_wal(sim))) {
        uint64_t id = find_long_wal(sim);
        uint64_t bytes = id ? sim_oracle_named_bytes(sim, wal_base(sim_node_wal(sim, id)).seq) : 0;
        if (id && bytes < least_bytes) { /* a long WAL takes longer */
            until_us = max_u64(until_us, sim->now_us + SETTLES_US);
            least_bytes = bytes;
        }
        /* A tiny table needs many laps, and their bytes put off the next pass. */
        uint64_t rest_us = 1000 * sim_counters(sim)->keep_bytes / COMPACTOR_BYTES_PER_MS;
        if (sim_counters(sim)->laps > laps) until_us = sim->now_us + rest_us + SETTLES_US;
        laps = sim_counters(sim)->laps;
        bool is_late = sim->now_us > until_us;
        if (is_late && sim_oracle_untrimmed_log(sim))
            sim_fail(sim, "[retention] the faults have ended, but log '%s' is not trimmed",
                     sim_oracle_untrimmed_log(sim));
        if (is_late)
            sim_fail(sim,
                     "[retention] the faults have ended, but named logs fill the WAL of member "
                     "%" PRIu64,
                     id);
        sim_logs_put_off_end(sim, LOOK_US);
        sim_thread_sleep(LOOK_US);
    }
}

void sim_logs_main(void *arg) {
    struct sim_client *c = arg;
    struct sim *sim = c->sim;
    c->doing = "using named logs";
    /* The first log may need all members, which is more likely before the faults. */
    if (rng_between(&c->rng, 1, 4) == 1)
        sim_thread_sleep(rng_between(&c->rng, 0, sim->quiet_us - sim->now_us));
    sim_tenant_start(c, manage, 400000);
    sim_tenant_start(c, sim_logs_append, 400000);
    sim_tenant_start(c, sim_logs_append, 400000);
    sim_tenant_start(c, sim_logs_read, 200000);
    sim_tenant_start(c, sim_logs_consume, 400000);
    if (sim->has_txns) sim_tenant_start(c, sim_logs_read_view, 100000);
    if (sim->has_large) sim_tenant_start(c, sim_logs_append_large, 1500000);
    if (sim->has_bulk) sim_tenant_start(c, sim_logs_produce, 400000);
    sim_thread_sleep(sim->healed_us - sim->now_us);
    struct sim_tenant t;
    sim_tenant_init(&t, c);
    if (sim_logs_must_settle(sim)) sim_logs_verify_follow(&t, 1);
    while (c->n_tasks > 0) sim_thread_sleep(LOOK_US);
    if (!sim->has_txns) fill_wal(&t);
    sim_caller_free(&t.caller);
    verify_retention(sim);
    c->finished = true;
}
