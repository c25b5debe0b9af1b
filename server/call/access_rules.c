#include "server/call/access_rules.h"

#include <ctype.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/error.h"
#include "server/call/access_name.h"
#include "server/config/ini_file.h"

/* Limits of requests that write nothing. A compressed message of 4 KiB can otherwise become 4 MiB,
 * which takes as much time as hundreds of calls. A scan names up to three keys. */
enum { PUBLIC_BYTES = 4 << 10, QUESTION_BYTES = 256 << 10 };

/* ---- The file */

static int hex_digit(char c) {
    static const char digits[] = "0123456789abcdef";
    const char *at = c ? strchr(digits, c | 0x20) : NULL; /* also upper case */
    return at ? (int)(at - digits) : -1;
}

static bool parse_hash(const char *text, uint8_t hash[ACCESS_HASH_BYTES]) {
    for (size_t i = 0; i < ACCESS_HASH_BYTES; i++, text += 2) {
        int high = hex_digit(text[0]), low = high < 0 ? -1 : hex_digit(text[1]);
        if (low < 0) return false;
        hash[i] = (uint8_t)(high << 4 | low);
    }
    return *text == '\0';
}

static replog_status parse_role(struct access_rule *rule, const struct ini_entry *entry,
                                replog_error *err) {
    const char *value = entry->value;
    size_t role_bytes = strcspn(value, " \t");
    const char *rest = value + role_bytes + strspn(value + role_bytes, " \t");
    char role[16] = "";
    for (size_t i = 0; i < role_bytes && i + 1 < sizeof role; i++)
        role[i] = (char)tolower((unsigned char)value[i]);
    if (!role_parse(role, strlen(role), &rule->role) ||
        (rule->is_token && rule->role == ROLE_MEMBER))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" must be one of none, read, append and admin%s", (int)role_bytes,
                         value, rule->is_token ? "" : ", or member");
    if (!rule->is_token && *rest)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" after the role of a certificate",
                         rest);
    if (rule->is_token && !parse_hash(rest, rule->hash))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "token \"%s\" needs ROLE and the SHA-256 of the token, 64 hexadecimal "
                         "digits",
                         entry->name);
    return REPLOG_OK;
}

/* Gives a serial number the form of rpc_identity: pairs of capital digits, without colons. */
static void normalize_serial(char *name, size_t size) {
    static const char prefix[] = "serial:";
    if (strncasecmp(name, prefix, strlen(prefix)) != 0) return;
    char *digits = name + strlen(prefix);
    size_t n = 0;
    if (digits[strspn(digits, "0123456789abcdefABCDEF:")]) return;
    memcpy(name, prefix, sizeof prefix - 1);
    for (const char *at = digits; *at; at++)
        if (*at != ':' && (n > 0 || *at != '0')) digits[n++] = (char)toupper((unsigned char)*at);
    digits[n] = '\0';
    if (n % 2 == 0 || strlen(name) + 1 >= size) return;
    memmove(digits + 1, digits, n + 1);
    digits[0] = '0';
}

/* Sets the names of a rule. Only a name that needs its quotes loses them. In version 0.3, they were
 * a part of any other name, and such a rule must not begin to give a role. */
static replog_status set_name(struct access_rule *rule, const char *name, replog_error *err) {
    size_t n = strlen(name);
    bool is_quoted = n > 2 && strchr("\"'", name[0]) && name[n - 1] == name[0];
    if (is_quoted && (strpbrk(name, "=:") || strstr(name, " ;"))) {
        name++;
        n -= 2;
    }
    if (n == 0 || n >= sizeof rule->name)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "a name must have 1 to %zu characters",
                         sizeof rule->name - 1);
    memcpy(rule->name, name, n);
    if (rule->is_token) return REPLOG_OK;
    normalize_serial(rule->name, sizeof rule->name);
    bool is_file = access_name_plain(rule->name, rule->plain_name);
    /* The files of 'replog tls init' and of Kubernetes are not named after their certificates. */
    if (is_file && rule->role == ROLE_NONE &&
        (!strcmp(rule->plain_name, "client") || !strcmp(rule->plain_name, "tls")))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s is the name of a file: write that of its certificate, which 'replog "
                         "tls show' prints",
                         rule->name);
    return REPLOG_OK;
}

static replog_status take_entry(void *user, const struct ini_entry *entry, replog_error *err) {
    struct access_rules *rules = user;
    struct access_rule rule = {.is_token = strcasecmp(entry->section, "tokens") == 0};
    if (!rule.is_token && strcasecmp(entry->section, "certificates") != 0)
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "\"%s\" is in section [%s]; only [certificates] and [tokens] are supported",
            entry->name, entry->section);
    replog_status status = parse_role(&rule, entry, err);
    if (status == REPLOG_OK) status = set_name(&rule, entry->name, err);
    if (status != REPLOG_OK) return status;
    if (entry->was_skipped && rule.role != ROLE_NONE)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a CR without LF precedes this rule, so that version 0.3 ignored it: to "
                         "give the role, end the lines with LF or CRLF");
    for (size_t i = 0; i < rules->n; i++)
        if (rules->rules[i].is_token == rule.is_token && !strcmp(rules->rules[i].name, rule.name))
            return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" has two rules: remove one",
                             rule.name);
    if (rules->n == ACCESS_MAX_RULES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "more than %d rules: put the roles into the certificates instead",
                         ACCESS_MAX_RULES);
    rules->rules[rules->n++] = rule;
    return REPLOG_OK;
}

replog_status access_rules_read(const char *path, struct access_rules *rules, replog_error *err) {
    static const struct ini_format format = {
        .kind = "access file", .has_free_names = true, .take = take_entry};
    rules->n = 0;
    return ini_file_read(path, &format, rules, err);
}

/* ---- The caller */

/* Returns the highest role among the organizational units of a certificate. */
static enum role role_of_units(const char *units) {
    enum role highest = ROLE_NONE, role;
    for (size_t n; *units; units += n + (units[n] != '\0')) {
        n = strcspn(units, "\n");
        if (role_parse(units, n, &role) && role > highest) highest = role;
    }
    return highest;
}

static void identify_certificate(const struct access_rules *rules,
                                 const struct rpc_identity *identity,
                                 struct access_caller *caller) {
    const struct access_rule *exact = NULL, *similar = NULL; /* the one with the lowest role */
    char plain[RPC_NAME_BYTES];
    (void)snprintf(caller->name, sizeof caller->name, "%s", identity->name);
    caller->role = role_of_units(identity->units);
    if (rules->n == 0) return;
    (void)access_name_plain(identity->name, plain);
    for (size_t i = 0; i < rules->n; i++) {
        const struct access_rule *rule = &rules->rules[i];
        if (rule->is_token) continue;
        if (strcmp(rule->name, identity->serial) == 0) {
            caller->role = rule->role;
            return;
        }
        if (strcmp(rule->name, identity->name) == 0)
            exact = rule;
        else if (!strcmp(rule->plain_name, plain) && (!similar || rule->role < similar->role))
            similar = rule;
    }
    if (exact) caller->role = exact->role;
    if (!similar || (exact && similar->role != ROLE_NONE)) return;
    if (similar->role < caller->role) caller->role = similar->role;
    caller->similar = similar;
}

static replog_status identify_token(const struct access_rules *rules, const char *authorization,
                                    struct access_caller *caller, replog_error *err) {
    static const char scheme[] = "Bearer ";
    uint8_t hash[EVP_MAX_MD_SIZE];
    if (strncasecmp(authorization, scheme, sizeof scheme - 1) != 0)
        return error_set(err, REPLOG_UNAUTHENTICATED,
                         "the header authorization is not of the form \"Bearer TOKEN\"");
    const char *token = authorization + sizeof scheme - 1;
    if (!EVP_Digest(token, strlen(token), hash, NULL, EVP_sha256(), NULL))
        return error_no_memory(err, "the hash of a token");
    for (size_t i = 0; i < rules->n; i++) {
        const struct access_rule *rule = &rules->rules[i];
        if (!rule->is_token || CRYPTO_memcmp(rule->hash, hash, sizeof rule->hash) != 0) continue;
        if (!caller->is_anonymous && rule->role != ROLE_NONE) continue; /* a later rule may block */
        (void)snprintf(caller->name, sizeof caller->name, "token:%s", rule->name);
        caller->role = rule->role;
        caller->is_anonymous = false;
    }
    if (!caller->is_anonymous) return REPLOG_OK;
    return error_set(err, REPLOG_UNAUTHENTICATED,
                     "the token is unknown: add its SHA-256 to the access file of this member");
}

replog_status access_identify(const struct access_rules *rules, const struct access_request *r,
                              struct access_caller *caller, replog_error *err) {
    *caller = (struct access_caller){.is_anonymous = true, .name = "anonymous"};
    if (r->authorization) return identify_token(rules, r->authorization, caller, err);
    if (r->identity) {
        caller->is_anonymous = false;
        identify_certificate(rules, r->identity, caller);
        return REPLOG_OK;
    }
    if (!r->trusts_anonymous)
        return error_set(err, REPLOG_UNAUTHENTICATED,
                         "this member needs a client certificate or a token");
    caller->role = ROLE_MEMBER;
    return REPLOG_OK;
}

/* ---- The decision */

static void deny(struct rpc_permission *permission, const char *what,
                 const struct access_caller *caller) {
    permission->status = REPLOG_PERMISSION_DENIED;
    (void)snprintf(permission->text, sizeof permission->text, "%.60s; \"%.100s\" has %s", what,
                   caller->name, caller->role == ROLE_NONE ? "no role" : role_name(caller->role));
    size_t n = strlen(permission->text);
    if (caller->similar)
        (void)snprintf(permission->text + n, sizeof permission->text - n, "; the rule for %.40s %s",
                       caller->similar->name,
                       caller->similar->role == caller->role
                           ? "applies, because the names are similar"
                           : "gives no role: write the exact name, without quotes");
}

void access_decide(const struct access_rules *rules, const struct access_request *r,
                   struct rpc_permission *permission) {
    const struct method *method = r->method;
    struct access_caller caller;
    replog_error err;
    char what[64];
    permission->is_public = method && method->role == ROLE_NONE;
    if (method && method->role <= ROLE_READ)
        permission->max_message_bytes = permission->is_public ? PUBLIC_BYTES : QUESTION_BYTES;
    if (permission->is_public) return;
    replog_status status = access_identify(rules, r, &caller, &err);
    if (status != REPLOG_OK) {
        permission->status = status;
        (void)snprintf(permission->text, sizeof permission->text, "%.190s", err.text);
        return;
    }
    permission->is_privileged = caller.role >= ROLE_ADMIN && !caller.is_anonymous;
    if (!method) {
        permission->status = REPLOG_UNIMPLEMENTED;
        (void)snprintf(permission->text, sizeof permission->text, "no method %.180s", r->path);
    } else if (caller.role < method->role) {
        (void)snprintf(what, sizeof what, "%s needs the role %s", strrchr(method->path, '/') + 1,
                       role_name(method->role));
        deny(permission, what, &caller);
    } else if ((r->forwarded_by || r->forwarded_caller) && caller.role != ROLE_MEMBER) {
        deny(permission, "forwarded calls need the role member", &caller);
    }
}
