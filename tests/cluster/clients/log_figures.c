/* Calls the functions of replog/logs.h, for test_timer_figures.py. Takes the endpoints. Creates the
 * log "copy", and prints the figures of the timers of the log "mail". */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "replog/logs.h"

int main(int argc, char **argv) {
    replog_client *c;
    replog_log_info info;
    replog_error err;
    uint64_t n, bytes, late_ms, offset = REPLOG_MAX_FIRST_OFFSET;
    bool created;
    if (argc != 2 || replog_client_open(argv[1], NULL, &c, &err)) return 1;

    replog_log_settings settings = {.first_offset = offset + 1};
    replog_status status = replog_create_log(c, "copy", &settings, 0, NULL, NULL, &err);
    assert(status == REPLOG_INVALID_ARGUMENT && strstr(err.text, "limit"));
    settings.first_offset = offset;
    status = replog_create_log(c, "copy", &settings, 0, &info, &created, &err);
    assert(!status && created && info.appended_records == offset && info.records == 0);

    status = replog_count_timers(c, "mai", 0, &n, NULL, NULL, &err);
    assert(status == REPLOG_NOT_FOUND && replog_error_cause(&err) == REPLOG_CAUSE_NO_LOG);
    assert(replog_count_timers(c, "", 0, &n, NULL, NULL, NULL) == REPLOG_INVALID_ARGUMENT);
    assert(replog_count_timers(c, "copy", 0, NULL, NULL, NULL, NULL) == REPLOG_OK);
    if (replog_count_timers(c, "mail", 0, &n, &bytes, &late_ms, &err)) return 1;
    printf("[%" PRIu64 ",%" PRIu64 ",%" PRIu64 "]\n", n, bytes, late_ms);
    replog_client_close(c);
    return 0;
}
