#include "server/inventory/meter.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "server/inventory/document.h"

enum {
    SLICE_MS = 5, /* of probes; then other reads get the worker */
    PAUSE_MS = 1000,
    COST_PER_MS = 8, /* a costly inventory lengthens the pause */
    MAX_PAUSE_MS = 60000,
    LATE_MS = 2000 /* after a longer delay, the member may have stood still */
};

struct inventory_meter {
    struct task task; /* must be the first field */
    struct server *s;
    struct group_board board;
    struct inventory *fresh; /* NULL: the task pauses */
    size_t n_probed;
    uint64_t due_ms;      /* the end of the last pause */
    uint64_t reached_seq; /* the commit seq when the log had caught up; 0: it has not */

    struct mutex lock; /* only the task changes the document, and reads it without the lock */
    struct inventory_document document;
};

/* Returns false while the store receives old records, whose rate is not that of the appends. */
static bool is_current(struct inventory_meter *m) {
    struct replica_view view;
    replica_view(m->s->replica, &view);
    if (!view.is_current || replica_lacks(m->s->replica, NEED_LOG) != AILMENT_NONE ||
        clock_mono_ms() > m->due_ms + LATE_MS)
        m->reached_seq = 0;
    else if (!m->reached_seq)
        m->reached_seq = view.commit_seq;
    return m->reached_seq && view.applied_seq >= m->reached_seq;
}

static replog_status begin(struct inventory_meter *m, replog_error *err) {
    struct store *store;
    m->n_probed = 0;
    m->fresh->is_current = is_current(m);
    replog_status status = replica_find_store(m->s->replica, &store, err);
    return status ? status : inventory_scan(m->fresh, store, err);
}

/* After an error, the old inventory stays, and the page shows its age. */
static void end(struct inventory_meter *m, replog_status status, replog_error *err) {
    if (!status) status = inventory_add_callers(m->fresh, m->s, err);
    if (!status) status = inventory_finish(m->fresh, m->s->replica, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(m->s->replica, err);
    if (status) {
        if (status != REPLOG_UNAVAILABLE)
            log_problem(&m->s->log, LOG_WARN, "inventory_failed", log_text("error", err->text));
        inventory_free(m->fresh);
    } else {
        mutex_lock(&m->lock);
        inventory_document_renew(&m->document, m->fresh);
        mutex_unlock(&m->lock);
        mutex_lock(&m->board.lock);
        m->board.figures = m->fresh->group_figures;
        mutex_unlock(&m->board.lock);
    }
    m->fresh = NULL;
}

/* Does a slice of the work, and returns the pause before the next one. */
static uint64_t work(struct inventory_meter *m) {
    uint64_t until_ms = clock_mono_ms() + SLICE_MS;
    replog_status status = REPLOG_OK;
    replog_error err;
    if (!m->fresh) {
        if (!(m->fresh = inventory_new(m->s->options.http_log_names))) return PAUSE_MS;
        status = begin(m, &err);
    }
    struct inventory *v = m->fresh;
    while (!status && m->n_probed < v->logs.n) {
        if (clock_mono_ms() >= until_ms) return 0;
        status = inventory_probe(v, &v->logs.items[m->n_probed++], m->document.inventory,
                                 m->s->replica, &err);
    }
    uint64_t pause_ms = min_u64(PAUSE_MS + v->cost / COST_PER_MS, MAX_PAUSE_MS);
    end(m, status, &err);
    m->due_ms = clock_mono_ms() + pause_ms;
    return pause_ms;
}

static void run(struct task *task) {
    struct inventory_meter *m = (struct inventory_meter *)(void *)task;
    if (replica_is_draining(m->s->replica)) return;
    read_workers_push_later(replica_read_workers(m->s->replica, READ_BULK), task, work(m));
}

replog_status inventory_meter_start(struct server *s, replog_error *err) {
    struct inventory_meter *m = calloc(1, sizeof *m);
    if (!m) return error_no_memory(err, "the status page");
    m->task.run = run;
    m->s = s;
    m->due_ms = clock_mono_ms();
    mutex_init(&m->lock);
    mutex_init(&m->board.lock);
    s->inventory = m;
    s->group_board = &m->board;
    read_workers_push(replica_read_workers(s->replica, READ_BULK), &m->task);
    return REPLOG_OK;
}

void inventory_meter_put(struct inventory_meter *m, const struct listing_query *query,
                         struct buffer *out) {
    mutex_lock(&m->lock);
    inventory_document_put(&m->document, query, out);
    mutex_unlock(&m->lock);
}

void inventory_meter_render(struct inventory_meter *m,
                            void (*render)(const struct inventory *v, struct buffer *out),
                            struct buffer *out) {
    static const struct inventory empty;
    if (m) mutex_lock(&m->lock);
    render(m && m->document.inventory ? m->document.inventory : &empty, out);
    if (m) mutex_unlock(&m->lock);
}
