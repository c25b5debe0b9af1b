/* sim_io.h: replica/workers/io.h in virtual time. The steps of each worker are events; disk and
 * store are those of the member. */
#ifndef SIM_IO_H
#define SIM_IO_H

#include "replica/workers/io.h"
#include "sim_impl.h"

enum { SIM_MAX_WORKERS = 39 };

struct worker {
    struct sim_member *member;
    enum worker_kind kind;
    worker_step *step;
    void *user;
    bool used, runs, ended;
    bool is_due; /* the next step has work to do */
    bool woken;  /* during its step, or while the member was paused */
    bool pending;
    uint64_t at_us, generation; /* time and number of the next step; an event with another number is
                                   obsolete */
};

/* Fills in m->io. */
void sim_io_init(struct sim_member *m);
/* Stops or continues all workers of a kind. For tests. */
void sim_io_hold(struct sim_member *m, enum worker_kind kind, bool held);
/* Continues the workers after a pause of the process. */
void sim_io_resume(struct sim_member *m);
/* Forgets all workers: the process has ended. */
void sim_io_end(struct sim_member *m);

#endif
