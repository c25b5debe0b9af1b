/* replog/connection.h: opening and closing a client.
 *
 * It is a part of replog/client.h, which has the rules for threads, deadlines and failures. */
#ifndef REPLOG_CONNECTION_H
#define REPLOG_CONNECTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "replog/limits.h"
#include "replog/status.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct replog_client replog_client;

/* `window` and `window_bytes` limit the appends that have no reply yet. */
typedef struct replog_client_options {
    uint32_t timeout_ms;   /* default limit of a call, including its retries; 0 means 10000 */
    uint32_t window;       /* number of appends, at most REPLOG_MAX_INFLIGHT; 0 means 256 */
    uint64_t window_bytes; /* their total size; 0 means 16 MiB */
    bool no_session;       /* appends are not deduplicated, and not repeated if their outcome is
                              unknown */
    /* Continues the session of the last client with that name, and ends it (see "Failed appends" in
     * client.h). The first append does that, or replog_get_session. 1 to REPLOG_MAX_NAME_BYTES
     * letters, digits, and .-_:/@+=#; NULL: none. Copied. Appends with REPLOG_ACK_ALL then share
     * the session and its order, so one that waits for an absent member delays the later ones.
     * Appends with REPLOG_ACK_LEADER have no session: they can still succeed after another client
     * has taken over the name. */
    const char *session_name;
    bool fixed_endpoints; /* uses only the given endpoints, for example a load balancer, and lets
                              members forward its calls. Otherwise the client connects to the leader,
                              which is faster, at the address that the members name */
    /* TLS is used if tls_ca or tls_cert is given. These are names of PEM files: the authorities
     * that have signed the members' certificates (NULL: those that the system trusts), and the
     * client's own certificate with its private key (NULL: none). They are read again when they
     * change. */
    const char *tls_ca, *tls_cert, *tls_key;
    const char *token;   /* a token or USER:PASSWORD instead of a certificate; needs TLS. Copied */
    uint64_t cluster_id; /* uses only this cluster; 0: the first one that replies */
    /* Names the program for quotas and `replog top`. Up to REPLOG_MAX_CLIENT_ID_BYTES printable
     * ASCII characters, without a space at either end; NULL or empty: none. Copied. */
    const char *client_id;
} replog_client_options;

/* Creates a client; replog_client_close frees it. `endpoints` is "HOST:PORT,HOST:PORT,...", with
 * any members of the cluster. List several, so that the client can connect while one is down. Does
 * not wait for a connection. Ignores spaces around endpoints, and empty entries. `options` may be
 * NULL. INVALID_ARGUMENT: malformed endpoints or options, or a certificate that cannot be used;
 * RESOURCE_EXHAUSTED: out of memory. */
replog_status replog_client_open(const char *endpoints, const replog_client_options *options,
                                 replog_client **client, replog_error *err);
/* Returns the id of the client's cluster; 0 before the first reply. */
uint64_t replog_client_cluster_id(replog_client *client);
/* Declares that the program takes values up to REPLOG_MAX_LARGE_VALUE_BYTES from all calls of this
 * client, and batches up to the other large limits. Its producers then accept such values for named
 * logs. Call it before the first read. Without it, a large batch arrives in pieces, and a large
 * value causes FAILED_PRECONDITION with REPLOG_CAUSE_LARGE_VALUE. */
void replog_client_take_large(replog_client *client);
/* Ends all appends in flight with CANCELLED, waits for callbacks and for calls of other threads,
 * and frees the client. Before that, call replog_flush to complete the appends. Must not be called
 * in a callback. Ignores NULL. For the handle of a log, it only frees that handle.
 *
 * It first stores the committed positions of open readers, within the timeout of the client. Open
 * readers, scans and workers then return CANCELLED, and still have to be closed. The jobs of such
 * workers only return after their leases. */
void replog_client_close(replog_client *client);

#ifdef __cplusplus
}
#endif
#endif
