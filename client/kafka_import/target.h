/* target.h: the logs, marks and saved state in replog. Functions fail with im->k.err. */
#ifndef CLIENT_KAFKA_IMPORT_TARGET_H
#define CLIENT_KAFKA_IMPORT_TARGET_H

#include "client/kafka_import/import.h"

/* Ends the appends of any other import into this cluster. */
replog_status target_claim(struct import *im);
/* Returns FAILED_PRECONDITION if another import has done that. */
replog_status target_check_claim(struct import *im);
/* Waits until at most that many appends are in flight, also through an outage. */
replog_status target_await(struct import *im, uint64_t appends);

/* Renews im->catalog. */
replog_status target_list(struct import *im);
/* Does that, finds the stage of each topic, and fills its partitions. Changes nothing in replog. */
replog_status target_inspect(struct import *im);
/* Creates the marks and logs that are missing, and lets each log begin where its source begins. */
replog_status target_align(struct import *im);
/* Saves the state of each topic in which it has changed. */
replog_status target_save(struct import *im);
/* Removes the marks, so that clients can use the topics. */
replog_status target_release(struct import *im);

#endif
