/* grants.h: the rights of one caller to named logs. A grant gives the level read, append or admin
 * for one name, or for all names with a prefix. The highest level that applies counts.
 *
 * A list of grants is a text that members also send to each other in a header. It has a letter for
 * each level (r, w, a), and spaces between the grants: "a:billing* r:orders". "" has no grant.
 *
 * Thread-safe. The functions that read a list accept any text. */
#ifndef SERVER_CALL_GRANTS_H
#define SERVER_CALL_GRANTS_H

#include "base/bytes.h"
#include "replog/status.h"
#include "server/call/roles.h"
#include "server/config/ini_file.h"

enum { GRANTS_BYTES = INI_LINE_BYTES + 1 }; /* of a list, with its NUL */
#define GRANTS_ALL   "a:*"
#define GRANTS_QUOTE "If a log begins with #, put the whole value into quotes"

/* Converts a value of the access file, such as "admin billing*, read orders", to a list.
 * INVALID_ARGUMENT: it is malformed or too long. */
replog_status grants_parse(const char *value, char grants[GRANTS_BYTES], replog_error *err);
/* Returns the level for a log; ROLE_NONE: no grant applies. */
enum role grants_level(const char *grants, struct slice log);
/* Returns the highest level for any log. */
enum role grants_highest(const char *grants);
/* Finds the lowest name or prefix in the list that sorts after `log`. If no grant applies to `log`,
 * none applies to a name between the two. Returns false if there is none. */
bool grants_next(const char *grants, struct slice log, struct slice *next);

#endif
