#include "server/objects/s3_aws.h"

#include <stdio.h>
#include <string.h>

/* The last row matches every region. */
static const struct partition {
    const char *region_prefix, *domain;
    const char *dualstack_domain; /* S3 does not use it */
    enum { FIPS_SEPARATE, FIPS_NOT_FOR_S3, FIPS_IN_USUAL_STS } fips;
} partitions[] = {{"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn", FIPS_NOT_FOR_S3},
                  {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu", FIPS_SEPARATE},
                  {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk", FIPS_SEPARATE},
                  {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov", FIPS_SEPARATE},
                  {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud", FIPS_SEPARATE},
                  {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov", FIPS_SEPARATE},
                  {"us-gov-", "amazonaws.com", "api.aws", FIPS_IN_USUAL_STS},
                  {"", "amazonaws.com", "api.aws", FIPS_SEPARATE}};

static const struct partition *partition_of(const char *region) {
    const struct partition *p = partitions;
    while (strncmp(region, p->region_prefix, strlen(p->region_prefix)) != 0) p++;
    return p;
}

bool s3_aws_has_fips(const char *region) {
    return partition_of(region)->fips != FIPS_NOT_FOR_S3;
}

void s3_aws_endpoint(const char *region, struct s3_aws_variant variant,
                     char url[S3_ENDPOINT_BYTES]) {
    (void)snprintf(url, S3_ENDPOINT_BYTES, "https://s3%s%s.%s.%s", variant.is_fips ? "-fips" : "",
                   variant.is_dualstack ? ".dualstack" : "", region, partition_of(region)->domain);
}

void s3_aws_sts_endpoint(const char *region, struct s3_aws_variant variant,
                         char url[S3_ENDPOINT_BYTES]) {
    const struct partition *p = partition_of(region);
    bool has_suffix = variant.is_fips && (variant.is_dualstack || p->fips != FIPS_IN_USUAL_STS);
    (void)snprintf(url, S3_ENDPOINT_BYTES, "https://sts%s.%s.%s", has_suffix ? "-fips" : "", region,
                   variant.is_dualstack ? p->dualstack_domain : p->domain);
}
