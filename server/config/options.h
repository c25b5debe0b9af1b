/* options.h: replogd's options, from the command line and a configuration file.
 *
 * Each option can be set in the file as `name = value` in section [replogd], with '_' or '-' in the
 * name. The command line always takes precedence. */
#ifndef SERVER_CONFIG_OPTIONS_H
#define SERVER_CONFIG_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/logger.h"
#include "kafka/topic_defaults.h"
#include "replog/status.h"
#include "replog/wal.h"
#include "record/config.h"
#include "record/listeners.h"
#include "record/site.h"
#include "server/config/member_list.h"

enum {
    OPTIONS_ADDRESS_BYTES = CONFIG_MAX_ADDRESS + 1,
    OPTIONS_PATH_BYTES = 3072 /* leaves room for file names within PATH_MAX */
};

/* The limits that a record must exceed to be dropped, if both are set (retention.h). */
enum retain_beyond { RETAIN_BY_DIRECTORY, RETAIN_BEYOND_EITHER, RETAIN_BEYOND_BOTH };

struct options {
    uint64_t id;
    char listen[OPTIONS_ADDRESS_BYTES];    /* default: the member's own address */
    char advertise[OPTIONS_ADDRESS_BYTES]; /* for clients; empty: the member's own address */
    char http[OPTIONS_ADDRESS_BYTES];      /* empty: no HTTP page */
    char kafka_listen[LISTENERS_TEXT_BYTES], kafka_advertise[LISTENERS_TEXT_BYTES]; /* as given */
    /* These two have the same names in the same order, and the main listener first. */
    struct listeners kafka_bound, kafka_advertised;
    struct site site;
    char topic_defaults[DEFAULTS_TEXT_BYTES]; /* valid for topic_defaults_parse */
    char dir[OPTIONS_PATH_BYTES], store_dir[OPTIONS_PATH_BYTES];
    struct config cluster; /* incarnations are 0, all members are voters */
    struct config join;    /* only the addresses are set */
    replog_sync_mode sync;
    char plaintext_logins[128];
    bool insecure, trial, scrub, http_log_names;
    /* Names of PEM files, see rpc/tls.h; all empty: no TLS */
    char tls_cert[OPTIONS_PATH_BYTES], tls_key[OPTIONS_PATH_BYTES], tls_ca[OPTIONS_PATH_BYTES];
    char access[OPTIONS_PATH_BYTES]; /* file with roles (access_rules.h); empty: none */
    char archive[OPTIONS_PATH_BYTES], archive_credentials[OPTIONS_PATH_BYTES]; /* empty: none */
    enum log_level log_level;
    enum log_format log_format;
    uint64_t segment_bytes, pool_segments;
    uint64_t checkpoint_bytes, checkpoint_ms, retain_bytes, retain_ms, absent_limit, local_bytes;
    enum retain_beyond retain_beyond;
    uint64_t heartbeat_ms, election_ms, stall_ms;
    uint64_t peer_window_bytes, tail_bytes, pending_bytes, compaction_bytes;
    uint64_t leader_priority, handshake_ms, transactional_id_ms;
    uint64_t reserve_bytes; /* 0: options_parse computes the default */
    uint64_t store_write_buffer_bytes, store_block_cache_bytes;
    uint64_t max_connections, max_calls, max_readers, max_message_bytes, max_metadata_bytes;
    uint64_t scrub_start_ms, copy_rate;
    uint64_t threads; /* 0: according to the cores */
};

enum options_outcome {
    OPTIONS_RUN,    /* all options are valid */
    OPTIONS_ASKED,  /* --help or --version was printed on stdout; exit with 0 */
    OPTIONS_REFUSED /* err describes the invalid option; exit with 2 */
};

/* Parses the command line and the file that it names, sets defaults, and checks all values. */
enum options_outcome options_parse(int argc, char **argv, struct options *options,
                                   replog_error *err);

enum { OPTIONS_NAMES_BYTES = 1024 }; /* enough for the names of all options */
/* Takes over those options of `fresh` that can change while the process runs. Writes their names to
 * `changed`, and the names of other options that differ to `waiting`. Both have space for
 * OPTIONS_NAMES_BYTES. */
void options_update(struct options *options, const struct options *fresh, char *changed,
                    char *waiting);

/* Reads a configuration file into `options`. Returns INVALID_ARGUMENT with the line or key in the
 * error text, and NOT_FOUND or another status if the file cannot be read. */
replog_status options_read_file(const char *path, struct options *options, replog_error *err);

/* Splits "HOST:PORT" or "[V6]:PORT". `host` must have space for OPTIONS_ADDRESS_BYTES. Returns
 * false if malformed. */
bool options_split_address(const char *address, char *host, uint16_t *port);
/* Returns true if only this machine can reach the address. The only host name that is recognised is
 * localhost. */
bool options_is_loopback(const char *address);

/* Prints the help text. */
void options_usage(FILE *out);
/* Returns the number of open files that a member with these options needs. */
uint64_t options_needed_files(const struct options *o);

#define OPTIONS_OWN_PORT "listen"
/* Returns true if plaintext_logins has OPTIONS_OWN_PORT, or the name of a Kafka listener. */
bool options_take_passwords(const struct options *o, const char *port);

#endif
