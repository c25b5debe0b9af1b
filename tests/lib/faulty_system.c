/* A library for LD_PRELOAD that makes the system fail. Files in the directory $FAULTS select how:
 *
 *     sync     fdatasync waits while the file exists
 *     read     pread waits while the file exists
 *     sector   a hard link to a file, of which the 4 KiB at the offset in `offset` return EIO
 *     nng      nng_aio_abort replaces the result of a finished operation, as in nng 1.12
 *     NAME     a symbolic link to the address that the host NAME has */
#define _GNU_SOURCE /* NOLINT(bugprone-reserved-identifier) */
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { SECTOR_BYTES = 4096, TEXT_BYTES = 64, LOOK_US = 20000 };

#define REAL(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))

static const char *path_of(const char *name) {
    static _Thread_local char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", getenv("FAULTS"), name);
    return path;
}

static bool is_on(const char *name) {
    return access(path_of(name), F_OK) == 0;
}

static bool read_link(const char *name, char text[TEXT_BYTES]) {
    ssize_t n = readlink(path_of(name), text, TEXT_BYTES - 1);
    if (n > 0) text[n] = '\0';
    return n > 0;
}

int fdatasync(int fd) {
    while (is_on("sync")) (void)usleep(LOOK_US);
    return (int)syscall(SYS_fdatasync, fd);
}

ssize_t pread64(int fd, void *data, size_t size_bytes, off64_t at) {
    struct stat file, bad;
    char text[TEXT_BYTES];
    while (is_on("read")) (void)usleep(LOOK_US);
    if (!stat(path_of("sector"), &bad) && !fstat(fd, &file) && file.st_ino == bad.st_ino &&
        read_link("offset", text)) {
        off64_t from = strtol(text, NULL, 10) / SECTOR_BYTES * SECTOR_BYTES;
        if (at >= from && at < from + SECTOR_BYTES) {
            errno = EIO;
            return -1;
        }
        if (at < from && at + (off64_t)size_bytes > from) size_bytes = (size_t)(from - at);
    }
    return syscall(SYS_pread64, fd, data, size_bytes, at);
}

ssize_t pread(int fd, void *data, size_t size_bytes, off_t at) {
    return pread64(fd, data, size_bytes, at);
}

int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints,
                struct addrinfo **found) {
    char address[TEXT_BYTES];
    if (name && !(hints->ai_flags & AI_NUMERICHOST) && read_link(name, address)) name = address;
    return REAL(getaddrinfo)(name, port, hints, found);
}

static _Thread_local void *aborted;
static _Thread_local int abort_error;

void nng_aio_abort(void *aio, int error) {
    aborted = is_on("nng") ? aio : NULL;
    abort_error = error;
    REAL(nng_aio_abort)(aio, error);
}

void nng_stream_recv(void *stream, void *aio) {
    aborted = NULL;
    REAL(nng_stream_recv)(stream, aio);
}

void nng_stream_send(void *stream, void *aio) {
    aborted = NULL;
    REAL(nng_stream_send)(stream, aio);
}

int nng_aio_result(void *aio) {
    return aio == aborted ? abort_error : REAL(nng_aio_result)(aio);
}
