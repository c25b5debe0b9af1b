#include "client/lib/calls/version.h"

#include "base/protobuf.h"
#include "reflection.fields.h"

void version_ask(struct rpc_call *rpc) {
    static const char symbol[] = "replog.v1.Admin.AlignTime";
    static const uint8_t head[] = {
        PB_SERVER_REFLECTION_REQUEST_FILE_CONTAINING_SYMBOL << 3 | PB_BYTES, sizeof symbol - 1};
    const struct rpc_piece pieces[] = {{head, sizeof head, NULL},
                                       {symbol, sizeof symbol - 1, NULL}};
    rpc_send(rpc, pieces, 2);
    rpc_end(rpc);
}

static struct pb_field find_field(struct slice message, uint32_t number) {
    struct pb_reader at = pb_read(message.data, message.size_bytes);
    for (struct pb_field f; pb_next(&at, &f);)
        if (f.number == number) return f;
    return (struct pb_field){0};
}

bool version_is_old(struct slice reply) {
    struct slice error = find_field(reply, PB_SERVER_REFLECTION_RESPONSE_ERROR_RESPONSE).bytes;
    return find_field(error, PB_ERROR_RESPONSE_ERROR_CODE).value == REPLOG_NOT_FOUND;
}

bool version_is_unanswered(const struct rpc_call *rpc, replog_status status) {
    if (status == REPLOG_UNKNOWN || status == REPLOG_INTERNAL)
        return rpc_call_http_status(rpc) / 100 != 4;
    return status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED ||
           status == REPLOG_RESOURCE_EXHAUSTED || status == REPLOG_CANCELLED ||
           (status && rpc_call_is_unprocessed(rpc));
}
