#include "wire/admin/status_json.h"

#include "base/json.h"

/* Writes null instead of an unknown value. */
static void put_optional(struct buffer *b, bool is_known, struct json_field field) {
    if (is_known)
        json_members(b, field);
    else
        json_null_member(b, field.name);
}

static void put_list(struct buffer *b, const char *name, const uint64_t *values, uint32_t n) {
    if (n)
        json_numbers_member(b, name, values, n);
    else
        json_null_member(b, name);
}

static void put_figures(struct buffer *b, const replog_member_figures *f) {
    uint64_t expires_s = f->certificate_expires_s;
    put_optional(b, f->version[0], JSON_TEXT("version", f->version));
    put_optional(b, f->disk[0], JSON_TEXT("disk", f->disk));
    json_optional_member(b, "disk_free_bytes", f->disk_total_bytes, f->disk_free_bytes);
    json_optional_member(b, "disk_total_bytes", f->disk_total_bytes, f->disk_total_bytes);
    json_optional_member(b, "certificate_expires_s", expires_s, expires_s);
    json_optional_member(b, "appended_bytes", f->version[0], f->appended_bytes);
    put_list(b, "append_buckets", f->append_buckets, f->n_append_buckets);
    put_list(b, "sync_buckets", f->sync_buckets, f->n_sync_buckets);
}

static void put_details(struct buffer *b, const replog_member_status *m,
                        const struct status_details *d) {
    put_optional(b, d->finding[0], JSON_TEXT("finding", d->finding));
    json_optional_member(b, "silence_ms", d->silence_ms, d->silence_ms);
    put_optional(b, d->has_report, JSON_BOOL("lagging", d->is_lagging));
    json_optional_member(b, "log_bytes", d->has_report, d->log_bytes);
    put_optional(b, m->figures.certificate_expires_s,
                 JSON_BOOL("certificate_expires_soon", d->expires_soon));
}

static void put_member(struct buffer *b, const replog_member_status *m,
                       const struct status_details *d) {
    bool has_report = !d || d->has_report, has_view = !d || d->has_view;
    bool has_position = has_report || m->match_seq;
    json_members(b, JSON_NUMBER("id", m->id), JSON_TEXT("address", m->address),
                 JSON_TEXT("role", m->role), JSON_TEXT("state", m->state),
                 JSON_BOOL("online", m->online));
    json_optional_member(b, "match_seq", has_position, m->match_seq);
    json_optional_member(b, "commit_seq", has_report, m->commit_seq);
    json_optional_member(b, "applied_seq", has_position, m->applied_seq);
    json_optional_member(b, "checkpoint_seq", has_position, m->checkpoint_seq);
    json_optional_member(b, "lag_bytes", has_view && has_position, m->lag_bytes);
    if (d) {
        put_details(b, m, d);
    } else {
        json_number_member(b, "chain_seq", m->chain_seq);
        json_members(b, JSON_ID("chain", m->chain));
    }
    json_text_member(b, "problem", m->problem);
    json_text_member(b, "member_address", m->member_address[0] ? m->member_address : m->address);
    put_optional(b, m->incarnation, JSON_ID("incarnation", m->incarnation));
    json_optional_member(b, "seeded_bytes", has_report, m->seeded_bytes);
    json_optional_member(b, "seeding_bytes", has_report, m->seeding_bytes);
    put_figures(b, &m->figures);
}

static void put_range(struct buffer *b, const struct upkeep_range *range) {
    put_optional(b, !range->is_hidden, JSON_TEXT("log", range->log));
    json_members(b, JSON_BOOL("lost", range->is_lost), JSON_NUMBER("first_seq", range->first_seq),
                 JSON_NUMBER("last_seq", range->last_seq));
    json_optional_member(b, "first_offset", upkeep_has_offsets(range), range->first_offset);
    json_optional_member(b, "end_offset", upkeep_has_offsets(range), range->end_offset);
}

static void put_upkeep(struct buffer *b, const struct upkeep *u) {
    json_optional_member(b, "seeding_left_ms", u->seeding_left_ms, u->seeding_left_ms);
    json_optional_member(b, "scrub_age_ms", u->scrubs, u->scrub_age_ms);
    put_optional(b, u->is_known, JSON_BOOL("has_scrubbed", u->has_scrubbed));
    json_optional_member(b, "scrub_done_bytes", u->scrub_total_bytes, u->scrub_done_bytes);
    json_optional_member(b, "scrub_total_bytes", u->scrub_total_bytes, u->scrub_total_bytes);
    put_optional(b, u->is_known, JSON_BOOL("has_damaged_table", u->has_damaged_table));
    put_optional(b, u->is_known, JSON_BOOL("has_lost_state", u->has_lost_state));
    put_optional(b, u->is_known, JSON_BOOL("has_lost_blocks", u->has_lost_blocks));
    put_optional(b, u->is_known, JSON_BOOL("has_wal_aside", u->has_wal_aside));
    json_optional_member(b, "unrepaired_count", u->is_known, u->n_unrepaired);
    json_open_array(b, "unrepaired");
    for (uint32_t i = 0; i < u->n_ranges; i++) {
        json_open_object(b, NULL);
        put_range(b, &u->ranges[i]);
        json_close_object(b);
    }
    json_close_array(b);
}

static const char *reason_of(const replog_cluster_status *c, const replog_holder *holder) {
    if (holder->consumer[0]) return "has not read these records yet";
    if (!strcmp(holder->reader, "scan"))
        return "is open or has just ended, and a read may follow it";
    if (holder->reader[0]) return "has not copied these records yet";
    for (uint32_t i = 0; i < c->n_members; i++) {
        const replog_member_status *m = &c->members[i];
        if (m->id != holder->id) continue;
        if (!m->online) return "is away, and needs these records when it returns";
        if (m->seeding_bytes) return "is being seeded, and needs these records afterwards";
    }
    return "has not flushed these records to its store yet";
}

void status_json_reader(struct buffer *b, const replog_holder *holder) {
    if (holder->reader[0])
        json_members(b, JSON_UTF8("reader", holder->reader),
                     JSON_NUMBER("held_bytes", holder->held_bytes));
}

void status_json_truncation(struct buffer *b, const replog_cluster_status *c,
                            bool consumers_have_id) {
    json_number_member(b, "safe_seq", c->safe_seq);
    json_number_member(b, "drop_upto", c->drop_upto);
    json_open_array(b, "held_by");
    for (uint32_t i = 0; i < c->n_held_by; i++) {
        const replog_holder *holder = &c->held_by[i];
        json_open_object(b, NULL);
        if (consumers_have_id || !holder->consumer[0]) json_number_member(b, "id", holder->id);
        json_number_member(b, "checkpoint_seq", holder->checkpoint_seq);
        if (holder->consumer[0]) json_text_member(b, "consumer", holder->consumer);
        status_json_reader(b, holder);
        json_text_member(b, "reason", reason_of(c, holder));
        json_close_object(b);
    }
    json_close_array(b);
}

void status_health_json(struct buffer *b, const replog_cluster_health *health) {
    json_object_of(b, "health", JSON_TEXT("state", health->state),
                   JSON_TEXT("level", health->level), JSON_TEXT("sentence", health->sentence),
                   JSON_TEXT("advice", health->advice), JSON_NUMBER("available", health->available),
                   JSON_NUMBER("can_lose", health->can_lose));
}

void status_json_fields(struct buffer *b, const struct status_reply *reply,
                        const struct status_details *details) {
    const replog_cluster_status *c = &reply->cluster;
    json_members(b, JSON_NUMBER("leader", c->leader), JSON_NUMBER("term", c->term),
                 JSON_NUMBER("first_seq", c->first_seq), JSON_NUMBER("commit_seq", c->commit_seq),
                 JSON_NUMBER("last_seq", c->last_seq));
    put_optional(b, c->cluster_id || !details, JSON_ID("cluster_id", c->cluster_id));
    json_optional_member(b, "feature_level", reply->feature_level, reply->feature_level);
    json_bool_member(b, "packs", reply->packs);
    put_optional(b, reply->time.median.is_known,
                 JSON_SIGNED("clocks_offset_ms", reply->time.median.ms));
    json_bool_member(b, "time_is_slow", reply->time.is_slow);
    status_health_json(b, &c->health);
    json_open_array(b, "members");
    for (uint32_t i = 0; i < c->n_members; i++) {
        json_open_object(b, NULL);
        put_member(b, &c->members[i], details ? &details[i] : NULL);
        struct member_place place = reply->places[i];
        json_optional_member(b, "round_trip_us", place.round_trip_us, place.round_trip_us);
        json_optional_member(b, "leader_priority", place.priority, place.priority - 1);
        json_text_member(b, "rack", place.site.rack);
        json_bool_member(b, "kafka_spread_reads", place.site.spreads_reads);
        put_optional(b, place.clock.is_known, JSON_SIGNED("clock_offset_ms", place.clock.ms));
        put_upkeep(b, &reply->upkeeps[i]);
        json_close_object(b);
    }
    json_close_array(b);
    json_open_object(b, "truncation");
    status_json_truncation(b, c, true);
    json_close_object(b);
    json_open_array(b, "waiting");
    for (uint32_t i = 0; i < c->n_waiting; i++)
        json_object_of(b, NULL, JSON_NUMBER("id", c->waiting[i].id),
                       JSON_TEXT("address", c->waiting[i].address));
    json_close_array(b);
    put_list(b, "latency_bounds_us", c->latency_bounds_us, c->n_latency_bounds);
}
