#include "wire/admin/callers.h"

#include <stdlib.h>
#include <string.h>

#include "replog.fields.h"
#include "replog.pb-c.h"
#include "wire/message.h"

/* ---- Sums */

/* A caller that only waits is not idle, so its time counts a little. */
static double weight_of(const struct callers_row *r) {
    double weight = CALLERS_REQUEST_BYTES * r->other_requests_per_s;
    for (const struct callers_flow *f = r->flows; f < r->flows + CALLERS_FLOWS; f++)
        weight += f->bytes_per_s + CALLERS_REQUEST_BYTES * f->requests_per_s +
                  (f->throttled_ms_per_s > 0);
    return weight;
}

static int compare_weights(const void *left, const void *right) {
    const struct callers_row *a = left, *b = right;
    const double more = weight_of(b) - weight_of(a);
    return more != 0 ? (more > 0) - (more < 0) : strcmp(a->name, b->name);
}

static int compare_names(const void *left, const void *right) {
    const struct callers_row *a = left, *b = right;
    const int order = strcmp(a->name, b->name);
    return order ? order : compare_weights(a, b);
}

static void add_row(struct callers_row *sum, const struct callers_row *r) {
    sum->other_requests_per_s += r->other_requests_per_s;
    for (size_t i = 0; i < CALLERS_FLOWS; i++) {
        struct callers_flow *f = &sum->flows[i];
        f->bytes_per_s += r->flows[i].bytes_per_s;
        f->requests_per_s += r->flows[i].requests_per_s;
        f->throttled_ms_per_s += r->flows[i].throttled_ms_per_s;
        if (f->quota) continue;
        f->quota = r->flows[i].quota;
        f->scope = r->flows[i].scope;
    }
}

void callers_sum(struct callers *c) {
    size_t n = 0;
    if (!c->n) return;
    qsort(c->rows, c->n, sizeof *c->rows, compare_names);
    for (const struct callers_row *r = c->rows; r < c->rows + c->n; r++) {
        if (weight_of(r) == 0) continue;
        if (n && strcmp(c->rows[n - 1].name, r->name) == 0)
            add_row(&c->rows[n - 1], r);
        else
            memmove(&c->rows[n++], r, sizeof *r);
    }
    qsort(c->rows, c->n = n, sizeof *c->rows, compare_weights);
}

/* ---- Messages */

bool callers_decode_request(const uint8_t *bytes, size_t size_bytes, bool *by_client) {
    struct unpacked u = {0};
    *by_client = MESSAGE_UNPACK(&u, list_callers_request, bytes, size_bytes)->by_client;
    return message_finish(&u);
}

static Replog__V1__CallerFlow message_of(const struct callers_flow *f) {
    return MESSAGE(caller_flow, .bytes_per_s = f->bytes_per_s, .requests_per_s = f->requests_per_s,
                   .throttled_ms_per_s = f->throttled_ms_per_s, .quota = f->quota,
                   .quota_scope = (Replog__V1__QuotaScope)f->scope);
}

void callers_encode_reply(struct buffer *out, uint64_t member, const struct callers *c) {
    const size_t n = min_u64(c->n, CALLERS_MAX_ROWS);
    MESSAGE_PACK(out, list_callers_reply, .member = member, .omitted = c->n - n,
                 .is_own_user = c->is_own_user);
    for (size_t i = 0; i < n; i++) {
        struct callers_row *r = &c->rows[i];
        Replog__V1__CallerFlow produce = message_of(&r->flows[CALLERS_PRODUCE]),
                               consume = message_of(&r->flows[CALLERS_CONSUME]);
        message_pack_field(out, PB_LIST_CALLERS_REPLY_CALLERS,
                           &MESSAGE(caller_load, .name = {strlen(r->name), (uint8_t *)r->name},
                                    .produce = &produce, .consume = &consume,
                                    .other_requests_per_s = r->other_requests_per_s)
                                .base);
    }
}

/* Keeps sums finite, and NaN out of the order. */
static double rate_of(double sent) {
    return sent > 0 && sent < 1e15 ? sent : 0;
}

static struct callers_flow flow_of(const Replog__V1__CallerFlow *m) {
    if (!m) return (struct callers_flow){0};
    const unsigned scope = (unsigned)m->quota_scope;
    return (struct callers_flow){rate_of(m->bytes_per_s), rate_of(m->requests_per_s),
                                 rate_of(m->throttled_ms_per_s), m->quota,
                                 scope <= CALLERS_OF_CLIENT ? scope : CALLERS_OF_PAIR};
}

bool callers_add_reply(struct callers *c, const ProtobufCMessage *reply) {
    const Replog__V1__ListCallersReply *m = (const void *)reply;
    struct callers_row *rows = reallocarray(c->rows, c->n + m->n_callers + 1, sizeof *rows);
    if (!rows) return false;
    c->rows = rows;
    c->n_omitted += m->omitted;
    c->is_own_user |= m->is_own_user;
    for (size_t i = 0; i < m->n_callers; i++) {
        const Replog__V1__CallerLoad *load = m->callers[i];
        struct callers_row *r = &rows[c->n++];
        *r = (struct callers_row){.flows = {flow_of(load->produce), flow_of(load->consume)},
                                  .other_requests_per_s = rate_of(load->other_requests_per_s)};
        if (load->name.len)
            memcpy(r->name, load->name.data, min_u64(load->name.len, sizeof r->name - 1));
    }
    return true;
}
