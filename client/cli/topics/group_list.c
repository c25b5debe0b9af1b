/* replog group: shows the groups of Kafka's clients, from the keys of their log. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/json.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/terminal.h"
#include "client/lib/logs.h"
#include "kafka/group_lag.h"

const char help_group[] =
    "usage: replog group list\n"
    "       replog group show NAME\n"
    "\n"
    "Shows the groups of Kafka's clients. Kafka's own tools reset and delete them. The\n"
    "caller needs the right to read the log " GROUP_LOG ", and the logs of the partitions.\n"
    "\n"
    "  list  prints NAME<TAB>STATE<TAB>MEMBERS<TAB>LAG for each group. The lag counts the\n"
    "        records after its committed offsets, and all records of assigned partitions\n"
    "        without one\n"
    "  show  prints member<TAB>ID<TAB>CLIENT<TAB>HOST for each member, and\n"
    "        offset<TAB>LOG<TAB>OFFSET<TAB>END<TAB>LAG for each partition that has a\n"
    "        committed offset or is assigned. Without a commit, OFFSET is -1\n"
    "\n"
    "JSON:\n"
    "list prints one object for each group. A text that is not UTF-8 is in base64, in a\n"
    "field whose name ends with _b64.\n"
    "  name, state   the state is Empty, Stable, PreparingRebalance or CompletingRebalance;\n"
    "                with group.protocol=consumer, the last two are Assigning and Reconciling\n"
    "  members, lag  the number of its members, and its lag\n"
    "\n"
    "show prints one object for each member and each offset.\n"
    "  member, client, host   the id of a member, its client.id, and its address\n"
    "  log, offset, end, lag  a partition, its committed and its next offset, and their\n"
    "                         difference\n";

struct listing {
    const struct cli *cli;
    const char *wanted; /* NULL: all groups are listed */
    struct listed_log *logs;
    size_t n_logs;
    struct buffer line;
    bool has_group; /* at least one was found */
};

/* Begins a line, with a label unless it is JSON. */
static void begin_line(struct listing *l, const char *label) {
    buffer_clear(&l->line);
    buffer_printf(&l->line, "%s", l->cli->json ? "{" : label);
}

static void add_text(struct listing *l, const char *name, struct slice text) {
    char name_b64[16];
    (void)snprintf(name_b64, sizeof name_b64, "%s_b64", name);
    if (l->cli->json) {
        json_bytes_member(&l->line, name, name_b64, text.data ? text.data : (const uint8_t *)"",
                          text.size_bytes);
        return;
    }
    if (l->line.size_bytes) buffer_u8(&l->line, '\t');
    terminal_field(&l->line, text.data, text.size_bytes);
}

static void add_number(struct listing *l, const char *name, int64_t value) {
    if (l->cli->json) json_member(&l->line, name);
    buffer_printf(&l->line, "%s%" PRId64, l->cli->json ? "" : "\t", value);
}

/* main reports an error of the output. */
static void end_line(struct listing *l) {
    if (l->cli->json) buffer_u8(&l->line, '}');
    (void)cli_print(&l->line);
}

static void print_group(void *user, const struct group_lag *g) {
    struct listing *l = user;
    l->has_group = true;
    if (l->wanted) return;
    begin_line(l, "");
    add_text(l, "name", slice_of_text(g->name));
    add_text(l, "state", slice_of_text(group_state_name(g->state)));
    add_number(l, "members", (int64_t)g->n_members);
    add_number(l, "lag", (int64_t)g->lag);
    end_line(l);
}

static void print_member(struct listing *l, struct slice id, struct slice client,
                         struct slice host) {
    if (!l->wanted) return;
    begin_line(l, "member");
    add_text(l, "member", id);
    add_text(l, "client", client);
    add_text(l, "host", host);
    end_line(l);
}

static void print_members(struct listing *l, const struct group_record *r) {
    const struct kafka_stored_member *m = r->group.members.items;
    for (size_t i = 0; i < r->group.members.n; i++)
        print_member(l, m[i].id, m[i].client, m[i].host);
    if (r->kind == RECORD_CONSUMER)
        print_member(l, r->consumer.id, r->consumer.client, r->consumer.host);
}

static int compare(const void *name, const void *log) {
    return slice_compare(*(const struct slice *)name,
                         slice_of_text(((const struct listed_log *)log)->info.base.name));
}

static replog_status find_log(void *user, struct slice name, struct lag_log *found,
                              replog_error *err) {
    const struct listing *l = user;
    const struct listed_log *log =
        l->n_logs ? bsearch(&name, l->logs, l->n_logs, sizeof *l->logs, compare) : NULL;
    if (!log) return error_set(err, REPLOG_NOT_FOUND, "there is no such log");
    const replog_log_info *info = &log->info.base;
    uint64_t dropped =
        log->topic[TOPIC_POLICY] == TOPIC_COMPACTS ? 0 : info->appended_records - info->records;
    *found = (struct lag_log){info->id, max_u64(dropped, log->topic[TOPIC_START_OFFSET]),
                              info->appended_records};
    return REPLOG_OK;
}

static void print_partition(void *user, const struct partition_lag *p) {
    struct listing *l = user;
    if (!l->wanted) return;
    begin_line(l, "offset");
    add_text(l, "log", p->log);
    add_number(l, "offset", p->offset);
    add_number(l, "end", (int64_t)p->end_offset);
    add_number(l, "lag", (int64_t)p->lag);
    end_line(l);
}

static replog_status read_range(struct lag_walk *walk, replog_client *log,
                                const replog_scan_options *options, replog_error *err) {
    struct kafka_arena arena = {0};
    struct group_record record;
    replog_scan *scan = NULL;
    replog_pair pair;
    replog_status status = replog_scan_open(log, options, &scan, err);
    while (!status && !(status = replog_scan_next(scan, &pair, err))) {
        if (group_record_decode((struct slice){pair.key, pair.key_bytes},
                                (struct slice){pair.value, pair.value_bytes}, &arena, &record)) {
            print_members(walk->user, &record);
            status = lag_walk_take(walk, &record, err);
        }
        if (arena.failed) status = error_no_memory(err, "a group");
    }
    replog_scan_close(scan);
    kafka_arena_free(&arena);
    return status == REPLOG_NOT_FOUND || replog_error_cause(err) == REPLOG_CAUSE_NO_LOG ? REPLOG_OK
                                                                                        : status;
}

/* Reads the entries whose keys begin with the group's key of that kind, which ends with NUL. */
static replog_status read_group(struct lag_walk *walk, replog_client *log, const char *name,
                                enum group_record_kind kind, replog_error *err) {
    uint8_t to[GROUP_MAX_NAME_BYTES + 3];
    struct buffer from = {0};
    group_record_put_key(&from, &(struct group_record){kind, .name = slice_of_text(name)});
    const replog_scan_options options = {.from_key = from.data,
                                         .from_key_bytes = from.size_bytes,
                                         .to_key = to,
                                         .to_key_bytes = from.size_bytes};
    if (!from.failed) {
        memcpy(to, from.data, from.size_bytes);
        to[from.size_bytes - 1] = 1;
    }
    replog_status status =
        from.failed ? error_no_memory(err, "a key") : read_range(walk, log, &options, err);
    buffer_free(&from);
    return status;
}

static replog_status read_groups(struct listing *l, replog_client *log, replog_error *err) {
    struct lag_walk walk = {
        .find_log = find_log, .on_partition = print_partition, .on_group = print_group, .user = l};
    replog_status status = l->wanted ? read_group(&walk, log, l->wanted, RECORD_CONSUMER_GROUP, err)
                                     : read_range(&walk, log, &(replog_scan_options){0}, err);
    if (!status && l->wanted) status = read_group(&walk, log, l->wanted, RECORD_GROUP, err);
    if (!status) status = lag_walk_finish(&walk, err);
    lag_walk_free(&walk);
    if (status || l->has_group || !l->wanted) return status;
    return error_set(err, REPLOG_NOT_FOUND, "there is no such group: see 'replog group list'");
}

int cmd_group(struct cli *cli, int argc, char **argv) {
    replog_client *log = NULL;
    replog_error err;
    if (cli_option(cli, argc, argv, (const struct option[]){{0}}) != -1) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    bool shows = argc - optind == 2 && strcmp(argv[optind], "show") == 0;
    if (!shows && (argc - optind != 1 || strcmp(argv[optind], "list") != 0))
        return cli_usage(NULL, "expected 'list' or 'show NAME'");
    struct listing l = {.cli = cli, .wanted = shows ? argv[optind + 1] : NULL};
    if (shows && !group_is_name(slice_of_text(l.wanted)))
        return cli_usage(NULL, "the name of a group has 1 to 255 bytes");
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    replog_status status = client_list_logs(cli->client, NULL, 0, &l.logs, &l.n_logs, &err);
    if (!status) status = replog_client_log(cli->client, GROUP_LOG, &log, &err);
    if (!status) status = read_groups(&l, log, &err);
    replog_client_close(log);
    free(l.logs);
    buffer_free(&l.line);
    return status ? cli_failed(status, err.text) : CLI_DONE;
}
