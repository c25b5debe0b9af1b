/* sim_kafka_produce.c: producers with several batches in flight. One with an id sends a batch again
 * until it is acknowledged. One without an id never does. */
#include <inttypes.h>

#include "base/check.h"
#include "base/clock.h"
#include "core/common/state.h"
#include "kafka/batches/batch.h"
#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_node.h"
#include "sim_oracle_kafka.h"

enum { WINDOW = 5, REPLY_MS = 3000, MOST_SKEW_MS = 20000 };

struct batch {
    uint32_t append, first_sequence;
    bool is_acked, may_be_logged;
};

struct kafka_producer {
    struct sim_kafka *k;
    unsigned log;
    int64_t id, epoch;                   /* id -1: it has none */
    uint32_t next_sequence, last_append; /* its number plus 1; 0: none in this epoch */
    struct batch window[WINDOW];
    size_t n;
};

struct sim_append sim_kafka_plan(struct sim_tenant *t, unsigned log, uint32_t n) {
    uint64_t now_ms = sim_node_wall_us(t->sim, 1) / 1000;
    return (struct sim_append){
        .log = log,
        .single = n == 1,
        .n_records = n,
        .value_max = sim_tenant_one_in(t, 10) ? 3000 : 40,
        .percent_keyed = log == SIM_OTHER_TOPIC ? 97 : 70,
        .percent_deletes = 20,
        .has_extras = true,
        .batch_ms = now_ms + (sim_tenant_one_in(t, 8) ? sim_tenant_pick(t, 0, MOST_SKEW_MS) : 0)};
}

static void add_batch(struct kafka_producer *p) {
    struct sim_tenant *t = p->k->t;
    uint32_t n = (uint32_t)sim_tenant_pick(t, 1, 6);
    struct sim_append plan = sim_kafka_plan(t, p->log, n);
    plan.follows = p->id >= 0 ? p->last_append : 0;
    uint32_t append = sim_oracle_part(t->sim, &plan);
    p->window[p->n++] = (struct batch){.append = append, .first_sequence = p->next_sequence};
    p->next_sequence += n;
    p->last_append = append + 1;
}

/* Uses the encoder for consumers, and adds the producer. Some clients omit the latest time. */
struct buffer sim_kafka_encode(struct sim *sim, uint32_t append, int64_t id, int64_t epoch,
                               uint32_t sequence) {
    struct block_builder builder;
    struct block_header h = {0};
    struct kafka_batches out = {0};
    struct slice key, value;
    replog_record r;
    block_begin(&builder);
    for (uint32_t i = 0; i < sim_oracle_plan(sim, append)->n_records; i++) {
        const struct extras extras = sim_oracle_extras(sim, append, i);
        replog_op op = sim_oracle_record(sim, append, i, &key, &value);
        CHECK(!block_add_with(&builder, op, key, value, &extras, NULL));
    }
    struct blob *block = block_finish(&builder, &h.n_records, &h.flags);
    for (struct block_walk at = {0}; block_next(block->data, &h, &at, &r);)
        CHECK(kafka_batches_add(&out, &r, at.index, 0, SIZE_MAX));
    blob_unref(block);
    kafka_batches_finish(&out);
    kafka_put(out.bytes.data + KAFKA_AT_PRODUCER, 8, id);
    kafka_put(out.bytes.data + KAFKA_AT_EPOCH, 2, epoch);
    kafka_put(out.bytes.data + KAFKA_AT_SEQUENCE, 4, sequence);
    if (sim_oracle_plan(sim, append)->attempt)
        out.bytes.data[KAFKA_AT_ATTRIBUTES + 1] |= KAFKA_TRANSACTIONAL;
    if (append % 5 == 0) kafka_put(out.bytes.data + KAFKA_AT_LATEST_TIME, 8, -1);
    kafka_batch_seal(out.bytes.data, out.bytes.size_bytes);
    if (append % 3 == 0) return out.bytes;
    struct buffer compressed = {0};
    kafka_batch_compress((struct slice){out.bytes.data, out.bytes.size_bytes},
                         KAFKA_GZIP + append % 4, &compressed);
    buffer_free(&out.bytes);
    return compressed;
}

static void send_batch(struct kafka_producer *p, const struct batch *b) {
    if (!b->may_be_logged) sim_oracle_batch_refused(p->k->t->sim, b->append);
    struct buffer bytes =
        sim_kafka_encode(p->k->t->sim, b->append, p->id, p->epoch, b->first_sequence);
    struct kafka_produce_partition partition = {0, {bytes.data, bytes.size_bytes}};
    struct kafka_produce_topic topic = {slice_of_text(sim_log_name(p->log)), {&partition, 1}};
    const struct kafka_produce_request request = {.acks = sim_tenant_one_in(p->k->t, 3) ? 1 : -1,
                                                  .topic_data = {&topic, 1}};
    sim_kafka_send(p->k, "Produce", &request);
    buffer_free(&bytes);
}

static enum kafka_error take_reply(struct kafka_producer *p, struct batch *b, uint64_t floor) {
    struct sim *sim = p->k->t->sim;
    const struct kafka_produce_reply *reply = sim_kafka_receive(p->k, "Produce", REPLY_MS);
    const struct kafka_produced_partition *got =
        reply ? reply->responses.items->partitions.items : NULL;
    enum kafka_error error = got ? (enum kafka_error)got->error_code : KAFKA_TIMED_OUT;
    sim_trace(sim, p->k->t->caller.who, "batch %" PRIu32 " gets error %d", b->append, (int)error);
    if (got && error && got->base_offset != -1)
        sim_fail(sim, "[kafka-acked] batch %" PRIu32 " gets an error and an offset", b->append);
    if (error == KAFKA_UNKNOWN_TOPIC) sim_oracle_log_described(sim, p->log, floor, NULL);
    if (!error) sim_oracle_batch_acked(sim, b->append, (uint64_t)got->base_offset);
    b->is_acked |= !error;
    b->may_be_logged |= !error || error == KAFKA_TIMED_OUT;
    return error;
}

static bool is_of_sequence(enum kafka_error error) {
    return error == KAFKA_OUT_OF_ORDER_SEQUENCE || error == KAFKA_INVALID_PRODUCER_EPOCH;
}

/* Sends the whole window, and returns the first error. */
static enum kafka_error send_window(struct kafka_producer *p) {
    struct sim *sim = p->k->t->sim;
    uint64_t floor = sim_oracle_log_end(sim);
    enum kafka_error first = KAFKA_OK;
    for (size_t i = 0; i < p->n; i++) send_batch(p, &p->window[i]);
    for (struct batch *b = p->window; b < p->window + p->n; b++) {
        enum kafka_error error = take_reply(p, b, floor);
        if (!error && (first == KAFKA_NOT_LEADER || first == KAFKA_STORAGE_ERROR))
            sim_fail(sim, "[kafka-sequence] batch %" PRIu32 " overtakes a refused one", b->append);
        if (!first && is_of_sequence(error) && !sim_has_lost(sim))
            sim_fail(sim, "[kafka-sequence] batch %" PRIu32 " is in sequence, and gets error %d",
                     b->append, (int)error);
        if (!first) first = error;
    }
    return first;
}

/* Sends only the second batch of a new producer, as if the first one had gone to an earlier leader.
 * The oracle fails if that batch is logged. */
static void send_second(struct kafka_producer *p) {
    struct sim *sim = p->k->t->sim;
    if (!sim_kafka_find_leader(p->k)) return;
    const struct sim_member *m = sim_member(sim, p->k->member);
    uint64_t log_id = sim_oracle_log(sim, p->log).id, floor = sim_oracle_log_end(sim);
    if (!m->running || !log_id || log_id > m->node->producers.inherited_seq) return;
    while (p->n < 2) add_batch(p);
    send_batch(p, &p->window[1]);
    (void)take_reply(p, &p->window[1], floor);
}

/* Drops the first n batches. */
static void forget(struct kafka_producer *p, size_t n) {
    for (size_t i = 0; i < n; i++)
        if (!p->window[i].may_be_logged)
            sim_oracle_append_refused(p->k->t->sim, p->window[i].append);
    p->n -= n;
    memmove(p->window, p->window + n, p->n * sizeof *p->window);
}

/* Keeps some acknowledged batches, as if their replies had been lost. */
static void slide(struct kafka_producer *p) {
    size_t n = 0;
    while (n < p->n && p->window[n].is_acked && !sim_tenant_one_in(p->k->t, 6)) n++;
    forget(p, p->id >= 0 ? n : p->n);
}

/* Only the lasting topic has producers with an id: a new log would take their batches again. */
void sim_kafka_produce(struct sim_tenant *t) {
    struct sim_kafka k;
    struct kafka_producer p = {.k = &k, .log = sim_kafka_draw_topic(t), .id = -1};
    sim_kafka_init(&k, t, SIM_ADMIN);
    bool leaves_slots = t->sim->has_txns && t->sim->core_options.max_producers;
    if (p.log == SIM_LASTING_TOPIC && !leaves_slots && !sim_tenant_one_in(t, 4))
        p.id = (int64_t)(rng_next(&t->rng) >> 1);
    if (p.id >= 0 && sim_tenant_one_in(t, 3)) /* as after an earlier topic with this name */
        p.next_sequence = (uint32_t)sim_tenant_pick(t, 1, 1000);
    if (p.id >= 0 && sim_tenant_one_in(t, 3)) send_second(&p);
    for (uint64_t left = sim_tenant_pick(t, 3, 60); left && sim_client_goes_on(t->client); left--) {
        if (p.id >= 0 && sim_tenant_one_in(t, 20)) {
            forget(&p, p.n);
            p = (struct kafka_producer){.k = &k, .log = p.log, .id = p.id, .epoch = p.epoch + 1};
        }
        for (size_t n = sim_tenant_pick(t, 1, WINDOW); p.n < n;) add_batch(&p);
        if (sim_kafka_find_leader(&k) && send_window(&p) && !sim_tenant_one_in(t, 4))
            sim_kafka_close(&k);
        slide(&p);
        if (sim_has_lost(t->sim)) break; /* the cluster may have forgotten the producer */
        if (sim_tenant_one_in(t, 2)) sim_thread_sleep(sim_tenant_pick(t, 0, t->pause_us));
    }
    forget(&p, p.n);
    sim_kafka_free(&k);
}

enum kafka_error sim_kafka_produce_one(struct sim_kafka *k, unsigned log) {
    struct kafka_producer p = {.k = k, .log = log, .id = -1};
    add_batch(&p);
    enum kafka_error error = send_window(&p);
    forget(&p, p.n);
    return error;
}
