#include "client/kafka_import/connection.h"

#include <signal.h>

#include "base/error.h"
#include "client/kafka_import/net/security.h"

static const char *const fixed[][2] = {
    {"enable.metrics.push", "false"}, {"client.id", "replog-import"}, {"log_level", "0"}};

struct setup {
    struct import *im;
    struct properties file;
    rd_kafka_conf_t *conf;
    replog_error *err;
};

static replog_status refuse(struct setup *s, const char *why) {
    return error_set(s->err, REPLOG_INVALID_ARGUMENT, "%s: %s",
                     s->im->from ? s->im->from : "source", why);
}

/* Does nothing for NULL. */
static replog_status set(struct setup *s, const char *name, const char *value) {
    char why[300];
    return value && rd_kafka_conf_set(s->conf, name, value, why, sizeof why) ? refuse(s, why)
                                                                             : REPLOG_OK;
}

static const char *take(struct setup *s, const char *name) {
    return properties_take_value(&s->file, name);
}

/* Returns false if librdkafka has no such value, or a longer one. */
static bool get(const struct setup *s, const char *name, char *value, size_t size_bytes) {
    size_t needed_bytes = size_bytes;
    return !rd_kafka_conf_get(s->conf, name, value, &needed_bytes) && needed_bytes <= size_bytes;
}

static bool has_word(const struct setup *s, const char *name, const char *word) {
    char value[32];
    return get(s, name, value, sizeof value) && strstr(value, word);
}

static replog_status set_login(struct setup *s) {
    const char *jaas = take(s, "sasl.jaas.config");
    struct buffer user = {0}, password = {0};
    struct buffer token = {0};
    replog_status status = REPLOG_OK;
    s->im->brokers.rules.is_token = jaas && properties_jaas_option(jaas, "tokenauth", &token) &&
                                    !strcasecmp((const char *)token.data, "true");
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
    buffer_free(&token);
    return status;
}

/* Java ignores a protocol before an address. */
static replog_status set_servers(struct setup *s) {
    const char *own = take(s, "metadata.broker.list"), *list = take(s, "bootstrap.servers");
    replog_status status = REPLOG_OK;
    list = s->im->servers ? s->im->servers : list ? list : own ? own : "";
    for (size_t n; !status && *(list += strspn(list, ", \t")); list += n) {
        const char *mark = memmem(list, n = strcspn(list, ", \t"), "://", 3);
        const char *from = mark ? mark + 3 : list;
        const struct slice address = {(const uint8_t *)from, (size_t)(list + n - from)};
        status = brokers_add(&s->im->brokers, address, s->err);
    }
    if (status || s->im->brokers.n) return status;
    return refuse(s, "Kafka's address is missing: give --bootstrap-server, or bootstrap.servers in "
                     "the file");
}

/* Only these entries reach librdkafka. */
static bool is_for_login(const char *name) {
    return !strncmp(name, "sasl.", 5) || !strcmp(name, "client.id");
}

static replog_status set_rest(struct setup *s) {
    char why[300], line[32];
    for (const struct property *p = s->file.items; p && p < s->file.items + s->file.n; p++) {
        if (p->is_taken) continue;
        rd_kafka_conf_res_t result =
            is_for_login(p->name) && *p->value
                ? rd_kafka_conf_set(s->conf, p->name, p->value, why, sizeof why)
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
        bool is_quoted =
            (is_for_login(p->name) || !strncmp(p->name, "ssl.", 4) ||
             !strcmp(p->name, "security.protocol") || !strcmp(p->name, "bootstrap.servers") ||
             !strcmp(p->name, "metadata.broker.list")) &&
            !strstr(p->name, "password") && !strstr(p->name, ".config") &&
            strcmp(p->name, "ssl.keystore.key") != 0 && strcmp(p->name, "ssl.key.pem") != 0;
        bool has_password = strstr(p->value, "password") && strchr(p->value, '=');
        if (is_quoted && (has_password || strstr(p->value, "PRIVATE KEY")))
            return error_set(s->err, REPLOG_INVALID_ARGUMENT,
                             "%s: the value in line %zu includes a password or a key: give each "
                             "entry its own line, and check the backslashes at their ends",
                             s->im->from, p->line);
    }
    return REPLOG_OK;
}

static replog_status set_tls(struct setup *s) {
    replog_error why;
    if (set(s, "security.protocol", take(s, "security.protocol"))) return REPLOG_INVALID_ARGUMENT;
    if (!has_word(s, "security.protocol", "ssl")) return REPLOG_OK;
    return security_configure(&s->file, &s->im->brokers.rules, &why) ? refuse(s, why.text)
                                                                     : REPLOG_OK;
}

/* The links have TLS and SCRAM, so librdkafka keeps only the other mechanisms. */
static replog_status divide_login(struct setup *s) {
    struct brokers *all = &s->im->brokers;
    struct link_rules *rules = &all->rules;
    bool has_sasl = has_word(s, "security.protocol", "sasl");
    bool has_user = get(s, "sasl.username", rules->user, sizeof rules->user);
    if (!get(s, "client.id", rules->client_id, sizeof rules->client_id))
        return refuse(s, "client.id is too long, limit 255 bytes");
    if (has_sasl && has_user && has_word(s, "sasl.mechanisms", "GSSAPI"))
        return refuse(s, "a password needs sasl.mechanism=PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512");
    for (enum mechanism m = MECHANISM_SHA_256; has_sasl && m < MECHANISMS; m++)
        if (has_word(s, "sasl.mechanisms", mechanism_name(m))) rules->scram = m;
    if (rules->scram &&
        !(has_user && get(s, "sasl.password", rules->password, sizeof rules->password)))
        return refuse(s, "SCRAM needs a username and a password of up to 1024 bytes: give them in "
                         "sasl.jaas.config, or as sasl.username and sasl.password");
    if (!has_sasl || rules->scram) return REPLOG_OK;
    replog_status status = set(s, "security.protocol", "sasl_plaintext");
    all->login = rd_kafka_conf_dup(s->conf);
    return status;
}

static replog_status configure(struct setup *s) {
    struct import *im = s->im;
    struct buffer text = {0};
    replog_status status = im->from ? properties_read_file(im->from, &text, s->err) : REPLOG_OK;
    replog_error why;
    if (!status && properties_parse(&s->file, (struct slice){text.data, text.size_bytes}, &why))
        status = refuse(s, why.text);
    buffer_free(&text);
    for (size_t i = 0; i < sizeof fixed / sizeof *fixed; i++) /* old versions lack some */
        (void)rd_kafka_conf_set(s->conf, fixed[i][0], fixed[i][1], NULL, 0);
    if (!status) status = check_values(s);
    if (!status) status = set_servers(s);
    if (!status) status = set_tls(s);
    if (!status) status = set_login(s);
    if (!status) status = set_rest(s);
    return status ? status : divide_login(s);
}

static replog_status greet(struct import *im, replog_error *err) {
    struct broker_answer answer = {0};
    replog_error why;
    replog_status status = brokers_describe(&im->brokers, &(struct kafka_metadata_request_topic){0},
                                            0, &answer, &(struct kafka_metadata_reply){0}, &why);
    broker_answer_free(&answer);
    return status ? error_set(err, status, "source: no connection: %s", why.text) : REPLOG_OK;
}

replog_status connection_open(struct import *im, replog_error *err) {
    struct setup s = {im, .conf = rd_kafka_conf_new(), .err = err};
    (void)signal(SIGPIPE, SIG_IGN); /* OpenSSL writes to sockets */
    replog_status status = configure(&s);
    rd_kafka_conf_destroy(s.conf);
    properties_free(&s.file);
    return status ? status : greet(im, err);
}

void connection_close(struct import *im) {
    brokers_free(&im->brokers);
}
