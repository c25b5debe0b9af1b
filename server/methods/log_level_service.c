/* The method SetLogLevel, for operators who cannot send SIGHUP, as in the container image. */
#include "server/call/calls.h"
#include "server/methods/services.h"
#include "wire/admin/admin.h"

static void on_request(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct server *s = rpc_call_user(call);
    struct log_level_request request;
    if (!log_level_decode_request(bytes, size_bytes, &request)) {
        server_refuse_request(
            call, "level must be debug, info, warn or error, and duration_s at most 86400");
        return;
    }
    /* The change is logged at every level, so that it explains a gap in the log. */
    log_override_level(LOG_INFO, request.duration_s * 1000);
    log_event(&s->log, LOG_INFO, "log_level_changed",
              log_text("to", log_level_names[request.level]),
              log_u64("duration_s", request.duration_s));
    log_override_level(request.level, request.duration_s * 1000);
    server_answer(call, &(struct buffer){0});
}

const struct rpc_handlers log_level_handlers = {.message = on_request};
