/* strays.h: how far each partition is known to have no stray tombstone. That is one whose key an
 * append would put in another partition. Gets learn that while they search, so that the next one
 * reads only the newer records. A restart forgets these offsets. Any thread may call these
 * functions. */
#ifndef SERVER_TOPICS_STRAYS_H
#define SERVER_TOPICS_STRAYS_H

#include "server/call/state.h"

/* Returns an offset of the log before which it has none, in a topic of that width. */
uint64_t strays_first_offset(struct server *s, uint64_t log_id, uint64_t n_partitions);
/* Raises that offset. May have no effect, if memory is short. */
void strays_raise(struct server *s, uint64_t log_id, uint64_t n_partitions, uint64_t offset);

#endif
