/* Applies records to the consumers of one log, which are in an array sorted by name. */
#include "state/tables/consumer_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/error.h"

enum { DEFAULT_LEASE_MS = 30000, DEFAULT_ATTEMPTS = 5 }; /* part of the format */

struct consumer_table {
    struct consumer *items;
    size_t n, capacity;
    struct checkpoint_record checkpoint; /* the last CHECKPOINT */
    uint64_t dropped_seq;
};

struct consumer_table *consumer_table_new(void) {
    return calloc(1, sizeof(struct consumer_table));
}

struct consumer_table *consumer_table_copy(const struct consumer_table *t) {
    struct consumer_table *copy = consumer_table_new();
    if (!copy) return NULL;
    *copy = *t;
    copy->capacity = t->n;
    copy->items = t->n ? malloc(t->n * sizeof *copy->items) : NULL;
    if (t->n && !copy->items) {
        free(copy);
        return NULL;
    }
    if (t->n) memcpy(copy->items, t->items, t->n * sizeof *t->items);
    return copy;
}

void consumer_table_free(struct consumer_table *t) {
    if (!t) return;
    free(t->items);
    free(t);
}

/* ---- Holds */

static bool holds_log(const struct consumer *c) {
    return c->holds && !c->is_given_up;
}

uint64_t consumer_table_limit(const struct consumer_table *t) {
    uint64_t limit = UINT64_MAX;
    for (size_t i = 0; i < t->n; i++) {
        const struct consumer *c = &t->items[i];
        if (holds_log(c) && c->next_seq - 1 < limit) limit = c->next_seq - 1;
    }
    return limit;
}

/* Raises dropped_seq as far as the last CHECKPOINT and the holds permit. A new hold always begins
 * above dropped_seq. So dropped_seq follows from the present consumers and CHECKPOINT alone, and
 * need not be stored. */
static void drop(struct consumer_table *t) {
    uint64_t seq = t->checkpoint.safe_seq, limit = consumer_table_limit(t);
    if (t->checkpoint.drop_upto < seq) seq = t->checkpoint.drop_upto;
    if (limit < seq) seq = limit;
    if (seq > t->dropped_seq) t->dropped_seq = seq;
}

void consumer_table_checkpoint(struct consumer_table *t,
                               const struct checkpoint_record *checkpoint) {
    t->checkpoint = *checkpoint;
    drop(t);
}

uint64_t consumer_table_dropped_seq(const struct consumer_table *t) {
    return t->dropped_seq;
}

/* ---- Consumers */

/* Returns the index of the first consumer whose name is not lower. */
static size_t lower_bound(const struct consumer_table *t, const char *name) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, t->n, strcmp(t->items[i].name, name) < 0);
    return i;
}

static struct consumer *find(const struct consumer_table *t, const char *name) {
    size_t i = lower_bound(t, name);
    return i < t->n && strcmp(t->items[i].name, name) == 0 ? &t->items[i] : NULL;
}

static struct consumer *insert(struct consumer_table *t, const struct consumer *consumer) {
    if (!ARRAY_GROW(t->items, t->n, t->capacity)) return NULL;
    size_t i = lower_bound(t, consumer->name);
    memmove(&t->items[i + 1], &t->items[i], (t->n - i) * sizeof *t->items);
    t->items[i] = *consumer;
    t->n++;
    return &t->items[i];
}

bool consumer_table_load(struct consumer_table *t, const struct consumer *consumer) {
    return find(t, consumer->name) || insert(t, consumer);
}

static enum consumer_verdict create(struct consumer_table *t, const struct consumer *wanted,
                                    struct consumer *result) {
    struct consumer fresh = *wanted;
    if (fresh.next_seq == 0) fresh.next_seq = t->dropped_seq + 1;
    fresh.is_given_up = false;
    if (fresh.is_shared && !fresh.lease_ms) fresh.lease_ms = DEFAULT_LEASE_MS;
    if (fresh.is_shared && !fresh.attempts) fresh.attempts = DEFAULT_ATTEMPTS;
    *result = fresh;
    if (fresh.next_seq <= t->dropped_seq) return CONSUMER_IS_DROPPED;
    if (t->n >= REPLOG_MAX_NAMES) return CONSUMER_TOO_MANY;
    return insert(t, &fresh) ? CONSUMER_DONE : CONSUMER_NO_MEMORY;
}

static enum consumer_verdict move(const struct consumer_table *t, struct consumer *c,
                                  uint64_t next_seq, bool is_seek) {
    if (is_seek && next_seq <= t->dropped_seq) return CONSUMER_IS_DROPPED;
    if (is_seek || next_seq > c->next_seq) c->next_seq = next_seq;
    if (c->next_seq > t->dropped_seq && (is_seek || next_seq == c->next_seq))
        c->is_given_up = false;
    return CONSUMER_DONE;
}

/* Programs create their consumer at each start, and must not fail after an operator's change. */
bool consumer_is_shared_as(const struct consumer *c, const struct consumer *wanted) {
    const struct job_policy *has = &c->policy, *p = &wanted->policy;
    bool has_backoff = p->n_backoff == has->n_backoff &&
                       !memcmp(p->backoff_ms, has->backoff_ms, p->n_backoff * sizeof(uint32_t));
    int differing = 0;
    if (wanted->lease_ms && wanted->lease_ms != c->lease_ms) differing |= SETTING_LEASE;
    if (wanted->attempts && wanted->attempts != c->attempts) differing |= SETTING_ATTEMPTS;
    if (p->time_limit_ms && p->time_limit_ms != has->time_limit_ms) differing |= SETTING_TIME_LIMIT;
    if (p->n_backoff && !has_backoff) differing |= SETTING_BACKOFF;
    if (p->dead_letter[0] && strcmp(p->dead_letter, has->dead_letter) != 0)
        differing |= SETTING_DEAD_LETTER;
    return c->is_shared == wanted->is_shared && c->is_ordered >= wanted->is_ordered &&
           !(differing & ~has->changed);
}

void consumer_change_settings(struct consumer *c, const struct consumer *wanted) {
    const struct job_policy *from = &wanted->policy;
    struct job_policy *to = &c->policy;
    if (from->changed & SETTING_LEASE)
        c->lease_ms = wanted->lease_ms ? wanted->lease_ms : DEFAULT_LEASE_MS;
    if (from->changed & SETTING_ATTEMPTS)
        c->attempts = wanted->attempts ? wanted->attempts : DEFAULT_ATTEMPTS;
    if (from->changed & SETTING_TIME_LIMIT) to->time_limit_ms = from->time_limit_ms;
    if (from->changed & SETTING_BACKOFF) {
        memcpy(to->backoff_ms, from->backoff_ms, sizeof to->backoff_ms);
        to->n_backoff = from->n_backoff;
    }
    if (from->changed & SETTING_DEAD_LETTER)
        memcpy(to->dead_letter, from->dead_letter, sizeof to->dead_letter);
    if (from->changed & SETTING_PAUSED) to->is_paused = from->is_paused;
    to->changed |= from->changed;
}

enum consumer_verdict consumer_table_apply(struct consumer_table *t,
                                           const struct consumer_record *record,
                                           struct consumer *result) {
    enum consumer_verdict verdict = CONSUMER_DONE;
    struct consumer *c = find(t, record->consumer.name);
    *result = record->consumer;
    if (!c && record->change != CONSUMER_CREATE) return CONSUMER_UNKNOWN;
    if (!c) return create(t, &record->consumer, result);
    if (record->change == CONSUMER_CREATE && !consumer_is_shared_as(c, &record->consumer)) {
        *result = *c;
        return CONSUMER_DIFFERS;
    }
    if (record->change == CONSUMER_MOVE && c->is_shared && !record->consumer.is_shared)
        return CONSUMER_IS_SHARED;
    if (record->change == CONSUMER_SET && !c->is_shared) return CONSUMER_NOT_SHARED;
    if (record->change == CONSUMER_SET) consumer_change_settings(c, &record->consumer);
    if (record->change == CONSUMER_MOVE || record->change == CONSUMER_SEEK)
        verdict = move(t, c, record->consumer.next_seq, record->change == CONSUMER_SEEK);
    if (verdict != CONSUMER_DONE) return verdict;
    if (record->change == CONSUMER_SEEK) c->placed_seq = record->consumer.placed_seq;
    if (record->change == CONSUMER_SEEK) c->letters.low_seq = c->letters.high_seq = 0;
    if (record->change == CONSUMER_MOVE) c->letters = record->consumer.letters;
    if (record->change == CONSUMER_GIVE_UP) c->is_given_up = true;
    *result = *c;
    if (record->change == CONSUMER_DELETE) {
        size_t i = (size_t)(c - t->items);
        memmove(c, c + 1, (t->n - i - 1) * sizeof *c);
        t->n--;
    }
    drop(t);
    return verdict;
}

size_t consumer_table_count(const struct consumer_table *t) {
    return t->n;
}

const struct consumer *consumer_table_at(const struct consumer_table *t, size_t i) {
    return i < t->n ? &t->items[i] : NULL;
}

const struct consumer *consumer_table_find(const struct consumer_table *t, const char *name) {
    return find(t, name);
}

/* ---- In the store */

void consumer_encode_stored(const struct consumer *c, struct buffer *out) {
    buffer_u64(out, c->next_seq);
    buffer_u64(out, consumer_limits(c));
    buffer_u8(out, (uint8_t)(consumer_flags(c) | c->is_given_up * CONSUMER_GIVEN_UP));
    if (c->placed_seq) buffer_u64(out, c->placed_seq);
    if (job_policy_is_set(&c->policy)) job_policy_encode(&c->policy, out);
    if (job_letters_are_set(&c->letters)) job_letters_encode(&c->letters, out);
}

replog_status consumer_table_load_stored(struct consumer_table *t, struct slice name,
                                         struct slice value, replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    struct consumer consumer = {.next_seq = cursor_u64(&c)};
    uint64_t limits = cursor_u64(&c);
    uint8_t flags = cursor_u8(&c);
    consumer_set(&consumer, flags, limits);
    if (c.offset < c.size_bytes) consumer.placed_seq = cursor_u64(&c);
    if (flags & CONSUMER_POLICY) job_policy_decode(&c, &consumer.policy);
    if (c.offset < c.size_bytes) {
        consumer.letters = job_letters_decode(&c);
        c.failed |= !job_letters_are_set(&consumer.letters);
    }
    if (!name_is_valid(name) || c.failed || c.offset != c.size_bytes)
        return error_set(err, REPLOG_DATA_LOSS, "the store's entry of a consumer is malformed");
    memcpy(consumer.name, name.data, name.size_bytes);
    return consumer_table_load(t, &consumer) ? REPLOG_OK : error_no_memory(err, "a consumer");
}
