#include "record/job_policy.h"

#include "record/control_record.h"

void job_policy_encode(const struct job_policy *p, struct buffer *out) {
    size_t name_bytes = strlen(p->dead_letter);
    buffer_u8(out, p->changed);
    buffer_u8(out, p->is_paused);
    buffer_u32(out, p->time_limit_ms);
    buffer_u8(out, p->n_backoff);
    for (unsigned i = 0; i < p->n_backoff; i++) buffer_u32(out, p->backoff_ms[i]);
    buffer_u8(out, (uint8_t)name_bytes);
    buffer_append(out, p->dead_letter, name_bytes);
}

void job_policy_decode(struct cursor *c, struct job_policy *p) {
    *p = (struct job_policy){.changed = cursor_u8(c)};
    uint8_t paused = cursor_u8(c);
    p->is_paused = paused;
    p->time_limit_ms = cursor_u32(c);
    uint8_t n_backoff = cursor_u8(c);
    c->failed |= p->changed > SETTING_ALL || paused > 1 || n_backoff > REPLOG_MAX_BACKOFF_STEPS;
    while (!c->failed && p->n_backoff < n_backoff) p->backoff_ms[p->n_backoff++] = cursor_u32(c);
    struct slice name = {.size_bytes = cursor_u8(c)};
    name.data = cursor_bytes(c, name.size_bytes);
    if (c->failed) return;
    bool is_valid = name.size_bytes == 0 || name_is_valid(name);
    if (is_valid) memcpy(p->dead_letter, name.data, name.size_bytes);
    c->failed = !is_valid || !job_policy_is_set(p);
}
