/* Keeps the jobs in one array by seq. Each 64 jobs have a summary of their sets and timers, so that
 * searches can skip them. When the array is full, it is built again without the removed jobs. */
#include "core/jobs/job_table.h"

#include "base/array.h"
#include "base/check.h"

enum { BLOCK_JOBS = 64, SMALL_JOBS = 4096 /* a table up to this capacity only shrinks if empty */ };

struct job_block {
    uint64_t members[JOB_SETS]; /* one bit for each job */
    uint64_t due_ms;            /* no timer of its jobs ends before this time */
};

static size_t index_of(const struct job_table *t, const struct job *job) {
    return (size_t)(job - t->jobs);
}

void job_table_free(struct job_table *t) {
    free(t->jobs);
    free(t->blocks); // NOLINT(clang-analyzer-unix.Malloc): each rebuild frees another array
    free(t->keys);
    *t = (struct job_table){.due_ms = UINT64_MAX};
}

/* ---- Sets and timers */

void job_table_place(struct job_table *t, struct job *job, unsigned sets) {
    size_t i = index_of(t, job);
    for (unsigned changed = job->sets ^ sets; changed; changed &= changed - 1) {
        int set = __builtin_ctz(changed);
        t->blocks[i / BLOCK_JOBS].members[set] ^= UINT64_C(1) << i % BLOCK_JOBS;
        if (!(sets >> set & 1))
            t->counts[set]--;
        else if (t->counts[set]++ == 0 || i < t->first_indexes[set])
            t->first_indexes[set] = i;
    }
    job->sets = (uint16_t)sets;
}

static struct job *member_from(const struct job_table *t, unsigned set, size_t i) {
    for (; t->counts[set] && i < t->n_used; i += BLOCK_JOBS - i % BLOCK_JOBS) {
        uint64_t members = t->blocks[i / BLOCK_JOBS].members[set] >> i % BLOCK_JOBS;
        if (members) return &t->jobs[i + (size_t)__builtin_ctzll(members)];
    }
    return NULL;
}

struct job *job_table_first(struct job_table *t, unsigned set) {
    struct job *job = member_from(t, set, t->first_indexes[set]);
    if (job) t->first_indexes[set] = index_of(t, job);
    return job;
}

struct job *job_table_after(const struct job_table *t, unsigned set, uint64_t seq) {
    size_t i = ARRAY_COUNT_BELOW(t->jobs, t->n_used, seq + 1);
    return member_from(t, set, max_u64(i, t->first_indexes[set]));
}

struct job *job_table_find(const struct job_table *t, uint64_t seq) {
    size_t i = ARRAY_COUNT_BELOW(t->jobs, t->n_used, seq);
    struct job *job = i < t->n_used ? &t->jobs[i] : NULL;
    return job && job->state.seq == seq && job->state.stage != JOB_ENDED ? job : NULL;
}

void job_table_set_timer(struct job_table *t, struct job *job, uint64_t due_ms) {
    struct job_block *block = &t->blocks[index_of(t, job) / BLOCK_JOBS];
    job->due_ms = due_ms;
    if (!due_ms) return;
    block->due_ms = min_u64(block->due_ms, due_ms);
    t->due_ms = min_u64(t->due_ms, due_ms);
}

struct job *job_table_next_due(struct job_table *t, uint64_t now_ms, size_t *at) {
    if (*at == 0 && now_ms < t->due_ms) return NULL;
    if (*at == 0) t->due_ms = UINT64_MAX;
    while (*at < t->n_used) {
        struct job_block *block = &t->blocks[*at / BLOCK_JOBS];
        if (*at % BLOCK_JOBS == 0 && now_ms < block->due_ms) {
            t->due_ms = min_u64(t->due_ms, block->due_ms);
            *at += BLOCK_JOBS;
            continue;
        }
        if (*at % BLOCK_JOBS == 0) block->due_ms = UINT64_MAX;
        struct job *job = &t->jobs[(*at)++];
        if (job->due_ms && job->due_ms <= now_ms) return job;
        job_table_set_timer(t, job, job->due_ms);
    }
    return NULL;
}

/* ---- Keys */

/* Returns the slot of a key. A key without jobs keeps a removed job in its slot. */
static uint32_t *slot_of(struct job_table *t, uint64_t key_hash) {
    size_t n_slots = 2 * t->capacity, at = (key_hash >> 1) % n_slots; /* its lowest bit is set */
    if (!t->keys) t->keys = calloc(n_slots, sizeof *t->keys);
    CHECK_MEMORY(t->keys);
    while (t->keys[at] && t->jobs[t->keys[at] - 1].state.key_hash != key_hash)
        at = (at + 1) % n_slots;
    return &t->keys[at];
}

void job_table_open(struct job_table *t, struct job *job) {
    if (!job->state.key_hash) return;
    uint32_t *slot = slot_of(t, job->state.key_hash), last = *slot;
    *slot = (uint32_t)index_of(t, job) + 1;
    if (!last || t->jobs[last - 1].state.stage == JOB_ENDED) return;
    job->earlier = last;
    t->jobs[last - 1].later = *slot;
}

/* ---- Adding and removing */

static void rebuild(struct job_table *t, size_t n_more) {
    struct job_table old = *t;
    size_t n = old.n_used - old.n_removed + n_more, n_blocks = (n + n / 2) / BLOCK_JOBS + 1;
    *t = (struct job_table){.jobs = malloc(n_blocks * BLOCK_JOBS * sizeof *t->jobs),
                            .capacity = n_blocks * BLOCK_JOBS,
                            .blocks = calloc(n_blocks, sizeof *t->blocks),
                            .due_ms = UINT64_MAX};
    CHECK_MEMORY(t->jobs && t->blocks);
    for (size_t i = 0; i < old.n_used; i++) {
        if (old.jobs[i].state.stage == JOB_ENDED) continue;
        struct job *job = &t->jobs[t->n_used++];
        *job = old.jobs[i];
        job->earlier = job->later = job->sets = 0;
        job_table_place(t, job, old.jobs[i].sets);
        job_table_set_timer(t, job, job->due_ms);
        if (job->state.stage != JOB_NEW) job_table_open(t, job);
    }
    job_table_free(&old);
}

struct job *job_table_add(struct job_table *t, const struct job_state *state) {
    if (t->n_used == t->capacity) rebuild(t, 1);
    t->jobs[t->n_used] = (struct job){.state = *state};
    return &t->jobs[t->n_used++];
}

void job_table_insert(struct job_table *t, const struct job_state *states, size_t n) {
    job_table_fit(t, n);
    size_t n_old = t->n_used;
    t->n_used += n;
    for (struct job *to = t->jobs + t->n_used; n > 0;) {
        bool is_old = n_old > 0 && t->jobs[n_old - 1].state.seq > states[n - 1].seq;
        *--to = is_old ? t->jobs[--n_old] : (struct job){.state = states[--n]};
    }
    rebuild(t, 0);
}

struct job *job_table_remove(struct job_table *t, struct job *job) {
    struct job *later = job_table_later(t, job);
    if (job->earlier) t->jobs[job->earlier - 1].later = job->later;
    if (later)
        later->earlier = job->earlier;
    else if (job->earlier)
        *slot_of(t, job->state.key_hash) = job->earlier;
    job_table_place(t, job, 0);
    if (job->state.stage == JOB_NEW)
        t->n_used--; /* its seq will be added again */
    else
        t->n_removed++;
    job->state.stage = JOB_ENDED;
    job->due_ms = 0;
    return later;
}

void job_table_fit(struct job_table *t, size_t n_more) {
    size_t n = t->n_used - t->n_removed + n_more;
    bool is_sparse = t->capacity > (n ? SMALL_JOBS : BLOCK_JOBS) && n < t->capacity / 4;
    if (is_sparse || t->n_used + n_more > t->capacity) rebuild(t, n_more);
}

void job_table_shrink(struct job_table *t) {
    if (t->capacity > BLOCK_JOBS && t->n_used - t->n_removed < t->capacity / 4) rebuild(t, 0);
}
