/* retention_state.h: the parts of the core's state (state.h) that src/core/retention writes. */
#ifndef CORE_COMMON_RETENTION_STATE_H
#define CORE_COMMON_RETENTION_STATE_H

#include "core/common/events.h"

/* ---- trimmer.c */

enum { TRIMMER_MAX_POINTS = 32 };
struct trimmer {
    struct trim_point points[TRIMMER_MAX_POINTS]; /* of the running round */
    uint64_t input_hashes[TRIMMER_MAX_POINTS];    /* of the inputs of each search */
    unsigned n_points;                            /* 0: no round is running */
    uint64_t term;                                /* in which the round began */
    /* The next regular round is due ROUND_MS after round_ms, and an extra one EXTRA_MS after
     * extra_ms. */
    uint64_t round_ms, extra_ms;
    uint64_t compact_ms;   /* when a round for the compacted logs is due; 0: none is needed */
    bool is_hurried;       /* a client waits for a truncation */
    size_t next_log;       /* the index of the log that had the last turn in a regular round */
    size_t next_compacted; /* the same for the rounds of the compacted logs */
    size_t n_unswept;      /* the sweep has not visited the logs below this index yet */
    /* Of the trimmer's last record in `term`; the next round waits until the store has applied
     * it. */
    uint64_t record_seq;
    uint64_t kept_bytes;      /* of the KEEP records of the last round */
    uint64_t flushed_ms;      /* time of the trimmer's last request for a flush */
    uint64_t wanted_seq;      /* the last seq that any named log should drop */
    uint64_t logs_held_bytes; /* what the consumers of all named logs hold back */
    /* The last search's results for the carried part of the default log: its size, for
     * default_log.c, and the bytes that its slowest consumers hold after held_seq, for drops.c. */
    struct retention_measure carried_size;
    uint64_t held_seq, held_bytes;
};

/* ---- compactor.c */

struct compactor {
    uint64_t needed_seq;   /* no KEEP or TRIM lies after it */
    uint64_t search_seq;   /* the applied seq when the worker began its last round */
    uint64_t term, log_id; /* of the running pass; log_id 0: no pass is running */
    struct compaction_pass pass;
    struct kept_expiry expiry; /* with a phase, it runs in the place of a pass */
    uint64_t changed_seq;      /* of the log's last SET when the expiry began */
    uint64_t removable_offset; /* of the log at that time */
    struct lookaheads lookaheads;
    size_t next_log;       /* the index of the log that had the last pass */
    uint64_t calm_ms;      /* until then, only urgent passes begin */
    bool is_urgent;        /* the running pass is urgent */
    bool is_busy;          /* the last round has made progress with a pass */
    bool has_backlog;      /* some log has one: see struct log_backlog */
    uint64_t growth_bytes; /* of the logs with a backlog, since has_backlog is true */
};

/* ---- settler.c */

struct settler {
    struct settling *round; /* NULL: none is running */
    uint64_t term;
    uint64_t calm_seq;   /* no log had decided blocks to settle at this commit seq */
    uint64_t record_seq; /* of the last SETTLE */
    uint64_t began_ms;   /* of the last round */
    uint64_t due_ms;
    uint64_t spent_bytes; /* of the reserve, since the disks became too full for deletes */
    uint64_t rest_ms;     /* a round has lacked space, so none begins until then */
    size_t next_log;
};

/* ---- archiving.c */

/* All zero unless this member leads, and the cluster has enabled the archive. */
struct archiving {
    uint64_t term, looked_ms;
    uint64_t began_seq;             /* stands in for uploaded_seq while that is unknown */
    uint64_t moved_ms;              /* the last time at which the backup grew or lacked nothing */
    uint64_t uploaded_seq;          /* the backup reaches up to here; 0: unknown */
    bool is_released;               /* the WAL is not held for the backup */
    uint64_t wanted_seq, wanted_ms; /* the blocks up to here should move; since when */
    uint64_t stale_seq;             /* the next base should do without the WAL up to here */
};

#endif
