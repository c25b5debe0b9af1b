/* The command plan, which changes nothing on either side. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/kafka_import/checks.h"
#include "client/kafka_import/run.h"
#include "client/kafka_import/source.h"
#include "client/kafka_import/target.h"
#include "client/kafka_import/topic_settings.h"
#include "client/lib/calls/record_extras.h"

enum { PLACES = 4, SAMPLE_BYTES = 256 << 10, GAP_BYTES = BLOCK_RECORD_HEADER_BYTES };

/* The figures of one partition. */
struct sample {
    bool is_taken;
    uint64_t n_records, stored_bytes; /* at the present place */
    double size_bytes;                /* the estimate for all its offsets */
};

/* Stores the samples as replog would. Their partitions take turns in `block`. */
struct sampler {
    struct import *im;
    struct sample *samples, *owner;
    struct block_builder block;
    enum kafka_codec codec;
};

static replog_status end_block(struct sampler *s, replog_error *err) {
    struct buffer packed = {0};
    if (!s->owner) return REPLOG_OK;
    const struct blob *blob = s->block.failed ? NULL : s->block.blob;
    if (blob && s->codec)
        kafka_deflate(
            s->codec,
            (struct slice){blob->data + BLOCK_HEADER_BYTES, blob->size_bytes - BLOCK_HEADER_BYTES},
            &packed);
    replog_status status = !blob || packed.failed ? error_no_memory(err, "a sample") : REPLOG_OK;
    if (blob) s->owner->stored_bytes += s->codec ? packed.size_bytes : blob->size_bytes;
    buffer_free(&packed);
    block_builder_free(&s->block);
    s->owner = NULL;
    return status;
}

static enum kafka_codec codec_of(const struct import_topic *t, enum kafka_codec of_producer) {
    const int64_t compression = t->settings.values[SETTING_COMPRESSION];
    return compression == TOPIC_UNCOMPRESSED ? KAFKA_PLAIN
           : compression == TOPIC_LZ4        ? KAFKA_LZ4
           : compression == TOPIC_ZSTD       ? KAFKA_ZSTD
                                             : of_producer;
}

static replog_status take_sample(void *user, struct import_partition *p,
                                 const struct import_record *r, replog_error *err) {
    struct sampler *s = user;
    struct sample *sample = &s->samples[p - s->im->partitions];
    const enum kafka_codec codec = codec_of(p->topic, r->codec);
    const size_t size_bytes =
        r->key.size_bytes + r->value.size_bytes + replog_extras_bytes(r->extras) + GAP_BYTES;
    replog_error why;
    if (s->owner != sample || s->codec != codec || size_bytes > SAMPLE_BYTES) {
        replog_status status = end_block(s, err);
        if (status) return status;
        block_begin(&s->block);
        s->block.may_be_large = true;
        s->owner = sample;
        s->codec = codec;
    }
    if (block_add_with(&s->block, r->op, r->key, r->value, &r->extras->draft->fields, &why)) {
        if (why.status != REPLOG_INVALID_ARGUMENT) return error_copy(err, &why);
        import_stop(s->im, p, "replog cannot take the record at offset %" PRIu64 ": %s", r->offset,
                    why.text);
    }
    sample->n_records++;
    if ((p->tally += size_bytes) >= SAMPLE_BYTES) p->to = p->from;
    return REPLOG_OK;
}

static struct import_partition *find_largest(struct import_topic *t) {
    struct import_partition *largest = t->partitions;
    EACH_PARTITION (t, p)
        if (p->end - p->low > largest->end - largest->low) largest = p;
    return largest;
}

static uint64_t place_of(const struct import_partition *p, unsigned place) {
    return place == PLACES ? p->end : p->low + (p->end - p->low) / PLACES * place;
}

/* Only the gaps of cleanup.policy=compact are free: see transfer.c. */
static void extrapolate(const struct import_partition *p, unsigned place, struct sample *sample) {
    const uint64_t span = place_of(p, place + 1) - place_of(p, place),
                   read = p->from - place_of(p, place);
    if (settings_record(&p->topic->settings).topic[TOPIC_POLICY] != TOPIC_COMPACTS)
        sample->stored_bytes += (read - sample->n_records) * GAP_BYTES;
    if (read) sample->size_bytes += (double)span * (double)sample->stored_bytes / (double)read;
    sample->n_records = sample->stored_bytes = 0;
}

/* Samples the largest partition of each topic at a few places, and each that has a limit. */
static replog_status measure(struct import *im, struct sample *samples, replog_error *err) {
    struct sampler s = {im, .samples = samples};
    replog_status status = REPLOG_OK;
    EACH_TOPIC (im, t) {
        if (t->stage > STAGE_BEGUN) continue;
        const bool has_limit = settings_record(&t->settings).retain_bytes;
        EACH_PARTITION (t, p) samples[p - im->partitions].is_taken = has_limit;
        samples[find_largest(t) - im->partitions].is_taken = true;
    }
    for (unsigned place = 0; !status && place < PLACES; place++) {
        EACH_PARTITION (im, p) {
            p->from = place_of(p, place);
            p->to = samples[p - im->partitions].is_taken ? place_of(p, place + 1) : 0;
            p->tally = 0;
        }
        status = source_read(
            im, (struct source_reading){im->partitions, im->n_partitions, take_sample, &s, 0}, err);
        if (!status) status = end_block(&s, err);
        EACH_PARTITION (im, p) extrapolate(p, place, &samples[p - im->partitions]);
    }
    (void)end_block(&s, NULL);
    return status;
}

/* Takes the size of the copy as far as it exists, and otherwise that of the samples. */
static double estimate(const struct import *im, const struct import_partition *p,
                       const struct import_partition *largest, const struct sample *samples) {
    const struct import_partition *like = samples[p - im->partitions].is_taken ? p : largest;
    const double offset_bytes =
        samples[like - im->partitions].size_bytes / (double)max_u64(like->end - like->low, 1);
    const struct listed_log *log = catalog_log(&im->catalog, slice_of_text(partition_log(p).text));
    if (!log || p->next <= p->low || p->next > p->end)
        return offset_bytes * (double)(p->end - p->low);
    return (double)log->info.bytes + offset_bytes * (double)(p->end - p->next);
}

/* Returns the size of the compacted part of a copy, which the log's `bytes` omit. */
static double kept_bytes(const struct import *im, const struct import_partition *p) {
    const struct listed_log *log = catalog_log(&im->catalog, slice_of_text(partition_log(p).text));
    return log ? (double)log->info.key_bytes : 0;
}

static replog_status print_space(struct import *im, replog_error *err) {
    struct sample *samples = calloc(im->n_partitions, sizeof *samples);
    char text[QUANTITY_BYTES];
    double all = 0;
    if (!samples) return error_no_memory(err, "the partitions");
    replog_status status = measure(im, samples, err);
    EACH_TOPIC (im, t) {
        const struct import_partition *largest = find_largest(t);
        uint64_t n = 0;
        double size = 0;
        if (t->stage == STAGE_FINISHED)
            import_say(im, "finished", t->name, "it was imported before");
        if (status || t->stage > STAGE_BEGUN) continue;
        EACH_PARTITION (t, p) {
            double part = estimate(im, p, largest, samples);
            topic_settings_check_size(im, p, (uint64_t)part, true);
            n += p->end - p->low;
            size += part + kept_bytes(im, p);
        }
        import_say(im, "topic", t->name,
                   "%zu partitions, %" PRIu64
                   " offsets, %s, cleanup.policy=%s, %zu positions of groups",
                   t->n_partitions, n, cli_format_size("~", (uint64_t)size, text),
                   t->settings.texts[SETTING_POLICY].text, t->positions.n);
        all += size;
    }
    if (!status)
        import_say(
            im, "space", "each member",
            "%s, by samples. A compacted topic with a view needs "
            "its space twice. The retention counts from the copy, so up to twice as much may be kept at first",
            cli_format_size("~", (uint64_t)all, text));
    free(samples);
    return status;
}

/* A busy partition always has some transaction open, but its last stable offset moves. */
static replog_status report_transactions(struct import *im, replog_error *err) {
    EACH_PARTITION (im, p) p->tally = p->high > p->end ? p->end : UINT64_MAX;
    replog_status status = source_survey(im, false, err);
    EACH_PARTITION (im, p)
        if (!status && p->topic->stage <= STAGE_BEGUN && p->tally == p->end)
            import_say(im, "running", p->topic->name,
                       "partition %d has an open transaction in Kafka, from offset %" PRIu64
                       " on: it must end before 'finish'",
                       p->index, p->end);
    return status;
}

static void check_copies(struct import *im) {
    EACH_PARTITION (im, p)
        if (partition_is_open(p) && p->receipt.log_id && target_check_offsets(im, p) &&
            p->receipt.needs_keys)
            import_say(
                im, "differs", p->topic->name,
                "partition %d: compaction has changed its records, so 'finish' has to read all of it. That fails if Kafka has removed a tombstone before it was copied",
                p->index);
}

replog_status plan_print(struct import *im, replog_error *err) {
    struct checks checks = {0};
    im->explains = true;
    replog_status status = run_load(im, err);
    if (!status) check_copies(im);
    if (!status) status = checks_run(im, AT_PLAN, &checks, err);
    if (!status) status = print_space(im, err);
    if (!status) status = report_transactions(im, err);
    checks_free(&checks);
    if (status || !im->n_problems) return status;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "'finish' would fail for the lines with 'refused'");
}
