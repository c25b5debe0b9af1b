#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/common/cli.h"
#include "client/cli/common/table.h"

const char help_scan[] =
    "usage: replog scan [--prefix P] [--from KEY] [--to KEY] [--limit N] [--reverse] [--stale]\n"
    "\n"
    "Prints the keys and values of the store in the order of the keys, as KEY<TAB>VALUE.\n"
    "All of them are as of one seq, which is reported at the end. 'replog read --from'\n"
    "the next seq returns all later changes, if it begins within 10 seconds.\n"
    "\n"
    "      --prefix P  only keys that begin with P\n"
    "      --from KEY  begins with KEY, or the next one after it\n"
    "      --to KEY    ends before KEY\n"
    "      --limit N   ends after N keys\n"
    "      --reverse   prints the same keys from the last to the first\n"
    "      --stale     reads from the store of the member that is asked, which may lag,\n"
    "                  without asking the leader\n"
    "\n"
    "JSON:\n"
    "One object for each key, and a last one with only as_of_seq.\n"
    "  key, value          strings\n"
    "  key_b64, value_b64  in Base64, instead of a key or value that is not UTF-8\n"
    "  seq                 the record that wrote the value\n"
    "  expires_us          only with a TTL: its end, in microseconds since 1970\n"
    "  as_of_seq           the seq of the state. Without it, the scan is incomplete\n";

/* Reports the seq as of which the printed keys are. */
static void print_end(const struct cli *cli, uint64_t as_of_seq) {
    if (cli->json)
        cli_print_object(JSON_NUMBER("as_of_seq", as_of_seq));
    else
        fprintf(stderr, "replog: as of seq %" PRIu64 "; read --from %" PRIu64 " continues\n",
                as_of_seq, as_of_seq + 1);
}

static int scan_store(struct cli *cli, const replog_scan_options *o) {
    replog_scan *scan;
    replog_pair pair;
    replog_error err;
    replog_status status = replog_scan_open(cli->client, o, &scan, &err);
    if (status) return cli_failed(status, err.text);
    struct buffer line = {0};
    struct progress progress;
    uint64_t keys = 0;
    bool printed = true;
    progress_start(&progress);
    if (isatty(STDOUT_FILENO)) progress.on = false; /* the printed keys already show the progress */
    table_begin(cli->json, CLI_PAIR_TITLES);
    while (printed && (status = replog_scan_next(scan, &pair, &err)) == REPLOG_OK) {
        printed = cli_print_pair(cli, &line, &pair, replog_scan_expiry(scan));
        keys++;
        if (progress_due(&progress)) progress_line("%" PRIu64 " keys", keys);
    }
    progress_end(&progress);
    table_end();
    if (status == REPLOG_NOT_FOUND && cli_flush()) print_end(cli, replog_scan_as_of(scan));
    replog_scan_close(scan);
    buffer_free(&line);
    return !printed || status == REPLOG_NOT_FOUND ? CLI_DONE : cli_failed(status, err.text);
}

int cmd_scan(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"prefix", required_argument, NULL, 'p'},
                                        {"from", required_argument, NULL, 'f'},
                                        {"to", required_argument, NULL, 't'},
                                        {"stale", no_argument, NULL, 's'},
                                        {"limit", required_argument, NULL, 'l'},
                                        {"reverse", no_argument, NULL, 'r'},
                                        {0}};
    replog_scan_options o = {0};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'p') o.prefix = optarg;
        if (option == 'f') o.from_key = optarg;
        if (option == 't') o.to_key = optarg;
        if (option == 's') o.stale = true;
        if (option == 'r') o.reverse = true;
        if (option == 'l' && !cli_number("--limit", optarg, 1, UINT64_MAX, &o.limit))
            return CLI_USAGE;
    }
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("scan", "unexpected argument '%s'", argv[optind]);
    if (o.prefix) o.prefix_bytes = strlen(o.prefix);
    if (o.from_key) o.from_key_bytes = strlen(o.from_key);
    if (o.to_key) o.to_key_bytes = strlen(o.to_key);
    cli->needs_no_leader = o.stale;
    int status = cli_connect(cli, NULL);
    return status ? status : scan_store(cli, &o);
}
