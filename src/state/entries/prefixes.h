/* prefixes.h: the blocks that a member has already when it copies a store. Of each named log, these
 * are all blocks up to some seq. Committed blocks are equal on all members, so a source can omit
 * them. Not thread-safe. */
#ifndef STATE_ENTRIES_PREFIXES_H
#define STATE_ENTRIES_PREFIXES_H

#include "state/entries/history.h"

struct log_prefix {
    uint64_t id;        /* must be the first field */
    uint64_t floor_seq; /* the member has dropped the blocks below it; may be 0 */
    uint64_t last_seq;  /* of its last block; 0: it has none */
    uint64_t hash;      /* of that block, which covers the history before it */
    struct log_mark end;
};

/* Begins as zeros. */
struct prefixes {
    struct log_prefix *items; /* in the order of their ids */
    size_t n, capacity;
    bool is_all; /* stands for all blocks of all named logs */
};
extern const struct prefixes prefixes_all;

/* Adds a prefix with a higher id than all others. Returns false if out of memory. */
bool prefixes_add(struct prefixes *p, const struct log_prefix *prefix);
struct log_prefix *prefixes_find(const struct prefixes *p, uint64_t id); /* NULL: none */
/* Returns the prefix of a log; zeros if it has none, or if `p` is NULL. */
struct log_prefix prefixes_of(const struct prefixes *p, const struct log_state *log);
/* Returns the lowest seq at which a block after the prefix may end. */
uint64_t prefixes_next_seq(const struct prefixes *p, uint64_t id);
/* Moves the end of a prefix past a block. */
void prefix_advance(struct log_prefix *prefix, const struct history_block *block);
void prefixes_free(struct prefixes *p); /* sets *p to zeros */

/* Each prefix takes its seven numbers, of 8 bytes each. */
void prefixes_encode(const struct prefixes *p, struct buffer *out);
/* Fills an empty list. Returns false if the bytes are malformed, or if out of memory. */
bool prefixes_decode(struct slice bytes, struct prefixes *p);

struct prefix_match {
    bool differs; /* the prefixes belong to another history */
    uint64_t had_bytes,
        lacked_bytes; /* of the store's blocks within the prefixes, and after them */
};
/* Compares the prefixes with a store that has applied at least as much as their owner. Removes
 * those of logs that the store lacks, so that a scan notices blocks without a state. */
replog_status prefixes_compare(struct prefixes *p, struct store *store, struct prefix_match *match,
                               replog_error *err);

#endif
