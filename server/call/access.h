/* access.h: the permissions of client calls on a member that uses TLS. The rules are in
 * access_rules.h; this module keeps those in force, and reads their file again when it changes.
 *
 * Functions are thread-safe unless their comment excludes it. */
#ifndef SERVER_CALL_ACCESS_H
#define SERVER_CALL_ACCESS_H

#include "server/call/access_rules.h"
#include "server/call/state.h"

/* Creates s->access, with the file that the options name. Fails like access_rules_read, or with
 * RESOURCE_EXHAUSTED. Not thread-safe. */
replog_status access_start(struct server *s, replog_error *err);
/* Frees s->access. No call may be open. */
void access_free(struct server *s);
/* Takes over the options, and reads the file again: always, or only if it has changed. If it is
 * wrong, the old rules stay in force, and the reason is logged once a minute. Returns true if the
 * rights may have changed. Blocks; for the main thread only. Does nothing without TLS. */
bool access_reload(struct server *s, bool always);
/* Returns true if a certificate has the role `member`. Only with TLS. */
bool access_is_member(struct server *s, const struct rpc_identity *identity);

/* Decides about a call, for rpc_server_options.permit. `method` is NULL if the path is unknown. */
void access_permit(struct server *s, const struct rpc_call *call, const char *path,
                   const struct method *method, struct rpc_permission *permission);

/* Identifies the caller. Without TLS, that is "anonymous" with all roles. For a call that another
 * member has forwarded, it is the original caller. The name is in printable ASCII, as it is sent to
 * other members. */
void access_find_caller(struct server *s, const struct rpc_call *call,
                        struct access_caller *caller);
/* Returns true if the caller may commit the position of a consumer that holds back truncation. With
 * the role read, that is a consumer with the caller's own name, or a name that begins with it and a
 * slash. Others could otherwise have records dropped that a program still needs. */
bool access_owns(struct server *s, const struct rpc_call *call, const char *consumer);
/* Logs an administrative call with its caller, when it begins. `request` describes its arguments;
 * NULL: it has none. */
void access_log_call(struct server *s, const struct rpc_call *call, const char *path,
                     const char *request);

#endif
