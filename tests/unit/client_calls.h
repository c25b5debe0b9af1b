/* client_calls.h: short forms of library calls, for tests with the fake cluster. */
#ifndef TEST_CLIENT_CALLS_H
#define TEST_CLIENT_CALLS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client_fake.h"

static inline int reset_fake(void **state) {
    (void)state;
    fake_reset();
    return 0;
}

static inline replog_client *open_client(const char *endpoints, replog_client_options o) {
    replog_client *c = NULL;
    if (!o.timeout_ms) o.timeout_ms = 30000;
    assert_int_equal(replog_client_open(endpoints, &o, &c, NULL), REPLOG_OK);
    return c;
}

/* Appends one record. Returns the error, whose status is OK after a success. */
static inline replog_error append(replog_client *c, const char *value,
                                  const replog_append_options *o) {
    replog_error err = {0};
    replog_batch *b = replog_batch_new();
    assert_int_equal(replog_batch_put(b, "", 0, value, strlen(value), NULL), REPLOG_OK);
    err.status = replog_append(c, b, o, NULL, &err);
    replog_batch_free(b);
    return err;
}

/* Returns how often the value is in the log. */
static inline int times(const char *value) {
    int n = 0;
    fake_lock();
    for (uint64_t i = 0; i < fake.last_seq; i++) n += strcmp(fake.log[i].value, value) == 0;
    fake_unlock();
    return n;
}

static inline void expect_appended(replog_client *c, const char *value,
                                   const replog_append_options *o) {
    replog_error err = append(c, value, o);
    if (err.status) fail_msg("%s: %s", value, err.text);
    assert_int_equal(times(value), 1);
}

static inline void expect_error(replog_error err, replog_status status, replog_outcome outcome,
                                const char *words) {
    if (err.status != status || err.outcome != outcome || !strstr(err.text, words))
        fail_msg("expected %s, outcome %d, \"%s\"; got %s, outcome %d, \"%s\"",
                 replog_status_name(status), outcome, words, replog_status_name(err.status),
                 err.outcome, err.text);
}

#endif
