/* replog log: creates, changes, lists and deletes named logs. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/drops.h"
#include "client/cli/common/partition.h"
#include "client/cli/common/table.h"
#include "client/cli/common/verbs.h"
#include "client/lib/logs.h"

#pragma GCC diagnostic ignored "-Woverlength-strings" /* gcc and clang have no such limit */
const char help_log[] =
    "usage: replog log create NAME [--retain-ms T] [--retain-bytes SIZE] [--no-kv]\n"
    "                         [--compression CODEC] [--max-message-bytes SIZE]\n"
    "       replog log set NAME [--retain-ms T] [--retain-bytes SIZE] [--dry-run]\n"
    "                      [--compression CODEC] [--max-message-bytes SIZE]\n"
    "       replog log list [PREFIX]\n"
    "       replog log delete NAME [--force]\n"
    "       replog log copy [OPTION...]\n"
    "\n"
    "A named log has its own records, keys, consumers and retention. 'replog --log NAME'\n"
    "selects it. A name has 1 to 128 letters, digits, and characters of .-_:/@+=#\n"
    "The retention of the default log is a setting of replogd. Each partition of a topic is\n"
    "a log: orders#0, which lists show as orders, orders#1, and so on. With several, the\n"
    "name orders is refused: 'replog topic' acts on all of them.\n"
    "\n"
    "  create  creates a log, unless it exists with the same settings\n"
    "  set     changes the given settings, and prints what that drops\n"
    "  list    shows the size, records, records per second, lag and retention of each log\n"
    "          whose name begins with PREFIX. It does not show the default log. KEYS\n"
    "          estimates the part of SIZE that its keys and values take.\n"
    "          Waiting timers follow the retention, with their size and lateness\n"
    "  delete  deletes a log with its records, keys, timers and consumers. This cannot\n"
    "          be undone\n"
    "  copy    copies a log from any cluster; 'replog log copy --help' has its options\n"
    "\n"
    "      --retain-ms T        drops records that are older than T, as in 90m or 7d.\n"
    "                           Their keys stay. 0 means no limit, as in a new log\n"
    "      --retain-bytes SIZE  drops records that are followed by SIZE of newer ones, as\n"
    "                           in 500M or 1.5GiB. 0 means no limit, as in a new log\n"
    "      --no-kv              keeps no keys, so that the retention limits all disk space\n"
    "                           of the log. get, scan and conditions on keys then fail.\n"
    "                           Without it, the key-value view costs about seven times\n"
    "                           the processor time. The choice is final\n"
    "      --compression CODEC  lz4, zstd or none, as in a new log. The leader compresses\n"
    "                           later batches, and sizes count them as stored. Without\n"
    "                           the option, create accepts an existing log with any codec\n"
    "      --max-message-bytes SIZE  max.message.bytes, from 1M to 12M. Permits values up to\n"
    "                           SIZE, at most 10M; a new log takes 1M\n"
    "      --dry-run            prints what set would drop now, and changes nothing\n"
    "      --force              deletes a log that a consumer holds, or #kafka with all groups\n"
    "\n"
    "JSON:\n"
    "create, set and list print one object for each log.\n"
    "  name, id                 its name, and the seq at which it was created\n"
    "  retain_ms, retain_bytes  its retention; 0: no limit\n"
    "  no_kv                    true if it keeps no keys\n"
    "  compression              lz4, zstd or none; or uncompressed, as a topic may have it\n"
    "  max_value_bytes          the limit of a value\n"
    "  first_seq                it has no record before this seq\n"
    "  last_seq                 its last PUT or DELETE; 0: there was none\n"
    "  records, bytes           its PUT and DELETE records, and their size with headers\n"
    "  appended_records         all records since its creation, plus its first offset\n"
    "  appended_bytes           their size\n"
    "  records_per_s            the rate of appends in the last 5 to 10 seconds\n"
    "  bytes_per_s              the same in bytes\n"
    "  consumers                the number of its consumers\n"
    "  lost_consumers           of those that have missed records; they have no lag\n"
    "  lag                      only list: the records that its slowest consumer has not read\n"
    "  key_bytes                only list: the estimated disk space of its keys and values\n"
    "  held_bytes               only list: the part of bytes that only consumers keep\n"
    "  archived_bytes           only list: the part of bytes that has moved to the archive\n"
    "  timers                   only list: its waiting timers, for records and for expiries\n"
    "  timer_bytes              only list: their size, in addition to bytes\n"
    "  timer_late_ms            only list: for how long the first one has been due\n"
    "  partitions               only list: for partition 0, those of its topic; otherwise 0\n"
    "  compacted                only list: true if it also keeps older records of keys\n"
    "  created                  only create: false if the log existed\n"
    "  drops.records            only set: the records that exceed the new retention\n"
    "  drops.bytes              their size\n"
    "  drops.upto_seq           the last of them; 0: there is none\n"
    "  drops.held_records       those of them that a consumer holds\n"
    "\n"
    "delete prints one object.\n"
    "  name     the deleted name\n"
    "  deleted  true\n";

struct log_cmd {
    struct cli *cli;
    const char *name;         /* or the prefix */
    struct log_record record; /* of create or set */
    bool force, is_dry_run;
};

/* ---- Output */

/* Writes a log as a JSON object, without the closing brace. */
static void begin_json(struct buffer *b, const struct listed_log *listed) {
    const replog_log_info *log = &listed->info;
    json_open_object(b, NULL);
    json_members(
        b, JSON_TEXT("name", log->name), JSON_NUMBER("id", log->id),
        JSON_NUMBER("retain_ms", log->settings.retain_ms),
        JSON_NUMBER("retain_bytes", log->settings.retain_bytes),
        JSON_NUMBER("max_value_bytes", listed->max_value_bytes),
        JSON_NUMBER("first_seq", log->first_seq), JSON_NUMBER("last_seq", log->last_seq),
        JSON_NUMBER("records", log->records), JSON_NUMBER("bytes", log->bytes),
        JSON_NUMBER("appended_records", log->appended_records),
        JSON_NUMBER("appended_bytes", log->appended_bytes),
        JSON_NUMBER("records_per_s", log->records_per_s),
        JSON_NUMBER("bytes_per_s", log->bytes_per_s), JSON_NUMBER("consumers", log->consumers),
        JSON_NUMBER("lost_consumers", log->lost_consumers), JSON_BOOL("no_kv", log->settings.no_kv),
        JSON_TEXT("compression", log_compression_name(listed->topic[TOPIC_COMPRESSION])));
}

/* Writes settings as in "7d, 1G, no keys". */
static void put_settings(struct buffer *b, const replog_log_settings *s) {
    char time[QUANTITY_BYTES], size[QUANTITY_BYTES];
    buffer_printf(b, "%s%s%s%s%s", s->retain_ms || s->retain_bytes ? "" : "unlimited",
                  s->retain_ms ? quantity_format(s->retain_ms, UNIT_MS, time) : "",
                  s->retain_ms && s->retain_bytes ? ", " : "",
                  s->retain_bytes ? quantity_format(s->retain_bytes, UNIT_BYTES, size) : "",
                  s->no_kv ? ", no keys" : "");
}

static void put_compression(struct buffer *b, const struct listed_log *log, bool shows_none) {
    if (log->topic[TOPIC_COMPRESSION] || shows_none)
        buffer_printf(b, "; compression: %s", log_compression_name(log->topic[TOPIC_COMPRESSION]));
}

static void put_value_limit(struct buffer *b, const struct listed_log *log, bool shows_usual) {
    char size[QUANTITY_BYTES];
    if (log->max_value_bytes > REPLOG_MAX_VALUE_BYTES || shows_usual)
        buffer_printf(b, "; values up to %s",
                      quantity_format(log->max_value_bytes, UNIT_BYTES, size));
}

/* Prints the result of create, or of set if `created` is NULL. `drops` may be NULL. */
static int print_changed(const struct log_cmd *cmd, const struct listed_log *log,
                         const bool *created, const struct drops *drops) {
    struct buffer line = {0};
    if (cmd->cli->json) {
        begin_json(&line, log);
        if (created) json_bool_member(&line, "created", *created);
    } else {
        const char *state = !created ? "changed" : *created ? "created" : "exists already";
        buffer_printf(&line, "log %s %s; retention: ", log->info.name,
                      cmd->is_dry_run ? "would change" : state);
        put_settings(&line, &log->info.settings);
        put_compression(&line, log, cmd->record.topic_mask != 0);
        put_value_limit(&line, log, cmd->record.max_message_bytes);
    }
    if (drops) drops_put(&line, drops, drops->total.log.info.records, false);
    if (cmd->cli->json) json_close_object(&line);
    cli_print(&line);
    buffer_free(&line);
    return CLI_DONE;
}

static void put_row(struct buffer *b, const replog_log_info *log, int name_width) {
    char lag[24] = "-", size[QUANTITY_BYTES], keys[QUANTITY_BYTES];
    if (log->consumers) snprintf(lag, sizeof lag, "%" PRIu64, log->lag);
    buffer_printf(b,
                  table_is_open() ? "%-*s\t%s\t%s\t%" PRIu64 "\t%" PRIu64 "/s\t%s\t"
                                  : "%-*s %11s %11s %12" PRIu64 " %8" PRIu64 "/s %10s  ",
                  name_width, log->name, cli_format_size("", log->bytes + log->key_bytes, size),
                  log->settings.no_kv ? "-" : cli_format_size("~", log->key_bytes, keys),
                  log->records, log->records_per_s, lag);
    put_settings(b, &log->settings);
    if (log->held_bytes)
        buffer_printf(b, "; consumers hold back %s", cli_format_size("", log->held_bytes, size));
    if (log->archived_bytes)
        buffer_printf(b, "; %s archived", cli_format_size("", log->archived_bytes, size));
    if (log->lost_consumers) buffer_printf(b, "; lost consumers: %" PRIu32, log->lost_consumers);
}

static void put_timers(struct buffer *b, const struct timer_figures *timers) {
    char size[QUANTITY_BYTES];
    if (timers->n == 0) return;
    buffer_printf(b, "; %" PRIu64 " timer%s, %s", timers->n, timers->n == 1 ? "" : "s",
                  cli_format_size("", timers->bytes, size));
    if (timers->late_ms >= TIMERS_LATE_MS)
        buffer_printf(b, ", %" PRIu64 " s late", timers->late_ms / 1000);
}

static uint64_t count_partitions(const struct listed_log *log) {
    return topics_is_name(slice_of_text(log->info.name)) ? log->topic[TOPIC_LAST_PARTITION] + 1 : 0;
}

static void put_topic(struct buffer *b, const struct listed_log *log) {
    if (topic_has_kept(log->topic)) buffer_printf(b, "; compacted, older records not counted");
    if (count_partitions(log) > 1)
        buffer_printf(b, "; first of %" PRIu64 " partitions", count_partitions(log));
}

static void put_listed_json(struct buffer *b, const struct listed_log *log) {
    begin_json(b, log);
    json_members(
        b, JSON_NUMBER("lag", log->info.lag), JSON_NUMBER("key_bytes", log->info.key_bytes),
        JSON_NUMBER("held_bytes", log->info.held_bytes),
        JSON_NUMBER("archived_bytes", log->info.archived_bytes),
        JSON_NUMBER("timers", log->timers.n), JSON_NUMBER("timer_bytes", log->timers.bytes),
        JSON_NUMBER("timer_late_ms", log->timers.late_ms),
        JSON_NUMBER("partitions", count_partitions(log)),
        JSON_BOOL("compacted", topic_compacts(log->topic)));
    json_close_object(b);
}

/* ---- Commands */

static int list_logs(const struct log_cmd *cmd) {
    const struct cli *cli = cmd->cli;
    struct listed_log *logs;
    size_t n, width = strlen("NAME");
    replog_error err;
    if (client_list_logs(cli->client, cmd->name, cli->timeout_ms, &logs, &n, &err))
        return cli_failed(err.status, err.text);
    for (size_t i = 0; i < n; i++)
        if (strlen(logs[i].info.name) > width) width = strlen(logs[i].info.name);
    table_begin(cli->json, "NAME\t>SIZE\t>KEYS\t>RECORDS\t>RATE\t>LAG\tRETENTION");
    if (!cli->json && !table_is_open() && n)
        printf("%-*s %11s %11s %12s %10s %10s  RETENTION\n", (int)width, "NAME", "SIZE", "KEYS",
               "RECORDS", "RATE", "LAG");
    struct buffer line = {0};
    for (size_t i = 0; i < n; i++) {
        buffer_clear(&line);
        if (cli->json) {
            put_listed_json(&line, &logs[i]);
        } else {
            put_row(&line, &logs[i].info, (int)width);
            put_timers(&line, &logs[i].timers);
            put_topic(&line, &logs[i]);
            put_compression(&line, &logs[i], false);
            put_value_limit(&line, &logs[i], false);
        }
        if (!cli_print(&line)) break;
    }
    buffer_free(&line);
    free(logs);
    return CLI_DONE;
}

/* Returns true if the log is a partition of a compacted topic. */
static bool is_compacted(const struct log_cmd *cmd) {
    struct partition p;
    return !partition_find(cmd->cli->client, cmd->name, drops_brief_timeout_ms(cmd->cli), &p,
                           NULL) &&
           p.is_compacted;
}

static int create_log(const struct log_cmd *cmd) {
    const struct cli *cli = cmd->cli;
    struct listed_log log;
    bool created;
    replog_error err;
    if (client_change_log(cli->client, cmd->name, &cmd->record, cli->timeout_ms, &log, &created,
                          &err))
        return cli_failed(err.status, err.text);
    if (created && is_compacted(cmd))
        fprintf(
            stderr,
            "replog: warning: the topic is compacted, and this partition is not: delete it, and use 'replog log copy'\n");
    return print_changed(cmd, &log, &created, NULL);
}

static int print_set(const struct log_cmd *cmd, const struct listed_log *log,
                     const struct drops *drops) {
    if ((cmd->record.flags & (LOG_SETS_MS | LOG_SETS_BYTES)) && is_compacted(cmd))
        fprintf(
            stderr,
            "replog: warning: log %s is a compacted partition: its retention only decides when compaction begins, in place of max.compaction.lag.ms\n",
            cmd->name);
    return print_changed(cmd, log, NULL, drops);
}

static int set_log(const struct log_cmd *cmd) {
    const struct cli *cli = cmd->cli;
    struct drops drops = {cli, .is_dry_run = cmd->is_dry_run};
    struct listed_log log;
    replog_error err;
    replog_status status = drops_add(&drops, cmd->name, &cmd->record, &err);
    if (cmd->is_dry_run)
        return status ? cli_failed(status, err.text) : print_set(cmd, &drops.total.log, &drops);
    if (client_change_log(cli->client, cmd->name, &cmd->record, cli->timeout_ms, &log, NULL, &err))
        return cli_failed(err.status, err.text);
    return print_set(cmd, &log, &drops);
}

static int delete_log(const struct log_cmd *cmd) {
    const struct cli *cli = cmd->cli;
    replog_error err;
    if (replog_delete_log(cli->client, cmd->name, cmd->force, cli->timeout_ms, &err))
        return cli_failed(err.status, err.text);
    return cli_print_deleted(cli, cmd->name);
}

/* Runs set or delete. If the cluster lists no logs now, its leader still checks the name. */
static int change_one(const struct log_cmd *cmd, const char *verb,
                      int (*run)(const struct log_cmd *)) {
    struct log_name name;
    replog_error err;
    (void)snprintf(name.text, sizeof name.text, "%s", cmd->name);
    if (partition_take_name(cmd->cli->client, verb, drops_brief_timeout_ms(cmd->cli), &name,
                            &err) &&
        replog_error_cause(&err) == REPLOG_CAUSE_WHOLE_TOPIC)
        return cli_failed(err.status, err.text);
    return run(&(struct log_cmd){cmd->cli, name.text, cmd->record, cmd->force, cmd->is_dry_run});
}

/* ---- The command line */

static const struct option own[] = {{"retain-ms", required_argument, NULL, 'm'},
                                    {"retain-bytes", required_argument, NULL, 'b'},
                                    {"no-kv", no_argument, NULL, 'n'},
                                    {"dry-run", no_argument, NULL, 'd'},
                                    {"force", no_argument, NULL, 'f'},
                                    {"compression", required_argument, NULL, 'c'},
                                    {"max-message-bytes", required_argument, NULL, 'x'},
                                    {0}};

static const char verb_names[] = "create set list delete copy";
static const struct verb {
    const char *options; /* their letters */
    int (*run)(const struct log_cmd *cmd);
} verbs[] = {{"mbncx", create_log}, {"mbdcx", set_log}, {"", list_logs}, {"f", delete_log}, {0}};

static bool take_limit(const char *name, enum quantity_unit unit, uint64_t plausible,
                       uint64_t *value) {
    if (!cli_quantity(name, optarg, unit, 0, INT64_MAX, value)) return false;
    cli_doubt(name, optarg, unit, plausible);
    return true;
}

static bool take_compression(struct log_record *record) {
    uint64_t value;
    if (!cli_compression(optarg, &value)) return false;
    log_record_set_topic(record, TOPIC_COMPRESSION, value);
    return true;
}

static bool take_message_bytes(struct log_record *record) {
    uint64_t value;
    if (!cli_quantity("--max-message-bytes", optarg, UNIT_BYTES, REPLOG_MAX_VALUE_BYTES,
                      REPLOG_MAX_LARGE_BATCH_BYTES, &value))
        return false;
    record->max_message_bytes = (uint32_t)value;
    return true;
}

static bool take_option(struct log_cmd *cmd, int option) {
    struct log_record *r = &cmd->record;
    switch (option) {
    case 'm':
        r->flags |= LOG_SETS_MS;
        return take_limit("--retain-ms", UNIT_MS, PLAUSIBLE_RETAIN_MS, &r->retain_ms);
    case 'b':
        r->flags |= LOG_SETS_BYTES;
        return take_limit("--retain-bytes", UNIT_BYTES, PLAUSIBLE_RETAIN_BYTES, &r->retain_bytes);
    case 'n':
        r->flags |= LOG_NO_KV;
        return true;
    case 'c':
        return take_compression(r);
    case 'x':
        return take_message_bytes(r);
    case 'd':
        return cmd->is_dry_run = true;
    case 'f':
        return cmd->force = true;
    default:
        return false;
    }
}

int cmd_log(struct cli *cli, int argc, char **argv) {
    if (argc > 1 && strcmp(argv[1], "copy") == 0) return cmd_log_copy(cli, argc - 1, argv + 1);
    struct log_cmd cmd = {.cli = cli};
    bool given[128] = {false};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (!take_option(&cmd, option)) return CLI_USAGE;
        given[option] = true;
    }
    if (cli->help) return CLI_DONE;
    int n = argc - optind - 1;
    const char *word = argv[optind];
    int index = verb_find(word, verb_names);
    if (index < 0) return CLI_USAGE;
    const struct verb *verb = &verbs[index];
    if (!verb->run) return cli_usage(NULL, "write the options after 'log copy'");
    for (const struct option *o = own; o->name; o++)
        if (given[o->val] && !strchr(verb->options, o->val))
            return cli_usage(NULL, "%s has no option --%s", word, o->name);
    bool lists = verb->run == list_logs;
    if (n > 1) return cli_usage(NULL, "unexpected argument '%s'", argv[optind + 2]);
    if (n == 0 && !lists) return cli_usage(NULL, "%s needs the NAME of a log", word);
    if (verb->run == set_log && !cmd.record.flags && !cmd.record.max_message_bytes)
        return cli_usage(
            NULL, "set needs --retain-ms, --retain-bytes, --compression or --max-message-bytes");
    cmd.record.change = verb->run == set_log ? LOG_SET : LOG_CREATE;
    cmd.name = n ? argv[optind + 1] : "";
    char *star = lists && n ? strchr(argv[optind + 1], '*') : NULL;
    if (star && !star[1]) *star = '\0'; /* a prefix as in a grant */
    if ((!lists || *cmd.name) && !cli_log_name(lists ? "PREFIX" : "NAME", cmd.name))
        return CLI_USAGE;
    int status = cli_connect(cli, NULL);
    if (status) return status;
    return lists || verb->run == create_log ? verb->run(&cmd) : change_one(&cmd, word, verb->run);
}
