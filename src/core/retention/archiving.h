/* archiving.h: a leader's hold on the WAL for the backup in the archive, and the choice of the log
 * whose blocks should move to the archive. */
#ifndef CORE_RETENTION_ARCHIVING_H
#define CORE_RETENTION_ARCHIVING_H

#include "core/common/state.h"

void archiving_tick(struct core *c);
/* Handles CORE_EV_UPLOADED. */
void archiving_uploaded(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Handles CORE_EV_STALE_WAL. */
void archiving_note_stale(struct core *c, uint64_t seq);
/* Has all members flush their stores up to `seq`, because the blocks up to there should move to the
 * archive. */
void archiving_want(struct core *c, uint64_t seq);
void archiving_view(const struct core *c, struct archive_view *out);

#endif
