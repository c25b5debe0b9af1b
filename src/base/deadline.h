/* deadline.h: deadlines for the waits of the C library, which cannot use the clock of
 * clock_mono_ms. */
#ifndef BASE_DEADLINE_H
#define BASE_DEADLINE_H

#include <stdint.h>
#include <time.h>

/* Returns the time of CLOCK_MONOTONIC after timeout_ms. */
static inline struct timespec deadline_after(uint64_t timeout_ms) {
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    long ns = now.tv_nsec + (long)(timeout_ms % 1000) * 1000000;
    return (struct timespec){.tv_sec = now.tv_sec + (time_t)(timeout_ms / 1000) + ns / 1000000000,
                             .tv_nsec = ns % 1000000000};
}

#endif
