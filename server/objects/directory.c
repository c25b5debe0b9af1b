/* Each object is a file. It is written in the folder tmp, synced, and renamed. Each call opens the
 * directory again, so that it notices a new mount. */
#include "server/objects/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/cause.h"
#include "base/clock.h"
#include "base/error.h"

enum { NAME_BYTES = 200, ABANDONED_S = 24 * 3600 };
enum { PAGE = 32 * OBJECTS_PAGE }; /* large, because each page reads the whole folder */

static replog_status failed(const struct objects *o, const char *verb, const char *name,
                            replog_error *err) {
    (void)error_errno(err, errno, "cannot %s %.200s/%s", verb, o->location, name);
    if (err) err->status = REPLOG_UNAVAILABLE;
    return REPLOG_UNAVAILABLE;
}

/* Returns the descriptor of the directory, or -1. */
static int begin(struct objects *o, replog_error *err) {
    atomic_fetch_add(&o->n_requests, 1);
    errno = ECANCELED;
    int root =
        atomic_load(&o->is_stopping) ? -1 : open(o->location, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root < 0) (void)failed(o, "open", "", err);
    return root;
}

static replog_status finish(int root, replog_status status) {
    (void)close(root);
    return status;
}

/* Closes a file, and keeps errno if `is_done` is false. Returns false if anything has failed. */
static bool close_after(int fd, bool is_done) {
    int errnum = errno;
    bool is_closed = fd >= 0 && close(fd) == 0;
    if (!is_done) errno = errnum;
    return is_done && is_closed;
}

/* Makes the folders of a name, or makes their entries durable. */
static bool each_folder(int root, const char *name, bool syncs) {
    for (const char *end = name; (end = strchr(end, '/')); end++) {
        char folder[NAME_BYTES];
        (void)snprintf(folder, sizeof folder, "%.*s", (int)(end - name), name);
        if (!syncs && mkdirat(root, folder, 0770) != 0 && errno != EEXIST) return false;
        int fd = syncs ? openat(root, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
        if (syncs && !close_after(fd, fd >= 0 && fsync(fd) == 0)) return false;
    }
    return !syncs || fsync(root) == 0;
}

static bool write_file(int root, const char *name, struct slice content) {
    int fd = openat(root, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0660);
    size_t at = 0;
    while (fd >= 0 && at < content.size_bytes) {
        ssize_t n = write(fd, content.data + at, content.size_bytes - at);
        if (n < 0 && errno != EINTR) break;
        if (n > 0) at += (size_t)n;
    }
    bool is_durable = at == content.size_bytes && fdatasync(fd) == 0;
    if (is_durable) (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* reads reach the disk */
    return close_after(fd, is_durable);
}

static replog_status put(struct objects *o, const char *name, struct slice content,
                         replog_error *err) {
    char temporary[32];
    int root = begin(o, err);
    if (root < 0) return REPLOG_UNAVAILABLE;
    (void)snprintf(temporary, sizeof temporary, "tmp/%016" PRIx64, random_u64());
    if (each_folder(root, temporary, false) && each_folder(root, name, false) &&
        write_file(root, temporary, content) && renameat(root, temporary, root, name) == 0 &&
        each_folder(root, name, true))
        return finish(root, REPLOG_OK);
    replog_status status = failed(o, "write", name, err);
    (void)unlinkat(root, temporary, 0);
    return finish(root, status);
}

static bool read_file(int fd, uint64_t offset, size_t size_bytes, struct buffer *out) {
    struct stat st;
    if (fstat(fd, &st) != 0) return false;
    size_bytes = min_u64(size_bytes, max_u64((uint64_t)st.st_size, offset) - offset);
    errno = ENOMEM;
    if (size_bytes > 0 && !buffer_extend(out, size_bytes)) return false;
    for (out->size_bytes = 0; out->size_bytes < size_bytes;) {
        ssize_t n = pread(fd, out->data + out->size_bytes, size_bytes - out->size_bytes,
                          (off_t)(offset + out->size_bytes));
        if (n == 0 || (n < 0 && errno != EINTR)) return n == 0;
        if (n > 0) out->size_bytes += (size_t)n;
    }
    return true;
}

/* File systems report a wrong checksum or structure with EBADMSG or EUCLEAN. */
static bool is_lasting(int errnum) {
    return errnum == EIO || errnum == EACCES || errnum == EPERM || errnum == EISDIR ||
           errnum == EBADMSG || errnum == EUCLEAN;
}

static replog_status get(struct objects *o, const char *name, uint64_t offset, size_t size_bytes,
                         struct buffer *out, replog_error *err) {
    int root = begin(o, err);
    if (root < 0) return REPLOG_UNAVAILABLE;
    if (out->failed) buffer_free(out);
    buffer_clear(out);
    int fd = openat(root, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return finish(root, error_set(err, REPLOG_NOT_FOUND, "there is no object %s", name));
    bool is_read = close_after(fd, fd >= 0 && read_file(fd, offset, size_bytes, out));
    if (is_read) return finish(root, REPLOG_OK);
    bool is_refused = is_lasting(errno);
    replog_status status = failed(o, "read", name, err);
    if (is_refused && err) (void)error_caused(err, status, CAUSE_OBJECT_REFUSED, "%s", err->text);
    return finish(root, status);
}

static int compare_names(const void *a, const void *b) {
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void keep_lowest(char **page, size_t *n) {
    qsort(page, *n, sizeof *page, compare_names);
    while (*n > PAGE) free(page[--*n]);
}

/* Keeps the lowest names in order, so that the memory does not depend on the size of the folder. */
static bool collect(DIR *dir, const char *after, char *page[2 * PAGE], size_t *n) {
    const char *highest = NULL;
    for (const struct dirent *e; (errno = 0, e = readdir(dir));) {
        if (e->d_name[0] == '.' || strcmp(e->d_name, after) <= 0) continue;
        if (highest && strcmp(e->d_name, highest) > 0) continue;
        page[*n] = strdup(e->d_name);
        if (!page[*n]) return false;
        if (++*n < 2 * (size_t)PAGE) continue;
        keep_lowest(page, n);
        highest = page[PAGE - 1];
    }
    if (errno) return false;
    keep_lowest(page, n);
    return true;
}

static DIR *open_folder(int root, const char *folder) {
    int fd = openat(root, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (!dir) (void)close_after(fd, false);
    return dir;
}

/* Deletes the files that a crash has left. */
static void remove_abandoned(int root) {
    DIR *dir = open_folder(root, "tmp");
    struct stat st;
    for (const struct dirent *e; dir && (e = readdir(dir));)
        if (strlen(e->d_name) == 16 && strspn(e->d_name, "0123456789abcdef") == 16 &&
            fstatat(dirfd(dir), e->d_name, &st, 0) == 0 && st.st_mtime + ABANDONED_S < time(NULL))
            (void)unlinkat(dirfd(dir), e->d_name, 0);
    if (dir) (void)closedir(dir);
}

static replog_status list(struct objects *o, const char *folder, const char *after,
                          struct buffer *names, bool *has_more, replog_error *err) {
    size_t n = 0;
    int root = begin(o, err);
    if (root < 0) return REPLOG_UNAVAILABLE;
    char **page = malloc(sizeof *page * 2 * PAGE);
    if (!page) return finish(root, failed(o, "list", folder, err));
    DIR *dir = open_folder(root, folder);
    bool is_listed = dir ? collect(dir, after, page, &n) : errno == ENOENT;
    replog_status status = is_listed ? REPLOG_OK : failed(o, "list", folder, err);
    buffer_clear(names);
    *has_more = n == PAGE;
    for (size_t i = 0; i < n; i++) {
        buffer_append(names, page[i], strlen(page[i]) + 1);
        free(page[i]);
    }
    free(page);
    if (dir) (void)closedir(dir);
    return finish(root, status);
}

/* A base has to be gone for good before its parts go, so the folder is synced. */
static replog_status remove_object(struct objects *o, const char *name, replog_error *err) {
    int root = begin(o, err);
    if (root < 0) return REPLOG_UNAVAILABLE;
    remove_abandoned(root);
    bool is_gone = unlinkat(root, name, 0) == 0 ? each_folder(root, name, true) : errno == ENOENT;
    return finish(root, is_gone ? REPLOG_OK : failed(o, "delete", name, err));
}

static void close_directory(struct objects *o) {
    free(o);
}

replog_status directory_open(const char *path, struct objects **objects, replog_error *err) {
    static const struct objects_ops ops = {put, get, list, remove_object, close_directory, NULL};
    *objects = calloc(1, sizeof **objects);
    if (!*objects) return error_no_memory(err, "the archive");
    (*objects)->ops = &ops;
    (*objects)->location = path;
    return REPLOG_OK;
}
