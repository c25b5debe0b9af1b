/* sim_logs_parts.c: makes up appends with extras, several logs and due times, and encodes them. */
#include "base/check.h"
#include "sim_extras.h"
#include "sim_impl.h"
#include "sim_logs.h"
#include "sim_oracle_timers.h"
#include "wire/write_record.h"

enum { MOST_PARTS = 4, MANY_RECORDS = 150 /* their expiries need several blocks */ };

/* Returns a log that usually exists. */
static unsigned draw_log(struct sim_tenant *t) {
    unsigned log = (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
    return sim_oracle_log(t->sim, log).id || sim_tenant_one_in(t, 8) ? log : 1;
}

/* Many timers share their time, and some outlast the run. */
static void draw_time(struct sim_tenant *t, struct sim_append *a) {
    uint64_t kind = sim_tenant_pick(t, 0, 19), now_s = sim_oracle_time_us(t->sim) / 1000000;
    if (kind == 0)
        a->delay_ms = sim_tenant_pick(t, 1, REPLOG_MAX_DELAY_MS);
    else if (kind == 1)
        a->at_ms = sim_tenant_one_in(t, 2) ? 1 : REPLOG_MAX_DUE_MS;
    else if (kind <= 4)
        a->at_ms = 1000 * (now_s + sim_tenant_pick(t, 0, SIM_NEAR_MS / 1000));
    else if (kind <= 10)
        a->delay_ms = sim_tenant_pick(t, 1, kind <= 7 ? 50 : SIM_NEAR_MS);
}

void sim_logs_draw_extras(struct sim_tenant *t, struct sim_append *a) {
    a->has_extras = true;
    if (sim_oracle_log(t->sim, a->log).no_kv && !sim_tenant_one_in(t, 10)) return;
    a->most_ttl_ms = sim_tenant_one_in(t, 2) ? 50 : SIM_NEAR_MS;
}

static bool is_new_route(const struct sim_append *parts, unsigned last) {
    for (unsigned i = 0; i < last; i++)
        if (parts[i].log == parts[last].log && parts[i].delay_ms == parts[last].delay_ms &&
            parts[i].at_ms == parts[last].at_ms)
            return false;
    return true;
}

uint32_t sim_logs_make_append(struct sim_tenant *t, struct sim_append *a) {
    if (!t->sim->has_extras || !a->log || sim_tenant_one_in(t, 4))
        return sim_oracle_append(t->sim, a);
    struct sim_append parts[MOST_PARTS] = {*a};
    unsigned n = 0;
    for (uint64_t i = sim_tenant_one_in(t, 2) ? 1 : sim_tenant_pick(t, 2, MOST_PARTS); i > 0; i--) {
        struct sim_append *p = &parts[n];
        if (n > 0) {
            *p =
                (struct sim_append){.log = draw_log(t), .percent_keyed = 80, .percent_deletes = 20};
            p->n_records =
                (uint32_t)sim_tenant_pick(t, 1, sim_tenant_one_in(t, 50) ? MANY_RECORDS : 3);
            p->value_max = sim_tenant_one_in(t, 3) ? 0 : 100;
        }
        draw_time(t, p);
        if (!sim_tenant_one_in(t, 4)) sim_logs_draw_extras(t, p);
        n += is_new_route(parts, n);
    }
    *a = parts[0];
    a->n_further = n - 1;
    a->single &= n == 1;
    if (a->has_condition && sim_tenant_one_in(t, 2)) {
        a->condition_log = draw_log(t);
        a->condition_seq = sim_oracle_log_write(t->sim, a->condition_log, a->condition_key);
    }
    uint32_t append = sim_oracle_append(t->sim, a);
    for (unsigned i = 1; i < n; i++) (void)sim_oracle_part(t->sim, &parts[i]);
    return append;
}

/* ---- Requests */

/* One record of a request. */
struct record {
    uint32_t part, index; /* `part` is a number of the oracle */
    const char *log;      /* NULL: that of the request */
    uint64_t delay_ms, at_ms;
};

/* Finds the next record of an append, in which the parts take turns. *turn is 0 at first. */
static bool next_record(struct sim *sim, uint32_t append, uint32_t *turn, struct record *r) {
    const struct sim_append *first = sim_oracle_plan(sim, append);
    uint32_t n_parts = 1 + first->n_further;
    for (uint32_t end = *turn + n_parts; *turn < end;) {
        r->part = append + *turn % n_parts;
        r->index = (*turn)++ / n_parts;
        const struct sim_append *p = sim_oracle_plan(sim, r->part);
        bool names_log = p->log != first->log || (p->has_extras && r->index % 2);
        r->log = names_log ? sim_log_name(p->log) : NULL;
        r->delay_ms = p->delay_ms;
        r->at_ms = p->at_ms;
        if (r->index < p->n_records) return true;
    }
    return false;
}

void sim_logs_encode_records(struct sim *sim, uint32_t append, struct buffer *request) {
    struct record r;
    for (uint32_t turn = 0; next_record(sim, append, &turn, &r);) {
        const struct extras extras = sim_oracle_extras(sim, r.part, r.index);
        const struct route route = {slice_of_text(r.log ? r.log : ""), r.delay_ms, r.at_ms};
        struct buffer more = {0};
        struct slice key, value;
        write_record_encode_more(&more, &extras, &route);
        replog_op op = sim_oracle_record(sim, r.part, r.index, &key, &value);
        write_record_encode(request, op, key, value, (struct slice){more.data, more.size_bytes});
        buffer_free(&more);
    }
}

void sim_logs_fill(struct sim *sim, uint32_t append, replog_batch *batch) {
    struct record r;
    for (uint32_t turn = 0; next_record(sim, append, &turn, &r);) {
        replog_extras *x = sim_extras_new(sim, r.part, r.index);
        struct slice key, value;
        CHECK(!replog_extras_set_log(x, r.log, NULL));
        CHECK(!replog_extras_set_delay(x, r.delay_ms, NULL));
        if (r.at_ms) CHECK(!replog_extras_set_due(x, (int64_t)r.at_ms, NULL));
        if (sim_oracle_record(sim, r.part, r.index, &key, &value) == REPLOG_OP_DELETE)
            CHECK(!replog_batch_delete_with(batch, key.data, key.size_bytes, x, NULL));
        else
            CHECK(!replog_batch_put_with(batch, key.data, key.size_bytes, value.data,
                                         value.size_bytes, x, NULL));
        replog_extras_free(x);
    }
}
