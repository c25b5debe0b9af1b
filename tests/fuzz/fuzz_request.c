/* Tests the decoders of client requests: Append (src/wire/append.c), Read
 * (src/wire/read.c), Scan (src/wire/scan.c), and those about consumers and sessions
 * (src/wire/consumer.c). Byte 0 selects one. An accepted append must be a valid block, with the
 * same records that protobuf-c reads from the bytes. */
#include "base/json.h"
#include "fuzz.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "record/block.h"
#include "wire/append.h"
#include "wire/consumer.h"
#include "wire/read.h"
#include "wire/scan.h"
#include "wire/work.h"

static void same_records(const uint8_t *block, const struct block_header *h,
                         const Replog__V1__AppendRequest *q) {
    struct block_walk at = {0};
    replog_record r;
    for (size_t i = 0; i < q->n_records; i++) {
        const Replog__V1__WriteRecord *w = q->records[i];
        CHECK(block_next(block, h, &at, &r));
        /* If the field `op` occurs twice, replog ignores a 0 in the second, and protobuf-c does
         * not. */
        CHECK((int)r.op == (int)w->op || w->op == 0);
        CHECK(r.key_bytes == w->key.len &&
              (!w->key.len || !memcmp(r.key, w->key.data, w->key.len)));
        CHECK(r.value_bytes == w->value.len &&
              (!w->value.len || !memcmp(r.value, w->value.data, w->value.len)));
    }
    bool commit = q->batch || q->n_records > 1;
    CHECK(block_next(block, h, &at, &r) == commit && (!commit || r.op == REPLOG_OP_COMMIT));
    CHECK(h->n_records == q->n_records + commit);
}

static bool same_bytes(struct slice a, ProtobufCBinaryData b) {
    return a.size_bytes == b.len && (!b.len || memcmp(a.data, b.data, b.len) == 0);
}

static void same_conditions(const uint8_t *bytes, size_t n, const struct append_request *a,
                            const Replog__V1__AppendRequest *q) {
    static struct append_condition conditions[REPLOG_MAX_CONDITIONS];
    CHECK(a->n_conditions == q->n_conditions && a->n_conditions <= REPLOG_MAX_CONDITIONS);
    append_decode_conditions(bytes, n, conditions);
    for (uint32_t i = 0; i < a->n_conditions; i++) {
        CHECK(conditions[i].seq == q->conditions[i]->seq);
        CHECK(same_bytes(conditions[i].key, q->conditions[i]->key));
    }
}

static void append_request_bytes(const uint8_t *bytes, size_t n) {
    static struct blob *spare; /* reused by the next input, as by the next append of a stream */
    struct append_request a;
    struct append_block block;
    replog_error err;
    replog_status status = append_decode_request(bytes, n, NULL, false, spare, &a, &block, &err);
    spare = block.blob;
    CHECK(status == REPLOG_OK || (status == REPLOG_INVALID_ARGUMENT && err.text[0]));
    CHECK((status == REPLOG_OK) == (block.blob != NULL));
    if (status != REPLOG_OK) return;
    struct block_header h = {.length = (uint32_t)block.blob->size_bytes,
                             .n_records = block.n_records,
                             .flags = block.flags,
                             .first_seq = 1,
                             .term = 1},
                        checked;
    block_seal(block.blob->data, &h);
    CHECK(block_check(block.blob->data, block.blob->size_bytes, &checked, &err) == REPLOG_OK);
    CHECK((a.session == 0) == (a.sequence == 0) && a.ack <= REPLOG_ACK_ALL);
    Replog__V1__AppendRequest *q = replog__v1__append_request__unpack(NULL, n, bytes);
    if (q) {
        CHECK(q->session == a.session && q->sequence == a.sequence &&
              q->acked_below == a.acked_below);
        CHECK((int)q->ack == (int)a.ack && !!q->batch == a.batch);
        same_records(block.blob->data, &h, q);
        same_conditions(bytes, n, &a, q);
        replog__v1__append_request__free_unpacked(q, NULL);
    }
}

static bool same_text(struct slice a, const char *b) {
    return a.size_bytes == strlen(b) && (!*b || memcmp(a.data, b, a.size_bytes) == 0);
}

static void read_request_bytes(const uint8_t *bytes, size_t n) {
    struct read_request ask;
    replog_error err;
    replog_status status = read_decode_request(bytes, n, &ask, &err);
    CHECK(status == REPLOG_OK || (status == REPLOG_INVALID_ARGUMENT && err.text[0]));
    if (status != REPLOG_OK) return;
    CHECK(ask.to_seq == 0 || ask.from_seq <= ask.to_seq);
    Replog__V1__ReadRequest *q = replog__v1__read_request__unpack(NULL, n, bytes);
    if (!q) return;
    CHECK(q->from_seq == ask.from_seq && q->to_seq == ask.to_seq && !!q->follow == ask.follow);
    CHECK(!!q->markers == ask.markers && !!q->local == ask.local);
    CHECK(!!q->by_offset_case == ask.has_from_offset);
    CHECK(!ask.has_from_offset || (q->from_offset == ask.from_offset && ask.log.size_bytes));
    CHECK(q->since_us == ask.since_us && !!q->from_end == ask.from_end);
    CHECK(same_bytes(ask.key_prefix, q->key_prefix) && same_text(ask.consumer, q->consumer));
    replog__v1__read_request__free_unpacked(q, NULL);
}

static void scan_request_bytes(const uint8_t *bytes, size_t n) {
    struct scan_request ask;
    replog_error err;
    replog_status status = scan_decode_request(bytes, n, &ask, &err);
    CHECK(status == REPLOG_OK || (status == REPLOG_INVALID_ARGUMENT && err.text[0]));
    if (status != REPLOG_OK) return;
    CHECK(ask.to_key.size_bytes == 0 || slice_compare(ask.from_key, ask.to_key) <= 0);
    Replog__V1__ScanRequest *q = replog__v1__scan_request__unpack(NULL, n, bytes);
    if (!q) return;
    CHECK(same_bytes(ask.prefix, q->prefix) && same_bytes(ask.from_key, q->from_key));
    CHECK(same_bytes(ask.to_key, q->to_key) && !!q->stale == ask.stale);
    replog__v1__scan_request__free_unpacked(q, NULL);
}

static void work_request_bytes(const uint8_t *bytes, size_t n) {
    static struct work_lease leases[WORK_MAX_LEASES];
    struct work_ask ask;
    if (work_decode_request(bytes, n, &ask, NULL, NULL) != REPLOG_OK) return;
    CHECK(work_decode_request(bytes, n, &ask, leases, NULL) == REPLOG_OK);
    CHECK(!ask.worker[0] || name_is_valid(slice_of_text(ask.worker)));
    for (const struct work_lease *l = leases; l < leases + ask.n_leases; l++) {
        size_t size = l->reason.size_bytes;
        CHECK(l->delay_ms <= (l->use == LEASE_RELEASE ? REPLOG_MAX_JOB_DELAY_MS : 0));
        CHECK(l->use == LEASE_RELEASE || !(size || l->is_interrupted || l->no_retry));
        CHECK(!l->no_retry || !(l->delay_ms || l->is_interrupted));
        CHECK(size <= REPLOG_MAX_REASON_BYTES);
        CHECK(!size || (json_is_utf8(l->reason.data, size) && !memchr(l->reason.data, 0, size)));
        ask.reason_bytes -= size;
    }
    CHECK(ask.reason_bytes == 0);
}

static void jobs_request_bytes(const uint8_t *bytes, size_t n) {
    struct jobs_ask ask;
    CHECK(!jobs_decode_request(bytes, n, &ask) || name_is_valid(slice_of_text(ask.consumer)));
}

/* ---- Consumers and sessions */

/* Checks that the record can be written to the log and read again. */
static void same_record(const struct consumer_record *record) {
    struct buffer value = {0};
    struct consumer_record again;
    const struct consumer *a = &record->consumer, *b = &again.consumer;
    consumer_record_encode(record, &value);
    CHECK(!consumer_record_decode((struct slice){value.data, value.size_bytes}, &again, NULL));
    CHECK(again.change == record->change && strcmp(a->name, b->name) == 0);
    CHECK(a->next_seq == b->next_seq && a->hold_limit_bytes == b->hold_limit_bytes);
    CHECK(consumer_flags(a) == consumer_flags(b) && consumer_limits(a) == consumer_limits(b));
    buffer_free(&value);
}

static void settings_bytes(enum consumer_change change, const uint8_t *bytes, size_t n) {
    struct consumer_record record;
    replog_error err;
    if (consumer_decode_settings(change, (struct slice){bytes, n}, &record, &err)) return;
    const struct consumer *c = &record.consumer;
    CHECK(c->lease_ms <= REPLOG_MAX_LEASE_MS && c->attempts <= REPLOG_MAX_ATTEMPTS);
    CHECK(c->policy.time_limit_ms <= REPLOG_MAX_TIME_LIMIT_MS);
    for (unsigned i = 0; i < c->policy.n_backoff; i++)
        CHECK(c->policy.backoff_ms[i] <= REPLOG_MAX_BACKOFF_MS);
    same_record(&record);
}

/* Returns true if the field occurs once. protobuf-c merges several messages in its own way. */
static bool occurs_once(const uint8_t *bytes, size_t n, uint32_t number) {
    struct pb_reader r = pb_read(bytes, n);
    struct pb_field f;
    unsigned found = 0;
    while (pb_next(&r, &f)) found += f.number == number;
    return found == 1;
}

static void create_consumer_bytes(const uint8_t *bytes, size_t n) {
    struct consumer_record record;
    if (!create_consumer_decode_request(bytes, n, &record)) return;
    const struct consumer *c = &record.consumer;
    if (create_consumer_check(c, NULL) != REPLOG_OK) return;
    same_record(&record);
    if (!occurs_once(bytes, n, PB_CREATE_CONSUMER_REQUEST_CONSUMER)) return;
    Replog__V1__CreateConsumerRequest *q =
        replog__v1__create_consumer_request__unpack(NULL, n, bytes);
    if (!q) return;
    CHECK(strcmp(q->consumer->name, c->name) == 0 && q->consumer->next_seq == c->next_seq);
    CHECK(q->consumer->hold_limit_bytes == c->hold_limit_bytes);
    CHECK((q->consumer->hold || q->consumer->shared) == c->holds);
    replog__v1__create_consumer_request__free_unpacked(q, NULL);
}

static void commit_position_bytes(const uint8_t *bytes, size_t n) {
    struct consumer_record record;
    struct position_origin origin;
    if (!commit_position_decode_request(bytes, n, &record, &origin)) return;
    CHECK(record.consumer.next_seq > 0);
    same_record(&record);
    Replog__V1__CommitPositionRequest *q =
        replog__v1__commit_position_request__unpack(NULL, n, bytes);
    if (!q) return;
    CHECK(strcmp(q->name, record.consumer.name) == 0 && q->next_seq == record.consumer.next_seq);
    CHECK(record.change == (q->seek ? CONSUMER_SEEK : CONSUMER_MOVE));
    CHECK(origin.cluster_id == q->cluster_id && origin.as_of_seq == q->consumer_as_of_seq);
    replog__v1__commit_position_request__free_unpacked(q, NULL);
}

static void delete_consumer_bytes(const uint8_t *bytes, size_t n) {
    struct consumer_record record;
    if (!delete_consumer_decode_request(bytes, n, &record)) return;
    same_record(&record);
    Replog__V1__DeleteConsumerRequest *q =
        replog__v1__delete_consumer_request__unpack(NULL, n, bytes);
    if (!q) return;
    CHECK(strcmp(q->name, record.consumer.name) == 0);
    replog__v1__delete_consumer_request__free_unpacked(q, NULL);
}

static void open_session_bytes(const uint8_t *bytes, size_t n) {
    struct slice name;
    if (!open_session_decode_request(bytes, n, &name)) return;
    CHECK(name.size_bytes == 0 || name_is_valid(name));
    Replog__V1__OpenSessionRequest *q = replog__v1__open_session_request__unpack(NULL, n, bytes);
    if (!q) return;
    CHECK(same_text(name, q->name));
    replog__v1__open_session_request__free_unpacked(q, NULL);
}

static void close_session_bytes(const uint8_t *bytes, size_t n) {
    struct close_session_request ask;
    if (!close_session_decode_request(bytes, n, &ask)) return;
    CHECK((ask.session == 0) == name_is_valid(ask.name));
    Replog__V1__CloseSessionRequest *q = replog__v1__close_session_request__unpack(NULL, n, bytes);
    if (!q) return;
    CHECK(q->session == ask.session && same_text(ask.name, q->name));
    replog__v1__close_session_request__free_unpacked(q, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    static void (*const decode[])(const uint8_t *bytes, size_t n) = {
        append_request_bytes,  read_request_bytes,    scan_request_bytes, create_consumer_bytes,
        commit_position_bytes, delete_consumer_bytes, open_session_bytes, close_session_bytes};
    struct fuzz f = {data, size_bytes};
    uint8_t kind = fuzz_u8(&f) % (sizeof decode / sizeof decode[0]);
    uint8_t *bytes = fuzz_exact(f.data, f.left);
    decode[kind](bytes, f.left);
    work_request_bytes(bytes, f.left);
    jobs_request_bytes(bytes, f.left);
    settings_bytes(CONSUMER_CREATE, bytes, f.left);
    settings_bytes(CONSUMER_SET, bytes, f.left);
    free(bytes);
    return 0;
}
