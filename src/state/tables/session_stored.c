/* Converts a session to its entry in the store, and back.
 *
 * The form in the store: last, used_seq, first_kept; then for each number that is kept: first_seq,
 * last_seq, term. All have 8 bytes.
 *
 * If the session has a name, an owner, proofs or rejections, these follow: previous (8), before_seq
 * (8), flags (1), length of the name (1), name; with STORED_OWNER, the owner (16); with
 * STORED_PROOFS, a struct session_proof for each number that is kept (32); then for each rejection:
 * number (8), actual_seq (8), condition (4). */
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "state/tables/session_impl.h"

enum {
    STORED_DETACHED = 1,
    STORED_PROOFS = 2,
    STORED_OWNER = 4,
    STORED_HEADER_BYTES = 24,
    STORED_ANSWER_BYTES = 24,
    STORED_PROOF_BYTES = 32,
    STORED_REJECTION_BYTES = 20,
    SESSION_HARD_MAX = 4 * SESSION_MAX_LARGE
};

static bool has_proofs(const struct session *s) {
    for (size_t i = session_kept(s); i-- > 0;)
        if (s->answers[i].proof.hash) return true;
    return false;
}

static void encode_answers(const struct session *s, struct buffer *out) {
    const struct session_answer *answers = s->answers;
    size_t n = session_kept(s);
    uint8_t *at = buffer_extend(out, n * STORED_ANSWER_BYTES);
    for (size_t i = 0; at && i < n; i++, at += STORED_ANSWER_BYTES) {
        put_u64(at, answers[i].first_seq);
        put_u64(at + 8, answers[i].last_seq);
        put_u64(at + 16, answers[i].term);
    }
}

static void encode_proofs(const struct session *s, struct buffer *out) {
    const struct session_answer *answers = s->answers;
    size_t n = session_kept(s);
    uint8_t *at = buffer_extend(out, n * STORED_PROOF_BYTES);
    for (size_t i = 0; at && i < n; i++, at += STORED_PROOF_BYTES) {
        const struct session_proof *proof = &answers[i].proof;
        put_u64(at, proof->hash);
        put_u64(at + 8, proof->prev_chain);
        put_u64(at + 16, proof->timestamp_us);
        put_u64(at + 24, proof->acked_below);
    }
}

static void decode_proofs(struct cursor *c, struct session *s) {
    for (size_t i = 0; i < session_kept(s); i++) {
        struct session_proof *proof = &s->answers[i].proof;
        proof->hash = cursor_u64(c);
        proof->prev_chain = cursor_u64(c);
        proof->timestamp_us = cursor_u64(c);
        proof->acked_below = cursor_u64(c);
    }
}

static void encode_more(const struct session *s, struct buffer *out) {
    size_t name_bytes = s->name ? strlen(s->name) : 0;
    bool has_owner = session_owner_is_set(s->owner);
    buffer_u64(out, s->previous);
    buffer_u64(out, s->before_seq);
    buffer_u8(out, (s->is_detached ? STORED_DETACHED : 0) | (has_proofs(s) ? STORED_PROOFS : 0) |
                       (has_owner ? STORED_OWNER : 0));
    buffer_u8(out, (uint8_t)name_bytes);
    buffer_append(out, s->name ? s->name : "", name_bytes);
    if (has_owner) {
        buffer_u64(out, s->owner.high);
        buffer_u64(out, s->owner.low);
    }
    if (has_proofs(s)) encode_proofs(s, out);
    for (size_t i = 0; i < s->n_rejections; i++) {
        buffer_u64(out, s->rejections[i].number);
        buffer_u64(out, s->rejections[i].why.actual_seq);
        buffer_u32(out, s->rejections[i].why.condition);
    }
}

static bool decode_rejections(struct cursor *c, struct session *s) {
    size_t n = (c->size_bytes - c->offset) / STORED_REJECTION_BYTES;
    if (n > SESSION_WINDOW + 1) return false;
    s->rejections = n ? calloc(n, sizeof *s->rejections) : NULL;
    if (n && !s->rejections) return false;
    s->n_rejections = s->rejections_capacity = n;
    for (size_t i = 0; i < n; i++) {
        struct rejection *r = &s->rejections[i];
        r->number = cursor_u64(c);
        r->why.actual_seq = cursor_u64(c);
        r->why.condition = cursor_u32(c);
    }
    return true;
}

/* Decodes what encode_more has written. Returns false if it is malformed, or if out of memory. */
static bool decode_more(struct cursor *c, struct session *s) {
    if (c->offset == c->size_bytes) return true;
    s->previous = cursor_u64(c);
    s->before_seq = cursor_u64(c);
    uint8_t flags = cursor_u8(c);
    s->is_detached = flags & STORED_DETACHED;
    size_t name_bytes = cursor_u8(c);
    const uint8_t *name = cursor_bytes(c, name_bytes);
    if (c->failed || (name_bytes && !name_is_valid((struct slice){name, name_bytes}))) return false;
    if (name_bytes) s->name = strndup((const char *)name, name_bytes);
    if (flags & STORED_OWNER) {
        s->owner.high = cursor_u64(c);
        s->owner.low = cursor_u64(c);
    }
    if (flags & STORED_PROOFS) decode_proofs(c, s);
    return (s->name || !name_bytes) && !c->failed && decode_rejections(c, s) &&
           c->offset == c->size_bytes;
}

bool session_encode(const struct session_table *t, uint64_t session, struct buffer *out) {
    const struct session *s = session_by_id(t, session);
    if (!s) return false;
    buffer_u64(out, s->last);
    buffer_u64(out, s->used_seq);
    buffer_u64(out, s->first_kept);
    encode_answers(s, out);
    if (s->name || session_owner_is_set(s->owner) || s->n_rejections || has_proofs(s))
        encode_more(s, out);
    return true;
}

static replog_status malformed(replog_error *err, uint64_t session) {
    return error_set(err, REPLOG_DATA_LOSS, "the store's entry of session %llu is malformed",
                     (unsigned long long)session);
}

replog_status session_decode(struct session_table *t, uint64_t session, struct slice value,
                             replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    uint64_t last = cursor_u64(&c), used_seq = cursor_u64(&c), first_kept = cursor_u64(&c);
    uint64_t n = last + 1 - first_kept;
    if (c.failed || first_kept == 0 || first_kept > last + 1 || n > SESSION_WINDOW ||
        value.size_bytes < STORED_HEADER_BYTES + n * STORED_ANSWER_BYTES ||
        t->n >= SESSION_HARD_MAX)
        return malformed(err, session);
    struct session s = {.id = session,
                        .last = last,
                        .used_seq = used_seq,
                        .first_kept = first_kept,
                        .n_counted = n,
                        .capacity = n};
    s.answers = s.memory = n ? calloc(n, sizeof *s.answers) : NULL;
    if (n && !s.answers) return error_no_memory(err, "the session table");
    for (size_t i = 0; i < n; i++) {
        s.answers[i].first_seq = cursor_u64(&c);
        s.answers[i].last_seq = cursor_u64(&c);
        s.answers[i].term = cursor_u64(&c);
    }
    if (!decode_more(&c, &s)) {
        session_free_parts(&s);
        return malformed(err, session);
    }
    t->is_unsorted = true;
    return session_insert(t, &s) ? REPLOG_OK : error_no_memory(err, "the session table");
}
