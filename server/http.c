#include "server/http.h"

#include <inttypes.h>
#include <microhttpd.h>
#include <string.h>

#include "server/status_cache.h"

static enum MHD_Result send_buffer(struct MHD_Connection *connection, unsigned status,
                                   const char *type, struct buffer *body) {
    if (body->failed) {
        buffer_free(body);
        return MHD_NO;
    }
    struct MHD_Response *response =
        MHD_create_response_from_buffer(body->size_bytes, body->data, MHD_RESPMEM_MUST_COPY);
    buffer_free(body);
    if (!response) return MHD_NO;
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result send_line(struct MHD_Connection *connection, unsigned status,
                                 const char *line) {
    struct buffer body = {0};
    buffer_printf(&body, "%s\n", line);
    return send_buffer(connection, status, "text/plain", &body);
}

static const char *not_serving(const struct server *s, const struct replica_view *view) {
    return replica_is_draining(s->replica) ? "stopping" : replica_not_serving(view);
}

/* Returns why the cluster cannot rely on this member while another one is stopped, or NULL. */
static const char *not_ready(struct server *s) {
    struct replica_view view;
    replica_view(s->replica, &view);
    const char *why = not_serving(s, &view);
    if (why) return why;
    const struct config_member *self =
        config_find_directory(&view.config, wal_identity(replica_log(s->replica)).incarnation);
    if (!self || (self->role != MEMBER_VOTER && self->role != MEMBER_LEARNER))
        return "this member is joining or leaving the cluster";
    if (view.is_seeding) return "the store is being filled";
    if (replica_is_damaged(s->replica)) return "the log is damaged";
    if (view.space_low) return "disk space is low";
    return view.is_current ? NULL : "the log is catching up";
}

static enum MHD_Result send_ready(struct server *s, struct MHD_Connection *connection) {
    const char *why = not_ready(s);
    if (!why) return send_line(connection, MHD_HTTP_OK, "ready");
    struct buffer body = {0};
    buffer_printf(&body, "not ready: %s\n", why);
    return send_buffer(connection, MHD_HTTP_SERVICE_UNAVAILABLE, "text/plain", &body);
}

static enum MHD_Result send_leader(struct server *s, struct MHD_Connection *connection) {
    struct replica_view view;
    replica_view(s->replica, &view);
    if (view.ready && !not_serving(s, &view)) return send_line(connection, MHD_HTTP_OK, "leader");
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

static enum MHD_Result send_health(struct server *s, struct MHD_Connection *connection) {
    struct replica_view view;
    struct buffer body = {0};
    replica_view(s->replica, &view);
    const char *why = not_serving(s, &view);
    if (why && view.refused[0]) {
        buffer_printf(&body, "not serving: %s: %s\n", why, view.refused);
    } else if (why) {
        buffer_printf(&body, "not serving: %s\n", why);
    } else {
        buffer_printf(&body, "serving leader=%" PRIu64 "%s%s%s\n", view.leader,
                      replica_is_damaged(s->replica) ? ", its log is damaged" : "",
                      view.blocks_appends ? ", appends are refused" : "", view.full);
    }
    unsigned status = why ? MHD_HTTP_SERVICE_UNAVAILABLE : MHD_HTTP_OK;
    return send_buffer(connection, status, "text/plain; charset=utf-8", &body);
}

/* Escapes HTML characters in addresses, which come from --cluster or from other members. */
static void put_escaped(struct buffer *out, const char *text) {
    for (; *text; text++) {
        switch (*text) {
        case '<':
            buffer_printf(out, "&lt;");
            break;
        case '>':
            buffer_printf(out, "&gt;");
            break;
        case '&':
            buffer_printf(out, "&amp;");
            break;
        default:
            buffer_u8(out, (uint8_t)*text);
            break;
        }
    }
}

static void put_members(struct buffer *out, const struct replica_view *v) {
    buffer_printf(out, "<table border=1 cellpadding=4>\n<tr><th>member<th>address<th>match"
                       "<th>applied<th>checkpoint<th>lag bytes<th>online</tr>\n");
    for (uint32_t i = 0; i < v->config.n_members; i++) {
        const struct config_member *m = &v->config.members[i];
        buffer_printf(out, "<tr><td>%" PRIu64 "%s<td>", m->id, m->id == v->leader ? " leads" : "");
        put_escaped(out, m->address);
        const struct replica_member *p = NULL;
        for (unsigned k = 0; k < v->n_peers; k++) {
            if (v->peers[k].id == m->id) p = &v->peers[k];
        }
        if (p && v->role == RAFT_LEADER) {
            buffer_printf(out, "<td>%" PRIu64 "<td>%" PRIu64 "<td>%" PRIu64 "<td>%" PRIu64 "<td>%s",
                          p->match_seq, p->applied_seq, p->checkpoint_seq, p->lag_bytes,
                          m->id == v->self ? "this"
                          : p->online      ? "yes"
                                           : "no");
        } else {
            buffer_printf(out, "<td><td><td><td><td>%s", m->id == v->self ? "this" : "");
        }
        buffer_printf(out, "</tr>\n");
    }
    buffer_printf(out, "</table>\n");
}

static void put_holders(struct buffer *out, struct server *s, const struct replica_view *v) {
    struct replica_holding holding[REPLICA_MAX_HOLDING];
    unsigned n_holding = v->n_holding ? replica_holding(s->replica, holding) : 0;
    if (v->n_held_by + n_holding == 0) return;
    buffer_printf(out, "<p>Truncation waits for:</p>\n<ul>\n");
    for (unsigned i = 0; i < v->n_held_by; i++)
        buffer_printf(out, "<li>member %" PRIu64 " (checkpoint %" PRIu64 ")\n", v->held_by[i].id,
                      v->held_by[i].checkpoint_seq);
    for (unsigned i = 0; i < n_holding; i++)
        buffer_printf(out, "<li>consumer %s (position %" PRIu64 ")\n", holding[i].consumer,
                      holding[i].next_seq);
    buffer_printf(out, "</ul>\n");
}

static enum MHD_Result send_page(struct server *s, struct MHD_Connection *connection) {
    struct replica_view v;
    struct buffer out = {0};
    replica_view(s->replica, &v);
    const char *why = replica_not_serving(&v);
    buffer_printf(&out,
                  "<!doctype html><meta charset=utf-8><title>replog member %" PRIu64
                  "</title>\n<h1>replog member %" PRIu64 "</h1>\n<p>%s</p>\n<pre>\n",
                  v.self, v.self, why ? why : "serving");
    buffer_printf(&out,
                  "role        %s%s\nterm        %" PRIu64 "\nleader      %" PRIu64
                  "\ncluster     %016" PRIx64 "\n",
                  raft_role_name(v.role), v.ready ? ", ready" : "", v.term, v.leader, v.cluster_id);
    buffer_printf(&out,
                  "first seq   %" PRIu64 "\nlast seq    %" PRIu64 "\ndurable     %" PRIu64
                  "\ncommitted   %" PRIu64 "\napplied     %" PRIu64 "\ncheckpoint  %" PRIu64 "\n",
                  v.first_seq, v.last_seq, v.durable_seq, v.commit_seq, v.applied_seq,
                  v.checkpoint_seq);
    buffer_printf(&out,
                  "safe seq    %" PRIu64 "\ndrop up to  %" PRIu64 "\nsessions    %" PRIu64
                  "\nlog files   %u, %" PRIu64 " bytes\ndisk space  %s\n</pre>\n",
                  v.safe_seq, v.drop_upto, v.sessions, wal_n_segments(replica_log(s->replica)),
                  wal_size_bytes(replica_log(s->replica)), v.space_low ? "short" : "enough");
    put_members(&out, &v);
    put_holders(&out, s, &v);
    buffer_printf(&out, "<p><a href=/metrics>metrics</a> <a href=/health>health</a></p>\n");
    return send_buffer(connection, MHD_HTTP_OK, "text/html; charset=utf-8", &out);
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
    if (strcmp(url, "/live") == 0) return send_line(connection, MHD_HTTP_OK, "alive");
    if (!atomic_load(&s->is_started))
        return send_line(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                         "not serving: opening the log and the store, or waiting for disk space");
    if (strcmp(url, "/status.json") == 0) return send_status(s, connection, state);
    if (strcmp(url, "/leader") == 0) return send_leader(s, connection);
    if (strcmp(url, "/health") == 0) return send_health(s, connection);
    if (strcmp(url, "/ready") == 0) return send_ready(s, connection);
    if (strcmp(url, "/") == 0) return send_page(s, connection);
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
