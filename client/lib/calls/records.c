#include "client/lib/calls/records.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/json.h"

/* Writes the members of a CONFIG record as a JSON array. Returns NULL if out of memory. */
static const char *members_text(struct buffer *b, struct read_record *record) {
    struct read_member member;
    buffer_clear(b);
    b->failed = false;
    json_open_array(b, NULL);
    while (read_decode_member(record, &member)) {
        struct slice address = member.address;
        json_open_object(b, NULL);
        json_number_member(b, "id", member.id);
        json_member(b, "address");
        bool text = json_is_utf8(address.data, address.size_bytes);
        json_quoted(b, address.data, text ? address.size_bytes : 0);
        json_close_object(b);
    }
    json_close_array(b);
    buffer_u8(b, '\0');
    return b->failed ? NULL : (const char *)b->data;
}

static replog_status malformed(replog_error *err) {
    return error_set(err, REPLOG_INTERNAL, "a member sent a malformed reply to a read");
}

static replog_status take(struct client_records *r, struct read_record *record, replog_entry *entry,
                          replog_error *err) {
    replog_entry *e = &record->entry;
    if (r->has_all && r->next_seq && e->seq != r->next_seq) {
        return error_set(err, REPLOG_DATA_LOSS,
                         "a member sent record %" PRIu64 " instead of %" PRIu64, e->seq,
                         r->next_seq);
    }
    if (e->op == REPLOG_OP_CONFIG) {
        e->members = members_text(&r->members, record);
        if (!e->members) {
            return error_no_memory(err, "a record");
        }
        if (record->members.failed) return malformed(err);
    }
    if (e->seq) r->next_seq = e->seq + 1;
    r->extras.received = record->details;
    *entry = *e;
    if (!e->consumer) return REPLOG_OK;
    r->consumer = *e->consumer;
    entry->consumer = &r->consumer;
    return REPLOG_OK;
}

replog_status client_records_next(struct client_records *r, replog_entry *entry,
                                  replog_error *err) {
    struct read_record record;
    while (read_decode_record(&r->reply, &record)) {
        uint64_t seq = record.entry.seq;
        read_complete_offset(&r->base, &record);
        if (!seq && !r->has_kept) return malformed(err);
        if (seq && seq < r->next_seq) continue; /* already returned during an earlier call */
        if (!r->to_seq || seq <= r->to_seq) return take(r, &record, entry, err);
        r->next_seq = seq; /* the position must not pass a record that is not returned */
        return REPLOG_NOT_FOUND;
    }
    if (r->reply.at.failed) return malformed(err);
    if (r->reply.next_seq > r->next_seq) r->next_seq = r->reply.next_seq;
    return REPLOG_NOT_FOUND;
}

void client_records_free(struct client_records *r) {
    buffer_free(&r->members);
}
