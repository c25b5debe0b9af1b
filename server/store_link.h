/* store_link.h: applies the setting store_dir. DIR/store becomes a link to that directory, so the
 * commands for a stopped member need only DIR. */
#ifndef SERVER_STORE_LINK_H
#define SERVER_STORE_LINK_H

#include "replog/status.h"

/* Creates the link, and the last part of store_dir. Does nothing if that is empty.
 * FAILED_PRECONDITION: the member's store lies elsewhere, or store_dir may have that of another. */
replog_status store_link_make(const char *dir, const char *store_dir, replog_error *err);

#endif
