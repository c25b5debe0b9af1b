/* Stores, for each log, which ranks of leads its records have had. */
#include "state/entries/time_leads.h"

#include "state/entries/history.h"

enum { KIND = 'l', RANKS = 16, LEAST_MS = 1000 };

struct lead_key {
    uint8_t bytes[HISTORY_PREFIX_BYTES + 1];
};

static struct slice make_key(struct lead_key *key, uint64_t log_id, unsigned rank) {
    key->bytes[0] = KIND;
    put_u64(key->bytes + 1, __builtin_bswap64(log_id));
    key->bytes[HISTORY_PREFIX_BYTES] = (uint8_t)rank;
    return (struct slice){key->bytes, sizeof key->bytes};
}

/* Returns the lead above which a rank begins. */
static uint64_t rank_start_ms(unsigned rank) {
    return rank == RANKS ? UINT64_MAX : (uint64_t)LEAST_MS << 2 * rank;
}

void time_leads_note(struct store_batch *b, struct named_log *log, const struct block_header *h,
                     int64_t latest_ms) {
    int64_t own_ms = (int64_t)(h->timestamp_us / 1000);
    if (latest_ms < own_ms) return;
    uint64_t lead_ms = (uint64_t)(latest_ms - own_ms);
    unsigned rank = 0;
    if (lead_ms <= LEAST_MS) return;
    while (lead_ms > rank_start_ms(rank + 1)) rank++;
    if (log->applier.stored_leads & 1u << rank) return;
    log->applier.stored_leads |= (uint16_t)(1u << rank);
    struct lead_key key;
    store_batch_add(b, STORE_LOG_PUT, 0, make_key(&key, log->state.id, rank), (struct slice){0});
}

void time_leads_forget(struct store_batch *b, uint64_t log_id) {
    struct lead_key key;
    for (unsigned rank = 0; rank < RANKS; rank++)
        store_batch_add(b, STORE_LOG_DELETE, 0, make_key(&key, log_id, rank), (struct slice){0});
}

/* Finds an upper bound for the leads of the log's records. */
static replog_status find_lead(struct store *store, uint64_t log_id, uint64_t *lead_ms,
                               replog_error *err) {
    struct lead_key key;
    uint64_t seq;
    for (unsigned above = RANKS; above > 0; above--) {
        *lead_ms = rank_start_ms(above);
        replog_status status =
            store->ops->get_log(store, make_key(&key, log_id, above - 1), NULL, &seq, err);
        if (status != REPLOG_NOT_FOUND) return status;
    }
    *lead_ms = LEAST_MS;
    return REPLOG_OK;
}

replog_status time_leads_find(struct store *store, const struct log_state *log, int64_t time_ms,
                              uint64_t *seq, replog_error *err) {
    struct history_place place;
    uint64_t lead_ms;
    *seq = log->first_seq;
    replog_status status = find_lead(store, log->id, &lead_ms, err);
    if (status != REPLOG_OK || (uint64_t)time_ms <= lead_ms) return status;
    uint64_t since_us = min_u64((uint64_t)time_ms - lead_ms, UINT64_MAX / 1000) * 1000;
    status = history_find(store, log, HISTORY_BY_TIME, since_us - 1, &place, err);
    if (status == REPLOG_OK && place.before.bytes > log->dropped.bytes) *seq = place.seq;
    return status;
}
