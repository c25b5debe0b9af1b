/* Tests which damaged stores are replaced. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "base/error.h"
#include "base/cause.h"
#include "replica_world.h"

static bool is_replaced_after(replog_cause cause, const char *text) {
    replog_error err;
    struct world *w = world_new(3, 1);
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000);
    world_fill(w, 20, 100);
    uint64_t token = world_ask(w, leader, CORE_EV_TRUNCATE, 10, false);
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    world_run(w, 2000);
    w->sim->unchecked = true; /* the simulator has not caused this damage */
    struct sim_member *m = sim_member(w->sim, leader);
    struct sim_scope scope = sim_member_enter(m);
    (void)error_caused(&err, REPLOG_DATA_LOSS, cause, "%s", text);
    replica_report_store_damage(m->replica, &err);
    bool is_replaced = replica_must_reopen(m->replica);
    sim_member_leave(scope);
    world_free(w);
    return is_replaced;
}

static void the_cause_decides_about_a_store_and_the_text_does_not(void **state) {
    (void)state;
    assert_false(is_replaced_after(CAUSE_STORE_GAP, "scan: the store lacks seq 1 to 2"));
    assert_false(is_replaced_after(CAUSE_BLOCKS_LOST, "a table is damaged"));
    assert_false(is_replaced_after(CAUSE_RUN_DAMAGED, "other words"));
    assert_true(is_replaced_after(REPLOG_CAUSE_NONE, "the store lacks a table"));
    assert_true(is_replaced_after(REPLOG_CAUSE_NONE, "store: /data/the run at offset/7.sst"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_cause_decides_about_a_store_and_the_text_does_not)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
