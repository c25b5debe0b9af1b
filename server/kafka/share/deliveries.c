/* Passes over the partitions of a ShareFetch, and reads each one at most once with success. Only
 * one request reads for a queue at a time, so that its consumers do not read the same records. */
#include "base/clock.h"
#include "base/hash.h"
#include "kafka/batches/fetched.h"
#include "server/kafka/connections/frames.h"
#include "server/kafka/connections/quotas.h"
#include "server/kafka/connections/replies.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/share/sharing.h"

enum { MOST_WAIT_MS = 60000, MUTE_MS = 1000, PENDING_MS = 100 };

static size_t present(const struct sharing *x) {
    return (x->turn + x->n_looked) % x->n_places;
}

static uint64_t end_ms(const struct request *r) {
    const int64_t wait_ms = ((const struct sharing *)r->state)->in.max_wait_ms;
    if (r->c->closing_ms || r->c->has_ended) return 0;
    return r->began_ms + (wait_ms > 0 ? min_u64((uint64_t)wait_ms, MOST_WAIT_MS) : 0);
}

/* ---- Outside the lock */

/* Returns false when the list is longer than any reply can use. It then ends the span. */
static bool add_records(struct sharing *x, struct share_records records) {
    const bool has_room = x->records.size_bytes < SHARE_MAX_LOCKS * sizeof records;
    if (has_room) buffer_append(&x->records, &records, sizeof records);
    if (!has_room) x->span.end_offset = min_u64(x->span.end_offset, records.offset);
    return has_room;
}

static bool add_record(void *user, uint64_t offset, const struct kafka_record *record) {
    struct sharing *x = user;
    const bool has_key = x->settings.consumer.is_ordered && record->key.size_bytes;
    const uint32_t hash = has_key ? (uint32_t)hash64(record->key.data, record->key.size_bytes) : 0;
    return add_records(x, (struct share_records){offset, 1, has_key ? hash | 1 : 0});
}

/* Lists the records of the span. Decodes a batch only for its keys or its gaps. */
static enum kafka_error list_records(struct sharing *x, const struct buffer *batches) {
    enum kafka_error error = KAFKA_OK;
    for (size_t at = 0, size_bytes; at < batches->size_bytes && !error; at += size_bytes) {
        const uint8_t *h = batches->data + at;
        const uint32_t n = (uint32_t)kafka_get(h + KAFKA_AT_COUNT, 4);
        uint64_t offset = (uint64_t)kafka_get(h, 8);
        size_bytes = KAFKA_AT_LEADER_EPOCH + (size_t)kafka_get(h + KAFKA_AT_LENGTH, 4);
        if (kafka_get(h + KAFKA_AT_ATTRIBUTES, 2) & KAFKA_CONTROL) continue;
        if (x->settings.consumer.is_ordered || kafka_get(h + KAFKA_AT_LAST_DELTA, 4) + 1 != n)
            error = kafka_fetched_visit((struct slice){h, size_bytes}, &offset, x->span.end_offset,
                                        add_record, x);
        else
            (void)add_records(x, (struct share_records){offset, n, 0});
    }
    return error;
}

static enum step read_span(struct request *r) {
    struct sharing *x = r->state;
    const size_t i = present(x);
    struct partition *p = &x->fetch.list.items[i];
    struct fetched *f = &x->fetch.fetched[i];
    *f = (struct fetched){.offset = x->span.first_offset, .stop_offset = x->span.end_offset};
    x->places[i].in.fetch_offset = (int64_t)f->offset;
    atomic_store(&p->watch.has_changed, false);
    if (!fetch_read(r, p, f))
        f->is_due = true;
    else if (r->c->reply.awaited_bytes)
        replies_release(r->c, false);
    if (p->error == KAFKA_OFFSET_OUT_OF_RANGE) p->error = KAFKA_OK; /* start_offset has risen */
    kafka_batches_finish(&f->batches);
    kafka_batches_stamp(&f->batches, p->leader_epoch);
    x->span.end_offset = f->offset;
    buffer_clear(&x->records);
    const enum kafka_error error = r->c->is_over ? KAFKA_OK : list_records(x, &f->batches.bytes);
    if (error) {
        p->error = KAFKA_CORRUPT_MESSAGE;
        buffer_clear(&x->records);
        x->span.end_offset = x->span.first_offset;
    }
    r->arena.failed |= x->records.failed;
    x->phase = SHARING_HAS_READ;
    return r->c->is_over || r->arena.failed ? STEP_DONE : coordinator_resume(r);
}

/* Finds the start for by_duration. A search may outlast max_wait_ms, or none would end. */
static enum step search_start(struct request *r) {
    struct sharing *x = r->state;
    const enum read_result result =
        time_search_step(&x->search, r, &x->fetch.list.items[present(x)], &x->fetch.archive);
    if (result == READ_AGAIN && end_ms(r)) return STEP_AGAIN;
    r->due_ms = r->c->now_ms + PENDING_MS;
    if (result == READ_PENDING && end_ms(r) && r->c->now_ms < r->began_ms + MOST_WAIT_MS)
        return STEP_WAIT;
    x->phase = result == READ_OK || result == READ_ENDS ? SHARING_HAS_SEARCHED : SHARING_LOOKS;
    x->n_looked += x->phase == SHARING_LOOKS;
    return coordinator_resume(r);
}

/* ---- Under the lock */

/* The start must be durable before any reply. Otherwise the next leader could begin later. */
static struct share_pair *place(struct request *r, struct share_table *t, struct share_group *g,
                                struct partition *p, uint64_t offset) {
    const struct sharing *x = r->state;
    struct share_pair *pair = share_table_place(t, g, p->log, p->log_id, offset,
                                                x->places[present(x)].topic.n_partitions);
    if (!pair) request_log_refusal(r, p->log, SHARES_ARE_FULL);
    if (!pair) p->error = KAFKA_STORAGE_ERROR;
    return pair;
}

static void take_span(struct request *r, struct share_table *t, struct share_group *g) {
    struct sharing *x = r->state;
    const size_t i = present(x);
    struct sharing_place *s = &x->places[i];
    struct fetched *f = &x->fetch.fetched[i];
    struct share_pair *pair = share_table_pair(g, x->fetch.list.items[i].log_id);
    if (pair && pair->reader == x->reader) {
        pair->reader = 0;
        share_queue_take(&pair->queue, x->span, (const void *)x->records.data,
                         x->records.size_bytes / sizeof(struct share_records), &x->taker,
                         share_time(r->c->now_ms), &s->acquired);
        share_table_note(t, pair);
    }
    x->reader = 0;
    if (s->acquired.size_bytes) return;
    if (x->span.end_offset == x->span.first_offset) s->vain_offset = x->span.first_offset + 1;
    r->own_bytes = x->fetch.size_bytes -= f->batches.bytes.size_bytes;
    x->fetch.is_full = false;
    buffer_free(&f->batches.bytes);
}

/* Returns the next step for the present place, or NULL if it has nothing to lease. */
static step_fn *look(struct request *r, struct share_table *t, struct share_group *g) {
    struct sharing *x = r->state;
    const struct sharing_place *s = &x->places[present(x)];
    struct partition *p = &x->fetch.list.items[present(x)];
    if (p->error || !s->is_fetched) return NULL;
    struct share_pair *pair = share_table_pair(g, p->log_id);
    /* The setting would skip the records that a new partition has got before this fetch. */
    const bool is_new = !pair && share_group_precedes(g, s->topic.first_id, p->log, p->log_id);
    const int64_t start = is_new ? SHARE_EARLIEST : x->settings.start;
    if (!pair && start >= 0) {
        x->search = (struct time_search){.time_ms = (int64_t)(clock_wall_us() / 1000) - start};
        return search_start;
    }
    if (!pair) pair = place(r, t, g, p, start == SHARE_LATEST ? p->end_offset : 0);
    if (!pair) return NULL;
    coordinator_await(r, pair->placed_bytes);
    share_queue_drop_before(&pair->queue, p->start_offset);
    if (pair->queue.has_changed) share_table_note(t, pair);
    if (!x->taker.n_left || x->fetch.is_full) return NULL;
    const bool has_room = share_queue_plan(&pair->queue, &x->taker, &x->span);
    const uint64_t first = x->span.first_offset;
    if (has_room && !atomic_load(&p->watch.has_changed) &&
        (first + 1 == s->vain_offset ||
         first >= partitions_readable_end(p, x->fetch.reads_committed)))
        return NULL;
    if (!has_room || pair->reader) {
        pair->is_wanted = true;
        return NULL;
    }
    pair->reader = x->reader = ++t->last_token;
    return read_span;
}

static enum step wait_for_records(struct request *r, struct share_group *g) {
    struct sharing *x = r->state;
    struct connection *c = r->c;
    bool has_sound = false;
    r->due_ms = end_ms(r);
    for (size_t i = 0; i < x->n_places; i++) {
        has_sound |= x->places[i].is_fetched && !x->fetch.list.items[i].error;
        if (!x->fetch.fetched[i].is_due) continue;
        x->fetch.fetched[i].is_due = false;
        x->places[i].vain_offset = 0;
        r->due_ms = min_u64(r->due_ms, c->now_ms + PENDING_MS);
    }
    if (!has_sound && x->n_places) return STEP_DONE;
    if (!frames_park(r)) {
        c->muted_ms = min_u64(end_ms(r), c->now_ms + MUTE_MS);
        return STEP_DONE;
    }
    if (!c->reply.awaited_bytes) replies_release(c, false);
    if (!c->follows_logs) replica_follow_logs(r->s->replica, 1);
    c->follows_logs = true;
    share_group_wait(g, &x->wait, c);
    return request_idle(r);
}

enum step deliveries_advance(struct request *r, struct share_table *t, struct share_group *g) {
    struct sharing *x = r->state;
    share_wait_end(&x->wait);
    if (x->phase == SHARING_HAS_SEARCHED) {
        struct partition *p = &x->fetch.list.items[present(x)];
        if (!share_table_pair(g, p->log_id)) (void)place(r, t, g, p, x->search.found_offset);
    } else if (x->phase == SHARING_HAS_READ) {
        take_span(r, t, g);
        x->n_looked++;
    }
    x->phase = SHARING_LOOKS;
    if (r->c->has_ended || !quotas_fetch_bytes(r)) return STEP_DONE;
    /* Only a pass under one hold of the lock proves that no wake was missed. */
    for (bool is_whole = false; !is_whole;) {
        for (step_fn *next; x->n_looked < x->n_places; x->n_looked++) {
            if (!(next = look(r, t, g))) continue;
            x->has_left = true;
            return request_continue(r, next);
        }
        if (x->taker.n_taken || r->c->now_ms >= end_ms(r)) return STEP_DONE;
        is_whole = !x->has_left;
        x->has_left = false;
        x->n_looked = 0;
    }
    r->c->work_bytes += 64 * x->n_places;
    return wait_for_records(r, g);
}

void deliveries_leave(struct request *r, struct share_table *t, struct share_group *g) {
    struct sharing *x = r->state;
    for (size_t i = 0; i < x->fetch.list.n && (x->reader || !x->is_sent); i++) {
        const struct buffer *acquired = &x->places[i].acquired;
        struct share_pair *pair = share_table_pair(g, x->fetch.list.items[i].log_id);
        if (!pair) continue;
        if (pair->reader == x->reader) pair->reader = 0;
        for (size_t at = 0; at < acquired->size_bytes;
             at += sizeof(struct kafka_acquired_records)) {
            const struct kafka_acquired_records *a = (const void *)(acquired->data + at);
            for (int64_t offset = a->first_offset; offset <= a->last_offset; offset++)
                share_queue_use(&pair->queue, (uint64_t)offset, x->taker.token, SHARE_UNSENT,
                                (struct job_time){0});
        }
        share_table_note(t, pair);
    }
}
