/* extras.h: the fields that a PUT or DELETE of a named log may have after its value.
 *
 *   with EXTRA_TIME     time_ms (8, signed)
 *   with EXTRA_TTL      ttl_ms (8)
 *   with EXTRA_HEADERS  their size (4). Each: length of the name (2), length of the value (4; all
 *                       ones: null), name, value
 *
 * All integers are little-endian. */
#ifndef RECORD_EXTRAS_H
#define RECORD_EXTRAS_H

#include "base/bytes.h"
#include "replog/limits.h"
#include "replog/status.h"

enum extra_flag {
    EXTRA_TIME = 1,
    EXTRA_TTL = 2,
    EXTRA_HEADERS = 4,
    EXTRA_EMPTY_KEY = 8,  /* a PUT without a key: the key is empty instead of missing */
    EXTRA_NULL_VALUE = 16 /* a PUT without a key: the value is missing instead of empty */
};

/* Fields without their flag are zero. */
struct extras {
    unsigned flags;
    int64_t time_ms;
    uint64_t ttl_ms;
    struct slice headers; /* for extras_next_header */
};

struct record_header {
    struct slice name, value;
    bool is_null;
};

/* Appends a header to the n_before that a record has in `headers`. INVALID_ARGUMENT: it exceeds a
 * limit, or its name is not UTF-8. The buffer is then unchanged. */
replog_status extras_add_header(struct buffer *headers, size_t n_before,
                                const struct record_header *header, replog_error *err);
/* Takes the first header from *headers. Returns false at their end. Safe for any bytes. */
bool extras_next_header(struct slice *headers, struct record_header *header);

/* Returns INVALID_ARGUMENT if a record with this type and these lengths cannot have the extras. */
replog_status extras_check(const struct extras *e, replog_op op, size_t key_bytes,
                           size_t value_bytes, replog_error *err);
/* Returns their size in a block. */
size_t extras_bytes(const struct extras *e);
void extras_encode(const struct extras *e, uint8_t *out);
/* Decodes the fields of `flags`. Sets c->failed if the bytes end too early. */
struct extras extras_decode(struct cursor *c, unsigned flags);

#endif
