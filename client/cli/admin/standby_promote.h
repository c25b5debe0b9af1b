/* standby_promote.h: replog standby promote. */
#ifndef CLIENT_CLI_ADMIN_STANDBY_PROMOTE_H
#define CLIENT_CLI_ADMIN_STANDBY_PROMOTE_H

#include "client/cli/common/cli.h"

struct promote_options {
    bool is_dry_run, is_confirmed, accepts_loss;
};
/* Returns the exit status. Needs cli_connect. */
int standby_promote(struct cli *cli, struct promote_options options);

#endif
