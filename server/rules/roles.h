/* roles.h: what a caller may do. Thread-safe. */
#ifndef SERVER_RULES_ROLES_H
#define SERVER_RULES_ROLES_H

#include <stdbool.h>
#include <stddef.h>

/* Each role includes those before it. Below ROLE_ADMIN, a role covers no named log (grants.h). */
enum role {
    ROLE_NONE,   /* only methods that need no credentials */
    ROLE_LOGS,   /* read the status, and use grants */
    ROLE_READ,   /* read records and keys of the default log */
    ROLE_APPEND, /* change the contents of the default log */
    ROLE_ADMIN,  /* use and change all logs, and the cluster */
    ROLE_MEMBER  /* replicate the log, and forward calls of clients */
};

/* Returns "none", "read" and so on. */
const char *role_name(enum role role);
/* Returns false if no role has this name, which need not end with a NUL. */
bool role_parse(const char *name, size_t name_bytes, enum role *role);

#endif
