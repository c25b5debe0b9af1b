/* loans.h: bytes of a reply that go to the socket from the memory in which the store has checked
 * them. A buffer of the reply has room for them, which stays unwritten. That buffer must become one
 * slice of the reply, and must not shrink. */
#ifndef SERVER_KAFKA_CONNECTIONS_LOANS_H
#define SERVER_KAFKA_CONNECTIONS_LOANS_H

#include "server/kafka/connections/state.h"

struct loan {
    const struct buffer *owner;
    size_t offset; /* of its room in *owner. The loans of one owner ascend */
    struct slice bytes;
    struct blob *memory;
};

/* Returns true if the request can take another loan of that size. */
bool loans_have_room(struct request *r, size_t size_bytes);
/* Appends room for `bytes` to *owner. Takes over the reference to their memory. */
void loans_add(struct request *r, struct buffer *owner, struct slice bytes, struct blob *memory);
/* Copies all loans into their rooms, and releases them. */
void loans_copy(struct request *r);
/* Releases all loans. Their buffers must not be sent any more. */
void loans_release(struct request *r);

#endif
