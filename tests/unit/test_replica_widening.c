/* Tests appends to a whole topic whose attempts meet different numbers of partitions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica_world.h"
#include "wire/append.h"

static struct world *w;
static uint64_t leader, session, topic_id;

static struct world_request *ask(struct core_event event) {
    uint64_t token = world_post(w, leader, event);
    (void)world_wait(w, token, 10000);
    return world_request(w, token);
}

/* Returns the id of the log. */
static uint64_t change(const char *name, const struct log_record *record) {
    const struct world_request *done =
        ask((struct core_event){.type = CORE_EV_LOG, .log = {.name = name, .record = record}});
    assert_int_equal(done->status, REPLOG_OK);
    return done->reply.log.id;
}

static int start(void **state) {
    (void)state;
    w = world_new(3, 1);
    world_start_all(w);
    leader = world_leader(w, 10000);
    topic_id = change("a", &(struct log_record){.change = LOG_CREATE});
    session = ask((struct core_event){.type = CORE_EV_OPEN_SESSION})->reply.open_session.session;
    return session == 0;
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static void widen(void) {
    struct log_record set = {.change = LOG_SET, .id = topic_id};
    change("a#1", &(struct log_record){.change = LOG_CREATE});
    log_record_set_topic(&set, TOPIC_LAST_PARTITION, 1);
    change("a", &set);
}

/* Appends a record for each letter of `keys`. */
static struct world_request *append(uint64_t number, const char *keys, uint32_t n_partitions) {
    const struct slice log = slice_of_text("a");
    const struct core_naming naming = {.n_partitions = n_partitions, .topic = "a"};
    struct buffer request = {0};
    struct append_block b = {0};
    for (const char *key = keys; *key; key++)
        append_encode_record(&request, REPLOG_OP_PUT, (struct slice){(const uint8_t *)key, 1}, log);
    assert_int_equal(append_decode_placed(request.data, request.size_bytes, &log,
                                          &(struct placement){.n_partitions = n_partitions}, false,
                                          NULL, &(struct append_request){0}, &b, NULL),
                     REPLOG_OK);
    assert_int_equal((b.flags & BLOCK_PARTS) != 0, n_partitions > 1);
    struct world_request *result = ask((struct core_event){.type = CORE_EV_APPEND,
                                                           .append = {.block = b.blob,
                                                                      .n_records = b.n_records,
                                                                      .flags = b.flags,
                                                                      .session = session,
                                                                      .number = number,
                                                                      .naming = &naming}});
    blob_unref(b.blob);
    buffer_free(&request);
    return result;
}

static void a_retry_is_recognized_by_its_records(void **state) {
    (void)state;
    const struct world_request *first = append(1, "abcdefgh", 1);
    assert_int_equal(first->status, REPLOG_OK);
    widen();
    const struct world_request *again = append(1, "abcdefgh", 2);
    assert_int_equal(again->status, REPLOG_OK);
    assert_int_equal(again->reply.append.last_seq, first->reply.append.last_seq);
    assert_int_equal(append(1, "abcdefgX", 2)->status, REPLOG_ALREADY_EXISTS);
}

static void a_new_append_needs_the_present_width(void **state) {
    (void)state;
    widen();
    assert_int_equal(append(1, "abcdefgh", 1)->status, REPLOG_UNAVAILABLE);
    assert_int_equal(append(1, "abcdefgh", 2)->status, REPLOG_OK);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_retry_is_recognized_by_its_records, start, finish),
        cmocka_unit_test_setup_teardown(a_new_append_needs_the_present_width, start, finish)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
