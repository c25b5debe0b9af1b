/* replog moved: accepts the directory of a member at its new place. */
#include "base/owner.h"
#include "client/cli/common/cli.h"
#include "disk/store_link.h"
#include "wal/wal.h"

const char help_moved[] =
    "usage: replog moved DIR\n"
    "\n"
    "replogd refuses to start with a copy of its directory, because an old copy lacks\n"
    "records that the member has acknowledged. If you have moved the directory to another\n"
    "disk, this command accepts it there. DIR must be the newest state, the member must be\n"
    "stopped, and the directory at the old place must never be used again.\n"
    "\n"
    "JSON:\n"
    "  moved  true if DIR was a copy, which is now accepted\n";

/* Sets *is_copy. Changes nothing if the directory is none. */
static replog_status accept_copy(const char *dir, bool *is_copy, replog_error *err) {
    struct wal *wal = NULL;
    struct wal_options options = {.disk = disk_posix(), .dir = dir, .read_only = true};
    replog_status status = wal_open(&options, &wal, err);
    if (status) return status;
    *is_copy = wal_is_copy(wal);
    options.member_id = wal_identity(wal).member_id;
    options.read_only = false;
    options.is_moved = true;
    wal_close(wal);
    if (!*is_copy) return REPLOG_OK;
    wal = NULL;
    status = wal_open(&options, &wal, err); /* saves the new identity of the files */
    wal_close(wal);
    return status;
}

int cmd_moved(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{0}};
    if (cli_option(cli, argc, argv, own) == '?') return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    cli_offline(cli);
    if (argc - optind != 1) return cli_usage("moved", "expected one directory");
    char path[CLI_PATH_BYTES];
    replog_error err;
    cli_log_dir(argv[optind], path);
    bool is_copy = false;
    replog_status status = owner_become(argv[optind], &err);
    if (status == REPLOG_OK) status = store_link_accept(argv[optind], &err);
    if (status == REPLOG_OK) status = accept_copy(path, &is_copy, &err);
    if (status) return cli_failed(status, err.text);
    if (cli->json)
        cli_print_object(JSON_BOOL("moved", is_copy));
    else if (!is_copy)
        printf("%s has not been moved, and can be used as before.\n", argv[optind]);
    else
        printf("%s can be used at this place. Never start a member with the directory at the old "
               "place again.\n",
               argv[optind]);
    return CLI_DONE;
}
