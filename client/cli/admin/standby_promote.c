/* Requests the plan from any member, and then from its founder, which also carries it out. */
#include "client/cli/admin/standby_promote.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/cli/admin/confirm.h"
#include "client/cli/common/direct.h"
#include "record/config.h"
#include "replog.pb-c.h"
#include "wire/admin/status.h"
#include "wire/message.h"

enum {
    RETRY_MS = 100,
    CALL_MS = 45000, /* the comparison of an archive takes up to 30 s */
    START_MS = 60000,
    STRAGGLER_MS = 5000 /* after this time with a leader, absent members are named */
};

struct promotion {
    struct cli cli; /* for direct calls */
    struct promote_options options;
    struct status_reply old;
    uint64_t asked_id;
    const char *address;            /* of that member */
    Replog__V1__PromoteReply *plan; /* its last reply */
    /* From the plan that the operator has seen. */
    uint64_t announced_seq, announced[CONFIG_MAX_MEMBERS];
    size_t n_announced;
    uint64_t limit_ms;
};

static void forget_plan(struct promotion *p) {
    if (p->plan) replog__v1__promote_reply__free_unpacked(p->plan, NULL);
    p->plan = NULL;
}

static void choose_member(struct promotion *p, uint64_t id) {
    if (id == p->asked_id) return;
    p->asked_id = id;
    for (uint32_t i = 0; i < p->old.cluster.n_members; i++)
        if (p->old.cluster.members[i].id == id) p->address = p->old.cluster.members[i].address;
}

/* Calls the chosen member, and then the founder that it names, until a member names itself. */
static replog_status call(struct promotion *p, uint64_t cluster_id, replog_error *err) {
    const Replog__V1__PromoteRequest request =
        MESSAGE(promote_request, .cluster_id = cluster_id, .accept_loss = p->options.accepts_loss);
    for (uint32_t n = 0; n <= p->old.cluster.n_members; n++) {
        ProtobufCMessage *reply = NULL;
        forget_plan(p);
        replog_status status = direct_call(&p->cli, p->address, &replog__v1__admin__descriptor,
                                           "Promote", &request.base, &reply, err);
        if (status) return status;
        p->plan = (Replog__V1__PromoteReply *)(void *)reply;
        if (p->plan->is_done || p->plan->old_cluster_runs || p->plan->founder == p->asked_id)
            return REPLOG_OK;
        if (p->plan->last_seq < p->announced_seq)
            return error_set(err, REPLOG_FAILED_PRECONDITION,
                             "the plan has changed, and would now lose more records");
        choose_member(p, p->plan->founder);
    }
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "the standbys name different founders: repair the network between them");
}

/* ---- The plan */

static void print_ids(FILE *out, const uint64_t *ids, size_t n) {
    for (size_t i = 0; i < n; i++) fprintf(out, "%s%" PRIu64, i ? ", " : "", ids[i]);
}

static void describe(FILE *out, const Replog__V1__PromoteReply *plan) {
    char time[CLI_TIME_BYTES] = "an unknown time";
    if (plan->complete_us) cli_format_time(plan->complete_us, time);
    fprintf(out, "Members of the new cluster: ");
    print_ids(out, plan->members, plan->n_members);
    fprintf(out,
            ". It continues the log of standby %" PRIu64 " after seq %" PRIu64 ".\n"
            "May be lost: all that the old cluster has acknowledged after %s.\n"
            "That includes changes of users and ACLs. Sessions end.\n",
            plan->founder, plan->last_seq, time);
    if (plan->n_left_out) {
        fprintf(out, "Left out, because they do not answer, or cannot follow that log: ");
        print_ids(out, plan->left_out, plan->n_left_out);
        fprintf(out, ". They may have later records, so keep their directories.\n");
    }
    if (plan->archive_warning[0]) fprintf(out, "Warning: %s.\n", plan->archive_warning);
    if (!plan->old_cluster_runs)
        fprintf(out,
                "Voters that are only cut off accept appends until they reach the new cluster.\n");
    (void)fflush(out);
}

static void json_ids(struct buffer *b, const char *name, const uint64_t *ids, size_t n) {
    json_open_array(b, name);
    for (size_t i = 0; i < n; i++) json_number_member(b, NULL, ids[i]);
    json_close_array(b);
}

static void json_plan(struct buffer *b, const Replog__V1__PromoteReply *plan) {
    json_open_object(b, NULL);
    json_members(b, JSON_NUMBER("founder", plan->founder), JSON_NUMBER("last_seq", plan->last_seq),
                 JSON_NUMBER("complete_us", plan->complete_us),
                 JSON_BOOL("old_cluster_runs", plan->old_cluster_runs != 0),
                 JSON_UTF8("archive_warning", plan->archive_warning));
    json_ids(b, "members", plan->members, plan->n_members);
    json_ids(b, "left_out", plan->left_out, plan->n_left_out);
}

/* Returns CLI_DONE if the founder would carry the plan out. */
static int check(const Replog__V1__PromoteReply *plan) {
    if (plan->old_cluster_runs)
        return cli_failed(REPLOG_FAILED_PRECONDITION,
                          "the cluster still runs: it has a leader, or a majority of its voters "
                          "answers. Use 'replog standby switch', or stop the voters first");
    if (!plan->archive_warning[0]) return CLI_DONE;
    return cli_failedf(REPLOG_FAILED_PRECONDITION,
                       "the standbys are not promoted, because %s. Use 'replog restore', or go on "
                       "without the archive with --accept-loss",
                       plan->archive_warning);
}

static int confirm(void) {
    if (confirm_is_possible()) {
        fprintf(stderr, "Promote the standbys? This cannot be undone. [y/N] ");
        if (confirm_answer()) return CLI_DONE;
    }
    return cli_failed(REPLOG_CANCELLED,
                      "nothing has changed: answer y on a terminal, or use --yes");
}

/* ---- Carrying it out */

/* The founder ends the call by its restart. */
static int found(struct promotion *p, uint64_t end_ms) {
    const uint64_t old_id = p->plan->cluster_id;
    p->announced_seq = p->plan->last_seq;
    p->n_announced = min_u64(p->plan->n_members, CONFIG_MAX_MEMBERS);
    for (size_t i = 0; i < p->n_announced; i++) p->announced[i] = p->plan->members[i];
    for (replog_error err;; thread_sleep_ms(RETRY_MS)) {
        replog_status status = call(p, old_id, &err);
        if (!status && p->plan->is_done) return CLI_DONE;
        if (!status && check(p->plan)) return CLI_FAILED;
        bool may_pass = status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED;
        if (status && (!may_pass || clock_mono_ms() >= end_ms))
            return cli_failedf(status, "%s: %s. Repeating the command continues the promotion",
                               p->address, err.text);
    }
}

/* Returns an announced member that does not serve the cluster, or 0. */
static uint64_t find_missing(const struct promotion *p, const replog_cluster_status *s) {
    for (size_t k = 0; k < p->n_announced; k++) {
        bool serves = false;
        for (const replog_member_status *m = s->members; m < s->members + s->n_members; m++)
            serves |= m->id == p->announced[k] && m->online && m->commit_seq >= s->config_seq;
        if (!serves) return p->announced[k];
    }
    return 0;
}

// NOLINTBEGIN(clang-analyzer-core.NullDereference): only a failure leaves no plan

/* Waits for a leader, and a short time for the other members. */
static int await_members(struct promotion *p, uint64_t end_ms) {
    struct cli founder = p->cli;
    replog_cluster_status s;
    founder.endpoints = p->address;
    founder.cluster_id = 0;
    uint64_t missing = 0;
    do {
        if (!cli_poll_cluster(&founder, &s, &(replog_error){0}) &&
            s.cluster_id == p->plan->cluster_id && s.leader && s.commit_seq >= s.config_seq) {
            if (!(missing = find_missing(p, &s))) return CLI_DONE;
            end_ms = min_u64(end_ms, clock_mono_ms() + STRAGGLER_MS);
        }
        thread_sleep_ms(RETRY_MS);
    } while (clock_mono_ms() < end_ms);
    if (missing) {
        fprintf(stderr,
                "warning: member %" PRIu64 " does not serve the new cluster: see 'replog status'\n",
                missing);
        return CLI_DONE;
    }
    return cli_failedf(REPLOG_DEADLINE_EXCEEDED,
                       "cluster %016" PRIx64 " exists, but has no leader yet: see 'replog status'",
                       p->plan->cluster_id);
}

static int run(struct promotion *p, struct buffer *json) {
    replog_error err;
    const struct promote_options *o = &p->options;
    replog_status outcome = call(p, 0, &err);
    if (outcome) return cli_failedf(outcome, "%s: %s", p->address, err.text);
    json_plan(json, p->plan);
    const bool acts = !o->is_dry_run && !p->plan->is_done, asks = acts && !o->is_confirmed;
    int status = acts && p->plan->old_cluster_runs ? check(p->plan) : CLI_DONE;
    if (status) return status;
    if (!p->plan->is_done && (asks || !p->cli.json)) describe(asks ? stderr : stdout, p->plan);
    if (acts) status = check(p->plan);
    if (!status && asks) status = confirm();
    const uint64_t end_ms = clock_mono_ms() + p->limit_ms;
    if (!status && acts) status = found(p, end_ms);
    return status || o->is_dry_run ? status : await_members(p, end_ms);
}

int standby_promote(struct cli *cli, struct promote_options options) {
    struct promotion p = {.options = options, .address = ""};
    struct buffer json = {0};
    int status = cli_ask_cluster(cli, &p.old, NULL, NULL);
    if (status) return status;
    choose_member(&p, p.old.answered_by);
    if (cli_one_endpoint(cli)) p.address = cli->endpoints; /* it may be a tunnel */
    p.cli = *cli;
    p.limit_ms = cli->timeout_ms ? cli->timeout_ms : START_MS;
    if (!p.cli.timeout_ms) p.cli.timeout_ms = CALL_MS;
    status = run(&p, &json);
    if (!status && cli->json) {
        json_members(&json, JSON_BOOL("promoted", p.plan->is_done != 0),
                     JSON_ID("cluster", p.plan->cluster_id));
        cli_finish_object(&json);
    } else if (!status && p.plan->is_done) {
        printf("the standbys are promoted, and form cluster %016" PRIx64 "\n", p.plan->cluster_id);
    } else if (!status) {
        printf("dry run: nothing has changed%s\n",
               p.plan->old_cluster_runs ? ". A promotion would be refused while the voters run"
                                        : "");
    }
    buffer_free(&json);
    forget_plan(&p);
    return status;
}

// NOLINTEND(clang-analyzer-core.NullDereference)
