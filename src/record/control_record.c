#include "record/control_record.h"

#include "base/error.h"
#include "record/record_types.h"

enum { CHECKPOINT_BYTES = 16, SESSION_OPENS_OWNED = 3 };

void checkpoint_encode(const struct checkpoint_record *checkpoint, uint8_t out[16]) {
    put_u64(out, checkpoint->safe_seq);
    put_u64(out + 8, checkpoint->drop_upto);
}

replog_status checkpoint_decode(struct slice value, struct checkpoint_record *checkpoint,
                                replog_error *err) {
    if (value.size_bytes != CHECKPOINT_BYTES)
        return error_set(err, REPLOG_DATA_LOSS, "CHECKPOINT is %zu bytes, expected %d",
                         value.size_bytes, (int)CHECKPOINT_BYTES);
    checkpoint->safe_seq = get_u64(value.data);
    checkpoint->drop_upto = get_u64(value.data + 8);
    return REPLOG_OK;
}

static replog_status malformed(replog_error *err, replog_op op, struct slice value) {
    return error_set(err, REPLOG_DATA_LOSS, "%s is malformed: it has %zu bytes", replog_op_name(op),
                     value.size_bytes);
}

bool name_is_valid(struct slice name) {
    if (name.size_bytes == 0 || name.size_bytes > REPLOG_MAX_NAME_BYTES) return false;
    for (size_t i = 0; i < name.size_bytes; i++) {
        uint8_t c = name.data[i], lower = c | 0x20;
        bool is_plain = (c >= '0' && c <= '9') || (lower >= 'a' && lower <= 'z');
        if (!is_plain && (c == 0 || !strchr(".-_:/@+=#", c))) return false;
    }
    return true;
}

void session_record_encode(const struct session_record *record, struct buffer *out) {
    if (record->change == SESSION_OPENS && session_owner_is_set(record->owner)) {
        buffer_u8(out, SESSION_OPENS_OWNED);
        buffer_u64(out, record->owner.high);
        buffer_u64(out, record->owner.low);
        if (record->name.size_bytes) buffer_append(out, record->name.data, record->name.size_bytes);
        return;
    }
    if (record->change == SESSION_OPENS && record->name.size_bytes == 0) return;
    buffer_u8(out, (uint8_t)record->change);
    if (record->change == SESSION_OPENS)
        buffer_append(out, record->name.data, record->name.size_bytes);
    else
        buffer_u64(out, record->session);
}

replog_status session_record_decode(struct slice value, struct session_record *record,
                                    replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    *record = (struct session_record){.change = SESSION_OPENS};
    if (value.size_bytes == 0) return REPLOG_OK;
    uint8_t change = cursor_u8(&c);
    if (change == SESSION_OPENS_OWNED) {
        record->owner.high = cursor_u64(&c);
        record->owner.low = cursor_u64(&c);
        if (c.failed) return malformed(err, REPLOG_OP_SESSION, value);
        record->name = (struct slice){value.data + c.offset, value.size_bytes - c.offset};
        bool has_sound_name = record->name.size_bytes == 0 || name_is_valid(record->name);
        if (has_sound_name && session_owner_is_set(record->owner)) return REPLOG_OK;
    } else if (change == SESSION_OPENS) {
        record->name = (struct slice){value.data + 1, value.size_bytes - 1};
        if (name_is_valid(record->name)) return REPLOG_OK;
    } else if (change == SESSION_CLOSES) {
        record->change = SESSION_CLOSES;
        record->session = cursor_u64(&c);
        if (!c.failed && c.offset == c.size_bytes) return REPLOG_OK;
    }
    return malformed(err, REPLOG_OP_SESSION, value);
}

uint8_t consumer_flags(const struct consumer *c) {
    return (uint8_t)(c->holds * CONSUMER_HOLDS | c->is_shared * CONSUMER_SHARED |
                     c->is_ordered * CONSUMER_ORDERED |
                     job_policy_is_set(&c->policy) * CONSUMER_POLICY);
}

uint64_t consumer_limits(const struct consumer *c) {
    return c->is_shared ? c->lease_ms | (uint64_t)c->attempts << 32 : c->hold_limit_bytes;
}

void consumer_set(struct consumer *c, uint8_t flags, uint64_t limits) {
    c->holds = flags & CONSUMER_HOLDS;
    c->is_given_up = flags & CONSUMER_GIVEN_UP;
    c->is_shared = flags & CONSUMER_SHARED;
    c->is_ordered = flags & CONSUMER_ORDERED;
    c->hold_limit_bytes = c->is_shared ? 0 : limits;
    c->lease_ms = c->is_shared ? (uint32_t)limits : 0;
    c->attempts = c->is_shared ? (uint32_t)(limits >> 32) : 0;
}

void consumer_record_encode(const struct consumer_record *record, struct buffer *out) {
    const struct consumer *consumer = &record->consumer;
    buffer_u8(out, (uint8_t)record->change);
    buffer_u8(out, consumer_flags(consumer));
    buffer_u64(out, consumer->next_seq);
    buffer_u64(out, consumer_limits(consumer));
    if (job_policy_is_set(&consumer->policy)) job_policy_encode(&consumer->policy, out);
    buffer_append(out, consumer->name, strlen(consumer->name));
}

replog_status consumer_record_decode(struct slice value, struct consumer_record *record,
                                     replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    uint8_t change = cursor_u8(&c), flags = cursor_u8(&c);
    *record = (struct consumer_record){.change = (enum consumer_change)change};
    struct consumer *consumer = &record->consumer;
    consumer->next_seq = cursor_u64(&c);
    consumer_set(consumer, flags, cursor_u64(&c));
    if (flags & CONSUMER_POLICY) job_policy_decode(&c, &consumer->policy);
    bool has_known_flags =
        flags <= CONSUMER_HOLDS ||
        (flags & ~(CONSUMER_ORDERED | CONSUMER_POLICY)) == (CONSUMER_SHARED | CONSUMER_HOLDS);
    if (c.failed || change < CONSUMER_CREATE ||
        change > (flags & CONSUMER_POLICY ? CONSUMER_SET : CONSUMER_GIVE_UP) || !has_known_flags)
        return malformed(err, REPLOG_OP_CONSUMER, value);
    struct slice name = {value.data + c.offset, value.size_bytes - c.offset};
    if (!name_is_valid(name)) return malformed(err, REPLOG_OP_CONSUMER, value);
    memcpy(consumer->name, name.data, name.size_bytes);
    return REPLOG_OK;
}

void rejected_record_encode(const struct rejected_record *record, struct buffer *out) {
    buffer_u32(out, record->condition);
    buffer_u64(out, record->actual_seq);
    if (record->content) buffer_u64(out, record->content);
}

replog_status rejected_record_decode(struct slice value, struct rejected_record *record,
                                     replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    record->condition = cursor_u32(&c);
    record->actual_seq = cursor_u64(&c);
    bool has_content = c.offset < c.size_bytes;
    record->content = has_content ? cursor_u64(&c) : 0;
    uint32_t n = record->condition;
    bool is_known =
        (n > 0 && n <= REPLOG_MAX_CONDITIONS) || (n >= REJECTED_NO_LOG && n <= REJECTED_NO_LEASE);
    bool is_sound =
        !c.failed && c.offset == c.size_bytes && is_known && (record->content || !has_content);
    return is_sound ? REPLOG_OK : malformed(err, REPLOG_OP_REJECTED, value);
}

bool config_find_in_block(const uint8_t *bytes, const struct block_header *h,
                          struct config *config) {
    struct block_walk walk = {0};
    replog_record r;
    bool found = false;
    while ((h->flags & BLOCK_CONTROL) && block_next(bytes, h, &walk, &r)) {
        struct slice value = {r.value, r.value_bytes};
        if (r.op == REPLOG_OP_CONFIG && config_decode(value, config, NULL) == REPLOG_OK)
            found = true;
    }
    return found;
}

/* ---- The rows of record_types.h */

const char *replog_op_name(replog_op op) {
#define NAME(type, ...) [REPLOG_OP_##type] = #type,
    static const char *const names[] = {RECORD_TYPES(NAME)};
    return (size_t)op < sizeof names / sizeof *names && names[op] ? names[op] : "?";
}

replog_status record_decode(const replog_record *r, union record_value *v, replog_error *err) {
    switch (r->op) {
#define DECODE(type, place, value_type, decode, ...)                                               \
    case REPLOG_OP_##type:                                                                         \
        return decode((struct slice){r->value, r->value_bytes}, &v->type, err);
        RECORD_TYPES(DECODE)
    }
    return REPLOG_OK;
}

bool record_is_in_place(replog_op op, const struct block_header *h, const uint8_t *bytes) {
#define PLACE(type, place, ...) [REPLOG_OP_##type] = place,
    static const enum record_place places[UINT8_MAX + 1] = {RECORD_TYPES(PLACE)};
    if (!(h->flags & BLOCK_LOG)) return places[op] != WITH_BLOCK_LOG;
    if (places[op] == IN_ANY_LOG) return block_log_name(bytes, h->length).size_bytes > 0;
    return places[op] != WITHOUT_BLOCK_LOG;
}
