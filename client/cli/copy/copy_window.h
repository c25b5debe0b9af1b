/* copy_window.h: the appends of a copy that are in flight. They have no deadlines, which could
 * leave a gap, so their client must halt at a failure (client/lib/appends/halt.h). */
#ifndef CLIENT_CLI_COPY_COPY_WINDOW_H
#define CLIENT_CLI_COPY_COPY_WINDOW_H

#include "base/thread.h"
#include "replog/client.h"

enum { WINDOW_GAP_RECORDS = 16384 }; /* hidden records in one append */

struct window {
    struct mutex mu; /* guards the rest; only the main thread changes `sent` */
    struct cond answer;
    size_t sizes_bytes[REPLOG_MAX_INFLIGHT];
    uint64_t sent, answered, size_bytes;
    uint64_t last_seq;    /* of the last answered one */
    replog_error failure; /* the first one; status 0: none */
};
/* Prepares a window that is all zeros. */
void window_init(struct window *w);
/* Frees a window, after its client was closed. */
void window_free(struct window *w);

/* Sends a batch, and clears it. window_await reports the outcome, and must follow. */
void window_send(struct window *w, replog_client *client, replog_batch *batch,
                 replog_append_options options);
/* Waits until at most that many appends and 8 MiB are in flight. Returns the first failure, or
 * DEADLINE_EXCEEDED after timeout_ms without an answer; the appends then continue. */
replog_status window_await(struct window *w, replog_client *client, uint64_t appends,
                           uint32_t timeout_ms, replog_error *err);

#endif
