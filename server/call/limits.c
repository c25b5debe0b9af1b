#include "server/call/limits.h"

#include <string.h>
#include <sys/resource.h>

#include "rpc/admission.h"

struct rpc_client_limits limits_of_clients(const struct options *o) {
    return (struct rpc_client_limits){.max_connections = (uint32_t)o->max_connections,
                                      .max_calls = (uint32_t)o->max_calls,
                                      .max_message_bytes = (uint32_t)o->max_message_bytes,
                                      .max_metadata_bytes = (uint32_t)o->max_metadata_bytes};
}

bool limits_is_privileged(const struct method *method, bool is_forwarded) {
    if (!method) return false;
    /* Methods without handlers are never forwarded. Callers without credentials may use some. */
    return (method->flags & METHOD_PRIVILEGED) || (method->handlers && is_forwarded);
}

bool limits_is_visitor(const struct method *method, const char *path) {
    if (strcmp(path, "/grpc.health.v1.Health/Check") == 0) return true;
    return method && (method->flags & METHOD_PRIVILEGED) && method->role < ROLE_ADMIN;
}

void limits_raise_files(struct server *s) {
    struct rlimit files;
    rlim_t needed = options_needed_files(&s->options);
    rlim_t wanted = needed;
    if (s->options.kafka_listen[0]) wanted += ADMISSION_FEWEST_NEW + ADMISSION_MAX_PRIVILEGED;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur >= wanted) return;
    files.rlim_cur = wanted < files.rlim_max ? wanted : files.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &files);
    if (files.rlim_cur < needed)
        log_event(&s->log, LOG_WARN, "file_limit_low", log_u64("limit", files.rlim_cur),
                  log_u64("needed", needed),
                  log_u64("max_connections", s->options.max_connections));
}
