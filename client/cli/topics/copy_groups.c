#include "client/cli/topics/copy_groups.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/visible.h"

enum { NAME_BYTES = 129 };

static replog_status explain(struct copy *c, const char *side, const char *advice) {
    return error_set(&c->err, c->err.status, "%s: %.350s. %s", side, c->err.text, advice);
}

replog_status copy_groups_fetch(struct copy *c, struct positions *all, const char *topic) {
    if (c->omits_groups || !positions_fetch(all, c->source, c->timeout_ms, topic, &c->err))
        return REPLOG_OK;
    (void)copy_explain(c, c->source, c->err.status);
    return error_set(&c->err, c->err.status, "%.470s. --no-groups omits the groups", c->err.text);
}

static const struct position *find_position(const struct positions *all, struct slice group) {
    for (size_t i = 0; i < all->n; i++)
        if (slice_compare(all->items[i].group, group) == 0) return &all->items[i];
    return NULL;
}

replog_status copy_groups_check(struct copy *c, const struct positions *all) {
    if (!all->n) return REPLOG_OK;
    struct kafka_caller k = kafka_caller_of(
        &(struct cli){.client = c->target, .timeout_ms = c->timeout_ms}, "the groups of", c->name);
    struct kafka_list_groups_reply listed;
    replog_status status =
        kafka_call_list_groups(&k, &(struct kafka_list_groups_request){0}, &listed);
    if (status) c->err = k.err;
    for (size_t i = 0; !status && i < listed.groups.n; i++) {
        const struct kafka_listed_group *g = &listed.groups.items[i];
        const struct position *p = find_position(all, g->group_id);
        const bool differs = p && p->is_shared != shares_is_listed(g);
        if (!p || (!differs && slice_is(g->group_state, "Empty"))) continue;
        char name[NAME_BYTES], visible[NAME_BYTES];
        (void)snprintf(name, sizeof name, "%.*s", (int)g->group_id.size_bytes,
                       (const char *)g->group_id.data);
        visible_copy(visible, sizeof visible, name);
        status = error_set(&c->err, REPLOG_FAILED_PRECONDITION, "group %s: %s", visible,
                           differs ? POSITIONS_OTHER_TYPE : KAFKA_CALL_RUNNING);
    }
    kafka_arena_free(&k.arena);
    return status ? explain(c, "target", "Nothing was copied: --no-groups omits the groups")
                  : REPLOG_OK;
}

void copy_groups_fit(const struct copy *c, struct positions *all, uint64_t partition) {
    uint64_t start = start_of(&c->original);
    for (size_t i = 0; i < all->n; i++) {
        struct position *p = &all->items[i];
        if (p->partition == partition && p->offset >= start)
            p->offset = position_in_copy(c, p->offset - start);
    }
}

void copy_groups_limit(struct positions *all, uint64_t partition, uint64_t end_offset) {
    for (size_t i = 0; i < all->n; i++) {
        struct position *p = &all->items[i];
        if (p->partition == partition) p->offset = min_u64(p->offset, end_offset);
    }
}

replog_status copy_groups_commit(struct copy *c, struct positions *all, const char *topic) {
    replog_status status = positions_commit(all, c->target, c->timeout_ms, topic, &c->err);
    if (all->n_ahead)
        fprintf(
            stderr,
            "replog: warning: %" PRIu64
            " offsets of groups were further on than in the source, and have stayed: see 'replog group describe'\n",
            all->n_ahead);
    bool has_shares = false;
    for (size_t i = 0; i < all->n; i++) has_shares |= all->items[i].is_shared;
    if (has_shares && !status)
        fprintf(stderr, "replog: warning: share groups go on at their first unfinished records, "
                        "so they get later finished ones again\n");
    if (!status) return REPLOG_OK;
    return explain(
        c, "target",
        "The records are copied: run the same command again, or finish it with --no-groups");
}
