/* consumer_table.h: the consumers of a log, and how far the log may be dropped with regard to
 * them. Only CONSUMER, WORK and CHECKPOINT records change the table. So it is the same
 * on every member after the same record.
 *
 * The default log may be dropped up to the lowest of three positions: the safe seq, the requested
 * end of truncation, and the last record before the first one that a consumer holds. A member trims
 * its log only up to there. So a leader that does not know a new consumer yet cannot drop that
 * consumer's records. For a named log, log_table.c passes the beginning of the log as the first two
 * positions.
 *
 * A replica has two tables, as for sessions (session.h): one as of the last committed record, and
 * one as of the last applied record, which is saved in the store.
 *
 * Not thread-safe. */
#ifndef STATE_TABLES_CONSUMER_TABLE_H
#define STATE_TABLES_CONSUMER_TABLE_H

#include "record/control_record.h"

/* The text of errors about a position of a shared consumer. Takes its name. */
#define CONSUMER_HAS_NO_POSITION                                                                   \
    "consumer %.128s is shared, and has jobs instead of a read position: use a worker, such as "   \
    "'replog work'"

/* Returns true if a CREATE of `wanted` accepts this existing consumer. */
bool consumer_is_shared_as(const struct consumer *c, const struct consumer *wanted);
/* Changes the settings of the shared consumer `c` to those that a SET record names in `wanted`. */
void consumer_change_settings(struct consumer *c, const struct consumer *wanted);

struct consumer_table;

/* Both return NULL if out of memory. */
struct consumer_table *consumer_table_new(void);
struct consumer_table *consumer_table_copy(const struct consumer_table *t);
void consumer_table_free(struct consumer_table *t);

enum consumer_verdict {
    CONSUMER_DONE,       /* also if nothing had to change */
    CONSUMER_UNKNOWN,    /* there is no such consumer */
    CONSUMER_IS_DROPPED, /* the log no longer has next_seq */
    CONSUMER_TOO_MANY,   /* there are REPLOG_MAX_NAMES */
    CONSUMER_LOGS_FULL,  /* the named logs have REPLOG_MAX_LOG_CONSUMERS; only from log_table.h */
    CONSUMER_NO_LOG,     /* its named log does not exist; only from log_table.h */
    CONSUMER_DIFFERS,    /* CREATE: it exists, and is shared in another way or not at all */
    CONSUMER_IS_SHARED,  /* MOVE: only its jobs move it */
    CONSUMER_NOT_SHARED, /* SET */
    CONSUMER_NO_MEMORY   /* the table is unchanged, and differs from that of other members */
};
/* Applies a CONSUMER record. Sets *result to the changed consumer; after DELETE, to the deleted
 * consumer. */
enum consumer_verdict consumer_table_apply(struct consumer_table *t,
                                           const struct consumer_record *record,
                                           struct consumer *result);
/* Applies a CHECKPOINT record. */
void consumer_table_checkpoint(struct consumer_table *t,
                               const struct checkpoint_record *checkpoint);
/* Adds a consumer from the store. Returns false if out of memory. */
bool consumer_table_load(struct consumer_table *t, const struct consumer *consumer);

/* Appends the form in the store: next_seq (8), the limits (8) and flags (1) of control_record.h,
 * placed_seq (8) unless it is 0, and the policy and the letters, each if it is set. */
void consumer_encode_stored(const struct consumer *consumer, struct buffer *out);
/* Decodes a consumer and adds it. DATA_LOSS: the entry is malformed. */
replog_status consumer_table_load_stored(struct consumer_table *t, struct slice name,
                                         struct slice value, replog_error *err);

/* Returns true if truncation up to `upto` has to wait for the consumer. */
static inline bool consumer_holds_below(const struct consumer *c, uint64_t upto) {
    return c->holds && !c->is_given_up && c->next_seq <= upto;
}
/* Returns the number of seqs that a consumer has to pass to reach the last PUT or DELETE. */
static inline uint64_t consumer_lag(const struct consumer *c, uint64_t last_data_seq) {
    return last_data_seq >= c->next_seq ? last_data_seq - c->next_seq + 1 : 0;
}
/* Returns the last seq up to which the log may be dropped. It never falls. */
uint64_t consumer_table_dropped_seq(const struct consumer_table *t);
/* Returns the seq before the lowest position of the consumers that hold the log; UINT64_MAX: no
 * consumer holds it. */
uint64_t consumer_table_limit(const struct consumer_table *t);

size_t consumer_table_count(const struct consumer_table *t);
/* Return the consumer with that index in the order of the names, or with that name; NULL: it does
 * not exist. The pointer is valid until the next change. */
const struct consumer *consumer_table_at(const struct consumer_table *t, size_t i);
const struct consumer *consumer_table_find(const struct consumer_table *t, const char *name);

#endif
