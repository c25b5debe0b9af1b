/* The callers of access.h that keep their rights between two checks: the connections of the Kafka
 * port, and the calls that the leader serves for another member's client. */
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "server/call/access_impl.h"

void access_client_free(struct access_client *client) {
    free(client->grants);
    rights_unref(client->acls.rights);
    client->grants = NULL;
    client->acls = (struct caller_acls){0};
}

/* Call it under the lock, if the caller has pointers. */
static replog_status copy_rights(struct access_client *client, const struct access_caller *caller,
                                 replog_error *err) {
    if (caller->is_doubtful) return error_set(err, REPLOG_UNAVAILABLE, ACLS_DOUBT);
    if (!(client->grants = strdup(caller->grants)))
        return error_no_memory(err, "the grants of a client");
    client->role = caller->role;
    client->acls = caller->acls;
    (void)rights_ref(client->acls.rights);
    client->has_only_acls = caller->has_only_acls;
    client->is_anonymous = caller->is_anonymous;
    client->is_token = caller->is_token;
    client->is_user = caller->is_user;
    return REPLOG_OK;
}

replog_status access_review_client(struct server *s, struct access_client *client,
                                   replog_error *err) {
    struct access *a = s->access;
    struct access_caller caller = {
        .name = "anonymous", .role = ROLE_MEMBER, .is_anonymous = true, .grants = ""};
    replog_status status = REPLOG_OK;
    uint64_t version = access_version(s);
    if (client->version == version) return REPLOG_OK;
    access_client_free(client);
    client->role = ROLE_NONE;
    if (a) {
        access_lock(a);
        const struct access_request request = {.identity = client->identity,
                                               .authorization = client->authorization,
                                               .trusts_anonymous = a->trusts_anonymous,
                                               .ticket =
                                                   client->ticket.user[0] ? &client->ticket : NULL,
                                               .takes_passwords = client->needs_login,
                                               .is_only_token = true,
                                               .stored = &a->stored,
                                               .peer = client->peer};
        status = access_identify(a->rules, &request, &caller, err);
    }
    if (status == REPLOG_OK) status = copy_rights(client, &caller, err);
    if (a) mutex_unlock(&a->lock);
    if (status == REPLOG_OK && caller.role == ROLE_NONE)
        status = error_set(err, REPLOG_PERMISSION_DENIED, "\"%s\" has no role", caller.name);
    memcpy(client->name, caller.name, sizeof client->name);
    client->version = status ? 0 : version;
    return status;
}

/* ---- Forwarded calls */

static char *put_hex(char *at, const char *text) {
    do {
        *at++ = "0123456789abcdef"[(unsigned char)*text >> 4];
        *at++ = "0123456789abcdef"[*text & 15];
    } while (*text++);
    *at = '\0';
    return at;
}

bool access_write_principal(struct server *s, const struct rpc_call *call,
                            char text[ACCESS_PRINCIPAL_BYTES]) {
    struct access_caller caller;
    char peer[64] = "";
    if (!s->access) return false;
    access_lock(s->access);
    (void)access_identify_locked(s->access, call, &caller, NULL);
    mutex_unlock(&s->access->lock);
    if (!caller.acls.rights && !caller.has_only_acls && !caller.is_doubtful) return false;
    const struct principal p = access_principal(&caller, rpc_call_identity(call), peer);
    (void)snprintf(peer, sizeof peer, "%s", rpc_call_peer(call));
    text[0] = (char)(caller.is_user         ? PRINCIPAL_OF_USER
                     : caller.has_only_acls ? PRINCIPAL_OF_ONLY_ACLS
                                            : PRINCIPAL_OF_FILE);
    (void)put_hex(put_hex(put_hex(put_hex(text + 1, peer), p.name), p.subject), p.java_subject);
    return true;
}

/* The four texts end within `bytes`, whatever the header has. */
static struct principal read_principal(const char *header, char bytes[ACCESS_PRINCIPAL_BYTES]) {
    size_t n = min_u64(strlen(header + 1), ACCESS_USAGE_BYTES) / 2;
    _Static_assert(ACCESS_USAGE_BYTES / 2 + 4 <= ACCESS_PRINCIPAL_BYTES, "the texts must end");
    memset(bytes, 0, ACCESS_PRINCIPAL_BYTES);
    for (size_t i = 0; i < n; i++)
        bytes[i] = (char)strtoul((char[]){header[1 + 2 * i], header[2 + 2 * i], 0}, NULL, 16);
    const char *name = strchr(bytes, 0) + 1, *subject = strchr(name, 0) + 1;
    return (struct principal){name, subject, strchr(subject, 0) + 1, bytes};
}

static replog_status add_acls_locked(struct access *a, const struct rpc_call *call,
                                     struct access_caller *caller, replog_error *err) {
    const char *header = rpc_call_metadata(call, "replog-principal");
    char bytes[ACCESS_PRINCIPAL_BYTES];
    struct access_caller peer;
    replog_status status = access_identify_locked(a, call, &peer, err);
    /* With the setting insecure, anybody can claim to forward a call. */
    caller->is_anonymous = peer.is_anonymous;
    if (status != REPLOG_OK) return status;
    if (!rpc_call_metadata(call, "replog-forwarded")) {
        caller->acls = peer.acls;
        caller->is_doubtful = peer.is_doubtful;
        caller->has_only_acls = peer.has_only_acls;
    } else if (header && *header) {
        access_add_acls(&a->stored, read_principal(header, bytes), caller);
        caller->has_only_acls = *header != PRINCIPAL_OF_FILE;
    }
    return REPLOG_OK;
}

replog_status access_client_of_call(struct server *s, const struct rpc_call *call,
                                    struct access_client *client, replog_error *err) {
    struct access *a = s->access;
    struct access_caller caller;
    char grants[GRANTS_BYTES];
    const char *role = rpc_call_metadata(call, "replog-role");
    access_find_caller(s, call, (struct slice){0}, &caller);
    access_find_grants(s, call, grants);
    /* While a cluster changes to TLS, only the member that forwards the call may have it. */
    if (!a && role) (void)role_parse(role, strlen(role), &caller.role);
    caller.grants = grants;
    caller.is_anonymous = true;
    memcpy(client->name, caller.name, sizeof client->name);
    if (!a) return copy_rights(client, &caller, err);
    access_lock(a);
    replog_status status = add_acls_locked(a, call, &caller, err);
    /* A member with TLS forwards an anonymous caller under that name. */
    caller.is_anonymous |= caller.role == ROLE_MEMBER && strcmp(caller.name, "anonymous") == 0;
    if (status == REPLOG_OK) status = copy_rights(client, &caller, err);
    mutex_unlock(&a->lock);
    return status;
}

bool access_client_may_name(const struct access_client *client, enum acl_resource resource,
                            struct slice name) {
    const struct caller_rights rights = access_client_rights(client);
    return (resource == ACL_TOPIC ? grants_level : grants_id_level)(rights.grants, name) >=
               ROLE_READ &&
           rights_judge(rights, resource, name, ACL_DESCRIBE).acl.permission != ACL_DENY;
}

/* ---- Callers for the quotas. The header replog-usage is like replog-principal, with the client id
 * in the place of the peer. */

enum { USAGE_OF_EXEMPT = 'e', USAGE_OF_BOUND = 'b' };

static struct principal user_of(const struct access_caller *caller,
                                const struct rpc_identity *identity, bool *is_exempt) {
    *is_exempt = !caller->is_anonymous && caller->role >= ROLE_ADMIN;
    return caller->is_anonymous ? (struct principal){QUOTA_ANONYMOUS, "", "", ""}
                                : access_principal(caller, identity, "");
}

/* Returns the names of the other side, which point into *caller. Its `peer` is the client id. */
static struct principal identify(struct server *s, const struct rpc_call *call,
                                 struct access_caller *caller, bool *is_exempt) {
    const char *client_id = rpc_call_metadata(call, "replog-client");
    caller->is_anonymous = true;
    if (s->access) {
        access_lock(s->access);
        (void)access_identify_locked(s->access, call, caller, NULL);
        mutex_unlock(&s->access->lock);
    }
    struct principal user = user_of(caller, rpc_call_identity(call), is_exempt);
    if (client_id) user.peer = client_id;
    return user;
}

enum role access_find_user(struct server *s, const struct rpc_call *call,
                           char user[USAGE_NAME_BYTES]) {
    struct access_caller caller = {.role = s->access ? ROLE_NONE : ROLE_MEMBER};
    bool is_exempt;
    (void)snprintf(user, USAGE_NAME_BYTES, "%s", identify(s, call, &caller, &is_exempt).name);
    return caller.role;
}

void access_write_usage(struct server *s, const struct rpc_call *call,
                        char text[ACCESS_USAGE_BYTES]) {
    struct access_caller caller;
    char client_id[USAGE_NAME_BYTES] = "";
    bool is_exempt;
    const struct principal p = identify(s, call, &caller, &is_exempt);
    memcpy(client_id, p.peer, strnlen(p.peer, sizeof client_id - 1));
    text[0] = is_exempt ? USAGE_OF_EXEMPT : USAGE_OF_BOUND;
    (void)put_hex(put_hex(put_hex(put_hex(text + 1, client_id), p.name), p.subject),
                  p.java_subject);
}

bool access_has_forwarded_caller(const struct rpc_call *call) {
    const char *header = rpc_call_metadata(call, "replog-usage");
    return header && *header && rpc_call_metadata(call, "replog-forwarded");
}

struct caller access_open_caller(struct server *s, const struct rpc_call *call) {
    const char *header =
        access_has_forwarded_caller(call) ? rpc_call_metadata(call, "replog-usage") : NULL;
    struct access_caller caller;
    char bytes[ACCESS_PRINCIPAL_BYTES];
    bool is_exempt = header && *header == USAGE_OF_EXEMPT;
    const struct principal p =
        header ? read_principal(header, bytes) : identify(s, call, &caller, &is_exempt);
    return usage_open(s, p, slice_of_text(p.peer), is_exempt);
}

struct caller access_open_client(struct server *s, const struct access_client *client,
                                 struct slice client_id) {
    struct access_caller caller = {.role = client->role,
                                   .is_anonymous = client->is_anonymous,
                                   .is_token = client->is_token,
                                   .is_user = client->is_user};
    bool is_exempt;
    memcpy(caller.name, client->name, sizeof caller.name);
    const struct principal user = user_of(&caller, client->identity, &is_exempt);
    return usage_open(s, user, client_id, is_exempt);
}
