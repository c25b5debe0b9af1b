/* Tests replog/wal.h in programs that change their working directory, fork, or read a log that
 * another process uses. Uses real files and processes. */
#include <replog/wal.h>

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "child.h"
#include "tmp_dir.h"

enum { SEGMENT_BYTES = 64 << 10, VALUE_BYTES = 4000 };

struct fixture {
    char dir[TMP_DIR_BYTES], log[TMP_PATH_BYTES];
    int before; /* the working directory before the test */
};

static int setup(void **state) {
    struct fixture *f = calloc(1, sizeof *f);
    if (!f) return -1;
    tmp_dir_make(f->dir);
    tmp_dir_path(f->log, f->dir, "log");
    f->before = open(".", O_RDONLY | O_DIRECTORY);
    *state = f;
    return chdir(f->dir);
}

static int teardown(void **state) {
    struct fixture *f = *state;
    int result = fchdir(f->before);
    close(f->before);
    tmp_dir_remove(f->dir);
    free(f);
    return result;
}

/* ---- Shorthands */
static void assert_ok(replog_status status, const replog_error *err) {
    if (status) fail_msg("%s: %s", replog_status_name(status), err->text);
}

static replog_wal *open_log(const char *dir, replog_wal_options options) {
    replog_wal *wal = NULL;
    replog_error err;
    options.segment_bytes = SEGMENT_BYTES;
    assert_ok(replog_wal_open(dir, &options, &wal, &err), &err);
    return wal;
}

static replog_status append(replog_wal *wal, replog_error *err) {
    static char value[VALUE_BYTES];
    replog_write record = {REPLOG_OP_PUT, "k", 1, value, sizeof value};
    return replog_wal_append(wal, &record, NULL, err);
}

static void append_many(replog_wal *wal, int n) {
    replog_error err;
    for (int i = 0; i < n; i++) assert_ok(append(wal, &err), &err);
}

static replog_status count(const replog_record *r, void *user) {
    (void)r;
    ++*(uint64_t *)user;
    return REPLOG_OK;
}

static uint64_t n_records(replog_wal *wal, uint64_t after) {
    uint64_t n = 0;
    replog_error err;
    assert_ok(replog_wal_replay(wal, after, count, &n, &err), &err);
    return n;
}

static void close_log(replog_wal *wal) {
    replog_error err;
    assert_ok(replog_wal_close(wal, &err), &err);
}

static void make_dir(const char *path) {
    assert_int_equal(mkdir(path, 0755), 0);
}

/* ---- The directory */
/* Calls every function that opens, creates, renames or deletes files. `seq` is the last seq of the
 * log before the call. */
static void use_log(replog_wal *wal, uint64_t seq) {
    replog_error err;
    uint64_t checkpoint = 0, first = 0;
    append_many(wal, 40);
    assert_int_equal(n_records(wal, 0), seq + 40);
    assert_ok(replog_wal_checkpoint(wal, &checkpoint, &err), &err);
    assert_int_equal(checkpoint, seq + 41);
    assert_ok(replog_wal_truncate(wal, seq + 30, false, &first, &err), &err);
    assert_int_equal(first, seq + 31);
    append_many(wal, 40);
    close_log(wal);
}

static void check_log(const char *dir, uint64_t seq) {
    replog_wal *wal = open_log(dir, (replog_wal_options){.must_exist = true});
    assert_int_equal(n_records(wal, seq + 30), 50);
    close_log(wal);
}

static void a_relative_path_survives_chdir(void **state) {
    (void)state;
    make_dir("a");
    make_dir("b");
    make_dir("b/log");
    assert_int_equal(chdir("a"), 0);
    replog_wal *wal = open_log("log", (replog_wal_options){0});
    append_many(wal, 2);
    assert_int_equal(chdir("../b"), 0);
    use_log(wal, 2);
    assert_int_equal(rmdir("log"), 0); /* still empty */
    assert_int_equal(chdir("../a"), 0);
    check_log("log", 2);
}

static void a_log_in_the_working_directory_survives_chdir(void **state) {
    (void)state;
    make_dir("a");
    make_dir("b");
    assert_int_equal(chdir("a"), 0);
    replog_wal *wal = open_log(".", (replog_wal_options){0});
    assert_int_equal(chdir("../b"), 0);
    use_log(wal, 0);
    assert_int_equal(chdir(".."), 0);
    assert_int_equal(rmdir("b"), 0);
    check_log("a/", 0);
}

static void a_log_follows_its_renamed_directory(void **state) {
    struct fixture *f = *state;
    char path[TMP_PATH_BYTES];
    make_dir("parent");
    tmp_dir_path(path, f->dir, "parent/log");
    replog_wal *wal = open_log(path, (replog_wal_options){0});
    append_many(wal, 2);
    assert_int_equal(rename("parent", "moved"), 0);
    append_many(wal, 20);
    assert_int_equal(rename("moved/log", "moved/again"), 0);
    make_dir("parent"); /* other directories with the old names */
    make_dir("parent/log");
    use_log(wal, 22);
    assert_int_equal(rmdir("parent/log"), 0);
    check_log("moved/again", 22);
}

static void a_log_stays_when_its_symbolic_link_changes(void **state) {
    (void)state;
    make_dir("v1");
    make_dir("v2");
    assert_int_equal(symlink("v1", "current"), 0);
    replog_wal *wal = open_log("current", (replog_wal_options){0});
    assert_int_equal(unlink("current"), 0);
    assert_int_equal(symlink("v2", "current"), 0);
    use_log(wal, 0);
    assert_int_equal(rmdir("v2"), 0);
    check_log("v1", 0);
}

static void a_deleted_directory_acknowledges_nothing(void **state) {
    struct fixture *f = *state;
    for (int again = 0; again < 2; again++) {
        replog_wal *wal = open_log("log", (replog_wal_options){0});
        append_many(wal, 2);
        tmp_dir_remove(f->log);
        if (again) make_dir("log");
        replog_error err = {0};
        assert_int_equal(append(wal, &err), REPLOG_UNAVAILABLE);
        assert_non_null(strstr(err.text, "log/"));
        assert_non_null(strstr(err.text, "deleted"));
        assert_int_equal(replog_wal_close(wal, &err), REPLOG_UNAVAILABLE);
    }
    assert_int_equal(rmdir("log"), 0);
}

static void a_deleted_directory_is_found_by_the_next_sync(void **state) {
    struct fixture *f = *state;
    replog_error err = {0};
    replog_wal *wal = open_log("log", (replog_wal_options){.sync = REPLOG_SYNC_NONE});
    append_many(wal, 2);
    tmp_dir_remove(f->log);
    assert_int_equal(replog_wal_sync(wal, &err), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(err.text, "deleted"));
    assert_int_equal(replog_wal_close(wal, &err), REPLOG_UNAVAILABLE);
}

/* ---- fork() */
/* Ends a child if the condition is false, because cmocka cannot fail a test there. The exit status
 * depends on the line. */
#define MUST(condition)                                                                            \
    if (!(condition)) _exit(1 + __LINE__ % 255)

static void must_reject_child(replog_status status, const replog_error *err, pid_t parent) {
    char number[32];
    (void)snprintf(number, sizeof number, "process %d:", (int)parent);
    MUST(status == REPLOG_FAILED_PRECONDITION);
    MUST(strstr(err->text, number));
    MUST(strstr(err->text, "open it again"));
}

static void use_inherited(replog_wal *wal) {
    pid_t parent = getppid();
    replog_error err = {0};
    replog_wal_info info;
    replog_write record = {REPLOG_OP_PUT, "k", 1, "child", 5};
    uint64_t seq = 0;
    must_reject_child(replog_wal_append(wal, &record, &seq, &err), &err, parent);
    must_reject_child(replog_wal_append_batch(wal, &record, 1, &seq, &seq, &err), &err, parent);
    must_reject_child(replog_wal_checkpoint(wal, &seq, &err), &err, parent);
    must_reject_child(replog_wal_truncate(wal, 1, true, &seq, &err), &err, parent);
    must_reject_child(replog_wal_sync(wal, &err), &err, parent);
    must_reject_child(replog_wal_replay(wal, 0, count, &seq, &err), &err, parent);
    must_reject_child(replog_wal_iterate(wal, 0, count, &seq, &err), &err, parent);
    MUST(seq == 0);
    memset(&info, 1, sizeof info);
    replog_wal_stat(wal, &info);
    MUST(info.first_seq == 0 && info.last_seq == 0 && info.segments == 0);
    MUST(replog_wal_close(wal, &err) == REPLOG_OK);
}

static void assert_unusable_in_child(replog_wal *wal) {
    pid_t child = child_fork();
    if (child == 0) {
        use_inherited(wal);
        _exit(0);
    }
    assert_int_equal(child_result(child), 0);
}

static void a_child_cannot_use_the_log_of_its_parent(void **state) {
    (void)state;
    replog_wal *wal = open_log("log", (replog_wal_options){0});
    append_many(wal, 3);
    assert_unusable_in_child(wal);
    append_many(wal, 3);
    close_log(wal);
    wal = open_log("log", (replog_wal_options){.read_only = true});
    assert_unusable_in_child(wal);
    assert_int_equal(n_records(wal, 0), 6);
    close_log(wal);
}

struct writer {
    replog_wal *wal;
    atomic_bool stop;
    _Atomic uint64_t n_acknowledged;
};

static void *write_and_read(void *arg) {
    struct writer *w = arg;
    uint64_t n = 0;
    while (!atomic_load(&w->stop)) {
        if (append(w->wal, NULL)) abort();
        if (atomic_fetch_add(&w->n_acknowledged, 1) % 64 == 0 &&
            replog_wal_replay(w->wal, 0, count, &n, NULL))
            abort();
    }
    return NULL;
}

/* A destructor may close the log in the child, while threads of the parent hold its mutexes. */
static void a_child_that_closes_the_log_does_not_disturb_its_parent(void **state) {
    (void)state;
    for (int sync = REPLOG_SYNC_ALWAYS; sync <= REPLOG_SYNC_NONE; sync++) {
        const char *dir = (const char *[]){"always", "batch", "none"}[sync];
        struct writer w = {0};
        pthread_t threads[2];
        w.wal = open_log(dir, (replog_wal_options){.sync = (replog_sync_mode)sync});
        for (int i = 0; i < 2; i++)
            assert_int_equal(pthread_create(&threads[i], NULL, write_and_read, &w), 0);
        for (int i = 0; i < 60; i++) {
            pid_t child = fork();
            if (child == 0) _exit((int)replog_wal_close(w.wal, NULL));
            assert_int_equal(child_result(child), REPLOG_OK);
        }
        atomic_store(&w.stop, true);
        for (int i = 0; i < 2; i++) assert_int_equal(pthread_join(threads[i], NULL), 0);
        close_log(w.wal);
        w.wal = open_log(dir, (replog_wal_options){.must_exist = true});
        assert_int_equal(n_records(w.wal, 0), atomic_load(&w.n_acknowledged));
        close_log(w.wal);
    }
}

static void a_child_does_not_keep_the_log_locked(void **state) {
    (void)state;
    replog_wal *wal = open_log("log", (replog_wal_options){0});
    append_many(wal, 1);
    pid_t child = fork();
    if (child == 0) child_idle();
    close_log(wal);
    wal = open_log("log", (replog_wal_options){0});
    assert_int_equal(n_records(wal, 0), 1);
    child_kill(child);
    close_log(wal);
}

/* A child owns the logs that it opens, but its own children do not. */
static void a_child_may_open_logs_itself(void **state) {
    (void)state;
#ifdef __SANITIZE_THREAD__
    skip(); /* ThreadSanitizer supports no new threads in a child of a program with threads */
#endif
    replog_wal *wal = open_log("log", (replog_wal_options){0});
    pid_t child = child_fork();
    if (child == 0) {
        replog_wal *own = NULL;
        MUST(replog_wal_open("log", NULL, &own, NULL) == REPLOG_FAILED_PRECONDITION);
        MUST(replog_wal_open("other", NULL, &own, NULL) == REPLOG_OK);
        MUST(append(own, NULL) == REPLOG_OK);
        pid_t grandchild = child_fork();
        if (grandchild == 0) {
            use_inherited(own);
            MUST(append(wal, NULL) == REPLOG_FAILED_PRECONDITION);
            _exit(0);
        }
        MUST(child_result(grandchild) == 0);
        MUST(append(own, NULL) == REPLOG_OK);
        _exit((int)replog_wal_close(own, NULL));
    }
    assert_int_equal(child_result(child), 0);
    append_many(wal, 1);
    close_log(wal);
    wal = open_log("other", (replog_wal_options){0});
    assert_int_equal(n_records(wal, 0), 2);
    close_log(wal);
}

/* ---- Readers */
static uint64_t n_files(const char *dir) {
    uint64_t n = 0;
    DIR *stream = opendir(dir);
    assert_non_null(stream);
    for (const struct dirent *entry; (entry = readdir(stream));) n += entry->d_name[0] != '.';
    closedir(stream);
    return n;
}

static void readers_and_a_writer_share_a_log(void **state) {
    (void)state;
    replog_wal *writer = open_log("log", (replog_wal_options){0}), *second = NULL;
    append_many(writer, 40);
    replog_wal *readers[3];
    for (int i = 0; i < 3; i++) {
        readers[i] = open_log("log", (replog_wal_options){.read_only = true});
        assert_int_equal(n_records(readers[i], 0), 40);
    }
    for (int i = 0; i < 2; i++) close_log(readers[i]);
    assert_int_equal(replog_wal_open("log", NULL, &second, NULL), REPLOG_FAILED_PRECONDITION);
    close_log(writer);
    writer = open_log("log", (replog_wal_options){0}); /* a reader does not prevent that */
    append_many(writer, 1);
    close_log(writer);
    close_log(readers[2]);
}

/* People delete lock files that seem to be left over. */
static void deleting_the_lock_file_admits_no_second_writer(void **state) {
    (void)state;
    replog_wal *first = open_log("log", (replog_wal_options){0}), *second = NULL;
    replog_error err;
    assert_int_equal(unlink("log/LOCK"), 0);
    assert_int_equal(replog_wal_open("log", NULL, &second, &err), REPLOG_FAILED_PRECONDITION);
    pid_t child = child_fork();
    if (child == 0)
        _exit(replog_wal_open("log", NULL, &second, NULL) != REPLOG_FAILED_PRECONDITION);
    assert_int_equal(child_result(child), 0);
    append_many(first, 1);
    close_log(first);
    close_log(open_log("log", (replog_wal_options){0}));
}

enum { LAST_SEQ = 1000 };

/* Appends records, truncates the log now and then, and ends without closing it. */
static int write_and_vanish(replog_sync_mode sync) {
    replog_wal *wal = open_log("log", (replog_wal_options){.sync = sync});
    for (uint64_t seq = 0; seq < LAST_SEQ;) {
        static char value[VALUE_BYTES];
        replog_write record = {REPLOG_OP_PUT, &seq, sizeof seq, value, seq % VALUE_BYTES};
        if (replog_wal_append(wal, &record, &seq, NULL)) return 1;
        if (seq % 200 == 0 && replog_wal_truncate(wal, seq - 150, true, NULL, NULL)) return 2;
    }
    return 0;
}

struct follower {
    replog_wal *wal;
    uint64_t last_seq;
};

static replog_status check_next(const replog_record *r, void *user) {
    struct follower *f = user;
    uint64_t before = r->seq - 1;
    assert_int_equal(r->seq, f->last_seq + 1);
    assert_memory_equal(r->key, &before, sizeof before);
    f->last_seq = r->seq;
    return REPLOG_OK;
}

static void follow(struct follower *f) {
    replog_error err;
    replog_status status = replog_wal_replay(f->wal, f->last_seq, check_next, f, &err);
    if (status != REPLOG_OUT_OF_RANGE) {
        assert_ok(status, &err);
        return;
    }
    replog_wal_info info; /* records were truncated before the follower had read them */
    replog_wal_stat(f->wal, &info);
    assert_true(info.first_seq > f->last_seq + 1);
    f->last_seq = info.first_seq - 1;
}

static void several_readers_follow_another_process(void **state) {
    (void)state;
    for (int sync = REPLOG_SYNC_ALWAYS; sync <= REPLOG_SYNC_NONE; sync++) {
        close_log(open_log("log", (replog_wal_options){0}));
        struct follower followers[2] = {{0}};
        for (int i = 0; i < 2; i++)
            followers[i].wal = open_log("log", (replog_wal_options){.read_only = true});
        pid_t child = fork();
        if (child == 0) _exit(write_and_vanish((replog_sync_mode)sync));
        int status = -1;
        while (!child_ends_within(child, 1, &status))
            for (int i = 0; i < 2; i++) follow(&followers[i]);
        assert_int_equal(status, 0);
        for (int i = 0; i < 2; i++) {
            follow(&followers[i]);
            follow(&followers[i]);
            assert_int_equal(followers[i].last_seq, LAST_SEQ);
            close_log(followers[i].wal);
        }
        tmp_dir_remove("log");
    }
}

static void reading_leaves_no_file_behind(void **state) {
    (void)state;
    replog_wal *wal = open_log("log", (replog_wal_options){0});
    append_many(wal, 40);
    close_log(wal);
    assert_int_equal(unlink("log/LOCK"), 0);
    uint64_t n = n_files("log");
    wal = open_log("log", (replog_wal_options){.read_only = true});
    assert_int_equal(n_records(wal, 0), 40);
    close_log(wal);
    assert_int_equal(n_files("log"), n);
    make_dir("empty");
    replog_wal_options options = {.read_only = true};
    assert_int_equal(replog_wal_open("empty", &options, &wal, NULL), REPLOG_NOT_FOUND);
    assert_int_equal(rmdir("empty"), 0);
}

/* Runs as the user nobody if the test runs as root, which ignores permissions. */
static int read_as_nobody(void) {
    replog_wal_options options = {.read_only = true};
    replog_wal *wal = NULL;
    uint64_t n = 0;
    if (geteuid() == 0 && (setegid(65534) != 0 || seteuid(65534) != 0)) return 1;
    if (open("log/new", O_CREAT | O_RDWR, 0600) >= 0) return 2;
    if (open("log/MANIFEST", O_RDWR) >= 0) return 3;
    if (replog_wal_open("log", &options, &wal, NULL)) return 4;
    if (replog_wal_replay(wal, 0, count, &n, NULL) || n != 40) return 5;
    return replog_wal_close(wal, NULL) ? 6 : 0;
}

static int forbid_writing(const char *path, const struct stat *st, int type, struct FTW *ftw) {
    (void)st;
    (void)ftw;
    return chmod(path, type == FTW_D || type == FTW_DP ? 0555 : 0444);
}

static void reading_needs_no_permission_to_write(void **state) {
    struct fixture *f = *state;
    replog_wal *wal = open_log("log", (replog_wal_options){0});
    append_many(wal, 40);
    close_log(wal);
    assert_int_equal(chmod(f->dir, 0755), 0);
    assert_int_equal(nftw("log", forbid_writing, 16, FTW_PHYS), 0);
    pid_t child = fork();
    if (child == 0) _exit(read_as_nobody());
    int result = child_result(child);
    assert_int_equal(chmod("log", 0755), 0);
    assert_int_equal(result, 0);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(a_relative_path_survives_chdir),
        TEST(a_log_in_the_working_directory_survives_chdir),
        TEST(a_log_follows_its_renamed_directory),
        TEST(a_log_stays_when_its_symbolic_link_changes),
        TEST(a_deleted_directory_acknowledges_nothing),
        TEST(a_deleted_directory_is_found_by_the_next_sync),
        TEST(a_child_cannot_use_the_log_of_its_parent),
        TEST(a_child_that_closes_the_log_does_not_disturb_its_parent),
        TEST(a_child_does_not_keep_the_log_locked),
        TEST(a_child_may_open_logs_itself),
        TEST(readers_and_a_writer_share_a_log),
        TEST(deleting_the_lock_file_admits_no_second_writer),
        TEST(several_readers_follow_another_process),
        TEST(reading_leaves_no_file_behind),
        TEST(reading_needs_no_permission_to_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
