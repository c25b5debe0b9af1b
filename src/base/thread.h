/* thread.h: threads, mutexes, condition variables and sleeping; the only file of the project that
 * calls pthread functions.
 *
 * A deadline is a time of clock_mono_ms(). UINT64_MAX means no deadline.
 *
 * The simulator links its own version of thread.c, in which threads are coroutines in virtual time
 * (tests/sim/sim_thread.c). It also uses the inline functions below: only one coroutine runs at a
 * time, so they never have to wait for a mutex. */
#ifndef BASE_THREAD_H
#define BASE_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "replog/status.h"

/* ---- Mutexes: not recursive, not shared between processes. They have no attributes, so calls fail
 * only after a programming error. */

struct mutex {
    pthread_mutex_t os;
};
#define MUTEX_INITIALIZER                                                                          \
    { PTHREAD_MUTEX_INITIALIZER }

static inline void mutex_init(struct mutex *mutex) {
    (void)pthread_mutex_init(&mutex->os, NULL);
}
static inline void mutex_destroy(struct mutex *mutex) {
    (void)pthread_mutex_destroy(&mutex->os);
}
static inline void mutex_lock(struct mutex *mutex) {
    (void)pthread_mutex_lock(&mutex->os);
}
/* Returns false if another thread holds the mutex. */
static inline bool mutex_try_lock(struct mutex *mutex) {
    return pthread_mutex_trylock(&mutex->os) == 0;
}
static inline void mutex_unlock(struct mutex *mutex) {
    (void)pthread_mutex_unlock(&mutex->os);
}

/* A mutex that many threads can share, or one can lock. Sharing succeeds while another thread waits
 * to lock it, so it may be nested. */
struct shared_mutex {
    pthread_rwlock_t os;
};
#define SHARED_MUTEX_INITIALIZER                                                                   \
    { PTHREAD_RWLOCK_INITIALIZER }

static inline void shared_mutex_share(struct shared_mutex *mutex) {
    (void)pthread_rwlock_rdlock(&mutex->os);
}
static inline void shared_mutex_lock(struct shared_mutex *mutex) {
    (void)pthread_rwlock_wrlock(&mutex->os);
}
static inline void shared_mutex_unlock(struct shared_mutex *mutex) {
    (void)pthread_rwlock_unlock(&mutex->os);
}

/* ---- Condition variables */

struct cond {
    pthread_cond_t os;
};
#define COND_INITIALIZER                                                                           \
    { PTHREAD_COND_INITIALIZER }

void cond_init(struct cond *cond);
void cond_destroy(struct cond *cond);
/* Waits for a signal. Releases the mutex while waiting, and may return without a signal. The same
 * applies to cond_wait_until. */
void cond_wait(struct cond *cond, struct mutex *mutex);
/* Returns false if the deadline has passed. */
bool cond_wait_until(struct cond *cond, struct mutex *mutex, uint64_t deadline_ms);
void cond_signal(struct cond *cond);
void cond_broadcast(struct cond *cond);

/* ---- Threads */

struct thread {
    pthread_t os;
};

/* Starts a thread with all signals blocked. `name` (at most 15 characters) is shown by ps and gdb.
 * The caller joins or detaches it. Returns UNAVAILABLE if the system cannot create a thread. */
replog_status thread_start(struct thread *thread, const char *name, void *(*body)(void *arg),
                           void *arg, replog_error *err);
void thread_join(struct thread thread);
/* Returns false if the thread has not ended after timeout_ms; the caller must then join it
 * again. */
bool thread_join_within(struct thread thread, uint64_t timeout_ms);
/* Returns the processor time that a thread has used. It must not have been joined. */
uint64_t thread_worked_ns(struct thread thread);
void thread_detach(struct thread thread);
struct thread thread_self(void);
/* Returns true if `thread` is the calling thread. */
bool thread_is_self(struct thread thread);
/* Sleeps for `ms`, or until a signal arrives. */
void thread_sleep_ms(uint64_t ms);

/* ---- Processes: a child of fork() has only the thread that called fork(). A mutex that another
 * thread held stays locked in the child for ever. */

/* Registers functions for each later fork(): `before` runs in the parent, then `in_parent` in the
 * parent and `in_child` in the child. Returns false if out of memory. */
static inline bool thread_at_fork(void (*before)(void), void (*in_parent)(void),
                                  void (*in_child)(void)) {
    return pthread_atfork(before, in_parent, in_child) == 0;
}
/* Returns a number that identifies this process among its ancestors: a child of fork() has a higher
 * one, if its parent had called this function before. */
unsigned thread_generation(void);
/* Ends the calling thread. The process ends with status 0 after its last thread. */
static inline _Noreturn void thread_exit(void) {
    pthread_exit(NULL);
}

#endif
