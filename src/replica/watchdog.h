/* watchdog.h: the worker that notices if the run loop or a read worker is stuck, and reports
 * each change of the ailments (fitness.h). It touches no disk, and never runs the loop. */
#ifndef REPLICA_WATCHDOG_H
#define REPLICA_WATCHDOG_H

#include "replica/view/fitness.h"
#include "replica/run_loop.h"

struct watchdog;

struct watchdog_options { /* all pointers are borrowed */
    struct inbox *inbox;
    struct run_loop *loop;
    struct read_workers **readers; /* READ_KINDS pools */
    /* The set of ailments. The watchdog sets and clears AILMENT_LOOP_STANDS. */
    _Atomic uint32_t *ailments;
    void (*changed)(void *user); /* called at the start, and after the set has changed */
    void *user;
};

/* Returns NULL if out of memory. */
struct watchdog *watchdog_new(const struct watchdog_options *options);
replog_status watchdog_start(struct watchdog *w, replog_error *err);
/* Reports that the set of ailments has changed. Any thread. */
void watchdog_wake(struct watchdog *w);
bool watchdog_stop(struct watchdog *w, uint64_t timeout_ms);
void watchdog_free(struct watchdog *w);

#endif
