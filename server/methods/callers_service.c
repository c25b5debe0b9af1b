/* Admin.ListCallers: the load that users or client ids put on this member, for `replog top`. */
#include <stdlib.h>

#include "server/call/access.h"
#include "server/call/calls.h"
#include "server/methods/services.h"
#include "wire/admin/callers.h"

static_assert((int)CALLERS_NAME_BYTES == USAGE_NAME_BYTES && (int)CALLERS_CONSUME == QUOTA_CONSUME);
static_assert((int)CALLERS_OF_USER == QUOTA_OF_USER && (int)CALLERS_OF_CLIENT == QUOTA_OF_CLIENT);

static void convert(const struct usage_row *from, bool by_client, struct callers_row *to) {
    memcpy(to->name, by_client ? from->client : from->user, sizeof to->name);
    to->other_requests_per_s = from->rates[USAGE_OTHER_REQUESTS];
    for (size_t kind = 0; kind < QUOTA_KINDS; kind++)
        to->flows[kind] = (struct callers_flow){
            from->rates[USAGE_BYTES + kind], from->rates[USAGE_REQUESTS + kind],
            from->rates[USAGE_THROTTLED_MS + kind], from->limits[kind].rate,
            (enum callers_scope)from->limits[kind].scope};
}

static void on_request(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct server *s = rpc_call_user(call);
    char user[USAGE_NAME_BYTES];
    bool by_client;
    size_t n;
    if (!callers_decode_request(bytes, size_bytes, &by_client)) {
        server_refuse_request(call, "malformed ListCallersRequest");
        return;
    }
    struct callers c = {.is_own_user = access_find_user(s, call, user) < ROLE_ADMIN};
    struct usage_row *pairs = usage_list(s, c.is_own_user ? user : NULL, &n);
    c.rows = pairs ? calloc(n + 1, sizeof *c.rows) : NULL;
    for (size_t i = 0; c.rows && i < n; i++) convert(&pairs[i], by_client, &c.rows[c.n++]);
    free(pairs);
    callers_sum(&c);
    struct buffer out = {.failed = !c.rows};
    callers_encode_reply(&out, s->options.id, &c);
    free(c.rows);
    server_answer(call, &out);
}

const struct rpc_handlers list_callers_handlers = {.message = on_request};
