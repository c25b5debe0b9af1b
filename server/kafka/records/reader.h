/* reader.h: reads the blocks of a partition from the store or the archive, within one step. The
 * functions wait for the disk. */
#ifndef SERVER_KAFKA_RECORDS_READER_H
#define SERVER_KAFKA_RECORDS_READER_H

#include "replica/read_source.h"
#include "server/kafka/topics/partitions.h"

/* Wakes a connection when a piece arrives from the archive. One serves a whole request. */
struct archive_wait {
    struct cold_waiter waiter; /* must be the first field */
    struct connection *c;
};
/* Ends the use of an archive_wait, in the `leave` of the request. */
void reader_leave(struct request *r, struct archive_wait *wait);

enum read_result {
    READ_OK,
    READ_ENDS,    /* the store has no more for now */
    READ_PENDING, /* a piece is on its way from the archive */
    READ_AGAIN,   /* the log was trimmed meanwhile: open it again, and find the offset */
    READ_FAILED   /* the partition's `error` is set */
};

struct reader {
    struct request *r;
    struct partition *p;
    struct read_source source;
    uint64_t offset; /* of the last seek */
    uint64_t seq;    /* the next block ends here, or later */
};
/* Opens a partition after its read index, and raises its start and end to those in the store.
 * Close the reader after any result. */
enum read_result reader_open(struct reader *reader, struct request *r, struct partition *p,
                             bool reads_committed, struct archive_wait *wait);
/* Moves to the block with an offset. An offset below the start fails with OFFSET_OUT_OF_RANGE. */
enum read_result reader_seek(struct reader *reader, uint64_t offset);
/* Sets `seq` to that of the record with this offset; to 0 if it precedes the blocks. */
enum read_result reader_find_record(struct reader *reader, uint64_t offset);
/* Moves to the first block that may have a record from `offset` on with that time, or a later one.
 * If the blocks up to *end_offset have no such record, seek again from there. */
enum read_result reader_seek_time(struct reader *reader, uint64_t offset, int64_t time_ms,
                                  uint64_t *end_offset);
/* Returns the next block, whose bytes are valid until the next call. An aborted one has none.
 * Kept records come first, as from read_source_next_kept. */
enum read_result reader_next(struct reader *reader, struct source_block *block);
/* Makes the records of a block from reader_next readable, if it is packed. */
enum read_result reader_unpack(struct reader *reader, struct source_block *block);
/* Makes reader_next return the records of the slab that it has just returned. */
enum read_result reader_open_slab(struct reader *reader);
void reader_close(struct reader *reader);

/* Notes a seq from which the next record of a log has that offset, for a later reader_seek. */
void reader_note_place(struct kafka_port *port, struct place place);
/* Returns zeros if the place is not known. */
struct place reader_find_place(struct kafka_port *port, uint64_t log_id, uint64_t offset);

#endif
