/* replog truncate: drops the head of the log, after a confirmation if much is at stake. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "client/cli/admin/confirm.h"
#include "client/cli/common/cli.h"
#include "client/lib/logs.h"
#include "wire/admin/status_json.h"

const char help_truncate[] =
    "usage: replog truncate --upto SEQ [--yes]\n"
    "\n"
    "Requests that the log is dropped up to and including SEQ. The request persists:\n"
    "it is carried out when the stores of all members hold the log up to there.\n"
    "A named log drops only whole batches. A compacted topic keeps the last record of each key.\n"
    "\n"
    "If standard input and standard error are a terminal, asks before it drops records\n"
    "that a consumer has not read, or more than half of the records in the log.\n"
    "\n"
    "      --upto SEQ  the last record to drop\n"
    "      --yes       does not ask\n"
    "\n"
    "JSON:\n"
    "  requested                 the last record to drop\n"
    "  first_seq                 the first record in the log now\n"
    "  held_by[].id              a member that holds truncation back; 0 for a consumer\n"
    "  held_by[].checkpoint_seq  the last record that it no longer needs\n"
    "  held_by[].consumer        the name, if it is a consumer\n"
    "  held_by[].reader          backup, scan or archive, if that reads at the member\n"
    "  held_by[].held_bytes      the disk space that this reader takes on each member\n";

enum { COUNT_MS = 2000 };

/* Prints each consumer that has not read all of the records from `first_seq` to `upto`, and then
 * sets *is_risky. */
static replog_status warn_of_consumers(const struct cli *cli, uint64_t first_seq, uint64_t upto,
                                       bool *is_risky, replog_error *err) {
    replog_consumer *all;
    size_t n;
    replog_status status = replog_list_consumers(cli->client, cli->timeout_ms, &all, &n, err);
    if (status) return status;
    for (size_t i = 0; i < n; i++) {
        const replog_consumer *c = &all[i];
        if (c->next_seq > upto) continue;
        const char *effect = !c->hold || c->lost   ? "it will miss these records"
                             : c->hold_limit_bytes ? "truncation waits for it, up to its limit"
                                                   : "truncation waits for it";
        fprintf(stderr, "Consumer %s has not read seq %" PRIu64 " to %" PRIu64 ": %s.\n", c->name,
                c->next_seq > first_seq ? c->next_seq : first_seq, upto, effect);
        *is_risky = true;
    }
    free(all);
    return REPLOG_OK;
}

/* The records that a truncation concerns. */
struct extent {
    uint64_t first_seq, last_seq, n_records;
};

/* A named log that does not exist is empty here: the truncation reports it. */
static replog_status find_extent(const struct cli *cli, struct extent *e, replog_error *err) {
    replog_cluster_status s;
    replog_log_info *logs;
    size_t n;
    if (!cli->log) {
        if (replog_get_status(cli->client, cli->timeout_ms, &s, err)) return err->status;
        *e = (struct extent){s.first_seq, s.last_seq, s.last_seq + 1 - s.first_seq};
        return REPLOG_OK;
    }
    if (replog_list_logs(cli->client, cli->log, cli->timeout_ms, &logs, &n, err))
        return err->status;
    *e = (struct extent){.first_seq = UINT64_MAX};
    if (n && strcmp(logs->name, cli->log) == 0 && logs->records)
        *e = (struct extent){logs->first_seq, logs->last_seq, logs->records};
    free(logs);
    return REPLOG_OK;
}

/* Counts the records of a named log up to `upto`. Its seqs have gaps, so it has to be read. Gives
 * up after COUNT_MS, and then sets *has_more. */
static replog_status count_records(const struct cli *cli, uint64_t upto, uint64_t *n,
                                   bool *has_more, replog_error *err) {
    replog_reader *reader = NULL;
    replog_entry entry;
    uint64_t end_ms = clock_mono_ms() + COUNT_MS;
    replog_status status = replog_reader_open(
        cli->client, &(replog_read_options){.to_seq = upto, .omits_kept = true}, &reader, err);
    for (*n = 0; !status && !*has_more; *n += !status) {
        status = replog_reader_next(reader, 0, &entry, err);
        *has_more = !status && clock_mono_ms() >= end_ms;
    }
    replog_reader_close(reader);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Returns CLI_DONE if the truncation is harmless or confirmed, or else the exit status after an
 * error message. */
static int confirm(const struct cli *cli, uint64_t upto) {
    struct extent s = {0};
    replog_error err;
    replog_status status = find_extent(cli, &s, &err);
    if (status) return cli_failed(status, err.text);
    if (upto < s.first_seq) return CLI_DONE;
    uint64_t n_records = s.n_records;
    uint64_t n_dropped = upto < s.last_seq ? upto + 1 - s.first_seq : n_records;
    bool has_more = false;
    if (cli->log && upto < s.last_seq)
        status = count_records(cli, upto, &n_dropped, &has_more, &err);
    bool is_risky = has_more || n_dropped > n_records / 2;
    if (!status) status = warn_of_consumers(cli, s.first_seq, upto, &is_risky, &err);
    if (status) return cli_failed(status, err.text);
    if (!is_risky) return CLI_DONE;
    fprintf(stderr,
            "This drops %s%" PRIu64 " of the %" PRIu64 " records in %s%s, and cannot be undone.\n"
            "Truncate up to seq %" PRIu64 "? [y/N] ",
            has_more ? "at least " : "", n_dropped, n_records, cli->log ? "log " : "the log",
            cli->log ? cli->log : "", upto);
    if (confirm_answer()) return CLI_DONE;
    return cli_failed(REPLOG_CANCELLED, "nothing was truncated: answer y, or use --yes");
}

static void warn_of_transaction(const struct cli *cli) {
    struct listed_log log;
    if (!client_find_log(cli->client, cli->log, cli->timeout_ms, &log, NULL) &&
        log.unstable_records && log.unstable_records == log.info.records)
        fputs(
            "replog: warning: the rest waits for an open transaction: see 'replog transaction list'\n",
            stderr);
}

int cmd_truncate(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {
        {"upto", required_argument, NULL, 'u'}, {"yes", no_argument, NULL, 'y'}, {0}};
    bool asks = confirm_is_possible();
    uint64_t upto = 0;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'y') asks = false;
        if (option == 'u' && !cli_number("--upto", optarg, 1, UINT64_MAX, &upto)) return CLI_USAGE;
    }
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("truncate", "unexpected argument '%s'", argv[optind]);
    if (!upto) return cli_usage("truncate", "missing option: --upto SEQ");
    cli->if_compacted = "readers still get the last record of each key";
    int status = cli_connect(cli, NULL);
    if (!status && asks) status = confirm(cli, upto);
    if (status) return status;
    replog_truncate_result r;
    replog_error err;
    replog_status outcome = replog_truncate(cli->client, upto, cli->timeout_ms, &r, &err);
    if (outcome) return cli_failed(outcome, err.text);
    if (cli->log && r.first_seq <= upto) warn_of_transaction(cli);
    struct buffer b = {0};
    if (cli->json) {
        json_open_object(&b, NULL);
        json_members(&b, JSON_NUMBER("requested", r.requested),
                     JSON_NUMBER("first_seq", r.first_seq));
        json_open_array(&b, "held_by");
        for (const replog_holder *h = r.held_by; h < r.held_by + r.n_held_by; h++) {
            json_open_object(&b, NULL);
            json_members(&b, JSON_NUMBER("id", h->id),
                         JSON_NUMBER("checkpoint_seq", h->checkpoint_seq));
            if (h->consumer[0]) json_members(&b, JSON_UTF8("consumer", h->consumer));
            status_json_reader(&b, h);
            json_close_object(&b);
        }
        json_close_array(&b);
        json_close_object(&b);
    } else {
        buffer_printf(&b, "requested up to %" PRIu64 "; the log begins at %" PRIu64, r.requested,
                      r.first_seq);
        for (uint32_t i = 0; i < r.n_held_by; i++) {
            buffer_printf(&b, "%s", i ? "," : "; held by");
            cli_holder(&b, &r.held_by[i]);
        }
    }
    cli_print(&b);
    buffer_free(&b);
    return CLI_DONE;
}
