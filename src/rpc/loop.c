/* loop.c: the two threads of rpc/, shared by all servers and channels of the process. The first
 * runs connections that were scheduled by functions of rpc.h, and their timers: deadlines,
 * handshakes, keepalive, dialling. The second, the reaper, closes connections, because closing a
 * stream may wait for callbacks. */

#include "base/check.h"
#include "base/clock.h"
#include "rpc/fork.h"
#include "rpc/rpc_impl.h"

static struct {
    struct mutex mu;
    struct cond work, reap_work;
    struct rpc_conn *conns; /* each one is referenced */
    struct rpc_conn *scheduled, *scheduled_tail;
    struct rpc_conn *to_reap;
    _Atomic uint64_t wake_ms; /* time at which the first thread wakes without a signal */
    bool started;
} loop = {.mu = MUTEX_INITIALIZER, .work = COND_INITIALIZER, .reap_work = COND_INITIALIZER};

/* The connections belong to the parent, and its threads do not exist here. */
static void after_fork_in_child(void) {
    mutex_init(&loop.mu);
    loop.work = loop.reap_work = (struct cond)COND_INITIALIZER;
    loop.conns = loop.scheduled = loop.to_reap = NULL;
    loop.started = false;
}

AT_LOAD static void watch_forks(void) {
    CHECK(thread_at_fork(NULL, NULL, after_fork_in_child));
}

/* Returns the connections whose timers are due, adds a reference to each, and sets wake_ms. */
static struct rpc_conn *take_due(uint64_t now) {
    struct rpc_conn *due = NULL;
    uint64_t next = UINT64_MAX;
    /* Must precede the loop, which reads due_ms of each connection. A thread that sets an earlier
     * time during the loop sees this high wake_ms, waits for the lock, and lowers it. */
    atomic_store(&loop.wake_ms, UINT64_MAX);
    for (struct rpc_conn *conn = loop.conns; conn; conn = conn->loop_next) {
        uint64_t at = atomic_load(&conn->due_ms);
        if (at <= now) {
            conn_ref(conn);
            conn->loop_visit = due;
            due = conn;
        } else if (at < next) {
            next = at;
        }
    }
    atomic_store(&loop.wake_ms, next);
    return due;
}

static void run_scheduled(void) {
    while (loop.scheduled) {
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
    if (now < atomic_load(&loop.wake_ms)) return scheduled;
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
        if (!turn_locked()) cond_wait_until(&loop.work, &loop.mu, atomic_load(&loop.wake_ms));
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
    conn->loop_prev = NULL;
    conn->loop_next = loop.conns;
    if (loop.conns) loop.conns->loop_prev = conn;
    loop.conns = conn;
    mutex_unlock(&loop.mu);
    loop_wake_at(atomic_load(&conn->due_ms));
}

void loop_remove(struct rpc_conn *conn) {
    mutex_lock(&loop.mu);
    if (conn->loop_prev)
        conn->loop_prev->loop_next = conn->loop_next;
    else
        loop.conns = conn->loop_next;
    if (conn->loop_next) conn->loop_next->loop_prev = conn->loop_prev;
    mutex_unlock(&loop.mu);
    conn_unref(conn);
}

void loop_wake_at(uint64_t at_ms) {
    if (at_ms >= atomic_load(&loop.wake_ms)) return;
    mutex_lock(&loop.mu);
    if (at_ms < atomic_load(&loop.wake_ms)) {
        atomic_store(&loop.wake_ms, at_ms);
        cond_signal(&loop.work);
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
