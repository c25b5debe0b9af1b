/* s3_settings.h: finds the settings for S3 and the source of its credentials, in the variables and
 * files that docs/operate/s3.md lists. Makes no request. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_SETTINGS_H
#define SERVER_OBJECTS_S3_SETTINGS_H

#include "server/objects/s3_keys.h"
#include "server/objects/s3_place.h"
#include "server/objects/s3_profile.h"

#define S3_DEFAULT_REGION "us-east-1"

enum { S3_MAX_PROFILES = 5 };

enum s3_source {
    S3_FROM_KEYS,
    S3_FROM_WEB_IDENTITY,
    S3_FROM_PROCESS,
    S3_FROM_CONTAINER,
    S3_FROM_INSTANCE
};

struct s3_role {
    const char *arn, *session, *external_id, *duration_s; /* the last three may be NULL */
};

/* Its strings belong to the environment or to `profiles`. */
struct s3_settings {
    struct s3_place place;
    const char *region;
    const char *authorities; /* a file; NULL: those of the system */
    char sts_url[S3_ENDPOINT_BYTES];

    enum s3_source source;
    struct s3_keys keys;     /* for S3_FROM_KEYS */
    char origin[4096];       /* for the others: the file of the token, the command, or a URL */
    struct s3_role web_role; /* for S3_FROM_WEB_IDENTITY */
    struct s3_role roles[S3_MAX_PROFILES]; /* to assume after that, from the last to the first */
    unsigned n_roles;

    struct s3_profile profiles[S3_MAX_PROFILES];
};

/* Reads the files, which are small, so that a change takes effect at once. `credentials` is the
 * option archive_credentials, or empty. Fails with UNAVAILABLE. Free *s in any case. */
replog_status s3_settings_load(struct s3_settings *s, const struct s3_place *place,
                               const char *credentials, replog_error *err);
void s3_settings_free(struct s3_settings *s);

#endif
