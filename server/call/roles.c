#include "server/call/roles.h"

#include <string.h>

#define LOG        "/replog.v1.Log/"
#define ADMIN      "/replog.v1.Admin/"
#define PEER       "/replog.v1.Peer/"
#define HEALTH     "/grpc.health.v1.Health/"
#define REFLECTION "ServerReflection/ServerReflectionInfo"

/* The most frequent methods come first, because the table is searched for each call. */
static const struct method_role table[] = {
    {LOG "Append", ROLE_APPEND},
    {LOG "Get", ROLE_READ},
    {LOG "AppendStream", ROLE_APPEND},
    {LOG "Read", ROLE_READ},
    {LOG "Scan", ROLE_READ},
    {LOG "Status", ROLE_READ},
    {LOG "CommitPosition", ROLE_READ},
    {LOG "ListConsumers", ROLE_READ},
    {LOG "CreateConsumer", ROLE_APPEND}, /* it may hold back truncation */
    {LOG "DeleteConsumer", ROLE_APPEND},
    {LOG "OpenSession", ROLE_APPEND},
    {LOG "CloseSession", ROLE_APPEND},
    {LOG "ListSessions", ROLE_APPEND},
    {LOG "Checkpoint", ROLE_ADMIN},
    {LOG "Truncate", ROLE_ADMIN},
    {ADMIN "InitCluster", ROLE_ADMIN},
    {ADMIN "ChangeMember", ROLE_ADMIN},
    {ADMIN "Verify", ROLE_ADMIN},
    {ADMIN "Backup", ROLE_ADMIN},
    {ADMIN "SetLogLevel", ROLE_ADMIN},
    {PEER "Exchange", ROLE_MEMBER},
    {PEER "Introduce", ROLE_MEMBER},
    {PEER "Seed", ROLE_MEMBER},
    {PEER "Hash", ROLE_MEMBER},
    {PEER "Log", ROLE_MEMBER},
    {PEER "Inspect", ROLE_MEMBER},
    {HEALTH "Check", ROLE_NONE}, /* shows as little as the page /health */
    {HEALTH "Watch", ROLE_NONE},
    {"/grpc.reflection.v1." REFLECTION, ROLE_READ},
    {"/grpc.reflection.v1alpha." REFLECTION, ROLE_READ},
};

static const char *const names[] = {"none", "read", "append", "admin", "member"};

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

const struct method_role *role_of_method(const char *path) {
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
        if (strcmp(table[i].path, path) == 0) return &table[i];
    return NULL;
}

const struct method_role *role_table(size_t *n) {
    *n = sizeof table / sizeof table[0];
    return table;
}
