#include "client/cli/data/jobs.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/json.h"

/* Writes an age in the largest unit of which it has at least two. */
static const char *age_text(uint64_t age_ms, char text[QUANTITY_BYTES]) {
    static const uint64_t units_ms[] = {86400000, 3600000, 60000, 1000, 1};
    const uint64_t *unit_ms = units_ms;
    while (*unit_ms > 1 && age_ms < 2 * *unit_ms) unit_ms++;
    return quantity_format(age_ms - age_ms % *unit_ms, UNIT_MS, text);
}

static void add_attempts(struct buffer *line, uint32_t n) {
    buffer_printf(line, "%" PRIu32 " attempt%s", n, n == 1 ? "" : "s");
}

static void describe_as_json(struct buffer *line, const replog_consumer_v3 *c, bool is_listed) {
    buffer_printf(line, ",\"shared\":true,\"ordered\":%s", c->sharing.ordered ? "true" : "false");
    json_number_member(line, "lease_ms", c->sharing.lease_ms);
    json_number_member(line, "attempts", c->sharing.attempts);
    if (!is_listed) return;
    json_number_member(line, "waiting", c->jobs.waiting);
    json_number_member(line, "open", c->jobs.open);
    json_number_member(line, "parked", c->jobs.parked);
    json_number_member(line, "oldest_ms", c->jobs.oldest_ms);
}

void jobs_describe(const struct cli *cli, struct buffer *line, const replog_consumer_v3 *c,
                   bool is_listed) {
    char text[QUANTITY_BYTES];
    if (cli->json) {
        describe_as_json(line, c, is_listed);
        return;
    }
    buffer_printf(line, "\tshared%s, lease %s, ", c->sharing.ordered ? ", ordered" : "",
                  quantity_format(c->sharing.lease_ms, UNIT_MS, text));
    add_attempts(line, c->sharing.attempts);
    if (!is_listed) return;
    buffer_printf(line, "\t%" PRIu64 " waiting, %" PRIu64 " open, %" PRIu64 " parked",
                  c->jobs.waiting, c->jobs.open, c->jobs.parked);
    if (c->jobs.oldest_ms) buffer_printf(line, ", oldest %s", age_text(c->jobs.oldest_ms, text));
}

static void describe_job(const struct cli *cli, struct buffer *line, const replog_job_info *job) {
    char time[CLI_TIME_BYTES];
    if (cli->json) {
        buffer_u8(line, '{');
        json_number_member(line, "seq", job->seq);
        json_text_member(line, "state", cli_job_state(job->state));
        json_number_member(line, "attempts", job->attempts);
        json_number_member(line, "time_us", job->time_us);
        buffer_u8(line, '}');
        return;
    }
    cli_format_time(job->time_us, time);
    buffer_printf(line, "%" PRIu64 "\t%s\t", job->seq, cli_job_state(job->state));
    add_attempts(line, job->attempts);
    buffer_printf(line, "\t%s", time);
}

int jobs_list(struct cli *cli, const char *name) {
    replog_job_info *jobs;
    size_t n;
    replog_error err;
    struct buffer line = {0};
    if (replog_list_jobs(cli->client, name, cli->timeout_ms, &jobs, &n, &err))
        return cli_failed(err.status, err.text);
    for (size_t i = 0; i < n; i++) {
        buffer_clear(&line);
        describe_job(cli, &line, &jobs[i]);
        cli_print(&line);
    }
    buffer_free(&line);
    free(jobs);
    return CLI_DONE;
}

/* A valid name needs no escapes in JSON. */
int jobs_retry(struct cli *cli, const char *name, uint64_t seq) {
    replog_error err;
    uint64_t n;
    if (replog_retry_jobs(cli->client, name, seq, cli->timeout_ms, &n, &err))
        return cli_failed(err.status, err.text);
    if (cli->json)
        printf("{\"name\":\"%s\",\"retried\":%" PRIu64 "}\n", name, n);
    else
        printf("retried %" PRIu64 " job%s\n", n, n == 1 ? "" : "s");
    return CLI_DONE;
}

int jobs_skip(struct cli *cli, const char *name, uint64_t seq) {
    replog_error err;
    if (replog_skip_job(cli->client, name, seq, cli->timeout_ms, &err))
        return cli_failed(err.status, err.text);
    if (cli->json) printf("{\"name\":\"%s\",\"skipped\":%" PRIu64 "}\n", name, seq);
    return CLI_DONE;
}
