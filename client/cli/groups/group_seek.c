/* replog group seek. It finds and checks all offsets first, and then commits them in one request,
 * which the coordinator refuses if the group has members. */
#include <inttypes.h>

#include "base/error.h"
#include "client/cli/groups/group.h"
#include "client/cli/topics/offsets.h"

/* Returns a hint if the offset of --to may be meant as a time, and otherwise "". */
static const char *time_hint(const struct group_cmd *cmd) {
    return cmd->offset >= 1000000000 ? ", or write '@' before a Unix time" : "";
}

/* Leaves only the chosen partitions in the view. */
static replog_status choose(struct group_cmd *cmd) {
    struct group_view *v = &cmd->view;
    struct kafka_caller *k = &cmd->k;
    if (v->n == 0)
        return kafka_call_fail(k, REPLOG_FAILED_PRECONDITION, "it has no offsets: add --topic");
    const struct group_position last = v->positions[v->n - 1];
    bool has_one_topic = slice_compare(v->positions[0].topic, last.topic) == 0;
    if (cmd->partition == UINT64_MAX && cmd->to == TO_OFFSET && v->n > 1)
        return kafka_call_fail(
            k, REPLOG_INVALID_ARGUMENT,
            "each of the %zu partitions has its own offsets: add %s--partition%s", v->n,
            has_one_topic ? "" : "--topic and ", time_hint(cmd));
    if (cmd->partition == UINT64_MAX) return REPLOG_OK;
    if (!has_one_topic)
        return kafka_call_fail(k, REPLOG_INVALID_ARGUMENT, "it reads several topics: add --topic");
    for (size_t i = 0; i < v->n; i++) {
        if (v->positions[i].index != cmd->partition) continue;
        v->positions[0] = v->positions[i];
        v->n = 1;
        return REPLOG_OK;
    }
    return kafka_call_fail(k, REPLOG_NOT_FOUND, "topic %.*s has only the partitions 0 to %" PRIu64,
                           (int)last.topic.size_bytes, (const char *)last.topic.data, last.index);
}

/* Sets the new offset of a partition. For a time, that is the end, until a record is found. */
static replog_status aim(struct group_cmd *cmd, const struct group_position *p,
                         struct kafka_commit_partition *to) {
    uint64_t offset = cmd->to == TO_START ? p->log.start_offset : p->log.end_offset;
    if (cmd->to == TO_OFFSET) offset = cmd->offset;
    if (!p->log.id)
        return kafka_call_fail(
            &cmd->k, REPLOG_FAILED_PRECONDITION,
            "partition %" PRIu64
            " of topic %.*s is missing, or the caller may not read it: choose others with --topic or --partition",
            p->index, (int)p->topic.size_bytes, (const char *)p->topic.data);
    if (offset < p->log.start_offset || offset > p->log.end_offset)
        return kafka_call_fail(&cmd->k, REPLOG_OUT_OF_RANGE,
                               "partition %" PRIu64 " has no offset %" PRIu64
                               ": give one from %" PRIu64 " to %" PRIu64 "%s",
                               p->index, offset, p->log.start_offset, p->log.end_offset,
                               time_hint(cmd));
    *to = (struct kafka_commit_partition){(int64_t)p->index, (int64_t)offset, -1,
                                          .committed_metadata = slice_of_text("")};
    return REPLOG_OK;
}

/* Searches each run of consecutive partitions of a topic. The end precedes the open transactions,
 * whose records a later commit must deliver, unless the group has read them already. */
static replog_status search_all(struct group_cmd *cmd, struct kafka_commit_partition *to) {
    for (size_t at = 0; at < cmd->view.n;) {
        const struct group_position *p = &cmd->view.positions[at];
        struct offset_search s = {p->topic, p->index, 1, .time = (int64_t)(cmd->time_us / 1000)};
        s.is_read_committed = cmd->to == TO_END;
        if (cmd->to == TO_END) s.time = LATEST;
        while (at + s.n < cmd->view.n && p[s.n].index == s.first + s.n &&
               slice_compare(p[s.n].topic, s.topic) == 0)
            s.n++;
        const int64_t *found = offsets_find(&cmd->k, s);
        if (!found) return cmd->k.err.status;
        for (size_t i = 0; i < s.n; i++, at++) {
            bool stays = cmd->to == TO_END && p[i].offset > found[i] &&
                         p[i].offset <= to[at].committed_offset;
            if (found[i] >= 0) to[at].committed_offset = stays ? p[i].offset : found[i];
        }
    }
    return REPLOG_OK;
}

static replog_status commit(struct group_cmd *cmd, struct kafka_commit_partition *to) {
    const struct group_view *v = &cmd->view;
    struct kafka_offset_commit_request request = {slice_of_text(cmd->name),
                                                  .generation_id_or_member_epoch = -1};
    if (!KAFKA_FILL(&cmd->k.arena, request.topics, v->n))
        return error_no_memory(&cmd->k.err, "a request");
    for (size_t i = 0; i < v->n; i++)
        request.topics.items[i] = (struct kafka_commit_topic){v->positions[i].topic, {&to[i], 1}};
    return shares_commit(&cmd->k, v->is_shared, &request);
}

static void print(struct group_cmd *cmd, const struct kafka_commit_partition *to) {
    struct rows *r = &cmd->rows;
    if (!cmd->view.exists)
        fprintf(stderr, "replog: warning: no group had this name, so this %s %s\n",
                cmd->is_dry_run ? "would create" : "has created",
                cmd->view.is_shared ? "a share group, because the name has settings" : "one");
    if (cmd->is_dry_run)
        fprintf(stderr, "replog: dry run: nothing has changed%s\n",
                cmd->view.group.members.n ? "; stop the group's members before the real run" : "");
    rows_list(r, "", "TOPIC\t>PARTITION\t>PREVIOUS\t>OFFSET\t>LAG");
    for (size_t i = 0; i < cmd->view.n; i++) {
        const struct group_position *p = &cmd->view.positions[i];
        rows_bytes(r, "topic", p->topic);
        rows_number(r, "partition", (int64_t)p->index);
        rows_quantity(r, "previous", p->offset, UNIT_NONE);
        rows_number(r, "offset", to[i].committed_offset);
        rows_number(r, "lag", (int64_t)lag_of(&p->log, to[i].committed_offset, false));
        rows_end(r);
    }
}

replog_status group_seek(struct group_cmd *cmd) {
    struct kafka_commit_partition *to = kafka_allocate(&cmd->k.arena, cmd->view.n, sizeof *to);
    if (!to) return error_no_memory(&cmd->k.err, "a request");
    replog_status status = choose(cmd);
    for (size_t i = 0; i < cmd->view.n && !status; i++)
        status = aim(cmd, &cmd->view.positions[i], &to[i]);
    if (!status && (cmd->to == TO_TIME || cmd->to == TO_END)) status = search_all(cmd, to);
    if (!status && !cmd->is_dry_run) status = commit(cmd, to);
    if (!status) print(cmd, to);
    return status;
}
