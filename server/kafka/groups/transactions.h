/* transactions.h: the checks that all requests of a transactional producer share. */
#ifndef SERVER_KAFKA_GROUPS_TRANSACTIONS_H
#define SERVER_KAFKA_GROUPS_TRANSACTIONS_H

#include "server/kafka/groups/coordinator.h"

/* A reply about all ids or producers may take this much in addition to the usual arena. */
enum { TXN_REPLY_BYTES = 32 << 20 };

struct txn_caller {
    struct slice name;
    int64_t producer_id, epoch;
};
#define TXN_CALLER(in)                                                                             \
    ((struct txn_caller){(in)->transactional_id, (in)->producer_id, (in)->producer_epoch})

/* Returns the error for an id that is invalid, or for which the client lacks the right. */
enum kafka_error txn_permit(struct request *r, struct slice name, enum acl_operation operation);

/* ---- For `serve` */

/* Finds the transactional id of a caller, or sets *x to NULL. Returns an error unless the caller
 * has the id's present producer id and epoch. */
enum kafka_error txn_find(const struct txn_table *t, struct txn_caller caller, struct txn_id **x);
/* Makes sure that a transaction is open. COORDINATOR_LOADING: none can begin now. */
enum kafka_error txn_require_open(struct request *r, struct txn_table *t, struct txn_id *x,
                                  bool may_begin);
/* Binds a kind of request to the connection of `r`. Returns false if the client has to repeat
 * the request first, because it may be a delayed one. */
bool txn_bind(const struct request *r, struct txn_id *x, enum txn_binding binding);

#endif
