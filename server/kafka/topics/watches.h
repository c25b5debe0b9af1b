/* watches.h: wakes the fetches that wait for records of a log. Thread-safe. */
#ifndef SERVER_KAFKA_TOPICS_WATCHES_H
#define SERVER_KAFKA_TOPICS_WATCHES_H

#include "server/kafka/connections/state.h"

/* Begins a watch that is all zero but for its queue, or moves it to that log. Each later change of
 * the log in the store sets has_changed, queues the watch, and wakes the connection. */
void watches_add(struct watch *w, struct connection *c, uint64_t log_id);
/* Ends a watch. Ignores one that is not in use. */
void watches_remove(struct watch *w);
/* Removes the first watch from a queue, and returns it; NULL: the queue is empty. */
struct watch *watches_take(struct kafka_port *port, struct watch_queue *queue);
void watches_notify(struct kafka_port *port, uint64_t log_id);

#endif
