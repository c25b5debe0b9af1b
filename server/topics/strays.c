#include "server/topics/strays.h"

#include <stdlib.h>

#include "base/hash.h"

enum { N_SLOTS = 4 * REPLOG_MAX_LOGS, MAX_PROBES = 32 };

struct stray_bound {
    uint64_t log_id, n_partitions, offset;
};

/* Returns the slot of the log, or one that it may take. Deleted logs leave theirs in that way. */
static struct stray_bound *find_locked(const struct server *s, uint64_t log_id) {
    size_t first = hash64(&log_id, sizeof log_id) % N_SLOTS;
    for (size_t i = 0; i < MAX_PROBES; i++) {
        struct stray_bound *b = &s->strays[(first + i) % N_SLOTS];
        if (b->log_id == log_id || !b->log_id) return b;
    }
    return &s->strays[first];
}

static uint64_t offset_of(const struct stray_bound *b, uint64_t log_id, uint64_t n_partitions) {
    return b->log_id == log_id && b->n_partitions == n_partitions ? b->offset : 0;
}

uint64_t strays_first_offset(struct server *s, uint64_t log_id, uint64_t n_partitions) {
    mutex_lock(&s->strays_lock);
    uint64_t offset = s->strays ? offset_of(find_locked(s, log_id), log_id, n_partitions) : 0;
    mutex_unlock(&s->strays_lock);
    return offset;
}

void strays_raise(struct server *s, uint64_t log_id, uint64_t n_partitions, uint64_t offset) {
    mutex_lock(&s->strays_lock);
    if (!s->strays) s->strays = calloc(N_SLOTS, sizeof *s->strays);
    struct stray_bound *b = s->strays ? find_locked(s, log_id) : NULL;
    if (b && offset > offset_of(b, log_id, n_partitions))
        *b = (struct stray_bound){log_id, n_partitions, offset};
    mutex_unlock(&s->strays_lock);
}
