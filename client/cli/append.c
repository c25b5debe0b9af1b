/* replog append: appends one record, or the lines of a file with many appends in flight. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/thread.h"
#include "client/cli/append_file.h"
#include "client/cli/cli.h"
#include "client/lib/json.h"

const char help_append[] =
    "usage: replog append [--ack LEVEL] [--if-seq N | --if-absent] KEY VALUE\n"
    "       replog append [--ack LEVEL] [--if-seq N | --if-absent] --delete KEY\n"
    "       replog append [--ack LEVEL] --file FILE|- [--batch N]\n"
    "\n"
    "Appends records to the log and waits until they are acknowledged. With an empty\n"
    "KEY the record is only in the log, not in the store.\n"
    "\n"
    "      --delete KEY  appends a DELETE record\n"
    "      --if-seq N    appends only if the record N was the last one that wrote KEY.\n"
    "                    Otherwise fails with ABORTED, which names the actual seq.\n"
    "                    With an empty KEY, N is the last record of the whole log\n"
    "      --if-absent   appends only if KEY does not exist\n"
    "      --file FILE   appends each line of a file: KEY<TAB>VALUE, or VALUE without\n"
    "                    a key if there is no tab. '-' is standard input. Stops at the\n"
    "                    first failure and reports its line\n"
    "      --batch N     puts N lines into each atomic batch, which a COMMIT record\n"
    "                    ends. 1 (default): single records without COMMIT\n"
    "      --ack LEVEL   leader, quorum (default) or all: when an append is acknowledged.\n"
    "                    leader: durable on the leader, lost if it fails soon; quorum:\n"
    "                    durable on a majority and committed; all: durable on every member\n"
    "      --timeout MS  for each append, including its retries\n"
    "      --json        prints an object for each append, with first_seq, last_seq,\n"
    "                    term, and the ids of the members in durable_on\n"
    "\n"
    "If KEY or VALUE begins with '-', write '--' before them.\n"
    "Each run has a session of its own. If you repeat a command that was killed, its\n"
    "records may be in the log twice.\n";

struct append_cmd {
    struct cli *cli;
    const char *file, *delete_key;
    uint64_t batch;
    bool is_conditional;
    replog_condition condition; /* without its key */
    replog_append_options options;
};

static void print_result(struct buffer *b, const replog_append_result *r, bool json) {
    buffer_clear(b);
    if (json) {
        buffer_printf(b, "{\"first_seq\":%" PRIu64 ",\"last_seq\":%" PRIu64 ",\"term\":%" PRIu64,
                      r->first_seq, r->last_seq, r->term);
        json_member(b, "durable_on");
        cli_json_ids(b, r->durable_on, r->n_durable_on);
        buffer_u8(b, '}');
    } else {
        buffer_printf(b, "appended at seq %" PRIu64 ", term %" PRIu64 ", durable on ", r->last_seq,
                      r->term);
        cli_json_ids(b, r->durable_on, r->n_durable_on);
    }
    cli_print(b);
    fflush(stdout); /* makes each result available to a pipe at once */
}

static int append_one(struct append_cmd *cmd, const char *key, const char *value) {
    int status = cli_connect(cmd->cli, NULL);
    if (status) return status;
    replog_error err;
    replog_append_result result;
    struct buffer line = {0};
    replog_batch *batch = replog_batch_new();
    replog_status outcome = REPLOG_RESOURCE_EXHAUSTED;
    snprintf(err.text, sizeof err.text, "out of memory");
    if (batch) {
        outcome = value ? replog_batch_put(batch, key, strlen(key), value, strlen(value), &err)
                        : replog_batch_delete(batch, key, strlen(key), &err);
    }
    cmd->options.single = true;
    cmd->condition.key = key;
    cmd->condition.key_bytes = strlen(key);
    cmd->options.conditions = &cmd->condition;
    cmd->options.n_conditions = cmd->is_conditional;
    if (!outcome) outcome = replog_append(cmd->cli->client, batch, &cmd->options, &result, &err);
    if (outcome) {
        status = cli_failed(outcome, err.text);
    } else {
        print_result(&line, &result, cmd->cli->json);
    }
    replog_batch_free(batch);
    buffer_free(&line);
    return status;
}

/* ---- A file ---------------------------------------------------------------------------------- */

/* Shared by the thread that reads the file and the callbacks. */
struct transfer {
    struct mutex mu;
    struct append_cmd *cmd;
    struct progress progress;
    /* guarded by mu */
    uint64_t batches, records, first_seq, last_seq;
    bool failed;
    uint64_t failed_line;
    replog_error error;
    struct buffer out; /* only used in callbacks */
};

/* One batch in flight. */
struct ticket {
    struct transfer *transfer;
    uint64_t line, records;
};

static void note_failure_locked(struct transfer *t, uint64_t line, replog_status status,
                                const char *text) {
    if (t->failed && t->failed_line <= line) return;
    t->failed = true;
    t->failed_line = line;
    t->error.status = status;
    snprintf(t->error.text, sizeof t->error.text, "%s", text);
}

static void note_failure(struct transfer *t, uint64_t line, replog_status status,
                         const char *text) {
    mutex_lock(&t->mu);
    note_failure_locked(t, line, status, text);
    mutex_unlock(&t->mu);
}

static void on_answer(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    struct ticket *ticket = user;
    struct transfer *t = ticket->transfer;
    mutex_lock(&t->mu);
    if (status) {
        note_failure_locked(t, ticket->line, status, error->text);
    } else {
        t->batches++;
        t->records += ticket->records;
        if (!t->first_seq) t->first_seq = result->first_seq;
        t->last_seq = result->last_seq;
        if (t->cmd->cli->json) print_result(&t->out, result, true);
    }
    mutex_unlock(&t->mu);
    free(ticket);
}

static bool has_failed(struct transfer *t) {
    mutex_lock(&t->mu);
    bool failed = t->failed;
    mutex_unlock(&t->mu);
    return failed;
}

static bool send_batch(void *user, const replog_batch *batch, uint64_t first_line) {
    struct transfer *t = user;
    if (has_failed(t)) return false;
    struct ticket *ticket = malloc(sizeof *ticket);
    replog_error err;
    replog_status status = REPLOG_RESOURCE_EXHAUSTED;
    snprintf(err.text, sizeof err.text, "out of memory");
    if (ticket) {
        *ticket = (struct ticket){t, first_line, replog_batch_count(batch)};
        status = replog_append_async(t->cmd->cli->client, batch, &t->cmd->options, on_answer,
                                     ticket, &err);
    }
    if (!status) return true;
    free(ticket);
    note_failure(t, first_line, status, err.text);
    return false;
}

static bool before_line(void *user, uint64_t line) {
    struct transfer *t = user;
    if (progress_due(&t->progress)) progress_line("line %" PRIu64, line - 1);
    return !has_failed(t);
}

static void send_lines(struct transfer *t, FILE *in) {
    struct append_file file = {in, t->cmd->batch, t, before_line, send_batch};
    uint64_t line;
    replog_error err;
    progress_start(&t->progress);
    replog_status status = append_file_read(&file, &line, &err);
    if (status) note_failure(t, line, status, err.text);
    progress_end(&t->progress);
}

static int append_lines(struct append_cmd *cmd) {
    FILE *in = strcmp(cmd->file, "-") == 0 ? stdin : fopen(cmd->file, "r");
    if (!in) {
        fprintf(stderr, "replog: NOT_FOUND: %s: %s\n", cmd->file, strerror(errno));
        return CLI_FAILED;
    }
    struct transfer t = {.mu = MUTEX_INITIALIZER, .cmd = cmd};
    int status = cli_connect(cmd->cli, NULL);
    cmd->options.single = cmd->batch == 1;
    if (!status) {
        send_lines(&t, in);
        /* The loop terminates, because each append has a deadline. */
        while (replog_flush(cmd->cli->client, 60000, NULL)) continue;
        if (t.failed) {
            char text[sizeof t.error.text + 32];
            snprintf(text, sizeof text, "line %" PRIu64 ": %s", t.failed_line, t.error.text);
            status = cli_failed(t.error.status, text);
        }
    }
    if (!cmd->cli->json && t.batches) {
        printf("appended %" PRIu64 " records in %" PRIu64 " appends, seq %" PRIu64 " to %" PRIu64
               "\n",
               t.records, t.batches, t.first_seq, t.last_seq);
    }
    if (in != stdin) fclose(in);
    buffer_free(&t.out);
    return status;
}

int cmd_append(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"file", required_argument, NULL, 'f'},
                                        {"batch", required_argument, NULL, 'b'},
                                        {"ack", required_argument, NULL, 'a'},
                                        {"delete", required_argument, NULL, 'd'},
                                        {"if-seq", required_argument, NULL, 's'},
                                        {"if-absent", no_argument, NULL, 'n'},
                                        {0}};
    struct append_cmd cmd = {.cli = cli, .batch = 1};
    bool batch_given = false, is_absent = false, has_seq = false;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'f') cmd.file = optarg;
        if (option == 'd') cmd.delete_key = optarg;
        if (option == 's' && !cli_number("--if-seq", optarg, 0, UINT64_MAX, &cmd.condition.seq))
            return CLI_USAGE;
        has_seq |= option == 's';
        if (option == 'n') is_absent = true;
        if (option == 'a' && !cli_ack(optarg, &cmd.options.ack)) return CLI_USAGE;
        if (option == 'b') {
            batch_given = true;
            if (!cli_number("--batch", optarg, 1, REPLOG_MAX_BATCH_RECORDS, &cmd.batch)) {
                return CLI_USAGE;
            }
        }
    }
    if (cli->help) return CLI_DONE;
    int left = argc - optind;
    cmd.is_conditional = is_absent || has_seq;
    if (is_absent && has_seq)
        return cli_usage("append", "--if-seq and --if-absent exclude each other");
    if (cmd.is_conditional && cmd.file)
        return cli_usage("append", "--if-seq and --if-absent need a single KEY");
    if (cmd.is_conditional && cmd.options.ack == REPLOG_ACK_LEADER)
        return cli_usage("append", "--if-seq and --if-absent need --ack quorum or all");
    if (cmd.file && cmd.delete_key)
        return cli_usage("append", "--file and --delete exclude each other");
    if (batch_given && !cmd.file) return cli_usage("append", "--batch needs --file");
    if ((cmd.file || cmd.delete_key) && left > 0) {
        return cli_usage("append", "unexpected argument '%s'", argv[optind]);
    }
    if (cmd.file) return append_lines(&cmd);
    if (cmd.delete_key) return append_one(&cmd, cmd.delete_key, NULL);
    if (left != 2) return cli_usage("append", "expected KEY and VALUE, got %d arguments", left);
    return append_one(&cmd, argv[optind], argv[optind + 1]);
}
