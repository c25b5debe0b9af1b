/* checkpoint_state.h: the parts of the core's state (state.h) that src/core/checkpoint writes. */
#ifndef CORE_COMMON_CHECKPOINT_STATE_H
#define CORE_COMMON_CHECKPOINT_STATE_H

#include "core/common/events.h"

/* ---- holds.c */

enum {
    HOLDS_MAX = 96, /* 64 scans, 20 backups, and 12 that linger */
    HOLDS_LINGER_MS = 10000,
    HOLDS_STEP_MS = 1000, /* holds that linger end at multiples of this time */
    /* Time to catch up once disk space is short. The hold of a backup lags up to 10 s behind it. */
    HOLDS_GRACE_MS = 15000
};

/* What a hold can keep. */
enum hold_scope {
    HOLD_WAL, /* the WAL and the default log: every hold keeps them */
    HOLD_LOGS /* the named logs in the store: only the holds of scans keep them */
};

struct hold {
    uint64_t id, seq;
    uint64_t until_ms; /* 0: until it is released */
    bool is_scan, is_for_archive;
};

/* Reads of this member's log, such as backups and scans. Trimming must not drop what they need. */
struct holds {
    struct hold items[HOLDS_MAX];
    unsigned n;
    uint64_t lost[HOLDS_MAX]; /* ids of revoked holds, until their readers end them */
    unsigned n_lost;          /* n + n_lost is at most HOLDS_MAX */

    /* only on a leader */
    uint64_t looked_ms;
    uint64_t due_seq, due_ms; /* a hold that keeps too much must pass that seq by then; 0: none */
    struct replica_holder readers[RAFT_MAX_MEMBERS]; /* of all members, that delay trimming */
    unsigned n_readers;
};

/* ---- space.c */

struct space {
    bool lacks[SPACE_KINDS];
    bool is_low;         /* any of `lacks` is set */
    bool takes_deletes;  /* is_low, but only for SPACE_OF_ROOM or SPACE_OF_LOG */
    bool blocks_appends; /* a leader refuses appends */
    bool blocks_deletes; /* it also refuses appends that only delete */
    uint64_t successor;  /* number of the member that should lead instead; 0: none */
    char full[120]; /* ends a message: ": no disk space on member 2, 3"; empty if all have some */
};

/* ---- reseed.c */

struct reseed {
    enum room_step request; /* this and the next three: of the last CORE_EV_RESEED */
    uint64_t store_bytes, free_bytes, spare_bytes;
    uint64_t looked_ms;
};

/* ---- checkpoint.c */

struct checkpointing {
    uint64_t durable_seq; /* this member's store is durable up to here */
    bool flush_pending;
    uint64_t bytes_since_flush, last_flush_ms;
    uint64_t flush_target;                /* flush until durable_seq reaches this */
    struct checkpoint_record from_leader; /* the committed CHECKPOINT that the leader announced */
    uint64_t leader_wanted_seq;           /* the leader's wanted_seq of struct default_log */
    /* On the leader: clients have requested to drop the log up to here. The CHECKPOINT record that
     * stores the request may not be written yet. */
    uint64_t drop_requested;
    /* `upto` of the last TRIM_HEAD effect, and of the last effect that was completed. */
    uint64_t trim_ordered, trim_done;
    /* That one has left blocks, and an erasure may repeat it from this time on; 0: it has not. */
    uint64_t retrim_ms;
    /* Until then, only CORE_EV_CHECKPOINT and CORE_EV_CHECKPOINT_NOW append a CHECKPOINT record. */
    uint64_t quiet_until_ms;
    /* The default log up to carried_seq is no longer needed in the WAL once all stores have the
     * CARRY record at carried_at durably. That is already true of the log up to freed_seq.
     * free_upto is the end of the last whole segment up to freed_seq: this member may trim its WAL
     * up to there. */
    uint64_t carried_seq, carried_at, freed_seq, free_upto;
};

/* ---- default_log.c */

/* All zero unless this member leads. */
struct default_log {
    uint64_t term;
    struct retention_measure size, age;
    uint64_t due_ms, stepped_ms; /* of the next measurement, and of the last step of `age` */
    uint64_t wanted_seq;         /* the records up to here exceed the present retention */
    uint64_t settled_ms;         /* the last time at which nothing was left that could go */
    uint64_t reported_seq;       /* the drops up to here have passed drops_report */
    uint64_t holders_ms;         /* the time of the last drops_limit_holders */
};

/* ---- carry.c */

struct carry {
    struct carry_gather gather;
    bool is_running;     /* a SEARCH effect has no result yet */
    uint64_t term;       /* in which `gather` began, and goal_seq and record_seq were set */
    uint64_t goal_seq;   /* the end of the segment that is being carried */
    uint64_t record_seq; /* of the last CARRY */
    uint64_t wanted_seq; /* the last seq that should leave the WAL; 0: no seq should */
    uint64_t due_ms;     /* of the next look */
};

/* ---- erasure.c */

struct erasure {
    struct erase_round round;   /* the last one of a leader */
    struct erase_round ready;   /* the last one for which this member has trimmed its WAL */
    struct erase_report report; /* of this member's eraser */
    uint64_t looks_ms;          /* when a leader next checks whether a round is due */
    uint64_t dropped_seq;       /* of the default log, when this member last began a round */
};

#endif
