/* replog bench: measures appends (load.h) or a read of the log, and the disk alone for
 * comparison. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/cli/common/cli.h"
#include "client/cli/dev/load.h"

const char help_bench[] =
    "usage: replog bench [--size B] [--batch N] [--inflight N] [--rate R] [--seconds S]\n"
    "                    [--warmup S] [--ack LEVEL] [--keyed | --if-absent]\n"
    "                    [--read] [--dir DIR]\n"
    "\n"
    "Measures how many appends the cluster takes: N appends are in flight, and each\n"
    "answer starts the next one. With --rate, R appends are due every second, however\n"
    "fast the answers come, and the latency of each counts from the time when it was\n"
    "due. Before that it measures this machine's disk for a second, by overwriting\n"
    "1 KiB and calling fdatasync. The exit status is 1 if an append failed; without\n"
    "--rate the latency leaves such appends out.\n"
    "\n"
    "      --size B      bytes in the value of a record (default 1024)\n"
    "      --batch N     records in an append; more than 1 are an atomic batch\n"
    "                    (default 1)\n"
    "      --inflight N  appends in flight, 1 to 1024 (default 64; with --rate: limit,\n"
    "                    default 1024)\n"
    "      --rate R      appends that are due per second, 1 to 10000000\n"
    "      --seconds S   how long to measure (default 5)\n"
    "      --warmup S    how long to run before that, 0 to 3600 (default 1)\n"
    "      --ack LEVEL   leader, quorum (default), or all (one append at a time)\n"
    "      --keyed       records with keys, which the stores take in too\n"
    "      --if-absent   the same, with the condition that the key does not exist yet\n"
    "      --read        reads the log from its first record instead, for up to S seconds\n"
    "      --dir DIR     where to measure the disk (default: TMPDIR, else /tmp)\n"
    "\n"
    "JSON:\n"
    "One object. Latencies that were not measured are left out.\n"
    "  records_per_s, mib_per_s         the throughput\n"
    "  p50_us, p90_us, p99_us, p999_us  percentiles of the latency of an append\n"
    "  max_us                           the highest latency\n"
    "  seconds                          the measured time\n"
    "  ended_early                      true if the run ended before --seconds\n"
    "  count                            appends whose latency was measured\n"
    "  errors                           failed appends\n"
    "  late                             appends that were due and not sent at the end\n"
    "  disk_p50_us, disk_p99_us         percentiles of the latency of the disk alone\n";

enum { DISK_MS = 1000, DISK_FILE_BYTES = 8 << 20, DISK_STEP_BYTES = 4096 };

struct bench {
    struct cli *cli;
    struct bench_load load;
    uint64_t seconds, warmup_s;
    bool read;
    const char *for_appends; /* a given option that --read does not accept; NULL: none */
    const char *dir;
    struct bench_figures figures;
    uint64_t bytes; /* size of the counted values; with --read, including keys */
};

/* ---- The disk alone -------------------------------------------------------------------------- */

static bool disk_loop(int fd, struct histogram *h) {
    static char block[1024];
    uint64_t end = clock_mono_ms() + DISK_MS;
    off_t at = 0;
    memset(block, 'x', sizeof block);
    while (clock_mono_ms() < end && !cli_interrupted()) {
        uint64_t start = clock_mono_ns();
        if (pwrite(fd, block, sizeof block, at) != (ssize_t)sizeof block || fdatasync(fd))
            return false;
        histogram_add(h, clock_mono_ns() - start);
        at = (at + DISK_STEP_BYTES) % DISK_FILE_BYTES;
    }
    return true;
}

static bool disk_baseline(const char *dir, struct histogram *h) {
    char path[4096];
    if (cli_is_in_memory(dir)) {
        fprintf(stderr,
                "replog: the disk was not measured: %s is in memory; choose another with --dir\n",
                dir);
        return false;
    }
    snprintf(path, sizeof path, "%s/replog-bench-XXXXXX", dir);
    int fd = mkstemp(path);
    char *zeros = calloc(1, DISK_FILE_BYTES);
    bool ok = fd >= 0 && zeros &&
              pwrite(fd, zeros, DISK_FILE_BYTES, 0) == (ssize_t)DISK_FILE_BYTES && fsync(fd) == 0 &&
              disk_loop(fd, h);
    if (!ok) fprintf(stderr, "replog: the disk at %s was not measured: %s\n", dir, strerror(errno));
    if (fd >= 0) {
        unlink(path);
        close(fd);
    }
    free(zeros);
    return ok;
}

/* ---- Reads ----------------------------------------------------------------------------------- */

static int count_reads(struct bench *b) {
    replog_reader *reader;
    replog_entry e;
    replog_error err;
    replog_status status = replog_reader_open(b->cli->client, NULL, &reader, &err);
    if (status) return cli_failed(status, err.text);
    struct progress progress;
    progress_start(&progress);
    uint64_t from = clock_mono_ns(), end = from + b->seconds * 1000000000u, records = 0;
    while (!cli_interrupted()) {
        status = replog_reader_next(reader, 0, &e, &err);
        if (status) break;
        records++;
        b->bytes += e.key_bytes + e.value_bytes;
        if (records % 256) continue;
        if (clock_mono_ns() >= end) break;
        if (progress_due(&progress)) progress_line("%" PRIu64 " records", records);
    }
    b->figures.counted_ns = clock_mono_ns() - from;
    progress_end(&progress);
    replog_reader_close(reader);
    b->figures.records = records;
    return status && status != REPLOG_NOT_FOUND ? cli_failed(status, err.text) : CLI_DONE;
}

/* ---- Results --------------------------------------------------------------------------------- */

static double us(const struct histogram *h, unsigned per_mille) {
    return (double)histogram_at(h, per_mille) / 1000.0;
}

/* Omits the latency and the disk if they were not measured. */
static void report_json(const struct bench *b, double rate, double mib_s,
                        const struct histogram *disk) {
    const struct bench_figures *f = &b->figures;
    const struct histogram *h = &f->latency;
    printf("{\"records_per_s\":%.1f,\"mib_per_s\":%.3f,\"seconds\":%.3f,\"ended_early\":%s,"
           "\"errors\":%" PRIu64 ",\"late\":%" PRIu64 ",\"count\":%" PRIu64,
           rate, mib_s, (double)f->counted_ns / 1e9, f->ended_early ? "true" : "false", f->errors,
           f->late, h->count);
    if (h->count) {
        printf(",\"p50_us\":%.1f,\"p90_us\":%.1f,\"p99_us\":%.1f,\"p999_us\":%.1f,\"max_us\":%.1f",
               us(h, 500), us(h, 900), us(h, 990), us(h, 999), (double)h->max / 1000.0);
    }
    if (disk->count)
        printf(",\"disk_p50_us\":%.1f,\"disk_p99_us\":%.1f", us(disk, 500), us(disk, 990));
    puts("}");
}

static void report_text(const struct bench *b, double rate, double mib_s,
                        const struct histogram *disk) {
    const struct bench_figures *f = &b->figures;
    const struct histogram *h = &f->latency;
    const struct bench_load *load = &b->load;
    if (f->ended_early)
        printf("ended after %.1f of %" PRIu64 " s: %s\n", (double)f->counted_ns / 1e9, b->seconds,
               f->ended_early);
    printf("%.0f records/s, %.1f MiB/s, %" PRIu64 " errors\n", rate, mib_s, f->errors);
    if (h->count) {
        printf("latency of %s%" PRIu64 " appends%s: p50 %.0f us, p90 %.0f us, p99 %.0f us, "
               "p99.9 %.0f us, max %.0f us\n",
               f->errors && !load->rate ? "the other " : "", h->count,
               load->rate ? ", from when they were due" : "", us(h, 500), us(h, 900), us(h, 990),
               us(h, 999), (double)h->max / 1000.0);
    }
    if (f->late)
        printf("the cluster is too slow for %" PRIu64 " appends/s: at the end %" PRIu64
               " were due and not sent, because %" PRIu64 " were in flight\n",
               load->rate, f->late, load->inflight);
    if (disk->count) {
        printf("overwrite+fdatasync of 1 KiB at %s: p50 %.0f us, p99 %.0f us", b->dir,
               us(disk, 500), us(disk, 990));
        /* only a single small append can be compared with one small write */
        if (h->count && load->inflight == 1 && load->batch == 1 && load->size_bytes <= 1024)
            printf(" (an append: %.1f times that p50)", us(h, 500) / us(disk, 500));
        puts("");
    }
}

static void report(const struct bench *b, const struct histogram *disk) {
    double seconds = (double)b->figures.counted_ns / 1e9;
    double rate = seconds > 0 ? (double)b->figures.records / seconds : 0;
    double mib_s = seconds > 0 ? (double)b->bytes / (1 << 20) / seconds : 0;
    (b->cli->json ? report_json : report_text)(b, rate, mib_s, disk);
}

static int run_appends(struct bench *b) {
    static struct histogram disk;
    replog_error err;
    replog_client_options o = {.window = (uint32_t)b->load.inflight,
                               .window_bytes =
                                   (16u << 20) + b->load.inflight * bench_append_bytes(&b->load)};
    int status = cli_connect(b->cli, &o);
    if (status) return status;
    b->load.client = b->cli->client;
    disk_baseline(b->dir, &disk);
    if (bench_run(&b->load, &b->figures, &err)) {
        status = cli_failed(err.status, err.text);
    } else {
        const replog_error *first = &b->figures.first_error;
        b->bytes = b->figures.records * b->load.size_bytes;
        report(b, &disk);
        if (first->status) status = cli_failed(first->status, first->text);
    }
    replog_client_close(b->cli->client);
    b->cli->client = NULL;
    return status;
}

static int run_reads(struct bench *b) {
    static const struct histogram none;
    int status = cli_connect(b->cli, NULL);
    if (!status) status = count_reads(b);
    if (status) return status;
    if (b->figures.records == 0) fprintf(stderr, "replog: the log is empty\n");
    report(b, &none);
    return CLI_DONE;
}

static bool take_option(struct bench *b, int option, const char *name) {
    struct bench_load *load = &b->load;
    if (option != 'r' && option != 'S' && option != '?') b->for_appends = name;
    switch (option) {
    case 's':
        return cli_number("--size", optarg, 0, REPLOG_MAX_VALUE_BYTES, &load->size_bytes);
    case 'b':
        return cli_number("--batch", optarg, 1, REPLOG_MAX_BATCH_RECORDS, &load->batch);
    case 'i':
        return cli_number("--inflight", optarg, 1, REPLOG_MAX_INFLIGHT, &load->inflight);
    case 'R':
        return cli_number("--rate", optarg, 1, 10000000, &load->rate);
    case 'S':
        return cli_number("--seconds", optarg, 1, 86400, &b->seconds);
    case 'w':
        return cli_number("--warmup", optarg, 0, 3600, &b->warmup_s);
    case 'a':
        return cli_ack(optarg, &load->append.ack);
    case 'A':
        load->if_absent = true;
        return load->keyed = true;
    case 'k':
        return load->keyed = true;
    case 'r':
        return b->read = true;
    case 'd':
        b->dir = optarg;
        return true;
    default:
        return false;
    }
}

int cmd_bench(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {
        {"size", required_argument, NULL, 's'},     {"batch", required_argument, NULL, 'b'},
        {"inflight", required_argument, NULL, 'i'}, {"rate", required_argument, NULL, 'R'},
        {"seconds", required_argument, NULL, 'S'},  {"warmup", required_argument, NULL, 'w'},
        {"ack", required_argument, NULL, 'a'},      {"keyed", no_argument, NULL, 'k'},
        {"if-absent", no_argument, NULL, 'A'},      {"read", no_argument, NULL, 'r'},
        {"dir", required_argument, NULL, 'd'},      {0}};
    static struct bench b;
    const char *tmp = getenv("TMPDIR");
    b = (struct bench){.cli = cli,
                       .load = {.size_bytes = 1024, .batch = 1},
                       .seconds = 5,
                       .warmup_s = 1,
                       .dir = tmp && *tmp ? tmp : "/tmp"};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        size_t at = 0;
        while (own[at].name && own[at].val != option) at++;
        if (!take_option(&b, option, own[at].name)) return CLI_USAGE;
    }
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("bench", "unexpected argument '%s'", argv[optind]);
    if (b.read && b.for_appends)
        return cli_usage("bench", "--%s is for appends, not for --read", b.for_appends);
    if (!b.load.inflight) b.load.inflight = b.load.rate ? REPLOG_MAX_INFLIGHT : 64;
    b.load.append.single = b.load.batch == 1;
    b.load.warmup_ms = 1000 * b.warmup_s;
    b.load.count_ms = 1000 * b.seconds;
    cli_catch_signals();
    return b.read ? run_reads(&b) : run_appends(&b);
}
