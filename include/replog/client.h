/* replog/client.h: the client library.
 *
 * A client connects to any of its endpoints, finds the leader, and finds the new one after a
 * change. Appends are exactly-once: the client opens a session with the cluster and numbers its
 * appends. An append that it repeats after a lost connection or a change of leader is not appended
 * twice.
 *
 *     replog_client *c, *orders;
 *     replog_error err;
 *     if (replog_client_open("127.0.0.1:7401,127.0.0.1:7402", NULL, &c, &err)) die(err.text);
 *     if (replog_client_log(c, "orders", &orders, &err)) die(err.text);
 *     replog_batch *b = replog_batch_new();
 *     replog_batch_put(b, "k", 1, "v", 1, NULL);
 *     replog_append_result r;
 *     if (replog_append(orders, b, NULL, &r, &err)) die(err.text);
 *     replog_batch_free(b);
 *     replog_client_close(orders);
 *     replog_client_close(c);
 *
 * replog_create_log creates a named log such as "orders". The client itself uses the default log.
 *
 * Parts: this header includes the following ones, which have the declarations.
 *
 *     connection.h   opening and closing a client
 *     append.h       batches, appends, and sessions with a name
 *     store.h        gets and scans
 *     reader.h       readers and their positions
 *     consumers.h    consumers, and the jobs of shared ones
 *     named_logs.h   named logs and their handles
 *     admin.h        truncation, status and members
 *
 * Threads: any number of threads may use a client at the same time. A batch, a reader and a scan
 * may be used by one thread at a time. A client starts one thread. In addition, the first client
 * starts the threads of the transport, which all clients of the process share.
 *
 * Processes: a client belongs to the process that opened it, and so do its handles, readers and
 * scans. In a child of fork(), their functions return FAILED_PRECONDITION at once, or have no
 * effect if they return no status. They never affect the parent, and closing them frees nothing.
 * The child may open new clients. If a callback calls fork(), its thread ends in the child when it
 * returns.
 *
 * Exit: the library does not wait for appends when the process ends. Call replog_flush first. If
 * appends are in flight after exit() or the end of main, one line on standard error reports that
 * they may be lost. It follows the application's exit handlers, and calls no callback. A child of
 * fork() reports only its own appends. Until the process has ended, a reply still runs its
 * callback: close the client before the data of callbacks become invalid. Such a line also reports
 * committed positions that are not stored: close their readers, or the client, first. The exit
 * status 0 becomes 1 then, and if a record of a producer or of replog_append_async has no result.
 *
 * Order: the appends of one thread enter the log in the order of its calls. There are two
 * exceptions. Appends with REPLOG_ACK_ALL are sent separately, one at a time, so that an absent
 * member does not delay other appends. They are only ordered relative to each other. The client
 * retries an append without a session that the cluster rejected for lack of space. Such an append
 * may enter the log after later appends of the same thread.
 *
 * Callbacks run on threads of the library: one at a time for each client, in the order of the
 * appends. Exception: if the deadline of an append passes, its callback does not wait for those of
 * earlier appends. A callback must not block, because the client processes no other replies until
 * the callback returns. It may call replog_append_async, which then returns RESOURCE_EXHAUSTED
 * instead of waiting for space in the window. Functions that wait for the cluster return
 * FAILED_PRECONDITION in a callback.
 *
 * Deadlines: every call has one. It is computed from the timeout_ms of the call, or from that of
 * the client if the call has none (0). Until the deadline, the client tries to find a member that
 * can process the call, and pauses for 20 to 500 ms between attempts. If neither has a timeout_ms,
 * the default one of an append or a flush starts again whenever an earlier append is answered. So a
 * long queue does not fail while the cluster slows its writers down. While a quota holds
 * appends, all timeouts of appends, producers and flushes start again.
 *
 * Failed appends: "unknown" means that the records may or may not be in the log.
 *
 *     DEADLINE_EXCEEDED      unknown
 *     UNAVAILABLE            unknown; only without a session (REPLOG_ACK_LEADER, no_session)
 *     FAILED_PRECONDITION    unknown if the cluster, which stores a limited number of sessions,
 *                            evicted the client's session after the append was sent, or if the
 *                            session has ended because of another append
 *     CANCELLED              unknown: the client was closed
 *     ALREADY_EXISTS         the log has other records with this number of the session. Later
 *                            appends use a new session, or fail if the session has a name
 *     all others             nothing was appended, if a member refused the first attempt
 *
 * Only the field `outcome` of replog_error has the answer for each append. A proxy can cause any
 * status after the records were appended. An append that was sent stays in the window after its
 * deadline, until its outcome is known, because later appends depend on its number.
 *
 * A refused append never blocks later ones. If an earlier attempt of it may be in the log, its
 * session ends, and later appends that were already sent fail with an unknown outcome. The others
 * use a new session. If the session has a name, they fail with FAILED_PRECONDITION instead. Such a
 * session outlasts refusals that would stop any append, such as PERMISSION_DENIED. If the client
 * appends to named logs, it does so only until the deadline of the refused append.
 *
 * A new client has a new session, and cannot complete the appends of another client. With the
 * option session_name, it continues the session of the last client with that name, whose appends
 * all fail from then on: two processes never append at the same time. replog_get_session
 * returns to a restarted process what its predecessor has appended last.
 *
 * Clusters: a client stays with the cluster that has replied first, and skips endpoints of other
 * ones. If all endpoints belong to others, for example after a restore, calls fail with
 * FAILED_PRECONDITION. Open a new client then.
 *
 * Versions: a client skips members that are too old for it. If all endpoints are, calls fail at
 * once with FAILED_PRECONDITION and REPLOG_CAUSE_OLD_MEMBERS, and change nothing.
 *
 * Positions: a seq is valid in one cluster only. Save the cluster's id with it (replog_position),
 * and a restored or new cluster refuses it instead of returning other records. */
#ifndef REPLOG_CLIENT_H
#define REPLOG_CLIENT_H

#include "replog/connection.h"
#include "replog/append.h"
#include "replog/store.h"
#include "replog/reader.h"
#include "replog/consumers.h"
#include "replog/named_logs.h"
#include "replog/admin.h"

#endif
