/* time_search.h: finds the first record of a partition that has at least some time. */
#ifndef SERVER_KAFKA_RECORDS_TIME_SEARCH_H
#define SERVER_KAFKA_RECORDS_TIME_SEARCH_H

#include "server/kafka/records/reader.h"

/* Set the first two fields, and leave the rest zero. */
struct time_search {
    int64_t time_ms;
    bool reads_committed;
    uint64_t offset;     /* no earlier record reaches time_ms */
    uint64_t seq;        /* at which the reading continues; 0: the search has to seek */
    uint64_t end_offset; /* at which the search seeks again */
    uint64_t found_offset;
    int64_t found_ms;
};
/* Reads the next blocks that may have the time. READ_OK: the record is found. READ_ENDS: the store
 * has none, and ends at found_offset. Call it again after READ_AGAIN and READ_PENDING. */
enum read_result time_search_step(struct time_search *x, struct request *r, struct partition *p,
                                  struct archive_wait *archive);

#endif
