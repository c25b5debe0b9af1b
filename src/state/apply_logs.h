/* apply_logs.h: the part of the applier that concerns named logs. It changes their table, and adds
 * the entries of history.h to the next batch. Only for apply.c. */
#ifndef STATE_APPLY_LOGS_H
#define STATE_APPLY_LOGS_H

#include "state/tables/log_table.h"
#include "state/entries/store_batch.h"

struct log_applier {
    struct log_table *table;
    struct store_batch *batch;
    struct blob *memory;   /* that may have the next block; not owned, and may be NULL */
    struct blob *unpacked; /* the records of the last packed block with keys */
    size_t unpacked_bytes; /* of all such blocks in the batch */
    bool has_expiries;     /* LEVEL_EXPIRIES is in force */
    uint64_t start_seq;    /* while a SETTLE is applied: the records before it delete their keys */
    bool indexes_times;    /* LEVEL_PACKS is in force */
    bool has_policies;     /* LEVEL_POLICIES is in force */
    void (*on_invalid)(void *user, uint64_t log_id, uint64_t seq); /* see apply_on_invalid */
    void *user;
    /* The logs that the batch changes. */
    struct touched_log {
        uint64_t id;
        struct named_log *log; /* NULL: it was deleted */
    } * touched;
    size_t n_touched, capacity;
    /* A control record or a timer has changed a log in `touched`; false: these logs have only
     * grown. */
    bool has_change;
    struct buffer part_block; /* the last result of part_cut; freed by apply_logs_clear */
};

/* Applies a block with BLOCK_LOG and no control record, except for its effect on sessions. */
void apply_logs_block(struct log_applier *a, const struct block_header *h, const uint8_t *bytes);
/* Applies a LOG, CARRY or ARCHIVE record. After an error, the table may be ahead of the store. */
replog_status apply_logs_change(struct log_applier *a, struct slice name, uint64_t seq,
                                const struct log_record *r, replog_error *err);
replog_status apply_logs_carry(struct log_applier *a, uint64_t seq, const struct carry_record *r);
replog_status apply_logs_archive(struct log_applier *a, struct slice name, uint64_t seq,
                                 const struct archive_record *r);
/* Applies a CONSUMER record of the log with that name, like consumer_table_apply. */
enum consumer_verdict apply_logs_consumer(struct log_applier *a, struct slice name,
                                          const struct consumer_record *r, struct consumer *result);
/* Adds the states of the touched logs to the batch, before it is written. */
void apply_logs_finish(struct log_applier *a);
/* Forgets the touched logs, when the batch is emptied. */
void apply_logs_clear(struct log_applier *a);
/* Applies a CONFIG record to the epochs of the logs. */
void apply_logs_configure(struct log_applier *a, struct epoch_config config);

#endif
