/* Tests the readers of profiles, credentials, errors and ranges, and the signing of a redirect's
 * URL. Each gets the whole input. None makes a request or runs a command. */
#include "fuzz.h"
#include "server/objects/s3_reply.h"
#include "server/objects/s3_settings.h"
#include "server/objects/s3_sign.h"

static void check_keys(const struct s3_keys *keys) {
    CHECK(keys->id[0] && keys->secret[0]);
    CHECK(!strpbrk(keys->id, " \r\n") && !strpbrk(keys->token, " \r\n"));
}

static void settings(struct slice input) {
    char path[64];
    struct s3_settings s;
    int fd = fuzz_file(input.data, input.size_bytes, path);
    CHECK(setenv("AWS_CONFIG_FILE", path, 1) == 0);
    bool is_loaded = s3_settings_load(&s, &(struct s3_place){0}, path, NULL) == REPLOG_OK;
    fuzz_accepted(is_loaded);
    if (is_loaded && s.source == S3_FROM_KEYS) check_keys(&s.keys);
    s3_settings_free(&s);
    close(fd);
}

/* Each byte of the body has the value of its offset in the object. */
static void range(const char *header) {
    struct buffer body = {0};
    uint64_t first = strlen(header) > 6 ? strtoull(header + 6, NULL, 10) : 0;
    for (uint64_t i = 0; i < 10; i++) buffer_u8(&body, (uint8_t)(first + i));
    if (s3_reply_cut(&body, header, 12, 5))
        for (size_t i = 0; i < body.size_bytes; i++) CHECK(i < 5 && body.data[i] == 12 + i);
    buffer_free(&body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct slice input = {data, size_bytes};
    char *text = fuzz_text(data, size_bytes);
    struct s3_keys keys = {0};
    struct buffer headers = {0};
    settings(input);
    range(text);
    if (s3_keys_from_json(input, &keys, NULL) == REPLOG_OK) check_keys(&keys);
    if (s3_keys_from_xml(input, &keys, NULL) == REPLOG_OK) check_keys(&keys);
    struct s3_error e = s3_reply_error(503, input);
    CHECK(e.fault == S3_BUSY && !strpbrk(e.code, " \r\n\033"));
    (void)s3_sign(&(struct s3_signer){&keys, "region", "s3", 0}, "GET", text, input, &headers);
    buffer_free(&headers);
    free(text);
    return 0;
}
