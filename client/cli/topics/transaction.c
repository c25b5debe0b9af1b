/* replog transaction: lists and aborts the open transactions of Kafka's clients. */
#include "client/cli/topics/transaction.h"

#include "base/clock.h"
#include "base/error.h"
#include "client/cli/common/verbs.h"
#include "kafka/groups/txn_record.h"

enum { IDS_A_CALL = 256, LATEST = -1, READ_COMMITTED = 1 };

const char help_transaction[] =
    "usage: replog transaction list\n"
    "       replog transaction abort ID\n"
    "\n"
    "Shows and ends the open transactions of Kafka's clients. Readers wait at the first\n"
    "record of such a transaction. list omits the ids and partitions that the caller may\n"
    "not read, and abort needs the grant append for the id.\n"
    "\n"
    "  list   prints ID<TAB>AGE<TAB>TIMEOUT<TAB>PRODUCER<TAB>EPOCH<TAB>LOGS for each open\n"
    "         transaction, the oldest first. In a pipe, times are milliseconds\n"
    "  abort  discards the records and offsets of the open transaction with that\n"
    "         transactional.id, and fences its producer. A stopped Flink job loses the\n"
    "         records that it would commit at its next start\n"
    "\n"
    "JSON:\n"
    "list and abort print one object for each transaction.\n"
    "  id                  its transactional.id\n"
    "  age_ms, timeout_ms  the time since its beginning, and its transaction.timeout.ms\n"
    "  producer, epoch     the id of its producer as a text, and the epoch\n"
    "  logs                the logs of the partitions with its records, separated by commas\n";

#define TITLES "ID\t>AGE\t>TIMEOUT\t>PRODUCER\t>EPOCH\tLOGS"

static void print_transaction(struct rows *r, const struct kafka_described_txn *x) {
    uint64_t now_ms = clock_wall_us() / 1000;
    struct buffer logs = {0};
    char producer[24];
    for (size_t i = 0; i < x->topics.n; i++) {
        const struct kafka_numbered_topic *t = &x->topics.items[i];
        for (size_t k = 0; k < t->partitions.n && topics_is_name(t->name); k++)
            buffer_printf(
                &logs, "%s%s", logs.size_bytes ? "," : "",
                topics_log_name(t->name, (uint64_t)t->partitions.items[k].partition_index).text);
    }
    (void)snprintf(producer, sizeof producer, "%lld", (long long)x->producer_id);
    rows_bytes(r, "id", x->transactional_id);
    rows_quantity(r, "age_ms",
                  (int64_t)(now_ms - min_u64(now_ms, (uint64_t)x->transaction_start_time_ms)),
                  UNIT_MS);
    rows_quantity(r, "timeout_ms", x->transaction_timeout_ms, UNIT_MS);
    rows_text(r, "producer", producer);
    rows_number(r, "epoch", x->producer_epoch);
    rows_bytes(r, "logs", (struct slice){logs.data, logs.size_bytes});
    r->line.failed |= logs.failed;
    rows_end(r);
    buffer_free(&logs);
}

static replog_status list(struct kafka_caller *k, struct rows *r) {
    struct kafka_name ongoing = {txn_state_name(TXN_ONGOING)}, ids[IDS_A_CALL];
    const struct kafka_list_transactions_request filter = {{&ongoing, 1}, .duration_filter = -1};
    struct kafka_list_transactions_reply all;
    struct kafka_describe_transactions_reply some;
    if (kafka_call_list_transactions(k, &filter, &all)) return k->err.status;
    rows_list(r, "", TITLES);
    for (size_t at = 0; at < all.transaction_states.n; at += IDS_A_CALL) {
        size_t n = min_u64(IDS_A_CALL, all.transaction_states.n - at);
        const struct kafka_describe_transactions_request request = {{ids, n}};
        for (size_t i = 0; i < n; i++)
            ids[i].name = all.transaction_states.items[at + i].transactional_id;
        if (kafka_call_describe_transactions(k, &request, &some) &&
            k->code != KAFKA_TRANSACTIONAL_ID_NOT_FOUND)
            return k->err.status;
        for (size_t i = 0; i < some.transaction_states.n; i++)
            if (slice_equals(some.transaction_states.items[i].transaction_state, ongoing.name))
                print_transaction(r, &some.transaction_states.items[i]);
    }
    return REPLOG_OK;
}

static replog_status abort_transaction(struct kafka_caller *k, struct rows *r) {
    struct kafka_name id = {slice_of_text(k->name)};
    const struct kafka_describe_transactions_request request = {{&id, 1}};
    struct kafka_describe_transactions_reply found;
    if (kafka_call_describe_transactions(k, &request, &found)) return k->err.status;
    if (found.transaction_states.n != 1)
        return kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    const struct kafka_described_txn *x = found.transaction_states.items;
    const struct kafka_init_producer_id_request fence = {id.name, 0, x->producer_id,
                                                         x->producer_epoch};
    if (kafka_call_init_producer_id(k, &fence, &(struct kafka_init_producer_id_reply){0}))
        return k->err.status;
    static const char done[] = "aborted this transaction, and fenced its producer:\n";
    if (!r->is_json) (void)cli_write(done, sizeof done - 1);
    rows_list(r, "", TITLES);
    print_transaction(r, x);
    return REPLOG_OK;
}

int cmd_transaction(struct cli *cli, int argc, char **argv) {
    if (cli_option(cli, argc, argv, (const struct option[]){{0}}) != -1) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    int verb = verb_find(argv[optind], "list abort");
    if (verb < 0) return CLI_USAGE;
    const char *id = argv[optind + 1];
    bool aborts = verb == 1;
    if (argc > optind + 1 + aborts)
        return cli_usage(NULL, "unexpected argument '%s'", argv[argc - 1]);
    if (aborts && !(id && group_is_name(slice_of_text(id))))
        return cli_usage(NULL,
                         "abort needs an ID of 1 to 255 bytes, from 'replog transaction list'");
    int failed = cli_connect(cli, NULL);
    if (failed) return failed;
    struct kafka_caller k = aborts ? kafka_caller_of(cli, "transactional id", id)
                                   : kafka_caller_of(cli, "transaction", "list");
    struct rows rows = {.is_json = cli->json};
    replog_status status = aborts ? abort_transaction(&k, &rows) : list(&k, &rows);
    rows_close(&rows);
    kafka_arena_free(&k.arena);
    return status ? cli_failed(status, k.err.text) : CLI_DONE;
}

/* The ends in the view are older than the stable offsets, so only a transaction lies between. */
replog_status transaction_print_held(struct rows *r, struct kafka_caller *k,
                                     const struct group_view *v) {
    struct kafka_list_offsets_request request = {.replica_id = -1,
                                                 .isolation_level = READ_COMMITTED};
    struct kafka_list_offsets_reply reply;
    struct kafka_list_partition *asked = kafka_allocate(&k->arena, v->n, sizeof *asked);
    if (!asked || !KAFKA_FILL(&k->arena, request.topics, v->n))
        return error_no_memory(&k->err, "a request");
    for (size_t i = 0; i < v->n; i++) {
        const struct group_position *p = &v->positions[i];
        asked[i] = (struct kafka_list_partition){
            .partition_index = (int64_t)p->index, .current_leader_epoch = -1, .timestamp = LATEST};
        request.topics.items[i] = (struct kafka_list_topic){p->topic, {&asked[i], p->log.id != 0}};
    }
    if (kafka_call_list_offsets(k, &request, &reply) && k->code != KAFKA_UNKNOWN_TOPIC)
        return k->err.status;
    for (size_t i = 0, n_held = 0; i < min_u64(v->n, reply.topics.n); i++) {
        const struct kafka_listed_topic *t = &reply.topics.items[i];
        if (!t->partitions.n ||
            (uint64_t)t->partitions.items->offset >= v->positions[i].log.end_offset)
            continue;
        if (!n_held++) rows_details(r, "held", "held", "HELD-BY-TRANSACTION\t>PARTITION\t>OFFSET");
        rows_bytes(r, "topic", t->name);
        rows_number(r, "partition", t->partitions.items->partition_index);
        rows_number(r, "offset", t->partitions.items->offset);
        rows_end(r);
    }
    return REPLOG_OK;
}
