/* replog verify: compares the members of a cluster. */
#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "client/cli/common/cli.h"

const char help_verify[] =
    "usage: replog verify [--at SEQ]\n"
    "\n"
    "Compares the logs and the stores of all members, and names those that differ. Each\n"
    "member reads its whole store. The exit status is 1 if a member differs or is missing.\n"
    "\n"
    "      --at SEQ      compares the first state from SEQ on. If the log is longer already,\n"
    "                    only the logs are compared, up to SEQ. Default: the present state\n"
    "      --timeout MS  default: an hour\n"
    "\n"
    "JSON:\n"
    "  seq                the state that was compared\n"
    "  members[].id       the number of the member\n"
    "  members[].chain    the hash of its log, in hexadecimal\n"
    "  members[].store    the hash of its store; all 0 if only logs were compared\n"
    "  members[].error    the reason if it was not compared; otherwise empty\n"
    "  members[].differs  true if it differs from most of those that were compared\n";

enum { TIMEOUT_MS = 3600 * 1000 };

static uint64_t value_of(const replog_member_hash *m, bool of_store) {
    return of_store ? m->store : m->chain;
}

static uint32_t count_compared(const replog_verify_result *r) {
    uint32_t n = 0;
    for (uint32_t i = 0; i < r->n_members; i++) n += !r->members[i].error[0];
    return n;
}

/* Returns true unless most of the compared members have the value of this one. */
static bool is_odd(const replog_verify_result *r, const replog_member_hash *m, bool of_store) {
    uint32_t same = 0;
    for (uint32_t i = 0; i < r->n_members; i++)
        same +=
            !r->members[i].error[0] && value_of(&r->members[i], of_store) == value_of(m, of_store);
    return 2 * same <= count_compared(r);
}

static const char *describe(const replog_verify_result *r, const replog_member_hash *m) {
    if (m->error[0]) return m->error;
    if (is_odd(r, m, false)) return "has another log";
    return is_odd(r, m, true) ? "has another store" : "";
}

static void print_json(const replog_verify_result *r) {
    struct buffer b = {0};
    json_open_object(&b, NULL);
    json_number_member(&b, "seq", r->seq);
    json_open_array(&b, "members");
    for (const replog_member_hash *m = r->members; m < r->members + r->n_members; m++)
        json_object_of(&b, NULL, JSON_NUMBER("id", m->id), JSON_ID("chain", m->chain),
                       JSON_ID("store", m->store), JSON_UTF8("error", m->error),
                       JSON_BOOL("differs", !m->error[0] && describe(r, m)[0]));
    json_close_array(&b);
    cli_finish_object(&b);
}

static void print_text(const replog_verify_result *r, uint32_t n_equal) {
    const char *what = r->members[0].store ? "log and store" : "log";
    if (n_equal == r->n_members)
        printf("seq %" PRIu64 ": all %" PRIu32 " members have the same %s\n", r->seq, n_equal,
               what);
    for (uint32_t i = 0; i < r->n_members && n_equal < r->n_members; i++) {
        const char *text = describe(r, &r->members[i]);
        printf("seq %" PRIu64 ": member %" PRIu64 " %s%s\n", r->seq, r->members[i].id,
               r->members[i].error[0] ? "was not compared: " : "",
               text[0]                      ? text
               : count_compared(r) == 1     ? "is the only one that could be read"
               : 2 * n_equal > r->n_members ? "agrees with the majority"
                                            : "agrees with the others that were compared");
    }
}

int cmd_verify(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"at", required_argument, NULL, 'a'}, {0}};
    uint64_t seq = 0;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;)
        if (option == '?' || !cli_number("--at", optarg, 1, UINT64_MAX, &seq)) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("verify", "unexpected argument '%s'", argv[optind]);
    int status = cli_connect(cli, NULL);
    if (status) return status;
    replog_verify_result r;
    replog_error err;
    uint32_t timeout_ms = cli->timeout_ms ? cli->timeout_ms : TIMEOUT_MS;
    replog_status outcome = replog_verify(cli->client, seq, timeout_ms, &r, &err);
    if (outcome) return cli_failed(outcome, err.text);
    uint32_t n_equal = 0;
    for (uint32_t i = 0; i < r.n_members; i++) n_equal += !describe(&r, &r.members[i])[0];
    if (cli->json)
        print_json(&r);
    else
        print_text(&r, n_equal);
    if (n_equal == r.n_members) return CLI_DONE;
    return cli_failedf(REPLOG_FAILED_PRECONDITION, "%u of %u members differ or were not compared",
                       r.n_members - n_equal, r.n_members);
}
