#include "server/config/addresses.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <string.h>

#include "base/error.h"

static replog_status check_address(const char *name, const char *address, bool is_open,
                                   replog_error *err) {
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    if (!options_split_address(address, host, &port)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: \"%s\" is not of the form HOST:PORT",
                         name, address);
    }
    if (!is_open && !options_is_loopback(address)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s %s can be reached from other machines: add --tls-cert, --tls-key and "
                         "--tls-ca ('replog tls init' creates the files), or --insecure in a "
                         "network that you trust",
                         name, address);
    }
    return REPLOG_OK;
}

/* Returns true for any spelling of 0.0.0.0 and ::. */
static bool is_wildcard(const char *host) {
    struct in_addr v4;
    struct in6_addr v6;
    if (inet_aton(host, &v4)) return v4.s_addr == INADDR_ANY;
    return inet_pton(AF_INET6, host, &v6) == 1 && IN6_IS_ADDR_UNSPECIFIED(&v6);
}

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

/* Returns the reason for which no machine can have this host, or NULL. Changes the text. */
static const char *flaw_of_host(char *host) {
    bool is_v6 = strchr(host, ':') != NULL;
    const char *name = host;
    if (is_v6) {
        char *zone = host + strcspn(host, "%");
        name = *zone ? zone + 1 : zone;
        *zone = '\0';
        if (inet_pton(AF_INET6, host, &(struct in6_addr){0}) != 1) return "it is no IPv6 address";
    }
    if (name[strspn(name, HOST_CHARACTERS)])
        return "a host has only letters, digits and .-_, and replogd expands no variables";
    if (is_v6) return NULL;
    if (*host == '.' || strstr(host, "..")) return "a part of the name is empty";
    bool is_number = !host[strspn(host, "0123456789.")];
    return is_number && !inet_aton(host, &(struct in_addr){0}) ? "it is no IPv4 address" : NULL;
}

static replog_status check_host(const char *name, const char *address, replog_error *err) {
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    const char *flaw = options_split_address(address, host, &port) ? flaw_of_host(host) : NULL;
    if (!flaw) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: \"%s\" has no valid host: %s", name,
                     address, flaw);
}

/* Checks an address that this member gives to others. */
static replog_status check_given(const char *name, const char *address, replog_error *err) {
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    if (!options_split_address(address, host, &port) || strpbrk(address, " \t,"))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: \"%s\" is not of the form HOST:PORT",
                         name, address);
    if (is_wildcard(host))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s: other machines cannot connect to %s: name an address of this one%s",
                         name, address,
                         strcmp(name, "--listen") ? "" : ", or add --cluster ID=HOST:PORT");
    return check_host(name, address, err);
}

/* Writes the first IPv4 address that other machines can reach. Without any, `host` stays. */
static void find_machine_address(char host[OPTIONS_ADDRESS_BYTES]) {
    struct ifaddrs *all;
    if (getifaddrs(&all) != 0) return;
    const struct ifaddrs *a = all;
    while (a && (!a->ifa_addr || a->ifa_addr->sa_family != AF_INET ||
                 (a->ifa_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP))
        a = a->ifa_next;
    if (a)
        (void)inet_ntop(AF_INET, &((struct sockaddr_in *)(void *)a->ifa_addr)->sin_addr, host,
                        OPTIONS_ADDRESS_BYTES);
    freeifaddrs(all);
}

/* Replaces a wildcard by the host of `own`, at which other clients reach this member. */
static void make_reachable(const struct options *o, const char *own, struct named_address *a) {
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    const char *colon = strrchr(own, ':');
    if (!colon || !options_split_address(a->address, host, &port) || !is_wildcard(host)) return;
    (void)snprintf(host, sizeof host, "%.*s", (int)(colon - own), own);
    if (o->trial && a->name[0]) find_machine_address(host);
    if (snprintf(a->address, sizeof a->address, "%s:%u", host, (unsigned)port) > ADDRESS_MAX_BYTES)
        a->address[0] = '\0';
}

static replog_status parse_listeners(const char *option, const char *list, struct listeners *out,
                                     replog_error *err) {
    replog_error why;
    out->n = 0;
    if (strstr(list, "://"))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s takes no scheme: write HOST:PORT, NAME=HOST:PORT", option);
    return listeners_add(out, list, &why) ? error_set(err, why.status, "%s: %s", option, why.text)
                                          : REPLOG_OK;
}

static replog_status complete_listeners(struct options *o, const char *own, bool is_open,
                                        replog_error *err) {
    struct listeners given;
    if (parse_listeners("--kafka-listen", o->kafka_listen, &o->kafka_bound, err) ||
        parse_listeners("--kafka-advertise", o->kafka_advertise, &given, err))
        return REPLOG_INVALID_ARGUMENT;
    if (o->kafka_bound.n == 0 || o->kafka_bound.items[0].name[0])
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--kafka-listen must begin with a HOST:PORT without a name");
    for (size_t i = 0; i < given.n; i++)
        if (!listeners_find(&o->kafka_bound, given.items[i].name))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "--kafka-advertise names the listener %s: add it to --kafka-listen",
                             given.items[i].name);
    o->kafka_advertised = o->kafka_bound;
    for (size_t i = 0; i < o->kafka_advertised.n; i++) {
        struct named_address *a = &o->kafka_advertised.items[i];
        const char *address = listeners_find(&given, a->name);
        if (check_address("--kafka-listen", a->address, is_open, err))
            return REPLOG_INVALID_ARGUMENT;
        if (address)
            (void)snprintf(a->address, sizeof a->address, "%s", address);
        else
            make_reachable(o, own, a);
        if (check_given("--kafka-advertise", a->address, err)) return REPLOG_INVALID_ARGUMENT;
    }
    return REPLOG_OK;
}

static replog_status check_kafka(const struct options *o, replog_error *err) {
    for (const char *at = o->site.rack; *at; at++)
        if (*at < ' ' || *at > '~')
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "--rack takes only printable ASCII: use a name such as eu-west-1a");
    if (!o->kafka_listen[0] && o->site.spreads_reads)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "--kafka-spread-reads needs --kafka-listen");
    if (!o->kafka_listen[0] && o->kafka_advertise[0])
        return error_set(err, REPLOG_INVALID_ARGUMENT, "--kafka-advertise needs --kafka-listen");
    if (o->kafka_listen[0] && o->id > INT32_MAX)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--kafka-listen needs an --id up to %d, the limit of Kafka's clients",
                         INT32_MAX);
    return REPLOG_OK;
}

bool options_take_passwords(const struct options *o, const char *port) {
    const char *list = o->plaintext_logins, *entry, *name = *port ? port : "kafka_listen";
    for (size_t n; (n = address_list_next(&list, &entry));)
        if (n == strlen(name) && memcmp(entry, name, n) == 0) return true;
    return false;
}

static replog_status check_plaintext_logins(const struct options *o, replog_error *err) {
    const char *list = o->plaintext_logins, *entry;
    for (size_t n; (n = address_list_next(&list, &entry));) {
        char name[sizeof o->plaintext_logins] = "";
        memcpy(name, entry, n);
        int n_ports = (listeners_find(&o->kafka_bound, name) != NULL) +
                      (strcmp(name, OPTIONS_OWN_PORT) == 0) +
                      (o->kafka_bound.n && strcmp(name, "kafka_listen") == 0);
        if (n_ports != 1)
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "--plaintext-logins: \"%s\" names %s: write listen, kafka_listen, or "
                             "a NAME of --kafka-listen",
                             name, n_ports ? "two ports" : "no port of this member");
    }
    return REPLOG_OK;
}

replog_status addresses_complete(struct options *o, replog_error *err) {
    const struct config_member *self = config_find(&o->cluster, o->id);
    bool is_open = o->insecure || o->tls_cert[0]; /* other machines may reach this member */
    for (uint32_t i = 0; i < o->cluster.n_members; i++)
        if (check_host("--cluster", o->cluster.members[i].address, err))
            return REPLOG_INVALID_ARGUMENT;
    replog_status st = check_address("--listen", o->listen, is_open, err);
    if (st == REPLOG_OK && !self) st = check_given("--listen", o->listen, err);
    if (st == REPLOG_OK && o->advertise[0]) st = check_given("--advertise", o->advertise, err);
    if (st == REPLOG_OK && o->http[0]) st = check_address("--http", o->http, is_open, err);
    if (st == REPLOG_OK) st = check_kafka(o, err);
    const char *own = o->advertise[0] ? o->advertise : self ? self->address : o->listen;
    if (st == REPLOG_OK && o->kafka_listen[0]) st = complete_listeners(o, own, is_open, err);
    return st ? st : check_plaintext_logins(o, err);
}
