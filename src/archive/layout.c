#include "archive/layout.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "base/hash.h"

enum { DIGITS = 16, MAX_LISTED = 100000 };

static const struct {
    const char *name;
    unsigned n_numbers;
} folders[] = {
    [IN_CLUSTERS] = {"clusters", 2}, [IN_WAL] = {"wal", 4},   [IN_PARTS] = {"parts", 4},
    [IN_BASES] = {"bases", 6},       [IN_LOGS] = {"logs", 2}, [IN_PROBES] = {"probes", 2}};

/* ---- Names */

struct archive_path archive_path(const struct archive_name *name) {
    struct archive_path path;
    char *at = path.text;
    if (name->folder != IN_CLUSTERS) at += sprintf(at, "%016" PRIx64 "/", name->cluster_id);
    at += sprintf(at, "%s", folders[name->folder].name);
    for (unsigned i = 0; i < folders[name->folder].n_numbers; i++)
        at += sprintf(at, "%c%016" PRIx64, i ? '-' : '/', name->numbers[i]);
    return path;
}

/* Sets the numbers of `name`, unless the text has another form. */
static bool parse(const char *text, struct archive_name *name) {
    struct archive_name parsed = {.folder = name->folder, .cluster_id = name->cluster_id};
    unsigned n = folders[name->folder].n_numbers;
    for (unsigned i = 0; i < n; i++, text += DIGITS + 1) {
        if (strspn(text, "0123456789abcdef") != DIGITS || text[DIGITS] != (i + 1 < n ? '-' : '\0'))
            return false;
        parsed.numbers[i] = strtoull(text, NULL, 16);
    }
    *name = parsed;
    return true;
}

int archive_compare_bases(const struct archive_name *a, const struct archive_name *b) {
    unsigned i = a->numbers[0] == b->numbers[0];
    return (a->numbers[i] > b->numbers[i]) - (a->numbers[i] < b->numbers[i]);
}

/* ---- Single objects */

static const char marker_text[] = "replog archive 1\n";

replog_status archive_put(struct objects *o, const struct archive_name *name, struct slice content,
                          replog_error *err) {
    if (name->folder == IN_CLUSTERS || name->folder == IN_BASES)
        content = slice_of_text(marker_text);
    return o->ops->put(o, archive_path(name).text, content, err);
}

replog_status archive_get(struct objects *o, const struct archive_name *name, struct buffer *out,
                          replog_error *err) {
    struct archive_path path = archive_path(name);
    replog_status status = o->ops->get(o, path.text, 0, OBJECTS_MAX_BYTES, out, err);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    uint64_t hash = name->numbers[folders[name->folder].n_numbers - 1];
    if (status == REPLOG_OK && hash64(out->data, out->size_bytes) == hash) return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS, "%s is %s in the archive", path.text,
                     status ? "missing" : "damaged");
}

replog_status archive_remove(struct objects *o, const struct archive_name *name,
                             replog_error *err) {
    return o->ops->remove(o, archive_path(name).text, err);
}

replog_status archive_check_marker(struct objects *o, uint64_t cluster_id, uint64_t marker,
                                   replog_error *err) {
    struct archive_path path =
        archive_path(&(struct archive_name){.folder = IN_CLUSTERS, .marker = {cluster_id, marker}});
    struct buffer content = {0};
    replog_status status = o->ops->get(o, path.text, 0, sizeof marker_text, &content, err);
    struct slice got = {content.data, content.size_bytes};
    if (status == REPLOG_OK && slice_compare(got, slice_of_text(marker_text)) != 0)
        status = error_set(err, REPLOG_UNAVAILABLE,
                           "%.150s returns other bytes for %s: check whether a proxy answers in "
                           "its place",
                           o->location, path.text);
    buffer_free(&content);
    if (status != REPLOG_NOT_FOUND) return status;
    return error_set(err, REPLOG_UNAVAILABLE,
                     "%.150s lacks %s: all members need the same archive. Check the option "
                     "archive, and the mount of a directory",
                     o->location, path.text);
}

/* ---- Folders */

static const char *last_name(const struct buffer *page) {
    const uint8_t *end = memrchr(page->data, 0, page->size_bytes - 1);
    return (const char *)(end ? end + 1 : page->data);
}

/* A page may end with a name of another form, so the next one begins after its text. */
static replog_status next_page(struct archive_walk *w, replog_error *err) {
    struct archive_path path = archive_path(&w->last);
    struct buffer page = {0};
    char *after = strrchr(path.text, '/');
    bool has_more = false;
    *after++ = '\0';
    replog_status status = w->objects->ops->list(w->objects, path.text,
                                                 w->page.size_bytes ? last_name(&w->page) : after,
                                                 &page, &has_more, err);
    if (status == REPLOG_OK && page.failed) status = error_no_memory(err, "a list of objects");
    buffer_free(status == REPLOG_OK ? &w->page : &page);
    if (status != REPLOG_OK) return status;
    w->page = page;
    w->at = 0;
    w->is_last_page = !has_more;
    return REPLOG_OK;
}

replog_status archive_walk_next(struct archive_walk *w, replog_error *err) {
    for (;;) {
        while (w->at < w->page.size_bytes) {
            const char *text = (const char *)w->page.data + w->at;
            w->at += strlen(text) + 1;
            if (parse(text, &w->last)) return REPLOG_OK;
        }
        replog_status status = w->is_last_page ? REPLOG_NOT_FOUND : next_page(w, err);
        if (status != REPLOG_OK) return status;
    }
}

void archive_walk_end(struct archive_walk *w) {
    buffer_free(&w->page);
    *w = (struct archive_walk){0};
}

replog_status archive_list(struct objects *o, enum archive_folder folder, uint64_t cluster_id,
                           struct archive_list *list, replog_error *err) {
    struct archive_walk w = {.objects = o, .last = {.folder = folder, .cluster_id = cluster_id}};
    replog_status status;
    for (list->n = 0; (status = archive_walk_next(&w, err)) == REPLOG_OK;) {
        if (list->n == MAX_LISTED || !ARRAY_GROW(list->items, list->n, list->capacity)) {
            status = error_no_memory(err, "a list of %zu objects", list->n);
            break;
        }
        list->items[list->n++] = w.last;
    }
    archive_walk_end(&w);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Parts are numbered from 1. */
struct archive_walk archive_walk_parts(struct objects *o, const struct archive_name *base) {
    return (struct archive_walk){.objects = o,
                                 .last = {.folder = IN_PARTS,
                                          .cluster_id = base->cluster_id,
                                          .part = {base->base.seq, base->base.random, 0, 0}}};
}

replog_status archive_walk_part(struct archive_walk *w, const struct archive_name *base,
                                uint64_t number, replog_error *err) {
    replog_status status = archive_walk_next(w, err);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    if (status == REPLOG_OK && archive_compare_bases(&w->last, base) == 0 &&
        w->last.part.number == number)
        return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS,
                     "part %" PRIu64 " of the base as of seq %" PRIu64 " is missing in the archive",
                     number, base->base.store_seq);
}

struct archive_walk archive_walk_wal(struct objects *o, uint64_t cluster_id, uint64_t seq) {
    return (struct archive_walk){
        .objects = o, .last = {.folder = IN_WAL, .cluster_id = cluster_id, .wal = {seq, 0, 0, 0}}};
}
