/* job_figures.h: the jobs of the shared consumers, for the page and the metrics. The run loop lists
 * the consumers, and a read worker counts their jobs in the store. Every member does that with its
 * own store, so it causes no traffic. */
#ifndef REPLICA_JOB_FIGURES_H
#define REPLICA_JOB_FIGURES_H

#include "replica/replica.h"

struct consumer_figures {
    uint64_t id, log_id; /* its placed_seq; 0 for the default log */
    char name[REPLOG_MAX_NAME_BYTES + 1], log[REPLOG_MAX_NAME_BYTES + 1];
    replog_job_counts jobs;
    replog_sharing sharing;
    uint64_t n_dead_letters;
    /* The open jobs that have failed before, and those that were too many to be checked. */
    uint64_t n_failing, n_unchecked;
    /* It opens no further jobs, because too many are open or parked. The limit of leased jobs does
     * not count here: the store does not have their number. */
    bool is_at_limit;
    bool is_paused;
};

struct job_figures {
    uint64_t n_consumers;   /* all shared ones */
    replog_job_counts jobs; /* their sums, and the highest age */
    /* First those at a limit, then those with most parked jobs, then those with the oldest job. */
    struct consumer_figures *consumers;
    size_t n;
};

/* Derives the totals, each is_at_limit and the order from the counts of the consumers. */
void job_figures_complete(struct job_figures *f);

/* Returns true if a page may have the consumer's name. Those of the default log are public. */
static inline bool consumer_figures_show_name(const struct consumer_figures *c, bool with_names) {
    return with_names || c->log_id == 0;
}

struct job_meter;

/* Returns NULL if out of memory. */
struct job_meter *job_meter_new(struct replica *r);
/* Frees the meter, whose task must not be queued. Ignores NULL. */
void job_meter_free(struct job_meter *m);
/* Begins to renew the figures, unless they cannot have changed. After a slow count it pauses, which
 * limits its share of a worker's time. Called within a turn. */
void job_meter_update(struct job_meter *m, const struct log_table *table,
                      const struct replica_view *view, uint64_t now_ms);
/* Copies the last figures, with up to `limit` consumers and the ages as of now. The caller frees
 * out->consumers. Returns false if out of memory; `out` then has only the totals. Thread-safe. */
bool job_meter_read(struct job_meter *m, size_t limit, struct job_figures *out);

#endif
