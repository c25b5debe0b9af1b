/* copy_timers.h: gives a copy the TTLs and the records for later of its source, with their
 * deadlines. The functions are in the order of a run. Errors are in c->err.
 *
 * Only the last PUT of a key keeps its TTL, shortened to the time that is left. Records for later
 * are appended last, unless the target has them already. */
#ifndef CLIENT_CLI_COPY_COPY_TIMERS_H
#define CLIENT_CLI_COPY_COPY_TIMERS_H

#include "client/cli/copy/copy_state.h"

/* Notes the timers of the target, and then those of the source. Call it before as_of_seq is set. */
replog_status copy_timers_begin(struct copy *c);
/* Refuses a target with records for later that an earlier run cannot have appended. Only an
 * inexact copy may need copy_timers_renew. */
replog_status copy_timers_check_target(struct copy *c);
/* Brings the noted TTLs up to a seq of the source; 0: up to its present end. */
replog_status copy_timers_follow(struct copy *c, uint64_t to_seq);
/* Returns the time at which an old key expires in the copy; 0: never. */
uint64_t copy_timers_key_expiry(const struct copy *c, const replog_pair *p);
/* Does the same for a record of the source. */
uint64_t copy_timers_expiry(const struct copy *c, const replog_entry *e,
                            const replog_extras *extras);
/* Returns true if a timer of either log concerns the key with that hash64. */
bool copy_timers_have_key(const struct copy *c, uint64_t key_hash);
/* Returns true if a timer that the target had before this run may append such a record. */
bool copy_timers_may_append(const struct copy *c, const replog_entry *e);
/* Notes a pair of the source or the target, and returns true, if a timer concerns its key. */
bool copy_timers_note_pair(struct copy *c, const replog_client *client, const replog_pair *p);
/* Returns true if these pairs are equal, apart from those whose timers are due. */
bool copy_timers_match_pairs(const struct copy *c);

/* Waits for those timers of the target that may already have fired in the source. */
replog_status copy_timers_settle(struct copy *c);
/* Returns true if the source has a timer from which the target may have got a batch at time_us.
 * Takes each timer only once for the same c->timers.pass. */
bool copy_timers_take_fired(struct copy *c, uint64_t batch_hash, uint64_t time_us);
/* Cancels the records for later that only the target still has. */
replog_status copy_timers_cancel(struct copy *c);

/* Appends a kept record again if its key lacks its TTL, which an import cannot set. */
replog_status copy_timers_renew(struct copy *c, const struct kept_record *kept);
/* Returns true if an earlier run has done that. The target may then have compacted the record. */
bool copy_timers_is_renewed(const struct copy *c, const struct kept_record *kept);
/* Appends the records for later, and verifies all timers of the target. */
replog_status copy_timers_finish(struct copy *c);
void copy_timers_free(struct copy *c);

#endif
