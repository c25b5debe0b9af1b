/* tally.h: counts the voters of a CONFIG that meet a condition. */
#ifndef SIM_TALLY_H
#define SIM_TALLY_H

#include "record/config.h"

struct tally {
    unsigned n_old, n_new;           /* voters that meet the condition */
    unsigned old_voters, new_voters; /* all voters. The sets differ during a change of the voters */
};

/* Counts one member. Ignores those that do not vote. */
static inline void tally_add(struct tally *t, const struct config_member *m, bool meets) {
    bool is_old = config_votes(m) && m->role != MEMBER_INCOMING;
    bool is_new = config_votes(m) && m->role != MEMBER_OUTGOING;
    t->old_voters += is_old;
    t->new_voters += is_new;
    t->n_old += is_old && meets;
    t->n_new += is_new && meets;
}

/* Returns true for a majority of the old voters and of the new ones. If the CONFIG may have come
 * into force after the event that is checked (is_later), one of the two is enough. */
static inline bool tally_is_majority(const struct tally *t, bool is_later) {
    bool has_old = 2 * t->n_old > t->old_voters, has_new = 2 * t->n_new > t->new_voters;
    return is_later ? has_old || has_new : has_old && has_new;
}

#endif
