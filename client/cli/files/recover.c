/* replog recover: makes a new cluster from the surviving directories. replogd makes the first one
 * whole, because only it contains the store (server/recover.c). */
#include <inttypes.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/owner.h"
#include "client/cli/common/cli.h"
#include "wal/lineage.h"
#include "wal/offline/adopt.h"

const char help_recover[] =
    "usage: replog recover DIR [OTHER_DIR...] [--accept-gaps] [--supersede | --rehearsal]\n"
    "                      [--archive LOCATION [--archive-credentials FILE]] [--accept-loss]\n"
    "\n"
    "Makes the directory of a stopped member, or a copy of it, the only member of a new\n"
    "cluster. Use it only if most members are lost for good. All records in its log are\n"
    "kept. What the lost members acknowledged after the last one is missing. Sessions end.\n"
    "Start replogd with DIR, and add members with empty directories.\n"
    "\n"
    "It reads all data of DIR first. It takes damaged or missing parts from the\n"
    "directories of other stopped members, which stay unchanged, and from files that were\n"
    "set aside. If parts are still missing, it lists them, and fails without a change.\n"
    "\n"
    "Members of the old cluster stop accepting appends if they find the new one at this\n"
    "member's address. They do not if DIR is a copy, because that may be a rehearsal.\n"
    "\n"
    "      --accept-gaps  gives up the listed parts, and keeps the rest\n"
    "      --supersede  stops the old cluster although DIR is a copy\n"
    "      --rehearsal  never stops it. Use this for a snapshot of a disk, which cannot be\n"
    "                   recognised as a copy\n"
    "      --archive LOCATION  fails without a change if this archive has acknowledged records\n"
    "                   that DIR lacks. A cluster with an archive needs it, except in a rehearsal\n"
    "      --archive-credentials FILE  as for replogd\n"
    "      --accept-loss  recovers without comparing the archive\n"
    "\n"
    "JSON:\n"
    "  member               the number of the member\n"
    "  cluster              the id of the new cluster, in hexadecimal\n"
    "  first_seq, last_seq  the first and the last record in DIR/wal. With named logs,\n"
    "                       the store has earlier ones\n"
    "  last_term            the term of the last record\n"
    "  last_time_us         the time of the last record, in microseconds since 1970\n"
    "  supersedes           true if it stops the old cluster\n";

static void print_result(const char *dir, const struct wal_adoption *a, uint64_t cluster_id,
                         bool supersedes) {
    char time[CLI_TIME_BYTES];
    cli_format_time(a->last_us, time);
    printf("%s is now member %" PRIu64 ", the only one of the new cluster %016" PRIx64 ".\n"
           "It has the records from seq %" PRIu64 " to %" PRIu64 ". The last ones are of %s.\n%s"
           "Missing: records that the lost members acknowledged later, if there were any.\n"
           "Perhaps too many: the last records may never have been acknowledged.\n"
           "%s\n"
           "Next: start replogd with this directory, and add members with empty directories.\n",
           dir, a->member_id, cluster_id, a->first_seq, a->last.seq, time,
           a->first_seq > 1 ? "Earlier records of all logs are in its store, and so are the keys.\n"
                            : "",
           supersedes
               ? "Members of the old cluster stop when they find it at this member's address."
               : "It does not stop the old cluster: keep those members switched off, or apart.");
}

static replog_status save_lineage(const char *path, const struct wal_adoption *a,
                                  uint64_t cluster_id, replog_error *err) {
    return lineage_complete(disk_posix(), path, cluster_id, a->old_cluster_id, &(struct lineage){0},
                            err);
}

/* A copy by `cp -l` has the same files as its original. */
static bool has_hard_links(const char *log_dir) {
    char path[CLI_PATH_BYTES + 8];
    struct stat st;
    (void)snprintf(path, sizeof path, "%s/VOTE", log_dir);
    return stat(path, &st) == 0 && st.st_nlink > 1;
}

/* Runs replogd, whose path it stores in args[0]. Returns true if that has succeeded. */
static bool run_replogd(char **args) {
    char replogd[PATH_MAX];
    pid_t pid;
    int status = 0;
    cli_find_replogd(replogd);
    args[0] = replogd;
    int errnum = posix_spawnp(&pid, replogd, NULL, NULL, args, environ);
    args[0] = NULL;
    if (errnum) fprintf(stderr, "replog recover: cannot run %s: %s\n", replogd, strerror(errnum));
    if (errnum || waitpid(pid, &status, 0) != pid) return false;
    if (WIFSIGNALED(status))
        fprintf(stderr, "replog recover: signal %d has ended %s\n", WTERMSIG(status), replogd);
    return status == 0;
}

/* Finds a wrong location before the directories are read, which may take hours. */
static bool is_archive(char *archive, char *credentials) {
    return run_replogd((char *[]){NULL, "archive-exists", archive, credentials ? credentials : "",
                                  "0", "text", NULL});
}

static bool make_whole(char **dirs, size_t n, bool accepts_gaps, bool accepts_loss, char *archive,
                       char *credentials) {
    char **args = calloc(n + 7, sizeof *args), **next = args;
    if (!args) return false;
    *++next = "recover";
    *++next = accepts_gaps ? "accept-gaps" : "whole";
    if (accepts_loss) {
        *++next = "--accept-loss";
    } else if (archive) {
        *++next = "--archive";
        *++next = archive;
        *++next = credentials ? credentials : "";
    }
    memcpy(next + 1, dirs, n * sizeof *dirs);
    bool is_whole = run_replogd(args);
    free(args);
    return is_whole;
}

int cmd_recover(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"supersede", no_argument, NULL, 's'},
                                        {"rehearsal", no_argument, NULL, 'r'},
                                        {"archive", required_argument, NULL, 'a'},
                                        {"archive-credentials", required_argument, NULL, 'c'},
                                        {"accept-gaps", no_argument, NULL, 'g'},
                                        {"accept-loss", no_argument, NULL, 'l'},
                                        {0}};
    bool is_forced = false, is_rehearsal = false, accepts_gaps = false, accepts_loss = false;
    char *archive = NULL, *credentials = NULL;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        is_forced |= option == 's';
        is_rehearsal |= option == 'r';
        accepts_gaps |= option == 'g';
        accepts_loss |= option == 'l';
        if (option == 'a') archive = optarg;
        if (option == 'c') credentials = optarg;
    }
    if (cli->help) return CLI_DONE;
    if (is_forced && is_rehearsal)
        return cli_usage("recover", "--supersede and --rehearsal exclude each other");
    if (archive ? !*archive : credentials != NULL)
        return cli_usage("recover", "missing option: --archive LOCATION");
    cli_offline(cli);
    if (argc == optind) return cli_usage("recover", "expected a directory");
    char path[CLI_PATH_BYTES];
    struct wal_adoption a;
    replog_error err;
    snprintf(path, sizeof path, "%s/wal", argv[optind]);
    uint64_t cluster_id = config_new_cluster_id(random_u64());
    replog_status status = owner_become(argv[optind], &err);
    if (status == REPLOG_OK && archive && !accepts_loss && !is_archive(archive, credentials))
        return cli_failed(
            REPLOG_FAILED_PRECONDITION,
            "the directory is unchanged: correct --archive, or go on without it with --accept-loss");
    if (status) return cli_failed(status, err.text);
    bool is_linked = has_hard_links(path);
    uint64_t origin = 0;
    accepts_loss |= is_rehearsal && !archive;
    if (!make_whole(argv + optind, (size_t)(argc - optind), accepts_gaps, accepts_loss, archive,
                    credentials))
        return CLI_FAILED;
    bool is_rebuilt = disk_has_mark(disk_posix(), argv[optind], RECOVER_MARK, &origin);
    status = wal_adopt_dir(disk_posix(), path, cluster_id, &a, &err);
    if (!status && is_rebuilt)
        status = disk_remove_mark(disk_posix(), argv[optind], RECOVER_MARK, &err);
    if (status) return cli_failed(status, err.text);
    bool is_copy = a.is_copy || is_linked || (is_rebuilt && origin != RECOVER_OF_ORIGINAL);
    bool supersedes = is_forced || (!is_rehearsal && !is_copy);
    if (supersedes && save_lineage(path, &a, cluster_id, &err) != REPLOG_OK) {
        fprintf(stderr, "replog recover: %s\n", err.text);
        supersedes = false;
    }
    if (cli->json)
        cli_print_object(JSON_NUMBER("member", a.member_id), JSON_ID("cluster", cluster_id),
                         JSON_NUMBER("first_seq", a.first_seq), JSON_NUMBER("last_seq", a.last.seq),
                         JSON_NUMBER("last_term", a.last.term),
                         JSON_NUMBER("last_time_us", a.last_us),
                         JSON_BOOL("supersedes", supersedes));
    else
        print_result(argv[optind], &a, cluster_id, supersedes);
    if (accepts_gaps && is_rebuilt && !cli->json)
        printf(
            "If parts were missing, 'replog status' then names the command that closes each gap of "
            "a log.\nThe old files stay in %s/*.damaged* until you delete them.\n",
            argv[optind]);
    (void)cli_flush();
    fprintf(stderr,
            "replog: warning: any users, passwords, ACLs and quotas are back as of seq %" PRIu64
            ": repeat later revocations; see 'replog user list' and 'replog acl list'\n",
            a.last.seq);
    return CLI_DONE;
}
