/* recover_impl.h: the state of a recovery, and its steps in their order. */
#ifndef RECOVER_RECOVER_IMPL_H
#define RECOVER_RECOVER_IMPL_H

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "recover/recover.h"
#include "replica/repair/aside.h"
#include "runs/holes.h"
#include "state/apply.h"
#include "wal/manifest.h"
#include "wal/offline/salvage.h"
#include "wal/salvage_reader.h"

/* Each directory has its present WAL and store, and those that were set aside. */
enum { PLACES = 1 + ASIDE_MAX };

/* One of these places. A WAL or a store of another cluster counts as missing. */
struct place {
    struct wal_path wal_dir, store_dir;
    bool has_wal, has_manifest, has_store;
    bool lacks_table;         /* a damaged or missing one keeps the store from opening */
    struct manifest manifest; /* without the file: the identity, as far as other files have it */
    struct disk_lock *locks[2];
    struct store *index; /* with STORE_TO_READ; NULL: it does not open */

    /* While the blocks are merged */
    struct salvage_reader *reader;
    struct block_header header;
    const uint8_t *bytes; /* of the next block; NULL: there is none */
    size_t span;          /* of the block before it, plus 1 */
    uint64_t seq;         /* the end of that block */
};

/* Successive blocks of one term. */
struct span {
    struct wal_pos before, last; /* `before` must be the first field, and has no term */
    size_t parent;               /* the span of the block before it, plus 1; 0: that is lost */
    size_t last_parent;          /* the same for its last block */
    uint64_t last_prev_chain;
    size_t earlier;         /* the span that one WAL has before it, plus 1 */
    uint64_t earlier_seq;   /* as far as that WAL has it */
    uint64_t committed_seq; /* a store has applied it up to here */
    uint64_t unproven_seq;  /* from here on, the lost blocks after it may have replaced it */
    uint64_t kept_seq;      /* the best log has it up to here; 0: not at all */
};

/* A store, or a second store with the tables of a damaged one. */
struct reader {
    struct store *store; /* NULL: the empty state */
    const struct place *place;
    uint64_t seq, whole_seq;
    bool is_sound;            /* false: it has STORE_INTACT_TABLES or a later access */
    uint64_t n_entries, risk; /* of one that is not sound */
    bool has_ends; /* the WAL has the blocks that the states of its logs may lack (runs/ends.h) */
    bool lacks_table; /* a whole one */
};

struct job {
    const struct recovery *r;
    const struct replica_io *io;
    struct place *sources; /* the first one is the present place of the first directory */
    size_t n_sources;
    struct wal_identity identity; /* of the result */
    struct config stand_in;       /* if no WAL is left: the members of the first store */
    uint32_t level;
    uint64_t term;     /* the highest of all votes and blocks */
    bool is_copy;      /* the first directory is one, or may be */
    bool knows_origin; /* a VOTE has decided that */
    size_t n_missing;
    uint64_t archiving_id; /* the cluster that has last enabled an archive; 0: none has */

    /* The best log */
    struct span *spans; /* in the order of their first seqs */
    size_t n_spans, spans_capacity;
    struct wal_pos end;
    uint64_t known_seq;    /* the highest seq that a WAL is known to have had */
    uint64_t doubtful_seq; /* from here on, it may contradict a store; 0: it cannot */
    bool lacks_end;        /* the file with its end is missing */

    /* The result */
    struct wal_path wal_dir, store_dir;
    struct wal *wal;
    struct store *index, *store;
    uint64_t state_seq;     /* the replay begins after it */
    uint64_t whole_seq;     /* up to here, the states of the logs have all blocks */
    uint64_t tail_seq;      /* the replay ends here */
    struct seq_range *lost; /* the WAL has fillers for these seqs */
    size_t n_lost, lost_capacity;
    struct key_range {
        struct buffer from, to; /* an empty `to` is no limit */
        bool is_named;          /* false: of the default log */
    } * lost_keys;
    size_t n_lost_keys, lost_keys_capacity;
    struct reader *readers, *start;
    size_t n_readers;
    const struct place *doubtful; /* of the start, if that may lack the state of a log */
};

static inline struct slice slice_of(const struct buffer *b) {
    return (struct slice){b->data, b->size_bytes};
}

void job_report(struct job *j, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Opens the runs over an index. With is_probe, no file changes. */
replog_status job_open_runs(const struct job *j, struct store *index, struct wal *wal,
                            const char *dir, bool is_probe, struct store **store,
                            replog_error *err);

/* ---- sources.c */

replog_status sources_lock(struct job *j, replog_error *err);
replog_status sources_open(struct job *j, replog_error *err);
/* Takes the level and this member's number from a CONFIG. */
void sources_note_config(struct job *j, const struct config *config);
/* Sets *index to that of a source, or else to that of its intact blocks, or to NULL. Fails if space
 * or memory is short, because the blocks would otherwise count as lost. */
replog_status sources_open_index(const struct job *j, const struct place *s, struct store **index,
                                 replog_error *err);
void sources_close_index(const struct job *j, const struct place *s, struct store *index);
void sources_close(struct job *j); /* keeps the locks */

/* ---- best_log.c */

/* Passes the blocks of all WALs, in the order of their first seqs. */
typedef replog_status block_visitor(struct job *j, struct place *s, void *user, replog_error *err);
replog_status best_log_merge(struct job *j, block_visitor *visit, void *user, replog_error *err);
replog_status best_log_find(struct job *j, replog_error *err);
bool best_log_has(const struct job *j, const struct block_header *h);
/* Return the ends of the stretch without a gap that has `seq`, or `seq` itself. */
uint64_t best_log_reach(const struct job *j, uint64_t seq);
uint64_t best_log_reach_back(const struct job *j, uint64_t seq);

/* ---- state.c */

/* Sets state_seq, whole_seq and tail_seq. */
replog_status state_choose(struct job *j, replog_error *err);
/* Fills the new index with that state, without the blocks of named logs. Needs the new WAL. */
replog_status state_copy(struct job *j, replog_error *err);
void state_close(struct job *j);
/* Brings the states of the logs up to state_seq, after state_close. */
replog_status state_complete(struct job *j, replog_error *err);

/* ---- answers.c */

/* The kinds of entries differ in the stores that can supply them. */
enum entry_kind {
    ENTRY_OF_STATE,   /* those with the seq of the start */
    ENTRY_OF_CATALOG, /* the same, if they have `has_ends`; failing that, earlier ones */
    ENTRY_OF_DATA,    /* also later ones, because the replay corrects entries that are too new */
    ENTRY_LOG_KEY,    /* also earlier ones, because keys.c applies the records since */
    ENTRY_USER_KEY    /* the same for the default log */
};
/* Returns true if the replay from `start` can use such entries of a store. */
bool answers_fit(const struct job *j, const struct reader *r, const struct reader *start,
                 enum entry_kind kind);
/* Gets the entry op->key of one store, and sets op->seq. */
replog_status answers_get(const struct reader *r, struct store_op *op, struct buffer *value);
/* Does the same with all stores that may know the entry. Sets *from to the one whose answer counts.
 * Returns DATA_LOSS if there is none. */
replog_status answers_decide(const struct job *j, const struct reader *start, enum entry_kind kind,
                             struct store_op *op, struct buffer *value, const struct reader **from);

/* ---- doubtful.c */

/* Needs the new index and the new WAL. */
replog_status doubtful_complete(struct job *j, replog_error *err);

/* ---- unlisted.c */

/* Derives lost and outdated states of logs from their blocks. `index` is that of j->doubtful,
 * or NULL. */
replog_status unlisted_restore(struct job *j, struct store *index, replog_error *err);

/* ---- new_log.c */

replog_status new_log_write(struct job *j, replog_error *err);
/* Drops what the old cluster had dropped, reports the missing seqs, and makes the WAL durable. */
replog_status new_log_finish(struct job *j, const struct applier *applier, replog_error *err);

/* ---- history.c */

/* Gives the new store the runs of the first directory, without copying them. */
replog_status history_inherit(struct job *j, replog_error *err);
/* Reads all blocks of the new store, fills its gaps, and reports those that stay. */
replog_status history_complete(struct job *j, const struct log_table *logs, replog_error *err);

/* ---- keys.c */

/* Returns false if out of memory. */
bool keys_note_lost(struct job *j, bool is_named, struct slice from, struct slice to);
/* Applies the records up to state_seq to the lost keys of the default log. */
replog_status keys_replay(struct job *j, replog_error *err);
/* Does the same for named logs. Needs the complete history. */
replog_status keys_derive(struct job *j, const struct log_table *logs, replog_error *err);
void keys_free(struct job *j);

/* ---- swap.c */

/* Declares the result complete. From then on, swap_finish puts it in place. */
replog_status swap_begin(const struct job *j, replog_error *err);
replog_status swap_finish(const struct recovery *r, replog_error *err);

#endif
