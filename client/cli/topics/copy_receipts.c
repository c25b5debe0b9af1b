#include "client/cli/topics/copy_receipts.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/topics/lookup.h"
#include "client/lib/calls/probe.h"

struct receipt {
    char key[48];
};

static struct receipt receipt_of(uint64_t log_id, uint64_t end_offset) {
    struct receipt r;
    (void)snprintf(r.key, sizeof r.key, "%" PRIu64 " %" PRIu64, log_id, end_offset);
    return r;
}

replog_status receipt_add(replog_batch *batch, uint64_t log_id, uint64_t end_offset,
                          replog_error *err) {
    const struct receipt end = receipt_of(log_id, end_offset), any = receipt_of(log_id, 0);
    replog_status status = replog_batch_put(batch, end.key, strlen(end.key), "", 0, err);
    return status ? status : replog_batch_put(batch, any.key, strlen(any.key), "", 0, err);
}

replog_status receipts_append(const struct copy *all, replog_batch *batch, replog_error *err) {
    client_use_log(all->target, lookup_log(all->name, TOPICS_COPY_MARK).text);
    replog_status status = replog_append(all->target, batch, NULL, &(replog_append_result){0}, err);
    client_use_log(all->target, "");
    replog_batch_clear(batch);
    return status;
}

replog_status receipt_find(const struct copy *all, uint64_t log_id, uint64_t end_offset) {
    const struct receipt r = receipt_of(log_id, end_offset);
    void *value = NULL;
    client_use_log(all->target, lookup_log(all->name, TOPICS_COPY_MARK).text);
    replog_status status =
        replog_get(all->target, r.key, strlen(r.key), false, 0, &value, &(size_t){0}, NULL, NULL);
    client_use_log(all->target, "");
    free(value);
    return status;
}
