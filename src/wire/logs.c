#include "wire/logs.h"

#include <inttypes.h>

#include "base/error.h"
#include "record/control_record.h"
#include "record/given.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "replog/logs.h"
#include "wire/message.h"
#include "wire/request.h"

/* ---- Compression. It has a field of its own, outside of topic_settings. */

enum { PASSED_SETTINGS = TOPIC_COMPRESSION };
_Static_assert(PASSED_SETTINGS + 1 == TOPIC_SETTINGS, "each setting has a field");
_Static_assert(REPLOG__V1__COMPRESSION__COMPRESSION_ZSTD == TOPIC_ZSTD + 1,
               "the field is the setting plus 1");

const char *log_compression_name(uint64_t compression) {
    static const char *const names[] = {[TOPIC_AS_SENT] = "none",
                                        [TOPIC_UNCOMPRESSED] = "uncompressed",
                                        [TOPIC_LZ4] = "lz4",
                                        [TOPIC_ZSTD] = "zstd"};
    return compression <= TOPIC_ZSTD ? names[compression] : "unknown";
}

static Replog__V1__Compression compression_field(const struct log_record *r) {
    bool is_given = r->topic_mask & 1u << TOPIC_COMPRESSION;
    return (Replog__V1__Compression)(is_given ? r->topic[TOPIC_COMPRESSION] + 1 : 0);
}

static void take_compression(struct log_record *r, Replog__V1__Compression field) {
    if (field) log_record_set_topic(r, TOPIC_COMPRESSION, (uint32_t)field - 1);
}

/* ---- LogInfo */

#define NUMBERS(X)                                                                                 \
    X(id)                                                                                          \
    X(first_seq)                                                                                   \
    X(last_seq)                                                                                    \
    X(records)                                                                                     \
    X(bytes)                                                                                       \
    X(appended_records)                                                                            \
    X(appended_bytes) X(records_per_s) X(bytes_per_s) X(consumers) X(lag) X(lost_consumers)

/* Omits the zeros at the end. */
static size_t count_settings(const uint64_t topic[TOPIC_SETTINGS]) {
    size_t n = PASSED_SETTINGS;
    while (n > 0 && topic[n - 1] == 0) n--;
    return n;
}

static void encode_info(struct buffer *out, uint32_t number, const struct listed_log *log) {
    const replog_log_info *info = &log->info;
    Replog__V1__LogInfo m = MESSAGE(
        log_info, .name = (char *)info->name, .retain_ms = info->settings.retain_ms,
        .retain_bytes = info->settings.retain_bytes, .no_kv = info->settings.no_kv,
        .key_bytes = info->key_bytes, .held_bytes = info->held_bytes,
        .archived_bytes = info->archived_bytes, .timers = log->timers.n,
        .timer_bytes = log->timers.bytes, .timer_late_ms = log->timers.late_ms,
        .unstable_records = log->unstable_records, .max_value_bytes = log->max_value_bytes,
        .n_topic_settings = count_settings(log->topic), .topic_settings = (uint64_t *)log->topic,
        .compression = (Replog__V1__Compression)(log->topic[TOPIC_COMPRESSION] + 1));
#define PUT(field) m.field = info->field;
    NUMBERS(PUT)
#undef PUT
    message_pack_field(out, number, &m.base);
}

static bool decode_listed(const struct pb_field *field, struct listed_log *log) {
    replog_log_info *info = &log->info;
    struct unpacked u = {.accepts = name_is_valid};
    if (field->wire_type != PB_BYTES) return false;
    const Replog__V1__LogInfo *m =
        MESSAGE_UNPACK(&u, log_info, field->bytes.data, field->bytes.size_bytes);
    *info = (replog_log_info){
        .settings = {.retain_ms = m->retain_ms, .retain_bytes = m->retain_bytes, .no_kv = m->no_kv},
        .key_bytes = m->key_bytes,
        .held_bytes = m->held_bytes,
        .archived_bytes = m->archived_bytes};
    log->timers = (struct timer_figures){m->timers, m->timer_bytes, m->timer_late_ms};
    log->unstable_records = m->unstable_records;
    log->max_value_bytes = m->max_value_bytes ? m->max_value_bytes : REPLOG_MAX_VALUE_BYTES;
    for (size_t i = 0; i < PASSED_SETTINGS; i++)
        log->topic[i] = i < m->n_topic_settings ? m->topic_settings[i] : 0;
    log->topic[TOPIC_COMPRESSION] = m->compression ? (uint32_t)m->compression - 1 : TOPIC_AS_SENT;
    MESSAGE_TEXT(info->name, m->name);
#define TAKE(field) info->field = m->field;
    NUMBERS(TAKE)
#undef TAKE
    return message_finish(&u) && info->name[0];
}

/* ---- Changes */

static struct slice find_bytes(struct slice message, uint32_t number) {
    struct pb_field field;
    struct slice bytes = {0};
    if (request_find(message, number, &field)) (void)pb_get_bytes(&field, &bytes);
    return bytes;
}

void change_log_encode_request(struct buffer *out, const struct log_record *r, bool force) {
    if (r->change == LOG_CREATE)
        MESSAGE_PACK(out, create_log_request, .retain_ms = r->retain_ms,
                     .retain_bytes = r->retain_bytes, .no_kv = (r->flags & LOG_NO_KV) != 0,
                     .first_offset = r->mark.records, .n_topic_settings = count_settings(r->topic),
                     .topic_settings = (uint64_t *)r->topic, .compression = compression_field(r),
                     .max_message_bytes = r->max_message_bytes);
    if (r->change == LOG_DELETE) MESSAGE_PACK(out, delete_log_request, .id = r->id, .force = force);
    if (r->change != LOG_SET) return;
    Replog__V1__SetLogRequest m =
        MESSAGE(set_log_request, .retain_ms = r->retain_ms, .retain_bytes = r->retain_bytes,
                .id = r->id, .last_partition = r->topic[TOPIC_LAST_PARTITION],
                .start_offset = r->topic[TOPIC_START_OFFSET], .compression = compression_field(r),
                .max_message_bytes = r->max_message_bytes,
                .given_settings = {r->given.size_bytes, (uint8_t *)r->given.data});
    if (r->flags & LOG_SETS_MS)
        m.time_limit_case = REPLOG__V1__SET_LOG_REQUEST__TIME_LIMIT_RETAIN_MS;
    if (r->flags & LOG_SETS_BYTES)
        m.size_limit_case = REPLOG__V1__SET_LOG_REQUEST__SIZE_LIMIT_RETAIN_BYTES;
    message_pack(out, &m.base);
}

bool change_log_decode_request(const uint8_t *bytes, size_t size_bytes, enum log_change change,
                               struct log_record *r, bool *force) {
    struct unpacked u = {0};
    *r = (struct log_record){.change = change};
    *force = false;
    bool is_known = true;
    if (change == LOG_CREATE) {
        const Replog__V1__CreateLogRequest *m =
            MESSAGE_UNPACK(&u, create_log_request, bytes, size_bytes);
        r->retain_ms = m->retain_ms;
        r->retain_bytes = m->retain_bytes;
        r->flags = m->no_kv ? LOG_NO_KV : 0;
        r->mark.records = m->first_offset;
        for (size_t i = 0; i < m->n_topic_settings && i < PASSED_SETTINGS; i++)
            log_record_set_topic(r, (enum topic_setting)i, m->topic_settings[i]);
        is_known = m->n_topic_settings <= PASSED_SETTINGS;
        take_compression(r, m->compression);
        r->max_message_bytes = m->max_message_bytes;
    } else if (change == LOG_SET) {
        const Replog__V1__SetLogRequest *m = MESSAGE_UNPACK(&u, set_log_request, bytes, size_bytes);
        r->retain_ms = m->retain_ms;
        r->retain_bytes = m->retain_bytes;
        r->flags =
            (m->time_limit_case ? LOG_SETS_MS : 0u) | (m->size_limit_case ? LOG_SETS_BYTES : 0u);
        r->id = m->id;
        r->given = find_bytes((struct slice){bytes, size_bytes}, PB_SET_LOG_REQUEST_GIVEN_SETTINGS);
        if (m->id || m->last_partition || m->start_offset || r->given.size_bytes) {
            log_record_set_topic(r, TOPIC_LAST_PARTITION, m->last_partition);
            log_record_set_topic(r, TOPIC_START_OFFSET, m->start_offset);
        }
        take_compression(r, m->compression);
        r->max_message_bytes = m->max_message_bytes;
    } else {
        const Replog__V1__DeleteLogRequest *m =
            MESSAGE_UNPACK(&u, delete_log_request, bytes, size_bytes);
        r->id = m->id;
        *force = m->force;
    }
    return message_finish(&u) && is_known;
}

replog_status change_log_check(const struct log_record *r, replog_error *err) {
    uint64_t policy = r->topic[TOPIC_POLICY];
    if (policy == TOPIC_HAS_GROUPS || policy > TOPIC_HAS_COMPACTED ||
        r->topic[TOPIC_LAST_PARTITION] >= REPLOG_MAX_LOGS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "these are not the settings of a topic: Kafka's groups cannot be copied");
    if (r->topic[TOPIC_COMPRESSION] > TOPIC_ZSTD)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the compression is unknown: use lz4, zstd or none");
    if (r->max_message_bytes && (r->max_message_bytes < REPLOG_MAX_VALUE_BYTES ||
                                 r->max_message_bytes > INT32_MAX || r->given.size_bytes))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "max_message_bytes takes 1 MiB to 2 GiB, and excludes given_settings");
    if (!given_is_valid(r->given))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "given_settings is malformed: pass on those of ListLogs");
    if (r->mark.records <= REPLOG_MAX_FIRST_OFFSET) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "first_offset is %" PRIu64 ", limit %llu: choose a lower one", r->mark.records,
                     REPLOG_MAX_FIRST_OFFSET);
}

_Static_assert((int)PB_CREATE_LOG_REPLY_INFO == (int)PB_SET_LOG_REPLY_INFO,
               "one codec serves both replies");

void change_log_encode_reply(struct buffer *out, const struct listed_log *log, bool is_created) {
    encode_info(out, PB_CREATE_LOG_REPLY_INFO, log);
    pb_put_varint(out, PB_CREATE_LOG_REPLY_CREATED, is_created);
}

bool change_log_decode_reply(const uint8_t *bytes, size_t size_bytes, struct listed_log *log,
                             bool *is_created) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    bool ok = true, has_info = false;
    *is_created = false;
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_CREATE_LOG_REPLY_INFO) ok = has_info = decode_listed(&f, log);
        if (f.number == PB_CREATE_LOG_REPLY_CREATED) ok = pb_get_bool(&f, is_created);
    }
    return ok && has_info && !r.failed;
}

/* ---- ExportKept and ImportKept */

_Static_assert(+PB_EXPORT_KEPT_REQUEST_ID == +PB_IMPORT_KEPT_REQUEST_ID &&
                   +PB_EXPORT_KEPT_REQUEST_FROM_OFFSET == +PB_IMPORT_KEPT_REQUEST_FROM_OFFSET &&
                   +PB_EXPORT_KEPT_REPLY_END_OFFSET == +PB_IMPORT_KEPT_REQUEST_END_OFFSET &&
                   +PB_EXPORT_KEPT_REPLY_RECORDS == +PB_IMPORT_KEPT_REQUEST_RECORDS,
               "one codec serves the three messages");

void kept_encode_message(struct buffer *out, const struct log_record *r) {
    pb_put_varint(out, PB_IMPORT_KEPT_REQUEST_ID, r->id);
    pb_put_varint(out, PB_IMPORT_KEPT_REQUEST_FROM_OFFSET, r->from_offset);
    pb_put_varint(out, PB_EXPORT_KEPT_REQUEST_MAX_BYTES, r->mark.bytes);
    pb_put_varint(out, PB_EXPORT_KEPT_REQUEST_MARKS_REPLACED, r->marks_replaced);
    pb_put_varint(out, PB_IMPORT_KEPT_REQUEST_END_OFFSET, r->mark.records);
    if (r->kept.size_bytes)
        pb_put_bytes(out, PB_IMPORT_KEPT_REQUEST_RECORDS, r->kept.data, r->kept.size_bytes);
}

bool kept_decode_message(struct slice message, struct log_record *r) {
    struct pb_reader at = pb_read(message.data, message.size_bytes);
    bool ok = true;
    *r = (struct log_record){.change = LOG_IMPORT};
    for (struct pb_field f; ok && pb_next(&at, &f);) {
        if (f.number == PB_IMPORT_KEPT_REQUEST_ID) ok = pb_get_u64(&f, &r->id);
        if (f.number == PB_IMPORT_KEPT_REQUEST_FROM_OFFSET) ok = pb_get_u64(&f, &r->from_offset);
        if (f.number == PB_IMPORT_KEPT_REQUEST_END_OFFSET) ok = pb_get_u64(&f, &r->mark.records);
        if (f.number == PB_EXPORT_KEPT_REQUEST_MAX_BYTES) ok = pb_get_u64(&f, &r->mark.bytes);
        if (f.number == PB_EXPORT_KEPT_REQUEST_MARKS_REPLACED)
            ok = pb_get_bool(&f, &r->marks_replaced);
        if (f.number == PB_IMPORT_KEPT_REQUEST_RECORDS) ok = pb_get_bytes(&f, &r->kept);
    }
    return ok && !at.failed;
}

/* ---- PreviewSetLog */

void log_preview_encode(struct buffer *out, const struct log_preview *p) {
    encode_info(out, PB_PREVIEW_SET_LOG_REPLY_INFO, &p->log);
    MESSAGE_PACK(out, preview_set_log_reply, .records = p->records, .bytes = p->bytes,
                 .upto_seq = p->upto_seq, .held_records = p->held_records);
}

bool log_preview_decode(const uint8_t *bytes, size_t size_bytes, struct log_preview *p) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    bool ok = true;
    *p = (struct log_preview){0};
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_PREVIEW_SET_LOG_REPLY_INFO) ok = decode_listed(&f, &p->log);
        if (f.number == PB_PREVIEW_SET_LOG_REPLY_RECORDS) ok = pb_get_u64(&f, &p->records);
        if (f.number == PB_PREVIEW_SET_LOG_REPLY_BYTES) ok = pb_get_u64(&f, &p->bytes);
        if (f.number == PB_PREVIEW_SET_LOG_REPLY_UPTO_SEQ) ok = pb_get_u64(&f, &p->upto_seq);
        if (f.number == PB_PREVIEW_SET_LOG_REPLY_HELD_RECORDS)
            ok = pb_get_u64(&f, &p->held_records);
    }
    return ok && p->log.info.name[0] && !r.failed;
}

/* ---- ListLogs */

void list_logs_encode_request(struct buffer *out, const struct list_logs_request *q) {
    MESSAGE_PACK(out, list_logs_request, .prefix = (char *)q->prefix, .after = (char *)q->after,
                 .limit = q->limit);
}

static bool is_name_or_empty(struct slice text) {
    return text.size_bytes == 0 || name_is_valid(text);
}

bool list_logs_decode_request(const uint8_t *bytes, size_t size_bytes,
                              struct list_logs_request *q) {
    struct unpacked u = {.accepts = is_name_or_empty};
    const Replog__V1__ListLogsRequest *m = MESSAGE_UNPACK(&u, list_logs_request, bytes, size_bytes);
    MESSAGE_TEXT(q->prefix, m->prefix);
    MESSAGE_TEXT(q->after, m->after);
    q->limit = m->limit;
    return message_finish(&u);
}

void list_logs_encode(struct buffer *out, const struct listed_log *log) {
    encode_info(out, PB_LIST_LOGS_REPLY_LOGS, log);
}

void list_logs_encode_end(struct buffer *out, bool has_more, struct slice given) {
    pb_put_varint(out, PB_LIST_LOGS_REPLY_MORE, has_more);
    if (given.size_bytes)
        pb_put_bytes(out, PB_LIST_LOGS_REPLY_GIVEN_SETTINGS, given.data, given.size_bytes);
}

struct slice list_logs_given(struct slice reply) {
    return find_bytes(reply, PB_LIST_LOGS_REPLY_GIVEN_SETTINGS);
}

bool list_logs_decode(struct pb_reader *at, struct listed_log *log, bool *has_more) {
    bool ok = true;
    for (struct pb_field f; ok && pb_next(at, &f);) {
        if (f.number == PB_LIST_LOGS_REPLY_MORE) ok = pb_get_bool(&f, has_more);
        if (f.number != PB_LIST_LOGS_REPLY_LOGS) continue;
        if (decode_listed(&f, log)) return true;
        ok = false;
    }
    at->failed |= !ok;
    return false;
}
