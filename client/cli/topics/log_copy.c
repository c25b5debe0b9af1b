/* replog log copy: its options, the groups of its partition, and its output. */
#include <inttypes.h>

#include "base/error.h"
#include "base/json.h"
#include "client/cli/copy/copy.h"
#include "client/cli/copy/copy_warnings.h"
#include "client/cli/topics/copy_groups.h"
#include "kafka/groups/group_record.h"

static const char help[] =
    "usage: replog log copy NAME --from LIST [--from-log NAME | --from-default-log]\n"
    "                       [--from-tls-ca FILE] [--from-tls-cert FILE] [--from-tls-key FILE]\n"
    "                       [--compression CODEC] [--no-groups] [--no-consumers] [--no-times]\n"
    "                       [--inexact]\n"
    "\n"
    "Copies a log into the log NAME of this cluster, and verifies the copy. It has each record\n"
    "once, in the same batches, and all keys, also those whose records were dropped. Records\n"
    "get new seqs, but keep their offsets, headers and event times. TTLs and records for\n"
    "later keep their deadlines. Groups, consumers and jobs go on as in the source, which is\n"
    "only read. Aborted records of Kafka's transactions leave gaps in the offsets, and the copy\n"
    "ends before an open transaction.\n"
    "\n"
    "For all partitions of a topic, use 'replog topic copy' instead. The older records of\n"
    "a compacted partition keep their order, offsets and tombstones. They need a new or a\n"
    "compacted target.\n"
    "\n"
    "NAME is created with the settings of the source, or must never have had a record. No\n"
    "other program may use it during the copy. After an interruption, run the same command\n"
    "again: it compares both logs, and continues. A terminal shows the progress.\n"
    "\n"
    "      --from LIST           members of the source cluster, which may be this one\n"
    "      --from-log NAME       the name of the log there, if it is another one\n"
    "      --from-default-log    copies the default log of the source cluster\n" COPY_OPTIONS_HELP
    "\n"
    "JSON:\n"
    "One object, when the copy is complete.\n"
    "  name             the target log\n"
    "  as_of_seq        the copy shows the source as of this seq of its cluster\n"
    "  records, keys    the numbers that the source had then\n"
    "  old_keys         the keys among these whose records the source had dropped\n"
    "  kept_records     the older records of a compacted partition, in addition to records\n"
    "  timers           the keys with a TTL and the batches for later that were copied\n"
    "  omitted_timers   always 0\n"
    "  same_offsets     true if the source has offsets, and the copy has the same ones\n"
    "  found_records    the records that were in the target before this run\n"
    "  dropped_records  the records that the target has dropped during this run\n";

static int print_result(const struct copy *c, bool json) {
    struct buffer line = {0};
    copy_warn(c);
    if (json) {
        json_object_of(
            &line, NULL, JSON_TEXT("name", c->name), JSON_NUMBER("as_of_seq", c->as_of_seq),
            JSON_NUMBER("records", c->records.count), JSON_NUMBER("keys", c->keys.count),
            JSON_NUMBER("old_keys", c->old_keys), JSON_NUMBER("kept_records", c->kept_records),
            JSON_NUMBER("timers", c->timers.n_copied), JSON_NUMBER("omitted_timers", 0),
            JSON_NUMBER("found_records", c->found_records),
            JSON_NUMBER("dropped_records", c->dropped_records),
            JSON_BOOL("same_offsets", has_same_offsets(c)));
    } else {
        buffer_printf(&line,
                      "log %s copied and verified: %" PRIu64 " records and %" PRIu64
                      " keys, as of seq %" PRIu64 " of the source",
                      c->name, c->kept_records + c->records.count, c->keys.count, c->as_of_seq);
        if (c->timers.n_copied)
            buffer_printf(&line, ", with %" PRIu64 " timers", c->timers.n_copied);
        if (c->found_records)
            buffer_printf(&line, "; it already had %" PRIu64 " of the records", c->found_records);
    }
    cli_print(&line);
    buffer_free(&line);
    return CLI_DONE;
}

static int parse(struct copy *c, struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {COPY_OPTIONS,
                                        {"from-log", required_argument, NULL, 'l'},
                                        {"from-default-log", no_argument, NULL, 'd'},
                                        {0}};
    bool is_default = false;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (!copy_take_option(c, option)) return CLI_USAGE;
        if (option == 'd') is_default = true;
    }
    c->name = optind < argc ? argv[optind] : "";
    if (cli->help) return CLI_DONE;
    if (optind == argc) return cli_usage(NULL, "copy needs the NAME of a log");
    if (optind + 1 < argc) return cli_usage(NULL, "unexpected argument '%s'", argv[optind + 1]);
    if (!c->from) return cli_usage(NULL, "missing option: --from HOST:PORT,...");
    if (is_default && c->from_log)
        return cli_usage(NULL, "--from-log and --from-default-log exclude each other");
    if (!cli_log_name("NAME", c->name) || (c->from_log && !cli_log_name("--from-log", c->from_log)))
        return CLI_USAGE;
    if (!is_default && !c->from_log) c->from_log = c->name;
    if (strcmp(c->name, GROUP_LOG) == 0)
        return cli_usage(
            NULL,
            "the log " GROUP_LOG
            " is reserved, and Kafka's groups cannot be copied: the copy of a topic has their offsets");
    return CLI_DONE;
}

/* Fetches the positions in the source's partition, as those of the target's partition. */
static replog_status fetch_groups(struct copy *c, const struct cli *cli, struct positions *all,
                                  uint64_t to_index) {
    struct slice topic;
    uint64_t index;
    if (!c->from_log || !topics_split_name(c->from_log, &topic, &index)) return REPLOG_OK;
    replog_status status = copy_connect_source(c, cli);
    if (!status) status = copy_groups_fetch(c, all, topics_log_name(topic, 0).text);
    replog_client_close(c->source);
    c->source = NULL;
    size_t n = 0;
    for (size_t i = 0; i < all->n; i++) {
        if (all->items[i].partition != index) continue;
        all->items[n] = all->items[i];
        all->items[n++].partition = to_index;
    }
    all->n = n;
    return status;
}

/* Replaces *name with the stored one, in `stored`. Keeps the cause of an error. */
static replog_status take_name(struct copy *c, replog_client *client, const char **name,
                               struct log_name *stored) {
    (void)snprintf(stored->text, sizeof stored->text, "%s", *name);
    *name = stored->text;
    replog_status status = partition_take_name(client, "copy", 0, stored, &c->err);
    bool is_topic = status && replog_error_cause(&c->err) == REPLOG_CAUSE_WHOLE_TOPIC;
    return is_topic ? status : copy_explain(c, client, status);
}

static replog_status take_names(struct copy *c, const struct cli *cli, struct log_name stored[2]) {
    replog_status status = c->from_log ? copy_connect_source(c, cli) : REPLOG_OK;
    if (!status && c->from_log) status = take_name(c, c->source, &c->from_log, &stored[0]);
    if (!status)
        status = copy_explain(c, c->target, cli_open_client(cli, NULL, &c->target, &c->err));
    if (!status) status = take_name(c, c->target, &c->name, &stored[1]);
    replog_client_close(c->source);
    replog_client_close(c->target);
    c->source = c->target = NULL;
    return status;
}

static replog_status run(struct copy *c, const struct cli *cli, struct positions *all) {
    struct slice topic;
    uint64_t index = 0;
    bool is_partition = topics_split_name(c->name, &topic, &index);
    if (fetch_groups(c, cli, all, index)) return c->err.status;
    if (!all->n) return copy_run(c, cli);
    if (!is_partition)
        return error_set(
            &c->err, REPLOG_FAILED_PRECONDITION,
            "the source has groups, but no topic can have the log %s: choose another name, or add --no-groups",
            c->name);
    struct copy groups = *c; /* copy_run has clients of its own */
    replog_status status =
        cli_open_client(cli, &(replog_client_options){0}, &groups.target, &groups.err);
    if (!status) status = copy_groups_check(&groups, all);
    if (!status && !copy_run(c, cli)) {
        copy_groups_fit(c, all, index);
        status = copy_groups_commit(&groups, all, topics_log_name(topic, 0).text);
    } else if (!status) {
        status = error_copy(&groups.err, &c->err);
    }
    c->err = groups.err;
    replog_client_close(groups.target);
    return status;
}

int cmd_log_copy(struct cli *cli, int argc, char **argv) {
    struct copy c = {0};
    cli_set_command("log copy");
    if (parse(&c, cli, argc, argv)) return CLI_USAGE;
    if (cli->help) {
        cli->help = false; /* otherwise main would also print the help text of `replog log` */
        fputs(help, stdout);
        return CLI_DONE;
    }
    progress_start(&c.progress);
    struct positions positions = {0};
    struct log_name names[2];
    cli->uses_stored_names = true;
    replog_status status = take_names(&c, cli, names);
    if (!status) status = run(&c, cli, &positions);
    positions_free(&positions);
    progress_end(&c.progress);
    bool is_usage = status == REPLOG_INVALID_ARGUMENT && !c.found.id &&
                    replog_error_cause(&c.err) != REPLOG_CAUSE_WHOLE_TOPIC;
    if (is_usage) return cli_usage(NULL, "%s", c.err.text);
    return status ? cli_failed(status, c.err.text) : print_result(&c, cli->json);
}
