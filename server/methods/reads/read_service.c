/* The method Read, which returns committed records in the order of the log. Each stream is a task
 * of the read workers. It runs while there is something to send, and is parked while its client
 * has to receive the sent records. At the end of its log, live_reads.h continues the stream. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "rpc/call_cause.h"
#include "server/call/calls.h"
#include "server/call/forward.h"
#include "server/call/needs.h"
#include "server/call/scope.h"
#include "server/methods/reads/open_reads.h"
#include "server/methods/reads/read_beginning.h"
#include "server/methods/services.h"

enum {
    /* Limit of the blocks for one run. A filter may match nothing, and other tasks wait for the
     * worker meanwhile. */
    SEARCHED_BYTES = 1 << 20,
    LARGE_BYTES = 1 << 20, /* a reply with large records; see send_chunk */
    /* If more streams read by themselves, they give up their buffers after each run. */
    MAX_BUFFERED = 256,
    /* While a quota holds a read, it looks for a change this often, and sends its position. */
    HELD_LOOK_MS = 250,
    HELD_QUIET_MS = 1000
};

enum run_result { RUN_PARK, RUN_AGAIN };

/* A request for a read index; freed when it is answered. */
struct index_request {
    struct replica_request request; /* must be the first field */
    struct read *read;
};

/* ---- One run */

static enum run_result finish(struct read *r, replog_status status, struct cause cause,
                              const char *text) {
    r->over = true;
    read_source_close(&r->source);
    const struct failure why = {.status = status, .text = text, .cause = cause};
    server_refuse_with(r->s, r->live.out.call, why, 0);
    return RUN_PARK; /* parked until the call ends */
}

static enum run_result out_of_range(struct read *r, struct cause cause, const char *what,
                                    uint64_t asked, const char *bound, uint64_t seq) {
    char text[200];
    (void)snprintf(text, sizeof text, "%s %" PRIu64 " lies %s %" PRIu64, what, asked, bound, seq);
    return finish(r, REPLOG_OUT_OF_RANGE, cause, text);
}

/* Has the first reply report the kept records, for a read that begins where the blocks begin. */
static void note_omitted(struct read *r) {
    if (log_state_has_kept(&r->source.log))
        r->live.out.kept_note.omitted_before_offset = r->source.log.dropped.records;
}

/* Sets the seq at which the read begins. */
static replog_status find_begin(struct read *r, uint64_t index, replog_error *err) {
    struct read_outlet *o = &r->live.out;
    const struct log_state *log = &r->source.log;
    struct log_bounds bounds = r->source.bounds;
    uint64_t seq = r->consumer[0] ? r->position.next_seq : o->ask.from_seq;
    if (log->id)
        o->next_seq = log_state_position(log, seq);
    else
        o->next_seq = o->ask.markers && !r->consumer[0] ? seq : log_bounds_skip(bounds, seq);
    if (r->consumer[0] && o->next_seq <= bounds.first_seq) note_omitted(r);
    if (r->consumer[0] || seq) return REPLOG_OK;
    o->next_seq = bounds.first_seq;
    if (o->ask.from_end) o->next_seq = log_state_cap_seq(log, max_u64(index, log->id)) + 1;
    if (o->ask.from_end) return REPLOG_OK;
    replog_status status =
        o->ask.since_us ? read_source_find_time(&r->source, o->ask.since_us, &o->next_seq, err)
                        : REPLOG_OK;
    bool is_first = o->next_seq == bounds.first_seq;
    r->may_lack_time = o->ask.since_us && is_first && bounds.lost_seq > log->id;
    r->checks_kept = is_first && log_state_has_kept(log) && !o->ask.omits_kept;
    if (!o->ask.since_us) note_omitted(r);
    return status ? status : read_source_near_start(&r->source, &o->next_seq, err);
}

/* Ends a read that would omit the kept records from that offset on. Our clients continue there. */
static enum run_result refer_to_kept(struct read *r, uint64_t offset) {
    char text[400];
    (void)snprintf(
        text, sizeof text,
        "log %s is compacted, and this read would omit its kept records: read from offset %" PRIu64
        " with the option kept, and without markers or an end; or set kept to false (--no-kept)",
        r->source.log.name, offset);
    return finish(r, REPLOG_OUT_OF_RANGE, (struct cause){REPLOG_CAUSE_TRUNCATED, offset + 1}, text);
}

/* Lets a read go on only if no kept record belongs to it. */
static enum run_result check_kept(struct read *r) {
    const struct log_state *log = &r->source.log;
    uint64_t since_us = r->live.out.ask.since_us;
    bool is_found = !since_us;
    replog_error err;
    replog_status status = read_source_begin(&r->source, log->id, &err);
    if (!status && r->old_seq && !r->checked_offset && log_state_has_kept(log))
        status = read_source_find_kept(&r->source, r->old_seq + 1, &r->checked_offset, &err);
    if (status == REPLOG_NOT_FOUND && r->checked_offset < log_state_start_offset(log))
        status = REPLOG_OK;
    r->checked_offset = max_u64(r->checked_offset, log_state_start_offset(log));
    if (!status && since_us && read_source_is_kept(&r->source, r->checked_offset))
        status = read_find_kept_time(&r->source, since_us, SEARCHED_BYTES, &r->checked_offset,
                                     &is_found, &err);
    if (status && status != REPLOG_ABORTED)
        return finish(r, status, cause_of_error(&err), err.text);
    if (is_found) return refer_to_kept(r, r->checked_offset);
    r->checks_kept = read_source_is_kept(&r->source, r->checked_offset);
    r->may_lack_time &= log_state_start_offset(log) > 0;
    return RUN_AGAIN;
}

static enum run_result below_log(struct read *r, const char *what) {
    const struct log_state *log = &r->source.log;
    const struct read_request *ask = &r->live.out.ask;
    uint64_t seq = r->live.out.next_seq, offset;
    replog_error err;
    if (ask->kept && topic_has_kept(log->topic))
        return finish(r, REPLOG_UNAVAILABLE, CAUSE(NONE),
                      "a compaction has passed this read: continue at its next offset");
    if (seq > 1 && seq <= log->id)
        return out_of_range(r, CAUSE(NONE), what, seq, "before the creation of this log at seq",
                            log->id);
    if (log_state_has_kept(log) && !ask->omits_kept && !r->consumer[0]) {
        replog_status status = read_source_find_kept(&r->source, seq, &offset, &err);
        if (status == REPLOG_OK) return refer_to_kept(r, offset);
        if (status != REPLOG_NOT_FOUND) return finish(r, status, cause_of_error(&err), err.text);
    }
    if (log_state_hides(log) || (log_state_has_kept(log) && !ask->omits_kept && !r->consumer[0])) {
        char text[300];
        (void)snprintf(
            text, sizeof text,
            "%s %" PRIu64 " may need records that were deleted: the log begins at offset %" PRIu64
            "%s",
            what, seq, log_state_start_offset(log),
            r->consumer[0] ? ". Seek the consumer to the first seq in 'replog log list'" : "");
        return finish(r, REPLOG_OUT_OF_RANGE, CAUSE(TRUNCATED), text);
    }
    return out_of_range(r, CAUSE(TRUNCATED), what, seq, "below the first seq of the log,",
                        r->source.bounds.first_seq);
}

/* Returns the last seq that this member could read at its last look. */
static uint64_t own_index(const struct read *r) {
    return r->source.log.id ? r->source.stored_seq : replica_readable_seq(r->s->replica);
}

/* Returns the end of a read without `follow` and to_seq. It passes the stable place only for the
 * records that are acknowledged as plain or committed, and never in a local read. */
static uint64_t end_at(const struct read *r, uint64_t index) {
    const struct log_state *log = &r->source.log;
    uint64_t owed_seq = r->live.out.ask.local ? 0 : min_u64(log->txns.owed_seq, index);
    if (r->awaited_seq) owed_seq = min_u64(owed_seq, r->awaited_seq);
    return max_u64(log_state_cap_seq(log, index), owed_seq);
}

/* Finds the log and the first seq. Returns false if the stream was ended. */
static bool find_place(struct read *r, uint64_t *index) {
    struct read_outlet *o = &r->live.out;
    replog_error err;
    replog_status status = read_source_begin(&r->source, o->ask.log_id, &err);
    o->ask.log_id = r->source.log.id;
    bool is_overtaken = !r->has_place && r->source.bounds.first_seq > *index;
    if (!r->needs_index) *index = own_index(r);
    if (is_overtaken) *index = max_u64(*index, own_index(r));
    if (status == REPLOG_OK) status = find_begin(r, *index, &err);
    if (status == REPLOG_OK && r->consumer[0])
        status = read_check_consumer(r->consumer, &r->position, r->source.bounds, &err);
    if (status != REPLOG_OK) {
        (void)finish(r, status, cause_of_error(&err), err.text);
        return false;
    }
    if (r->source.log.id) scope_bind(o->call, r->source.log.id);
    return true;
}

static void ask_index(struct read *r);

static bool send_chunk(struct read *r, size_t share_bytes);

/* Sends one reply of kept records. Each one has a snapshot of its own. */
static enum run_result send_kept(struct read *r, size_t share_bytes) {
    struct read_outlet *o = &r->live.out;
    replog_error err;
    scope_bind(o->call, r->source.log.id);
    replog_status status =
        read_gather_kept(&r->source, o, share_bytes, SEARCHED_BYTES, &r->chunk, &err);
    bool is_due = r->chunk.size_bytes || r->chunk.failed || o->sent_seq != o->next_seq;
    o->ask.has_from_offset |= status != REPLOG_ABORTED;
    bool has_room = !is_due || send_chunk(r, share_bytes);
    if (status && status != REPLOG_ABORTED)
        return finish(r, status, cause_of_error(&err), err.text);
    return has_room ? RUN_AGAIN : RUN_PARK;
}

/* Sets from_seq according to from_offset, after the kept records if the client wants these. */
static enum run_result find_offset(struct read *r, size_t share_bytes) {
    struct read_request *ask = &r->live.out.ask;
    replog_error err;
    replog_status status = read_source_begin(&r->source, ask->log_id, &err);
    if (status == REPLOG_OK && !r->needs_index && ask->from_offset > r->source.log.end.records) {
        r->needs_index = true; /* even a local read must not reject an offset that exists */
        ask_index(r);
        return RUN_PARK;
    }
    ask->log_id = r->source.log.id;
    if (!ask->has_from_offset) ask->from_offset = log_state_start_offset(&r->source.log);
    if (status == REPLOG_OK && ask->kept && read_source_is_kept(&r->source, ask->from_offset))
        return send_kept(r, share_bytes);
    r->live.out.kept_note.is_not_compacted |= ask->kept && !topic_has_kept(r->source.log.topic);
    ask->kept &= topic_has_kept(r->source.log.topic);
    ask->has_from_offset |= ask->kept;
    if (status == REPLOG_OK && ask->has_from_offset)
        status = read_source_find_offset(&r->source, ask->from_offset, &ask->from_seq, &err);
    if (status == REPLOG_ABORTED) return RUN_AGAIN;
    if (status != REPLOG_OK) return finish(r, status, cause_of_error(&err), err.text);
    r->index_seq = max_u64(r->index_seq, own_index(r));
    r->seeks_offset = ask->has_from_offset && !ask->from_seq;
    return r->seeks_offset ? RUN_PARK : RUN_AGAIN;
}

/* Checks the requested range against the log. Returns false if the stream was ended. */
static bool start(struct read *r) {
    struct read_outlet *o = &r->live.out;
    uint64_t index = r->index_seq;
    r->started = true;
    r->has_place = o->ask.from_seq || o->ask.from_end || r->consumer[0];
    if (!find_place(r, &index)) return false;
    o->sent_seq = o->ask.from_seq && !o->ask.has_from_offset ? o->next_seq : 0;
    if (r->consumer[0]) read_encode_start(&r->chunk, r->position_seq, 0, 0);
    o->to_seq = o->ask.to_seq ? o->ask.to_seq : UINT64_MAX;
    if (read_source_lacks(&r->source, o->next_seq)) {
        (void)below_log(r, "from_seq");
        return false;
    }
    /* Only a position that the client has chosen can be wrong. */
    bool is_chosen = o->ask.from_seq > 1 || !r->source.log.id;
    if (is_chosen && o->next_seq > index + 1 && !(o->ask.follow && o->ask.local)) {
        (void)out_of_range(r, CAUSE(NONE), "from_seq", o->next_seq,
                           "above what is committed, up to", index);
        return false;
    }
    if (o->ask.follow) return true;
    if (o->ask.to_seq > index) {
        (void)out_of_range(r, CAUSE(NONE), "to_seq", o->ask.to_seq,
                           "above what is committed, up to", index);
        return false;
    }
    if (!o->ask.to_seq) o->to_seq = end_at(r, index);
    return true;
}

/* The work of one run. */
struct read_pass {
    size_t share_bytes; /* size of a reply */
    size_t searched_bytes;
    bool is_full;    /* the client has to receive a reply that ended at a gap */
    bool is_pending; /* the next block is on its way from the archive */
};

/* With markers, the C client accepts a gap in the default log only if a position has
 * announced it. So the reply ends here. */
static void announce_gap(struct read *r, struct read_pass *pass) {
    struct read_outlet *o = &r->live.out;
    bool is_needed =
        r->has_gap && o->ask.markers && !r->source.log.id && (o->sent_seq || r->chunk.size_bytes);
    r->has_gap = false;
    if (is_needed && o->sent_seq != o->next_seq)
        pass->is_full = !read_outlet_send(o, NULL, &r->chunk, pass->share_bytes);
}

/* Moves the position over seqs that belong to other logs. */
static void pass_gap(struct read *r, uint64_t last_seq) {
    struct read_outlet *o = &r->live.out;
    if (last_seq < o->next_seq) return;
    o->next_seq = (last_seq < o->to_seq ? last_seq : o->to_seq) + 1;
    r->has_gap = true;
}

/* Warns once if dropped records may lie between since_us and the time at which the log begins. */
static void warn_of_truncation(struct read *r, uint64_t first_us) {
    if (r->may_lack_time && first_us >= r->live.out.ask.since_us) {
        read_encode_start(&r->chunk, 0, first_us, 0);
        if (r->live.out.ask.omits_kept) note_omitted(r);
    }
    r->may_lack_time = false;
}

/* Moves a read from the beginning past the deleted records of a block. OUT_OF_RANGE: its position
 * needs them. */
static replog_status pass_deleted(struct read *r, struct source_block *b) {
    struct read_outlet *o = &r->live.out;
    uint64_t shown_seq = read_source_shown_seq(&r->source, b);
    if (shown_seq <= o->next_seq || r->position.holds || b->header.first_seq > o->to_seq ||
        b->header.timestamp_us < o->ask.since_us)
        return REPLOG_OK;
    if (r->has_place || o->sent_seq || r->chunk.size_bytes) return REPLOG_OUT_OF_RANGE;
    r->may_lack_time = o->ask.since_us;
    pass_gap(r, shown_seq - 1);
    if (shown_seq > block_data_seq(&b->header)) b->bytes = NULL;
    return REPLOG_OK;
}

static void add_block(struct read *r, const struct source_block *b, struct read_pass *pass) {
    struct read_outlet *o = &r->live.out;
    const struct block_header *h = &b->header;
    warn_of_truncation(r, h->timestamp_us);
    if (h->timestamp_us < o->ask.since_us) {
        o->next_seq = b->last_seq + 1;
        return;
    }
    r->has_place |= o->ask.since_us != 0;
    o->ask.since_us = 0; /* found: in logs of version 0.1, later timestamps may be lower */
    pass_gap(r, h->first_seq - 1);
    if (o->next_seq > o->to_seq) return;
    announce_gap(r, pass);
    if (pass->is_full) { /* a parked read may lose its chunk, so it reads this block again */
        read_source_close(&r->source);
        return;
    }
    if (read_encode_block(&r->chunk, b->bytes, h, b->offset, &o->ask, o->next_seq, o->to_seq))
        o->has_extras |= (h->flags & BLOCK_EXTRAS) != 0;
    o->next_seq = (b->last_seq < o->to_seq ? b->last_seq : o->to_seq) + 1; /* that may lie inside */
}

/* Adds whole blocks up to `readable` to r->chunk, or skips some that have nothing for the client.
 * Sets *is_end after the last one. */
static replog_status gather(struct read *r, uint64_t readable, struct read_pass *pass, bool *is_end,
                            replog_error *err) {
    struct read_outlet *o = &r->live.out;
    replog_status st = REPLOG_OK;
    size_t before_bytes = pass->searched_bytes;
    struct source_block b = {0};
    while (!b.is_end && !pass->is_full && o->next_seq <= o->to_seq &&
           r->chunk.size_bytes < pass->share_bytes && pass->searched_bytes < SEARCHED_BYTES) {
        st = read_source_next(&r->source, o->next_seq, readable, &b, err);
        pass->is_pending = b.is_pending;
        if (st != REPLOG_OK || b.is_pending) break;
        pass->searched_bytes += b.header.length;
        o->known_seq = r->source.stored_seq;
        if ((b.bytes ? b.header.first_seq : b.last_seq) > readable) { /* the store has no limit */
            b = (struct source_block){.last_seq = readable, .is_end = true};
            read_source_pause(&r->source);
        }
        if (b.bytes && (st = pass_deleted(r, &b))) break;
        if (b.bytes && (st = read_check_large(o, &b, err))) break;
        if (b.bytes)
            add_block(r, &b, pass);
        else
            pass_gap(r, b.last_seq);
    }
    *is_end = b.is_end && st == REPLOG_OK;
    r->moved_ms = clock_mono_ms();
    stats_add(&o->s->stats.read_searched_bytes, pass->searched_bytes - before_bytes);
    return st;
}

/* Releases the segment and the memory. */
static void drop_buffers(struct read *r) {
    read_source_close(&r->source);
    buffer_free(&r->chunk);
}

/* Sends the chunk with the position of the reader. Returns false if the send queue is full or the
 * call has ended. */
static bool send_chunk(struct read *r, size_t share_bytes) {
    size_t size_bytes = r->chunk.size_bytes;
    bool is_large = size_bytes > LARGE_BYTES;
    bool has_room = read_outlet_send(&r->live.out, NULL, &r->chunk, share_bytes);
    if (is_large) buffer_free(&r->chunk);
    if (is_large && !has_room)
        read_source_close(&r->source); /* it has a buffer of that size, too */
    if (!has_room) reads_limit_queues(r->s, size_bytes);
    return has_room;
}

static enum run_result failed(struct read *r, replog_status st, replog_error *err) {
    struct read_outlet *o = &r->live.out;
    bool is_overtaken = st == REPLOG_OUT_OF_RANGE && o->next_seq < r->source.bounds.first_seq;
    /* Until its first reply, a read from the beginning may as well have come after the trim. */
    if (is_overtaken && !r->has_place && !o->sent_seq) {
        st = find_begin(r, 0, err);
        if (!o->ask.to_seq) o->to_seq = max_u64(o->to_seq, end_at(r, own_index(r)));
    }
    if (st == REPLOG_OK || st == REPLOG_ABORTED) return RUN_AGAIN;
    return st == REPLOG_OUT_OF_RANGE ? below_log(r, "seq")
                                     : finish(r, st, cause_of_error(err), err->text);
}

/* Stops serving a stream that was ended or forwarded. */
static enum run_result give_up(struct read *r) {
    r->over = true;
    drop_buffers(r);
    return RUN_PARK;
}

/* Called at the end of this member's log. */
static enum run_result caught_up(struct read *r) {
    const struct read_outlet *o = &r->live.out;
    enum need need = read_current_need(&o->ask);
    bool is_movable = o->ask.follow && !o->ask.kept; /* to the leader, by its seq */
    bool may_stay = o->ask.local || (is_movable ? needs_follow(r->s, o->call, need,
                                                               o->ask.since_us ? 0 : o->next_seq)
                                                : needs_require(r->s, o->call, need));
    if (!may_stay) return give_up(r);
    if (!o->ask.follow && log_state_cap_seq(&r->source.log, o->to_seq) < o->to_seq) {
        ask_index(r);
        return RUN_PARK;
    }
    replog_status st = live_join(r->s->reads->live, &r->live, &r->source.log);
    if (st == REPLOG_ABORTED) return RUN_AGAIN;
    if (st != REPLOG_OK) return finish(r, st, CAUSE(NONE), "out of memory");
    r->has_joined = true;
    drop_buffers(r);
    return RUN_PARK;
}

/* Returns the last seq that the stream reads by itself now. */
static uint64_t own_last_seq(const struct read *r) {
    /* A named log ends with its snapshot of the store, which also shows whether it still exists. */
    uint64_t readable = r->source.log.id ? UINT64_MAX : replica_readable_seq(r->s->replica);
    return r->live.out.ask.follow ? min_u64(readable, live_last_seq(&r->live)) : readable;
}

static enum run_result send_more(struct read *r, size_t share_bytes) {
    const struct read_outlet *o = &r->live.out;
    struct read_pass pass = {.share_bytes = share_bytes};
    while (pass.searched_bytes < SEARCHED_BYTES) {
        uint64_t readable = own_last_seq(r);
        replog_status st = REPLOG_OK;
        replog_error err = {.text = ""};
        bool is_end = true;
        if (o->next_seq <= o->to_seq && o->next_seq <= readable)
            st = gather(r, readable, &pass, &is_end, &err);
        if (pass.is_full) return RUN_PARK;
        bool at_end = (is_end && !r->repeats_search) || o->next_seq > o->to_seq;
        if (at_end && r->may_lack_time) warn_of_truncation(r, replica_time_us(r->s->replica));
        /* If the chunk has no records for the client, it is sent only at the end of the log. Its
         * next_seq lets a client whose stream breaks continue after the skipped control records. */
        bool is_due = r->chunk.size_bytes > 0 || (at_end && o->sent_seq != o->next_seq);
        if (is_due && !send_chunk(r, share_bytes)) return RUN_PARK;
        if (o->next_seq > o->to_seq) return finish(r, REPLOG_OK, CAUSE(NONE), NULL);
        if (is_end) return caught_up(r);
        if (st != REPLOG_OK) return failed(r, st, &err);
        if (pass.is_pending) return RUN_PARK;
    }
    return RUN_AGAIN;
}

/* Returns true if a quota holds the stream, which then keeps no buffers for long. */
static bool awaits_quota(struct read *r) {
    struct read_outlet *o = &r->live.out;
    const uint64_t wait_ms = read_outlet_wait_ms(o);
    if (!wait_ms) {
        o->turn.end_ms = 0;
        return false;
    }
    if (wait_ms > HELD_LOOK_MS) drop_buffers(r);
    if (clock_mono_ms() >= o->sent_ms + HELD_QUIET_MS) (void)send_chunk(r, READ_CHUNK_BYTES);
    return true;
}

static enum run_result run_once(struct read *r, bool indexed) {
    struct read_outlet *o = &r->live.out;
    struct server *s = r->s;
    if (r->over || !rpc_call_is_open(o->call)) return RUN_PARK;
    if (replica_is_draining(s->replica)) {
        if (o->sent_seq != o->next_seq) (void)send_chunk(r, READ_CHUNK_BYTES);
        return finish(r, REPLOG_UNAVAILABLE, CAUSE(NONE),
                      "this member is stopping; continue at another one");
    }
    if (!indexed) return RUN_PARK;
    if (r->index_error.status != REPLOG_OK) {
        const struct cause held = {REPLOG_CAUSE_OPEN_TRANSACTION, o->to_seq};
        if (replog_error_cause(&r->index_error) == held.code)
            return finish(r, r->index_error.status, held,
                          server_hide_txn(s, o->call, r->index_error.text).text);
        if (r->index_error.status != REPLOG_UNAVAILABLE || o->ask.local || r->started ||
            !forward_instead(o->call, &r->index_error))
            server_refuse(s, o->call, &r->index_error, r->index_leader);
        return give_up(r);
    }
    replog_error err;
    if (scope_check_name(o->call, &err))
        return finish(r, err.status, cause_of_error(&err), err.text);
    if (read_outlet_is_full(&r->live.out)) {
        if (clock_mono_ms() - r->moved_ms >= READ_IDLE_MS) drop_buffers(r);
        reads_limit_queues(s, 0);
        return RUN_PARK;
    }
    if (!needs_require(s, o->call, read_own_need(&o->ask))) return give_up(r);
    if (awaits_quota(r)) return RUN_PARK;
    uint64_t n_live = live_count(s->reads->live), n_all = stats_get(&s->stats.reads_open);
    uint64_t n_own = n_all > n_live ? n_all - n_live : 1;
    if (r->seeks_offset) return find_offset(r, read_outlet_share(n_own));
    if (!r->started && !start(r)) return RUN_PARK;
    if (r->checks_kept) return check_kept(r);
    enum run_result result = send_more(r, read_outlet_share(n_own));
    read_source_pause(&r->source);
    if (n_own > MAX_BUFFERED) drop_buffers(r);
    return result;
}

static void read_run(struct task *task) {
    struct read *r = (struct read *)(void *)((char *)task - offsetof(struct read, task));
    if (r->has_joined) live_leave(&r->live);
    r->has_gap |= r->has_joined; /* live_reads.h passes blocks of other logs without a reply */
    r->has_joined = false;
    mutex_lock(&r->lock);
    r->state = RUNNING;
    bool closed = r->closed, indexed = r->indexed;
    mutex_unlock(&r->lock);
    if (closed) {
        reads_remove(r);
        read_release(r);
        return;
    }
    enum run_result result = run_once(r, indexed);
    const struct read_outlet *o = &r->live.out;
    const bool is_held = !r->has_joined && !r->over && o->turn.end_ms && !read_outlet_is_full(o) &&
                         indexed && rpc_call_is_open(o->call);
    const uint64_t held_ms = is_held ? min_u64(read_outlet_wait_ms(o), HELD_LOOK_MS) : 0;
    if (held_ms) usage_add(throttle_caller(o->call), USAGE_THROTTLED_MS + QUOTA_CONSUME, held_ms);
    /* ask_index may release a reference, but the task keeps its own until it sees `closed`. */
    // NOLINTBEGIN(clang-analyzer-unix.Malloc)
    mutex_lock(&r->lock);
    bool again = result == RUN_AGAIN || r->state == RUNNING_AGAIN || is_held;
    struct read_workers *workers = replica_read_workers(r->s->replica, READ_BULK);
    r->state = again ? QUEUED : PARKED;
    if (held_ms)
        read_workers_push_later(workers, &r->task, held_ms);
    else if (again)
        read_workers_push(workers, &r->task);
    mutex_unlock(&r->lock);
    // NOLINTEND(clang-analyzer-unix.Malloc)
}

/* ---- The call */

static void index_done(struct replica_request *request, const struct replica_reply *reply) {
    struct index_request *q = (struct index_request *)(void *)request;
    struct read *r = q->read;
    free(q);
    mutex_lock(&r->lock);
    r->indexed = true;
    if (reply->status == REPLOG_OK) {
        bool is_named = read_source_is_named(&r->source);
        /* The position of a consumer is that of commit_seq, and may lie above the index. */
        r->position_seq = reply->read_index.commit_seq;
        r->index_seq = r->consumer[0] && !is_named ? r->position_seq : reply->read_index.seq;
        uint64_t since_us = r->live.out.ask.since_us, now_us = reply->read_index.time_us;
        if (since_us && !r->old_seq)
            r->old_seq =
                ages_find(reply->read_index.ages, (now_us - min_u64(since_us, now_us)) / 1000 + 1,
                          reply->read_index.now_ms);
        const struct consumer *consumer =
            log_table_find_consumer(reply->read_index.logs, r->live.out.ask.log, r->consumer);
        if (consumer) r->position = *consumer;
    } else {
        r->index_leader = reply->error.leader;
        replica_reply_copy_error(reply, &r->index_error);
    }
    if (!r->closed) read_wake_locked(r);
    mutex_unlock(&r->lock);
    read_release(r);
}

static void ask_index(struct read *r) {
    replog_error err;
    struct index_request *q = malloc(sizeof *q);
    if (!q) {
        rpc_finish(r->live.out.call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    q->request.done = index_done;
    q->read = r;
    mutex_lock(&r->lock);
    r->refs++;
    r->indexed = false;
    mutex_unlock(&r->lock);
    struct core_event ev = {.type = CORE_EV_READ_INDEX,
                            .read_index = {.needs_names = r->consumer[0],
                                           .wait_applied = read_source_is_named(&r->source)}};
    if (r->started) { /* an open transaction lies before the end of the read */
        ev.read_index.log_hash = log_name_hash(r->live.out.ask.log);
        ev.read_index.decided_seq = r->live.out.to_seq;
        ev.read_index.is_repeated = r->is_repeated;
    }
    replog_status st = server_ask(r->s, &q->request, &ev, r->live.out.call, &err);
    if (st == REPLOG_OK) return;
    free(q);
    server_refuse(r->s, r->live.out.call, &err, 0);
    read_release(r);
}

static struct read *read_new(struct server *s, struct rpc_call *call,
                             const struct read_request *ask, bool asks_index) {
    struct read *r = calloc(1, sizeof *r);
    if (!r) return NULL;
    r->kind = USER_OF_CALL;
    r->task.run = read_run;
    r->s = r->live.out.s = s;
    r->live.out.ask = *ask;
    r->live.out.ask.takes_large = server_takes_large(call);
    r->live.asks_for_quiet = rpc_call_metadata(call, "replog-quiet") != NULL;
    r->is_repeated = server_find_awaited(call, &r->awaited_seq);
    r->repeats_search = r->awaited_seq && ask->since_us;
    r->refs = 1;
    r->moved_ms = clock_mono_ms();
    r->live.out.sent_ms = r->moved_ms;
    r->needs_index = asks_index;
    r->seeks_offset = ask->has_from_offset || ask->kept;
    r->indexed = !r->needs_index;
    buffer_append(&r->key_prefix, ask->key_prefix.data, ask->key_prefix.size_bytes);
    r->live.out.ask.key_prefix = (struct slice){r->key_prefix.data, r->key_prefix.size_bytes};
    if (ask->consumer.size_bytes) /* at most REPLOG_MAX_NAME_BYTES */
        memcpy(r->consumer, ask->consumer.data, ask->consumer.size_bytes);
    r->source.replica = s->replica;
    r->source.waiter = &r->waiter;
    if (ask->log.size_bytes) memcpy(r->source.log.name, ask->log.data, ask->log.size_bytes);
    r->live.out.ask.log = slice_of_text(r->source.log.name);
    mutex_init(&r->lock);
    if (!reads_add(r, call)) {
        mutex_destroy(&r->lock);
        buffer_free(&r->key_prefix);
        free(r);
        return NULL;
    }
    rpc_call_set_user(call, r);
    return r;
}

static void read_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct server *s = rpc_call_user(call);
    struct read_request ask;
    replog_error err;
    replog_status st = read_decode_request(bytes, size_bytes, &ask, &err);
    if (st == REPLOG_OK) st = read_check_cluster(s, &ask, &err);
    if (st != REPLOG_OK) {
        rpc_finish_caused(call, st, cause_of_error(&err), err.text);
        return;
    }
    ask.log = scope_log(call);
    bool asks = read_needs_index(s, &ask);
    bool is_behind = !ask.local && replica_lacks(s->replica, NEED_LOG) == AILMENT_BEHIND;
    if (!needs_admit(s, call, asks || is_behind ? read_current_need(&ask) : read_own_need(&ask)))
        return;
    struct read *r = read_new(s, call, &ask, asks);
    if (!r) {
        reads_refuse_call(s, call);
        return;
    }
    stats_add(&s->stats.requests, 1);
    if (r->indexed) {
        read_wake(r);
    } else {
        ask_index(r);
    }
}

/* Returns the read of a call, or NULL before the request message has arrived. */
static struct read *read_of(struct rpc_call *call) {
    enum user_kind *user = rpc_call_user(call);
    return *user == USER_OF_CALL ? (struct read *)(void *)user : NULL;
}

static void read_writable(struct rpc_call *call) {
    struct read *r = read_of(call);
    if (!r) return;
    r->live.out.n_writable++;
    read_wake(r);
}

static void read_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)status;
    (void)text;
    struct read *r = read_of(call);
    if (!r) return;
    mutex_lock(&r->lock);
    r->closed = true;
    read_wake_locked(r); /* the last run frees the read */
    mutex_unlock(&r->lock);
}

const struct rpc_handlers read_handlers = {
    .message = read_message, .writable = read_writable, .closed = read_closed};
