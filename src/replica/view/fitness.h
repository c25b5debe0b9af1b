/* fitness.h: decides what this member can do. Probes, the health of the cluster, metrics and the
 * methods all read this decision.
 *
 * A member has a set of ailments. Each one defeats some needs. Most ailments follow from the view
 * of the core; watchdog.h finds those that the run loop cannot report. */
#ifndef REPLICA_VIEW_FITNESS_H
#define REPLICA_VIEW_FITNESS_H

#include "core/core.h"

/* What a call or a probe needs from this member. */
enum need {
    NEED_NOTHING,
    NEED_LOOP,    /* requests reach the core */
    NEED_OWN_LOG, /* its log can be read, however old it is */
    NEED_COPY,    /* it has a readable copy of the cluster's data, however old */
    NEED_LOG,     /* its log keeps up with the leader's */
    NEED_STORE,   /* its log and its store do */
    NEED_LEADER,  /* it leads, or can forward calls to the leader */
    NEED_HEALTH,  /* all of the above */
    NEED_READY    /* another member may stop */
};

/* In the order in which they are reported. A set has bit 1 << ailment. */
enum ailment {
    AILMENT_LOOP_STANDS,
    AILMENT_STOPPING,
    AILMENT_SUPERSEDED,
    AILMENT_PROMISED,
    AILMENT_DIVERGED,
    AILMENT_REMOVED,
    AILMENT_LEADER_REFUSES,
    AILMENT_REFUSED,
    AILMENT_NO_CLUSTER,
    AILMENT_MAJORITY_LOST,
    AILMENT_CUT_OFF,
    AILMENT_NO_LEADER,
    AILMENT_LOG_STALLED,
    AILMENT_STORE_STALLED,
    AILMENT_READS_STALLED,
    AILMENT_UNHEARD,
    AILMENT_JOINING,
    AILMENT_SEEDING,
    AILMENT_STARVED,
    AILMENT_DAMAGED,
    AILMENT_SPACE_LOW,
    AILMENT_CATCHING_UP,
    AILMENT_BEHIND,
    AILMENT_LACKS_LINKS,
    AILMENT_NONE,
    /* Only in a set: no other member is known to be better, so calls wait for a stalled disk. */
    AILMENT_HAS_NO_RELIEF
};

/* Returns the set of ailments that a view shows. */
uint32_t fitness_examine(const struct replica_view *view);
/* Returns the first ailment of a set that defeats a need, or AILMENT_NONE. */
enum ailment fitness_lack(uint32_t ailments, enum need need);
/* Returns a short text, such as "no leader is known". NULL for AILMENT_NONE. */
const char *fitness_text(enum ailment ailment);
/* Returns the ailment with this text, or AILMENT_NONE. Members send each other these texts. */
enum ailment fitness_parse(const char *text);
/* Writes the error text for a call that is refused. */
void fitness_explain(enum ailment ailment, char *text, size_t size);
bool fitness_is_stall(enum ailment ailment);
/* Returns true if `refused` of the view explains the ailment. */
bool fitness_is_refusal(enum ailment ailment);

#endif
