#include "replica/peer/inspect.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/self_test.h"
#include "replica/cold/archive_link.h"
#include "replica/upkeep.h"

/* ---- This member's report */

static const char *state_text(const struct replica *r, const struct replica_view *v) {
    if (v->has_diverged) return "diverged";
    if (replica_is_damaged(r)) return "damaged";
    if (v->role == RAFT_LEADER) return "leader";
    if (v->leader_refuses) return "refused";
    if (v->is_seeding) return "seeding";
    return v->role == RAFT_FOLLOWER ? "follower" : "candidate";
}

static const char *problem_text(const struct replica *r, const struct replica_view *v) {
    enum ailment a = replica_lacks(r, NEED_HEALTH);
    if (a == AILMENT_STOPPING || a == AILMENT_SEEDING) a = AILMENT_NONE; /* they are no problems */
    if (v->space_low && (a == AILMENT_NONE || fitness_is_stall(a))) return INSPECT_DISK_FULL;
    if (a != AILMENT_NONE)
        return fitness_is_refusal(a) && v->refused[0] ? v->refused : fitness_text(a);
    if (v->store_lag_ms >= CORE_STORE_LAGS_MS) return INSPECT_STORE_LAGS;
    if (atomic_load(&replica_stats(r)->has_invalid_access_file)) return INSPECT_ACCESS_INVALID;
    return atomic_load(&replica_stats(r)->has_undecodable_batch) ? INSPECT_UNDECODABLE : "";
}

static uint32_t copy_buckets(const struct stats_histogram *histogram, uint64_t *buckets) {
    _Static_assert((int)STATS_BUCKETS <= (int)STATUS_MAX_BUCKETS, "room for all buckets");
    for (unsigned i = 0; i < STATS_BUCKETS; i++) buckets[i] = stats_get(&histogram->buckets[i]);
    return STATS_BUCKETS;
}

static void fill_figures(const struct replica *r, const struct replica_view *v,
                         replog_member_figures *f) {
    const struct replica_stats *stats = replica_stats(r);
    f->disk_total_bytes = stats_get(&stats->disk_total_bytes);
    f->disk_free_bytes = stats_get(&stats->disk_free_bytes);
    /* The same limits as those of the alert in deploy/prometheus. */
    uint64_t kept = 2 * stats_get(&stats->disk_reserve_bytes) + stats_get(&stats->store_room_bytes);
    bool is_low = f->disk_total_bytes &&
                  (f->disk_free_bytes < kept || f->disk_free_bytes < f->disk_total_bytes / 20);
    (void)snprintf(f->disk, sizeof f->disk, "%s", v->space_low ? "full" : is_low ? "low" : "ok");
    (void)snprintf(f->version, sizeof f->version, "%s", REPLOG_VERSION);
    f->certificate_expires_s = stats_get(&stats->certificate_expires_s);
    f->appended_bytes = v->bytes_appended;
    f->n_append_buckets = copy_buckets(&stats->append, f->append_buckets);
    f->n_sync_buckets = copy_buckets(&stats->sync, f->sync_buckets);
}

uint64_t inspect_round_trip_us(struct replica *r, uint64_t incarnation) {
    struct rpc_channel *channel = replica_channel(r, incarnation);
    return channel ? rpc_channel_round_trip_us(channel) : 0;
}

static void fill_place(struct replica *r, const struct replica_view *v,
                       struct member_report *report) {
    report->priority = v->priority;
    for (unsigned i = 0; i < v->n_peers; i++) {
        if (v->peers[i].incarnation == report->incarnation)
            report->standby_lag = replica_standby_lag(v, i);
        uint64_t us = inspect_round_trip_us(r, v->peers[i].incarnation);
        if (!us) continue;
        report->reached[report->n_reached] = v->peers[i].incarnation;
        report->round_trips_us[report->n_reached++] = us;
    }
}

replog_holder inspect_holder(const struct replica_holder *h) {
    replog_holder out = {
        .id = h->id, .checkpoint_seq = h->checkpoint_seq, .held_bytes = h->held_bytes};
    (void)snprintf(out.reader, sizeof out.reader, "%s", holder_reader_name(h->kind));
    return out;
}

void inspect_self(struct replica *r, struct member_report *report) {
    struct replica_view v;
    replica_view(r, &v);
    struct wal_identity identity = wal_identity(replica_log(r));
    *report = (struct member_report){.id = v.self,
                                     .term = v.term,
                                     .leader = v.leader,
                                     .first_seq = v.first_seq,
                                     .last_seq = v.last_seq,
                                     .durable_seq = v.durable_seq,
                                     .commit_seq = v.commit_seq,
                                     .applied_seq = v.applied_seq,
                                     .checkpoint_seq = v.checkpoint_seq,
                                     .log_bytes = wal_size_bytes(replica_log(r)),
                                     .safe_seq = v.safe_seq,
                                     .drop_upto = v.drop_upto,
                                     .cluster_id = identity.cluster_id,
                                     .incarnation = identity.incarnation,
                                     .config_seq = v.config_seq,
                                     .is_lagging = !v.is_current || v.is_behind,
                                     .is_seeding = v.is_seeding};
    report->cannot_open_kafka = replica_stats(r)->cannot_open_kafka;
    report->adopted_seq = wal_adopted_seq(replica_log(r));
    report->default_first_seq = replica_default_bounds(r).first_seq;
    if (v.is_seeding) report->seeded_bytes = replica_seeded_bytes(r, &report->seeding_bytes);
    struct replica_waiting waiting[REPLICA_MAX_WAITING];
    report->n_waiting = replica_waiting(r, waiting);
    for (uint32_t i = 0; i < report->n_waiting; i++) {
        replog_waiting *w = &report->waiting[i];
        w->id = waiting[i].id;
        w->incarnation = waiting[i].incarnation;
        (void)snprintf(w->address, sizeof w->address, "%s", waiting[i].address);
    }
    (void)snprintf(report->state, sizeof report->state, "%s", state_text(r, &v));
    (void)snprintf(report->problem, sizeof report->problem, "%s", problem_text(r, &v));
    (void)replica_client_address(r, v.self, report->client_address, sizeof report->client_address);
    fill_figures(r, &v, &report->figures);
    fill_place(r, &v, report);
    upkeep_collect(r, &report->upkeep);
    struct archive_status archive;
    archive_link_status(replica_archive(r), &archive);
    report->archive = archive.figures;
    if (v.role != RAFT_LEADER) return;
    report->time = v.time;
    for (unsigned i = 0; i < v.n_peers; i++) {
        const struct replica_member *p = &v.peers[i];
        report->views[report->n_views++] =
            (struct member_view){p->id,
                                 p->match_seq,
                                 p->checkpoint_seq,
                                 p->applied_seq,
                                 p->lag_bytes,
                                 p->incarnation,
                                 p->silence_ms == UINT64_MAX ? 0 : p->silence_ms,
                                 !p->online,
                                 p->clock,
                                 replica_standby_lag(&v, i)};
    }
    for (const struct replica_holder *h = v.held_by; h < v.held_by + v.n_held_by; h++) {
        if (h->kind == HOLDER_MEMBER)
            report->held_by[report->n_held_by++] = h->id;
        else
            report->readers[report->n_readers++] = inspect_holder(h);
    }
}

void inspect_events(struct replica *r, struct member_report *report) {
    const struct logger *log = replica_logger(r);
    report->n_events = log ? logger_recent(log, report->events) : 0;
}

void inspect_chain(struct replica *r, uint64_t seq, struct member_report *report) {
    struct wal_pos pos;
    if (seq == 0 || wal_pos_at(replica_log(r), seq, &pos, NULL) != REPLOG_OK || pos.seq != seq)
        return;
    report->chain_seq = seq;
    report->chain = pos.chain;
}

/* Waits for the archive, if the member has one. */
static void inspect_archive(struct replica *r, const struct inspect_request *request,
                            struct member_report *report) {
    struct objects *objects = archive_link_objects(replica_archive(r));
    replog_error err = {.text = ARCHIVE_NOT_SET};
    bool has_read = objects && !archive_check_marker(objects, report->cluster_id,
                                                     request->archive_marker, &err);
    if (has_read && request->sample.object.id)
        has_read = !self_test_read(objects, report->cluster_id, &request->sample, &err);
    if (has_read)
        report->archive_marker = request->archive_marker;
    else
        (void)snprintf(report->archive_error, sizeof report->archive_error, "%.399s", err.text);
}

/* ---- The method Peer.Inspect */

struct inspect {
    struct task task; /* must be the first member */
    struct replica *replica;
    struct rpc_call *call;
    struct inspect_request request;
};

static void inspect_send(struct rpc_call *call, const struct member_report *report) {
    struct buffer out = {0};
    inspect_encode_reply(&out, report);
    if (out.failed) {
        rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    } else {
        (void)rpc_send(call, &(struct rpc_piece){out.data, out.size_bytes, NULL}, 1);
        rpc_finish(call, REPLOG_OK, NULL);
    }
    buffer_free(&out);
}

static void inspect_run(struct task *task) {
    struct inspect *i = (struct inspect *)(void *)task;
    struct member_report report;
    inspect_self(i->replica, &report);
    inspect_chain(i->replica, i->request.chain_seq, &report);
    if (i->request.archive_marker) inspect_archive(i->replica, &i->request, &report);
    if (i->request.with_events) inspect_events(i->replica, &report);
    inspect_send(i->call, &report);
    rpc_call_unref(i->call);
    free(i);
}

static void inspect_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct replica *replica = rpc_call_user(call);
    struct inspect_request request;
    if (!inspect_decode_request(bytes, size_bytes, &request)) {
        rpc_finish(call, REPLOG_INVALID_ARGUMENT, "malformed inspect request");
        return;
    }
    if (request.chain_seq == 0 && !request.archive_marker) { /* nothing has to be read */
        struct member_report report;
        inspect_self(replica, &report);
        if (request.with_events) inspect_events(replica, &report);
        inspect_send(call, &report);
        return;
    }
    struct inspect *i = malloc(sizeof *i);
    if (i) {
        *i = (struct inspect){.task.run = inspect_run,
                              .replica = replica,
                              .call = rpc_call_ref(call),
                              .request = request};
        bool uses_archive =
            request.archive_marker && archive_link_objects(replica_archive(replica));
        if (read_workers_offer(
                replica_read_workers(replica, uses_archive ? READ_ARCHIVE : READ_KEYS), &i->task))
            return;
        rpc_call_unref(i->call);
        free(i);
    }
    rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "too many reads are waiting on this member");
}

const struct rpc_handlers inspect_handlers = {.message = inspect_message};

/* ---- Requesting the report of another member */

static void ask_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct inspect_call *ask = rpc_call_user(call);
    ask->answered = inspect_decode_reply(bytes, size_bytes, &ask->report);
}

static void ask_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)status; /* the status is ignored: a member without a reply is reported as unreachable */
    (void)text;
    struct inspect_call *ask = rpc_call_user(call);
    ask->done(ask, ask->answered ? &ask->report : NULL);
}

static const struct rpc_handlers ask_handlers = {.message = ask_message, .closed = ask_closed};

enum { MAX_TRIP_MS = 1000 };

/* Returns the size of the store that this member receives, or of the log that it has to send. */
static uint64_t backlog_bytes(struct replica *r, uint64_t incarnation) {
    struct replica_view v;
    replica_view(r, &v);
    if (v.is_seeding) {
        uint64_t total_bytes, done_bytes = replica_seeded_bytes(r, &total_bytes);
        return total_bytes > done_bytes ? total_bytes : done_bytes;
    }
    for (unsigned i = 0; i < v.n_peers; i++)
        if (v.peers[i].incarnation == incarnation) return v.peers[i].lag_bytes;
    return 0;
}

bool inspect_member(struct replica *r, uint64_t incarnation, struct inspect_request question,
                    uint32_t timeout_ms, struct inspect_call *ask) {
    /* The second connection bypasses a backlog, but it may have to be established first. */
    struct rpc_channel *channel = backlog_bytes(r, incarnation) < INSPECT_BACKLOG_BYTES
                                      ? replica_channel(r, incarnation)
                                      : replica_forward_channel(r, incarnation, FORWARD_CALLS);
    if (!channel) return false;
    ask->answered = false;
    uint64_t trip_ms = inspect_round_trip_us(r, incarnation) / 1000;
    timeout_ms += 2 * (uint32_t)(trip_ms < MAX_TRIP_MS ? trip_ms : MAX_TRIP_MS);
    struct rpc_call *call =
        rpc_start(channel, "/replog.v1.Peer/Inspect", timeout_ms, &ask_handlers, ask);
    if (!call) return false;
    struct buffer request = {0};
    inspect_encode_request(&request, question);
    (void)rpc_send(call, &(struct rpc_piece){request.data, request.size_bytes, NULL}, 1);
    buffer_free(&request);
    rpc_end(call);
    rpc_call_unref(call);
    return true;
}
