/* Tests signatures, URLs and settings for S3. These functions send nothing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "server/objects/s3_settings.h"
#include "server/objects/s3_sign.h"

/* The signatures are from S3SigV4Auth of botocore 1.43. */
static void signatures_equal_those_of_botocore(void **state) {
    static const struct {
        const char *method, *url, *content, *token, *signature;
    } cases[] = {
        {"GET", "https://examplebucket.s3.amazonaws.com/?max-keys=2&prefix=J", "", "",
         "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"},
        {"GET", "https://examplebucket.s3.amazonaws.com/?lifecycle", "", "",
         "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"},
        {"GET", "http://h:9000/b/?prefix=a%2F&continuation-token=1%2B%20%2F%3D~%C3%A4", "",
         "a/b+c=", "b8d36d85230f77996fb307dad157699f8a26277605730ff682a4965c175035aa"},
        {"GET", "https://h:443?a-b=1&a=/", "", "",
         "cfe7f550433a8fd7d23f9d8e48ee37eb027f1f6e2522de8121114fe07d76433c"},
        {"PUT", "http://[::1]:81/b/env%3Dprod/x", "content", "",
         "8ac0f31455c3108e815953a5298acf4b895d68bad7cd3ffd039262d4ca4783d5"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct s3_keys keys;
        struct buffer headers = {0};
        struct s3_signer signer = {&keys, "us-east-1", "s3", 1369353600};
        assert_false(s3_keys_set(&keys, "id", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
                                 cases[i].token, NULL));
        assert_true(s3_sign(&signer, cases[i].method, cases[i].url, slice_of_text(cases[i].content),
                            &headers));
        assert_string_equal((char *)headers.data + headers.size_bytes - 65, cases[i].signature);
        buffer_free(&headers);
    }
}

static void the_bucket_is_in_the_host_where_certificates_cover_it(void **state) {
    static const char *const cases[][3] = {
        {"s3://b/env=prod", "eu-west-1", "https://b.s3.eu-west-1.amazonaws.com/env%3Dprod/x"},
        {"s3://b.c", "cn-north-1", "https://s3.cn-north-1.amazonaws.com.cn/b.c/x"},
        {"https://host/b/p/", "auto", "https://host/b/p/x"}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct s3_place place;
        struct buffer url = {0};
        assert_false(s3_place_parse(cases[i][0], &place, NULL));
        s3_place_url(&place, cases[i][1], "x", &url);
        buffer_u8(&url, 0);
        assert_string_equal((char *)url.data, cases[i][2]);
        buffer_free(&url);
    }
}

static bool accepts_container(const char *url) {
    struct s3_settings s;
    assert_false(setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url, 1));
    replog_status status = s3_settings_load(&s, &(struct s3_place){0}, "", NULL);
    s3_settings_free(&s);
    return status == REPLOG_OK;
}

static void a_remote_container_endpoint_needs_tls(void **state) {
    (void)state;
    assert_true(accepts_container("http://127.0.0.2:81/keys"));
    assert_true(accepts_container("http://[::1]/keys"));
    assert_true(accepts_container("https://agent.invalid/keys"));
    assert_false(accepts_container("http://agent.invalid/keys"));
    assert_false(accepts_container("http://127.0.0.1.invalid/keys"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signatures_equal_those_of_botocore),
        cmocka_unit_test(the_bucket_is_in_the_host_where_certificates_cover_it),
        cmocka_unit_test(a_remote_container_endpoint_needs_tls)};
    return clearenv() || cmocka_run_group_tests(tests, NULL, NULL);
}
