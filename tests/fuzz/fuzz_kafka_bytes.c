/* Decodes a message or a record batch of Kafka's protocol, as byte 0 selects. If that succeeds,
 * encoding and decoding the result must not change it. A batch gets a valid header, except for the
 * fields that the input changes. */
#include "fuzz.h"
#include "base/json.h"
#include "kafka/batches/batch.h"
#include "kafka/groups/mixed_group.h"
#include "kafka/batches/fetched.h"
#include "kafka/groups/group.h"
#include "kafka/groups/group_lag.h"
#include "kafka/groups/member_id.h"
#include "kafka/settings.h"
#include "kafka/text.h"
#include "record/topic_names.h"
#include "state/compaction/compaction.h"
#include "wire/logs.h"
#include "tests/unit/kafka_stage.h"
#include "kafka/groups/txn_record.h"

enum { N_FIRST_TYPES = 240 }; /* one byte cannot name all types, and batches too */

static void try_message(const struct kafka_type *type, int version, struct slice bytes) {
    struct kafka_arena arena = {.limit_bytes = 1 << 16};
    struct buffer once = {0}, twice = {0};
    if (kafka_stage_recode(type, version, bytes, &arena, &once)) {
        arena.limit_bytes *= 4;
        CHECK(once.size_bytes <= bytes.size_bytes);
        CHECK(kafka_stage_recode(type, version, kafka_stage_slice(&once), &arena, &twice));
        CHECK(slice_compare(kafka_stage_slice(&once), kafka_stage_slice(&twice)) == 0);
    }
    CHECK(arena.size_bytes <= arena.limit_bytes);
    kafka_arena_free(&arena);
    buffer_free(&once);
    buffer_free(&twice);
}

static bool check_order(void *user, uint64_t offset, const struct kafka_record *record) {
    uint64_t *next = user;
    CHECK(offset >= *next && (record->extras.flags & EXTRA_TIME));
    *next = offset + 1;
    return true;
}

static void try_batch(struct fuzz *f) {
    uint8_t codec = fuzz_u8(f), n = fuzz_u8(f), at = fuzz_u8(f), change = fuzz_u8(f);
    struct slice records = fuzz_bytes(f, f->left);
    struct buffer packed = kafka_stage_pack(codec & 8 ? codec % 5 : KAFKA_PLAIN, records);
    struct buffer batch = kafka_stage_batch(codec & 8 ? codec % 5 : codec % 8, n, &packed);
    if (at < KAFKA_BATCH_HEADER_BYTES) batch.data[at] ^= change;
    if (codec < 240) kafka_batch_seal(batch.data, batch.size_bytes);
    uint8_t *exact = fuzz_exact(batch.data, batch.size_bytes);
    struct kafka_intake in = {.log = slice_of_text("a"), .needs_keys = codec & 16};
    enum kafka_error error = kafka_batch_take((struct slice){exact, batch.size_bytes}, &in);
    CHECK(error ? !in.block && in.text[0] : kafka_stage_survives(&in));
    CHECK(!kafka_fetched_visit((struct slice){exact, batch.size_bytes}, &(uint64_t){0}, UINT64_MAX,
                               check_order, &(uint64_t){0}) ||
          error);
    blob_unref(in.block);
    free(exact);
    buffer_free(&batch);
    buffer_free(&packed);
}

static void try_text(struct slice text, size_t limit_bytes) {
    struct kafka_arena arena = {.limit_bytes = 1 << 16};
    const struct slice copy = kafka_text_copy(&arena, text, limit_bytes);
    CHECK(copy.size_bytes <= limit_bytes && json_is_utf8(copy.data, copy.size_bytes));
    CHECK(kafka_text_cut(text, limit_bytes).size_bytes <= limit_bytes);
    CHECK(kafka_text_length(text) <= text.size_bytes);
    const struct member_id id = member_id_make(text, 1, 2);
    CHECK(!member_id_is_foreign(slice_of_text(id.text), 2));
    CHECK(member_id_is_foreign(slice_of_text(id.text), 3));
    (void)member_id_is_foreign(text, 2);
    kafka_arena_free(&arena);
}

static replog_status find_log(void *user, struct slice name, struct lag_log *log,
                              replog_error *err) {
    (void)user;
    (void)err;
    CHECK(name_is_valid(name));
    *log = (struct lag_log){.end_offset = 1};
    return REPLOG_OK;
}

static void check_lag(void *assignment, const struct group_lag *g) {
    CHECK(g->lag <= ((const struct slice *)assignment)->size_bytes / 4);
}

static size_t count_partitions(const void *user, struct slice topic) {
    (void)user;
    return topic.size_bytes;
}

static size_t find_topic(const void *user, struct slice name, uint64_t *log_id) {
    *log_id = 1;
    return topics_is_name(name) ? count_partitions(user, name) : 0;
}

/* The group is upgraded, its member joins again, and the group is downgraded. */
static void try_both_protocols(struct kafka_group *g) {
    const struct topic_catalog catalog = {.find = find_topic};
    struct kafka_arena arena = {.limit_bytes = 1 << 20};
    struct mixed_join j = {{g->members->stored, .type = slice_of_text("consumer")},
                           .cluster_id = 0};
    struct consumer_group c = {0};
    struct kafka_group back = {0};
    struct group_consumer *m;
    if (!mixed_group_upgrade(g, &c, 0, &catalog, 1) &&
        classic_decode(&kafka_classic_subscription_type, kafka_group_metadata(g, g->members),
                       &arena, &j.subscription)) {
        j.names = subscription_names(j.subscription.topics.items, j.subscription.topics.n, &arena);
        CHECK(!mixed_group_join(&c, &j, &catalog, 1, &m));
        CHECK(mixed_group_downgrade(&c, &back, 1) && back.n == 1);
    }
    kafka_group_free(&back);
    consumer_group_free(&c);
    kafka_arena_free(&arena);
}

/* Tries the subscription and the assignment of a static consumer. */
static void try_consumer(struct slice subscription, struct slice bytes) {
    const struct slice name = slice_of_text("range");
    struct buffer protocols = {0};
    kafka_encode(&kafka_named_bytes_type, 0, &(struct kafka_named_bytes){name, subscription},
                 &protocols);
    struct kafka_stored_member m = {name, name, .session_ms = GROUP_LEAST_SESSION_MS,
                                    .protocols = kafka_stage_slice(&protocols),
                                    .assignment = bytes};
    const struct group_record r = {
        .name = name, .group = {GROUP_STABLE, 1, 0, slice_of_text("consumer"), name, {&m, 1}}};
    struct lag_walk walk = {.find_log = find_log, .on_group = check_lag, .user = &bytes};
    struct kafka_group g = {0};
    CHECK(!lag_walk_take(&walk, &r, NULL) && !lag_walk_finish(&walk, NULL));
    CHECK(kafka_group_load(&g, &r.group, 1));
    kafka_group_review(&g, count_partitions, NULL, 1);
    try_both_protocols(&g);
    kafka_group_free(&g);
    buffer_free(&protocols);
}

/* A stored member of KIP-848 sends a heartbeat. Its next record must be valid, too. */
static void try_stored_consumer(struct slice value) {
    const struct slice key = {(const uint8_t *)"\0gg\0\0\2", 6};
    struct kafka_arena arena = {0};
    struct consumer_group g = {0};
    struct buffer out = {0};
    struct group_consumer *m = NULL;
    struct group_record r;
    if (group_record_decode(key, value, &arena, &r) && consumer_group_load(&g, &r, 0, 1)) {
        assignment_encode(&r.consumer, PARTITION_OWNED, &out);
        subscription_encode(&r.consumer, &out);
        (void)consumer_group_heartbeat(&g, &(struct consumer_heartbeat){.member = r.consumer},
                                       &(struct topic_catalog){.find = find_topic}, 1, &m);
    }
    if (m) {
        buffer_clear(&out);
        r.consumer = consumer_group_describe(&g, m, &arena);
        group_record_put_value(&out, &r);
        CHECK(group_record_decode(key, kafka_stage_slice(&out), &arena, &r) || arena.failed);
    }
    consumer_group_free(&g);
    kafka_arena_free(&arena);
    buffer_free(&out);
}

/* The stored forms of a group, and of the records that compaction keeps. */
static void try_stored(struct slice value) {
    struct kafka_arena arena = {0};
    struct kafka_group g = {0};
    struct group_record r;
    struct buffer keep = {0};
    if (group_record_decode((struct slice){(const uint8_t *)"g", 2}, value, &arena, &r)) {
        CHECK(kafka_group_load(&g, &r.group, 1));
        (void)kafka_group_may_read(&g, slice_of_text("a"));
    }
    kafka_group_free(&g);
    kafka_arena_free(&arena);
    (void)epochs_decode(value, &(struct epochs){0});
    memset(buffer_extend(&keep, LOG_RECORD_BYTES), 0, LOG_RECORD_BYTES);
    keep.data[0] = LOG_KEEP;
    buffer_append(&keep, value.data, value.size_bytes);
    (void)log_record_decode(kafka_stage_slice(&keep), &(struct log_record){0}, NULL);
    keep.data[0] = LOG_IMPORT;
    put_u64(keep.data + LOG_RECORD_BYTES - 8, UINT32_MAX); /* its end offset */
    struct log_record import;
    struct store_batch batch = {0};
    if (log_record_decode(kafka_stage_slice(&keep), &import, NULL) == REPLOG_OK ||
        (kept_decode_message(value, &import) && log_record_is_import(&import)))
        compaction_import(&batch, &(struct log_state){.id = 1}, 2, import.kept);
    store_batch_free(&batch);
    buffer_free(&keep);
}

/* The stored forms of transactions. */
static void try_stored_txn(struct slice value) {
    const struct slice key = {(const uint8_t *)TXN_KEY_PREFIX "x", sizeof TXN_KEY_PREFIX};
    struct kafka_arena arena = {0};
    struct kafka_stored_txn stored;
    struct buffer out = {0};
    struct log_record r;
    struct slice name;
    if (txn_record_decode(key, value, &arena, &name, &stored)) {
        txn_record_put_value(&out, &stored);
        CHECK(txn_record_decode(key, kafka_stage_slice(&out), &arena, &name, &stored));
    }
    kafka_arena_free(&arena);
    buffer_clear(&out);
    memset(buffer_extend(&out, LOG_RECORD_BYTES), 0, LOG_RECORD_BYTES);
    buffer_append(&out, value.data, value.size_bytes);
    out.data[0] = LOG_TRIM;
    if (log_record_decode(kafka_stage_slice(&out), &r, NULL) == REPLOG_OK)
        CHECK(r.kept.size_bytes == 8 * r.n_forgotten);
    out.data[0] = LOG_SETTLE;
    (void)log_record_decode(kafka_stage_slice(&out), &r, NULL);
    buffer_free(&out);
}

/* Takes the bytes as a list of given settings, and as an edit. */
static void try_settings(struct slice bytes) {
    struct settings s = settings_default(3);
    struct blob *stored = NULL;
    uint8_t list[GIVEN_MAX_BYTES];
    if (bytes.size_bytes == 0) return;
    if (given_is_valid(bytes)) CHECK(given_merge(&stored, bytes));
    settings_add_partition(&s, 0, 0, false, (uint64_t[TOPIC_SETTINGS]){0});
    settings_add_given(&s, given_list(stored));
    CHECK(settings_limits(given_list(stored)).after_ms <= (uint64_t)s.values[SETTING_AFTER_MS]);
    (void)settings_edit(&s, slice_of_text(setting_rows[bytes.data[0] / 4 % SETTINGS].name),
                        (enum edit)(bytes.data[0] % 4),
                        (struct slice){bytes.data + 1, bytes.size_bytes - 1}, NULL);
    CHECK(given_merge(&stored, settings_given(&s, LOG_SET, list)));
    CHECK(given_is_valid(given_list(stored)));
    blob_unref(stored);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct fuzz f = {data, size_bytes};
    size_t first = fuzz_u8(&f);
    if (first >= N_FIRST_TYPES) {
        try_batch(&f);
        return 0;
    }
    int second = fuzz_u8(&f), version = second % 13;
    const struct kafka_type *type = second >= 128 ? kafka_type_at(N_FIRST_TYPES + first) : NULL;
    if (!type) type = kafka_type_at(first);
    uint8_t *exact = fuzz_exact(f.data, f.left);
    try_message(type, version, (struct slice){exact, f.left});
    try_stored((struct slice){exact, f.left});
    try_settings((struct slice){exact, f.left});
    try_stored_txn((struct slice){exact, f.left});
    try_stored_consumer((struct slice){exact, f.left});
    try_consumer((struct slice){exact, f.left}, (struct slice){0});
    try_consumer((struct slice){exact, f.left}, (struct slice){exact, f.left});
    try_consumer((struct slice){(const uint8_t[10]){0}, 10}, (struct slice){exact, f.left});
    try_text((struct slice){exact, f.left}, (size_t)version);
    free(exact);
    return 0;
}
