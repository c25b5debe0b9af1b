#include "wire/archive.h"

#include "replog.pb-c.h"
#include "wire/message.h"

void archive_encode_request(struct buffer *out, const struct archive_request *request) {
    MESSAGE_PACK(out, archive_request, .action = (Replog__V1__ArchiveAction)request->action,
                 .keep_ms = request->keep_ms);
}

bool archive_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct archive_request *request) {
    struct unpacked u = {0};
    const Replog__V1__ArchiveRequest *m = MESSAGE_UNPACK(&u, archive_request, bytes, size_bytes);
    bool is_valid = (uint32_t)m->action <= ARCHIVE_CHECKS && m->keep_ms <= ARCHIVE_MAX_KEEP_MS &&
                    (m->keep_ms == 0 || m->keep_ms >= ARCHIVE_MIN_KEEP_MS);
    *request = (struct archive_request){(enum archive_action)m->action, m->keep_ms};
    return message_finish(&u) && is_valid;
}

const char *archive_condition_name(uint32_t condition) {
    static const char *const names[ARCHIVE_CONDITIONS] = {
        "off", "ok", "beginning", "lagging", "suspended", "failing", "damaged"};
    return condition < ARCHIVE_CONDITIONS ? names[condition] : "unknown";
}

/* The numbers of the message, and their places in the struct. */
// clang-format off
#define NUMBERS(X) X(condition, figures.condition) X(lag_ms, figures.lag_ms) \
    X(first_time_us, figures.first_time_us) X(archived_bytes, figures.archived_bytes) \
    X(local_bytes, figures.local_bytes) X(keep_ms, keep_ms) X(first_seq, first_seq) \
    X(last_seq, last_seq) X(base_time_us, base_time_us) X(base_bytes, base_bytes) \
    X(inherited_clusters, inherited_clusters) X(check_id, check.id) X(checking, check.is_running) \
    X(checked_objects, check.objects) X(checked_bytes, check.bytes) X(faults, check.n_faults)
// clang-format on

void archive_encode_reply(struct buffer *out, const struct archive_status *s) {
    Replog__V1__ArchiveReply m =
        MESSAGE(archive_reply, .location = (char *)s->location, .problem = (char *)s->problem,
                .findings = (char *)s->check.findings);
#define PUT(field, place) m.field = s->place;
    NUMBERS(PUT)
    message_pack(out, &m.base);
}

bool archive_decode_reply(const uint8_t *bytes, size_t size_bytes, struct archive_status *s) {
    struct unpacked u = {0};
    const Replog__V1__ArchiveReply *m = MESSAGE_UNPACK(&u, archive_reply, bytes, size_bytes);
#define TAKE(field, place) s->place = m->field;
    NUMBERS(TAKE)
    MESSAGE_TEXT(s->location, m->location);
    MESSAGE_TEXT(s->problem, m->problem);
    MESSAGE_TEXT(s->check.findings, m->findings);
    return message_finish(&u);
}
