/* fetch_read.h: the state of a Fetch, and how the records of one partition enter its reply. The
 * state of a ShareFetch begins with it. `in` of each partition is a kafka_fetch_partition. */
#ifndef SERVER_KAFKA_RECORDS_FETCH_READ_H
#define SERVER_KAFKA_RECORDS_FETCH_READ_H

#include "kafka/batches/batch.h"
#include "server/kafka/records/reader.h"

struct fetched {
    struct kafka_batches batches;
    uint64_t offset;      /* of the next record to add */
    uint64_t owed_offset; /* the readable end as of the read index */
    uint64_t stop_offset; /* no batch is added from here on; 0: no limit */
    bool is_due;          /* the partition has to be read, also without a change */
    bool is_full;
};

struct fetch {
    struct partitions list;
    struct fetch_session *session; /* NULL: none. Otherwise `list` has only its due partitions */
    struct fetched *fetched;       /* one for each partition, without a session */
    size_t n_checked;              /* the first partitions of `list`, whose offsets are checked */
    int64_t max_bytes;
    bool takes_zstd, takes_loans;
    bool reads_committed, is_at_follower, is_steered;
    enum kafka_error refusal; /* of all partitions */
    uint64_t target;          /* the follower to which the leader sends the consumer; 0: none */
    struct archive_wait archive;
    size_t next;       /* the partition whose turn it is */
    uint64_t pass_ms;  /* when the first partition had its turn */
    size_t size_bytes; /* of all records */
    bool is_full;
    uint64_t memory_ms; /* the end of its wait for memory; 0: it has not waited */
};

/* Adds the records that the store has from f->offset on, up to the limits of the request. Returns
 * false if the reply is empty, and waits for memory (replies.h). Call it again then. */
bool fetch_read(struct request *r, struct partition *p, struct fetched *f);

#endif
