#include "client/cli/dev/load_extras.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/cli/dev/load_logs.h"

static replog_status fill(const struct bench_load *load, uint64_t index, replog_error *err) {
    static const char value[] = "0123456789abcdef";
    char name[BENCH_NAME_BYTES];
    replog_extras *extras = load->extras[index];
    for (uint64_t i = 0; i < load->n_headers; i++) {
        size_t name_bytes = (size_t)snprintf(name, sizeof name, "header-%" PRIu64, i);
        if (replog_extras_add_header(extras, name, name_bytes, value, sizeof value - 1, err))
            return err->status;
    }
    if (load->n_parts > 1)
        return replog_extras_set_log(extras, bench_log_name(load->log_prefix, index, name), err);
    return load->at_ms ? replog_extras_set_due(extras, (int64_t)(load->at_ms + index), err)
                       : REPLOG_OK;
}

replog_status bench_extras_create(struct bench_load *load, replog_error *err) {
    uint64_t n = load->n_parts > 1 ? load->n_logs : load->at_ms ? load->batch : load->n_headers > 0;
    if (!n) return REPLOG_OK;
    load->extras = calloc(n, sizeof(replog_extras *));
    if (!load->extras) return error_no_memory(err, "the load");
    load->n_extras = n;
    replog_status status = REPLOG_OK;
    for (uint64_t i = 0; i < n && !status; i++) {
        load->extras[i] = replog_extras_new();
        status = load->extras[i] ? fill(load, i, err) : error_no_memory(err, "the load");
    }
    return status;
}

void bench_extras_free(struct bench_load *load) {
    for (uint64_t i = 0; i < load->n_extras; i++) replog_extras_free(load->extras[i]);
    free(load->extras);
    load->extras = NULL;
    load->n_extras = 0;
}
