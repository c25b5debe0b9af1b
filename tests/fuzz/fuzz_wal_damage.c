/* Damages the files of a log that was written by the real code. The input first chooses operations
 * (appends, syncs, marks, truncations, trims, crashes), and then the places to damage after the log
 * is closed. No hash is forged: content that passes its hash was written by the log. Therefore:
 *  - an open that fails names a file and changes nothing; a read-only open has the same result
 *  - a read returns the model's blocks, byte for byte, up to the tail or to a reported data loss
 *  - an open loses nothing that an undamaged mark, seal, truncation or next segment proves, and
 *    nothing below the first damaged group of the last segment
 *  - a salvaged copy has the model's blocks, byte for byte, and at least those that an open
 *    returns; it reports each proven block that it lacks
 *  - an opened log accepts appends, and still has them after the next open */
#include "fuzz.h"

#include "wal_world.h"

#include "base/hash.h"
#include "wal/offline/salvage.h"
#include "wal/wal_impl.h"

enum { MAX_OPS = 40, MAX_DAMAGES = 6, MAX_GROUPS = 512, MAX_FILES = 64 };
enum { MAX_GROUP_BLOCKS = 1 + UINT8_MAX / MAX_OPS };

/* ---- Operations before the damage */

static struct {
    uint64_t content;
    bool is_torn; /* false: truncated */
} dropped[MAX_OPS * MAX_GROUP_BLOCKS];
static size_t n_dropped;

/* Returns a hash of a block's seq and records, which a copy keeps. */
static uint64_t content_of(const struct block_header *h, const uint8_t *bytes) {
    return h->first_seq + hash64(bytes + BLOCK_HEADER_BYTES, h->length - BLOCK_HEADER_BYTES);
}

static void drop(struct world *w, size_t from, bool is_torn) {
    for (size_t i = from; i < w->n_tried; i++) {
        dropped[n_dropped].content = content_of(&w->blocks[i].h, w->blocks[i].blob->data);
        dropped[n_dropped++].is_torn = is_torn;
    }
    world_forget(w, from);
}

static void settle(struct world *w, bool crashed) {
    uint64_t tail = wal_tail(w->wal).seq;
    size_t n = 0;
    while (n < w->n_tried && block_last_seq(&w->blocks[n].h) <= tail) n++;
    CHECK(n >= w->n_durable);
    world_assert_pos(wal_tail(w->wal), world_pos(w, n));
    drop(w, n, true);
    w->n = n;
    if (crashed) w->n_durable = n;
}

static void reopen(struct world *w, struct fuzz *f) {
    uint8_t how = fuzz_u8(f);
    wal_close(w->wal);
    w->wal = NULL;
    if (how & 4) disk_mem_crash(w->mem, (enum disk_mem_loss)(how % 3), how);
    world_ok(w, world_open(w));
    settle(w, true);
}

static uint64_t truncated[MAX_OPS]; /* numbers of the segments whose tail was truncated */
static size_t n_truncated;

/* Appends a group of up to max_blocks, so that trims and truncations also end within a group. */
static void append(struct world *w, uint64_t term, uint8_t arg, uint8_t size, size_t max_blocks) {
    struct slice pieces[MAX_GROUP_BLOCKS];
    size_t n = 1 + size % max_blocks;
    for (size_t i = 0; i < n; i++)
        pieces[i] = world_make(w, term, 1 + arg / 32 % 3, (size_t)size * (arg & 128 ? 90 : 7) / n);
    world_ok(w, wal_append(w->wal, pieces, n, NULL, &w->err));
    w->n = w->n_tried;
}

static void live_once(struct world *w, struct fuzz *f, uint64_t *term, size_t max_blocks) {
    size_t from = world_index(w, wal_first_seq(w->wal)), to;
    uint8_t arg = fuzz_u8(f);
    switch (arg % 8) {
    case 0:
        world_ok(w, wal_write_mark(w->wal, &w->err));
        break;
    case 1:
        if (w->n_durable <= from) break;
        to = from + arg / 8 % (w->n_durable - from + 1);
        world_ok(w, wal_trim_head(w->wal, world_pos(w, to).seq, NULL, &w->err));
        break;
    case 2:
        to = w->n - arg / 8 % (w->n - from + 1);
        world_ok(w, wal_truncate_tail(w->wal, world_pos(w, to).seq, &w->err));
        truncated[n_truncated++] = w->wal->manifest.truncation.segment;
        drop(w, to, false);
        w->n_durable = to;
        break;
    case 3:
        reopen(w, f);
        break;
    case 4:
        world_ok(w, world_sync(w));
        break;
    default:
        *term += arg / 8 % 4 == 3;
        append(w, *term, arg, fuzz_u8(f), max_blocks);
    }
}

/* ---- Content of the disk before the damage */

struct file {
    char path[64];
    uint8_t *data;
    size_t size_bytes;
    bool segment;
    struct segment_header header;
    bool header_hurt, seal_hurt, gone, hurt;
};
struct group_at {
    size_t file;
    uint64_t offset, end; /* `end`: of its blocks, without padding */
    struct group_header header;
    bool header_hurt, hurt;
};
struct image {
    struct file files[MAX_FILES];
    size_t n_files;
    struct group_at groups[MAX_GROUPS];
    size_t n_groups;
    struct manifest manifest;
    const uint8_t *misdirected[MAX_DAMAGES]; /* sectors, in the data of the files */
    size_t n_misdirected;
};

static void note_file(const char *name, void *user) {
    struct image *im = user;
    if (strcmp(name, "LOCK") == 0) return;
    CHECK(im->n_files < MAX_FILES);
    struct file *file = &im->files[im->n_files++];
    snprintf(file->path, sizeof file->path, "log/%s", name);
    file->segment = strlen(name) == 20 && strcmp(name + 16, ".seg") == 0;
}

static int by_path(const void *a, const void *b) {
    return strcmp(((const struct file *)a)->path, ((const struct file *)b)->path);
}

static void load_file(const struct disk *disk, struct file *file) {
    struct disk_file *handle;
    uint64_t size;
    CHECK(!disk->open(disk->ctx, file->path, DISK_READ, &handle, NULL));
    CHECK(!disk->size(handle, &size, NULL));
    file->data = malloc(size ? size : 1);
    CHECK(file->data && !disk->read(handle, file->data, size, 0, &file->size_bytes, NULL));
    disk->close(handle);
}

static struct image *load_image(const struct disk *disk) {
    struct image *im = calloc(1, sizeof *im);
    CHECK(im && !disk->list(disk->ctx, "log", note_file, im, NULL));
    qsort(im->files, im->n_files, sizeof im->files[0], by_path);
    for (size_t i = 0; i < im->n_files; i++) load_file(disk, &im->files[i]);
    return im;
}

static void free_image(struct image *im) {
    for (size_t i = 0; i < im->n_files; i++) free(im->files[i].data);
    free(im);
}

static uint64_t digest(const struct disk *disk) {
    struct image *im = load_image(disk);
    uint64_t sum = 0;
    for (size_t i = 0; i < im->n_files; i++)
        sum = sum * 31 + hash64(im->files[i].data, im->files[i].size_bytes) +
              hash64(im->files[i].path, strlen(im->files[i].path));
    free_image(im);
    return sum;
}

/* Finds the groups of one segment, which ends at last_seq. */
static void find_groups(struct image *im, size_t at, uint64_t last_seq) {
    struct file *file = &im->files[at];
    uint64_t seq = file->header.prev.seq, offset = SEGMENT_DATA_OFFSET;
    while (seq <= last_seq && offset + WAL_PAGE_BYTES <= file->size_bytes) {
        struct group_at g = {.file = at, .offset = offset};
        if (!group_decode(file->data + offset, &g.header) || g.header.first_seq != seq + 1 ||
            g.header.offset != offset || g.header.segment != file->header.number) {
            if (seq > im->manifest.base.seq || seq == last_seq) break;
            offset += WAL_PAGE_BYTES; /* a crash has lost a mark before the first seq */
            continue;
        }
        if (seq == last_seq && g.header.n_blocks) break; /* removed by a truncation */
        g.end = offset + GROUP_HEADER_BYTES;
        for (uint32_t i = 0; i < g.header.n_blocks && seq < last_seq; i++) {
            struct block_header h;
            CHECK(!block_peek(file->data + g.end, file->size_bytes - g.end, &h, NULL));
            seq = block_last_seq(&h);
            g.end += h.length;
        }
        CHECK(im->n_groups < MAX_GROUPS);
        im->groups[im->n_groups++] = g;
        offset += group_padded_bytes(g.header.length);
    }
    CHECK(seq == last_seq);
}

static void understand(struct image *im, const struct world *w) {
    size_t last = SIZE_MAX;
    CHECK(!manifest_load(w->options.disk, "log", &im->manifest, NULL));
    for (size_t i = 0; i < im->n_files; i++) {
        struct file *file = &im->files[i];
        if (!file->segment) continue;
        CHECK(segment_header_decode(file->data, &file->header));
        if (last != SIZE_MAX) find_groups(im, last, file->header.prev.seq);
        last = i;
    }
    if (last != SIZE_MAX) find_groups(im, last, world_pos(w, w->n).seq);
}

/* ---- Damage */

static bool overlap(uint64_t a, uint64_t a_end, uint64_t b, uint64_t b_end) {
    return a < b_end && b < a_end;
}

static void note_damage(struct image *im, size_t at, uint64_t from, uint64_t to) {
    struct file *file = &im->files[at];
    file->hurt = true;
    if (!file->segment) return;
    file->header_hurt |= overlap(from, to, 0, WAL_PAGE_BYTES);
    file->seal_hurt |= overlap(from, to, SEGMENT_SEAL_OFFSET, SEGMENT_DATA_OFFSET);
    for (size_t i = 0; i < im->n_groups; i++) {
        struct group_at *g = &im->groups[i];
        if (g->file != at) continue;
        g->header_hurt |= overlap(from, to, g->offset, g->offset + GROUP_HEADER_BYTES);
        g->hurt |= overlap(from, to, g->offset, g->end);
        /* A file that ends within the page of a group's header hides the whole group. */
        if (to == UINT64_MAX && from < g->offset + WAL_PAGE_BYTES) g->header_hurt = g->hurt = true;
    }
}

static void write_file(const struct disk *disk, const char *path, uint64_t offset, const void *data,
                       size_t n) {
    struct disk_file *handle;
    struct iovec piece = {(void *)data, n};
    CHECK(!disk->open(disk->ctx, path, DISK_WRITE, &handle, NULL));
    CHECK(!disk->write(handle, &piece, 1, offset, NULL) && !disk->sync(handle, NULL));
    disk->close(handle);
}

/* Returns an offset in the file, mostly within its headers and groups. */
static uint64_t pick_offset(const struct image *im, size_t at, struct fuzz *f) {
    const struct file *file = &im->files[at];
    uint8_t how = fuzz_u8(f);
    uint16_t arg = fuzz_u16(f);
    uint64_t offset = arg;
    if (file->segment && how < 160) {
        size_t n = 0, pick = 0;
        for (size_t i = 0; i < im->n_groups; i++)
            if (im->groups[i].file == at && n++ <= (size_t)how % 16) pick = i;
        if (n)
            offset = im->groups[pick].offset + (how & 16 ? arg % GROUP_HEADER_BYTES : arg % 8192);
    } else if (file->segment && how < 200) {
        offset = (how & 1 ? SEGMENT_SEAL_OFFSET : 0) + arg % 120;
    } else if (how & 1) {
        offset = (uint64_t)arg * 512;
    }
    return file->size_bytes ? offset % file->size_bytes : 0;
}

static void damage(struct image *im, const struct disk *disk, struct fuzz *f) {
    size_t at = fuzz_u8(f) % im->n_files, other;
    struct file *file = &im->files[at];
    uint8_t kind = fuzz_u8(f), bytes[4096];
    uint64_t offset = pick_offset(im, at, f), end;
    size_t n;
    struct disk_file *handle;
    if (file->gone || !file->size_bytes) return;
    switch (kind % 8) {
    default: /* flipped bits */
        n = 1 + kind / 8 % 4;
        if (n > file->size_bytes - offset) n = file->size_bytes - offset;
        for (size_t i = 0; i < n; i++) {
            uint8_t mask = fuzz_u8(f);
            file->data[offset + i] ^= mask ? mask : 1;
        }
        write_file(disk, file->path, offset, file->data + offset, n);
        note_damage(im, at, offset, offset + n);
        break;
    case 4: /* zeroed sectors */
        offset -= offset % 512;
        n = (size_t)512 << (kind / 8 % 4);
        if (n > file->size_bytes - offset) n = file->size_bytes - offset;
        memset(bytes, 0, sizeof bytes);
        memset(file->data + offset, 0, n);
        write_file(disk, file->path, offset, bytes, n);
        note_damage(im, at, offset, offset + n);
        break;
    case 5: /* a sector or page that was written to the wrong place */
        other = kind / 8 % im->n_files;
        n = kind & 128 ? 4096 : 512;
        offset -= offset % n;
        end = im->files[other].size_bytes;
        if (n > file->size_bytes - offset || end < n) return;
        memcpy(bytes, im->files[other].data + fuzz_u8(f) % (end / n) * n, n);
        if (memcmp(bytes, file->data + offset, n) == 0) return;
        memcpy(file->data + offset, bytes, n);
        im->misdirected[im->n_misdirected++] = file->data + offset;
        write_file(disk, file->path, offset, bytes, n);
        note_damage(im, at, offset, offset + n);
        break;
    case 6: /* shortened */
        CHECK(!disk->open(disk->ctx, file->path, DISK_WRITE, &handle, NULL));
        CHECK(!disk->resize(handle, offset, NULL) && !disk->sync(handle, NULL));
        disk->close(handle);
        file->size_bytes = offset;
        note_damage(im, at, offset, UINT64_MAX);
        break;
    case 7: /* deleted */
        CHECK(!disk->unlink(disk->ctx, file->path, NULL));
        file->gone = file->hurt = file->header_hurt = file->seal_hurt = true;
        file->size_bytes = 0;
        note_damage(im, at, 0, UINT64_MAX);
    }
}

/* ---- Checks */

static const struct image *told; /* printed when a check fails */

static void expect(bool truth, const char *what, const struct world *w, replog_status status) {
    if (truth) return;
    fprintf(stderr, "%s (status %d: %s); the model ends with seq %llu, the log with %llu\n", what,
            (int)status, status ? w->err.text : "", (unsigned long long)world_pos(w, w->n).seq,
            (unsigned long long)(w->wal ? wal_tail(w->wal).seq : 0));
    for (size_t i = 0; i < told->n_files; i++) {
        const struct file *file = &told->files[i];
        fprintf(stderr, "  %s: %zu bytes, first seq %llu%s%s%s%s\n", file->path, file->size_bytes,
                (unsigned long long)file->header.first_seq, file->hurt ? ", hurt" : "",
                file->header_hurt ? ", header hurt" : "", file->seal_hurt ? ", seal hurt" : "",
                file->gone ? ", gone" : "");
    }
    for (size_t i = 0; i < told->n_groups; i++) {
        const struct group_at *g = &told->groups[i];
        fprintf(stderr, "  group of file %zu at %llu: seq %llu, mark %llu, epoch %llu%s%s\n",
                g->file, (unsigned long long)g->offset, (unsigned long long)g->header.first_seq,
                (unsigned long long)g->header.mark.seq, (unsigned long long)g->header.epoch,
                g->hurt ? ", hurt" : "", g->header_hurt ? ", header hurt" : "");
    }
    abort();
}

/* Returns the seq up to which the open must not lose anything. If the last files are deleted and
 * the manifest does not mention them yet, the loss cannot be detected. */
static uint64_t proven(const struct image *im, const struct world *w) {
    const struct file *last = NULL;
    uint64_t low = world_pos(w, w->n).seq;
    size_t at = 0;
    for (size_t i = im->n_files; i-- > 0 && !last;) {
        const struct file *file = &im->files[i];
        if (!file->segment) continue;
        if (file->gone && file->header.number > im->manifest.last_segment)
            low = file->header.prev.seq;
        else
            last = &im->files[at = i];
    }
    if (!last) return im->manifest.base.seq;
    uint64_t end = low, seq = last->header.prev.seq;
    struct segment_seal seal;
    for (size_t i = 0; i < im->n_groups; i++) {
        const struct group_at *g = &im->groups[i];
        if (g->file != at) continue;
        if (g->hurt && g->header.first_seq - 1 < low) low = g->header.first_seq - 1;
        if (!g->header_hurt && g->header.mark.seq > seq) seq = g->header.mark.seq;
    }
    bool sealed =
        !last->seal_hurt && !last->header_hurt && last->size_bytes >= SEGMENT_DATA_OFFSET &&
        segment_seal_decode(last->data + SEGMENT_SEAL_OFFSET, &last->header, &seal, NULL, NULL);
    if (sealed || last->header.number == im->manifest.truncation.segment) low = end;
    return low > seq ? low : seq;
}

/* Reads the log from its first seq, and compares it with the model. */
static void check_read(struct image *im, struct world *w, size_t n) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    size_t i = world_index(w, wal_first_seq(w->wal)), from = i;
    replog_status status = wal_reader_open(w->wal, wal_first_seq(w->wal), &reader, &w->err);
    for (; !status; i++) {
        status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, &w->err);
        if (status) break;
        expect(i < n, "more blocks than there are", w, status);
        expect(h.length == w->blocks[i].h.length &&
                   memcmp(bytes, w->blocks[i].blob->data, h.length) == 0,
               "another block than was written", w, status);
    }
    wal_reader_close(reader);
    if (status == REPLOG_NOT_FOUND) {
        expect(i == n, "the end comes too early", w, status);
        return;
    }
    expect(status == REPLOG_DATA_LOSS && strstr(w->err.text, ".seg: offset"),
           "a loss that is not named", w, status);
    for (size_t k = 0; k < im->n_groups; k++) {
        const struct group_at *g = &im->groups[k];
        if (!g->hurt && !im->files[g->file].hurt) continue;
        expect(world_pos(w, i).seq + 1 >= g->header.first_seq || i > from ||
                   g->header.first_seq <= wal_first_seq(w->wal),
               "lost before the damage", w, status);
        break;
    }
}

static void check_opened(struct image *im, struct world *w, size_t *n) {
    struct wal_pos tail = wal_tail(w->wal);
    *n = 0;
    while (*n < w->n && block_last_seq(&w->blocks[*n].h) <= tail.seq) ++*n;
    struct wal_pos want = world_pos(w, *n);
    expect(tail.seq == want.seq && tail.chain == want.chain && tail.term == want.term,
           "the tail is not the end of a block of the model", w, REPLOG_OK);
    expect(tail.seq >= proven(im, w), "lost what was proven", w, REPLOG_OK);
    check_read(im, w, *n);
}

/* ---- Salvage */

static bool is_lost(const struct wal_salvage *s, uint64_t seq) {
    for (size_t i = 0; i < s->n_lost; i++)
        if (seq >= s->lost[i].from && seq <= s->lost[i].to) return true;
    return false;
}

/* Returns true if a misdirected group has also lost its header (salvage_reader.h). */
static bool hides_stray_group(const struct image *im) {
    struct group_header group;
    struct block_header h;
    for (size_t i = 0; i < im->n_misdirected; i++)
        if (!group_decode(im->misdirected[i], &group) &&
            !block_peek(im->misdirected[i] + GROUP_HEADER_BYTES, BLOCK_HEADER_BYTES, &h, NULL))
            return true;
    return false;
}

/* Returns true if the block was dropped, but salvage cannot know that. After lost records, a torn
 * write at the end looks like further damage. */
static bool may_return(const struct world *w, const struct wal_salvage *s,
                       const struct block_header *h, const uint8_t *bytes) {
    bool is_at_end = s->n_lost && h->first_seq > world_pos(w, w->n).seq;
    for (size_t i = 0; i < n_dropped; i++)
        if (dropped[i].content == content_of(h, bytes) &&
            ((dropped[i].is_torn && is_at_end) || hides_stray_group(told)))
            return true;
    return false;
}

/* Compares the copied blocks with the model, and returns the number of their records. */
static uint64_t check_copy(struct world *w, const struct wal_salvage *s, struct wal *copy) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    uint64_t n_records = 0;
    replog_status status = wal_reader_open(copy, s->first_seq, &reader, &w->err);
    while (!status && !(status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, &w->err))) {
        if (is_lost(s, h.first_seq)) continue;
        n_records += h.n_records;
        if (may_return(w, s, &h, bytes)) continue;
        const struct world_block *b = &w->blocks[world_index(w, h.first_seq)];
        expect(h.first_seq <= world_pos(w, w->n).seq && h.first_seq == b->h.first_seq &&
                   h.length == b->h.length &&
                   memcmp(bytes + BLOCK_HEADER_BYTES, b->blob->data + BLOCK_HEADER_BYTES,
                          h.length - BLOCK_HEADER_BYTES) == 0,
               "a copied block that was not written", w, status);
    }
    expect(status == REPLOG_NOT_FOUND, "the copy is damaged", w, status);
    wal_reader_close(reader);
    return n_records;
}

/* Checks that all blocks that a reader of the damaged log returns were copied. */
static void check_lost(struct world *w, const struct wal_salvage *s) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    replog_error err;
    if (world_open(w)) return;
    expect(s->last_seq >= wal_tail(w->wal).seq, "salvage ends too early", w, REPLOG_OK);
    replog_status status = wal_reader_open(w->wal, wal_first_seq(w->wal), &reader, &err);
    while (!status && !(status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, &err)))
        expect(!is_lost(s, h.first_seq), "lost a block that can be read", w, REPLOG_OK);
    wal_reader_close(reader);
    wal_close(w->wal);
    w->wal = NULL;
}

/* Returns true if nothing records a truncation any more (salvage_reader.h). */
static bool hides_truncation(const struct image *im) {
    for (const struct file *f = im->files; f + 1 < im->files + im->n_files; f++) {
        if (f->gone || !f->seal_hurt || !f[1].header_hurt) continue;
        for (size_t i = 0; i < n_truncated; i++)
            if (f->header.number == truncated[i] && truncated[i] != im->manifest.truncation.segment)
                return true;
    }
    return false;
}

/* Without the manifest, blocks that were truncated may appear again. */
static void check_salvage(const struct image *im, struct world *w) {
    struct wal_salvage s = {.disk = w->options.disk,
                            .dir = "log",
                            .new_dir = "copy",
                            .new_incarnation = 5,
                            .segment_bytes = 64 << 10};
    struct wal_options options = {.disk = s.disk, .dir = s.new_dir, .read_only = true};
    struct wal *copy = NULL;
    for (size_t i = 0; i < im->n_files; i++)
        if (strcmp(im->files[i].path, "log/MANIFEST") == 0 && im->files[i].hurt) return;
    if (hides_truncation(im)) return;
    replog_status status = wal_salvage(&s, &w->err);
    expect(!status, "salvage fails", w, status);
    world_ok(w, wal_open(&options, &copy, &w->err));
    uint64_t n_records = check_copy(w, &s, copy);
    wal_close(copy);
    expect(n_records == s.n_records, "another number of records", w, status);
    expect(s.last_seq >= proven(im, w) || s.end_is_missing, "salvage hides a loss", w, status);
    check_lost(w, &s);
    wal_salvage_free(&s);
}

static void go_on(struct world *w, size_t n) {
    world_forget(w, n);
    for (int i = 0; i < 2; i++) {
        world_ok(w, world_append(w, 1000, 1 + (uint32_t)i, 500));
        world_ok(w, world_sync(w));
    }
    wal_close(w->wal);
    w->wal = NULL;
    disk_mem_crash(w->mem, DISK_LOSE_ALL, 1);
    world_ok(w, world_open(w));
    world_assert_pos(wal_tail(w->wal), world_pos(w, w->n));
    world_read(w, w->blocks[n].h.first_seq, n, w->n);
}

static void check(struct image *im, struct world *w) {
    const struct disk *disk = w->options.disk;
    uint64_t before = digest(disk);
    w->options.create = false;
    w->options.read_only = true;
    replog_status status = world_open(w), again;
    size_t n = 0, n_again = 0;
    if (!status) check_opened(im, w, &n);
    wal_close(w->wal);
    w->wal = NULL;
    check_salvage(im, w);
    expect(digest(disk) == before, "a read-only open changed something", w, status);
    w->options.read_only = false;
    again = world_open(w);
    expect(again == status, "read-only says otherwise", w, again);
    if (again) {
        bool by_name = strstr(w->err.text, "log") != NULL;
        bool known = again == REPLOG_DATA_LOSS || again == REPLOG_FAILED_PRECONDITION ||
                     again == REPLOG_NOT_FOUND;
        expect(by_name && known, "refused without a name", w, again);
        expect(digest(disk) == before, "a refusal changed something", w, again);
        return;
    }
    check_opened(im, w, &n_again);
    expect(n == n_again, "read-only shows something else", w, again);
    go_on(w, n);
}

int LLVMFuzzerInitialize(int *argc, char ***argv) {
    (void)argc;
    (void)argv;
    /* abort on a failed assert_*, so that libFuzzer saves the input */
    return setenv("CMOCKA_TEST_ABORT", "1", 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct fuzz f = {data, size_bytes};
    struct world *w = world_new();
    uint64_t term = 1;
    n_truncated = n_dropped = 0;
    world_ok(w, world_open(w));
    uint8_t shape = fuzz_u8(&f), n_damages = 1 + fuzz_u8(&f) % MAX_DAMAGES;
    for (int i = 0; i < shape % MAX_OPS && f.left; i++)
        live_once(w, &f, &term, 1 + shape / MAX_OPS);
    world_check(w);
    wal_close(w->wal);
    w->wal = NULL;
    struct image *im = load_image(w->options.disk);
    told = im;
    understand(im, w);
    for (uint8_t i = 0; i < n_damages && (i == 0 || f.left); i++) damage(im, w->options.disk, &f);
    check(im, w);
    free_image(im);
    world_free(w);
    return 0;
}
