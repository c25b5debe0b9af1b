/* backup_stream.h: the bytes of a backup that a member sends (Admin.Backup). */
#ifndef CLIENT_CLI_FILES_BACKUP_STREAM_H
#define CLIENT_CLI_FILES_BACKUP_STREAM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "rpc/rpc.h"
#include "wire/admin/admin.h"

struct backup_stream;

/* Returns a stream that calls idle(user) before it waits for new bytes. Returns NULL if out of
 * memory. */
struct backup_stream *backup_stream_new(void (*idle)(void *user), void *user);
/* Starts a call to a member, on a new channel. If it may forward the call and is behind the leader,
 * the backup passes over its link, which may be the cause. */
replog_status backup_stream_start(struct backup_stream *s, const struct rpc_channel_options *member,
                                  const struct backup_request *request, bool may_forward,
                                  replog_error *err);
/* Reads the next bytes, as a backup_read_fn. The stream also ends if the program is interrupted. */
replog_status backup_stream_read(void *stream, void *data, size_t size_bytes, size_t *got,
                                 replog_error *err);
/* Ends the call, and sets *end to its outcome. */
void backup_stream_stop(struct backup_stream *s, replog_error *end);
void backup_stream_free(struct backup_stream *s);
/* Returns true if the member is reachable. Only between start and stop. */
bool backup_stream_is_connected(const struct backup_stream *s);

#endif
