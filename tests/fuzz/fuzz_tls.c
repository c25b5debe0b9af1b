/* Tests TLS connections of src/rpc, as server and as client, against a hostile peer. The peer is
 * OpenSSL in the same thread. It sends the bytes of the input as application data, and may stop
 * within the handshake, ask for new keys, or send bytes that are not TLS. Whatever it does, the
 * connection must end with its calls, and nothing may leak. As long as the peer keeps to TLS, so
 * must replog.
 *
 * Input: flags (1), piece (1), steps: action (1), length (1), bytes. Random numbers of OpenSSL are
 * the same for each input. */
#define OPENSSL_SUPPRESS_DEPRECATED /* RAND_set_rand_method */
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/logger.h"
#include "fuzz.h"
#include "one_thread.h"
#include "replog.pb-c.h"
#include "rpc/tls_impl.h"
#include "rpc_certs.h"
#include "transport_mem.h"

enum {
    TO_CLIENT = 1,     /* replog is the client */
    RAW = 2,           /* the peer does not use TLS, except for what the input contains */
    SHAKES_HANDS = 4,  /* completes the handshake before the first step */
    GREETS = 8,        /* then sends valid HTTP/2 frames */
    IS_ANONYMOUS = 16, /* a peer without a certificate; as a server, it cannot complete anything */
    HAS_ROOM = 32,     /* replog can send without waiting */
    IS_OPTIONAL = 64   /* as a client, replog also connects without TLS */
};

static struct rpc_tls *credentials, *anonymous;
static struct rpc_server *server;
static uint64_t random_state;

static int random_bytes(unsigned char *bytes, int n) {
    for (int i = 0; i < n; i++) bytes[i] = (unsigned char)rng_next(&random_state);
    return 1;
}
static int random_status(void) {
    return 1;
}

/* Copies a file into memory, and returns a path to the copy. */
static const char *in_memory(const char *file) {
    static char paths[3][32];
    static unsigned next;
    char *path = paths[next++];
    int from = open(certs_path(file), O_RDONLY), to = memfd_create(file, 0);
    CHECK(from >= 0 && to >= 0 && sendfile(to, from, NULL, 1 << 20) > 0 && close(from) == 0);
    snprintf(path, sizeof paths[0], "/proc/self/fd/%d", to);
    return path;
}

/* Sends each message back. */
static void on_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    const struct rpc_piece piece = {bytes, size_bytes, NULL};
    (void)rpc_send(call, &piece, 1);
}

static void on_end(struct rpc_call *call) {
    rpc_finish(call, REPLOG_OK, NULL);
}

static void start_server(void) {
    static const struct rpc_method method = {
        "AppendStream", true, true, {.message = on_message, .end = on_end}, NULL};
    const struct rpc_service service = {
        .descriptor = &replog__v1__log__descriptor, .methods = &method, .n_methods = 1};
    const struct rpc_server_options options = {.listen = "127.0.0.1:7401", .tls = credentials};
    CHECK(!rpc_server_start(&options, &service, 1, &server, NULL));
}

int LLVMFuzzerInitialize(int *argc, char ***argv) {
    static const RAND_METHOD method = {
        .bytes = random_bytes, .pseudorand = random_bytes, .status = random_status};
    (void)argc;
    (void)argv;
    log_set_level(LOG_ERROR + 1);
    CHECK(RAND_set_rand_method(&method));
    certs_write(&(struct certs_subject){
        .name = "node", .role = "member", .host = "127.0.0.1", .days = 3650});
    struct rpc_tls_options options = {.ca = in_memory("ca.crt")};
    CHECK(!rpc_tls_open(&options, &anonymous, NULL));
    options.cert = in_memory("node.crt");
    options.key = in_memory("node.key");
    CHECK(!rpc_tls_open(&options, &credentials, NULL));
    certs_remove();
    one_thread_begin();
    start_server();
    return 0;
}

/* ---- The peer */

struct peer {
    struct byte_stream *stream; /* of replog */
    SSL *ssl;
    BIO *in, *out;
    size_t piece_bytes; /* at most this much is sent at once */
    bool is_honest;     /* sends nothing but TLS */
};

static bool is_closed(const struct peer *p) {
    return transport_mem_is_closed(p->stream);
}

static bool send_bytes(struct peer *p, const uint8_t *bytes, size_t size_bytes) {
    while (size_bytes > 0 && !is_closed(p)) {
        size_t n = transport_mem_feed(p->stream, bytes,
                                      size_bytes < p->piece_bytes ? size_bytes : p->piece_bytes);
        if (n == 0) return false;
        bytes += n;
        size_bytes -= n;
    }
    return size_bytes == 0;
}

/* Moves ciphertext in both directions. Returns false if there was none. */
static bool exchange(struct peer *p) {
    static uint8_t bytes[1 << 16];
    int n = BIO_read(p->out, bytes, sizeof bytes);
    bool any = n > 0;
    if (n > 0 && !send_bytes(p, bytes, (size_t)n)) p->is_honest = false; /* a part is lost */
    if (is_closed(p)) return false;
    size_t taken = transport_mem_take(p->stream, bytes, sizeof bytes);
    if (taken > 0) CHECK(BIO_write(p->in, bytes, (int)taken) == (int)taken);
    return any || taken > 0;
}

/* Reads what replog has sent. */
static void receive(struct peer *p) {
    static uint8_t bytes[1 << 14];
    int n;
    ERR_clear_error();
    while ((n = SSL_read(p->ssl, bytes, sizeof bytes)) > 0) {}
    if (p->is_honest) CHECK(SSL_get_error(p->ssl, n) != SSL_ERROR_SSL);
}

static void talk(struct peer *p) {
    for (int i = 0; i < 40 && exchange(p); i++) receive(p);
}

static void send_data(struct peer *p, const void *bytes, size_t size_bytes) {
    if (size_bytes > 0 && SSL_is_init_finished(p->ssl))
        (void)SSL_write(p->ssl, bytes, (int)size_bytes);
}

static void step(struct peer *p, struct fuzz *f, bool is_raw) {
    uint8_t what = fuzz_u8(f);
    struct slice bytes = fuzz_bytes(f, fuzz_u8(f));
    switch (is_raw ? 4 : what % 8) {
    case 0:
    case 1:
        send_data(p, bytes.data, bytes.size_bytes);
        break;
    case 2:
        for (int i = 0; i <= what / 16 && SSL_is_init_finished(p->ssl); i++) {
            (void)SSL_key_update(p->ssl, what & 8 ? SSL_KEY_UPDATE_REQUESTED
                                                  : SSL_KEY_UPDATE_NOT_REQUESTED);
            (void)SSL_do_handshake(p->ssl);
        }
        break;
    case 3:
        (void)SSL_shutdown(p->ssl);
        break;
    case 4:
        p->is_honest = false;
        (void)send_bytes(p, bytes.data, bytes.size_bytes);
        break;
    case 5:
        one_thread_pass((uint64_t)what * 16);
        return;
    case 6:
        transport_mem_set_room(p->stream, what & 8 ? SIZE_MAX : what);
        return;
    default:
        receive(p);
        return;
    }
    (void)exchange(p);
}

static void run(struct peer *p, uint8_t flags, struct fuzz *f) {
    static const char greeting[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                   "\0\0\0\4\0\0\0\0\0";
    size_t skipped = flags & TO_CLIENT ? 24 : 0; /* a server sends SETTINGS only */
    if (flags & HAS_ROOM) transport_mem_set_room(p->stream, SIZE_MAX);
    if (!(flags & RAW)) (void)SSL_do_handshake(p->ssl);
    if (!(flags & RAW) && flags & SHAKES_HANDS) {
        one_thread_run(); /* a client writes its first message, which has waited for room */
        talk(p);
        CHECK(!p->is_honest || SSL_is_init_finished(p->ssl));
    }
    if (flags & GREETS) send_data(p, greeting + skipped, sizeof greeting - 1 - skipped);
    while (f->left > 0 && !is_closed(p)) step(p, f, flags & RAW);
    if (!is_closed(p)) talk(p);
}

/* ---- Calls of replog as a client */

static unsigned n_closed;

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)call;
    CHECK(text && (int)status <= 16);
    n_closed++;
}

static struct rpc_call *start_call(const struct rpc_channel_options *options,
                                   struct rpc_channel **channel) {
    static const struct rpc_handlers handlers = {.closed = on_closed};
    const struct rpc_piece piece = {"0123456789", 10, NULL};
    CHECK(!rpc_channel_open(options, channel, NULL));
    struct rpc_call *call = rpc_start(*channel, "/replog.v1.Log/AppendStream", 0, &handlers, NULL);
    CHECK(call);
    (void)rpc_send(call, &piece, 1);
    one_thread_run();
    return call;
}

/* ---- One input */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct fuzz f = {data, size_bytes};
    uint8_t flags = fuzz_u8(&f), piece = fuzz_u8(&f);
    const struct rpc_channel_options options = {
        .address = "127.0.0.1:7401", .tls = credentials, .tls_is_optional = flags & IS_OPTIONAL};
    struct rpc_channel *channel = NULL;
    struct rpc_call *call = NULL;
    one_thread_begin();
    random_state = 1;
    n_closed = 0;
    if (flags & TO_CLIENT) call = start_call(&options, &channel);
    struct peer p = {
        .stream = call ? transport_mem_answer_dial(NULL) : transport_mem_connect(),
        .ssl = tls_connection(flags & IS_ANONYMOUS ? anonymous : credentials, call != NULL),
        .in = BIO_new(BIO_s_mem()),
        .out = BIO_new(BIO_s_mem()),
        .piece_bytes = piece ? piece : SIZE_MAX,
        .is_honest = !(flags & IS_ANONYMOUS && call)};
    CHECK(p.stream && p.ssl && p.in && p.out);
    SSL_set_bio(p.ssl, p.in, p.out);
    run(&p, flags, &f);
    SSL_free(p.ssl);
    transport_mem_hang_up_all();
    rpc_channel_close(channel);
    CHECK(n_closed == (call != NULL));
    if (call) rpc_call_unref(call);
    struct rpc_stats stats;
    rpc_server_stats(server, &stats);
    CHECK(stats.connections == 0 && stats.calls_open == 0 && stats.buffered_bytes == 0);
    return 0;
}
