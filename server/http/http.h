/* http.h: serves /live, /health, /ready, /metrics and the status page, with libmicrohttpd. */
#ifndef SERVER_HTTP_HTTP_H
#define SERVER_HTTP_HTTP_H

#include <microhttpd.h>

#include "base/bytes.h"
#include "server/call/state.h"

/* Listens on options.http, unless that is empty. If that fails, returns UNAVAILABLE with the
 * address in the error text. */
replog_status http_start(struct server *s, replog_error *err);
void http_stop(struct server *s);
/* Uses new certificates if the files have changed. Call it about once a second, on the thread that
 * has called http_start. */
void http_refresh(struct server *s);

/* Answers a request: a callback of libmicrohttpd, whose user is the server (http.c). */
enum MHD_Result http_handle(void *user, struct MHD_Connection *connection, const char *url,
                            const char *method, const char *version, const char *upload,
                            size_t *upload_bytes, void **state);

/* Appends all metrics in the text format of Prometheus (metrics.c). */
void metrics_render(struct server *s, struct buffer *out);
/* Each of these appends a part of them, and has a file such as metrics_process.c. */
void metrics_render_process(const struct server *s, struct buffer *out);
void metrics_render_groups(struct server *s, struct buffer *out);
void metrics_render_callers(struct server *s, struct buffer *out);

#endif
