/* log_figures.h: the sizes, rates and lags of the named logs, for the page and the metrics. The run
 * loop chooses some logs, and a read worker counts their lags in the store. That worker also
 * sweeps over all logs, some at a time, to estimate their keys and to find late timers. Every
 * member does that with its own table, so it causes no traffic. */
#ifndef REPLICA_LOG_FIGURES_H
#define REPLICA_LOG_FIGURES_H

#include "replica/replica.h"
#include "state/tables/topic_faults.h"
#include "wire/logs.h"

enum { LOG_FIGURES_MAX = 32 };
enum { LOG_FIGURES_MANY = REPLOG_MAX_LOGS * 9 / 10 }; /* above this number, the health warns */

struct txn_figures {
    char name[256]; /* of its transactional id */
    uint64_t txn, age_ms, n_logs;
    uint64_t held_records; /* in all its logs, from its first record on */
    uint64_t log_id;       /* of the log with most of those; 0: none */
};

struct log_figures {
    /* Of all named logs. A log lags if one of its consumers has records to process. */
    uint64_t n_logs, n_lagging, n_lost_consumers, records, bytes, records_per_s, bytes_per_s;
    uint64_t all_key_bytes;
    struct timer_figures all_timers; /* the sums, and the highest lateness */
    struct log_group group; /* the largest one; only with more than LOG_FIGURES_MANY logs */
    struct topic_faults topic_faults;
    uint64_t carried_bytes; /* of the default log's blocks in the store */
    /* The logs with most lag, held bytes or lateness, the busiest and the largest ones, in equal
     * parts. Sorted by size with keys and timers, the largest first. */
    replog_log_info logs[LOG_FIGURES_MAX];
    uint64_t held_bytes[LOG_FIGURES_MAX]; /* by their consumers; only a leader knows them */
    uint64_t key_bytes[LOG_FIGURES_MAX];  /* estimates of the disk space */
    struct timer_figures timers[LOG_FIGURES_MAX];
    unsigned n;
    uint64_t n_txns;                          /* all open transactions */
    struct txn_figures txns[LOG_FIGURES_MAX]; /* the oldest first; unused ones are zeros */
};

/* Finds for how long the first timer of a log has been due at the cluster's time_us. May wait for
 * the disk. If a read fails, *late_ms is an upper bound. Reports damage to the replica instead of
 * returning it. */
replog_status log_figures_late_ms(struct replica *r, const struct log_state *log, uint64_t time_us,
                                  uint64_t *late_ms, replog_error *err);

struct log_meter;

/* Returns NULL if out of memory. */
struct log_meter *log_meter_new(struct replica *r);
/* Frees the meter, whose task must not be queued. Ignores NULL. */
void log_meter_free(struct log_meter *m);
/* Begins to renew the figures, unless they cannot have changed. Called within a turn. */
void log_meter_update(struct log_meter *m, const struct log_table *table,
                      const struct replica_view *view, uint64_t now_ms);
/* Copies the last figures. Thread-safe. */
void log_meter_read(struct log_meter *m, struct log_figures *out);

#endif
