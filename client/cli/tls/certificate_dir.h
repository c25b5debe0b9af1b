/* certificate_dir.h: a directory with keys and certificates in PEM files: NAME.key and NAME.crt.
 *
 * A file is written under a temporary name, synced, and renamed. It therefore exists as a whole or
 * not at all, also after a power cut. Keys are readable by their owner only.
 *
 * Errors name the file. NOT_FOUND: it does not exist. DATA_LOSS: it is malformed. Other errors are
 * those of error_errno, and RESOURCE_EXHAUSTED if out of memory. */
#ifndef CLIENT_CLI_TLS_CERTIFICATE_DIR_H
#define CLIENT_CLI_TLS_CERTIFICATE_DIR_H

#include <openssl/types.h>
#include <stdbool.h>

#include "replog/status.h"

struct certificate_dir {
    const char *path; /* borrowed */
    int fd;           /* holds the lock */
};

/* Opens the directory to write to it. With `create`, creates it with mode 0700 if necessary.
 * Returns FAILED_PRECONDITION if another process writes to it. After an error, dir->fd is -1. */
replog_status certificate_dir_open(const char *path, bool create, struct certificate_dir *dir,
                                   replog_error *err);
/* Releases the lock. Does nothing if dir->fd is -1. */
void certificate_dir_close(struct certificate_dir *dir);

/* Returns true if the directory has the file NAME.ENDING. */
bool certificate_dir_has(const struct certificate_dir *dir, const char *name, const char *ending);

/* Read NAME.crt and NAME.key. The caller frees the result. If the key is encrypted, OpenSSL asks
 * for its passphrase on the terminal. */
replog_status certificate_dir_read(const struct certificate_dir *dir, const char *name,
                                   X509 **certificate, replog_error *err);
replog_status certificate_dir_read_key(const struct certificate_dir *dir, const char *name,
                                       EVP_PKEY **key, replog_error *err);
/* Write NAME.crt and NAME.key, and replace existing files. After an error, the old file or the new
 * one exists. */
replog_status certificate_dir_write(const struct certificate_dir *dir, const char *name,
                                    X509 *certificate, replog_error *err);
replog_status certificate_dir_write_key(const struct certificate_dir *dir, const char *name,
                                        EVP_PKEY *key, replog_error *err);

/* Reads the first certificate of any file. */
replog_status certificate_read_file(const char *path, X509 **certificate, replog_error *err);

#endif
