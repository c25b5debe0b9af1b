/* append_file.h: turns the input of `replog append --file` into batches. Does no I/O.
 * docs/use/shell.md describes the formats. Lines are numbered from 1. After an error, whose text
 * names the line, only append_file_free may be called. */
#ifndef CLIENT_CLI_DATA_APPEND_FILE_H
#define CLIENT_CLI_DATA_APPEND_FILE_H

#include "client/cli/data/append_json.h"

/* Holds the largest record, even if JSON needs six bytes for each of its bytes. */
enum { APPEND_MAX_LINE_BYTES = 7 * 1024 * 1024 };

enum append_format { APPEND_TSV, APPEND_JSON, APPEND_BYTES };

struct append_file {
    enum append_format format;
    uint64_t batch_records, skip_lines;
    bool skips_blank; /* blank lines become no records, but keep their numbers */
    struct append_defaults defaults;
    void *user;
    /* Receives a batch, which is cleared after the call. `single`: it needs no COMMIT record.
     * Returns false to stop, which makes the calling function return CANCELLED. */
    bool (*send)(void *user, const replog_batch *batch, bool single, uint64_t last_line);
    /* Waits for the outcome of all batches, and returns like `send`. It follows a batch that the
     * cluster may reject while it accepts the next ones, which would leave a gap. May be NULL. */
    bool (*await)(void *user);
    /* Receives at most two warnings: advice on the format or on skip_lines, and the first
     * blank line of APPEND_TSV that becomes a record. May be NULL. */
    void (*warn)(const char *text);
    bool has_format; /* the user has chosen it: only compressed input causes advice */

    /* The caller sets these fields to zero. */
    uint64_t lines;           /* complete lines so far */
    uint64_t batch_last_line; /* of `batch` */
    bool in_exported_batch, in_scan;
    bool is_recognized;    /* no further advice is needed */
    bool has_blank;        /* a blank line has become a record */
    bool has_scan;         /* the input has a line of a scan */
    bool has_wrong_skip;   /* skip_lines is the cause of the error */
    bool in_skipped_batch; /* the last "ends_batch" of the skipped lines is false */
    bool is_skip_unclear;  /* a later skipped line is malformed, or lacks that field */
    bool may_be_rejected;  /* `batch` has a condition, or the first record or TTL of a log */
    bool names_logs;       /* a line has named its log: a batch may be a transaction */
    struct json_t *logs;   /* the names that lines have used; true: also with a TTL */
    replog_batch *batch;
    struct buffer text; /* the incomplete line */
    struct append_line parsed;
};

/* Processes the next bytes of the input, and sends all batches that they complete. */
replog_status append_file_feed(struct append_file *f, struct slice bytes, replog_error *err);
/* Returns true if there is a partial batch that may be sent: one that is not an exported batch. */
bool append_file_can_flush(const struct append_file *f);
/* Sends the partial batch if append_file_can_flush. */
replog_status append_file_flush(struct append_file *f, replog_error *err);
/* Processes the end of the input. INVALID_ARGUMENT: it is cut off, or shorter than skip_lines. */
replog_status append_file_end(struct append_file *f, replog_error *err);
void append_file_free(struct append_file *f);

#endif
