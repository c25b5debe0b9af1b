#include "server/objects/s3_process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"

enum { LIMIT_S = 60, LIMIT_KIB = 64, POLL_MS = 10 };

/* Starts a process group without the signal mask and the files of this process. */
static bool start(const char *command, int output, pid_t *pid) {
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none, all;
    (void)sigemptyset(&none);
    (void)sigfillset(&all);
    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawnattr_init(&attributes);
    char shell[] = "/bin/sh", option[] = "-c", *argv[] = {shell, option, strdup(command), NULL};
    bool has_started =
        argv[2] && !posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO) &&
        !posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0) &&
        !posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0) &&
        !posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1) &&
        !posix_spawnattr_setsigmask(&attributes, &none) &&
        !posix_spawnattr_setsigdefault(&attributes, &all) &&
        !posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                                   POSIX_SPAWN_SETPGROUP) &&
        !posix_spawn(pid, shell, &files, &attributes, argv, environ);
    free(argv[2]);
    (void)posix_spawnattr_destroy(&attributes);
    (void)posix_spawn_file_actions_destroy(&files);
    return has_started;
}

/* Reads the bytes that are ready. Returns false if there are too many. */
static bool drain(int fd, struct buffer *output) {
    char part[4096];
    for (ssize_t n; (n = read(fd, part, sizeof part)) > 0;) {
        buffer_append(output, part, (size_t)n);
        if (output->failed || output->size_bytes > (size_t)LIMIT_KIB << 10) return false;
    }
    return true;
}

static replog_status await(pid_t pid, int fd, const atomic_bool *is_stopping, struct buffer *output,
                           replog_error *err) {
    uint64_t until_ms = clock_mono_ms() + (uint64_t)LIMIT_S * 1000;
    bool has_ended = false, fits = true;
    int result = 0;
    while (!has_ended && fits && !atomic_load(is_stopping) && clock_mono_ms() < until_ms) {
        thread_sleep_ms(POLL_MS);
        has_ended = waitpid(pid, &result, WNOHANG) != 0;
        fits = drain(fd, output);
    }
    if (!has_ended) {
        (void)kill(-pid, SIGKILL);
        while (waitpid(pid, NULL, 0) < 0 && errno == EINTR) continue;
    }
    if (!has_ended || !fits)
        return error_set(err, REPLOG_UNAVAILABLE,
                         "it was stopped; it may take %d s, and print %d KiB", LIMIT_S, LIMIT_KIB);
    if (result == 0) return REPLOG_OK;
    return error_set(err, REPLOG_UNAVAILABLE, "exit status %d: run it by hand to see its message",
                     WIFEXITED(result) ? WEXITSTATUS(result) : 128 + WTERMSIG(result));
}

replog_status s3_process_run(const char *command, const atomic_bool *is_stopping,
                             struct buffer *output, replog_error *err) {
    int ends[2];
    pid_t pid = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) return error_errno(err, errno, "cannot create a pipe");
    bool has_started = fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0 && start(command, ends[1], &pid);
    (void)close(ends[1]);
    replog_status status = has_started ? await(pid, ends[0], is_stopping, output, err)
                                       : error_set(err, REPLOG_UNAVAILABLE, "cannot start /bin/sh");
    (void)close(ends[0]);
    return status;
}
