/* Tests rpc/transport.h over TCP, and partly over TLS: short writes, closed connections, failed
 * dials, and closing at any moment. */
#include <netinet/in.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/thread.h"
#include "rpc/tls_impl.h"
#include "rpc_certs.h"
#include "rpc_raw.h"

enum { PATIENT_MS = 20000, MAX_ACCEPTED = 300 };

/* ---- A stream and its owner */

struct end {
    struct mutex mu; /* held during calls of the stream, as transport.h requires */
    struct cond changed;
    struct byte_stream *stream;
    unsigned events, n_ready;
    bool closed;
    _Atomic bool late; /* `ready` was called after `close` had returned */
};

static void on_ready(void *user, unsigned events) {
    struct end *end = user;
    mutex_lock(&end->mu);
    end->events |= events;
    end->n_ready++;
    if (end->closed) atomic_store(&end->late, true);
    cond_broadcast(&end->changed);
    mutex_unlock(&end->mu);
}

static struct end *end_new(struct byte_stream *stream) {
    struct end *end = calloc(1, sizeof *end);
    CHECK(end != NULL);
    mutex_init(&end->mu);
    cond_init(&end->changed);
    end->stream = stream;
    if (stream) {
        stream->ready = on_ready;
        stream->user = end;
    }
    return end;
}

static void end_close(struct end *end) {
    end->stream->ops->close(end->stream);
    mutex_lock(&end->mu);
    end->closed = true;
    mutex_unlock(&end->mu);
}

static void end_free(struct end *end) {
    if (!end->closed) end_close(end);
    assert_false(end->late);
    cond_destroy(&end->changed);
    mutex_destroy(&end->mu);
    free(end);
}

/* Waits until `ready` has reported one of the events. Returns false if it does not come in time. */
static bool await_event(struct end *end, unsigned events, uint64_t timeout_ms) {
    uint64_t until = clock_mono_ms() + timeout_ms;
    bool in_time = true;
    while (!(end->events & events) && in_time)
        in_time = cond_wait_until(&end->changed, &end->mu, until);
    bool came = end->events & events;
    end->events &= ~events;
    return came;
}

static void wait_for(struct end *end, unsigned event) {
    end->stream->ops->wait(end->stream, event);
    assert_true(await_event(end, event, PATIENT_MS));
}

/* Reads at least one byte. Returns 0 if the stream has ended. */
static size_t read_some(struct end *end, void *bytes, size_t capacity) {
    ssize_t n;
    mutex_lock(&end->mu);
    while ((n = end->stream->ops->read(end->stream, bytes, capacity)) == STREAM_AGAIN)
        wait_for(end, STREAM_READABLE);
    mutex_unlock(&end->mu);
    assert_true(n > 0 || n == STREAM_FAILED);
    return n > 0 ? (size_t)n : 0;
}

/* ---- A listener, and connected pairs */

static const struct transport *transport = &transport_tcp;
static struct tls_transport tls;
static struct listener *listener;
static char address[32];
static uint16_t port;
static struct mutex accepted_mu = MUTEX_INITIALIZER;
static struct cond accepted_one = COND_INITIALIZER;
static struct byte_stream *accepted[MAX_ACCEPTED];
static size_t n_accepted;
static _Atomic bool refuse;

static uint32_t on_accepted(void *user, struct byte_stream *stream) {
    assert_ptr_equal(user, &listener);
    if (refuse) {
        stream->ops->close(stream);
        return 0;
    }
    mutex_lock(&accepted_mu);
    assert_true(n_accepted < MAX_ACCEPTED);
    accepted[n_accepted++] = stream;
    cond_signal(&accepted_one);
    mutex_unlock(&accepted_mu);
    return 0;
}

static struct end *accept_end(void) {
    bool in_time = true;
    uint64_t until = clock_mono_ms() + PATIENT_MS;
    mutex_lock(&accepted_mu);
    while (n_accepted == 0 && in_time)
        in_time = cond_wait_until(&accepted_one, &accepted_mu, until);
    assert_true(n_accepted > 0);
    struct byte_stream *stream = accepted[--n_accepted];
    mutex_unlock(&accepted_mu);
    return end_new(stream);
}

static struct end *dial(const char *to) {
    struct end *end = end_new(NULL);
    mutex_lock(&end->mu);
    end->stream = transport->dial(transport, to, on_ready, end);
    mutex_unlock(&end->mu);
    assert_non_null(end->stream);
    return end;
}

static struct end *dialled(const char *to) {
    struct end *end = dial(to);
    mutex_lock(&end->mu);
    assert_true(await_event(end, STREAM_WRITABLE, PATIENT_MS));
    mutex_unlock(&end->mu);
    return end;
}

static int set_up(void **state) {
    (void)state;
    refuse = false;
    assert_int_equal(
        transport->listen(transport, "127.0.0.1:0", on_accepted, &listener, &listener, &port, NULL),
        REPLOG_OK);
    snprintf(address, sizeof address, "127.0.0.1:%u", (unsigned)port);
    return 0;
}

static int set_up_tls(void **state) {
    tls_transport_init(&tls, certs_open("node", NULL));
    transport = &tls.base;
    return set_up(state);
}

static int tear_down(void **state) {
    (void)state;
    transport->stop(listener);
    assert_int_equal(n_accepted, 0);
    return 0;
}

static int tear_down_tls(void **state) {
    int failed = tear_down(state);
    transport = &transport_tcp;
    rpc_tls_close(tls.tls);
    return failed;
}

/* ---- Tests */

static uint8_t nth_byte(uint64_t i) {
    return (uint8_t)(i * 31 >> 3);
}

static _Atomic uint64_t n_correct;

static void *read_all(void *arg) {
    struct end *end = arg;
    static uint8_t bytes[100000];
    uint64_t at = 0;
    for (size_t n; (n = read_some(end, bytes, 1 + at % sizeof bytes)) > 0;)
        for (size_t i = 0; i < n; i++, at++) n_correct += bytes[i] == nth_byte(at);
    return NULL;
}

/* Writes must stop while the peer does not read, and continue later. They may end in the middle of
 * any piece. */
static void test_short_writes(void **state) {
    (void)state;
    enum { TOTAL = 40000000, PIECE = 300001 };
    static uint8_t bytes[TOTAL];
    for (size_t i = 0; i < TOTAL; i++) bytes[i] = nth_byte(i);
    struct end *out = dialled(address), *in = accept_end();
    struct thread reader;
    size_t at = 0, n_blocked = 0, n_short = 0, n_early = 0;
    n_correct = 0;
    mutex_lock(&out->mu);
    while (at < TOTAL) {
        struct iovec iov[STREAM_IOV_MAX];
        unsigned n = 0;
        size_t size = 0;
        for (; n < STREAM_IOV_MAX && at + size < TOTAL; n++) {
            size_t piece = TOTAL - at - size < PIECE ? TOTAL - at - size : PIECE;
            iov[n] = (struct iovec){bytes + at + size, piece};
            size += piece;
        }
        ssize_t written = out->stream->ops->writev(out->stream, iov, n);
        if (written == STREAM_AGAIN) {
            if (n_blocked == 0) { /* no `ready`, because the peer does not read yet */
                out->stream->ops->wait(out->stream, STREAM_WRITABLE);
                if (await_event(out, STREAM_WRITABLE, 50)) { /* the kernel has found more room */
                    assert_true(++n_early < 20);
                    continue;
                }
                assert_int_equal(thread_start(&reader, "reader", read_all, in, NULL), REPLOG_OK);
            }
            n_blocked++;
            wait_for(out, STREAM_WRITABLE);
            continue;
        }
        assert_true(written > 0 && (size_t)written <= size);
        n_short += (size_t)written < size;
        at += (size_t)written;
    }
    mutex_unlock(&out->mu);
    /* Without short writes, a slow reader would look like one that does not read. */
    assert_true(n_blocked > 0 && n_short > 0);
    end_free(out); /* sends the remaining bytes before it closes */
    thread_join(reader);
    assert_int_equal(n_correct, TOTAL);
    assert_string_equal(in->stream->error, "closed by peer");
    end_free(in);
}

/* `ready` must be called once for each wait, and at once if the event has already happened. */
static void test_wait(void **state) {
    (void)state;
    uint8_t bytes[8];
    struct end *end = dialled(address), *other = accept_end();
    assert_int_equal(end->n_ready, 1);
    mutex_lock(&end->mu);
    assert_int_equal(end->stream->ops->read(end->stream, bytes, 8), STREAM_AGAIN);
    wait_for(end, STREAM_WRITABLE);
    end->stream->ops->wait(end->stream, STREAM_READABLE);
    end->stream->ops->wait(end->stream, STREAM_READABLE);
    assert_false(await_event(end, STREAM_READABLE, 50));
    struct iovec iov = {(void *)(uintptr_t) "abcdefghij", 10};
    assert_int_equal(other->stream->ops->writev(other->stream, &iov, 1), 10);
    assert_true(await_event(end, STREAM_READABLE, PATIENT_MS));
    assert_false(await_event(end, STREAM_READABLE, 50));
    assert_int_equal(end->n_ready, 3);
    assert_int_equal(end->stream->ops->read(end->stream, bytes, 8), 8);
    wait_for(end, STREAM_READABLE); /* the rest is readable at once */
    assert_int_equal(end->stream->ops->read(end->stream, bytes, 8), 2);
    assert_memory_equal(bytes, "ij", 2);
    assert_int_equal(end->stream->ops->read(end->stream, bytes, 8), STREAM_AGAIN);
    mutex_unlock(&end->mu);
    end_free(end);
    end_free(other);
}

/* Data that was sent before the end must be read first. */
static void test_end_after_data(void **state) {
    (void)state;
    for (int i = 0; i < 100; i++) {
        static uint8_t bytes[3000];
        size_t total = 0;
        int fd = raw_dial(port);
        struct end *end = accept_end();
        assert_true(send_all(fd, bytes, sizeof bytes));
        close(fd);
        for (size_t n; (n = read_some(end, bytes, i % 2 ? sizeof bytes : 700)) > 0;) total += n;
        assert_int_equal(total, sizeof bytes);
        assert_non_null(end->stream->error);
        end_free(end);
    }
}

/* Completes the handshake, for which both sides must read. */
static void *read_one(void *arg) {
    uint8_t byte;
    assert_int_equal(read_some(arg, &byte, 1), 1);
    return NULL;
}

/* If a read finds data and the end of the stream, the owner must learn of the end, although no more
 * events follow. */
static void test_end_with_data(void **state) {
    (void)state;
    static uint8_t bytes[3000];
    const struct iovec iov = {bytes, sizeof bytes};
    struct end *out = dialled(address), *in = accept_end();
    struct thread reader;
    assert_int_equal(thread_start(&reader, "reader", read_one, in, NULL), REPLOG_OK);
    mutex_lock(&out->mu);
    while (out->stream->ops->writev(out->stream, &iov, 1) == STREAM_AGAIN)
        wait_for(out, STREAM_WRITABLE);
    mutex_unlock(&out->mu);
    thread_join(reader);
    out->stream->error = "killed"; /* TLS then does not announce the end */
    end_close(out);
    thread_sleep_ms(50); /* until the end has arrived */
    mutex_lock(&in->mu);
    size_t total = 1;
    while (total < sizeof bytes) {
        ssize_t n = in->stream->ops->read(in->stream, bytes, sizeof bytes);
        assert_true(n > 0);
        total += (size_t)n;
    }
    if (!in->stream->has_more) wait_for(in, STREAM_READABLE);
    assert_int_equal(in->stream->ops->read(in->stream, bytes, sizeof bytes), STREAM_FAILED);
    mutex_unlock(&in->mu);
    end_free(out);
    end_free(in);
}

static void test_failed_dials(void **state) {
    (void)state;
    static const char *const nowhere[] = {NULL, "no-such-host.invalid:1"};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in sa = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof sa;
    assert_int_equal(bind(fd, (struct sockaddr *)&sa, size), 0); /* nobody listens on this port */
    assert_int_equal(getsockname(fd, (struct sockaddr *)&sa, &size), 0);
    char closed[32];
    snprintf(closed, sizeof closed, "127.0.0.1:%u", (unsigned)ntohs(sa.sin_port));
    for (size_t i = 0; i < 2; i++) {
        struct end *end = dialled(nowhere[i] ? nowhere[i] : closed);
        assert_non_null(end->stream->error);
        if (i == 0) assert_string_equal(end->stream->error, "Connection refused");
        end_free(end);
    }
    close(fd);
    struct listener *second;
    uint16_t second_port;
    replog_error err;
    assert_int_equal(transport_tcp.listen(&transport_tcp, address, on_accepted, &listener, &second,
                                          &second_port, &err),
                     REPLOG_UNAVAILABLE);
    assert_non_null(strstr(err.text, address));
    assert_int_equal(transport_tcp.listen(&transport_tcp, "127.0.0.1", on_accepted, &listener,
                                          &second, &second_port, &err),
                     REPLOG_INVALID_ARGUMENT);
}

/* "localhost" may have two addresses, and the listener uses only one of them. */
static void test_names(void **state) {
    (void)state;
    char name[32];
    snprintf(name, sizeof name, "localhost:%u", (unsigned)port);
    struct end *out = dialled(name), *in = accept_end();
    assert_null(out->stream->error);
    end_free(out);
    end_free(in);
    for (int i = 0; i < 100; i++) { /* closed while the name is looked up, or soon after */
        out = dial("no-such-host.invalid:1");
        if (i % 4) thread_sleep_ms((uint64_t)(i % 4) - 1);
        end_free(out);
    }
}

static _Atomic bool stop_sending;

static void *send_until_told(void *arg) {
    static const uint8_t bytes[1000];
    while (!stop_sending && send(*(int *)arg, bytes, sizeof bytes, MSG_NOSIGNAL) > 0) {}
    return NULL;
}

/* `ready` must not be called after `close`, even if data arrive. */
static void test_close_while_data_arrives(void **state) {
    (void)state;
    for (int i = 0; i < 200; i++) {
        int fd = raw_dial(port);
        struct end *end = accept_end();
        struct thread sender;
        stop_sending = false;
        assert_int_equal(thread_start(&sender, "sender", send_until_told, &fd, NULL), REPLOG_OK);
        uint8_t bytes[100];
        mutex_lock(&end->mu);
        for (int reads = i % 20; reads > 0; reads--)
            (void)end->stream->ops->read(end->stream, bytes, sizeof bytes);
        end->stream->ops->wait(end->stream, STREAM_READABLE | STREAM_WRITABLE);
        mutex_unlock(&end->mu);
        end_close(end);
        stop_sending = true;
        shutdown(fd, SHUT_RDWR);
        thread_join(sender);
        close(fd);
        end_free(end);
    }
}

static void test_close_while_dialling(void **state) {
    (void)state;
    refuse = true;
    for (int i = 0; i < 200; i++) {
        struct end *end = dial(address);
        if (i % 4) thread_sleep_ms((uint64_t)(i % 4) - 1);
        end_free(end);
    }
    for (unsigned i = 0; i < 1500; i++) { /* some are closed just when they connect */
        struct end *end = dial(address);
        usleep(i % 300);
        end_free(end);
    }
}

/* Connections that are refused at once, or reset before they were accepted, must be harmless. */
static void test_short_lives(void **state) {
    (void)state;
    refuse = true;
    for (int i = 0; i < 200; i++) {
        struct linger at_once = {1, 0};
        int fd = raw_dial(port);
        if (i % 2) setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
        close(fd);
    }
    struct end *end = dialled(address);
    uint8_t byte;
    assert_int_equal(read_some(end, &byte, 1), 0);
    end_free(end);
}

int main(void) {
    signal(SIGPIPE, SIG_IGN);
#define T(name)   cmocka_unit_test_setup_teardown(name, set_up, tear_down)
#define TLS(name) cmocka_unit_test_setup_teardown(name, set_up_tls, tear_down_tls)
    const struct CMUnitTest tests[] = {T(test_short_writes),
                                       T(test_wait),
                                       T(test_end_after_data),
                                       T(test_failed_dials),
                                       T(test_names),
                                       T(test_close_while_data_arrives),
                                       T(test_close_while_dialling),
                                       T(test_short_lives),
                                       T(test_end_with_data),
                                       TLS(test_short_writes),
                                       TLS(test_end_with_data),
                                       TLS(test_close_while_dialling)};
    certs_write(&(struct certs_subject){.name = "node", .role = "member", .host = "127.0.0.1"});
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    certs_remove();
    fflush(NULL);
    _exit(failed != 0); /* nng's threads never end */
}
