/* replog restore: makes the directory of a new cluster from a backup. replogd does the work,
 * because only it contains the store (server/restore.c). */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/cli/common/cli.h"

const char help_restore[] =
    "usage: replog restore FILE --dir DIR --id N [--to-seq SEQ | --to-time TIME] [--accept-gaps]\n"
    "                      [--accept-cut-off] [--without-archived] [--store-dir DIR]\n"
    "       replog restore --archive LOCATION [--archive-credentials FILE] [--cluster-id ID]\n"
    "                      --dir DIR --id N [--to-seq SEQ | --to-time TIME] [--store-dir DIR]\n"
    "\n"
    "Makes a new cluster of one member from a backup. Start it with 'replogd --id N --dir DIR\n"
    "--cluster N=HOST:PORT', and add members with empty directories. Sessions end.\n"
    "\n"
    "      --dir DIR       must be empty or missing\n"
    "      --store-dir DIR  likewise; for a member with the setting store_dir\n"
    "      --id N          of the member\n"
    "      --to-seq SEQ    includes SEQ, or ends before the batch that contains it as an inner\n"
    "                      record. Default: the end of the backup\n"
    "      --to-time TIME  the state at that time, such as 2026-12-21T14:05:00Z, or in another\n"
    "                      form of 'replog read --since'\n"
    "      --accept-gaps   restores a FILE although its logs lack records. A gap that the\n"
    "                      backup has named as lost needs no option\n"
    "      --accept-cut-off  restores a FILE that lacks its end\n"
    "      --without-archived  restores a FILE that lacks archived records\n"
    "      --archive LOCATION  restores from the archive. replogd needs the same option\n"
    "                      afterwards\n"
    "      --archive-credentials FILE  as for replogd; default: the variables AWS_*\n"
    "      --cluster-id ID  chooses among the clusters that 'replog archive list' shows\n"
    "\n"
    "FILE may be '-', standard input.\n"
    "To bring back a single topic, see 'replog topic copy --help'.\n"
    "\n"
    "JSON:\n"
    "  member        the number of the member\n"
    "  cluster       the id of the new cluster, in hexadecimal\n"
    "  last_seq      the last restored record\n"
    "  last_time_us  the time of the last record, in microseconds since 1970\n"
    "  cut_off       true if FILE broke off before the requested end\n";

int cmd_restore(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"dir", required_argument, NULL, 'd'},
                                        {"store-dir", required_argument, NULL, 'D'},
                                        {"id", required_argument, NULL, 'i'},
                                        {"to-seq", required_argument, NULL, 's'},
                                        {"to-time", required_argument, NULL, 't'},
                                        {"archive", required_argument, NULL, 'a'},
                                        {"archive-credentials", required_argument, NULL, 'c'},
                                        {"accept-gaps", no_argument, NULL, 'g'},
                                        {"accept-cut-off", no_argument, NULL, 'o'},
                                        {"without-archived", no_argument, NULL, 'w'},
                                        {0}};
    uint64_t id = 0, to_seq = UINT64_MAX, to_us = UINT64_MAX;
    char *dir = NULL, *archive = NULL, *credentials = NULL, *store_dir = "", accepted[4] = "";
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'd') dir = optarg;
        if (option == 'D') store_dir = optarg;
        if (strchr("gow", option) && !strchr(accepted, option))
            accepted[strlen(accepted)] = (char)option;
        if (option == 'a') archive = optarg;
        if (option == 'c') credentials = optarg;
        if (option == 'i' && !cli_number("--id", optarg, 1, UINT64_MAX, &id)) return CLI_USAGE;
        if (option == 's' && !cli_number("--to-seq", optarg, 1, UINT64_MAX - 1, &to_seq))
            return CLI_USAGE;
        if (option == 't' &&
            !cli_sure_time("--to-time", optarg, "write a date, or use --to-seq", &to_us))
            return CLI_USAGE;
        if (option == 't' && to_us > clock_wall_us())
            return cli_usage("restore", "--to-time lies in the future");
    }
    if (cli->help) return CLI_DONE;
    if (!archive || !cli->cluster_id) cli_offline(cli);
    if (argc - optind != !archive || (archive && !*archive))
        return cli_usage("restore", "expected one FILE, or --archive LOCATION");
    if (credentials && !archive)
        return cli_usage("restore", "--archive-credentials needs --archive");
    if (accepted[0] && archive)
        return cli_usage(
            "restore",
            "each of --accept-gaps, --accept-cut-off and --without-archived needs a FILE");
    if (!dir || !id)
        return cli_usage("restore", "missing option: %s", dir ? "--id N" : "--dir DIR");
    char replogd[PATH_MAX], numbers[4][24];
    cli_find_replogd(replogd);
    snprintf(numbers[0], sizeof numbers[0], "%" PRIu64, id);
    snprintf(numbers[1], sizeof numbers[1], "%" PRIu64, to_seq);
    snprintf(numbers[2], sizeof numbers[2], "%" PRIu64, to_us);
    snprintf(numbers[3], sizeof numbers[3], "%" PRIu64, cli->cluster_id);
    char *args[] = {replogd,
                    "restore",
                    archive ? archive : argv[optind],
                    dir,
                    numbers[0],
                    numbers[1],
                    numbers[2],
                    cli->json ? "json" : "text",
                    store_dir,
                    archive ? numbers[3] : accepted,
                    archive && !credentials ? "" : credentials,
                    NULL};
    (void)execvp(replogd, args);
    cli_failedf(REPLOG_UNAVAILABLE, "cannot run %s: %s", replogd, strerror(errno));
    return CLI_FAILED;
}
