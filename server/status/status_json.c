/* The document /status.json (docs/reference/http.md). */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json.h"
#include "server/status/health.h"
#include "server/status/status.h"

enum { MAX_EVENTS = 60 };

static void put_literal(struct buffer *b, const char *name, const char *literal) {
    json_member(b, name);
    buffer_printf(b, "%s", literal);
}

/* Writes null for an empty text. The next two functions do so for 0, and for an empty list. */
static void put_text(struct buffer *b, const char *name, const char *text) {
    if (text[0])
        json_text_member(b, name, text);
    else
        put_literal(b, name, "null");
}

static void put_hex(struct buffer *b, const char *name, uint64_t value) {
    char text[17] = "";
    if (value) (void)snprintf(text, sizeof text, "%016" PRIx64, value);
    put_text(b, name, text);
}

static void put_list(struct buffer *b, const char *name, const uint64_t *values, uint32_t n) {
    put_literal(b, name, n ? "[" : "null");
    for (uint32_t i = 0; i < n; i++)
        buffer_printf(b, "%" PRIu64 "%c", values[i], i + 1 < n ? ',' : ']');
}

static void begin_element(struct buffer *b, unsigned index) {
    buffer_printf(b, "%s{", index ? "," : "");
}

static void put_figures(struct buffer *b, const replog_member_figures *f, uint64_t now_s) {
    uint64_t expires_s = f->certificate_expires_s;
    const char *is_soon = health_expires_soon(expires_s, now_s) ? "true" : "false";
    put_text(b, "version", f->version);
    put_text(b, "disk", f->disk);
    json_optional_member(b, "disk_free_bytes", f->disk_total_bytes, f->disk_free_bytes);
    json_optional_member(b, "disk_total_bytes", f->disk_total_bytes, f->disk_total_bytes);
    json_optional_member(b, "certificate_expires_s", expires_s, expires_s);
    put_literal(b, "certificate_expires_soon", expires_s ? is_soon : "null");
    json_optional_member(b, "appended_bytes", f->version[0], f->appended_bytes);
    put_list(b, "append_buckets", f->append_buckets, f->n_append_buckets);
    put_list(b, "sync_buckets", f->sync_buckets, f->n_sync_buckets);
}

static void put_member(struct buffer *b, const replog_member_status *m, const struct survey *survey,
                       unsigned index) {
    const struct member_report *r = survey->reports[index];
    const struct member_view *view = survey_view(survey_leader(survey), m->id, m->incarnation);
    uint64_t silence_ms = view && (!r || view->is_offline) ? view->silence_ms : 0;
    bool has_position = r || m->match_seq;
    begin_element(b, index);
    json_number_member(b, "id", m->id);
    put_hex(b, "incarnation", m->incarnation);
    json_text_member(b, "address", m->address);
    json_text_member(b, "role", m->role);
    json_text_member(b, "state", m->state);
    put_literal(b, "online", m->online ? "true" : "false");
    put_text(b, "finding", health_finding(survey, index));
    json_text_member(b, "problem", m->problem);
    json_optional_member(b, "silence_ms", silence_ms, silence_ms);
    json_optional_member(b, "match_seq", has_position, m->match_seq);
    json_optional_member(b, "applied_seq", has_position, m->applied_seq);
    json_optional_member(b, "checkpoint_seq", has_position, m->checkpoint_seq);
    json_optional_member(b, "lag_bytes", view && has_position, m->lag_bytes);
    put_literal(b, "lagging", !r ? "null" : r->is_lagging ? "true" : "false");
    json_optional_member(b, "log_bytes", r, r ? r->log_bytes : 0);
    json_optional_member(b, "seeded_bytes", r, m->seeded_bytes);
    json_optional_member(b, "seeding_bytes", r, m->seeding_bytes);
    put_figures(b, &m->figures, survey->time_ms / 1000);
    buffer_u8(b, '}');
}

static const char *reason_of(const replog_cluster_status *c, const replog_holder *holder) {
    if (holder->consumer[0]) return "has not read these records yet";
    for (uint32_t i = 0; i < c->n_members; i++) {
        const replog_member_status *m = &c->members[i];
        if (m->id != holder->id) continue;
        if (!m->online) return "is away, and needs these records when it returns";
        if (m->seeding_bytes) return "is being seeded, and needs these records afterwards";
    }
    return "has not flushed these records to its store yet";
}

static void put_holders(struct buffer *b, const replog_cluster_status *c) {
    put_literal(b, "held_by", "[");
    for (uint32_t i = 0; i < c->n_held_by; i++) {
        const replog_holder *holder = &c->held_by[i];
        begin_element(b, i);
        if (holder->consumer[0])
            json_text_member(b, "consumer", holder->consumer);
        else
            json_number_member(b, "id", holder->id);
        json_number_member(b, "checkpoint_seq", holder->checkpoint_seq);
        json_text_member(b, "reason", reason_of(c, holder));
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
}

static void put_event(struct buffer *b, uint64_t member, struct log_recent event) {
    char *fields = event.text + strcspn(event.text, " ");
    if (*fields) *fields++ = '\0';
    json_number_member(b, "time_ms", event.time_us / 1000);
    json_number_member(b, "member", member);
    json_text_member(b, "level", log_level_names[event.level]);
    json_text_member(b, "event", event.text);
    json_text_member(b, "fields", fields);
}

/* Merges the events of all members, the newest first. */
static void put_events(struct buffer *b, const struct survey *survey) {
    uint32_t taken[CONFIG_MAX_MEMBERS] = {0};
    put_literal(b, "events", "[");
    for (unsigned n = 0; n < MAX_EVENTS; n++) {
        const struct log_recent *newest = NULL;
        unsigned from = 0;
        for (unsigned i = 0; i < survey->config->n_members; i++) {
            const struct member_report *r = survey->reports[i];
            if (!r || taken[i] == r->n_events) continue;
            const struct log_recent *e = &r->events[r->n_events - 1 - taken[i]];
            if (newest && e->time_us <= newest->time_us) continue;
            newest = e;
            from = i;
        }
        if (!newest) break;
        taken[from]++;
        begin_element(b, n);
        put_event(b, survey->config->members[from].id, *newest);
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
}

void status_json(struct buffer *b, const struct server *s, const struct status_reply *reply,
                 const struct survey *survey) {
    const replog_cluster_status *c = &reply->cluster;
    buffer_u8(b, '{');
    json_number_member(b, "time_ms", survey->time_ms);
    json_number_member(b, "answered_by", reply->answered_by);
    put_hex(b, "cluster_id", c->cluster_id);
    json_number_member(b, "leader", c->leader);
    json_number_member(b, "term", c->term);
    json_number_member(b, "first_seq", c->first_seq);
    json_number_member(b, "commit_seq", c->commit_seq);
    json_number_member(b, "last_seq", c->last_seq);
    json_number_member(b, "safe_seq", c->safe_seq);
    json_number_member(b, "drop_upto", c->drop_upto);
    json_number_member(b, "retain_bytes", atomic_load(&s->retain_bytes));
    json_number_member(b, "retain_ms", atomic_load(&s->retain_ms));
    json_text_member(b, "retain_beyond", atomic_load(&s->retains_until_both) ? "both" : "either");
    status_health_json(b, &c->health);
    put_list(b, "latency_bounds_us", c->latency_bounds_us, c->n_latency_bounds);
    put_literal(b, "members", "[");
    for (uint32_t i = 0; i < c->n_members; i++) put_member(b, &c->members[i], survey, i);
    buffer_u8(b, ']');
    put_literal(b, "waiting", "[");
    for (uint32_t i = 0; i < c->n_waiting; i++) {
        begin_element(b, i);
        json_number_member(b, "id", c->waiting[i].id);
        json_text_member(b, "address", c->waiting[i].address);
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
    put_holders(b, c);
    put_events(b, survey);
    buffer_printf(b, "}\n");
}
