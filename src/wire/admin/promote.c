#include "wire/admin/promote.h"

#include "replog.pb-c.h"
#include "wire/message.h"

bool promote_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct promote_request *request) {
    struct unpacked u = {0};
    const Replog__V1__PromoteRequest *m = MESSAGE_UNPACK(&u, promote_request, bytes, size_bytes);
    *request = (struct promote_request){m->cluster_id, m->accept_loss};
    return message_finish(&u);
}

void promote_encode_reply(struct buffer *out, const struct promote_plan *p,
                          const char *archive_warning) {
    uint64_t *ids = (uint64_t *)p->ids;
    MESSAGE_PACK(out, promote_reply, .cluster_id = p->cluster_id, .is_done = p->is_done,
                 .old_cluster_runs = p->old_cluster_runs, .founder = p->founder,
                 .last_seq = p->last_seq, .complete_us = p->complete_us, .members = ids,
                 .n_members = p->n_members, .left_out = ids + p->n_members,
                 .n_left_out = p->n_left_out, .archive_warning = (char *)archive_warning);
}
