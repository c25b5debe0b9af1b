#include "client/cli/admin/top_callers.h"

#include <inttypes.h>

#include "base/error.h"
#include "client/cli/common/direct.h"
#include "client/cli/common/terminal.h"
#include "replog.pb-c.h"

enum { LIMIT_MS = 2000 }; /* for each member, unless the user has given a timeout */

/* ---- Requests */

static replog_status ask(const struct cli *cli, const replog_member_status *m,
                         struct top_callers *c, replog_error *err) {
    Replog__V1__ListCallersRequest request = REPLOG__V1__LIST_CALLERS_REQUEST__INIT;
    ProtobufCMessage *reply;
    request.by_client = c->by_client;
    replog_status status = direct_call(cli, m->address, &replog__v1__admin__descriptor,
                                       "ListCallers", &request.base, &reply, err);
    if (status == REPLOG_UNIMPLEMENTED)
        return error_set(err, status, "its version does not count callers: upgrade it");
    if (status) return status;
    const uint64_t id = ((const Replog__V1__ListCallersReply *)(void *)reply)->member;
    if (id != m->id)
        status = error_set(err, REPLOG_UNAVAILABLE, "member %" PRIu64 " replies at its address %s",
                           id, m->address);
    else if (!callers_add_reply(&c->sum, reply))
        status = error_no_memory(err, "the callers");
    protobuf_c_message_free_unpacked(reply, NULL);
    return status;
}

replog_status top_callers_poll(const struct cli *cli, const replog_cluster_status *status,
                               struct top_callers *c, replog_error *err) {
    struct cli brief = *cli;
    if (!brief.timeout_ms) brief.timeout_ms = LIMIT_MS;
    c->sum = (struct callers){.rows = c->sum.rows};
    c->n_missing = 0;
    for (uint32_t i = 0; i < status->n_members; i++) {
        struct top_missing *missing = &c->missing[c->n_missing];
        missing->id = status->members[i].id;
        if (ask(&brief, &status->members[i], c, &missing->err)) c->n_missing++;
    }
    callers_sum(&c->sum);
    if (!c->n_missing || c->n_missing < status->n_members) return REPLOG_OK;
    return error_set(err, c->missing[0].err.status, "member %" PRIu64 ": %.400s", c->missing[0].id,
                     c->missing[0].err.text);
}

/* ---- Text */

/* Writes a number with up to 5 characters, such as 0.2, 17, 1.5M or 120M. */
static void put_number(struct buffer *b, int width, double value, double step) {
    static const char *const units[] = {"", "K", "M", "G", "T", "P", "E"};
    char text[32];
    size_t i = 0;
    for (; value >= 999.5 && i + 1 < sizeof units / sizeof *units; i++) value /= step;
    (void)snprintf(text, sizeof text, "%.*f%s", value > 0 && value < 9.95, value, units[i]);
    buffer_printf(b, "%*s", width, text);
}

/* Returns true if the quota is not one for exactly the row's user or client id. */
static bool is_marked(const struct top_callers *c, const struct callers_flow *f) {
    return f->quota && f->scope != (c->by_client ? CALLERS_OF_CLIENT : CALLERS_OF_USER);
}

static void put_row(struct buffer *b, const struct top_callers *c, const struct callers_row *r) {
    double throttled_ms = 0;
    for (const struct callers_flow *f = r->flows; f < r->flows + CALLERS_FLOWS; f++) {
        put_number(b, 7, f->bytes_per_s, 1024);
        put_number(b, 6, f->requests_per_s, 1000);
        if (f->quota)
            put_number(b, 6, (double)f->quota, 1024);
        else
            buffer_printf(b, "%6s", "-");
        buffer_printf(b, "%c ", is_marked(c, f) ? '*' : ' ');
        throttled_ms += f->throttled_ms_per_s;
    }
    put_number(b, 5, r->other_requests_per_s, 1000);
    buffer_printf(b, "%8.2f s  %s", throttled_ms / 1000, r->name[0] ? "" : "-");
    terminal_field(b, r->name, strlen(r->name));
    buffer_u8(b, '\n');
}

/* The notes come first, because a terminal clips the end. */
void top_callers_text(struct buffer *b, const struct top_callers *c) {
    bool has_mark = false;
    for (const struct top_missing *m = c->missing; m < c->missing + c->n_missing; m++) {
        buffer_printf(b, "Missing  member %" PRIu64 ": ", m->id);
        terminal_field(b, m->err.text, strlen(m->err.text));
        buffer_u8(b, '\n');
    }
    if (c->sum.n_omitted)
        buffer_printf(b, "Omitted  %" PRIu64 " less busy rows of the members\n", c->sum.n_omitted);
    if (c->sum.is_own_user) buffer_printf(b, "Shown    only your user; the role admin shows all\n");
    for (size_t i = 0; i < c->sum.n * CALLERS_FLOWS; i++)
        has_mark |= is_marked(c, &c->sum.rows[i / CALLERS_FLOWS].flows[i % CALLERS_FLOWS]);
    buffer_printf(b, "Figures  a second, over the last 5 to 10 s%s\n\n",
                  !has_mark      ? ""
                  : c->by_client ? "; * marks the quota of its busiest user"
                                 : "; * marks the quota of its busiest client id");
    buffer_printf(b, "PRODUCE  REQS QUOTA  CONSUME  REQS QUOTA  OTHER THROTTLED  %s\n",
                  c->by_client ? "CLIENT" : "USER");
    for (size_t i = 0; i < c->sum.n; i++) put_row(b, c, &c->sum.rows[i]);
}

/* ---- JSON */

static void put_flow(struct buffer *b, const char *name, const struct callers_flow *f) {
    static const char *const scopes[] = {"pair", "user", "client"};
    json_open_object(b, name);
    json_members(b, JSON_DECIMAL("bytes_per_s", f->bytes_per_s, 0),
                 JSON_DECIMAL("requests_per_s", f->requests_per_s, 1),
                 JSON_DECIMAL("throttled_ms_per_s", f->throttled_ms_per_s, 0));
    json_optional_member(b, "quota", f->quota > 0, f->quota);
    if (f->quota)
        json_text_member(b, "quota_of", scopes[f->scope]);
    else
        json_null_member(b, "quota_of");
    json_close_object(b);
}

void top_callers_json(struct buffer *b, const struct top_callers *c) {
    json_open_array(b, "callers");
    for (size_t i = 0; i < c->sum.n; i++) {
        const struct callers_row *r = &c->sum.rows[i];
        json_open_object(b, NULL);
        json_bytes_member(b, "name", "name_b64", r->name, strlen(r->name));
        put_flow(b, "produce", &r->flows[CALLERS_PRODUCE]);
        put_flow(b, "consume", &r->flows[CALLERS_CONSUME]);
        json_members(b, JSON_DECIMAL("other_requests_per_s", r->other_requests_per_s, 1));
        json_close_object(b);
    }
    json_close_array(b);
    json_members(b, JSON_NUMBER("omitted", c->sum.n_omitted),
                 JSON_BOOL("own_user_only", c->sum.is_own_user));
    json_open_array(b, "missing");
    for (const struct top_missing *m = c->missing; m < c->missing + c->n_missing; m++)
        json_object_of(b, NULL, JSON_NUMBER("id", m->id), JSON_TEXT("error", m->err.text));
    json_close_array(b);
}
