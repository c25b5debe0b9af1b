#include "client/kafka_import/connection.h"

#include <errno.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/kafka_import/net/properties.h"
#include "client/kafka_import/net/trust_store.h"

enum { FILE_BYTES = 4 << 20, FIRST_WAIT_MS = 250, REFUSED_WAIT_MS = 2000 };

/* The first four make any loss an error. The sizes bound the memory, also for small records. */
static const char *const fixed[][2] = {
    {"auto.offset.reset", "error"},          {"check.crcs", "true"},
    {"enable.partition.eof", "true"},        {"allow.auto.create.topics", "false"},
    {"enable.auto.commit", "false"},         {"auto.commit.enable", "false"},
    {"enable.auto.offset.store", "false"},   {"enable.metrics.push", "false"},
    {"client.id", "replog-import"},          {"log_level", "0"},
    {"fetch.max.bytes", "4194304"},          {"receive.message.max.bytes", "1000000000"},
    {"queued.max.messages.kbytes", "32768"}, {"queued.min.messages", "200000"},
    {"fetch.queue.backoff.ms", "5"},         {"fetch.wait.max.ms", "10"},
    {"reconnect.backoff.max.ms", "2000"}};

struct setup {
    struct import *im;
    struct properties file;
    rd_kafka_conf_t *conf;
};

static replog_status read_file(const char *path, struct buffer *content, replog_error *err) {
    FILE *file = fopen(path, "rbe");
    if (!file)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "cannot open %s: %s", path, strerror(errno));
    uint8_t *room = buffer_extend(content, FILE_BYTES);
    if (room) content->size_bytes = fread(room, 1, FILE_BYTES, file);
    bool is_whole = room && feof(file);
    (void)fclose(file);
    if (is_whole) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s is no readable file of up to 4 MiB", path);
}

static replog_status refuse(struct setup *s, const char *why) {
    return error_set(&s->im->k.err, REPLOG_INVALID_ARGUMENT, "%s: %s",
                     s->im->from ? s->im->from : "source", why);
}

/* Does nothing for NULL. */
static replog_status set(struct setup *s, const char *name, const char *value) {
    char why[300];
    return value && rd_kafka_conf_set(s->conf, name, value, why, sizeof why) ? refuse(s, why)
                                                                             : REPLOG_OK;
}

/* Returns NULL for an empty value, too, which templates leave behind. */
static const char *take(struct setup *s, const char *name) {
    const char *value = properties_take(&s->file, name);
    return value && *value ? value : NULL;
}

static replog_status set_pem(struct setup *s, const char *name, const char *java_name) {
    const char *text = take(s, java_name);
    struct buffer pem = {0};
    if (text) properties_mend_pem(text, &pem);
    replog_status status = pem.failed ? error_no_memory(&s->im->k.err, "%s", java_name)
                                      : set(s, name, (const char *)pem.data);
    buffer_free(&pem);
    return status;
}

static bool is_pem(const struct buffer *file) {
    return file->data && memmem(file->data, file->size_bytes, "-----BEGIN ", 11);
}

/* The content of a store decides its type, as in Java. */
static replog_status set_trust_store(struct setup *s) {
    const char *path = take(s, "ssl.truststore.location");
    const char *password = path ? take(s, "ssl.truststore.password") : NULL;
    struct buffer file = {0}, pem = {0};
    (void)properties_take(&s->file, "ssl.truststore.type");
    if (!path) return set_pem(s, "ssl.ca.pem", "ssl.truststore.certificates");
    replog_status status = read_file(path, &file, &s->im->k.err);
    if (!status && is_pem(&file))
        status = set(s, "ssl.ca.location", path);
    else if (!status &&
             trust_store_to_pem((struct slice){file.data, file.size_bytes}, password, &pem))
        status = set(s, "ssl.ca.pem", (const char *)pem.data);
    else if (!status)
        status = error_set(&s->im->k.err, REPLOG_INVALID_ARGUMENT,
                           "no certificate is readable in %s: check ssl.truststore.password, or "
                           "export the certificates with 'keytool -list -rfc', and name that file",
                           path);
    buffer_free(&file);
    buffer_free(&pem);
    return status;
}

static replog_status set_key_store(struct setup *s) {
    const char *path = take(s, "ssl.keystore.location");
    const char *password = properties_take(&s->file, "ssl.keystore.password");
    struct buffer file = {0};
    (void)properties_take(&s->file, "ssl.keystore.type");
    if (!path)
        return set_pem(s, "ssl.key.pem", "ssl.keystore.key") ||
                       set_pem(s, "ssl.certificate.pem", "ssl.keystore.certificate.chain")
                   ? s->im->k.err.status
                   : REPLOG_OK;
    replog_status status = read_file(path, &file, &s->im->k.err);
    if (!status && trust_store_is_jks((struct slice){file.data, file.size_bytes}))
        status =
            error_set(&s->im->k.err, REPLOG_INVALID_ARGUMENT,
                      "ssl.keystore.location has the type JKS: convert it with 'keytool "
                      "-importkeystore -srckeystore %s -destkeystore NEW -deststoretype pkcs12'",
                      path);
    if (!status)
        status = set(s, is_pem(&file) ? "ssl.key.location" : "ssl.keystore.location", path);
    if (!status)
        status = is_pem(&file) ? set(s, "ssl.certificate.location", path)
                               : set(s, "ssl.keystore.password", password);
    buffer_free(&file);
    return status;
}

static replog_status set_login(struct setup *s) {
    const char *jaas = take(s, "sasl.jaas.config");
    struct buffer user = {0}, password = {0};
    replog_status status = REPLOG_OK;
    if (jaas && properties_jaas_option(jaas, "username", &user) &&
        properties_jaas_option(jaas, "password", &password)) {
        status = set(s, "sasl.username", (const char *)user.data);
        if (!status) status = set(s, "sasl.password", (const char *)password.data);
    } else if (jaas) {
        import_say(
            s->im, "unused", "sasl.jaas.config",
            "it has no username and password: add librdkafka's sasl.* entries for this login");
    }
    buffer_free(&user);
    buffer_free(&password);
    return status;
}

/* Java ignores a protocol before an address. librdkafka would drop the address if they differ. */
static replog_status set_servers(struct setup *s) {
    const char *own = take(s, "metadata.broker.list"), *list = take(s, "bootstrap.servers");
    struct buffer plain = {0};
    list = s->im->servers ? s->im->servers : list ? list : own ? own : "";
    for (size_t n; *(list += strspn(list, ", \t")); list += n) {
        const char *mark = memmem(list, n = strcspn(list, ", \t"), "://", 3);
        const char *from = mark ? mark + 3 : list;
        buffer_printf(&plain, "%s%.*s", plain.size_bytes ? "," : "", (int)(list + n - from), from);
    }
    buffer_u8(&plain, 0);
    replog_status status =
        plain.failed  ? error_no_memory(&s->im->k.err, "the addresses")
        : *plain.data ? set(s, "bootstrap.servers", (const char *)plain.data)
                      : refuse(s, "Kafka's address is missing: give --bootstrap-server, or "
                                  "bootstrap.servers in the file");
    buffer_free(&plain);
    return status;
}

/* Only these entries reach librdkafka. Other entries could change which records it returns.
 * Java and librdkafka have different names for the values of ssl.cipher.suites. */
static bool is_for_login(const char *name) {
    return (!strncmp(name, "ssl.", 4) && strcmp(name, "ssl.cipher.suites") != 0) ||
           !strncmp(name, "sasl.", 5) || !strncmp(name, "enable.ssl.", 11) ||
           !strcmp(name, "client.id") || !strcmp(name, "security.protocol");
}

static replog_status set_rest(struct setup *s) {
    char why[300], line[32];
    for (const struct property *p = s->file.items; p && p < s->file.items + s->file.n; p++) {
        bool is_off = !*p->value && !strcmp(p->name, "ssl.endpoint.identification.algorithm");
        if (p->is_taken) continue;
        rd_kafka_conf_res_t result =
            is_for_login(p->name) && (*p->value || is_off)
                ? rd_kafka_conf_set(s->conf, p->name, is_off ? "none" : p->value, why, sizeof why)
                : RD_KAFKA_CONF_UNKNOWN;
        if (result == RD_KAFKA_CONF_INVALID) return refuse(s, why);
        if (result == RD_KAFKA_CONF_OK) continue;
        (void)snprintf(line, sizeof line, "line %zu", p->line);
        import_say(s->im, "unused", properties_may_show_name(p) ? p->name : line,
                   "this entry of %s has no effect", s->im->from);
    }
    return REPLOG_OK;
}

/* Errors quote values such as paths, addresses and mechanisms, so these must contain no secret. */
static replog_status check_values(struct setup *s) {
    for (const struct property *p = s->file.items; p && p < s->file.items + s->file.n; p++) {
        bool is_quoted = (is_for_login(p->name) || !strcmp(p->name, "bootstrap.servers") ||
                          !strcmp(p->name, "metadata.broker.list")) &&
                         !strstr(p->name, "password") && !strstr(p->name, ".config") &&
                         strcmp(p->name, "ssl.keystore.key") != 0 &&
                         strcmp(p->name, "ssl.key.pem") != 0;
        bool has_password = strstr(p->value, "password") && strchr(p->value, '=');
        if (is_quoted && (has_password || strstr(p->value, "PRIVATE KEY")))
            return error_set(&s->im->k.err, REPLOG_INVALID_ARGUMENT,
                             "%s: the value in line %zu includes a password or a key: give each "
                             "entry its own line, and check the backslashes at their ends",
                             s->im->from, p->line);
    }
    return REPLOG_OK;
}

static bool begins_with(const rd_kafka_conf_t *conf, const char *name, const char *prefix) {
    char value[32] = "";
    return !rd_kafka_conf_get(conf, name, value, &(size_t){sizeof value}) &&
           !strncmp(value, prefix, strlen(prefix));
}

static replog_status check_mechanism(struct setup *s) {
    if (!begins_with(s->conf, "security.protocol", "sasl") ||
        !begins_with(s->conf, "sasl.mechanisms", "GSSAPI") ||
        !begins_with(s->conf, "sasl.username", ""))
        return REPLOG_OK;
    return refuse(s, "a password needs sasl.mechanism=PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512");
}

static replog_status configure(struct setup *s) {
    struct import *im = s->im;
    struct buffer text = {0};
    replog_status status = im->from ? read_file(im->from, &text, &im->k.err) : REPLOG_OK;
    if (!status &&
        properties_parse(&s->file, (struct slice){text.data, text.size_bytes}, &im->k.err))
        status = refuse(s, im->k.err.text);
    buffer_free(&text);
    for (size_t i = 0; i < sizeof fixed / sizeof *fixed; i++) /* old versions lack some */
        (void)rd_kafka_conf_set(s->conf, fixed[i][0], fixed[i][1], NULL, 0);
    if (status || check_values(s) || set_servers(s) || set_trust_store(s) || set_key_store(s) ||
        set_login(s) || set_rest(s))
        return im->k.err.status;
    return check_mechanism(s);
}

static void note_error(rd_kafka_t *handle, int code, const char *reason, void *user) {
    struct import *im = user;
    bool is_refusal = code == RD_KAFKA_RESP_ERR__AUTHENTICATION;
    im->is_source_down |= code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN;
    if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN && im->source_error.status) return;
    if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
        reason = "no broker answers: check bootstrap.servers and security.protocol";
    bool is_old = is_refusal && rd_kafka_version() < MENDED_LIBRDKAFKA &&
                  begins_with(rd_kafka_conf(handle), "sasl.mechanisms", "SCRAM");
    (void)error_set(
        &im->source_error, is_refusal ? REPLOG_UNAUTHENTICATED : REPLOG_UNAVAILABLE, "%.*s%s%s",
        is_old ? 240 : 400, reason,
        is_old ? ". Note that SCRAM with Kafka 4 needs librdkafka 2.6.1, as in Debian 13; this is "
               : "",
        is_old ? rd_kafka_version_str() : "");
}

/* librdkafka repeats a refused login or connection until the timeout. Short waits end that
 * sooner. */
static replog_status greet(struct import *im) {
    const rd_kafka_metadata_t *metadata;
    rd_kafka_resp_err_t code;
    for (int wait_ms = FIRST_WAIT_MS;
         (code = rd_kafka_metadata(im->source, 0, NULL, &metadata, wait_ms)); wait_ms *= 2) {
        (void)rd_kafka_poll(im->source, 0);
        if (im->source_error.status == REPLOG_UNAUTHENTICATED || 2 * wait_ms > SOURCE_TIMEOUT_MS ||
            (im->is_source_down && wait_ms >= REFUSED_WAIT_MS))
            return connection_fail(im, code, "no connection");
        if (import_check_signal(im)) return REPLOG_CANCELLED;
    }
    rd_kafka_metadata_destroy(metadata);
    return REPLOG_OK;
}

static replog_status open_handle(struct setup *s, const char *isolation, rd_kafka_t **handle) {
    char why[300];
    if (set(s, "isolation.level", isolation)) return s->im->k.err.status;
    rd_kafka_conf_t *conf = rd_kafka_conf_dup(s->conf);
    if ((*handle = rd_kafka_new(RD_KAFKA_CONSUMER, conf, why, sizeof why))) return REPLOG_OK;
    rd_kafka_conf_destroy(conf);
    return refuse(s, why);
}

replog_status connection_open(struct import *im) {
    struct setup s = {im, .conf = rd_kafka_conf_new()};
    rd_kafka_conf_set_opaque(s.conf, im);
    rd_kafka_conf_set_error_cb(s.conf, note_error);
    replog_status status = configure(&s);
    if (!status) status = open_handle(&s, "read_committed", &im->source);
    if (!status) status = open_handle(&s, "read_uncommitted", &im->uncommitted);
    rd_kafka_conf_destroy(s.conf);
    properties_free(&s.file);
    return status ? status : greet(im);
}

void connection_close(struct import *im) {
    if (im->source) rd_kafka_destroy(im->source);
    if (im->uncommitted) rd_kafka_destroy(im->uncommitted);
}

replog_status connection_fail(struct import *im, rd_kafka_resp_err_t code, const char *what) {
    bool is_denied = code >= RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED &&
                     code <= RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED;
    bool is_unsupported = code == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE;
    (void)rd_kafka_poll(im->source, 0);
    const replog_error cause = code < 0 ? im->source_error : (replog_error){0};
    im->source_error = (replog_error){0};
    return error_set(&im->k.err,
                     is_denied        ? REPLOG_PERMISSION_DENIED
                     : is_unsupported ? REPLOG_UNIMPLEMENTED
                     : cause.status   ? cause.status
                                      : REPLOG_UNAVAILABLE,
                     "source: %.140s: %s", what,
                     cause.status ? cause.text : rd_kafka_err2str(code));
}

rd_kafka_AdminOptions_t *connection_options(struct import *im) {
    rd_kafka_AdminOptions_t *options = rd_kafka_AdminOptions_new(im->source, RD_KAFKA_ADMIN_OP_ANY);
    (void)rd_kafka_AdminOptions_set_request_timeout(options, SOURCE_TIMEOUT_MS, NULL, 0);
    return options;
}

rd_kafka_resp_err_t connection_await(rd_kafka_queue_t *queue, rd_kafka_event_t **event) {
    *event = rd_kafka_queue_poll(queue, 2 * SOURCE_TIMEOUT_MS);
    rd_kafka_queue_destroy(queue);
    return *event ? rd_kafka_event_error(*event) : RD_KAFKA_RESP_ERR__TIMED_OUT;
}
