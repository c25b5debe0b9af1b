#include "replica/archive/checker.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "base/hash.h"
#include "state/entries/archived.h"
#include "state/entries/history.h"

enum {
    TRIES = 5 /* for an object that is refused, although the marker can be read */,
    NAMED_FAULTS = 20 /* more do not fit into the findings */
};

void checker_end(struct checker *c) {
    archive_walk_end(&c->walk);
    buffer_free(&c->content);
    buffer_free(&c->scratch);
    *c = (struct checker){0};
}

/* ---- Results */

void checker_add_finding(struct checker *c, struct duty *d, const replog_error *finding) {
    bool is_fault = finding->status == REPLOG_DATA_LOSS;
    if (is_fault && !c->first_fault.status) c->first_fault = *finding;
    if (is_fault && c->phase != CHECKS_RETIRED)
        *(c->phase == CHECKS_HISTORY ? &c->lacks_history : &c->lacks_backup) = true;
    if (is_fault) archive_link_report(d->link, WORK_OF_CHECKS, &c->first_fault);
    struct archive_check *check = &archive_link_lock(d->link, c->is_whole ? d->term : 0)->check;
    size_t used = strlen(check->findings), room = sizeof check->findings - used;
    check->n_faults = c->n_faults += is_fault;
    if (strlen(finding->text) + 1 < room)
        (void)snprintf(check->findings + used, room, "%s\n", finding->text);
    archive_link_unlock(d->link);
}

/* Counts an object that was read with that result. Returns the result unless it is a fault. */
static replog_status count(struct checker *c, struct duty *d, replog_status status,
                           replog_error *err) {
    replog_error why = *err;
    if (status != REPLOG_OK) {
        if (duty_check_marker(d, err) != REPLOG_OK) return err->status;
        *err = why;
        bool is_refused = replog_error_cause(&why) == CAUSE_OBJECT_REFUSED;
        if (status != REPLOG_DATA_LOSS && !(is_refused && ++c->n_tries >= TRIES)) return status;
        why.status = REPLOG_DATA_LOSS;
        checker_add_finding(c, d, &why);
    }
    c->n_tries = 0;
    struct archive_check *check = &archive_link_lock(d->link, c->is_whole ? d->term : 0)->check;
    check->objects++;
    check->bytes += status ? 0 : c->content.size_bytes;
    archive_link_unlock(d->link);
    duty_succeeded(d);
    return REPLOG_OK;
}

/* ---- Old blocks */

/* Copies the object unless the own folder has it whole. */
static replog_status read_history(struct checker *c, struct duty *d, struct archive_object object,
                                  replog_error *err) {
    struct archive_name name = duty_name(d, IN_LOGS);
    name.history = object;
    for (unsigned folder = 0; folder <= d->view.state.n_inherited; folder++) {
        replog_status status =
            archive_link_get(d->link, object, 0, OBJECTS_MAX_BYTES, &c->content, &folder, err);
        if (status != REPLOG_OK) return status;
        struct slice content = {c->content.data, c->content.size_bytes};
        if (hash64(content.data, content.size_bytes) == object.hash)
            return folder ? duty_put_checked(d, &name, content, &c->scratch, err) : REPLOG_OK;
    }
    return error_set(err, REPLOG_DATA_LOSS, "%s is damaged in the archive",
                     archive_path(&name).text);
}

/* Adds the records of an object to the text of its error. */
static void describe(struct store *store, const struct archive_range *range, replog_error *err) {
    struct log_table *table = log_table_new();
    bool is_known = table && history_load(store, table, NULL) == REPLOG_OK;
    const struct named_log *log = is_known ? log_table_find_id(table, range->log_id) : NULL;
    (void)error_set(err, err->status, "%.300s. It has seq %" PRIu64 " to %" PRIu64 " of %s%s",
                    err->text, range->first_seq, range->last_seq,
                    !log            ? "a deleted log"
                    : range->log_id ? "the log "
                                    : "the default log",
                    log ? log->state.name : "");
    log_table_free(table);
}

static replog_status check_history(struct checker *c, struct duty *d, replog_error *err) {
    struct archive_range range;
    struct store *store;
    replog_status status = replica_find_store(d->replica, &store, err);
    if (status == REPLOG_OK) status = archived_find_object(store, c->log_id, c->seq, &range, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(d->replica, err);
    if (status == REPLOG_NOT_FOUND) {
        c->phase = CHECKS_RETIRED;
        return REPLOG_OK;
    }
    if (status != REPLOG_OK) return REPLOG_UNAVAILABLE;
    status = read_history(c, d, range.object, err);
    if (status == REPLOG_DATA_LOSS && c->n_faults < NAMED_FAULTS) describe(store, &range, err);
    status = count(c, d, status, err);
    if (status != REPLOG_OK) return status;
    c->log_id = range.log_id;
    c->seq = range.last_seq + 1;
    return REPLOG_OK;
}

/* ---- The backup */

/* Reads an object of dropped records that a restore from one of the bases would have. */
static replog_status check_retired(struct checker *c, struct duty *d,
                                   const struct archive_list *bases, replog_error *err) {
    struct archive_object object = {0};
    struct store *store;
    uint64_t after_seq = bases->n ? bases->items[0].base.store_seq : UINT64_MAX;
    replog_status status = replica_find_store(d->replica, &store, err);
    if (status == REPLOG_OK)
        status = archived_find_retired(store, c->retired_id, after_seq, &object, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(d->replica, err);
    if (status == REPLOG_NOT_FOUND) {
        c->adopted.change = ARCHIVE_ADOPTED;
        c->awaits_proof = d->view.state.n_inherited && !duty_progress(d).is_proven;
        if (d->view.state.n_inherited && !c->lacks_history && !c->awaits_proof)
            duty_append(d, &c->adopted, NULL);
        c->phase = CHECKS_BASES;
        return REPLOG_OK;
    }
    if (status != REPLOG_OK) return REPLOG_UNAVAILABLE;
    status = read_history(c, d, object, err);
    if (status == REPLOG_DATA_LOSS)
        (void)error_set(err, status, "%.300s. Only a restore of an earlier moment needs it",
                        err->text);
    status = count(c, d, status, err);
    if (status == REPLOG_OK) c->retired_id = object.id + 1;
    return status;
}

/* Reads the object at which the walk stands. After an error, the walk returns it again. */
static replog_status read_listed(struct checker *c, struct duty *d,
                                 const struct archive_name *before, replog_status status,
                                 replog_error *err) {
    if (status == REPLOG_OK) status = archive_get(d->objects, &c->walk.last, &c->content, err);
    status = count(c, d, status, err);
    if (status == REPLOG_OK) return REPLOG_OK;
    archive_walk_end(&c->walk);
    c->walk = (struct archive_walk){.objects = d->objects, .last = *before};
    return status;
}

static replog_status check_base(struct checker *c, struct duty *d, const struct archive_list *bases,
                                replog_error *err) {
    if (!c->is_whole || bases->n == 0) {
        c->phase = CHECK_IS_DONE;
        return REPLOG_OK;
    }
    if (c->base == bases->n) {
        c->next_seq = bases->items[0].base.store_seq + 1;
        c->walk = archive_walk_wal(d->objects, d->view.cluster_id, c->next_seq);
        c->phase = CHECKS_WAL;
        return REPLOG_OK;
    }
    const struct archive_name *base = &bases->items[c->base];
    if (!c->walk.objects) c->walk = archive_walk_parts(d->objects, base);
    const struct archive_name before = c->walk.last;
    replog_status found = archive_walk_part(&c->walk, base, c->n_parts + 1, err);
    replog_status status = read_listed(c, d, &before, found, err);
    if (status != REPLOG_OK || (found == REPLOG_OK && ++c->n_parts < base->base.n_parts))
        return status;
    archive_walk_end(&c->walk);
    c->n_parts = 0;
    c->base++;
    return REPLOG_OK;
}

/* Reports that the seqs before `seq` are missing, and goes on after end_seq. A hole that ends at a
 * base may be from an outage, in which the cluster has dropped these records. */
static void pass_hole(struct checker *c, struct duty *d, const struct archive_list *bases,
                      uint64_t seq, uint64_t end_seq) {
    replog_error finding;
    bool is_gap = false;
    for (size_t i = 0; i < bases->n; i++) is_gap |= bases->items[i].base.store_seq + 1 == seq;
    (void)error_set(
        &finding, is_gap ? REPLOG_OUT_OF_RANGE : REPLOG_DATA_LOSS,
        "the backup lacks seq %" PRIu64 " to %" PRIu64 "%s", c->next_seq, seq - 1,
        is_gap ? ", and begins again with a base: after a long outage, or the loss of objects"
               : ": objects of the WAL are missing");
    checker_add_finding(c, d, &finding);
    c->next_seq = end_seq + 1;
    c->later_seq = 0;
}

static replog_status check_wal(struct checker *c, struct duty *d, const struct archive_list *bases,
                               replog_error *err) {
    const struct archive_name before = c->walk.last, *name = &c->walk.last;
    replog_status status = archive_walk_next(&c->walk, err);
    if (status == REPLOG_NOT_FOUND || (status == REPLOG_OK && c->next_seq > c->end_seq)) {
        if (c->later_seq) pass_hole(c, d, bases, c->later_seq, c->later_end_seq);
        if (c->next_seq <= c->end_seq) pass_hole(c, d, bases, c->end_seq + 1, c->end_seq);
        c->phase = CHECK_IS_DONE;
        return REPLOG_OK;
    }
    status = read_listed(c, d, &before, status, err);
    if (status != REPLOG_OK) return status;
    if (c->later_seq && name->wal.first_seq > c->later_end_seq + 1)
        pass_hole(c, d, bases, c->later_seq, c->later_end_seq);
    if (name->wal.first_seq <= c->next_seq) {
        c->next_seq = name->wal.last_seq + 1;
        c->later_seq = 0;
    } else {
        if (!c->later_seq || name->wal.first_seq < c->later_seq) c->later_seq = name->wal.first_seq;
        c->later_end_seq = name->wal.last_seq;
    }
    return REPLOG_OK;
}

replog_status checker_step(struct checker *c, struct duty *d, const struct archive_list *bases,
                           replog_error *err) {
    if (c->phase == CHECKS_HISTORY) return check_history(c, d, err);
    if (c->phase == CHECKS_RETIRED) return check_retired(c, d, bases, err);
    return c->phase == CHECKS_BASES ? check_base(c, d, bases, err) : check_wal(c, d, bases, err);
}
