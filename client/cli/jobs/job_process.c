#include "client/cli/jobs/job_process.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/error.h"
#include "client/cli/jobs/job_variables.h"

/* Returns the environment with these variables instead of inherited ones; NULL if out of memory.
 * The caller frees it. setenv would disturb the threads of the library. */
static char **environment_with(const struct buffer *variables) {
    size_t n = 0;
    while (environ[n]) n++;
    if (variables->failed) return NULL;
    char *first = (char *)variables->data, *end = first + variables->size_bytes;
    for (char *text = first; text < end; text += strlen(text) + 1) n++;
    char **all = calloc(n + 1, sizeof *all);
    if (!all) return NULL;
    n = 0;
    for (char *text = first; text < end; text += strlen(text) + 1) all[n++] = text;
    for (char **old = environ; *old; old++)
        if (strncmp(*old, JOB_PREFIX, strlen(JOB_PREFIX)) != 0) all[n++] = *old;
    return all;
}

/* Returns a file in memory with the value, or -1. Unlike a pipe, it needs no reader, and is whole
 * even if this process is killed. */
static int open_value(const replog_entry *e) {
    int fd = memfd_create("replog job", MFD_CLOEXEC);
    for (size_t at = 0; fd >= 0 && at < e->value_bytes;) {
        ssize_t n = pwrite(fd, (const char *)e->value + at, e->value_bytes - at, (off_t)at);
        if (n <= 0) {
            int cause = errno;
            close(fd);
            errno = cause;
            return -1;
        }
        at += (size_t)n;
    }
    return fd;
}

struct start {
    char *const *argv;
    char **environment;
    const sigset_t *mask;
    int input;
};

/* Runs in the child. Writes errno to `report` if the command cannot be started. */
static _Noreturn void become_command(const struct start *s, pid_t parent, int report) {
    setsid();
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != parent) _exit(1);
    signal(SIGINT, SIG_IGN); /* discards a Ctrl-C from before setsid */
    signal(SIGINT, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    sigprocmask(SIG_SETMASK, s->mask, NULL);
    if (dup2(s->input, STDIN_FILENO) >= 0) execvpe(s->argv[0], s->argv, s->environment);
    int cause = errno;
    _exit(write(report, &cause, sizeof cause) < 0 ? 126 : 127);
}

/* Returns 0 once the command runs, or else an errno. */
static int spawn(const struct start *s, pid_t *pid) {
    int report[2], cause = 0;
    pid_t parent = getpid();
    if (pipe2(report, O_CLOEXEC) != 0) return errno;
    *pid = fork();
    if (*pid == 0) become_command(s, parent, report[1]);
    if (*pid < 0) cause = errno;
    close(report[1]);
    if (*pid > 0 && read(report[0], &cause, sizeof cause) > 0) waitpid(*pid, NULL, 0);
    close(report[0]);
    return cause;
}

replog_status job_process_start(char *const *argv, const replog_worker *worker,
                                const replog_job *job, const sigset_t *mask, pid_t *pid,
                                replog_error *err) {
    struct start s = {.argv = argv, .mask = mask, .input = open_value(&job->entry)};
    if (s.input < 0) return error_errno(err, errno, "cannot store the input of %.200s", argv[0]);
    struct buffer variables = {0};
    job_variables_write(&variables, worker, job);
    s.environment = environment_with(&variables);
    int cause = s.environment ? spawn(&s, pid) : ENOMEM;
    free(s.environment);
    buffer_free(&variables);
    close(s.input);
    return cause ? error_errno(err, cause, "cannot run %.200s", argv[0]) : REPLOG_OK;
}

bool job_process_wait(pid_t pid, uint32_t timeout_ms, int *status) {
    const struct timespec timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000000L};
    sigset_t child;
    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    (void)sigtimedwait(&child, NULL, &timeout);
    return waitpid(pid, status, WNOHANG) == pid;
}
