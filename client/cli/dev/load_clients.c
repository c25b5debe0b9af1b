#include "client/cli/dev/load_clients.h"

#include <inttypes.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "base/error.h"

#ifndef PR_FUTEX_HASH /* Linux 6.17 */
#define PR_FUTEX_HASH           78
#define PR_FUTEX_HASH_SET_SLOTS 1
#endif

enum { OTHER_FILES = 64 };

/* Linux sizes the futex hash of a process by its processors: 16 slots for up to four. Each wake-up
 * then searches hundreds of waiting threads. Older kernels use a global hash, and refuse this. */
static void grow_futex_hash(uint64_t n_clients) {
    unsigned long slots = 1024; /* must be a power of two */
    while (slots < 4 * n_clients) slots *= 2;
    (void)prctl(PR_FUTEX_HASH, (unsigned long)PR_FUTEX_HASH_SET_SLOTS, slots, 0ul, 0ul);
}

replog_status bench_make_room(const struct cli *cli, uint64_t n, replog_error *err) {
    static replog_cluster_status cluster;
    replog_status status = replog_get_status(cli->client, 0, &cluster, err);
    if (status) return status;
    struct rlimit files;
    uint64_t needed = n * cluster.n_members + OTHER_FILES;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        if (files.rlim_max < needed)
            return error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                             "%" PRIu64 " clients may need %" PRIu64 " open files, limit %" PRIu64
                             ": use fewer, or raise the hard limit (ulimit -Hn)",
                             n, needed, (uint64_t)files.rlim_max);
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    grow_futex_hash(n);
    return REPLOG_OK;
}
