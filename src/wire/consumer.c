#include "wire/consumer.h"

#include <inttypes.h>

#include "base/error.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "wire/message.h"
#include "wire/request.h"

/* ---- Policies */

static const struct job_policy no_policy;

static Replog__V1__Backoff backoff_of(const struct job_policy *p) {
    return MESSAGE(backoff, .n_delays_ms = p->n_backoff, .delays_ms = (uint32_t *)p->backoff_ms);
}

/* Copies the settings that have a length. `backoff` may be NULL. */
static replog_status fill_policy(struct job_policy *p, const Replog__V1__Backoff *backoff,
                                 const char *dead_letter, replog_error *err) {
    size_t n = backoff ? backoff->n_delays_ms : 0;
    if (n > REPLOG_MAX_BACKOFF_STEPS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, BACKOFF_TOO_LONG, n,
                         REPLOG_MAX_BACKOFF_STEPS);
    if (dead_letter[0] && !name_is_valid(slice_of_text(dead_letter)))
        return error_set(err, REPLOG_INVALID_ARGUMENT, DEAD_LETTER_INVALID);
    if (n) memcpy(p->backoff_ms, backoff->delays_ms, n * sizeof *p->backoff_ms);
    p->n_backoff = (uint8_t)n;
    MESSAGE_TEXT(p->dead_letter, dead_letter);
    return REPLOG_OK;
}

static replog_status take_policy(struct job_policy *p, const Replog__V1__Consumer *m,
                                 replog_error *err) {
    *p = (struct job_policy){.time_limit_ms = m->time_limit_ms, .is_paused = m->paused};
    return fill_policy(p, m->backoff, m->dead_letter, err);
}

replog_status consumer_check_number(enum job_setting setting, uint64_t n, replog_error *err) {
    bool is_short = n && n < REPLOG_MIN_LEASE_MS;
    if (setting == SETTING_LEASE && (is_short || n > REPLOG_MAX_LEASE_MS))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "lease_ms is %" PRIu64 ": use %u to %u. A worker renews the lease of a "
                         "long job",
                         n, REPLOG_MIN_LEASE_MS, REPLOG_MAX_LEASE_MS);
    if (setting == SETTING_ATTEMPTS && n > REPLOG_MAX_ATTEMPTS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "attempts is %" PRIu64 ", limit %u", n,
                         REPLOG_MAX_ATTEMPTS);
    if (setting == SETTING_TIME_LIMIT && (is_short || n > REPLOG_MAX_TIME_LIMIT_MS))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the time limit is %" PRIu64 " ms: use %u to %u, or 0 for none", n,
                         REPLOG_MIN_LEASE_MS, REPLOG_MAX_TIME_LIMIT_MS);
    if (setting == SETTING_BACKOFF && n > REPLOG_MAX_BACKOFF_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a delay of the backoff is %" PRIu64 " ms, limit %u: shorten it", n,
                         REPLOG_MAX_BACKOFF_MS);
    return REPLOG_OK;
}

/* ---- Consumer */

void consumer_from_record(const struct consumer *consumer, replog_consumer *out) {
    *out = (replog_consumer){.next_seq = consumer->next_seq,
                             .hold = consumer->holds,
                             .hold_limit_bytes = consumer->hold_limit_bytes,
                             .lost = consumer->is_given_up};
    (void)snprintf(out->name, sizeof out->name, "%s", consumer->name);
}

void consumer_describe(const struct consumer *consumer, replog_consumer *out) {
    consumer_from_record(consumer, out);
    out->sharing = (replog_sharing){consumer->is_shared, consumer->is_ordered, consumer->lease_ms,
                                    consumer->attempts};
}

/* Without `listed`, omits all numbers of jobs. */
static void encode_whole(struct buffer *out, uint32_t number, const replog_consumer *consumer,
                         const struct job_policy *policy, const struct listed_jobs *listed) {
    const replog_sharing *sharing = &consumer->sharing;
    const replog_job_counts *n = &consumer->jobs;
    Replog__V1__JobCounts jobs =
        MESSAGE(job_counts, .waiting = n->waiting, .open = n->open, .parked = n->parked,
                .oldest_ms = n->oldest_ms, .dead_letters = listed ? listed->n_dead_letters : 0,
                .id = listed ? listed->id : 0);
    Replog__V1__Backoff backoff = backoff_of(policy);
    Replog__V1__Consumer m = MESSAGE(
        consumer, .name = (char *)consumer->name, .next_seq = consumer->next_seq,
        .hold = consumer->hold, .hold_limit_bytes = consumer->hold_limit_bytes,
        .lost = consumer->lost, .deleted = consumer->deleted, .lag = consumer->lag,
        .shared = sharing->shared, .ordered = sharing->ordered, .lease_ms = sharing->lease_ms,
        .attempts = sharing->attempts, .jobs = listed ? &jobs : NULL,
        .time_limit_ms = policy->time_limit_ms, .backoff = policy->n_backoff ? &backoff : NULL,
        .dead_letter = (char *)policy->dead_letter, .paused = policy->is_paused);
    message_pack_field(out, number, &m.base);
}

void consumer_encode(struct buffer *out, uint32_t number, const replog_consumer *consumer) {
    encode_whole(out, number, consumer, &no_policy, NULL);
}

static bool take_consumer(replog_consumer *consumer, struct job_policy *policy,
                          const Replog__V1__Consumer *m) {
    *consumer = (replog_consumer){.next_seq = m->next_seq,
                                  .hold = m->hold,
                                  .hold_limit_bytes = m->hold_limit_bytes,
                                  .lost = m->lost,
                                  .deleted = m->deleted,
                                  .lag = m->lag,
                                  .sharing = {m->shared, m->ordered, m->lease_ms, m->attempts}};
    MESSAGE_TEXT(consumer->name, m->name);
    if (m->jobs)
        consumer->jobs = (replog_job_counts){m->jobs->waiting, m->jobs->open, m->jobs->parked,
                                             m->jobs->oldest_ms};
    return take_policy(policy, m, NULL) == REPLOG_OK;
}

static bool decode_whole(const struct pb_field *field, replog_consumer *consumer,
                         struct job_policy *policy, struct listed_jobs *listed) {
    struct unpacked u = {0};
    const Replog__V1__Consumer *m =
        MESSAGE_UNPACK(&u, consumer, field->bytes.data, field->bytes.size_bytes);
    bool ok = take_consumer(consumer, policy, m);
    *listed = m->jobs ? (struct listed_jobs){m->jobs->dead_letters, m->jobs->id}
                      : (struct listed_jobs){0};
    return message_finish(&u) && ok && field->wire_type == PB_BYTES;
}

bool consumer_decode(const struct pb_field *field, replog_consumer *consumer) {
    return decode_whole(field, consumer, &(struct job_policy){0}, &(struct listed_jobs){0});
}

/* ---- Requests */

void create_consumer_encode_request(struct buffer *out, const replog_consumer *consumer,
                                    const struct job_policy *policy) {
    replog_consumer wanted = *consumer;
    wanted.lag = 0;
    encode_whole(out, PB_CREATE_CONSUMER_REQUEST_CONSUMER, &wanted, policy, NULL);
}

static replog_status take_name(struct consumer *c, const char *name, replog_error *err) {
    MESSAGE_TEXT(c->name, name);
    if (name_is_valid(slice_of_text(name))) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "a consumer needs a name: " NAME_RULES);
}

static replog_status finish_request(struct unpacked *u, replog_status status, replog_error *err) {
    if (message_finish(u)) return status;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "the request is malformed, or has a NUL in a name: " NAME_RULES);
}

static replog_status decode_create(struct slice request, struct consumer *c, replog_error *err) {
    struct unpacked u = {0};
    const Replog__V1__Consumer *m =
        MESSAGE_UNPACK(&u, create_consumer_request, request.data, request.size_bytes)->consumer;
    replog_status status = take_name(c, m ? m->name : "", err);
    if (m && status == REPLOG_OK) {
        c->next_seq = m->next_seq;
        c->holds = m->hold || m->shared;
        c->is_shared = m->shared;
        c->is_ordered = m->ordered;
        c->lease_ms = m->lease_ms;
        c->attempts = m->attempts;
        c->hold_limit_bytes = m->hold_limit_bytes;
        status = take_policy(&c->policy, m, err);
    }
    return finish_request(&u, status, err);
}

bool create_consumer_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record) {
    *record = (struct consumer_record){.change = CONSUMER_CREATE};
    return decode_create((struct slice){bytes, size_bytes}, &record->consumer, NULL) == REPLOG_OK;
}

static replog_status check_numbers(const struct consumer *c, replog_error *err) {
    replog_status status = consumer_check_number(SETTING_LEASE, c->lease_ms, err);
    if (!status) status = consumer_check_number(SETTING_ATTEMPTS, c->attempts, err);
    if (!status) status = consumer_check_number(SETTING_TIME_LIMIT, c->policy.time_limit_ms, err);
    for (unsigned i = 0; !status && i < c->policy.n_backoff; i++)
        status = consumer_check_number(SETTING_BACKOFF, c->policy.backoff_ms[i], err);
    return status;
}

replog_status create_consumer_check(const struct consumer *c, replog_error *err) {
    if (!c->is_shared && (c->is_ordered || c->lease_ms || c->attempts))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "ordered, lease_ms and attempts are settings of a shared consumer: set "
                         "shared, too");
    if (c->is_shared && c->hold_limit_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a shared consumer keeps all unfinished jobs: remove the hold limit");
    if (c->policy.is_paused)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a consumer cannot be created paused: call SetConsumer afterwards");
    if (!c->is_shared && job_policy_is_set(&c->policy))
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "time_limit_ms, backoff and dead_letter are settings of a shared consumer: "
            "set shared, too");
    return check_numbers(c, err);
}

#define CASE_IF(setting, name)                                                                     \
    (p->changed & (setting) ? REPLOG__V1__SET_CONSUMER_REQUEST__NEW_##name : 0)

void set_consumer_encode_request(struct buffer *out, const struct consumer *c) {
    const struct job_policy *p = &c->policy;
    Replog__V1__Backoff backoff = backoff_of(p);
    Replog__V1__SetConsumerRequest m =
        MESSAGE(set_consumer_request, .name = (char *)c->name, .lease_ms = c->lease_ms,
                .attempts = c->attempts, .time_limit_ms = p->time_limit_ms,
                .dead_letter = (char *)p->dead_letter, .paused = p->is_paused);
    m.new_lease_case = CASE_IF(SETTING_LEASE, LEASE_LEASE_MS);
    m.new_attempts_case = CASE_IF(SETTING_ATTEMPTS, ATTEMPTS_ATTEMPTS);
    m.new_time_limit_case = CASE_IF(SETTING_TIME_LIMIT, TIME_LIMIT_TIME_LIMIT_MS);
    m.new_dead_letter_case = CASE_IF(SETTING_DEAD_LETTER, DEAD_LETTER_DEAD_LETTER);
    m.new_paused_case = CASE_IF(SETTING_PAUSED, PAUSED_PAUSED);
    if (p->changed & SETTING_BACKOFF) m.backoff = &backoff;
    message_pack(out, &m.base);
}

static replog_status decode_set(struct slice request, struct consumer *c, replog_error *err) {
    struct unpacked u = {0};
    const Replog__V1__SetConsumerRequest *m =
        MESSAGE_UNPACK(&u, set_consumer_request, request.data, request.size_bytes);
    struct job_policy *p = &c->policy;
    c->is_shared = c->holds = true;
    c->lease_ms = m->lease_ms;
    c->attempts = m->attempts;
    p->time_limit_ms = m->time_limit_ms;
    p->is_paused = m->paused;
    if (m->new_lease_case) p->changed |= SETTING_LEASE;
    if (m->new_attempts_case) p->changed |= SETTING_ATTEMPTS;
    if (m->new_time_limit_case) p->changed |= SETTING_TIME_LIMIT;
    if (m->backoff) p->changed |= SETTING_BACKOFF;
    if (m->new_dead_letter_case) p->changed |= SETTING_DEAD_LETTER;
    if (m->new_paused_case) p->changed |= SETTING_PAUSED;
    replog_status status = take_name(c, m->name, err);
    if (!status)
        status = fill_policy(p, m->backoff, m->new_dead_letter_case ? m->dead_letter : "", err);
    if (!status && !p->changed)
        status =
            error_set(err, REPLOG_INVALID_ARGUMENT, "nothing to change: give at least one setting");
    return finish_request(&u, status, err);
}

replog_status consumer_decode_settings(enum consumer_change change, struct slice request,
                                       struct consumer_record *record, replog_error *err) {
    struct consumer *c = &record->consumer;
    bool is_set = change == CONSUMER_SET;
    *record = (struct consumer_record){.change = change};
    replog_status status = is_set ? decode_set(request, c, err) : decode_create(request, c, err);
    if (!status) status = is_set ? check_numbers(c, err) : create_consumer_check(c, err);
    if (status || !job_policy_is_set(&c->policy)) return status;
    struct slice log = request_log(request.data, request.size_bytes);
    if (log.size_bytes == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a consumer of the default log %s: use a named log",
                         is_set ? "cannot be changed or paused"
                                : "has no time limit, backoff or dead-letter log");
    if (slice_compare(log, slice_of_text(c->policy.dead_letter)) == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT, CONSUMER_OWN_LETTERS);
    return REPLOG_OK;
}

void commit_position_encode_request(struct buffer *out, const char *name, uint64_t next_seq,
                                    bool seek, struct position_origin origin) {
    MESSAGE_PACK(out, commit_position_request, .name = (char *)name, .next_seq = next_seq,
                 .seek = seek, .cluster_id = origin.cluster_id,
                 .consumer_as_of_seq = origin.as_of_seq);
}

bool commit_position_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record,
                                    struct position_origin *origin) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__CommitPositionRequest *m =
        MESSAGE_UNPACK(&u, commit_position_request, bytes, size_bytes);
    *record = (struct consumer_record){.change = m->seek ? CONSUMER_SEEK : CONSUMER_MOVE,
                                       .consumer.next_seq = m->next_seq};
    MESSAGE_TEXT(record->consumer.name, m->name);
    *origin = (struct position_origin){m->cluster_id, m->consumer_as_of_seq};
    return message_finish(&u) && record->consumer.name[0] && record->consumer.next_seq > 0;
}

void delete_consumer_encode_request(struct buffer *out, const char *name) {
    MESSAGE_PACK(out, delete_consumer_request, .name = (char *)name);
}

bool delete_consumer_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__DeleteConsumerRequest *m =
        MESSAGE_UNPACK(&u, delete_consumer_request, bytes, size_bytes);
    *record = (struct consumer_record){.change = CONSUMER_DELETE};
    MESSAGE_TEXT(record->consumer.name, m->name);
    return message_finish(&u) && record->consumer.name[0];
}

/* ---- Replies: all have the consumer in the same field. */

_Static_assert((int)PB_CREATE_CONSUMER_REPLY_CONSUMER == (int)PB_COMMIT_POSITION_REPLY_CONSUMER,
               "CreateConsumerReply and CommitPositionReply are alike");
_Static_assert((int)PB_CREATE_CONSUMER_REPLY_CONSUMER == (int)PB_SET_CONSUMER_REPLY_CONSUMER,
               "CreateConsumerReply and SetConsumerReply are alike");

void consumer_encode_reply(struct buffer *out, const replog_consumer *consumer,
                           const struct job_policy *policy) {
    encode_whole(out, PB_CREATE_CONSUMER_REPLY_CONSUMER, consumer, policy, NULL);
}

bool consumer_decode_reply(const uint8_t *bytes, size_t size_bytes, replog_consumer *consumer,
                           struct job_policy *policy) {
    struct unpacked u = {0};
    const Replog__V1__CreateConsumerReply *m =
        MESSAGE_UNPACK(&u, create_consumer_reply, bytes, size_bytes);
    *consumer = (replog_consumer){0};
    bool ok = m->consumer && take_consumer(consumer, policy, m->consumer);
    return message_finish(&u) && ok && consumer->name[0];
}

/* ---- Changes in two calls */

_Static_assert((int)PB_COMMIT_POSITION_REQUEST_PREPARE == (int)PB_DELETE_CONSUMER_REQUEST_PREPARE &&
                   (int)PB_COMMIT_POSITION_REQUEST_PREPARED_SEQ ==
                       (int)PB_DELETE_CONSUMER_REQUEST_PREPARED_SEQ &&
                   (int)PB_COMMIT_POSITION_REPLY_PREPARED_SEQ ==
                       (int)PB_DELETE_CONSUMER_REPLY_PREPARED_SEQ,
               "seeks and deletions are prepared alike");

static uint64_t find_number(struct slice message, uint32_t field) {
    struct pb_field f;
    uint64_t value;
    return request_find(message, field, &f) && pb_get_u64(&f, &value) ? value : 0;
}

void prepared_encode_request(struct buffer *out, uint64_t prepared_seq) {
    pb_put_varint(out, PB_COMMIT_POSITION_REQUEST_PREPARE, prepared_seq == 0);
    pb_put_varint(out, PB_COMMIT_POSITION_REQUEST_PREPARED_SEQ, prepared_seq);
}

void prepared_decode_request(struct slice request, bool *prepares, uint64_t *prepared_seq) {
    *prepares = find_number(request, PB_COMMIT_POSITION_REQUEST_PREPARE) != 0;
    *prepared_seq = find_number(request, PB_COMMIT_POSITION_REQUEST_PREPARED_SEQ);
}

void prepared_encode_reply(struct buffer *out, uint64_t prepared_seq) {
    pb_put_varint(out, PB_COMMIT_POSITION_REPLY_PREPARED_SEQ, prepared_seq);
}

uint64_t prepared_decode_reply(struct slice reply) {
    return find_number(reply, PB_COMMIT_POSITION_REPLY_PREPARED_SEQ);
}

/* ---- Lists. Their elements are unpacked one by one, so the budget does not limit their number. */

static bool next_element(struct pb_reader *at, uint32_t number, struct pb_field *f) {
    while (pb_next(at, f))
        if (f->number == number) return true;
    return false;
}

void list_consumers_encode(struct buffer *out, const replog_consumer *consumer,
                           const struct job_policy *policy, struct listed_jobs listed) {
    encode_whole(out, PB_LIST_CONSUMERS_REPLY_CONSUMERS, consumer, policy,
                 consumer->sharing.shared ? &listed : NULL);
}

bool list_consumers_decode(struct pb_reader *at, replog_consumer *consumer,
                           struct job_policy *policy, struct listed_jobs *listed) {
    struct pb_field f;
    if (!next_element(at, PB_LIST_CONSUMERS_REPLY_CONSUMERS, &f)) return false;
    at->failed = !decode_whole(&f, consumer, policy, listed);
    return !at->failed;
}

void list_sessions_encode(struct buffer *out, const replog_session *session) {
    Replog__V1__Session m =
        MESSAGE(session, .name = (char *)session->name, .session = session->session,
                .last_sequence = session->last_sequence, .last_seq = session->last_seq);
    message_pack_field(out, PB_LIST_SESSIONS_REPLY_SESSIONS, &m.base);
}

bool list_sessions_decode(struct pb_reader *at, replog_session *session) {
    struct pb_field f;
    struct unpacked u = {0};
    if (!next_element(at, PB_LIST_SESSIONS_REPLY_SESSIONS, &f)) return false;
    const Replog__V1__Session *m = MESSAGE_UNPACK(&u, session, f.bytes.data, f.bytes.size_bytes);
    *session = (replog_session){
        .session = m->session, .last_sequence = m->last_sequence, .last_seq = m->last_seq};
    MESSAGE_TEXT(session->name, m->name);
    at->failed = !message_finish(&u) || f.wire_type != PB_BYTES;
    return !at->failed;
}

/* ---- Sessions */

/* Finds a name in the bytes of a request, which outlive the unpacked message. Returns false if it
 * is neither empty nor valid. */
static bool find_name(struct slice request, uint32_t number, struct slice *name) {
    struct pb_field f;
    *name = request_find(request, number, &f) ? f.bytes : (struct slice){0};
    return name->size_bytes == 0 || name_is_valid(*name);
}

void open_session_encode_request(struct buffer *out, const char *name) {
    MESSAGE_PACK(out, open_session_request, .name = (char *)name);
}

bool open_session_decode_request(const uint8_t *bytes, size_t size_bytes, struct slice *name) {
    struct unpacked u = {0};
    (void)MESSAGE_UNPACK(&u, open_session_request, bytes, size_bytes);
    return message_finish(&u) &&
           find_name((struct slice){bytes, size_bytes}, PB_OPEN_SESSION_REQUEST_NAME, name);
}

void close_session_encode_request(struct buffer *out, const struct close_session_request *request) {
    char name[REPLOG_MAX_NAME_BYTES + 2] = ""; /* a name that is too long stays too long */
    if (request->name.size_bytes)
        memcpy(name, request->name.data, message_min(sizeof name - 1, request->name.size_bytes));
    MESSAGE_PACK(out, close_session_request, .session = request->session, .name = name);
}

bool close_session_decode_request(const uint8_t *bytes, size_t size_bytes,
                                  struct close_session_request *request) {
    struct unpacked u = {0};
    const Replog__V1__CloseSessionRequest *m =
        MESSAGE_UNPACK(&u, close_session_request, bytes, size_bytes);
    *request = (struct close_session_request){.session = m->session};
    return message_finish(&u) &&
           find_name((struct slice){bytes, size_bytes}, PB_CLOSE_SESSION_REQUEST_NAME,
                     &request->name) &&
           (request->name.size_bytes > 0) != (request->session != 0);
}
