/* consumer.h: the messages about consumers and named sessions (proto/replog.proto).
 *
 * Decoders accept any bytes and return false if the message is malformed. Slices point into the
 * message. */
#ifndef WIRE_CONSUMER_H
#define WIRE_CONSUMER_H

#include "base/protobuf.h"
#include "replog/client.h"
#include "record/control_record.h"

/* Text of the error after name_is_valid has returned false. */
#define CONSUMER_OWN_LETTERS                                                                       \
    "the dead-letter log is the consumer's own log, where its jobs would run again: name another log"
#define NAME_RULES          "a name has 1 to 128 characters: letters, digits, and .-_:/@+=#"
#define DEAD_LETTER_INVALID "invalid name of the dead-letter log: " NAME_RULES
#define BACKOFF_TOO_LONG    "the backoff has %zu delays, limit %u: omit some. The last one repeats"

/* ---- Consumer */

/* Checks a setting, or one delay of a backoff. INVALID_ARGUMENT: it is beyond its limits. */
replog_status consumer_check_number(enum job_setting setting, uint64_t n, replog_error *err);
/* Copies the fields that a consumer of the log has. Its `lost` also depends on the log. */
void consumer_from_record(const struct consumer *consumer, replog_consumer *out);
/* Does the same, with its settings as a shared consumer. */
void consumer_describe(const struct consumer *consumer, replog_consumer *out);
/* Appends a consumer as the field with this number. */
void consumer_encode(struct buffer *out, uint32_t number, const replog_consumer *consumer);
bool consumer_decode(const struct pb_field *field, replog_consumer *consumer);

/* ---- CreateConsumer, SetConsumer, CommitPosition, DeleteConsumer: the requests become CONSUMER
 * records. Each decoder also returns false if the name is not valid. */

void create_consumer_encode_request(struct buffer *out, const replog_consumer *consumer,
                                    const struct job_policy *policy);
bool create_consumer_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record);
/* Checks the settings of a decoded request. INVALID_ARGUMENT: they contradict each other, or are
 * beyond a limit. */
replog_status create_consumer_check(const struct consumer *consumer, replog_error *err);
/* Encodes the name, and the settings in policy.changed. */
void set_consumer_encode_request(struct buffer *out, const struct consumer *consumer);
/* Decodes a request for CONSUMER_CREATE or CONSUMER_SET, and makes all checks, also those that
 * concern its log. Returns INVALID_ARGUMENT if one fails. */
replog_status consumer_decode_settings(enum consumer_change change, struct slice request,
                                       struct consumer_record *record, replog_error *err);
/* Where a position comes from. 0: unknown. */
struct position_origin {
    uint64_t cluster_id;
    uint64_t as_of_seq; /* at which its reader has looked the consumer up */
};
void commit_position_encode_request(struct buffer *out, const char *name, uint64_t next_seq,
                                    bool seek, struct position_origin origin);
bool commit_position_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record, struct position_origin *origin);
void delete_consumer_encode_request(struct buffer *out, const char *name);
bool delete_consumer_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record);
/* Encodes the reply to CreateConsumer, SetConsumer or CommitPosition. */
void consumer_encode_reply(struct buffer *out, const replog_consumer *consumer,
                           const struct job_policy *policy);
bool consumer_decode_reply(const uint8_t *bytes, size_t size_bytes, replog_consumer *consumer,
                           struct job_policy *policy);

/* ---- The fields for a seek or a deletion in two calls. The encoders add to a message. */

/* Adds prepared_seq, or `prepare` if that is 0. */
void prepared_encode_request(struct buffer *out, uint64_t prepared_seq);
void prepared_decode_request(struct slice request, bool *prepares, uint64_t *prepared_seq);
void prepared_encode_reply(struct buffer *out, uint64_t prepared_seq);
/* Returns prepared_seq; 0: the change is complete. */
uint64_t prepared_decode_reply(struct slice reply);

/* ---- ListConsumers. A reply is encoded one consumer after the other. */

/* The figures of a shared consumer that replog_consumer lacks. */
struct listed_jobs {
    uint64_t n_dead_letters, id;
};
void list_consumers_encode(struct buffer *out, const replog_consumer *consumer,
                           const struct job_policy *policy, struct listed_jobs listed);
/* Finds the next consumer of a reply, from `at` on, which begins with pb_read. Returns false at the
 * end, or if the reply is malformed; at->failed is then set. */
bool list_consumers_decode(struct pb_reader *at, replog_consumer *consumer,
                           struct job_policy *policy, struct listed_jobs *listed);

/* ---- Sessions with a name */

void open_session_encode_request(struct buffer *out, const char *name); /* NULL: none */
bool open_session_decode_request(const uint8_t *bytes, size_t size_bytes, struct slice *name);

struct close_session_request {
    uint64_t session; /* 0: the one with the name */
    struct slice name;
};
void close_session_encode_request(struct buffer *out, const struct close_session_request *request);
bool close_session_decode_request(const uint8_t *bytes, size_t size_bytes,
                                  struct close_session_request *request);

/* Encodes one session of a reply, as for ListConsumers. */
void list_sessions_encode(struct buffer *out, const replog_session *session);
bool list_sessions_decode(struct pb_reader *at, replog_session *session);

#endif
