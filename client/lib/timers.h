/* timers.h: the details of a list of timers, for copies and exports. Not a public interface. */
#ifndef CLIENT_LIB_TIMERS_H
#define CLIENT_LIB_TIMERS_H

#include "record/block.h"
#include "replog/records.h"
#include "replog/timers.h"
#include "wire/timers.h"

/* Makes the list include the records for later. */
void client_timers_ask_content(replog_timers *timers);
/* Returns the timer that replog_timers_next has just returned. It is valid as long as its key. */
const struct listed_timer *client_timers_last(const replog_timers *timers);
/* Returns the cluster's time at the present page; 0: unknown. */
uint64_t client_timers_time_us(const replog_timers *timers);
/* Returns a record in the form of the store, such as one for later, as an entry and its extras. */
replog_status client_unpack_record(const replog_record *r, replog_entry *e, replog_extras *extras,
                                   replog_error *err);

#endif
