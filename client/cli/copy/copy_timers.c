/* A list of timers is no snapshot. So the source's list precedes as_of_seq, and its records correct
 * it: those up to as_of_seq replace TTLs, and later ones show which timers have fired since. */
#include "client/cli/copy/copy_timers.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/cli/copy/copy_append.h"
#include "client/lib/calls/batch.h"
#include "client/lib/timers.h"
#include "record/block_parts.h"

enum { SETTLE_US = 1000000, POLL_MS = 50 };

/* A key that a timer concerns. Times and hashes of pairs are 0 if there is none. */
struct timed_key {
    uint64_t hash;
    uint64_t seq, due_us; /* of its last PUT in the source, if that has a TTL */
    uint64_t later_us;    /* of the source's first record for later with this key */
    uint64_t found_due_us;
    uint64_t pair_hash, found_pair_hash;
};

/* A timer with records for later. */
struct later {
    uint64_t hash, due_us, seq; /* the hash is that of its batch */
    uint64_t id;                /* equal in both logs */
    uint32_t pass;              /* that has last taken it */
    bool is_copied;             /* it waits in both logs, or has fired in the target */
    bool is_waiting;            /* in the last list of the source */
};

struct id_count {
    uint64_t id, n;
};

static struct timed_key *find_key(const struct copy *c, const void *key, size_t key_bytes) {
    if (!c->timers.keys.n) return NULL;
    return copy_table_find(&c->timers.keys, sizeof(struct timed_key), hash64(key, key_bytes));
}

static struct timed_key *add_key(struct copy *c, const void *key, size_t key_bytes) {
    return copy_table_add(&c->timers.keys, sizeof(struct timed_key), hash64(key, key_bytes));
}

static bool add_later(struct laters *all, const struct later *l) {
    if (all->n == COPY_MAX_ITEMS || !ARRAY_GROW(all->items, all->n, all->capacity)) return false;
    all->items[all->n++] = *l;
    return true;
}

/* Returns true if the target has a timer like `l` that no earlier call has taken. */
static bool take_found(struct copy *c, const struct later *l) {
    struct id_count *count = copy_table_find(&c->timers.found_ids, sizeof *count, l->id);
    if (!count || !count->n) return false;
    count->n--;
    return true;
}

/* ---- Records in the form of the store */

/* A timer of a list. */
struct listed {
    const struct listed_timer *timer;
    struct part part;
    struct later later;
};

/* Returns the first time from due_us on that an append can give. */
static uint64_t due_ms_of(uint64_t due_us) {
    return (due_us + 999) / 1000;
}

/* Sets the part and the fields of l->later that identify records for later. */
static replog_status identify(struct copy *c, struct listed *l) {
    const struct listed_timer *t = l->timer;
    struct digest batch = {0};
    uint64_t content = 0; /* includes the TTLs */
    replog_record r;
    replog_entry e;
    if (!listed_timer_part(t, &l->part))
        return error_set(&c->err, REPLOG_INTERNAL, "the timer of seq %" PRIu64 " is malformed",
                         t->seq);
    for (struct block_walk at = {0};
         batch.count < t->n_records && part_next_record(&l->part, &at, &r);) {
        if (client_unpack_record(&r, &e, c->extras, &c->err)) return c->err.status;
        e.ends_batch = batch.count + 1 == t->n_records;
        digest_record(&batch, &e, c->extras);
        content = hash64((uint64_t[]){content, batch.hash, replog_extras_ttl(c->extras)}, 24);
    }
    const uint64_t parts[] = {due_ms_of(t->due_us), t->n_records,
                              hash64(t->key.data, t->key.size_bytes)};
    l->later =
        (struct later){batch.hash, t->due_us, t->seq, .id = hash64(parts, sizeof parts) ^ content};
    return REPLOG_OK;
}

/* ---- Lists */

typedef replog_status (*listed_fn)(struct copy *c, const struct listed *l);

/* Opens a list at its first timer. */
static replog_status open_list(struct copy *c, replog_client *client, replog_timers **list) {
    if (replog_timers_open(client, list, &c->err)) return c->err.status;
    client_timers_ask_content(*list);
    replog_status status = replog_timers_next(*list, 0, &(replog_timer){0}, &c->err);
    uint64_t time_us = client_timers_time_us(*list);
    if (time_us && client == c->target) c->timers.skew_us = time_us - clock_wall_us();
    return status;
}

static replog_status each_timer(struct copy *c, replog_client *client, listed_fn fn) {
    replog_timers *list = NULL;
    replog_status status = REPLOG_OK, end = open_list(c, client, &list);
    for (uint64_t n = 0; !status && !end; n++) {
        struct listed l = {.timer = client_timers_last(list)};
        if (l.timer->kind == REPLOG_TIMER_RECORDS) status = identify(c, &l);
        if (!status) status = fn(c, &l);
        copy_show(c, "reading timers", n, 0);
        if (!status) end = replog_timers_next(list, 0, &(replog_timer){0}, &c->err);
    }
    replog_timers_close(list);
    return status ? status : copy_explain_end(c, client, end);
}

static uint64_t hash_record(const void *key, size_t key_bytes, const void *value,
                            size_t value_bytes) {
    return hash64((uint64_t[]){hash64(key, key_bytes), hash64(value, value_bytes)}, 16);
}

/* Notes the first record that a timer of the target appends. */
static bool note_fired(struct copy *c, const struct listed *l) {
    replog_record r = {.key = l->timer->key.data, .key_bytes = (uint32_t)l->timer->key.size_bytes};
    if (l->timer->kind == REPLOG_TIMER_RECORDS)
        (void)part_next_record(&l->part, &(struct block_walk){0}, &r);
    return copy_table_add(&c->timers.fired, sizeof(uint64_t),
                          hash_record(r.key, r.key_bytes, r.value, r.value_bytes));
}

bool copy_timers_may_append(const struct copy *c, const replog_entry *e) {
    return c->timers.had_timers &&
           copy_table_find(&c->timers.fired, sizeof(uint64_t),
                           hash_record(e->key, e->key_bytes, e->value, e->value_bytes));
}

static replog_status note_found(struct copy *c, const struct listed *l) {
    const struct listed_timer *t = l->timer;
    if (t->kind == REPLOG_TIMER_OUTDATED) return REPLOG_OK;
    copy_expect_timer(c, t->due_us);
    if (!note_fired(c, l)) return copy_too_many_timers(c);
    if (t->kind == REPLOG_TIMER_EXPIRY) {
        struct timed_key *key = add_key(c, t->key.data, t->key.size_bytes);
        if (key) key->found_due_us = t->due_us;
        return key ? REPLOG_OK : copy_too_many_timers(c);
    }
    struct id_count *count = copy_table_add(&c->timers.found_ids, sizeof *count, l->later.id);
    if (!count || !add_later(&c->timers.found, &l->later)) return copy_too_many_timers(c);
    count->n++;
    return REPLOG_OK;
}

static replog_status list_target(struct copy *c) {
    struct timed_key *keys = c->timers.keys.items;
    for (size_t i = 0; i < c->timers.keys.n; i++) keys[i].found_due_us = 0;
    copy_table_clear(&c->timers.found_ids);
    c->timers.found.n = 0;
    return each_timer(c, c->target, note_found);
}

static replog_status note_original(struct copy *c, const struct listed *l) {
    const struct listed_timer *t = l->timer;
    struct timed_key *key;
    replog_record r;
    if (t->kind == REPLOG_TIMER_EXPIRY) {
        if (!(key = add_key(c, t->key.data, t->key.size_bytes))) return copy_too_many_timers(c);
        key->seq = t->seq;
        key->due_us = t->due_us;
    }
    if (t->kind != REPLOG_TIMER_RECORDS) return REPLOG_OK;
    for (struct block_walk at = {0}; part_next_record(&l->part, &at, &r);) {
        if (!r.key_bytes || c->original.settings.no_kv) continue;
        if (!(key = add_key(c, r.key, r.key_bytes))) return copy_too_many_timers(c);
        if (!key->later_us) key->later_us = t->due_us;
    }
    struct later later = l->later;
    later.is_copied = take_found(c, &later);
    c->timers.has_common |= later.is_copied;
    return add_later(&c->timers.original, &later) ? REPLOG_OK : copy_too_many_timers(c);
}

static int compare_laters(const void *left, const void *right) {
    const struct later *a = left, *b = right;
    if (a->hash != b->hash) return a->hash < b->hash ? -1 : 1;
    if (a->due_us != b->due_us) return a->due_us < b->due_us ? -1 : 1;
    return (a->seq > b->seq) - (a->seq < b->seq);
}

/* Leaves only those of the target's timers in `found` that take_found has not taken. */
static void keep_untaken(struct copy *c) {
    struct laters *found = &c->timers.found;
    size_t n = 0;
    for (size_t i = 0; i < found->n; i++)
        if (take_found(c, &found->items[i])) found->items[n++] = found->items[i];
    found->n = n;
}

replog_status copy_timers_begin(struct copy *c) {
    struct copy_timers *t = &c->timers;
    t->followed_seq = c->original.last_seq;
    if (list_target(c)) return c->err.status;
    t->had_timers = t->first_due_us != 0;
    if (c->from_log && each_timer(c, c->source, note_original)) return c->err.status;
    t->n_sorted = t->original.n;
    if (t->n_sorted) qsort(t->original.items, t->n_sorted, sizeof(struct later), compare_laters);
    keep_untaken(c);
    return REPLOG_OK;
}

static replog_status permit_renewal(struct copy *c) {
    return copy_permit_difference(
        c,
        "has keys that only expire if their compacted records are appended again: wait until they have expired in the source");
}

replog_status copy_timers_check_target(struct copy *c) {
    const struct copy_timers *t = &c->timers;
    const struct timed_key *keys = t->keys.items;
    for (size_t i = 0; c->imports && i < t->keys.n; i++) {
        bool is_kept = keys[i].seq && keys[i].seq < c->original.first_seq;
        if (is_kept && !keys[i].found_due_us && permit_renewal(c)) return c->err.status;
    }
    bool may_be_copy =
        t->has_common || c->found.appended_bytes || c->session.last_seq > c->found.id;
    for (size_t i = 0; i < t->found.n; i++) {
        const struct later *l = &t->found.items[i];
        if ((may_be_copy && l->due_us % 1000 == 0) || l->due_us <= copy_now_us(c)) continue;
        return error_set(
            &c->err, REPLOG_FAILED_PRECONDITION,
            "log %s has records for later that the source lacks, at seq %" PRIu64
            ". Nothing was copied. Remove them with 'replog timer cancel', or copy to another name",
            c->name, l->seq);
    }
    return REPLOG_OK;
}

/* ---- Keys */

static uint64_t expiry_of(const replog_entry *e, const replog_extras *extras) {
    uint64_t ttl_ms = replog_extras_ttl(extras);
    return ttl_ms ? e->time_us + ttl_ms * 1000 : 0;
}

replog_status copy_timers_follow(struct copy *c, uint64_t to_seq) {
    const replog_read_options range = {
        .from_seq = max_u64(c->timers.followed_seq + 1, c->original.first_seq),
        .to_seq = to_seq,
        .omits_kept = true};
    if (!c->from_log || c->original.settings.no_kv || (to_seq && range.from_seq > to_seq))
        return REPLOG_OK;
    replog_reader *reader = NULL;
    replog_entry e;
    replog_status status = REPLOG_OK, end = replog_reader_open(c->source, &range, &reader, &c->err);
    while (!status && !end && !(end = replog_reader_next(reader, 0, &e, &c->err))) {
        uint64_t due_us = expiry_of(&e, replog_reader_extras(reader));
        struct timed_key *key =
            due_us ? add_key(c, e.key, e.key_bytes) : find_key(c, e.key, e.key_bytes);
        c->timers.followed_seq = e.seq;
        if (due_us && !key) status = copy_too_many_timers(c);
        if (!key) continue;
        key->seq = due_us ? e.seq : 0;
        key->due_us = due_us;
    }
    replog_reader_close(reader);
    return status ? status : copy_explain_end(c, c->source, end);
}

uint64_t copy_timers_key_expiry(const struct copy *c, const replog_pair *p) {
    const struct timed_key *key = find_key(c, p->key, p->key_bytes);
    return key && key->seq == p->seq ? key->due_us : 0;
}

uint64_t copy_timers_expiry(const struct copy *c, const replog_entry *e,
                            const replog_extras *extras) {
    uint64_t due_us = expiry_of(e, extras);
    if (!due_us || e->seq > c->timers.followed_seq) return due_us;
    const struct timed_key *key = find_key(c, e->key, e->key_bytes);
    return key && key->seq == e->seq ? due_us : 0;
}

bool copy_timers_have_key(const struct copy *c, uint64_t key_hash) {
    return copy_table_find(&c->timers.keys, sizeof(struct timed_key), key_hash);
}

bool copy_timers_note_pair(struct copy *c, const replog_client *client, const replog_pair *p) {
    struct timed_key *key = find_key(c, p->key, p->key_bytes);
    if (key)
        *(client == c->source ? &key->pair_hash : &key->found_pair_hash) =
            hash64(p->value, p->value_bytes) | 1;
    return key;
}

/* Returns true if no timer can have changed the key in either log. */
static bool is_steady(const struct copy *c, const struct timed_key *key) {
    return !copy_is_due(c, key->later_us) && !copy_is_due(c, key->due_us) &&
           (key->pair_hash || !key->due_us);
}

bool copy_timers_match_pairs(const struct copy *c) {
    const struct timed_key *keys = c->timers.keys.items;
    for (size_t i = 0; i < c->timers.keys.n; i++)
        if (keys[i].pair_hash != keys[i].found_pair_hash && is_steady(c, &keys[i])) return false;
    return true;
}

bool copy_timers_is_renewed(const struct copy *c, const struct kept_record *kept) {
    replog_record r;
    (void)block_read_record(kept->bytes.data, &r);
    const struct timed_key *key = find_key(c, r.key, r.key_bytes);
    return key && key->seq == kept->seq && key->found_due_us;
}

replog_status copy_timers_renew(struct copy *c, const struct kept_record *kept) {
    replog_record r;
    replog_entry e;
    (void)block_read_record(kept->bytes.data, &r);
    const struct timed_key *key = find_key(c, r.key, r.key_bytes);
    if (!key || !key->seq || key->seq != kept->seq || key->found_due_us || !key->found_pair_hash)
        return REPLOG_OK;
    if (permit_renewal(c) || client_unpack_record(&r, &e, c->extras, &c->err) ||
        copy_add_record(c, &e, c->extras, key->due_us))
        return c->err.status;
    c->timers.n_renewed++;
    return copy_send_batch(c, true);
}

/* ---- The timers of earlier runs */

replog_status copy_timers_settle(struct copy *c) {
    uint64_t until_us = copy_now_us(c) + SETTLE_US, seq = 0, deadline_ms = 0;
    for (c->timers.settled_us = until_us;; thread_sleep_ms(POLL_MS)) {
        replog_timers *list = NULL;
        replog_status status = open_list(c, c->target, &list);
        const struct listed_timer first =
            status ? (struct listed_timer){0} : *client_timers_last(list);
        replog_timers_close(list);
        if (status || first.due_us > until_us) return copy_explain_end(c, c->target, status);
        if (first.seq != seq) deadline_ms = clock_mono_ms() + SETTLE_US / 1000 + c->timeout_ms;
        seq = first.seq;
        copy_show(c, "waiting for the timer at seq", seq, 0);
        if (clock_mono_ms() > deadline_ms)
            return copy_explain(c, c->target,
                                error_set(&c->err, REPLOG_DEADLINE_EXCEEDED,
                                          "the timers of log %s are late: see 'replog status'",
                                          c->name));
    }
}

/* Returns the source's last timer with that batch that is due at time_us, or NULL. */
static struct later *take_due(struct copy *c, uint64_t hash, uint64_t time_us) {
    struct later *all = c->timers.original.items;
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, c->timers.n_sorted,
                     all[i].hash < hash || (all[i].hash == hash && all[i].due_us <= time_us));
    while (i-- > 0 && all[i].hash == hash) {
        if (all[i].pass == c->timers.pass || all[i].is_waiting) continue;
        all[i].pass = c->timers.pass;
        return &all[i];
    }
    return NULL;
}

bool copy_timers_take_fired(struct copy *c, uint64_t batch_hash, uint64_t time_us) {
    struct later *l = take_due(c, batch_hash, time_us);
    if (l) l->is_copied = true;
    return l;
}

replog_status copy_timers_cancel(struct copy *c) {
    struct copy_timers *t = &c->timers;
    for (size_t i = 0; i < t->found.n; i++) {
        if (t->found.items[i].due_us <= t->settled_us) continue; /* it has fired */
        if (replog_cancel_timer(c->target, t->found.items[i].seq, 0, &c->err))
            return copy_explain(c, c->target, c->err.status);
        copy_show(c, "cancelling timers", ++t->n_cancelled, t->found.n);
    }
    t->found.n = 0;
    return REPLOG_OK;
}

/* ---- Records for later */

static replog_status append_later(struct copy *c, const struct listed *l) {
    replog_record r;
    replog_entry e;
    for (struct block_walk at = {0};
         at.index < l->timer->n_records && part_next_record(&l->part, &at, &r);)
        if (client_unpack_record(&r, &e, c->extras, &c->err) ||
            replog_extras_set_due(c->extras, (int64_t)due_ms_of(l->later.due_us), &c->err) ||
            client_batch_add(c->batch, e.op, (struct slice){e.key, e.key_bytes},
                             (struct slice){e.value, e.value_bytes}, c->extras, &c->err))
            return c->err.status;
    copy_expect_timer(c, l->later.due_us);
    return copy_send_timer(c);
}

static replog_status copy_later(struct copy *c, const struct listed *l) {
    struct copy_timers *t = &c->timers;
    if (l->timer->kind != REPLOG_TIMER_RECORDS) return REPLOG_OK;
    struct later *known = t->n_sorted ? bsearch(&l->later, t->original.items, t->n_sorted,
                                                sizeof *known, compare_laters)
                                      : NULL;
    if (!known && l->later.seq > c->as_of_seq) return REPLOG_OK;
    if (!known && !add_later(&t->original, &l->later)) return copy_too_many_timers(c);
    if (!known) known = &t->original.items[t->original.n - 1];
    known->is_waiting = true;
    t->n_copied++;
    return known->is_copied ? REPLOG_OK : append_later(c, l);
}

static bool has_vanished_timers(const struct copy_timers *t) {
    for (size_t i = 0; i < t->n_sorted; i++)
        if (!t->original.items[i].is_waiting && !t->original.items[i].is_copied) return true;
    return false;
}

/* Appends the batches of those timers that have fired in the source after as_of_seq. */
static replog_status copy_fired(struct copy *c) {
    replog_reader *reader = NULL;
    replog_entry e;
    struct digest batch = {0};
    replog_status status = REPLOG_OK;
    replog_status end = replog_reader_open(
        c->source, &(replog_read_options){.from_seq = c->as_of_seq + 1, .omits_kept = true},
        &reader, &c->err);
    c->timers.pass++;
    while (!status && !end && !(end = replog_reader_next(reader, 0, &e, &c->err))) {
        const replog_extras *extras = replog_reader_extras(reader);
        digest_record(&batch, &e, extras);
        status = copy_add_record(c, &e, extras, expiry_of(&e, extras));
        if (status || !e.ends_batch) continue;
        const struct later *l = take_due(c, batch.hash, e.time_us);
        if (l && !l->is_copied) {
            c->timers.n_copied++;
            status = copy_send_batch(c, batch.count == 1);
        }
        replog_batch_clear(c->batch);
        batch = (struct digest){0};
    }
    replog_reader_close(reader);
    return status ? status : copy_explain_end(c, c->source, end);
}

/* ---- Verifying */

static bool match_laters(struct copy *c) {
    const struct copy_timers *t = &c->timers;
    for (const struct later *l = t->original.items; l < t->original.items + t->original.n; l++) {
        bool is_expected = l->is_waiting && !copy_is_due(c, l->due_us);
        if ((l->is_waiting || l->is_copied) && !take_found(c, l) && is_expected) return false;
    }
    keep_untaken(c);
    for (size_t i = 0; i < t->found.n; i++)
        if (!copy_is_due(c, t->found.items[i].due_us)) return false;
    return true;
}

static bool match_expiries(struct copy *c) {
    struct copy_timers *t = &c->timers;
    const struct timed_key *keys = t->keys.items;
    for (size_t i = 0; i < t->keys.n; i++) {
        uint64_t due_us = keys[i].due_us, found_us = keys[i].found_due_us;
        t->n_copied += due_us != 0;
        if (!is_steady(c, &keys[i])) continue;
        if (!due_us != !found_us) return false;
        t->drift_us = max_u64(t->drift_us, max_u64(due_us, found_us) - min_u64(due_us, found_us));
    }
    return true;
}

static replog_status verify(struct copy *c) {
    if (copy_check_target(c, &(replog_log_info){0}) || list_target(c)) return c->err.status;
    bool has_laters = match_laters(c);
    if (has_laters && match_expiries(c)) return REPLOG_OK;
    return error_set(&c->err, REPLOG_DATA_LOSS,
                     "the %s of log %s differ from the source after the copy: " START_AGAIN,
                     has_laters ? "TTLs" : "records for later", c->name);
}

replog_status copy_timers_finish(struct copy *c) {
    const struct copy_timers *t = &c->timers;
    if (c->from_log && each_timer(c, c->source, copy_later)) return c->err.status;
    if (has_vanished_timers(t) && copy_fired(c)) return c->err.status;
    return t->keys.n || t->original.n || t->had_timers ? verify(c) : REPLOG_OK;
}

void copy_timers_free(struct copy *c) {
    struct copy_timers *t = &c->timers;
    copy_table_clear(&t->keys);
    copy_table_clear(&t->found_ids);
    copy_table_clear(&t->fired);
    free(t->original.items);
    free(t->found.items);
    t->original = t->found = (struct laters){0};
}
