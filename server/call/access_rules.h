/* access_rules.h: decides about calls from the caller's credentials. A caller is known by its
 * certificate or by a bearer token. A file gives roles to both:
 *
 *   [certificates]
 *   NAME = ROLE            replaces the roles in the certificate; `none` blocks the name
 *   [tokens]
 *   NAME = ROLE SHA256     the hash of the token in hexadecimal
 *
 * Only the exact name of a certificate gives it a role. A rule with a similar name (access_name.h)
 * can take rights away: `none` blocks the certificate, and another role is an upper limit unless
 * there is an exact rule.
 *
 * A token cannot have the role `member`. deploy/access.conf.example explains the file to
 * its users.
 *
 * The functions only read the rules, and are then thread-safe. */
#ifndef SERVER_CALL_ACCESS_RULES_H
#define SERVER_CALL_ACCESS_RULES_H

#include <stdint.h>

#include "rpc/rpc.h"
#include "server/call/method.h"

enum { ACCESS_MAX_RULES = 512, ACCESS_HASH_BYTES = 32, ACCESS_CALLER_BYTES = RPC_NAME_BYTES + 8 };

struct access_rule {
    char name[RPC_NAME_BYTES];
    char plain_name[RPC_NAME_BYTES]; /* see access_name_plain */
    enum role role;
    bool is_token;
    uint8_t hash[ACCESS_HASH_BYTES]; /* of the token */
};
struct access_rules {
    size_t n;
    struct access_rule rules[ACCESS_MAX_RULES];
};

/* Reads a file into *rules. INVALID_ARGUMENT: a line is wrong; the text names it. NOT_FOUND or
 * another status: the file cannot be read. After an error, *rules is undefined. */
replog_status access_rules_read(const char *path, struct access_rules *rules, replog_error *err);

/* The method, credentials and headers of a call. A string is NULL if there is no such header. */
struct access_request {
    const char *path;
    const struct method *method;         /* of the path; NULL: unknown */
    const struct rpc_identity *identity; /* NULL: no certificate */
    const char *authorization, *forwarded_by, *forwarded_caller;
    /* Callers without credentials have all roles, for clusters that are moving to TLS. */
    bool trusts_anonymous;
};

struct access_caller {
    enum role role;
    bool is_anonymous;
    char name[ACCESS_CALLER_BYTES]; /* "billing", "token:NAME" or "anonymous" */
    /* A rule with a similar name that explains the role, or NULL. Points into the rules. */
    const struct access_rule *similar;
};
/* Identifies the caller. If the call has a token, its certificate does not count. UNAUTHENTICATED:
 * the credentials are missing or unknown. RESOURCE_EXHAUSTED: out of memory. After an error,
 * *caller is "anonymous" without a role. */
replog_status access_identify(const struct access_rules *rules, const struct access_request *r,
                              struct access_caller *caller, replog_error *err);
/* Decides about a call. *permission is all zero first (rpc.h). */
void access_decide(const struct access_rules *rules, const struct access_request *r,
                   struct rpc_permission *permission);

#endif
