/* run.h: the step with which all commands begin. */
#ifndef CLIENT_KAFKA_IMPORT_RUN_H
#define CLIENT_KAFKA_IMPORT_RUN_H

#include "client/kafka_import/import.h"

/* Finds the topics, their settings and their offsets on both sides again, and reports those that
 * cannot be imported. Changes nothing. */
replog_status run_load(struct import *im, replog_error *err);

#endif
