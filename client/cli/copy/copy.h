/* copy.h: copies the records and keys of a log into a named log. */
#ifndef CLIENT_CLI_COPY_COPY_H
#define CLIENT_CLI_COPY_COPY_H

#include "client/cli/copy/copy_state.h"

/* The options that the copies of a log and of a topic share. 'l' is the name in the source. */
#define COPY_OPTIONS                                                                               \
    {"from", required_argument, NULL, 'f'}, {"from-tls-ca", required_argument, NULL, 'a'},         \
        {"from-tls-cert", required_argument, NULL, 'c'},                                           \
        {"from-tls-key", required_argument, NULL, 'k'},                                            \
        {"compression", required_argument, NULL, 'z'}, {"no-groups", no_argument, NULL, 'G'},      \
        {"no-consumers", no_argument, NULL, 'C'}, {"no-times", no_argument, NULL, 'T'}, {          \
        "inexact", no_argument, NULL, 'I'                                                          \
    }
#define COPY_OPTIONS_HELP                                                                          \
    "      --from-tls-ca FILE    like --tls-ca, for the source. The certificates and the\n"        \
    "                            token of this cluster are never used for the source\n"            \
    "      --from-tls-cert FILE  like --tls-cert, for the source\n"                                \
    "      --from-tls-key FILE   like --tls-key, for the source\n"                                 \
    "      --compression CODEC   lz4, zstd or none, for a new target. Batches that Kafka's\n"      \
    "                            producers have compressed stay small only with a codec\n"         \
    "      --no-groups           omits the groups, which must otherwise have no members here\n"    \
    "      --no-consumers        omits the consumers and jobs\n"                                   \
    "      --no-times            does not keep append times as event times\n"                      \
    "      --inexact             accepts other offsets, repeated records, consumers that\n"        \
    "                            are further on here, and dead letters that cannot return\n"       \
    "\n"                                                                                           \
    "environment:\n"                                                                               \
    "  REPLOG_FROM_TOKEN  a bearer token for the source, instead of a certificate\n"
/* Takes a result of cli_option. Returns false after an error message. */
bool copy_take_option(struct copy *c, int option);

/* Opens c->source. */
replog_status copy_connect_source(struct copy *c, const struct cli *cli);
/* Makes or continues the copy with clients of its own, and verifies it. An error is in c->err. */
replog_status copy_run(struct copy *c, const struct cli *cli);

/* Opens a client for a log of the target, with the session of a copy into that log. */
replog_status copy_open_target(const struct cli *cli, const char *log, replog_client **client,
                               replog_error *err);
/* Does the same as copy_run for a new partition of a marked topic, on any thread. The source has no
 * timers, consumers, old keys or kept records. The caller provides c->source, c->target, c->window
 * and both partitions. Afterwards it must check the source for these, and the target's ends. */
replog_status copy_run_small(struct copy *c, const struct listed_log *original);

#endif
