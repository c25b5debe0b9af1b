/* replog erase: has all members erase dropped data now, and waits for that. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/lib/calls/probe.h"

const char help_erase[] =
    "usage: replog erase\n"
    "\n"
    "Erases the bytes of dropped data from the files of all members now, instead of within\n"
    "a day. Later backups then lack them, too. That covers what truncation, retention,\n"
    "compaction and 'log delete' have dropped. It drops nothing itself: the value of a\n"
    "deleted key stays as long as its record is in the log. So does a record that\n"
    "DeleteRecords has removed, until the rest of its batch is dropped.\n"
    "\n"
    "It rewrites the keys of each store, and prints what it waits for. It releases no\n"
    "member and no hold, but fails after one has delayed it for 30 s, or after --timeout.\n"
    "The members go on even then. With TLS, the command needs the role admin.\n"
    "\n"
    "JSON:\n"
    "  erased_seq  no member has data that records up to this seq have dropped\n";

enum { BLOCKED_MS = 30000, REPORT_MS = 2000, POLL_MS = 100 };

static int erase(const struct cli *cli) {
    struct erase_reply now, shown = {0};
    uint64_t seq = 0, began_ms = clock_mono_ms(), shown_ms = began_ms, free_ms = began_ms;
    for (bool omits_truncation = false;; thread_sleep_ms(POLL_MS)) {
        replog_error err;
        if (client_erase(cli->client, seq, cli->timeout_ms, &now, &err))
            return cli_failed(err.status, err.text);
        if (!seq) omits_truncation = *now.truncation;
        seq = now.seq;
        if (!*now.delays && !omits_truncation) break;
        if (!*now.delays && !*now.truncation) { /* its records need another round */
            seq = 0;
            continue;
        }
        uint64_t now_ms = clock_mono_ms();
        if (*now.delays && !now.is_blocked) free_ms = now_ms;
        if (!*now.delays) memcpy(now.delays, now.truncation, sizeof now.truncation);
        if (cli->timeout_ms ? now_ms - began_ms >= cli->timeout_ms : now_ms - free_ms >= BLOCKED_MS)
            return cli_failedf(REPLOG_DEADLINE_EXCEEDED, "not all is erased yet: %s", now.delays);
        if (now_ms - shown_ms < REPORT_MS || strcmp(now.delays, shown.delays) == 0) continue;
        fprintf(stderr, "replog: waiting: %s\n", now.delays);
        shown = now;
        shown_ms = now_ms;
    }
    if (cli->json)
        cli_print_object(JSON_NUMBER("erased_seq", seq));
    else
        printf("erased: no member has data that were dropped up to seq %" PRIu64 "\n", seq);
    return CLI_DONE;
}

int cmd_erase(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{0}};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;)
        if (option == '?') return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("erase", "unexpected argument '%s'", argv[optind]);
    int status = cli_connect(cli, NULL);
    return status ? status : erase(cli);
}
