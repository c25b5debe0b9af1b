/* DescribeClientQuotas, AlterClientQuotas and ApplyQuotas: the rates of users and client ids. */
#include <math.h>
#include <stdlib.h>

#include "access/quota.h"
#include "kafka/text.h"
#include "server/kafka/access/changes.h"
#include "server/kafka/access/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"

enum entity_type { OF_USER, OF_CLIENT, OF_ADDRESS, ENTITY_TYPES };
enum match_type { MATCH_NAME, MATCH_DEFAULT, MATCH_ANY };
static const char *const entity_types[ENTITY_TYPES] = {"user", "client-id", "ip"};

static enum entity_type type_of(struct slice name) {
    enum entity_type type = OF_USER;
    while (type < ENTITY_TYPES && !slice_is(name, entity_types[type])) type++;
    return type;
}

/* Returns the number of parts. */
static size_t write_entity(const struct quota *q, struct kafka_quota_entity parts[2]) {
    size_t n = 0;
    for (enum entity_type type = OF_USER; type <= OF_CLIENT; type++) {
        const struct quota_part part = type == OF_USER ? q->user : q->client;
        if (part.match)
            parts[n++] = (struct kafka_quota_entity){slice_of_text(entity_types[type]), part.name};
    }
    return n;
}

/* ---- DescribeClientQuotas */

/* Sets the component for each type. */
static enum kafka_error sort_filter(const struct kafka_describe_client_quotas_request *in,
                                    const struct kafka_quota_component *filter[ENTITY_TYPES],
                                    const char **flaw) {
    for (size_t i = 0; i < in->components.n; i++) {
        const struct kafka_quota_component *c = &in->components.items[i];
        const enum entity_type type = type_of(c->entity_type);
        *flaw = "the types of entities are user, client-id and ip";
        if (type == ENTITY_TYPES)
            return c->entity_type.size_bytes ? KAFKA_UNSUPPORTED_VERSION : KAFKA_INVALID_REQUEST;
        *flaw = "a filter has each type once, and a name only for an exact match";
        if (filter[type] || c->match_type < MATCH_NAME || c->match_type > MATCH_ANY ||
            (c->match_type == MATCH_NAME) != (c->match.data != NULL))
            return KAFKA_INVALID_REQUEST;
        filter[type] = c;
    }
    *flaw = "a filter for ip has no other type";
    return filter[OF_ADDRESS] && in->components.n > 1 ? KAFKA_INVALID_REQUEST : KAFKA_OK;
}

static bool matches(const struct kafka_quota_component *c, struct quota_part part, bool is_strict) {
    if (!c) return !is_strict || part.match == QUOTA_ABSENT;
    if (c->match_type == MATCH_ANY) return part.match != QUOTA_ABSENT;
    if (c->match_type == MATCH_DEFAULT) return part.match == QUOTA_DEFAULT;
    return part.match == QUOTA_NAMED && slice_compare(part.name, c->match) == 0;
}

static bool begin_entity(struct request *r, const struct quota *q,
                         struct kafka_described_quota *d) {
    if (!KAFKA_FILL(&r->arena, d->entity, 2) || !KAFKA_FILL(&r->arena, d->values, QUOTA_KINDS))
        return false;
    d->entity.n = write_entity(q, d->entity.items);
    d->values.n = 0;
    return true;
}

static enum step describe(struct request *r) {
    const struct kafka_describe_client_quotas_request *in = r->in;
    struct kafka_describe_client_quotas_reply *out = r->out;
    const struct rights *t = ((struct access_work *)r->state)->rights;
    const struct kafka_quota_component *filter[ENTITY_TYPES] = {0};
    const char *flaw;
    out->error_code = sort_filter(in, filter, &flaw);
    if (out->error_code) out->error_message = slice_of_text(flaw);
    if (out->error_code || filter[OF_ADDRESS] || !t ||
        !KAFKA_FILL(&r->arena, out->entries, t->n_quotas))
        return STEP_DONE;
    out->entries.n = 0;
    r->c->work_bytes += 64 * t->n;
    struct slice last = {0};
    for (size_t i = 0; i < t->n; i++) {
        const struct slice entity = {t->items[i]->key.data, t->items[i]->key.size_bytes - 1};
        struct quota q;
        if (!quota_decode(t->items[i], &q) || !matches(filter[OF_USER], q.user, in->strict) ||
            !matches(filter[OF_CLIENT], q.client, in->strict))
            continue;
        if (slice_compare(last, entity) != 0 &&
            !begin_entity(r, &q, &out->entries.items[out->entries.n++]))
            break;
        last = entity;
        struct kafka_described_quota *d = &out->entries.items[out->entries.n - 1];
        struct kafka_quota_value *value = &d->values.items[d->values.n++];
        value->key = slice_of_text(quota_kind_name(q.kind));
        memcpy(&value->value, &(double){(double)q.rate}, sizeof value->value);
    }
    return STEP_DONE;
}

enum step describe_client_quotas_begin(struct request *r) {
    struct kafka_describe_client_quotas_reply *out = r->out;
    out->error_code = rights_need_over_cluster(r, ACL_DESCRIBE_CONFIGS);
    return out->error_code ? STEP_DONE : access_work_begin(r, describe);
}

/* ---- AlterClientQuotas. The checks return the reason for a refusal, or NULL. */

/* As in Kafka, the last name of a type counts. */
static const char *take_entity(struct request *r, const struct kafka_quota_entry *e,
                               struct quota *q) {
    *q = (struct quota){0};
    for (size_t i = 0; i < e->entity.n; i++) {
        const struct slice name = e->entity.items[i].entity_name;
        const enum entity_type type = type_of(e->entity.items[i].entity_type);
        if (type > OF_CLIENT) return "replog has quotas only for the types user and client-id";
        if (name.data &&
            (!name.size_bytes || name.size_bytes > QUOTA_MAX_NAME_BYTES ||
             memchr(name.data, 0, name.size_bytes) ||
             slice_compare(kafka_text_copy(&r->arena, name, name.size_bytes), name) != 0))
            return "a name has 1 to 255 bytes of UTF-8";
        *(type == OF_USER ? &q->user : &q->client) =
            (struct quota_part){name.data ? QUOTA_NAMED : QUOTA_DEFAULT, name};
    }
    return e->entity.n ? NULL : "an entity needs a user or a client-id";
}

/* Sets q->kind to QUOTA_KINDS for the removal of a quota that replog does not have. */
static const char *take_change(const struct kafka_quota_op *op, struct quota *q) {
    double rate;
    memcpy(&rate, &op->value, sizeof rate);
    q->kind = quota_kind_of_name(op->key);
    q->rate = 0;
    if (op->remove) return NULL;
    if (q->kind == QUOTA_KINDS)
        return "replog has only the quotas producer_byte_rate and consumer_byte_rate";
    if (!(rate >= 1 && rate <= (double)INT64_MAX) || fabs(rate - (double)(uint64_t)rate) > 1e-6)
        return "a rate is a whole number of bytes, from 1 to 2^63";
    q->rate = (uint64_t)rate;
    return NULL;
}

static const char *check_changes(const struct kafka_quota_entry *e) {
    bool has_kind[QUOTA_KINDS + 1] = {0};
    const char *flaw = NULL;
    for (size_t i = 0; !flaw && i < e->ops.n; i++) {
        struct quota q;
        flaw = take_change(&e->ops.items[i], &q);
        if (!flaw && has_kind[q.kind]) flaw = "the request changes one quota of this entity twice";
        has_kind[q.kind] = q.kind < QUOTA_KINDS;
    }
    return flaw;
}

static void add_change(struct access_work *w, const struct quota *q) {
    struct buffer key = {0}, value = {0}, text = {0};
    uint8_t bytes[QUOTA_KEY_BYTES];
    const struct slice encoded = quota_key(q, bytes);
    if (!q->rate && !rights_find(w->rights, encoded)) return;
    buffer_append(&key, encoded.data, encoded.size_bytes);
    quota_encode(q, &value);
    quota_print(q, &text);
    access_work_add(w, &key, &value, &text);
}

static enum step finish(struct request *r) {
    const struct access_work *w = r->state;
    const struct kafka_alter_client_quotas_reply *out = r->out;
    for (size_t i = 0; i < out->entries.n; i++) {
        struct kafka_altered_quota *result = &out->entries.items[i];
        if (result->error_code) continue;
        result->error_code = w->error;
        result->error_message = w->message;
    }
    return STEP_DONE;
}

struct checked {
    struct slice key; /* of the entity, empty for an invalid one; must be the first field */
    struct quota quota;
    const struct kafka_quota_entry *entry;
    const char *flaw;
};

static int compare_keys(const void *a, const void *b) {
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* Returns the entries in the order of their keys, or NULL. Leaves one result for each entity, at
 * the same index. */
static struct checked *check_entries(struct request *r) {
    const struct kafka_alter_client_quotas_request *in = r->in;
    struct kafka_alter_client_quotas_reply *out = r->out;
    struct checked *all = kafka_allocate(&r->arena, in->entries.n + 1, sizeof *all);
    size_t n = 0;
    if (!all) return NULL;
    for (struct checked *c = all; c < all + in->entries.n; c++) {
        uint8_t bytes[QUOTA_KEY_BYTES];
        c->entry = &in->entries.items[c - all];
        c->flaw = take_entity(r, c->entry, &c->quota);
        if (c->flaw) continue;
        c->key = request_copy(r, quota_key(&c->quota, bytes));
        c->flaw = check_changes(c->entry);
    }
    if (r->arena.failed) return NULL;
    qsort(all, in->entries.n, sizeof *all, compare_keys);
    for (const struct checked *c = all; c < all + in->entries.n; c++)
        if (n > 0 && c->key.size_bytes && compare_keys(c, &all[n - 1]) == 0)
            all[n - 1].flaw = "the request names this entity twice";
        else
            all[n++] = *c;
    out->entries.n = n;
    for (const struct checked *c = all; c < all + n; c++) {
        struct kafka_altered_quota *result = &out->entries.items[c - all];
        result->entity.items = c->entry->entity.items;
        result->entity.n = c->entry->entity.n;
        if (c->key.size_bytes && KAFKA_FILL(&r->arena, result->entity, 2))
            result->entity.n = write_entity(&c->quota, result->entity.items);
        if (!c->flaw) continue;
        result->error_code = KAFKA_INVALID_REQUEST;
        result->error_message = slice_of_text(c->flaw);
        request_log_refusal(r, NULL, c->flaw);
    }
    return all;
}

static void add_changes(struct access_work *w, const struct checked *c, bool is_applied) {
    struct quota q = c->quota;
    q.is_applied = is_applied;
    for (size_t i = 0; i < c->entry->ops.n; i++)
        if (!take_change(&c->entry->ops.items[i], &q) && q.kind < QUOTA_KINDS) add_change(w, &q);
}

/* All changes of an entity are made, or none. */
static enum step alter(struct request *r) {
    const struct kafka_alter_client_quotas_request *in = r->in;
    const struct kafka_alter_client_quotas_reply *out = r->out;
    const struct checked *all = check_entries(r);
    if (!all) return STEP_DONE;
    for (size_t i = 0; i < out->entries.n && !in->validate_only; i++)
        if (!all[i].flaw) add_changes(r->state, &all[i], false);
    return access_work_commit(r->state, finish);
}

static enum step begin_changes(struct request *r, step_fn *next) {
    const struct kafka_alter_client_quotas_request *in = r->in;
    struct kafka_alter_client_quotas_reply *out = r->out;
    const enum kafka_error error = rights_need_over_cluster(r, ACL_ALTER_CONFIGS);
    if (!KAFKA_FILL(&r->arena, out->entries, in->entries.n)) return STEP_DONE;
    for (size_t i = 0; i < in->entries.n; i++)
        out->entries.items[i] = (struct kafka_altered_quota){
            error, {0}, {in->entries.items[i].entity.items, in->entries.items[i].entity.n}};
    return error ? STEP_DONE : access_work_begin(r, next);
}

enum step alter_client_quotas_begin(struct request *r) {
    return begin_changes(r, alter);
}

/* ---- ApplyQuotas, replog's own API for `replog quota apply`. It has the messages of
 * AlterClientQuotas. It marks its rates, so that the next request deletes those that it omits. */

static bool is_listed(const struct checked *all, size_t n, struct quota q) {
    const char *name = quota_kind_name(q.kind);
    uint8_t bytes[QUOTA_KEY_BYTES];
    q.kind = QUOTA_PRODUCE;
    const struct slice key = quota_key(&q, bytes);
    const struct checked *c = bsearch(&key, all, n, sizeof *all, compare_keys);
    for (size_t i = 0; c && i < c->entry->ops.n; i++)
        if (slice_is(c->entry->ops.items[i].key, name)) return true;
    return false;
}

/* Changes nothing if any entry is invalid. */
static enum step apply(struct request *r) {
    const struct kafka_alter_client_quotas_request *in = r->in;
    const struct kafka_alter_client_quotas_reply *out = r->out;
    struct access_work *w = r->state;
    const struct checked *all = check_entries(r);
    if (!all || in->validate_only) return STEP_DONE;
    for (size_t i = 0; i < out->entries.n; i++)
        if (all[i].flaw) return STEP_DONE;
    for (size_t i = 0; i < out->entries.n; i++) add_changes(w, &all[i], true);
    for (size_t i = 0; i < rights_count(w->rights); i++) {
        struct quota q;
        if (!quota_decode(w->rights->items[i], &q) || !q.is_applied ||
            is_listed(all, out->entries.n, q))
            continue;
        q.rate = 0;
        add_change(w, &q);
    }
    return access_work_commit(w, finish);
}

/* Only an entry has an error code, so the request needs one. It need not have a change. */
enum step apply_quotas_begin(struct request *r) {
    const struct kafka_alter_client_quotas_request *in = r->in;
    return in->entries.n ? begin_changes(r, apply) : STEP_DONE;
}
