/* replog standby: shows the standbys, and switches to them. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/thread.h"
#include "client/cli/admin/standby_promote.h"
#include "client/cli/common/table.h"
#include "client/cli/common/verbs.h"
#include "client/lib/calls/probe.h"

const char help_standby[] =
    "usage: replog standby status\n"
    "       replog standby switch [--to ID] [--fewer-voters]\n"
    "       replog standby promote [--dry-run] [--yes] [--accept-loss]\n"
    "\n"
    "Standbys follow the log in another region, and no append waits for them. Add them\n"
    "with 'replog member add ID --standby'.\n"
    "\n"
    "  status   shows each standby's lag, and what a loss of the voters would cost\n"
    "  switch   makes the standbys voters, and the voters standbys, while clients run. It\n"
    "           loses nothing. If a switch is in progress, it waits for that one\n"
    "  promote  makes a new cluster of the standbys, after the loss of the voters. It first\n"
    "           prints what may be lost, then asks. It needs a majority of the standbys,\n"
    "           and refuses while a majority of the voters answers. Repeat it after an\n"
    "           interruption. With TLS, it needs a certificate or a token with the role\n"
    "           admin, because passwords need a leader\n"
    "\n"
    "      --to ID         names the new region by any of its members, and changes nothing if\n"
    "                      that one votes already. Without it, a second switch moves back\n"
    "      --fewer-voters  also switches if there are fewer standbys than voters\n"
    "      --dry-run       only prints the plan, also while the voters run\n"
    "      --yes           does not ask; necessary without a terminal\n"
    "      --accept-loss   promotes although the archive has later records, or may have some\n"
    "\n"
    "JSON:\n"
    "status prints one object.\n"
    "  loss_ms             the last milliseconds of records that a promotion may lose; null\n"
    "                      if no majority of the standbys, or no complete one, is known\n"
    "  standbys[].id       the number of the member\n"
    "  standbys[].address  its address for clients\n"
    "  standbys[].state    as in 'replog member list'\n"
    "  standbys[].online   false if it is absent\n"
    "  standbys[].lag_ms   the same time for this standby; null if it is unknown\n"
    "\n"
    "switch prints one object.\n"
    "  leader    the number of the new leader\n"
    "  voters    the numbers of the voters\n"
    "  standbys  those of the standbys\n"
    "\n"
    "promote prints one object. If it was done before, only the last two fields are set.\n"
    "  founder           the standby whose log the new cluster continues\n"
    "  last_seq          the end of that log\n"
    "  complete_us       it has all records that were acknowledged up to this time, in\n"
    "                    microseconds since 1970; 0: unknown\n"
    "  old_cluster_runs  true if a promotion would be refused, because the voters run\n"
    "  archive_warning   a text if the archive has later records, or may have some\n"
    "  members           the numbers of the new cluster's members\n"
    "  left_out          those of the other standbys\n"
    "  promoted          false after --dry-run\n"
    "  cluster           the id of the new cluster; after --dry-run, of the old one\n";

enum { LOOK_EVERY_MS = 100, SWITCH_MS = 60000 };

static bool has_role(const replog_member_status *m, const char *role) {
    return strcmp(m->role, role) == 0;
}

/* Returns a member with that role, and with that id unless it is 0; or NULL. */
static const replog_member_status *find(const replog_cluster_status *s, const char *role,
                                        uint64_t id) {
    for (const replog_member_status *m = s->members; m < s->members + s->n_members; m++)
        if (has_role(m, role) && (!id || m->id == id)) return m;
    return NULL;
}

static int has_none(void) {
    return cli_failed(REPLOG_FAILED_PRECONDITION,
                      "the cluster has no standby that has caught up: add one with 'replog member "
                      "add ID --standby --wait'");
}

/* ---- Status. A lag is in ms, plus 1. */

/* Returns the lag of the best standby, or 0. A standby that is cut off from the asked member may
 * still run, but a promotion needs a majority of them. */
static uint64_t find_loss(const struct status_reply *s, bool *has_majority) {
    unsigned n = 0, n_online = 0;
    uint64_t least = 0;
    for (uint32_t i = 0; i < s->cluster.n_members; i++) {
        const replog_member_status *m = &s->cluster.members[i];
        uint64_t lag = s->places[i].standby_lag;
        if (!has_role(m, "standby")) continue;
        n++;
        n_online += m->online;
        if (m->online && lag && (!least || lag < least)) least = lag;
    }
    *has_majority = 2 * n_online > n;
    return *has_majority ? least : 0;
}

static struct offset_text lag_text(uint64_t lag) {
    return lag ? time_offset_text((int64_t)lag - 1) : (struct offset_text){"unknown"};
}

static int status(const struct cli *cli, const struct status_reply *s) {
    struct buffer b = {0};
    bool has_majority;
    const uint64_t loss = find_loss(s, &has_majority);
    if (!find(&s->cluster, "standby", 0)) return has_none();
    if (cli->json) {
        json_open_object(&b, NULL);
        json_optional_member(&b, "loss_ms", loss, loss - 1);
        json_open_array(&b, "standbys");
    }
    table_begin(cli->json, ">ID\tADDRESS\tSTATE\t>LAG");
    for (uint32_t i = 0; i < s->cluster.n_members; i++) {
        const replog_member_status *m = &s->cluster.members[i];
        const uint64_t lag = s->places[i].standby_lag;
        if (!has_role(m, "standby")) continue;
        if (!cli->json) {
            buffer_clear(&b);
            buffer_printf(&b, "%" PRIu64 "\t%s\t%s\t%s", m->id, m->address, m->state,
                          lag_text(lag).text);
            cli_print(&b);
            continue;
        }
        json_open_object(&b, NULL);
        json_members(&b, JSON_NUMBER("id", m->id), JSON_UTF8("address", m->address),
                     JSON_UTF8("state", m->state), JSON_BOOL("online", m->online));
        json_optional_member(&b, "lag_ms", lag, lag - 1);
        json_close_object(&b);
    }
    if (cli->json) {
        json_close_array(&b);
        cli_finish_object(&b);
        return CLI_DONE;
    }
    buffer_free(&b);
    table_end();
    if (loss && !s->cluster.leader)
        printf("No leader is known. A promotion may lose the records of up to the last %s.\n",
               lag_text(loss).text);
    else if (loss)
        printf("A loss of the voters would cost the records of up to the last %s.\n",
               lag_text(loss).text);
    else
        puts(has_majority
                 ? "The cost of a loss is unknown: see 'replog standby promote --dry-run'."
                 : "A promotion may not be possible now: no majority of the standbys answers.");
    return CLI_DONE;
}

/* ---- Switch */

static void print_role(struct buffer *b, const replog_cluster_status *s, const char *role,
                       const char *name, bool is_json) {
    const char *separator = " ";
    if (is_json)
        json_open_array(b, name);
    else
        buffer_printf(b, "; %s:", name);
    for (const replog_member_status *m = s->members; m < s->members + s->n_members; m++) {
        if (!has_role(m, role)) continue;
        if (is_json)
            json_number_member(b, NULL, m->id);
        else
            buffer_printf(b, "%s%" PRIu64, separator, m->id);
        separator = ", ";
    }
    if (is_json) json_close_array(b);
}

static int print_switched(const struct cli *cli, const replog_cluster_status *s) {
    struct buffer b = {0};
    if (cli->json) {
        json_open_object(&b, NULL);
        json_number_member(&b, "leader", s->leader);
    } else {
        buffer_printf(&b, "member %" PRIu64 " leads", s->leader);
    }
    print_role(&b, s, "voter", "voters", cli->json);
    print_role(&b, s, "standby", "standbys", cli->json);
    if (cli->json) json_close_object(&b);
    cli_print(&b);
    buffer_free(&b);
    return CLI_DONE;
}

static int await_switch(const struct cli *cli, uint64_t id) {
    replog_cluster_status s;
    const uint64_t end_ms = clock_mono_ms() + (cli->timeout_ms ? cli->timeout_ms : SWITCH_MS);
    for (; clock_mono_ms() < end_ms; thread_sleep_ms(LOOK_EVERY_MS))
        if (!replog_get_status(cli->client, cli->timeout_ms, &s, NULL) && s.leader &&
            s.commit_seq >= s.config_seq && find(&s, "voter", id) && find(&s, "voter", s.leader))
            return print_switched(cli, &s);
    return cli_failedf(REPLOG_DEADLINE_EXCEEDED,
                       "the switch has not ended. It goes on while a majority of each region is "
                       "connected: repeat the command with --to %" PRIu64
                       ". If the old region is lost, use 'replog standby promote'",
                       id);
}

/* During a switch, no member has the role of a voter. */
static int switch_to(const struct cli *cli, const replog_cluster_status *s, uint64_t id,
                     bool may_shrink) {
    const bool has_begun = !find(s, "voter", 0);
    const replog_member_status *m = find(s, has_begun ? "joining" : "standby", id);
    if (!m && id) m = find(s, "voter", id);
    if (!m && id)
        return cli_failedf(
            REPLOG_FAILED_PRECONDITION,
            "member %" PRIu64 " is no standby that has caught up: see 'replog member list'", id);
    if (!m) return has_none();
    const replog_change change = {.change = may_shrink ? REPLOG_MEMBER_SWITCH_TO_FEWER
                                                       : REPLOG_MEMBER_SWITCH,
                                  .id = m->id,
                                  .incarnation = m->incarnation};
    replog_error err;
    replog_status outcome = replog_change_member(cli->client, &change, cli->timeout_ms, NULL, &err);
    if (outcome && !s->leader)
        return cli_failedf(outcome, "%s. If the voters are lost, use 'replog standby promote'",
                           err.text);
    return outcome ? cli_failed(outcome, err.text) : await_switch(cli, m->id);
}

enum { STATUS, SWITCH, PROMOTE };

int cmd_standby(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {
        {"to", required_argument, NULL, 't'},    {"fewer-voters", no_argument, NULL, 'f'},
        {"dry-run", no_argument, NULL, 'd'},     {"yes", no_argument, NULL, 'y'},
        {"accept-loss", no_argument, NULL, 'l'}, {0}};
    struct promote_options promote = {0};
    uint64_t id = 0;
    bool may_shrink = false;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?' || (option == 't' && !cli_number("--to", optarg, 1, UINT64_MAX, &id)))
            return CLI_USAGE;
        may_shrink |= option == 'f';
        promote.is_dry_run |= option == 'd';
        promote.is_confirmed |= option == 'y';
        promote.accepts_loss |= option == 'l';
    }
    if (cli->help) return CLI_DONE;
    int verb = verb_find(argv[optind++], "status switch promote");
    if (verb < 0) return CLI_USAGE;
    if (optind < argc) return cli_usage("standby", "unexpected argument '%s'", argv[optind]);
    if (verb != SWITCH && (id || may_shrink))
        return cli_usage("standby", "--to and --fewer-voters belong to switch");
    if (verb != PROMOTE && (promote.is_dry_run || promote.is_confirmed || promote.accepts_loss))
        return cli_usage("standby", "--dry-run, --yes and --accept-loss belong to promote");
    struct status_reply s;
    int outcome = cli_connect(cli, NULL);
    if (!outcome && verb == PROMOTE) return standby_promote(cli, promote);
    if (!outcome) outcome = cli_ask_cluster(cli, &s, NULL, NULL);
    if (outcome) return outcome;
    return verb == STATUS ? status(cli, &s) : switch_to(cli, &s.cluster, id, may_shrink);
}
