/* detour.c: keeps the position of a followed Read that the leader serves for this member. With it,
 * the call survives a change of the leader, and returns when this member has caught up. */
#include "server/call/forward_impl.h"
#include "wire/read.h"

enum { LEAST_MS = 3000 }; /* keeps a call from moving with each burst of appends */

void detour_begin_locked(struct call_context *p, uint64_t next_seq, uint64_t now_ms) {
    struct detour *d = &p->detour;
    struct read_request ask;
    if (!(p->entry->method->flags & METHOD_FOLLOWS) ||
        read_decode_request(p->message, p->size_bytes, &ask, NULL) != REPLOG_OK)
        return;
    d->is_by_offset = ask.kept && !next_seq && !d->next_seq;
    if (d->is_by_offset) return;
    if (next_seq) d->next_seq = next_seq;
    d->follows = ask.follow;
    d->seeks_time = ask.since_us && !d->next_seq;
    d->to_seq = ask.to_seq;
    d->return_ms = now_ms + LEAST_MS;
}

void detour_note_reply_locked(struct call_context *p, struct slice reply) {
    struct detour *d = &p->detour;
    struct read_summary got = read_decode_summary(reply);
    if (got.has_records) d->seeks_time = false;
    if (got.next_seq && !d->seeks_time && !d->is_by_offset) d->next_seq = got.next_seq;
    if (got.log_id) atomic_store(&d->log_id, got.log_id);
    p->give_up_ms = 0; /* the wait for a leader begins again at the next break */
}

bool detour_may_end_locked(const struct call_context *p, uint64_t now_ms) {
    return p->detour.follows && now_ms >= p->detour.return_ms &&
           replica_lacks(p->entry->s->replica, NEED_STORE) == AILMENT_NONE;
}

bool detour_is_complete(const struct call_context *p) {
    return p->detour.to_seq && p->detour.next_seq > p->detour.to_seq;
}

struct slice detour_request(const struct call_context *p, struct buffer *room) {
    struct read_request ask;
    uint64_t log_id = atomic_load(&p->detour.log_id);
    if (!(p->detour.next_seq || log_id) ||
        read_decode_request(p->message, p->size_bytes, &ask, NULL) != REPLOG_OK)
        return (struct slice){p->message, p->size_bytes};
    if (log_id) ask.log_id = log_id;
    if (p->detour.next_seq) {
        ask.from_seq = p->detour.next_seq;
        ask.since_us = 0;
        ask.from_end = ask.has_from_offset = ask.kept = false;
        ask.consumer = (struct slice){0};
    }
    read_encode_request(room, &ask);
    return (struct slice){room->data, room->size_bytes};
}
