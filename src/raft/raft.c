#include "raft/raft_impl.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/check.h"

/* ---- Effects and messages */
struct raft_effect *raft_fx_push(struct raft_effects *fx, enum raft_effect_type type) {
    CHECK_MEMORY(ARRAY_GROW(fx->items, fx->n, fx->capacity));
    struct raft_effect *effect = &fx->items[fx->n++];
    effect->type = type;
    return effect;
}

void raft_effects_free(struct raft_effects *fx) {
    free(fx->items);
    *fx = (struct raft_effects){0};
}

struct raft_msg raft_msg_to(const struct raft *r, enum raft_msg_type type, uint64_t to) {
    return (struct raft_msg){.type = type, .from = r->config.self, .to = to, .term = r->term};
}

/* Keeps the last message of each type for each recipient, which need not be a member in force.
 * Drops a message if there is no room, because messages may be lost. */
static void hold(struct raft *r, const struct raft_msg *msg) {
    unsigned i = 0;
    while (i < r->n_held &&
           (r->held[i].to < msg->to || (r->held[i].to == msg->to && r->held[i].type < msg->type)))
        i++;
    bool replaces = i < r->n_held && r->held[i].to == msg->to && r->held[i].type == msg->type;
    if (!replaces) {
        if (r->n_held == RAFT_MAX_HELD) return;
        memmove(&r->held[i + 1], &r->held[i], (r->n_held - i) * sizeof r->held[0]);
        r->n_held++;
    }
    r->held[i] = *msg;
}

void raft_send(struct raft *r, const struct raft_msg *msg, struct raft_effects *fx) {
    bool needs_no_vote = msg->type == RAFT_PREVOTE || msg->type == RAFT_PREVOTE_REPLY;
    if (needs_no_vote || raft_vote_is_saved(r)) {
        raft_fx_push(fx, RAFT_FX_SEND)->send = *msg;
    } else {
        hold(r, msg);
    }
}

void raft_fail(struct raft *r, const char *text, struct raft_effects *fx) {
    r->dead = true;
    raft_fx_push(fx, RAFT_FX_FATAL)->fatal.text = text;
}

/* ---- Construction */
struct raft *raft_new(const struct raft_config *config, const struct raft_start *start) {
    CHECK(config->self != 0);
    CHECK(config->heartbeat_ms > 0 && config->election_ms > config->heartbeat_ms);
    CHECK(start->last_seq >= start->base_seq && start->commit_seq <= start->last_seq);
    struct raft *r = calloc(1, sizeof *r);
    if (!r) return NULL;
    if (!raft_log_init(&r->log, start)) {
        free(r);
        return NULL;
    }
    r->config = *config;
    r->rng = config->seed;
    r->now_ms = r->leader_contact_ms = start->now_ms;
    r->is_incomplete = start->is_incomplete;
    r->term = r->requested_term = r->saved_term = start->term;
    r->vote = r->requested_vote = r->saved_vote = start->voted_for;
    /* A block can be durable before the vote file contains its term. */
    if (raft_log_last_term(&r->log) > r->term) {
        r->term = raft_log_last_term(&r->log);
        r->vote = 0; /* this member has sent nothing in that term yet. The first step saves the
                        term */
    }
    r->commit = start->commit_seq > start->base_seq ? start->commit_seq : start->base_seq;
    r->matched = r->commit;
    r->persisted = start->last_seq;
    r->epoch = 1;
    raft_start_members(r, start);
    r->announced_term = start->term;
    raft_reset_election_timer(r);
    /* No other leader can exist if this member decides alone. */
    if (raft_is_quorum(r, raft_self(r))) r->election_due_ms = r->now_ms;
    return r;
}

void raft_free(struct raft *r) {
    if (!r) return;
    raft_log_free(&r->log);
    free(r);
}

/* ---- Dispatch */
static void on_lower_term(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    switch (m->type) { /* the replies contain the current term, which the sender lacks */
    case RAFT_PREVOTE:
        raft_on_prevote(r, m, fx);
        break;
    case RAFT_VOTE:
        raft_on_vote(r, m, fx);
        break;
    case RAFT_APPEND:
        raft_reject_append(r, m, fx);
        break;
    case RAFT_PREVOTE_REPLY:
    case RAFT_VOTE_REPLY:
    case RAFT_APPEND_REPLY:
    case RAFT_TIMEOUT_NOW:
        break;
    }
}

/* Returns true if this member must adopt the higher term of a message. Replies of members that are
 * not in force are ignored. */
static bool raises_term(const struct raft *r, const struct raft_msg *m) {
    switch (m->type) {
    case RAFT_PREVOTE:
        return false; /* a pre-vote does not begin the term */
    case RAFT_PREVOTE_REPLY:
        /* if rejected, the term is the sender's current one */
        return !m->ok && raft_member_index(r, m->from) >= 0;
    case RAFT_VOTE:
        return m->transfer || !raft_leader_is_alive(r);
    case RAFT_VOTE_REPLY:
    case RAFT_APPEND_REPLY:
        return raft_member_index(r, m->from) >= 0;
    case RAFT_APPEND:
    case RAFT_TIMEOUT_NOW:
        return true;
    }
    return false;
}

static void on_message(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    if (m->to != r->config.self || m->from == m->to || m->from == 0) return;
    if (m->term < r->term) {
        on_lower_term(r, m, fx);
        return;
    }
    if (m->term > r->term && raises_term(r, m)) {
        raft_raise_term(r, m->term, fx);
        if (m->type != RAFT_VOTE)
            raft_save_vote(r, fx); /* raft_on_vote saves the term together with the vote */
    }
    switch (m->type) {
    case RAFT_PREVOTE:
        raft_on_prevote(r, m, fx);
        break;
    case RAFT_PREVOTE_REPLY:
        raft_on_prevote_reply(r, m, fx);
        break;
    case RAFT_VOTE:
        raft_on_vote(r, m, fx);
        break;
    case RAFT_VOTE_REPLY:
        raft_on_vote_reply(r, m, fx);
        break;
    case RAFT_APPEND:
        raft_on_append(r, m, fx);
        break;
    case RAFT_APPEND_REPLY:
        raft_on_append_reply(r, m, fx);
        break;
    case RAFT_TIMEOUT_NOW:
        raft_on_timeout_now(r, m, fx);
        break;
    }
}

static void on_tick(struct raft *r, struct raft_effects *fx) {
    if (r->role == RAFT_LEADER) {
        raft_leader_tick(r, fx);
    } else {
        raft_election_tick(r, fx);
    }
}

void raft_step(struct raft *r, const struct raft_event *event, struct raft_effects *fx) {
    fx->n = 0;
    if (r->dead) return;
    if (event->now_ms > r->now_ms) r->now_ms = event->now_ms;
    /* These two calls have an effect only in the first step after raft_new. */
    raft_announce_role(r, fx);
    raft_save_vote(r, fx);
    switch (event->type) {
    case RAFT_EV_TICK:
        on_tick(r, fx);
        break;
    case RAFT_EV_MESSAGE:
        on_message(r, event->message, fx);
        break;
    case RAFT_EV_APPENDED:
        raft_on_appended(r, &event->appended, fx);
        break;
    case RAFT_EV_PERSISTED:
        raft_on_persisted(r, event->persisted.seq, event->persisted.epoch, fx);
        break;
    case RAFT_EV_VOTE_SAVED:
        raft_on_vote_saved(r, event->vote_saved.term, event->vote_saved.vote, fx);
        break;
    case RAFT_EV_SENT:
        raft_on_sent(r, event->sent.peer, event->sent.seq);
        break;
    case RAFT_EV_DISCONNECTED:
        raft_on_disconnected(r, event->disconnected.peer, fx);
        break;
    case RAFT_EV_RECEIVING:
        raft_on_receiving(r, fx);
        break;
    case RAFT_EV_TRANSFER:
        raft_on_transfer(r, event->transfer.peer, fx);
        break;
    case RAFT_EV_READ:
        raft_on_read(r, event->read.context, fx);
        break;
    case RAFT_EV_STEP_DOWN:
        raft_on_step_down(r, fx);
        break;
    case RAFT_EV_COMPLETE:
        if (!r->is_incomplete) break;
        r->is_incomplete = false;
        raft_reset_election_timer(r);
        break;
    }
}

/* ---- Queries */
const char *raft_role_name(enum raft_role role) {
    static const char *const names[] = {"follower", "precandidate", "candidate", "leader"};
    return names[role];
}
enum raft_role raft_role(const struct raft *r) {
    return r->role;
}
uint64_t raft_term(const struct raft *r) {
    return r->term;
}
uint64_t raft_leader(const struct raft *r) {
    return r->leader;
}
bool raft_is_current(const struct raft *r) {
    return r->leader_contact_ms < r->current_until_ms;
}

uint64_t raft_commit(const struct raft *r) {
    return r->commit;
}
uint64_t raft_last(const struct raft *r) {
    return r->log.last_seq;
}
uint64_t raft_persisted(const struct raft *r) {
    return r->persisted;
}
uint64_t raft_epoch(const struct raft *r) {
    return r->epoch;
}
uint64_t raft_term_at(const struct raft *r, uint64_t seq) {
    return raft_log_term_at(&r->log, seq);
}

uint64_t raft_transferring(const struct raft *r) {
    return r->role == RAFT_LEADER ? r->transfer_to : 0;
}

uint64_t raft_match(const struct raft *r, uint64_t peer) {
    if (peer == r->config.self) return r->persisted;
    int i = raft_member_index(r, peer);
    return i >= 0 && r->role == RAFT_LEADER ? r->peers[i].match : 0;
}

bool raft_ready(const struct raft *r) {
    return r->role == RAFT_LEADER && raft_log_term_at(&r->log, r->commit) == r->term;
}

uint64_t raft_silence_ms(const struct raft *r, uint64_t peer) {
    if (peer == r->config.self) return 0;
    if (r->role == RAFT_LEADER) {
        int i = raft_member_index(r, peer);
        return i >= 0 && r->peers[i].replied ? r->now_ms - r->peers[i].reply_ms : UINT64_MAX;
    }
    return peer != 0 && peer == r->leader ? r->now_ms - r->leader_contact_ms : UINT64_MAX;
}

void raft_set_base(struct raft *r, uint64_t base_seq, uint64_t base_term) {
    CHECK(base_seq <= r->commit);
    raft_log_set_base(&r->log, base_seq, base_term);
}

struct raft_msg raft_append_header(const struct raft *r, uint64_t peer, uint64_t prev_seq) {
    struct raft_msg msg = raft_msg_to(r, RAFT_APPEND, peer);
    msg.seq = prev_seq;
    msg.seq_term = raft_log_term_at(&r->log, prev_seq);
    msg.commit_seq = r->commit;
    msg.round = r->round;
    return msg;
}
