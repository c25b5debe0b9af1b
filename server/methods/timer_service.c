/* The methods ListTimers, which every member provides from its store, and CancelTimer. */
#include "base/error.h"
#include "replog.pb-c.h"
#include "server/call/unary.h"
#include "server/methods/services.h"
#include "state/entries/history.h"
#include "state/entries/timer_store.h"
#include "wire/request.h"
#include "wire/timers.h"

enum {
    PAGE_BYTES = 24,     /* the id of the log, and a struct timer_place */
    READ_BYTES = 2 << 20 /* a reply ends after timers of this size, which includes their keys */
};

static bool names_log(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    if (request_log(bytes, size_bytes).size_bytes > 0) return true;
    server_refuse_request(call, "the default log has no timers: name a log");
    return false;
}

/* ---- ListTimers. `items` of the call has a struct listing. */

struct listing {
    uint64_t log_id; /* 0: this is the first page */
    struct timer_place from;
    uint32_t limit;
    bool with_content;
};

static void encode_timer(struct buffer *out, const struct part *timer, bool with_content) {
    struct buffer content = {0};
    struct listed_timer listed = {.seq = timer->first_seq,
                                  .due_us = timer->time_us,
                                  .n_records =
                                      timer->n_records - ((timer->flags & BLOCK_BATCH) != 0),
                                  .size_bytes = timer->timer_bytes,
                                  .key = timer_key(timer)};
    if (timer->kind == PART_EXPIRED) listed.kind = REPLOG__V1__TIMER_KIND__TIMER_EXPIRY;
    if (timer->kind == PART_OUTDATED) listed.kind = REPLOG__V1__TIMER_KIND__TIMER_OUTDATED;
    if (timer->kind == PART_FIRED && with_content) {
        buffer_u8(&content, (uint8_t)timer->flags);
        buffer_append(&content, timer->records.data, timer->records.size_bytes);
        listed.content = (struct slice){content.data, content.size_bytes};
        out->failed |= content.failed;
    }
    list_timers_encode(out, &listed);
    buffer_free(&content);
}

static replog_status encode_page(struct store *store, const struct listing *l, struct buffer *out,
                                 replog_error *err) {
    struct timer_cursor c;
    struct part timer = {0};
    uint8_t page[PAGE_BYTES];
    replog_status status = timer_cursor_open(&c, store, l->log_id, l->from, UINT64_MAX, err);
    for (size_t n = 0, bytes = 0; !status && !(status = timer_cursor_next(&c, &timer, err)); n++) {
        if (n == l->limit || bytes >= READ_BYTES) break;
        bytes += timer.timer_bytes;
        if (n && l->with_content && bytes > READ_BYTES / 2) break; /* keys then appear twice */
        encode_timer(out, &timer, l->with_content);
    }
    timer_cursor_close(&c);
    if (status != REPLOG_OK) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    put_u64(page, l->log_id);
    put_u64(page + 8, timer.time_us);
    put_u64(page + 16, timer.timer_seq);
    list_timers_encode_page(out, (struct slice){page, sizeof page});
    return REPLOG_OK;
}

static void read_timers(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct listing *l = (struct listing *)(void *)u->items.data;
    struct store *store;
    struct log_state log = {0};
    struct buffer out = {0};
    replog_error err;
    replog_status status = replica_find_store(u->s->replica, &store, &err);
    if (status == REPLOG_OK) status = history_find_log(store, slice_of_text(u->log), &log, &err);
    if (l->log_id == 0) *l = (struct listing){log.id, log.timers.bound, l->limit, l->with_content};
    log.id = l->log_id;
    if (status == REPLOG_OK && log.timers.n > 0) status = encode_page(store, l, &out, &err);
    if (status == REPLOG_OK) status = history_refresh(store, &log, &err);
    if (status == REPLOG_OK) {
        list_timers_encode_time(&out, replica_time_us(u->s->replica));
        unary_answer(u, &out);
        return;
    }
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(u->s->replica, &err);
    buffer_free(&out);
    unary_fail(u, &err);
}

static void store_is_current(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (!unary_is_refused(u, reply)) unary_read_store(u, read_timers);
}

static void list_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct listing l = {.with_content =
                            list_timers_wants_content((struct slice){bytes, size_bytes})};
    struct slice page;
    if (!names_log(call, bytes, size_bytes)) return;
    if (!list_timers_decode_request((struct slice){bytes, size_bytes}, &page, &l.limit) ||
        (page.size_bytes != 0 && page.size_bytes != PAGE_BYTES)) {
        server_refuse_request(call, "from_page must be empty, or the next_page of a reply");
        return;
    }
    if (l.limit == 0 || l.limit > LIST_TIMERS_MAX) l.limit = LIST_TIMERS_MAX;
    if (page.size_bytes) {
        l.log_id = get_u64(page.data);
        l.from = (struct timer_place){get_u64(page.data + 8), get_u64(page.data + 16)};
    }
    struct unary *u = unary_new(call, (struct slice){0}, store_is_current);
    if (!u || !unary_requires(u, NEED_STORE)) return;
    buffer_append(&u->items, &l, sizeof l);
    unary_ask(u, &(struct core_event){.type = CORE_EV_READ_INDEX, .read_index.wait_applied = true});
}

const struct rpc_handlers list_timers_handlers = {.message = list_message};

/* ---- CancelTimer */

static void cancelled(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (!unary_is_refused(u, reply)) unary_answer(u, &(struct buffer){0});
}

static void cancel_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    uint64_t seq = cancel_timer_decode_request((struct slice){bytes, size_bytes});
    if (!names_log(call, bytes, size_bytes)) return;
    if (seq == 0) {
        server_refuse_request(call, "give the seq of the timer, which its append has returned");
        return;
    }
    struct unary *u = unary_new(call, (struct slice){0}, cancelled);
    if (u)
        unary_ask(u, &(struct core_event){.type = CORE_EV_CANCEL_TIMER,
                                          .cancel_timer = {u->log, seq, false}});
}

const struct rpc_handlers cancel_timer_handlers = {.message = cancel_message};
