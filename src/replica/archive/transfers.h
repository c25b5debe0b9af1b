/* transfers.h: a queue of objects that are written at the same time, each by a worker of its own.
 * It belongs to one duty, which takes the results in the order of the queue. Only the worker of
 * that duty may call the functions, except for the last three.
 *
 * An object of the WAL appears in the archive only after its predecessor has left the queue, so a
 * crash leaves no hole in the backup. Until then its last byte is held back (archive/objects.h).
 *
 * An object with old blocks is also read back, and the members read a sample of it.
 *
 * Each place of the queue keeps the memory of one object, or of two if it reads them back. */
#ifndef REPLICA_ARCHIVE_TRANSFERS_H
#define REPLICA_ARCHIVE_TRANSFERS_H

#include "replica/archive/duty.h"

/* Returns the number of objects in the queue. */
unsigned transfers_count(const struct transfers *q);
/* Returns true if transfers_add may be called. A cancelled request keeps its place to its end. */
bool transfers_have_room(const struct transfers *q);
/* Begins to write an object. Replaces *content by an empty buffer. */
void transfers_add(struct transfers *q, const struct archive_name *name, struct buffer *content);
/* Sets *is_done if the first object is complete. The duty is woken when that may have changed.
 * Returns an error of that object once. The next call repeats all failed ones, if may_repeat. */
replog_status transfers_poll(struct transfers *q, bool may_repeat, bool *is_done,
                             replog_error *err);
/* Removes the first object, which is complete. */
void transfers_pop(struct transfers *q);
/* Empties the queue, and releases its memory. Running requests may still take effect. */
void transfers_cancel(struct transfers *q);

/* Sets owner->transfers, and starts their workers. Precedes the start of the owner's worker. */
replog_status transfers_start(struct duty *owner, unsigned n_places, replog_error *err);
/* Ends the workers like archiver_stop, after that of the owner. Ignores NULL. */
bool transfers_stop(struct transfers *q, uint64_t timeout_ms);
void transfers_free(struct transfers *q); /* ignores NULL */

#endif
