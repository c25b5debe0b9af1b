/* groups.h: the positions of Kafka's groups in the imported topics. */
#ifndef CLIENT_KAFKA_IMPORT_GROUPS_H
#define CLIENT_KAFKA_IMPORT_GROUPS_H

#include "client/kafka_import/import.h"

/* Replaces the positions of all topics that are not finished, and counts the groups that have some.
 * Reports each of these groups that has members; with is_last, as a problem. Fails with
 * im->k.err. */
replog_status groups_fetch(struct import *im, bool is_last, size_t *n_groups);
/* Reports which positions this import could miss. */
void groups_explain(struct import *im, size_t n_groups);

#endif
