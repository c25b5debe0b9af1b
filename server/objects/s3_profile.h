/* s3_profile.h: reads a profile from the files `credentials` and `config` of AWS. */
#ifndef SERVER_OBJECTS_S3_PROFILE_H
#define SERVER_OBJECTS_S3_PROFILE_H

#include <stdbool.h>

#include "replog/status.h"

enum s3_field {
    /* Keys */
    S3_KEY_ID,
    S3_SECRET,
    S3_SESSION_TOKEN,
    S3_SECURITY_TOKEN,
    /* Settings */
    S3_REGION,
    S3_ENDPOINT,
    S3_ENDPOINT_OF_S3,
    S3_ENDPOINT_OF_STS,
    S3_IGNORE_ENDPOINTS,
    S3_FIPS,
    S3_DUALSTACK,
    S3_DUALSTACK_OF_S3,
    S3_SERVICES,
    S3_STYLE,
    S3_STYLE_OF_S3,
    S3_CA_BUNDLE,
    S3_METADATA_ENDPOINT,
    /* Other sources of credentials */
    S3_ROLE_ARN,
    S3_SESSION_NAME,
    S3_EXTERNAL_ID,
    S3_DURATION,
    S3_SOURCE_PROFILE,
    S3_SOURCE,
    S3_TOKEN_FILE,
    S3_PROCESS,
    S3_SSO_SESSION,
    S3_SSO_URL,
    S3_LOGIN,
    S3_MFA,
    S3_N_FIELDS
};

struct s3_profile {
    char *values[S3_N_FIELDS]; /* NULL: missing or empty */
    bool exists;
};

enum s3_section {
    S3_IN_CREDENTIALS, /* [NAME] or [profile NAME] */
    S3_IN_CONFIG,      /* [default] or [profile NAME] */
    S3_IN_SERVICES     /* [services NAME] */
};

/* Returns the value of a variable; NULL if it is empty or not set. */
const char *s3_variable(const char *name);

/* Adds the values of a section that *profile lacks; the keys and their token only together. After
 * an error of ini_file_read, it adds nothing. */
replog_status s3_profile_read(struct s3_profile *profile, const char *path, enum s3_section section,
                              const char *name, replog_error *err);
/* Frees the values, and leaves an empty profile. */
void s3_profile_free(struct s3_profile *profile);

#endif
