#include "kafka/groups/assignor.h"

const char *assignor_name(enum assignor assignor) {
    return assignor == ASSIGNOR_RANGE ? "range" : "uniform";
}

enum assignor assignor_find(struct slice name) {
    for (enum assignor a = ASSIGNOR_UNIFORM; a <= ASSIGNOR_RANGE; a++)
        if (slice_compare(name, slice_of_text(assignor_name(a))) == 0) return a;
    return ASSIGNOR_NONE;
}

static void assign_ranges(struct group_topic *t) {
    for (size_t i = 0, at = 0; at < t->n_live; i++) {
        size_t end = at + t->n_live / t->n_subscribers + (i < t->n_live % t->n_subscribers);
        while (at < end) t->partitions[at++].proposed = t->subscribers[i];
    }
}

/* ---- Uniform */

/* Each pass moves partitions to the subscriber that has fewest. The passes differ in who gives:
 * nobody, members above the mean rounded up, above the mean rounded down, and then anybody. Only
 * unequal subscriptions need the last kind. */
enum { PASS_FREE, PASS_CEILING, PASS_FLOOR, PASS_ANY, MOST_PASSES = 32 };
enum { MOST_COMPARISONS = 50000000 }; /* after this number, no further PASS_ANY begins */

struct balance {
    uint32_t loads[GROUP_MAX_MEMBERS + 1];
    uint64_t n_comparisons;
};

static uint16_t find_lightest(struct balance *b, const struct group_topic *t) {
    uint16_t best = t->subscribers[0];
    for (size_t i = 1; i < t->n_subscribers; i++)
        if (b->loads[t->subscribers[i]] < b->loads[best]) best = t->subscribers[i];
    b->n_comparisons += t->n_subscribers;
    return best;
}

/* Returns the number of partitions that a subscriber keeps in a pass. */
static uint64_t kept_load(const struct balance *b, const struct group_topic *t, unsigned pass) {
    if (pass == PASS_FREE || pass >= PASS_ANY) return pass == PASS_FREE ? UINT64_MAX : 0;
    uint64_t sum = pass == PASS_CEILING ? t->n_subscribers - 1 : 0;
    for (size_t i = 0; i < t->n_subscribers; i++) sum += b->loads[t->subscribers[i]];
    return sum / t->n_subscribers;
}

/* Returns true if it has moved a partition. */
static bool even_out(struct balance *b, struct group_topic *t, unsigned pass) {
    if (t->n_subscribers == 0) return false;
    uint64_t kept = kept_load(b, t, pass);
    uint16_t to = find_lightest(b, t);
    bool has_moved = false;
    for (size_t i = 0; i < t->n_live; i++) {
        struct group_partition *p = &t->partitions[pass == PASS_FREE ? i : t->n_live - 1 - i];
        if (p->proposed && b->loads[p->proposed] <= max_u64(kept, b->loads[to] + 1)) continue;
        b->loads[p->proposed]--;
        b->loads[to]++;
        p->proposed = to;
        to = find_lightest(b, t);
        has_moved = true;
    }
    return has_moved;
}

uint64_t assignor_run(enum assignor assignor, struct group_topic *const *topics, size_t n) {
    if (assignor == ASSIGNOR_RANGE) {
        for (size_t i = 0; i < n; i++) assign_ranges(topics[i]);
        return 0;
    }
    struct balance b = {0};
    for (size_t i = 0; i < n; i++)
        for (size_t k = 0; k < topics[i]->n_live; k++) b.loads[topics[i]->partitions[k].proposed]++;
    for (unsigned pass = PASS_FREE; pass < MOST_PASSES; pass++) {
        bool has_moved = false;
        for (size_t i = 0; i < n; i++) has_moved |= even_out(&b, topics[i], pass);
        if (pass >= PASS_ANY && (!has_moved || b.n_comparisons > MOST_COMPARISONS)) break;
    }
    return b.n_comparisons;
}
