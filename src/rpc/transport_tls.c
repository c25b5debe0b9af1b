/* transport_tls.c: TLS streams over the streams of another transport.
 *
 * OpenSSL reads from the inner stream and writes to the buffer `out`, which the stream then writes
 * to the inner one. Bytes of the owner count as written only when all of their ciphertext has been
 * written: the owner may have nothing else to write later, and would not call again.
 *
 * The handshake runs within `read` and `writev`, on whatever side has something to do. Meanwhile an
 * owner that waits to write in truth waits for bytes of the other side. */
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/parsers/address.h"
#include "base/error.h"
#include "base/logger.h"
#include "rpc/net/buffers.h"
#include "rpc/tls_impl.h"

enum {
    RECORD_BYTES = 16384, /* of plaintext: the limit of TLS */
    RECORDS_AT_ONCE = 16,
    OUT_BYTES = RECORDS_AT_ONCE * (RECORD_BYTES + 256) + 8192, /* also for a handshake */
    HOST_BYTES = 256,
    /* New keys for received data are permitted after each of these numbers of records, and a few
     * times before. Clients change keys after millions of records. */
    RECORDS_A_KEY = 1000,
    MIN_KEYS = 16,
    /* Limit of the records that one read decrypts, because small ones cost as much time as large
     * ones, and the owner has a lock. */
    RECORDS_A_READ = 256,
    /* The first byte of each record: its type. HTTP/2 begins with 'P' or 0. */
    TYPE_ALERT = 21,
    TYPE_HANDSHAKE = 22
};

_Static_assert((int)OUT_BYTES <= BUFFERS_BYTES, "a borrowed buffer is large enough");

struct tls_stream {
    struct byte_stream base; /* must be the first field */
    const struct tls_transport *transport;
    struct byte_stream *inner;
    SSL *ssl;
    bool is_server, is_open; /* is_open: the handshake is complete */
    bool is_plain;           /* the client does not use TLS, which is permitted */
    bool is_refused;         /* the handshake has failed; see discard */
    bool has_type;           /* the first byte has arrived */
    /* Ciphertext: [in_at, in_bytes) and [out_at, out_bytes). Borrowed while they have some. */
    uint8_t *in, *out;
    size_t in_at, in_bytes, out_at, out_bytes;
    size_t owed_bytes;          /* encrypted, and not reported as written yet */
    uint64_t n_records, n_keys; /* received */
    atomic_uint waits;          /* events that the owner waits for */
    atomic_bool is_busy;        /* the owner may need any event, whatever it waits for */
    struct rpc_identity identity;
    unsigned units_version; /* with which the identity was accepted */
    char host[HOST_BYTES], text[320];
};

/* ---- Failures */

/* Keeps the first error. */
static ssize_t fail(struct tls_stream *s, const char *text) {
    if (s->base.error) return STREAM_FAILED;
    (void)snprintf(s->text, sizeof s->text, "%s", text);
    s->base.error = s->text;
    return STREAM_FAILED;
}

/* Writes the ciphertext that waits. Returns 0, STREAM_AGAIN or STREAM_FAILED. */
static ssize_t flush(struct tls_stream *s) {
    while (s->out_at < s->out_bytes) {
        const struct iovec rest = {s->out + s->out_at, s->out_bytes - s->out_at};
        ssize_t n = s->inner->ops->writev(s->inner, &rest, 1);
        if (n == STREAM_FAILED) return fail(s, s->inner->error);
        if (n < 0) return n;
        s->out_at += (size_t)n;
    }
    s->out_at = s->out_bytes = 0;
    buffers_return(&s->out);
    return 0;
}

/* Sends the alert to a refused client, and drops what it still sends. If the server closed the
 * connection at once, the system would drop the alert with the reason. The owner limits the time.
 */
static ssize_t discard(struct tls_stream *s) {
    uint8_t dropped[4096];
    ssize_t n = flush(s) == STREAM_FAILED ? STREAM_FAILED : 1;
    for (int i = 0; i < 16 && n > 0; i++)
        n = s->inner->ops->read(s->inner, dropped, sizeof dropped);
    if (n == STREAM_FAILED) s->base.error = s->text;
    return n == STREAM_FAILED ? n : STREAM_AGAIN;
}

/* Ends the handshake of a server. */
static ssize_t refuse(struct tls_stream *s, const char *text) {
    (void)snprintf(s->text, sizeof s->text, "%s", text);
    s->is_refused = true;
    s->in_at = s->in_bytes;
    buffers_return(&s->in);
    log_problem(tls_log(s->transport->tls), LOG_WARN, "tls_handshake_failed",
                log_object(log_client("address", s->base.peer)), log_text("error", s->text));
    return discard(s);
}

/* Returns the number of the alert with which the other side has ended the connection; 0: none. */
static int received_alert(unsigned long code) {
    int alert = ERR_GET_REASON(code) - SSL_AD_REASON_OFFSET;
    return ERR_GET_LIB(code) == ERR_LIB_SSL && alert > 0 && alert <= UINT8_MAX ? alert : 0;
}

/* Explains why the certificate of the other side was not accepted. */
static void explain_certificate(const struct tls_stream *s, long verified, char *text,
                                size_t size_bytes) {
    const char *other = s->is_server ? "client" : "server";
    switch (verified) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        (void)snprintf(text, size_bytes,
                       "the certificate of the %s does not name %.100s: connect to a host that it "
                       "names, or renew it with this one",
                       other, s->host);
        return;
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        (void)snprintf(text, size_bytes,
                       "the certificate of the %s is not valid: tls_ca lacks the authority that "
                       "has signed it",
                       other);
        return;
    default:
        (void)snprintf(text, size_bytes, "the certificate of the %s is not valid: %s", other,
                       X509_verify_cert_error_string(verified));
    }
}

/* Explains an alert that the other side has sent. */
static void explain_alert(const struct tls_stream *s, int alert, char *text, size_t size_bytes) {
    const char *other = s->is_server ? "client" : "server", *what = "TLS handshake";
    bool is_about_certificate =
        (alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN) ||
        alert == SSL_AD_UNKNOWN_CA;
    if (is_about_certificate)
        what = s->is_server ? "certificate of this server" : "certificate of this client";
    (void)snprintf(text, size_bytes, "the %s has refused the %s: %s", other, what,
                   SSL_alert_desc_string_long(alert));
}

/* Translates an error of OpenSSL. */
static void explain(const struct tls_stream *s, char *text, size_t size_bytes) {
    unsigned long code = ERR_peek_last_error();
    int reason = ERR_GET_REASON(code), alert = received_alert(code);
    long verified = SSL_get_verify_result(s->ssl);
    if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED && verified != X509_V_OK)
        explain_certificate(s, verified, text, size_bytes);
    else if (alert)
        explain_alert(s, alert, text, size_bytes);
    else if (code && !ERR_reason_error_string(code))
        (void)snprintf(text, size_bytes, "TLS: error %lx of OpenSSL", code);
    else if (code)
        (void)snprintf(text, size_bytes, "TLS: %s", ERR_reason_error_string(code));
    else
        (void)snprintf(text, size_bytes, "closed by peer during the TLS handshake");
}

/* Handles a failure of OpenSSL after the handshake, or in that of a client. */
static ssize_t fail_tls(struct tls_stream *s) {
    int alert = received_alert(ERR_peek_last_error());
    char text[300];
    explain(s, text, sizeof text);
    if (tls_out_of_memory()) return fail(s, "out of memory");
    /* A client has completed its handshake before the server has checked its certificate. A server
     * that reports an internal error may lack memory: the next attempt may succeed. */
    if (alert != SSL_AD_INTERNAL_ERROR && (!s->is_open || (alert && !s->base.is_encrypted)))
        s->base.is_rejected = true;
    return fail(s, text);
}

/* ---- The bytes below: called by OpenSSL */

/* Checks the first byte that a server has sent. */
static bool begins_tls(struct tls_stream *s, uint8_t first) {
    s->has_type = true;
    if (first == TYPE_HANDSHAKE || first == TYPE_ALERT) return true;
    s->base.is_rejected = s->base.is_not_tls = true;
    (void)fail(s, "the server does not use TLS");
    return false;
}

static int bio_write(BIO *bio, const char *bytes, size_t n, size_t *written) {
    struct tls_stream *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (n > OUT_BYTES - s->out_bytes) n = OUT_BYTES - s->out_bytes;
    if (n == 0) {
        BIO_set_retry_write(bio);
        return 0;
    }
    if (!s->out) s->out = buffers_borrow();
    if (!s->out) {
        (void)fail(s, "out of memory");
        return 0;
    }
    memcpy(s->out + s->out_bytes, bytes, n);
    s->out_bytes += n;
    *written = n;
    return 1;
}

/* Fills `in` if it is empty. OpenSSL can read ahead by itself, but then moves all that it has read
 * for each record. With large batches, appends with TLS then reached 55 % of the rate without it;
 * with this buffer and larger writes, 78 %. Returns 0, STREAM_AGAIN or STREAM_FAILED. */
static ssize_t fill(struct tls_stream *s) {
    if (s->in_at < s->in_bytes) return 0;
    s->in = buffers_borrow();
    if (!s->in) return fail(s, "out of memory");
    ssize_t n = s->inner->ops->read(s->inner, s->in, BUFFERS_BYTES);
    if (n < 0) buffers_return(&s->in);
    if (n == STREAM_FAILED) return fail(s, s->inner->error);
    if (n < 0) return n;
    s->in_at = 0;
    s->in_bytes = (size_t)n;
    return 0;
}

/* Copies bytes of `in`. */
static size_t take(struct tls_stream *s, void *bytes, size_t capacity) {
    size_t n = s->in_bytes - s->in_at;
    if (n > capacity) n = capacity;
    memcpy(bytes, s->in + s->in_at, n);
    s->in_at += n;
    if (s->in_at == s->in_bytes) buffers_return(&s->in);
    return n;
}

static int bio_read(BIO *bio, char *bytes, size_t capacity, size_t *got) {
    struct tls_stream *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (s->base.error) return 0;
    ssize_t status = fill(s);
    if (status == STREAM_AGAIN) BIO_set_retry_read(bio);
    if (status || (!s->has_type && !begins_tls(s, s->in[s->in_at]))) return 0;
    *got = take(s, bytes, capacity);
    return 1;
}

static long bio_control(BIO *bio, int command, long number, void *pointer) {
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

/* Ends a stream whose peer changes its keys all the time. Each new key costs as much processor time
 * as 30 KiB of data, and OpenSSL does not return as long as such messages arrive. */
static void on_message(int is_written, int version, int type, const void *message, size_t n,
                       SSL *ssl, void *user) {
    struct tls_stream *s = user;
    (void)version;
    if (is_written || type != SSL3_RT_HANDSHAKE || n == 0) return;
    if (*(const uint8_t *)message != SSL3_MT_KEY_UPDATE) return;
    if (++s->n_keys <= MIN_KEYS + s->n_records / RECORDS_A_KEY) return;
    (void)fail(s, "the peer changes its TLS keys too often");
    SSL_set_shutdown(ssl, SSL_RECEIVED_SHUTDOWN); /* ignores the messages that have arrived */
}

static BIO_METHOD *bio_method;

static void make_bio_method(void) {
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "replog stream");
    if (!bio_method) return;
    (void)BIO_meth_set_write_ex(bio_method, bio_write);
    (void)BIO_meth_set_read_ex(bio_method, bio_read);
    (void)BIO_meth_set_ctrl(bio_method, bio_control);
}

/* ---- Handshake */

const uint8_t tls_required[TLS_REQUIRED_BYTES] = {0, 0, 8, 7, 0, 0, 0, 0, 0,
                                                  0, 0, 0, 0, 0, 0, 0, 12};

/* Reads the first byte of a client, which distinguishes TLS from HTTP/2. Returns 0 if the handshake
 * can begin, or is not necessary. */
static ssize_t find_type(struct tls_stream *s) {
    if (s->has_type) return 0;
    ssize_t status = fill(s);
    if (status) return status;
    uint8_t first = s->in[s->in_at];
    s->has_type = true;
    s->is_plain = first != TYPE_HANDSHAKE && s->transport->is_optional;
    if (first == TYPE_HANDSHAKE || s->is_plain) return 0;
    if (s->transport->is_foreign) { /* its client would take any bytes for a part of a reply */
        (void)refuse(s, "the client does not use TLS");
        return fail(s, "the client does not use TLS");
    }
    /* The connection is new, so all bytes are accepted. */
    uint8_t answer[TLS_REQUIRED_BYTES];
    memcpy(answer, tls_required, sizeof answer);
    (void)s->inner->ops->writev(s->inner, &(struct iovec){answer, sizeof answer}, 1);
    return refuse(s, "the client does not use TLS");
}

/* Checks the certificate beyond what OpenSSL does. */
static bool accepts_identity(struct tls_stream *s) {
    const char *unit = s->is_server ? NULL : s->transport->unit;
    s->units_version = tls_units_version(s->transport->tls);
    if (!unit || tls_accepts(s->transport->tls, &s->identity, unit)) return true;
    char text[300];
    (void)snprintf(text, sizeof text,
                   "the certificate of the server (%s) has not the organizational unit \"%s\", "
                   "or the access file denies it",
                   s->identity.name, unit);
    s->base.is_rejected = !s->is_open;
    (void)fail(s, text);
    return false;
}

static ssize_t fail_handshake(struct tls_stream *s) {
    char text[300];
    explain(s, text, sizeof text);
    bool is_over = s->base.error != NULL; /* the connection has ended */
    if (!is_over && !s->is_server) (void)fail_tls(s);
    (void)flush(s); /* the alert */
    return is_over || !s->is_server ? STREAM_FAILED : refuse(s, text);
}

/* Continues the handshake. Returns 0 if it is complete. */
static ssize_t shake_hands(struct tls_stream *s) {
    if (s->is_open || s->is_plain) return 0;
    if (s->is_refused) return discard(s);
    ssize_t status = s->is_server ? find_type(s) : 0;
    if (status || s->is_plain) return status;
    ERR_clear_error();
    int done = SSL_do_handshake(s->ssl);
    bool waits = done != 1 && SSL_get_error(s->ssl, done) == SSL_ERROR_WANT_READ;
    if (done != 1 && !waits) return fail_handshake(s);
    if (flush(s) == STREAM_FAILED) return STREAM_FAILED;
    if (waits) return STREAM_AGAIN;
    /* The stream opens even if ciphertext still waits in `out`. OpenSSL reads no more bytes for the
     * handshake, so the inner stream would otherwise be reported as readable without end. */
    const X509 *cert = SSL_get0_peer_certificate(s->ssl);
    if (cert) {
        rpc_tls_identify(cert, &s->identity);
        s->base.identity = &s->identity;
    }
    if (!accepts_identity(s)) return STREAM_FAILED;
    if (s->is_server) tls_warn_of_expiry(s->ssl, tls_log(s->transport->tls), s->base.peer);
    s->is_open = true;
    return 0;
}

/* ---- Reading and writing */

static ssize_t read_plain(struct tls_stream *s, void *bytes, size_t capacity) {
    if (s->in_at == s->in_bytes) { /* after the first bytes, without a copy */
        ssize_t n = s->inner->ops->read(s->inner, bytes, capacity);
        return n == STREAM_FAILED ? fail(s, s->inner->error) : n;
    }
    size_t n = take(s, bytes, capacity);
    s->base.has_more = s->in_at < s->in_bytes;
    return (ssize_t)n;
}

/* Checks the other side again after a change of the rules or the authorities. */
static bool is_still_accepted(struct tls_stream *s) {
    if (s->units_version == tls_units_version(s->transport->tls)) return true;
    if (!accepts_identity(s)) return false;
    if (tls_still_trusts(s->transport->tls, s->ssl)) return true;
    (void)fail(s, "the authority of the other side is no longer trusted");
    return false;
}

/* Finds out why OpenSSL returns no more bytes. */
static ssize_t end_of_input(struct tls_stream *s) {
    int error = SSL_get_error(s->ssl, 0);
    if (error == SSL_ERROR_WANT_READ)
        return flush(s) == STREAM_FAILED ? STREAM_FAILED : STREAM_AGAIN;
    if (error == SSL_ERROR_ZERO_RETURN) return fail(s, "closed by peer");
    return fail_tls(s);
}

static ssize_t tls_read(struct byte_stream *stream, void *bytes, size_t capacity) {
    struct tls_stream *s = (struct tls_stream *)stream;
    ssize_t status = s->base.error ? STREAM_FAILED : shake_hands(s);
    if (status) return status;
    if (s->is_plain) return read_plain(s, bytes, capacity);
    if (!is_still_accepted(s)) return STREAM_FAILED;
    size_t total = 0, got = 0;
    unsigned n = 0;
    ERR_clear_error();
    while (total < capacity && n < RECORDS_A_READ &&
           SSL_read_ex(s->ssl, (char *)bytes + total, capacity - total, &got)) {
        total += got;
        s->n_records++;
        n++;
    }
    if (total > 0) s->base.is_encrypted = true;
    if (total == capacity || n == RECORDS_A_READ) {
        s->base.has_more = SSL_has_pending(s->ssl) || s->in_at < s->in_bytes;
        return (ssize_t)total;
    }
    status = end_of_input(s);
    /* The next call reports a failure. No event of the inner stream would lead to it. */
    s->base.has_more = total > 0 && status == STREAM_FAILED;
    return total > 0 ? (ssize_t)total : status;
}

/* Encrypts one record. Small pieces are copied together first, because each record costs about as
 * much as 1 KiB of its content. Returns the number of bytes, or 0 after a failure. */
static size_t encrypt_record(struct tls_stream *s, const struct iovec *iov, unsigned n,
                             size_t from) {
    uint8_t gathered[RECORD_BYTES];
    size_t size_bytes = 0, written;
    const uint8_t *bytes = gathered;
    for (unsigned i = 0; i < n && size_bytes < RECORD_BYTES; i++) {
        if (from >= iov[i].iov_len) {
            from -= iov[i].iov_len;
            continue;
        }
        const uint8_t *piece = (const uint8_t *)iov[i].iov_base + from;
        size_t left = iov[i].iov_len - from, room = RECORD_BYTES - size_bytes;
        from = 0;
        if (size_bytes == 0 && (left >= room || i + 1 == n)) {
            bytes = piece;
            size_bytes = left < room ? left : room;
            break;
        }
        size_t part = left < room ? left : room;
        memcpy(gathered + size_bytes, piece, part);
        size_bytes += part;
    }
    ERR_clear_error();
    return SSL_write_ex(s->ssl, bytes, size_bytes, &written) ? written : 0;
}

static ssize_t tls_writev(struct byte_stream *stream, const struct iovec *iov, unsigned n) {
    struct tls_stream *s = (struct tls_stream *)stream;
    ssize_t status = s->base.error ? STREAM_FAILED : shake_hands(s);
    if (status) return status;
    if (s->is_plain) {
        ssize_t written = s->inner->ops->writev(s->inner, iov, n);
        return written == STREAM_FAILED ? fail(s, s->inner->error) : written;
    }
    if (!is_still_accepted(s)) return STREAM_FAILED;
    status = flush(s);
    if (status) return status;
    size_t total_bytes = 0, written_bytes = s->owed_bytes;
    s->owed_bytes = 0;
    for (unsigned i = 0; i < n; i++) total_bytes += iov[i].iov_len;
    while (written_bytes < total_bytes) {
        size_t encrypted_bytes = written_bytes;
        for (int i = 0; i < RECORDS_AT_ONCE && encrypted_bytes < total_bytes; i++) {
            size_t size_bytes = encrypt_record(s, iov, n, encrypted_bytes);
            if (!size_bytes) return fail_tls(s);
            encrypted_bytes += size_bytes;
        }
        status = flush(s);
        if (status == STREAM_FAILED) return status;
        if (status == STREAM_AGAIN) {
            s->owed_bytes = encrypted_bytes - written_bytes;
            return written_bytes > 0 ? (ssize_t)written_bytes : status;
        }
        written_bytes = encrypted_bytes;
    }
    return (ssize_t)written_bytes;
}

/* ---- Waiting */

/* Runs without the owner's lock. */
static void on_ready(void *user, unsigned events) {
    struct tls_stream *s = user;
    unsigned waits = atomic_load(&s->waits);
    if (!atomic_load(&s->is_busy)) waits &= events;
    waits &= atomic_fetch_and(&s->waits, ~waits);
    if (waits) s->base.ready(s->base.user, waits);
}

static void tls_wait(struct byte_stream *stream, unsigned events) {
    struct tls_stream *s = (struct tls_stream *)stream;
    unsigned all = atomic_fetch_or(&s->waits, events) | events;
    bool is_shaking = !s->is_open && !s->is_plain, has_output = s->out_at < s->out_bytes;
    /* While the stream was busy, the events that the owner waited for were not requested below. */
    unsigned below = atomic_exchange(&s->is_busy, is_shaking || has_output) ? all : events;
    if (is_shaking) below = STREAM_READABLE;
    if (has_output) below |= STREAM_WRITABLE;
    s->inner->ops->wait(s->inner, below);
}

/* ---- Opening and closing */

static void tls_close(struct byte_stream *stream) {
    struct tls_stream *s = (struct tls_stream *)stream;
    if (s->inner) s->inner->resets = stream->resets;
    if (!stream->resets && tls_enter()) {
        if (s->inner && s->is_open && !s->base.error && flush(s) == 0) {
            (void)SSL_shutdown(s->ssl); /* sends the end of the stream, and does not wait */
            (void)flush(s);
        }
        tls_leave();
    }
    if (s->inner) s->inner->ops->close(s->inner); /* waits for on_ready */
    if (tls_enter()) {
        SSL_free(s->ssl);
        tls_leave();
    }
    buffers_return(&s->in);
    buffers_return(&s->out);
    free(s);
}

static ssize_t enter_read(struct byte_stream *stream, void *bytes, size_t capacity) {
    if (!tls_enter()) return STREAM_AGAIN;
    ssize_t n = tls_read(stream, bytes, capacity);
    tls_leave();
    return n;
}

static ssize_t enter_writev(struct byte_stream *stream, const struct iovec *iov, unsigned n) {
    if (!tls_enter()) return STREAM_AGAIN;
    ssize_t written = tls_writev(stream, iov, n);
    tls_leave();
    return written;
}

/* At the end of the process, no event can be processed, and would be reported again at once. */
static void enter_wait(struct byte_stream *stream, unsigned events) {
    if (!tls_enter()) return;
    tls_wait(stream, events);
    tls_leave();
}

static struct tls_stream *stream_new(const struct tls_transport *transport, bool is_server) {
    static const struct byte_stream_ops ops = {enter_read, enter_writev, enter_wait, tls_close};
    static CRYPTO_ONCE once = CRYPTO_ONCE_STATIC_INIT;
    if (!CRYPTO_THREAD_run_once(&once, make_bio_method) || !bio_method) return NULL;
    struct tls_stream *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->base.ops = &ops;
    s->transport = transport;
    s->is_server = is_server;
    atomic_store(&s->is_busy, true);
    s->ssl = tls_connection(transport->tls, is_server);
    BIO *bio = BIO_new(bio_method);
    if (s->ssl && bio) {
        BIO_set_data(bio, s);
        BIO_set_init(bio, 1);
        SSL_set_bio(s->ssl, bio, bio); /* owns it */
        SSL_set_msg_callback(s->ssl, on_message);
        SSL_set_msg_callback_arg(s->ssl, s);
        return s;
    }
    BIO_free(bio);
    tls_close(&s->base);
    return NULL;
}

/* The opaque struct listener of this transport. */
struct tls_listener {
    const struct tls_transport *transport;
    struct listener *inner;
    uint32_t (*accepted)(void *user, struct byte_stream *stream);
    void *user;
};

static uint32_t on_accepted(void *user, struct byte_stream *inner) {
    const struct tls_listener *l = user;
    struct tls_stream *s = stream_new(l->transport, true);
    if (!s) {
        inner->ops->close(inner);
        return 0;
    }
    s->inner = s->base.below = inner;
    memcpy(s->base.peer, inner->peer, sizeof inner->peer);
    inner->ready = on_ready;
    inner->user = s;
    return l->accepted(l->user, &s->base);
}

static replog_status tls_listen(const struct transport *base, const char *address,
                                uint32_t (*accepted)(void *user, struct byte_stream *stream),
                                void *user, struct listener **listener, uint16_t *port,
                                replog_error *err) {
    struct tls_listener *l = malloc(sizeof *l);
    if (!l) return error_no_memory(err, "a listener");
    *l = (struct tls_listener){(const struct tls_transport *)base, NULL, accepted, user};
    replog_status status =
        transport_tcp.listen(&transport_tcp, address, on_accepted, l, &l->inner, port, err);
    if (status == REPLOG_OK)
        *listener = (struct listener *)l;
    else
        free(l);
    return status;
}

static void tls_stop(struct listener *listener) {
    struct tls_listener *l = (struct tls_listener *)listener;
    transport_tcp.stop(l->inner);
    free(l);
}

/* Requires that the server's certificate names the host. */
static bool verify_host(struct tls_stream *s) {
    X509_VERIFY_PARAM *rules = SSL_get0_param(s->ssl);
    X509_VERIFY_PARAM_set_hostflags(rules, TLS_HOST_FLAGS);
    if (X509_VERIFY_PARAM_set1_ip_asc(rules, s->host) == 1) return true;
    return X509_VERIFY_PARAM_set1_host(rules, s->host, 0) == 1 &&
           SSL_set_tlsext_host_name(s->ssl, s->host) == 1;
}

static struct byte_stream *dial(const struct transport *base, const char *address,
                                void (*ready)(void *user, unsigned events), void *user) {
    const struct tls_transport *transport = (const struct tls_transport *)base;
    struct tls_stream *s = stream_new(transport, false);
    struct address a;
    if (!s) return NULL;
    s->base.ready = ready;
    s->base.user = user;
    atomic_store(&s->waits, STREAM_WRITABLE);
    bool is_valid = address_parse(address, &a) && a.host_bytes < HOST_BYTES;
    if (is_valid) memcpy(s->host, a.host, a.host_bytes);
    if (is_valid && (transport->unit || verify_host(s)))
        s->inner = transport_tcp.dial(&transport_tcp, address, on_ready, s);
    s->base.below = s->inner;
    if (s->inner) return &s->base;
    tls_close(&s->base);
    return NULL;
}

static struct byte_stream *tls_dial(const struct transport *base, const char *address,
                                    void (*ready)(void *user, unsigned events), void *user) {
    if (!tls_enter()) return NULL;
    struct byte_stream *stream = dial(base, address, ready, user);
    tls_leave();
    return stream;
}

void tls_transport_init(struct tls_transport *transport, struct rpc_tls *tls) {
    *transport = (struct tls_transport){.base = {tls_dial, tls_listen, tls_stop}, .tls = tls};
}
