/* Read indexes (section 6.4 of Ongaro's thesis on Raft). The leader confirms with a round of
 * heartbeats that it still leads; its commit seq is the read index. A follower requests the index
 * from the leader. A read completes when this member's commit seq, and its store if required, have
 * reached the index. Appends with a wrong session or number are rejected only after the same proof
 * of leadership, because a newer leader might accept them.
 *
 * Error messages describe one request. Only the client library may claim that nothing was appended,
 * because only the library keeps track of earlier attempts. */
#include "core/requests/reads.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "core/common/effects.h"
#include "core/common/presence.h"
#include "core/common/queries.h"
#include "core/common/upcalls.h"
#include "core/requests/admission.h"

enum {
    MAX_READS = 4096,
    ASK_AGAIN_MS = 150,
    LEADERLESS_ELECTIONS = 4 /* time without a leader after which reads fail, in units of
                                election_ms; a follower campaigns after one to two of them */
};

void reads_free(struct core *c) {
    free(c->reads.items);
}

static void drop(struct core *c, size_t i) {
    c->reads.items[i] = c->reads.items[--c->reads.n];
}

static struct read_wait *add(struct core *c) {
    if (c->reads.n >= MAX_READS) return NULL;
    if (!ARRAY_GROW(c->reads.items, c->reads.n, c->reads.capacity)) return NULL;
    struct read_wait *r = &c->reads.items[c->reads.n++];
    *r = (struct read_wait){.context = ++c->reads.last_context};
    return r;
}

/* Requests a read index from the raft core or from the leader. The raft core may reply at once,
 * which frees `r`. */
static void ask(struct core *c, struct read_wait *r, struct core_effects *fx) {
    r->asked_ms = c->now_ms;
    r->asked = 0;
    if (core_is_leader(c)) {
        if (!raft_ready(c->raft)) return; /* reads_tick retries */
        consensus_step(c, (struct raft_event){.type = RAFT_EV_READ, .read.context = r->context},
                       fx);
        return;
    }
    struct core_peer *p = c->leader ? core_find_peer(c, c->leader) : NULL;
    if (!p || r->token == 0) return;
    r->asked = p->incarnation;
    struct peer_msg msg = {.kind = PEER_READ_ASK, .context = r->context};
    fx_send(c, fx, p, &msg);
}

void reads_request(struct core *c, const struct core_event *event, struct core_effects *fx) {
    struct read_wait *r = c->raft ? add(c) : NULL;
    if (!r) {
        fx_fail(c, fx, event->token, c->raft ? REPLOG_RESOURCE_EXHAUSTED : REPLOG_UNAVAILABLE,
                c->raft ? "too many reads wait for their index: retry later" : CORE_NO_CLUSTER);
        return;
    }
    r->token = event->token;
    r->wait_applied = event->read_index.wait_applied;
    r->needs_names = event->read_index.needs_names;
    r->deadline_ms = event->deadline_ms ? event->deadline_ms : c->now_ms + CORE_DEFAULT_DEADLINE_MS;
    ask(c, r, fx);
}

void reads_refuse(struct core *c, const struct core_event *event, const struct refusal *why,
                  struct core_effects *fx) {
    struct read_wait *r = add(c);
    if (!r) {
        fx_fail(c, fx, event->token, REPLOG_UNAVAILABLE,
                "too many requests wait until this member confirms that it leads; this one was not "
                "accepted, retry with the same sequence");
        return;
    }
    r->token = event->token;
    r->refusal = *why;
    r->deadline_ms = event->deadline_ms ? event->deadline_ms : c->now_ms + CORE_DEFAULT_DEADLINE_MS;
    ask(c, r, fx);
}

void reads_leader_lost(struct core *c, struct core_effects *fx) {
    for (size_t i = 0; i < c->reads.n;) {
        if (c->reads.items[i].refusal.verdict == SESSION_ADMIT) {
            i++;
            continue;
        }
        core_not_leader(c, fx, c->reads.items[i].token);
        drop(c, i);
    }
}

void reads_asked(struct core *c, struct core_peer *p, uint64_t context, struct core_effects *fx) {
    struct read_wait *r = core_is_leader(c) && raft_ready(c->raft) ? add(c) : NULL;
    if (!r) {
        struct peer_msg no = {.kind = PEER_READ_ANSWER, .context = context};
        fx_send(c, fx, p, &no);
        return;
    }
    r->peer = p->incarnation;
    r->peer_context = context;
    r->deadline_ms = c->now_ms + CORE_DEFAULT_DEADLINE_MS;
    ask(c, r, fx);
}

/* Ignores replies, except from the member that received the last request. */
void reads_answered(struct core *c, const struct core_peer *p, const struct peer_msg *msg,
                    struct core_effects *fx) {
    for (size_t i = 0; i < c->reads.n; i++) {
        const struct read_wait *r = &c->reads.items[i];
        if (r->context != msg->context) continue;
        if (r->asked == p->incarnation)
            reads_known(c, msg->context, msg->read_index.ok, msg->read_index.seq, fx);
        return;
    }
}

void reads_known(struct core *c, uint64_t context, bool ok, uint64_t seq, struct core_effects *fx) {
    size_t i = 0;
    while (i < c->reads.n && c->reads.items[i].context != context) i++;
    if (i == c->reads.n || c->reads.items[i].known) return;
    struct read_wait *r = &c->reads.items[i];
    if (r->token == 0) {
        struct core_peer *p = core_find_peer(c, r->peer);
        struct peer_msg msg = {
            .kind = PEER_READ_ANSWER, .context = r->peer_context, .read_index = {ok, seq}};
        if (p) fx_send(c, fx, p, &msg);
        drop(c, i);
        return;
    }
    if (!ok) return; /* reads_tick retries */
    /* The SESSION record that has ended the session may still be lost. */
    if (r->refusal.verdict == SESSION_FENCED && r->refusal.expected > raft_commit(c->raft)) return;
    if (r->refusal.verdict != SESSION_ADMIT) {
        admission_refuse(c, r->token, &r->refusal, fx);
        drop(c, i);
        return;
    }
    r->known = true;
    r->seq = seq;
    reads_settle(c, fx);
}

void reads_settle(struct core *c, struct core_effects *fx) {
    for (size_t i = 0; i < c->reads.n;) {
        struct read_wait *r = &c->reads.items[i];
        if (!r->known || r->seq > raft_commit(c->raft) ||
            (r->wait_applied && r->seq > c->replay.applied_seq)) {
            i++;
            continue;
        }
        if (r->needs_names && c->seeding.is_needed) {
            fx_refuse(c, fx, r->token, REPLOG_UNAVAILABLE,
                      "the store of this member is being filled: ask another member");
            drop(c, i);
            continue;
        }
        struct replica_reply *reply = fx_reply(fx, r->token);
        reply->read_index.seq = r->seq;
        reply->read_index.commit_seq = raft_commit(c->raft);
        reply->read_index.consumers = c->log.consumers;
        reply->read_index.sessions = c->log.sessions;
        drop(c, i);
    }
}

/* Returns true for reads of local clients that have no index yet. */
static bool waits_for_its_index(const struct read_wait *r) {
    return r->token != 0 && !r->known && r->refusal.verdict == SESSION_ADMIT;
}

bool reads_cut_off(const struct core *c) {
    if (!c->raft) return true;
    if (c->leader || c->consensus.leader_known_ms == 0) return false;
    return c->now_ms - c->consensus.leader_known_ms >=
           (uint64_t)LEADERLESS_ELECTIONS * c->options.election_ms;
}

/* Fails reads before their deadline if there is no leader, so that clients can try another
 * member. */
static void refuse_leaderless(struct core *c, struct core_effects *fx) {
    if (!reads_cut_off(c)) return;
    uint64_t without_ms = c->now_ms - c->consensus.leader_known_ms;
    for (size_t i = 0; i < c->reads.n;) {
        if (!waits_for_its_index(&c->reads.items[i])) {
            i++;
            continue;
        }
        fx_fail(c, fx, c->reads.items[i].token, REPLOG_UNAVAILABLE,
                "this member has known no leader for %" PRIu64
                " ms%s: ask another member, or retry later",
                without_ms, presence_explain_no_leader(c));
        drop(c, i);
    }
}

void reads_tick(struct core *c, struct core_effects *fx) {
    refuse_leaderless(c, fx);
    for (size_t i = 0; i < c->reads.n;) {
        struct read_wait *r = &c->reads.items[i];
        if (r->deadline_ms <= c->now_ms) {
            fx_fail(c, fx, r->token, REPLOG_DEADLINE_EXCEEDED, "%s%s",
                    r->refusal.verdict != SESSION_ADMIT
                        ? "this member could not confirm in time that it leads; the request "
                          "was not accepted, retry with the same sequence"
                    : r->known  ? "this member did not catch up in time"
                    : c->leader ? "the leader did not confirm the read in time"
                                : "no leader is known",
                    c->space.full);
            drop(c, i);
            continue;
        }
        i++;
        if (!r->known && c->now_ms - r->asked_ms >= ASK_AGAIN_MS) {
            size_t before = c->reads.n;
            ask(c, r, fx);
            if (c->reads.n < before) i--;
        }
    }
}
