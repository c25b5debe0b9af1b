#include "server/kafka/connections/rights.h"

#include "server/kafka/connections/request.h"

enum {
    READ = 1 << 3,
    WRITE = 1 << 4,
    CREATE = 1 << 5,
    DELETE = 1 << 6,
    ALTER = 1 << 7,
    DESCRIBE = 1 << 8,
    CLUSTER_ACTION = 1 << 9,
    DESCRIBE_CONFIGS = 1 << 10,
    ALTER_CONFIGS = 1 << 11,
    IDEMPOTENT_WRITE = 1 << 12
};

int64_t rights_operations(const struct request *r, bool is_asked, enum resource resource,
                          struct slice name) {
    static const int added[][ROLE_ADMIN + 1] = {
        [RESOURCE_TOPIC] = {[ROLE_READ] = READ | DESCRIBE | DESCRIBE_CONFIGS,
                            [ROLE_APPEND] = WRITE,
                            [ROLE_ADMIN] = CREATE | DELETE | ALTER | ALTER_CONFIGS},
        [RESOURCE_GROUP] = {[ROLE_READ] = READ | DESCRIBE | DESCRIBE_CONFIGS,
                            [ROLE_ADMIN] = DELETE | ALTER_CONFIGS},
        [RESOURCE_CLUSTER] = {[ROLE_LOGS] = DESCRIBE | DESCRIBE_CONFIGS | IDEMPOTENT_WRITE,
                              [ROLE_ADMIN] = CREATE | ALTER | ALTER_CONFIGS | CLUSTER_ACTION}};
    const struct access_client *client = &r->c->client;
    int64_t operations = 0;
    if (!is_asked) return RIGHTS_OMITTED;
    enum role role = resource == RESOURCE_CLUSTER ? client->role
                     : resource == RESOURCE_GROUP ? access_client_id_role(client, name)
                                                  : access_client_role(client, name);
    for (enum role i = ROLE_NONE; i <= role && i <= ROLE_ADMIN; i++)
        operations |= added[resource][i];
    return operations;
}

enum kafka_error rights_need_admin(const struct request *r) {
    if (r->c->client.role >= ROLE_ADMIN) return KAFKA_OK;
    request_log_refusal(r, NULL, "this request needs the role admin: see the access file");
    return KAFKA_CLUSTER_AUTHORIZATION_FAILED;
}
