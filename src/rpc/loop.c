/* loop.c: the two threads of rpc/, shared by all servers and channels of the process. The first
 * runs connections that were scheduled by functions of rpc.h, and their timers: deadlines,
 * handshakes, keepalive, dialling. The second, the reaper, closes connections, because closing a
 * stream may wait for callbacks. */

#include "base/check.h"
#include "base/clock.h"
#include "rpc/net/fork.h"
#include "rpc/rpc_impl.h"

/* The timers are a wheel: a connection is listed in the slot of the millisecond at which it is due.
 * So a timer costs the same with any number of connections. */
enum { SLOTS = 1024 };
enum { RUNS_AT_ONCE = 64 };

static struct {
    struct mutex mu;
    struct cond work, reap_work;
    struct rpc_conn *slots[SLOTS];
    uint64_t turned_ms; /* the slots of all earlier times were visited */
    struct rpc_conn *scheduled, *scheduled_tail;
    struct rpc_conn *to_reap;
    uint64_t wake_ms; /* time at which the first thread wakes without a signal */
    bool started;
} loop = {.mu = MUTEX_INITIALIZER, .work = COND_INITIALIZER, .reap_work = COND_INITIALIZER};

/* The connections belong to the parent, and its threads do not exist here. */
static void after_fork_in_child(void) {
    mutex_init(&loop.mu);
    loop.work = loop.reap_work = (struct cond)COND_INITIALIZER;
    loop.scheduled = loop.to_reap = NULL;
    for (int i = 0; i < SLOTS; i++) loop.slots[i] = NULL;
    loop.started = false;
}

AT_LOAD static void watch_forks(void) {
    CHECK(thread_at_fork(NULL, NULL, after_fork_in_child));
}

static void unlist_timer_locked(struct rpc_conn *conn) {
    if (!conn->timer_at) return;
    *conn->timer_at = conn->timer_next;
    if (conn->timer_next) conn->timer_next->timer_at = conn->timer_at;
    conn->timer_at = NULL;
}

static void list_timer_locked(struct rpc_conn *conn) {
    uint64_t at_ms = atomic_load(&conn->due_ms);
    unlist_timer_locked(conn);
    if (!conn->has_timers || at_ms == UINT64_MAX) return;
    conn->timer_at = &loop.slots[(at_ms > loop.turned_ms ? at_ms : loop.turned_ms) % SLOTS];
    conn->timer_next = *conn->timer_at;
    if (conn->timer_next) conn->timer_next->timer_at = &conn->timer_next;
    *conn->timer_at = conn;
    if (at_ms >= loop.wake_ms) return;
    loop.wake_ms = at_ms;
    cond_signal(&loop.work);
}

/* Returns the connections whose timers are due, adds a reference to each, and sets wake_ms. */
static struct rpc_conn *take_due(uint64_t now) {
    struct rpc_conn *due = NULL;
    for (uint64_t i = 0; i < SLOTS && i <= now - loop.turned_ms; i++) {
        for (struct rpc_conn *conn = loop.slots[(now - i) % SLOTS], *next; conn; conn = next) {
            next = conn->timer_next;
            if (atomic_load(&conn->due_ms) > now) continue;
            unlist_timer_locked(conn);
            conn_ref(conn);
            conn->loop_visit = due;
            due = conn;
        }
    }
    loop.turned_ms = now;
    loop.wake_ms = UINT64_MAX;
    for (uint64_t i = 1; i <= SLOTS && loop.wake_ms == UINT64_MAX; i++)
        if (loop.slots[(now + i) % SLOTS]) loop.wake_ms = now + i;
    return due;
}

/* Runs a limited number of connections, because they may schedule themselves again. */
static void run_scheduled(void) {
    for (int i = 0; loop.scheduled && i < RUNS_AT_ONCE; i++) {
        struct rpc_conn *conn = loop.scheduled;
        loop.scheduled = conn->scheduled_next;
        mutex_unlock(&loop.mu);
        mutex_lock(&conn->mu);
        atomic_store(&conn->scheduled, false);
        if (atomic_load(&conn->replaced)) conn_make_room(conn);
        conn_run(conn);
        mutex_unlock(&conn->mu);
        conn_unref(conn);
        mutex_lock(&loop.mu);
    }
}

/* Runs all connections that are scheduled or due. Returns false if there were none; in that case
 * the lock was never released. */
static bool turn_locked(void) {
    bool scheduled = loop.scheduled != NULL;
    run_scheduled();
    uint64_t now = clock_mono_ms();
    if (now < loop.wake_ms) return scheduled;
    struct rpc_conn *due = take_due(now);
    mutex_unlock(&loop.mu);
    while (due) {
        struct rpc_conn *conn = due;
        due = conn->loop_visit;
        conn_tick(conn, now);
        conn_unref(conn);
    }
    mutex_lock(&loop.mu);
    return true;
}

/* Reaps one connection. Returns false if there was none; in that case the lock was never
 * released. */
static bool reap_locked(void) {
    struct rpc_conn *conn = loop.to_reap;
    if (!conn) return false;
    loop.to_reap = conn->reap_next;
    mutex_unlock(&loop.mu);
    conn_reap(conn);
    mutex_lock(&loop.mu);
    return true;
}

bool loop_turn(void) {
    mutex_lock(&loop.mu);
    bool any = turn_locked();
    any |= reap_locked();
    mutex_unlock(&loop.mu);
    return any;
}

static void *loop_main(void *unused) {
    (void)unused;
    mutex_lock(&loop.mu);
    for (;;)
        if (!turn_locked()) cond_wait_until(&loop.work, &loop.mu, loop.wake_ms);
    return NULL;
}

static void *reaper_main(void *unused) {
    (void)unused;
    mutex_lock(&loop.mu);
    for (;;)
        if (!reap_locked()) cond_wait(&loop.reap_work, &loop.mu);
    return NULL;
}

static bool start_locked(void) {
    struct thread thread;
    if (thread_start(&thread, "rpc loop", loop_main, NULL, NULL) != REPLOG_OK) return false;
    thread_detach(thread);
    /* Stops the process after a failure: connections cannot be closed without the reaper, and the
     * first thread cannot be stopped. */
    CHECK(thread_start(&thread, "rpc reaper", reaper_main, NULL, NULL) == REPLOG_OK);
    thread_detach(thread);
    return true;
}

bool loop_start(void) {
    mutex_lock(&loop.mu);
    if (!loop.started) loop.started = start_locked();
    bool ok = loop.started;
    mutex_unlock(&loop.mu);
    return ok;
}

void loop_add(struct rpc_conn *conn) {
    conn_ref(conn);
    mutex_lock(&loop.mu);
    conn->has_timers = true;
    list_timer_locked(conn);
    mutex_unlock(&loop.mu);
}

void loop_remove(struct rpc_conn *conn) {
    mutex_lock(&loop.mu);
    conn->has_timers = false;
    unlist_timer_locked(conn);
    mutex_unlock(&loop.mu);
    conn_unref(conn);
}

void loop_set_timer(struct rpc_conn *conn, uint64_t at_ms) {
    mutex_lock(&loop.mu);
    if (at_ms < atomic_load(&conn->due_ms)) {
        atomic_store(&conn->due_ms, at_ms);
        list_timer_locked(conn);
    }
    mutex_unlock(&loop.mu);
}

void loop_schedule(struct rpc_conn *conn) {
    if (atomic_exchange(&conn->scheduled, true)) return;
    conn_ref(conn);
    mutex_lock(&loop.mu);
    conn->scheduled_next = NULL;
    if (loop.scheduled)
        loop.scheduled_tail->scheduled_next = conn;
    else
        loop.scheduled = conn;
    loop.scheduled_tail = conn;
    cond_signal(&loop.work);
    mutex_unlock(&loop.mu);
}

void loop_reap(struct rpc_conn *conn) {
    mutex_lock(&loop.mu);
    conn->reap_next = loop.to_reap;
    loop.to_reap = conn;
    cond_signal(&loop.reap_work);
    mutex_unlock(&loop.mu);
}
