#include "wire/status.h"

#include "base/json.h"
#include "base/protobuf.h"
#include "peer.fields.h"
#include "replog.fields.h"
#include "wire/unary.h"

/* ---- MemberFigures and ClusterHealth */

static void encode_figures(struct buffer *out, uint32_t number, const replog_member_figures *v) {
    if (!v->version[0]) return;
    size_t content = pb_begin(out, number);
    pb_put_text(out, PB_MEMBER_FIGURES_VERSION, v->version);
    pb_put_text(out, PB_MEMBER_FIGURES_DISK, v->disk);
    pb_put_varint(out, PB_MEMBER_FIGURES_DISK_FREE_BYTES, v->disk_free_bytes);
    pb_put_varint(out, PB_MEMBER_FIGURES_DISK_TOTAL_BYTES, v->disk_total_bytes);
    pb_put_varint(out, PB_MEMBER_FIGURES_CERTIFICATE_EXPIRES_S, v->certificate_expires_s);
    pb_put_varint(out, PB_MEMBER_FIGURES_APPENDED_BYTES, v->appended_bytes);
    pb_put_u64_list(out, PB_MEMBER_FIGURES_APPEND_BUCKETS, v->append_buckets, v->n_append_buckets);
    pb_put_u64_list(out, PB_MEMBER_FIGURES_SYNC_BUCKETS, v->sync_buckets, v->n_sync_buckets);
    pb_end(out, content);
}

static bool take_figures_field(const struct pb_field *f, replog_member_figures *v) {
    switch (f->number) {
    case PB_MEMBER_FIGURES_VERSION:
        return pb_get_text(f, v->version, sizeof v->version);
    case PB_MEMBER_FIGURES_DISK:
        return pb_get_text(f, v->disk, sizeof v->disk);
    case PB_MEMBER_FIGURES_DISK_FREE_BYTES:
        return pb_get_u64(f, &v->disk_free_bytes);
    case PB_MEMBER_FIGURES_DISK_TOTAL_BYTES:
        return pb_get_u64(f, &v->disk_total_bytes);
    case PB_MEMBER_FIGURES_CERTIFICATE_EXPIRES_S:
        return pb_get_u64(f, &v->certificate_expires_s);
    case PB_MEMBER_FIGURES_APPENDED_BYTES:
        return pb_get_u64(f, &v->appended_bytes);
    case PB_MEMBER_FIGURES_APPEND_BUCKETS:
        return pb_get_u64_list(f, v->append_buckets, STATUS_MAX_BUCKETS, &v->n_append_buckets);
    case PB_MEMBER_FIGURES_SYNC_BUCKETS:
        return pb_get_u64_list(f, v->sync_buckets, STATUS_MAX_BUCKETS, &v->n_sync_buckets);
    default:
        return true; /* unknown field: from a later version */
    }
}

static bool decode_figures(const struct pb_field *message, replog_member_figures *v) {
    if (message->wire_type != PB_BYTES) return false;
    struct pb_reader r = pb_read(message->bytes.data, message->bytes.size_bytes);
    struct pb_field f;
    while (pb_next(&r, &f))
        if (!take_figures_field(&f, v)) return false;
    return !r.failed;
}

static void encode_health(struct buffer *out, uint32_t number, const replog_cluster_health *v) {
    if (!v->state[0]) return;
    size_t content = pb_begin(out, number);
    pb_put_text(out, PB_CLUSTER_HEALTH_STATE, v->state);
    pb_put_text(out, PB_CLUSTER_HEALTH_LEVEL, v->level);
    pb_put_text(out, PB_CLUSTER_HEALTH_SENTENCE, v->sentence);
    pb_put_text(out, PB_CLUSTER_HEALTH_ADVICE, v->advice);
    pb_put_varint(out, PB_CLUSTER_HEALTH_AVAILABLE, v->available);
    pb_put_varint(out, PB_CLUSTER_HEALTH_CAN_LOSE, v->can_lose);
    pb_end(out, content);
}

static bool take_health_field(const struct pb_field *f, replog_cluster_health *v) {
    switch (f->number) {
    case PB_CLUSTER_HEALTH_STATE:
        return pb_get_text(f, v->state, sizeof v->state);
    case PB_CLUSTER_HEALTH_LEVEL:
        return pb_get_text(f, v->level, sizeof v->level);
    case PB_CLUSTER_HEALTH_SENTENCE:
        return pb_get_text(f, v->sentence, sizeof v->sentence);
    case PB_CLUSTER_HEALTH_ADVICE:
        return pb_get_text(f, v->advice, sizeof v->advice);
    case PB_CLUSTER_HEALTH_AVAILABLE:
        return pb_get_u32(f, &v->available);
    case PB_CLUSTER_HEALTH_CAN_LOSE:
        return pb_get_u32(f, &v->can_lose);
    default:
        return true; /* unknown field: from a later version */
    }
}

static bool decode_health(const struct pb_field *message, replog_cluster_health *v) {
    if (message->wire_type != PB_BYTES) return false;
    struct pb_reader r = pb_read(message->bytes.data, message->bytes.size_bytes);
    struct pb_field f;
    while (pb_next(&r, &f))
        if (!take_health_field(&f, v)) return false;
    return !r.failed;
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

/* ---- StatusReply: encoding */

static void encode_member(struct buffer *out, const replog_member_status *m) {
    size_t member = pb_begin(out, PB_STATUS_REPLY_MEMBERS);
    pb_put_varint(out, PB_MEMBER_STATUS_ID, m->id);
    pb_put_text(out, PB_MEMBER_STATUS_ADDRESS, m->address);
    pb_put_text(out, PB_MEMBER_STATUS_ROLE, m->role);
    pb_put_text(out, PB_MEMBER_STATUS_STATE, m->state);
    pb_put_varint(out, PB_MEMBER_STATUS_ONLINE, m->online);
    pb_put_varint(out, PB_MEMBER_STATUS_MATCH_SEQ, m->match_seq);
    pb_put_varint(out, PB_MEMBER_STATUS_COMMIT_SEQ, m->commit_seq);
    pb_put_varint(out, PB_MEMBER_STATUS_APPLIED_SEQ, m->applied_seq);
    pb_put_varint(out, PB_MEMBER_STATUS_CHECKPOINT_SEQ, m->checkpoint_seq);
    pb_put_varint(out, PB_MEMBER_STATUS_LAG_BYTES, m->lag_bytes);
    pb_put_varint(out, PB_MEMBER_STATUS_CHAIN_SEQ, m->chain_seq);
    pb_put_fixed64(out, PB_MEMBER_STATUS_CHAIN, m->chain);
    pb_put_varint(out, PB_MEMBER_STATUS_INCARNATION, m->incarnation);
    pb_put_varint(out, PB_MEMBER_STATUS_FIRST_SEQ, m->first_seq);
    pb_put_varint(out, PB_MEMBER_STATUS_SEEDED_BYTES, m->seeded_bytes);
    pb_put_varint(out, PB_MEMBER_STATUS_SEEDING_BYTES, m->seeding_bytes);
    pb_put_text(out, PB_MEMBER_STATUS_PROBLEM, m->problem);
    pb_put_text(out, PB_MEMBER_STATUS_MEMBER_ADDRESS, m->member_address);
    encode_figures(out, PB_MEMBER_STATUS_FIGURES, &m->figures);
    pb_end(out, member);
}

void status_encode_reply(struct buffer *out, const struct status_reply *reply) {
    const replog_cluster_status *c = &reply->cluster;
    pb_put_varint(out, PB_STATUS_REPLY_LEADER, c->leader);
    pb_put_varint(out, PB_STATUS_REPLY_TERM, c->term);
    pb_put_varint(out, PB_STATUS_REPLY_FIRST_SEQ, c->first_seq);
    pb_put_varint(out, PB_STATUS_REPLY_COMMIT_SEQ, c->commit_seq);
    pb_put_varint(out, PB_STATUS_REPLY_LAST_SEQ, c->last_seq);
    for (uint32_t i = 0; i < c->n_members; i++) encode_member(out, &c->members[i]);
    pb_put_varint(out, PB_STATUS_REPLY_SAFE_SEQ, c->safe_seq);
    pb_put_varint(out, PB_STATUS_REPLY_DROP_UPTO, c->drop_upto);
    holders_encode(out, PB_STATUS_REPLY_HELD_BY, c->held_by, c->n_held_by);
    pb_put_varint(out, PB_STATUS_REPLY_ANSWERED_BY, reply->answered_by);
    pb_put_varint(out, PB_STATUS_REPLY_CLUSTER_ID, c->cluster_id);
    pb_put_varint(out, PB_STATUS_REPLY_CONFIG_SEQ, c->config_seq);
    for (uint32_t i = 0; i < c->n_waiting; i++) {
        size_t waiting = pb_begin(out, PB_STATUS_REPLY_WAITING);
        pb_put_varint(out, PB_MEMBER_ID, c->waiting[i].id);
        pb_put_varint(out, PB_MEMBER_INCARNATION, c->waiting[i].incarnation);
        pb_put_text(out, PB_MEMBER_ADDRESS, c->waiting[i].address);
        pb_end(out, waiting);
    }
    encode_health(out, PB_STATUS_REPLY_HEALTH, &c->health);
    pb_put_u64_list(out, PB_STATUS_REPLY_LATENCY_BOUNDS_US, c->latency_bounds_us,
                    c->n_latency_bounds);
}

/* ---- StatusReply: decoding */

static bool take_member_field(const struct pb_field *f, replog_member_status *m) {
    switch (f->number) {
    case PB_MEMBER_STATUS_ID:
        return pb_get_u64(f, &m->id);
    case PB_MEMBER_STATUS_ADDRESS:
        return pb_get_text(f, m->address, sizeof m->address);
    case PB_MEMBER_STATUS_ROLE:
        return pb_get_text(f, m->role, sizeof m->role);
    case PB_MEMBER_STATUS_STATE:
        return pb_get_text(f, m->state, sizeof m->state);
    case PB_MEMBER_STATUS_ONLINE:
        return pb_get_bool(f, &m->online);
    case PB_MEMBER_STATUS_MATCH_SEQ:
        return pb_get_u64(f, &m->match_seq);
    case PB_MEMBER_STATUS_COMMIT_SEQ:
        return pb_get_u64(f, &m->commit_seq);
    case PB_MEMBER_STATUS_APPLIED_SEQ:
        return pb_get_u64(f, &m->applied_seq);
    case PB_MEMBER_STATUS_CHECKPOINT_SEQ:
        return pb_get_u64(f, &m->checkpoint_seq);
    case PB_MEMBER_STATUS_LAG_BYTES:
        return pb_get_u64(f, &m->lag_bytes);
    case PB_MEMBER_STATUS_CHAIN_SEQ:
        return pb_get_u64(f, &m->chain_seq);
    case PB_MEMBER_STATUS_CHAIN:
        return pb_get_fixed64(f, &m->chain);
    case PB_MEMBER_STATUS_INCARNATION:
        return pb_get_u64(f, &m->incarnation);
    case PB_MEMBER_STATUS_FIRST_SEQ:
        return pb_get_u64(f, &m->first_seq);
    case PB_MEMBER_STATUS_SEEDED_BYTES:
        return pb_get_u64(f, &m->seeded_bytes);
    case PB_MEMBER_STATUS_SEEDING_BYTES:
        return pb_get_u64(f, &m->seeding_bytes);
    case PB_MEMBER_STATUS_PROBLEM:
        return pb_get_text(f, m->problem, sizeof m->problem);
    case PB_MEMBER_STATUS_MEMBER_ADDRESS:
        return pb_get_text(f, m->member_address, sizeof m->member_address);
    case PB_MEMBER_STATUS_FIGURES:
        return decode_figures(f, &m->figures);
    default:
        return true; /* unknown field: from a later version */
    }
}

static bool decode_member(const struct pb_field *message, replog_cluster_status *c) {
    if (message->wire_type != PB_BYTES) return false;
    if (c->n_members == sizeof c->members / sizeof c->members[0]) return true;
    replog_member_status *m = &c->members[c->n_members++];
    struct pb_reader r = pb_read(message->bytes.data, message->bytes.size_bytes);
    struct pb_field f;
    while (pb_next(&r, &f))
        if (!take_member_field(&f, m)) return false;
    return !r.failed;
}

/* Decodes a waiting directory. Both messages for it have the same fields, but not the same wire
 * type for the incarnation. */
static bool decode_waiting(const struct pb_field *message, replog_waiting *list, uint32_t *n) {
    if (message->wire_type != PB_BYTES) return false;
    if (*n == 16) return true;
    replog_waiting *w = &list[(*n)++];
    struct pb_reader r = pb_read(message->bytes.data, message->bytes.size_bytes);
    struct pb_field f;
    bool ok = true;
    while (ok && pb_next(&r, &f)) {
        if (f.number == PB_MEMBER_ID) ok = pb_get_u64(&f, &w->id);
        if (f.number == PB_MEMBER_INCARNATION)
            ok = pb_get_u64(&f, &w->incarnation) || pb_get_fixed64(&f, &w->incarnation);
        if (f.number == PB_MEMBER_ADDRESS) ok = pb_get_text(&f, w->address, sizeof w->address);
    }
    return ok && !r.failed;
}

static bool take_status_field(const struct pb_field *f, struct status_reply *reply) {
    replog_cluster_status *c = &reply->cluster;
    switch (f->number) {
    case PB_STATUS_REPLY_LEADER:
        return pb_get_u64(f, &c->leader);
    case PB_STATUS_REPLY_TERM:
        return pb_get_u64(f, &c->term);
    case PB_STATUS_REPLY_FIRST_SEQ:
        return pb_get_u64(f, &c->first_seq);
    case PB_STATUS_REPLY_COMMIT_SEQ:
        return pb_get_u64(f, &c->commit_seq);
    case PB_STATUS_REPLY_LAST_SEQ:
        return pb_get_u64(f, &c->last_seq);
    case PB_STATUS_REPLY_MEMBERS:
        return decode_member(f, c);
    case PB_STATUS_REPLY_SAFE_SEQ:
        return pb_get_u64(f, &c->safe_seq);
    case PB_STATUS_REPLY_DROP_UPTO:
        return pb_get_u64(f, &c->drop_upto);
    case PB_STATUS_REPLY_HELD_BY:
        return holder_decode(f, c->held_by, &c->n_held_by);
    case PB_STATUS_REPLY_ANSWERED_BY:
        return pb_get_u64(f, &reply->answered_by);
    case PB_STATUS_REPLY_CLUSTER_ID:
        return pb_get_u64(f, &c->cluster_id);
    case PB_STATUS_REPLY_CONFIG_SEQ:
        return pb_get_u64(f, &c->config_seq);
    case PB_STATUS_REPLY_WAITING:
        return decode_waiting(f, c->waiting, &c->n_waiting);
    case PB_STATUS_REPLY_HEALTH:
        return decode_health(f, &c->health);
    case PB_STATUS_REPLY_LATENCY_BOUNDS_US:
        return pb_get_u64_list(f, c->latency_bounds_us, STATUS_MAX_BUCKETS - 1,
                               &c->n_latency_bounds);
    default:
        return true; /* unknown field: from a later version */
    }
}

bool status_decode_reply(const uint8_t *bytes, size_t size_bytes, struct status_reply *reply) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    memset(reply, 0, sizeof *reply);
    while (pb_next(&r, &f))
        if (!take_status_field(&f, reply)) return false;
    return !r.failed;
}

/* ---- Inspect: encoding */

void inspect_encode_request(struct buffer *out, struct inspect_request request) {
    pb_put_varint(out, PB_INSPECT_REQUEST_CHAIN_SEQ, request.chain_seq);
    pb_put_varint(out, PB_INSPECT_REQUEST_EVENTS, request.with_events);
}

static void encode_view(struct buffer *out, const struct member_view *v) {
    size_t view = pb_begin(out, PB_INSPECT_REPLY_MEMBERS);
    pb_put_varint(out, PB_MEMBER_VIEW_ID, v->id);
    pb_put_varint(out, PB_MEMBER_VIEW_MATCH_SEQ, v->match_seq);
    pb_put_varint(out, PB_MEMBER_VIEW_CHECKPOINT_SEQ, v->checkpoint_seq);
    pb_put_varint(out, PB_MEMBER_VIEW_APPLIED_SEQ, v->applied_seq);
    pb_put_varint(out, PB_MEMBER_VIEW_LAG_BYTES, v->lag_bytes);
    pb_put_fixed64(out, PB_MEMBER_VIEW_INCARNATION, v->incarnation);
    pb_put_varint(out, PB_MEMBER_VIEW_OFFLINE, v->is_offline);
    pb_put_varint(out, PB_MEMBER_VIEW_SILENCE_MS, v->silence_ms);
    pb_end(out, view);
}

static void encode_event(struct buffer *out, const struct log_recent *e) {
    size_t event = pb_begin(out, PB_INSPECT_REPLY_EVENTS);
    pb_put_varint(out, PB_RECENT_EVENT_TIME_US, e->time_us);
    pb_put_varint(out, PB_RECENT_EVENT_LEVEL, e->level);
    pb_put_text(out, PB_RECENT_EVENT_TEXT, e->text);
    pb_end(out, event);
}

void inspect_encode_reply(struct buffer *out, const struct member_report *report) {
    pb_put_varint(out, PB_INSPECT_REPLY_ID, report->id);
    pb_put_text(out, PB_INSPECT_REPLY_STATE, report->state);
    pb_put_varint(out, PB_INSPECT_REPLY_TERM, report->term);
    pb_put_varint(out, PB_INSPECT_REPLY_LEADER, report->leader);
    pb_put_varint(out, PB_INSPECT_REPLY_FIRST_SEQ, report->first_seq);
    pb_put_varint(out, PB_INSPECT_REPLY_LAST_SEQ, report->last_seq);
    pb_put_varint(out, PB_INSPECT_REPLY_DURABLE_SEQ, report->durable_seq);
    pb_put_varint(out, PB_INSPECT_REPLY_COMMIT_SEQ, report->commit_seq);
    pb_put_varint(out, PB_INSPECT_REPLY_APPLIED_SEQ, report->applied_seq);
    pb_put_varint(out, PB_INSPECT_REPLY_CHECKPOINT_SEQ, report->checkpoint_seq);
    pb_put_varint(out, PB_INSPECT_REPLY_CHAIN_SEQ, report->chain_seq);
    pb_put_fixed64(out, PB_INSPECT_REPLY_CHAIN, report->chain);
    pb_put_varint(out, PB_INSPECT_REPLY_LOG_BYTES, report->log_bytes);
    for (uint32_t i = 0; i < report->n_views; i++) encode_view(out, &report->views[i]);
    pb_put_varint(out, PB_INSPECT_REPLY_SAFE_SEQ, report->safe_seq);
    pb_put_varint(out, PB_INSPECT_REPLY_DROP_UPTO, report->drop_upto);
    pb_put_u64_list(out, PB_INSPECT_REPLY_HELD_BY, report->held_by, report->n_held_by);
    pb_put_fixed64(out, PB_INSPECT_REPLY_CLUSTER_ID, report->cluster_id);
    pb_put_fixed64(out, PB_INSPECT_REPLY_INCARNATION, report->incarnation);
    for (uint32_t i = 0; i < report->n_waiting; i++) {
        size_t waiting = pb_begin(out, PB_INSPECT_REPLY_WAITING);
        pb_put_varint(out, PB_WAITING_DIRECTORY_ID, report->waiting[i].id);
        pb_put_fixed64(out, PB_WAITING_DIRECTORY_INCARNATION, report->waiting[i].incarnation);
        pb_put_text(out, PB_WAITING_DIRECTORY_ADDRESS, report->waiting[i].address);
        pb_end(out, waiting);
    }
    pb_put_varint(out, PB_INSPECT_REPLY_SEEDED_BYTES, report->seeded_bytes);
    pb_put_varint(out, PB_INSPECT_REPLY_SEEDING, report->is_seeding);
    pb_put_varint(out, PB_INSPECT_REPLY_CONFIG_SEQ, report->config_seq);
    pb_put_text(out, PB_INSPECT_REPLY_PROBLEM, report->problem);
    pb_put_text(out, PB_INSPECT_REPLY_CLIENT_ADDRESS, report->client_address);
    encode_figures(out, PB_INSPECT_REPLY_FIGURES, &report->figures);
    pb_put_varint(out, PB_INSPECT_REPLY_LAGGING, report->is_lagging);
    for (uint32_t i = 0; i < report->n_events; i++) encode_event(out, &report->events[i]);
    pb_put_varint(out, PB_INSPECT_REPLY_SEEDING_BYTES, report->seeding_bytes);
}

/* ---- Inspect: decoding */

bool inspect_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct inspect_request *request) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    bool ok = true;
    *request = (struct inspect_request){0};
    while (ok && pb_next(&r, &f)) {
        if (f.number == PB_INSPECT_REQUEST_CHAIN_SEQ) ok = pb_get_u64(&f, &request->chain_seq);
        if (f.number == PB_INSPECT_REQUEST_EVENTS) ok = pb_get_bool(&f, &request->with_events);
    }
    return ok && !r.failed;
}

static bool decode_event(const struct pb_field *message, struct member_report *report) {
    if (message->wire_type != PB_BYTES) return false;
    if (report->n_events == LOG_MAX_RECENT) return true;
    struct log_recent *e = &report->events[report->n_events++];
    struct pb_reader r = pb_read(message->bytes.data, message->bytes.size_bytes);
    struct pb_field f;
    uint32_t level = 0;
    bool ok = true;
    while (ok && pb_next(&r, &f)) {
        if (f.number == PB_RECENT_EVENT_TIME_US) ok = pb_get_u64(&f, &e->time_us);
        if (f.number == PB_RECENT_EVENT_LEVEL) ok = pb_get_u32(&f, &level);
        if (f.number == PB_RECENT_EVENT_TEXT) ok = pb_get_text(&f, e->text, sizeof e->text);
    }
    e->level = level < LOG_ERROR ? (enum log_level)level : LOG_ERROR;
    return ok && !r.failed;
}

static bool take_view_field(const struct pb_field *f, struct member_view *v) {
    switch (f->number) {
    case PB_MEMBER_VIEW_ID:
        return pb_get_u64(f, &v->id);
    case PB_MEMBER_VIEW_MATCH_SEQ:
        return pb_get_u64(f, &v->match_seq);
    case PB_MEMBER_VIEW_CHECKPOINT_SEQ:
        return pb_get_u64(f, &v->checkpoint_seq);
    case PB_MEMBER_VIEW_APPLIED_SEQ:
        return pb_get_u64(f, &v->applied_seq);
    case PB_MEMBER_VIEW_LAG_BYTES:
        return pb_get_u64(f, &v->lag_bytes);
    case PB_MEMBER_VIEW_INCARNATION:
        return pb_get_fixed64(f, &v->incarnation);
    case PB_MEMBER_VIEW_OFFLINE:
        return pb_get_bool(f, &v->is_offline);
    case PB_MEMBER_VIEW_SILENCE_MS:
        return pb_get_u64(f, &v->silence_ms);
    default:
        return true; /* unknown field: from a later version */
    }
}

static bool decode_view(const struct pb_field *message, struct member_report *report) {
    if (message->wire_type != PB_BYTES) return false;
    if (report->n_views == RAFT_MAX_MEMBERS) return true;
    struct member_view *v = &report->views[report->n_views++];
    struct pb_reader r = pb_read(message->bytes.data, message->bytes.size_bytes);
    struct pb_field f;
    while (pb_next(&r, &f))
        if (!take_view_field(&f, v)) return false;
    return !r.failed;
}

static bool take_report_field(const struct pb_field *f, struct member_report *r) {
    switch (f->number) {
    case PB_INSPECT_REPLY_ID:
        return pb_get_u64(f, &r->id);
    case PB_INSPECT_REPLY_STATE:
        return pb_get_text(f, r->state, sizeof r->state);
    case PB_INSPECT_REPLY_CLIENT_ADDRESS:
        return pb_get_text(f, r->client_address, sizeof r->client_address);
    case PB_INSPECT_REPLY_TERM:
        return pb_get_u64(f, &r->term);
    case PB_INSPECT_REPLY_LEADER:
        return pb_get_u64(f, &r->leader);
    case PB_INSPECT_REPLY_FIRST_SEQ:
        return pb_get_u64(f, &r->first_seq);
    case PB_INSPECT_REPLY_LAST_SEQ:
        return pb_get_u64(f, &r->last_seq);
    case PB_INSPECT_REPLY_DURABLE_SEQ:
        return pb_get_u64(f, &r->durable_seq);
    case PB_INSPECT_REPLY_COMMIT_SEQ:
        return pb_get_u64(f, &r->commit_seq);
    case PB_INSPECT_REPLY_APPLIED_SEQ:
        return pb_get_u64(f, &r->applied_seq);
    case PB_INSPECT_REPLY_CHECKPOINT_SEQ:
        return pb_get_u64(f, &r->checkpoint_seq);
    case PB_INSPECT_REPLY_CHAIN_SEQ:
        return pb_get_u64(f, &r->chain_seq);
    case PB_INSPECT_REPLY_CHAIN:
        return pb_get_fixed64(f, &r->chain);
    case PB_INSPECT_REPLY_LOG_BYTES:
        return pb_get_u64(f, &r->log_bytes);
    case PB_INSPECT_REPLY_MEMBERS:
        return decode_view(f, r);
    case PB_INSPECT_REPLY_SAFE_SEQ:
        return pb_get_u64(f, &r->safe_seq);
    case PB_INSPECT_REPLY_DROP_UPTO:
        return pb_get_u64(f, &r->drop_upto);
    case PB_INSPECT_REPLY_HELD_BY:
        return pb_get_u64_list(f, r->held_by, RAFT_MAX_MEMBERS, &r->n_held_by);
    case PB_INSPECT_REPLY_CLUSTER_ID:
        return pb_get_fixed64(f, &r->cluster_id);
    case PB_INSPECT_REPLY_INCARNATION:
        return pb_get_fixed64(f, &r->incarnation);
    case PB_INSPECT_REPLY_WAITING:
        return decode_waiting(f, r->waiting, &r->n_waiting);
    case PB_INSPECT_REPLY_SEEDED_BYTES:
        return pb_get_u64(f, &r->seeded_bytes);
    case PB_INSPECT_REPLY_SEEDING:
        return pb_get_bool(f, &r->is_seeding);
    case PB_INSPECT_REPLY_CONFIG_SEQ:
        return pb_get_u64(f, &r->config_seq);
    case PB_INSPECT_REPLY_PROBLEM:
        return pb_get_text(f, r->problem, sizeof r->problem);
    case PB_INSPECT_REPLY_FIGURES:
        return decode_figures(f, &r->figures);
    case PB_INSPECT_REPLY_LAGGING:
        return pb_get_bool(f, &r->is_lagging);
    case PB_INSPECT_REPLY_EVENTS:
        return decode_event(f, r);
    case PB_INSPECT_REPLY_SEEDING_BYTES:
        return pb_get_u64(f, &r->seeding_bytes);
    default:
        return true; /* unknown field: from a later version */
    }
}

bool inspect_decode_reply(const uint8_t *bytes, size_t size_bytes, struct member_report *report) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    *report = (struct member_report){0};
    while (pb_next(&r, &f))
        if (!take_report_field(&f, report)) return false;
    return !r.failed;
}
