#include "client/kafka_import/acls.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/cli/copy/copy_table.h"
#include "replog/store.h"

enum { ACLS_A_REQUEST = 1000, NAME_BYTES = ACL_MAX_TEXT_BYTES + 1, WHY_BYTES = 2 * NAME_BYTES };

/* The flags of a principal, a name or a whole ACL. */
enum fact_flag {
    IN_KAFKA = 1,  /* of an ACL */
    IN_REPLOG = 2, /* likewise. Of a principal: replog has an ACL for it that Kafka lacks */
    /* Of a principal: an ALLOW gives it an imported topic. Of a topic: an ALLOW applies to it. Of a
     * group: it has a position. */
    IS_CONCERNED = 4,
    WAS_ASKED = 8,
    IS_KNOWN = 16,    /* of a principal: replog had a caller with its name before the import */
    IS_WITHHELD = 32, /* of an ACL: it is not copied */
    IS_REFUSED = 64   /* of a DENY: --without does not permit that */
};
struct fact {
    uint64_t hash, flags;
};

struct choice {
    struct import *im;
    enum moment moment;
    struct chosen_acls *chosen;
    struct kafka_caller k;
    struct acl *acls; /* of Kafka; the DENYs come first */
    size_t n, n_denies, n_in_replog;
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

/* Reports a finding about an ACL. The kind NULL refuses it, unless --without names it. */
static void say(struct choice *c, const char *kind, const struct acl *acl, const char *text,
                const char *more) {
    struct buffer subject = {0};
    acl_print(acl, &subject);
    buffer_u8(&subject, 0);
    c->has_failed |= subject.failed;
    if (!subject.failed && kind)
        import_say(c->im, kind, (const char *)subject.data, "%s%s", text, more);
    else if (!subject.failed)
        import_refuse(c->im, "acl", (const char *)subject.data, "%s%s", text, more);
    buffer_free(&subject);
}

/* ---- Both sides */

static void report_invalid(struct choice *c, const struct acl *acl, const char *why) {
    char name[2 * sizeof(struct import_name) + 8];
    (void)snprintf(name, sizeof name, "%s on %s", import_name_of(acl->principal).text,
                   import_name_of(acl->name).text);
    if (acl->permission != ACL_ALLOW)
        import_refuse(c->im, "acl", name, "this DENY cannot be copied: %s", why);
    else if (c->im->lists && c->im->acls != ACLS_NONE)
        import_say(c->im, "withheld", name, "this ALLOW cannot be copied: %s", why);
}

static void take_kafka(struct choice *c, const struct sight *sight) {
    replog_error why;
    for (const struct acl *acl = sight->acls; acl < sight->acls + sight->n_acls; acl++) {
        if (acl_check(acl, &why)) {
            report_invalid(c, acl, why.text);
            continue;
        }
        *facts_of_acl(c, acl) |= IN_KAFKA;
        c->acls[c->n++] = *acl;
        if (acl->permission != ACL_DENY) continue;
        c->acls[c->n - 1] = c->acls[c->n_denies];
        c->acls[c->n_denies++] = *acl;
    }
}

static replog_status ask_replog(struct choice *c, replog_error *err) {
    struct kafka_caller *k = &c->k;
    struct kafka_describe_acls_reply reply;
    if (kafka_call_describe_acls(k, &ALL_ACLS, &reply) ||
        kafka_call_list_groups(k, &(struct kafka_list_groups_request){0}, &c->groups) ||
        kafka_call_list_transactions(
            k, &(struct kafka_list_transactions_request){.duration_filter = -1}, &c->transactions))
        return error_copy(err, &k->err);
    EACH_ITEM (reply.resources, r)
        EACH_ITEM (r->acls, d) {
            c->n_in_replog++;
            if (!((*facts_of_acl(c, &ACL_OF_DESCRIPTION(r, d)) |= IN_REPLOG) & IN_KAFKA))
                *facts_of(c, 0, d->principal) |= IN_REPLOG;
        }
    return REPLOG_OK;
}

static replog_status check_access(struct choice *c, struct slice name,
                                  struct kafka_check_access_reply *reply, replog_error *err) {
    const struct kafka_check_access_request request = {
        name, slice_of_text(""), ACL_DESCRIBE, ACL_CLUSTER, slice_of_text(ACL_CLUSTER_NAME)};
    return kafka_call_check_access(&c->k, &request, reply) ? error_copy(err, &c->k.err) : REPLOG_OK;
}

/* ---- Users. IMPORT_LOG has the principal of each new one as a key, which no topic can have. Its
 * value is the source_id. */

static replog_status find_announced(struct import *im, struct slice principal, bool *is_found,
                                    replog_error *err) {
    replog_client *log = NULL;
    void *value = NULL;
    size_t size_bytes = 0;
    if (!catalog_log(&im->catalog, slice_of_text(IMPORT_LOG))) return REPLOG_OK;
    replog_status status = replog_client_log(im->cli.client, IMPORT_LOG, &log, err);
    if (!status)
        status = replog_get(log, principal.data, principal.size_bytes, false, 0, &value,
                            &size_bytes, NULL, err);
    *is_found = !status && size_bytes == sizeof im->source_id && get_u64(value) == im->source_id;
    free(value);
    replog_client_close(log);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status announce(struct import *im, const struct slice *principals, size_t n,
                              replog_error *err) {
    replog_client *log = NULL;
    replog_batch *batch = replog_batch_new();
    uint8_t value[sizeof im->source_id];
    put_u64(value, im->source_id);
    replog_status status = batch ? replog_client_log(im->cli.client, IMPORT_LOG, &log, err)
                                 : error_no_memory(err, "a batch");
    for (size_t i = 0; !status && i < n; i++)
        status = replog_batch_put(batch, principals[i].data, principals[i].size_bytes, value,
                                  sizeof value, err);
    if (!status) status = replog_append(log, batch, NULL, NULL, err);
    replog_batch_free(batch);
    replog_client_close(log);
    return status;
}

static void ask_for_password(struct import *im, struct slice principal, const char *when) {
    const struct import_name whole = import_name_of(principal);
    const char *name = whole.text + strlen(ACL_USER_PREFIX);
    if (strstr(name, "CN="))
        import_say(im, "password", name,
                   "it needs a certificate with this subject that replog trusts");
    else
        import_say(
            im, "password", name,
            "Kafka gives out no passwords: unless this user has a certificate, give it to 'replog user set' %s",
            when);
}

/* Asks replog once whether it knows a principal, and notes a new one. The
 * access file has a certificate by its common name, but an ACL may have its whole subject. */
static replog_status ask_principal(struct choice *c, const struct acl *acl, replog_error *err) {
    const struct import_name principal = import_name_of(acl->principal);
    if ((*facts_of(c, 0, acl->principal) & WAS_ASKED) || is_anybody(acl) ||
        strncmp(principal.text, ACL_USER_PREFIX, strlen(ACL_USER_PREFIX)) != 0)
        return REPLOG_OK;
    const char *name = principal.text + strlen(ACL_USER_PREFIX), *common = strstr(name, "CN=");
    struct kafka_check_access_reply reply;
    bool is_announced = false;
    replog_status status = check_access(c, slice_of_text(name), &reply, err);
    if (!status && !reply.is_known && common)
        status = check_access(
            c, (struct slice){(const uint8_t *)common + 3, strcspn(common + 3, ",")}, &reply, err);
    if (!status && reply.is_known)
        status = find_announced(c->im, acl->principal, &is_announced, err);
    if (status) return status;
    *facts_of(c, 0, acl->principal) |= WAS_ASKED | (reply.is_known && !is_announced ? IS_KNOWN : 0);
    if (reply.is_known || c->im->acls == ACLS_NONE) return REPLOG_OK;
    c->chosen->new_users[c->chosen->n_new_users++] = acl->principal;
    if (c->moment == AT_PLAN) ask_for_password(c->im, acl->principal, "after the start of 'run'");
    return REPLOG_OK;
}

/* ---- The choice */

/* Returns the first selected topic to which an ACL for topics may apply. They are neighbours. */
static struct import_topic *first_topic(const struct import *im, const struct acl *acl) {
    size_t i = 0;
    if (!slice_is(acl->name, "*"))
        ARRAY_SKIP_WHILE(i, im->n_topics,
                         slice_compare(slice_of_text(im->topics[i].name), acl->name) < 0);
    return im->topics + i;
}
#define EACH_TOPIC_OF(im, acl, t)                                                                  \
    for (struct import_topic *t = first_topic(im, acl);                                            \
         t < (im)->topics + (im)->n_topics && applies(acl, slice_of_text(t->name)); t++)

/* Returns true if an ACL applies to an imported topic, or to a group with a position in one. */
static bool applies_to_import(const struct import *im, const struct acl *acl) {
    if (acl->resource == ACL_TOPIC)
        EACH_TOPIC_OF (im, acl, t)
            if (t->stage <= STAGE_BEGUN) return true;
    if (acl->resource == ACL_GROUP)
        EACH_TOPIC (im, t)
            EACH_ITEM (t->positions, p)
                if (applies(acl, p->group)) return true;
    return false;
}

static bool is_other_topic(const struct import *im, const struct acl *acl, const char *log) {
    struct slice topic = slice_of_text(log);
    if (!applies(acl, topic) || *log == '#' || slice_is(topic, IMPORT_LOG)) return false;
    if (!topics_split_mark(topic, &topic)) (void)topics_split_name(log, &topic, &(uint64_t){0});
    const struct import_topic *t = import_find(im, import_name_of(topic).text);
    return !t || t->stage == STAGE_REFUSED;
}

/* Returns something in replog outside of the import to which an ACL applies, or an empty text. */
static struct slice find_in_replog(struct choice *c, const struct acl *acl) {
    const struct import *im = c->im;
    if (acl->resource == ACL_CLUSTER) return slice_of_text("the whole cluster");
    if (acl->pattern == ACL_LITERAL && slice_is(acl->name, "*")) return slice_of_text("every name");
    for (size_t i = 0; acl->resource == ACL_TOPIC && i < im->catalog.n; i++)
        if (is_other_topic(im, acl, im->catalog.logs[i].info.name))
            return slice_of_text(im->catalog.logs[i].info.name);
    if (acl->resource == ACL_GROUP)
        EACH_ITEM (c->groups.groups, g)
            if (applies(acl, g->group_id) && !(*facts_of(c, ACL_GROUP, g->group_id) & IS_CONCERNED))
                return g->group_id;
    if (acl->resource == ACL_TXN)
        EACH_ITEM (c->transactions.transaction_states, x)
            if (applies(acl, x->transactional_id)) return x->transactional_id;
    return slice_of_text("");
}

/* Does the same for an ALLOW, which must not reach the topics of a later import either. */
static struct slice find_beyond(struct choice *c, const struct acl *acl) {
    const struct import *im = c->im;
    if (acl->resource == ACL_CLUSTER && acl->operation == ACL_IDEMPOTENT_WRITE)
        return slice_of_text("");
    const struct slice name = find_in_replog(c, acl);
    if (name.size_bytes || acl->resource != ACL_TOPIC || acl->pattern != ACL_PREFIXED) return name;
    if (applies(acl, slice_of_text(IMPORT_LOG))) return slice_of_text(IMPORT_LOG);
    EACH_ITEM (im->metadata.topics, t)
        if (applies(acl, t->name) && is_other_topic(im, acl, import_name_of(t->name).text))
            return t->name;
    return name;
}

static bool lacks_deny(struct choice *c, const struct acl *acl) {
    for (size_t i = 0; acl->permission == ACL_ALLOW && i < c->n_denies; i++)
        if (limits(&c->acls[i], acl) && (*facts_of_acl(c, &c->acls[i]) & IS_WITHHELD)) return true;
    return false;
}

static bool names_caller(struct choice *c, const struct acl *acl) {
    return *facts_of(c, 0, acl->principal) & (IS_KNOWN | IN_REPLOG);
}

/* Writes why an ACL needs ACLS_ALL. Returns false if it does not. A DENY needs it if it could take
 * a right that replog's callers have outside of the import. */
static bool is_wide(struct choice *c, const struct acl *acl, char why[WHY_BYTES]) {
    const bool is_allow = acl->permission == ACL_ALLOW;
    const struct slice beyond = is_allow                                  ? find_beyond(c, acl)
                                : is_anybody(acl) || names_caller(c, acl) ? find_in_replog(c, acl)
                                                                          : slice_of_text("");
    if (beyond.size_bytes)
        return snprintf(why, WHY_BYTES, "it also applies to %.*s",
                        (int)min_u64(beyond.size_bytes, NAME_BYTES), beyond.data);
    return snprintf(why, WHY_BYTES, "%s",
                    !is_allow              ? ""
                    : is_anybody(acl)      ? "it applies to all callers of replog"
                    : names_caller(c, acl) ? "replog has a caller with this name"
                    : lacks_deny(c, acl)   ? "a DENY that limits it is not copied"
                                           : "");
}

static bool is_concerned(struct choice *c, const struct acl *acl) {
    if (acl->resource == ACL_TOPIC) return applies_to_import(c->im, acl);
    uint64_t flags = *facts_of(c, 0, acl->principal);
    flags |= *facts_of(c, 0, slice_of_text(ACL_USER_PREFIX "*"));
    return acl->resource <= ACL_TXN && ((flags & IS_CONCERNED) || is_anybody(acl));
}

static bool belongs(struct choice *c, const struct acl *acl) {
    const bool is_deny = acl->permission == ACL_DENY;
    if (is_deny && applies_to_import(c->im, acl)) return true;
    if (c->im->acls == ACLS_NONE || (is_deny && c->moment == AT_RUN)) return false;
    if (is_concerned(c, acl)) return true;
    for (size_t i = c->n_denies; is_deny && i < c->n; i++)
        if (limits(acl, &c->acls[i]) && is_concerned(c, &c->acls[i])) return true;
    return false;
}

static bool is_omitted(struct choice *c, const struct acl *acl) {
    struct buffer text = {0};
    acl_print(acl, &text);
    buffer_u8(&text, 0);
    bool is_named = !text.failed && import_omits(c->im, "acl", (const char *)text.data);
    buffer_free(&text);
    return is_named;
}

static void judge(struct choice *c, const struct acl *acl) {
    const struct import *im = c->im;
    const bool is_deny = acl->permission == ACL_DENY;
    char why[WHY_BYTES];
    const bool needs_option = is_wide(c, acl, why), is_named = is_omitted(c, acl);
    if (!is_named && im->acls != ACLS_NONE && (!needs_option || im->acls == ACLS_ALL)) {
        if (c->moment == AT_PLAN || (needs_option && (is_deny || im->lists)))
            say(c, "acl", acl, needs_option ? "is copied, although " : "is copied", why);
        c->chosen->items[c->chosen->n++] = (struct kafka_acl_creation){
            acl->resource, acl->name,      acl->pattern,   acl->principal,
            acl->host,     acl->operation, acl->permission};
        c->chosen->n_denies += is_deny;
        return;
    }
    *facts_of_acl(c, acl) |= is_deny && !is_named ? IS_WITHHELD | IS_REFUSED : IS_WITHHELD;
    if (is_named)
        say(c, NULL, acl, "this ACL stays in Kafka", "");
    else if (is_deny && im->acls == ACLS_NONE)
        say(c, NULL, acl, "--acls none would drop this restriction", ": remove that option");
    else if (is_deny)
        say(c, NULL, acl, why, ": give --acls all, or add it with 'replog acl add'");
    else if (im->lists)
        say(c, "withheld", acl, why,
            c->moment == AT_PLAN ? "; --acls all copies it"
                                 : "; if it is needed, use 'replog acl add'");
}

/* Notes which groups, principals and topics are concerned. */
static void note_concerned(struct choice *c) {
    struct import *im = c->im;
    EACH_TOPIC (im, t)
        EACH_ITEM (t->positions, p) *facts_of(c, ACL_GROUP, p->group) |= IS_CONCERNED;
    for (const struct acl *acl = c->acls + c->n_denies; acl < c->acls + c->n; acl++) {
        if (acl->resource != ACL_TOPIC || !applies_to_import(im, acl)) continue;
        *facts_of(c, 0, acl->principal) |= IS_CONCERNED;
        EACH_TOPIC_OF (im, acl, t) *facts_of(c, ACL_TOPIC, slice_of_text(t->name)) |= IS_CONCERNED;
    }
    EACH_TOPIC (im, t)
        if (im->lists && im->acls != ACLS_NONE && t->stage <= STAGE_BEGUN &&
            !*facts_of(c, ACL_TOPIC, slice_of_text(t->name)))
            import_say(im, "differs", t->name,
                       "no ACL permits it. replog has no super.users and no "
                       "allow.everyone.if.no.acl.found: see 'replog acl add'");
}

/* The DENYs come first, so that no ALLOW ever counts without them. */
static replog_status choose(struct choice *c, replog_error *err) {
    note_concerned(c);
    for (const struct acl *acl = c->acls; acl < c->acls + c->n; acl++) {
        if (!belongs(c, acl)) continue;
        replog_status status = ask_principal(c, acl, err);
        if (status) return status;
        bool is_due = c->moment != AT_RUN || acl->permission == ACL_DENY;
        if (is_due && !(*facts_of_acl(c, acl) & IN_REPLOG)) judge(c, acl);
    }
    for (const struct acl *acl = c->acls; c->moment == AT_RUN && acl < c->acls + c->n_denies; acl++)
        if (*facts_of_acl(c, acl) & IS_REFUSED)
            EACH_TOPIC_OF (c->im, acl, t)
                if (t->stage <= STAGE_BEGUN) t->stage = STAGE_REFUSED;
    return REPLOG_OK;
}

/* Fails before the move if replog would refuse the ACLs at its end. */
static replog_status check_target(struct choice *c, replog_error *err) {
    struct kafka_check_access_reply reply;
    if (c->n_in_replog + c->chosen->n > RIGHTS_MAX_ACLS)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "replog would have %zu ACLs, limit %d: replace some by ACLs for prefixes",
                         c->n_in_replog + c->chosen->n, RIGHTS_MAX_ACLS);
    replog_status status = check_access(c, slice_of_text("*"), &reply, err);
    if (status || reply.flaws.n == 0) return status;
    return error_set(err, REPLOG_FAILED_PRECONDITION, "target ACLs: %s. Or give --acls none",
                     import_name_of(reply.flaws.items->name).text);
}

replog_status acls_choose(struct import *im, const struct sight *sight, enum moment moment,
                          struct chosen_acls *chosen, replog_error *err) {
    struct choice c = {im, moment, chosen, .k = import_caller(im, "ACLs")};
    if (import_is_over(im)) return REPLOG_OK; /* an ACL that replog lacks may have been revoked */
    if (!sight->n_acls && im->lists && im->acls != ACLS_NONE)
        import_say(im, "differs", "ACLs",
                   "Kafka has none. With TLS, replog's users need some: see 'replog acl add'");
    if (!sight->n_acls) return REPLOG_OK;
    c.k.is_quiet = true;
    c.acls = calloc(sight->n_acls, sizeof *c.acls);
    chosen->items = calloc(sight->n_acls, sizeof *chosen->items);
    chosen->new_users = calloc(sight->n_acls, sizeof *chosen->new_users);
    c.has_failed = !c.acls || !chosen->items || !chosen->new_users;
    if (!c.has_failed) take_kafka(&c, sight);
    replog_status status = c.has_failed ? REPLOG_OK : ask_replog(&c, err);
    if (!status && !c.has_failed) status = choose(&c, err);
    if (!status && c.has_failed) status = error_no_memory(err, "the ACLs");
    if (!status && chosen->n) status = check_target(&c, err);
    copy_table_clear(&c.facts);
    kafka_arena_free(&c.k.arena);
    free(c.acls);
    return status;
}

/* ---- Changes */

static replog_status create(struct import *im, struct kafka_acl_creation *items, size_t n,
                            replog_error *err) {
    struct kafka_caller k = import_caller(im, "ACLs");
    replog_status status = REPLOG_OK;
    for (size_t at = 0; !status && at < n; at += ACLS_A_REQUEST) {
        const struct kafka_create_acls_request request = {
            {items + at, min_u64(n - at, ACLS_A_REQUEST)}};
        if (kafka_call_create_acls(&k, &request, &(struct kafka_create_acls_reply){0}))
            status = error_copy(err, &k.err);
        else
            im->n_new_acls += request.creations.n;
    }
    kafka_arena_free(&k.arena);
    return status;
}

replog_status acls_prepare(struct import *im, const struct chosen_acls *chosen, replog_error *err) {
    replog_status status = create(im, chosen->items, chosen->n_denies, err);
    for (size_t at = 0; !status && at < chosen->n_new_users; at += ACLS_A_REQUEST)
        status = announce(im, chosen->new_users + at,
                          min_u64(chosen->n_new_users - at, ACLS_A_REQUEST), err);
    for (size_t i = 0; !status && i < chosen->n_new_users; i++)
        ask_for_password(im, chosen->new_users[i], "now");
    return status;
}

replog_status acls_create(struct import *im, const struct chosen_acls *chosen, replog_error *err) {
    return create(im, chosen->items, chosen->n, err);
}

void acls_free(struct chosen_acls *chosen) {
    free(chosen->items);
    free(chosen->new_users);
}
