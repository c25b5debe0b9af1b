/* replog log copy: its options and its output. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/json.h"
#include "client/cli/data/copy.h"
#include "client/lib/probe.h"

static const char help[] =
    "usage: replog log copy NAME --from LIST [--from-log NAME | --from-default-log]\n"
    "                       [--from-tls-ca FILE] [--from-tls-cert FILE] [--from-tls-key FILE]\n"
    "                       [--compression CODEC]\n"
    "\n"
    "Copies a log into the log NAME of this cluster, and verifies the copy. It has each record\n"
    "once, in the same batches, and all keys, also those whose records were dropped. Records\n"
    "get new seqs and times, but keep their offsets, headers and event times. Consumers,\n"
    "timers and TTLs are not copied. The source is only read.\n"
    "\n"
    "Copy a topic one partition at a time: orders, orders#1, and so on. The older records of\n"
    "a compacted partition keep their order, offsets and tombstones. They need a new or a\n"
    "compacted target. The first such copy may need all members, and is final for the upgrade.\n"
    "\n"
    "NAME is created with the settings of the source, or must never have had a record. No\n"
    "other program may use it during the copy. After an interruption, run the same command\n"
    "again: it compares both logs, and continues. A terminal shows the progress.\n"
    "\n"
    "      --from LIST           members of the source cluster, which may be this one\n"
    "      --from-log NAME       the name of the log there, if it is another one\n"
    "      --from-default-log    copies the default log of the source cluster\n"
    "      --from-tls-ca FILE    like --tls-ca, for the source. The certificates and the\n"
    "                            token of this cluster are never used for the source\n"
    "      --from-tls-cert FILE  like --tls-cert, for the source\n"
    "      --from-tls-key FILE   like --tls-key, for the source\n"
    "      --compression CODEC   lz4, zstd or none, for a new target. Batches that Kafka's\n"
    "                            producers have compressed stay small only with a codec\n"
    "\n"
    "environment:\n"
    "  REPLOG_FROM_TOKEN  a bearer token for the source, instead of a certificate\n"
    "\n"
    "JSON:\n"
    "One object, when the copy is complete.\n"
    "  name             the target log\n"
    "  as_of_seq        the copy shows the source as of this seq of its cluster\n"
    "  records, keys    the numbers that the source had then\n"
    "  old_keys         the keys among these whose records the source had dropped\n"
    "  kept_records     the older records of a compacted partition, in addition to records\n"
    "  same_offsets     true if the source has offsets, and the copy has the same ones\n"
    "  found_records    the records that were in the target before this run\n"
    "  dropped_records  the records that the target has dropped during this run\n";

static bool has_same_offsets(const struct copy *c) {
    return c->from_log && start_of_copy(c) == start_of(&c->original);
}

static void warn_of_topic(const struct copy *c) {
    bool is_in_topic = c->partition.n_partitions > 1;
    partition_warn(is_in_topic ? &c->partition : &c->target_partition,
                   is_in_topic ? "copy each one" : NULL);
    if (is_in_topic && c->target_partition.n_partitions < 2 &&
        strcmp(c->name, c->original.name) != 0)
        fprintf(
            stderr,
            "replog: warning: copies under another name become one topic only when Kafka's tools raise its number of partitions\n");
    if (has_kept_records(c) && !c->imports)
        fprintf(
            stderr,
            "replog: warning: the older records of this compacted partition have lost their order, offsets, headers and tombstones: copy it again when all members of both clusters run version 0.7 or later, without feature_level\n");
    if (c->topic[TOPIC_POLICY] == TOPIC_COMPACTS && c->found_topic[TOPIC_POLICY] != TOPIC_COMPACTS)
        fprintf(
            stderr,
            "replog: warning: only the source is a compacted partition: a retention of log %s also drops the last record of a key\n",
            c->name);
    if (c->topic[TOPIC_APPEND_TIME] && c->records.count)
        fprintf(
            stderr,
            "replog: warning: the partition has LogAppendTime, so Kafka's clients see the time of the copy in its records\n");
    if (c->unset.status)
        fprintf(
            stderr,
            "replog: warning: the copy lacks the start offset of the partition, or its place in the topic: %s\n",
            c->unset.text);
    if (c->ungiven.status)
        fprintf(
            stderr,
            "replog: warning: Kafka's tools see only those settings of the copy that have an effect: %s\n",
            c->ungiven.text);
}

static void warn_of_size(const struct copy *c) {
    uint64_t limit_bytes = c->found.settings.retain_bytes;
    if ((limit_bytes && c->size_bytes > limit_bytes) ||
        (c->dropped_records && exceeds(c, &c->found.settings)))
        fprintf(
            stderr,
            "replog: warning: the copy exceeds the --retain-bytes of log %s, which drops its oldest records\n",
            c->name);
    if (c->original.settings.retain_bytes && !limit_bytes)
        fprintf(
            stderr,
            "replog: warning: the copy has no size limit yet: create its consumers, then run 'replog log set %s --retain-bytes %" PRIu64
            "'\n",
            c->name, c->original.settings.retain_bytes);
    if (!limit_bytes) limit_bytes = c->original.settings.retain_bytes;
    if (limit_bytes && c->size_bytes > max_u64(limit_bytes, c->original.bytes))
        fprintf(
            stderr,
            "replog: warning: the copy is larger than the source, so that limit drops more records. For a small copy, delete it, and copy with --compression zstd\n");
}

static void print_warnings(const struct copy *c) {
    warn_of_topic(c);
    if (c->from_log && !has_same_offsets(c))
        fprintf(stderr,
                "replog: warning: the offsets differ: %" PRIu64 " in the source is %" PRIu64
                " in the copy. To keep them, copy to a log that does not exist yet%s\n",
                start_of(&c->original), start_of_copy(c),
                c->is_offset_refused ? ", while all members run version 0.6 or later" : "");
    if (c->uncompressed.status)
        fprintf(
            stderr,
            "replog: warning: the copy lacks the compression of the source, which 'replog log set' can add later: %s\n",
            c->uncompressed.text);
    if (c->timers)
        fprintf(stderr,
                "replog: warning: the waiting timers of the source (%" PRIu64 ") were not copied: "
                "the copy lacks its records for later, and no key expires there\n",
                c->timers);
    if (c->dropped_records && c->found_topic[TOPIC_POLICY] == TOPIC_COMPACTS)
        fprintf(
            stderr,
            "replog: warning: log %s has already compacted %" PRIu64
            " of the newer records, so these were only verified by their number and their keys\n",
            c->name, c->dropped_records);
    else if (c->dropped_records)
        fprintf(stderr,
                "replog: warning: log %s has already dropped %" PRIu64 " of the copied records, "
                "so records were only verified by their number: check its retention\n",
                c->name, c->dropped_records);
    warn_of_size(c);
    if (c->original.consumers)
        fprintf(stderr, "replog: warning: the consumers of the source were not copied\n");
}

static int print_result(const struct copy *c, bool json) {
    struct buffer line = {0};
    print_warnings(c);
    if (json) {
        buffer_u8(&line, '{');
        json_text_member(&line, "name", c->name);
        json_number_member(&line, "as_of_seq", c->as_of_seq);
        json_number_member(&line, "records", c->records.count);
        json_number_member(&line, "keys", c->keys.count);
        json_number_member(&line, "old_keys", c->old_keys);
        json_number_member(&line, "kept_records", c->kept_records);
        json_number_member(&line, "found_records", found_records(c));
        json_number_member(&line, "dropped_records", c->dropped_records);
        buffer_printf(&line, ",\"same_offsets\":%s", has_same_offsets(c) ? "true" : "false");
        buffer_u8(&line, '}');
    } else {
        buffer_printf(&line,
                      "log %s copied and verified: %" PRIu64 " records and %" PRIu64
                      " keys, as of seq %" PRIu64 " of the source",
                      c->name, c->kept_records + c->records.count, c->keys.count, c->as_of_seq);
        if (found_records(c))
            buffer_printf(&line, "; it already had %" PRIu64 " of the records", found_records(c));
    }
    cli_print(&line);
    buffer_free(&line);
    return CLI_DONE;
}

static int parse(struct copy *c, struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"from", required_argument, NULL, 'f'},
                                        {"from-log", required_argument, NULL, 'l'},
                                        {"from-default-log", no_argument, NULL, 'd'},
                                        {"from-tls-ca", required_argument, NULL, 'a'},
                                        {"from-tls-cert", required_argument, NULL, 'c'},
                                        {"from-tls-key", required_argument, NULL, 'k'},
                                        {"compression", required_argument, NULL, 'z'},
                                        {0}};
    bool is_default = false;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'f') c->from = optarg;
        if (option == 'l') c->from_log = optarg;
        if (option == 'd') is_default = true;
        if (option == 'a') c->from_options.tls_ca = optarg;
        if (option == 'c') c->from_options.tls_cert = optarg;
        if (option == 'k') c->from_options.tls_key = optarg;
        if (option == 'z' && !cli_compression(optarg, &c->compression)) return CLI_USAGE;
        c->has_compression |= option == 'z';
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
    const char *token = getenv("REPLOG_FROM_TOKEN");
    c->from_options.token = token && *token ? token : NULL;
    c->from_options.timeout_ms = cli->timeout_ms;
    c->timeout_ms = cli->timeout_ms ? cli->timeout_ms : CLIENT_TIMEOUT_MS;
    return CLI_DONE;
}

int cmd_log_copy(struct cli *cli, int argc, char **argv) {
    struct copy c = {.window.mu = MUTEX_INITIALIZER};
    cli_set_command("log copy");
    if (parse(&c, cli, argc, argv)) return CLI_USAGE;
    if (cli->help) {
        cli->help = false; /* otherwise main would also print the help text of `replog log` */
        fputs(help, stdout);
        return CLI_DONE;
    }
    c.batch = replog_batch_new();
    c.extras = replog_extras_new();
    cond_init(&c.window.answer);
    progress_start(&c.progress);
    replog_status status = copy_run(&c, cli);
    progress_end(&c.progress);
    bool is_usage = status == REPLOG_INVALID_ARGUMENT && !c.found.id;
    replog_client_close(c.source);
    replog_client_close(c.target);
    cond_destroy(&c.window.answer);
    replog_batch_free(c.batch);
    replog_extras_free(c.extras);
    if (is_usage) return cli_usage(NULL, "%s", c.err.text);
    return status ? cli_failed(status, c.err.text) : print_result(&c, cli->json);
}
