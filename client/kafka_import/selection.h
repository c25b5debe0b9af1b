/* selection.h: splits the pattern of --topics at its alternatives, so that each can be checked.
 * `shop\.(orders|pay.*)` has the parts `shop\.(orders)` and `shop\.(pay.*)`. A name matches the
 * pattern if and only if it matches a part. All functions are pure. */
#ifndef CLIENT_KAFKA_IMPORT_SELECTION_H
#define CLIENT_KAFKA_IMPORT_SELECTION_H

#include "base/bytes.h"
#include "replog/status.h"

/* Begins as zeros. */
struct selection {
    struct selection_part {
        char *pattern;
        char *prefix; /* of all names that match */
        bool is_name; /* no other name than the prefix matches */
    } * parts;
    size_t n, capacity;
};

/* Takes a valid pattern in the syntax of RE2. Alternatives stay together in a group that is
 * repeated or optional, or that sets flags. INVALID_ARGUMENT: the parts are too large. The caller
 * frees the selection, also after an error. */
replog_status selection_split(struct selection *s, const char *pattern, replog_error *err);
void selection_free(struct selection *s);

#endif
