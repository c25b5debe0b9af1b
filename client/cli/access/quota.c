/* replog quota: sets, lists, deletes and applies the quotas of users and client ids. */
#include "access/quota.h"
#include "base/error.h"
#include "client/cli/access/password.h"
#include "client/cli/common/verbs.h"
#include "client/cli/topics/rows.h"
#include "record/levels.h"
#include "wire/admin/status.h"

const char help_quota[] =
    "usage: replog quota set WHO [--produce SIZE] [--consume SIZE]\n"
    "       replog quota list [WHO]\n"
    "       replog quota delete WHO [--produce] [--consume]\n"
    "       replog quota apply --yes [-- ENTRY...]\n"
    "\n"
    "Manages Kafka's quotas for bytes, which apply on both ports. A caller above its rate is\n"
    "slowed down, and gets no error. Members and administrators with credentials are exempt.\n"
    "Changes need the role admin, or an ACL for ALTER_CONFIGS on the cluster. The list needs\n"
    "DESCRIBE_CONFIGS.\n"
    "\n"
    "  set     sets one rate or both, and prints the quota\n"
    "  list    prints USER<TAB>CLIENT<TAB>PRODUCE<TAB>CONSUME for each quota; with WHO, for\n"
    "          those that have these parts\n"
    "  delete  deletes both rates, or the one that is named, and prints what it has deleted\n"
    "  apply   sets each ENTRY, the options of set in one argument, and prints all quotas.\n"
    "          Deletes the rates that only an earlier apply has listed. The Helm chart uses this\n"
    "\n"
    "WHO is a user, a client id, or one of each. If several quotas match, that of a named\n"
    "user applies first, then that of the default user, then that of a client id alone.\n"
    "Within each of these, a named client id precedes the default, and that precedes none:\n"
    "      --user NAME       a user, a token, or the name or subject of a certificate. A caller\n"
    "                        without credentials is ANONYMOUS\n"
    "      --default-user    each user without a quota of its own, separately\n"
    "      --client ID       the client id that a program sends\n"
    "      --default-client  each client id without a quota of its own, separately\n"
    "\n"
    "The rates are sizes such as 10M:\n"
    "      --produce SIZE  the bytes a second that WHO may write\n"
    "      --consume SIZE  the bytes a second that WHO may read from each member\n"
    "\n"
    "      --yes  confirms apply\n"
    "\n"
    "JSON:\n"
    "One object for each quota.\n"
    "  user, client      a name, <default>, or null\n"
    "  produce, consume  bytes a second, or null\n";

#define VERBS   "set list delete apply"
#define DEFAULT "<default>"

enum verb { SET, LIST, DELETE, APPLY };
enum side { USER, CLIENT, PARTS };
enum { MATCH_NAME, MATCH_DEFAULT, PLAUSIBLE_RATE = 1024, ALTER_QUOTAS = 49, APPLY_QUOTAS = 30003 };
static const uint64_t most_rate = 1ULL << 53; /* Kafka's protocol has doubles */
static const char *const types[PARTS] = {"user", "client-id"};
static const char *const part_names[PARTS] = {"user", "client"};
static const char *const rate_options[QUOTA_KINDS] = {"--produce", "--consume"};

/* The quotas of one entity. */
struct rates {
    struct quota_part parts[PARTS];
    uint64_t of[QUOTA_KINDS]; /* 0: none. In the options of delete, 1 selects a rate */
};

static bool has_who(const struct rates *q) {
    return q->parts[USER].match || q->parts[CLIENT].match;
}

static bool has_rate(const struct rates *q) {
    return q->of[QUOTA_PRODUCE] || q->of[QUOTA_CONSUME];
}

/* ---- Options */

static bool take_part(struct rates *o, enum side part, const char *name) {
    const char *option = part_names[part];
    if (o->parts[part].match)
        return !cli_usage(NULL, "give only one of --%s and --default-%s", option, option);
    o->parts[part].match = name ? QUOTA_NAMED : QUOTA_DEFAULT;
    if (!name) return true;
    o->parts[part].name = slice_of_text(name);
    return strlen(name) <= QUOTA_MAX_NAME_BYTES ||
           !cli_usage(NULL, "--%s takes up to %d bytes", option, QUOTA_MAX_NAME_BYTES);
}

static bool take_rate(struct rates *o, enum quota_kind kind, const char *text) {
    o->of[kind] = 1;
    if (!text) return true;
    if (strcmp(text, "0") == 0)
        return !cli_usage(NULL, "a rate cannot be 0: lift a limit with 'replog quota delete', or "
                                "stop a user with 'replog acl add --deny'");
    if (!cli_quantity(rate_options[kind], text, UNIT_BYTES, 1, most_rate, &o->of[kind]))
        return false;
    cli_doubt(rate_options[kind], text, UNIT_BYTES, PLAUSIBLE_RATE);
    return true;
}

/* Returns true if the rates take no values. The verb may follow options. */
static bool is_deletion(int argc, char **argv) {
    for (int i = 1; i < argc; i++) {
        if (verb_index(argv[i], "--user --client") >= 0)
            i++;
        else if (verb_index(argv[i], VERBS) >= 0)
            return verb_index(argv[i], VERBS) == DELETE;
    }
    return false;
}

/* Without `cli`, it takes only the options of an ENTRY, and prints nothing for another one. */
static bool take_options(struct cli *cli, int argc, char **argv, struct rates *o, bool *is_sure) {
    const int rate = cli && is_deletion(argc, argv) ? no_argument : required_argument;
    const struct option own[] = {{"user", required_argument, NULL, 'u'},
                                 {"default-user", no_argument, NULL, 'u'},
                                 {"client", required_argument, NULL, 'i'},
                                 {"default-client", no_argument, NULL, 'i'},
                                 {"produce", rate, NULL, 'p'},
                                 {"consume", rate, NULL, 'c'},
                                 {"yes", no_argument, NULL, 'y'},
                                 {0}};
    for (;;) {
        int option =
            cli ? cli_option(cli, argc, argv, own) : getopt_long(argc, argv, "", own, NULL);
        if (option == -1 || option == '?') return option == -1;
        *is_sure |= option == 'y';
        if ((option == 'u' || option == 'i') &&
            !take_part(o, option == 'u' ? USER : CLIENT, optarg))
            return false;
        if ((option == 'p' || option == 'c') &&
            !take_rate(o, option == 'p' ? QUOTA_PRODUCE : QUOTA_CONSUME, optarg))
            return false;
    }
}

/* Returns CLI_DONE unless a name is certainly a mistake, although Kafka would accept it. */
static int check_names(const struct rates *o) {
    const struct slice user = o->parts[USER].name;
    for (enum side p = USER; p < PARTS; p++)
        if (slice_is(o->parts[p].name, "*") || slice_is(o->parts[p].name, DEFAULT))
            return cli_usage(NULL, "a quota has no patterns: use --default-%s", part_names[p]);
    if (slice_is(user, "anonymous") || slice_is(user, "-"))
        return cli_usage(NULL, "a caller without credentials is the user " QUOTA_ANONYMOUS);
    if (slice_is(o->parts[CLIENT].name, "-"))
        return cli_usage(NULL, "callers without a client id need --user or --default-client");
    if (user.data && (!user.size_bytes ||
                      password_plain_name((const char *)user.data).size_bytes != user.size_bytes))
        return cli_usage(NULL, "--user needs a name, without User: and without spaces around it");
    return CLI_DONE;
}

static int check_usage(enum verb verb, const struct rates *o, const char *extra) {
    if (extra)
        return cli_usage(NULL, "unexpected argument '%.200s': %s", extra,
                         verb == DELETE && has_rate(o) ? "delete takes no SIZE"
                                                       : "a name follows --user or --client");
    if (verb == LIST)
        return has_rate(o) ? cli_usage(NULL, "--produce and --consume are for set and delete")
                           : CLI_DONE;
    if (!has_who(o))
        return cli_usage(NULL, "missing WHO: --user, --client, --default-user or --default-client");
    if (verb == DELETE) return CLI_DONE;
    return has_rate(o) ? check_names(o)
                       : cli_usage(NULL, "missing --produce SIZE or --consume SIZE");
}

/* ---- Verbs */

static void print_rates(struct rows *r, const struct rates *q) {
    for (enum side p = USER; p < PARTS; p++)
        if (q->parts[p].match == QUOTA_ABSENT)
            rows_quantity(r, part_names[p], -1, UNIT_NONE);
        else if (q->parts[p].match == QUOTA_DEFAULT)
            rows_text(r, part_names[p], DEFAULT);
        else
            rows_bytes(r, part_names[p], q->parts[p].name);
    for (enum quota_kind kind = QUOTA_PRODUCE; kind < QUOTA_KINDS; kind++)
        rows_quantity(r, rate_options[kind] + 2, q->of[kind] ? (int64_t)q->of[kind] : -1,
                      UNIT_BYTES);
    rows_end(r);
}

#define TITLES "USER\tCLIENT\t>PRODUCE/S\t>CONSUME/S"

static struct rates rates_of(const struct kafka_described_quota *d) {
    struct rates q = {0};
    for (const struct kafka_quota_entity *e = d->entity.items; e < d->entity.items + d->entity.n;
         e++)
        q.parts[slice_is(e->entity_type, types[USER]) ? USER : CLIENT] =
            (struct quota_part){e->entity_name.data ? QUOTA_NAMED : QUOTA_DEFAULT, e->entity_name};
    for (size_t i = 0; i < d->values.n; i++) {
        const enum quota_kind kind = quota_kind_of_name(d->values.items[i].key);
        double rate;
        memcpy(&rate, &d->values.items[i].value, sizeof rate);
        if (kind < QUOTA_KINDS && rate >= 1)
            q.of[kind] = rate < (double)INT64_MAX ? (uint64_t)rate : INT64_MAX;
    }
    return q;
}

static replog_status describe(struct kafka_caller *k, const struct rates *o, bool is_exact,
                              struct kafka_describe_client_quotas_reply *reply) {
    struct kafka_quota_component filter[PARTS];
    struct kafka_describe_client_quotas_request request = {{filter, 0}, is_exact};
    for (enum side p = USER; p < PARTS; p++)
        if (o->parts[p].match)
            filter[request.components.n++] = (struct kafka_quota_component){
                slice_of_text(types[p]), o->parts[p].name.data ? MATCH_NAME : MATCH_DEFAULT,
                o->parts[p].name};
    return kafka_call_describe_client_quotas(k, &request, reply);
}

static replog_status list(struct kafka_caller *k, const struct rates *o, bool is_exact,
                          struct rows *r) {
    struct kafka_describe_client_quotas_reply reply;
    if (describe(k, o, is_exact, &reply)) return k->err.status;
    rows_list(r, "", TITLES);
    for (size_t i = 0; i < reply.entries.n; i++) {
        const struct rates q = rates_of(&reply.entries.items[i]);
        print_rates(r, &q);
    }
    return REPLOG_OK;
}

/* Sets or removes the rates of n entities. */
static replog_status alter(struct kafka_caller *k, enum verb verb, const struct rates *all,
                           size_t n) {
    const struct kafka_api api = {verb == APPLY ? APPLY_QUOTAS : ALTER_QUOTAS, 1,
                                  &kafka_alter_client_quotas_request_type,
                                  &kafka_alter_client_quotas_reply_type};
    struct kafka_alter_client_quotas_request request = {0};
    if (!KAFKA_FILL(&k->arena, request.entries, n)) return error_no_memory(&k->err, "a request");
    for (const struct rates *q = all; q < all + n; q++) {
        struct kafka_quota_entry *e = &request.entries.items[q - all];
        if (!KAFKA_FILL(&k->arena, e->entity, PARTS) || !KAFKA_FILL(&k->arena, e->ops, QUOTA_KINDS))
            return error_no_memory(&k->err, "a request");
        e->entity.n = e->ops.n = 0;
        for (enum side p = USER; p < PARTS; p++)
            if (q->parts[p].match)
                e->entity.items[e->entity.n++] =
                    (struct kafka_quota_entity){slice_of_text(types[p]), q->parts[p].name};
        for (enum quota_kind kind = QUOTA_PRODUCE; kind < QUOTA_KINDS; kind++) {
            if (!q->of[kind]) continue;
            struct kafka_quota_op *op = &e->ops.items[e->ops.n++];
            op->key = slice_of_text(quota_kind_name(kind));
            op->remove = verb == DELETE;
            memcpy(&op->value, &(double){(double)q->of[kind]}, sizeof op->value);
        }
    }
    return kafka_call(k, api, &request, &(struct kafka_alter_client_quotas_reply){0});
}

/* ALTER_CONFIGS includes DESCRIBE_CONFIGS, so both of these may list the quota. */
static replog_status set(struct kafka_caller *k, const struct rates *o, struct rows *r) {
    return alter(k, SET, o, 1) ? k->err.status : list(k, o, true, r);
}

static replog_status delete_rates(struct kafka_caller *k, const struct rates *o, struct rows *r) {
    struct kafka_describe_client_quotas_reply reply;
    if (describe(k, o, true, &reply)) return k->err.status;
    struct rates q = reply.entries.n ? rates_of(reply.entries.items) : (struct rates){0};
    if (o->of[QUOTA_PRODUCE] != o->of[QUOTA_CONSUME])
        q.of[o->of[QUOTA_PRODUCE] ? QUOTA_CONSUME : QUOTA_PRODUCE] = 0;
    if (!has_rate(&q))
        return kafka_call_fail(k, REPLOG_NOT_FOUND, "%s: see 'replog quota list'",
                               reply.entries.n ? "this quota has only the other rate"
                                               : "there is no such quota");
    if (alter(k, DELETE, &q, 1)) return k->err.status;
    rows_list(r, "", TITLES);
    print_rates(r, &q);
    return REPLOG_OK;
}

/* A leader of the previous release rejects the request itself, with advice that does not apply. */
static int report_failure(const struct cli *cli, const replog_error *err) {
    struct status_reply s;
    if (err->status == REPLOG_INVALID_ARGUMENT && !cli_ask_cluster(cli, &s, NULL, NULL) &&
        s.feature_level && s.feature_level < LEVEL_QUOTAS)
        return cli_failed(REPLOG_FAILED_PRECONDITION,
                          "quotas need this version on all members, and then 'replog upgrade'");
    return cli_failed(err->status, err->text);
}

/* Splits an ENTRY into words, to which *q then points. */
static int take_entry(struct kafka_caller *k, const char *entry, struct rates *q) {
    char *text = kafka_allocate(&k->arena, strlen(entry) + 1, 1);
    char **words = kafka_allocate(&k->arena, strlen(entry) + 2, sizeof *words);
    bool has_yes = false;
    int n = 1;
    if (!text || !words) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    words[0] = memcpy(text, entry, strlen(entry) + 1);
    for (char *word; (word = strsep(&text, " \t\r\n"));)
        if (*word) words[n++] = word;
    optind = opterr = 0;
    if (take_options(NULL, n, words, q, &has_yes) && !has_yes &&
        !check_usage(SET, q, words[optind]))
        return CLI_DONE;
    return cli_usage(NULL, "an ENTRY has the options of set in one argument, got '%.200s'", entry);
}

static int apply(struct cli *cli, struct kafka_caller *k, int n, char **entries, struct rows *r) {
    struct rates *all = kafka_allocate(&k->arena, (size_t)n + 1, sizeof *all);
    if (!all) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    int failed = CLI_DONE;
    for (int i = 0; i < n && !failed; i++) failed = take_entry(k, entries[i], &all[i]);
    if (failed || (failed = cli_connect(cli, NULL))) return failed;
    k->client = cli->client;
    if (n == 0) all[n++].parts[USER].match = QUOTA_DEFAULT; /* no change, but it gets the error */
    return alter(k, APPLY, all, (size_t)n) || list(k, &(struct rates){0}, false, r)
               ? report_failure(cli, &k->err)
               : CLI_DONE;
}

static int run(struct cli *cli, struct kafka_caller *k, enum verb verb, const struct rates *o,
               struct rows *r) {
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    k->client = cli->client;
    replog_status status = verb == SET    ? set(k, o, r)
                           : verb == LIST ? list(k, o, false, r)
                                          : delete_rates(k, o, r);
    return status ? report_failure(cli, &k->err) : CLI_DONE;
}

int cmd_quota(struct cli *cli, int argc, char **argv) {
    static const char *const names[] = {"set", "list", "delete", "apply"};
    const char *const own_id = cli->client_id;
    struct rates o = {0};
    bool is_sure = false;
    if (verb_is_wrong(argv[1], VERBS) || !take_options(cli, argc, argv, &o, &is_sure))
        return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    if (cli->client_id != own_id)
        return cli_usage(NULL, "--client-id names this command itself: a quota needs --client");
    int verb = verb_find(argv[optind], VERBS), n = argc - optind - 1;
    if (verb < 0) return CLI_USAGE;
    if (verb == APPLY && (!is_sure || has_who(&o) || has_rate(&o)))
        return cli_usage(NULL, "apply deletes what it does not list, so it needs --yes. Put all "
                               "other options into an ENTRY");
    if (verb != APPLY && is_sure) return cli_usage(NULL, "--yes is for apply");
    if (verb != APPLY && check_usage((enum verb)verb, &o, argv[optind + 1])) return CLI_USAGE;
    struct kafka_caller k = kafka_caller_of(cli, "quota", names[verb]);
    struct rows rows = {.is_json = cli->json};
    int failed = verb == APPLY ? apply(cli, &k, n, argv + optind + 1, &rows)
                               : run(cli, &k, (enum verb)verb, &o, &rows);
    rows_close(&rows);
    kafka_arena_free(&k.arena);
    return failed;
}
