/* traces.h: what the blocks of each named log show of its state, if the catalog may be wrong. */
#ifndef RECOVER_TRACES_H
#define RECOVER_TRACES_H

#include "recover/recover_impl.h"

struct trace {
    struct log_state state;     /* without `is_listed`, the id is 0 until an entry shows it */
    bool is_listed;             /* the catalog has its state */
    bool exists;                /* that, a consumer or a block shows it */
    uint64_t listed_seq;        /* the end of that state */
    uint64_t floor_seq;         /* earlier blocks were trimmed or deleted */
    uint64_t created_seq;       /* of the first CREATE after the last DELETE in the WAL, or 0 */
    struct log_record creation; /* without its slices */
    struct seq_range uncounted; /* its blocks here are lost, with their number; from 0: none */
    unsigned flags;             /* of the blocks after listed_seq, as in their headers */
};

struct traces {
    struct job *j;
    struct trace *items; /* in the order of the names */
    size_t n, capacity;
    struct buffer deleted_ids; /* in the WAL, with 8 bytes each */
};

/* Reads the new catalog, the new WAL, and the store of j->doubtful, whose index is given. */
replog_status traces_find(struct traces *t, struct store *index, replog_error *err);
/* Finds or adds a name, which moves other items. Returns NULL if out of memory. */
struct trace *traces_get(struct traces *t, struct slice name);

#endif
