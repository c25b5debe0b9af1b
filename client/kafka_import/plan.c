/* The command plan, which changes nothing on either side. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/kafka_import/checks.h"
#include "client/kafka_import/run.h"
#include "client/kafka_import/source.h"
#include "client/kafka_import/topic_settings.h"
#include "client/lib/calls/batch.h"

/* The largest partition of each topic is sampled at a few places. */
enum { PLACES = 4, SAMPLE_BYTES = 256 << 10, GAP_BYTES = BLOCK_RECORD_HEADER_BYTES };

static replog_status take_sample(void *user, struct import_partition *p,
                                 const struct import_record *r, replog_error *err) {
    replog_error why;
    (void)err;
    if (client_check_record(r->op, r->key, r->value, true, &why))
        import_stop(user, p, "replog cannot take the record at offset %" PRIu64 ": %s", r->offset,
                    why.text);
    p->tally += r->key.size_bytes + r->value.size_bytes + replog_extras_bytes(r->extras);
    if (p->tally >= SAMPLE_BYTES) p->to = p->from;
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

/* Sets the estimated size of the largest partition of each topic. */
static replog_status measure(struct import *im, double *sizes, replog_error *err) {
    for (unsigned place = 0; place < PLACES; place++) {
        EACH_TOPIC (im, t) {
            struct import_partition *p = find_largest(t);
            p->from = place_of(p, place);
            p->to = t->stage <= STAGE_BEGUN ? place_of(p, place + 1) : 0;
            p->tally = 0;
        }
        replog_status status = source_read(
            im, (struct source_reading){im->partitions, im->n_partitions, take_sample, im, 0}, err);
        if (status) return status;
        EACH_TOPIC (im, t) {
            const struct import_partition *p = find_largest(t);
            uint64_t span = place_of(p, place + 1) - place_of(p, place),
                     read = p->from - place_of(p, place);
            bool has_free_gaps =
                settings_record(&t->settings).topic[TOPIC_POLICY] == TOPIC_COMPACTS;
            if (read)
                sizes[t - im->topics] += (double)span * ((double)p->tally / (double)read +
                                                         (has_free_gaps ? 0 : GAP_BYTES));
        }
    }
    return REPLOG_OK;
}

/* Takes the size of the copy as far as it exists, and otherwise that of the samples. */
static double estimate(const struct import *im, const struct import_partition *p,
                       double offset_bytes) {
    const struct listed_log *log = catalog_log(&im->catalog, slice_of_text(partition_log(p).text));
    if (!log || p->next <= p->low || p->next > p->end)
        return offset_bytes * (double)(p->end - p->low);
    return (double)log->info.bytes + offset_bytes * (double)(p->end - p->next);
}

static replog_status print_space(struct import *im, replog_error *err) {
    double *sizes = calloc(im->n_topics, sizeof *sizes), all = 0;
    char text[QUANTITY_BYTES];
    replog_status status = sizes ? measure(im, sizes, err) : error_no_memory(err, "the topics");
    EACH_TOPIC (im, t) {
        const struct import_partition *largest = find_largest(t);
        uint64_t n = 0;
        if (t->stage == STAGE_FINISHED)
            import_say(im, "finished", t->name, "it was imported before");
        if (status || !sizes || t->stage > STAGE_BEGUN) continue;
        double size = 0, span = (double)max_u64(largest->end - largest->low, 1);
        EACH_PARTITION (t, p) {
            double part = estimate(im, p, sizes[t - im->topics] / span);
            topic_settings_check_size(im, p, (uint64_t)part, true);
            n += p->end - p->low;
            size += part;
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
            "%s without compression, by samples. A compacted topic with a view needs "
            "its space twice. The retention counts from the copy, so up to twice as much may be kept at first",
            cli_format_size("~", (uint64_t)all, text));
    free(sizes);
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

replog_status plan_print(struct import *im, replog_error *err) {
    struct checks checks = {0};
    im->explains = true;
    replog_status status = run_load(im, err);
    if (!status) status = checks_run(im, AT_PLAN, &checks, err);
    if (!status) status = print_space(im, err);
    if (!status) status = report_transactions(im, err);
    checks_free(&checks);
    if (status || !im->n_problems) return status;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "'finish' would fail for the lines with 'refused'");
}
