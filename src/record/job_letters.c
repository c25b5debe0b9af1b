#include "record/job_letters.h"

#include "base/parsers/number.h"

void job_letters_encode(const struct job_letters *l, struct buffer *out) {
    buffer_u64(out, l->n_moved);
    buffer_u64(out, l->next_seq);
    buffer_u64(out, l->low_seq);
    buffer_u64(out, l->high_seq);
}

struct job_letters job_letters_decode(struct cursor *c) {
    struct job_letters l;
    l.n_moved = cursor_u64(c);
    l.next_seq = cursor_u64(c);
    l.low_seq = cursor_u64(c);
    l.high_seq = cursor_u64(c);
    return l;
}

void letter_piece_encode(const struct letter_piece *piece, struct buffer *out) {
    buffer_u64(out, piece->seq);
    buffer_u8(out, piece->index);
    buffer_u32(out, (uint32_t)piece->bytes.size_bytes);
    buffer_append(out, piece->bytes.data, piece->bytes.size_bytes);
}

bool letter_piece_next(struct cursor *c, struct letter_piece *piece) {
    if (c->failed || c->offset == c->size_bytes) return false;
    piece->seq = cursor_u64(c);
    piece->index = cursor_u8(c);
    piece->bytes.size_bytes = cursor_u32(c);
    piece->bytes.data = cursor_bytes(c, piece->bytes.size_bytes);
    c->failed |= piece->index >= LETTER_PIECES || piece->bytes.size_bytes > LETTER_PIECE_BYTES;
    return !c->failed;
}

void letter_encode(const struct letter *l, struct buffer *out) {
    const replog_record *r = &l->record;
    buffer_u64(out, l->time_us);
    buffer_u8(out, (uint8_t)r->op);
    buffer_u8(out, (uint8_t)l->extras.flags);
    buffer_u32(out, (uint32_t)r->key_bytes);
    buffer_u32(out, (uint32_t)r->value_bytes);
    buffer_append(out, r->key, r->key_bytes);
    buffer_append(out, r->value, r->value_bytes);
    uint8_t *room = buffer_extend(out, extras_bytes(&l->extras));
    if (room) extras_encode(&l->extras, room);
}

bool letter_decode(struct slice bytes, struct letter *l) {
    struct cursor c = {.data = bytes.data, .size_bytes = bytes.size_bytes};
    replog_record *r = &l->record;
    *l = (struct letter){.time_us = cursor_u64(&c)};
    r->op = (replog_op)cursor_u8(&c);
    unsigned flags = cursor_u8(&c);
    r->key_bytes = cursor_u32(&c);
    r->value_bytes = cursor_u32(&c);
    r->key = cursor_bytes(&c, r->key_bytes);
    if (r->op == REPLOG_OP_PUT) r->value = cursor_bytes(&c, r->value_bytes);
    l->extras = extras_decode(&c, flags);
    return !c.failed && c.offset == c.size_bytes &&
           (r->op == REPLOG_OP_PUT || (r->op == REPLOG_OP_DELETE && r->value_bytes == 0));
}

/* Copies the value of the last header with that name as a text. Without one, or if the value is too
 * long, the text is empty. */
static const char *header_text(const struct letter *l, const char *name,
                               char text[REPLOG_MAX_NAME_BYTES + 1]) {
    struct slice value = {0};
    struct record_header h;
    for (struct slice rest = l->extras.headers; extras_next_header(&rest, &h);)
        if (slice_compare(h.name, slice_of_text(name)) == 0) value = h.value;
    if (value.size_bytes > REPLOG_MAX_NAME_BYTES) value.size_bytes = 0;
    if (value.size_bytes) memcpy(text, value.data, value.size_bytes);
    text[value.size_bytes] = '\0';
    return text;
}

bool letter_find_job(struct letter *l, const char *log, const char *consumer) {
    char text[REPLOG_MAX_NAME_BYTES + 1];
    const char *rest;
    if (strcmp(header_text(l, LETTER_PREFIX "log", text), log) != 0 ||
        strcmp(header_text(l, LETTER_PREFIX "consumer", text), consumer) != 0 ||
        !number_parse(header_text(l, LETTER_PREFIX "seq", text), &l->record.seq, &rest) || *rest)
        return false;
    /* The writer of the job may have chosen the id. The letter then keeps its own time. */
    const char *dash = strchr(header_text(l, LETTER_PREFIX "id", text), '-');
    uint64_t time_us;
    if (dash && number_parse(dash + 1, &time_us, &rest) && !*rest && time_us <= l->time_us)
        l->time_us = time_us;
    return l->record.seq > 0;
}
