/* replog topic consume: its options and its output. */
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "client/cli/common/extras_json.h"
#include "client/cli/common/table.h"
#include "client/cli/common/terminal.h"
#include "client/cli/topics/records.h"
#include "client/cli/topics/walk.h"
#include "client/lib/calls/call.h"
#include "client/lib/calls/probe.h"
#include "client/lib/calls/record_extras.h"

static const char help[] =
    "usage: replog topic consume NAME [--follow] [--since TIME] [--partition N [--offset N]]\n"
    "                            [--limit N]\n"
    "\n"
    "Prints the records that Kafka's consumers get, up to the present end of each partition, as\n"
    "PARTITION<TAB>OFFSET<TAB>OP<TAB>KEY<TAB>VALUE. Only the records of one partition have an\n"
    "order. It joins and moves no group. If retention overtakes the command, it names the lost\n"
    "offsets, goes on, and ends with OUT_OF_RANGE. It waits for an open transaction if\n"
    "acknowledged records lie behind the transaction.\n"
    "\n"
    "      --follow       waits for new records and partitions, until --limit or an interrupt\n"
    "      --since TIME   begins each partition at its first record with this or a later time,\n"
    "                     like 2026-12-21T14:05:00Z, '1h ago' or now\n"
    "      --partition N  reads only this partition\n"
    "      --offset N     begins at this offset, or at the next one that has a record\n"
    "      --limit N      ends after N records\n"
    "\n"
    "To see the record at which a group is stuck:\n"
    "\n"
    "    replog topic consume orders --partition 3 --offset 4711 --limit 1 --json\n"
    "\n"
    "JSON:\n"
    "One object for each record.\n"
    "  partition, offset      its place\n"
    "  op                     PUT, or DELETE for a tombstone, which has no value\n"
    "  key, value             strings\n"
    "  key_b64, value_b64     in Base64, instead of a key or value that is not UTF-8\n"
    "  event_time_ms          the time that Kafka's clients see, in milliseconds since 1970\n"
    "  headers[].name         this and the next fields are as in 'replog read --help'\n"
    "  headers[].value        a string, or null\n"
    "  headers[].value_b64    in Base64\n"
    "  empty_key, null_value  only if true\n"
    "  ttl_ms, expires_us     only with a TTL that may still end its key\n";

struct consume {
    struct walk walk; /* must be the first field */
    bool json;
    uint64_t n_left;
    struct buffer line;
    /* Kafka's records have no TTLs. If a topic has timers, a reader of the log supplies them. */
    bool has_timers;
    uint64_t checked_ms; /* walk.renew_ms at the last search for timers; each fetch changes it */
    replog_reader *reader;
    uint64_t reader_index;
    replog_status failure; /* has ended the output, with `err` */
    replog_error err;
};

struct expiry {
    uint64_t ttl_ms, expires_us;
};

static replog_status find_timers(struct consume *c) {
    const struct walk *w = &c->walk;
    if (!c->json || c->has_timers || w->topic.first.info.settings.no_kv) return REPLOG_OK;
    struct listed_log *logs = NULL;
    size_t n = 0;
    c->checked_ms = w->renew_ms;
    replog_status status = client_list_logs(w->caller.client, w->topic.name, 0, &logs, &n, &c->err);
    if (status) return status;
    for (size_t i = 0; i < n; i++) {
        struct slice topic;
        c->has_timers |= logs[i].timers.n &&
                         topics_split_name(logs[i].info.name, &topic, &(uint64_t){0}) &&
                         slice_compare(topic, slice_of_text(w->topic.name)) == 0;
    }
    free(logs);
    return REPLOG_OK;
}

static replog_status open_reader(struct consume *c, uint64_t offset) {
    const struct walk *w = &c->walk;
    const replog_read_options from = {
        .follow = true, .has_from_offset = true, .from_offset = offset};
    replog_reader_close(c->reader);
    c->reader = NULL;
    c->reader_index = w->index;
    client_use_log(w->caller.client, lookup_log(w->topic.name, w->index).text);
    replog_status status = replog_reader_open(w->caller.client, &from, &c->reader, &c->err);
    client_use_log(w->caller.client, "");
    return status;
}

/* Leaves *e alone if the visited record has no TTL. */
static replog_status find_expiry(struct consume *c, uint64_t offset, struct expiry *e) {
    enum { STEP_MS = 200 };
    const struct walk *w = &c->walk;
    replog_status status = c->checked_ms == w->renew_ms ? REPLOG_OK : find_timers(c);
    if (status || !c->has_timers) return status;
    if (!c->reader || c->reader_index != w->index) status = open_reader(c, offset);
    uint64_t deadline_ms = client_deadline_ms(w->caller.client, 0), at = 0;
    replog_entry entry = {0};
    for (bool is_found = false; !status && !is_found;) {
        status = replog_reader_next(c->reader, STEP_MS, &entry, &c->err);
        is_found = !status && replog_reader_offset(c->reader, &at) && at >= offset;
        if ((status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE) &&
            !cli_interrupted() && (w->follows || clock_mono_ms() < deadline_ms))
            status = REPLOG_OK;
    }
    if (status) return status;
    const replog_extras *extras = at == offset ? replog_reader_extras(c->reader) : NULL;
    e->ttl_ms = extras ? replog_extras_ttl(extras) : 0;
    e->expires_us = entry.time_us + 1000 * e->ttl_ms;
    if (at > offset) c->reader_index = ALL_PARTITIONS; /* it has passed the next record */
    return REPLOG_OK;
}

static void write_json(struct buffer *b, uint64_t index, uint64_t offset,
                       const struct kafka_record *r, struct expiry e) {
    struct extras_draft extras = {.fields = r->extras};
    json_open_object(b, NULL);
    json_number_member(b, "partition", index);
    json_number_member(b, "offset", offset);
    json_text_member(b, "op", replog_op_name(r->op));
    json_bytes_member(b, "key", "key_b64", r->key.data, r->key.size_bytes);
    if (r->op == REPLOG_OP_PUT)
        json_bytes_member(b, "value", "value_b64", r->value.data, r->value.size_bytes);
    extras_json_members(b, &(replog_extras){.draft = &extras});
    if (e.ttl_ms)
        json_members(b, JSON_NUMBER("ttl_ms", e.ttl_ms), JSON_NUMBER("expires_us", e.expires_us));
    json_close_object(b);
}

static bool print_record(void *user, uint64_t offset, const struct kafka_record *r) {
    struct consume *c = user;
    buffer_clear(&c->line);
    if (c->json) {
        struct expiry e = {0};
        c->failure = find_expiry(c, offset, &e);
        if (c->failure) return false;
        write_json(&c->line, c->walk.index, offset, r, e);
    } else {
        buffer_printf(&c->line, "%" PRIu64 "\t%" PRIu64 "\t%s\t", c->walk.index, offset,
                      replog_op_name(r->op));
        terminal_value(&c->line, r->key.data, r->key.size_bytes);
        buffer_u8(&c->line, '\t');
        if (terminal_is_guarded(stdout) || table_is_open() || c->line.failed) {
            terminal_value(&c->line, r->value.data, r->value.size_bytes);
        } else { /* saves a copy of the value */
            if (!cli_write(c->line.data, c->line.size_bytes) ||
                !cli_write(r->value.data, r->value.size_bytes))
                return false;
            buffer_clear(&c->line);
        }
    }
    return cli_print(&c->line) && --c->n_left > 0;
}

static replog_status seek(struct walk *w, uint64_t offset) {
    struct span *s = &w->spans[w->topic.partition];
    if (offset < s->offset || offset > s->end)
        return kafka_call_fail(&w->caller, REPLOG_OUT_OF_RANGE,
                               "partition %" PRIu64 " has no offset %" PRIu64
                               ": choose one from its start, %" PRIu64 ", to its end, %" PRIu64,
                               w->topic.partition, offset, s->offset, s->end);
    s->offset = offset;
    return REPLOG_OK;
}

/* since_us and `offset` are UINT64_MAX if they are not given. */
static int run(struct consume *c, uint64_t since_us, uint64_t offset) {
    struct walk *w = &c->walk;
    /* A key may expire during the walk, with a DELETE behind the end of its span. */
    if (find_timers(c)) return cli_failed(c->err.status, c->err.text);
    replog_status status =
        walk_locate(w, since_us == UINT64_MAX ? WALK_EARLIEST : (int64_t)(since_us / 1000));
    if (!status && offset != UINT64_MAX) status = seek(w, offset);
    if (status) return cli_failed(status, w->caller.err.text);
    if (isatty(STDOUT_FILENO)) w->progress.on = false; /* the records show the progress */
    table_begin(c->json, ">PARTITION\t>OFFSET\tOP\tKEY\tVALUE");
    cli_catch_signals();
    status = walk_run(w);
    if (status && !(w->follows && cli_interrupted())) return cli_failed(status, w->caller.err.text);
    if (c->failure && !(w->follows && cli_interrupted()))
        return cli_failedf(c->failure,
                           "the output is incomplete: cannot read the TTLs of partition %" PRIu64
                           ": %s",
                           w->index, c->err.text);
    if (!w->n_dropped) return CLI_DONE;
    return cli_failedf(
        REPLOG_OUT_OF_RANGE,
        "the output lacks %" PRIu64
        " offsets that topic %s has dropped meanwhile: read faster, or raise its retention",
        w->n_dropped, w->topic.name);
}

int topic_consume(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {
        {"follow", no_argument, NULL, 'F'},          {"since", required_argument, NULL, 's'},
        {"partition", required_argument, NULL, 'p'}, {"offset", required_argument, NULL, 'o'},
        {"limit", required_argument, NULL, 'l'},     {0}};
    struct consume c = {.walk = {.topic.partition = ALL_PARTITIONS, .visit = print_record},
                        .n_left = UINT64_MAX};
    uint64_t since_us = UINT64_MAX, offset = UINT64_MAX;
    cli_set_command("topic consume");
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 's' && !cli_time("--since", optarg, &since_us)) return CLI_USAGE;
        if (option == 'p' && !lookup_take_partition(&c.walk.topic, optarg)) return CLI_USAGE;
        if (option == 'o' && !cli_number("--offset", optarg, 0, INT64_MAX, &offset))
            return CLI_USAGE;
        if (option == 'l' && !cli_number("--limit", optarg, 1, UINT64_MAX, &c.n_left))
            return CLI_USAGE;
        c.walk.follows |= option == 'F';
    }
    if (cli->help) return topic_print_help(cli, help);
    if (!lookup_take_name(&c.walk.topic, argc, argv, 0)) return CLI_USAGE;
    if (offset != UINT64_MAX &&
        (c.walk.topic.partition == ALL_PARTITIONS || since_us != UINT64_MAX))
        return cli_usage(NULL, "--offset needs --partition, and excludes --since");
    c.json = cli->json;
    int status = walk_open(&c.walk, cli);
    if (!status) status = run(&c, since_us, offset);
    replog_reader_close(c.reader);
    walk_close(&c.walk);
    buffer_free(&c.line);
    return status;
}
