#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "sim_archive.h"
#include "sim_oracle_archive.h"
#include "sim_watch_impl.h"

enum { AGE_SLACK_MS = 100, FOLLOW_US = 10000, MAX_WRITTEN = 64 };

struct sim_archive_facts sim_archive;
static bool has_read_marker[SIM_MAX_NODES + 1];
/* The RANDOM of the base of each member that has parts, and was not written yet. */
static uint64_t unfinished[SIM_MAX_NODES + 1];
/* The objects with old blocks and the highest ids that were written, and a bit for each member that
 * still has to read one. */
static struct written {
    uint64_t id, writer;
    uint32_t unread;
} written[MAX_WRITTEN];

struct archive_name sim_archive_name(struct sim *sim, enum archive_folder folder) {
    return (struct archive_name){.folder = folder, .cluster_id = sim->watch->cluster_id};
}

static bool is_whole(struct objects *o, const struct archive_name *base) {
    struct archive_walk w = archive_walk_parts(o, base);
    uint64_t n = 0;
    while (n < base->base.n_parts && archive_walk_part(&w, base, n + 1, NULL) == REPLOG_OK) n++;
    archive_walk_end(&w);
    return n == base->base.n_parts;
}

void sim_archive_bases(struct sim *sim, struct archive_list *bases) {
    struct objects *o = sim_objects_direct(sim);
    size_t n = 0;
    CHECK(archive_list(o, IN_BASES, sim->watch->cluster_id, bases, NULL) == REPLOG_OK);
    for (size_t i = 0; i < bases->n; i++)
        if (is_whole(o, &bases->items[i])) bases->items[n++] = bases->items[i];
    bases->n = n;
}

size_t sim_archive_first_base(struct sim *sim, const struct archive_list *bases) {
    size_t i = 0;
    for (; i + 1 < bases->n; i++) {
        const struct sim_object *base = sim_objects_find(sim, &bases->items[i]);
        if (!base->is_late && !base->is_overtaken) break;
    }
    return i;
}

/* ---- Writes */

/* The checkers may not know the newest blocks yet, if the member's log is damaged. */
static void check_blocks(const struct sim_member *m, const char *name, struct slice content) {
    const struct sim_watch *w = m->sim->watch;
    struct block_header h;
    for (size_t at = 0; at < content.size_bytes; at += h.length) {
        CHECK(block_peek(content.data + at, content.size_bytes - at, &h, NULL) == REPLOG_OK);
        size_t i = watch_truth_find(w, block_last_seq(&h));
        /* A part has the hash of its whole block as its chain. The oracle checks it at its ADD. */
        if (i < w->n_truth && w->truth[i].end.chain == h.prev_chain && strstr(name, "/logs/"))
            continue;
        if (i < w->n_truth ? w->truth[i].end.chain != h.hash : !(m->damage & SIM_DISK_DAMAGED))
            sim_fail(m->sim,
                     "[archive-put] member %" PRIu64 " writes seq %" PRIu64 " to %s, which is not "
                     "committed",
                     m->id, h.first_seq, name);
    }
}

/* A crash must leave no hole. The predecessor may have expired, if a base follows it. */
static void check_order(const struct sim_member *m, const char *name) {
    uint64_t after_seq = strtoull(strchr(name, '-') + 1, NULL, 16) - 1;
    struct objects *o = sim_objects_direct(m->sim);
    struct archive_walk w = archive_walk_wal(o, m->sim->watch->cluster_id, after_seq);
    struct archive_list bases = {0};
    bool continues = false;
    while (!continues && archive_walk_next(&w, NULL) == REPLOG_OK)
        continues = w.last.wal.first_seq <= after_seq;
    archive_walk_end(&w);
    CHECK(continues || !archive_list(o, IN_BASES, m->sim->watch->cluster_id, &bases, NULL));
    for (size_t i = 0; i < bases.n; i++) continues |= bases.items[i].base.store_seq >= after_seq;
    free(bases.items);
    if (!continues)
        sim_fail(m->sim, "[archive-order] member %" PRIu64 " writes %s before its predecessor",
                 m->id, name);
}

static void check_put(const struct sim_member *m, const char *name, struct slice content) {
    if (strstr(name, "/parts/")) unfinished[m->id] = strtoull(strchr(name, '-') + 1, NULL, 16);
    if (strstr(name, "/bases/")) unfinished[m->id] = 0;
    if (strstr(name, "/bases/")) return;
    if (strtoull(strrchr(name, '-') + 1, NULL, 16) != hash64(content.data, content.size_bytes))
        sim_fail(m->sim, "[archive-put] the name %s does not determine its bytes", name);
    if (!strstr(name, "/parts/")) check_blocks(m, name, content);
    if (strstr(name, "/wal/")) check_order(m, name);
}

/* Finds the newest whole base from which the last keep_ms can be restored. */
static bool find_old_base(struct sim *sim, struct archive_name *base) {
    struct archive_list bases = {0};
    struct objects *o = sim_objects_direct(sim);
    bool is_found = false;
    CHECK(archive_list(o, IN_BASES, sim->watch->cluster_id, &bases, NULL) == REPLOG_OK);
    while (bases.n > 0 && !is_found) {
        *base = bases.items[--bases.n];
        is_found = sim_age_ms(sim, base->base.store_seq) + AGE_SLACK_MS >= sim->keep_ms &&
                   is_whole(o, base);
    }
    free(bases.items);
    return is_found;
}

static void check_remove(const struct sim_member *m, const char *name) {
    struct archive_name base, removed = {0};
    char *rest;
    removed.numbers[0] = strtoull(strrchr(name, '/') + 1, &rest, 16);
    removed.numbers[1] = strtoull(rest + 1, NULL, 16);
    uint64_t needed_seq = strstr(name, "/logs/")
                              ? sim_oracle_unused_since(m->sim, removed.history.id)
                              : removed.wal.last_seq;
    bool is_of_base = strstr(name, "/bases/") || strstr(name, "/parts/");
    sim_counters(m->sim)->expired++;
    if (strstr(name, "/parts/") && removed.part.random == unfinished[m->id]) return;
    if (find_old_base(m->sim, &base) && (is_of_base ? archive_compare_bases(&removed, &base) < 0
                                                    : needed_seq <= base.base.store_seq))
        return;
    sim_fail(m->sim, "[archive-delete] member %" PRIu64 " deletes %s, which %s still needs", m->id,
             name, needed_seq == UINT64_MAX ? "a log" : "a restore within keep_ms");
}

/* ---- One archive for all */

/* Returns a bit for each member that truncation waits for, as far as `m` knows. */
static uint32_t awaited_by(const struct sim_member *m) {
    struct replica_view v;
    uint32_t bits = 0;
    replica_view(m->replica, &v);
    for (const struct config_member *k = v.config.members;
         k < v.config.members + v.config.n_members; k++)
        if (!k->is_released && !k->needed_seq) bits |= 1u << k->id;
    return bits;
}

static void note_sharing(const struct sim_member *m, enum sim_request request, const char *name) {
    const char *folder = strstr(name, "/logs/");
    uint64_t id = folder ? strtoull(folder + strlen("/logs/"), NULL, 16) : 0;
    struct written *place = written; /* of this object, or else of the oldest one */
    for (struct written *k = written; id && k < written + MAX_WRITTEN && place->id != id; k++)
        if (k->id == id || k->id < place->id) place = k;
    if (id && request == SIM_PUT) *place = (struct written){id, m->id, awaited_by(m)};
    if (id && request == SIM_GOT && place->id == id) place->unread &= ~(1u << m->id);
}

/* A member may be released or removed while a writer waits for it. */
static void follow_members(struct sim *sim, void *arg, uint64_t tag) {
    for (struct written *k = written; k < written + MAX_WRITTEN; k++)
        if (k->unread && sim_member(sim, k->writer)->running)
            k->unread &= awaited_by(sim_member(sim, k->writer));
    if (tag) sim_after(sim, FOLLOW_US, follow_members, arg, tag);
}

static void added(struct sim *sim, struct archive_object object) {
    follow_members(sim, NULL, 0);
    for (size_t k = 0; k < MAX_WRITTEN; k++)
        if (written[k].id == object.id && written[k].unread)
            sim_fail(sim,
                     "[archive-split] the object %" PRIu64
                     " becomes the only copy of its blocks, but "
                     "member %d has not read it from the archive",
                     object.id, __builtin_ctz(written[k].unread));
}

/* ---- All requests */

/* A process that ends runs its remaining tasks without a worker. */
static void check_worker(const struct sim_member *m) {
    for (const struct worker *w = m->workers; w < m->workers + SIM_MAX_WORKERS; w++)
        if (w->used && w->runs && w->kind != WORKER_ARCHIVE)
            sim_fail(m->sim,
                     "[archive-wait] member %" PRIu64 " lets a worker wait for the archive that "
                     "has other work, too",
                     m->id);
}

static void observe(struct sim_member *m, enum sim_request request, const char *name,
                    struct slice content) {
    char folder[20];
    bool is_marker = strncmp(name, "clusters", 8) == 0;
    check_worker(m);
    has_read_marker[m->id] |= request == SIM_GOT && is_marker;
    note_sharing(m, request, name);
    if (request > SIM_REMOVE || sim_has_lost(m->sim)) return;
    sim_archive.changed_us = m->sim->now_us;
    snprintf(folder, sizeof folder, "%016" PRIx64, m->sim->watch->cluster_id);
    if (strncmp(name + (is_marker ? 9 : 0), folder, 16) != 0)
        sim_fail(m->sim, "[archive-folder] member %" PRIu64 " changes %s of another cluster", m->id,
                 name);
    if (strstr(name, "/probes/")) return;
    if (!is_marker && request == SIM_PUT) check_put(m, name, content);
    if (!is_marker && request == SIM_REMOVE) check_remove(m, name);
}

/* ---- For the oracle */

static struct slice content(struct sim *sim, struct archive_object object) {
    struct archive_name name = sim_archive_name(sim, IN_LOGS);
    name.history = object;
    const struct sim_object *found = sim_objects_find(sim, &name);
    return found ? (struct slice){found->content.data, found->content.size_bytes}
                 : (struct slice){0};
}

/* A member that was replaced may not have belonged to the cluster at that time. */
static void enabled(struct sim *sim, const struct archive_record *r) {
    if (sim_archive.enabled_seq) return;
    sim_archive.enabled_seq = sim_oracle_log_end(sim);
    if (sim_archive.has_other_marker)
        sim_fail(sim, "[archive-folder] the cluster uses the archive of another one");
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        bool is_out = m->excused || m->leaving || m->damage & SIM_DISK_WIPED;
        if (!has_read_marker[id] && !sim_excuse(sim, EXCUSE_NOT_AWAITED, is_out))
            sim_fail(sim,
                     "[archive-marker] the archive is enabled, but member %" PRIu64 " has not read "
                     "its marker %" PRIx64,
                     id, r->enable.marker);
    }
}

void sim_archive_begin(struct sim *sim) {
    static const struct sim_archive_hooks hooks = {content, enabled, added, sim_objects_have_lied};
    sim_archive = (struct sim_archive_facts){0};
    memset(has_read_marker, 0, sizeof has_read_marker);
    memset(written, 0, sizeof written);
    sim_oracle_archive_begin(sim, &hooks);
    sim_objects_observe(sim, observe);
    follow_members(sim, NULL, 1);
}
