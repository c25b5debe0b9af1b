/* sim_logs_produce.c: a producer of the client library. Each record is an append of the oracle. */
#include <inttypes.h>

#include "base/check.h"
#include "replog/producer.h"
#include "sim_extras.h"
#include "sim_impl.h"
#include "sim_logs.h"

enum { MOST_RECORDS = 60 };

struct stream {
    struct sim *sim;
    uint32_t n_sent, n_answered;
    struct sent {
        struct stream *stream;
        uint32_t append;
    } records[MOST_RECORDS];
};

static void on_sent(void *user, replog_status status, const replog_send_result *result,
                    const replog_error *error) {
    const struct sent *record = user;
    struct stream *s = record->stream;
    uint64_t seq = result ? result->seq : 0;
    if (record != &s->records[s->n_answered++])
        sim_fail(s->sim, "[producer] the callback of append %" PRIu32 " runs out of order",
                 record->append);
    sim_oracle_append_answered(
        s->sim, record->append, status,
        &(replog_append_result){.first_seq = seq, .last_seq = seq, .term = SIM_NO_TERM},
        error->text, error->outcome);
}

/* Copies the record, because other threads use the oracle while a send waits. */
static bool send_next(struct stream *s, replog_producer *producer) {
    struct sent *record = &s->records[s->n_sent];
    struct slice key, value;
    (void)sim_oracle_record(s->sim, record->append, 0, &key, &value);
    struct blob *k = blob_copy(key.data, key.size_bytes);
    struct blob *v = blob_copy(value.data, value.size_bytes);
    CHECK(k && v);
    replog_extras *x = s->sim->has_extras ? sim_extras_new(s->sim, record->append, 0) : NULL;
    replog_status status = x ? replog_producer_send_with(producer, k->data, k->size_bytes, v->data,
                                                         v->size_bytes, x, on_sent, record, NULL)
                             : replog_producer_send(producer, k->data, k->size_bytes, v->data,
                                                    v->size_bytes, on_sent, record, NULL);
    replog_extras_free(x);
    blob_unref(k);
    blob_unref(v);
    s->n_sent += status == REPLOG_OK;
    return status == REPLOG_OK;
}

static void check_flushed(const struct stream *s) {
    if (s->n_answered != s->n_sent)
        sim_fail(s->sim, "[producer] a flush or close ends after %u of %u callbacks", s->n_answered,
                 s->n_sent);
}

static replog_producer *open_producer(struct sim_tenant *t, replog_client *client, unsigned log) {
    replog_producer_options options = {.max_bytes = sim_tenant_pick(t, 1, 20000)};
    replog_client *handle;
    replog_producer *producer;
    options.timeout_ms = (uint32_t)sim_tenant_pick(t, 20, 1000);
    options.batch_bytes = (uint32_t)sim_tenant_pick(t, 1, 2000);
    CHECK(!replog_client_log(client, sim_log_name(log), &handle, NULL));
    CHECK(!replog_producer_open(handle, &options, &producer, NULL));
    replog_client_close(handle);
    return producer;
}

void sim_logs_produce(struct sim_tenant *t) {
    unsigned log = (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
    if (!sim_oracle_log(t->sim, log).id) return;
    replog_client *client =
        sim_tenant_open(t, &(replog_client_options){.window = (uint32_t)sim_tenant_pick(t, 1, 6)});
    replog_producer *producer = open_producer(t, client, log);
    struct sim_append plan = {
        .lane = {.who = t->caller.who, .life = t->n_sessions << 8 | t->number},
        .numbered = true,
        .is_produced = true,
        .log = log,
        .n_records = 1,
        .value_max = 200,
        .percent_keyed = 20};
    if (t->sim->has_extras) sim_logs_draw_extras(t, &plan);
    struct stream s = {.sim = t->sim};
    uint64_t n = sim_tenant_pick(t, 1, MOST_RECORDS);
    for (uint32_t i = 0; i < n; i++)
        s.records[i] = (struct sent){&s, sim_oracle_append(t->sim, &plan)};
    while (s.n_sent < n && sim_client_goes_on(t->client) && send_next(&s, producer)) {
        if (sim_tenant_one_in(t, 6)) sim_thread_sleep(sim_tenant_pick(t, 0, 50000));
        if (sim_tenant_one_in(t, 30) && !replog_flush(client, 0, NULL)) check_flushed(&s);
    }
    bool is_abrupt = sim_tenant_one_in(t, 6);
    if (is_abrupt) replog_client_close(client);
    CHECK(!replog_producer_close(producer, NULL));
    check_flushed(&s);
    if (!is_abrupt) replog_client_close(client);
    for (uint32_t i = s.n_sent; i < n; i++) sim_oracle_append_refused(t->sim, s.records[i].append);
}
