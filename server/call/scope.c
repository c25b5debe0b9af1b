#include "server/call/scope.h"

#include "base/error.h"
#include "record/topic_names.h"
#include "server/call/forward_impl.h"
#include "server/call/names.h"
#include "wire/append.h"
#include "wire/consumer.h"
#include "wire/frozen.h"
#include "wire/request.h"

static struct call_context *call_context_of(const struct rpc_call *call) {
    return rpc_call_attached(call);
}

static bool concerns_jobs(const struct entry *e, struct slice request) {
    struct consumer_record record;
    if (e->is_append)
        return append_find_job(request, &(struct block_job){0}, NULL) != REPLOG_NOT_FOUND;
    return (e->method->flags & METHOD_CREATES_CONSUMER) &&
           create_consumer_decode_request(request.data, request.size_bytes, &record) &&
           record.consumer.is_shared;
}

static replog_status find_named(const struct entry *e, struct slice request, struct slice *log,
                                replog_error *err) {
    replog_status status = request_check(e->named_type, request, log, err);
    if (status != REPLOG_OK) return status;
    if (!(e->method->flags & METHOD_OF_TOPICS) && topics_split_all(*log, &(struct slice){0}))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "only an append or a get takes a whole topic: use one of its partitions");
    return names_admit(e->s, *log, err);
}

replog_status scope_find_log(const struct entry *e, struct slice request, struct slice *log,
                             replog_error *err) {
    if (e->named_type) return find_named(e, request, log, err);
    *log = (struct slice){0};
    if (concerns_jobs(e, request))
        return error_set(err, REPLOG_INVALID_ARGUMENT, REQUEST_JOBS_TEXT);
    if (request_has_reserved(request))
        return error_set(err, REPLOG_INVALID_ARGUMENT, REQUEST_RESERVED_TEXT);
    return e->frozen_type ? frozen_check(e->frozen_type, request, err) : REPLOG_OK;
}

/* Checks the right to a log that a request names in addition to its own one. */
static replog_status permit_further(struct call_context *p, const struct method *need,
                                    struct slice log, replog_error *err) {
    struct server *s = p->entry->s;
    replog_status status = names_admit(s, log, err);
    return status ? status : access_check(s, p->call, need, names_stored(s, log), &p->ticket, err);
}

/* Checks the right to the job that an append finishes, which may be one of another log. */
static replog_status permit_job(struct server *s, const struct rpc_call *call, struct slice request,
                                replog_error *err) {
    struct block_job job;
    char consumer[REPLOG_MAX_NAME_BYTES + 1] = "";
    replog_status status = append_find_job(request, &job, err);
    if (status != REPLOG_OK) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    memcpy(consumer, job.consumer.data, job.consumer.size_bytes);
    status = access_check_group(s, call, job.consumer, ACL_BIT(ACL_READ), err);
    if (status == REPLOG_OK) status = names_admit(s, job.log, err);
    return status ? status : access_check_worker(s, call, names_stored(s, job.log), consumer, err);
}

/* Checks the rights to the logs that the records and conditions of an append name. */
static replog_status permit_logs(struct call_context *p, struct slice request, replog_error *err) {
    struct pb_reader at = pb_read(request.data, request.size_bytes);
    struct method need = *p->entry->method;
    struct slice log, writable = {0};
    replog_status status = REPLOG_OK;
    for (bool is_read; status == REPLOG_OK && append_next_log(&at, &log, &is_read);) {
        if (slice_compare(log, writable) == 0) continue;
        if (!is_read) writable = log;
        need.role = is_read ? ROLE_READ : ROLE_APPEND;
        status = route_check(&(struct route){.log = log}, err);
        if (status == REPLOG_OK) status = permit_further(p, &need, log, err);
    }
    return status;
}

/* Checks the right to append to a dead-letter log. The method's role covers reading the jobs. */
static replog_status permit_dead_letter(struct call_context *p, struct slice request,
                                        replog_error *err) {
    const struct method *method = p->entry->method;
    struct consumer_record record;
    replog_status status = consumer_decode_settings(
        method->flags & METHOD_SETS_CONSUMER ? CONSUMER_SET : CONSUMER_CREATE, request, &record,
        err);
    const char *log = record.consumer.policy.dead_letter;
    if (status != REPLOG_OK || !log[0]) return status;
    return permit_further(p, method, slice_of_text(log), err);
}

/* The handler refuses a malformed request. */
static replog_status permit_move(struct server *s, const struct rpc_call *call,
                                 struct slice request, struct slice log, replog_error *err) {
    struct consumer_record record;
    if (!commit_position_decode_request(request.data, request.size_bytes, &record,
                                        &(struct position_origin){0}))
        return REPLOG_OK;
    return access_check_reader(s, call, log, record.consumer.name, err);
}

/* Applies the DENYs of a group to the consumer with its name. The handler refuses a malformed
 * request. */
static replog_status permit_consumer(const struct entry *e, const struct rpc_call *call,
                                     struct slice request, replog_error *err) {
    enum { CONSUMER_FIELD = 1, CONSUMER_FIELD_OF_READ = 6 };
    const unsigned flags = e->method->flags;
    const unsigned operations =
        ACL_BIT(ACL_READ) | (flags & METHOD_DELETES_CONSUMER ? ACL_BIT(ACL_DELETE) : 0);
    struct consumer_record record;
    if ((flags & METHOD_CREATES_CONSUMER) &&
        create_consumer_decode_request(request.data, request.size_bytes, &record))
        return access_check_group(e->s, call, slice_of_text(record.consumer.name), operations, err);
    if (!(flags & (METHOD_OF_CONSUMER | METHOD_FOLLOWS))) return REPLOG_OK;
    const uint32_t number = flags & METHOD_FOLLOWS ? CONSUMER_FIELD_OF_READ : CONSUMER_FIELD;
    struct pb_reader at = pb_read(request.data, request.size_bytes);
    struct slice name = {0};
    for (struct pb_field field; pb_next(&at, &field);)
        if (field.number == number && field.wire_type == PB_BYTES) name = field.bytes;
    return name.size_bytes ? access_check_group(e->s, call, name, operations, err) : REPLOG_OK;
}

replog_status scope_permit(const struct rpc_call *call, struct slice request, struct slice log,
                           replog_error *err) {
    struct call_context *p = call_context_of(call);
    const struct method *method = p->entry->method;
    replog_status status = permit_consumer(p->entry, call, request, err);
    if (status != REPLOG_OK) return status;
    /* For other methods, the role decides alone, and access_permit has checked it. */
    if (!(method->flags & (METHOD_OF_LOGS | METHOD_OF_SESSIONS | METHOD_MOVES_CONSUMER)))
        return REPLOG_OK;
    if (p->entry->s->access) log = names_stored(p->entry->s, log);
    status = access_check(p->entry->s, call, method, log, &p->ticket, err);
    if (status != REPLOG_OK || !p->entry->s->access) return status;
    struct slice first; /* the grant for the prefix `orders#` lacks partition 0 */
    if (topics_split_all(log, &first) && (status = permit_further(p, method, first, err)))
        return status;
    if (method->flags & (METHOD_CREATES_CONSUMER | METHOD_SETS_CONSUMER))
        return permit_dead_letter(p, request, err);
    if (method->flags & METHOD_MOVES_CONSUMER)
        return permit_move(p->entry->s, call, request, log, err);
    if (!p->entry->is_append) return REPLOG_OK;
    status = permit_logs(p, request, err);
    return status ? status : permit_job(p->entry->s, call, request, err);
}

replog_status scope_check(const struct rpc_call *call, struct slice request, struct slice *log,
                          replog_error *err) {
    replog_status status = scope_find_log(call_context_of(call)->entry, request, log, err);
    return status == REPLOG_OK ? scope_permit(call, request, *log, err) : status;
}

struct slice scope_log(const struct rpc_call *call) {
    return slice_of_text(call_context_of(call)->log);
}

replog_status scope_check_name(const struct rpc_call *call, replog_error *err) {
    const struct call_context *p = call_context_of(call);
    return p->is_renamed ? REPLOG_OK : names_check_log(p->entry->s, call, scope_log(call), err);
}

void scope_bind(struct rpc_call *call, uint64_t log_id) {
    atomic_store(&call_context_of(call)->detour.log_id, log_id);
}

bool scope_is_named(const struct rpc_call *call) {
    return call_context_of(call)->entry->named_type != NULL;
}

struct session_owner scope_owner(const struct rpc_call *call) {
    return call_context_of(call)->ticket.owner;
}

/* A call without a context has its first check ahead, and so has the next request of an append. */
void scope_review(struct rpc_call *call) {
    const struct call_context *p = call_context_of(call);
    struct access_ticket ticket = {0};
    replog_error err;
    if (!p || !p->entry->named_type || p->entry->is_append) return;
    replog_status status =
        access_check(p->entry->s, call, p->entry->method, slice_of_text(p->log), &ticket, &err);
    if (status != REPLOG_OK) rpc_abort(call, status, err.text);
}
