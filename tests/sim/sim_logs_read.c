/* sim_logs_read.c: reads, gets, scans and consumers through the service Logs. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/clock.h"
#include "sim_extras.h"
#include "sim_impl.h"
#include "sim_logs.h"
#include "sim_oracle_txns.h"
#include "sim_rpc.h"
#include "wire/consumer.h"
#include "wire/get_many.h"
#include "wire/read.h"
#include "wire/scan.h"

enum { MOST_REPLIES = 12, MOST_PAIRS = 64, MOST_ENTRIES = 100, NEAR_SEQS = 100 };
enum { NEXT_MS = 400, FOLLOW_MS = 5000, WAKES_US = 1000000 };

static unsigned draw_log(struct sim_tenant *t) {
    return (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
}

/* Returns a position that a client may have kept: mostly a recent one. */
static uint64_t draw_position(struct sim_tenant *t, unsigned log) {
    uint64_t end = sim_oracle_log_end(t->sim), kind = sim_tenant_pick(t, 0, 7);
    if (kind <= 1) return kind;
    if (kind == 2) return sim_oracle_log(t->sim, log).data_seq + 1;
    return sim_tenant_pick(t, kind > 3 && end > NEAR_SEQS ? end - NEAR_SEQS : 1, end + 1);
}

/* Lets some reads begin at an offset instead, which may be outside of the log. */
static void draw_offset(struct sim_tenant *t, struct sim_log_read *read) {
    read->by_offset = t->sim->has_extras && sim_tenant_one_in(t, 2);
    if (!read->by_offset) return;
    uint64_t beyond = sim_oracle_log(t->sim, read->log).next_offset + 1;
    uint64_t most_back = UINT64_C(1) << sim_tenant_pick(t, 1, 10);
    read->from_offset = beyond - sim_tenant_pick(t, 0, min_u64(beyond, most_back));
    read->from = 0;
    sim_note(t->sim, t->caller.who, "next read: log, offset", read->log, read->from_offset);
}

/* ---- Reads */

static void send_read(struct sim_tenant *t, struct sim_log_read *read, bool is_local) {
    struct buffer request = {0};
    struct slice consumer = slice_of_text(sim_log_consumer_name(read->consumer));
    read->floor = is_local ? 0 : sim_oracle_log_end(t->sim);
    read_encode_request(&request, &(struct read_request){.from_seq = read->from,
                                                         .to_seq = read->to,
                                                         .has_from_offset = read->by_offset,
                                                         .from_offset = read->from_offset,
                                                         .follow = read->follow,
                                                         .markers = read->markers,
                                                         .omits_kept = read->omits_kept,
                                                         .local = is_local,
                                                         .consumer = consumer});
    sim_trace(t->sim, t->caller.who, "reads log '%s' %" PRIu64 "..%" PRIu64 "%s%s%s %s",
              sim_log_name(read->log), read->from, read->to, read->follow ? " follow" : "",
              read->markers ? " markers" : "", is_local ? " local" : "",
              sim_log_consumer_name(read->consumer));
    sim_call_send(&t->caller, &request, sim_log_name(read->log));
}

/* Checks where the replies of a Read end. A client may continue at the position of each. */
static void check_reply_ends(struct sim_tenant *t) {
    uint64_t position = 0;
    bool has_divided = false; /* the previous reply had a whole batch, and then a part of one */
    for (size_t i = 0; i < t->caller.n_replies; i++) {
        const struct blob *bytes = t->caller.replies[i];
        struct read_reply reply = {.at = pb_read(bytes->data, bytes->size_bytes)};
        bool has_batch = false, is_in_batch = false;
        size_t n = 0;
        for (struct read_record r; read_decode_record(&reply, &r); n++) {
            if (r.entry.seq < position)
                sim_fail(t->sim, "[reply] position %" PRIu64 " was sent before seq %" PRIu64,
                         position, r.entry.seq);
            has_batch |= r.entry.ends_batch;
            is_in_batch = !r.entry.ends_batch;
        }
        if (n > 1 && bytes->size_bytes > sim_services_read_reply_bytes())
            sim_fail(t->sim, "[reply] a reply to a read has %zu bytes", bytes->size_bytes);
        if (n > 0 && has_divided)
            sim_fail(t->sim, "[reply] the batch at seq %" PRIu64 " is divided without need",
                     position);
        has_divided = has_batch && is_in_batch;
        position = reply.next_seq;
    }
}

/* Ends the call, and checks its replies. Sets the results in *read, except for the entries. */
static void finish_read(struct sim_tenant *t, struct sim_log_read *read) {
    replog_entry *entries = NULL;
    struct sim_details *details = NULL;
    size_t capacity = 0, details_capacity = 0;
    read->status = sim_call_finish(&t->caller);
    read->kept_number = t->caller.cause == REPLOG_CAUSE_TRUNCATED ? t->caller.cause_number : 0;
    check_reply_ends(t);
    for (size_t i = 0; i < t->caller.n_replies; i++) {
        const struct blob *bytes = t->caller.replies[i];
        struct read_reply reply = {.at = pb_read(bytes->data, bytes->size_bytes)};
        bool has_extras = false;
        for (struct read_record r; read_decode_record(&reply, &r);) {
            if (t->caller.is_released && r.entry.value_bytes > REPLOG_MAX_VALUE_BYTES)
                sim_fail(t->sim, "[large] a released reader gets the value at seq %" PRIu64,
                         r.entry.seq);
            CHECK(ARRAY_GROW(details, read->n, details_capacity));
            details[read->n] = sim_details_of_reply(&r.details);
            has_extras |= r.details.flags != 0;
            CHECK(ARRAY_GROW(entries, read->n, capacity));
            entries[read->n++] = r.entry;
        }
        CHECK(!reply.at.failed && reply.next_seq);
        if (has_extras && !reply.has_extras)
            sim_fail(t->sim, "[extras] a reply has extras, and does not announce them");
        read->next_seq = reply.next_seq;
        if (reply.consumer_as_of_seq) read->as_of_seq = reply.consumer_as_of_seq;
    }
    read->entries = entries;
    read->details = details;
    (void)sim_oracle_log_error(t->sim, read->log, read->floor, read->status, t->caller.text);
    sim_oracle_log_read(t->sim, read);
    read->entries = NULL;
    read->details = NULL;
    free(entries);
    free(details);
}

static void read_log(struct sim_tenant *t, struct sim_log_read *read, bool is_local) {
    sim_tenant_begin(t, SIM_LOGS("Read"));
    send_read(t, read, is_local);
    sim_call_wait(&t->caller, sim_tenant_pick(t, 1, MOST_REPLIES));
    finish_read(t, read);
}

static void read_named(struct sim_tenant *t) {
    struct sim_log_read read = {.log = draw_log(t)};
    read.follow = sim_tenant_one_in(t, 2);
    read.markers = read.omits_kept = sim_tenant_one_in(t, 2);
    read.from = draw_position(t, read.log);
    if (sim_tenant_one_in(t, 4))
        read.to = sim_tenant_pick(t, read.from ? read.from : 1, sim_oracle_log_end(t->sim) + 3);
    draw_offset(t, &read);
    t->caller.is_released = t->sim->has_large && sim_tenant_one_in(t, 2);
    read_log(t, &read, sim_tenant_one_in(t, 4));
    t->caller.is_released = false;
}

/* With markers, clients of version 0.3 take a gap in the default log for a loss, unless the
 * position of the last reply has announced it. */
static void read_default(struct sim_tenant *t) {
    struct sim_log_read asked = {.markers = true, .follow = sim_tenant_one_in(t, 2)};
    asked.from = draw_position(t, 0);
    struct sim_read read = {.who = t->caller.who, .from = asked.from, .markers = true};
    uint64_t due = asked.from;
    sim_tenant_begin(t, SIM_LOGS("Read"));
    send_read(t, &asked, false);
    sim_call_wait(&t->caller, MOST_REPLIES);
    (void)sim_call_finish(&t->caller);
    check_reply_ends(t);
    for (size_t i = 0; i < t->caller.n_replies; i++) {
        const struct blob *bytes = t->caller.replies[i];
        struct read_reply reply = {.at = pb_read(bytes->data, bytes->size_bytes)};
        for (struct read_record r; read_decode_record(&reply, &r); due = r.entry.seq + 1) {
            if (due && r.entry.seq != due)
                sim_fail(t->sim,
                         "[gap] a read with markers gets seq %" PRIu64 " at position %" PRIu64,
                         r.entry.seq, due);
            sim_oracle_read_record(t->sim, &read, &r.entry);
        }
        due = reply.next_seq;
    }
}

void sim_logs_verify_follow(struct sim_tenant *t, unsigned log) {
    struct sim_log_read read = {.log = log, .follow = true, .from = sim_oracle_log_end(t->sim) + 1};
    struct sim_tenant writer = *t;
    sim_call_begin(&t->caller, sim_tenant_pick(t, 1, sim_n_nodes(t->sim)), SIM_LOGS("Read"),
                   FOLLOW_MS);
    send_read(t, &read, false);
    sim_call_wait(&t->caller, 1);
    sim_caller_init(&writer.caller, t->sim, t->caller.who);
    uint64_t seq = t->caller.is_over ? 0 : sim_logs_append_one(&writer, log, 0);
    sim_caller_free(&writer.caller);
    if (seq > sim_oracle_stable_seq(t->sim, log)) seq = 0;
    if (seq) sim_thread_sleep(WAKES_US);
    const struct blob *last =
        t->caller.n_replies ? t->caller.replies[t->caller.n_replies - 1] : NULL;
    if (last && !t->caller.is_over && sim_n_destroyed(t->sim) == 0 &&
        read_decode_summary((struct slice){last->data, last->size_bytes}).next_seq <= seq)
        sim_fail(t->sim,
                 "[progress] the faults have ended, but a reader of log '%s' does not get seq "
                 "%" PRIu64,
                 sim_log_name(log), seq);
    finish_read(t, &read);
}

/* ---- Reads with the client library, which continues them at other members */

static void *copy_of(const void *data, size_t size_bytes) {
    void *copy = malloc(size_bytes + 1);
    CHECK(copy);
    return size_bytes ? memcpy(copy, data, size_bytes) : copy;
}

/* Errors are not checked, because the library may have made several calls. */
static void read_with_library(struct sim_client *c, struct sim_log_read *read) {
    const replog_read_options options = {.from_seq = read->from,
                                         .follow = read->follow,
                                         .markers = read->markers,
                                         .omits_kept = read->omits_kept = true,
                                         .has_from_offset = read->by_offset,
                                         .from_offset = read->by_offset ? read->from_offset : 0};
    replog_entry entries[MOST_ENTRIES], e;
    struct sim_details details[MOST_ENTRIES];
    replog_reader *reader;
    replog_error err = {.text = ""};
    replog_status status = REPLOG_OK;

    CHECK(replog_reader_open(c->logs[read->log], &options, &reader, &err) == REPLOG_OK);
    for (unsigned n = 0; n < MOST_ENTRIES && !status && sim_client_goes_on(c); n++) {
        status = replog_reader_next(reader, NEXT_MS, &e, &err);
        if (status == REPLOG_OK) {
            e.key = copy_of(e.key, e.key_bytes);
            e.value = copy_of(e.value, e.value_bytes);
            details[read->n] = sim_details_of_reader(reader);
            entries[read->n++] = e;
        } else if (status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE) {
            status = REPLOG_OK;
            n += MOST_ENTRIES / 10;
        }
    }
    read->entries = entries;
    read->details = details;
    read->status = status == REPLOG_NOT_FOUND ? REPLOG_OK : REPLOG_CANCELLED;
    if (read->n || !read->status) read->next_seq = replog_reader_position(reader).next_seq;
    if (!c->process.dead) sim_oracle_log_read(c->sim, read);
    read->entries = NULL;
    read->details = NULL;
    replog_reader_close(reader);
    for (size_t i = 0; i < read->n; i++) {
        free((void *)entries[i].key);
        free((void *)entries[i].value);
    }
}

void sim_logs_reader(void *arg) {
    struct sim_task *task = arg;
    struct sim_client *c = task->client;
    struct sim_tenant t = {.sim = c->sim, .rng = rng_next(&c->rng)};
    while (sim_client_goes_on(c)) {
        struct sim_log_read read = {.log = draw_log(&t), .floor = sim_oracle_log_end(c->sim)};
        read.follow = !sim_tenant_one_in(&t, 3);
        read.markers = sim_tenant_one_in(&t, 2);
        read.from = draw_position(&t, read.log);
        draw_offset(&t, &read);
        read_with_library(c, &read);
        sim_thread_sleep(sim_tenant_pick(&t, 1000, (uint64_t)NEXT_MS * 1000));
    }
    c->n_tasks--;
    free(task);
}

/* ---- Keys */

static void get_key(struct sim_tenant *t, unsigned log) {
    struct sim_get get = {.stale = sim_tenant_one_in(t, 4)};
    struct buffer request = {0};
    struct get_reply reply = {0};
    get.key = (unsigned)sim_tenant_pick(t, 0, sim_oracle_n_keys(t->sim) - 1);
    get.floor = get.stale ? 0 : sim_oracle_log_end(t->sim);
    uint64_t time_us = t->sim->leader_time_us, n_rewinds = t->sim->n_rewinds;
    get_encode_request(&request, &(struct get_request){sim_oracle_key(t->sim, get.key), get.stale});
    replog_status status = sim_tenant_call(t, SIM_LOGS("Get"), &request, log);
    if (sim_oracle_log_error(t->sim, log, get.floor, status, t->caller.text) ||
        (status != REPLOG_OK && status != REPLOG_NOT_FOUND))
        return;
    get.found = status == REPLOG_OK;
    if (get.found)
        CHECK(
            get_decode_reply(t->caller.replies[0]->data, t->caller.replies[0]->size_bytes, &reply));
    if (!get.stale && reply.expires_us && reply.expires_us <= time_us &&
        n_rewinds == t->sim->n_rewinds)
        sim_fail(t->sim, "[expired] a get returns key %u, which the leader's time had ended",
                 get.key);
    get.seq = reply.seq;
    get.expires_us = reply.expires_us;
    get.value = reply.value;
    sim_oracle_log_get(t->sim, log, &get);
}

static void get_many(struct sim_tenant *t, unsigned log) {
    struct sim_get_many get = {.log = log};
    struct buffer request = {0};
    bool is_stale = sim_tenant_one_in(t, 4);
    get.floor = is_stale ? 0 : sim_oracle_log_end(t->sim);
    get.n = (unsigned)sim_tenant_pick(t, 0, SIM_MOST_KEYS);
    for (unsigned i = 0; i < get.n; i++) {
        get.keys[i] = (unsigned)sim_tenant_pick(t, 0, sim_oracle_n_keys(t->sim) - 1);
        get_many_encode_key(&request, sim_oracle_key(t->sim, get.keys[i]));
    }
    get_many_encode_stale(&request, is_stale);
    if (sim_tenant_call(t, SIM_LOGS("GetMany"), &request, get.log) != REPLOG_OK) {
        (void)sim_oracle_log_error(t->sim, get.log, get.floor, t->caller.status, t->caller.text);
        return;
    }
    const struct slice reply = {t->caller.replies[0]->data, t->caller.replies[0]->size_bytes};
    CHECK(
        get_many_decode_reply(reply, get.n, get.values, get.seqs, get.expires_us, &get.as_of_seq));
    sim_oracle_log_get_many(t->sim, &get);
}

static void scan_keys(struct sim_tenant *t) {
    unsigned log = draw_log(t);
    struct scan_request ask = {.stale = sim_tenant_one_in(t, 4)};
    struct buffer request = {0};
    struct scan_reply reply = {0};
    struct get_reply pairs[MOST_PAIRS];
    size_t n = 0;
    uint64_t floor = ask.stale ? 0 : sim_oracle_log_end(t->sim);
    scan_encode_request(&request, &ask);
    if (sim_tenant_call(t, SIM_LOGS("Scan"), &request, log) != REPLOG_OK) {
        (void)sim_oracle_log_error(t->sim, log, floor, t->caller.status, t->caller.text);
        return;
    }
    for (size_t i = 0; i < t->caller.n_replies; i++) {
        const struct blob *bytes = t->caller.replies[i];
        CHECK(scan_decode_reply(bytes->data, bytes->size_bytes, &reply));
        for (struct get_reply p; scan_decode_pair(&reply, &p); n++) {
            CHECK(n < MOST_PAIRS);
            pairs[n] = p;
        }
    }
    sim_oracle_log_scan(t->sim, log, floor, reply.as_of_seq, pairs, n);
}

/* Few runs have scans, because each one holds back all retention for 10 s. */
void sim_logs_read(struct sim_tenant *t) {
    uint64_t kind = sim_tenant_pick(t, 0, 9);
    if (kind == 0)
        read_default(t);
    else if (kind == 1 && t->scans)
        scan_keys(t);
    else if (kind <= 3 && t->sim->has_bulk)
        get_many(t, draw_log(t));
    else if (kind <= 4)
        get_key(t, draw_log(t));
    else
        read_named(t);
}

void sim_logs_read_view(struct sim_tenant *t) {
    (sim_tenant_one_in(t, 2) ? get_key : get_many)(t, SIM_N_LOGS);
}

/* ---- Consumers */

static void create_consumer(struct sim_tenant *t, unsigned log, const char *name) {
    replog_consumer wanted = {.hold = !sim_tenant_one_in(t, 3)};
    struct buffer request = {0};
    if (wanted.hold && sim_tenant_one_in(t, 2))
        wanted.hold_limit_bytes = sim_tenant_pick(t, 1000, 50000);
    if (sim_tenant_one_in(t, 3)) wanted.next_seq = draw_position(t, log);
    snprintf(wanted.name, sizeof wanted.name, "%s", name);
    create_consumer_encode_request(&request, &wanted, &(struct job_policy){0});
    (void)sim_tenant_call(t, SIM_LOGS("CreateConsumer"), &request, log);
}

void sim_logs_consume(struct sim_tenant *t) {
    struct sim_log_read read = {.log = draw_log(t)};
    struct buffer request = {0};
    read.consumer = (unsigned)sim_tenant_pick(t, 1, SIM_LOG_CONSUMERS);
    read.follow = sim_tenant_one_in(t, 3);
    const char *name = sim_log_consumer_name(read.consumer);
    read_log(t, &read, false);
    if (!sim_client_goes_on(t->client)) return;
    if (read.status == REPLOG_NOT_FOUND) {
        create_consumer(t, read.log, name);
    } else if (sim_tenant_one_in(t, 10)) {
        delete_consumer_encode_request(&request, name);
        (void)sim_tenant_call(t, SIM_LOGS("DeleteConsumer"), &request, read.log);
    } else if (read.next_seq || read.status == REPLOG_OUT_OF_RANGE) {
        bool seeks = !read.next_seq || sim_tenant_one_in(t, 8);
        uint64_t seq = seeks ? draw_position(t, read.log) : read.next_seq;
        commit_position_encode_request(&request, name, seq ? seq : 1, seeks,
                                       (struct position_origin){.as_of_seq = read.as_of_seq});
        (void)sim_tenant_call(t, SIM_LOGS("CommitPosition"), &request, read.log);
    }
}
