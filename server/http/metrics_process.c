/* Renders the metrics process_*, with the names of the client libraries of Prometheus. A value that
 * cannot be read is left out. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "server/http/http.h"

static void put(struct buffer *out, const char *name, const char *type, const char *help,
                double value) {
    buffer_printf(out, "# HELP %s %s\n# TYPE %s %s\n%s %.15g\n", name, help, name, type, name,
                  value);
}

static double seconds(struct timeval time) {
    return (double)time.tv_sec + (double)time.tv_usec / 1e6;
}

static void put_memory(struct buffer *out) {
    char line[200]; /* total pages, resident pages, ... */
    FILE *file = fopen("/proc/self/statm", "re");
    if (!file) return;
    char *at = fgets(line, sizeof line, file);
    (void)fclose(file);
    if (!at) return;
    double page_bytes = (double)sysconf(_SC_PAGESIZE);
    double virtual_bytes = (double)strtoull(line, &at, 10) * page_bytes;
    double resident_bytes = (double)strtoull(at, NULL, 10) * page_bytes;
    put(out, "process_virtual_memory_bytes", "gauge", "Virtual memory.", virtual_bytes);
    put(out, "process_resident_memory_bytes", "gauge", "Resident memory.", resident_bytes);
    put(out, "replog_resident_bytes", "gauge", "Older name of process_resident_memory_bytes.",
        resident_bytes);
}

/* Returns the number of entries in a directory of /proc, or 0 if it cannot be read. */
static unsigned count_entries(const char *path) {
    DIR *dir = opendir(path);
    if (!dir) return 0;
    unsigned n = 0;
    for (const struct dirent *entry; (entry = readdir(dir));) n += entry->d_name[0] != '.';
    (void)closedir(dir);
    return n;
}

void metrics_render_process(const struct server *s, struct buffer *out) {
    struct rusage usage;
    struct rlimit limit;
    put(out, "process_start_time_seconds", "gauge", "Start of the process, in seconds since 1970.",
        (double)s->stats.started_us / 1e6);
    if (getrusage(RUSAGE_SELF, &usage) == 0)
        put(out, "process_cpu_seconds_total", "counter", "Processor time, of user and system.",
            seconds(usage.ru_utime) + seconds(usage.ru_stime));
    put_memory(out);
    unsigned n_threads = count_entries("/proc/self/task");
    if (n_threads) put(out, "process_threads", "gauge", "Threads.", n_threads);
    unsigned n_fds = count_entries("/proc/self/fd"); /* includes that of the directory */
    if (n_fds) put(out, "process_open_fds", "gauge", "Open file descriptors.", n_fds - 1);
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
        put(out, "process_max_fds", "gauge", "Limit of open file descriptors.",
            (double)limit.rlim_cur);
}
