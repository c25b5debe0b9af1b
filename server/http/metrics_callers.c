/* Renders the usage of callers (call/usage.h). */
#include <inttypes.h>
#include <stdlib.h>

#include "base/visible.h"
#include "server/call/usage.h"
#include "server/http/http.h"
#include "server/http/metrics_text.h"

enum { MAX_CALLERS = 200 };

/* A label must be UTF-8, and two names must give two labels. So this writes the bytes of controls,
 * invalid bytes, and the characters of both escapes as %XX, like a URL. */
static void put_name(struct buffer *out, const char *name) {
    for (size_t left = strlen(name), n; left > 0; left -= n, name += n) {
        char text[VISIBLE_CHAR_BYTES];
        n = visible_char(name, left, text);
        if (!strchr("%\"\\", *text)) /* the text of a control begins with a backslash */
            buffer_append(out, name, n);
        else
            for (size_t i = 0; i < n; i++) buffer_printf(out, "%%%02X", (uint8_t)name[i]);
    }
}

static void put_labels(struct buffer *out, const struct usage_row *row, bool with_names) {
    if (!with_names) {
        buffer_printf(out, "caller_id=\"%" PRIu64, row->id);
        return;
    }
    buffer_printf(out, "user=\"");
    put_name(out, row->user);
    buffer_printf(out, "\",client=\"");
    put_name(out, row->client);
}

void metrics_render_callers(struct server *s, struct buffer *out) {
    static const struct {
        const char *name, *help;
        enum usage_figure first;
        unsigned n_kinds;
        double unit;
    } families[] = {
        {"caller_bytes_total",
         "Bytes that one of the 200 busiest callers has produced or consumed.", USAGE_BYTES,
         QUOTA_KINDS, 1},
        {"caller_requests_total", "Its requests that produce or consume, and replies of streams.",
         USAGE_REQUESTS, QUOTA_KINDS, 1},
        {"caller_other_requests_total", "Its other requests.", USAGE_OTHER_REQUESTS, 1, 1},
        {"caller_throttled_seconds_total",
         "Its waits for a quota, as the sum over its connections and calls.", USAGE_THROTTLED_MS,
         QUOTA_KINDS, 1000}};
    static const char *const kinds[QUOTA_KINDS] = {",kind=\"produce\"", ",kind=\"consume\""};
    size_t n;
    struct usage_row *rows = usage_list(s, NULL, &n);
    out->failed |= !rows;
    gauge(out, "callers", "Pairs of a user and a client id, in the last hour.", n);
    for (size_t f = 0; f < sizeof families / sizeof *families; f++) {
        head(out, families[f].name, "counter", families[f].help);
        for (size_t i = 0; rows && i < min_u64(n, MAX_CALLERS); i++) {
            for (unsigned kind = 0; kind < families[f].n_kinds; kind++) {
                buffer_printf(out, "replog_%s{", families[f].name);
                put_labels(out, &rows[i], s->options.http_log_names);
                buffer_printf(out, "\"%s} %.15g\n", families[f].n_kinds > 1 ? kinds[kind] : "",
                              (double)rows[i].totals[families[f].first + kind] / families[f].unit);
            }
        }
    }
    free(rows);
}
