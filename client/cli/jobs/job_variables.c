#include "client/cli/jobs/job_variables.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/visible.h"
#include "client/cli/common/extras_json.h"
#include "client/cli/common/json_bytes.h"

enum { MAX_VARIABLE_BYTES = 128 << 10 }; /* MAX_ARG_STRLEN of Linux, with the name and the NUL */

static void write_basics(struct buffer *b, const replog_job *job) {
    const replog_entry *e = &job->entry;
    char id[REPLOG_JOB_ID_BYTES];
    buffer_printf(b, JOB_PREFIX "ID=%s%c", replog_job_id(job, id), 0);
    buffer_printf(b, JOB_PREFIX "SEQ=%" PRIu64 "%c" JOB_PREFIX "OP=%s%c", e->seq, 0,
                  replog_op_name(e->op), 0);
    buffer_printf(b, JOB_PREFIX "ATTEMPT=%" PRIu32 "%c" JOB_PREFIX "TOKEN=%" PRIu64 "%c",
                  job->attempt, 0, job->token, 0);
    if (e->key_bytes && memchr(e->key, 0, e->key_bytes)) {
        struct buffer quoted = {0};
        json_base64(&quoted, e->key, e->key_bytes);
        buffer_printf(b, JOB_PREFIX "KEY_B64=");
        if (!quoted.failed) buffer_append(b, quoted.data + 1, quoted.size_bytes - 2);
        b->failed |= quoted.failed;
        buffer_free(&quoted);
    } else {
        buffer_printf(b, JOB_PREFIX "KEY=");
        if (e->key_bytes) buffer_append(b, e->key, e->key_bytes);
    }
    buffer_u8(b, 0);
}

/* Writes all headers as JSON. Escapes can exceed the limit of a variable, but base64 cannot. */
static void write_header_array(struct buffer *b, const replog_extras *extras) {
    size_t begin = b->size_bytes;
    buffer_printf(b, JOB_PREFIX "HEADERS=");
    size_t value_begin = b->size_bytes;
    extras_json_headers(b, NULL, extras, false);
    if (b->size_bytes - begin >= MAX_VARIABLE_BYTES) {
        b->size_bytes = value_begin;
        extras_json_headers(b, NULL, extras, true);
    }
    buffer_u8(b, 0);
}

/* Returns the character that byte i of a header's name has in its variable; 0: there is none. */
static uint8_t variable_char(const replog_header *h, size_t i) {
    uint8_t byte = (uint8_t)h->name[i];
    if (byte == '-' || byte == '.' || byte == '_') return '_';
    return byte < 0x80 && isalnum(byte) ? (uint8_t)toupper(byte) : 0;
}

/* Returns true if both names have a variable, and it is the same one. */
static bool share_variable(const replog_header *a, const replog_header *b) {
    if (!a->name_bytes || a->name_bytes != b->name_bytes) return false;
    for (size_t i = 0; i < a->name_bytes; i++)
        if (!variable_char(a, i) || variable_char(a, i) != variable_char(b, i)) return false;
    return true;
}

/* Returns true for UTF-8 without control characters. */
static bool is_printable(struct slice value) {
    char shown[VISIBLE_CHAR_BYTES];
    for (size_t at = 0, n; at < value.size_bytes; at += n) {
        n = visible_char(value.data + at, value.size_bytes - at, shown);
        if (strlen(shown) != n) return false;
    }
    return true;
}

/* Writes the variable of a header, unless one from the cursor `later` on has the same. */
static void write_header(struct buffer *b, const replog_header *h, const replog_extras *extras,
                         size_t later) {
    if (!share_variable(h, h) || !h->value ||
        !is_printable((struct slice){h->value, h->value_bytes}))
        return;
    for (replog_header other; replog_extras_next_header(extras, &later, &other);)
        if (share_variable(h, &other)) return;
    buffer_printf(b, JOB_PREFIX "HEADER_");
    for (size_t i = 0; i < h->name_bytes; i++) buffer_u8(b, variable_char(h, i));
    buffer_u8(b, '=');
    buffer_append(b, h->value, h->value_bytes);
    buffer_u8(b, 0);
}

void job_variables_write(struct buffer *b, const replog_worker *worker, const replog_job *job) {
    const replog_extras *extras = replog_worker_extras(worker, 0);
    uint64_t offset;
    int64_t time_ms;
    write_basics(b, job);
    if (replog_worker_offset(worker, 0, &offset))
        buffer_printf(b, JOB_PREFIX "OFFSET=%" PRIu64 "%c", offset, 0);
    if (replog_extras_event_time(extras, &time_ms))
        buffer_printf(b, JOB_PREFIX "EVENT_TIME_MS=%" PRId64 "%c", time_ms, 0);
    size_t at = 0;
    for (replog_header h; replog_extras_next_header(extras, &at, &h);)
        write_header(b, &h, extras, at);
    if (at) write_header_array(b, extras);
}
