#include "base/thread.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <time.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/deadline.h"
#include "base/error.h"

static struct timespec timespec_of_ms(uint64_t ms) {
    return (struct timespec){.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};
}

/* ---- Condition variables */

void cond_init(struct cond *cond) {
    CHECK(pthread_cond_init(&cond->os, NULL) == 0);
}

void cond_destroy(struct cond *cond) {
    (void)pthread_cond_destroy(&cond->os);
}

void cond_wait(struct cond *cond, struct mutex *mutex) {
    (void)pthread_cond_wait(&cond->os, &mutex->os);
}

bool cond_wait_until(struct cond *cond, struct mutex *mutex, uint64_t deadline_ms) {
    if (deadline_ms == UINT64_MAX) {
        cond_wait(cond, mutex);
        return true;
    }
    uint64_t now_ms = clock_mono_ms();
    struct timespec at = deadline_after(deadline_ms > now_ms ? deadline_ms - now_ms : 0);
    return pthread_cond_clockwait(&cond->os, &mutex->os, CLOCK_MONOTONIC, &at) != ETIMEDOUT;
}

void cond_signal(struct cond *cond) {
    (void)pthread_cond_signal(&cond->os);
}

void cond_broadcast(struct cond *cond) {
    (void)pthread_cond_broadcast(&cond->os);
}

/* ---- Threads */

replog_status thread_start(struct thread *thread, const char *name, void *(*body)(void *),
                           void *arg, replog_error *err) {
    sigset_t all, before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int errnum = pthread_create(&thread->os, NULL, body, arg);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (errnum) return error_errno(err, errnum, "cannot start the thread %s", name);
    (void)pthread_setname_np(thread->os, name);
    return REPLOG_OK;
}

void thread_join(struct thread thread) {
    CHECK(pthread_join(thread.os, NULL) == 0);
}

uint64_t thread_worked_ns(struct thread thread) {
    clockid_t id;
    struct timespec used;
    if (pthread_getcpuclockid(thread.os, &id) != 0 || clock_gettime(id, &used) != 0) return 0;
    return (uint64_t)used.tv_sec * 1000000000 + (uint64_t)used.tv_nsec;
}

bool thread_join_within(struct thread thread, uint64_t timeout_ms) {
    struct timespec at, timeout = timespec_of_ms(timeout_ms);
    /* Not pthread_clockjoin_np, which ThreadSanitizer does not support. */
    CHECK(clock_gettime(CLOCK_REALTIME, &at) == 0);
    at.tv_sec += timeout.tv_sec;
    at.tv_nsec += timeout.tv_nsec;
    if (at.tv_nsec >= 1000000000) {
        at.tv_nsec -= 1000000000;
        at.tv_sec++;
    }
    return pthread_timedjoin_np(thread.os, NULL, &at) == 0;
}

void thread_detach(struct thread thread) {
    (void)pthread_detach(thread.os);
}

struct thread thread_self(void) {
    return (struct thread){pthread_self()};
}

bool thread_is_self(struct thread thread) {
    return pthread_equal(thread.os, pthread_self());
}

void thread_sleep_ms(uint64_t ms) {
    struct timespec t = timespec_of_ms(ms);
    (void)nanosleep(&t, NULL);
}

/* ---- Processes */

static _Atomic unsigned generation;

static void begin_generation(void) {
    atomic_fetch_add(&generation, 1);
}

static void watch_forks(void) {
    CHECK(thread_at_fork(NULL, NULL, begin_generation)); /* glibc has space for 48 of them */
}

unsigned thread_generation(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, watch_forks);
    return atomic_load_explicit(&generation, memory_order_relaxed);
}
