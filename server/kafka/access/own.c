/* CheckAccess and ConfirmAccess, replog's own APIs for `replog acl check` and `replog acl confirm`.
 * Only Admin.Kafka offers them. */
#include "server/kafka/access/changes.h"
#include "server/kafka/access/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"

static struct slice take_text(struct request *r, struct buffer *text) {
    const struct slice copy = request_copy(r, (struct slice){text->data, text->size_bytes});
    r->arena.failed |= text->failed;
    buffer_free(text);
    return copy;
}

static const char *text_of(struct request *r, struct slice s) {
    return (const char *)request_text(r, "%.*s", (int)s.size_bytes, (const char *)s.data).data;
}

/* ---- CheckAccess */

static void list_operations(unsigned operations, struct buffer *text) {
    const char *separator = "";
    for (enum acl_operation i = ACL_READ; i < ACL_OPERATIONS; i++) {
        if (!(operations & ACL_BIT(i))) continue;
        buffer_printf(text, "%s%s", separator, acl_operation_name(i));
        separator = ", ";
    }
    if (!operations) buffer_printf(text, "no right");
}

static void explain_acls(const struct caller_acls *acls, const struct acl *asked, const char *name,
                         bool is_permitted, struct buffer *text) {
    const enum acl_resource resource = (enum acl_resource)asked->resource;
    const enum acl_operation operation = (enum acl_operation)asked->operation;
    const struct slice topic = resource == ACL_TOPIC ? acls_topic_of(asked->name) : asked->name;
    struct acl reason;
    bool has_reason = caller_acls_explain(acls, resource, topic, operation, &reason);
    if (is_permitted && !(has_reason && reason.permission == ACL_ALLOW))
        has_reason = caller_acls_explain(acls, ACL_CLUSTER, slice_of_text(ACL_CLUSTER_NAME),
                                         operation, &reason);
    if (has_reason) {
        buffer_printf(text, "by the ACL ");
        acl_print(&reason, text);
        return;
    }
    buffer_printf(text, "no ACL permits %s. " ACL_USER_PREFIX "%s has ",
                  acl_operation_name(operation), name);
    list_operations(caller_acls_operations(acls, resource, topic), text);
}

static bool is_user(const struct access_work *w, const char *name) {
    const struct users_and_acls stored = {w->rights, .needs_trust = access_has_tls(w->r->s)};
    return users_find(&stored, slice_of_text(name), MECHANISM_SHA_256) ||
           users_find(&stored, slice_of_text(name), MECHANISM_SHA_512);
}

static enum step check_access(struct request *r) {
    const struct kafka_check_access_request *in = r->in;
    struct kafka_check_access_reply *out = r->out;
    const struct access_work *w = r->state;
    const struct acl asked = {in->resource_type, in->resource_name, .operation = in->operation};
    const enum acl_resource resource = (enum acl_resource)asked.resource;
    const char *name = text_of(r, in->user);
    const char *peer = (const char *)request_text(
                           r, memchr(in->host.data, ':', in->host.size_bytes) ? "[%s]:0" : "%s:0",
                           text_of(r, in->host))
                           .data;
    const struct caller_acls acls =
        caller_acls_of(w->rights, access_has_tls(r->s), (struct principal){name, "", peer});
    char grants[GRANTS_BYTES];
    struct buffer text = {0};
    bool is_in_file = access_file_names(r->s, name, grants), has_password = is_user(w, name);
    bool by_acls = acls_permit(&acls, resource, asked.name, ACL_BIT(asked.operation));
    bool by_file =
        is_in_file && access_client_may(&(struct access_client){.grants = grants}, resource,
                                        asked.name, (enum acl_operation)asked.operation);
    out->is_known = has_password || is_in_file;
    out->is_permitted = by_acls || (by_file && !has_password);
    if (out->is_permitted && !by_acls)
        buffer_printf(&text, "by the line for %s in section [logs] of the leader's access file",
                      name);
    else
        explain_acls(&acls, &asked, name, by_acls, &text);
    out->reason = take_text(r, &text);
    if (by_file && !out->is_permitted)
        request_warn(
            r,
            "that is for the user. The access file permits it to the certificate or token with this name");
    if (!has_password && !is_in_file)
        request_warn(
            r,
            "no user has this name, and the access file lacks it. The role in a certificate is not considered");
    access_work_warn(w);
    return STEP_DONE;
}

enum step check_access_begin(struct request *r) {
    const struct kafka_check_access_request *in = r->in;
    struct kafka_check_access_reply *out = r->out;
    const struct acl asked = {in->resource_type,  in->resource_name,  ACL_LITERAL,
                              slice_of_text(":"), slice_of_text("*"), in->operation,
                              ACL_ALLOW};
    replog_error err;
    out->error_code = rights_need_over_cluster(r, ACL_DESCRIBE);
    if (out->error_code) return STEP_DONE;
    if (!acl_check(&asked, &err)) return access_work_begin(r, check_access);
    out->error_code = KAFKA_INVALID_REQUEST;
    request_log_refusal(r, NULL, err.text);
    return STEP_DONE;
}

/* ---- ConfirmAccess. A confirmation names the seq of a listing, so it covers nothing unseen. */

static enum step finish_confirmation(struct request *r) {
    ((struct kafka_confirm_access_reply *)r->out)->error_code =
        ((struct access_work *)r->state)->error;
    return STEP_DONE;
}

static void describe_entry(const struct right *entry, struct buffer *text) {
    struct acl acl;
    struct credential c;
    if (acl_decode(entry->key, &acl))
        acl_print(&acl, text);
    else if (credential_decode(entry, &c))
        buffer_printf(text, "user %.*s with %s", (int)user_of_key(entry->key).size_bytes,
                      (const char *)user_of_key(entry->key).data, mechanism_name(c.mechanism));
}

static enum step confirm_access(struct request *r) {
    const struct kafka_confirm_access_request *in = r->in;
    struct kafka_confirm_access_reply *out = r->out;
    struct access_work *w = r->state;
    if (!w->rights) return STEP_DONE;
    if (in->seq > 0) {
        w->confirmed_seq = min_u64((uint64_t)in->seq, w->rights->seq);
        request_log_call(
            r, request_text(r, "confirm up to seq %llu", (unsigned long long)w->confirmed_seq));
        return access_work_commit(w, finish_confirmation);
    }
    out->seq = (int64_t)w->rights->seq;
    if (!KAFKA_FILL(&r->arena, out->entries, w->rights->n_unconfirmed)) return STEP_DONE;
    for (size_t i = 0, n = 0; i < w->rights->n; i++) {
        struct buffer text = {0};
        if (!right_is_unconfirmed(w->rights, w->rights->items[i])) continue;
        describe_entry(w->rights->items[i], &text);
        out->entries.items[n++].name = take_text(r, &text);
    }
    return STEP_DONE;
}

enum step confirm_access_begin(struct request *r) {
    struct kafka_confirm_access_reply *out = r->out;
    out->error_code = access_work_permit(r, &(struct slice){0});
    if (out->error_code) return STEP_DONE;
    if (r->c->client.role >= ROLE_ADMIN && access_has_tls(r->s))
        return access_work_begin(r, confirm_access);
    out->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    request_log_refusal(r, NULL, "a confirmation needs the role admin, and a leader with TLS");
    return STEP_DONE;
}
