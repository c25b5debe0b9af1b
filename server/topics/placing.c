#include "server/topics/placing.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "record/topic_names.h"
#include "replog.fields.h"
#include "server/call/calls.h"
#include "server/call/names.h"
#include "wire/request.h"

static bool has_naming(struct placing *p) {
    if (!p->naming) p->naming = calloc(1, sizeof *p->naming);
    p->has_failed |= !p->naming;
    return p->naming;
}

/* Keeps the first refusal. */
static void refuse(struct placing *p, const replog_error *why) {
    if (has_naming(p) && !p->naming->refusal.status) p->naming->refusal = *why;
}

static void resolve(struct placement *placement, struct slice *log) {
    struct placing *p = (struct placing *)(void *)placement;
    replog_error why;
    if (names_check_log(p->s, p->call, *log, &why)) refuse(p, &why);
    *log = names_stored(p->s, *log);
}

/* Returns a number that differs among appends, but not among the attempts of one. */
static uint64_t turn_of(struct slice request) {
    struct pb_field session = {0}, sequence = {0};
    (void)request_find(request, PB_APPEND_REQUEST_SESSION, &session);
    (void)request_find(request, PB_APPEND_REQUEST_SEQUENCE, &sequence);
    return session.value ? session.value + sequence.value : clock_mono_ns() / 1000;
}

static void begin_topic(struct placing *p, struct slice request) {
    struct placement *placement = &p->placement;
    replog_error why;
    if (names_count_partitions(p->s, p->log, &placement->n_partitions, &why)) refuse(p, &why);
    placement->keyless_index = (uint32_t)(turn_of(request) % placement->n_partitions);
    if (!has_naming(p)) return;
    p->naming->n_partitions = placement->n_partitions;
    memcpy(p->naming->topic, p->log.data, p->log.size_bytes);
}

replog_status placing_decode(struct placing *p, struct slice request, struct slice log,
                             struct blob *spare, struct append_request *decoded,
                             struct append_block *block, replog_error *err) {
    bool may_be_large = request.size_bytes > REPLOG_MAX_BATCH_RECORDS && log.size_bytes &&
                        server_takes_large(p->call);
    p->placement.resolve = resolve;
    p->log = log;
    if (topics_split_all(log, &p->log))
        begin_topic(p, request);
    else
        resolve(&p->placement, &p->log);
    replog_status status =
        append_decode_placed(request.data, request.size_bytes, &p->log, &p->placement, may_be_large,
                             spare, decoded, block, err);
    if (status != REPLOG_INVALID_ARGUMENT || p->placement.n_partitions < 2) return status;
    /* The batch may have fitted into the limits with fewer partitions. */
    replog_error why;
    (void)error_set(&why, status, "each partition of the topic is a log of its own: %.400s",
                    err->text);
    refuse(p, &why);
    p->placement.n_partitions = 1;
    return append_decode_placed(request.data, request.size_bytes, &p->log, &p->placement,
                                may_be_large, NULL, decoded, block, err);
}

struct slice placing_condition(struct placing *p, struct slice log) {
    replog_error why;
    if (log.size_bytes) {
        resolve(&p->placement, &log);
        return log;
    }
    if (p->placement.n_partitions) {
        (void)error_set(&why, REPLOG_INVALID_ARGUMENT,
                        "any partition of a topic may have the key of a condition: name its log");
        refuse(p, &why);
    }
    return p->log;
}
