#include "replica/archive/archiver.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "replica/archive/transfers.h"

enum { N_DUTIES = 4, FIRST_PAUSE_MS = 100, FOLLOWER_MS = 200, POLL_MS = 2 };

struct archiver {
    struct archive_link *link;
    struct duty_signals signals;
    struct duty *duties[N_DUTIES];
};

/* Makes the state new. */
static void begin(struct duty *d, uint64_t term) {
    if (d->term) d->kind->end(d);
    if (d->marker != d->view.state.marker) d->uploaded_seq = 0;
    memset(d + 1, 0, d->kind->size_bytes - sizeof *d);
    d->term = term;
    d->marker = d->view.state.marker;
    d->has_seen_marker = false;
    d->retry_ms = d->silent_ms = 0;
    duty_succeeded(d);
}

static uint64_t step(void *user) {
    struct duty *d = user;
    replog_error err = {.text = ""};
    if (atomic_load(&d->must_stop)) return WORKER_ENDS;
    if (atomic_load(&d->is_asking)) return WORKER_SLEEPS;
    archive_link_view(d->link, &d->view);
    bool is_stopping = atomic_load(&d->signals->is_stopping);
    uint64_t term =
        d->view.state.cluster_id == d->view.cluster_id && !is_stopping ? d->view.term : 0;
    if (term != d->term || d->marker != d->view.state.marker) begin(d, term);
    if (!term && d->kind->follow) d->kind->follow(d, is_stopping);
    if (!term) return FOLLOWER_MS;
    if (clock_mono_ms() < d->retry_ms) return DUTY_IDLE_MS;
    d->wait_ms = 0;
    replog_status status = d->kind->step(d, &err);
    if (status == REPLOG_OK || atomic_load(&d->must_stop)) return d->wait_ms;
    err.status = status;
    archive_link_report(d->link, d->kind->work, &err);
    d->has_seen_marker = false;
    d->pause_ms = min_u64(2 * d->pause_ms + FIRST_PAUSE_MS, archive_view_upload_ms(&d->view));
    d->retry_ms = clock_mono_ms() + d->pause_ms;
    return DUTY_IDLE_MS;
}

replog_status archiver_start(struct replica *r, const struct replica_io *io,
                             struct archiver **archiver, replog_error *err) {
    static const struct duty_kind *const kinds[N_DUTIES] = {&uploader_kind, &mover_kind,
                                                            &sweeper_kind, &watcher_kind};
    struct archiver *a = *archiver = calloc(1, sizeof *a);
    if (!a) return error_no_memory(err, "the archiver");
    a->link = replica_archive(r);
    for (unsigned i = 0; i < N_DUTIES; i++) {
        struct duty *d = a->duties[i] = calloc(1, kinds[i]->size_bytes);
        if (!d) return error_no_memory(err, "the archiver");
        *d = (struct duty){.kind = kinds[i],
                           .replica = r,
                           .link = a->link,
                           .objects = io->archive,
                           .signals = &a->signals,
                           .io = io};
        replog_status status =
            kinds[i]->n_transfers ? transfers_start(d, kinds[i]->n_transfers, err) : REPLOG_OK;
        if (status == REPLOG_OK)
            status = io->start(io->ctx, WORKER_ARCHIVE, "archive", step, d, &d->worker, err);
        if (status != REPLOG_OK) return status;
    }
    return REPLOG_OK;
}

void archiver_check(struct archiver *a) {
    struct archive_view view;
    archive_link_view(a->link, &view);
    struct archive_check *check = &archive_link_lock(a->link, view.term)->check;
    if (!check->is_running)
        *check = (struct archive_check){.id = random_u64() | 1, .is_running = true};
    archive_link_unlock(a->link);
}

void archiver_drain(struct archiver *a, uint64_t timeout_ms) {
    if (!a) return;
    struct duty *d = a->duties[0];
    uint64_t until_ms = clock_mono_ms() + timeout_ms;
    atomic_store(&a->signals.is_stopping, true);
    d->io->wake(d->io->ctx, d->worker);
    while (!atomic_load(&a->signals.has_last_upload) && clock_mono_ms() < until_ms)
        thread_sleep_ms(POLL_MS);
    if (!atomic_exchange(&a->signals.has_last_upload, true))
        uploader_log_missing(d, "the upload has not ended in time");
}

bool archiver_stop(struct archiver *a, uint64_t timeout_ms) {
    bool have_ended = true;
    for (unsigned i = 0; a && i < N_DUTIES; i++) {
        struct duty *d = a->duties[i];
        if (!d || !d->worker || atomic_exchange(&d->must_stop, true)) continue;
        atomic_store(&d->objects->is_stopping, true);
        bool has_ended = d->io->join(d->io->ctx, d->worker, timeout_ms);
        if (has_ended && d->term) d->kind->end(d);
        have_ended &= has_ended;
    }
    for (unsigned i = 0; a && i < N_DUTIES && a->duties[i]; i++)
        have_ended &= transfers_stop(a->duties[i]->transfers, have_ended ? timeout_ms : 0);
    return have_ended;
}

void archiver_free(struct archiver *a) {
    for (unsigned i = 0; a && i < N_DUTIES; i++) {
        struct duty *d = a->duties[i];
        if (d && d->worker) d->io->release(d->io->ctx, d->worker);
        if (d) transfers_free(d->transfers);
        free(d);
    }
    free(a);
}
