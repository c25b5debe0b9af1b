/* inherited.h: a client in a child of fork(). Its worker does not exist there, a lost thread may
 * hold its lock, and its session and connections belong to the parent. Only constant fields may be
 * read, so each public function checks for a fork() before it takes the lock. */
#ifndef CLIENT_LIB_CALLS_INHERITED_H
#define CLIENT_LIB_CALLS_INHERITED_H

#include "client/lib/calls/client_state.h"

static inline bool client_is_inherited(const replog_client *c) {
    return c->generation != thread_generation();
}
/* Returns FAILED_PRECONDITION, with a text for a client that was inherited. */
replog_status client_inherited_error(const replog_client *c, replog_error *err);
/* Returns true if the client was inherited. `handle`, which is the client or belongs to it, must
 * then not be freed. It is kept in a list, so that leak checkers find it. */
bool client_keep_inherited(const replog_client *c, void *handle);

#endif
