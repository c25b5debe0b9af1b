/* Changes the arguments of writes after each call. See test_conformance_copies.py. */
#include <replog/records.h>
#include <stdio.h>
#include <stdlib.h>

static replog_error err;
static char data;
static replog_extras *extras;

static void must(replog_status status) {
    if (!status) return;
    (void)fprintf(stderr, "%s\n", err.text);
    exit(1);
}

static void answered(void *user, replog_status status, const replog_append_result *result,
                     const replog_error *error) {
    (void)user;
    (void)result;
    if (status) (void)fprintf(stderr, "%s\n", error->text);
}

static void set(char letter) {
    data = letter;
    replog_extras_clear(extras);
    must(replog_extras_add_header(extras, "h", 1, &data, 1, &err));
}

static void put(replog_batch *batch, char letter) {
    set(letter);
    must(replog_batch_put_with(batch, &data, 1, &data, 1, extras, &err));
}

int main(int argc, char **argv) {
    replog_client *client, *log;
    replog_batch *batch = replog_batch_new();
    extras = replog_extras_new();
    if (argc != 2 || !batch || !extras) return 2;
    must(replog_client_open(argv[1], NULL, &client, &err));
    must(replog_client_log(client, "red", &log, &err));

    put(batch, 'a');
    set('b');
    must(replog_batch_delete_with(batch, &data, 1, extras, &err));
    for (int day = 0; day < 2; day++) {
        must(replog_extras_set_due(extras, 4102444800000 + day * 86400000LL, &err));
        must(replog_batch_put_with(batch, "later", 5, "", 0, extras, &err));
    }
    set('x');
    must(replog_append_async(log, batch, NULL, answered, NULL, &err));

    const replog_condition absent = {&data, 1, 0};
    const replog_append_options options = {.conditions = &absent, .n_conditions = 1};
    replog_batch_clear(batch);
    put(batch, 'c');
    must(replog_append_async(log, batch, &options, answered, NULL, &err));
    put(batch, 'a');
    must(replog_flush(client, 0, &err));

    replog_producer *producer;
    must(replog_producer_open(log, NULL, &producer, &err));
    for (const char *letter = "def"; *letter; letter++) {
        set(*letter);
        must(replog_producer_send_with(producer, &data, 1, &data, 1, extras, NULL, NULL, &err));
    }
    set('x');
    must(replog_producer_close(producer, &err));

    replog_worker *worker;
    replog_job job;
    must(replog_worker_open(log, "jobs", &worker, &err));
    must(replog_worker_next(worker, true, 10000, &job, &err));
    replog_batch_clear(batch);
    put(batch, 'g');
    set('x');
    must(replog_worker_append(worker, log, batch, NULL, NULL, &err));
    replog_worker_close(worker);
    replog_batch_free(batch);
    replog_extras_free(extras);
    replog_client_close(log);
    replog_client_close(client);
    return 0;
}
