/* job_policy.h: the settings of a shared consumer of a named log.
 *
 *   changed (1), is_paused (1), time_limit_ms (4), n_backoff (1), each delay (4), length of
 *   dead_letter (1), that name
 *
 * All integers are little-endian. */
#ifndef RECORD_JOB_POLICY_H
#define RECORD_JOB_POLICY_H

#include "base/bytes.h"
#include "replog/limits.h"

enum job_setting {
    SETTING_LEASE = 1,
    SETTING_ATTEMPTS = 2,
    SETTING_TIME_LIMIT = 4,
    SETTING_BACKOFF = 8,
    SETTING_DEAD_LETTER = 16,
    SETTING_PAUSED = 32,
    SETTING_ALL = 63
};

/* Zeros are the defaults. See Consumer in proto/replog.proto. */
struct job_policy {
    uint32_t time_limit_ms;
    uint32_t backoff_ms[REPLOG_MAX_BACKOFF_STEPS];
    uint8_t n_backoff;
    uint8_t changed; /* enum job_setting: those of a SET record, or of all SETs of a consumer */
    bool is_paused;
    char dead_letter[REPLOG_MAX_NAME_BYTES + 1];
};

static inline bool job_policy_is_set(const struct job_policy *p) {
    return p->time_limit_ms || p->n_backoff || p->changed || p->is_paused || p->dead_letter[0];
}
void job_policy_encode(const struct job_policy *p, struct buffer *out);
/* Sets c->failed if the policy is malformed, or not set. */
void job_policy_decode(struct cursor *c, struct job_policy *p);

#endif
