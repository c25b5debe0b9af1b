/* Exits with appends in flight, for test_exit.py: exiting SCENARIO ENDPOINTS. */
#include <dlfcn.h>
#include <pthread.h>
#include <replog/producer.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static void *library;
static replog_client *client;
#define CALL(name) ((__typeof__(name) *)dlsym(library, #name))

static void answered(void *user, replog_status status, const replog_append_result *result,
                     const replog_error *error) {
    puts(status ? "failed" : "appended");
}

static void submit(int n) {
    replog_batch *batch = CALL(replog_batch_new)();
    CALL(replog_batch_put)(batch, "k", 1, "v", 1, NULL);
    while (n--) CALL(replog_append_async)(client, batch, NULL, answered, NULL, NULL);
    CALL(replog_batch_free)(batch);
}

static void *submit_for_ever(void *unused) {
    for (;;) submit(1000);
    return NULL;
}

static void flush(void) {
    CALL(replog_flush)(client, 0, NULL);
}

/* The second record waits for the reply to the first one. */
static void produce(bool closes) {
    replog_producer *p;
    CALL(replog_producer_open)(client, NULL, &p, NULL);
    for (int i = 0; i < 2; i++) CALL(replog_producer_send)(p, "k", 1, "v", 1, NULL, NULL, NULL);
    if (closes) CALL(replog_client_close)(client);
}

int main(int argc, char **argv) {
    const char *scenario = argv[1];
    const replog_client_options options = {.timeout_ms = 600000};
    pthread_t thread;
    if (strcmp(scenario, "handler") == 0) atexit(flush);
    library = dlopen(getenv("LIBRARY"), RTLD_NOW);
    if (!library || CALL(replog_client_open)(argv[2], &options, &client, NULL)) return 1;
    submit(3);
    if (strcmp(scenario, "gathered") == 0) produce(false);
    if (strcmp(scenario, "unreported") == 0) produce(true);
    if (strcmp(scenario, "close") == 0) CALL(replog_client_close)(client);
    if (strcmp(scenario, "dlclose") == 0) dlclose(library);
    if (strcmp(scenario, "thread") == 0) pthread_create(&thread, NULL, submit_for_ever, NULL);
    if (strcmp(scenario, "fork") == 0 && fork() > 0) wait(NULL);
    return 7;
}
