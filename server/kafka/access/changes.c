#include "server/kafka/access/changes.h"

#include <stdio.h>
#include <stdlib.h>

#include "access/group_settings.h"
#include "kafka/text.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/partitions.h"
#include "server/methods/logins.h"
#include "server/methods/services.h"

enum {
    ARENA_BYTES = 128 << 20, /* for a reply with all ACLs */
    RECORD_BYTES = 512 << 10,
    ATTEMPT_MS = 5000,
    RETRY_MS = 50,
    PATIENCE_MS = 20000
};

void access_work_end(struct request *r) {
    struct access_work *w = r->state;
    r->release = NULL;
    r->on_index = NULL;
    rights_unref(w->rights);
    buffer_free(&w->changes);
}

static void take_rights(struct request *r, const struct log_table *logs) {
    struct access_work *w = r->state;
    rights_unref(w->rights);
    w->rights = rights_ref(log_table_rights(logs));
    logins_adopt(r->s, w->rights);
}

enum step access_work_begin(struct request *r, step_fn *next) {
    struct access_work *w = r->state = REQUEST_NEW(r, struct access_work);
    if (!w) return STEP_DONE;
    w->r = r;
    r->release = access_work_end;
    r->on_index = take_rights;
    r->arena.limit_bytes = ARENA_BYTES;
    return partitions_index_topics(r, next);
}

bool access_work_counts(const struct access_work *w, const struct right *entry) {
    struct acl acl;
    return !access_has_tls(w->r->s) || !right_is_unconfirmed(w->rights, entry) ||
           (acl_decode(entry->key, &acl) && acl.permission == ACL_DENY);
}

void access_work_warn(const struct access_work *w) {
    if (w->rights && w->rights->n_unconfirmed && access_has_tls(w->r->s))
        request_warn(w->r,
                     "%zu passwords and ACLs were made without TLS, and permit nothing: see "
                     "'replog acl confirm'",
                     w->rights->n_unconfirmed);
}

enum kafka_error access_work_permit(struct request *r, struct slice *message) {
    if (access_has_tls(r->s) && r->c->client.is_anonymous) {
        stats_add(&r->s->stats.denials, 1);
        request_log_refusal(r, NULL, LOG_CHANGE_NEEDS_CREDENTIALS);
        *message = slice_of_text(LOG_CHANGE_NEEDS_CREDENTIALS);
        return KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    }
    enum kafka_error error = rights_need_over_cluster(r, ACL_ALTER);
    if (error)
        *message = slice_of_text("this needs the role admin, or an ACL for ALTER on the cluster");
    return error;
}

void access_work_add(struct access_work *w, struct buffer *key, struct buffer *value,
                     struct buffer *text) {
    access_change_encode((struct slice){key->data, key->size_bytes},
                         (struct slice){value->data, value->size_bytes}, &w->changes);
    w->changes.failed |= key->failed || value->failed || text->failed;
    if (!text->failed) request_log_call(w->r, (struct slice){text->data, text->size_bytes});
    buffer_free(key);
    buffer_free(value);
    buffer_free(text);
}

void access_work_add_acl(struct access_work *w, const struct acl *acl, enum acl_origin origin) {
    struct buffer key = {0}, value = {0}, text = {0};
    acl_encode(acl, &key);
    if (origin) buffer_u8(&value, (uint8_t)origin);
    acl_print(acl, &text);
    access_work_add(w, &key, &value, &text);
}

enum acl_origin access_work_origin(const struct access_work *w, const struct acl *acl) {
    struct buffer key = {0};
    acl_encode(acl, &key);
    const struct right *entry =
        key.failed ? NULL : rights_find(w->rights, (struct slice){key.data, key.size_bytes});
    w->r->arena.failed |= key.failed;
    buffer_free(&key);
    return entry ? (enum acl_origin)entry->value.data[0] : 0;
}

void access_work_delete(struct access_work *w, const struct right *entry) {
    struct buffer key = {0}, text = {0};
    if (!entry) return;
    buffer_append(&key, entry->key.data, entry->key.size_bytes);
    buffer_printf(&text, "delete ");
    access_describe_entry(entry, &text);
    access_work_add(w, &key, &(struct buffer){0}, &text);
}

const struct right *access_work_find(const struct access_work *w, struct slice user,
                                     int64_t mechanism) {
    uint8_t key[USER_KEY_BYTES];
    if (!user_is_name(user)) return NULL;
    return rights_find(w->rights, user_key(user, (enum mechanism)mechanism, key));
}

void access_describe_entry(const struct right *entry, struct buffer *text) {
    struct acl acl;
    struct credential c;
    if (acl_decode(entry->key, &acl)) acl_print(&acl, text);
    const struct slice group = group_setting_group(entry);
    if (group.data && entry->key.size_bytes > group.size_bytes + 2)
        buffer_printf(text, "group %s %.*s=%.*s", (const char *)group.data,
                      (int)(entry->key.size_bytes - group.size_bytes - 2),
                      (const char *)group.data + group.size_bytes + 1, (int)entry->value.size_bytes,
                      (const char *)entry->value.data);
    if (entry->key.data[0] != RIGHT_CREDENTIAL || entry->key.size_bytes < 4) return;
    const struct slice user = user_of_key(entry->key);
    buffer_printf(text, "user %.*s", (int)user.size_bytes, (const char *)user.data);
    if (credential_decode(entry, &c)) buffer_printf(text, " with %s", mechanism_name(c.mechanism));
}

static bool is_kafka_string(struct request *r, struct slice text) {
    return slice_compare(kafka_text_copy(&r->arena, text, text.size_bytes), text) == 0;
}

enum kafka_error access_check_new_acl(struct request *r, const struct acl *acl,
                                      struct slice *message) {
    replog_error err;
    const char *flaw = !r->s->access ? ACLS_UNUSED : acl_check(acl, &err) ? err.text : NULL;
    if (!flaw && !(is_kafka_string(r, acl->name) && is_kafka_string(r, acl->principal) &&
                   is_kafka_string(r, acl->host)))
        flaw = "the texts of an ACL must be UTF-8";
    if (!flaw) return KAFKA_OK;
    *message = request_text(r, "%s", flaw);
    request_log_refusal(r, NULL, flaw);
    return r->s->access ? KAFKA_INVALID_REQUEST : KAFKA_SECURITY_DISABLED;
}

/* ---- Records */

struct change {
    struct slice key, value;
};

static int compare_changes(const void *a, const void *b) {
    return slice_compare(((const struct change *)a)->key, ((const struct change *)b)->key);
}

/* Leaves one change for each key. Returns their number. */
static size_t sort_changes(struct access_work *w) {
    const struct slice all = {w->changes.data, w->changes.size_bytes};
    struct buffer sorted = {0};
    struct change one;
    size_t n = 0, n_keys = 0;
    for (struct slice rest = all; access_change_next(&rest, &one.key, &one.value);) n++;
    struct change *items = kafka_allocate(&w->r->arena, n + 1, sizeof *items);
    if (!items) return 0;
    n = 0;
    for (struct slice rest = all; access_change_next(&rest, &items[n].key, &items[n].value);) n++;
    qsort(items, n, sizeof *items, compare_changes);
    for (size_t i = 0; i < n; i++) {
        if (i > 0 && compare_changes(&items[i - 1], &items[i]) == 0) continue;
        access_change_encode(items[i].key, items[i].value, &sorted);
        n_keys++;
    }
    w->r->arena.failed |= w->changes.failed || sorted.failed;
    buffer_free(&w->changes);
    w->changes = sorted;
    w->r->own_bytes = sorted.capacity;
    w->rest = (struct slice){sorted.data, sorted.size_bytes};
    return n_keys;
}

static void changed(struct log_changing *changing) {
    struct request *r = ((struct access_work *)(void *)changing)->r;
    gate_leave(&r->c->port->changes, 1);
    request_answered(r);
}

static enum step fail(struct access_work *w, enum kafka_error error, const char *text) {
    w->error = error;
    w->message = request_text(w->r, "%s", text);
    request_log_refusal(w->r, NULL, text);
    return request_continue(w->r, w->next);
}

static step_fn send_record;

/* A repeated record does no harm. Clients do not repeat these requests after a change of the
 * leader, because Kafka's brokers forward them. */
static enum step judge_record(struct request *r) {
    struct access_work *w = r->state;
    const replog_error *err = &w->changing.error;
    if (err->status == REPLOG_FAILED_PRECONDITION)
        return fail(w, KAFKA_POLICY_VIOLATION, err->text);
    if (err->status == REPLOG_PERMISSION_DENIED)
        return fail(w, KAFKA_CLUSTER_AUTHORIZATION_FAILED, err->text);
    if (err->status && (r->c->now_ms >= r->began_ms + PATIENCE_MS || r->c->closing_ms))
        return fail(w, KAFKA_TIMED_OUT, err->text);
    if (err->status) {
        w->retry_ms = r->c->now_ms + RETRY_MS;
        return request_continue(r, send_record);
    }
    size_t n = w->changing.what.record.kept.size_bytes;
    if (n < w->rest.size_bytes) {
        w->rest = (struct slice){w->rest.data + n, w->rest.size_bytes - n};
        return request_continue(r, send_record);
    }
    return partitions_await_topics(r, w->next);
}

static enum step send_record(struct request *r) {
    struct access_work *w = r->state;
    struct slice rest = w->rest, key, value;
    if (r->c->now_ms < w->retry_ms) {
        r->due_ms = w->retry_ms;
        return STEP_WAIT;
    }
    if (gate_ticket_waits(&r->c->request_ticket, &r->c->port->changes)) return STEP_WAIT;
    while (w->rest.size_bytes - rest.size_bytes < RECORD_BYTES &&
           access_change_next(&rest, &key, &value))
        continue;
    const struct log_record record = {.change = LOG_ACCESS,
                                      .flags = access_has_tls(r->s) ? 0 : LOG_ANONYMOUS,
                                      .seq = w->confirmed_seq,
                                      .kept = {w->rest.data, w->rest.size_bytes - rest.size_bytes}};
    w->changing = (struct log_changing){.what.record = record, .done = changed};
    request_expect(r);
    gate_enter(&r->c->port->changes, 1);
    r->c->has_asked = true;
    log_change_start(r->s->replica, &w->changing, r->c->now_ms + ATTEMPT_MS);
    return request_await(r, judge_record);
}

enum step access_work_commit(struct access_work *w, step_fn *next) {
    struct request *r = w->r;
    size_t n = sort_changes(w);
    w->next = next;
    if (r->arena.failed) return STEP_DONE;
    if (n == 0 && !w->confirmed_seq) return request_continue(r, next);
    stats_add(&r->s->stats.access_changes, n);
    return request_continue(r, send_record);
}
