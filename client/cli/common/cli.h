/* cli.h: functions shared by the commands of `replog`. */
#ifndef CLIENT_CLI_COMMON_CLI_H
#define CLIENT_CLI_COMMON_CLI_H

#include <getopt.h>
#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/json.h"
#include "base/parsers/number.h"
#include "client/cli/common/json_bytes.h"
#include "replog/client.h"

enum { CLI_DONE = 0, CLI_FAILED = 1, CLI_USAGE = 2 };

extern const char cli_default_endpoints[];

enum { CLI_MAX_OPTIONS = 48 };
struct given_option {
    const char *name, *value;
};

struct cli {
    const char *endpoints;    /* -e, REPLOG_ENDPOINTS, or the default */
    uint64_t cluster_id;      /* --cluster-id, or REPLOG_CLUSTER_ID; 0: any */
    const char *client_id;    /* --client-id, or REPLOG_CLIENT_ID; NULL: none */
    const char *log;          /* --log, or REPLOG_LOG; NULL: the default log */
    bool refuses_log;         /* the running command does not concern a single log */
    const char *if_compacted; /* the running command's warning for a compacted log; NULL: none */
    bool uses_stored_names;   /* the running command knows partitions: client_use_stored_names */
    bool is_topic_known;      /* cli_check_topic asks no more */
    bool needs_no_leader;     /* the running command reads what one member has */
    bool json;
    uint32_t timeout_ms; /* 0: the library's default */
    /* --tls-ca and so on, or the variables REPLOG_TLS_CA and so on; NULL: none */
    const char *tls_ca, *tls_cert, *tls_key, *token;
    const char *connection_option; /* the last given one, such as "--timeout"; NULL: none */
    bool help;                     /* --help was given */
    replog_client *client;         /* set by cli_connect, closed by main */
    struct given_option given[CLI_MAX_OPTIONS]; /* those with a value, up to one without a name */
};

/* Fills *cli from the environment, and prepares the standard streams. Returns CLI_DONE, or the exit
 * status after an error message. */
int cli_begin(struct cli *cli);
extern const char *cli_program; /* whose help the errors of usage recommend */

/* Runs a command and returns the exit status. argv[0] is the command's name. */
int cmd_append(struct cli *cli, int argc, char **argv);
int cmd_get(struct cli *cli, int argc, char **argv);
int cmd_scan(struct cli *cli, int argc, char **argv);
int cmd_read(struct cli *cli, int argc, char **argv);
int cmd_checkpoint(struct cli *cli, int argc, char **argv);
int cmd_truncate(struct cli *cli, int argc, char **argv);
int cmd_top(struct cli *cli, int argc, char **argv);
int cmd_status(struct cli *cli, int argc, char **argv);
int cmd_health(struct cli *cli, int argc, char **argv);
int cmd_bench(struct cli *cli, int argc, char **argv);
int cmd_init(struct cli *cli, int argc, char **argv);
int cmd_member(struct cli *cli, int argc, char **argv);
int cmd_standby(struct cli *cli, int argc, char **argv);
int cmd_moved(struct cli *cli, int argc, char **argv);
int cmd_backup(struct cli *cli, int argc, char **argv);
int cmd_archive(struct cli *cli, int argc, char **argv);
int cmd_restore(struct cli *cli, int argc, char **argv);
int cmd_recover(struct cli *cli, int argc, char **argv);
int cmd_verify(struct cli *cli, int argc, char **argv);
int cmd_wal(struct cli *cli, int argc, char **argv);
int cmd_dev(struct cli *cli, int argc, char **argv);
int cmd_consumer(struct cli *cli, int argc, char **argv);
int cmd_work(struct cli *cli, int argc, char **argv);
int cmd_topic(struct cli *cli, int argc, char **argv);
int cmd_group(struct cli *cli, int argc, char **argv);
int cmd_transaction(struct cli *cli, int argc, char **argv);
int cmd_user(struct cli *cli, int argc, char **argv);
int cmd_acl(struct cli *cli, int argc, char **argv);
int cmd_quota(struct cli *cli, int argc, char **argv);
int cmd_timer(struct cli *cli, int argc, char **argv);
int cmd_log(struct cli *cli, int argc, char **argv);
int cmd_session(struct cli *cli, int argc, char **argv);
int cmd_log_level(struct cli *cli, int argc, char **argv);
int cmd_accept_gap(struct cli *cli, int argc, char **argv);
int cmd_erase(struct cli *cli, int argc, char **argv);
int cmd_align_time(struct cli *cli, int argc, char **argv);
int cmd_upgrade(struct cli *cli, int argc, char **argv);
int cmd_tls(struct cli *cli, int argc, char **argv);
/* Runs `replog wal bench`. Prints its own help text, because it has many options. */
int cmd_wal_bench(struct cli *cli, int argc, char **argv);
/* Runs `replog log copy`, likewise. */
int cmd_log_copy(struct cli *cli, int argc, char **argv);

extern const char help_append[], help_get[], help_scan[], help_read[], help_checkpoint[],
    help_truncate[], help_status[], help_bench[], help_init[], help_member[], help_moved[],
    help_backup[], help_restore[], help_recover[], help_verify[], help_wal[], help_dev[],
    help_consumer[], help_session[], help_tls[], help_health[], help_top[], help_log_level[],
    help_log[], help_work[], help_archive[], help_timer[], help_group[], help_transaction[],
    help_upgrade[], help_align_time[], help_accept_gap[], help_erase[], help_topic[], help_user[],
    help_acl[], help_quota[], help_standby[];

/* Parses options like getopt_long. `own` lists the options of the command. The options of all
 * commands (-e, --json, --timeout, --help) are processed here. Returns the `val` of an own option,
 * -1 after the last one, '?' after an error message. Sets cli->help if the caller must print the
 * help text. `own` has at most 38 options and a zero entry. Refuses a second value for an option,
 * unless is_repeatable in common.c lists it. */
int cli_option(struct cli *cli, int argc, char **argv, const struct option *own);
/* Parses a whole number from `low` to `high`. Returns false after an error message otherwise. */
bool cli_number(const char *name, const char *text, uint64_t low, uint64_t high, uint64_t *value);
/* Does the same for a size or a duration (base/parsers/number.h). */
bool cli_quantity(const char *name, const char *text, enum quantity_unit unit, uint64_t low,
                  uint64_t high, uint64_t *value);
/* Ends the process with an error of usage if a size or duration has no unit, and is less than
 * `plausible`. Call it before any change. */
void cli_doubt(const char *name, const char *text, enum quantity_unit unit, uint64_t plausible);
/* Sets cli->cluster_id. Returns false after an error message if the text is not an id. */
bool cli_cluster_id(struct cli *cli, const char *name, const char *text);
/* Returns false after an error message if no log can have that name. `what` is its source. */
bool cli_log_name(const char *what, const char *name);
/* Sets cli->log for --log. Returns false after an error message if the name is invalid, or the
 * command takes none. */
bool cli_set_log(struct cli *cli, const char *name);
/* Parses a time (base/parsers/time_text.h). Returns false after an error message, also if its zone
 * is unclear, or it is a number such as 4711, which would lie before 2001. */
bool cli_time(const char *name, const char *text, uint64_t *time_us);
/* Does the same. `advice` names what the user may have meant with such a number. */
bool cli_sure_time(const char *name, const char *text, const char *advice, uint64_t *time_us);
/* Does the same for --at, and also rejects a duration. Rounds up to whole ms, at least 1. */
bool cli_due_time(const char *text, uint64_t *at_ms);
/* Parses an enum topic_compression. Returns false after an error message. */
bool cli_compression(const char *text, uint64_t *compression);
/* Parses "leader", "quorum" or "all". Returns false after an error message otherwise. */
bool cli_ack(const char *text, replog_ack *ack);
/* Sets the name of the running command, for error messages. The string is borrowed. */
void cli_set_command(const char *command);
/* Returns that name; "" before a command runs. */
const char *cli_command(void);
/* Prints an error message about the command line. `command` may be NULL for the running one.
 * Returns CLI_USAGE. */
int cli_usage(const char *command, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints the error of a failed operation, and names settings for the connection that are missing.
 * Returns CLI_FAILED. */
int cli_failed(replog_status status, const char *text);
int cli_failedf(replog_status status, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Prepares the advice of cli_failed for settings that the user has left out. */
void cli_prepare_hints(const struct cli *cli);
/* Warns that a given option has no effect. */
void cli_ignored(const char *option, const char *reason);
/* Warns if an option for the connection was given. For commands that do not use these. */
void cli_offline(const struct cli *cli);

/* Returns `options` (may be NULL) with the timeout, the cluster, the certificates and the token
 * that the user has given. The strings are borrowed. */
replog_client_options cli_client_options(const struct cli *cli,
                                         const replog_client_options *options);
/* Returns false if cli->endpoints has several entries. Otherwise removes its spaces and commas. */
bool cli_one_endpoint(struct cli *cli);
/* Opens a client with cli_client_options, for the log that the user has selected. */
replog_status cli_open_client(const struct cli *cli, const replog_client_options *options,
                              replog_client **client, replog_error *err);
/* Opens cli->client. Returns CLI_DONE, or the exit status after an error message. `options` may be
 * NULL; their timeout is replaced with cli->timeout_ms. */
int cli_connect(struct cli *cli, const replog_client_options *options);
/* Prints if_compacted if cli->log is compacted. Waits only briefly, since some commands work
 * without a leader. cli_connect calls it. */
void cli_check_topic(struct cli *cli);

struct status_reply;
/* Asks all endpoints for the state of the cluster, at the same time, and returns the answer of the
 * one that knows most. Calls tell (may be NULL) for each endpoint that does not answer, or
 * contradicts that. Returns CLI_DONE, or the exit status after an error message if none answers. */
int cli_ask_cluster(const struct cli *cli, struct status_reply *best,
                    void (*tell)(void *user, const char *endpoint, const char *text), void *user);
/* Does the same, but prints nothing. cli_connect must have accepted the endpoints. */
replog_status cli_poll_cluster(const struct cli *cli, replog_cluster_status *best,
                               replog_error *err);

/* Prints the buffer and a newline. Returns false if that fails, for example because the reader of a
 * pipe has closed it. */
bool cli_print(struct buffer *line);
/* Like cli_print, but prints exactly the given bytes. */
bool cli_write(const void *data, size_t size_bytes);
/* Closes the JSON object in `line`, prints it, and frees the buffer. */
void cli_finish_object(struct buffer *line);
/* Prints a JSON object with the given fields of json.h. */
#define cli_print_object(...) cli_print_fields(JSON_FIELDS(__VA_ARGS__))
void cli_print_fields(const struct json_field *fields);
/* Prints that a name was deleted, if the output is JSON. Returns CLI_DONE. */
int cli_print_deleted(const struct cli *cli, const char *name);
/* Flushes stdout. Returns false if any output was lost, which cli_finish_output reports later. */
bool cli_flush(void);
/* Flushes stdout. Returns CLI_DONE, or CLI_FAILED after an error message. */
int cli_finish_output(void);
/* Writes the members of a consumer into an open JSON object. */
void cli_json_consumer(struct buffer *b, const replog_consumer *consumer);
/* Returns the name of a job's state. */
const char *cli_job_state(replog_job_state state);
/* Writes the member or consumer that holds back truncation, for people. */
void cli_holder(struct buffer *b, const replog_holder *holder);

/* Begins a table for the lines of cli_entry. If they are printed one by one, its columns leave room
 * for later records. */
void cli_entry_titles(const struct cli *cli, bool is_one_by_one);
/* Writes a record in the format of `read` and `wal dump`. */
void cli_entry(struct buffer *line, const replog_entry *e, bool json);

/* Writes a key of the store as a JSON object. */
void cli_json_pair(struct buffer *b, const replog_pair *pair, uint64_t expires_us);
#define CLI_PAIR_TITLES "KEY\tVALUE"
/* Prints such an object, or KEY<TAB>VALUE, like cli_print. Overwrites `line`. */
bool cli_print_pair(const struct cli *cli, struct buffer *line, const replog_pair *pair,
                    uint64_t expires_us);
/* Prints a value as a line, or else exactly its bytes. cli_finish_output reports a failure. */
void cli_print_value(struct slice value, bool is_raw);

/* Returns true if the directory is on a tmpfs, where a sync does nothing. */
bool cli_is_in_memory(const char *dir);

/* Shows progress on stderr if it is a terminal, at most four times a second. */
struct progress {
    bool on;
    uint64_t start_ms, next_ms;
};
void progress_start(struct progress *p);
/* Returns true if the caller should print a line with progress_line now. */
bool progress_due(struct progress *p);
void progress_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
void progress_end(const struct progress *p);

/* Writes the path of replogd: next to this program, or else just its name, to be found in PATH. */
void cli_find_replogd(char path[PATH_MAX]);

/* Returns true after SIGINT, SIGTERM or SIGHUP, if cli_catch_signals was called before. */
bool cli_interrupted(void);
void cli_catch_signals(void);
/* Makes cli_interrupted return false until the next signal. */
void cli_forget_interrupt(void);
/* Restores the default action of signals, which ends the process. */
void cli_release_signals(void);

/* Writes a rounded size after `sign`, as in "~1.5 GiB". Returns `text`. */
const char *cli_format_size(const char *sign, uint64_t bytes, char text[QUANTITY_BYTES]);

enum { CLI_TIME_BYTES = 32 };
/* Writes a time in microseconds since 1970 as in 2026-12-21T14:05:00.123456Z. */
void cli_format_time(uint64_t time_us, char text[CLI_TIME_BYTES]);

/* ---- replog wal */
enum { CLI_PATH_BYTES = 4096 };
/* Writes the path of the log in `dir` to `path`: `dir` itself, or `dir`/wal for a member. */
void cli_log_dir(const char *dir, char path[CLI_PATH_BYTES]);
/* Runs `replog wal salvage` and returns the exit status. */
int cli_salvage(const struct cli *cli, const char *dir, const char *new_dir);

#endif
