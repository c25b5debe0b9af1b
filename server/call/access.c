#include "server/call/access.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "record/topic_names.h"
#include "server/call/access_impl.h"
#include "server/call/names.h"

enum { WARY_MS = 1000 };

static bool is_same_file(const struct stat *a, const struct stat *b) {
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino && a->st_size == b->st_size &&
           a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec;
}

/* ---- The rules in force */

/* Reads the file of the options, or creates empty rules if there is none. Takes the time of the
 * file first: if it changes meanwhile, it is read again. */
static struct access_rules *read_rules(const struct server *s, struct stat *file,
                                       replog_error *err) {
    const char *path = s->options.access;
    struct access_rules *rules = calloc(1, sizeof *rules);
    replog_status status = REPLOG_OK;
    if (!rules) status = error_no_memory(err, "the access rules");
    if (status == REPLOG_OK && path[0] && stat(path, file) != 0)
        status = error_errno(err, errno, "cannot read the access file %s", path);
    if (status == REPLOG_OK && path[0]) status = access_rules_read(path, rules, err);
    if (status == REPLOG_OK) return rules;
    free(rules);
    return NULL;
}

static void free_rules(struct access_rules *rules) {
    access_rules_clear(rules);
    free(rules);
}

bool access_has_tls(const struct server *s) {
    return s->access && (s->options.tls_cert[0] || !s->options.plaintext_logins[0]);
}

static bool trusts_anonymous(const struct server *s) {
    return s->options.insecure || !access_has_tls(s);
}

replog_status access_start(struct server *s, replog_error *err) {
    bool takes_passwords = options_take_passwords(&s->options, OPTIONS_OWN_PORT);
    if (takes_passwords && (s->options.insecure || !s->options.tls_cert[0]))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "plaintext_logins has listen, but that port would serve callers without a "
                         "password: remove listen there, or use TLS without the setting insecure");
    struct access *a = calloc(1, sizeof *a);
    if (!a) return error_no_memory(err, "the access rules");
    a->rules = read_rules(s, &a->file, err);
    if (!a->rules) {
        free(a);
        return err->status;
    }
    s->access = a;
    a->trusts_anonymous = trusts_anonymous(s);
    a->stored.needs_trust = access_has_tls(s);
    a->takes_passwords = takes_passwords;
    a->version = 1;
    mutex_init(&a->lock);
    return REPLOG_OK;
}

void access_free(struct server *s) {
    if (!s->access) return;
    mutex_destroy(&s->access->lock);
    free_rules(s->access->rules);
    rights_unref(s->access->stored.rights);
    free(s->access);
    s->access = NULL;
}

static bool is_renamed(void *user, struct slice log) {
    return names_stored(user, log).size_bytes < log.size_bytes;
}

static void rename_locked(struct server *s) {
    const struct access_rules *rules = s->access->rules;
    for (size_t i = 0; i < rules->n; i++)
        if (rules->rules[i].grants && grants_rename(rules->rules[i].grants, is_renamed, s))
            s->access->version++;
}

void access_rename(struct server *s) {
    if (!s->access) return;
    mutex_lock(&s->access->lock);
    rename_locked(s);
    mutex_unlock(&s->access->lock);
}

/* Returns true if the rules have changed. */
static bool reload(struct server *s, bool always) {
    struct access *a = s->access;
    struct stat now, read_at = {0};
    replog_error err;
    if (!a || !s->options.access[0]) return false;
    if (!always && stat(s->options.access, &now) == 0 && is_same_file(&now, &a->file)) return false;
    struct access_rules *rules = read_rules(s, &read_at, &err);
    a->is_invalid = !rules;
    if (!rules) {
        a->file = (struct stat){0}; /* tries again */
        log_problem(&s->log, LOG_ERROR, "access_file_invalid", log_text("error", err.text),
                    log_text("action", "the old rules stay in force"));
        return false;
    }
    mutex_lock(&a->lock);
    struct access_rules *old = a->rules;
    a->rules = rules;
    a->version++;
    if (s->replica) rename_locked(s);
    mutex_unlock(&a->lock);
    free_rules(old);
    a->file = read_at;
    log_event(&s->log, LOG_INFO, "access_rules_read", log_text("file", s->options.access),
              log_u64("rules", rules->n));
    return true;
}

bool access_reload(struct server *s, bool always) {
    struct access *a = s->access;
    if (!a) return false;
    mutex_lock(&a->lock);
    bool has_changed = a->trusts_anonymous != trusts_anonymous(s);
    a->trusts_anonymous = trusts_anonymous(s);
    if (has_changed) a->version++;
    mutex_unlock(&a->lock);
    return reload(s, always) || has_changed;
}

bool access_is_invalid(const struct server *s) {
    return s->access && s->access->is_invalid;
}

bool access_is_member(struct server *s, const struct rpc_identity *identity) {
    struct access_caller caller;
    mutex_lock(&s->access->lock);
    (void)access_identify(s->access->rules, &(struct access_request){.identity = identity}, &caller,
                          NULL);
    mutex_unlock(&s->access->lock);
    return caller.role == ROLE_MEMBER;
}

bool access_file_names(struct server *s, const char *name, struct access_caller *caller,
                       char grants[GRANTS_BYTES]) {
    *caller = (struct access_caller){.role = ROLE_LOGS, .grants = ""};
    if (!s->access) return false;
    mutex_lock(&s->access->lock);
    bool is_found = access_rules_find(s->access->rules, name, caller);
    (void)snprintf(grants, GRANTS_BYTES, "%s", caller->grants);
    mutex_unlock(&s->access->lock);
    caller->grants = grants;
    caller->similar = NULL;
    return is_found;
}

void access_each_name(struct server *s, void (*visit)(void *user, struct slice name), void *user) {
    if (!s->access) return;
    mutex_lock(&s->access->lock);
    const struct access_rules *rules = s->access->rules;
    for (size_t i = 0; i < rules->n; i++) visit(user, slice_of_text(rules->rules[i].name));
    mutex_unlock(&s->access->lock);
}

bool access_trusts_anonymous(struct server *s) {
    if (!s->access) return true;
    mutex_lock(&s->access->lock);
    bool trusts = s->access->trusts_anonymous;
    mutex_unlock(&s->access->lock);
    return trusts;
}

bool access_has_tokens(struct server *s) {
    if (!s->access) return false;
    mutex_lock(&s->access->lock);
    const struct access_rules *rules = s->access->rules;
    size_t i = 0;
    while (i < rules->n && rules->rules[i].section != ACCESS_TOKENS) i++;
    bool has_one = i < rules->n;
    mutex_unlock(&s->access->lock);
    return has_one;
}

/* ---- The stored rights in force */

static void judge_doubt_locked(struct access *a) {
    struct users_and_acls *stored = &a->stored;
    bool matters = rights_decide_access(stored->rights) || !stored->is_loaded;
    bool is_doubtful = matters && clock_mono_ms() >= a->valid_ms;
    a->doubt_ms = matters && !is_doubtful ? a->valid_ms : 0;
    if (stored->is_doubtful != is_doubtful) a->version++;
    stored->is_doubtful = is_doubtful;
}

/* The clock decides, because a process may have stood still, without any tick. */
static bool has_lapsed(const struct access *a) {
    uint64_t doubt_ms = a->doubt_ms;
    return doubt_ms && clock_mono_ms() >= doubt_ms;
}

void access_lock(struct access *a) {
    mutex_lock(&a->lock);
    if (has_lapsed(a)) judge_doubt_locked(a);
}

uint64_t access_version(struct server *s) {
    struct access *a = s->access;
    if (a && has_lapsed(a)) {
        access_lock(a);
        mutex_unlock(&a->lock);
    }
    return a ? a->version : 1;
}

void access_adopt(struct access *a, struct rights *rights, uint64_t valid_ms) {
    struct users_and_acls *stored = &a->stored;
    struct rights *old = NULL;
    mutex_lock(&a->lock);
    if (rights && (!stored->rights || rights->seq > stored->rights->seq)) {
        old = stored->rights;
        stored->rights = rights_ref(rights);
        a->version++;
    }
    stored->is_loaded |= valid_ms != 0;
    stored->is_unfilled &= !stored->is_loaded;
    a->valid_ms = max_u64(a->valid_ms, valid_ms);
    judge_doubt_locked(a);
    mutex_unlock(&a->lock);
    rights_unref(old);
}

void access_note_unfilled(struct access *a, bool is_unfilled) {
    mutex_lock(&a->lock);
    is_unfilled &= !a->stored.is_loaded;
    if (a->stored.is_unfilled != is_unfilled) a->version++;
    a->stored.is_unfilled = is_unfilled;
    mutex_unlock(&a->lock);
}

struct access_figures access_figures(struct server *s) {
    access_lock(s->access);
    const struct users_and_acls *stored = &s->access->stored;
    const struct rights *t = stored->rights;
    const struct access_figures figures = {t ? t->n_users : 0, t ? t->n_acls : 0,
                                           t && stored->needs_trust ? t->n_unconfirmed : 0,
                                           stored->is_doubtful};
    mutex_unlock(&s->access->lock);
    return figures;
}

/* ---- Calls */

/* Without TLS, this port ignores credentials. */
static struct access_request request_of(const struct access *a, const struct rpc_call *call,
                                        const char *path, const struct method *method) {
    return (struct access_request){
        .path = path,
        .method = method,
        .identity = rpc_call_identity(call),
        .authorization = a->stored.needs_trust ? rpc_call_metadata(call, "authorization") : NULL,
        .is_plain = !rpc_call_is_encrypted(call),
        .takes_passwords = a->takes_passwords,
        .stored = &a->stored,
        .peer = rpc_call_peer(call),
        .forwarded_by = rpc_call_metadata(call, "replog-forwarded"),
        .forwarded_caller = rpc_call_metadata(call, "replog-caller"),
        .trusts_anonymous = a->trusts_anonymous};
}

static void log_denial(struct server *s, const struct rpc_call *call, const char *text) {
    stats_add(&s->stats.denials, 1);
    log_problem(&s->log, LOG_WARN, "call_denied",
                log_object(log_client("address", rpc_call_peer(call))), log_text("error", text));
}

void access_log_anonymous(struct server *s, const char *address) {
    if (!access_has_tls(s)) return;
    log_problem(&s->log, LOG_WARN, "anonymous_call", log_object(log_client("address", address)),
                log_text("consequence", "fails without the setting insecure"));
}

static uint64_t hash_login(const struct access *a, const struct rpc_call *call) {
    const char *peer = rpc_call_peer(call), *header = rpc_call_metadata(call, "authorization");
    return hash128(header, strlen(header), hash128(peer, strlen(peer), a->stored.secret[0]).low)
        .low;
}

void access_note_proven(struct access *a, const struct rpc_call *call) {
    mutex_lock(&a->lock);
    uint64_t hash = hash_login(a, call);
    a->proven[hash % ACCESS_PROVEN_SLOTS] = hash;
    mutex_unlock(&a->lock);
}

/* A quick answer to the right password would reveal each wrong guess, also to a client that waits
 * for no refusal. So it takes its turn, too (logins.h). */
static void pace_password_locked(struct access *a, const struct rpc_call *call,
                                 const struct access_request *request,
                                 struct rpc_permission *permission) {
    struct slice user, password;
    if (permission->is_public || !users_split_header(request->authorization, &user, &password))
        return;
    uint64_t hash = hash_login(a, call), *slot = &a->proven[hash % ACCESS_PROVEN_SLOTS];
    if (*slot == hash) return;
    struct access_caller caller;
    uint64_t now_ms = clock_mono_ms();
    (void)access_identify(a->rules, request, &caller, NULL);
    if (caller.awaits_check) a->wary_until_ms = now_ms + WARY_MS;
    if (!caller.awaits_check && !users_recognize(&a->stored, user, password)) return;
    if (now_ms >= a->wary_until_ms) {
        *slot = hash;
        return;
    }
    *permission = (struct rpc_permission){.status = REPLOG_UNAVAILABLE,
                                          .text = ACCESS_UNCHECKED,
                                          .max_message_bytes = permission->max_message_bytes,
                                          .is_deferred = request->method != NULL};
}

void access_permit(struct server *s, const struct rpc_call *call, const char *path,
                   const struct method *method, struct rpc_permission *permission) {
    struct access *a = s->access;
    access_lock(a);
    const struct access_request request = request_of(a, call, path, method);
    access_decide(a->rules, &request, permission);
    pace_password_locked(a, call, &request, permission);
    mutex_unlock(&a->lock);
    if (permission->status == REPLOG_PERMISSION_DENIED ||
        permission->status == REPLOG_UNAUTHENTICATED)
        log_denial(s, call, permission->text);
    bool has_credentials = request.identity || request.authorization;
    if (permission->status == REPLOG_OK && !has_credentials && method && method->role != ROLE_NONE)
        access_log_anonymous(s, rpc_call_peer(call));
}

replog_status access_identify_locked(const struct access *a, const struct rpc_call *call,
                                     struct access_caller *caller, replog_error *err) {
    const struct access_request request = request_of(a, call, "", NULL);
    return access_identify(a->rules, &request, caller, err);
}

/* Returns a header of a forwarded call, or NULL. access_decide permits those to members only. */
static const char *forwarded_header(const struct rpc_call *call, const char *name) {
    return rpc_call_metadata(call, "replog-forwarded") ? rpc_call_metadata(call, name) : NULL;
}

/* ---- Requests */

static bool uses_sessions(const struct method *method) {
    return method->flags & (METHOD_APPENDS | METHOD_OF_SESSIONS);
}

void access_write_owner(struct session_owner owner, char text[ACCESS_OWNER_BYTES]) {
    (void)snprintf(text, ACCESS_OWNER_BYTES, "%016" PRIx64 "%016" PRIx64, owner.high, owner.low);
}

/* Sets *owner from the header replog-owner, if a forwarded call has it. */
static replog_status read_owner(const struct rpc_call *call, struct session_owner *owner,
                                replog_error *err) {
    enum { DIGITS = ACCESS_OWNER_BYTES - 1 };
    const char *text = forwarded_header(call, "replog-owner");
    char high[DIGITS / 2 + 1] = "";
    if (!text) return REPLOG_OK;
    if (strlen(text) != DIGITS || strspn(text, "0123456789abcdef") != DIGITS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "replog-owner needs %d hexadecimal digits",
                         DIGITS);
    memcpy(high, text, DIGITS / 2);
    *owner =
        (struct session_owner){strtoull(high, NULL, 16), strtoull(text + DIGITS / 2, NULL, 16)};
    return REPLOG_OK;
}

/* Fills a ticket from the rules in force. The owner must stay the same, because the leader gets it
 * only at the beginning of a forwarded stream. */
static replog_status renew_locked(const struct access *a, const struct rpc_call *call,
                                  const struct method *method, struct access_ticket *ticket,
                                  replog_error *err) {
    struct access_caller caller;
    struct session_owner owner = {0};
    replog_status status = access_identify_locked(a, call, &caller, err);
    if (status == REPLOG_OK && uses_sessions(method)) {
        if (!access_owner_of(&caller, &owner)) return error_no_memory(err, "the hash of a name");
        if (caller.role == ROLE_MEMBER) status = read_owner(call, &owner, err);
    }
    if (status != REPLOG_OK) return status;
    if (ticket->version == 0) ticket->owner = owner;
    if (!session_owner_equals(ticket->owner, owner))
        return error_set(
            err, REPLOG_PERMISSION_DENIED,
            "the role or the name of \"%s\" has changed during the call: open a new session",
            caller.name);
    ticket->version = a->version;
    ticket->role = caller.role;
    ticket->grants = caller.grants;
    ticket->acls = caller.acls;
    return REPLOG_OK;
}

/* Returns the first refusal among a set of operations on a log, if there is one. */
static struct verdict judge_all(struct caller_rights rights, struct slice log,
                                unsigned operations) {
    struct verdict v = {.is_permitted = true};
    for (; operations && v.is_permitted; operations &= operations - 1)
        v = rights_judge(rights, ACL_TOPIC, log, (enum acl_operation)__builtin_ctz(operations));
    return v;
}

static replog_status check_locked(const struct access *a, const struct rpc_call *call,
                                  const struct method *method, struct slice log,
                                  const struct access_ticket *ticket, replog_error *err) {
    const struct caller_rights rights = {ticket->role, ticket->grants, &ticket->acls};
    const unsigned operations = acls_needed(method, log);
    enum role role = access_role_for(ticket->role, ticket->grants, log);
    struct verdict v = {.is_permitted = role >= method->role};
    if (method->flags & METHOD_OF_SESSIONS)
        v.is_permitted |=
            grants_highest(ticket->grants) >= method->role || caller_acls_may_write(&ticket->acls);
    else if (log.size_bytes)
        v = judge_all(rights, log, operations);
    if (v.is_permitted) return REPLOG_OK;
    struct access_caller caller;
    const char *what = strrchr(method->path, '/') + 1, *needed = role_name(method->role);
    char lack[ACLS_REFUSAL_BYTES];
    (void)access_identify_locked(a, call, &caller, NULL);
    if (caller.is_doubtful) return error_set(err, REPLOG_UNAVAILABLE, ACLS_DOUBT);
    if (v.acl.permission == ACL_DENY || (caller.has_only_acls && log.size_bytes)) {
        if (v.acl.permission == ACL_DENY)
            acls_describe_denial(caller.name, &v.acl, lack);
        else
            acls_describe_lack(caller.name, ACL_TOPIC, log, operations, lack);
        return error_set(err, REPLOG_PERMISSION_DENIED, "%s: %s", what, lack);
    }
    if (caller.has_only_acls)
        return error_set(
            err, REPLOG_PERMISSION_DENIED, "%s needs %s; \"%s\" has only ACLs%s", what,
            method->flags & METHOD_OF_SESSIONS ? "a right to write" : "a log", caller.name,
            method->flags & METHOD_OF_SESSIONS ? " without WRITE"
                                               : ", which do not cover the default log");
    if (log.size_bytes == 0)
        return error_set(err, REPLOG_PERMISSION_DENIED,
                         "%s needs the role %s if it names no log; \"%s\" has %s", what, needed,
                         caller.name, role_name(role));
    struct log_name name;
    char for_topic[sizeof(struct grant_text) + 8] = "";
    uint64_t index;
    (void)snprintf(name.text, sizeof name.text, "%.*s", (int)log.size_bytes,
                   (const char *)log.data);
    if (topics_split_all(log, &(struct slice){0}) ||
        (topics_split_name(name.text, &(struct slice){0}, &index) && index > 0))
        (void)snprintf(for_topic, sizeof for_topic, " or \"%s\"",
                       grants_for_partition(method->role, name.text).text);
    return error_set(err, REPLOG_PERMISSION_DENIED,
                     "%s needs the grant \"%s %s\"%s; \"%s\" has %s for this log: see section "
                     "[logs] of the access file%s%s",
                     what, needed, name.text, for_topic, caller.name, role_name(role),
                     caller.role == ROLE_NONE || caller.grants[0] ? "" : ACCESS_NO_LINE,
                     log.data[0] == '#' ? ". " GRANTS_QUOTE : "");
}

replog_status access_check(struct server *s, const struct rpc_call *call,
                           const struct method *method, struct slice log,
                           struct access_ticket *ticket, replog_error *err) {
    struct access *a = s->access;
    if (!a) { /* but while a cluster changes to TLS, the member that forwards may have it */
        if (ticket->version) return REPLOG_OK;
        ticket->version = 1;
        return read_owner(call, &ticket->owner, err);
    }
    if (ticket->version == a->version && access_role_for(ticket->role, "", log) >= method->role)
        return REPLOG_OK;
    access_lock(a);
    replog_status status =
        ticket->version == a->version ? REPLOG_OK : renew_locked(a, call, method, ticket, err);
    if (status == REPLOG_OK) status = check_locked(a, call, method, log, ticket, err);
    mutex_unlock(&a->lock);
    if (status == REPLOG_PERMISSION_DENIED || status == REPLOG_UNAUTHENTICATED)
        log_denial(s, call, err->text);
    return status;
}

/* ---- Callers */

void access_find_grants(struct server *s, const struct rpc_call *call, char grants[GRANTS_BYTES]) {
    struct access *a = s->access;
    struct access_caller caller;
    if (rpc_call_metadata(call, "replog-forwarded")) {
        const char *sent = rpc_call_metadata(call, "replog-grants");
        (void)snprintf(grants, GRANTS_BYTES, "%s", sent ? sent : "");
    } else if (a) {
        mutex_lock(&a->lock);
        (void)access_identify_locked(a, call, &caller, NULL);
        (void)snprintf(grants, GRANTS_BYTES, "%s",
                       caller.role >= ROLE_ADMIN ? GRANTS_ALL : caller.grants);
        mutex_unlock(&a->lock);
    } else {
        (void)snprintf(grants, GRANTS_BYTES, GRANTS_ALL);
    }
}

/* Replaces characters that a header cannot contain. */
static void make_printable(char *text) {
    for (char *c = text; *c; c++) {
        bool is_outer_space = *c == ' ' && (c == text || c[1] == '\0');
        if (*c < ' ' || *c > '~' || is_outer_space) *c = '?';
    }
}

static enum role role_for_log(const struct access_caller *caller, struct slice log) {
    enum role role = access_role_for(caller->role, caller->grants, log);
    const struct caller_rights rights = {caller->role, caller->grants, &caller->acls};
    if (log.size_bytes == 0 || !caller->acls.rights) return role;
    if (!rights_judge(rights, ACL_TOPIC, log, ACL_READ).is_permitted) return ROLE_NONE;
    if (!rights_judge(rights, ACL_TOPIC, log, ACL_WRITE).is_permitted) return ROLE_READ;
    return role > ROLE_APPEND ? role : ROLE_APPEND;
}

void access_find_caller(struct server *s, const struct rpc_call *call, struct slice log,
                        struct access_caller *caller) {
    struct access *a = s->access;
    const char *first = forwarded_header(call, "replog-caller"),
               *role = rpc_call_metadata(call, "replog-role");
    *caller = (struct access_caller){.name = "anonymous", .role = a ? ROLE_NONE : ROLE_MEMBER};
    if (first) {
        (void)snprintf(caller->name, sizeof caller->name, "%s", first);
        const char *principal = rpc_call_metadata(call, "replog-principal");
        caller->is_user = principal && *principal == PRINCIPAL_OF_USER;
        if (a && role) (void)role_parse(role, strlen(role), &caller->role);
    } else if (a) {
        access_lock(a);
        (void)access_identify_locked(a, call, caller, NULL);
        caller->role = role_for_log(caller, log);
        mutex_unlock(&a->lock);
        caller->acls = (struct caller_acls){0};
        caller->similar = NULL;
        caller->grants = NULL;
    }
    make_printable(caller->name);
}

static bool is_owner(const struct access_caller *caller, const char *consumer) {
    if (caller->role >= ROLE_APPEND) return true;
    static const char token[] = "token:";
    const char *name = caller->is_user ? access_own_name(caller) : caller->name;
    if (!caller->is_user && strncmp(name, token, sizeof token - 1) == 0) name += sizeof token - 1;
    size_t n = strlen(name);
    return n > 0 && strncmp(consumer, name, n) == 0 && (!consumer[n] || consumer[n] == '/');
}

bool access_owns(struct server *s, const struct rpc_call *call, struct slice log,
                 const char *consumer) {
    struct access_caller caller;
    access_find_caller(s, call, log, &caller);
    return is_owner(&caller, consumer);
}

replog_status access_check_group(struct server *s, const struct rpc_call *call,
                                 struct slice consumer, unsigned operations, replog_error *err) {
    struct access_caller caller = {0};
    char text[ACLS_REFUSAL_BYTES] = "";
    if (!s->access) return REPLOG_OK;
    access_lock(s->access);
    if (rights_decide_access(s->access->stored.rights))
        (void)access_identify_locked(s->access, call, &caller, NULL);
    for (; caller.acls.rights && operations && !text[0]; operations &= operations - 1) {
        const struct verdict v =
            rights_judge((struct caller_rights){caller.role, caller.grants, &caller.acls},
                         ACL_GROUP, consumer, (enum acl_operation)__builtin_ctz(operations));
        if (v.acl.permission == ACL_DENY) acls_describe_denial(caller.name, &v.acl, text);
    }
    mutex_unlock(&s->access->lock);
    if (!text[0]) return REPLOG_OK;
    log_denial(s, call, text);
    return error_set(err, REPLOG_PERMISSION_DENIED, "%s", text);
}

replog_status access_check_reader(struct server *s, const struct rpc_call *call, struct slice log,
                                  const char *consumer, replog_error *err) {
    struct access_caller caller;
    if (!s->access || rpc_call_metadata(call, "replog-forwarded") ||
        access_owns(s, call, log, consumer))
        return REPLOG_OK;
    access_lock(s->access);
    (void)access_identify_locked(s->access, call, &caller, NULL);
    bool may = rights_judge((struct caller_rights){caller.role, caller.grants, &caller.acls},
                            ACL_GROUP, slice_of_text(consumer), ACL_READ)
                   .is_permitted;
    mutex_unlock(&s->access->lock);
    if (may) return REPLOG_OK;
    if (caller.is_doubtful || caller.awaits_check)
        return error_set(err, REPLOG_UNAVAILABLE, ACLS_DOUBT);
    (void)error_set(
        err, REPLOG_PERMISSION_DENIED,
        "consumer %.100s is not named after \"%.100s\": only its owner, a reader of the group "
        "with that name, and callers with the %s append may move it. See 'replog acl add'",
        consumer, caller.name, log.size_bytes ? "grant" : "role");
    log_denial(s, call, err->text);
    return err->status;
}

replog_status access_check_worker(struct server *s, const struct rpc_call *call, struct slice log,
                                  const char *consumer, replog_error *err) {
    struct access_caller caller;
    replog_error why;
    if (!s->access) return REPLOG_OK;
    access_find_caller(s, call, log, &caller);
    if (caller.role >= ROLE_READ && is_owner(&caller, consumer)) return REPLOG_OK;
    if (caller.is_doubtful || caller.awaits_check)
        return error_set(err, REPLOG_UNAVAILABLE, ACLS_DOUBT);
    (void)error_set(&why, REPLOG_PERMISSION_DENIED,
                    "the jobs of consumer %s need the %s append for its log, or read if the "
                    "consumer has the caller's name; \"%s\" has %s",
                    consumer, log.size_bytes ? "grant" : "role", caller.name,
                    role_name(caller.role));
    log_denial(s, call, why.text);
    return error_set(err, why.status, "%s", why.text);
}

void access_log_call(struct server *s, const struct rpc_call *call, const char *path,
                     const char *request) {
    struct access_caller caller;
    access_find_caller(s, call, (struct slice){0}, &caller);
    log_event(&s->log, LOG_INFO, "admin_call", log_text("method", strrchr(path, '/') + 1),
              log_text("caller", caller.name), log_client("address", rpc_call_peer(call)),
              log_text("forwarded_by", rpc_call_metadata(call, "replog-forwarded")),
              log_text("request", request));
}
