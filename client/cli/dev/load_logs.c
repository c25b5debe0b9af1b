#include "client/cli/dev/load_logs.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/cli/common/cli.h"

const char *bench_log_name(const char *prefix, uint64_t i, char name[BENCH_NAME_BYTES]) {
    snprintf(name, BENCH_NAME_BYTES, "%s/%" PRIu64, prefix, i);
    return name;
}

/* An existing log keeps its settings, so that a run can measure a retention. */
static replog_status create_logs(replog_client *client, const char *prefix, uint64_t n_logs,
                                 replog_error *err) {
    struct progress progress;
    replog_status status = REPLOG_OK;
    progress_start(&progress);
    for (uint64_t i = 0; i < n_logs && !status; i++) {
        char name[BENCH_NAME_BYTES];
        status =
            replog_create_log(client, bench_log_name(prefix, i, name), NULL, 0, NULL, NULL, err);
        if (status == REPLOG_ALREADY_EXISTS) status = REPLOG_OK;
        if (cli_interrupted()) status = error_set(err, REPLOG_CANCELLED, "interrupted");
        if (progress_due(&progress)) progress_line("%" PRIu64 " of %" PRIu64 " logs", i, n_logs);
    }
    progress_end(&progress);
    return status;
}

replog_status bench_logs_open(struct bench_load *load, const char *prefix, uint64_t n_logs,
                              replog_error *err) {
    uint64_t each = (n_logs + load->n_clients - 1) / load->n_clients;
    load->logs_per_client = each;
    load->logs = calloc(each * load->n_clients, sizeof(replog_client *));
    load->log_prefix = prefix;
    load->n_logs = n_logs;
    load->log_acknowledged = calloc(n_logs, sizeof *load->log_acknowledged);
    if (!load->logs || !load->log_acknowledged) return error_no_memory(err, "the logs");
    /* The handles come first, because they check all names. */
    for (uint64_t i = 0; i < each * load->n_clients; i++) {
        char name[BENCH_NAME_BYTES];
        if (replog_client_log(load->clients[i / each], bench_log_name(prefix, i % n_logs, name),
                              &load->logs[i], err))
            return error_set(err, err->status, "%s: %s", name, err->text);
    }
    return create_logs(load->clients[0], prefix, n_logs, err);
}

void bench_logs_close(struct bench_load *load) {
    for (uint64_t i = 0; load->logs && i < load->logs_per_client * load->n_clients; i++)
        replog_client_close(load->logs[i]);
    free(load->logs);
    free(load->log_acknowledged);
    load->logs = NULL;
    load->log_acknowledged = NULL;
}
