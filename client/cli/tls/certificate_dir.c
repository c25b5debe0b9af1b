#include "client/cli/tls/certificate_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"

enum { FILE_NAME_BYTES = 128, CERTIFICATE_MODE = 0644, KEY_MODE = 0600, DIR_MODE = 0700 };

replog_status certificate_dir_open(const char *path, bool create, struct certificate_dir *dir,
                                   replog_error *err) {
    *dir = (struct certificate_dir){path, -1};
    if (create && mkdir(path, DIR_MODE) && errno != EEXIST)
        return error_errno(err, errno, "cannot create %s", path);
    dir->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir->fd < 0) return error_errno(err, errno, "cannot open the directory %s", path);
    /* Some network file systems have no locks for directories. */
    if (flock(dir->fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) return REPLOG_OK;
    certificate_dir_close(dir);
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "another 'replog tls' writes to %s: try again when it has ended", path);
}

void certificate_dir_close(struct certificate_dir *dir) {
    if (dir->fd >= 0) (void)close(dir->fd);
    dir->fd = -1;
}

bool certificate_dir_has(const struct certificate_dir *dir, const char *name, const char *ending) {
    char file[FILE_NAME_BYTES];
    snprintf(file, sizeof file, "%s.%s", name, ending);
    return faccessat(dir->fd, file, F_OK, 0) == 0;
}

/* ---- Reading */

static void format_path(const struct certificate_dir *dir, const char *name, const char *ending,
                        char path[PATH_MAX]) {
    snprintf(path, PATH_MAX, "%s/%s.%s", dir->path, name, ending);
}

static replog_status malformed(replog_error *err, const char *path, const char *what) {
    ERR_clear_error();
    return error_set(err, REPLOG_DATA_LOSS, "%s has no readable %s", path, what);
}

replog_status certificate_read_file(const char *path, X509 **certificate, replog_error *err) {
    FILE *file = fopen(path, "re");
    if (!file) return error_errno(err, errno, "cannot open %s", path);
    *certificate = PEM_read_X509(file, NULL, NULL, NULL);
    (void)fclose(file);
    return *certificate ? REPLOG_OK : malformed(err, path, "certificate in PEM format");
}

replog_status certificate_dir_read(const struct certificate_dir *dir, const char *name,
                                   X509 **certificate, replog_error *err) {
    char path[PATH_MAX];
    format_path(dir, name, "crt", path);
    return certificate_read_file(path, certificate, err);
}

replog_status certificate_dir_read_key(const struct certificate_dir *dir, const char *name,
                                       EVP_PKEY **key, replog_error *err) {
    char path[PATH_MAX];
    format_path(dir, name, "key", path);
    FILE *file = fopen(path, "re");
    if (!file) return error_errno(err, errno, "cannot open %s", path);
    *key = PEM_read_PrivateKey(file, NULL, NULL, NULL);
    (void)fclose(file);
    return *key ? REPLOG_OK : malformed(err, path, "key in PEM format, or its passphrase is wrong");
}

/* ---- Writing */

/* Writes a new file, and closes it. Returns false with errno after an error. */
static bool write_new(int fd, mode_t mode, const char *data, size_t size_bytes) {
    for (ssize_t n; size_bytes > 0 && (n = write(fd, data, size_bytes)) > 0; data += n)
        size_bytes -= (size_t)n;
    /* The umask may have removed permissions that a certificate needs. */
    bool is_written = size_bytes == 0 && fchmod(fd, mode) == 0 && fsync(fd) == 0;
    int reason = errno;
    (void)close(fd);
    errno = reason;
    return is_written;
}

/* Does what disk_replace does for files of the log, with other permissions. */
static replog_status replace(const struct certificate_dir *dir, const char *name,
                             const char *ending, mode_t mode, BIO *pem, replog_error *err) {
    char file[FILE_NAME_BYTES], temporary[FILE_NAME_BYTES + 4], *data;
    long size_bytes = BIO_get_mem_data(pem, &data);
    snprintf(file, sizeof file, "%s.%s", name, ending);
    snprintf(temporary, sizeof temporary, "%s.tmp", file);
    (void)unlinkat(dir->fd, temporary, 0); /* from an interrupted run */
    int fd = openat(dir->fd, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, KEY_MODE);
    if (fd >= 0 && write_new(fd, mode, data, (size_t)size_bytes) &&
        renameat(dir->fd, temporary, dir->fd, file) == 0 && fsync(dir->fd) == 0)
        return REPLOG_OK;
    replog_status status = error_errno(err, errno, "cannot write %s/%s", dir->path, file);
    if (fd >= 0) (void)unlinkat(dir->fd, temporary, 0);
    return status;
}

replog_status certificate_dir_write(const struct certificate_dir *dir, const char *name,
                                    X509 *certificate, replog_error *err) {
    BIO *pem = BIO_new(BIO_s_mem());
    replog_status status = pem && PEM_write_bio_X509(pem, certificate)
                               ? replace(dir, name, "crt", CERTIFICATE_MODE, pem, err)
                               : error_no_memory(err, "%s.crt", name);
    BIO_free(pem);
    return status;
}

replog_status certificate_dir_write_key(const struct certificate_dir *dir, const char *name,
                                        EVP_PKEY *key, replog_error *err) {
    BIO *pem = BIO_new(BIO_s_mem());
    replog_status status = pem && PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL)
                               ? replace(dir, name, "key", KEY_MODE, pem, err)
                               : error_no_memory(err, "%s.key", name);
    BIO_free(pem);
    return status;
}
