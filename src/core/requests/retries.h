/* retries.h: decides whether an append repeats the earlier append that has its number in the
 * session. A client that errs, or two processes that share a session, send other records with a
 * used number. Such appends must not be acknowledged.
 *
 * Unpacked appends cost no further hash: the hash of their block is the proof (session.h). Below
 * LEVEL_PROOFS the proof is read from the log. If that block was trimmed, only the numbers of
 * records can be compared.
 *
 * After a widening, the same append to a topic becomes another block. Its records are then compared
 * with those in the log, in any order. If these were packed or trimmed, the number suffices. */
#ifndef CORE_REQUESTS_RETRIES_H
#define CORE_REQUESTS_RETRIES_H

#include "core/common/events.h"
#include "core/common/tail.h"

/* Returns the hash of the records and conditions of an append, for its REJECTED record. Not 0. */
uint64_t retries_content(const struct core_append *a);

/* Returns OK if `a` has the same content as the append with the result `before`, ALREADY_EXISTS if
 * not, and another error if the log cannot be read. If the earlier append entered the log, only the
 * records count. Otherwise rejected->condition is not 0, and the conditions count, too. Overwrites
 * the header of a->block. */
replog_status retries_compare(const struct tail *tail, struct wal *wal, const struct core_append *a,
                              const struct session_answer *before,
                              const struct rejected_record *rejected);

#endif
