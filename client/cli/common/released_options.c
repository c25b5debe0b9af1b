/* The options that each release has added to each command. They decide what an abbreviation means
 * (base/long_options.h). A new option needs no entry until it is released. */
#include <string.h>

#include "client/cli/common/cli.h"

#define SHARED_0_1 "endpoints json timeout help "
#define SHARED_0_3 "tls-ca tls-cert tls-key "
#define SHARED     SHARED_0_1 SHARED_0_3 /* of a command that began in 0.3 */

static const struct {
    const char *command;
    const char *releases[3]; /* ends with NULL */
} released[] = {
    {"", {SHARED_0_1 "version", SHARED_0_3}},
    {"append",
     {SHARED_0_1 "file batch ack delete",
      SHARED_0_3 "value-file format skip whole-batches if-seq if-absent"}},
    {"bench",
     {SHARED_0_1 "size batch inflight rate seconds warmup ack keyed read dir",
      SHARED_0_3 "if-absent"}},
    {"checkpoint", {SHARED_0_1, SHARED_0_3}},
    {"dev", {SHARED_0_1 "nodes dir base-port", SHARED_0_3}},
    {"get", {SHARED_0_1 "stale", SHARED_0_3 "raw"}},
    {"read", {SHARED_0_1 "from to follow markers node", SHARED_0_3 "since new prefix consumer"}},
    {"status", {SHARED_0_1, SHARED_0_3}},
    {"truncate", {SHARED_0_1 "upto", SHARED_0_3 "yes"}},
    {"wal", {SHARED_0_1 "at from", SHARED_0_3 "follow"}},
    {"backup", {SHARED "follow stale"}},
    {"consumer", {SHARED "hold hold-limit from"}},
    {"health", {SHARED}},
    {"init", {SHARED}},
    {"log-level", {SHARED "seconds"}},
    {"member", {SHARED "learner wait incarnation"}},
    {"moved", {SHARED}},
    {"recover", {SHARED}},
    {"restore", {SHARED "dir id to-seq to-time"}},
    {"scan", {SHARED "prefix from to stale"}},
    {"session", {SHARED}},
    {"tls", {SHARED "members role days"}},
    {"top", {SHARED "interval count"}},
    {"verify", {SHARED "at"}},
    {"wal bench", {SHARED "threads size sync seconds warmup dir"}},
};

const char *const *cli_released_options(const char *command) {
    static const char *const none[] = {NULL};
    for (size_t i = 0; i < sizeof released / sizeof released[0]; i++)
        if (strcmp(released[i].command, command) == 0) return released[i].releases;
    return none;
}
