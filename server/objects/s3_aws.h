/* s3_aws.h: the endpoints of S3 and STS in the regions of AWS. Makes no request. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_AWS_H
#define SERVER_OBJECTS_S3_AWS_H

#include <stdbool.h>

enum { S3_ENDPOINT_BYTES = 300 };

struct s3_aws_variant {
    bool is_fips;      /* with cryptography that is validated for FIPS 140 */
    bool is_dualstack; /* with IPv6 and IPv4 */
};

/* Returns false if the partition of a region has no FIPS endpoints for S3. */
bool s3_aws_has_fips(const char *region);
/* Writes "https://HOST" for S3. An unknown region belongs to the commercial partition. */
void s3_aws_endpoint(const char *region, struct s3_aws_variant variant,
                     char url[S3_ENDPOINT_BYTES]);
/* Does the same for STS. */
void s3_aws_sts_endpoint(const char *region, struct s3_aws_variant variant,
                         char url[S3_ENDPOINT_BYTES]);

#endif
