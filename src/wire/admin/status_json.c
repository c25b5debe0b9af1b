#include "wire/admin/status_json.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/json.h"

static void put_literal(struct buffer *b, const char *name, const char *literal) {
    json_member(b, name);
    buffer_printf(b, "%s", literal);
}

static void put_flag(struct buffer *b, const char *name, bool is_known, bool value) {
    put_literal(b, name, !is_known ? "null" : value ? "true" : "false");
}

static void put_hex(struct buffer *b, const char *name, bool is_known, uint64_t value) {
    json_member(b, name);
    if (is_known)
        buffer_printf(b, "\"%016" PRIx64 "\"", value);
    else
        buffer_printf(b, "null");
}

/* Writes null for an empty text. The next function does so for an empty list. */
static void put_text(struct buffer *b, const char *name, const char *text) {
    if (text[0])
        json_text_member(b, name, text);
    else
        put_literal(b, name, "null");
}

static void put_list(struct buffer *b, const char *name, const uint64_t *values, uint32_t n) {
    put_literal(b, name, n ? "[" : "null");
    for (uint32_t i = 0; i < n; i++)
        buffer_printf(b, "%" PRIu64 "%c", values[i], i + 1 < n ? ',' : ']');
}

static void put_offset(struct buffer *b, const char *name, struct clock_offset offset) {
    put_literal(b, name, offset.is_known ? "" : "null");
    if (offset.is_known) buffer_printf(b, "%" PRId64, offset.ms);
}

static void begin_element(struct buffer *b, unsigned index) {
    buffer_printf(b, "%s{", index ? "," : "");
}

static void put_figures(struct buffer *b, const replog_member_figures *f) {
    uint64_t expires_s = f->certificate_expires_s;
    put_text(b, "version", f->version);
    put_text(b, "disk", f->disk);
    json_optional_member(b, "disk_free_bytes", f->disk_total_bytes, f->disk_free_bytes);
    json_optional_member(b, "disk_total_bytes", f->disk_total_bytes, f->disk_total_bytes);
    json_optional_member(b, "certificate_expires_s", expires_s, expires_s);
    json_optional_member(b, "appended_bytes", f->version[0], f->appended_bytes);
    put_list(b, "append_buckets", f->append_buckets, f->n_append_buckets);
    put_list(b, "sync_buckets", f->sync_buckets, f->n_sync_buckets);
}

static void put_details(struct buffer *b, const replog_member_status *m,
                        const struct status_details *d) {
    put_text(b, "finding", d->finding);
    json_optional_member(b, "silence_ms", d->silence_ms, d->silence_ms);
    put_flag(b, "lagging", d->has_report, d->is_lagging);
    json_optional_member(b, "log_bytes", d->has_report, d->log_bytes);
    put_flag(b, "certificate_expires_soon", m->figures.certificate_expires_s, d->expires_soon);
}

static void put_member(struct buffer *b, const replog_member_status *m,
                       const struct status_details *d) {
    bool has_report = !d || d->has_report, has_view = !d || d->has_view;
    bool has_position = has_report || m->match_seq;
    json_number_member(b, "id", m->id);
    json_text_member(b, "address", m->address);
    json_text_member(b, "role", m->role);
    json_text_member(b, "state", m->state);
    put_flag(b, "online", true, m->online);
    json_optional_member(b, "match_seq", has_position, m->match_seq);
    json_optional_member(b, "commit_seq", has_report, m->commit_seq);
    json_optional_member(b, "applied_seq", has_position, m->applied_seq);
    json_optional_member(b, "checkpoint_seq", has_position, m->checkpoint_seq);
    json_optional_member(b, "lag_bytes", has_view && has_position, m->lag_bytes);
    if (d) {
        put_details(b, m, d);
    } else {
        json_number_member(b, "chain_seq", m->chain_seq);
        put_hex(b, "chain", true, m->chain);
    }
    json_text_member(b, "problem", m->problem);
    json_text_member(b, "member_address", m->member_address[0] ? m->member_address : m->address);
    put_hex(b, "incarnation", m->incarnation, m->incarnation);
    json_optional_member(b, "seeded_bytes", has_report, m->seeded_bytes);
    json_optional_member(b, "seeding_bytes", has_report, m->seeding_bytes);
    put_figures(b, &m->figures);
}

static void put_range(struct buffer *b, const struct upkeep_range *range) {
    if (range->is_hidden)
        put_literal(b, "log", "null");
    else
        json_text_member(b, "log", range->log);
    put_flag(b, "lost", true, range->is_lost);
    json_number_member(b, "first_seq", range->first_seq);
    json_number_member(b, "last_seq", range->last_seq);
    json_optional_member(b, "first_offset", upkeep_has_offsets(range), range->first_offset);
    json_optional_member(b, "end_offset", upkeep_has_offsets(range), range->end_offset);
}

static void put_upkeep(struct buffer *b, const struct upkeep *u) {
    json_optional_member(b, "seeding_left_ms", u->seeding_left_ms, u->seeding_left_ms);
    json_optional_member(b, "scrub_age_ms", u->scrubs, u->scrub_age_ms);
    put_flag(b, "has_scrubbed", u->is_known, u->has_scrubbed);
    json_optional_member(b, "scrub_done_bytes", u->scrub_total_bytes, u->scrub_done_bytes);
    json_optional_member(b, "scrub_total_bytes", u->scrub_total_bytes, u->scrub_total_bytes);
    put_flag(b, "has_damaged_table", u->is_known, u->has_damaged_table);
    json_optional_member(b, "unrepaired_count", u->is_known, u->n_unrepaired);
    put_literal(b, "unrepaired", "[");
    for (uint32_t i = 0; i < u->n_ranges; i++) {
        begin_element(b, i);
        put_range(b, &u->ranges[i]);
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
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

void status_json_truncation(struct buffer *b, const replog_cluster_status *c,
                            bool consumers_have_id) {
    json_number_member(b, "safe_seq", c->safe_seq);
    json_number_member(b, "drop_upto", c->drop_upto);
    put_literal(b, "held_by", "[");
    for (uint32_t i = 0; i < c->n_held_by; i++) {
        const replog_holder *holder = &c->held_by[i];
        begin_element(b, i);
        if (consumers_have_id || !holder->consumer[0]) json_number_member(b, "id", holder->id);
        json_number_member(b, "checkpoint_seq", holder->checkpoint_seq);
        if (holder->consumer[0]) json_text_member(b, "consumer", holder->consumer);
        json_text_member(b, "reason", reason_of(c, holder));
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
}

void status_health_json(struct buffer *b, const replog_cluster_health *health) {
    json_member(b, "health");
    buffer_u8(b, '{');
    json_text_member(b, "state", health->state);
    json_text_member(b, "level", health->level);
    json_text_member(b, "sentence", health->sentence);
    json_text_member(b, "advice", health->advice);
    json_number_member(b, "available", health->available);
    json_number_member(b, "can_lose", health->can_lose);
    buffer_u8(b, '}');
}

void status_json_fields(struct buffer *b, const struct status_reply *reply,
                        const struct status_details *details) {
    const replog_cluster_status *c = &reply->cluster;
    json_number_member(b, "leader", c->leader);
    json_number_member(b, "term", c->term);
    json_number_member(b, "first_seq", c->first_seq);
    json_number_member(b, "commit_seq", c->commit_seq);
    json_number_member(b, "last_seq", c->last_seq);
    put_hex(b, "cluster_id", c->cluster_id || !details, c->cluster_id);
    json_optional_member(b, "feature_level", reply->feature_level, reply->feature_level);
    put_literal(b, "packs", reply->packs ? "true" : "false");
    put_offset(b, "clocks_offset_ms", reply->time.median);
    put_flag(b, "time_is_slow", true, reply->time.is_slow);
    status_health_json(b, &c->health);
    put_literal(b, "members", "[");
    for (uint32_t i = 0; i < c->n_members; i++) {
        begin_element(b, i);
        put_member(b, &c->members[i], details ? &details[i] : NULL);
        struct member_place place = reply->places[i];
        json_optional_member(b, "round_trip_us", place.round_trip_us, place.round_trip_us);
        json_optional_member(b, "leader_priority", place.priority, place.priority - 1);
        json_text_member(b, "rack", place.site.rack);
        put_literal(b, "kafka_spread_reads", place.site.spreads_reads ? "true" : "false");
        put_offset(b, "clock_offset_ms", place.clock);
        put_upkeep(b, &reply->upkeeps[i]);
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
    put_literal(b, "truncation", "{");
    status_json_truncation(b, c, true);
    buffer_u8(b, '}');
    put_literal(b, "waiting", "[");
    for (uint32_t i = 0; i < c->n_waiting; i++) {
        begin_element(b, i);
        json_number_member(b, "id", c->waiting[i].id);
        json_text_member(b, "address", c->waiting[i].address);
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
    put_list(b, "latency_bounds_us", c->latency_bounds_us, c->n_latency_bounds);
}
