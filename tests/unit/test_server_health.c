/* Tests the health sentence. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "replica/peer/inspect.h"
#include "server/status/health.h"

#define SET(field, text) (void)snprintf(field, sizeof(field), "%s", text)

static struct config config;
static struct member_report reports[CONFIG_MAX_MEMBERS];
static struct survey survey;

/* Makes a healthy cluster that member 1 leads. Each letter is the initial of a member's role. */
static void begin(const char *roles) {
    static const char initials[] = "vljio";
    config.n_members = (uint32_t)strlen(roles);
    survey = (struct survey){.time_ms = 1000000, .has_cluster = true, .config = &config};
    for (unsigned i = 0; roles[i]; i++) {
        enum member_role role = (enum member_role)(strchr(initials, roles[i]) - initials);
        config.members[i] = (struct config_member){.id = i + 1, .incarnation = i + 9, .role = role};
        reports[i] =
            (struct member_report){.id = i + 1, .incarnation = i + 9, .term = 2, .leader = 1};
        reports[0].views[reports[0].n_views++] =
            (struct member_view){.id = i + 1, .incarnation = i + 9};
        survey.reports[i] = &reports[i];
    }
}

static void expect(const char *state, const char *sentence) {
    replog_cluster_health health;
    health_judge(&survey, &health);
    assert_string_equal(health.sentence, sentence);
    assert_string_equal(health.state, state);
    if (!strstr(sentence, "can lose")) assert_int_equal(health.can_lose, 0);
}

static void only_voters_add_tolerance(void **state) {
    (void)state;
    begin("v");
    expect("healthy", "Healthy: 1 of 1 member, can lose 0");
    begin("vvvv");
    expect("healthy", "Healthy: 4 of 4 members, can lose 1");
    begin("vvvll");
    expect("healthy", "Healthy: 5 of 5 members, can lose 1");
    survey.reports[3] = survey.reports[4] = NULL;
    expect("member_away", "Members 4 and 5 are away: 3 of 5 members, can lose 1");
}

static void many_logs_hide_no_finding_about_members(void **state) {
    (void)state;
    begin("vvv");
    survey.n_logs = 14745;
    expect("healthy", "Healthy: 3 of 3 members, can lose 1");
    survey.n_logs++;
    expect("many_logs", "14746 of at most 16384 named logs exist: 3 of 3 members, can lose 1");
    survey.reports[2] = NULL;
    expect("member_away", "Member 3 is away: 2 of 3 members, can lose 0");
}

static void timers_and_transactions_warn_unless_a_member_has_a_finding(void **state) {
    (void)state;
    begin("vvv");
    survey.timer_late_ms = 59999;
    survey.txn_age_ms = 899999;
    expect("healthy", "Healthy: 3 of 3 members, can lose 1");
    survey.txn_age_ms++;
    expect("transaction_open",
           "A transaction has been open for 15 min: 3 of 3 members, can lose 1");
    survey.timer_late_ms++;
    expect("timers_late", "Timers are 1 min late: 3 of 3 members, can lose 1");
    survey.lacks_kafka = 2;
    expect("kafka_port_missing", "Member 2 has no Kafka port: 3 of 3 members, can lose 1");
    survey.reports[2] = NULL;
    expect("member_away", "Member 3 is away: 2 of 3 members, can lose 0");
}

static void clocks_warn_unless_anything_else_does(void **state) {
    (void)state;
    begin("vvv");
    reports[0].views[1].clock = (struct clock_offset){true, -1000};
    expect("healthy", "Healthy: 3 of 3 members, can lose 1");
    reports[0].views[1].clock.ms--;
    expect("clock",
           "Member 2 has a clock that differs from the cluster's time: 3 of 3 members, can lose 1");
    assert_string_equal(health_finding(&survey, 1), "clock_wrong");
    reports[0].time.median = (struct clock_offset){true, -2500};
    expect("clock", "The cluster's time is 2.5 s ahead of its clocks: 3 of 3 members, can lose 1");
    assert_string_equal(health_finding(&survey, 1), "");
    reports[0].time.median.ms = 3600000;
    expect("clock", "The cluster's time is 60 min behind its clocks: 3 of 3 members, can lose 1");
    survey.timer_late_ms = 60000;
    expect("timers_late", "Timers are 1 min late: 3 of 3 members, can lose 1");
}

static void an_old_scrub_warns_unless_it_is_off(void **state) {
    (void)state;
    begin("vvv");
    reports[1].upkeep = (struct upkeep){.scrubs = true, .scrub_age_ms = 48 * 3600 * 1000};
    reports[2].upkeep.scrub_age_ms = UINT64_MAX;
    expect("healthy", "Healthy: 3 of 3 members, can lose 1");
    reports[1].upkeep.scrub_age_ms++;
    expect("scrub_overdue",
           "Member 2 has not finished a scrub for 48 hours: 3 of 3 members, can lose 1");
    survey.timer_late_ms = 60000;
    expect("timers_late", "Timers are 1 min late: 3 of 3 members, can lose 1");
}

static void a_change_counts_the_weaker_set(void **state) {
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        begin(i ? "vvi" : "vvo");
        expect("healthy", "Healthy: 3 of 3 members, can lose 0");
    }
    begin("vvv");
    reports[0].config_seq = 5;
    expect("lagging", "The members are changing: 3 of 3 members, can lose 0");
    survey.config_seq = 5;
    expect("lagging", "The members are changing: 3 of 3 members, can lose 0");
    reports[0].commit_seq = 5;
    expect("healthy", "Healthy: 3 of 3 members, can lose 1");
}

static void logs_that_have_diverged_are_critical(void **state) {
    static const char sentence[] =
        "Member 2 has committed records that the leader lacks: 2 of 3 members, can lose 0";
    (void)state;
    begin("vvv");
    SET(reports[1].state, "diverged");
    expect("diverged", sentence);
    begin("vvv"); /* the member has not noticed it */
    reports[0].chain_seq = reports[1].chain_seq = 7;
    expect("healthy", "Healthy: 3 of 3 members, can lose 1");
    reports[1].chain = 1;
    expect("diverged", sentence);
}

static void a_member_whose_store_lags_still_counts(void **state) {
    (void)state;
    begin("vvv");
    SET(reports[1].problem, INSPECT_STORE_LAGS);
    expect("store_lagging", "Member 2 has a store that lags: 3 of 3 members, can lose 1");
}

static void a_member_with_an_invalid_access_file_still_counts(void **state) {
    (void)state;
    begin("vvv");
    SET(reports[1].problem, INSPECT_ACCESS_INVALID);
    expect("access_file", "Member 2 has an invalid access file: 3 of 3 members, can lose 1");
}

static void impaired_members_do_not_count(void **state) {
    (void)state;
    begin("vvvvv");
    reports[1].is_lagging = true;
    expect("lagging", "Member 2 is catching up: 4 of 5 members, can lose 1");
    reports[0].views[2].is_offline = true;
    expect("member_away", "Member 3 is cut off from the leader: 3 of 5 members, can lose 0");
    begin("vvvvv");
    SET(reports[1].state, "damaged");
    expect("damaged", "Member 2 has a damaged log or store: 4 of 5 members, can lose 1");
    SET(reports[2].figures.disk, "full");
    expect("disk_full", "Member 3 has a full disk: 3 of 5 members, can lose 0");
}

static void older_members_report_less(void **state) {
    (void)state;
    begin("vvv");
    reports[0].views[1].incarnation = 0;
    SET(reports[2].problem, INSPECT_DISK_FULL);
    expect("disk_full", "Member 3 has a full disk: 2 of 3 members, can lose 0");
}

static void early_warnings_keep_the_count(void **state) {
    (void)state;
    begin("vvv");
    reports[1].figures.certificate_expires_s = 1001;
    expect("certificate",
           "Member 2 has a certificate that expires soon: 3 of 3 members, can lose 1");
    SET(reports[2].figures.disk, "low");
    expect("disk_low", "Member 3 has a nearly full disk: 3 of 3 members, can lose 1");
    reports[1].figures.certificate_expires_s = 1000;
    expect("certificate", "Member 2 has an expired certificate: 2 of 3 members, can lose 0");
}

static void a_deposed_leader_does_not_count(void **state) {
    (void)state;
    begin("vvv");
    reports[1].term = reports[2].term = 3;
    expect("no_leader", "No leader with a majority: 3 of 3 reachable");
    survey.reports[0] = survey.reports[2] = NULL;
    expect("no_leader", "No leader, members 1 and 3 are away: 1 of 3 reachable");
}

static void a_slow_catch_up_is_not_mistaken_for_worse(void **state) {
    (void)state;
    begin("vvv");
    reports[1].is_lagging = true;
    survey.reports[2] = NULL;
    expect("member_away", "Member 3 is away, member 2 is catching up: 1 of 3 members, can lose 0");
    survey.reports[0] = NULL;
    expect("lagging", "A member is catching up, and the leader's report has not arrived in time");
}

static void a_replacement_shows_its_progress(void **state) {
    (void)state;
    begin("vvvj");
    config.members[3].id = reports[3].id = reports[0].views[3].id = 3;
    survey.reports[2] = NULL;
    reports[0].views[2].is_offline = reports[3].is_seeding = true;
    reports[3].log_bytes = 100;
    expect("seeding", "Member 3 is being seeded: 2 of 3 members, can lose 0");
    reports[3].seeded_bytes = 155;
    reports[3].seeding_bytes = 900;
    expect("seeding", "Member 3 is being seeded (25%): 2 of 3 members, can lose 0");
    reports[3].seeded_bytes = 2000;
    expect("seeding", "Member 3 is being seeded (99%): 2 of 3 members, can lose 0");
}

static void a_late_report_behind_a_backlog_does_not_count(void **state) {
    (void)state;
    begin("vvv");
    survey.reports[2] = NULL;
    reports[0].views[2].lag_bytes = INSPECT_BACKLOG_BYTES;
    expect("lagging", "Member 3 is catching up: 2 of 3 members, can lose 0");
    config.members[2].needed_seq = 7;
    expect("seeding", "Member 3 is being seeded: 2 of 3 members, can lose 0");
    reports[0].views[2].is_offline = true;
    expect("member_away", "Member 3 is away: 2 of 3 members, can lose 0");
}

static void a_new_member_is_not_cut_off_before_its_first_contact(void **state) {
    (void)state;
    begin("vvvj");
    reports[3].leader = reports[3].term = 0;
    expect("seeding", "Member 4 is waiting for its first data: 3 of 4 members, can lose 1");
    reports[3].durable_seq = 7;
    expect("member_away", "Member 4 is cut off from the leader: 3 of 4 members, can lose 1");
}

static void a_message_of_a_backlog_may_take_seconds(void **state) {
    (void)state;
    begin("vvv");
    struct member_view *view = &reports[0].views[2];
    view->lag_bytes = INSPECT_BACKLOG_BYTES;
    view->is_offline = reports[2].is_lagging = true;
    view->silence_ms = 3000;
    expect("lagging", "Member 3 is catching up: 2 of 3 members, can lose 0");
    view->silence_ms = 15000;
    expect("member_away", "Member 3 is cut off from the leader: 2 of 3 members, can lose 0");
}

static void the_asked_member_may_lack_the_configuration(void **state) {
    (void)state;
    begin("vvvv");
    reports[0].n_views = 3;
    reports[0].config_seq = 5;
    expect("member_away", "Member 4 was removed: 3 of 4 members, can lose 0");
    survey.awaits_config = true;
    expect("seeding", "This member is being seeded, and has no list of the members yet");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_voters_add_tolerance),
        cmocka_unit_test(many_logs_hide_no_finding_about_members),
        cmocka_unit_test(timers_and_transactions_warn_unless_a_member_has_a_finding),
        cmocka_unit_test(clocks_warn_unless_anything_else_does),
        cmocka_unit_test(an_old_scrub_warns_unless_it_is_off),
        cmocka_unit_test(a_change_counts_the_weaker_set),
        cmocka_unit_test(logs_that_have_diverged_are_critical),
        cmocka_unit_test(a_member_whose_store_lags_still_counts),
        cmocka_unit_test(a_member_with_an_invalid_access_file_still_counts),
        cmocka_unit_test(impaired_members_do_not_count),
        cmocka_unit_test(older_members_report_less),
        cmocka_unit_test(early_warnings_keep_the_count),
        cmocka_unit_test(a_deposed_leader_does_not_count),
        cmocka_unit_test(a_slow_catch_up_is_not_mistaken_for_worse),
        cmocka_unit_test(a_replacement_shows_its_progress),
        cmocka_unit_test(a_late_report_behind_a_backlog_does_not_count),
        cmocka_unit_test(a_new_member_is_not_cut_off_before_its_first_contact),
        cmocka_unit_test(a_message_of_a_backlog_may_take_seconds),
        cmocka_unit_test(the_asked_member_may_lack_the_configuration),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
