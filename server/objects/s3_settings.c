#include "server/objects/s3_settings.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "base/error.h"

struct search {
    struct s3_settings *settings;
    char credentials[PATH_MAX], config[PATH_MAX];
    bool is_named;    /* the option names the first file */
    const char *name; /* of the current profile */
    replog_error *err;
};

static const char *either(const char *first, const char *second) {
    return first ? first : second;
}

static bool equals(const char *value, const char *word) {
    return value && strcasecmp(value, word) == 0;
}

/* ---- Files */

static void find_file(char path[PATH_MAX], const char *variable, const char *usual) {
    const char *name = either(s3_variable(variable), usual), *home = s3_variable("HOME");
    bool is_at_home = home && strncmp(name, "~/", 2) == 0;
    (void)snprintf(path, PATH_MAX, "%s%s", is_at_home ? home : "", name + is_at_home);
}

/* HOME may be missing, or belong to another user. */
static replog_status read_file(const struct search *f, struct s3_profile *p,
                               enum s3_section section) {
    const char *path = section == S3_IN_CREDENTIALS ? f->credentials : f->config;
    bool is_needed = f->is_named && section == S3_IN_CREDENTIALS;
    const char *name = section == S3_IN_SERVICES ? p->values[S3_SERVICES] : f->name;
    if (!name || (!is_needed && access(path, F_OK) != 0)) return REPLOG_OK;
    return s3_profile_read(p, path, section, name, f->err);
}

/* A mistake in the file of the option must not lead to the identity of another program. */
static replog_status read_config(const struct search *f, struct s3_profile *p) {
    const struct s3_profile before = *p;
    replog_status status = read_file(f, p, S3_IN_CONFIG);
    for (unsigned i = 0; f->is_named && i < S3_N_FIELDS; i++) {
        if (before.values[i] || (i >= S3_REGION && i < S3_ROLE_ARN)) continue;
        free(p->values[i]);
        p->values[i] = NULL;
    }
    return status;
}

/* ---- Sources of credentials */

static bool environment_has_keys(void) {
    return s3_variable("AWS_ACCESS_KEY_ID") && s3_variable("AWS_SECRET_ACCESS_KEY");
}

static bool has_keys(const struct s3_profile *p) {
    return p->values[S3_KEY_ID] || p->values[S3_SECRET];
}

static replog_status use_environment(const struct search *f) {
    if (!environment_has_keys())
        return error_set(f->err, REPLOG_UNAVAILABLE,
                         "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    return s3_keys_set(
        &f->settings->keys, s3_variable("AWS_ACCESS_KEY_ID"), s3_variable("AWS_SECRET_ACCESS_KEY"),
        either(s3_variable("AWS_SESSION_TOKEN"), s3_variable("AWS_SECURITY_TOKEN")), f->err);
}

static replog_status use_keys(const struct search *f, const struct s3_profile *p) {
    char *const *v = p->values;
    if (!v[S3_KEY_ID] || !v[S3_SECRET])
        return error_set(
            f->err, REPLOG_UNAVAILABLE,
            "%.130s lacks aws_access_key_id or aws_secret_access_key in the section [%.80s]"
            "%s%.130s; %s names another one",
            f->credentials, f->name, f->is_named ? "" : ", and so does ",
            f->is_named ? "" : f->config, f->settings->n_roles ? "source_profile" : "AWS_PROFILE");
    return s3_keys_set(&f->settings->keys, v[S3_KEY_ID], v[S3_SECRET],
                       either(v[S3_SESSION_TOKEN], v[S3_SECURITY_TOKEN]), f->err);
}

static replog_status use(const struct search *f, enum s3_source source, const char *origin,
                         const char *rest) {
    struct s3_settings *s = f->settings;
    s->source = source;
    if ((size_t)snprintf(s->origin, sizeof s->origin, "%s%s", origin, rest) < sizeof s->origin)
        return REPLOG_OK;
    return error_set(f->err, REPLOG_UNAVAILABLE,
                     "the path or URL for credentials is longer than %zu bytes",
                     sizeof s->origin - 1);
}

/* Returns true if secrets may travel there: with TLS, on loopback, or to an agent of ECS or EKS. */
static bool is_container_url(const char *url) {
    char *host = NULL;
    uint8_t address[4];
    CURLU *parts = curl_url();
    bool is_allowed = parts && !curl_url_set(parts, CURLUPART_URL, url, 0) &&
                      !curl_url_get(parts, CURLUPART_HOST, &host, 0) &&
                      (strncasecmp(url, "https:", 6) == 0 || equals(host, "localhost") ||
                       equals(host, "[::1]") || equals(host, "169.254.170.2") ||
                       equals(host, "169.254.170.23") || equals(host, "[fd00:ec2::23]") ||
                       (inet_pton(AF_INET, host, address) == 1 && address[0] == 127));
    curl_free(host);
    curl_url_cleanup(parts);
    return is_allowed;
}

/* This is the last source of the search. */
static replog_status use_container(const struct search *f) {
    const char *path = s3_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *url =
        path ? "http://169.254.170.2" : s3_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (!url)
        return error_set(
            f->err, REPLOG_UNAVAILABLE,
            "there are no credentials for S3, also in %.150s: set AWS_ACCESS_KEY_ID and "
            "AWS_SECRET_ACCESS_KEY, or name a file with archive_credentials. The role of an "
            "instance needs credential_source = Ec2InstanceMetadata there",
            f->credentials);
    replog_status status = use(f, S3_FROM_CONTAINER, url, either(path, ""));
    if (status != REPLOG_OK || is_container_url(f->settings->origin)) return status;
    return error_set(
        f->err, REPLOG_UNAVAILABLE, "AWS_CONTAINER_CREDENTIALS_%s",
        path ? "RELATIVE_URI must be a path"
             : "FULL_URI needs https://, or http:// with loopback or the agent of ECS or EKS");
}

static replog_status use_named_source(const struct search *f, const struct s3_profile *p) {
    const char *source = p->values[S3_SOURCE];
    if (equals(source, "Environment")) return use_environment(f);
    if (equals(source, "EcsContainer")) return use_container(f);
    if (!equals(source, "Ec2InstanceMetadata"))
        return error_set(
            f->err, REPLOG_UNAVAILABLE,
            "credential_source must be Environment, EcsContainer or Ec2InstanceMetadata");
    if (equals(s3_variable("AWS_EC2_METADATA_DISABLED"), "true"))
        return error_set(
            f->err, REPLOG_UNAVAILABLE,
            "AWS_EC2_METADATA_DISABLED forbids credential_source = Ec2InstanceMetadata: remove one");
    struct s3_place place;
    const char *url =
        either(s3_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT"), p->values[S3_METADATA_ENDPOINT]);
    replog_status status = s3_place_set_endpoint(&place, "ec2_metadata_service_endpoint",
                                                 either(url, "http://169.254.169.254"), f->err);
    return status ? status : use(f, S3_FROM_INSTANCE, place.endpoint, "/latest/");
}

static struct s3_role role_of(const struct s3_profile *p) {
    char *const *v = p->values;
    return (struct s3_role){v[S3_ROLE_ARN], v[S3_SESSION_NAME], v[S3_EXTERNAL_ID], v[S3_DURATION]};
}

/* Finds the source of a profile that depends on no other. */
static replog_status use_profile(const struct search *f, const struct s3_profile *p) {
    struct s3_settings *s = f->settings;
    char *const *v = p->values;
    bool uses_variables = !f->is_named && s->n_roles == 0;
    const char *token_file = v[S3_TOKEN_FILE];
    s->web_role = role_of(p);
    s->web_role.external_id = NULL;
    if (uses_variables) {
        token_file = either(s3_variable("AWS_WEB_IDENTITY_TOKEN_FILE"), token_file);
        s->web_role.arn = either(s3_variable("AWS_ROLE_ARN"), s->web_role.arn);
        s->web_role.session = either(s3_variable("AWS_ROLE_SESSION_NAME"), s->web_role.session);
    }
    if (token_file && !s->web_role.arn)
        return error_set(f->err, REPLOG_UNAVAILABLE,
                         "a web identity needs AWS_ROLE_ARN or role_arn");
    if (token_file) return use(f, S3_FROM_WEB_IDENTITY, token_file, "");
    if (v[S3_ROLE_ARN])
        return error_set(
            f->err, REPLOG_UNAVAILABLE,
            "role_arn needs source_profile, credential_source or web_identity_token_file");
    if (v[S3_PROCESS]) return use(f, S3_FROM_PROCESS, v[S3_PROCESS], "");
    if (v[S3_SOURCE]) return use_named_source(f, p);
    bool is_unknown = !p->exists && strcmp(f->name, "default") != 0;
    return has_keys(p) || !uses_variables || is_unknown ? use_keys(f, p) : use_container(f);
}

/* Collects the roles on the way from the first profile to a source. */
static replog_status follow_roles(struct search *f) {
    struct s3_settings *s = f->settings;
    for (struct s3_profile *p = s->profiles;;) {
        char *const *v = p->values;
        if (!v[S3_PROCESS] &&
            (v[S3_SSO_SESSION] || v[S3_SSO_URL] || v[S3_LOGIN] || (v[S3_MFA] && v[S3_ROLE_ARN])))
            return error_set(
                f->err, REPLOG_UNAVAILABLE,
                "the profile %.100s needs a login or MFA, which replog does not support: use "
                "another one with credential_process = aws configure export-credentials --profile NAME",
                f->name);
        if (!v[S3_ROLE_ARN] || v[S3_TOKEN_FILE] || !(v[S3_SOURCE] || v[S3_SOURCE_PROFILE]))
            return use_profile(f, p);
        if (v[S3_SOURCE] && v[S3_SOURCE_PROFILE])
            return error_set(f->err, REPLOG_UNAVAILABLE,
                             "remove either source_profile or credential_source");
        s->roles[s->n_roles++] = role_of(p);
        if (v[S3_SOURCE]) return use_named_source(f, p);
        if (s->n_roles == S3_MAX_PROFILES)
            return error_set(f->err, REPLOG_UNAVAILABLE,
                             "source_profile forms a loop, or a chain of more than %d profiles",
                             S3_MAX_PROFILES);
        f->name = v[S3_SOURCE_PROFILE];
        replog_status status = read_file(f, ++p, S3_IN_CREDENTIALS);
        if (status == REPLOG_OK) status = read_file(f, p, S3_IN_CONFIG);
        if (status != REPLOG_OK) return status;
        if (has_keys(p)) return use_keys(f, p);
    }
}

/* ---- The service */

static bool is_on(const char *variable, const struct s3_profile *p, enum s3_field field) {
    return equals(either(s3_variable(variable), p->values[field]), "true");
}

static const char *configured_endpoint(const struct s3_profile *p, enum s3_field of_service) {
    if (is_on("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", p, S3_IGNORE_ENDPOINTS)) return NULL;
    return either(p->values[of_service], p->values[S3_ENDPOINT]);
}

static struct s3_aws_variant variant_of(const struct s3_profile *p) {
    return (struct s3_aws_variant){is_on("AWS_USE_FIPS_ENDPOINT", p, S3_FIPS),
                                   is_on("AWS_USE_DUALSTACK_ENDPOINT", p, S3_DUALSTACK)};
}

static replog_status find_endpoint(struct s3_settings *s, replog_error *err) {
    if (s->place.endpoint[0]) return REPLOG_OK;
    const char *url = configured_endpoint(s->profiles, S3_ENDPOINT_OF_S3);
    if (url) return s3_place_set_endpoint(&s->place, "endpoint_url", url, err);
    s->place.variant = variant_of(s->profiles);
    s->place.variant.is_dualstack |= equals(s->profiles->values[S3_DUALSTACK_OF_S3], "true");
    if (!s->place.variant.is_fips || s3_aws_has_fips(s->region)) return REPLOG_OK;
    return error_set(err, REPLOG_UNAVAILABLE,
                     "S3 has no FIPS endpoint in the region %s: set AWS_USE_FIPS_ENDPOINT=false",
                     s->region);
}

static replog_status find_service(struct s3_settings *s, replog_error *err) {
    char *const *v = s->profiles->values;
    const char *region = either(s3_variable("AWS_REGION"), s3_variable("AWS_DEFAULT_REGION"));
    s->region = either(region, either(v[S3_REGION], S3_DEFAULT_REGION));
    s->authorities = either(s3_variable("AWS_CA_BUNDLE"), v[S3_CA_BUNDLE]);
    size_t n =
        strspn(s->region, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_");
    if (n > 63 || s->region[n])
        return error_set(err, REPLOG_UNAVAILABLE, "the region must be a name such as eu-west-1");
    const char *style = either(v[S3_STYLE_OF_S3], v[S3_STYLE]);
    if (s->place.style == S3_STYLE_AUTO && style && !equals(style, "auto")) {
        if (!equals(style, "path") && !equals(style, "virtual"))
            return error_set(err, REPLOG_UNAVAILABLE,
                             "addressing_style must be auto, path or virtual");
        s->place.style = equals(style, "path") ? S3_STYLE_PATH : S3_STYLE_VIRTUAL;
    }
    return find_endpoint(s, err);
}

static replog_status find_sts(struct s3_settings *s, replog_error *err) {
    const char *url = either(s3_variable("AWS_ENDPOINT_URL_STS"), s3_variable("AWS_ENDPOINT_URL"));
    url = either(url, configured_endpoint(s->profiles, S3_ENDPOINT_OF_STS));
    if (!url) {
        s3_aws_sts_endpoint(s->region, variant_of(s->profiles), s->sts_url);
        return REPLOG_OK;
    }
    int n = snprintf(s->sts_url, sizeof s->sts_url, "%s", url);
    if (n < S3_ENDPOINT_BYTES && !strchr(s->sts_url, '@') &&
        (!strncasecmp(s->sts_url, "https://", 8) || !strncasecmp(s->sts_url, "http://", 7)))
        return REPLOG_OK;
    return error_set(err, REPLOG_UNAVAILABLE,
                     "the endpoint of STS needs http:// or https://, no user, and at most %d bytes",
                     S3_ENDPOINT_BYTES - 1);
}

/* ---- The order */

/* Keys in the variables or the file of credentials precede all other sources. With them, an error
 * in the configuration of AWS counts only if that file might name the endpoint. */
static replog_status search(struct search *f) {
    struct s3_settings *s = f->settings;
    struct s3_profile *p = s->profiles;
    bool uses_variables = !f->is_named && environment_has_keys();
    replog_status status = read_file(f, p, S3_IN_CREDENTIALS);
    if (status != REPLOG_OK && !uses_variables) return status;
    bool uses_keys = has_keys(p);
    status = read_config(f, p);
    if (status == REPLOG_OK) status = read_file(f, p, S3_IN_SERVICES);
    if ((uses_variables || uses_keys) &&
        (s->place.endpoint[0] || status == REPLOG_PERMISSION_DENIED))
        status = REPLOG_OK;
    if (status == REPLOG_OK) status = find_service(s, f->err);
    if (status != REPLOG_OK) return status;
    if (uses_variables) return use_environment(f);
    if (uses_keys) return use_keys(f, p);
    if (!f->is_named && s3_variable("AWS_ACCESS_KEY_ID")) return use_environment(f);
    status = follow_roles(f);
    return !status && (s->n_roles || s->source == S3_FROM_WEB_IDENTITY) ? find_sts(s, f->err)
                                                                        : status;
}

static replog_status load_profile(struct s3_settings *s, const struct s3_place *place,
                                  const char *credentials, const char *name, replog_error *err) {
    replog_error why;
    struct search f = {.settings = s, .is_named = *credentials != '\0', .name = name, .err = &why};
    *s = (struct s3_settings){.place = *place};
    find_file(f.config, "AWS_CONFIG_FILE", "~/.aws/config");
    find_file(f.credentials, "AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials");
    if (f.is_named) (void)snprintf(f.credentials, sizeof f.credentials, "%s", credentials);
    return search(&f) ? error_set(err, REPLOG_UNAVAILABLE, "%s", why.text) : REPLOG_OK;
}

/* AWS_DEFAULT_PROFILE applies only if the profile "default" is of no use. */
replog_status s3_settings_load(struct s3_settings *s, const struct s3_place *place,
                               const char *credentials, replog_error *err) {
    const char *name = s3_variable("AWS_PROFILE"), *fallback = s3_variable("AWS_DEFAULT_PROFILE");
    if (name || !fallback) return load_profile(s, place, credentials, either(name, "default"), err);
    if (load_profile(s, place, credentials, "default", NULL) == REPLOG_OK) return REPLOG_OK;
    s3_settings_free(s);
    return load_profile(s, place, credentials, fallback, err);
}

void s3_settings_free(struct s3_settings *s) {
    for (unsigned i = 0; i < S3_MAX_PROFILES; i++) s3_profile_free(&s->profiles[i]);
}
