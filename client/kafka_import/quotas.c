#include "client/kafka_import/quotas.h"

#include <stdlib.h>

#include "access/quota.h"
#include "base/error.h"
#include "client/lib/calls/probe.h"
#include "record/levels.h"

enum { MATCH_ANY = 2, QUOTAS_A_REQUEST = 1000 };

/* Such as "user=ann,client-id=<default>", or a rate's name after that. */
struct quota_name {
    char text[3 * sizeof(struct import_name) + 32];
};

/* An entity has up to two types, and Kafka's order of these varies. */
static struct quota_name name_of(const struct kafka_described_quota *q, struct slice key) {
    struct quota_name name = {""};
    size_t n = 0;
    for (int round = 0; round < 2; round++)
        EACH_ITEM (q->entity, e)
            if (slice_is(e->entity_type, "user") == (round == 0) && n < sizeof name.text)
                n += (size_t)snprintf(name.text + n, sizeof name.text - n, "%s%s=%s", n ? "," : "",
                                      import_name_of(e->entity_type).text,
                                      e->entity_name.data ? import_name_of(e->entity_name).text
                                                          : "<default>");
    if (key.data && n < sizeof name.text)
        (void)snprintf(name.text + n, sizeof name.text - n, ",%s", import_name_of(key).text);
    return name;
}

static double rate_of(const struct kafka_quota_value *v) {
    double rate;
    memcpy(&rate, &v->value, sizeof rate);
    return rate;
}

/* ---- The quotas of replog */

struct choice {
    struct import *im;
    struct chosen_quotas *chosen;
    struct kafka_caller k;
    bool has_level;
    struct kafka_describe_client_quotas_reply present; /* sorted by compare_entities */
};

static struct quota_part part_of(const struct kafka_described_quota *q, const char *type) {
    EACH_ITEM (q->entity, e)
        if (slice_is(e->entity_type, type))
            return (struct quota_part){e->entity_name.data ? QUOTA_NAMED : QUOTA_DEFAULT,
                                       e->entity_name};
    return (struct quota_part){0};
}

static int compare_parts(struct quota_part a, struct quota_part b) {
    return a.match != b.match ? (int)a.match - (int)b.match : slice_compare(a.name, b.name);
}

static int compare_entities(const void *a, const void *b) {
    const int order = compare_parts(part_of(a, "user"), part_of(b, "user"));
    return order ? order : compare_parts(part_of(a, "client-id"), part_of(b, "client-id"));
}

static replog_status ask_replog(struct choice *c, replog_error *err) {
    struct status_reply reply;
    replog_status status = client_get_status(c->im->cli.client, 0, &reply, err);
    c->has_level = !status && reply.feature_level >= LEVEL_QUOTAS;
    if (!c->has_level) return status;
    if (kafka_call_describe_client_quotas(&c->k, &(struct kafka_describe_client_quotas_request){0},
                                          &c->present))
        return error_copy(err, &c->k.err);
    if (c->present.entries.n)
        qsort(c->present.entries.items, c->present.entries.n, sizeof *c->present.entries.items,
              compare_entities);
    return REPLOG_OK;
}

/* Returns 0 if replog has no such rate. */
static double present_rate(const struct choice *c, const struct kafka_described_quota *q,
                           struct slice key) {
    if (!c->present.entries.n) return 0;
    const struct kafka_described_quota *same =
        bsearch(q, c->present.entries.items, c->present.entries.n, sizeof *q, compare_entities);
    for (size_t i = 0; same && i < same->values.n; i++)
        if (slice_compare(same->values.items[i].key, key) == 0)
            return rate_of(&same->values.items[i]);
    return 0;
}

/* ---- The choice */

static void refuse_entity(struct import *im, const struct kafka_described_quota *q,
                          const char *reason) {
    struct buffer rates = {0};
    EACH_ITEM (q->values, v)
        buffer_printf(&rates, " %s=%.15g", import_name_of(v->key).text, rate_of(v));
    import_refuse(im, "quota", name_of(q, (struct slice){0}).text,
                  "%s, so nothing would enforce%.*s", reason, (int)rates.size_bytes,
                  rates.data ? (const char *)rates.data : "");
    buffer_free(&rates);
}

/* Returns the reason why no rate of an entity moves, or NULL. */
static const char *find_obstacle(const struct choice *c, const struct kafka_described_quota *q) {
    EACH_ITEM (q->entity, e) {
        const struct slice name = e->entity_name;
        if (!slice_is(e->entity_type, "user") && !slice_is(e->entity_type, "client-id"))
            return "replog has quotas only for users and client ids";
        if (name.data && (!name.size_bytes || name.size_bytes > QUOTA_MAX_NAME_BYTES ||
                          memchr(name.data, 0, name.size_bytes)))
            return "a name in replog's quotas has 1 to 255 bytes, and no NUL";
    }
    if (import_omits(c->im, "quota", name_of(q, (struct slice){0}).text))
        return "it stays in Kafka";
    return c->has_level ? NULL : "replog has no quotas until 'replog upgrade'";
}

/* Returns the rate to create, or 0. A broker with ZooKeeper may have fractions of a byte. */
static double choose_rate(const struct choice *c, const struct kafka_described_quota *q,
                          const struct kafka_quota_value *v) {
    const struct quota_name name = name_of(q, v->key);
    const double given = rate_of(v), present = present_rate(c, q, v->key),
                 rate = given >= 1 && given <= (double)INT64_MAX ? (double)(uint64_t)given : 0;
    if (quota_kind_of_name(v->key) == QUOTA_KINDS || rate == 0)
        import_refuse(c->im, "quota", name.text,
                      "replog limits only whole bytes a second, so nothing would enforce %s=%.15g",
                      import_name_of(v->key).text, given);
    else if (present == rate || import_is_over(c->im)) /* the operator may have changed it since */
        return 0;
    else if (present > 0)
        import_refuse(
            c->im, "quota", name.text,
            "Kafka has %.0f, and replog %.0f: to copy it, first use 'replog quota delete'", rate,
            present);
    else if (import_omits(c->im, "quota", name.text))
        import_refuse(c->im, "quota", name.text, "%.0f bytes a second stay in Kafka", rate);
    else
        return rate;
    return 0;
}

static void choose_entity(const struct choice *c, const struct kafka_described_quota *q) {
    const char *obstacle = find_obstacle(c, q);
    struct kafka_quota_entry *entry = &c->chosen->items[c->chosen->n];
    if (obstacle) refuse_entity(c->im, q, obstacle);
    if (obstacle || !KAFKA_FILL(&c->chosen->arena, entry->ops, q->values.n)) return;
    entry->entity.items = q->entity.items;
    entry->entity.n = q->entity.n;
    entry->ops.n = 0;
    EACH_ITEM (q->values, v) {
        const double rate = choose_rate(c, q, v);
        if (rate == 0) continue;
        struct kafka_quota_op *op = &entry->ops.items[entry->ops.n++];
        op->key = v->key;
        memcpy(&op->value, &rate, sizeof rate);
        if (c->im->lists)
            import_say(c->im, "quota", name_of(q, v->key).text, "%.0f bytes a second", rate);
    }
    c->chosen->n += entry->ops.n > 0;
}

static bool is_of_address(const struct kafka_described_quota *q) {
    return part_of(q, "ip").match != QUOTA_ABSENT;
}

static replog_status choose(struct import *im, const struct kafka_describe_client_quotas_reply *all,
                            struct chosen_quotas *chosen, replog_error *err) {
    struct choice c = {im, chosen, .k = import_caller(im, "quotas")};
    chosen->arena.limit_bytes = c.k.arena.limit_bytes;
    chosen->items = kafka_allocate(&chosen->arena, all->entries.n, sizeof *chosen->items);
    replog_status status = ask_replog(&c, err);
    EACH_ITEM (all->entries, q)
        if (!status && chosen->items && q->entity.n && !is_of_address(q)) choose_entity(&c, q);
    kafka_arena_free(&c.k.arena);
    return !status && chosen->arena.failed ? error_no_memory(err, "the quotas") : status;
}

/* A broker with ZooKeeper lists the quotas of addresses only for a filter of that type, and refuses
 * that filter if it has no such quotas. */
static replog_status fetch(struct import *im, bool is_of_addresses, struct broker_answer *answer,
                           struct kafka_describe_client_quotas_reply *reply, replog_error *err) {
    struct kafka_quota_component filter = {slice_of_text("ip"), MATCH_ANY, {0}};
    const struct kafka_describe_client_quotas_request request = {{&filter, is_of_addresses}, false};
    replog_status status =
        brokers_call(&im->brokers, ANY_BROKER, BROKER_API(describe_client_quotas, 48, 0, 1),
                     &request, answer, reply, err);
    if (status || !reply->error_code) return status;
    bool lacks_type = is_of_addresses && (reply->error_code == KAFKA_UNSUPPORTED_VERSION ||
                                          reply->error_code == KAFKA_INVALID_REQUEST);
    return lacks_type ? REPLOG_OK : import_fail(reply->error_code, "its quotas", err);
}

static replog_status refuse_addresses(struct import *im, replog_error *err) {
    struct kafka_describe_client_quotas_reply reply;
    struct broker_answer answer = {0};
    replog_status status = fetch(im, true, &answer, &reply, err);
    for (size_t i = 0; !status && i < reply.entries.n; i++)
        if (is_of_address(&reply.entries.items[i]))
            refuse_entity(im, &reply.entries.items[i], "replog has no quotas for addresses");
    broker_answer_free(&answer);
    return status;
}

replog_status quotas_choose(struct import *im, struct chosen_quotas *chosen, replog_error *err) {
    struct kafka_describe_client_quotas_reply reply;
    replog_status status = fetch(im, false, &chosen->answer, &reply, err);
    if (status == REPLOG_PERMISSION_DENIED || status == REPLOG_UNIMPLEMENTED) {
        import_refuse(im, "hidden-quotas", NULL, "Kafka may have quotas: %s",
                      status == REPLOG_UNIMPLEMENTED
                          ? "this version does not show them"
                          : "give its user DESCRIBE_CONFIGS on the cluster");
        return REPLOG_OK;
    }
    if (!status && reply.entries.n) status = choose(im, &reply, chosen, err);
    return status ? status : refuse_addresses(im, err);
}

/* ---- Changes */

replog_status quotas_create(struct import *im, const struct chosen_quotas *chosen,
                            replog_error *err) {
    struct kafka_caller k = import_caller(im, "quotas");
    replog_status status = REPLOG_OK;
    for (size_t at = 0; !status && at < chosen->n; at += QUOTAS_A_REQUEST) {
        const struct kafka_alter_client_quotas_request request = {
            .entries = {chosen->items + at, min_u64(chosen->n - at, QUOTAS_A_REQUEST)}};
        if (kafka_call_alter_client_quotas(&k, &request,
                                           &(struct kafka_alter_client_quotas_reply){0}))
            status = error_copy(err, &k.err);
    }
    kafka_arena_free(&k.arena);
    return status;
}

void quotas_free(struct chosen_quotas *chosen) {
    kafka_arena_free(&chosen->arena);
    broker_answer_free(&chosen->answer);
}
