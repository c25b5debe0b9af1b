/* cause_phrases.h: derives causes from the texts of older members, which send no code.
 *
 * The phrases are frozen: a new cause gets none. Members must keep sending them, because older
 * clients and members search for them. Use these functions only through rpc/call_cause.h. */
#ifndef BASE_CAUSE_PHRASES_H
#define BASE_CAUSE_PHRASES_H

#include "base/cause.h"

/* Returns the cause of an error that a member up to version 0.4 sends to a client. `text` may be
 * NULL. */
struct cause cause_of_text(replog_status status, const char *text);
/* Returns the cause with which a member up to version 0.5 refuses the stream of a peer. */
struct cause cause_of_peer_text(replog_status status, const char *text);

#endif
