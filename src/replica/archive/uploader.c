/* The uploader writes the committed blocks of the WAL to the archive: when they fill an object,
 * when the oldest one has waited for some seconds, or when a truncation waits for them. While
 * objects are under way, only a full one follows them (transfers.h).
 *
 * A member that stops, or has no leader, uploads the missing blocks: it may be the last member. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "replica/archive/backup_end.h"
#include "replica/archive/backup_source.h"
#include "replica/archive/transfers.h"

enum {
    MAX_UPLOADS = 3,     /* at once */
    LOOK_MS = 20,        /* while blocks are waiting */
    STOP_TRIES_MS = 6000 /* a stop repeats a failed upload for this time */
};

struct uploader {
    struct duty duty;
    enum { FINDS_END, AWAITS_BASE, UPLOADS } phase;
    uint64_t last_seq;           /* of the backup */
    struct backup_source source; /* has the next blocks */
    uint64_t read_us;            /* it had all blocks up to this time of the cluster */
    uint64_t due_ms;             /* of the upload; 0: no block is waiting */
    bool has_reported;           /* the age of the oldest block that the backup lacked at first */
    uint64_t led_ms;             /* without a term: the last time at which a leader was known */
    uint64_t stop_ms;            /* when the stop began; 0: it has not */
    /* For each of the transfers: its last seq, and read_us at its beginning. */
    struct upload {
        uint64_t last_seq, read_us;
    } uploads[MAX_UPLOADS];
};

/* Shows the end of the backup, and the time up to which it is complete; 0: that is not known. */
static void report(struct uploader *u, uint64_t complete_us) {
    u->duty.uploaded_seq = u->last_seq;
    u->duty.uploaded_ms = u->duty.term ? clock_mono_ms() : 0;
    struct archive_progress *p = archive_link_lock(u->duty.link, u->duty.term);
    p->last_seq = complete_us ? u->last_seq : 0;
    p->needs_base = u->phase == AWAITS_BASE;
    if (complete_us) p->complete_us = complete_us;
    archive_link_unlock(u->duty.link);
}

static replog_status find_end(struct uploader *u, replog_error *err) {
    struct duty *d = &u->duty;
    struct archive_list bases = {0};
    atomic_store(&d->signals->has_swept, false);
    replog_status status = backup_end_find(d, &bases, &u->last_seq, err);
    if (status == REPLOG_OK && !u->last_seq && bases.n > 0)
        log_problem(d->io->log, LOG_ERROR, "archive_gap",
                    log_u64("wal_first_seq", wal_first_seq(replica_log(d->replica))),
                    log_text("action", "the backup begins again with a new base"));
    free(bases.items);
    if (status != REPLOG_OK) return status;
    u->phase = u->last_seq ? UPLOADS : AWAITS_BASE;
    u->source = (struct backup_source){.replica = d->replica, .pos.seq = u->last_seq};
    u->due_ms = clock_mono_ms(); /* the blocks may have waited for an election already */
    u->has_reported = false;
    if (!u->last_seq) atomic_store(&d->signals->wants_base, true);
    if (!u->last_seq) duty_succeeded(d);
    replica_uploaded(d->replica, d->term, u->last_seq);
    report(u, 0);
    return REPLOG_OK;
}

/* A reader would keep its segment during an outage. */
static void close_reader(struct uploader *u) {
    wal_reader_close(u->source.reader);
    u->source.reader = NULL;
}

/* Returns the name for the blocks that were read. They follow after_seq. */
static struct archive_name seal(struct uploader *u, uint64_t after_seq) {
    struct backup_source *s = &u->source;
    struct slice blocks = {s->bytes.data, s->bytes.size_bytes};
    struct archive_name name = duty_name(&u->duty, IN_WAL);
    name.wal.last_seq = s->pos.seq;
    name.wal.first_seq = after_seq + 1;
    name.wal.chain = s->pos.chain;
    name.wal.hash = hash64(blocks.data, blocks.size_bytes);
    close_reader(u);
    struct block_header first = {0};
    (void)block_peek(blocks.data, blocks.size_bytes, &first, NULL);
    if (!u->has_reported) report(u, first.timestamp_us);
    u->has_reported = true;
    u->due_ms = s->pos.seq < s->limit_seq ? u->due_ms : 0;
    return name;
}

static void take_upload(struct uploader *u, struct upload done) {
    struct duty *d = &u->duty;
    u->last_seq = done.last_seq;
    if (d->term) replica_uploaded(d->replica, d->term, u->last_seq);
    report(u, done.read_us);
    duty_succeeded(d);
}

static replog_status begin_upload(struct uploader *u) {
    unsigned n = transfers_count(u->duty.transfers);
    const struct archive_name name = seal(u, n ? u->uploads[n - 1].last_seq : u->last_seq);
    u->uploads[n] = (struct upload){name.wal.last_seq, u->read_us};
    transfers_add(u->duty.transfers, &name, &u->source.bytes);
    return REPLOG_OK;
}

static void end_upload(struct uploader *u) {
    transfers_pop(u->duty.transfers);
    take_upload(u, u->uploads[0]);
    memmove(u->uploads, u->uploads + 1, sizeof u->uploads - sizeof *u->uploads);
}

/* Reads new blocks. Sets *is_due if they should be uploaded now. */
static replog_status gather(struct uploader *u, bool *is_due, replog_error *err) {
    struct duty *d = &u->duty;
    struct backup_source *s = &u->source;
    uint64_t now_us = archive_view_now_us(&d->view), wait_ms = archive_view_upload_ms(&d->view);
    size_t max_bytes = d->view.object_bytes;
    s->limit_seq = replica_readable_seq(d->replica);
    replog_status status = s->bytes.size_bytes < max_bytes
                               ? backup_source_add_blocks(s, max_bytes - s->bytes.size_bytes, err)
                               : REPLOG_OK;
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    if (s->bytes.size_bytes == 0) return REPLOG_OK;
    /* The time is counted from the last look that found nothing more. */
    uint64_t waited_ms = u->read_us && now_us > u->read_us ? (now_us - u->read_us) / 1000 : 0;
    if (!u->due_ms) u->due_ms = clock_mono_ms() + wait_ms - min_u64(waited_ms, wait_ms);
    u->read_us = s->pos.seq < s->limit_seq ? s->last_us : now_us;
    bool is_awaited = clock_mono_ms() >= u->due_ms || d->view.dropping_seq > u->last_seq;
    *is_due = s->bytes.size_bytes >= max_bytes || (is_awaited && !transfers_count(d->transfers));
    return REPLOG_OK;
}

static void end(struct duty *d) {
    transfers_cancel(d->transfers);
    backup_source_close(&((struct uploader *)d)->source);
}

/* Returns true if no further blocks should be read now. */
static bool must_wait(const struct uploader *u) {
    const struct duty *d = &u->duty;
    return !transfers_have_room(d->transfers) ||
           (transfers_count(d->transfers) && (u->phase != UPLOADS || d->pause_ms));
}

static replog_status step(struct duty *d, replog_error *err) {
    struct uploader *u = (struct uploader *)d;
    uint64_t now_us = archive_view_now_us(&d->view);
    if (u->phase == AWAITS_BASE && !atomic_load(&d->signals->has_swept)) {
        d->wait_ms = DUTY_IDLE_MS;
        return REPLOG_OK;
    }
    bool is_done, is_due = false;
    replog_status status = transfers_poll(d->transfers, true, &is_done, err);
    if (status != REPLOG_OK) close_reader(u);
    if (is_done) end_upload(u);
    if (status != REPLOG_OK || is_done) return status;
    if (must_wait(u)) {
        d->wait_ms = DUTY_IDLE_MS;
        return REPLOG_OK;
    }
    if (u->phase != UPLOADS) return find_end(u, err);
    status = gather(u, &is_due, err);
    if (status != REPLOG_OK) { /* the WAL was trimmed during an outage, or cannot be read */
        backup_source_close(&u->source);
        u->phase = FINDS_END;
        return status == REPLOG_OUT_OF_RANGE ? REPLOG_OK : REPLOG_UNAVAILABLE;
    }
    if (is_due) return begin_upload(u);
    d->wait_ms = LOOK_MS;
    if (u->last_seq < u->source.limit_seq || transfers_count(d->transfers)) return REPLOG_OK;
    transfers_cancel(d->transfers);
    buffer_free(&u->source.bytes);
    u->due_ms = 0;
    u->read_us = now_us;
    report(u, now_us);
    duty_succeeded(d);
    d->wait_ms = DUTY_IDLE_MS;
    return REPLOG_OK;
}

/* ---- Without a leader */

void uploader_log_missing(struct duty *d, const char *reason) {
    struct replica_view v;
    replica_view(d->replica, &v);
    uint64_t commit_seq = max_u64(v.commit_seq, replica_readable_seq(d->replica));
    if (d->uploaded_seq < commit_seq)
        log_event(d->io->log, LOG_WARN, "archive_incomplete",
                  log_u64("uploaded_seq", d->uploaded_seq), log_u64("commit_seq", commit_seq),
                  log_text("error", reason),
                  log_text("action", "keep this directory until a leader has uploaded the rest"));
}

/* Uploads the blocks that were read, on this worker. */
static replog_status upload(struct uploader *u, replog_error *err) {
    struct buffer *blocks = &u->source.bytes;
    const struct archive_name name = seal(u, u->last_seq);
    replog_status status =
        duty_put(&u->duty, &name, (struct slice){blocks->data, blocks->size_bytes}, err);
    buffer_clear(blocks);
    if (status == REPLOG_OK) take_upload(u, (struct upload){name.wal.last_seq, u->read_us});
    return status;
}

static bool has_leader(const struct duty *d) {
    struct replica_view v;
    replica_view(d->replica, &v);
    return v.leader != 0;
}

/* Uploads up to `seq`, or until a leader can do that. A recent leader needs no listing. */
static replog_status upload_rest(struct uploader *u, uint64_t seq, replog_error *err) {
    struct duty *d = &u->duty;
    struct archive_list bases = {0};
    replog_status status = REPLOG_OK;
    u->last_seq = d->uploaded_seq;
    if (!u->last_seq || !d->uploaded_ms ||
        clock_mono_ms() - d->uploaded_ms > 2 * archive_view_upload_ms(&d->view) ||
        u->last_seq < wal_base(replica_log(d->replica)).seq)
        status = backup_end_find(d, &bases, &u->last_seq, err);
    free(bases.items);
    if (status != REPLOG_OK) return status;
    report(u, 0);
    if (!u->last_seq)
        return error_set(err, REPLOG_FAILED_PRECONDITION, "the backup needs a new base");
    u->source =
        (struct backup_source){.replica = d->replica, .pos.seq = u->last_seq, .limit_seq = seq};
    while (!status && u->last_seq < seq &&
           (atomic_load(&d->signals->is_stopping) || !has_leader(d))) {
        status = backup_source_add_blocks(&u->source, d->view.object_bytes, err);
        if (status == REPLOG_OK && u->source.bytes.size_bytes > 0) status = upload(u, err);
    }
    end(d);
    return status;
}

static void follow(struct duty *d, bool is_stopping) {
    struct uploader *u = (struct uploader *)d;
    replog_error err = {.text = "this member cannot read its last records"};
    uint64_t now_ms = clock_mono_ms(), seq = replica_readable_seq(d->replica);
    bool is_enabled = d->view.cluster_id && d->view.state.cluster_id == d->view.cluster_id;
    if (!u->led_ms || !is_enabled || has_leader(d)) u->led_ms = now_ms;
    bool is_due = is_stopping ? !atomic_load(&d->signals->has_last_upload)
                              : now_ms - u->led_ms >= archive_view_upload_ms(&d->view) &&
                                    now_ms >= d->retry_ms;
    if (!is_due) return;
    d->has_seen_marker = false;
    bool has_failed = is_enabled && d->uploaded_seq < seq && upload_rest(u, seq, &err) != REPLOG_OK;
    if (is_stopping && !u->stop_ms) u->stop_ms = now_ms;
    if (is_stopping && has_failed && err.status == REPLOG_UNAVAILABLE &&
        clock_mono_ms() - u->stop_ms < STOP_TRIES_MS)
        return;
    if (has_failed) d->retry_ms = clock_mono_ms() + archive_view_look_ms(&d->view);
    if (has_failed && !atomic_load(&d->signals->has_last_upload)) uploader_log_missing(d, err.text);
    /* The others may have committed blocks that this member's disk is still writing. */
    bool has_ended = has_failed || !is_enabled || d->uploaded_seq >= d->view.commit_seq;
    if (is_stopping && has_ended) atomic_store(&d->signals->has_last_upload, true);
}

const struct duty_kind uploader_kind = {WORK_OF_UPLOADS, sizeof(struct uploader), step, end, follow,
                                        MAX_UPLOADS};
