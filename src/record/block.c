#include "record/block.h"

#include <inttypes.h>

#include "base/check.h"
#include "base/error.h"
#include "base/hash.h"
#include "record/control_record.h"
#include "record/levels.h"

enum {
    AT_HASH = 0,
    AT_MAGIC = 8,
    AT_VERSION = 12,
    AT_FLAGS = 14,
    AT_LENGTH = 16,
    AT_RECORDS = 20,
    AT_FIRST_SEQ = 24,
    AT_TERM = 32,
    AT_TIMESTAMP = 40,
    AT_SESSION = 48,
    AT_SESSION_SEQ = 56,
    AT_ACKED_BELOW = 64,
    AT_CHAIN = BLOCK_CHAIN_OFFSET,
    VERSION = 1,
    FIRST_BYTES = 176, /* initial space for records */
    ALL_FLAGS = 2 * BLOCK_LOST - 1,
    KEY_BITS = 17,
    KEY_MASK = (1 << KEY_BITS) - 1,
    MAX_RECORDS = REPLOG_MAX_BATCH_RECORDS + 1 /* a full batch and its COMMIT */
};

struct limits {
    uint32_t value_bytes, n_records, batch_bytes, block_bytes;
};

static struct limits limits_of(bool is_large) {
    return is_large ? (struct limits){REPLOG_MAX_LARGE_VALUE_BYTES, REPLOG_MAX_LARGE_BATCH_RECORDS,
                                      REPLOG_MAX_LARGE_BATCH_BYTES, BLOCK_MAX_LARGE_BYTES}
                    : (struct limits){REPLOG_MAX_VALUE_BYTES, REPLOG_MAX_BATCH_RECORDS,
                                      REPLOG_MAX_BATCH_BYTES, BLOCK_MAX_BYTES};
}

static const uint8_t magic[4] = {'R', 'L', 'B', '1'};

static void put_u24(uint8_t *p, uint32_t v) {
    put_u16(p, (uint16_t)v);
    p[2] = (uint8_t)(v >> 16);
}

static uint32_t get_u24(const uint8_t *p) {
    return get_u16(p) | (uint32_t)p[2] << 16;
}

static bool is_user_op(uint8_t op) {
    return op == REPLOG_OP_PUT || op == REPLOG_OP_DELETE;
}

static bool is_marker_op(uint8_t op) {
    return op >= REPLOG_OP_COMMIT && op <= (uint8_t)level_info(level_newest())->last_op;
}

/* Returns the flags that a record sets in its block. */
static uint16_t flags_of(uint8_t op, size_t key_bytes) {
    if (op == REPLOG_OP_COMMIT) return BLOCK_BATCH;
    if (!is_user_op(op)) return BLOCK_CONTROL;
    return key_bytes ? BLOCK_KEYED : 0;
}

static uint16_t flags_of_extras(unsigned extra_flags) {
    return extra_flags & EXTRA_TTL ? BLOCK_EXTRAS | BLOCK_TTL : BLOCK_EXTRAS;
}

/* ---- Writing */
void block_begin(struct block_builder *b) {
    block_begin_sized(b, FIRST_BYTES, NULL);
}

void block_begin_sized(struct block_builder *b, size_t expected_bytes, struct blob *spare) {
    size_t most = BLOCK_MAX_LARGE_BYTES - BLOCK_HEADER_BYTES;
    if (expected_bytes > most) expected_bytes = most;
    size_t need = BLOCK_HEADER_BYTES + expected_bytes;
    bool fits = spare && spare->capacity >= need && blob_is_ours(spare);
    if (!fits) blob_unref(spare);
    *b = (struct block_builder){.blob = fits ? spare : blob_new(need)};
    b->failed = !b->blob;
    if (b->failed) return;
    memset(b->blob->data, 0, BLOCK_HEADER_BYTES);
    b->blob->size_bytes = BLOCK_HEADER_BYTES;
}

void block_builder_free(struct block_builder *b) {
    blob_unref(b->blob);
    *b = (struct block_builder){0};
}

static bool reserve(struct block_builder *b, size_t n) {
    if (b->failed) return false;
    size_t need = b->blob->size_bytes + n;
    if (need <= b->blob->capacity) return true;
    struct blob *more = blob_new(need > 2 * b->blob->capacity ? need : 2 * b->blob->capacity);
    if (!more) return false;
    more->size_bytes = b->blob->size_bytes;
    memcpy(more->data, b->blob->data, b->blob->size_bytes);
    blob_unref(b->blob);
    b->blob = more;
    return true;
}

static inline bool put_record(struct block_builder *b, uint8_t op, struct slice key,
                              struct slice value) {
    size_t size = BLOCK_RECORD_HEADER_BYTES + key.size_bytes + value.size_bytes;
    if (!reserve(b, size)) return false;
    uint8_t *at = b->blob->data + b->blob->size_bytes;
    b->blob->size_bytes += size;
    at[0] = op;
    put_u24(at + 1, (uint32_t)key.size_bytes);
    put_u32(at + 4, (uint32_t)value.size_bytes);
    at += BLOCK_RECORD_HEADER_BYTES;
    if (key.size_bytes) memcpy(at, key.data, key.size_bytes);
    if (value.size_bytes) memcpy(at + key.size_bytes, value.data, value.size_bytes);
    b->n_records++;
    b->flags |= flags_of(op, key.size_bytes);
    return true;
}

/* Decides about a record that exceeds a usual limit, alone or with its batch. */
__attribute__((noinline)) static replog_status enlarge(struct block_builder *b, size_t value_bytes,
                                                       size_t payload_bytes, replog_error *err) {
    const struct limits most = limits_of(b->may_be_large);
    if (value_bytes > most.value_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "value is %zu bytes, limit %" PRIu32,
                         value_bytes, most.value_bytes);
    if (b->n_records >= most.n_records)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch has more than %" PRIu32 " records: split it", most.n_records);
    if (payload_bytes > most.batch_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch is at least %zu bytes, limit %" PRIu32 ": split it", payload_bytes,
                         most.batch_bytes);
    b->flags |= BLOCK_LARGE;
    return REPLOG_OK;
}

static inline replog_status check_user_record(struct block_builder *b, replog_op op,
                                              struct slice key, struct slice value,
                                              size_t more_bytes, replog_error *err) {
    if (op != REPLOG_OP_PUT && op != REPLOG_OP_DELETE)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "operation %d: only PUT and DELETE can be appended", (int)op);
    if (key.size_bytes > REPLOG_MAX_KEY_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "key is %zu bytes, limit %u", key.size_bytes,
                         REPLOG_MAX_KEY_BYTES);
    if (op == REPLOG_OP_DELETE && value.size_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "DELETE has a value of %zu bytes, but takes none", value.size_bytes);
    if (op == REPLOG_OP_DELETE && !key.size_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "a DELETE needs a key");
    size_t payload = b->payload_bytes + BLOCK_RECORD_HEADER_BYTES + key.size_bytes +
                     value.size_bytes + more_bytes;
    if (value.size_bytes > REPLOG_MAX_VALUE_BYTES || b->n_records >= REPLOG_MAX_BATCH_RECORDS ||
        payload > REPLOG_MAX_BATCH_BYTES)
        return enlarge(b, value.size_bytes, payload, err);
    return REPLOG_OK;
}

replog_status block_add(struct block_builder *b, replog_op op, struct slice key, struct slice value,
                        replog_error *err) {
    replog_status status = check_user_record(b, op, key, value, 0, err);
    if (status) return status;
    if (!put_record(b, (uint8_t)op, key, value))
        return error_no_memory(err, "a record of %zu bytes", key.size_bytes + value.size_bytes);
    b->payload_bytes += BLOCK_RECORD_HEADER_BYTES + key.size_bytes + value.size_bytes;
    return REPLOG_OK;
}

replog_status block_add_with(struct block_builder *b, replog_op op, struct slice key,
                             struct slice value, const struct extras *extras, replog_error *err) {
    if (!extras->flags) return block_add(b, op, key, value, err);
    size_t more_bytes = extras_bytes(extras);
    replog_status status = check_user_record(b, op, key, value, more_bytes, err);
    if (!status) status = extras_check(extras, op, key.size_bytes, value.size_bytes, err);
    if (status) return status;
    size_t size = BLOCK_RECORD_HEADER_BYTES + key.size_bytes + value.size_bytes + more_bytes;
    if (!reserve(b, size)) return error_no_memory(err, "a record of %zu bytes", size);
    uint8_t *head = b->blob->data + b->blob->size_bytes;
    (void)put_record(b, (uint8_t)op, key, value);
    put_u24(head + 1, (uint32_t)key.size_bytes | extras->flags << KEY_BITS);
    extras_encode(extras, head + size - more_bytes);
    b->blob->size_bytes += more_bytes;
    b->payload_bytes += size;
    b->flags |= flags_of_extras(extras->flags);
    return REPLOG_OK;
}

replog_status block_count_with(struct block_builder *b, replog_op op, struct slice key,
                               struct slice value, const struct extras *extras, replog_error *err) {
    size_t more_bytes = extras_bytes(extras);
    replog_status status = check_user_record(b, op, key, value, more_bytes, err);
    if (!status) status = extras_check(extras, op, key.size_bytes, value.size_bytes, err);
    if (status) return status;
    b->n_records++;
    b->payload_bytes += BLOCK_RECORD_HEADER_BYTES + key.size_bytes + value.size_bytes + more_bytes;
    b->flags |= flags_of((uint8_t)op, key.size_bytes);
    if (extras->flags) b->flags |= flags_of_extras(extras->flags);
    return REPLOG_OK;
}

void block_add_packed(struct block_builder *b, const struct packing *packing, uint32_t n_records,
                      uint16_t flags) {
    uint8_t head[PACKING_HEAD_BYTES];
    packing_encode(packing, head);
    block_add_bytes(b, (struct slice){head, sizeof head}, 0, BLOCK_PACKED);
    block_add_bytes(b, packing->batch, n_records, flags);
}

uint64_t block_content(const struct blob *block) {
    return hash64(block->data + BLOCK_HEADER_BYTES, block->size_bytes - BLOCK_HEADER_BYTES) | 1;
}

void block_add_bytes(struct block_builder *b, struct slice bytes, uint32_t n_records,
                     uint16_t flags) {
    b->failed = !reserve(b, bytes.size_bytes);
    if (b->failed) return;
    memcpy(b->blob->data + b->blob->size_bytes, bytes.data, bytes.size_bytes);
    b->blob->size_bytes += bytes.size_bytes;
    b->n_records += n_records;
    b->flags |= flags;
}

void block_encode_record(struct buffer *out, replog_op op, struct slice key) {
    uint8_t head[BLOCK_RECORD_HEADER_BYTES] = {(uint8_t)op};
    put_u24(head + 1, (uint32_t)key.size_bytes);
    buffer_append(out, head, sizeof head);
    buffer_append(out, key.data, key.size_bytes);
}

void block_add_control(struct block_builder *b, replog_op op, struct slice value) {
    CHECK(is_marker_op((uint8_t)op));
    if (!put_record(b, (uint8_t)op, (struct slice){0}, value)) b->failed = true;
}

void block_set_job(struct block_builder *b, const struct block_job *job) {
    size_t names_bytes = job->consumer.size_bytes + job->log.size_bytes;
    b->failed = !reserve(b, BLOCK_JOB_BYTES + names_bytes);
    if (b->failed) return;
    uint8_t *at = b->blob->data + b->blob->size_bytes;
    put_u64(at, job->seq);
    put_u64(at + 8, job->token);
    at += 16;
    memcpy(at, job->consumer.data, job->consumer.size_bytes);
    if (job->log.size_bytes)
        memcpy(at + job->consumer.size_bytes, job->log.data, job->log.size_bytes);
    at[names_bytes] = (uint8_t)job->consumer.size_bytes;
    at[names_bytes + 1] = (uint8_t)job->log.size_bytes;
    b->blob->size_bytes += BLOCK_JOB_BYTES + names_bytes;
    b->flags |= BLOCK_JOB;
}

void block_set_log(struct block_builder *b, struct slice name) {
    b->failed = !reserve(b, name.size_bytes + 1);
    if (b->failed) return;
    uint8_t *at = b->blob->data + b->blob->size_bytes;
    if (name.size_bytes) memcpy(at, name.data, name.size_bytes);
    at[name.size_bytes] = (uint8_t)name.size_bytes;
    b->blob->size_bytes += name.size_bytes + 1;
    b->flags |= BLOCK_LOG;
}

struct blob *block_finish(struct block_builder *b, uint32_t *n_records, uint16_t *flags) {
    struct blob *blob = NULL;
    if (!b->failed) {
        CHECK(b->n_records > 0);
        blob = b->blob;
        b->blob = NULL;
        *n_records = b->n_records;
        *flags = b->flags | (blob->size_bytes > BLOCK_MAX_BYTES ? BLOCK_LARGE : 0);
    }
    block_builder_free(b);
    return blob;
}

uint64_t block_seal(uint8_t *bytes, struct block_header *header) {
    memcpy(bytes + AT_MAGIC, magic, sizeof magic);
    put_u16(bytes + AT_VERSION, VERSION);
    put_u16(bytes + AT_FLAGS, header->flags);
    put_u32(bytes + AT_LENGTH, header->length);
    put_u32(bytes + AT_RECORDS, header->n_records);
    put_u64(bytes + AT_FIRST_SEQ, header->first_seq);
    put_u64(bytes + AT_TERM, header->term);
    put_u64(bytes + AT_TIMESTAMP, header->timestamp_us);
    put_u64(bytes + AT_SESSION, header->session);
    put_u64(bytes + AT_SESSION_SEQ, header->session_seq);
    put_u64(bytes + AT_ACKED_BELOW, header->acked_below);
    put_u64(bytes + AT_CHAIN, header->prev_chain);
    header->hash = hash64(bytes + AT_MAGIC, header->length - AT_MAGIC);
    put_u64(bytes + AT_HASH, header->hash);
    return header->hash;
}

/* ---- Reading */
static void read_header(const uint8_t *bytes, struct block_header *header) {
    *header = (struct block_header){
        .hash = get_u64(bytes + AT_HASH),
        .length = get_u32(bytes + AT_LENGTH),
        .n_records = get_u32(bytes + AT_RECORDS),
        .flags = get_u16(bytes + AT_FLAGS),
        .first_seq = get_u64(bytes + AT_FIRST_SEQ),
        .term = get_u64(bytes + AT_TERM),
        .timestamp_us = get_u64(bytes + AT_TIMESTAMP),
        .session = get_u64(bytes + AT_SESSION),
        .session_seq = get_u64(bytes + AT_SESSION_SEQ),
        .acked_below = get_u64(bytes + AT_ACKED_BELOW),
        .prev_chain = get_u64(bytes + AT_CHAIN),
    };
}

replog_status block_peek(const uint8_t *bytes, size_t available, struct block_header *header,
                         replog_error *err) {
    if (available < BLOCK_HEADER_BYTES)
        return error_set(err, REPLOG_DATA_LOSS, "block header is incomplete: %zu of %d bytes",
                         available, (int)BLOCK_HEADER_BYTES);
    if (memcmp(bytes + AT_MAGIC, magic, sizeof magic) != 0)
        return error_set(err, REPLOG_DATA_LOSS, "not a block: wrong magic number");
    uint16_t version = get_u16(bytes + AT_VERSION);
    if (version != VERSION)
        return error_set(err, REPLOG_DATA_LOSS, "unknown block format version %u, expected %d",
                         (unsigned)version, (int)VERSION);
    struct block_header h;
    read_header(bytes, &h);
    if (h.flags & ~(unsigned)ALL_FLAGS)
        return error_set(err, REPLOG_DATA_LOSS, "unknown block flags %#x", (unsigned)h.flags);
    const struct limits most = limits_of(h.flags & BLOCK_LARGE);
    if (h.length < BLOCK_HEADER_BYTES + BLOCK_RECORD_HEADER_BYTES || h.length > most.block_bytes)
        return error_set(err, REPLOG_DATA_LOSS, "block length %" PRIu32 " is outside %d to %d",
                         h.length, BLOCK_HEADER_BYTES + BLOCK_RECORD_HEADER_BYTES,
                         (int)most.block_bytes);
    uint32_t room = (h.length - BLOCK_HEADER_BYTES) / BLOCK_RECORD_HEADER_BYTES;
    bool has_room =
        h.n_records <= most.n_records + 1 && (h.n_records <= room || (h.flags & BLOCK_PACKED));
    if (h.n_records == 0 || !(has_room || (h.flags & BLOCK_LOST)))
        return error_set(err, REPLOG_DATA_LOSS,
                         "invalid record count %" PRIu32 " in a block of %" PRIu32 " bytes",
                         h.n_records, h.length);
    if (h.first_seq == 0 || h.first_seq > UINT64_MAX - h.n_records)
        return error_set(err, REPLOG_DATA_LOSS, "invalid first seq %" PRIu64, h.first_seq);
    *header = h;
    return REPLOG_OK;
}

/* Returns true if a record with this op may have these lengths. */
static inline bool record_is_sound(uint8_t op, uint32_t key_bytes, uint32_t value_bytes,
                                   bool is_large) {
    if (key_bytes > REPLOG_MAX_KEY_BYTES) return false;
    if (value_bytes > REPLOG_MAX_VALUE_BYTES) {
        if (op == REPLOG_OP_PUT) return is_large && value_bytes <= REPLOG_MAX_LARGE_VALUE_BYTES;
        return (op == REPLOG_OP_CARRY || op == REPLOG_OP_LOG) && key_bytes == 0; /* have records */
    }
    if (op == REPLOG_OP_PUT) return true;
    if (op == REPLOG_OP_DELETE) return key_bytes > 0 && value_bytes == 0;
    if (op == REPLOG_OP_COMMIT) return key_bytes == 0 && value_bytes == 0;
    return is_marker_op(op) && key_bytes == 0;
}

static replog_status malformed(replog_error *err, uint32_t index, uint32_t n_records, uint8_t op,
                               uint32_t key_bytes, uint32_t value_bytes) {
    bool is_later = op > (uint8_t)level_info(level_newest())->last_op;
    return error_set(err, REPLOG_DATA_LOSS,
                     "record %" PRIu32 " of %" PRIu32 " is malformed (op %u, key %" PRIu32
                     " bytes, value %" PRIu32 " bytes)%s",
                     index + 1, n_records, (unsigned)op, key_bytes, value_bytes,
                     is_later ? ", or written by a later version of replog" : "");
}

struct block_job block_job_of(const uint8_t *bytes, size_t length, uint16_t flags) {
    const uint8_t *end = flags & BLOCK_LOG ? block_log_name(bytes, length).data : bytes + length;
    struct block_job job = {.consumer.size_bytes = end[-2], .log.size_bytes = end[-1]};
    job.log.data = end - 2 - job.log.size_bytes;
    job.consumer.data = job.log.data - job.consumer.size_bytes;
    job.seq = get_u64(job.consumer.data - 16);
    job.token = get_u64(job.consumer.data - 8);
    return job;
}

/* Returns true if a job follows the records, and passes it. */
static bool take_job(struct cursor *c, uint16_t flags) {
    size_t rest = c->size_bytes - c->offset;
    size_t after = flags & BLOCK_LOG ? (size_t)c->data[c->size_bytes - 1] + 1 : 0;
    if (rest < BLOCK_JOB_BYTES + after) return false;
    const uint8_t *end = c->data + c->size_bytes - after;
    if (rest - after != (size_t)BLOCK_JOB_BYTES + end[-2] + end[-1]) return false;
    struct block_job job = block_job_of(c->data, c->size_bytes, flags);
    c->offset += rest - after;
    return job.seq && name_is_valid(job.consumer) &&
           (job.log.size_bytes == 0 || name_is_valid(job.log));
}

/* Returns true if the rest of a block is the name of a log, or an empty one, and its length. */
static bool take_log_name(struct cursor *c) {
    size_t rest = c->size_bytes - c->offset;
    if (rest == 0 || c->data[c->size_bytes - 1] != rest - 1) return false;
    struct slice name = {cursor_bytes(c, rest), rest - 1};
    return name.size_bytes == 0 || name_is_valid(name);
}

static bool take_extras(struct cursor *c, uint8_t op, unsigned flags, uint32_t key_bytes,
                        uint32_t value_bytes) {
    struct extras e = extras_decode(c, flags);
    return !c->failed && is_user_op(op) &&
           extras_check(&e, (replog_op)op, key_bytes, value_bytes, NULL) == REPLOG_OK;
}

/* Checks and passes the n records of a block or a part. Sets *implied to their flags. */
static inline replog_status take_records(struct cursor *c, uint32_t n, bool is_large,
                                         uint16_t *implied, replog_error *err) {
    uint16_t flags = 0;
    for (uint32_t i = 0; i < n; i++) {
        const uint8_t *head = cursor_bytes(c, BLOCK_RECORD_HEADER_BYTES);
        if (!head) return malformed(err, i, n, 0, 0, 0);
        uint8_t op = head[0];
        uint32_t key_bytes = get_u24(head + 1) & KEY_MASK, value_bytes = get_u32(head + 4);
        unsigned extras = get_u24(head + 1) >> KEY_BITS;
        cursor_bytes(c, (size_t)key_bytes + value_bytes);
        if (c->failed || !record_is_sound(op, key_bytes, value_bytes, is_large) ||
            (extras && !take_extras(c, op, extras, key_bytes, value_bytes)))
            return malformed(err, i, n, op, key_bytes, value_bytes);
        if (op == REPLOG_OP_COMMIT && (i == 0 || i != n - 1))
            return error_set(err, REPLOG_DATA_LOSS,
                             "COMMIT is record %" PRIu32 " of %" PRIu32 ", expected last", i + 1,
                             n);
        flags |= flags_of(op, key_bytes);
        if (extras) flags |= flags_of_extras(extras);
    }
    *implied = flags;
    return REPLOG_OK;
}

/* Stays within a block that block_peek has accepted: a table that does not fit is empty. */
struct cursor block_table_of(const uint8_t *bytes, const struct block_header *h) {
    size_t end = h->length - 1, after = 2;
    if (h->flags & BLOCK_JOB) after += (size_t)BLOCK_JOB_BYTES + bytes[end - 2] + bytes[end - 1];
    if (after > end || get_u16(bytes + end - after) > end - after) return (struct cursor){0};
    size_t size_bytes = get_u16(bytes + end - after);
    return (struct cursor){.data = bytes + end - after - size_bytes, .size_bytes = size_bytes};
}

static bool take_part(struct cursor *c, const struct part *p, bool is_large) {
    size_t begin = c->offset;
    uint16_t flags = BLOCK_BATCH;
    if (part_enters_log(p) || part_sets_timer(p)) {
        if (take_records(c, p->n_records, is_large, &flags, NULL) != REPLOG_OK) return false;
    } else if (p->n_records != 1 || cursor_u64(c) != REPLOG_OP_COMMIT) {
        return false;
    }
    return flags == p->flags && !(flags & BLOCK_CONTROL) &&
           (p->n_records == 1 || (flags & BLOCK_BATCH)) &&
           c->offset - begin == p->records.size_bytes;
}

bool block_part_is_valid(const struct part *part) {
    struct cursor c = {.data = part->records.data, .size_bytes = part->records.size_bytes};
    return part->n_records <= MAX_RECORDS && c.size_bytes <= REPLOG_MAX_BATCH_BYTES &&
           take_part(&c, part, false);
}

bool block_is_user_record(struct slice bytes) {
    struct cursor c = {.data = bytes.data, .size_bytes = bytes.size_bytes};
    return take_records(&c, 1, true, &(uint16_t){0}, NULL) == REPLOG_OK &&
           c.offset == c.size_bytes && is_user_op(bytes.data[0]);
}

/* Does the same as take_records for all parts of a block, and passes their table. */
static replog_status take_parts(struct cursor *c, const struct block_header *h, uint16_t *implied,
                                replog_error *err) {
    struct cursor table = block_table_of(c->data, h);
    bool ok = (h->flags & BLOCK_LOG) && c->data[h->length - 1] == 0;
    const bool is_large = h->flags & BLOCK_LARGE;
    uint64_t n_records = 0;
    struct part p;
    *implied = BLOCK_PARTS;
    for (unsigned n = 0; ok && part_decode(&table, &p); n++) {
        ok = (is_large ? n == 0 && !part_has_timer(&p) : n < PART_MAX_PLAIN) &&
             name_is_valid(p.log) && take_part(c, &p, is_large);
        n_records += p.n_records;
        *implied |= p.flags | block_flags_of_row(&p);
    }
    if (!ok || table.failed || n_records != h->n_records || table.data != c->data + c->offset)
        return error_set(err, REPLOG_DATA_LOSS, "the parts of the block are malformed");
    c->offset += table.size_bytes + 2;
    return REPLOG_OK;
}

/* Does the same for a packed block, as far as that is possible without its records. */
static replog_status take_packed(struct cursor *c, const struct block_header *h, uint16_t *implied,
                                 replog_error *err) {
    const uint8_t *head = cursor_bytes(c, PACKING_HEAD_BYTES);
    const struct packing p = head ? packing_decode(head) : (struct packing){0};
    uint16_t own = (h->flags & (BLOCK_KEYED | BLOCK_EXTRAS)) | (h->n_records > 1 ? BLOCK_BATCH : 0);
    bool ok = head && head[0] == PACKING_MARK && p.flags < 2 * PACKING_PRIVATE &&
              p.plain_bytes <=
                  limits_of(h->flags & BLOCK_LARGE).batch_bytes + BLOCK_RECORD_HEADER_BYTES &&
              p.batch.size_bytes >= PACKING_LEAST_BATCH_BYTES &&
              cursor_bytes(c, p.batch.size_bytes);
    *implied = own | BLOCK_PACKED | BLOCK_LOG;
    if (ok && (h->flags & BLOCK_PARTS)) {
        struct cursor table = block_table_of(c->data, h);
        struct part part = {0};
        ok = c->data[h->length - 1] == 0 && table.data == c->data + c->offset &&
             part_decode(&table, &part) && table.offset == table.size_bytes && part.producer &&
             name_is_valid(part.log) && part.flags == own && part.n_records == h->n_records &&
             part.records.size_bytes == c->offset - BLOCK_HEADER_BYTES;
        c->offset += table.size_bytes + 2;
        *implied |= BLOCK_PARTS | block_flags_of_row(&part);
    }
    return ok ? REPLOG_OK : error_set(err, REPLOG_DATA_LOSS, "the packed block is malformed");
}

/* Checks that the records are valid, fill the block exactly, and match its flags. */
static replog_status check_records(const uint8_t *bytes, const struct block_header *h,
                                   replog_error *err) {
    struct cursor c = {.data = bytes, .size_bytes = h->length, .offset = BLOCK_HEADER_BYTES};
    uint16_t flags = 0;
    replog_status status =
        h->flags & BLOCK_PACKED ? take_packed(&c, h, &flags, err)
        : h->flags & BLOCK_PARTS
            ? take_parts(&c, h, &flags, err)
            : take_records(&c, h->n_records, h->flags & BLOCK_LARGE, &flags, err);
    if (status) return status;
    if (block_txn(h) && !h->session && !(flags & (BLOCK_PARTS | BLOCK_CONTROL))) flags |= BLOCK_TXN;
    if (!(flags & BLOCK_TTL)) flags |= h->flags & BLOCK_LARGE;
    if (flags & (BLOCK_EXTRAS | BLOCK_TXN | BLOCK_LARGE)) flags |= BLOCK_LOG;
    if (h->flags & BLOCK_JOB) {
        if ((flags & BLOCK_CONTROL) || !take_job(&c, h->flags))
            return error_set(err, REPLOG_DATA_LOSS, "the job of the block is malformed");
        flags |= BLOCK_JOB;
    }
    if (h->flags & BLOCK_LOG) {
        if (!take_log_name(&c))
            return error_set(err, REPLOG_DATA_LOSS, "the name of the block's log is malformed");
        flags |= BLOCK_LOG;
    }
    if (c.offset != c.size_bytes)
        return error_set(err, REPLOG_DATA_LOSS, "%zu bytes follow the last record of the block",
                         c.size_bytes - c.offset);
    if (flags != h->flags)
        return error_set(err, REPLOG_DATA_LOSS, "block flags are %#x, but its records imply %#x",
                         (unsigned)h->flags, (unsigned)flags);
    if (h->n_records > 1 && !(flags & (BLOCK_BATCH | BLOCK_PARTS)))
        return error_set(err, REPLOG_DATA_LOSS, "batch of %" PRIu32 " records has no COMMIT",
                         h->n_records);
    return REPLOG_OK;
}

replog_status block_check(const uint8_t *bytes, size_t available, struct block_header *header,
                          replog_error *err) {
    struct block_header h = {0};
    replog_status status = block_peek(bytes, available, &h, err);
    if (status) return status;
    if (h.length > available)
        return error_set(err, REPLOG_DATA_LOSS, "block of %" PRIu32 " bytes is cut short after %zu",
                         h.length, available);
    uint64_t hash = hash64(bytes + AT_MAGIC, h.length - AT_MAGIC);
    if (hash != h.hash)
        return error_set(err, REPLOG_DATA_LOSS,
                         "wrong hash in the block of seq %" PRIu64 ": stored %016" PRIx64 ", "
                         "computed %016" PRIx64,
                         h.first_seq, h.hash, hash);
    status = check_records(bytes, &h, err);
    if (status) return status;
    *header = h;
    return REPLOG_OK;
}

static uint16_t filler_flags(uint32_t length, bool is_named) {
    if (!is_named) return BLOCK_CONTROL | BLOCK_LOST;
    return BLOCK_LOG | BLOCK_TXN | BLOCK_LOST | (length > BLOCK_MAX_BYTES ? BLOCK_LARGE : 0);
}

void block_put_filler(struct block_header *h, struct slice log, struct buffer *out) {
    uint8_t *bytes = buffer_extend(out, h->length);
    if (!bytes) return;
    h->flags = filler_flags(h->length, log.size_bytes);
    h->session_seq = TXN_VOID;
    memset(bytes, 0, h->length);
    memcpy(bytes + h->length - 1 - log.size_bytes, log.data, log.size_bytes);
    bytes[h->length - 1] = (uint8_t)log.size_bytes;
    (void)block_seal(bytes, h);
}

replog_status block_check_stored(const uint8_t *bytes, size_t available,
                                 struct block_header *header, replog_error *err) {
    if (available < BLOCK_HEADER_BYTES || !(get_u16(bytes + AT_FLAGS) & BLOCK_LOST))
        return block_check(bytes, available, header, err);
    struct block_header h = {0};
    replog_status status = block_peek(bytes, available, &h, err);
    if (status) return status;
    if (h.length > available || hash64(bytes + AT_MAGIC, h.length - AT_MAGIC) != h.hash ||
        h.flags != filler_flags(h.length, h.flags & BLOCK_LOG) || h.session_seq != TXN_VOID ||
        bytes[h.length - 1] >= h.length - BLOCK_HEADER_BYTES ||
        ((h.flags & BLOCK_LOG) && !name_is_valid(block_log_name(bytes, h.length))))
        return error_set(err, REPLOG_DATA_LOSS, "the filler of seq %" PRIu64 " is damaged",
                         h.first_seq);
    *header = h;
    return REPLOG_OK;
}

struct extras block_extras_of(const replog_record *record) {
    unsigned flags = get_u24(record->key - BLOCK_RECORD_HEADER_BYTES + 1) >> KEY_BITS;
    struct cursor c = {.data = record->key + record->key_bytes + record->value_bytes,
                       .size_bytes = BLOCK_MAX_LARGE_BYTES};
    return extras_decode(&c, flags);
}

static inline size_t read_record(const uint8_t *head, replog_record *record) {
    uint32_t key_field = get_u24(head + 1), value_bytes = get_u32(head + 4);
    size_t key_bytes = key_field & KEY_MASK;
    const uint8_t *key = head + BLOCK_RECORD_HEADER_BYTES;
    *record = (replog_record){
        .op = (replog_op)head[0],
        .key = key,
        .key_bytes = key_bytes,
        .value = head[0] == REPLOG_OP_DELETE ? NULL : key + key_bytes,
        .value_bytes = value_bytes,
    };
    size_t size_bytes = BLOCK_RECORD_HEADER_BYTES + key_bytes + value_bytes;
    if (key_field <= KEY_MASK) return size_bytes;
    struct extras extras = block_extras_of(record);
    return size_bytes + extras_bytes(&extras);
}

size_t block_read_record(const uint8_t *head, replog_record *record) {
    return read_record(head, record);
}

bool block_next(const uint8_t *bytes, const struct block_header *header, struct block_walk *at,
                replog_record *record) {
    if (at->index >= header->n_records) return false;
    if (at->offset == 0) {
        if (header->flags & BLOCK_LOST) return false;
        CHECK(!(header->flags & BLOCK_PACKED));
        at->offset = BLOCK_HEADER_BYTES;
    }
    at->offset += read_record(bytes + at->offset, record);
    record->seq = header->first_seq + at->index++;
    record->term = header->term;
    return true;
}

size_t block_largest_value(const uint8_t *bytes, const struct block_header *header) {
    size_t value_bytes = 0;
    replog_record r;
    for (struct block_walk at = {0}; block_next(bytes, header, &at, &r);)
        value_bytes = max_u64(value_bytes, r.value_bytes);
    return value_bytes;
}
