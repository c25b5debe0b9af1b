/* Finds the WALs and the stores in the given directories that belong to the cluster. */
#include "base/clock.h"
#include "recover/recover_impl.h"
#include "wal/offline/adopt.h"
#include "wal/vote.h"

/* Takes the locks of wal_open. Creates no file in another directory, which may be read-only. */
static replog_status lock(struct job *j, struct place *s, replog_error *err) {
    static const char *const names[] = {"LOCK", "VOTE"};
    const struct disk *disk = j->io->disk;
    for (size_t i = 0; i < 2; i++) {
        const struct wal_path path = disk_path(s->wal_dir.text, names[i]);
        bool is_needed = s == j->sources && i == 0;
        if (!is_needed && !disk_has_mark(disk, s->wal_dir.text, names[i], NULL)) continue;
        replog_status status = disk->lock(disk->ctx, path.text, &s->locks[i], err);
        if (status == REPLOG_FAILED_PRECONDITION)
            return error_set(err, status,
                             "%s is locked: stop replogd first, and name each directory once",
                             path.text);
        if (is_needed && status && status != REPLOG_NOT_FOUND) return status;
    }
    return REPLOG_OK;
}

replog_status sources_lock(struct job *j, replog_error *err) {
    j->sources = calloc(j->r->n_dirs * PLACES, sizeof *j->sources);
    if (!j->sources) return error_no_memory(err, "the list of directories");
    replog_status status = REPLOG_OK;
    for (; !status && j->n_sources < j->r->n_dirs * PLACES; j->n_sources++) {
        struct place *s = &j->sources[j->n_sources];
        unsigned place = j->n_sources % PLACES;
        s->wal_dir = disk_path(j->r->dirs[j->n_sources / PLACES], "wal");
        s->store_dir = disk_path(j->r->dirs[j->n_sources / PLACES], "store");
        if (place == 0) {
            status = lock(j, s, err);
            continue;
        }
        s->wal_dir = aside_path(s->wal_dir.text, PLACES - place); /* the newest first */
        s->store_dir = aside_path(s->store_dir.text, PLACES - place);
    }
    return status;
}

void sources_note_config(struct job *j, const struct config *config) {
    const struct config_member *self = config_find_directory(config, j->identity.incarnation);
    if (self && !j->identity.member_id) j->identity.member_id = self->id;
    if (config->level > j->level) j->level = config->level;
}

/* ---- WALs */

/* These errors are no sign of damage. */
static bool is_refusal(replog_status status) {
    return status == REPLOG_FAILED_PRECONDITION || status == REPLOG_PERMISSION_DENIED ||
           status == REPLOG_RESOURCE_EXHAUSTED;
}

static replog_status identify(const struct job *j, struct place *s, replog_error *err) {
    const struct disk *disk = j->io->disk;
    struct segment_header header;
    struct wal_remains remains;
    replog_status status = manifest_load(disk, s->wal_dir.text, &s->manifest, err);
    s->has_manifest = status == REPLOG_OK;
    if (s->has_manifest || is_refusal(status)) return status;
    wal_find_remains(disk, s->wal_dir.text, &remains);
    s->manifest = (struct manifest){.identity = remains.identity};
    if (wal_find_header(disk, s->wal_dir.text, &header))
        s->manifest.identity.cluster_id = header.cluster_id;
    return REPLOG_OK;
}

static uint64_t cluster_of(const struct place *places) {
    for (const struct place *s = places; s < places + PLACES; s++)
        if (s->manifest.identity.cluster_id) return s->manifest.identity.cluster_id;
    return 0;
}

static void take_wal(struct job *j, struct place *s) {
    const struct manifest *m = &s->manifest;
    struct vote_file vote;
    if (s < j->sources + PLACES && !j->identity.member_id)
        j->identity.member_id = m->identity.member_id;
    if (s < j->sources + PLACES && !j->identity.incarnation)
        j->identity.incarnation = m->identity.incarnation;
    s->has_wal = m->identity.cluster_id && m->identity.cluster_id == j->identity.cluster_id;
    if (!s->has_wal) return;
    sources_note_config(j, &m->config);
    if (m->level > j->level) j->level = m->level;
    if (vote_load(j->io->disk, disk_path(s->wal_dir.text, "VOTE").text, true, &vote, NULL)) return;
    j->term = max_u64(j->term, vote.vote.term);
    if (s >= j->sources + PLACES || j->knows_origin) return;
    j->is_copy = m->adopted_seq ? !vote_is_file(&m->vote_id, &vote.id) : vote.is_copy;
    j->knows_origin = true;
}

/* ---- Stores. They have no cluster id, so their members have to be known to a WAL, or
 * without any to the first store. */

static bool shares_member(const struct job *j, const struct config *config) {
    for (uint32_t i = 0; i < config->n_members; i++)
        if (config_find_directory(&j->stand_in, config->members[i].incarnation)) return true;
    for (const struct place *s = j->sources; s < j->sources + j->n_sources; s++)
        for (uint32_t i = 0; s->has_wal && i < config->n_members; i++) {
            uint64_t incarnation = config->members[i].incarnation;
            if (incarnation == s->manifest.identity.incarnation ||
                config_find_directory(&s->manifest.config, incarnation))
                return true;
        }
    return false;
}

/* Sets *is_proven if the store has a member of the cluster. */
static replog_status take_store(struct job *j, struct place *s, bool *is_proven,
                                replog_error *err) {
    const struct replica_io *io = j->io;
    unsigned place = (unsigned)((size_t)(s - j->sources) % PLACES);
    const struct place *present = s - place;
    struct apply_config applied = {0};
    s->has_store = place == 0 || aside_is_of_cluster(io, present->store_dir.text, PLACES - place,
                                                     j->identity.cluster_id);
    if (!s->has_store) return REPLOG_OK;
    replog_status status =
        io->open_store(io->ctx, s->store_dir.text, STORE_TO_READ, &s->index, err);
    s->lacks_table = status && (strstr(err->text, ".sst") || strstr(err->text, ".ldb"));
    if (status != REPLOG_OK) return is_refusal(status) ? status : REPLOG_OK;
    apply_find_config(s->index, &applied);
    if (!j->identity.cluster_id && applied.config.n_members) { /* no WAL is left */
        j->stand_in = applied.config;
        j->identity.cluster_id = config_new_cluster_id(random_u64());
        if (!j->identity.member_id) j->identity.member_id = applied.config.members[0].id;
    }
    bool is_shared = shares_member(j, &applied.config);
    *is_proven |= is_shared;
    if (is_shared) sources_note_config(j, &applied.config);
    if (is_shared || !applied.config.n_members || applied.seq <= present->manifest.adopted_seq)
        return REPLOG_OK;
    io->close_store(io->ctx, s->index);
    s->index = NULL;
    s->has_store = false;
    return REPLOG_OK;
}

static void ignore_name(const char *name, void *user) {
    (void)name;
    (void)user;
}

static replog_status take_stores(struct job *j, size_t dir, replog_error *err) {
    struct place *places = &j->sources[dir * PLACES];
    uint64_t cluster_id = cluster_of(places);
    bool is_proven = cluster_id != 0;
    if (cluster_id && cluster_id != j->identity.cluster_id)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s belongs to cluster %016" PRIx64 ", not to %016" PRIx64
                         ": start %s if it was recovered already, or leave the other one out",
                         j->r->dirs[dir], cluster_id, j->identity.cluster_id, j->r->dirs[0]);
    replog_status status = REPLOG_OK;
    for (size_t i = 0; !status && i < PLACES; i++)
        status = take_store(j, &places[i], &is_proven, err);
    if (status || is_proven) return status;
    if (j->io->disk->list(j->io->disk->ctx, j->r->dirs[dir], ignore_name, NULL, err))
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s is no readable directory: there is nothing to recover",
                         j->r->dirs[dir]);
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "%s has no records of %s cluster: there is nothing to recover",
                     j->r->dirs[dir], j->identity.cluster_id ? "this" : "a");
}

replog_status sources_open(struct job *j, replog_error *err) {
    replog_status status = REPLOG_OK;
    j->is_copy = true;
    for (size_t i = 0; !status && i < j->n_sources; i++) status = identify(j, &j->sources[i], err);
    for (size_t i = 0; !j->identity.cluster_id && i < j->n_sources; i += PLACES)
        j->identity.cluster_id = cluster_of(&j->sources[i]);
    for (size_t i = 0; !status && i < j->n_sources; i++) take_wal(j, &j->sources[i]);
    for (size_t dir = 0; !status && dir < j->r->n_dirs; dir++) status = take_stores(j, dir, err);
    return status;
}

replog_status sources_open_index(const struct job *j, const struct place *s, struct store **index,
                                 replog_error *err) {
    *index = s->index;
    if (s->index &&
        !(s->index->has_unlisted_tables && s->index->ops->applied(s->index) < j->state_seq))
        return REPLOG_OK;
    replog_status status =
        j->io->open_store(j->io->ctx, s->store_dir.text, STORE_INTACT_BLOCKS, index, err);
    if (status != REPLOG_OK) *index = s->index;
    return status == REPLOG_RESOURCE_EXHAUSTED ? status : REPLOG_OK;
}

void sources_close_index(const struct job *j, const struct place *s, struct store *index) {
    if (index != s->index) j->io->close_store(j->io->ctx, index);
}

void sources_close(struct job *j) {
    for (size_t i = 0; i < j->n_sources; i++) {
        if (j->sources[i].index) j->io->close_store(j->io->ctx, j->sources[i].index);
        j->sources[i].index = NULL;
    }
}
