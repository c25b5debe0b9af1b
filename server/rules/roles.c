#include "server/rules/roles.h"

#include <string.h>

static const char *const names[] = {"none", "logs", "read", "append", "admin", "member"};

const char *role_name(enum role role) {
    return names[role];
}

bool role_parse(const char *name, size_t name_bytes, enum role *role) {
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strlen(names[i]) != name_bytes || memcmp(names[i], name, name_bytes) != 0) continue;
        *role = (enum role)i;
        return true;
    }
    return false;
}
