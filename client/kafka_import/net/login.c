#include "client/kafka_import/net/login.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <unistd.h>

#include "access/login_messages.h"
#include "base/clock.h"
#include "base/error.h"
#include "kafka/errors.h"

enum { KEY_METADATA = 3, STEP_MS = 50, REASON_MS = 1000 };

/* ---- SCRAM */

static replog_status choose_mechanism(struct link *link, struct broker_answer *answer,
                                      replog_error *err) {
    const char *name = mechanism_name(link->rules->scram);
    struct kafka_sasl_handshake_reply reply;
    replog_status status =
        link_call(link, BROKER_API(sasl_handshake, 17, 1, 1),
                  &(struct kafka_sasl_handshake_request){slice_of_text(name)}, answer, &reply, err);
    if (status || !reply.error_code) return status;
    return error_set(err, REPLOG_UNAUTHENTICATED,
                     "%s does not offer %s (%s): check sasl.mechanism and security.protocol",
                     link->address, name, kafka_error_name((enum kafka_error)reply.error_code));
}

/* Points *received into the answer. */
static replog_status send_message(struct link *link, const struct buffer *message,
                                  struct broker_answer *answer, struct slice *received,
                                  replog_error *err) {
    const struct kafka_sasl_authenticate_request request = {{message->data, message->size_bytes}};
    struct kafka_sasl_authenticate_reply reply = {0};
    replog_status status = message->failed
                               ? error_no_memory(err, "a login")
                               : link_call(link, BROKER_API(sasl_authenticate, 36, 0, 0), &request,
                                           answer, &reply, err);
    *received = reply.auth_bytes;
    if (status || !reply.error_code) return status;
    return error_set(err, REPLOG_UNAUTHENTICATED, "%s has refused the login: %.*s", link->address,
                     (int)reply.error_message.size_bytes,
                     reply.error_message.data ? (const char *)reply.error_message.data : "");
}

replog_status login_with_scram(struct link *link, replog_error *err) {
    const struct link_rules *rules = link->rules;
    struct broker_answer answer = {0};
    struct buffer first = {0}, last = {0}, proof = {0};
    struct slice received = {0};
    scram_ask(rules->user, rules->is_token, &first);
    replog_status status = choose_mechanism(link, &answer, err);
    if (!status) status = send_message(link, &first, &answer, &received, err);
    if (!status)
        status =
            scram_prove(rules->scram, rules->password, (struct slice){first.data, first.size_bytes},
                        received, &last, &proof, err);
    if (!status) status = send_message(link, &last, &answer, &received, err);
    if (!status && slice_compare(received, (struct slice){proof.data, proof.size_bytes}) != 0)
        status = error_set(err, REPLOG_UNAUTHENTICATED,
                           "%s cannot prove that it has the user's password: check the address",
                           link->address);
    if (status) link_close(link);
    broker_answer_free(&answer);
    buffer_free(&first);
    buffer_free(&last);
    buffer_free(&proof);
    return status;
}

/* ---- A handle of librdkafka sends the requests. Its first request after a login is Metadata. */

struct login {
    atomic_int fd; /* of the handle's first connection; -1 before it */
    replog_error refusal;
};

/* Replaces the handle's socket with one end of a pair. Returns the other end, or -1 with errno. */
static int replace_socket(int fd) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)) return -1;
    bool is_replaced = !fcntl(ends[0], F_SETFL, O_NONBLOCK) && dup3(ends[0], fd, O_CLOEXEC) == fd;
    (void)close(ends[0]);
    if (!is_replaced) (void)close(ends[1]);
    return is_replaced ? ends[1] : -1;
}

static int take_socket(int fd, const struct sockaddr *to, int to_bytes, const char *id,
                       void *user) {
    struct login *l = user;
    (void)to, (void)to_bytes, (void)id;
    if (l->fd >= 0) return ECONNREFUSED;
    l->fd = replace_socket(fd);
    return l->fd < 0 ? errno : 0;
}

static void note_refusal(rd_kafka_t *handle, int code, const char *reason, void *user) {
    struct login *l = user;
    (void)handle;
    if (code == RD_KAFKA_RESP_ERR__AUTHENTICATION && !l->refusal.status)
        (void)error_set(&l->refusal, REPLOG_UNAUTHENTICATED, "%s", reason);
}

static bool receive(int fd, struct buffer *into, size_t size_bytes) {
    uint8_t *room = buffer_extend(into, size_bytes);
    return room && recv(fd, room, size_bytes, MSG_WAITALL) == (ssize_t)size_bytes;
}

/* Returns false if the handle has given up. It may first need a ticket or a token. */
static bool await_request(struct login *l, rd_kafka_t *handle, struct buffer *frame) {
    uint64_t until_ms = clock_mono_ms() + SOURCE_TIMEOUT_MS;
    for (int fd; (fd = l->fd) < 0 || poll(&(struct pollfd){fd, POLLIN, 0}, 1, STEP_MS) <= 0;) {
        (void)rd_kafka_poll(handle, fd < 0);
        if (l->refusal.status || clock_mono_ms() > until_ms) return false;
    }
    buffer_clear(frame);
    return receive(l->fd, frame, FRAME_LENGTH_BYTES) &&
           receive(l->fd, frame, (uint32_t)kafka_get(frame->data, FRAME_LENGTH_BYTES));
}

static replog_status pass_login(struct login *l, rd_kafka_t *handle, struct link *link,
                                replog_error *err) {
    struct buffer request = {0}, reply = {0};
    replog_status status = REPLOG_OK;
    bool is_done = false;
    while (!status && await_request(l, handle, &request)) {
        is_done = request.size_bytes >= FRAME_LENGTH_BYTES + 2 &&
                  kafka_get(request.data + FRAME_LENGTH_BYTES, 2) == KEY_METADATA;
        if (is_done) break;
        status = link_exchange(link, (struct slice){request.data, request.size_bytes}, &reply, err);
        if (!status) (void)send(l->fd, reply.data, reply.size_bytes, MSG_NOSIGNAL);
    }
    buffer_free(&request);
    buffer_free(&reply);
    if (status || is_done) return status;
    for (int ms = 0; !l->refusal.status && ms < REASON_MS; ms += STEP_MS)
        (void)rd_kafka_poll(handle, STEP_MS);
    if (l->refusal.status) return error_copy(err, &l->refusal);
    return error_set(err, REPLOG_UNAVAILABLE,
                     "%s: the login does not end: check the sasl.* entries", link->address);
}

replog_status login_with_librdkafka(struct link *link, const rd_kafka_conf_t *conf,
                                    replog_error *err) {
    char why[300];
    struct login l = {.fd = -1};
    rd_kafka_conf_t *own = rd_kafka_conf_dup(conf);
    (void)rd_kafka_conf_set(own, "bootstrap.servers", link->address, NULL, 0);
    (void)rd_kafka_conf_set(own, "enable.sparse.connections", "false", NULL, 0);
    rd_kafka_conf_set_opaque(own, &l);
    rd_kafka_conf_set_connect_cb(own, take_socket);
    rd_kafka_conf_set_error_cb(own, note_refusal);
    rd_kafka_t *handle = rd_kafka_new(RD_KAFKA_CONSUMER, own, why, sizeof why);
    replog_status status = handle ? pass_login(&l, handle, link, err)
                                  : error_set(err, REPLOG_INVALID_ARGUMENT, "%s", why);
    if (handle)
        rd_kafka_destroy(handle);
    else
        rd_kafka_conf_destroy(own);
    if (l.fd >= 0) (void)close(l.fd);
    if (status) link_close(link);
    return status;
}
