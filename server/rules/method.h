/* method.h: the properties of a gRPC method. The table of all methods is server/methods/table.c. */
#ifndef SERVER_RULES_METHOD_H
#define SERVER_RULES_METHOD_H

#include "rpc/rpc.h"
#include "server/rules/roles.h"

enum { METHODS_MAX = 80 }; /* limit of the rows of the table */

enum method_flag {
    /* "stream" before the request, and before the reply, in the .proto file */
    METHOD_STREAM_IN = 1 << 0,
    METHOD_STREAM_OUT = 1 << 1,
    /* Only the leader can process it. Other members forward it, and its failures have an outcome.
     * It cannot have METHOD_STREAM_OUT without METHOD_STREAM_IN. */
    METHOD_LEADER = 1 << 2,
    /* Members and administrators call it, so the limits of clients do not apply (limits.h). */
    METHOD_PRIVILEGED = 1 << 3,
    /* Its handler needs the name and the role of the caller, also after forwarding. Methods with
     * ROLE_ADMIN get them without this flag. */
    METHOD_NAMES_CALLER = 1 << 4,
    METHOD_APPENDS = 1 << 5,        /* its request is an AppendRequest */
    METHOD_MOVES_CONSUMER = 1 << 6, /* its request is a CommitPositionRequest */
    /* Its request is a ReadRequest. Its calls may stay open for ever, so they leave some
     * connections to others. */
    METHOD_FOLLOWS = 1 << 7,
    /* It works while the run loop is stuck (needs.h). */
    METHOD_ALWAYS = 1 << 8,
    /* It changes nothing. A member that lacks its need forwards it to the leader (needs_admit). */
    METHOD_READS = 1 << 9,
    METHOD_CONSUMES = 1 << 10, /* its replies count for the quota of consumers (throttle.h) */
    /* It belongs to the service Logs (scope.h). For a named log, a grant can replace the role. */
    METHOD_OF_LOGS = 1 << 11,
    /* It concerns sessions, which serve all logs. A grant for any log can replace the role. */
    METHOD_OF_SESSIONS = 1 << 12,
    /* Its handler needs the grants of the caller, also after forwarding. */
    METHOD_LISTS_LOGS = 1 << 13,
    METHOD_CREATES_CONSUMER = 1 << 14, /* its request is a CreateConsumerRequest */
    METHOD_WORKS = 1 << 15,            /* its request is a WorkRequest, which may wait for long */
    METHOD_ASKS_MUCH = 1 << 16, /* even for a reader, its request may be as large as an append */
    METHOD_SETS_CONSUMER = 1 << 17, /* its request is a SetConsumerRequest */
    /* These decide which ACL can replace the grant admin (acls_needed). */
    METHOD_CREATES_LOG = 1 << 18,
    METHOD_DROPS = 1 << 19,
    METHOD_IMPORTS = 1 << 20,
    METHOD_DELETES_LOG = 1 << 21,
    /* Field 1 of its request names a consumer, for which a DENY of that group applies. */
    METHOD_OF_CONSUMER = 1 << 22,
    METHOD_DELETES_CONSUMER = 1 << 23,
    METHOD_OF_TOPICS = 1 << 24 /* its request may name a whole topic (names.h) */
};

struct method {
    const char *path; /* "/replog.v1.Log/Append" */
    enum role role;   /* that a caller needs. Calls that need ROLE_ADMIN are logged */
    unsigned flags;   /* of enum method_flag */
    /* NULL for the services that the replica and rpc provide: Peer, health and reflection. */
    const struct rpc_handlers *handlers;
    /* Returns true if a member may forward the request again, although a leader may have applied
     * it. NULL: never. */
    bool (*is_repeatable)(const uint8_t *request, size_t size_bytes);
};

#endif
