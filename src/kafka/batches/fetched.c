#include "kafka/batches/fetched.h"

#include "kafka/batches/batch.h"
#include "kafka/codec.h"

enum kafka_error kafka_fetched_visit(struct slice batches, uint64_t *offset, uint64_t end_offset,
                                     kafka_fetched_fn *visit, void *user) {
    while (batches.size_bytes >= KAFKA_BATCH_HEADER_BYTES && *offset < end_offset) {
        const uint8_t *h = batches.data;
        uint64_t first = (uint64_t)kafka_get(h, 8);
        uint64_t size_bytes = (uint64_t)kafka_get(h + KAFKA_AT_LENGTH, 4) + KAFKA_AT_LEADER_EPOCH;
        int64_t attributes = kafka_get(h + KAFKA_AT_ATTRIBUTES, 2);
        if (size_bytes < KAFKA_BATCH_HEADER_BYTES || size_bytes > batches.size_bytes)
            return KAFKA_CORRUPT_MESSAGE;
        struct kafka_records all = {.may_be_large = true};
        struct kafka_record r;
        bool has_records = !(attributes & KAFKA_CONTROL) && kafka_get(h + KAFKA_AT_COUNT, 4),
             goes_on = true;
        enum kafka_error error =
            has_records ? kafka_records_open(&all, (struct slice){h, size_bytes}) : KAFKA_OK;
        while (goes_on && !error && all.n_left > 0) {
            error = kafka_records_next(&all, &r);
            uint64_t own = first + (uint64_t)r.delta;
            if (error || own < *offset || own >= end_offset) continue;
            if (attributes & KAFKA_APPEND_TIME)
                r.extras.time_ms = kafka_get(h + KAFKA_AT_LATEST_TIME, 8);
            *offset = own + 1;
            goes_on = visit(user, own, &r);
        }
        kafka_records_close(&all);
        if (error || !goes_on) return error;
        *offset = max_u64(*offset, first + (uint32_t)kafka_get(h + KAFKA_AT_LAST_DELTA, 4) + 1);
        batches = (struct slice){h + size_bytes, batches.size_bytes - size_bytes};
    }
    return KAFKA_OK;
}
