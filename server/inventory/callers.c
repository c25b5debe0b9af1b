/* Adds the callers of this member (call/usage.h) to an inventory. */
#include <stdlib.h>

#include "base/error.h"
#include "server/call/usage.h"
#include "server/inventory/inventory.h"

static uint64_t thousandths(double rate) {
    return (uint64_t)(rate * 1000);
}

static struct inventory_flow flow_of(const struct usage_row *u, enum quota_kind kind) {
    static const char *const scopes[] = {
        [QUOTA_OF_PAIR] = "pair", [QUOTA_OF_USER] = "user", [QUOTA_OF_CLIENT] = "client"};
    const struct quota_limit limit = u->limits[kind];
    return (struct inventory_flow){thousandths(u->rates[USAGE_BYTES + kind]), limit.rate,
                                   limit.rate ? scopes[limit.scope] : NULL};
}

static struct inventory_caller caller_of(struct inventory *v, const struct usage_row *u) {
    const double *requests = &u->rates[USAGE_REQUESTS], *waits_ms = &u->rates[USAGE_THROTTLED_MS];
    struct inventory_caller c = {
        .row = {.id = u->id, .name = inventory_copy_name(v, slice_of_text(u->user))},
        .client = inventory_copy_name(v, slice_of_text(u->client)),
        .produce = flow_of(u, QUOTA_PRODUCE),
        .consume = flow_of(u, QUOTA_CONSUME),
        .requests_per_s = thousandths(requests[QUOTA_PRODUCE] + requests[QUOTA_CONSUME] +
                                      u->rates[USAGE_OTHER_REQUESTS]),
        .throttled_percent = min_u64(
            (uint64_t)((waits_ms[QUOTA_PRODUCE] + waits_ms[QUOTA_CONSUME]) / 10 + 0.5), 100)};
    c.row.lag = (c.produce.bytes_per_s + c.consume.bytes_per_s) / 1000;
    return c;
}

replog_status inventory_add_callers(struct inventory *v, struct server *s, replog_error *err) {
    size_t n;
    struct usage_row *rows = usage_list(s, NULL, &n);
    v->callers.items = rows ? calloc(n + 1, sizeof *v->callers.items) : NULL;
    for (size_t i = 0; v->callers.items && i < n; i++)
        v->callers.items[v->callers.n++] = caller_of(v, &rows[i]);
    v->cost += n;
    free(rows);
    return v->callers.items ? REPLOG_OK : error_no_memory(err, "the callers of the status page");
}
