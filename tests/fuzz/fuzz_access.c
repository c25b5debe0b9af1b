/* Tests the access file, and the decisions about callers (server/rules/access_rules.c). Byte 0
 * chooses the method, and whether the call was forwarded. Three strings follow, each terminated by
 * a NUL: the name and the units of a certificate, and the header authorization. The rest is the
 * file. */
#include "fuzz.h"
#include "record/topic_names.h"
#include "server/rules/access_rules.h"
#include "server/rules/grants.h"
#include "server/methods/table.h"

enum { FORWARDED = 0x40, TRUSTS_ANONYMOUS = 0x80 };

static char *take_text(struct fuzz *f) {
    const uint8_t *end = memchr(f->data, 0, f->left);
    struct slice text = fuzz_bytes(f, end ? (size_t)(end - f->data) : f->left);
    fuzz_u8(f);
    return fuzz_text(text.data, text.size_bytes);
}

/* Checks any text as a list of grants, which another member may send. */
static void check_grants(const char *grants, const char *name) {
    struct slice log = slice_of_text(name), topic, next;
    enum role level = grants_level(grants, log), id_level = grants_id_level(grants, log);
    CHECK(level <= grants_highest(grants) && id_level <= grants_highest(grants));
    CHECK(id_level <= level || strchr(grants, '%'));
    if (level > id_level && topics_split_name(name, &topic, &(uint64_t){0}))
        CHECK(grants_level(grants, topic) >= level);
    if (grants_next(grants, log, &next)) CHECK(slice_compare(next, log) >= 0);
}

static void check_advice(struct slice id) {
    char grants[GRANTS_BYTES];
    CHECK(grants_parse(grants_for_id(ROLE_READ, id).text, grants, NULL) == REPLOG_OK);
    CHECK(grants_id_level(grants, id) == ROLE_READ);
}

static void check_rules(const struct access_rules *rules) {
    CHECK(rules->n <= ACCESS_MAX_RULES);
    for (size_t i = 0; i < rules->n; i++) {
        const struct access_rule *rule = &rules->rules[i];
        CHECK(rule->name[0] && memchr(rule->name, 0, sizeof rule->name));
        CHECK(rule->role < ROLE_MEMBER || rule->section == ACCESS_CERTIFICATES);
        CHECK((rule->section == ACCESS_LOGS) == (rule->grants != NULL));
        if (!rule->grants) continue;
        enum role highest = grants_highest(rule->grants);
        CHECK(highest >= ROLE_READ && highest <= ROLE_ADMIN);
        CHECK(grants_level(rule->grants, slice_of_text("")) == ROLE_NONE);
        CHECK(grants_level(rule->grants, slice_of_text(rule->name)) <= highest);
        check_grants(rule->grants, rule->name);
        struct slice name = slice_of_text(rule->name);
        if (!topics_split_name(rule->name, &(struct slice){0}, &(uint64_t){0}) &&
            !strchr(rule->grants, '%'))
            CHECK(grants_level(rule->grants, name) == grants_id_level(rule->grants, name));
    }
}

/* Returns true if one of the lines is "member". */
static bool names_member(const char *units) {
    char text[RPC_UNITS_BYTES + 3];
    snprintf(text, sizeof text, "\n%s\n", units);
    return strstr(text, "\nmember\n") != NULL;
}

/* Returns true if a rule with exactly this name gives the role member. */
static bool makes_member(const struct access_rules *rules, const char *name) {
    for (size_t i = 0; i < rules->n; i++)
        if (rules->rules[i].role == ROLE_MEMBER && !strcmp(rules->rules[i].name, name)) return true;
    return false;
}

static void check_decision(const struct access_rules *rules, const struct access_request *r) {
    struct rpc_permission permission = {0};
    const struct method *method = r->method;
    access_decide(rules, r, &permission);
    CHECK(memchr(permission.text, 0, sizeof permission.text));
    CHECK((permission.status == REPLOG_OK) == !permission.text[0]);
    if (permission.status != REPLOG_OK || method->role == ROLE_NONE) return;
    struct access_caller caller;
    CHECK(access_identify(rules, r, &caller, NULL) == REPLOG_OK && caller.role != ROLE_NONE);
    CHECK(caller.role >= method->role || (method->flags & (METHOD_OF_LOGS | METHOD_OF_SESSIONS)));
    CHECK(caller.role >= ROLE_ADMIN || !permission.is_privileged);
    bool has_credentials = r->identity || r->authorization;
    CHECK(has_credentials || r->trusts_anonymous);
    if (has_credentials && (method->role == ROLE_MEMBER || r->forwarded_by))
        CHECK(!r->authorization &&
              (names_member(r->identity->units) || makes_member(rules, r->identity->name)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct access_rules rules = {0};
    struct fuzz f = {data, size_bytes};
    struct rpc_identity identity = {0};
    char path[64];
    size_t n_methods;
    replog_error err = {0};
    const struct method *methods = methods_all(&n_methods);
    uint8_t choice = fuzz_u8(&f);
    char *name = take_text(&f), *units = take_text(&f), *authorization = take_text(&f);
    snprintf(identity.name, sizeof identity.name, "%s", name);
    snprintf(identity.units, sizeof identity.units, "%s", units);
    check_grants(units, name);
    if (name[0]) check_advice(slice_of_text(name));
    int fd = fuzz_file(f.data, f.left, path);
    replog_status status = access_rules_read(path, &rules, &err);
    fuzz_accepted(status == REPLOG_OK);
    CHECK(status == REPLOG_OK || (status == REPLOG_INVALID_ARGUMENT && strstr(err.text, path)));
    if (status == REPLOG_OK) {
        const struct method *method = &methods[choice % FORWARDED % n_methods];
        check_rules(&rules);
        check_decision(&rules, &(struct access_request){
                                   .path = method->path,
                                   .method = method,
                                   .identity = name[0] ? &identity : NULL,
                                   .authorization = authorization[0] ? authorization : NULL,
                                   .forwarded_by = choice & FORWARDED ? "1" : NULL,
                                   .trusts_anonymous = (choice & TRUSTS_ANONYMOUS) != 0});
    }
    access_rules_clear(&rules);
    close(fd);
    free(name);
    free(units);
    free(authorization);
    return 0;
}
