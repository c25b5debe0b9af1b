#include "client/lib/calls/identity.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/calls/handle.h"
#include "client/lib/calls/inherited.h"

static void describe(uint64_t wanted, uint64_t found, char text[CLIENT_FOREIGN_BYTES]) {
    snprintf(text, CLIENT_FOREIGN_BYTES,
             "the call is for cluster %016" PRIx64 ", and this is cluster %016" PRIx64, wanted,
             found);
}

void client_set_cluster_locked(replog_client *c, uint64_t cluster_id) {
    if (c->cluster_id || !cluster_id) return;
    snprintf(c->cluster_text, sizeof c->cluster_text, "%016" PRIx64, cluster_id);
    c->cluster_id = cluster_id;
}

size_t client_cluster_header_locked(const replog_client *c, struct rpc_header *header) {
    *header = (struct rpc_header){"replog-cluster", c->cluster_text};
    return c->cluster_id != 0;
}

bool client_accepts_reply_locked(replog_client *c, const struct rpc_call *call,
                                 char text[CLIENT_FOREIGN_BYTES]) {
    const char *named = rpc_call_metadata(call, "replog-cluster");
    uint64_t cluster_id = named ? strtoull(named, NULL, 16) : 0;
    client_set_cluster_locked(c, cluster_id);
    if (!cluster_id || cluster_id == c->cluster_id) return true;
    describe(c->cluster_id, cluster_id, text);
    return false;
}

bool client_is_foreign(replog_cause cause) {
    return cause == REPLOG_CAUSE_OTHER_CLUSTER || cause == REPLOG_CAUSE_NO_CLUSTER;
}

void replog_client_take_large(replog_client *client) {
    client_of(client)->takes_large = true;
}

uint64_t replog_client_cluster_id(replog_client *client) {
    replog_client *c = client_of(client);
    if (client_is_inherited(c)) return 0;
    mutex_lock(&c->mu);
    uint64_t cluster_id = c->cluster_id;
    mutex_unlock(&c->mu);
    return cluster_id;
}
