/* A program that uses the readers of the client library, for test_reader_library.py.
 *
 * usage: reading ENDPOINTS SCENARIO PID_OF_THE_MEMBER
 * Each scenario has a log of its name, with one record, the consumer "c" and the shared consumer
 * "w". Exits with status 1 if a check fails. */
#include <pthread.h>
#include <replog/worker.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REQUIRE(condition)                                                                         \
    do {                                                                                           \
        if (condition) break;                                                                      \
        fprintf(stderr, "line %d: %s (%s)\n", __LINE__, #condition, err.text);                     \
        _exit(1);                                                                                  \
    } while (0)
#define FAILS(call, status, cause)                                                                 \
    REQUIRE((call) == REPLOG_##status && replog_error_cause(&err) == REPLOG_CAUSE_##cause)

enum { N_THREADS = 150, N_STALLED = 18, HOUR_MS = 3600000 };

static _Thread_local replog_error err;
static _Thread_local replog_entry entry;
static _Thread_local replog_job job;
static replog_client *client, *named;
static const char *endpoints;
static pid_t member;
static pthread_barrier_t barrier;

static void append(size_t size_bytes) {
    static char value[REPLOG_MAX_VALUE_BYTES];
    replog_batch *b = replog_batch_new();
    REQUIRE(!replog_batch_put(b, "k", 1, value, size_bytes, &err));
    REQUIRE(!replog_append(named, b, NULL, NULL, &err));
    replog_batch_free(b);
}

static void get(void) {
    void *value;
    REQUIRE(!replog_get(named, "k", 1, false, 0, &value, &(size_t){0}, NULL, &err));
    free(value);
}

/* The timeout is so long that a call which waits for it fails the test. */
static void open_client(const char *log) {
    REQUIRE(!replog_client_open(endpoints, &(replog_client_options){.timeout_ms = HOUR_MS}, &client,
                                &err));
    REQUIRE(!replog_client_log(client, log, &named, &err));
}

static void close_client(void) {
    replog_client_close(named);
    replog_client_close(client);
}

static replog_reader *read_one(const char *consumer) {
    replog_reader *r;
    REQUIRE(!replog_reader_open(named, &(replog_read_options){.consumer = consumer, .follow = true},
                                &r, &err));
    REQUIRE(!replog_reader_next(r, 0, &entry, &err));
    return r;
}

static int count_sockets(void) {
    int n = 0;
    struct stat s;
    for (int fd = 3; fd < 1024; fd++) n += fstat(fd, &s) == 0 && S_ISSOCK(s.st_mode);
    return n;
}

static void *read_two(void *unused) {
    pthread_barrier_wait(&barrier);
    replog_reader *r = read_one(NULL);
    pthread_barrier_wait(&barrier);
    REQUIRE(!replog_reader_next(r, 0, &entry, &err));
    replog_reader_close(r);
    return unused;
}

/* All readers begin before the client knows max_calls. */
static void burst(void) {
    pthread_t threads[N_THREADS];
    close_client();
    open_client("burst");
    pthread_barrier_init(&barrier, NULL, N_THREADS + 1);
    for (int i = 0; i < N_THREADS; i++) REQUIRE(!pthread_create(&threads[i], NULL, read_two, NULL));
    REQUIRE(!kill(member, SIGSTOP));
    pthread_barrier_wait(&barrier);
    usleep(200000);
    REQUIRE(!kill(member, SIGCONT));
    pthread_barrier_wait(&barrier);
    get();
    append(1);
    for (int i = 0; i < N_THREADS; i++) pthread_join(threads[i], NULL);
    /* The first connection stays, and that of the appends. */
    for (int tries = 0; count_sockets() > 2; tries++, usleep(20000)) REQUIRE(tries < 1000);
}

static void *work(void *w) {
    replog_status status;
    while (!(status = replog_worker_next(w, true, 0, &job, &err))) {
        REQUIRE(!replog_worker_done(w, 10000, &err));
        pthread_barrier_wait(&barrier);
    }
    REQUIRE(status == REPLOG_CANCELLED);
    replog_worker_close(w);
    return NULL;
}

static void *read_to_the_end(void *r) {
    while (!replog_reader_next(r, 0, &entry, &err)) continue;
    REQUIRE(err.status == REPLOG_CANCELLED);
    replog_reader_close(r);
    return NULL;
}

/* Waiting workers and readers delay no job, and end with their client. */
static void owner(void) {
    pthread_t threads[N_THREADS];
    replog_scan *scan;
    pthread_barrier_init(&barrier, NULL, 2);
    for (int i = 0; i < N_THREADS; i += 2) {
        replog_worker *w;
        REQUIRE(!replog_worker_open(named, "w", &w, &err));
        REQUIRE(!pthread_create(&threads[i], NULL, work, w));
        REQUIRE(!pthread_create(&threads[i + 1], NULL, read_to_the_end, read_one(NULL)));
    }
    pthread_barrier_wait(&barrier);
    append(1);
    pthread_barrier_wait(&barrier);
    REQUIRE(!replog_scan_open(named, NULL, &scan, &err));
    close_client();
    for (int i = 0; i < N_THREADS; i++) pthread_join(threads[i], NULL);
    FAILS(replog_scan_next(scan, &(replog_pair){0}, &err), CANCELLED, NONE);
    replog_scan_close(scan);
}

/* Readers that nobody calls hold more than the memory of one connection. */
static void stalled(void) {
    for (int i = 0; i < 14; i++) append(REPLOG_MAX_VALUE_BYTES);
    for (int i = 0; i < N_STALLED; i++) {
        (void)read_one(NULL);
        replog_reader *r = read_one(NULL);
        for (int k = 0; k < 14; k++) REQUIRE(!replog_reader_next(r, 20000, &entry, &err));
        replog_reader_close(r);
        get();
    }
}

static void limit(void) {
    replog_reader *r, *more;
    for (unsigned i = 0; i < REPLOG_MAX_READERS; i++)
        REQUIRE(!replog_reader_open(named, NULL, &r, &err));
    FAILS(replog_reader_open(client, NULL, &more, &err), RESOURCE_EXHAUSTED, TOO_MANY_READERS);
    REQUIRE(strstr(err.text, "16384 (REPLOG_MAX_READERS)"));
    replog_reader_close(r);
    (void)read_one(NULL);
}

static void refused(void) {
    replog_reader *moved = read_one("c"), *asking = read_one("c"), *silent = read_one("c");
    REQUIRE(!replog_commit_position(named, "c", entry.seq, true, 0, NULL, &err));
    replog_reader_commit(moved, entry.seq + 1);
    FAILS(replog_reader_flush(moved, 0, &err), ABORTED, CONSUMER_MOVED);
    REQUIRE(!replog_delete_consumer(named, "c", 0, &err));
    replog_reader_commit(asking, entry.seq + 1);
    FAILS(replog_reader_flush(asking, 0, &err), FAILED_PRECONDITION, NO_CONSUMER);
    replog_reader_commit(silent, entry.seq + 1);
    replog_reader_close(moved);
    replog_reader_close(asking);
    replog_reader_close(silent);
}

/* Calls keep their own time limit. The program ends with a position that is not stored. */
static void away(void) {
    replog_worker *w;
    replog_reader *r = read_one("c");
    REQUIRE(!replog_worker_open(named, "w", &w, &err));
    REQUIRE(!replog_worker_next(w, true, 0, &job, &err));
    REQUIRE(!kill(member, SIGKILL));
    while (!replog_committed(named, 50, &(uint64_t){0}, &err)) continue;
    replog_reader_commit(r, entry.seq + 1);
    FAILS(replog_worker_next(w, true, 50, &job, &err), UNAVAILABLE, NONE);
}

int main(int argc, char **argv) {
    static const struct {
        const char *name;
        void (*run)(void);
    } scenarios[] = {{"burst", burst}, {"owner", owner},     {"stalled", stalled},
                     {"limit", limit}, {"refused", refused}, {"away", away}};
    const replog_consumer shared = {.name = "w", .sharing.shared = true};
    size_t at = 0;
    REQUIRE(argc == 4);
    while (strcmp(scenarios[at].name, argv[2]) != 0)
        REQUIRE(++at < sizeof scenarios / sizeof *scenarios);
    endpoints = argv[1];
    member = (pid_t)strtol(argv[3], NULL, 10);
    REQUIRE(member > 1);
    open_client(argv[2]);
    REQUIRE(!replog_create_log(client, argv[2], NULL, 0, NULL, NULL, &err));
    REQUIRE(!replog_create_consumer(named, &(replog_consumer){.name = "c"}, 0, NULL, &err));
    REQUIRE(!replog_create_consumer(named, &shared, 0, NULL, &err));
    append(1);
    scenarios[at].run();
    return 0;
}
