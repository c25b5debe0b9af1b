/* certificates.h: this member's own certificate: opens it, and watches its renewal and expiry. Only
 * for the main thread. */
#ifndef SERVER_CERTIFICATES_H
#define SERVER_CERTIFICATES_H

#include "server/call/state.h"

/* Sets s->tls and s->access, if the options name a certificate. */
replog_status certificates_open(struct server *s, replog_error *err);
/* Reads renewed files, and warns if a handshake will fail. Called about once a second. */
void certificates_check(struct server *s);

#endif
