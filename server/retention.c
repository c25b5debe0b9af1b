#include "server/retention.h"

#include <stdio.h>

#include "base/logger.h"
#include "record/levels.h"
#include "state/tables/ages.h"
#include "wal/manifest.h"

#define MARKER "retain-beyond-both"

enum { PATH_BYTES = OPTIONS_PATH_BYTES + 32 };

static replog_status find_file(const struct server *s, const char *name, bool *exists,
                               replog_error *err) {
    const struct disk *disk = s->io.disk;
    char path[PATH_BYTES];
    struct disk_file *file = NULL;
    (void)snprintf(path, sizeof path, "%s/%s", s->options.dir, name);
    replog_status status = disk->open(disk->ctx, path, DISK_READ, &file, err);
    *exists = status == REPLOG_OK;
    if (*exists) disk->close(file);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Returns true if the directory may have a log of version 0.2 or older. */
static bool may_have_old_log(const struct server *s) {
    char path[PATH_BYTES];
    struct manifest manifest;
    replog_error ignored;
    (void)snprintf(path, sizeof path, "%s/wal", s->options.dir);
    replog_status status = manifest_load(s->io.disk, path, &manifest, &ignored);
    if (status != REPLOG_OK) return status != REPLOG_NOT_FOUND;
    return manifest.identity.bootstrap == WAL_BOOTSTRAPPED && manifest.level < LEVEL_NAMES;
}

replog_status retention_load(struct server *s, replog_error *err) {
    bool has_ages, renamed;
    replog_status status = find_file(s, MARKER, &s->has_old_retention, err);
    if (status != REPLOG_OK || s->has_old_retention) return status;
    /* Since 0.3, every start writes this file (replica/saved/age_file.h). */
    status = find_file(s, AGES_FILE, &has_ages, err);
    if (status != REPLOG_OK || has_ages || !may_have_old_log(s)) return status;
    s->has_old_retention = true;
    return disk_replace(s->io.disk, s->options.dir, MARKER, &(struct buffer){0}, &renamed, err);
}

bool retention_needs_both(const struct server *s) {
    enum retain_beyond rule = s->options.retain_beyond;
    return rule == RETAIN_BY_DIRECTORY ? s->has_old_retention : rule == RETAIN_BEYOND_BOTH;
}

void retention_publish(struct server *s) {
    atomic_store(&s->retain_bytes, s->options.retain_bytes);
    atomic_store(&s->retain_ms, s->options.retain_ms);
    atomic_store(&s->retains_until_both, retention_needs_both(s));
}

void retention_warn(struct server *s) {
    const struct options *o = &s->options;
    if (!s->has_old_retention || o->retain_beyond != RETAIN_BY_DIRECTORY || !o->retain_bytes ||
        !o->retain_ms)
        return;
    log_event(&s->log, LOG_WARN, "retention_rule_kept",
              log_text("rule", "only records beyond both retain_bytes and retain_ms are dropped, "
                               "as in the version that created this directory"),
              log_text("action", "set retain_beyond on all members: 'both' keeps this rule, and "
                                 "'either' drops records beyond one limit"));
}
