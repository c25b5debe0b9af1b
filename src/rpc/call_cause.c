#include "rpc/call_cause.h"

#include "base/cause_phrases.h"

#define CAUSE_TRAILER    "replog-cause"
#define NO_CAUSE_TRAILER "replog-no-cause"

size_t rpc_add_cause(struct rpc_trailer *trailers, size_t n, replog_status status,
                     struct cause cause, char value[CAUSE_BYTES]) {
    if (status == REPLOG_OK) return n;
    /* Released Python clients avoid a member whose UNAVAILABLE has no trailers. */
    bool stays_bare = status == REPLOG_UNAVAILABLE && n == 0;
    if (cause_format(cause, value))
        trailers[n++] = (struct rpc_trailer){CAUSE_TRAILER, value};
    else if (!stays_bare)
        trailers[n++] = (struct rpc_trailer){NO_CAUSE_TRAILER, "1"};
    return n;
}

static struct cause read_cause(const struct rpc_call *call, replog_status status, const char *text,
                               struct cause (*of_old_text)(replog_status, const char *)) {
    if (status == REPLOG_OK) return CAUSE(NONE);
    const char *value = rpc_call_metadata(call, CAUSE_TRAILER);
    if (value) return cause_parse(value);
    return rpc_call_metadata(call, NO_CAUSE_TRAILER) ? CAUSE(NONE) : of_old_text(status, text);
}

struct cause rpc_call_cause(const struct rpc_call *call, replog_status status, const char *text) {
    return read_cause(call, status, text, cause_of_text);
}

struct cause rpc_peer_cause(const struct rpc_call *call, replog_status status, const char *text) {
    return read_cause(call, status, text, cause_of_peer_text);
}
