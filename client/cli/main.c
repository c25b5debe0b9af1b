#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/common/cli.h"
#include "client/cli/common/commands.h"
#include "client/cli/common/table.h"
#include "client/cli/common/verbs.h"

static const char usage[] =
    "replog: the command line of replog, a replicated write-ahead log\n"
    "\n"
    "usage: replog [-e HOST:PORT,...] [--log NAME] [--json] [--timeout MS] COMMAND ...\n"
    "       replog help [COMMAND [VERB]]\n"
    "       replog ls [PREFIX]\n"
    "       replog version\n"
    "\n"
    "Reads and writes the log of a cluster of replogd processes, and administers it.\n"
    "'ls' is short for the verb 'list', and alone for 'log list'.\n"
    "\n"
    "Records and keys:\n"
    "  append      appends records, one by one or in atomic batches\n"
    "  read        prints the records of the log; --follow waits for new ones\n"
    "  get         prints the value of a key in the store\n"
    "  scan        prints the keys and values of the store, or a part of them\n"
    "  log         creates, changes, lists, copies and deletes named logs\n"
    "  truncate    drops the head of the log, once the stores of all members hold it\n"
    "  erase       erases the bytes of dropped data on all members now\n"
    "\n"
    "Topics and their groups:\n"
    "  topic       creates, changes, describes and deletes topics with all partitions\n"
    "  group       shows the lag of Kafka's groups, and moves or deletes them\n"
    "  transaction  lists and aborts the open transactions, which hold readers back\n"
    "\n"
    "Readers, writers and jobs:\n"
    "  consumer    named positions in the log, which can hold back its truncation\n"
    "  session     sessions with a name, for processes that replace each other\n"
    "  work        runs a command for each job of a shared consumer\n"
    "  timer       lists and cancels records for later, and shows when keys expire\n"
    "\n"
    "Users and rights:\n"
    "  user        sets, deletes and lists the users with a password\n"
    "  acl         permits and denies access to topics, groups and named logs\n"
    "  quota       limits the bytes a second of users and client ids\n"
    "\n"
    "Setting up and changing a cluster:\n"
    "  dev         runs a local cluster in the foreground\n"
    "  init        creates the cluster, once, from the members that --cluster names\n"
    "  tls         creates and renews certificates, and creates tokens\n"
    "  member      lists, adds, replaces and removes members\n"
    "  standby     shows the standbys in another region, and moves the cluster there\n"
    "  upgrade     finishes an upgrade, after all members have a new version\n"
    "  align-time  brings the cluster's time to the clocks, after their correction\n"
    "  moved       accepts the directory of a member that was moved to another disk\n"
    "\n"
    "Watching and checking a cluster:\n"
    "  status      shows the cluster, its members, and what holds truncation back\n"
    "  top         shows health, rates, latencies, lag and disk space live\n"
    "  health      checks that one member can serve requests\n"
    "  verify      compares the logs and the stores of all members\n"
    "  checkpoint  makes every member flush its store\n"
    "  log-level   changes how much the members log, for some time\n"
    "  bench       measures appends or reads\n"
    "\n"
    "Backups and repairs:\n"
    "  backup      copies the log and the store to a file, and verifies such files\n"
    "  archive     enables, shows and checks the continuous backup and history in S3\n"
    "  restore     makes a new cluster from a backup, or from an archive\n"
    "  recover     makes a new cluster from the surviving directories\n"
    "  accept-gap  gives up records that no member has, so that readers pass them\n"
    "  wal         verifies or prints a log directory\n"
    "\n";

/* Separate, because C limits the length of a string. */
static const char usage_options[] =
    "  -e, --endpoints LIST  members to connect to, at least one that runs (default:\n"
    "                        REPLOG_ENDPOINTS, else 127.0.0.1:7401)\n"
    "      --client-id ID    names the caller for quotas and 'replog top'\n"
    "      --cluster-id ID   uses only this cluster, and skips endpoints of other ones\n"
    "      --log NAME        the named log for append, get, scan, read, consumer, work,\n"
    "                        timer, truncate, accept-gap and bench (default: REPLOG_LOG,\n"
    "                        else the default log)\n"
    "      --json            prints one JSON object in each line\n"
    "      --tls-ca FILE     authorities that have signed the members' certificates;\n"
    "                        makes the connection encrypted\n"
    "      --tls-cert FILE   the client's own certificate\n"
    "      --tls-key FILE    the private key of that certificate\n"
    "      --timeout MS      for each operation, including its retries (default 10000)\n"
    "      --version         prints the version\n"
    "  -h, --help            prints this text; 'replog COMMAND --help' has the details\n"
    "\n"
    "Sizes are like 4096, 64M, 1.5G or 1GiB, in powers of 1024. Durations are like 500ms,\n"
    "5s, 90m or 7d; a number alone has the unit in the help text. Control characters in\n"
    "names appear as text. On a terminal, so do those in keys and values, and lists have titles.\n"
    "\n"
    "environment:\n"
    "  REPLOG_ENDPOINTS   default of --endpoints\n"
    "  REPLOG_CLIENT_ID   default of --client-id\n"
    "  REPLOG_CLUSTER_ID  default of --cluster-id\n"
    "  REPLOG_LOG         default of --log; other commands ignore it\n"
    "  REPLOG_TLS_CA      default of --tls-ca\n"
    "  REPLOG_TLS_CERT    default of --tls-cert\n"
    "  REPLOG_TLS_KEY     default of --tls-key\n"
    "  REPLOG_TOKEN       a bearer token or USER:PASSWORD, instead of a certificate\n"
    "\n"
    "exit status:\n"
    "  0  done\n"
    "  1  the operation failed\n"
    "  2  wrong usage\n";

static const struct command commands[] = {
    {"append", cmd_append, help_append, ONE_LOG},
    {"get", cmd_get, help_get, ONE_LOG},
    {"scan", cmd_scan, help_scan, ONE_LOG},
    {"read", cmd_read, help_read, ONE_LOG},
    {"consumer", cmd_consumer, help_consumer, ONE_LOG},
    {"work", cmd_work, help_work, ONE_LOG},
    {"timer", cmd_timer, help_timer, ONE_LOG},
    {"log", cmd_log, help_log, WHOLE_CLUSTER},
    {"topic", cmd_topic, help_topic, WHOLE_CLUSTER},
    {"group", cmd_group, help_group, WHOLE_CLUSTER},
    {"transaction", cmd_transaction, help_transaction, WHOLE_CLUSTER},
    {"user", cmd_user, help_user, WHOLE_CLUSTER},
    {"acl", cmd_acl, help_acl, WHOLE_CLUSTER},
    {"quota", cmd_quota, help_quota, WHOLE_CLUSTER},
    {"session", cmd_session, help_session, WHOLE_CLUSTER},
    {"checkpoint", cmd_checkpoint, help_checkpoint, WHOLE_CLUSTER},
    {"truncate", cmd_truncate, help_truncate, ONE_LOG},
    {"erase", cmd_erase, help_erase, WHOLE_CLUSTER},
    {"top", cmd_top, help_top, WHOLE_CLUSTER},
    {"status", cmd_status, help_status, WHOLE_CLUSTER},
    {"health", cmd_health, help_health, WHOLE_CLUSTER},
    {"init", cmd_init, help_init, WHOLE_CLUSTER},
    {"member", cmd_member, help_member, WHOLE_CLUSTER},
    {"standby", cmd_standby, help_standby, WHOLE_CLUSTER},
    {"upgrade", cmd_upgrade, help_upgrade, WHOLE_CLUSTER},
    {"align-time", cmd_align_time, help_align_time, WHOLE_CLUSTER},
    {"bench", cmd_bench, help_bench, ONE_LOG},
    {"moved", cmd_moved, help_moved, WHOLE_CLUSTER},
    {"backup", cmd_backup, help_backup, WHOLE_CLUSTER},
    {"archive", cmd_archive, help_archive, WHOLE_CLUSTER},
    {"restore", cmd_restore, help_restore, WHOLE_CLUSTER},
    {"recover", cmd_recover, help_recover, WHOLE_CLUSTER},
    {"accept-gap", cmd_accept_gap, help_accept_gap, ONE_LOG},
    {"verify", cmd_verify, help_verify, WHOLE_CLUSTER},
    {"log-level", cmd_log_level, help_log_level, WHOLE_CLUSTER},
    {"wal", cmd_wal, help_wal, WHOLE_CLUSTER},
    {"tls", cmd_tls, help_tls, WHOLE_CLUSTER},
    {"dev", cmd_dev, help_dev, WHOLE_CLUSTER},
    {0},
};

static int run(struct cli *cli, const struct command *command, int argc, char **argv) {
    cli_set_command(command->name);
    cli->refuses_log = command->scope != ONE_LOG;
    if (cli->log && !cli_set_log(cli, cli->log)) return CLI_USAGE;
    /* An empty name is an error: a script with an unset variable must not use the default log. */
    if (!cli->log && !cli->refuses_log) cli->log = getenv("REPLOG_LOG");
    optind = 0; /* makes getopt start with a new argv */
    int status = command->run(cli, argc, argv);
    table_flush();
    if (status == CLI_DONE) table_end();
    if (status == CLI_DONE && cli->help) (void)cli_write(command->help, strlen(command->help));
    if (status == CLI_DONE) status = cli_finish_output();
    if (status == CLI_DONE) cli_check_topic(cli); /* the cluster may have a leader by now */
    return status;
}

static const struct option no_options[] = {{0}};

static int print_usage(void) {
    if (cli_write(usage, strlen(usage))) (void)cli_write(usage_options, strlen(usage_options));
    return cli_finish_output();
}

static int print_version(bool is_json) {
    if (is_json)
        cli_print_object(JSON_TEXT("version", REPLOG_VERSION));
    else
        puts("replog " REPLOG_VERSION);
    return cli_finish_output();
}

/* Runs `replog help` with its n arguments. */
static int help(struct cli *cli, int n, char **words) {
    if (n > 2) return cli_usage(NULL, "unexpected argument '%s'", words[2]);
    if (n == 0 || verb_index(words[0], COMMANDS_OF_MAIN) >= 0) return print_usage();
    const struct command *command = commands_find(commands, words[0]);
    if (!command) return CLI_USAGE;
    const struct word_list verbs = commands_verbs(command);
    cli_set_command(command->name);
    cli->log = NULL;
    /* Only a verb is passed on, because a command could take another word for data. */
    if (n == 1 || !verbs.text[0]) return run(cli, command, 2, (char *[]){words[0], "--help", NULL});
    if (verb_find(words[1], verbs.text) < 0) return CLI_USAGE;
    return run(cli, command, 3, (char *[]){words[0], words[1], "--help", NULL});
}

/* Runs the command in argv[0]. May overwrite argv[-1]. */
static int dispatch(struct cli *cli, int argc, char **argv) {
    enum { HELP, VERSION, LS };
    int own = verb_index(argv[0], COMMANDS_OF_MAIN);
    if (own == HELP || own == VERSION) {
        optind = 0;
        if (cli_option(cli, argc, argv, no_options) == '?') return CLI_USAGE;
        if (own == HELP) return help(cli, argc - optind, argv + optind);
        if (optind < argc) return cli_usage(NULL, "unexpected argument '%s'", argv[optind]);
        return cli->help ? print_usage() : print_version(cli->json);
    }
    if (own == LS) {
        *--argv = "log";
        argc++;
    }
    const struct command *command = commands_find(commands, argv[0]);
    return command ? run(cli, command, argc, argv) : CLI_USAGE;
}

int main(int argc, char **argv) {
    static const struct option own[] = {{"version", no_argument, NULL, 'V'}, {0}};
    struct cli cli;
    int failed = cli_begin(&cli);
    if (failed) return failed;
    setenv("POSIXLY_CORRECT", "1", 1); /* options after the command belong to the command */
    for (int option; (option = cli_option(&cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (optind < argc) cli_ignored(argv[optind], "it follows --version");
        return print_version(false);
    }
    unsetenv("POSIXLY_CORRECT");
    if (cli.help) return print_usage();
    if (optind >= argc) {
        fprintf(stderr, "%s%s", usage, usage_options);
        return cli_usage(NULL, "missing COMMAND");
    }
    int status = dispatch(&cli, argc - optind, argv + optind);
    replog_client_close(cli.client);
    return status;
}
