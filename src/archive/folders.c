#include "archive/folders.h"

#include <stdlib.h>

#include "archive/layout.h"
#include "base/array.h"
#include "base/error.h"

enum { DIGITS = 16, MAX_CLUSTERS = 10000, MAX_FOREIGN_PAGES = 100 };

static replog_status add(struct cluster_folders *all, uint64_t id, uint64_t marker,
                         replog_error *err) {
    for (size_t i = 0; i < all->n; i++)
        if (all->items[i].cluster_id == id) return REPLOG_OK;
    if (all->n == MAX_CLUSTERS)
        return error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                         "the archive has more than %d clusters: delete old folders and markers",
                         MAX_CLUSTERS);
    if (!ARRAY_GROW(all->items, all->n, all->capacity)) return error_no_memory(err, "a list");
    all->items[all->n++] = (struct cluster_folder){.cluster_id = id, .marker = marker};
    return REPLOG_OK;
}

/* Adds the folders in a page of the top level. Sets `after` to where the next page begins. S3 also
 * lists the objects within a folder: "FOLDER0" follows all of them. */
static replog_status add_page(struct cluster_folders *all, const struct buffer *page,
                              struct buffer *after, replog_error *err) {
    replog_status status = REPLOG_OK;
    for (size_t at = 0; at < page->size_bytes && status == REPLOG_OK;) {
        const char *name = (const char *)page->data + at;
        size_t length = strcspn(name, "/");
        bool is_id = length == DIGITS && strspn(name, "0123456789abcdef") == DIGITS;
        uint64_t id = is_id ? strtoull(name, NULL, 16) : 0;
        if (id) status = add(all, id, 0, err);
        buffer_clear(after);
        buffer_printf(after, "%.*s%s", (int)length, name, name[length] ? "0" : "");
        buffer_u8(after, 0);
        at += strlen(name) + 1;
    }
    return page->failed || after->failed ? error_no_memory(err, "a list") : status;
}

static replog_status add_unmarked(struct objects *o, struct cluster_folders *all,
                                  replog_error *err) {
    struct buffer page = {0}, after = {0};
    replog_status status = REPLOG_OK;
    bool has_more = true;
    for (size_t i = 0; has_more && status == REPLOG_OK; i++) {
        status =
            o->ops->list(o, ".", after.data ? (const char *)after.data : "", &page, &has_more, err);
        if (status == REPLOG_OK) status = add_page(all, &page, &after, err);
        if (status == REPLOG_OK && i > all->n + MAX_FOREIGN_PAGES)
            status = error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                               "%.200s has more than %d pages of other objects", o->location,
                               MAX_FOREIGN_PAGES);
    }
    buffer_free(&page);
    buffer_free(&after);
    return status;
}

static int latest_first(const void *left, const void *right) {
    const struct cluster_folder *a = left, *b = right;
    if (a->base_us != b->base_us) return a->base_us > b->base_us ? -1 : 1;
    return (a->cluster_id > b->cluster_id) - (a->cluster_id < b->cluster_id);
}

replog_status folders_find(struct objects *o, uint64_t wanted_id, struct cluster_folders *all,
                           replog_error *err) {
    struct archive_list names = {0};
    replog_status status = archive_list(o, IN_CLUSTERS, 0, &names, err);
    for (size_t i = 0; i < names.n && status == REPLOG_OK; i++)
        status = add(all, names.items[i].marker.cluster_id, names.items[i].marker.marker, err);
    if (status == REPLOG_OK && wanted_id) status = add(all, wanted_id, 0, err);
    if (status == REPLOG_OK) all->unlisted.status = add_unmarked(o, all, &all->unlisted);
    size_t n = 0;
    for (size_t i = 0; i < all->n && status == REPLOG_OK; i++) {
        struct cluster_folder folder = all->items[i];
        status = archive_list(o, IN_BASES, folder.cluster_id, &names, err);
        if (names.n) folder.base_us = max_u64(1, names.items[names.n - 1].base.time_us);
        if (folder.marker || folder.base_us) all->items[n++] = folder;
    }
    all->n = n;
    free(names.items);
    if (n) qsort(all->items, n, sizeof *all->items, latest_first);
    return status;
}
