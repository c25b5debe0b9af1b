/* access.h: the permissions of client calls on a member with TLS or logins. The rules are in
 * access_rules.h; this module keeps those in force, and reads their file again when it changes.
 *
 * Functions are thread-safe unless their comment excludes it. */
#ifndef SERVER_CALL_ACCESS_H
#define SERVER_CALL_ACCESS_H

#include "server/rules/access_rules.h"
#include "server/rules/grants.h"
#include "server/call/state.h"
#include "server/call/usage.h"

/* Creates s->access, with the file that the options name. Fails like access_rules_read, with
 * RESOURCE_EXHAUSTED, or with INVALID_ARGUMENT for contradictory options. Not thread-safe. */
replog_status access_start(struct server *s, replog_error *err);
/* Frees s->access. No call may be open. */
void access_free(struct server *s);
/* Takes over the options, and reads the file again: always, or only if it has changed. If it is
 * wrong, the old rules stay in force, and the reason is logged once a minute. Returns true if the
 * rights may have changed. Blocks; for the main thread only. Does nothing without TLS. */
bool access_reload(struct server *s, bool always);
/* Lets the grants follow a change of the meaning of names (names.h). */
void access_rename(struct server *s);
/* Returns true if the last reload has refused the file. For the main thread only. */
bool access_is_invalid(const struct server *s);
/* Returns true if a certificate has the role `member`. Only with TLS. */
bool access_is_member(struct server *s, const struct rpc_identity *identity);

/* Returns true if the member has TLS, so that it must know who changes users and ACLs. */
bool access_has_tls(const struct server *s);
/* Returns a number that rises with each change of the rights, also by the passing of time. */
uint64_t access_version(struct server *s);
/* Works like access_rules_find. Copies the grants, and sets no other pointer. */
bool access_file_names(struct server *s, const char *name, struct access_caller *caller,
                       char grants[GRANTS_BYTES]);
/* Calls `visit` with each name of the access file, under a lock. */
void access_each_name(struct server *s, void (*visit)(void *user, struct slice name), void *user);
/* Returns true if a port of this member gives all rights to callers without credentials. */
bool access_trusts_anonymous(struct server *s);
/* Returns true if the access file has a token. */
bool access_has_tokens(struct server *s);
struct access_figures {
    size_t users, acls, unconfirmed;
    bool is_doubtful;
};
struct access_figures access_figures(struct server *s);

/* Decides about a call, for rpc_server_options.permit. `method` is NULL if the path is unknown. */
void access_permit(struct server *s, const struct rpc_call *call, const char *path,
                   const struct method *method, struct rpc_permission *permission);
/* Logs that a caller without credentials is served only because of the setting insecure. */
void access_log_anonymous(struct server *s, const char *address);

/* The rights of one call, so that its caller is not identified for each message. All zero first. */
struct access_ticket {
    uint64_t version; /* of the rules from which the next three fields are; 0: none */
    enum role role;
    const char *grants;      /* points into those rules */
    struct caller_acls acls; /* likewise */
    /* Of the sessions that the call may use, also if it was forwarded. The first check sets it for
     * appends and METHOD_OF_SESSIONS, and it never changes. */
    struct session_owner owner;
};
/* Checks one request of a call that access_permit has permitted. An empty `log` is the default log.
 * Returns PERMISSION_DENIED, or fails like access_identify. Only one thread at a time may use a
 * ticket. */
replog_status access_check(struct server *s, const struct rpc_call *call,
                           const struct method *method, struct slice log,
                           struct access_ticket *ticket, replog_error *err);

/* A caller whose rights outlast the lock. The owner sets the first five fields, and calls
 * access_client_free. */
struct access_client {
    const struct rpc_identity *identity; /* NULL: it has no certificate */
    const char *authorization;           /* "Bearer TOKEN"; NULL: none */
    const char *peer;
    bool needs_login; /* its port takes passwords without TLS */
    struct login_ticket ticket;
    uint64_t version; /* of the rules from which the rest is; 0: none */
    enum role role;
    char *grants;
    struct caller_acls acls; /* has a reference to its table */
    bool has_only_acls, is_anonymous;
    bool is_token, is_user;
    char name[ACCESS_CALLER_BYTES];
};
/* Finds its rights, unless the rules are unchanged. Fails like access_identify, or with
 * PERMISSION_DENIED if it has no role. UNAVAILABLE: its ACLs are doubtful, so it has no rights. */
replog_status access_review_client(struct server *s, struct access_client *client,
                                   replog_error *err);
/* Fills a client that is all zero with the caller of a call, also of a forwarded one. Fails with
 * UNAVAILABLE or RESOURCE_EXHAUSTED. */
replog_status access_client_of_call(struct server *s, const struct rpc_call *call,
                                    struct access_client *client, replog_error *err);
void access_client_free(struct access_client *client);
static inline struct caller_rights access_client_rights(const struct access_client *client) {
    return (struct caller_rights){client->has_only_acls ? ROLE_NONE : client->role,
                                  client->grants ? client->grants : "", &client->acls};
}
static inline bool access_client_may(const struct access_client *client, enum acl_resource resource,
                                     struct slice name, enum acl_operation operation) {
    return rights_judge(access_client_rights(client), resource, name, operation).is_permitted;
}
/* Returns true if a message may name a log or a transactional id: it has a grant, and no DENY. */
bool access_client_may_name(const struct access_client *client, enum acl_resource resource,
                            struct slice name);

enum { ACCESS_PRINCIPAL_BYTES = 2 + 2 * (64 + RPC_NAME_BYTES + 2 * RPC_SUBJECT_BYTES) };
/* Writes the value of the header replog-principal. Returns false if the caller has no ACLs. */
bool access_write_principal(struct server *s, const struct rpc_call *call,
                            char text[ACCESS_PRINCIPAL_BYTES]);
/* Both return the caller for the quotas, like usage_open. That of a forwarded call is in the header
 * replog-usage. */
struct caller access_open_caller(struct server *s, const struct rpc_call *call);
struct caller access_open_client(struct server *s, const struct access_client *client,
                                 struct slice client_id);
/* Writes the user under which the other side of a call is counted, and returns its role. */
enum role access_find_user(struct server *s, const struct rpc_call *call,
                           char user[USAGE_NAME_BYTES]);
enum { ACCESS_USAGE_BYTES = ACCESS_PRINCIPAL_BYTES + 2 * USAGE_NAME_BYTES };
/* Writes the value of that header. */
void access_write_usage(struct server *s, const struct rpc_call *call,
                        char text[ACCESS_USAGE_BYTES]);
bool access_has_forwarded_caller(const struct rpc_call *call);
enum { ACCESS_OWNER_BYTES = 33 };
/* Writes the value of the header replog-owner. */
void access_write_owner(struct session_owner owner, char text[ACCESS_OWNER_BYTES]);
/* Writes the grants of the caller; GRANTS_ALL from the role admin on. For a forwarded call, they
 * are in the header replog-grants. */
void access_find_grants(struct server *s, const struct rpc_call *call, char grants[GRANTS_BYTES]);

/* Identifies the caller. Without TLS, that is "anonymous" with all roles. For a call that another
 * member has forwarded, it is the original caller. The name is in printable ASCII, as it is sent to
 * other members. The role is that for `log`, by its grants or ACLs. Sets no pointers. */
void access_find_caller(struct server *s, const struct rpc_call *call, struct slice log,
                        struct access_caller *caller);
/* Returns true if the caller may commit the position of a consumer that holds back truncation. With
 * the role or grant read, that is a consumer with the caller's own name, or a name that begins with
 * it and a slash. Others could otherwise have records dropped that a program still needs. */
bool access_owns(struct server *s, const struct rpc_call *call, struct slice log,
                 const char *consumer);
/* Returns PERMISSION_DENIED if a DENY of the caller for the group with a consumer's name has one of
 * the operations. Only the member that a client has reached decides. */
replog_status access_check_group(struct server *s, const struct rpc_call *call,
                                 struct slice consumer, unsigned operations, replog_error *err);
/* Checks that the caller may move a consumer: it owns it, or may read a group with that name.
 * Returns PERMISSION_DENIED otherwise. Only the member that a client has reached decides. */
replog_status access_check_reader(struct server *s, const struct rpc_call *call, struct slice log,
                                  const char *consumer, replog_error *err);
/* Checks that the caller may lease, finish, retry and skip the jobs of a consumer: it may read the
 * log, and owns the consumer. Returns PERMISSION_DENIED otherwise. */
replog_status access_check_worker(struct server *s, const struct rpc_call *call, struct slice log,
                                  const char *consumer, replog_error *err);
/* Logs an administrative call with its caller, when it begins. `request` describes its arguments;
 * NULL: it has none. */
void access_log_call(struct server *s, const struct rpc_call *call, const char *path,
                     const char *request);

#endif
