/* error.h: fills a replog_error. */
#ifndef BASE_ERROR_H
#define BASE_ERROR_H

#include "replog/status.h"

/* Stores a status and a formatted text in *err, unless err is NULL, and returns the status. Callers
 * report an error in one line: `return error_set(err, REPLOG_DATA_LOSS, "...")`. The arguments may
 * point into *err. */
replog_status error_set(replog_error *err, replog_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Like error_set, and also stores the result of replog_error_cause. */
replog_status error_caused(replog_error *err, replog_status status, replog_cause cause,
                           const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Copies an error with its cause to *err, unless err is NULL, and returns its status. */
static inline replog_status error_copy(replog_error *err, const replog_error *from) {
    if (err) *err = *from;
    return from->status;
}

/* Like error_set, but appends ": " and the message of errnum to the text, and derives the status
 * from errnum: RESOURCE_EXHAUSTED for ENOSPC and EDQUOT, NOT_FOUND for ENOENT, PERMISSION_DENIED
 * for EACCES and EPERM, else UNAVAILABLE. */
replog_status error_errno(replog_error *err, int errnum, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Like error_set, with status RESOURCE_EXHAUSTED and the text "out of memory for WHAT". `what` is
 * the format of WHAT, for example "a reader" or "opening %s". */
replog_status error_no_memory(replog_error *err, const char *what, ...)
    __attribute__((format(printf, 2, 3)));

#endif
