/* unread.h: keeps replog's compaction away from the records that a group has yet to read. A group
 * with positions in only some partitions of a topic may read the others from their beginning. */
#ifndef CLIENT_KAFKA_IMPORT_UNREAD_H
#define CLIENT_KAFKA_IMPORT_UNREAD_H

#include "client/kafka_import/import.h"

/* Sets `unread` of all partitions. PERMISSION_DENIED: Kafka could hide groups. */
replog_status unread_find(struct import *im, replog_error *err);
/* Stops each partition whose release would compact records after one of its topic's `positions`.
 * Needs im->catalog. */
replog_status unread_check(struct import *im, replog_error *err);

#endif
