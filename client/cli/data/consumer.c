/* replog consumer and replog session: named positions, and named sessions. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/number.h"
#include "client/cli/common/cli.h"

const char help_consumer[] =
    "usage: replog consumer create NAME [--hold] [--hold-limit SIZE] [--from SEQ]\n"
    "       replog consumer list\n"
    "       replog consumer seek NAME SEQ\n"
    "       replog consumer delete NAME\n"
    "\n"
    "A consumer is a named position in the log. 'replog read --consumer NAME' continues there.\n"
    "\n"
    "  create  begins at the first record of the log. An existing consumer is left as it is\n"
    "  list    shows where each consumer is, how far it is behind, and whether it is lost:\n"
    "          records that it has not read were dropped\n"
    "  seek    moves a consumer to SEQ, also backwards. A running reader continues there with\n"
    "          its next commit. Stop it before if it has version 0.3, or the cluster has not\n"
    "          reached feature level 3: it could move the consumer on\n"
    "  delete  deletes a consumer, so that it no longer holds back truncation\n"
    "\n"
    "      --hold             truncation waits for the consumer\n"
    "      --hold-limit SIZE  the same, but gives it up when it holds back more than SIZE of\n"
    "                         the log, as in 500M or 1.5GiB\n"
    "      --from SEQ         begins at SEQ\n"
    "\n"
    "JSON:\n"
    "create, list and seek print one object for each consumer.\n"
    "  name              the name of the consumer\n"
    "  next_seq          the first record that it has not processed\n"
    "  hold              true if truncation waits for it\n"
    "  hold_limit_bytes  the limit of that hold; 0: none\n"
    "  lost              true if records were dropped before it read them\n"
    "  lag               only list: the seqs up to the last PUT or DELETE that it has to pass.\n"
    "                    In a named log, the records. Always 0 from a member of version 0.3\n"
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

enum { PLAUSIBLE_HOLD_BYTES = 64 << 10 };

struct consumer_cmd {
    struct cli *cli;
    replog_consumer consumer;
};

/* `lag` is NULL if it is unknown. */
static void print_consumer(const struct cli *cli, const replog_consumer *c, const uint64_t *lag) {
    struct buffer line = {0};
    if (cli->json) {
        cli_json_consumer(&line, c);
        if (lag && !line.failed) {
            line.size_bytes--; /* the closing brace */
            buffer_printf(&line, ",\"lag\":%" PRIu64 "}", *lag);
        }
    } else {
        buffer_printf(&line, "%s\tat seq %" PRIu64, c->name, c->next_seq);
        if (c->hold && !c->lost) buffer_printf(&line, "\tholds the log");
        if (c->hold_limit_bytes && !c->lost)
            buffer_printf(&line, ", up to %" PRIu64 " bytes", c->hold_limit_bytes);
        if (c->lost) buffer_printf(&line, "\tlost");
        if (lag && *lag && !c->lost)
            buffer_printf(&line, "\t%" PRIu64 " %s behind", *lag, cli->log ? "records" : "seqs");
    }
    cli_print(&line);
    buffer_free(&line);
}

static int list_consumers(struct cli *cli) {
    replog_consumer_v2 *consumers;
    size_t n;
    replog_error err;
    replog_status status =
        replog_list_consumers_v2(cli->client, cli->timeout_ms, &consumers, &n, &err);
    if (status) return cli_failed(status, err.text);
    for (size_t i = 0; i < n; i++) print_consumer(cli, &consumers[i].base, &consumers[i].lag);
    free(consumers);
    return CLI_DONE;
}

/* Returns false if the consumer is certainly new. */
static bool may_exist(struct cli *cli, const char *name) {
    replog_consumer *all = NULL;
    size_t n = 0;
    replog_error err;
    bool is_found =
        replog_list_consumers(cli->client, cli->timeout_ms, &all, &n, &err) != REPLOG_OK;
    for (size_t i = 0; i < n; i++) is_found |= strcmp(all[i].name, name) == 0;
    free(all);
    return is_found;
}

/* Warns if `create` has found a consumer with other settings. */
static void compare(const replog_consumer *wanted, const replog_consumer *found) {
    const char *other = NULL;
    if (wanted->next_seq && wanted->next_seq != found->next_seq) other = "another position";
    if (wanted->hold_limit_bytes != found->hold_limit_bytes) other = "another hold limit";
    if (wanted->hold != found->hold) other = found->hold ? "a hold" : "no hold";
    if (!other) return;
    fprintf(
        stderr,
        "replog: warning: consumer %s exists with %s, and was not changed. To change it, delete it, and create it with --from %" PRIu64
        "\n",
        found->name, other, wanted->next_seq ? wanted->next_seq : found->next_seq);
}

/* Runs the command after its arguments were checked. */
static int run_consumer(struct consumer_cmd *cmd, const char *verb) {
    struct cli *cli = cmd->cli;
    replog_consumer *c = &cmd->consumer, result;
    replog_error err;
    replog_status status;
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    if (strcmp(verb, "list") == 0) return list_consumers(cli);
    if (strcmp(verb, "delete") == 0) {
        status = replog_delete_consumer(cli->client, c->name, cli->timeout_ms, &err);
        return status ? cli_failed(status, err.text) : cli_print_deleted(cli, c->name);
    }
    bool creates = strcmp(verb, "create") == 0;
    /* A new consumer of a named log begins at its creation, if the position is before that. */
    bool compares = creates && (c->next_seq != 1 || !cli->log || may_exist(cli, c->name));
    status = creates ? replog_create_consumer(cli->client, c, cli->timeout_ms, &result, &err)
                     : replog_commit_position(cli->client, c->name, c->next_seq, true,
                                              cli->timeout_ms, &result, &err);
    if (status) return cli_failed(status, err.text);
    if (compares) compare(c, &result);
    print_consumer(cli, &result, NULL);
    return CLI_DONE;
}

/* Returns the number of arguments that the verb needs, or -1 if it is unknown. */
static int arguments_of(const char *verb) {
    if (strcmp(verb, "list") == 0) return 0;
    if (strcmp(verb, "create") == 0 || strcmp(verb, "delete") == 0) return 1;
    return strcmp(verb, "seek") == 0 ? 2 : -1;
}

static int check_name(const char *command, const char *name, char copy[REPLOG_MAX_NAME_BYTES + 1]) {
    if (strlen(name) > REPLOG_MAX_NAME_BYTES)
        return cli_usage(command, "a name has at most %u bytes", REPLOG_MAX_NAME_BYTES);
    memcpy(copy, name, strlen(name) + 1);
    return CLI_DONE;
}

int cmd_consumer(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"hold", no_argument, NULL, 'h' + 256},
                                        {"hold-limit", required_argument, NULL, 'l'},
                                        {"from", required_argument, NULL, 'f'},
                                        {0}};
    struct consumer_cmd cmd = {.cli = cli};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'f' && !cli_number("--from", optarg, 1, UINT64_MAX, &cmd.consumer.next_seq))
            return CLI_USAGE;
        if (option == 'l' && !cli_quantity("--hold-limit", optarg, UNIT_BYTES, 0, UINT64_MAX,
                                           &cmd.consumer.hold_limit_bytes))
            return CLI_USAGE;
        if (option == 'l') cli_doubt("--hold-limit", optarg, UNIT_BYTES, PLAUSIBLE_HOLD_BYTES);
        if (option == 'l' || option == 'h' + 256) cmd.consumer.hold = true;
    }
    if (cli->help) return CLI_DONE;
    int n = argc - optind - 1;
    const char *verb = n >= 0 ? argv[optind] : "";
    if (arguments_of(verb) < 0)
        return cli_usage("consumer", "expected create, list, seek or delete, got '%s'", verb);
    if (arguments_of(verb) != n)
        return cli_usage("consumer", "%s needs %d arguments, got %d", verb, arguments_of(verb), n);
    if ((cmd.consumer.hold || cmd.consumer.next_seq) && strcmp(verb, "create") != 0)
        return cli_usage("consumer", "%s has no such option", verb);
    if (n > 0 && check_name("consumer", argv[optind + 1], cmd.consumer.name)) return CLI_USAGE;
    if (n > 1 && !cli_number("SEQ", argv[optind + 2], 1, UINT64_MAX, &cmd.consumer.next_seq))
        return CLI_USAGE;
    return run_consumer(&cmd, verb);
}

/* ---- Sessions */

static void print_session(const struct cli *cli, const replog_session *s) {
    struct buffer line = {0};
    if (cli->json) {
        buffer_u8(&line, '{');
        json_member(&line, "name");
        json_quoted(&line, s->name, strlen(s->name));
        buffer_printf(&line,
                      ",\"session\":%" PRIu64 ",\"last_sequence\":%" PRIu64 ",\"last_seq\":%" PRIu64
                      "}",
                      s->session, s->last_sequence, s->last_seq);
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
    int n = argc - optind;
    bool lists = n == 1 && strcmp(argv[optind], "list") == 0;
    bool deletes = n == 2 && strcmp(argv[optind], "delete") == 0;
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
    for (size_t i = 0; i < n_sessions; i++) print_session(cli, &sessions[i]);
    free(sessions);
    return CLI_DONE;
}
