/* Tests how the cause of an error passes through the trailers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "rpc/call_cause.h"
#include "rpc/rpc_impl.h"

#define REFUSED REPLOG_FAILED_PRECONDITION

static const struct cause refusals[] = {{REPLOG_CAUSE_MEMBER_REMOVED, 0},
                                        {CAUSE_LEADER_LACKS, 0},
                                        {CAUSE_CLUSTER_REPLACED, UINT64_MAX - 1}};
enum { N_REFUSALS = sizeof refusals / sizeof refusals[0] };

static const struct rpc_call without_trailers;

/* Returns a call with the trailer that this version sends. It is valid until the next one. */
static const struct rpc_call *ended_with(struct cause cause) {
    static struct rpc_call call = {.n_metadata = 1};
    static char value[CAUSE_BYTES];
    struct rpc_trailer trailer;
    assert_int_equal(rpc_add_cause(&trailer, 0, REFUSED, cause, value), 1);
    call.metadata[0] = (struct rpc_metadata){(char *)trailer.name, (char *)trailer.value};
    return &call;
}

static void assert_cause(struct cause found, struct cause wanted) {
    assert_int_equal(found.code, wanted.code);
    assert_int_equal(found.number, wanted.number);
}

static void each_cause_arrives(void **state) {
    (void)state;
    for (struct cause c = {1, 7}; replog_cause_name(c.code)[0]; c.code++)
        assert_cause(rpc_call_cause(ended_with(c), REFUSED), c);
    for (size_t i = 0; i < N_REFUSALS; i++)
        assert_cause(rpc_call_cause(ended_with(refusals[i]), REFUSED), refusals[i]);
}

static void an_error_without_a_cause_is_marked(void **state) {
    (void)state;
    assert_non_null(rpc_call_metadata(ended_with(CAUSE(NONE)), "replog-no-cause"));
    assert_cause(rpc_call_cause(ended_with(CAUSE(NONE)), REFUSED), CAUSE(NONE));
    assert_cause(rpc_call_cause(&without_trailers, REFUSED), CAUSE(NONE));
}

static void the_causes_of_damage_are_not_sent(void **state) {
    (void)state;
    assert_null(rpc_call_metadata(ended_with((struct cause){CAUSE_STORE_GAP, 0}), "replog-cause"));
    assert_null(
        rpc_call_metadata(ended_with((struct cause){CAUSE_RUN_DAMAGED, 0}), "replog-cause"));
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_cause_arrives),
                                       cmocka_unit_test(an_error_without_a_cause_is_marked),
                                       cmocka_unit_test(the_causes_of_damage_are_not_sent)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
