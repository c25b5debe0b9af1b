#include "access/credential.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/clock.h"
#include "base/visible.h"

enum { SALT_BYTES = 24 };

const char *mechanism_name(enum mechanism mechanism) {
    static const char *const names[MECHANISMS] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"};
    return names[mechanism];
}

size_t mechanism_hash_bytes(enum mechanism mechanism) {
    return mechanism == MECHANISM_SHA_512 ? 64 : 32;
}

static const EVP_MD *digest_of(enum mechanism mechanism) {
    return mechanism == MECHANISM_SHA_512 ? EVP_sha512() : EVP_sha256();
}

bool mechanism_hash(enum mechanism mechanism, struct slice data, uint8_t *out) {
    return EVP_Digest(data.data, data.size_bytes, out, NULL, digest_of(mechanism), NULL) == 1;
}

bool mechanism_hmac(enum mechanism mechanism, const uint8_t *key, struct slice data, uint8_t *out) {
    return HMAC(digest_of(mechanism), key, (int)mechanism_hash_bytes(mechanism), data.data,
                data.size_bytes, out, NULL) != NULL;
}

/* ---- Users */

bool user_is_name(struct slice name) {
    char shown[VISIBLE_CHAR_BYTES];
    if (name.size_bytes > USER_MAX_NAME_BYTES) return false;
    for (size_t at = 0, n; at < name.size_bytes; at += n) {
        n = visible_char(name.data + at, name.size_bytes - at, shown);
        if (strlen(shown) != n || memcmp(shown, name.data + at, n) != 0) return false;
    }
    return name.size_bytes > 0;
}

struct slice user_key(struct slice name, enum mechanism mechanism, uint8_t key[USER_KEY_BYTES]) {
    key[0] = RIGHT_CREDENTIAL;
    memcpy(key + 1, name.data, name.size_bytes);
    key[name.size_bytes + 1] = 0;
    key[name.size_bytes + 2] = (uint8_t)mechanism;
    return (struct slice){key, name.size_bytes + 3};
}

/* ---- Passwords */

struct credential credential_new(enum mechanism mechanism) {
    struct credential c = {mechanism, CREDENTIAL_LEAST_ITERATIONS, .salt_bytes = SALT_BYTES};
    for (size_t at = 0; at < SALT_BYTES; at += 8) put_u64(c.salt + at, random_u64());
    return c;
}

bool credential_salt(const struct credential *c, struct slice password,
                     uint8_t salted[CREDENTIAL_HASH_BYTES]) {
    return PKCS5_PBKDF2_HMAC((const char *)password.data, (int)password.size_bytes, c->salt,
                             (int)c->salt_bytes, (int)c->iterations, digest_of(c->mechanism),
                             (int)mechanism_hash_bytes(c->mechanism), salted) == 1;
}

bool credential_derive(struct credential *c, const uint8_t *salted) {
    uint8_t client_key[CREDENTIAL_HASH_BYTES];
    const struct slice key = {client_key, mechanism_hash_bytes(c->mechanism)};
    return mechanism_hmac(c->mechanism, salted, slice_of_text("Client Key"), client_key) &&
           mechanism_hash(c->mechanism, key, c->stored_key) &&
           mechanism_hmac(c->mechanism, salted, slice_of_text("Server Key"), c->server_key);
}

replog_status credential_check(const struct credential *c, struct slice password) {
    struct credential given = *c;
    uint8_t salted[CREDENTIAL_HASH_BYTES];
    if (!credential_salt(c, password, salted) || !credential_derive(&given, salted))
        return REPLOG_UNAVAILABLE;
    return CRYPTO_memcmp(given.stored_key, c->stored_key, mechanism_hash_bytes(c->mechanism))
               ? REPLOG_UNAUTHENTICATED
               : REPLOG_OK;
}

/* No hash of a key is all zero. */
struct credential credential_invent(enum mechanism mechanism, struct slice user, uint64_t secret) {
    struct credential c = {mechanism, CREDENTIAL_LEAST_ITERATIONS, .salt_bytes = SALT_BYTES};
    uint8_t key[CREDENTIAL_HASH_BYTES] = {0};
    put_u64(key, secret);
    (void)mechanism_hmac(mechanism, key, user, c.salt);
    return c;
}

/* ---- Entries */

void credential_encode(const struct credential *c, struct buffer *value) {
    buffer_u32(value, c->iterations);
    buffer_append(value, c->stored_key, mechanism_hash_bytes(c->mechanism));
    buffer_append(value, c->server_key, mechanism_hash_bytes(c->mechanism));
    buffer_append(value, c->salt, c->salt_bytes);
}

bool credential_decode(const struct right *entry, struct credential *c) {
    const struct slice key = entry->key;
    struct cursor in = {.data = entry->value.data, .size_bytes = entry->value.size_bytes};
    if (key.size_bytes < 4 || key.data[0] != RIGHT_CREDENTIAL) return false;
    uint8_t mechanism = key.data[key.size_bytes - 1];
    if (mechanism == MECHANISM_PLAIN || mechanism >= MECHANISMS) return false;
    *c = (struct credential){(enum mechanism)mechanism, .iterations = cursor_u32(&in)};
    size_t n = mechanism_hash_bytes(c->mechanism);
    const uint8_t *keys = cursor_bytes(&in, 2 * n);
    c->salt_bytes = in.size_bytes - in.offset;
    if (!keys || c->salt_bytes > sizeof c->salt || c->iterations < CREDENTIAL_LEAST_ITERATIONS ||
        c->iterations > CREDENTIAL_MOST_ITERATIONS)
        return false;
    memcpy(c->stored_key, keys, n);
    memcpy(c->server_key, keys + n, n);
    memcpy(c->salt, keys + 2 * n, c->salt_bytes);
    return true;
}
