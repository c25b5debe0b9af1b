/* Tests which replies the client library accepts as proof that an append is not in the log. A proxy
 * passes each request to the fake cluster, and replaces replies after the cluster has acted. */
#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/socket.h>

#include "client_calls.h"

/* ---- The proxy */

struct page {
    const char *http_status, *type; /* NULL: the stream is reset instead */
    const char *grpc_status;        /* not NULL: only trailers */
    uint32_t reset;
    replog_status status; /* that the client derives */
    const char *words;    /* of its error */
};

static struct {
    int listener;
    char address[32];
    const struct page *_Atomic page;
    atomic_int passes, replaces; /* numbers of calls: first those, then these */
} proxy;

static void send_frame(int fd, uint8_t type, uint8_t flags, const uint8_t *stream,
                       const void *payload, size_t n) {
    uint8_t head[9] = {0, (uint8_t)(n >> 8), (uint8_t)n, type, flags};
    memcpy(head + 5, stream, 4);
    (void)send(fd, head, sizeof head, MSG_NOSIGNAL | MSG_MORE);
    (void)send(fd, payload, n, MSG_NOSIGNAL);
}

static size_t put_header(uint8_t *at, const char *name, const char *value) {
    if (!value) return 0;
    return (size_t)sprintf((char *)at, "%c%c%s%c%s", 0, (int)strlen(name), name, (int)strlen(value),
                           value);
}

/* Replaces a reply. GOAWAY keeps later calls off the connection, whose header table is wrong now.
 * The body does not end, and begins like a message: a client must not wait for it or parse it. */
static void send_page(int fd, const uint8_t *stream, const struct page *page) {
    static const uint8_t connection[4], body[] = "\0\0\0\0\6\x08\x63\x10\x63\x28\1<html>";
    uint8_t bytes[200] = {0};
    memcpy(bytes, stream, 4);
    send_frame(fd, NGHTTP2_GOAWAY, 0, connection, bytes, 8);
    if (!page->http_status) {
        send_frame(fd, NGHTTP2_RST_STREAM, 0, stream, &(uint32_t){htonl(page->reset)}, 4);
        return;
    }
    size_t n = put_header(bytes, ":status", page->http_status);
    n += put_header(bytes + n, "content-type", page->type);
    n += put_header(bytes + n, "grpc-status", page->grpc_status);
    uint8_t flags = NGHTTP2_FLAG_END_HEADERS | (page->grpc_status ? NGHTTP2_FLAG_END_STREAM : 0);
    send_frame(fd, NGHTTP2_HEADERS, flags, stream, bytes, n);
    if (!page->grpc_status) send_frame(fd, NGHTTP2_DATA, 0, stream, body, sizeof body);
}

/* Passes on one frame of the member. Returns false at the end of its connection. */
static bool pass_frame(int member, int client, uint8_t *last_stream, bool *is_replaced) {
    uint8_t frame[4096];
    if (recv(member, frame, 9, MSG_WAITALL) != 9) return false;
    size_t n = (size_t)frame[1] << 8 | frame[2];
    if (n > sizeof frame - 9 || (n && recv(member, frame + 9, n, MSG_WAITALL) != (ssize_t)n))
        return false;
    if (frame[3] == NGHTTP2_HEADERS && frame[8] > *last_stream && !*is_replaced) {
        *last_stream = frame[8];
        *is_replaced = proxy.passes-- <= 0 && proxy.replaces-- > 0;
        if (*is_replaced) send_page(client, frame + 5, proxy.page);
    }
    if (!*is_replaced || frame[3] == NGHTTP2_PING) (void)send(client, frame, 9 + n, MSG_NOSIGNAL);
    return true;
}

static struct sockaddr_in loopback(unsigned port) {
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static void *relay_main(void *arg) {
    struct sockaddr_in to = loopback(fake.ports[0]);
    int client = (int)(intptr_t)arg, member = socket(AF_INET, SOCK_STREAM, 0);
    struct pollfd fds[2] = {{client, POLLIN, 0}, {member, POLLIN, 0}};
    uint8_t bytes[4096], last_stream = 0;
    bool is_replaced = false, is_open = connect(member, (struct sockaddr *)&to, sizeof to) == 0;
    while (is_open && poll(fds, 2, -1) > 0) {
        ssize_t n = fds[0].revents ? recv(client, bytes, sizeof bytes, 0) : 0;
        if (fds[0].revents) is_open = n > 0 && send(member, bytes, (size_t)n, MSG_NOSIGNAL) == n;
        if (fds[1].revents && is_open)
            is_open = pass_frame(member, client, &last_stream, &is_replaced);
    }
    close(client);
    close(member);
    return NULL;
}

static void *proxy_main(void *unused) {
    for (int fd; (fd = accept(proxy.listener, NULL, NULL)) >= 0;) {
        pthread_t id;
        /* NOLINTNEXTLINE(performance-no-int-to-ptr): the argument of the thread is a number */
        if (pthread_create(&id, NULL, relay_main, (void *)(intptr_t)fd) == 0) pthread_detach(id);
    }
    return unused;
}

static int before_all(void **state) {
    (void)state;
    struct sockaddr_in at = loopback(0);
    pthread_t id;
    proxy.listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(proxy.listener, (struct sockaddr *)&at, sizeof at) || listen(proxy.listener, 16) ||
        getsockname(proxy.listener, (struct sockaddr *)&at, &(socklen_t){sizeof at}))
        return -1;
    sprintf(proxy.address, "127.0.0.1:%u", ntohs(at.sin_port));
    return fake_start(3) || pthread_create(&id, NULL, proxy_main, NULL);
}

/* Opens a client whose calls get the page, after the check of the version and `passes` other calls.
 * The cluster acknowledges a used number without comparing the records. */
static replog_client *behind_proxy(const struct page *page, int passes, int replaces,
                                   replog_client_options o) {
    fake_reset();
    fake_lock();
    fake.no_outcomes = true;
    fake_unlock();
    proxy.page = page;
    fake.check_status =
        REPLOG_UNIMPLEMENTED; /* its reply would not fit into a frame of the proxy */
    proxy.passes = 1 + passes;
    proxy.replaces = replaces;
    o.fixed_endpoints = true;
    return open_client(proxy.address, o);
}

static const char html[] = "text/html", grpc[] = "application/grpc";
static const struct page too_large = {"413", html, NULL, 0, REPLOG_UNKNOWN, "HTTP status 413"};
static const struct page pages[] = {
    {"401", html, NULL, 0, REPLOG_UNAUTHENTICATED, "HTTP status 401"},
    {"403", html, NULL, 0, REPLOG_PERMISSION_DENIED, "HTTP status 403"},
    {"404", html, NULL, 0, REPLOG_UNIMPLEMENTED, "HTTP status 404"},
    {"413", html, NULL, 0, REPLOG_UNKNOWN, "HTTP status 413"},
    {"502", html, NULL, 0, REPLOG_UNAVAILABLE, "HTTP status 502"},
    {"503", grpc, NULL, 0, REPLOG_UNAVAILABLE, "HTTP status 503"},
    {"504", NULL, NULL, 0, REPLOG_UNAVAILABLE, "HTTP status 504"},
    {"200", html, NULL, 0, REPLOG_UNKNOWN, "HTTP status 200 with another content type"},
    {"204", grpc, "7", 0, REPLOG_PERMISSION_DENIED, "HTTP status 204"},
    {"502", grpc, "0", 0, REPLOG_UNAVAILABLE, "HTTP status 502"},
    {"200", grpc, "3", 0, REPLOG_INVALID_ARGUMENT, ""},
    {"200", grpc, "6", 0, REPLOG_ALREADY_EXISTS, ""},
    {"200", grpc, "8", 0, REPLOG_RESOURCE_EXHAUSTED, ""},
    {"200", grpc, "9", 0, REPLOG_FAILED_PRECONDITION, ""},
    {"200", grpc, "10", 0, REPLOG_ABORTED, ""},
    {"200", grpc, "12", 0, REPLOG_UNIMPLEMENTED, ""},
    {NULL, NULL, NULL, NGHTTP2_ENHANCE_YOUR_CALM, REPLOG_RESOURCE_EXHAUSTED, "reset"},
    {NULL, NULL, NULL, NGHTTP2_INADEQUATE_SECURITY, REPLOG_PERMISSION_DENIED, "reset"},
    {NULL, NULL, NULL, NGHTTP2_INTERNAL_ERROR, REPLOG_INTERNAL, "reset"},
};
#define FOR_EACH_PAGE(p) for (const struct page *p = pages; p < (&pages)[1]; p++)

/* ---- Replies of a proxy */

static void check_append(const struct page *page, replog_client_options o, replog_ack ack) {
    const replog_append_options options = {.ack = ack};
    replog_client *c = behind_proxy(page, o.no_session ? 0 : 1, 1, o);
    replog_error err = append(c, "A", &options);
    assert_true(proxy.replaces <= 0);
    assert_int_equal(times("A"), 1);
    if (err.status || o.no_session)
        expect_error(err, err.status, REPLOG_OUTCOME_UNKNOWN, page->words);
    if (o.no_session) assert_int_not_equal(err.status, REPLOG_OK);
    expect_appended(c, "B", &options);
    replog_client_close(c);
}

static void no_reply_of_a_proxy_frees_a_number_or_proves_an_outcome(void **state) {
    (void)state;
    FOR_EACH_PAGE(p) {
        check_append(p, (replog_client_options){0}, REPLOG_ACK_QUORUM);
        check_append(p, (replog_client_options){0}, REPLOG_ACK_ALL);
        check_append(p, (replog_client_options){.session_name = "n"}, REPLOG_ACK_QUORUM);
        check_append(p, (replog_client_options){.no_session = true}, REPLOG_ACK_QUORUM);
    }
}

static void the_status_of_a_page_is_derived_from_its_headers(void **state) {
    (void)state;
    FOR_EACH_PAGE(p) {
        replog_error err;
        bool is_repeated = p->status == REPLOG_UNAVAILABLE;
        replog_client *c = behind_proxy(p, 0, is_repeated ? 1000 : 1, (replog_client_options){0});
        replog_status status = replog_truncate(c, 5, is_repeated ? 1000 : 0, NULL, &err);
        if (is_repeated && status == REPLOG_DEADLINE_EXCEEDED) /* during an attempt */
            err.status = REPLOG_UNAVAILABLE;
        expect_error(err, p->status, REPLOG_OUTCOME_UNKNOWN, p->words);
        replog_client_close(c);
    }
}

static void an_append_that_a_proxy_never_passes_does_not_block_later_ones(void **state) {
    (void)state;
    replog_client *c = behind_proxy(&too_large, 1, 1000, (replog_client_options){0});
    expect_error(append(c, "A", &(replog_append_options){.timeout_ms = 1500}),
                 REPLOG_DEADLINE_EXCEEDED, REPLOG_OUTCOME_UNKNOWN, "HTTP status 413");
    int left = proxy.replaces;
    for (int ms = 0; proxy.replaces == left && ms < 20000; ms++) fake_pause_ms(1);
    proxy.replaces = 0;
    replog_error err = append(c, "B", NULL); /* it may still share the call with "A" */
    assert_int_equal(err.outcome, REPLOG_OUTCOME_UNKNOWN);
    expect_appended(c, "C", NULL);
    assert_int_equal(fake.opened, 2);
    replog_client_close(c);
}

static void an_append_that_a_proxy_never_passes_ends_a_named_session(void **state) {
    (void)state;
    replog_client *c =
        behind_proxy(&too_large, 1, 1000, (replog_client_options){.session_name = "writer"});
    expect_error(append(c, "A", &(replog_append_options){.timeout_ms = 300}),
                 REPLOG_DEADLINE_EXCEEDED, REPLOG_OUTCOME_UNKNOWN, "HTTP status 413");
    assert_int_equal(append(c, "B", NULL).status, REPLOG_FAILED_PRECONDITION);
    expect_error(append(c, "C", NULL), REPLOG_FAILED_PRECONDITION, REPLOG_OUTCOME_NOT_APPLIED,
                 "session writer has ended");
    replog_client_close(c);
}

static void a_refusal_names_an_earlier_attempt_that_is_in_doubt(void **state) {
    (void)state;
    replog_error err;
    replog_client *c = behind_proxy(&pages[4], 0, 1, (replog_client_options){0});
    (void)replog_delete_session(c, "n", 0, &err);
    expect_error(err, REPLOG_NOT_FOUND, REPLOG_OUTCOME_UNKNOWN, "may have taken effect");
    replog_client_close(c);
}

/* ---- Refusals of members */

static void refusals_without_an_outcome_leave_the_client_usable(void **state) {
    (void)state;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    fake.no_outcomes = true;
    fake.full = 2;
    expect_appended(c, "after a full disk", NULL);
    expect_error(append(c, "bad", NULL), REPLOG_INVALID_ARGUMENT, REPLOG_OUTCOME_UNKNOWN, "bad");
    expect_appended(c, "after a refusal", NULL);
    fake_lock();
    fake.known_session = fake.last_session + 1;
    fake_unlock();
    expect_error(append(c, "x", NULL), REPLOG_FAILED_PRECONDITION, REPLOG_OUTCOME_UNKNOWN, "evict");
    expect_appended(c, "after an eviction", NULL);
    replog_client_close(c);
}

static void a_call_that_reaches_no_handler_is_not_applied(void **state) {
    (void)state;
    rpc_server_set_limits(fake.servers[0], &(struct rpc_client_limits){.max_metadata_bytes = 100});
    replog_client *c = open_client(
        fake_address(0), (replog_client_options){.no_session = true, .fixed_endpoints = true});
    expect_error(append(c, "x", &(replog_append_options){.timeout_ms = 1500}),
                 REPLOG_RESOURCE_EXHAUSTED, REPLOG_OUTCOME_NOT_APPLIED, "max_metadata_bytes");
    rpc_server_set_limits(fake.servers[0], &(struct rpc_client_limits){0});
    replog_client_close(c);
}

static void keep_error(void *user, replog_status status, const replog_append_result *result,
                       const replog_error *error) {
    (void)status;
    (void)result;
    *(replog_error *)user = *error;
}

/* Lets somebody else use the next number of the client's session, and then appends three records
 * that are in flight together. */
static void append_after_intruder(replog_client *c, replog_error errors[3]) {
    expect_appended(c, "first", NULL);
    fake_lock(); /* the cluster replies after all three were sent */
    fake.log[fake.last_seq++] = (struct fake_record){fake.last_session, 2, 1, "other", ""};
    for (int i = 0; i < 3; i++) {
        replog_batch *b = replog_batch_new();
        (void)replog_batch_put(b, "", 0, &"abc"[i], 1, NULL);
        (void)replog_append_async(c, b, NULL, keep_error, &errors[i], NULL);
        replog_batch_free(b);
    }
    fake_unlock();
    assert_int_equal(replog_flush(c, 0, NULL), REPLOG_OK);
    expect_error(errors[0], REPLOG_ALREADY_EXISTS, REPLOG_OUTCOME_NOT_APPLIED, "other records");
    for (int i = 1; i < 3; i++)
        expect_error(errors[i], REPLOG_FAILED_PRECONDITION, REPLOG_OUTCOME_UNKNOWN, "unknown");
    assert_int_equal(times("a"), 0);
}

static void a_taken_number_ends_an_anonymous_session(void **state) {
    (void)state;
    replog_error errors[3];
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    append_after_intruder(c, errors);
    expect_appended(c, "later", NULL);
    assert_int_equal(fake.opened, 2);
    assert_int_equal(times("b") + times("c"), 0); /* they were not repeated in the new session */
    replog_client_close(c);
}

static void a_taken_number_fences_a_named_session(void **state) {
    (void)state;
    replog_error errors[3];
    replog_client *c = open_client(fake.endpoints, (replog_client_options){.session_name = "n"});
    append_after_intruder(c, errors);
    expect_error(append(c, "later", NULL), REPLOG_FAILED_PRECONDITION, REPLOG_OUTCOME_NOT_APPLIED,
                 "taken over");
    assert_int_equal(fake.opened, 1);
    replog_client_close(c);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_reply_of_a_proxy_frees_a_number_or_proves_an_outcome),
        cmocka_unit_test(the_status_of_a_page_is_derived_from_its_headers),
        cmocka_unit_test(an_append_that_a_proxy_never_passes_does_not_block_later_ones),
        cmocka_unit_test(a_refusal_names_an_earlier_attempt_that_is_in_doubt),
        cmocka_unit_test_setup(refusals_without_an_outcome_leave_the_client_usable, reset_fake),
        cmocka_unit_test_setup(a_call_that_reaches_no_handler_is_not_applied, reset_fake),
        cmocka_unit_test_setup(a_taken_number_ends_an_anonymous_session, reset_fake),
        cmocka_unit_test_setup(an_append_that_a_proxy_never_passes_ends_a_named_session,
                               reset_fake),
        cmocka_unit_test_setup(a_taken_number_fences_a_named_session, reset_fake),
    };
    if (argc > 1) cmocka_set_test_filter(argv[1]);
    fake_finish(cmocka_run_group_tests(tests, before_all, NULL));
}
