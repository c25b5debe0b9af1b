/* document.h: the document /inventory.json, which only the status page uses. Not thread-safe. */
#ifndef SERVER_INVENTORY_DOCUMENT_H
#define SERVER_INVENTORY_DOCUMENT_H

#include "server/inventory/inventory.h"
#include "server/inventory/lag_history.h"
#include "server/inventory/listing.h"

enum inventory_list { INVENTORY_TOPICS, INVENTORY_GROUPS, INVENTORY_QUEUES, INVENTORY_LISTS };

/* Begins as zeros. */
struct inventory_document {
    struct inventory *inventory; /* NULL: none was measured yet */
    struct lag_history histories[INVENTORY_LISTS];
};

/* Takes ownership of a finished inventory, and frees the previous one. */
void inventory_document_renew(struct inventory_document *d, struct inventory *v);
/* Appends all lists (listing_put). With an id or a name in the parameter `topic`, `group` or
 * `queue`, appends that row as `item` instead, if it exists, with its `history` and its lists. */
void inventory_document_put(const struct inventory_document *d, const struct listing_query *query,
                            struct buffer *out);

#endif
