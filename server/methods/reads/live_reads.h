/* live_reads.h: serves the Read calls that have reached the end of their log. For each such log,
 * one task reads each new block, finds the key prefixes that its records have, and encodes them
 * once for all calls with the same prefix. So a commit costs nothing for the other calls.
 *
 * A call that needs anything else is handed back to its own task, which joins again later.
 * Thread-safe. live_join and live_leave wait while the task sends, so only read workers call
 * them. */
#ifndef SERVER_METHODS_READS_LIVE_READS_H
#define SERVER_METHODS_READS_LIVE_READS_H

#include "replica/read_source.h"
#include "server/methods/reads/read_outlet.h"

struct live_logs;
struct live;
struct live_group;

/* A call. From live_join until it has left, its outlet belongs to this module. */
struct live_reader {
    struct read_outlet out;
    bool asks_for_quiet;                             /* with the header replog-quiet */
    void (*handed_back)(struct live_reader *reader); /* it has left; must not block */
    struct live *live;                               /* of its log, from its first live_join on */
    struct live_group *_Atomic group;                /* NULL: it has not joined, or has left */
    struct live_reader *next, **at;                  /* in its group */
    struct live_reader *newer, *older;               /* in the order of their last replies */
    bool is_patient;                                 /* it asks for quiet, and has had a reply */
};

/* Returns NULL if out of memory. */
struct live_logs *live_new(struct server *s);
/* Frees memory. All readers must be forgotten, and the read workers must have no tasks. */
void live_free(struct live_logs *all);

/* Returns the seq up to which a call should read by itself before it joins; UINT64_MAX: any. */
uint64_t live_last_seq(const struct live_reader *reader);
/* Takes over a call that has sent all records of `log` up to live_last_seq, or all readable ones.
 * ABORTED: there are more by now. RESOURCE_EXHAUSTED: out of memory. */
replog_status live_join(struct live_logs *all, struct live_reader *reader,
                        const struct log_state *log);
/* Takes a call back after live_join, unless it has left already. */
void live_leave(struct live_reader *reader);
/* Releases the log of a call that ends. It must have left, if it has ever joined. */
void live_forget(struct live_reader *reader);
/* Returns the number of calls that have joined. */
uint64_t live_count(const struct live_logs *all);

/* Reports that more of the WAL is readable, or that the state of the member has changed. */
void live_wake(struct live_logs *all);
/* Reports that the store has changed or deleted a named log. */
void live_log_changed(struct live_logs *all, uint64_t id);
/* Has calls that received nothing for 2 s sent their position. Called about once a second. */
void live_idle(struct live_logs *all);

#endif
