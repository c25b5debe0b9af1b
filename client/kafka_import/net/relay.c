#include "client/kafka_import/net/relay.h"

#include <errno.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/thread.h"
#include "client/kafka_import/net/login.h"

struct relay {
    struct link_rules rules;
    struct link link;
    int fd;
};

static void free_relay(struct relay *r) {
    link_close(&r->link);
    SSL_CTX_free(r->rules.tls);
    (void)close(r->fd);
    free(r);
}

static void *run_relay(void *arg) {
    struct relay *r = arg;
    if (!link_open(&r->link, NULL) && (!r->rules.scram || !login_with_scram(&r->link, NULL)))
        link_relay(&r->link, r->fd);
    free_relay(r);
    return NULL;
}

int relay_connect(int fd, const char *address, const struct link_rules *rules) {
    struct thread thread;
    struct relay *r = malloc(sizeof *r);
    if (!r) return ENOMEM;
    *r = (struct relay){*rules, {.rules = &r->rules}, link_replace_socket(fd)};
    (void)snprintf(r->link.address, sizeof r->link.address, "%s", address);
    if (rules->tls) (void)SSL_CTX_up_ref(rules->tls);
    if (r->fd < 0 || thread_start(&thread, "relay", run_relay, r, NULL)) {
        free_relay(r);
        return EAGAIN;
    }
    thread_detach(thread);
    return 0;
}
