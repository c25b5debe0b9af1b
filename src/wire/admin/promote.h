/* promote.h: the messages of Admin.Promote (proto/replog.proto), for the member that answers. */
#ifndef WIRE_ADMIN_PROMOTE_H
#define WIRE_ADMIN_PROMOTE_H

#include "record/config.h"

struct promote_request {
    uint64_t cluster_id;
    bool accepts_loss;
};
/* Accepts any bytes, and returns false if the message is malformed. */
bool promote_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct promote_request *request);

struct promote_plan {
    uint64_t cluster_id, founder, last_seq, complete_us;
    uint64_t ids[CONFIG_MAX_MEMBERS]; /* of the new members, and then of those left out */
    uint8_t n_members, n_left_out;
    bool is_done, old_cluster_runs;
    bool has_archive; /* the old cluster has enabled one. It is not sent */
};
void promote_encode_reply(struct buffer *out, const struct promote_plan *plan,
                          const char *archive_warning);

#endif
