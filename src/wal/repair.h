/* repair.h: replaces a damaged segment by a new file with the same blocks, which another member
 * has. The positions at both ends are known from the neighbouring segments, so the new file
 * contains exactly the records that were lost. */
#ifndef WAL_REPAIR_H
#define WAL_REPAIR_H

#include "wal/wal.h"

struct wal_repair;

/* Returns the seq near which a reader has found damage last; 0: none. Thread-safe. */
uint64_t wal_damaged_seq(const struct wal *wal);
/* Sets it, for damage that was found before this start. */
void wal_note_damage(struct wal *wal, uint64_t seq);
/* Forgets it if it lies within these seqs. Thread-safe. */
void wal_forget_damage(struct wal *wal, uint64_t from_seq, uint64_t to_seq);
/* Notes that no other member has supplied the damaged blocks for some time. wal_forget_damage ends
 * that. Both are thread-safe. */
void wal_note_lost_blocks(struct wal *wal);
bool wal_has_lost_blocks(const struct wal *wal);

/* Notes that damage prevents a truncation of the tail. No other member has the end of that segment,
 * so none can repair it. Thread-safe, like the next one. */
void wal_set_beyond_repair(struct wal *wal, const replog_error *why);
/* Sets *may_recover if the cause was a read error. */
bool wal_is_beyond_repair(const struct wal *wal, bool *may_recover);
/* Reads all blocks from `seq` on. */
replog_status wal_read_from(struct wal *wal, uint64_t seq, replog_error *err);

/* Begins to rebuild the segment that contains `seq`. Any thread, but only one repair at a time.
 * Errors:
 *   OUT_OF_RANGE         the log does not contain the seq any more
 *   FAILED_PRECONDITION  the segment still grows: seal it first (wal_seal)
 *   RESOURCE_EXHAUSTED, UNAVAILABLE */
replog_status wal_repair_begin(struct wal *wal, uint64_t seq, struct wal_repair **repair,
                               replog_error *err);
/* Returns the position before the first block that is needed, or after the last one. */
struct wal_pos wal_repair_from(const struct wal_repair *repair);
struct wal_pos wal_repair_to(const struct wal_repair *repair);
/* Returns the end of the blocks that were added. */
struct wal_pos wal_repair_pos(const struct wal_repair *repair);
/* Adds whole blocks. Returns DATA_LOSS if one does not continue the previous ones, or does not lead
 * to the end of the segment. Those before it were added. */
replog_status wal_repair_add(struct wal_repair *repair, struct slice blocks, replog_error *err);
/* Replaces the damaged file, if all blocks were added. Called by the writing thread. Returns
 * ABORTED if the segment was dropped in the meantime, and the errors of the disk. */
replog_status wal_repair_install(struct wal *wal, struct wal_repair *repair, replog_error *err);
/* Frees the repair, and removes a file that was not installed. NULL is ignored. */
void wal_repair_free(struct wal_repair *repair);

/* Ends the segment that grows, so that it can be repaired. Called by the writing thread. */
replog_status wal_seal(struct wal *wal, replog_error *err);

#endif
