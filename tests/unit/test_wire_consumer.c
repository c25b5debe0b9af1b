/* Tests the messages about consumers and named sessions: compatibility with protobuf-c in both
 * directions, invalid names, hostile bytes. */
#include "replog.pb-c.h"
#include "wire/consumer.h"
#include "wire/request.h"
#include "wire_reference.h"

static const replog_consumer audit = {.name = "audit",
                                      .next_seq = 300,
                                      .hold = true,
                                      .hold_limit_bytes = UINT64_MAX,
                                      .lost = true,
                                      .deleted = true};

static const replog_consumer lagging = {.name = "audit",
                                        .next_seq = 300,
                                        .hold = true,
                                        .hold_limit_bytes = UINT64_MAX,
                                        .lost = true,
                                        .deleted = true,
                                        .lag = 12};

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

static void assert_audit(const Replog__V1__Consumer *c) {
    assert_string_equal(c->name, "audit");
    assert_true(c->next_seq == 300 && c->hold && c->hold_limit_bytes == UINT64_MAX);
    assert_true(c->lost && c->deleted);
}

static void assert_same(const replog_consumer *a, const replog_consumer *b) {
    assert_string_equal(a->name, b->name);
    assert_true(a->next_seq == b->next_seq && a->hold_limit_bytes == b->hold_limit_bytes);
    assert_true(a->hold == b->hold && a->lost == b->lost && a->deleted == b->deleted);
}

/* ---- Requests about consumers */

static void create_consumer(void **state) {
    (void)state;
    struct buffer b = {0};
    struct consumer_record record;
    create_consumer_encode_request(&b, &audit, &(struct job_policy){0});
    Replog__V1__CreateConsumerRequest *q =
        reference_unpack(&replog__v1__create_consumer_request__descriptor, &b);
    assert_audit(q->consumer);
    replog__v1__create_consumer_request__free_unpacked(q, NULL);
    assert_true(create_consumer_decode_request(b.data, b.size_bytes, &record));
    assert_int_equal(record.change, CONSUMER_CREATE);
    assert_string_equal(record.consumer.name, "audit");
    assert_true(record.consumer.next_seq == 300 && record.consumer.holds);
    assert_int_equal(record.consumer.hold_limit_bytes, UINT64_MAX);
    assert_false(record.consumer.is_given_up); /* only the leader decides that */
    buffer_free(&b);
    assert_false(create_consumer_decode_request(NULL, 0, &record));
}

static replog_status decode_set(struct slice fields, struct consumer_record *record) {
    struct buffer b = {0};
    buffer_append(&b, fields.data, fields.size_bytes);
    request_encode_log(&b, text("q"));
    replog_status status =
        consumer_decode_settings(CONSUMER_SET, (struct slice){b.data, b.size_bytes}, record, NULL);
    buffer_free(&b);
    return status;
}

static void a_set_has_exactly_the_given_settings_also_if_they_are_zero(void **state) {
    (void)state;
    for (unsigned changed = 0; changed <= SETTING_ALL; changed++) {
        struct buffer b = {0};
        struct consumer_record record;
        set_consumer_encode_request(
            &b, &(struct consumer){.name = "w", .policy.changed = (uint8_t)changed});
        assert_int_equal(decode_set((struct slice){b.data, b.size_bytes}, &record),
                         changed ? REPLOG_OK : REPLOG_INVALID_ARGUMENT);
        assert_int_equal(record.consumer.policy.changed, changed);
        buffer_free(&b);
    }
}

static void delays_may_be_packed_and_never_lose_high_bits(void **state) {
    (void)state;
    struct consumer_record record;
    const struct job_policy *p = &record.consumer.policy;
    assert_int_equal(decode_set(text("\12\1w\52\6\12\2\5\6\10\7"), &record), REPLOG_OK);
    assert_true(p->n_backoff == 3 && p->backoff_ms[0] == 5 && p->backoff_ms[2] == 7);
    assert_int_equal(decode_set(text("\12\1w\52\7\12\5\201\200\200\200\20"), &record),
                     REPLOG_INVALID_ARGUMENT);
    assert_int_equal(decode_set(text("\12\1w\52\3\12\1\201"), &record), REPLOG_INVALID_ARGUMENT);
}

static void commit_position(void **state) {
    (void)state;
    for (int seek = 0; seek < 2; seek++) {
        struct buffer b = {0};
        struct consumer_record record;
        struct position_origin origin;
        commit_position_encode_request(&b, "audit", 300, seek, (struct position_origin){77, 9});
        Replog__V1__CommitPositionRequest *q =
            reference_unpack(&replog__v1__commit_position_request__descriptor, &b);
        assert_string_equal(q->name, "audit");
        assert_true(q->next_seq == 300 && q->seek == seek && q->cluster_id == 77 &&
                    q->consumer_as_of_seq == 9);
        replog__v1__commit_position_request__free_unpacked(q, NULL);
        assert_true(commit_position_decode_request(b.data, b.size_bytes, &record, &origin));
        assert_true(origin.cluster_id == 77 && origin.as_of_seq == 9);
        assert_int_equal(record.change, seek ? CONSUMER_SEEK : CONSUMER_MOVE);
        assert_string_equal(record.consumer.name, "audit");
        assert_int_equal(record.consumer.next_seq, 300);
        buffer_clear(&b);
        commit_position_encode_request(&b, "audit", 0, seek, origin); /* there is no record 0 */
        assert_false(commit_position_decode_request(b.data, b.size_bytes, &record, &origin));
        buffer_free(&b);
    }
}

static void delete_consumer(void **state) {
    (void)state;
    struct buffer b = {0};
    struct consumer_record record;
    delete_consumer_encode_request(&b, "audit");
    Replog__V1__DeleteConsumerRequest *q =
        reference_unpack(&replog__v1__delete_consumer_request__descriptor, &b);
    assert_string_equal(q->name, "audit");
    replog__v1__delete_consumer_request__free_unpacked(q, NULL);
    assert_true(delete_consumer_decode_request(b.data, b.size_bytes, &record));
    assert_int_equal(record.change, CONSUMER_DELETE);
    assert_string_equal(record.consumer.name, "audit");
    buffer_free(&b);
}

static void invalid_names_are_refused(void **state) {
    (void)state;
    char longest[REPLOG_MAX_NAME_BYTES + 1], too_long[REPLOG_MAX_NAME_BYTES + 2];
    memset(longest, 'n', sizeof longest);
    memset(too_long, 'n', sizeof too_long);
    longest[sizeof longest - 1] = too_long[sizeof too_long - 1] = '\0';
    const struct {
        const char *name;
        bool is_valid;
    } cases[] = {{longest, true}, {"a.b-c_d:e/f@g+h=i#9", true}, {too_long, false}, {"", false},
                 {"a b", false},  {"\xc3\xa4", false},           {"a\n", false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buffer b = {0};
        struct consumer_record record;
        struct position_origin origin;
        delete_consumer_encode_request(&b, cases[i].name);
        assert_int_equal(delete_consumer_decode_request(b.data, b.size_bytes, &record),
                         cases[i].is_valid);
        buffer_clear(&b);
        commit_position_encode_request(&b, cases[i].name, 5, false, (struct position_origin){0});
        assert_int_equal(commit_position_decode_request(b.data, b.size_bytes, &record, &origin),
                         cases[i].is_valid);
        buffer_clear(&b);
        struct slice name;
        open_session_encode_request(&b, cases[i].name); /* may have no name */
        assert_int_equal(open_session_decode_request(b.data, b.size_bytes, &name),
                         cases[i].is_valid || !*cases[i].name);
        buffer_free(&b);
    }
}

/* ---- Replies about consumers */

static void replies_with_one_consumer(void **state) {
    (void)state;
    struct buffer b = {0};
    replog_consumer got;
    consumer_encode_reply(&b, &audit, &(struct job_policy){0});
    Replog__V1__CreateConsumerReply *created =
        reference_unpack(&replog__v1__create_consumer_reply__descriptor, &b);
    assert_audit(created->consumer);
    replog__v1__create_consumer_reply__free_unpacked(created, NULL);
    Replog__V1__CommitPositionReply *moved =
        reference_unpack(&replog__v1__commit_position_reply__descriptor, &b);
    assert_audit(moved->consumer);
    replog__v1__commit_position_reply__free_unpacked(moved, NULL);
    assert_true(consumer_decode_reply(b.data, b.size_bytes, &got, &(struct job_policy){0}));
    assert_same(&got, &audit);
    assert_false(consumer_decode_reply(b.data, b.size_bytes - 1, &got, &(struct job_policy){0}));
    assert_false(consumer_decode_reply(b.data, 0, &got, &(struct job_policy){0}));
    buffer_free(&b);
}

static void a_consumer_of_the_log_becomes_one_of_a_client(void **state) {
    (void)state;
    replog_consumer got;
    consumer_from_record(&(struct consumer){.name = "audit",
                                            .next_seq = 300,
                                            .hold_limit_bytes = UINT64_MAX,
                                            .holds = true,
                                            .is_given_up = true},
                         &got);
    got.deleted = true;
    assert_same(&got, &audit);
}

static void lists_of_consumers(void **state) {
    (void)state;
    struct buffer b = {0};
    const replog_consumer other = {.name = "other", .next_seq = 1};
    replog_consumer got;
    list_consumers_encode(&b, &lagging, &(struct job_policy){0}, (struct listed_jobs){0});
    list_consumers_encode(&b, &other, &(struct job_policy){0}, (struct listed_jobs){0});
    Replog__V1__ListConsumersReply *p =
        reference_unpack(&replog__v1__list_consumers_reply__descriptor, &b);
    assert_int_equal(p->n_consumers, 2);
    assert_audit(p->consumers[0]);
    replog__v1__list_consumers_reply__free_unpacked(p, NULL);
    struct pb_reader at = pb_read(b.data, b.size_bytes);
    assert_true(
        list_consumers_decode(&at, &got, &(struct job_policy){0}, &(struct listed_jobs){0}));
    assert_same(&got, &audit);
    assert_int_equal(got.lag, 12);
    assert_true(
        list_consumers_decode(&at, &got, &(struct job_policy){0}, &(struct listed_jobs){0}));
    assert_same(&got, &other);
    assert_false(
        list_consumers_decode(&at, &got, &(struct job_policy){0}, &(struct listed_jobs){0}) ||
        at.failed);
    at = pb_read(b.data, b.size_bytes - 1);
    assert_true(
        list_consumers_decode(&at, &got, &(struct job_policy){0}, &(struct listed_jobs){0}));
    assert_false(
        list_consumers_decode(&at, &got, &(struct job_policy){0}, &(struct listed_jobs){0}) ||
        !at.failed);
    buffer_free(&b);
}

/* ---- Sessions */

static void open_session(void **state) {
    (void)state;
    struct buffer b = {0};
    struct slice name;
    open_session_encode_request(&b, NULL);
    assert_int_equal(b.size_bytes, 0);
    assert_true(open_session_decode_request(b.data, 0, &name) && name.size_bytes == 0);
    open_session_encode_request(&b, "pay");
    Replog__V1__OpenSessionRequest *q =
        reference_unpack(&replog__v1__open_session_request__descriptor, &b);
    assert_string_equal(q->name, "pay");
    replog__v1__open_session_request__free_unpacked(q, NULL);
    assert_true(open_session_decode_request(b.data, b.size_bytes, &name));
    assert_true(name.size_bytes == 3 && memcmp(name.data, "pay", 3) == 0);
    buffer_free(&b);
}

static void a_session_is_closed_by_its_number_or_name(void **state) {
    (void)state;
    const struct {
        struct close_session_request request;
        bool is_valid;
    } cases[] = {{{300, text("")}, true},
                 {{0, text("pay")}, true},
                 {{300, text("pay")}, false},
                 {{0, text("")}, false},
                 {{0, text("p y")}, false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buffer b = {0};
        struct close_session_request got;
        close_session_encode_request(&b, &cases[i].request);
        Replog__V1__CloseSessionRequest *q =
            reference_unpack(&replog__v1__close_session_request__descriptor, &b);
        assert_int_equal(q->session, cases[i].request.session);
        assert_int_equal(strlen(q->name), cases[i].request.name.size_bytes);
        replog__v1__close_session_request__free_unpacked(q, NULL);
        assert_int_equal(close_session_decode_request(b.data, b.size_bytes, &got),
                         cases[i].is_valid);
        assert_int_equal(got.session, cases[i].request.session);
        assert_int_equal(got.name.size_bytes, cases[i].request.name.size_bytes);
        buffer_free(&b);
    }
}

static void lists_of_sessions(void **state) {
    (void)state;
    struct buffer b = {0};
    replog_session got,
        pay = {.name = "pay", .session = 7, .last_sequence = UINT64_MAX, .last_seq = 300};
    list_sessions_encode(&b, &pay);
    list_sessions_encode(&b, &(replog_session){.name = "other", .session = 9});
    Replog__V1__ListSessionsReply *p =
        reference_unpack(&replog__v1__list_sessions_reply__descriptor, &b);
    assert_int_equal(p->n_sessions, 2);
    assert_string_equal(p->sessions[0]->name, "pay");
    assert_true(p->sessions[0]->session == 7 && p->sessions[0]->last_seq == 300);
    assert_int_equal(p->sessions[0]->last_sequence, UINT64_MAX);
    replog__v1__list_sessions_reply__free_unpacked(p, NULL);
    struct pb_reader at = pb_read(b.data, b.size_bytes);
    assert_true(list_sessions_decode(&at, &got));
    assert_string_equal(got.name, "pay");
    assert_true(got.session == 7 && got.last_sequence == UINT64_MAX && got.last_seq == 300);
    assert_true(list_sessions_decode(&at, &got) && got.session == 9 && got.last_seq == 0);
    assert_false(list_sessions_decode(&at, &got) || at.failed);
    buffer_free(&b);
}

/* ---- Hostile bytes */

static void decode_all(const uint8_t *bytes, size_t size_bytes) {
    struct consumer_record record;
    struct close_session_request close;
    struct slice name;
    replog_session session;
    struct position_origin origin;
    if (create_consumer_decode_request(bytes, size_bytes, &record))
        assert_true(name_is_valid(text(record.consumer.name)));
    if (decode_set((struct slice){bytes, size_bytes}, &record) == REPLOG_OK)
        assert_true(name_is_valid(text(record.consumer.name)) && record.consumer.policy.changed);
    if (commit_position_decode_request(bytes, size_bytes, &record, &origin))
        assert_true(name_is_valid(text(record.consumer.name)) && record.consumer.next_seq > 0);
    if (delete_consumer_decode_request(bytes, size_bytes, &record))
        assert_true(name_is_valid(text(record.consumer.name)));
    if (open_session_decode_request(bytes, size_bytes, &name))
        assert_true(name.size_bytes <= size_bytes);
    if (close_session_decode_request(bytes, size_bytes, &close))
        assert_true(close.name.size_bytes <= size_bytes);
    (void)consumer_decode_reply(bytes, size_bytes, &(replog_consumer){0}, &(struct job_policy){0});
    struct pb_reader at = pb_read(bytes, size_bytes);
    for (replog_consumer listed;
         list_consumers_decode(&at, &listed, &(struct job_policy){0}, &(struct listed_jobs){0});)
        assert_true(strlen(listed.name) <= REPLOG_MAX_NAME_BYTES);
    at = pb_read(bytes, size_bytes);
    while (list_sessions_decode(&at, &session))
        assert_true(strlen(session.name) <= REPLOG_MAX_NAME_BYTES);
}

static void damaged_messages_are_safe(void **state) {
    (void)state;
    struct buffer b = {0};
    list_consumers_encode(&b, &lagging, &(struct job_policy){0}, (struct listed_jobs){0});
    list_consumers_encode(&b, &lagging, &(struct job_policy){0}, (struct listed_jobs){0});
    decode_damaged(&b, decode_all);
    buffer_clear(&b);
    list_sessions_encode(&b, &(replog_session){"pay", 7, 300, 300});
    decode_damaged(&b, decode_all);
    buffer_clear(&b);
    commit_position_encode_request(&b, "audit", 300, true, (struct position_origin){7, 9});
    decode_damaged(&b, decode_all);
    buffer_clear(&b);
    const struct job_policy policy = {
        .changed = SETTING_ALL, .n_backoff = REPLOG_MAX_BACKOFF_STEPS, .dead_letter = "dead"};
    set_consumer_encode_request(&b, &(struct consumer){.name = "w", .policy = policy});
    decode_damaged(&b, decode_all);
    buffer_free(&b);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(create_consumer),
        cmocka_unit_test(a_set_has_exactly_the_given_settings_also_if_they_are_zero),
        cmocka_unit_test(delays_may_be_packed_and_never_lose_high_bits),
        cmocka_unit_test(commit_position),
        cmocka_unit_test(delete_consumer),
        cmocka_unit_test(invalid_names_are_refused),
        cmocka_unit_test(replies_with_one_consumer),
        cmocka_unit_test(a_consumer_of_the_log_becomes_one_of_a_client),
        cmocka_unit_test(lists_of_consumers),
        cmocka_unit_test(open_session),
        cmocka_unit_test(a_session_is_closed_by_its_number_or_name),
        cmocka_unit_test(lists_of_sessions),
        cmocka_unit_test(damaged_messages_are_safe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
