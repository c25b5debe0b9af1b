/* An administrator who grants and revokes rights, and clients that log in with passwords. The
 * rules: a revoked right ends within 5 s, an unchanged one is never refused, and no reply has a
 * key.
 *
 * Grant i is READ on the group "gI" for the user "uI". An odd one is revoked by the deletion of
 * its user, an even one by that of its ACL. Grant 0 is never revoked. */
#include <inttypes.h>
#include <stdio.h>

#include "access/acl.h"
#include "access/credential.h"
#include "base/check.h"
#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_node.h"

enum { GRANTS = 24, REVOCATION_US = 5000000, STAY_US = 9000000 };
#define PASSWORD "open sesame"

static struct grant {
    char principal[16], group[8];
    bool is_given;       /* both of its changes are acknowledged */
    bool is_contested;   /* its revocation has begun */
    uint64_t revoked_us; /* when that was acknowledged; 0: not yet */
} grants[GRANTS];
static size_t n_grants;
static struct credential credential = {MECHANISM_SHA_256, CREDENTIAL_LEAST_ITERATIONS,
                                       .salt_bytes = 4, .salt = "salt"};
static uint8_t salted[CREDENTIAL_HASH_BYTES];

static struct slice user_of(const struct grant *g) {
    return slice_of_text(g->principal + strlen(ACL_USER_PREFIX));
}

/* ---- The administrator */

static bool change_user(struct sim_kafka *k, const struct grant *g, bool deletes) {
    struct kafka_scram_deletion deletion = {user_of(g), credential.mechanism};
    struct kafka_scram_upsertion upsertion = {user_of(g),
                                              credential.mechanism,
                                              credential.iterations,
                                              {credential.salt, credential.salt_bytes},
                                              {salted, mechanism_hash_bytes(credential.mechanism)}};
    const struct kafka_alter_user_scram_credentials_reply *reply = sim_kafka_call(
        k, "AlterUserScramCredentials",
        &(struct kafka_alter_user_scram_credentials_request){.deletions = {&deletion, deletes},
                                                             .upsertions = {&upsertion, !deletes}});
    int64_t error = reply ? reply->results.items->error_code : KAFKA_TIMED_OUT;
    return !error || (deletes && error == KAFKA_RESOURCE_NOT_FOUND);
}

static bool create_acl(struct sim_kafka *k, const struct grant *g) {
    struct kafka_acl_creation acl = {ACL_GROUP,          slice_of_text(g->group),
                                     ACL_LITERAL,        slice_of_text(g->principal),
                                     slice_of_text("*"), ACL_READ,
                                     ACL_ALLOW};
    const struct kafka_create_acls_reply *reply =
        sim_kafka_call(k, "CreateAcls", &(struct kafka_create_acls_request){{&acl, 1}});
    return reply && !reply->results.items->error_code;
}

static bool delete_acl(struct sim_kafka *k, const struct grant *g) {
    struct kafka_acl_filter filter = {ACL_ANY, {0},     ACL_ANY, slice_of_text(g->principal),
                                      {0},     ACL_ANY, ACL_ANY};
    const struct kafka_delete_acls_reply *reply =
        sim_kafka_call(k, "DeleteAcls", &(struct kafka_delete_acls_request){{&filter, 1}});
    return reply && !reply->filter_results.items->error_code;
}

/* A change without a reply may take effect at any later time, so no rule applies to its grant. */
static void give(struct sim_kafka *k) {
    size_t i = n_grants == 0 || !grants[0].is_given ? 0 : n_grants;
    struct grant *g = &grants[i];
    (void)snprintf(g->principal, sizeof g->principal, ACL_USER_PREFIX "u%u", (unsigned)i);
    (void)snprintf(g->group, sizeof g->group, "g%u", (unsigned)i);
    g->is_given = change_user(k, g, false) && create_acl(k, g);
    n_grants = i + 1;
}

static void revoke(struct sim_kafka *k, struct grant *g) {
    g->is_contested = true;
    if ((g - grants) % 2 ? change_user(k, g, true) : delete_acl(k, g))
        g->revoked_us = k->t->sim->now_us;
}

static void administer(struct sim_tenant *t) {
    struct grant *last = n_grants > 1 ? &grants[n_grants - 1] : NULL;
    struct sim_kafka k;
    sim_kafka_init(&k, t, SIM_ADMIN);
    if (last && last->is_given && !last->revoked_us)
        revoke(&k, last);
    else if (n_grants < GRANTS)
        give(&k);
    (void)sim_kafka_call(&k, "DescribeUserScramCredentials",
                         &(struct kafka_describe_user_scram_credentials_request){0});
    sim_kafka_free(&k);
}

/* ---- The users */

enum verdict { NO_REPLY, PERMITTED, REFUSED };

static enum verdict log_in(struct sim_kafka *k, const struct grant *g) {
    char text[64];
    int n = snprintf(text, sizeof text, "%c%s%c" PASSWORD, 0, (const char *)user_of(g).data, 0);
    if (!sim_kafka_call(k, "SaslHandshake",
                        &(struct kafka_sasl_handshake_request){slice_of_text("PLAIN")}))
        return NO_REPLY;
    sim_kafka_send(k, "SaslAuthenticate",
                   &(struct kafka_sasl_authenticate_request){{(uint8_t *)text, (size_t)n}});
    const struct kafka_sasl_authenticate_reply *reply =
        sim_kafka_receive(k, "SaslAuthenticate", 4000);
    return !reply ? NO_REPLY : reply->error_code ? REFUSED : PERMITTED;
}

/* A member answers this request without the others. */
static enum verdict probe(struct sim_kafka *k, const char *group) {
    sim_kafka_send(k, "Heartbeat",
                   &(struct kafka_heartbeat_request){.group_id = slice_of_text(group)});
    const struct kafka_heartbeat_reply *reply = sim_kafka_receive(k, "Heartbeat", 4000);
    if (!reply) return NO_REPLY;
    return reply->error_code == KAFKA_GROUP_AUTHORIZATION_FAILED ? REFUSED : PERMITTED;
}

/* A slow clock extends the time for which its member trusts a confirmation. */
static void check_revoked(struct sim_kafka *k, const struct grant *g, uint64_t sent_us) {
    struct sim *sim = k->t->sim;
    uint64_t most_us = REVOCATION_US + sim_member_drift_us(sim_member(sim, k->member));
    if (g->revoked_us && sent_us > g->revoked_us + most_us && !sim_has_lost(sim))
        sim_fail(sim, "[users] member %" PRIu64 " serves %s, %" PRIu64 " ms after its revocation",
                 k->member, g->principal, (sent_us - g->revoked_us) / 1000);
}

static void check_refusal(struct sim_kafka *k, const struct grant *g, const char *what) {
    if (!g->is_contested && !sim_has_lost(k->t->sim))
        sim_fail(k->t->sim, "[users] member %" PRIu64 " refuses the %s of %s, who has the right",
                 k->member, what, g->principal);
}

/* Logs in at any member, and stays for longer than a revocation may take. */
static void visit(struct sim_tenant *t) {
    size_t i = n_grants && !sim_tenant_one_in(t, 4) ? n_grants - 1 : 0;
    const struct grant *g = &grants[i];
    uint64_t until_us = t->sim->now_us + (i ? STAY_US : sim_tenant_pick(t, 0, STAY_US));
    struct sim_kafka k;
    if (!g->is_given) return;
    sim_kafka_init(&k, t, NULL);
    enum verdict verdict = log_in(&k, g);
    if (verdict == REFUSED) check_refusal(&k, g, "login");
    if (verdict == PERMITTED && probe(&k, "other") == PERMITTED)
        sim_fail(t->sim, "[users] %s may use a group without an ACL", g->principal);
    while (verdict == PERMITTED && k.conn && t->sim->now_us < until_us &&
           sim_client_goes_on(t->client)) {
        uint64_t sent_us = t->sim->now_us;
        verdict = probe(&k, g->group);
        t->sim->counters.client_checks += verdict != NO_REPLY;
        if (verdict == PERMITTED) check_revoked(&k, g, sent_us);
        if (verdict == REFUSED) check_refusal(&k, g, "request");
        sim_thread_sleep(sim_tenant_pick(t, 1000, 600000));
    }
    sim_kafka_free(&k);
}

void sim_kafka_start_users(struct sim_client *c) {
    memset(grants, 0, sizeof grants);
    n_grants = 0;
    CHECK(credential_salt(&credential, slice_of_text(PASSWORD), salted));
    CHECK(credential_derive(&credential, salted));
    c->sim->secret_keys[0] = credential.stored_key;
    c->sim->secret_keys[1] = credential.server_key;
    sim_tenant_start(c, administer, 1500000);
    for (int i = 0; i < 6; i++) sim_tenant_start(c, visit, 300000);
}
