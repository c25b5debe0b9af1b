/* Kafka's answer for a name depends only on the ACLs that apply to it, and not on whether the topic
 * exists. So one probe stands for all names with the same ACLs. */
#include "client/kafka_import/sight.h"

#include <stdlib.h>

#include "base/error.h"

#define PROBE_SUFFIX "-replog-import-probe" /* follows the prefix and one character */

enum { PROBES_A_REQUEST = 1000 };

static replog_status take_acls(struct sight *s, const struct kafka_describe_acls_reply *reply,
                               replog_error *err) {
    size_t n = 0;
    EACH_ITEM (reply->resources, r) n += r->acls.n;
    if (!(s->acls = calloc(n + 1, sizeof *s->acls))) return error_no_memory(err, "the ACLs");
    EACH_ITEM (reply->resources, r)
        EACH_ITEM (r->acls, d) s->acls[s->n_acls++] = ACL_OF_DESCRIPTION(r, d);
    return REPLOG_OK;
}

replog_status sight_fetch(struct import *im, struct sight *s, replog_error *err) {
    struct kafka_describe_acls_reply reply;
    replog_status status =
        brokers_call(&im->brokers, ANY_BROKER, BROKER_API(describe_acls, 29, 0, 3), &ALL_ACLS,
                     &s->answer, &reply, err);
    if (status) return status;
    s->sees_cluster = reply.error_code != KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    if (!s->sees_cluster)
        import_say(im, "refused", "ACLs",
                   "Kafka's user needs DESCRIBE on the cluster, without which Kafka also hides "
                   "groups: add that ACL");
    else if (reply.error_code && reply.error_code != KAFKA_SECURITY_DISABLED)
        return import_fail(reply.error_code, "its ACLs", err);
    return take_acls(s, &reply, err);
}

void sight_free(struct sight *s) {
    broker_answer_free(&s->answer);
    free(s->acls);
}

/* ---- Hidden topics */

struct probes {
    struct import *im;
    const struct sight *sight;
    struct kafka_metadata_request_topic topics[PROBES_A_REQUEST];
    struct import_name names[PROBES_A_REQUEST];
    size_t n;
};

static void refuse_hidden(struct import *im, struct slice probe) {
    struct import_name name = import_name_of(probe);
    char *suffix = strstr(name.text, PROBE_SUFFIX);
    bool has_visible = false;
    if (suffix == name.text) suffix = NULL;
    if (suffix) {
        EACH_TOPIC (im, t)
            has_visible |= !strncmp(t->name, name.text, (size_t)(suffix - 1 - name.text));
        memcpy(suffix - 1, "*", 2);
    }
    if (!strcmp(name.text, "*"))
        import_say(im, "refused", "topics",
                   "Kafka may hide some: its user needs DESCRIBE on all topics. Or give --topics "
                   "with whole names, or with a prefix that it may describe");
    else if (has_visible) /* --without would leave those out, too */
        import_say(
            im, "refused", name.text,
            "Kafka may hide further such topics: give its user DESCRIBE on this prefix, or give --topics with whole names");
    else
        import_refuse(im, "topic", name.text,
                      "it is selected, but Kafka hides whether it exists: give Kafka's user "
                      "DESCRIBE, DESCRIBE_CONFIGS and READ for it");
}

static replog_status send_probes(struct probes *all, replog_error *err) {
    struct broker_answer answer = {0};
    struct kafka_metadata_reply reply;
    if (!all->n) return REPLOG_OK;
    replog_status status =
        brokers_describe(&all->im->brokers, all->topics, all->n, &answer, &reply, err);
    if (!status)
        EACH_ITEM (reply.topics, t)
            if (t->error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED) refuse_hidden(all->im, t->name);
    all->n = 0;
    broker_answer_free(&answer);
    return status;
}

/* Returns a character with which no ACL continues the prefix, so that none answers in its place. */
static char free_character(const struct sight *s, struct slice prefix) {
    static const char all[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
    bool is_taken[UINT8_MAX + 1] = {false};
    for (const struct acl *acl = s->acls; acl < s->acls + s->n_acls; acl++)
        if (acl->resource == ACL_TOPIC && acl->pattern == ACL_PREFIXED &&
            acl->name.size_bytes > prefix.size_bytes &&
            !slice_compare((struct slice){acl->name.data, prefix.size_bytes}, prefix))
            is_taken[acl->name.data[prefix.size_bytes]] = true;
    const char *c = all;
    while (*c && is_taken[(uint8_t)*c]) c++;
    return *c ? *c : '.';
}

static replog_status probe(struct probes *all, struct slice start, bool is_prefix,
                           replog_error *err) {
    char *name = all->names[all->n].text;
    int n = snprintf(name, sizeof all->names->text, "%.255s%s", import_name_of(start).text,
                     is_prefix ? "*" : "");
    if (import_find(all->im, name) || !import_may_select(all->im, name)) return REPLOG_OK;
    if (is_prefix)
        (void)snprintf(name + n - 1, sizeof PROBE_SUFFIX + 1, "%c" PROBE_SUFFIX,
                       free_character(all->sight, start));
    all->topics[all->n++].name = slice_of_text(name);
    return all->n < PROBES_A_REQUEST ? REPLOG_OK : send_probes(all, err);
}

/* Returns true if an ACL may set some selected names apart from the probes of the parts. */
static bool needs_probe(const struct import *im, const struct acl *acl) {
    const struct import_name name = import_name_of(acl->name);
    if (acl->resource != ACL_TOPIC) return false;
    if (acl->pattern != ACL_PREFIXED)
        return strcmp(name.text, "*") != 0 && import_selects(im, name.text);
    for (size_t i = 0; i < im->selection.n; i++) {
        const struct selection_part *part = &im->selection.parts[i];
        if (!part->is_name && !strncmp(name.text, part->prefix, strlen(part->prefix))) return true;
    }
    return false;
}

static replog_status find_hidden(struct probes *all, const struct sight *s, replog_error *err) {
    const struct selection *selection = &all->im->selection;
    replog_status status = REPLOG_OK;
    for (size_t i = 0; !status && i < selection->n; i++)
        status = probe(all, slice_of_text(selection->parts[i].prefix), !selection->parts[i].is_name,
                       err);
    for (const struct acl *acl = s->acls; !status && acl < s->acls + s->n_acls; acl++) {
        bool is_repeated = acl > s->acls && acl->name.data == acl[-1].name.data;
        if (!is_repeated && needs_probe(all->im, acl))
            status = probe(all, acl->name, acl->pattern == ACL_PREFIXED, err);
    }
    return status ? status : send_probes(all, err);
}

/* ---- Missing topics */

static replog_status check_part(struct import *im, const struct selection_part *part,
                                replog_error *err) {
    struct pattern *pattern = NULL;
    if (part->is_name && import_find(im, part->prefix)) return REPLOG_OK;
    replog_status status = pattern_new(slice_of_text(part->pattern), &pattern, err);
    if (!status) status = REPLOG_NOT_FOUND;
    EACH_ITEM (im->metadata.topics, t)
        if (status == REPLOG_NOT_FOUND) status = pattern_match(pattern, t->name, NULL, err);
    pattern_free(pattern);
    if (status != REPLOG_NOT_FOUND) return status;
    import_refuse(im, "topic", part->is_name ? part->prefix : part->pattern,
                  "--topics selects it, but Kafka shows no such topic: check the name, and the "
                  "rights of Kafka's user");
    return REPLOG_OK;
}

replog_status sight_check_topics(struct import *im, const struct sight *s, replog_error *err) {
    struct probes *all = calloc(1, sizeof *all);
    if (!all) return error_no_memory(err, "the topics");
    all->im = im;
    all->sight = s;
    replog_status status = find_hidden(all, s, err);
    free(all);
    for (size_t i = 0; !status && im->pattern && i < im->selection.n; i++)
        status = check_part(im, &im->selection.parts[i], err);
    return status;
}

void sight_list_omitted(struct import *im, bool lists_unmatched) {
    EACH_ITEM (im->metadata.topics, t) {
        const struct import_name name = import_name_of(t->name);
        if (!import_selects(im, name.text) && !import_is_internal(name.text) &&
            (lists_unmatched || import_omits(im, "topic", name.text)))
            import_say(im, "omitted", name.text, "this topic stays in Kafka: %s",
                       import_omits(im, "topic", name.text) ? "--without names it"
                       : im->pattern                        ? "--topics does not match it"
                                     : "a name with two underscores needs --topics");
    }
}
