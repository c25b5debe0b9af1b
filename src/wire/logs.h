/* logs.h: the messages that create, change, delete and list named logs (proto/replog.proto). The
 * name of the log is added and found with request.h.
 *
 * Decoders accept any bytes and return false if the message is malformed. */
#ifndef WIRE_LOGS_H
#define WIRE_LOGS_H

#include "base/protobuf.h"
#include "record/log_record.h"
#include "replog/client.h"

struct timer_figures {
    uint64_t n, bytes;
    uint64_t late_ms; /* for how long the first timer has been due */
};
enum { TIMERS_LATE_MS = 1000 }; /* less lateness is normal */
struct listed_log {
    replog_log_info info;
    struct timer_figures timers;
    uint64_t topic[TOPIC_SETTINGS];
    uint64_t unstable_records; /* from the first record of an open transaction to the end */
    uint32_t max_value_bytes;
};
/* Returns the name of a value of TOPIC_COMPRESSION for users, such as "none"; or "unknown". */
const char *log_compression_name(uint64_t compression);

/* ---- CreateLog, SetLog, DeleteLog: the requests become LOG records, whose `change` selects the
 * method. `force` is that of DeleteLog. */

void change_log_encode_request(struct buffer *out, const struct log_record *record, bool force);
/* Leaves record->given in the message. */
bool change_log_decode_request(const uint8_t *bytes, size_t size_bytes, enum log_change change,
                               struct log_record *record, bool *force);
/* Returns INVALID_ARGUMENT if the first offset of a CREATE, its mark.records, is too high, its
 * settings are not those of a topic, or the compression is unknown. */
replog_status change_log_check(const struct log_record *record, replog_error *err);
/* Encodes the reply to CreateLog or SetLog. */
void change_log_encode_reply(struct buffer *out, const struct listed_log *log, bool is_created);
bool change_log_decode_reply(const uint8_t *bytes, size_t size_bytes, struct listed_log *log,
                             bool *is_created);

/* ---- ExportKept and ImportKept. Each of their messages has some fields of a LOG_IMPORT, whose
 * mark.bytes stands for max_bytes. */

enum { KEPT_PAGE_BYTES = 2 << 20 }; /* the default and the limit of max_bytes */
void kept_encode_message(struct buffer *out, const struct log_record *record);
/* Decodes any of them. `kept` points into the message, and is not checked. */
bool kept_decode_message(struct slice message, struct log_record *record);

/* ---- PreviewSetLog, with the request of SetLog */

struct log_preview {
    struct listed_log log;
    uint64_t records, bytes, upto_seq, held_records;
};
void log_preview_encode(struct buffer *out, const struct log_preview *preview);
bool log_preview_decode(const uint8_t *bytes, size_t size_bytes, struct log_preview *preview);

/* ---- ListLogs */

enum { LIST_LOGS_MAX = 1000 }; /* in one reply */
struct list_logs_request {
    char prefix[REPLOG_MAX_NAME_BYTES + 1],
        after[REPLOG_MAX_NAME_BYTES + 1]; /* empty, or valid names */
    uint32_t limit;
};
void list_logs_encode_request(struct buffer *out, const struct list_logs_request *request);
bool list_logs_decode_request(const uint8_t *bytes, size_t size_bytes,
                              struct list_logs_request *request);

/* Encodes one log of a reply. list_logs_encode_end follows the last one. */
void list_logs_encode(struct buffer *out, const struct listed_log *log);
void list_logs_encode_end(struct buffer *out, bool has_more, struct slice given);
/* Returns the given settings in a reply, unchecked. */
struct slice list_logs_given(struct slice reply);
/* Finds the next log of a reply, from `at` on, which begins with pb_read. Returns false at the end,
 * or if the reply is malformed; at->failed is then set. Sets *has_more when it passes that
 * field. */
bool list_logs_decode(struct pb_reader *at, struct listed_log *log, bool *has_more);

#endif
