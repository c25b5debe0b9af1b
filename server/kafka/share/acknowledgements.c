/* The acknowledgements of a partition are applied together, or not at all. */
#include "server/kafka/connections/request.h"
#include "server/kafka/share/sharing.h"

static bool has_type(const struct kafka_acknowledgement *a, int64_t lowest, int64_t highest) {
    for (size_t i = 0; i < a->acknowledge_types.n; i++)
        if (a->acknowledge_types.items[i].value >= lowest &&
            a->acknowledge_types.items[i].value <= highest)
            return true;
    return false;
}

static struct share_refusal check_form(const struct sharing *x,
                                       const struct kafka_share_partition *in) {
    int64_t last = -1;
    for (size_t i = 0; i < in->acknowledgement_batches.n; i++) {
        const struct kafka_acknowledgement *a = &in->acknowledgement_batches.items[i];
        const size_t n = a->acknowledge_types.n;
        if (a->first_offset <= last || a->first_offset > a->last_offset ||
            (n != 1 && n - 1 != (uint64_t)(a->last_offset - a->first_offset)) ||
            has_type(a, INT8_MIN, -1) || has_type(a, SHARE_RENEW + x->in.is_renew_ack, INT8_MAX))
            return (struct share_refusal){
                KAFKA_INVALID_REQUEST,
                "acknowledgements ascend, and have one valid type, or one for each offset"};
        if (!x->settings.renews && has_type(a, SHARE_RENEW, SHARE_RENEW))
            return (struct share_refusal){KAFKA_INVALID_RECORD_STATE,
                                          "the group has share.renew.acknowledge.enable=false"};
        last = a->last_offset;
    }
    return (struct share_refusal){0};
}

/* As in Kafka, records before the start of the queue are ignored. */
static struct share_span span_of(const struct kafka_acknowledgement *a, uint64_t start) {
    return (struct share_span){max_u64((uint64_t)a->first_offset, start),
                               (uint64_t)a->last_offset + 1};
}

static struct share_refusal apply(struct request *r, struct share_queue *q,
                                  const struct kafka_share_partition *in) {
    const struct sharing *x = r->state;
    const struct kafka_acknowledgement *all = in->acknowledgement_batches.items,
                                       *end = all + in->acknowledgement_batches.n;
    const struct job_time now = share_time(r->c->now_ms);
    const uint64_t start = q ? share_queue_start(q) : 0;
    for (const struct kafka_acknowledgement *a = all; a < end; a++) {
        if (q && (uint64_t)a->last_offset >= q->next_offset && start < q->next_offset)
            return (struct share_refusal){KAFKA_INVALID_REQUEST, "a record was not delivered yet"};
        if (!q || !share_queue_is_held(q, span_of(a, start), x->taker.token))
            return (struct share_refusal){
                KAFKA_INVALID_RECORD_STATE,
                "the consumer does not hold a record: acknowledge or renew it within "
                "share.record.lock.duration.ms"};
    }
    for (const struct kafka_acknowledgement *a = all; a < end; a++)
        for (struct share_span s = span_of(a, start); s.first_offset < s.end_offset;
             s.first_offset++) {
            size_t i = a->acknowledge_types.n > 1 ? s.first_offset - (uint64_t)a->first_offset : 0;
            share_queue_use(q, s.first_offset, x->taker.token,
                            (enum share_use)a->acknowledge_types.items[i].value, now);
        }
    return (struct share_refusal){0};
}

void acknowledgements_apply(struct request *r, struct share_table *t, struct share_group *g) {
    struct sharing *x = r->state;
    for (size_t i = 0; i < x->n_places; i++) {
        struct sharing_place *s = &x->places[i];
        const struct partition *p = &x->fetch.list.items[i];
        if (!sharing_acknowledges(s)) continue;
        s->acknowledged =
            p->error ? (struct share_refusal){.error = p->error} : check_form(x, s->named);
        if (s->acknowledged.error) continue;
        struct share_pair *pair = share_table_pair(g, p->log_id);
        s->acknowledged = apply(r, pair ? &pair->queue : NULL, s->named);
        if (!pair) continue;
        share_table_note(t, pair);
        coordinator_await(r, pair->saved_bytes);
    }
}
