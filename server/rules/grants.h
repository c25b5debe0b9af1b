/* grants.h: the rights of one caller to named logs. A grant gives the level read, append or admin
 * for one name, for all names with a prefix, or for all logs that the partitions of one topic can
 * have. The highest level that applies counts.
 *
 * A list of grants is a text that members also send to each other in a header. It has a letter for
 * each level (r, w, a), and spaces between the grants: "a:billing* r:orders". "" has no grant.
 * The grant for a topic has a capital letter.
 *
 * A grant may have %XX for any byte, and then covers only groups and transactional ids. In a list,
 * it has '%' instead of ':'. A grant has '=' there while its name means partition 0 of a topic.
 *
 * Thread-safe. The functions that read a list accept any text. */
#ifndef SERVER_RULES_GRANTS_H
#define SERVER_RULES_GRANTS_H

#include "base/bytes.h"
#include "replog/limits.h"
#include "replog/status.h"
#include "server/rules/roles.h"
#include "server/config/ini_file.h"

enum { GRANTS_BYTES = INI_LINE_BYTES + 1 }; /* of a list, with its NUL */
#define GRANTS_ALL   "a:*"
#define GRANTS_QUOTE "If a log begins with #, put the whole value into quotes"

/* Converts a value of the access file, such as "admin billing*, read topic orders", to a list.
 * INVALID_ARGUMENT: it is malformed or too long. */
replog_status grants_parse(const char *value, char grants[GRANTS_BYTES], replog_error *err);
struct grant_text {
    char text[sizeof "append topic " + REPLOG_MAX_NAME_BYTES];
};
/* Returns the grant that a refusal recommends: "read topic orders" for the log "orders#1". If no
 * partition can have that log, returns the grant for the log alone. */
struct grant_text grants_for_partition(enum role level, const char *log);
enum { GRANTS_ADVISED_BYTES = 255 }; /* of a name with its escapes, so that a refusal has room */
struct id_grant_text {
    char text[sizeof "append *" + GRANTS_ADVISED_BYTES];
};
/* Returns the grant that a refusal recommends for a group or a transactional id, such as
 * "read Order%20Service". If that would be too long, returns the grant for a prefix. */
struct id_grant_text grants_for_id(enum role level, struct slice id);
/* Returns the level for a log; ROLE_NONE: no grant applies. */
enum role grants_level(const char *grants, struct slice log);
/* Returns the level for a group or a transactional id. The grant for a topic covers neither, since
 * any reader of the topic could otherwise move the offsets of a group with the same name. */
enum role grants_id_level(const char *grants, struct slice id);
/* Returns the highest level for any log. */
enum role grants_highest(const char *grants);
/* Finds the name at which a search goes on after a `log` without a grant: no grant applies between
 * the two. *next may be `log` itself. Returns false if no grant applies to any later name. */
bool grants_next(const char *grants, struct slice log, struct slice *next);
/* Lets a grant for `orders#0` cover the stored name `orders`, if is_renamed is true for it. Returns
 * true if the list has changed. */
bool grants_rename(char *grants, bool (*is_renamed)(void *user, struct slice log), void *user);

#endif
