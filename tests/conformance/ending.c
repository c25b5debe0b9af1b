/* Writes records, and ends in some way. test_conformance_exits.py describes the arguments. */
#include <pthread.h>
#include <replog/producer.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static replog_client *client, *named;
static replog_producer *producer;
static const char *way, *kind;

static bool is(const char *name) {
    return strcmp(way, name) == 0;
}

/* Prints "received" for an error that the library has passed to the program. */
static void note(replog_status status) {
    if (status) puts("received");
}

static void answered(void *user, replog_status status, const replog_append_result *result,
                     const replog_error *error) {
    (void)user;
    (void)result;
    (void)error;
    note(status);
}

static void write_records(void) {
    replog_batch *batch = replog_batch_new();
    for (int n = 0; n < 20; n++) {
        char key[100];
        size_t key_bytes = (size_t)snprintf(key, sizeof key, "%s/%s/%d", way, kind, n);
        replog_batch_clear(batch);
        if (replog_batch_put(batch, key, key_bytes, "", 0, NULL)) abort();
        note(strcmp(kind, "producer") == 0
                 ? replog_producer_send(producer, key, key_bytes, "", 0, NULL, NULL, NULL)
                 : replog_append_async(named, batch, NULL, answered, NULL, NULL));
    }
    replog_batch_free(batch);
    puts("written");
    (void)fflush(stdout);
}

static void finish(void) {
    note(replog_producer_close(producer, NULL));
    note(replog_flush(client, 60000, NULL));
}

static void clean_up(void) {
    if (is("write-in-handler")) write_records();
    if (is("close-in-handler")) finish();
    puts("cleaned up");
}

static void *exit_after_signal(void *signals) {
    int number;
    (void)sigwait(signals, &number);
    exit(0);
}

int main(int argc, char **argv) {
    if (argc != 6) return 2;
    way = argv[3];
    kind = argv[4];
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    const replog_client_options options = {.timeout_ms = (uint32_t)strtoul(argv[5], NULL, 10)};
    const replog_producer_options limits = {.timeout_ms = options.timeout_ms};
    if (pthread_sigmask(SIG_BLOCK, &signals, NULL) || atexit(clean_up) ||
        replog_client_open(argv[1], &options, &client, NULL) ||
        replog_client_log(client, argv[2], &named, NULL) ||
        replog_producer_open(named, &limits, &producer, NULL))
        return 2;
    if (!is("write-in-handler")) write_records();
    if (is("exit")) exit(0);
    if (is("flush")) note(replog_flush(client, 60000, NULL));
    if (is("close-client")) replog_client_close(client);
    if (is("handled")) finish();
    if (is("sigterm")) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, exit_after_signal, &signals)) return 2;
        (void)kill(getpid(), SIGTERM);
        (void)pthread_join(thread, NULL);
    }
    return is("status-7") ? 7 : 0;
}
