/* The document /status.json (docs/reference/http.md). */
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "replica/job_figures.h"
#include "replica/log_figures.h"
#include "server/status/health.h"
#include "server/status/status.h"
#include "server/status/group_figures.h"
#include "wire/admin/status_json.h"

enum { MAX_SHARED_CONSUMERS = 32, MAX_EVENTS = 60 };

static struct status_details details_of(const replog_member_status *m, const struct survey *survey,
                                        unsigned index) {
    const struct member_report *r = survey->reports[index];
    const struct member_view *view = survey_view(survey_leader(survey), m->id, m->incarnation);
    return (struct status_details){
        .has_report = r != NULL,
        .is_lagging = r && r->is_lagging,
        .log_bytes = r ? r->log_bytes : 0,
        .has_view = view != NULL,
        .expires_soon =
            health_expires_soon(m->figures.certificate_expires_s, survey->time_ms / 1000),
        .silence_ms = view && (!r || view->is_offline) ? view->silence_ms : 0,
        .finding = health_finding(survey, index)};
}

/* Removes a field whose value has no spaces, such as a name. */
static void remove_field(char *text, const char *prefix) {
    char *field = strstr(text, prefix);
    if (!field) return;
    const char *rest = field + 1 + strcspn(field + 1, " ");
    memmove(field, rest, strlen(rest) + 1);
}

/* Returns true for an event without the field `log`, whose error may name a log nevertheless. */
static bool reports_store_error(const char *text) {
    static const char *const events[] = {
        "damaged_store_set_aside ", "repair_failed ", "scrub_failed ",  "scrub_found_damage ",
        "state_not_repaired ",      "store_damaged ", "store_has_gap ", "store_not_filled "};
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++)
        if (strncmp(text, events[i], strlen(events[i])) == 0) return true;
    return false;
}

/* Removes the names of named logs and their consumers from the text of an event. Its error, which
 * is the last field, may contain them, too. A transactional id is also the last field. */
static void hide_names(char *text) {
    char *id = strstr(text, " transactional_id=");
    if (id) *id = '\0';
    char *error = strstr(text, " error=");
    if (error && reports_store_error(text)) *error = '\0';
    if (strstr(text, " log=") && !strstr(text, " log=\"\"")) {
        if (error) *error = '\0';
        remove_field(text, " consumer=");
    }
    remove_field(text, " log=");
    remove_field(text, " dead_letter=");
}

static void put_event(struct buffer *b, uint64_t member, struct log_recent event, bool with_names) {
    if (!with_names) hide_names(event.text);
    char *fields = event.text + strcspn(event.text, " ");
    if (*fields) *fields++ = '\0';
    json_members(b, JSON_NUMBER("time_ms", event.time_us / 1000), JSON_NUMBER("member", member),
                 JSON_TEXT("level", log_level_names[event.level]), JSON_TEXT("event", event.text),
                 JSON_TEXT("fields", fields));
}

/* Merges the events of all members, the newest first. */
static void put_events(struct buffer *b, const struct survey *survey, bool with_names) {
    uint32_t taken[CONFIG_MAX_MEMBERS] = {0};
    json_open_array(b, "events");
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
        json_open_object(b, NULL);
        put_event(b, survey->config->members[from].id, *newest, with_names);
        json_close_object(b);
    }
    json_close_array(b);
}

static void put_consumers(struct buffer *b, struct replica *replica) {
    struct replica_lags lags;
    replica_consumer_lags(replica, &lags);
    json_number_member(b, "consumer_count", lags.n_consumers);
    json_open_array(b, "consumers");
    for (unsigned i = 0; i < lags.n; i++)
        json_object_of(b, NULL, JSON_TEXT("name", lags.items[i].consumer.name),
                       JSON_NUMBER("next_seq", lags.items[i].consumer.next_seq),
                       JSON_NUMBER("lag", lags.items[i].lag));
    json_close_array(b);
}

static void put_amounts(struct buffer *b, uint64_t records, uint64_t bytes, uint64_t records_per_s,
                        uint64_t bytes_per_s) {
    json_members(b, JSON_NUMBER("records", records), JSON_NUMBER("bytes", bytes),
                 JSON_NUMBER("records_per_s", records_per_s),
                 JSON_NUMBER("bytes_per_s", bytes_per_s));
}

static void put_timers(struct buffer *b, const struct timer_figures *timers) {
    json_members(b, JSON_NUMBER("timers", timers->n), JSON_NUMBER("timer_bytes", timers->bytes),
                 JSON_NUMBER("timer_late_ms", timers->late_ms));
}

static void put_named_logs(struct buffer *b, struct replica *replica, bool with_names) {
    struct log_figures f;
    replica_log_figures(replica, &f);
    json_number_member(b, "carried_bytes", f.carried_bytes);
    json_open_object(b, "named_logs");
    json_number_member(b, "count", f.n_logs);
    json_number_member(b, "lagging", f.n_lagging);
    put_amounts(b, f.records, f.bytes, f.records_per_s, f.bytes_per_s);
    json_number_member(b, "key_bytes", f.all_key_bytes);
    put_timers(b, &f.all_timers);
    json_open_array(b, "logs");
    for (const replog_log_info *l = f.logs; l < f.logs + f.n; l++) {
        json_open_object(b, NULL);
        json_number_member(b, "id", l->id);
        if (with_names) json_text_member(b, "name", l->name);
        put_amounts(b, l->records, l->bytes, l->records_per_s, l->bytes_per_s);
        json_number_member(b, "key_bytes", f.key_bytes[l - f.logs]);
        json_number_member(b, "lag", l->lag);
        put_timers(b, &f.timers[l - f.logs]);
        json_close_object(b);
    }
    json_close_array(b);
    json_close_object(b);
}

static void put_job_counts(struct buffer *b, const replog_job_counts *jobs) {
    json_members(b, JSON_NUMBER("waiting", jobs->waiting), JSON_NUMBER("open", jobs->open),
                 JSON_NUMBER("parked", jobs->parked), JSON_NUMBER("oldest_ms", jobs->oldest_ms));
}

static void put_jobs(struct buffer *b, struct replica *replica, bool with_names) {
    struct job_figures f;
    if (!replica_job_figures(replica, MAX_SHARED_CONSUMERS, &f)) b->failed = true;
    json_open_object(b, "jobs");
    json_number_member(b, "count", f.n_consumers);
    put_job_counts(b, &f.jobs);
    json_open_array(b, "consumers");
    for (size_t i = 0; i < f.n; i++) {
        const struct consumer_figures *c = &f.consumers[i];
        json_open_object(b, NULL);
        json_number_member(b, "id", c->id);
        json_number_member(b, "log_id", c->log_id);
        if (consumer_figures_show_name(c, with_names)) json_text_member(b, "name", c->name);
        if (with_names && c->log_id) json_text_member(b, "log", c->log);
        put_job_counts(b, &c->jobs);
        if (c->n_dead_letters) json_number_member(b, "dead_letters", c->n_dead_letters);
        json_bool_member(b, "at_limit", c->is_at_limit);
        json_bool_member(b, "paused", c->is_paused);
        json_close_object(b);
    }
    json_close_array(b);
    json_close_object(b);
    free(f.consumers);
}

static void put_groups(struct buffer *b, const struct server *s) {
    struct group_figures f;
    group_board_read(s->group_board, &f);
    if (f.n_groups == 0) return;
    json_open_object(b, "kafka_groups");
    json_members(b, JSON_NUMBER("count", f.n_groups), JSON_NUMBER("members", f.members),
                 JSON_NUMBER("lag", f.lag));
    json_open_array(b, "groups");
    for (const struct group_figure *g = f.groups; g < f.groups + f.n; g++) {
        json_open_object(b, NULL);
        json_number_member(b, "id", g->id);
        if (s->options.http_log_names) json_text_member(b, "name", g->name);
        json_number_member(b, "members", g->members);
        json_number_member(b, "lag", g->lag);
        json_close_object(b);
    }
    json_close_array(b);
    json_close_object(b);
}

static void put_archive(struct buffer *b, const struct member_report *leader) {
    if (!leader || leader->archive.condition == ARCHIVE_IS_OFF) return;
    const struct archive_figures *f = &leader->archive;
    json_object_of(b, "archive", JSON_TEXT("condition", archive_condition_name(f->condition)),
                   JSON_NUMBER("lag_ms", f->lag_ms),
                   JSON_NUMBER("first_time_ms", f->first_time_us / 1000),
                   JSON_NUMBER("archived_bytes", f->archived_bytes),
                   JSON_NUMBER("local_bytes", f->local_bytes));
}

/* Has the lags of `replog standby status`. */
static void put_standbys(struct buffer *b, const struct status_reply *reply) {
    json_open_array(b, "standbys");
    for (uint32_t i = 0; i < reply->cluster.n_members; i++) {
        const replog_member_status *m = &reply->cluster.members[i];
        const uint64_t lag = reply->places[i].standby_lag;
        if (strcmp(m->role, "standby") != 0) continue;
        json_open_object(b, NULL);
        json_number_member(b, "id", m->id);
        json_optional_member(b, "lag_ms", lag, lag - 1);
        json_close_object(b);
    }
    json_close_array(b);
}

void status_json(struct buffer *b, const struct server *s, const struct status_reply *reply,
                 const struct survey *survey) {
    const replog_cluster_status *c = &reply->cluster;
    struct status_details details[sizeof c->members / sizeof c->members[0]];
    for (uint32_t i = 0; i < c->n_members; i++) details[i] = details_of(&c->members[i], survey, i);
    json_open_object(b, NULL);
    json_number_member(b, "time_ms", survey->time_ms);
    json_number_member(b, "answered_by", reply->answered_by);
    status_json_fields(b, reply, details);
    status_json_truncation(b, c, false); /* this document also has them at its top level */
    json_number_member(b, "retain_bytes", atomic_load(&s->retain_bytes));
    json_number_member(b, "retain_ms", atomic_load(&s->retain_ms));
    json_text_member(b, "retain_beyond", atomic_load(&s->retains_until_both) ? "both" : "either");
    put_standbys(b, reply);
    put_consumers(b, s->replica);
    put_named_logs(b, s->replica, s->options.http_log_names);
    put_jobs(b, s->replica, s->options.http_log_names);
    put_groups(b, s);
    put_archive(b, survey_leader(survey));
    put_events(b, survey, s->options.http_log_names);
    json_close_object(b);
    buffer_u8(b, '\n');
}
