/* The options that each release has added to each command. They decide what an abbreviation means
 * (base/parsers/long_options.h). A new option needs no entry until it is released. */
#include <string.h>

#include "client/cli/common/cli.h"

#define SHARED_0_1 "endpoints json timeout help "
#define SHARED_0_3 "tls-ca tls-cert tls-key "
#define SHARED_0_4 "cluster-id log "
#define SHARED     SHARED_0_1 SHARED_0_3 /* of a command that began in 0.3 */

static const struct {
    const char *command;
    const char *releases[6]; /* ends with NULL */
} released[] = {
    {"", {SHARED_0_1 "version", SHARED_0_3, SHARED_0_4}},
    {"append",
     {SHARED_0_1 "file batch ack delete",
      SHARED_0_3 "value-file format skip whole-batches if-seq if-absent", SHARED_0_4,
      "at delay header skip-blank time ttl"}},
    {"bench",
     {SHARED_0_1 "size batch inflight rate seconds warmup ack keyed read dir",
      SHARED_0_3 "if-absent", SHARED_0_4 "clients fill get idle-readers logs readers",
      "at headers parts values"}},
    {"checkpoint", {SHARED_0_1, SHARED_0_3, SHARED_0_4}},
    {"dev", {SHARED_0_1 "nodes dir base-port", SHARED_0_3, SHARED_0_4, "kafka-port"}},
    {"get", {SHARED_0_1 "stale", SHARED_0_3 "raw", SHARED_0_4}},
    {"read",
     {SHARED_0_1 "from to follow markers node", SHARED_0_3 "since new prefix consumer",
      SHARED_0_4 "count", "from-offset"}},
    {"status", {SHARED_0_1, SHARED_0_3, SHARED_0_4}},
    {"truncate", {SHARED_0_1 "upto", SHARED_0_3 "yes", SHARED_0_4}},
    {"wal", {SHARED_0_1 "at from", SHARED_0_3 "follow", SHARED_0_4}},
    {"backup", {SHARED "follow stale", SHARED_0_4}},
    {"consumer",
     {(SHARED "hold hold-limit from"), SHARED_0_4, "attempts lease-ms ordered shared",
      "backoff dead-letter no-dead-letter parked time-limit", "dead-letters delayed to"}},
    {"health", {SHARED, SHARED_0_4}},
    {"init", {SHARED, SHARED_0_4}},
    {"log-level", {SHARED "seconds", SHARED_0_4}},
    {"member", {SHARED "learner wait incarnation", SHARED_0_4}},
    {"moved", {SHARED, SHARED_0_4}},
    {"recover", {SHARED, SHARED_0_4 "rehearsal supersede", "archive archive-credentials"}},
    {"restore",
     {SHARED "dir id to-seq to-time", SHARED_0_4, "accept-gaps archive archive-credentials"}},
    {"scan", {SHARED "prefix from to stale", SHARED_0_4 "limit reverse"}},
    {"session", {SHARED, SHARED_0_4}},
    {"tls", {SHARED "members role days", SHARED_0_4}},
    {"top", {SHARED "interval count", SHARED_0_4}},
    {"verify", {SHARED "at", SHARED_0_4}},
    {"wal bench", {SHARED "threads size sync seconds warmup dir", SHARED_0_4}},
    {"log", {SHARED SHARED_0_4 "force no-kv retain-bytes retain-ms", "dry-run", "compression"}},
    {"archive", {SHARED SHARED_0_4 "keep-ms", "archive archive-credentials"}},
    {"log copy",
     {SHARED SHARED_0_4 "from from-log from-default-log from-tls-ca from-tls-cert from-tls-key",
      "compression"}},
    {"work", {SHARED SHARED_0_4 "until-empty"}},
    {"group", {SHARED SHARED_0_4, "dry-run partition to topic"}},
    {"timer", {SHARED SHARED_0_4 "limit"}},
    {"topic", {SHARED SHARED_0_4 "config partitions reset"}},
    {"topic consume", {SHARED SHARED_0_4 "follow limit offset partition since"}},
    {"topic copy",
     {SHARED SHARED_0_4 "compression from from-tls-ca from-tls-cert from-tls-key from-topic"}},
    {"topic get", {SHARED SHARED_0_4 "partition raw"}},
    {"topic produce",
     {SHARED SHARED_0_4 "delete file format header partition skip skip-blank time"}},
    {"transaction", {SHARED SHARED_0_4}},
    {"upgrade", {SHARED SHARED_0_4 "dry-run yes"}},
};

const char *const *cli_released_options(const char *command) {
    static const char *const none[] = {NULL};
    for (size_t i = 0; i < sizeof released / sizeof released[0]; i++)
        if (strcmp(released[i].command, command) == 0) return released[i].releases;
    return none;
}
