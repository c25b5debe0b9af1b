/* roles.h: what a caller may do. Thread-safe. */
#ifndef SERVER_CALL_ROLES_H
#define SERVER_CALL_ROLES_H

#include <stdbool.h>
#include <stddef.h>

/* Each role includes those before it. */
enum role {
    ROLE_NONE,   /* only methods that need no credentials */
    ROLE_READ,   /* read records, keys and the status */
    ROLE_APPEND, /* change the contents of the log */
    ROLE_ADMIN,  /* change the log itself, and the cluster */
    ROLE_MEMBER  /* replicate the log, and forward calls of clients */
};

/* Returns "none", "read" and so on. */
const char *role_name(enum role role);
/* Returns false if no role has this name, which need not end with a NUL. */
bool role_parse(const char *name, size_t name_bytes, enum role *role);

#endif
