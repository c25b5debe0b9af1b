/* write_record.h: the records of an AppendRequest (proto/replog.proto), and the block that they
 * become. */
#ifndef WIRE_WRITE_RECORD_H
#define WIRE_WRITE_RECORD_H

#include "record/block_parts.h"

/* Where and when a record enters a log. Zeros: the log of its request, at once. */
struct route {
    struct slice log;
    uint64_t delay_ms, at_ms;
};
/* Returns INVALID_ARGUMENT if the name or the time is not valid. */
replog_status route_check(const struct route *route, replog_error *err);

/* Appends the fields of a WriteRecord that follow its value. */
void write_record_encode_more(struct buffer *out, const struct extras *extras,
                              const struct route *route);
/* Appends one record to a request. `op`: PUT or DELETE. `more`: the fields above; may be empty. */
void write_record_encode(struct buffer *out, replog_op op, struct slice key, struct slice value,
                         struct slice more);

/* Decides which logs the names in a request mean. */
struct placement {
    /* Shortens the name in a record or a job to the stored one. Accepts any bytes. */
    void (*resolve)(struct placement *placement, struct slice *log);
    /* Above 1: the log of the request is a topic. Records without a log go to its partitions. */
    uint32_t n_partitions;
    uint32_t keyless_index; /* the partition of those without a key */
};

/* Gathers the records of a request. The caller sets the first three fields, begins `block`, and
 * zeroes the rest. */
struct record_sink {
    struct slice log;            /* of the request; empty: the default log */
    struct placement *placement; /* NULL: all names are stored ones */
    bool routes_all;             /* it has parts, or `placement` has partitions */
    struct log_name *partitions; /* the names for the parts of a topic */
    struct block_builder block;  /* has the records until one has a route */
    struct routed_records *parts;
    size_t n_parts, capacity, n_partitions;
    bool has_timers;
    struct buffer headers; /* of the present record */
    bool has_later_field;  /* a record has a field that its log does not take; it was ignored */
};
/* Decodes an untrusted WriteRecord. Has the errors of block_add_with and route_check. */
replog_status record_sink_add(struct record_sink *sink, struct slice record, replog_error *err);
/* Makes a PART_VOID of all records. INVALID_ARGUMENT: one has a field, or the log is not named. */
replog_status record_sink_hide(struct record_sink *sink, replog_error *err);
static inline bool record_sink_is_empty(const struct record_sink *sink) {
    return sink->block.n_records == 0 && sink->n_parts == 0;
}

/* The records of a request and their COMMIT, as a block without a position in the log. */
struct append_block {
    struct blob *blob; /* one reference, owned by the caller; the header is empty, see block_finish
                          in record/block.h */
    uint32_t n_records;
    uint16_t flags;
};
/* Completes the block of a sink that is not empty. `is_batch`: a single record gets a COMMIT, too.
 * `job` may be NULL. Has the errors of parts_check_room. */
replog_status record_sink_finish(struct record_sink *sink, bool is_batch,
                                 const struct block_job *job, struct append_block *block,
                                 replog_error *err);
/* Frees a sink, finished or not. */
void record_sink_free(struct record_sink *sink);

#endif
