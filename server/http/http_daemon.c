/* http_daemon.c: listens for HTTP requests, and encrypts the connections if this member has a
 * certificate. libmicrohttpd cannot change the certificate of a daemon. So a new one takes over the
 * socket, and the old one ends when its connections are over. */
#include <errno.h>
#include <fcntl.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "rpc/net/lookup.h"
#include "rpc/tls.h"
#include "server/http/http.h"
#include "server/status/status_cache.h"

enum {
    MAX_CONNECTIONS = 64,
    /* Beyond this, the oldest connection is closed for a new one, so that idle clients cannot keep
     * out those that request /health. The rest is room for connections that are being closed. */
    MAX_KEPT = 48,
    TIMEOUT_S = 10, /* of a silent connection */
    CONNECTION_BYTES = 32 << 10
};
_Static_assert(MAX_KEPT + STATUS_CACHE_MAX_WAITING < MAX_CONNECTIONS, "no room for /live");

/* The connections of a daemon, in the order of their arrival. Only used by its thread. */
struct sockets {
    int fds[MAX_CONNECTIONS];
    unsigned n, n_ending; /* the first n_ending are being closed */
};

struct daemon {
    struct MHD_Daemon *mhd; /* NULL: none */
    char *cert;             /* with the key, in PEM format; NULL: no TLS */
    struct sockets *sockets;
};

struct http {
    struct daemon now, before;
    unsigned tls_version; /* of the files that `now` uses */
    uint64_t replaced_ms; /* since when `before` accepts no connections */
};

static void log_nothing(void *user, const char *format, va_list args) {
    (void)user; /* errors of HTTP clients are not logged */
    (void)format;
    (void)args;
}

static void add_socket(struct sockets *s, int fd) {
    if (s->n == MAX_CONNECTIONS) return;
    s->fds[s->n++] = fd;
    if (s->n - s->n_ending > MAX_KEPT)
        (void)shutdown(s->fds[s->n_ending++], SHUT_RDWR); /* the daemon then closes it */
}

static void remove_socket(struct sockets *s, int fd) {
    unsigned i = 0;
    while (i < s->n && s->fds[i] != fd) i++;
    if (i == s->n) return;
    if (i < s->n_ending) s->n_ending--;
    s->n--;
    memmove(&s->fds[i], &s->fds[i + 1], (s->n - i) * sizeof s->fds[0]);
}

static void on_connection(void *user, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode what) {
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    (void)state;
    if (!info) return;
    if (what == MHD_CONNECTION_NOTIFY_STARTED)
        add_socket(user, info->connect_fd);
    else
        remove_socket(user, info->connect_fd);
}

static void stop(struct server *s, struct daemon *d) {
    if (d->mhd) status_cache_stop_daemon(s->status_cache, d->mhd);
    free(d->sockets);
    free(d->cert);
    *d = (struct daemon){0};
}

/* Starts a daemon on an address, or on a socket that listens already. Returns false, and the reason
 * in errno, if that fails. */
static bool start(struct server *s, struct daemon *d, const struct addrinfo *address, int fd) {
    static char priorities[] = "NORMAL:-VERS-ALL:+VERS-TLS1.3";
    const struct MHD_OptionItem tls[] = {{MHD_OPTION_HTTPS_MEM_CERT, 0, d->cert},
                                         {MHD_OPTION_HTTPS_MEM_KEY, 0, d->cert},
                                         {MHD_OPTION_HTTPS_PRIORITIES, 0, priorities},
                                         {MHD_OPTION_END, 0, NULL}};
    const struct MHD_OptionItem where[] = {
        {fd < 0 ? MHD_OPTION_SOCK_ADDR : MHD_OPTION_LISTEN_SOCKET, fd,
         fd < 0 ? address->ai_addr : NULL},
        {MHD_OPTION_END, 0, NULL}};
    unsigned flags = MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_AUTO | MHD_ALLOW_SUSPEND_RESUME;
    if (fd < 0 && address->ai_family == AF_INET6) flags |= MHD_USE_DUAL_STACK;
    if (d->cert) flags |= MHD_USE_TLS;
    if (!d->sockets) d->sockets = calloc(1, sizeof *d->sockets);
    if (!d->sockets) return false;
    errno = 0;
    d->mhd = MHD_start_daemon(
        flags, 0, NULL, NULL, http_handle, s, MHD_OPTION_EXTERNAL_LOGGER, log_nothing, NULL,
        MHD_OPTION_ARRAY, where, MHD_OPTION_ARRAY, d->cert ? tls : tls + 3,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, d->sockets, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)MAX_CONNECTIONS, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)TIMEOUT_S,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES, MHD_OPTION_END);
    return d->mhd != NULL;
}

static bool load_certificate(const struct server *s, struct daemon *d) {
    if (!s->tls) return true;
    d->cert = rpc_tls_export(s->tls);
    return d->cert != NULL;
}

/* Listens on a numeric address. */
static bool listen_on(struct server *s, const char *address, uint16_t port) {
    char service[8];
    (void)snprintf(service, sizeof service, "%u", (unsigned)port);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST}, *found = NULL;
    if (getaddrinfo(lookup_usable(address), service, &hints, &found) != 0) {
        errno = EADDRNOTAVAIL;
        return false;
    }
    bool is_started = start(s, &s->http->now, found, -1);
    int errnum = errno;
    freeaddrinfo(found);
    errno = errnum;
    return is_started;
}

replog_status http_start(struct server *s, replog_error *err) {
    const char *address = s->options.http;
    if (address[0] == '\0') return REPLOG_OK;
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    struct lookup_result found;
    if (!options_split_address(address, host, &port)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "--http %s is not HOST:PORT", address);
    }
    lookup_wait(host, &found);
    if (found.n == 0)
        return error_set(err, REPLOG_UNAVAILABLE, "--http %s: %s", address, found.error);
    if (!s->status_cache) s->status_cache = status_cache_new();
    if (s->status_cache) s->http = calloc(1, sizeof *s->http);
    if (!s->http) return error_no_memory(err, "the status page");
    if (s->tls) s->http->tls_version = rpc_tls_version(s->tls);
    bool is_started = false;
    errno = 0;
    if (load_certificate(s, &s->http->now))
        for (unsigned i = 0; i < found.n && !is_started && errno != EADDRINUSE; i++)
            is_started = listen_on(s, found.addresses[i], port);
    if (is_started) return REPLOG_OK;
    int errnum = errno;
    stop(s, &s->http->now);
    free(s->http);
    s->http = NULL;
    return error_set(err, REPLOG_UNAVAILABLE, "cannot listen on --http %s: %s", address,
                     errnum ? strerror(errnum) : "the certificate cannot be used");
}

/* Closes a copy of the listening socket after a failed start. libmicrohttpd has closed it after
 * some errors, and another thread may have reused the number since. */
static void close_copy(int fd, int original) {
    struct stat a, b;
    if (fstat(fd, &a) == 0 && fstat(original, &b) == 0 && a.st_dev == b.st_dev &&
        a.st_ino == b.st_ino)
        (void)close(fd);
}

/* Starts a daemon with new certificates on the socket of the present one, which then accepts no
 * connections any more. Returns false if they cannot be used. */
static bool replace(struct server *s) {
    struct http *h = s->http;
    struct daemon next = {0};
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(h->now.mhd, MHD_DAEMON_INFO_LISTEN_FD);
    int fd = info ? fcntl(info->listen_fd, F_DUPFD_CLOEXEC, 0) : -1;
    if (fd < 0 || !load_certificate(s, &next) || !start(s, &next, NULL, fd)) {
        stop(s, &next);
        if (fd >= 0) close_copy(fd, info->listen_fd);
        log_problem(&s->log, LOG_ERROR, "certificates_invalid",
                    log_text("error", "the HTTP port cannot use the new certificate"),
                    log_text("action", "the old one stays in use there"));
        return false;
    }
    (void)close(MHD_quiesce_daemon(h->now.mhd));
    h->before = h->now;
    h->now = next;
    h->replaced_ms = clock_mono_ms();
    return true;
}

void http_refresh(struct server *s) {
    struct http *h = s->http;
    if (!h || !s->tls) return;
    if (h->before.mhd && clock_mono_ms() - h->replaced_ms > TIMEOUT_S * UINT64_C(1000))
        stop(s, &h->before);
    unsigned version = rpc_tls_version(s->tls);
    if (version != h->tls_version && !h->before.mhd && replace(s)) h->tls_version = version;
}

void http_stop(struct server *s) {
    if (!s->http) return;
    stop(s, &s->http->now);
    stop(s, &s->http->before);
}
