#include "server/own_address.h"

#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "rpc/net/lookup.h"
#include "server/notify.h"
#include "server/server.h"

/* Without a service manager, a person or a script waits for the error about a wrong address. */
enum { MANAGED_WAIT_MS = 60000, WAIT_MS = 8000 };

static bool is_local(const char *address) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST}, *found;
    if (getaddrinfo(lookup_usable(address), "0", &hints, &found) != 0) return false;
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_missing =
        fd >= 0 && bind(fd, found->ai_addr, found->ai_addrlen) != 0 && errno == EADDRNOTAVAIL;
    if (fd >= 0) (void)close(fd);
    freeaddrinfo(found);
    return !is_missing;
}

static bool is_loopback(const char *address) {
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

/* Returns the numeric address on which the member will listen, or NULL after until_ms. */
static const char *await(struct server *s, const char *host, uint64_t until_ms,
                         struct lookup_result *found) {
    for (;;) {
        lookup_wait(host, found);
        for (unsigned i = 0; i < found->n; i++)
            if (is_local(found->addresses[i])) return found->addresses[i];
        if (clock_mono_ms() >= until_ms) return NULL;
        log_problem(&s->log, LOG_WARN, "start_waits_for_address", log_text("host", host),
                    log_text("error", found->n ? "this machine does not have it" : found->error));
        server_pause_start(s);
    }
}

void own_address_await(struct server *s) {
    uint64_t until_ms = clock_mono_ms() + (notify_is_wanted() ? MANAGED_WAIT_MS : WAIT_MS);
    char host[OPTIONS_ADDRESS_BYTES];
    struct lookup_result found, ignored;
    uint16_t port;
    if (options_split_address(s->options.http, host, &port)) (void)await(s, host, until_ms, &found);
    if (!options_split_address(s->options.listen, host, &port)) return;
    const char *address = await(s, host, until_ms, &found);
    if (!address || !is_loopback(address) || lookup_numeric(host, &ignored) ||
        strcasecmp(host, "localhost") == 0)
        return;
    log_event(
        &s->log, LOG_WARN, "name_is_loopback", log_text("name", host), log_text("address", address),
        log_text("action", "other machines cannot connect: set listen, or correct /etc/hosts"));
}
