#include "server/start_reserve.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/thread.h"
#include "disk/disk.h"

enum {
    START_BYTES = 1280 << 10,
    ALL_BYTES = 4 * START_BYTES,
    STEP_BYTES = 32 << 10,
    WAITS = 10, /* a compaction may have taken the space, and returns it when it fails */
    WAIT_MS = 50
};

static int open_file(const char *dir, int flags) {
    struct wal_path path;
    (void)snprintf(path.text, sizeof path.text, "%s/store/RESERVE.start", dir);
    return open(path.text, O_WRONLY | O_CLOEXEC | flags, 0644);
}

bool start_reserve_use(const char *dir) {
    int fd = open_file(dir, 0);
    if (fd < 0) return false;
    off_t bytes = lseek(fd, 0, SEEK_END);
    bool is_freed = bytes > 0 && ftruncate(fd, bytes > START_BYTES ? bytes - START_BYTES : 0) == 0;
    (void)close(fd);
    return is_freed;
}

void start_reserve_restore(const char *dir) {
    int fd = open_file(dir, O_CREAT);
    if (fd < 0) return;
    off_t bytes = posix_fallocate(fd, 0, ALL_BYTES) == 0 ? ALL_BYTES : 0;
    for (int n_waits = 0; bytes < ALL_BYTES && n_waits < WAITS;) {
        if (posix_fallocate(fd, bytes, STEP_BYTES) == 0) {
            bytes += STEP_BYTES;
        } else {
            thread_sleep_ms(WAIT_MS);
            n_waits++;
        }
    }
    (void)close(fd);
}
