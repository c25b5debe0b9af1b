/* meter.h: renews the inventory and the server's group_board on a read worker, from this member's
 * store. The run loop takes no part, and requests only read the last result. */
#ifndef SERVER_INVENTORY_METER_H
#define SERVER_INVENTORY_METER_H

#include "server/call/state.h"
#include "server/inventory/inventory.h"
#include "server/inventory/listing.h"

/* Follows replica_run. The meter ends with replica_drain, and is never freed. */
replog_status inventory_meter_start(struct server *s, replog_error *err);
/* Appends /inventory.json (document.h). Never waits for the disk. Thread-safe. */
void inventory_meter_put(struct inventory_meter *m, const struct listing_query *query,
                         struct buffer *out);
/* Does likewise with `render`. The inventory is empty if `m` is NULL, or has measured none yet. */
void inventory_meter_render(struct inventory_meter *m,
                            void (*render)(const struct inventory *v, struct buffer *out),
                            struct buffer *out);

#endif
