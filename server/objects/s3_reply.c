#include "server/objects/s3_reply.h"

#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "server/objects/s3_xml.h"

enum { MAX_ERROR_BYTES = 64 << 10 };

static const struct {
    const char *codes;
    enum s3_fault fault;
    const char *advice;
} known[] = {
    {" NoSuchKey ", S3_MISSING, NULL},
    {" NoSuchBucket ", S3_NO_SERVICE, "create the bucket, or correct the option archive"},
    {" SecondLevelDomainForbidden PathStyleDomainForbidden ", S3_NO_SERVICE, S3_ADVICE_ON_STYLE},
    {" RequestTimeTooSkewed AuthorizationHeaderMalformed ", S3_NO_SERVICE, NULL},
    {" ExpiredToken ExpiredTokenException TokenRefreshRequired SecurityTokenExpired ", S3_BAD_KEYS,
     "the credentials have expired: renew them"},
    {" InvalidAccessKeyId InvalidToken InvalidTokenId SignatureDoesNotMatch ", S3_BAD_KEYS,
     "check the credentials, and whether they have expired"},
    {" AccessDenied ", S3_DENIED,
     "the credentials need the rights to get, put, delete and list objects; "
     "with SSE-KMS also kms:Decrypt and kms:GenerateDataKey"},
    {" InvalidObjectState ", S3_REFUSED, "restore the object from its offline storage class"},
    {" KMS.NotFoundException KMS.DisabledException KMS.KMSInvalidStateException "
     "KMS.AccessDeniedException kms:KeyNotFound kms:NotAuthorized ",
     S3_REFUSED, "check the bucket's key in KMS, and the rights to use it"},
    {" SlowDown SlowDownRead SlowDownWrite Throttling ThrottlingException ThrottledException "
     "KMS.ThrottlingException RequestThrottled RequestThrottledException RequestLimitExceeded "
     "TooManyRequests TooManyRequestsException BandwidthLimitExceeded ",
     S3_BUSY, "the service limits the rate of requests"},
    {" RequestTimeout OperationAborted InternalError ServiceUnavailable IDPCommunicationError ",
     S3_BUSY, NULL}};

void s3_reply_word(char word[S3_WORD_BYTES], const char *text) {
    while (isspace((unsigned char)*text)) text++;
    size_t n = strnlen(text, S3_WORD_BYTES - 1);
    while (n > 0 && isspace((unsigned char)text[n - 1])) n--;
    memcpy(word, text, n);
    word[n] = '\0';
    for (size_t i = 0; i < n; i++)
        if (!isalnum((unsigned char)word[i]) && !strchr("-._:", word[i])) word[i] = '?';
}

static void take_field(void *user, const char *name, const char *text) {
    struct s3_error *e = user;
    if (text && strcmp(name, "Code") == 0) s3_reply_word(e->code, text);
    if (text && strcmp(name, "Region") == 0) s3_reply_word(e->region, text);
}

struct s3_error s3_reply_error(long http_status, struct slice body) {
    struct s3_error e = {.fault = http_status / 100 == 3 ? S3_NO_SERVICE : S3_UNKNOWN};
    char code[S3_WORD_BYTES + 2];
    body.size_bytes = min_u64(body.size_bytes, MAX_ERROR_BYTES);
    if (!s3_xml_read(body, NULL, take_field, &e)) {
        json_t *fields = json_loadb((const char *)body.data, body.size_bytes, 0, NULL);
        take_field(&e, "Code", json_string_value(json_object_get(fields, "code")));
        take_field(&e, "Code", json_string_value(json_object_get(fields, "Code")));
        json_decref(fields);
    }
    (void)snprintf(code, sizeof code, " %s ", e.code);
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (!strstr(known[i].codes, code)) continue;
        e.fault = known[i].fault;
        e.advice = known[i].advice;
    }
    if (e.fault == S3_MISSING && http_status != 404) e.fault = S3_UNKNOWN;
    if (http_status >= 500 || http_status == 408 || http_status == 429)
        e.fault = http_status == 501 ? S3_NO_SERVICE : S3_BUSY;
    return e;
}

/* Takes a number and the character after it from the front of *text. */
static bool take_number(const char **text, char end, uint64_t *number) {
    size_t n = strspn(*text, "0123456789");
    if (n == 0 || n > 18 || (*text)[n] != end) return false;
    *number = strtoull(*text, NULL, 10);
    *text += n + 1;
    return true;
}

bool s3_reply_cut(struct buffer *body, const char *content_range, uint64_t offset,
                  size_t size_bytes) {
    uint64_t first = 0, last, total;
    bool has_end = true;
    if (*content_range) {
        if (strncasecmp(content_range, "bytes ", 6) != 0) return false;
        const char *text = content_range + 6;
        if (!take_number(&text, '-', &first) || !take_number(&text, '/', &last) || first > offset ||
            first + body->size_bytes != last + 1)
            return false;
        has_end = take_number(&text, '\0', &total) && total == last + 1;
    }
    size_t skipped = min_u64(offset - first, body->size_bytes);
    if (body->size_bytes - skipped < size_bytes && !has_end) return false;
    body->size_bytes = min_u64(body->size_bytes - skipped, size_bytes);
    if (skipped && body->size_bytes) memmove(body->data, body->data + skipped, body->size_bytes);
    return true;
}
