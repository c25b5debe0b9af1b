#include "server/objects/s3_sources.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>

#include "base/error.h"
#include "base/thread.h"
#include "server/objects/s3_http.h"
#include "server/objects/s3_process.h"
#include "server/objects/s3_reply.h"
#include "server/objects/s3_sign.h"

enum { TRIES = 3, PAUSE_MS = 100, STALL_S = 10, REPLY_BYTES = 64 << 10, LINE_BYTES = 20480 };

struct fetch {
    const struct s3_settings *settings;
    struct s3_keys *keys;
    struct s3_http http;
    struct buffer headers, reply;
    char line[LINE_BYTES + 1]; /* a token, or the name of a role */
    replog_error err;
};

static struct slice reply_of(const struct fetch *f) {
    return (struct slice){f->reply.data, f->reply.size_bytes};
}

static replog_status ask(struct fetch *f, const char *method, const char *base, const char *path,
                         struct slice content) {
    char url[sizeof f->settings->origin + 256];
    struct s3_http h = f->http;
    struct s3_error e = {.fault = S3_BUSY};
    (void)snprintf(url, sizeof url, "%s%s", base, path);
    h.method = method;
    h.url = url;
    h.content = content;
    for (uint64_t i = 0; i < TRIES && e.fault == S3_BUSY; i++) {
        if (i) thread_sleep_ms(i * PAUSE_MS);
        if (f->headers.size_bytes)
            buffer_append(&h.headers, f->headers.data, f->headers.size_bytes);
        h.headers.failed |= f->headers.failed;
        if (!s3_http_send(&h)) return error_set(&f->err, REPLOG_UNAVAILABLE, "%s", h.problem);
        if (h.status == 200) return REPLOG_OK;
        e = s3_reply_error(h.status, reply_of(f));
    }
    return error_set(&f->err, REPLOG_UNAVAILABLE,
                     "HTTP %ld%s%s: check the role, and who may assume it", h.status,
                     e.code[0] ? " " : "", e.code);
}

/* Sets f->line, without the white space at the end. */
static replog_status take_line(struct fetch *f, struct slice text, const char *what) {
    size_t n = text.size_bytes, good = 0;
    while (n > 0 && isspace(text.data[n - 1])) n--;
    while (good < n && text.data[good] >= ' ' && text.data[good] < 127) good++;
    if (n == 0 || good < n || text.size_bytes > LINE_BYTES)
        return error_set(&f->err, REPLOG_UNAVAILABLE,
                         "%.200s must be one line of 1 to %d ASCII characters", what, LINE_BYTES);
    memmove(f->line, text.data, n);
    f->line[n] = '\0';
    return REPLOG_OK;
}

static replog_status read_token(struct fetch *f, const char *path) {
    FILE *file = fopen(path, "re");
    if (!file) return error_errno(&f->err, errno, "cannot read the token %.200s", path);
    size_t n = fread(f->line, 1, sizeof f->line, file);
    (void)fclose(file);
    return take_line(f, (struct slice){(const uint8_t *)f->line, n}, path);
}

static void add_parameter(struct buffer *form, const char *name, const char *value) {
    if (!value) return;
    buffer_printf(form, "&%s=", name);
    s3_escape(form, value, "");
}

/* Replaces the keys by those of the role. Without a token, they sign the request. */
static replog_status assume(struct fetch *f, const struct s3_role *role, const char *token) {
    const struct s3_settings *s = f->settings;
    struct s3_signer signer = {f->keys, s->region, "sts", time(NULL)};
    struct buffer form = {0};
    buffer_printf(&form, "Action=AssumeRole%s&Version=2011-06-15", token ? "WithWebIdentity" : "");
    add_parameter(&form, "RoleArn", role->arn);
    add_parameter(&form, "RoleSessionName", role->session ? role->session : "replog");
    add_parameter(&form, "ExternalId", role->external_id);
    add_parameter(&form, "DurationSeconds", role->duration_s);
    add_parameter(&form, "WebIdentityToken", token);
    struct slice content = {form.data, form.size_bytes};
    buffer_clear(&f->headers);
    buffer_printf(&f->headers, "content-type:application/x-www-form-urlencoded%c", 0);
    if (form.failed || (!token && !s3_sign(&signer, "POST", s->sts_url, content, &f->headers)))
        f->headers.failed = true;
    f->http.avoids_proxy = false;
    replog_status status = ask(f, "POST", s->sts_url, "", content);
    buffer_free(&form);
    return status ? status : s3_keys_from_xml(reply_of(f), f->keys, &f->err);
}

static replog_status from_keys(struct fetch *f) {
    *f->keys = f->settings->keys;
    return REPLOG_OK;
}

static replog_status from_web_identity(struct fetch *f) {
    replog_status status = read_token(f, f->settings->origin);
    return status ? status : assume(f, &f->settings->web_role, f->line);
}

static replog_status from_process(struct fetch *f) {
    replog_status status =
        s3_process_run(f->settings->origin, f->http.is_stopping, &f->reply, &f->err);
    return status ? status : s3_keys_from_json(reply_of(f), f->keys, &f->err);
}

static replog_status from_container(struct fetch *f) {
    const char *name = "AWS_CONTAINER_AUTHORIZATION_TOKEN", *token = s3_variable(name);
    const char *file = s3_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    replog_status status = file    ? read_token(f, file)
                           : token ? take_line(f, slice_of_text(token), name)
                                   : REPLOG_OK;
    if (status != REPLOG_OK) return status;
    if (file || token) buffer_printf(&f->headers, "Authorization: %s%c", f->line, 0);
    status = ask(f, "GET", f->settings->origin, "", (struct slice){0});
    return status ? status : s3_keys_from_json(reply_of(f), f->keys, &f->err);
}

/* Uses version 2 of the protocol, which every instance has. */
static replog_status from_instance(struct fetch *f) {
    static const char roles[] = "meta-data/iam/security-credentials/";
    const char *base = f->settings->origin;
    char path[200];
    buffer_printf(&f->headers, "X-aws-ec2-metadata-token-ttl-seconds: 300%c", 0);
    replog_status status = ask(f, "PUT", base, "api/token", slice_of_text(""));
    if (status == REPLOG_OK) status = take_line(f, reply_of(f), "its token");
    if (status != REPLOG_OK) return status;
    buffer_clear(&f->headers);
    buffer_printf(&f->headers, "X-aws-ec2-metadata-token: %s%c", f->line, 0);
    status = ask(f, "GET", base, roles, (struct slice){0});
    if (status == REPLOG_OK) status = take_line(f, reply_of(f), "the name of the role");
    if (status != REPLOG_OK) return status;
    (void)snprintf(path, sizeof path, "%s%.128s", roles, f->line);
    status = ask(f, "GET", base, path, (struct slice){0});
    return status ? status : s3_keys_from_json(reply_of(f), f->keys, &f->err);
}

replog_status s3_sources_fetch(const struct s3_settings *settings, const atomic_bool *is_stopping,
                               struct s3_keys *keys, replog_error *err) {
    static const struct {
        replog_status (*fetch)(struct fetch *f);
        const char *name;
    } sources[] = {[S3_FROM_KEYS] = {from_keys, "the profile"},
                   [S3_FROM_WEB_IDENTITY] = {from_web_identity, "STS for the web identity"},
                   [S3_FROM_PROCESS] = {from_process, "credential_process"},
                   [S3_FROM_CONTAINER] = {from_container, "the container endpoint"},
                   [S3_FROM_INSTANCE] = {from_instance, "the instance's metadata service"}};
    struct fetch f = {.settings = settings, .keys = keys};
    f.http = (struct s3_http){.curl = curl_easy_init(),
                              .is_stopping = is_stopping,
                              .authorities = settings->authorities,
                              .avoids_proxy = true,
                              .stall_s = STALL_S,
                              .max_bytes = REPLY_BYTES,
                              .reply = &f.reply};
    const char *name = sources[settings->source].name;
    replog_status status = sources[settings->source].fetch(&f);
    for (unsigned i = settings->n_roles; status == REPLOG_OK && i-- > 0;) {
        name = "STS for role_arn";
        status = assume(&f, &settings->roles[i], NULL);
    }
    if (f.http.curl) curl_easy_reset(f.http.curl); /* it refers to the last request */
    curl_easy_cleanup(f.http.curl);
    buffer_free(&f.headers);
    buffer_free(&f.reply);
    if (status == REPLOG_OK) return REPLOG_OK;
    return error_set(err, REPLOG_UNAVAILABLE, "no credentials from %s: %s", name, f.err.text);
}
