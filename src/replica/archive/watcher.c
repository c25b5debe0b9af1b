/* The watcher keeps the condition "ok" true between the rounds of the sweeper.
 *
 * A look lists what a restore to the end would read: the bases, the parts of the newest one, and
 * now and then the WAL after it. There is one in each interval, which is under a minute.
 *
 * A self-test (archive/self_test.h) proves that the service works, and that the members share it.
 * It follows an election, each new connection of a member, and each interval with uploads. */
#include <inttypes.h>
#include <stdlib.h>

#include "archive/self_test.h"
#include "base/clock.h"
#include "base/error.h"
#include "replica/archive/duty.h"

enum {
    IDLE_LOOKS = 60,   /* an unchanged WAL is listed so many times less often */
    SILENT_MS = 10000, /* a member that is online, and does not answer for so long, is a problem */
    ASK_AGAIN_MS = 200,
    IDLE_SELF_TEST_MS = 24 * 3600 * 1000 /* its deletion also removes what crashes have left */
};

struct watcher {
    struct duty duty;
    uint64_t look_ms; /* when the next look is due */
    /* The last listing of the WAL: its base, its end, its pages, and the looks since then. */
    uint64_t base_random, wal_seq, n_pages, n_looks;

    enum { RESTS, ASKS, HAS_ASKED } phase;
    struct archive_sample probe;
    uint64_t tried_ms, tried_seq; /* the last self-test, and the commit seq at that time */
    uint64_t links;               /* witnesses_links at that time */
    unsigned number;              /* wanted_self_test at that time */
};

/* ---- Looks */

static replog_status find_parts(struct duty *d, const struct archive_name *base, uint64_t n,
                                replog_error *err) {
    struct archive_walk walk = archive_walk_parts(d->objects, base);
    replog_status status = REPLOG_OK;
    for (uint64_t i = 1; i <= min_u64(n, base->base.n_parts) && status == REPLOG_OK; i++)
        status = archive_walk_part(&walk, base, i, err);
    archive_walk_end(&walk);
    return status;
}

static replog_status find_wal(struct watcher *w, const struct archive_name *base, uint64_t end_seq,
                              replog_error *err) {
    uint64_t seq = base->base.store_seq, n_names = base->base.n_parts;
    struct archive_walk walk = archive_walk_wal(w->duty.objects, base->cluster_id, seq + 1);
    replog_status status = REPLOG_OK;
    for (; seq < end_seq && (status = archive_walk_next(&walk, err)) == REPLOG_OK; n_names++)
        if (walk.last.wal.first_seq <= seq + 1) seq = walk.last.wal.last_seq;
    archive_walk_end(&walk);
    w->base_random = status ? 0 : base->base.random;
    w->wal_seq = end_seq;
    w->n_pages = 1 + n_names / OBJECTS_PAGE;
    w->n_looks = 0;
    if (status != REPLOG_NOT_FOUND) return status;
    return error_set(err, REPLOG_DATA_LOSS,
                     "the backup lacks seq %" PRIu64 ": objects of the WAL are missing", seq + 1);
}

/* Long listings are rarer, so that they cost about one request for each look. */
static replog_status find_backup(struct watcher *w, uint64_t end_seq, replog_error *err) {
    struct duty *d = &w->duty;
    struct archive_list bases = {0};
    replog_status status = archive_list(d->objects, IN_BASES, d->view.cluster_id, &bases, err);
    const struct archive_name base = bases.n ? bases.items[bases.n - 1] : (struct archive_name){0};
    free(bases.items);
    if (status != REPLOG_OK) return status;
    if (bases.n == 0)
        return error_set(err, REPLOG_DATA_LOSS, "the last base has vanished from the archive");
    bool lists_all = base.base.random != w->base_random ||
                     ++w->n_looks >= w->n_pages * (end_seq == w->wal_seq ? IDLE_LOOKS : 1);
    status = find_parts(d, &base, lists_all ? UINT64_MAX : OBJECTS_PAGE, err);
    return status || !lists_all ? status : find_wal(w, &base, end_seq, err);
}

static void look(struct watcher *w, uint64_t end_seq) {
    struct duty *d = &w->duty;
    replog_error err = {.text = ""};
    uint64_t began_ms = clock_mono_ms();
    replog_status status = find_backup(w, end_seq, &err);
    /* The base may have expired between two requests, or the place may be a wrong one. */
    if (status == REPLOG_DATA_LOSS) status = find_backup(w, end_seq, &err);
    if (status == REPLOG_DATA_LOSS && duty_check_marker(d, &err)) status = REPLOG_UNAVAILABLE;
    if (atomic_load(&d->must_stop)) return;
    err.status = status;
    archive_link_report(d->link, WORK_OF_LOOKS, status ? &err : NULL);
    if (status == REPLOG_DATA_LOSS) atomic_store(&d->signals->lacks_backup, true);
    archive_link_lock(d->link, d->term)->is_looked_at = true;
    archive_link_unlock(d->link);
    w->look_ms = status ? clock_mono_ms() + archive_view_upload_ms(&d->view)
                        : began_ms + archive_view_look_ms(&d->view);
}

/* ---- Self-tests */

static bool is_self_test_due(struct watcher *w, const struct archive_progress *p) {
    const struct duty *d = &w->duty;
    uint64_t now_ms = clock_mono_ms();
    return !p->is_proven || now_ms - w->tried_ms >= IDLE_SELF_TEST_MS ||
           w->links != witnesses_links(d->replica) ||
           w->number != atomic_load(&d->signals->wanted_self_test) ||
           (p->last_seq > w->tried_seq && now_ms - w->tried_ms >= archive_view_look_ms(&d->view));
}

static replog_status end_self_test(struct watcher *w, replog_status status) {
    struct duty *d = &w->duty;
    replog_error why;
    /* No restore needs a deletion. The expiry fails without it, but only after keep_ms. */
    if (self_test_end(d->objects, d->view.cluster_id, &w->probe, &why) && status == REPLOG_OK &&
        !atomic_load(&d->must_stop))
        log_problem(d->io->log, LOG_WARN, "archive_keeps_dropped_records",
                    log_text("error", why.text));
    w->phase = RESTS;
    if (status == REPLOG_OK) duty_succeeded(d);
    duty_set_proven(d, status == REPLOG_OK);
    return status ? REPLOG_UNAVAILABLE : REPLOG_OK;
}

static replog_status begin_self_test(struct watcher *w, replog_error *err) {
    struct duty *d = &w->duty;
    w->number = atomic_load(&d->signals->wanted_self_test);
    w->links = witnesses_links(d->replica);
    w->tried_ms = clock_mono_ms();
    w->tried_seq = d->view.commit_seq;
    w->phase = ASKS;
    replog_status status = self_test_run(d->objects, d->view.cluster_id, d->marker, &w->probe, err);
    return status ? end_self_test(w, status) : REPLOG_OK;
}

static replog_status take_answers(struct watcher *w, replog_error *err) {
    struct duty *d = &w->duty;
    replog_status status = duty_take_answers(d, err);
    if (status != REPLOG_DEADLINE_EXCEEDED || clock_mono_ms() - d->silent_ms >= SILENT_MS)
        return end_self_test(w, status);
    w->phase = ASKS;
    d->retry_ms = clock_mono_ms() + ASK_AGAIN_MS;
    return REPLOG_OK;
}

/* ---- The duty */

static replog_status step(struct duty *d, replog_error *err) {
    struct watcher *w = (struct watcher *)d;
    const struct archive_progress p = duty_progress(d);
    if (w->phase == HAS_ASKED) return take_answers(w, err);
    if (w->phase == ASKS) {
        w->phase = HAS_ASKED;
        duty_ask_members(d, WITNESS_ONLINE, w->probe);
        return REPLOG_OK;
    }
    atomic_store(&d->signals->ended_self_test, w->number); /* its problem is reported by now */
    if (p.last_seq && clock_mono_ms() >= w->look_ms) look(w, p.last_seq);
    if (is_self_test_due(w, &p)) return begin_self_test(w, err);
    d->wait_ms = DUTY_IDLE_MS;
    return REPLOG_OK;
}

static void end(struct duty *d) {
    archive_link_report(d->link, WORK_OF_LOOKS, NULL);
}

const struct duty_kind watcher_kind = {
    WORK_OF_SELF_TESTS, sizeof(struct watcher), step, end, NULL, 0};
