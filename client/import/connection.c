#include "client/import/connection.h"

#include <errno.h>
#include <stdlib.h>
#include <strings.h>

#include "base/error.h"
#include "client/import/properties.h"
#include "client/import/trust_store.h"

enum { FILE_BYTES = 4 << 20, MENDED_SCRAM = 0x02060100 };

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
    if (!file) return error_errno(err, errno, "cannot open %s", path);
    uint8_t *room = buffer_extend(content, FILE_BYTES);
    if (room) content->size_bytes = fread(room, 1, FILE_BYTES, file);
    bool is_whole = room && feof(file);
    (void)fclose(file);
    if (is_whole) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s is no readable file of up to 4 MiB", path);
}

/* Does nothing for NULL. The error of librdkafka quotes a value only if it is none of a few words. */
static replog_status set(struct setup *s, const char *name, const char *value) {
    char why[300];
    if (!value || rd_kafka_conf_set(s->conf, name, value, why, sizeof why) == RD_KAFKA_CONF_OK)
        return REPLOG_OK;
    return error_set(&s->im->k.err, REPLOG_INVALID_ARGUMENT, "%s: %s", s->im->from, why);
}

static replog_status set_pem(struct setup *s, const char *name, const char *java_name) {
    const char *text = properties_take(&s->file, java_name);
    struct buffer pem = {0};
    if (text) properties_mend_pem(text, &pem);
    replog_status status = pem.failed ? error_no_memory(&s->im->k.err, "%s", java_name)
                                      : set(s, name, (const char *)pem.data);
    buffer_free(&pem);
    return status;
}

static bool is_pem(const struct buffer *file) {
    return memmem(file->data, file->size_bytes, "-----BEGIN ", 11);
}

/* The content of a store decides its type, as in Java. */
static replog_status set_trust_store(struct setup *s) {
    const char *path = properties_take(&s->file, "ssl.truststore.location");
    const char *password = properties_take(&s->file, "ssl.truststore.password");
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
    const char *path = properties_take(&s->file, "ssl.keystore.location");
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
    const char *jaas = properties_take(&s->file, "sasl.jaas.config");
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

/* Passes on librdkafka's own entries for TLS and SASL. Others could change what is read. */
static replog_status set_rest(struct setup *s) {
    for (const struct property *p = s->file.items; p && p < s->file.items + s->file.n; p++) {
        bool is_check = strcmp(p->name, "ssl.endpoint.identification.algorithm") == 0;
        bool is_for_login = !strncmp(p->name, "ssl.", 4) || !strncmp(p->name, "sasl.", 5) ||
                            !strncmp(p->name, "enable.ssl.", 11) || !strcmp(p->name, "client.id") ||
                            !strcmp(p->name, "security.protocol");
        if (p->is_taken) continue;
        if (!is_for_login || !strcmp(p->name, "ssl.cipher.suites") ||
            rd_kafka_conf_get(s->conf, p->name, NULL, &(size_t){0}) == RD_KAFKA_CONF_UNKNOWN) {
            bool is_known =
                is_for_login && strcmp(p->name, "ssl.cipher.suites") != 0 &&
                rd_kafka_conf_set(s->conf, p->name, p->value, NULL, 0) == RD_KAFKA_CONF_OK;
            if (!is_known)
                import_say(s->im, "unused", p->name, "this entry of %s has no effect", s->im->from);
        } else if (set(s, p->name, is_check && !*p->value ? "none" : p->value)) {
            return s->im->k.err.status;
        }
    }
    return REPLOG_OK;
}

static replog_status configure(struct setup *s) {
    struct import *im = s->im;
    struct buffer text = {0};
    replog_status status = im->from ? read_file(im->from, &text, &im->k.err) : REPLOG_OK;
    if (!status && !properties_parse(&s->file, (struct slice){text.data, text.size_bytes}))
        status = error_no_memory(&im->k.err, "%s", im->from);
    buffer_free(&text);
    if (status) return status;
    const char *servers = properties_take(&s->file, "bootstrap.servers");
    if (im->servers) servers = im->servers;
    if (!servers || !*servers)
        return error_set(
            &im->k.err, REPLOG_INVALID_ARGUMENT,
            "Kafka's address is missing: give --bootstrap-server, or bootstrap.servers "
            "in the file");
    for (size_t i = 0; i < sizeof fixed / sizeof *fixed; i++) /* old versions lack some */
        (void)rd_kafka_conf_set(s->conf, fixed[i][0], fixed[i][1], NULL, 0);
    if (set(s, "bootstrap.servers", servers) || set_trust_store(s) || set_key_store(s) ||
        set_login(s))
        return im->k.err.status;
    return set_rest(s);
}

static void note_error(rd_kafka_t *handle, int code, const char *reason, void *user) {
    struct import *im = user;
    bool is_refusal = code == RD_KAFKA_RESP_ERR__AUTHENTICATION;
    char mechanism[32] = "";
    if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN && im->source_error.status) return;
    (void)rd_kafka_conf_get(rd_kafka_conf(handle), "sasl.mechanisms", mechanism,
                            &(size_t){sizeof mechanism});
    bool is_old =
        is_refusal && !strncmp(mechanism, "SCRAM", 5) && rd_kafka_version() < MENDED_SCRAM;
    (void)error_set(
        &im->source_error, is_refusal ? REPLOG_UNAUTHENTICATED : REPLOG_UNAVAILABLE, "%.240s%s%s",
        reason,
        is_old ? ". SCRAM with Kafka 3.8 or later needs librdkafka 2.6.1, as in Debian 13; this is "
               : "",
        is_old ? rd_kafka_version_str() : "");
}

static replog_status open_handle(struct setup *s, const char *isolation, rd_kafka_t **handle) {
    char why[300];
    if (set(s, "isolation.level", isolation)) return s->im->k.err.status;
    rd_kafka_conf_t *conf = rd_kafka_conf_dup(s->conf);
    if ((*handle = rd_kafka_new(RD_KAFKA_CONSUMER, conf, why, sizeof why))) return REPLOG_OK;
    rd_kafka_conf_destroy(conf);
    return error_set(&s->im->k.err, REPLOG_INVALID_ARGUMENT, "source: %s", why);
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
    return status;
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
