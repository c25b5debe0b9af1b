/* archive_record.h: encodes and decodes the values of ARCHIVE records. Their blocks have BLOCK_LOG,
 * with the name of the log for ADD and REWRITE, and an empty name otherwise.
 *
 * A value has enum archive_change (1), the fields of that change in the order of their struct, and
 * then its items. All fields have 8 bytes, and are little-endian. An open_id other than 0
 * precedes the fields, and sets the highest bit of the change. */
#ifndef RECORD_ARCHIVE_RECORD_H
#define RECORD_ARCHIVE_RECORD_H

#include "record/log_record.h"

/* An object with old blocks of one log. Its id is the seq of its PLAN, so no two have one name. */
struct archive_object {
    uint64_t id, hash;
};

/* The smallest part of such an object that is read or trimmed: some whole blocks. */
struct archive_piece {
    uint64_t first_seq, last_seq; /* it has all blocks of its log in this range */
    uint64_t last_us, hash;       /* the timestamp of its last block; the hash of its bytes */
    struct log_mark part;         /* that its blocks add */
};

/* Extends a piece by a block, except for its first_seq and its hash. */
void archive_piece_add(struct archive_piece *piece, const struct block_header *h);

/* The range of a log that an object has. */
struct archive_range {
    struct archive_object object;
    uint64_t log_id, first_seq, last_seq;
};

/* Eight bytes within an object. A member that can read them shares the archive with its writer. */
struct archive_sample {
    bool is_probe;                /* otherwise the object has old blocks */
    struct archive_object object; /* id 0: there is no sample */
    uint64_t offset, value;
};

enum archive_change {
    ARCHIVE_ENABLE = 1, /* all members have read the marker. Also changes keep_ms */
    ARCHIVE_PLAN = 2,   /* an object will be written. It is garbage unless ADD follows */
    ARCHIVE_ADD =
        3, /* the object of the first open PLAN was read back, and replaces local blocks */
    ARCHIVE_RETIRE = 4,  /* the logs no longer have these objects. Backups may still need them */
    ARCHIVE_FORGET = 5,  /* retired objects were deleted */
    ARCHIVE_ADOPTED = 6, /* the objects of earlier clusters were copied */
    ARCHIVE_CHECKED = 7, /* the leader has read all objects, or has met a fault */
    ARCHIVE_REWRITE = 8, /* like ADD, but it replaces the first object of a log */
    ARCHIVE_LAST_CHANGE = ARCHIVE_REWRITE
};

enum { ARCHIVE_MAX_ITEMS = 32, ARCHIVE_MAX_PLANS = 5 /* that a leader keeps open */ };

struct archive_record {
    enum archive_change change;
    /* A PLAN, ADD or REWRITE closes all earlier PLANs, except those from this id on; 0: all. A PLAN
     * names the first open one, and the others name their successor. */
    uint64_t open_id;
    union {
        struct {
            uint64_t cluster_id, marker, keep_ms;
        } enable;
        struct {
            uint64_t hash, upto_seq; /* of the object, and the end of its blocks */
        } plan;
        struct {
            struct archive_object object; /* all zero if there are no pieces */
            uint64_t log_id, after_seq, upto_seq;
            /* 1: the blocks are of the default log, and only in the WAL. The record then also has
             * the effect of a CARRY with the data_seq of `before`, and may have no pieces. */
            uint64_t is_from_wal;
            struct log_mark before;
            /* Only in a REWRITE. This object also ends at upto_seq. Each of its pieces that ends
             * after after_seq ends where a new piece does. */
            struct {
                struct archive_object object;
                uint64_t first_seq;
            } replaced;
        } add;
        struct {
            uint64_t n_faults;
        } checked;
        uint64_t fields[12];
    };
    size_t n; /* of the items */
    union {
        struct archive_piece pieces[ARCHIVE_MAX_ITEMS];
        struct archive_range retired[ARCHIVE_MAX_ITEMS];
        struct archive_object forgotten[ARCHIVE_MAX_ITEMS];
        uint64_t item_fields[ARCHIVE_MAX_ITEMS * sizeof(struct archive_piece) / 8];
    };
};

void archive_record_encode(const struct archive_record *record, struct buffer *out);
/* Returns DATA_LOSS if the value is malformed, or has pieces that are out of order. */
replog_status archive_record_decode(struct slice value, struct archive_record *record,
                                    replog_error *err);
/* Returns a word such as "enable". */
const char *archive_change_name(enum archive_change change);

#endif
