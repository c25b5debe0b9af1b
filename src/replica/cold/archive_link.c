#include "replica/cold/archive_link.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"

enum {
    LOOK_MS = 100,
    MARKER_RETRY_MS = 2000,
    UPLOAD_MS = 5000,        /* leaves as much again for the upload itself */
    LAGS_MS = 10000,         /* the backup should never lack more */
    READ_DAMAGE_MS = 600000, /* damage that a read has found is reported for this time */
};

struct archive_link {
    struct task marker_task; /* must be the first field */
    struct objects *objects;
    struct logger *log;
    struct read_workers *workers;
    uint64_t looked_ms; /* only used within a turn */

    struct mutex lock; /* guards the rest */
    struct archive_view view;
    struct archive_progress progress, outdated;
    replog_error problems[ARCHIVE_WORKS];
    uint64_t read_damage_ms;
    bool reads_marker, doubts_marker;
    uint64_t seen_marker, marker_due_ms;
};

struct objects *archive_link_objects(const struct archive_link *l) {
    return l->objects;
}

void archive_link_view(struct archive_link *l, struct archive_view *view) {
    mutex_lock(&l->lock);
    *view = l->view;
    mutex_unlock(&l->lock);
}

uint64_t archive_view_now_us(const struct archive_view *view) {
    return (uint64_t)((int64_t)(clock_mono_ms() * 1000) + view->clock_us);
}

uint64_t archive_view_upload_ms(const struct archive_view *view) {
    return min_u64(UPLOAD_MS, view->state.keep_ms / 10);
}

uint64_t archive_view_look_ms(const struct archive_view *view) {
    return 10 * archive_view_upload_ms(view);
}

/* ---- Reports */

void archive_link_report(struct archive_link *l, enum archive_work work, const replog_error *err) {
    static const char *const names[ARCHIVE_WORKS] = {
        "marker", "read", "upload", "move", "base", "check", "trial", "look", "inventory"};
    struct log_field object = log_object(log_text("work", names[work]));
    bool is_damage = err && err->status == REPLOG_DATA_LOSS;
    mutex_lock(&l->lock);
    /* Nobody may read again, so the marker shows when the archive is back. */
    enum archive_work place = work == WORK_OF_READS && err && !is_damage ? WORK_OF_MARKER : work;
    bool had_problem = l->problems[place].status != REPLOG_OK;
    l->doubts_marker |= place != work;
    if (err) l->problems[place] = *err;
    if (!err) l->problems[place].status = REPLOG_OK;
    if (is_damage && work == WORK_OF_READS) l->read_damage_ms = clock_mono_ms();
    mutex_unlock(&l->lock);
    if (is_damage)
        log_problem(l->log, LOG_ERROR, "archive_damaged", object, log_text("error", err->text));
    else if (err)
        log_problem(l->log, LOG_WARN, "archive_failed", object, log_text("error", err->text));
    else if (had_problem)
        log_solved(l->log, LOG_INFO, "archive_resumed", object);
}

replog_error archive_link_problem(struct archive_link *l, enum archive_work work) {
    mutex_lock(&l->lock);
    replog_error problem = l->problems[work];
    mutex_unlock(&l->lock);
    return problem;
}

struct archive_progress *archive_link_lock(struct archive_link *l, uint64_t term) {
    mutex_lock(&l->lock);
    return term && term == l->view.term ? &l->progress : &l->outdated;
}

void archive_link_unlock(struct archive_link *l) {
    mutex_unlock(&l->lock);
}

/* Returns the condition without regard to the problems. */
static enum archive_condition judge_locked(const struct archive_link *l, uint64_t lag_ms) {
    const struct archive_view *v = &l->view;
    if (!v->state.cluster_id) return ARCHIVE_IS_OFF;
    if (v->state.cluster_id != v->cluster_id)
        return v->term && (l->objects || v->archived_bytes) ? ARCHIVE_IS_SUSPENDED : ARCHIVE_IS_OFF;
    if (!v->term) return ARCHIVE_IS_OK;
    if (l->progress.needs_base) return ARCHIVE_BEGINS;
    if (lag_ms > LAGS_MS) return ARCHIVE_LAGS;
    const struct archive_progress *p = &l->progress;
    bool is_known = p->is_proven && p->is_looked_at && p->has_inventory;
    return is_known && p->last_seq && p->first_seq ? ARCHIVE_IS_OK : ARCHIVE_BEGINS;
}

void archive_link_status(struct archive_link *l, struct archive_status *s) {
    mutex_lock(&l->lock);
    const struct archive_view *v = &l->view;
    const struct archive_progress *p = &l->progress;
    uint64_t now_us = archive_view_now_us(v);
    bool uploads = v->term && v->state.cluster_id == v->cluster_id;
    uint64_t lag_ms = uploads && now_us > p->complete_us ? (now_us - p->complete_us) / 1000 : 0;
    *s = (struct archive_status){.figures = {judge_locked(l, lag_ms), lag_ms, p->first_time_us,
                                             v->archived_bytes, v->local_bytes},
                                 .keep_ms = v->state.keep_ms,
                                 .first_seq = p->first_seq,
                                 .last_seq = p->last_seq,
                                 .base_time_us = p->base_time_us,
                                 .base_bytes = p->base_bytes,
                                 .inherited_clusters = v->state.n_inherited,
                                 .check = p->check};
    for (const replog_error *e = l->problems; e < l->problems + ARCHIVE_WORKS; e++) {
        uint32_t condition = e->status == REPLOG_DATA_LOSS ? ARCHIVE_IS_DAMAGED : ARCHIVE_FAILS;
        if (e->status == REPLOG_OK || condition <= s->figures.condition) continue;
        s->figures.condition = condition;
        (void)snprintf(s->problem, sizeof s->problem, "%s", e->text);
    }
    if (uploads && v->state.n_faults && s->figures.condition != ARCHIVE_IS_DAMAGED) {
        s->figures.condition = ARCHIVE_IS_DAMAGED;
        (void)snprintf(s->problem, sizeof s->problem,
                       "%" PRIu64 " objects were missing or damaged: run 'replog archive check'",
                       v->state.n_faults);
    }
    mutex_unlock(&l->lock);
    (void)snprintf(s->location, sizeof s->location, "%s", l->objects ? l->objects->location : "");
}

/* ---- Reads */

replog_status archive_link_get(struct archive_link *l, struct archive_object object,
                               uint64_t offset, size_t size_bytes, struct buffer *out,
                               unsigned *folder, replog_error *err) {
    struct archive_view view;
    struct archive_name name = {.folder = IN_LOGS, .history = object};
    replog_status status = REPLOG_NOT_FOUND;
    archive_link_view(l, &view);
    const struct archive_state *a = &view.state;
    for (unsigned i = *folder; i <= a->n_inherited && status == REPLOG_NOT_FOUND; i++) {
        name.cluster_id = i ? a->inherited[i - 1] : a->cluster_id;
        *folder = i;
        status = l->objects->ops->get(l->objects, archive_path(&name).text, offset, size_bytes, out,
                                      err);
    }
    if (status != REPLOG_NOT_FOUND) return status;
    status = archive_check_marker(l->objects, a->cluster_id, a->marker, err);
    return status ? status
                  : error_set(err, REPLOG_DATA_LOSS, "%s is missing in the archive",
                              archive_path(&name).text);
}

/* ---- The core's state */

static void read_marker(struct task *task) {
    struct archive_link *l = (struct archive_link *)(void *)task;
    struct archive_view view;
    replog_error err;
    archive_link_view(l, &view);
    replog_status status =
        archive_check_marker(l->objects, view.state.cluster_id, view.state.marker, &err);
    mutex_lock(&l->lock);
    l->doubts_marker = status != REPLOG_OK;
    l->seen_marker = view.state.marker;
    mutex_unlock(&l->lock);
    archive_link_report(l, WORK_OF_MARKER, status ? &err : NULL);
    mutex_lock(&l->lock);
    l->marker_due_ms = clock_mono_ms() + MARKER_RETRY_MS;
    l->reads_marker = false;
    mutex_unlock(&l->lock);
}

/* Returns true if the marker should be read now. */
static bool take_view_locked(struct archive_link *l, const struct archive_view *view) {
    const struct archive_state *a = &view->state;
    uint64_t now_ms = clock_mono_ms();
    if (view->term != l->view.term || a->cluster_id != l->view.state.cluster_id ||
        a->marker != l->view.state.marker)
        l->progress = (struct archive_progress){.complete_us = archive_view_now_us(view)};
    if (a->checked_seq != l->view.state.checked_seq || now_ms - l->read_damage_ms >= READ_DAMAGE_MS)
        l->problems[WORK_OF_READS].status = REPLOG_OK;
    l->view = *view;
    bool is_new = a->cluster_id && a->cluster_id == view->cluster_id && a->marker != l->seen_marker;
    if (l->reads_marker || !(is_new || (l->doubts_marker && now_ms >= l->marker_due_ms)))
        return false;
    return l->reads_marker = true;
}

void archive_link_tick(struct archive_link *l, const struct core *core) {
    const struct archive_state *state = log_table_archive(core_logs(core));
    struct archive_view view;
    bool has_changed = memcmp(state, &l->view.state, offsetof(struct archive_state, inherited));
    if (!has_changed && clock_mono_ms() - l->looked_ms < LOOK_MS) return;
    l->looked_ms = clock_mono_ms();
    core_archive_view(core, &view);
    mutex_lock(&l->lock);
    bool reads_marker = take_view_locked(l, &view);
    mutex_unlock(&l->lock);
    if (reads_marker && l->objects) read_workers_push(l->workers, &l->marker_task);
    if (reads_marker && !l->objects)
        archive_link_report(l, WORK_OF_MARKER,
                            &(replog_error){.status = REPLOG_UNAVAILABLE, .text = ARCHIVE_NOT_SET});
}

struct archive_link *archive_link_new(const struct replica_io *io, struct read_workers *workers) {
    struct archive_link *l = calloc(1, sizeof *l);
    if (!l) return NULL;
    l->marker_task.run = read_marker;
    l->objects = io->archive;
    l->log = io->log;
    l->workers = workers;
    mutex_init(&l->lock);
    return l;
}

void archive_link_free(struct archive_link *l) {
    if (l) mutex_destroy(&l->lock);
    free(l);
}
