/* Names, lists, retries and skips the jobs of a shared consumer. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/error.h"
#include "client/lib/client_impl.h"
#include "wire/request.h"
#include "wire/work.h"

char *replog_job_id(const replog_job *job, char text[REPLOG_JOB_ID_BYTES]) {
    (void)snprintf(text, REPLOG_JOB_ID_BYTES, "%" PRIu64 "-%" PRIu64, job->entry.seq,
                   job->entry.time_us);
    return text;
}

replog_status client_check_consumer_name(const char *name, replog_error *err) {
    if (name && name_is_valid(slice_of_text(name))) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "invalid name of a consumer: " NAME_RULES);
}

replog_status client_explain_jobs(replog_error *err, const char *log, replog_status status,
                                  replog_cause cause, const char *text) {
    if (status != REPLOG_UNIMPLEMENTED && cause != REPLOG_CAUSE_UNKNOWN_FIELD)
        return client_explain_log(err, slice_of_text(log), status, cause, text);
    return error_caused(
        err, status, REPLOG_CAUSE_OLD_MEMBERS,
        "cannot use shared consumers while a member runs an older version: finish the "
        "upgrade of all members (%.200s)",
        text);
}

replog_status client_unary_of_jobs(replog_client *client, const char *method,
                                   struct buffer *request, uint32_t timeout_ms,
                                   struct client_reply *reply, replog_error *err) {
    const char *log = client_log_of(client);
    replog_error why;
    request_encode_log(request, slice_of_text(log));
    replog_status status = client_unary(client, method, request, timeout_ms, false, reply, &why);
    buffer_free(request);
    return status ? client_explain_jobs(err, log, status, replog_error_cause(&why), why.text)
                  : REPLOG_OK;
}

static replog_status ask(replog_client *client, const char *method, const char *consumer,
                         uint64_t seq, uint32_t timeout_ms, struct client_reply *reply,
                         replog_error *err) {
    struct jobs_ask q = {.seq = seq};
    struct buffer request = {0};
    *reply = (struct client_reply){0};
    replog_status status = client_check_consumer_name(consumer, err);
    if (status) return status;
    snprintf(q.consumer, sizeof q.consumer, "%s", consumer);
    jobs_encode_request(&request, &q);
    return client_unary_of_jobs(client, method, &request, timeout_ms, reply, err);
}

/* ---- Lists */

struct list {
    replog_job_info *jobs; /* has room for one more, after the first page */
    size_t n, capacity;
    uint64_t next_seq; /* of the next page */
};

/* Adds the jobs of a page. Pages must ascend and have jobs, so that they end. */
static replog_status add_page(struct list *l, const struct client_reply *reply, replog_error *err) {
    struct pb_reader at = pb_read(reply->message->data, reply->message->size_bytes);
    uint64_t from_seq = l->next_seq;
    size_t n_before = l->n;
    bool has_room;
    l->next_seq = 0;
    while ((has_room = ARRAY_GROW(l->jobs, l->n, l->capacity)) &&
           list_jobs_decode(&at, &l->jobs[l->n], &(struct job_details){0}, &l->next_seq))
        l->n++;
    bool valid = !at.failed && (!l->next_seq || (l->next_seq > from_seq && l->n > n_before));
    replog_status status = client_finish_reply(reply, "ListJobs", valid, err);
    return has_room ? status : error_no_memory(err, "the list");
}

replog_status replog_list_jobs(replog_client *client, const char *consumer, uint32_t timeout_ms,
                               replog_job_info **jobs, size_t *n, replog_error *err) {
    uint64_t deadline_ms = client_deadline_ms(client, timeout_ms);
    struct list l = {0};
    replog_status status;
    do {
        struct client_reply reply;
        status = ask(client, "Logs/ListJobs", consumer, l.next_seq, client_left_ms(deadline_ms),
                     &reply, err);
        if (!status) status = add_page(&l, &reply, err);
    } while (!status && l.next_seq);
    if (status) {
        free(l.jobs);
        return status;
    }
    *jobs = l.jobs;
    *n = l.n;
    return REPLOG_OK;
}

/* ---- Changes */

/* Returns OK if the refusal may be the effect of an earlier attempt, and else the refusal. */
static replog_status refusal(const struct client_reply *reply, const replog_error *why,
                             replog_error *err) {
    replog_cause cause = replog_error_cause(why);
    if (reply->is_in_doubt && (cause == REPLOG_CAUSE_NO_JOB || cause == REPLOG_CAUSE_NOT_PARKED))
        return REPLOG_OK;
    return error_caused(err, why->status, cause, "%s", why->text);
}

replog_status replog_retry_jobs(replog_client *client, const char *consumer, uint64_t seq,
                                uint32_t timeout_ms, uint64_t *n_retried, replog_error *err) {
    struct client_reply reply;
    replog_error why;
    uint64_t n = 1;
    replog_status status = ask(client, "Logs/RetryJobs", consumer, seq, timeout_ms, &reply, &why);
    if (status) {
        status = refusal(&reply, &why, err);
    } else {
        bool valid = retry_jobs_decode_reply(reply.message->data, reply.message->size_bytes, &n);
        status = client_finish_reply(&reply, "RetryJobs", valid, err);
    }
    if (!status && n_retried) *n_retried = n;
    return status;
}

replog_status replog_skip_job(replog_client *client, const char *consumer, uint64_t seq,
                              uint32_t timeout_ms, replog_error *err) {
    struct client_reply reply;
    replog_error why;
    if (ask(client, "Logs/SkipJob", consumer, seq, timeout_ms, &reply, &why))
        return refusal(&reply, &why, err);
    return client_finish_reply(&reply, "SkipJob", true, err);
}
