/* SASL PLAIN (RFC 4616), whose password is a token of the access file. The user name is not used.
 * A connection has one attempt. */
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "server/kafka/connections/sasl.h"
#include "server/kafka/connections/request.h"

enum step sasl_handshake_begin(struct request *r) {
    const struct kafka_sasl_handshake_request *in = r->in;
    struct kafka_sasl_handshake_reply *out = r->out;
    struct connection *c = r->c;
    bool is_offered = c->stream->is_encrypted;
    if (KAFKA_FILL(&r->arena, out->mechanisms, is_offered) && is_offered)
        out->mechanisms.items[0].name = slice_of_text("PLAIN");
    if (c->sasl != SASL_UNUSED) {
        out->error_code = KAFKA_ILLEGAL_SASL_STATE;
        request_log_refusal(r, NULL, "a connection may send SaslHandshake only once");
    } else if (is_offered && slice_is(in->mechanism, "PLAIN")) {
        c->sasl = r->version == 0 ? SASL_BARE : SASL_FRAMED;
    } else {
        out->error_code = KAFKA_UNSUPPORTED_SASL_MECHANISM;
        request_log_refusal(r, NULL, "the only mechanism of SASL is PLAIN, and it needs TLS");
    }
    return STEP_DONE;
}

/* Checks a message of the form IDENTITY NUL USER NUL PASSWORD. */
static replog_status take_token(struct connection *c, struct slice message, replog_error *err) {
    const uint8_t *end = message.data + message.size_bytes;
    const uint8_t *user = memchr(message.data, 0, message.size_bytes);
    const uint8_t *token = user ? memchr(user + 1, 0, (size_t)(end - user - 1)) : NULL;
    size_t n = token ? (size_t)(end - ++token) : 0;
    c->sasl = SASL_OVER;
    if (n == 0 || memchr(token, 0, n))
        return error_set(err, REPLOG_UNAUTHENTICATED, "give a token as the password");
    if (asprintf(&c->authorization, "Bearer %.*s", (int)n, (const char *)token) < 0) {
        c->authorization = NULL;
        return error_no_memory(err, "a token");
    }
    c->client.authorization = c->authorization;
    c->client.version = 0;
    return access_review_client(c->port->s, &c->client, err);
}

bool sasl_take_bare(struct connection *c, struct slice frame) {
    replog_error err;
    if (take_token(c, frame, &err) == REPLOG_OK) return true;
    connection_drop(c, err.text);
    return false;
}

enum step sasl_authenticate_begin(struct request *r) {
    const struct kafka_sasl_authenticate_request *in = r->in;
    struct kafka_sasl_authenticate_reply *out = r->out;
    replog_error err;
    if (r->c->sasl != SASL_FRAMED) {
        out->error_code = KAFKA_ILLEGAL_SASL_STATE;
        out->error_message =
            slice_of_text("SaslAuthenticate must follow SaslHandshake, and only once");
        request_log_refusal(r, NULL, (const char *)out->error_message.data);
    } else if (take_token(r->c, in->auth_bytes, &err) != REPLOG_OK) {
        out->error_code = KAFKA_SASL_AUTHENTICATION_FAILED;
        out->error_message = request_text(r, "%s", err.text);
        request_log_refusal(r, NULL, err.text);
        connection_close_soon(r->c);
    }
    return STEP_DONE;
}
