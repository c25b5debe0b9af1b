/* s3_process.h: runs the command of credential_process. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_PROCESS_H
#define SERVER_OBJECTS_S3_PROCESS_H

#include <stdatomic.h>

#include "base/bytes.h"
#include "replog/status.h"

/* Runs the command with /bin/sh for up to a minute, and appends up to 64 KiB of its output.
 * Discards its standard error, which may have secrets. Fails with UNAVAILABLE. */
replog_status s3_process_run(const char *command, const atomic_bool *is_stopping,
                             struct buffer *output, replog_error *err);

#endif
