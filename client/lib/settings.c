/* Creates, changes and reads the settings of shared consumers. */
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/lib/admin.h"
#include "client/lib/jobs/jobs.h"
#include "replog/jobs.h"
#include "wire/consumer.h"

/* ---- The object */

struct replog_settings {
    uint32_t lease_ms, attempts;
    struct job_policy policy; /* `changed` has the setters that were called */
    uint64_t n_dead_letters;
};

replog_status replog_settings_new(replog_settings **settings, replog_error *err) {
    *settings = calloc(1, sizeof **settings);
    return *settings ? REPLOG_OK : error_no_memory(err, "the settings of a consumer");
}

void replog_settings_free(replog_settings *s) {
    free(s);
}

static replog_status set_number(replog_settings *s, enum job_setting setting, uint32_t *field,
                                uint64_t n, replog_error *err) {
    replog_status status = consumer_check_number(setting, n, err);
    if (status) return status;
    *field = (uint32_t)n;
    s->policy.changed |= (uint8_t)setting;
    return REPLOG_OK;
}

replog_status replog_settings_set_lease(replog_settings *s, uint64_t lease_ms, replog_error *err) {
    return set_number(s, SETTING_LEASE, &s->lease_ms, lease_ms, err);
}

replog_status replog_settings_set_attempts(replog_settings *s, uint64_t attempts,
                                           replog_error *err) {
    return set_number(s, SETTING_ATTEMPTS, &s->attempts, attempts, err);
}

replog_status replog_settings_set_time_limit(replog_settings *s, uint64_t time_limit_ms,
                                             replog_error *err) {
    return set_number(s, SETTING_TIME_LIMIT, &s->policy.time_limit_ms, time_limit_ms, err);
}

replog_status replog_settings_set_backoff(replog_settings *s, const uint64_t *delays_ms, size_t n,
                                          replog_error *err) {
    if (!delays_ms) n = 0;
    if (n > REPLOG_MAX_BACKOFF_STEPS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, BACKOFF_TOO_LONG, n,
                         REPLOG_MAX_BACKOFF_STEPS);
    for (size_t i = 0; i < n; i++)
        if (consumer_check_number(SETTING_BACKOFF, delays_ms[i], err))
            return REPLOG_INVALID_ARGUMENT;
    for (size_t i = 0; i < n; i++) s->policy.backoff_ms[i] = (uint32_t)delays_ms[i];
    s->policy.n_backoff = (uint8_t)n;
    s->policy.changed |= SETTING_BACKOFF;
    return REPLOG_OK;
}

replog_status replog_settings_set_dead_letter(replog_settings *s, const char *log,
                                              replog_error *err) {
    if (!log) log = "";
    if (log[0] && !name_is_valid(slice_of_text(log)))
        return error_set(err, REPLOG_INVALID_ARGUMENT, DEAD_LETTER_INVALID);
    memmove(s->policy.dead_letter, log, strlen(log) + 1); /* it may come from the getter */
    s->policy.changed |= SETTING_DEAD_LETTER;
    return REPLOG_OK;
}

uint64_t replog_settings_time_limit(const replog_settings *s) {
    return s->policy.time_limit_ms;
}

bool replog_settings_backoff(const replog_settings *s, size_t index, uint64_t *delay_ms) {
    if (index >= s->policy.n_backoff) return false;
    *delay_ms = s->policy.backoff_ms[index];
    return true;
}

const char *replog_settings_dead_letter(const replog_settings *s) {
    return s->policy.dead_letter;
}

uint64_t replog_settings_dead_letter_count(const replog_settings *s) {
    return s->n_dead_letters;
}

bool replog_settings_paused(const replog_settings *s) {
    return s->policy.is_paused;
}

/* ---- Calls */

replog_status replog_create_consumer(replog_client *log, const replog_consumer *wanted,
                                     uint32_t timeout_ms, replog_consumer *result,
                                     replog_error *err) {
    const replog_settings *s = wanted->settings;
    struct whole_consumer c = {.info = *wanted};
    if (s) c.info.sharing.shared = true;
    if (s) c.policy = s->policy;
    if (s && (s->policy.changed & SETTING_LEASE)) c.info.sharing.lease_ms = s->lease_ms;
    if (s && (s->policy.changed & SETTING_ATTEMPTS)) c.info.sharing.attempts = s->attempts;
    replog_status status = client_create_consumer(log, &c, timeout_ms, err);
    if (!status && result) *result = c.info;
    return status;
}

replog_status replog_set_consumer(replog_client *log, const char *name, const replog_settings *s,
                                  uint32_t timeout_ms, replog_error *err) {
    struct whole_consumer c = {0};
    replog_status status = client_check_consumer_name(name, err);
    if (status) return status;
    (void)snprintf(c.info.name, sizeof c.info.name, "%s", name);
    if (s) {
        c.info.sharing = (replog_sharing){.lease_ms = s->lease_ms, .attempts = s->attempts};
        c.policy = s->policy;
    }
    return client_set_consumer(log, &c, timeout_ms, err);
}

replog_status replog_pause_consumer(replog_client *log, const char *name, bool paused,
                                    uint32_t timeout_ms, replog_error *err) {
    const replog_settings s = {.policy = {.changed = SETTING_PAUSED, .is_paused = paused}};
    return replog_set_consumer(log, name, &s, timeout_ms, err);
}

replog_status replog_get_consumer(replog_client *log, const char *name, uint32_t timeout_ms,
                                  replog_consumer *result, replog_settings *s, replog_error *err) {
    struct whole_consumer *all;
    size_t n, i = 0;
    replog_status status = client_check_consumer_name(name, err);
    if (!status) status = client_list_consumers(log, timeout_ms, &all, &n, err);
    if (status) return status;
    while (i < n && strcmp(all[i].info.name, name) != 0) i++;
    if (i < n && result) *result = all[i].info;
    if (i < n && s)
        *s = (replog_settings){.policy = all[i].policy,
                               .n_dead_letters = all[i].listed.n_dead_letters};
    free(all);
    if (i < n) return REPLOG_OK;
    return error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_CONSUMER, "there is no consumer %s",
                        name);
}
