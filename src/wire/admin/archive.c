#include "wire/admin/archive.h"

#include "record/control_record.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "wire/message.h"

void archive_encode_request(struct buffer *out, const struct archive_request *request) {
    MESSAGE_PACK(out, archive_request, .action = (Replog__V1__ArchiveAction)request->action,
                 .keep_ms = request->keep_ms);
}

void archive_encode_logs_request(struct buffer *out, const char *after) {
    MESSAGE_PACK(out, archive_request, .action = (Replog__V1__ArchiveAction)ARCHIVE_LISTS_LOGS,
                 .after = (char *)after);
}

bool archive_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct archive_request *request,
                            char after[REPLOG_MAX_NAME_BYTES + 1]) {
    struct unpacked u = {0};
    const Replog__V1__ArchiveRequest *m = MESSAGE_UNPACK(&u, archive_request, bytes, size_bytes);
    bool is_valid = (uint32_t)m->action <= ARCHIVE_LISTS_LOGS &&
                    m->keep_ms <= ARCHIVE_MAX_KEEP_MS &&
                    (m->keep_ms == 0 || m->keep_ms >= ARCHIVE_MIN_KEEP_MS);
    is_valid &= !m->after[0] || name_is_valid(slice_of_text(m->after));
    *request = (struct archive_request){(enum archive_action)m->action, m->keep_ms};
    (void)snprintf(after, REPLOG_MAX_NAME_BYTES + 1, "%s", m->after);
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
                .findings = (char *)s->check.findings, .marker = (char *)s->marker,
                .warning = (char *)s->warning);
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
    MESSAGE_TEXT(s->marker, m->marker);
    MESSAGE_TEXT(s->warning, m->warning);
    return message_finish(&u);
}

void archive_encode_logs(struct buffer *out, const struct archived_logs *page) {
    for (const struct archived_log *log = page->items; log < page->items + page->n; log++) {
        Replog__V1__ArchivedLog m = MESSAGE(archived_log, .name = (char *)log->name,
                                            .archived_seq = log->seq, .archived_bytes = log->bytes);
        message_pack_field(out, PB_ARCHIVE_REPLY_LOGS, &m.base);
    }
}

bool archive_decode_logs(const uint8_t *bytes, size_t size_bytes, struct archived_logs *page) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__ArchiveReply *m = MESSAGE_UNPACK(&u, archive_reply, bytes, size_bytes);
    page->n = MESSAGE_FIT(page->items, m->n_logs);
    for (size_t i = 0; i < page->n; i++) {
        MESSAGE_TEXT(page->items[i].name, m->logs[i]->name);
        page->items[i].seq = m->logs[i]->archived_seq;
        page->items[i].bytes = m->logs[i]->archived_bytes;
    }
    return message_finish(&u);
}
