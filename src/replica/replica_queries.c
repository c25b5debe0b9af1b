/* replica_queries.c: the functions of replica.h and inside.h that read the state of a replica. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "replica/inside.h"
#include "replica/job_figures.h"
#include "replica/log_figures.h"
#include "replica/replica_impl.h"

/* ---- State */

void replica_view(struct replica *r, struct replica_view *view) {
    mutex_lock(&r->view_lock);
    *view = r->view;
    mutex_unlock(&r->view_lock);
}

bool replica_has_lost_hold(struct replica *r, uint64_t id) {
    bool is_lost = false;
    mutex_lock(&r->view_lock);
    for (unsigned i = 0; i < REPLICA_MAX_LOST_HOLDS; i++) is_lost |= r->view.lost_holds[i] == id;
    mutex_unlock(&r->view_lock);
    return is_lost;
}

uint64_t replica_time_us(struct replica *r) {
    mutex_lock(&r->view_lock);
    uint64_t time_us = r->view.time_us, then_ms = r->view.now_ms;
    mutex_unlock(&r->view_lock);
    return time_us + 1000 * (max_u64(clock_mono_ms(), then_ms) - then_ms);
}

uint64_t replica_standby_lag(const struct replica_view *view, unsigned i) {
    const uint64_t lag = view->peers[i].standby_lag;
    if (lag == 0 || (lag == 1 && view->role == RAFT_LEADER)) return lag;
    return lag + (max_u64(clock_mono_ms(), view->now_ms) - view->now_ms);
}

enum ailment replica_lacks(const struct replica *r, enum need need) {
    uint32_t ailments = atomic_load(&r->ailments);
    if (replica_is_damaged(r)) ailments |= 1u << AILMENT_DAMAGED;
    return ailments ? fitness_lack(ailments, need) : AILMENT_NONE;
}

uint64_t replica_readable_seq(const struct replica *r) {
    return atomic_load(&r->readable_seq);
}

bool replica_is_draining(const struct replica *r) {
    return atomic_load(&r->draining);
}

uint64_t replica_quorum_bytes(const struct replica *r) {
    return core_quorum_bytes(r->core);
}

struct store_lags replica_store_lags(const struct replica *r) {
    return core_store_lags(r->core);
}

const char *replica_dir(const struct replica *r, const struct disk **disk) {
    *disk = r->io->disk;
    return r->options.dir;
}

bool replica_client_address(struct replica *r, uint64_t member, char *address, size_t size) {
    mutex_lock(&r->view_lock);
    const struct config_member *m = config_find(&r->view.config, member);
    const char *text = m ? m->address : "", *own = r->options.core.client_address;
    /* If this member advertises an address, the others probably do, too. */
    bool is_known = m && (member == r->view.self || own[0] == '\0');
    if (member == r->view.self && own[0]) text = own;
    for (unsigned i = 0; m && i < CORE_MAX_PEERS; i++) {
        const struct replica_client_address *a = &r->client_addresses[i];
        if (a->incarnation != m->incarnation) continue;
        is_known = true;
        if (a->address[0]) text = a->address;
    }
    (void)snprintf(address, size, "%s", text);
    mutex_unlock(&r->view_lock);
    return is_known;
}

bool replica_kafka_listeners(struct replica *r, uint64_t incarnation, struct listeners *out) {
    bool is_own = incarnation == wal_identity(r->wal).incarnation;
    const char *unnamed = is_own ? r->options.core.kafka_address : NULL;
    const char *named = r->options.core.kafka_listeners;
    mutex_lock(&r->view_lock);
    for (unsigned i = 0; incarnation && i < CORE_MAX_PEERS && !unnamed; i++) {
        if (r->client_addresses[i].incarnation != incarnation) continue;
        unnamed = r->client_addresses[i].kafka_address;
        named = r->client_addresses[i].kafka_listeners;
    }
    out->n = 0;
    if (unnamed && listeners_add(out, unnamed, NULL) == REPLOG_OK)
        (void)listeners_add(out, named, NULL);
    mutex_unlock(&r->view_lock);
    return unnamed != NULL;
}

struct site replica_site(struct replica *r, uint64_t incarnation) {
    struct site site = {0};
    if (incarnation == wal_identity(r->wal).incarnation) return r->options.core.site;
    mutex_lock(&r->view_lock);
    for (unsigned i = 0; i < CORE_MAX_PEERS; i++)
        if (r->client_addresses[i].incarnation == incarnation) site = r->client_addresses[i].site;
    mutex_unlock(&r->view_lock);
    return site;
}

void replica_offer_reads(struct replica *r, uint32_t offer) {
    atomic_store(&r->read_offer, offer);
}

struct topics_view replica_topics(struct replica *r) {
    mutex_lock(&r->view_lock);
    struct topics_view topics = r->view.topics;
    mutex_unlock(&r->view_lock);
    return topics;
}

struct compressed_logs *replica_compressed_logs(struct replica *r) {
    return &r->compressed;
}

struct topic_widths *replica_topic_widths(struct replica *r) {
    return &r->widths;
}

const struct replica_stats *replica_stats(const struct replica *r) {
    return &r->stats;
}

size_t replica_inbox_bytes(struct replica *r) {
    return queue_size_bytes(&r->inbox.events);
}

bool replica_must_reopen(const struct replica *r) {
    return r->wal && (wal_must_reopen(r->wal) || atomic_load(&r->must_restart));
}

size_t replica_write_queue_bytes(struct replica *r) {
    return write_worker_queue_bytes(r->writer);
}

uint64_t replica_store_memory_bytes(const struct replica *r) {
    return r->store->ops->memory_bytes(r->store);
}

struct wal *replica_log(struct replica *r) {
    return r->wal;
}

struct log_bounds replica_default_bounds(struct replica *r) {
    struct log_bounds bounds = wal_bounds(r->wal);
    mutex_lock(&r->view_lock);
    bounds = log_bounds_join(bounds, r->view.carried, r->view.carried_seq);
    mutex_unlock(&r->view_lock);
    return bounds;
}

void replica_follow_logs(struct replica *r, int change) {
    atomic_fetch_add(&r->n_followers, (unsigned)change);
}

replog_status replica_find_store(struct replica *r, struct store **store, replog_error *err) {
    *store = replica_store(r);
    if (*store) return REPLOG_OK;
    (void)error_set(err, REPLOG_UNAVAILABLE, "%s",
                    r->store ? "the store of this member is being filled: ask another member"
                             : "this member has stopped");
    return REPLOG_UNAVAILABLE;
}

replog_status replica_get(struct replica *r, struct slice log, uint64_t now_us, struct slice key,
                          struct buffer *value, struct key_version *found, replog_error *err) {
    struct store *store;
    replog_status status = replica_find_store(r, &store, err);
    if (status == REPLOG_OK) status = keys_get(store, log, now_us, key, value, found, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(r, err);
    return status;
}

replog_status replica_find_trim_point(struct replica *r, struct trim_point *point) {
    struct store *store;
    if (replica_find_store(r, &store, &point->error) == REPLOG_OK) trim_point_find(store, point);
    if (point->error.status == REPLOG_DATA_LOSS) replica_report_store_damage(r, &point->error);
    return point->error.status;
}

replog_status replica_count_from(struct replica *r, const struct log_state *log, uint64_t seq,
                                 uint64_t *n, replog_error *err) {
    struct store *store;
    replog_status status = replica_find_store(r, &store, err);
    if (status == REPLOG_OK) status = history_count_from(store, log, seq, n, err);
    if (status != REPLOG_DATA_LOSS) return status;
    replica_report_store_damage(r, err);
    *n = log->end.records - log->dropped.records;
    return REPLOG_OK;
}

bool replica_store_space(struct replica *r, uint64_t *free_bytes, uint64_t *total_bytes) {
    const struct disk *disk = r->io->disk;
    return !disk->free_bytes(disk->ctx, r->store_space.dir.text, free_bytes, total_bytes, NULL);
}

uint64_t replica_key_bytes(struct replica *r, uint64_t log_id) {
    struct store *store = replica_store(r);
    if (!store || !store->ops->range_bytes) return 0;
    struct buffer from = {0}, to = {0};
    uint64_t bytes = 0;
    history_put_prefix(&from, HISTORY_KEYS, log_id);
    history_put_prefix(&to, HISTORY_KEYS, log_id + 1);
    if (!from.failed && !to.failed)
        bytes = store->ops->range_bytes(store, (struct slice){from.data, from.size_bytes},
                                        (struct slice){to.data, to.size_bytes});
    buffer_free(&from);
    buffer_free(&to);
    return bytes;
}

uint64_t replica_seeded_bytes(struct replica *r, uint64_t *total_bytes) {
    return seed_target_bytes(r->seed, total_bytes);
}

void replica_set_kafka_failure(struct replica *r, bool has_failed) {
    atomic_store(&r->stats.cannot_open_kafka, has_failed);
}

void replica_set_certificate_expiry(struct replica *r, uint64_t expires_s) {
    atomic_store(&r->stats.certificate_expires_s, expires_s);
}

void replica_set_access_file_invalid(struct replica *r, bool is_invalid) {
    atomic_store(&r->stats.has_invalid_access_file, is_invalid);
}

struct store *replica_store(struct replica *r) {
    return atomic_load(&r->is_seeding) ? NULL : r->store;
}

struct read_workers *replica_read_workers(struct replica *r, enum read_kind kind) {
    bool has_no_threads = kind == READ_KAFKA && !r->options.core.kafka_address[0];
    return r->readers[has_no_threads ? READ_BULK : kind];
}

struct archive_link *replica_archive(struct replica *r) {
    return r->archive;
}

struct cold_cache *replica_cold_cache(struct replica *r) {
    return r->cold;
}

struct logger *replica_logger(const struct replica *r) {
    return r->io->log;
}

struct seed_shelf *replica_seeds(struct replica *r) {
    return r->seeds;
}

struct snapshots *replica_snapshots(struct replica *r) {
    return r->snapshots;
}

/* ---- Other members */

struct rpc_channel *replica_channel(struct replica *r, uint64_t incarnation) {
    return streams_channel(r->streams, incarnation);
}

void replica_sources(void *replica, struct sources *out) {
    struct replica *r = replica;
    struct replica_view v;
    replica_view(r, &v);
    uint64_t own = wal_identity(r->wal).incarnation;
    *out = (struct sources){.cluster_id = v.cluster_id, .leads = v.role == RAFT_LEADER};
    for (int rank = 0; rank < 4; rank++)
        for (const struct config_member *m = v.config.members;
             m < v.config.members + v.config.n_members; m++) {
            bool is_far = config_is_standby(m) != v.topics.is_standby;
            if (2 * is_far + (m->incarnation == v.leader_incarnation) != rank) continue;
            if (m->incarnation == own) continue;
            struct rpc_channel *channel = replica_channel(r, m->incarnation);
            bool is_heard = !v.has_diverged && streams_hears(r->streams, m->incarnation);
            if (channel) out->items[out->n++] = (struct source){channel, is_heard, is_far};
        }
    if (!out->leads) out->leader = replica_channel(r, v.leader_incarnation);
}

struct rpc_channel *replica_forward_channel(struct replica *r, uint64_t incarnation,
                                            enum forward_kind kind) {
    return streams_forward_channel(r->streams, incarnation, kind);
}

unsigned replica_waiting(struct replica *r, struct replica_waiting out[REPLICA_MAX_WAITING]) {
    mutex_lock(&r->view_lock);
    unsigned n = r->n_waiting;
    memcpy(out, r->waiting, n * sizeof *out);
    mutex_unlock(&r->view_lock);
    return n;
}

unsigned replica_holding(struct replica *r, struct replica_holding out[REPLICA_MAX_HOLDING]) {
    mutex_lock(&r->view_lock);
    unsigned n = r->n_holding;
    memcpy(out, r->holding, n * sizeof *out);
    mutex_unlock(&r->view_lock);
    return n;
}

void replica_consumer_lags(struct replica *r, struct replica_lags *out) {
    mutex_lock(&r->view_lock);
    *out = r->lags;
    mutex_unlock(&r->view_lock);
}

bool replica_find_producers(struct replica *r, const struct producer_table **table) {
    return core_find_producers(r->core, table);
}

struct rights *replica_rights(struct replica *r) {
    return core_rights(r->core);
}

bool replica_has_tls(const struct replica *r) {
    return r->options.tls != NULL;
}

void replica_log_figures(struct replica *r, struct log_figures *out) {
    log_meter_read(r->meter, out);
}

bool replica_job_figures(struct replica *r, size_t limit, struct job_figures *out) {
    return job_meter_read(r->job_meter, limit, out);
}

static void describe(struct replica *r, struct peer_hello *hello) {
    struct wal_identity identity = wal_identity(r->wal);
    mutex_lock(&r->view_lock);
    *hello = (struct peer_hello){.from = r->view.self,
                                 .incarnation = identity.incarnation,
                                 .cluster_id = identity.cluster_id,
                                 .bootstrap = (uint32_t)identity.bootstrap,
                                 .config_seq = r->view.config_seq,
                                 .version = PEER_VERSION,
                                 .level = r->options.core.max_level,
                                 .address = r->options.core.address};
    mutex_unlock(&r->view_lock);
}

static void introduce_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct replica *r = rpc_call_user(call);
    char texts[PEER_TEXT_BYTES] = "";
    struct peer_hello hello;
    struct buffer reply = {0};
    if (!peer_decode_hello(bytes, size_bytes, texts, &hello)) {
        rpc_finish(call, REPLOG_INVALID_ARGUMENT, "malformed introduction");
        return;
    }
    streams_introduced(&r->inbox, &hello, texts);
    describe(r, &hello);
    peer_encode_hello(&reply, &hello);
    (void)rpc_send(call, &(struct rpc_piece){reply.data, reply.size_bytes, NULL}, 1);
    rpc_finish(call, reply.failed ? REPLOG_RESOURCE_EXHAUSTED : REPLOG_OK, NULL);
    buffer_free(&reply);
}

const struct rpc_handlers replica_introduce_handlers = {.message = introduce_message};

struct streams *replica_streams(struct replica *r) {
    return r->streams;
}

/* ---- For checkers and tests (inside.h) */

const struct core *replica_core(const struct replica *r) {
    return r->core;
}

struct store *replica_any_store(const struct replica *r) {
    return r->store;
}

const struct applier *replica_applier(const struct replica *r) {
    return r->applier;
}

struct inbox *replica_inbox(struct replica *r) {
    return &r->inbox;
}

bool replica_hears(struct replica *r, uint64_t incarnation) {
    return streams_hears(r->streams, incarnation);
}

struct rpc_call *replica_stream_call(struct replica *r, uint64_t stream) {
    return streams_inbound_call(r->streams, stream);
}
