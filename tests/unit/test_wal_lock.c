/* Tests the locks of disk_posix() with several processes, and on file systems with other locks. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/file.h>
#include <sys/syscall.h>

#include <cmocka.h>

#include "child.h"
#include "tmp_dir.h"
#include "disk/disk.h"

/* ---- File systems with other locks */
static enum {
    LOCAL,
    NFS,         /* an exclusive lock needs a descriptor that is open for writing */
    PER_PROCESS, /* locks belong to the process, and closing any descriptor releases them */
    NONE         /* flock fails with `refusal` */
} file_system;
static int refusal;

/* Replaces the function of the C library in this program. */
int flock(int fd, int operation) {
    bool exclusive = operation & LOCK_EX;
    if (file_system == NFS && exclusive && (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY) {
        errno = EBADF;
        return -1;
    }
    if (file_system == NONE) {
        errno = refusal;
        return -1;
    }
    if (file_system != PER_PROCESS) return (int)syscall(SYS_flock, fd, operation);
    struct flock range = {.l_type = exclusive ? F_WRLCK : F_UNLCK, .l_whence = SEEK_SET};
    int result = fcntl(fd, F_SETLK, &range);
    if (result < 0 && errno == EACCES) errno = EWOULDBLOCK;
    return result;
}

/* ---- Fixture */
struct fixture {
    char dir[TMP_DIR_BYTES], path[TMP_PATH_BYTES];
};

static int setup(void **state) {
    struct fixture *f = calloc(1, sizeof *f);
    if (!f) return -1;
    tmp_dir_make(f->dir);
    tmp_dir_path(f->path, f->dir, "LOCK");
    file_system = LOCAL;
    *state = f;
    return 0;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    tmp_dir_remove(f->dir);
    free(f);
    return 0;
}

static replog_status lock(struct fixture *f, struct disk_lock **lock, replog_error *err) {
    const struct disk *disk = disk_posix();
    return disk->lock(disk->ctx, f->path, lock, err);
}

static struct disk_lock *must_lock(struct fixture *f) {
    struct disk_lock *made = NULL;
    replog_error err;
    if (lock(f, &made, &err)) fail_msg("%s", err.text);
    return made;
}

static void unlock(struct disk_lock *lock) {
    disk_posix()->unlock(lock);
}

/* Returns true if another process can take the lock. */
static bool is_free(struct fixture *f) {
    pid_t child = fork();
    assert_true(child >= 0);
    struct disk_lock *made = NULL;
    if (child == 0) _exit(lock(f, &made, NULL) == REPLOG_OK ? 1 : 0);
    int result = child_result(child);
    assert_in_range(result, 0, 1);
    return result;
}

/* ---- Processes */
static void a_child_does_not_keep_the_lock_of_its_parent(void **state) {
    struct fixture *f = *state;
    struct disk_lock *first = must_lock(f);
    pid_t child = fork();
    if (child == 0) child_idle();
    unlock(first);
    struct disk_lock *second = must_lock(f);
    child_kill(child);
    assert_false(is_free(f));
    unlock(second);
}

/* The child is made with clone() instead of fork(). The handlers of fork() therefore do not run,
 * and the child keeps its copy of the descriptor. */
static void no_copy_of_the_descriptor_keeps_the_lock(void **state) {
    struct fixture *f = *state;
    struct disk_lock *first = must_lock(f);
    pid_t child = (pid_t)syscall(SYS_clone, SIGCHLD, 0, 0, 0, 0);
    assert_true(child >= 0);
    if (child == 0) child_idle();
    unlock(first);
    struct disk_lock *second = must_lock(f);
    child_kill(child);
    unlock(second);
}

static void a_child_does_not_keep_the_lock_of_a_dead_parent(void **state) {
    struct fixture *f = *state;
    int orphan[2];
    assert_int_equal(pipe(orphan), 0);
    pid_t parent = fork();
    if (parent == 0) {
        struct disk_lock *made = NULL;
        if (lock(f, &made, NULL)) _exit(1);
        pid_t child = fork();
        if (child == 0) child_idle();
        _exit(write(orphan[1], &child, sizeof child) == sizeof child ? 0 : 1);
    }
    assert_int_equal(child_result(parent), 0);
    pid_t child = 0;
    assert_int_equal(read(orphan[0], &child, sizeof child), sizeof child);
    assert_int_equal(kill(child, 0), 0); /* the child still runs */
    /* The child closes its copy of the descriptor when it runs for the first time. */
    bool freed = false;
    for (int i = 0; i < 1000 && !freed; i++) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        freed = is_free(f);
    }
    (void)kill(child, SIGKILL);
    assert_true(freed);
    close(orphan[0]);
    close(orphan[1]);
}

static void a_child_cannot_release_the_lock_of_its_parent(void **state) {
    struct fixture *f = *state;
    struct disk_lock *made = must_lock(f);
    pid_t child = fork();
    if (child == 0) {
        unlock(made);
        _exit(0);
    }
    assert_int_equal(child_result(child), 0);
    assert_false(is_free(f));
    unlock(made);
    assert_true(is_free(f));
}

static void a_child_can_take_a_lock_that_its_parent_released(void **state) {
    struct fixture *f = *state;
    struct disk_lock *made = must_lock(f);
    int released[2];
    assert_int_equal(pipe(released), 0);
    pid_t child = fork();
    if (child == 0) {
        char byte;
        struct disk_lock *own = NULL;
        if (read(released[0], &byte, 1) != 1) _exit(1);
        _exit(lock(f, &own, NULL) == REPLOG_OK ? 0 : 2);
    }
    unlock(made);
    assert_int_equal(write(released[1], "x", 1), 1);
    assert_int_equal(child_result(child), 0);
    close(released[0]);
    close(released[1]);
}

static void another_descriptor_may_be_closed(void **state) {
    struct fixture *f = *state;
    struct disk_lock *made = must_lock(f), *second = NULL;
    int fd = open(f->path, O_RDWR);
    assert_true(fd >= 0);
    close(fd);
    replog_error err;
    assert_int_equal(lock(f, &second, &err), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(err.text, "this process"));
    assert_false(is_free(f));
    unlock(made);
}

/* ---- File systems */
static void nfs_locks_files_that_are_open_for_writing(void **state) {
    struct fixture *f = *state;
    file_system = NFS;
    struct disk_lock *made = must_lock(f);
    assert_false(is_free(f));
    unlock(made);
}

/* If locks belong to the process, the file system allows a second open in the same process. Only
 * the list in disk_lock.c prevents that. */
static void locks_of_a_process_exclude_it_too(void **state) {
    struct fixture *f = *state;
    file_system = PER_PROCESS;
    struct disk_lock *made = must_lock(f), *second = NULL;
    assert_int_equal(lock(f, &second, NULL), REPLOG_FAILED_PRECONDITION);
    assert_false(is_free(f)); /* the second attempt has not released it */
    unlock(made);
    assert_true(is_free(f));
    unlock(must_lock(f));
}

static void a_file_system_without_locks_is_an_error_with_a_next_step(void **state) {
    struct fixture *f = *state;
    const int refusals[] = {ENOLCK, ENOSYS, EOPNOTSUPP, EINVAL, EBADF};
    struct disk_lock *made = NULL;
    file_system = NONE;
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        replog_error err = {0};
        refusal = refusals[i];
        assert_int_equal(lock(f, &made, &err), REPLOG_UNAVAILABLE);
        assert_null(made);
        assert_non_null(strstr(err.text, f->path));
        assert_non_null(strstr(err.text, strerror(refusal)));
        assert_non_null(strstr(err.text, "mount"));
    }
    file_system = LOCAL;
    unlock(must_lock(f)); /* the failed attempts have left no lock */
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(a_child_does_not_keep_the_lock_of_its_parent),
        TEST(no_copy_of_the_descriptor_keeps_the_lock),
        TEST(a_child_does_not_keep_the_lock_of_a_dead_parent),
        TEST(a_child_cannot_release_the_lock_of_its_parent),
        TEST(a_child_can_take_a_lock_that_its_parent_released),
        TEST(another_descriptor_may_be_closed),
        TEST(nfs_locks_files_that_are_open_for_writing),
        TEST(locks_of_a_process_exclude_it_too),
        TEST(a_file_system_without_locks_is_an_error_with_a_next_step),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
