#include "replica/archive/inventory.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "state/entries/archived.h"

enum { MAX_LISTED = 1 << 18 /* in one step */, MAX_ORPHANS = 1 << 16 };

/* The objects of the folder with the ids from first_id to last_id. */
struct listing {
    uint64_t first_id, last_id;
    struct listed {
        struct archive_object object;
        bool has_pieces;
    } * items;
    size_t n, capacity;
};

void inventory_end(struct inventory *v) {
    free(v->orphans.items);
    *v = (struct inventory){0};
}

/* Lowers last_id if there are too many objects. */
static replog_status list(struct listing *l, struct duty *d, replog_error *err) {
    struct archive_walk w = {.objects = d->objects, .last = duty_name(d, IN_LOGS)};
    replog_status status;
    w.last.history.id = l->first_id;
    while ((status = archive_walk_next(&w, err)) == REPLOG_OK && w.last.history.id <= l->last_id) {
        if (!ARRAY_GROW(l->items, l->n, l->capacity)) {
            status = error_no_memory(err, "a list of %zu objects", l->n);
            break;
        }
        l->items[l->n++] = (struct listed){w.last.history, false};
        if (l->n == MAX_LISTED) l->last_id = w.last.history.id;
    }
    archive_walk_end(&w);
    return status == REPLOG_OK || status == REPLOG_NOT_FOUND ? duty_check_marker(d, err) : status;
}

static int compare(const void *a, const void *b) {
    const struct archive_object *x = a, *y = b;
    if (x->id != y->id) return x->id < y->id ? -1 : 1;
    return (x->hash > y->hash) - (x->hash < y->hash);
}

static uint64_t archived_bytes(const struct log_table *table) {
    uint64_t bytes = log_state_archived_bytes(&log_table_default(table)->state);
    for (size_t i = 0; i < log_table_count(table); i++)
        bytes += log_state_archived_bytes(&log_table_at(table, i)->state);
    return bytes;
}

/* Returns the part of a piece that counts for archived_bytes. */
static uint64_t used_bytes(const struct named_log *log, const struct archived_piece *p) {
    if (!log) return 0;
    uint64_t begin = max_u64(p->before.bytes, log->state.dropped.bytes);
    uint64_t end =
        min_u64(p->before.bytes + p->piece.part.bytes, log_state_local_mark(&log->state).bytes);
    return end > begin ? end - begin : 0;
}

/* Marks the objects that have pieces, and counts the missing ones. Adds up the used bytes. */
static replog_status match_pieces(struct inventory *v, struct listing *l, struct store *store,
                                  const struct log_table *table, uint64_t *bytes,
                                  replog_error *err) {
    struct archived_cursor c;
    struct archived_piece p;
    const struct named_log *log = log_table_default(table);
    uint64_t log_id = 0, missing_id = 0;
    replog_status status = archived_open(&c, store, 0, 0, err);
    while (status == REPLOG_OK && (status = archived_next(&c, &p, err)) == REPLOG_OK) {
        if (p.log_id != log_id) log = log_table_find_id(table, log_id = p.log_id);
        *bytes += used_bytes(log, &p);
        if (p.object.id < l->first_id || p.object.id > l->last_id) continue;
        struct listed *found =
            l->n ? bsearch(&p.object, l->items, l->n, sizeof *found, compare) : NULL;
        if (found) found->has_pieces = true;
        if (found || !used_bytes(log, &p) || p.object.id == missing_id) continue;
        missing_id = p.object.id;
        if (v->n_missing++ == 0) v->first_missing = p.object;
    }
    archived_close(&c);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* An object loses its pieces only to become garbage, so the garbage is read after the pieces. */
static replog_status find_orphans(struct inventory *v, const struct listing *l, struct duty *d,
                                  struct store *store, replog_error *err) {
    struct archive_list *orphans = &v->orphans;
    for (size_t i = 0; i < l->n && orphans->n < MAX_ORPHANS; i++) {
        if (l->items[i].has_pieces) continue;
        replog_status status = archived_get_garbage(store, l->items[i].object.id, err);
        if (status == REPLOG_OK) continue;
        if (status != REPLOG_NOT_FOUND) return status;
        if (!ARRAY_GROW(orphans->items, orphans->n, orphans->capacity)) break;
        orphans->items[orphans->n] = duty_name(d, IN_LOGS);
        orphans->items[orphans->n++].history = l->items[i].object;
    }
    return REPLOG_OK;
}

static void report(struct inventory *v, struct duty *d) {
    struct archive_name name = duty_name(d, IN_LOGS);
    replog_error err;
    name.history = v->first_missing;
    (void)error_set(&err, REPLOG_DATA_LOSS,
                    "%" PRIu64 " objects with old records are missing in the archive, such as %s: "
                    "copy them there, or run 'replog archive check'",
                    v->n_missing, archive_path(&name).text);
    archive_link_report(d->link, WORK_OF_INVENTORY, v->n_missing ? &err : NULL);
    archive_link_lock(d->link, d->term)->has_inventory = true;
    archive_link_unlock(d->link);
}

replog_status inventory_step(struct inventory *v, struct duty *d, const struct log_table *table,
                             uint64_t table_seq, replog_error *err) {
    const struct archive_state *state = log_table_archive(table);
    uint64_t last_id = min_u64(table_seq, state->planned_id - 1); /* a later one may get pieces */
    struct listing l = {.first_id = v->next_id, .last_id = last_id};
    struct store *store;
    uint64_t bytes = 0;
    replog_status status = list(&l, d, err);
    if (status == REPLOG_OK) status = replica_find_store(d->replica, &store, err);
    if (status == REPLOG_OK) status = match_pieces(v, &l, store, table, &bytes, err);
    /* A store that lacks pieces must not cause the deletion of their objects. */
    if (status == REPLOG_OK && bytes == archived_bytes(table))
        status = find_orphans(v, &l, d, store, err);
    free(l.items);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(d->replica, err);
    if (status != REPLOG_OK) return REPLOG_UNAVAILABLE;
    if (state->n_inherited) v->n_missing = 0; /* the checker searches the earlier folders */
    v->next_id = l.last_id + 1;
    v->is_done = l.last_id == last_id;
    if (v->is_done) report(v, d);
    return REPLOG_OK;
}
