/* The methods ExportKept and ImportKept, with which `replog log copy` moves the kept records of a
 * compacted log (state/compaction/compaction.h). */
#include "base/error.h"
#include "replog/logs.h"
#include "server/call/unary.h"
#include "server/methods/services.h"
#include "state/compaction/compaction.h"
#include "wire/logs.h"

/* Copies the request into u->items, and decodes it into u->change. Returns false if it has refused
 * the call. */
static bool take_request(struct unary *u, const uint8_t *bytes, size_t size_bytes) {
    if (!u) return false;
    if (u->log[0]) buffer_append(&u->items, bytes, size_bytes);
    if (!unary_count_items(u)) return false;
    if (u->log[0] && kept_decode_message((struct slice){u->items.data, size_bytes}, &u->change))
        return true;
    unary_refuse(u, REPLOG_INVALID_ARGUMENT,
                 u->log[0] ? "malformed request" : "only a named log has kept records");
    return false;
}

/* ---- ExportKept */

static replog_status export_page(const struct unary *u, uint64_t *offset, struct buffer *kept,
                                 replog_error *err) {
    struct log_state log = {.id = u->change.id};
    struct store *store;
    size_t max_bytes = min_u64(u->change.mark.bytes, KEPT_PAGE_BYTES);
    memcpy(log.name, u->log, sizeof log.name);
    replog_status status = replica_find_store(u->s->replica, &store, err);
    if (!status) status = history_refresh(store, &log, err);
    if (!status && !topic_has_kept(log.topic))
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "log %s is not compacted: read its records instead", u->log);
    if (!status)
        status = compaction_export(store, &log, offset, max_bytes ? max_bytes : KEPT_PAGE_BYTES,
                                   u->change.marks_replaced, kept, err);
    if (!status &&
        kept_largest_value((struct slice){kept->data, kept->size_bytes}) > REPLOG_MAX_VALUE_BYTES &&
        !server_takes_large(u->call))
        return server_lacks_large("or after offset", u->change.from_offset, err);
    /* A log that was deleted meanwhile would seem to have no further records. */
    return status ? status : history_refresh(store, &log, err);
}

static void read_kept(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct buffer kept = {0}, out = {0};
    uint64_t offset = u->change.from_offset;
    replog_error err;
    replog_status status = export_page(u, &offset, &kept, &err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(u->s->replica, &err);
    if (status == REPLOG_OK) {
        kept_encode_message(&out, &(struct log_record){.mark.records = offset,
                                                       .kept = {kept.data, kept.size_bytes}});
        unary_answer(u, &out);
    } else {
        unary_fail(u, &err);
    }
    buffer_free(&kept);
}

static void store_is_current(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (!unary_is_refused(u, reply)) unary_read_store(u, read_kept);
}

static void export_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct unary *u = unary_new(call, (struct slice){0}, store_is_current);
    if (take_request(u, bytes, size_bytes) && unary_requires(u, NEED_STORE))
        unary_ask(
            u, &(struct core_event){.type = CORE_EV_READ_INDEX, .read_index.wait_applied = true});
}

const struct rpc_handlers export_kept_handlers = {.message = export_message};

/* ---- ImportKept */

static void imported(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (!unary_is_refused(u, reply)) unary_answer(u, &(struct buffer){0});
}

static void import_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct unary *u = unary_new(call, (struct slice){0}, imported);
    if (!take_request(u, bytes, size_bytes)) return;
    bool is_large = kept_largest_value(u->change.kept) > REPLOG_MAX_VALUE_BYTES;
    if (size_bytes > (is_large ? REPLOG_MAX_LARGE_BATCH_BYTES : REPLOG_MAX_BATCH_BYTES) ||
        u->change.mark.records > REPLOG_MAX_FIRST_OFFSET || !log_record_is_import(&u->change))
        unary_refuse(
            u, REPLOG_INVALID_ARGUMENT,
            "the records are malformed, above 3 MiB, or outside of the offsets: pass on one reply of ExportKept");
    else
        unary_ask(u, &(struct core_event){.type = CORE_EV_LOG,
                                          .log = {.name = u->log, .record = &u->change}});
}

const struct rpc_handlers import_kept_handlers = {.message = import_message};
