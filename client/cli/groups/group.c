/* replog group: describes, moves and deletes the groups of Kafka's clients. */
#include "client/cli/groups/group.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/cli/common/verbs.h"
#include "client/cli/topics/transaction.h"

#pragma GCC diagnostic ignored "-Woverlength-strings" /* gcc and clang have no such limit */
const char help_group[] =
    "usage: replog group list\n"
    "       replog group describe NAME [--topic TOPIC]\n"
    "       replog group seek NAME --to WHERE [--topic TOPIC] [--partition N] [--dry-run]\n"
    "       replog group delete NAME [--topic TOPIC]\n"
    "       replog group show NAME\n"
    "       replog group set NAME KEY=VALUE...\n"
    "\n"
    "Administers the groups of Kafka's clients. The caller needs the right to read the\n"
    "partitions. describe and seek also need read for the group's name, and delete needs\n"
    "admin. list and show need read for the log " GROUP_LOG ".\n"
    "\n"
    "  list      prints NAME<TAB>STATE<TAB>MEMBERS<TAB>LAG<TAB>TYPE<TAB>OPEN<TAB>FAILING for\n"
    "            each group. The lag counts the records after its committed offsets, and all\n"
    "            records of assigned partitions without one\n"
    "  describe  shows its state, protocol and members, and the offset, lag and owner of\n"
    "            each partition of its topics. OFFSET is the next record that it reads\n"
    "  seek      sets its offsets. Stop its members first. With --topic, it also creates a\n"
    "            missing group\n"
    "  delete    deletes a group without members. With --topic, it deletes only the\n"
    "            offsets for that topic, which no member may be reading\n"
    "  show      prints member<TAB>ID<TAB>CLIENT<TAB>HOST for each member, and\n"
    "            offset<TAB>LOG<TAB>OFFSET<TAB>END<TAB>LAG for each partition that has a\n"
    "            committed offset or is assigned. Without a commit, OFFSET is -1.\n"
    "            A share group adds OPEN and FAILING, its line of list after the word\n"
    "            group, and setting<TAB>KEY<TAB>VALUE for each of its own settings\n"
    "  set       changes settings of a share group, also before it exists, and prints its\n"
    "            own ones. KEY= restores the default. It needs admin for the group's name\n"
    "\n"
    "      --to WHERE     start or end: of each partition. A number is an offset from\n"
    "                     START to END of a single partition. A time means the first record\n"
    "                     from then on, or the end: '2h ago', 2026-12-26T10:00Z, or Unix\n"
    "                     time in seconds or milliseconds after an @, as in @1798279200.\n"
    "                     end stops at the first record of an open transaction\n"
    "      --topic TOPIC  only this topic (default: all topics of the group that you may read)\n"
    "      --partition N  only this partition of a single topic\n"
    "      --dry-run      prints the new offsets, and changes nothing\n"
    "\n"
    "A group is stuck at a partition whose OFFSET stays the same although it has a LAG. If\n"
    "that is offset 41 of partition 2, this skips the record:\n"
    "\n"
    "    replog group seek billing --topic orders --partition 2 --to 42\n"
    "\n"
    "In a share group, OFFSET is the first unfinished record, and LAG counts the unfinished\n"
    "ones. OPEN counts those of them that it has begun, and FAILING those with a failed\n"
    "delivery. After seek, it gets all records from OFFSET on, also finished ones. seek\n"
    "creates a share group if the name has settings.\n"
    "\n"
    "JSON:\n"
    "list prints one object for each group. A text that is not UTF-8 is in base64, in a\n"
    "field whose name ends with _b64.\n"
    "  name, state   the state is Empty, Stable, PreparingRebalance or CompletingRebalance;\n"
    "                with group.protocol=consumer, the last two are Assigning and Reconciling\n"
    "  members, lag  the number of its members, and its lag\n"
    "  type          classic, consumer or share\n"
    "  open, failing  the open and the failing records of a share group; otherwise null\n"
    "  id            its number on the status page and in the metrics\n"
    "\n"
    "describe prints one object.\n"
    "  name, state, lag        as for list\n"
    "  protocol, assignor      its type, and its assignor, which may be empty\n"
    "  members[].member        the id of a member\n"
    "  members[].instance      its group.instance.id, or empty\n"
    "  members[].client        its client.id\n"
    "  members[].host          its address\n"
    "  partitions[].topic      a topic that the group reads\n"
    "  partitions[].partition  the number of a partition\n"
    "  partitions[].start      its first offset; null: it is missing, or not readable\n"
    "  partitions[].offset     its committed offset; null: none\n"
    "  partitions[].end        the offset of its next record\n"
    "  partitions[].lag        null if it has neither an offset nor an owner\n"
    "  partitions[].owner      the id of its member; empty: none, or a rebalance runs\n" TRANSACTION_HELD_HELP
    "  pending[].topic         only if an open transaction has an offset for the group\n"
    "  pending[].partition     its partition, whose next owner waits for that transaction\n"
    "\n"
    "seek prints one object for each partition.\n"
    "  topic, partition  the partition\n"
    "  previous, offset  its committed offset before, or null, and afterwards\n"
    "  lag               the records that are then left\n"
    "\n"
    "delete prints one object.\n"
    "  name, deleted  the group, and true\n"
    "\n"
    "show prints one object for each member and each offset.\n"
    "  member, client, host   the id of a member, its client.id, and its address\n"
    "  log, offset, end, lag  a partition, its committed and its next offset, and their\n"
    "                         difference\n"
    "  open, failing          only in a share group\n"
    "  name, state, members, type, id  as for list, in one further object of a share group\n"
    "  setting, value         one of its own settings\n"
    "\n"
    "set prints one object for each of the group's own settings.\n"
    "  setting, value  its key and its value\n";

/* Fills the view. The logs come last, so that no offset lies beyond its end. */
static replog_status load(struct group_cmd *cmd, bool may_be_new) {
    struct kafka_caller *k = &cmd->k;
    if (group_view_load(&cmd->view, k, slice_of_text(cmd->name), cmd->topic)) return k->err.status;
    if (!cmd->view.exists && !may_be_new)
        return kafka_call_fail(k, REPLOG_NOT_FOUND, KAFKA_CALL_NO_GROUP);
    if ((cmd->topic && catalog_ask(k, cmd->topic, &(struct kafka_metadata_topic){0})) ||
        catalog_load(&cmd->catalog, k, cmd->topic))
        return k->err.status;
    return group_view_complete(&cmd->view, k, &cmd->catalog, cmd->topic);
}

/* ---- describe */

static void print_details(struct rows *r, const struct group_view *v) {
    rows_details(r, "members", "member", "MEMBER\tINSTANCE\tCLIENT\tHOST");
    for (size_t i = 0; i < v->group.members.n; i++) {
        const struct kafka_described_member *m = &v->group.members.items[i];
        rows_bytes(r, "member", m->member_id);
        rows_bytes(r, "instance", m->group_instance_id);
        rows_bytes(r, "client", m->client_id);
        rows_bytes(r, "host", m->client_host);
        rows_end(r);
    }
    rows_details(r, "partitions", "partition",
                 "TOPIC\t>PARTITION\t>START\t>OFFSET\t>END\t>LAG\tOWNER");
    for (size_t i = 0; i < v->n; i++) {
        const struct group_position *p = &v->positions[i];
        rows_bytes(r, "topic", p->topic);
        rows_number(r, "partition", (int64_t)p->index);
        rows_quantity(r, "start", p->log.id ? (int64_t)p->log.start_offset : -1, UNIT_NONE);
        rows_quantity(r, "offset", p->offset, UNIT_NONE);
        rows_quantity(r, "end", p->log.id ? (int64_t)p->log.end_offset : -1, UNIT_NONE);
        rows_quantity(r, "lag", p->lag, UNIT_NONE);
        rows_bytes(r, "owner", p->owner ? p->owner->member_id : (struct slice){0});
        rows_end(r);
    }
}

/* Prints the partitions with offsets in open transactions. The request names all partitions,
 * because the reply would otherwise omit those without a committed offset. */
static replog_status print_pending(struct rows *r, struct kafka_caller *k,
                                   const struct group_view *v) {
    struct kafka_offset_fetch_request request = {slice_of_text(k->name), .require_stable = 1};
    struct kafka_offset_fetch_reply reply;
    if (!KAFKA_FILL(&k->arena, request.topics, v->n)) return error_no_memory(&k->err, "a request");
    for (size_t i = 0; i < v->n; i++) {
        struct kafka_numbered_topic *t = &request.topics.items[i];
        if (!KAFKA_FILL(&k->arena, t->partitions, 1)) return error_no_memory(&k->err, "a request");
        t->name = v->positions[i].topic;
        t->partitions.items->partition_index = (int64_t)v->positions[i].index;
        t->partitions.n = v->positions[i].log.id != 0;
    }
    if (kafka_call_offset_fetch(k, &request, &reply) && k->code != KAFKA_UNSTABLE_OFFSET_COMMIT)
        return k->err.status;
    for (size_t i = 0, n = 0; i < reply.topics.n; i++) {
        const struct kafka_committed_topic *t = &reply.topics.items[i];
        if (!t->partitions.n || t->partitions.items->error_code != KAFKA_UNSTABLE_OFFSET_COMMIT)
            continue;
        if (!n++) rows_details(r, "pending", "pending", "OFFSET-IN-OPEN-TRANSACTION\t>PARTITION");
        rows_bytes(r, "topic", t->name);
        rows_number(r, "partition", t->partitions.items->partition_index);
        rows_end(r);
    }
    return REPLOG_OK;
}

static void warn_of_offsets(const struct group_cmd *cmd) {
    bool has_offsets = false;
    uint64_t n_dropped = 0;
    for (size_t i = 0; i < cmd->view.n; i++) {
        const struct group_position *p = &cmd->view.positions[i];
        has_offsets |= p->offset >= 0;
        if (p->offset >= 0 && (uint64_t)p->offset < p->log.start_offset)
            n_dropped += p->log.start_offset - (uint64_t)p->offset;
    }
    if (n_dropped)
        fprintf(
            stderr,
            "replog: warning: %" PRIu64
            " records after the group's offsets were dropped, so auto.offset.reset decides where it goes on: 'replog group seek NAME --topic TOPIC --partition N --to start' keeps the rest of such a partition\n",
            n_dropped);
    if (!has_offsets && !cmd->view.is_shared)
        fprintf(
            stderr,
            "replog: warning: the group has no committed offsets%s, so its lag does not show what it has read: 'replog group seek' sets them\n",
            cmd->topic ? " for this topic" : "");
}

/* DescribeGroups shows each group as a classic one. ListGroups has its protocol and true state. */
static replog_status describe(struct group_cmd *cmd) {
    const struct kafka_list_groups_request request = {
        .types_filter = {&(struct kafka_name){slice_of_text("consumer")}, 1}};
    struct kafka_list_groups_reply all;
    struct rows *r = &cmd->rows;
    if (load(cmd, false) || kafka_call_list_groups(&cmd->k, &request, &all))
        return cmd->k.err.status;
    struct kafka_listed_group listed = {
        .group_state = cmd->view.group.group_state,
        .group_type = slice_of_text(cmd->view.is_shared ? "share" : "classic")};
    for (size_t i = 0; i < all.groups.n; i++)
        if (slice_compare(all.groups.items[i].group_id, slice_of_text(cmd->name)) == 0)
            listed = all.groups.items[i];
    warn_of_offsets(cmd);
    rows_list(r, "group", "GROUP\tSTATE\tPROTOCOL\tASSIGNOR\t>LAG");
    rows_text(r, "name", cmd->name);
    rows_bytes(r, "state", listed.group_state);
    rows_bytes(r, "protocol", listed.group_type);
    rows_bytes(r, "assignor", cmd->view.group.protocol_data);
    rows_number(r, "lag", cmd->view.lag);
    print_details(r, &cmd->view);
    if (transaction_print_held(r, &cmd->k, &cmd->view)) return cmd->k.err.status;
    return print_pending(r, &cmd->k, &cmd->view);
}

/* ---- seek and delete */

static replog_status seek(struct group_cmd *cmd) {
    if (load(cmd, cmd->topic != NULL)) return cmd->k.err.status;
    /* Only share groups have settings. An older member, or a lack of rights, shows none. */
    if (!cmd->view.exists && !shares_ask_values(&cmd->k, slice_of_text(cmd->name), &cmd->values))
        cmd->view.is_shared = cmd->values.n > 0;
    return group_seek(cmd);
}

static replog_status delete_offsets(struct group_cmd *cmd) {
    struct kafka_numbered_topic topic = {.name = slice_of_text(cmd->topic)};
    const struct kafka_offset_delete_request request = {slice_of_text(cmd->name), {&topic, 1}};
    if (load(cmd, false)) return cmd->k.err.status;
    if (cmd->view.is_shared) {
        const struct kafka_delete_share_group_offsets_request starts = {
            request.group_id, {&(struct kafka_named_topic){topic.name}, 1}};
        replog_status status = kafka_call_delete_share_group_offsets(
            &cmd->k, &starts, &(struct kafka_delete_share_group_offsets_reply){0});
        return cmd->k.code == KAFKA_UNKNOWN_TOPIC ? REPLOG_OK : status; /* it has none there */
    }
    if (!KAFKA_FILL(&cmd->k.arena, topic.partitions, cmd->view.n))
        return error_no_memory(&cmd->k.err, "a request");
    for (size_t i = 0; i < cmd->view.n; i++)
        topic.partitions.items[i].partition_index = (int64_t)cmd->view.positions[i].index;
    return kafka_call_offset_delete(&cmd->k, &request, &(struct kafka_offset_delete_reply){0});
}

static replog_status delete_whole(struct group_cmd *cmd) {
    const struct kafka_delete_groups_request request = {
        {&(struct kafka_name){slice_of_text(cmd->name)}, 1}};
    replog_status status =
        kafka_call_delete_groups(&cmd->k, &request, &(struct kafka_delete_groups_reply){0});
    return status == REPLOG_NOT_FOUND && cmd->k.was_repeated ? REPLOG_OK : status;
}

static replog_status delete_group(struct group_cmd *cmd) {
    replog_status status = cmd->topic ? delete_offsets(cmd) : delete_whole(cmd);
    if (!status) (void)cli_print_deleted(cmd->cli, cmd->name);
    return status;
}

/* ---- The command line */

static const struct option own[] = {{"to", required_argument, NULL, 'w'},
                                    {"topic", required_argument, NULL, 't'},
                                    {"partition", required_argument, NULL, 'p'},
                                    {"dry-run", no_argument, NULL, 'd'},
                                    {0}};

static const char verb_names[] = "list describe seek delete show set";
static const struct verb {
    const char *options; /* their letters */
    int n_names;
    replog_status (*run)(struct group_cmd *cmd);
} verbs[] = {{"", 0, group_list},    {"t", 1, describe},  {"wtpd", 1, seek},
             {"t", 1, delete_group}, {"", 1, group_list}, {"", 1, group_set}};

/* Removes the white space and the double quotes that files and jq leave around a value. */
static char *trim(char *text) {
    static const char blanks[] = " \t\r\n";
    text += strspn(text, blanks);
    size_t n = strlen(text);
    while (n && strchr(blanks, text[n - 1])) text[--n] = '\0';
    if (n < 2 || text[0] != '"' || text[n - 1] != '"') return text;
    text[n - 1] = '\0';
    return text + 1;
}

/* A distance such as +1 is refused, because a repeated command would move the group again. */
static bool take_target(struct group_cmd *cmd, const char *text) {
    const char *digits = text + (*text == '+' || *text == '-');
    if (verb_index(text, "start earliest") >= 0)
        cmd->to = TO_START;
    else if (verb_index(text, "end latest") >= 0)
        cmd->to = TO_END;
    else
        cmd->to = digits[strspn(digits, "0123456789")] ? TO_TIME : TO_OFFSET;
    if (cmd->to == TO_OFFSET && digits != text)
        return !cli_usage(NULL,
                          "--to takes no distance: give the offset, from 'replog group describe'");
    if (cmd->to == TO_OFFSET) return cli_number("--to", text, 0, INT64_MAX, &cmd->offset);
    if (*text == '@' && text[1] >= '0' && text[1] <= '9') text++;
    return cmd->to != TO_TIME ||
           cli_sure_time("--to", text, "write an offset with digits only, or a time as a date",
                         &cmd->time_us);
}

static bool take_option(struct group_cmd *cmd, int option) {
    switch (option) {
    case 'w':
        return take_target(cmd, trim(optarg));
    case 't':
        cmd->topic = optarg;
        return topics_is_name(slice_of_text(optarg)) || !cli_usage(NULL, TOPICS_NAME_RULES);
    case 'p':
        return cli_number("--partition", optarg, 0, REPLOG_MAX_LOGS - 1, &cmd->partition);
    case 'd':
        return cmd->is_dry_run = true;
    default:
        return false;
    }
}

static bool take_setting(struct group_cmd *cmd, const char *text) {
    const size_t n = strcspn(text, "=");
    const struct share_setting *row = share_setting_find((struct slice){(const uint8_t *)text, n});
    if (!text[n] || strlen(text + n) > SHARE_VALUE_BYTES)
        return !cli_usage(NULL, "set needs KEY=VALUE with up to 255 bytes, got '%.80s'", text);
    if (!row) return !cli_usage(NULL, "a share group has no setting '%.*s'", (int)n, text);
    struct slice *value = &cmd->values.of[row - share_setting_rows];
    if (value->data) return !cli_usage(NULL, "give %s only once", row->name);
    *value = slice_of_text(text + n + 1);
    return true;
}

int cmd_group(struct cli *cli, int argc, char **argv) {
    struct group_cmd cmd = {.cli = cli, .partition = UINT64_MAX};
    bool given[128] = {false};
    if (verb_is_wrong(argv[1], verb_names)) return CLI_USAGE;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1; given[option] = true)
        if (!take_option(&cmd, option)) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    const char *word = argv[optind];
    int index = verb_find(word, verb_names), n = argc - optind - 1;
    if (index < 0) return CLI_USAGE;
    const struct verb *verb = &verbs[index];
    for (const struct option *o = own; o->name; o++)
        if (given[o->val] && !strchr(verb->options, o->val))
            return cli_usage(NULL, "%s has no option --%s", word, o->name);
    if (verb->run == group_set && n == 1)
        return cli_usage(NULL, "set needs KEY=VALUE, as in share.auto.offset.reset=earliest");
    for (; verb->run == group_set && n > 1; n--)
        if (!take_setting(&cmd, argv[optind + n])) return CLI_USAGE;
    if (n > verb->n_names) return cli_usage(NULL, "unexpected argument '%s'", argv[argc - 1]);
    if (n < verb->n_names) return cli_usage(NULL, "%s needs the NAME of a group", word);
    if (verb->run == seek && !given['w'])
        return cli_usage(NULL, "seek needs --to with start, end, an offset or a time");
    cmd.name = argv[optind + 1];
    if (cmd.name && !group_is_name(slice_of_text(cmd.name)))
        return cli_usage(NULL, "the name of a group has 1 to 255 bytes");
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    cmd.k = kafka_caller_of(cli, "group", cmd.name);
    cmd.rows.is_json = cli->json;
    replog_status status = verb->run(&cmd);
    rows_close(&cmd.rows);
    free(cmd.view.positions);
    free(cmd.catalog.logs);
    kafka_arena_free(&cmd.k.arena);
    return status ? cli_failed(status, cmd.k.err.text) : CLI_DONE;
}
