#include "replica/archive/transfers.h"

#include <stdlib.h>

#include "archive/self_test.h"
#include "base/clock.h"
#include "base/error.h"

enum { ASK_AGAIN_MS = 500 };
enum { IS_IDLE, IS_BUSY, IS_ABANDONED /* busy, but no longer in the queue */ };

struct transfer {
    struct duty duty; /* has no kind */
    struct duty *owner;
    atomic_int state, hold;
    /* The rest belongs to the owner while the state is IS_IDLE, and otherwise to the worker. */
    enum { BEGINS, WRITES, ASKS, HAS_ASKED } phase;
    struct archive_name name;
    struct buffer content, scratch;
    struct archive_sample sample;
    replog_error result;
    bool is_reported;
};

struct transfers {
    struct duty *owner;
    unsigned n_places, first, n;
    struct transfer places[];
};

static void wake(const struct duty *d) {
    d->io->wake(d->io->ctx, d->worker);
}

static void free_buffers(struct transfer *t) {
    buffer_free(&t->content);
    buffer_free(&t->scratch);
}

/* ---- The workers */

static uint64_t finish(struct transfer *t, replog_status status) {
    t->result.status = status;
    if (!atomic_compare_exchange_strong(&t->state, &(int){IS_BUSY}, IS_IDLE)) {
        free_buffers(t);
        atomic_store(&t->state, IS_IDLE);
    }
    wake(t->owner);
    return WORKER_SLEEPS;
}

/* A held write that fails is no problem of the archive. It is repeated after its release. */
static uint64_t write_wal(struct transfer *t, struct slice content) {
    struct duty *d = &t->duty;
    bool is_held = atomic_load(&t->hold) != PUT_RELEASED;
    if (is_held && (t->phase != BEGINS || !d->objects->ops->put_held)) return WORKER_SLEEPS;
    t->phase = WRITES;
    d->hold = is_held ? &t->hold : NULL;
    replog_status status = duty_put(d, &t->name, content, &t->result);
    if (status == REPLOG_OK || !is_held) return finish(t, status);
    d->has_seen_marker = false;
    return 0;
}

static uint64_t write_old_blocks(struct transfer *t, struct slice content) {
    struct duty *d = &t->duty;
    t->sample = self_test_sample(&t->name, content);
    replog_status status = duty_put_checked(d, &t->name, content, &t->scratch, &t->result);
    if (!status) status = self_test_read(d->objects, t->name.cluster_id, &t->sample, &t->result);
    t->phase = ASKS;
    return status ? finish(t, status) : 0;
}

static uint64_t ask(struct transfer *t) {
    uint64_t now_ms = clock_mono_ms();
    if (now_ms < t->duty.retry_ms) return t->duty.retry_ms - now_ms;
    t->phase = HAS_ASKED;
    duty_ask_members(&t->duty, WITNESS_AWAITED, t->sample);
    return 0;
}

/* After a failure, the object is written again: the leader's own place may have changed. */
static uint64_t take_answers(struct transfer *t) {
    struct duty *d = &t->duty;
    replog_status status = duty_take_answers(d, &t->result);
    if (status == REPLOG_DEADLINE_EXCEEDED) {
        t->phase = ASKS;
        d->retry_ms = clock_mono_ms() + ASK_AGAIN_MS;
        return ASK_AGAIN_MS;
    }
    if (status != REPLOG_OK) duty_set_proven(d, false);
    return finish(t, status);
}

static uint64_t step(void *user) {
    struct transfer *t = user;
    if (atomic_load(&t->duty.must_stop)) return WORKER_ENDS;
    if (atomic_load(&t->state) == IS_IDLE || atomic_load(&t->duty.is_asking)) return WORKER_SLEEPS;
    if (atomic_load(&t->hold) == PUT_CANCELLED) return finish(t, REPLOG_ABORTED);
    if (t->phase == ASKS) return ask(t);
    if (t->phase == HAS_ASKED) return take_answers(t);
    const struct slice content = {t->content.data, t->content.size_bytes};
    return t->name.folder == IN_WAL ? write_wal(t, content) : write_old_blocks(t, content);
}

/* ---- The queue */

static struct transfer *at(struct transfers *q, unsigned i) {
    return &q->places[(q->first + i) % q->n_places];
}

static void begin(struct transfer *t) {
    struct duty *d = &t->duty;
    d->view.cluster_id = t->owner->view.cluster_id;
    d->term = t->owner->term;
    d->marker = t->owner->marker;
    d->has_seen_marker = t->owner->has_seen_marker;
    d->retry_ms = d->silent_ms = 0;
    t->phase = BEGINS;
    t->is_reported = false;
    atomic_store(&t->state, IS_BUSY);
    wake(d);
}

unsigned transfers_count(const struct transfers *q) {
    return q->n;
}

bool transfers_have_room(const struct transfers *q) {
    return q->n < q->n_places &&
           atomic_load(&q->places[(q->first + q->n) % q->n_places].state) == IS_IDLE;
}

void transfers_add(struct transfers *q, const struct archive_name *name, struct buffer *content) {
    struct transfer *t = at(q, q->n);
    const struct buffer spare = t->content;
    t->name = *name;
    t->content = *content;
    *content = spare;
    buffer_clear(content);
    atomic_store(&t->hold, q->n ? PUT_HELD : PUT_RELEASED);
    q->n++;
    begin(t);
}

replog_status transfers_poll(struct transfers *q, bool may_repeat, bool *is_done,
                             replog_error *err) {
    struct transfer *t = at(q, 0);
    *is_done = false;
    if (q->n == 0 || atomic_load(&t->state) != IS_IDLE) return REPLOG_OK;
    if (!t->is_reported) {
        t->is_reported = t->result.status != REPLOG_OK;
        *is_done = q->owner->has_seen_marker = !t->is_reported;
        if (t->is_reported) *err = t->result;
        return t->result.status;
    }
    for (unsigned i = 0; may_repeat && i < q->n; i++)
        if (atomic_load(&at(q, i)->state) == IS_IDLE && at(q, i)->result.status) begin(at(q, i));
    return REPLOG_OK;
}

/* An empty queue begins at the first place again, so that single objects need only its memory. */
void transfers_pop(struct transfers *q) {
    q->first = --q->n ? (q->first + 1) % q->n_places : 0;
    if (q->n == 0) return;
    atomic_store(&at(q, 0)->hold, PUT_RELEASED);
    wake(&at(q, 0)->duty);
}

void transfers_cancel(struct transfers *q) {
    for (struct transfer *t = q->places; t < q->places + q->n_places; t++) {
        int state = IS_BUSY;
        atomic_store(&t->hold, PUT_CANCELLED);
        if (atomic_compare_exchange_strong(&t->state, &state, IS_ABANDONED)) wake(&t->duty);
        if (state == IS_IDLE) free_buffers(t);
    }
    q->first = q->n = 0;
}

/* ---- Start and end */

replog_status transfers_start(struct duty *owner, unsigned n_places, replog_error *err) {
    const struct replica_io *io = owner->io;
    struct transfers *q = owner->transfers = calloc(1, sizeof *q + n_places * sizeof *q->places);
    if (!q) return error_no_memory(err, "the archiver");
    q->owner = owner;
    q->n_places = n_places;
    replog_status status = REPLOG_OK;
    for (struct transfer *t = q->places; !status && t < q->places + n_places; t++) {
        t->owner = owner;
        t->duty.replica = owner->replica;
        t->duty.link = owner->link;
        t->duty.objects = owner->objects;
        t->duty.io = io;
        status = io->start(io->ctx, WORKER_ARCHIVE, "archive put", step, t, &t->duty.worker, err);
    }
    return status;
}

bool transfers_stop(struct transfers *q, uint64_t timeout_ms) {
    bool have_ended = true;
    for (unsigned i = 0; q && i < q->n_places; i++) {
        struct duty *d = &q->places[i].duty;
        if (d->worker && !atomic_exchange(&d->must_stop, true))
            have_ended &= d->io->join(d->io->ctx, d->worker, have_ended ? timeout_ms : 0);
    }
    return have_ended;
}

void transfers_free(struct transfers *q) {
    for (unsigned i = 0; q && i < q->n_places; i++) {
        struct transfer *t = &q->places[i];
        if (t->duty.worker) t->duty.io->release(t->duty.io->ctx, t->duty.worker);
        free_buffers(t);
    }
    free(q);
}
