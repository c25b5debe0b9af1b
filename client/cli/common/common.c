#include <inttypes.h>
#include <libgen.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/parsers/address.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/parsers/long_options.h"
#include "base/parsers/time_text.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/table.h"
#include "client/cli/common/terminal.h"
#include "client/lib/calls/probe.h"
#include "client/lib/logs.h"
#include "record/record_types.h"
#include "wire/consumer.h"
#include "wire/logs.h"

enum { PLAUSIBLE_TIMEOUT_MS = 100 };

const char cli_default_endpoints[] = "127.0.0.1:7401";

bool cli_quantity(const char *name, const char *text, enum quantity_unit unit, uint64_t low,
                  uint64_t high, uint64_t *value) {
    replog_error err;
    if (quantity_parse(text, unit, low, high, value, &err) == REPLOG_OK) return true;
    cli_usage(NULL, "%s needs another value: %s", name, err.text);
    return false;
}

bool cli_number(const char *name, const char *text, uint64_t low, uint64_t high, uint64_t *value) {
    if (quantity_parse(text, UNIT_NONE, low, high, value, NULL) == REPLOG_OK) return true;
    cli_usage(NULL, "%s needs a whole number from %" PRIu64 " to %" PRIu64 ", got '%s'", name, low,
              high, text);
    return false;
}

void cli_doubt(const char *name, const char *text, enum quantity_unit unit, uint64_t plausible) {
    replog_error hint;
    if (quantity_is_doubtful(text, unit, plausible, &hint))
        exit(cli_usage(NULL, "%s %s", name, hint.text));
}

bool cli_cluster_id(struct cli *cli, const char *name, const char *text) {
    bool is_hex = strlen(text) == 16 && strspn(text, "0123456789abcdefABCDEF") == 16;
    cli->cluster_id = is_hex ? strtoull(text, NULL, 16) : 0;
    if (!cli->cluster_id)
        cli_usage(NULL, "%s needs the 16 hexadecimal digits that 'replog init' prints, got '%s'",
                  name, text);
    return cli->cluster_id != 0;
}

bool cli_log_name(const char *what, const char *name) {
    if (name_is_valid(slice_of_text(name))) return true;
    cli_usage(NULL, "%s '%.200s' is invalid: " NAME_RULES, what, name);
    return false;
}

bool cli_set_log(struct cli *cli, const char *name) {
    cli->log = name;
    if (!cli->refuses_log) return cli_log_name("--log", name);
    bool has_name = strcmp(cli_command(), "log") == 0 || strcmp(cli_command(), "log copy") == 0;
    cli_usage(NULL, "%s %s: omit --log", cli_command(),
              has_name ? "takes the name as an argument" : "does not concern a single log");
    return false;
}

/* Reports the option that getopt_long has rejected. `word` is the last word that it has passed. */
static void reject_option(const char *word, const struct option *all) {
    int length = (int)strcspn(word, "=");
    replog_error why;
    if (!optopt && long_options_is_ambiguous(word, all, &why)) {
        cli_usage(NULL, "%s", why.text);
        return;
    }
    for (; all->name && strncmp(word, "--", 2) == 0; all++) {
        if (strncmp(all->name, word + 2, (size_t)length - 2) != 0) continue;
        if (all->val != optopt || all->has_arg != no_argument || !word[length]) continue;
        cli_usage(NULL, "option '--%s' takes no value", all->name);
        return;
    }
    if (optopt)
        cli_usage(NULL, "unknown option '-%c'", optopt);
    else
        cli_usage(NULL, "unknown option '%.*s'", length, word);
}

/* Reports that the option `word` has no value, with its full name. */
static void reject_missing_value(const char *word, const struct option *all) {
    while (all->name && all->val != optopt) all++;
    bool is_long = all->name && strncmp(word, "--", 2) == 0;
    cli_usage(NULL, "option '%s%s' needs a value", is_long ? "--" : "", is_long ? all->name : word);
}

/* Returns true if the running command uses each value of an option. */
static bool is_repeatable(const char *name) {
    static const char *const all[][2] = {{"append", "header"},
                                         {"topic produce", "header"},
                                         {"topic", "config"},
                                         {"topic", "reset"},
                                         {"" /* replog-import */, "config"},
                                         {"", "without"},
                                         {"acl", "topic"},
                                         {"acl", "group"},
                                         {"acl", "transactional-id"},
                                         {"acl", "operation"}};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        if (strcmp(cli_command(), all[i][0]) == 0 && strcmp(name, all[i][1]) == 0) return true;
    return false;
}

/* Notes the value of an option. Returns false after an error message if it would replace another
 * one. An option of all commands may have the same value again, as from a wrapper script. */
static bool note_value(struct cli *cli, const char *name, bool is_shared) {
    struct given_option *g = cli->given;
    while (g->name && strcmp(g->name, name) != 0) g++;
    /* A command may parse its words again. */
    bool is_second = g->name && g->value != optarg && !(is_shared && strcmp(g->value, optarg) == 0);
    if (is_second && !is_repeatable(name))
        return !cli_usage(NULL, "--%s is given twice, and takes one value: give it only once",
                          name);
    *g = (struct given_option){name, optarg};
    return true;
}

static bool take_timeout(struct cli *cli) {
    uint64_t ms;
    replog_error hint;
    if (!cli_quantity("--timeout", optarg, UNIT_MS, 1, UINT32_MAX, &ms)) return false;
    /* A timeout that is too short causes an error, and so needs no refusal. */
    if (quantity_is_doubtful(optarg, UNIT_MS, PLAUSIBLE_TIMEOUT_MS, &hint))
        fprintf(stderr, "replog: warning: --timeout %s\n", hint.text);
    cli->timeout_ms = (uint32_t)ms;
    return true;
}

int cli_option(struct cli *cli, int argc, char **argv, const struct option *own) {
    static const struct option shared[] = {{"endpoints", required_argument, NULL, 1001},
                                           {"json", no_argument, NULL, 1002},
                                           {"timeout", required_argument, NULL, 1003},
                                           {"tls-ca", required_argument, NULL, 1005},
                                           {"tls-cert", required_argument, NULL, 1006},
                                           {"tls-key", required_argument, NULL, 1007},
                                           {"cluster-id", required_argument, NULL, 1008},
                                           {"log", required_argument, NULL, 1009},
                                           {"client-id", required_argument, NULL, 1010},
                                           {"help", no_argument, NULL, 1004},
                                           {0}};
    struct option all[CLI_MAX_OPTIONS] = {{0}};
    size_t n = 0;
    for (; own[n].name; n++) all[n] = own[n];
    memcpy(all + n, shared, sizeof shared);
    for (;;) {
        int at = -1, option = getopt_long(argc, argv, ":e:h", all, &at);
        if (at < 0 && option == 'e') at = (int)n, option = 1001;
        /* Connecting reports the errors of the list. */
        if (option == 1001) (void)address_list_clean(optarg, optarg, NULL);
        if (at >= 0 && all[at].has_arg && !note_value(cli, all[at].name, at >= (int)n)) return '?';
        switch (option) {
        case 1001:
            cli->endpoints = optarg;
            cli->connection_option = "--endpoints";
            break;
        case 1002:
            cli->json = true;
            break;
        case 1003:
            if (!take_timeout(cli)) return '?';
            cli->connection_option = "--timeout";
            break;
        case 1005:
            cli->tls_ca = optarg;
            cli->connection_option = "--tls-ca";
            break;
        case 1006:
            cli->tls_cert = optarg;
            cli->connection_option = "--tls-cert";
            break;
        case 1007:
            cli->tls_key = optarg;
            cli->connection_option = "--tls-key";
            break;
        case 1008:
            if (!cli_cluster_id(cli, "--cluster-id", optarg)) return '?';
            cli->connection_option = "--cluster-id";
            break;
        case 1009:
            if (!cli_set_log(cli, optarg)) return '?';
            break;
        case 1010:
            cli->client_id = optarg;
            cli->connection_option = "--client-id";
            break;
        case 'h':
        case 1004:
            cli->help = true;
            break;
        case ':':
            reject_missing_value(argv[optind - 1], all);
            return '?';
        case '?':
            reject_option(argv[optind - 1], all);
            return '?';
        default:
            return option;
        }
    }
}

bool cli_compression(const char *text, uint64_t *compression) {
    for (*compression = 0; *compression <= TOPIC_ZSTD; ++*compression)
        if (strcmp(text, log_compression_name(*compression)) == 0) return true;
    (void)cli_usage(NULL, "--compression takes lz4, zstd or none, got '%s'", text);
    return false;
}

bool cli_ack(const char *text, replog_ack *ack) {
    static const char *const names[] = {
        [REPLOG_ACK_QUORUM] = "quorum", [REPLOG_ACK_LEADER] = "leader", [REPLOG_ACK_ALL] = "all"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(text, names[i]) == 0) {
            *ack = (replog_ack)i;
            return true;
        }
    }
    cli_usage(NULL, "--ack needs leader, quorum or all, got '%s'", text);
    return false;
}

replog_client_options cli_client_options(const struct cli *cli,
                                         const replog_client_options *options) {
    replog_client_options o = {0};
    cli_prepare_hints(cli);
    if (options) o = *options;
    o.cluster_id = cli->cluster_id;
    o.client_id = cli->client_id;
    o.timeout_ms = cli->timeout_ms;
    o.tls_ca = cli->tls_ca;
    o.tls_cert = cli->tls_cert;
    o.tls_key = cli->tls_key;
    o.token = cli->token;
    return o;
}

bool cli_one_endpoint(struct cli *cli) {
    static char one[ADDRESS_MAX_BYTES + 1];
    const char *rest = cli->endpoints, *first, *second;
    size_t n = address_list_next(&rest, &first);
    if (address_list_next(&rest, &second)) return false;
    if (n == strlen(cli->endpoints) || n >= sizeof one) return true;
    snprintf(one, sizeof one, "%.*s", (int)n, first);
    cli->endpoints = one;
    return true;
}

replog_status cli_open_client(const struct cli *cli, const replog_client_options *options,
                              replog_client **client, replog_error *err) {
    const replog_client_options o = cli_client_options(cli, options);
    replog_status status = replog_client_open(cli->endpoints, &o, client, err);
    if (!status) replog_client_take_large(*client);
    if (!status) client_watch_interrupts(*client, cli_interrupted);
    if (!status && cli->uses_stored_names) client_use_stored_names(*client);
    if (!status && cli->log) client_use_log(*client, cli->log);
    return status;
}

void cli_check_topic(struct cli *cli) {
    enum { WAIT_MS = 1000, LEADERLESS_MS = 100 };
    struct listed_log log;
    if (!cli->if_compacted || !cli->log || !cli->client || cli->is_topic_known) return;
    uint32_t wait_ms =
        cli->timeout_ms ? (uint32_t)min_u64(cli->timeout_ms / 10 + 1, WAIT_MS) : WAIT_MS;
    if (cli->needs_no_leader) wait_ms = LEADERLESS_MS;
    replog_status status = client_find_log(cli->client, cli->log, wait_ms, &log, NULL);
    cli->is_topic_known = cli->needs_no_leader ||
                          (status != REPLOG_UNAVAILABLE && status != REPLOG_DEADLINE_EXCEEDED);
    if (topic_compacts(log.topic))
        fprintf(stderr, "replog: warning: log %s is a compacted partition: %s\n", cli->log,
                cli->if_compacted);
}

int cli_connect(struct cli *cli, const replog_client_options *options) {
    replog_error err;
    /* cli_set_log has checked the other source. */
    if (cli->log && !cli_log_name("REPLOG_LOG", cli->log)) return CLI_USAGE;
    replog_status status = cli_open_client(cli, options, &cli->client, &err);
    if (!status) cli_check_topic(cli);
    if (!status) return CLI_DONE;
    cli_failed(status, err.text);
    return status == REPLOG_INVALID_ARGUMENT ? CLI_USAGE : CLI_FAILED;
}

void cli_finish_object(struct buffer *line) {
    json_close_object(line);
    (void)cli_print(line); /* cli_finish_output reports a failure */
    buffer_free(line);
}

void cli_print_fields(const struct json_field *fields) {
    struct buffer line = {0};
    json_open_object(&line, NULL);
    json_fields(&line, fields);
    cli_finish_object(&line);
}

int cli_print_deleted(const struct cli *cli, const char *name) {
    if (cli->json) cli_print_object(JSON_TEXT("name", name), JSON_BOOL("deleted", true));
    return CLI_DONE;
}

void cli_json_consumer(struct buffer *b, const replog_consumer *c) {
    json_members(b, JSON_UTF8("name", c->name), JSON_NUMBER("next_seq", c->next_seq),
                 JSON_BOOL("hold", c->hold), JSON_NUMBER("hold_limit_bytes", c->hold_limit_bytes),
                 JSON_BOOL("lost", c->lost));
    if (c->deleted) json_bool_member(b, "deleted", true);
}

const char *cli_job_state(replog_job_state state) {
    switch (state) {
    case REPLOG_JOB_PENDING:
        return "pending";
    case REPLOG_JOB_LEASED:
        return "leased";
    case REPLOG_JOB_PARKED:
        return "parked";
    }
    return "unknown";
}

void cli_holder(struct buffer *b, const replog_holder *h) {
    char size[QUANTITY_BYTES];
    if (h->reader[0])
        buffer_printf(b, " %s at member %" PRIu64 " (needs seq %" PRIu64 " and later, holds %s)",
                      h->reader, h->id, h->checkpoint_seq + 1,
                      cli_format_size("~", h->held_bytes, size));
    else if (h->consumer[0])
        buffer_printf(b, " consumer %s (processed up to %" PRIu64 ")", h->consumer,
                      h->checkpoint_seq);
    else
        buffer_printf(b, " member %" PRIu64 " (checkpoint %" PRIu64 ")", h->id, h->checkpoint_seq);
}

/* ---- Records: the column `print` of record_types.h */

/* Adds a member to JSON, or name=value to the last field of a text line. */
static void print_number(struct buffer *b, bool json, const char *name, uint64_t value) {
    if (json)
        json_number_member(b, name, value);
    else
        buffer_printf(b, "%s=%" PRIu64, name, value);
}

static void print_pair(struct buffer *b, const replog_entry *e, bool json) {
    if (json) json_bytes_member(b, "key", "key_b64", e->key, e->key_bytes);
    if (json && e->op == REPLOG_OP_PUT)
        json_bytes_member(b, "value", "value_b64", e->value, e->value_bytes);
    if (!json && e->value_bytes) terminal_value(b, e->value, e->value_bytes);
}

static void print_checkpoint(struct buffer *b, const replog_entry *e, bool json) {
    print_number(b, json, "safe_seq", e->safe_seq);
    print_number(b, json, json ? "drop_upto" : " drop_upto", e->drop_upto);
}

static void print_config(struct buffer *b, const replog_entry *e, bool json) {
    if (!e->members) return;
    if (json) {
        json_member(b, "members");
        buffer_append(b, e->members, strlen(e->members));
    } else {
        terminal_field(b, e->members, strlen(e->members));
    }
}

static void print_session(struct buffer *b, const replog_entry *e, bool json) {
    print_number(b, json, "session", e->session);
    if (!e->session_name_bytes) return;
    if (json) {
        json_member(b, "name");
        json_quoted(b, e->session_name, e->session_name_bytes);
    } else {
        buffer_printf(b, " name=");
        terminal_field(b, e->session_name, e->session_name_bytes);
    }
}

static void print_consumer(struct buffer *b, const replog_entry *e, bool json) {
    const replog_consumer *c = e->consumer;
    if (c && json) {
        json_open_object(b, "consumer");
        cli_json_consumer(b, c);
        json_close_object(b);
    } else if (c) {
        buffer_printf(b, "name=");
        terminal_field(b, c->name, strlen(c->name));
        buffer_printf(b, " next_seq=%" PRIu64 "%s", c->next_seq, c->deleted ? " deleted" : "");
    }
}

static void print_rejected(struct buffer *b, const replog_entry *e, bool json) {
    print_number(b, json, "actual_seq", e->actual_seq);
}

void cli_entry_titles(const struct cli *cli, bool is_one_by_one) {
    table_begin(cli->json, is_one_by_one ? ">     SEQ\tOP    \tKEY             \tVALUE"
                                         : ">SEQ\tOP\tKEY\tVALUE");
}

void cli_entry(struct buffer *line, const replog_entry *e, bool json) {
    const char *op = replog_op_name(e->op);
    if (json) {
        json_open_object(line, NULL);
        json_number_member(line, "seq", e->seq);
        json_number_member(line, "term", e->term);
        json_text_member(line, "op", op);
    } else {
        json_number(line, e->seq);
        buffer_u8(line, '\t');
        buffer_append(line, op, strlen(op));
        buffer_u8(line, '\t');
        terminal_value(line, e->key, e->key_bytes);
        buffer_u8(line, '\t');
    }
#define PRINT(type, place, value, decode, apply, encode, print, ...)                               \
    if (e->op == REPLOG_OP_##type) (void)print(line, e, json);
    RECORD_TYPES(PRINT)
    if (!json) return;
    json_number_member(line, "time_us", e->time_us);
    json_bool_member(line, "ends_batch", e->ends_batch);
    json_close_object(line);
}

void cli_json_pair(struct buffer *b, const replog_pair *pair, uint64_t expires_us) {
    json_open_object(b, NULL);
    json_bytes_member(b, "key", "key_b64", pair->key, pair->key_bytes);
    json_bytes_member(b, "value", "value_b64", pair->value, pair->value_bytes);
    json_number_member(b, "seq", pair->seq);
    if (expires_us) json_number_member(b, "expires_us", expires_us);
    json_close_object(b);
}

bool cli_print_pair(const struct cli *cli, struct buffer *line, const replog_pair *pair,
                    uint64_t expires_us) {
    buffer_clear(line);
    if (cli->json) {
        cli_json_pair(line, pair, expires_us);
    } else {
        terminal_value(line, pair->key, pair->key_bytes);
        buffer_u8(line, '\t');
        terminal_value(line, pair->value, pair->value_bytes);
    }
    return cli_print(line);
}

void cli_print_value(struct slice value, bool is_raw) {
    struct buffer line = {0};
    if (is_raw) {
        terminal_release_stdout();
        (void)cli_write(value.data, value.size_bytes);
        return;
    }
    terminal_value(&line, value.data, value.size_bytes);
    cli_print(&line);
    buffer_free(&line);
}

bool cli_is_in_memory(const char *dir) {
    struct statfs fs;
    return statfs(dir, &fs) == 0 && fs.f_type == TMPFS_MAGIC;
}

/* ---- Times */

/* Refuses a time without a zone, and an early one with `advice`. */
static bool take_time(const char *name, const char *text, bool is_due, const char *advice,
                      uint64_t *time_us) {
    char utc[CLI_TIME_BYTES];
    enum time_doubt doubt;
    replog_error err;
    if ((is_due ? time_parse_due : time_parse)(text, clock_wall_us(), time_us, &doubt, &err)) {
        cli_usage(NULL, "%s needs another value: %s", name, err.text);
        return false;
    }
    if (doubt == TIME_CERTAIN) return true;
    cli_format_time(*time_us, utc);
    if (doubt == TIME_EARLY)
        return !cli_usage(NULL, "%s '%.60s' would mean %s: %s", name, text, utc, advice);
    return !cli_usage(NULL, "%s '%.60s' " TIME_ZONE_ADVICE ". As local time, it is %s", name, text,
                      utc);
}

bool cli_time(const char *name, const char *text, uint64_t *time_us) {
    return take_time(name, text, false, "write a date, or '1h ago'", time_us);
}

bool cli_sure_time(const char *name, const char *text, const char *advice, uint64_t *time_us) {
    return take_time(name, text, false, advice, time_us);
}

bool cli_due_time(const char *text, uint64_t *at_ms) {
    uint64_t time_us;
    if (!take_time("--at", text, true, "write a date, or 'in 30m'", &time_us)) return false;
    *at_ms = max_u64(1, (time_us + 999) / 1000);
    return true;
}

/* ---- Progress and signals -------------------------------------------------------------------- */

void progress_start(struct progress *p) {
    p->on = isatty(STDERR_FILENO) == 1;
    p->start_ms = clock_mono_ms();
    p->next_ms = p->start_ms + 250;
}

bool progress_due(struct progress *p) {
    if (!p->on) return false;
    uint64_t now = clock_mono_ms();
    if (now < p->next_ms) return false;
    p->next_ms = now + 250;
    return true;
}

void progress_line(const char *format, ...) {
    va_list args;
    va_start(args, format);
    fputs("\r\033[K", terminal_raw(stderr));
    vfprintf(stderr, format, args);
    va_end(args);
}

void progress_end(const struct progress *p) {
    if (!p->on) return;
    fputs("\r\033[K", terminal_raw(stderr));
    fflush(terminal_raw(stderr));
}

static volatile sig_atomic_t interrupted;

static void on_signal(int number) {
    (void)number;
    interrupted = 1;
}

bool cli_interrupted(void) {
    return interrupted != 0;
}

void cli_forget_interrupt(void) {
    interrupted = 0;
}

static void handle_signals(void (*handler)(int)) {
    struct sigaction action = {.sa_handler = handler}, before;
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    /* Under nohup, SIGHUP stays ignored. */
    if (sigaction(SIGHUP, NULL, &before) == 0 && before.sa_handler != SIG_IGN) {
        sigaction(SIGHUP, &action, NULL);
    }
}

void cli_catch_signals(void) {
    handle_signals(on_signal);
}

void cli_release_signals(void) {
    handle_signals(SIG_DFL);
}

void cli_format_time(uint64_t time_us, char text[CLI_TIME_BYTES]) {
    (void)snprintf(text, CLI_TIME_BYTES, "%s", time_format(time_us).text);
}

const char *cli_format_size(const char *sign, uint64_t bytes, char text[QUANTITY_BYTES]) {
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double size = (double)bytes;
    size_t unit = 0;
    for (; size >= 1024 && unit + 1 < sizeof units / sizeof units[0]; unit++) size /= 1024;
    snprintf(text, QUANTITY_BYTES, "%s%.*f %s", sign, unit > 0, size, units[unit]);
    return text;
}

void cli_find_replogd(char path[PATH_MAX]) {
    char self[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
    if (n > 0) {
        self[n] = '\0';
        snprintf(path, PATH_MAX, "%.*s/replogd", PATH_MAX - 16, dirname(self));
        if (access(path, X_OK) == 0) return;
    }
    snprintf(path, PATH_MAX, "replogd");
}
