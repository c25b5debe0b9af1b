/* job_formats.h: checks of the stored forms of jobs and consumers, for unit tests and fuzzers. Each
 * returns true if the decoder accepts the bytes. Encoding the result must then restore them. */
#ifndef TESTS_UNIT_JOB_FORMATS_H
#define TESTS_UNIT_JOB_FORMATS_H

#include <stdlib.h>

#include "base/check.h"
#include "record/work_record.h"
#include "state/tables/consumer_table.h"

/* Frees `out`. */
static inline void check_restored(struct buffer *out, struct slice value) {
    CHECK(slice_compare((struct slice){out->data, out->size_bytes}, value) == 0);
    buffer_free(out);
}

static inline bool is_job(struct slice value) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    struct job_state job;
    struct job_texts texts;
    struct buffer out = {0};
    if (!job_state_next(&c, &job, &texts)) return false;
    CHECK(job.stage < JOB_NEW && job.doubts <= JOB_MAX_DOUBTS && job.is_excused <= job.doubts);
    CHECK(texts.worker.size_bytes <= REPLOG_MAX_WORKER_BYTES);
    CHECK(texts.reason.size_bytes <= REPLOG_MAX_REASON_BYTES);
    job_state_encode(&job, value.data[0] & 0x80 ? &texts : NULL, &out);
    check_restored(&out, (struct slice){value.data, c.offset});
    return true;
}

static inline bool is_work_record(struct slice value) {
    enum { AT_HAS_SKIPPED = 47 };
    struct work_record r;
    struct buffer out = {0};
    if (work_record_decode(value, &r, NULL) != REPLOG_OK) return false;
    CHECK(r.jobs.size_bytes == 0 || is_job(r.jobs));
    size_t letters_bytes = value.data[7] & 0x80 ? 36 + r.pieces.size_bytes : 0;
    if (value.data[letters_bytes + AT_HAS_SKIPPED] & 0x80 && !r.tally.n_skipped)
        return true; /* a needless 0 */
    work_record_encode(&r, &out);
    check_restored(&out, value);
    return true;
}

static inline bool is_letter(struct slice value) {
    struct letter l;
    struct buffer out = {0};
    if (!letter_decode(value, &l)) return false;
    letter_encode(&l, &out);
    check_restored(&out, value);
    CHECK(!letter_find_job(&l, "", "") || l.record.seq > 0);
    return true;
}

static inline bool is_consumer_record(struct slice value) {
    struct consumer_record r;
    struct buffer out = {0};
    if (consumer_record_decode(value, &r, NULL) != REPLOG_OK) return false;
    CHECK(r.consumer.policy.n_backoff <= REPLOG_MAX_BACKOFF_STEPS);
    consumer_record_encode(&r, &out);
    check_restored(&out, value);
    return true;
}

/* Skips the comparison for unknown flags or a placed_seq of 0, which are never written. */
static inline bool is_stored_consumer(struct slice value) {
    enum { AT_FLAGS = 16 };
    struct consumer_table *t = consumer_table_new();
    struct buffer out = {0};
    CHECK(t != NULL);
    bool is_loaded = consumer_table_load_stored(t, slice_of_text("w"), value, NULL) == REPLOG_OK;
    const struct consumer *c = consumer_table_find(t, "w");
    CHECK(is_loaded == (c != NULL));
    if (c && value.data[AT_FLAGS] < 2 * CONSUMER_POLICY &&
        (value.size_bytes == AT_FLAGS + 1 || get_u64(value.data + AT_FLAGS + 1))) {
        consumer_encode_stored(c, &out);
        check_restored(&out, value);
    }
    consumer_table_free(t);
    return is_loaded;
}

#endif
