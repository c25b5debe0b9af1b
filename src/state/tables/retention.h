/* retention.h: the one policy by which the default log and the named logs lose records. It is a
 * pure function. Callers may remember what they have measured, but never what it has decided. */
#ifndef STATE_TABLES_RETENTION_H
#define STATE_TABLES_RETENTION_H

#include <stdbool.h>
#include <stdint.h>

struct retention_settings {
    uint64_t retain_bytes, retain_ms; /* 0: no limit */
    bool needs_both;                  /* if both are set, a record has to exceed both */
};

/* A measurement: the records up to `seq` exceed `limit`. That stays true as the log grows and time
 * passes. It proves nothing about a setting above `limit`. */
struct retention_measure {
    uint64_t limit, seq;
};

struct retention_facts {
    uint64_t requested_seq;        /* a client has asked to truncate up to here */
    struct retention_measure size; /* its limit is in bytes, counted from the end of the log */
    struct retention_measure age;  /* its limit is in milliseconds */
    uint64_t hold_seq;             /* consumers need the records after this seq */
    /* Members and clients' scans need the records after this seq; in the default log, backups
     * too. */
    uint64_t limit_seq;
};

enum retention_reason {
    RETENTION_BY_REQUEST,
    RETENTION_BY_SIZE,
    RETENTION_BY_AGE,
    RETENTION_BY_BOTH,
    RETENTION_N_REASONS
};

struct retention_verdict {
    uint64_t wanted_seq;          /* the records up to here should go; 0: no record should */
    uint64_t drop_seq;            /* the records up to here may go now; at most wanted_seq */
    enum retention_reason reason; /* why the records up to wanted_seq should go */
};

/* Returns as wanted_seq the highest seq that the request, the size or the age demands, and as
 * drop_seq the part of that which hold_seq and limit_seq permit. */
struct retention_verdict retention_decide(struct retention_settings settings,
                                          struct retention_facts facts);

#endif
