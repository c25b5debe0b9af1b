#include "client/kafka_import/net/link.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <unistd.h>

#include "base/error.h"

/* The start of a TLS record reads as a length above this limit, and so does text. */
enum { MOST_FRAME_BYTES = 320 << 20 };
enum { REPLY_MEMORY_BYTES = 1 << 30 };

void link_close(struct link *link) {
    BIO_free_all(link->stream);
    link->stream = NULL;
}

static SSL *tls_of(const struct link *link) {
    SSL *ssl = NULL;
    if (link->stream && BIO_next(link->stream)) BIO_get_ssl(link->stream, &ssl);
    return ssl;
}

/* Closes the link after a failed call, and reports the cause from OpenSSL or errno. */
static replog_status fail(struct link *link, replog_error *err) {
    int errnum = errno;
    unsigned long code = ERR_peek_error();
    const SSL *ssl = tls_of(link);
    long verdict = ssl ? SSL_get_verify_result(ssl) : X509_V_OK;
    const char *reason =
        ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_reason_error_string(code) : (const char *)NULL;
    if (reason && ERR_GET_REASON(code) == SSL_R_CERTIFICATE_VERIFY_FAILED)
        (void)error_set(err, REPLOG_UNAVAILABLE,
                        "%s: %s (%s): check the trust store, and the name in the address",
                        link->address, reason, X509_verify_cert_error_string(verdict));
    else if (reason && ERR_GET_REASON(code) != SSL_R_UNEXPECTED_EOF_WHILE_READING)
        (void)error_set(err, REPLOG_UNAVAILABLE,
                        "%s: TLS has failed (%s): check security.protocol and the key store",
                        link->address, reason);
    else if (errnum == EAGAIN || errnum == EINPROGRESS)
        (void)error_set(err, REPLOG_UNAVAILABLE, "%s: no answer within %d s", link->address,
                        SOURCE_TIMEOUT_MS / 1000);
    else if (errnum && errnum != ECONNRESET && errnum != EPIPE)
        (void)error_set(err, REPLOG_UNAVAILABLE, "%s: %s", link->address, strerror(errnum));
    else
        (void)error_set(err, REPLOG_UNAVAILABLE,
                        "%s has closed the connection: if that lasts, check security.protocol",
                        link->address);
    link_close(link);
    ERR_clear_error();
    return REPLOG_UNAVAILABLE;
}

/* Returns a socket whose calls have the timeout, or -1 with errno. */
static int dial(const struct addrinfo *to) {
    const struct timeval timeout = {.tv_sec = SOURCE_TIMEOUT_MS / 1000};
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || !(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) ||
                    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) ||
                    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) ||
                    connect(fd, to->ai_addr, to->ai_addrlen)))
        return fd;
    int errnum = errno;
    (void)close(fd);
    errno = errnum;
    return -1;
}

static bool shake_hands(struct link *link, char *host) {
    BIO *filter = BIO_new_ssl(link->rules->tls, 1);
    if (!filter) return false;
    link->stream = BIO_push(filter, link->stream);
    SSL *ssl = tls_of(link);
    bool is_name = !strchr(host, ':') && !inet_pton(AF_INET, host, &(struct in_addr){0});
    SSL_set_quiet_shutdown(ssl, 1); /* so that link_close never waits */
    errno = 0;
    return (!is_name || SSL_set_tlsext_host_name(ssl, host)) &&
           (!link->rules->checks_host || SSL_set1_host(ssl, host)) &&
           BIO_do_handshake(link->stream) > 0;
}

replog_status link_open(struct link *link, replog_error *err) {
    char host[sizeof link->address];
    const char *colon = strrchr(link->address, ':');
    struct addrinfo *found = NULL;
    int fd = -1, brackets = *link->address == '[';
    if (!colon) return error_set(err, REPLOG_UNAVAILABLE, "%s has no port", link->address);
    (void)snprintf(host, sizeof host, "%.*s", (int)(colon - link->address) - 2 * brackets,
                   link->address + brackets);
    int code = getaddrinfo(host, colon + 1, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
    if (code)
        return error_set(err, REPLOG_UNAVAILABLE, "%s: %s", link->address, gai_strerror(code));
    ERR_clear_error();
    for (const struct addrinfo *to = found; to && fd < 0; to = to->ai_next) fd = dial(to);
    if (fd >= 0 && !(link->stream = BIO_new_socket(fd, BIO_CLOSE))) (void)close(fd);
    bool is_open = link->stream && (!link->rules->tls || shake_hands(link, host));
    replog_status status = is_open ? REPLOG_OK : fail(link, err);
    freeaddrinfo(found);
    return status;
}

static bool send_all(struct link *link, struct slice bytes) {
    for (size_t at = 0, n; at < bytes.size_bytes; at += n)
        if (!BIO_write_ex(link->stream, bytes.data + at, bytes.size_bytes - at, &n)) return false;
    return true;
}

static bool receive(struct link *link, struct buffer *into, size_t size_bytes) {
    uint8_t *room = buffer_extend(into, size_bytes);
    errno = room ? 0 : ENOMEM;
    for (size_t at = 0, n; room && at < size_bytes; at += n)
        if (!BIO_read_ex(link->stream, room + at, size_bytes - at, &n)) return false;
    return room != NULL;
}

replog_status link_exchange(struct link *link, struct slice request, struct buffer *reply,
                            replog_error *err) {
    buffer_clear(reply);
    ERR_clear_error();
    if (!send_all(link, request) || !receive(link, reply, FRAME_LENGTH_BYTES))
        return fail(link, err);
    uint32_t size_bytes = (uint32_t)kafka_get(reply->data, FRAME_LENGTH_BYTES);
    if (size_bytes <= MOST_FRAME_BYTES)
        return receive(link, reply, size_bytes) ? REPLOG_OK : fail(link, err);
    link_close(link);
    return error_set(err, REPLOG_UNAVAILABLE,
                     "%s does not answer like Kafka: check the port and security.protocol",
                     link->address);
}

/* ---- Requests */

void broker_answer_free(struct broker_answer *answer) {
    buffer_free(&answer->bytes);
    kafka_arena_free(&answer->arena);
}

static void encode(struct link *link, struct broker_api api, const void *request,
                   struct buffer *frame) {
    link->correlation_id = link->correlation_id % INT32_MAX + 1;
    const struct kafka_header header = {api.key, api.last_version, link->correlation_id,
                                        slice_of_text(link->rules->client_id)};
    buffer_u32(frame, 0);
    kafka_encode(&kafka_header_type, 0, &header, frame);
    if (kafka_is_flexible(api.request, api.last_version)) buffer_u8(frame, 0); /* no tags */
    kafka_encode(api.request, api.last_version, request, frame);
    if (!frame->failed)
        kafka_put(frame->data, FRAME_LENGTH_BYTES, (int64_t)frame->size_bytes - FRAME_LENGTH_BYTES);
}

static bool decode(const struct link *link, struct broker_api api, struct broker_answer *a,
                   void *reply) {
    struct cursor in = {
        .data = a->bytes.data, .size_bytes = a->bytes.size_bytes, .offset = FRAME_LENGTH_BYTES};
    const uint8_t *id = cursor_bytes(&in, 4);
    bool has_tags =
        kafka_is_flexible(api.reply, api.last_version) && api.key != BROKER_API_VERSIONS.key;
    kafka_arena_free(&a->arena);
    a->arena = (struct kafka_arena){.limit_bytes = REPLY_MEMORY_BYTES};
    a->version = api.last_version;
    return id && kafka_get(id, 4) == link->correlation_id && (!has_tags || kafka_skip_tags(&in)) &&
           kafka_decode(api.reply, a->version, &in, &a->arena, reply);
}

replog_status link_call(struct link *link, struct broker_api api, const void *request,
                        struct broker_answer *answer, void *reply, replog_error *err) {
    struct buffer frame = {0};
    memset(reply, 0, api.reply->size_bytes);
    encode(link, api, request, &frame);
    replog_status status = frame.failed
                               ? error_no_memory(err, "a request")
                               : link_exchange(link, (struct slice){frame.data, frame.size_bytes},
                                               &answer->bytes, err);
    buffer_free(&frame);
    if (status || decode(link, api, answer, reply)) return status;
    link_close(link);
    return error_set(err, REPLOG_UNAVAILABLE, "%s: its reply to %s is malformed", link->address,
                     api.name);
}
