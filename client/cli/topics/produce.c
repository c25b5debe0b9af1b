/* replog topic produce. Records travel as appends over several logs, which are atomic. So the topic
 * always has a prefix of a file, which the separate batches of a Produce request cannot ensure. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/json.h"
#include "client/cli/import/append_extras.h"
#include "client/cli/import/import.h"
#include "client/cli/topics/lookup.h"
#include "client/cli/topics/records.h"
#include "client/lib/calls/batch.h"
#include "client/lib/calls/probe.h"
#include "client/lib/calls/record_extras.h"
#include "kafka/batches/batch.h"
#include "record/levels.h"
#include "record/part.h"

static const char help[] =
    "usage: replog topic produce NAME [KEY] VALUE [--partition N] [--header NAME=VALUE]...\n"
    "                            [--time TIME]\n"
    "       replog topic produce NAME --delete KEY\n"
    "       replog topic produce NAME --file FILE|- [--format FORMAT] [--skip N] [--skip-blank]\n"
    "                            [--keep-partitions | --repartition]\n"
    "\n"
    "Appends records to an existing topic, with the checks of the Kafka port. A key goes to the\n"
    "partition that Kafka's Java client chooses; records without a key go to any. Write '--'\n"
    "before a KEY or VALUE that begins with '-'.\n"
    "\n"
    "      --partition N    writes to this partition instead\n"
    "      --header NAME=VALUE  adds a header to each record; may be repeated\n"
    "      --time TIME      of the event, like 2026-12-21T14:05:00Z or '1h ago' (default: now)\n"
    "      --delete KEY     appends a tombstone to KEY's partition, and to each other one in which\n"
    "                       'topic get' finds a value. --partition omits that search\n"
    "      --file FILE      appends each line of a file. '-' is standard input\n"
    "      --format FORMAT  tsv, json or bytes: as for 'replog append'. tsv has\n"
    "                       KEY<TAB>VALUE or VALUE; json also takes 'topic consume --json'\n"
    "                       and 'kcat -J'. There, a null value is a tombstone\n"
    "      --keep-partitions  writes each line of json to its \"partition\"\n"
    "      --repartition    lets a key move to another partition than that. A record is still\n"
    "                       refused if it would follow a newer one of its key\n"
    "      --skip N         ignores the first N lines\n"
    "      --skip-blank     also ignores empty lines with --format bytes\n"
    "\n"
    "To export and import a topic, with each key in its partitions and in its order:\n"
    "\n"
    "    replog topic consume orders --json >orders.jsonl\n"
    "    replog topic produce again --file orders.jsonl --format json --keep-partitions\n"
    "\n"
    "After a failure or Ctrl-C, --file names the --skip with which the same command continues.\n"
    "Without that option, it appends its records again. The lines before a refused one are\n"
    "appended, and the error also names the --skip that omits it. Lines for several partitions\n"
    "share an atomic batch, which compression.type does not compress.\n"
    "\n"
    "JSON:\n"
    "  partition, offset  of a single record. The offset may be null if others write to the\n"
    "                     partition while a transaction is open\n"
    "  records            with --file: the number that this run has appended\n"
    "  lines              with --file: the lines up to this one are appended or skipped\n";

enum {
    READ_BACK_MS = 3000,
    HELD_MS = 200,        /* replaces READ_BACK_MS while a transaction is open */
    RENEW_MS = 2000,      /* a long input follows new partitions and settings */
    STICKY_RECORDS = 1000 /* without a key, that go to one partition */
};

struct produce {
    struct placer placer; /* must be the first field */
    struct cli *cli;
    struct lookup topic;
    uint64_t renew_ms, n_keyless; /* n_keyless begins at a random number */
    uint64_t index;               /* these two are those of the last record */
    replog_extras *extras;
    const char *file, *delete_key;
    bool repartitions;
    bool takes_wide;         /* the topic is wide, and the cluster has LEVEL_WIDE_BLOCKS */
    bool has_end_of_options; /* an argument is "--" */
    struct extra_options given;
    struct import_options options;
};

/* Lets the checks of the port judge a batch with only this record. */
static replog_status check_record(const struct line_record *r, struct kafka_intake *rules,
                                  replog_error *err) {
    struct block_builder block;
    struct kafka_batches batch = {0};
    replog_record record;
    block_begin(&block);
    block.may_be_large = rules->may_be_large;
    replog_status status =
        block_add_with(&block, r->value ? REPLOG_OP_PUT : REPLOG_OP_DELETE, r->key,
                       r->value ? *r->value : (struct slice){0}, &r->extras->draft->fields, err);
    if (!status) {
        (void)block_read_record(block.blob->data + BLOCK_HEADER_BYTES, &record);
        if (!kafka_batches_add(&batch, &record, 0, 0, SIZE_MAX))
            status = error_no_memory(err, "a record");
    }
    kafka_batches_finish(&batch);
    if (!status &&
        kafka_batch_take((struct slice){batch.bytes.data, batch.bytes.size_bytes}, rules))
        status = error_set(err, REPLOG_INVALID_ARGUMENT, "topic %s refuses the record: %s",
                           (const char *)rules->log.data, rules->text);
    blob_unref(rules->block);
    buffer_free(&batch.bytes);
    block_builder_free(&block);
    return status;
}

/* Sets p->index. */
static replog_status choose_partition(struct produce *p, const struct line_record *r,
                                      replog_error *err) {
    const struct lookup *t = &p->topic;
    if (p->placer.keeps_partitions)
        p->index = r->partition;
    else if (t->partition != ALL_PARTITIONS)
        p->index = t->partition;
    else if (r->key.size_bytes || replog_extras_empty_key(r->extras))
        p->index = topics_partition_of(r->key, t->n_partitions);
    else
        p->index = p->n_keyless++ / STICKY_RECORDS % t->n_partitions;
    if (p->index < t->n_partitions) return REPLOG_OK;
    if (p->index == APPEND_NO_PARTITION)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--keep-partitions needs a number from 0 in the field \"partition\"");
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "topic %s has no partition %" PRIu64
                     ": add partitions with 'replog topic set', or use --repartition instead",
                     t->name, p->index);
}

static uint64_t most_parts(const struct produce *p) {
    const struct lookup *t = &p->topic;
    if (!p->takes_wide) return REPLOG_MAX_PARTS;
    size_t row_bytes = PART_PLAIN_ROW_BYTES + strlen(t->name) + strlen("#16383");
    return min_u64(PART_MAX_PLAIN, UINT16_MAX / row_bytes);
}

static replog_status place(struct placer *placer, struct line_record *r, replog_error *err) {
    struct produce *p = (struct produce *)(void *)placer;
    struct lookup *t = &p->topic;
    if (client_extras_route(r->extras) || replog_extras_ttl(r->extras))
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "a topic's records have no log, TTL or delay of their own: remove that field, or use 'replog append'");
    replog_status status = replog_extras_copy(p->extras, r->extras, err);
    if (!status && clock_mono_ms() >= p->renew_ms) {
        status = lookup_topic(p->cli->client, t, err);
        p->renew_ms = clock_mono_ms() + RENEW_MS;
    }
    if (status) return status;
    struct kafka_intake rules = kafka_intake_for(slice_of_text(t->name), t->first.topic);
    rules.value_bytes = t->first.max_value_bytes;
    rules.may_be_large = rules.value_bytes > REPLOG_MAX_VALUE_BYTES;
    r->extras = p->extras;
    placer->drops_times = rules.drops_times;
    placer->n_partitions = t->n_partitions;
    placer->max_parts = most_parts(p);
    if (rules.drops_times)
        client_extras_clear_time(p->extras);
    else if (!replog_extras_event_time(p->extras, &(int64_t){0}))
        replog_extras_set_event_time(p->extras, (int64_t)(clock_wall_us() / 1000));
    status = choose_partition(p, r, err);
    r->partition = p->index;
    if (!status) status = check_record(r, &rules, err);
    return status ? status
                  : replog_extras_set_log(p->extras, lookup_log(t->name, p->index).text, err);
}

/* Prints the place of the record at `seq`. If later records exist, only a read has its offset. */
static void print_place(const struct produce *p, uint64_t seq) {
    const replog_read_options range = {.from_seq = seq, .to_seq = seq};
    replog_reader *reader = NULL;
    struct buffer line = {0};
    const struct log_name name = lookup_log(p->topic.name, p->index);
    struct listed_log log = {0};
    bool is_known = !client_find_log(p->cli->client, name.text, READ_BACK_MS, &log, NULL) &&
                    log.info.last_seq == seq;
    uint64_t offset = log.info.appended_records - 1;
    uint32_t wait_ms = log.unstable_records ? HELD_MS : READ_BACK_MS;
    client_use_log(p->cli->client, name.text);
    if (!is_known)
        is_known = !replog_reader_open(p->cli->client, &range, &reader, NULL) &&
                   !replog_reader_next(reader, wait_ms, &(replog_entry){0}, NULL) &&
                   replog_reader_offset(reader, &offset);
    replog_reader_close(reader);
    client_use_log(p->cli->client, "");
    if (p->cli->json) {
        json_open_object(&line, NULL);
        json_number_member(&line, "partition", p->index);
        json_optional_member(&line, "offset", is_known, offset);
        json_close_object(&line);
    } else {
        buffer_printf(&line, "produced to partition %" PRIu64, p->index);
        if (is_known) buffer_printf(&line, " at offset %" PRIu64, offset);
    }
    cli_print(&line);
    buffer_free(&line);
}

/* Appends a PUT, or a tombstone if `value` is NULL. */
static int produce_one(struct produce *p, const char *key, const char *value) {
    const struct slice bytes = slice_of_text(value ? value : "");
    struct line_record r = {slice_of_text(key), value ? &bytes : NULL,
                            .extras = p->options.defaults.all};
    replog_append_result result;
    replog_error err;
    int failed = p->cli->client ? CLI_DONE : cli_connect(p->cli, NULL);
    if (failed) return failed;
    replog_batch *batch = replog_batch_new();
    replog_status status = batch ? place(&p->placer, &r, &err) : error_no_memory(&err, "a batch");
    if (!status)
        status = client_batch_add(batch, value ? REPLOG_OP_PUT : REPLOG_OP_DELETE, r.key, bytes,
                                  r.extras, &err);
    if (!status)
        status = replog_append(p->cli->client, batch, &(replog_append_options){.single = true},
                               &result, &err);
    replog_batch_free(batch);
    if (status) return cli_failed(status, err.text);
    print_place(p, result.first_seq);
    if (cli_flush()) return CLI_DONE;
    return cli_failed(REPLOG_UNAVAILABLE,
                      "produced the record, but cannot write to standard output");
}

/* A widening, or another client's choice, may have left values of a key in other partitions. */
static int delete_key(struct produce *p, const char *key) {
    struct lookup *t = &p->topic;
    bool is_due[REPLOG_MAX_LOGS];
    if (t->partition != ALL_PARTITIONS || !*key) return produce_one(p, key, NULL);
    int status = topic_find_key(p->cli, t, key, is_due);
    uint64_t own = status ? 0 : topics_partition_of(slice_of_text(key), t->n_partitions);
    for (t->partition = 0; !status && t->partition < REPLOG_MAX_LOGS; t->partition++)
        if (is_due[t->partition] || t->partition == own) status = produce_one(p, key, NULL);
    return status;
}

static int produce_file(struct produce *p) {
    replog_error err;
    int status = cli_connect(p->cli, NULL);
    if (status) return status;
    if (lookup_topic(p->cli->client, &p->topic, &err)) return cli_failed(err.status, err.text);
    struct status_reply member;
    p->takes_wide = p->topic.n_partitions > REPLOG_MAX_PARTS &&
                    !client_get_status(p->cli->client, 0, &member, NULL) &&
                    member.feature_level >= LEVEL_WIDE_BLOCKS;
    replog_client_close(p->cli->client); /* the import opens a client with its own window */
    p->cli->client = NULL;
    int fd = strcmp(p->file, "-") == 0 ? dup(STDIN_FILENO) : open(p->file, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return cli_failed(error_errno(&err, errno, "%s", p->file), err.text);
    status = import_run(p->cli, &p->options, fd);
    close(fd);
    return status;
}

static bool take_option(struct produce *p, int option) {
    if (option == 'p') return lookup_take_partition(&p->topic, optarg);
    if (option == 'H') return append_extras_take_header(&p->given, optarg);
    if (option == 'F') return import_set_format(&p->options, optarg);
    if (option == 'k') return cli_number("--skip", optarg, 0, INT64_MAX, &p->options.skip_lines);
    if (option == 'B') p->options.skips_blank = true;
    if (option == 'K') p->placer.keeps_partitions = true;
    if (option == 'R') p->repartitions = true;
    if (option == 'T') p->given.time = optarg;
    if (option == 'd') p->delete_key = optarg;
    if (option == 'f') p->file = optarg;
    return option != '?';
}

static int run(struct produce *p, int n, char **words) {
    struct import_options *o = &p->options;
    if (!p->file && (o->has_format || o->skip_lines || o->skips_blank))
        return cli_usage(NULL, "--format, --skip and --skip-blank need --file");
    if ((p->file != NULL) + (p->delete_key != NULL) + (n > 0) != 1)
        return cli_usage(
            NULL,
            "expected one of [KEY] VALUE, --delete KEY and --file FILE; --file - reads standard input");
    bool has_partition = p->topic.partition != ALL_PARTITIONS;
    int n_choices = p->placer.keeps_partitions + p->repartitions;
    if (n_choices && (o->format != APPEND_JSON || n_choices + has_partition > 1))
        return cli_usage(
            NULL,
            "--keep-partitions and --repartition need --format json, and exclude --partition and each other");
    if (n > 0 && strcmp(words[n - 1], "-") == 0 && !p->has_end_of_options)
        return cli_usage(
            NULL, "VALUE is '-': --file - reads standard input, and '--' before it stores a dash");
    p->placer.checks_moves = !n_choices && !has_partition;
    o->placer = &p->placer;
    o->defaults =
        (struct append_defaults){.log = p->topic.name, .clock_us = clock_wall_us, .is_topic = true};
    if (!append_extras_parse(&p->given, p->cli, true, &o->defaults)) return CLI_USAGE;
    p->n_keyless = random_u64() % UINT32_MAX * STICKY_RECORDS;
    p->extras = replog_extras_new();
    if (!p->extras) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    (void)signal(SIGPIPE, SIG_IGN); /* the outcome must be reported even if the output is closed */
    if (p->file) return produce_file(p);
    if (p->delete_key) return delete_key(p, p->delete_key);
    return produce_one(p, n == 2 ? words[0] : "", words[n - 1]);
}

int topic_produce(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"partition", required_argument, NULL, 'p'},
                                        {"header", required_argument, NULL, 'H'},
                                        {"time", required_argument, NULL, 'T'},
                                        {"delete", required_argument, NULL, 'd'},
                                        {"file", required_argument, NULL, 'f'},
                                        {"format", required_argument, NULL, 'F'},
                                        {"skip", required_argument, NULL, 'k'},
                                        {"skip-blank", no_argument, NULL, 'B'},
                                        {"keep-partitions", no_argument, NULL, 'K'},
                                        {"repartition", no_argument, NULL, 'R'},
                                        {0}};
    struct produce p = {.placer.place = place, .cli = cli, .topic.partition = ALL_PARTITIONS};
    cli_set_command("topic produce");
    for (int i = 1; i < argc; i++) p.has_end_of_options |= strcmp(argv[i], "--") == 0;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;)
        if (!take_option(&p, option)) return CLI_USAGE;
    if (cli->help) return topic_print_help(cli, help);
    if (!lookup_take_name(&p.topic, argc, argv, 2)) return CLI_USAGE;
    int status = run(&p, argc - optind, argv + optind);
    replog_extras_free(p.extras);
    replog_extras_free(p.options.defaults.all);
    replog_extras_free(p.options.defaults.immediate);
    return status;
}
