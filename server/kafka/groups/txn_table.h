/* txn_table.h: the coordinator's table of transactional ids. It decides all transactions: one part
 * of one block has the outcome, the new epoch and the offsets of the groups. A *pair* is a producer
 * id with an epoch. Not thread-safe. */
#ifndef SERVER_KAFKA_GROUPS_TXN_TABLE_H
#define SERVER_KAFKA_GROUPS_TXN_TABLE_H

#include <sys/queue.h>

#include "kafka/groups/txn_record.h"
#include "server/kafka/groups/group_table.h"

enum {
    TXN_MAX_IDS = 1 << 18,
    TXN_MAX_TIMEOUT_MS = 24 * 3600000,
    TXN_GRACE_MS = 5000,             /* for a transaction whose timeout has passed in an outage */
    TXN_MAX_OFFSETS_BYTES = 1000000, /* of one transaction, so that one record has room for them */
    TXN_USUAL_EXPIRY_MS = 7 * 24 * 3600000
};

/* The requests that are bound to a connection (transactions.c). */
enum txn_binding { BINDING_END, BINDING_OFFSETS, TXN_BINDINGS };
#define TXN_ANY_CONNECTION 0
#define TXN_NO_CONNECTION  UINT64_MAX

/* The EndTxn requests of the present epoch. */
enum txn_ends {
    ENDS_NONE,
    ENDS_SINGLE, /* each has come on its bound connection, so the client has sent no other copy */
    ENDS_COPIED  /* a copy may still be on its way */
};

struct txn_id {
    struct slice name;              /* must be the first field */
    struct kafka_stored_txn stored; /* its offsets are sorted, and each owns the bytes at `group` */
    size_t offsets_capacity, offsets_bytes;
    TAILQ_ENTRY(txn_id) link;
    uint64_t deadline_ms; /* of the open transaction */
    uint64_t begun_bytes; /* the journal_mark after its BEGIN */
    uint64_t connections[TXN_BINDINGS];
    uint64_t batch_connection;      /* the newest connection with a batch of this epoch */
    uint64_t announcing_connection; /* of an AddOffsetsToTxn whose offsets are to come; 0: none */
    uint64_t waiting_ms; /* since then, librdkafka may be stuck before its offsets; 0: it is not */
    enum txn_ends ends;
    bool expects_offsets;     /* the transaction has had AddOffsetsToTxn, or the id was loaded */
    bool may_seek_old_leader; /* the id was loaded, and has had no TxnOffsetCommit since */
};
TAILQ_HEAD(txn_ids, txn_id);

struct txn_table {
    struct journal *journal;
    struct group_table *groups; /* set by the owner, like the next field */
    uint64_t expiry_ms;         /* of an unused id; 0: the usual time */
    struct kafka_port *port;    /* for its time, figures, log and connections; may be NULL */
    uint64_t cluster_id;
    uint64_t loaded_ms;
    uint64_t lapsed_ms;        /* of the last timeout of a transaction with waiting_ms; 0: none */
    uint64_t last_txn;         /* the newest number, at most its BEGIN's seq; 0: still loading */
    void *tree;                /* all ids, for tsearch */
    struct txn_ids open, idle; /* the oldest transaction first; the longest unused id first */
    size_t n, n_open;
};

extern const struct table_type txn_table_type;

/* Returns the time for the stored fields, since 1970. It is the cluster's time, on which all
 * leaders agree; without a port, that of the wall clock. */
int64_t txn_table_time_ms(const struct txn_table *t);

/* Returns NULL if the id is unknown. */
struct txn_id *txn_table_find(const struct txn_table *t, struct slice name);
/* Adds an unknown id with the epoch 0; txn_table_end then stores it. Returns NULL at the limit, or
 * if out of memory. */
struct txn_id *txn_table_add(struct txn_table *t, struct slice name);
/* Raises the epoch, which txn_table_end then stores. The present pair becomes the previous one. */
void txn_table_raise_epoch(struct txn_id *x);

/* Begins a transaction for an id without one. */
void txn_table_begin(struct txn_table *t, struct txn_id *x, uint64_t now_ms);
/* Adds a pending offset, which txn_table_write then stores. Returns why it cannot, or NULL. */
const char *txn_table_add_offset(struct txn_table *t, struct txn_id *x,
                                 struct kafka_pending_offset o, uint64_t now_ms);
void txn_table_write(struct txn_table *t, struct txn_id *x);
/* Removes the offsets that the group table has deleted from all open transactions, and raises
 * `marks` to that change. Call it once for a request, since it stores whole transactions. */
void txn_table_drop_deleted(struct txn_table *t, struct group_marks *marks);
/* Stores an id with that outcome, and ends its transaction if one is open. */
void txn_table_end(struct txn_table *t, struct txn_id *x, enum txn_outcome_kind outcome);

#endif
