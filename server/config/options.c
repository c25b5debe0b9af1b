#include "server/config/options.h"

#include <ctype.h>
#include <getopt.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "base/parsers/address.h"
#include "base/check.h"
#include "base/error.h"
#include "base/parsers/long_options.h"
#include "base/parsers/number.h"
#include "base/visible.h"
#include "server/config/ini_file.h"
#include "rpc/rpc.h"
#include "server/config/addresses.h"

enum kind {
    KIND_NUMBER,
    KIND_SIZE,
    KIND_DURATION,
    KIND_FLAG,
    KIND_SWITCH,
    KIND_TEXT,
    KIND_PATH,
    KIND_SYNC,
    KIND_LEVEL,
    KIND_FORMAT,
    KIND_RETAIN,
    KIND_CLUSTER,
    KIND_JOIN
};

/* One option. `offset` is its place in struct options. */
struct spec {
    const char *name; /* spelled with '_' */
    enum kind kind;
    size_t offset, size_bytes; /* size_bytes: capacity of a string */
    uint64_t low, high;
    const char *argument;
    const char *value; /* the default; NULL: zero, or computed by check_together */
    const char *help;
};

#define AT(field)   offsetof(struct options, field)
#define TEXT(field) AT(field), sizeof(((struct options *)0)->field)
#define KIB         UINT64_C(1024)
#define MIB         (KIB * KIB)
#define GIB         (KIB * MIB)
#define HOUR_MS     UINT64_C(3600000)

static const struct spec specs[] = {
    {"id", KIND_NUMBER, AT(id), 0, 1, UINT64_MAX, "N", NULL, "number of this member"},
    {"listen", KIND_TEXT, TEXT(listen), 0, 0, "HOST:PORT", NULL,
     "address for clients and other members; default: this member's address in --cluster"},
    {"advertise", KIND_TEXT, TEXT(advertise), 0, 0, "HOST:PORT", NULL,
     "address at which clients reach this member, if the members use another one"},
    {"cluster", KIND_CLUSTER, 0, 0, 0, 0, "1=HOST:PORT,...", NULL,
     "number and address of every member, including this one. 'replog init' unites them;\n"
     "                              later, these are only addresses to try"},
    {"join", KIND_JOIN, 0, 0, 0, 0, "HOST:PORT,...", NULL,
     "instead of --cluster: members of a cluster that takes this one in with\n"
     "                              'replog member add' or 'replace'. Needs --listen"},
    {"dir", KIND_PATH, TEXT(dir), 0, 0, "DIR", NULL,
     "data directory; created if it does not exist"},
    {"store_dir", KIND_PATH, TEXT(store_dir), 0, 0, "DIR", NULL,
     "directory of the store, on a second volume; default: within --dir"},
    {"http", KIND_TEXT, TEXT(http), 0, 0, "HOST:PORT", NULL,
     "address of the status page, /live, /health, /ready, /leader and /metrics; default: none"},
    {"http_log_names", KIND_SWITCH, AT(http_log_names), 0, 0, 0, "on|off", "off",
     "name logs, groups and their clients on that port, which needs no login; off: ids"},
    {"kafka_listen", KIND_TEXT, TEXT(kafka_listen), 0, 0, "HOST:PORT,NAME=HOST:PORT,...", NULL,
     "address for Kafka's clients, and up to three more for other networks. All\n"
     "                              have the member's TLS, except for --plaintext-logins; default: none"},
    {"kafka_advertise", KIND_TEXT, TEXT(kafka_advertise), 0, 0, "HOST:PORT,NAME=HOST:PORT,...",
     NULL,
     "addresses at which clients reach these listeners; default: as in --kafka-listen,\n"
     "                              with this member's host for 0.0.0.0 or [::]"},
    {"kafka_spread_reads", KIND_SWITCH, AT(site.spreads_reads), 0, 0, 0, "on|off", "off",
     "spread Kafka's consumers evenly over the members; set it on all of them"},
    {"topic_defaults", KIND_TEXT, TEXT(topic_defaults), 0, 0, "NAME=VALUE,...", NULL,
     "settings of new topics, num.partitions, auto.create.topics.enable and\n"
     "                              offsets.retention.minutes, as in retention.ms=30d; the same\n"
     "                              for all members"},
    {"transactional_id_ms", KIND_DURATION, AT(transactional_id_ms), 0, 1000, REPLOG_MAX_DELAY_MS,
     "DURATION", "604800000",
     "time after which an unused transactional id of a Kafka producer is forgotten"},
    {"rack", KIND_TEXT, TEXT(site.rack), 0, 0, "NAME", NULL,
     "zone of this member; Kafka's consumers with that client.rack read there; empty: none"},
    {"sync", KIND_SYNC, AT(sync), 0, 0, 0, "sync|batch|none", "sync",
     "when an append counts as durable"},
    {"insecure", KIND_FLAG, AT(insecure), 0, 0, 0, NULL, NULL,
     "permit addresses that other machines can reach, without encryption"},
    {"trial", KIND_FLAG, AT(trial), 0, 0, 0, NULL, NULL,
     "create a cluster of this member alone whenever DIR is empty, which would hide\n"
     "                              a lost disk. Named Kafka listeners advertise this machine's IP address"},
    {"segment_bytes", KIND_SIZE, AT(segment_bytes), 0, 64 * KIB, GIB, "SIZE", "64M",
     "size at which a new log file is started"},
    {"pool_segments", KIND_NUMBER, AT(pool_segments), 0, 1, 64, "N", "4",
     "log files kept for reuse; half of them are prepared in advance"},
    {"tls_cert", KIND_PATH, TEXT(tls_cert), 0, 0, "FILE", NULL,
     "certificate of this member (PEM); needs --tls-key and --tls-ca"},
    {"tls_key", KIND_PATH, TEXT(tls_key), 0, 0, "FILE", NULL, "private key of the certificate"},
    {"tls_ca", KIND_PATH, TEXT(tls_ca), 0, 0, "FILE", NULL,
     "certificates of the authorities that sign those of members and clients"},
    {"access", KIND_PATH, TEXT(access), 0, 0, "FILE", NULL,
     "roles of certificate names and tokens; read again when the file changes.\n"
     "                              Default: clients have the roles in their certificates"},
    {"plaintext_logins", KIND_TEXT, TEXT(plaintext_logins), 0, 0, "PORT,...", NULL,
     "ports that take the passwords of users without TLS: listen, kafka_listen, or\n"
     "                              the NAME of a further Kafka listener; default: none"},
    {"checkpoint_bytes", KIND_SIZE, AT(checkpoint_bytes), 0, 64 * KIB, 1024 * GIB, "SIZE", "64M",
     "flush the store after this amount of log"},
    {"checkpoint_ms", KIND_DURATION, AT(checkpoint_ms), 0, 100, 24 * HOUR_MS, "DURATION", "60000",
     "flush the store at least this often, if records were applied"},
    {"retain_bytes", KIND_SIZE, AT(retain_bytes), 0, 0, UINT64_MAX, "SIZE", "0",
     "drop records of the default log beyond this size; 0: only on request"},
    {"retain_ms", KIND_DURATION, AT(retain_ms), 0, 0, UINT64_MAX / 1000, "DURATION", "0",
     "drop records of the default log beyond this age; 0: only on request"},
    {"retain_beyond", KIND_RETAIN, AT(retain_beyond), 0, 0, 0, "either|both", NULL,
     "the limits that a record must exceed if both are set; default: either, but\n"
     "                              both in a directory with the file retain-beyond-both"},
    {"absent_limit", KIND_SIZE, AT(absent_limit), 0, 0, UINT64_MAX, "SIZE", "0",
     "release an absent or full member that holds back more log; 0: never"},
    {"archive", KIND_PATH, TEXT(archive), 0, 0, "LOCATION", NULL,
     "place for the continuous backup and old records, the same for all members:\n"
     "                              DIR, s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX. Needs\n"
     "                              'replog archive enable'"},
    {"archive_credentials", KIND_PATH, TEXT(archive_credentials), 0, 0, "FILE", NULL,
     "credentials for S3 in the format of AWS; read again when the file changes.\n"
     "                              Default: the variables AWS_*, ~/.aws, or the role of the container"},
    {"local_bytes", KIND_SIZE, AT(local_bytes), 0, MIB, UINT64_MAX, "SIZE", "16G",
     "move the oldest records to the archive while all logs together are larger,\n"
     "                              or larger than the free space of a disk"},
    {"heartbeat_ms", KIND_DURATION, AT(heartbeat_ms), 0, 10, 10000, "DURATION", "100",
     "interval between messages of an idle leader"},
    {"election_ms", KIND_DURATION, AT(election_ms), 0, 50, 60000, "DURATION", "500",
     "a follower campaigns after one to two times this without a leader"},
    {"stall_ms", KIND_DURATION, AT(stall_ms), 0, 100, 60000, "DURATION", "2000",
     "a member whose disk needs longer for a request leaves its clients and\n"
     "                              leadership to members with a faster one"},
    {"leader_priority", KIND_NUMBER, AT(leader_priority), 0, 0, 100, "N", "50",
     "0 to 100; a fit member takes over from a leader with a lower priority"},
    {"peer_window_bytes", KIND_SIZE, AT(peer_window_bytes), 0, 64 * KIB, 256 * MIB, "SIZE", "8M",
     "limit of the log in flight to each follower; a slow link gets less"},
    {"tail_bytes", KIND_SIZE, AT(tail_bytes), 0, 64 * KIB, 256 * MIB, "SIZE", "8M",
     "recent log kept in memory for followers"},
    {"pending_bytes", KIND_SIZE, AT(pending_bytes), 0, 4 * MIB, 256 * MIB, "SIZE", "16M",
     "limit for appends that are not committed yet"},
    {"compaction_bytes", KIND_SIZE, AT(compaction_bytes), 0, 64 * KIB, 64 * GIB, "SIZE", "256M",
     "the leader's memory for the keys of compacted topics without a view"},
    {"reserve_bytes", KIND_SIZE, AT(reserve_bytes), 0, 0, 1024 * GIB, "SIZE", NULL,
     "free disk space below which appends are refused; default: two store write\n"
     "                              buffers and two log files"},
    {"store_write_buffer_bytes", KIND_SIZE, AT(store_write_buffer_bytes), 0, MIB, GIB, "SIZE",
     "16M", "write buffer of the store; two for keys, and two for named logs"},
    {"store_block_cache_bytes", KIND_SIZE, AT(store_block_cache_bytes), 0, MIB, 64 * GIB, "SIZE",
     "16M", "cache for reads of the store"},
    {"threads", KIND_NUMBER, AT(threads), 0, 2, 64, "N", NULL,
     "2 to 64 threads for connections, for reads, and for the Kafka port, each;\n"
     "                              default: 2 to 8, one for each core that the process may use"},
    {"max_connections", KIND_NUMBER, AT(max_connections), 0, 8, 65536, "N", NULL,
     "connections of clients; beyond it, the longest idle one is closed for a new\n"
     "                              one. Default: 256 to 16384, as the limit of open files permits"},
    {"max_calls", KIND_NUMBER, AT(max_calls), 0, 16, 65536, "N", "1024",
     "concurrent calls of one connection; clients wait before they open more"},
    {"max_readers", KIND_NUMBER, AT(max_readers), 0, 1, 65536, "N", NULL,
     "concurrent reads of the log, such as 'replog read'; default: three quarters\n"
     "                              of max_connections, at least 256"},
    {"max_message_bytes", KIND_SIZE, AT(max_message_bytes), 0, 64 * KIB, RPC_MAX_MESSAGE_BYTES,
     "SIZE", "13M", "size of one message of a client"},
    {"max_metadata_bytes", KIND_SIZE, AT(max_metadata_bytes), 0, 4 * KIB, 64 * KIB, "SIZE", "16K",
     "size of the metadata of one call"},
    {"handshake_ms", KIND_DURATION, AT(handshake_ms), 0, 100, 600000, "DURATION", "120000",
     "time of a new connection for TLS, and HTTP/2's preface or a login"},
    {"copy_rate", KIND_SIZE, AT(copy_rate), 0, 0, UINT64_MAX, "SIZE", "0",
     "bytes a second that this member fetches to fill or repair its store; 0: no limit"},
    {"scrub", KIND_SWITCH, AT(scrub), 0, 0, 0, "on|off", "on",
     "check the log and the store for damage in the background"},
    {"scrub_start_ms", KIND_DURATION, AT(scrub_start_ms), 0, 0, 24 * HOUR_MS, "DURATION", "60000",
     "time from the start to the first check; six hours lie between two checks"},
    {"log_level", KIND_LEVEL, AT(log_level), 0, 0, 0, "debug|info|warn|error", "info",
     "least severity of the messages on stderr"},
    {"log_format", KIND_FORMAT, AT(log_format), 0, 0, 0, "text|json", "text",
     "format of the messages on stderr"},
};
/* The options that options_update can change. The owner applies them (server/reload.c). */
static const char *const live[] = {"insecure",      "checkpoint_bytes",  "checkpoint_ms",
                                   "retain_bytes",  "retain_ms",         "absent_limit",
                                   "stall_ms",      "tail_bytes",        "pending_bytes",
                                   "reserve_bytes", "max_connections",   "max_calls",
                                   "max_readers",   "max_message_bytes", "max_metadata_bytes",
                                   "log_level",     "retain_beyond",     "leader_priority",
                                   "local_bytes",   "copy_rate",         "compaction_bytes"};
/* Below these values, a number without a unit is refused: the user probably means another one. */
static const struct {
    const char *name;
    uint64_t value;
} plausible[] = {{"retain_ms", PLAUSIBLE_RETAIN_MS},
                 {"retain_bytes", PLAUSIBLE_RETAIN_BYTES},
                 {"absent_limit", 64 * KIB},
                 {"copy_rate", 64 * KIB},
                 {"scrub_start_ms", 100},
                 {"reserve_bytes", 64 * KIB},
                 {"checkpoint_ms", 1000},
                 {"handshake_ms", 1000}};
enum { N_SPECS = sizeof specs / sizeof specs[0], OPT_CONFIG = 1000, OPT_HELP, OPT_VERSION };

bool options_split_address(const char *address, char *host, uint16_t *port) {
    struct address a;
    if (!address_parse(address, &a) || a.port == 0 || a.host_bytes >= OPTIONS_ADDRESS_BYTES) {
        return false;
    }
    memcpy(host, a.host, a.host_bytes);
    host[a.host_bytes] = '\0';
    *port = a.port;
    return true;
}

bool options_is_loopback(const char *address) {
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    if (!options_split_address(address, host, &port)) return false;
    if (strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0) return true;
    return strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == strlen(host);
}

static bool parse_word(const char *text, const char *const *words, int *index) {
    for (int i = 0; words[i]; i++) {
        if (strcasecmp(text, words[i]) == 0) {
            *index = i;
            return true;
        }
    }
    return false;
}

static replog_status set_integer(const struct spec *spec, struct options *o, const char *value,
                                 replog_error *err) {
    enum quantity_unit unit = spec->kind == KIND_SIZE       ? UNIT_BYTES
                              : spec->kind == KIND_DURATION ? UNIT_MS
                                                            : UNIT_NONE;
    uint64_t v = 0;
    replog_error why;
    if (quantity_parse(value, unit, spec->low, spec->high, &v, &why) != REPLOG_OK)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: %s", spec->name, why.text);
    for (size_t i = 0; i < sizeof plausible / sizeof plausible[0]; i++)
        if (strcmp(plausible[i].name, spec->name) == 0 &&
            quantity_is_doubtful(value, unit, plausible[i].value, &why))
            return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: %s", spec->name, why.text);
    memcpy((char *)o + spec->offset, &v, sizeof v);
    return REPLOG_OK;
}

static replog_status set_word(const struct spec *spec, struct options *o, const char *value,
                              replog_error *err) {
    static const char *const syncs[] = {"sync", "batch", "none", NULL};
    static const char *const formats[] = {"text", "json", NULL};
    static const char *const limits[] = {"either", "both", NULL};
    static const char *const switches[] = {"off", "on", "false", "true", "no",
                                           "yes", "0",  "1",     NULL};
    int index;
    char level[16] = "";
    for (size_t i = 0; value[i] && i + 1 < sizeof level; i++)
        level[i] = (char)tolower((unsigned char)value[i]);
    if (spec->kind == KIND_SYNC && parse_word(value, syncs, &index)) {
        o->sync = (replog_sync_mode)index;
        return REPLOG_OK;
    }
    if (spec->kind == KIND_LEVEL && log_parse_level(level, &o->log_level)) return REPLOG_OK;
    if (spec->kind == KIND_FORMAT && parse_word(value, formats, &index)) {
        o->log_format = (enum log_format)index;
        return REPLOG_OK;
    }
    if (spec->kind == KIND_RETAIN && parse_word(value, limits, &index)) {
        o->retain_beyond = index ? RETAIN_BEYOND_BOTH : RETAIN_BEYOND_EITHER;
        return REPLOG_OK;
    }
    bool is_switch = spec->kind == KIND_FLAG || spec->kind == KIND_SWITCH;
    if (is_switch && parse_word(value, switches, &index)) {
        bool on = (index & 1) != 0;
        memcpy((char *)o + spec->offset, &on, sizeof on);
        return REPLOG_OK;
    }
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: \"%s\" must be one of %s", spec->name,
                     value, spec->argument ? spec->argument : "on|off");
}

/* Sets one option, from the file, the command line or the defaults. */
static replog_status set_option(const struct spec *spec, struct options *o, const char *value,
                                replog_error *err) {
    if (spec->kind == KIND_NUMBER || spec->kind == KIND_SIZE || spec->kind == KIND_DURATION) {
        return set_integer(spec, o, value, err);
    }
    if (spec->kind == KIND_CLUSTER) return options_parse_cluster(value, &o->cluster, err);
    if (spec->kind == KIND_JOIN) return options_parse_join(value, &o->join, err);
    if (!spec->size_bytes) return set_word(spec, o, value, err);
    size_t n = strlen(value);
    bool may_be_empty = spec->offset == AT(site.rack) || spec->offset == AT(topic_defaults);
    if ((n == 0 && !may_be_empty) || n >= spec->size_bytes) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: must have 1 to %zu characters",
                         spec->name, spec->size_bytes - 1);
    }
    memcpy((char *)o + spec->offset, value, n + 1);
    return REPLOG_OK;
}

/* Returns the reserve of disk space for two write buffers of the store and two log files. */
static uint64_t default_reserve(const struct options *o) {
    return 2 * o->store_write_buffer_bytes + 2 * o->segment_bytes;
}

/* Besides the connections of clients, a member has new ones (rpc/admission.h), those of members and
 * of the HTTP port, and the files of the log and the store, which keeps up to 512 open. */
enum { OTHER_FILES = 1536, FEWEST_CLIENTS = 256, MOST_CLIENTS = 16384 };

/* Returns the number of ports that have max_connections each. */
static uint64_t count_ports(const struct options *o) {
    return o->kafka_listen[0] ? 2 : 1;
}

uint64_t options_needed_files(const struct options *o) {
    return count_ports(o) * (o->max_connections + o->max_connections / 16) + OTHER_FILES;
}

static uint64_t default_connections(const struct options *o) {
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_max < OTHER_FILES)
        return FEWEST_CLIENTS;
    uint64_t n = (files.rlim_max - OTHER_FILES) / count_ports(o) / 17 * 16;
    return n < FEWEST_CLIENTS ? FEWEST_CLIENTS : n > MOST_CLIENTS ? MOST_CLIENTS : n;
}

static uint64_t default_readers(const struct options *o) {
    uint64_t n = o->max_connections / 4 * 3;
    return n > FEWEST_CLIENTS ? n : FEWEST_CLIENTS;
}

static void set_defaults(struct options *o) {
    *o = (struct options){0};
    for (size_t i = 0; i < N_SPECS; i++)
        if (specs[i].value) CHECK(set_option(&specs[i], o, specs[i].value, NULL) == REPLOG_OK);
}

static const struct spec *find_spec(const char *name) {
    for (size_t i = 0; i < N_SPECS; i++) {
        const char *a = specs[i].name, *b = name;
        while (*a && (*a == tolower((unsigned char)*b) || (*a == '_' && *b == '-'))) a++, b++;
        if (*a == '\0' && *b == '\0') return &specs[i];
    }
    return NULL;
}

/* ---- The file */

struct file_state {
    struct options *options;
    bool seen[N_SPECS];
    const struct spec *last; /* of the last entry, or NULL */
};

static bool is_list(const struct spec *spec) {
    return spec && (spec->kind == KIND_CLUSTER || spec->kind == KIND_JOIN);
}

/* Returns the listeners or defaults that the last entry has ended with a comma, or NULL. */
static const char *open_list(const struct file_state *f) {
    if (!f->last ||
        (f->last->offset != AT(kafka_listen) && f->last->offset != AT(kafka_advertise) &&
         f->last->offset != AT(topic_defaults)))
        return NULL;
    const char *list = (const char *)f->options + f->last->offset, *comma = strrchr(list, ',');
    return comma && !comma[1] ? list : NULL;
}

static bool continues(void *user, const char *name) {
    const struct file_state *f = user;
    return open_list(f) || (is_list(f->last) && !find_spec(name));
}

/* Refuses a path whose quotes or comment may be a part of its name, as in "disk #2". A member must
 * not start with another directory than the one that has its data. */
static replog_status set_path(const struct spec *spec, struct options *o,
                              const struct ini_entry *entry, replog_error *err) {
    const char *literal = entry->literal, *value = entry->value;
    CHECK(literal);
    size_t n = strlen(value);
    if ((*literal == '"' || *literal == '\'') && *value == *literal)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s: the closing quote is missing, or text follows it", spec->name);
    const char *rest = strncmp(literal, value, n) ? "" : literal + n + strspn(literal + n, " \t");
    if (strcmp(literal, value) != 0 &&
        (lstat(literal, &(struct stat){0}) == 0 || (*rest == '#' && isdigit((uint8_t)rest[1]))))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s: the path may be <%.100s> or <%.100s>: write the first without quotes "
                         "or a comment, or put all of the second in quotes",
                         spec->name, value, literal);
    return set_option(spec, o, value, err);
}

/* Returns the end of the error for an unknown setting. */
static const char *advice_for(const char *name) {
    return strstr(name, "feature_level") || strstr(name, "feature-level")
               ? ": remove it. Only 'replog upgrade' ends the way back to the previous version"
               : "";
}

static replog_status take_entry(void *user, const struct ini_entry *entry, replog_error *err) {
    struct file_state *f = user;
    if (strcasecmp(entry->section, "replogd") != 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.60s\" is in section [%s]; put the line [replogd] above it",
                         entry->name ? entry->name : entry->value, entry->section);
    CHECK(entry->name || f->last);
    const struct spec *spec = entry->name ? find_spec(entry->name) : f->last;
    if (!spec)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "unknown key \"%s\"%s", entry->name,
                         advice_for(entry->name));
    bool goes_on = !entry->name || (spec->kind == KIND_CLUSTER && f->last == spec);
    if (f->seen[spec - specs] && !goes_on)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" is given twice", spec->name);
    f->seen[spec - specs] = true;
    f->last = spec;
    if (spec->kind == KIND_JOIN && !goes_on) f->options->join.n_members = 0;
    if (is_list(spec) && !entry->value[0]) return REPLOG_OK; /* it begins on the next line */
    if (goes_on && open_list(f)) {
        char list[INI_LINE_BYTES]; /* set_option refuses a text that fills it */
        (void)snprintf(list, sizeof list, "%s%s", open_list(f), entry->value);
        return set_option(spec, f->options, list, err);
    }
    if (spec->kind == KIND_PATH) return set_path(spec, f->options, entry, err);
    return set_option(spec, f->options, entry->value, err);
}

replog_status options_read_file(const char *path, struct options *options, replog_error *err) {
    static const struct ini_format format = {
        .kind = "configuration file", .continues = continues, .take = take_entry};
    struct file_state f = {.options = options};
    return ini_file_read(path, &format, &f, err);
}

/* ---- Changes while the process runs */

static bool is_live(const struct spec *spec) {
    for (size_t i = 0; i < sizeof live / sizeof live[0]; i++)
        if (strcmp(live[i], spec->name) == 0) return true;
    return false;
}

static bool have_same_members(const struct config *a, const struct config *b) {
    if (a->n_members != b->n_members) return false;
    for (uint32_t i = 0; i < a->n_members; i++)
        if (a->members[i].id != b->members[i].id ||
            strcmp(a->members[i].address, b->members[i].address) != 0)
            return false;
    return true;
}

/* Returns the size of an option's value; 0 for a string. */
static size_t value_bytes(const struct spec *spec) {
    switch (spec->kind) {
    case KIND_FLAG:
    case KIND_SWITCH:
        return sizeof(bool);
    case KIND_SYNC:
        return sizeof(replog_sync_mode);
    case KIND_LEVEL:
        return sizeof(enum log_level);
    case KIND_FORMAT:
        return sizeof(enum log_format);
    case KIND_RETAIN:
        return sizeof(enum retain_beyond);
    case KIND_NUMBER:
    case KIND_SIZE:
    case KIND_DURATION:
        return sizeof(uint64_t);
    default:
        return 0;
    }
}

static bool is_same(const struct spec *spec, const struct options *a, const struct options *b) {
    if (spec->kind == KIND_CLUSTER) return have_same_members(&a->cluster, &b->cluster);
    if (spec->kind == KIND_JOIN) return have_same_members(&a->join, &b->join);
    const char *in_a = (const char *)a + spec->offset, *in_b = (const char *)b + spec->offset;
    if (spec->size_bytes) return strcmp(in_a, in_b) == 0;
    return memcmp(in_a, in_b, value_bytes(spec)) == 0;
}

static void add_name(char *names, const char *name) {
    size_t n = strlen(names);
    (void)snprintf(names + n, OPTIONS_NAMES_BYTES - n, "%s%s", n ? ", " : "", name);
}

void options_update(struct options *options, const struct options *fresh, char *changed,
                    char *waiting) {
    struct options next = *fresh;
    /* The default depends on options that do not change now. */
    if (next.reserve_bytes == default_reserve(fresh)) next.reserve_bytes = default_reserve(options);
    *changed = *waiting = '\0';
    for (size_t i = 0; i < N_SPECS; i++) {
        const struct spec *spec = &specs[i];
        if (is_same(spec, options, &next)) continue;
        add_name(is_live(spec) ? changed : waiting, spec->name);
        if (is_live(spec))
            memcpy((char *)options + spec->offset, (const char *)&next + spec->offset,
                   value_bytes(spec));
    }
}

/* ---- The command line */

static void print_option(FILE *out, const struct spec *spec) {
    char flag[80];
    size_t n = 0;
    for (const char *c = spec->name; *c; c++) flag[n++] = *c == '_' ? '-' : *c;
    flag[n] = '\0';
    (void)fprintf(out, "%s --%s%s%s\n                              %s", is_live(spec) ? "*" : " ",
                  flag, spec->argument ? " " : "", spec->argument ? spec->argument : "",
                  spec->help);
    if (spec->value && strcmp(spec->value, "0") != 0)
        (void)fprintf(out, "; default %s", spec->value);
    (void)fprintf(out, "\n");
}

void options_usage(FILE *out) {
    (void)fprintf(out, "Usage: replogd --id N --cluster 1=HOST:PORT,2=HOST:PORT,... --dir DIR\n"
                       "       replogd --id N --listen HOST:PORT --join HOST:PORT,... --dir DIR\n"
                       "One member of a replog cluster.\n\n");
    for (size_t i = 0; i < N_SPECS; i++) print_option(out, &specs[i]);
    (void)fprintf(out,
                  "  --config FILE\n"
                  "                              read options from a file: name = value, with "
                  "'_' in names,\n"
                  "                              in section [replogd]; the command line takes "
                  "precedence\n"
                  "  --help                      print this text\n"
                  "  --version                   print the version\n"
                  "\n"
                  "After SIGHUP, the process reads the file of --config again, and changes\n"
                  "the options with a *. All others need a restart.\n"
                  "\n"
                  "A SIZE is like 4096, 64M, 1.5G or 1GiB. K, M, G, T and P are powers of\n"
                  "1024 in each spelling. A DURATION is like 500ms, 5s, 90m, 1h30m or 7d.\n"
                  "Numbers without a unit are bytes and milliseconds. Implausibly small ones,\n"
                  "such as a retention of 30, are refused.\n"
                  "\n"
                  "Environment:\n"
                  "  NOTIFY_SOCKET  set by systemd; receives the state of the process\n"
                  "\n"
                  "Files:\n"
                  "  /etc/replog/replogd.conf  settings of replogd.service\n"
                  "  /var/lib/replog           its data directory\n"
                  "  /etc/replog/NAME.conf     settings of replogd@NAME.service\n"
                  "  /var/lib/replog-NAME      its data directory\n"
                  "\n"
                  "Exit status:\n"
                  "  0  stopped by a signal\n"
                  "  1  failed\n"
                  "  2  wrong usage. With Type=notify of systemd, also a directory that\n"
                  "     does not match the settings\n");
}

static replog_status check_tls(const struct options *o, replog_error *err) {
    if (o->access[0] && !o->tls_cert[0])
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--access needs --tls-cert, --tls-key and --tls-ca: without TLS, all "
                         "callers have all roles");
    if (!o->tls_cert[0] == !o->tls_key[0] && !o->tls_key[0] == !o->tls_ca[0]) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "TLS needs three options: %s is missing",
                     !o->tls_cert[0]  ? "--tls-cert"
                     : !o->tls_key[0] ? "--tls-key"
                                      : "--tls-ca");
}

static replog_status check_topic_defaults(struct options *o, replog_error *err) {
    struct topic_defaults defaults;
    replog_error why;
    if (topic_defaults_parse(o->topic_defaults, &defaults, &why))
        return error_set(err, why.status, "topic_defaults: %s", why.text);
    o->site.defaults_id = defaults.id;
    return REPLOG_OK;
}

static replog_status check_together(struct options *o, replog_error *err) {
    if (o->id == 0) return error_set(err, REPLOG_INVALID_ARGUMENT, "missing option: --id N");
    if (o->cluster.n_members == 0 && o->join.n_members == 0) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "missing option: --cluster 1=HOST:PORT,..., or --join HOST:PORT,...");
    }
    if (o->dir[0] == '\0')
        return error_set(err, REPLOG_INVALID_ARGUMENT, "missing option: --dir DIR");
    const struct config_member *self = config_find(&o->cluster, o->id);
    if (!self && o->cluster.n_members > 0) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--cluster does not contain member %" PRIu64 ", the value of --id", o->id);
    }
    if (o->trial && (o->cluster.n_members != 1 || o->join.n_members > 0))
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "--trial needs a --cluster of one member, and no --join: create other clusters with 'replog init'");
    if (!self && o->listen[0] == '\0')
        return error_set(err, REPLOG_INVALID_ARGUMENT, "--join needs --listen HOST:PORT");
    if (o->listen[0] == '\0') memcpy(o->listen, self->address, sizeof o->listen);
    replog_status st = addresses_complete(o, err);
    if (st == REPLOG_OK) st = check_tls(o, err);
    if (st == REPLOG_OK) st = check_topic_defaults(o, err);
    if (st != REPLOG_OK) return st;
    if (o->election_ms < 2 * o->heartbeat_ms) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "election_ms (%" PRIu64 ") must be at least twice heartbeat_ms (%" PRIu64
                         ")",
                         o->election_ms, o->heartbeat_ms);
    }
    if (o->reserve_bytes == 0) o->reserve_bytes = default_reserve(o);
    if (o->max_connections == 0) o->max_connections = default_connections(o);
    if (o->max_readers == 0) o->max_readers = default_readers(o);
    return REPLOG_OK;
}

/* Makes the getopt table from `specs`. `names` holds the names with '-'. */
static void make_table(struct option *table, char (*names)[40]) {
    for (size_t i = 0; i < N_SPECS; i++) {
        size_t n = 0;
        for (const char *c = specs[i].name; *c; c++) names[i][n++] = *c == '_' ? '-' : *c;
        names[i][n] = '\0';
        table[i] = (struct option){
            names[i], specs[i].kind == KIND_FLAG ? no_argument : required_argument, NULL, (int)i};
    }
    table[N_SPECS] = (struct option){"config", required_argument, NULL, OPT_CONFIG};
    table[N_SPECS + 1] = (struct option){"help", no_argument, NULL, OPT_HELP};
    table[N_SPECS + 2] = (struct option){"version", no_argument, NULL, OPT_VERSION};
    table[N_SPECS + 3] = (struct option){NULL, 0, NULL, 0};
}

static const char *name_of(int flag, const struct option *table) {
    return flag == OPT_CONFIG ? "config" : table[flag].name;
}

/* Processes one option. The first pass only reads the configuration file, the second pass processes
 * all other options. */
static replog_status take_flag(int flag, const char *value, bool first_pass, struct options *o,
                               replog_error *err) {
    if (flag == OPT_CONFIG) return first_pass ? options_read_file(value, o, err) : REPLOG_OK;
    if (first_pass) return REPLOG_OK;
    const struct spec *spec = &specs[flag];
    if (spec->kind == KIND_FLAG) return set_word(spec, o, "on", err);
    if (spec->kind == KIND_CLUSTER) o->cluster.n_members = 0; /* replaces the value from the file */
    if (spec->kind == KIND_JOIN) o->join.n_members = 0;
    replog_error why;
    replog_status st = set_option(spec, o, value, &why);
    return st == REPLOG_OK ? st : error_set(err, st, "on the command line: %s", why.text);
}

/* Notes the value of an option in *given. Refuses another one, which would replace it. */
static replog_status note_value(const char **given, const char *name, replog_error *err) {
    if (*given && strcmp(*given, optarg) != 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--%s is given twice: give it once, and write a list with commas", name);
    *given = optarg;
    return REPLOG_OK;
}

static enum options_outcome parse(int argc, char **argv, struct options *options,
                                  replog_error *err) {
    struct option table[N_SPECS + 4];
    char names[N_SPECS][40];
    make_table(table, names);
    set_defaults(options);
    const char *given[N_SPECS] = {NULL}, *file = NULL;
    for (int pass = 0; pass < 2; pass++) {
        optind = 0; /* makes glibc start again */
        opterr = 0;
        int flag;
        /* '+': parsing ends at the first argument that is not an option */
        while ((flag = getopt_long(argc, argv, "+:", table, NULL)) != -1) {
            if (flag == OPT_HELP) {
                options_usage(stdout);
                return OPTIONS_ASKED;
            }
            if (flag == OPT_VERSION) {
                (void)printf("replogd %s\n", REPLOG_VERSION);
                return OPTIONS_ASKED;
            }
            if (flag == '?' && !optopt && long_options_is_ambiguous(argv[optind - 1], table, err))
                return OPTIONS_REFUSED;
            if (flag == '?' || flag == ':') {
                (void)error_set(err, REPLOG_INVALID_ARGUMENT,
                                flag == ':' ? "--%s needs a value%s" : "unknown option %s%s",
                                flag == ':' ? name_of(optopt, table) : argv[optind - 1],
                                advice_for(argv[optind - 1]));
                return OPTIONS_REFUSED;
            }
            if (note_value(flag == OPT_CONFIG ? &file : &given[flag], name_of(flag, table), err) ||
                take_flag(flag, optarg, pass == 0, options, err))
                return OPTIONS_REFUSED;
        }
        if (optind < argc) {
            (void)error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" is not an option", argv[optind]);
            return OPTIONS_REFUSED;
        }
    }
    replog_error why;
    if (check_together(options, &why) == REPLOG_OK) return OPTIONS_RUN;
    (void)error_set(err, why.status, "%s%s%s", file ? file : "", file ? ": " : "", why.text);
    return OPTIONS_REFUSED;
}

enum options_outcome options_parse(int argc, char **argv, struct options *options,
                                   replog_error *err) {
    replog_error why;
    enum options_outcome outcome = parse(argc, argv, options, &why);
    if (outcome != OPTIONS_REFUSED) return outcome;
    char text[sizeof why.text];
    visible_copy(text, sizeof text, why.text);
    (void)error_set(err, why.status, "%s", text);
    return outcome;
}
