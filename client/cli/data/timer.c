/* replog timer: lists and cancels the timers of a named log. */
#include <inttypes.h>

#include "base/json.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/table.h"
#include "client/cli/common/terminal.h"
#include "client/cli/common/verbs.h"
#include "replog/timers.h"

const char help_timer[] =
    "usage: replog timer list [--limit N]\n"
    "       replog timer cancel SEQ\n"
    "\n"
    "Shows and removes the waiting timers of the log that --log names. 'replog append'\n"
    "creates them for records with a delay, a due time or a TTL.\n"
    "\n"
    "  list    prints SEQ<TAB>DUE<TAB>KIND<TAB>RECORDS<TAB>BYTES<TAB>KEY for each timer, in\n"
    "          the order in which they fire. A long list is no snapshot\n"
    "  cancel  removes records for later, so that they never enter the log. NOT_FOUND if\n"
    "          they have entered it, or were cancelled. To end a TTL, write its key again\n"
    "\n"
    "      --limit N  ends the list after N timers\n"
    "\n"
    "JSON:\n"
    "list prints one object for each timer.\n"
    "  seq             the seq that its first record has got from the append\n"
    "  due_us          its time, in microseconds since 1970\n"
    "  kind            records, expiry, or outdated: an expiry whose key was written again\n"
    "  records, bytes  the number of its records, and the space that it takes\n"
    "  key, key_b64    the key of its first record; in base64 if it is not UTF-8\n"
    "\n"
    "cancel prints one object.\n"
    "  seq, cancelled  SEQ, and true\n";

static const char *kind_name(replog_timer_kind kind) {
    switch (kind) {
    case REPLOG_TIMER_RECORDS:
        return "records";
    case REPLOG_TIMER_EXPIRY:
        return "expiry";
    case REPLOG_TIMER_OUTDATED:
        return "outdated";
    }
    return "unknown";
}

static void describe(struct buffer *line, const replog_timer *t, bool json) {
    char due[CLI_TIME_BYTES];
    if (json) {
        json_open_object(line, NULL);
        json_members(line, JSON_NUMBER("seq", t->seq), JSON_NUMBER("due_us", t->due_us),
                     JSON_TEXT("kind", kind_name(t->kind)), JSON_NUMBER("records", t->records),
                     JSON_NUMBER("bytes", t->bytes));
        json_bytes_member(line, "key", "key_b64", t->key, t->key_bytes);
        json_close_object(line);
        return;
    }
    cli_format_time(t->due_us, due);
    buffer_printf(line, "%" PRIu64 "\t%s\t%s\t%" PRIu32 "\t%" PRIu64 "\t", t->seq, due,
                  kind_name(t->kind), t->records, t->bytes);
    terminal_field(line, t->key, t->key_bytes);
}

static int list(const struct cli *cli, uint64_t limit) {
    replog_timers *timers = NULL;
    replog_timer timer;
    replog_error err;
    struct buffer line = {0};
    replog_status status = replog_timers_open(cli->client, &timers, &err);
    table_begin(cli->json, ">SEQ\tDUE\tKIND\t>RECORDS\t>BYTES\tKEY");
    for (uint64_t n = 0; !status && n < limit; n++) {
        status = replog_timers_next(timers, 0, &timer, &err);
        if (status) break;
        buffer_clear(&line);
        describe(&line, &timer, cli->json);
        if (!cli_print(&line)) break; /* main reports that */
    }
    replog_timers_close(timers);
    buffer_free(&line);
    return status && status != REPLOG_NOT_FOUND ? cli_failed(status, err.text) : CLI_DONE;
}

static int cancel(const struct cli *cli, uint64_t seq) {
    replog_error err;
    if (replog_cancel_timer(cli->client, seq, 0, &err)) return cli_failed(err.status, err.text);
    if (cli->json)
        cli_print_object(JSON_NUMBER("seq", seq), JSON_BOOL("cancelled", true));
    else
        printf("cancelled the timer of seq %" PRIu64 "\n", seq);
    return CLI_DONE;
}

int cmd_timer(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"limit", required_argument, NULL, 'l'}, {0}};
    uint64_t limit = 0, seq = 0;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;)
        if (option == '?' || !cli_number("--limit", optarg, 1, UINT64_MAX, &limit))
            return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    enum { LIST, CANCEL };
    int verb = verb_find(argv[optind], "list cancel"), n = argc - optind;
    if (verb < 0) return CLI_USAGE;
    bool lists = n == 1 && verb == LIST, cancels = n == 2 && verb == CANCEL;
    if (!lists && !cancels) return cli_usage(NULL, "expected 'list' or 'cancel SEQ'");
    if (cancels && limit) return cli_usage(NULL, "--limit is for list");
    if (cancels && !cli_number("SEQ", argv[optind + 1], 1, UINT64_MAX, &seq)) return CLI_USAGE;
    if (!cli->log) return cli_usage(NULL, "timers need a named log: add --log");
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    return lists ? list(cli, limit ? limit : UINT64_MAX) : cancel(cli, seq);
}
