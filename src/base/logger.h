/* logger.h: log lines on stderr. Each line has an event and fields, so that people can search for
 * it and programs can parse it:
 *
 *   2026-11-21T20:45:29.123Z INFO member=2 term=7 log_opened dir=/var/lib/replog/wal last_seq=812
 *   2026-11-21T20:45:31.560Z WARN member=2 term=7 disk_full error="write x: No space left"
 *
 * Event and keys are constants in lower case with underscores. An event names the occurrence, not
 * the reaction to it; the same event always has the same fields. Values that are empty or contain
 * spaces, quotes, backslashes or equal signs are quoted. In them, a quote is written as \", a
 * backslash as \\, a control character of ASCII as a space, and the others of visible.h as \uNNNN.
 * A byte that is not UTF-8 becomes '?'. Lines are truncated to 1023 bytes, between characters.
 *
 * In the format LOG_JSON, each line is an object with time, level, member, term, event and the
 * fields. It stays valid JSON if it is truncated.
 *
 *   log_event(n->log, LOG_INFO, "log_trimmed", log_u64("first_seq", seq));
 *
 * All functions are thread-safe except log_set_hook and log_set_output. */
#ifndef BASE_LOGGER_H
#define BASE_LOGGER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };
enum log_format { LOG_PLAIN, LOG_JSON };
/* "debug", "info", "warn" and "error". */
extern const char *const log_level_names[];
/* Finds the level with one of these names. Returns false for any other name. */
bool log_parse_level(const char *name, enum log_level *level);

/* ---- The member that logs */

enum { LOG_MAX_PROBLEMS = 64, LOG_MAX_CLIENT_LINES = 30 };

/* A problem that was logged with log_problem. Only used by logger.c. */
struct log_repeat {
    const char *event;       /* NULL: the entry is free */
    uint64_t object, reason; /* hashes of its fields */
    uint64_t since_ms;       /* time of the first line of this minute */
    uint64_t n_suppressed;   /* since the last line */
    uint32_t n_written;      /* lines in this minute */
    bool is_open;            /* a line was written, and log_solved was not called since */
};

enum { LOG_MAX_RECENT = 32, LOG_MAX_RECENT_OF_EVENT = 8, LOG_RECENT_BYTES = 240 };
struct log_recent {
    uint64_t time_us; /* since 1970 */
    enum log_level level;
    char text[LOG_RECENT_BYTES]; /* "event key=value ...", truncated */
};

/* The fields that are on every line of one member, and its latest problems. The owner zeroes it and
 * sets `member` before the first line. If a process runs several replicas, each has its own
 * logger. */
struct logger {
    uint64_t member;
    _Atomic uint64_t term;
    _Atomic uint32_t n_open; /* number of open problems */
    struct log_repeat problems[LOG_MAX_PROBLEMS];
    struct log_repeat clients; /* all problems with clients together */
    struct log_recent recent[LOG_MAX_RECENT];
    unsigned n_recent;
};
/* Sets the term that later lines of the member contain. Ignores NULL. */
void logger_set_term(struct logger *log, uint64_t term);
/* Copies the latest events of the member, oldest first, and returns their number. These are all
 * from LOG_INFO on, whatever the log level is, except those with the address of a client. A
 * frequent event takes at most LOG_MAX_RECENT_OF_EVENT places. */
unsigned logger_recent(const struct logger *log, struct log_recent out[LOG_MAX_RECENT]);

/* ---- Events */

enum log_type { LOG_U64, LOG_HEX, LOG_TEXT, LOG_CLIENT };
struct log_field {
    const char *key;
    enum log_type type;
    bool is_object; /* see log_object */
    uint64_t number;
    const char *text;
};
static inline struct log_field log_u64(const char *key, uint64_t value) {
    return (struct log_field){.key = key, .type = LOG_U64, .number = value};
}
/* Returns a field with 16 hexadecimal digits, for identifiers and hashes. */
static inline struct log_field log_hex(const char *key, uint64_t value) {
    return (struct log_field){.key = key, .type = LOG_HEX, .number = value};
}
/* Returns a field with a string. NULL is written as "". */
static inline struct log_field log_text(const char *key, const char *value) {
    return (struct log_field){.key = key, .type = LOG_TEXT, .text = value};
}

/* log_event(LOGGER, LEVEL, EVENT, FIELDS...) writes one line. LOGGER may be NULL for events that do
 * not belong to a member. */
#define log_event(log, level, ...)                                                                 \
    log_write(log, level, LOG_FIRST_(__VA_ARGS__, {0}),                                            \
              (const struct log_field[]){LOG_REST_(__VA_ARGS__, {0})})
#define LOG_FIRST_(first, ...) first
#define LOG_REST_(first, ...)  __VA_ARGS__

/* Writes a line for log_event. `fields` ends with a field whose key is NULL. */
void log_write(struct logger *log, enum log_level level, const char *event,
               const struct log_field *fields);

/* ---- Problems that repeat
 *
 * Attempts that fail are repeated, often every second. The line of such a problem is written at
 * once, and then once a minute while it lasts, with the number of lines that were suppressed:
 *
 *   peer_unreachable peer=3 status=UNAVAILABLE error="connection refused" suppressed=58
 *
 * It is the same problem if the event, the object (for example the other member) and the texts are
 * the same. Numbers, and digits in the texts, may differ. A problem that was solved and returns is
 * written at once, but at most five times a minute. Beyond LOG_MAX_PROBLEMS, the oldest problem is
 * forgotten, and its next line is written at once.
 *
 * Lines with the address of a client are limited to LOG_MAX_CLIENT_LINES a minute, because one
 * attacker can have any number of addresses. */

/* Marks the field that names the object. Needed for log_solved. */
static inline struct log_field log_object(struct log_field field) {
    field.is_object = true;
    return field;
}
/* Returns a field with the address of a client. The port differs for each connection, so that only
 * the host counts if it is an object. */
static inline struct log_field log_client(const char *key, const char *address) {
    return (struct log_field){.key = key, .type = LOG_CLIENT, .text = address};
}

/* log_problem(LOGGER, LEVEL, EVENT, FIELDS...) writes a line like log_event, or suppresses it. */
#define log_problem(log, level, ...)                                                               \
    log_write_problem(log, level, LOG_FIRST_(__VA_ARGS__, {0}),                                    \
                      (const struct log_field[]){LOG_REST_(__VA_ARGS__, {0})})
/* log_solved(LOGGER, LEVEL, EVENT, FIELDS...) ends all problems of the same object. It writes its
 * line only if one of them was logged. Cheap if there are no problems. */
#define log_solved(log, level, ...)                                                                \
    log_write_solved(log, level, LOG_FIRST_(__VA_ARGS__, {0}),                                     \
                     (const struct log_field[]){LOG_REST_(__VA_ARGS__, {0})})
/* Writes or suppresses a line for log_problem. */
void log_write_problem(struct logger *log, enum log_level level, const char *event,
                       const struct log_field *fields);
/* Logs, as a problem, that a client has reached a limit. `limit` is the name of the option. */
void log_limit(struct logger *log, const char *limit, uint64_t value, const char *address);
/* Ends problems for log_solved. */
void log_write_solved(struct logger *log, enum log_level level, const char *event,
                      const struct log_field *fields);

/* ---- Process-wide settings */

/* Drops lines below `level` (default: LOG_INFO). */
void log_set_level(enum log_level level);
/* Uses `level` instead of that of log_set_level for some time. Replaces an earlier override. */
void log_override_level(enum log_level level, uint64_t duration_ms);
/* Sets the format of the lines on stderr (default: LOG_PLAIN). */
void log_set_format(enum log_format format);
/* Passes events to fn instead of writing them to stderr, as "event key=value" without time, member,
 * term and newline. NULL restores stderr. For the simulator and tests. No other thread may log
 * during the call. */
void log_set_hook(void (*fn)(enum log_level level, const char *text));
/* Passes each whole line, with its newline, to fn instead of writing it to stderr. `flush` waits
 * for the lines that fn has queued. No other thread may log during the call. */
void log_set_output(void (*fn)(const char *line, size_t size_bytes), void (*flush)(void));
/* Waits until the output has written its lines, or gives up. Call it before the process ends. */
void log_flush(void);

#endif
