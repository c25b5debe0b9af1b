/* rights_store.h: the users and ACLs (rights.h) in the store. They belong to no log, so no read,
 * scan or copy of a log reaches them.
 *
 *   'y'      the number of entries (8) and confirmed_seq (8), with the seq of the table
 *   'y' KEY  since_seq (8), is_anonymous (1) and the value, with the seq of the entry */
#ifndef STATE_ENTRIES_RIGHTS_STORE_H
#define STATE_ENTRIES_RIGHTS_STORE_H

#include "state/entries/store_batch.h"
#include "state/tables/rights.h"

enum { RIGHTS_STORE_KIND = 'y' };

/* Adds the changes of a record to a batch. `t` is the table after that record. */
void rights_store_apply(struct store_batch *b, const struct rights *t, struct slice changes);
/* Reads the table, and leaves *t NULL if there is none. DATA_LOSS: an entry is missing. The caller
 * releases *t also after an error. */
replog_status rights_store_load(struct store *store, struct rights **t, replog_error *err);
/* Counts an entry of a scan. *n_left begins at 0, and is 0 again after a complete scan. */
void rights_store_count(const struct store_op *entry, uint64_t *n_left);
/* Returns the error for a scan after which entries are left. */
replog_status rights_store_miscount(replog_error *err);

#endif
