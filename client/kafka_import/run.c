/* The commands run and finish. Both repeat a round: copy for some seconds, compare, and save. */
#include "client/kafka_import/run.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/json.h"
#include "client/kafka_import/checks.h"
#include "client/kafka_import/compare.h"
#include "client/kafka_import/source.h"
#include "client/kafka_import/target.h"
#include "client/kafka_import/topic_settings.h"
#include "client/kafka_import/transfer.h"

enum { PAUSE_MS = 1000, STEP_MS = 50, REPORT_MS = 10000, LIST_MS = 30000, PATIENCE_MS = 300000 };

/* Returns the first offset in Kafka that the import of a finished topic has not copied. */
static uint64_t late_offset(const struct import_partition *p) {
    return p->topic->is_replaced ? p->low : p->receipt.end;
}

static bool has_late_records(const struct import_partition *p) {
    return p->topic->stage == STAGE_FINISHED && p->high > late_offset(p);
}

replog_status run_load(struct import *im, replog_error *err) {
    import_forget(im);
    replog_status status = source_list(im, err);
    if (!status) status = topic_settings_fetch(im, err);
    if (!status) status = target_inspect(im, err);
    if (!status) status = source_survey(im, true, err);
    if (status) return status;
    if (im->n_topics == 0)
        return error_set(
            err, REPLOG_NOT_FOUND,
            "Kafka shows no such topic: check --topics, which must match a whole name, "
            "and the rights of Kafka's user");
    EACH_PARTITION (im, p)
        if (has_late_records(p))
            import_say(im, "differs", p->topic->name,
                       "partition %d %s in Kafka since its import, from offset %" PRIu64
                       " to %" PRIu64 ": a producer still writes there",
                       p->index,
                       p->topic->is_replaced ? "was created again and has grown" : "has grown",
                       late_offset(p), p->high);
    return REPLOG_OK;
}

static replog_status pause_until(uint64_t until_ms, replog_error *err) {
    while (clock_mono_ms() < until_ms && !cli_interrupted()) thread_sleep_ms(STEP_MS);
    return import_check_signal(err);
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

static replog_status run_round(struct import *im, replog_error *err) {
    replog_status status = target_check_claim(im, err);
    if (!status) status = target_align(im, err);
    if (!status) status = transfer_round(im, err);
    if (!status) status = compare_round(im, err);
    return status ? status : target_save(im, err);
}

/* Returns a number that rises with each copied or compared offset that a restart would keep. */
static uint64_t count_saved(const struct import *im) {
    uint64_t n = 0;
    EACH_PARTITION (im, p) n += p->next + p->receipt.anchor;
    return n;
}

/* Repeats a command after an outage of either side, once both have answered. A patience of 0 has no
 * limit. */
static replog_status persist(struct import *im, import_command *command, uint64_t patience_ms,
                             replog_error *err) {
    replog_error last = {0};
    uint64_t failed_ms = 0, n_done = 0;
    replog_status status = target_claim(im, err);
    if (!status) status = run_load(im, err);
    if (!status) n_done = count_saved(im);
    while (!status || failed_ms) {
        if (!status && !(status = command(im, err))) return REPLOG_OK;
        if (!failed_ms) failed_ms = clock_mono_ms();
        /* For librdkafka, a broker that ends during a login has refused it. */
        bool passes = status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED ||
                      status == REPLOG_RESOURCE_EXHAUSTED || status == REPLOG_UNAUTHENTICATED;
        if (!passes) break;
        if (strcmp(last.text, err->text) != 0)
            import_say(im, "waiting", "to try again", "%s", err->text);
        last = *err;
        im->explains = false;
        status = pause_until(clock_mono_ms() + PAUSE_MS, err);
        if (!status) status = target_await(im, 0, err);
        if (status) break;
        status = run_load(im, err);
        if (!status && count_saved(im) > n_done) {
            n_done = count_saved(im);
            failed_ms = clock_mono_ms();
        }
        if (patience_ms && clock_mono_ms() > failed_ms + patience_ms) return error_copy(err, &last);
    }
    return status;
}

/* ---- run */

static replog_status protect(struct import *im, replog_error *err) {
    struct checks checks = {0};
    replog_status status = checks_run(im, AT_RUN, &checks, err);
    if (!status) status = acls_prepare(im, &checks.acls, err);
    checks_free(&checks);
    return status;
}

/* Finds the new ends in Kafka, and on request its new topics and partitions. */
static replog_status look_again(struct import *im, bool lists, replog_error *err) {
    bool has_changed = false;
    replog_status status = lists ? source_check_list(im, &has_changed, err) : REPLOG_OK;
    if (status || !has_changed) return status ? status : source_survey(im, false, err);
    status = run_load(im, err);
    return status ? status : protect(im, err);
}

static replog_status follow(struct import *im, replog_error *err) {
    uint64_t list_ms = clock_mono_ms() + LIST_MS, report_ms = 0, reported = UINT64_MAX;
    replog_status status = protect(im, err);
    while (!status) {
        uint64_t began_ms = clock_mono_ms(), lag;
        if ((status = run_round(im, err))) break;
        uint64_t done = im->n_copied + im->n_problems - (lag = count_lag(im));
        if (done != reported && (lag || began_ms >= report_ms)) {
            report(im);
            reported = done;
            report_ms = lag ? 0 : began_ms + REPORT_MS;
        }
        status = pause_until(lag ? 0 : began_ms + PAUSE_MS, err);
        if (!status) status = look_again(im, began_ms >= list_ms, err);
        if (began_ms >= list_ms) list_ms = began_ms + LIST_MS;
    }
    return status;
}

replog_status run_follow(struct import *im, replog_error *err) {
    replog_status status = persist(im, follow, 0, err);
    if (status != REPLOG_CANCELLED) return status;
    if (!im->n_problems) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "the lines with 'refused' name what was not copied");
}

/* ---- finish */

/* The figures of a partition that must not change while `finish` runs. */
struct rest {
    uint64_t high, positions;
};

/* Needs a survey with the high watermarks, and the positions. */
static void observe(struct import *im, struct rest *rests) {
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
        EACH_ITEM (t->positions, item)
            rests[t->partitions + item->partition - im->partitions].positions +=
                hash128(item->group.data, item->group.size_bytes, item->offset).low;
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
    else
        topic_settings_check_size(im, p, log->info.bytes, false);
}

static replog_status fail_if_refused(const struct import *im, replog_error *err) {
    if (!im->n_problems) return REPLOG_OK;
    return error_set(
        err, REPLOG_FAILED_PRECONDITION,
        "no topic was released: mend what the lines with 'refused' name, and repeat the command");
}

/* Returns once Kafka has had its time to change since `rests`. */
static replog_status copy_rest(struct import *im, struct rest *rests, replog_error *err) {
    struct checks checks = {0};
    replog_status status = checks_run(im, BEFORE_COPY, &checks, err);
    if (!status) observe(im, rests);
    if (!status) status = fail_if_refused(im, err);
    if (!status) status = acls_prepare(im, &checks.acls, err);
    checks_free(&checks);
    const uint64_t still_ms = clock_mono_ms() + im->still_ms;
    while (!status && !(status = run_round(im, err))) {
        report(im);
        if (!count_lag(im)) break;
    }
    if (!status) status = fail_if_refused(im, err);
    return status ? status : pause_until(still_ms, err);
}

static replog_status prove(struct import *im, struct rest *rests, struct checks *checks,
                           replog_error *err) {
    struct rest *later = rests + im->n_partitions;
    bool has_changed = false;
    replog_status status = source_check_list(im, &has_changed, err);
    if (!status && has_changed)
        return error_set(err, REPLOG_UNAVAILABLE, "Kafka has other topics or partitions now");
    if (!status) status = topic_settings_confirm(im, err);
    if (!status) status = source_survey(im, true, err);
    if (!status) status = target_check_claim(im, err);
    if (!status) status = target_align(im, err);
    if (!status) status = target_list(im, err);
    if (!status) status = checks_run(im, BEFORE_RELEASE, checks, err);
    if (status) return status;
    observe(im, later);
    EACH_PARTITION (im, p)
        if (partition_is_open(p))
            check_partition(im, p, rests[p - im->partitions], later[p - im->partitions]);
    return fail_if_refused(im, err);
}

static replog_status commit_positions(struct import *im, struct import_topic *t,
                                      replog_error *err) {
    replog_status status =
        positions_commit(&t->positions, im->cli.client, im->cli.timeout_ms, t->name, err);
    if (status || !t->positions.n_ahead) return status;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "topic %s: a group is further on in replog than in Kafka: delete it with "
                     "'replog group delete', and repeat the command",
                     t->name);
}

static replog_status hand_over(struct import *im, const struct checks *checks, replog_error *err) {
    replog_status status = REPLOG_OK;
    EACH_TOPIC (im, t)
        if (!status && t->stage == STAGE_BEGUN && !(status = import_check_signal(err)))
            status = commit_positions(im, t, err);
    EACH_TOPIC (im, t)
        if (!status && t->stage == STAGE_BEGUN && !(status = import_check_signal(err)))
            status = topic_settings_apply(im, t, err);
    if (!status) status = acls_create(im, &checks->acls, err);
    if (!status) status = quotas_create(im, &checks->quotas, err);
    return status ? status : target_release(im, err);
}

static void print_proof(struct import *im, size_t n_groups) {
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
               " s. Start the programs with the members' Kafka ports",
               n_proved, n_groups, im->n_new_acls, im->still_ms / 1000);
}

static replog_status finish(struct import *im, replog_error *err) {
    struct rest *rests = calloc(2 * im->n_partitions, sizeof *rests);
    struct checks checks = {0};
    if (!rests) return error_no_memory(err, "the partitions");
    replog_status status = copy_rest(im, rests, err);
    if (!status) status = prove(im, rests, &checks, err);
    if (!status) status = hand_over(im, &checks, err);
    if (!status) print_proof(im, checks.n_groups);
    EACH_PARTITION (im, p)
        if (!status && has_late_records(p))
            status = error_set(err, REPLOG_FAILED_PRECONDITION,
                               "all topics are released, but replog lacks records that reached "
                               "Kafka later: see the lines with 'differs', stop their producers, "
                               "and copy those records yourself");
    checks_free(&checks);
    free(rests);
    return status;
}

replog_status run_finish(struct import *im, replog_error *err) {
    im->explains = true;
    return persist(im, finish, PATIENCE_MS, err);
}
