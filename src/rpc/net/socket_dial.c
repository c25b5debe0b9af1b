#include "rpc/net/socket_dial.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"

enum { CHECK_MS = 20 }; /* interval at which the thread looks at `is_ending` */

struct socket_dial {
    struct lookup_result to;
    char port[8];
    uint32_t next_ms;
    void (*done)(void *user, int fd, int errnum);
    void *user;
    struct thread thread;
    atomic_bool is_ending;
    /* Only used by the thread. */
    struct pollfd tries[LOOKUP_MAX_ADDRESSES]; /* fd -1: it has failed */
    unsigned n_tries, n_open;
    int errnum; /* of the last failure */
};

static void try_next(struct socket_dial *d) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    struct addrinfo *a = NULL;
    int fd = -1, on = 1;
    if (getaddrinfo(d->to.addresses[d->n_tries], d->port, &hints, &a) == 0)
        fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0 && (connect(fd, a->ai_addr, a->ai_addrlen) == 0 || errno == EINPROGRESS)) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        d->n_open++;
    } else {
        d->errnum = a ? errno : EADDRNOTAVAIL;
        if (fd >= 0) (void)close(fd);
        fd = -1;
    }
    if (a) freeaddrinfo(a);
    d->tries[d->n_tries++] = (struct pollfd){.fd = fd, .events = POLLOUT};
}

/* Waits up to CHECK_MS, and closes the sockets that have failed. Returns a connected one, or -1. */
static int take_connected(struct socket_dial *d) {
    if (d->n_open == 0 || poll(d->tries, d->n_tries, CHECK_MS) <= 0) return -1;
    for (struct pollfd *p = d->tries; p < d->tries + d->n_tries; p++) {
        int fd = p->fd, errnum = 0;
        socklen_t size_bytes = sizeof errnum;
        if (!p->revents) continue;
        p->fd = -1;
        d->n_open--;
        if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &errnum, &size_bytes) != 0) errnum = errno;
        if (errnum == 0) return fd;
        d->errnum = errnum;
        (void)close(fd);
    }
    return -1;
}

static void *dial_main(void *arg) {
    struct socket_dial *d = arg;
    uint64_t next_at_ms = 0;
    int fd = -1;
    while (fd < 0 && (d->n_open > 0 || d->n_tries < d->to.n) && !atomic_load(&d->is_ending)) {
        if (d->n_tries < d->to.n && (d->n_open == 0 || clock_mono_ms() >= next_at_ms)) {
            try_next(d);
            next_at_ms = clock_mono_ms() + d->next_ms;
        }
        fd = take_connected(d);
    }
    for (unsigned i = 0; i < d->n_tries; i++)
        if (d->tries[i].fd >= 0) (void)close(d->tries[i].fd);
    if (fd >= 0 || !atomic_load(&d->is_ending)) d->done(d->user, fd, d->errnum);
    return NULL;
}

struct socket_dial *socket_dial_start(const struct lookup_result *to, uint16_t port,
                                      uint32_t next_ms,
                                      void (*done)(void *user, int fd, int errnum), void *user) {
    struct socket_dial *d = calloc(1, sizeof *d);
    if (!d) return NULL;
    d->to = *to;
    (void)snprintf(d->port, sizeof d->port, "%u", (unsigned)port);
    d->next_ms = next_ms;
    d->done = done;
    d->user = user;
    if (thread_start(&d->thread, "rpc dial", dial_main, d, NULL) == REPLOG_OK) return d;
    free(d);
    return NULL;
}

void socket_dial_free(struct socket_dial *d) {
    if (!d) return;
    atomic_store(&d->is_ending, true);
    thread_join(d->thread);
    free(d);
}
