#include "server/methods/table.h"

#include <string.h>

#include "server/methods/services.h"
#include "server/topics/get.h"
#include "wire/append.h"

#define LOG        "/replog.v1.Log/"
#define LOGS       "/replog.v1.Logs/"
#define ADMIN      "/replog.v1.Admin/"
#define PEER       "/replog.v1.Peer/"
#define HEALTH     "/grpc.health.v1.Health/"
#define REFLECTION "ServerReflection/ServerReflectionInfo"

/* Returns true for a request for a session without a name. An unused session does no harm. */
static bool has_no_name(const uint8_t *request, size_t size_bytes) {
    (void)request;
    return size_bytes == 0;
}

static bool always(const uint8_t *request, size_t size_bytes) {
    (void)request;
    (void)size_bytes;
    return true;
}

/* A method that Log and Logs both have. */
#define BOTH(name, role, flags, ...)                                                               \
    {LOG name, role, flags, __VA_ARGS__}, {                                                        \
        LOGS name, role, (flags) | METHOD_OF_LOGS, __VA_ARGS__                                     \
    }

/* The most frequent methods come first, because the table is searched for each call. */
static const struct method table[] = {
    BOTH("Append", ROLE_APPEND, METHOD_LEADER | METHOD_APPENDS | METHOD_OF_TOPICS, &append_handlers,
         append_is_repeatable),
    BOTH("Get", ROLE_READ, METHOD_READS | METHOD_CONSUMES | METHOD_OF_TOPICS, &get_handlers, NULL),
    BOTH("AppendStream", ROLE_APPEND,
         METHOD_STREAM_IN | METHOD_STREAM_OUT | METHOD_LEADER | METHOD_APPENDS | METHOD_OF_TOPICS,
         &append_stream_handlers, append_is_repeatable),
    {LOGS "Work", ROLE_READ,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_LOGS | METHOD_WORKS | METHOD_CONSUMES |
         METHOD_OF_CONSUMER,
     &work_handlers, NULL},
    {LOGS "GetMany", ROLE_READ, METHOD_READS | METHOD_CONSUMES | METHOD_OF_LOGS | METHOD_ASKS_MUCH,
     &get_many_handlers, NULL},
    BOTH("Read", ROLE_READ, METHOD_STREAM_OUT | METHOD_FOLLOWS | METHOD_READS | METHOD_CONSUMES,
         &read_handlers, NULL),
    BOTH("Scan", ROLE_READ, METHOD_STREAM_OUT | METHOD_READS | METHOD_CONSUMES, &scan_handlers,
         NULL),
    {LOG "Status", ROLE_LOGS, METHOD_PRIVILEGED | METHOD_ALWAYS, &status_handlers, NULL},
    BOTH("CommitPosition", ROLE_READ,
         METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_MOVES_CONSUMER | METHOD_OF_CONSUMER,
         &commit_position_handlers, NULL),
    BOTH("ListConsumers", ROLE_READ, METHOD_READS, &list_consumers_handlers, NULL),
    /* ROLE_READ is not enough, because a consumer may hold back truncation. */
    BOTH("CreateConsumer", ROLE_APPEND,
         METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_CREATES_CONSUMER, &create_consumer_handlers,
         NULL),
    BOTH("DeleteConsumer", ROLE_APPEND,
         METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_CONSUMER | METHOD_DELETES_CONSUMER,
         &delete_consumer_handlers, NULL),
    {LOG "OpenSession", ROLE_APPEND, METHOD_LEADER | METHOD_OF_SESSIONS, &open_session_handlers,
     has_no_name},
    {LOG "CloseSession", ROLE_APPEND, METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_SESSIONS,
     &close_session_handlers, NULL},
    {LOG "ListSessions", ROLE_APPEND, METHOD_READS | METHOD_OF_SESSIONS, &list_sessions_handlers,
     NULL},
    {LOG "Checkpoint", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &checkpoint_handlers, NULL},
    BOTH("Truncate", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED | METHOD_DROPS,
         &truncate_handlers, NULL),

    {LOGS "CreateLog", ROLE_ADMIN, METHOD_LEADER | METHOD_OF_LOGS | METHOD_CREATES_LOG,
     &create_log_handlers, NULL},
    {LOGS "SetLog", ROLE_ADMIN, METHOD_LEADER | METHOD_OF_LOGS, &set_log_handlers, NULL},
    {LOGS "PreviewSetLog", ROLE_ADMIN, METHOD_LEADER | METHOD_OF_LOGS, &preview_set_log_handlers,
     NULL},
    {LOGS "DeleteLog", ROLE_ADMIN,
     METHOD_LEADER | METHOD_PRIVILEGED | METHOD_OF_LOGS | METHOD_DELETES_LOG, &delete_log_handlers,
     NULL},
    {LOGS "ListLogs", ROLE_LOGS, METHOD_READS | METHOD_OF_LOGS | METHOD_LISTS_LOGS,
     &list_logs_handlers, NULL},
    {LOGS "CountPartitions", ROLE_READ, METHOD_READS | METHOD_OF_LOGS | METHOD_OF_TOPICS,
     &count_partitions_handlers, NULL},
    /* The Kafka port checks the right to the topic. */
    {LOGS "CreateTopic", ROLE_LOGS,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_LOGS | METHOD_LISTS_LOGS,
     &create_topic_handlers, always},
    {LOGS "ListJobs", ROLE_READ, METHOD_READS | METHOD_OF_LOGS, &list_jobs_handlers, NULL},
    {LOGS "RetryJobs", ROLE_READ,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_LOGS | METHOD_OF_CONSUMER,
     &retry_jobs_handlers, NULL},
    {LOGS "RetryDelayedJobs", ROLE_READ,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_LOGS | METHOD_OF_CONSUMER,
     &retry_delayed_handlers, NULL},
    {LOGS "RetryDeadLetters", ROLE_READ,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_LOGS | METHOD_OF_CONSUMER,
     &retry_letters_handlers, NULL},
    {LOGS "SkipJob", ROLE_READ,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_LOGS | METHOD_OF_CONSUMER, &skip_job_handlers,
     NULL},
    {LOGS "SetConsumer", ROLE_APPEND,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_OF_LOGS | METHOD_SETS_CONSUMER |
         METHOD_OF_CONSUMER,
     &set_consumer_handlers, NULL},
    {LOGS "ListTimers", ROLE_READ, METHOD_READS | METHOD_OF_LOGS, &list_timers_handlers, NULL},
    {LOGS "CancelTimer", ROLE_APPEND, METHOD_LEADER | METHOD_OF_LOGS, &cancel_timer_handlers, NULL},
    {LOGS "ExportKept", ROLE_READ, METHOD_READS | METHOD_CONSUMES | METHOD_OF_LOGS,
     &export_kept_handlers, NULL},
    {LOGS "ImportKept", ROLE_ADMIN, METHOD_LEADER | METHOD_OF_LOGS | METHOD_IMPORTS,
     &import_kept_handlers, always},

    {ADMIN "InitCluster", ROLE_ADMIN, METHOD_PRIVILEGED, &init_cluster_handlers, NULL},
    {ADMIN "ChangeMember", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &change_member_handlers,
     NULL},
    {ADMIN "MoveLeader", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &move_leader_handlers,
     always},
    {ADMIN "Promote", ROLE_ADMIN, METHOD_PRIVILEGED, &promote_handlers, NULL},
    {ADMIN "Verify", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &verify_handlers, always},
    {ADMIN "Backup", ROLE_ADMIN, METHOD_STREAM_OUT | METHOD_PRIVILEGED | METHOD_READS,
     &backup_handlers, NULL},
    {ADMIN "Archive", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &archive_handlers, always},
    {ADMIN "Upgrade", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &upgrade_handlers, always},
    {ADMIN "AlignTime", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &align_time_handlers,
     always},
    {ADMIN "Erase", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &erase_handlers, always},
    {ADMIN "AcceptGap", ROLE_ADMIN, METHOD_LEADER | METHOD_PRIVILEGED, &accept_gap_handlers,
     always},
    /* The handlers of the Kafka port check the rights to topics and groups. */
    {ADMIN "Kafka", ROLE_LOGS,
     METHOD_LEADER | METHOD_NAMES_CALLER | METHOD_LISTS_LOGS | METHOD_ASKS_MUCH, &kafka_handlers,
     NULL},
    {ADMIN "SetLogLevel", ROLE_ADMIN, METHOD_PRIVILEGED | METHOD_ALWAYS, &log_level_handlers, NULL},
    /* Its handler limits the reply to the caller's user, except for administrators. */
    {ADMIN "ListCallers", ROLE_LOGS, METHOD_PRIVILEGED | METHOD_ALWAYS, &list_callers_handlers,
     NULL},

    /* The replica and rpc provide the remaining methods. Their rows only control the access. */
    {PEER "Exchange", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "Introduce", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "Seed", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "History", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "Blocks", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "Mark", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "Hash", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "Log", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "Inspect", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {PEER "ChangeLog", ROLE_MEMBER, METHOD_PRIVILEGED, NULL, NULL},
    {HEALTH "Check", ROLE_NONE, 0, NULL, NULL}, /* shows as little as the page /health */
    {HEALTH "Watch", ROLE_NONE, 0, NULL, NULL},
    {"/grpc.reflection.v1." REFLECTION, ROLE_LOGS, 0, NULL, NULL},
    {"/grpc.reflection.v1alpha." REFLECTION, ROLE_LOGS, 0, NULL, NULL},
};
enum { N_METHODS = sizeof table / sizeof table[0] };
_Static_assert(sizeof table <= METHODS_MAX * sizeof table[0], "raise METHODS_MAX");

const struct method *methods_find(const char *path) {
    for (size_t i = 0; i < N_METHODS; i++)
        if (strcmp(table[i].path, path) == 0) return &table[i];
    return NULL;
}

const struct method *methods_all(size_t *n) {
    *n = N_METHODS;
    return table;
}
