#include "server/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/restoring.h"
#include "backup/restore.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/json.h"
#include "base/owner.h"
#include "base/parsers/time_text.h"
#include "disk/store_link.h"
#include "record/config.h"
#include "runs/holes.h"
#include "server/archive_list.h"
#include "server/objects/location.h"

/* Small, so that a restore needs less than 64 MiB. */
enum { WRITE_BUFFER_BYTES = 8 << 20, BLOCK_CACHE_BYTES = 1 << 20 };

static replog_status open_store(void *ctx, const char *dir, struct store **store,
                                replog_error *err) {
    (void)ctx;
    struct store_rocksdb_options options = {.dir = dir,
                                            .write_buffer_bytes = WRITE_BUFFER_BYTES,
                                            .block_cache_bytes = BLOCK_CACHE_BYTES};
    return store_rocksdb_open(&options, store, err);
}

static void close_store(void *ctx, struct store *store) {
    (void)ctx;
    store_close(store);
}

static replog_status keep_gaps(void *ctx, const char *dir, const struct backup_gap *gaps, size_t n,
                               replog_error *err) {
    struct holes holes;
    (void)ctx;
    holes_init(&holes);
    for (const struct backup_gap *gap = gaps; gap < gaps + n; gap++) {
        backup_warn_of_gap(gap);
        (void)holes_add(&holes, gap->log_id, gap->to_seq, 0);
    }
    replog_status status = holes_save(&holes, disk_posix(), dir, err);
    holes_free(&holes);
    return status;
}

static void print_result(const struct restore *r, bool json, const char *archive,
                         const char *credentials) {
    if (json) {
        struct buffer b = {0};
        json_object_of(&b, NULL, JSON_NUMBER("member", r->member_id),
                       JSON_ID("cluster", r->cluster_id), JSON_NUMBER("last_seq", r->last.seq),
                       JSON_NUMBER("last_time_us", r->last_us),
                       JSON_BOOL("cut_off", r->is_cut_off));
        if (b.failed)
            (void)fputs("replogd: restored, but out of memory for the summary\n", stderr);
        else
            printf("%.*s\n", (int)b.size_bytes, (const char *)b.data);
        buffer_free(&b);
        return;
    }
    printf("restored up to seq %" PRIu64 ", of %s%s\n"
           "Next: start the service. Without one, run as the owner of the directory:\n"
           "replogd --id %" PRIu64 " --dir %s --cluster %" PRIu64 "=HOST:PORT%s%s%s%s\n",
           r->last.seq, time_format(r->last_us).text,
           r->is_cut_off ? ". The backup was cut off there" : "", r->member_id, r->dir,
           r->member_id, archive ? " --archive " : "", archive ? archive : "",
           *credentials ? " --archive-credentials " : "", credentials);
    if (r->needs_archive && !archive)
        printf("Add the option archive of the old cluster, which has the old records.\n");
    if (archive)
        printf("Unless this is a trial, 'replog archive enable' then continues the backup.\n"
               "Old records were not read: 'replog archive check' then does that.\n");
}

/* Fails if replogd runs with the directory. It would go on with the files that were put aside. */
static replog_status check_stopped(const char *dir, replog_error *err) {
    char path[4096], name[32] = "";
    (void)snprintf(path, sizeof path, "%s/replogd.pid", dir);
    FILE *f = fopen(path, "re");
    if (!f) return REPLOG_OK;
    long pid = fgets(name, sizeof name, f) ? strtol(name, NULL, 10) : 0;
    (void)fclose(f);
    (void)snprintf(path, sizeof path, "/proc/%ld/comm", pid);
    f = pid > 0 ? fopen(path, "re") : NULL;
    if (!f) return REPLOG_OK;
    bool is_running = fgets(name, sizeof name, f) && strncmp(name, "replogd", 7) == 0;
    (void)fclose(f);
    if (!is_running || pid == (long)getpid()) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "replogd (pid %ld) still runs with %s: stop it first", pid, dir);
}

/* ---- From an archive */

static void show_progress(uint64_t read_bytes) {
    (void)fprintf(stderr, "\r%" PRIu64 " MiB\033[K", read_bytes >> 20);
}

static void show_warning(const char *problem, const char *consequence) {
    (void)fprintf(stderr, "%sreplog: warning: %s: %s\n", isatty(STDERR_FILENO) ? "\r" : "", problem,
                  consequence);
}

static void show_choices(struct objects *o, uint64_t cluster_id) {
    if (isatty(STDERR_FILENO)) (void)fputs("\r\033[K", stderr);
    archive_list_choices(o, cluster_id);
}

static replog_status restore_archive(struct restore *r, const char *location, const char *cluster,
                                     const char *credentials, replog_error *err) {
    struct archive_restore from = {.cluster_id = strtoull(cluster, NULL, 10),
                                   .progress = isatty(STDERR_FILENO) ? show_progress : NULL,
                                   .warn = show_warning,
                                   .show_choices = show_choices};
    replog_status status = location_open(location, credentials, &from.objects, err);
    if (status != REPLOG_OK) return status;
    status = archive_restore(&from, r, err);
    from.objects->ops->close(from.objects);
    if (from.progress) (void)fputs("\r\033[K", stderr);
    return status;
}

/* The arguments: FILE DIR ID TO_SEQ TO_US json|text STORE_DIR ACCEPTED. The last one has the
 * letters of the options that accept a lack. With CLUSTER CREDENTIALS instead, FILE is an
 * archive. */
int restore_main(int argc, char **argv) {
    if (argc < 9 || argc > 10) {
        (void)fprintf(stderr, "replogd restore: use 'replog restore'\n");
        return 2;
    }
    replog_error err;
    const char *archive = argc == 10 ? argv[1] : NULL;
    const char *accepted = archive ? "" : argv[8];
    bool is_file = argc != 10 && strcmp(argv[1], "-") != 0;
    int fd = is_file ? open(argv[1], O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    replog_status status = REPLOG_OK;
    if (fd < 0) status = error_errno(&err, errno, "cannot open %s", argv[1]);
    struct restore r = {.disk = disk_posix(),
                        .dir = argv[2],
                        .member_id = strtoull(argv[3], NULL, 10),
                        .cluster_id = config_new_cluster_id(random_u64()),
                        .incarnation = random_u64() | 1,
                        .to_seq = strtoull(argv[4], NULL, 10),
                        .to_us = strtoull(argv[5], NULL, 10),
                        .accepts_gaps = strchr(accepted, 'g'),
                        .accepts_cut_off = strchr(accepted, 'o'),
                        .without_archived = strchr(accepted, 'w'),
                        .open_store = open_store,
                        .close_store = close_store,
                        .keep_gaps = keep_gaps,
                        .read = backup_read_fd,
                        .user = &fd};
    if (status == REPLOG_OK) status = check_stopped(r.dir, &err);
    if (status == REPLOG_OK) status = owner_become(r.dir, &err);
    if (status == REPLOG_OK) status = store_link_make(r.dir, argv[7], &err);
    if (status == REPLOG_OK) status = store_link_check(r.dir, &err);
    if (status == REPLOG_OK)
        status =
            archive ? restore_archive(&r, archive, argv[8], argv[9], &err) : restore_run(&r, &err);
    if (status == REPLOG_OK) status = store_link_claim(r.dir, &err);
    if (status == REPLOG_OK && r.gap.status)
        show_warning(r.gap.text, "see 'A log has a gap' in recovery.md");
    if (status == REPLOG_OK && r.has_rights)
        show_warning("users, passwords, ACLs and quotas are back as of the last restored record",
                     "repeat later revocations; see 'replog user list' and 'replog acl list'");
    if (status == REPLOG_OK)
        print_result(&r, strcmp(argv[6], "json") == 0, archive, archive ? argv[9] : "");
    if (status == REPLOG_OK && fflush(stdout))
        status = error_errno(&err, errno, "%s is restored, but writing to standard output", r.dir);
    if (status != REPLOG_OK) {
        (void)fprintf(stderr, "replog: %s: %s\n", replog_status_name(status), err.text);
        return 1;
    }
    return 0;
}
