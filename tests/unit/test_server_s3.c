/* Tests signatures, URLs and settings for S3. These functions send nothing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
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

/* The signature is from SigV4Auth of botocore 1.45. */
static void the_path_of_sts_is_normalized_for_its_signature(void **state) {
    struct s3_keys keys = {.id = "id", .secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"};
    struct s3_signer signer = {&keys, "us-east-1", "sts", 1369353600};
    struct buffer headers = {0};
    (void)state;
    assert_true(s3_sign(&signer, "POST", "https://h/a%20b//c:d/", slice_of_text(""), &headers));
    assert_string_equal((char *)headers.data + headers.size_bytes - 65,
                        "8613d25a21a3b058feb23dd62432e04bd73752db4505365894f8c910989b1dd5");
    buffer_free(&headers);
}

/* Checks the hosts for a profile with a role and further lines. NULL: the profile is refused. */
static void check_hosts(const char *lines, const char *s3_host, const char *sts_host) {
    char path[64], wanted[S3_ENDPOINT_BYTES];
    struct s3_place place = {.bucket = "b", .style = S3_STYLE_PATH};
    struct s3_settings s;
    struct buffer url = {0};
    FILE *file = tmpfile();
    assert_non_null(file);
    (void)fprintf(file, "[default]\nrole_arn = r\nweb_identity_token_file = f\n%s\n", lines);
    assert_false(fflush(file));
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fileno(file));
    assert_false(setenv("AWS_CONFIG_FILE", path, 1));
    assert_int_equal(s3_settings_load(&s, &place, "", NULL),
                     s3_host ? REPLOG_OK : REPLOG_UNAVAILABLE);
    if (s3_host) {
        s3_place_url(&s.place, s.region, NULL, &url);
        buffer_u8(&url, 0);
        (void)snprintf(wanted, sizeof wanted, "https://%s/b/", s3_host);
        assert_string_equal((char *)url.data, wanted);
        (void)snprintf(wanted, sizeof wanted, "https://%s", sts_host);
        assert_string_equal(s.sts_url, wanted);
    }
    buffer_free(&url);
    s3_settings_free(&s);
    assert_false(fclose(file) || clearenv());
}

/* The hosts are from botocore 1.45. */
static void the_region_fips_and_dualstack_select_the_hosts(void **state) {
    static const struct {
        const char *region, *fips, *dualstack, *s3_host, *sts_host;
    } cases[] = {{"us-east-1", "false", "false", "s3.us-east-1.amazonaws.com",
                  "sts.us-east-1.amazonaws.com"},
                 {"us-east-1", "false", "true", "s3.dualstack.us-east-1.amazonaws.com",
                  "sts.us-east-1.api.aws"},
                 {"us-east-1", "true", "false", "s3-fips.us-east-1.amazonaws.com",
                  "sts-fips.us-east-1.amazonaws.com"},
                 {"us-east-1", "true", "true", "s3-fips.dualstack.us-east-1.amazonaws.com",
                  "sts-fips.us-east-1.api.aws"},
                 {"cn-north-1", "false", "true", "s3.dualstack.cn-north-1.amazonaws.com.cn",
                  "sts.cn-north-1.api.amazonwebservices.com.cn"},
                 {"eusc-de-east-1", "false", "false", "s3.eusc-de-east-1.amazonaws.eu",
                  "sts.eusc-de-east-1.amazonaws.eu"},
                 {"eusc-de-east-1", "false", "true", "s3.dualstack.eusc-de-east-1.amazonaws.eu",
                  "sts.eusc-de-east-1.api.amazonwebservices.eu"},
                 {"us-iso-east-1", "true", "true", "s3-fips.dualstack.us-iso-east-1.c2s.ic.gov",
                  "sts-fips.us-iso-east-1.api.aws.ic.gov"},
                 {"us-isob-east-1", "false", "true", "s3.dualstack.us-isob-east-1.sc2s.sgov.gov",
                  "sts.us-isob-east-1.api.aws.scloud"},
                 {"eu-isoe-west-1", "false", "false", "s3.eu-isoe-west-1.cloud.adc-e.uk",
                  "sts.eu-isoe-west-1.cloud.adc-e.uk"},
                 {"us-isof-south-1", "true", "false", "s3-fips.us-isof-south-1.csp.hci.ic.gov",
                  "sts-fips.us-isof-south-1.csp.hci.ic.gov"},
                 {"us-gov-west-1", "true", "false", "s3-fips.us-gov-west-1.amazonaws.com",
                  "sts.us-gov-west-1.amazonaws.com"},
                 {"us-gov-west-1", "true", "true", "s3-fips.dualstack.us-gov-west-1.amazonaws.com",
                  "sts-fips.us-gov-west-1.api.aws"},
                 {"cn-north-1", "true", "false", NULL, NULL}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char lines[200];
        (void)snprintf(lines, sizeof lines,
                       "region = %s\nuse_fips_endpoint = %s\nuse_dualstack_endpoint = %s",
                       cases[i].region, cases[i].fips, cases[i].dualstack);
        check_hosts(lines, cases[i].s3_host, cases[i].sts_host);
        assert_false(setenv("AWS_REGION", cases[i].region, 1));
        assert_false(setenv("AWS_USE_FIPS_ENDPOINT", cases[i].fips, 1));
        assert_false(setenv("AWS_USE_DUALSTACK_ENDPOINT", cases[i].dualstack, 1));
        check_hosts("use_fips_endpoint = true\nuse_dualstack_endpoint = false", cases[i].s3_host,
                    cases[i].sts_host);
    }
    check_hosts("s3 =\n  use_dualstack_endpoint = True", "s3.dualstack.us-east-1.amazonaws.com",
                "sts.us-east-1.amazonaws.com");
    check_hosts("region = cn-north-1\nuse_fips_endpoint = true\nendpoint_url = https://h", "h",
                "h");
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
        cmocka_unit_test(the_path_of_sts_is_normalized_for_its_signature),
        cmocka_unit_test(the_region_fips_and_dualstack_select_the_hosts),
        cmocka_unit_test(a_remote_container_endpoint_needs_tls)};
    return clearenv() || cmocka_run_group_tests(tests, NULL, NULL);
}
