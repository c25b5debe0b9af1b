/* copy_append.h: the appends of a copy, and its search for other writers. Errors are in c->err. */
#ifndef CLIENT_CLI_COPY_COPY_APPEND_H
#define CLIENT_CLI_COPY_COPY_APPEND_H

#include "client/cli/copy/copy_state.h"

/* Adds a record to c->batch. Its key expires at expires_us, whatever its TTL is; 0: never. */
replog_status copy_add_record(struct copy *c, const replog_entry *e, const replog_extras *extras,
                              uint64_t expires_us);
/* Appends c->batch, and clears it. */
replog_status copy_send_batch(struct copy *c, bool single);
/* Does the same with records for later, which take no offsets yet. */
replog_status copy_send_timer(struct copy *c);
/* Waits until at most `appends` are in flight. */
replog_status copy_await_answers(struct copy *c, uint64_t appends);
/* Completes all appends, and checks that the target got no others, unless its timers may have
 * fired. Returns its state in *log. */
replog_status copy_check_target(struct copy *c, replog_log_info *log);
/* Raises the target's limit of a value. If that fails, the append of the value reports it. */
void copy_permit_values(struct copy *c, size_t value_bytes);

#endif
