#include "replica/scrub_worker.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/logger.h"
#include "kafka/batches/packed.h"
#include "replica/saved/age_file.h"
#include "replica/saved/time_file.h"
#include "replica/damage.h"
#include "replica/gap_check.h"
#include "replica/repair.h"
#include "replica/room_maker.h"
#include "state/entries/continuity.h"

enum {
    NEXT_ROUND_MS = 6 * 3600 * 1000,
    SLICE_BYTES = 1 << 20,
    SMALL_FILE_BYTES = 16 << 10,
    SLICE_WAIT_MS = 62, /* about 16 MiB a second */
    READER_SLICES = 16  /* number of slices after which the reader is closed, to release its
                           segment */
};

struct scrub_worker {
    struct scrub_worker_options options;
    _Atomic(struct worker *) worker; /* the run loop wakes it, and may have started before it */
    atomic_bool stop;
    uint64_t due_ms;     /* time of the next slice */
    uint64_t end_due_ms; /* time of the next wal_save_end */
    struct wal_reader *reader;
    unsigned slices;  /* since the reader was opened */
    uint64_t seq;     /* position of the current round; 0: a new round begins */
    bool checks_rest; /* reads the log once although --scrub is off, because damage rarely comes
                         alone */
    bool is_at_store; /* the round has passed the log */
    struct buffer store_position;
    bool is_at_history; /* it has passed the files of the store, too */
    struct continuity_walk walk;
    struct gap_check gaps;
    struct room_maker room;
    struct repair *repair;
    atomic_bool is_clean;
    bool has_saved_successor;
};

/* Returns the position at which a round that has reached `seq` continues. If the log was trimmed
 * beyond that position, the round continues in the middle of the remaining log. The first segment
 * is avoided because it is trimmed next, and cannot be recycled while it is read. */
static uint64_t continue_at(uint64_t seq, uint64_t first_seq, uint64_t end_seq) {
    if (seq >= first_seq) return seq;
    if (seq == 0 || end_seq < first_seq) return first_seq;
    return first_seq + (end_seq - first_seq) / 2;
}

static void close_reader(struct scrub_worker *s) {
    wal_reader_close(s->reader);
    s->reader = NULL;
    s->slices = 0;
}

static replog_status check_slice(struct scrub_worker *s, uint64_t end_seq, replog_error *err) {
    replog_status status = REPLOG_OK;
    if (!s->reader) {
        status = wal_reader_open(s->options.wal, s->seq, &s->reader, err);
        if (status == REPLOG_OK) wal_reader_skip_caches(s->reader);
    }
    for (size_t bytes = 0; status == REPLOG_OK && bytes < SLICE_BYTES;) {
        struct block_header header;
        const uint8_t *block;
        status = wal_reader_next(s->reader, end_seq, &header, &block, err);
        if (status != REPLOG_OK) break;
        s->seq = block_last_seq(&header) + 1;
        bytes += header.length;
        stats_add(&s->options.stats->scrubbed_bytes, header.length);
    }
    return status;
}

static void report(const struct scrub_worker *s, replog_status status, const replog_error *err) {
    struct logger *log = s->options.io->log;
    stats_add(&s->options.stats->scrub_errors, 1);
    if (status == REPLOG_DATA_LOSS)
        log_event(log, LOG_ERROR, "scrub_found_damage", log_text("error", err->text));
    else
        log_event(log, LOG_WARN, "scrub_failed", log_text("error", err->text));
}

/* Checks the next slice of the log. Returns false if the round has ended, at the end of the log or
 * at damaged data. */
static bool run_slice(struct scrub_worker *s) {
    replog_error err;
    uint64_t end_seq = atomic_load(s->options.readable_seq);
    if (!s->reader) s->seq = continue_at(s->seq, wal_first_seq(s->options.wal), end_seq);
    if (s->seq > end_seq) return false;
    replog_status status = check_slice(s, end_seq, &err);
    if (status != REPLOG_OK || ++s->slices >= READER_SLICES) close_reader(s);
    if (status == REPLOG_OK || status == REPLOG_ABORTED) return true;
    if (status != REPLOG_NOT_FOUND && status != REPLOG_OUT_OF_RANGE) report(s, status, &err);
    if (status == REPLOG_DATA_LOSS) atomic_store(s->options.damaged, true);
    return false;
}

/* Reports small files that the next start could not read. In a cluster, it then copies the log. */
static void check_small_files(const struct scrub_worker *s) {
    static const char *const names[] = {"MANIFEST", "VOTE", "END", "LINEAGE"};
    const struct disk *disk = s->options.io->disk;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct wal_path path;
        struct disk_file *file = NULL;
        uint8_t bytes[SMALL_FILE_BYTES];
        size_t got;
        replog_error err;
        (void)snprintf(path.text, sizeof path.text, "%s/wal/%s", s->options.dir, names[i]);
        if (disk->open(disk->ctx, path.text, DISK_READ, &file, NULL) != REPLOG_OK) continue;
        if (disk->uncache) disk->uncache(file);
        if (disk->read(file, bytes, sizeof bytes, 0, &got, &err) == REPLOG_DATA_LOSS)
            report(s, REPLOG_DATA_LOSS, &err);
        disk->close(file);
    }
}

/* Reports a batch of version 0.7 if it is invalid. Waits for room only if keys depend on it. */
static bool check_batch(void *user, const struct history_block *b) {
    const struct scrub_worker *s = user;
    struct block_header h = b->header;
    struct blob *plain = NULL;
    enum kafka_flaw flaw;
    if (!kafka_is_unchecked(b->bytes, &h)) return true;
    (void)kafka_unpack_judging(&(const uint8_t *){b->bytes}, &h, &plain, &flaw, NULL);
    blob_unref(plain);
    return flaw < KAFKA_INVALID ||
           replica_report_invalid_batch(s->options.replica, b->log_id, h.first_seq) ||
           flaw != KAFKA_AMBIGUOUS;
}

/* Checks the next slice of the store. Returns false at its end, and after an error. */
static bool run_store_slice(struct scrub_worker *s) {
    struct store *store = s->options.store;
    replog_error err;
    uint64_t bytes = 0;
    if (!s->options.reads || !store->ops->check) return false;
    replog_status status = REPLOG_NOT_FOUND;
    if (!s->is_at_history) status = store->ops->check(store, &s->store_position, &bytes, &err);
    s->is_at_history = status == REPLOG_NOT_FOUND;
    if (s->is_at_history && replica_store(s->options.replica))
        status = continuity_walk_on(&s->walk, store, SLICE_BYTES, &err);
    stats_add(&s->options.stats->scrubbed_store_bytes, bytes);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) report(s, status, &err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(s->options.replica, &err);
    return status == REPLOG_OK;
}

/* A round reads the log, and then the store. */
static uint64_t run_round(struct scrub_worker *s) {
    uint64_t now_ms = clock_mono_ms();
    if (!s->options.reads && !s->checks_rest) return WORKER_SLEEPS;
    if (now_ms < s->due_ms) return s->due_ms - now_ms;
    uint64_t wait_ms = SLICE_WAIT_MS;
    if (!s->is_at_store && !run_slice(s)) {
        close_reader(s);
        check_small_files(s);
        s->is_at_store = true;
    }
    if (s->is_at_store && !run_store_slice(s)) {
        log_event(s->options.io->log, LOG_DEBUG, "scrub_finished", log_u64("next_seq", s->seq));
        buffer_free(&s->store_position);
        s->is_at_store = s->is_at_history = false;
        s->seq = s->walk.seq = 0;
        wait_ms = NEXT_ROUND_MS;
        if (!atomic_load(s->options.damaged)) s->checks_rest = false;
    }
    s->due_ms = clock_mono_ms() + wait_ms;
    return wait_ms;
}

/* Continues to read after the place that was repaired. */
static void go_on(struct scrub_worker *s, uint64_t seq) {
    bool had_begun = s->options.reads || s->checks_rest;
    close_reader(s);
    s->checks_rest = true;
    s->is_at_store = false;
    s->seq = had_begun ? seq : 0;
    s->due_ms = clock_mono_ms();
    atomic_store(s->options.damaged, false);
}

uint64_t scrub_worker_save_end(struct scrub_worker *s) {
    const struct scrub_worker_options *o = &s->options;
    uint64_t commit_seq = o->saves_commit ? atomic_load(o->readable_seq) : 0, pause_ms;
    replog_error err;
    replog_status status = wal_save_end(o->wal, commit_seq, &pause_ms, &err);
    if (status && status != REPLOG_RESOURCE_EXHAUSTED) o->inbox->fail(o->inbox->user, err.text);
    s->end_due_ms = clock_mono_ms() + pause_ms;
    return pause_ms;
}

/* Keeps a cluster that was replaced stopped, also after a restart while its successor is away. */
static void save_successor(struct scrub_worker *s) {
    const struct scrub_worker_options *o = &s->options;
    struct replica_view view;
    struct lineage lineage;
    struct wal_path dir;
    if (s->has_saved_successor) return;
    replica_view(o->replica, &view);
    if (!view.successor_id) return;
    (void)snprintf(dir.text, sizeof dir.text, "%s/wal", o->dir);
    if (lineage_load(o->io->disk, dir.text, view.cluster_id, &lineage, NULL) != REPLOG_OK) return;
    lineage.successor = view.successor_id;
    s->has_saved_successor =
        lineage_save(o->io->disk, dir.text, view.cluster_id, &lineage, NULL) == REPLOG_OK;
}

static uint64_t step(void *user) {
    struct scrub_worker *s = user;
    uint64_t seq;
    if (atomic_load(&s->stop)) return WORKER_ENDS;
    if (!atomic_load(&s->is_clean) &&
        damage_clean(s->options.replica, s->options.io, s->options.dir))
        atomic_store(&s->is_clean, true);
    time_file_save(s->options.time_file, false);
    save_successor(s);
    uint64_t gaps_ms = gap_check_step(&s->gaps);
    room_maker_step(&s->room);
    replica_review_store_damage(s->options.replica);
    uint64_t now_ms = clock_mono_ms();
    uint64_t end_ms = now_ms < s->end_due_ms ? s->end_due_ms - now_ms : scrub_worker_save_end(s);
    uint64_t ages_ms = age_file_save(s->options.ages, false);
    uint64_t read_ms = run_round(s), repair_ms = repair_step(s->repair);
    if (repair_is_done(s->repair, &seq)) {
        go_on(s, seq);
        return 0;
    }
    if (gaps_ms < read_ms) read_ms = gaps_ms;
    if (ages_ms < read_ms) read_ms = ages_ms;
    if (end_ms < read_ms) read_ms = end_ms;
    return read_ms < repair_ms ? read_ms : repair_ms;
}

bool scrub_worker_is_clean(const struct scrub_worker *s) {
    return atomic_load(&s->is_clean);
}

void scrub_worker_wake(struct scrub_worker *s) {
    const struct replica_io *io = s->options.io;
    struct worker *worker = atomic_load(&s->worker);
    if (worker) io->wake(io->ctx, worker);
}

static void wake(void *user) {
    scrub_worker_wake(user);
}

struct scrub_worker *scrub_worker_new(const struct scrub_worker_options *options) {
    struct scrub_worker *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->options = *options;
    s->gaps.replica = s->room.replica = options->replica;
    s->walk = (struct continuity_walk){.visit = check_batch, .user = s};
    s->due_ms = clock_mono_ms() + options->first_round_ms;
    s->repair = repair_new(options->replica, options->writer, wake, s);
    if (s->repair) return s;
    free(s);
    return NULL;
}

/* Runs at normal priority to avoid priority inversion on the log's mutex. */
replog_status scrub_worker_start(struct scrub_worker *s, replog_error *err) {
    const struct replica_io *io = s->options.io;
    struct worker *worker = NULL;
    replog_status status = io->start(io->ctx, WORKER_SCRUB, "scrub", step, s, &worker, err);
    atomic_store(&s->worker, worker);
    return status;
}

bool scrub_worker_stop(struct scrub_worker *s, uint64_t timeout_ms) {
    const struct replica_io *io = s->options.io;
    atomic_store(&s->stop, true);
    if (s->worker && !io->join(io->ctx, s->worker, timeout_ms)) return false;
    gap_check_cancel(&s->gaps);
    return true;
}

void scrub_worker_free(struct scrub_worker *s) {
    if (!s) return;
    const struct replica_io *io = s->options.io;
    if (s->worker) io->release(io->ctx, s->worker);
    wal_reader_close(s->reader);
    buffer_free(&s->store_position);
    gap_check_cancel(&s->gaps);
    repair_free(s->repair);
    free(s);
}
