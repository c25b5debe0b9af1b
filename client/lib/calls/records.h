/* records.h: iterates over the records in the replies to a Read call, without copying them. Keeps
 * the seq of the next record, and skips earlier ones. A new call can therefore continue a broken
 * one. */
#ifndef CLIENT_LIB_CALLS_RECORDS_H
#define CLIENT_LIB_CALLS_RECORDS_H

#include "client/lib/calls/record_extras.h"
#include "wire/short_batch.h"

struct client_records {
    uint64_t next_seq; /* of the next record; 0: start with the first record of the log */
    uint64_t to_seq;   /* later records are skipped; 0: none */
    bool has_all;      /* all records are returned, so a missing seq is an error */
    bool has_kept;     /* calls continue at an offset, and records may have the seq 0 */
    struct read_reply reply;
    struct offset_base base;
    struct buffer members;    /* text of the last CONFIG record */
    replog_consumer consumer; /* of the last CONSUMER record */
    replog_extras extras;     /* of the last record */
};

/* Starts to iterate over a reply. The reply must stay in memory until client_records_next returns
 * NOT_FOUND. */
static inline void client_records_begin(struct client_records *r, const uint8_t *reply,
                                        size_t size_bytes) {
    r->reply = (struct read_reply){.at = pb_read(reply, size_bytes)};
    r->base = (struct offset_base){0};
}
/* Stores the next record in *entry, which then points into the reply and into *r. Returns
 * NOT_FOUND, without an error text, at the end of the reply, and INTERNAL, DATA_LOSS or
 * RESOURCE_EXHAUSTED if the reply is unusable. */
replog_status client_records_next(struct client_records *r, replog_entry *entry, replog_error *err);
void client_records_free(struct client_records *r);

#endif
