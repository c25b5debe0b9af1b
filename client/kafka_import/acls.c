#include "client/kafka_import/acls.h"

#include <stdlib.h>

#include "access/acl.h"
#include "base/array.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/cli/copy/copy_table.h"
#include "client/kafka_import/connection.h"

enum { ACLS_A_REQUEST = 1000, NAME_BYTES = ACL_MAX_TEXT_BYTES + 1, WHY_BYTES = 2 * NAME_BYTES };

/* The flags of a principal, a name or a whole ACL. */
enum fact_flag {
    IN_KAFKA = 1,  /* of an ACL */
    IN_REPLOG = 2, /* likewise. Of a principal: replog has an ACL for it that Kafka lacks */
    /* Of a principal: an ALLOW gives it an imported topic. Of a topic: an ALLOW applies to it. Of a
     * group: it has a position. */
    IS_CONCERNED = 4,
    WAS_ASKED = 8,
    IS_KNOWN = 16,   /* of a principal: replog has a user or a line of the access file for it */
    IS_WITHHELD = 32 /* of an ACL */
};
struct fact {
    uint64_t hash, flags;
};

struct choice {
    struct import *im;
    struct acl *acls; /* of Kafka; the DENYs come first */
    size_t n, n_denies;
    struct copy_table facts;
    struct fact spare; /* stands in if memory is lacking */
    bool has_failed;
    struct kafka_list_groups_reply groups;
    struct kafka_list_transactions_reply transactions;
};

/* `kind` is 0 for a principal, and otherwise a type of resources. */
static uint64_t *facts_of(struct choice *c, int64_t kind, struct slice text) {
    uint64_t hash =
        hash128(text.size_bytes ? text.data : (const uint8_t *)"", text.size_bytes, (uint64_t)kind)
            .low;
    struct fact *fact = copy_table_add(&c->facts, sizeof *fact, hash);
    c->has_failed |= !fact;
    return &(fact ? fact : &c->spare)->flags;
}

static uint64_t *facts_of_acl(struct choice *c, const struct acl *acl) {
    struct buffer key = {0};
    acl_encode(acl, &key);
    c->has_failed |= key.failed;
    uint64_t *flags = facts_of(c, ACL_ANY, (struct slice){key.data, key.size_bytes});
    buffer_free(&key);
    return flags;
}

static bool applies(const struct acl *acl, struct slice name) {
    if (acl->pattern == ACL_PREFIXED)
        name.size_bytes = min_u64(name.size_bytes, acl->name.size_bytes);
    return slice_compare(name, acl->name) == 0 ||
           (acl->pattern == ACL_LITERAL && slice_is(acl->name, "*"));
}

static bool is_anybody(const struct acl *acl) {
    return slice_is(acl->principal, ACL_USER_PREFIX "*");
}

/* Returns true if a DENY takes a right from an ALLOW. Other operations imply those that
 * describe. */
static bool limits(const struct acl *deny, const struct acl *allow) {
    const int64_t denied = deny->operation;
    return deny->resource == allow->resource &&
           (denied == allow->operation || allow->operation == ACL_ALL || denied == ACL_ALL ||
            denied == ACL_DESCRIBE || denied == ACL_DESCRIBE_CONFIGS) &&
           (!slice_compare(deny->principal, allow->principal) || is_anybody(deny) ||
            is_anybody(allow)) &&
           (applies(deny, allow->name) || applies(allow, deny->name));
}

static void say(struct choice *c, const char *kind, const struct acl *acl, const char *text,
                const char *more) {
    struct buffer subject = {0};
    acl_print(acl, &subject);
    buffer_u8(&subject, 0);
    import_say(c->im, kind, subject.failed ? "an ACL" : (const char *)subject.data, "%s%s", text,
               more);
    buffer_free(&subject);
}

/* ---- Both sides */

/* librdkafka returns no ACLs and no error if Kafka denies the request. The settings of a broker
 * show that case: a user who reads topics without any ACL may read those, too. */
static rd_kafka_resp_err_t probe_cluster(struct import *im) {
    char id[16];
    (void)snprintf(id, sizeof id, "%d", (int)im->metadata.brokers.items->node_id);
    rd_kafka_ConfigResource_t *broker = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_BROKER, id);
    rd_kafka_AdminOptions_t *options = connection_options(im);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(im->source);
    rd_kafka_event_t *event;
    size_t n = 0;
    rd_kafka_DescribeConfigs(im->source, &broker, 1, options, queue);
    rd_kafka_resp_err_t code = connection_await(queue, &event);
    const rd_kafka_ConfigResource_t **found =
        code ? NULL : rd_kafka_DescribeConfigs_result_resources(event, &n);
    if (n &&
        rd_kafka_ConfigResource_error(*found) == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
        code = RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED;
    rd_kafka_event_destroy(event);
    rd_kafka_ConfigResource_destroy(broker);
    rd_kafka_AdminOptions_destroy(options);
    return code;
}

static replog_status ask_kafka(struct choice *c, rd_kafka_event_t **event) {
    struct import *im = c->im;
    rd_kafka_AclBindingFilter_t *all = rd_kafka_AclBindingFilter_new(
        RD_KAFKA_RESOURCE_ANY, NULL, RD_KAFKA_RESOURCE_PATTERN_ANY, NULL, NULL,
        RD_KAFKA_ACL_OPERATION_ANY, RD_KAFKA_ACL_PERMISSION_TYPE_ANY, NULL, 0);
    rd_kafka_AdminOptions_t *options = connection_options(im);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(im->source);
    size_t n = 0, n_unknown = 0;
    rd_kafka_DescribeAcls(im->source, all, options, queue);
    rd_kafka_resp_err_t code = connection_await(queue, event);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_AclBinding_destroy(all);
    const rd_kafka_AclBinding_t **found =
        code ? NULL : rd_kafka_DescribeAcls_result_acls(*event, &n);
    if (!code && !n && im->metadata.brokers.n) code = probe_cluster(im);
    if (code == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
        import_say(im, "refused", "ACLs",
                   "Kafka's user needs DESCRIBE on the cluster, without which Kafka "
                   "also hides groups: add that ACL, or give --acls none");
    else if (code && code != RD_KAFKA_RESP_ERR_SECURITY_DISABLED)
        return connection_fail(im, code, "its ACLs");
    else if (!n)
        import_say(im, "differs", "ACLs",
                   "Kafka shows none. If it has some, its user needs DESCRIBE on the cluster. With "
                   "TLS, replog's users need ACLs: see 'replog acl add'");
    if (!n) return REPLOG_OK;
    if (!(c->acls = calloc(n, sizeof *c->acls))) return error_no_memory(&im->k.err, "the ACLs");
    for (size_t i = 0; i < n; i++) {
        const rd_kafka_AclBinding_t *b = found[i]; /* its numbers are Kafka's */
        const struct acl acl = {rd_kafka_AclBinding_restype(b),
                                slice_of_text(rd_kafka_AclBinding_name(b)),
                                rd_kafka_AclBinding_resource_pattern_type(b),
                                slice_of_text(rd_kafka_AclBinding_principal(b)),
                                slice_of_text(rd_kafka_AclBinding_host(b)),
                                rd_kafka_AclBinding_operation(b),
                                rd_kafka_AclBinding_permission_type(b)};
        replog_error why;
        if (!acl_check(&acl, &why))
            c->acls[c->n++] = acl;
        else if (acl.resource == RD_KAFKA_RESOURCE_UNKNOWN &&
                 rd_kafka_version() < MENDED_LIBRDKAFKA)
            n_unknown++;
        else
            import_say(im, acl.permission == ACL_DENY ? "refused" : "withheld",
                       (const char *)acl.principal.data, "its ACL for %s cannot be copied: %s",
                       (const char *)acl.name.data, why.text);
    }
    if (n_unknown)
        import_say(im, "refused", "ACLs",
                   "librdkafka %s cannot read %zu ACLs, such as those of transactional ids: use "
                   "2.6.1 or later, as in Debian 13, or give --acls none",
                   rd_kafka_version_str(), n_unknown);
    for (size_t i = 0; i < c->n; i++) {
        const struct acl acl = c->acls[i];
        *facts_of_acl(c, &acl) |= IN_KAFKA;
        if (acl.permission != ACL_DENY) continue;
        c->acls[i] = c->acls[c->n_denies];
        c->acls[c->n_denies++] = acl;
    }
    return REPLOG_OK;
}

static replog_status ask_replog(struct choice *c) {
    struct kafka_caller *k = &c->im->k;
    const struct kafka_describe_acls_request all = {
        ACL_ANY, .pattern_type_filter = ACL_ANY, .operation = ACL_ANY, .permission_type = ACL_ANY};
    struct kafka_describe_acls_reply reply;
    if (kafka_call_describe_acls(k, &all, &reply) ||
        kafka_call_list_groups(k, &(struct kafka_list_groups_request){0}, &c->groups) ||
        kafka_call_list_transactions(
            k, &(struct kafka_list_transactions_request){.duration_filter = -1}, &c->transactions))
        return k->err.status;
    for (size_t i = 0; i < reply.resources.n; i++) {
        const struct kafka_acl_resource *r = &reply.resources.items[i];
        for (const struct kafka_acl_description *d = r->acls.items; d < r->acls.items + r->acls.n;
             d++) {
            const struct acl acl = {r->resource_type,  r->resource_name, r->pattern_type,
                                    d->principal,      d->host,          d->operation,
                                    d->permission_type};
            if (!((*facts_of_acl(c, &acl) |= IN_REPLOG) & IN_KAFKA))
                *facts_of(c, 0, d->principal) |= IN_REPLOG;
        }
    }
    return REPLOG_OK;
}

static replog_status ask_name(struct choice *c, struct slice name, bool *is_known) {
    const struct kafka_check_access_request request = {
        name, slice_of_text(""), ACL_DESCRIBE, ACL_CLUSTER, slice_of_text(ACL_CLUSTER_NAME)};
    struct kafka_check_access_reply reply;
    if (kafka_call_check_access(&c->im->k, &request, &reply)) return c->im->k.err.status;
    *is_known |= reply.is_known;
    return REPLOG_OK;
}

/* Asks replog once whether it knows a principal, and reports one that still needs a password. The
 * access file has a certificate by its common name, but an ACL may have its whole subject. */
static replog_status ask_principal(struct choice *c, const struct acl *acl) {
    const char *name = (const char *)acl->principal.data;
    bool is_known = false;
    if ((*facts_of(c, 0, acl->principal) & WAS_ASKED) || is_anybody(acl) ||
        strncmp(name, ACL_USER_PREFIX, strlen(ACL_USER_PREFIX)) != 0)
        return REPLOG_OK;
    const char *common = strstr(name += strlen(ACL_USER_PREFIX), "CN=");
    if (ask_name(c, slice_of_text(name), &is_known) ||
        (common &&
         ask_name(c, (struct slice){(const uint8_t *)common + 3, strcspn(common + 3, ",")},
                  &is_known)))
        return c->im->k.err.status;
    *facts_of(c, 0, acl->principal) |= WAS_ASKED | (is_known ? IS_KNOWN : 0);
    if (!is_known)
        import_say(c->im, "password", name, "%s",
                   common ? "it needs a certificate with this subject that replog trusts"
                          : "Kafka gives out no passwords: after 'finish', run 'replog user set', "
                            "unless it has a certificate");
    return REPLOG_OK;
}

/* ---- The choice */

/* Returns true if an ACL for topics applies to an imported one, and notes that for those topics. */
static bool applies_to_import(struct choice *c, const struct acl *acl) {
    const struct import *im = c->im;
    size_t i = 0;
    if (!slice_is(acl->name, "*"))
        ARRAY_SKIP_WHILE(i, im->n_topics,
                         slice_compare(slice_of_text(im->topics[i].name), acl->name) < 0);
    bool is_found = false;
    for (; i < im->n_topics && applies(acl, slice_of_text(im->topics[i].name)); i++) {
        is_found |= im->topics[i].stage <= STAGE_BEGUN;
        *facts_of(c, ACL_TOPIC, slice_of_text(im->topics[i].name)) |= IS_CONCERNED;
    }
    return is_found;
}

static bool is_other_topic(const struct import *im, const struct acl *acl, const char *log,
                           struct slice *found) {
    struct log_name name = {""};
    *found = slice_of_text(log);
    if (!applies(acl, *found) || *log == '#') return false;
    if (!topics_split_mark(*found, found)) (void)topics_split_name(log, found, &(uint64_t){0});
    memcpy(name.text, found->data, min_u64(found->size_bytes, sizeof name.text - 1));
    const struct import_topic *t = import_find(im, name.text);
    *found = slice_of_text(log);
    return !t || t->stage == STAGE_REFUSED;
}

/* Returns something outside of the import to which an ACL applies, or an empty text. */
static struct slice find_beyond(struct choice *c, const struct acl *acl) {
    const struct import *im = c->im;
    struct slice name;
    if (acl->resource == ACL_CLUSTER)
        return slice_of_text(acl->operation == ACL_IDEMPOTENT_WRITE ? "" : "the whole cluster");
    if (acl->pattern == ACL_LITERAL && slice_is(acl->name, "*")) return slice_of_text("every name");
    if (acl->resource == ACL_TOPIC && !applies_to_import(c, acl)) return acl->name;
    bool is_of_topics = acl->resource == ACL_TOPIC && acl->pattern == ACL_PREFIXED;
    if (is_of_topics && applies(acl, name = slice_of_text(IMPORT_LOG))) return name;
    for (size_t i = 0; is_of_topics && i < im->catalog.n; i++)
        if (is_other_topic(im, acl, im->catalog.logs[i].info.name, &name)) return name;
    for (size_t i = 0; is_of_topics && i < im->metadata.topics.n; i++)
        if (is_other_topic(im, acl, (const char *)im->metadata.topics.items[i].name.data, &name))
            return name;
    for (size_t i = 0; acl->resource == ACL_GROUP && i < c->groups.groups.n; i++)
        if (applies(acl, name = c->groups.groups.items[i].group_id) &&
            !(*facts_of(c, ACL_GROUP, name) & IS_CONCERNED))
            return name;
    for (size_t i = 0; acl->resource == ACL_TXN && i < c->transactions.transaction_states.n; i++)
        if (applies(acl, name = c->transactions.transaction_states.items[i].transactional_id))
            return name;
    return slice_of_text("");
}

static bool lacks_deny(struct choice *c, const struct acl *acl) {
    for (size_t i = 0; acl->permission == ACL_ALLOW && i < c->n_denies; i++)
        if (limits(&c->acls[i], acl) && (*facts_of_acl(c, &c->acls[i]) & IS_WITHHELD)) return true;
    return false;
}

/* Writes why an ACL needs ACLS_ALL. Returns false if it does not. */
static bool is_wide(struct choice *c, const struct acl *acl, char why[WHY_BYTES]) {
    const struct slice beyond = find_beyond(c, acl);
    if (beyond.size_bytes)
        return snprintf(why, WHY_BYTES, "it also applies to %.*s",
                        (int)min_u64(beyond.size_bytes, NAME_BYTES), beyond.data);
    bool exists = *facts_of(c, 0, acl->principal) & (IS_KNOWN | IN_REPLOG);
    return snprintf(why, WHY_BYTES, "%s",
                    is_anybody(acl)      ? "it applies to all callers of replog"
                    : exists             ? "replog has a caller with this name"
                    : lacks_deny(c, acl) ? "a DENY that limits it is withheld"
                                         : "");
}

static bool is_concerned(struct choice *c, const struct acl *acl) {
    if (acl->resource == ACL_TOPIC) return applies_to_import(c, acl);
    uint64_t flags = *facts_of(c, 0, acl->principal);
    flags |= *facts_of(c, 0, slice_of_text(ACL_USER_PREFIX "*"));
    return acl->resource <= ACL_TXN && ((flags & IS_CONCERNED) || is_anybody(acl));
}

static bool belongs(struct choice *c, const struct acl *acl) {
    if (is_concerned(c, acl)) return true;
    for (size_t i = c->n_denies; acl->permission == ACL_DENY && i < c->n; i++)
        if (limits(acl, &c->acls[i]) && is_concerned(c, &c->acls[i])) return true;
    return false;
}

static replog_status judge(struct choice *c, const struct acl *acl, struct chosen_acls *chosen,
                           bool lists_all) {
    char why[WHY_BYTES];
    if (!belongs(c, acl)) return REPLOG_OK;
    if (ask_principal(c, acl)) return c->im->k.err.status;
    if (*facts_of_acl(c, acl) & IN_REPLOG) return REPLOG_OK;
    bool needs_option = is_wide(c, acl, why);
    if (needs_option && c->im->acls != ACLS_ALL) {
        *facts_of_acl(c, acl) |= IS_WITHHELD;
        say(c, "withheld", acl, why,
            lists_all ? "; --acls all copies it" : "; if it is needed, use 'replog acl add'");
        return REPLOG_OK;
    }
    if (lists_all || needs_option)
        say(c, "acl", acl, needs_option ? "is copied, although " : "is copied", why);
    chosen->items[chosen->n++] =
        (struct kafka_acl_creation){acl->resource, acl->name,      acl->pattern,   acl->principal,
                                    acl->host,     acl->operation, acl->permission};
    return REPLOG_OK;
}

/* The DENYs come first, so that no ALLOW ever counts without them. */
static replog_status choose(struct choice *c, struct chosen_acls *chosen, bool lists_all) {
    struct import *im = c->im;
    if (!(chosen->items = calloc(c->n + 1, sizeof *chosen->items)))
        return error_no_memory(&im->k.err, "the ACLs");
    EACH_TOPIC (im, t)
        for (size_t i = 0; i < t->positions.n; i++)
            *facts_of(c, ACL_GROUP, t->positions.items[i].group) |= IS_CONCERNED;
    for (const struct acl *acl = c->acls; acl < c->acls + c->n; acl++)
        if (acl->resource == ACL_TOPIC && acl->permission == ACL_ALLOW && applies_to_import(c, acl))
            *facts_of(c, 0, acl->principal) |= IS_CONCERNED;
    EACH_TOPIC (im, t)
        if (t->stage <= STAGE_BEGUN && !*facts_of(c, ACL_TOPIC, slice_of_text(t->name)))
            import_say(im, "differs", t->name,
                       "no ACL permits it. replog has no super.users and no "
                       "allow.everyone.if.no.acl.found: see 'replog acl add'");
    for (const struct acl *acl = c->acls; acl < c->acls + c->n; acl++)
        if (judge(c, acl, chosen, lists_all)) return im->k.err.status;
    return c->has_failed ? error_no_memory(&im->k.err, "the ACLs") : REPLOG_OK;
}

/* Fails before the move if replog would refuse the ACLs at its end. */
static replog_status check_enforced(struct import *im) {
    const struct kafka_check_access_request request = {slice_of_text("*"), slice_of_text(""),
                                                       ACL_DESCRIBE, ACL_CLUSTER,
                                                       slice_of_text(ACL_CLUSTER_NAME)};
    struct kafka_check_access_reply reply;
    if (kafka_call_check_access(&im->k, &request, &reply)) return im->k.err.status;
    if (reply.flaws.n == 0) return REPLOG_OK;
    const struct slice flaw = reply.flaws.items->name;
    return kafka_call_fail(&im->k, REPLOG_FAILED_PRECONDITION, "%.*s. Or give --acls none",
                           (int)flaw.size_bytes, (const char *)flaw.data);
}

replog_status acls_choose(struct import *im, struct chosen_acls *chosen, bool lists_all) {
    struct choice c = {.im = im};
    bool is_over = true; /* then an ACL that replog lacks may have been revoked */
    EACH_TOPIC (im, t) is_over &= t->stage > STAGE_BEGUN;
    if (im->acls == ACLS_NONE || is_over) return REPLOG_OK;
    im->k.kind = "target";
    im->k.name = "ACLs";
    im->k.is_quiet = true;
    replog_status status = ask_kafka(&c, &chosen->event);
    if (!status && c.acls) status = ask_replog(&c);
    if (!status && c.acls) status = choose(&c, chosen, lists_all);
    if (!status && chosen->n) status = check_enforced(im);
    im->k.is_quiet = false;
    copy_table_clear(&c.facts);
    free(c.acls);
    return status;
}

replog_status acls_create(struct import *im, const struct chosen_acls *chosen) {
    im->k.kind = "target";
    im->k.name = "ACLs";
    for (size_t at = 0; at < chosen->n; at += ACLS_A_REQUEST) {
        const struct kafka_create_acls_request request = {
            {chosen->items + at, min_u64(chosen->n - at, ACLS_A_REQUEST)}};
        if (kafka_call_create_acls(&im->k, &request, &(struct kafka_create_acls_reply){0}))
            return im->k.err.status;
    }
    return REPLOG_OK;
}

void acls_free(struct chosen_acls *chosen) {
    rd_kafka_event_destroy(chosen->event);
    free(chosen->items);
}
