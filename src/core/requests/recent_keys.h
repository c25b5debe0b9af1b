/* recent_keys.h: which keys the newest records of the log have written. The store lags behind the
 * log. The state of a key at the end of the log is that of this index, or else that of the store.
 *
 * The index covers all records after begin_seq, up to end_seq. It forgets the oldest records when
 * it has many, and recent_keys_release permits that. Memory: about 100 bytes for each key. Not
 * thread-safe. */
#ifndef CORE_REQUESTS_RECENT_KEYS_H
#define CORE_REQUESTS_RECENT_KEYS_H

#include "base/bytes.h"
#include "replog/limits.h"
#include "state/tables/timer.h"

struct recent_keys;

enum { RECENT_KEYS_TABLES = 8 /* limit of the records with a key, in table_records */ };

/* Returns an index of the records after begin_seq, which is still empty. When it has table_records
 * records with a key, it begins to forget older records. Returns NULL if out of memory. `seed` must
 * be random. */
struct recent_keys *recent_keys_new(uint64_t begin_seq, size_t table_records, uint64_t seed);
void recent_keys_free(struct recent_keys *r);
uint64_t recent_keys_begin_seq(const struct recent_keys *r);
uint64_t recent_keys_end_seq(const struct recent_keys *r);
/* Adds the next record, which may have no key. Returns false if out of memory, or if there are too
 * many records: the index is then useless. `log` is the hash of its log's name. */
bool recent_keys_add(struct recent_keys *r, uint64_t log, const replog_record *record,
                     uint64_t expires_us);
/* Notes that the index covers the log up to `seq`. */
void recent_keys_cover(struct recent_keys *r, uint64_t seq);
/* Finds the last record with that key. Returns false if the index has no such record. A DELETE has
 * the seq 0. */
bool recent_keys_find(const struct recent_keys *r, uint64_t log, struct slice key,
                      struct key_version *found);
/* Notes that nobody needs the records up to `seq` any more. May raise begin_seq up to there. */
void recent_keys_release(struct recent_keys *r, uint64_t seq);

#endif
