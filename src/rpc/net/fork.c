#include "rpc/net/fork.h"

#include "base/check.h"
#include "base/thread.h"

static struct shared_mutex gate = SHARED_MUTEX_INITIALIZER; /* fork() holds it exclusively */

void fork_delay(void) {
    shared_mutex_share(&gate);
}

void fork_permit(void) {
    shared_mutex_unlock(&gate);
}

static void before_fork(void) {
    shared_mutex_lock(&gate);
}

static void after_fork_in_child(void) {
    gate = (struct shared_mutex)SHARED_MUTEX_INITIALIZER;
}

AT_LOAD static void watch_forks(void) {
    CHECK(thread_at_fork(before_fork, fork_permit, after_fork_in_child));
}
