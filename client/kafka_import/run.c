/* The commands run and finish. Both repeat a round: copy for some seconds, compare, and save. */
#include "client/kafka_import/run.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/json.h"
#include "client/kafka_import/acls.h"
#include "client/kafka_import/compare.h"
#include "client/kafka_import/groups.h"
#include "client/kafka_import/source.h"
#include "client/kafka_import/target.h"
#include "client/kafka_import/topic_settings.h"
#include "client/kafka_import/transfer.h"
#include "client/kafka_import/unread.h"

enum { PAUSE_MS = 1000, STEP_MS = 50, REPORT_MS = 10000, LIST_MS = 30000, PATIENCE_MS = 300000 };

static bool has_late_records(const struct import_partition *p) {
    return p->topic->stage == STAGE_FINISHED && p->high > p->receipt.end;
}

replog_status run_load(struct import *im) {
    import_forget(im);
    if (source_list(im, &im->k.err) || topic_settings_fetch(im) || target_inspect(im, &im->k.err) ||
        source_survey(im, true, &im->k.err))
        return im->k.err.status;
    if (im->n_topics == 0)
        return error_set(
            &im->k.err, REPLOG_NOT_FOUND,
            "Kafka shows no such topic: check --topics, which must match a whole name, "
            "and the rights of Kafka's user");
    EACH_PARTITION (im, p)
        if (has_late_records(p))
            import_say(im, "differs", p->topic->name,
                       "partition %d has grown in Kafka since its import, from offset %" PRIu64
                       " to %" PRIu64 ": a producer still writes there",
                       p->index, p->receipt.end, p->high);
    return REPLOG_OK;
}

static replog_status pause_until(struct import *im, uint64_t until_ms) {
    while (clock_mono_ms() < until_ms && !cli_interrupted()) thread_sleep_ms(STEP_MS);
    return import_check_signal(&im->k.err);
}

/* ---- Rounds */

static uint64_t count_lag(const struct import *im) {
    uint64_t lag = 0;
    EACH_PARTITION (im, p) lag += partition_is_open(p) ? p->end - p->next : 0;
    return lag;
}

static void report(struct import *im) {
    char size[QUANTITY_BYTES], lag[48];
    (void)snprintf(lag, sizeof lag, "%" PRIu64 " offsets are left", count_lag(im));
    if (!im->cli.json) {
        import_say(im, "progress", count_lag(im) ? lag : "caught up",
                   "%" PRIu64 " records with %s copied, and %" PRIu64
                   " compared, since this start; problems: %zu",
                   im->n_copied, cli_format_size("", im->copied_bytes, size), im->n_compared,
                   im->n_problems);
        return;
    }
    cli_print_object(JSON_TEXT("kind", "progress"), JSON_NUMBER("lag", count_lag(im)),
                     JSON_NUMBER("copied", im->n_copied), JSON_NUMBER("compared", im->n_compared),
                     JSON_NUMBER("problems", im->n_problems));
    (void)cli_flush();
}

static replog_status run_round(struct import *im) {
    return target_check_claim(im, &im->k.err) || target_align(im, &im->k.err) ||
                   transfer_round(im, &im->k.err) || compare_round(im, &im->k.err) ||
                   target_save(im, &im->k.err)
               ? im->k.err.status
               : REPLOG_OK;
}

/* Repeats a command after an outage of either side, once both have answered. A patience of 0 has no
 * limit. */
static replog_status persist(struct import *im, replog_status (*command)(struct import *im),
                             uint64_t patience_ms) {
    replog_error last = {0};
    uint64_t failed_ms = 0, n_done = 0;
    if (target_claim(im, &im->k.err)) return im->k.err.status;
    for (replog_status status = run_load(im); !status || failed_ms;) {
        if (!status && !(status = command(im))) return REPLOG_OK;
        if (!failed_ms || im->n_copied + im->n_compared > n_done) failed_ms = clock_mono_ms();
        n_done = im->n_copied + im->n_compared;
        /* For librdkafka, a broker that ends during a login has refused it. */
        bool passes = status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED ||
                      status == REPLOG_RESOURCE_EXHAUSTED || status == REPLOG_UNAUTHENTICATED;
        if (!passes || (patience_ms && clock_mono_ms() > failed_ms + patience_ms)) break;
        if (strcmp(last.text, im->k.err.text) != 0)
            import_say(im, "waiting", "to try again", "%s", im->k.err.text);
        last = im->k.err;
        im->explains = false;
        if (pause_until(im, clock_mono_ms() + PAUSE_MS) || target_await(im, 0, &im->k.err)) break;
        status = run_load(im);
    }
    return im->k.err.status;
}

/* ---- run */

static replog_status follow(struct import *im) {
    uint64_t list_ms = clock_mono_ms() + LIST_MS, report_ms = 0, reported = UINT64_MAX;
    for (bool has_changed = false;; has_changed = false) {
        uint64_t began_ms = clock_mono_ms(), lag;
        if (run_round(im)) return im->k.err.status;
        uint64_t done = im->n_copied + im->n_problems - (lag = count_lag(im));
        if (done != reported && (lag || began_ms >= report_ms)) {
            report(im);
            reported = done;
            report_ms = lag ? 0 : began_ms + REPORT_MS;
        }
        if (pause_until(im, lag ? 0 : began_ms + PAUSE_MS)) return REPLOG_CANCELLED;
        if (began_ms >= list_ms) {
            if (source_check_list(im, &has_changed, &im->k.err)) return im->k.err.status;
            list_ms = began_ms + LIST_MS;
        }
        if (has_changed ? run_load(im) : source_survey(im, false, &im->k.err))
            return im->k.err.status;
    }
}

replog_status run_follow(struct import *im) {
    replog_status status = persist(im, follow, 0);
    if (status != REPLOG_CANCELLED) return status;
    if (!im->n_problems) return REPLOG_OK;
    return error_set(&im->k.err, REPLOG_FAILED_PRECONDITION,
                     "the lines with 'refused' name what was not copied");
}

/* ---- finish */

/* The figures of a partition that must not change while `finish` runs. */
struct rest {
    uint64_t high, positions;
};

/* Needs a survey with the high watermarks. */
static replog_status observe(struct import *im, struct rest *rests, size_t *n_groups) {
    if (groups_fetch(im, true, n_groups) || unread_check(im, &im->k.err)) return im->k.err.status;
    EACH_PARTITION (im, p) {
        rests[p - im->partitions].high = p->high;
        if (p->topic->stage <= STAGE_BEGUN && p->high > p->end)
            import_stop(
                im, p,
                "it has an open transaction or a running producer in Kafka, from offset %" PRIu64
                " on: stop the producer, and wait until its transaction has ended",
                p->end);
    }
    EACH_TOPIC (im, t)
        for (const struct position *item = t->positions.items;
             item && item < t->positions.items + t->positions.n; item++)
            rests[t->partitions + item->partition - im->partitions].positions +=
                hash128(item->group.data, item->group.size_bytes, item->offset).low;
    return REPLOG_OK;
}

/* Checks the logs themselves, so that the proof does not rest on this program's own counts. */
static void check_partition(struct import *im, struct import_partition *p, struct rest before,
                            struct rest after) {
    const struct listed_log *log = catalog_log(&im->catalog, slice_of_text(partition_log(p).text));
    if (before.high != after.high)
        import_stop(im, p,
                    "it still changes in Kafka, where its end has moved from %" PRIu64
                    " to %" PRIu64 ": stop its producers",
                    before.high, after.high);
    else if (before.positions != after.positions)
        import_stop(im, p, "a group still commits offsets for it in Kafka: stop its consumers");
    else if (!log || log->info.id != p->receipt.log_id || log->info.appended_records != p->high ||
             catalog_offsets(log).start_offset != p->low || !compare_is_proved(p))
        import_stop(im, p,
                    "the copy does not have the offsets %" PRIu64 " to %" PRIu64
                    " alone: a program "
                    "changes it. To go on, " IMPORT_AGAIN,
                    p->low, p->high);
}

static replog_status prove(struct import *im, struct rest *rests, size_t *n_groups) {
    struct rest *later = rests + im->n_partitions;
    bool has_changed = false;
    if (observe(im, rests, n_groups)) return im->k.err.status;
    if (im->n_problems) return REPLOG_OK;
    uint64_t still_ms = clock_mono_ms() + im->still_ms;
    do {
        if (run_round(im)) return im->k.err.status;
        report(im);
    } while (count_lag(im));
    if (im->n_problems) return REPLOG_OK;
    if (pause_until(im, still_ms) || source_check_list(im, &has_changed, &im->k.err))
        return im->k.err.status;
    if (has_changed)
        return error_set(&im->k.err, REPLOG_UNAVAILABLE,
                         "Kafka has other topics or partitions now");
    if (source_survey(im, true, &im->k.err) || target_check_claim(im, &im->k.err) ||
        target_align(im, &im->k.err) || observe(im, later, n_groups) || target_list(im, &im->k.err))
        return im->k.err.status;
    EACH_PARTITION (im, p)
        if (partition_is_open(p))
            check_partition(im, p, rests[p - im->partitions], later[p - im->partitions]);
    EACH_TOPIC (im, t)
        if (t->stage == STAGE_BEGUN) topic_settings_check_size(im, t);
    return REPLOG_OK;
}

static replog_status hand_over(struct import *im, const struct chosen_acls *acls) {
    EACH_TOPIC (im, t) {
        if (t->stage != STAGE_BEGUN) continue;
        if (import_check_signal(&im->k.err) ||
            positions_commit(&t->positions, im->k.client, im->k.timeout_ms, t->name, &im->k.err))
            return im->k.err.status;
        if (t->positions.n_ahead)
            return error_set(
                &im->k.err, REPLOG_FAILED_PRECONDITION,
                "topic %s: a group is further on in replog than in Kafka: delete it with "
                "'replog group delete', and repeat the command",
                t->name);
    }
    EACH_TOPIC (im, t)
        if (t->stage == STAGE_BEGUN &&
            (import_check_signal(&im->k.err) || topic_settings_apply(im, t)))
            return im->k.err.status;
    return acls_create(im, acls) ? im->k.err.status : target_release(im, &im->k.err);
}

static void print_proof(struct import *im, size_t n_groups, size_t n_acls) {
    size_t n_proved = 0;
    EACH_TOPIC (im, t) {
        uint64_t n = 0;
        n_proved += t->stage != STAGE_FINISHED;
        EACH_PARTITION (t, p) n += p->end - p->low;
        if (t->stage == STAGE_FINISHED)
            import_say(im, "finished", t->name, "it was imported before");
        else
            import_say(im, "proved", t->name,
                       "%zu partitions with %" PRIu64
                       " offsets have Kafka's first offsets and ends, and "
                       "%s; %zu positions of groups are equal",
                       t->n_partitions, n,
                       partition_compacts(t->partitions) ? "the last record of each key"
                                                         : "all committed records",
                       t->positions.n);
    }
    if (n_proved == 0) {
        import_say(im, "finished", "the import",
                   "it copies nothing more, whatever its options are: change settings with "
                   "'replog topic set', and ACLs with 'replog acl add'");
        return;
    }
    import_say(im, "finished", "the import",
               "%zu topics, %zu groups and %zu new ACLs. A second read of both sides has compared "
               "offsets, keys, values, headers and times, and Kafka stood still for %" PRIu64
               " s. Start the programs "
               "with replog's address",
               n_proved, n_groups, n_acls, im->still_ms / 1000);
}

static replog_status finish(struct import *im) {
    struct rest *rests = calloc(2 * im->n_partitions, sizeof *rests);
    struct chosen_acls acls = {0};
    size_t n_groups = 0;
    if (!rests) return error_no_memory(&im->k.err, "the partitions");
    replog_status status = prove(im, rests, &n_groups);
    if (!status && !im->n_problems) status = acls_choose(im, &acls, false);
    if (!status && im->n_problems)
        status = error_set(
            &im->k.err, REPLOG_FAILED_PRECONDITION,
            "no topic was released: mend what the lines with 'refused' name, and repeat the command");
    if (!status) status = hand_over(im, &acls);
    if (!status) groups_explain(im, n_groups);
    if (!status) print_proof(im, n_groups, acls.n);
    EACH_PARTITION (im, p)
        if (!status && has_late_records(p))
            status = error_set(&im->k.err, REPLOG_FAILED_PRECONDITION,
                               "all topics are released, but replog lacks records that reached "
                               "Kafka later: see the lines with 'differs', stop their producers, "
                               "and copy those records yourself");
    acls_free(&acls);
    free(rests);
    return status;
}

replog_status run_finish(struct import *im) {
    im->explains = true;
    return persist(im, finish, PATIENCE_MS);
}
