/* validate.h: recognises messages that no correct member sends. */
#ifndef CORE_LOG_VALIDATE_H
#define CORE_LOG_VALIDATE_H

#include "core/common/state.h"

struct violation {
    char text[200];     /* the rest of a sentence that begins with "member N" */
    bool is_conflict;   /* the message is sound, but contradicts this log */
    replog_cause cause; /* for the sender */
};

/* Returns true if a message follows the protocol, and describes the violation otherwise. */
bool validate_message(const struct core *c, const struct core_peer *p, const struct peer_msg *msg,
                      struct violation *violation);
/* Like validate_message, for the blocks of a message. */
bool validate_blocks(const struct core *c, const struct raft_msg *m, const struct incoming *in,
                     struct violation *violation);

#endif
