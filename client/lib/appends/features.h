/* features.h: refuses requests that older members would misunderstand. Version 0.1 ignores unknown
 * fields: it would append without the conditions, open a session without its name, and read without
 * the filters.
 *
 * Conditions and names need feature level 2, which all members support and which never falls. A
 * client proves it once: a session with a name has opened, or CloseSession has returned NOT_FOUND
 * for a session that cannot exist. A newer leader answers UNAVAILABLE until the level rises, and
 * the client waits for that. Any member serves reads, so readers check each call. */
#ifndef CLIENT_LIB_APPENDS_FEATURES_H
#define CLIENT_LIB_APPENDS_FEATURES_H

#include "client/lib/calls/client_state.h"

/* Returns FAILED_PRECONDITION, with a text for a feature that the member at `address` lacks. */
replog_status client_unsupported(replog_error *err, const char *feature, const char *address,
                                 const char *reply);
/* Adds an endpoint to *tried, which has a bit for each. Returns true if no other one is left. */
bool client_all_tried_locked(const replog_client *c, uint64_t *tried, int endpoint,
                             bool skips_unreachable);
/* Records that a call of the lane has proved the level. */
void client_level_found_locked(struct client_lane *lane);
/* Handles a failed call that should have proved the level. If an endpoint has version 0.1, and no
 * other one proves it, fails the appends that need it. Returns true if the next attempt needs no
 * pause. */
bool client_level_missing_locked(struct client_lane *lane, const struct client_call *call,
                                 const char *feature);

#endif
