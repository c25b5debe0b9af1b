/* store_link.h: a store on a second volume. DIR/store is a link to it, so the commands for a
 * stopped member need only DIR.
 *
 * A copy of DIR has a link to the same store, and a volume can be attached to the wrong machine. So
 * the store has the file STORE_OWNER, which identifies the one link that may use it. DIR has the
 * same file, by which a moved directory proves that the store was its own. */
#ifndef DISK_STORE_LINK_H
#define DISK_STORE_LINK_H

#include "replog/status.h"

#define STORE_OWNER "OWNER"

/* Creates the link, and the last part of store_dir. Does nothing if that is empty.
 * FAILED_PRECONDITION: the member's store lies elsewhere, or store_dir may have that of another. */
replog_status store_link_make(const char *dir, const char *store_dir, replog_error *err);
/* Returns FAILED_PRECONDITION if the link leads nowhere, or to the store of another link. */
replog_status store_link_check(const char *dir, replog_error *err);
/* Makes the link the owner of its store. A store within `dir` gets no owner. */
replog_status store_link_claim(const char *dir, replog_error *err);
/* Does the same after a move, if the store has belonged to the original. */
replog_status store_link_accept(const char *dir, replog_error *err);

#endif
