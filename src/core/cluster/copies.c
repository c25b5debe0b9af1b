/* Detects directories that are copies: a directory that two processes use at the same time, and a
 * directory that was set back to an older state. VOTE shows most copies when they are opened
 * (wal/vote.h), but not copies of whole disks or virtual machines.
 *
 * Two processes with one directory replace each other's streams again and again. A process that was
 * only restarted never returns. A leader also notices if a member lacks records that it has
 * acknowledged to this leader. Another leader does not know that: after a disk was set back, the
 * member must be replaced.
 *
 * If such a member helps to elect a leader, that leader may lack committed records. A member that
 * has these records keeps them, refuses the leader's blocks, and reports that the logs have
 * diverged. */
#include "core/cluster/copies.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/logger.h"
#include "core/cluster/peers.h"
#include "core/common/queries.h"

/* A late hello of a process that has ended looks like one or two returns. */
enum { CLONE_RETURNS = 8 };

/* Updates the processes that use the peer's directory. Returns true if this process must be
 * refused: two processes have replaced each other CLONE_RETURNS times, and this is the younger
 * process. */
static bool is_clone(struct copy_watch *w, uint64_t process, bool is_online) {
    if (process == 0 || process == w->process) return false;
    if (process == w->refused_process && is_online) return true;
    bool has_returned = process == w->other_process;
    if (!has_returned) { /* a new process */
        w->n_returns = 0;
        w->first_process = w->process;
        memcpy(w->first_address, w->address, sizeof w->address);
    }
    w->other_process = w->process;
    w->process = process;
    if (!has_returned || ++w->n_returns < CLONE_RETURNS) return false;
    w->refused_process = process == w->first_process ? w->other_process : process;
    if (w->refused_process != process) return false;
    w->process = w->first_process;
    return true;
}

bool copies_refuse(const struct core *c, struct core_peer *p, const struct peer_hello *h,
                   char *text, size_t size) {
    struct copy_watch *w = &p->copies;
    if (w->had_seq)
        snprintf(text, size,
                 "member %" PRIu64 " has acknowledged records up to seq %" PRIu64
                 ", but has them only up to %" PRIu64
                 ": its disk was set back to an older state. Replace the member",
                 p->id, w->had_seq, w->has_seq);
    else if (is_clone(w, h->process, core_peer_online(c, p)))
        snprintf(text, size,
                 "two processes use the identity of member %" PRIu64
                 ": one of them has a copy of the other's directory",
                 p->id);
    else
        return false;
    return true;
}

void copies_accept(struct core_peer *p, const struct peer_hello *h) {
    if (!p->copies.process) p->copies.process = h->process;
    snprintf(p->copies.address, sizeof p->copies.address, "%s", h->address ? h->address : "");
}

const char *copies_original_address(const struct core_peer *p, const struct peer_hello *h) {
    const struct copy_watch *w = &p->copies;
    bool is_refused = h->process && h->process == w->refused_process;
    return is_refused && w->first_address[0] ? w->first_address : NULL;
}

void copies_load(struct core *c) {
    c->divergence = (struct divergence){wal_has_diverged(c->wal), raft_commit(c->raft)};
}

void copies_lost(struct core *c, uint64_t peer, uint64_t had_seq, uint64_t has_seq,
                 struct core_effects *fx) {
    struct core_peer *p = core_find_peer(c, peer);
    char text[240];
    if (!p || !c->options.acks_are_durable) return;
    p->copies.had_seq = had_seq;
    p->copies.has_seq = has_seq;
    c->publish = true;
    (void)copies_refuse(c, p, &p->link.hello, text, sizeof text);
    log_event(c->options.log, LOG_ERROR, "peer_lost_records", log_u64("peer", p->id),
              log_text("error", text));
    if (p->link.in_stream)
        peers_refuse(c, p->link.in_stream, REPLOG_FAILED_PRECONDITION, CAUSE(NONE), text, fx);
}

void copies_diverge(struct core *c, uint64_t id, const char *text) {
    if (!c->raft) return;
    c->divergence = (struct divergence){.was_seen = true, .commit_seq = raft_commit(c->raft)};
    c->publish = true;
    log_problem(c->options.log, LOG_ERROR, "logs_diverged", log_object(log_u64("peer", id)),
                log_u64("commit_seq", raft_commit(c->raft)), log_text("error", text),
                log_text("action", "keep this directory: it may have the only copy of records"));
}

bool copies_has_diverged(const struct core *c) {
    return c->divergence.was_seen && raft_commit(c->raft) == c->divergence.commit_seq;
}
