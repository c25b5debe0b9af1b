#include "server/certificates.h"

#include "base/clock.h"
#include "rpc/tls.h"
#include "server/call/access.h"
#include "server/http/http.h"
#include "server/status/health.h"

enum { DAY_S = 24 * 3600, DAY_MS = DAY_S * 1000 };

static bool is_member(void *user, const struct rpc_identity *identity, const char *unit) {
    (void)unit;
    return access_is_member(user, identity);
}

replog_status certificates_open(struct server *s, replog_error *err) {
    const struct options *o = &s->options;
    if (!o->tls_cert[0]) return o->plaintext_logins[0] ? access_start(s, err) : REPLOG_OK;
    const struct config_member *self = config_find(&o->cluster, o->id);
    const char *address = self ? self->address : o->listen;
    const struct rpc_tls_options options = {.cert = o->tls_cert,
                                            .key = o->tls_key,
                                            .ca = o->tls_ca,
                                            .log = &s->log,
                                            .is_watched = true,
                                            .address = o->advertise[0] ? o->advertise : address,
                                            .unit = "member",
                                            .has_unit = is_member,
                                            .user = s};
    replog_status status = rpc_tls_open(&options, &s->tls, err);
    return status == REPLOG_OK ? access_start(s, err) : status;
}

/* Warns if clients or other members will refuse the certificate. That would otherwise remain
 * unnoticed until this member leads, and clients connect to it. */
static void check_flaws(struct server *s) {
    unsigned version = rpc_tls_version(s->tls);
    replog_error err;
    if (version == s->tls_checked) return;
    s->tls_checked = version;
    replog_status status = rpc_tls_check_own(s->tls, &err);
    const struct listeners *kafka = &s->options.kafka_advertised;
    for (size_t i = 0; i < kafka->n && !status; i++)
        status = rpc_tls_check_address(s->tls, kafka->items[i].address, &err);
    if (status == REPLOG_OK) return;
    log_event(&s->log, LOG_WARN, "certificate_unsuitable", log_text("cert", s->options.tls_cert),
              log_text("error", err.text));
}

static void check_expiry(struct server *s) {
    const struct rpc_tls_expiry first = rpc_tls_expiry(s->tls);
    uint64_t expires_s = (uint64_t)first.at_s, now_s = clock_wall_us() / 1000000;
    replica_set_certificate_expiry(s->replica, expires_s);
    int64_t left_s = (int64_t)(expires_s - now_s);
    uint64_t now_ms = clock_mono_ms();
    bool was_warned = s->expiry_warned_ms && now_ms - s->expiry_warned_ms < DAY_MS;
    if (!health_expires_soon(expires_s, now_s) || was_warned) return;
    s->expiry_warned_ms = now_ms;
    struct log_field cert = log_text("cert", s->options.tls_cert);
    if (left_s <= 0)
        log_event(&s->log, LOG_ERROR, "certificate_expired", cert,
                  log_u64("days_ago", (uint64_t)(-left_s / DAY_S)), log_text("name", first.name));
    else
        log_event(&s->log, LOG_WARN, "certificate_expires", cert,
                  log_u64("days_left", (uint64_t)(left_s / DAY_S)), log_text("name", first.name));
}

void certificates_check(struct server *s) {
    if (!s->tls) return;
    http_refresh(s);
    check_flaws(s);
    check_expiry(s);
}
