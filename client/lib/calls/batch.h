/* batch.h: checks the records of a batch, and encodes them for an append. */
#ifndef CLIENT_LIB_CALLS_BATCH_H
#define CLIENT_LIB_CALLS_BATCH_H

#include "replog/records.h"
#include "wire/append.h"

/* Returns INVALID_ARGUMENT unless a batch may have this record. */
replog_status client_check_record(replog_op op, struct slice key, struct slice value,
                                  bool takes_large, replog_error *err);
/* Clears a batch, and undoes replog_batch_take_large. */
void client_batch_reset(replog_batch *b);
/* Leaves the count of the parts to the caller, until the next reset. Each record must name its log.
 * The caller keeps the limit PART_MAX_PLAIN, and leaves room for the rows of those parts. */
void client_batch_widen(replog_batch *b);
/* Returns true if a batch stays within limit_bytes with one more record of this size. */
bool client_batch_fits(const replog_batch *b, size_t size_bytes, size_t limit_bytes);
/* Implements replog_batch_put_with and replog_batch_delete_with. */
replog_status client_batch_add(replog_batch *b, replog_op op, struct slice key, struct slice value,
                               const replog_extras *extras, replog_error *err);
/* Fills an empty batch with n records that only take offsets. No other record may follow. */
replog_status client_batch_hide(replog_batch *b, uint64_t n, replog_error *err);
/* Asks the leader to store a batch with its producer's enum kafka_codec. Call it once. */
void client_batch_set_codec(replog_batch *b, unsigned codec);
/* Returns true if a record has extras, or a condition names its log. */
bool client_batch_has_extras(const replog_batch *b);
/* Checks an append of a batch through a handle with the name *log; "": the client itself. Sets *log
 * to the log of the request, and *n_conditions. `options` may be NULL. */
replog_status client_batch_check(const replog_batch *b, const replog_append_options *options,
                                 const char **log, uint64_t *n_conditions, replog_error *err);
/* Returns the encoded records, with the name of the log ("": none), the conditions of the options
 * and the job (both may be NULL). Returns NULL if out of memory. */
struct blob *client_batch_encode(const replog_batch *batch, const char *log,
                                 const replog_append_options *options, const struct block_job *job);

#endif
