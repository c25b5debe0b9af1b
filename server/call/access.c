#include "server/call/access.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/error.h"
#include "base/thread.h"

struct access {
    struct mutex lock;          /* guards the next two fields, and is never held for long */
    struct access_rules *rules; /* never NULL */
    bool trusts_anonymous;
    struct stat file; /* when it was read; only for the main thread */
};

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

replog_status access_start(struct server *s, replog_error *err) {
    struct access *a = calloc(1, sizeof *a);
    if (!a) return error_no_memory(err, "the access rules");
    a->rules = read_rules(s, &a->file, err);
    if (!a->rules) {
        free(a);
        return err->status;
    }
    a->trusts_anonymous = s->options.insecure;
    mutex_init(&a->lock);
    s->access = a;
    return REPLOG_OK;
}

void access_free(struct server *s) {
    if (!s->access) return;
    mutex_destroy(&s->access->lock);
    free(s->access->rules);
    free(s->access);
    s->access = NULL;
}

/* Returns true if the rules have changed. */
static bool reload(struct server *s, bool always) {
    struct access *a = s->access;
    struct stat now, read_at = {0};
    replog_error err;
    if (!a || !s->options.access[0]) return false;
    if (!always && stat(s->options.access, &now) == 0 && is_same_file(&now, &a->file)) return false;
    struct access_rules *rules = read_rules(s, &read_at, &err);
    if (!rules) {
        a->file = (struct stat){0}; /* tries again */
        log_problem(&s->log, LOG_ERROR, "access_file_invalid", log_text("error", err.text),
                    log_text("action", "the old rules stay in force"));
        return false;
    }
    mutex_lock(&a->lock);
    struct access_rules *old = a->rules;
    a->rules = rules;
    mutex_unlock(&a->lock);
    free(old);
    a->file = read_at;
    log_event(&s->log, LOG_INFO, "access_rules_read", log_text("file", s->options.access),
              log_u64("rules", rules->n));
    return true;
}

bool access_reload(struct server *s, bool always) {
    struct access *a = s->access;
    if (!a) return false;
    mutex_lock(&a->lock);
    bool has_changed = a->trusts_anonymous != s->options.insecure;
    a->trusts_anonymous = s->options.insecure;
    mutex_unlock(&a->lock);
    return reload(s, always) || has_changed;
}

bool access_is_member(struct server *s, const struct rpc_identity *identity) {
    struct access_caller caller;
    mutex_lock(&s->access->lock);
    (void)access_identify(s->access->rules, &(struct access_request){.identity = identity}, &caller,
                          NULL);
    mutex_unlock(&s->access->lock);
    return caller.role == ROLE_MEMBER;
}

/* ---- Calls */

static struct access_request request_of(const struct access *a, const struct rpc_call *call,
                                        const char *path, const struct method *method) {
    return (struct access_request){.path = path,
                                   .method = method,
                                   .identity = rpc_call_identity(call),
                                   .authorization = rpc_call_metadata(call, "authorization"),
                                   .forwarded_by = rpc_call_metadata(call, "replog-forwarded"),
                                   .forwarded_caller = rpc_call_metadata(call, "replog-caller"),
                                   .trusts_anonymous = a->trusts_anonymous};
}

void access_permit(struct server *s, const struct rpc_call *call, const char *path,
                   const struct method *method, struct rpc_permission *permission) {
    struct access *a = s->access;
    mutex_lock(&a->lock);
    const struct access_request request = request_of(a, call, path, method);
    access_decide(a->rules, &request, permission);
    mutex_unlock(&a->lock);
    if (permission->status == REPLOG_PERMISSION_DENIED ||
        permission->status == REPLOG_UNAUTHENTICATED)
        log_problem(&s->log, LOG_WARN, "call_denied",
                    log_object(log_client("address", rpc_call_peer(call))),
                    log_text("error", permission->text));
    bool has_credentials = request.identity || request.authorization;
    if (permission->status == REPLOG_OK && !has_credentials && method && method->role != ROLE_NONE)
        log_problem(&s->log, LOG_WARN, "anonymous_call",
                    log_object(log_client("address", rpc_call_peer(call))),
                    log_text("consequence", "fails without the setting insecure"));
}

/* Replaces characters that a header cannot contain. */
static void make_printable(char *text) {
    for (char *c = text; *c; c++) {
        bool is_outer_space = *c == ' ' && (c == text || c[1] == '\0');
        if (*c < ' ' || *c > '~' || is_outer_space) *c = '?';
    }
}

void access_find_caller(struct server *s, const struct rpc_call *call,
                        struct access_caller *caller) {
    struct access *a = s->access;
    const char *first = rpc_call_metadata(call, "replog-caller"),
               *role = rpc_call_metadata(call, "replog-role");
    *caller = (struct access_caller){.name = "anonymous", .role = a ? ROLE_NONE : ROLE_MEMBER};
    if (first) {
        (void)snprintf(caller->name, sizeof caller->name, "%s", first);
        if (a && role) (void)role_parse(role, strlen(role), &caller->role);
    } else if (a) {
        mutex_lock(&a->lock);
        const struct access_request request = request_of(a, call, "", NULL);
        (void)access_identify(a->rules, &request, caller, NULL);
        mutex_unlock(&a->lock);
    }
    make_printable(caller->name);
}

bool access_owns(struct server *s, const struct rpc_call *call, const char *consumer) {
    struct access_caller caller;
    access_find_caller(s, call, &caller);
    if (caller.role >= ROLE_APPEND) return true;
    static const char token[] = "token:";
    const char *name = caller.name;
    if (strncmp(name, token, sizeof token - 1) == 0) name += sizeof token - 1;
    size_t n = strlen(name);
    return n > 0 && strncmp(consumer, name, n) == 0 && (!consumer[n] || consumer[n] == '/');
}

void access_log_call(struct server *s, const struct rpc_call *call, const char *path,
                     const char *request) {
    struct access_caller caller;
    access_find_caller(s, call, &caller);
    log_event(&s->log, LOG_INFO, "admin_call", log_text("method", strrchr(path, '/') + 1),
              log_text("caller", caller.name), log_client("address", rpc_call_peer(call)),
              log_text("forwarded_by", rpc_call_metadata(call, "replog-forwarded")),
              log_text("request", request));
}
