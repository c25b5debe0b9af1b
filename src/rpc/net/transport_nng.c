/* transport_nng.c: TCP streams, implemented with nng. No other file uses nng.
 *
 * nng passes each completed operation to one of its own threads. This costs two wake-ups a message,
 * about 25 us each between idle processors (2.3 us on the same one). This file avoids both:
 *
 * - Its own threads wait with epoll for the sockets under nng's streams, and the owner reads on the
 *   same thread. With the log in memory, the latency of one append at a time fell from 280 to 230
 *   us, and the rate with 64 in flight rose from 54,000 to 68,000 a second.
 * - nng tries an operation as soon as it is started, and if it has no callback, completes it on the
 *   calling thread. Reads and writes are therefore started, aborted and waited for: they transfer
 *   only what is possible at once.
 *
 * nng does not expose the descriptor of a stream. find_fd finds it by its addresses.
 *
 * nng aborts in a child of a process that has used it, and cannot be reset. There, dialled streams
 * use their sockets directly, and listening fails. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nng/nng.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/parsers/address.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "base/thread.h"
#include "rpc/net/fork.h"
#include "rpc/net/grpc_text.h"
#include "rpc/net/lookup.h"
#include "rpc/net/socket_dial.h"
#include "rpc/net/transport.h"

enum {
    POLL_THREADS = 2,
    MAX_FDS = 65536,
    ACCEPT_RETRY_MS = 50,
    LISTEN_QUEUE = 1024, /* connections that wait to be accepted: about those of one second */
    FIRST_TRY_MS = 250,
    SILENT_MS = 3000, /* a dialled connection ends if sent bytes are not acknowledged for this
                         time */
    MAX_TRIES = 32,
    MAX_RETIRED = 1024, /* dialers, of about 1 KiB each */
    MAX_PREMATURE = 6
};

/* tcp_stream.state is a set of bits. STREAM_READABLE and STREAM_WRITABLE are set by events, and
 * cleared before an operation that may find nothing. Each of them, shifted by WAITS_SHIFT, means
 * that the owner waits for that event. HUNG_UP: the peer has closed or reset the connection. */
enum { WAITS_SHIFT = 2, HUNG_UP = 16 };

struct tcp_stream {
    struct byte_stream base;
    _Atomic unsigned state;
    nng_stream *nng; /* NULL while dialling, and if is_nng_lost */
    nng_aio *receive, *send;
    struct dialling *dialling; /* NULL: the stream was accepted */
    int fd;                    /* the socket of `nng`; -1: not polled */
    unsigned visits; /* number of threads that currently report events of this stream; guarded by
                        poller.mu */
};

static void set_error(struct tcp_stream *s, int rv) {
    s->base.error = rv == NNG_ECONNSHUT || rv == NNG_ECLOSED ? "closed by peer" : nng_strerror(rv);
}

/* ---- Waiting for sockets */

/* Borrowed, and guarded by poller.mu. If a descriptor is reused, the new stream may receive a late
 * event of the old one. This is harmless: it finds no data to read. Not part of `poller`, whose
 * initial values are stored in the program's file. */
static struct tcp_stream *by_fd[MAX_FDS];
/* Descriptors that were no sockets when find_fd has seen them last. There can be thousands, for the
 * files of the store. Guarded by poller.mu. */
static bool is_file[MAX_FDS];

static struct {
    struct mutex mu;
    struct cond left; /* signalled when no thread reports events of a closing stream any more */
    int epoll;
    int found_fd; /* the last result of find_fd */
    unsigned n_threads, most_threads;
} poller = {
    .mu = MUTEX_INITIALIZER, .left = COND_INITIALIZER, .epoll = -1, .most_threads = POLL_THREADS};

static bool is_nng_lost; /* an ancestor of this process has used nng */

/* Closes this process's copies of the descriptors, which has no effect on the parent. Its
 * connections then end with it, even if the child lives longer. */
static void after_fork_in_child(void) {
    mutex_init(&poller.mu);
    if (poller.epoll < 0) return;
    is_nng_lost = true;
    for (int fd = 0; fd < MAX_FDS; fd++) {
        if (!by_fd[fd]) continue;
        by_fd[fd] = NULL;
        (void)close(fd);
    }
    (void)close(poller.epoll);
    poller.left = (struct cond)COND_INITIALIZER;
    poller.epoll = -1;
    poller.n_threads = 0;
}

AT_LOAD static void watch_forks(void) {
    CHECK(thread_at_fork(NULL, NULL, after_fork_in_child));
}

/* Locks poller.mu and delays fork(), whose child closes poller.epoll and the descriptors in by_fd.
 * The delay comes first, because TLS dials within one. The caller calls fork_permit after its
 * change of these descriptors, and before it waits. */
static void lock_descriptors(void) {
    fork_delay();
    mutex_lock(&poller.mu);
}

/* Sets the bits of the events, and calls `ready` if the owner waits for one of them. */
static void report_events(struct tcp_stream *s, unsigned events) {
    unsigned waits = atomic_fetch_or(&s->state, events) >> WAITS_SHIFT & events;
    if (!waits) return;
    waits &= atomic_fetch_and(&s->state, ~(waits << WAITS_SHIFT)) >> WAITS_SHIFT;
    if (waits) s->base.ready(s->base.user, waits);
}

static void report_epoll(struct tcp_stream *s, uint32_t seen) {
    bool hung_up = seen & (EPOLLRDHUP | EPOLLHUP | EPOLLERR);
    unsigned events = hung_up ? HUNG_UP | STREAM_READABLE : 0;
    if (seen & EPOLLIN) events |= STREAM_READABLE;
    if (seen & EPOLLOUT) events |= STREAM_WRITABLE;
    report_events(s, events);
}

static void *poll_main(void *unused) {
    (void)unused;
    for (;;) {
        struct epoll_event event;
        /* One at a time: another thread takes the next event while this one is busy. */
        if (epoll_wait(poller.epoll, &event, 1, -1) != 1) continue;
        mutex_lock(&poller.mu);
        struct tcp_stream *s = by_fd[event.data.fd];
        if (s) s->visits++;
        mutex_unlock(&poller.mu);
        if (!s) continue;
        report_epoll(s, event.events);
        mutex_lock(&poller.mu);
        if (--s->visits == 0 && by_fd[event.data.fd] != s) cond_broadcast(&poller.left);
        mutex_unlock(&poller.mu);
    }
    return NULL;
}

/* nng initializes itself at its first use, and then sets a flag that other threads read without a
 * barrier. So the first use is made here, with poller.mu held. */
static bool start_nng(void) {
    nng_aio *aio;
    if (nng_aio_alloc(&aio, NULL, NULL) != 0) return false;
    nng_aio_free(aio);
    return true;
}

void transport_tcp_set_threads(unsigned n) {
    poller.most_threads = n;
}

/* Starts nng and the polling threads at the first call. Returns false if that is impossible. */
static bool start_polling(void) {
    lock_descriptors();
    if (poller.epoll < 0) poller.epoll = epoll_create1(EPOLL_CLOEXEC);
    fork_permit();
    bool can_poll = poller.epoll >= 0 && (poller.n_threads > 0 || is_nng_lost || start_nng());
    while (can_poll && poller.n_threads < poller.most_threads) {
        struct thread thread;
        char name[32];
        (void)snprintf(name, sizeof name, "rpc poll %u", poller.n_threads + 1);
        if (thread_start(&thread, name, poll_main, NULL, NULL) != REPLOG_OK) break;
        thread_detach(thread);
        poller.n_threads++;
    }
    bool started = poller.n_threads > 0;
    mutex_unlock(&poller.mu);
    return started;
}

/* Adds, removes or re-arms a descriptor. epoll then reports its current state once, and each change
 * (edge-triggered). */
static int poll_control(int operation, int fd) {
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data.fd = fd};
    return epoll_ctl(poller.epoll, operation, fd, &event);
}

/* ---- The descriptor of a stream */

static bool same_address(const nng_sockaddr *a, const struct sockaddr_storage *b) {
    const struct sockaddr_in *in = (const struct sockaddr_in *)(const void *)b;
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)(const void *)b;
    if (a->s_family == NNG_AF_INET && b->ss_family == AF_INET)
        return a->s_in.sa_addr == in->sin_addr.s_addr && a->s_in.sa_port == in->sin_port;
    if (a->s_family == NNG_AF_INET6 && b->ss_family == AF_INET6)
        return memcmp(a->s_in6.sa_addr, &in6->sin6_addr, 16) == 0 &&
               a->s_in6.sa_port == in6->sin6_port;
    return false;
}

static bool has_addresses(int fd, const nng_sockaddr *local, const nng_sockaddr *remote) {
    struct sockaddr_storage name = {0}, peer = {0};
    socklen_t name_bytes = sizeof name, peer_bytes = sizeof peer;
    return getpeername(fd, (struct sockaddr *)&peer, &peer_bytes) == 0 &&
           same_address(remote, &peer) &&
           getsockname(fd, (struct sockaddr *)&name, &name_bytes) == 0 &&
           same_address(local, &name);
}

/* Looks for a descriptor with these addresses, from `first` on. Ends after n_misses descriptors
 * that are not open: the system always opens the lowest one that is free, so that few below the new
 * one are closed. If `first` is not 0, other sockets are misses, too. Called with poller.mu held.
 */
static int search_fds(const nng_sockaddr *local, const nng_sockaddr *remote, int first,
                      bool skips_files, unsigned n_misses) {
    for (int fd = first; fd < MAX_FDS && n_misses > 0; fd++) {
        if (by_fd[fd] || (skips_files && is_file[fd])) continue;
        errno = 0;
        if (has_addresses(fd, local, remote)) return fd;
        is_file[fd] = errno == ENOTSOCK;
        if (errno == EBADF || first > 0) n_misses--;
    }
    return -1;
}

/* Returns the socket with these addresses; no other socket of the process has both. Returns -1 if
 * there is none, because the peer has reset the connection. Called with poller.mu held. */
static int find_fd(const nng_sockaddr *local, const nng_sockaddr *remote) {
    /* If many connections are made at once, it mostly follows the last one. */
    int fd = search_fds(local, remote, poller.found_fd + 1, true, 4);
    if (fd < 0) fd = search_fds(local, remote, 0, true, 32);
    if (fd < 0) fd = search_fds(local, remote, 0, false, 1024);
    if (fd >= 0) poller.found_fd = fd;
    return fd;
}

/* Lengthens the queue of the socket that listens on this port. nng permits 128 connections, and a
 * client that finds the queue full loses a second. */
static void lengthen_queue(uint16_t port) {
    for (int fd = 0, n_closed = 0; fd < MAX_FDS && n_closed < 32; fd++) {
        struct sockaddr_in6 name = {0}; /* has the port where a sockaddr_in has it */
        int listens = 0;
        socklen_t name_bytes = sizeof name, listens_bytes = sizeof listens;
        if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &listens_bytes) != 0)
            n_closed += errno == EBADF;
        if (listens && getsockname(fd, (struct sockaddr *)&name, &name_bytes) == 0 &&
            name.sin6_family != AF_UNIX && ntohs(name.sin6_port) == port)
            (void)listen(fd, LISTEN_QUEUE);
    }
}

static void format_address(const nng_sockaddr *sa, char *text, size_t size_bytes) {
    char host[INET6_ADDRSTRLEN] = "?";
    if (sa->s_family == NNG_AF_INET) {
        inet_ntop(AF_INET, &sa->s_in.sa_addr, host, sizeof host);
        snprintf(text, size_bytes, "%s:%u", host, (unsigned)ntohs(sa->s_in.sa_port));
    } else {
        inet_ntop(AF_INET6, sa->s_in6.sa_addr, host, sizeof host);
        snprintf(text, size_bytes, "[%s]:%u", host, (unsigned)ntohs(sa->s_in6.sa_port));
    }
}

/* Lets a dialled connection end soon if one side has lost its address. The system would otherwise
 * repeat the lost packets for many minutes. */
static void limit_silence(int fd) {
    unsigned ms = SILENT_MS;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof ms);
}

/* Returns false if out of memory. Called after lock_descriptors. */
static bool poll_socket(struct tcp_stream *s, int fd) {
    s->fd = fd;
    if (s->dialling) limit_silence(fd);
    by_fd[fd] = s;
    return poll_control(EPOLL_CTL_ADD, fd) == 0;
}

/* Takes over a connected stream of nng, and starts polling it. Returns 0 or nng's error code. */
static int attach(struct tcp_stream *s, nng_stream *nng) {
    nng_sockaddr local, remote;
    s->nng = nng;
    int rv = nng_stream_get_addr(nng, NNG_OPT_LOCADDR, &local);
    if (rv == 0) rv = nng_stream_get_addr(nng, NNG_OPT_REMADDR, &remote);
    if (rv != 0) return rv;
    format_address(&remote, s->base.peer, sizeof s->base.peer);
    lock_descriptors();
    int fd = find_fd(&local, &remote);
    if (fd >= 0 && !poll_socket(s, fd)) rv = NNG_ENOMEM;
    fork_permit();
    mutex_unlock(&poller.mu);
    return fd < 0 ? NNG_ECONNRESET : rv;
}

/* ---- Addresses */

/* Writes the URL of a numeric address. nng passes even these to the system's resolver, which
 * rejects the loopback address of a family that this machine does not use otherwise. */
static void put_url(const char *address, uint16_t port, char *url, size_t url_bytes) {
    const char *host = lookup_usable(address);
    snprintf(url, url_bytes, strchr(host, ':') ? "tcp://[%s]:%u" : "tcp://%s:%u", host,
             (unsigned)port);
}

/* Splits HOST:PORT. Returns false if it is malformed. */
static bool split(const char *address, char host[LOOKUP_HOST_BYTES], uint16_t *port) {
    char url[300];
    struct address a;
    if (!address_url(address, url, sizeof url) || !address_parse(address, &a) ||
        a.host_bytes >= LOOKUP_HOST_BYTES)
        return false;
    memcpy(host, a.host, a.host_bytes);
    host[a.host_bytes] = '\0';
    *port = a.port;
    return true;
}

/* ---- Dialling
 *
 * The addresses of a name are tried in their order. Those that do not answer within FIRST_TRY_MS
 * are tried again after the others, for twice as long. If another one has refused the connection,
 * this is the last round, because the server may be starting there. Otherwise the owner closes the
 * stream when it has waited long enough. */

struct dialling {
    struct lookup *lookup; /* NULL: the address was numeric */
    uint16_t port;
    struct lookup_result to;
    bool has_failed[LOOKUP_MAX_ADDRESSES]; /* not tried again */
    unsigned n_left, at;                   /* `at`: index of the present address */
    unsigned n_premature;                  /* see was_premature */
    nng_duration limit_ms;                 /* for the present address, unless it is the only one */
    int error;                             /* of the last address that has failed; 0: none */
    nng_aio *aio;
    /* One for each try. nng may still use them, so they are freed with the stream. */
    nng_stream_dialer *dialers[MAX_TRIES];
    atomic_uint n_dialers;
    bool was_aborted;           /* a try was cancelled or closed, or has timed out */
    struct socket_dial *direct; /* replaces them if is_nng_lost */
};

/* Frees a dialer much later. nng 1.9.0 to 1.11 does not wait for a look-up or a connection that
 * ends while it is aborted, and would then write to the freed dialer. 1.12.0 waits again. */
static void retire(nng_stream_dialer *dialer) {
    static nng_stream_dialer *_Atomic retired[MAX_RETIRED];
    static atomic_uint n_ever;
    nng_stream_dialer *oldest =
        atomic_exchange(&retired[atomic_fetch_add(&n_ever, 1) % MAX_RETIRED], dialer);
    if (oldest) nng_stream_dialer_free(oldest);
}

static void stop_dialling(struct dialling *d) {
    lookup_free(d->lookup);      /* waits for on_found */
    socket_dial_free(d->direct); /* waits for on_socket */
    if (d->aio) nng_aio_stop(d->aio);
    /* Those versions may still be about to start on_dialled. Closing the dialer waits for that. */
    for (unsigned i = 0; i < d->n_dialers; i++) nng_stream_dialer_close(d->dialers[i]);
    if (d->aio) nng_aio_wait(d->aio); /* for on_dialled */
    if (d->aio) nng_aio_free(d->aio);
    for (unsigned i = 0; i < d->n_dialers; i++)
        (d->was_aborted ? retire : nng_stream_dialer_free)(d->dialers[i]);
    free(d);
}

/* Starts to connect to the present address. Returns 0 or nng's error code. */
static int dial_present(struct dialling *d) {
    char url[LOOKUP_ADDRESS_BYTES + 20];
    if (d->n_dialers == MAX_TRIES) return NNG_ETIMEDOUT;
    put_url(d->to.addresses[d->at], d->port, url, sizeof url);
    int rv = nng_stream_dialer_alloc(&d->dialers[d->n_dialers], url);
    if (rv != 0) return rv;
    nng_stream_dialer *dialer = d->dialers[d->n_dialers++];
    nng_stream_dialer_set_bool(dialer, NNG_OPT_TCP_NODELAY, true);
    nng_aio_set_timeout(d->aio, d->to.n > 1 ? d->limit_ms : NNG_DURATION_INFINITE);
    nng_stream_dialer_dial(dialer, d->aio);
    return 0;
}

/* Goes on with the next address after an error. Returns false if the attempt has failed. */
static bool dial_next(struct dialling *d, int rv) {
    if (rv == NNG_ECANCELED) return false; /* the stream is being closed */
    if (rv != NNG_ETIMEDOUT) {
        d->has_failed[d->at] = true;
        d->n_left--;
        d->error = rv;
    }
    if (d->n_left == 0) return false;
    do {
        d->at = (d->at + 1) % d->to.n;
        if (d->at == 0) d->limit_ms *= 2;
    } while (d->has_failed[d->at]);
    return (d->error == 0 || d->limit_ms <= 2 * FIRST_TRY_MS) && dial_present(d) == 0;
}

/* If the other side is more than some microseconds away, nng 1.5 reports every fifth connection
 * before it exists: the stream has no peer. Frees such a stream, and returns true. */
static bool was_premature(struct tcp_stream *s) {
    if (s->fd >= 0 || ++s->dialling->n_premature > MAX_PREMATURE) return false;
    nng_stream_free(s->nng);
    s->nng = NULL;
    return true;
}

static void on_dialled(void *arg) {
    struct tcp_stream *s = arg;
    struct dialling *d = s->dialling;
    int rv = nng_aio_result(d->aio);
    d->was_aborted |= rv == NNG_ECANCELED || rv == NNG_ECLOSED || rv == NNG_ETIMEDOUT;
    bool goes_on = rv != 0 && dial_next(d, rv);
    if (rv == 0) {
        rv = attach(s, nng_aio_get_output(d->aio, 0));
        goes_on = rv != 0 && was_premature(s) && dial_present(d) == 0;
    }
    if (goes_on) return; /* another thread may use the stream already */
    if (rv != 0) set_error(s, d->error ? d->error : rv);
    report_events(s, STREAM_WRITABLE);
}

static void on_socket(void *user, int fd, int errnum) {
    struct tcp_stream *s = user;
    if (fd < 0) {
        s->base.error = strerror(errnum);
    } else if (fd >= MAX_FDS) {
        (void)close(fd);
        s->base.error = "the process has more than 65536 open files";
    } else {
        lock_descriptors();
        if (!poll_socket(s, fd)) s->base.error = "out of memory";
        fork_permit();
        mutex_unlock(&poller.mu);
    }
    report_events(s, STREAM_WRITABLE);
}

/* Starts to connect to the addresses. Returns 0 or nng's error code. */
static int dial_first(struct tcp_stream *s) {
    struct dialling *d = s->dialling;
    d->n_left = d->to.n;
    if (!is_nng_lost) return dial_present(d);
    d->direct = socket_dial_start(&d->to, d->port, FIRST_TRY_MS, on_socket, s);
    return d->direct ? 0 : NNG_ENOMEM;
}

/* Receives the addresses of the name. */
static void on_found(void *user, const struct lookup_result *result) {
    struct tcp_stream *s = user;
    struct dialling *d = s->dialling;
    atomic_store(&s->base.overdue, NULL);
    d->to = *result;
    int rv = result->n ? dial_first(s) : 0;
    if (result->n && rv == 0) return;
    s->base.error = result->n ? nng_strerror(rv) : result->error;
    report_events(s, STREAM_WRITABLE);
}

/* Returns false if out of memory or threads. */
static bool start_dialling(struct tcp_stream *s, const char *address) {
    char host[LOOKUP_HOST_BYTES];
    struct dialling *d = s->dialling = calloc(1, sizeof *d);
    if (!d || !split(address, host, &d->port)) return false;
    if (!is_nng_lost && nng_aio_alloc(&d->aio, on_dialled, s) != 0) return false;
    d->limit_ms = FIRST_TRY_MS;
    if (lookup_numeric(host, &d->to)) return dial_first(s) == 0;
    atomic_store(&s->base.overdue, "timed out while looking up the name");
    d->lookup = lookup_start(host, on_found, s);
    return d->lookup != NULL;
}

/* ---- Streams */

/* Ends an operation that has been started. Returns the number of bytes that it transferred at once,
 * or an error. nng completes partly written operations, so aborting never loses count of bytes.
 *
 * From nng 1.12 on, an abort replaces the result of an operation that has finished. So only one
 * that seems to wait is aborted. If it finishes just then, its count is still right, and an error
 * of the socket shows again in the next operation. */
static ssize_t finish_now(struct tcp_stream *s, nng_aio *aio) {
    if (nng_aio_count(aio) == 0 && nng_aio_result(aio) == 0) nng_aio_abort(aio, NNG_EAGAIN);
    nng_aio_wait(aio);
    int rv = nng_aio_result(aio);
    if (rv == 0 || nng_aio_count(aio) > 0) return (ssize_t)nng_aio_count(aio);
    if (rv == NNG_EAGAIN) return STREAM_AGAIN;
    set_error(s, rv);
    return STREAM_FAILED;
}

/* Does the same for the result of a system call. */
static ssize_t finish_direct(struct tcp_stream *s, ssize_t n) {
    if (n > 0) return n;
    if (n < 0 && errno == EAGAIN) return STREAM_AGAIN;
    s->base.error = n == 0 || errno == EPIPE ? "closed by peer" : strerror(errno);
    return STREAM_FAILED;
}

static ssize_t read_now(struct tcp_stream *s, void *bytes, size_t capacity) {
    if (!s->nng) return finish_direct(s, recv(s->fd, bytes, capacity, 0));
    nng_iov iov = {bytes, capacity};
    nng_aio_set_iov(s->receive, 1, &iov);
    nng_stream_recv(s->nng, s->receive);
    return finish_now(s, s->receive);
}

/* A read that does not fill the buffer has drained the socket: nothing is read again before the
 * next event, which saves a system call. After a hang-up there are no more events, so the owner
 * reads until the end. */
static ssize_t tcp_read(struct byte_stream *stream, void *bytes, size_t capacity) {
    struct tcp_stream *s = (struct tcp_stream *)stream;
    if (!(atomic_load(&s->state) & STREAM_READABLE)) return STREAM_AGAIN;
    unsigned state = atomic_fetch_and(&s->state, ~(unsigned)STREAM_READABLE);
    ssize_t n = read_now(s, bytes, capacity);
    if (n == (ssize_t)capacity || (n > 0 && state & HUNG_UP))
        atomic_fetch_or(&s->state, STREAM_READABLE);
    return n;
}

static ssize_t write_now(struct tcp_stream *s, const struct iovec *iov, unsigned n) {
    if (!s->nng) {
        const struct msghdr message = {.msg_iov = (struct iovec *)iov, .msg_iovlen = n};
        return finish_direct(s, sendmsg(s->fd, &message, MSG_NOSIGNAL));
    }
    nng_iov pieces[STREAM_IOV_MAX];
    for (unsigned i = 0; i < n; i++) pieces[i] = (nng_iov){iov[i].iov_base, iov[i].iov_len};
    nng_aio_set_iov(s->send, n, pieces);
    nng_stream_send(s->nng, s->send);
    return finish_now(s, s->send);
}

static ssize_t tcp_writev(struct byte_stream *stream, const struct iovec *iov, unsigned n) {
    struct tcp_stream *s = (struct tcp_stream *)stream;
    ssize_t written = write_now(s, iov, n);
    if (written != STREAM_AGAIN) return written;
    /* Tries again once the bit is cleared: if the socket accepts data again before that, there is
     * no further event. */
    atomic_fetch_and(&s->state, ~(unsigned)STREAM_WRITABLE);
    return write_now(s, iov, n);
}

static void tcp_wait(struct byte_stream *stream, unsigned events) {
    struct tcp_stream *s = (struct tcp_stream *)stream;
    unsigned state = atomic_fetch_or(&s->state, events << WAITS_SHIFT);
    /* epoll has already reported this event. Re-arms the socket, so that the event is reported
     * again after those of other streams. */
    if (state & events) (void)poll_control(EPOLL_CTL_MOD, s->fd);
}

static void stop_polling(struct tcp_stream *s) {
    lock_descriptors();
    by_fd[s->fd] = NULL;
    fork_permit();
    (void)poll_control(EPOLL_CTL_DEL, s->fd);
    while (s->visits > 0) cond_wait(&poller.left, &poller.mu);
    mutex_unlock(&poller.mu);
}

static void tcp_close(struct byte_stream *stream) {
    struct tcp_stream *s = (struct tcp_stream *)stream;
    if (s->dialling) stop_dialling(s->dialling);
    if (s->fd >= 0) stop_polling(s);
    /* SO_LINGER would come too late, because nng shuts the socket down before it closes it. */
    const struct sockaddr nobody = {.sa_family = AF_UNSPEC};
    if (s->fd >= 0 && stream->resets) (void)connect(s->fd, &nobody, sizeof nobody);
    if (s->nng) nng_stream_close(s->nng); /* waits until nng has left `receive` and `send` */
    if (s->nng) nng_stream_free(s->nng);
    if (is_nng_lost && s->fd >= 0) (void)close(s->fd);
    if (s->receive) nng_aio_free(s->receive);
    if (s->send) nng_aio_free(s->send);
    free(s);
}

static struct tcp_stream *stream_new(void) {
    static const struct byte_stream_ops ops = {tcp_read, tcp_writev, tcp_wait, tcp_close};
    struct tcp_stream *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->base.ops = &ops;
    s->fd = -1;
    if (is_nng_lost) return s;
    if (nng_aio_alloc(&s->receive, NULL, NULL) == 0 && nng_aio_alloc(&s->send, NULL, NULL) == 0)
        return s;
    tcp_close(&s->base);
    return NULL;
}

static struct byte_stream *tcp_dial(const struct transport *transport, const char *address,
                                    void (*ready)(void *user, unsigned events), void *user) {
    (void)transport;
    struct tcp_stream *s = start_polling() ? stream_new() : NULL;
    if (!s) return NULL;
    s->base.ready = ready;
    s->base.user = user;
    atomic_store(&s->state, STREAM_WRITABLE << WAITS_SHIFT);
    if (start_dialling(s, address)) return &s->base;
    tcp_close(&s->base);
    return NULL;
}

/* ---- Listening */

struct listener {
    nng_stream_listener *nng;
    nng_aio *accept, *retry;
    uint32_t (*accepted)(void *user, struct byte_stream *stream);
    void *user;
};

/* Passes on a new stream, and sets *pause_ms. Returns 0 or nng's error code. */
static int take_stream(struct listener *l, nng_stream *nng, uint32_t *pause_ms) {
    struct tcp_stream *s = stream_new();
    if (!s) {
        nng_stream_free(nng);
        return NNG_ENOMEM;
    }
    if (attach(s, nng) == 0)
        *pause_ms = l->accepted(l->user, &s->base);
    else
        tcp_close(&s->base);
    return 0;
}

static void on_accepted(void *arg) {
    struct listener *l = arg;
    int rv = nng_aio_result(l->accept);
    uint32_t pause_ms = 0;
    if (rv == 0) rv = take_stream(l, nng_aio_get_output(l->accept, 0), &pause_ms);
    if (rv == NNG_ECLOSED || rv == NNG_ECANCELED) return;
    if (pause_ms) {
        nng_sleep_aio((nng_duration)pause_ms, l->retry);
        return;
    }
    if (rv == 0 || rv == NNG_ECONNABORTED) {
        nng_stream_listener_accept(l->nng, l->accept);
        return;
    }
    /* most likely, the process is out of file descriptors */
    log_problem(NULL, LOG_WARN, "accept_failed", log_text("error", nng_strerror(rv)));
    nng_sleep_aio(ACCEPT_RETRY_MS, l->retry);
}

static void on_retry(void *arg) {
    struct listener *l = arg;
    if (nng_aio_result(l->retry) == 0) nng_stream_listener_accept(l->nng, l->accept);
}

static void tcp_stop(struct listener *l) {
    if (l->nng) nng_stream_listener_close(l->nng);
    if (l->accept) nng_aio_stop(l->accept); /* waits for on_accepted */
    if (l->retry) nng_aio_stop(l->retry);
    /* If `retry` expires just now, only freeing it waits for on_retry, which uses `accept`. */
    if (l->retry) nng_aio_free(l->retry);
    if (l->accept) nng_aio_free(l->accept);
    if (l->nng) nng_stream_listener_free(l->nng);
    free(l);
}

/* Listens on one address. Returns 0 or nng's error code. */
static int listen_on(struct listener *l, const char *host, uint16_t port) {
    char url[LOOKUP_ADDRESS_BYTES + 20];
    put_url(host, port, url, sizeof url);
    int rv = nng_stream_listener_alloc(&l->nng, url);
    if (rv != 0) return rv;
    nng_stream_listener_set_bool(l->nng, NNG_OPT_TCP_NODELAY, true);
    rv = nng_stream_listener_listen(l->nng);
    if (rv == 0) return 0;
    nng_stream_listener_free(l->nng);
    l->nng = NULL;
    return rv;
}

/* Listens on the first address of a name that belongs to this host. */
static replog_status listen_on_name(struct listener *l, const char *address, uint16_t *port,
                                    replog_error *err) {
    char host[LOOKUP_HOST_BYTES];
    struct lookup_result found;
    if (!split(address, host, port))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "listen address %s is not HOST:PORT",
                         address ? address : "(none)");
    lookup_wait(host, &found);
    if (found.n == 0)
        return error_set(err, REPLOG_UNAVAILABLE, "listen address %s: %s", address, found.error);
    int rv = NNG_EADDRINVAL;
    for (unsigned i = 0; i < found.n && rv != 0 && rv != NNG_EADDRINUSE; i++)
        rv = listen_on(l, found.addresses[i], *port);
    if (rv != 0)
        return error_set(err, REPLOG_UNAVAILABLE, "cannot listen on %s: %s", address,
                         nng_strerror(rv));
    int bound = 0;
    nng_stream_listener_get_int(l->nng, NNG_OPT_TCP_BOUND_PORT, &bound);
    *port = (uint16_t)bound;
    lengthen_queue(*port);
    if (nng_aio_alloc(&l->accept, on_accepted, l) != 0 ||
        nng_aio_alloc(&l->retry, on_retry, l) != 0)
        return error_no_memory(err, "a listener");
    return REPLOG_OK;
}

static replog_status tcp_listen(const struct transport *transport, const char *address,
                                uint32_t (*accepted)(void *user, struct byte_stream *stream),
                                void *user, struct listener **listener, uint16_t *port,
                                replog_error *err) {
    (void)transport;
    if (is_nng_lost)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "cannot listen after fork() in a process with connections: fork earlier");
    struct listener *l = start_polling() ? calloc(1, sizeof *l) : NULL;
    if (!l) return error_set(err, REPLOG_RESOURCE_EXHAUSTED, "out of memory or threads");
    l->accepted = accepted;
    l->user = user;
    replog_status status = listen_on_name(l, address, port, err);
    if (status) {
        tcp_stop(l);
        return status;
    }
    *listener = l;
    nng_stream_listener_accept(l->nng, l->accept);
    return REPLOG_OK;
}

const struct transport transport_tcp = {tcp_dial, tcp_listen, tcp_stop};
