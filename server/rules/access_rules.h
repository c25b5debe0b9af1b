/* access_rules.h: decides about calls from the caller's credentials. A caller is known by its
 * certificate, a bearer token or a password. A file gives roles to the first two, and ACLs give
 * rights to all (users_and_acls.h):
 *
 *   [certificates]
 *   NAME = ROLE            replaces the roles in the certificate; `none` blocks the name
 *   [tokens]
 *   NAME = ROLE SHA256     the hash of the token in hexadecimal
 *   [logs]
 *   NAME = GRANT, ...      for the certificate and the token with this name (grants.h)
 *
 * Only the exact name of a certificate gives it a role or grants. A rule with a similar name
 * (access_name.h) can take rights away: `none` blocks the certificate, and another role is an upper
 * limit unless there is an exact rule.
 *
 * A token cannot have the role `member`. deploy/access.conf.example explains the file to
 * its users.
 *
 * The functions only read the rules, and are then thread-safe. */
#ifndef SERVER_RULES_ACCESS_RULES_H
#define SERVER_RULES_ACCESS_RULES_H

#include <stdint.h>

#include "record/control_record.h"
#include "rpc/rpc.h"
#include "server/rules/users_and_acls.h"

enum { ACCESS_MAX_RULES = 16384, ACCESS_HASH_BYTES = 32, ACCESS_CALLER_BYTES = RPC_NAME_BYTES + 8 };

#define ACCESS_NO_LINE                                                                             \
    ", which has no line for exactly this name: same case, no quotes, one name in a line"

#define ACCESS_UNCHECKED "this member has not checked the password: retry"

enum access_section { ACCESS_CERTIFICATES, ACCESS_TOKENS, ACCESS_LOGS };
struct access_rule {
    enum access_section section;
    char name[RPC_NAME_BYTES];
    /* Of a certificate, see access_name_plain. Of a token, its hash in small hexadecimal digits. */
    char key[RPC_NAME_BYTES];
    enum role role;
    char *grants; /* only in ACCESS_LOGS */
};
enum access_order { ACCESS_BY_NAME, ACCESS_BY_KEY, ACCESS_ORDERS };
/* All zero: no rules. */
struct access_rules {
    size_t n, capacity;
    struct access_rule *rules; /* in the order of the file */
    /* Indexes of `rules`, sorted by section, then by name or key, then by index. */
    struct access_index {
        uint16_t *items;
        size_t capacity;
    } sorted[ACCESS_ORDERS];
};

/* Replaces *rules with those of a file. INVALID_ARGUMENT: a line is wrong; the text names it.
 * NOT_FOUND or another status: the file cannot be read. After an error, *rules is empty. */
replog_status access_rules_read(const char *path, struct access_rules *rules, replog_error *err);
/* Frees the memory of the rules, and leaves them empty. */
void access_rules_clear(struct access_rules *rules);

/* The method, credentials and headers of a call. A string is NULL if there is no such header. */
struct access_request {
    const char *path;
    const struct method *method;         /* of the path; NULL: unknown */
    const struct rpc_identity *identity; /* NULL: no certificate */
    const char *authorization, *forwarded_by, *forwarded_caller;
    /* Callers without credentials have all roles, for clusters that are moving to TLS. */
    bool trusts_anonymous;
    bool is_plain;                       /* the connection has no TLS */
    bool takes_passwords;                /* even then, and so serves no anonymous caller */
    bool is_only_token;                  /* `authorization` is never USER:PASSWORD */
    const struct login_ticket *ticket;   /* of a login that has already succeeded; else NULL */
    const struct users_and_acls *stored; /* NULL: only the file counts */
    const char *peer;                    /* HOST:PORT; needed with `stored` */
};

struct access_caller {
    enum role role;
    bool is_anonymous, is_token, is_user;
    bool is_blocked;                /* by the role `none` in the file */
    bool has_only_acls;             /* the file gives it nothing. Its role is ROLE_LOGS */
    bool is_doubtful;               /* no ALLOW counts, so that any refusal must be UNAVAILABLE */
    bool awaits_check;              /* of its password. Only with UNAVAILABLE */
    struct caller_acls acls;        /* points into the stored rights */
    char name[ACCESS_CALLER_BYTES]; /* "billing", "token:NAME", "user:NAME" or "anonymous" */
    /* A rule with a similar name that explains the role, or NULL. Points into the rules. */
    const struct access_rule *similar;
    const char *grants; /* see grants.h. Empty for ROLE_NONE. Points into the rules, too */
};
/* Identifies the caller. If the call has a token, its certificate does not count. UNAUTHENTICATED:
 * the credentials are missing or unknown. RESOURCE_EXHAUSTED: out of memory. UNAVAILABLE: a
 * password cannot be judged now. After an error, *caller is "anonymous" without a role. */
replog_status access_identify(const struct access_rules *rules, const struct access_request *r,
                              struct access_caller *caller, replog_error *err);
/* Returns the name of a caller without "token:" or "user:". */
const char *access_own_name(const struct access_caller *caller);
/* Returns the names of a caller in ACLs. `identity` is that of its connection, or NULL. */
struct principal access_principal(const struct access_caller *caller,
                                  const struct rpc_identity *identity, const char *peer);
/* Sets the ACLs of a caller whose role is known. */
void access_add_acls(const struct users_and_acls *stored, struct principal principal,
                     struct access_caller *caller);
/* Sets the role and the grants of the token or certificate with a name. The role in a certificate
 * counts as ROLE_LOGS. Returns false if the file lacks the name. */
bool access_rules_find(const struct access_rules *rules, const char *name,
                       struct access_caller *caller);
/* Returns the role of a caller with regard to one log; empty: the default log. */
enum role access_role_for(enum role role, const char *grants, struct slice log);
/* Computes the owner of a caller's sessions: none from ROLE_APPEND on, otherwise a part of the
 * SHA-256 of its exact name and the kind of its credentials. Returns false if out of memory. */
bool access_owner_of(const struct access_caller *caller, struct session_owner *owner);
/* Decides whether a call may begin. The logs that its requests name are checked later (scope.h).
 * *permission is all zero first (rpc.h). */
void access_decide(const struct access_rules *rules, const struct access_request *r,
                   struct rpc_permission *permission);

#endif
