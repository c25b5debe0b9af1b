/* Decides what an error of RocksDB means. Its C interface returns nothing but a text. DATA_LOSS
 * makes a member replace its store, so it is returned only for certain damage. */
#include <stdlib.h>

#include "base/error.h"
#include "disk/disk_posix.h"
#include "store/rocksdb_impl.h"

enum { PIECE_BYTES = 256 << 10, FORMATS = 32 };

/* Returns true if a file is intact, but of a format that this library does not know. RocksDB calls
 * that "Corruption", too. */
static bool is_unknown_format(const char *text) {
    /* These are reported about bytes whose checksum is right. */
    static const char *const checked[] = {"unknown tag", "custom field not supported",
                                          "Unsupported compression method", "not supported"};
    const char *version = strstr(text, "unsupported format_version"); /* then ": " or " " */
    if (version) /* the number has no checksum */
        return strtoul(version + strcspn(version, "0123456789"), NULL, 10) < FORMATS;
    for (size_t i = 0; i < sizeof checked / sizeof checked[0]; i++)
        if (strstr(text, checked[i])) return true;
    return false;
}

/* Reads the file that the text names. Returns true if the disk fails to deliver a part of it. */
static bool names_unreadable_file(const struct store_rocksdb *r, const char *text) {
    const struct disk *disk = disk_posix();
    const char *name = text;
    size_t dir_bytes = strlen(r->dir), got = PIECE_BYTES;
    while ((name = strstr(name + 1, r->dir)) && (name[-1] != ' ' || name[dir_bytes] != '/')) {}
    if (!name) return false;
    char *path = strndup(name, dir_bytes + strcspn(name + dir_bytes, ": "));
    void *piece = malloc(PIECE_BYTES);
    struct disk_file *file = NULL;
    replog_status status = REPLOG_UNAVAILABLE;
    if (path && piece) status = disk->open(disk->ctx, path, DISK_READ, &file, NULL);
    for (uint64_t at = 0; status == REPLOG_OK && got == PIECE_BYTES; at += got)
        status = disk->read(file, piece, PIECE_BYTES, at, &got, NULL);
    disk->close(file);
    free(piece);
    free(path);
    return status == REPLOG_DATA_LOSS;
}

/* Returns true if a table or the MANIFEST, which the store refers to, does not exist. */
static bool names_missing_file(const char *text) {
    return (strstr(text, "No such file or directory: While open a file for random read") &&
            (strstr(text, ".sst: ") || strstr(text, ".ldb: "))) ||
           (strstr(text, "No such file or directory: While opening a file for sequentially") &&
            strstr(text, "/MANIFEST-"));
}

static replog_status status_of(const struct store_rocksdb *r, const char *text) {
    if (strstr(text, "No space left") || strstr(text, "quota exceeded") || strstr(text, "NoSpace"))
        return REPLOG_RESOURCE_EXHAUSTED;
    if (strncmp(text, "Corruption", 10) == 0)
        return is_unknown_format(text) ? REPLOG_FAILED_PRECONDITION : REPLOG_DATA_LOSS;
    if (strncmp(text, "IO error", 8) == 0 &&
        (names_missing_file(text) || names_unreadable_file(r, text)))
        return REPLOG_DATA_LOSS;
    return REPLOG_UNAVAILABLE;
}

replog_status rocks_fail(const struct store_rocksdb *r, replog_error *err, char *text,
                         const char *what) {
    replog_status status = status_of(r, text);
    if (status == REPLOG_FAILED_PRECONDITION)
        error_set(err, status,
                  "store: %s: a newer or differently built RocksDB has written it; use that "
                  "library, or empty the directory of this member and replace it: %s",
                  what, text);
    else
        error_set(err, status, "store: %s: %s", what, text);
    rocksdb_free(text);
    return status;
}
