/* child.h: processes that a test starts with fork(). Every wait for one is bounded. */
#ifndef TESTS_UNIT_CHILD_H
#define TESTS_UNIT_CHILD_H

#include <glob.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { CHILD_WAIT_MS = 20000 };

static inline size_t child_n_busy_threads(void) {
    glob_t threads = {0};
    size_t n = 0;
    (void)glob("/proc/self/task/*/stat", 0, NULL, &threads);
    for (size_t i = 0; i < threads.gl_pathc; i++) {
        FILE *file = fopen(threads.gl_pathv[i], "r");
        char state = 0;
        if (!file) continue;
        n += fscanf(file, "%*s (%*[^)]) %c", &state) == 1 && state != 'S';
        (void)fclose(file);
    }
    globfree(&threads);
    return n;
}

/* Forks when all other threads sleep. The allocator of GCC 12's AddressSanitizer does not prepare
 * for fork(): a child that allocates would wait for ever for a lock that another thread held. */
static inline pid_t child_fork(void) {
    for (int ms = 0, calm = 0; ms < CHILD_WAIT_MS && calm < 2; ms++) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        calm = child_n_busy_threads() > 1 ? 0 : calm + 1;
    }
    return fork();
}

/* Returns true if the child has ended within `ms`. *status is the one of waitpid. */
static inline bool child_ends_within(pid_t child, int ms, int *status) {
    for (; waitpid(child, status, WNOHANG) != child; ms--) {
        if (ms <= 0) return false;
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    return true;
}

/* Returns the exit status of the child. Returns -1 if a signal ended it, or if it hangs: it is then
 * killed. */
static inline int child_result(pid_t child) {
    int status = 0;
    bool ended = child_ends_within(child, CHILD_WAIT_MS, &status);
    if (!ended) {
        (void)kill(child, SIGKILL);
        (void)waitpid(child, &status, 0);
    }
    return ended && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* Does nothing until the process is killed, or for a minute if the test fails to do so. Calls no
 * function that needs more than system calls. */
static inline void child_idle(void) {
    struct timespec minute = {.tv_sec = 60};
    (void)syscall(SYS_ppoll, NULL, 0, &minute, NULL, 0);
    (void)syscall(SYS_exit_group, 0);
}

static inline void child_kill(pid_t child) {
    (void)kill(child, SIGKILL);
    (void)waitpid(child, NULL, 0);
}

#endif
