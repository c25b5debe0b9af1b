#include "replica/repair/scrub_round.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/logger.h"
#include "kafka/batches/packed.h"
#include "replica/replica.h"

enum {
    NEXT_ROUND_MS = 6 * 3600 * 1000,
    AFTER_ERROR_MS = 10 * 60 * 1000,
    FILLED_LOOK_MS = 1000,
    SAVE_MS = 10000,
    LEAST_BYTES_PER_MS = (16 << 20) / 1000,
    MOST_ROUND_MS = 20 * 3600 * 1000, /* without the time of the reads themselves */
    SLICE_BYTES = 1 << 20,
    SMALL_FILE_BYTES = 16 << 10,
    READER_SLICES = 16 /* then the reader is closed, to release its segment */
};

/* ---- The file has these numbers, the name of the walk's log, the position in the tables,
 * and a hash of all that. That of version 0.8 also has the places of holes, after the name. */

#define SCRUB_FILE "SCRUB"
enum {
    INCARNATION,
    HAS_SCRUBBED,
    SCRUBBED_WALL_MS,
    PHASE,
    END_SEQ,
    DONE_BYTES,
    TOTAL_BYTES,
    HAS_MISSED,
    WAL_SEQ,
    LOG_ID,
    LOG_LAST_SEQ,
    WALK_SEQ,
    N_HOLES,
    NUMBERS
};

static void write_file(struct scrub_round *s) {
    const struct scrub_worker_options *o = s->options;
    struct buffer b = {0};
    s->has_file = true;
    s->saved_ms = clock_mono_ms();
    uint64_t age_ms = s->saved_ms - (uint64_t)o->stats->scrubbed_ms;
    const uint64_t numbers[NUMBERS] = {[INCARNATION] = wal_identity(o->wal).incarnation,
                                       [HAS_SCRUBBED] = o->stats->has_scrubbed,
                                       [SCRUBBED_WALL_MS] = clock_wall_us() / 1000 - age_ms,
                                       [PHASE] = s->phase,
                                       [END_SEQ] = s->end_seq,
                                       [DONE_BYTES] = s->done_bytes,
                                       [TOTAL_BYTES] = s->total_bytes,
                                       [HAS_MISSED] = s->has_missed,
                                       [WAL_SEQ] = s->seq,
                                       [LOG_ID] = s->walk.log.id,
                                       [LOG_LAST_SEQ] = s->walk.log.last_seq,
                                       [WALK_SEQ] = s->walk.seq};
    for (size_t i = 0; i < NUMBERS; i++) buffer_u64(&b, numbers[i]);
    buffer_append(&b, s->walk.log.name, sizeof s->walk.log.name);
    /* A shortened key is an earlier position. */
    buffer_append(&b, s->table_position.data,
                  min_u64(s->table_position.size_bytes, SMALL_FILE_BYTES / 2));
    if (!b.failed) buffer_u64(&b, hash64(b.data, b.size_bytes));
    if (!b.failed) (void)disk_replace(o->io->disk, o->dir, SCRUB_FILE, &b, &(bool){false}, NULL);
    buffer_free(&b);
}

void scrub_round_save(struct scrub_round *s) {
    if (s->options->reads && (s->phase != SCRUB_RESTS || !s->has_file)) write_file(s);
}

static void read_file(struct scrub_round *s) {
    const struct scrub_worker_options *o = s->options;
    const struct disk *disk = o->io->disk;
    const size_t holes_at = NUMBERS * sizeof(uint64_t) + sizeof s->walk.log.name;
    struct wal_path path;
    struct disk_file *file = NULL;
    uint8_t bytes[SMALL_FILE_BYTES];
    uint64_t n[NUMBERS];
    size_t got = 0;
    (void)snprintf(path.text, sizeof path.text, "%s/" SCRUB_FILE, o->dir);
    if (disk->open(disk->ctx, path.text, DISK_READ, &file, NULL) != REPLOG_OK) return;
    replog_status status = disk->read(file, bytes, sizeof bytes, 0, &got, NULL);
    disk->close(file);
    if (status || got < holes_at + 8 || get_u64(bytes + got - 8) != hash64(bytes, got - 8)) return;
    for (size_t i = 0; i < NUMBERS; i++) n[i] = get_u64(bytes + 8 * i);
    if (n[INCARNATION] != wal_identity(o->wal).incarnation || n[PHASE] > SCRUB_HISTORY) return;
    const size_t key_at = holes_at + 16 * min_u64(n[N_HOLES], SMALL_FILE_BYTES);
    if (got < key_at + 8) return;
    for (size_t at = holes_at; at < key_at; at += 16)
        (void)holes_add(replica_holes(o->replica), get_u64(bytes + at), get_u64(bytes + at + 8), 0);
    s->has_file = n[N_HOLES] == 0;
    uint64_t wall_ms = clock_wall_us() / 1000;
    o->stats->scrubbed_ms -= (int64_t)(wall_ms - min_u64(wall_ms, n[SCRUBBED_WALL_MS]));
    o->stats->has_scrubbed = n[HAS_SCRUBBED];
    if (!o->reads || n[PHASE] == SCRUB_RESTS) return;
    s->phase = (enum scrub_phase)n[PHASE];
    s->is_continued = true;
    s->end_seq = s->walk.last_id = n[END_SEQ];
    s->done_bytes = n[DONE_BYTES];
    s->total_bytes = n[TOTAL_BYTES];
    s->has_missed = n[HAS_MISSED];
    s->seq = n[WAL_SEQ];
    s->walk.log.id = n[LOG_ID];
    s->walk.log.last_seq = n[LOG_LAST_SEQ];
    s->walk.seq = n[WALK_SEQ];
    memcpy(s->walk.log.name, bytes + NUMBERS * sizeof(uint64_t), sizeof s->walk.log.name - 1);
    buffer_append(&s->table_position, bytes + key_at, got - 8 - key_at);
}

/* ---- The WAL */

/* Returns the position at which a round that has reached `seq` continues. If the log was trimmed
 * beyond that position, the round continues in the middle of the remaining log. The first segment
 * is avoided because it is trimmed next, and cannot be recycled while it is read. */
static uint64_t continue_at(uint64_t seq, uint64_t first_seq, uint64_t end_seq) {
    if (seq >= first_seq) return seq;
    if (seq == 0 || end_seq < first_seq) return first_seq;
    return first_seq + (end_seq - first_seq) / 2;
}

static void close_reader(struct scrub_round *s) {
    wal_reader_close(s->reader);
    s->reader = NULL;
    s->slices = 0;
}

static replog_status check_slice(struct scrub_round *s, uint64_t end_seq, replog_error *err) {
    replog_status status = REPLOG_OK;
    if (!s->reader) {
        status = wal_reader_open(s->options->wal, s->seq, &s->reader, err);
        if (status == REPLOG_OK) wal_reader_skip_caches(s->reader);
    }
    for (size_t bytes = 0; status == REPLOG_OK && bytes < SLICE_BYTES;) {
        struct block_header header;
        const uint8_t *block;
        status = wal_reader_next(s->reader, end_seq, &header, &block, err);
        if (status != REPLOG_OK) break;
        s->seq = block_last_seq(&header) + 1;
        bytes += header.length;
        s->done_bytes += header.length;
        stats_add(&s->options->stats->scrubbed_bytes, header.length);
    }
    return status;
}

static void report(struct scrub_round *s, replog_status status, const replog_error *err) {
    struct logger *log = s->options->io->log;
    stats_add(&s->options->stats->scrub_errors, 1);
    s->has_missed |= status != REPLOG_DATA_LOSS;
    if (status == REPLOG_DATA_LOSS)
        log_event(log, LOG_ERROR, "scrub_found_damage", log_text("error", err->text));
    else
        log_event(log, LOG_WARN, "scrub_failed", log_text("error", err->text));
}

/* Checks the next slice of the log. Returns false if the round has ended, at the end of the log or
 * at damaged data. */
static bool run_wal_slice(struct scrub_round *s) {
    replog_error err;
    uint64_t end_seq = min_u64(s->end_seq, atomic_load(s->options->readable_seq));
    if (!s->reader) s->seq = continue_at(s->seq, wal_first_seq(s->options->wal), end_seq);
    if (s->seq > end_seq) return false;
    replog_status status = check_slice(s, end_seq, &err);
    if (status != REPLOG_OK || ++s->slices >= READER_SLICES) close_reader(s);
    if (status == REPLOG_OK || status == REPLOG_ABORTED) return true;
    if (status != REPLOG_NOT_FOUND && status != REPLOG_OUT_OF_RANGE) report(s, status, &err);
    if (status == REPLOG_DATA_LOSS) atomic_store(s->options->damaged, true);
    return false;
}

static void check_small_files(struct scrub_round *s) {
    replog_error err;
    if (small_file_mender_check(&s->small_files, &err)) report(s, REPLOG_DATA_LOSS, &err);
}

/* ---- The store */

/* Reports a batch of version 0.7 if it is invalid. Waits for room only if keys depend on it. */
static bool check_batch(void *user, const struct history_block *b) {
    const struct scrub_round *s = user;
    struct block_header h = b->header;
    struct blob *plain = NULL;
    enum kafka_flaw flaw;
    if (!kafka_is_unchecked(b->bytes, &h)) return true;
    (void)kafka_unpack_judging(&(const uint8_t *){b->bytes}, &h, &plain, &flaw, NULL);
    blob_unref(plain);
    return flaw < KAFKA_INVALID ||
           replica_report_invalid_batch(s->options->replica, b->log_id, h.first_seq) ||
           flaw != KAFKA_AMBIGUOUS;
}

static void note_store(struct scrub_round *s, uint64_t bytes, replog_status status,
                       const replog_error *err) {
    s->done_bytes += bytes;
    stats_add(&s->options->stats->scrubbed_store_bytes, bytes);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) report(s, status, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(s->options->replica, err);
}

/* This function and the next return false at the end of their phase. */
static bool run_table_slice(struct scrub_round *s, struct store *store) {
    replog_error err;
    uint64_t bytes = 0;
    replog_status status = store->ops->check(store, &s->table_position, &bytes, &err);
    note_store(s, bytes, status, &err);
    return s->table_position.size_bytes > 0;
}

static bool run_history_slice(struct scrub_round *s, struct store *store) {
    struct continuity_walk *w = &s->walk;
    replog_error err;
    w->read_bytes = 0;
    replog_status status = continuity_walk_on(w, store, SLICE_BYTES, &err);
    note_store(s, w->read_bytes, status, &err);
    if (status == REPLOG_OK || w->seq == UINT64_MAX) return status == REPLOG_OK;
    uint64_t seq = cause_is_hole(replog_error_cause(&err))
                       ? store->ops->pass_hole(store, w->log.id, w->seq)
                       : 0;
    w->seq = seq ? seq : w->log.last_seq + 1;
    return true;
}

/* ---- Rounds */

static void begin_round(struct scrub_round *s) {
    const struct scrub_worker_options *o = s->options;
    const struct store_ops *ops = o->store->ops;
    s->phase = SCRUB_WAL;
    s->end_seq = max_u64(atomic_load(o->readable_seq), ops->applied(o->store));
    s->walk = (struct continuity_walk){.last_id = s->end_seq, .visit = check_batch, .user = s};
    s->total_bytes =
        1 + wal_size_bytes(o->wal) + (ops->content_bytes ? ops->content_bytes(o->store) : 0);
    s->done_bytes = 0;
    s->has_missed = s->is_continued = false;
}

/* Returns the time until the next round. Each start is followed by a whole one. */
static uint64_t end_round(struct scrub_round *s) {
    const struct scrub_worker_options *o = s->options;
    log_event(o->io->log, LOG_DEBUG, "scrub_finished", log_u64("next_seq", s->seq));
    buffer_free(&s->table_position);
    s->phase = SCRUB_RESTS;
    s->seq = s->done_bytes = s->total_bytes = 0;
    if (!atomic_load(o->damaged)) s->checks_rest = false;
    if (o->reads && !s->has_missed) {
        o->stats->scrubbed_ms = (int64_t)clock_mono_ms();
        o->stats->has_scrubbed = true;
    }
    if (o->reads) write_file(s);
    return s->is_continued ? 0 : s->has_missed ? AFTER_ERROR_MS : NEXT_ROUND_MS;
}

/* Tables may grow ahead of the round, so it gets faster once it has exceeded its plan. */
static uint64_t pause_ms(const struct scrub_round *s, uint64_t slice_bytes) {
    uint64_t bytes_per_ms = max_u64(LEAST_BYTES_PER_MS, s->total_bytes / MOST_ROUND_MS);
    bytes_per_ms *= max_u64(s->done_bytes / max_u64(s->total_bytes, 64 * (uint64_t)SLICE_BYTES), 1);
    return max_u64(slice_bytes, SLICE_BYTES) / bytes_per_ms;
}

/* Returns the time from its beginning to the next slice. */
static uint64_t run_slice(struct scrub_round *s) {
    uint64_t before_bytes = s->done_bytes;
    if (s->phase == SCRUB_WAL && !run_wal_slice(s)) {
        close_reader(s);
        check_small_files(s);
        s->phase = s->walk.seq ? SCRUB_HISTORY : SCRUB_TABLES;
    }
    if (s->phase == SCRUB_WAL) return pause_ms(s, s->done_bytes - before_bytes);
    struct store *store = replica_store(s->options->replica);
    if (!s->options->reads || !s->options->store->ops->check) return end_round(s);
    if (!store) return FILLED_LOOK_MS;
    if (s->phase == SCRUB_TABLES && !run_table_slice(s, store)) s->phase = SCRUB_HISTORY;
    if (s->phase == SCRUB_HISTORY && !run_history_slice(s, store)) return end_round(s);
    return pause_ms(s, s->done_bytes - before_bytes);
}

uint64_t scrub_round_step(struct scrub_round *s) {
    uint64_t now_ms = clock_mono_ms();
    if (now_ms >= s->saved_ms + SAVE_MS) scrub_round_save(s);
    if (!s->options->reads && !s->checks_rest) return WORKER_SLEEPS;
    if (now_ms < s->due_ms) return s->due_ms - now_ms;
    if (s->phase == SCRUB_RESTS) begin_round(s);
    s->due_ms = now_ms + run_slice(s);
    s->options->stats->scrub_done_bytes = min_u64(s->done_bytes, s->total_bytes);
    s->options->stats->scrub_total_bytes = s->total_bytes;
    return s->due_ms - min_u64(s->due_ms, clock_mono_ms());
}

void scrub_round_go_on(struct scrub_round *s, uint64_t seq) {
    bool had_begun = s->options->reads || s->checks_rest;
    close_reader(s);
    if (s->phase == SCRUB_RESTS) begin_round(s);
    s->checks_rest = true;
    s->phase = SCRUB_WAL;
    s->end_seq = max_u64(s->end_seq, atomic_load(s->options->readable_seq));
    s->seq = had_begun ? seq : 0;
    s->due_ms = clock_mono_ms();
}

void scrub_round_init(struct scrub_round *s, const struct scrub_worker_options *options) {
    uint64_t now_ms = clock_mono_ms();
    *s = (struct scrub_round){.options = options,
                              .due_ms = now_ms + options->first_round_ms,
                              .saved_ms = now_ms,
                              .small_files = {.options = options},
                              .walk = {.visit = check_batch, .user = s}};
    options->stats->scrubbed_ms = (int64_t)now_ms;
    read_file(s);
}

void scrub_round_free(struct scrub_round *s) {
    wal_reader_close(s->reader);
    buffer_free(&s->table_position);
}
