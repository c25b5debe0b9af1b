#include <stdlib.h>

#include "base/array.h"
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
    "Copies the committed records with their offsets, settings, positions of groups, ACLs and\n"
    "quotas. It never writes to Kafka. It finds replog as in 'replog --help', and needs the role\n"
    "admin. Give all commands the same options. Each may be interrupted and repeated; a cluster\n"
    "has one import at a time.\n"
    "\n"
    "  plan    runs the checks of finish, and shows the space. It changes nothing\n"
    "  run     copies, compares and follows the topics, until it is interrupted\n"
    "  finish  copies the rest, proves the copy, and lets Kafka's clients use it. Stop the\n"
    "          producers and consumers first\n"
    "\n"
    "      --from FILE              the properties of Kafka's tools, with TLS and SASL\n"
    "      --bootstrap-server LIST  replaces the file's bootstrap.servers\n"
    "      --topics REGEX           the topics whose whole names match (default: all that do\n"
    "                               not begin with two underscores)\n"
    "      --config [TOPIC:]KEY=VALUE  replaces a setting of that topic, or of all unless they\n"
    "                               would keep less; may be repeated\n"
    "      --without WHAT           moves without topic:NAME, group:NAME, quota:NAME, acl:NAME,\n"
    "                               hidden-quotas or kafka-port. PREFIX* names several topics or\n"
    "                               groups; may be repeated\n"
    "      --acls WHICH             narrow (default) withholds each ALLOW that also applies to\n"
    "                               other topics, groups or replog's callers. all copies these,\n"
    "                               too. none copies no ACL\n"
    "      --still DURATION         for how long Kafka must not change in finish (default 10s)\n"
    "      --json                   prints one JSON object in each line\n"
    "      --version                prints the version, and that of librdkafka\n"
    "\n"
    "JSON:\n"
    "One object for each finding.\n"
    "  kind           refused, omitted, differs, defaults, withheld, password, unused, running,\n"
    "                 shared, acl, quota, topic, space, waiting, progress, proved or finished\n"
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
    if (!pattern_new(slice_of_text(optarg), &im->pattern, &why) &&
        !selection_split(&im->selection, optarg, &why))
        return true;
    return !cli_usage(NULL, "--topics needs a regular expression, such as 'orders.*': %s",
                      why.text);
}

static bool take_setting(struct import *im) {
    const size_t n = strcspn(optarg, ":=");
    const bool has_topic = optarg[n] == ':';
    struct override o = {.topic = {has_topic ? (const uint8_t *)optarg : NULL, has_topic ? n : 0}};
    struct topic_cmd parsed = {0};
    struct settings s = settings_default(1);
    replog_error why;
    if (has_topic && !topics_is_name(o.topic))
        return !cli_usage(NULL, "--config needs the name of one topic before ':'");
    if (!topic_take_edit(&parsed, EDIT_SET, optarg + (has_topic ? n + 1 : 0))) return false;
    if (settings_edit(&s, parsed.edits->name, EDIT_SET, parsed.edits->value, &why))
        return !cli_usage(NULL, "--config: %s", why.text);
    o.setting = settings_find(parsed.edits->name);
    o.value = settings_text(parsed.edits->value);
    EACH_ITEM (im->overrides, other)
        if (other->setting == o.setting && slice_compare(other->topic, o.topic) == 0)
            return !cli_usage(NULL, "give %s only once", setting_rows[o.setting].name);
    if (!ARRAY_GROW(im->overrides.items, im->overrides.n, im->overrides.capacity))
        return !cli_usage(NULL, "too many options");
    im->overrides.items[im->overrides.n++] = o;
    return true;
}

/* The name of a group may be empty. */
static bool take_omission(struct import *im) {
    const char *name = strchr(optarg, ':');
    char kind[16];
    (void)snprintf(kind, sizeof kind, "%.*s", (int)strcspn(optarg, ":"), optarg);
    int index = verb_index(kind, name ? "group topic quota acl" : "hidden-quotas kafka-port");
    if (index < 0 || (name && (!strcmp(name, ":*") || (index > 0 && !name[1]))))
        return !cli_usage(NULL, "--without takes topic:NAME, group:NAME, quota:NAME, acl:NAME, "
                                "hidden-quotas or kafka-port, as in a line with 'refused'");
    if (!ARRAY_GROW(im->omissions.items, im->omissions.n, im->omissions.capacity))
        return !cli_usage(NULL, "too many options");
    im->omissions.items[im->omissions.n++] = optarg;
    return true;
}

static bool take_option(struct import *im, int option) {
    if (option == 'f') im->from = optarg;
    if (option == 'b') im->servers = optarg;
    if (option == 't') return take_pattern(im);
    if (option == 'w') return take_omission(im);
    if (option == 'c') return take_setting(im);
    if (option == 's')
        return cli_quantity("--still", optarg, UNIT_MS, 1000, MOST_STILL_MS, &im->still_ms);
    if (option != 'a') return option != '?';
    int choice = verb_index(optarg, "narrow all none");
    im->acls = (enum acl_choice)choice;
    return choice >= 0 || !cli_usage(NULL, "--acls takes narrow, all or none");
}

static int run(struct import *im, int verb) {
    static import_command *const commands[] = {plan_print, run_follow, run_finish};
    replog_error err;
    const replog_client_options options = {
        .session_name = IMPORT_LOG, .window = REPLOG_MAX_INFLIGHT, .window_bytes = UINT64_MAX};
    cli_catch_signals();
    im->cli.uses_stored_names = true;
    /* Before cli_connect, whose hints for errors concern replog. */
    int failed = connection_open(im, &err) ? cli_failed(err.status, err.text)
                                           : cli_connect(&im->cli, &options);
    if (failed) connection_close(im);
    if (failed) return failed;
    window_init(&im->window);
    replog_status status = commands[verb](im, &err);
    failed = status ? cli_failed(status, err.text) : cli_finish_output();
    replog_client_close(im->cli.client);
    window_free(&im->window);
    import_forget(im);
    connection_close(im);
    free(im->catalog.logs);
    return failed;
}

int main(int argc, char **argv) {
    static const struct option own[] = {{"from", required_argument, NULL, 'f'},
                                        {"bootstrap-server", required_argument, NULL, 'b'},
                                        {"topics", required_argument, NULL, 't'},
                                        {"config", required_argument, NULL, 'c'},
                                        {"without", required_argument, NULL, 'w'},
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
    if (!im.pattern && selection_split(&im.selection, ".*", NULL))
        return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    return run(&im, verb);
}
