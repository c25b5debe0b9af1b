/* read.h: ReadRequest, and ReadReply with its records (proto/replog.proto). */
#ifndef WIRE_READ_H
#define WIRE_READ_H

#include "base/protobuf.h"
#include "replog/client.h"
#include "record/block.h"

/* ---- ReadRequest */

struct read_request {
    uint64_t from_seq, to_seq; /* from_seq 0: the first record; to_seq 0: the last committed
                                  record */
    bool follow, markers, local;
    bool kept, omits_kept; /* the field `kept` is true; it is present and false */
    uint64_t since_us;     /* 0: no limit */
    bool from_end, has_from_offset;
    bool takes_large; /* from the metadata of the call; not encoded */
    uint64_t from_offset;
    uint64_t cluster_id;     /* of the cluster from which from_seq comes; 0: no check */
    uint64_t log_id;         /* the id that the named log must have; 0: no check */
    struct slice key_prefix; /* points into the request */
    struct slice consumer;   /* its name; empty: none. Points into the request */
    struct slice log;        /* likewise; empty: the default log. The decoder does not check it */
};

void read_encode_request(struct buffer *out, const struct read_request *request);
/* Returns INVALID_ARGUMENT if the message is malformed, or if fields contradict each other. */
replog_status read_decode_request(const uint8_t *bytes, size_t size_bytes,
                                  struct read_request *request, replog_error *err);

/* ---- ReadReply: records in order of seq, then the position after them */

/* Returns true for the records to which a key prefix applies. All others are control records. */
static inline bool read_is_plain(const replog_record *r) {
    return r->op == REPLOG_OP_PUT || r->op == REPLOG_OP_DELETE;
}
/* The further fields of a PUT or DELETE in a named log. */
struct read_more {
    uint64_t offset; /* UINT64_MAX: none */
    struct extras extras;
};
/* Appends one record. `more` may be NULL. ends_batch: the reader gets no later record of its
 * block. */
void read_encode_record(struct buffer *out, const replog_record *r, const struct read_more *more,
                        uint64_t time_us, bool ends_batch);
/* Does the same for a record from block_next. first_offset is that of the block's first record, and
 * counts only with BLOCK_LOG. */
void read_encode_of_block(struct buffer *out, const replog_record *r,
                          const struct block_header *header, uint64_t first_offset,
                          bool ends_batch);
/* Appends the records of a checked block with a seq in [from_seq, to_seq], and the key prefix of
 * the request. Includes control records only if request->markers is set. Returns the number of
 * records. Without takes_large, a block with BLOCK_LARGE appears as several batches within the
 * usual limits. */
size_t read_encode_block(struct buffer *out, const uint8_t *block,
                         const struct block_header *header, uint64_t first_offset,
                         const struct read_request *request, uint64_t from_seq, uint64_t to_seq);
/* Returns the seq of the first such record whose value the caller cannot take, or 0. */
uint64_t read_find_large(const uint8_t *block, const struct block_header *header,
                         const struct read_request *request, uint64_t from_seq, uint64_t to_seq);
/* Appends a kept record, given as in its block, if it has the key prefix of the request. Returns
 * true if it has appended extras. */
bool read_encode_kept(struct buffer *out, const uint8_t *record, uint64_t offset, uint64_t time_us,
                      const struct read_request *request);
/* The fields of a first reply about kept records. At most one is set. */
struct read_kept_note {
    uint64_t omitted_before_offset;
    bool is_not_compacted;
};
void read_encode_kept_note(struct buffer *out, struct read_kept_note note);
/* Notes in a message that its records may have extras. */
void read_encode_has_extras(struct buffer *out);
/* Completes the message. `commit_seq` is the last seq that this member knows to be committed,
 * `next_seq` the one at which the next message continues. cluster_id 0: omitted. */
void read_encode_position(struct buffer *out, uint64_t commit_seq, uint64_t next_seq,
                          uint64_t cluster_id);

/* Adds the facts about the start of a read to a message. Omits those that are 0. */
void read_encode_start(struct buffer *out, uint64_t consumer_as_of_seq,
                       uint64_t truncated_before_us, uint64_t log_id);

enum {
    READ_MAX_REPLY_BYTES = 4 << 20, /* the default limit of gRPC clients */
    READ_KEPT_NOTE_BYTES = 11,      /* at most, for read_encode_kept_note */
    READ_POSITION_BYTES = 46        /* at most, for the position, the id of a log, and `extras` */
};
/* The beginning of encoded records that one reply takes. */
struct read_portion {
    size_t size_bytes;
    uint64_t next_seq; /* of the first record after the portion; 0: there is none */
};
/* Returns the portion of `records` for a reply of at most reply_bytes, with its position. That is
 * all whole batches that fit. If the first batch does not fit, it is the records of that batch that
 * fit, and at least one. */
struct read_portion read_first_portion(struct slice records, size_t reply_bytes);

struct read_summary {
    uint64_t next_seq, log_id; /* 0: absent */
    bool has_records;
};
/* Summarises a ReadReply without decoding its records. */
struct read_summary read_decode_summary(struct slice reply);

/* A ReadReply that is being decoded in place; begin with {.at = pb_read(bytes, size_bytes)}. */
struct read_reply {
    struct pb_reader at;                       /* `failed` is set if the message is malformed */
    uint64_t commit_seq, next_seq, cluster_id; /* 0 until all records have been decoded */
    uint64_t consumer_as_of_seq, truncated_before_us, log_id; /* likewise */
    uint64_t omitted_before_offset;                           /* likewise */
    bool has_extras, is_not_compacted;                        /* likewise */
};
/* The fields of a decoded record that replog_entry lacks. Absent ones are zero. */
struct read_details {
    bool has_offset;
    uint8_t flags; /* enum extra_flag */
    uint32_t n_headers;
    uint64_t offset, ttl_ms;
    int64_t time_ms;
    struct slice headers; /* for read_next_header; points into the message */
};
/* Takes the first header from a copy of those `headers`. Returns false at their end. */
bool read_next_header(struct slice *headers, struct record_header *header);

struct read_record {
    struct read_details details;
    replog_entry entry;       /* points into the message; `members` is NULL */
    replog_consumer consumer; /* of a CONSUMER record: target of entry.consumer */
    struct pb_reader members; /* of a CONFIG record: for read_decode_member */
};
struct read_member {
    uint64_t id, incarnation;
    struct slice address;
    bool learner;
};
/* Decodes the next record. Returns false at the end of the message, or if it is malformed. */
bool read_decode_record(struct read_reply *reply, struct read_record *record);
/* Decodes the next member of a CONFIG record. Returns false after the last one. Also returns false
 * if a member is malformed; record->members.failed is then set. */
bool read_decode_member(struct read_record *record, struct read_member *member);

#endif
