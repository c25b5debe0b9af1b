/* Tests the users and ACLs of a member that lags, but keeps its Kafka port open. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "access/acl.h"
#include "replica_world.h"
#include "sim_kafka.h"

static struct world *w;
static struct sim_tenant tenant;
static struct sim_kafka admin, client;
static uint64_t follower;

struct call {
    struct sim_kafka *k;
    const char *api;
    const void *request, *reply;
};

static void call_main(void *arg) {
    struct call *c = arg;
    if (!sim_kafka_connect(c->k)) return;
    sim_kafka_send(c->k, c->api, c->request);
    c->reply = sim_kafka_receive(c->k, c->api, 10000);
}

/* Returns the reply, or NULL if the connection has ended. */
static const void *call(struct sim_kafka *k, const char *api, const void *request) {
    static struct sim_process process = {.who = SIM_WHO_CLIENT};
    struct call c = {k, api, request, NULL};
    sim_thread_start(&process, call_main, &c);
    while (process.n_threads) world_run(w, 10);
    return c.reply;
}

/* The client has a certificate with the name "kafka", and no role. */
static void admit_to_group(const char *group) {
    struct kafka_acl_creation acl = {ACL_GROUP,          slice_of_text(group),
                                     ACL_LITERAL,        slice_of_text("User:kafka"),
                                     slice_of_text("*"), ACL_READ,
                                     ACL_ALLOW};
    const struct kafka_create_acls_reply *reply =
        call(&admin, "CreateAcls", &(struct kafka_create_acls_request){{&acl, 1}});
    assert_true(reply && !reply->results.items->error_code && world_settle(w, 5000));
}

static int start_with_acl(void **state) {
    (void)state;
    w = world_new(3, 1);
    w->sim->has_kafka = w->sim->has_users = w->sim->unchecked = true;
    w->options->election_ms = 15000; /* for so long, a silent leader leaves the port open */
    tenant = (struct sim_tenant){.sim = w->sim, .caller.who = SIM_WHO_CLIENT};
    sim_kafka_init(&admin, &tenant, SIM_ADMIN);
    sim_kafka_init(&client, &tenant, "other\n");
    world_start_all(w);
    admin.member = world_leader(w, 90000);
    client.member = follower = admin.member % 3 + 1;
    assert_true(world_settle(w, 5000));
    admit_to_group("g");
    return 0;
}

static int finish(void **state) {
    (void)state;
    sim_kafka_free(&admin);
    sim_kafka_free(&client);
    world_free(w);
    return 0;
}

/* The follower does not learn of the revocation, because nothing reaches it. */
static void revoke_without_follower(void) {
    struct kafka_acl_filter all = {ACL_ANY, {0}, ACL_ANY, {0}, {0}, ACL_ANY, ACL_ANY};
    world_mute(w, admin.member, follower, true);
    const struct kafka_delete_acls_reply *reply =
        call(&admin, "DeleteAcls", &(struct kafka_delete_acls_request){{&all, 1}});
    assert_true(reply && reply->filter_results.items->matching_acls.n == 1);
}

static bool is_permitted(void) {
    const struct kafka_heartbeat_reply *reply = call(
        &client, "Heartbeat", &(struct kafka_heartbeat_request){.group_id = slice_of_text("g")});
    return reply && reply->error_code != KAFKA_GROUP_AUTHORIZATION_FAILED;
}

static void a_member_that_lags_ends_a_revoked_right_in_time(void **state) {
    (void)state;
    assert_true(is_permitted());
    revoke_without_follower();
    world_run(w, 1000);
    assert_true(is_permitted());
    world_run(w, 4000);
    assert_false(is_permitted());
}

static void a_member_that_lags_refuses_no_password(void **state) {
    (void)state;
    assert_non_null(call(&client, "SaslHandshake",
                         &(struct kafka_sasl_handshake_request){slice_of_text("PLAIN")}));
    revoke_without_follower();
    assert_null(
        call(&client, "SaslAuthenticate",
             &(struct kafka_sasl_authenticate_request){{(const uint8_t *)"\0new\0user", 9}}));
}

static void a_member_has_no_rights_until_its_store_is_filled(void **state) {
    struct sim_member *m = sim_member(w->sim, follower);
    const struct rights *rights = NULL;
    (void)state;
    world_fill(w, 20, 100);
    uint64_t token = world_ask(w, admin.member, CORE_EV_TRUNCATE, 20, false);
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    world_run(w, 2000);
    admit_to_group("still in the log");
    world_crash(w, follower);
    sim_disk_wipe(&m->disk, false, true);
    sim_member_damaged(m, SIM_STORE_WIPED);
    world_start(w, follower);
    for (unsigned ms = 0; ms < 30000 && !rights; ms++) {
        world_run(w, 1);
        rights = m->running ? replica_rights(m->replica) : NULL;
    }
    assert_int_equal(rights_count(rights), 2);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_member_has_no_rights_until_its_store_is_filled,
                                        start_with_acl, finish),
        cmocka_unit_test_setup_teardown(a_member_that_lags_ends_a_revoked_right_in_time,
                                        start_with_acl, finish),
        cmocka_unit_test_setup_teardown(a_member_that_lags_refuses_no_password, start_with_acl,
                                        finish)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
