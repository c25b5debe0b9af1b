/* The seqs of the two logs differ. So each seq of the source becomes an offset when it is fetched,
 * and a seq of the target when it is committed. The default log's records count from 0 instead. */
#include "client/cli/copy/copy_consumers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "client/cli/copy/copy_jobs.h"
#include "client/lib/admin.h"
#include "record/bookmark.h"
#include "record/job_letters.h"
#include "record/job_policy.h"
#include "replog/jobs.h"

enum { JUMP = 4096 }; /* records; a new read is faster than passing more of them */

struct consumer_plan {
    replog_consumer consumer;  /* its next_seq is a place, like those of the jobs */
    replog_settings *settings; /* NULL: it is not shared */
    struct jobs_plan jobs;
};

/* ---- Converting places, in ascending order */

struct cursor_in_log {
    replog_client *client;
    replog_reader *reader;
    uint64_t seq, offset; /* of the present record; after the last one, of the end */
    bool is_at_end;
};

static replog_status step(struct copy *c, struct cursor_in_log *at) {
    replog_entry e;
    uint64_t offset;
    replog_status status = replog_reader_next(at->reader, 0, &e, &c->err);
    at->is_at_end = status != REPLOG_OK;
    at->seq = status ? replog_reader_position(at->reader).next_seq : e.seq;
    at->offset = !status && replog_reader_offset(at->reader, &offset) ? offset : at->offset + 1;
    return copy_explain_end(c, at->client, status);
}

static replog_status jump(struct copy *c, struct cursor_in_log *at, replog_read_options from) {
    from.omits_kept = true;
    replog_reader_close(at->reader);
    *at = (struct cursor_in_log){at->client, .offset = UINT64_MAX};
    replog_status status = replog_reader_open(at->client, &from, &at->reader, &c->err);
    return status ? copy_explain(c, at->client, status) : step(c, at);
}

/* Replaces a seq of the source by the offset of the first record from there on. */
static replog_status to_offset(struct copy *c, struct cursor_in_log *at, uint64_t end_offset,
                               uint64_t *place) {
    replog_status status = REPLOG_OK;
    if (!at->reader || (c->from_log && !at->is_at_end && *place > at->seq + JUMP))
        status = jump(
            c, at, (replog_read_options){.from_seq = c->from_log ? *place : c->original.first_seq});
    while (!status && !at->is_at_end && at->seq < *place) status = step(c, at);
    *place = at->is_at_end && c->from_log ? end_offset : at->offset;
    return status;
}

/* Replaces an offset of the source by a seq of the target. */
static replog_status to_seq(struct copy *c, struct cursor_in_log *at, uint64_t *place) {
    uint64_t start = start_of(&c->original),
             offset = position_in_copy(c, max_u64(*place, start) - start);
    replog_status status = REPLOG_OK;
    if (!at->reader || (!at->is_at_end && offset > at->offset + JUMP))
        status = jump(c, at, (replog_read_options){.has_from_offset = true, .from_offset = offset});
    while (!status && !at->is_at_end && at->offset < offset) status = step(c, at);
    *place = at->seq;
    return status;
}

/* Returns the places of a plan in ascending order, from index 0 on, and then NULL. */
static uint64_t *place_at(struct consumer_plan *p, size_t i) {
    struct jobs_plan *jobs = &p->jobs;
    if (i-- == 0) return &p->consumer.next_seq;
    if (!p->settings || i > jobs->n) return NULL;
    if (i < jobs->n && !jobs->items[i].is_skipped) return &jobs->items[i].place;
    return i > 0 && jobs->items[i - 1].is_skipped ? &jobs->items[i - 1].place
                                                  : &jobs->waiting_place;
}

/* ---- Fetching */

static replog_status refuse(struct copy *c, const char *consumer, const char *reason) {
    return error_set(&c->err, REPLOG_FAILED_PRECONDITION, "consumer %s %s, or add --no-consumers",
                     consumer, reason);
}

static replog_status find_offsets(struct copy *c, struct consumer_plan *p) {
    struct cursor_in_log at = {.client = c->source};
    struct listed_log now = {0};
    replog_status status =
        c->from_log ? client_find_log(c->source, c->from_log, 0, &now, &c->err) : REPLOG_OK;
    if (status) return copy_explain(c, c->source, status);
    uint64_t *place;
    for (size_t i = 0; !status && (place = place_at(p, i)); i++)
        status = to_offset(c, &at, now.info.appended_records - now.unstable_records, place);
    replog_reader_close(at.reader);
    return status;
}

static bool has_header(const replog_extras *extras, const char *name, const char *value) {
    replog_header h;
    for (size_t at = 0; replog_extras_next_header(extras, &at, &h);)
        if (!slice_compare((struct slice){(const uint8_t *)h.name, h.name_bytes},
                           slice_of_text(name)) &&
            !slice_compare((struct slice){h.value, h.value_bytes}, slice_of_text(value)))
            return true;
    return false;
}

/* Returns NOT_FOUND if the log `dead` has no letter of the consumer that a retry would run. */
static replog_status find_letter(struct copy *c, replog_client *dead, const char *consumer,
                                 uint64_t from_seq) {
    replog_consumer mark = {0};
    replog_reader *reader = NULL;
    replog_entry e;
    replog_status status = replog_get_consumer(dead, bookmark_name(c->from_log, consumer).text, 0,
                                               &mark, NULL, &c->err);
    if (status && status != REPLOG_NOT_FOUND) return status;
    const replog_read_options from = {.from_seq = max_u64(from_seq, mark.next_seq),
                                      .omits_kept = true};
    status = replog_reader_open(dead, &from, &reader, &c->err);
    while (!status && !(status = replog_reader_next(reader, 0, &e, &c->err)))
        if (has_header(replog_reader_extras(reader), LETTER_PREFIX "log", c->from_log) &&
            has_header(replog_reader_extras(reader), LETTER_PREFIX "consumer", consumer))
            break;
    replog_reader_close(reader);
    return status;
}

/* A copied letter names a seq of the source, and so cannot return as a job. */
static replog_status check_letters(struct copy *c, const struct consumer_plan *p, const char *log) {
    struct listed_log letters;
    replog_client *dead = NULL;
    if (client_find_log(c->source, log, 0, &letters, &c->err) ||
        replog_client_log(c->source, log, &dead, &c->err))
        return copy_explain(c, c->source, c->err.status);
    /* A log that the caller may not read can have any of the letters. */
    replog_status status =
        replog_settings_dead_letter_count(p->settings) ? REPLOG_OK : REPLOG_NOT_FOUND;
    if (letters.info.id)
        status = find_letter(c, dead, p->consumer.name,
                             max_u64(letters.info.first_seq, p->jobs.retried_seq));
    replog_client_close(dead);
    if (status) return copy_explain_end(c, c->source, status);
    return error_set(&c->err, REPLOG_FAILED_PRECONDITION,
                     "the dead letters of consumer %s cannot be retried in a copy: first run "
                     "'replog consumer retry --dead-letters' in the source, or accept that with "
                     "--inexact",
                     p->consumer.name);
}

static replog_status fetch_shared(struct copy *c, struct consumer_plan *p) {
    const char *name = p->consumer.name;
    struct listed_log letters;
    if (replog_settings_new(&p->settings, &c->err) ||
        replog_get_consumer(c->source, name, 0, NULL, p->settings, &c->err))
        return copy_explain(c, c->source, c->err.status);
    const char *log = replog_settings_dead_letter(p->settings);
    if (*log && client_find_log(c->target, log, 0, &letters, &c->err))
        return copy_explain(c, c->target, c->err.status);
    if (*log && !letters.info.id)
        return error_set(
            &c->err, REPLOG_FAILED_PRECONDITION,
            "consumer %s needs the dead-letter log %s: copy or create that first, or add --no-consumers",
            name, log);
    if (copy_jobs_fetch(c, &p->consumer, &p->jobs)) return c->err.status;
    if (*log && !c->is_inexact && check_letters(c, p, log)) return c->err.status;
    /* A dead letter that has returned is a job before the position. */
    if (p->jobs.n) p->consumer.next_seq = min_u64(p->consumer.next_seq, p->jobs.items[0].place);
    if (!p->jobs.n || p->jobs.items[0].place >= c->original.first_seq) return REPLOG_OK;
    return refuse(
        c, name,
        "has retried dead letters whose records were dropped: finish these jobs in the source");
}

static bool is_same_kind(const replog_consumer *a, const replog_consumer *b) {
    return a->hold == b->hold && a->hold_limit_bytes == b->hold_limit_bytes &&
           a->sharing.shared == b->sharing.shared && a->sharing.ordered == b->sharing.ordered;
}

static replog_status fetch(struct copy *c, struct consumer_plan *p, const replog_log_info *target) {
    const char *name = p->consumer.name;
    replog_consumer found;
    if (p->consumer.lost)
        return refuse(c, name,
                      "has lost records in the source: move it there with 'replog consumer seek'");
    replog_status status = target->consumers
                               ? replog_get_consumer(c->target, name, 0, &found, NULL, &c->err)
                               : REPLOG_NOT_FOUND;
    if (copy_explain_end(c, c->target, status)) return status;
    if (!status && !is_same_kind(&found, &p->consumer))
        return refuse(
            c, name,
            "has another hold, hold limit, sharing or order in the target: delete it there");
    if (p->consumer.sharing.shared && fetch_shared(c, p)) return c->err.status;
    p->consumer.next_seq = max_u64(p->consumer.next_seq, c->original.first_seq);
    return find_offsets(c, p);
}

replog_status copy_consumers_fetch(struct copy *c, const replog_log_info *target) {
    replog_consumer *all = NULL;
    size_t n = 0;
    if (c->omits_consumers || (c->from_log && !c->original.consumers)) return REPLOG_OK;
    replog_status status =
        copy_explain(c, c->source, replog_list_consumers(c->source, 0, &all, &n, &c->err));
    if (!status && !(c->consumers = calloc(n + 1, sizeof *c->consumers)))
        status = error_no_memory(&c->err, "the consumers");
    for (size_t i = 0; !status && c->consumers && i < n; i++) {
        bool is_holder = all[i].hold && !all[i].sharing.shared && strcmp(all[i].name, HOLDER) == 0;
        if (is_holder || bookmark_has_name(all[i].name)) continue;
        struct consumer_plan *p = &c->consumers[c->n_consumers++];
        p->consumer = all[i];
        status = fetch(c, p, target);
    }
    free(all);
    return status;
}

/* ---- Committing */

static replog_status find_seqs(struct copy *c, struct consumer_plan *p) {
    struct cursor_in_log at = {.client = c->target};
    replog_status status = REPLOG_OK;
    uint64_t *place;
    if (c->has_moved_records || c->reordered.end) { /* an offset may name another job now */
        if (p->jobs.waiting_place > p->consumer.next_seq || p->jobs.n)
            status = copy_permit_difference(
                c,
                "has its records in another order, so that finished jobs would run again: copy to a new log");
        unsigned changed = p->jobs.changed_settings;
        copy_jobs_free(&p->jobs);
        p->jobs.changed_settings = changed;
        p->jobs.waiting_place = p->consumer.next_seq;
    }
    for (size_t i = 0; !status && (place = place_at(p, i)); i++) status = to_seq(c, &at, place);
    replog_reader_close(at.reader);
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the first place is never NULL
    if (!p->settings) p->jobs.waiting_place = p->consumer.next_seq;
    return status;
}

static size_t get_backoff(const replog_settings *s, uint64_t delays_ms[REPLOG_MAX_BACKOFF_STEPS]) {
    size_t n = 0;
    while (n < REPLOG_MAX_BACKOFF_STEPS && replog_settings_backoff(s, n, &delays_ms[n])) n++;
    return n;
}

/* Returns the settings (enum job_setting) in which a consumer differs from the plan. */
static unsigned find_differences(const struct consumer_plan *p, const replog_sharing *sharing,
                                 const replog_settings *s) {
    const replog_settings *from = p->settings;
    uint64_t wanted_ms[REPLOG_MAX_BACKOFF_STEPS] = {0}, found_ms[REPLOG_MAX_BACKOFF_STEPS] = {0};
    unsigned set = 0;
    if (sharing->lease_ms != p->consumer.sharing.lease_ms) set |= SETTING_LEASE;
    if (sharing->attempts != p->consumer.sharing.attempts) set |= SETTING_ATTEMPTS;
    if (replog_settings_time_limit(s) != replog_settings_time_limit(from))
        set |= SETTING_TIME_LIMIT;
    if (get_backoff(s, found_ms) != get_backoff(from, wanted_ms) ||
        memcmp(found_ms, wanted_ms, sizeof found_ms) != 0)
        set |= SETTING_BACKOFF;
    if (strcmp(replog_settings_dead_letter(s), replog_settings_dead_letter(from)) != 0)
        set |= SETTING_DEAD_LETTER;
    if (replog_settings_paused(s) != replog_settings_paused(from)) set |= SETTING_PAUSED;
    return set;
}

/* Gives these settings the values of the source. Overwrites `s`. */
static replog_status change(struct copy *c, const struct consumer_plan *p, unsigned set,
                            replog_settings *s, replog_error *err) {
    const replog_settings *from = p->settings;
    const replog_sharing *sharing = &p->consumer.sharing;
    const char *name = p->consumer.name;
    uint64_t delays_ms[REPLOG_MAX_BACKOFF_STEPS];
    size_t n = get_backoff(from, delays_ms);
    bool fails =
        ((set & SETTING_PAUSED) &&
         replog_pause_consumer(c->target, name, replog_settings_paused(from), 0, err)) ||
        ((set & SETTING_LEASE) && replog_settings_set_lease(s, sharing->lease_ms, err)) ||
        ((set & SETTING_ATTEMPTS) && replog_settings_set_attempts(s, sharing->attempts, err)) ||
        ((set & SETTING_TIME_LIMIT) &&
         replog_settings_set_time_limit(s, replog_settings_time_limit(from), err)) ||
        ((set & SETTING_BACKOFF) && replog_settings_set_backoff(s, delays_ms, n, err)) ||
        ((set & SETTING_DEAD_LETTER) &&
         replog_settings_set_dead_letter(s, replog_settings_dead_letter(from), err)) ||
        ((set & ~(unsigned)SETTING_PAUSED) && replog_set_consumer(c->target, name, s, 0, err));
    return fails ? err->status : REPLOG_OK;
}

/* CreateConsumer does not compare a setting that was ever changed. So this changes those that
 * differ, and those that were changed in the source, and no others. */
static replog_status set_consumer(struct copy *c, const struct consumer_plan *p,
                                  replog_error *err) {
    replog_settings *s = NULL;
    replog_consumer found;
    replog_status status = replog_settings_new(&s, err);
    if (!status) status = replog_get_consumer(c->target, p->consumer.name, 0, &found, s, err);
    if (!status)
        status =
            change(c, p, p->jobs.changed_settings | find_differences(p, &found.sharing, s), s, err);
    replog_settings_free(s);
    return status;
}

static replog_status create(struct copy *c, const struct consumer_plan *p, replog_consumer *found) {
    struct whole_consumer whole = {.info = p->consumer};
    if (p->settings) {
        struct job_policy *policy = &whole.policy;
        uint64_t delays_ms[REPLOG_MAX_BACKOFF_STEPS];
        policy->n_backoff = (uint8_t)get_backoff(p->settings, delays_ms);
        for (size_t i = 0; i < policy->n_backoff; i++)
            policy->backoff_ms[i] = (uint32_t)delays_ms[i];
        policy->time_limit_ms = (uint32_t)replog_settings_time_limit(p->settings);
        (void)snprintf(policy->dead_letter, sizeof policy->dead_letter, "%s",
                       replog_settings_dead_letter(p->settings));
    }
    replog_status status = client_create_consumer(c->target, &whole, 0, &c->err);
    *found = whole.info;
    return status;
}

/* Moving a consumer back would repeat what the target's programs have done. */
static replog_status check_lead(struct copy *c, const struct consumer_plan *p,
                                const replog_consumer *found) {
    bool is_ahead;
    if (copy_jobs_find_lead(c, found, &p->jobs, &is_ahead)) return c->err.status;
    if (!is_ahead) return REPLOG_OK;
    return error_set(&c->err, REPLOG_FAILED_PRECONDITION,
                     "it is further on in the target than in the source: delete it in the target "
                     "and copy again, or keep it so with --inexact");
}

static replog_status commit_jobs(struct copy *c, const struct consumer_plan *p) {
    replog_error later;
    if (!copy_jobs_commit(c, p->consumer.name, &p->jobs))
        return copy_explain(c, c->target, set_consumer(c, p, &c->err));
    if (!set_consumer(c, p, &later)) return c->err.status;
    return error_set(&c->err, c->err.status,
                     "%.280s. It may lack its settings and its pause until a copy succeeds",
                     c->err.text);
}

static replog_status commit(struct copy *c, struct consumer_plan *p) {
    const replog_consumer *wanted = &p->consumer;
    replog_consumer found;
    if (find_seqs(c, p)) return c->err.status;
    replog_status status = replog_get_consumer(c->target, wanted->name, 0, &found, NULL, &c->err);
    if (!status && !c->is_inexact && check_lead(c, p, &found)) return c->err.status;
    if (status == REPLOG_NOT_FOUND) status = create(c, p, &found);
    if (!status && !p->settings && found.next_seq < wanted->next_seq)
        status = replog_commit_position(c->target, wanted->name, wanted->next_seq, false, 0, NULL,
                                        &c->err);
    if (status || !p->settings) return copy_explain(c, c->target, status);
    if (p->jobs.n || found.next_seq < p->jobs.waiting_place) return commit_jobs(c, p);
    return copy_explain(c, c->target, set_consumer(c, p, &c->err));
}

replog_status copy_consumers_commit(struct copy *c) {
    for (size_t i = 0; i < c->n_consumers; i++)
        if (commit(c, &c->consumers[i]))
            return error_set(
                &c->err, c->err.status,
                "consumer %.60s: %.360s. The records are copied: --no-consumers omits the rest",
                c->consumers[i].consumer.name, c->err.text);
    return REPLOG_OK;
}

void copy_consumers_free(struct copy *c) {
    for (size_t i = 0; i < c->n_consumers; i++) {
        replog_settings_free(c->consumers[i].settings);
        copy_jobs_free(&c->consumers[i].jobs);
    }
    free(c->consumers);
    c->consumers = NULL;
}
