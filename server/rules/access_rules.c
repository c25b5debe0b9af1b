#include "server/rules/access_rules.h"

#include <ctype.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "access/login_messages.h"
#include "base/array.h"
#include "base/error.h"
#include "server/rules/access_name.h"
#include "server/rules/grants.h"
#include "server/config/ini_file.h"

/* Limits of requests that write nothing. A compressed message of 4 KiB can otherwise become 4 MiB,
 * which takes as much time as hundreds of calls. A scan names up to three keys. */
enum { PUBLIC_BYTES = 4 << 10, QUESTION_BYTES = 256 << 10 };

#define TOKEN_PREFIX "token:"
#define USER_PREFIX  "user:"

/* ---- The indexes */

_Static_assert(ACCESS_MAX_RULES <= UINT16_MAX, "the items of struct access_index are too small");

struct query {
    enum access_order order;
    enum access_section section;
    const char *text; /* a name or a key */
};

static const char *text_of(const struct access_rule *rule, enum access_order order) {
    return order == ACCESS_BY_NAME ? rule->name : rule->key;
}

static int compare_at(const struct access_rules *rules, const struct query *q, size_t at) {
    const struct access_rule *rule = &rules->rules[rules->sorted[q->order].items[at]];
    if (rule->section != q->section) return rule->section < q->section ? -1 : 1;
    return strcmp(text_of(rule, q->order), q->text);
}

/* Returns the place in the index before the matching rules, or after them. */
static size_t bound(const struct access_rules *rules, const struct query *q, bool is_after) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, rules->n, compare_at(rules, q, i) < (is_after ? 1 : 0));
    return i;
}

/* Returns the rule at a place in the index if it matches, otherwise NULL. */
static const struct access_rule *match_at(const struct access_rules *rules, const struct query *q,
                                          size_t at) {
    if (at >= rules->n || compare_at(rules, q, at) != 0) return NULL;
    return &rules->rules[rules->sorted[q->order].items[at]];
}

static const struct access_rule *find_name(const struct access_rules *rules,
                                           enum access_section section, const char *name) {
    const struct query q = {ACCESS_BY_NAME, section, name};
    return match_at(rules, &q, bound(rules, &q, false));
}

static bool make_room(struct access_rules *rules) {
    for (struct access_index *x = rules->sorted; x < rules->sorted + ACCESS_ORDERS; x++)
        if (!ARRAY_GROW(x->items, rules->n, x->capacity)) return false;
    return ARRAY_GROW(rules->rules, rules->n, rules->capacity);
}

static void add(struct access_rules *rules, const struct access_rule *rule) {
    for (enum access_order order = 0; order < ACCESS_ORDERS; order++) {
        uint16_t *items = rules->sorted[order].items;
        size_t at = bound(rules, &(struct query){order, rule->section, text_of(rule, order)}, true);
        memmove(items + at + 1, items + at, (rules->n - at) * sizeof *items);
        items[at] = (uint16_t)rules->n;
    }
    rules->rules[rules->n++] = *rule;
}

void access_rules_clear(struct access_rules *rules) {
    for (size_t i = 0; i < rules->n; i++) free(rules->rules[i].grants);
    for (size_t i = 0; i < ACCESS_ORDERS; i++) free(rules->sorted[i].items);
    free(rules->rules);
    *rules = (struct access_rules){0};
}

/* ---- The file */

/* Copies the hash of a token in small letters. Returns false if it is malformed. */
static bool parse_hash(const char *text, char key[RPC_NAME_BYTES]) {
    size_t n = strlen(text);
    if (n != (size_t)2 * ACCESS_HASH_BYTES || strspn(text, "0123456789abcdefABCDEF") != n)
        return false;
    for (size_t i = 0; i <= n; i++) key[i] = (char)tolower((unsigned char)text[i]);
    return true;
}

static replog_status parse_role(struct access_rule *rule, const struct ini_entry *entry,
                                replog_error *err) {
    const char *value = entry->value;
    size_t role_bytes = strcspn(value, " \t");
    const char *rest = value + role_bytes + strspn(value + role_bytes, " \t");
    bool is_token = rule->section == ACCESS_TOKENS;
    char role[16] = "";
    for (size_t i = 0; i < role_bytes && i + 1 < sizeof role; i++)
        role[i] = (char)tolower((unsigned char)value[i]);
    if (!role_parse(role, strlen(role), &rule->role) || (is_token && rule->role == ROLE_MEMBER))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" must be one of none, read, append and admin, or logs%s",
                         (int)role_bytes, value, is_token ? "" : " or member");
    if (!is_token && *rest)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" after the role of a certificate",
                         rest);
    if (is_token && !parse_hash(rest, rule->key))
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

/* Sets the names of a rule. Only a name that needs its quotes loses them. Any other name in quotes
 * is only similar to that of a caller, so it may lower a role, but gives none. */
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
    if (rule->section != ACCESS_TOKENS) normalize_serial(rule->name, sizeof rule->name);
    if (rule->section != ACCESS_CERTIFICATES) return REPLOG_OK;
    bool is_file = access_name_plain(rule->name, rule->key);
    /* The files of 'replog tls init' and of Kubernetes are not named after their certificates. */
    if (is_file && rule->role == ROLE_NONE &&
        (!strcmp(rule->key, "client") || !strcmp(rule->key, "tls")))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s is the name of a file: write that of its certificate, which 'replog "
                         "tls show' prints",
                         rule->name);
    return REPLOG_OK;
}

static replog_status parse_grants(struct access_rule *rule, const char *value, replog_error *err) {
    char grants[GRANTS_BYTES];
    if (strncmp(rule->name, TOKEN_PREFIX, strlen(TOKEN_PREFIX)) == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%s\": write the name of the token without " TOKEN_PREFIX, rule->name);
    replog_status status = grants_parse(value, grants, err);
    if (status != REPLOG_OK) return status;
    rule->grants = strdup(grants);
    return rule->grants ? REPLOG_OK : error_no_memory(err, "the access rules");
}

static bool parse_section(const char *name, enum access_section *section) {
    static const char *const names[] = {"certificates", "tokens", "logs"};
    for (*section = ACCESS_CERTIFICATES; *section <= ACCESS_LOGS; ++*section)
        if (strcasecmp(name, names[*section]) == 0) return true;
    return false;
}

static bool continues_grants(void *user, const char *name) {
    const struct access_rules *rules = user;
    return !name[0] && rules->n > 0 && rules->rules[rules->n - 1].section == ACCESS_LOGS;
}

static replog_status take_entry(void *user, const struct ini_entry *entry, replog_error *err) {
    struct access_rules *rules = user;
    struct access_rule rule = {0};
    /* If its first line became a comment, the rest of a wrapped rule would go to another name. */
    if (!entry->name)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a rule cannot continue on the next line: write NAME = and all its "
                         "grants on one line");
    if (!parse_section(entry->section, &rule.section))
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "\"%s\" is in section [%s]; only [certificates], [tokens] and [logs] are supported",
            entry->name, entry->section);
    bool has_grants = rule.section == ACCESS_LOGS;
    replog_status status = has_grants ? REPLOG_OK : parse_role(&rule, entry, err);
    if (status == REPLOG_OK) status = set_name(&rule, entry->name, err);
    if (status != REPLOG_OK) return status;
    if (find_name(rules, rule.section, rule.name))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" has two rules: %s", rule.name,
                         has_grants ? "join them with a comma" : "remove one");
    if (rules->n == ACCESS_MAX_RULES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "more than %d rules: put the roles into the certificates instead",
                         ACCESS_MAX_RULES);
    if (!make_room(rules)) return error_no_memory(err, "the access rules");
    if (has_grants) status = parse_grants(&rule, entry->value, err);
    if (status == REPLOG_OK) add(rules, &rule);
    return status;
}

replog_status access_rules_read(const char *path, struct access_rules *rules, replog_error *err) {
    static const struct ini_format format = {.kind = "access file",
                                             .has_free_names = true,
                                             .needs_section = true,
                                             .continues = continues_grants,
                                             .take = take_entry};
    access_rules_clear(rules);
    replog_status status = ini_file_read(path, &format, rules, err);
    if (status != REPLOG_OK) access_rules_clear(rules);
    return status;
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
    const struct access_rule *rule = find_name(rules, ACCESS_CERTIFICATES, identity->serial);
    char plain[RPC_NAME_BYTES];
    (void)snprintf(caller->name, sizeof caller->name, "%s", identity->name);
    caller->role = rule ? rule->role : role_of_units(identity->units);
    caller->is_blocked = rule && rule->role == ROLE_NONE;
    if (rule || rules->n == 0) return;
    (void)access_name_plain(identity->name, plain);
    const struct query q = {ACCESS_BY_KEY, ACCESS_CERTIFICATES, plain};
    for (size_t at = bound(rules, &q, false); (rule = match_at(rules, &q, at)); at++) {
        if (strcmp(rule->name, identity->name) == 0)
            exact = rule;
        else if (!similar || rule->role < similar->role)
            similar = rule;
    }
    if (exact) caller->role = exact->role;
    caller->is_blocked = (exact && !exact->role) || (similar && !similar->role);
    if (!similar || (exact && similar->role != ROLE_NONE)) return;
    if (similar->role < caller->role) caller->role = similar->role;
    caller->similar = similar;
}

/* Sets the grants of a caller whose role is known. Returns false if the name has no rule. */
static bool find_grants(const struct access_rules *rules, const char *name,
                        struct access_caller *caller) {
    const struct access_rule *rule = find_name(rules, ACCESS_LOGS, name);
    if (rule && caller->role != ROLE_NONE) caller->grants = rule->grants;
    return rule != NULL;
}

/* The time of the search depends on the hashes only, from which no token follows. */
static replog_status identify_token(const struct access_rules *rules, const char *authorization,
                                    struct access_caller *caller, replog_error *err) {
    static const char scheme[] = "Bearer ", digits[] = "0123456789abcdef";
    uint8_t hash[EVP_MAX_MD_SIZE];
    char key[2 * ACCESS_HASH_BYTES + 1] = "";
    if (strncasecmp(authorization, scheme, sizeof scheme - 1) != 0)
        return error_set(err, REPLOG_UNAUTHENTICATED,
                         "the header authorization is not of the form \"Bearer TOKEN\"");
    const char *token = authorization + sizeof scheme - 1;
    if (!EVP_Digest(token, strlen(token), hash, NULL, EVP_sha256(), NULL))
        return error_no_memory(err, "the hash of a token");
    for (size_t i = 0; i < ACCESS_HASH_BYTES; i++) {
        key[2 * i] = digits[hash[i] >> 4];
        key[2 * i + 1] = digits[hash[i] & 15];
    }
    const struct query q = {ACCESS_BY_KEY, ACCESS_TOKENS, key};
    const struct access_rule *rule, *found = NULL;
    for (size_t at = bound(rules, &q, false); (rule = match_at(rules, &q, at)); at++)
        if (!found || rule->role == ROLE_NONE) found = rule; /* a later rule may block */
    if (!found)
        return error_set(err, REPLOG_UNAUTHENTICATED,
                         "the token is unknown: add its SHA-256 to the access file of this member");
    (void)snprintf(caller->name, sizeof caller->name, TOKEN_PREFIX "%s", found->name);
    caller->role = found->role;
    caller->is_anonymous = false;
    caller->is_token = true;
    caller->is_blocked = found->role == ROLE_NONE;
    (void)find_grants(rules, found->name, caller);
    return REPLOG_OK;
}

bool access_rules_find(const struct access_rules *rules, const char *name,
                       struct access_caller *caller) {
    const struct access_rule *rule = find_name(rules, ACCESS_TOKENS, name);
    struct rpc_identity identity = {.units = "logs\n"};
    *caller = (struct access_caller){.role = ROLE_LOGS, .grants = ""};
    if (strlen(name) >= sizeof identity.name) return false;
    memcpy(identity.name, name, strlen(name));
    identify_certificate(rules, &identity, caller);
    if (rule) caller->role = rule->role;
    caller->is_blocked = caller->role == ROLE_NONE;
    return find_grants(rules, name, caller) || rule || find_name(rules, ACCESS_CERTIFICATES, name);
}

static replog_status identify_user(const struct users_and_acls *stored,
                                   const struct login_ticket *ticket, struct access_caller *caller,
                                   replog_error *err) {
    if (stored->is_doubtful) return error_set(err, REPLOG_UNAVAILABLE, ACLS_DOUBT);
    if (!users_honour(stored, ticket))
        return error_set(err, REPLOG_UNAUTHENTICATED, "the user was deleted");
    (void)snprintf(caller->name, sizeof caller->name, USER_PREFIX "%s", ticket->user);
    caller->role = ROLE_LOGS;
    caller->is_anonymous = false;
    caller->is_user = caller->has_only_acls = true;
    return REPLOG_OK;
}

/* The tokens of the file come first. */
static replog_status identify_bearer(const struct access_rules *rules,
                                     const struct access_request *r, struct access_caller *caller,
                                     replog_error *err) {
    struct slice user, password;
    bool takes_tokens = !r->is_plain || r->trusts_anonymous;
    replog_status status = takes_tokens
                               ? identify_token(rules, r->authorization, caller, err)
                               : error_set(err, REPLOG_UNAUTHENTICATED, "a token needs TLS");
    if (status != REPLOG_UNAUTHENTICATED || !r->stored || r->is_only_token ||
        !users_split_header(r->authorization, &user, &password))
        return status;
    if (r->is_plain && !r->takes_passwords)
        return error_set(err, status, "a password needs TLS, or the setting plaintext_logins");
    if (password.size_bytes > PASSWORD_MAX_BYTES)
        return error_set(err, status, "the token is unknown, or " LOGIN_REFUSAL);
    const struct right *credential = users_recognize(r->stored, user, password);
    caller->awaits_check = !credential;
    if (!credential) return error_set(err, REPLOG_UNAVAILABLE, ACCESS_UNCHECKED);
    const struct login_ticket ticket = users_ticket(credential);
    return identify_user(r->stored, &ticket, caller, err);
}

static replog_status identify(const struct access_rules *rules, const struct access_request *r,
                              struct access_caller *caller, replog_error *err) {
    if (r->ticket) return identify_user(r->stored, r->ticket, caller, err);
    if (r->authorization) return identify_bearer(rules, r, caller, err);
    if (r->identity) {
        caller->is_anonymous = false;
        identify_certificate(rules, r->identity, caller);
        if (!find_grants(rules, r->identity->serial, caller))
            (void)find_grants(rules, r->identity->name, caller);
        return REPLOG_OK;
    }
    if (!r->trusts_anonymous || r->takes_passwords)
        return error_set(err, REPLOG_UNAUTHENTICATED,
                         "this member needs a client certificate or a token, or a user's password");
    caller->role = ROLE_MEMBER;
    return REPLOG_OK;
}

const char *access_own_name(const struct access_caller *caller) {
    const char *prefix = caller->is_token ? TOKEN_PREFIX : caller->is_user ? USER_PREFIX : "";
    return caller->name + min_u64(strlen(prefix), strlen(caller->name));
}

struct principal access_principal(const struct access_caller *caller,
                                  const struct rpc_identity *identity, const char *peer) {
    bool has_subject = identity && !caller->is_user && !caller->is_token;
    return (struct principal){access_own_name(caller), has_subject ? identity->subject : "",
                              has_subject ? identity->java_subject : "", peer};
}

void access_add_acls(const struct users_and_acls *stored, struct principal principal,
                     struct access_caller *caller) {
    caller->acls = caller_acls_of(stored->rights, stored->needs_trust, principal);
    caller->is_doubtful = stored->is_doubtful && (caller->acls.rights || !stored->is_loaded);
    caller->acls.only_denies = caller->is_doubtful;
    if (stored->is_unfilled) caller->grants = "";
    if (caller->role != ROLE_NONE) return;
    caller->has_only_acls = caller_acls_are_named(&caller->acls);
    if (caller->has_only_acls)
        caller->role = ROLE_LOGS;
    else
        caller->acls = (struct caller_acls){0};
}

replog_status access_identify(const struct access_rules *rules, const struct access_request *r,
                              struct access_caller *caller, replog_error *err) {
    *caller = (struct access_caller){.is_anonymous = true, .name = "anonymous", .grants = ""};
    replog_status status = identify(rules, r, caller, err);
    if (status || !r->stored || caller->role >= ROLE_ADMIN || caller->is_blocked) return status;
    access_add_acls(r->stored, access_principal(caller, r->identity, r->peer), caller);
    return REPLOG_OK;
}

enum role access_role_for(enum role role, const char *grants, struct slice log) {
    return role >= ROLE_ADMIN || log.size_bytes == 0 ? role : grants_level(grants, log);
}

bool access_owner_of(const struct access_caller *caller, struct session_owner *owner) {
    char text[1 + ACCESS_CALLER_BYTES];
    uint8_t hash[EVP_MAX_MD_SIZE];
    *owner = (struct session_owner){0};
    if (caller->role >= ROLE_APPEND) return true;
    /* Owners are stored in the log: this text must never change. */
    (void)snprintf(text, sizeof text, "%c%s",
                   caller->is_token  ? 't'
                   : caller->is_user ? 'u'
                                     : 'c',
                   caller->name);
    if (!EVP_Digest(text, strlen(text), hash, NULL, EVP_sha256(), NULL)) return false;
    *owner = (struct session_owner){get_u64(hash), get_u64(hash + 8)};
    return true;
}

/* ---- The decision */

static bool takes_grants(const struct method *method) {
    return method->flags & (METHOD_OF_LOGS | METHOD_OF_SESSIONS);
}

/* Returns true if the caller may use the method for at least one log. */
static bool may_begin(const struct access_caller *caller, const struct method *method) {
    return caller->role >= method->role ||
           (takes_grants(method) &&
            (caller->acls.rights || grants_highest(caller->grants) >= method->role));
}

/* Returns true if access_check refuses the request instead, and so can name its log. An append is
 * too large to be received only for that. */
static bool is_denied_later(const struct access_caller *caller, const struct method *method) {
    return caller->role != ROLE_NONE && !caller->similar &&
           (method->flags & (METHOD_OF_LOGS | METHOD_APPENDS)) == METHOD_OF_LOGS;
}

static void deny(struct rpc_permission *permission, const char *what,
                 const struct access_caller *caller, bool lacks_grant) {
    permission->status = REPLOG_PERMISSION_DENIED;
    (void)snprintf(permission->text, sizeof permission->text, "%.80s; \"%.100s\" has %s", what,
                   caller->name, caller->role == ROLE_NONE ? "no role" : role_name(caller->role));
    size_t n = strlen(permission->text);
    if (caller->has_only_acls)
        (void)snprintf(permission->text + n, sizeof permission->text - n, "%s",
                       lacks_grant ? ", and no ACL: see 'replog acl add'"
                                   : ": ACLs cover only named logs");
    else if (lacks_grant && caller->role != ROLE_NONE && !caller->grants[0] && !caller->similar)
        (void)snprintf(permission->text + n, sizeof permission->text - n,
                       "; see section [logs] of the access file" ACCESS_NO_LINE);
    else if (lacks_grant && caller->grants[0] && !caller->similar)
        (void)snprintf(
            permission->text + n, sizeof permission->text - n,
            ", and only grants to read: add \"append LOG\" in section [logs] of the access file");
    else if (caller->role == ROLE_LOGS && !caller->similar)
        (void)snprintf(permission->text + n, sizeof permission->text - n,
                       ", a role for the named logs in section [logs] of the access file");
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
    char what[96];
    permission->is_public = method && method->role == ROLE_NONE;
    if (method && method->role <= ROLE_READ && !(method->flags & METHOD_ASKS_MUCH))
        permission->max_message_bytes = permission->is_public ? PUBLIC_BYTES : QUESTION_BYTES;
    if (permission->is_public) return;
    replog_status status = access_identify(rules, r, &caller, &err);
    if (status != REPLOG_OK) {
        permission->status = status;
        permission->is_deferred = caller.awaits_check && method;
        (void)snprintf(permission->text, sizeof permission->text, "%.190s", err.text);
        return;
    }
    permission->is_privileged = caller.role >= ROLE_ADMIN && !caller.is_anonymous;
    if (!method) {
        permission->status = REPLOG_UNIMPLEMENTED;
        (void)snprintf(permission->text, sizeof permission->text, "no method %.180s", r->path);
    } else if (caller.is_doubtful && !may_begin(&caller, method) &&
               (takes_grants(method) || method->role == ROLE_LOGS)) {
        permission->status = REPLOG_UNAVAILABLE;
        (void)snprintf(permission->text, sizeof permission->text, ACLS_DOUBT);
    } else if (!may_begin(&caller, method) && !is_denied_later(&caller, method)) {
        (void)snprintf(what, sizeof what, "%s needs the role %s%s", strrchr(method->path, '/') + 1,
                       role_name(method->role),
                       takes_grants(method) && method->role > ROLE_LOGS
                           ? ", or such a grant for named logs"
                           : "");
        deny(permission, what, &caller, takes_grants(method));
    } else if ((r->forwarded_by || r->forwarded_caller) && caller.role != ROLE_MEMBER) {
        deny(permission, "forwarded calls need the role member", &caller, false);
    } else if (!may_begin(&caller, method)) {
        permission->max_message_bytes = QUESTION_BYTES;
    }
}
