/* A program that uses the client library and calls fork(), for test_fork.py.
 *
 * usage: forking SCENARIO ENDPOINTS [CA CERT KEY]
 * Prints the key of each acknowledged append. Exits with status 1 if a check fails. */
#include <dirent.h>
#include <pthread.h>
#include <replog/jobs.h>
#include <replog/get_many.h>
#include <replog/logs.h>
#include <replog/records.h>
#include <replog/timers.h>
#include <replog/topics.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define REQUIRE(condition)                                                                         \
    do {                                                                                           \
        if (condition) break;                                                                      \
        fprintf(stderr, "line %d: %s (%s)\n", __LINE__, #condition, err.text);                     \
        _exit(1);                                                                                  \
    } while (0)
#define REFUSED(call)                                                                              \
    REQUIRE((call) == REPLOG_FAILED_PRECONDITION && strstr(err.text, "open a new client"))

static _Thread_local replog_error err;
static const char *endpoints;
static replog_client_options options = {.timeout_ms = 30000};

static replog_client *open_client(void) {
    replog_client *c;
    REQUIRE(replog_client_open(endpoints, &options, &c, &err) == REPLOG_OK);
    return c;
}

static replog_batch *batch_of(const char *key, size_t value_bytes) {
    static const char value[REPLOG_MAX_VALUE_BYTES];
    replog_batch *b = replog_batch_new();
    REQUIRE(replog_batch_put(b, key, strlen(key), value, value_bytes, &err) == REPLOG_OK);
    return b;
}

static void append(replog_client *c, const char *name, size_t value_bytes) {
    static atomic_int n;
    char key[64];
    snprintf(key, sizeof key, "%s/%d/%d", name, (int)getpid(), n++);
    replog_batch *b = batch_of(key, value_bytes);
    REQUIRE(replog_append(c, b, NULL, NULL, &err) == REPLOG_OK);
    replog_batch_free(b);
    strcat(key, "\n"); /* not with stdio, whose state a child would inherit */
    REQUIRE(write(STDOUT_FILENO, key, strlen(key)) > 0);
}

/* Returns true in the child, which is killed if it hangs. The parent waits for its success. */
static bool in_child(void) {
    int status = 0;
    pid_t child = fork();
    if (child == 0) alarm(40);
    REQUIRE(child == 0 || waitpid(child, &status, 0) == child);
    if (WIFSIGNALED(status)) psignal(WTERMSIG(status), "child");
    REQUIRE(status == 0);
    return child == 0;
}

static int count_sockets(void) {
    int n = 0;
    DIR *dir = opendir("/proc/self/fd");
    for (struct dirent *e; (e = readdir(dir));) {
        char target[64] = "";
        if (strtol(e->d_name, NULL, 10) > 2 &&
            readlinkat(dirfd(dir), e->d_name, target, sizeof target - 1) > 0)
            n += strncmp(target, "socket:", 7) == 0;
    }
    closedir(dir);
    return n;
}

static void use_inherited(replog_client *c, replog_client *log, replog_reader *reader,
                          replog_scan *scan) {
    replog_batch *b = batch_of("inherited", 1);
    replog_entry entry;
    replog_pair pair;
    replog_session session;
    uint64_t seq;
    REFUSED(replog_append(c, b, NULL, NULL, &err));
    REQUIRE(err.outcome == REPLOG_OUTCOME_NOT_APPLIED);
    REFUSED(replog_append_async(c, b, NULL, NULL, NULL, &err));
    REFUSED(replog_flush(c, 0, &err));
    REFUSED(replog_move_leader(c, 1, 0, &err));
    (void)replog_client_cluster_id(c);
    REFUSED(replog_get_session(c, 0, &session, &err));
    REFUSED(replog_committed(c, 0, &seq, &err));
    REFUSED(replog_delete_consumer(c, "c", 0, &err));
    REFUSED(replog_reader_next(reader, 0, &entry, &err));
    REFUSED(replog_scan_next(scan, &pair, &err));
    REFUSED(replog_reader_open(c, NULL, &reader, &err));
    REFUSED(replog_scan_open(c, NULL, &scan, &err));
    REFUSED(replog_client_log(c, "a", &log, &err));
    REFUSED(replog_append(log, b, NULL, NULL, &err));
    REFUSED(replog_reader_open(log, NULL, &reader, &err));
    REFUSED(replog_create_log(c, "a", NULL, 0, NULL, NULL, &err));
    REFUSED(replog_set_log(c, "a", NULL, NULL, 0, NULL, &err));
    REFUSED(replog_delete_log(c, "a", false, 0, &err));
    REFUSED(replog_list_logs(log, NULL, 0, &(replog_log_info *){0}, &(size_t){0}, &err));
    REFUSED(
        replog_get_many(log, &(replog_key){"k", 1}, 1, false, 0, &(replog_value *){0}, NULL, &err));
    REFUSED(replog_client_topic(c, "a", &(replog_client *){0}, &err));
    REFUSED(replog_count_timers(c, "a", 0, NULL, NULL, NULL, &err));
    REFUSED(replog_timers_open(log, &(replog_timers *){0}, &err));
    REFUSED(replog_jobs_open(log, "w", 0, &(replog_jobs *){0}, &err));
    REFUSED(replog_pause_consumer(log, "w", true, 0, &err));
    REFUSED(replog_cancel_timer(log, 1, 0, &err));
    REFUSED(
        replog_reader_open(log, &(replog_read_options){.has_from_offset = true}, &reader, &err));
    REFUSED(replog_producer_open(log, NULL, &(replog_producer *){0}, &err));
    replog_client_close(log);
    REFUSED(replog_reader_flush(reader, 0, &err));
    replog_reader_wake(reader);
    replog_reader_commit(reader, replog_reader_position(reader).next_seq);
    replog_reader_close(reader);
    replog_scan_close(scan);
    replog_client_close(c);
}

/* The child uses and closes all that it has inherited. The parent continues undisturbed. */
static void inherited(void) {
    replog_client *c = open_client(), *log;
    replog_reader *reader;
    replog_scan *scan;
    replog_entry entry;
    replog_pair pair;
    replog_consumer before, after, wanted = {.name = "c"};
    for (int i = 0; i < 2; i++) append(c, "parent", 1);
    REQUIRE(!replog_create_consumer(c, &wanted, 0, &before, &err));
    REQUIRE(!replog_reader_open(c, &(replog_read_options){.consumer = "c", .follow = true}, &reader,
                                &err));
    REQUIRE(!replog_reader_next(reader, 0, &entry, &err));
    REQUIRE(!replog_scan_open(c, NULL, &scan, &err) && !replog_scan_next(scan, &pair, &err));
    REQUIRE(!replog_client_log(c, "a", &log, &err));
    replog_timers *timers;
    replog_worker *w;
    REQUIRE(!replog_timers_open(log, &timers, &err) && !replog_worker_open(log, "w", &w, &err));
    replog_producer *p;
    REQUIRE(!replog_producer_open(c, NULL, &p, &err));
    for (const char *key = "xyz"; *key; key++)
        REQUIRE(!replog_producer_send(p, key, 1, "", 0, NULL, NULL, &err));
    if (in_child()) {
        REQUIRE(count_sockets() == 0);
        REFUSED(replog_producer_send(p, "k", 1, "", 0, NULL, NULL, &err));
        REFUSED(replog_producer_delete(p, "k", 1, NULL, NULL, &err));
        REFUSED(replog_timers_next(timers, 0, &(replog_timer){0}, &err));
        replog_timers_close(timers);
        REFUSED(replog_worker_release_later(w, 1, 0, &err));
        REFUSED(replog_worker_release_later(replog_worker_job(w, 0), 1, 0, &err));
        REFUSED(replog_producer_flush(p, &err));
        REQUIRE(replog_producer_failures(p) == 0);
        REFUSED(replog_producer_close(p, &err));
        use_inherited(c, log, reader, scan);
        exit(0);
    }
    REQUIRE(!replog_producer_close(p, &err) && write(STDOUT_FILENO, "x y z\n", 6) == 6);
    append(c, "parent", 1);
    for (int i = 0; i < 5; i++) REQUIRE(!replog_reader_next(reader, 0, &entry, &err));
    REQUIRE(!replog_scan_next(scan, &pair, &err));
    REQUIRE(!replog_create_consumer(c, &wanted, 0, &after, &err));
    REQUIRE(after.next_seq == before.next_seq);
}

/* Each generation opens a client of its own, and fills the buffers of its sockets. */
static void generations(void) {
    for (int depth = 0; depth < 3; depth++) {
        int n_sockets = count_sockets(); /* nng may not have closed its last one yet */
        replog_client *c = open_client();
        replog_reader *reader;
        replog_entry entry;
        for (int i = 0; i < 4; i++) append(c, "large", REPLOG_MAX_VALUE_BYTES);
        REQUIRE(!replog_reader_open(c, NULL, &reader, &err));
        for (int i = 0; i < 4 * (depth + 1); i++)
            REQUIRE(!replog_reader_next(reader, 0, &entry, &err));
        replog_reader_close(reader);
        if (depth == 0) replog_client_close(c);
        if (in_child()) continue;
        if (depth == 0) return;
        append(c, "after", 1);
        replog_client_close(c);
        REQUIRE(count_sockets() == n_sockets);
        return;
    }
}

static atomic_bool is_over;

static void *keep_busy(void *shared) {
    while (!is_over) {
        replog_client *c = shared ? shared : open_client();
        append(c, "thread", 1);
        if (!shared) replog_client_close(c);
    }
    return NULL;
}

/* Other threads append, connect and close at the moment of each fork(). */
static void threads(void) {
    replog_client *c = open_client();
    pthread_t ids[4];
    for (int i = 0; i < 4; i++)
        REQUIRE(!pthread_create(&ids[i], NULL, keep_busy, i % 2 ? c : NULL));
    for (int i = 0; i < 40; i++) {
        if (!in_child()) continue;
        REFUSED(replog_flush(c, 0, &err));
        replog_client_close(c);
        c = open_client();
        append(c, "child", 1);
        replog_client_close(c);
        exit(0);
    }
    is_over = true;
    for (int i = 0; i < 4; i++) pthread_join(ids[i], NULL);
}

static void fork_and_return(void *user, replog_status status, const replog_append_result *result,
                            const replog_error *error) {
    (void)user;
    (void)error;
    REQUIRE(status == REPLOG_OK && result);
    (void)in_child();
}

static void fork_after_send(void *parent, replog_status status, const replog_send_result *result,
                            const replog_error *error) {
    REQUIRE(!status && result && !error->status && getpid() == *(pid_t *)parent);
    (void)in_child();
}

/* The child returns into the library, on a thread that serves the parent's connection. */
static void callback(void) {
    replog_client *c = open_client();
    REQUIRE(!replog_append_async(c, batch_of("", 1), NULL, fork_and_return, NULL, &err));
    replog_producer *p;
    pid_t parent = getpid();
    REQUIRE(!replog_producer_open(c, NULL, &p, &err));
    for (int i = 0; i < 3; i++)
        REQUIRE(!replog_producer_send(p, "", 0, "v", 1, fork_after_send, &parent, &err));
    REQUIRE(!replog_flush(c, 0, &err));
    append(c, "parent", 1);
}

/* system() runs no handlers of fork(), so only FD_CLOEXEC closes the sockets. */
static void exec(void) {
    for (int depth = 0; depth < 2; depth++) {
        append(open_client(), "before", 1);
        REQUIRE(count_sockets() > 0);
        REQUIRE(system("! ls -l /proc/self/fd/ | grep -E ' ([3-9]|[0-9]{2,}) -> (socket|anon)'") ==
                0);
        if (!in_child()) return;
    }
}

int main(int argc, char **argv) {
    REQUIRE(argc == 3 || argc == 6);
    endpoints = argv[2];
    if (argc == 6) {
        options.tls_ca = argv[3];
        options.tls_cert = argv[4];
        options.tls_key = argv[5];
    }
    if (!strcmp(argv[1], "inherited")) inherited();
    if (!strcmp(argv[1], "generations")) generations();
    if (!strcmp(argv[1], "threads")) threads();
    if (!strcmp(argv[1], "callback")) callback();
    if (!strcmp(argv[1], "exec")) exec();
    return 0;
}
