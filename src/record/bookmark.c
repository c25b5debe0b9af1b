#include "record/bookmark.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"

#define PREFIX "replog-retried/"

struct bookmark_name bookmark_name(const char *log, const char *consumer) {
    char both[2 * REPLOG_MAX_NAME_BYTES + 2];
    struct bookmark_name name;
    (void)snprintf(both, sizeof both, "%s %s", log, consumer);
    (void)snprintf(name.text, sizeof name.text, PREFIX "%.40s/%.40s#%016" PRIx64, log, consumer,
                   hash64(both, strlen(both)));
    return name;
}

bool bookmark_has_name(const char *name) {
    return strncmp(name, PREFIX, strlen(PREFIX)) == 0;
}
