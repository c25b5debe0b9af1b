/* live_reads.h: serves the Read calls that have reached the end of the default log. One task reads
 * each new block, finds the key prefixes that its records have, and encodes them once for all calls
 * with the same prefix. So a commit costs nothing for the other calls.
 *
 * A call that needs anything else is handed back to its own task, which joins again later.
 * Thread-safe. live_join and live_leave wait while the task sends, so only read workers call
 * them. */
#ifndef SERVER_METHODS_LIVE_READS_H
#define SERVER_METHODS_LIVE_READS_H

#include "server/methods/read_outlet.h"

struct live;
struct live_group;

/* A call. From live_join until it has left, its outlet belongs to this module. */
struct live_reader {
    struct read_outlet out;
    void (*handed_back)(struct live_reader *reader); /* it has left; must not block */
    struct live_group *_Atomic group;                /* NULL: it has not joined, or has left */
    struct live_reader *next, **at;                  /* in its group */
    struct live_reader *newer, *older;               /* in the order of their last replies */
};

/* Returns NULL if out of memory. */
struct live *live_new(struct server *s);
/* Frees memory. All readers must have left, and the read workers must have no tasks. */
void live_free(struct live *l);

/* Returns the seq up to which a call should read by itself before it joins; UINT64_MAX: any. */
uint64_t live_last_seq(const struct live *l);
/* Takes over a call that has sent all records up to live_last_seq, or all readable ones.
 * ABORTED: there are more by now. RESOURCE_EXHAUSTED: out of memory. */
replog_status live_join(struct live *l, struct live_reader *reader);
/* Takes a call back, unless it has left already. */
void live_leave(struct live *l, struct live_reader *reader);
/* Returns the number of calls that have joined. */
uint64_t live_count(const struct live *l);

/* Reports that more records are readable, or that the state of the member has changed. */
void live_wake(struct live *l);
/* Has calls that received nothing for 2 s sent their position. Called about once a second. */
void live_idle(struct live *l);

#endif
