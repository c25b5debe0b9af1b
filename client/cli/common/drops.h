/* drops.h: reports what a change of the retention drops, for `log set` and `topic set`. */
#ifndef CLIENT_CLI_COMMON_DROPS_H
#define CLIENT_CLI_COMMON_DROPS_H

#include "client/cli/common/cli.h"
#include "client/lib/logs.h"

/* Set the first two fields, and leave the rest zero. */
struct drops {
    const struct cli *cli;
    bool is_dry_run;
    bool is_known;            /* the last drops_add has succeeded */
    struct log_preview total; /* `log` and upto_seq are those of the last log */
};

/* Returns the timeout of a call on which a change does not depend. Such calls need a working store,
 * and the change may have to free a full disk. */
uint32_t drops_brief_timeout_ms(const struct cli *cli);
/* Adds what a LOG_SET would drop from a log. Only a dry run should fail after an error. */
replog_status drops_add(struct drops *d, const char *log, const struct log_record *record,
                        replog_error *err);
/* Writes a further line, or the JSON member "drops". n_records are those before the change. Warns
 * instead if the drops are unknown. `is_topic` omits the seq, which belongs to a single log. */
void drops_put(struct buffer *b, const struct drops *d, uint64_t n_records, bool is_topic);

#endif
