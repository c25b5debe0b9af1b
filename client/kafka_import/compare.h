/* compare.h: reads both sides again, and compares offsets, keys, values, headers and times. */
#ifndef CLIENT_KAFKA_IMPORT_COMPARE_H
#define CLIENT_KAFKA_IMPORT_COMPARE_H

#include "client/kafka_import/import.h"

/* Compares what the open partitions have got since their last comparison. Stops a partition that
 * differs. `err` must not be NULL. */
replog_status compare_round(struct import *im, replog_error *err);

static inline bool compare_is_proved(const struct import_partition *p) {
    return p->next == p->end && !p->receipt.needs_keys &&
           (p->compared == p->next || p->next == p->low);
}

#endif
