#include "base/logger.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/thread.h"
#include "base/visible.h"

enum {
    LINE_BYTES = 1024,
    REPEAT_MS = 60000,     /* interval between two lines about the same problem */
    MAX_LINES_A_MINUTE = 5 /* limit for a problem that is solved and returns all the time */
};

const char *const log_level_names[] = {"debug", "info", "warn", "error"};

static _Atomic int least_level = LOG_INFO, override_level, line_format = LOG_PLAIN;
static _Atomic uint64_t override_until_ms; /* 0: there never was an override */
static void (*hook)(enum log_level level, const char *text);
static void (*output)(const char *line, size_t size_bytes);
static void (*flush_output)(void);

bool log_parse_level(const char *name, enum log_level *level) {
    for (enum log_level each = LOG_DEBUG; each <= LOG_ERROR; each++) {
        if (strcmp(name, log_level_names[each]) != 0) continue;
        *level = each;
        return true;
    }
    return false;
}

void log_set_level(enum log_level level) {
    atomic_store(&least_level, (int)level);
}

void log_override_level(enum log_level level, uint64_t duration_ms) {
    atomic_store(&override_level, (int)level);
    atomic_store(&override_until_ms, clock_mono_ms() + duration_ms);
}

void log_set_format(enum log_format format) {
    atomic_store(&line_format, (int)format);
}

void log_set_hook(void (*fn)(enum log_level level, const char *text)) {
    hook = fn;
}

void log_set_output(void (*fn)(const char *line, size_t size_bytes), void (*flush)(void)) {
    output = fn;
    flush_output = flush;
}

void log_flush(void) {
    if (flush_output) flush_output();
}

void logger_set_term(struct logger *log, uint64_t term) {
    if (log) atomic_store(&log->term, term);
}

/* ---- Text: truncated at the end of the line buffer, always terminated */

struct line {
    char text[LINE_BYTES];
    size_t n;
};

static void add_char(struct line *line, char c) {
    if (line->n < LINE_BYTES - 1) line->text[line->n++] = c;
    line->text[line->n] = '\0';
}

__attribute__((format(printf, 2, 3))) static void add(struct line *line, const char *format, ...) {
    va_list args;
    va_start(args, format);
    int n = vsnprintf(line->text + line->n, LINE_BYTES - line->n, format, args);
    va_end(args);
    if (n > 0) line->n += (size_t)n;
    if (line->n > LINE_BYTES - 1) line->n = LINE_BYTES - 1;
}

/* Writes the first character of a text as it appears within quotes, in both formats. Returns its
 * size in the text. No text of a client may start a line, control a terminal or break UTF-8. */
static size_t escape_char(const char *text, char out[VISIBLE_CHAR_BYTES]) {
    unsigned char c = (unsigned char)*text;
    size_t n = json_char_bytes(text, strnlen(text, 4));
    if (c == '"' || c == '\\')
        (void)snprintf(out, VISIBLE_CHAR_BYTES, "\\%c", c);
    else if (n == 0 || c < ' ' || c == 0x7f)
        memcpy(out, n ? " " : "?", 2);
    else
        return visible_char(text, n, out);
    return 1;
}

static bool is_plain(const char *text) {
    if (!*text) return false;
    for (size_t n; *text; text += n) {
        char escaped[VISIBLE_CHAR_BYTES];
        n = escape_char(text, escaped);
        if (*escaped == ' ' || *escaped == '=' || *escaped == '\\') return false;
    }
    return true;
}

/* Adds whole characters, while the line has at most end_bytes. */
static void add_escaped(struct line *line, const char *text, size_t end_bytes) {
    while (*text) {
        char escaped[VISIBLE_CHAR_BYTES];
        text += escape_char(text, escaped);
        if (line->n + strlen(escaped) > end_bytes) return;
        for (const char *c = escaped; *c; c++) add_char(line, *c);
    }
}

/* Does the same within quotes. A truncated text has its closing quote, too. */
static void add_quoted(struct line *line, const char *text, size_t end_bytes) {
    if (line->n >= LINE_BYTES - 2) return;
    add_char(line, '"');
    add_escaped(line, text, end_bytes - 1);
    add_char(line, '"');
}

static void add_field(struct line *line, const struct log_field *field) {
    const char *text = field->text ? field->text : "";
    add(line, " %s=", field->key);
    if (field->type == LOG_U64)
        add(line, "%" PRIu64, field->number);
    else if (field->type == LOG_HEX)
        add(line, "%016" PRIx64, field->number);
    else if (is_plain(text))
        add_escaped(line, text, LINE_BYTES - 1);
    else
        add_quoted(line, text, LINE_BYTES - 1);
}

static void add_event(struct line *line, const char *event, const struct log_field *fields,
                      uint64_t n_suppressed) {
    add(line, "%s", event);
    for (; fields->key; fields++) add_field(line, fields);
    if (n_suppressed) add(line, " suppressed=%" PRIu64, n_suppressed);
}

/* ---- JSON. Allocates nothing, because a lack of memory must be logged, too. */

/* Texts end this far before the end of the line, which leaves room for further fields. */
enum { JSON_TAIL_BYTES = 192, JSON_NUMBER_BYTES = sizeof ",\"\":18446744073709551615}" };

static void add_json_field(struct line *line, const struct log_field *field) {
    if (line->n + strlen(field->key) + JSON_NUMBER_BYTES > LINE_BYTES) return;
    add(line, ",\"%s\":", field->key);
    if (field->type == LOG_U64)
        add(line, "%" PRIu64, field->number);
    else if (field->type == LOG_HEX)
        add(line, "\"%016" PRIx64 "\"", field->number);
    else
        add_quoted(line, field->text ? field->text : "", LINE_BYTES - JSON_TAIL_BYTES);
}

/* ---- Recent events */

static struct mutex recent_lock = MUTEX_INITIALIZER; /* guards `recent` of all loggers */

static bool names_client(const struct log_field *field) {
    while (field->key && field->type != LOG_CLIENT) field++;
    return field->key != NULL;
}

/* Removes the oldest entry of this event if it has its share, or else the oldest of a full list. */
static void make_room_locked(struct logger *log, const char *event) {
    size_t length = strlen(event);
    unsigned n_same = 0, at = 0;
    for (unsigned i = log->n_recent; i-- > 0;) {
        const char *text = log->recent[i].text;
        bool is_same = strcspn(text, " ") == length && memcmp(text, event, length) == 0;
        if (is_same && ++n_same == LOG_MAX_RECENT_OF_EVENT) at = i;
    }
    if (n_same < LOG_MAX_RECENT_OF_EVENT && log->n_recent < LOG_MAX_RECENT) return;
    log->n_recent--;
    memmove(&log->recent[at], &log->recent[at + 1], (log->n_recent - at) * sizeof log->recent[0]);
}

static void remember(struct logger *log, enum log_level level, const char *event,
                     const char *text) {
    struct log_recent entry = {.time_us = clock_wall_us(), .level = level};
    visible_copy(entry.text, sizeof entry.text, text); /* ends with a whole character */
    mutex_lock(&recent_lock);
    make_room_locked(log, event);
    log->recent[log->n_recent++] = entry;
    mutex_unlock(&recent_lock);
}

unsigned logger_recent(const struct logger *log, struct log_recent out[LOG_MAX_RECENT]) {
    mutex_lock(&recent_lock);
    unsigned n = log->n_recent;
    memcpy(out, log->recent, n * sizeof out[0]);
    mutex_unlock(&recent_lock);
    return n;
}

/* ---- Lines */

static void add_time(struct line *line) {
    struct timespec now = {0};
    struct tm utc;
    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &utc);
    line->n += strftime(line->text + line->n, LINE_BYTES - line->n, "%Y-%m-%dT%H:%M:%S", &utc);
    add(line, ".%03dZ", (int)(now.tv_nsec / 1000000));
}

static void add_plain_line(struct line *line, const struct logger *log, enum log_level level,
                           const char *event, const struct log_field *fields,
                           uint64_t n_suppressed) {
    static const char *const names[] = {"DEBUG", "INFO", "WARN", "ERROR"};
    add_time(line);
    add(line, " %s ", names[level]);
    if (log)
        add(line, "member=%" PRIu64 " term=%" PRIu64 " ", log->member, atomic_load(&log->term));
    add_event(line, event, fields, n_suppressed);
}

static void add_json_line(struct line *line, const struct logger *log, enum log_level level,
                          const char *event, const struct log_field *fields,
                          uint64_t n_suppressed) {
    add(line, "{\"time\":\"");
    add_time(line);
    add(line, "\",\"level\":\"%s\"", log_level_names[level]);
    if (log)
        add(line, ",\"member\":%" PRIu64 ",\"term\":%" PRIu64, log->member,
            atomic_load(&log->term));
    add(line, ",\"event\":\"%s\"", event);
    if (n_suppressed) add(line, ",\"suppressed\":%" PRIu64, n_suppressed);
    for (; fields->key; fields++) add_json_field(line, fields);
    add_char(line, '}');
}

static bool is_shown(enum log_level level) {
    uint64_t until_ms = atomic_load(&override_until_ms);
    bool is_overridden = until_ms && clock_mono_ms() < until_ms;
    return (int)level >= atomic_load(is_overridden ? &override_level : &least_level);
}

static bool is_remembered(const struct logger *log, enum log_level level,
                          const struct log_field *fields) {
    return log && level >= LOG_INFO && !names_client(fields);
}

static void write_line(struct logger *log, enum log_level level, const char *event,
                       const struct log_field *fields, uint64_t n_suppressed) {
    struct line body = {.n = 0}, line = {.n = 0};
    add_event(&body, event, fields, n_suppressed);
    if (is_remembered(log, level, fields)) remember(log, level, event, body.text);
    if (!is_shown(level)) return;
    if (hook) {
        hook(level, body.text);
        return;
    }
    if (atomic_load(&line_format) == LOG_JSON)
        add_json_line(&line, log, level, event, fields, n_suppressed);
    else
        add_plain_line(&line, log, level, event, fields, n_suppressed);
    line.text[line.n++] = '\n'; /* replaces the NUL */
    if (output) {
        output(line.text, line.n);
        return;
    }
    /* One write, so that lines of several threads do not mix. Errors are ignored: there is no other
     * place to report them. */
    ssize_t written = write(STDERR_FILENO, line.text, line.n);
    (void)written;
}

void log_write(struct logger *log, enum log_level level, const char *event,
               const struct log_field *fields) {
    if (is_shown(level) || is_remembered(log, level, fields))
        write_line(log, level, event, fields, 0);
}

/* ---- Problems that repeat */

/* Guards the problems of all loggers. Only held to look at them. */
static struct mutex problems_lock = MUTEX_INITIALIZER;
static struct logger of_process; /* problems that belong to no member */

/* Continues a hash (FNV-1a). Without digits, also skips the letters of hexadecimal numbers, such as
 * those of log files. */
static uint64_t add_hash(uint64_t hash, const char *text, size_t n, bool has_digits) {
    bool in_number = false;
    for (size_t i = 0; i < n; i++) {
        bool is_digit = text[i] >= '0' && text[i] <= '9';
        in_number = is_digit || (in_number && text[i] >= 'a' && text[i] <= 'f');
        if (!has_digits && in_number) continue;
        hash = (hash ^ (unsigned char)text[i]) * 0x100000001b3ull;
    }
    return hash;
}

/* Hashes the object, or all texts of the other fields. Returns 0 if there are none. */
static uint64_t hash_fields(const struct log_field *field, bool is_object) {
    uint64_t hash = 0;
    for (; field->key; field++) {
        const char *text = field->text ? field->text : "", *port = strrchr(text, ':');
        size_t n = field->type == LOG_CLIENT && port ? (size_t)(port - text) : strlen(text);
        if (field->is_object != is_object) continue;
        hash = add_hash(hash ? hash : 0xcbf29ce484222325ull, field->key, strlen(field->key), true);
        hash = add_hash(hash, text, n, is_object);
        if (is_object) hash = add_hash(hash, (const char *)&field->number, sizeof hash, true);
    }
    return hash;
}

/* Finds the problem, or begins a new one in place of the oldest. */
static struct log_repeat *find_problem_locked(struct logger *log, const char *event,
                                              uint64_t object, uint64_t reason) {
    struct log_repeat *oldest = &log->problems[0];
    for (struct log_repeat *p = log->problems; p < log->problems + LOG_MAX_PROBLEMS; p++) {
        if (p->event && p->object == object && p->reason == reason && !strcmp(p->event, event))
            return p;
        if (oldest->event && (!p->event || p->since_ms < oldest->since_ms)) oldest = p;
    }
    if (oldest->is_open) atomic_fetch_sub(&log->n_open, 1);
    *oldest = (struct log_repeat){.event = event, .object = object, .reason = reason};
    return oldest;
}

/* Returns the count of lines about clients if the fields contain a client, or NULL. */
static struct log_repeat *clients_of(struct logger *log, const struct log_field *field,
                                     uint64_t now_ms) {
    if (!names_client(field)) return NULL;
    struct log_repeat *clients = &log->clients;
    if (now_ms - clients->since_ms >= REPEAT_MS) {
        clients->since_ms = now_ms;
        clients->n_written = 0;
    }
    return clients;
}

/* Returns true if a line may be written now, and counts it. Otherwise counts it as suppressed. */
static bool take_line_locked(struct logger *log, struct log_repeat *p, uint64_t now_ms) {
    if (now_ms - p->since_ms >= REPEAT_MS) p->n_written = 0;
    bool is_due = p->n_written == 0 || (!p->is_open && p->n_written < MAX_LINES_A_MINUTE);
    if (!is_due) {
        p->n_suppressed++;
        return false;
    }
    if (p->n_written++ == 0) p->since_ms = now_ms;
    if (!p->is_open) atomic_fetch_add(&log->n_open, 1);
    p->is_open = true;
    return true;
}

static uint64_t take_suppressed(struct log_repeat *p) {
    uint64_t n = p->n_suppressed;
    p->n_suppressed = 0;
    return n;
}

void log_write_problem(struct logger *log, enum log_level level, const char *event,
                       const struct log_field *fields) {
    if (!is_shown(level) && !is_remembered(log, level, fields)) return;
    uint64_t object = hash_fields(fields, true), reason = hash_fields(fields, false);
    uint64_t now_ms = clock_mono_ms(), n_suppressed = 0;
    struct logger *of = log ? log : &of_process;
    bool is_due = false;
    mutex_lock(&problems_lock);
    struct log_repeat *clients = clients_of(of, fields, now_ms);
    if (clients && clients->n_written >= LOG_MAX_CLIENT_LINES) {
        clients->n_suppressed++; /* and no other problem is forgotten for it */
    } else {
        struct log_repeat *p = find_problem_locked(of, event, object, reason);
        is_due = take_line_locked(of, p, now_ms);
        if (is_due) n_suppressed = take_suppressed(p);
        if (is_due && clients) {
            clients->n_written++;
            n_suppressed += take_suppressed(clients);
        }
    }
    mutex_unlock(&problems_lock);
    if (is_due) write_line(log, level, event, fields, n_suppressed);
}

void log_limit(struct logger *log, const char *limit, uint64_t value, const char *address) {
    log_problem(log, LOG_WARN, "limit_reached", log_object(log_text("limit", limit)),
                log_u64("value", value), log_client("address", address));
}

void log_write_solved(struct logger *log, enum log_level level, const char *event,
                      const struct log_field *fields) {
    struct logger *of = log ? log : &of_process;
    if (atomic_load(&of->n_open) == 0) return;
    uint64_t object = hash_fields(fields, true);
    bool was_open = false;
    mutex_lock(&problems_lock);
    for (struct log_repeat *p = of->problems; p < of->problems + LOG_MAX_PROBLEMS; p++) {
        if (!p->is_open || p->object != object) continue;
        atomic_fetch_sub(&of->n_open, 1);
        p->is_open = false;
        was_open = true;
    }
    mutex_unlock(&problems_lock);
    if (was_open) log_write(log, level, event, fields);
}
