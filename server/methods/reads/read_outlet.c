#include "server/methods/reads/read_outlet.h"

#include "base/clock.h"

enum { LEAST_SHARE_BYTES = 4096 };

size_t read_outlet_share(uint64_t n) {
    /* A queue that is almost full takes a third reply, and the connection has a fourth one. */
    size_t share_bytes = READ_QUEUED_BYTES / 4 / (n ? n : 1);
    if (share_bytes < LEAST_SHARE_BYTES) return LEAST_SHARE_BYTES;
    return share_bytes < READ_CHUNK_BYTES ? share_bytes : READ_CHUNK_BYTES;
}

/* Encodes the fields that follow the records of a reply. */
static void encode_position(struct read_outlet *o, struct buffer *out, uint64_t next_seq) {
    struct replica *replica = o->s->replica;
    uint64_t cluster_id = 0;
    if (!o->has_told_cluster) cluster_id = wal_identity(replica_log(replica)).cluster_id;
    if (!o->has_told_cluster) read_encode_start(out, 0, 0, o->ask.log_id);
    if (!o->has_told_cluster) read_encode_kept_note(out, o->kept_note);
    if (o->has_extras) read_encode_has_extras(out);
    read_encode_position(out, max_u64(replica_readable_seq(replica), o->known_seq), next_seq,
                         cluster_id);
}

/* Returns the last left_bytes of the records, which are in `shared` or else in `own`. */
static struct slice unsent(const struct blob *shared, const struct buffer *own, size_t left_bytes) {
    if (left_bytes == 0) return (struct slice){0};
    const uint8_t *end = shared ? shared->data + shared->size_bytes : own->data + own->size_bytes;
    return (struct slice){end - left_bytes, left_bytes};
}

/* Sends one reply with unsent records, and reduces *left_bytes. Returns a status of rpc_send. */
static replog_status send_portion(struct read_outlet *o, struct blob *shared, struct buffer *own,
                                  size_t *left_bytes) {
    struct server *s = o->s;
    size_t own_bytes = own->size_bytes;
    size_t reply_bytes = s->read_reply_bytes ? s->read_reply_bytes : READ_MAX_REPLY_BYTES;
    if (!o->has_told_cluster &&
        (o->kept_note.omitted_before_offset || o->kept_note.is_not_compacted))
        reply_bytes -= READ_KEPT_NOTE_BYTES;
    struct slice records = unsent(shared, own, *left_bytes);
    struct read_portion portion = read_first_portion(records, reply_bytes);
    encode_position(o, own, portion.next_seq ? portion.next_seq : o->next_seq);
    if (own->failed) {
        buffer_free(own);
        rpc_finish(o->call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
        return REPLOG_CANCELLED;
    }
    struct rpc_piece pieces[2] = {{0}, {own->data + own_bytes, own->size_bytes - own_bytes, NULL}};
    own->size_bytes = own_bytes;
    pieces[0] =
        (struct rpc_piece){unsent(shared, own, *left_bytes).data, portion.size_bytes, shared};
    *left_bytes -= portion.size_bytes;
    stats_add(&s->stats.read_replies, 1);
    stats_add(&s->stats.read_bytes, pieces[0].size_bytes + pieces[1].size_bytes);
    return portion.size_bytes ? rpc_send(o->call, pieces, 2) : rpc_send(o->call, pieces + 1, 1);
}

bool read_outlet_send(struct read_outlet *o, struct blob *shared, struct buffer *own,
                      size_t share_bytes) {
    size_t left_bytes = shared ? shared->size_bytes : own->size_bytes;
    const bool has_records = left_bytes > 0;
    if (has_records) o->turn = usage_charge(throttle_caller(o->call), QUOTA_CONSUME, left_bytes);
    uint64_t n_writable;
    replog_status status;
    rpc_limit_queue(o->call, 2 * share_bytes);
    /* A full queue takes all portions, too. So no trim can drop the second half of a batch. */
    do {
        n_writable = atomic_load(&o->n_writable); /* it may rise before rpc_send returns */
        status = send_portion(o, shared, own, &left_bytes);
        o->has_told_cluster = true;
    } while (left_bytes > 0 && (status == REPLOG_OK || status == REPLOG_RESOURCE_EXHAUSTED));
    if (status == REPLOG_RESOURCE_EXHAUSTED) o->needs_writable = n_writable + 1;
    buffer_clear(own);
    o->has_extras = false;
    o->sent_seq = o->next_seq;
    o->sent_ms = clock_mono_ms();
    return status == REPLOG_OK && !(has_records && o->turn.end_ms);
}
