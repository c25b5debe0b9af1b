#include "server/http/http.h"

#include <inttypes.h>
#include <microhttpd.h>
#include <string.h>

#include "server/http/page.h"
#include "server/inventory/meter.h"
#include "server/status/status_cache.h"

/* Queues and releases `response`, which is NULL if there was no memory for it. */
static enum MHD_Result send_response(struct MHD_Connection *connection, unsigned status,
                                     const char *type, struct MHD_Response *response) {
    if (!response) return MHD_NO;
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    (void)MHD_add_response_header(response, "Content-Security-Policy", page_policy);
    (void)MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result send_buffer(struct MHD_Connection *connection, unsigned status,
                                   const char *type, struct buffer *body) {
    if (body->failed) {
        buffer_free(body);
        return MHD_NO;
    }
    struct MHD_Response *response =
        MHD_create_response_from_buffer(body->size_bytes, body->data, MHD_RESPMEM_MUST_COPY);
    buffer_free(body);
    return send_response(connection, status, type, response);
}

static enum MHD_Result send_line(struct MHD_Connection *connection, unsigned status,
                                 const char *line) {
    struct buffer body = {0};
    buffer_printf(&body, "%s\n", line);
    return send_buffer(connection, status, "text/plain", &body);
}

/* Answers with `yes`, or with the reason why this member lacks the need. */
static enum MHD_Result send_probe(struct server *s, struct MHD_Connection *connection,
                                  enum need need, const char *yes) {
    const char *why = fitness_text(replica_lacks(s->replica, need));
    if (!why) return send_line(connection, MHD_HTTP_OK, yes);
    struct buffer body = {0};
    buffer_printf(&body, "not %s: %s\n", yes, why);
    return send_buffer(connection, MHD_HTTP_SERVICE_UNAVAILABLE, "text/plain", &body);
}

static enum MHD_Result send_leader(struct server *s, struct MHD_Connection *connection) {
    struct replica_view view;
    replica_view(s->replica, &view);
    if (view.ready && replica_lacks(s->replica, NEED_HEALTH) == AILMENT_NONE)
        return send_line(connection, MHD_HTTP_OK, "leader");
    return send_line(connection, MHD_HTTP_SERVICE_UNAVAILABLE, "not the leader");
}

static enum MHD_Result send_status(struct server *s, struct MHD_Connection *connection,
                                   void **state) {
    struct buffer body = {0};
    bool has_waited = *state == s->status_cache;
    *state = s->status_cache;
    enum status_cache_outcome outcome = status_cache_get(s, connection, !has_waited, &body);
    if (outcome == STATUS_CACHE_SUSPENDED) return MHD_YES;
    if (outcome == STATUS_CACHE_FOUND)
        return send_buffer(connection, MHD_HTTP_OK, "application/json", &body);
    return send_line(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                     "the status is being gathered; try again in a second");
}

static const char *find_parameter(void *connection, const char *name) {
    return MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, name);
}

static enum MHD_Result send_inventory(struct server *s, struct MHD_Connection *connection) {
    struct buffer body = {0};
    inventory_meter_put(s->inventory, &(struct listing_query){find_parameter, connection}, &body);
    return send_buffer(connection, MHD_HTTP_OK, "application/json", &body);
}

static enum MHD_Result send_health(struct server *s, struct MHD_Connection *connection) {
    struct replica_view view;
    struct buffer body = {0};
    replica_view(s->replica, &view);
    enum ailment ailment = replica_lacks(s->replica, NEED_HEALTH);
    const char *why = fitness_text(ailment);
    if (view.refused[0] && (fitness_is_refusal(ailment) || ailment == AILMENT_DIVERGED)) {
        buffer_printf(&body, "not serving: %s: %s\n", why, view.refused);
    } else if (why) {
        buffer_printf(&body, "not serving: %s%s\n", why,
                      view.space_low ? ", and its disk is full" : "");
    } else {
        buffer_printf(&body, "serving leader=%" PRIu64 "%s%s%s\n", view.leader,
                      replica_is_damaged(s->replica) ? ", its log is damaged" : "",
                      view.blocks_appends ? ", appends are refused" : "", view.full);
    }
    unsigned status = why ? MHD_HTTP_SERVICE_UNAVAILABLE : MHD_HTTP_OK;
    return send_buffer(connection, status, "text/plain; charset=utf-8", &body);
}

static enum MHD_Result send_file(struct MHD_Connection *connection, const struct page_file *file) {
    const struct MHD_IoVec body = {file->data, file->size_bytes};
    return send_response(connection, MHD_HTTP_OK, file->content_type,
                         MHD_create_response_from_iovec(&body, 1, NULL, NULL));
}

enum MHD_Result http_handle(void *user, struct MHD_Connection *connection, const char *url,
                            const char *method, const char *version, const char *upload,
                            size_t *upload_bytes, void **state) {
    static int seen;
    struct server *s = user;
    (void)version;
    (void)upload;
    if (!*state) { /* only the headers have arrived; the answer is queued in the next call */
        *state = &seen;
        return MHD_YES;
    }
    *upload_bytes = 0; /* ignores a body */
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0)
        return send_line(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET is supported");
    bool is_started = atomic_load(&s->is_started);
    if (strcmp(url, "/live") == 0)
        return is_started ? send_probe(s, connection, NEED_LOOP, "alive")
                          : send_line(connection, MHD_HTTP_OK, "alive");
    const struct page_file *file = page_find(url);
    if (file) return send_file(connection, file);
    if (!is_started)
        return send_line(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                         "not serving: opening the log and the store, or waiting for disk space");
    if (strcmp(url, "/status.json") == 0) return send_status(s, connection, state);
    if (strcmp(url, "/inventory.json") == 0) return send_inventory(s, connection);
    if (strcmp(url, "/leader") == 0) return send_leader(s, connection);
    if (strcmp(url, "/health") == 0) return send_health(s, connection);
    if (strcmp(url, "/ready") == 0) return send_probe(s, connection, NEED_READY, "ready");
    if (strcmp(url, "/metrics") == 0) {
        struct buffer body = {0};
        metrics_render(s, &body);
        return send_buffer(connection, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8",
                           &body);
    }
    return send_line(
        connection, MHD_HTTP_NOT_FOUND,
        "not found; there are /, /live, /health, /ready, /leader, /status.json and /metrics");
}
