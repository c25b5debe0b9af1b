/* target.h: the logs, marks and saved state in replog. `err` must not be NULL. */
#ifndef CLIENT_KAFKA_IMPORT_TARGET_H
#define CLIENT_KAFKA_IMPORT_TARGET_H

#include "client/kafka_import/import.h"

/* Ends the appends of any other import into this cluster. */
replog_status target_claim(struct import *im, replog_error *err);
/* Returns FAILED_PRECONDITION if another import has done that. */
replog_status target_check_claim(struct import *im, replog_error *err);
/* Waits until at most that many appends are in flight, also through an outage. */
replog_status target_await(struct import *im, uint64_t appends, replog_error *err);

/* Renews im->catalog. */
replog_status target_list(struct import *im, replog_error *err);
/* Does that, finds the stage of each topic, and fills its partitions. Changes nothing in replog. */
replog_status target_inspect(struct import *im, replog_error *err);
/* Creates the marks and logs that are missing, and lets each log begin where its source begins. */
replog_status target_align(struct import *im, replog_error *err);
/* Stops a begun partition, and returns false, if Kafka's offsets cannot continue its copy. */
bool target_check_offsets(struct import *im, struct import_partition *p);
/* Saves the state of each topic in which it has changed. */
replog_status target_save(struct import *im, replog_error *err);
/* Removes the marks, so that clients can use the topics. */
replog_status target_release(struct import *im, replog_error *err);

#endif
