/* replog group list, show and set. The first two read the keys of the groups' log. */
#include "base/error.h"
#include "client/cli/groups/group.h"
#include "kafka/groups/txn_record.h"

#define GROUP_TITLES "NAME\tSTATE\t>MEMBERS\t>LAG\tTYPE\t>OPEN\t>FAILING"

struct listing {
    const char *wanted; /* NULL: all groups are listed */
    const struct catalog *catalog;
    struct rows *rows;
    bool has_group; /* at least one was found */
    bool is_shared; /* the last entry belongs to a share group */
};

/* Begins a list, unless it is the present one. */
static void enter_list(struct listing *l, const char *label, const char *titles) {
    if (!l->rows->label || strcmp(l->rows->label, label) != 0) rows_list(l->rows, label, titles);
}

static void print_type(struct rows *r, const struct group_lag *g) {
    rows_text(r, "type", group_lag_type(g));
    rows_quantity(r, "open", g->is_share_group ? (int64_t)g->n_open : -1, UNIT_NONE);
    rows_quantity(r, "failing", g->is_share_group ? (int64_t)g->n_failing : -1, UNIT_NONE);
}

static void print_group(void *user, const struct group_lag *g) {
    struct listing *l = user;
    l->has_group = true;
    if (l->wanted && !g->is_share_group) return;
    if (l->wanted) enter_list(l, "group", GROUP_TITLES);
    rows_bytes(l->rows, "name", slice_of_text(g->name));
    rows_bytes(l->rows, "state", slice_of_text(group_state_name(g->state)));
    rows_number(l->rows, "members", (int64_t)g->n_members);
    rows_number(l->rows, "lag", (int64_t)g->lag);
    print_type(l->rows, g);
    if (l->rows->is_json) rows_number(l->rows, "id", (int64_t)group_lag_id(g));
    rows_end(l->rows);
}

static void print_member(struct listing *l, struct slice id, struct slice client,
                         struct slice host) {
    if (!l->wanted) return;
    enter_list(l, "member", "MEMBER\tCLIENT\tHOST");
    rows_bytes(l->rows, "member", id);
    rows_bytes(l->rows, "client", client);
    rows_bytes(l->rows, "host", host);
    rows_end(l->rows);
}

static void print_members(struct listing *l, const struct group_record *r) {
    const struct kafka_stored_member *m = r->group.members.items;
    for (size_t i = 0; i < r->group.members.n; i++)
        print_member(l, m[i].id, m[i].client, m[i].host);
    if (r->kind == RECORD_CONSUMER)
        print_member(l, r->consumer.id, r->consumer.client, r->consumer.host);
    if (r->kind == RECORD_SHARE_MEMBER)
        print_member(l, r->id, r->share_member.client, r->share_member.host);
    l->is_shared = r->kind >= RECORD_SHARE_GROUP;
}

static replog_status find_log(void *user, struct slice name, struct lag_log *found,
                              replog_error *err) {
    const struct listing *l = user;
    const struct listed_log *log = catalog_log(l->catalog, name);
    if (!log) return error_set(err, REPLOG_NOT_FOUND, "there is no such log");
    *found = catalog_offsets(log);
    return REPLOG_OK;
}

static void print_partition(void *user, const struct partition_lag *p) {
    struct listing *l = user;
    if (!l->wanted) return;
    enter_list(l, "offset",
               l->is_shared ? "LOG\t>OFFSET\t>END\t>LAG\t>OPEN\t>FAILING"
                            : "LOG\t>OFFSET\t>END\t>LAG");
    rows_bytes(l->rows, "log", p->log);
    rows_number(l->rows, "offset", p->offset);
    rows_number(l->rows, "end", (int64_t)p->end_offset);
    rows_number(l->rows, "lag", (int64_t)p->lag);
    if (l->is_shared) rows_number(l->rows, "open", (int64_t)p->n_open);
    if (l->is_shared) rows_number(l->rows, "failing", (int64_t)p->n_failing);
    rows_end(l->rows);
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

/* Reads the entries before and after the transactional ids. */
static replog_status read_all(struct lag_walk *walk, replog_client *log, replog_error *err) {
    const replog_scan_options before = {.to_key = (const uint8_t *)TXN_KEY_PREFIX,
                                        .to_key_bytes = sizeof TXN_KEY_PREFIX - 1};
    const replog_scan_options after = {.from_key = (const uint8_t *)TXN_KEYS_END,
                                       .from_key_bytes = sizeof TXN_KEYS_END - 1};
    replog_status status = read_range(walk, log, &before, err);
    return status ? status : read_range(walk, log, &after, err);
}

static replog_status read_groups(struct listing *l, replog_client *log, replog_error *err) {
    struct lag_walk walk = {
        .find_log = find_log, .on_partition = print_partition, .on_group = print_group, .user = l};
    replog_status status = l->wanted ? read_group(&walk, log, l->wanted, RECORD_CONSUMER_GROUP, err)
                                     : read_all(&walk, log, err);
    if (!status && l->wanted) status = read_group(&walk, log, l->wanted, RECORD_SHARE_GROUP, err);
    if (!status && l->wanted) status = read_group(&walk, log, l->wanted, RECORD_GROUP, err);
    if (!status) status = lag_walk_finish(&walk, err);
    lag_walk_free(&walk);
    return status;
}

static void print_values(struct rows *r, const struct share_values *values) {
    if (values->n) rows_list(r, "setting", "SETTING\tVALUE");
    for (size_t i = 0; i < SHARE_SETTINGS; i++) {
        if (!values->of[i].data) continue;
        rows_text(r, "setting", share_setting_rows[i].name);
        rows_bytes(r, "value", values->of[i]);
        rows_end(r);
    }
}

/* Settings may precede their group. They need another right than the rest of show. */
static replog_status show_settings(struct group_cmd *cmd, bool exists) {
    struct share_values values;
    replog_status status = shares_ask_values(&cmd->k, slice_of_text(cmd->name), &values);
    print_values(&cmd->rows, &values);
    if (!exists && !values.n) return error_set(&cmd->k.err, REPLOG_NOT_FOUND, KAFKA_CALL_NO_GROUP);
    if (status != REPLOG_PERMISSION_DENIED) return status;
    fprintf(stderr, "replog: warning: its settings are omitted: %s\n", cmd->k.err.text);
    return REPLOG_OK;
}

replog_status group_set(struct group_cmd *cmd) {
    const struct slice name = slice_of_text(cmd->name);
    if (shares_set_values(&cmd->k, name, &cmd->values) ||
        shares_ask_values(&cmd->k, name, &cmd->values))
        return cmd->k.err.status;
    print_values(&cmd->rows, &cmd->values);
    return REPLOG_OK;
}

replog_status group_list(struct group_cmd *cmd) {
    struct listing l = {.wanted = cmd->name, .catalog = &cmd->catalog, .rows = &cmd->rows};
    replog_client *log = NULL;
    if (!l.wanted) rows_list(l.rows, "", GROUP_TITLES);
    replog_status status = catalog_load(&cmd->catalog, &cmd->k, NULL);
    if (!status) status = replog_client_log(cmd->k.client, GROUP_LOG, &log, &cmd->k.err);
    if (!status) status = read_groups(&l, log, &cmd->k.err);
    if (!status && l.wanted && (l.is_shared || !l.has_group))
        status = show_settings(cmd, l.has_group);
    replog_client_close(log);
    return status;
}
