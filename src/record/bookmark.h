/* bookmark.h: the names of bookmarks. A shared consumer marks how far it has retried the letters of
 * its present dead-letter log (job_letters.h). When it is deleted, or gets another such log, a
 * *bookmark* in the earlier log takes over that mark. A bookmark is a plain consumer without a
 * hold, so members of every version store it alike. */
#ifndef RECORD_BOOKMARK_H
#define RECORD_BOOKMARK_H

#include <stdbool.h>

#include "replog/limits.h"

struct bookmark_name {
    char text[REPLOG_MAX_NAME_BYTES + 1];
};
/* Returns the name of the bookmark for a consumer of a log. */
struct bookmark_name bookmark_name(const char *log, const char *consumer);
/* Returns true if a consumer with this name is a bookmark. It has no lag, and loses no records. */
bool bookmark_has_name(const char *name);

#endif
