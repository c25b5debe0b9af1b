/* copy_state.h: the state of `replog log copy`, and the errors that its steps share. */
#ifndef CLIENT_CLI_COPY_COPY_STATE_H
#define CLIENT_CLI_COPY_COPY_STATE_H

#include "base/clock.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/partition.h"
#include "client/cli/copy/copy_table.h"
#include "client/cli/copy/copy_window.h"
#include "client/lib/logs.h"
#include "replog/records.h"

#define START_AGAIN "copy to another name, or delete the target log and begin again"
#define HOLDER      "copy" /* the consumer that only holds the source for a copy */
#define HOLD_SOURCE "A consumer '" HOLDER "' with --hold keeps the records of the source"

/* The number and the hash of a sequence of records or keys. */
struct digest {
    uint64_t count, hash;
    uint64_t timed_hash; /* in which the time of the append replaces a missing event time */
    uint64_t span;       /* the offsets from the start of the log to the end of the last record */
};

/* Returns true if the records are equal, or differ only by the event times that a copy adds. */
static inline bool digest_matches(const struct digest *a, const struct digest *b) {
    return a->hash == b->hash || a->timed_hash == b->timed_hash;
}
void digest_pair(struct digest *d, const replog_pair *p);
/* Adds a record without its TTL. */
void digest_record(struct digest *d, const replog_entry *e, const replog_extras *extras);
/* Adds the last record of a reader with its offset. Its log begins at the offset `start`. */
void digest_entry(struct digest *d, const replog_reader *reader, const replog_entry *e,
                  uint64_t start);

/* The offsets between which records for later have other places in the copy than in the source.
 * They count from the start of each log. Zeros: there are none. */
struct reordered {
    uint64_t begin, end;
};

enum { COPY_SMALL_THREADS = 32 }; /* share the window of one client */
enum { COPY_SLACK_US = 2000000 }; /* by which a deadline may differ without a warning */

struct laters {
    struct later *items;
    size_t n, capacity;
};

/* See copy_timers.h. */
struct copy_timers {
    struct copy_table keys;      /* those that a timer of either log concerns */
    struct laters original;      /* the source's records for later */
    size_t n_sorted;             /* the first of these, which were listed before as_of_seq */
    struct laters found;         /* those of the target that the source lacks */
    struct copy_table found_ids; /* counts those of the target */
    struct copy_table fired;     /* the hashes of records that the target's timers may append */
    uint32_t pass;               /* numbers the searches in `original` */
    uint64_t followed_seq;       /* `keys` has the source's TTLs up to here */
    uint64_t skew_us;            /* the target's time minus this machine's; may wrap around */
    uint64_t first_due_us;       /* of all timers that the target has had in this run; 0: none */
    uint64_t settled_us;         /* the target's timers up to this time have fired */
    bool had_timers;             /* the target, at the start of this run */
    bool has_common;             /* both logs had the same timer then */
    /* The results */
    uint64_t n_copied, n_cancelled, n_renewed;
    uint64_t drift_us; /* the largest difference between the expiries of a key */
};

struct copy {
    const char *name, *from, *from_log; /* from_log NULL: the default log */
    replog_client_options from_options;
    uint32_t timeout_ms;
    bool has_compression, omits_times, omits_consumers, omits_groups;
    bool is_inexact;       /* the copy may differ as --inexact describes */
    uint64_t compression;  /* for a new target, instead of that of the source */
    uint64_t n_partitions; /* of a topic that is copied whole, with its offsets; 0: a single log */
    bool is_marked;        /* the target topic has its TOPICS_COPY_MARK */
    bool is_small;         /* see copy_run_small */
    bool is_refused;       /* the target is not the beginning of a copy */
    replog_client *source, *target;
    replog_log_info original, found;         /* source and target at the start of this run */
    uint64_t topic[TOPIC_SETTINGS];          /* of the source */
    uint64_t found_topic[TOPIC_SETTINGS];    /* of the target */
    uint32_t value_bytes, found_value_bytes; /* the limits of the source and the target */
    uint64_t unstable_records; /* of `original`: an open transaction holds them back */
    uint64_t found_records;    /* the records of the source that the target had before this run */
    bool has_gaps;             /* this run has appended hidden records */
    struct partition partition, target_partition;
    bool imports;          /* the kept records of the source are copied */
    uint64_t kept_records; /* their number */
    uint64_t next_seq;     /* of the source's first record that is not copied yet */
    replog_error
        ungiven; /* why the target lacks the given settings of a topic; status 0: it has them */
    bool defers_limit;      /* the target gets its retain_bytes after the copy */
    replog_session session; /* as the last run has left it */
    uint64_t as_of_seq, old_keys, dropped_records;
    uint64_t size_bytes;   /* of the target when it was verified */
    uint64_t first_offset; /* of the target's first old key, or after its kept records */
    uint64_t counted_keys; /* the old keys that this run has left offsets for */
    struct copy_timers timers;
    bool is_aligned; /* the next three are from copy_align.h */
    uint64_t aligned_span;
    struct buffer skips;
    size_t skipped_bytes;   /* of `skips` */
    bool has_moved_records; /* timers of the target have changed their offsets */
    struct reordered reordered;
    replog_extras *extras;
    bool adds_times;                 /* to the records of `batch` */
    struct consumer_plan *consumers; /* see copy_consumers.h */
    size_t n_consumers;
    struct digest keys, records; /* of the source, so far */
    replog_batch *batch;
    struct window window;
    uint64_t appended_records; /* by this run */
    uint64_t next_check_ms;
    uint64_t timed_ms; /* when `batch` got its first TTL, which begins only with its append */
    struct progress progress;
    replog_error err;
};

/* Returns the offset of the first record that a log still has. */
static inline uint64_t start_of(const replog_log_info *log) {
    return log->appended_records - log->records;
}

static inline bool has_dropped(const replog_log_info *log) {
    return log->appended_bytes > log->bytes;
}

static inline bool has_kept_records(const struct copy *c) {
    return topic_has_kept(c->topic) && start_of(&c->original) > 0;
}

/* Returns the offset that the first record of the source has in the target. */
static inline uint64_t start_of_copy(const struct copy *c) {
    return c->first_offset + (c->imports ? 0 : max_u64(c->old_keys, c->counted_keys));
}

static inline bool has_same_offsets(const struct copy *c) {
    return c->from_log && start_of_copy(c) == start_of(&c->original) && !c->has_moved_records;
}

/* Returns the target's offset for a reader that has passed `span` offsets of the source. Among
 * reordered records, it goes back before them, because it could skip one there. */
static inline uint64_t position_in_copy(const struct copy *c, uint64_t span) {
    span = min_u64(span, c->records.span);
    bool goes_back = span > c->reordered.begin && span < c->reordered.end;
    return start_of_copy(c) + (goes_back ? c->reordered.begin : span);
}

/* Returns true if a log with these settings would drop records that consumers may still need. */
static inline bool exceeds(const struct copy *c, const replog_log_settings *settings) {
    return settings->retain_bytes && c->original.bytes > settings->retain_bytes;
}

/* Returns the number of the source's offsets that the target had before this run. */
static inline uint64_t found_span(const struct copy *c) {
    if (c->is_aligned) return c->aligned_span;
    return max_u64(c->found.appended_records, start_of_copy(c)) - start_of_copy(c);
}

/* Returns true if the target in the state `log` has got other records than those of this run. */
static inline bool has_further_records(const struct copy *c, const replog_log_info *log) {
    return log->appended_records != c->found.appended_records + c->appended_records;
}

/* Returns the time of the target's cluster. */
static inline uint64_t copy_now_us(const struct copy *c) {
    return clock_wall_us() + c->timers.skew_us;
}

/* Returns true if a timer of the target with that deadline may have fired; 0: there is no timer. */
static inline bool copy_is_due(const struct copy *c, uint64_t due_us) {
    return due_us && due_us <= copy_now_us(c) + COPY_SLACK_US;
}

/* Notes that the target has a timer. */
static inline void copy_expect_timer(struct copy *c, uint64_t due_us) {
    if (!c->timers.first_due_us || due_us < c->timers.first_due_us) c->timers.first_due_us = due_us;
}

/* Shows the progress of a step. `total` is 0 if it is unknown. */
void copy_show(struct copy *c, const char *step, uint64_t done, uint64_t total);
/* Adds the cluster and the next step to the error of a call, if that has failed. */
replog_status copy_explain(struct copy *c, const replog_client *client, replog_status status);
/* Does the same for the last call of a read or a scan. */
replog_status copy_explain_end(struct copy *c, const replog_client *client, replog_status status);
replog_status copy_refuse_target(struct copy *c, const char *reason);
/* Fails unless the copy may be inexact. `difference` completes "log NAME ...". */
replog_status copy_permit_difference(struct copy *c, const char *difference);
replog_status copy_report_writer(struct copy *c);
replog_status copy_too_many_timers(struct copy *c);
/* Returns a log in *info, whose id is 0 if it does not exist. Also sets `topic` and
 * unstable_records, or found_topic. */
replog_status copy_find_log(struct copy *c, replog_client *client, const char *name,
                            replog_log_info *info);
/* Does the same with a log that another call has returned. */
void copy_note_log(struct copy *c, bool is_source, const struct listed_log *log,
                   replog_log_info *info);

#endif
