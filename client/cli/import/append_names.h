/* append_names.h: the fields of a record in JSON, their spellings, and near misses. */
#ifndef CLIENT_CLI_IMPORT_APPEND_NAMES_H
#define CLIENT_CLI_IMPORT_APPEND_NAMES_H

#include "base/bytes.h"

enum field {
    OP,
    KEY,
    KEY_B64,
    VALUE,
    VALUE_B64,
    ENDS_BATCH,
    SEQ,
    AS_OF_SEQ,
    LOG,
    IF,
    HEADERS,
    EVENT_TIME_MS,
    TTL_MS,
    DELAY_MS,
    AT_MS,
    EMPTY_KEY,
    NULL_VALUE,
    TIMER,
    TXN_STEP,
    EXPIRES_US,
    TIME_US,
    OMITS_TIMERS,
    NAME, /* this and the next one are only in a header */
    NAME_B64,
    PARTITION,
    OFFSET,
    PAYLOAD, /* this and the next ones are those of Kafka's tools, and only for a topic */
    TS,
    TIMESTAMP,
    KEY_ERROR,
    PAYLOAD_ERROR,
    N_FIELDS
};
extern const char *const field_names[N_FIELDS];

/* Returns the field with this name, in any letter case, and with '_', '-' or nothing between its
 * words. Returns N_FIELDS if there is no such field. */
enum field field_named(struct slice name);
/* Returns the field that an unknown name probably means, or N_FIELDS. A name with such a field is
 * short, and printable ASCII. */
enum field field_resembling(struct slice name);
/* Returns true if other tools mark a delete with this unknown field, which is not null. `text` is
 * its value, without quotes. The name is then short, and printable ASCII. */
bool field_marks_delete(struct slice name, struct slice text);
/* Returns true for a usual title of a column, of one or two words, such as "User ID". */
bool is_column_title(struct slice cell);

#endif
