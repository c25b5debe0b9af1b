#include "server/server.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/restore.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "peer.desc.h"
#include "replica/view/topic_widths.h"
#include "replog.desc.h"
#include "replica/archive/archiver.h"
#include "replica/repair/aside.h"
#include "rpc/tls.h"
#include "disk/store_link.h"
#include "server/aside.h"
#include "server/call/access.h"
#include "server/call/forward.h"
#include "server/call/gzip.h"
#include "server/http/http.h"
#include "server/inventory/meter.h"
#include "server/call/limits.h"
#include "server/methods/logins.h"
#include "server/call/needs.h"
#include "server/call/throttle.h"
#include "server/certificates.h"
#include "server/cores.h"
#include "server/kafka/port.h"
#include "server/notify.h"
#include "server/objects/location.h"
#include "server/own_address.h"
#include "server/retention.h"
#include "server/start_reserve.h"
#include "server/stderr_writer.h"
#include "server/methods/services.h"
#include "server/methods/table.h"
#include "disk/reserve.h"
#include "wal/offline/adopt.h"

enum {
    RESERVE_MORE_BYTES = 1 << 20, /* for new files and their names */
    TRANSFER_MS = 1000,
    MOST_PAUSE_S = 4,
    SEND_QUEUE_BYTES = 512 << 10, /* limit of memory for one call whose client has stopped
                                     reading */
    DRAIN_MS = 2000,
    UPLOAD_MS = 10000,
    STOP_MS = 3000,
    FLUSH_MS = 10000
};

_Noreturn void server_exit(int status) {
    log_flush();
    _exit(status);
}

static void remove_pid(const struct server *s) {
    char path[OPTIONS_PATH_BYTES + 16];
    (void)snprintf(path, sizeof path, "%s/replogd.pid", s->options.dir);
    (void)unlink(path);
}

/* ---- Callbacks of the replica */

/* Replaces the process by a new one with the same arguments, which inherits the pending signals. */
static void start_again(struct server *s, const char *text) {
    mutex_lock(&s->signal_lock);
    if (s->is_told_to_stop) {
        remove_pid(s);
        log_event(&s->log, LOG_INFO, "stopped", log_text("reason", text));
        server_exit(0);
    }
    log_event(&s->log, LOG_WARN, "starting_again", log_text("reason", text));
    log_flush();
    /* Otherwise the new process could not open the sockets and the locks of this one. */
    (void)close_range(3, ~0u, CLOSE_RANGE_CLOEXEC);
    (void)execv("/proc/self/exe", s->argv);
}

static void on_fatal(void *user, const char *text) {
    struct server *s = user;
    if (replica_must_reopen(s->replica)) start_again(s, text);
    log_event(&s->log, LOG_ERROR, "fatal_error", log_text("error", text));
    (void)notify_send(NULL, "ended after an error: %s", text);
    server_exit(1);
}

static void on_progress(void *user) {
    reads_wake(user);
}

static void on_idle(void *user) {
    reads_idle(user);
    scans_idle(user);
    backups_idle(user);
}

static void on_log_changed(void *user, uint64_t id) {
    reads_log_changed(user, id);
    kafka_log_changed(user, id);
}

static void follow_names(struct server *s) {
    uint64_t n_changes = replica_topic_widths(s->replica)->n_changes;
    if (n_changes == s->n_name_changes) return;
    s->n_name_changes = n_changes;
    access_rename(s);
    reads_wake_all(s);
}

static void on_tick(void *user) {
    follow_names(user);
    forward_tick(user);
    throttle_tick(user);
    appends_tick(user);
    logins_tick(user);
    kafka_tick(user);
}

static void on_fitness(void *user) {
    needs_review(user);
    reads_review(user);
    kafka_review(user);
}

static replog_status open_store(void *ctx, const char *dir, enum store_access access,
                                struct store **store, replog_error *err) {
    const struct server *s = ctx;
    const struct store_rocksdb_options options = {
        .dir = dir,
        .write_buffer_bytes = s->options.store_write_buffer_bytes,
        .block_cache_bytes = s->options.store_block_cache_bytes,
        .access = access};
    return store_rocksdb_open(&options, store, err);
}

static void close_store(void *ctx, struct store *store) {
    (void)ctx;
    store_close(store);
}

void server_use_system(struct server *s) {
    s->log.member = s->options.id;
    s->io = (struct replica_io){.ctx = s,
                                .disk = disk_posix(),
                                .log = &s->log,
                                .open_store = open_store,
                                .close_store = close_store};
    s->io.n_threads = s->options.threads ? (unsigned)s->options.threads
                                         : cores_default_threads("", cores_of_affinity());
    replica_io_use_threads(&s->io);
    aside_use_files(&s->io);
    mutex_init(&s->signal_lock);
    mutex_init(&s->strays_lock);
}

/* ---- Starting */

/* Writes the pid file. Called after the log is locked, so that the file always names the process
 * that owns the directory. */
static replog_status write_pid(const struct server *s, replog_error *err) {
    char path[OPTIONS_PATH_BYTES + 16], text[32];
    (void)snprintf(path, sizeof path, "%s/replogd.pid", s->options.dir);
    int n = snprintf(text, sizeof text, "%ld\n", (long)getpid());
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (fd < 0) return error_errno(err, errno, "cannot write %s", path);
    ssize_t done = write(fd, text, (size_t)n);
    int errnum = errno;
    (void)close(fd);
    if (done == n) return REPLOG_OK;
    return error_errno(err, done < 0 ? errnum : ENOSPC, "cannot write %s", path);
}

struct core_limits server_limits(const struct server *s) {
    const struct options *o = &s->options;
    return (struct core_limits){.stall_ms = (uint32_t)o->stall_ms,
                                .priority = (uint32_t)o->leader_priority + 1,
                                .checkpoint_ms = (uint32_t)o->checkpoint_ms,
                                .tail_bytes = o->tail_bytes,
                                .pending_bytes = o->pending_bytes,
                                .compaction_bytes = o->compaction_bytes,
                                .checkpoint_bytes = o->checkpoint_bytes,
                                .retain_bytes = o->retain_bytes,
                                .retain_ms = o->retain_ms,
                                .retention_needs_both = retention_needs_both(s),
                                .absent_limit_bytes = o->absent_limit,
                                .local_bytes = o->local_bytes};
}

static replog_status open_replica(struct server *s, uint64_t unreadable_ms, replog_error *err) {
    const struct options *o = &s->options;
    char marker[OPTIONS_PATH_BYTES + 32];
    (void)snprintf(marker, sizeof marker, "%s/" RESTORE_MARKER, o->dir);
    if (access(marker, F_OK) == 0)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "a restore of %s was interrupted: run it again", o->dir);
    if (disk_has_mark(s->io.disk, o->dir, RECOVER_MARK, NULL))
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "'replog recover %s' was interrupted: run it again", o->dir);
    struct replica_options options = {.dir = o->dir,
                                      .core =
                                          {
                                              .self = o->id,
                                              .cluster = o->cluster,
                                              .join = o->join,
                                              .heartbeat_ms = (uint32_t)o->heartbeat_ms,
                                              .election_ms = (uint32_t)o->election_ms,
                                              .peer_window_bytes = o->peer_window_bytes,
                                          },
                                      .segment_bytes = (uint32_t)o->segment_bytes,
                                      .pool_segments = (uint32_t)o->pool_segments,
                                      .sync = o->sync,
                                      .reserve_bytes = o->reserve_bytes,
                                      .log_reserve_bytes = o->pending_bytes + RESERVE_MORE_BYTES,
                                      .run_buffer_bytes = o->store_write_buffer_bytes,
                                      .store_reserve_bytes =
                                          2 * o->store_write_buffer_bytes + RESERVE_MORE_BYTES,
                                      .fills_ahead = true,
                                      .copy_rate = o->copy_rate,
                                      .scrub = o->scrub,
                                      .scrub_start_ms = o->scrub_start_ms,
                                      .unreadable_ms = unreadable_ms,
                                      .tls = s->tls,
                                      .tls_is_optional = o->insecure};
    struct core_limits limits = server_limits(s);
    core_set_limits(&options.core, &limits);
    retention_publish(s);
    const struct config_member *self = config_find(&o->cluster, o->id);
    (void)snprintf(options.core.address, sizeof options.core.address, "%s",
                   self ? self->address : o->listen);
    (void)snprintf(options.core.client_address, sizeof options.core.client_address, "%s",
                   o->advertise);
    (void)snprintf(options.core.kafka_address, sizeof options.core.kafka_address, "%s",
                   o->kafka_advertised.items[0].address);
    listeners_print_named(&o->kafka_advertised, options.core.kafka_listeners);
    options.core.site = o->site;
    struct replica_owner owner = {.user = s,
                                  .fatal = on_fatal,
                                  .progress = on_progress,
                                  .fitness = on_fitness,
                                  .idle = on_idle,
                                  .tick = on_tick,
                                  .log_changed = on_log_changed};
    return replica_open(&options, &s->io, &owner, NULL, &s->replica, err);
}

static void on_delivered(void *user) {
    struct server *s = user;
    replica_help(s->replica);
}

/* Without TLS, all calls are permitted. Callers without credentials are distinguished by their
 * calls only. */
static void on_call(void *user, const struct rpc_call *call, const char *path,
                    struct rpc_permission *permission) {
    struct server *s = user;
    const struct method *method = methods_find(path);
    if (s->access) access_permit(s, call, path, method, permission);
    if (permission->is_deferred) logins_defer(s, call, permission);
    permission->is_reader = method && (method->flags & METHOD_FOLLOWS);
    bool has_credentials =
        s->access && (rpc_call_identity(call) || rpc_call_metadata(call, "authorization"));
    if (permission->status != REPLOG_OK || has_credentials) return;
    permission->is_visitor = limits_is_visitor(method, path);
    permission->is_privileged =
        !permission->is_visitor &&
        limits_is_privileged(method, rpc_call_metadata(call, "replog-forwarded") != NULL);
}

static replog_status start_rpc(struct server *s, replog_error *err) {
    struct service_list list;
    replog_status status = services_list(s, &list, err);
    if (status != REPLOG_OK) return status;
    static const struct slice files[] = {{replog_descriptor_set, sizeof replog_descriptor_set},
                                         {peer_descriptor_set, sizeof peer_descriptor_set}};
    struct rpc_server_options options = {.listen = s->options.listen,
                                         .limits = limits_of_clients(&s->options),
                                         .send_queue_bytes = SEND_QUEUE_BYTES,
                                         .handshake_ms = (uint32_t)s->options.handshake_ms,
                                         .inflate = gzip_inflate,
                                         .delivered = on_delivered,
                                         .permit = on_call,
                                         .user = s,
                                         .tls = s->tls,
                                         .tls_is_optional =
                                             s->options.insecure ||
                                             options_take_passwords(&s->options, OPTIONS_OWN_PORT),
                                         .descriptor_files = files,
                                         .n_descriptor_files = 2};
    return rpc_server_start(&options, list.services, N_SERVICES, &s->rpc, err);
}

/* Refuses settings with which the disk can never accept and drop a log file. A member that has data
 * starts with a warning, so that they can be read. */
static replog_status check_disk_size(struct server *s, const char *wal, replog_error *err) {
    const struct options *o = &s->options;
    const struct disk *disk = s->io.disk;
    struct wal_path manifest;
    replog_error why;
    uint64_t free_bytes, total_bytes;
    replog_status status = disk->make_dir(disk->ctx, o->dir, NULL);
    if (!status)
        status = disk->free_bytes(disk->ctx, access(wal, F_OK) ? o->dir : wal, &free_bytes,
                                  &total_bytes, NULL);
    if (status || total_bytes == 0 || total_bytes >= o->reserve_bytes + o->segment_bytes)
        return REPLOG_OK;
    error_set(&why, REPLOG_INVALID_ARGUMENT,
              "the disk of %s has %" PRIu64 " KiB, which is less than reserve_bytes (%" PRIu64
              " KiB) and one log file (%" PRIu64 " KiB): use a larger disk, or lower "
              "segment_bytes, store_write_buffer_bytes or reserve_bytes",
              o->dir, total_bytes >> 10, o->reserve_bytes >> 10, o->segment_bytes >> 10);
    (void)snprintf(manifest.text, sizeof manifest.text, "%s/wal/MANIFEST", o->dir);
    if (access(manifest.text, F_OK)) return error_set(err, why.status, "%s", why.text);
    log_problem(&s->log, LOG_WARN, "disk_too_small", log_text("error", why.text));
    return REPLOG_OK;
}

static replog_status open_data(struct server *s, uint64_t unreadable_ms, replog_error *err) {
    const struct wal_path wal = disk_path(s->options.dir, "wal"),
                          store = disk_path(s->options.dir, "store");
    replog_status status = store_link_make(s->options.dir, s->options.store_dir, err);
    if (status == REPLOG_OK) status = store_link_check(s->options.dir, err);
    /* A full or failing disk must not prevent the start. */
    if (status == REPLOG_OK) (void)store_link_claim(s->options.dir, NULL);
    if (status == REPLOG_OK) status = aside_finish(wal.text, err);
    if (status == REPLOG_OK) status = aside_finish(store.text, err);
    if (status == REPLOG_OK) status = check_disk_size(s, wal.text, err);
    if (status == REPLOG_OK) status = retention_load(s, err);
    if (status == REPLOG_OK) status = open_replica(s, unreadable_ms, err);
    /* An interrupted recovery leaves copies that nothing would erase. */
    if (status == REPLOG_OK && s->io.remove_dir) {
        s->io.remove_dir(s->io.ctx, disk_path(wal.text, STORE_NEXT).text);
        s->io.remove_dir(s->io.ctx, disk_path(store.text, STORE_INTACT_DIR).text);
    }
    if (status == REPLOG_OK) status = replica_load(s->replica, err);
    if (status == REPLOG_OK) status = write_pid(s, err);
    return status;
}

void server_pause_start(struct server *s) {
    const struct timespec wait = {.tv_sec = 1};
    sigset_t set;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    if (sigtimedwait(&set, NULL, &wait) < 0) return;
    log_event(&s->log, LOG_INFO, "stopped");
    server_exit(0);
}

/* Opens the log and the store, and tries again while the disk cannot read them. The pauses grow,
 * because each attempt may read a bad sector. */
static replog_status open_when_readable(struct server *s, replog_error *err) {
    uint64_t began_ms = clock_mono_ms(), unreadable_ms = 0;
    for (unsigned pause_s = 1;; pause_s = (unsigned)min_u64(UINT64_C(2) * pause_s, MOST_PAUSE_S)) {
        replog_status status = open_data(s, unreadable_ms, err);
        if (status == REPLOG_OK || replog_error_cause(err) != CAUSE_UNREADABLE) return status;
        replica_free(s->replica);
        s->replica = NULL;
        log_problem(&s->log, LOG_ERROR, "start_waits_for_disk", log_text("error", err->text));
        for (unsigned i = 0; i < pause_s; i++) server_pause_start(s);
        unreadable_ms = clock_mono_ms() - began_ms;
    }
}

/* On a full disk, also waits until there is space. Without its files, the member cannot answer any
 * call, so only its HTTP port is open. */
static replog_status open_when_possible(struct server *s, replog_error *err) {
    replog_error ignored;
    for (bool had_space = false;;) {
        replog_status status = open_when_readable(s, err);
        if (status == REPLOG_OK) start_reserve_restore(s->options.dir);
        if (status == REPLOG_RESOURCE_EXHAUSTED && start_reserve_use(s->options.dir)) {
            replica_free(s->replica);
            s->replica = NULL;
            continue;
        }
        if (status != REPLOG_RESOURCE_EXHAUSTED || had_space) return status;
        replog_status space = reserve_try(s->io.disk, s->options.dir, RESERVE_MORE_BYTES, &ignored);
        /* The space may have become free just now. If the next attempt fails too, something else is
         * exhausted. */
        had_space = space == REPLOG_OK;
        if (!had_space && space != REPLOG_RESOURCE_EXHAUSTED) return status;
        replica_free(s->replica);
        s->replica = NULL;
        if (had_space) continue;
        log_problem(&s->log, LOG_WARN, "start_waits_for_disk_space", log_text("error", err->text));
        server_pause_start(s);
    }
}

/* Logs what --insecure permits. */
static void warn_if_insecure(struct server *s) {
    const struct options *o = &s->options;
    if (!o->insecure) return;
    log_event(&s->log, LOG_WARN, "insecure",
              log_text("consequence",
                       s->tls ? "whoever reaches the port can read and change everything, also "
                                "without a certificate"
                              : "whoever reaches the port can read and change everything, and "
                                "whoever is on the way can read and change the messages"));
}

static const struct transport *kafka_transport(const struct server *s) {
    if (!s->options.kafka_listen[0]) return NULL;
    return s->tls ? rpc_tls_transport(s->tls, s->options.insecure) : &transport_tcp;
}

static void trial_created(struct replica_request *request, const struct replica_reply *reply) {
    (void)request;
    if (reply->status) log_event(NULL, LOG_ERROR, "trial", log_text("error", reply->error.text));
}

/* Does the work of `replog init`, which keeps an existing cluster. */
static replog_status start_trial(struct server *s, replog_error *err) {
    static struct replica_request request = {.done = trial_created};
    log_event(
        &s->log, LOG_WARN, "trial",
        log_text(
            "consequence",
            "only for trials: records have one copy, and an empty directory silently becomes a new cluster"));
    return replica_ask(s->replica, &request, &(struct core_event){.type = CORE_EV_INIT}, UINT64_MAX,
                       err);
}

replog_status server_start(struct server *s, replog_error *err) {
    s->stats.started_us = clock_wall_us();
    s->kind = USER_SERVER;
    limits_raise_files(s);
    replog_status status = topic_defaults_parse(s->options.topic_defaults, &s->topic_defaults, err);
    if (status == REPLOG_OK) status = certificates_open(s, err);
    if (status == REPLOG_OK && s->options.archive[0])
        status =
            location_open(s->options.archive, s->options.archive_credentials, &s->io.archive, err);
    if (status == REPLOG_OK) own_address_await(s);
    /* /live must answer during a long start. A failure is reported by the second attempt below,
     * because "the directory is in use" is the better message if this member runs already. */
    if (status == REPLOG_OK) (void)http_start(s, NULL);
    if (status == REPLOG_OK) status = open_when_possible(s, err);
    if (!s->replica) return status; /* the pid file may be that of another process */
    if (status == REPLOG_OK) status = appends_start(s, err);
    if (status == REPLOG_OK) status = reads_start(s, err);
    if (status == REPLOG_OK) status = scans_start(s, err);
    if (status == REPLOG_OK) status = backups_start(s, err);
    if (status == REPLOG_OK) status = forwards_start(s, err);
    if (status == REPLOG_OK && s->io.archive)
        status = archiver_start(s->replica, &s->io, &s->archiver, err);
    /* must precede start_rpc, or the first calls would find no user */
    if (status == REPLOG_OK) status = logins_start(s, services_review_calls, err);
    /* must precede replica_run, whose watchdog sets the health status of the rpc server; until
     * then, requests wait */
    if (status == REPLOG_OK) status = start_rpc(s, err);
    if (status == REPLOG_OK) status = kafka_start(s, kafka_transport(s), err);
    if (status == REPLOG_OK) status = replica_run(s->replica, err);
    if (status == REPLOG_OK && s->options.trial) status = start_trial(s, err);
    if (status == REPLOG_OK && !s->http) status = http_start(s, err);
    if (status == REPLOG_OK && s->http) status = inventory_meter_start(s, err);
    if (status != REPLOG_OK) {
        remove_pid(s);
        return status;
    }
    atomic_store(&s->is_started, true);
    warn_if_insecure(s);
    retention_warn(s);
    log_event(&s->log, LOG_INFO, "serving", log_text("listen", s->options.listen),
              log_text("http", s->options.http),
              log_text("kafka", s->options.kafka_listen[0] ? s->options.kafka_listen : NULL),
              log_u64("max_connections", s->options.max_connections),
              log_u64("max_readers", s->options.max_readers), log_u64("threads", s->io.n_threads));
    return REPLOG_OK;
}

/* ---- Stopping */

void server_stop(struct server *s) {
    uint64_t until_ms = clock_mono_ms() + TRANSFER_MS;
    kafka_dismiss(s, TRANSFER_MS);
    replica_drain(s->replica, until_ms - min_u64(until_ms, clock_mono_ms()));
    appends_drain(s);
    forward_drain(s);
    reads_wake_all(s);
    logins_stop(s);
    kafka_drain(s, DRAIN_MS);
    rpc_server_drain(s->rpc, DRAIN_MS);
    archiver_drain(s->archiver, UPLOAD_MS);
    http_stop(s);
    if (archiver_stop(s->archiver, STOP_MS))
        (void)replica_stop(s->replica, STOP_MS, FLUSH_MS);
    else
        log_event(&s->log, LOG_WARN, "stop_timed_out", log_text("part", "archive"),
                  log_text("effect", "the next start replays more"));
    remove_pid(s);
    log_event(&s->log, LOG_INFO, "stopped");
}
