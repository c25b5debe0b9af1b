/* archived.h: the entries of the store that describe the archive, and reads of them. A piece is the
 * smallest part of an object that is read or trimmed: some whole blocks of one log. The entries
 * follow the conventions of history.h.
 *
 *   'a'               struct archive_state: its numbers in their order, and the inherited ids
 *   'o' ID LAST_SEQ   a piece of that log: the fields of struct archived_piece, in their order
 *   'x' OBJECT_ID     garbage: the hash of an object that no log uses. The entry's seq is that of
 *                     the PLAN, RETIRE or REWRITE that made the object garbage
 *
 * Thread-safe, except that a cursor belongs to one thread at a time. All functions pass on the
 * errors of the store, and return DATA_LOSS for a malformed entry. */
#ifndef STATE_ENTRIES_ARCHIVED_H
#define STATE_ENTRIES_ARCHIVED_H

#include "state/tables/log_table.h"
#include "state/entries/store_batch.h"

struct archived_piece {
    struct archive_object object;
    uint64_t log_id;
    uint64_t offset; /* in the object */
    struct log_mark before;
    struct archive_piece piece;
};

/* ---- Changes, for the applier */

void archived_put_state(struct store_batch *b, const struct archive_state *state);
/* Adds the pieces of an ADD or a REWRITE that has had its effect. `before` is the mark before the
 * first piece. */
void archived_add(struct store_batch *b, const struct archive_record *add, struct log_mark before);
/* Enters the object as garbage from `seq` on. */
void archived_put_garbage(struct store_batch *b, struct archive_object object, uint64_t seq);
void archived_delete_garbage(struct store_batch *b, struct archive_object object);
void archived_delete_pieces(struct store_batch *b, const struct archive_range *range);

/* ---- Reads */

enum { ARCHIVED_STATE = 'a', ARCHIVED_PIECES = 'o' };
replog_status archived_decode_piece(const struct store_op *entry, struct archived_piece *piece,
                                    replog_error *err);

/* Sets *state to zeros if the archive was never enabled. */
replog_status archived_get_state(struct store *store, struct archive_state *state,
                                 replog_error *err);

struct archived_cursor {
    struct store *store;
    struct store_scan *scan; /* NULL: it is closed */
    uint64_t applied_seq;    /* the cursor sees the store as of this seq */
};
/* Opens a cursor at the first piece of a log that ends at `seq` or later. The cursor continues with
 * the logs with higher ids. Pieces that were trimmed are included until they are retired. */
replog_status archived_open(struct archived_cursor *c, struct store *store, uint64_t log_id,
                            uint64_t seq, replog_error *err);
/* Returns the next piece. NOT_FOUND: no piece is left, without an error text. */
replog_status archived_next(struct archived_cursor *c, struct archived_piece *piece,
                            replog_error *err);
void archived_close(struct archived_cursor *c); /* ignores a closed cursor */
/* Finds the first piece of a log that ends at `seq` or later, like archived_next. */
replog_status archived_find(struct store *store, uint64_t log_id, uint64_t seq,
                            struct archived_piece *piece, replog_error *err);
/* Finds the object of the first piece at (log_id, seq) or later, in any log, like archived_next.
 * `seq` must not lie after the first piece of that object. */
replog_status archived_find_object(struct store *store, uint64_t log_id, uint64_t seq,
                                   struct archive_range *range, replog_error *err);
/* Finds the first object from from_id on that was retired after after_seq, like archived_next. */
replog_status archived_find_retired(struct store *store, uint64_t from_id, uint64_t after_seq,
                                    struct archive_object *object, replog_error *err);
/* Returns NOT_FOUND unless the object with that id is garbage. */
replog_status archived_get_garbage(struct store *store, uint64_t id, replog_error *err);
/* Fills a FORGET record with objects from from_id on that have been garbage since upto_seq or
 * earlier, and that no ADD can still give to a log. */
replog_status archived_find_garbage(struct store *store, uint64_t from_id, uint64_t upto_seq,
                                    struct archive_record *forget, replog_error *err);

#endif
