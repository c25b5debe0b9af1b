#include "replica/fetch/seed_shelf.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/thread.h"

/* A scan keeps the files of the store that compactions have replaced, so it cannot stay for
 * long. */
enum { PLACES = 8, KEEP_MS = 60000 };

struct place {
    struct seed seed;      /* must be the first field; id 0: the place is free */
    struct rpc_call *call; /* that has the seed; NULL: none */
    uint64_t until_ms;
};

struct seed_shelf {
    struct store *store;
    struct mutex lock;
    struct place places[PLACES];
};

struct seed_shelf *seed_shelf_new(struct store *store) {
    struct seed_shelf *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->store = store;
    mutex_init(&s->lock);
    return s;
}

static void clear(const struct seed_shelf *s, struct place *p) {
    if (p->seed.scan) s->store->ops->scan_close(p->seed.scan);
    continuity_clear(&p->seed.continuity);
    prefixes_free(&p->seed.omitted);
    memset(p, 0, sizeof *p);
}

/* For a new seed, returns a free place, or else that of the oldest seed which is not lent. */
static struct place *find(struct seed_shelf *s, uint64_t id) {
    struct place *best = NULL;
    for (struct place *p = s->places; p < s->places + PLACES; p++) {
        if (id && p->seed.id == id) return p;
        if (!id && !p->call && (!best || p->until_ms < best->until_ms)) best = p;
    }
    return best;
}

replog_status seed_shelf_take(struct seed_shelf *s, uint64_t id, bool creates,
                              struct rpc_call *call, struct seed **seed) {
    mutex_lock(&s->lock);
    struct place *p = find(s, id);
    bool is_new = !id || (!p && creates);
    if (is_new) p = find(s, 0);
    struct rpc_call *earlier = p && p->call ? rpc_call_ref(p->call) : NULL;
    if (p && is_new) {
        clear(s, p);
        p->seed.id = id ? id : random_u64() | 1;
    }
    if (p && !earlier) {
        p->call = rpc_call_ref(call);
        *seed = &p->seed;
    }
    mutex_unlock(&s->lock);
    if (!p) return is_new ? REPLOG_UNAVAILABLE : REPLOG_NOT_FOUND;
    if (!earlier) return REPLOG_OK;
    rpc_cancel(earlier); /* this side has not noticed the end of its connection */
    rpc_call_unref(earlier);
    return REPLOG_UNAVAILABLE;
}

void seed_shelf_put(struct seed_shelf *s, struct seed *seed, bool keeps) {
    struct place *p = (struct place *)(void *)seed;
    mutex_lock(&s->lock);
    struct rpc_call *call = p->call;
    p->call = NULL;
    p->until_ms = clock_mono_ms() + KEEP_MS;
    if (!keeps) clear(s, p);
    mutex_unlock(&s->lock);
    rpc_call_unref(call);
}

void seed_shelf_sweep(struct seed_shelf *s, bool all) {
    uint64_t now_ms = clock_mono_ms();
    mutex_lock(&s->lock);
    for (struct place *p = s->places; p < s->places + PLACES; p++)
        if (p->seed.id && !p->call && (all || now_ms >= p->until_ms)) clear(s, p);
    mutex_unlock(&s->lock);
}

void seed_shelf_free(struct seed_shelf *s) {
    if (!s) return;
    mutex_destroy(&s->lock);
    free(s);
}
