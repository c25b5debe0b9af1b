/* Uses named logs, a count and the lag of consumers. The output is the same for
 * every cluster. usage: named ENDPOINTS */
#include <replog/client.h>
#include <stdio.h>
#include <stdlib.h>

static replog_error err;

static void must(replog_status status) {
    if (status == REPLOG_OK) return;
    (void)fprintf(stderr, "%s: %s\n", replog_status_name(status), err.text);
    abort();
}

static void use(replog_client *log) {
    replog_batch *batch = replog_batch_new();
    replog_consumer *consumers;
    replog_reader *reader;
    replog_entry entry;
    size_t n;
    must(replog_create_consumer(log, &(replog_consumer){.name = "one"}, 0, NULL, &err));
    must(replog_create_consumer(log, &(replog_consumer){.name = "two"}, 0, NULL, &err));
    for (size_t i = 1; i <= 3; i++) must(replog_batch_put(batch, "key", i, "value", 5, &err));
    must(replog_append(log, batch, NULL, NULL, &err));
    replog_batch_free(batch);
    must(replog_reader_open(log, &(replog_read_options){.count = 2}, &reader, &err));
    while (replog_reader_next(reader, 0, &entry, &err) == REPLOG_OK)
        printf("%s %zu %zu\n", replog_op_name(entry.op), entry.key_bytes, entry.value_bytes);
    replog_reader_close(reader);
    must(replog_list_consumers(log, 0, &consumers, &n, &err));
    for (size_t i = 0; i < n; i++) printf("%s %d\n", consumers[i].name, (int)consumers[i].lag);
    free(consumers);
}

int main(int argc, char **argv) {
    replog_client_options options = {.timeout_ms = 60000};
    replog_client *client, *log;
    replog_log_info info, *logs;
    uint64_t retain_bytes = 1 << 30;
    bool created;
    size_t n;
    if (argc != 2) return 2;
    must(replog_client_open(argv[1], &options, &client, &err));
    must(replog_create_log(client, "a", &(replog_log_settings){0}, 0, &info, &created, &err));
    must(replog_create_log(client, "b", &(replog_log_settings){.no_kv = true}, 0, &info, &created,
                           &err));
    must(replog_set_log(client, "b", NULL, &retain_bytes, 0, &info, &err));
    must(replog_client_log(client, "a", &log, &err));
    use(log);
    replog_client_close(log);
    must(replog_list_logs(client, NULL, 0, &logs, &n, &err));
    for (size_t i = 0; i < n; i++) {
        printf("%s %d %d %d %u\n", logs[i].name, logs[i].settings.no_kv,
               (int)logs[i].settings.retain_bytes, (int)logs[i].records, logs[i].consumers);
        must(replog_delete_log(client, logs[i].name, true, 0, &err));
    }
    free(logs);
    replog_client_close(client);
    return 0;
}
