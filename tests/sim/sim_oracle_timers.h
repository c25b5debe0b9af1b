/* sim_oracle_timers.h: the part of the oracle that checks timers.
 *
 * Its model follows from the clients' requests and the timestamps of the committed blocks, and uses
 * no code of the product for timers. `log` and `floor` are as in sim_oracle_logs.h. */
#ifndef SIM_ORACLE_TIMERS_H
#define SIM_ORACLE_TIMERS_H

#include "sim_oracle_logs.h"
#include "wire/timers.h"

/* Returns the timestamp of the last committed block. */
uint64_t sim_oracle_time_us(struct sim *sim);
/* Returns a waiting timer that was set up to `floor`, and is due at time_us; 0: there is none. */
uint64_t sim_oracle_due_timer(struct sim *sim, uint64_t floor, uint64_t time_us);
/* Returns the first seq of the timer that a log has got n_back before its last one; 0: none. */
uint64_t sim_oracle_recent_timer(struct sim *sim, unsigned log, size_t n_back);

/* Notes a request to fire such a timer at once, before it is sent. */
void sim_oracle_fire_asked(struct sim *sim, unsigned log, uint64_t seq);

/* One cancellation. */
struct sim_cancel {
    unsigned log;
    uint64_t floor, seq; /* no timer after `floor` has that seq */
};
enum sim_cancel_result { CANCEL_DONE, CANCEL_NO_TIMER, CANCEL_REFUSED, CANCEL_UNKNOWN };
void sim_oracle_cancel_asked(struct sim *sim, const struct sim_cancel *cancel);
void sim_oracle_cancel_answered(struct sim *sim, const struct sim_cancel *cancel,
                                enum sim_cancel_result result);

/* The pages of ListTimers from the first one on. */
struct sim_timer_list {
    unsigned log;
    uint64_t floor;
    uint64_t due_us, seq; /* of the last timer; zeros at first */
};
/* Checks the next timer of a list. NULL: the list is complete. */
void sim_oracle_timer_listed(struct sim *sim, struct sim_timer_list *list,
                             const struct listed_timer *timer);
/* Checks the figures of ListLogs. */
void sim_oracle_timers_counted(struct sim *sim, unsigned log, uint64_t floor, uint64_t n,
                               uint64_t bytes);

#endif
