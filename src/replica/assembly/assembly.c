/* assembly.c: puts a replica together from its parts, starts and stops them, and frees them. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "record/levels.h"
#include "replica/cold/cold_cache.h"
#include "replica/fetch/seed_shelf.h"
#include "replica/fetch/snapshot.h"
#include "replica/job_figures.h"
#include "replica/log_figures.h"
#include "replica/repair/opening.h"
#include "replica/repair/scrub_worker.h"
#include "replica/replica_impl.h"
#include "replica/saved/age_file.h"
#include "replica/saved/time_file.h"
#include "replica/watchdog.h"
#include "wal/repair.h"

enum { INBOX_BYTES = (16 << 20) + 2 * BLOCK_MAX_LARGE_BYTES };
enum { TRANSFER_LOOK_MS = 10 };

/* ---- Publishing */

static void publish_ailments(struct replica *r) {
    uint32_t fresh = fitness_examine(&r->view), changed = fresh ^ r->view_ailments;
    if (!changed) return;
    r->view_ailments = fresh;
    atomic_fetch_xor(&r->ailments, changed);
    if (r->watchdog) watchdog_wake(r->watchdog);
    if (r->view.successor_id) damage_wake(r);
}

static void publish(void *user) {
    struct replica *r = user;
    struct replica_view *fresh =
        &r->view; /* only written here, and read by others under its lock */
    enum raft_role role = fresh->role;
    enum wal_bootstrap bootstrap = fresh->bootstrap;
    uint64_t term = fresh->term, leader = fresh->leader, n_changes = fresh->n_address_changes;
    bool had_diverged = fresh->has_diverged;
    mutex_lock(&r->view_lock);
    core_view(r->core, fresh);
    bool news = role != fresh->role || term != fresh->term || leader != fresh->leader ||
                bootstrap != fresh->bootstrap;
    if (n_changes != fresh->n_address_changes) core_client_addresses(r->core, r->client_addresses);
    if (fresh->n_waiting > 0 || r->n_waiting > 0) r->n_waiting = core_waiting(r->core, r->waiting);
    if (fresh->n_holding > 0 || r->n_holding > 0) r->n_holding = core_holding(r->core, r->holding);
    mutex_unlock(&r->view_lock);
    if (fresh->topics.leads)
        compressed_logs_update(&r->compressed, core_logs(r->core), fresh->topics.logs_version);
    uint64_t commit_seq = fresh->commit_seq, durable_seq = fresh->durable_seq;
    uint64_t readable = commit_seq < durable_seq ? commit_seq : durable_seq;
    bool grew = readable != atomic_load(&r->readable_seq);
    atomic_store(&r->readable_seq, readable);
    if (fresh->has_diverged != had_diverged) wal_set_diverged(r->wal, fresh->has_diverged);
    atomic_store(&r->is_seeding, fresh->is_seeding);
    if (news) logger_set_term(r->io->log, fresh->term);
    publish_ailments(r);
    if (grew || news) r->owner.progress(r->owner.user);
}

static void idle(void *user) {
    struct replica *r = user;
    age_file_set(r->ages, core_ages(r->core));
    (void)time_file_set(r->time_file, core_saved_time(r->core));
    mutex_lock(&r->view_lock);
    core_consumer_lags(r->core, &r->lags);
    mutex_unlock(&r->view_lock);
    upkeep_measure(r);
    cold_cache_sweep(r->cold);
    log_meter_update(r->meter, core_logs(r->core), &r->view, clock_mono_ms());
    job_meter_update(r->job_meter, core_logs(r->core), &r->view, clock_mono_ms());
    if (wal_damaged_seq(r->wal)) r->damage.in_wal = true;
    damage_wake(r);
    r->owner.idle(r->owner.user);
}

static void tick(void *user) {
    const struct replica *r = user;
    archive_link_tick(r->archive, r->core);
    if (r->owner.tick) r->owner.tick(r->owner.user);
}

static void sweep(void *user) {
    const struct replica *r = user;
    feed_worker_sweep(r->feeds);
    snapshots_sweep(r->snapshots);
    seed_shelf_sweep(r->seeds, false);
}

static void report_store_damage(void *user, const replog_error *err) {
    replica_report_store_damage(user, err);
}

static void report_log_damage(void *user, const replog_error *err) {
    replica_report_damage(user, err->text);
}

/* ---- Opening */

replog_status replica_open(const struct replica_options *options, const struct replica_io *io,
                           const struct replica_owner *owner,
                           const struct replica_observer *observer, struct replica **replica,
                           replog_error *err) {
    struct replica *r = calloc(1, sizeof *r);
    if (!r) return error_no_memory(err, "a replica");
    reserve_init(&r->log_reserve, io->disk, disk_path(options->dir, "wal").text,
                 options->log_reserve_bytes);
    r->options = *options;
    if (!r->options.core.max_level) r->options.core.max_level = level_newest();
    r->io = io;
    r->owner = *owner;
    r->observer = observer;
    mutex_init(&r->view_lock);
    compressed_logs_init(&r->compressed);
    topic_widths_init(&r->widths);
    holes_init(&r->damage.holes);
    r->pace.bytes_per_s = options->copy_rate;
    r->inbox = (struct inbox){.io = io, .help = replica_help, .fail = replica_fail, .user = r};
    queue_init(&r->inbox.events, options->inbox_bytes ? options->inbox_bytes : INBOX_BYTES);
    store_space_init(&r->store_space, io, options->dir, options->store_reserve_bytes,
                     options->reserve_bytes, options->store_recovery_ms);
    replog_status status = opening_wal(r, err);
    if (status == REPLOG_OK)
        *replica = r;
    else
        replica_free(r);
    return status;
}

static replog_status open_core(struct replica *r, replog_error *err) {
    struct core_options options = r->options.core;
    if (options.seed == 0) options.seed = random_u64();
    options.log = r->io->log;
    options.acks_are_durable = r->options.sync != REPLOG_SYNC_NONE;
    struct ages ages = {0};
    uint64_t free_bytes;
    if (!options.disk_bytes)
        (void)r->io->disk->free_bytes(r->io->disk->ctx, wal_dir(r->wal), &free_bytes,
                                      &options.disk_bytes, NULL);
    age_file_free(r->ages); /* of an attempt with a damaged log */
    r->ages =
        age_file_new(r->io->disk, r->io->log, r->options.dir, wal_identity(r->wal).incarnation);
    if (!r->ages) return error_no_memory(err, "the ages of the records");
    if (age_file_load(r->ages, &ages, clock_mono_ms())) options.ages = &ages;
    time_file_free(r->time_file);
    r->time_file = time_file_open(r->io->disk, r->io->log, r->options.dir, &options.saved_time);
    if (!r->time_file) return error_no_memory(err, "the cluster's time");
    options.wall_us = clock_wall_us();
    replog_status status = core_open(&options, r->wal, r->applier, clock_mono_ms(), &r->core, err);
    if (status != REPLOG_OK) return status;
    core_view(r->core, &r->view);
    topic_widths_update(&r->widths, r->core);
    publish_ailments(r);
    /* Saved before the clocks can jump, and before new records get the numbers of lost ones. */
    age_file_set(r->ages, core_ages(r->core));
    (void)age_file_save(r->ages, true);
    atomic_store(&r->is_seeding, r->view.is_seeding);
    return status;
}

static void wake_store_worker(void *user) {
    const struct replica *r = user;
    store_worker_wake(r->applying);
}

static void take_snapshot(void *user, uint64_t seq) {
    const struct replica *r = user;
    snapshots_take(r->snapshots, seq);
}

static bool make_workers(struct replica *r) {
    const struct replica_options *o = &r->options;
    if (o->fills_ahead) {
        r->fill = fill_worker_new(r->io, r->wal, wal_dir(r->wal), o->reserve_bytes);
        if (!r->fill) return false;
    }
    r->writer = write_worker_new(&(struct write_worker_options){.wal = r->wal,
                                                                .dir = wal_dir(r->wal),
                                                                .sync = o->sync,
                                                                .reserve_bytes = o->reserve_bytes,
                                                                .reserve = &r->log_reserve,
                                                                .inbox = &r->inbox,
                                                                .stats = &r->stats,
                                                                .fill = r->fill});
    r->seed = seed_target_new(&(struct seed_target_options){.wal = r->wal,
                                                            .store = r->store,
                                                            .log = r->io->log,
                                                            .holes = &r->damage.holes,
                                                            .disk = r->io->disk,
                                                            .dir = r->store_space.dir.text,
                                                            .copied_bytes = &r->stats.copied_bytes,
                                                            .pace = &r->pace,
                                                            .round_bytes = o->round_bytes,
                                                            .list_sources = replica_sources,
                                                            .wake = wake_store_worker,
                                                            .user = r});
    r->snapshots = snapshots_new(r->store);
    r->seeds = seed_shelf_new(r->store);
    if (!r->seed || !r->snapshots || !r->seeds) return false;
    apply_on_checkpoint(r->applier, take_snapshot, r);
    apply_on_log(r->applier, r->owner.log_changed, r->owner.user);
    r->applying =
        store_worker_new(&(struct store_worker_options){.applier = r->applier,
                                                        .store = r->store,
                                                        .seed = r->seed,
                                                        .space = &r->store_space,
                                                        .inbox = &r->inbox,
                                                        .stats = &r->stats,
                                                        .slice_bytes = o->apply_bytes,
                                                        .store_damaged = damage_stops_writes,
                                                        .reopen = replica_start_again});
    for (int kind = 0; kind < READ_KINDS; kind++) {
        r->readers[kind] =
            read_workers_new(r->io, (enum read_kind)kind, kind == READ_BULK ? sweep : NULL, r);
        if (!r->readers[kind]) return false;
    }
    r->archive = archive_link_new(r->io, r->readers[READ_ARCHIVE]);
    r->cold = cold_cache_new(r->archive, r->readers[READ_ARCHIVE]);
    if (!r->archive || !r->cold) return false;
    r->meter = log_meter_new(r);
    r->job_meter = job_meter_new(r);
    if (!r->writer || !r->applying || !r->meter || !r->job_meter) return false;
    r->feeds =
        feed_worker_new(r->wal, r->readers[READ_FEEDS], &r->inbox, &r->stats, &r->damage.in_wal);
    if (!r->feeds) return false;
    r->search = (struct search_worker){.workers = r->readers[READ_BULK],
                                       .inbox = &r->inbox,
                                       .wal = r->wal,
                                       .store = r->store,
                                       .holes = &r->damage.holes,
                                       .log_damaged = report_log_damage,
                                       .store_damaged = report_store_damage,
                                       .user = r};
    r->jobs = (struct job_reader){.replica = r, .inbox = &r->inbox};
    r->lookups = (struct lookup_worker){.workers = r->readers[READ_KEYS],
                                        .inbox = &r->inbox,
                                        .store = r->store,
                                        .store_damaged = report_store_damage,
                                        .user = r};
    r->scrub =
        scrub_worker_new(&(struct scrub_worker_options){.io = r->io,
                                                        .wal = r->wal,
                                                        .store = r->store,
                                                        .readable_seq = &r->readable_seq,
                                                        .stats = &r->stats,
                                                        .damaged = &r->damage.in_wal,
                                                        .dir = o->dir,
                                                        .reads = o->scrub,
                                                        .replica = r,
                                                        .writer = r->writer,
                                                        .ages = r->ages,
                                                        .time_file = r->time_file,
                                                        .inbox = &r->inbox,
                                                        .saves_commit = o->sync != REPLOG_SYNC_NONE,
                                                        .first_round_ms = o->scrub_start_ms});
    return r->scrub != NULL;
}

static replog_status make_loop(struct replica *r, replog_error *err) {
    r->streams =
        streams_new(&(struct streams_options){.window_bytes = r->options.core.peer_window_bytes,
                                              .inbox = &r->inbox,
                                              .stats = &r->stats,
                                              .tls = r->options.tls,
                                              .tls_is_optional = r->options.tls_is_optional});
    if (!r->streams) return error_no_memory(err, "the streams between members");
    r->loop = run_loop_new(&(struct run_loop_parts){.core = r->core,
                                                    .inbox = &r->inbox,
                                                    .writer = r->writer,
                                                    .store = r->applying,
                                                    .feeds = r->feeds,
                                                    .lookups = &r->lookups,
                                                    .search = &r->search,
                                                    .jobs = &r->jobs,
                                                    .n_followers = &r->n_followers,
                                                    .read_offer = &r->read_offer,
                                                    .seed = r->seed,
                                                    .streams = r->streams,
                                                    .stats = &r->stats,
                                                    .widths = &r->widths,
                                                    .observer = r->observer,
                                                    .publish = publish,
                                                    .idle = idle,
                                                    .tick = tick,
                                                    .user = r});
    if (!r->loop) return error_no_memory(err, "the run loop");
    r->watchdog = watchdog_new(&(struct watchdog_options){.inbox = &r->inbox,
                                                          .loop = r->loop,
                                                          .readers = r->readers,
                                                          .ailments = &r->ailments,
                                                          .changed = r->owner.fitness,
                                                          .user = r->owner.user});
    return r->watchdog ? REPLOG_OK : error_no_memory(err, "the watchdog");
}

replog_status replica_load(struct replica *r, replog_error *err) {
    replog_status status = opening_state(r, open_core, err);
    if (status == REPLOG_OK && !make_workers(r)) status = error_no_memory(err, "the workers");
    if (status == REPLOG_OK) status = make_loop(r, err);
    return status;
}

replog_status replica_run(struct replica *r, replog_error *err) {
    if (r->scrub) scrub_worker_measure(r->scrub);
    replog_status status = r->fill ? fill_worker_start(r->fill, err) : REPLOG_OK;
    if (status == REPLOG_OK) status = write_worker_start(r->writer, err);
    if (status == REPLOG_OK) status = run_workers_start(&r->run_workers, r->io, r->store, err);
    if (status == REPLOG_OK) status = store_worker_start(r->applying, err);
    for (int kind = 0; kind < READ_KINDS && status == REPLOG_OK; kind++)
        if (kind != READ_KAFKA || r->options.core.kafka_address[0])
            status = read_workers_start(r->readers[kind], err);
    if (status == REPLOG_OK) status = run_loop_start(r->loop, err);
    if (status == REPLOG_OK && r->scrub) status = scrub_worker_start(r->scrub, err);
    if (status == REPLOG_OK) status = watchdog_start(r->watchdog, err);
    return status;
}

/* ---- Stopping */

void replica_hand_over(struct replica *r, uint64_t timeout_ms) {
    struct replica_view view;
    atomic_fetch_or(&r->ailments, 1u << AILMENT_STOPPING);
    watchdog_wake(r->watchdog);
    replica_view(r, &view);
    if (view.role != RAFT_LEADER || view.config.n_members < 2) return;
    replica_transfer(r, 0);
    uint64_t until_ms = clock_mono_ms() + timeout_ms;
    while ((view.role == RAFT_LEADER || !view.leader) && clock_mono_ms() < until_ms) {
        thread_sleep_ms(TRANSFER_LOOK_MS);
        replica_view(r, &view);
    }
}

void replica_drain(struct replica *r, uint64_t timeout_ms) {
    replica_hand_over(r, timeout_ms);
    atomic_store(&r->draining, true);
    streams_drain(r->streams);
}

/* Runs a queued task of each kind. Returns false if there was none. */
static bool run_some_tasks(struct replica *r) {
    bool any = false;
    for (int kind = 0; kind < READ_KINDS; kind++)
        any |= r->readers[kind] && read_workers_run_one(r->readers[kind]);
    return any;
}

/* Stops the read workers, and runs the tasks that are still queued: they may use the store. Returns
 * false if some remain. */
static bool stop_readers(struct replica *r, uint64_t timeout_ms) {
    bool have_ended = true;
    for (int kind = 0; kind < READ_KINDS; kind++)
        have_ended &= read_workers_stop(r->readers[kind], timeout_ms);
    for (int i = 0; have_ended && i < 4 * READ_MAX_TASKS; i++)
        if (!run_some_tasks(r)) return true;
    return false;
}

bool replica_stop(struct replica *r, uint64_t timeout_ms, uint64_t flush_ms) {
    if (r->io->archive) atomic_store(&r->io->archive->is_stopping, true);
    bool all = watchdog_stop(r->watchdog, timeout_ms);
    all &= run_loop_stop(r->loop, timeout_ms);
    if (!all)
        log_event(r->io->log, LOG_WARN, "stop_timed_out", log_text("part", "loop"),
                  log_text("effect", "the store is not closed"));
    if (r->scrub && !scrub_worker_stop(r->scrub, timeout_ms)) all = false;
    if (all) {
        (void)age_file_save(r->ages, true);
        (void)time_file_set(r->time_file, core_saved_time(r->core));
        time_file_save(r->time_file, true);
    }
    if (r->fill && !fill_worker_stop(r->fill, timeout_ms)) all = false;
    if (!write_worker_stop(r->writer, timeout_ms)) {
        log_event(r->io->log, LOG_WARN, "stop_timed_out", log_text("part", "log writer"),
                  log_text("effect", "records already written are kept"));
        all = false;
    }
    if (all) (void)scrub_worker_save_end(r->scrub);
    if (!stop_readers(r, timeout_ms)) all = false;
    if (!store_worker_stop(r->applying, flush_ms) || !run_workers_stop(&r->run_workers, flush_ms)) {
        log_event(r->io->log, LOG_WARN, "stop_timed_out", log_text("part", "store"),
                  log_text("effect", "the next start replays more"));
        return false;
    }
    if (all) {
        (void)damage_save(&r->damage, r->io->disk, r->wal, r->store_space.dir.text, true);
        snapshots_clear(r->snapshots);
        if (r->seeds) seed_shelf_sweep(r->seeds, true);
        opening_close_store(r);
    }
    return all;
}

/* Frees the streams first, because their calls queue events when they end. Then runs queued tasks,
 * which end client calls. */
void replica_free(struct replica *r) {
    if (!r) return;
    streams_free(r->streams);
    while (run_some_tasks(r)) continue;
    run_loop_free(r->loop);
    watchdog_free(r->watchdog);
    scrub_worker_free(r->scrub);
    age_file_free(r->ages);
    time_file_free(r->time_file);
    write_worker_free(r->writer);
    fill_worker_free(r->fill);
    store_worker_free(r->applying);
    run_workers_release(&r->run_workers);
    seed_target_free(r->seed);
    feed_worker_free(r->feeds);
    cold_cache_free(r->cold);
    archive_link_free(r->archive);
    log_meter_free(r->meter);
    job_meter_free(r->job_meter);
    for (int kind = 0; kind < READ_KINDS; kind++) read_workers_free(r->readers[kind]);
    core_close(r->core);
    snapshots_free(r->snapshots);
    if (r->seeds && r->store) seed_shelf_sweep(r->seeds, true);
    seed_shelf_free(r->seeds);
    opening_close_store(r);
    wal_close(r->wal);
    reserve_destroy(&r->log_reserve);
    store_space_destroy(&r->store_space);
    queue_destroy(&r->inbox.events);
    mutex_destroy(&r->view_lock);
    compressed_logs_free(&r->compressed);
    topic_widths_free(&r->widths);
    holes_free(&r->damage.holes);
    free(r);
}
