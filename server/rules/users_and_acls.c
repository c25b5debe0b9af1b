#include "server/rules/users_and_acls.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <strings.h>

#include "kafka/groups/group_record.h"
#include "record/control_record.h"
#include "record/topic_names.h"
#include "server/rules/grants.h"

/* ---- Users */

struct right *users_find(const struct users_and_acls *s, struct slice user,
                         enum mechanism mechanism) {
    uint8_t key[USER_KEY_BYTES];
    if (user.size_bytes == 0 || user.size_bytes > USER_MAX_NAME_BYTES) return NULL;
    struct right *entry = rights_find(s->rights, user_key(user, mechanism, key));
    return entry && !(s->needs_trust && right_is_unconfirmed(s->rights, entry)) ? entry : NULL;
}

struct login_ticket users_ticket(const struct right *credential) {
    const struct slice key = credential->key, user = user_of_key(key);
    struct login_ticket ticket = {.mechanism = (enum mechanism)key.data[key.size_bytes - 1],
                                  .since_seq = credential->since_seq};
    memcpy(ticket.user, user.data, user.size_bytes);
    return ticket;
}

bool users_honour(const struct users_and_acls *s, const struct login_ticket *ticket) {
    const struct right *entry = users_find(s, slice_of_text(ticket->user), ticket->mechanism);
    return entry && entry->since_seq == ticket->since_seq;
}

static bool prove(const struct users_and_acls *s, const struct right *credential,
                  struct slice password, uint8_t proof[RIGHT_PROOF_BYTES]) {
    uint8_t text[sizeof s->secret + 8 + PASSWORD_MAX_BYTES];
    if (password.size_bytes > PASSWORD_MAX_BYTES) return false;
    memcpy(text, s->secret, sizeof s->secret);
    put_u64(text + sizeof s->secret, credential->seq);
    memcpy(text + sizeof s->secret + 8, password.data, password.size_bytes);
    return mechanism_hash(MECHANISM_SHA_256,
                          (struct slice){text, sizeof s->secret + 8 + password.size_bytes}, proof);
}

void users_remember(const struct users_and_acls *s, struct right *credential,
                    struct slice password) {
    (void)prove(s, credential, password, credential->proof);
}

struct right *users_recognize(const struct users_and_acls *s, struct slice user,
                              struct slice password) {
    uint8_t proof[RIGHT_PROOF_BYTES];
    for (enum mechanism m = MECHANISM_SHA_256; m < MECHANISMS; m++) {
        struct right *entry = users_find(s, user, m);
        if (entry && prove(s, entry, password, proof) &&
            CRYPTO_memcmp(proof, entry->proof, sizeof proof) == 0)
            return entry;
    }
    return NULL;
}

bool users_split_header(const char *authorization, struct slice *user, struct slice *password) {
    static const char scheme[] = "Bearer ";
    if (!authorization || strncasecmp(authorization, scheme, sizeof scheme - 1) != 0) return false;
    const char *token = authorization + sizeof scheme - 1, *colon = strchr(token, ':');
    if (!colon) return false;
    *user = (struct slice){(const uint8_t *)token, (size_t)(colon - token)};
    *password = slice_of_text(colon + 1);
    return true;
}

/* ---- ACLs */

struct slice acls_topic_of(struct slice log) {
    struct log_name copy = {""};
    struct slice topic;
    if (log.size_bytes >= sizeof copy.text || !memchr(log.data, '#', log.size_bytes)) return log;
    memcpy(copy.text, log.data, log.size_bytes);
    if (strcmp(copy.text, GROUP_LOG) == 0) return (struct slice){0};
    if (topics_split_mark(log, &topic) || topics_split_all(log, &topic) ||
        topics_split_name(copy.text, &topic, &(uint64_t){0}))
        log.size_bytes = topic.size_bytes;
    return log;
}

unsigned acls_needed(const struct method *method, struct slice log) {
    const enum role role = method->role;
    if (role <= ROLE_READ) return ACL_BIT(role == ROLE_READ ? ACL_READ : ACL_DESCRIBE);
    if (role == ROLE_APPEND)
        return ACL_BIT(ACL_WRITE) | (method->flags & METHOD_APPENDS ? 0 : ACL_BIT(ACL_READ));
    if (method->flags & METHOD_CREATES_LOG)
        return ACL_BIT(ACL_CREATE) |
               (acls_topic_of(log).size_bytes < log.size_bytes ? ACL_BIT(ACL_ALTER) : 0);
    if (method->flags & METHOD_DELETES_LOG)
        return ACL_BIT(acls_topic_of(log).size_bytes < log.size_bytes ? ACL_DELETE
                                                                      : ACL_DELETE_LOG);
    if (method->flags & METHOD_DROPS) return ACL_BIT(ACL_DELETE);
    return ACL_BIT(ACL_ALTER_CONFIGS) | (method->flags & METHOD_IMPORTS ? ACL_BIT(ACL_WRITE) : 0);
}

static enum role role_for(struct caller_rights caller, enum acl_resource resource,
                          struct slice name) {
    if (resource == ACL_CLUSTER || name.size_bytes == 0) return caller.role;
    return (resource == ACL_TOPIC ? grants_level : grants_id_level)(caller.grants, name);
}

struct verdict rights_judge(struct caller_rights caller, enum acl_resource resource,
                            struct slice name, enum acl_operation operation) {
    struct verdict v = {.is_permitted = true};
    if (caller.role >= ROLE_ADMIN || operation == ACL_NOTHING) return v;
    const struct slice covered = resource == ACL_TOPIC ? acls_topic_of(name) : name;
    if (operation == ACL_DELETE_LOG &&
        caller_acls_explain(caller.acls, resource, covered, ACL_DELETE, &v.acl) &&
        v.acl.permission == ACL_DENY)
        return (struct verdict){false, v.acl};
    bool deletes_all = operation == ACL_DELETE_TOPIC || operation == ACL_DELETE_LOG;
    bool asks_cluster =
        resource == ACL_TOPIC && covered.size_bytes && (operation == ACL_CREATE || deletes_all);
    if (deletes_all) operation = ACL_DELETE;
    if (asks_cluster)
        (void)caller_acls_explain(caller.acls, ACL_CLUSTER, slice_of_text(ACL_CLUSTER_NAME),
                                  operation, &v.acl);
    if (v.acl.permission == ACL_ALLOW) return v;
    v.is_permitted = caller_acls_explain(caller.acls, resource, covered, operation, &v.acl)
                         ? v.acl.permission == ACL_ALLOW
                         : role_for(caller, resource, name) >= acls_role_for(resource, operation);
    return v;
}

enum role acls_role_for(enum acl_resource resource, enum acl_operation operation) {
    bool only_looks = operation == ACL_DESCRIBE || operation == ACL_DESCRIBE_CONFIGS;
    if (operation == ACL_NOTHING) return ROLE_NONE;
    if (resource == ACL_CLUSTER)
        return only_looks || operation == ACL_IDEMPOTENT_WRITE ? ROLE_LOGS : ROLE_ADMIN;
    if (only_looks || operation == ACL_READ) return ROLE_READ;
    return operation == ACL_WRITE ? ROLE_APPEND : ROLE_ADMIN;
}

void acls_describe_denial(const char *caller, const struct acl *denial,
                          char text[ACLS_REFUSAL_BYTES]) {
    (void)snprintf(text, ACLS_REFUSAL_BYTES,
                   "a DENY for %s on %s %.*s%s applies to \"%.135s\": see 'replog acl check'",
                   acl_operation_name(denial->operation), acl_resource_name(denial->resource),
                   (int)min_u64(denial->name.size_bytes, ACL_MAX_TEXT_BYTES),
                   (const char *)denial->name.data, denial->pattern == ACL_PREFIXED ? "*" : "",
                   caller);
}

void acls_describe_lack(const char *caller, enum acl_resource resource, struct slice name,
                        unsigned operations, char text[ACLS_REFUSAL_BYTES]) {
    const struct slice topic = resource == ACL_TOPIC ? acls_topic_of(name) : name;
    if (operations >= ACL_BIT(ACL_DELETE_TOPIC)) operations = ACL_BIT(ACL_DELETE);
    int first = __builtin_ctz(operations), last = 31 - __builtin_clz(operations);
    if (topic.size_bytes) name = topic;
    (void)snprintf(text, ACLS_REFUSAL_BYTES,
                   "\"%.135s\" needs an ACL for %s%s%s on %s %.*s: see 'replog acl check'", caller,
                   acl_operation_name(first), first < last ? " and " : "",
                   first < last ? acl_operation_name(last) : "", acl_resource_name(resource),
                   (int)min_u64(name.size_bytes, ACL_MAX_TEXT_BYTES), (const char *)name.data);
}
