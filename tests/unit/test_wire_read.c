/* Tests ReadRequest and ReadReply: compatibility with protobuf-c in both directions, hostile
 * bytes. */
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "record/config.h"
#include "record/control_record.h"
#include "wire/read.h"
#include "wire_reference.h"

static replog_error err;

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

static struct blob *make_batch(struct block_header *header) {
    struct block_builder builder;
    uint32_t n;
    uint16_t flags;
    block_begin(&builder);
    assert_int_equal(block_add(&builder, REPLOG_OP_PUT, text("k"), text("v"), &err), REPLOG_OK);
    assert_int_equal(block_add(&builder, REPLOG_OP_DELETE, text("gone"), text(""), &err),
                     REPLOG_OK);
    assert_int_equal(block_add(&builder, REPLOG_OP_PUT, text(""), text("entry"), &err), REPLOG_OK);
    block_add_control(&builder, REPLOG_OP_COMMIT, (struct slice){0});
    struct blob *blob = block_finish(&builder, &n, &flags);
    assert_non_null(blob);
    *header = (struct block_header){.length = (uint32_t)blob->size_bytes,
                                    .n_records = n,
                                    .flags = flags,
                                    .first_seq = 300,
                                    .term = 4};
    block_seal(blob->data, header);
    return blob;
}

static Replog__V1__ReadReply *reply_of(const uint8_t *block, const struct block_header *header,
                                       bool markers, uint64_t from, uint64_t to, size_t expected) {
    struct buffer out = {0};
    struct read_request ask = {.markers = markers};
    assert_int_equal(read_encode_block(&out, block, header, 0, &ask, from, to), expected);
    read_encode_position(&out, 1000, 2000, 3000);
    Replog__V1__ReadReply *r = reference_unpack(&replog__v1__read_reply__descriptor, &out);
    assert_true(r->commit_seq == 1000 && r->next_seq == 2000);
    assert_int_equal(r->n_records, expected);
    buffer_free(&out);
    return r;
}

static void the_records_of_a_batch_are_encoded(void **state) {
    (void)state;
    struct block_header header;
    struct blob *blob = make_batch(&header);
    Replog__V1__ReadReply *r = reply_of(blob->data, &header, true, 0, UINT64_MAX, 4);
    assert_int_equal(r->records[0]->seq, 300);
    assert_int_equal(r->records[0]->term, 4);
    assert_int_equal(r->records[0]->key.len, 1);
    assert_memory_equal(r->records[0]->value.data, "v", 1);
    assert_int_equal(r->records[1]->op, REPLOG__V1__OP__DELETE);
    assert_int_equal(r->records[1]->value.len, 0);
    assert_int_equal(r->records[2]->key.len, 0);
    assert_int_equal(r->records[3]->op, REPLOG__V1__OP__COMMIT);
    replog__v1__read_reply__free_unpacked(r, NULL);
    /* without the COMMIT, and from seq 301 on */
    r = reply_of(blob->data, &header, false, 301, UINT64_MAX, 2);
    assert_int_equal(r->records[0]->seq, 301);
    replog__v1__read_reply__free_unpacked(r, NULL);
    r = reply_of(blob->data, &header, true, 0, 300, 1);
    replog__v1__read_reply__free_unpacked(r, NULL);
    blob_unref(blob);
}

/* Without the COMMIT and with a key prefix, another record is the last one of the batch. */
static void the_last_record_of_a_batch_is_marked(void **state) {
    (void)state;
    struct block_header header;
    struct blob *blob = make_batch(&header);
    header.timestamp_us = 123456789;
    static const struct {
        bool markers;
        const char *prefix;
        uint64_t to_seq, n, last;
    } cases[] = {{true, "", UINT64_MAX, 4, 1},
                 {false, "", UINT64_MAX, 3, 1},
                 {false, "", 300, 1, 0},
                 {false, "k", UINT64_MAX, 1, 1},
                 {false, "kk", UINT64_MAX, 0, 0}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buffer out = {0};
        struct read_request ask = {
            .markers = cases[i].markers,
            .key_prefix = {(const uint8_t *)cases[i].prefix, strlen(cases[i].prefix)}};
        size_t n = read_encode_block(&out, blob->data, &header, 0, &ask, 0, cases[i].to_seq);
        assert_int_equal(n, cases[i].n);
        Replog__V1__ReadReply *r = reference_unpack(&replog__v1__read_reply__descriptor, &out);
        assert_int_equal(r->n_records, n);
        for (size_t k = 0; k < n; k++) {
            assert_int_equal(r->records[k]->time_us, 123456789);
            assert_int_equal(r->records[k]->ends_batch, k + 1 == n && cases[i].last);
        }
        replog__v1__read_reply__free_unpacked(r, NULL);
        buffer_free(&out);
    }
    blob_unref(blob);
}

static struct blob *make_control(replog_op op, struct slice value, struct block_header *header) {
    struct block_builder builder;
    uint32_t n;
    uint16_t flags;
    block_begin(&builder);
    block_add_control(&builder, op, value);
    struct blob *blob = block_finish(&builder, &n, &flags);
    assert_non_null(blob);
    *header = (struct block_header){.length = (uint32_t)blob->size_bytes,
                                    .n_records = n,
                                    .flags = flags,
                                    .first_seq = 9,
                                    .term = 1};
    block_seal(blob->data, header);
    return blob;
}

static void control_records_have_fields_of_their_own(void **state) {
    (void)state;
    struct block_header header;
    uint8_t bytes[16];
    checkpoint_encode(&(struct checkpoint_record){77, 66}, bytes);
    struct blob *blob = make_control(REPLOG_OP_CHECKPOINT, (struct slice){bytes, 16}, &header);
    Replog__V1__ReadReply *r = reply_of(blob->data, &header, true, 0, UINT64_MAX, 1);
    assert_int_equal(r->records[0]->safe_seq, 77);
    assert_int_equal(r->records[0]->drop_upto, 66);
    replog__v1__read_reply__free_unpacked(r, NULL);
    blob_unref(blob);

    struct buffer config_bytes = {0};
    struct config config = {.n_members = 2,
                            .members = {{.id = 1, .incarnation = 5, .address = "a:1"},
                                        {.id = 2, .role = MEMBER_LEARNER, .address = "b:2"}}};
    config_encode(&config, &config_bytes);
    blob = make_control(REPLOG_OP_CONFIG,
                        (struct slice){config_bytes.data, config_bytes.size_bytes}, &header);
    r = reply_of(blob->data, &header, true, 0, UINT64_MAX, 1);
    assert_int_equal(r->records[0]->n_members, 2);
    assert_string_equal(r->records[0]->members[0]->address, "a:1");
    assert_true(r->records[0]->members[1]->learner);
    replog__v1__read_reply__free_unpacked(r, NULL);
    blob_unref(blob);
    buffer_free(&config_bytes);

    blob = make_control(REPLOG_OP_SESSION, (struct slice){0}, &header);
    r = reply_of(blob->data, &header, true, 0, UINT64_MAX, 1);
    assert_int_equal(r->records[0]->session, 9);
    replog__v1__read_reply__free_unpacked(r, NULL);
    blob_unref(blob);
}

/* Encodes a control record with this value, and checks the reply with protobuf-c. Returns the
 * decoded record, which points into *out. */
static struct read_record control_record(replog_op op, struct buffer *value, struct buffer *out) {
    struct block_header header;
    struct blob *blob = make_control(op, (struct slice){value->data, value->size_bytes}, &header);
    struct read_request all = {.markers = true};
    struct read_record r;
    buffer_clear(out);
    assert_int_equal(read_encode_block(out, blob->data, &header, 0, &all, 0, UINT64_MAX), 1);
    /* not reference_unpack: the fields are in another order */
    Replog__V1__ReadReply *p = replog__v1__read_reply__unpack(NULL, out->size_bytes, out->data);
    assert_non_null(p);
    assert_int_equal(p->records[0]->op, op);
    replog__v1__read_reply__free_unpacked(p, NULL);
    struct read_reply at = {.at = pb_read(out->data, out->size_bytes)};
    assert_true(read_decode_record(&at, &r) && r.entry.op == op && r.entry.seq == 9);
    buffer_clear(value);
    blob_unref(blob);
    return r;
}

static void sessions_with_a_name_are_read(void **state) {
    (void)state;
    struct buffer value = {0}, out = {0};
    session_record_encode(&(struct session_record){.change = SESSION_OPENS, .name = text("pay")},
                          &value);
    replog_entry e = control_record(REPLOG_OP_SESSION, &value, &out).entry;
    assert_true(e.session == 9 && e.session_name_bytes == 3);
    assert_memory_equal(e.session_name, "pay", 3);
    session_record_encode(&(struct session_record){.change = SESSION_CLOSES, .session = 5}, &value);
    e = control_record(REPLOG_OP_SESSION, &value, &out).entry;
    assert_true(e.session == 5 && e.session_name_bytes == 0);
    buffer_free(&value);
    buffer_free(&out);
}

static void changes_of_consumers_are_read(void **state) {
    (void)state;
    struct buffer value = {0}, out = {0};
    struct consumer_record record = {.consumer = {.name = "audit", .next_seq = 7, .holds = true}};
    for (int change = CONSUMER_CREATE; change <= CONSUMER_GIVE_UP; change++) {
        record.change = (enum consumer_change)change;
        consumer_record_encode(&record, &value);
        struct read_record r = control_record(REPLOG_OP_CONSUMER, &value, &out);
        assert_non_null(r.entry.consumer);
        assert_string_equal(r.consumer.name, "audit");
        assert_true(r.consumer.next_seq == 7 && r.consumer.hold);
        assert_int_equal(r.consumer.deleted, change == CONSUMER_DELETE);
        assert_int_equal(r.consumer.lost, change == CONSUMER_GIVE_UP);
    }
    buffer_free(&value);
    buffer_free(&out);
}

static void rejections_are_read(void **state) {
    (void)state;
    struct buffer value = {0}, out = {0};
    rejected_record_encode(&(struct rejected_record){1, 300, 7}, &value);
    assert_int_equal(control_record(REPLOG_OP_REJECTED, &value, &out).entry.actual_seq, 300);
    buffer_free(&value);
    buffer_free(&out);
}

/* ---- Decoding messages of protobuf-c */

static struct read_reply reading(const struct buffer *b) {
    return (struct read_reply){.at = pb_read(b->data, b->size_bytes)};
}

static void records_of_protobuf_c_are_read(void **state) {
    (void)state;
    Replog__V1__Record put = REPLOG__V1__RECORD__INIT, deleted = REPLOG__V1__RECORD__INIT,
                       checkpoint = REPLOG__V1__RECORD__INIT;
    Replog__V1__Record *records[] = {&put, &deleted, &checkpoint};
    Replog__V1__ReadReply reply = REPLOG__V1__READ_REPLY__INIT;
    put.seq = 7;
    put.term = 300;
    put.op = REPLOG__V1__OP__PUT;
    put.key = (ProtobufCBinaryData){1, (uint8_t *)"k"};
    put.value = (ProtobufCBinaryData){5, (uint8_t *)"value"};
    deleted.seq = 8;
    deleted.op = REPLOG__V1__OP__DELETE;
    deleted.value = put.value; /* a deletion has no value: it is ignored */
    checkpoint.seq = 9;
    checkpoint.op = REPLOG__V1__OP__CHECKPOINT;
    checkpoint.safe_seq = 5;
    checkpoint.drop_upto = 4;
    checkpoint.session = 3;
    reply.n_records = 3;
    reply.records = records;
    reply.commit_seq = 90;
    reply.next_seq = 10;
    struct buffer b = reference_pack(&reply);
    struct read_reply at = reading(&b);
    struct read_record r;
    assert_true(read_decode_record(&at, &r));
    assert_true(r.entry.seq == 7 && r.entry.term == 300 && r.entry.op == REPLOG_OP_PUT);
    assert_true(r.entry.key_bytes == 1 && r.entry.value_bytes == 5 && !r.entry.members);
    assert_memory_equal(r.entry.key, "k", 1);
    assert_memory_equal(r.entry.value, "value", 5);
    assert_true(read_decode_record(&at, &r));
    assert_true(r.entry.op == REPLOG_OP_DELETE && !r.entry.value && r.entry.value_bytes == 0);
    assert_true(r.entry.key && r.entry.key_bytes == 0);
    assert_true(read_decode_record(&at, &r));
    assert_true(r.entry.safe_seq == 5 && r.entry.drop_upto == 4 && r.entry.session == 3);
    assert_false(read_decode_record(&at, &r));
    assert_true(!at.at.failed && at.commit_seq == 90 && at.next_seq == 10);
    buffer_free(&b);
}

static void members_of_protobuf_c_are_read(void **state) {
    (void)state;
    Replog__V1__Member one = REPLOG__V1__MEMBER__INIT, two = REPLOG__V1__MEMBER__INIT;
    Replog__V1__Member *members[] = {&one, &two};
    Replog__V1__Record config = REPLOG__V1__RECORD__INIT, *records[] = {&config};
    Replog__V1__ReadReply reply = REPLOG__V1__READ_REPLY__INIT;
    one.id = 1;
    one.incarnation = UINT64_MAX;
    one.address = (char *)"a:1";
    two.id = 2;
    two.learner = 1;
    config.seq = 5;
    config.op = REPLOG__V1__OP__CONFIG;
    config.n_members = 2;
    config.members = members;
    reply.n_records = 1;
    reply.records = records;
    struct buffer b = reference_pack(&reply);
    struct read_reply at = reading(&b);
    struct read_record r;
    struct read_member m;
    assert_true(read_decode_record(&at, &r) && r.entry.op == REPLOG_OP_CONFIG);
    assert_true(read_decode_member(&r, &m));
    assert_true(m.id == 1 && m.incarnation == UINT64_MAX && !m.learner);
    assert_int_equal(m.address.size_bytes, 3);
    assert_memory_equal(m.address.data, "a:1", 3);
    assert_true(read_decode_member(&r, &m));
    assert_true(m.id == 2 && m.learner && m.address.size_bytes == 0);
    assert_false(read_decode_member(&r, &m));
    buffer_free(&b);
}

static void malformed_replies_are_refused(void **state) {
    (void)state;
    const struct {
        const char *bytes;
        size_t size_bytes;
    } cases[] = {
        {"\x0a\x02\x10\x01", 4},         /* a record without a seq */
        {"\x0a\x02\x08", 3},             /* a record that is cut off */
        {"\x0a\x03\x0a\x01x", 5},        /* its seq as bytes */
        {"\x0a\x04\x08\x01\x20\x01", 6}, /* its key as a number */
        {"\x08\x01", 2},                 /* records as a number */
        {"\x1a\x01x", 3},                /* next_seq as bytes */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct read_reply at = {.at = pb_read(cases[i].bytes, cases[i].size_bytes)};
        struct read_record r;
        if (read_decode_record(&at, &r) || !at.at.failed) fail_msg("case %zu", i);
    }
}

static void malformed_members_are_refused(void **state) {
    (void)state;
    /* what follows a valid member: an id as bytes, a member that is cut off, a number */
    static const char *const cases[] = {"\x42\x03\x0a\x01x", "\x42\x01\x08", "\x40\x01"};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buffer b = {0};
        size_t record = pb_begin(&b, PB_READ_REPLY_RECORDS);
        pb_put_varint(&b, PB_RECORD_SEQ, 5);
        pb_put_varint(&b, PB_RECORD_OP, REPLOG_OP_CONFIG);
        pb_put_bytes(&b, PB_RECORD_MEMBERS, "\x08\x01", 2);
        buffer_append(&b, cases[i], strlen(cases[i]));
        pb_end(&b, record);
        struct read_reply at = reading(&b);
        struct read_record r;
        struct read_member m;
        assert_true(read_decode_record(&at, &r));
        assert_true(read_decode_member(&r, &m) && m.id == 1 && !r.members.failed);
        if (read_decode_member(&r, &m) || !r.members.failed) fail_msg("case %zu", i);
        assert_false(read_decode_member(&r, &m));
        buffer_free(&b);
    }
}

static void decode_reply(const uint8_t *bytes, size_t size_bytes) {
    struct read_reply at = {.at = pb_read(bytes, size_bytes)};
    struct read_record r;
    struct read_member m;
    size_t payload_bytes = 0;
    while (read_decode_record(&at, &r)) {
        assert_true(r.entry.seq > 0);
        payload_bytes += r.entry.key_bytes + r.entry.value_bytes;
        while (read_decode_member(&r, &m)) payload_bytes += m.address.size_bytes;
    }
    assert_true(payload_bytes <= size_bytes);
}

static void damaged_replies_are_safe(void **state) {
    (void)state;
    struct block_header header;
    struct blob *blob = make_batch(&header);
    struct buffer b = {0};
    struct read_request all = {.markers = true};
    assert_int_equal(read_encode_block(&b, blob->data, &header, 0, &all, 0, UINT64_MAX), 4);
    size_t config = pb_begin(&b, 1);
    pb_put_varint(&b, 1, 8);
    pb_put_varint(&b, 3, REPLOG_OP_CONFIG);
    pb_put_bytes(&b, 8,
                 "\x08\x01\x1a\x03"
                 "a:1",
                 7);
    pb_end(&b, config);
    decode_damaged(&b, decode_reply);
    buffer_free(&b);
    blob_unref(blob);
}

/* ---- Requests */

static void requests_make_the_round_trip(void **state) {
    (void)state;
    for (unsigned i = 0; i < 8; i++) {
        struct read_request got, ask = {.to_seq = i ? UINT64_MAX : 0,
                                        .from_seq = i,
                                        .follow = i & 1,
                                        .markers = i & 2,
                                        .local = i & 4};
        struct buffer b = {0};
        read_encode_request(&b, &ask);
        Replog__V1__ReadRequest *p = reference_unpack(&replog__v1__read_request__descriptor, &b);
        assert_true(p->from_seq == ask.from_seq && p->to_seq == ask.to_seq);
        assert_true(p->follow == ask.follow && p->markers == ask.markers && p->local == ask.local);
        replog__v1__read_request__free_unpacked(p, NULL);
        assert_int_equal(read_decode_request(b.data, b.size_bytes, &got, &err), REPLOG_OK);
        assert_true(got.from_seq == ask.from_seq && got.to_seq == ask.to_seq);
        assert_true(got.follow == ask.follow && got.markers == ask.markers);
        assert_true(got.local == ask.local);
        buffer_free(&b);
    }
}

static void filters_make_the_round_trip(void **state) {
    (void)state;
    const struct read_request cases[] = {
        {.consumer = text("audit"), .key_prefix = text("k:"), .cluster_id = UINT64_MAX},
        {.since_us = UINT64_MAX, .key_prefix = text("k:"), .follow = true},
        {.from_end = true, .follow = true}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct read_request *ask = &cases[i];
        struct read_request got;
        struct buffer b = {0};
        read_encode_request(&b, ask);
        Replog__V1__ReadRequest *p = reference_unpack(&replog__v1__read_request__descriptor, &b);
        assert_true(p->since_us == ask->since_us && p->from_end == ask->from_end);
        assert_true(p->cluster_id == ask->cluster_id);
        assert_int_equal(strlen(p->consumer), ask->consumer.size_bytes);
        assert_int_equal(p->key_prefix.len, ask->key_prefix.size_bytes);
        replog__v1__read_request__free_unpacked(p, NULL);
        assert_int_equal(read_decode_request(b.data, b.size_bytes, &got, &err), REPLOG_OK);
        assert_true(got.since_us == ask->since_us && got.from_end == ask->from_end);
        assert_true(got.cluster_id == ask->cluster_id && got.follow == ask->follow);
        assert_int_equal(slice_compare(got.consumer, ask->consumer), 0);
        assert_int_equal(slice_compare(got.key_prefix, ask->key_prefix), 0);
        buffer_free(&b);
    }
}

static void assert_refused(struct read_request ask, const char *words) {
    struct read_request got;
    struct buffer b = {0};
    read_encode_request(&b, &ask);
    assert_int_equal(read_decode_request(b.data, b.size_bytes, &got, &err),
                     REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, words));
    buffer_free(&b);
}

static void a_read_has_one_beginning(void **state) {
    (void)state;
    static uint8_t bytes[REPLOG_MAX_KEY_BYTES + 1];
    assert_refused((struct read_request){.from_seq = 1, .since_us = 1}, "only one of");
    assert_refused((struct read_request){.from_seq = 1, .from_end = true}, "only one of");
    assert_refused((struct read_request){.since_us = 1, .consumer = text("a")}, "only one of");
    assert_refused((struct read_request){.consumer = text("a b")}, "a name has 1 to 128");
    assert_refused((struct read_request){.key_prefix = {bytes, sizeof bytes}}, "65537 bytes");
}

static void read_requests_are_checked(void **state) {
    (void)state;
    struct read_request ask;
    assert_int_equal(read_decode_request((const uint8_t *)"\x08\x05\x10\x04", 4, &ask, &err),
                     REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, "from_seq 5 lies above to_seq 4"));
    assert_int_equal(
        read_decode_request((const uint8_t *)"\x08\x05\x18\x01\x20\x01", 6, &ask, &err), REPLOG_OK);
    assert_true(ask.follow && ask.markers && !ask.local && ask.from_seq == 5);
    assert_int_equal(read_decode_request((const uint8_t *)"\x0a\x01x", 3, &ask, &err),
                     REPLOG_INVALID_ARGUMENT);
    assert_int_equal(read_decode_request((const uint8_t *)"\x08", 1, &ask, &err),
                     REPLOG_INVALID_ARGUMENT);
}

static void decode_request(const uint8_t *bytes, size_t size_bytes) {
    struct read_request ask;
    (void)read_decode_request(bytes, size_bytes, &ask, &err);
}

static void damaged_requests_are_safe(void **state) {
    (void)state;
    struct buffer b = {0};
    read_encode_request(
        &b,
        &(struct read_request){
            .from_seq = 5, .to_seq = 1ull << 40, .follow = true, .markers = true, .local = true});
    decode_damaged(&b, decode_request);
    buffer_free(&b);
}

enum { PORTION_RECORDS = 40 };

/* Checks the portions of records that end at the offsets `ends`, with the seqs from `seq` on. */
static void check_portions(const struct buffer *all, const size_t *ends, const bool *ends_batch,
                           uint64_t seq, size_t reply_bytes) {
    for (size_t first = 0, at = 0; first < PORTION_RECORDS;) {
        size_t fits = first, last;
        while (fits + 1 < PORTION_RECORDS &&
               ends[fits + 1] - at + READ_POSITION_BYTES <= reply_bytes)
            fits++;
        for (last = fits; last > first && !ends_batch[last];) last--;
        if (!ends_batch[last] || fits + 1 == PORTION_RECORDS) last = fits;
        struct read_portion portion =
            read_first_portion((struct slice){all->data + at, all->size_bytes - at}, reply_bytes);
        assert_int_equal(portion.size_bytes, ends[last] - at);
        first = last + 1;
        at = ends[last];
        assert_int_equal(portion.next_seq, first < PORTION_RECORDS ? seq + first : 0);
    }
}

static void a_portion_has_the_whole_batches_that_fit(void **state) {
    (void)state;
    static const uint8_t value[300];
    struct buffer all = {0};
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        uint64_t rng = seed, seq = UINT64_C(1) << rng_between(&rng, 0, 63);
        size_t ends[PORTION_RECORDS];
        bool ends_batch[PORTION_RECORDS];
        read_encode_start(&all, seed % 2, seed % 3, 0);
        for (size_t i = 0; i < PORTION_RECORDS; i++) {
            replog_record r = {.seq = seq + i, .term = seq, .op = REPLOG_OP_PUT, .value = value};
            r.value_bytes = (uint32_t)rng_between(&rng, 0, sizeof value);
            ends_batch[i] = rng_between(&rng, 0, seed % 20) == 0;
            read_encode_record(&all, &r, NULL, seed, ends_batch[i]);
            ends[i] = all.size_bytes;
        }
        check_portions(&all, ends, ends_batch, seq, rng_between(&rng, 1, 3000));
        buffer_clear(&all);
    }
    read_encode_start(&all, 0, 0, UINT64_MAX);
    read_encode_position(&all, UINT64_MAX, UINT64_MAX, UINT64_MAX);
    read_encode_has_extras(&all);
    assert_int_equal(all.size_bytes, READ_POSITION_BYTES);
    buffer_free(&all);
}

static void only_the_data_of_a_named_log_has_offsets(void **state) {
    (void)state;
    struct block_header header;
    struct blob *blob = make_batch(&header);
    for (int is_named = 0; is_named < 2; is_named++, header.flags |= BLOCK_LOG) {
        Replog__V1__ReadReply *r = reply_of(blob->data, &header, true, 301, UINT64_MAX, 3);
        for (int i = 0; i < 3; i++) {
            assert_int_equal(r->records[i]->place_case != 0, is_named && i < 2);
            if (r->records[i]->place_case) assert_int_equal(r->records[i]->offset, i + 1);
        }
        replog__v1__read_reply__free_unpacked(r, NULL);
    }
    blob_unref(blob);
}

static void check_more(const struct read_more *more) {
    const struct extras *e = &more->extras;
    struct buffer b = {0}, headers = {0};
    struct read_record got;
    struct read_details *d = &got.details;
    read_encode_record(&b, &(replog_record){.seq = 1, .op = REPLOG_OP_PUT}, more, 7, true);
    read_encode_has_extras(&b);
    struct read_reply reply = {.at = pb_read(b.data, b.size_bytes)};
    assert_true(read_decode_record(&reply, &got) && d->has_offset && d->offset == more->offset);
    assert_true(d->flags == e->flags && d->time_ms == e->time_ms && d->ttl_ms == e->ttl_ms);
    for (struct record_header h; read_next_header(&d->headers, &h);)
        assert_int_equal(extras_add_header(&headers, 0, &h, &err), REPLOG_OK);
    assert_false(slice_compare((struct slice){headers.data, headers.size_bytes}, e->headers));
    Replog__V1__ReadReply *r = reference_unpack(&replog__v1__read_reply__descriptor, &b);
    assert_true(r->extras && r->records[0]->n_headers == d->n_headers);
    assert_true(!r->records[0]->event_time_case || r->records[0]->event_time_ms == e->time_ms);
    assert_true(!read_decode_record(&reply, &got) && !reply.at.failed && reply.has_extras);
    replog__v1__read_reply__free_unpacked(r, NULL);
    buffer_free(&headers);
    buffer_free(&b);
}

static void all_combinations_of_extras_make_the_round_trip(void **state) {
    (void)state;
    static const uint8_t value[200];
    static const int64_t numbers[] = {0, 128, -1, INT64_MIN};
    const struct record_header sent[] = {
        {text("a"), {value, sizeof value}, false}, {.is_null = false}, {.is_null = true}};
    struct buffer headers = {0};
    for (size_t i = 0; i < 3; i++) assert_false(extras_add_header(&headers, i, &sent[i], &err));
    for (unsigned i = 0; i < 4 * 2 * EXTRA_NULL_VALUE; i++) {
        struct extras e = {.flags = i / 4};
        if (e.flags & EXTRA_TIME) e.time_ms = numbers[i % 4];
        if (e.flags & EXTRA_TTL) e.ttl_ms = REPLOG_MAX_DELAY_MS;
        if (e.flags & EXTRA_HEADERS) e.headers = (struct slice){headers.data, headers.size_bytes};
        check_more(&(struct read_more){min_u64((uint64_t)numbers[i % 4], UINT64_MAX - 1), e});
    }
    buffer_free(&headers);
}

static void an_offset_needs_a_named_log_and_no_other_beginning(void **state) {
    (void)state;
    struct read_request got, asks[] = {{.log = text("a")},
                                       {.log = text("")},
                                       {.log = text("a"), .from_seq = 1},
                                       {.log = text("a"), .consumer = text("c")}};
    for (size_t i = 0; i < 4; i++) {
        struct buffer b = {0};
        asks[i].has_from_offset = true;
        read_encode_request(&b, &asks[i]);
        assert_int_equal(read_decode_request(b.data, b.size_bytes, &got, &err),
                         i ? REPLOG_INVALID_ARGUMENT : REPLOG_OK);
        assert_true(got.has_from_offset && got.from_offset == 0);
        buffer_free(&b);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_records_of_a_batch_are_encoded),
        cmocka_unit_test(the_last_record_of_a_batch_is_marked),
        cmocka_unit_test(a_portion_has_the_whole_batches_that_fit),
        cmocka_unit_test(control_records_have_fields_of_their_own),
        cmocka_unit_test(sessions_with_a_name_are_read),
        cmocka_unit_test(changes_of_consumers_are_read),
        cmocka_unit_test(rejections_are_read),
        cmocka_unit_test(records_of_protobuf_c_are_read),
        cmocka_unit_test(members_of_protobuf_c_are_read),
        cmocka_unit_test(malformed_replies_are_refused),
        cmocka_unit_test(malformed_members_are_refused),
        cmocka_unit_test(damaged_replies_are_safe),
        cmocka_unit_test(requests_make_the_round_trip),
        cmocka_unit_test(filters_make_the_round_trip),
        cmocka_unit_test(a_read_has_one_beginning),
        cmocka_unit_test(read_requests_are_checked),
        cmocka_unit_test(damaged_requests_are_safe),
        cmocka_unit_test(only_the_data_of_a_named_log_has_offsets),
        cmocka_unit_test(all_combinations_of_extras_make_the_round_trip),
        cmocka_unit_test(an_offset_needs_a_named_log_and_no_other_beginning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
