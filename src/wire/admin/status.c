#include "wire/admin/status.h"

#include "peer.pb-c.h"
#include "wire/message.h"
#include "wire/unary.h"

/* The numbers (N) and texts (T) that have the same name in a message and in its struct. */
/* clang-format off */
#define FIGURES(N, T) N(disk_free_bytes) N(disk_total_bytes) N(certificate_expires_s) \
    N(appended_bytes) T(version) T(disk)
#define HEALTH(N, T) N(available) N(can_lose) T(state) T(level) T(sentence) T(advice)
#define WAITING(N, T) N(id) N(incarnation) T(address)
#define MEMBER(N, T) N(id) N(online) N(match_seq) N(commit_seq) N(applied_seq) N(checkpoint_seq) \
    N(lag_bytes) N(chain_seq) N(chain) N(incarnation) N(first_seq) N(seeded_bytes) \
    N(seeding_bytes) T(address) T(role) T(state) T(problem) T(member_address)
#define CLUSTER(N, T) N(leader) N(term) N(first_seq) N(commit_seq) N(last_seq) N(safe_seq) \
    N(drop_upto) N(cluster_id) N(config_seq)
#define VIEW(N, T) N(id) N(match_seq) N(checkpoint_seq) N(applied_seq) N(lag_bytes) \
    N(incarnation) N(silence_ms) N(standby_lag)
#define READER(N, T) N(id) N(checkpoint_seq) N(held_bytes) T(reader)
#define EVENT(N, T) N(time_us) T(text)
#define REPORT(N, T) N(id) N(term) N(leader) N(first_seq) N(last_seq) N(durable_seq) \
    N(commit_seq) N(applied_seq) N(checkpoint_seq) N(chain_seq) N(chain) N(log_bytes) N(safe_seq) \
    N(drop_upto) N(cluster_id) N(incarnation) N(seeded_bytes) N(seeding_bytes) N(config_seq) \
    N(priority) N(default_first_seq) T(state) T(problem) T(client_address) N(archive_marker) \
    T(archive_error) N(adopted_seq) N(cannot_open_kafka) N(standby_lag)
#define UPKEEP(N, T) N(scrubs) N(has_scrubbed) N(scrub_age_ms) N(scrub_done_bytes) \
    N(scrub_total_bytes) N(seeding_left_ms) N(has_damaged_table) N(has_lost_state) \
    N(has_wal_aside) N(has_lost_blocks)
#define RANGE(N, T) T(log) N(is_hidden) N(is_lost) N(first_seq) N(last_seq) N(first_offset) \
    N(end_offset)
#define ARCHIVE(X) X(condition) X(lag_ms) X(first_time_us) X(archived_bytes) X(local_bytes)
/* clang-format on */

/* PUT copies such fields from the struct `from` to the message `to`, which then points into the
 * struct. TAKE copies them from the message `from` to the struct `to`. */
#define COPY_NUMBER(name) to->name = from->name;
#define PUT_TEXT(name)    to->name = (char *)from->name;
#define TAKE_TEXT(name)   MESSAGE_TEXT(to->name, from->name);
#define PUT(FIELDS)       FIELDS(COPY_NUMBER, PUT_TEXT)
#define TAKE(FIELDS)      FIELDS(COPY_NUMBER, TAKE_TEXT)
/* The same for a list of numbers. */
#define PUT_LIST(name, n) (to->name = (uint64_t *)from->name, to->n_##name = from->n)
#define TAKE_LIST(name, n)                                                                         \
    (to->n = take_numbers(to->name, from->name, MESSAGE_FIT(to->name, from->n_##name)))
/* The same for a clock and for the cluster's time, which two messages have each. */
#define PUT_CLOCK(m, clock) ((m)->has_clock = (clock).is_known, (m)->clock_offset_ms = (clock).ms)
#define CLOCK_OF(m)         ((struct clock_offset){(m)->has_clock, (m)->clock_offset_ms})
#define PUT_TIME(m, time)                                                                          \
    ((m)->clocks_agree = (time).median.is_known, (m)->clocks_offset_ms = (time).median.ms,         \
     (m)->time_is_slow = (time).is_slow)
#define TIME_OF(m)                                                                                 \
    ((struct time_figures){{(m)->clocks_agree, (m)->clocks_offset_ms}, (m)->time_is_slow})

enum {
    MAX_MEMBERS = STATUS_MAX_MEMBERS,
    MAX_WAITING = sizeof((replog_cluster_status *)0)->waiting / sizeof(replog_waiting)
};

_Static_assert(sizeof((struct member_report *)0)->waiting == MAX_WAITING * sizeof(replog_waiting),
               "both lists have the same length");

static uint32_t take_numbers(uint64_t *to, const uint64_t *from, uint32_t n) {
    for (uint32_t i = 0; i < n; i++) to[i] = from[i];
    return n;
}

/* ---- MemberFigures and ClusterHealth */

static Replog__V1__MemberFigures *put_figures(Replog__V1__MemberFigures *to,
                                              const replog_member_figures *from) {
    replog__v1__member_figures__init(to);
    PUT(FIGURES);
    PUT_LIST(append_buckets, n_append_buckets);
    PUT_LIST(sync_buckets, n_sync_buckets);
    return from->version[0] ? to : NULL;
}

static void take_figures(replog_member_figures *to, const Replog__V1__MemberFigures *from) {
    if (!from) return;
    TAKE(FIGURES);
    TAKE_LIST(append_buckets, n_append_buckets);
    TAKE_LIST(sync_buckets, n_sync_buckets);
}

static Replog__V1__ClusterHealth *put_health(Replog__V1__ClusterHealth *to,
                                             const replog_cluster_health *from) {
    replog__v1__cluster_health__init(to);
    PUT(HEALTH);
    return from->state[0] ? to : NULL;
}

static void take_health(replog_cluster_health *to, const Replog__V1__ClusterHealth *from) {
    if (!from) return;
    TAKE(HEALTH);
}

/* ---- MemberUpkeep */

struct upkeep_message {
    Replog__V1__MemberUpkeep upkeep;
    Replog__V1__UnrepairedRange ranges[UPKEEP_MAX_RANGES], *list[UPKEEP_MAX_RANGES];
};

static Replog__V1__UnrepairedRange *put_range(Replog__V1__UnrepairedRange *to,
                                              const struct upkeep_range *from) {
    replog__v1__unrepaired_range__init(to);
    PUT(RANGE);
    return to;
}

static void take_range(struct upkeep_range *to, const Replog__V1__UnrepairedRange *from) {
    TAKE(RANGE);
}

static Replog__V1__MemberUpkeep *put_upkeep(struct upkeep_message *m, const struct upkeep *from) {
    Replog__V1__MemberUpkeep *to = &m->upkeep;
    *to = MESSAGE(member_upkeep, .unrepaired_count = from->n_unrepaired, .lost_count = from->n_lost,
                  .ranges = m->list, .n_ranges = from->n_ranges);
    PUT(UPKEEP);
    for (uint32_t i = 0; i < from->n_ranges; i++)
        m->list[i] = put_range(&m->ranges[i], &from->ranges[i]);
    return from->is_known ? to : NULL;
}

static void take_upkeep(struct upkeep *to, const Replog__V1__MemberUpkeep *from) {
    if (!from) return;
    TAKE(UPKEEP);
    to->is_known = true;
    to->n_unrepaired = from->unrepaired_count;
    to->n_lost = from->lost_count;
    to->n_ranges = MESSAGE_FIT(to->ranges, from->n_ranges);
    for (uint32_t i = 0; i < to->n_ranges; i++) take_range(&to->ranges[i], from->ranges[i]);
}

/* ---- StatusReply */

static void put_cluster(Replog__V1__StatusReply *to, const replog_cluster_status *from) {
    PUT(CLUSTER);
    PUT_LIST(latency_bounds_us, n_latency_bounds);
    to->n_members = from->n_members;
    to->n_held_by = from->n_held_by;
    to->n_waiting = from->n_waiting;
}

void status_encode_reply(struct buffer *out, const struct status_reply *reply) {
    const replog_cluster_status *c = &reply->cluster;
    Replog__V1__MemberStatus members[MAX_MEMBERS], *member_list[MAX_MEMBERS];
    Replog__V1__MemberFigures figures[MAX_MEMBERS];
    struct upkeep_message upkeeps[MAX_MEMBERS];
    Replog__V1__Member waiting[MAX_WAITING], *waiting_list[MAX_WAITING];
    Replog__V1__ClusterHealth health;
    struct holder_list holders;
    for (uint32_t i = 0; i < c->n_members; i++) {
        const replog_member_status *from = &c->members[i];
        Replog__V1__MemberStatus *to = member_list[i] = &members[i];
        replog__v1__member_status__init(to);
        PUT(MEMBER);
        to->figures = put_figures(&figures[i], &from->figures);
        to->round_trip_us = reply->places[i].round_trip_us;
        to->priority = reply->places[i].priority;
        to->standby_lag = reply->places[i].standby_lag;
        to->rack = (char *)reply->places[i].site.rack;
        to->spreads_reads = reply->places[i].site.spreads_reads;
        PUT_CLOCK(to, reply->places[i].clock);
        to->upkeep = put_upkeep(&upkeeps[i], &reply->upkeeps[i]);
    }
    for (uint32_t i = 0; i < c->n_waiting; i++) {
        const replog_waiting *from = &c->waiting[i];
        Replog__V1__Member *to = waiting_list[i] = &waiting[i];
        replog__v1__member__init(to);
        PUT(WAITING);
    }
    Replog__V1__StatusReply m =
        MESSAGE(status_reply, .answered_by = reply->answered_by, .members = member_list,
                .waiting = waiting_list, .health = put_health(&health, &c->health));
    m.held_by = holders_to_messages(&holders, c->held_by, c->n_held_by);
    m.feature_level = reply->feature_level;
    m.packs = reply->packs;
    PUT_TIME(&m, reply->time);
    put_cluster(&m, c);
    message_pack(out, &m.base);
}

static void take_member(replog_member_status *to, const Replog__V1__MemberStatus *from) {
    TAKE(MEMBER);
    take_figures(&to->figures, from->figures);
}

static void take_waiting(replog_waiting *to, const Replog__V1__Member *from) {
    TAKE(WAITING);
}

bool status_decode_reply(const uint8_t *bytes, size_t size_bytes, struct status_reply *reply) {
    struct unpacked u = {0};
    const Replog__V1__StatusReply *from = MESSAGE_UNPACK(&u, status_reply, bytes, size_bytes);
    replog_cluster_status *to = &reply->cluster;
    memset(reply, 0, sizeof *reply);
    reply->answered_by = from->answered_by;
    reply->feature_level = from->feature_level;
    reply->packs = from->packs;
    reply->time = TIME_OF(from);
    TAKE(CLUSTER);
    to->n_latency_bounds =
        take_numbers(to->latency_bounds_us, from->latency_bounds_us,
                     message_min(STATUS_MAX_BUCKETS - 1, from->n_latency_bounds_us));
    to->n_members = MESSAGE_FIT(to->members, from->n_members);
    for (uint32_t i = 0; i < to->n_members; i++) {
        const Replog__V1__MemberStatus *m = from->members[i];
        take_member(&to->members[i], m);
        reply->places[i] = (struct member_place){m->round_trip_us,
                                                 m->priority,
                                                 {.spreads_reads = m->spreads_reads},
                                                 CLOCK_OF(m),
                                                 m->standby_lag};
        MESSAGE_TEXT(reply->places[i].site.rack, m->rack);
        take_upkeep(&reply->upkeeps[i], m->upkeep);
    }
    to->n_waiting = MESSAGE_FIT(to->waiting, from->n_waiting);
    for (uint32_t i = 0; i < to->n_waiting; i++) take_waiting(&to->waiting[i], from->waiting[i]);
    to->n_held_by = holders_from_messages(to->held_by, from->held_by, from->n_held_by);
    take_health(&to->health, from->health);
    return message_finish(&u);
}

/* ---- Inspect */

void inspect_encode_request(struct buffer *out, struct inspect_request request) {
    MESSAGE_PACK(out, inspect_request, .chain_seq = request.chain_seq,
                 .events = request.with_events, .archive_marker = request.archive_marker,
                 .sample_id = request.sample.object.id, .sample_hash = request.sample.object.hash,
                 .sample_is_probe = request.sample.is_probe, .sample_offset = request.sample.offset,
                 .sample_value = request.sample.value);
}

bool inspect_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct inspect_request *request) {
    struct unpacked u = {0};
    const Replog__V1__InspectRequest *m = MESSAGE_UNPACK(&u, inspect_request, bytes, size_bytes);
    const struct archive_sample sample = {
        m->sample_is_probe, {m->sample_id, m->sample_hash}, m->sample_offset, m->sample_value};
    *request = (struct inspect_request){m->chain_seq, m->events, m->archive_marker, sample};
    return message_finish(&u);
}

static void put_report(Replog__V1__InspectReply *to, const struct member_report *from) {
    PUT(REPORT);
#define PUT_ARCHIVE(name) to->archive_##name = from->archive.name;
    ARCHIVE(PUT_ARCHIVE)
    PUT_LIST(held_by, n_held_by);
    PUT_LIST(reached, n_reached);
    PUT_LIST(round_trips_us, n_reached);
    PUT_TIME(to, from->time);
    to->seeding = from->is_seeding;
    to->lagging = from->is_lagging;
    to->n_members = from->n_views;
    to->n_waiting = from->n_waiting;
    to->n_events = from->n_events;
    to->n_readers = from->n_readers;
}

static Replog__V1__HoldingReader *put_reader(Replog__V1__HoldingReader *to,
                                             const replog_holder *from) {
    replog__v1__holding_reader__init(to);
    PUT(READER);
    return to;
}

void inspect_encode_reply(struct buffer *out, const struct member_report *report) {
    Replog__V1__MemberView views[RAFT_MAX_MEMBERS], *view_list[RAFT_MAX_MEMBERS];
    Replog__V1__WaitingDirectory waiting[MAX_WAITING], *waiting_list[MAX_WAITING];
    Replog__V1__RecentEvent events[LOG_MAX_RECENT], *event_list[LOG_MAX_RECENT];
    Replog__V1__HoldingReader readers[RAFT_MAX_MEMBERS], *reader_list[RAFT_MAX_MEMBERS];
    for (uint32_t i = 0; i < report->n_readers; i++)
        reader_list[i] = put_reader(&readers[i], &report->readers[i]);
    for (uint32_t i = 0; i < report->n_views; i++) {
        const struct member_view *from = &report->views[i];
        Replog__V1__MemberView *to = view_list[i] = &views[i];
        replog__v1__member_view__init(to);
        PUT(VIEW);
        to->offline = from->is_offline;
        PUT_CLOCK(to, from->clock);
    }
    for (uint32_t i = 0; i < report->n_waiting; i++) {
        const replog_waiting *from = &report->waiting[i];
        Replog__V1__WaitingDirectory *to = waiting_list[i] = &waiting[i];
        replog__v1__waiting_directory__init(to);
        PUT(WAITING);
    }
    for (uint32_t i = 0; i < report->n_events; i++) {
        const struct log_recent *from = &report->events[i];
        Replog__V1__RecentEvent *to = event_list[i] = &events[i];
        replog__v1__recent_event__init(to);
        PUT(EVENT);
        to->level = from->level;
    }
    Replog__V1__MemberFigures figures;
    struct upkeep_message upkeep;
    struct buffer packed = {0}, packed_upkeep = {0}; /* peer.proto does not know their types */
    if (put_figures(&figures, &report->figures)) message_pack(&packed, &figures.base);
    if (put_upkeep(&upkeep, &report->upkeep)) message_pack(&packed_upkeep, &upkeep.upkeep.base);
    Replog__V1__InspectReply m =
        MESSAGE(inspect_reply, .members = view_list, .waiting = waiting_list, .events = event_list,
                .readers = reader_list, .figures = {packed.size_bytes, packed.data},
                .upkeep = {packed_upkeep.size_bytes, packed_upkeep.data});
    put_report(&m, report);
    message_pack(out, &m.base);
    if (packed.failed || packed_upkeep.failed) out->failed = true;
    buffer_free(&packed);
    buffer_free(&packed_upkeep);
}

static void take_view(struct member_view *to, const Replog__V1__MemberView *from) {
    TAKE(VIEW);
    to->is_offline = from->offline;
    to->clock = CLOCK_OF(from);
}

static void take_directory(replog_waiting *to, const Replog__V1__WaitingDirectory *from) {
    TAKE(WAITING);
}

static void take_reader(replog_holder *to, const Replog__V1__HoldingReader *from) {
    TAKE(READER);
}

static void take_event(struct log_recent *to, const Replog__V1__RecentEvent *from) {
    TAKE(EVENT);
    to->level = from->level < LOG_ERROR ? (enum log_level)from->level : LOG_ERROR;
}

bool inspect_decode_reply(const uint8_t *bytes, size_t size_bytes, struct member_report *report) {
    struct unpacked u = {0}, inner = {0};
    const Replog__V1__InspectReply *from = MESSAGE_UNPACK(&u, inspect_reply, bytes, size_bytes);
    struct member_report *to = report;
    *to = (struct member_report){.is_seeding = from->seeding, .is_lagging = from->lagging};
    TAKE(REPORT);
#define TAKE_ARCHIVE(name) to->archive.name = from->archive_##name;
    ARCHIVE(TAKE_ARCHIVE)
    to->time = TIME_OF(from);
    TAKE_LIST(held_by, n_held_by);
    TAKE_LIST(round_trips_us, n_reached);
    TAKE_LIST(reached, n_reached);
    to->n_views = MESSAGE_FIT(to->views, from->n_members);
    for (uint32_t i = 0; i < to->n_views; i++) take_view(&to->views[i], from->members[i]);
    to->n_waiting = MESSAGE_FIT(to->waiting, from->n_waiting);
    for (uint32_t i = 0; i < to->n_waiting; i++) take_directory(&to->waiting[i], from->waiting[i]);
    to->n_readers = MESSAGE_FIT(to->readers, from->n_readers);
    for (uint32_t i = 0; i < to->n_readers; i++) take_reader(&to->readers[i], from->readers[i]);
    to->n_events = MESSAGE_FIT(to->events, from->n_events);
    for (uint32_t i = 0; i < to->n_events; i++) take_event(&to->events[i], from->events[i]);
    take_figures(&to->figures,
                 MESSAGE_UNPACK(&inner, member_figures, from->figures.data, from->figures.len));
    bool is_valid = message_finish(&inner);
    if (is_valid && from->upkeep.len) {
        inner = (struct unpacked){0};
        take_upkeep(&to->upkeep,
                    MESSAGE_UNPACK(&inner, member_upkeep, from->upkeep.data, from->upkeep.len));
        is_valid = message_finish(&inner);
    }
    return message_finish(&u) && is_valid;
}
