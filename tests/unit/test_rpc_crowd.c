/* Tests the limits of src/rpc for all clients together, and the cost of idle connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "rpc/rpc_impl.h"
#include "rpc_echo.h"
#include "rpc_raw.h"

#define PATH(name) "/replog.v1.Log/" name
#define WAIT_UNTIL(condition)                                                                      \
    do {                                                                                           \
        for (int tries = 0; tries < 4000 && !(condition); tries++) thread_sleep_ms(5);             \
        assert_true(condition);                                                                    \
    } while (0)

enum { MIB = 1 << 20 };

static struct rpc_server *server;
static char address[64];
static atomic_uint n_replies, n_closed, n_refused;

static void on_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)call;
    (void)bytes;
    (void)size_bytes;
    n_replies++;
}

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)call;
    if (status == REPLOG_RESOURCE_EXHAUSTED && strstr(text, "open calls")) n_refused++;
    n_closed++;
}

static const struct rpc_handlers handlers = {.message = on_message, .closed = on_closed};

static void start(const struct rpc_server_options *options) {
    n_replies = n_closed = n_refused = 0;
    server = echo_start(options, address);
    assert_non_null(server);
    /* A server cannot be freed. LeakSanitizer accepts it while it is reachable. */
    static struct rpc_server *volatile kept[8];
    static unsigned n_kept;
    kept[n_kept++] = server;
    assert_non_null(kept[0]);
}

static struct rpc_stats stats(void) {
    struct rpc_stats now;
    rpc_server_stats(server, &now);
    return now;
}

static struct rpc_channel *open_channel(uint32_t keepalive_ms) {
    struct rpc_channel_options options = {.address = address, .keepalive_ms = keepalive_ms};
    struct rpc_channel *channel = NULL;
    assert_int_equal(rpc_channel_open(&options, &channel, NULL), REPLOG_OK);
    return channel;
}

/* Opens a stream, and waits for its first reply or its end. */
static struct rpc_call *open_stream(struct rpc_channel *channel) {
    unsigned before = n_replies + n_closed;
    struct rpc_call *call = rpc_start(channel, PATH("AppendStream"), 0, &handlers, NULL);
    (void)rpc_send(call, &(struct rpc_piece){"x", 1, NULL}, 1);
    WAIT_UNTIL(n_replies + n_closed > before);
    return call;
}

static int tear_down(void **state) {
    (void)state;
    rpc_server_drain(server, 1000);
    assert_int_equal(stats().connections, 0);
    return 0;
}

static void test_open_calls_are_limited_but_each_client_has_some(void **state) {
    (void)state;
    start(&(struct rpc_server_options){.max_total_calls = 20});
    struct rpc_channel *greedy = open_channel(0), *modest = open_channel(0);
    for (int i = 0; i < 25; i++) rpc_call_unref(open_stream(greedy));
    assert_int_equal(n_refused, 5);
    for (int i = 0; i < 8; i++) rpc_call_unref(open_stream(modest));
    assert_int_equal(n_replies, 28);
    rpc_channel_close(greedy);
    rpc_channel_close(modest);
}

/* Requests replies without end, and never widens the window for them. */
static int begin_deaf_reader(void) {
    static const uint8_t request[] = {0, 0, 0, 0, 8, 0x08, 0xff, 0x7f, 0x10, 0x80, 0x20, 0x18, 1};
    static struct bytes b;
    int fd = raw_dial(rpc_server_port(server));
    b.size = 0;
    put_preface(&b);
    put_request(&b, 1, PATH("Read"), END_HEADERS);
    put_frame(&b, DATA, END_STREAM, 1, request, sizeof request);
    assert_true(send_all(fd, b.data, b.size));
    return fd;
}

static void test_the_client_that_reads_nothing_for_longest_makes_room(void **state) {
    (void)state;
    int fds[3];
    start(&(struct rpc_server_options){.max_unsent_bytes = 5 * MIB / 2, .keepalive_ms = 60000});
    for (unsigned i = 0; i < 3; i++) { /* 1 MiB waits for each */
        assert_int_equal(stats().connections, i);
        uint64_t before_bytes = stats().bytes_out;
        fds[i] = begin_deaf_reader();
        WAIT_UNTIL(stats().bytes_out > before_bytes + 60000);
        thread_sleep_ms(20);
    }
    assert_true(hung_up(fds[0], 20000));
    WAIT_UNTIL(stats().connections == 2);
    assert_false(hung_up(fds[2], 50));
    for (int i = 0; i < 3; i++) close(fds[i]);
}

/* Sends 5 MiB, more than the largest window. */
static void send_much(struct rpc_call *call) {
    static const uint8_t bytes[4096];
    for (int i = 0; i < 5 * 256; i++)
        (void)rpc_send(call, &(struct rpc_piece){bytes, sizeof bytes, NULL}, 1);
}

static uint32_t window_of(struct rpc_call *call) {
    mutex_lock(&call->conn->mu);
    uint32_t size_bytes = nghttp2_session_get_remote_settings(call->conn->session,
                                                              NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE);
    mutex_unlock(&call->conn->mu);
    return size_bytes;
}

static void test_paused_streams_share_the_memory(void **state) {
    (void)state;
    enum { N = 16 }; /* twice as many as the memory has room for, with the largest windows */
    struct rpc_channel *channels[N];
    struct rpc_call *calls[N], *held[N];
    start(NULL);
    for (int i = 0; i < N; i++) {
        uint64_t before_bytes = stats().buffered_bytes;
        channels[i] = open_channel(0);
        echo_held = NULL;
        echo_hold = true;
        calls[i] = open_stream(channels[i]);
        WAIT_UNTIL(echo_held);
        held[i] = echo_held;
        send_much(calls[i]);
        WAIT_UNTIL(stats().buffered_bytes >= before_bytes + window_of(calls[i]) / 2);
    }
    assert_int_equal(window_of(calls[N - 1]), WINDOW_MIN_BYTES);
    for (int i = 0; i < N; i++) rpc_resume(held[i]);
    WAIT_UNTIL(n_replies + n_closed >= N * (1 + 5 * 256));
    assert_int_equal(n_closed, 0);
    send_much(calls[N - 1]);
    WAIT_UNTIL(window_of(calls[N - 1]) == WINDOW_MAX_BYTES);
    for (int i = 0; i < N; i++) {
        rpc_channel_close(channels[i]);
        rpc_call_unref(calls[i]);
        rpc_call_unref(held[i]);
    }
}

static void test_the_reserves_of_paused_streams_leave_room_for_a_large_message(void **state) {
    (void)state;
    enum { N = 24, HELD_BYTES = 48 << 10 }; /* together more than the limit */
    static const uint8_t bytes[MIB / 4];
    struct rpc_channel *channels[N + 1];
    struct rpc_call *calls[N + 1], *held[N];
    start(&(struct rpc_server_options){.max_total_bytes = MIB});
    for (int i = 0; i <= N; i++) {
        uint64_t before_bytes = stats().buffered_bytes;
        channels[i] = open_channel(0);
        echo_held = NULL;
        echo_hold = i < N;
        calls[i] = open_stream(channels[i]);
        if (i == N) break;
        WAIT_UNTIL(echo_held);
        held[i] = echo_held;
        (void)rpc_send(calls[i], &(struct rpc_piece){bytes, HELD_BYTES, NULL}, 1);
        WAIT_UNTIL(stats().buffered_bytes >= before_bytes + HELD_BYTES);
    }
    (void)rpc_send(calls[N], &(struct rpc_piece){bytes, sizeof bytes, NULL}, 1);
    WAIT_UNTIL(n_replies + n_closed == N + 2);
    assert_int_equal(n_closed, 0);
    for (int i = 0; i <= N; i++) {
        rpc_channel_close(channels[i]);
        rpc_call_unref(calls[i]);
        if (i < N) rpc_call_unref(held[i]);
    }
}

static void test_only_calls_that_expect_a_message_need_pings(void **state) {
    (void)state;
    start(NULL);
    struct rpc_channel *channel = open_channel(300);
    struct rpc_call *call = open_stream(channel);
    rpc_allow_silence(call, RPC_IDLE_SILENCE_MS);
    thread_sleep_ms(100); /* for the acknowledgement of the SETTINGS */
    uint64_t before_bytes = stats().bytes_in;
    thread_sleep_ms(700);
    assert_int_equal(stats().bytes_in, before_bytes);
    rpc_allow_silence(call, 0);
    for (int i = 0; i < 500 && stats().bytes_in == before_bytes; i++) thread_sleep_ms(10);
    assert_true(stats().bytes_in > before_bytes);
    rpc_channel_close(channel);
    rpc_call_unref(call);
}

static atomic_bool is_stopping;

static void *stop_dialling(void *channel) {
    for (is_stopping = true; is_stopping;) rpc_channel_stop_dialling(channel);
    return NULL;
}

static void test_another_thread_may_stop_a_connection_at_any_time(void **state) {
    (void)state;
    start(&(struct rpc_server_options){0});
    unsigned n_started = 0;
    for (int i = 0; i < 300; i++) {
        struct rpc_channel *channel = open_channel(0);
        struct thread thread;
        assert_int_equal(thread_start(&thread, "stop", stop_dialling, channel, NULL), REPLOG_OK);
        while (!is_stopping) thread_sleep_ms(1);
        struct rpc_call *call = rpc_start(channel, PATH("Read"), 0, &handlers, NULL);
        is_stopping = false;
        thread_join(thread);
        rpc_channel_close(channel);
        assert_non_null(call);
        rpc_call_unref(call);
        assert_int_equal(n_closed, ++n_started);
    }
}

int main(void) {
#define T(f) cmocka_unit_test_teardown(f, tear_down)
    static const struct CMUnitTest tests[] = {
        T(test_open_calls_are_limited_but_each_client_has_some),
        T(test_the_client_that_reads_nothing_for_longest_makes_room),
        T(test_paused_streams_share_the_memory),
        T(test_the_reserves_of_paused_streams_leave_room_for_a_large_message),
        T(test_only_calls_that_expect_a_message_need_pings),
        T(test_another_thread_may_stop_a_connection_at_any_time)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
