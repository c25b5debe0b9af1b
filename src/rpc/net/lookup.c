#include "rpc/net/lookup.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/thread.h"
#include "rpc/net/fork.h"

enum { MAX_QUERIES = 64 };

/* ---- The system's resolver */

static int ask(const char *host, int flags, struct lookup_result *result) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags}, *found = NULL;
    int rc = getaddrinfo(host, NULL, &hints, &found);
    *result = (struct lookup_result){.error = rc ? gai_strerror(rc) : "the name has no address"};
    for (const struct addrinfo *a = found; a && result->n < LOOKUP_MAX_ADDRESSES; a = a->ai_next) {
        char *text = result->addresses[result->n];
        if (getnameinfo(a->ai_addr, a->ai_addrlen, text, LOOKUP_ADDRESS_BYTES, NULL, 0,
                        NI_NUMERICHOST) == 0)
            result->n++;
    }
    if (found) freeaddrinfo(found);
    return rc;
}

/* First asks only for address families that this host uses. That hides the loopback address of
 * another family, for example 127.0.0.1 as the only address of "localhost" on an IPv6 host. */
void lookup_wait(const char *host, struct lookup_result *result) {
    int rc = ask(host, AI_ADDRCONFIG, result);
    if (rc != 0 && rc != EAI_AGAIN) ask(host, 0, result);
}

bool lookup_numeric(const char *host, struct lookup_result *result) {
    return ask(host, AI_NUMERICHOST, result) == 0 && result->n > 0;
}

/* Returns true if this machine uses the family of a numeric address. The resolver alone can accept
 * IPv6 although the kernel or a sandbox refuses its sockets. */
static bool has_family(const char *address) {
    struct lookup_result ignored;
    if (ask(address, AI_ADDRCONFIG, &ignored) != 0) return false;
    if (!strchr(address, ':')) return true;
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return errno != EAFNOSUPPORT && errno != EPROTONOSUPPORT;
    (void)close(fd);
    return true;
}

const char *lookup_usable(const char *address) {
    /* ::ffff:127.0.0.1 is 127.0.0.1, written for an IPv6 socket. */
    static const char *const pairs[][2] = {{"127.0.0.1", "::ffff:127.0.0.1"},
                                           {"0.0.0.0", "::"},
                                           {"::1", "127.0.0.1"},
                                           {"::", "0.0.0.0"}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++)
        if (strcmp(address, pairs[i][0]) == 0 && !has_family(address)) return pairs[i][1];
    return address;
}

/* ---- Threads */

/* A name that a thread is looking up, and the lookups that wait for it. */
struct query {
    struct query *next;
    struct lookup *waiting;
    char host[LOOKUP_HOST_BYTES];
};

struct lookup {
    struct lookup *next; /* in `waiting` of its query */
    struct query *query; /* NULL: `done` was called */
    bool reporting;      /* `done` runs */
    void (*done)(void *user, const struct lookup_result *result);
    void *user;
};

static struct mutex mu = MUTEX_INITIALIZER; /* guards everything below */
static struct cond reported = COND_INITIALIZER;
static struct query *queries;
static unsigned n_queries;

/* No thread would answer the queries of the parent. */
static void after_fork_in_child(void) {
    mutex_init(&mu);
    reported = (struct cond)COND_INITIALIZER;
    queries = NULL;
    n_queries = 0;
}

AT_LOAD static void watch_forks(void) {
    CHECK(thread_at_fork(NULL, NULL, after_fork_in_child));
}

static void remove_query(struct query *query) {
    struct query **at = &queries;
    while (*at != query) at = &(*at)->next;
    *at = query->next;
    n_queries--;
}

static void *query_main(void *arg) {
    struct query *query = arg;
    struct lookup_result result;
    lookup_wait(query->host, &result);
    mutex_lock(&mu);
    remove_query(query);
    while (query->waiting) {
        struct lookup *lookup = query->waiting;
        query->waiting = lookup->next;
        lookup->query = NULL;
        lookup->reporting = true;
        mutex_unlock(&mu);
        lookup->done(lookup->user, &result);
        mutex_lock(&mu);
        lookup->reporting = false;
        cond_broadcast(&reported);
    }
    mutex_unlock(&mu);
    free(query);
    return NULL;
}

/* Returns the query for a host, and starts it if there is none. Called with the lock held. */
static struct query *find_query(const char *host) {
    for (struct query *query = queries; query; query = query->next)
        if (strcmp(query->host, host) == 0) return query;
    struct query *query = n_queries < MAX_QUERIES ? calloc(1, sizeof *query) : NULL;
    if (!query) return NULL;
    (void)snprintf(query->host, sizeof query->host, "%s", host);
    struct thread thread;
    if (thread_start(&thread, "rpc lookup", query_main, query, NULL) != REPLOG_OK) {
        free(query);
        return NULL;
    }
    thread_detach(thread);
    query->next = queries;
    queries = query;
    n_queries++;
    return query;
}

struct lookup *lookup_start(const char *host,
                            void (*done)(void *user, const struct lookup_result *result),
                            void *user) {
    struct lookup *lookup = calloc(1, sizeof *lookup);
    if (!lookup) return NULL;
    lookup->done = done;
    lookup->user = user;
    mutex_lock(&mu);
    lookup->query = find_query(host);
    if (lookup->query) {
        lookup->next = lookup->query->waiting;
        lookup->query->waiting = lookup;
    }
    bool started = lookup->query != NULL;
    mutex_unlock(&mu);
    if (started) return lookup;
    free(lookup);
    return NULL;
}

void lookup_free(struct lookup *lookup) {
    if (!lookup) return;
    mutex_lock(&mu);
    if (lookup->query) {
        struct lookup **at = &lookup->query->waiting;
        while (*at != lookup) at = &(*at)->next;
        *at = lookup->next;
    }
    while (lookup->reporting) cond_wait(&reported, &mu);
    mutex_unlock(&mu);
    free(lookup);
}
