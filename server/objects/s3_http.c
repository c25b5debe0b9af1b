#include "server/objects/s3_http.h"

#include <stdio.h>
#include <strings.h>

#include "archive/objects.h"
#include "base/clock.h"
#include "base/thread.h"
#include "server/objects/s3_profile.h"

enum {
    CONNECT_S = 5,
    STALL_BYTES = 1024, /* a second */
    HOLD_MS = 5000,     /* S3 ends an idle request after 20 s */
    HOLD_LOOK_MS = 2
};

static size_t on_body(char *bytes, size_t one, size_t n, void *user) {
    const struct s3_http *h = user;
    (void)one;
    if (h->reply->size_bytes + n > h->max_bytes) return 0;
    buffer_append(h->reply, bytes, n);
    return h->reply->failed ? 0 : n;
}

static int on_progress(void *user, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d) {
    const struct s3_http *h = user;
    (void)a, (void)b, (void)c, (void)d;
    return atomic_load(h->is_stopping);
}

/* Waits before the last byte. S3 creates no object without it: it knows the length and the hash. */
static size_t on_held_content(char *bytes, size_t one, size_t n, void *user) {
    struct s3_http *h = user;
    size_t left_bytes = h->content.size_bytes - h->sent_bytes;
    uint64_t until_ms = clock_mono_ms() + HOLD_MS;
    (void)one;
    for (int hold; left_bytes == 1 && (hold = atomic_load(h->hold)) != PUT_RELEASED;) {
        if (hold == PUT_CANCELLED || atomic_load(h->is_stopping) || clock_mono_ms() >= until_ms)
            return CURL_READFUNC_ABORT;
        thread_sleep_ms(HOLD_LOOK_MS);
    }
    n = (size_t)min_u64(n, left_bytes > 1 ? left_bytes - 1 : left_bytes);
    memcpy(bytes, h->content.data + h->sent_bytes, n);
    h->sent_bytes += n;
    return n;
}

/* libcurl begins again if a kept connection was closed. */
static int on_rewind(void *user, curl_off_t offset, int origin) {
    struct s3_http *h = user;
    if (offset != 0 || origin != SEEK_SET) return CURL_SEEKFUNC_FAIL;
    h->sent_bytes = 0;
    return CURL_SEEKFUNC_OK;
}

static bool list_headers(const struct buffer *headers, struct curl_slist **list) {
    for (size_t at = 0; !headers->failed && at < headers->size_bytes;) {
        const char *line = (const char *)headers->data + at;
        struct curl_slist *longer = curl_slist_append(*list, line);
        if (!longer) return false;
        *list = longer;
        at += strlen(line) + 1;
    }
    return !headers->failed;
}

static bool set_options(struct s3_http *h, struct curl_slist *headers) {
    _Static_assert(sizeof h->problem >= CURL_ERROR_SIZE, "libcurl writes to it");
    curl_easy_reset(h->curl); /* keeps the connection */
#define SET(option, value) (curl_easy_setopt(h->curl, CURLOPT_##option, value) == CURLE_OK)
    return SET(URL, h->url) && SET(HTTPHEADER, headers) && SET(CUSTOMREQUEST, h->method) &&
           (!h->content.data || SET(POSTFIELDSIZE, (long)h->content.size_bytes)) &&
           (!h->content.data || h->hold || SET(POSTFIELDS, (const char *)h->content.data)) &&
           (!h->hold || (SET(POST, 1L) && SET(READFUNCTION, on_held_content) && SET(READDATA, h) &&
                         SET(SEEKFUNCTION, on_rewind) && SET(SEEKDATA, h))) &&
           (!h->authorities || SET(CAINFO, h->authorities)) &&
           (!h->avoids_proxy || SET(PROXY, "")) && SET(PROTOCOLS_STR, "http,https") &&
           SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(NOSIGNAL, 1L) &&
           SET(USERAGENT, "replog/" REPLOG_VERSION) && SET(ERRORBUFFER, h->problem) &&
           SET(CONNECTTIMEOUT, (long)CONNECT_S) && SET(LOW_SPEED_TIME, (long)h->stall_s) &&
           SET(LOW_SPEED_LIMIT, (long)STALL_BYTES) && SET(BUFFERSIZE, 512L << 10) &&
           SET(UPLOAD_BUFFERSIZE, 512L << 10) && SET(WRITEFUNCTION, on_body) && SET(WRITEDATA, h) &&
           SET(XFERINFOFUNCTION, on_progress) && SET(XFERINFODATA, h) && SET(NOPROGRESS, 0L);
#undef SET
}

void s3_http_mention_proxy(const struct s3_http *h, char *text, size_t size) {
    bool has_tls = strncasecmp(h->url, "https:", 6) == 0;
    const char *names[] = {has_tls ? "https_proxy" : "http_proxy",
                           has_tls ? "HTTPS_PROXY" : "http_proxy", "all_proxy", "ALL_PROXY"};
    size_t n = strlen(text);
    for (size_t i = 0; !h->avoids_proxy && !text[n] && i < sizeof names / sizeof names[0]; i++)
        if (s3_variable(names[i]))
            (void)snprintf(text + n, size - n, "; %s names a proxy for hosts outside no_proxy",
                           names[i]);
}

static void explain(struct s3_http *h, CURLcode result) {
    if (result == CURLE_WRITE_ERROR && !h->reply->failed)
        (void)snprintf(h->problem, sizeof h->problem, "the reply exceeds %zu bytes", h->max_bytes);
    /* libcurl may quote the URL of a proxy, with its password. */
    if (!h->problem[0] || strchr(h->problem, '@') || result == CURLE_COULDNT_RESOLVE_PROXY)
        (void)snprintf(h->problem, sizeof h->problem, "%s", curl_easy_strerror(result));
    size_t n = strnlen(h->problem, 150);
    (void)snprintf(h->problem + n, sizeof h->problem - n, "; %s",
                   h->is_untrusted ? "AWS_CA_BUNDLE names a file with other authorities"
                                   : "check the service, and the way to it");
    s3_http_mention_proxy(h, h->problem, sizeof h->problem);
}

bool s3_http_send(struct s3_http *h) {
    struct curl_slist *headers = NULL;
    if (h->reply->failed) buffer_free(h->reply);
    buffer_clear(h->reply);
    h->sent_bytes = 0;
    h->status = 0;
    h->problem[0] = '\0';
    bool is_ready = h->curl && list_headers(&h->headers, &headers) && set_options(h, headers);
    CURLcode result = is_ready ? curl_easy_perform(h->curl) : CURLE_FAILED_INIT;
    if (result == CURLE_OK) result = curl_easy_getinfo(h->curl, CURLINFO_RESPONSE_CODE, &h->status);
    h->is_untrusted = result == CURLE_PEER_FAILED_VERIFICATION;
    if (result != CURLE_OK) explain(h, result);
    curl_slist_free_all(headers);
    buffer_free(&h->headers);
    return result == CURLE_OK;
}

const char *s3_http_header(const struct s3_http *h, const char *name) {
    struct curl_header *header;
    return curl_easy_header(h->curl, name, 0, CURLH_HEADER, -1, &header) ? "" : header->value;
}
