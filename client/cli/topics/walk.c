/* A fetch never waits in the leader, which carries only few requests at a time. A walk without new
 * records pauses instead. */
#include "client/cli/topics/walk.h"

#include <inttypes.h>
#include <malloc.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/cli/topics/offsets.h"
#include "client/lib/calls/call.h"
#include "client/lib/calls/probe.h"

KAFKA_CALL(fetch, 1, 10) /* the last version that is never sent on to a follower */

enum {
    READ_COMMITTED = 1,
    FETCH_BYTES = 1000000,
    REUSED_BYTES = 32 << 20,
    PAUSE_MS = 100,
    PARTITIONS_A_MS = 10, /* lengthen the pause */
    RENEW_MS = 1000       /* between two searches for new partitions */
};

int walk_open(struct walk *w, struct cli *cli) {
    /* By default, malloc returns the memory of each reply to the kernel, which clears it again. */
    (void)mallopt(M_MMAP_THRESHOLD, REUSED_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, REUSED_BYTES);
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    w->caller = kafka_caller_of(cli, "topic", w->topic.name);
    progress_start(&w->progress);
    replog_status status = lookup_topic(cli->client, &w->topic, &w->caller.err);
    if (status) return cli_failed(status, w->caller.err.text);
    w->n_spans = w->topic.n_partitions;
    w->spans = w->n_spans <= REPLOG_MAX_LOGS ? calloc(REPLOG_MAX_LOGS, sizeof *w->spans) : NULL;
    return w->spans ? CLI_DONE : cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
}

void walk_close(struct walk *w) {
    kafka_arena_free(&w->caller.arena);
    blob_unref(w->fetched);
    free(w->spans);
}

static replog_status malformed(struct walk *w) {
    return kafka_call_fail(
        &w->caller, REPLOG_INTERNAL,
        "the leader's reply is unreadable: use a replog of the leader's version");
}

/* Distinguishes a deleted topic from a missing partition, after a failed call. */
static replog_status explain(struct walk *w) {
    struct kafka_caller *k = &w->caller;
    if (k->code != KAFKA_UNKNOWN_TOPIC || lookup_topic(k->client, &w->topic, &k->err))
        return k->err.status;
    return kafka_call_fail(
        k, REPLOG_FAILED_PRECONDITION,
        "it lacks a partition, or is being deleted: see 'replog topic describe', and read the others with --partition");
}

/* ---- Offsets */

/* Sets the ends of n spans from `first` on for LATEST, and otherwise their offsets. */
static replog_status list_offsets(struct walk *w, size_t first, size_t n, int64_t time) {
    const int64_t *found = offsets_find(
        &w->caller, (struct offset_search){slice_of_text(w->topic.name), first, n, time, false});
    if (!found) return explain(w);
    for (size_t i = 0; i < n; i++) {
        struct span *s = &w->spans[first + i];
        *(time == LATEST ? &s->end : &s->offset) = found[i] < 0 ? s->end : (uint64_t)found[i];
        s->since_ms = found[i] < 0 ? 0 : time; /* the found record may be an aborted one */
    }
    return REPLOG_OK;
}

replog_status walk_locate(struct walk *w, int64_t from) {
    bool has_all = w->topic.partition == ALL_PARTITIONS;
    size_t first = has_all ? 0 : w->topic.partition, n = has_all ? w->n_spans : 1;
    replog_status status = list_offsets(w, first, n, LATEST);
    return status ? status : list_offsets(w, first, n, from);
}

static replog_status skip_dropped(struct walk *w) {
    struct span *s = &w->spans[w->index];
    uint64_t before = s->offset;
    replog_status status = list_offsets(w, w->index, 1, WALK_EARLIEST);
    if (status) return status;
    uint64_t end = w->follows ? s->offset : min_u64(s->offset, s->end);
    if (end <= before)
        return kafka_call_fail(&w->caller, REPLOG_OUT_OF_RANGE,
                               "partition %" PRIu64
                               " was created again, and ends before offset %" PRIu64
                               ": repeat the command",
                               w->index, before);
    w->n_dropped += end - before;
    progress_end(&w->progress);
    fprintf(stderr,
            "replog: warning: partition %" PRIu64 " has dropped the offsets %" PRIu64 " to %" PRIu64
            " before they were read\n",
            w->index, before, end - 1);
    return REPLOG_OK;
}

/* ---- Fetches */

static bool is_open(const struct walk *w, size_t index) {
    return w->follows ? lookup_includes(&w->topic, index)
                      : w->spans[index].offset < w->spans[index].end;
}

static bool pass_on(void *user, uint64_t offset, const struct kafka_record *record) {
    struct walk *w = user;
    struct span *s = &w->spans[w->index];
    if (s->since_ms > 0 && record->extras.time_ms < s->since_ms) return true;
    s->since_ms = 0;
    w->is_stopped = !w->visit(w, offset, record);
    return !w->is_stopped;
}

/* Checks that the fetch has reached the same topic, and adds new partitions at their offset 0. */
static replog_status renew(struct walk *w) {
    replog_status status = lookup_topic(w->caller.client, &w->topic, &w->caller.err);
    if (w->follows) w->n_spans = min_u64(w->topic.n_partitions, REPLOG_MAX_LOGS);
    w->renew_ms = clock_mono_ms() + RENEW_MS;
    return status;
}

/* Waits for the open transaction that holds a span back, or ends the span if no acknowledged record
 * follows. Only a read of the log distinguishes the two cases, and names the transaction. */
static replog_status await_transaction(struct walk *w, uint64_t index, bool *has_moved) {
    struct kafka_caller *k = &w->caller;
    struct span *s = &w->spans[index];
    uint64_t deadline_ms = client_deadline_ms(k->client, 0);
    replog_reader *reader = NULL;
    replog_error err;
    client_use_log(k->client, lookup_log(k->name, index).text);
    replog_status status = replog_reader_open(
        k->client, &(replog_read_options){.has_from_offset = true, .from_offset = s->offset},
        &reader, &err);
    for (bool waits = !status; waits;) {
        status = replog_reader_next(reader, PAUSE_MS, &(replog_entry){0}, &err);
        waits = (status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE) &&
                !cli_interrupted() && clock_mono_ms() < deadline_ms;
    }
    replog_reader_close(reader);
    client_use_log(k->client, "");
    if (status == REPLOG_OUT_OF_RANGE || cli_interrupted()) return REPLOG_OK; /* left to walk_run */
    if (status && status != REPLOG_NOT_FOUND)
        return kafka_call_fail(k, status, "partition %" PRIu64 ": %s", index, err.text);
    if (status) s->end = s->offset;
    *has_moved = true;
    return REPLOG_OK;
}

/* Errors of partitions other than a drop return with a later fetch. */
static replog_status take_reply(struct walk *w, const struct kafka_fetched_topic *topic,
                                bool *has_moved) {
    bool is_renewed = false;
    for (size_t i = 0; i < topic->partitions.n && !w->is_stopped; i++) {
        const struct kafka_fetched_partition *p = &topic->partitions.items[i];
        bool has_dropped = p->error_code == KAFKA_OFFSET_OUT_OF_RANGE;
        if (!has_dropped && !p->records.size_bytes) continue;
        if (!is_renewed && renew(w)) return w->caller.err.status;
        is_renewed = true;
        w->index = (uint64_t)p->partition_index;
        /* The port must omit aborted records, since this reader does not look for them. */
        if (w->index >= w->n_spans || p->aborted_transactions.n) return malformed(w);
        struct span *s = &w->spans[w->index];
        uint64_t before = s->offset;
        if (has_dropped && skip_dropped(w)) return w->caller.err.status;
        if (kafka_fetched_visit(p->records, &s->offset, w->follows ? UINT64_MAX : s->end, pass_on,
                                w))
            return malformed(w);
        *has_moved |= s->offset > before;
    }
    bool is_stalled = !*has_moved && !w->follows && !w->is_stopped;
    for (size_t i = 0; is_stalled && i < topic->partitions.n && !cli_interrupted(); i++) {
        const struct kafka_fetched_partition *p = &topic->partitions.items[i];
        uint64_t index = (uint64_t)p->partition_index;
        if (index >= w->n_spans) return malformed(w);
        if (p->last_stable_offset < p->high_watermark &&
            (uint64_t)p->last_stable_offset <= w->spans[index].offset &&
            await_transaction(w, index, has_moved))
            return w->caller.err.status;
    }
    return clock_mono_ms() >= w->renew_ms && !is_renewed ? renew(w) : REPLOG_OK;
}

/* A walk that follows begins after the last partition with records, so that none starves. */
static replog_status fetch(struct walk *w, bool *has_moved, bool *is_throttled) {
    struct kafka_caller *k = &w->caller;
    struct kafka_fetch_topic topic = {.name = slice_of_text(w->topic.name)};
    const struct kafka_fetch_request request = {.replica_id = -1,
                                                .max_bytes = FETCH_BYTES,
                                                .isolation_level = READ_COMMITTED,
                                                .session_epoch = -1,
                                                .topics = {&topic, 1}};
    struct kafka_fetch_reply reply;
    kafka_arena_free(&k->arena);
    if (!KAFKA_FILL(&k->arena, topic.partitions, w->n_spans))
        return error_no_memory(&k->err, "a request");
    topic.partitions.n = 0;
    for (size_t i = 0; i < w->n_spans; i++) {
        size_t index = w->follows ? (w->index + 1 + i) % w->n_spans : i;
        if (!is_open(w, index)) continue;
        topic.partitions.items[topic.partitions.n++] =
            (struct kafka_fetch_partition){.partition_index = (int64_t)index,
                                           .current_leader_epoch = -1,
                                           .fetch_offset = (int64_t)w->spans[index].offset,
                                           .partition_max_bytes = FETCH_BYTES};
    }
    k->message = &w->fetched;
    replog_status status = kafka_call_fetch(k, &request, &reply);
    k->message = NULL;
    if (status && k->code != KAFKA_OFFSET_OUT_OF_RANGE) return explain(w);
    *is_throttled = reply.throttle_time_ms > 0;
    return reply.responses.n == 1 ? take_reply(w, reply.responses.items, has_moved) : malformed(w);
}

static uint64_t count_left(const struct walk *w) {
    uint64_t n = 0;
    for (const struct span *s = w->spans; s < w->spans + w->n_spans; s++)
        n += s->end - min_u64(s->offset, s->end);
    return n;
}

replog_status walk_run(struct walk *w) {
    struct kafka_caller *k = &w->caller;
    uint64_t total = count_left(w), deadline_ms = client_deadline_ms(k->client, 0);
    replog_status status = REPLOG_OK;
    bool was_away = false;
    w->index = w->n_spans - 1;
    while (!status && !w->is_stopped && (w->follows || count_left(w))) {
        bool has_moved = false, is_throttled = false;
        status = cli_interrupted()
                     ? kafka_call_fail(k, REPLOG_CANCELLED, "interrupted: the output is incomplete")
                     : fetch(w, &has_moved, &is_throttled);
        w->is_stopped |= !cli_flush();
        bool is_away =
            w->follows && (status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED ||
                           status == REPLOG_RESOURCE_EXHAUSTED);
        if (is_away && !was_away) fprintf(stderr, "replog: waiting: %s\n", k->err.text);
        if (is_away) status = REPLOG_OK;
        was_away = is_away;
        if (has_moved || is_throttled || w->follows)
            deadline_ms = client_deadline_ms(k->client, 0);
        else if (!status && clock_mono_ms() >= deadline_ms)
            status = kafka_call_fail(
                k, REPLOG_DEADLINE_EXCEEDED,
                "the next records have not arrived: see 'replog status', or raise --timeout");
        if (!status && !has_moved) thread_sleep_ms(PAUSE_MS + w->n_spans / PARTITIONS_A_MS);
        if (!w->follows && progress_due(&w->progress))
            progress_line("%" PRIu64 " of %" PRIu64 " offsets", total - count_left(w), total);
    }
    progress_end(&w->progress);
    return status;
}
