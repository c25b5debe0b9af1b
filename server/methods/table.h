/* table.h: the table of all gRPC methods of replogd. A call of a method without a row is refused.
 * Thread-safe. */
#ifndef SERVER_METHODS_TABLE_H
#define SERVER_METHODS_TABLE_H

#include "server/rules/method.h"

/* Returns the row of a path such as "/replog.v1.Log/Append", or NULL if there is none. */
const struct method *methods_find(const char *path);
/* Returns all rows. */
const struct method *methods_all(size_t *n);

#endif
