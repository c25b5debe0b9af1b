/* timers.h: the details of a list of timers, for copies. Not a public interface. */
#ifndef CLIENT_LIB_TIMERS_H
#define CLIENT_LIB_TIMERS_H

#include "replog/timers.h"
#include "wire/timers.h"

/* Makes the list include the records for later. */
void client_timers_ask_content(replog_timers *timers);
/* Returns the timer that replog_timers_next has just returned. It is valid as long as its key. */
const struct listed_timer *client_timers_last(const replog_timers *timers);
/* Returns the cluster's time at the present page; 0: unknown. */
uint64_t client_timers_time_us(const replog_timers *timers);

#endif
