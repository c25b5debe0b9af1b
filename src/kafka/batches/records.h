/* records.h: reads the records of one of Kafka's batches, as the records of a block. */
#ifndef KAFKA_BATCHES_RECORDS_H
#define KAFKA_BATCHES_RECORDS_H

#include "kafka/batches/inflate.h"
#include "record/block.h"

/* A missing key and a missing value have a NULL pointer. */
struct kafka_record {
    replog_op op;
    struct slice key, value;
    struct extras extras; /* its headers are valid until the next record */
    int64_t delta;        /* of its offset */
};

/* Sets the key and the value, and the type and the flags that follow from them. */
static inline void kafka_record_set_content(struct kafka_record *r, struct slice key,
                                            struct slice value) {
    r->key = key;
    r->value = value;
    r->op = key.size_bytes && !value.data ? REPLOG_OP_DELETE : REPLOG_OP_PUT;
    if (key.size_bytes == 0)
        r->extras.flags |= (key.data ? EXTRA_EMPTY_KEY : 0u) | (value.data ? 0u : EXTRA_NULL_VALUE);
}

/* Set the first five fields as needed, and leave the rest zero. */
struct kafka_records {
    bool is_stored;   /* replog has written the attributes, which show the records without a time */
    bool drops_times; /* no record gets an event time */
    bool is_checked;  /* as in struct kafka_inflated */
    bool may_be_large;    /* likewise, but only a batch that needs it gets the larger buffer */
    bool may_be_huge;     /* likewise, in addition to may_be_large */
    enum kafka_flaw flaw; /* of the bytes so far */
    uint32_t n_left;
    struct cursor bytes; /* without compression */
    int64_t first_ms;
    uint8_t *inflated;
    struct buffer headers;
    replog_error why; /* its text explains an error */
};

/* Decompresses a batch with a whole header. Has the errors of kafka_inflate, and INVALID_RECORD.
 * Close the records after any result. */
enum kafka_error kafka_records_open(struct kafka_records *r, struct slice batch);
/* Reads one of the n_left records. Only block_add_with checks the limits of its key and value. If
 * INVALID_RECORD concerns only this record, r->why has INVALID_ARGUMENT, and the next one can be
 * read. */
enum kafka_error kafka_records_next(struct kafka_records *r, struct kafka_record *record);
/* Adds all further records to a block, without a COMMIT. */
enum kafka_error kafka_records_add(struct kafka_records *r, struct block_builder *block);
/* Returns the code for r->why, after an error of block.h. */
enum kafka_error kafka_records_error(const struct kafka_records *r);
void kafka_records_close(struct kafka_records *r);

#endif
