#include "server/objects/s3_profile.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/error.h"
#include "server/config/ini_file.h"

/* "a.b" is the entry b, indented below "a =". */
static const char *const names[S3_N_FIELDS] = {
    [S3_KEY_ID] = "aws_access_key_id",
    [S3_SECRET] = "aws_secret_access_key",
    [S3_SESSION_TOKEN] = "aws_session_token",
    [S3_SECURITY_TOKEN] = "aws_security_token",
    [S3_REGION] = "region",
    [S3_ENDPOINT] = "endpoint_url",
    [S3_ENDPOINT_OF_S3] = "s3.endpoint_url",
    [S3_ENDPOINT_OF_STS] = "sts.endpoint_url",
    [S3_IGNORE_ENDPOINTS] = "ignore_configured_endpoint_urls",
    [S3_FIPS] = "use_fips_endpoint",
    [S3_DUALSTACK] = "use_dualstack_endpoint",
    [S3_DUALSTACK_OF_S3] = "s3.use_dualstack_endpoint",
    [S3_SERVICES] = "services",
    [S3_STYLE] = "addressing_style",
    [S3_STYLE_OF_S3] = "s3.addressing_style",
    [S3_CA_BUNDLE] = "ca_bundle",
    [S3_ROLE_ARN] = "role_arn",
    [S3_SESSION_NAME] = "role_session_name",
    [S3_EXTERNAL_ID] = "external_id",
    [S3_DURATION] = "duration_seconds",
    [S3_SOURCE_PROFILE] = "source_profile",
    [S3_SOURCE] = "credential_source",
    [S3_TOKEN_FILE] = "web_identity_token_file",
    [S3_PROCESS] = "credential_process",
    [S3_METADATA_ENDPOINT] = "ec2_metadata_service_endpoint",
    [S3_SSO_SESSION] = "sso_session",
    [S3_SSO_URL] = "sso_start_url",
    [S3_LOGIN] = "login_session",
    [S3_MFA] = "mfa_serial"};

struct reading {
    struct s3_profile found;
    enum s3_section section;
    const char *name;
    unsigned section_number, numbers[S3_N_FIELDS]; /* of the last entry, and of each value */
    char parent[64];                               /* such as "s3."; empty: none */
    unsigned parent_indent;
    bool was_taken; /* the previous entry */
};

const char *s3_variable(const char *name) {
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

static bool is_wanted(const struct reading *r, const char *section) {
    const char *kind = r->section == S3_IN_SERVICES ? "services" : "profile";
    size_t n = strlen(r->name);
    if (strcmp(section, r->name) == 0)
        return r->section == S3_IN_CREDENTIALS ||
               (r->section == S3_IN_CONFIG && strcmp(section, "default") == 0);
    if (strncmp(section, kind, strlen(kind)) != 0) return false;
    section += strlen(kind);
    const char *name = section + strspn(section, " \t");
    if (name == section) return false;
    bool is_quoted =
        (*name == '"' || *name == '\'') && strlen(name) == n + 2 && name[n + 1] == *name;
    return strcmp(name, r->name) == 0 || (is_quoted && strncmp(name + 1, r->name, n) == 0);
}

static unsigned find_field(const char *parent, const char *name) {
    size_t n = strlen(parent);
    unsigned i = 0;
    while (i < S3_N_FIELDS &&
           (strncasecmp(names[i], parent, n) != 0 || strcasecmp(names[i] + n, name) != 0))
        i++;
    return i;
}

/* The values of other programs may have several lines. */
static bool continues(void *user, const char *name) {
    const struct reading *r = user;
    return !*name && !r->was_taken;
}

static replog_status take_entry(void *user, const struct ini_entry *e, replog_error *err) {
    struct reading *r = user;
    r->was_taken = false;
    if (!e->name || !is_wanted(r, e->section)) return REPLOG_OK;
    r->found.exists = true;
    if (e->section_number != r->section_number || e->indent <= r->parent_indent)
        r->parent[0] = '\0';
    r->section_number = e->section_number;
    unsigned i = find_field(r->parent, e->name);
    if (i == S3_N_FIELDS && r->section == S3_IN_CREDENTIALS && find_field("", e->name) <= S3_REGION)
        i = find_field("", e->name); /* these count at any depth */
    if (i == S3_N_FIELDS && !*e->value && !r->parent[0]) {
        (void)snprintf(r->parent, sizeof r->parent, "%.60s.", e->name);
        r->parent_indent = e->indent;
    }
    if (i == S3_N_FIELDS) return REPLOG_OK;
    const char *value = i == S3_PROCESS ? e->literal : e->value;
    r->was_taken = true;
    r->numbers[i] = e->section_number;
    free(r->found.values[i]);
    r->found.values[i] = *value ? strdup(value) : NULL;
    return *value && !r->found.values[i] ? error_no_memory(err, "a profile") : REPLOG_OK;
}

replog_status s3_profile_read(struct s3_profile *profile, const char *path, enum s3_section section,
                              const char *name, replog_error *err) {
    const struct ini_format format = {.kind = section == S3_IN_CREDENTIALS ? "file of credentials"
                                                                           : "configuration of AWS",
                                      .has_free_sections = true,
                                      .continues = continues,
                                      .take = take_entry};
    struct reading r = {.section = section, .name = name};
    replog_status status = ini_file_read(path, &format, &r, err);
    bool has_keys = profile->values[S3_KEY_ID] || profile->values[S3_SECRET];
    for (unsigned i = has_keys ? S3_REGION : 0; status == REPLOG_OK && i < S3_N_FIELDS; i++) {
        /* If a section occurs twice, an earlier token belongs to earlier keys. */
        bool is_stale = (i == S3_SESSION_TOKEN || i == S3_SECURITY_TOKEN) &&
                        r.numbers[i] < r.numbers[S3_KEY_ID];
        if (profile->values[i] || is_stale) continue;
        profile->values[i] = r.found.values[i];
        r.found.values[i] = NULL;
    }
    profile->exists |= status == REPLOG_OK && r.found.exists;
    s3_profile_free(&r.found);
    return status;
}

void s3_profile_free(struct s3_profile *profile) {
    for (unsigned i = 0; i < S3_N_FIELDS; i++) free(profile->values[i]);
    *profile = (struct s3_profile){0};
}
