/* Fetch. A read index gives the start and the end of each partition, so neither is ever stale. The
 * records come from the store, which may not have all of them yet. A fetch waits for those even
 * beyond its own time, and reads a partition again only when it has changed.
 *
 * The reply has the session 0, which declines fetch sessions. */
#include "kafka/batch.h"
#include "server/kafka/apis.h"
#include "server/kafka/frames.h"
#include "server/kafka/reader.h"
#include "server/kafka/request.h"
#include "server/kafka/watches.h"

enum {
    FIRST_VERSION = 4, /* with batches of format 2 */
    MOST_WAIT_MS = 60000,
    STORE_WAIT_MS = 500,
    MUTE_MS = 1000,
    LATE_MS = 1000, /* a longer pass over the partitions ends as soon as it has records */
    REPLY_BYTES = 4 << 20,
    SCARCE_REPLY_BYTES = 128 << 10 /* while many replies wait for their clients */
};

struct fetched {
    struct kafka_batches batches;
    uint64_t offset;      /* of the next record to add */
    uint64_t owed_offset; /* the end as of the read index */
    bool is_due;          /* it has to be read, also without a change */
    bool is_full;
};

struct fetch {
    struct partitions list;
    struct fetched *fetched; /* one for each partition */
    struct archive_wait archive;
    size_t next;       /* the partition whose turn it is */
    uint64_t pass_ms;  /* when the first one had its turn */
    size_t size_bytes; /* of all records */
    bool is_full;
};

/* ---- The reply */

static void leave(struct request *r) {
    reader_leave(r, &((struct fetch *)r->state)->archive);
}

static void release(struct request *r) {
    struct fetch *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        watches_remove(&x->list.items[i].watch);
        buffer_free(&x->fetched[i].batches.bytes);
    }
}

static enum step finish(struct request *r) {
    struct fetch *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct partition *p = &x->list.items[i];
        struct kafka_fetched_partition *out = p->out;
        struct kafka_batches *b = &x->fetched[i].batches;
        kafka_batches_finish(b);
        out->records = (struct slice){b->bytes.data, b->bytes.size_bytes};
        out->error = b->bytes.size_bytes ? KAFKA_OK : p->error; /* the next fetch finds it again */
        out->end_offset = out->stable_offset = out->error ? -1 : (int64_t)p->end_offset;
        out->start_offset = out->error ? -1 : (int64_t)p->start_offset;
        out->preferred_replica = -1;
    }
    return STEP_DONE;
}

/* ---- Reading */

static size_t reply_limit_bytes(const struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    size_t held_bytes = atomic_load(&r->c->port->held_bytes);
    size_t own_bytes = held_bytes > PORT_HELD_BYTES / 2 ? SCARCE_REPLY_BYTES : REPLY_BYTES;
    return in->max_bytes > 0 ? min_u64((uint64_t)in->max_bytes, own_bytes) : 0;
}

/* Adds the records of a block, up to the limits. The first record of a reply may exceed them. */
static void add_block(struct request *r, struct partition *p, struct fetched *f,
                      const struct source_block *block) {
    struct fetch *x = r->state;
    const struct kafka_fetch_partition *in = p->in;
    struct buffer *bytes = &f->batches.bytes;
    size_t others_bytes = x->size_bytes - bytes->size_bytes, reply_bytes = reply_limit_bytes(r);
    size_t room_bytes = reply_bytes - min_u64(others_bytes, reply_bytes);
    size_t own_bytes = in->max_bytes > 0 ? (size_t)in->max_bytes : 0;
    uint64_t offset = block->offset, end = offset + block_data_count(&block->header);
    replog_record record;
    for (struct block_walk at = {0};
         offset < end && block_next(block->bytes, &block->header, &at, &record); offset++) {
        if (offset < f->offset) continue;
        size_t limit_bytes = x->size_bytes ? min_u64(room_bytes, own_bytes) : SIZE_MAX;
        if (!kafka_batches_add(&f->batches, &record, offset, block->header.timestamp_us,
                               limit_bytes)) {
            f->is_full = true;
            x->is_full = room_bytes <= own_bytes;
            reader_note_place(r->c->port, p->log_id, offset, record.seq);
            break;
        }
        f->offset = offset + 1;
        x->size_bytes = others_bytes + bytes->size_bytes;
    }
    p->end_offset = max_u64(p->end_offset, end);
    r->own_bytes = x->size_bytes;
    if (bytes->failed) connection_drop(r->c, "out of memory for a reply");
}

static void read_partition(struct request *r, struct partition *p, struct fetched *f) {
    struct fetch *x = r->state;
    struct reader reader;
    struct source_block block;
    replog_error err;
    (void)access_review_client(r->s, &r->c->client, &err); /* the fetch may have waited long */
    if (!partitions_permit(r, p->log, ROLE_READ)) {
        p->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        return;
    }
    enum read_result result = reader_open(&reader, r, p, &x->archive);
    if (result == READ_OK) result = reader_seek(&reader, f->offset);
    while (result == READ_OK && !f->is_full) {
        uint64_t seq = reader.seq;
        result = reader_next(&reader, &block);
        if (result == READ_OK && block.offset > max_u64(f->offset, reader.kept_end)) {
            request_log_refusal(r, p->log, "the store lacks records before its next block");
            p->error = KAFKA_STORAGE_ERROR;
            break;
        }
        if (result == READ_OK)
            add_block(r, p, f, &block);
        else
            reader_note_place(r->c->port, p->log_id, f->offset, seq);
    }
    reader_close(&reader);
    f->is_due = result == READ_PENDING || result == READ_AGAIN;
    if (result == READ_AGAIN) connection_wake(r->c);
}

/* Returns the time at which the fetch is answered, unless more records arrive. */
static uint64_t end_ms(const struct request *r, bool may_wait) {
    const struct kafka_fetch_request *in = r->in;
    const struct fetch *x = r->state;
    uint64_t wait_ms = in->max_wait_ms > 0 ? min_u64((uint64_t)in->max_wait_ms, MOST_WAIT_MS) : 0;
    bool is_enough = x->list.n == 0 || (int64_t)x->size_bytes >= in->min_bytes, is_owed = false;
    if (x->is_full || r->c->closing_ms || r->c->has_ended) return 0;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct fetched *f = &x->fetched[i];
        if (x->list.items[i].error) return 0;
        is_enough |= f->is_full;
        is_owed |= !f->is_full && f->offset < f->owed_offset;
    }
    if (is_enough || !may_wait) wait_ms = 0;
    return r->began_ms + (is_owed ? max_u64(wait_ms, STORE_WAIT_MS) : wait_ms);
}

/* Answers a fetch that has no memory to wait in. Its client asks again at once, so that request
 * spends a part of the remaining time in the socket. */
static enum step finish_early(struct request *r) {
    r->c->muted_ms = min_u64(end_ms(r, true), r->c->now_ms + MUTE_MS);
    return finish(r);
}

static enum step read_next(struct request *r) {
    struct fetch *x = r->state;
    /* Under overload, a whole pass could outlast the client, whose next fetch would begin again. */
    if (x->next > 0 && x->size_bytes > 0 && r->c->now_ms >= x->pass_ms + LATE_MS) return finish(r);
    if (x->next == 0) x->pass_ms = r->c->now_ms;
    for (; x->next < x->list.n && !x->is_full; x->next++) {
        struct partition *p = &x->list.items[x->next];
        struct fetched *f = &x->fetched[x->next];
        if (p->error || f->is_full || !(f->is_due || atomic_load(&p->watch.has_changed))) continue;
        atomic_store(&p->watch.has_changed, false);
        request_resume(r);
        read_partition(r, p, f);
        x->next++;
        return STEP_AGAIN;
    }
    x->next = 0;
    r->c->work_bytes += 4 * x->list.n;
    r->due_ms = end_ms(r, true);
    if (r->c->now_ms >= r->due_ms) return finish(r);
    if (!frames_park(r)) r->due_ms = end_ms(r, false);
    if (r->c->now_ms >= r->due_ms) return finish_early(r);
    if (!r->c->follows_logs) replica_follow_logs(r->s->replica, 1);
    r->c->follows_logs = true;
    /* A partition may have changed after its turn, in an earlier run. */
    for (size_t i = 0; i < x->list.n; i++)
        if (!x->fetched[i].is_full && atomic_load(&x->list.items[i].watch.has_changed))
            return STEP_AGAIN;
    return STEP_WAIT;
}

static enum step check_offsets(struct request *r) {
    struct fetch *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        struct partition *p = &x->list.items[i];
        struct fetched *f = &x->fetched[i];
        f->offset = (uint64_t)((const struct kafka_fetch_partition *)p->in)->offset;
        f->owed_offset = p->end_offset;
        f->is_due = f->offset < p->end_offset;
        if (!p->error && (f->offset < p->start_offset || f->offset > p->end_offset))
            p->error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    return request_continue(r, read_next);
}

enum step fetch_begin(struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    struct kafka_fetch_reply *out = r->out;
    struct fetch *x = r->state = REQUEST_NEW(r, struct fetch);
    if (in->session_epoch > 0) { /* it lists only the partitions that have changed */
        out->error = KAFKA_FETCH_SESSION_ID_NOT_FOUND;
        return STEP_DONE;
    }
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ROLE_READ, &x->list)) return STEP_DONE;
    x->fetched = kafka_allocate(&r->arena, x->list.n, sizeof *x->fetched);
    if (!x->fetched) return STEP_DONE;
    r->leave = leave;
    r->release = release;
    if (r->version >= FIRST_VERSION && replica_topics(r->s->replica).leads)
        return partitions_index(r, x->list, INDEX_WATCHES, check_offsets);
    if (r->version < FIRST_VERSION) request_log_refusal(r, NULL, REQUEST_TOO_OLD);
    partitions_fail(x->list,
                    r->version < FIRST_VERSION ? KAFKA_UNSUPPORTED_VERSION : KAFKA_NOT_LEADER);
    return finish(r);
}
