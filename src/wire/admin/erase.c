#include "wire/admin/erase.h"

#include <inttypes.h>
#include <stdio.h>

#include "replog.pb-c.h"
#include "wire/message.h"

void erase_encode_request(struct buffer *out, uint64_t seq) {
    MESSAGE_PACK(out, erase_request, .seq = seq);
}

bool erase_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *seq) {
    struct unpacked u = {0};
    *seq = MESSAGE_UNPACK(&u, erase_request, bytes, size_bytes)->seq;
    return message_finish(&u);
}

void erase_encode_reply(struct buffer *out, const struct erase_progress *progress) {
    static const char *const texts[ERASE_N_DELAYS] = {
        [ERASE_TRIMS_WAL] = "trims its WAL",
        [ERASE_REWRITES_WAL] = "rewrites its WAL",
        [ERASE_COMPACTS_STORE] = "compacts its store, after its running scans and backups",
        [ERASE_IS_DAMAGED] = "is being repaired, or keeps files that it has set aside",
        [ERASE_IS_ABSENT] = "is absent",
        [ERASE_HAS_READER] = "keeps its WAL for a backup, a scan or the archive",
        [ERASE_LACKS_SPACE] = "lacks disk space"};
    struct erase_reply r = {0};
    size_t n = 0;
    for (unsigned i = 0; i < progress->n_members && n < sizeof r.delays; i++) {
        enum erase_delay delay = progress->members[i].delay;
        r.is_blocked |= delay >= ERASE_IS_DAMAGED;
        n += (size_t)snprintf(r.delays + n, sizeof r.delays - n, "%smember %" PRIu64 " %s",
                              i ? "; " : "", progress->members[i].id, texts[delay]);
    }
    if (progress->has_truncation)
        (void)snprintf(r.truncation, sizeof r.truncation,
                       "the truncation of %s%s waits for a hold, a transaction or a member",
                       *progress->log ? "log " : "the default log", progress->log);
    MESSAGE_PACK(out, erase_reply, .seq = progress->seq, .delays = r.delays,
                 .is_blocked = r.is_blocked, .truncation = r.truncation);
}

bool erase_decode_reply(const uint8_t *bytes, size_t size_bytes, struct erase_reply *reply) {
    struct unpacked u = {0};
    const Replog__V1__EraseReply *m = MESSAGE_UNPACK(&u, erase_reply, bytes, size_bytes);
    *reply = (struct erase_reply){.seq = m->seq, .is_blocked = m->is_blocked};
    MESSAGE_TEXT(reply->delays, m->delays);
    MESSAGE_TEXT(reply->truncation, m->truncation);
    return message_finish(&u) && reply->seq;
}
