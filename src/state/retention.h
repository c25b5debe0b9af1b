/* retention.h: the one policy by which the default log and the named logs lose records. It is a
 * pure function. Callers may remember what they have measured, but never what it has decided. */
#ifndef STATE_RETENTION_H
#define STATE_RETENTION_H

#include <stdbool.h>
#include <stdint.h>

struct retention_settings {
    uint64_t retain_bytes, retain_ms; /* 0: no limit */
    bool needs_both;                  /* if both are set, a record has to exceed both */
};

/* The records up to `seq` exceed `limit`. That stays true, but does not hold for a higher one. */
struct retention_measure {
    uint64_t limit, seq;
};

struct retention_facts {
    uint64_t requested_seq;        /* a client has asked to truncate up to here */
    struct retention_measure size; /* of the records that follow, in bytes */
    struct retention_measure age;  /* in milliseconds */
    uint64_t hold_seq;             /* consumers need the records after this one */
    uint64_t limit_seq;            /* members, backups and scans need those after this one */
};

enum retention_reason {
    RETENTION_BY_REQUEST,
    RETENTION_BY_SIZE,
    RETENTION_BY_AGE,
    RETENTION_BY_BOTH,
    RETENTION_N_REASONS
};

struct retention_verdict {
    uint64_t wanted_seq;          /* the records up to here should go; 0: none */
    uint64_t drop_seq;            /* those up to here may go now */
    enum retention_reason reason; /* applies to all of them */
};

struct retention_verdict retention_decide(struct retention_settings settings,
                                          struct retention_facts facts);

#endif
