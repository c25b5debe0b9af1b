/* A library for SASL would refuse librdkafka before 2.6.1, which repeats its own nonce before the
 * whole one. */
#include "access/login_messages.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/parsers/number.h"

/* Takes the bytes before the next separator, or else all. After all, *rest is null. */
static struct slice take(struct slice *rest, uint8_t separator) {
    const uint8_t *end = rest->size_bytes ? memchr(rest->data, separator, rest->size_bytes) : NULL;
    const struct slice part = {rest->data, end ? (size_t)(end - rest->data) : rest->size_bytes};
    *rest =
        end ? (struct slice){end + 1, rest->size_bytes - part.size_bytes - 1} : (struct slice){0};
    return part;
}

bool plain_parse(struct slice message, struct slice *user, struct slice *password) {
    (void)take(&message, 0);
    *user = take(&message, 0);
    *password = take(&message, 0);
    return !message.data && password->size_bytes > 0;
}

/* ---- SCRAM */

/* Takes the next attribute. Returns its value, which is empty unless the attribute has that
 * name. */
static struct slice take_value(struct slice *rest, uint8_t name) {
    const struct slice part = take(rest, ',');
    bool has_name = part.size_bytes > 2 && part.data[0] == name && part.data[1] == '=';
    return has_name ? (struct slice){part.data + 2, part.size_bytes - 2} : (struct slice){0};
}

static void put_base64(struct buffer *out, const uint8_t *data, size_t size_bytes) {
    uint8_t *text = buffer_extend(out, (size_bytes + 2) / 3 * 4 + 1);
    if (!text) return;
    (void)EVP_EncodeBlock(text, data, (int)size_bytes);
    out->size_bytes--; /* the NUL */
}

static bool unescape_user(struct slice name, char user[USER_MAX_NAME_BYTES + 1]) {
    size_t n = 0;
    for (size_t i = 0; i < name.size_bytes; i++, n++) {
        if (n == USER_MAX_NAME_BYTES) return false;
        user[n] = (char)name.data[i];
        if (user[n] != '=') continue;
        const uint8_t *code = name.size_bytes - i > 2 ? name.data + i + 1 : (const uint8_t *)"  ";
        if (memcmp(code, "2C", 2) != 0 && memcmp(code, "3D", 2) != 0) return false;
        user[n] = code[0] == '2' ? ',' : '=';
        i += 2;
    }
    user[n] = '\0';
    return user_is_name((struct slice){(const uint8_t *)user, n});
}

static replog_status malformed(replog_error *err, const char *what) {
    return error_set(err, REPLOG_UNAUTHENTICATED, "the message of SCRAM is refused: %s", what);
}

replog_status scram_begin(struct scram *s, struct slice message, replog_error *err) {
    struct slice rest = message;
    if (message.size_bytes > SCRAM_MAX_MESSAGE_BYTES)
        return malformed(err, "it exceeds 4096 bytes");
    const struct slice binding = take(&rest, ',');
    struct slice identity = take(&rest, ',');
    s->header_bytes = message.size_bytes - rest.size_bytes;
    const struct slice name = take_value(&rest, 'n'), nonce = take_value(&rest, 'r');
    if (binding.size_bytes != 1 || (binding.data[0] != 'n' && binding.data[0] != 'y') ||
        !nonce.data)
        return malformed(err, "it needs a user and a nonce, and no channel binding");
    if (!unescape_user(name, s->user)) return malformed(err, USER_NAME_RULES);
    if (identity.size_bytes && slice_compare(take_value(&identity, 'a'), name) != 0)
        return malformed(err, "a user cannot act as another one");
    s->client_nonce_at = (size_t)(nonce.data - message.data);
    s->client_nonce_bytes = nonce.size_bytes;
    buffer_append(&s->text, message.data, message.size_bytes);
    /* The challenge repeats the nonce, from this copy. */
    buffer_append(&s->text, ",r=", 3);
    s->nonce_at = s->text.size_bytes;
    buffer_append(&s->text, nonce.data, nonce.size_bytes);
    return s->text.failed ? error_no_memory(err, "a login") : REPLOG_OK;
}

void scram_challenge(struct scram *s, struct buffer *out) {
    for (int i = 0; i < 2; i++) buffer_printf(&s->text, "%016" PRIx64, random_u64());
    s->nonce_bytes = s->text.size_bytes - s->nonce_at;
    buffer_append(&s->text, ",s=", 3);
    put_base64(&s->text, s->credential.salt, s->credential.salt_bytes);
    buffer_printf(&s->text, ",i=%" PRIu32, s->credential.iterations);
    buffer_append(out, s->text.data + s->nonce_at - 2, s->text.size_bytes - s->nonce_at + 2);
    out->failed |= s->text.failed;
}

static bool is_nonce(const struct scram *s, struct slice nonce) {
    size_t n = s->client_nonce_bytes;
    const struct slice own = {s->text.data + s->client_nonce_at, n};
    if (nonce.size_bytes == n + s->nonce_bytes &&
        slice_compare((struct slice){nonce.data, n}, own) == 0)
        nonce = (struct slice){nonce.data + n, s->nonce_bytes};
    return slice_compare(nonce, (struct slice){s->text.data + s->nonce_at, s->nonce_bytes}) == 0;
}

/* Returns the size of the message before its proof, which it decodes; 0 if it is malformed. */
static size_t parse_final(const struct scram *s, struct slice message, uint8_t *proof) {
    size_t n = mechanism_hash_bytes(s->credential.mechanism);
    struct buffer header = {0};
    struct slice rest = message, text = {0};
    put_base64(&header, s->text.data, s->header_bytes);
    bool fits = !header.failed && message.size_bytes <= SCRAM_MAX_MESSAGE_BYTES &&
                slice_compare(take_value(&rest, 'c'),
                              (struct slice){header.data, header.size_bytes}) == 0 &&
                is_nonce(s, take_value(&rest, 'r'));
    buffer_free(&header);
    while (rest.data) text = take_value(&rest, 'p');
    if (!fits || text.size_bytes != (n + 2) / 3 * 4 ||
        EVP_DecodeBlock(proof, text.data, (int)text.size_bytes) < (int)n)
        return 0;
    return (size_t)(text.data - message.data) - 3;
}

replog_status scram_finish(struct scram *s, struct slice message, struct buffer *out,
                           replog_error *err) {
    const struct credential *c = &s->credential;
    uint8_t key[CREDENTIAL_HASH_BYTES + 2], hash[CREDENTIAL_HASH_BYTES];
    size_t n = mechanism_hash_bytes(c->mechanism), size_bytes = parse_final(s, message, key);
    if (size_bytes == 0) return malformed(err, "it needs the header, the nonce and a proof");
    buffer_u8(&s->text, ',');
    buffer_append(&s->text, message.data, size_bytes);
    const struct slice all = {s->text.data + s->header_bytes, s->text.size_bytes - s->header_bytes};
    if (s->text.failed || !mechanism_hmac(c->mechanism, c->stored_key, all, hash))
        return error_no_memory(err, "a login");
    for (size_t i = 0; i < n; i++) key[i] ^= hash[i];
    if (!mechanism_hash(c->mechanism, (struct slice){key, n}, hash))
        return error_no_memory(err, "a login");
    if (CRYPTO_memcmp(hash, c->stored_key, n) != 0)
        return error_set(err, REPLOG_UNAUTHENTICATED, LOGIN_REFUSAL);
    out->failed |= !mechanism_hmac(c->mechanism, c->server_key, all, hash);
    buffer_append(out, "v=", 2);
    put_base64(out, hash, n);
    return REPLOG_OK;
}

void scram_free(struct scram *s) {
    buffer_free(&s->text);
}

/* ---- The client of SCRAM */

#define CLIENT_HEADER "n,,"
enum { MOST_CLIENT_ITERATIONS = 16 * CREDENTIAL_MOST_ITERATIONS }; /* bounds the work */

void scram_ask(const char *user, bool is_token, struct buffer *first) {
    buffer_printf(first, CLIENT_HEADER "n=");
    for (; *user; user++)
        buffer_printf(first, *user == ',' || *user == '=' ? "=%02X" : "%c", *user);
    buffer_printf(first, ",r=%016" PRIx64 "%016" PRIx64 "%s", random_u64(), random_u64(),
                  is_token ? ",tokenauth=true" : "");
}

static bool parse_challenge(struct slice bare, struct slice rest, struct slice *nonce,
                            struct credential *c) {
    uint8_t salt[CREDENTIAL_MAX_SALT_BYTES];
    char digits[8] = "";
    const char *end;
    uint64_t iterations;
    (void)take(&bare, ',');
    const struct slice own = take_value(&bare, 'r');
    *nonce = take_value(&rest, 'r');
    const struct slice text = take_value(&rest, 's'), count = take_value(&rest, 'i');
    if (nonce->size_bytes <= own.size_bytes ||
        slice_compare((struct slice){nonce->data, own.size_bytes}, own) != 0 ||
        text.size_bytes < 4 || text.size_bytes > sizeof salt / 3 * 4 ||
        count.size_bytes >= sizeof digits)
        return false;
    if (count.data) memcpy(digits, count.data, count.size_bytes);
    if (!number_parse(digits, &iterations, &end) || *end ||
        iterations < CREDENTIAL_LEAST_ITERATIONS || iterations > MOST_CLIENT_ITERATIONS)
        return false;
    int n = EVP_DecodeBlock(salt, text.data, (int)text.size_bytes);
    for (size_t i = 1; i <= 2; i++) n -= text.data[text.size_bytes - i] == '=';
    if (n < 1) return false;
    memcpy(c->salt, salt, c->salt_bytes = (size_t)n);
    c->iterations = (uint32_t)iterations;
    return true;
}

replog_status scram_prove(enum mechanism mechanism, const char *password, struct slice first,
                          struct slice challenge, struct buffer *last, struct buffer *answer,
                          replog_error *err) {
    const struct slice bare = {first.data + strlen(CLIENT_HEADER),
                               first.size_bytes - strlen(CLIENT_HEADER)};
    uint8_t salted[CREDENTIAL_HASH_BYTES], proof[sizeof salted], hashes[2][sizeof salted];
    size_t n = mechanism_hash_bytes(mechanism);
    struct credential c = {.mechanism = mechanism};
    struct buffer text = {0};
    struct slice nonce;
    if (!parse_challenge(bare, challenge, &nonce, &c))
        return malformed(err, "it needs the nonce, a salt and 4096 to 262144 iterations");
    buffer_printf(last, "c=biws,r="); /* the header in base64 */
    buffer_append(last, nonce.data, nonce.size_bytes);
    const struct slice parts[] = {bare, challenge, {last->data, last->size_bytes}};
    for (size_t i = 0; i < 3; i++) {
        if (i) buffer_u8(&text, ',');
        buffer_append(&text, parts[i].data, parts[i].size_bytes);
    }
    const struct slice all = {text.data, text.size_bytes};
    bool is_made = !text.failed && credential_salt(&c, slice_of_text(password), salted) &&
                   credential_derive(&c, salted) &&
                   mechanism_hmac(mechanism, salted, slice_of_text("Client Key"), proof) &&
                   mechanism_hmac(mechanism, c.stored_key, all, hashes[0]) &&
                   mechanism_hmac(mechanism, c.server_key, all, hashes[1]);
    buffer_free(&text);
    if (!is_made) return error_no_memory(err, "a login");
    for (size_t i = 0; i < n; i++) proof[i] ^= hashes[0][i];
    buffer_printf(last, ",p=");
    put_base64(last, proof, n);
    buffer_printf(answer, "v=");
    put_base64(answer, hashes[1], n);
    return last->failed || answer->failed ? error_no_memory(err, "a login") : REPLOG_OK;
}
