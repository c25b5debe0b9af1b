/* erasure.h: the rounds in which all members erase dropped data from their files.
 *
 * The WAL has blocks of named logs next to the default log. So the leader carries the default log
 * beyond those blocks (carry.c), and each member trims its WAL there. The member then removes the
 * trimmed bytes from its files (replica/repair/eraser.h).
 *
 * A round begins on request, or when a record that no round has covered is options.erase_ms old.
 * Nothing about rounds is stored: after a restart of the leader, the ages of the records make the
 * next one due. */
#ifndef CORE_CHECKPOINT_ERASURE_H
#define CORE_CHECKPOINT_ERASURE_H

#include "core/common/state.h"

void erasure_tick(struct core *c);
/* Takes the round that the leader has sent, if there is one. */
void erasure_follow(struct core *c, struct erase_round round);
/* Takes what this member has erased. */
void erasure_note_report(struct core *c, struct erase_report report);
/* Answers CORE_EV_ERASE. */
void erasure_request(struct core *c, const struct core_event *event, struct core_effects *fx);

#endif
