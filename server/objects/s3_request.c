#include "server/objects/s3_request.h"

#include <curl/curl.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/cause.h"
#include "base/clock.h"
#include "base/error.h"
#include "server/objects/s3_credentials.h"
#include "server/objects/s3_xml.h"

enum {
    TRIES = 5,
    FIRST_PAUSE_MS = 50,     /* doubles with each try, and has a random part */
    RETRY_WITHIN_MS = 15000, /* permits a second try after a stall */
    REDIRECTS = 3,
    CONNECT_S = 5,
    STALL_S = 10, /* a request ends if it transfers less than STALL_BYTES a second for this time */
    STALL_BYTES = 1024,
    SKEW_S = 600,
    URL_BYTES = 16384
};

/* One request with its tries. */
struct exchange {
    struct s3 *s3;
    const struct s3_request *request;
    CURL *curl;
    struct curl_slist *headers;
    struct s3_credentials credentials;
    char url[URL_BYTES], curl_error[CURL_ERROR_SIZE];
    /* Of the last try. The message of S3 is not used, because it may repeat credentials. */
    long http_status;
    char code[64], region[64];
};

/* ---- Preparing */

static CURL *take_handle(struct s3 *s3) {
    mutex_lock(&s3->lock);
    CURL *curl = s3->n_idle ? s3->idle[--s3->n_idle] : NULL;
    mutex_unlock(&s3->lock);
    return curl ? curl : curl_easy_init();
}

static void return_handle(struct s3 *s3, CURL *curl) {
    if (!curl) return;
    curl_easy_reset(curl); /* keeps the connection */
    mutex_lock(&s3->lock);
    bool is_kept = s3->n_idle < S3_MAX_IDLE;
    if (is_kept) s3->idle[s3->n_idle++] = curl;
    mutex_unlock(&s3->lock);
    if (!is_kept) curl_easy_cleanup(curl);
}

void s3_request_close(struct s3 *s3) {
    while (s3->n_idle) curl_easy_cleanup(s3->idle[--s3->n_idle]);
}

/* The certificates of AWS do not cover a host with the name of a bucket that has dots. */
static void make_url(struct exchange *x) {
    const struct s3_place *p = &x->s3->place;
    const struct s3_request *r = x->request;
    const char *region = x->credentials.region;
    const char *domain = strncmp(region, "cn-", 3) == 0 ? "amazonaws.com.cn" : "amazonaws.com";
    size_t n = (size_t)(p->endpoint[0] ? sprintf(x->url, "%s/%s", p->endpoint, p->bucket)
                        : strchr(p->bucket, '.')
                            ? sprintf(x->url, "https://s3.%s.%s/%s", region, domain, p->bucket)
                            : sprintf(x->url, "https://%s.s3.%s.%s", p->bucket, region, domain));
    (void)snprintf(x->url + n, sizeof x->url - n, "/%s%s%s%s", r->name ? p->prefix : "",
                   r->name ? r->name : "", r->query ? "?" : "", r->query ? r->query : "");
}

static bool add_header(struct exchange *x, const char *name, const char *value) {
    char line[sizeof x->credentials.token + 32];
    (void)snprintf(line, sizeof line, "%s: %s", name, value);
    struct curl_slist *longer = curl_slist_append(x->headers, line);
    if (longer) x->headers = longer;
    return longer != NULL;
}

/* libcurl 7.88 does not send the hash of the content by itself. */
static bool make_headers(struct exchange *x) {
    const struct slice *content = &x->request->content;
    uint8_t hash[SHA256_DIGEST_LENGTH];
    char hex[2 * sizeof hash + 1];
    if (!SHA256(content->data, content->size_bytes, hash)) return false;
    for (size_t i = 0; i < sizeof hash; i++) (void)sprintf(hex + 2 * i, "%02x", hash[i]);
    return add_header(x, "x-amz-content-sha256", hex) &&
           (!content->data || add_header(x, "Content-Type", "application/octet-stream")) &&
           (!x->credentials.token[0] ||
            add_header(x, "x-amz-security-token", x->credentials.token));
}

static size_t on_body(char *bytes, size_t one, size_t n, void *user) {
    struct buffer *reply = user;
    (void)one;
    if (reply->size_bytes + n > OBJECTS_MAX_BYTES) return 0;
    buffer_append(reply, bytes, n);
    return reply->failed ? 0 : n;
}

static int on_progress(void *user, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d) {
    const struct s3 *s3 = user;
    (void)a, (void)b, (void)c, (void)d;
    return atomic_load(&s3->objects.is_stopping);
}

static bool set_options(struct exchange *x) {
    const struct s3_request *r = x->request;
    const char *authorities = s3_variable("AWS_CA_BUNDLE");
    char scope[sizeof x->credentials.region + 16];
    (void)snprintf(scope, sizeof scope, "aws:amz:%s:s3", x->credentials.region);
#define SET(option, value) (curl_easy_setopt(x->curl, CURLOPT_##option, value) == CURLE_OK)
    return SET(AWS_SIGV4, scope) && SET(USERNAME, x->credentials.key_id) &&
           SET(PASSWORD, x->credentials.secret) && SET(HTTPHEADER, x->headers) &&
           SET(CUSTOMREQUEST, r->method) && SET(RANGE, r->range) &&
           (!r->content.data || (SET(POSTFIELDSIZE, (long)r->content.size_bytes) &&
                                 SET(POSTFIELDS, (const char *)r->content.data))) &&
           (!authorities || SET(CAINFO, authorities)) && SET(PROTOCOLS_STR, "http,https") &&
           SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(NOSIGNAL, 1L) &&
           SET(USERAGENT, "replog/" REPLOG_VERSION) && SET(ERRORBUFFER, x->curl_error) &&
           SET(CONNECTTIMEOUT, (long)CONNECT_S) && SET(LOW_SPEED_TIME, (long)STALL_S) &&
           SET(LOW_SPEED_LIMIT, (long)STALL_BYTES) && SET(BUFFERSIZE, 512L << 10) &&
           SET(UPLOAD_BUFFERSIZE, 512L << 10) && SET(WRITEFUNCTION, on_body) &&
           SET(WRITEDATA, r->reply) && SET(XFERINFOFUNCTION, on_progress) &&
           SET(XFERINFODATA, x->s3) && SET(NOPROGRESS, 0L);
#undef SET
}

/* ---- Errors */

/* Copies a word of the server, unless it could be anything else. */
static void copy_word(char word[64], const char *text) {
    size_t n = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-.:_");
    if (n < 64 && !text[n]) memcpy(word, text, n + 1);
}

static void take_error(void *user, const char *name, const char *text) {
    struct exchange *x = user;
    if (strcmp(name, "Code") == 0) copy_word(x->code, text);
    if (strcmp(name, "Region") == 0) copy_word(x->region, text);
}

static const char *header_of(const struct exchange *x, const char *name) {
    struct curl_header *header;
    return curl_easy_header(x->curl, name, 0, CURLH_HEADER, -1, &header) ? "" : header->value;
}

static void advise(const struct exchange *x, char *text, size_t size) {
    static const struct {
        const char *codes, *advice;
    } known[] = {
        {" NoSuchBucket ", "create the bucket, or correct the option archive"},
        {" ExpiredToken TokenRefreshRequired ", "the credentials have expired: renew them"},
        {" InvalidAccessKeyId InvalidToken InvalidTokenId SignatureDoesNotMatch ",
         "check the credentials, and whether they have expired"},
        {" AccessDenied ", "the credentials need the rights to get, put, delete and list objects"},
        {" SlowDown ", "the service limits the rate of requests"}};
    char code[sizeof x->code + 2];
    time_t server_s = curl_getdate(header_of(x, "Date"), NULL);
    long long skew_s = server_s > 0 ? (long long)(time(NULL) - server_s) : 0;
    (void)snprintf(code, sizeof code, " %s ", x->code);
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (strstr(known[i].codes, code)) (void)snprintf(text, size, ": %s", known[i].advice);
    if (x->http_status / 100 == 3)
        (void)snprintf(text, size, ": use the endpoint and the region of the bucket");
    if (x->region[0] && strcmp(x->region, x->credentials.region) != 0 && x->http_status < 403)
        (void)snprintf(text, size, ": the bucket is in another region: set AWS_REGION=%s",
                       x->region);
    if (strcmp(x->code, "RequestTimeTooSkewed") == 0 ||
        (x->http_status == 403 && llabs(skew_s) > SKEW_S))
        (void)snprintf(text, size, ": this machine's clock is %lld s %s the service: set it",
                       llabs(skew_s), skew_s < 0 ? "behind" : "ahead of");
}

static bool is_transient(const struct exchange *x) {
    return (x->http_status >= 500 && x->http_status != 501) || x->http_status == 408 ||
           x->http_status == 429 || strcmp(x->code, "RequestTimeout") == 0 ||
           strcmp(x->code, "OperationAborted") == 0;
}

static bool has_code(const struct exchange *x, const char *codes) {
    char code[sizeof x->code + 2];
    (void)snprintf(code, sizeof code, " %s ", x->code);
    return strstr(codes, code) != NULL;
}

static bool refuses_object(const struct exchange *x) {
    return x->request->name && strcmp(x->request->method, "GET") == 0 &&
           x->http_status / 100 == 4 && !is_transient(x) &&
           has_code(x, " AccessDenied InvalidObjectState KMS.NotFoundException "
                       "KMS.DisabledException KMS.KMSInvalidStateException "
                       "KMS.AccessDeniedException kms:KeyNotFound ");
}

/* ---- Trying */

enum outcome { SUCCEEDED, IS_MISSING, REDIRECTED, MAY_PASS, FAILED };

/* Follows a temporary redirect, unless it would give up TLS. Each request is signed again. */
static bool follow(struct exchange *x) {
    const char *url = NULL;
    if (x->http_status != 307 || curl_easy_getinfo(x->curl, CURLINFO_REDIRECT_URL, &url) || !url ||
        strlen(url) >= sizeof x->url ||
        (strncmp(x->url, "https:", 6) == 0 && strncmp(url, "https:", 6) != 0))
        return false;
    memcpy(x->url, url, strlen(url) + 1);
    return true;
}

static enum outcome try_once(struct exchange *x, char *why, size_t size) {
    const struct s3_request *r = x->request;
    if (r->reply->failed) buffer_free(r->reply);
    buffer_clear(r->reply);
    x->code[0] = x->region[0] = x->curl_error[0] = '\0';
    atomic_fetch_add(&x->s3->objects.n_requests, 1);
    CURLcode result = curl_easy_setopt(x->curl, CURLOPT_URL, x->url);
    if (result == CURLE_OK) result = curl_easy_perform(x->curl);
    if (result == CURLE_OK)
        result = curl_easy_getinfo(x->curl, CURLINFO_RESPONSE_CODE, &x->http_status);
    if (result != CURLE_OK) {
        bool is_untrusted = result == CURLE_PEER_FAILED_VERIFICATION;
        (void)snprintf(why, size, "%.150s%s",
                       x->curl_error[0] ? x->curl_error : curl_easy_strerror(result),
                       is_untrusted ? "; AWS_CA_BUNDLE names a file with other authorities"
                                    : "; check the service, and the way to it");
        return is_untrusted ? FAILED : MAY_PASS;
    }
    struct slice body = {r->reply->data, r->reply->size_bytes};
    if (x->http_status / 100 == 2 || (x->http_status == 416 && r->range)) {
        (void)snprintf(why, size, "the reply is not that of S3");
        return !r->accepts || r->accepts(r->user, body) ? SUCCEEDED : MAY_PASS;
    }
    copy_word(x->region, header_of(x, "x-amz-bucket-region"));
    (void)s3_xml_read(body, "Error", take_error, x);
    size_t n =
        (size_t)snprintf(why, size, "HTTP %ld%s%s", x->http_status, x->code[0] ? " " : "", x->code);
    advise(x, why + n, size - n);
    if (x->http_status == 404 && strcmp(x->code, "NoSuchKey") == 0) return IS_MISSING;
    return follow(x) ? REDIRECTED : is_transient(x) ? MAY_PASS : FAILED;
}

static replog_status run(struct exchange *x, replog_error *err) {
    const struct s3_request *r = x->request;
    const struct objects *o = &x->s3->objects;
    uint64_t until_ms = clock_mono_ms() + RETRY_WITHIN_MS;
    char why[240] = "this member is stopping";
    enum outcome outcome = FAILED;
    for (unsigned tries = 0, redirects = 0; !atomic_load(&o->is_stopping);) {
        outcome = try_once(x, why, sizeof why);
        if (outcome == REDIRECTED && ++redirects <= REDIRECTS) continue;
        if (outcome != MAY_PASS || ++tries == TRIES || clock_mono_ms() >= until_ms) break;
        uint64_t pause_ms = (uint64_t)FIRST_PAUSE_MS << (tries - 1);
        thread_sleep_ms(pause_ms + random_u64() % pause_ms);
    }
    if (outcome == SUCCEEDED) return REPLOG_OK;
    return error_caused(err, outcome == IS_MISSING ? REPLOG_NOT_FOUND : REPLOG_UNAVAILABLE,
                        refuses_object(x) ? CAUSE_OBJECT_REFUSED : REPLOG_CAUSE_NONE,
                        "%s at %.150s: %s", r->name ? r->method : "LIST", o->location, why);
}

replog_status s3_request(struct s3 *s3, const struct s3_request *request, long *http_status,
                         replog_error *err) {
    replog_error ignored;
    struct exchange *x = malloc(sizeof *x);
    if (!x) return error_set(err, REPLOG_UNAVAILABLE, "out of memory for a request to S3");
    *x = (struct exchange){.s3 = s3, .request = request, .curl = take_handle(s3)};
    replog_status status =
        s3_credentials_load(s3->credentials, &x->credentials, err ? err : &ignored);
    if (status == REPLOG_OK && x->credentials.names_endpoint && !s3->place.endpoint[0])
        status = error_set(err, REPLOG_UNAVAILABLE,
                           "endpoint_url in the file of credentials is not supported: write the "
                           "archive as https://HOST/BUCKET/PREFIX, or set AWS_ENDPOINT_URL");
    if (status == REPLOG_OK && !(x->curl && make_headers(x) && set_options(x)))
        status = error_set(err, REPLOG_UNAVAILABLE, "libcurl cannot prepare a request to S3");
    if (status == REPLOG_OK) make_url(x);
    if (status == REPLOG_OK) status = run(x, err);
    *http_status = x->http_status;
    return_handle(s3, x->curl);
    curl_slist_free_all(x->headers);
    free(x);
    return status;
}
