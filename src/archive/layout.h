/* layout.h: the objects of an archive. A name consists of numbers with 16 hexadecimal digits, which
 * are joined by '-'. It determines the bytes, so a repeated or late write changes nothing.
 *
 *   clusters/CLUSTER-MARKER                      shows that this is the archive of that cluster
 *   CLUSTER/wal/LAST_SEQ-FIRST_SEQ-CHAIN-HASH    committed blocks. Ranges may overlap
 *   CLUSTER/parts/SEQ-RANDOM-NUMBER-HASH         a part of a base: of a backup (backup/format.h)
 *                                                that ends after its store
 *   CLUSTER/bases/SEQ-RANDOM-STORE_SEQ-CHAIN-TIME_US-N_PARTS   all its parts were written
 *   CLUSTER/logs/ID-HASH                         old blocks of one log (state/entries/archived.h)
 *   CLUSTER/probes/TIME_US-HASH                  random bytes, for a moment (self_test.h)
 *
 * HASH is that of the object's bytes, and CHAIN that of its last block. The SEQ of a base was
 * committed before it began, and orders the bases. No block of a base is later than TIME_US.
 *
 * The functions pass on the errors of objects.h. */
#ifndef ARCHIVE_LAYOUT_H
#define ARCHIVE_LAYOUT_H

#include "archive/objects.h"
#include "record/archive_record.h"

enum archive_folder { IN_CLUSTERS, IN_WAL, IN_PARTS, IN_BASES, IN_LOGS, IN_PROBES };

struct archive_name {
    enum archive_folder folder;
    uint64_t cluster_id; /* not for IN_CLUSTERS */
    union {
        struct {
            uint64_t cluster_id, marker;
        } marker;
        struct {
            uint64_t last_seq, first_seq, chain, hash;
        } wal;
        struct {
            uint64_t seq, random, number, hash;
        } part;
        struct {
            uint64_t seq, random, store_seq, chain, time_us, n_parts;
        } base;
        struct archive_object history; /* also a probe */
        uint64_t numbers[6];
    };
};
struct archive_path {
    char text[136];
};
struct archive_path archive_path(const struct archive_name *name);
/* Compares the first two numbers of two names, such as SEQ and RANDOM, like strcmp. */
int archive_compare_bases(const struct archive_name *a, const struct archive_name *b);

/* ---- Single objects */

/* Writes an object. A marker or a base gets a line of text instead of `content`. */
replog_status archive_put(struct objects *o, const struct archive_name *name, struct slice content,
                          replog_error *err);
/* Reads a whole object whose name has a HASH. DATA_LOSS: it is missing, or damaged. */
replog_status archive_get(struct objects *o, const struct archive_name *name, struct buffer *out,
                          replog_error *err);
replog_status archive_remove(struct objects *o, const struct archive_name *name, replog_error *err);
/* Returns UNAVAILABLE unless the marker exists. */
replog_status archive_check_marker(struct objects *o, uint64_t cluster_id, uint64_t marker,
                                   replog_error *err);

/* ---- Folders */

/* Set `objects` and `last`, and leave the rest zero. */
struct archive_walk {
    struct objects *objects;
    struct archive_name last; /* the folder, and the name after which the walk goes on */
    struct buffer page;
    size_t at;
    bool is_last_page;
};
/* Sets w->last to the next name. Skips names of another form. NOT_FOUND: there is none, without an
 * error text. */
replog_status archive_walk_next(struct archive_walk *w, replog_error *err);
void archive_walk_end(struct archive_walk *w); /* ignores a zeroed one */

/* All names of a small folder, in order. The owner frees `items`, also after an error. */
struct archive_list {
    struct archive_name *items;
    size_t n, capacity;
};
/* Replaces the list with the markers, or with the bases of a cluster. */
replog_status archive_list(struct objects *o, enum archive_folder folder, uint64_t cluster_id,
                           struct archive_list *list, replog_error *err);

/* Returns a walk over the parts of a base. */
struct archive_walk archive_walk_parts(struct objects *o, const struct archive_name *base);
/* Goes to the part with that number, which is the next one. DATA_LOSS: it is missing. */
replog_status archive_walk_part(struct archive_walk *w, const struct archive_name *base,
                                uint64_t number, replog_error *err);
/* Returns a walk over the objects of the WAL that end at `seq` or later. */
struct archive_walk archive_walk_wal(struct objects *o, uint64_t cluster_id, uint64_t seq);

#endif
