/* replog consumer and replog session: named positions, and named sessions. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/json.h"
#include "base/parsers/number.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/table.h"
#include "client/cli/common/terminal.h"
#include "client/cli/common/verbs.h"
#include "client/cli/jobs/jobs.h"
#include "wire/consumer.h"

#pragma GCC diagnostic ignored "-Woverlength-strings" /* gcc and clang have no such limit */
const char help_consumer[] =
    "usage: replog consumer create NAME [--hold] [--hold-limit SIZE] [--from SEQ]\n"
    "       replog consumer create NAME --shared [--ordered] [--lease-ms MS] [--attempts N]\n"
    "                              [--time-limit TIME] [--backoff TIMES] [--dead-letter LOG]\n"
    "       replog consumer set NAME [--lease-ms MS] [--attempts N] [--time-limit TIME]\n"
    "                           [--backoff TIMES] [--dead-letter LOG | --no-dead-letter]\n"
    "       replog consumer pause NAME\n"
    "       replog consumer resume NAME\n"
    "       replog consumer list\n"
    "       replog consumer seek NAME SEQ\n"
    "       replog consumer delete NAME\n"
    "       replog consumer jobs NAME\n"
    "       replog consumer retry NAME [SEQ] [--delayed]\n"
    "       replog consumer retry NAME --dead-letters [--from SEQ] [--to SEQ]\n"
    "       replog consumer skip NAME SEQ\n"
    "       replog consumer skip NAME --parked\n"
    "\n"
    "A consumer is a named position in the log. 'replog read --consumer NAME' continues there.\n"
    "The records of a shared consumer are jobs instead, which 'replog work NAME' runs.\n"
    "set, pause and resume need a named log. So do --time-limit, --backoff and --dead-letter.\n"
    "These three, --attempts and --lease-ms imply --shared.\n"
    "\n"
    "  create  begins at the first record of the log. An existing consumer is left as it is.\n"
    "          Fails if that one lacks a requested setting or position\n"
    "  set     changes the given settings of a shared consumer. All jobs keep their state\n"
    "  pause   leases no further jobs. Running ones can finish\n"
    "  resume  ends the pause\n"
    "  list    shows where each consumer is, how far it is behind, and whether it is lost:\n"
    "          records that it has not read were dropped. For a shared one, it also shows\n"
    "          the numbers of jobs, and the age of the oldest one that is waiting or open\n"
    "  seek    moves a consumer to SEQ, also backwards. A running reader continues there with\n"
    "          its next commit\n"
    "  delete  deletes a consumer, so that it no longer holds back truncation\n"
    "  jobs    shows the seq, state, attempts and time of each open or parked job. In a named\n"
    "          log, also its worker, its due time or the start of its lease, and the last reason\n"
    "  retry   lets the parked job SEQ begin again, or all parked jobs\n"
    "  skip    ends an open or parked job without a worker; in a named log, also a waiting one\n"
    "\n"
    "      --hold             truncation waits for the consumer\n"
    "      --hold-limit SIZE  the same, but gives it up when it holds back more than SIZE of\n"
    "                         the log, as in 500M or 1.5GiB\n"
    "      --from SEQ         begins at SEQ, also with --shared\n"
    "      --shared           leases each record to one worker at a time, and holds the log\n"
    "      --ordered          a job waits until all earlier ones with its key have ended\n"
    "      --lease-ms MS      a job returns if its worker is silent for this time, as in 500ms\n"
    "                         or 5m (default 30s)\n"
    "      --attempts N       parks a job after N failures (default 5)\n"
    "      --time-limit TIME  an attempt fails after this time. 0 or none removes the limit\n"
    "      --backoff TIMES    up to 16 delays between attempts, as in 1s,1m,1h. The last one\n"
    "                         repeats. 'default' is 1s, doubling up to 5m. Jitter adds up to 25 %\n"
    "      --dead-letter LOG  moves parked jobs to this existing log, also those parked already\n"
    "      --no-dead-letter   jobs stay parked again\n"
    "      --parked           skips all parked jobs\n"
    "      --delayed          retry ends the delay of the pending job SEQ instead, or all delays.\n"
    "                         The jobs keep their attempts. Needs a named log. SEQ may also be\n"
    "                         that of records for later, which then enter the log at once\n"
    "      --dead-letters     retry lets the consumer's dead letters begin again, with their old\n"
    "                         ids. It changes no log and no key, and takes each letter once.\n"
    "                         --from takes the letters from that seq of the dead-letter log on,\n"
    "                         retried or not. A job can then run once for each of its letters\n"
    "      --to SEQ           the last letter, by its seq in the dead-letter log\n"
    "\n"
    "JSON:\n"
    "create, set, pause, resume, list and seek print one object for each consumer.\n"
    "  name              the name of the consumer\n"
    "  next_seq          the first record that it has not processed\n"
    "  hold              true if truncation waits for it\n"
    "  hold_limit_bytes  the limit of that hold; 0: none\n"
    "  lost              true if records were dropped before it read them\n"
    "  lag               only list: the seqs up to the last PUT or DELETE that it has to pass.\n"
    "                    In a named log, the records\n"
    "  shared            true. This field and the next ones are only those of a shared\n"
    "                    consumer, and seek omits them\n"
    "  ordered           true if its jobs keep the order of each key\n"
    "  lease_ms          the duration of a lease\n"
    "  attempts          the number of failures after which a job is parked\n"
    "  time_limit_ms     the limit of an attempt. Only if it is set, like the next three\n"
    "  backoff_ms        an array of delays\n"
    "  dead_letter       the name of the dead-letter log\n"
    "  paused            true\n"
    "  waiting           only list, like the next ones: records that are no open jobs yet\n"
    "  open              jobs that are leased or pending\n"
    "  parked            jobs that have had their last attempt\n"
    "  oldest_ms         the age of the oldest job that is waiting or open; 0: none\n"
    "  id                as the page and the metrics show it; a seek changes it\n"
    "  dead_letters      jobs that have become dead letters so far. Only if there are any\n"
    "\n"
    "jobs prints one object for each job.\n"
    "  seq        the seq of its record\n"
    "  state      pending, leased or parked\n"
    "  attempts   its failures, and a running lease\n"
    "  time_us    the time of its append, in microseconds since 1970\n"
    "  worker     the process of its present or last lease. Only if known, like the next ones\n"
    "  leased_us  the start of its lease\n"
    "  due_us     the end of its delay\n"
    "  reason     that of its last failure\n"
    "\n"
    "retry prints one object.\n"
    "  name     the name of the consumer\n"
    "  retried  the number of jobs that begin again\n"
    "\n"
    "skip prints one object.\n"
    "  name          the name of the consumer\n"
    "  skipped       the seq of the job\n"
    "  skipped_jobs  instead, with --parked: their number\n"
    "\n"
    "delete prints one object.\n"
    "  name     the deleted name\n"
    "  deleted  true\n";

const char help_session[] =
    "usage: replog session list\n"
    "       replog session delete NAME\n"
    "\n"
    "A client can give its session a name. The next client with that name continues it, and ends\n"
    "the appends of the previous one.\n"
    "\n"
    "  list    shows each name, the number of its appends, and the seq of the last one\n"
    "  delete  frees a name. Appends of the client that uses it fail from then on\n"
    "\n"
    "JSON:\n"
    "list prints one object for each session.\n"
    "  name, session  its name and its id\n"
    "  last_sequence  the number of its last append\n"
    "  last_seq       the last record of that append\n"
    "\n"
    "delete prints one object.\n"
    "  name     the deleted name\n"
    "  deleted  true\n";

/* ---- Consumers */

enum { PLAUSIBLE_HOLD_BYTES = 64 << 10, PLAUSIBLE_MS = 1000 };

/* Only a consumer from a list has its lag and the numbers of its jobs. */
static void print_consumer(const struct cli *cli, const struct whole_consumer *whole,
                           bool is_listed) {
    const replog_consumer *c = &whole->info;
    struct buffer line = {0};
    if (cli->json) {
        json_open_object(&line, NULL);
        cli_json_consumer(&line, c);
        if (is_listed) json_number_member(&line, "lag", whole->info.lag);
    } else {
        buffer_printf(&line, "%s\tat seq %" PRIu64, c->name, c->next_seq);
        if (c->hold && !c->lost) buffer_printf(&line, "\tholds the log");
        if (c->hold_limit_bytes && !c->lost)
            buffer_printf(&line, ", up to %" PRIu64 " bytes", c->hold_limit_bytes);
        if (c->lost) buffer_printf(&line, "\tlost");
        if (is_listed && whole->info.lag && !c->lost)
            buffer_printf(&line, "\t%" PRIu64 " %s behind", whole->info.lag,
                          cli->log ? "records" : "seqs");
    }
    if (whole->info.sharing.shared) jobs_describe(cli, &line, whole, is_listed);
    if (cli->json) json_close_object(&line);
    cli_print(&line);
    buffer_free(&line);
}

static void print_row(const struct whole_consumer *whole) {
    const replog_consumer *c = &whole->info;
    char limit[QUANTITY_BYTES];
    struct buffer row = {0};
    terminal_field(&row, c->name, strlen(c->name));
    buffer_printf(&row, "\t%" PRIu64 "\t", c->next_seq);
    if (c->lost)
        buffer_printf(&row, "lost\tno");
    else if (c->hold_limit_bytes)
        buffer_printf(&row, "%" PRIu64 "\tup to %s", whole->info.lag,
                      quantity_format(c->hold_limit_bytes, UNIT_BYTES, limit));
    else
        buffer_printf(&row, "%" PRIu64 "\t%s", whole->info.lag, c->hold ? "yes" : "no");
    if (whole->info.sharing.shared) jobs_add_cells(&row, whole);
    cli_print(&row);
    buffer_free(&row);
}

static int list_consumers(struct cli *cli) {
    struct whole_consumer *consumers;
    size_t n;
    replog_error err;
    replog_status status =
        client_list_consumers(cli->client, cli->timeout_ms, &consumers, &n, &err);
    if (status) return cli_failed(status, err.text);
    char titles[128];
    bool has_jobs = false;
    for (size_t i = 0; i < n; i++) has_jobs |= consumers[i].info.sharing.shared;
    snprintf(titles, sizeof titles, "NAME\t>NEXT SEQ\t>LAG%s\tHOLD%s", cli->log ? "" : " IN SEQS",
             has_jobs ? JOBS_TITLES : "");
    table_begin(cli->json, titles);
    for (size_t i = 0; i < n; i++) {
        if (table_is_open())
            print_row(&consumers[i]);
        else
            print_consumer(cli, &consumers[i], true);
    }
    free(consumers);
    return CLI_DONE;
}

/* Fails if the consumer exists at another position than that of --from. */
static replog_status check_position(struct cli *cli, const replog_consumer *wanted,
                                    replog_error *err) {
    replog_consumer *all = NULL;
    size_t n = 0;
    replog_status status = replog_list_consumers(cli->client, cli->timeout_ms, &all, &n, err);
    for (size_t i = 0; i < n; i++)
        if (strcmp(all[i].name, wanted->name) == 0 && all[i].next_seq != wanted->next_seq)
            status = error_set(err, REPLOG_ALREADY_EXISTS,
                               "consumer %s exists at seq %" PRIu64 ": omit --from to keep that "
                               "position, or move it with 'replog consumer seek'",
                               wanted->name, all[i].next_seq);
    free(all);
    return status;
}

static int create_consumer(struct cli *cli, const struct whole_consumer *wanted) {
    struct whole_consumer result = *wanted;
    replog_error err;
    replog_status status =
        wanted->info.next_seq ? check_position(cli, &wanted->info, &err) : REPLOG_OK;
    if (!status) status = client_create_consumer(cli->client, &result, cli->timeout_ms, &err);
    if (status) return cli_failed(status, err.text);
    print_consumer(cli, &result, false);
    return CLI_DONE;
}

enum verb { CREATE, SET, PAUSE, RESUME, LIST, SEEK, DELETE, JOBS, RETRY, SKIP, N_VERBS };
static const char verb_names[] = "create set pause resume list seek delete jobs retry skip";
static const struct {
    int least, most; /* arguments */
} verbs[N_VERBS] = {
    [CREATE] = {1, 1}, [SET] = {1, 1},    [PAUSE] = {1, 1}, [RESUME] = {1, 1}, [LIST] = {0, 0},
    [SEEK] = {2, 2},   [DELETE] = {1, 1}, [JOBS] = {1, 1},  [RETRY] = {1, 2},  [SKIP] = {1, 2}};

/* Runs the command after its arguments were checked. `wanted` has SEQ in its next_seq. */
static int run_consumer(struct cli *cli, enum verb verb, const struct whole_consumer *wanted,
                        struct retry_options retry) {
    const replog_consumer *c = &wanted->info;
    struct whole_consumer result = *wanted;
    replog_error err;
    replog_status status;
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    if (verb == CREATE) return create_consumer(cli, wanted);
    if (verb == LIST) return list_consumers(cli);
    if (verb == JOBS) return jobs_list(cli, c->name);
    if (verb == RETRY) return jobs_retry(cli, c->name, c->next_seq, retry);
    if (verb == SKIP) return jobs_skip(cli, c->name, c->next_seq);
    if (verb == DELETE) {
        status = replog_delete_consumer(cli->client, c->name, cli->timeout_ms, &err);
        return status ? cli_failed(status, err.text) : cli_print_deleted(cli, c->name);
    }
    if (verb == SEEK)
        status = replog_commit_position(cli->client, c->name, c->next_seq, true, cli->timeout_ms,
                                        &result.info, &err);
    else
        status = client_set_consumer(cli->client, &result, cli->timeout_ms, &err);
    if (status) return cli_failed(status, err.text);
    print_consumer(cli, &result, false);
    return CLI_DONE;
}

static int check_name(const char *command, const char *name, char copy[REPLOG_MAX_NAME_BYTES + 1]) {
    if (strlen(name) > REPLOG_MAX_NAME_BYTES)
        return cli_usage(command, "a name has at most %u bytes", REPLOG_MAX_NAME_BYTES);
    memcpy(copy, name, strlen(name) + 1);
    return CLI_DONE;
}

enum {
    HOLD = 256,
    HOLD_LIMIT,
    FROM,
    SHARED,
    ORDERED,
    PARKED,
    DELAYED,
    DEAD_LETTERS,
    TO,
    LEASE_MS,
    ATTEMPTS,
    TIME_LIMIT,
    BACKOFF,
    DEAD_LETTER,
    NO_DEAD_LETTER
};

/* Parses a duration, which needs a unit unless the option's name has one. Returns false after an
 * error message, like the next functions. */
static bool take_ms(const char *name, const char *text, uint32_t low, uint32_t high, uint32_t *ms) {
    uint64_t n;
    if (!cli_quantity(name, text, UNIT_MS, low, high, &n)) return false;
    cli_doubt(name, text, UNIT_MS, strstr(name, "-ms") ? PLAUSIBLE_MS : UINT64_MAX);
    *ms = (uint32_t)n;
    return true;
}

static bool take_time_limit(const char *text, struct job_policy *p) {
    p->changed |= SETTING_TIME_LIMIT;
    p->time_limit_ms = 0;
    return strcmp(text, "none") == 0 ||
           quantity_parse(text, UNIT_MS, 0, 0, &(uint64_t){0}, NULL) == REPLOG_OK ||
           take_ms("--time-limit", text, REPLOG_MIN_LEASE_MS, REPLOG_MAX_TIME_LIMIT_MS,
                   &p->time_limit_ms);
}

/* Overwrites the commas of `text`. */
static bool take_backoff(char *text, struct job_policy *p) {
    size_t n = 0;
    uint32_t ms;
    if (strcmp(text, "default") == 0) text = NULL;
    for (const char *delay; (delay = strsep(&text, ",")); n++) {
        if (!take_ms("--backoff", delay + strspn(delay, " "), 0, REPLOG_MAX_BACKOFF_MS, &ms))
            return false;
        if (n < REPLOG_MAX_BACKOFF_STEPS) p->backoff_ms[n] = ms;
    }
    if (n > REPLOG_MAX_BACKOFF_STEPS) {
        cli_usage(NULL, BACKOFF_TOO_LONG, n, REPLOG_MAX_BACKOFF_STEPS);
        return false;
    }
    p->changed |= SETTING_BACKOFF;
    p->n_backoff = (uint8_t)n;
    return true;
}

/* Takes an option that both `create` and `set` have. */
static bool take_setting(int option, replog_sharing *sharing, struct job_policy *p) {
    uint64_t n;
    if (option == TIME_LIMIT) return take_time_limit(optarg, p);
    if (option == BACKOFF) return take_backoff(optarg, p);
    if (option == LEASE_MS) {
        p->changed |= SETTING_LEASE;
        return take_ms("--lease-ms", optarg, REPLOG_MIN_LEASE_MS, REPLOG_MAX_LEASE_MS,
                       &sharing->lease_ms);
    }
    if (option == ATTEMPTS) {
        if (!cli_number("--attempts", optarg, 1, REPLOG_MAX_ATTEMPTS, &n)) return false;
        p->changed |= SETTING_ATTEMPTS;
        sharing->attempts = (uint32_t)n;
        return true;
    }
    p->changed |= SETTING_DEAD_LETTER;
    snprintf(p->dead_letter, sizeof p->dead_letter, "%s", option == DEAD_LETTER ? optarg : "");
    return option == NO_DEAD_LETTER || cli_log_name("--dead-letter", optarg);
}

static bool take_option(int option, struct whole_consumer *whole) {
    replog_consumer *c = &whole->info;
    if (option >= LEASE_MS) return take_setting(option, &c->sharing, &whole->policy);
    c->hold |= option == HOLD || option == HOLD_LIMIT || option == SHARED;
    c->sharing.shared |= option == SHARED;
    c->sharing.ordered |= option == ORDERED;
    if (option == FROM) return cli_number("--from", optarg, 1, UINT64_MAX, &c->next_seq);
    if (option == HOLD_LIMIT) {
        if (!cli_quantity("--hold-limit", optarg, UNIT_BYTES, 0, UINT64_MAX, &c->hold_limit_bytes))
            return false;
        cli_doubt("--hold-limit", optarg, UNIT_BYTES, PLAUSIBLE_HOLD_BYTES);
    }
    return option != '?';
}

/* Checks that the options suit the verb, and adds the settings that both imply. */
static int complete_options(enum verb verb, const char *word, bool is_parked,
                            struct whole_consumer *whole) {
    replog_consumer *c = &whole->info;
    unsigned given = whole->policy.changed;
    if (((c->hold || (c->next_seq && verb != RETRY) || c->sharing.ordered) && verb != CREATE) ||
        (given && verb != CREATE && verb != SET) || (is_parked && verb != SKIP))
        return cli_usage("consumer", "%s has no such option", word);
    if (verb == SET && !given)
        return cli_usage("consumer", "set needs a setting, such as --attempts");
    if (verb == PAUSE || verb == RESUME)
        whole->policy = (struct job_policy){.changed = SETTING_PAUSED, .is_paused = verb == PAUSE};
    if (verb != CREATE) return CLI_DONE;
    if (given) c->hold = c->sharing.shared = true;
    if (c->sharing.ordered && !c->sharing.shared)
        return cli_usage("consumer", "--ordered is for jobs, which need --shared");
    if (c->sharing.shared && c->hold_limit_bytes)
        return cli_usage("consumer", "a shared consumer keeps all its jobs: omit --hold-limit");
    return CLI_DONE;
}

static int check_retry(enum verb verb, int n_arguments, uint64_t from_seq, struct retry_options o) {
    if (verb != RETRY)
        return o.is_dead || o.is_delayed || o.to_seq
                   ? cli_usage("consumer", "only retry has --dead-letters, --delayed and --to")
                   : CLI_DONE;
    if (o.is_dead && (o.is_delayed || n_arguments > 1))
        return cli_usage(
            "consumer",
            "--dead-letters excludes --delayed and SEQ: choose letters with --from and --to");
    if (!o.is_dead && (from_seq || o.to_seq))
        return cli_usage("consumer", "retry has --from and --to only with --dead-letters");
    if (o.to_seq && from_seq > o.to_seq) return cli_usage("consumer", "--from lies after --to");
    return CLI_DONE;
}

int cmd_consumer(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"hold", no_argument, NULL, HOLD},
                                        {"hold-limit", required_argument, NULL, HOLD_LIMIT},
                                        {"from", required_argument, NULL, FROM},
                                        {"shared", no_argument, NULL, SHARED},
                                        {"ordered", no_argument, NULL, ORDERED},
                                        {"lease-ms", required_argument, NULL, LEASE_MS},
                                        {"attempts", required_argument, NULL, ATTEMPTS},
                                        {"time-limit", required_argument, NULL, TIME_LIMIT},
                                        {"backoff", required_argument, NULL, BACKOFF},
                                        {"dead-letter", required_argument, NULL, DEAD_LETTER},
                                        {"no-dead-letter", no_argument, NULL, NO_DEAD_LETTER},
                                        {"parked", no_argument, NULL, PARKED},
                                        {"delayed", no_argument, NULL, DELAYED},
                                        {"dead-letters", no_argument, NULL, DEAD_LETTERS},
                                        {"to", required_argument, NULL, TO},
                                        {0}};
    struct whole_consumer c = {0};
    struct retry_options retry = {0};
    bool is_parked = false;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        is_parked |= option == PARKED;
        retry.is_delayed |= option == DELAYED;
        retry.is_dead |= option == DEAD_LETTERS;
        if (option == TO && !cli_number("--to", optarg, 1, UINT64_MAX, &retry.to_seq))
            return CLI_USAGE;
        if (!take_option(option, &c)) return CLI_USAGE;
        /* An abbreviation may lack the unit. */
        if (option == LEASE_MS && !strstr(argv[optind - 1 - (optarg == argv[optind - 1])], "-ms"))
            cli_doubt("--lease", optarg, UNIT_MS, UINT64_MAX);
    }
    if (cli->help) return CLI_DONE;
    int n = argc - optind - 1;
    const char *word = argv[optind];
    int index = verb_find(word, verb_names);
    if (index < 0) return CLI_USAGE;
    enum verb verb = (enum verb)index;
    if (verb == SKIP && n != (is_parked ? 1 : 2))
        return cli_usage("consumer", "skip needs 2 arguments: NAME, and either SEQ or --parked");
    if (n < verbs[verb].least || n > verbs[verb].most)
        return cli_usage("consumer", "%s needs %s%d arguments, got %d", word,
                         verb == RETRY ? "1 or " : "", verbs[verb].most, n);
    if (check_retry(verb, n, c.info.next_seq, retry) || complete_options(verb, word, is_parked, &c))
        return CLI_USAGE;
    if (n > 0 && check_name("consumer", argv[optind + 1], c.info.name)) return CLI_USAGE;
    if (n > 1 && !cli_number("SEQ", argv[optind + 2], 1, UINT64_MAX, &c.info.next_seq))
        return CLI_USAGE;
    return run_consumer(cli, verb, &c, retry);
}

/* ---- Sessions */

static void print_session(const struct cli *cli, const replog_session *s) {
    struct buffer line = {0};
    if (cli->json) {
        json_object_of(&line, NULL, JSON_TEXT("name", s->name), JSON_NUMBER("session", s->session),
                       JSON_NUMBER("last_sequence", s->last_sequence),
                       JSON_NUMBER("last_seq", s->last_seq));
    } else if (table_is_open()) {
        terminal_field(&line, s->name, strlen(s->name));
        buffer_printf(&line, "\t%" PRIu64 "\t%" PRIu64, s->last_sequence, s->last_seq);
    } else {
        buffer_printf(&line, "%s\t%" PRIu64 " appends\tlast at seq %" PRIu64, s->name,
                      s->last_sequence, s->last_seq);
    }
    cli_print(&line);
    buffer_free(&line);
}

int cmd_session(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{0}};
    if (cli_option(cli, argc, argv, own) == '?') return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    enum { LISTS, DELETES };
    int verb = verb_find(argv[optind], "list delete"), n = argc - optind;
    if (verb < 0) return CLI_USAGE;
    bool lists = n == 1 && verb == LISTS, deletes = n == 2 && verb == DELETES;
    if (!lists && !deletes) return cli_usage("session", "expected 'list' or 'delete NAME'");
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    replog_error err;
    if (deletes) {
        replog_status status =
            replog_delete_session(cli->client, argv[optind + 1], cli->timeout_ms, &err);
        return status ? cli_failed(status, err.text) : cli_print_deleted(cli, argv[optind + 1]);
    }
    replog_session *sessions;
    size_t n_sessions;
    replog_status status =
        replog_list_sessions(cli->client, cli->timeout_ms, &sessions, &n_sessions, &err);
    if (status) return cli_failed(status, err.text);
    table_begin(cli->json, "NAME\t>APPENDS\t>LAST SEQ");
    for (size_t i = 0; i < n_sessions; i++) print_session(cli, &sessions[i]);
    free(sessions);
    return CLI_DONE;
}
