#include "client/cli/jobs/jobs.h"

#include <inttypes.h>

#include "base/json.h"
#include "base/visible.h"
#include "client/cli/common/table.h"
#include "client/cli/common/terminal.h"
#include "client/lib/jobs/jobs.h"
#include "replog/jobs.h"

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

static void describe_as_json(struct buffer *line, const replog_consumer *c, bool is_listed) {
    json_members(line, JSON_BOOL("shared", true), JSON_BOOL("ordered", c->sharing.ordered),
                 JSON_NUMBER("lease_ms", c->sharing.lease_ms),
                 JSON_NUMBER("attempts", c->sharing.attempts));
    if (!is_listed) return;
    json_members(line, JSON_NUMBER("waiting", c->jobs.waiting), JSON_NUMBER("open", c->jobs.open),
                 JSON_NUMBER("parked", c->jobs.parked),
                 JSON_NUMBER("oldest_ms", c->jobs.oldest_ms));
}

static void describe_as_text(struct buffer *line, const replog_consumer *c, bool is_listed) {
    char text[QUANTITY_BYTES];
    buffer_printf(line, "\tshared%s, lease %s, ", c->sharing.ordered ? ", ordered" : "",
                  quantity_format(c->sharing.lease_ms, UNIT_MS, text));
    add_attempts(line, c->sharing.attempts);
    if (!is_listed) return;
    buffer_printf(line, "\t%" PRIu64 " waiting, %" PRIu64 " open, %" PRIu64 " parked",
                  c->jobs.waiting, c->jobs.open, c->jobs.parked);
    if (c->jobs.oldest_ms) buffer_printf(line, ", oldest %s", age_text(c->jobs.oldest_ms, text));
}

static void policy_as_json(struct buffer *line, const struct job_policy *p) {
    if (p->time_limit_ms) json_number_member(line, "time_limit_ms", p->time_limit_ms);
    if (p->n_backoff) json_open_array(line, "backoff_ms");
    for (unsigned i = 0; i < p->n_backoff; i++) json_number_member(line, NULL, p->backoff_ms[i]);
    if (p->n_backoff) json_close_array(line);
    if (p->dead_letter[0]) json_text_member(line, "dead_letter", p->dead_letter);
    if (p->is_paused) json_bool_member(line, "paused", true);
}

static void policy_as_text(struct buffer *line, const struct job_policy *p) {
    char text[QUANTITY_BYTES];
    if (p->time_limit_ms)
        buffer_printf(line, "\ttime limit %s", quantity_format(p->time_limit_ms, UNIT_MS, text));
    for (unsigned i = 0; i < p->n_backoff; i++)
        buffer_printf(line, "%s%s", i ? "," : "\tbackoff ",
                      quantity_format(p->backoff_ms[i], UNIT_MS, text));
    if (p->dead_letter[0]) buffer_printf(line, "\tdead letters to %s", p->dead_letter);
    if (p->is_paused) buffer_printf(line, "\tpaused");
}

void jobs_describe(const struct cli *cli, struct buffer *line, const struct whole_consumer *c,
                   bool is_listed) {
    if (cli->json) {
        describe_as_json(line, &c->info, is_listed);
        policy_as_json(line, &c->policy);
        if (c->listed.id) json_number_member(line, "id", c->listed.id);
        if (c->listed.n_dead_letters)
            json_number_member(line, "dead_letters", c->listed.n_dead_letters);
    } else {
        describe_as_text(line, &c->info, is_listed);
        policy_as_text(line, &c->policy);
        if (c->listed.n_dead_letters)
            buffer_printf(line, "\t%" PRIu64 " dead letter%s so far", c->listed.n_dead_letters,
                          c->listed.n_dead_letters == 1 ? "" : "s");
    }
}

void jobs_add_cells(struct buffer *row, const struct whole_consumer *c) {
    char age[QUANTITY_BYTES];
    buffer_printf(row, "\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%s",
                  c->info.jobs.waiting, c->info.jobs.open, c->info.jobs.parked,
                  c->listed.n_dead_letters,
                  c->info.jobs.oldest_ms ? age_text(c->info.jobs.oldest_ms, age) : "-");
    describe_as_text(row, &c->info, false);
    policy_as_text(row, &c->policy);
}

static void job_as_json(struct buffer *line, const replog_job_info *job, const replog_jobs *list) {
    json_open_object(line, NULL);
    json_members(line, JSON_NUMBER("seq", job->seq), JSON_TEXT("state", cli_job_state(job->state)),
                 JSON_NUMBER("attempts", job->attempts), JSON_NUMBER("time_us", job->time_us));
    if (*replog_jobs_worker(list)) json_text_member(line, "worker", replog_jobs_worker(list));
    if (replog_jobs_leased(list)) json_number_member(line, "leased_us", replog_jobs_leased(list));
    if (replog_jobs_due(list)) json_number_member(line, "due_us", replog_jobs_due(list));
    if (*replog_jobs_reason(list)) json_text_member(line, "reason", replog_jobs_reason(list));
    json_close_object(line);
}

/* Escapes the reason also for a pipe, because scripts expect one line for each job. */
static void job_as_text(struct buffer *line, const replog_job_info *job, const replog_jobs *list) {
    char time[CLI_TIME_BYTES], reason[REPLOG_MAX_REASON_BYTES * VISIBLE_CHAR_BYTES];
    const char *worker = replog_jobs_worker(list);
    uint64_t due_us = replog_jobs_due(list), at_us = due_us ? due_us : replog_jobs_leased(list);
    cli_format_time(job->time_us, time);
    buffer_printf(line, "%" PRIu64 "\t%s\t", job->seq, cli_job_state(job->state));
    if (table_is_open())
        json_number(line, job->attempts);
    else
        add_attempts(line, job->attempts);
    buffer_printf(line, "\t%s", time);
    visible_copy(reason, sizeof reason, replog_jobs_reason(list));
    if (!worker[0] && !at_us && !reason[0]) return;
    buffer_u8(line, '\t');
    terminal_field(line, worker, strlen(worker));
    buffer_printf(line, "%s\t", worker[0] ? "" : "-");
    cli_format_time(at_us, time);
    if (at_us) buffer_printf(line, "%s ", due_us ? "due" : "since");
    buffer_printf(line, "%s\t%s", at_us ? time : "-", reason[0] ? "" : "-");
    terminal_field(line, reason, strlen(reason));
}

int jobs_list(struct cli *cli, const char *name) {
    replog_jobs *list;
    replog_job_info job;
    replog_error err;
    struct buffer line = {0};
    replog_status status = replog_jobs_open(cli->client, name, cli->timeout_ms, &list, &err);
    if (status) return cli_failed(status, err.text);
    table_begin(cli->json, ">SEQ\tSTATE\t>ATTEMPTS\tAPPENDED\tWORKER\tLEASE OR DELAY\tREASON");
    while (!(status = replog_jobs_next(list, cli->timeout_ms, &job, &err))) {
        buffer_clear(&line);
        (cli->json ? job_as_json : job_as_text)(&line, &job, list);
        if (!cli_print(&line)) break; /* main reports that */
    }
    buffer_free(&line);
    replog_jobs_close(list);
    return status && status != REPLOG_NOT_FOUND ? cli_failed(status, err.text) : CLI_DONE;
}

/* A valid name needs no escapes in JSON. */
int jobs_retry(struct cli *cli, const char *name, uint64_t seq, struct retry_options o) {
    replog_error err;
    uint64_t n = 0;
    char earlier[REPLOG_MAX_NAME_BYTES + 1] = "";
    replog_status status = o.is_dead
                               ? client_retry_dead_letters(cli->client, name, seq, o.to_seq,
                                                           cli->timeout_ms, &n, earlier, &err)
                               : (o.is_delayed ? replog_retry_delayed_jobs : replog_retry_jobs)(
                                     cli->client, name, seq, cli->timeout_ms, &n, &err);
    if (status && n) return cli_failedf(status, "after %" PRIu64 " jobs: %s", n, err.text);
    if (status) return cli_failed(status, err.text);
    if (earlier[0])
        fprintf(
            stderr,
            "replog: warning: the earlier dead-letter log %s may have further letters: make it the dead-letter log again with 'replog consumer set', and retry them\n",
            earlier);
    if (n == 0 && cli->log && !o.is_dead && !o.is_delayed && !cli->json)
        fprintf(stderr, "replog: no job is parked; see also --dead-letters and --delayed\n");
    if (cli->json)
        cli_print_object(JSON_TEXT("name", name), JSON_NUMBER("retried", n));
    else
        printf("retried %" PRIu64 " job%s\n", n, n == 1 ? "" : "s");
    return CLI_DONE;
}

static int skip_parked(struct cli *cli, const char *name) {
    replog_error err;
    uint64_t n;
    if (replog_skip_parked_jobs(cli->client, name, cli->timeout_ms, &n, &err))
        return cli_failed(err.status, err.text);
    if (cli->json)
        cli_print_object(JSON_TEXT("name", name), JSON_NUMBER("skipped_jobs", n));
    else
        printf("skipped %" PRIu64 " job%s\n", n, n == 1 ? "" : "s");
    return CLI_DONE;
}

int jobs_skip(struct cli *cli, const char *name, uint64_t seq) {
    replog_error err;
    if (!seq) return skip_parked(cli, name);
    if (replog_skip_job(cli->client, name, seq, cli->timeout_ms, &err))
        return cli_failed(err.status, err.text);
    if (cli->json) cli_print_object(JSON_TEXT("name", name), JSON_NUMBER("skipped", seq));
    return CLI_DONE;
}
