#include "replica/archive/witnesses.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/hash.h"

static void count_answer(struct witnesses *w) {
    if (atomic_fetch_sub(&w->n_waiting, 1) != 1) return;
    w->result.status = REPLOG_OK;
    for (const struct witness *k = w->items; k < w->items + w->n; k++)
        if (k->error.status && w->result.status != REPLOG_UNAVAILABLE)
            error_set(&w->result, k->error.status,
                      "the archive needs all members, and member %" PRIu64 " %.420s", k->id,
                      k->error.text);
    w->done(w->user);
}

static void answered(struct inspect_call *call, const struct member_report *report) {
    struct witness *k = (struct witness *)(void *)call;
    if (!report || report->id != k->id)
        error_set(&k->error, REPLOG_DEADLINE_EXCEEDED,
                  "does not answer: start or remove it, or check its way to the archive");
    else if (report->archive_error[0] && !report->cluster_id) /* absent, like a silent member */
        error_set(&k->error, REPLOG_DEADLINE_EXCEEDED,
                  "has an empty directory: run 'replog member replace' if it has lost its disk");
    else if (report->archive_error[0])
        error_set(&k->error, REPLOG_UNAVAILABLE, "cannot read it: %s", report->archive_error);
    else if (report->archive_marker != k->all->marker)
        error_set(&k->error, REPLOG_UNAVAILABLE, "does not support it: install this version there");
    count_answer(k->all);
}

static bool is_in_group(const struct replica_view *view, const struct config_member *m,
                        enum witness_group group) {
    if (group != WITNESS_ALL && (m->needed_seq || m->is_released)) return false;
    for (unsigned i = 0; i < view->n_peers; i++)
        if (view->peers[i].incarnation == m->incarnation && view->peers[i].online) return true;
    return group != WITNESS_ONLINE;
}

uint64_t witnesses_links(struct replica *r) {
    struct replica_view view;
    uint64_t sum = 0;
    replica_view(r, &view);
    for (const struct replica_member *p = view.peers; p < view.peers + view.n_peers; p++) {
        const struct config_member *m = config_find_directory(&view.config, p->incarnation);
        if (m && is_in_group(&view, m, WITNESS_ONLINE)) sum += hash64(&p->stream, sizeof p->stream);
    }
    return sum;
}

void witnesses_ask(struct witnesses *w, struct replica *r, enum witness_group group,
                   struct inspect_request question, uint32_t timeout_ms) {
    struct replica_view view;
    replica_view(r, &view);
    w->marker = question.archive_marker;
    w->n = 0;
    atomic_store(&w->n_waiting, 1);
    for (uint32_t i = 0; i < view.config.n_members; i++) {
        const struct config_member *m = &view.config.members[i];
        if (m->id == view.self || !is_in_group(&view, m, group)) continue;
        struct witness *k = &w->items[w->n++];
        *k = (struct witness){.call.done = answered, .all = w, .id = m->id};
        atomic_fetch_add(&w->n_waiting, 1);
        if (!inspect_member(r, m->incarnation, question, timeout_ms, &k->call))
            answered(&k->call, NULL);
    }
    count_answer(w);
}
