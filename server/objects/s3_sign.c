#include "server/objects/s3_sign.h"

#include <curl/curl.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>

enum { HASH_BYTES = SHA256_DIGEST_LENGTH, HEX_BYTES = 2 * HASH_BYTES + 1, MAX_PARAMETERS = 32 };

void s3_escape(struct buffer *out, const char *text, const char *kept) {
    for (; *text; text++) {
        uint8_t c = (uint8_t)*text;
        if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
            strchr("-._~", c) || strchr(kept, c))
            buffer_u8(out, c);
        else
            buffer_printf(out, "%%%02X", c);
    }
}

static void to_hex(const uint8_t hash[HASH_BYTES], char hex[HEX_BYTES]) {
    for (size_t i = 0; i < HASH_BYTES; i++) (void)sprintf(hex + 2 * i, "%02x", hash[i]);
}

static bool hash_hex(const uint8_t *data, size_t size_bytes, char hex[HEX_BYTES]) {
    uint8_t hash[HASH_BYTES];
    if (!SHA256(data, size_bytes, hash)) return false;
    to_hex(hash, hex);
    return true;
}

/* ---- The canonical request */

struct parameter {
    const char *name, *value;
};

static int compare_parameters(const void *a, const void *b) {
    const struct parameter *x = a, *y = b;
    int order = strcmp(x->name, y->name);
    return order ? order : strcmp(x->value, y->value);
}

static void escape_again(struct buffer *out, const char *text) {
    char *plain = curl_easy_unescape(NULL, text, 0, NULL);
    if (plain) s3_escape(out, plain, "");
    out->failed |= !plain;
    curl_free(plain);
}

/* The target of a redirect may have any order and escapes. Changes the query, which may be NULL. */
static void add_query(struct buffer *out, char *query) {
    struct parameter all[MAX_PARAMETERS];
    size_t n = 0;
    for (char *rest; n < MAX_PARAMETERS && (rest = strsep(&query, "&"));) {
        const char *name = strsep(&rest, "=");
        if (*name) all[n++] = (struct parameter){name, rest ? rest : ""};
    }
    out->failed |= query != NULL;
    qsort(all, n, sizeof all[0], compare_parameters);
    for (size_t i = 0; i < n; i++) {
        if (i) buffer_u8(out, '&');
        escape_again(out, all[i].name);
        buffer_u8(out, '=');
        escape_again(out, all[i].value);
    }
}

/* S3 signs a path as it is sent. Other services drop its empty segments, and escape it a second
 * time. libcurl has removed the segments "." and "..". */
static void add_path(struct buffer *out, const char *service, const char *path) {
    if (strcmp(service, "s3") == 0) {
        buffer_printf(out, "%s", path);
        return;
    }
    for (; *path; path++)
        if (path[0] != '/' || path[1] != '/') s3_escape(out, (char[]){*path, '\0'}, "/");
}

/* Adds the lines with the path and the query to `out`, and the host to the headers. */
static void add_url(struct buffer *out, const char *service, const char *url,
                    struct buffer *headers) {
    char *host = NULL, *port = NULL, *path = NULL, *query = NULL;
    CURLU *parts = curl_url();
    if (parts && !curl_url_set(parts, CURLUPART_URL, url, 0) &&
        !curl_url_get(parts, CURLUPART_HOST, &host, 0) &&
        !curl_url_get(parts, CURLUPART_PATH, &path, 0)) {
        (void)curl_url_get(parts, CURLUPART_PORT, &port, CURLU_NO_DEFAULT_PORT);
        (void)curl_url_get(parts, CURLUPART_QUERY, &query, 0);
        buffer_printf(headers, "host:%s%s%s%c", host, port ? ":" : "", port ? port : "", 0);
        add_path(out, service, path);
        buffer_u8(out, '\n');
        add_query(out, query);
        buffer_u8(out, '\n');
    } else {
        out->failed = true;
    }
    curl_free(host);
    curl_free(port);
    curl_free(path);
    curl_free(query);
    curl_url_cleanup(parts);
}

static void add_headers(struct buffer *out, const struct buffer *headers, struct buffer *names) {
    for (size_t at = 0; !headers->failed && at < headers->size_bytes;) {
        const char *line = (const char *)headers->data + at;
        buffer_printf(out, "%s\n", line);
        buffer_printf(names, "%s%.*s", at ? ";" : "", (int)strcspn(line, ":"), line);
        at += strlen(line) + 1;
    }
    buffer_u8(names, 0);
    out->failed |= names->failed || headers->failed;
    if (!out->failed) buffer_printf(out, "\n%s\n", (const char *)names->data);
}

/* ---- The signature */

static bool authorize(const struct s3_signer *s, const char *moment, const char *request_hash,
                      const char *names, struct buffer *headers) {
    char day[9], scope[128], text[256], key[sizeof s->keys->secret + 4], hex[HEX_BYTES];
    uint8_t hash[HASH_BYTES];
    (void)snprintf(day, sizeof day, "%.8s", moment);
    (void)snprintf(scope, sizeof scope, "%s/%s/%s/aws4_request", day, s->region, s->service);
    (void)snprintf(text, sizeof text, "AWS4-HMAC-SHA256\n%s\n%s\n%s", moment, scope, request_hash);
    int key_bytes = snprintf(key, sizeof key, "AWS4%s", s->keys->secret);
    const char *steps[] = {day, s->region, s->service, "aws4_request", text};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        if (!HMAC(EVP_sha256(), key, key_bytes, (const uint8_t *)steps[i], strlen(steps[i]), hash,
                  NULL))
            return false;
        memcpy(key, hash, HASH_BYTES);
        key_bytes = HASH_BYTES;
    }
    to_hex(hash, hex);
    buffer_printf(
        headers,
        "Authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s%c",
        s->keys->id, scope, names, hex, 0);
    return !headers->failed;
}

bool s3_sign(const struct s3_signer *signer, const char *method, const char *url,
             struct slice content, struct buffer *headers) {
    char moment[20], hash[HEX_BYTES];
    struct tm now;
    struct buffer request = {0}, names = {0};
    if (!gmtime_r(&signer->now_s, &now) ||
        !strftime(moment, sizeof moment, "%Y%m%dT%H%M%SZ", &now) ||
        !hash_hex(content.data, content.size_bytes, hash))
        return false;
    buffer_printf(&request, "%s\n", method);
    add_url(&request, signer->service, url, headers);
    buffer_printf(headers, "x-amz-content-sha256:%s%cx-amz-date:%s%c", hash, 0, moment, 0);
    if (signer->keys->token[0])
        buffer_printf(headers, "x-amz-security-token:%s%c", signer->keys->token, 0);
    add_headers(&request, headers, &names);
    buffer_printf(&request, "%s", hash);
    bool is_signed = !request.failed && hash_hex(request.data, request.size_bytes, hash) &&
                     authorize(signer, moment, hash, (const char *)names.data, headers);
    buffer_free(&request);
    buffer_free(&names);
    return is_signed;
}
