#include "server/kafka/groups/tables.h"

#include <stdlib.h>

#include "base/error.h"
#include "server/kafka/groups/group_store.h"

static const struct {
    const struct table_type *type;
    size_t offset;
} rows[] = {
    {&share_table_type, offsetof(struct tables, shares)}, /* the next row has these keys, too */
    {&group_table_type, offsetof(struct tables, groups)},
    {&txn_table_type, offsetof(struct tables, txns)}};
enum { N_ROWS = sizeof rows / sizeof *rows };

static void *table_at(struct tables *all, size_t i) {
    return (char *)all + rows[i].offset;
}

struct tables *tables_new(uint64_t cluster_id) {
    struct tables *all = calloc(1, sizeof *all);
    for (size_t i = 0; all && i < N_ROWS; i++)
        rows[i].type->init(table_at(all, i), &all->journal, cluster_id);
    if (all) all->txns.groups = &all->groups;
    return all;
}

struct loading {
    struct tables *all;
    uint64_t now_ms;
};

static replog_status load(void *user, struct slice key, struct slice value, replog_error *err) {
    const struct loading *l = user;
    for (size_t i = 0; i < N_ROWS; i++)
        if (rows[i].type->has_key(key))
            return rows[i].type->load(table_at(l->all, i), key, value, l->now_ms, err);
    return error_set(err, REPLOG_FAILED_PRECONDITION, GROUP_STORE_UNREADABLE);
}

replog_status tables_load(struct tables *all, struct store *store, uint64_t now_ms,
                          replog_error *err) {
    return group_store_each(store, load, &(struct loading){all, now_ms}, err);
}

void tables_review(struct tables *all, const struct topics *topics, uint64_t seq, uint64_t now_ms) {
    for (size_t i = 0; i < N_ROWS; i++) rows[i].type->review(table_at(all, i), topics, seq, now_ms);
}

bool tables_tick(struct tables *all, uint64_t now_ms) {
    bool needs_review = false;
    for (size_t i = 0; i < N_ROWS; i++)
        needs_review |= rows[i].type->tick(table_at(all, i), now_ms);
    return needs_review;
}

void tables_free(struct tables *all) {
    if (!all) return;
    for (size_t i = 0; i < N_ROWS; i++) rows[i].type->free(table_at(all, i));
    buffer_free(&all->journal.queue);
    free(all);
}
