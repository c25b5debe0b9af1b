/* read_beginning.h: the steps of a Read call that precede its first block. */
#ifndef SERVER_METHODS_READS_READ_BEGINNING_H
#define SERVER_METHODS_READS_READ_BEGINNING_H

#include "replica/read_source.h"
#include "server/methods/reads/read_outlet.h"

/* Returns true if the read first asks the leader for the commit seq. Otherwise, a member that lags
 * could reject a position that exists, or know only a deleted log with that name. */
bool read_needs_index(const struct server *s, const struct read_request *ask);
/* Checks that the position in a request comes from this cluster. */
replog_status read_check_cluster(const struct server *s, const struct read_request *ask,
                                 replog_error *err);
/* Checks the consumer `name` at which a read begins. `position` has no name if it is missing. */
replog_status read_check_consumer(const char *name, const struct consumer *position,
                                  struct log_bounds bounds, replog_error *err);

/* Adds about share_bytes of the kept records from o->ask.from_offset on to `chunk`, and moves that
 * offset past them, also after an error. Raises o->next_seq to a position that misses none of the
 * later ones. Skips up to search_bytes without the key prefix. Needs
 * read_source_is_kept, and pauses the source. Waits for the disk. */
replog_status read_gather_kept(struct read_source *source, struct read_outlet *o,
                               size_t share_bytes, size_t search_bytes, struct buffer *chunk,
                               replog_error *err);
/* Moves *offset towards the first kept record that may be from that millisecond or later, and sets
 * *is_found at it. Reads about search_bytes. Otherwise like read_gather_kept. */
replog_status read_find_kept_time(struct read_source *source, uint64_t since_us,
                                  size_t search_bytes, uint64_t *offset, bool *is_found,
                                  replog_error *err);
/* Fails if the read would get a value from the block that its caller cannot take. */
replog_status read_check_large(const struct read_outlet *o, const struct source_block *b,
                               replog_error *err);

#endif
