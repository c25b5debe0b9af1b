#include "server/objects/s3_credentials.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "server/objects/s3_sources.h"

enum { AHEAD_MS = 15 * 60 * 1000, REST_MS = 1000, RETRY_MS = 60000 };

void s3_credentials_init(struct s3_credentials *c) {
    *c = (struct s3_credentials){0};
    mutex_init(&c->lock);
    cond_init(&c->fetched);
}

void s3_credentials_destroy(struct s3_credentials *c) {
    cond_destroy(&c->fetched);
    mutex_destroy(&c->lock);
}

/* Only the files can change, not the variables. */
static uint64_t hash_source(const struct s3_settings *s) {
    uint64_t hashes[S3_MAX_PROFILES][S3_N_FIELDS];
    for (unsigned i = 0; i < S3_MAX_PROFILES; i++) {
        char *const *v = s->profiles[i].values;
        for (unsigned k = 0; k < S3_N_FIELDS; k++)
            hashes[i][k] = v[k] ? hash64(v[k], strlen(v[k])) : 0;
    }
    return hash64(hashes, sizeof hashes);
}

static uint64_t wall_ms(void) {
    return clock_wall_us() / 1000;
}

/* Returns the remaining life of the keys. */
static uint64_t life_ms_locked(const struct s3_credentials *c) {
    uint64_t now_ms = wall_ms(), expiry_ms = c->keys.expiry_ms ? c->keys.expiry_ms : UINT64_MAX / 2;
    return c->keys.id[0] && expiry_ms > now_ms ? expiry_ms - now_ms : 0;
}

/* Releases the lock while it waits for the source. */
static void renew_locked(struct s3_credentials *c, const struct s3_settings *settings,
                         const atomic_bool *is_stopping) {
    struct s3_keys keys;
    replog_error result = {0};
    c->is_fetching = true;
    mutex_unlock(&c->lock);
    replog_status status = s3_sources_fetch(settings, is_stopping, &keys, &result);
    mutex_lock(&c->lock);
    if (status == REPLOG_OK) c->keys = keys;
    uint64_t life_ms = life_ms_locked(c);
    c->renew_ms = wall_ms() + (status ? min_u64(life_ms / 4, RETRY_MS)
                                      : life_ms - min_u64(life_ms / 2, AHEAD_MS));
    c->rest_ms = clock_mono_ms() + REST_MS;
    c->result = result;
    c->is_fetching = false;
    cond_broadcast(&c->fetched);
}

replog_status s3_credentials_get(struct s3_credentials *c, const struct s3_settings *settings,
                                 const atomic_bool *is_stopping, struct s3_keys *keys,
                                 replog_error *err) {
    if (settings->source == S3_FROM_KEYS && settings->n_roles == 0) {
        *keys = settings->keys;
        return REPLOG_OK;
    }
    uint64_t hash = hash_source(settings);
    mutex_lock(&c->lock);
    while (c->is_fetching && (c->source_hash != hash || !life_ms_locked(c)))
        cond_wait(&c->fetched, &c->lock);
    if (c->source_hash != hash) {
        c->source_hash = hash;
        c->keys.id[0] = '\0';
        c->renew_ms = c->rest_ms = 0;
    }
    if (!c->is_fetching && (wall_ms() >= c->renew_ms || !life_ms_locked(c)) &&
        clock_mono_ms() >= c->rest_ms)
        renew_locked(c, settings, is_stopping);
    /* If new keys seem to have expired, this clock may be wrong. The service decides. */
    replog_status status =
        c->result.status && !life_ms_locked(c) ? error_copy(err, &c->result) : REPLOG_OK;
    *keys = c->keys;
    mutex_unlock(&c->lock);
    return status;
}

void s3_credentials_doubt(struct s3_credentials *c) {
    mutex_lock(&c->lock);
    c->renew_ms = 0;
    mutex_unlock(&c->lock);
}
