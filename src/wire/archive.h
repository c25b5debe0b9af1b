/* archive.h: the messages of Admin.Archive (proto/replog.proto).
 *
 * Decoders accept any bytes and return false if the message is malformed. */
#ifndef WIRE_ARCHIVE_H
#define WIRE_ARCHIVE_H

#include "base/bytes.h"

enum archive_action { ARCHIVE_SHOWS, ARCHIVE_ENABLES, ARCHIVE_CHECKS }; /* as on the wire */

#define ARCHIVE_MIN_KEEP_MS     UINT64_C(1000)
#define ARCHIVE_DEFAULT_KEEP_MS (UINT64_C(7) * 24 * 3600 * 1000)
#define ARCHIVE_MAX_KEEP_MS     (UINT64_C(3660) * 24 * 3600 * 1000)

struct archive_request {
    enum archive_action action;
    uint64_t keep_ms; /* 0: unchanged, or the default */
};
void archive_encode_request(struct buffer *out, const struct archive_request *request);
/* Returns false for an unknown action and for a time out of range, too. */
bool archive_decode_request(const uint8_t *bytes, size_t size_bytes,
                            struct archive_request *request);

/* As on the wire. Of several conditions, the last one is reported. */
enum archive_condition {
    ARCHIVE_IS_OFF,
    ARCHIVE_IS_OK,
    ARCHIVE_BEGINS, /* there is no backup that could be continued yet */
    ARCHIVE_LAGS,
    ARCHIVE_IS_SUSPENDED, /* it was enabled by the cluster from which this one was made */
    ARCHIVE_FAILS,
    ARCHIVE_IS_DAMAGED,
    ARCHIVE_CONDITIONS
};
/* Returns a word such as "ok"; "unknown" for a condition of a later version. */
const char *archive_condition_name(uint32_t condition);

/* The fields of ArchiveReply. The numbers are 0 on a member that does not lead. */
struct archive_figures {
    uint32_t condition;
    uint64_t lag_ms, first_time_us, archived_bytes, local_bytes;
};
struct archive_check {
    uint64_t id;
    bool is_running;
    uint64_t objects, bytes, n_faults;
    char findings[2048];
};
struct archive_status {
    struct archive_figures figures;
    uint64_t keep_ms, first_seq, last_seq, base_time_us, base_bytes, inherited_clusters;
    char location[256], problem[512];
    struct archive_check check;
};
void archive_encode_reply(struct buffer *out, const struct archive_status *status);
bool archive_decode_reply(const uint8_t *bytes, size_t size_bytes, struct archive_status *status);

#endif
