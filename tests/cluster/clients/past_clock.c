/* A library for LD_PRELOAD that sets the wall clock of a program back by a day. */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock_id, struct timespec *tp) {
    int result = (int)syscall(SYS_clock_gettime, clock_id, tp);
    if (result == 0 && clock_id == CLOCK_REALTIME) tp->tv_sec -= 86400;
    return result;
}
