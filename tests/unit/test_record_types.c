/* Tests the columns of record_types.h that src/record expands itself. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "record/record_types.h"

static void types_have_their_names(void **state) {
    (void)state;
    assert_string_equal(replog_op_name(REPLOG_OP_PUT), "PUT");
    assert_string_equal(replog_op_name(REPLOG_OP_SESSION), "SESSION");
    assert_string_equal(replog_op_name(REPLOG_OP_ARCHIVE), "ARCHIVE");
    assert_string_equal(replog_op_name((replog_op)3), "?");
    assert_string_equal(replog_op_name((replog_op)1000), "?");
}

static void a_value_is_decoded_by_its_type(void **state) {
    (void)state;
    uint8_t bytes[16];
    union record_value value;
    checkpoint_encode(&(struct checkpoint_record){.safe_seq = 7, .drop_upto = 5}, bytes);
    replog_record r = {.op = REPLOG_OP_CHECKPOINT, .value = bytes, .value_bytes = sizeof bytes};
    assert_int_equal(record_decode(&r, &value, NULL), REPLOG_OK);
    assert_int_equal(value.CHECKPOINT.safe_seq, 7);
    assert_int_equal(value.CHECKPOINT.drop_upto, 5);
    r.value_bytes = 1;
    for (r.op = REPLOG_OP_CHECKPOINT; r.op <= REPLOG_OP_ARCHIVE; r.op++) {
        bytes[0] = UINT8_MAX;
        assert_int_equal(record_decode(&r, &value, NULL),
                         r.op == REPLOG_OP_TERM ? REPLOG_OK : REPLOG_DATA_LOSS);
    }
}

/* `log` is NULL for a block without BLOCK_LOG. */
static bool is_in_place(replog_op op, const char *log) {
    struct block_builder b;
    struct block_header h = {0};
    block_begin(&b);
    block_add_control(&b, op, (struct slice){0});
    if (log) block_set_log(&b, slice_of_text(log));
    struct blob *block = block_finish(&b, &h.n_records, &h.flags);
    h.length = (uint32_t)block->size_bytes;
    bool result = record_is_in_place(op, &h, block->data);
    blob_unref(block);
    block_builder_free(&b);
    return result;
}

static void each_type_has_its_blocks(void **state) {
    (void)state;
    static const struct {
        replog_op op;
        bool in_default_log, in_no_log, in_named_log;
    } rows[] = {
        {REPLOG_OP_CHECKPOINT, true, false, false}, {REPLOG_OP_CONFIG, true, false, false},
        {REPLOG_OP_SESSION, true, true, true},      {REPLOG_OP_REJECTED, true, true, true},
        {REPLOG_OP_CONSUMER, true, false, true},    {REPLOG_OP_LOG, false, true, true},
        {REPLOG_OP_CARRY, false, true, true},       {REPLOG_OP_WORK, false, true, true},
        {REPLOG_OP_ARCHIVE, false, true, true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        assert_int_equal(is_in_place(rows[i].op, NULL), rows[i].in_default_log);
        assert_int_equal(is_in_place(rows[i].op, ""), rows[i].in_no_log);
        assert_int_equal(is_in_place(rows[i].op, "orders"), rows[i].in_named_log);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(types_have_their_names),
        cmocka_unit_test(a_value_is_decoded_by_its_type),
        cmocka_unit_test(each_type_has_its_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
