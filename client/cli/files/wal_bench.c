/* replog wal bench: measures appends to a log of its own, through the functions of replog/wal.h. */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/histogram.h"
#include "replog/wal.h"

static const char help[] =
    "usage: replog wal bench [--threads N] [--size B] [--sync MODE] [--seconds S]\n"
    "                        [--warmup S] [--dir DIR]\n"
    "\n"
    "Measures the log library replog/wal.h, without a cluster: N threads append records\n"
    "to a new log, each as fast as its calls return. The log is removed at the end.\n"
    "\n"
    "      --threads N  threads that append, 1 to 1024 (default 1)\n"
    "      --size B     bytes in the value of a record (default 256)\n"
    "      --sync MODE  sync (default), batch or none: an append becomes durable before\n"
    "                   the call returns, within 10 ms, or when the system writes it\n"
    "      --seconds S  how long to measure (default 5)\n"
    "      --warmup S   how long to run before that, 0 to 3600 (default 1)\n"
    "      --dir DIR    where to create the directory of the log (default: here)\n"
    "\n"
    "JSON:\n"
    "  records_per_s            the throughput\n"
    "  p50_us, p99_us, p999_us  percentiles of the latency of an append\n"
    "  max_us                   the highest latency\n"
    "  seconds                  the measured time\n"
    "  records                  the number of measured appends\n"
    "  log_bytes_per_record     the space that a record takes in the log\n";

/* When the log reaches MAX_LOG_BYTES, its older half is dropped, so that a long run does not fill
 * the disk. Runs of a few seconds stay below that size. */
enum { MAX_THREADS = 1024, LOOK_MS = 20 };
static const uint64_t MAX_LOG_BYTES = 4ull << 30;

struct bench {
    uint64_t threads, size_bytes, seconds, warmup_s;
    replog_wal_options log;
    const char *parent; /* of the log's directory */
    replog_wal *wal;
    char *value;
    uint64_t from_ns, end_ns; /* the measured period: appends that return in it count */
    atomic_bool ending;       /* an append has failed, or the user has interrupted the run */
    replog_error first_error; /* status 0: none. Written by the thread that sets `ending` */
};

struct appender {
    struct bench *bench;
    struct thread thread;
    struct histogram latency;
};

struct figures {
    struct histogram latency;
    double seconds, log_bytes_per_record;
};

/* ---- The load -------------------------------------------------------------------------------- */

static void end_with_error(struct bench *b, const replog_error *err) {
    if (!atomic_exchange(&b->ending, true)) b->first_error = *err;
}

static void *append_records(void *arg) {
    struct appender *a = arg;
    struct bench *b = a->bench;
    replog_write record = {REPLOG_OP_PUT, NULL, 0, b->value, b->size_bytes};
    replog_error err;
    for (uint64_t start_ns = clock_mono_ns(), now_ns; start_ns < b->end_ns; start_ns = now_ns) {
        if (atomic_load_explicit(&b->ending, memory_order_relaxed)) break;
        if (replog_wal_append(b->wal, &record, NULL, &err)) {
            end_with_error(b, &err);
            break;
        }
        now_ns = clock_mono_ns();
        if (now_ns >= b->from_ns && now_ns < b->end_ns)
            histogram_add(&a->latency, now_ns - start_ns);
    }
    return NULL;
}

static void limit_log(struct bench *b) {
    replog_wal_info log;
    replog_error err;
    replog_wal_stat(b->wal, &log);
    if (log.size_bytes < MAX_LOG_BYTES) return;
    uint64_t middle = log.first_seq + (log.last_seq - log.first_seq) / 2;
    if (replog_wal_truncate(b->wal, middle, true, NULL, &err)) end_with_error(b, &err);
}

static void wait_for_end(struct bench *b) {
    struct progress progress;
    progress_start(&progress);
    while (clock_mono_ns() < b->end_ns && !atomic_load(&b->ending)) {
        thread_sleep_ms(LOOK_MS);
        limit_log(b);
        if (cli_interrupted()) atomic_store(&b->ending, true);
        if (!progress_due(&progress)) continue;
        replog_wal_info log;
        replog_wal_stat(b->wal, &log);
        progress_line("%" PRIu64 " records", log.last_seq);
    }
    progress_end(&progress);
}

static void run_threads(struct bench *b, struct appender *appenders, struct figures *f) {
    uint64_t started = 0;
    replog_error err;
    b->from_ns = clock_mono_ns() + b->warmup_s * 1000000000u;
    b->end_ns = b->from_ns + b->seconds * 1000000000u;
    for (; started < b->threads; started++) {
        struct appender *a = &appenders[started];
        a->bench = b;
        if (!thread_start(&a->thread, "append", append_records, a, &err)) continue;
        end_with_error(b, &err);
        break;
    }
    wait_for_end(b);
    for (uint64_t i = 0; i < started; i++) {
        thread_join(appenders[i].thread);
        histogram_merge(&f->latency, &appenders[i].latency);
    }
    /* After an interrupt, the appends in progress still count, and so does the time they take. */
    uint64_t now_ns = clock_mono_ns(), until_ns = now_ns < b->end_ns ? now_ns : b->end_ns;
    f->seconds = until_ns > b->from_ns ? (double)(until_ns - b->from_ns) / 1e9 : 0;
}

static replog_status run_load(struct bench *b, struct figures *f, replog_error *err) {
    replog_wal_info log;
    uint64_t random = 1;
    struct appender *appenders = calloc(b->threads, sizeof *appenders);
    b->value = malloc(b->size_bytes + 1);
    if (!appenders || !b->value) {
        error_no_memory(&b->first_error, "%" PRIu64 " threads", b->threads);
    } else {
        for (uint64_t i = 0; i < b->size_bytes; i++)
            b->value[i] = (char)('a' + rng_next(&random) % 26);
        run_threads(b, appenders, f);
    }
    free(appenders);
    free(b->value);
    replog_wal_stat(b->wal, &log);
    if (log.last_seq >= log.first_seq)
        f->log_bytes_per_record =
            (double)log.size_bytes / (double)(log.last_seq - log.first_seq + 1);
    if (b->first_error.status) *err = b->first_error;
    return b->first_error.status;
}

/* ---- The directory of the log ---------------------------------------------------------------- */

/* Removes a directory that contains only files. Reports an error to the user, because the log may
 * occupy gigabytes. */
static void remove_directory(const char *path) {
    DIR *dir = opendir(path);
    for (struct dirent *entry; dir && (entry = readdir(dir));) {
        if (entry->d_name[0] != '.') unlinkat(dirfd(dir), entry->d_name, 0);
    }
    if (dir) closedir(dir);
    if (rmdir(path)) fprintf(stderr, "replog: cannot remove %s: %s\n", path, strerror(errno));
}

static replog_status measure(struct bench *b, struct figures *f, replog_error *err) {
    char path[4096];
    snprintf(path, sizeof path, "%s/replog-wal-bench-XXXXXX", b->parent);
    if (!mkdtemp(path))
        return error_errno(err, errno, "cannot create a directory in %s", b->parent);
    if (b->log.sync != REPLOG_SYNC_NONE && cli_is_in_memory(path))
        fprintf(stderr, "replog: %s is in memory, where a sync does nothing; use --dir\n", path);
    replog_status status = replog_wal_open(path, &b->log, &b->wal, err);
    if (!status) {
        status = run_load(b, f, err);
        replog_status closed = replog_wal_close(b->wal, status ? NULL : err);
        if (!status) status = closed;
    }
    remove_directory(path);
    return status;
}

/* ---- Results and options --------------------------------------------------------------------- */

static void report(const struct figures *f, bool json) {
    const struct histogram *h = &f->latency;
    double rate = f->seconds > 0 ? (double)h->count / f->seconds : 0;
    double p50_us = (double)histogram_at(h, 500) / 1e3, p99_us = (double)histogram_at(h, 990) / 1e3;
    double p999_us = (double)histogram_at(h, 999) / 1e3, max_us = (double)h->max / 1e3;
    if (json)
        cli_print_object(JSON_DECIMAL("records_per_s", rate, 1), JSON_DECIMAL("p50_us", p50_us, 1),
                         JSON_DECIMAL("p99_us", p99_us, 1), JSON_DECIMAL("p999_us", p999_us, 1),
                         JSON_DECIMAL("max_us", max_us, 1), JSON_NUMBER("records", h->count),
                         JSON_DECIMAL("seconds", f->seconds, 3),
                         JSON_DECIMAL("log_bytes_per_record", f->log_bytes_per_record, 1));
    else
        printf("%.0f records/s\n"
               "latency of an append: p50 %.1f us, p99 %.1f us, p99.9 %.1f us, max %.1f us\n"
               "%" PRIu64 " records in %.1f s; each takes %.0f bytes of the log\n",
               rate, p50_us, p99_us, p999_us, max_us, h->count, f->seconds,
               f->log_bytes_per_record);
}

static bool parse_sync(const char *text, replog_sync_mode *mode) {
    static const char *const names[] = {
        [REPLOG_SYNC_ALWAYS] = "sync", [REPLOG_SYNC_BATCH] = "batch", [REPLOG_SYNC_NONE] = "none"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(text, names[i]) != 0) continue;
        *mode = (replog_sync_mode)i;
        return true;
    }
    cli_usage(NULL, "--sync needs sync, batch or none, got '%s'", text);
    return false;
}

static bool take_option(struct bench *b, int option) {
    switch (option) {
    case 't':
        return cli_number("--threads", optarg, 1, MAX_THREADS, &b->threads);
    case 's':
        return cli_quantity("--size", optarg, UNIT_BYTES, 0, REPLOG_MAX_VALUE_BYTES,
                            &b->size_bytes);
    case 'y':
        return parse_sync(optarg, &b->log.sync);
    case 'S':
        return cli_quantity("--seconds", optarg, UNIT_SECONDS, 1, 86400, &b->seconds);
    case 'w':
        return cli_quantity("--warmup", optarg, UNIT_SECONDS, 0, 3600, &b->warmup_s);
    case 'd':
        b->parent = optarg;
        return true;
    default:
        return false;
    }
}

int cmd_wal_bench(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"threads", required_argument, NULL, 't'},
                                        {"size", required_argument, NULL, 's'},
                                        {"sync", required_argument, NULL, 'y'},
                                        {"seconds", required_argument, NULL, 'S'},
                                        {"warmup", required_argument, NULL, 'w'},
                                        {"dir", required_argument, NULL, 'd'},
                                        {0}};
    static struct figures figures;
    struct bench b = {.threads = 1, .size_bytes = 256, .seconds = 5, .warmup_s = 1, .parent = "."};
    replog_error err;
    cli_set_command("wal bench");
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (!take_option(&b, option)) return CLI_USAGE;
    }
    if (cli->help) {
        cli->help = false; /* otherwise main would also print the help text of `replog wal` */
        fputs(help, stdout);
        return CLI_DONE;
    }
    if (optind < argc) return cli_usage("wal bench", "unexpected argument '%s'", argv[optind]);
    cli_offline(cli);
    cli_catch_signals();
    if (measure(&b, &figures, &err)) return cli_failed(err.status, err.text);
    report(&figures, cli->json);
    return CLI_DONE;
}
