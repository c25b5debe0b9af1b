#include "wal/lineage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LINE_BYTES = 17 };

void lineage_add(struct lineage *l, uint64_t predecessor) {
    if (l->n_predecessors == LINEAGE_MAX)
        memmove(l->predecessors, l->predecessors + 1, --l->n_predecessors * sizeof predecessor);
    l->predecessors[l->n_predecessors++] = predecessor;
    l->successor = 0;
}

bool lineage_has(const struct lineage *l, uint64_t predecessor) {
    for (unsigned i = 0; i < l->n_predecessors; i++)
        if (l->predecessors[i] == predecessor) return true;
    return false;
}

static void parse(const char *text, uint64_t cluster_id, struct lineage *lineage) {
    struct lineage found = {0};
    char *end;
    for (uint64_t id; (id = strtoull(text, &end, 16)); text = end) {
        if (id == cluster_id) {
            found.successor = strtoull(end, NULL, 16);
            *lineage = found;
            return;
        }
        lineage_add(&found, id);
    }
}

replog_status lineage_load(const struct disk *disk, const char *dir, uint64_t cluster_id,
                           struct lineage *lineage, replog_error *err) {
    struct wal_path path;
    struct disk_file *file = NULL;
    char text[(LINEAGE_MAX + 2) * LINE_BYTES + 1] = "";
    size_t got = 0;
    *lineage = (struct lineage){0};
    (void)snprintf(path.text, sizeof path.text, "%s/LINEAGE", dir);
    replog_status status = disk->open(disk->ctx, path.text, DISK_READ, &file, err);
    if (status != REPLOG_OK) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    status = disk->read(file, text, sizeof text - 1, 0, &got, err);
    disk->close(file);
    if (status == REPLOG_OK) parse(text, cluster_id, lineage);
    return status;
}

replog_status lineage_save(const struct disk *disk, const char *dir, uint64_t cluster_id,
                           const struct lineage *l, replog_error *err) {
    struct buffer text = {0};
    bool renamed;
    for (unsigned i = 0; i < l->n_predecessors; i++)
        buffer_printf(&text, "%016" PRIx64 "\n", l->predecessors[i]);
    buffer_printf(&text, "%016" PRIx64 "\n", cluster_id);
    if (l->successor) buffer_printf(&text, "%016" PRIx64 "\n", l->successor);
    replog_status status = disk_replace(disk, dir, "LINEAGE", &text, &renamed, err);
    buffer_free(&text);
    return status;
}

replog_status lineage_complete(const struct disk *disk, const char *dir, uint64_t cluster_id,
                               uint64_t predecessor, struct lineage *l, replog_error *err) {
    replog_status status = lineage_load(disk, dir, cluster_id, l, err);
    if (status || !predecessor || lineage_has(l, predecessor)) return status;
    status = lineage_load(disk, dir, predecessor, l, err);
    lineage_add(l, predecessor);
    return status ? status : lineage_save(disk, dir, cluster_id, l, err);
}
