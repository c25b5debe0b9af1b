/* Tests the table of methods against the protobuf descriptors, and the access that follows from its
 * rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "health.pb-c.h"
#include "peer.pb-c.h"
#include "reflection.pb-c.h"
#include "reflection_v1alpha.pb-c.h"
#include "replog.pb-c.h"
#include "server/rules/access_rules.h"
#include "server/call/limits.h"
#include "server/methods/table.h"

#define LOG_METHOD(name) methods_find("/replog.v1.Log/" name)

static size_t find_all(const ProtobufCServiceDescriptor *service) {
    for (unsigned i = 0; i < service->n_methods; i++) {
        char path[160];
        (void)snprintf(path, sizeof path, "/%s/%s", service->name, service->methods[i].name);
        if (!methods_find(path)) fail_msg("server/methods/table.c has no row for %s", path);
    }
    return service->n_methods;
}

/* Admin.Kafka checks the grants for each topic and group, and its requests may be large. */
static bool is_for_topics(const struct method *m) {
    return strcmp(m->path, "/replog.v1.Admin/Kafka") == 0;
}

static void every_method_has_a_row(void **state) {
    (void)state;
    size_t n_entries, n_methods = 0;
    n_methods += find_all(&replog__v1__log__descriptor);
    n_methods += find_all(&replog__v1__logs__descriptor);
    n_methods += find_all(&replog__v1__admin__descriptor);
    n_methods += find_all(&replog__v1__peer__descriptor);
    n_methods += find_all(&grpc__health__v1__health__descriptor);
    n_methods += find_all(&grpc__reflection__v1__server_reflection__descriptor);
    n_methods += find_all(&grpc__reflection__v1alpha__server_reflection__descriptor);
    const struct method *table = methods_all(&n_entries);
    for (size_t i = 0; i < n_entries; i++) {
        assert_ptr_equal(methods_find(table[i].path), &table[i]); /* no entry stands twice */
        if (strncmp(table[i].path, "/replog.v1.Peer/", 16) == 0)
            assert_int_equal(table[i].role, ROLE_MEMBER);
        if (strcmp(table[i].path, "/replog.v1.Admin/ListCallers") == 0) /* limits its own reply */
            assert_int_equal(table[i].role, ROLE_LOGS);
        else if (strncmp(table[i].path, "/replog.v1.Admin/", 17) == 0)
            assert_int_equal(table[i].role, is_for_topics(&table[i]) ? ROLE_LOGS : ROLE_ADMIN);
    }
    assert_int_equal(n_entries, n_methods); /* otherwise an entry has no method */
}

static void flags_fit_together(void **state) {
    (void)state;
    size_t n;
    const struct method *table = methods_all(&n);
    for (const struct method *m = table; m < table + n; m++) {
        bool is_for_clients = strncmp(m->path, "/replog.v1.", 11) == 0 && m->role != ROLE_MEMBER;
        assert_int_equal(m->handlers != NULL, is_for_clients);
        bool is_of_logs = m->flags & METHOD_OF_LOGS;
        if (m->role >= ROLE_ADMIN && !is_of_logs) assert_true(m->flags & METHOD_PRIVILEGED);
        assert_int_equal(is_of_logs, strncmp(m->path, "/replog.v1.Logs/", 16) == 0);
        assert_int_equal(!(m->flags & METHOD_OF_SESSIONS), !strstr(m->path, "Session"));
        if (m->flags & METHOD_LEADER) /* forwarding expects one reply to each request */
            assert_int_equal(!(m->flags & METHOD_STREAM_IN), !(m->flags & METHOD_STREAM_OUT));
        else
            assert_true(m->is_repeatable == NULL);
    }
}

static void changes_need_more_than_the_role_read(void **state) {
    (void)state;
    assert_int_equal(LOG_METHOD("Status")->role, ROLE_LOGS);
    assert_int_equal(LOG_METHOD("Append")->role, ROLE_APPEND);
    assert_int_equal(LOG_METHOD("DeleteConsumer")->role, ROLE_APPEND);
    assert_int_equal(LOG_METHOD("Truncate")->role, ROLE_ADMIN);
    assert_null(LOG_METHOD("Erase"));
}

static void roles_include_lower_ones(void **state) {
    (void)state;
    static const struct access_rules rules;
    static const struct rpc_identity callers[] = {{"eve", "readers\n", "", "", ""},
                                                  {"shop", "logs\n", "", "", ""},
                                                  {"dashboard", "Berlin\nread\n", "", "", ""},
                                                  {"billing", "append\n", "", "", ""},
                                                  {"ann", "admin\n", "", "", ""},
                                                  {"10.0.0.1", "member\n", "", "", ""}};
    size_t n;
    const struct method *table = methods_all(&n);
    for (size_t i = 0; i < n; i++) {
        for (int role = ROLE_NONE; role <= ROLE_MEMBER; role++) {
            const struct access_request request = {
                .path = table[i].path, .method = &table[i], .identity = &callers[role]};
            struct rpc_permission p = {0};
            access_decide(&rules, &request, &p);
            bool is_permitted = role >= (int)table[i].role;
            /* access_check refuses these, once the request has named its log. */
            bool is_deferred =
                !is_permitted && role != ROLE_NONE &&
                (table[i].flags & (METHOD_OF_LOGS | METHOD_APPENDS)) == METHOD_OF_LOGS;
            assert_true(!is_deferred ||
                        (table[i].handlers && !(table[i].flags & METHOD_STREAM_IN)));
            assert_int_equal(p.status,
                             is_permitted || is_deferred ? REPLOG_OK : REPLOG_PERMISSION_DENIED);
            assert_int_equal(p.is_public, table[i].role == ROLE_NONE);
            bool is_small = table[i].role <= ROLE_READ && !strstr(table[i].path, "/GetMany") &&
                            !is_for_topics(&table[i]);
            assert_int_equal(p.max_message_bytes != 0, is_deferred || is_small);
            if (!p.is_public) assert_int_equal(p.is_privileged, role >= ROLE_ADMIN);
        }
    }
}

/* Otherwise callers without credentials, who may ask for the health, could take all places that are
 * reserved for members. */
static void only_calls_of_the_log_are_forwarded(void **state) {
    (void)state;
    assert_true(limits_is_privileged(LOG_METHOD("Append"), true));
    assert_false(limits_is_privileged(LOG_METHOD("Append"), false));
    assert_true(limits_is_privileged(methods_find("/replog.v1.Peer/Exchange"), false));
    assert_false(limits_is_privileged(methods_find("/grpc.health.v1.Health/Watch"), true));
    assert_false(limits_is_privileged(NULL, true));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_method_has_a_row),
        cmocka_unit_test(flags_fit_together),
        cmocka_unit_test(changes_need_more_than_the_role_read),
        cmocka_unit_test(roles_include_lower_ones),
        cmocka_unit_test(only_calls_of_the_log_are_forwarded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
