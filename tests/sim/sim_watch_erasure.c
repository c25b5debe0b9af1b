/* Checks that a member which reports an erasure has no dropped block in the files of its WAL. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "sim_watch_impl.h"

enum { MAGIC_AT = 8 }; /* in the header of a block */

struct search {
    struct sim_member *m;
    uint64_t seq, trimmed_seq;
};

/* The store has the blocks of named logs, so the WAL needs none of them, dropped or not. */
static bool must_be_gone(const struct search *s, const uint8_t *bytes,
                         const struct block_header *h) {
    const struct sim_watch *w = s->m->sim->watch;
    size_t i = watch_truth_find(w, block_last_seq(h));
    if (i == w->n_truth || w->truth[i].end.chain != h->hash) return false;
    /* Control records with an empty name belong to the default log, or to the cluster. */
    bool is_named = (h->flags & BLOCK_LOG) && ((h->flags & BLOCK_PARTS) || block_data_seq(h) ||
                                               block_log_name(bytes, h->length).size_bytes);
    return block_last_seq(h) <= (is_named ? s->seq : s->trimmed_seq);
}

/* A CARRY has trimmed blocks of the default log, and a SETTLE those that a view lacks. They were
 * not dropped before that record. */
static bool has_copies(const uint8_t *bytes) {
    return block_first_op(bytes) == REPLOG_OP_CARRY || block_first_op(bytes) == REPLOG_OP_LOG;
}

static void search_file(const char *name, void *user) {
    const struct search *s = user;
    const struct disk *disk = disk_mem_table(s->m->disk.mem);
    struct disk_file *file;
    struct block_header h;
    char path[200];
    uint64_t size_bytes = 0;
    size_t got = 0;
    (void)snprintf(path, sizeof path, SIM_LOG_DIR "/%s", name);
    if (disk->open(disk->ctx, path, DISK_READ, &file, NULL)) return;
    CHECK(!disk->size(file, &size_bytes, NULL));
    uint8_t *bytes = malloc(size_bytes + 1);
    CHECK_MEMORY(bytes);
    (void)disk->read(file, bytes, size_bytes, 0, &got, NULL);
    disk->close(file);
    for (size_t at = 0; at + MAGIC_AT + 4 <= got; at++) {
        if (memcmp(bytes + at + MAGIC_AT, "RLB1", 4) != 0 ||
            block_check(bytes + at, got - at, &h, NULL))
            continue;
        if (must_be_gone(s, bytes + at, &h))
            sim_fail(s->m->sim,
                     "[erasure] member %" PRIu64 " reports the erasure up to seq %" PRIu64
                     ", but %s has the block of seq %" PRIu64,
                     s->m->id, s->seq, name, h.first_seq);
        if (has_copies(bytes + at)) at += h.length - 1;
    }
    free(bytes);
}

void watch_check_erasure(struct sim_member *m, uint64_t seq) {
    const struct disk *disk = disk_mem_table(m->disk.mem);
    const struct sim_watch *w = m->sim->watch;
    size_t i = watch_truth_find(w, seq);
    if (!seq || i == w->n_truth || m->damage) return;
    struct search s = {m, seq, w->truth[i].trimmed_seq};
    disk_mem_observe(m->disk.mem, true);
    CHECK(!disk->list(disk->ctx, SIM_LOG_DIR, search_file, &s, NULL));
    disk_mem_observe(m->disk.mem, false);
}
