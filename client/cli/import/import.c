/* The log must hold a prefix of the input, whatever fails. The deadlines of the library cannot
 * ensure that: one append may expire while the next one succeeds. This file therefore measures
 * --timeout itself, and then halts the client (halt.h). Callbacks arrive in the order of lines. */
#include "client/cli/import/import.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/json.h"
#include "client/lib/calls/client_state.h"
#include "client/lib/appends/halt.h"
#include "replog/logs.h"
#include "client/lib/calls/probe.h"

enum {
    PARTIAL_BATCH_MS = 50,
    CHECK_MS = 100,       /* interval at which waits check for signals and failures */
    SETTLE_MS = 10000,    /* limit of the wait for appends in flight after a failure */
    SAME_SIGNAL_MS = 500, /* timeout(1) and wrapper scripts deliver one signal twice */
    READ_BYTES = 64 * 1024
};

/* One batch in flight. */
struct ticket {
    uint64_t last_line, records, size_bytes;
};

struct import {
    struct cli *cli;
    const struct import_options *options;
    uint32_t timeout_ms;
    struct buffer out; /* only used in callbacks */
    /* Main thread: a pause of the input has ended a batch; the user was warned of that. */
    bool has_paused, has_warned;

    struct mutex mu; /* guards the rest; only the main thread changes `sent` */
    struct cond answer;
    struct ticket tickets[REPLOG_MAX_INFLIGHT];
    uint64_t sent, answered, in_flight_bytes;
    uint64_t deadline_ms; /* of the next answer */
    uint64_t batches, records, first_seq, last_seq;
    uint64_t safe_line;     /* all lines up to this one are in the log, or skipped */
    uint64_t doubtful_line; /* the last later line that may be in the log; 0: none */
    bool has_failed_append, has_failed_output;
    replog_error cause; /* the first reason to stop; status 0: none */
    char advice[200];   /* for a refused line; it precedes the safe --skip */
};

bool import_print_result(struct buffer *b, const replog_append_result *r, bool json) {
    buffer_clear(b);
    if (json) {
        json_open_object(b, NULL);
        json_members(b, JSON_NUMBER("first_seq", r->first_seq),
                     JSON_NUMBER("last_seq", r->last_seq), JSON_NUMBER("term", r->term));
        json_numbers_member(b, "durable_on", r->durable_on, r->n_durable_on);
        json_close_object(b);
    } else {
        buffer_printf(b, "appended at seq %" PRIu64 ", term %" PRIu64 ", durable on [", r->last_seq,
                      r->term);
        for (uint32_t i = 0; i < r->n_durable_on; i++)
            json_number_member(b, NULL, r->durable_on[i]);
        json_close_array(b);
    }
    return cli_print(b) && fflush(stdout) == 0;
}

bool import_set_format(struct import_options *options, const char *text) {
    static const char *const names[] = {
        [APPEND_TSV] = "tsv", [APPEND_JSON] = "json", [APPEND_BYTES] = "bytes"};
    options->has_format = true;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        options->format = (enum append_format)i;
        if (strcmp(text, names[i]) == 0) return true;
    }
    cli_usage(NULL, "--format needs tsv, json or bytes, got '%s'", text);
    return false;
}

/* ---- Answers */

static void print_answer(struct import *im, const replog_append_result *result) {
    mutex_lock(&im->mu);
    im->deadline_ms = UINT64_MAX; /* a slow reader of the output is no fault of the cluster */
    mutex_unlock(&im->mu);
    if (import_print_result(&im->out, result, true)) return;
    int errnum = errno;
    mutex_lock(&im->mu);
    im->has_failed_output = true;
    if (!im->cause.status) (void)error_errno(&im->cause, errnum, "writing to standard output");
    mutex_unlock(&im->mu);
}

static void on_answer(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    struct import *im = user;
    if (!status && im->cli->json && !im->options->placer) print_answer(im, result);
    mutex_lock(&im->mu);
    const struct ticket *ticket = &im->tickets[im->answered++ % REPLOG_MAX_INFLIGHT];
    replog_outcome outcome = status ? error->outcome : REPLOG_OUTCOME_APPLIED;
    if (outcome == REPLOG_OUTCOME_APPLIED && !im->has_failed_append)
        im->safe_line = ticket->last_line;
    else if (outcome != REPLOG_OUTCOME_NOT_APPLIED)
        im->doubtful_line = ticket->last_line;
    if (status) {
        im->has_failed_append = true;
        if (!im->cause.status) im->cause = *error;
    } else {
        im->batches++;
        im->records += ticket->records;
        if (!im->first_seq) im->first_seq = result->first_seq;
        im->last_seq = result->last_seq;
    }
    im->in_flight_bytes -= ticket->size_bytes;
    im->deadline_ms = clock_mono_ms() + im->timeout_ms;
    cond_signal(&im->answer);
    mutex_unlock(&im->mu);
}

/* ---- Sending */

/* Returns true if appends are sent one at a time. They can then use the deadline of the library,
 * whose error names the absent members. */
static bool is_serial(const struct import *im) {
    return im->options->ack == REPLOG_ACK_ALL;
}

/* Returns true after a failure, a signal or a timeout, and notes the cause. */
static bool must_stop_locked(struct import *im) {
    if (im->cause.status) return true;
    if (cli_interrupted()) {
        (void)error_set(&im->cause, REPLOG_CANCELLED, "interrupted");
    } else if (im->sent > im->answered && !is_serial(im) && clock_mono_ms() >= im->deadline_ms &&
               !client_was_throttled(im->cli->client, im->timeout_ms)) {
        replog_error last = client_last_failure(im->cli->client);
        bool is_full = last.status == REPLOG_RESOURCE_EXHAUSTED;
        (void)error_set(&im->cause, is_full ? last.status : REPLOG_DEADLINE_EXCEEDED,
                        "not answered within %u ms%s%s", im->timeout_ms,
                        last.text[0] ? "; last failure: " : "", last.text);
    }
    return im->cause.status != REPLOG_OK;
}

/* Waits until at most `appends` are in flight, with fewer than `size_bytes`. Returns false if the
 * import must stop. */
static bool wait_for_window(struct import *im, uint64_t appends, uint64_t size_bytes) {
    mutex_lock(&im->mu);
    while (!must_stop_locked(im) &&
           (im->sent - im->answered > appends || im->in_flight_bytes >= size_bytes))
        (void)cond_wait_until(&im->answer, &im->mu, clock_mono_ms() + CHECK_MS);
    bool goes_on = !im->cause.status;
    mutex_unlock(&im->mu);
    return goes_on;
}

static bool must_stop(struct import *im) {
    return !wait_for_window(im, UINT64_MAX, UINT64_MAX);
}

/* Called for each batch. A pause has split a batch only if more records follow it. */
static void warn_of_split(struct import *im) {
    if (!im->has_paused || im->has_warned || im->options->placer) return;
    im->has_warned = true;
    fprintf(stderr, "replog: warning: a pause in the input has split a batch: add --whole-batches "
                    "if the lines of each --batch must be atomic\n");
}

static bool send_batch(void *user, const replog_batch *batch, bool single, uint64_t last_line) {
    struct import *im = user;
    if (!wait_for_window(im, is_serial(im) ? 0 : REPLOG_MAX_INFLIGHT - 1, CLIENT_WINDOW_BYTES))
        return false;
    warn_of_split(im);
    struct ticket ticket = {last_line, replog_batch_count(batch), replog_batch_bytes(batch)};
    mutex_lock(&im->mu);
    if (im->sent == im->answered) im->deadline_ms = clock_mono_ms() + im->timeout_ms;
    im->tickets[im->sent++ % REPLOG_MAX_INFLIGHT] = ticket;
    im->in_flight_bytes += ticket.size_bytes;
    mutex_unlock(&im->mu);
    replog_append_options options = {
        .ack = im->options->ack, .single = single, .timeout_ms = is_serial(im) ? 0 : UINT32_MAX};
    replog_error err;
    if (!replog_append_async(im->cli->client, batch, &options, on_answer, im, &err)) return true;
    mutex_lock(&im->mu);
    im->sent--;
    im->in_flight_bytes -= ticket.size_bytes;
    /* If the client has halted, the callback of an earlier append reports the cause. */
    if (!im->cause.status && err.status != REPLOG_CANCELLED) im->cause = err;
    mutex_unlock(&im->mu);
    return false;
}

static bool await_batches(void *user) {
    return wait_for_window(user, 0, UINT64_MAX);
}

/* ---- Reading */

/* Waits for input, and reads it like read(2). Fails with EAGAIN if none arrives until `until_ms`,
 * or within CHECK_MS. */
static ssize_t read_until(int fd, uint8_t bytes[READ_BYTES], uint64_t until_ms) {
    uint64_t now_ms = clock_mono_ms(), wait_ms = until_ms > now_ms ? until_ms - now_ms : 0;
    struct pollfd input = {.fd = fd, .events = POLLIN};
    int ready = poll(&input, 1, wait_ms < CHECK_MS ? (int)wait_ms : CHECK_MS);
    if (ready == 0) errno = EAGAIN;
    return ready > 0 ? read(fd, bytes, READ_BYTES) : -1;
}

static replog_status send_input(struct import *im, struct append_file *file, int fd,
                                struct progress *progress, replog_error *err) {
    uint8_t bytes[READ_BYTES];
    uint64_t flush_ms = UINT64_MAX;
    replog_status status = REPLOG_OK;
    while (!status) {
        uint64_t sent_before = im->sent;
        ssize_t n = read_until(fd, bytes, flush_ms);
        if (n < 0 && errno != EAGAIN && errno != EINTR)
            return error_errno(err, errno, "reading the input of --file");
        /* Checked after the read: Ctrl-C also ends the writer of a pipe, perhaps inside a line. */
        if (must_stop(im)) return error_set(err, REPLOG_CANCELLED, "import was stopped");
        if (n == 0) return append_file_end(file, err);
        if (n > 0) {
            status = append_file_feed(file, (struct slice){bytes, (size_t)n}, err);
        } else if (clock_mono_ms() >= flush_ms) {
            status = append_file_flush(file, err);
            im->has_paused = true;
        }
        if (file->whole_batches || !append_file_can_flush(file))
            flush_ms = UINT64_MAX;
        else if (flush_ms == UINT64_MAX || im->sent != sent_before)
            flush_ms = clock_mono_ms() + PARTIAL_BATCH_MS;
        if (progress_due(progress)) progress_line("line %" PRIu64, file->lines);
    }
    return status;
}

/* ---- The end */

/* Waits for the outcome of the appends in flight, until SETTLE_MS or another signal. */
static void settle(replog_client *client) {
    uint64_t until_ms = clock_mono_ms() + SETTLE_MS;
    client_halt(client);
    if (!client_flush_within(client, SAME_SIGNAL_MS)) return;
    cli_forget_interrupt();
    if (isatty(STDERR_FILENO))
        fprintf(stderr, "replog: waiting up to %d s for appends in flight; Ctrl-C gives up\n",
                SETTLE_MS / 1000);
    while (!cli_interrupted() && clock_mono_ms() < until_ms)
        if (!client_flush_within(client, CHECK_MS)) return;
}

/* Returns the conditions under which --skip would lose lines, or "" if there are none. */
static const char *skip_caveat(const struct import *im, const struct append_file *file) {
    if (im->options->ack == REPLOG_ACK_LEADER && im->sent)
        return file->has_scan ? ", but only with a saved scan, and if the leader has not changed"
                              : ", unless the leader has changed: --ack leader can lose lines";
    return file->has_scan ? ", but only with a saved scan: import a new scan without --skip" : "";
}

/* Writes the advice for a fault of the input, unless something else has failed, too. */
static void advise_on_line(struct import *im, const struct append_file *file) {
    if (im->cause.status || im->has_failed_append) return;
    if (file->omitting_skip && file->is_about_table)
        (void)snprintf(im->advice, sizeof im->advice,
                       "--skip %" PRIu64
                       " omits all before that line, if it is a title. Otherwise ",
                       file->omitting_skip);
    else if (file->omitting_skip)
        (void)snprintf(im->advice, sizeof im->advice, "--skip %" PRIu64 " omits that record. %s",
                       file->omitting_skip,
                       file->has_reversed_key
                           ? "Give no --skip for the empty target. Only with unsorted lines, "
                           : "After correcting it, ");
    else if (append_file_has_unsent(file))
        (void)snprintf(
            im->advice, sizeof im->advice,
            "the lines up to %" PRIu64
            " share its atomic batch, so a higher --skip loses lines. After correcting the input, ",
            file->batch_last_line);
}

static int report_failure(const struct import *im, const replog_error *cause, const char *caveat) {
    const char *log = im->cli->log;
    if (im->doubtful_line && im->options->placer)
        return cli_failedf(
            cause->status,
            "outcome unknown from line %" PRIu64 " to line %" PRIu64
            ": %s; the topic has all of these lines or none. When 'replog checkpoint' succeeds, look for them with 'replog topic consume %s'. If it has them, continue with --skip %" PRIu64
            ", otherwise with --skip %" PRIu64 "%s",
            im->safe_line + 1, im->doubtful_line, cause->text, im->options->defaults.log,
            im->doubtful_line, im->safe_line, caveat);
    if (im->doubtful_line)
        return cli_failedf(
            cause->status,
            "outcome unknown from line %" PRIu64 " to line %" PRIu64 ": %s; earlier lines "
            "are in the log, later ones are not. When 'replog checkpoint' succeeds, find the "
            "last imported line with 'replog read%s%s --from %" PRIu64 "', and give its number "
            "to --skip%s",
            im->safe_line + 1, im->doubtful_line, cause->text, log ? " --log " : "", log ? log : "",
            im->last_seq, caveat);
    return cli_failedf(cause->status,
                       "stopped before line %" PRIu64
                       ": %s; %sit is safe to continue with --skip %" PRIu64 "%s",
                       im->safe_line + 1, cause->text, im->advice, im->safe_line, caveat);
}

static void print_summary(const struct import *im) {
    const char *topic = im->options->defaults.log;
    struct buffer line = {0};
    if (!im->options->placer) {
        buffer_printf(&line,
                      "appended %" PRIu64 " records in %" PRIu64 " appends, seq %" PRIu64
                      " to %" PRIu64,
                      im->records, im->batches, im->first_seq, im->last_seq);
    } else if (im->cli->json) {
        json_object_of(&line, NULL, JSON_NUMBER("records", im->records),
                       JSON_NUMBER("lines", im->safe_line));
    } else {
        buffer_printf(&line, "produced %" PRIu64 " records to topic %s", im->records, topic);
    }
    cli_print(&line);
    buffer_free(&line);
}

/* Prints the summary and returns the exit status. The client must be closed. */
static int report(struct import *im, const replog_error *input_error, const char *caveat) {
    bool is_empty_input = im->options->placer && !input_error->status && !im->sent;
    if (((im->options->placer || !im->cli->json) && im->batches) || is_empty_input) {
        print_summary(im);
        im->has_failed_output = fflush(stdout) != 0;
        if (im->has_failed_output && !im->cause.status)
            (void)error_errno(&im->cause, errno, "writing to standard output");
    }
    if (!input_error->status && !im->has_failed_append && !im->has_failed_output) return CLI_DONE;
    return report_failure(im, im->cause.status ? &im->cause : input_error, caveat);
}

/* If the limit is unknown, the append finds out. */
static bool takes_large(void *user, const char *log) {
    const struct import *im = user;
    uint32_t limit_bytes = REPLOG_MAX_LARGE_VALUE_BYTES;
    (void)replog_get_log_max_value_bytes(im->cli->client, log, 0, &limit_bytes, NULL);
    return limit_bytes > REPLOG_MAX_VALUE_BYTES;
}

int import_run(struct cli *cli, const struct import_options *options, int fd) {
    /* wait_for_window limits the bytes instead, because a signal can end that wait. */
    int status = cli_connect(
        cli, &(replog_client_options){.window = REPLOG_MAX_INFLIGHT, .window_bytes = UINT64_MAX});
    if (status) return status;
    struct import im = {.cli = cli,
                        .options = options,
                        .timeout_ms = cli->timeout_ms ? cli->timeout_ms : CLIENT_TIMEOUT_MS,
                        .mu = MUTEX_INITIALIZER,
                        .safe_line = options->skip_lines};
    struct append_file file = {.format = options->format,
                               .batch_records = options->batch_records,
                               .skip_lines = options->skip_lines,
                               .whole_batches = options->whole_batches,
                               .skips_blank = options->skips_blank,
                               .defaults = options->defaults,
                               .placer = options->placer,
                               .user = &im,
                               .send = send_batch,
                               .await = await_batches,
                               .takes_large = takes_large,
                               .has_format = options->has_format};
    replog_error input_error = {0};
    struct progress progress;
    cond_init(&im.answer);
    client_halt_at_failure(cli->client);
    cli_catch_signals();
    progress_start(&progress);
    if (isatty(fd)) progress.on = false; /* it would overwrite the typed line */
    input_error.status = send_input(&im, &file, fd, &progress, &input_error);
    progress_end(&progress);
    if (!wait_for_window(&im, 0, UINT64_MAX)) settle(cli->client);
    /* Closing waits for callbacks. If one is blocked on the output, a signal must end the wait. */
    mutex_lock(&im.mu);
    if (im.deadline_ms == UINT64_MAX) cli_release_signals();
    mutex_unlock(&im.mu);
    replog_client_close(cli->client);
    cli->client = NULL;
    if (input_error.status == REPLOG_INVALID_ARGUMENT) advise_on_line(&im, &file);
    append_file_free(&file);
    buffer_free(&im.out);
    cond_destroy(&im.answer);
    /* If --skip itself is wrong, there is no line from which to continue. */
    if (file.has_wrong_skip) return cli_failed(input_error.status, input_error.text);
    return report(&im, &input_error, skip_caveat(&im, &file));
}
