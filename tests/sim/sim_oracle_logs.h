/* sim_oracle_logs.h: the part of the oracle that checks named logs.
 *
 * It has a model of every log that has ever existed, and of the part of the default log that CARRY
 * records have moved into the stores. The models follow from the committed blocks alone. An answer
 * is right if a log that had this name during the call explains it.
 *
 * `log` is the number of a name, from 1 to SIM_N_LOGS; 0 means the default log. `floor` is the seq
 * up to which a call must see everything; 0 for one that is stale or local. */
#ifndef SIM_ORACLE_LOGS_H
#define SIM_ORACLE_LOGS_H

#include "base/hash.h"
#include "sim_oracle.h"
#include "wire/unary.h"

enum { SIM_N_LOGS = 3, SIM_LOG_CONSUMERS = 2 };
enum { SIM_GROUP_LOG = SIM_N_LOGS + 1 }; /* has Kafka's groups. No client names it */
/* A further consumer of each log, which is usually shared (sim_oracle_jobs.h). */
enum { SIM_SHARED = SIM_LOG_CONSUMERS + 1 };
#define SIM_SHARED_NAME "jobs"
/* A retention time that is much longer than any run, even for a clock that is fast. */
enum { SIM_LONG_RETENTION_MS = 3600 * 1000 };

const char *sim_log_name(unsigned log);
const char *sim_log_consumer_name(unsigned consumer); /* from 1 to SIM_SHARED */

/* ---- The committed state (sim_oracle_logs.c) */

struct sim_log {
    uint64_t id;         /* 0: it does not exist */
    uint64_t earlier_id; /* of the last deleted log with this name; 0: there was none */
    uint64_t data_seq;   /* of its last PUT or DELETE */
    uint64_t next_offset;
    bool no_kv, compacts;
    uint64_t first_offset;
};
struct sim_log sim_oracle_log(struct sim *sim, unsigned log);
/* Returns the seq with which a condition holds now. `key` may be SIM_ANY_KEY. */
uint64_t sim_oracle_log_write(struct sim *sim, unsigned log, unsigned key);
/* Returns the last seq of the default log up to `seq`; `seq` itself if that is not known yet. */
uint64_t sim_oracle_default_seq(struct sim *sim, uint64_t seq);
/* Returns the size of the blocks of named logs after `seq`. */
uint64_t sim_oracle_named_bytes(struct sim *sim, uint64_t seq);
/* Returns the name of a log that still has records which should go, or NULL. Assumes that all
 * records are older than a short retain_ms. */
const char *sim_oracle_untrimmed_log(struct sim *sim);

/* The questions of sim_watch, which also works without the oracle. */
struct sim_logs_model {
    /* Returns the sum of sim_entry_hash over the keys, blocks, jobs and timers of a store. */
    uint64_t (*content)(struct sim *sim);
    /* Returns the last seq that the last block has dropped from a named log; 0: none. */
    uint64_t (*just_dropped)(struct sim *sim);
    /* Returns the seq up to which all stores must be durable before a WAL is trimmed. */
    uint64_t (*needed_seq)(struct sim *sim, uint64_t base_seq);
};
extern const struct sim_logs_model sim_oracle_logs_model;

/* Hashes an entry of a store. A block counts with its hash as the value. Its seq is its first
 * offset, or 0 in the default log. */
static inline uint64_t sim_entry_hash(struct slice key, uint64_t seq, struct slice value) {
    uint64_t parts[3] = {hash64(key.data, key.size_bytes), seq,
                         hash64(value.data, value.size_bytes)};
    return hash64(parts, sizeof parts);
}

/* Hashes the transactions in the state of a log. */
static inline uint64_t sim_txns_hash(uint64_t id, const struct log_txns *txns) {
    return txns->owed_seq ? hash64(txns, sizeof *txns) ^ id : 0;
}

/* Adds the next header of a record to the hash of its extras. */
static inline uint64_t sim_header_hash(uint64_t hash, struct record_header h) {
    return sim_entry_hash(h.name, hash + h.is_null, h.value);
}
/* Returns 0 for a record without extras. */
static inline uint64_t sim_extras_hash(struct extras e) {
    uint64_t parts[3] = {e.flags, (uint64_t)e.time_ms, e.ttl_ms};
    uint64_t hash = e.flags ? hash64(parts, sizeof parts) : 0;
    for (struct record_header h; extras_next_header(&e.headers, &h);)
        hash = sim_header_hash(hash, h);
    return hash;
}
/* The fields of a received record that replog_entry lacks. */
struct sim_details {
    bool has_offset;
    uint64_t offset, extras_hash;
};

/* ---- Requests. Call these before the request is sent. */

void sim_oracle_create_asked(struct sim *sim); /* also for the archive */
void sim_oracle_delete_asked(struct sim *sim, uint64_t id, bool is_forced);

/* ---- Answers (sim_oracle_logs_read.c) */

/* Checks a reply of AppendStream with a failed condition, no_log or no_kv. Precedes
 * sim_oracle_append_answered. */
void sim_oracle_append_declined(struct sim *sim, uint32_t append, uint32_t condition,
                                uint64_t actual_seq);
/* Checks an error of any call that may report a missing log, or one without keys. Returns true if
 * it is one of these. */
bool sim_oracle_log_error(struct sim *sim, unsigned log, uint64_t floor, replog_status status,
                          const char *text);
/* Checks a description from CreateLog, SetLog or ListLogs. NULL: the list does not have the log. */
void sim_oracle_log_described(struct sim *sim, unsigned log, uint64_t floor,
                              const replog_log_info *info);
/* Checks the first offset of a log that a request has created. */
void sim_oracle_log_created(struct sim *sim, uint64_t id, uint64_t first_offset);
void sim_oracle_log_get(struct sim *sim, unsigned log, const struct sim_get *get);
enum { SIM_MOST_KEYS = 8 };
/* One call of GetMany. */
struct sim_get_many {
    unsigned log, n, keys[SIM_MOST_KEYS];
    uint64_t floor, as_of_seq, seqs[SIM_MOST_KEYS], expires_us[SIM_MOST_KEYS];
    struct slice values[SIM_MOST_KEYS];
};
void sim_oracle_log_get_many(struct sim *sim, const struct sim_get_many *get);
/* Checks a complete scan of all keys. */
void sim_oracle_log_scan(struct sim *sim, unsigned log, uint64_t floor, uint64_t as_of_seq,
                         const struct get_reply *pairs, size_t n);

/* One call of Read. */
struct sim_log_read {
    unsigned log, consumer; /* consumer 0: none */
    uint64_t floor, from, to;
    bool follow, markers, by_offset;
    uint64_t from_offset;
    const replog_entry *entries;
    const struct sim_details *details; /* of each entry */
    size_t n;
    uint64_t next_seq;  /* of the last reply; 0: there was none */
    uint64_t as_of_seq; /* of the consumer's position */
    replog_status status;
    bool omits_kept;
    uint64_t kept_number; /* of the cause `truncated` */
};
void sim_oracle_log_read(struct sim *sim, const struct sim_log_read *read);

#endif
