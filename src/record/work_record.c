#include "record/work_record.h"

#include "base/error.h"

enum { HAS_DETAILS = 0x80, IS_EXCUSED = 1, IS_OVERDUE = 2, INTERRUPTION = 4 };
#define HAS_SKIPPED UINT32_C(0x80000000)
#define HAS_LETTERS (UINT64_C(1) << 63)

void job_state_encode(const struct job_state *job, const struct job_texts *texts,
                      struct buffer *out) {
    bool has_details = texts && job->stage != JOB_ENDED;
    buffer_u8(out, (uint8_t)(job->stage | (has_details ? HAS_DETAILS : 0u)));
    buffer_u64(out, job->seq);
    if (job->stage == JOB_ENDED) return;
    buffer_u32(out, job->attempts);
    buffer_u64(out, job->key_hash);
    buffer_u64(out, job->time_us);
    buffer_u64(out, job->token);
    if (!has_details) return;
    buffer_u8(out, job->doubts);
    buffer_u8(out, (uint8_t)(job->is_excused * IS_EXCUSED | job->is_overdue * IS_OVERDUE |
                             job->interruptions * INTERRUPTION));
    buffer_u32(out, job->lease_ms);
    buffer_u64(out, job->at_us);
    buffer_u8(out, (uint8_t)texts->worker.size_bytes);
    buffer_append(out, texts->worker.data, texts->worker.size_bytes);
    buffer_u32(out, (uint32_t)texts->reason.size_bytes);
    buffer_append(out, texts->reason.data, texts->reason.size_bytes);
}

static struct job_texts decode_details(struct cursor *c, struct job_state *job) {
    struct job_texts texts;
    job->doubts = cursor_u8(c);
    uint8_t flags = cursor_u8(c);
    job->is_excused = flags & IS_EXCUSED;
    job->is_overdue = flags & IS_OVERDUE;
    job->interruptions = flags / INTERRUPTION;
    job->lease_ms = cursor_u32(c);
    job->at_us = cursor_u64(c);
    texts.worker.size_bytes = cursor_u8(c);
    texts.worker.data = cursor_bytes(c, texts.worker.size_bytes);
    texts.reason.size_bytes = cursor_u32(c);
    texts.reason.data = cursor_bytes(c, texts.reason.size_bytes);
    c->failed |= job->stage == JOB_ENDED || job->doubts > JOB_MAX_DOUBTS ||
                 job->is_excused > job->doubts || job->interruptions > JOB_MAX_INTERRUPTIONS ||
                 texts.worker.size_bytes > REPLOG_MAX_WORKER_BYTES ||
                 texts.reason.size_bytes > REPLOG_MAX_REASON_BYTES;
    return texts;
}

bool job_state_next(struct cursor *c, struct job_state *job, struct job_texts *texts) {
    if (c->failed || c->offset == c->size_bytes) return false;
    uint8_t stage = cursor_u8(c);
    *job = (struct job_state){.stage = (enum job_stage)(stage & ~HAS_DETAILS)};
    job->seq = cursor_u64(c);
    if (job->stage != JOB_ENDED) {
        job->attempts = cursor_u32(c);
        job->key_hash = cursor_u64(c);
        job->time_us = cursor_u64(c);
        job->token = cursor_u64(c);
    }
    struct job_texts found = stage & HAS_DETAILS ? decode_details(c, job) : (struct job_texts){0};
    if (texts) *texts = found;
    if (job->stage > JOB_SKIPPED || job->seq == 0) c->failed = true;
    return !c->failed;
}

void job_tally_encode(const struct job_tally *tally, struct buffer *out) {
    buffer_u64(out, tally->next_seq);
    buffer_u64(out, tally->oldest_us);
    buffer_u64(out, tally->passed);
    buffer_u64(out, tally->counted_seq);
    buffer_u32(out, tally->n_open);
    buffer_u32(out, tally->n_parked | (tally->n_skipped ? HAS_SKIPPED : 0));
    if (tally->n_skipped) buffer_u32(out, tally->n_skipped);
}

struct job_tally job_tally_decode(struct cursor *c) {
    struct job_tally tally;
    tally.next_seq = cursor_u64(c);
    tally.oldest_us = cursor_u64(c);
    tally.passed = cursor_u64(c);
    tally.counted_seq = cursor_u64(c);
    tally.n_open = cursor_u32(c);
    tally.n_parked = cursor_u32(c);
    tally.n_skipped = tally.n_parked & HAS_SKIPPED ? cursor_u32(c) : 0;
    tally.n_parked &= ~HAS_SKIPPED;
    return tally;
}

void work_record_encode(const struct work_record *record, struct buffer *out) {
    struct slice name = slice_of_text(record->move.consumer.name);
    const struct job_letters *letters = &record->move.consumer.letters;
    bool has_letters = job_letters_are_set(letters) || record->pieces.size_bytes;
    buffer_u64(out, record->move.consumer.next_seq | (has_letters ? HAS_LETTERS : 0));
    if (has_letters) {
        job_letters_encode(letters, out);
        buffer_u32(out, (uint32_t)record->pieces.size_bytes);
        buffer_append(out, record->pieces.data, record->pieces.size_bytes);
    }
    job_tally_encode(&record->tally, out);
    buffer_u8(out, (uint8_t)name.size_bytes);
    buffer_append(out, name.data, name.size_bytes);
    if (record->jobs.size_bytes) buffer_append(out, record->jobs.data, record->jobs.size_bytes);
}

static void decode_letters(struct cursor *c, struct work_record *record) {
    struct slice *pieces = &record->pieces;
    record->move.consumer.letters = job_letters_decode(c);
    pieces->size_bytes = cursor_u32(c);
    pieces->data = cursor_bytes(c, pieces->size_bytes);
    struct cursor at = {
        .data = pieces->data, .size_bytes = pieces->size_bytes, .failed = c->failed};
    while (letter_piece_next(&at, &(struct letter_piece){0})) continue;
    c->failed =
        at.failed || (!pieces->size_bytes && !job_letters_are_set(&record->move.consumer.letters));
}

replog_status work_record_decode(struct slice value, struct work_record *record,
                                 replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    struct slice name;
    struct job_state job;
    *record = (struct work_record){.move = {.change = CONSUMER_MOVE, .consumer.is_shared = true}};
    uint64_t position = cursor_u64(&c);
    record->move.consumer.next_seq = position & ~HAS_LETTERS;
    if (position & HAS_LETTERS) decode_letters(&c, record);
    record->tally = job_tally_decode(&c);
    name.size_bytes = cursor_u8(&c);
    name.data = cursor_bytes(&c, name.size_bytes);
    if (!c.failed && name_is_valid(name)) {
        memcpy(record->move.consumer.name, name.data, name.size_bytes);
        record->jobs = (struct slice){c.data + c.offset, c.size_bytes - c.offset};
        while (job_state_next(&c, &job, NULL)) continue;
        if (!c.failed) return REPLOG_OK;
    }
    return error_set(err, REPLOG_DATA_LOSS, "WORK is malformed: it has %zu bytes",
                     value.size_bytes);
}
