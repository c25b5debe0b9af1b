/* replog acl: adds, lists, deletes, checks, confirms and applies ACLs. */
#include <strings.h>

#include "access/acl.h"
#include "base/error.h"
#include "base/visible.h"
#include "client/cli/access/password.h"
#include "client/cli/admin/confirm.h"
#include "client/cli/common/verbs.h"
#include "client/cli/topics/kafka_call.h"
#include "client/cli/topics/rows.h"
#include "kafka/groups/group_record.h"
#include "record/control_record.h"
#include "record/topic_names.h"

KAFKA_CALL(apply_access, 30002, 1)

const char help_acl[] =
    "usage: replog acl add NAME RESOURCE... RIGHT... [--deny] [--host ADDRESS]\n"
    "       replog acl delete NAME [RESOURCE...] [RIGHT...] [--deny] [--host ADDRESS] [--all]\n"
    "       replog acl list [NAME] [RESOURCE...]\n"
    "       replog acl check NAME OPERATION TYPE [RESOURCE] [--host ADDRESS]\n"
    "       replog acl confirm [--yes]\n"
    "       replog acl apply --yes [ENTRY...]\n"
    "\n"
    "Manages Kafka's ACLs, which apply on both ports. NAME is a user, a token, or the name\n"
    "or subject of a certificate; '*' is any caller with credentials. Nothing is permitted\n"
    "without an ACL or a grant of the access file. Changes need the role admin, or an ACL\n"
    "for ALTER on the cluster.\n"
    "\n"
    "  add      adds ACLs, and prints them\n"
    "  delete   deletes the ACLs that add creates with the same options. Without a RIGHT,\n"
    "           deletes all that NAME has for those resources\n"
    "  list     prints PRINCIPAL<TAB>PERMISSION<TAB>OPERATION<TAB>TYPE<TAB>PATTERN<TAB>NAME\n"
    "           <TAB>HOST for each ACL; with a RESOURCE, for those that apply to it\n"
    "  check    says which rule decides, as in 'check billing read topic orders'. TYPE is\n"
    "           topic, group, transactional-id or cluster. Exits with 1 if it is denied.\n"
    "           Without --host, it considers only the ACLs for any host\n"
    "  confirm  lists the users and ACLs that were made without TLS. Under TLS, they permit\n"
    "           nothing until an administrator has confirmed them here\n"
    "  apply    adds the ACLs of each ENTRY, a NAME with options of add in one argument.\n"
    "           Deletes the users and ACLs that only an earlier apply has listed, and prints\n"
    "           them. The Helm chart uses this\n"
    "\n"
    "Each RESOURCE is a name, PREFIX* or *. The options can be repeated:\n"
    "      --topic NAME             a topic with its partitions, or another named log. So *\n"
    "                               covers all named logs\n"
    "      --group NAME             a group of consumers\n"
    "      --transactional-id NAME  the id of a producer with transactions\n"
    "      --cluster                the cluster\n"
    "\n"
    "Each RIGHT is one of:\n"
    "      --producer        WRITE, DESCRIBE and CREATE for topics; WRITE and DESCRIBE for\n"
    "                        transactional ids. This does not permit reading\n"
    "      --consumer        READ and DESCRIBE for topics, and READ for groups\n"
    "      --operation NAME  read, write, create, delete, alter, describe, describe-configs,\n"
    "                        alter-configs, idempotent-write, cluster-action or all\n"
    "\n"
    "      --deny          denies it instead, whatever other ACLs and grants permit\n"
    "      --host ADDRESS  only for clients with this IP address, or in this network\n"
    "      --all           lets delete remove all ACLs of NAME\n"
    "      --yes           confirms without a question\n"
    "\n"
    "JSON:\n"
    "add, delete and list print one object for each ACL.\n"
    "  principal, host        such as User:billing, and *\n"
    "  permission, operation  ALLOW or DENY, and such as READ\n"
    "  type, pattern, name    the resource; the pattern is LITERAL or PREFIXED\n"
    "\n"
    "check prints one object.\n"
    "  verdict, reason  permitted or denied, and the rule\n"
    "\n"
    "confirm and apply print one object for each entry.\n"
    "  entry  a user or an ACL, as a text\n";

enum { MAX_RESOURCES = 256, PRODUCER = 1, CONSUMER = 2 };
enum verb { ADD, DELETE, LIST, CHECK, CONFIRM, APPLY };

struct acl_options {
    struct acl resources[MAX_RESOURCES];
    size_t n;
    unsigned types, operations, presets; /* sets */
    const char *host;                    /* NULL: not given */
    bool denies, takes_all, is_sure;
    char principal[sizeof ACL_USER_PREFIX + ACL_MAX_TEXT_BYTES]; /* empty: any */
    const char *typed;                                           /* NAME */
};

/* ---- Options */

static const struct option own[] = {{"topic", required_argument, NULL, ACL_TOPIC},
                                    {"group", required_argument, NULL, ACL_GROUP},
                                    {"cluster", no_argument, NULL, ACL_CLUSTER},
                                    {"transactional-id", required_argument, NULL, ACL_TXN},
                                    {"producer", no_argument, NULL, 'p'},
                                    {"consumer", no_argument, NULL, 'c'},
                                    {"operation", required_argument, NULL, 'o'},
                                    {"deny", no_argument, NULL, 'd'},
                                    {"host", required_argument, NULL, 'H'},
                                    {"all", no_argument, NULL, 'a'},
                                    {"yes", no_argument, NULL, 'y'},
                                    {0}};

/* Compares a word with a name of Kafka's, in any case, and with or without '-' and '_'. */
static bool is_spelling(const char *word, const char *name) {
    for (; *word; word++, name++) {
        word += (*word == '-' || *word == '_') && *name == '_';
        name += *name == '_';
        if (!*word || strncasecmp(word, name, 1) != 0) return false;
    }
    return !*name;
}

/* Returns 0 after an error message. */
static int64_t find_operation(const char *word) {
    for (int64_t i = ACL_ALL; i < ACL_OPERATIONS; i++)
        if (is_spelling(word, acl_operation_name(i))) return i;
    (void)cli_usage(
        NULL, "'%.100s' is no operation, such as read or write: see 'replog acl --help'", word);
    return 0;
}

static bool add_resource(struct acl_options *o, enum acl_resource type, const char *name) {
    struct slice text = slice_of_text(name);
    bool is_prefix = text.size_bytes > 1 && name[text.size_bytes - 1] == '*';
    text.size_bytes -= is_prefix;
    if (o->n == MAX_RESOURCES)
        return !cli_usage(NULL, "at most 256 resources: use prefixes, or several commands");
    if (type == ACL_TOPIC && strcmp(name, "*") != 0 && strcspn(name, "*, ") < text.size_bytes)
        return !cli_usage(
            NULL,
            "no topic has the name '%.200s': repeat --topic for each, and put * only at the end",
            name);
    o->resources[o->n++] =
        (struct acl){type, text, .pattern = is_prefix ? ACL_PREFIXED : ACL_LITERAL};
    o->types |= 1u << type;
    return true;
}

static bool take_option(struct acl_options *o, int option) {
    if (option >= ACL_TOPIC && option <= ACL_TXN)
        return add_resource(o, (enum acl_resource)option,
                            option == ACL_CLUSTER ? ACL_CLUSTER_NAME : optarg);
    int64_t operation = option == 'o' ? find_operation(optarg) : 0;
    if (operation) o->operations |= ACL_BIT(operation);
    if (option == 'H' && o->host)
        return !cli_usage(NULL, "--host is given twice: use one command for each");
    if (option == 'H' && strcmp(optarg, "*") != 0 &&
        !acl_parse_network(slice_of_text(optarg)).is_valid)
        return !cli_usage(
            NULL, "--host needs an IP address or a network such as 10.0.0.0/8, got '%.200s'",
            optarg);
    if (option == 'H') o->host = optarg;
    o->presets |= option == 'p' ? PRODUCER : option == 'c' ? CONSUMER : 0;
    o->denies |= option == 'd';
    o->takes_all |= option == 'a';
    o->is_sure |= option == 'y';
    return option != '?' && (option != 'o' || operation);
}

/* The presets are those of kafka-acls. */
static unsigned operations_for(const struct acl_options *o, int64_t type) {
    unsigned set = o->operations & (acl_operations_of((enum acl_resource)type) | ACL_BIT(ACL_ALL));
    if ((o->presets & PRODUCER) && (type == ACL_TOPIC || type == ACL_TXN))
        set |= ACL_BIT(ACL_WRITE) | ACL_BIT(ACL_DESCRIBE) |
               (type == ACL_TOPIC ? ACL_BIT(ACL_CREATE) : 0);
    if ((o->presets & CONSUMER) && (type == ACL_TOPIC || type == ACL_GROUP))
        set |= ACL_BIT(ACL_READ) | (type == ACL_TOPIC ? ACL_BIT(ACL_DESCRIBE) : 0);
    return set;
}

/* Returns CLI_DONE if each right and each resource has a use. */
static int check_rights(const struct acl_options *o) {
    unsigned unused = o->operations;
    if (o->n == 0)
        return cli_usage(NULL,
                         "missing RESOURCE: --topic, --group, --transactional-id or --cluster");
    for (const struct acl *r = o->resources; r < o->resources + o->n; r++) {
        unused &= ~operations_for(o, r->resource);
        if (!operations_for(o, r->resource))
            return cli_usage(
                NULL, "no RIGHT applies to the %s: add --producer, --consumer or --operation",
                acl_resource_name(r->resource));
    }
    return unused ? cli_usage(NULL, "%s applies to none of these resources",
                              acl_operation_name(__builtin_ctz(unused)))
                  : CLI_DONE;
}

static bool is_visible(const char *text) {
    char shown[4 * ACL_MAX_TEXT_BYTES];
    visible_copy(shown, sizeof shown, text);
    return strncmp(shown, text, strlen(shown)) == 0;
}

/* Returns true for a resource that looks like a list or a pattern. */
static bool is_doubtful(const struct acl *r) {
    const char *name = (const char *)r->name.data;
    size_t n = r->name.size_bytes;
    if (n == 0 || slice_is(r->name, "*")) return false;
    if (r->resource == ACL_TOPIC) return !name_is_valid(r->name);
    return strcspn(name, ",*?^|'\"") < n || name[0] == ' ' || name[strlen(name) - 1] == ' ';
}

/* Returns CLI_DONE unless a name is certainly a mistake, although Kafka would accept it. */
static int check_names(const struct acl_options *o) {
    for (const struct acl *r = o->resources; r < o->resources + o->n; r++) {
        const char *name = (const char *)r->name.data;
        uint64_t index;
        if (!is_visible(name) || !is_visible(o->principal))
            return cli_usage(NULL, "a name has a control character, or is not in UTF-8");
        if (o->denies && is_doubtful(r))
            return cli_usage(
                NULL,
                "a DENY for '%.200s' would deny nothing: repeat the option for each name, "
                "without spaces around it. PREFIX* is the only pattern",
                name);
        if (r->resource != ACL_TOPIC || r->pattern != ACL_LITERAL) continue;
        if (strcmp(name, GROUP_LOG) == 0)
            return cli_usage(NULL, "no ACL covers the log of Kafka's groups: use --group");
        if ((topics_split_name(name, &(struct slice){0}, &index) && index > 0) ||
            topics_split_suffix(slice_of_text(name), TOPICS_FIRST_SUFFIX, &(struct slice){0}))
            return cli_usage(NULL, "an ACL covers all partitions of a topic: omit '%s'",
                             strrchr(name, '#'));
    }
    return CLI_DONE;
}

/* ---- Verbs */

static void print_acl(struct rows *r, const struct acl *a) {
    if (acl_check(a, NULL)) return;
    rows_bytes(r, "principal", a->principal);
    rows_text(r, "permission", a->permission == ACL_DENY ? "DENY" : "ALLOW");
    rows_text(r, "operation", acl_operation_name(a->operation));
    rows_text(r, "type", acl_resource_name(a->resource));
    rows_text(r, "pattern", a->pattern == ACL_PREFIXED ? "PREFIXED" : "LITERAL");
    rows_bytes(r, "name", a->name);
    rows_bytes(r, "host", a->host);
    rows_end(r);
}

#define TITLES "PRINCIPAL\tPERMISSION\tOPERATION\tTYPE\tPATTERN\tNAME\tHOST"

/* Lists the ACLs of the options. Without rights or resources, those are filters. */
static struct acl *expand(struct kafka_caller *k, const struct acl_options *o, size_t *n) {
    struct acl *all = kafka_allocate(&k->arena, (o->n + 1) * ACL_OPERATIONS, sizeof *all);
    bool has_rights = o->operations || o->presets;
    *n = 0;
    for (size_t i = 0; all && i < max_u64(o->n, 1); i++) {
        struct acl a = o->n ? o->resources[i] : (struct acl){ACL_ANY, .pattern = ACL_ANY};
        unsigned set = has_rights ? operations_for(o, a.resource) : ACL_BIT(ACL_ANY);
        if (o->principal[0]) a.principal = slice_of_text(o->principal);
        if (o->host || has_rights) a.host = slice_of_text(o->host ? o->host : "*");
        a.permission = o->denies ? ACL_DENY : has_rights ? ACL_ALLOW : ACL_ANY;
        for (a.operation = ACL_ANY; a.operation < ACL_OPERATIONS; a.operation++)
            if (set & ACL_BIT(a.operation)) all[(*n)++] = a;
    }
    if (!all) (void)error_no_memory(&k->err, "a request");
    return all;
}

#define FIELDS_OF(a)                                                                               \
    (a).resource, (a).name, (a).pattern, (a).principal, (a).host, (a).operation, (a).permission

#define NO_EFFECT "this DENY would have no effect: "

/* Fails if a DENY would have no effect. The name of its resource still has the * of a prefix. */
static replog_status check_denial(struct kafka_caller *k, const struct acl *a, bool is_known) {
    const char *name = is_known ? "*" : (const char *)a->principal.data + strlen(ACL_USER_PREFIX);
    const struct kafka_check_access_request request = {
        slice_of_text(name), slice_of_text(""), ACL_DESCRIBE, a->resource,
        a->resource == ACL_TOPIC ? slice_of_text((const char *)a->name.data) : a->name};
    struct kafka_check_access_reply reply;
    if (kafka_call_check_access(k, &request, &reply)) return k->err.status;
    if (reply.flaws.n == 0) return REPLOG_OK;
    const struct slice flaw = reply.flaws.items->name;
    return kafka_call_fail(k, REPLOG_FAILED_PRECONDITION, NO_EFFECT "%.*s", (int)flaw.size_bytes,
                           (const char *)flaw.data);
}

static replog_status add(struct kafka_caller *k, const struct acl *all, size_t n, struct rows *r) {
    struct kafka_create_acls_request request;
    struct kafka_create_acls_reply reply;
    if (!KAFKA_FILL(&k->arena, request.creations, n)) return error_no_memory(&k->err, "a request");
    for (size_t i = 0; i < n; i++) {
        if (acl_check(&all[i], &k->err)) return k->err.status;
        bool has_new_name = i == 0 || all[i].name.data != all[i - 1].name.data;
        if (all[i].permission == ACL_DENY && has_new_name && check_denial(k, &all[i], false))
            return k->err.status;
        request.creations.items[i] = (struct kafka_acl_creation){FIELDS_OF(all[i])};
    }
    if (kafka_call_create_acls(k, &request, &reply)) return k->err.status;
    rows_list(r, "", TITLES);
    for (size_t i = 0; i < n; i++) print_acl(r, &all[i]);
    return REPLOG_OK;
}

static replog_status delete_acls(struct kafka_caller *k, const struct acl *all, size_t n,
                                 struct rows *r) {
    struct kafka_delete_acls_request request;
    struct kafka_delete_acls_reply reply;
    size_t n_deleted = 0;
    if (!KAFKA_FILL(&k->arena, request.filters, n)) return error_no_memory(&k->err, "a request");
    for (size_t i = 0; i < n; i++)
        request.filters.items[i] = (struct kafka_acl_filter){FIELDS_OF(all[i])};
    if (kafka_call_delete_acls(k, &request, &reply)) return k->err.status;
    for (size_t i = 0; i < reply.filter_results.n; i++)
        for (size_t m = 0; m < reply.filter_results.items[i].matching_acls.n; m++) {
            const struct kafka_deleted_acl *d =
                &reply.filter_results.items[i].matching_acls.items[m];
            if (!n_deleted++) rows_list(r, "", TITLES);
            print_acl(r, &(struct acl){d->resource_type, d->resource_name, d->pattern_type,
                                       d->principal, d->host, d->operation, d->permission_type});
        }
    return n_deleted || k->was_repeated
               ? REPLOG_OK
               : kafka_call_fail(k, REPLOG_NOT_FOUND,
                                 "no ACL has exactly these names: see 'replog acl list'");
}

/* Other tools store a name as it was typed. Such an ACL is deleted in place of the plain name's. */
static replog_status delete_typed(struct kafka_caller *k, const struct acl_options *o,
                                  struct acl *all, size_t n, struct rows *r) {
    char typed[sizeof o->principal];
    bool has_prefix = strncmp(o->typed, ACL_USER_PREFIX, strlen(ACL_USER_PREFIX)) == 0;
    (void)snprintf(typed, sizeof typed, "%s%s", has_prefix ? "" : ACL_USER_PREFIX, o->typed);
    for (size_t i = 0; i < n; i++) all[i].principal = slice_of_text(typed);
    replog_status status = delete_acls(k, all, n, r);
    if (status != REPLOG_NOT_FOUND || strcmp(typed, o->principal) == 0) return status;
    for (size_t i = 0; i < n; i++) all[i].principal = slice_of_text(o->principal);
    return delete_acls(k, all, n, r);
}

static bool is_wanted(const struct acl *filters, size_t n, const struct acl *acl) {
    for (size_t i = 0; i < n; i++) {
        struct acl filter = filters[i];
        filter.pattern = ACL_MATCH;
        if (acl_matches(&filter, acl)) return true;
    }
    return false;
}

static replog_status list(struct kafka_caller *k, const struct acl *filters, size_t n,
                          struct rows *r) {
    const struct kafka_describe_acls_request request = {
        ACL_ANY, {0}, ACL_ANY, filters->principal, {0}, ACL_ANY, ACL_ANY};
    struct kafka_describe_acls_reply reply;
    if (kafka_call_describe_acls(k, &request, &reply)) return k->err.status;
    rows_list(r, "", TITLES);
    for (size_t i = 0; i < reply.resources.n; i++)
        for (size_t m = 0; m < reply.resources.items[i].acls.n; m++) {
            const struct kafka_acl_resource *of = &reply.resources.items[i];
            const struct kafka_acl_description *d = &of->acls.items[m];
            const struct acl acl = {of->resource_type, of->resource_name, of->pattern_type,
                                    d->principal,      d->host,           d->operation,
                                    d->permission_type};
            if (is_wanted(filters, n, &acl)) print_acl(r, &acl);
        }
    return REPLOG_OK;
}

static void print_entries(struct rows *r, const char *title, const struct kafka_name *items,
                          size_t n) {
    rows_list(r, "", title);
    for (size_t i = 0; i < n; i++) {
        rows_bytes(r, "entry", items[i].name);
        rows_end(r);
    }
}

static replog_status confirm(struct kafka_caller *k, bool is_sure, struct rows *r) {
    struct kafka_confirm_access_request request = {0};
    struct kafka_confirm_access_reply reply;
    if (kafka_call_confirm_access(k, &request, &reply)) return k->err.status;
    print_entries(r, "UNCONFIRMED", reply.entries.items, reply.entries.n);
    if (reply.entries.n == 0) return REPLOG_OK;
    (void)cli_flush();
    if (!is_sure && confirm_is_possible()) {
        (void)fprintf(stderr, "Anybody could have made these. Let them count under TLS? [y/N] ");
        is_sure = confirm_answer();
    }
    request.seq = reply.seq;
    return is_sure
               ? kafka_call_confirm_access(k, &request, &reply)
               : kafka_call_fail(
                     k, REPLOG_FAILED_PRECONDITION,
                     "nothing is confirmed: delete the entries that you do not know, then add --yes");
}

/* Returns CLI_DONE if the words are OPERATION TYPE [RESOURCE]. */
static int parse_question(int n, char **words, struct kafka_check_access_request *q) {
    for (int64_t type = ACL_TOPIC; n > 1 && type <= ACL_TXN; type++)
        if (is_spelling(words[1], acl_resource_name(type))) q->resource_type = type;
    if (!q->resource_type || n != (q->resource_type == ACL_CLUSTER ? 2 : 3))
        return cli_usage(
            NULL,
            "expected NAME OPERATION, and topic NAME, group NAME, transactional-id NAME or cluster");
    q->resource_name = slice_of_text(n == 3 ? words[2] : ACL_CLUSTER_NAME);
    if (!(q->operation = find_operation(words[0]))) return CLI_USAGE;
    if (acl_operations_of((enum acl_resource)q->resource_type) & ACL_BIT(q->operation))
        return CLI_DONE;
    return cli_usage(NULL, "no request needs %s on a %s", acl_operation_name(q->operation),
                     acl_resource_name(q->resource_type));
}

static replog_status check(struct kafka_caller *k, const struct kafka_check_access_request *q,
                           struct rows *r, bool *is_denied) {
    struct kafka_check_access_reply reply;
    if (kafka_call_check_access(k, q, &reply)) return k->err.status;
    const char *verdict = reply.is_permitted ? "permitted" : "denied";
    *is_denied = !reply.is_permitted;
    if (!r->is_json) {
        char reason[2048], shown[sizeof reason];
        (void)snprintf(reason, sizeof reason, "%.*s", (int)reply.reason.size_bytes,
                       (const char *)reply.reason.data);
        visible_copy(shown, sizeof shown, reason);
        (void)printf("%s: %s\n", verdict, shown);
        return REPLOG_OK;
    }
    rows_list(r, "", "");
    rows_text(r, "verdict", verdict);
    rows_bytes(r, "reason", reply.reason);
    rows_end(r);
    return REPLOG_OK;
}

/* ---- The command */

/* Returns CLI_DONE if the verb has the options and arguments that it needs. */
static int check_usage(enum verb verb, int n, char **words, struct acl_options *o) {
    bool has_rights = o->operations || o->presets;
    if (n == 0 && verb != LIST && verb != CONFIRM) return cli_usage(NULL, "missing NAME");
    if (verb != CHECK && n > (verb != CONFIRM))
        return cli_usage(NULL, "unexpected argument '%.200s': put * into quotes", words[n - 1]);
    if ((o->is_sure && verb != CONFIRM) ||
        (o->takes_all && (verb != DELETE || o->n || has_rights)) ||
        (verb >= CHECK && (o->n || has_rights || o->denies)) || (verb == CONFIRM && o->host))
        return cli_usage(NULL, "an option does not belong to this verb: see 'replog acl --help'");
    if (verb == DELETE && !o->n && !o->takes_all && !has_rights)
        return cli_usage(NULL, "name a RESOURCE, or add --all");
    if (n > 0) {
        const struct slice name = password_plain_name(o->typed = words[0]);
        if (name.size_bytes == 0 || name.size_bytes > ACL_MAX_TEXT_BYTES)
            return cli_usage(NULL, "a NAME has 1 to 255 bytes");
        (void)snprintf(o->principal, sizeof o->principal, ACL_USER_PREFIX "%.*s",
                       (int)name.size_bytes, (const char *)name.data);
    }
    if (verb == ADD && check_names(o)) return CLI_USAGE;
    return verb == ADD || has_rights ? check_rights(o) : CLI_DONE;
}

static int run(struct cli *cli, enum verb verb, const struct acl_options *o,
               const struct kafka_check_access_request *q) {
    static const char *const names[] = {"add", "delete", "list", "check", "confirm"};
    struct kafka_caller k = kafka_caller_of(cli, "acl", names[verb]);
    struct rows rows = {.is_json = cli->json};
    bool is_denied = false;
    size_t n;
    struct acl *all = expand(&k, o, &n);
    replog_status status = !all              ? k.err.status
                           : verb == CONFIRM ? confirm(&k, o->is_sure, &rows)
                           : verb == CHECK   ? check(&k, q, &rows, &is_denied)
                           : verb == DELETE  ? delete_typed(&k, o, all, n, &rows)
                                             : (verb == ADD ? add : list)(&k, all, n, &rows);
    rows_close(&rows);
    kafka_arena_free(&k.arena);
    if (status) return cli_failed(status, k.err.text);
    if (verb == ADD && (o->presets & CONSUMER) && !(o->types & 1u << ACL_GROUP) && !o->denies)
        (void)fprintf(
            stderr,
            "replog: warning: a consumer in one of Kafka's groups also needs --group NAME\n");
    return is_denied ? CLI_FAILED : CLI_DONE;
}

/* Adds an ENTRY to the request. Splits it into words, to which the request then points. Sets *known
 * to its NAME, unless it is a DENY. */
static int take_entry(struct kafka_caller *k, char *entry, struct buffer *users,
                      struct buffer *acls, const char **known) {
    static struct acl_options o;
    char **words = kafka_allocate(&k->arena, strlen(entry) + 1, sizeof *words);
    char *principal = kafka_allocate(&k->arena, 1, sizeof o.principal);
    int n_words = 0;
    size_t n = 0;
    if (!words || !principal) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    for (char *word; (word = strsep(&entry, " \t\r\n"));)
        if (*word) words[n_words++] = word;
    o = (struct acl_options){0};
    optind = opterr = 0;
    bool is_valid = n_words > 0 && password_is_for_name(words[0]);
    for (int option; is_valid && (option = getopt_long(n_words, words, "", own, NULL)) != -1;)
        is_valid = take_option(&o, option);
    if (!is_valid || optind < n_words)
        return cli_usage(NULL,
                         "an ENTRY is a user's NAME, perhaps with options of add, in one argument");
    buffer_append(users, &(struct kafka_name){slice_of_text(words[0])}, sizeof(struct kafka_name));
    *known = o.denies ? "" : words[0];
    if (n_words == 1) return CLI_DONE;
    if (check_usage(ADD, 1, words, &o)) return CLI_USAGE;
    struct acl *all = expand(k, &o, &n);
    memcpy(principal, o.principal, sizeof o.principal);
    for (size_t i = 0; i < n; i++) {
        all[i].principal = slice_of_text(principal);
        buffer_append(acls, &(struct kafka_acl_creation){FIELDS_OF(all[i])},
                      sizeof(struct kafka_acl_creation));
    }
    return all ? CLI_DONE : cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
}

/* Checks the DENYs as add does. The n names count as users, which may get their passwords later. */
static replog_status check_denials(struct kafka_caller *k,
                                   const struct kafka_apply_access_request *request,
                                   const char *const *known, int n) {
    for (size_t i = 0; i < request->acls.n; i++) {
        const struct kafka_acl_creation *c = &request->acls.items[i];
        if (c->permission_type != ACL_DENY ||
            (i > 0 && c->resource_name.data == c[-1].resource_name.data &&
             c->principal.data == c[-1].principal.data))
            continue;
        const char *name = (const char *)c->principal.data + strlen(ACL_USER_PREFIX), *like = NULL;
        for (int m = 0; m < n && !(like && strcmp(like, name) == 0); m++)
            if (strcasecmp(known[m], name) == 0) like = known[m];
        if (like && strcmp(like, name) != 0)
            return kafka_call_fail(k, REPLOG_FAILED_PRECONDITION,
                                   NO_EFFECT "write exactly \"%s\", or also list \"%s\" alone",
                                   like, name);
        const struct acl a = {c->resource_type, c->resource_name, .principal = c->principal};
        if (check_denial(k, &a, like != NULL)) return k->err.status;
    }
    return REPLOG_OK;
}

static int apply(struct cli *cli, const struct acl_options *o, int n, char **entries) {
    struct buffer users = {0}, acls = {0};
    struct kafka_apply_access_reply reply;
    struct rows rows = {.is_json = cli->json};
    if (!o->is_sure || o->n || o->operations || o->presets || o->denies || o->host || o->takes_all)
        return cli_usage(
            NULL,
            "apply revokes what it does not list, so it needs --yes. Put all other options into an ENTRY");
    int failed = cli_connect(cli, NULL);
    struct kafka_caller k = kafka_caller_of(cli, "acl", "apply");
    const char **known = kafka_allocate(&k.arena, (size_t)n + 1, sizeof *known);
    for (int i = 0; i < n && known && !failed; i++)
        failed = take_entry(&k, entries[i], &users, &acls, &known[i]);
    const struct kafka_apply_access_request request = {
        {(void *)users.data, users.size_bytes / sizeof(struct kafka_name)},
        {(void *)acls.data, acls.size_bytes / sizeof(struct kafka_acl_creation)}};
    if (!failed && (!known || users.failed || acls.failed))
        failed = cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    if (!failed &&
        (check_denials(&k, &request, known, n) || kafka_call_apply_access(&k, &request, &reply)))
        failed = cli_failed(k.err.status, k.err.text);
    if (!failed) print_entries(&rows, "REVOKED", reply.revoked.items, reply.revoked.n);
    rows_close(&rows);
    kafka_arena_free(&k.arena);
    buffer_free(&users);
    buffer_free(&acls);
    return failed;
}

int cmd_acl(struct cli *cli, int argc, char **argv) {
    static struct acl_options o;
    struct kafka_check_access_request question = {0};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;)
        if (!take_option(&o, option)) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    int verb = verb_find(argv[optind], "add delete list check confirm apply"),
        n = argc - optind - 1;
    if (verb == APPLY) return apply(cli, &o, n, argv + optind + 1);
    if (verb < 0 || check_usage((enum verb)verb, n, argv + optind + 1, &o)) return CLI_USAGE;
    if (verb == CHECK) {
        if (parse_question(n - 1, argv + optind + 2, &question)) return CLI_USAGE;
        question.user = slice_of_text(o.principal + strlen(ACL_USER_PREFIX));
        question.host = slice_of_text(o.host ? o.host : "");
    }
    int failed = cli_connect(cli, NULL);
    return failed ? failed : run(cli, (enum verb)verb, &o, &question);
}
