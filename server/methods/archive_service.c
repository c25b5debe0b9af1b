/* The method Archive, which the leader provides. To enable the archive, it writes a marker with a
 * random name, tries the service, has all members read the probe, and appends the record. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "archive/self_test.h"
#include "base/clock.h"
#include "base/error.h"
#include "replica/archive/archiver.h"
#include "replica/archive/witnesses.h"
#include "replica/cold/archive_link.h"
#include "server/call/calls.h"
#include "server/call/forward.h"
#include "server/methods/archive_queries.h"
#include "server/methods/services.h"

enum { VIEW_MS = 5 };

/* One step follows the other, so nothing needs a lock. */
struct enabling {
    struct replica_request request; /* must be the first field */
    struct task task;
    struct server *s;
    struct rpc_call *call;
    struct archive_record record;
    struct archive_name marker;
    bool is_new; /* the marker is, and no record may name it */
    replog_error error;
    uint64_t seq, until_ms;
    struct archive_sample probe;
    struct witnesses witnesses;
};

static struct enabling *enabling_of(struct task *task) {
    return (struct enabling *)(void *)((char *)task - offsetof(struct enabling, task));
}

static struct read_workers *workers_of(const struct server *s) {
    return replica_read_workers(s->replica, READ_ARCHIVE);
}

static struct archive_path marker_of(const struct archive_state *a) {
    struct archive_name name = {.folder = IN_CLUSTERS, .marker = {a->cluster_id, a->marker}};
    return a->cluster_id ? archive_path(&name) : (struct archive_path){""};
}

static void answer_status(struct server *s, struct rpc_call *call) {
    struct archive_status status;
    struct archive_view view;
    struct buffer out = {0};
    archive_link_status(replica_archive(s->replica), &status);
    archive_link_view(replica_archive(s->replica), &view);
    (void)snprintf(status.marker, sizeof status.marker, "%.47s", marker_of(&view.state).text);
    archive_encode_reply(&out, &status);
    server_answer(call, &out);
}

/* ---- Enabling */

static void finish(struct task *task) {
    struct enabling *e = enabling_of(task);
    struct archive_view view;
    archive_link_view(replica_archive(e->s->replica), &view);
    if (!e->error.status && view.commit_seq < e->seq && clock_mono_ms() < e->until_ms &&
        !replica_is_draining(e->s->replica) && rpc_call_is_open(e->call)) {
        read_workers_push_later(workers_of(e->s), task, VIEW_MS);
        return;
    }
    (void)self_test_end(e->s->io.archive, e->record.enable.cluster_id, &e->probe, NULL);
    if (e->error.status && e->is_new) (void)archive_remove(e->s->io.archive, &e->marker, NULL);
    if (e->error.status)
        server_refuse(e->s, e->call, &e->error, 0);
    else
        answer_status(e->s, e->call);
    rpc_call_unref(e->call);
    free(e);
}

static void finish_later(struct enabling *e) {
    e->task.run = finish;
    e->until_ms = clock_mono_ms() + 1000;
    read_workers_push(workers_of(e->s), &e->task);
}

static void appended(struct replica_request *request, const struct replica_reply *reply) {
    struct enabling *e = (struct enabling *)(void *)request;
    e->is_new &= reply->status == REPLOG_FAILED_PRECONDITION;
    if (reply->status == REPLOG_OK)
        e->seq = reply->archive.seq;
    else
        replica_reply_copy_error(reply, &e->error);
    finish_later(e);
}

static void witnessed(void *user) {
    struct enabling *e = user;
    if (e->witnesses.result.status)
        error_set(&e->error, REPLOG_FAILED_PRECONDITION, "%s", e->witnesses.result.text);
    struct core_event event = {.type = CORE_EV_ARCHIVE, .archive.record = &e->record};
    if (e->error.status || replica_ask(e->s->replica, &e->request, &event, 0, &e->error))
        finish_later(e);
}

static void ask_members(struct enabling *e) {
    const struct inspect_request question = {.archive_marker = e->record.enable.marker,
                                             .sample = e->probe};
    e->witnesses.done = witnessed;
    e->witnesses.user = e;
    witnesses_ask(&e->witnesses, e->s->replica, WITNESS_ALL, question, WITNESS_MAX_MS);
}

/* Fails unless the location is free, or has the archive of this cluster or of the one from which it
 * was made. Sets *is_known in the latter cases. */
static replog_status check_location(struct objects *o, const struct archive_view *v, bool *is_known,
                                    replog_error *err) {
    struct archive_list markers = {0};
    uint64_t other_id = 0;
    replog_status status = archive_list(o, IN_CLUSTERS, 0, &markers, err);
    for (size_t i = 0; i < markers.n; i++) {
        uint64_t id = markers.items[i].marker.cluster_id;
        *is_known |= id == v->state.cluster_id && markers.items[i].marker.marker == v->state.marker;
        if (id != v->cluster_id) other_id = id;
    }
    free(markers.items);
    if (status != REPLOG_OK || *is_known) return status;
    if (v->archived_bytes)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%" PRIu64 " bytes of records are in the archive of cluster %016" PRIx64
                         ", and %.200s lacks its marker %s: correct the option archive, or see "
                         "'The marker is lost' and 'The archive is lost' in runbooks.md",
                         v->archived_bytes, v->state.cluster_id, o->location,
                         marker_of(&v->state).text);
    if (!other_id) return REPLOG_OK;
    if (v->state.cluster_id)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%.200s is the archive of cluster %016" PRIx64 ", and lacks %s: choose "
                         "another prefix, or see 'The marker is lost' in runbooks.md",
                         o->location, other_id, marker_of(&v->state).text);
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "%.200s is the archive of cluster %016" PRIx64 ": choose another prefix. "
                     "'replog archive list' shows the records that can be restored from there",
                     o->location, other_id);
}

static void write_marker(struct task *task) {
    struct enabling *e = enabling_of(task);
    struct objects *o = e->s->io.archive;
    struct archive_view v;
    bool is_known = false;
    archive_link_view(replica_archive(e->s->replica), &v);
    replog_status status =
        v.term ? check_location(o, &v, &is_known, &e->error)
               : error_set(&e->error, REPLOG_ABORTED, "the leader has changed: retry");
    e->is_new = status == REPLOG_OK && !(is_known && v.state.cluster_id == v.cluster_id);
    uint64_t marker = e->is_new ? random_u64() | 1 : v.state.marker;
    e->marker = (struct archive_name){.folder = IN_CLUSTERS, .marker = {v.cluster_id, marker}};
    e->record.enable.cluster_id = v.cluster_id;
    e->record.enable.marker = marker;
    if (!e->record.enable.keep_ms)
        e->record.enable.keep_ms = v.state.keep_ms ? v.state.keep_ms : ARCHIVE_DEFAULT_KEEP_MS;
    if (e->is_new) status = archive_put(o, &e->marker, (struct slice){0}, &e->error);
    if (status == REPLOG_OK) status = self_test_run(o, v.cluster_id, marker, &e->probe, &e->error);
    /* Another cluster may have chosen the same prefix meanwhile. */
    if (status == REPLOG_OK && !is_known) status = check_location(o, &v, &is_known, &e->error);
    /* Clients would repeat UNAVAILABLE until their deadline, and another member is no better. */
    e->error.status = status == REPLOG_UNAVAILABLE ? REPLOG_FAILED_PRECONDITION : status;
    if (status == REPLOG_OK)
        ask_members(e);
    else
        finish_later(e);
}

static void enable(struct server *s, struct rpc_call *call, uint64_t keep_ms) {
    struct enabling *e = calloc(1, sizeof *e);
    if (e) {
        e->request.done = appended;
        e->task.run = write_marker;
        e->s = s;
        e->call = rpc_call_ref(call);
        e->record = (struct archive_record){.change = ARCHIVE_ENABLE, .enable.keep_ms = keep_ms};
        if (read_workers_offer(workers_of(s), &e->task)) return;
        rpc_call_unref(call);
    }
    free(e);
    server_refuse_write(s, call, REPLOG_RESOURCE_EXHAUSTED, "too many requests are waiting: retry",
                        0, REPLOG_OUTCOME_NOT_APPLIED);
}

/* ---- The call */

static void on_request(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct server *s = forward_server(call);
    struct archive_request request;
    char after[REPLOG_MAX_NAME_BYTES + 1];
    struct archive_view v;
    struct replica_view view;
    archive_link_view(replica_archive(s->replica), &v);
    replica_view(s->replica, &view);
    if (!archive_decode_request(bytes, size_bytes, &request, after)) {
        server_refuse_request(
            call, "unknown action, `after` is no name, or keep_ms is not 1 second to 3660 days");
    } else if (!view.ready || v.term != view.term) {
        server_refuse_write(s, call, REPLOG_UNAVAILABLE,
                            v.cluster_id ? "only the leader knows the archive"
                                         : "this member belongs to no cluster yet",
                            view.leader, REPLOG_OUTCOME_NOT_APPLIED);
    } else if (request.action == ARCHIVE_LISTS_LOGS) {
        archive_query_logs(call, after);
    } else if (request.action != ARCHIVE_SHOWS && !s->archiver) {
        server_refuse_write(s, call, REPLOG_FAILED_PRECONDITION, "on the leader, " ARCHIVE_NOT_SET,
                            0, REPLOG_OUTCOME_NOT_APPLIED);
    } else if (request.action == ARCHIVE_COMPARES && v.state.cluster_id &&
               v.state.cluster_id != v.cluster_id) {
        archive_query_lacking(s, call, v.state.cluster_id);
    } else if (request.action == ARCHIVE_ENABLES) {
        enable(s, call, request.keep_ms);
    } else if (request.action == ARCHIVE_CHECKS && v.state.cluster_id != v.cluster_id) {
        server_refuse_write(
            s, call, REPLOG_FAILED_PRECONDITION,
            "this cluster has not enabled the archive: use 'replog archive enable', unless it is a trial restore",
            0, REPLOG_OUTCOME_NOT_APPLIED);
    } else {
        if (request.action == ARCHIVE_CHECKS) archiver_check(s->archiver);
        answer_status(s, call);
    }
}

const struct rpc_handlers archive_handlers = {.message = on_request};
