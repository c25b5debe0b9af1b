/* Computes the timers that a part sets or ends, and keeps their count and lower bound for a log. */
#include "state/tables/timer.h"

struct timer_place timer_place_of(const struct block_header *h, const struct part *part) {
    uint64_t due_us = part->kind == PART_AFTER ? h->timestamp_us + part->time_us
                                               : max_u64(h->timestamp_us, part->time_us);
    return (struct timer_place){due_us, part->first_seq + part->n_records - 1};
}

uint64_t timer_expiry_of(const struct block_header *h, const replog_record *r) {
    const struct extras e = block_extras_of(r);
    return e.flags & EXTRA_TTL ? h->timestamp_us + e.ttl_ms * 1000 : 0;
}

bool timer_next_expiry(const struct block_header *h, const struct part *part, struct block_walk *at,
                       struct timer_place *place, struct slice *key) {
    if (!(part->flags & BLOCK_TTL) || !part_enters_log(part)) return false;
    for (replog_record r; part_next_record(part, at, &r);) {
        *place = (struct timer_place){timer_expiry_of(h, &r), r.seq};
        if (!place->due_us) continue;
        *key = (struct slice){r.key, r.key_bytes};
        return true;
    }
    return false;
}

/* The added timers have higher seqs, so their times alone decide about the bound. */
static void add(struct log_timers *timers, struct log_timers added) {
    if (timers->n == 0 || added.bound.due_us < timers->bound.due_us) timers->bound = added.bound;
    timers->n += added.n;
    timers->bytes += added.bytes;
}

struct timer_change timer_change_of(const struct block_header *h, const struct part *part) {
    struct timer_change change = {.ended_bytes = part->timer_bytes,
                                  .passed.due_us = part->floor_us};
    struct timer_place place;
    struct slice key;
    if (part_ends_timer(part) && part->kind != PART_CANCELLED)
        change.passed = (struct timer_place){part->time_us, part->timer_seq};
    if (part_sets_timer(part))
        change.added =
            (struct log_timers){1, timer_bytes(part->records.size_bytes), timer_place_of(h, part)};
    for (struct block_walk at = {0}; timer_next_expiry(h, part, &at, &place, &key);)
        add(&change.added,
            (struct log_timers){1, timer_bytes(BLOCK_RECORD_HEADER_BYTES + key.size_bytes), place});
    return change;
}

void timer_change_apply(struct log_timers *timers, const struct timer_change *change) {
    if (change->ended_bytes && timers->n <= 1) {
        *timers = (struct log_timers){0};
    } else if (change->ended_bytes) {
        timers->n--;
        timers->bytes -= change->ended_bytes;
        if (change->passed.seq || change->passed.due_us > timers->bound.due_us)
            timers->bound = change->passed;
    }
    if (change->added.n) add(timers, change->added);
}
