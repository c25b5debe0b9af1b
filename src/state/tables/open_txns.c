#include "state/tables/open_txns.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

struct open_txn *open_txns_find(const struct open_txns *all, uint64_t txn) {
    size_t i = ARRAY_COUNT_BELOW(all->items, all->n, txn);
    return i < all->n && all->items[i].txn == txn ? &all->items[i] : NULL;
}

struct txn_share *txn_shares_find(const struct txn_shares *shares, uint64_t txn) {
    for (size_t i = shares->n; i-- > 0;)
        if (shares->items[i].txn == txn) return &shares->items[i];
    return NULL;
}

static struct open_txn *find_or_add(struct open_txns *all, uint64_t txn) {
    struct open_txn *x = open_txns_find(all, txn);
    if (x || !ARRAY_GROW(all->items, all->n, all->capacity)) return x;
    size_t i = ARRAY_COUNT_BELOW(all->items, all->n, txn);
    memmove(&all->items[i + 1], &all->items[i], (all->n++ - i) * sizeof *x);
    all->items[i] = (struct open_txn){.txn = txn};
    return &all->items[i];
}

bool open_txns_begin(struct open_txns *all, const struct open_txn *begun) {
    struct open_txn *x = find_or_add(all, begun->txn);
    if (!x) return false;
    x->begin_seq = begun->begin_seq;
    x->began_us = begun->began_us;
    blob_unref(x->name);
    x->name = blob_ref(begun->name);
    return true;
}

bool open_txns_share(struct open_txns *all, uint64_t log_hash, struct txn_shares *shares,
                     struct txn_share share) {
    struct open_txn *x = find_or_add(all, share.txn);
    if (!x || !ARRAY_GROW(x->logs, x->n_logs, x->capacity) ||
        !ARRAY_GROW(shares->items, shares->n, shares->capacity))
        return false;
    size_t i = ARRAY_COUNT_BELOW(shares->items, shares->n, share.first_seq);
    memmove(&shares->items[i + 1], &shares->items[i], (shares->n++ - i) * sizeof share);
    shares->items[i] = share;
    x->logs[x->n_logs++] = log_hash;
    all->n_shares++;
    return true;
}

void open_txns_remove(struct open_txns *all, struct open_txn *x) {
    all->n_shares -= x->n_logs;
    free(x->logs);
    blob_unref(x->name);
    memmove(x, x + 1, (--all->n - (size_t)(x - all->items)) * sizeof *x);
}

void open_txns_free(struct open_txns *all) {
    while (all->n > 0) open_txns_remove(all, &all->items[all->n - 1]);
    free(all->items);
}
