/* Tests StatusReply and the messages of Peer.Inspect: compatibility with protobuf-c in both
 * directions, hostile bytes. */
#include <stdio.h>

#include "peer.pb-c.h"
#include "replog.pb-c.h"
#include "wire/admin/status.h"
#include "wire_reference.h"

static struct upkeep example_upkeep(void) {
    return (struct upkeep){.is_known = true,
                           .scrubs = true,
                           .has_scrubbed = true,
                           .scrub_age_ms = 1,
                           .scrub_done_bytes = 2,
                           .scrub_total_bytes = 3,
                           .seeding_left_ms = 4,
                           .has_damaged_table = true,
                           .has_lost_state = true,
                           .has_lost_blocks = true,
                           .has_wal_aside = true,
                           .n_unrepaired = 9,
                           .n_lost = 5,
                           .n_ranges = 2,
                           .ranges = {{"orders", false, true, 6, 7, 8, 10}, {.is_hidden = true}}};
}

static void assert_is_example(const struct upkeep *u) {
    const struct upkeep_range *r = u->ranges;
    assert_true(u->is_known && u->scrubs && u->has_scrubbed && u->has_damaged_table);
    assert_true(u->has_lost_state && u->has_wal_aside && u->has_lost_blocks);
    assert_true(u->scrub_age_ms == 1 && u->scrub_done_bytes == 2 && u->scrub_total_bytes == 3);
    assert_true(u->seeding_left_ms == 4 && u->n_unrepaired == 9 && u->n_lost == 5);
    assert_true(u->n_ranges == 2 && r[0].is_lost && !r[0].is_hidden && r[1].is_hidden);
    assert_true(r->first_seq == 6 && r->last_seq == 7 && r->first_offset == 8 &&
                r->end_offset == 10);
    assert_string_equal(r->log, "orders");
}

static struct status_reply example_status(void) {
    struct status_reply r = {.answered_by = 3,
                             .cluster = {.leader = 1,
                                         .term = 300,
                                         .first_seq = 4,
                                         .commit_seq = 5,
                                         .last_seq = 6,
                                         .cluster_id = UINT64_MAX,
                                         .n_members = 2,
                                         .safe_seq = 7,
                                         .drop_upto = 8,
                                         .held_by = {{.id = 2, .checkpoint_seq = 9}},
                                         .n_held_by = 1}};
    r.cluster.members[0] = (replog_member_status){.id = 1,
                                                  .address = "a:1",
                                                  .role = "voter",
                                                  .state = "leader",
                                                  .online = true,
                                                  .match_seq = 10,
                                                  .commit_seq = 11,
                                                  .applied_seq = 12,
                                                  .checkpoint_seq = 13,
                                                  .lag_bytes = 14,
                                                  .chain_seq = 15,
                                                  .chain = UINT64_MAX,
                                                  .incarnation = 16,
                                                  .first_seq = 17,
                                                  .seeded_bytes = 18,
                                                  .seeding_bytes = 19,
                                                  .problem = "no leader"};
    r.upkeeps[0] = example_upkeep();
    r.cluster.config_seq = 20;
    r.cluster.n_waiting = 1;
    r.cluster.waiting[0] = (replog_waiting){.id = 3, .incarnation = 21, .address = "c:3"};
    r.cluster.members[1] = (replog_member_status){.id = 2, .state = "unreachable"};
    return r;
}

static void status_makes_the_round_trip(void **state) {
    (void)state;
    struct status_reply got, reply = example_status();
    struct buffer b = {0};
    status_encode_reply(&b, &reply);
    Replog__V1__StatusReply *p = reference_unpack(&replog__v1__status_reply__descriptor, &b);
    assert_true(p->leader == 1 && p->term == 300 && p->first_seq == 4 && p->commit_seq == 5);
    assert_true(p->last_seq == 6 && p->safe_seq == 7 && p->drop_upto == 8 && p->answered_by == 3);
    assert_true(p->cluster_id == UINT64_MAX && p->n_members == 2 && p->n_held_by == 1);
    assert_true(p->held_by[0]->id == 2 && p->held_by[0]->checkpoint_seq == 9);
    const Replog__V1__MemberStatus *m = p->members[0];
    assert_string_equal(m->address, "a:1");
    assert_string_equal(m->role, "voter");
    assert_string_equal(m->state, "leader");
    assert_true(m->id == 1 && m->online && m->match_seq == 10 && m->commit_seq == 11);
    assert_true(m->applied_seq == 12 && m->checkpoint_seq == 13 && m->lag_bytes == 14);
    assert_true(m->chain_seq == 15 && m->chain == UINT64_MAX);
    assert_true(m->incarnation == 16 && m->first_seq == 17);
    assert_true(m->seeded_bytes == 18 && m->seeding_bytes == 19);
    assert_string_equal(m->problem, "no leader");
    assert_true(p->config_seq == 20 && p->n_waiting == 1 && p->waiting[0]->incarnation == 21);
    replog__v1__status_reply__free_unpacked(p, NULL);
    assert_true(status_decode_reply(b.data, b.size_bytes, &got));
    assert_int_equal(got.cluster.n_members, 2);
    assert_string_equal(got.cluster.members[0].address, "a:1");
    assert_string_equal(got.cluster.members[1].state, "unreachable");
    struct buffer again = {0};
    assert_is_example(&got.upkeeps[0]);
    assert_false(got.upkeeps[1].is_known);
    status_encode_reply(&again, &got);
    assert_same_bytes(&again, &b);
}

static struct member_report example_report(void) {
    return (struct member_report){.id = 1,
                                  .term = 2,
                                  .leader = 3,
                                  .first_seq = 4,
                                  .last_seq = 5,
                                  .durable_seq = 6,
                                  .commit_seq = 7,
                                  .applied_seq = 8,
                                  .checkpoint_seq = 9,
                                  .log_bytes = 10,
                                  .safe_seq = 11,
                                  .drop_upto = 12,
                                  .cluster_id = 13,
                                  .incarnation = 14,
                                  .state = "follower",
                                  .chain_seq = 15,
                                  .chain = 16,
                                  .n_views = 2,
                                  .n_held_by = 2,
                                  .views = {{1, 2, 3, 4, 5, 6, 7, true, {0}, 8}, {.id = 300}},
                                  .figures = {"1.2", "low", 1, 2, 3, 4, {0, 5}, {6}, 2, 1},
                                  .is_lagging = true,
                                  .events = {{8, LOG_WARN, "member_away peer=3"}},
                                  .n_events = 1,
                                  .seeding_bytes = 9,
                                  .upkeep = example_upkeep(),
                                  .held_by = {1, 300}};
}

static void reports_make_the_round_trip(void **state) {
    (void)state;
    struct member_report got, report = example_report();
    struct buffer b = {0}, again = {0};
    inspect_encode_reply(&b, &report);
    Replog__V1__InspectReply *p = reference_unpack(&replog__v1__inspect_reply__descriptor, &b);
    assert_true(p->id == 1 && p->term == 2 && p->leader == 3 && p->first_seq == 4);
    assert_true(p->last_seq == 5 && p->durable_seq == 6 && p->commit_seq == 7);
    assert_true(p->applied_seq == 8 && p->checkpoint_seq == 9 && p->log_bytes == 10);
    assert_true(p->safe_seq == 11 && p->drop_upto == 12 && p->cluster_id == 13);
    assert_true(p->incarnation == 14 && p->chain_seq == 15 && p->chain == 16);
    assert_string_equal(p->state, "follower");
    assert_true(p->n_members == 2 && p->n_held_by == 2 && p->held_by[1] == 300);
    const Replog__V1__MemberView *v = p->members[0];
    assert_true(v->id == 1 && v->match_seq == 2 && v->checkpoint_seq == 3);
    assert_true(v->applied_seq == 4 && v->lag_bytes == 5);
    replog__v1__inspect_reply__free_unpacked(p, NULL);
    assert_true(inspect_decode_reply(b.data, b.size_bytes, &got));
    assert_is_example(&got.upkeep);
    inspect_encode_reply(&again, &got);
    assert_same_bytes(&again, &b);
}

static void inspect_requests_make_the_round_trip(void **state) {
    (void)state;
    struct buffer b = {0};
    struct inspect_request got;
    inspect_encode_request(&b, (struct inspect_request){.chain_seq = 300, .with_events = true});
    Replog__V1__InspectRequest *p = reference_unpack(&replog__v1__inspect_request__descriptor, &b);
    assert_int_equal(p->chain_seq, 300);
    replog__v1__inspect_request__free_unpacked(p, NULL);
    assert_true(inspect_decode_request(b.data, b.size_bytes, &got));
    assert_true(got.chain_seq == 300 && got.with_events);
    buffer_free(&b);
}

static void more_members_than_fit_are_ignored(void **state) {
    (void)state;
    struct status_reply got, reply = example_status();
    struct member_report got_report, report = example_report();
    struct buffer b = {0};
    for (int i = 0; i < 20; i++) status_encode_reply(&b, &reply); /* each call adds its members */
    assert_true(status_decode_reply(b.data, b.size_bytes, &got));
    assert_true(got.cluster.n_members == 16 && got.cluster.n_held_by == 20);
    buffer_clear(&b);
    for (int i = 0; i < 20; i++) inspect_encode_reply(&b, &report);
    assert_true(inspect_decode_reply(b.data, b.size_bytes, &got_report));
    assert_int_equal(got_report.n_views, RAFT_MAX_MEMBERS);
    assert_int_equal(got_report.n_held_by, RAFT_MAX_MEMBERS);
    buffer_free(&b);
}

static void texts_are_cut_off(void **state) {
    (void)state;
    struct status_reply got;
    Replog__V1__MemberStatus member = REPLOG__V1__MEMBER_STATUS__INIT, *members[] = {&member};
    Replog__V1__StatusReply reply = REPLOG__V1__STATUS_REPLY__INIT;
    member.state = (char *)"0123456789abcdefghij";
    reply.n_members = 1;
    reply.members = members;
    struct buffer b = reference_pack(&reply);
    assert_true(status_decode_reply(b.data, b.size_bytes, &got));
    assert_string_equal(got.cluster.members[0].state, "0123456789abcde");
    buffer_free(&b);
}

static void decode_status(const uint8_t *bytes, size_t size_bytes) {
    struct status_reply got;
    if (status_decode_reply(bytes, size_bytes, &got)) assert_true(got.cluster.n_members <= 16);
}

static void decode_report(const uint8_t *bytes, size_t size_bytes) {
    struct member_report got;
    if (inspect_decode_reply(bytes, size_bytes, &got)) assert_true(got.n_views <= RAFT_MAX_MEMBERS);
}

static void damaged_messages_are_safe(void **state) {
    (void)state;
    struct status_reply reply = example_status();
    struct member_report report = example_report();
    struct buffer b = {0};
    status_encode_reply(&b, &reply);
    decode_damaged(&b, decode_status);
    buffer_clear(&b);
    inspect_encode_reply(&b, &report);
    decode_damaged(&b, decode_report);
    buffer_free(&b);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(status_makes_the_round_trip),
        cmocka_unit_test(reports_make_the_round_trip),
        cmocka_unit_test(inspect_requests_make_the_round_trip),
        cmocka_unit_test(more_members_than_fit_are_ignored),
        cmocka_unit_test(texts_are_cut_off),
        cmocka_unit_test(damaged_messages_are_safe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
