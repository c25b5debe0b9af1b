#include "one_thread.h"

#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/thread.h"
#include "rpc/rpc_impl.h"
#include "transport_mem.h"

enum { FIRST_MS = 1000000 };

/* ---- base/clock.h */

static uint64_t now_ms = FIRST_MS, random_state;

uint64_t clock_mono_ms(void) {
    return now_ms;
}
uint64_t clock_mono_ns(void) {
    return now_ms * 1000000;
}
uint64_t clock_wall_us(void) {
    return 1700000000000000 + now_ms * 1000;
}
uint64_t random_u64(void) {
    return rng_next(&random_state);
}

void one_thread_begin(void) {
    now_ms = FIRST_MS;
    random_state = 1;
    transport_mem_free_all();
}

void one_thread_run(void) {
    while (transport_mem_turn() || loop_turn()) {}
}

void one_thread_pass(uint64_t ms) {
    now_ms += ms;
    one_thread_run();
}

/* ---- base/thread.h: waiting lets others run */

void cond_init(struct cond *cond) {
    (void)cond;
}
void cond_destroy(struct cond *cond) {
    (void)cond;
}
void cond_signal(struct cond *cond) {
    (void)cond;
}
void cond_broadcast(struct cond *cond) {
    (void)cond;
}

void cond_wait(struct cond *cond, struct mutex *mutex) {
    CHECK(cond_wait_until(cond, mutex, UINT64_MAX)); /* otherwise it would wait for ever */
}

bool cond_wait_until(struct cond *cond, struct mutex *mutex, uint64_t deadline_ms) {
    (void)cond;
    mutex_unlock(mutex);
    bool any = transport_mem_turn() || loop_turn();
    mutex_lock(mutex);
    if (!any && deadline_ms != UINT64_MAX && deadline_ms > now_ms) now_ms = deadline_ms;
    return any;
}

/* one_thread_run does the work of these threads. */
replog_status thread_start(struct thread *thread, const char *name, void *(*body)(void *),
                           void *arg, replog_error *err) {
    (void)name;
    (void)body;
    (void)arg;
    (void)err;
    memset(thread, 0, sizeof *thread);
    return REPLOG_OK;
}

void thread_join(struct thread thread) {
    (void)thread;
}
bool thread_join_within(struct thread thread, uint64_t timeout_ms) {
    (void)thread;
    (void)timeout_ms;
    return true;
}
void thread_detach(struct thread thread) {
    (void)thread;
}
struct thread thread_self(void) {
    return (struct thread){0};
}
uint64_t thread_worked_ns(struct thread thread) {
    (void)thread;
    return 0;
}

bool thread_is_self(struct thread thread) {
    (void)thread;
    return true;
}
void thread_sleep_ms(uint64_t ms) {
    one_thread_pass(ms);
}
unsigned thread_generation(void) {
    return 0;
}
