/* Tests src/rpc with hostile clients on raw sockets. The server must close their connections, serve
 * other clients, and limit its memory. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/logger.h"
#include "replog.pb-c.h"
#include "rpc/admission.h"
#include "rpc/tls_impl.h"
#include "rpc_certs.h"
#include "rpc_echo.h"
#include "rpc_raw.h"
#include "rpc_tunnel.h"

enum {
    PATIENT_MS = 20000, /* timeout for events that must happen even on a busy machine */
    HANDSHAKE_MS = 300,
    TLS_HANDSHAKE_MS = 1500, /* a busy machine takes its time for the cryptography */
    KEEPALIVE_MS = 400,
    MAX_CONNECTIONS = 40,
    FLOOD_BYTES = 64 * 1024 * 1024, /* a flood that gets this far was not stopped */
#ifdef __SANITIZE_THREAD__          /* ThreadSanitizer needs memory for all data */
    GROWTH_BYTES = 512 * 1024 * 1024
#else
    GROWTH_BYTES = 64 * 1024 * 1024
#endif
};

static struct rpc_server *server;
static struct rpc_channel *channel;

/* By default, AddressSanitizer keeps freed memory, which would hide the effects that are measured
 * here. */
const char *__asan_default_options(void);
const char *__asan_default_options(void) {
    return "quarantine_size_mb=4";
}

static uint64_t resident_bytes(void) {
    unsigned long all = 0, resident = 0;
    FILE *f = fopen("/proc/self/statm", "r");
    assert_non_null(f);
    assert_int_equal(fscanf(f, "%lu %lu", &all, &resident), 2);
    fclose(f);
    return (uint64_t)resident * 4096;
}

static void sleep_ms(long ms) {
    struct timespec ts = {ms / 1000, ms % 1000 * 1000000};
    nanosleep(&ts, NULL);
}

static bool healthy(void) {
    Replog__V1__StatusRequest q = REPLOG__V1__STATUS_REQUEST__INIT;
    replog_error err = {0};
    replog_status status =
        rpc_unary(channel, &replog__v1__log__descriptor, "Status", &q.base, 5000, NULL, NULL, &err);
    if (status) fprintf(stderr, "healthy: %s\n", err.text);
    return status == REPLOG_OK;
}

static int dial(void) {
    uint16_t port = rpc_server_port(server);
    return echo_tls ? tunnel_dial(echo_tls, port) : raw_dial(port);
}

/* Sends `once`, and then `again` repeatedly, without reading replies. Returns true if the server
 * closed the connection. */
static bool flood_is_stopped(const struct bytes *once, const struct bytes *again) {
    int fd = dial();
    bool stopped = !send_all(fd, once->data, once->size);
    for (size_t sent = 0; sent < FLOOD_BYTES && !stopped; sent += again->size)
        stopped = !send_all(fd, again->data, again->size);
    stopped = stopped && hung_up(fd, PATIENT_MS);
    close(fd);
    return stopped;
}

static struct bytes once, again;

static void begin_flood(void) {
    once.size = again.size = 0;
    put_preface(&once);
}

static void fill(void (*add)(uint32_t i)) {
    for (uint32_t i = 0; again.size < sizeof again.data - 4096; i++) add(i);
}

static void permit(void *user, const struct rpc_call *call, const char *path,
                   struct rpc_permission *permission) {
    (void)user;
    (void)call;
    permission->is_public = strncmp(path, "/grpc.health.", 13) == 0;
    if (permission->is_public) permission->max_message_bytes = 8;
    permission->is_privileged = permission->is_public || strcmp(path, "/replog.v1.Log/Status") == 0;
}

static void start_server(uint32_t handshake_ms, uint32_t keepalive_ms) {
    char address[64];
    struct rpc_server_options o = {.handshake_ms = handshake_ms,
                                   .keepalive_ms = keepalive_ms,
                                   .limits.max_connections = MAX_CONNECTIONS,
                                   .permit = permit};
    server = echo_start(&o, address);
    struct rpc_channel_options c = {.address = address, .tls = echo_tls};
    assert_int_equal(rpc_channel_open(&c, &channel, NULL), REPLOG_OK);
    assert_true(healthy());
}

static int set_up(void **state) {
    (void)state;
    start_server(echo_tls ? TLS_HANDSHAKE_MS : HANDSHAKE_MS, KEEPALIVE_MS);
    return 0;
}

/* For tests whose silent connections must stay open, also on a busy machine. */
static int set_up_patient(void **state) {
    (void)state;
    start_server(PATIENT_MS, PATIENT_MS);
    return 0;
}

/* Checks after every attack that another client is still served, and that the server has freed
 * everything. */
static int tear_down(void **state) {
    (void)state;
    assert_true(healthy());
    struct rpc_stats stats;
    for (int i = 0; i < 400; i++) {
        rpc_server_stats(server, &stats);
        if (stats.connections == 1 && stats.calls_open == 0) break;
        sleep_ms(10);
    }
    assert_int_equal(stats.connections, 1);
    assert_int_equal(stats.calls_open, 0);
    assert_int_equal(stats.buffered_bytes, 0);
    rpc_channel_close(channel);
    rpc_server_drain(server, 1000);
    return 0;
}

/* ---- Garbage, silence, slowness */

static void test_garbage(void **state) {
    (void)state;
    uint64_t seed = 42;
    for (int round = 0; round < 60; round++) {
        int fd = dial();
        uint8_t junk[4096];
        for (size_t i = 0; i < sizeof junk; i++) junk[i] = (uint8_t)rng_next(&seed);
        static struct bytes b;
        b.size = 0;
        if (round % 3 == 1) put(&b, "GET / HTTP/1.1\r\nHost: x\r\n\r\n", 27);
        if (round % 3 == 2) put_preface(&b); /* followed by frames of random types and lengths */
        put(&b, junk, 1 + rng_next(&seed) % sizeof junk);
        if (round % 3 == 2)
            for (size_t i = 33; i + 9 < b.size; i += 40) b.data[i] = b.data[i + 1] = 0;
        send_all(fd, b.data, b.size);
        if (round % 2) shutdown(fd, SHUT_WR);
        assert_true(hung_up(fd, PATIENT_MS));
        close(fd);
    }
}

static void test_half_open(void **state) {
    (void)state;
    static struct bytes b;
    b.size = 0;
    put_preface(&b);
    static const size_t cuts[] = {0, 1, 10, 24, 28, 32};
    int fds[6];
    uint64_t begun = clock_mono_ms();
    for (int i = 0; i < 6; i++) {
        fds[i] = dial();
        send_all(fds[i], b.data, cuts[i]);
    }
    for (int i = 0; i < 6; i++) {
        assert_true(hung_up(fds[i], PATIENT_MS));
        close(fds[i]);
    }
    assert_in_range(clock_mono_ms() - begun, HANDSHAKE_MS - 50, HANDSHAKE_MS + PATIENT_MS);
}

static void test_slow(void **state) {
    (void)state;
    static struct bytes b;
    b.size = 0;
    put_preface(&b);
    int fd = dial();
    uint64_t begun = clock_mono_ms();
    size_t sent = 0;
    for (; sent < b.size && send_all(fd, b.data + sent, 1); sent++) sleep_ms(60);
    assert_true(sent < b.size); /* the server did not wait for the whole preface */
    assert_true(hung_up(fd, PATIENT_MS));
    assert_true(clock_mono_ms() - begun < HANDSHAKE_MS + PATIENT_MS);
    close(fd);
}

/* A client that sends a request and then nothing, like a stopped process. */
static void test_silent(void **state) {
    (void)state;
    static struct bytes b;
    b.size = 0;
    put_preface(&b);
    put_request(&b, 1, "/replog.v1.Log/AppendStream", END_HEADERS);
    int fd = dial();
    send_all(fd, b.data, b.size);
    uint64_t begun = clock_mono_ms();
    assert_true(hung_up(fd, PATIENT_MS));
    assert_in_range(clock_mono_ms() - begun, KEEPALIVE_MS, 4 * KEEPALIVE_MS + PATIENT_MS);
    close(fd);
}

static void test_idle_connections_make_room(void **state) {
    (void)state;
    enum { N = ADMISSION_FEWEST_NEW + 20 };
    int fds[N];
    char address[64];
    struct rpc_server_options patient = {0}; /* closes no connection for its silence */
    struct rpc_server *other = echo_start(&patient, address);
    static struct bytes b;
    b.size = 0;
    put_preface(&b);
    for (int i = 0; i < N; i++) {
        fds[i] = raw_dial(rpc_server_port(other));
        send_all(fds[i], b.data, i % 3 ? b.size : 0);
    }
    for (int i = 0; i < 20; i++) assert_true(hung_up(fds[i], PATIENT_MS));
    struct rpc_stats stats;
    rpc_server_stats(other, &stats);
    assert_int_equal(stats.connections_replaced, 20);
    assert_int_equal(stats.connections_refused, 0);
    for (int i = 0; i < N; i++) close(fds[i]);
    rpc_server_drain(other, 1000);
}

/* Opens a call on MAX_CONNECTIONS connections. */
static void open_calls(int fds[MAX_CONNECTIONS], const char *path) {
    static struct bytes b;
    b.size = 0;
    put_preface(&b);
    put_request(&b, 1, path, END_HEADERS);
    for (int i = 0; i < MAX_CONNECTIONS; i++) {
        fds[i] = dial();
        send_all(fds[i], b.data, b.size);
        assert_true(ping_is_answered(fds[i], PATIENT_MS)); /* the call has taken its place */
    }
    struct rpc_stats stats;
    rpc_server_stats(server, &stats);
    assert_true(stats.calls_open >= MAX_CONNECTIONS);
    assert_int_equal(stats.privileged, 1);
}

/* Calls Append on a new channel. */
static replog_status append_elsewhere(replog_error *err) {
    char address[64];
    snprintf(address, sizeof address, "127.0.0.1:%u", (unsigned)rpc_server_port(server));
    struct rpc_channel *other;
    Replog__V1__AppendRequest q = REPLOG__V1__APPEND_REQUEST__INIT;
    assert_int_equal(
        rpc_channel_open(&(struct rpc_channel_options){.address = address}, &other, NULL),
        REPLOG_OK);
    replog_status status = rpc_unary(other, &replog__v1__log__descriptor, "Append", &q.base,
                                     PATIENT_MS, NULL, NULL, err);
    rpc_channel_close(other);
    return status;
}

/* Ordinary clients with open calls cannot keep out administrators, but others like them. */
static void test_connections_with_open_calls(void **state) {
    (void)state;
    int fds[MAX_CONNECTIONS];
    replog_error err;
    open_calls(fds, "/replog.v1.Log/AppendStream");
    assert_true(healthy());
    assert_int_equal(append_elsewhere(&err), REPLOG_RESOURCE_EXHAUSTED);
    assert_non_null(strstr(err.text, "limit 40 (max_connections)"));
    for (int i = 0; i < MAX_CONNECTIONS; i++) close(fds[i]);
}

/* Clients without credentials cannot keep out any others. */
static void test_open_health_checks(void **state) {
    (void)state;
    int fds[MAX_CONNECTIONS];
    replog_error err;
    open_calls(fds, "/grpc.health.v1.Health/Watch");
    assert_int_equal(append_elsewhere(&err), REPLOG_OK);
    for (int i = 0; i < MAX_CONNECTIONS; i++) close(fds[i]);
}

/* ---- Floods */

static void add_ping(uint32_t i) {
    (void)i;
    put_frame(&again, PING, 0, 0, "12345678", 8);
}
static void add_settings(uint32_t i) {
    (void)i;
    put_frame(&again, SETTINGS, 0, 0, NULL, 0);
}
static void add_priority(uint32_t i) {
    put_frame(&again, PRIORITY, 0, 2 * i + 1, "\0\0\0\0\1", 5);
}
static void add_unknown(uint32_t i) {
    (void)i;
    put_frame(&again, UNKNOWN, 0, 0, "x", 1);
}
static void add_empty_data(uint32_t i) {
    (void)i;
    put_frame(&again, DATA, 0, 1, NULL, 0);
}
static void add_continuation(uint32_t i) {
    (void)i;
    put_frame(&again, CONTINUATION, 0, 1, NULL, 0);
}

static void test_control_floods(void **state) {
    (void)state;
    uint64_t before = resident_bytes();
    static void (*const kinds[])(uint32_t) = {add_ping, add_settings, add_priority, add_unknown};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        begin_flood();
        fill(kinds[i]);
        if (!flood_is_stopped(&once, &again)) fail_msg("flood %zu was not stopped", i);
        assert_true(healthy());
    }
    begin_flood();
    put_request(&once, 1, "/replog.v1.Log/AppendStream", END_HEADERS);
    fill(add_empty_data);
    assert_true(flood_is_stopped(&once, &again));
    begin_flood();
    put_request(&once, 1, "/replog.v1.Log/AppendStream", 0);
    fill(add_continuation);
    assert_true(flood_is_stopped(&once, &again));
    assert_true(resident_bytes() < before + GROWTH_BYTES);
}

/* Opens and resets many streams, or makes the server reset them. */
static bool stream_flood_is_stopped(void (*add)(struct bytes *, uint32_t)) {
    static struct bytes b;
    b.size = 0;
    put_preface(&b);
    int fd = dial();
    bool open = true;
    size_t sent = 0;
    for (uint32_t id = 1; open && sent < FLOOD_BYTES; id += 2) {
        add(&b, id);
        if (b.size < sizeof b.data - 1024) continue;
        open = send_all(fd, b.data, b.size);
        sent += b.size;
        b.size = 0;
    }
    bool stopped = !open && hung_up(fd, PATIENT_MS);
    close(fd);
    return stopped;
}

static void add_reset(struct bytes *b, uint32_t id) {
    put_request(b, id, "/replog.v1.Log/AppendStream", END_HEADERS);
    put_frame(b, RST_STREAM, 0, id, "\0\0\0\x8", 4);
}
static void add_bad_update(struct bytes *b, uint32_t id) {
    put_request(b, id, "/replog.v1.Log/AppendStream", END_HEADERS);
    put_frame(b, WINDOW_UPDATE, 0, id, "\0\0\0\0", 4);
}
static void add_bad_request(struct bytes *b, uint32_t id) {
    static struct bytes h;
    h.size = 0;
    put_field(&h, "Bad Name", "x");
    put_frame(b, HEADERS, END_HEADERS, id, h.data, h.size);
}

static void test_stream_floods(void **state) {
    (void)state;
    uint64_t before = resident_bytes();
    assert_true(stream_flood_is_stopped(add_reset));
    assert_true(healthy());
    assert_true(stream_flood_is_stopped(add_bad_update));
    assert_true(healthy());
    assert_true(stream_flood_is_stopped(add_bad_request));
    assert_true(resident_bytes() < before + GROWTH_BYTES);
}

static void test_large_headers(void **state) {
    (void)state;
    static struct bytes h;
    int fd = dial();
    once.size = 0;
    put_preface(&once);
    send_all(fd, once.data, once.size);
    for (uint32_t id = 1; id < 200; id += 2) {
        once.size = h.size = 0;
        char value[250];
        memset(value, 'v', sizeof value);
        value[249] = 0;
        while (h.size < 16000) put_field(&h, "x-filler", value);
        put_frame(&once, HEADERS, 0, id, h.data, h.size);
        put_frame(&once, CONTINUATION, END_HEADERS, id, h.data, h.size);
        if (!send_all(fd, once.data, once.size)) break;
    }
    struct rpc_stats stats;
    rpc_server_stats(server, &stats);
    assert_true(stats.calls_open < 10);
    close(fd);
}

/* ---- Messages */

/* Sends empty messages without reading the replies. The server must stop reading. */
static void add_empty_message(uint32_t i) {
    (void)i;
    put_frame(&again, DATA, 0, 1, "\0\0\0\0\0", 5);
}

static void test_empty_messages(void **state) {
    (void)state;
    uint64_t before = resident_bytes();
    begin_flood();
    put_request(&once, 1, "/replog.v1.Log/AppendStream", END_HEADERS);
    fill(add_empty_message);
    assert_true(flood_is_stopped(&once, &again));
    assert_true(resident_bytes() < before + GROWTH_BYTES);
}

/* Starts many messages without finishing them, on many streams of several connections. Together
 * they must stay within the memory limit. */
enum { HALF_CONNECTIONS = 6, HALF_STREAMS = 60, HALF_FRAMES = 40 };
struct half_sender {
    pthread_t thread;
    int fd;
    _Atomic bool done;
};

static void *send_halves(void *arg) {
    struct half_sender *sender = arg;
    static const uint8_t zeros[16000];
    struct bytes b = {.size = 0};
    put_preface(&b);
    for (uint32_t s = 0; s < HALF_STREAMS; s++) {
        put_request(&b, 2 * s + 1, "/replog.v1.Log/Append", END_HEADERS);
        put_frame(&b, DATA, 0, 2 * s + 1, "\0\0\x3f\0\0", 5);
    }
    bool open = send_all(sender->fd, b.data, b.size);
    for (uint32_t i = 0; open && i < HALF_STREAMS * HALF_FRAMES; i++) {
        b.size = 0;
        put_frame(&b, DATA, 0, 2 * (i % HALF_STREAMS) + 1, zeros, sizeof zeros);
        open = send_all(sender->fd, b.data, b.size);
    }
    atomic_store(&sender->done, true);
    return NULL;
}

static void test_half_messages(void **state) {
    (void)state;
    uint64_t before = resident_bytes();
    struct half_sender senders[HALF_CONNECTIONS] = {0};
    for (int c = 0; c < HALF_CONNECTIONS; c++) {
        senders[c].fd = dial();
        assert_int_equal(pthread_create(&senders[c].thread, NULL, send_halves, &senders[c]), 0);
    }
    uint64_t most = 0;
    for (int c = 0; c < HALF_CONNECTIONS;) {
        struct rpc_stats stats;
        rpc_server_stats(server, &stats);
        if (stats.buffered_bytes > most) most = stats.buffered_bytes;
        if (atomic_load(&senders[c].done)) c++;
        sched_yield();
    }
    for (int c = 0; c < HALF_CONNECTIONS; c++) pthread_join(senders[c].thread, NULL);
    assert_true(healthy());
    assert_true(most > 1024 * 1024);
    assert_true(most <= 32u * 1024 * 1024 + HALF_CONNECTIONS * 65536);
    assert_true(resident_bytes() < before + GROWTH_BYTES);
    for (int c = 0; c < HALF_CONNECTIONS; c++) close(senders[c].fd);
}

/* Returns true if the server sends a frame of that type, with that flag, for a stream. */
static bool receives(int fd, uint8_t type, uint8_t flag, uint8_t stream) {
    uint8_t reply[4096];
    size_t n = 0;
    bool found = false;
    for (int i = 0; i < 20 && !found; i++) {
        struct pollfd pfd = {.fd = fd, .events = POLLIN};
        if (poll(&pfd, 1, PATIENT_MS) <= 0) break;
        ssize_t k = recv(fd, reply + n, sizeof reply - n, 0);
        if (k <= 0) break;
        n += (size_t)k;
        for (size_t at = 0; at + 9 <= n;) {
            size_t size = (size_t)reply[at] << 16 | (size_t)reply[at + 1] << 8 | reply[at + 2];
            found |=
                reply[at + 3] == type && (reply[at + 4] & flag) == flag && reply[at + 8] == stream;
            at += 9 + size;
        }
    }
    return found;
}

/* Returns true if the server ends a stream with trailers. The status is encoded with HPACK, and not
 * checked. */
static bool is_answered(int fd, uint8_t stream) {
    return receives(fd, HEADERS, END_STREAM, stream);
}

/* The trailers of a request arrive after the call was permitted. They must not count as its
 * metadata, which names the caller of a forwarded call. */
static void test_trailers_of_a_request(void **state) {
    (void)state;
    static struct bytes b, trailers;
    b.size = trailers.size = 0;
    put_preface(&b);
    put_request(&b, 1, "/replog.v1.Log/Append", END_HEADERS);
    put_frame(&b, DATA, 0, 1, "\0\0\0\0\0", 5);
    put_field(&trailers, "replog-echo", "x"); /* as metadata, it makes the call fail */
    put_frame(&b, HEADERS, END_HEADERS | END_STREAM, 1, trailers.data, trailers.size);
    int fd = dial();
    send_all(fd, b.data, b.size);
    assert_true(receives(fd, DATA, 0, 1));
    close(fd);
}

/* The length prefix announces 4 GiB. The server must refuse the message at once, with an error
 * message. */
static void test_oversize_message(void **state) {
    (void)state;
    int fd = dial();
    once.size = 0;
    put_preface(&once);
    put_request(&once, 1, "/replog.v1.Log/Append", END_HEADERS);
    put_frame(&once, DATA, 0, 1, "\0\xff\xff\xff\xff", 5);
    send_all(fd, once.data, once.size);
    assert_true(is_answered(fd, 1));
    once.size = 0; /* the limit of a single call */
    put_request(&once, 3, "/grpc.health.v1.Health/Check", END_HEADERS);
    put_frame(&once, DATA, 0, 3, "\0\0\0\0\x09", 5);
    send_all(fd, once.data, once.size);
    assert_true(is_answered(fd, 3));
    close(fd);
}

/* A header of 100,000 bytes in frames of 16,384 bytes, which arrive in pieces of all sizes. The
 * next call on the connection must work. */
static void test_long_header(void **state) {
    (void)state;
    static const uint8_t begin[] = {0, 1, 'x', 0x7f, 0xa1, 0x8c, 0x06};
    static uint8_t block[sizeof begin + 100000];
    memcpy(block, begin, sizeof begin);
    memset(block + sizeof begin, 'v', 100000);
    int fd = dial();
    once.size = 0;
    put_preface(&once);
    put_request(&once, 1, "/replog.v1.Log/Append", 0);
    send_all(fd, once.data, once.size);
    for (size_t at = 0, n; at < sizeof block; at += n) {
        n = sizeof block - at < 16384 ? sizeof block - at : 16384;
        once.size = 0;
        put_frame(&once, CONTINUATION, at + n == sizeof block ? END_HEADERS : 0, 1, block + at, n);
        for (size_t sent = 0, piece = 1; sent < once.size; sent += piece, piece = 3 * piece + 1) {
            if (piece > once.size - sent) piece = once.size - sent;
            assert_true(send_all(fd, once.data + sent, piece));
            sleep_ms(1);
        }
    }
    assert_true(is_answered(fd, 1));
    once.size = 0;
    put_request(&once, 3, "/replog.v1.Log/Append", END_HEADERS);
    put_frame(&once, DATA, END_STREAM, 3, "\0\0\0\0\1x", 6);
    assert_true(send_all(fd, once.data, once.size));
    assert_true(is_answered(fd, 3));
    close(fd);
}

/* The client does not read replies. They must not pile up in memory. */
static void test_reader_that_stops(void **state) {
    (void)state;
    uint64_t before = resident_bytes();
    int fds[8];
    Replog__V1__ReadRequest q = REPLOG__V1__READ_REQUEST__INIT;
    q.from_seq = 1u << 30;
    q.to_seq = 60000;
    uint8_t message[64] = {0};
    size_t n = replog__v1__read_request__pack(&q, message + 5);
    message[4] = (uint8_t)n;
    for (int i = 0; i < 8; i++) {
        fds[i] = dial();
        once.size = 0;
        put_preface(&once);
        for (uint32_t s = 1; s < 40; s += 2) {
            put_request(&once, s, "/replog.v1.Log/Read", END_HEADERS);
            put_frame(&once, DATA, END_STREAM, s, message, n + 5);
            put_frame(&once, WINDOW_UPDATE, 0, s, "\x3f\0\0\0", 4);
        }
        put_frame(&once, WINDOW_UPDATE, 0, 0, "\x3f\0\0\0", 4);
        send_all(fds[i], once.data, once.size);
    }
    sleep_ms(300);
    assert_true(healthy());
    assert_true(resident_bytes() < before + GROWTH_BYTES);
    for (int i = 0; i < 8; i++) close(fds[i]);
}

/* Closes the connection after every possible number of bytes. */
static void test_cut_anywhere(void **state) {
    (void)state;
    once.size = 0;
    put_preface(&once);
    put_request(&once, 1, "/replog.v1.Log/AppendStream", END_HEADERS);
    put_frame(&once, DATA, 0, 1, "\0\0\0\0\3abc", 8);
    put_frame(&once, DATA, END_STREAM, 1, "\0\0\0\0\1x", 6);
    for (size_t cut = 1; cut <= once.size; cut++) {
        int fd = dial();
        send_all(fd, once.data, cut);
        close(fd);
        /* Also limits the pace: all handshakes at once would delay a PING beyond KEEPALIVE_MS. */
        assert_true(healthy());
    }
}

/* ---- Clients that are connected to a wrong server */

static _Atomic int outcome;

static void on_outcome(struct rpc_call *call, replog_status status, const char *text) {
    (void)call;
    (void)text;
    outcome = (int)status;
}

static int listen_anywhere(char to[64]) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in sa = {.sin_family = AF_INET};
    sa.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof sa;
    assert_int_equal(bind(listener, (struct sockaddr *)&sa, sizeof sa), 0);
    assert_int_equal(listen(listener, 8), 0);
    getsockname(listener, (struct sockaddr *)&sa, &size);
    snprintf(to, 64, "127.0.0.1:%u", (unsigned)ntohs(sa.sin_port));
    return listener;
}

enum { SHORT_MS = 200 }; /* for a client that has to give up */

/* Returns the outcome of a call to a server that sends `answer` and nothing else. The client waits
 * for `patience_ms`. */
static int outcome_within(uint32_t patience_ms, const void *answer, size_t size_bytes) {
    char to[64];
    int listener = listen_anywhere(to);
    struct rpc_channel_options o = {
        .address = to, .connect_ms = patience_ms, .keepalive_ms = patience_ms};
    struct rpc_channel *c;
    assert_int_equal(rpc_channel_open(&o, &c, NULL), REPLOG_OK);
    struct rpc_handlers handlers = {.closed = on_outcome};
    outcome = -1;
    struct rpc_call *call = rpc_start(c, "/x.Y/Z", 0, &handlers, NULL);
    int fd = accept(listener, NULL, NULL);
    uint8_t request[4096];
    for (ssize_t n = 0; n < 110;) { /* wait for preface, SETTINGS and the request's headers */
        ssize_t k = recv(fd, request + n, sizeof request - (size_t)n, 0);
        assert_true(k > 0);
        n += k;
    }
    send_all(fd, answer, size_bytes);
    uint64_t begun = clock_mono_ms();
    while (outcome < 0 && clock_mono_ms() - begun < PATIENT_MS) sleep_ms(5);
    if (size_bytes == 0) assert_true(rpc_channel_timed_out(c));
    if (patience_ms > SHORT_MS) assert_false(rpc_channel_timed_out(c));
    rpc_call_unref(call);
    close(fd);
    close(listener);
    rpc_channel_close(c);
    return outcome;
}

/* Returns the outcome like outcome_within, but the client does not give up. */
static int outcome_of(const void *answer, size_t size_bytes) {
    return outcome_within(10 * PATIENT_MS, answer, size_bytes);
}

static void test_false_server(void **state) {
    (void)state;
    static struct bytes b;
    assert_int_equal(outcome_of("HTTP/1.1 400 Bad Request\r\n\r\n", 28), REPLOG_UNAVAILABLE);
    assert_int_equal(outcome_within(SHORT_MS, "", 0), REPLOG_UNAVAILABLE);
    assert_int_equal(outcome_within(SHORT_MS, "\0\0\0", 3), REPLOG_UNAVAILABLE);
    b.size = 0;
    put_frame(&b, SETTINGS, 0, 0, NULL, 0); /* without an answer to keepalive */
    assert_int_equal(outcome_within(SHORT_MS, b.data, b.size), REPLOG_UNAVAILABLE);
    /* an HTTP response without gRPC: the result depends on :status */
    static const struct {
        const char *http;
        replog_status status;
    } cases[] = {{"503", REPLOG_UNAVAILABLE},
                 {"404", REPLOG_UNIMPLEMENTED},
                 {"403", REPLOG_PERMISSION_DENIED},
                 {"200", REPLOG_INTERNAL}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        static struct bytes h;
        h.size = 0;
        put(&h, "\x08\x03", 2);
        put(&h, cases[i].http, 3);
        b.size = 0;
        put_frame(&b, SETTINGS, 0, 0, NULL, 0);
        put_frame(&b, HEADERS, END_HEADERS | END_STREAM, 1, h.data, h.size);
        assert_int_equal(outcome_of(b.data, b.size), cases[i].status);
    }
    b.size = 0;
    put_frame(&b, SETTINGS, 0, 0, NULL, 0);
    put_frame(&b, RST_STREAM, 0, 1, "\0\0\0\x7", 4); /* REFUSED_STREAM */
    assert_int_equal(outcome_of(b.data, b.size), REPLOG_UNAVAILABLE);
    b.size = 0;
    put_frame(&b, SETTINGS, 0, 0, NULL, 0);
    put_frame(&b, GOAWAY, 0, 0, "\0\0\0\0\0\0\0\0", 8); /* no stream was processed */
    assert_int_equal(outcome_of(b.data, b.size), REPLOG_UNAVAILABLE);
}

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    log_set_level(LOG_WARN);
#define T(name)       cmocka_unit_test_setup_teardown(name, set_up, tear_down)
#define PATIENT(name) cmocka_unit_test_setup_teardown(name, set_up_patient, tear_down)
    const struct CMUnitTest plain[] = {T(test_idle_connections_make_room),
                                       PATIENT(test_connections_with_open_calls),
                                       PATIENT(test_open_health_checks), T(test_false_server)},
                            both[] = {T(test_garbage),
                                      T(test_half_open),
                                      T(test_slow),
                                      T(test_silent),
                                      T(test_control_floods),
                                      T(test_stream_floods),
                                      T(test_large_headers),
                                      T(test_empty_messages),
                                      T(test_half_messages),
                                      T(test_trailers_of_a_request),
                                      T(test_oversize_message),
                                      T(test_long_header),
                                      T(test_reader_that_stops),
                                      T(test_cut_anywhere)};
    int failed = cmocka_run_group_tests(plain, NULL, NULL);
    failed += cmocka_run_group_tests_name("without TLS", both, NULL, NULL);
    certs_write(&(struct certs_subject){.name = "node", .role = "member", .host = "127.0.0.1"});
    echo_tls = certs_open("node", NULL);
    failed += cmocka_run_group_tests_name("with TLS", both, NULL, NULL);
    certs_remove();
    fflush(NULL);
    _exit(failed != 0); /* nng's threads never end */
}
