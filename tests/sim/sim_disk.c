/* sim_disk.c: a member's disk, and where it is damaged.
 *
 * Some damage is indistinguishable from a torn write: in the last group before any durable mark, or
 * a missing end that is newer than the file END. A voter that forgets what it acknowledged breaks
 * every majority protocol, so such damage is left out. All other places are possible:
 *
 * - any byte of a segment that the durable mark of a later, undamaged group covers;
 * - any byte and any end of a segment that is not the last one;
 * - in the last segment: the zeros after its groups, the header, the seal;
 * - all records from one on that END covers;
 * - any byte and any end of MANIFEST and VOTE, in one copy or in both. */
#include "sim_disk.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "replica/repair/aside.h"
#include "wal/group.h"
#include "wal/segment.h"

enum {
    SECTOR = 512,
    MAX_FILES = 256,
    VOTE_COPY_BYTES = 4096,
    VOTE_USED_BYTES = 48 /* of each copy; the rest are zeros */
};

/* ---- Life */

void sim_disk_init(struct sim *sim, struct sim_disk *disk) {
    disk->mem = disk_mem_new(0);
    disk->sim = sim;
    sim_disk_move_stores(disk, SIM_DIR, NULL);
    disk->low_us = sim_draw(sim, 10, 200);
    disk->high_us = disk->low_us + sim_draw(sim, 50, 3000);
    disk->slow = 1;
    disk->rng = sim_draw(sim, 0, UINT64_MAX - 1);
    disk->fails_full = (unsigned)sim_draw(sim, 0, 60);
    disk->breaks = disk->rng & 1 ? 5 : 0;
    disk->flushes_itself = sim_draw(sim, 0, 1) ? 0 : (unsigned)sim_draw(sim, 1, 10);
}

void sim_disk_free(struct sim_disk *disk) {
    disk_mem_free(disk->mem);
    disk_mem_free(disk->backup);
    sim_disk_free_stores(disk);
}

void sim_disk_move_dir(struct sim_disk *disk, const char *from, const char *to) {
    disk_mem_move_dir(disk->mem, from, to);
    sim_disk_move_stores(disk, from, to);
}

void sim_disk_wipe(struct sim_disk *disk, bool log, bool store) {
    if (store) sim_disk_move_dir(disk, log ? SIM_DIR : SIM_STORE_DIR, NULL);
    if (!log) return;
    for (unsigned n = 1; n <= ASIDE_MAX; n++)
        sim_disk_move_stores(disk, aside_path(SIM_STORE_DIR, n).text, NULL);
    sim_disk_move_stores(disk, SIM_STORE_DIR "/" STORE_NEXT, NULL);
    disk_mem_free(disk->mem);
    disk->mem = disk_mem_new(0);
    disk->full = false;
}

void sim_disk_back_up(struct sim_disk *disk) {
    disk_mem_free(disk->backup);
    disk->backup = disk_mem_copy(disk->mem);
}

bool sim_disk_restore(struct sim_disk *disk) {
    if (!disk->backup) return false;
    sim_disk_wipe(disk, true, true);
    disk_mem_free(disk->mem);
    disk->mem = disk->backup;
    disk->backup = NULL;
    disk_mem_set_capacity(disk->mem, 0);
    return true;
}

uint64_t sim_disk_latency_us(struct sim *sim, const struct sim_disk *disk) {
    uint64_t us = sim_draw(sim, disk->low_us, disk->high_us) * disk->slow;
    if (disk->stalled_until_us > sim->now_us + us) us = disk->stalled_until_us - sim->now_us;
    return us;
}

void sim_disk_set_full(struct sim *sim, struct sim_disk *disk, bool full) {
    disk->full = full;
    uint64_t capacity = 0;
    if (full) {
        uint64_t free_bytes = 0;
        disk_mem_observe(disk->mem, true);
        disk_mem_set_capacity(disk->mem, UINT64_C(1) << 40);
        const struct disk *table = disk_mem_table(disk->mem);
        (void)table->free_bytes(table->ctx, SIM_LOG_DIR, &free_bytes, NULL, NULL);
        disk_mem_observe(disk->mem, false);
        uint64_t used = (UINT64_C(1) << 40) - free_bytes;
        /* sometimes enough for the log's reserve, but not for a spare segment */
        uint64_t most = sim_draw(sim, 0, 1) ? 200000 : 1 << 20;
        uint64_t rest = sim_draw(sim, 0, 2) ? sim_draw(sim, 0, most) : 0;
        capacity = used + rest + 1;
    }
    disk_mem_set_capacity(disk->mem, capacity);
}

void sim_disk_crash(struct sim *sim, struct sim_disk *disk, bool power, enum disk_mem_loss loss) {
    sim_disk_crash_stores(disk); /* unflushed data are lost with the process */
    if (power) disk_mem_crash(disk->mem, loss, sim_draw(sim, 0, UINT64_MAX - 1));
}

/* ---- Damage */

struct file_list {
    char names[MAX_FILES][40];
    size_t n;
};

static void note_segment(const char *name, void *user) {
    struct file_list *list = user;
    size_t length = strlen(name);
    if (length != 20 || strcmp(name + 16, ".seg") != 0 || list->n == MAX_FILES) return;
    size_t at = list->n++; /* sorted by name */
    for (; at > 0 && strcmp(list->names[at - 1], name) > 0; at--)
        memcpy(list->names[at], list->names[at - 1], sizeof list->names[at]);
    snprintf(list->names[at], sizeof list->names[at], "%s", name);
}

static bool load(const struct sim_disk *disk, const char *path, struct buffer *content) {
    const struct disk *table = disk_mem_table(disk->mem);
    struct disk_file *file = NULL;
    replog_error err;
    uint64_t size = 0;
    size_t got = 0;
    if (table->open(table->ctx, path, DISK_READ, &file, &err) != REPLOG_OK) return false;
    bool ok = table->size(file, &size, &err) == REPLOG_OK && size > 0;
    if (ok) {
        buffer_clear(content);
        uint8_t *data = buffer_extend(content, size);
        CHECK(data);
        ok = table->read(file, data, size, 0, &got, &err) == REPLOG_OK && got == size;
    }
    table->close(file);
    return ok;
}

/* A file, and where it may be damaged. */
struct target {
    char path[64];
    struct buffer content;
    uint64_t low, end;   /* where bytes may be changed */
    uint64_t short_from; /* the file may be truncated at this offset, or at a later one */
};

/* Sets the part of the last segment in which bytes may be damaged. Only groups count that are
 * durable, and whose mark covers all blocks before them. The part ends at the second to last of
 * these. So two marks remain that prove the damage, also after a power failure. The file may be
 * truncated only after its last group. */
static void find_covered(const struct sim_disk *disk, struct target *t) {
    const struct buffer *content = &t->content;
    struct segment_header header;
    t->end = 0;
    t->short_from = content->size_bytes;
    if (content->size_bytes < SEGMENT_DATA_OFFSET) return;
    if (!segment_header_decode(content->data, &header)) return;
    uint64_t last = 0, epoch = header.epoch;
    t->short_from = SEGMENT_DATA_OFFSET;
    for (uint64_t at = SEGMENT_DATA_OFFSET; at + WAL_PAGE_BYTES <= content->size_bytes;
         at += WAL_PAGE_BYTES) {
        struct group_header group;
        if (!group_decode(content->data + at, &group) || group.segment != header.number ||
            group.offset != at || group.incarnation != header.incarnation || group.epoch < epoch)
            continue;
        epoch = group.epoch;
        t->short_from = at + group_padded_bytes(group.length);
        if (group.mark.seq + 1 < group.first_seq) continue;
        if (!disk_mem_is_durable(disk->mem, t->path, at, WAL_PAGE_BYTES)) continue;
        t->end = last;
        last = at;
    }
}

static size_t list_segments(const struct sim_disk *disk, struct file_list *list) {
    const struct disk *table = disk_mem_table(disk->mem);
    list->n = 0;
    bool ok = table->list(table->ctx, SIM_LOG_DIR, note_segment, list, NULL) == REPLOG_OK;
    return ok ? list->n : 0;
}

/* Copies a random sector of the target's file, or of another file. */
static void draw_sector(const struct sim_disk *disk, const struct target *t, uint64_t *rng,
                        uint8_t sector[SECTOR]) {
    static struct file_list list;
    struct buffer other = {0};
    const struct buffer *from = &t->content;
    char path[64] = SIM_LOG_DIR "/VOTE";
    uint64_t end = t->end;
    size_t n = list_segments(disk, &list), which = rng_between(rng, 0, 2);
    if (which == 1 && n > 0)
        snprintf(path, sizeof path, "%s/%s", SIM_LOG_DIR, list.names[rng_between(rng, 0, n - 1)]);
    if (which > 0 && load(disk, path, &other)) {
        from = &other;
        end = other.size_bytes;
    }
    uint64_t at = rng_between(rng, 0, (end - 1) / SECTOR) * SECTOR;
    uint64_t size = end - at < SECTOR ? end - at : SECTOR;
    memset(sector, 0, SECTOR);
    memcpy(sector, from->data + at, size);
    buffer_free(&other);
}

/* Damages the byte at `at`, or its sector. Returns false if nothing changed. */
static bool damage(const struct sim_disk *disk, const struct target *t, enum sim_rot rot,
                   uint64_t at, uint64_t *rng) {
    uint64_t sector = at / SECTOR * SECTOR, size = t->content.size_bytes - sector;
    uint8_t bytes[SECTOR] = {0};
    if (size > SECTOR) size = SECTOR;
    if (rot == SIM_ROT_SHORT) return disk_mem_shorten(disk->mem, t->path, at) == REPLOG_OK;
    if (rot == SIM_ROT_FLIP)
        return disk_mem_damage(disk->mem, t->path, at, (uint8_t)(1u << rng_between(rng, 0, 7))) ==
               REPLOG_OK;
    if (rot == SIM_ROT_MISDIRECT) draw_sector(disk, t, rng, bytes);
    if (memcmp(bytes, t->content.data + sector, size) == 0) return false;
    return disk_mem_overwrite(disk->mem, t->path, sector, bytes, size) == REPLOG_OK;
}

static bool rot_segment(const struct sim_disk *disk, struct target *t, enum sim_rot rot,
                        uint64_t *rng, uint64_t *at) {
    static struct file_list list;
    size_t n = list_segments(disk, &list);
    if (n == 0) return false;
    size_t which = rng_between(rng, 0, n - 1);
    if (rng_between(rng, 0, 1)) which = n - 1; /* only the last segment is scanned at a start */
    snprintf(t->path, sizeof t->path, "%s/%s", SIM_LOG_DIR, list.names[which]);
    if (!load(disk, t->path, &t->content)) return false;
    t->end = t->content.size_bytes;
    /* mostly in the data, sometimes in the header or the seal */
    t->low = t->short_from = rng_between(rng, 1, 100) <= 80 ? SEGMENT_DATA_OFFSET : 0;
    if (which == n - 1) find_covered(disk, t);
    uint64_t low = rot == SIM_ROT_SHORT ? t->short_from : t->low;
    uint64_t end = rot == SIM_ROT_SHORT ? t->content.size_bytes : t->end;
    if (low >= end) return false;
    *at = rng_between(rng, low, end - 1);
    return damage(disk, t, rot, *at, rng);
}

static bool rot_manifest(const struct sim_disk *disk, struct target *t, enum sim_rot rot,
                         uint64_t *rng, uint64_t *at) {
    snprintf(t->path, sizeof t->path, "%s/MANIFEST", SIM_LOG_DIR);
    if (!load(disk, t->path, &t->content)) return false;
    t->end = t->content.size_bytes;
    *at = rng_between(rng, 0, t->end - 1);
    return damage(disk, t, rot, *at, rng);
}

/* Damages one copy of the vote, or both. *at is the last offset that was damaged. */
static bool rot_vote(const struct sim_disk *disk, struct target *t, enum sim_rot rot, bool both,
                     uint64_t *rng, uint64_t *at) {
    snprintf(t->path, sizeof t->path, "%s/VOTE", SIM_LOG_DIR);
    if (!load(disk, t->path, &t->content)) return false;
    t->end = t->content.size_bytes;
    uint64_t first = both ? 0 : rng_between(rng, 0, 1), last = both ? 1 : first;
    bool done = false;
    if (rot == SIM_ROT_SHORT) first = last = !both;
    for (uint64_t copy = first; copy <= last; copy++) {
        bool used = rot == SIM_ROT_ZERO || rng_between(rng, 0, 1);
        *at = copy * VOTE_COPY_BYTES +
              rng_between(rng, 0, (used ? VOTE_USED_BYTES : VOTE_COPY_BYTES) - 1);
        if (*at < t->end) done |= damage(disk, t, rot, *at, rng);
    }
    return done;
}

const char *sim_disk_rot(const struct sim_disk *disk, enum sim_rot_file file, enum sim_rot rot,
                         uint64_t *rng) {
    static const char *const rots[] = {"a flipped bit", "zeros", "a misdirected write", "cut"};
    static char text[200];
    struct target t = {.low = 0};
    uint64_t at = 0;
    bool done;
    disk_mem_observe(disk->mem, true);
    if (file == SIM_ROT_SEGMENT)
        done = rot_segment(disk, &t, rot, rng, &at);
    else if (file == SIM_ROT_MANIFEST)
        done = rot_manifest(disk, &t, rot, rng, &at);
    else
        done = rot_vote(disk, &t, rot, file == SIM_ROT_VOTE, rng, &at);
    disk_mem_observe(disk->mem, false);
    snprintf(text, sizeof text, "%s of %zu bytes, %sat %" PRIu64 ": %s", t.path,
             t.content.size_bytes, file == SIM_ROT_VOTE ? "both copies, " : "", at, rots[rot]);
    buffer_free(&t.content);
    return done ? text : NULL;
}

/* ---- Lost ends and files */

struct wal_end sim_disk_end(const struct sim_disk *disk, const struct manifest *in_use) {
    const struct disk *table = disk_mem_table(disk->mem);
    struct manifest manifest;
    struct end_file f = {0};
    disk_mem_observe(disk->mem, true);
    if (!manifest_load(table, SIM_LOG_DIR, &manifest, NULL)) in_use = &manifest;
    if (in_use && !end_file_load(table, SIM_LOG_DIR, DISK_READ, &f, NULL))
        end_file_match(&f, in_use);
    disk_mem_observe(disk->mem, false);
    return f.end;
}

static void remove_file(const struct sim_disk *disk, const char *name) {
    const struct disk *table = disk_mem_table(disk->mem);
    char path[64];
    snprintf(path, sizeof path, "%s/%s", SIM_LOG_DIR, name);
    (void)table->unlink(table->ctx, path, NULL);
    (void)table->sync_dir(table->ctx, SIM_LOG_DIR, NULL);
}

/* Returns the offset of the group that has seq, if the segment does not begin later; or 0. */
static uint64_t find_group(const struct buffer *content, uint64_t seq) {
    struct segment_header header;
    uint64_t found = 0;
    if (content->size_bytes < SEGMENT_DATA_OFFSET || !segment_header_decode(content->data, &header))
        return 0;
    for (uint64_t at = SEGMENT_DATA_OFFSET; at + WAL_PAGE_BYTES <= content->size_bytes;
         at += WAL_PAGE_BYTES) {
        struct group_header group;
        if (group_decode(content->data + at, &group) && group.segment == header.number &&
            group.offset == at && group.n_blocks && group.first_seq <= seq)
            found = at;
    }
    return found;
}

const char *sim_disk_lose_end(const struct sim_disk *disk, uint64_t *rng) {
    static const char *const ways[] = {"cut", "zeros", "deleted"};
    static struct file_list list;
    static char text[200];
    struct target t = {.low = 0};
    uint64_t seq = sim_disk_end(disk, NULL).durable_seq, group = 0;
    /* a power cut could still take newer evidence */
    if (!seq || !disk_mem_is_durable(disk->mem, SIM_LOG_DIR "/END", 0, 2 * WAL_PAGE_BYTES))
        return NULL;
    disk_mem_observe(disk->mem, true);
    size_t n = list_segments(disk, &list), i = n;
    while (!group && i-- > 0) {
        snprintf(t.path, sizeof t.path, "%s/%s", SIM_LOG_DIR, list.names[i]);
        if (load(disk, t.path, &t.content)) group = find_group(&t.content, seq);
    }
    if (group) {
        uint64_t way = rng_between(rng, 0, 2), at = rng_between(rng, SEGMENT_DATA_OFFSET, group);
        size_t rest = t.content.size_bytes - at;
        memset(t.content.data, 0, rest);
        if (way == 0) CHECK(!disk_mem_shorten(disk->mem, t.path, at));
        if (way == 1) CHECK(!disk_mem_overwrite(disk->mem, t.path, at, t.content.data, rest));
        for (i += way < 2; i < n; i++) remove_file(disk, list.names[i]);
        snprintf(text, sizeof text, "%s from %" PRIu64 ", with seq %" PRIu64 ": %s", t.path, at,
                 seq, ways[way]);
    }
    disk_mem_observe(disk->mem, false);
    buffer_free(&t.content);
    return group ? text : NULL;
}

const char *sim_disk_lose_file(const struct sim_disk *disk, bool is_harmless, uint64_t *rng) {
    static struct file_list list;
    const char *name = "END";
    disk_mem_observe(disk->mem, true);
    size_t n = list_segments(disk, &list);
    if (!is_harmless) name = n > 1 ? list.names[rng_between(rng, 0, n - 2)] : NULL;
    if (name) remove_file(disk, name);
    disk_mem_observe(disk->mem, false);
    return name;
}
