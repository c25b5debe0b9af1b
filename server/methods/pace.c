#include "server/methods/pace.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/thread.h"

enum {
    BURST_NS = 50 * 1000 * 1000,     /* appends wait while the store needs longer for the debt */
    MAX_DEBT_NS = 500 * 1000 * 1000, /* limits the wait after one large append */
    AVERAGE_NS = 1000 * 1000 * 1000, /* the speed is the average of about this much work */
    FREE_LAG_MS = 100,               /* a smaller lag does not slow appends down */
    LAG_STEP_MS = 50,                /* this much more halves their rate */
    MAX_OWN_FACTOR = 256,            /* a leader with a backlog must remain usable */
    MAX_FOLLOWER_FACTOR = 4,         /* a broken follower must not stop the writers */
    MAX_CREDIT = 256 << 10,          /* the unused share that a stream can save, as a cost */
    SMALL_BYTES = 8 << 10
};

struct pace {
    struct mutex lock; /* guards all fields */
    struct pace_sample last;
    double busy_ns, cost; /* decaying sums of the store's work */
    double floor_ns;
    double debt, burst; /* as costs */
    uint64_t now_tag;   /* the virtual time: the cost that each waiting stream has had */
    uint64_t n_ever;    /* number of appends that were ever parked */
    uint64_t parked_bytes;
    struct pace_entry **heap; /* the next one to leave comes first */
    size_t n, capacity;
};

struct pace *pace_new(uint64_t floor_ns) {
    struct pace *p = calloc(1, sizeof *p);
    if (!p) return NULL;
    mutex_init(&p->lock);
    p->floor_ns = floor_ns ? (double)floor_ns : 1;
    p->burst = BURST_NS / p->floor_ns;
    p->now_tag = MAX_CREDIT + 1;
    return p;
}

void pace_free(struct pace *p) {
    if (!p) return;
    mutex_destroy(&p->lock);
    free(p->heap);
    free(p);
}

/* ---- The speed */

/* Returns the time that the store needs for a unit of cost. */
static double measure_locked(struct pace *p, const struct pace_sample *sample) {
    double busy_ns = (double)(sample->busy_ns - p->last.busy_ns);
    double cost = (double)(sample->cost - p->last.cost);
    /* Decays with work, and by a little with each sample, so that a light load is followed, too. */
    double keep = cost > 0 ? 0.995 * AVERAGE_NS / (AVERAGE_NS + busy_ns) : 1;
    p->busy_ns = p->busy_ns * keep + busy_ns;
    p->cost = p->cost * keep + cost;
    double price_ns = p->cost > 0 ? p->busy_ns / p->cost : 0;
    return price_ns > p->floor_ns ? price_ns : p->floor_ns;
}

/* Returns the factor by which a lag slows appends down. */
static double slowdown(uint64_t lag_ms, double most) {
    double steps = lag_ms > FREE_LAG_MS ? (double)(lag_ms - FREE_LAG_MS) / LAG_STEP_MS : 0;
    double factor = 1 + steps * steps;
    return factor < most ? factor : most;
}

void pace_tick(struct pace *p, const struct pace_sample *sample) {
    double own = slowdown(sample->lags.own_ms, MAX_OWN_FACTOR);
    double follower = slowdown(sample->lags.follower_ms, MAX_FOLLOWER_FACTOR);
    mutex_lock(&p->lock);
    double price_ns = measure_locked(p, sample),
           passed_ns = (double)(sample->now_ns - p->last.now_ns);
    if (p->debt > MAX_DEBT_NS / price_ns) p->debt = MAX_DEBT_NS / price_ns;
    p->debt -= passed_ns / (price_ns * (own > follower ? own : follower));
    if (p->debt < 0 || !sample->lags.leads) p->debt = 0;
    p->burst = BURST_NS / price_ns;
    p->last = *sample;
    mutex_unlock(&p->lock);
}

/* ---- The queue */

static bool precedes(const struct pace_entry *a, const struct pace_entry *b) {
    return a->tag != b->tag ? a->tag < b->tag : a->number < b->number;
}

static void push_locked(struct pace *p, struct pace_entry *entry) {
    size_t at = p->n++;
    for (; at > 0 && precedes(entry, p->heap[(at - 1) / 2]); at = (at - 1) / 2)
        p->heap[at] = p->heap[(at - 1) / 2];
    p->heap[at] = entry;
}

static struct pace_entry *pop_locked(struct pace *p) {
    struct pace_entry *first = p->heap[0], *last = p->heap[--p->n];
    size_t at = 0;
    for (size_t child = 1; child < p->n; at = child, child = 2 * at + 1) {
        if (child + 1 < p->n && precedes(p->heap[child + 1], p->heap[child])) child++;
        if (precedes(last, p->heap[child])) break;
        p->heap[at] = p->heap[child];
    }
    p->heap[at] = last;
    return first;
}

/* Returns the number of the streams that divide the share of the caller. */
static uint64_t weight_locked(const struct pace_flow *flow) {
    return flow && flow->n_parked ? *flow->n_parked + 1 : 1;
}

static void uncount_locked(struct pace *p, const struct pace_entry *entry) {
    p->parked_bytes -= entry->size_bytes;
    if (entry->n_parked) --*entry->n_parked;
}

/* Returns the virtual time at which an append would have had its share. */
static uint64_t tag_locked(const struct pace *p, const struct pace_flow *flow, uint64_t cost) {
    const uint64_t weight = weight_locked(flow);
    if (!flow || flow->tag == 0) return p->now_tag + weight * cost;
    return max_u64(flow->tag, p->now_tag - min_u64(p->now_tag, weight * MAX_CREDIT)) +
           weight * cost;
}

bool pace_admit(struct pace *p, struct pace_flow *flow, uint64_t cost) {
    mutex_lock(&p->lock);
    uint64_t tag = tag_locked(p, flow, cost);
    /* A stream below its share passes the queue. Otherwise it would get one append in each tick,
     * however small its appends are. */
    bool has_credit = tag <= p->now_tag && p->debt < 2 * p->burst;
    bool is_admitted = has_credit || (p->n == 0 && p->debt < p->burst);
    if (is_admitted) p->debt += (double)cost;
    if (is_admitted && flow) flow->tag = has_credit ? tag : p->now_tag;
    mutex_unlock(&p->lock);
    return is_admitted;
}

bool pace_park(struct pace *p, struct pace_flow *flow, struct pace_entry *entry,
               uint64_t limit_bytes) {
    if (entry->size_bytes <= SMALL_BYTES) limit_bytes += limit_bytes / 2;
    mutex_lock(&p->lock);
    bool fits = (p->n == 0 || p->parked_bytes + entry->size_bytes <= limit_bytes) &&
                ARRAY_GROW(p->heap, p->n, p->capacity);
    if (fits) {
        entry->tag = tag_locked(p, flow, entry->cost);
        entry->number = p->n_ever++;
        entry->weighted_cost = weight_locked(flow) * entry->cost;
        entry->n_parked = flow ? flow->n_parked : NULL;
        if (entry->n_parked) ++*entry->n_parked;
        if (flow) flow->tag = entry->tag;
        p->parked_bytes += entry->size_bytes;
        push_locked(p, entry);
    }
    mutex_unlock(&p->lock);
    return fits;
}

/* Advances the virtual time by one stream's share of an append that has left. If it jumped to the
 * tag, a small append would wait for all the large ones with the same tag. */
static void advance_locked(struct pace *p, const struct pace_entry *entry) {
    uint64_t tag = p->now_tag + entry->weighted_cost / (p->n + 1);
    if (tag < entry->tag - entry->weighted_cost) tag = entry->tag - entry->weighted_cost;
    if (tag > entry->tag) tag = entry->tag;
    if (tag > p->now_tag) p->now_tag = tag;
}

struct pace_entry *pace_take(struct pace *p) {
    mutex_lock(&p->lock);
    bool has_room = p->debt < p->burst || !p->last.lags.leads;
    struct pace_entry *entry = p->n > 0 && has_room ? pop_locked(p) : NULL;
    if (entry) {
        p->debt += (double)entry->cost;
        uncount_locked(p, entry);
        advance_locked(p, entry);
    }
    mutex_unlock(&p->lock);
    return entry;
}

struct pace_entry *pace_remove(struct pace *p, bool (*is_over)(const struct pace_entry *entry)) {
    struct pace_entry *removed = NULL;
    mutex_lock(&p->lock);
    size_t n = p->n;
    p->n = 0;
    for (size_t i = 0; i < n; i++) {
        struct pace_entry *entry = p->heap[i];
        if (is_over && !is_over(entry)) {
            push_locked(p, entry);
            continue;
        }
        uncount_locked(p, entry);
        entry->next = removed;
        removed = entry;
    }
    mutex_unlock(&p->lock);
    return removed;
}

uint64_t pace_parked_bytes(struct pace *p) {
    mutex_lock(&p->lock);
    uint64_t bytes = p->parked_bytes;
    mutex_unlock(&p->lock);
    return bytes;
}
