/* letters.h: writes the parked jobs of share groups to their topics for dead letters, and then ends
 * them. A change of the leader between these two steps repeats a letter. Thread-safe. */
#ifndef SERVER_KAFKA_SHARE_LETTERS_H
#define SERVER_KAFKA_SHARE_LETTERS_H

#include "server/kafka/connections/state.h"

/* Returns NULL if out of memory. */
struct share_letters *share_letters_new(struct kafka_port *port);
/* Follows the end of the replica. Ignores NULL. */
void share_letters_free(struct share_letters *l);
/* Starts the work that is due, without waiting. Call it while the port has has_letters. */
void share_letters_tick(struct share_letters *l, uint64_t now_ms);

#endif
