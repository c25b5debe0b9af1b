#include "server/objects/s3_request.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "server/objects/s3_http.h"
#include "server/objects/s3_sign.h"

enum {
    TRIES = 5,
    FIRST_PAUSE_MS = 50,     /* doubles with each try, and has a random part */
    RETRY_WITHIN_MS = 20000, /* permits a second try after a stall */
    CHANGES = 5,             /* of a request: redirects and corrections */
    FIRST_STALL_S = 10, /* for the first try at an object, because a kept connection may be dead */
    STALL_S = 60,
    SKEW_S = 600
};

/* One request with its tries. */
struct exchange {
    struct s3 *s3;
    struct s3_request *request;
    struct s3_settings settings;
    struct s3_keys keys;
    struct s3_http http;
    struct buffer url;
    bool has_md5;
    struct s3_error error; /* of the last try */
    char why[300];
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

static void make_url(struct exchange *x) {
    buffer_clear(&x->url);
    s3_place_url(&x->settings.place, x->settings.region, x->request->name, &x->url);
    if (x->request->query) buffer_printf(&x->url, "?%s", x->request->query);
    buffer_u8(&x->url, 0);
}

/* OpenSSL has no MD5 in FIPS mode. */
static void add_md5(struct buffer *headers, struct slice content) {
    uint8_t hash[EVP_MAX_MD_SIZE], text[2 * EVP_MAX_MD_SIZE];
    size_t n;
    if (!EVP_Q_digest(NULL, "MD5", "-fips", content.data, content.size_bytes, hash, &n)) return;
    (void)EVP_EncodeBlock(text, hash, (int)n);
    buffer_printf(headers, "content-md5:%s%c", (const char *)text, 0);
}

/* The range is not signed, because a proxy may change it. */
static void prepare(struct exchange *x) {
    const struct s3_request *r = x->request;
    struct buffer *headers = &x->http.headers;
    struct s3_signer signer = {&x->keys, x->settings.region, "s3", time(NULL)};
    x->http.url = x->url.failed ? "" : (const char *)x->url.data;
    if (x->has_md5) add_md5(headers, r->content);
    if (r->content.data) buffer_printf(headers, "content-type:application/octet-stream%c", 0);
    if (!s3_sign(&signer, r->method, x->http.url, r->content, headers)) headers->failed = true;
    if (r->range) buffer_printf(headers, "Range: bytes=%s%c", r->range, 0);
}

/* ---- Errors */

static bool has_wrong_region(const struct exchange *x) {
    return x->error.region[0] && strcmp(x->error.region, x->settings.region) != 0 &&
           x->http.status < 403;
}

static void explain(struct exchange *x) {
    const struct s3_error *e = &x->error;
    long status = x->http.status;
    size_t n = (size_t)snprintf(x->why, sizeof x->why, "HTTP %ld%s%s", status,
                                e->code[0] ? " " : "", e->code);
    char *text = x->why + n;
    size_t size = sizeof x->why - n;
    time_t server_s = curl_getdate(s3_http_header(&x->http, "Date"), NULL);
    long long skew_s = server_s > 0 ? (long long)(time(NULL) - server_s) : 0;
    if (strcmp(e->code, "RequestTimeTooSkewed") == 0 || (status == 403 && llabs(skew_s) > SKEW_S))
        (void)snprintf(text, size, ": this machine's clock is %lld s %s the service: set it",
                       llabs(skew_s), skew_s < 0 ? "behind" : "ahead of");
    else if (has_wrong_region(x))
        (void)snprintf(text, size, ": the bucket is in another region: set AWS_REGION=%s",
                       e->region);
    else if (status / 100 == 3)
        (void)snprintf(text, size, ": use the endpoint and the region of the bucket");
    else if (e->fault == S3_MISSING && !x->request->name)
        (void)snprintf(text, size, ": " S3_ADVICE_ON_STYLE);
    else if (e->advice)
        (void)snprintf(text, size, ": %s", e->advice);
    if (!e->code[0]) s3_http_mention_proxy(&x->http, x->why, sizeof x->why);
}

/* ---- Trying */

static bool fail(struct exchange *x, enum s3_fault fault, const char *why) {
    x->error = (struct s3_error){.fault = fault};
    (void)snprintf(x->why, sizeof x->why, "%s", why);
    return false;
}

/* Without a length, a broken connection looks like the end of an object. */
static bool has_length(const struct s3_http *h) {
    return *s3_http_header(h, "Content-Length") || *s3_http_header(h, "Transfer-Encoding") ||
           *s3_http_header(h, "Content-Range");
}

static bool try_once(struct exchange *x) {
    struct s3_request *r = x->request;
    struct s3_http *h = &x->http;
    atomic_fetch_add(&x->s3->objects.n_requests, 1);
    prepare(x);
    if (!s3_http_send(h)) return fail(x, h->is_untrusted ? S3_NO_SERVICE : S3_BUSY, h->problem);
    struct slice body = {r->reply->data, r->reply->size_bytes};
    (void)snprintf(r->content_range, sizeof r->content_range, "%s",
                   s3_http_header(h, "Content-Range"));
    bool is_success = h->status / 100 == 2;
    if (h->status == 416 && r->range) return true;
    if (is_success && (r->accepts ? r->accepts(r->user, body) : r->content_range[0] != '\0'))
        return true;
    x->error = s3_reply_error(h->status, body);
    if (is_success && !x->error.code[0]) /* no object is a document with a code */
        return (!r->accepts && has_length(h)) || fail(x, S3_BUSY, "the reply is not that of S3");
    if (!x->error.region[0])
        s3_reply_word(x->error.region, s3_http_header(h, "x-amz-bucket-region"));
    explain(x);
    return false;
}

/* Follows a temporary redirect, unless it would give up TLS. */
static bool follow(struct exchange *x) {
    const char *url = NULL;
    if (curl_easy_getinfo(x->http.curl, CURLINFO_REDIRECT_URL, &url) || !url ||
        (strncmp(x->http.url, "https:", 6) == 0 && strncmp(url, "https:", 6) != 0))
        return false;
    buffer_clear(&x->url);
    buffer_append(&x->url, url, strlen(url) + 1);
    return true;
}

/* Returns true if it has changed the request so that it may succeed. */
static bool correct(struct exchange *x) {
    if (x->http.status == 307) return follow(x);
    if (x->has_md5 || !x->request->content.data || x->http.status != 400 ||
        x->error.fault != S3_UNKNOWN)
        return false;
    x->has_md5 = true;
    return true;
}

static bool run(struct exchange *x) {
    uint64_t until_ms = clock_mono_ms() + RETRY_WITHIN_MS;
    make_url(x);
    for (unsigned tries = 0, changes = 0; !atomic_load(x->http.is_stopping);) {
        x->http.stall_s = tries == 0 && x->request->name ? FIRST_STALL_S : STALL_S;
        if (try_once(x)) return true;
        if (x->http.hold && atomic_load(x->http.hold) != PUT_RELEASED) return false;
        if (correct(x) && ++changes <= CHANGES) continue;
        if (x->error.fault != S3_BUSY || ++tries == TRIES || clock_mono_ms() >= until_ms)
            return false;
        uint64_t pause_ms = (uint64_t)FIRST_PAUSE_MS << (tries - 1);
        thread_sleep_ms(pause_ms + random_u64() % pause_ms);
    }
    return fail(x, S3_NO_SERVICE, "this member is stopping");
}

static replog_status exchange(struct exchange *x, replog_error *err) {
    struct s3 *s3 = x->s3;
    struct s3_request *r = x->request;
    x->http = (struct s3_http){.curl = take_handle(s3),
                               .is_stopping = &s3->objects.is_stopping,
                               .method = r->method,
                               .content = r->content,
                               .hold = r->hold,
                               .authorities = x->settings.authorities,
                               .max_bytes = OBJECTS_MAX_BYTES,
                               .reply = r->reply};
    x->has_md5 = r->content.data && atomic_load(&s3->needs_md5);
    bool is_done = run(x);
    return_handle(s3, x->http.curl);
    r->http_status = x->http.status;
    r->fault = x->error.fault;
    if (is_done && x->has_md5) atomic_store(&s3->needs_md5, true);
    if (is_done) return REPLOG_OK;
    if (r->fault == S3_BAD_KEYS || (r->fault == S3_DENIED && !r->name))
        s3_credentials_doubt(&s3->credentials);
    const char *endpoint = s3->place.endpoint[0] ? "" : x->settings.place.endpoint;
    return error_set(err, REPLOG_UNAVAILABLE, "%s at %.150s%s%.80s: %s",
                     r->name ? r->method : "LIST", s3->objects.location,
                     *endpoint ? " with endpoint_url " : "", endpoint, x->why);
}

replog_status s3_request(struct s3 *s3, struct s3_request *request, replog_error *err) {
    request->http_status = 0;
    request->fault = S3_NO_SERVICE;
    struct exchange *x = calloc(1, sizeof *x);
    if (!x) return error_set(err, REPLOG_UNAVAILABLE, "out of memory for a request to S3");
    x->s3 = s3;
    x->request = request;
    replog_status status = s3_settings_load(&x->settings, &s3->place, s3->file, err);
    if (status == REPLOG_OK)
        status = s3_credentials_get(&s3->credentials, &x->settings, &s3->objects.is_stopping,
                                    &x->keys, err);
    if (status == REPLOG_OK) status = exchange(x, err);
    s3_settings_free(&x->settings);
    buffer_free(&x->url);
    free(x);
    return status;
}
