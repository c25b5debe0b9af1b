/* cause.h: the causes of errors. proto/replog.proto explains the public ones.
 *
 * The code that detects an error sets its cause, and code that rewords the error passes the cause
 * on. A member decides by the status and the cause, never by the text. */
#ifndef BASE_CAUSE_H
#define BASE_CAUSE_H

#include <stdbool.h>
#include <stdint.h>

#include "replog/status.h"

/* Causes that only members send to each other. The leader lacks records of the refused member: */
#define CAUSE_LEADER_LACKS ((replog_cause)100)
/* A recovery or a promotion has replaced the refused member's cluster by cluster `number`: */
#define CAUSE_CLUSTER_REPLACED ((replog_cause)101)

/* Causes of DATA_LOSS that stay in the process. The store's files are intact, but lack entries: */
#define CAUSE_STORE_GAP ((replog_cause)110)
/* One run is damaged, and the rest of the store still works: */
#define CAUSE_RUN_DAMAGED ((replog_cause)111)
/* The disk does not deliver the bytes. That proves no damage, because it may pass: */
#define CAUSE_UNREADABLE ((replog_cause)107)
/* Blocks of a log are missing or wrong. Like a damaged run, they can be fetched (runs/mend.h): */
#define CAUSE_BLOCKS_LOST ((replog_cause)108)
/* The store is whole, but no member can decode the batch in a block (kafka/batches/packed.h): */
#define CAUSE_UNDECODABLE ((replog_cause)109)

/* A cause of UNAVAILABLE that stays in the process. An object store lastingly refuses to return one
 * object: for its rights, storage class or key of encryption, or because of a bad disk. It is never
 * set for a store that is busy or unreachable, or for expired credentials. */
#define CAUSE_OBJECT_REFUSED ((replog_cause)112)

/* Causes of FAILED_PRECONDITION that stay in the process. The batch of an idempotent producer does
 * not continue its sequence, has an old epoch, or is not the first one of an unknown producer: */
#define CAUSE_PRODUCER_GAP     ((replog_cause)113)
#define CAUSE_PRODUCER_FENCED  ((replog_cause)114)
#define CAUSE_PRODUCER_UNKNOWN ((replog_cause)115)
/* Likewise: its transaction has ended; its log takes none; it is plain, although one is open. */
#define CAUSE_TXN_ENDED   ((replog_cause)116)
#define CAUSE_TXN_REFUSED ((replog_cause)117)
#define CAUSE_TXN_OPEN    ((replog_cause)118)

/* A cause of UNAVAILABLE that stays in the process. The struct log_start of a log is needed, and
 * not known yet: */
#define CAUSE_START_UNKNOWN ((replog_cause)119)

static inline bool cause_is_hole(replog_cause cause) {
    return cause == CAUSE_RUN_DAMAGED || cause == CAUSE_BLOCKS_LOST;
}

struct cause {
    replog_cause code;
    uint64_t number; /* such as a limit, a sequence or a cluster id; 0: none */
};

/* A public cause without a number, such as CAUSE(NO_LOG). */
#define CAUSE(name) ((struct cause){REPLOG_CAUSE_##name, 0})

static inline struct cause cause_of_error(const replog_error *err) {
    return (struct cause){replog_error_cause(err), 0};
}

enum { CAUSE_BYTES = 48 };
/* Writes the value of the trailer replog-cause. Returns false if the cause has no such value. */
bool cause_format(struct cause cause, char value[CAUSE_BYTES]);
/* Reads the value of the trailer. The code of a later version is REPLOG_CAUSE_NONE. */
struct cause cause_parse(const char *value);

#endif
