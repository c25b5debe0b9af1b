/* The text form of a position. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "replog/client.h"

enum { ID_DIGITS = 16 };

char *replog_position_format(replog_position position, char text[REPLOG_POSITION_BYTES]) {
    (void)snprintf(text, REPLOG_POSITION_BYTES, "%016" PRIx64 ":%" PRIu64, position.cluster_id,
                   position.next_seq);
    return text;
}

replog_status replog_position_parse(const char *text, replog_position *position,
                                    replog_error *err) {
    if (!text) text = "";
    bool has_id = strspn(text, "0123456789abcdefABCDEF") == ID_DIGITS && text[ID_DIGITS] == ':';
    const char *digits = has_id ? text + ID_DIGITS + 1 : "";
    errno = 0;
    uint64_t seq = strtoull(digits, NULL, 10);
    if (errno || !*digits || digits[strspn(digits, "0123456789")])
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "'%.60s' is no position: write 16 hexadecimal digits, a colon and a seq "
                         "below 2^64, as in 00c0ffee00c0ffee:42",
                         text);
    *position = (replog_position){.cluster_id = strtoull(text, NULL, 16), .next_seq = seq};
    return REPLOG_OK;
}
