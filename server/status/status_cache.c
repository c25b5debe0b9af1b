#include "server/status/status_cache.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/thread.h"
#include "server/status/health.h"
#include "server/status/status.h"

enum {
    PAUSE_MS = 250,   /* between two rounds */
    MAX_AGE_MS = 2000 /* since the start of its round; an older document is never served */
};

struct waiter {
    struct MHD_Connection *connection;
    struct MHD_Daemon *daemon;
};

struct status_cache {
    struct mutex lock;
    struct buffer document; /* empty: none */
    uint64_t document_ms;   /* start of the round that has produced it */
    bool is_gathering;
    uint64_t started_ms, next_ms; /* start of the last round, and earliest start of the next */
    struct waiter waiting[STATUS_CACHE_MAX_WAITING];
    unsigned n_waiting;
    struct MHD_Daemon *stopping; /* its connections must not be suspended */
};

struct status_cache *status_cache_new(void) {
    struct status_cache *c = calloc(1, sizeof *c);
    if (c) mutex_init(&c->lock);
    return c;
}

/* Resumes the connections of a daemon; NULL: of all daemons. */
static void resume_locked(struct status_cache *c, const struct MHD_Daemon *daemon) {
    unsigned kept = 0;
    for (unsigned i = 0; i < c->n_waiting; i++) {
        if (!daemon || c->waiting[i].daemon == daemon)
            MHD_resume_connection(c->waiting[i].connection);
        else
            c->waiting[kept++] = c->waiting[i];
    }
    c->n_waiting = kept;
}

static bool suspend_locked(struct status_cache *c, struct MHD_Connection *connection) {
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_DAEMON);
    if (!info || info->daemon == c->stopping || c->n_waiting == STATUS_CACHE_MAX_WAITING)
        return false;
    c->waiting[c->n_waiting++] = (struct waiter){connection, info->daemon};
    MHD_suspend_connection(connection);
    return true;
}

/* Takes ownership of the document. */
static void end_round(struct status_cache *c, struct buffer document) {
    mutex_lock(&c->lock);
    buffer_free(&c->document);
    c->document = document;
    c->document_ms = c->started_ms;
    c->next_ms = clock_mono_ms() + PAUSE_MS;
    c->is_gathering = false;
    resume_locked(c, NULL);
    mutex_unlock(&c->lock);
}

static void gathered(struct server *s, void *user, const struct status_reply *reply,
                     const struct survey *survey) {
    struct buffer document = {0};
    struct status_reply shown = *reply;
    if (s->options.http_log_names) {
        health_name_group(&shown.cluster.health, &survey->group);
        health_name_partition(&shown.cluster.health, &survey->topic_faults);
    } else {
        for (struct upkeep *u = shown.upkeeps; u < shown.upkeeps + shown.cluster.n_members; u++)
            for (uint32_t i = 0; i < u->n_ranges; i++) upkeep_hide_name(&u->ranges[i]);
    }
    status_json(&document, s, &shown, survey);
    end_round(user, document);
}

static void gather_if_due(struct server *s, struct status_cache *c) {
    mutex_lock(&c->lock);
    uint64_t now_ms = clock_mono_ms();
    bool is_due = !c->is_gathering && now_ms >= c->next_ms;
    if (is_due) {
        c->is_gathering = true;
        c->started_ms = now_ms;
    }
    mutex_unlock(&c->lock);
    if (is_due && !status_gather(s, STATUS_EVENTS, gathered, c)) end_round(c, (struct buffer){0});
}

enum status_cache_outcome status_cache_get(struct server *s, struct MHD_Connection *connection,
                                           bool may_wait, struct buffer *body) {
    struct status_cache *c = s->status_cache;
    enum status_cache_outcome outcome = STATUS_CACHE_BUSY;
    if (may_wait) gather_if_due(s, c);
    mutex_lock(&c->lock);
    bool has_document = c->document.size_bytes && !c->document.failed;
    if (may_wait && c->is_gathering && suspend_locked(c, connection)) {
        outcome = STATUS_CACHE_SUSPENDED;
    } else if (has_document && clock_mono_ms() - c->document_ms <= MAX_AGE_MS) {
        buffer_append(body, c->document.data, c->document.size_bytes);
        outcome = STATUS_CACHE_FOUND;
    }
    mutex_unlock(&c->lock);
    return outcome;
}

void status_cache_stop_daemon(struct status_cache *c, struct MHD_Daemon *daemon) {
    mutex_lock(&c->lock);
    c->stopping = daemon;
    resume_locked(c, daemon);
    mutex_unlock(&c->lock);
    MHD_stop_daemon(daemon);
    mutex_lock(&c->lock);
    c->stopping = NULL;
    mutex_unlock(&c->lock);
}
