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

#include "server/call/access_impl.h"
#include "server/call/names.h"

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
    const char *authorization, *forwarded, *caller, *role, *owner, *grants;
};
const struct rpc_identity *rpc_call_identity(const struct rpc_call *call) {
    return call->identity;
}
const char *rpc_call_metadata(const struct rpc_call *call, const char *name) {
    if (strcmp(name, "authorization") == 0) return call->authorization;
    if (strcmp(name, "replog-forwarded") == 0) return call->forwarded;
    if (strcmp(name, "replog-role") == 0) return call->role;
    if (strcmp(name, "replog-owner") == 0) return call->owner;
    if (strcmp(name, "replog-grants") == 0) return call->grants;
    return strcmp(name, "replog-caller") == 0 ? call->caller : NULL;
}
bool rpc_call_is_encrypted(const struct rpc_call *call) {
    return call != NULL;
}
const char *rpc_call_peer(const struct rpc_call *call) {
    (void)call;
    return "10.0.0.9:555";
}
/* These servers have no replica, and so no topics. */
struct slice names_stored(struct server *s, struct slice log) {
    (void)s;
    return log;
}

static const struct rpc_identity reader = {"dashboard", "Berlin\nread\n", "", "", ""},
                                 appender = {"billing", "append\n", "", "", ""},
                                 admin = {"ann", "admin\n", "", "", ""},
                                 member = {"10.0.0.1", "member\n", "", "", ""},
                                 tenant = {"shop", "logs\n", "", "", ""},
                                 stranger = {"eve", "readers\n", "", "", ""};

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
        {.path = "/replog.v1.Log/Status", .role = ROLE_LOGS},
        {.path = "/replog.v1.Log/OpenSession", .role = ROLE_APPEND, .flags = METHOD_OF_SESSIONS},
        {.path = "/replog.v1.Logs/Append",
         .role = ROLE_APPEND,
         .flags = METHOD_OF_LOGS | METHOD_APPENDS},
        {.path = "/replog.v1.Logs/Truncate", .role = ROLE_ADMIN, .flags = METHOD_OF_LOGS},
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
                   REPLOG_PERMISSION_DENIED, "Status needs the role logs; \"eve\" has no role");
    assert_decided((struct access_request){LOG_CALL("Status")}, REPLOG_UNAUTHENTICATED,
                   "this member needs a client certificate or a token, or a user's password");
    assert_decided((struct access_request){LOG_CALL("Erase"), .identity = &member},
                   REPLOG_UNIMPLEMENTED, "no method /replog.v1.Log/Erase");
    assert_decided((struct access_request){LOG_CALL("Erase")}, REPLOG_UNAUTHENTICATED,
                   "this member needs a client certificate or a token, or a user's password");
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
        {"[tokens]\na = read\n", ":2: token \"a\" needs ROLE and the SHA-256"},
        {"[tokens]\na = read " HASH "0\n", ":2: token \"a\" needs"},
        {"[tokens]\na = read 2bb80d\n", ":2: token \"a\" needs"},
        {"[tokens]\na = read x" HASH "\n", ":2: token \"a\" needs"},
        {"[logs]\na = none\n", ":2: to take all grants away, remove the line"},
        {"[logs]\na =\n", ":2: to take all grants away, remove the line"},
        {"[logs]\na = read\n", ":2: \"read\" is no grant"},
        {"[logs]\na = read x,, read y\n", ":2: no grant precedes a comma"},
        {"[logs]\na = read x,\n  read y\n", ":3: a rule cannot continue on the next line"},
        {"[logs]\na = read x, y\n", ":2: \"y\" is no grant"},
        {"[logs]\na = read x y\n", ":2: \"read x y\" is no grant"},
        {"[logs]\na = member x\n", ":2: \"member x\" is no grant"},
        {"[logs]\na = none x\n", ":2: \"none x\" is no grant"},
        {"[logs]\na = read */x\n", ":2: \"*/x\" is neither a log nor PREFIX*"},
        {"[logs]\ntoken:a = read x\n", ":2: \"token:a\": write the name of the token without"},
        {"[logs]\na = read x\na = read y\n", ":3: \"a\" has two rules: join them"},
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
        "\"CN=laptop\"", "\u201claptop\u201d", "laptop\u00a0", "\u200blaptop"};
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
    assert_int_equal(role_after("; J\xf6rg\n\ufeffa = read", "a", ""), ROLE_READ);
    assert_int_equal(role_after("a #1 = read", "a #1", ""), ROLE_READ);
    assert_int_equal(role_after(" \"a=b ;c\" = read", "a=b ;c", ""), ROLE_READ);
    read_rules("[TOKENS]\n  new = \"Read " HASH "\" # ours\n  old = none " HASH "\n");
    assert_decided((struct access_request){LOG_CALL("Status"), .authorization = TOKEN},
                   REPLOG_PERMISSION_DENIED,
                   "Status needs the role logs; \"token:old\" has no role");
}

static void the_number_of_rules_is_limited(void **state) {
    (void)state;
    static char text[32 * (ACCESS_MAX_RULES + 2)] = "[certificates]\n";
    size_t n = strlen(text);
    for (int i = 0; i < ACCESS_MAX_RULES; i++)
        n += (size_t)snprintf(text + n, sizeof text - n, "client%d = read\n", i);
    read_rules(text);
    assert_int_equal(rules.n, ACCESS_MAX_RULES);
    for (int i = 0; i <= ACCESS_MAX_RULES; i++) {
        struct rpc_identity identity = {0};
        (void)snprintf(identity.name, sizeof identity.name, "client%d", i);
        assert_int_equal(
            decide((struct access_request){LOG_CALL("Status"), .identity = &identity}).status,
            i < ACCESS_MAX_RULES ? REPLOG_OK : REPLOG_PERMISSION_DENIED);
    }
    (void)snprintf(text + n, sizeof text - n, "more = read\n");
    write_file(text);
    assert_int_equal(access_rules_read(file_path, &rules, &err), REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, ":16386: more than 16384 rules"));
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
    assert_int_equal(rules.n, 6);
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
    static const char *const remains[] = {"", "\n", "\xef\xbb\xbf", "; made from a template\n"};
    for (size_t i = 0; i < sizeof remains / sizeof *remains; i++) {
        write_file(remains[i]);
        assert_false(access_reload(&s, true));
        assert_true(access_is_invalid(&s));
    }
    write_file("[logs]\n");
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
    const struct rpc_identity umlaut = {" J\xc3\xb6rg B\n", "admin\n", "", "", ""};
    access_log_call(&s, &(struct rpc_call){.identity = &umlaut}, truncate, "upto=7");
    assert_non_null(strstr(last_line, " caller=\"?J??rg B?\" "));
    access_log_call(
        &s,
        &(struct rpc_call){.identity = &member, .forwarded = "3", .caller = "ann", .role = "admin"},
        truncate, "upto=7");
    assert_non_null(strstr(last_line, " caller=ann address=10.0.0.9:555 forwarded_by=3"));
    access_free(&s);
}

static void readers_own_consumers_with_their_name(void **state) {
    (void)state;
    static struct server s;
    const struct rpc_call
        read = {.identity = &reader},
        append = {.identity = &appender},
        forwarded = {.identity = &member, .forwarded = "3", .caller = "dashboard", .role = "read"},
        no_role = {.identity = &member, .forwarded = "3", .caller = "dashboard", .role = NULL};
    assert_true(access_owns(&s, &read, slice_of_text(""), "mailer")); /* without TLS */
    assert_int_equal(access_start(&s, &err), REPLOG_OK);
    assert_true(access_owns(&s, &append, slice_of_text(""), "mailer"));
    const struct rpc_call *const readers[] = {&read, &forwarded, &no_role};
    for (size_t i = 0; i < 3; i++) {
        assert_false(access_owns(&s, readers[i], slice_of_text(""), "mailer"));
        assert_false(access_owns(&s, readers[i], slice_of_text(""), "dashboards"));
        assert_true(access_owns(&s, readers[i], slice_of_text(""), "dashboard"));
        assert_true(access_owns(&s, readers[i], slice_of_text(""), "dashboard/2"));
    }
    access_free(&s);
}

/* ---- Grants */

#define NAMED_APPEND "/replog.v1.Logs/Append"

static void the_highest_grant_for_a_name_counts(void **state) {
    (void)state;
    const struct {
        const char *log;
        enum role level;
        const char *next;
    } cases[] = {{"", ROLE_NONE, "a/"},    {"a", ROLE_NONE, "a/"},   {"a/", ROLE_READ, "a/b"},
                 {"a/b", ROLE_ADMIN, "x"}, {"a/bc", ROLE_READ, "x"}, {"A/b", ROLE_NONE, "a/"},
                 {"b", ROLE_NONE, "x"},    {"x", ROLE_APPEND, NULL}, {"x/y", ROLE_NONE, NULL}};
    char grants[GRANTS_BYTES];
    assert_int_equal(grants_parse("append x,Admin\ta/b , read a/*, read x ,", grants, &err),
                     REPLOG_OK);
    assert_int_equal(grants_highest(grants), ROLE_ADMIN);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct slice log = slice_of_text(cases[i].log), next;
        assert_int_equal(grants_level(grants, log), cases[i].level);
        assert_int_equal(grants_next(grants, log, &next), cases[i].next != NULL);
        if (!cases[i].next) continue;
        assert_int_equal(next.size_bytes, strlen(cases[i].next));
        assert_memory_equal(next.data, cases[i].next, next.size_bytes);
    }
    assert_int_equal(grants_parse("read\xc2\xa0x,\xc2\xa0read y", grants, &err), REPLOG_OK);
    assert_int_equal(grants_level(grants, slice_of_text("x")), ROLE_READ); /* no-break spaces */
    assert_int_equal(grants_level(grants, slice_of_text("y")), ROLE_READ);
    assert_int_equal(grants_parse("admin *", grants, &err), REPLOG_OK);
    assert_string_equal(grants, GRANTS_ALL);
    assert_int_equal(grants_level(grants, slice_of_text("")), ROLE_NONE); /* the default log */
    assert_int_equal(grants_highest(" a a: x:* admin"), ROLE_NONE);
}

static void grants_open_only_the_methods_for_named_logs(void **state) {
    (void)state;
    read_rules("[logs]\nshop = admin s/*\ndashboard = read *\neve = admin *\nBilling = admin *\n");
    struct access_request request = {.path = "/replog.v1.Logs/Truncate", .identity = &tenant};
    assert_decided(request, REPLOG_OK, "");
    assert_false(decide(request).is_privileged);
    request.identity = &stranger; /* has no role */
    assert_int_equal(decide(request).status, REPLOG_PERMISSION_DENIED);
    request.path = NAMED_APPEND;
    request.identity = &reader;
    assert_int_equal(decide(request).status, REPLOG_PERMISSION_DENIED);
    assert_decided((struct access_request){LOG_CALL("OpenSession"), .identity = &tenant}, REPLOG_OK,
                   "");
    assert_decided(
        (struct access_request){LOG_CALL("Append"), .identity = &tenant}, REPLOG_PERMISSION_DENIED,
        "Append needs the role append; \"shop\" has logs, a role for the named logs in section [logs] of the access file");
    assert_decided(
        (struct access_request){LOG_CALL("OpenSession"), .identity = &reader},
        REPLOG_PERMISSION_DENIED,
        "OpenSession needs the role append, or such a grant for named logs; \"dashboard\" has read, and only grants to read: add \"append LOG\" in section [logs] of the access file");
}

static void start_with(struct server *s, const char *text) {
    (void)snprintf(s->options.access, sizeof s->options.access, "%s", file_path);
    write_file(text);
    assert_int_equal(access_start(s, &err), REPLOG_OK);
}

static replog_status append_to(struct server *s, struct rpc_call call, const char *log,
                               struct access_ticket *ticket) {
    return access_check(s, &call, method_of(NAMED_APPEND), slice_of_text(log), ticket, &err);
}

static void a_denial_names_the_log_and_a_missing_line(void **state) {
    (void)state;
    static struct server s;
    start_with(&s, "[logs]\nBilling = admin *\n\"billing\" = admin *\nbilling, x = admin *\n");
    const struct rpc_call call = {.identity = &appender};
    const char *path = "/replog.v1.Logs/Truncate";
    struct rpc_permission permission = {0};
    access_permit(&s, &call, path, method_of(path), &permission);
    assert_true(permission.status == REPLOG_OK && permission.max_message_bytes > 0);
    assert_int_equal(access_check(&s, &call, method_of(path), slice_of_text("a"),
                                  &(struct access_ticket){0}, &err),
                     REPLOG_PERMISSION_DENIED);
    assert_true(strstr(err.text, "the grant \"admin a\"") && strstr(err.text, ACCESS_NO_LINE));
    access_free(&s);
}

static void each_request_is_checked_with_the_rules_in_force(void **state) {
    (void)state;
    static struct server s;
    const struct rpc_call call = {.identity = &tenant};
    struct access_ticket ticket = {0};
    start_with(&s, "[logs]\nshop = append a, read b\n");
    assert_int_equal(append_to(&s, call, "a", &ticket), REPLOG_OK);
    assert_int_equal(append_to(&s, call, "", &ticket), REPLOG_PERMISSION_DENIED);
    assert_int_equal(append_to(&s, call, "b", &ticket), REPLOG_PERMISSION_DENIED);
    assert_non_null(
        strstr(err.text, "needs the grant \"append b\"; \"shop\" has read for this log"));
    write_file("[logs]\nshop = append b\n");
    assert_true(access_reload(&s, true));
    assert_int_equal(append_to(&s, call, "a", &ticket), REPLOG_PERMISSION_DENIED);
    assert_int_equal(append_to(&s, call, "b", &ticket), REPLOG_OK);
    write_file("[logs]\nshop = append b\n[certificates]\nshop = append\n");
    assert_true(access_reload(&s, true));
    assert_int_equal(append_to(&s, call, "b", &ticket), REPLOG_PERMISSION_DENIED); /* its owner */
    assert_int_equal(append_to(&s, call, "b", &(struct access_ticket){0}), REPLOG_OK);
    assert_int_equal(append_to(&s, call, "a", &(struct access_ticket){0}),
                     REPLOG_PERMISSION_DENIED);
    write_file("[logs]\nshop = append b\n[certificates]\nShop = none\n");
    assert_true(access_reload(&s, true));
    assert_int_equal(append_to(&s, call, "b", &ticket), REPLOG_PERMISSION_DENIED);
    access_free(&s);
}

static void a_deny_prevails_below_the_role_admin(void **state) {
    (void)state;
    static struct server s;
    const struct acl acl = {
        ACL_TOPIC,          slice_of_text("a"), ACL_LITERAL, slice_of_text("User:*"),
        slice_of_text("*"), ACL_WRITE,          ACL_DENY};
    const struct rpc_call call = {.identity = &tenant};
    struct access_ticket ticket = {0};
    struct rights *rights = rights_new(1);
    struct buffer key = {0};
    acl_encode(&acl, &key);
    assert_true(rights_add(
        rights, &(struct right){.key = {key.data, key.size_bytes}, .value = slice_of_text("\1")}));
    start_with(&s, "[logs]\nshop = append *\n");
    access_adopt(s.access, NULL, 0);
    access_note_unfilled(s.access, true);
    assert_int_equal(append_to(&s, call, "a", &ticket), REPLOG_UNAVAILABLE);
    access_note_unfilled(s.access, false);
    access_adopt(s.access, rights, 0); /* no majority has confirmed it */
    assert_int_equal(append_to(&s, call, "a", &ticket), REPLOG_UNAVAILABLE);
    assert_int_equal(append_to(&s, call, "b", &ticket), REPLOG_OK);
    access_adopt(s.access, rights, UINT64_MAX);
    assert_int_equal(append_to(&s, call, "a#1", &ticket), REPLOG_PERMISSION_DENIED);
    assert_non_null(strstr(err.text, "a DENY for WRITE on TOPIC a applies"));
    assert_int_equal(append_to(&s, call, "b", &ticket), REPLOG_OK);
    assert_int_equal(
        append_to(&s, (struct rpc_call){.identity = &admin}, "a", &(struct access_ticket){0}),
        REPLOG_OK);
    access_free(&s);
    rights_unref(rights);
    buffer_free(&key);
}

static struct session_owner owner_of(struct server *s, struct rpc_call call) {
    struct access_ticket ticket = {0};
    assert_int_equal(append_to(s, call, "a", &ticket), REPLOG_OK);
    return ticket.owner;
}

static void no_two_callers_have_the_same_owner(void **state) {
    (void)state;
    static struct server s;
    /* Their names are the same in headers and in log lines. */
    static const struct rpc_identity twins[] = {{"token:shop", "logs\n", "serial:01", "", ""},
                                                {"J\xc3\xb6rg", "logs\n", "serial:01", "", ""},
                                                {"J??rg", "read\n", "serial:01", "", ""}};
    char text[ACCESS_OWNER_BYTES];
    start_with(&s,
               "[tokens]\nshop = logs " HASH "\n[logs]\nshop = append a\nserial:1 = append a\n");
    const struct session_owner owners[] = {owner_of(&s, (struct rpc_call){.identity = &tenant}),
                                           owner_of(&s, (struct rpc_call){.authorization = TOKEN}),
                                           owner_of(&s, (struct rpc_call){.identity = &twins[0]}),
                                           owner_of(&s, (struct rpc_call){.identity = &twins[1]}),
                                           owner_of(&s, (struct rpc_call){.identity = &twins[2]}),
                                           owner_of(&s, (struct rpc_call){.identity = &admin})};
    for (size_t i = 0; i < 6; i++)
        for (size_t k = 0; k < i; k++) assert_false(session_owner_equals(owners[i], owners[k]));
    assert_false(session_owner_is_set(owners[5]));
    access_write_owner(owners[0], text);
    assert_string_equal(text,
                        "4c543d0682ef70144c7be73f8797747c"); /* stored sessions depend on it */

    struct rpc_call call = {.identity = &member, .forwarded = "3", .owner = text};
    assert_true(session_owner_equals(owner_of(&s, call), owners[0]));
    assert_true(session_owner_equals(
        owner_of(&s, (struct rpc_call){.authorization = TOKEN, .owner = text}), owners[1]));
    call.owner = "12";
    assert_int_equal(append_to(&s, call, "a", &(struct access_ticket){0}), REPLOG_INVALID_ARGUMENT);
    access_free(&s);
}

static void only_forwarded_calls_bring_their_grants(void **state) {
    (void)state;
    static struct server s;
    char grants[GRANTS_BYTES];
    start_with(&s, "[logs]\nshop = append a, read b*\n");
    access_find_grants(&s, &(struct rpc_call){.identity = &tenant, .grants = GRANTS_ALL}, grants);
    assert_string_equal(grants, "w:a r:b*");
    access_find_grants(&s, &(struct rpc_call){.identity = &admin}, grants);
    assert_string_equal(grants, GRANTS_ALL);
    access_find_grants(
        &s, &(struct rpc_call){.identity = &member, .forwarded = "3", .grants = "r:b"}, grants);
    assert_string_equal(grants, "r:b");
    access_find_grants(&s, &(struct rpc_call){.identity = &member, .forwarded = "3"}, grants);
    assert_string_equal(grants, "");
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
    access_rules_clear(&rules);
    return unlink(file_path);
}
static int no_rules(void **state) {
    (void)state;
    access_rules_clear(&rules);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(refusals_name_the_missing_role, no_rules),
        cmocka_unit_test_setup(only_members_forward, no_rules),
        cmocka_unit_test(a_deny_prevails_below_the_role_admin),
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
        cmocka_unit_test_setup(the_highest_grant_for_a_name_counts, no_rules),
        cmocka_unit_test_setup(grants_open_only_the_methods_for_named_logs, no_rules),
        cmocka_unit_test_setup(each_request_is_checked_with_the_rules_in_force, no_rules),
        cmocka_unit_test_setup(a_denial_names_the_log_and_a_missing_line, no_rules),
        cmocka_unit_test_setup(no_two_callers_have_the_same_owner, no_rules),
        cmocka_unit_test_setup(only_forwarded_calls_bring_their_grants, no_rules),
    };
    return cmocka_run_group_tests(tests, make_file, remove_file);
}
