/* replog topic: the options and verbs for all partitions of a topic. */
#include "client/cli/topics/topic.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/common/verbs.h"
#include "client/cli/topics/transaction.h"
#include "client/cli/topics/records.h"
#include "kafka/topic_defaults.h"

#pragma GCC diagnostic ignored "-Woverlength-strings" /* gcc and clang have no such limit */
const char help_topic[] =
    "usage: replog topic create NAME [--partitions N] [--config KEY=VALUE]...\n"
    "       replog topic set NAME [--partitions N] [--config KEY=VALUE]... [--reset KEY]...\n"
    "                        [--dry-run]\n"
    "       replog topic list [PREFIX]\n"
    "       replog topic describe NAME\n"
    "       replog topic delete NAME\n"
    "       replog topic produce NAME [KEY] VALUE [OPTION...]\n"
    "       replog topic consume NAME [OPTION...]\n"
    "       replog topic get NAME KEY [OPTION...]\n"
    "       replog topic copy NAME --from LIST [OPTION...]\n"
    "\n"
    "Acts on all partitions of a topic, which are the logs orders#0, orders#1, and so on.\n"
    "A name has 1 to 122 letters, digits, and characters of .-_\n"
    "A change needs the right admin for all partitions. If it is interrupted, repeat the\n"
    "command. --timeout limits the time without progress.\n"
    "\n"
    "  create    creates a topic, unless it exists with the given partitions and settings\n"
    "  set       changes settings, or adds partitions. Prints what a new retention drops\n"
    "  list      shows the partitions, records, size and retention of each topic\n"
    "  describe  also shows its settings and limits, the offsets of each partition, and\n"
    "            the lag of its groups and consumers\n"
    "  delete    deletes its records, and the offsets of its groups. Also deletes partitions\n"
    "            that an unfinished command has left. This cannot be undone\n"
    "  produce   appends a record, or a file. This and the next verbs have their own --help\n"
    "  consume   prints its records, follows them, or shows the one at an offset\n"
    "  get       prints the last value of a key\n"
    "  copy      brings a topic from another cluster, or back from a backup\n"
    "\n"
    "      --partitions N      their total number (default 1, or topic_defaults), which\n"
    "                          can only rise. Most keys then get another partition\n"
    "      --config KEY=VALUE  a setting of Kafka's topics. Times and sizes may have a unit,\n"
    "                          which a retention below 1h or 64K needs\n"
    "      --reset KEY         returns a setting to its default\n"
    "      --dry-run           checks what set would change, prints what it would drop now,\n"
    "                          and changes nothing\n"
    "\n"
    "settings:\n"
    "  retention.ms            drops older records, as in 30d (default 7d; -1: never)\n"
    "  retention.bytes         limits each partition, as in 10G (default -1: no limit)\n"
    "  cleanup.policy          delete; compact keeps the last record of each key; or both\n"
    "  replog.kv.view          false makes a compacted topic much cheaper, but `replog get` and\n"
    "                          `replog scan` refuse it. The choice is final\n"
    "  min.compaction.lag.ms   compaction leaves younger records alone\n"
    "  max.compaction.lag.ms   compaction reaches a record within this time\n"
    "  delete.retention.ms     compaction keeps a tombstone for this time\n"
    "  compression.type        producer, gzip, snappy, lz4, zstd or uncompressed\n"
    "  message.timestamp.type  CreateTime or LogAppendTime\n"
    "  max.message.bytes       limits a compressed batch, up to 12M. A value has up to 10M\n"
    "  message.timestamp.after.max.ms  refuses later times (default 1h)\n"
    "  message.timestamp.before.max.ms  refuses earlier times\n"
    "  replog.transactions     false protects conditions and TTLs from transactions\n"
    "\n"
    "JSON:\n"
    "create and set print one object.\n"
    "  name, partition_count  the topic, and the number of its partitions\n"
    "  created                only create: false if the topic existed\n"
    "  drops.records          only set with a retention: the records that exceed it\n"
    "  drops.bytes            their size\n"
    "  drops.held_records     those of them that a consumer holds\n"
    "\n"
    "list and describe print one object for each topic.\n"
    "  name, partition_count  the topic, and the number of its partitions\n"
    "  records, bytes         its offsets, including compacted ones, and its size\n"
    "  policy                 its cleanup.policy\n"
    "  retention_ms           the shortest one among its partitions; null: no limit\n"
    "  retention_bytes        likewise\n"
    "\n"
    "describe prints these, too.\n"
    "  settings[].name         a setting that has an effect, or was given\n"
    "  settings[].value        its text\n"
    "  settings[].source       default, topic, or ignored if it has no effect\n"
    "  limits[].name           batch, or the key, value or headers of a record\n"
    "  limits[].bytes          the largest size\n"
    "  partitions[].partition  the number of a partition\n"
    "  partitions[].start      its first offset; null: it is missing, or not readable\n"
    "  partitions[].end        the offset of its next record\n"
    "  partitions[].bytes      its size, including keys and archived records\n" TRANSACTION_HELD_HELP
    "  readers[].name          a reader of the topic\n"
    "  readers[].kind          group, or consumer for one of 'replog consumer'\n"
    "  readers[].lag           the records that it has not processed\n"
    "  readers[].partition     the partition with most of them; null: it has no lag\n"
    "\n"
    "delete prints one object.\n"
    "  name, deleted  the topic, and true\n";

static const struct option own[] = {{"partitions", required_argument, NULL, 'p'},
                                    {"config", required_argument, NULL, 'c'},
                                    {"reset", required_argument, NULL, 'r'},
                                    {"dry-run", no_argument, NULL, 'd'},
                                    {0}};

static const char verb_names[] = "create set list describe delete produce consume get copy";
static const struct verb {
    const char *options; /* their letters */
    replog_status (*run)(struct topic_cmd *cmd);
    /* Replaces those two for a verb with its own options and help text. argv[0] is the verb. */
    int (*command)(struct cli *cli, int argc, char **argv);
} verbs[] = {
    {"pc", topic_create, NULL}, {"pcrd", topic_set, NULL}, {"", topic_list, NULL},
    {"", topic_describe, NULL}, {"", topic_delete, NULL},  {.command = topic_produce},
    {.command = topic_consume}, {.command = topic_get},    {.command = topic_copy},
};

/* Returns a value without its unit. The leader judges all other values. */
static const char *plain_value(enum setting i, const char *text, char number[QUANTITY_BYTES]) {
    enum quantity_unit unit = setting_unit(i);
    uint64_t value;
    if (unit == UNIT_NONE || quantity_parse(text, unit, 0, INT64_MAX, &value, NULL)) return text;
    (void)snprintf(number, QUANTITY_BYTES, "%" PRIu64, value);
    return number;
}

bool topic_take_edit(struct topic_cmd *cmd, enum edit edit, const char *text) {
    size_t n = edit == EDIT_SET ? strcspn(text, "=") : strlen(text);
    const struct slice name = {(const uint8_t *)text, n};
    enum setting i = settings_find(name);
    if (edit == EDIT_SET && (!text[n] || strlen(text) > INT16_MAX))
        return !cli_usage(NULL, "--config needs KEY=VALUE, as in retention.ms=30d, got '%.80s'",
                          text);
    if (i == SETTINGS) return !cli_usage(NULL, "a topic has no setting '%.*s'", (int)n, text);
    for (size_t k = 0; k < cmd->n_edits; k++)
        if (slice_compare(cmd->edits[k].name, name) == 0)
            return !cli_usage(NULL, "give %s only once", setting_rows[i].name);
    /* An unset variable would make a topic that never drops a record, and that choice is final. */
    if (edit == EDIT_SET && i == SETTING_POLICY && !text[n + 1 + strspn(text + n + 1, " \t\r\n,")])
        return !cli_usage(NULL, "cleanup.policy is empty: give delete or compact. "
                                "retention.ms=-1 keeps all records");
    replog_error why;
    if (edit == EDIT_SET &&
        topic_check_retention(i, settings_text(slice_of_text(text + n + 1)).text, &why))
        return !cli_usage(NULL, "%s", why.text);
    struct slice value = {0};
    if (edit == EDIT_SET) value = slice_of_text(plain_value(i, text + n + 1, cmd->numbers[i]));
    cmd->edits[cmd->n_edits++] = (struct kafka_alterable_config){name, edit, value};
    return true;
}

static bool take_option(struct topic_cmd *cmd, int option) {
    if (option == 'd') return cmd->is_dry_run = true;
    if (option == 'p')
        return cli_number("--partitions", optarg, 1, REPLOG_MAX_LOGS, &cmd->n_partitions);
    return option != '?' && topic_take_edit(cmd, option == 'c' ? EDIT_SET : EDIT_RESET, optarg);
}

static int run(struct cli *cli, struct topic_cmd *cmd, const struct verb *verb) {
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    cmd->k = kafka_caller_of(cli, "topic", cmd->name);
    cmd->rows.is_json = cli->json;
    replog_status status = verb->run(cmd);
    if (status) cmd->rows.is_nested = false; /* a part of an object must not look complete */
    rows_close(&cmd->rows);
    free(cmd->catalog.logs);
    kafka_arena_free(&cmd->k.arena);
    return status ? cli_failed(status, cmd->k.err.text) : CLI_DONE;
}

int cmd_topic(struct cli *cli, int argc, char **argv) {
    cli->uses_stored_names = true;
    int index = verb_index(argv[1], verb_names);
    if (index >= 0 && verbs[index].command) return verbs[index].command(cli, argc - 1, argv + 1);
    if (verb_index(argv[1], "restore undelete backup") >= 0)
        return cli_usage(
            NULL,
            "there is no verb %s: 'replog topic copy --help' shows how to bring a topic back from a backup",
            argv[1]);
    if (verb_is_wrong(argv[1], verb_names)) return CLI_USAGE;
    struct topic_cmd cmd = {.cli = cli};
    bool given[128] = {false};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1; given[option] = true)
        if (!take_option(&cmd, option)) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    const char *word = argv[optind];
    int n = argc - optind - 1;
    if ((index = verb_find(word, verb_names)) < 0) return CLI_USAGE;
    const struct verb *verb = &verbs[index];
    if (verb->command) return cli_usage(NULL, "write the options after 'topic %s'", word);
    for (const struct option *o = own; o->name; o++)
        if (given[o->val] && !strchr(verb->options, o->val))
            return cli_usage(NULL, "%s has no option --%s", word, o->name);
    bool lists = verb->run == topic_list;
    if (n > 1) return cli_usage(NULL, "unexpected argument '%s'", argv[optind + 2]);
    if (n == 0 && !lists) return cli_usage(NULL, "%s needs the NAME of a topic", word);
    if (verb->run == topic_set && !cmd.n_partitions && !cmd.n_edits)
        return cli_usage(NULL, "set needs --partitions, --config or --reset");
    cmd.name = n ? argv[optind + 1] : "";
    if (!lists && !topics_is_name(slice_of_text(cmd.name)))
        return cli_usage(NULL, "NAME '%.200s' is invalid: " TOPICS_NAME_RULES, cmd.name);
    if (lists && *cmd.name && !cli_log_name("PREFIX", cmd.name)) return CLI_USAGE;
    return run(cli, &cmd, verb);
}
