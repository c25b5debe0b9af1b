/* throttle.h: holds the requests of replog's own port for the quotas of their caller (usage.h), and
 * for its share of the leader (shares.h).
 *
 * An append waits until the earlier bytes of its quota have had their time. The size of a reply is
 * known only afterwards, so a call that consumes waits for earlier replies, and only for some time.
 * It is refused if these are more than a minute ahead of the quota.
 * A held request stays in its call, whose memory is set aside (rpc.h). */
#ifndef SERVER_CALL_THROTTLE_H
#define SERVER_CALL_THROTTLE_H

#include "server/call/usage.h"

/* Returns the caller of a call that this member serves, also of a forwarded one. */
struct caller throttle_caller(const struct rpc_call *call);
/* Counts the reply of a unary call, if its method consumes. */
void throttle_count_reply(const struct rpc_call *call, size_t size_bytes);
/* Returns true if a call that consumes has been passed on before its turn. */
bool throttle_is_early(const struct rpc_call *call);
/* Resumes the calls whose turn has come. For the replica's callback `tick`. */
void throttle_tick(struct server *s);

#endif
