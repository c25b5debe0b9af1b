/* work.h: the messages about jobs (proto/replog.proto): Work, ListJobs, RetryJobs and SkipJob. The
 * caller adds the name of the log to a request (request.h).
 *
 * Decoders accept any bytes, and return false or INVALID_ARGUMENT if the message is malformed.
 * Slices and entries point into the message. */
#ifndef WIRE_WORK_H
#define WIRE_WORK_H

#include "base/protobuf.h"
#include "record/work_record.h"
#include "replog/client.h"
#include "wire/read.h"

enum {
    WORK_MAX_LEASES = 1024,
    WORK_MAX_TAKE = 256,
    WORK_MAX_WAIT_MS = 60000,
    WORK_MIN_BYTES_PER_MS = 32, /* a reply that travels at this rate arrives in time */
    LIST_JOBS_MAX = 1000
};

/* ---- Work */

enum lease_use { LEASE_DONE, LEASE_RELEASE, LEASE_RENEW, LEASE_UNUSED };
struct work_lease {
    uint64_t seq, token;
    enum lease_use use;
    bool is_lost, has_ended; /* results: `lost` of the reply has it, and its `finished` */
    /* Of LEASE_RELEASE; see Lease */
    bool is_interrupted, no_retry;
    uint32_t delay_ms;
    struct slice reason; /* encoded and decoded, it is UTF-8 within its limit, without NUL */
};

struct work_ask {
    char consumer[REPLOG_MAX_NAME_BYTES + 1];
    char worker[REPLOG_MAX_WORKER_BYTES + 1]; /* empty: it has no name */
    uint32_t take, wait_ms;
    uint64_t cluster_id; /* 0: no check */
    uint32_t n_leases;
    size_t reason_bytes; /* of all leases; set by the decoder */
};
void work_encode_request(struct buffer *out, const struct work_ask *ask,
                         const struct work_lease *leases);
/* Decodes a request, and checks its limits. Stores its leases unless `leases` is NULL. */
replog_status work_decode_request(const uint8_t *bytes, size_t size_bytes, struct work_ask *ask,
                                  struct work_lease *leases, replog_error *err);
/* Returns true if a request has wait_ms. */
bool work_may_wait(struct slice request);

/* Appends a part of a reply. The parts may have any order. `more` is NULL in the default log. */
void work_encode_job(struct buffer *out, const replog_record *record, const struct read_more *more,
                     uint64_t time_us, uint32_t attempt, uint64_t token);
void work_encode_lost(struct buffer *out, const struct work_lease *lease);
void work_encode_end(struct buffer *out, uint32_t lease_ms, uint64_t cluster_id);
void work_encode_throttled(struct buffer *out);

/* A WorkReply that is being decoded; begin with {.at = pb_read(bytes, size_bytes)}. */
struct work_reply {
    struct pb_reader at; /* `failed` is set if the message is malformed */
    uint32_t lease_ms;   /* complete after the last part, like the next two */
    uint64_t cluster_id;
    bool is_throttled;
    struct read_details details; /* of the last job */
};
enum work_part { WORK_PART_END, WORK_PART_JOB, WORK_PART_LOST };
/* Decodes the next job into *job, or the next lost lease into *lost. */
enum work_part work_decode_part(struct work_reply *reply, replog_job *job, struct work_lease *lost);

/* ---- ListJobs, RetryJobs and SkipJob. Their requests have the same fields. */

struct jobs_ask {
    char consumer[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t seq;   /* ListJobs: from_seq */
    bool is_parked; /* SkipJob */
};
void jobs_encode_request(struct buffer *out, const struct jobs_ask *ask);
bool jobs_decode_request(const uint8_t *bytes, size_t size_bytes, struct jobs_ask *ask);

/* Encodes a reply of ListJobs from encoded jobs (job_state_next), up to the first JOB_SKIPPED. A
 * job beyond LIST_JOBS_MAX only supplies next_seq. */
void list_jobs_encode_reply(struct buffer *out, struct slice jobs);
/* Adds waiting_seq, and those of the encoded jobs that are JOB_SKIPPED. */
void list_jobs_encode_waiting(struct buffer *out, uint64_t waiting_seq, struct slice jobs);
void list_jobs_encode_marks(struct buffer *out, uint64_t retried_seq, unsigned changed_settings);
struct waiting_jobs {
    uint64_t seq; /* 0: the reply lacks it */
    uint64_t retried_seq, changed_settings;
    uint32_t n_skipped;
    uint64_t skipped[REPLOG_MAX_SKIPPED_JOBS];
};
bool list_jobs_decode_waiting(const uint8_t *bytes, size_t size_bytes,
                              struct waiting_jobs *waiting);
/* The fields of JobInfo that replog_job_info lacks. */
struct job_details {
    char worker[REPLOG_MAX_WORKER_BYTES + 1], reason[REPLOG_MAX_REASON_BYTES + 1];
    uint64_t due_us, leased_us;
};
/* Finds the next job of a reply, from `at` on, which begins with pb_read. Returns false at the end,
 * or if the reply is malformed; at->failed is then set. Sets *next_seq when it passes that
 * field. */
bool list_jobs_decode(struct pb_reader *at, replog_job_info *job, struct job_details *details,
                      uint64_t *next_seq);

/* Encodes and decodes the reply of RetryJobs, and also that of SkipJob. */
void retry_jobs_encode_reply(struct buffer *out, uint64_t n_retried);
bool retry_jobs_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *n_retried);

/* ---- RetryDeadLetters */

struct letters_ask {
    char consumer[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t from_seq, to_seq;
    bool is_again;
    char earlier_log[REPLOG_MAX_NAME_BYTES + 1]; /* only in a reply */
};
void letters_encode_request(struct buffer *out, const struct letters_ask *ask);
bool letters_decode_request(const uint8_t *bytes, size_t size_bytes, struct letters_ask *ask);
/* Encodes and decodes a reply. `next` has the range for the next call. */
void letters_encode_reply(struct buffer *out, uint64_t n_retried, const struct letters_ask *next);
bool letters_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *n_retried,
                          struct letters_ask *next);

#endif
