/* Tests the roles of all methods, the decisions about calls, and the access file. The functions of
 * rpc.h about the other side are replaced by those at the beginning of this file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "health.pb-c.h"
#include "peer.pb-c.h"
#include "reflection.pb-c.h"
#include "reflection_v1alpha.pb-c.h"
#include "replog.pb-c.h"
#include "server/call/access.h"
#include "server/call/limits.h"

/* "secret" and its SHA-256 */
#define TOKEN "Bearer secret"
#define HASH  "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b"

static char file_path[] = "/tmp/test_server_access_XXXXXX";
static struct access_rules rules;
static replog_error err;
static char last_line[1024];

/* ---- Calls */

struct rpc_call {
    const struct rpc_identity *identity;
    const char *authorization, *forwarded, *caller, *role;
};
const struct rpc_identity *rpc_call_identity(const struct rpc_call *call) {
    return call->identity;
}
const char *rpc_call_metadata(const struct rpc_call *call, const char *name) {
    if (strcmp(name, "authorization") == 0) return call->authorization;
    if (strcmp(name, "replog-forwarded") == 0) return call->forwarded;
    if (strcmp(name, "replog-role") == 0) return call->role;
    return strcmp(name, "replog-caller") == 0 ? call->caller : NULL;
}
const char *rpc_call_peer(const struct rpc_call *call) {
    (void)call;
    return "10.0.0.9:555";
}

static const struct rpc_identity reader = {"dashboard", "Berlin\nread\n"},
                                 appender = {"billing", "append\n"}, admin = {"ann", "admin\n"},
                                 member = {"10.0.0.1", "member\n"}, stranger = {"eve", "readers\n"};

static void on_log(enum log_level level, const char *text) {
    (void)level;
    (void)snprintf(last_line, sizeof last_line, "%s", text);
}

/* ---- Helpers */

static void write_file(const char *text) {
    FILE *f = fopen(file_path, "w");
    assert_non_null(f);
    assert_int_equal(fwrite(text, 1, strlen(text), f), strlen(text));
    assert_int_equal(fclose(f), 0);
}

static void read_rules(const char *text) {
    write_file(text);
    if (access_rules_read(file_path, &rules, &err) != REPLOG_OK) fail_msg("%s", err.text);
}

static struct rpc_permission decide(struct access_request request) {
    struct rpc_permission permission = {0};
    access_decide(&rules, &request, &permission);
    return permission;
}

static void assert_decided(struct access_request request, replog_status status, const char *text) {
    struct rpc_permission p = decide(request);
    assert_int_equal(p.status, status);
    assert_string_equal(p.text, text);
}
#define LOG_CALL(method) .path = "/replog.v1.Log/" method

/* ---- Roles of methods */

static size_t find_all(const ProtobufCServiceDescriptor *service) {
    for (unsigned i = 0; i < service->n_methods; i++) {
        char path[160];
        (void)snprintf(path, sizeof path, "/%s/%s", service->name, service->methods[i].name);
        if (!role_of_method(path)) fail_msg("server/call/roles.c has no role for %s", path);
    }
    return service->n_methods;
}

static void every_method_has_a_role(void **state) {
    (void)state;
    size_t n_entries, n_methods = 0;
    n_methods += find_all(&replog__v1__log__descriptor);
    n_methods += find_all(&replog__v1__admin__descriptor);
    n_methods += find_all(&replog__v1__peer__descriptor);
    n_methods += find_all(&grpc__health__v1__health__descriptor);
    n_methods += find_all(&grpc__reflection__v1__server_reflection__descriptor);
    n_methods += find_all(&grpc__reflection__v1alpha__server_reflection__descriptor);
    const struct method_role *table = role_table(&n_entries);
    for (size_t i = 0; i < n_entries; i++) {
        assert_ptr_equal(role_of_method(table[i].path), &table[i]); /* no entry stands twice */
        if (strncmp(table[i].path, "/replog.v1.Peer/", 16) == 0)
            assert_int_equal(table[i].role, ROLE_MEMBER);
        if (strncmp(table[i].path, "/replog.v1.Admin/", 17) == 0)
            assert_int_equal(table[i].role, ROLE_ADMIN);
    }
    assert_int_equal(n_entries, n_methods); /* otherwise an entry has no method */
}

/* ---- Decisions */

static void roles_include_lower_ones(void **state) {
    (void)state;
    const struct rpc_identity *callers[] = {&stranger, &reader, &appender, &admin, &member};
    size_t n;
    const struct method_role *table = role_table(&n);
    for (size_t i = 0; i < n; i++) {
        for (int role = ROLE_NONE; role <= ROLE_MEMBER; role++) {
            struct rpc_permission p =
                decide((struct access_request){.path = table[i].path, .identity = callers[role]});
            bool is_permitted = role >= (int)table[i].role;
            assert_int_equal(p.status, is_permitted ? REPLOG_OK : REPLOG_PERMISSION_DENIED);
            assert_int_equal(p.is_public, table[i].role == ROLE_NONE);
            assert_int_equal(p.max_message_bytes != 0, table[i].role <= ROLE_READ);
            if (!p.is_public) assert_int_equal(p.is_privileged, role >= ROLE_ADMIN);
        }
    }
}

static void refusals_name_the_missing_role(void **state) {
    (void)state;
    assert_decided((struct access_request){LOG_CALL("Truncate"), .identity = &appender},
                   REPLOG_PERMISSION_DENIED,
                   "Truncate needs the role admin; \"billing\" has append");
    assert_decided((struct access_request){LOG_CALL("Status"), .identity = &stranger},
                   REPLOG_PERMISSION_DENIED, "Status needs the role read; \"eve\" has no role");
    assert_decided((struct access_request){LOG_CALL("Status")}, REPLOG_UNAUTHENTICATED,
                   "this member needs a client certificate or a token");
    assert_decided((struct access_request){LOG_CALL("Erase"), .identity = &member},
                   REPLOG_UNIMPLEMENTED, "no method /replog.v1.Log/Erase");
    assert_decided((struct access_request){LOG_CALL("Erase")}, REPLOG_UNAUTHENTICATED,
                   "this member needs a client certificate or a token");
    struct rpc_identity long_name = {.units = "read\n"};
    memset(long_name.name, 'x', sizeof long_name.name - 1);
    struct rpc_permission p =
        decide((struct access_request){LOG_CALL("DeleteConsumer"), .identity = &long_name});
    assert_non_null(strstr(p.text, "xx\" has read"));
}

static void only_members_forward(void **state) {
    (void)state;
    static const char text[] = "forwarded calls need the role member; \"ann\" has admin";
    assert_decided(
        (struct access_request){LOG_CALL("Append"), .identity = &admin, .forwarded_by = "1"},
        REPLOG_PERMISSION_DENIED, text);
    assert_decided(
        (struct access_request){LOG_CALL("Append"), .identity = &admin, .forwarded_caller = "x"},
        REPLOG_PERMISSION_DENIED, text);
    assert_decided((struct access_request){LOG_CALL("Append"), .identity = &member,
                                           .forwarded_by = "1", .forwarded_caller = "x"},
                   REPLOG_OK, "");
}

static void callers_without_credentials_may_be_trusted(void **state) {
    (void)state;
    struct access_request request = {
        .path = "/replog.v1.Peer/Exchange", .forwarded_by = "1", .trusts_anonymous = true};
    assert_decided(request, REPLOG_OK, "");
    assert_false(decide(request).is_privileged);
    request.identity = &reader; /* credentials count even if anonymous callers are trusted */
    assert_int_equal(decide(request).status, REPLOG_PERMISSION_DENIED);
    request.authorization = "Bearer x";
    assert_int_equal(decide(request).status, REPLOG_UNAUTHENTICATED);
}

static void the_file_replaces_roles(void **state) {
    (void)state;
    read_rules("; comment\n[certificates]\nbilling = read\n10.0.0.1 = none\neve=admin ; new\n"
               "[tokens]\nbilling = append " HASH "\n");
    assert_int_equal(rules.n, 4);
    assert_decided((struct access_request){LOG_CALL("Append"), .identity = &appender},
                   REPLOG_PERMISSION_DENIED, "Append needs the role append; \"billing\" has read");
    assert_int_equal(
        decide((struct access_request){LOG_CALL("Status"), .identity = &member}).status,
        REPLOG_PERMISSION_DENIED);
    assert_decided((struct access_request){LOG_CALL("Truncate"), .identity = &stranger}, REPLOG_OK,
                   "");
    /* The token decides, not the certificate. */
    struct access_request request = {LOG_CALL("Truncate"), .identity = &admin,
                                     .authorization = TOKEN};
    assert_decided(request, REPLOG_PERMISSION_DENIED,
                   "Truncate needs the role admin; \"token:billing\" has append");
    request.path = "/replog.v1.Log/Append";
    assert_decided(request, REPLOG_OK, "");
    request.authorization = TOKEN "s";
    assert_decided(request, REPLOG_UNAUTHENTICATED,
                   "the token is unknown: add its SHA-256 to the access file of this member");
    request.authorization = "Basic eDp5";
    assert_decided(request, REPLOG_UNAUTHENTICATED,
                   "the header authorization is not of the form \"Bearer TOKEN\"");
}

/* ---- The file */

static void file_errors_name_the_line(void **state) {
    (void)state;
    const struct {
        const char *text, *words;
    } cases[] = {
        {"[certs]\na = read\n", ":2: \"a\" is in section [certs]; only"},
        {"a = read\n", ":1: \"a\" is in section []"},
        {"[certificates]\na\n", ":2: neither"},
        {"[certificates]\na = reads\n",
         ":2: \"reads\" must be one of none, read, append and admin"},
        {"[certificates]\na =\n", ":2: \"\" must be one of"},
        {"[certificates]\na = member\n", ":2: \"member\" must be one of"},
        {"[tokens]\na = member " HASH "\n", ":2: \"member\" must be one of"},
        {"[certificates]\na = read x\n", ":2: \"x\" after the role"},
        {"[certificates]\n = read\n", ":2: a name must have 1 to 127 characters"},
        {"[certificates]\na = read\nb = read\na = admin\n", ":4: \"a\" has two rules"},
        {"[certificates]\na = read\n  b = read\n", ":3: \"a\" has two rules, or this line begins"},
        {"[tokens]\na = read\n", ":2: token \"a\" needs ROLE and the SHA-256"},
        {"[tokens]\na = read " HASH "0\n", ":2: token \"a\" needs"},
        {"[tokens]\na = read 2bb80d\n", ":2: token \"a\" needs"},
        {"[tokens]\na = read x" HASH "\n", ":2: token \"a\" needs"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        write_file(cases[i].text);
        assert_int_equal(access_rules_read(file_path, &rules, &err), REPLOG_INVALID_ARGUMENT);
        if (!strstr(err.text, cases[i].words))
            fail_msg("\"%s\" does not contain \"%s\"", err.text, cases[i].words);
    }
    assert_int_equal(access_rules_read("/nowhere/at/all", &rules, &err), REPLOG_NOT_FOUND);
}

static void the_number_of_rules_is_limited(void **state) {
    (void)state;
    char text[32 * (ACCESS_MAX_RULES + 2)] = "[certificates]\n";
    size_t n = strlen(text);
    for (int i = 0; i < ACCESS_MAX_RULES; i++)
        n += (size_t)snprintf(text + n, sizeof text - n, "client%d = read\n", i);
    read_rules(text);
    assert_int_equal(rules.n, ACCESS_MAX_RULES);
    (void)snprintf(text + n, sizeof text - n, "more = read\n");
    write_file(text);
    assert_int_equal(access_rules_read(file_path, &rules, &err), REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, ":514: more than 512 rules"));
}

static void the_example_is_valid(void **state) {
    (void)state;
    char text[8192], *at = text;
    FILE *f = fopen(TEST_DATA_DIR "/../../../deploy/access.conf.example", "r");
    assert_non_null(f);
    text[fread(text, 1, sizeof text - 1, f)] = '\0';
    assert_int_equal(fclose(f), 0);
    read_rules(text);
    assert_int_equal(rules.n, 0);
    /* Uncomments the example lines. */
    while ((at = strstr(at, "\n; ")) != NULL) {
        at++;
        size_t name_bytes = strcspn(at + 2, " \n");
        bool is_rule = strncmp(at + 2 + name_bytes, " = ", 3) == 0;
        if (is_rule && strncmp(at, "; NAME", 6) != 0) memmove(at, at + 2, strlen(at + 2) + 1);
    }
    read_rules(text);
    assert_int_equal(rules.n, 3);
}

/* ---- On a member */

static struct rpc_permission permit(struct server *s, struct rpc_call call, const char *path) {
    struct rpc_permission permission = {0};
    access_permit(s, &call, path, &permission);
    return permission;
}

static void a_changed_file_is_read_again(void **state) {
    (void)state;
    static struct server s;
    const struct rpc_call call = {.identity = &appender};
    static const char append[] = "/replog.v1.Log/Append";
    (void)snprintf(s.options.access, sizeof s.options.access, "%s", file_path);
    write_file("[certificates]\nbilling = reader\n");
    assert_int_equal(access_start(&s, &err), REPLOG_INVALID_ARGUMENT);
    write_file("[certificates]\nbilling = read\n");
    assert_int_equal(access_start(&s, &err), REPLOG_OK);
    assert_int_equal(permit(&s, call, append).status, REPLOG_PERMISSION_DENIED);
    assert_string_equal(last_line,
                        "call_denied address=10.0.0.9:555 error=\"Append needs the role append; "
                        "\\\"billing\\\" has read\"");
    write_file("[certificates]\nbilling = append\n");
    access_reload(&s, false);
    assert_non_null(strstr(last_line, "access_rules_read"));
    assert_int_equal(permit(&s, call, append).status, REPLOG_OK);

    write_file("[certificates]\nbilling = everybody\n");
    access_reload(&s, false);
    assert_non_null(strstr(last_line, "access_file_invalid"));
    assert_int_equal(permit(&s, call, append).status, REPLOG_OK); /* the old rules */
    assert_int_equal(unlink(file_path), 0);
    access_reload(&s, false);
    assert_int_equal(permit(&s, call, append).status, REPLOG_OK);
    write_file("");
    last_line[0] = '\0';
    access_reload(&s, false);
    assert_non_null(strstr(last_line, "rules=0"));
    last_line[0] = '\0';
    access_reload(&s, false); /* has not changed */
    assert_string_equal(last_line, "");

    assert_int_equal(permit(&s, (struct rpc_call){0}, append).status, REPLOG_UNAUTHENTICATED);
    s.options.insecure = true;
    access_reload(&s, false);
    assert_int_equal(permit(&s, (struct rpc_call){0}, append).status, REPLOG_OK);
    access_free(&s);
}

static void administrative_calls_are_logged(void **state) {
    (void)state;
    static struct server s;
    static const char truncate[] = "/replog.v1.Log/Truncate";
    assert_true(access_is_administrative(truncate));
    assert_false(access_is_administrative("/replog.v1.Log/Append"));
    access_log_call(&s, &(struct rpc_call){0}, truncate); /* without TLS */
    assert_string_equal(last_line, "admin_call method=Truncate caller=anonymous "
                                   "address=10.0.0.9:555 forwarded_by=\"\"");
    assert_int_equal(access_start(&s, &err), REPLOG_OK);
    const struct rpc_identity umlaut = {" J\xc3\xb6rg B\n", "admin\n"};
    access_log_call(&s, &(struct rpc_call){.identity = &umlaut}, truncate);
    assert_non_null(strstr(last_line, " caller=\"?J??rg B?\" "));
    access_log_call(&s, &(struct rpc_call){&member, NULL, "3", "ann", "admin"}, truncate);
    assert_non_null(strstr(last_line, " caller=ann address=10.0.0.9:555 forwarded_by=3"));
    access_free(&s);
}

static void readers_own_consumers_with_their_name(void **state) {
    (void)state;
    static struct server s;
    const struct rpc_call read = {.identity = &reader}, append = {.identity = &appender},
                          forwarded = {&member, NULL, "3", "dashboard", "read"},
                          no_role = {&member, NULL, "3", "dashboard", NULL};
    assert_true(access_owns(&s, &read, "mailer")); /* without TLS */
    assert_int_equal(access_start(&s, &err), REPLOG_OK);
    assert_true(access_owns(&s, &append, "mailer"));
    const struct rpc_call *const readers[] = {&read, &forwarded, &no_role};
    for (size_t i = 0; i < 3; i++) {
        assert_false(access_owns(&s, readers[i], "mailer"));
        assert_false(access_owns(&s, readers[i], "dashboards"));
        assert_true(access_owns(&s, readers[i], "dashboard"));
        assert_true(access_owns(&s, readers[i], "dashboard/2"));
    }
    access_free(&s);
}

/* Otherwise callers without credentials, who may ask for the health, could take all places that are
 * reserved for members. */
static void only_calls_of_the_log_are_forwarded(void **state) {
    (void)state;
    const struct rpc_call forwarded = {.forwarded = "1"}, direct = {0};
    assert_true(limits_is_privileged(&forwarded, "/replog.v1.Log/Append"));
    assert_false(limits_is_privileged(&direct, "/replog.v1.Log/Append"));
    assert_true(limits_is_privileged(&direct, "/replog.v1.Peer/Exchange"));
    assert_false(limits_is_privileged(&forwarded, "/grpc.health.v1.Health/Watch"));
}

static int make_file(void **state) {
    (void)state;
    log_set_hook(on_log);
    int fd = mkstemp(file_path);
    return fd < 0 ? -1 : close(fd);
}
static int remove_file(void **state) {
    (void)state;
    log_set_hook(NULL);
    return unlink(file_path);
}
static int no_rules(void **state) {
    (void)state;
    rules.n = 0;
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(every_method_has_a_role, no_rules),
        cmocka_unit_test_setup(roles_include_lower_ones, no_rules),
        cmocka_unit_test_setup(refusals_name_the_missing_role, no_rules),
        cmocka_unit_test_setup(only_members_forward, no_rules),
        cmocka_unit_test_setup(callers_without_credentials_may_be_trusted, no_rules),
        cmocka_unit_test_setup(the_file_replaces_roles, no_rules),
        cmocka_unit_test_setup(file_errors_name_the_line, no_rules),
        cmocka_unit_test_setup(the_number_of_rules_is_limited, no_rules),
        cmocka_unit_test_setup(the_example_is_valid, no_rules),
        cmocka_unit_test_setup(a_changed_file_is_read_again, no_rules),
        cmocka_unit_test_setup(administrative_calls_are_logged, no_rules),
        cmocka_unit_test_setup(readers_own_consumers_with_their_name, no_rules),
        cmocka_unit_test_setup(only_calls_of_the_log_are_forwarded, no_rules),
    };
    return cmocka_run_group_tests(tests, make_file, remove_file);
}
