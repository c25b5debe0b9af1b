#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/extras_json.h"
#include "client/cli/common/table.h"
#include "client/cli/data/read_timers.h"
#include "client/lib/calls/probe.h"
#include "replog/get_many.h"

const char help_read[] =
    "usage: replog read [--from SEQ | --from-offset N | --since TIME | --new | --consumer NAME]\n"
    "                   [--to SEQ] [--prefix P] [--count N] [--follow] [--markers] [--node]\n"
    "                   [--kept | --no-kept] [--timers]\n"
    "\n"
    "Prints committed records in the order of the log, as SEQ<TAB>OP<TAB>KEY<TAB>VALUE\n"
    "or with --json as objects (key_b64 and value_b64 for bytes that are not UTF-8).\n"
    "\n"
    "      --from SEQ    first record (default: the first one in the log). CLUSTER:SEQ, the\n"
    "                    position that a program has saved, fails in another cluster\n"
    "      --from-offset N  begins at this offset of a named log; its first record ever has 0\n"
    "      --since TIME  begins with the first batch that was appended then or later; TIME\n"
    "                    is like 2026-12-21T14:05:00Z, 'today 14:05', 1h (ago), seconds\n"
    "                    since 1970, or a time_us\n"
    "      --new         only records that are appended from now on; needs --follow\n"
    "      --consumer NAME  continues where this consumer has stopped ('replog consumer'),\n"
    "                    and moves it after the records are written\n"
    "      --prefix P    only records whose keys begin with P\n"
    "      --count N     ends after N records. A consumer moves past exactly these\n"
    "      --to SEQ      last record (default: the last one that is committed now)\n"
    "      --follow      waits for new records, until --to, --count or an interrupt\n"
    "      --markers     prints control records too, such as COMMIT, CHECKPOINT and CONFIG\n"
    "                    and SESSION\n"
    "      --kept        the default: includes the older records that a compacted partition\n"
    "                    keeps. They have the seq 0. Not with --consumer, --to and --markers\n"
    "      --no-kept     omits them\n"
    "      --timers      ends with the records for later, which have not entered the log.\n"
    "                    For the export of a whole named log, with --json\n"
    "      --node        reads from the one endpoint that is given, whatever it knows to\n"
    "                    be committed, without asking the leader\n"
    "      --timeout MS  how long to wait for a member; --follow waits for ever\n"
    "\n"
    "JSON:\n"
    "One object for each record.\n"
    "  seq, term            its position, and the term in which it was appended\n"
    "  op                   PUT, DELETE, or the kind of a control record\n"
    "  time_us              its time, in microseconds since 1970\n"
    "  ends_batch           true for the last record of an append\n"
    "  key, value           strings. A DELETE has no value\n"
    "  key_b64, value_b64   in Base64, instead of a key or value that is not UTF-8\n"
    "  offset               in a named log: the number of PUT and DELETE records before it\n"
    "  headers[].name       the name of a header. This and the next fields only if present\n"
    "  headers[].value      its value: a string, or null\n"
    "  headers[].value_b64  in Base64, instead of a value that is not UTF-8\n"
    "  event_time_ms        the producer's time, in milliseconds since 1970\n"
    "  ttl_ms               the time after which the key expires\n"
    "  expires_us           its end, in microseconds since 1970\n"
    "  empty_key            true if the key is empty instead of missing, as Kafka permits\n"
    "  null_value           true if the value is missing instead of empty, likewise\n"
    "  at_ms                the due time of a record for later. It has no term, time_us or offset\n"
    "  omits_timers         true in the first object of a whole log, if --timers would add records\n"
    "  safe_seq, drop_upto  CHECKPOINT: the possible and the requested truncation\n"
    "  members[].id         CONFIG: the number of a member\n"
    "  members[].address    CONFIG: its address\n"
    "  session, name        SESSION: its id, and its name if it has one\n"
    "  consumer             CONSUMER: an object as in 'replog consumer --help'\n"
    "  actual_seq           REJECTED: the seq that the failed condition found\n";

const char help_get[] =
    "usage: replog get KEY [--stale] [--raw]\n"
    "       replog get KEY KEY... [--stale]\n"
    "\n"
    "Prints the value of KEY in the store. NOT_FOUND, with exit status 1, if there is\n"
    "none. If the log of --log is missing, the error is FAILED_PRECONDITION.\n"
    "\n"
    "Several keys need a named log. They are read as of one seq, and printed as\n"
    "KEY<TAB>VALUE. Missing keys are left out, and cause NOT_FOUND at the end.\n"
    "\n"
    "      --stale  reads from the store of the member that is asked, which may lag,\n"
    "               without asking the leader\n"
    "      --raw    prints exactly the bytes of the value, without a newline after them,\n"
    "               also on a terminal. Otherwise a terminal shows control characters as text\n"
    "      --json   prints an object\n"
    "\n"
    "JSON:\n"
    "One object for each key that exists. After several keys, a last one has only as_of_seq.\n"
    "  key        the key, if it is UTF-8\n"
    "  key_b64    otherwise the key in base64\n"
    "  value      the value, if it is UTF-8\n"
    "  value_b64  otherwise the value in base64\n"
    "  seq        the record that wrote the value\n"
    "  expires_us          only with a TTL: its end, in microseconds since 1970\n"
    "  as_of_seq  the seq of the state\n";

enum {
    FOLLOW_FLUSH_MS = 1,  /* flush the output after this time without a record */
    FOLLOW_POLL_MS = 500, /* interval at which --follow checks for an interrupt */
    COMMIT_EVERY_MS = 1000,
    FOLLOW_TELL_AFTER = 6 /* successive waits before the reason is reported */
};

/* Writes out the printed records. Then moves the consumer, if there is one, to the end of the last
 * whole batch. */
static bool flush_records(replog_reader *reader, const replog_read_options *o, uint64_t next_seq) {
    if (!cli_flush()) return false;
    if (o->consumer && next_seq) replog_reader_commit(reader, next_seq);
    return true;
}

/* Returns true if the consumer is at next_seq or later, for example after a seek. */
static bool has_reached(const struct cli *cli, const char *name, uint64_t next_seq) {
    replog_consumer *all = NULL;
    size_t n = 0;
    bool has = false;
    (void)replog_list_consumers(cli->client, cli->timeout_ms, &all, &n, NULL);
    for (size_t i = 0; i < n; i++)
        has |= strcmp(all[i].name, name) == 0 && all[i].next_seq >= next_seq;
    free(all);
    return has;
}

/* Fails unless the committed position is stored. */
static int check_stored(const struct cli *cli, replog_reader *reader, const char *name,
                        uint64_t next_seq) {
    replog_error err;
    replog_status status = replog_reader_flush(reader, 0, &err);
    if (!status || (status != REPLOG_UNAVAILABLE && has_reached(cli, name, next_seq)))
        return CLI_DONE;
    return cli_failedf(status, "consumer %s may read records before seq %" PRIu64 " again: %s",
                       name, next_seq, err.text);
}

/* The warnings that were printed for a reader. */
struct notes {
    uint64_t n_seeks;
    bool is_truncated;
};

/* Prints the warnings of a reader, each once. Forgets *next_seq after a seek. */
static void report(const replog_reader *reader, struct notes *n, uint64_t *next_seq) {
    uint64_t first_us = replog_reader_truncated_before_us(reader);
    if (first_us && !n->is_truncated) {
        char text[32];
        struct tm t;
        (void)strftime(text, sizeof text, "%FT%TZ",
                       gmtime_r(&(time_t){(time_t)(first_us / 1000000)}, &t));
        fprintf(
            stderr,
            "replog: warning: records of that time may be missing: the log was truncated, and begins at %s\n",
            text);
        n->is_truncated = true;
    }
    if (n->n_seeks == replog_reader_seeks(reader)) return;
    fprintf(stderr, "replog: the consumer was moved; continuing at its new position\n");
    n->n_seeks = replog_reader_seeks(reader);
    *next_seq = 0;
}

/* Adds the offset and the extras of the reader's last record to its JSON object. */
static void extend_object(struct buffer *line, const replog_reader *reader, uint64_t time_us,
                          bool omits_timers) {
    uint64_t offset;
    if (line->failed) return;
    line->size_bytes--; /* the closing brace */
    if (replog_reader_offset(reader, &offset)) json_number_member(line, "offset", offset);
    const replog_extras *extras = replog_reader_extras(reader);
    if (extras) extras_json_members(line, extras);
    if (extras && replog_extras_ttl(extras) && time_us)
        json_number_member(line, "expires_us", time_us + 1000 * replog_extras_ttl(extras));
    if (omits_timers) json_bool_member(line, "omits_timers", true);
    json_close_object(line);
}

static int read_records(struct cli *cli, const replog_read_options *o, bool omits_timers) {
    struct notes notes = {0};
    replog_reader *reader;
    replog_entry entry;
    replog_error err;
    replog_status status = replog_reader_open(cli->client, o, &reader, &err);
    if (status) return cli_failed(status, err.text);
    struct buffer line = {0};
    struct progress progress;
    uint64_t records = 0, next_seq = 0, flush_ms = clock_mono_ms() + COMMIT_EVERY_MS;
    bool printed = true, unflushed = false, told = false;
    unsigned quiet = 0; /* successive waits without a record */
    progress_start(&progress);
    /* the printed records already show the progress */
    if (isatty(STDOUT_FILENO)) progress.on = false;
    cli_entry_titles(cli, o->follow || o->key_prefix);
    while (printed && !cli_interrupted()) {
        uint32_t patience_ms = !o->follow ? 0 : unflushed ? FOLLOW_FLUSH_MS : FOLLOW_POLL_MS;
        status = replog_reader_next(reader, patience_ms, &entry, &err);
        report(reader, &notes, &next_seq);
        /* With --follow, these errors do not end the read: flush the output and wait. */
        if (o->follow && (status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE)) {
            if (unflushed) printed = flush_records(reader, o, next_seq);
            unflushed = false;
            if (++quiet >= FOLLOW_TELL_AFTER && status == REPLOG_UNAVAILABLE && !told) {
                fprintf(stderr, "replog: waiting: %s\n", err.text);
                told = true;
            }
            continue;
        }
        if (status) break;
        buffer_clear(&line);
        cli_entry(&line, &entry, cli->json);
        if (cli->json && cli->log)
            extend_object(&line, reader, entry.time_us, omits_timers && !records);
        printed = cli_print(&line);
        if (o->key_prefix && !o->follow) table_flush(); /* the next match may be far away */
        unflushed = true;
        if (entry.ends_batch || records + 1 == o->count)
            next_seq = replog_reader_position(reader).next_seq;
        if (printed && o->consumer && clock_mono_ms() >= flush_ms) {
            printed = flush_records(reader, o, next_seq);
            flush_ms = clock_mono_ms() + COMMIT_EVERY_MS;
        }
        told = false;
        quiet = 0;
        records++;
        if (progress_due(&progress)) {
            progress_line("%" PRIu64 " records, seq %" PRIu64, records, entry.seq);
        }
    }
    progress_end(&progress);
    if (printed && o->consumer) printed = flush_records(reader, o, next_seq);
    int result = CLI_DONE; /* main reports a failure to print */
    if (cli_interrupted() && status != REPLOG_NOT_FOUND && !o->follow)
        result =
            cli_failedf(REPLOG_CANCELLED,
                        "interrupted after %" PRIu64 " records: the output is incomplete", records);
    else if (printed && !cli_interrupted() && status != REPLOG_NOT_FOUND)
        result = cli_failed(status, err.text);
    else if (printed && o->consumer && next_seq)
        result = check_stored(cli, reader, o->consumer, next_seq);
    replog_reader_close(reader);
    buffer_free(&line);
    return result;
}

/* Reads a whole named log as JSON. An import refuses the output if it omits records for later. */
static int export_log(struct cli *cli, const replog_read_options *o, bool timers) {
    uint64_t due_us;
    int result = read_timers_find_first(cli, &due_us);
    bool omits_timers = !timers && due_us != UINT64_MAX;
    if (omits_timers)
        fprintf(stderr, "replog: log %s also has records for later: for an export, add --timers\n",
                cli->log);
    if (!result) result = read_records(cli, o, omits_timers);
    return result || !timers || !cli_flush() ? result : read_timers_print(cli, due_us);
}

/* Reads SEQ or CLUSTER:SEQ. Returns false after a message. */
static bool parse_from(const char *text, replog_read_options *o) {
    replog_position at;
    replog_error err;
    o->cluster_id = 0;
    if (!strchr(text, ':')) return cli_number("--from", text, 0, UINT64_MAX, &o->from_seq);
    if (replog_position_parse(text, &at, &err)) {
        (void)cli_usage("read", "--from: %s", err.text);
        return false;
    }
    o->cluster_id = at.cluster_id;
    o->from_seq = at.next_seq;
    return true;
}

int cmd_read(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"from", required_argument, NULL, 'f'},
                                        {"to", required_argument, NULL, 't'},
                                        {"follow", no_argument, NULL, 'F'},
                                        {"markers", no_argument, NULL, 'm'},
                                        {"node", no_argument, NULL, 'n'},
                                        {"since", required_argument, NULL, 's'},
                                        {"new", no_argument, NULL, 'N'},
                                        {"prefix", required_argument, NULL, 'p'},
                                        {"consumer", required_argument, NULL, 'c'},
                                        {"count", required_argument, NULL, 'C'},
                                        {"from-offset", required_argument, NULL, 'o'},
                                        {"kept", no_argument, NULL, 'k'},
                                        {"no-kept", no_argument, NULL, 'K'},
                                        {"timers", no_argument, NULL, 'T'},
                                        {0}};
    replog_read_options o = {0};
    bool node = false, kept = false, timers = false;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'f' && !parse_from(optarg, &o)) return CLI_USAGE;
        if (option == 't' && !cli_number("--to", optarg, 0, UINT64_MAX, &o.to_seq)) {
            return CLI_USAGE;
        }
        if (option == 's' && !cli_time("--since", optarg, &o.since_us)) return CLI_USAGE;
        if (option == 'p') {
            o.key_prefix = optarg;
            o.key_prefix_bytes = strlen(optarg);
        }
        if (option == 'C' && !cli_number("--count", optarg, 1, UINT64_MAX, &o.count))
            return CLI_USAGE;
        if (option == 'o' && !cli_number("--from-offset", optarg, 0, UINT64_MAX, &o.from_offset))
            return CLI_USAGE;
        if (option == 'o') o.has_from_offset = true;
        if (option == 'c') o.consumer = optarg;
        if (option == 'N') o.from_end = true;
        if (option == 'F') o.follow = true;
        if (option == 'm') o.markers = true;
        if (option == 'n') node = true;
        if (option == 'k') kept = true;
        if (option == 'K') o.omits_kept = true;
        if (option == 'T') timers = true;
    }
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("read", "unexpected argument '%s'", argv[optind]);
    if ((o.from_seq != 0) + (o.since_us != 0) + o.from_end + (o.consumer != NULL) +
            o.has_from_offset >
        1)
        return cli_usage("read",
                         "use only one of --from, --from-offset, --since, --new and --consumer");
    if (o.has_from_offset && !cli->log)
        return cli_usage("read", "--from-offset needs a named log: add --log");
    if (kept && !cli->log) return cli_usage("read", "--kept needs a named log: add --log");
    if (kept && (o.omits_kept || o.consumer || o.to_seq || o.markers))
        return cli_usage("read", "--kept excludes --no-kept, --consumer, --to and --markers");
    bool is_export = cli->json && cli->log && !node && !o.follow && !o.consumer && !o.count &&
                     !o.to_seq && o.from_seq <= 1 && !o.from_offset && !o.since_us && !o.key_prefix;
    if (timers && !is_export)
        return cli_usage("read", "--timers needs --log and --json, and a read of the whole log");
    if (!o.follow && o.since_us > clock_wall_us())
        fprintf(stderr, "replog: warning: the time of --since lies in the future\n");
    if (node && o.consumer) return cli_usage("read", "--node and --consumer exclude each other");
    if (o.from_end && !o.follow) return cli_usage("read", "--new needs --follow");
    if (node && !cli_one_endpoint(cli)) {
        return cli_usage("read", "--node needs exactly one endpoint (-e HOST:PORT)");
    }
    if (node) o.only_endpoint = cli->endpoints;
    cli->needs_no_leader = node;
    int status = cli_connect(cli, NULL);
    if (status) return status;
    cli_catch_signals();
    return is_export ? export_log(cli, &o, timers) : read_records(cli, &o, false);
}

static int print_values(const struct cli *cli, char **keys, const replog_value *values, size_t n,
                        uint64_t as_of_seq) {
    struct buffer line = {0};
    size_t n_missing = 0, first_missing = 0;
    table_begin(cli->json, CLI_PAIR_TITLES);
    for (size_t i = 0; i < n; i++) {
        const replog_value *v = &values[i];
        if (v->value)
            cli_print_pair(
                cli, &line,
                &(replog_pair){keys[i], strlen(keys[i]), v->value, v->value_bytes, v->seq},
                replog_values_expiries(values, n)[i]);
        else if (n_missing++ == 0)
            first_missing = i;
    }
    if (cli->json) cli_print_object(JSON_NUMBER("as_of_seq", as_of_seq));
    buffer_free(&line);
    if (!n_missing || !cli_flush()) return CLI_DONE; /* cli_finish_output reports a failure */
    return cli_failedf(REPLOG_NOT_FOUND, "the store lacks %zu of %zu keys, first '%.100s'",
                       n_missing, n, keys[first_missing]);
}

static int get_many(const struct cli *cli, char **names, size_t n, bool stale) {
    replog_key *keys = calloc(n, sizeof *keys);
    replog_value *values = NULL;
    uint64_t as_of_seq;
    replog_error err;
    if (!keys) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory for the keys");
    for (size_t i = 0; i < n; i++) keys[i] = (replog_key){names[i], strlen(names[i])};
    int result =
        replog_get_many(cli->client, keys, n, stale, cli->timeout_ms, &values, &as_of_seq, &err)
            ? cli_failed(err.status, err.text)
            : print_values(cli, names, values, n, as_of_seq);
    free(keys);
    free(values);
    return result;
}

int cmd_get(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {
        {"stale", no_argument, NULL, 's'}, {"raw", no_argument, NULL, 'r'}, {0}};
    bool stale = false, raw = false;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 's') stale = true;
        if (option == 'r') raw = true;
    }
    if (cli->help) return CLI_DONE;
    if (raw && cli->json) return cli_usage("get", "--raw and --json exclude each other");
    int n = argc - optind;
    if (n == 0 || (n > 1 && (raw || !cli->log)))
        return cli_usage("get", "expected one KEY, got %d arguments%s", n,
                         n ? ": several keys need --log, and exclude --raw" : "");
    cli->needs_no_leader = stale;
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    if (n > 1) return get_many(cli, argv + optind, (size_t)n, stale);
    const char *key = argv[optind];
    void *value;
    size_t value_bytes;
    uint64_t seq, expires_us;
    replog_error err;
    replog_status status = client_get(cli->client, key, strlen(key), stale, cli->timeout_ms, &value,
                                      &value_bytes, &seq, &expires_us, &err);
    if (status) return cli_failed(status, err.text);
    struct buffer line = {0};
    if (cli->json) {
        cli_json_pair(&line, &(replog_pair){key, strlen(key), value, value_bytes, seq}, expires_us);
        cli_print(&line);
    } else {
        cli_print_value((struct slice){value, value_bytes}, raw);
    }
    buffer_free(&line);
    free(value);
    return CLI_DONE;
}
