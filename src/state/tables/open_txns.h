/* open_txns.h: the open transactions in a table of logs. transactions.h changes them. */
#ifndef STATE_TABLES_OPEN_TXNS_H
#define STATE_TABLES_OPEN_TXNS_H

#include "base/bytes.h"

enum { TXNS_MAX_OPEN = 16384, TXNS_MAX_SHARES = 1 << 18 };

/* The transactions in the state of a log. All fields are 0 until its first transactional batch, or
 * until it gets a view. */
struct log_txns {
    /* The *stable place*: the first block of an open transaction. stable_seq 0: none is open. */
    uint64_t stable_seq, stable_offset;
    uint64_t owed_seq;          /* the end of the last block that is plain or committed */
    uint64_t settled_seq;       /* the key-value view has the blocks up to here; 0: no view lags */
    uint64_t n_open, n_aborted; /* the numbers of the log's entries in txn_store.h */
    uint64_t is_building;       /* 1: the log has had no transaction, and only its new view lags */
};

/* A *share*: the blocks of an open transaction in one log. Other blocks may lie between them. */
struct txn_share {
    uint64_t first_seq; /* must be the first field */
    uint64_t first_offset, last_seq, txn;
};

struct txn_shares {
    struct txn_share *items; /* ascending by first_seq */
    size_t n, capacity;
};

struct open_txn {
    uint64_t txn;                 /* must be the first field */
    uint64_t begin_seq, began_us; /* of its BEGIN */
    struct blob *name;            /* its transactional id; NULL: unknown */
    uint64_t *logs; /* the name hashes of the logs with its shares; a log may be deleted since */
    size_t n_logs, capacity;
    uint64_t ending_term; /* not replicated: the leader of this term has appended its end */
};

struct open_txns {
    struct open_txn *items; /* ascending by txn */
    size_t n, capacity;
    size_t n_shares; /* the sum of n_logs */
};

/* Both return NULL if `txn` is absent. A result is valid until the next addition or removal. */
struct open_txn *open_txns_find(const struct open_txns *all, uint64_t txn);
struct txn_share *txn_shares_find(const struct txn_shares *shares, uint64_t txn);

/* Adds a transaction with the facts of its BEGIN, and takes a reference to the name. Returns false
 * if out of memory, like the next function. */
bool open_txns_begin(struct open_txns *all, const struct open_txn *begun);
/* Adds a share to a log, and the log to the transaction. */
bool open_txns_share(struct open_txns *all, uint64_t log_hash, struct txn_shares *shares,
                     struct txn_share share);
void open_txns_remove(struct open_txns *all, struct open_txn *x);
void open_txns_free(struct open_txns *all);

#endif
