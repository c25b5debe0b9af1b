#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/screen.h"
#include "client/cli/common/table.h"
#include "wire/admin/status_json.h"
#include "record/levels.h"

const char help_checkpoint[] =
    "usage: replog checkpoint\n"
    "\n"
    "Makes every online member flush its store, and logs a CHECKPOINT record with\n"
    "safe_seq: the stores of all members hold the log up to there. An absent member\n"
    "holds safe_seq back.\n"
    "\n"
    "JSON:\n"
    "  seq       the CHECKPOINT record\n"
    "  safe_seq  the stores of all members hold the log up to here\n";

/* Longer than the 4,095 characters that ISO C guarantees. */
__extension__ const char help_status[] =
    "usage: replog status\n"
    "\n"
    "Shows the health, the leader, the log, all members, and what holds truncation back.\n"
    "For named logs, see 'replog log list' and 'replog --log NAME consumer list'.\n"
    "Asks all endpoints, and names those that do not reply or that contradict the others.\n"
    "The exit status is 0 even if no leader is known (leader 0).\n"
    "\n"
    "JSON:\n"
    "  health.state                         healthy, or the worst finding\n"
    "  health.level                         ok, info, warning or critical\n"
    "  health.sentence, health.advice       the state and the next step, for people\n"
    "  health.available                     the number of members that work fully\n"
    "  health.can_lose                      how many may fail without stopping appends\n"
    "  cluster_id                           16 hexadecimal digits; all 0 before 'replog init'\n"
    "  feature_level                        see 'replog upgrade'; null: unknown\n"
    "  packs                                true once the cluster stores compressed batches\n"
    "  clocks_offset_ms                     most clocks minus the cluster's time, or null\n"
    "  time_is_slow                         true while that time runs at half speed\n"
    "  leader, term                         the leader (0: none is known) and its term\n"
    "  first_seq, last_seq                  the first and the last record\n"
    "  commit_seq                           the last committed record\n"
    "  members[].id                         the number of the member\n"
    "  members[].address                    its address for clients\n"
    "  members[].member_address             its address for other members\n"
    "  members[].role                       such as voter or learner\n"
    "  members[].state                      as in the table that is printed without --json\n"
    "  members[].online                     false if the member is absent\n"
    "  members[].match_seq                  the last record that is durable there\n"
    "  members[].commit_seq                 its last committed record\n"
    "  members[].applied_seq                the last record in its store\n"
    "  members[].checkpoint_seq             the last record that its store has flushed\n"
    "  members[].lag_bytes                  the amount of log that it lacks\n"
    "  members[].chain                      the hash of its log, in hexadecimal\n"
    "  members[].chain_seq                  the last record that this hash covers\n"
    "  members[].problem                    a text; empty if there is no problem\n"
    "  members[].incarnation                identifies its directory, in hexadecimal\n"
    "  members[].seeded_bytes               the size that it has received while it is seeded\n"
    "  members[].seeding_bytes              the size that it will receive; 0: complete\n"
    "  members[].seeding_left_ms            the estimated time until then, or null\n"
    "  members[].has_scrubbed               true once it has checked all its data; null: unknown\n"
    "  members[].scrub_age_ms               since then, or its first start; null: off, or unknown\n"
    "  members[].scrub_done_bytes           the progress of a running scrub, or null\n"
    "  members[].scrub_total_bytes          its size, or null\n"
    "  members[].has_damaged_table          true while it awaits a new state; null: unknown\n"
    "  members[].has_lost_state             true if no member can give that; null: unknown\n"
    "  members[].has_lost_blocks            true if no member can repair its WAL; null: unknown\n"
    "  members[].has_wal_aside              true while its earlier WAL does not open; null: unknown\n"
    "  members[].unrepaired_count           the ranges that it has failed to repair, or null\n"
    "  members[].unrepaired[].log           up to 8 of them. Empty: the default log; null: hidden\n"
    "  members[].unrepaired[].lost          true if no member has these records\n"
    "  members[].unrepaired[].first_seq     the start of the range\n"
    "  members[].unrepaired[].last_seq      its end\n"
    "  members[].unrepaired[].first_offset  its first offset; null in the default log\n"
    "  members[].unrepaired[].end_offset    the next readable offset, or null\n"
    "  members[].round_trip_us              from the leader to it; null: unknown, or it leads\n"
    "  members[].leader_priority            its setting; null: unknown\n"
    "  members[].rack                       its setting; empty: none, or unknown\n"
    "  members[].kafka_spread_reads         true if that setting is known to be on\n"
    "  members[].clock_offset_ms            its clock minus the cluster's time, or null\n"
    "  members[].version                    its version. This and the next seven may be null\n"
    "  members[].disk                       ok, low or full\n"
    "  members[].disk_free_bytes            the free space of its disk\n"
    "  members[].disk_total_bytes           the size of its disk\n"
    "  members[].certificate_expires_s      the end of its certificate, in seconds since 1970\n"
    "  members[].appended_bytes             a counter of appended bytes\n"
    "  members[].append_buckets             counters of appends, by latency\n"
    "  members[].sync_buckets               counters of syncs, by latency\n"
    "  latency_bounds_us                    upper bounds of these buckets; the last has none\n"
    "  truncation.safe_seq                  truncation is possible up to here\n"
    "  truncation.drop_upto                 truncation is requested up to here\n"
    "  truncation.held_by[].id              a member that holds truncation back; 0 for a\n"
    "                                       consumer\n"
    "  truncation.held_by[].checkpoint_seq  the last record that it no longer needs\n"
    "  truncation.held_by[].consumer        the name, if it is a consumer\n"
    "  truncation.held_by[].reader          backup, scan or archive, if that reads at the member\n"
    "  truncation.held_by[].held_bytes      the disk space that this reader takes on each member\n"
    "  truncation.held_by[].reason          a text\n"
    "  waiting[].id, waiting[].address      a directory that waits to become a member\n"
    "  disagree[].endpoint                  an endpoint that fails or contradicts the others\n"
    "  disagree[].reason                    a text\n";

static int no_arguments(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{0}};
    if (cli_option(cli, argc, argv, own) == '?') return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage(argv[0], "unexpected argument '%s'", argv[optind]);
    return cli_connect(cli, NULL);
}

int cmd_checkpoint(struct cli *cli, int argc, char **argv) {
    int status = no_arguments(cli, argc, argv);
    if (status || cli->help) return status;
    uint64_t seq, safe_seq;
    replog_error err;
    replog_status outcome = replog_checkpoint(cli->client, cli->timeout_ms, &seq, &safe_seq, &err);
    if (outcome) return cli_failed(outcome, err.text);
    if (cli->json)
        cli_print_object(JSON_NUMBER("seq", seq), JSON_NUMBER("safe_seq", safe_seq));
    else
        printf("checkpoint at seq %" PRIu64 "; the stores of all members hold seq %" PRIu64 "\n",
               seq, safe_seq);
    return CLI_DONE;
}

/* ---- Status ---------------------------------------------------------------------------------- */

static void places_text(struct buffer *b, const struct status_reply *reply) {
    const char *title = "round trip from the leader:";
    bool has_any = false;
    for (uint32_t i = 0; i < reply->cluster.n_members; i++) {
        if (!reply->places[i].round_trip_us) continue;
        buffer_printf(b, "%s member %" PRIu64 " %.1f ms", has_any ? "," : title,
                      reply->cluster.members[i].id, (double)reply->places[i].round_trip_us / 1000);
        has_any = true;
    }
    if (has_any) buffer_u8(b, '\n');
}

/* Adds the clocks that differ from the cluster's time. */
static void clocks_text(struct buffer *b, const struct status_reply *reply) {
    for (uint32_t i = 0; i < reply->cluster.n_members; i++) {
        struct clock_offset clock = reply->places[i].clock;
        if (!clock.is_known || !time_differs(clock.ms)) continue;
        buffer_printf(b, "the clock of member %" PRIu64 " is %s %s the cluster's time\n",
                      reply->cluster.members[i].id, time_offset_text(clock.ms).text,
                      clock.ms > 0 ? "ahead of" : "behind");
    }
    if (reply->time.is_slow) buffer_printf(b, "the cluster's time runs at half speed\n");
}

/* Writes the feature level, and the versions of the members that are online, if these differ. */
static void versions_text(struct buffer *b, const struct status_reply *reply) {
    const replog_cluster_status *s = &reply->cluster;
    bool is_unfinished = false;
    size_t start = b->size_bytes;
    const char *first = NULL;
    bool differ = false;
    for (uint32_t i = 0; i < s->n_members; i++) {
        const char *version = s->members[i].figures.version;
        if (!version[0]) continue;
        buffer_printf(b, "%s member %" PRIu64 " ", first ? "," : "versions:", s->members[i].id);
        buffer_printf(b, "%s", version);
        if (!first) first = version;
        is_unfinished |= !strcmp(version, REPLOG_VERSION) && reply->feature_level < level_newest();
        differ |= strcmp(first, version) != 0;
    }
    buffer_u8(b, '\n');
    if (!differ) b->size_bytes = start;
    if (reply->feature_level)
        buffer_printf(b, "feature level %" PRIu32 "%s\n", reply->feature_level,
                      is_unfinished ? "; the upgrade is unfinished" : "");
}

static void sites_text(struct buffer *b, const struct status_reply *reply) {
    for (uint32_t i = 0; i < reply->cluster.n_members; i++) {
        const struct site *site = &reply->places[i].site;
        if (!site->rack[0] && !site->spreads_reads) continue;
        buffer_printf(b, "member %" PRIu64, reply->cluster.members[i].id);
        if (site->rack[0])
            buffer_printf(b, " is in rack %s%s", site->rack, site->spreads_reads ? ", and" : "");
        buffer_printf(b, "%s\n", site->spreads_reads ? " takes a share of Kafka's consumers" : "");
    }
}

static struct offset_text time_text(uint64_t ms) {
    return time_offset_text((int64_t)min_u64(ms, INT64_MAX));
}

static void scrubs_text(struct buffer *b, const struct status_reply *reply) {
    bool has_any = false;
    for (uint32_t i = 0; i < reply->cluster.n_members; i++) {
        const struct upkeep *u = &reply->upkeeps[i];
        if (!u->is_known) continue;
        buffer_printf(b, "%s member %" PRIu64 " ",
                      has_any ? "," : "last scrub:", reply->cluster.members[i].id);
        has_any = true;
        if (u->scrubs)
            buffer_printf(b, u->has_scrubbed ? "%s ago" : "none in %s",
                          time_text(u->scrub_age_ms).text);
        else
            buffer_printf(b, "off");
        if (u->scrub_total_bytes)
            buffer_printf(b, " (next at %.0f%%)",
                          100 * (double)u->scrub_done_bytes / (double)u->scrub_total_bytes);
    }
    if (has_any) buffer_u8(b, '\n');
}

static void copy_text(struct buffer *b, const replog_member_status *m, uint64_t left_ms) {
    char done[QUANTITY_BYTES], total[QUANTITY_BYTES];
    buffer_printf(b, "member %" PRIu64 " has copied %s of %s", m->id,
                  cli_format_size("", m->seeded_bytes, done),
                  cli_format_size("", m->seeding_bytes, total));
    if (left_ms) buffer_printf(b, ", about %s left", time_text(left_ms).text);
    buffer_u8(b, '\n');
}

static void range_text(struct buffer *b, uint64_t id, const struct upkeep_range *range) {
    buffer_printf(b, "member %" PRIu64 " lacks ", id);
    if (upkeep_has_offsets(range) && range->end_offset > range->first_offset)
        buffer_printf(b, "offsets %" PRIu64 " to %" PRIu64 ", ", range->first_offset,
                      range->end_offset - 1);
    buffer_printf(b, "seq %" PRIu64 " to %" PRIu64 " of %s%s: %s\n", range->first_seq,
                  range->last_seq,
                  range->is_hidden ? "a log for which you have no grant"
                  : range->log[0]  ? "log "
                                   : "the default log",
                  range->log, range->is_lost ? "no member has them" : "the repair waits");
}

/* Adds the copies that run, and the damage that is not repaired. */
static void repairs_text(struct buffer *b, const struct status_reply *reply) {
    for (uint32_t i = 0; i < reply->cluster.n_members; i++) {
        const replog_member_status *m = &reply->cluster.members[i];
        const struct upkeep *u = &reply->upkeeps[i];
        if (m->seeding_bytes) copy_text(b, m, u->seeding_left_ms);
        if (u->has_damaged_table)
            buffer_printf(b, "member %" PRIu64 " has a damaged table%s\n", m->id,
                          u->has_lost_state ? ": no member can give its entries" : "");
        if (u->has_lost_blocks)
            buffer_printf(b, "member %" PRIu64 " has a damaged WAL that no member can repair\n",
                          m->id);
        for (uint32_t k = 0; k < u->n_ranges; k++) range_text(b, m->id, &u->ranges[k]);
        if (u->n_unrepaired > u->n_ranges)
            buffer_printf(
                b, "member %" PRIu64 " lacks %" PRIu32 " ranges in all: its log events name them\n",
                m->id, u->n_unrepaired);
    }
}

/* Adds the list of members. On a terminal, prints the earlier text and the list instead. */
static void members_text(struct buffer *b, const replog_cluster_status *s) {
    bool is_table = table_begin(
        false,
        ">ID\tADDRESS\tROLE\tSTATE\t>DURABLE\t>COMMITTED\t>APPLIED\t>CHECKPOINT\t>LAG BYTES\tCHAIN");
    if (is_table) {
        screen_sanitize(b);
        cli_write(b->data, b->size_bytes);
        buffer_clear(b);
    } else {
        buffer_printf(b, "%4s %-21s %-8s %-11s %12s %12s %12s %12s %12s  %s\n", "id", "address",
                      "role", "state", "durable", "committed", "applied", "checkpoint", "lag bytes",
                      "chain");
    }
    for (uint32_t i = 0; i < s->n_members; i++) {
        const replog_member_status *m = &s->members[i];
        char committed[24] = "-", chain[40] = "-"; /* only the member itself reports these */
        if (m->online) {
            snprintf(committed, sizeof committed, "%" PRIu64, m->commit_seq);
            snprintf(chain, sizeof chain, "%016" PRIx64 "@%" PRIu64, m->chain, m->chain_seq);
        }
        buffer_printf(b,
                      is_table ? "%" PRIu64 "\t%s\t%s\t%s\t%" PRIu64 "\t%s\t%" PRIu64 "\t%" PRIu64
                                 "\t%" PRIu64 "\t%s\n"
                               : "%4" PRIu64 " %-21s %-8s %-11s %12" PRIu64 " %12s %12" PRIu64
                                 " %12" PRIu64 " %12" PRIu64 "  %s\n",
                      m->id, m->address, m->role, m->state, m->match_seq, committed, m->applied_seq,
                      m->checkpoint_seq, m->lag_bytes, chain);
    }
    if (is_table && !b->failed && table_add(b)) buffer_clear(b);
    table_end();
}

static void status_text(struct buffer *b, const struct status_reply *reply) {
    const replog_cluster_status *s = &reply->cluster;
    if (s->health.sentence[0]) buffer_printf(b, "%s\n", s->health.sentence);
    if (s->health.advice[0]) buffer_printf(b, "%s\n", s->health.advice);
    if (s->leader) {
        buffer_printf(b, "leader %" PRIu64 ", ", s->leader);
    } else {
        buffer_printf(b, s->cluster_id ? "no leader known, " : "no cluster yet; ");
    }
    buffer_printf(
        b, "term %" PRIu64 "; log from seq %" PRIu64 " to %" PRIu64 ", committed up to %" PRIu64,
        s->term, s->first_seq, s->last_seq, s->commit_seq);
    if (s->cluster_id) buffer_printf(b, "; cluster %016" PRIx64, s->cluster_id);
    buffer_u8(b, '\n');
    members_text(b, s);
    versions_text(b, reply);
    places_text(b, reply);
    sites_text(b, reply);
    clocks_text(b, reply);
    scrubs_text(b, reply);
    repairs_text(b, reply);
    buffer_printf(b, "truncation: possible up to %" PRIu64 ", requested up to %" PRIu64,
                  s->safe_seq, s->drop_upto);
    for (uint32_t i = 0; i < s->n_held_by; i++) {
        buffer_printf(b, "%s", i ? "," : "; held by");
        cli_holder(b, &s->held_by[i]);
    }
    for (uint32_t i = 0; i < s->n_members; i++) {
        const replog_member_status *m = &s->members[i];
        if (m->problem[0])
            buffer_printf(b, "\nmember %" PRIu64 " has a problem: %s", m->id, m->problem);
    }
}

struct disagreements {
    bool json;
    struct buffer text;
};

static void add_disagreement(void *user, const char *endpoint, const char *text) {
    struct disagreements *d = user;
    if (d->json)
        json_object_of(&d->text, NULL, JSON_TEXT("endpoint", endpoint), JSON_TEXT("reason", text));
    else
        buffer_printf(&d->text, "\n%s %s", endpoint, text);
}

int cmd_status(struct cli *cli, int argc, char **argv) {
    int status = no_arguments(cli, argc, argv);
    if (status || cli->help) return status;
    struct status_reply s;
    struct disagreements others = {.json = cli->json};
    status = cli_ask_cluster(cli, &s, add_disagreement, &others);
    if (status) return status;
    struct buffer b = {0};
    if (cli->json) {
        json_open_object(&b, NULL);
        status_json_fields(&b, &s, NULL);
        json_open_array(&b, "disagree");
        buffer_append(&b, others.text.data, others.text.size_bytes);
        json_close_array(&b);
        json_close_object(&b);
    } else {
        status_text(&b, &s);
        if (others.text.size_bytes) buffer_append(&b, others.text.data, others.text.size_bytes);
    }
    buffer_free(&others.text);
    screen_sanitize(&b);
    cli_print(&b);
    buffer_free(&b);
    return CLI_DONE;
}
