/* Uses replog/client.h. The output is the same for every cluster of three
 * members. usage: client ENDPOINTS */
#include <replog/client.h>
#include <stdio.h>
#include <stdlib.h>

static replog_error err;

static void must(replog_status status) {
    if (status == REPLOG_OK) return;
    fprintf(stderr, "%s: %s\n", replog_status_name(status), err.text);
    exit(1);
}

static void on_appended(void *user, replog_status status, const replog_append_result *result,
                        const replog_error *error) {
    (void)error;
    if (status == REPLOG_OK) *(uint64_t *)user += result->last_seq - result->first_seq + 1;
}

static replog_append_result append(replog_client *client) {
    replog_batch *batch = replog_batch_new();
    replog_append_result result;
    uint64_t records = 0;
    printf("empty batch: %s\n", replog_status_name(replog_append(client, batch, NULL, NULL, &err)));
    must(replog_batch_put(batch, "kept", 4, "value", 5, &err));
    must(replog_batch_delete(batch, "gone", 4, &err));
    for (int i = 0; i < 40; i++)
        must(replog_append_async(client, batch, NULL, on_appended, &records, &err));
    must(replog_flush(client, 0, &err));
    must(replog_append(client, batch, &(replog_append_options){.ack = REPLOG_ACK_ALL}, &result,
                       &err));
    printf("%d records, then %u copies\n", (int)records, result.n_durable_on);
    replog_batch_free(batch);
    return result;
}

static void read_back(replog_client *client, const replog_append_result *batch) {
    void *value;
    size_t size;
    uint64_t seq;
    must(replog_get(client, "kept", 4, false, 0, &value, &size, &seq, &err));
    printf("%.*s at %d\n", (int)size, (char *)value, (int)(seq - batch->first_seq));
    free(value);
    puts(replog_status_name(replog_get(client, "gone", 4, false, 0, &value, &size, &seq, &err)));
    replog_read_options options = {
        .from_seq = batch->first_seq, .to_seq = batch->last_seq, .markers = true};
    replog_reader *reader;
    replog_entry entry;
    replog_status status;
    must(replog_reader_open(client, &options, &reader, &err));
    while ((status = replog_reader_next(reader, 0, &entry, &err)) == REPLOG_OK)
        printf("%s %zu %zu\n", replog_op_name(entry.op), entry.key_bytes, entry.value_bytes);
    puts(replog_status_name(status));
    replog_reader_close(reader);
}

int main(int argc, char **argv) {
    replog_client *client;
    replog_truncate_result truncated;
    replog_cluster_status status;
    uint64_t seq, safe_seq;
    if (argc != 2) return 2;
    must(replog_client_open(argv[1], &(replog_client_options){.timeout_ms = 60000, .window = 4},
                            &client, &err));
    replog_append_result last = append(client);
    read_back(client, &last);
    must(replog_checkpoint(client, 0, &seq, &safe_seq, &err));
    must(replog_truncate(client, 2, 0, &truncated, &err));
    must(replog_get_status(client, 0, &status, &err));
    printf("truncation up to %d\n", (int)truncated.requested);
    for (uint32_t i = 0; i < status.n_members; i++)
        printf("member %d: %s\n", (int)status.members[i].id, status.members[i].role);
    replog_client_close(client);
    return 0;
}
