#include "client/cli/dev/dev_control.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/error.h"

enum { BACKLOG = 16, REQUEST_MS = 5000, REPLY_MS = 60000 };
static const char socket_name[] = "dev.sock";

static bool attach(int fd, int dir_fd, bool listens) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    /* The path of the directory may be too long for sun_path. */
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", dir_fd, socket_name);
    if (!listens) return connect(fd, (struct sockaddr *)&address, sizeof address) == 0;
    (void)unlink(address.sun_path);
    return fchmod(fd, 0600) == 0 && bind(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
           listen(fd, BACKLOG) == 0;
}

/* Returns a listening or connected socket, or -1 with errno. */
static int open_socket(const char *dir, bool listens) {
    int dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) return -1;
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool is_open = fd >= 0 && attach(fd, dir_fd, listens);
    int errnum = errno;
    if (fd >= 0 && !is_open) close(fd);
    close(dir_fd);
    errno = errnum;
    return is_open ? fd : -1;
}

static bool is_readable(int fd, int wait_ms) {
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, wait_ms) == 1;
}

static bool receive(int fd, void *message, size_t size_bytes, int wait_ms) {
    return is_readable(fd, wait_ms) && recv(fd, message, size_bytes, 0) == (ssize_t)size_bytes;
}

replog_status dev_control_listen(const char *dir, int *listener, replog_error *err) {
    *listener = open_socket(dir, true);
    if (*listener >= 0) return REPLOG_OK;
    return error_errno(err, errno, "cannot listen on %s/%s", dir, socket_name);
}

void dev_control_serve(int listener, int wait_ms, dev_handler *handle, void *user) {
    int fd = is_readable(listener, wait_ms) ? accept4(listener, NULL, NULL, SOCK_CLOEXEC) : -1;
    if (fd < 0) return;
    struct dev_request request;
    if (receive(fd, &request, sizeof request, REQUEST_MS)) {
        replog_error reply = {0};
        reply.status = handle(user, request, &reply);
        (void)send(fd, &reply, sizeof reply, MSG_NOSIGNAL); /* the caller may have ended */
    }
    close(fd);
}

void dev_control_close(const char *dir, int listener) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", dir, socket_name);
    (void)unlink(path);
    close(listener);
}

replog_status dev_control_call(const char *dir, struct dev_request request, replog_error *err) {
    int fd = open_socket(dir, false);
    if (fd < 0)
        return error_set(err, REPLOG_UNAVAILABLE,
                         "cannot reach a 'replog dev' in %s (%s): start one, or give its --dir",
                         dir, strerror(errno));
    bool has_reply = send(fd, &request, sizeof request, MSG_NOSIGNAL) > 0 &&
                     receive(fd, err, sizeof *err, REPLY_MS);
    close(fd);
    if (!has_reply)
        return error_set(err, REPLOG_UNAVAILABLE,
                         "the 'replog dev' in %s has ended, or did not reply within %d s", dir,
                         REPLY_MS / 1000);
    err->text[sizeof err->text - 1] = '\0';
    return err->status;
}
