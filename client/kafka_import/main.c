#include <stdlib.h>

#include "client/cli/common/verbs.h"
#include "client/kafka_import/connection.h"

enum { STILL_MS = 10000, MOST_STILL_MS = 3600000 };

static const char help[] =
    "replog-import: moves topics from Kafka to replog, with the same offsets\n"
    "\n"
    "usage: replog-import plan   --from FILE [OPTION...]\n"
    "       replog-import run    --from FILE [OPTION...]\n"
    "       replog-import finish --from FILE [OPTION...]\n"
    "\n"
    "Copies the committed records with their offsets, and then settings, positions of groups\n"
    "and ACLs. It never writes to Kafka. It finds replog like the command line, by the options\n"
    "and variables of 'replog --help', and needs the role admin. Give all three commands the\n"
    "same options. Each may be interrupted and repeated; a cluster has one import at a time.\n"
    "\n"
    "  plan    shows what would be refused or differ, and the space. It changes nothing\n"
    "  run     copies, compares and follows the topics, until it is interrupted\n"
    "  finish  copies the rest, proves the copy, and lets Kafka's clients use it. Stop the\n"
    "          producers and consumers of the topics first\n"
    "\n"
    "      --from FILE              the properties of Kafka's tools, with TLS and SASL\n"
    "      --bootstrap-server LIST  Kafka's brokers, in place of the file's bootstrap.servers\n"
    "      --topics REGEX           only the topics whose whole names match (default: all\n"
    "                               that do not begin with two underscores)\n"
    "      --config KEY=VALUE       replaces a setting in all these topics, such as\n"
    "                               compression.type=zstd; may be repeated\n"
    "      --acls WHICH             narrow (default) leaves out each ACL that also applies to\n"
    "                               other topics or groups, or names a caller that replog has.\n"
    "                               all copies these, too. none copies no ACL\n"
    "      --still DURATION         for how long Kafka must not change in finish (default 10s)\n"
    "      --json                   prints one JSON object in each line\n"
    "      --version                prints the version, and that of librdkafka\n"
    "\n"
    "JSON:\n"
    "One object for each finding.\n"
    "  kind           refused, differs, withheld, password, unused, running, acl, topic,\n"
    "                 space, waiting, progress, proved or finished\n"
    "  subject, text  what it concerns, and the finding; progress has the next ones instead\n"
    "  lag            the offsets that are left to copy\n"
    "  copied, compared, problems  records since this start, and findings of the kind refused\n"
    "\n"
    "exit status:\n"
    "  0  done\n"
    "  1  the command failed, something was refused, or finish has found later records\n"
    "  2  wrong usage\n";

static bool take_pattern(struct import *im) {
    replog_error why;
    if (pattern_new(slice_of_text(optarg), &im->pattern, &why) == REPLOG_OK) return true;
    return !cli_usage(NULL, "--topics needs a regular expression, such as 'orders.*': %s",
                      why.text);
}

static bool take_setting(struct import *im) {
    struct settings s = settings_default(1);
    replog_error why;
    if (!topic_take_edit(&im->overrides, EDIT_SET, optarg)) return false;
    const struct kafka_alterable_config *e = &im->overrides.edits[im->overrides.n_edits - 1];
    if (!settings_edit(&s, e->name, EDIT_SET, e->value, &why) && !settings_check(&s, &s, &why))
        return true;
    return !cli_usage(NULL, "--config: %s", why.text);
}

static bool take_option(struct import *im, int option) {
    if (option == 'f') im->from = optarg;
    if (option == 'b') im->servers = optarg;
    if (option == 't') return take_pattern(im);
    if (option == 'c') return take_setting(im);
    if (option == 's')
        return cli_quantity("--still", optarg, UNIT_MS, 1000, MOST_STILL_MS, &im->still_ms);
    if (option != 'a') return option != '?';
    int choice = verb_index(optarg, "narrow all none");
    im->acls = (enum acl_choice)choice;
    return choice >= 0 || !cli_usage(NULL, "--acls takes narrow, all or none");
}

static int run(struct import *im, int verb) {
    static replog_status (*const commands[])(struct import *) = {plan_print, run_follow,
                                                                 run_finish};
    const replog_client_options options = {
        .session_name = IMPORT_LOG, .window = REPLOG_MAX_INFLIGHT, .window_bytes = UINT64_MAX};
    cli_catch_signals();
    im->cli.uses_stored_names = true;
    /* Before cli_connect, whose hints for errors concern replog. */
    int failed = connection_open(im, &im->k.err) ? cli_failed(im->k.err.status, im->k.err.text)
                                                 : cli_connect(&im->cli, &options);
    if (failed) connection_close(im);
    if (failed) return failed;
    im->k = kafka_caller_of(&im->cli, "target", "");
    window_init(&im->window);
    replog_status status = commands[verb](im);
    failed = status ? cli_failed(status, im->k.err.text) : cli_finish_output();
    replog_client_close(im->cli.client);
    window_free(&im->window);
    import_forget(im);
    connection_close(im);
    kafka_arena_free(&im->k.arena);
    free(im->catalog.logs);
    return failed;
}

int main(int argc, char **argv) {
    static const struct option own[] = {{"from", required_argument, NULL, 'f'},
                                        {"bootstrap-server", required_argument, NULL, 'b'},
                                        {"topics", required_argument, NULL, 't'},
                                        {"config", required_argument, NULL, 'c'},
                                        {"acls", required_argument, NULL, 'a'},
                                        {"still", required_argument, NULL, 's'},
                                        {"version", no_argument, NULL, 'V'},
                                        {0}};
    static struct import im = {.still_ms = STILL_MS};
    cli_program = "replog-import";
    int failed = cli_begin(&im.cli);
    if (failed) return failed;
    im.cli.refuses_log = true;
    for (int option; (option = cli_option(&im.cli, argc, argv, own)) != -1;) {
        if (option == 'V')
            printf("replog-import %s, librdkafka %s\n", REPLOG_VERSION, rd_kafka_version_str());
        if (option == 'V') return cli_finish_output();
        if (!take_option(&im, option)) return CLI_USAGE;
    }
    if (im.cli.help) return cli_write(help, strlen(help)) ? cli_finish_output() : CLI_FAILED;
    int verb = optind < argc ? verb_index(argv[optind], "plan run finish") : -1;
    if (verb < 0) return cli_usage(NULL, "the command is plan, run or finish");
    if (optind + 1 < argc) return cli_usage(NULL, "unexpected argument '%s'", argv[optind + 1]);
    if (!im.from && !im.servers)
        return cli_usage(NULL, "missing --from FILE, or --bootstrap-server");
    return run(&im, verb);
}
