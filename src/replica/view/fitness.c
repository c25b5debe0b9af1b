#include "replica/view/fitness.h"

#include <stdio.h>
#include <string.h>

#define BIT(n) (1u << (n))

enum {
    READY = BIT(NEED_READY),
    PROBES = BIT(NEED_HEALTH) | READY,
    STORE = BIT(NEED_STORE) | PROBES,
    CURRENT = BIT(NEED_LOG) | STORE,
    LEADER = BIT(NEED_LEADER) | PROBES,
    OWN = BIT(NEED_OWN_LOG) | BIT(NEED_COPY)
};

/* Programs compare the texts of AILMENT_LOG_STALLED, AILMENT_REMOVED and AILMENT_SUPERSEDED. */
static const struct {
    unsigned defeats;
    const char *text;
    const char *advice; /* NULL: ask another member */
} table[AILMENT_NONE] = {
    [AILMENT_LOOP_STANDS] = {BIT(NEED_LOOP) | OWN | CURRENT | LEADER,
                             .text = "its run loop is stuck"},
    [AILMENT_STOPPING] = {PROBES, .text = "stopping"}, /* the methods end their calls in order */
    [AILMENT_SUPERSEDED] = {BIT(NEED_COPY) | CURRENT | LEADER,
                            .text = "a promotion or 'replog recover' has replaced its cluster"},
    [AILMENT_PROMISED] = {CURRENT | LEADER, .text = "it has left its cluster for a promotion"},
    [AILMENT_DIVERGED] = {CURRENT | LEADER,
                          .text = "the leader lacks records that are committed here"},
    [AILMENT_REMOVED] = {BIT(NEED_COPY) | CURRENT | LEADER,
                         .text = "this member was removed from the cluster"},
    [AILMENT_LEADER_REFUSES] = {CURRENT | LEADER, .text = "other members refuse this one"},
    [AILMENT_REFUSED] = {LEADER, .text = "other members refuse this one"},
    [AILMENT_NO_CLUSTER] = {OWN | CURRENT | LEADER, "this member belongs to no cluster yet",
                            ": see 'replog status', or ask another member"},
    [AILMENT_MAJORITY_LOST] = {CURRENT | LEADER, "no leader is known",
                               " (a majority of the members is unreachable): while this member "
                               "knows no leader, ask another one, or retry later"},
    [AILMENT_CUT_OFF] = {CURRENT | LEADER, "no leader is known",
                         ": while this member knows no leader, ask another one, or retry later"},
    [AILMENT_NO_LEADER] = {LEADER, .text = "no leader is known"}, /* calls wait for an election */
    [AILMENT_LOG_STALLED] = {CURRENT, .text = "a write to its log takes longer than stall_ms"},
    [AILMENT_STORE_STALLED] = {STORE, .text = "its store has applied nothing for stall_ms"},
    [AILMENT_READS_STALLED] = {OWN | CURRENT,
                               .text = "a read from its disk takes longer than stall_ms"},
    [AILMENT_UNHEARD] = {CURRENT | LEADER, .text = "its messages do not reach the leader"},
    [AILMENT_JOINING] = {READY, .text = "this member is joining or leaving the cluster"},
    [AILMENT_SEEDING] = {BIT(NEED_COPY) | STORE, .text = "the store is being filled"},
    [AILMENT_STARVED] = {PROBES, .text = "the leader's records do not reach it"},
    [AILMENT_DAMAGED] = {READY, .text = "the log is damaged"},
    [AILMENT_SPACE_LOW] = {READY, .text = "disk space is low"},
    [AILMENT_CATCHING_UP] = {READY, .text = "the log is catching up"},
    /* It is healthy, because it forwards these calls. */
    [AILMENT_BEHIND] = {BIT(NEED_LOG) | BIT(NEED_STORE) | READY, .text = "it is behind the leader"},
    [AILMENT_LACKS_LINKS] = {READY,
                             .text =
                                 "it is not connected to all running voters in both directions"},
};

static const uint32_t stalls =
    BIT(AILMENT_LOG_STALLED) | BIT(AILMENT_STORE_STALLED) | BIT(AILMENT_READS_STALLED);

static uint32_t examine_contact(const struct replica_view *v) {
    uint32_t set = v->has_diverged ? BIT(AILMENT_DIVERGED) : 0;
    if (v->successor_id) set |= BIT(AILMENT_SUPERSEDED);
    if (v->is_promised) set |= BIT(AILMENT_PROMISED);
    if (v->leader_refuses) set |= BIT(AILMENT_LEADER_REFUSES);
    if (v->is_removed) set |= BIT(AILMENT_REMOVED);
    if (v->is_unheard) set |= BIT(AILMENT_UNHEARD);
    if (v->bootstrap == WAL_BOOTSTRAPPED && v->leader) return set;
    if (v->refused[0]) set |= BIT(AILMENT_REFUSED);
    if (v->bootstrap != WAL_BOOTSTRAPPED) return set | BIT(AILMENT_NO_CLUSTER);
    if (v->cut_off) set |= v->lacks_majority ? BIT(AILMENT_MAJORITY_LOST) : BIT(AILMENT_CUT_OFF);
    return set | BIT(AILMENT_NO_LEADER);
}

uint32_t fitness_examine(const struct replica_view *v) {
    uint32_t set = examine_contact(v);
    if (v->stalls.log) set |= BIT(AILMENT_LOG_STALLED);
    if (v->stalls.store) set |= BIT(AILMENT_STORE_STALLED);
    if (v->stalls.reads) set |= BIT(AILMENT_READS_STALLED);
    if ((set & stalls) && !v->stalls.has_relief) set |= BIT(AILMENT_HAS_NO_RELIEF);
    if (!v->is_settled) set |= BIT(AILMENT_JOINING);
    if (v->is_seeding) set |= BIT(AILMENT_SEEDING);
    if (v->space_low) set |= BIT(AILMENT_SPACE_LOW);
    if (!v->is_current) set |= BIT(AILMENT_CATCHING_UP);
    if (v->is_starved) set |= BIT(AILMENT_STARVED);
    if (v->is_behind) set |= BIT(AILMENT_BEHIND);
    if (v->lacks_links) set |= BIT(AILMENT_LACKS_LINKS);
    return set;
}

enum ailment fitness_lack(uint32_t ailments, enum need need) {
    if ((ailments & BIT(AILMENT_HAS_NO_RELIEF)) && !(BIT(need) & PROBES)) ailments &= ~stalls;
    for (enum ailment a = 0; ailments >> a && a < AILMENT_NONE; a++)
        if ((ailments & BIT(a)) && (table[a].defeats & BIT(need))) return a;
    return AILMENT_NONE;
}

const char *fitness_text(enum ailment ailment) {
    return ailment < AILMENT_NONE ? table[ailment].text : NULL;
}

enum ailment fitness_parse(const char *text) {
    enum ailment a = 0;
    while (a < AILMENT_NONE && strcmp(table[a].text, text) != 0) a++;
    return a;
}

void fitness_explain(enum ailment ailment, char *text, size_t size) {
    const char *advice = table[ailment].advice;
    (void)snprintf(text, size, "%s%s%s",
                   advice ? "" : "this member cannot serve: ", table[ailment].text,
                   advice ? advice : "; ask another member");
}

bool fitness_is_stall(enum ailment ailment) {
    return stalls & BIT(ailment);
}

bool fitness_is_refusal(enum ailment ailment) {
    return ailment == AILMENT_REMOVED || ailment == AILMENT_LEADER_REFUSES ||
           ailment == AILMENT_REFUSED;
}
