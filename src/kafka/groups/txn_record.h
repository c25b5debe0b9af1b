/* txn_record.h: the entry of a transactional id in GROUP_LOG, from LEVEL_TXNS on.
 *
 *   0 't' NAME   one byte for a version, and a stored_txn (stored.def) */
#ifndef KAFKA_GROUPS_TXN_RECORD_H
#define KAFKA_GROUPS_TXN_RECORD_H

#include "kafka/groups/group_record.h"

#define TXN_KEY_PREFIX "\0t"
#define TXN_KEYS_END   "\0u" /* follows all keys with that prefix */

/* How the last transaction of an id has ended. */
enum txn_outcome_kind {
    TXN_NO_OUTCOME, /* none since InitProducerId, or that request has aborted it */
    TXN_COMMITTED,
    TXN_ABORTED,
    TXN_TIMED_OUT
};

/* The states of an id in Kafka. Those from TXN_PREPARE_COMMIT on never occur here. */
enum txn_state {
    TXN_EMPTY,
    TXN_ONGOING,
    TXN_COMPLETE_COMMIT,
    TXN_COMPLETE_ABORT,
    TXN_PREPARE_COMMIT,
    TXN_PREPARE_ABORT,
    TXN_PREPARE_FENCE,
    TXN_DEAD,
    TXN_STATES
};
enum txn_state txn_state_of(const struct kafka_stored_txn *stored);
struct slice txn_state_name(enum txn_state state);

bool txn_record_has_key(struct slice key);
void txn_record_put_key(struct buffer *out, struct slice name);
void txn_record_put_value(struct buffer *out, const struct kafka_stored_txn *stored);
/* Decodes an entry, like group_record_decode. */
bool txn_record_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                       struct slice *name, struct kafka_stored_txn *stored);

#endif
