/* A library for LD_PRELOAD that adds the seconds in the file $CLOCK_FILE to the wall clock. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock_id, struct timespec *tp) {
    int result = (int)syscall(SYS_clock_gettime, clock_id, tp);
    const char *path = clock_id == CLOCK_REALTIME ? getenv("CLOCK_FILE") : NULL;
    int fd = result == 0 && path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    char text[24] = "";
    if (fd < 0) return result;
    if (read(fd, text, sizeof text - 1) > 0) tp->tv_sec += strtol(text, NULL, 10);
    close(fd);
    return result;
}
