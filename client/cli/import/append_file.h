/* append_file.h: turns the input of `replog append --file` into batches. Does no I/O.
 * docs/use/shell.md describes the formats. Lines are numbered from 1. After an error, whose text
 * names the line, only append_file_free may be called. All lines before a refused one have been
 * sent by then, except those of its atomic batch. */
#ifndef CLIENT_CLI_IMPORT_APPEND_FILE_H
#define CLIENT_CLI_IMPORT_APPEND_FILE_H

#include "base/parsers/text_file.h"
#include "client/cli/import/append_doubts.h"
#include "client/cli/import/append_frames.h"
#include "client/cli/import/append_json.h"
#include "client/cli/import/append_order.h"

/* Holds the largest record, even if JSON needs six bytes for each of its bytes. */
enum { APPEND_MAX_LINE_BYTES = 7 << 20, APPEND_MAX_LARGE_LINE_BYTES = 61 << 20 };

enum append_format { APPEND_TSV, APPEND_JSON, APPEND_BYTES };

struct line_record {
    struct slice key;
    const struct slice *value; /* NULL: a DELETE */
    const replog_extras *extras;
    uint64_t partition; /* in the exported topic, or APPEND_NO_PARTITION; for a placer only */
};

/* Chooses the log of each record, for a topic. Batches then have no meaning for the user: any limit
 * ends one, and only one is in flight. */
struct placer {
    /* Checks a record, and gives it extras that name its log, and last until the next call. Sets
     * its partition to the chosen one. INVALID_ARGUMENT: the record is refused. */
    replog_status (*place)(struct placer *self, struct line_record *r, replog_error *err);
    uint64_t n_partitions; /* `place` sets it */
    uint64_t max_parts;    /* likewise: the number of partitions that a batch may have */
    bool keeps_partitions; /* each record stays in the partition of its line */
    bool checks_moves;     /* a key whose hash chooses another partition is refused */
    bool drops_times;      /* `place` sets it if the topic replaces the times of records */
};

struct append_file {
    enum append_format format;
    uint64_t batch_records, skip_lines;
    bool skips_blank; /* also APPEND_BYTES skips empty lines, which keep their numbers */
    /* A limit does not split a batch. A line that names its log sets this field, because its batch
     * may be a transaction. */
    bool whole_batches;
    struct append_defaults defaults;
    struct placer *placer; /* may be NULL */
    void *user;
    /* Receives a batch, which is cleared after the call. `single`: it needs no COMMIT record.
     * Returns false to stop, which makes the calling function return CANCELLED. */
    bool (*send)(void *user, const replog_batch *batch, bool single, uint64_t last_line);
    /* Waits for the outcome of all batches, and returns like `send`. It follows a batch that the
     * cluster may reject while it accepts the next ones, which would leave a gap. May be NULL. */
    bool (*await)(void *user);
    /* Returns true if a named log takes large values. May be NULL. */
    bool (*takes_large)(void *user, const char *log);
    bool has_format; /* the user has chosen it, which confirms doubtful lines of APPEND_TSV */

    /* The caller sets these fields to zero. */
    uint64_t lines;           /* complete lines so far */
    uint64_t open_lines;      /* those of them that are in `text`, as a part of a JSON object */
    uint64_t split_records;   /* of the current batch_records, those that were sent at a limit */
    uint64_t batch_last_line; /* of `batch` */
    /* After an error: the --skip that omits only the refused line; 0: there is none. */
    uint64_t omitting_skip;
    bool in_exported_batch, in_scan;
    bool has_reversed_key; /* the order of a key is the cause of the error */
    bool is_about_table;   /* the error is not that of one line: omitting_skip omits a title */
    bool has_scan;         /* the input has a line of a scan */
    bool has_wrong_skip;   /* skip_lines is the cause of the error */
    bool in_skipped_batch; /* the last "ends_batch" of the skipped lines is false */
    bool is_skip_unclear;  /* a later skipped line is malformed, or lacks that field */
    bool may_be_rejected;  /* `batch` has a condition, or the first record or TTL of a log */
    bool is_large;         /* `batch` has the large limits */
    bool has_long_lines;   /* their limit is APPEND_MAX_LARGE_LINE_BYTES */
    bool has_conditions;   /* in `batch` */
    bool has_timers;       /* of single lines, which do not enter the log together anyway */
    void *logs;            /* the names that lines have used, for tsearch */
    size_t n_logs;
    char dumped_log[REPLOG_MAX_NAME_BYTES + 1]; /* the first one of the lines */
    struct table_shape shape;
    struct slice ahead; /* the input after the current line, as far as it has arrived */
    replog_batch *batch;
    uint64_t n_parts; /* with a placer: the partitions in `batch` */
    bool has_partition[REPLOG_MAX_LOGS];
    struct buffer text; /* the incomplete line */
    struct append_line parsed;
    struct key_order order;
    struct frames frames;
    struct text_decoder decoder;
    struct buffer decoded; /* the text of the last read */
};

/* Processes the next bytes of the input, and sends all batches that they complete. */
replog_status append_file_feed(struct append_file *f, struct slice bytes, replog_error *err);
/* Returns true if there is a partial batch that may be sent: one that is not an exported batch. */
bool append_file_can_flush(const struct append_file *f);
/* Returns true if records were read, but not sent. */
bool append_file_has_unsent(const struct append_file *f);
/* Sends the partial batch if append_file_can_flush. */
replog_status append_file_flush(struct append_file *f, replog_error *err);
/* Processes the end of the input. INVALID_ARGUMENT: it is cut off, or shorter than skip_lines. */
replog_status append_file_end(struct append_file *f, replog_error *err);
void append_file_free(struct append_file *f);

#endif
