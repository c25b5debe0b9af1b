/* replog top: samples the status of the cluster at intervals. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/screen.h"
#include "client/cli/admin/top_view.h"

const char help_top[] =
    "usage: replog top [--interval MS] [--count N]\n"
    "\n"
    "Shows the health of the cluster, its rates and latencies, and the lag and the free\n"
    "disk space of each member. In a terminal it updates the screen until q or Ctrl-C.\n"
    "In a pipe, or with --json or --count, it prints one report after each interval.\n"
    "It continues while the cluster is unreachable. With --count, the exit status is 1\n"
    "if no member has replied for the last report. Unknown values are - or null.\n"
    "\n"
    "      --interval MS  time between reports, 100 to 3600000 (default 1000)\n"
    "      --count N      ends after N reports\n"
    "\n"
    "JSON:\n"
    "  time_ms                            time of the report, since 1970\n"
    "  health.state                       as in 'replog status', or unreachable\n"
    "  health.level                       ok, info, warning or critical\n"
    "  health.sentence, health.advice     the state and the next step, for people\n"
    "  health.available, health.can_lose  as in 'replog status'\n"
    "  leader                             0: none is known\n"
    "  appends_per_s, records_per_s       committed in the interval\n"
    "  bytes_per_s                        growth of the log\n"
    "  append_p50_us, append_p99_us       latency on the leader, from a histogram\n"
    "  members[].id, members[].state      as in 'replog status'\n"
    "  members[].lag_bytes                the amount of log that it lacks\n"
    "  members[].disk_free_bytes          free space on the disk of its log\n"
    "  members[].syncs_per_s              syncs of its log\n"
    "  members[].sync_p99_us              their latency, from a histogram\n";

enum { PIPE_COLUMNS = 1000, RESIZE_CHECK_MS = 100, KEY_CHECK_MS = 50 };

struct top {
    const struct cli *cli;
    uint64_t interval_ms, count; /* count 0: no limit */
    struct screen screen;
    struct top_sample before, now;
    replog_status outcome; /* of the last sample */
    replog_error err;
};

/* Waits for a key. Returns true if the user ends the command. */
static bool user_quits(struct top *t, uint64_t timeout_ms) {
    char key = screen_wait_key(&t->screen, (int)timeout_ms);
    return key == 'q' || key == 'Q' || cli_interrupted();
}

static void *poll_cluster(void *arg) {
    struct top *t = arg;
    t->outcome = cli_poll_cluster(t->cli, &t->now.status, &t->err);
    return NULL;
}

/* Requests the status. Ends the process if the user quits meanwhile, because the requests cannot be
 * cancelled. Exit handlers must not run concurrently with them. */
static void poll_or_exit(struct top *t) {
    struct thread thread;
    t->outcome = REPLOG_UNAVAILABLE;
    if (thread_start(&thread, "top", poll_cluster, t, &t->err)) return;
    while (!thread_join_within(thread, KEY_CHECK_MS)) {
        if (!user_quits(t, 0)) continue;
        screen_close(&t->screen);
        _exit(CLI_DONE);
    }
}

static void sample(struct top *t) {
    replog_cluster_status *s = &t->now.status;
    t->before = t->now;
    t->now.mono_ms = clock_mono_ms();
    t->now.time_us = clock_wall_us();
    poll_or_exit(t);
    if (!t->outcome) return;
    *s = (replog_cluster_status){.health = {.state = "unreachable",
                                            .level = "critical",
                                            .sentence = "No member replies; trying again"}};
    snprintf(s->health.advice, sizeof s->health.advice, "%.255s", t->err.text);
}

static const char *style_of(const char *level) {
    if (strcmp(level, "ok") == 0) return "1;32";
    if (strcmp(level, "warning") == 0) return "1;33";
    return strcmp(level, "critical") == 0 ? "1;31" : "1;36";
}

/* Returns false if the output has failed. */
static bool show(const struct top *t) {
    struct buffer b = {0};
    if (t->cli->json)
        top_json(&b, &t->before, &t->now);
    else
        top_text(&b, &t->before, &t->now, t->screen.is_open ? t->screen.columns : PIPE_COLUMNS);
    if (t->screen.is_open) {
        buffer_printf(&b, "\nq: quit\n");
        screen_draw(&t->screen, &b, style_of(t->now.status.health.level));
    } else {
        screen_sanitize(&b);
        cli_print(&b);
    }
    buffer_free(&b);
    return cli_flush();
}

/* Waits until the next sample is due. Returns false if the user ends the command. */
static bool wait_for_next(struct top *t) {
    for (;;) {
        uint64_t due_ms = t->now.mono_ms + t->interval_ms, now_ms = clock_mono_ms();
        uint64_t left_ms = due_ms > now_ms ? due_ms - now_ms : 0;
        if (user_quits(t, left_ms < RESIZE_CHECK_MS ? left_ms : RESIZE_CHECK_MS)) return false;
        if (!left_ms) return true;
        if (t->screen.is_open && screen_measure(&t->screen)) show(t);
    }
}

static int run(struct top *t) {
    cli_catch_signals();
    if (!t->cli->json && !t->count) screen_open(&t->screen);
    sample(t);
    if (t->outcome == REPLOG_UNAUTHENTICATED || t->outcome == REPLOG_PERMISSION_DENIED) {
        screen_close(&t->screen);
        return cli_failed(t->outcome, t->err.text);
    }
    if (t->screen.is_open) show(t);
    for (uint64_t n = 0; (!t->count || n < t->count) && wait_for_next(t); n++) {
        sample(t);
        if (!show(t)) break;
    }
    screen_close(&t->screen);
    return t->count && t->outcome ? cli_failed(t->outcome, t->err.text) : CLI_DONE;
}

int cmd_top(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {
        {"interval", required_argument, NULL, 'i'}, {"count", required_argument, NULL, 'n'}, {0}};
    struct top t = {.cli = cli, .interval_ms = 1000};
    for (int c; (c = cli_option(cli, argc, argv, own)) != -1;) {
        if (c == '?') return CLI_USAGE;
        if (c == 'i' && !cli_quantity("--interval", optarg, UNIT_MS, 100, 3600000, &t.interval_ms))
            return CLI_USAGE;
        if (c == 'n' && !cli_number("--count", optarg, 1, UINT32_MAX, &t.count)) return CLI_USAGE;
    }
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage(argv[0], "unexpected argument '%s'", argv[optind]);
    int status = cli_connect(cli, NULL);
    return status ? status : run(&t);
}
