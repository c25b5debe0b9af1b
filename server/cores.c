#include "server/cores.h"

#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/parsers/number.h"

enum { FEWEST_THREADS = 2, MOST_THREADS = 8, MOST_CORES = 8192 };

unsigned cores_of_affinity(void) {
    cpu_set_t sets[MOST_CORES / CPU_SETSIZE];
    if (sched_getaffinity(0, sizeof sets, sets) != 0) return 1;
    return (unsigned)CPU_COUNT_S(sizeof sets, sets);
}

static FILE *open_in(const char *dir, const char *name) {
    char path[PATH_MAX];
    return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX ? fopen(path, "re") : NULL;
}

/* Returns the first or second word of a file; 0 if that is missing, or is "max" or "-1". */
static uint64_t read_number(const char *dir, const char *name, bool is_second) {
    char line[64];
    uint64_t value;
    FILE *file = open_in(dir, name);
    if (!file) return 0;
    const char *word = fgets(line, sizeof line, file);
    (void)fclose(file);
    if (word && is_second) word = strchr(word, ' ');
    return word && number_parse(word + is_second, &value, &word) ? value : 0;
}

/* Returns the lowest quota of a cgroup and its ancestors, rounded up to cores. That includes the
 * top of the mount, where a container has its own cgroup. Shortens `group`. */
static uint64_t lowest_quota(const char *root, bool is_v2, char *group) {
    uint64_t n_cores = UINT64_MAX;
    for (char *end = group + strcspn(group, "\n"); end; end = strrchr(group, '/')) {
        char dir[2 * PATH_MAX];
        *end = '\0';
        (void)snprintf(dir, sizeof dir, "%s/sys/fs/cgroup%s%s", root, is_v2 ? "" : "/cpu", group);
        uint64_t quota_us = read_number(dir, is_v2 ? "cpu.max" : "cpu.cfs_quota_us", false);
        uint64_t period_us = read_number(dir, is_v2 ? "cpu.max" : "cpu.cfs_period_us", is_v2);
        if (quota_us && period_us) n_cores = min_u64(n_cores, (quota_us - 1) / period_us + 1);
    }
    return n_cores;
}

unsigned cores_default_threads(const char *root, unsigned n_cores) {
    char line[PATH_MAX]; /* ID:CONTROLLER,...:GROUP; version 2 names no controller */
    uint64_t n = min_u64(n_cores, MOST_THREADS);
    FILE *file = open_in(root, "proc/self/cgroup");
    while (file && fgets(line, sizeof line, file)) {
        char *group = line;
        (void)strsep(&group, ":");
        char *controllers = strsep(&group, ":");
        while (group && controllers) {
            const char *name = strsep(&controllers, ",");
            if (!name[0] || strcmp(name, "cpu") == 0)
                n = min_u64(n, lowest_quota(root, !name[0], group));
        }
    }
    if (file) (void)fclose(file);
    return (unsigned)max_u64(n, FEWEST_THREADS);
}
