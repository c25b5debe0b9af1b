#include "server/kafka/access/flaws.h"

#include <stdio.h>
#include <strings.h>

#include "record/topic_names.h"
#include "server/rules/access_name.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/topics.h"

enum { MAX_FORMS = 16, PREFIX_BYTES = sizeof ACL_USER_PREFIX - 1 };

/* Compares a name with those of all known callers. */
struct search {
    const char *name;
    char forms[MAX_FORMS][RPC_NAME_BYTES]; /* plain ones: of the name, and of its words */
    size_t n_forms;
    bool is_known;
    char similar[RPC_NAME_BYTES]; /* empty: none */
};

static void copy_name(char copy[RPC_NAME_BYTES], struct slice name) {
    (void)snprintf(copy, RPC_NAME_BYTES, "%.*s", (int)name.size_bytes, (const char *)name.data);
}

static void add_form(struct search *s, const char *text, size_t n) {
    char copy[RPC_NAME_BYTES];
    copy_name(copy, (struct slice){(const uint8_t *)text, n});
    if (n && s->n_forms < MAX_FORMS) (void)access_name_plain(copy, s->forms[s->n_forms++]);
}

/* A subject resembles only a subject: CN=ann and ann may both name one certificate. */
static void compare(void *user, struct slice known) {
    struct search *s = user;
    char copy[RPC_NAME_BYTES], plain[RPC_NAME_BYTES];
    s->is_known |= slice_is(known, s->name);
    copy_name(copy, known);
    if (!strchr(copy, '=') != !strchr(s->name, '=')) return;
    (void)access_name_plain(copy, plain);
    for (size_t i = 0; i < s->n_forms; i++)
        if (strcmp(plain, s->forms[i]) == 0) memcpy(s->similar, copy, sizeof copy);
}

static void compare_all(const struct access_work *w, struct search *s) {
    add_form(s, s->name, strlen(s->name));
    for (const char *at = s->name; *at && !strchr(s->name, '='); at += *at != '\0') {
        size_t n = strcspn(at, ",;:| ");
        add_form(s, at, n);
        at += n;
    }
    access_each_name(w->r->s, compare, s);
    for (size_t i = 0; i < rights_count(w->rights); i++) {
        const struct right *entry = w->rights->items[i];
        struct credential c;
        struct acl acl;
        if (credential_decode(entry, &c))
            compare(s, user_of_key(entry->key));
        else if (acl_decode(entry->key, &acl) && acl.permission == ACL_ALLOW &&
                 acl.principal.size_bytes > PREFIX_BYTES)
            compare(s, (struct slice){acl.principal.data + PREFIX_BYTES,
                                      acl.principal.size_bytes - PREFIX_BYTES});
    }
}

/* Also reads the spellings that the tools of OpenSSL and Java print for people. */
bool flaws_common_name(struct slice subject, char name[RPC_NAME_BYTES]) {
    const char *at = (const char *)subject.data, *end = at + subject.size_bytes;
    const char separator = at < end && *at == '/' ? '/' : ',';
    name[0] = '\0';
    for (; at < end; at += at < end) {
        char part[sizeof "CN = " + RPC_NAME_BYTES];
        size_t n = 0;
        for (; at < end && *at != separator && *at != '+'; at++) {
            at += *at == '\\' && at + 1 < end;
            if (n < sizeof part - 1) part[n++] = *at;
        }
        part[n] = '\0';
        const char *key = part + strspn(part, " "), *value = strchr(key, '=');
        if (value && strcspn(key, " =") == 2 && strncasecmp(key, "CN", 2) == 0)
            copy_name(name, slice_of_text(value + 1 + strspn(value + 1, " ")));
    }
    return name[0] != '\0';
}

struct slice flaws_find(const struct access_work *w, const char *name) {
    struct request *r = w->r;
    struct search s = {.name = name};
    struct access_caller caller;
    if (!r->s->access) return slice_of_text(ACLS_UNUSED);
    if (!*name || strcmp(name, "*") == 0) return (struct slice){0};
    if (strcmp(name, "ANONYMOUS") == 0 && access_trusts_anonymous(r->s))
        return slice_of_text(
            "no ACL limits callers without credentials: use TLS without the setting insecure");
    (void)access_file_names(r->s, name, &caller, (char[GRANTS_BYTES]){0});
    if (caller.role >= ROLE_ADMIN ||
        (r->c->client.role >= ROLE_ADMIN && strcmp(name, r->c->client.name) == 0))
        return slice_of_text("no ACL limits the role admin: lower that role in the access file");
    compare_all(w, &s);
    if (s.is_known) return (struct slice){0};
    if (s.similar[0])
        return request_text(
            r,
            "no caller has this name: write exactly \"%s\", with one command for each "
            "name. For another caller, first add its user or an ALLOW",
            s.similar);
    if (name[strlen(name) - 1] == '*')
        return slice_of_text("a NAME is no pattern: use one command for each, or * for all");
    if (!strchr(name, '=')) return (struct slice){0};
    char plain[RPC_NAME_BYTES];
    return request_text(r,
                        "no ALLOW has exactly this subject, and any other order or part of one "
                        "matches no certificate: write the certificate's name%s%s",
                        flaws_common_name(slice_of_text(name), plain) ? ", " : "", plain);
}

/* Only a caller that could give itself all topics learns their names. */
struct slice flaws_find_in_topic(struct request *r, const char *name) {
    static const char type[] = "Topic:";
    size_t n = strlen(name), topic_bytes = strcspn(name, "#");
    bool is_prefix = n > 0 && name[n - 1] == '*';
    const char *similar = NULL;
    if (!rights_over_cluster(r, ACL_ALTER) || strcmp(name, "*") == 0) return (struct slice){0};
    n -= is_prefix;
    for (const struct topic_log *log = r->topics->logs; log < r->topics->logs + r->topics->n;
         log++) {
        size_t covered_bytes = acls_topic_of(slice_of_text(log->name)).size_bytes;
        if (is_prefix ? covered_bytes < n : covered_bytes != n) continue;
        if (strncmp(log->name, name, n) == 0) return (struct slice){0};
        if (strncasecmp(log->name, name, n) == 0) similar = log->name;
    }
    if (similar)
        return request_text(
            r, "no topic has this name: write exactly \"%.*s%s\", or create the other topic first",
            (int)n, similar, is_prefix ? "*" : "");
    if (name[topic_bytes] && topics_is_name((struct slice){(const uint8_t *)name, topic_bytes}))
        return request_text(r, "an ACL covers all partitions of a topic: omit '%s'",
                            name + topic_bytes);
    if (strncasecmp(name, type, sizeof type - 1) == 0)
        return request_text(r, "no topic has this name: omit '%.*s'", (int)sizeof type - 1, name);
    if (strcmp(name, ".*") == 0 || strcmp(name, ".+") == 0)
        return slice_of_text("a topic is no regular expression: write * for all");
    return (struct slice){0};
}
