/* catalog_state.h: the parts of the core's state (state.h) that follow the named logs. */
#ifndef CORE_COMMON_CATALOG_STATE_H
#define CORE_COMMON_CATALOG_STATE_H

#include "state/searches/settling.h"

/* ---- catalog.c */

/* A block or a part of a named log that is not committed yet. */
struct named_block {
    uint64_t log_hash, first_seq, last_seq;
    struct log_mark part; /* zeros: no records enter the log */
    struct timer_change timers;
    enum part_kind kind;
    uint64_t txn;
    struct open_txn *begun; /* only for a BEGIN */
};
struct catalog {
    struct log_table *table;    /* as of the last committed record */
    struct named_block *blocks; /* the blocks before `first` are committed */
    size_t first, n, capacity;
    uint64_t changed_seq;   /* the last committed record that has changed a named log */
    uint64_t timers_seq;    /* the last committed record that has set a timer */
    uint64_t unsettled_seq; /* the last committed record that may need a SETTLE */
    uint64_t version;       /* rises when a log is created, set or deleted */
    uint64_t sampled_ms;    /* of the last samples for the rates */
};

/* ---- settler.c */

struct settler {
    struct settling *round; /* NULL: none is running */
    uint64_t term;
    uint64_t calm_seq;   /* no log had decided blocks to settle at this commit seq */
    uint64_t record_seq; /* of the last SETTLE */
    uint64_t due_ms;
    uint64_t spent_bytes; /* of the reserve, since the disks became too full for deletes */
    uint64_t rest_ms;     /* a round has lacked space, so none begins until then */
    size_t next_log;
};

#endif
