#include "wire/timers.h"

#include "record/block_parts.h"
#include "replog.fields.h"
#include "wire/request.h"

void list_timers_encode_request(struct buffer *out, struct slice page, uint32_t limit) {
    if (page.size_bytes)
        pb_put_bytes(out, PB_LIST_TIMERS_REQUEST_FROM_PAGE, page.data, page.size_bytes);
    pb_put_varint(out, PB_LIST_TIMERS_REQUEST_LIMIT, limit);
}

bool list_timers_decode_request(struct slice request, struct slice *page, uint32_t *limit) {
    struct pb_reader r = pb_read(request.data, request.size_bytes);
    bool ok = true;
    *page = (struct slice){0};
    *limit = 0;
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_LIST_TIMERS_REQUEST_FROM_PAGE) ok = pb_get_bytes(&f, page);
        if (f.number == PB_LIST_TIMERS_REQUEST_LIMIT) ok = pb_get_u32(&f, limit);
    }
    return ok && !r.failed;
}

void list_timers_ask_content(struct buffer *request) {
    pb_put_varint(request, PB_LIST_TIMERS_REQUEST_WITH_CONTENT, 1);
}

bool list_timers_wants_content(struct slice request) {
    struct pb_field f;
    uint64_t value = 0;
    return request_find(request, PB_LIST_TIMERS_REQUEST_WITH_CONTENT, &f) &&
           pb_get_u64(&f, &value) && value;
}

void list_timers_encode(struct buffer *out, const struct listed_timer *timer) {
    size_t content = pb_begin(out, PB_LIST_TIMERS_REPLY_TIMERS);
    pb_put_varint(out, PB_TIMER_SEQ, timer->seq);
    pb_put_varint(out, PB_TIMER_DUE_US, timer->due_us);
    pb_put_varint(out, PB_TIMER_KIND, timer->kind);
    pb_put_varint(out, PB_TIMER_RECORDS, timer->n_records);
    pb_put_varint(out, PB_TIMER_BYTES, timer->size_bytes);
    if (timer->key.size_bytes)
        pb_put_bytes(out, PB_TIMER_KEY, timer->key.data, timer->key.size_bytes);
    if (timer->content.size_bytes)
        pb_put_bytes(out, PB_TIMER_CONTENT, timer->content.data, timer->content.size_bytes);
    pb_end(out, content);
}

void list_timers_encode_page(struct buffer *out, struct slice next_page) {
    pb_put_bytes(out, PB_LIST_TIMERS_REPLY_NEXT_PAGE, next_page.data, next_page.size_bytes);
}

void list_timers_encode_time(struct buffer *out, uint64_t time_us) {
    pb_put_varint(out, PB_LIST_TIMERS_REPLY_TIME_US, time_us);
}

uint64_t list_timers_decode_time(struct slice reply) {
    struct pb_field f;
    uint64_t time_us = 0;
    return request_find(reply, PB_LIST_TIMERS_REPLY_TIME_US, &f) && pb_get_u64(&f, &time_us)
               ? time_us
               : 0;
}

bool listed_timer_part(const struct listed_timer *timer, struct part *part) {
    const struct slice content = timer->content;
    if (content.size_bytes < 2 || !timer->n_records || timer->n_records == UINT32_MAX) return false;
    *part = (struct part){.kind = PART_FIRED,
                          .flags = content.data[0],
                          .n_records = timer->n_records + ((content.data[0] & BLOCK_BATCH) != 0),
                          .records = {content.data + 1, content.size_bytes - 1}};
    return block_part_is_valid(part);
}

static bool decode_timer(struct slice message, struct listed_timer *timer) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    bool ok = true;
    *timer = (struct listed_timer){0};
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_TIMER_SEQ) ok = pb_get_u64(&f, &timer->seq);
        if (f.number == PB_TIMER_DUE_US) ok = pb_get_u64(&f, &timer->due_us);
        if (f.number == PB_TIMER_KIND) ok = pb_get_u32(&f, &timer->kind);
        if (f.number == PB_TIMER_RECORDS) ok = pb_get_u32(&f, &timer->n_records);
        if (f.number == PB_TIMER_BYTES) ok = pb_get_u32(&f, &timer->size_bytes);
        if (f.number == PB_TIMER_KEY) ok = pb_get_bytes(&f, &timer->key);
        if (f.number == PB_TIMER_CONTENT) ok = pb_get_bytes(&f, &timer->content);
    }
    return ok && !r.failed && timer->seq;
}

bool list_timers_decode(struct pb_reader *at, struct listed_timer *timer, struct slice *next_page) {
    bool ok = true;
    for (struct pb_field f; ok && pb_next(at, &f);) {
        if (f.number == PB_LIST_TIMERS_REPLY_NEXT_PAGE) ok = pb_get_bytes(&f, next_page);
        if (f.number != PB_LIST_TIMERS_REPLY_TIMERS) continue;
        if (f.wire_type == PB_BYTES && decode_timer(f.bytes, timer)) return true;
        ok = false;
    }
    at->failed |= !ok;
    return false;
}

void cancel_timer_encode_request(struct buffer *out, uint64_t seq) {
    pb_put_varint(out, PB_CANCEL_TIMER_REQUEST_SEQ, seq);
}

uint64_t cancel_timer_decode_request(struct slice request) {
    struct pb_field f;
    uint64_t seq = 0;
    return request_find(request, PB_CANCEL_TIMER_REQUEST_SEQ, &f) && pb_get_u64(&f, &seq) ? seq : 0;
}
