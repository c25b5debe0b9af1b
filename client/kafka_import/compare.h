/* compare.h: reads both sides again, and compares offsets, keys, values, headers and times. */
#ifndef CLIENT_KAFKA_IMPORT_COMPARE_H
#define CLIENT_KAFKA_IMPORT_COMPARE_H

#include "client/kafka_import/import.h"

/* Compares what the open lanes have got since their last comparison. Stops a lane that differs.
 * Fails with im->k.err. */
replog_status compare_round(struct import *im);

static inline bool compare_is_proved(const struct lane *l) {
    return l->next == l->end && !l->receipt.needs_keys &&
           (l->compared == l->next || l->next == l->low);
}

#endif
