/* replog work: runs a command for each job of a shared consumer. */
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/jobs/job_process.h"
#include "client/lib/calls/probe.h"
#include "replog/jobs.h"

const char help_work[] =
    "usage: replog work NAME [--until-empty] -- COMMAND [ARGUMENT...]\n"
    "\n"
    "Runs COMMAND for one job of the shared consumer NAME after the other, without a shell\n"
    "and without a terminal. Its standard input is the value of the record. Exit status 0\n"
    "finishes the job. Any other end is a failure, with the status or signal as its reason:\n"
    "the job returns after a delay, or is parked.\n"
    "'replog consumer create NAME --shared' creates such a consumer. Start several workers\n"
    "to run jobs concurrently. A worker renews its lease, and waits through outages.\n"
    "\n"
    "      --until-empty  ends once no job is waiting or open; parked ones only cause a\n"
    "                     warning, unless --ordered keeps later jobs open. Waits through\n"
    "                     a pause. Fails if no leader replies within the timeout\n"
    "\n"
    "The first SIGINT, SIGTERM or SIGHUP lets COMMAND finish, and then ends the worker. A\n"
    "second one, the loss of the lease or the consumer's time limit sends SIGTERM to COMMAND\n"
    "and its children, and SIGKILL if it still runs after 10 seconds. The job is then not\n"
    "finished, whatever the exit status. It keeps its attempt after a second signal, or if\n"
    "the first one has also ended COMMAND. If the worker is killed, COMMAND alone gets SIGTERM.\n"
    "\n"
    "environment:\n"
    "COMMAND gets the variables of the worker, and these.\n"
    "  REPLOG_JOB_ID       an idempotency key for other systems, also fit for a file name\n"
    "  REPLOG_JOB_SEQ      the seq of the record. A restored cluster uses lost seqs again\n"
    "  REPLOG_JOB_OP       PUT or DELETE\n"
    "  REPLOG_JOB_KEY      its key, which may be empty. Not set if that has a NUL byte\n"
    "  REPLOG_JOB_KEY_B64  only set in that case: the key in base64\n"
    "  REPLOG_JOB_ATTEMPT  1 for the first lease of the job; rises with each failure\n"
    "  REPLOG_JOB_TOKEN    a number that rises with each lease of the job\n"
    "  REPLOG_JOB_OFFSET   the offset of the record. This and the next ones only if present\n"
    "  REPLOG_JOB_EVENT_TIME_MS  the producer's time, in milliseconds since 1970\n"
    "  REPLOG_JOB_HEADERS  all headers, as the array of 'replog read --json'. If that needs\n"
    "                      128 KiB, they have name_b64 and value_b64 instead\n"
    "  REPLOG_JOB_HEADER_NAME  the last value of a header, if it is text without control\n"
    "                      characters. NAME has upper case, digits, and _ for - and .\n"
    "\n"
    "JSON: the worker prints nothing. Standard output belongs to COMMAND.\n"
    "\n"
    "exit status:\n"
    "  0  stopped by one signal, or by --until-empty, even if jobs have failed\n"
    "  1  the worker has failed, or a second signal has ended COMMAND. If COMMAND cannot be\n"
    "     started, the job keeps its attempts\n"
    "  2  wrong usage\n";

enum {
    COUNT_EVERY_MS = 250, /* --until-empty */
    WATCH_EVERY_MS = 50,  /* for a lost lease and for signals, while the command runs */
    MOVE_MS = 2000, /* jobs that stay parked this long are not on their way to a dead-letter log */
    SIGNAL_GAP_MS = 200, /* a signal for all processes may reach the command first */
    KILL_AFTER_MS = 10000
};

struct work {
    struct cli *cli;
    const char *name;
    char **command;
    bool until_empty;
    uint64_t n_parked, parked_ms; /* at the last count, and since when */
    uint64_t n_warned;            /* parked jobs that need no further warning */
    bool waits_for_resume;
    replog_worker *worker;
    sigset_t stops, old_mask;
    atomic_uint n_signals;
    atomic_bool has_ended;
};

/* ---- Signals: all threads block them, and one waits for them */

static void *watch_signals(void *arg) {
    struct work *w = arg;
    for (int number; sigwait(&w->stops, &number) == 0 && !w->has_ended;) {
        w->n_signals++;
        replog_worker_stop(w->worker);
    }
    return NULL;
}

static void block_signals(struct work *w) {
    struct sigaction hangup;
    sigemptyset(&w->stops);
    sigaddset(&w->stops, SIGINT);
    sigaddset(&w->stops, SIGTERM);
    /* Under nohup, SIGHUP stays ignored. */
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN)
        sigaddset(&w->stops, SIGHUP);
    sigset_t blocked = w->stops;
    sigaddset(&blocked, SIGCHLD);
    signal(SIGCHLD, SIG_DFL); /* if it is ignored, exit statuses are discarded */
    sigprocmask(SIG_BLOCK, &blocked, &w->old_mask);
}

/* ---- One job */

/* Waits for the end of the command. Returns false if the worker had to end it. */
static bool supervise(struct work *w, pid_t pid, int *status) {
    uint64_t kill_ms = 0;
    /* Ctrl-C also ends the reader of a pipe, and SIGPIPE would then end the worker. */
    bool explains_stop = isatty(STDERR_FILENO);
    while (!job_process_wait(pid, WATCH_EVERY_MS, status)) {
        if (explains_stop && w->n_signals == 1) {
            fputs("replog: stopping after this job; another Ctrl-C ends its command\n", stderr);
            explains_stop = false;
        }
        if (kill_ms && clock_mono_ms() >= kill_ms) kill(-pid, SIGKILL);
        if (kill_ms || (w->n_signals < 2 && !replog_worker_is_lost(w->worker))) continue;
        kill(-pid, SIGTERM);
        kill_ms = clock_mono_ms() + KILL_AFTER_MS;
    }
    if (kill_ms) kill(-pid, SIGKILL); /* its children would run during the next attempt */
    return !kill_ms;
}

static bool is_output_closed(void) {
    struct pollfd out = {.fd = STDOUT_FILENO};
    return poll(&out, 1, 0) > 0 && (out.revents & (POLLERR | POLLHUP));
}

static void warn(const replog_job *job, const char *text) {
    fprintf(stderr, "replog: warning: job %" PRIu64 ", attempt %" PRIu32 ": %s\n", job->entry.seq,
            job->attempt, text);
}

/* Returns true if the worker waits for the cluster after this result. */
static bool outlasts(const struct work *w, replog_status status) {
    return status == REPLOG_UNAVAILABLE && !w->until_empty && !w->n_signals;
}

static int finish(struct work *w, const replog_job *job) {
    replog_error err;
    replog_status status = replog_worker_done(w->worker, 0, &err);
    if (outlasts(w, status)) warn(job, err.text);
    while (outlasts(w, status)) status = replog_worker_done(w->worker, 0, &err);
    if (status == REPLOG_ABORTED) warn(job, err.text);
    if (!status || status == REPLOG_ABORTED) return CLI_DONE;
    return cli_failedf(status, "job %" PRIu64 " may run again: %s", job->entry.seq, err.text);
}

/* Returns true if a signal that stops the worker has also ended the command, as under systemd. A
 * shell reports that as 128 plus its number. */
static bool shares_stop(const struct work *w, int status) {
    int number = WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status) - 128;
    if (number <= 0 || sigismember(&w->stops, number) != 1) return false;
    for (int ms = 0; !w->n_signals && ms < SIGNAL_GAP_MS; ms += WATCH_EVERY_MS)
        thread_sleep_ms(WATCH_EVERY_MS);
    return w->n_signals > 0;
}

static int fail(struct work *w, const replog_job *job, bool is_whole, int status) {
    char text[80];
    if (!is_whole)
        snprintf(text, sizeof text,
                 "the lease was lost or has reached its time limit, so the command was ended");
    else if (WIFSIGNALED(status))
        snprintf(text, sizeof text, "the command was ended by signal %d", WTERMSIG(status));
    else
        snprintf(text, sizeof text, "the command failed with exit status %d", WEXITSTATUS(status));
    /* After an error, the job returns with the end of its lease. */
    (void)replog_worker_fail(w->worker, text, 0, true, 0, NULL);
    if (is_output_closed()) /* all further commands might fail, too */
        return cli_failedf(REPLOG_CANCELLED,
                           "job %" PRIu64 " has failed, and standard output is closed",
                           job->entry.seq);
    warn(job, text);
    return CLI_DONE;
}

static int run_job(struct work *w, const replog_job *job) {
    replog_error err;
    pid_t pid;
    int status;
    if (job_process_start(w->command, w->worker, job, &w->old_mask, &pid, &err)) {
        (void)client_worker_return_unused(w->worker, NULL);
        return cli_failed(err.status, err.text);
    }
    bool is_whole = supervise(w, pid, &status);
    if (is_whole && status == 0) return finish(w, job);
    bool is_interrupted = is_whole ? shares_stop(w, status) : w->n_signals >= 2;
    if (!is_interrupted) return fail(w, job, is_whole, status);
    replog_worker_stop(w->worker); /* the thread for signals may not have got that far */
    (void)replog_worker_give_back(w->worker, 0, 0, NULL);
    if (!is_whole)
        return cli_failedf(REPLOG_CANCELLED, "job %" PRIu64 " was interrupted", job->entry.seq);
    warn(job, "the command was interrupted together with the worker");
    return CLI_DONE;
}

/* ---- The loop */

/* Warns if further jobs are parked. The exit status hides them, and they may block others. */
static void warn_of_parked(struct work *w, const replog_consumer *c) {
    uint64_t n = c->jobs.parked;
    bool is_more = n > w->n_warned;
    w->n_warned = n;
    if (!is_more) return;
    char option[REPLOG_MAX_NAME_BYTES + 8] = "";
    if (w->cli->log) snprintf(option, sizeof option, "--log %s ", w->cli->log);
    const char *effect = c->sharing.ordered && c->jobs.open
                             ? ", and later jobs of the same key wait for a retry or a skip"
                             : "";
    fprintf(stderr,
            "replog: warning: consumer %s has %" PRIu64 " parked job%s%s: "
            "see 'replog %sconsumer jobs %s'\n",
            w->name, n, n == 1 ? "" : "s", effect, option, w->name);
}

/* Returns true if the consumer has no waiting or open job, and none that is about to become a dead
 * letter. Warns of jobs that need an operator. */
static bool review(struct work *w, const replog_consumer *c, const replog_settings *settings) {
    bool has_jobs = c->jobs.waiting || c->jobs.open;
    bool waits_for_resume = has_jobs && replog_settings_paused(settings);
    if (waits_for_resume && !w->waits_for_resume)
        fprintf(
            stderr,
            "replog: warning: consumer %s is paused: waiting for 'replog --log %s consumer resume %s'\n",
            w->name, w->cli->log ? w->cli->log : "LOG", w->name);
    w->waits_for_resume = waits_for_resume;
    if (c->jobs.parked != w->n_parked) w->parked_ms = clock_mono_ms();
    w->n_parked = c->jobs.parked;
    if (w->n_parked && *replog_settings_dead_letter(settings) &&
        clock_mono_ms() < w->parked_ms + MOVE_MS)
        return false;
    warn_of_parked(w, c);
    return !has_jobs;
}

static replog_status count_jobs(struct work *w, bool *is_empty, replog_error *err) {
    replog_consumer consumer;
    replog_settings *settings;
    replog_status status = replog_settings_new(&settings, err);
    if (status) return status;
    status = replog_get_consumer(w->cli->client, w->name, 0, &consumer, settings, err);
    if (!status) *is_empty = review(w, &consumer, settings);
    replog_settings_free(settings);
    return status;
}

/* Returns the next job. NOT_FOUND: none is waiting or open. */
static replog_status next_until_empty(struct work *w, replog_job *job, replog_error *err) {
    for (;;) {
        bool is_empty = false;
        replog_status status = replog_worker_next(w->worker, false, 0, job, err);
        if (status != REPLOG_NOT_FOUND) return status;
        /* If the consumer was deleted meanwhile, the next request reports that. */
        status = count_jobs(w, &is_empty, err);
        if (status && status != REPLOG_NOT_FOUND) return status;
        if (is_empty) return REPLOG_NOT_FOUND;
        status = replog_worker_next(w->worker, true, COUNT_EVERY_MS, job, err);
        if (status != REPLOG_DEADLINE_EXCEEDED && status != REPLOG_UNAVAILABLE) return status;
    }
}

/* Returns the next job, and warns once of each outage. */
static replog_status next_ever(struct work *w, replog_job *job, replog_error *err) {
    for (bool has_warned = false;;) {
        replog_status status = replog_worker_next(w->worker, true, 0, job, err);
        if (status != REPLOG_DEADLINE_EXCEEDED && status != REPLOG_UNAVAILABLE) return status;
        if (status == REPLOG_UNAVAILABLE && !has_warned)
            fprintf(stderr, "replog: warning: waiting for the cluster: %s\n", err->text);
        has_warned = status == REPLOG_UNAVAILABLE;
    }
}

static int run_jobs(struct work *w) {
    for (;;) {
        replog_job job;
        replog_error err;
        replog_status status = (w->until_empty ? next_until_empty : next_ever)(w, &job, &err);
        if (status == REPLOG_CANCELLED || status == REPLOG_NOT_FOUND) return CLI_DONE;
        int failed = status ? cli_failed(status, err.text) : run_job(w, &job);
        if (failed) return failed;
        w->n_parked = 0; /* the same number may now be that of other jobs */
    }
}

static int run_worker(struct work *w) {
    struct thread watcher;
    replog_error err;
    block_signals(w);
    int result = cli_connect(w->cli, NULL);
    if (result) return result;
    if (replog_worker_open(w->cli->client, w->name, &w->worker, &err))
        return err.status == REPLOG_INVALID_ARGUMENT ? cli_usage(NULL, "%s", err.text)
                                                     : cli_failed(err.status, err.text);
    client_worker_report_outages(w->worker);
    if (thread_start(&watcher, "replog signals", watch_signals, w, &err)) {
        result = cli_failed(err.status, err.text);
    } else {
        result = run_jobs(w);
        w->has_ended = true;
        kill(getpid(), SIGTERM);
        thread_join(watcher);
    }
    replog_worker_close(w->worker);
    return result;
}

int cmd_work(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"until-empty", no_argument, NULL, 'u'}, {0}};
    struct work w = {.cli = cli};
    int n_own = 1;
    while (n_own < argc && strcmp(argv[n_own], "--") != 0) n_own++;
    for (int option; (option = cli_option(cli, n_own, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        w.until_empty = true;
    }
    if (cli->help) return CLI_DONE;
    if (n_own - optind != 1 || n_own + 1 >= argc)
        return cli_usage(NULL, "expected 'NAME -- COMMAND'");
    w.name = argv[optind];
    w.command = argv + n_own + 1;
    return run_worker(&w);
}
