/* groups.h: the positions of Kafka's groups in the imported topics. */
#ifndef CLIENT_KAFKA_IMPORT_GROUPS_H
#define CLIENT_KAFKA_IMPORT_GROUPS_H

#include "client/kafka_import/import.h"

/* Replaces the positions of all topics that are not finished, and counts the groups that have some.
 * Refuses each group that replog cannot take. Reports each of these groups that has members on
 * either side; with is_last, as a problem. Skips the groups that --without names. */
replog_status groups_fetch(struct import *im, bool is_last, size_t *n_groups, replog_error *err);

#endif
