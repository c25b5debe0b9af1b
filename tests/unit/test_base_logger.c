/* Tests log lines: format, levels, quoting, and the limits for problems that repeat. Each event
 * must be a single line, whatever its fields contain. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/json.h"
#include "base/logger.h"

/* Returns what `write_log` wrote to stderr. */
static const char *capture(void (*write_log)(void)) {
    static char text[8192];
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    int saved = dup(STDERR_FILENO);
    dup2(ends[1], STDERR_FILENO);
    write_log();
    dup2(saved, STDERR_FILENO);
    close(saved);
    close(ends[1]);
    ssize_t n = read(ends[0], text, sizeof text - 1);
    close(ends[0]);
    assert_true(n >= 0);
    text[n] = '\0';
    return text;
}

static void write_one(void) {
    struct logger log = {.member = 2};
    logger_set_term(&log, 7);
    log_event(&log, LOG_WARN, "log_opened", log_u64("last_seq", UINT64_MAX),
              log_hex("cluster", 255), log_text("dir", "/var/lib"));
}

static void a_line_has_time_level_member_event_and_fields(void **state) {
    (void)state;
    const char *line = capture(write_one);
    assert_true(line[4] == '-' && line[10] == 'T' && line[23] == 'Z');
    assert_string_equal(line + 24, " WARN member=2 term=7 log_opened last_seq=18446744073709551615 "
                                   "cluster=00000000000000ff dir=/var/lib\n");
}

static char events[8][1100];
static size_t n_events;
static void keep(enum log_level level, const char *text) {
    snprintf(events[n_events++], sizeof events[0], "%d %s", (int)level, text);
}

static void texts_are_quoted_if_necessary(void **state) {
    (void)state;
    static const char *const texts[][2] = {{"a:b/c", "a:b/c"},
                                           {"two words", "\"two words\""},
                                           {"", "\"\""},
                                           {NULL, "\"\""},
                                           {"a=b", "\"a=b\""},
                                           {"say \"\\\"", "\"say \\\"\\\\\\\"\""},
                                           {"x\nERROR forged\r\x7f", "\"x ERROR forged  \""}};
    n_events = 0;
    log_set_hook(keep);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        char wanted[64];
        snprintf(wanted, sizeof wanted, "1 happened text=%s", texts[i][1]);
        log_event(NULL, LOG_INFO, "happened", log_text("text", texts[i][0]));
        assert_string_equal(events[i], wanted);
    }
    log_set_hook(NULL);
}

static void lines_below_the_level_are_dropped(void **state) {
    (void)state;
    n_events = 0;
    log_set_hook(keep);
    log_event(NULL, LOG_DEBUG, "hidden");
    log_set_level(LOG_ERROR);
    log_event(NULL, LOG_WARN, "hidden");
    log_event(NULL, LOG_ERROR, "shown");
    log_set_level(LOG_INFO);
    log_set_hook(NULL);
    assert_int_equal(n_events, 1);
    assert_string_equal(events[0], "3 shown");
}

static char long_text[3000];
static void write_long_lines(void) {
    log_event(NULL, LOG_INFO, "plain", log_text("text", long_text));
    long_text[1] = ' ';
    log_event(NULL, LOG_INFO, "quoted", log_text("text", long_text), log_u64("lost", 1));
}

static void long_lines_are_cut_off(void **state) {
    (void)state;
    memset(long_text, 'x', sizeof long_text - 1);
    const char *text = capture(write_long_lines);
    const char *end = strchr(text, '\n');
    assert_non_null(end);
    assert_int_equal(end - text, 1023);
    assert_int_equal(strlen(text), 2048);
    assert_int_equal(strchr(end + 1, '\n') - text, 2047);
}

/* ---- Problems that repeat */

static void fail_to_connect(struct logger *log, uint64_t peer, const char *error) {
    log_problem(log, LOG_WARN, "peer_unreachable", log_object(log_u64("peer", peer)),
                log_text("error", error));
}

static void connect(struct logger *log, uint64_t peer) {
    log_solved(log, LOG_INFO, "peer_connected", log_object(log_u64("peer", peer)));
}

/* Lets the last lines of all problems be older than a minute. */
static void wait_a_minute(struct logger *log) {
    for (int i = 0; i < LOG_MAX_PROBLEMS; i++) log->problems[i].since_ms -= 60000;
    log->clients.since_ms -= 60000;
}

static void assert_lines(const char *const *wanted, size_t n) {
    assert_int_equal(n_events, n);
    for (size_t i = 0; i < n; i++) assert_string_equal(events[i], wanted[i]);
    n_events = 0;
}
#define ASSERT_LINES(...)                                                                          \
    assert_lines((const char *const[]){__VA_ARGS__},                                               \
                 sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

static void a_problem_that_repeats_is_written_once_a_minute(void **state) {
    (void)state;
    struct logger log = {.member = 1};
    n_events = 0;
    log_set_hook(keep);
    fail_to_connect(&log, 2, "refused at seq 10");
    for (int i = 0; i < 9; i++) fail_to_connect(&log, 2, "refused at seq 11");
    ASSERT_LINES("2 peer_unreachable peer=2 error=\"refused at seq 10\"");
    wait_a_minute(&log);
    fail_to_connect(&log, 2, "refused at seq 12");
    fail_to_connect(&log, 2, "refused at seq 12");
    ASSERT_LINES("2 peer_unreachable peer=2 error=\"refused at seq 12\" suppressed=9");
    log_problem(&log, LOG_WARN, "failed", log_text("error", "spare-0000000000000009: no space"));
    log_problem(&log, LOG_WARN, "failed", log_text("error", "spare-000000000000000a: no space"));
    ASSERT_LINES("2 failed error=\"spare-0000000000000009: no space\"");
    log_set_hook(NULL);
}

static void another_object_and_another_reason_are_written_at_once(void **state) {
    (void)state;
    struct logger log = {.member = 1}, other = {.member = 2};
    n_events = 0;
    log_set_hook(keep);
    fail_to_connect(&log, 2, "refused");
    fail_to_connect(&log, 3, "refused");
    fail_to_connect(&log, 2, "timeout");
    fail_to_connect(&log, 2, "refused");
    fail_to_connect(&other, 2, "refused"); /* another member in the same process */
    ASSERT_LINES(
        "2 peer_unreachable peer=2 error=refused", "2 peer_unreachable peer=3 error=refused",
        "2 peer_unreachable peer=2 error=timeout", "2 peer_unreachable peer=2 error=refused");
    log_problem(&log, LOG_WARN, "invalid", log_object(log_client("address", "10.0.0.1:4000")));
    log_problem(&log, LOG_WARN, "invalid", log_object(log_client("address", "10.0.0.1:4001")));
    log_problem(&log, LOG_WARN, "invalid", log_object(log_client("address", "10.0.0.2:4001")));
    ASSERT_LINES("2 invalid address=10.0.0.1:4000", "2 invalid address=10.0.0.2:4001");
    log_set_hook(NULL);
}

static void the_end_of_a_problem_is_written_and_so_is_its_return(void **state) {
    (void)state;
    struct logger log = {.member = 1};
    n_events = 0;
    log_set_hook(keep);
    connect(&log, 2); /* there was no problem */
    fail_to_connect(&log, 2, "refused");
    fail_to_connect(&log, 3, "refused");
    connect(&log, 2);
    connect(&log, 2);
    fail_to_connect(&log, 2, "refused");
    ASSERT_LINES("2 peer_unreachable peer=2 error=refused",
                 "2 peer_unreachable peer=3 error=refused", "1 peer_connected peer=2",
                 "2 peer_unreachable peer=2 error=refused");
    assert_int_equal(log.n_open, 2);
    connect(&log, 3);
    connect(&log, 2);
    assert_int_equal(log.n_open, 0);
    n_events = 0;
    for (int i = 0; i < 20; i++) { /* a connection that breaks all the time */
        fail_to_connect(&log, 2, "refused");
        connect(&log, 2);
        if (n_events > 7) fail_msg("%zu lines", n_events);
    }
    log_set_hook(NULL);
}

static void the_oldest_problem_is_forgotten(void **state) {
    (void)state;
    struct logger log = {.member = 1};
    log_set_hook(keep);
    for (uint64_t peer = 0; peer < 3 * LOG_MAX_PROBLEMS; peer++) {
        n_events = 0;
        fail_to_connect(&log, peer, "refused");
        assert_int_equal(n_events, 1);
    }
    assert_int_equal(log.n_open, LOG_MAX_PROBLEMS);
    log_set_hook(NULL);
}

static unsigned n_lines;
static void count(enum log_level level, const char *text) {
    (void)level;
    snprintf(events[0], sizeof events[0], "%s", text);
    n_lines++;
}

static void deny(struct logger *log, unsigned client) {
    char address[40];
    snprintf(address, sizeof address, "[fd00::%x]:%u", client, client + 1024);
    log_problem(log, LOG_WARN, "call_denied", log_object(log_client("address", address)));
}

static void many_clients_write_few_lines(void **state) {
    (void)state;
    static struct logger log;
    log_set_hook(count);
    fail_to_connect(&log, 1, "refused");
    for (unsigned client = 0; client < 1000; client++) deny(&log, client);
    assert_int_equal(n_lines, 1 + LOG_MAX_CLIENT_LINES);
    fail_to_connect(&log, 1, "refused"); /* is still known, and suppressed */
    assert_int_equal(n_lines, 1 + LOG_MAX_CLIENT_LINES);
    wait_a_minute(&log);
    deny(&log, 5000);
    assert_string_equal(events[0], "call_denied address=[fd00::1388]:6024 suppressed=970");
    log_set_hook(NULL);
}

static const char *json_input;
static void write_json(void) {
    struct logger log = {.member = 2};
    log_set_format(LOG_JSON);
    log_event(&log, LOG_WARN, "happened", log_text("text", json_input), log_hex("id", 255),
              log_u64("n", 7));
    log_set_format(LOG_PLAIN);
}

static void json_is_valid_whatever_the_texts_contain(void **state) {
    (void)state;
    json_input = "\"\\\n\xc3\xa4\xff";
    assert_string_equal(strchr(capture(write_json), ','),
                        ",\"level\":\"warn\",\"member\":2,\"term\":0,\"event\":\"happened\","
                        "\"text\":\"\\\"\\\\ \xc3\xa4?\",\"id\":\"00000000000000ff\",\"n\":7}\n");
    static char quotes[2000];
    json_input = memset(quotes, '"', sizeof quotes - 1);
    assert_string_equal(strrchr(capture(write_json), '\\'),
                        "\\\"\",\"id\":\"00000000000000ff\",\"n\":7}\n");
}

static struct logger odd_log;
static char odd_text[3000];
static void write_odd(void) {
    log_event(&odd_log, LOG_WARN, "happened", log_text("text", odd_text));
}

static void no_text_controls_a_terminal_or_breaks_a_line(void **state) {
    (void)state;
    static const char *const pieces[] = {"\xe2\x82\xac", " \xf0\x9f\x98\x80", "\xc2\x9b", "\\"};
    struct log_recent recent[LOG_MAX_RECENT];
    for (enum log_format format = LOG_PLAIN; format <= LOG_JSON; format++) {
        log_set_format(format);
        strcpy(odd_text, "\xc3\xa4\xfc\xc2\x9b\xe2\x80\xae\xe2\x80\xa8\xe2\x80");
        assert_non_null(strstr(capture(write_odd), "\"\xc3\xa4?\\u009b\\u202e\\u2028??\""));
        for (size_t i = 0; i < 4 * 6; i++) { /* the line ends at each byte of each piece */
            char *end = (char *)memset(odd_text, 'x', i / 4) + i / 4;
            while (end < odd_text + 2000) end = stpcpy(end, pieces[i % 4]);
            const char *line = capture(write_odd);
            const char *kept = recent[logger_recent(&odd_log, recent) - 1].text;
            assert_true(json_is_utf8(line, strlen(line)) && json_is_utf8(kept, strlen(kept)));
            size_t n_quotes = 0;
            for (; *line; line += *line == '\\' ? 2 : 1) n_quotes += *line == '"';
            assert_int_equal(n_quotes % 2, 0);
        }
    }
    log_set_format(LOG_PLAIN);
}

static void recent_events_are_not_displaced_by_clients_or_by_one_event(void **state) {
    (void)state;
    static const char *const others[] = {"a", "b", "c", "d"};
    static struct logger log;
    struct log_recent recent[LOG_MAX_RECENT];
    log_set_level(LOG_ERROR);
    log_event(&log, LOG_WARN, "rare");
    for (unsigned i = 0; i < 100; i++) {
        log_event(&log, LOG_INFO, "frequent", log_u64("i", i));
        log_event(&log, LOG_DEBUG, "detail");
        deny(&log, i);
    }
    assert_int_equal(logger_recent(&log, recent), 1 + LOG_MAX_RECENT_OF_EVENT);
    assert_string_equal(recent[0].text, "rare");
    assert_string_equal(recent[1].text, "frequent i=92");
    for (unsigned i = 0; i < LOG_MAX_RECENT; i++) log_event(&log, LOG_INFO, others[i % 4]);
    assert_int_equal(logger_recent(&log, recent), LOG_MAX_RECENT);
    assert_string_equal(recent[0].text, "a");
    log_set_level(LOG_INFO);
}

static char queued[1024];

static void queue_line(const char *line, size_t size_bytes) {
    memcpy(queued, line, size_bytes);
}

static void write_queued(void) {
    fputs(queued, stderr);
}

static void end_without_memory(void) {
    int status;
    pid_t child = fork();
    if (child == 0) {
        log_set_output(queue_line, write_queued);
        check_no_memory("src/inbox.c", 7);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 1);
}

static void a_lack_of_memory_is_written_before_the_process_ends(void **state) {
    (void)state;
    assert_non_null(strstr(capture(end_without_memory), "out_of_memory file=inbox.c line=7\n"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_line_has_time_level_member_event_and_fields),
        cmocka_unit_test(texts_are_quoted_if_necessary),
        cmocka_unit_test(lines_below_the_level_are_dropped),
        cmocka_unit_test(long_lines_are_cut_off),
        cmocka_unit_test(a_problem_that_repeats_is_written_once_a_minute),
        cmocka_unit_test(another_object_and_another_reason_are_written_at_once),
        cmocka_unit_test(the_end_of_a_problem_is_written_and_so_is_its_return),
        cmocka_unit_test(the_oldest_problem_is_forgotten),
        cmocka_unit_test(many_clients_write_few_lines),
        cmocka_unit_test(no_text_controls_a_terminal_or_breaks_a_line),
        cmocka_unit_test(json_is_valid_whatever_the_texts_contain),
        cmocka_unit_test(recent_events_are_not_displaced_by_clients_or_by_one_event),
        cmocka_unit_test(a_lack_of_memory_is_written_before_the_process_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
