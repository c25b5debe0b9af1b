/* retention.h: chooses the rule for a log with both retain_bytes and retain_ms.
 *
 * Versions up to 0.2 dropped only records beyond both limits. Later ones drop those beyond either
 * limit, which would cost an upgraded cluster records that its operator meant to keep. A directory
 * of such a version therefore gets the empty file `retain-beyond-both`, and keeps its rule unless
 * the option retain_beyond names one. Only the main thread calls these functions. */
#ifndef SERVER_RETENTION_H
#define SERVER_RETENTION_H

#include "server/server.h"

/* Sets s->has_old_retention, and creates the file if necessary. Must precede replica_open, which
 * makes the directory look like a new one. Errors are those of the disk. */
replog_status retention_load(struct server *s, replog_error *err);
/* Returns true if a record is dropped only beyond both limits. */
bool retention_needs_both(const struct server *s);
/* Copies the limits and the rule into the fields that other threads read. */
void retention_publish(struct server *s);
/* Logs a warning if the old rule applies, and the operator has not chosen it. */
void retention_warn(struct server *s);

#endif
