/* replog topic copy: copies each partition like `replog log copy`, under the TOPICS_COPY_MARK.
 * Partition 0 is the first, so that an unfinished copy can be deleted like any topic. */
#include "client/cli/copy/copy.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/json.h"
#include "client/cli/copy/copy_warnings.h"
#include "client/cli/topics/copy_groups.h"
#include "client/cli/topics/copy_receipts.h"
#include "client/cli/topics/copy_small.h"
#include "client/cli/topics/lookup.h"
#include "client/cli/topics/records.h"
#include "client/lib/calls/probe.h"

static const char help[] =
    "usage: replog topic copy NAME --from LIST [--from-topic NAME]\n"
    "                         [--from-tls-ca FILE] [--from-tls-cert FILE] [--from-tls-key FILE]\n"
    "                         [--compression CODEC] [--no-groups] [--no-consumers] [--no-times]\n"
    "                         [--inexact]\n"
    "\n"
    "Creates the topic NAME with the partitions, settings, records, offsets, times, timers, consumers\n"
    "and readable groups that it has in another cluster, and verifies it. No reader moves back.\n"
    "After an interruption, run the same command again.\n"
    "Until the end, the log NAME#copy marks the topic as unfinished, and Kafka's clients wait\n"
    "for it. A later run adds the source's new records, unless the copy has changed.\n"
    "\n"
    "To bring a deleted topic back from a backup, stop its programs. Then run the backup as a\n"
    "cluster of its own, and copy from there. If the backup includes the deletion, restore it\n"
    "with --to-time. That cluster has no TLS, so all users of this machine can read it.\n"
    "'env -i' hides your variables REPLOG_* from the commands for it:\n"
    "\n"
    "    replog restore replog.backup --dir restored --id 1\n"
    "    replogd --id 1 --dir restored --cluster 1=127.0.0.1:7501 &\n"
    "    env -i PATH=\"$PATH\" replog -e 127.0.0.1:7501 topic set orders --config retention.ms=-1\n"
    "    env -i PATH=\"$PATH\" replog -e 127.0.0.1:7501 group describe billing\n"
    "    replog topic copy orders --from 127.0.0.1:7501\n"
    "    kill $!\n"
    "\n"
    "The third line is urgent, because the retention goes on in that cluster. The fourth one\n"
    "only shows where a group will continue. Afterwards delete the directory, and give the copy\n"
    "its retention with 'replog topic set'. It counts from the time of the copy.\n"
    "\n"
    "      --from LIST           members of the source cluster, which may be this one\n"
    "      --from-topic NAME     the name of the topic there, if it is another one\n"
    "      --groups              is the default\n" COPY_OPTIONS_HELP "\n"
    "JSON:\n"
    "One object, when the copy is complete.\n"
    "  name                 the target topic\n"
    "  partitions, records  their numbers\n"
    "  groups               the number of groups whose offsets were copied\n";

#define NAME_TAKEN                                                                                 \
    "the copy needs the name of the log %s: delete that log, or copy to another NAME with --from-topic"
#define DELETE_TARGET                                                                              \
    "delete it with 'replog topic delete', or copy to another NAME with --from-topic"

struct topic_copy {
    struct copy all; /* the options, the clients for the whole topic, and the error */
    struct lookup source;
    uint64_t mark_id; /* 0: the target has no mark */
    uint64_t n_records;
    bool has_other_offsets; /* in some partition, because its timers have fired */
    struct positions positions;
};

/* The logs that exist among the partitions of a topic. */
struct census {
    uint64_t n_logs;
    bool has_records;
    struct log_name last, plain; /* plain: one that was not made as a partition, or empty */
};

static replog_status count_logs(struct copy *c, replog_client *client, const char *name,
                                struct census *census) {
    struct listed_log *logs = NULL;
    size_t n = 0;
    replog_status status = client_list_logs(client, name, 0, &logs, &n, &c->err);
    *census = (struct census){0};
    for (size_t i = 0; i < n; i++) {
        struct slice topic;
        uint64_t index;
        if (!topics_split_name(logs[i].info.name, &topic, &index) ||
            topic.size_bytes != strlen(name) || index >= c->n_partitions)
            continue;
        census->n_logs++;
        census->last = lookup_log(name, index);
        if (index && !logs[i].topic[TOPIC_LAST_PARTITION]) census->plain = census->last;
        census->has_records |= logs[i].info.appended_records > 0;
    }
    free(logs);
    return copy_explain(c, client, status);
}

static replog_status check_source(struct topic_copy *t) {
    struct copy *c = &t->all;
    struct census census;
    if (copy_explain(c, c->source, lookup_topic(c->source, &t->source, &c->err)))
        return c->err.status;
    c->n_partitions = t->source.n_partitions;
    replog_status status = count_logs(c, c->source, c->from_log, &census);
    if (status || census.n_logs == c->n_partitions) return status;
    return error_set(
        &c->err, REPLOG_FAILED_PRECONDITION,
        "source: only %" PRIu64 " of the %" PRIu64
        " partitions of topic %s exist and have a grant: restore an earlier moment, or add the grant",
        census.n_logs, c->n_partitions, c->from_log);
}

/* Returns true if the existing target may be a copy of the source. The source's settings may have
 * changed since an unfinished copy began. */
static bool is_alike(const struct topic_copy *t) {
    const struct copy *c = &t->all;
    const struct listed_log *first = &t->source.first;
    if (t->mark_id) return c->found_topic[TOPIC_LAST_PARTITION] < c->n_partitions;
    for (unsigned i = 0; i < TOPIC_SETTINGS; i++)
        if (i == TOPIC_POLICY ? topic_policy_of(c->found_topic) != topic_policy_of(first->topic)
                              : i != TOPIC_START_OFFSET && i != TOPIC_COMPRESSION &&
                                    c->found_topic[i] != first->topic[i])
            return false;
    return c->found.settings.retain_ms == first->info.settings.retain_ms;
}

/* Checks the target, and marks it unless it has records: a topic in use must stay available. */
static replog_status claim_target(struct topic_copy *t) {
    struct copy *c = &t->all;
    struct census census;
    if (copy_find_log(c, c->target, c->name, &c->found) ||
        count_logs(c, c->target, c->name, &census) ||
        copy_explain(c, c->target, lookup_mark(c->target, c->name, &t->mark_id, &c->err)))
        return c->err.status;
    if (c->found.id == t->source.first.info.id &&
        replog_client_cluster_id(c->source) == replog_client_cluster_id(c->target))
        return error_set(&c->err, REPLOG_INVALID_ARGUMENT,
                         "source and target are the same topic: check --from and --endpoints");
    if (c->found.id && !is_alike(t))
        return error_set(
            &c->err, REPLOG_ALREADY_EXISTS,
            "topic %s exists with other partitions or settings. A running client may have created it: " DELETE_TARGET,
            c->name);
    /* As a partition, such a log would be deleted with the topic. */
    const char *taken = t->mark_id ? census.plain.text : c->found.id ? "" : census.last.text;
    if (*taken) return error_set(&c->err, REPLOG_ALREADY_EXISTS, NAME_TAKEN, taken);
    if (t->mark_id || (c->found.id && census.has_records)) return REPLOG_OK;
    replog_status status = lookup_set_mark(c->target, c->name, &t->mark_id, &c->err);
    if (status == REPLOG_ALREADY_EXISTS)
        return error_set(&c->err, status, NAME_TAKEN, lookup_log(c->name, TOPICS_COPY_MARK).text);
    return copy_explain(c, c->target, status);
}

static replog_status put_receipt(const struct copy *all, struct copy *c) {
    replog_batch *batch = replog_batch_new();
    if (!batch) return error_no_memory(&c->err, "a batch");
    replog_status status =
        receipt_add(batch, c->found.id, c->found.appended_records + c->appended_records, &c->err);
    if (!status) status = receipts_append(all, batch, &c->err);
    replog_batch_free(batch);
    return status;
}

/* The session of the small partitions counts only for those that have no receipt yet. */
static bool wrote_last(const struct copy *all, const struct copy *c) {
    const replog_log_info *log = &c->found;
    return c->session.last_seq >= log->last_seq ||
           !receipt_find(all, log->id, log->appended_records) ||
           (all->session.last_seq >= log->last_seq &&
            receipt_find(all, log->id, 0) == REPLOG_NOT_FOUND);
}

/* Returns true if a refused partition may be deleted and copied again: one of the clusters has
 * dropped or compacted records, and the partition is empty or this copy wrote last.
 * Renews c->found. */
static bool is_outdated(const struct topic_copy *t, struct copy *c) {
    const replog_log_info *log = &c->found;
    struct listed_log now;
    if (!t->mark_id || !c->is_refused || client_find_log(t->all.target, c->name, 0, &now, NULL))
        return false;
    c->found = now.info;
    return (log->id > t->mark_id || !log->appended_records) &&
           start_of(log) != start_of(&c->original) &&
           log->appended_records <= c->original.appended_records &&
           (!log->appended_bytes || wrote_last(&t->all, c));
}

static replog_status copy_partition(struct topic_copy *t, const struct cli *cli, uint64_t index) {
    const struct log_name name = lookup_log(t->all.name, index),
                          from = lookup_log(t->all.from_log, index);
    struct copy c;
    replog_status status;
    for (bool is_first = true;; is_first = false) {
        c = t->all;
        c.name = name.text;
        c.from_log = from.text;
        c.source = c.target = NULL;
        c.found = (replog_log_info){0};
        c.session = (replog_session){0};
        status = copy_run(&c, cli);
        if (!status || !is_first || !is_outdated(t, &c)) break;
        status = client_delete_log(t->all.target, name.text, c.found.id, false, 0, &c.err);
        if (status) break;
        progress_end(&c.progress);
        fprintf(stderr,
                "replog: warning: partition %" PRIu64
                " began at another offset than the source: it was deleted, and is copied again\n",
                index);
    }
    if (!status && t->mark_id && c.records.count + c.old_keys) status = put_receipt(&t->all, &c);
    t->all.progress = c.progress;
    if (status)
        return error_set(&t->all.err, status, "partition %" PRIu64 ": %s", index, c.err.text);
    t->n_records += c.kept_records + c.records.count;
    t->has_other_offsets |= !has_same_offsets(&c);
    copy_groups_fit(&c, &t->positions, index);
    progress_end(&c.progress);
    copy_warn(&c);
    if (c.progress.on)
        progress_line("%" PRIu64 " of %" PRIu64 " partitions", index + 1, c.n_partitions);
    return REPLOG_OK;
}

static replog_status copy_partitions(struct topic_copy *t, const struct cli *cli) {
    struct copy *c = &t->all;
    struct small_copy *small = calloc(c->n_partitions, sizeof *small);
    if (!small) return error_no_memory(&c->err, "the partitions");
    c->is_marked = t->mark_id != 0;
    replog_status status = copy_partition(t, cli, 0);
    if (!status && c->is_marked && c->n_partitions > 1)
        status = copy_small_partitions(c, cli, small);
    for (uint64_t i = 1; !status && i < c->n_partitions; i++) {
        if (!small[i].id) {
            status = copy_partition(t, cli, i);
            continue;
        }
        t->n_records += small[i].n_records;
        copy_groups_limit(&t->positions, i, small[i].end_offset);
    }
    free(small);
    /* Names of sessions are limited, so only an unfinished copy keeps its own. */
    if (!status && c->session.session)
        (void)replog_delete_session(c->target, c->session.name, 0, NULL);
    return status;
}

static replog_status run(struct topic_copy *t, const struct cli *cli) {
    struct copy *c = &t->all;
    if (copy_connect_source(c, cli) || check_source(t) ||
        copy_groups_fetch(c, &t->positions, c->from_log) || copy_groups_check(c, &t->positions) ||
        claim_target(t))
        return c->err.status;
    const struct log_name mark = lookup_log(c->name, TOPICS_COPY_MARK);
    replog_status status = copy_partitions(t, cli);
    /* The mark still keeps consumers from beginning without their positions. */
    if (!status) status = copy_groups_commit(c, &t->positions, c->name);
    if (!t->mark_id) return status;
    if (!status)
        return copy_explain(c, c->target,
                            replog_delete_log(c->target, mark.text, false, 0, &c->err));
    /* A mark without a topic would only block the name. */
    struct listed_log first;
    if (!client_find_log(c->target, c->name, 0, &first, NULL) && !first.info.id)
        (void)replog_delete_log(c->target, mark.text, false, 0, NULL);
    return status;
}

static void print_result(const struct topic_copy *t, bool json) {
    struct buffer line = {0};
    if (json) {
        json_open_object(&line, NULL);
        json_members(
            &line, JSON_TEXT("name", t->all.name), JSON_NUMBER("partitions", t->all.n_partitions),
            JSON_NUMBER("records", t->n_records), JSON_NUMBER("groups", t->positions.n_groups));
        json_close_object(&line);
    } else {
        buffer_printf(&line,
                      "topic %s copied and verified: %" PRIu64 " records in %" PRIu64
                      " partitions, at %s offsets",
                      t->all.name, t->n_records, t->all.n_partitions,
                      t->has_other_offsets ? "other" : "the same");
        if (t->positions.n_groups)
            buffer_printf(&line, "\nThe offsets of %" PRIu64 " groups are copied.",
                          t->positions.n_groups);
    }
    cli_print(&line);
    buffer_free(&line);
}

int topic_copy(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {COPY_OPTIONS,
                                        {"from-topic", required_argument, NULL, 'l'},
                                        {"groups", no_argument, NULL, 'g'},
                                        {0}};
    struct topic_copy t = {.source.partition = ALL_PARTITIONS};
    struct copy *c = &t.all;
    bool has_groups = false;
    cli_set_command("topic copy");
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (!copy_take_option(c, option)) return CLI_USAGE;
        has_groups |= option == 'g';
    }
    if (cli->help) return topic_print_help(cli, help);
    if (!lookup_take_name(&t.source, argc, argv, 0)) return CLI_USAGE;
    if (!c->from) return cli_usage(NULL, "missing option: --from HOST:PORT,...");
    if (has_groups && c->omits_groups)
        return cli_usage(NULL, "--groups and --no-groups exclude each other");
    c->name = t.source.name;
    t.source.name = c->from_log = c->from_log ? c->from_log : c->name;
    if (!topics_is_name(slice_of_text(c->from_log)))
        return cli_usage(NULL, "--from-topic '%.200s' is invalid: " TOPICS_NAME_RULES, c->from_log);
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    c->target = cli->client;
    progress_start(&c->progress);
    replog_status status = run(&t, cli);
    progress_end(&c->progress);
    replog_client_close(c->source);
    positions_free(&t.positions);
    if (status) return cli_failed(status, c->err.text);
    print_result(&t, cli->json);
    return CLI_DONE;
}
