#include "server/recover.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/lacking.h"
#include "base/error.h"
#include "base/owner.h"
#include "disk/store_link.h"
#include "recover/recover.h"
#include "server/archive_list.h"
#include "server/aside.h"
#include "server/objects/location.h"
#include "wire/admin/archive.h"

static replog_status open_store(void *ctx, const char *dir, enum store_access access,
                                struct store **store, replog_error *err) {
    (void)ctx;
    return store_rocksdb_open(&(struct store_rocksdb_options){.dir = dir, .access = access}, store,
                              err);
}

static void close_store(void *ctx, struct store *store) {
    (void)ctx;
    store_close(store);
}

static void report(const char *missing) {
    (void)fprintf(stderr, "replog: missing: %s\n", missing);
}

struct linking {
    const char *from, *to;
    int errnum;
};

static void link_file(const char *name, void *user) {
    struct linking *l = user;
    if (link(disk_path(l->from, name).text, disk_path(l->to, name).text)) l->errnum = errno;
}

static replog_status link_files(const char *from, const char *to, replog_error *err) {
    const struct disk *disk = disk_posix();
    struct linking l = {from, to, 0};
    replog_status status = disk->make_dir(disk->ctx, to, err);
    if (status == REPLOG_OK) status = disk->list(disk->ctx, from, link_file, &l, err);
    if (l.errnum) return error_errno(err, l.errnum, "cannot link the files of %s", from);
    if (status == REPLOG_OK) status = disk->sync_dir(disk->ctx, to, err);
    return status ? status : disk_sync_name(disk, to, err);
}

static void unlink_file(const char *name, void *user) {
    const struct linking *l = user;
    const struct wal_path path = disk_path(l->from, name);
    struct stat a, b;
    if (!stat(path.text, &a) && !stat(disk_path(l->to, name).text, &b) && a.st_dev == b.st_dev &&
        a.st_ino == b.st_ino && a.st_nlink > 1)
        (void)unlink(path.text);
}

static void unlink_shared(const char *from, const char *to) {
    const struct disk *disk = disk_posix();
    (void)disk->list(disk->ctx, from, unlink_file, &(struct linking){from, to, 0}, NULL);
}

/* Fails if the archive has records that the result lacks, or may have some. `archive` is NULL if
 * none was named. */
static replog_status compare_archive(void *archive, const struct recovered *result,
                                     replog_error *err) {
    char lack[ARCHIVE_WARNING_BYTES] = "";
    if (!archive && !result->has_archive) return REPLOG_OK;
    if (!archive)
        return error_set(
            err, REPLOG_FAILED_PRECONDITION,
            "the directory is unchanged, because the cluster has an archive, which may have "
            "later records: add --archive LOCATION, or go on without it with --accept-loss");
    lacking_describe(&(struct lacking_search){archive, result->cluster_id, result->wal,
                                              wal_tail(result->wal).seq},
                     lack, sizeof lack);
    if (!lack[0] && !result->lacks_parts) return REPLOG_OK;
    archive_list_choices(archive, result->cluster_id);
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "the directory is unchanged, because %.360s. " ARCHIVE_LACKING_ADVICE,
                     lack[0] ? lack : "the archive may have the missing parts");
}

/* The arguments: whole|accept-gaps [--accept-loss | --archive LOCATION CREDENTIALS] DIR... */
int recover_main(int argc, char **argv) {
    bool accepts_loss = argc > 2 && strcmp(argv[2], "--accept-loss") == 0;
    bool has_archive = argc > 2 && strcmp(argv[2], "--archive") == 0;
    int first_dir = has_archive ? 5 : 2 + accepts_loss;
    if (argc <= first_dir) {
        (void)fprintf(stderr, "replogd recover: use 'replog recover'\n");
        return 2;
    }
    struct objects *archive = NULL;
    replog_error err;
    struct replica_io io = {
        .disk = disk_posix(), .open_store = open_store, .close_store = close_store};
    aside_use_files(&io);
    struct recovery r = {.io = &io,
                         .dirs = argv + first_dir,
                         .n_dirs = (size_t)(argc - first_dir),
                         .accepts_gaps = strcmp(argv[1], "accept-gaps") == 0,
                         .report = report,
                         .approve = accepts_loss ? NULL : compare_archive,
                         .link_files = link_files,
                         .unlink_shared = unlink_shared,
                         .finish_move = aside_finish};
    replog_status status = owner_become(r.dirs[0], &err);
    for (size_t i = 0; !status && i < r.n_dirs; i++) status = store_link_check(r.dirs[i], &err);
    if (status == REPLOG_OK && has_archive)
        status = location_open(argv[3], argv[4], &archive, &err);
    r.user = archive;
    if (status == REPLOG_OK) status = recover_run(&r, &err);
    if (archive) archive->ops->close(archive);
    if (status) (void)fprintf(stderr, "replog: %s: %s\n", replog_status_name(status), err.text);
    return status != REPLOG_OK;
}
