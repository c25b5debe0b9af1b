#include "server/methods/services.h"

#include <stdlib.h>
#include <string.h>

#include "server/call/access.h"
#include "server/call/forward.h"

/* The methods that only the leader can process. Other members forward them: a method needs nothing
 * else than its name in this list. */
static bool needs_leader(const char *name) {
    static const char *const names[] = {
        "OpenSession", "CloseSession",   "Append",         "AppendStream",   "Checkpoint",
        "Truncate",    "CreateConsumer", "CommitPosition", "DeleteConsumer", "ChangeMember"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strcmp(names[i], name) == 0) return true;
    return false;
}

void services_methods(struct server *s, struct rpc_method methods[SERVER_LOG_METHODS]) {
    const struct rpc_method all[SERVER_LOG_METHODS] = {
        {"OpenSession", false, false, open_session_handlers, s},
        {"Append", false, false, append_handlers, s},
        {"AppendStream", true, true, append_stream_handlers, s},
        {"Read", false, true, read_handlers, s},
        {"Get", false, false, get_handlers, s},
        {"Scan", false, true, scan_handlers, s},
        {"Checkpoint", false, false, checkpoint_handlers, s},
        {"Truncate", false, false, truncate_handlers, s},
        {"Status", false, false, status_handlers, s},
        {"CloseSession", false, false, close_session_handlers, s},
        {"ListSessions", false, false, list_sessions_handlers, s},
        {"CreateConsumer", false, false, create_consumer_handlers, s},
        {"CommitPosition", false, false, commit_position_handlers, s},
        {"ListConsumers", false, false, list_consumers_handlers, s},
        {"DeleteConsumer", false, false, delete_consumer_handlers, s},
    };
    memcpy(methods, all, sizeof all);
    forward_methods(s, "replog.v1.Log", methods, SERVER_LOG_METHODS, needs_leader);
}

void services_admin_methods(struct server *s, struct rpc_method methods[SERVER_ADMIN_METHODS]) {
    methods[0] = (struct rpc_method){"InitCluster", false, false, init_cluster_handlers, s};
    methods[1] = (struct rpc_method){"ChangeMember", false, false, change_member_handlers, s};
    methods[3] = (struct rpc_method){"Verify", false, false, verify_handlers, s};
    methods[2] = (struct rpc_method){"Backup", false, true, backup_handlers, s};
    methods[4] = (struct rpc_method){"SetLogLevel", false, false, log_level_handlers, s};
    forward_methods(s, "replog.v1.Admin", methods, SERVER_ADMIN_METHODS, needs_leader);
}

void services_free(struct server *s) {
    free(s->appends);
    free(s->reads);
    free(s->scans);
    forwards_free(s);
    access_free(s);
    s->appends = NULL;
    s->reads = NULL;
    s->scans = NULL;
}
