/* replog topic get. The times of records decide among partitions, because a copy changes seqs. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/json.h"
#include "client/cli/topics/records.h"
#include "client/cli/topics/walk.h"
#include "client/lib/calls/probe.h"
#include "replog/topics.h"

static const char help[] =
    "usage: replog topic get NAME KEY [--partition N] [--raw]\n"
    "\n"
    "Prints the last value of KEY, in whichever partition a client has placed it. NOT_FOUND, with\n"
    "exit status 1, if there is none. A compacted topic answers from its keys. A topic that keeps\n"
    "no keys is read from start to end.\n"
    "\n"
    "After a widening, several partitions may have the key. The latest value is then printed, with\n"
    "a warning. A later tombstone in another partition fails the command.\n"
    "\n"
    "      --partition N  looks only in this partition\n"
    "      --raw          prints exactly the bytes of the value, without a newline\n"
    "\n"
    "JSON:\n"
    "  partition           that has the value\n"
    "  key, value          strings\n"
    "  key_b64, value_b64  in Base64, instead of a key or value that is not UTF-8\n"
    "  other_partitions    the numbers of those that have an earlier value\n";

/* The last record of the key in one partition. Only a read sets its offset and its time. */
struct hit {
    bool has_value, is_in_store, has_tombstone;
    uint64_t offset;
    int64_t time_ms;
};

struct get {
    struct walk walk; /* must be the first field */
    struct slice key;
    struct hit hits[REPLOG_MAX_LOGS];
    struct buffer value; /* the one that was found last */
    uint64_t value_index;
    int64_t time_ms; /* of the chosen value */
    uint64_t others[REPLOG_MAX_LOGS];
};

static void keep_value(struct get *g, uint64_t index, struct slice value) {
    buffer_clear(&g->value);
    buffer_append(&g->value, value.data, value.size_bytes);
    g->value_index = index;
}

static bool note_record(void *user, uint64_t offset, const struct kafka_record *r) {
    struct get *g = user;
    if (slice_compare(r->key, g->key) != 0) return true;
    struct hit *hit = &g->hits[g->walk.index];
    *hit = (struct hit){r->op == REPLOG_OP_PUT, hit->is_in_store, r->op == REPLOG_OP_DELETE, offset,
                        r->extras.time_ms};
    keep_value(g, g->walk.index, r->value);
    return true;
}

/* Leaves is_in_store false if the partition keeps no keys. */
static replog_status ask_store(struct get *g, uint64_t index) {
    struct kafka_caller *k = &g->walk.caller;
    void *value = NULL;
    size_t size_bytes;
    client_use_log(k->client, lookup_log(k->name, index).text);
    replog_status status = replog_get(k->client, g->key.data, g->key.size_bytes, false, 0, &value,
                                      &size_bytes, NULL, &k->err);
    client_use_log(k->client, "");
    if (status && status != REPLOG_NOT_FOUND)
        return replog_error_cause(&k->err) == REPLOG_CAUSE_NO_KV ? REPLOG_OK : status;
    g->hits[index] = (struct hit){.has_value = !status, .is_in_store = true};
    if (!status) keep_value(g, index, (struct slice){value, size_bytes});
    free(value);
    return REPLOG_OK;
}

/* Returns true if the leader knows no later tombstone. It remembers what it has read. */
static bool is_confirmed(struct get *g) {
    struct kafka_caller *k = &g->walk.caller;
    replog_client *topic;
    void *value = NULL;
    size_t size_bytes;
    if (replog_client_topic(k->client, k->name, &topic, NULL)) return false;
    replog_status status = replog_get(topic, g->key.data, g->key.size_bytes, false, 0, &value,
                                      &size_bytes, NULL, NULL);
    bool is_same = !status && !slice_compare((struct slice){value, size_bytes},
                                             (struct slice){g->value.data, g->value.size_bytes});
    free(value);
    replog_client_close(topic);
    return is_same;
}

/* Reads the others for a tombstone if one partition has the only value. Reads that partition, for
 * the time of the value, only if there is one. */
static replog_status search_tombstones(struct get *g) {
    struct walk *w = &g->walk;
    uint64_t only = g->value_index;
    bool has_tombstone = false;
    if (is_confirmed(g)) return REPLOG_OK;
    replog_status status = walk_locate(w, WALK_EARLIEST);
    const struct span of_value = w->spans[only];
    w->spans[only].end = 0;
    if (!status) status = walk_run(w);
    for (size_t i = 0; i < w->n_spans; i++) has_tombstone |= g->hits[i].has_tombstone;
    w->spans[only] = of_value;
    return status || !has_tombstone ? status : walk_run(w);
}

/* Fills the hits. Reads partitions only if their stores cannot decide. */
static replog_status search(struct get *g, bool needs_times) {
    struct walk *w = &g->walk;
    size_t n_values = 0, n_unknown = 0;
    replog_status status = REPLOG_OK;
    for (size_t i = 0; !status && i < w->n_spans; i++) {
        if (!lookup_includes(&w->topic, i)) continue;
        if (!w->topic.first.info.settings.no_kv) status = ask_store(g, i);
        n_values += g->hits[i].has_value;
        n_unknown += !g->hits[i].is_in_store;
        if (progress_due(&w->progress)) progress_line("%zu of %zu partitions", i, w->n_spans);
    }
    progress_end(&w->progress);
    needs_times &= w->n_spans > 1 && w->topic.partition == ALL_PARTITIONS;
    if (status || ((n_values == 0 || !needs_times) && !n_unknown)) return status;
    if (n_values == 1 && !n_unknown) return search_tombstones(g);
    status = walk_locate(w, WALK_EARLIEST);
    for (size_t i = 0; !needs_times && i < w->n_spans; i++)
        if (g->hits[i].is_in_store && !g->hits[i].has_value) w->spans[i].end = 0;
    return status ? status : walk_run(w);
}

/* Puts the latest value into g->value. Among equal times, the partition of Java's client wins. */
static replog_status choose(struct get *g) {
    struct walk *w = &g->walk;
    uint64_t best = topics_partition_of(g->key, w->n_spans);
    for (size_t i = 0; i < w->n_spans; i++)
        if (g->hits[i].has_value &&
            (!g->hits[best].has_value || g->hits[i].time_ms > g->hits[best].time_ms))
            best = i;
    const struct hit *hit = &g->hits[best];
    if (!hit->has_value)
        return kafka_call_fail(&w->caller, REPLOG_NOT_FOUND, "the key '%.100s' has no value",
                               (const char *)g->key.data);
    g->time_ms = hit->time_ms;
    if (g->value_index == best) return REPLOG_OK;
    w->spans[best] = (struct span){hit->offset, .end = hit->offset + 1};
    replog_status status = hit->is_in_store ? ask_store(g, best) : walk_run(w);
    if (status || g->value_index == best) return status;
    return kafka_call_fail(&w->caller, REPLOG_ABORTED,
                           "the value was removed during the search: repeat the command");
}

/* Checks the choice if other partitions have the key, too. A member also knows the order of the
 * appends, which may favour the key's own partition. Without its answer, the times decide. */
static replog_status confirm(struct get *g) {
    struct kafka_caller *k = &g->walk.caller;
    uint64_t best = g->value_index, own = topics_partition_of(g->key, g->walk.n_spans);
    size_t n_others = 0, later = SIZE_MAX, size_bytes = 0;
    for (size_t i = g->walk.n_spans; i-- > 0;) {
        n_others += i != best && (g->hits[i].has_value || g->hits[i].has_tombstone);
        if (g->hits[i].has_tombstone && g->hits[i].time_ms >= g->time_ms) later = i;
    }
    if (n_others == 0) return REPLOG_OK;
    struct log_name all;
    void *value = NULL;
    (void)snprintf(all.text, sizeof all.text, "%s" TOPICS_ALL_SUFFIX, k->name);
    client_use_log(k->client, all.text);
    replog_status status = replog_get(k->client, g->key.data, g->key.size_bytes, false, 0, &value,
                                      &size_bytes, NULL, &k->err);
    client_use_log(k->client, "");
    const struct slice latest = {value, size_bytes};
    if (!status && best != own && g->hits[own].has_value &&
        slice_compare(latest, (struct slice){g->value.data, g->value.size_bytes}) != 0)
        keep_value(g, own, latest);
    free(value);
    if (!status || replog_error_cause(&k->err) == REPLOG_CAUSE_LATER_TOMBSTONE) return status;
    return later == SIZE_MAX ? REPLOG_OK
                             : kafka_call_fail(k, REPLOG_FAILED_PRECONDITION, TOPICS_TOMBSTONE_TEXT,
                                               (unsigned)best, (unsigned)later);
}

static void print_result(struct get *g, bool json, bool is_raw) {
    struct buffer line = {0};
    uint32_t n = 0;
    for (size_t i = 0; i < g->walk.n_spans; i++)
        if (g->hits[i].has_value && i != g->value_index) g->others[n++] = i;
    if (n)
        fprintf(stderr,
                "replog: warning: this is the latest of %u values, from partition %" PRIu64
                ": see another one with --partition %" PRIu64 "\n",
                n + 1, g->value_index, g->others[0]);
    if (!json) {
        cli_print_value((struct slice){g->value.data, g->value.size_bytes}, is_raw);
        return;
    }
    json_open_object(&line, NULL);
    json_number_member(&line, "partition", g->value_index);
    json_bytes_member(&line, "key", "key_b64", g->key.data, g->key.size_bytes);
    json_bytes_member(&line, "value", "value_b64", g->value.data, g->value.size_bytes);
    json_numbers_member(&line, "other_partitions", g->others, n);
    cli_finish_object(&line);
}

static void free_get(struct get *g) {
    walk_close(&g->walk);
    buffer_free(&g->value);
    free(g);
}

int topic_find_key(struct cli *cli, struct lookup *topic, const char *key,
                   bool has_value[REPLOG_MAX_LOGS]) {
    struct get *g = calloc(1, sizeof *g);
    if (!g) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    const replog_error *err = &g->walk.caller.err;
    g->walk = (struct walk){.topic = *topic, .visit = note_record};
    g->key = slice_of_text(key);
    int status = walk_open(&g->walk, cli);
    if (!status && search(g, false)) status = cli_failed(err->status, err->text);
    for (size_t i = 0; i < REPLOG_MAX_LOGS; i++) has_value[i] = g->hits[i].has_value;
    *topic = g->walk.topic;
    free_get(g);
    return status;
}

int topic_get(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {
        {"partition", required_argument, NULL, 'p'}, {"raw", no_argument, NULL, 'r'}, {0}};
    struct lookup topic = {.partition = ALL_PARTITIONS};
    bool is_raw = false;
    cli_set_command("topic get");
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?' || (option == 'p' && !lookup_take_partition(&topic, optarg)))
            return CLI_USAGE;
        is_raw |= option == 'r';
    }
    if (cli->help) return topic_print_help(cli, help);
    if (!lookup_take_name(&topic, argc, argv, 1)) return CLI_USAGE;
    if (optind == argc || !argv[optind][0]) return cli_usage(NULL, "missing a KEY after NAME");
    if (is_raw && cli->json) return cli_usage(NULL, "--raw and --json exclude each other");
    struct get *g = calloc(1, sizeof *g);
    if (!g) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    replog_error *err = &g->walk.caller.err;
    g->walk = (struct walk){.topic = topic, .visit = note_record};
    g->key = slice_of_text(argv[optind]);
    int status = walk_open(&g->walk, cli);
    if (!status && (search(g, true) || choose(g) || confirm(g) ||
                    (g->value.failed && error_no_memory(err, "a value"))))
        status = cli_failed(err->status, err->text);
    if (!status) print_result(g, cli->json, is_raw);
    free_get(g);
    return status;
}
