/* replog top: samples the status of the cluster at intervals. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/screen.h"
#include "client/cli/admin/top_callers.h"
#include "client/cli/admin/top_view.h"

const char help_top[] =
    "usage: replog top [--by user|client] [--interval MS] [--count N]\n"
    "\n"
    "Shows the health of the cluster, its rates and latencies, and the lag and the free\n"
    "disk space of each member. In a terminal it updates the screen until q or Ctrl-C.\n"
    "In a pipe, or with --json or --count, it prints one report after each interval.\n"
    "It continues while the cluster is unreachable. With --count, the exit status is 1\n"
    "if no member has replied for the last report. Unknown values are - or null.\n"
    "\n"
    "With --by, it shows who loads the cluster, busiest first: the bytes and requests a\n"
    "second that each user or client id produces and consumes, its quotas, its other\n"
    "requests, and the time that its calls and connections are throttled in a second.\n"
    "These are means of the last 5 to 10 s, summed over both ports of all members. Members\n"
    "that do not reply are named. Without the role admin, it shows only your own user.\n"
    "\n"
    "      --by WHAT      user or client\n"
    "      --interval MS  time between reports, 100 to 3600000 (default 1000)\n"
    "      --count N      ends after N reports\n"
    "\n"
    "JSON:\n"
    "  time_ms                               time of the report, since 1970\n"
    "  health.state                          as in 'replog status', or unreachable\n"
    "  health.level                          ok, info, warning or critical\n"
    "  health.sentence, health.advice        the state and the next step, for people\n"
    "  health.available, health.can_lose     as in 'replog status'\n"
    "  leader                                0: none is known\n"
    "  appends_per_s, records_per_s          committed in the interval\n"
    "  bytes_per_s                           growth of the log\n"
    "  append_p50_us, append_p99_us          latency on the leader, from a histogram\n"
    "  members[].id, members[].state         as in 'replog status'\n"
    "  members[].lag_bytes                   the amount of log that it lacks\n"
    "  members[].disk_free_bytes             free space on the disk of its log\n"
    "  members[].syncs_per_s                 syncs of its log\n"
    "  members[].sync_p99_us                 their latency, from a histogram\n"
    "  callers[].name                        with --by, like all below: a user or client id\n"
    "  callers[].name_b64                    in its place if that is not UTF-8\n"
    "  callers[].produce.bytes_per_s         of its requests\n"
    "  callers[].produce.requests_per_s      appends\n"
    "  callers[].produce.throttled_ms_per_s  the sum over its calls and connections\n"
    "  callers[].produce.quota               bytes a second, of its busiest bound caller\n"
    "  callers[].produce.quota_of            who shares that: user, client or pair\n"
    "  callers[].consume.bytes_per_s         of the replies\n"
    "  callers[].consume.requests_per_s      replies to reads, gets, scans and fetches\n"
    "  callers[].consume.throttled_ms_per_s  the sum over its calls and connections\n"
    "  callers[].consume.quota               bytes a second, of its busiest bound caller\n"
    "  callers[].consume.quota_of            who shares that: user, client or pair\n"
    "  callers[].other_requests_per_s        all others, except those for the status\n"
    "  omitted                               rows beyond the 1,000 busiest of each member\n"
    "  own_user_only                         true without the role admin\n"
    "  missing[].id, missing[].error         a member that the sums lack, and the reason\n";

enum { PIPE_COLUMNS = 1000, RESIZE_CHECK_MS = 100, KEY_CHECK_MS = 50 };

struct top {
    const struct cli *cli;
    uint64_t interval_ms, count; /* count 0: no limit */
    struct screen screen;
    struct top_sample before, now;
    bool has_callers;
    struct top_callers callers;
    replog_status outcome; /* of the last sample */
    replog_error err;
};

/* Waits for a key. Returns true if the user ends the command. */
static bool user_quits(struct top *t, uint64_t timeout_ms) {
    char key = screen_wait_key(&t->screen, (int)timeout_ms);
    return key == 'q' || key == 'Q' || cli_interrupted();
}

static void set_unreachable(struct top *t) {
    replog_cluster_status *s = &t->now.status;
    *s = (replog_cluster_status){.health = {.state = "unreachable",
                                            .level = "critical",
                                            .sentence = "No member replies; trying again"}};
    snprintf(s->health.advice, sizeof s->health.advice, "%.255s", t->err.text);
}

static void *poll_cluster(void *arg) {
    struct top *t = arg;
    t->outcome = cli_poll_cluster(t->cli, &t->now.status, &t->err);
    if (t->outcome) set_unreachable(t);
    if (t->has_callers && top_callers_poll(t->cli, &t->now.status, &t->callers, &t->err))
        t->outcome = t->err.status;
    return NULL;
}

/* Requests the status. Ends the process if the user quits meanwhile, because the requests cannot be
 * cancelled. Exit handlers must not run concurrently with them. */
static void poll_or_exit(struct top *t) {
    struct thread thread;
    t->outcome = REPLOG_UNAVAILABLE;
    if (thread_start(&thread, "top", poll_cluster, t, &t->err)) {
        set_unreachable(t);
        return;
    }
    while (!thread_join_within(thread, KEY_CHECK_MS)) {
        if (!user_quits(t, 0)) continue;
        screen_close(&t->screen);
        _exit(CLI_DONE);
    }
}

static void sample(struct top *t) {
    t->before = t->now;
    t->now.mono_ms = clock_mono_ms();
    t->now.time_us = clock_wall_us();
    poll_or_exit(t);
}

static const char *style_of(const char *level) {
    if (strcmp(level, "ok") == 0) return "1;32";
    if (strcmp(level, "warning") == 0) return "1;33";
    return strcmp(level, "critical") == 0 ? "1;31" : "1;36";
}

/* Returns false if the output has failed. */
static bool show(const struct top *t) {
    struct buffer b = {0};
    const unsigned width = t->screen.is_open ? t->screen.columns : PIPE_COLUMNS;
    if (t->cli->json) {
        json_open_object(&b, NULL);
        top_json(&b, &t->before, &t->now);
        if (t->has_callers) top_callers_json(&b, &t->callers);
        json_close_object(&b);
    } else if (t->has_callers) {
        top_heading(&b, &t->now, width);
        if (t->now.status.n_members) top_callers_text(&b, &t->callers);
    } else {
        top_text(&b, &t->before, &t->now, width);
    }
    if (t->screen.is_open) {
        buffer_printf(&b, "\nq: quit\n");
        screen_draw(&t->screen, &b, style_of(t->now.status.health.level));
    } else {
        if (!t->cli->json) screen_sanitize(&b); /* JSON escapes its texts */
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
    static const struct option own[] = {{"interval", required_argument, NULL, 'i'},
                                        {"count", required_argument, NULL, 'n'},
                                        {"by", required_argument, NULL, 'b'},
                                        {0}};
    struct top t = {.cli = cli, .interval_ms = 1000};
    for (int c; (c = cli_option(cli, argc, argv, own)) != -1;) {
        if (c == '?') return CLI_USAGE;
        if (c == 'i' && !cli_quantity("--interval", optarg, UNIT_MS, 100, 3600000, &t.interval_ms))
            return CLI_USAGE;
        if (c == 'n' && !cli_number("--count", optarg, 1, UINT32_MAX, &t.count)) return CLI_USAGE;
        if (c != 'b') continue;
        t.has_callers = true;
        t.callers.by_client = strcmp(optarg, "client") == 0;
        if (!t.callers.by_client && strcmp(optarg, "user") != 0)
            return cli_usage(argv[0], "--by needs user or client, not '%s'", optarg);
    }
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage(argv[0], "unexpected argument '%s'", argv[optind]);
    int status = cli_connect(cli, NULL);
    if (!status) status = run(&t);
    free(t.callers.sum.rows);
    return status;
}
