/* erase.h: the progress of an erasure, and the messages of Admin.Erase (proto/replog.proto). The
 * decoders return false for a malformed message. */
#ifndef WIRE_ADMIN_ERASE_H
#define WIRE_ADMIN_ERASE_H

#include "base/bytes.h"
#include "raft/raft.h"
#include "replog/limits.h"

/* What a member's erasure waits for. Members send the numbers to each other. */
enum erase_delay {
    ERASE_TRIMS_WAL,
    ERASE_REWRITES_WAL,
    ERASE_COMPACTS_STORE,
    ERASE_IS_DAMAGED, /* from here on, the member's own work does not end the delay */
    ERASE_IS_ABSENT,
    ERASE_HAS_READER,
    ERASE_LACKS_SPACE,
    ERASE_N_DELAYS
};

struct erase_progress {
    uint64_t seq;
    struct {
        uint64_t id;
        enum erase_delay delay;
    } members[RAFT_MAX_MEMBERS]; /* those that have not finished */
    unsigned n_members;
    bool has_truncation; /* one of `log` was requested, and waits */
    char log[REPLOG_MAX_NAME_BYTES + 1];
};

/* The same for people. */
struct erase_reply {
    uint64_t seq;
    bool is_blocked;
    char delays[1024], truncation[320];
};

void erase_encode_request(struct buffer *out, uint64_t seq);
bool erase_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *seq);
void erase_encode_reply(struct buffer *out, const struct erase_progress *progress);
bool erase_decode_reply(const uint8_t *bytes, size_t size_bytes, struct erase_reply *reply);

#endif
