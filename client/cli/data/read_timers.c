#include "client/cli/data/read_timers.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/json.h"
#include "client/cli/common/extras_json.h"
#include "client/cli/common/json_bytes.h"
#include "client/lib/timers.h"
#include "record/block_parts.h"

/* Skips expiries. Returns NOT_FOUND at the end of the list. */
static replog_status next_for_later(replog_timers *list, replog_timer *timer, replog_error *err) {
    replog_status status;
    do status = replog_timers_next(list, 0, timer, err);
    while (!status && timer->kind != REPLOG_TIMER_RECORDS && !cli_interrupted());
    if (status || !cli_interrupted()) return status;
    return error_set(err, REPLOG_CANCELLED, "interrupted: the output is incomplete");
}

int read_timers_find_first(const struct cli *cli, uint64_t *due_us) {
    replog_timers *list = NULL;
    replog_timer timer = {0};
    replog_error err;
    replog_status status = replog_timers_open(cli->client, &list, &err);
    if (!status) status = next_for_later(list, &timer, &err);
    replog_timers_close(list);
    *due_us = status ? UINT64_MAX : timer.due_us;
    return !status || status == REPLOG_NOT_FOUND ? CLI_DONE : cli_failed(status, err.text);
}

static replog_status describe(struct buffer *lines, const struct listed_timer *timer,
                              replog_extras *extras, replog_error *err) {
    struct part part;
    replog_record r;
    replog_entry e;
    if (!listed_timer_part(timer, &part))
        return error_set(err, REPLOG_INTERNAL, "the timer of seq %" PRIu64 " is malformed",
                         timer->seq);
    for (struct block_walk at = {0};
         at.index < timer->n_records && part_next_record(&part, &at, &r);) {
        if (client_unpack_record(&r, &e, extras, err)) return err->status;
        json_open_object(lines, NULL);
        json_members(lines, JSON_NUMBER("seq", timer->seq + at.index - 1),
                     JSON_TEXT("op", replog_op_name(e.op)));
        json_bytes_member(lines, "key", "key_b64", e.key, e.key_bytes);
        if (e.op == REPLOG_OP_PUT)
            json_bytes_member(lines, "value", "value_b64", e.value, e.value_bytes);
        json_number_member(lines, "at_ms", (timer->due_us + 999) / 1000);
        json_bool_member(lines, "ends_batch", at.index == timer->n_records);
        extras_json_members(lines, extras);
        json_close_object(lines);
        if (at.index < timer->n_records) buffer_u8(lines, '\n');
    }
    return REPLOG_OK;
}

int read_timers_print(const struct cli *cli, uint64_t first_due_us) {
    replog_timers *list = NULL;
    replog_timer timer;
    replog_error err;
    struct buffer lines = {0};
    replog_extras *extras = replog_extras_new();
    replog_status status = extras ? replog_timers_open(cli->client, &list, &err)
                                  : error_no_memory(&err, "the records for later");
    if (!status) client_timers_ask_content(list);
    while (!status && !(status = next_for_later(list, &timer, &err))) {
        buffer_clear(&lines);
        status = describe(&lines, client_timers_last(list), extras, &err);
        if (!status && !cli_print(&lines)) break; /* main reports that */
    }
    if (status == REPLOG_NOT_FOUND && client_timers_time_us(list) >= first_due_us)
        status = error_set(&err, REPLOG_ABORTED,
                           "records for later were due during the export, and may be missing: "
                           "export again, or use 'replog log copy'");
    replog_timers_close(list);
    replog_extras_free(extras);
    buffer_free(&lines);
    return !status || status == REPLOG_NOT_FOUND ? CLI_DONE : cli_failed(status, err.text);
}
