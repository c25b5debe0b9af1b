#include "server/methods/read_outlet.h"

#include "base/clock.h"

enum { LEAST_SHARE_BYTES = 4096 };

size_t read_outlet_share(uint64_t n) {
    /* A queue that is almost full takes a third reply, and the connection has a fourth one. */
    size_t share_bytes = READ_QUEUED_BYTES / 4 / (n ? n : 1);
    if (share_bytes < LEAST_SHARE_BYTES) return LEAST_SHARE_BYTES;
    return share_bytes < READ_CHUNK_BYTES ? share_bytes : READ_CHUNK_BYTES;
}

bool read_outlet_send(struct read_outlet *o, struct blob *shared, struct buffer *own,
                      size_t share_bytes) {
    struct server *s = o->s;
    uint64_t cluster_id = 0;
    if (!o->has_told_cluster) cluster_id = wal_identity(replica_log(s->replica)).cluster_id;
    if (!o->has_told_cluster) read_encode_start(own, 0, 0, o->ask.log_id);
    o->has_told_cluster = true;
    uint64_t commit_seq = replica_readable_seq(s->replica);
    read_encode_position(own, commit_seq > o->known_seq ? commit_seq : o->known_seq, o->next_seq,
                         cluster_id);
    if (own->failed) {
        buffer_free(own);
        rpc_finish(o->call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
        return false;
    }
    struct rpc_piece pieces[2] = {{0}, {own->data, own->size_bytes, NULL}};
    if (shared) pieces[0] = (struct rpc_piece){shared->data, shared->size_bytes, shared};
    uint64_t n_writable = atomic_load(&o->n_writable); /* it may rise before rpc_send returns */
    rpc_limit_queue(o->call, 2 * share_bytes);
    replog_status status = rpc_send(o->call, shared ? pieces : pieces + 1, shared ? 2 : 1);
    if (status == REPLOG_RESOURCE_EXHAUSTED) o->needs_writable = n_writable + 1;
    stats_add(&s->stats.read_replies, 1);
    stats_add(&s->stats.read_bytes, pieces[0].size_bytes + pieces[1].size_bytes);
    buffer_clear(own);
    o->sent_seq = o->next_seq;
    o->sent_ms = clock_mono_ms();
    return status == REPLOG_OK;
}
