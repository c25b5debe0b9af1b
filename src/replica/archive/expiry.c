#include "replica/archive/expiry.h"

#include "base/error.h"
#include "state/entries/archived.h"

void expiry_end(struct expiry *e) {
    archive_walk_end(&e->walk);
    buffer_free(&e->part);
    *e = (struct expiry){0};
}

static void enter(struct expiry *e, struct duty *d, enum archive_folder folder) {
    archive_walk_end(&e->walk);
    e->walk = (struct archive_walk){.objects = d->objects, .last = duty_name(d, folder)};
    e->phase++;
}

/* Deletes the next part of a base that was given up. */
static replog_status delete_abandoned(struct expiry *e, struct duty *d, replog_error *err) {
    if (!e->abandoned.base.random) e->phase = EXPIRY_CHOOSES;
    if (!e->abandoned.base.random) return REPLOG_OK;
    if (!e->walk.objects) e->walk = archive_walk_parts(d->objects, &e->abandoned);
    replog_status status = archive_walk_next(&e->walk, err);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    if (status == REPLOG_OK && archive_compare_bases(&e->walk.last, &e->abandoned) == 0)
        return archive_remove(d->objects, &e->walk.last, err);
    e->phase = EXPIRY_CHOOSES;
    return REPLOG_OK;
}

static void choose(struct expiry *e, struct duty *d, const struct archive_list *bases) {
    while (e->n_passed < bases->n &&
           bases->items[bases->n - 1 - e->n_passed].base.store_seq > d->view.old_seq)
        e->n_passed++;
    e->phase = e->n_passed < bases->n ? EXPIRY_VERIFIES : EXPIRY_IS_DONE;
    if (e->phase == EXPIRY_IS_DONE) return;
    e->kept = bases->items[bases->n - ++e->n_passed];
    archive_walk_end(&e->walk);
    e->walk = archive_walk_parts(d->objects, &e->kept);
    e->n_parts = 0;
}

/* Looks for the next part of the chosen base. Reads it, if earlier bases would go. */
static replog_status verify(struct expiry *e, struct duty *d, const struct archive_list *bases,
                            replog_error *err) {
    replog_status status = archive_walk_part(&e->walk, &e->kept, ++e->n_parts, err);
    if (status == REPLOG_OK && e->n_passed < bases->n)
        status = archive_get(d->objects, &e->walk.last, &e->part, err);
    if (status == REPLOG_OK && e->n_parts == e->kept.base.n_parts) enter(e, d, IN_BASES);
    if (status != REPLOG_DATA_LOSS) return status;
    e->fault = *err;
    e->lacks_newest |= e->n_passed == 1;
    e->phase = EXPIRY_CHOOSES;
    return duty_check_marker(d, err);
}

/* Deletes the next object of the folder, or goes on to the next folder. */
static replog_status delete_listed(struct expiry *e, struct duty *d, replog_error *err) {
    const struct archive_name *name = &e->walk.last;
    replog_status status = archive_walk_next(&e->walk, err);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    bool is_old = e->phase == EXPIRY_OF_WAL ? name->wal.last_seq <= e->kept.base.seq
                                            : archive_compare_bases(name, &e->kept) < 0;
    if (status == REPLOG_OK && is_old) {
        e->has_deleted_base |= e->phase == EXPIRY_OF_BASES;
        return archive_remove(d->objects, name, err);
    }
    enter(e, d, e->phase == EXPIRY_OF_BASES ? IN_PARTS : IN_WAL);
    return duty_check_marker(d, err); /* no part goes before its base certainly has */
}

static replog_status delete_orphan(struct expiry *e, struct duty *d, replog_error *err) {
    if (e->orphans.n == 0) e->phase = EXPIRY_OF_GARBAGE;
    if (e->orphans.n == 0) return REPLOG_OK;
    const struct archive_name *name = &e->orphans.items[--e->orphans.n];
    return name->history.id <= e->kept.base.seq ? archive_remove(d->objects, name, err) : REPLOG_OK;
}

static replog_status delete_garbage(struct expiry *e, struct duty *d, replog_error *err) {
    struct archive_name name = duty_name(d, IN_LOGS);
    struct store *store;
    replog_status status = replica_find_store(d->replica, &store, err);
    if (status == REPLOG_OK)
        status = archived_find_garbage(store, e->garbage_id, e->kept.base.seq, &e->forget, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(d->replica, err);
    for (size_t i = 0; i < e->forget.n && status == REPLOG_OK; i++) {
        name.history = e->forget.forgotten[i];
        e->garbage_id = name.history.id + 1;
        status = archive_remove(d->objects, &name, err);
    }
    if (status == REPLOG_OK && e->forget.n > 0) status = duty_check_marker(d, err);
    if (status != REPLOG_OK) return REPLOG_UNAVAILABLE;
    e->phase = e->forget.n > 0 ? EXPIRY_FORGOT : EXPIRY_IS_DONE;
    if (e->forget.n > 0) duty_append(d, &e->forget, NULL);
    return REPLOG_OK;
}

replog_status expiry_step(struct expiry *e, struct duty *d, const struct archive_list *bases,
                          replog_error *err) {
    if (e->phase == EXPIRY_BEGINS) return delete_abandoned(e, d, err);
    if (e->phase == EXPIRY_CHOOSES) choose(e, d, bases);
    if (e->phase == EXPIRY_IS_DONE) return REPLOG_OK;
    if (e->phase == EXPIRY_VERIFIES) return verify(e, d, bases, err);
    if (e->phase == EXPIRY_OF_ORPHANS) return delete_orphan(e, d, err);
    if (e->phase == EXPIRY_OF_GARBAGE) return delete_garbage(e, d, err);
    if (e->phase != EXPIRY_FORGOT) return delete_listed(e, d, err);
    if (duty_is_applied(d)) e->phase = EXPIRY_OF_GARBAGE;
    return REPLOG_OK;
}
