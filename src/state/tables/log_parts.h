/* log_parts.h: the parts of a struct named_log (log_table.h) that are not replicated.
 *
 * They are zero in a new log and in a copy of the table, except samples[].records. Each field names
 * the file that changes it later, and `tests/lint.sh layers` checks that no other file does. */
#ifndef STATE_TABLES_LOG_PARTS_H
#define STATE_TABLES_LOG_PARTS_H

#include <stdbool.h>
#include <stdint.h>

/* ---- The leader's part, in the core's table. A struct is valid for the leader of its `term`. */

/* The effect of that leader's records, committed or not. */
struct log_proposed {
    uint64_t term, data_seq;
    uint64_t changed_seq;  /* of that leader's last SET for the log */
    uint64_t start_offset; /* the highest one in those records */
    uint64_t end_offset;   /* the offset after data_seq; only valid if data_seq is set */
    uint64_t wake_us;      /* no timer is due earlier, except timers of the running round */
    bool is_deleted, has_txns;
    uint8_t policy; /* of that leader's last SET with a policy, plus 1; 0: it has none */
};

/* The results of the last searches for the log's trim point.
 * - settled_hash identifies the inputs of the last search that found nothing to trim. The trimmer
 *   repeats no search with these inputs.
 * - settled_seq is the seq up to which that search was permitted to drop records. So no further
 *   block up to it can go.
 * - wanted_seq is the seq up to which records should go, regardless of holds. */
struct log_trimming {
    uint64_t term, settled_hash, settled_seq, wanted_seq;
    uint64_t held_bytes; /* of the records up to wanted_seq that consumers need */
    /* txns.settled_seq was view_seq at the seq view_at. All scans see least_view_seq. */
    uint64_t view_seq, view_at, least_view_seq;
};

/* The results of the last pass over the kept records. Until the log is trimmed beyond seen_seq,
 * another pass has no replaced record to remove. Such trims have added added_bytes to size_bytes.
 * The pass has appended written_bytes. */
struct log_passes {
    uint64_t term, ended_ms, seen_seq, size_bytes, added_bytes, written_bytes;
    uint64_t new_offset; /* for the next struct compaction_pass */
    uint64_t policy;     /* with which these results were found */
    bool has_deletes, has_young_records;
};

/* The results of the last expiry (kept_expiry.h), which began with the SET at changed_seq.
 * The size can exceed its limit once the sum of end.bytes and dropped.bytes reaches due_bytes. */
struct log_expiries {
    uint64_t term, changed_seq, removed_offset, young_seq, due_bytes;
};

/* A log has a backlog if the budget of its last search did not reach the trim point. was_there and
 * counted_bytes are from the last measurement. */
struct log_backlog {
    uint64_t term, counted_bytes;
    bool is_there, was_there;
};

struct drop_lines {
    uint64_t settings_hash, since_ms;
    unsigned reasons; /* a bit for each retention_reason that was logged since since_ms */
};

struct log_leader_part {
    struct log_proposed proposed; /* catalog.c */
    struct log_trimming trimming; /* trimmer.c */
    struct log_passes passes;     /* compactor.c */
    struct log_expiries expiries; /* compactor.c */
    struct log_backlog backlog;   /* compactor.c */
    struct drop_lines drop_lines; /* drops.c */
    bool lags_in_settling;        /* settler.c: the last round has left decided blocks */
    uint64_t settle_seq;          /* settler.c: of its last SETTLE, in any term */
    uint64_t recount_ms;          /* settler.c: rounds count the aborts again from this time on */
};

/* ---- The applier's part, in the table that is saved in the store */

enum { TIME_HEIGHTS = 5 };

/* The bounds of the open spans (time_index.h), up to the lowest span with that number. */
struct open_spans {
    uint64_t number, bounds[TIME_HEIGHTS];
};

struct log_applier_part {
    /* apply_logs.c: the batch must store the state. runs/recover.c, in its own table: end.data_seq
     * is not valid yet. */
    bool is_touched;
    uint16_t stored_leads;   /* time_leads.c: a bit for each rank that this process has stored */
    struct open_spans spans; /* time_index.c */
};

/* ---- What any member has observed since it loaded the table */

struct log_sample {
    uint64_t ms, bytes, records;
};

struct log_observed_part {
    /* log_table.c, transactions.c: of the last REWRITE, SETTLE, or end of a transaction. Each may
     * permit a trim. */
    uint64_t released_seq;
    uint64_t built_seq;           /* log_table.c: of the SETTLE that has completed a new view */
    struct log_sample samples[2]; /* catalog.c: of state.end, for the rates; the older one first */
    uint64_t key_bytes;           /* replica/log_figures.c: the last estimate of the keys' size */
};

#endif
