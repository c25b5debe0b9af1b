/* The command plan, which changes nothing on either side. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/kafka_import/acls.h"
#include "client/kafka_import/groups.h"
#include "client/kafka_import/run.h"
#include "client/kafka_import/source.h"
#include "client/kafka_import/unread.h"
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
static replog_status measure(struct import *im, double *sizes) {
    for (unsigned place = 0; place < PLACES; place++) {
        EACH_TOPIC (im, t) {
            struct import_partition *p = find_largest(t);
            p->from = place_of(p, place);
            p->to = t->stage <= STAGE_BEGUN ? place_of(p, place + 1) : 0;
            p->tally = 0;
        }
        if (source_read(
                im, (struct source_reading){im->partitions, im->n_partitions, take_sample, im, 0},
                &im->k.err))
            return im->k.err.status;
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

static replog_status print_space(struct import *im) {
    double *sizes = calloc(im->n_topics, sizeof *sizes), all = 0;
    char text[QUANTITY_BYTES];
    replog_status status = sizes ? measure(im, sizes) : error_no_memory(&im->k.err, "the topics");
    EACH_TOPIC (im, t) {
        const struct import_partition *largest = find_largest(t);
        uint64_t n = 0;
        if (t->stage == STAGE_FINISHED)
            import_say(im, "finished", t->name, "it was imported before");
        if (status || !sizes || t->stage > STAGE_BEGUN) continue;
        EACH_PARTITION (t, p) n += p->end - p->low;
        double size =
            n ? sizes[t - im->topics] * (double)n / (double)(largest->end - largest->low) : 0;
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

replog_status plan_print(struct import *im) {
    struct chosen_acls acls = {0};
    size_t n_groups = 0;
    im->explains = true;
    bool has_failed = run_load(im) || groups_fetch(im, false, &n_groups) ||
                      unread_check(im, &im->k.err) || acls_choose(im, &acls, true) ||
                      print_space(im);
    acls_free(&acls);
    if (has_failed) return im->k.err.status;
    groups_explain(im, n_groups);
    if (!im->n_problems) return REPLOG_OK;
    return error_set(&im->k.err, REPLOG_FAILED_PRECONDITION,
                     "'finish' would fail for the lines with 'refused'");
}
