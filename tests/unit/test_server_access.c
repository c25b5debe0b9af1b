/* Tests the decisions about calls, and the access file. The functions of rpc.h about the other side
 * are replaced by those at the beginning of this file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "server/call/access.h"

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

static const struct rpc_identity reader = {"dashboard", "Berlin\nread\n", ""},
                                 appender = {"billing", "append\n", ""},
                                 admin = {"ann", "admin\n", ""},
                                 member = {"10.0.0.1", "member\n", ""},
                                 stranger = {"eve", "readers\n", ""};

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

/* The real table would link the real rpc.h. test_server_methods.c tests that table. */
static const struct method *method_of(const char *path) {
    static const struct method methods[] = {
        {.path = "/replog.v1.Log/Status", .role = ROLE_READ},
        {.path = "/replog.v1.Log/Append", .role = ROLE_APPEND},
        {.path = "/replog.v1.Log/DeleteConsumer", .role = ROLE_APPEND},
        {.path = "/replog.v1.Log/Truncate", .role = ROLE_ADMIN},
        {.path = "/replog.v1.Peer/Exchange", .role = ROLE_MEMBER}};
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++)
        if (strcmp(methods[i].path, path) == 0) return &methods[i];
    return NULL;
}

static struct rpc_permission decide(struct access_request request) {
    struct rpc_permission permission = {0};
    request.method = method_of(request.path);
    access_decide(&rules, &request, &permission);
    return permission;
}

static void assert_decided(struct access_request request, replog_status status, const char *text) {
    struct rpc_permission p = decide(request);
    assert_int_equal(p.status, status);
    assert_string_equal(p.text, text);
}
#define LOG_CALL(method) .path = "/replog.v1.Log/" method

/* ---- Decisions */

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
        {"[tokens]\na = member " HASH "\n", ":2: \"member\" must be one of"},
        {"[certificates]\na = read x\n", ":2: \"x\" after the role"},
        {"[certificates]\n = read\n", ":2: a name must have 1 to 127 characters"},
        {"[certificates]\na = read\nb = read\na = admin\n", ":4: \"a\" has two rules"},
        {"[certificates]\na = read\n# c\n  admin\n", ":4: neither"},
        {"[certificates] a = none\n", ":1: name = value needs a line of its own"},
        {"[certificates]\ncerts/client.crt = none\n", ":2: certs/client.crt is the name of a file"},
        {"[certificates]\n; old\ra = admin\n", ":3: a CR without LF precedes this rule"},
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

static enum role role_after(const char *lines, const char *name, const char *units) {
    char text[300];
    struct rpc_identity identity = {.serial = "serial:0A"};
    struct access_caller caller;
    (void)snprintf(text, sizeof text, "[Certificates]\n%s", lines);
    (void)snprintf(identity.name, sizeof identity.name, "%s", name);
    (void)snprintf(identity.units, sizeof identity.units, "%s\n", units);
    read_rules(text);
    assert_int_equal(
        access_identify(&rules, &(struct access_request){.identity = &identity}, &caller, &err),
        REPLOG_OK);
    return caller.role;
}

static void similar_names_block_but_give_no_role(void **state) {
    (void)state;
    static const char *const names[] = {
        "Laptop",        "\"laptop\"",         "'laptop'",     "laptop.crt",  "certs/LAPTOP.pem",
        "\"CN=laptop\"", "\u201claptop\u201d", "laptop\u00a0", "\ufefflaptop"};
    char lines[200];
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        (void)snprintf(lines, sizeof lines, "%s = none\n", names[i]);
        assert_int_equal(role_after(lines, "laptop", "admin"), ROLE_NONE);
        assert_int_equal(role_after(lines, "laptop2", "admin"), ROLE_ADMIN);
        (void)snprintf(lines, sizeof lines, "%s = none\nlaptop = admin\n", names[i]);
        assert_int_equal(role_after(lines, "laptop", "read"), ROLE_NONE);
        (void)snprintf(lines, sizeof lines, "%s = append\n", names[i]);
        assert_int_equal(role_after(lines, "laptop", "admin"), ROLE_APPEND);
        assert_int_equal(role_after(lines, "laptop", "read"), ROLE_READ);
    }
    assert_int_equal(role_after("J\u00d6RG = none", "j\u00f6rg", "read"), ROLE_NONE);
    assert_int_equal(role_after("Ann = read\nann = admin", "ann", ""), ROLE_ADMIN);
    assert_int_equal(role_after("\"a\" = none", "\"a\"", "read"), ROLE_NONE);
    read_rules("[certificates]\nBilling = admin\n");
    assert_decided((struct access_request){LOG_CALL("Truncate"), .identity = &appender},
                   REPLOG_PERMISSION_DENIED,
                   "Truncate needs the role admin; \"billing\" has append; the rule for Billing "
                   "gives no role: write the exact name, without quotes");
}

static void rules_are_read_as_people_write_them(void **state) {
    (void)state;
    static const char *const blocks[] = {"b = read\r\n  a = None # lost\r\n", "; c\ra = 'none'\r",
                                         "a: none # was = admin", "\tSerial:a = NONE ; lost"};
    for (size_t i = 0; i < sizeof blocks / sizeof blocks[0]; i++)
        assert_int_equal(role_after(blocks[i], "a", "admin"), ROLE_NONE);
    assert_int_equal(role_after("a #1 = read", "a #1", ""), ROLE_READ);
    assert_int_equal(role_after(" \"a=b ;c\" = read", "a=b ;c", ""), ROLE_READ);
    read_rules("[TOKENS]\n  new = \"Read " HASH "\" # ours\n  old = none " HASH "\n");
    assert_decided((struct access_request){LOG_CALL("Status"), .authorization = TOKEN},
                   REPLOG_PERMISSION_DENIED,
                   "Status needs the role read; \"token:old\" has no role");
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
    access_permit(s, &call, path, method_of(path), &permission);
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
    access_log_call(&s, &(struct rpc_call){0}, truncate, "upto=7"); /* without TLS */
    assert_string_equal(last_line, "admin_call method=Truncate caller=anonymous "
                                   "address=10.0.0.9:555 forwarded_by=\"\" request=\"upto=7\"");
    assert_int_equal(access_start(&s, &err), REPLOG_OK);
    const struct rpc_identity umlaut = {" J\xc3\xb6rg B\n", "admin\n", ""};
    access_log_call(&s, &(struct rpc_call){.identity = &umlaut}, truncate, "upto=7");
    assert_non_null(strstr(last_line, " caller=\"?J??rg B?\" "));
    access_log_call(&s, &(struct rpc_call){&member, NULL, "3", "ann", "admin"}, truncate, "upto=7");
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
        cmocka_unit_test_setup(refusals_name_the_missing_role, no_rules),
        cmocka_unit_test_setup(only_members_forward, no_rules),
        cmocka_unit_test_setup(callers_without_credentials_may_be_trusted, no_rules),
        cmocka_unit_test_setup(the_file_replaces_roles, no_rules),
        cmocka_unit_test_setup(file_errors_name_the_line, no_rules),
        cmocka_unit_test_setup(similar_names_block_but_give_no_role, no_rules),
        cmocka_unit_test_setup(rules_are_read_as_people_write_them, no_rules),
        cmocka_unit_test_setup(the_number_of_rules_is_limited, no_rules),
        cmocka_unit_test_setup(the_example_is_valid, no_rules),
        cmocka_unit_test_setup(a_changed_file_is_read_again, no_rules),
        cmocka_unit_test_setup(administrative_calls_are_logged, no_rules),
        cmocka_unit_test_setup(readers_own_consumers_with_their_name, no_rules),
    };
    return cmocka_run_group_tests(tests, make_file, remove_file);
}
